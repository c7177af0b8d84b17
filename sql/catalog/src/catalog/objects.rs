//! The maps of a catalog snapshot.
//!
//! They share their structure: a copy in which one object differs costs O(log n), however many objects there are. So every schema change, and every gateway that
//! follows one, has a snapshot of its own for next to nothing.
//!
//! And they take note of what is looked at ([`super::uses`]). A map of objects in a snapshot is therefore one of these, never a bare one.
//!
//! **A new kind of object** gets a letter in [`Kind`], an implementation of [`Described`] for its descriptor, and a map in the snapshot; the compiler names the rest.

use std::cmp::Ordering;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use equivalent::{Comparable, Equivalent};
use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use super::descriptor::*;
use super::uses;
use crate::{dependency, visits};

/// What an object is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Kind {
    /// A database.
    Database,
    /// A schema.
    Schema,
    /// A table, view or sequence.
    Relation,
    /// A role.
    Role,
    /// A comment, by the object that it is on.
    Comment,
    /// A type that a user has made.
    Type,
    /// What ANALYZE found out about a table: plans depend on it, transactions do not.
    Statistics,
    /// The functions and procedures of one name in a schema.
    Routines,
    /// The operators, casts and text search objects of one database.
    UserObjects,
}

impl Kind {
    /// The kinds that have descriptors.
    const DESCRIBED: &[Kind] =
        &[Kind::Database, Kind::Schema, Kind::Relation, Kind::Role, Kind::Comment, Kind::Type, Kind::Routines, Kind::UserObjects];

    /// The kind with descriptors that has this letter.
    pub(crate) fn of_letter(letter: u8) -> Option<Kind> {
        Kind::DESCRIBED.iter().copied().find(|kind| kind.letter() == letter)
    }

    /// The letter that stands for it in keys.
    pub(crate) const fn letter(self) -> u8 {
        match self {
            Kind::Database => b'd',
            Kind::Schema => b's',
            Kind::Relation => b'r',
            Kind::Role => b'u',
            Kind::Comment => b'c',
            Kind::Type => b't',
            Kind::Statistics => b'%',
            Kind::Routines => b'f',
            Kind::UserObjects => b'o',
        }
    }
}

/// A descriptor.
pub trait Described {
    /// What it describes.
    const KIND: Kind;

    /// By what name it is found, and where: in a schema, in a database, or (0) in the cluster. Relations are found through [`Names`], since their indexes
    /// have names too.
    fn named(&self) -> Option<(Oid, &str)>;

    /// The OIDs under which [`Objects::users_of`] finds it.
    fn references(&self) -> Vec<Oid> {
        Vec::new()
    }
}

impl Described for DatabaseDescriptor {
    const KIND: Kind = Kind::Database;
    fn references(&self) -> Vec<Oid> {
        self.regions.iter().map(|_| dependency::Used::Regions.key()).collect()
    }
    fn named(&self) -> Option<(Oid, &str)> {
        Some((0, &self.name))
    }
}

impl Described for SchemaDescriptor {
    const KIND: Kind = Kind::Schema;
    fn named(&self) -> Option<(Oid, &str)> {
        Some((self.database, &self.name))
    }
}

impl Described for RoleDescriptor {
    const KIND: Kind = Kind::Role;
    fn named(&self) -> Option<(Oid, &str)> {
        Some((0, &self.name))
    }
}

impl Described for RelationDescriptor {
    const KIND: Kind = Kind::Relation;
    fn named(&self) -> Option<(Oid, &str)> {
        None
    }
    fn references(&self) -> Vec<Oid> {
        dependency::of_relation(self)
    }
}

impl Described for CommentDescriptor {
    const KIND: Kind = Kind::Comment;
    fn named(&self) -> Option<(Oid, &str)> {
        None
    }
}

/// A name and where it is, borrowed for a look into a map.
struct Place<'a>(Oid, &'a str);

impl Equivalent<(Oid, Arc<str>)> for Place<'_> {
    fn equivalent(&self, key: &(Oid, Arc<str>)) -> bool {
        (self.0, self.1) == (key.0, &*key.1)
    }
}

impl Comparable<(Oid, Arc<str>)> for Place<'_> {
    fn compare(&self, key: &(Oid, Arc<str>)) -> Ordering {
        (self.0, self.1).cmp(&(key.0, &*key.1))
    }
}

/// Objects of one kind, by OID and by name.
pub struct Objects<T> {
    by_oid: OrdMap<Oid, Arc<T>>,
    by_name: OrdMap<(Oid, Arc<str>), Oid>,
    /// [`Described::references`] in both directions: (user, used), and (used, user).
    references: OrdSet<(Oid, Oid)>,
    users: OrdSet<(Oid, Oid)>,
}

