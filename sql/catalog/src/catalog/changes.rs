//! What a transaction changes in the catalog.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use imbl::{OrdMap, OrdSet, Vector};
use meridian_storage::Key;
use meridian_txn::api::{Expect, Fingerprint, Known, LockStrength, LockWait, Locking};
use meridian_txn::{Kv, Txn};

use super::colocation::Buckets;
use super::descriptor::*;
use super::follow::read_version;
use super::garbage::Garbage;
use super::locality::Placing;
use super::objects::Kind;
use super::partition;
use super::replication::markers;
use super::routine::{Overloads, Routine};
use super::snapshot::{CatalogSnapshot, Stored, next_version};
use super::statistics::{changes_key, column_statistics_key, statistics_key};
use super::store::{CatalogStore, Descriptor, LOG_KEY, VERSION_KEY, descriptor_key, encode, garbage_key, name_key};
use super::user_objects::{ObjectBody, UserObject, UserObjects};
use super::uses::{self, Use};
use crate::catalog::constraint::constraints;
use crate::error::Result;
use crate::types::DataType;

/// What a transaction changed in the catalog: its own snapshot, and what is still to be written to KV.
///
/// Mutations are in memory; [`CatalogChanges::flush`] puts them into the transaction's buffer after each statement, and [`CatalogChanges::seal`] ends it, right before
/// the commit. Cloning it is how a savepoint remembers it.
#[derive(Clone, Debug)]
pub struct CatalogChanges {
    /// The catalog with the changes.
    snapshot: CatalogSnapshot,
    puts: Vec<Descriptor>,
    deletes: Vec<Key>,
    garbage: Vec<Garbage>,
    /// The buckets of the changed tables that are or were co-located, by storage id, for notes about their garbage.
    buckets: BTreeMap<Oid, Buckets>,
    /// Prefixes that no transaction has used, or will use after a rollback.
    new_storage: Vec<Key>,
    /// Where the shards of new indexes begin.
    boundaries: BTreeSet<Key>,
    /// Names given (to whom) and taken since the last flush.
    names: BTreeMap<(Kind, Oid, String), Option<Oid>>,
    /// What was changed was like this before.
    relied: Vector<Known>,
    /// Objects changed since the last flush.
    touched: BTreeSet<(Kind, Oid)>,
    /// Objects that were not there before the transaction.
    created: OrdSet<(Kind, Oid)>,
    /// Comments on these go if the object has gone.
    perhaps_gone: BTreeSet<Oid>,
    /// What is written of each changed object; `None`: it is deleted.
    written: OrdMap<(Kind, Oid), Option<Fingerprint>>,
    /// The tables and partitions that TRUNCATE has emptied, if change streams need to know.
    truncated: OrdSet<Oid>,
    /// Storage ids of temporary tables that are new, or no longer used.
    temporary_rows: Vec<(Oid, bool)>,
    /// What is wished of the ranges of changed tables.
    placing: Placing,
}

impl CatalogChanges {
    /// Nothing changed yet.
    pub fn new(base: &CatalogSnapshot) -> Self {
        CatalogChanges {
            snapshot: base.clone(),
            puts: vec![],
            deletes: vec![],
            garbage: vec![],
            buckets: BTreeMap::new(),
            new_storage: vec![],
            boundaries: BTreeSet::new(),
            names: BTreeMap::new(),
            relied: Vector::new(),
            touched: BTreeSet::new(),
            created: OrdSet::new(),
            perhaps_gone: BTreeSet::new(),
            written: OrdMap::new(),
            truncated: OrdSet::new(),
            temporary_rows: vec![],
            placing: Placing::default(),
        }
    }

    /// The catalog with the changes.
    pub fn snapshot(&self) -> &CatalogSnapshot {
        &self.snapshot
    }

    /// Whether the transaction changes more than its session's temporary objects.
    pub fn is_shared(&self) -> bool {
        !self.written.is_empty() || !self.touched.is_empty()
    }

