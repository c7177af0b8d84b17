//! The temporary objects of one session.
//!
//! Temporary objects have descriptors like all others, in a schema of the session's own (`pg_temp_` and its process id). These descriptors appear only in
//! the snapshots that the session sees: they raise no version, no other gateway hears of them, and no transaction depends on them. Savepoints and
//! rollbacks undo them like every other change, since they travel in [`super::changes::CatalogChanges`].
//!
//! Their rows are ordinary rows, under a storage id of their own. A note says where the rows are, so that they do not outlive the session:
//!
//! ```text
//!   CATALOG ‖ 'e' ‖ be32 node ‖ be64 life of the node ‖ be32 storage id
//! ```
//! When the table is dropped, or the session ends, the note becomes one for the garbage job. When a node starts again, it does the same with the notes of
//! its earlier lives.

use std::sync::Arc;

use imbl::OrdMap;
use meridian_storage::Key;
use meridian_txn::api::Expect;
use meridian_txn::{Kv, Txn};

use super::descriptor::*;
use super::follow::each_row;
use super::garbage::Garbage;
use super::objects::Kind;
use super::snapshot::{CatalogSnapshot, next_version};
use super::store::{CatalogStore, Descriptor, catalog_key, garbage_key, read};
use super::uses::Use;
use crate::dependency::{Used, users};
use crate::error::Result;

/// A node in one of its lives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Home {
    node: u32,
    life: u64,
}

impl Home {
    /// This node, whose life begins now.
    pub fn new(kv: &Kv) -> Self {
        Home { node: kv.node().0, life: kv.now().as_raw() }
    }

    /// A restore that outlives its node. No node has the id 0, and no other restore has this first OID.
    pub(crate) fn of_restore(first_oid: Oid) -> Self {
        Home { node: 0, life: first_oid.into() }
    }

    /// The prefix of the notes of this life alone.
    pub fn own_prefix(self) -> Vec<u8> {
        [&self.prefix()[..], &self.life.to_be_bytes()].concat()
    }

    pub fn prefix(self) -> Vec<u8> {
        [&b"e"[..], &self.node.to_be_bytes()].concat()
    }

    /// Where the note is of rows that are not to outlive it.
    pub fn note(self, storage: Oid) -> Key {
        catalog_key(&[&self.prefix()[..], &self.life.to_be_bytes(), &storage.to_be_bytes()].concat())
    }
}

/// What a session has made for itself.
#[derive(Clone, Debug, Default)]
pub struct Temporary {
    schema: Option<Arc<SchemaDescriptor>>,
    /// Where their rows are noted.
    pub(super) home: Home,
    objects: OrdMap<(Kind, Oid), Descriptor>,
}

impl Temporary {
    /// The schema that they are in, once there is one.
    pub fn schema(&self) -> Option<&Arc<SchemaDescriptor>> {
        self.schema.as_ref()
    }

    /// The tables.
    pub fn tables(&self) -> impl Iterator<Item = &RelationDescriptor> {
        self.objects.values().filter_map(|descriptor| match descriptor {
            Descriptor::Relation(relation) if relation.table().is_some() => Some(&**relation),
            _ => None,
        })
    }

    /// Whether there is no object.
    pub fn is_empty(&self) -> bool {
        self.objects.is_empty()
    }

    /// Whether there is a function or a procedure.
    pub fn has_routines(&self) -> bool {
        self.objects.keys().any(|(kind, _)| *kind == Kind::Routines)
    }

    /// Whether an object of the shared `catalog` uses one of the types or row types.
    pub fn has_users_in(&self, catalog: &CatalogSnapshot) -> bool {
        let own = self.objects.keys().filter(|(kind, _)| matches!(kind, Kind::Relation | Kind::Type));
        let used: Vec<Used<'_>> = own.map(|(_, oid)| Used::Object(*oid)).collect();
        !users(&catalog.relations, &used).is_empty() || !users(&catalog.types, &used).is_empty()
    }

    /// The tables and their partitions.
    pub fn tables_and_partitions(&self) -> impl Iterator<Item = &RelationDescriptor> {
        self.objects.values().filter_map(|descriptor| match descriptor {
            Descriptor::Relation(relation) if relation.table().is_some() || relation.partition.is_some() => Some(&**relation),
            _ => None,
        })
    }

    /// All relations.
    pub fn relations(&self) -> Vec<Oid> {
        self.objects.keys().filter(|(kind, _)| *kind == Kind::Relation).map(|(_, oid)| *oid).collect()
    }

    pub(super) fn get(&self, kind: Kind, oid: Oid) -> Option<&Descriptor> {
        self.objects.get(&(kind, oid))
    }

