//! What a statement asks for, found out while it is bound.
//!
//! ```text
//!   UPDATE t SET a = 1 WHERE b = 2        UPDATE on t (column a), SELECT on t (column b)
//!   SELECT x FROM v                       SELECT on v (x), and what v's query asks for, in the name of v's owner
//! ```
//! Columns have numbers of their own within a statement ([`ColId`]), so the binder only says which numbers a relation has, and which are read.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use meridian_txn::api::{LockMode, ObjectLock};
use smallvec::{SmallVec, smallvec};

use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::object_locks::Target;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::Result;
use crate::functions::function_by_oid;
use crate::plan::logical::{ColId, ColInfo};
use crate::privileges::{PolicyCommand, Privileges};
use crate::rights::Rights;
use crate::rights::check::{denied, refused, word};
use crate::rights::policy::{concerning, is_secured};

/// What is asked about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Object {
    /// A relation.
    Relation(Oid),
    /// One of the system, by name.
    System(&'static str),
}

/// What is asked of one relation.
#[derive(Clone, Debug)]
struct Wanted {
    object: Object,
    /// The role whose rights count; `None`: the role that runs the statement.
    by: Option<Oid>,
    need: Privileges,
    /// What the columns of the table below are here, if it is a view that is written through.
    numbers: Option<BTreeMap<u32, u32>>,
    read: BTreeSet<u32>,
    inserted: BTreeSet<u32>,
    updated: BTreeSet<u32>,
}

/// A relation in a statement, and the views that lead to it where it is written.
#[derive(Debug)]
struct Place {
    columns: Vec<Range<ColId>>,
    /// Columns that a view computes from those.
    computed: Vec<ColId>,
    wanted: Vec<Wanted>,
}

/// A relation's place in an [`Asking`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PlaceId(usize);

/// Collects what a statement asks for.
#[derive(Debug, Default)]
pub(crate) struct Asking {
    places: Vec<Place>,
    reads: Vec<ColId>,
    functions: BTreeSet<Oid>,
    /// In whose name what comes next is read: the owner of the view that is being bound.
    by: Option<Oid>,
    secured: bool,
}

impl Asking {
    /// Sets the role whose rights count from now on, and answers the one before.
    pub(crate) fn in_name_of(&mut self, role: Option<Oid>) -> Option<Oid> {
        std::mem::replace(&mut self.by, role)
    }

    /// In whose name it is asked.
    pub fn name(&self) -> Option<Oid> {
        self.by
    }

    fn place(&mut self, object: Object, need: Privileges) -> PlaceId {
        let none = BTreeSet::new;
        let wanted = Wanted { object, by: self.by, need, numbers: None, read: none(), inserted: none(), updated: none() };
        self.places.push(Place { columns: vec![], computed: vec![], wanted: vec![wanted] });
        PlaceId(self.places.len() - 1)
    }

    /// A relation, and what is asked of it at least.
    pub fn relation(&mut self, relation: Oid, need: Privileges) -> PlaceId {
        self.place(Object::Relation(relation), need)
    }

    /// A relation of the system that is read.
    pub fn system(&mut self, name: &'static str, columns: Range<ColId>) {
        let place = self.place(Object::System(name), Privileges::SELECT);
        self.columns(place, columns);
    }

    /// The same as of the place is asked of what lies below a view, in the name of `by`. `numbers`: what the table's columns are in the relation.
    pub fn below(&mut self, place: PlaceId, relation: Oid, by: Option<Oid>, numbers: Option<BTreeMap<u32, u32>>) {
        let wanted = &mut self.places[place.0].wanted;
        let below = Wanted { object: Object::Relation(relation), by, numbers, ..wanted[0].clone() };
        wanted.push(below);
    }

    /// What the table's columns are in the view that a statement names as its target.
    pub fn number(&mut self, place: PlaceId, numbers: BTreeMap<u32, u32>) {
        self.places[place.0].wanted[0].numbers = Some(numbers);
    }

