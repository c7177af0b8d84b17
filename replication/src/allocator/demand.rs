//! Where the requests to a range come from. A lease follows that load.
//!
//! A request that begins on another node costs both nodes some ten times the CPU of one that begins where it is served. If that node is in another
//! region, it costs a round trip, too. The leaseholder counts requests by gateway (`store::tally`). The queue takes the counts at every pass and lets
//! them fade, by half in [`HALF_LIFE`].
//!
//! ```text
//!   Afar   how many of a range's requests would come from other regions, and how many from other nodes, if the lease were at a given voter
//!   move   to a voter that leaves clearly less of it: fewer than half, and by more than chance brings about (MANY)
//!   copy   where no voter is near, a replica goes to the node that asks, in the place of one that adds no more to what the range survives; the lease
//!          follows. It must spare far more requests than a lease move (COPY), since the range's data travel
//!   stay   balance by count does not take a lease or replica to where the load would soon fetch it back: for that, half as much of a difference is enough
//! ```
//! Hot ranges so gather at a gateway that all clients use. That node serves itself instead of asking others, which costs CPU, too. Its disk fills sooner,
//! as replicas are balanced by number.
//!
//! **Groups.** A transaction gains most when all its ranges are at its gateway, and each of them alone may be asked too little to move. So gateways
//! report the requests to all ranges that their transactions use together. A gateway counts with that sum if it clearly asks a range most, both lately and
//! over the last minute. The longer count rules out chance at low rates. It also lets a moderate load that lasts move a replica.
//!
//! **No thrashing.** Under a constant load every move for the load halves what comes from other regions, or keeps that and halves what comes from other
//! nodes. After a move for balance there is nothing to follow. A lease that has just come stays for [`OBSERVED`]: its holder does not know its load yet.
//! A range that is asked from everywhere alike follows nobody, and quiet ranges are balanced by count alone.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::api::{NodeId, RangeDescriptor, RangeId};

/// In this time half of the requests counted are forgotten.
const HALF_LIFE: Duration = Duration::from_secs(5);
/// The same for the counts that say whether one gateway dominates a range.
const LONG_HALF_LIFE: Duration = Duration::from_secs(60);
/// A range is watched for so long before its load moves its lease, or its quiet lets balance move it.
const OBSERVED: Duration = Duration::from_secs(4);
/// Requests (lately, so at least four a second) that a move must spare beyond the half: fewer may be chance.
const MANY: u64 = 32;
/// Requests (lately, so at least seventy a second) that a move of a replica must spare beyond the half.
const COPY: u64 = 512;

/// The requests to one range lately, by gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Demand(pub BTreeMap<NodeId, u64>);

impl Demand {
    /// Requests a second.
    pub fn per_second(&self) -> u64 {
        per_second(self.0.values().sum::<u64>() as f64)
    }
}

/// The steady rate, in requests a second, that leads to a count of `lately` if counts fade by half in [`HALF_LIFE`].
fn per_second(lately: f64) -> u64 {
    (lately * std::f64::consts::LN_2 / HALF_LIFE.as_secs_f64()).round() as u64
}

/// How many requests come from elsewhere, for a lease at some node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Afar {
    /// From other regions.
    pub regions: u64,
    /// From other nodes, of whatever region.
    pub nodes: u64,
}

impl Afar {
    /// Worth a lease move from `there`.
    pub(crate) fn clearly_below(self, there: Afar) -> bool {
        self.below(there, |few, many| 2 * few + MANY <= many)
    }

    /// Worth the move of a replica, if that holds against every voter's `there`.
    pub(crate) fn worth_a_copy(self, there: Afar) -> bool {
        self.below(there, |few, many| 2 * few + COPY <= many)
    }

    /// Nearly worth a lease move: what chance may make of [`Afar::clearly_below`].
    pub(crate) fn nearly_below(self, there: Afar) -> bool {
        self.below(there, |few, many| few + few / 4 + MANY / 2 <= many)
    }

