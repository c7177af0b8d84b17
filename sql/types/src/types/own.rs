//! Types that users create: what the OID of such a type says, and where the rest is found.
//!
//! Nearly all code has only a [`DataType`], and much of it runs where no catalog is at hand: row and key codecs, overload rules, messages, programs at a
//! leaseholder. So the OID itself says everything that this code must know to decide something:
//!
//! ```text
//!   bit 30        an array of the type that the other bits name
//!   bits 27 to 29 the kind: 0 and 1 the row type of a relation, 2 enum, 3 domain, 4 composite, 5 range, 6 multirange
//!   the rest      a number of the catalog's counter; for a row type the relation's own OID, for a multirange that of its range
//! ```
//! What can change (names, labels, checks, attributes) is in the catalog snapshot of the statement. That snapshot may hold uncommitted changes, be an old
//! one, or belong to one of several clusters in this process. So the session declares its snapshot before it plans or runs anything ([`within`],
//! [`Seen::see`]), and code that meets a user's type asks [`shape`], [`type_name`] or [`find_type`]. Two other designs were worse: a table for the whole
//! process would have to tell clusters and snapshots apart, and an argument would pass through every function that may raise an error with a type's name
//! in it. Built-in types need none of this.
//!
//! Stored values need no catalog either. An enum's value is its position. A column of a domain holds values of the base type, since layouts of scans
//! resolve domains when they are made. Ranges and records describe themselves. So leaseholders know nothing of users' types, and the gateway makes the
//! text of such values.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use parking_lot::Mutex;

use super::enums::Position;
use super::other::citext::CaseFolding;
use super::other::language::{Dictionary, Mappings};
use super::release::Release;
use super::{DataType, Datum};
use crate::error::Result;

/// What a type of a user is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OwnKind {
    /// The row type of a relation, whose OID this is.
    Row(u32),
    /// `AS ENUM`
    Enum,
    /// `CREATE DOMAIN`
    Domain,
    /// `CREATE TYPE … AS (…)`
    Composite,
    /// `AS RANGE`
    Range,
    /// Sets of such ranges.
    Multirange,
}

/// The first OID that no built-in type has.
const FIRST_OWN: u32 = super::FIRST_USER_OID;
const ARRAY: u32 = 1 << 30;
const KIND_SHIFT: u32 = 27;
const NUMBER: u32 = (1 << KIND_SHIFT) - 1;

impl OwnKind {
    const fn bits(self) -> u32 {
        match self {
            OwnKind::Row(_) => 0,
            OwnKind::Enum => 2,
            OwnKind::Domain => 3,
            OwnKind::Composite => 4,
            OwnKind::Range => 5,
            OwnKind::Multirange => 6,
        }
    }
}

impl DataType {
    /// `earth`, the domain of the extension `earthdistance`. The catalog's counter never gives out its number.
    pub const EARTH: DataType = DataType((OwnKind::Domain.bits() << KIND_SHIFT) | 14_015);
    /// `earth[]`
    pub(crate) const EARTH_ARRAY: DataType = DataType(DataType::EARTH.0 | ARRAY);

