//! Moves a follower replica to the gateway that reads it.
//!
//! A region without the lease usually has one replica of a range, and its other gateways pay a network round trip for each read. Those reads never reach
//! the leaseholder, so followers report them by gateway. A replica then moves within its region to a gateway that reads more than twice as much as the replica's own
//! node. Three conditions keep it from moving back and forth:
//!
//! * The difference must pay for the snapshot, so it grows with the range's size.
//! * The reads must span several reports. One page of an application is a burst of reads at one gateway.
//! * Balance leaves a voter where its readers would fetch it back.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_clock::controls::Control;
use tokio::time::Instant;

use super::{Action, View, Why, without};
use crate::api::{FollowerReads, NodeId, RangeDescriptor, RangeId};

/// Counts decay by half in this time.
const HALF_LIFE: Duration = Duration::from_secs(60);
/// The reads that pay for the move of an empty range.
const READS_PER_MOVE: f64 = 32.0;
/// A move needs one more read for this many bytes of the range.
const BYTES_PER_READ: f64 = 32.0 * 1024.0;
/// A gateway attracts a replica only with more reports than this.
const REPORTS_MIN: f64 = 3.0;

/// The decayed counts of one gateway for one range.
#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    reads: f64,
    reports: f64,
}

/// The recent follower reads of one range, by gateway.
#[derive(Clone, Debug, Default)]
pub(crate) struct Readers(BTreeMap<NodeId, Counts>);

/// The readers of a range that nobody has reported.
pub(crate) static NO_READERS: Readers = Readers(BTreeMap::new());

impl Readers {
    /// Counts one report.
    pub fn add(&mut self, gateway: NodeId, reads: u64) {
        let counts = self.0.entry(gateway).or_default();
        counts.reads += reads as f64;
        counts.reports += 1.0;
    }

    pub(super) fn reads(&self, gateway: NodeId) -> f64 {
        self.0.get(&gateway).map_or(0.0, |counts| counts.reads)
    }

    /// Whether a replica that moves `from` one node `to` another might soon return. The margin is half of that of a move for readers.
    pub(super) fn would_fetch_back(&self, from: NodeId, to: NodeId) -> bool {
        self.reads(from) >= 1.5 * self.reads(to) + READS_PER_MOVE / 2.0
    }
}

/// The readers of the ranges whose lease this node holds.
#[derive(Debug)]
pub(crate) struct ReaderTable {
    decayed_at: Instant,
    ranges: BTreeMap<RangeId, Readers>,
}

impl ReaderTable {
    pub fn new(now: Instant) -> Self {
        ReaderTable { decayed_at: now, ranges: BTreeMap::new() }
    }

    /// Adds the reports since the last call, and forgets all ranges but those `held`, which ascend by id.
    pub fn update(&mut self, now: Instant, held: &[Arc<RangeDescriptor>], reports: &FollowerReads) {
        let elapsed = now.saturating_duration_since(std::mem::replace(&mut self.decayed_at, now));
        let decay = 0.5_f64.powf(elapsed.as_secs_f64() / HALF_LIFE.as_secs_f64());
        for counts in self.ranges.values_mut().flat_map(|readers| readers.0.values_mut()) {
            counts.reads *= decay;
            counts.reports *= decay;
        }
        for ((range, gateway), reads) in reports {
            self.ranges.entry(*range).or_default().add(*gateway, *reads);
        }
        self.ranges.retain(|range, readers| {
            readers.0.retain(|_, counts| counts.reads >= 0.5);
            !readers.0.is_empty() && held.binary_search_by_key(range, |held| held.id).is_ok()
        });
    }

    pub fn of(&self, range: RangeId) -> &Readers {
        self.ranges.get(&range).unwrap_or(&NO_READERS)
    }
}

impl View<'_> {
    /// The first step of the move that saves most reads at other nodes. A non-voter is added, and `tend_silent` then removes the one with fewer readers.
    pub(super) fn follow_readers(&self) -> Option<Action> {
        if !self.all_live() || Control::ReplicasFollowReaders.is_off() {
            return None;
        }
        let cost = READS_PER_MOVE + self.footprint.bytes as f64 / BYTES_PER_READ;
        let holders = || self.voters.iter().chain(&self.silent).copied();
        let steady = self.readers.0.iter().filter(|(_, counts)| counts.reports > REPORTS_MIN).map(|(gateway, _)| *gateway);
        let free = steady.filter(|gateway| holders().all(|holder| holder != *gateway) && self.takes_optional_replica(*gateway));
        let saving = |(add, remove): (NodeId, NodeId)| self.readers.reads(add) - self.readers.reads(remove);
        let (add, remove) = free
            .flat_map(|add| holders().map(move |remove| (add, remove)))
            .filter(|&(add, remove)| self.readers.reads(add) >= 2.0 * self.readers.reads(remove) + cost && self.may_swap(add, remove))
            .max_by(|a, b| saving(*a).total_cmp(&saving(*b)))?;
        Some(if self.silent.contains(&remove) { Action::AddNonVoter(add) } else { Action::Replace { add, remove, why: Why::Load } })
    }

    fn takes_optional_replica(&self, node: NodeId) -> bool {
        let is_able = self.status(node).is_some_and(|candidate| self.takes_replicas(candidate));
        is_able && self.stores.has_spare_room(node, self.footprint) && !self.is_away(node)
    }

    /// Whether the follower on `remove` may move to `add`: within its region, and at no cost to constraints, diversity or the lease.
    fn may_swap(&self, add: NodeId, remove: NodeId) -> bool {
        if remove == self.us || self.place(add).tier("region") != self.place(remove).tier("region") {
            return false;
        }
        let (misfit, others) = if self.silent.contains(&remove) {
            let rest = without(&self.silent, remove);
            (self.misfit(&self.voters, &[&rest[..], &[add]].concat()), [&self.voters[..], &rest].concat())
        } else if self.afar(remove).nearly_below(self.afar(add)) {
            return false;
        } else {
            let rest = without(&self.voters, remove);
            (self.misfit_with(&rest, add), rest)
        };
        misfit <= self.misfit(&self.voters, &self.silent) && self.worth(add, &others) >= self.worth(remove, &others)
    }
}

#[cfg(test)]
mod tests {
    use meridian_storage::Span;

    use super::*;

    #[test]
    fn counts_decay_and_end_with_the_lease() {
        let (start, range, gateway) = (Instant::now(), RangeId(7), NodeId(4));
        let held = [Arc::new(RangeDescriptor { id: range, span: Span::all(), ..crate::store::first_ranges(NodeId(1)).remove(0) })];
        let mut table = ReaderTable::new(start);
        table.update(start, &held, &FollowerReads::from([((range, gateway), 100), ((RangeId(8), gateway), 100)]));
        table.update(start + HALF_LIFE, &held, &FollowerReads::new());
        assert_eq!([range, RangeId(8)].map(|range| table.of(range).reads(gateway).round()), [50.0, 0.0]);
        table.update(start + HALF_LIFE, &[], &FollowerReads::new());
        assert!(table.ranges.is_empty());
    }
}
