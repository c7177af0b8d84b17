//! Bounds the work that one event causes in a worker with thousands of replicas.
//!
//! ```text
//!   news of a peer ─▶ PeerEvents ─▶ as many replicas as may be awake ─▶ Elections ─▶ as many campaigns as may run
//! ```
//! System ranges pass both queues, and so does a range that a request waits for. A worker with few replicas never reaches a limit.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use meridian_clock::controls::Control;
use rustc_hash::FxHashMap;
use smallvec::SmallVec;
use tokio::time::Instant;

use crate::api::{NodeId, RangeId};
use crate::liveness::PeerEvent;

/// About what a replica takes for a message. The limits are made for it.
const STEP_NANOS: u64 = 20_000;
/// A campaign without a result gives its place to the next one after this long.
const CAMPAIGN_SLOT_TIME: Duration = Duration::from_secs(1);

/// The limits of one worker.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// Messages, packets and events in one round.
    pub round_steps: usize,
    /// Campaigns at a time.
    pub campaigns: usize,
    /// With this many replicas awake, news of a peer wakes others only slowly.
    pub awake: usize,
}

/// The processor of a simulated node. The simulator pauses time, so without it any amount of Raft work would be free.
#[derive(Debug, Default)]
pub(crate) struct SimulatedProcessor {
    /// Zero on a real node.
    step_nanos: AtomicU64,
    turn: tokio::sync::Mutex<()>,
}

impl SimulatedProcessor {
    pub(super) fn set_step_time(&self, time: Duration) {
        self.step_nanos.store(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Waits for the processor, and occupies it for `steps`.
    pub(super) async fn run(&self, steps: usize) {
        let nanos = self.step_nanos.load(Ordering::Relaxed);
        if nanos > 0 {
            let _turn = self.turn.lock().await;
            tokio::time::sleep(Duration::from_nanos(nanos.saturating_mul(steps as u64))).await;
        }
    }

    /// The limits shrink as steps get slower, so that a few hundred simulated ranges behave like many thousand real ones.
    pub(super) fn limits(&self) -> Limits {
        let slowdown = (self.step_nanos.load(Ordering::Relaxed) / STEP_NANOS).max(1) as usize;
        let scaled = |limit: usize| if Control::ElectionPacing.is_off() { usize::MAX / 8 } else { (limit / slowdown).max(2) };
        Limits { round_steps: scaled(512), campaigns: scaled(128), awake: scaled(512) }
    }
}

pub(super) type EventsOfRange = SmallVec<[(NodeId, PeerEvent); 2]>;

/// News of peers that replicas have not got yet.
#[derive(Default)]
pub(super) struct PeerEvents {
    /// Never iterated.
    events: FxHashMap<RangeId, EventsOfRange>,
    /// Ranges that were awake when the news came. They add no load, and someone probably uses them.
    awake: VecDeque<RangeId>,
    quiet: VecDeque<RangeId>,
}

impl PeerEvents {
    pub fn push(&mut self, range: RangeId, is_awake: bool, node: NodeId, event: PeerEvent) {
        let events = self.events.entry(range).or_default();
        if events.is_empty() {
            if is_awake { &mut self.awake } else { &mut self.quiet }.push_back(range);
        }
        events.retain(|earlier| *earlier != (node, event));
        events.push((node, event));
    }

    /// Takes the events of `range` out of turn, oldest first.
    pub fn take(&mut self, range: RangeId) -> Option<EventsOfRange> {
        if self.events.is_empty() { None } else { self.events.remove(&range) }
    }

    /// The next range, whose events may have been taken already. `may_wake`: it may be a quiet one.
    pub fn next(&mut self, may_wake: bool) -> Option<RangeId> {
        let next = self.awake.pop_front().or_else(|| if may_wake { self.quiet.pop_front() } else { None });
        if next.is_none() && self.events.is_empty() {
            // Frees the memory.
            *self = PeerEvents::default();
        }
        next
    }

    pub fn has_next(&self, may_wake: bool) -> bool {
        !self.awake.is_empty() || may_wake && !self.quiet.is_empty()
    }
}

/// A replica's place in the queue for campaigns. The lowest goes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Turn {
    /// Ranges that cannot elect anybody must not hold up the others.
    failed_campaigns: u32,
    is_later_in_line: bool,
    position: u64,
    range: RangeId,
}

impl Turn {
    /// Voters that are later in the line of succession begin at the other end of their ranges, so that two rarely campaign for one range at once.
    pub fn new(range: RangeId, failed_campaigns: u32, is_later_in_line: bool) -> Self {
        Turn { failed_campaigns, is_later_in_line, position: if is_later_in_line { !range.0 } else { range.0 }, range }
    }
}

/// The campaigns of one worker.
#[derive(Default)]
pub(crate) struct Elections {
    running: BTreeMap<RangeId, Instant>,
    waiting: BTreeSet<Turn>,
}

impl Elections {
    /// Whether the replica may campaign now. If not, [`Elections::next`] names it later.
    pub(super) fn admit(&mut self, turn: Turn, limits: Limits) -> bool {
        if self.running.contains_key(&turn.range) {
            return true;
        }
        let is_free = self.running.len() < limits.campaigns && self.waiting.is_empty();
        if is_free {
            self.running.insert(turn.range, Instant::now());
        } else {
            self.waiting.insert(turn);
        }
        is_free
    }

    /// Admits the next replica that waits, if there is room. The caller must [`Elections::finish`] one that no longer wants to campaign.
    pub(super) fn next(&mut self, limits: Limits) -> Option<RangeId> {
        let range = self.has_next(limits).then(|| self.waiting.pop_first())??.range;
        self.running.insert(range, Instant::now());
        Some(range)
    }

    pub(super) fn has_next(&self, limits: Limits) -> bool {
        !self.waiting.is_empty() && self.running.len() < limits.campaigns
    }

    pub(super) fn is_idle(&self) -> bool {
        self.running.is_empty() && self.waiting.is_empty()
    }

    pub(super) fn finish(&mut self, range: RangeId) {
        self.running.remove(&range);
    }

    pub(super) fn expire(&mut self) {
        self.running.retain(|_, since| since.elapsed() < CAMPAIGN_SLOT_TIME);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn campaigns_take_turns_and_hopeless_ones_go_last() {
        let (mut elections, limits) = (Elections::default(), Limits { round_steps: 1, campaigns: 1, awake: 1 });
        let turns = [(1, 0, false), (2, 3, false), (3, 0, true), (4, 0, true), (6, 0, false), (5, 0, false)];
        let admitted = turns.map(|(range, failed, is_later)| elections.admit(Turn::new(RangeId(range), failed, is_later), limits));
        assert_eq!(admitted, [true, false, false, false, false, false]);
        assert_eq!(elections.next(limits), None);
        tokio::time::advance(CAMPAIGN_SLOT_TIME).await;
        elections.expire();
        let order = std::iter::from_fn(|| elections.next(limits).inspect(|range| elections.finish(*range)));
        assert_eq!(order.map(|range| range.0).collect::<Vec<_>>(), [5, 6, 4, 3, 2]);
    }
}
