//! How many other members the cluster has, for metrics.

use super::Registry;
use crate::api::NodeId;
use crate::node_status::Health;

impl Registry {
    /// The number of other members, and how many of them are live. A removed node is not a member.
    pub fn peer_count(&self) -> (usize, usize) {
        let own = self.identity.get().map(|identity| identity.node);
        let peers: Vec<NodeId> = self.table.lock().records().filter(|r| !r.removed && Some(r.id) != own).map(|r| r.id).collect();
        (peers.len(), peers.iter().filter(|peer| self.health(**peer) == Health::Live).count())
    }
}
