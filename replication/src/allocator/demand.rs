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
/// A range is watched for so long before its load moves its lease, or its quiet lets balance move it.
const OBSERVED: Duration = Duration::from_secs(4);
/// Requests (lately, so at least four a second) that a move must spare beyond the half: fewer may be chance.
const MANY: u64 = 32;
/// Requests (lately, so at least seventy a second) that a move of a replica must spare beyond the half.
const COPY: u64 = 512;

/// The requests to one range lately, by gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Demand(pub BTreeMap<NodeId, u64>);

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
pub struct Afar {
    /// From other regions.
    pub regions: u64,
    /// From other nodes, of whatever region.
    pub nodes: u64,
}

impl Afar {
    /// Worth a lease move from `there`.
    pub fn clearly_below(self, there: Afar) -> bool {
        self.below(there, |few, many| 2 * few + MANY <= many)
    }

    /// Worth the move of a replica, if that holds against every voter's `there`.
    pub fn worth_a_copy(self, there: Afar) -> bool {
        self.below(there, |few, many| 2 * few + COPY <= many)
    }

    /// Nearly worth a lease move: what chance may make of [`Afar::clearly_below`].
    pub fn nearly_below(self, there: Afar) -> bool {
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
                self.ranges.insert(*range, Recent { since: now, requests: BTreeMap::new() });
            }
        }
        self.ranges.values_mut().flat_map(|recent| recent.requests.values_mut()).for_each(|count| *count *= fade);
        for (range, by_gateway) in counted {
            if self.held.binary_search(&range).is_ok() {
                let recent = self.ranges.entry(range).or_insert_with(|| Recent { since: now, requests: BTreeMap::new() });
                // When a range came during a long pass nobody knows: it is counted from now on.
                if !long || recent.since < now {
                    by_gateway
                        .into_iter()
                        .for_each(|(gateway, count)| *recent.requests.entry(gateway).or_default() += count as f64 * stays);
                }
            }
        }
        let touched = self.ranges.keys().copied().collect();
        self.ranges.retain(|_, recent| {
            recent.requests.retain(|_, count| *count >= 0.5);
            !recent.requests.is_empty() || now.saturating_duration_since(recent.since) < OBSERVED
        });
        touched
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
