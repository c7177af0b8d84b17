//! Indexes the rows whose keys writers have touched during the online build of a unique index.
//!
//! These rows are locked, and so are their entries. A writer locks the same keys in its own order, and could be the victim of a deadlock with the
//! build. So the build waits for a lock only while it holds no other.

use std::sync::Arc;

use futures::future::BoxFuture;
use meridian_clock::controls::Control;
use meridian_storage::{Key, Span};
use meridian_txn::api::{Columns, Get, LockStrength, LockWait, Locking};

use super::Step;
use crate::catalog::descriptor::Oid;
use crate::error::Result;
use crate::exec::backfill::try_backfill_rows;
use crate::session::Session;
use crate::session::run::Commit;

/// Rows of one transaction at most.
const ROWS_MAX: usize = 200;

impl Session {
    pub(super) async fn index_contended_rows(&mut self, table: Oid, index: u32, rows: &[Key]) -> Result<()> {
        let mut pending: Vec<&[Key]> = rows.chunks(ROWS_MAX).rev().collect();
        while let Some(rows) = pending.pop() {
            if Control::IndexBuildYields.is_off() {
                self.in_own_transaction(&Step::Rows { table, index, rows: rows.to_vec() }).await?;
                continue;
            }
            let Some(busy) = self.in_own_transaction(&Step::TryRows { table, index, rows: rows.to_vec() }).await? else { continue };
            if rows.len() == 1 {
                self.in_own_transaction(&Step::AwaitLock(busy.start)).await?;
                pending.push(rows);
            } else {
                let (first, second) = rows.split_at(rows.len() / 2);
                pending.extend([second, first]);
            }
        }
        Ok(())
    }

    /// Indexes rows in the open transaction, or returns the span of a key that another transaction has locked.
    pub(super) async fn try_rows(&mut self, table: Oid, index: u32, rows: &[Key]) -> Result<Option<Span>> {
        let relation = self.begin_chunk(table).await?;
        let (memory, spill) = (self.memory_budget(), self.spill_area());
        let mut lender = self.lender().await?;
        let mut cx = lender.context(Arc::from([]), Commit::Later, memory, spill)?;
        let checks = cx.expressions.row_checks(&relation)?;
        let busy: BoxFuture<'_, Result<Option<Key>>> = Box::pin(try_backfill_rows(&relation, index, &checks, rows, &mut cx));
        Ok(busy.await?.map(Span::point))
    }

    /// Waits in the open transaction until no other one holds `key`.
    pub(super) async fn await_lock(&mut self, key: Key) -> Result<()> {
        self.transaction().kv.begin_statement();
        let (memory, spill) = (self.memory_budget(), self.spill_area());
        let mut lender = self.lender().await?;
        let mut cx = lender.context(Arc::from([]), Commit::Later, memory, spill)?;
        let lock = Some(Locking { strength: LockStrength::Update, wait: cx.lock_wait(LockWait::Block(None)) });
        cx.get(vec![Get { key, columns: Columns::Existence, lock }]).await.map(drop)
    }
}
