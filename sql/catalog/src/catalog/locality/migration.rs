//! The migration to cluster version 9 that places the chunks of large values with their rows. Placement that an earlier version has stored omits them.

use meridian_txn::api::span_config::span_config_key;
use meridian_txn::api::{Expect, Fingerprint};

use super::of_relation;
use crate::catalog::keys::index_prefix;
use crate::catalog::large_values;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::store::{CatalogStore, read};
use crate::catalog::uses;
use crate::error::Result;

const MIGRATION: &str = "placement of large values";

impl CatalogStore {
    /// Writes the placement of every table whose chunks need one of their own. `false`: a table is not as `catalog` has it, so call again with a newer one.
    pub async fn place_large_values(&self, catalog: &CatalogSnapshot) -> Result<bool> {
        if self.has_migrated(MIGRATION).await? {
            return Ok(true);
        }
        if !catalog.forms.allows(large_values::SINCE) {
            return Ok(false);
        }
        for relation in catalog.relations.values() {
            let Some(table) = relation.table() else { continue };
            let ((wishes, used), chunks) =
                (uses::of(|| of_relation(catalog, relation.id)), index_prefix(table.storage_id, large_values::INDEX));
            if !wishes.keys().any(|start| start.starts_with(&chunks)) {
                continue;
            }
            let known = catalog.known(&used);
            let written = self.internal(|txn| {
                let (known, wishes) = (known.clone(), wishes.clone());
                Box::pin(async move {
                    for known in known.iter() {
                        if read(txn, known.key.clone()).await?.map(|value| Fingerprint::of(Some(&value))) != known.value {
                            return Ok(false);
                        }
                    }
                    wishes.iter().try_for_each(|(start, wishes)| txn.put(span_config_key(start), wishes.to_stored(), Expect::AsRead))?;
                    Ok(true)
                })
            });
            if !written.await? {
                return Ok(false);
            }
        }
        self.mark_migrated(MIGRATION).await.map(|()| true)
    }
}
