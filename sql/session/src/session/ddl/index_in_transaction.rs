//! Fills an index in the open transaction, which is the only one that knows it.

use std::sync::Arc;

use futures::FutureExt as _;

use super::{Change, index_job};
use crate::catalog::descriptor::Oid;
use crate::catalog::new_storage::unique_index_id;
use crate::error::{Result, SqlError};
use crate::exec::backfill::{fill_if_small, fill_inside};
use crate::session::Session;
use crate::session::run::Commit;

/// How large an index may be for one attempt to fill it.
#[derive(Clone, Copy)]
enum Size {
    /// Too small to be ingested.
    Small,
    Any,
}

impl Session {
    /// Indexes all rows. A large index is ingested under a new id. Returns the id that it has then.
    pub(super) async fn fill_inside(&mut self, table: Oid, mut index: u32) -> Result<u32> {
        let catalog = self.catalog().await?;
        // A later job names the index of an exclusion constraint by its id.
        let is_ingestible =
            index_job::find_index(&catalog, table, |own| own.id == index && own.exclusion.is_none() && own.buckets.is_none());
        if is_ingestible.is_some() {
            if self.fill_rows(table, index, Size::Small).await? {
                return Ok(index);
            }
            if let Some(id) = unique_index_id(self.db.catalog.allocate_oid().await?) {
                self.change_catalog(Change::Renumber { table, index, id }).await?;
                index = id;
            }
        }
        self.fill_rows(table, index, Size::Any).await.map(|_| index)
    }

    /// Returns whether the index is filled.
    async fn fill_rows(&mut self, table: Oid, index: u32, size: Size) -> Result<bool> {
        let catalog = self.catalog().await?;
        let relation = catalog.relations.get(&table).cloned().ok_or_else(|| SqlError::internal("the table vanished"))?;
        self.transaction().kv.begin_statement();
        let (memory, spill) = (self.memory_budget(), self.spill_area());
        let mut lender = self.lender().await?;
        let mut cx = lender.context(Arc::from([]), Commit::Later, memory, spill)?;
        let checks = cx.expressions.row_checks(&relation)?;
        match size {
            Size::Small => fill_if_small(&relation, index, &checks, &mut cx).boxed().await,
            Size::Any => fill_inside(&relation, index, &checks, &mut cx).boxed().await.map(|()| true),
        }
    }
}