    /// Whether an object is one of these.
    pub(super) fn has(&self, kind: Kind, oid: Oid) -> bool {
        self.objects.contains_key(&(kind, oid))
    }

    /// Whether an object is one of these, or their schema.
    pub(super) fn owns(&self, kind: Kind, oid: Oid) -> bool {
        self.has(kind, oid) || (kind == Kind::Schema && self.schema.as_ref().is_some_and(|schema| schema.id == oid))
    }

    /// Whether a descriptor, new or changed, belongs here.
    pub(super) fn takes(&self, descriptor: &Descriptor) -> bool {
        let Some(schema) = &self.schema else { return false };
        match descriptor {
            Descriptor::Relation(relation) => relation.schema == schema.id,
            Descriptor::Type(ty) => ty.schema == schema.id,
            Descriptor::Routines(overloads) => overloads.schema == schema.id,
            Descriptor::Comment(comment) => comment.on.table().is_some_and(|table| self.has(Kind::Relation, table)),
            Descriptor::Database(_) | Descriptor::Schema(_) | Descriptor::Role(_) | Descriptor::UserObjects(_) => false,
        }
    }
}

impl CatalogSnapshot {
    /// The temporary objects in it.
    pub fn temporary(&self) -> &Temporary {
        &self.stored.temporary
    }

    /// This catalog as a session sees it that has temporary objects.
    pub fn with_temporary(&self, temporary: &Temporary) -> CatalogSnapshot {
        let mut snapshot = self.clone();
        if let Some(schema) = &temporary.schema {
            snapshot.begin_temporary(schema.clone(), temporary.home);
        }
        for descriptor in temporary.objects.values() {
            snapshot.put_temporary(descriptor.clone());
        }
        snapshot.version = next_version();
        snapshot
    }

    /// The same without them: what others see.
    pub(super) fn without_temporary(mut self) -> Self {
        let Temporary { schema, objects, .. } = std::mem::take(&mut self.stored.temporary);
        objects.keys().for_each(|(kind, oid)| self.remove(*kind, *oid));
        schema.iter().for_each(|schema| self.remove(Kind::Schema, schema.id));
        self
    }

    /// Temporary objects go into `schema` from now on.
    pub(super) fn begin_temporary(&mut self, schema: Arc<SchemaDescriptor>, home: Home) {
        self.schemas.insert(schema.id, schema.clone());
        self.mark_own(Kind::Schema, schema.id);
        (self.stored.temporary.schema, self.stored.temporary.home) = (Some(schema), home);
    }

    /// Adds or replaces a temporary object.
    pub(super) fn put_temporary(&mut self, descriptor: Descriptor) {
        let (kind, oid) = descriptor.object();
        self.insert(descriptor.clone());
        self.mark_own(kind, oid);
        self.stored.temporary.objects.insert((kind, oid), descriptor);
    }

    /// Removes a temporary object.
    pub(super) fn remove_temporary(&mut self, kind: Kind, oid: Oid) {
        self.remove(kind, oid);
        self.stored.temporary.objects.remove(&(kind, oid));
    }

    /// Only this session sees the object: nobody else can change it, or use what was planned with it.
    fn mark_own(&mut self, kind: Kind, oid: Oid) {
        self.stored.own.insert(Use::Object(kind, oid));
        for (within, name) in self.names_of(kind, oid) {
            self.stored.own.insert(Use::NoSuchName(kind, within, name.into()));
        }
    }
}

impl CatalogStore {
    /// The session is over, and what it had made with it.
    pub async fn drop_temporary(&self, temporary: &Temporary) -> Result<()> {
        let storages: Vec<Oid> = temporary.tables().filter_map(|relation| Some(relation.table()?.storage_id)).collect();
        if storages.is_empty() {
            return Ok(());
        }
        let home = self.home;
        self.internal(move |txn| {
            let storages = storages.clone();
            Box::pin(async move {
                for storage in storages {
                    discard(txn, home.note(storage), storage).await?;
                }
                Ok(())
            })
        })
        .await
    }

    /// Leaves the rows of temporary tables that earlier lives of this node had to the garbage job.
    pub async fn sweep_temporary(&self) -> Result<()> {
        let home = self.home;
        self.internal(move |txn| {
            Box::pin(async move {
                let mut notes = vec![];
                each_row(txn, &home.prefix(), |key, _| {
                    notes.push(key.clone());
                    Ok(())
                })
                .await?;
                for note in notes {
                    let storage = note.last_chunk().map(|bytes| u32::from_be_bytes(*bytes)).unwrap_or_default();
                    if note != home.note(storage) {
                        discard(txn, note, storage).await?;
                    }
                }
                Ok(())
            })
        })
        .await
    }
}

