//! How many voters the system ranges get.

use std::collections::BTreeMap;

use super::{Candidate, Policy, TIERS, attainable};
use crate::node_status::{Duty, Health};

/// They get so many even if no table asks for it.
const VOTERS_MIN: usize = 5;

/// As many as any table wants (`most_voters`), as far as the nodes allow that are there to stay. At least five, unless five would give a region or
/// zone the majority and the default number would not: tables with that number survive its loss, so the system ranges must too.
pub(crate) fn system_voters(nodes: &[Candidate], policy: &Policy, most_voters: usize) -> usize {
    let staying: Vec<&Candidate> = nodes.iter().filter(|node| node.health != Health::Dead && node.duty != Duty::Leaving).collect();
    let is_weaker = |tiers: usize| can_spread(&staying, policy.replication_factor, tiers) && !can_spread(&staying, VOTERS_MIN, tiers);
    let least = if (1..=TIERS).any(is_weaker) { 0 } else { VOTERS_MIN };
    attainable(most_voters.max(least), staying.len()).max(policy.replication_factor)
}

/// Whether `voters` can be placed so that they survive the loss of any one place. A place is the first `tiers` of a locality.
fn can_spread(nodes: &[&Candidate], voters: usize, tiers: usize) -> bool {
    let mut by_place: BTreeMap<&[(String, String)], usize> = BTreeMap::new();
    for node in nodes {
        *by_place.entry(&node.locality.0[..tiers.min(node.locality.0.len())]).or_default() += 1;
    }
    by_place.values().map(|count| voters.saturating_sub(1).div_euclid(2).min(*count)).sum::<usize>() >= voters
}
