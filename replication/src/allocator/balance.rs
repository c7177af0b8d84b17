//! Balance by bytes, free space, tables and indexes.
//!
//! A move for balance must lower one sum over all nodes: the squares of their replica counts, of their bytes in units of the mean range, and of
//! their replica counts for each table and index. So these cannot undo each other's moves. Bytes weigh more as the disk fills.
//!
//! ```text
//!   available space   ──▶ less
//!   ├─ spare room ─┼─ only needed replicas come ─┼─ nearly full: replicas leave ─┼─ full: leases leave ─┤
//! ```
//!
//! A lease that moves for balance must lower a second sum: half the squares of the nodes' burdens, plus a cost for each lease that a node holds of
//! an index beyond its share. Within the share only the burdens count, so that hot ranges of one index can still be parted.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};

use super::{Action, Candidate};
use crate::api::NodeId;
use crate::store_usage::{IndexPrefix, StoreUsage, TablePrefix, index_of, table_of};

/// Ranges count as at least this large on average, so that the bytes of a nearly empty cluster move nothing.
const MEAN_BYTES_MIN: f64 = (1 << 20) as f64;
/// A table is spread once a node has this many of its replicas, and [`TABLE_SLACK`] more than another.
const TABLE_REPLICAS_MIN: u32 = 4;
const TABLE_SLACK: f64 = 3.0;
/// An index with fewer ranges is not spread by itself.
const INDEX_RANGES_MIN: u32 = 8;
/// A node's share of an index's leases, as a multiple of the mean. It is rounded up, and at least [`SHARE_MIN`].
const SHARE_OF_MEAN: f64 = 1.25;
const SHARE_MIN: u32 = 2;
/// The cost of a lease beyond the share. It outweighs the differences in burden that balance tolerates.
const EXCESS_COST: i64 = 1024;
/// Each further one costs this much more. That evens out nodes that all exceed the share, as under a lease preference.
const EXCESS_COST_STEP: i64 = 4;
/// Differences below this fraction are not worth a move.
const TOLERANCE: f64 = 0.05;

/// What a replica of one range adds to a store.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Footprint {
    pub bytes: u64,
    pub table: TablePrefix,
    pub index: IndexPrefix,
}

impl Footprint {
    /// The footprint of the range that begins at `start`.
    pub fn new(start: &[u8], bytes: u64) -> Self {
        Footprint { bytes, table: table_of(start), index: index_of(start) }
    }
}

/// The reported replicas of an index in the whole cluster.
#[derive(Clone, Copy, Debug, Default)]
struct IndexTotal {
    replicas: u32,
    stores: u32,
}

/// The difference between two nodes, in replicas.
#[derive(Clone, Copy, Debug)]
pub(super) struct Imbalance {
    pub difference: f64,
    /// The least difference that is worth a move.
    pub threshold: f64,
    /// How much one move changes each of the two nodes.
    pub step: f64,
}

impl std::ops::AddAssign for Imbalance {
    fn add_assign(&mut self, other: Imbalance) {
        self.difference += other.difference;
        self.threshold += other.threshold;
        self.step += other.step;
    }
}

/// The usage of the stores that have reported it. Without any, only replicas are counted.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stores {
    by_node: BTreeMap<NodeId, StoreUsage>,
    mean_bytes: f64,
    indexes: BTreeMap<IndexPrefix, IndexTotal>,
}

impl Stores {
    pub fn new(by_node: BTreeMap<NodeId, StoreUsage>, nodes: &[Candidate]) -> Self {
        let replicas: u64 = nodes.iter().filter(|node| by_node.contains_key(&node.id)).map(|node| node.load.replicas).sum();
        let bytes: f64 = by_node.values().map(|usage| usage.bytes as f64).sum();
        let mut indexes = BTreeMap::<IndexPrefix, IndexTotal>::new();
        for (index, usage) in by_node.values().flat_map(StoreUsage::indexes) {
            let total = indexes.entry(*index).or_default();
            *total = IndexTotal { replicas: total.replicas.saturating_add(usage.replicas), stores: total.stores + 1 };
        }
        Stores { mean_bytes: (bytes / replicas.max(1) as f64).max(MEAN_BYTES_MIN), by_node, indexes }
    }

    /// Applies `test` to a node's available bytes, its reserve, and the most that it can hold. `None` without a known limit.
    fn test_space(&self, node: NodeId, test: impl Fn(u64, u64, u64) -> bool) -> Option<bool> {
        let usage = self.by_node.get(&node)?;
        usage.available.map(|available| test(available, usage.reserve, usage.bytes.saturating_add(available)))
    }

    /// Whether the replica fits on the node at all.
    pub(super) fn fits(&self, node: NodeId, range: Footprint) -> bool {
        self.test_space(node, |available, _, _| available > range.bytes).unwrap_or(true)
    }

    /// Whether the node takes a replica that could also stay where it is. One that has not reported yet may be full.
    pub(super) fn has_spare_room(&self, node: NodeId, range: Footprint) -> bool {
        let is_spare = |available: u64, reserve: u64, capacity: u64| available.saturating_sub(range.bytes) > reserve.max(capacity / 10);
        self.test_space(node, is_spare).unwrap_or(self.by_node.is_empty() || self.by_node.contains_key(&node))
    }

    pub(super) fn is_nearly_full(&self, node: NodeId) -> bool {
        self.by_node.get(&node).is_some_and(StoreUsage::is_nearly_full)
    }

