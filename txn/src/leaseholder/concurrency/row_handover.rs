//! Hands a contended row to its next writer after one round of replication instead of two.
//!
//! A parallel commit is decided after one round, and resolving its intents takes a second one. So the gateway puts the record into the range of the
//! contended row, and reports the commit there at once. From then on point reads of that range take the transaction's intents for versions.
//!
//! ```text
//!   writer 1   intents and staging ─▶ report ─▶ COMMITTED record
//!   writer 2                          locks  ─▶ record and version of writer 1, own intent and staging ─▶ report
//! ```
//! * **(H1) The proposal that replaces such an intent writes its version and the COMMITTED record.** So C5 holds even if the report's proposal is lost.
//! * **(H2) A node that has the report writes no other state to that record.** The next writer does not latch the record.
//!
//! Reports are in memory only. Without one, a request waits for the intent as usual. `tests/model/src/row_handover.rs` has the model.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_storage::mvcc::{self, AttemptId, Intent, Version};
use meridian_storage::{Batch, Key};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::leaseholder::Leaseholders;
use crate::leaseholder::range::{After, Blocked, RangeState};
use crate::leaseholder::write::{Evaluated, Outcome};
use crate::record::{Record, Status};
use crate::request::{Header, Response};

/// Reports that a node keeps. It ignores further ones.
const REPORTS_MAX: usize = 4096;
/// A report ends with its record, or after this time. That is far longer than a proposal can be under way (H2).
const REPORT_LIFETIME: Duration = Duration::from_secs(600);

/// The commit timestamps that gateways have reported.
#[derive(Debug, Default)]
pub(in crate::leaseholder) struct ReportedCommits(Mutex<BTreeMap<AttemptId, (Timestamp, Instant)>>);

impl ReportedCommits {
    fn add(&self, attempt: AttemptId, at: Timestamp) {
        let mut reports = self.0.lock();
        if reports.len() >= REPORTS_MAX {
            reports.retain(|_, (_, since)| since.elapsed() < REPORT_LIFETIME);
        }
        if reports.len() < REPORTS_MAX {
            reports.insert(attempt, (at, Instant::now()));
        }
    }

    pub fn get(&self, attempt: AttemptId) -> Option<Timestamp> {
        self.0.lock().get(&attempt).map(|(at, _)| *at)
    }

    pub fn remove(&self, attempt: AttemptId) {
        self.0.lock().remove(&attempt);
    }
}

impl Leaseholders {
    /// Answers `Request::ReportCommit`: proposes the record, and lets those who wait for `keys` go on meanwhile.
    pub(in crate::leaseholder) fn try_report_commit(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        anchor: &Key,
        at: Timestamp,
        keys: &[Key],
    ) -> Result<Outcome, Blocked> {
        let outcome = self.try_finish(state, header, anchor, Some(at), &[])?;
        self.reported.add(header.attempt, at);
        state.conclude(After { resolved: keys.to_vec(), over: Some(header.attempt), ..After::default() });
        Ok(outcome)
    }

    /// The version that `intent` will become, if its commit is reported and its record lies in this range.
    pub(in crate::leaseholder) fn reported_version(&self, state: &RangeState, intent: &Intent) -> Option<Version> {
        let ts = self.reported.get(intent.attempt)?;
        // A late copy of a request can leave an intent above the commit.
        let is_of_commit = intent.ts <= ts && !intent.head().is_early() && state.lock().span.contains(&intent.anchor);
        is_of_commit.then(|| Version { ts, writer: intent.attempt, value: intent.value.clone() })
    }

    /// What a point read at `at` makes of an intent in its way. `None`: it commits above `at`. `Err`: its commit is not reported, so the reader waits.
    pub(in crate::leaseholder) fn read_reported(
        &self,
        state: &RangeState,
        key: &Key,
        intent: Intent,
        at: Timestamp,
    ) -> Result<Option<Version>, Blocked> {
        match self.reported_version(state, &intent) {
            Some(version) => Ok((version.ts <= at).then_some(version)),
            None => Err(Blocked::Intent { key: key.clone(), intent: Box::new(intent), push_to: Some(at) }),
        }
    }

    /// H1: adds the resolution of another transaction's intent on a latched key to `batch`, and returns its version. The caller removes
    /// the intent. `Err`: its commit is not reported, so the writer waits.
    pub(in crate::leaseholder) fn take_over_row(
        &self,
        state: &RangeState,
        key: &Key,
        intent: Intent,
        batch: &mut Batch,
    ) -> Result<Version, Blocked> {
        let Some(version) = self.reported_version(state, &intent) else {
            return Err(Blocked::Intent { key: key.clone(), intent: Box::new(intent), push_to: None });
        };
        let record = Record { status: Status::Committed { at: version.ts }, min_ts: Timestamp::ZERO, heartbeat: self.clock.now().latest };
        mvcc::put_record(batch, &intent.anchor, intent.attempt, &record.encode());
        if !Control::RowHandover.is_off() {
            mvcc::put_version(batch, key, version.ts, version.writer, version.value.as_deref());
        }
        Ok(version)
    }

    /// Resolves the intent on `key` if its commit is reported. A scan needs that, because it reads only versions.
    pub(in crate::leaseholder) fn try_resolve_reported(&self, state: &Arc<RangeState>, key: &Key) -> Result<Outcome, Blocked> {
        let lease = state.lease_at(Timestamp::ZERO)?;
        let (latches, mut batch) = (self.latch_keys(state, [key.clone()])?, Batch::new());
        let Some(version) = mvcc::intent(self.reader(), key)?.and_then(|intent| self.take_over_row(state, key, intent, &mut batch).ok())
        else {
            return Ok(Outcome::Answer(Response::Done));
        };
        mvcc::delete_intent(&mut batch, key);
        let after = After { resolved: vec![key.clone()], became: vec![(key.clone(), version)], ..After::default() };
        Ok(Outcome::Propose(Box::new(Evaluated { lease, latches, batch, after, response: Response::Done })))
    }
}