impl<T: Described> Objects<T> {
    /// The object of this OID.
    pub fn get(&self, oid: &Oid) -> Option<&Arc<T>> {
        uses::object(T::KIND, *oid);
        visits::count();
        self.by_oid.get(oid)
    }

    /// Whether there is one.
    pub fn contains_key(&self, oid: &Oid) -> bool {
        self.get(oid).is_some()
    }

    /// The object of this name: in a schema, in a database, or (0) in the cluster.
    pub fn named(&self, within: Oid, name: &str) -> Option<&Arc<T>> {
        match self.by_name.get(&Place(within, name)) {
            Some(oid) => self.get(oid),
            None => {
                uses::no_such_name(T::KIND, within, name);
                None
            }
        }
    }

    /// All of them, by OID.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Oid, &Arc<T>)> {
        uses::everything();
        self.by_oid.iter().inspect(|_| visits::count())
    }

    /// All of them, by OID.
    pub fn values(&self) -> impl Iterator<Item = &Arc<T>> {
        self.iter().map(|(_, object)| object)
    }

    /// Those that refer to a type or relation, by OID. A later one may too, so the caller relies on the whole catalog.
    pub(crate) fn users_of(&self, used: Oid) -> impl Iterator<Item = &Arc<T>> {
        self.users_with_oids(used).map(|(_, user)| user)
    }

    pub(crate) fn users_with_oids(&self, used: Oid) -> impl Iterator<Item = (&Oid, &Arc<T>)> {
        uses::everything();
        self.users.range((used, 0)..=(used, Oid::MAX)).filter_map(|(_, user)| self.by_oid.get_key_value(user)).inspect(|_| visits::count())
    }

    /// The last of those whose OID is below `oid`.
    pub(crate) fn user_before(&self, used: Oid, oid: Oid) -> Option<&Arc<T>> {
        self.get(&self.users.get_prev(&(used, oid.checked_sub(1)?)).filter(|(key, _)| *key == used)?.1)
    }

    /// All OIDs.
    pub fn keys(&self) -> impl Iterator<Item = &Oid> {
        self.iter().map(|(oid, _)| oid)
    }

    /// How many there are.
    pub fn len(&self) -> usize {
        uses::everything();
        self.by_oid.len()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Adds or replaces one.
    pub fn insert(&mut self, oid: Oid, object: Arc<T>) -> Option<Arc<T>> {
        let before = self.remove(&oid);
        if let Some((within, name)) = object.named() {
            self.by_name.insert((within, name.into()), oid);
        }
        for used in object.references() {
            self.references.insert((oid, used));
            self.users.insert((used, oid));
        }
        self.by_oid.insert(oid, object);
        before
    }

    /// Removes one.
    pub(crate) fn remove(&mut self, oid: &Oid) -> Option<Arc<T>> {
        let object = self.by_oid.remove(oid)?;
        for (user, used) in self.references.range((*oid, 0)..=(*oid, Oid::MAX)).copied().collect::<Vec<_>>() {
            self.references.remove(&(user, used));
            self.users.remove(&(used, user));
        }
        if let Some((within, name)) = object.named() {
            let place = Place(within, name);
            // Another one may have taken the name over.
            if self.by_name.get(&place) == Some(oid) {
                self.by_name.remove(&place);
            }
        }
        Some(object)
    }
}

impl<T> Clone for Objects<T> {
    fn clone(&self) -> Self {
        Objects {
            by_oid: self.by_oid.clone(),
            by_name: self.by_name.clone(),
            references: self.references.clone(),
            users: self.users.clone(),
        }
    }
}

impl<T> Default for Objects<T> {
    fn default() -> Self {
        Objects { by_oid: OrdMap::new(), by_name: OrdMap::new(), references: OrdSet::new(), users: OrdSet::new() }
    }
}

impl<T: fmt::Debug> fmt::Debug for Objects<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Objects").field(&self.by_oid).field(&self.by_name).finish()
    }
}

impl<T: Described> FromIterator<(Oid, Arc<T>)> for Objects<T> {
    fn from_iter<I: IntoIterator<Item = (Oid, Arc<T>)>>(objects: I) -> Self {
        let mut out = Objects::default();
        objects.into_iter().for_each(|(oid, object)| drop(out.insert(oid, object)));
        out
    }
}

/// What a name stands for.
pub trait Named: Copy + PartialEq {
    /// The object that has the name.
    fn owner(self) -> Oid;
}

impl Named for Oid {
    fn owner(self) -> Oid {
        self
    }
}

/// Names of which an object of one kind may have several: (schema, name) → what it stands for.
pub struct Names<T, N = Oid> {
    names: OrdMap<(Oid, Arc<str>), N>,
    kind: PhantomData<fn() -> T>,
}