    fn below(self, there: Afar, less: impl Fn(u64, u64) -> bool) -> bool {
        less(self.regions, there.regions) || self.regions <= there.regions && less(self.nodes, there.nodes)
    }
}

#[derive(Debug)]
struct Recent {
    since: Instant,
    requests: BTreeMap<NodeId, f64>,
    /// The same requests, fading by [`LONG_HALF_LIFE`].
    long_term: BTreeMap<NodeId, f64>,
    /// The requests of each gateway to the range's whole group.
    group: BTreeMap<NodeId, f64>,
}

impl Recent {
    fn new(since: Instant) -> Self {
        Recent { since, requests: BTreeMap::new(), long_term: BTreeMap::new(), group: BTreeMap::new() }
    }

    /// Whether `gateway` asks twice as much as all others. Against the leaseholder `us`, that must be more than chance.
    fn is_dominated_by(&self, gateway: NodeId, us: NodeId) -> bool {
        let leads = |counts: &BTreeMap<NodeId, f64>, margin: u64| {
            counts.get(&gateway).is_some_and(|own| 2.0 * (counts.values().sum::<f64>() - own) + margin as f64 <= *own)
        };
        leads(&self.requests, 0) && (gateway == us || leads(&self.long_term, MANY))
    }
}

/// The load of the ranges whose lease this node holds.
#[derive(Debug)]
pub(crate) struct Workload {
    /// When counts were last taken.
    taken: Instant,
    held: Vec<RangeId>,
    /// Those that are asked something, or have come lately.
    ranges: BTreeMap<RangeId, Recent>,
}

impl Workload {
    pub fn new(now: Instant) -> Self {
        Workload { taken: now, held: Vec::new(), ranges: BTreeMap::new() }
    }

    /// Takes in what was `counted` since the last call for the ranges `held` now, by id. Answers those whose demand may be another one than it was.
    pub fn note(&mut self, now: Instant, held: &[Arc<RangeDescriptor>], counted: Vec<(RangeId, Vec<(NodeId, u64)>)>) -> Vec<RangeId> {
        let lives = now.saturating_duration_since(self.taken).as_secs_f64() / HALF_LIFE.as_secs_f64();
        let fade = 0.5_f64.powf(lives);
        // After a long pass, most of the requests at its beginning have faded, too.
        let long = lives > 0.5;
        let stays = if long { (1.0 - fade) / (lives * std::f64::consts::LN_2) } else { 1.0 };
        self.taken = now;
        if !held.iter().map(|range| range.id).eq(self.held.iter().copied()) {
            let before = std::mem::replace(&mut self.held, held.iter().map(|range| range.id).collect());
            self.ranges.retain(|range, _| self.held.binary_search(range).is_ok());
            for range in self.held.iter().filter(|range| before.binary_search(range).is_err()) {
                self.ranges.insert(*range, Recent::new(now));
            }
        }
        let long_fade = fade.powf(HALF_LIFE.as_secs_f64() / LONG_HALF_LIFE.as_secs_f64());
        for recent in self.ranges.values_mut() {
            recent.requests.values_mut().chain(recent.group.values_mut()).for_each(|count| *count *= fade);
            recent.long_term.values_mut().for_each(|count| *count *= long_fade);
        }
        for (range, by_gateway) in counted {
            if self.held.binary_search(&range).is_ok() {
                let recent = self.ranges.entry(range).or_insert_with(|| Recent::new(now));
                // When a range came during a long pass nobody knows: it is counted from now on.
                if !long || recent.since < now {
                    for (gateway, count) in by_gateway {
                        *recent.requests.entry(gateway).or_default() += count as f64 * stays;
                        *recent.long_term.entry(gateway).or_default() += count as f64 * stays;
                    }
                }
            }
        }
        let touched = self.ranges.keys().copied().collect();
        self.ranges.retain(|_, recent| {
            [&mut recent.requests, &mut recent.long_term, &mut recent.group].into_iter().for_each(|counts| counts.retain(|_, n| *n >= 0.5));
            !recent.requests.is_empty() || now.saturating_duration_since(recent.since) < OBSERVED
        });
        touched
    }

