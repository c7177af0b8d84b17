//! Which objects a statement locks, and in which modes. The locks themselves are those of `meridian_txn::ObjectLocks`.
//!
//! ```text
//!   statement                            table         other locks
//!   SELECT                               none
//!   SELECT … FOR UPDATE                  ROW SHARE
//!   INSERT, UPDATE, DELETE, MERGE, COPY  ROW EXCLUSIVE the same on the views that it writes through; the tables that foreign keys make it read or write
//!   a schema change                      by statement  the definitions that it changes and the names that it gives; ACCESS SHARE on all that it looked up
//! ```
//! A partition has its rows in the table at the top of its tree, so a lock on a partition is a lock on that table too.

use std::collections::BTreeSet;
use std::sync::Arc;

use meridian_storage::Key;
use meridian_txn::api::{LockMode, ObjectLock};
use rustc_hash::FxHashSet;

use super::changes::CatalogChanges;
use super::descriptor::{DatabaseDescriptor, Oid, ReferentialAction, RelationDescriptor, RelationKind, TableDescriptor};
use super::objects::Kind;
use super::replication::recording::newly_recorded;
use super::routine::{Routine, stored_routines};
use super::snapshot::CatalogSnapshot;
use super::trigger::TriggerEvent;
use super::uses::{self, Use, Uses};
use crate::error::{Result, SqlError, SqlState};

/// The first byte of the names of these locks. No stored key begins with it.
const PREFIX: u8 = b'O';

/// The name of the lock of [`ChangeLocks::stored_results_mode`].
const STORED_RESULTS: &str = "stored results of functions";

/// What can be locked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lockable {
    /// An object, by those that use it and those that change what its users depend on.
    Object(Kind, Oid),
    /// The descriptor of an object, by the one transaction that rewrites it.
    Definition(Kind, Oid),
    /// A name in a schema, a database or the cluster, by the transaction that gives it.
    Name(Kind, Oid, String),
    /// The memberships of all roles, which must not form a cycle.
    Memberships,
}

impl Lockable {
    /// A lock on it.
    pub fn lock(&self, mode: LockMode) -> ObjectLock {
        let (class, kind, oid, name) = match self {
            Lockable::Object(kind, oid) => (b'o', *kind, *oid, ""),
            Lockable::Definition(kind, oid) => (b'd', *kind, *oid, ""),
            // A table gives its name to a type.
            Lockable::Name(Kind::Type, within, name) => (b'n', Kind::Relation, *within, name.as_str()),
            Lockable::Name(kind, within, name) => (b'n', *kind, *within, name.as_str()),
            Lockable::Memberships => (b'm', Kind::Role, 0, ""),
        };
        ObjectLock { object: Key::from([&[PREFIX, class, kind.letter()][..], &oid.to_be_bytes(), name.as_bytes()].concat()), mode }
    }

    /// What the name of a lock stands for.
    pub fn of(object: &[u8]) -> Option<Lockable> {
        let ([PREFIX, class, letter], rest) = object.split_first_chunk::<3>()? else { return None };
        let (oid, name) = rest.split_first_chunk::<4>()?;
        let (kind, oid) = (Kind::of_letter(*letter)?, Oid::from_be_bytes(*oid));
        Some(match class {
            b'o' => Lockable::Object(kind, oid),
            b'd' => Lockable::Definition(kind, oid),
            b'n' => Lockable::Name(kind, oid, String::from_utf8_lossy(name).into_owned()),
            _ => Lockable::Memberships,
        })
    }
}

/// The mode that LOCK TABLE calls `name`, in lower case.
pub fn mode_named(name: &str) -> Option<LockMode> {
    let shown = name.replace(' ', "") + "lock";
    LockMode::ALL.into_iter().find(|mode| mode_name(*mode).eq_ignore_ascii_case(&shown))
}

/// The name of a mode in `pg_locks`.
pub fn mode_name(mode: LockMode) -> &'static str {
    match mode {
        LockMode::AccessShare => "AccessShareLock",
        LockMode::RowShare => "RowShareLock",
        LockMode::RowExclusive => "RowExclusiveLock",
        LockMode::ShareUpdateExclusive => "ShareUpdateExclusiveLock",
        LockMode::Share => "ShareLock",
        LockMode::ShareRowExclusive => "ShareRowExclusiveLock",
        LockMode::Exclusive => "ExclusiveLock",
        LockMode::AccessExclusive => "AccessExclusiveLock",
    }
}

/// A lock on a relation.
pub fn on_relation(relation: Oid, mode: LockMode) -> ObjectLock {
    Lockable::Object(Kind::Relation, relation).lock(mode)
}

/// A relation that a statement writes or locks rows of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Target {
    /// A table, a partition or a view.
    pub relation: Oid,
    /// In which mode.
    pub mode: LockMode,
    /// The statement may check the table's own foreign keys.
    pub reads_parents: bool,
    /// The statement may delete or change keys that other tables refer to.
    pub reaches_children: bool,
}