    /// These are columns of the relation.
    pub fn columns(&mut self, place: PlaceId, columns: Range<ColId>) {
        self.places[place.0].columns.push(columns);
    }

    /// Reading `column` asks for the same as reading `original`.
    pub fn stands_for(&mut self, column: ColId, original: ColId) {
        for place in &mut self.places {
            if place.columns.iter().any(|own| own.contains(&original)) {
                place.columns.push(column..column + 1);
            }
            if place.computed.contains(&original) {
                place.computed.push(column);
            }
        }
    }

    /// A column is read.
    pub fn read(&mut self, column: ColId) {
        self.reads.push(column);
    }

    /// A view on the way to the target computes this column.
    pub fn computes(&mut self, place: PlaceId, column: ColId) {
        self.places[place.0].computed.push(column);
    }

    /// Whether what is bound so far reads a column of the target. Only then does a change need the SELECT privilege, and only then do SELECT policies apply.
    pub fn is_read(&self, place: PlaceId) -> bool {
        let place = &self.places[place.0];
        let is_own = |read: &ColId| place.columns.iter().any(|own| own.contains(read)) || place.computed.contains(read);
        place.wanted.iter().any(|wanted| wanted.need.has(Privileges::SELECT)) || self.reads.iter().any(is_own)
    }

    /// How many reads there were, for [`Asking::forget`].
    pub fn mark(&self) -> usize {
        self.reads.len()
    }

    /// Forgets reads since `mark`: they were the system's own. `only`: of these columns.
    pub fn forget(&mut self, mark: usize, only: Option<Range<ColId>>) {
        let mut at = 0;
        self.reads.retain(|read| {
            at += 1;
            at <= mark || only.as_ref().is_some_and(|only| !only.contains(read))
        });
    }

    /// Columns of the target get values; `what` is INSERT or UPDATE.
    pub fn written(&mut self, place: PlaceId, what: Privileges, columns: impl IntoIterator<Item = u32>) {
        let columns: Vec<u32> = columns.into_iter().collect();
        for wanted in &mut self.places[place.0].wanted {
            wanted.need |= what;
            let own = columns.iter().filter_map(|column| match &wanted.numbers {
                Some(numbers) => numbers.get(column).copied(),
                None => Some(*column),
            });
            if what == Privileges::INSERT { wanted.inserted.extend(own) } else { wanted.updated.extend(own) }
        }
    }

    /// More is asked of the relation that has a column.
    pub fn also(&mut self, column: ColId, need: Privileges) {
        if let Some(place) = self.places.iter_mut().rev().find(|place| place.columns.iter().any(|own| own.contains(&column))) {
            place.wanted.iter_mut().for_each(|wanted| wanted.need |= need);
        }
    }

    /// Columns of the target are read that have no number here.
    pub fn looked_at(&mut self, place: PlaceId, columns: impl IntoIterator<Item = u32>) {
        let columns: Vec<u32> = columns.into_iter().collect();
        for wanted in &mut self.places[place.0].wanted {
            wanted.need |= Privileges::SELECT;
            let own = columns.iter().filter_map(|column| match &wanted.numbers {
                Some(numbers) => numbers.get(column).copied(),
                None => Some(*column),
            });
            wanted.read.extend(own);
        }
    }

    /// More is asked of a relation.
    pub fn needs(&mut self, place: PlaceId, need: Privileges) {
        self.places[place.0].wanted.iter_mut().for_each(|wanted| wanted.need |= need);
    }

    /// Policies hide rows from the statement.
    pub fn is_secured(&mut self) {
        self.secured = true;
    }

    /// A function is called.
    pub fn calls(&mut self, function: Oid) {
        self.functions.insert(function);
    }

    /// The functions of an inlined body are called.
    pub(crate) fn calls_of(&mut self, body: &Asking) {
        self.functions.extend(&body.functions);
    }

