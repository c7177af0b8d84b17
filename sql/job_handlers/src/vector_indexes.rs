//! Submits a rebuild for each vector index whose table has outgrown its centroids. Every node looks at its own estimates.

use std::collections::BTreeMap;

use tokio::sync::Notify;

use crate::catalog::descriptor::{IndexDescriptor, Oid, RelationDescriptor};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::session::Database;
use crate::session::index_job::submit_vector_rebuild;

/// Runs for as long as the node lives, and looks at the catalog after each `tick`.
pub(super) async fn watch(database: &Database, tick: &Notify) {
    // An estimate may be wrong, so each one leads to one rebuild at most.
    let mut submitted: BTreeMap<Oid, (u64, u64)> = BTreeMap::new();
    let mut version = 0;
    loop {
        tick.notified().await;
        let catalog = database.catalog.latest();
        if std::mem::replace(&mut version, catalog.version) == catalog.version {
            continue;
        }
        let before = std::mem::take(&mut submitted);
        for (relation, index, estimate) in outgrown(&catalog) {
            let is_new = before.get(&index.oid) != Some(&estimate);
            match if is_new { submit_vector_rebuild(database, &catalog, relation, index).await } else { Ok(None) } {
                Ok(None) => _ = submitted.insert(index.oid, estimate),
                Ok(Some(_)) | Err(_) => version = 0,
            }
        }
    }
}

/// The indexes that need new centroids, with their tables and estimates.
fn outgrown(catalog: &CatalogSnapshot) -> Vec<(&RelationDescriptor, &IndexDescriptor, (u64, u64))> {
    let mut found = Vec::new();
    for relation in catalog.relations.values() {
        for index in relation.table().into_iter().flat_map(|table| &table.indexes) {
            found.extend(catalog.outgrown_codebook(relation, index).map(|estimate| (&**relation, index, estimate)));
        }
    }
    found
}
