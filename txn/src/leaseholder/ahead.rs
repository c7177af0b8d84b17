//! Ranges that every replica can read at the present: their timestamps are closed **ahead** of it, and writers wait instead.
//!
//! ```text
//!   leaseholder   closes now + lead: with every command, and between commands by node, outside the log (`meridian_replication::closed`, A4, A5)
//!   replica       has applied all up to what closes r: answers a strict read at r by itself      (`Leaseholders::read_closed`, `valid_closed`)
//!   writer        writes above what is closed, so in the future; its answer waits until that is past (T3)
//! ```
//! The lead follows the measured distances, up to `closed_lead`. It may reach beyond the end of the lease: with a distant quorum, with a sole voter, and
//! below cluster version 11, where it is always the maximum. Then the leaseholder proposes empty commands while somebody elsewhere reads:
//!
//! * **(A1) The log binds.** A replica goes by entries that it has applied, which were therefore committed. Every later leaseholder has applied them
//!   before it begins, and writes above what they close. (An ordinary closed timestamp is long past when a lease begins, and L2 covers it.) Such an entry
//!   comes after all writes at or below what it closes, since `closed` stays below every write that is being evaluated. A planned move and a split pass
//!   the closed timestamp on.
//! * **(A2) Writes reach beyond the lease, reads do not.** A write above the end of the lease is in the log or it is not. If it is, the next leaseholder
//!   has applied it. If not, it never comes. So it needs no promise. But reads that are validated in the same step are reads at that timestamp, and the
//!   next leaseholder would not know of them (L2). So a commit with reads to validate is told to come back. It writes intents, which keep their place,
//!   and validates when the lease reaches that far.
//! * **(A3) No cost without readers.** Empty commands come only while other nodes ask the leaseholder, or report now and then that their replicas serve
//!   reads. A `GLOBAL` table closes ahead only for that long, too.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::{ClockInterval, Timestamp};
use meridian_replication::api::{Lease, RangeReplica};
use meridian_replication::span_config::Closing;
use meridian_replication::store::{CLOSED_LAG, PRESENT_LAG, ahead_target};
use meridian_storage::mvcc::Intent;
use meridian_storage::{Batch, Key, mvcc};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::Leaseholders;
use super::range::RangeState;
use crate::api::Columns;
use crate::digest;
use crate::request::{Header, RangeScan, Reads, Request};

/// Between two empty commands: the interval of the feed, which the lead covers.
const CLOSE_EVERY: Duration = Duration::from_millis(60);
/// How often a range with readers checks that its lease still covers its lead, if it did so by a wide margin.
const CHECK_EVERY: Duration = Duration::from_millis(500);
/// How long a range goes on closing ahead after the last word of a reader elsewhere.
const WANTED: Duration = Duration::from_secs(30);

/// How far a range closes ahead, or would.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lead {
    /// Beyond the leaseholder's `latest`.
    pub length: Duration,
    /// Whether reads can be validated that far ahead without waiting (A2).
    pub is_within_lease: bool,
}

/// When a reader elsewhere was last heard of; `None`: nobody closes ahead.
#[derive(Debug, Default)]
pub(crate) struct Readers(Mutex<Option<Instant>>);

impl Readers {
    /// Notes a sign of a reader elsewhere. Answers whether it is the first.
    fn heard(&self) -> bool {
        self.0.lock().replace(Instant::now()).is_none()
    }

    /// Whether there are any.
    fn any(&self) -> bool {
        self.0.lock().is_some_and(|at| at.elapsed() < WANTED)
    }

    /// The same. Those that have fallen silent are forgotten, so that the next one is the first again.
    fn go_on(&self) -> bool {
        let mut last = self.0.lock();
        *last = last.filter(|at| at.elapsed() < WANTED);
        last.is_some()
    }

    /// Stops closing ahead here, until the next reader elsewhere is heard of.
    pub fn forget(&self) {
        *self.0.lock() = None;
    }
}

impl Leaseholders {
    /// The timestamp up to which a command that is proposed now may close, if no evaluation in progress stands against it.
    pub(super) fn closed_target(&self, state: &RangeState) -> Timestamp {
        let now = self.clock.now();
        match state.closing() {
            Closing::Ahead => self.ahead_target(state, now),
            Closing::Present => now.earliest.minus(PRESENT_LAG),
            Closing::Behind | Closing::OnDemand => now.earliest.minus(CLOSED_LAG),
        }
    }

    fn ahead_target(&self, state: &RangeState, now: ClockInterval) -> Timestamp {
        let lead = state.replica.leads().map_or(Duration::MAX, |leads| leads.iter().map(|(_, lead)| *lead).max().unwrap_or_default());
        ahead_target(now, lead, self.closed_lead.get().copied().unwrap_or_default())
    }

    /// The lead that the range has while it closes ahead.
    pub(crate) fn lead(&self, state: &RangeState) -> Lead {
        let now = self.clock.now();
        let target = self.ahead_target(state, now);
        Lead { length: target.since(now.latest), is_within_lease: state.lease_at(target).is_ok() }
    }

