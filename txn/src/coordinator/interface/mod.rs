//! What SQL calls. [`Txn`] has the life cycle, reads and writes. Each other subject has a handle that borrows it:
//!
//! | | |
//! |---|---|
//! | `reader` | reads with [`ReadOptions`] |
//! | `snapshot` | changes of what plain reads see |
//! | `row_locks`, `row_identity` | locks after they were taken; rows that change their key |
//! | `bulk_writes` | spills, page writes and loads |
//! | `declarations` | guarantees of the caller |
//! | `status`, `topology` | what is known without a request, about the transaction and about its keys |
//! | `routing` | work on other nodes |
//!
//! The futures are boxed, so that those of the callers stay small and compile quickly.

mod bulk_writes;
mod declarations;
mod reader;
mod routing;
mod row_identity;
mod row_locks;
mod snapshot;
mod status;
mod topology;

use futures::future::BoxFuture;

pub use self::bulk_writes::BulkWrites;
pub use self::declarations::Declarations;
pub use self::reader::{KvRead, Reader};
pub use self::routing::Routing;
pub use self::row_identity::RowIdentity;
pub use self::row_locks::RowLocks;
pub use self::snapshot::Snapshot;
pub use self::status::Status;
pub use self::topology::Topology;
use super::*;
use crate::api::{LockCover, Trips};

impl Txn {
    /// The present attempt.
    pub fn attempt(&self) -> AttemptId {
        self.attempt
    }

    /// The snapshot that reads see.
    pub fn read_timestamp(&self) -> Timestamp {
        self.read_ts
    }

    /// Starts a statement: reads see all that was written before it. READ COMMITTED takes a fresh snapshot here.
    pub fn begin_statement(&mut self) {
        self.start_statement(|txn| txn.statement_snapshot());
    }

    pub(super) fn start_statement(&mut self, snapshot: impl FnOnce(&mut Txn) -> Timestamp) {
        self.prefetched = None;
        self.continued_under_locks |= !self.locked.is_empty();
        self.buffer.begin_statement();
        self.statement = self.statement.wrapping_add(1);
        if self.options.isolation == Isolation::ReadCommitted && self.options.as_of.is_none() {
            let at = snapshot(self);
            self.read_at(at);
            self.reads.forget_plain();
            self.forget_overlaid_rows();
        }
    }

    pub(super) fn replace_snapshot(&mut self, snapshot: impl FnOnce(&mut Txn) -> Timestamp) {
        if self.options.as_of.is_none() {
            self.snapshot_reads = SnapshotReads::default();
            let at = snapshot(self);
            self.read_at(at);
            self.reads.forget_plain();
        }
    }

    /// What plain reads see now.
    pub fn view(&self) -> View {
        View(self.buffer.statement, self.read_ts)
    }

    /// A finished transaction. A borrower swaps it for this one, to hand this one back to its owner for a while.
    pub fn placeholder(&self) -> Box<Txn> {
        Box::new(Txn::new(self.gateway.clone(), TxnOptions::default(), self.attempt, self.started, None))
    }

