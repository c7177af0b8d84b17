//! Tells placement of the groups of ranges that transactions use together (`coordinator::distance::range_groups`).

use std::collections::BTreeMap;

use meridian_replication::api::{NodeId, RangeId};

use super::Router;
use crate::request::Envelope;

impl Router {
    /// Reports to the leaseholders of ranges how many requests this gateway has sent to the group of each.
    pub(crate) fn report_groups(&self, groups: impl Iterator<Item = (RangeId, u64)>) {
        let mut by_node: BTreeMap<NodeId, Vec<(RangeId, u64)>> = BTreeMap::new();
        for (range, requests) in groups {
            let leaseholder = self.leaseholders.by_id(range).map(|_| self.node).or_else(|| self.cache.read().target_of(range));
            leaseholder.into_iter().for_each(|node| by_node.entry(node).or_default().push((range, requests)));
        }
        for (node, requests) in by_node {
            match node == self.node {
                true => self.host.note_group_requests(node, &requests),
                false => self.tell_node(node, &Envelope::GroupRequests { gateway: self.node, requests }),
            }
        }
    }

    /// Counts the requests of one transaction of `gateway` for those of its ranges that this node leads.
    pub(crate) fn note_group_here(&self, gateway: NodeId, ranges: &[RangeId], requests: u64) {
        self.host.note_group_requests(gateway, &ranges.iter().map(|range| (*range, requests)).collect::<Vec<_>>());
    }
}
