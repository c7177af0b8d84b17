//! Storage that a transaction loads before its commit publishes it (`BulkWrites::ingest`).
//!
//! A failed load leaves rows for a while, and in backups for good. So no later table or index may get their prefix. Storage ids are OIDs, which a
//! rollback does not give back. The ordinary ids of indexes do come back, so an index that is ingested gets an id that contains an OID.

use std::collections::BTreeMap;

use meridian_storage::Key;
use meridian_txn::api::LoadTarget;

use super::backup::storage_of;
use super::changes::CatalogChanges;
use super::colocation::{Buckets, ordinary_key};
use super::descriptor::{Oid, RelationDescriptor, RelationKind};
use super::keys::table_prefix;
use super::snapshot::CatalogSnapshot;

/// Index ids from here up to twice this number contain an OID. Those of hidden indexes lie above.
const FIRST_UNIQUE_INDEX: u32 = 1 << 28;

/// The index id for an unused OID. `None`: the OID is too large.
pub fn unique_index_id(oid: Oid) -> Option<u32> {
    (oid < FIRST_UNIQUE_INDEX).then(|| FIRST_UNIQUE_INDEX + oid)
}

/// The inverse of [`unique_index_id`].
pub(super) fn oid_of_index_id(index: u32) -> Option<Oid> {
    index.checked_sub(FIRST_UNIQUE_INDEX).filter(|oid| *oid < FIRST_UNIQUE_INDEX)
}

/// Whether the table may get new storage if it is empty. Partitions share theirs. The table's lock would stop the writers of the tables that
/// its foreign keys connect it with.
pub fn is_replaceable(relation: &RelationDescriptor) -> bool {
    let is_partitioned = relation.partitioned.is_some() || relation.partition.is_some();
    !is_partitioned && relation.table().is_some_and(|table| table.foreign_keys.is_empty() && table.referenced_by.is_empty())
}

/// The target of a load of the keys with this prefix, in `buckets` too if there are any.
pub fn load_target(prefix: Vec<u8>, buckets: Option<Buckets>) -> LoadTarget {
    let buckets = buckets.into_iter().flat_map(|buckets| buckets.prefixes(None));
    LoadTarget { prefix: prefix.into(), buckets: buckets.map(|bucket| Key::copy_from_slice(&bucket)).collect() }
}

impl CatalogChanges {
    /// Moves an empty table to the unused id `storage`.
    pub fn replace_storage(&mut self, mut relation: RelationDescriptor, storage: Oid) {
        let RelationKind::Table(table) = &mut relation.kind else { return };
        let old = std::mem::replace(&mut table.storage_id, storage);
        relation.xmin_tracking.iter_mut().filter(|tracking| tracking.storage == old).for_each(|tracking| tracking.storage = storage);
        self.discard_storage(old);
        self.note_new_storage(table_prefix(storage));
        self.put_relation(relation);
    }
}

/// The storage ids of a catalog, each with the ids of its indexes.
#[derive(Debug)]
pub struct PublishedStorage(BTreeMap<Oid, Vec<u32>>);

impl PublishedStorage {
    /// Those of all tables.
    pub fn of(catalog: &CatalogSnapshot) -> Self {
        let mut published = BTreeMap::<Oid, Vec<u32>>::new();
        for table in catalog.relations.values().filter_map(|relation| relation.table()) {
            published.entry(table.storage_id).or_default().extend(table.all_indexes().map(|index| index.id));
        }
        PublishedStorage(published)
    }

    /// `false` for the keys of a load that was running or had failed.
    pub fn contains(&self, key: &[u8]) -> bool {
        let Some(indexes) = storage_of(key).and_then(|storage| self.0.get(&storage)) else { return false };
        let index = ordinary_key(key).get(1 + size_of::<Oid>()..).and_then(<[u8]>::first_chunk).map(|id| u32::from_be_bytes(*id));
        index.is_none_or(|id| oid_of_index_id(id).is_none() || indexes.contains(&id))
    }
}
