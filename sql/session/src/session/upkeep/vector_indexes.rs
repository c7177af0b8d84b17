//! Gives vector indexes new centroids when their tables have outgrown the old ones.
//!
//! Every node looks at its own estimates. A lock on the index lets one of them do the work.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;

use super::open_session;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::Result;
use crate::session::Database;
use crate::types::own;

/// The pause after a rebuild that has failed.
const RETRY_AFTER: Duration = Duration::from_secs(60);

/// Runs for as long as the node lives, and looks at the catalog after each `tick`.
pub(super) async fn run(database: &Arc<Database>, tick: &Notify) {
    // An estimate may be wrong, so each one leads to one rebuild at most.
    let mut tried: BTreeMap<Oid, (u64, u64)> = BTreeMap::new();
    let mut version = 0;
    loop {
        tick.notified().await;
        let catalog = database.catalog.latest();
        if std::mem::replace(&mut version, catalog.version) == catalog.version {
            continue;
        }
        let outgrown = outgrown(&catalog);
        tried.retain(|index, _| outgrown.iter().any(|(_, other, _)| other == index));
        for (relation, index, estimate) in outgrown {
            if tried.insert(index, estimate) != Some(estimate)
                && let Err(error) = Box::pin(retrain(database, &catalog, relation, index)).await
            {
                tracing::warn!(table = relation.name, %error, "a vector index keeps its old centroids, and will be tried again");
                tried.remove(&index);
                version = 0;
                tokio::time::sleep(RETRY_AFTER).await;
            }
        }
    }
}

/// The indexes that need new centroids, with their tables and estimates.
fn outgrown(catalog: &CatalogSnapshot) -> Vec<(&RelationDescriptor, Oid, (u64, u64))> {
    let mut found = Vec::new();
    for relation in catalog.relations.values() {
        for index in relation.table().into_iter().flat_map(|table| &table.indexes) {
            found.extend(catalog.outgrown_codebook(relation, index).map(|estimate| (&**relation, index.oid, estimate)));
        }
    }
    found
}

async fn retrain(database: &Arc<Database>, catalog: &CatalogSnapshot, relation: &RelationDescriptor, index: Oid) -> Result<()> {
    let mut session = open_session(database, catalog, relation.database).await?;
    let types = session.env.types.clone();
    let outcome = own::within(&types, pin!(session.retrain(relation.id, index))).await;
    session.close().await;
    outcome
}
