//! Changes of what plain reads see.

use super::*;

/// The snapshot of a transaction.
#[must_use]
pub struct Snapshot<'a> {
    pub(in crate::coordinator) txn: &'a mut Txn,
}

impl<'a> Snapshot<'a> {
    /// Takes the snapshot now instead of at the start of the transaction. The caller must not have returned any read result yet.
    pub fn retake(self) {
        self.txn.replace_snapshot(|txn| snapshot(&txn.gateway.clock).max(txn.seen));
    }

    /// Gives a transaction in the past another snapshot. No result of its earlier reads may have been shown.
    pub fn move_in_past(self, at: Timestamp) {
        if self.txn.options.as_of.is_some() && self.txn.open.is_some() {
            self.txn.open = Some(self.txn.gateway.protection.open(at, snapshot(&self.txn.gateway.clock)));
            (self.txn.options.as_of, self.txn.read_ts) = (Some(at), at);
        }
    }

    /// Plain reads see all that was written so far. Unlike [`Txn::begin_statement`], this keeps the snapshot.
    pub fn see_own_writes(self) {
        self.txn.buffer.begin_statement();
    }

    /// Plain reads see what they saw then: a cursor goes on after other statements.
    pub fn restore(self, View(written, at): View) {
        self.txn.buffer.statement = written;
        if self.txn.options.isolation == Isolation::ReadCommitted && self.txn.options.as_of.is_none() {
            self.txn.read_ts = at;
        }
    }

    /// Keeps `view` readable while later statements take newer snapshots. It must be the present view, or one that is held already.
    pub fn hold(self, View(_, at): View) -> crate::api::SnapshotHold {
        let moves_on = self.txn.options.isolation == Isolation::ReadCommitted && self.txn.options.as_of.is_none();
        if moves_on { self.txn.held_snapshots.hold(at) } else { Default::default() }
    }

    /// Keeps the snapshot of a REPEATABLE READ or SERIALIZABLE transaction from moving: other transactions share it.
    pub fn pin(self) {
        self.txn.pinned = self.txn.options.isolation != Isolation::ReadCommitted;
    }

    /// Moves the snapshot of a strict transaction to the present, if all that it has read is still so; else it stays. For one that has waited
    /// for something outside of itself (an advisory lock), and would otherwise go on from before the wait.
    pub fn advance(self) -> BoxFuture<'a, Result<(), KvError>> {
        Box::pin(async move {
            self.txn.check_open()?;
            // Reads that were not recorded cannot be validated at another timestamp.
            if self.txn.options.read_only || self.txn.options.as_of.is_some() || self.txn.only_reads {
                return Ok(());
            }
            // If reads are no longer valid, the transaction keeps its snapshot, and nothing is lost.
            match self.txn.move_to(self.txn.gateway.clock.now().latest).await {
                Err(KvError::Retry { .. }) => Ok(()),
                other => self.txn.settle(other),
            }
        })
    }

    /// Moves the snapshot to the present, at any level of isolation, if all that the transaction has read is still so. Answers whether it did.
    pub fn try_advance(self) -> BoxFuture<'a, Result<bool, KvError>> {
        Box::pin(async move {
            self.txn.check_open()?;
            Box::pin(self.txn.advance_snapshot()).await
        })
    }

    /// The last statement is over. From here on a locking read of REPEATABLE READ returns the newest version instead of failing.
    pub fn end(self) {
        if self.txn.options.isolation == Isolation::RepeatableRead {
            (self.txn.options.isolation, self.txn.snapshot_ended) = (Isolation::ReadCommitted, true);
        }
    }

    /// [`Txn::begin_statement`], but READ COMMITTED reads at `lagged`.
    pub fn begin_lagged_statement(self, lagged: Timestamp) {
        self.txn.start_statement(|txn| txn.lagged_snapshot(lagged));
    }

    /// [`Self::retake`], but the transaction reads at `lagged`.
    pub fn retake_lagged(self, lagged: Timestamp) {
        self.txn.replace_snapshot(|txn| txn.lagged_snapshot(lagged));
    }

    /// A timestamp of the present for [`ReadOptions::at`]. The transaction commits above it, and keeps its snapshot. Only at REPEATABLE READ.
    pub fn present(self) -> Option<Timestamp> {
        let txn = self.txn;
        let is_possible = txn.options.isolation == Isolation::RepeatableRead && txn.options.as_of.is_none() && txn.checks_locks();
        let present = is_possible.then(|| txn.statement_snapshot().max(txn.read_ts))?;
        txn.commit_floor = txn.commit_floor.max(present);
        Some(present)
    }
}