impl Target {
    /// A lock on the relation alone.
    pub fn alone(relation: Oid, mode: LockMode) -> Self {
        Target { relation, mode, reads_parents: false, reaches_children: false }
    }

    /// A table whose rows are inserted, deleted, or both.
    pub fn written(relation: Oid, inserts: bool, deletes: bool) -> Self {
        Target { relation, mode: LockMode::RowExclusive, reads_parents: inserts, reaches_children: deletes }
    }

    /// As [`Self::updated`], for a table whose BEFORE triggers may set any column.
    pub fn updated_with_triggers(relation: &RelationDescriptor, table: &TableDescriptor, assigned: &[u32]) -> Self {
        if relation.triggers.may_change_rows(TriggerEvent::Update) {
            return Target::written(relation.id, true, true);
        }
        Target::updated(relation.id, table, assigned)
    }

    /// A table in which these columns are set. Generated and hidden columns may change with them.
    pub(crate) fn updated(relation: Oid, table: &TableDescriptor, assigned: &[u32]) -> Self {
        let changes = |id: u32| assigned.contains(&id) || table.column(id).is_some_and(|column| column.generated.is_some());
        let is_hidden = |id: u32| table.column(id).is_some_and(|column| column.hidden);
        let mut referencing = table.foreign_keys.iter().flat_map(|key| &key.columns);
        let mut unique = table.all_indexes().filter(|index| index.unique || index.id == table.primary.id).flat_map(|index| &index.keys);
        Target::written(relation, referencing.any(|id| changes(*id) || is_hidden(*id)), unique.any(|key| changes(key.column)))
    }
}

/// The locks of a statement with these targets.
pub fn for_statement(catalog: &CatalogSnapshot, targets: &[Target]) -> Arc<[ObjectLock]> {
    let mut locks = std::collections::BTreeMap::<Oid, LockMode>::new();
    let (mut seen, mut rest) = (FxHashSet::default(), targets.to_vec());
    while let Some(target) = rest.pop() {
        let Some(relation) = with_rows(catalog, target.relation) else { continue };
        if !seen.insert(Target { relation: relation.id, ..target }) {
            continue;
        }
        locks.entry(relation.id).and_modify(|mode| *mode = target.mode.max(*mode)).or_insert(target.mode);
        let Some(table) = relation.table() else { continue };
        if target.reads_parents {
            rest.extend(table.foreign_keys.iter().map(|key| Target::alone(key.referenced_table, LockMode::RowShare)));
        }
        if target.reaches_children {
            let of_child = |child: &Oid| match is_written_with(catalog, *child, relation.id) {
                true => Target::written(*child, true, true),
                false => Target::alone(*child, LockMode::RowShare),
            };
            rest.extend(table.referenced_by.iter().map(of_child));
        }
    }
    locks.into_iter().map(|(table, mode)| on_relation(table, mode)).collect()
}

/// The table that has the rows of a relation: a partition has none of its own.
fn with_rows(catalog: &CatalogSnapshot, relation: Oid) -> Option<&Arc<RelationDescriptor>> {
    let mut found = catalog.relations.get(&relation)?;
    while let Some(partition) = &found.partition {
        found = catalog.relations.get(&partition.parent)?;
    }
    Some(found)
}

/// The relations that LOCK TABLE locks for `relation`: a table and its children, or a view and the views and tables that it reads.
pub fn for_lock_table(catalog: &CatalogSnapshot, relation: &RelationDescriptor) -> Result<Vec<Oid>> {
    let refused = match &relation.kind {
        RelationKind::Table(_) if relation.materialized.is_some() => Some("materialized views"),
        RelationKind::Sequence(_) => Some("sequences"),
        _ => None,
    };
    if let Some(kind) = refused {
        let error = SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("cannot lock relation \"{}\"", relation.name));
        return Err(error.detail(format!("This operation is not supported for {kind}.")));
    }
    let (mut locked, mut seen, mut rest) = (vec![], FxHashSet::default(), vec![relation.id]);
    while let Some(next) = rest.pop() {
        let Some(relation) = with_rows(catalog, next).filter(|relation| seen.insert(relation.id)) else { continue };
        match &relation.kind {
            RelationKind::Table(_) if relation.materialized.is_none() => {
                locked.push(relation.id);
                rest.extend(relation.heirs.iter().rev());
            }
            RelationKind::View(view) => {
                locked.push(relation.id);
                rest.extend(view.depends_on.iter().rev());
            }
            _ => {}
        }
    }
    Ok(locked)
}