    /// Takes in what gateways have reported of the groups of ranges.
    pub(crate) fn note_groups(&mut self, reported: Vec<((RangeId, NodeId), u64)>) {
        for ((range, gateway), count) in reported {
            if let Some(recent) = self.ranges.get_mut(&range) {
                *recent.group.entry(gateway).or_default() += count as f64;
            }
        }
    }

    /// The demand that placement follows. A gateway that dominates the range counts with its requests to the whole group, or with those of the last minute
    /// once they are worth a copy.
    pub(crate) fn with_group(&self, range: RangeId, us: NodeId) -> Option<Demand> {
        let mut demand = self.of(range)?;
        let Some(recent) = self.ranges.get(&range) else { return Some(demand) };
        let lasting = recent.long_term.iter().filter(|(_, count)| **count >= COPY as f64);
        for (gateway, sum) in recent.group.iter().chain(lasting).filter(|(gateway, _)| recent.is_dominated_by(**gateway, us)) {
            demand.0.entry(*gateway).and_modify(|own| *own = (sum.round() as u64).max(*own));
        }
        Some(demand)
    }

    /// Requests a second to all ranges.
    pub fn per_second(&self) -> u64 {
        let steady = |recent: &Recent| {
            // A range that has just come has not had the time to show all of its load.
            let watched = self.taken.saturating_duration_since(recent.since).as_secs_f64().max(1.0);
            recent.requests.values().sum::<f64>() / (1.0 - 0.5_f64.powf(watched / HALF_LIFE.as_secs_f64()))
        };
        per_second(self.ranges.values().map(steady).sum())
    }

    /// The demand for a range; `None` while it is not known yet.
    pub fn of(&self, range: RangeId) -> Option<Demand> {
        let Some(recent) = self.ranges.get(&range) else { return Some(Demand::default()) };
        let known = self.taken.saturating_duration_since(recent.since) >= OBSERVED;
        known.then(|| Demand(recent.requests.iter().map(|(gateway, count)| (*gateway, count.round() as u64)).collect()))
    }
}

#[cfg(test)]
mod tests {
    use meridian_storage::Span;

    use super::*;

    const RANGE: RangeId = RangeId(7);
    const US: NodeId = NodeId(1);

    /// The demand after `seconds` of these requests a second by gateway, of which gateway 2 also reports `group` a second to the range's group.
    fn demand(seconds: u64, requests: &[(u32, u64)], group: u64) -> Demand {
        let start = Instant::now();
        let range = RangeDescriptor { id: RANGE, span: Span::all(), ..crate::store::first_ranges(US).remove(0) };
        let (mut workload, held) = (Workload::new(start), [Arc::new(range)]);
        for second in 1..=seconds {
            let counted = requests.iter().map(|(gateway, count)| (NodeId(*gateway), *count)).collect();
            workload.note(start + Duration::from_secs(second), &held, vec![(RANGE, counted)]);
            workload.note_groups(vec![((RANGE, NodeId(2)), group)]);
        }
        workload.with_group(RANGE, US).unwrap()
    }

    #[test]
    fn only_a_gateway_that_clearly_dominates_counts_with_its_group() {
        let is_worth_a_copy = |demand: Demand| demand.0[&NodeId(2)] >= COPY;
        assert!(is_worth_a_copy(demand(25, &[(2, 2)], 100)));
        assert!(!is_worth_a_copy(demand(10, &[(2, 2)], 100)), "twenty requests may be chance");
        assert!(!is_worth_a_copy(demand(100, &[(2, 2), (3, 1)], 100)), "another gateway asks half as much");
    }

    #[test]
    fn a_moderate_load_is_worth_a_copy_once_it_has_lasted() {
        let counts = [10, 30].map(|seconds| demand(seconds, &[(2, 30), (3, 3)], 0).0[&NodeId(2)]);
        assert!(counts[0] < COPY && counts[1] >= COPY, "{counts:?}");
    }
}