    /// The statement is bound: all that it asks for.
    pub fn finish(mut self, cols: &[ColInfo]) -> Asked {
        self.reads.sort_unstable();
        self.reads.dedup();
        // For each read, the last place that has its column.
        let mut owners: SmallVec<[Option<usize>; 32]> = smallvec![None; self.reads.len()];
        for (at, place) in self.places.iter().enumerate() {
            for own in &place.columns {
                let first = self.reads.partition_point(|read| *read < own.start);
                let count = self.reads[first..].partition_point(|read| *read < own.end);
                owners[first..first + count].fill(Some(at));
            }
        }
        for (read, owner) in self.reads.iter().zip(owners) {
            let (Some((_, number)), Some(owner)) = (cols.get(*read).and_then(|info| info.origin), owner) else { continue };
            for wanted in &mut self.places[owner].wanted {
                wanted.need |= Privileges::SELECT;
                let number = number.unsigned_abs().into();
                match &wanted.numbers {
                    Some(numbers) => wanted.read.extend(numbers.get(&number)),
                    None => drop(wanted.read.insert(number)),
                }
            }
        }
        let wanted = self.places.into_iter().flat_map(|place| place.wanted).collect();
        Asked { wanted, functions: self.functions, secured: self.secured, ..Asked::default() }
    }
}

/// All that a statement asks for: privileges and table locks.
#[derive(Clone, Debug, Default)]
pub struct Asked {
    wanted: Vec<Wanted>,
    functions: BTreeSet<Oid>,
    /// Policies hide rows from it, so nobody is told how many it has passed over.
    pub secured: bool,
    /// The tables that it writes, and those whose rows it locks.
    pub lock_targets: Vec<Target>,
    /// The locks that follow from these targets, once the statement is prepared.
    pub object_locks: Arc<[ObjectLock]>,
    /// Output columns whose rows have a modifier that the statement as it is written does not show: position and modifier.
    pub folded_modifiers: Vec<(usize, i32)>,
    /// The tables whose `xmin` it names and that do not record it yet.
    pub untracked_xmin: Vec<Oid>,
    /// The collations of the output columns; empty if the statement has only the default one.
    pub output_collations: Vec<OutputCollation>,
    /// A column, a type or a COLLATE clause of the statement may have another collation than the default one.
    pub(super) has_collations: bool,
    /// The binder has left out a COLLATE clause that changes no value.
    pub(super) omits_collate: bool,
}

/// The collation of an output column. `None` is the default one.
#[derive(Clone, Debug)]
pub struct OutputCollation {
    /// Of its values.
    pub name: Option<String>,
    /// Of the fields, if its values are rows and a field has one.
    pub fields: Option<Arc<[Option<String>]>>,
}

impl Asked {
    /// The columns that the statement reads in its own name, each by relation and number: not those that views read with their owner's rights.
    pub(crate) fn own_reads(&self) -> Vec<(Oid, u32)> {
        let mut found = BTreeSet::new();
        for wanted in self.wanted.iter().filter(|wanted| wanted.by.is_none()) {
            if let Object::Relation(relation) = wanted.object {
                found.extend(wanted.read.iter().map(|number| (relation, *number)));
            }
        }
        found.into_iter().collect()
    }

    /// `42501` for the first thing that the role may not do.
    pub fn check(&self, rights: &Rights<'_>) -> Result<()> {
        for wanted in &self.wanted {
            let rights = wanted.by.map_or(*rights, |role| rights.of(role));
            match wanted.object {
                Object::System(name) if !rights.on_system(name) && !rights.on_system_columns(name, &wanted.read) => {
                    let table =
                        matches!(name, "pg_authid" | "pg_statistic" | "pg_statistic_ext_data" | "pg_largeobject" | "pg_user_mapping");
                    return Err(denied(if table { "table" } else { "view" }, name));
                }
                Object::System(_) => {}
                Object::Relation(relation) => {
                    let Some(relation) = rights.members.catalog.relations.get(&relation) else { continue };
                    if !wanted.allowed(&rights, relation) {
                        return Err(denied(word(relation), &relation.name));
                    }
                }
            }
        }
        match self.functions.iter().find(|function| !rights.on_function(**function)) {
            Some(function) => Err(match rights.members.catalog.routine(*function) {
                Some(routine) => denied(routine.kind.word(), &routine.name),
                None => denied("function", function_by_oid(*function).map_or("", |f| f.name)),
            }),
            None => Ok(()),
        }
    }
}