/// Whether a foreign key of `child` changes its rows with those of `parent`.
fn is_written_with(catalog: &CatalogSnapshot, child: Oid, parent: Oid) -> bool {
    let acts = |action: ReferentialAction| !matches!(action, ReferentialAction::NoAction | ReferentialAction::Restrict);
    let Some(child) = catalog.relations.get(&child) else { return false };
    child.region_key().is_some_and(|(_, key)| key.referenced_table == parent)
        || child.table().is_some_and(|child| {
            child.foreign_keys.iter().any(|key| key.referenced_table == parent && (acts(key.on_delete) || acts(key.on_update)))
        })
}

/// The locks of one step of a schema change.
pub struct ChangeLocks<'a> {
    /// The transaction's catalog before the step.
    before: &'a CatalogSnapshot,
    changes: &'a CatalogChanges,
    locks: BTreeSet<ObjectLock>,
}

impl<'a> ChangeLocks<'a> {
    /// None yet. `changes` has the step, and is not flushed.
    pub fn new(before: &'a CatalogSnapshot, changes: &'a CatalogChanges) -> Self {
        ChangeLocks { before, changes, locks: BTreeSet::new() }
    }

    /// The locks, without duplicates.
    pub fn finish(self) -> Vec<ObjectLock> {
        self.locks.into_iter().collect()
    }

    /// Whether other transactions can see the object.
    fn is_shared(&self, kind: Kind, oid: Oid) -> bool {
        !self.changes.has_created(kind, oid)
            && !self.before.temporary().owns(kind, oid)
            && !self.changes.snapshot().temporary().owns(kind, oid)
    }

    fn object(&mut self, kind: Kind, oid: Oid, mode: LockMode) {
        if self.is_shared(kind, oid) {
            self.locks.insert(Lockable::Object(kind, oid).lock(mode));
        }
    }

    /// Locks a relation, and the table that has its rows.
    pub fn table(&mut self, relation: Oid, mode: LockMode) {
        self.object(Kind::Relation, relation, mode);
        if let Some(table) = uses::unnoted(|| with_rows(self.before, relation).map(|table| table.id)) {
            self.object(Kind::Relation, table, mode);
        }
    }

    /// Keeps other transactions from creating anything that depends on the regions of a database.
    pub fn regions(&mut self, database: &str) {
        let Some(database) = uses::unnoted(|| self.before.database_named(database)) else { return };
        self.object(Kind::Database, database.id, LockMode::AccessExclusive);
        if let Some(regions) = &database.regions {
            self.object(Kind::Type, regions.ty.0, LockMode::AccessExclusive);
        }
    }

    /// Keeps the objects that the step has looked up from being dropped or renamed.
    pub fn used(&mut self, uses: &Uses) {
        for one in uses.iter() {
            if let Use::Object(kind, oid) = one
                && !matches!(kind, Kind::Comment | Kind::Statistics)
                && !self.changes.has_touched(*kind, *oid)
            {
                self.object(*kind, *oid, LockMode::AccessShare);
            }
        }
    }

    /// Locks what the step has changed. `mode`: for tables, views and types that stay; `None` if the change does not concern their users.
    pub fn changed(&mut self, mode: Option<LockMode>) {
        for (kind, oid) in self.changes.touched() {
            if kind == Kind::Relation {
                self.statistics_names(oid);
            }
            if let Some(mode) = uses::unnoted(|| self.stored_results_mode(kind, oid)) {
                self.locks.insert(Lockable::Name(Kind::Routines, 0, STORED_RESULTS.to_owned()).lock(mode));
            }
            // A comment has the OID of its object, which two transactions may comment on.
            if kind != Kind::Comment && !self.is_shared(kind, oid) {
                continue;
            }
            self.locks.insert(Lockable::Definition(kind, oid).lock(LockMode::Exclusive));
            match (kind, uses::unnoted(|| self.concerns_users(kind, oid)), mode) {
                (Kind::Relation, true, _) => self.table(oid, LockMode::AccessExclusive),
                (Kind::Relation, false, Some(mode)) => self.table(oid, mode),
                (Kind::Type, _, Some(_)) | (_, true, _) => self.object(kind, oid, LockMode::AccessExclusive),
                _ => {}
            }
            if kind == Kind::Database {
                self.recorded_tables(oid);
            }
            let memberships = |catalog: &CatalogSnapshot| uses::unnoted(|| Some(catalog.roles.get(&oid)?.memberships.len()));
            if kind == Kind::Role && memberships(self.changes.snapshot()) > memberships(self.before) {
                self.locks.insert(Lockable::Memberships.lock(LockMode::Exclusive));
            }
        }
        for (kind, within, name) in self.changes.names_given() {
            let container = if kind == Kind::Schema { Kind::Database } else { Kind::Schema };
            if self.is_shared(container, within) {
                self.locks.insert(Lockable::Name(kind, within, name.to_owned()).lock(LockMode::Exclusive));
            }
        }
    }