    /// The type of a kind with this number; None when the numbers are used up.
    pub fn own(kind: OwnKind, number: u32) -> Option<DataType> {
        match kind {
            OwnKind::Row(relation) => (relation < 2 << KIND_SHIFT).then_some(DataType(relation)),
            _ => (number <= NUMBER).then_some(DataType((kind.bits() << KIND_SHIFT) | number)),
        }
    }
    /// What it is, if a user has made it. Arrays of such types are none.
    pub fn own_kind(self) -> Option<OwnKind> {
        if self.0 < FIRST_OWN || self.0 >= ARRAY {
            return None;
        }
        Some(match self.0 >> KIND_SHIFT {
            0 | 1 => OwnKind::Row(self.0),
            2 => OwnKind::Enum,
            3 => OwnKind::Domain,
            4 => OwnKind::Composite,
            5 => OwnKind::Range,
            6 => OwnKind::Multirange,
            _ => return None,
        })
    }
    /// The number of the catalog's counter that its OID was made with.
    pub fn number(self) -> u32 {
        if let Some(OwnKind::Row(relation)) = self.own_kind() { relation } else { self.0 & NUMBER }
    }
    /// Whether a user has made it, or what it is an array of.
    pub fn is_own(self) -> bool {
        self.0 >= FIRST_OWN
    }
    pub(super) fn own_element(self) -> Option<DataType> {
        (self.0 & ARRAY != 0 && self.0 < ARRAY << 1).then_some(DataType(self.0 & !ARRAY))
    }
    pub(super) fn own_array(self) -> Option<DataType> {
        self.own_kind().map(|_| DataType(self.0 | ARRAY))
    }
    pub(super) fn own_category(self) -> char {
        match self.own_kind() {
            None => 'A',
            Some(OwnKind::Enum) => 'E',
            Some(OwnKind::Domain) => self.base().category(),
            Some(OwnKind::Range | OwnKind::Multirange) => 'R',
            Some(OwnKind::Row(_) | OwnKind::Composite) => 'C',
        }
    }
    /// Whether values are `Datum::Enum`.
    pub fn is_enum(self) -> bool {
        matches!(self.own_kind(), Some(OwnKind::Enum))
    }
    /// Whether it is a domain.
    pub fn is_domain(self) -> bool {
        matches!(self.own_kind(), Some(OwnKind::Domain))
    }
    /// Whether it has named attributes: a composite type, or the row type of a table.
    pub fn is_composite(self) -> bool {
        matches!(self.own_kind(), Some(OwnKind::Row(_) | OwnKind::Composite))
    }
    /// The type without domains around it: the one that its values have.
    pub fn base(self) -> DataType {
        let mut ty = self;
        while ty.is_domain() {
            match shape(ty) {
                Some(Shape::Domain { base, .. }) => ty = base,
                _ => return DataType::UNKNOWN,
            }
        }
        ty
    }
    /// The same with its modifier, which the innermost domain has. `typmod`: of a type that is no domain.
    pub fn base_with(self, typmod: i32) -> (DataType, i32) {
        let (mut ty, mut typmod) = (self, typmod);
        while let Some(Shape::Domain { base, typmod: own }) = shape(ty) {
            (ty, typmod) = (base, own);
        }
        (ty, typmod)
    }
    /// The type as rows store it: without domains, also in arrays.
    pub fn stored(self) -> DataType {
        match self.own_element() {
            Some(element) if element.is_domain() => element.base().array_of(),
            _ => self.base(),
        }
    }
    /// The multirange type of a range type, or the range type of a multirange type, of a user.
    pub(super) fn own_counterpart(self) -> Option<DataType> {
        let kind = match self.own_kind()? {
            OwnKind::Range => OwnKind::Multirange,
            OwnKind::Multirange => OwnKind::Range,
            _ => return None,
        };
        DataType::own(kind, self.0 & NUMBER)
    }
}

/// What else there is to know of a type that a user has made, besides its name.
#[derive(Clone, Debug)]
pub enum Shape {
    /// Labels in their order.
    Enum(Arc<[Label]>),
    /// What a domain's values are. What is demanded of them, the binder asks the catalog.
    Domain {
        /// The type below, which may be a domain too.
        base: DataType,
        /// Its modifier.
        typmod: i32,
    },
    /// Attributes by number; a dropped one keeps its place.
    Composite(Arc<[Option<Attribute>]>),
    /// The type of the bounds.
    Range(DataType),
}

/// A label of an enum.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Label {
    /// What is stored.
    pub position: Position,
    /// What is shown.
    pub name: Arc<str>,
}

/// An attribute of a composite type.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Attribute {
    /// Name.
    pub name: Arc<str>,
    /// Type.
    pub ty: DataType,
    /// Type modifier.
    pub typmod: i32,
}

impl Attribute {
    /// Whether its values can be equal although their numbers of trailing blanks differ.
    pub fn is_unsized_bpchar(&self) -> bool {
        self.ty.base_with(self.typmod) == (DataType::BPCHAR, super::NO_TYPMOD)
    }
}