impl<T: Described, N: Named> Names<T, N> {
    /// What a name stands for.
    pub fn find(&self, within: Oid, name: &str) -> Option<&N> {
        let found = self.names.get(&Place(within, name));
        match found {
            Some(named) => uses::object(T::KIND, named.owner()),
            None => uses::no_such_name(T::KIND, within, name),
        }
        found
    }

    /// What a name stands for.
    pub fn get(&self, name: &(Oid, String)) -> Option<&N> {
        self.find(name.0, &name.1)
    }

    /// What the names in one schema stand for. The caller relies on the whole catalog.
    pub fn within(&self, schema: Oid) -> impl Iterator<Item = &N> {
        uses::everything();
        self.names.range((schema, Arc::<str>::from(""))..).take_while(move |(name, _)| name.0 == schema).map(|(_, named)| named)
    }

    /// Whether it is taken.
    pub fn contains_key(&self, name: &(Oid, String)) -> bool {
        self.get(name).is_some()
    }

    /// Gives a name.
    pub fn insert(&mut self, name: (Oid, String), named: N) {
        self.names.insert((name.0, name.1.into()), named);
    }

    /// Takes a name from what it stands for, if it still does.
    pub(crate) fn remove(&mut self, within: Oid, name: &str, named: N) {
        let place = Place(within, name);
        if self.names.get(&place) == Some(&named) {
            self.names.remove(&place);
        }
    }
}

impl<T, N> Clone for Names<T, N> {
    fn clone(&self) -> Self {
        Names { names: self.names.clone(), kind: PhantomData }
    }
}

impl<T, N> Default for Names<T, N> {
    fn default() -> Self {
        Names { names: OrdMap::new(), kind: PhantomData }
    }
}

impl<T, N: fmt::Debug> fmt::Debug for Names<T, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.names.fmt(f)
    }
}

/// What ANALYZE found out, by table.
#[derive(Debug)]
pub struct Statistics<T>(OrdMap<Oid, Arc<T>>);

impl<T> Statistics<T> {
    /// About one table.
    pub fn get(&self, table: &Oid) -> Option<&T> {
        uses::object(Kind::Statistics, *table);
        self.0.get(table).map(|found| &**found)
    }

    /// Replaces what was known of a table.
    pub fn insert(&mut self, table: Oid, found: T) {
        self.0.insert(table, Arc::new(found));
    }

    /// Forgets a table.
    pub(crate) fn remove(&mut self, table: Oid) {
        self.0.remove(&table);
    }
}

impl<T> Clone for Statistics<T> {
    fn clone(&self) -> Self {
        Statistics(self.0.clone())
    }
}

impl<T> Default for Statistics<T> {
    fn default() -> Self {
        Statistics(OrdMap::new())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::uses::Use;

    fn schema(id: Oid, name: &str) -> Arc<SchemaDescriptor> {
        Arc::new(SchemaDescriptor { id, database: 5, name: name.into(), owner: 10, comment: None, ..SchemaDescriptor::default() })
    }

    #[test]
    fn a_name_is_that_of_its_last_owner() {
        let mut schemas = Objects::default();
        schemas.insert(1, schema(1, "a"));
        let before = schemas.clone();
        schemas.insert(1, schema(1, "b"));
        schemas.insert(2, schema(2, "a"));
        let found = |objects: &Objects<SchemaDescriptor>, name| objects.named(5, name).map(|s| s.id);
        assert_eq!((found(&schemas, "a"), found(&schemas, "b"), schemas.named(6, "a").is_none()), (Some(2), Some(1), true));
        assert_eq!((found(&before, "a"), found(&before, "b")), (Some(1), None), "a copy stays as it is");
        // Names change hands in one statement: removing the first owner's entry must not remove that of the next owner.
        schemas.insert(1, schema(1, "a"));
        schemas.remove(&2);
        assert_eq!((found(&schemas, "a"), found(&schemas, "b"), schemas.len()), (Some(1), None, 1));
    }

    #[test]
    fn who_looks_is_noted() {
        let mut schemas = Objects::default();
        schemas.insert(1, schema(1, "a"));
        let (_, uses) = uses::of(|| (schemas.named(5, "a").is_some(), schemas.named(5, "b").is_some(), schemas.get(&7).is_some()));
        let mut looked: Vec<Use> = uses.iter().cloned().collect();
        looked.sort();
        let expected = [Use::Object(Kind::Schema, 1), Use::Object(Kind::Schema, 7), Use::NoSuchName(Kind::Schema, 5, "b".into())];
        assert_eq!((looked.as_slice(), uses.everything()), (expected.as_slice(), false));
        let (inner, outer) = uses::of(|| uses::of(|| schemas.values().count()).1);
        assert!(inner.everything() && outer.everything());
        assert!(uses::of(|| ()).1.is_empty());
    }
}