    /// A client on another node reads here, or at a replica of its own.
    pub(crate) fn read_elsewhere(self: &Arc<Self>, state: &Arc<RangeState>) {
        if state.may_close_ahead() && state.readers.heard() {
            self.tasks.spawn(self.clone().keep_ahead(state.clone()));
        }
    }

    /// Closes in the log what the feed cannot, for as long as there are readers.
    async fn keep_ahead(self: Arc<Self>, state: Arc<RangeState>) {
        while state.readers.go_on() {
            let Some(lease) = state.lease_at(Timestamp::ZERO).ok().filter(|_| state.may_close_ahead()) else {
                state.readers.forget();
                break;
            };
            state.replica.set_has_readers(true);
            let target = self.closed_target(&state);
            let is_covered = |target: Timestamp| target < lease.expiration && state.replica.leads().is_some();
            if !is_covered(target) {
                // Not awaited: over a long way several are under way at a time.
                let (me, range) = (self.clone(), state.clone());
                self.tasks.spawn(async move {
                    if let Err(error) = me.propose_plain(&range, lease, Batch::new()).await {
                        tracing::debug!(range = %range.id, ?error, "nothing was closed ahead");
                    }
                });
            }
            // A lease is renewed in steps, so its end moves by up to two intervals.
            sleep(if is_covered(target.plus(2 * CLOSE_EVERY)) { CHECK_EVERY } else { CLOSE_EVERY }).await;
        }
        state.replica.set_has_readers(false);
    }

    /// Whether a plain read of this node's replica meets the intent of a transaction that is committing. Its resolution will follow shortly.
    pub(crate) fn meets_committing(&self, header: &Header, request: &Request) -> bool {
        let is_committing = |intent: &Intent| !intent.head().is_early() && self.in_the_way(intent.head(), header.attempt, header.read_ts);
        let in_scan = |scan: &RangeScan| {
            let first = self.first_intent(self.reader(), &scan.span, scan.direction, header.attempt, header.read_ts);
            first.is_ok_and(|first| first.is_some_and(|(_, intent)| is_committing(&intent)))
        };
        let at_key = |key: &Key| mvcc::intent(self.reader(), key).is_ok_and(|found| found.as_ref().is_some_and(is_committing));
        match request {
            Request::Get { gets } => gets.iter().any(|get| at_key(&get.key)),
            Request::Scan(scan) => in_scan(scan),
            Request::Scans { scans } => scans.iter().any(in_scan),
            _ => false,
        }
    }

    /// Notes that transactions have met at `key`: a lock wait, a retry, or a row that is skipped if locked.
    pub(crate) fn count_conflict(&self, key: &[u8]) {
        if let Some(host) = self.host.get() {
            self.counts.add(&host.wishes(), key, |counts| counts.conflicts += 1);
        }
    }

    /// The version of a key as this node has applied it, closed or not. The caller must have it confirmed later. `None`: the key has an intent, or cannot be
    /// read.
    pub(crate) fn applied(&self, key: &Key, at: Timestamp) -> Option<Option<mvcc::Version>> {
        if mvcc::intent(self.reader(), key).ok()?.is_some() {
            return None;
        }
        mvcc::get(self.reader(), key, at).ok()
    }

    /// C3 at a replica that has applied what closes `at`: nothing lands at or below that any more, so a look is enough. Answers the newest version compared; `None`: the
    /// leaseholder is to say.
    pub(crate) fn valid_closed(&self, replica: &dyn RangeReplica, reads: &Reads, at: Timestamp) -> Option<Timestamp> {
        let (removals, mut newest) = (self.removals(), Timestamp::ZERO);
        // Only the leaseholder knows the locks.
        let checks_locks = reads.points.iter().any(|point| matches!(point.columns, Columns::Referenced | Columns::LockedSince(_)));
        if checks_locks || !reads.spans.is_empty() || replica.closed_timestamp() < at {
            return None;
        }
        let (descriptor, reader) = (replica.descriptor(), self.reader());
        for point in &reads.points {
            if !descriptor.span.contains(&point.key) || mvcc::intent(reader, &point.key).ok()?.is_some_and(|intent| intent.ts <= at) {
                return None;
            }
            let now = mvcc::get(reader, &point.key, at).ok()?;
            let value = now.as_ref().and_then(|version| version.value.as_ref());
            if digest::point(value, &point.columns) != point.digest {
                return None;
            }
            newest = newest.max(now.map_or(Timestamp::ZERO, |version| version.ts));
        }
        (self.removals() == removals).then_some(newest)
    }
}

impl RangeState {
    /// How the range closes timestamps at this moment. That is never [`Closing::OnDemand`].
    pub(crate) fn closing(&self) -> Closing {
        match self.replica.closing() {
            Closing::OnDemand if self.readers.any() => Closing::Ahead,
            Closing::OnDemand => Closing::Behind,
            closing => closing,
        }
    }

    fn may_close_ahead(&self) -> bool {
        matches!(self.replica.closing(), Closing::Ahead | Closing::OnDemand)
    }

    /// Whether a write may land at `ts`: below the end of the lease, or (A2) beyond it where timestamps are closed ahead.
    pub fn reaches(&self, lease: &Lease, ts: Timestamp) -> bool {
        ts < lease.expiration || self.may_close_ahead()
    }
}