/// A catalog, as a session sees it.
pub trait KnowsTypes: Send + Sync {
    /// What it knows of a type.
    fn shape(&self, ty: DataType) -> Option<Shape>;
    /// The name of a type as `format_type` prints it: in quotes if need be, with its schema if the search path does not find it.
    fn type_name(&self, ty: DataType) -> Option<String>;
    /// A type by name: in this schema, or wherever the search path finds it.
    fn find_type(&self, schema: Option<&str>, name: &str) -> Option<DataType>;
    /// An error if a domain does not take a value of its base type.
    fn check(&self, domain: DataType, value: &Datum) -> Result<()>;
    /// The schema of an extension, if the database has created it, and whether that schema is in the search path.
    fn extension_schema(&self, _extension: &str) -> Option<(String, bool)> {
        None
    }
    /// Whether only ASCII has letters under the database's `LC_CTYPE`.
    fn has_ascii_letters(&self) -> bool {
        false
    }
    /// How `citext` computes the lower case in the database.
    fn citext_folding(&self) -> CaseFolding {
        CaseFolding::Full
    }
    /// The name of a user's collation as SQL writes it, with its schema if that is not in the search path.
    fn collation_name(&self, _name: &str) -> Option<String> {
        None
    }
    /// The collation of a field of a composite type or a row type, unless it is the default one of `text`.
    fn field_collation(&self, _row: DataType, _field: &str) -> Option<String> {
        None
    }
    /// The name of a user's function as SQL writes it, with its schema unless the name alone finds it.
    fn routine_name(&self, _routine: u32) -> Option<String> {
        None
    }
    /// The name of a user's operator as SQL: its schema unless it is visible, and its symbol.
    fn operator_name(&self, _operator: u32) -> Option<Vec<String>> {
        None
    }
    /// The OID of a text search configuration or dictionary that is not built in. `ty` is `regconfig` or `regdictionary`.
    fn search_object_oid(&self, _ty: DataType, _schema: Option<&str>, _name: &str) -> Option<u32> {
        None
    }
    /// The same for an unqualified name, if the search path finds the object before `pg_catalog`.
    fn search_object_before_built_ins(&self, _ty: DataType, _name: &str) -> Option<u32> {
        None
    }
    /// The name of one as SQL, with its schema if it is not visible or if `qualified`.
    fn search_object_name(&self, _ty: DataType, _oid: u32, _qualified: bool) -> Option<String> {
        None
    }
    /// The dictionaries of a user's text search configuration.
    fn search_mappings(&self, _configuration: u32) -> Option<Mappings> {
        None
    }
    /// A user's text search dictionary.
    fn search_dictionary(&self, _dictionary: u32) -> Option<Dictionary> {
        None
    }
    /// Whether users have created a text search configuration or dictionary in the database.
    fn has_search_objects(&self) -> bool {
        false
    }
}

/// Which catalog a session's statement sees. One a session.
#[derive(Clone, Default)]
pub struct Seen(Arc<Mutex<Visible>>);

#[derive(Default)]
struct Visible {
    catalog: Option<Arc<dyn KnowsTypes>>,
    release: Release,
    /// See [`without_domain_checks`].
    skips_domain_checks: bool,
}

impl std::fmt::Debug for Seen {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Seen")
    }
}

tokio::task_local! {
    static SEEN: Seen;
}

