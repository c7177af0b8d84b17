//! Lets a transaction write a table whose vector indexes were rebuilt after its snapshot.
//!
//! It searches the indexes of its snapshot, and maintains the new ones as well, like a writer during the rebuild.

use bytes::Bytes;
use meridian_txn::api::Fingerprint;

use crate::catalog::descriptor::{IndexDescriptor, IndexState, Oid, RelationDescriptor, RelationKind};
use crate::catalog::objects::Kind;
use crate::catalog::snapshot::{CatalogSnapshot, next_version};
use crate::catalog::uses;

/// A descriptor without what a rebuild changes. `None`: it has no vector index.
fn without_centroids(relation: &RelationDescriptor) -> Option<RelationDescriptor> {
    let all = &relation.table().filter(|table| table.indexes.iter().any(|index| index.metric().is_some()))?.indexes;
    let mut relation = RelationDescriptor { version: 0, ..relation.clone() };
    let RelationKind::Table(table) = &mut relation.kind else { return None };
    table.next_index = 0;
    table.indexes.retain(|index| !all.iter().any(|original| index.replaces(original)));
    for index in table.indexes.iter_mut().filter(|index| index.metric().is_some()) {
        index.id = 0;
        index.encoded_codebook = None;
    }
    Some(relation)
}

impl CatalogSnapshot {
    /// Whether a table has vector indexes, and `newer` has changed nothing of it but their centroids.
    pub fn differs_only_in_centroids(&self, newer: &CatalogSnapshot, table: Oid) -> bool {
        let [old, new] = uses::unnoted(|| [self, newer].map(|catalog| without_centroids(catalog.relations.get(&table)?)));
        old.is_some() && old == new
    }

    /// This catalog, with the indexes that only `rebuilt` has as write-only ones. `None`: it lacks none.
    pub fn maintaining(&self, rebuilt: &RelationDescriptor) -> Option<CatalogSnapshot> {
        let old = uses::unnoted(|| self.relations.get(&rebuilt.id)).filter(|old| old.version < rebuilt.version)?;
        let is_new = |index: &&IndexDescriptor| old.table().is_some_and(|table| table.indexes.iter().all(|own| own.id != index.id));
        let mut added = rebuilt.table()?.indexes.iter().filter(is_new).peekable();
        added.peek()?;
        let (mut relation, mut catalog) = (RelationDescriptor::clone(old), CatalogSnapshot { version: next_version(), ..self.clone() });
        let RelationKind::Table(table) = &mut relation.kind else { return None };
        table.indexes.extend(added.map(|index| IndexDescriptor { state: IndexState::WriteOnly, ..index.clone() }));
        catalog.relations.insert(rebuilt.id, relation.into());
        // No plan of another catalog fits this descriptor.
        let fingerprint = Fingerprint::of(Some(&Bytes::copy_from_slice(&catalog.version.to_be_bytes())));
        catalog.stored.fingerprints.insert((Kind::Relation, rebuilt.id), fingerprint);
        Some(catalog)
    }
}
