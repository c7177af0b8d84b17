//! Updates placement that an earlier version has stored. Version 9 places the chunks of large values with their rows. Version 10 spreads the voters of
//! `GLOBAL` tables over regions.

use std::collections::BTreeMap;

use meridian_txn::api::span_config::{span_config_key, span_config_rows};
use meridian_txn::api::{Expect, Fingerprint};

use super::{TableLocality, of_relation};
use crate::catalog::descriptor::Oid;
use crate::catalog::follow::each_row;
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
        for relation in catalog.relations.values() {
            let Some(table) = relation.table() else { continue };
            let chunks = index_prefix(table.storage_id, large_values::INDEX);
            let has_own_placement = of_relation(catalog, relation.id).keys().any(|start| start.starts_with(&chunks));
            if has_own_placement && !self.rewrite_placement(catalog, relation.id).await? {
                return Ok(false);
            }
        }
        self.mark_migrated(MIGRATION).await.map(|()| true)
    }

    /// Writes the placement of every `GLOBAL` table whose stored one is outdated. `false`: call again with a newer catalog.
    ///
    /// No marker says that this is done, because a restore can bring old placement back.
    pub async fn spread_global_tables(&self, catalog: &CatalogSnapshot) -> Result<bool> {
        let is_global = |table: &Oid| catalog.relations.get(table).is_some_and(|relation| relation.locality == Some(TableLocality::Global));
        let tables: Vec<Oid> = catalog.relations.values().map(|relation| relation.id).filter(is_global).collect();
        if tables.is_empty() {
            return Ok(true);
        }
        let stored = self.internal(|txn| {
            Box::pin(async move {
                let mut rows = BTreeMap::new();
                each_row(txn, &span_config_rows().start, |key, value| Ok(_ = rows.insert(key.clone(), value.clone()))).await?;
                Ok(rows)
            })
        });
        let stored = stored.await?;
        for table in tables {
            let is_current =
                of_relation(catalog, table).iter().all(|(start, config)| stored.get(&span_config_key(start)) == Some(&config.to_stored()));
            if !is_current && !self.rewrite_placement(catalog, table).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Writes the placement of a table as `catalog` has it. `false`: the table has changed since.
    async fn rewrite_placement(&self, catalog: &CatalogSnapshot, table: Oid) -> Result<bool> {
        let (wishes, used) = uses::of(|| of_relation(catalog, table));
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
        written.await
    }
}
