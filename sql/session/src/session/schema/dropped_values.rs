//! Removes the large values of the columns that a schema change has dropped, in its transaction.

use std::sync::Arc;

use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::large_values::may_be_large;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::store::CatalogChanges;
use crate::catalog::uses;
use crate::error::Result;
use crate::exec::large_values::remove_chunks;
use crate::session::Session;
use crate::session::run::Commit;

/// The tables that have lost a column which may have large values, and keep their rows.
pub(in crate::session) fn tables(before: &CatalogSnapshot, changes: &CatalogChanges) -> Vec<Oid> {
    let has_lost = |relation: &&RelationDescriptor| {
        let (Some(old), Some(new)) = (before.relations.get(&relation.id).and_then(|old| old.table()), relation.table()) else {
            return false;
        };
        old.storage_id == new.storage_id && old.columns.iter().any(|column| may_be_large(column) && new.column(column.id).is_none())
    };
    let changed = changes.changed_relations();
    let mut tables: Vec<Oid> = uses::unnoted(|| changed.filter(has_lost).map(|relation| relation.id).collect());
    tables.sort_unstable();
    tables.dedup();
    tables
}

impl Session {
    pub(in crate::session) async fn remove_dropped_values(&mut self, table: Oid) -> Result<()> {
        // A snapshot that cannot advance leaves the newer chunks. Their rows still refer to them, and remove them when they are next written.
        let txn = self.transaction();
        if txn.locks_released > txn.kv.read_timestamp() {
            self.advance().await?;
        }
        let catalog = self.catalog().await?;
        let Some(table) = catalog.relations.get(&table).and_then(|relation| relation.table()) else { return Ok(()) };
        self.transaction().kv.begin_statement();
        let (memory, spill) = (self.memory_budget(), self.spill_area());
        remove_chunks(table, &mut self.exec_context(Arc::from([]), Commit::Later, memory, spill).await?).await
    }
}