/// Does a session's work: whatever it calls finds what the session has said that it sees. The work stays where the caller pinned it, since it is large: to move it for
/// every message costs more than much of what it does. Here it is said that it can move between threads: whoever spawns a session could not find that out any more.
pub async fn within<T>(seen: &Seen, work: Pin<&mut (dyn Future<Output = T> + Send + '_)>) -> T {
    SEEN.scope(seen.clone(), work).await
}

/// The same for work that awaits nothing.
pub fn within_now<T>(seen: &Seen, work: impl FnOnce() -> T) -> T {
    SEEN.sync_scope(seen.clone(), work)
}

impl Seen {
    /// Makes this catalog the one that code [`within`] it sees.
    pub fn of(catalog: Arc<dyn KnowsTypes>) -> Self {
        Seen(Arc::new(Mutex::new(Visible { catalog: Some(catalog), release: Release::current(), skips_domain_checks: false })))
    }
    /// From here on the session sees this catalog.
    pub fn see(&self, catalog: Arc<dyn KnowsTypes>) {
        self.0.lock().catalog = Some(catalog);
    }
    /// Sets what [`Release::current`] returns in this session.
    pub fn set_release(&self, release: Release) {
        self.0.lock().release = release;
    }
}

/// The release of the running statement's session.
pub(super) fn seen_release() -> Release {
    SEEN.try_with(|seen| seen.0.lock().release).unwrap_or_default()
}

/// The catalog that the running statement sees.
pub fn seen() -> Option<Arc<dyn KnowsTypes>> {
    // The lock is let go before the catalog is asked: that may ask for another type in turn.
    SEEN.try_with(|seen| seen.0.lock().catalog.clone()).ok().flatten()
}

/// Whether the database of the running statement has created an extension.
pub fn has_extension(extension: &str) -> bool {
    seen().is_some_and(|catalog| catalog.extension_schema(extension).is_some())
}

/// Takes what the running statement sees along to another thread.
pub fn carried<T>(work: impl FnOnce() -> T) -> impl FnOnce() -> T {
    let seen = SEEN.try_with(Seen::clone).ok();
    move || match seen {
        Some(seen) => within_now(&seen, work),
        None => work(),
    }
}

/// What is known of a type of a user.
pub fn shape(ty: DataType) -> Option<Shape> {
    if !ty.is_own() {
        return None;
    }
    seen()?.shape(ty)
}

/// The name of a type of a user, as `format_type` prints it.
pub fn type_name(ty: DataType) -> Option<String> {
    seen()?.type_name(ty)
}

/// A type of a user by name.
pub fn find_type(schema: Option<&str>, name: &str) -> Option<DataType> {
    seen()?.find_type(schema, name)
}

/// See [`KnowsTypes::field_collation`].
pub fn field_collation(row: DataType, field: &str) -> Option<String> {
    seen()?.field_collation(row, field)
}

/// What the input functions of a domain ask of a value that they have read. Expressions that become values of a domain are checked by `Expr::Domain`.
pub fn check(domain: DataType, value: &Datum) -> Result<()> {
    match seen() {
        Some(catalog) if !SEEN.with(|seen| seen.0.lock().skips_domain_checks) => catalog.check(domain, value),
        _ => Ok(()),
    }
}

/// Runs `work` with the same catalog, but [`check`] accepts every value.
pub(crate) fn without_domain_checks<T>(work: impl FnOnce() -> T) -> T {
    let visible = Visible { catalog: seen(), release: seen_release(), skips_domain_checks: true };
    within_now(&Seen(Arc::new(Mutex::new(visible))), work)
}

/// The labels of an enum, in their order.
pub fn labels(ty: DataType) -> Arc<[Label]> {
    match shape(ty.base()) {
        Some(Shape::Enum(labels)) => labels,
        _ => Arc::new([]),
    }
}

/// The attributes of a composite type by number; a dropped one keeps its place.
pub fn attributes(ty: DataType) -> Option<Arc<[Option<Attribute>]>> {
    match shape(ty.base())? {
        Shape::Composite(attributes) => Some(attributes),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_oid_says_what_the_type_is() {
        for kind in [OwnKind::Enum, OwnKind::Domain, OwnKind::Composite, OwnKind::Range, OwnKind::Multirange, OwnKind::Row(70_000)] {
            let ty = DataType::own(kind, 16_384).unwrap();
            assert_eq!(ty.own_kind(), Some(kind));
            let array = ty.array_type().unwrap();
            assert_eq!((array.element(), array.own_kind(), array.array_type()), (Some(ty), None, None));
            // Drivers that read OIDs as signed numbers get the same one.
            assert!(array.0 < 1 << 31);
        }
        assert_eq!(DataType::own(OwnKind::Enum, NUMBER + 1), None);
        assert_eq!(DataType::INT4.own_kind(), None);
    }
}
