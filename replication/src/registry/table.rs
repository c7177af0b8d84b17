//! What one node knows of the others: pure state, merged from gossip, ranges and calls in any order to the same result.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::overlay::Status;
use super::records::{Knowledge, NODES_MAX, NodeRecord};
use crate::api::{NodeId, RangeDescriptor};
use crate::node_status::{Duty, Health, NodeLoad};
use crate::store_usage::StoreUsage;

#[derive(Debug)]
struct Entry {
    record: NodeRecord,
    load: NodeLoad,
    /// Requests a second that it answers as leaseholder.
    requests: u64,
    usage: Option<StoreUsage>,
    duty: Duty,
    /// When it was last heard, or first heard of: a node that just started gives everybody the time to speak up.
    heard: Instant,
    /// It has spoken itself since this node started.
    spoke: bool,
    /// Whether the overlay leads to it, and when it last did.
    is_reachable: bool,
    reached: Instant,
    /// The version of the status that `load`, `requests` and `usage` were last taken from.
    status_version: (u64, u64),
}

/// The nodes and the first range.
#[derive(Debug, Default)]
pub(super) struct Table {
    entries: BTreeMap<NodeId, Entry>,
    first_range: Option<Arc<RangeDescriptor>>,
    /// Raised when records or the first range change.
    version: u64,
    /// Of the records. Every heartbeat needs it.
    digest: OnceCell<u64>,
}

impl Table {
    pub fn version(&self) -> u64 {
        self.version
    }

    pub fn first_range(&self) -> Option<Arc<RangeDescriptor>> {
        self.first_range.clone()
    }

    pub fn record(&self, node: NodeId) -> Option<&NodeRecord> {
        self.entries.get(&node).map(|entry| &entry.record)
    }

    pub fn records(&self) -> impl Iterator<Item = &NodeRecord> {
        self.entries.values().map(|entry| &entry.record)
    }

    pub fn load(&self, node: NodeId) -> NodeLoad {
        self.entries.get(&node).map(|entry| entry.load).unwrap_or_default()
    }

    /// Requests a second that a node answers as leaseholder.
    pub fn requests(&self, node: NodeId) -> u64 {
        self.entries.get(&node).map_or(0, |entry| entry.requests)
    }

    /// What the stores of all members last reported.
    pub fn usages(&self) -> BTreeMap<NodeId, StoreUsage> {
        let members = self.entries.iter().filter(|(_, entry)| !entry.record.removed);
        members.filter_map(|(node, entry)| Some((*node, entry.usage.clone()?))).collect()
    }

    pub fn usage(&self, node: NodeId) -> Option<StoreUsage> {
        self.entries.get(&node)?.usage.clone()
    }

    pub(crate) fn set_usage(&mut self, node: NodeId, usage: Option<StoreUsage>) {
        if let Some(entry) = self.entries.get_mut(&node) {
            entry.usage = usage;
        }
    }

    /// What an operator wants of a node.
    pub fn duty(&self, node: NodeId) -> Duty {
        self.entries.get(&node).map(|entry| entry.duty).unwrap_or_default()
    }

    /// Takes in what an operator wants of a node. `true` if it was news.
    pub(crate) fn set_duty(&mut self, node: NodeId, duty: Duty) -> bool {
        self.entries.get_mut(&node).is_some_and(|entry| std::mem::replace(&mut entry.duty, duty) != duty)
    }

    /// Takes in a record if it is newer. `true` if it was. That a node was removed is never forgotten.
    pub(crate) fn merge_record(&mut self, mut record: NodeRecord, now: Instant) -> bool {
        let full = self.entries.len() >= NODES_MAX;
        match self.entries.get_mut(&record.id) {
            None if full => return false,
            None => {
                let (load, requests, usage, duty, status_version) = Default::default();
                let entry = Entry {
                    record,
                    load,
                    requests,
                    usage,
                    duty,
                    heard: now,
                    spoke: false,
                    is_reachable: false,
                    reached: now,
                    status_version,
                };
                self.entries.insert(entry.record.id, entry);
            }
            Some(entry) => {
                let newer = record.incarnation > entry.record.incarnation;
                let removed = record.removed || entry.record.removed;
                if !newer && removed == entry.record.removed {
                    return false;
                }
                if !newer {
                    record = entry.record.clone();
                }
                entry.record = NodeRecord { removed, ..record };
            }
        }
        self.version += 1;
        self.digest.take();
        true
    }

    /// Takes in a descriptor of the first range if it is newer.
    pub(crate) fn merge_first_range(&mut self, descriptor: &RangeDescriptor) -> bool {
        let newer =
            descriptor.span.start.is_empty() && self.first_range.as_ref().is_none_or(|known| known.generation < descriptor.generation);
        if newer {
            self.first_range = Some(Arc::new(descriptor.clone()));
            self.version += 1;
        }
        newer
    }