impl Asked {
    /// Whether a clause such as `FOR UPDATE` locks rows.
    pub fn has_locking_clause(&self) -> bool {
        self.lock_targets.iter().any(|target| target.mode == LockMode::RowShare)
    }

    /// Whether the statement calls a user's routine.
    pub fn calls_routines(&self) -> bool {
        self.functions.last().is_some_and(|oid| *oid >= crate::catalog::routine::FIRST_OID)
    }

    /// Whether the statement calls a function of this name.
    pub fn calls(&self, name: &str) -> bool {
        self.functions.iter().any(|oid| function_by_oid(*oid).is_some_and(|function| function.name == name))
    }

    /// The tables of which the statement reads every column, as `*` and a whole-row reference do.
    pub fn whole_rows<'a>(&'a self, catalog: &'a CatalogSnapshot) -> impl Iterator<Item = Oid> + 'a {
        self.wanted.iter().filter_map(|wanted| {
            let Object::Relation(oid) = wanted.object else { return None };
            let mut shown = catalog.relations.get(&oid)?.table()?.columns.iter().filter(|column| !column.hidden);
            shown.all(|column| wanted.read.contains(&column.id)).then_some(oid)
        })
    }

    /// The same for a statement that reads the past: what the role may do now counts, and the policies that there are now.
    ///
    /// # Errors
    /// `42501`
    pub fn check_now(&self, now: &Rights<'_>, then: &CatalogSnapshot) -> Result<()> {
        self.check(now)?;
        for wanted in &self.wanted {
            let Object::Relation(oid) = wanted.object else { continue };
            let (Some(present), Some(past)) = (now.members.catalog.relations.get(&oid), then.relations.get(&oid)) else { continue };
            let rights = wanted.by.map_or(*now, |role| now.of(role));
            let before = Rights::new(then, now.members.database, rights.role);
            // The role may have had other attributes and memberships.
            let same = (&present.policies, present.row_security) == (&past.policies, past.row_security)
                && is_secured(past, &before, true)? == is_secured(present, &rights, true)?
                && concerning(past, &before, PolicyCommand::Select) == concerning(present, &rights, PolicyCommand::Select);
            if !same && is_secured(present, &rights, true)? {
                return Err(refused(format!("table \"{}\" had other row security policies at that time", present.name)));
            }
        }
        Ok(())
    }
}

