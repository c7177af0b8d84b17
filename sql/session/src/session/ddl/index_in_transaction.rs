//! Fills an index in the open transaction, which is the only one that knows it.

use std::sync::Arc;

use futures::FutureExt as _;

use super::{Change, Manner, index_job};
use crate::catalog::colocation::Buckets;
use crate::catalog::descriptor::Oid;
use crate::catalog::new_storage::{self, unique_index_id};
use crate::error::{Result, SqlError};
use crate::exec::backfill::{fill_if_small, fill_inside};
use crate::session::Session;
use crate::session::run::Commit;

impl Session {
    /// Indexes all rows. A large index is ingested under a new id. Returns the id that it has then.
    pub(super) async fn fill_inside(&mut self, table: Oid, mut index: u32, manner: Manner) -> Result<u32> {
        let catalog = self.catalog().await?;
        // A later job names the index of an exclusion constraint by its id.
        let is_ingestible =
            index_job::find_index(&catalog, table, |own| own.id == index && own.exclusion.is_none() && Buckets::of(own).is_none());
        if is_ingestible.is_some() && self.transaction().leased && catalog.forms.allows(new_storage::SINCE) {
            if self.fill_rows(table, index, None).await? {
                return Ok(index);
            }
            if let Some(id) = unique_index_id(self.db.catalog.allocate_oid().await?) {
                self.change_catalog(Change::Renumber { table, index, id }).await?;
                index = id;
            }
        }
        self.fill_rows(table, index, Some(manner)).await.map(|_| index)
    }

    /// Returns whether the index is filled. Without `manner`, only a small one is.
    async fn fill_rows(&mut self, table: Oid, index: u32, manner: Option<Manner>) -> Result<bool> {
        let catalog = self.catalog().await?;
        let relation = catalog.relations.get(&table).cloned().ok_or_else(|| SqlError::internal("the table vanished"))?;
        let txn = self.transaction();
        txn.kv.begin_statement();
        txn.kv.insist(!txn.leased);
        let (memory, spill) = (self.memory_budget(), self.spill_area());
        let mut lender = self.lender().await?;
        let mut cx = lender.context(Arc::from([]), Commit::Later, memory, spill)?;
        let checks = cx.expressions.row_checks(&relation)?;
        match manner {
            None => fill_if_small(&relation, index, &checks, &mut cx).boxed().await,
            Some(manner) => fill_inside(&relation, index, &checks, manner.locks, !manner.unread, &mut cx).boxed().await.map(|()| true),
        }
    }
}
