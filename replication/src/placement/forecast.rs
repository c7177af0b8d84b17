//! The loads of all nodes as they will be once the steps that this node has decided on are done.

use std::hash::{Hash as _, Hasher as _};
use std::sync::Arc;

use super::steps::{Planned, Step};
use crate::allocator::balance::Stores;
use crate::allocator::{Action, Candidate, ClusterView, Policy};
use crate::api::{NodeId, RangeDescriptor};
use crate::copysets::Copysets;

pub(super) struct Forecast {
    pub nodes: Vec<Candidate>,
    pub stores: Stores,
    pub copysets: Arc<Copysets>,
    pub localities: Vec<NodeId>,
    pub us: NodeId,
}

impl Forecast {
    pub fn view<'a>(&'a self, policy: &'a Policy) -> ClusterView<'a> {
        ClusterView {
            nodes: &self.nodes,
            stores: &self.stores,
            copysets: &self.copysets,
            localities: &self.localities,
            policy,
            us: self.us,
        }
    }

    /// The nodes of this one's copyset, or all: those that act on the same imbalances.
    pub fn peers(&self) -> Vec<Candidate> {
        let own = self.copysets.of(self.us);
        self.nodes.iter().filter(|node| own.is_none() || self.copysets.of(node.id) == own).cloned().collect()
    }

    /// Accounts for a step on a range that is asked for so many `requests` a second.
    pub(crate) fn foresee(&mut self, planned: &Planned, requests: u64) {
        let Step::Place(action) = planned.step else { return };
        self.stores.foresee(action, planned.footprint, self.us);
        let (add, remove) = action.changed_nodes();
        for node in &mut self.nodes {
            node.load.replicas = (node.load.replicas + u64::from(add == Some(node.id))).saturating_sub((remove == Some(node.id)).into());
            match action {
                Action::TransferLease { to, .. } if to == node.id => {
                    (node.load.leases, node.requests) = (node.load.leases + 1, node.requests + requests)
                }
                Action::TransferLease { .. } if self.us == node.id => {
                    (node.load.leases, node.requests) = (node.load.leases.saturating_sub(1), node.requests.saturating_sub(requests));
                }
                _ => {}
            }
        }
    }

    /// Differs (but for a collision, which the next change of anything ends) when anything that decisions depend on does.
    pub fn signature(&self, ranges: &[Arc<RangeDescriptor>]) -> u64 {
        let mut hasher = rustc_hash::FxHasher::default();
        for range in ranges {
            (range.id, range.generation, range.replicas.len()).hash(&mut hasher);
        }
        for node in &self.nodes {
            // Requests always change a little: only their size counts here.
            let busy = (node.requests / 1000).checked_ilog2();
            (node.id, node.health as u8, node.duty, busy, node.load.replicas, node.load.leases, &node.locality).hash(&mut hasher);
        }
        self.stores.hash_coarsely(&mut hasher);
        self.copysets.sets().hash(&mut hasher);
        hasher.finish()
    }
}
