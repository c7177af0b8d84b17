//! Keeps a READ COMMITTED statement from returning a buffered write whose row lock was lost.
//!
//! Another transaction may then have changed that row together with others. The buffered write hides one part of that commit, and a later snapshot shows
//! the rest. The commit would fail in any case (C4), but the statement would first return a state that never existed.
//!
//! **(R7) A READ COMMITTED statement that reads a buffered write, and a version from after its transaction began, validates the row under that write.**
//! A transaction that took over a lost lock has committed after the loss, so older versions need no check.

use meridian_clock::controls::Control;
use meridian_storage::{Key, Span};

use crate::api::{Isolation, KvError, RetryCause};
use crate::coordinator::Txn;
use crate::request::Reads;

/// The locked rows whose buffered writes the current statement has read.
#[derive(Debug, Default)]
pub(in crate::coordinator) struct OverlaidRows {
    unchecked: Vec<Key>,
    /// The requests that the transaction had sent when the statement began.
    earlier_requests: u64,
}

impl Txn {
    fn requests(&self) -> u64 {
        self.stats.local_batches + self.stats.remote_batches
    }

    fn has_changing_snapshots(&self) -> bool {
        self.options.isolation == Isolation::ReadCommitted && !self.locked.is_empty() && !Control::OverlaidRows.is_off()
    }

    pub(in crate::coordinator) fn forget_overlaid_rows(&mut self) {
        self.overlaid.unchecked.clear();
        self.overlaid.earlier_requests = self.requests();
    }

    /// Call before a read of `key` without a lock. A lock request compares the row by itself.
    pub(in crate::coordinator) fn note_overlaid_row(&mut self, key: &Key) {
        let is_overlaid = self.has_changing_snapshots() && self.buffer.visible(key, false).is_some() && self.lock_on(key).is_some();
        if is_overlaid && self.overlaid.unchecked.last() != Some(key) {
            self.overlaid.unchecked.push(key.clone());
        }
    }

    pub(in crate::coordinator) fn note_overlaid_span(&mut self, span: &Span) {
        if self.has_changing_snapshots() && !span.is_empty() {
            // Not by the buffer's keys: those include every row that the transaction has inserted and deleted again.
            let keys = self.reads.locked_keys(span).filter(|key| self.buffer.visible(key, false).is_some());
            self.overlaid.unchecked.extend(keys.cloned());
        }
    }

    /// Whether the statement may return what it has read only after [`Txn::check_overlaid_rows`].
    pub(in crate::coordinator) fn must_check_overlaid_rows(&self) -> bool {
        !self.overlaid.unchecked.is_empty() && self.requests() > self.overlaid.earlier_requests && self.seen > self.started
    }

    /// R7, after a read with this `outcome`.
    pub(in crate::coordinator) async fn check_overlaid_rows<T>(&mut self, outcome: Result<T, KvError>) -> Result<T, KvError> {
        if outcome.is_ok() && self.must_check_overlaid_rows() {
            Box::pin(self.validate_overlaid_rows()).await?;
        }
        outcome
    }

    pub(in crate::coordinator) async fn validate_overlaid_rows(&mut self) -> Result<(), KvError> {
        let mut keys = std::mem::take(&mut self.overlaid.unchecked);
        keys.sort_unstable();
        keys.dedup();
        let of_key = |key: &Key| {
            let point = self.reads.point(key).filter(|point| point.predates(self.read_ts) && !self.may_get_spilled(key, true))?;
            Some(point.validations(key, self.checks_written_lock(point.lock?)))
        };
        let reads = Reads { points: keys.iter().filter_map(of_key).flatten().collect(), spans: Vec::new() };
        self.validate(reads, self.read_ts).await.map_err(|error| match error {
            KvError::Retry { key, .. } => RetryCause::LockLost.at(key),
            other => other,
        })
    }
}
