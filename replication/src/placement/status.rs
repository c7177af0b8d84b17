//! Counts the ranges that are not placed as they should be.

use std::sync::Arc;

use crate::allocator::fit::{Misfit, Wanted};
use crate::allocator::{Candidate, Policy};
use crate::api::{Locality, NodeId, RangeDescriptor, ReplicaRole};
use crate::registry::Health;
use crate::span_config::Wishes;

/// The ranges whose lease this node holds, counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PlacementStatus {
    /// All of them.
    pub ranges: u64,
    /// With fewer live voters than wanted.
    pub under_replicated: u64,
    /// With more voters than wanted.
    pub over_replicated: u64,
    /// With a voter on a node that is not live.
    pub impaired: u64,
    /// In the middle of a change: a learner or a joint configuration.
    pub changing: u64,
    /// With replicas, or the lease, elsewhere than a table wants them.
    pub misplaced: u64,
}

impl PlacementStatus {
    /// The status of these ranges, whose lease `us` holds.
    pub fn of(ranges: &[Arc<RangeDescriptor>], nodes: &[Candidate], policy: &Policy, wishes: &Wishes, us: NodeId) -> Self {
        let mut status = PlacementStatus { ranges: ranges.len() as u64, ..Default::default() };
        let live = |node: NodeId| nodes.iter().any(|candidate| candidate.id == node && candidate.health == Health::Live);
        for range in ranges {
            let wanted = Wanted::new(policy, wishes.at(&range.span.start));
            let voters = || range.replicas.iter().filter(|replica| replica.role == ReplicaRole::Voter);
            let live_voters = voters().filter(|replica| live(replica.node)).count();
            status.under_replicated += u64::from(live_voters < wanted.voters());
            status.over_replicated += u64::from(voters().count() > wanted.voters());
            status.impaired += u64::from(live_voters < voters().count());
            status.changing += u64::from(range.replicas.iter().any(|replica| !replica.role.stands()));
            status.misplaced += u64::from(is_misplaced(range, nodes, &wanted, us));
        }
        status
    }
}

/// Whether replicas or the lease of a range stand elsewhere than wanted, or some are missing there.
fn is_misplaced(range: &RangeDescriptor, nodes: &[Candidate], wanted: &Wanted<'_>, us: NodeId) -> bool {
    let holders = |role: ReplicaRole| {
        let of_role = range.replicas.iter().filter(move |replica| replica.role == role);
        of_role.filter_map(|replica| nodes.iter().find(|node| node.id == replica.node)).collect::<Vec<&Candidate>>()
    };
    let (voters, silent) = (holders(ReplicaRole::Voter), holders(ReplicaRole::NonVoter));
    let at: Vec<&Locality> = voters.iter().map(|node| &node.locality).collect();
    let beside: Vec<&Locality> = silent.iter().map(|node| &node.locality).collect();
    let lease = voters.iter().zip(wanted.lease_places(&at)).any(|(node, wanted)| node.id == us && !wanted);
    lease || silent.len() < wanted.others() || wanted.misfit(&at, &beside) != Misfit::default()
}
