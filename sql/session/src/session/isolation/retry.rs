//! When work runs again inside the server, and how the session returns to where that work began.
//!
//! Statements, `DO` and `CALL`, and schema changes each have a loop of their own, and all of them decide and roll back here.

use meridian_storage::Key;
use meridian_txn::api::{KvError, RetryCause, Savepoint};

use super::checkpoint::Checkpoint;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::dml::describe::{DescribedKey, describe_key};
use crate::session::Session;

/// Retries after a deadlock where the cycle may run through locks that a retry does not release.
const DEADLOCK_RETRIES_MAX: u32 = 3;
/// Forced retries nest, and each doubles the work of those inside it. So deeper calls are not forced.
const FORCED_DEPTH_MAX: usize = 1;

/// Where work begins that may run again.
pub(in crate::session) struct RetryPoint {
    checkpoint: Checkpoint,
    /// The writes before a READ COMMITTED statement. `None`: the transaction has done nothing, and restarts.
    savepoint: Option<Savepoint>,
}

impl RetryPoint {
    /// Whether a retry restarts the transaction.
    pub fn restarts(&self) -> bool {
        self.savepoint.is_none()
    }
}

/// Whether running again may end an error.
pub(in crate::session) fn is_conflict(error: &SqlError) -> bool {
    matches!(error.kv(), Some(KvError::Retry { .. } | KvError::Deadlock { .. }))
}

/// The error that stands for a conflict in a forced retry.
pub(in crate::session) fn forced_conflict() -> SqlError {
    RetryCause::ReadChanged.at(Key::new()).into()
}

/// The test switch of debug builds: with `MERIDIAN_FORCE_RETRIES`, work that may run again does so once.
fn forces_retries() -> bool {
    static IS_SET: std::sync::LazyLock<bool> = std::sync::LazyLock::new(|| std::env::var_os("MERIDIAN_FORCE_RETRIES").is_some());
    cfg!(debug_assertions) && *IS_SET
}

impl Session {
    /// The point before work that is the first of its transaction.
    pub(in crate::session) fn restart_point(&mut self) -> RetryPoint {
        RetryPoint { checkpoint: self.take_checkpoint(), savepoint: None }
    }

    /// The point before a later statement of a READ COMMITTED transaction. [`Session::release_point`] must follow.
    pub(in crate::session) fn statement_point(&mut self) -> RetryPoint {
        RetryPoint { checkpoint: self.take_checkpoint(), savepoint: Some(self.transaction().kv.savepoint()) }
    }

    /// The work will not run again.
    pub(in crate::session) fn release_point(&mut self, point: Option<RetryPoint>) {
        if let (Some(txn), Some(savepoint)) = (&mut self.txn, point.and_then(|point| point.savepoint)) {
            txn.kv.release(savepoint);
        }
    }

    /// Whether work that has failed `tries` times, last with `error`, may run again from `point`.
    pub(in crate::session) fn may_retry(&self, point: &RetryPoint, error: &SqlError, tries: u32) -> bool {
        let Some(txn) = &self.txn else { return false };
        let is_curable = match error.kv() {
            Some(KvError::Retry { .. }) => true,
            Some(KvError::Deadlock { .. }) => {
                let keeps_locks = txn.explicit || point.checkpoint.has_advisory_locks();
                point.restarts() && (!keeps_locks || tries <= DEADLOCK_RETRIES_MAX)
            }
            _ => false,
        };
        is_curable && self.can_return_to(point)
    }

    pub(in crate::session) fn can_return_to(&self, point: &RetryPoint) -> bool {
        !self.is_changing_node() && self.can_restore(&point.checkpoint)
    }

    /// Whether a statement may have failed only because it guessed rows, which its commit would have validated.
    pub(in crate::session) fn may_have_guessed_wrongly(&self, error: &SqlError) -> bool {
        // Conflicts are retried anyway, and what may have been committed must not run again.
        let is_decided = matches!(error.kv(), Some(KvError::Ambiguous(_) | KvError::Retry { .. } | KvError::Deadlock { .. }));
        !is_decided && error.code != SqlState::QUERY_CANCELED && self.txn.as_ref().is_some_and(|txn| txn.kv.status().has_optimistic_reads())
    }

    /// Whether a commit has refused a key that was written without a lock, at a level where the statement has to wait for the open writer of the
    /// row that has that key. The next attempt locks its keys.
    pub(in crate::session) fn may_have_missed_writer(&self, error: &SqlError) -> bool {
        let (Some(KvError::KeyExists { key }), Some(txn)) = (error.kv(), &self.txn) else { return false };
        // The commit itself meets the lock on a primary key.
        let is_entry = |found: DescribedKey<'_>| !found.is_primary;
        !txn.explicit
            && !txn.kv.is_strict()
            && !txn.kv.status().has_restarted()
            && describe_key(&self.db.catalog.latest(), key).is_some_and(is_entry)
    }

    /// Whether the test switch wants work to run again that has just succeeded for the first time.
    pub(in crate::session) fn forces_retry(&self, point: &RetryPoint) -> bool {
        forces_retries()
            && self.env.routines.depth <= FORCED_DEPTH_MAX
            && !self.has_used_sequences(&point.checkpoint)
            && self.may_retry(point, &forced_conflict(), 1)
    }

    /// Takes back all that was done since `point`, after `error`.
    pub(in crate::session) async fn return_to(&mut self, point: &RetryPoint, error: &SqlError) -> Result<()> {
        self.db.counters.retried(error);
        self.env.functions.statistics.count_retry(error);
        // A lagged snapshot would meet the same conflict again.
        self.raise_snapshots_to_present();
        let Some(txn) = &mut self.txn else { return Err(SqlError::internal("no transaction to take back")) };
        match point.savepoint {
            Some(savepoint) => txn.kv.rollback_to(savepoint)?,
            None => {
                txn.restart();
                self.env.functions.statistics.monitor().forget_written(&Default::default());
            }
        }
        self.restore(&point.checkpoint).await
    }
}