    /// The objects changed since the last flush.
    pub fn touched(&self) -> impl Iterator<Item = (Kind, Oid)> + '_ {
        self.touched.iter().copied()
    }

    /// The names given since the last flush: kind, where, name.
    pub(super) fn names_given(&self) -> impl Iterator<Item = (Kind, Oid, &str)> {
        self.names.iter().filter(|(_, owner)| owner.is_some()).map(|((kind, within, name), _)| (*kind, *within, name.as_str()))
    }

    pub(super) fn has_touched(&self, kind: Kind, oid: Oid) -> bool {
        self.touched.contains(&(kind, oid))
    }

    pub fn has_created(&self, kind: Kind, oid: Oid) -> bool {
        self.created.contains(&(kind, oid))
    }

    /// Puts the flushed changes on top of another version of the shared catalog. The transaction's locks keep others from changing the same objects and names.
    pub fn rebase(&mut self, shared: &CatalogSnapshot) {
        if shared.stored.version == self.snapshot.stored.version {
            return;
        }
        let rebased = shared.with_temporary(self.snapshot.temporary());
        let old = std::mem::replace(&mut self.snapshot, rebased);
        uses::unnoted(|| {
            // All that is old goes first: names change hands.
            self.written.keys().for_each(|(kind, oid)| self.snapshot.remove(*kind, *oid));
            for (kind, oid) in self.written.keys() {
                match old.descriptor(*kind, *oid) {
                    Some(descriptor) => self.snapshot.insert(descriptor),
                    None if *kind == Kind::Relation => self.snapshot.remove(Kind::Statistics, *oid),
                    None => {}
                }
            }
        });
        self.snapshot.stored.own = old.stored.own;
    }

    /// The schema for the session's temporary objects, made with the first. What is put into it stays there: see [`super::temporary`].
    pub async fn temporary_schema(&mut self, store: &CatalogStore, database: Oid) -> Result<Oid> {
        if let Some(schema) = self.snapshot.temporary().schema() {
            return Ok(schema.id);
        }
        let id = store.allocate_oid().await?;
        let schema = SchemaDescriptor {
            id,
            database,
            name: format!("pg_temp_{id}"),
            owner: ROOT_ROLE_OID,
            comment: None,
            ..SchemaDescriptor::default()
        };
        self.snapshot.begin_temporary(Arc::new(schema), store.home);
        Ok(id)
    }

    /// A note for each stretch of rows that came to a temporary table or has left it.
    fn note_rows(&mut self, oid: Oid, after: Option<&Descriptor>) {
        let storage = |descriptor: &Descriptor| match descriptor {
            Descriptor::Relation(relation) => relation.table().map(|table| table.storage_id),
            _ => None,
        };
        let before = self.snapshot.temporary().get(Kind::Relation, oid).and_then(storage);
        let after = after.and_then(storage);
        if before != after {
            self.temporary_rows.extend(before.map(|storage| (storage, false)));
            self.temporary_rows.extend(after.map(|storage| (storage, true)));
        }
    }

    /// Adds or replaces an object.
    pub fn put(&mut self, descriptor: Descriptor) {
        if self.snapshot.temporary().takes(&descriptor) {
            let (kind, oid) = descriptor.object();
            if kind == Kind::Relation {
                self.note_rows(oid, Some(&descriptor));
            }
            self.perhaps_gone.extend(self.parts_of(kind, oid));
            return self.snapshot.put_temporary(descriptor);
        }
        if let Some(owner) = descriptor.owner() {
            uses::object(Kind::Role, owner);
        }
        let (kind, oid) = descriptor.object();
        let new = descriptor.clone();
        self.change(kind, oid, |snapshot| snapshot.insert(new));
        self.puts.retain(|p| p.object() != (kind, oid));
        self.deletes.retain(|k| *k != descriptor.key());
        self.puts.push(descriptor);
    }

    /// Changes one object in the snapshot, and keeps account of what it was and of its names.
    fn change(&mut self, kind: Kind, oid: Oid, change: impl FnOnce(&mut CatalogSnapshot)) {
        let then = self.snapshot.clone();
        let one = Use::Object(kind, oid);
        if !self.snapshot.stored.own.contains(&one) {
            // What is new has an OID that nobody else is given.
            if let Some(value) = self.snapshot.stored.fingerprints.remove(&(kind, oid)) {
                self.relied.push_back(Known { key: descriptor_key(kind, oid), value: Some(value) });
            } else {
                self.created.insert((kind, oid));
            }
            self.snapshot.stored.own.insert(one);
        }
        self.touched.insert((kind, oid));
        let before = then.names_of(kind, oid);
        self.perhaps_gone.extend(self.parts_of(kind, oid));
        change(&mut self.snapshot);
        if kind == Kind::Database {
            let [old, new] = [&then, &self.snapshot].map(|snapshot| BTreeSet::from_iter(snapshot.parts_of_database(oid)));
            self.perhaps_gone.extend(old.difference(&new).copied());
        }
        self.placing.note(kind, oid, &then, &self.snapshot);
        if kind == Kind::Relation {
            let tables = [&then, &self.snapshot].map(|snapshot| snapshot.relations.get(&oid).and_then(|relation| relation.table()));
            self.buckets.extend(tables.into_iter().flatten().filter_map(|table| Some((table.storage_id, table.primary.buckets?))));
            let [old, new] = tables.map(|table| table.into_iter().flat_map(super::sharding::range_boundaries).collect::<BTreeSet<Key>>());
            old.difference(&new).for_each(|gone| _ = self.boundaries.remove(gone));
            self.boundaries.extend(new.difference(&old).cloned());
        }
        let after = self.snapshot.names_of(kind, oid);
        for (within, name) in after.difference(&before) {
            if then.is_free(kind, *within, name) {
                self.must_be_free(kind, *within, name);
            }
            self.rename(kind, *within, name, Some(oid));
        }
        for (within, name) in before.difference(&after) {
            // Unless another object has taken it over.
            if self.snapshot.is_free(kind, *within, name) {
                self.rename(kind, *within, name, None);
            }
        }
    }

    /// The transaction gives a name that nobody has: nobody else may have given it by the time of its commit.
    fn must_be_free(&mut self, kind: Kind, within: Oid, name: &str) {
        if !self.snapshot.stored.own.contains(&Use::NoSuchName(kind, within, name.into())) {
            self.relied.push_back(Known { key: name_key(kind, within, name), value: None });
        }
    }

    fn rename(&mut self, kind: Kind, within: Oid, name: &str, owner: Option<Oid>) {
        self.snapshot.stored.own.insert(Use::NoSuchName(kind, within, name.into()));
        self.names.insert((kind, within, name.to_owned()), owner);
    }

    /// What may have comments of its own and goes with an object, or with a change of it.
    fn parts_of(&self, kind: Kind, oid: Oid) -> Vec<Oid> {
        let mut parts = vec![oid];
        let Some(relation) = self.snapshot.relations.get(&oid).filter(|_| kind == Kind::Relation) else { return parts };
        parts.extend(relation.policies.iter().map(|policy| policy.id).chain(relation.statistics.iter().map(|object| object.id)));
        if let Some(table) = relation.table() {
            parts.extend(table.all_indexes().map(|index| index.oid));
            parts.extend(constraints(table).map(|constraint| constraint.oid()));
        }
        if let Some(of) = &relation.partition {
            parts.extend(of.indexes.values().flat_map(|own| std::iter::once(own.oid).chain(own.constraint)));
            parts.extend(of.constraints.values());
        }
        parts
    }

    /// Adds or replaces a relation, raising its version.
    pub fn put_relation(&mut self, mut relation: RelationDescriptor) {
        relation.version += 1;
        partition::lead(&mut relation);
        self.put(Descriptor::Relation(Box::new(relation)));
    }

    /// The relations that the statement has changed, and all temporary tables.
    pub fn changed_relations(&self) -> impl Iterator<Item = &RelationDescriptor> {
        let changed = self.puts.iter().filter_map(|put| if let Descriptor::Relation(relation) = put { Some(&**relation) } else { None });
        changed.chain(self.snapshot.temporary().tables())
    }

    /// Removes a relation; the rows of a table become garbage.
    pub fn drop_relation(&mut self, oid: Oid) {
        if let Some(table) = self.snapshot.relations.get(&oid).and_then(|r| r.table()) {
            self.garbage.push(Garbage { storage: table.storage_id, index: None, partition: None });
        }
        self.forget_relation(oid);
    }

    /// Removes a relation whose rows another one has taken over.
    pub fn forget_relation(&mut self, oid: Oid) {
        if self.snapshot.row_counts.get(&oid).is_some() {
            self.snapshot.remove(Kind::Statistics, oid);
            self.deletes.extend([statistics_key(oid), column_statistics_key(oid), changes_key(oid)]);
        }
        self.delete(Kind::Relation, oid);
    }

    /// Removes a schema (its relations must be gone).
    pub fn drop_schema(&mut self, oid: Oid) {
        self.delete(Kind::Schema, oid);
    }

    /// Removes a database (its schemas must be gone).
    pub fn drop_database(&mut self, oid: Oid) {
        if self.snapshot.user_objects.contains_key(&oid) {
            self.delete(Kind::UserObjects, oid);
        }
        self.delete(Kind::Database, oid);
    }

    /// Removes a role.
    pub fn drop_role(&mut self, oid: Oid) {
        self.delete(Kind::Role, oid);
    }

    /// Removes a type (what is of it must be gone).
    pub fn drop_type(&mut self, ty: DataType) {
        let database = self.snapshot.types.get(&ty.0).and_then(|ty| self.snapshot.databases.get(&ty.database));
        if let Some(mut database) = database.filter(|database| database.type_options.contains_key(&ty.0)).map(|found| (**found).clone()) {
            database.type_options.remove(&ty.0);
            self.put(Descriptor::Database(database));
        }
        self.delete(Kind::Type, ty.0);
    }

    /// Adds or replaces a routine. `new_group`: an unused OID, in case it is the first of its name.
    pub fn put_routine(&mut self, routine: Routine, new_group: Oid) {
        uses::object(Kind::Role, routine.owner);
        if self.snapshot.routine(routine.id).is_some_and(|old| (old.schema, &old.name) != (routine.schema, &routine.name)) {
            self.drop_routine(routine.id);
        }
        let mut overloads = match self.snapshot.routines.named(routine.schema, &routine.name) {
            Some(overloads) => overloads.as_ref().clone(),
            None => Overloads { id: new_group, schema: routine.schema, name: routine.name.clone(), routines: vec![] },
        };
        overloads.routines.retain(|other| other.id != routine.id);
        overloads.routines.push(Arc::new(routine));
        overloads.routines.sort_by_key(|routine| routine.id);
        self.put(Descriptor::Routines(overloads));
    }

    /// Removes a routine, if it is there.
    pub fn drop_routine(&mut self, oid: Oid) {
        let Some(mut overloads) = self.snapshot.overloads_of(oid).cloned() else { return };
        overloads.routines.retain(|routine| routine.id != oid);
        if overloads.routines.is_empty() { self.delete(Kind::Routines, overloads.id) } else { self.put(Descriptor::Routines(overloads)) }
    }

    /// Adds or replaces an operator, a cast or a text search object.
    pub fn put_user_object(&mut self, database: Oid, object: UserObject) {
        if object.owner != 0 {
            uses::object(Kind::Role, object.owner);
        }
        let mut objects = self.snapshot.user_objects_of(database).to_vec();
        objects.retain(|other| other.id != object.id);
        objects.push(Arc::new(object));
        objects.sort_by_key(|object| object.id);
        self.put(Descriptor::UserObjects(UserObjects { database, objects }));
    }

    /// Removes one of those, if it is there. No operator keeps it as its commutator or negator.
    pub fn drop_user_object(&mut self, database: Oid, oid: Oid) {
        if self.snapshot.user_object(database, oid).is_none() {
            return;
        }
        let mut objects = self.snapshot.user_objects_of(database).to_vec();
        objects.retain(|object| object.id != oid);
        for object in objects.iter_mut().filter(|object| object.operator().is_some_and(|o| o.commutator == oid || o.negator == oid)) {
            if let ObjectBody::Operator(operator) = &mut Arc::make_mut(object).body {
                [&mut operator.commutator, &mut operator.negator].into_iter().filter(|link| **link == oid).for_each(|link| *link = 0);
            }
        }
        if objects.is_empty() {
            self.delete(Kind::UserObjects, database)
        } else {
            self.put(Descriptor::UserObjects(UserObjects { database, objects }))
        }
    }

    /// Removes a comment, if there is one.
    pub fn drop_comment(&mut self, object: Oid) {
        if self.snapshot.comments.contains_key(&object) {
            self.delete(Kind::Comment, object);
        }
    }

    /// Removes the comments whose objects are gone.
    fn drop_orphaned_comments(&mut self) {
        for object in std::mem::take(&mut self.perhaps_gone) {
            if self.snapshot.comments.get(&object).is_some_and(|comment| !self.snapshot.has_commented(comment)) {
                self.drop_comment(object);
            }
        }
    }

    /// Leaves the rows under `storage` to the garbage job.
    pub fn discard_storage(&mut self, storage: Oid) {
        self.garbage.push(Garbage { storage, index: None, partition: None });
    }

    /// Has the next flush call `Declarations::new_storage`.
    pub fn note_new_storage(&mut self, prefix: Vec<u8>) {
        self.new_storage.push(prefix.into());
    }

    /// Notes that TRUNCATE empties a table or a partition. A rewrite changes the same parts of its descriptor.
    pub fn note_truncated(&mut self, relation: Oid, database: Oid) {
        if uses::unnoted(|| markers::are_needed(&self.snapshot, database)) {
            self.truncated.insert(relation);
        }
    }

    /// Whether [`Self::note_truncated`] has noted this relation.
    pub fn has_truncated(&self, relation: Oid) -> bool {
        self.truncated.contains(&relation)
    }

    /// Leaves the entries of one index to the garbage job.
    pub fn discard_index(&mut self, storage: Oid, index: u32) {
        self.garbage.push(Garbage { storage, index: Some(index), partition: None });
    }

    /// Leaves what one index has of a partition to the garbage job.
    pub fn discard_partition(&mut self, storage: Oid, index: u32, number: i32) {
        self.garbage.push(Garbage { storage, index: Some(index), partition: Some(number) });
    }

    fn delete(&mut self, kind: Kind, oid: Oid) {
        if self.snapshot.temporary().has(kind, oid) {
            if kind == Kind::Relation {
                self.note_rows(oid, None);
            }
            self.perhaps_gone.extend(self.parts_of(kind, oid));
            return self.snapshot.remove_temporary(kind, oid);
        }
        self.change(kind, oid, |snapshot| snapshot.remove(kind, oid));
        self.puts.retain(|p| p.object() != (kind, oid));
        self.written.insert((kind, oid), None);
        self.deletes.push(descriptor_key(kind, oid));
    }

    /// How everything was that has been changed since the last time: the transaction relies on it.
    pub fn take_relied(&mut self) -> Arc<[Known]> {
        std::mem::take(&mut self.relied).into_iter().collect()
    }

    /// The placements that confine rows in a way in which the changed tables were not confined before.
    pub fn new_confinements(&self) -> Vec<meridian_txn::api::span_config::SpanConfig> {
        self.placing.new_confinements(&self.snapshot)
    }

    /// Has ranges made for new tables whose rows may not be everywhere. Before [`CatalogChanges::flush`].
    pub async fn prepare_ranges(&mut self, kv: &Kv, txn: &mut Txn) -> Result<()> {
        self.placing.prepare(&self.snapshot, kv, txn).await
    }

    /// Puts what changed since the last flush into the buffer of `txn`, and gives the new snapshot a version of its own.
    pub async fn flush(&mut self, txn: &mut Txn) -> Result<Arc<CatalogSnapshot>> {
        self.drop_orphaned_comments();
        self.touched.clear();
        self.new_storage.drain(..).for_each(|prefix| txn.declare().new_storage(prefix));
        for descriptor in std::mem::take(&mut self.puts) {
            let bytes = descriptor.to_stored(self.snapshot.forms.get())?;
            self.written.insert(descriptor.object(), Some(Fingerprint::of(Some(&bytes))));
            txn.put(descriptor.key(), bytes, Expect::AsRead)?;
        }
        for key in std::mem::take(&mut self.deletes) {
            txn.delete(key)?;
        }
        self.placing.flush(&self.snapshot, &self.garbage, txn).await?;
        for (key, value) in std::mem::take(&mut self.boundaries).iter().map(super::sharding::boundary_row) {
            txn.put(key, value, Expect::AsRead)?;
        }
        for garbage in std::mem::take(&mut self.garbage) {
            txn.put(garbage_key(garbage), Buckets::encode(self.buckets.get(&garbage.storage).copied()), Expect::AsRead)?;
        }
        for (storage, there) in std::mem::take(&mut self.temporary_rows) {
            let note = self.snapshot.temporary().home.note(storage);
            if there { txn.put(note, Bytes::new(), Expect::AsRead)? } else { txn.delete(note)? }
        }
        let names = std::mem::take(&mut self.names);
        for ((kind, within, name), owner) in names {
            let key = name_key(kind, within, &name);
            match owner {
                Some(oid) => txn.put(key, encode(&oid)?, Expect::AsRead)?,
                None => txn.delete(key)?,
            }
        }
        self.snapshot.version = next_version();
        Ok(Arc::new(self.snapshot.clone()))
    }

    /// The last thing before the commit: the catalog gets its next version, and the log says what changed. Schema changes of other transactions that have been
    /// committed meanwhile do no harm as long as this one looked at nothing that they changed; whoever commits one waits here for whoever is about to.
    ///
    /// Answers the catalog as it will be if the commit succeeds, unless others have changed it too.
    pub async fn seal(&self, txn: &mut Txn, wait: LockWait) -> Result<Option<CatalogSnapshot>> {
        if self.written.is_empty() {
            return Ok(None);
        }
        let (version, mut log) = read_version(txn, Some(Locking { strength: LockStrength::NoKeyUpdate, wait })).await?;
        log.add(version, version + 1, self.written.keys().map(|(kind, oid)| (kind.letter(), *oid)));
        log.names_kept = true;
        txn.put(VERSION_KEY.clone(), encode(&(version + 1))?, Expect::AsRead)?;
        txn.put(LOG_KEY.clone(), encode(&log)?, Expect::AsRead)?;
        self.truncated.iter().try_for_each(|relation| txn.delete(markers::of_truncation(*relation)))?;
        if version != self.snapshot.stored.version {
            return Ok(None);
        }
        let mut committed = self.snapshot.clone().without_temporary();
        let Stored { fingerprints, own, .. } = &mut committed.stored;
        *own = Default::default();
        for (object, written) in &self.written {
            if let Some(fingerprint) = written {
                fingerprints.insert(*object, *fingerprint);
            }
        }
        committed.version = next_version();
        committed.stored.is_version(version + 1, log.names_kept);
        Ok(Some(committed))
    }
}