pub(super) async fn discard(txn: &mut Txn, note: Key, storage: Oid) -> Result<()> {
    // The note of a table that was being restored names its buckets.
    let buckets = read(txn, note.clone()).await?.unwrap_or_default();
    txn.put(garbage_key(Garbage { storage, index: None, partition: None }), buckets, Expect::AsRead)?;
    Ok(txn.delete(note)?)
}

#[cfg(test)]
mod tests {
    use meridian_clock::{Clock, Entropy, SimulatedClock, TaskGroup};
    use meridian_storage::memory::MemoryEngine;
    use meridian_txn::api::{LockWait, TxnOptions};
    use meridian_txn::solo;

    use super::*;
    use crate::catalog::changes::CatalogChanges;
    use crate::types::DataType;

    fn table(id: Oid, schema: Oid, name: &str) -> RelationDescriptor {
        let primary = IndexDescriptor {
            id: 1,
            oid: id + 1,
            name: format!("{name}_pkey"),
            unique: true,
            keys: vec![IndexKey { column: 1, descending: false, nulls_first: false }],
            include: vec![],
            predicate: None,
            state: IndexState::Public,
            constraint: None,
            ..IndexDescriptor::default()
        };
        let column = ColumnDescriptor {
            id: 1,
            name: "a".into(),
            ty: DataType::INT4,
            typmod: -1,
            not_null: true,
            default: None,
            identity: None,
            generated: None,
            owned_sequence: None,
            missing_value: None,
            hidden: false,
            comment: None,
            ..ColumnDescriptor::default()
        };
        let kind = RelationKind::Table(TableDescriptor {
            columns: vec![column],
            next_column: 2,
            primary,
            indexes: vec![],
            next_index: 2,
            checks: vec![],
            foreign_keys: vec![],
            referenced_by: vec![],
            storage_id: id,
        });
        let (database, owner) = (DEFAULT_DATABASE_OID, ROOT_ROLE_OID);
        RelationDescriptor {
            id,
            database,
            schema,
            name: name.into(),
            owner,
            version: 0,
            comment: None,
            kind,
            ..RelationDescriptor::default()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn one_session_sees_them_and_the_catalog_stays() {
        let physical = Arc::new(SimulatedClock::new(tokio::time::Instant::now(), 1_750_000_000_000_000_000));
        let kv = solo::start(Arc::new(MemoryEngine::new()), Clock::new(physical).unwrap(), &Entropy::seeded(7), TaskGroup::new());
        let store = CatalogStore::new(kv.clone());
        store.bootstrap().await.unwrap();
        let mut txn = kv.begin(TxnOptions::default());
        let shared = store.snapshot(txn.as_mut()).await.unwrap();
        let mut changes = CatalogChanges::new(&shared);
        let schema = changes.temporary_schema(&store, DEFAULT_DATABASE_OID).await.unwrap();
        changes.put_relation(table(20_000, schema, "t"));
        changes.put_relation(table(20_010, schema, "gone"));
        changes.drop_relation(20_010);
        changes.flush(txn.as_mut()).await.unwrap();
        assert!(changes.seal(txn.as_mut(), LockWait::Block(None)).await.unwrap().is_none(), "the shared catalog has not changed");
        txn.commit().await.unwrap();

        let temporary = changes.snapshot().temporary().clone();
        let own = store.latest().with_temporary(&temporary);
        let found = own.relation_named(own.schema_named(DEFAULT_DATABASE_OID, "pg_temp").unwrap(), "t");
        assert_eq!(found.map(|r| r.id), Some(20_000));
        let mut txn = kv.begin(TxnOptions::default());
        let others = CatalogStore::new(kv.clone()).snapshot(txn.as_mut()).await.unwrap();
        assert_eq!((others.stored.version, others.relations.len()), (shared.stored.version, 0));

        // The rows are noted until the session, or the life of its node, ends.
        let notes = |tail: &'static [u8]| {
            let kv = kv.clone();
            async move {
                let (mut count, mut txn) = (0, kv.begin(TxnOptions::default()));
                let counted = each_row(txn.as_mut(), tail, |_, _| {
                    count += 1;
                    Ok(())
                });
                counted.await.unwrap();
                count
            }
        };
        assert_eq!((notes(b"e").await, notes(b"g").await), (1, 1), "one table is there, one was dropped");
        store.sweep_temporary().await.unwrap();
        assert_eq!((notes(b"e").await, notes(b"g").await), (1, 1), "this life goes on");
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        CatalogStore::new(kv.clone()).sweep_temporary().await.unwrap();
        assert_eq!((notes(b"e").await, notes(b"g").await), (0, 2));
        store.drop_temporary(&temporary).await.unwrap();
        assert_eq!((notes(b"e").await, notes(b"g").await), (0, 2), "the same twice is the same");
    }
}
