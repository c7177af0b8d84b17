//! Makes a table record `xmin` when a statement first names it (`catalog::xmin`).
//!
//! The mark is a schema change under a `SHARE` lock, which waits for the table's open writers (XM1). It commits in a transaction of its own, so that it
//! outlives a reader's rollback. A transaction that may have written the table cannot wait for itself: it marks the table as a schema change of its
//! own. The rows that it wrote before get the mark's `xmin` at its commit, and after a rollback a later mark gives all rows another one. So an optimistic
//! lock can fail without need, but never misses a change.

use std::pin::pin;

use futures::future::BoxFuture;
use meridian_clock::controls::Control;
use meridian_storage::Key;
use meridian_txn::api::{Isolation, KvError, LockMode, Queueing, RetryCause, SessionId};

use super::ddl_locks::DdlLocking;
use crate::catalog::descriptor::Oid;
use crate::error::Result;
use crate::exec::transaction_id;
use crate::plan::Prepared;
use crate::session::Session;
use crate::session::ddl::Change;
use crate::session::internal::open_session;
use crate::session::transaction::BeginOptions;
use crate::types::own;

/// Runs of the separate transaction before its conflict is reported.
const TRIES_MAX: u32 = 10;

impl Session {
    /// Marks the tables whose `xmin` a plan lacks. `true`: the caller plans again.
    pub(in crate::session) fn track_xmin<'a>(&'a mut self, prepared: &'a Prepared) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            if self.transaction().in_the_past || self.may_run(prepared).is_err() {
                return Ok(false);
            }
            for table in &prepared.asked.untracked_xmin {
                match self.must_mark_in_transaction(*table).await? {
                    true => self.mark_in_transaction(*table).await?,
                    false => self.mark_separately(*table).await?,
                }
            }
            Ok(true)
        })
    }

    async fn must_mark_in_transaction(&mut self, table: Oid) -> Result<bool> {
        let catalog = self.catalog().await?;
        let schema = catalog.relations.get(&table).map(|relation| relation.schema);
        let is_temporary = catalog.temporary().schema().is_some_and(|temporary| Some(temporary.id) == schema);
        let is_nested = self.env.routines.depth > 0;
        let txn = self.transaction();
        if is_temporary || txn.changes.is_some() || txn.kv.has_writes() {
            return Ok(true);
        }
        if txn.is_new_implicit() && !is_nested {
            // Only Parse has taken them, and Execute takes them again.
            txn.locks.release_to(0);
        }
        Ok(txn.locks.count() > 0 && !txn.read_only)
    }

    async fn mark_in_transaction(&mut self, table: Oid) -> Result<()> {
        self.mark(table, Queueing::Fair).await?;
        // A version from before the last writer's would show the same `xmin` as that writer's.
        self.see_locked_work().await?;
        let txn = self.transaction();
        if txn.explicit {
            txn.note_statement();
        }
        Ok(())
    }

    async fn mark(&mut self, table: Oid, queueing: Queueing) -> Result<()> {
        self.transaction();
        let Some(txn) = &mut self.txn else { return Ok(()) };
        // The older rows must not look like this transaction's own, so the mark has an ID of its own.
        let (kv, session) = (&*self.db.kv, SessionId(self.pid));
        let initial = self.cancel.run(transaction_id::draw(kv, session, txn.kv.as_mut())).await?? as u32;
        let writer = match txn.kv.has_writes() {
            true => Some(self.cancel.run(transaction_id::assign(txn.kv.as_mut(), &mut self.env.sequences)).await?? as u32),
            false => None,
        };
        let mode = if Control::XminWaitsForWriters.is_off() { LockMode::AccessShare } else { LockMode::Share };
        let around = std::mem::replace(&mut txn.ddl, DdlLocking { tables: Some(mode), queueing, ..DdlLocking::default() });
        let outcome = self.change_catalog(Change::TrackXmin { table, initial, writer }).await;
        self.transaction().ddl = around;
        outcome.map(drop)
    }

    /// Marks the table in another session, and moves this one's snapshot above the mark.
    async fn mark_separately(&mut self, table: Oid) -> Result<()> {
        let catalog = self.catalog().await?;
        let mut marker = Box::new(open_session(&self.db, &catalog, self.database).await?);
        marker.cancel = self.cancel.clone();
        if let Some(timeout) = self.env.settings.ready().lock_timeout {
            marker.env.settings.set("lock_timeout", &timeout.as_millis().to_string())?;
        }
        let types = marker.env.types.clone();
        let outcome = own::within(&types, pin!(marker.commit_mark(table, SessionId(self.pid)))).await;
        marker.close().await;
        outcome?;
        if self.transaction().isolation != Isolation::ReadCommitted {
            return self.advance_or_fail().await;
        }
        // A stable function reads at the snapshot of the statement that calls it, so that statement runs again.
        if self.env.routines.frozen.is_some() {
            return Err(RetryCause::ReadChanged.at(Key::new()).into());
        }
        self.transaction().kv.begin_statement();
        Ok(())
    }

    /// Waits for the lock in the name of `waiter`, so that the search for deadlocks sees who is waiting.
    async fn commit_mark(&mut self, table: Oid, waiter: SessionId) -> Result<()> {
        let options = BeginOptions { level: Some("read committed"), read_only: Some(false), ..BeginOptions::default() };
        let mut tries = 1;
        loop {
            let mut txn = self.new_transaction(false, &options);
            txn.locks = self.db.kv.object_locks(waiter);
            self.txn = Some(txn);
            let outcome = match self.mark(table, Queueing::Online).await {
                Ok(()) => self.commit_kv().await,
                failed => failed,
            };
            match outcome {
                Ok(()) => break,
                // Two sessions that mark one table can wait for each other. This transaction holds nothing that its waiter needs.
                Err(error) if tries < TRIES_MAX && matches!(error.kv(), Some(KvError::Retry { .. } | KvError::Deadlock { .. })) => {
                    self.abandon().await
                }
                Err(error) => return Err(error),
            }
            tries += 1;
        }
        self.finish_transaction(true);
        Ok(())
    }
}