    /// Reads, or locks and reads, many keys at once. Answers in request order. Keys need not be sorted or distinct.
    pub fn get(&mut self, gets: Vec<Get>) -> BoxFuture<'_, Result<Vec<Got>, KvError>> {
        Box::pin(self.get_points(gets, usize::MAX))
    }

    /// Takes the next number of `counter` as the ID of this attempt, in place of an earlier one. `None`: the counter is at its end.
    pub fn take_id<'a>(&'a mut self, counter: &'a Key, rule: &'a CountRule) -> BoxFuture<'a, Result<Option<u64>, KvError>> {
        Box::pin(self.take_transaction_id(counter, rule))
    }

    /// The IDs of [`Txn::take_id`] whose transactions had not ended at the snapshot, on all gateways.
    pub fn open_ids<'a>(&'a mut self, counter: &'a Key, rule: &'a CountRule) -> BoxFuture<'a, Result<OpenIds, KvError>> {
        Box::pin(self.open_transaction_ids(counter, rule))
    }

    /// Reads one page. Pages of one scan see one snapshot.
    pub fn scan(&mut self, scan: Scan) -> BoxFuture<'_, Result<Page, KvError>> {
        Box::pin(self.scan_page(scan, LockedRows::Present))
    }

    /// Buffers a value.
    pub fn put(&mut self, key: Key, value: Bytes, expect: Expect) -> Result<(), KvError> {
        self.write(key, Some(value), expect)
    }

    /// Buffers a delete.
    pub fn delete(&mut self, key: Key) -> Result<(), KvError> {
        self.write(key, None, Expect::AsRead)
    }

    /// Sets [`super::RecordedCommit::label`].
    pub fn label_changes(&mut self, label: Bytes) {
        self.recording.get_or_insert_default().label = Some(label);
    }

    /// For [`SessionLocks::protect`]: the commit must lie within this generation of the node's lease on session locks.
    pub(crate) fn require_session_locks(&mut self, generation: u64) {
        self.session_locks = Some(generation);
    }

    /// Marks the present state of the write buffer.
    pub fn savepoint(&mut self) -> Savepoint {
        let savepoint = self.buffer.savepoint();
        self.recording.iter_mut().for_each(|recording| recording.records.savepoint(savepoint.0));
        savepoint
    }

    /// Restores the write buffer to the mark exactly. The mark stays usable. Reads made since then still count.
    pub fn rollback_to(&mut self, savepoint: Savepoint) -> Result<(), KvError> {
        if let Some(failure) = self.bulk.as_ref().and_then(|bulk| bulk.failure.clone()) {
            let is_lost = |reason: String| format!("the transaction has lost writes, and needs a full ROLLBACK: {reason}");
            return Err(if let KvError::DiskFull(reason) = failure { KvError::DiskFull(is_lost(reason)) } else { failure });
        }
        self.buffer.rollback_to(savepoint)?;
        self.roll_back_spilled(savepoint);
        self.new_storage.rollback_to(savepoint.0);
        self.recording.iter_mut().for_each(|recording| recording.records.rollback_to(savepoint.0));
        self.buffer_charge.set(&self.gateway.config.memory, self.buffer.bytes());
        self.reads.insisted.rollback_to(savepoint);
        self.packed.rollback_to(savepoint);
        // What failed was a read, or the wait for a lock. Whatever it had read or locked by then still counts, so the transaction may go on without it.
        if self.state == State::Failed {
            self.state = State::Open;
            if let Some(live) = &self.live {
                live.acquit();
            }
        }
        Ok(())
    }

    /// The caller will not roll back to this savepoint, so what is kept for its sake may be merged. Other savepoints stay.
    pub fn release(&mut self, savepoint: Savepoint) {
        self.buffer.release(savepoint);
        self.recording.iter_mut().for_each(|recording| recording.records.release(savepoint.0));
        if !self.buffer.has_savepoints() {
            self.lock_log.clear();
        }
    }

    /// Commits, waits out the reply rule (T3), and answers with the commit timestamp (the read timestamp if nothing was written).
    pub fn commit(&mut self) -> BoxFuture<'_, Result<Timestamp, KvError>> {
        Box::pin(async move {
            self.check_open()?;
            let _stay = self.stay_if_large().await;
            if self.status().has_recorded_changes() {
                Box::pin(self.store_records_ahead()).await?;
            }
            let announcement = if self.writes_watched() { Some(Box::pin(self.announce()).await?) } else { None };
            self.state = State::Doomed;
            let (mut id, writes) = (self.id.take(), self.has_writes());
            if let Some(id) = id.as_mut().filter(|_| writes) {
                id.outcome = sequences::transaction_ids::Outcome::Unknown;
            }
            // Most transactions only read. Their commit gets a small future of its own.
            let outcome = if self.bulk.is_none() && self.buffer.is_empty() {
                self.commit_without_writes().await
            } else {
                Box::pin(self.commit_now()).await
            };
            if outcome.is_ok() {
                self.state = State::Done;
                self.note_range_group();
            }
            self.count_retry(&outcome);
            if matches!(outcome, Err(KvError::Ambiguous(_))) {
                self.gateway.unknown_commits.fetch_add(1, Ordering::Relaxed);
            }
            if let Some(mut id) = id.filter(|_| writes) {
                id.outcome = sequences::transaction_ids::Outcome::of(&outcome);
            }
            let position = self.finish_recording(&outcome);
            let release = self.let_go();
            // T3, C10: an error depends on what was seen, too.
            let seen = if Control::SeenVersions.is_off() { Timestamp::ZERO } else { self.seen };
            let depends_on = match &outcome {
                Ok(at) if self.has_writes() => seen.max(*at).max(position),
                _ => seen,
            };
            self.gateway.wait_past(depends_on).await;
            release.wait().await;
            if let Some(announcement) = announcement {
                object_locks::end_announcement(announcement, &outcome);
            }
            outcome
        })
    }

    /// Gives up: locks are released, intents removed behind the caller's back.
    pub fn rollback(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let _stay = self.stay_if_large().await;
            if self.state != State::Done {
                self.state = State::Done;
                self.let_go().wait().await;
            }
            self.id = None;
        })
    }

    /// Waits until `now().earliest` has passed everything seen so far: before a result leaves inside an open transaction (C10).
    pub fn wait_reply(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(self.gateway.wait_past(self.seen))
    }

    /// Begins again after [`KvError::Retry`] or [`KvError::Deadlock`]: a new attempt, a new `L`, an empty buffer. From the second restart on, plain reads take locks (C9).
    pub fn restart(&mut self) {
        self.earlier_contention = self.take_contention_time();
        self.let_go();
        let now = snapshot(&self.gateway.clock);
        // C1: a new attempt, a new L. What the earlier attempts saw still counts for the answer (C10).
        self.attempt = next_attempt(&self.gateway, self.started);
        self.read_ts = self.options.as_of.unwrap_or(now);
        self.newest_snapshot = self.newest_snapshot.max(now);
        self.open = Some(self.gateway.protection.open(self.read_ts, now));
        self.restarts += 1;
        if self.forced_lock().is_some() {
            self.attempt.0 |= u128::from(attempt::LOCKS_READS);
        }
        self.announce_origin();
        if std::mem::take(&mut self.snapshot_ended) {
            self.options.isolation = Isolation::RepeatableRead;
        }
        (self.is_single_statement, self.guessed) = (false, 0);
        (self.prefetched, self.private_spans, self.contended, self.absent_at, self.packed) = Default::default();
        (self.buffer, self.buffer_charge) = (WriteBuffer::default(), Charge::default());
        (self.wrote_bulk, self.pinned, self.unspilled) = (false, false, large::spill::Unspilled::default());
        (self.continued_under_locks, self.read_under_locks) = (false, false);
        self.has_lock_closed_ahead = false;
        (self.snapshot_reads, self.lease_epoch, self.id) = (SnapshotReads::default(), None, None);
        (self.reads, self.long_reads) = (ReadSet::default(), false);
        (self.hint, self.commit_floor) = (Timestamp::ZERO, Timestamp::ZERO);
        self.state = State::Open;
    }

    /// Whether anything is buffered or was written.
    pub fn has_writes(&self) -> bool {
        !self.buffer.is_empty() || self.wrote_bulk
    }

    /// How long it has waited for the locks and intents of other transactions since the last call.
    pub fn take_contention_time(&mut self) -> std::time::Duration {
        std::mem::take(&mut self.earlier_contention).saturating_add(self.gateway.router.registry.lock_waits.take(self.attempt))
    }

    /// Reads with other options than those of [`Txn::get`] and [`Txn::scan`].
    pub fn reader(&mut self, options: ReadOptions) -> Reader<'_> {
        Reader::new(self, options)
    }

    /// What it has read, locked and written.
    #[inline]
    pub fn status(&self) -> Status<'_> {
        Status { txn: self }
    }

    /// Where its keys are.
    #[inline]
    pub fn topology(&self) -> Topology<'_> {
        Topology { txn: self }
    }

    /// Which nodes do its work.
    #[inline]
    pub fn routing(&mut self) -> Routing<'_> {
        Routing { txn: self }
    }

    /// Changes what plain reads see.
    #[inline]
    pub fn snapshot(&mut self) -> Snapshot<'_> {
        Snapshot { txn: self }
    }

    /// Releases and inspects row locks.
    #[inline]
    pub fn row_locks(&mut self) -> RowLocks<'_> {
        RowLocks { txn: self }
    }

    /// Follows rows that change their key.
    #[inline]
    pub fn row_identity(&mut self) -> RowIdentity<'_> {
        RowIdentity { txn: self }
    }

    /// Writes that do not stay in the buffer.
    #[inline]
    pub fn bulk_writes(&mut self) -> BulkWrites<'_> {
        BulkWrites { txn: self }
    }

    /// Guarantees of the caller.
    #[inline]
    pub fn declare(&mut self) -> Declarations<'_> {
        Declarations { txn: self }
    }
}
