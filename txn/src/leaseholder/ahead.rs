//! Ranges that every replica can read at the present: their timestamps are closed **ahead** of it, and writers wait instead.
//!
//! ```text
//!   leaseholder   every command closes now + lead; while somebody elsewhere reads, a small one comes every 100 ms
//!   replica       has applied an entry that closes r: answers a strict read at r by itself           (`Leaseholders::read_closed`, `valid_closed`)
//!   writer        writes above what is closed, so in the future; its answer waits until that is past (T3)
//! ```
//! The closed timestamp means what it always means. But here it lies beyond the end of the lease, so nothing of this may rest on leases:
//!
//! * **(A1) The log binds.** A replica goes by entries that it has applied, which were therefore committed. Every later leaseholder has applied them
//!   before it begins, and writes above what they close. (An ordinary closed timestamp is long past when a lease begins, and L2 covers it.) Such an entry
//!   comes after all writes at or below what it closes, since `closed` stays below every write that is being evaluated. A planned move and a split pass
//!   the closed timestamp on.
//! * **(A2) Writes reach beyond the lease, reads do not.** A write above the end of the lease is in the log or it is not. If it is, the next leaseholder
//!   has applied it. If not, it never comes. So it needs no promise. But reads that are validated in the same step are reads at that timestamp, and the
//!   next leaseholder would not know of them (L2). So a commit with reads to validate is told to come back. It writes intents, which keep their place,
//!   and validates when the lease reaches that far.
//! * **(A3) No cost without readers.** A range closes ahead only while replicas elsewhere ask for it, or report now and then that they serve reads. In a
//!   cluster of one region such a range is like any other.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_replication::api::{Lease, RangeReplica};
use meridian_replication::store::CLOSED_LAG;
use meridian_storage::{Batch, Key, mvcc};
use parking_lot::Mutex;
use tokio::time::{Instant, MissedTickBehavior};

use super::Leaseholders;
use super::range::RangeState;
use crate::api::Columns;
use crate::digest;
use crate::request::Reads;

/// How often something is closed where nothing is written.
const CLOSE_EVERY: Duration = Duration::from_millis(100);
/// How long a range goes on closing ahead after the last word of a reader elsewhere.
const WANTED: Duration = Duration::from_secs(30);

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
    pub(super) fn closing(&self, state: &RangeState) -> Timestamp {
        let now = self.clock.now();
        if state.replica.closes_ahead() && state.readers.any() {
            return now.latest.plus(self.lead() + now.latest.since(now.earliest));
        }
        now.earliest.minus(CLOSED_LAG)
    }

    fn lead(&self) -> Duration {
        self.closed_lead.get().copied().unwrap_or_default()
    }

    /// A client on another node reads here, or at a replica of its own.
    pub(crate) fn read_elsewhere(self: &Arc<Self>, state: &Arc<RangeState>) {
        if state.replica.closes_ahead() && state.readers.heard() {
            self.tasks.spawn(self.clone().keep_ahead(state.clone()));
        }
    }

    /// Closes timestamps for as long as there are readers.
    async fn keep_ahead(self: Arc<Self>, state: Arc<RangeState>) {
        let mut ticks = tokio::time::interval(CLOSE_EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while state.readers.go_on() {
            ticks.tick().await;
            let Some(lease) = state.lease_at(Timestamp::ZERO).ok().filter(|_| state.replica.closes_ahead()) else {
                return state.readers.forget();
            };
            // Not awaited: over a long way several are under way at a time.
            let (me, range) = (self.clone(), state.clone());
            self.tasks.spawn(async move {
                if let Err(error) = me.propose_plain(&range, lease, Batch::new()).await {
                    tracing::debug!(range = %range.id, ?error, "nothing was closed ahead");
                }
            });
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
    /// Whether a write may land at `ts`: below the end of the lease, or (A2) beyond it where timestamps are closed ahead.
    pub fn reaches(&self, lease: &Lease, ts: Timestamp) -> bool {
        ts < lease.expiration || self.replica.closes_ahead()
    }
}