    /// Waits for the writers of the tables that begin to record their changes, so that no transaction records only a part.
    fn recorded_tables(&mut self, database: Oid) {
        let (tables, is_open) = uses::unnoted(|| newly_recorded(self.before, self.changes.snapshot(), database));
        tables.into_iter().for_each(|table| self.table(table, LockMode::Share));
        if is_open {
            self.object(Kind::Database, database, LockMode::AccessExclusive);
        }
    }

    /// A function cannot be changed while a table stores its results, directly or through other functions. So a transaction that changes a function and
    /// one that makes a table store results wait for each other. Two of one kind do not.
    fn stored_results_mode(&self, kind: Kind, oid: Oid) -> Option<LockMode> {
        let (before, after) = (self.before, self.changes.snapshot());
        match kind {
            Kind::Routines if self.is_shared(kind, oid) => {
                let is_changed = |old: &Routine| after.routine(old.id).is_some_and(|new| !old.has_definition_of(new));
                before.routines.get(&oid)?.routines.iter().any(|old| is_changed(old)).then_some(LockMode::Share)
            }
            Kind::Relation => {
                let stored =
                    |catalog: &CatalogSnapshot| catalog.relations.get(&oid).map(|table| stored_routines(table)).unwrap_or_default();
                (!stored(after).is_subset(&stored(before))).then_some(LockMode::RowExclusive)
            }
            _ => None,
        }
    }

    /// Locks the names that the step gives to statistics objects of a table.
    fn statistics_names(&mut self, table: Oid) {
        let objects = |catalog: &'a CatalogSnapshot| uses::unnoted(|| catalog.relations.get(&table)).map_or(&[][..], |r| &r.statistics[..]);
        let (before, after) = (objects(self.before), objects(self.changes.snapshot()));
        for object in after.iter().filter(|new| before.iter().all(|old| (old.schema, &old.name) != (new.schema, &new.name))) {
            if self.is_shared(Kind::Schema, object.schema) {
                self.locks.insert(Lockable::Name(Kind::Statistics, object.schema, object.name.clone()).lock(LockMode::Exclusive));
            }
        }
    }

    /// Whether the object is dropped or renamed, or a database loses something that new tables may refer to.
    fn concerns_users(&self, kind: Kind, oid: Oid) -> bool {
        let (before, after) = (self.before, self.changes.snapshot());
        match kind {
            Kind::Relation => {
                let name = |catalog: &'a CatalogSnapshot| catalog.relations.get(&oid).map(|relation| (relation.schema, &relation.name));
                name(before) != name(after)
            }
            Kind::Database => match (before.databases.get(&oid), after.databases.get(&oid)) {
                (Some(before), Some(after)) => before.name != after.name || is_restricted(before, after),
                _ => true,
            },
            Kind::Schema | Kind::Role | Kind::Type => before.names_of(kind, oid) != after.names_of(kind, oid),
            Kind::Routines => {
                let is_gone = |id: Oid| after.routines.get(&oid).is_none_or(|overloads| overloads.routines.iter().all(|r| r.id != id));
                before.routines.get(&oid).is_some_and(|overloads| overloads.routines.iter().any(|routine| is_gone(routine.id)))
            }
            Kind::UserObjects => {
                // Both lists are ordered by OID.
                let mut remaining = after.user_objects_of(oid).iter();
                before.user_objects_of(oid).iter().any(|old| remaining.find(|new| new.id == old.id).is_none_or(|new| new.body != old.body))
            }
            Kind::Comment | Kind::Statistics => false,
        }
    }
}

fn is_restricted(before: &DatabaseDescriptor, after: &DatabaseDescriptor) -> bool {
    let has_extension = |id: Oid| after.extensions.iter().any(|extension| extension.id == id);
    (&before.regions, &before.zone, before.local_reads) != (&after.regions, &after.zone, after.local_reads)
        || !before.collations.iter().all(|collation| after.collations.contains(collation))
        || !before.extensions.iter().all(|extension| has_extension(extension.id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_lock_tells_what_it_is_on() {
        let all = [
            Lockable::Object(Kind::Relation, 16_400),
            Lockable::Definition(Kind::Role, 10),
            Lockable::Name(Kind::Schema, 5, "ä b".into()),
            Lockable::Memberships,
        ];
        for lockable in all {
            assert_eq!(Lockable::of(&lockable.lock(LockMode::Share).object), Some(lockable));
        }
        assert_eq!(Lockable::of(&super::super::keys::index_prefix(16_400, 1)), None);
    }

    #[test]
    fn modes_keep_their_names() {
        for name in ["access share", "row share", "row exclusive", "share update exclusive", "share", "share row exclusive", "exclusive"] {
            let shown = mode_name(mode_named(name).unwrap());
            assert_eq!(shown.to_lowercase(), name.replace(' ', "") + "lock");
        }
    }
}