impl Wanted {
    fn allowed(&self, rights: &Rights<'_>, relation: &RelationDescriptor) -> bool {
        use Privileges as P;
        let missing = self.need & !rights.on_relation(relation, self.need);
        // These may also be held on the columns that are concerned, or, where none is, on any.
        let by_column = P::of(&[P::SELECT, P::INSERT, P::UPDATE]);
        let on_columns = |what: P, columns: &BTreeSet<u32>| {
            !missing.has(what)
                || if columns.is_empty() {
                    rights.on_columns(relation, what, true)
                } else {
                    columns.iter().all(|column| rights.on_column(relation, *column, what).has(what))
                }
        };
        (missing & !by_column).is_empty()
            && on_columns(P::SELECT, &self.read)
            && on_columns(P::INSERT, &self.inserted)
            && on_columns(P::UPDATE, &self.updated)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::descriptor::*;
    use crate::catalog::store::Descriptor;
    use crate::privileges::{AclItem, Grants};
    use crate::types::DataType;

    const OWNER: Oid = 1;
    const READER: Oid = 2;

    fn role(id: Oid, of: &[Oid]) -> RoleDescriptor {
        let membership = |role: &Oid| crate::privileges::Membership { role: *role, grantor: 10, admin: false };
        RoleDescriptor {
            id,
            name: format!("r{id}"),
            superuser: false,
            create_db: false,
            create_role: false,
            login: true,
            verifier: None,
            connection_limit: -1,
            memberships: of.iter().map(membership).collect(),
            ..RoleDescriptor::default()
        }
    }

    fn catalog(roles: Vec<RoleDescriptor>) -> CatalogSnapshot {
        let mut catalog = CatalogSnapshot::default();
        roles.into_iter().for_each(|role| catalog.insert(Descriptor::Role(role)));
        catalog
    }

    /// A relation with two columns; READER may read the first.
    fn relation(id: Oid) -> Descriptor {
        let item = AclItem { grantee: READER, grantor: OWNER, held: Privileges::SELECT, grantable: Privileges::NONE };
        let column = |id: u32| ColumnDescriptor {
            id,
            name: format!("c{id}"),
            ty: DataType::INT4,
            typmod: -1,
            not_null: false,
            default: None,
            identity: None,
            generated: None,
            owned_sequence: None,
            missing_value: None,
            hidden: false,
            comment: None,
            grants: if id == 1 { vec![item] } else { vec![] },
            ..ColumnDescriptor::default()
        };
        let view = ViewDescriptor { columns: vec![column(1), column(2)], query: String::new(), depends_on: vec![] };
        let kind = RelationKind::View(view);
        let name = format!("v{id}");
        Descriptor::Relation(Box::new(RelationDescriptor {
            id,
            database: 5,
            schema: 2200,
            name,
            owner: OWNER,
            version: 1,
            comment: None,
            kind,
            grants: Grants::Standard,
            ..RelationDescriptor::default()
        }))
    }

    fn check(catalog: &CatalogSnapshot, ask: impl FnOnce(&mut Asking)) -> Option<String> {
        let info =
            |number: i16| ColInfo { name: String::new(), ty: DataType::INT4, typmod: -1, origin: Some((20, number)), not_null: false };
        let mut asking = Asking::default();
        ask(&mut asking);
        asking.finish(&[info(1), info(2)]).check(&Rights::new(catalog, 5, READER)).err().map(|e| e.message)
    }

    #[test]
    fn columns_do_where_the_relation_is_closed() {
        let mut catalog = catalog(vec![role(OWNER, &[]), role(READER, &[])]);
        catalog.insert(relation(20));
        let from = |asking: &mut Asking| {
            let place = asking.relation(20, Privileges::SELECT);
            asking.columns(place, 0..2);
            place
        };
        let refused = Some("permission denied for view v20".to_owned());
        assert_eq!(check(&catalog, |a| _ = from(a)), None, "count(*) asks for any column");
        assert_eq!(
            check(&catalog, |a| {
                from(a);
                a.read(0);
            }),
            None
        );
        assert_eq!(
            check(&catalog, |a| {
                from(a);
                a.read(1);
            }),
            refused
        );
        assert_eq!(
            check(&catalog, |a| {
                let place = from(a);
                a.written(place, Privileges::UPDATE, [1]);
            }),
            refused
        );
        let own = |a: &mut Asking| {
            let mark = a.mark();
            a.read(1);
            a.forget(mark, None);
        };
        assert_eq!(
            check(&catalog, |a| {
                from(a);
                own(a);
            }),
            None,
            "what constraints read is not the statement's"
        );
        let by_owner = |a: &mut Asking| {
            a.in_name_of(Some(OWNER));
            from(a);
            a.read(1);
        };
        assert_eq!(check(&catalog, by_owner), None, "a view reads with its owner's rights");
    }
}