    /// Whether the node refuses writes, or soon will.
    pub(super) fn is_full(&self, node: NodeId) -> bool {
        self.test_space(node, |available, reserve, _| available <= reserve / 4).unwrap_or(false)
    }

    /// What a node's bytes and its share of the table and the index add to its replica count, when a place for the range is chosen.
    pub(super) fn weight(&self, node: NodeId, range: Footprint) -> f64 {
        let Some(usage) = self.by_node.get(&node) else { return 0.0 };
        let of_index = usage.index(range.index).map(|index| index.replicas).filter(|replicas| *replicas >= INDEX_RANGES_MIN);
        self.per_byte(range) * cost(usage, 0.0) + f64::from(usage.replicas_of(range.table).unwrap_or(0)) + f64::from(of_index.unwrap_or(0))
    }

    fn per_byte(&self, range: Footprint) -> f64 {
        range.bytes as f64 / self.mean_bytes.powi(2)
    }

    /// Adds bytes, tables and indexes to `counted`, the imbalance of replica counts, for a move of the range.
    pub(super) fn imbalance(&self, (from, to): (NodeId, NodeId), range: Footprint, mut counted: Imbalance) -> Imbalance {
        let Some((from, to)) = self.by_node.get(&from).zip(self.by_node.get(&to)) else { return counted };
        // The costs halfway through the move are the same for the move back, so at most one of the two is worth it.
        let (bytes, per_byte) = (range.bytes as f64, self.per_byte(range));
        let (here, there) = (cost(from, -bytes / 2.0), cost(to, bytes / 2.0));
        counted.difference += per_byte * (here - there);
        counted.threshold += per_byte * bytes.max(there * TOLERANCE);
        counted.step += per_byte * bytes;
        let replicas = from.replicas_of(range.table).zip(to.replicas_of(range.table));
        if let Some((here, there)) = replicas.filter(|(here, there)| *here.max(there) >= TABLE_REPLICAS_MIN) {
            counted.difference += f64::from(here) - f64::from(there);
            counted.threshold += TABLE_SLACK.max(f64::from(there) * TOLERANCE);
            counted.step += 1.0;
        }
        // An evenly spread table may still have each index on few nodes, and then its leases have nowhere to go.
        let replicas = from.index(range.index).zip(to.index(range.index)).map(|(here, there)| (here.replicas, there.replicas));
        if let Some((here, there)) = replicas.filter(|(here, there)| *here.max(there) >= INDEX_RANGES_MIN) {
            counted.difference += f64::from(here) - f64::from(there);
            counted.threshold += (f64::from(there) * TOLERANCE).max(1.0);
            counted.step += 1.0;
        }
        counted
    }

    /// How much the cost of excess leases falls if the lease of a range with `replicas` replicas moves. Negative if it rises.
    pub(super) fn lease_relief(&self, (from, to): (NodeId, NodeId), range: Footprint, replicas: usize) -> i64 {
        let Some(total) = self.indexes.get(&range.index) else { return 0 };
        let ranges = f64::from(total.replicas) / replicas.max(1) as f64;
        if ranges < f64::from(INDEX_RANGES_MIN) {
            return 0;
        }
        let share = ((ranges * SHARE_OF_MEAN / f64::from(total.stores)).ceil() as u32).max(SHARE_MIN);
        let cost_of_last = |node: NodeId, added: u32| {
            let leases = self.by_node.get(&node).and_then(|usage| usage.index(range.index)).map_or(0, |index| index.leases);
            let excess = i64::from(leases) + i64::from(added) - i64::from(share);
            if excess > 0 { EXCESS_COST + EXCESS_COST_STEP * excess } else { 0 }
        };
        cost_of_last(from, 0) - cost_of_last(to, 1)
    }

    /// Accounts for an action that the leaseholder `us` is about to carry out.
    pub(crate) fn foresee(&mut self, action: Action, range: Footprint, us: NodeId) {
        if let Action::TransferLease { to, .. } = action {
            for (node, sign) in [(to, 1), (us, -1)] {
                if let Some(usage) = self.by_node.get_mut(&node) {
                    usage.adjust_leases(range.index, sign);
                }
            }
        }
        let (add, remove) = action.changed_nodes();
        for (node, sign) in [(add, 1), (remove, -1)] {
            if let Some(usage) = node.and_then(|node| self.by_node.get_mut(&node)) {
                usage.adjust(range.table, range.index, range.bytes, sign);
            }
        }
    }

    /// Hashes what decisions depend on, so coarsely that a few writes change nothing.
    pub(crate) fn hash_coarsely(&self, hasher: &mut impl Hasher) {
        let magnitude = |bytes: u64| ((bytes as f64).max(MEAN_BYTES_MIN).log2() * 16.0) as u32;
        for (node, usage) in &self.by_node {
            let limits = (self.has_spare_room(*node, Footprint::default()), self.is_nearly_full(*node), self.is_full(*node));
            (node, magnitude(usage.bytes), usage.available.map(magnitude), limits).hash(hasher);
            for (index, held) in usage.indexes() {
                // A lease can only move if its range has two replicas.
                if self.indexes.get(index).is_some_and(|total| total.replicas >= 2 * INDEX_RANGES_MIN) {
                    (index, held).hash(hasher);
                }
            }
        }
    }
}

/// The bytes of a store after it has grown by `change`, weighted by how full its disk is then.
fn cost(usage: &StoreUsage, change: f64) -> f64 {
    let bytes = (usage.bytes as f64 + change).max(0.0);
    usage.available.map_or(bytes, |available| bytes * (1.0 + bytes / (available as f64 - change).max(1.0)))
}