    /// A node has spoken.
    pub fn heard(&mut self, node: NodeId, load: NodeLoad, requests: u64, now: Instant) {
        if let Some(entry) = self.entries.get_mut(&node) {
            (entry.heard, entry.load, entry.requests, entry.spoke) = (now, load, requests, true);
        }
    }

    /// Takes in the nodes that the overlay leads to now.
    pub(crate) fn set_reachable(&mut self, reachable: &BTreeMap<NodeId, Option<&Status>>, now: Instant) {
        for (node, entry) in &mut self.entries {
            let found = reachable.get(node);
            entry.is_reachable = found.is_some();
            let Some(status) = found else { continue };
            entry.reached = now;
            if let Some(Status { version, load, .. }) = status.filter(|status| status.version != entry.status_version) {
                (entry.status_version, entry.load, entry.requests, entry.usage) = (*version, load.held, load.requests, load.usage.clone());
            }
        }
    }

    /// The nodes that were not removed.
    pub fn members(&self) -> impl Iterator<Item = NodeId> {
        self.records().filter(|record| !record.removed).map(|record| record.id)
    }

    /// The number of records.
    pub fn count(&self) -> usize {
        self.entries.len()
    }

    /// How a node does. One that is not known at all is dead.
    pub fn health(&self, node: NodeId, now: Instant, live_window: Duration, dead_after: Duration) -> Health {
        let Some(entry) = self.entries.get(&node) else { return Health::Dead };
        let is_heard = entry.spoke && now.saturating_duration_since(entry.heard) < live_window;
        match now.saturating_duration_since(entry.heard.max(entry.reached)) {
            _ if entry.record.removed => Health::Dead,
            silent if silent >= dead_after => Health::Dead,
            _ if is_heard || entry.is_reachable => Health::Live,
            _ => Health::Suspect,
        }
    }

    /// All that can be passed on.
    pub(crate) fn knowledge(&self) -> Knowledge {
        Knowledge { records: self.records().cloned().collect(), first_range: self.first_range.as_deref().cloned() }
    }

    /// Equal for tables with the same records.
    pub fn digest(&self) -> u64 {
        *self.digest.get_or_init(|| self.compute_digest())
    }

    fn compute_digest(&self) -> u64 {
        self.records().fold(0xcbf2_9ce4_8422_2325, |hash, record| {
            [u64::from(record.id.0), record.incarnation, u64::from(record.removed)]
                .iter()
                .fold(hash, |hash, part| (hash ^ part).wrapping_mul(0x0000_0100_0000_01b3).rotate_left(23))
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::api::Locality;
    use crate::registry::Addresses;

    fn record(id: u32, incarnation: u64, removed: bool) -> NodeRecord {
        let addresses = Addresses { rpc: format!("h{id}:{incarnation}"), ..Default::default() };
        NodeRecord { id: NodeId(id), addresses, locality: Locality::default(), incarnation, removed }
    }

    proptest! {
        /// Gossip comes in any order, repeated: the outcome is the same.
        #[test]
        fn merging_is_commutative_and_idempotent(
            news in proptest::collection::vec((0..4_u32, 0..4_u64, any::<bool>()), 0..12), order in any::<prop::sample::Index>(),
        ) {
            let now = Instant::now();
            let mut forward = Table::default();
            let mut other = Table::default();
            for (id, incarnation, removed) in &news {
                forward.merge_record(record(*id, *incarnation, *removed), now);
            }
            for (id, incarnation, removed) in news.iter().skip(order.index(news.len().max(1))).chain(news.iter().rev()) {
                other.merge_record(record(*id, *incarnation, *removed), now);
            }
            prop_assert_eq!(forward.knowledge(), other.knowledge());
            prop_assert_eq!(forward.digest(), other.digest());
        }
    }

    #[test]
    fn health_goes_from_live_to_dead() {
        let mut table = Table::default();
        let start = Instant::now();
        let health = |table: &Table, after: u64| {
            let at = start + Duration::from_secs(after);
            table.health(NodeId(1), at, Duration::from_secs(3), Duration::from_secs(10))
        };
        assert_eq!(health(&table, 0), Health::Dead, "unknown");
        table.merge_record(record(1, 1, false), start);
        assert_eq!(health(&table, 0), Health::Suspect, "only heard of");
        assert_eq!(health(&table, 10), Health::Dead);
        table.heard(NodeId(1), NodeLoad::default(), 0, start + Duration::from_secs(1));
        assert_eq!(
            [1, 3, 4, 10, 11].map(|t| health(&table, t)),
            [Health::Live, Health::Live, Health::Suspect, Health::Suspect, Health::Dead]
        );
        table.merge_record(record(1, 1, true), start);
        assert_eq!(health(&table, 1), Health::Dead, "removed");
    }
}
