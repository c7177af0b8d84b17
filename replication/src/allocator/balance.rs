//! Balance by bytes, free space and tables.
//!
//! A move for balance must lower one sum over all nodes: the squares of their replica counts, of their bytes in units of the mean range, and of
//! their replica counts for each table. So the three cannot undo each other's moves. Bytes weigh more as the disk fills.
//!
//! ```text
//!   available space   ──▶ less
//!   ├─ spare room ─┼─ only needed replicas come ─┼─ nearly full: replicas leave ─┼─ full: leases leave ─┤
//! ```

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};

use super::{Action, Candidate};
use crate::api::NodeId;
use crate::store_usage::{StoreUsage, TablePrefix};

/// Ranges count as at least this large on average, so that the bytes of a nearly empty cluster move nothing.
const MEAN_BYTES_MIN: f64 = (1 << 20) as f64;
/// A table is spread once a node has this many of its replicas, and [`TABLE_SLACK`] more than another.
const TABLE_REPLICAS_MIN: u32 = 4;
const TABLE_SLACK: f64 = 3.0;
/// Differences below this fraction are not worth a move.
const TOLERANCE: f64 = 0.05;

/// What a replica of one range adds to a store.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Footprint {
    pub bytes: u64,
    pub table: TablePrefix,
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

/// The usage of the stores that have reported it. Without any, only replicas are counted.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stores {
    by_node: BTreeMap<NodeId, StoreUsage>,
    mean_bytes: f64,
}

impl Stores {
    pub fn new(by_node: BTreeMap<NodeId, StoreUsage>, nodes: &[Candidate]) -> Self {
        let replicas: u64 = nodes.iter().filter(|node| by_node.contains_key(&node.id)).map(|node| node.load.replicas).sum();
        let bytes: f64 = by_node.values().map(|usage| usage.bytes as f64).sum();
        Stores { mean_bytes: (bytes / replicas.max(1) as f64).max(MEAN_BYTES_MIN), by_node }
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
        self.test_space(node, |available, reserve, capacity| available <= (reserve / 2).max(capacity / 20)).unwrap_or(false)
    }

    /// Whether the node refuses writes, or soon will.
    pub(super) fn is_full(&self, node: NodeId) -> bool {
        self.test_space(node, |available, reserve, _| available <= reserve / 4).unwrap_or(false)
    }

    /// What a node's bytes and its share of the table add to its replica count, when a place for the range is chosen.
    pub(super) fn weight(&self, node: NodeId, range: Footprint) -> f64 {
        let Some(usage) = self.by_node.get(&node) else { return 0.0 };
        self.per_byte(range) * cost(usage, 0.0) + f64::from(usage.replicas_of(range.table).unwrap_or(0))
    }

    fn per_byte(&self, range: Footprint) -> f64 {
        range.bytes as f64 / self.mean_bytes.powi(2)
    }

    /// Adds bytes and tables to `counted`, the imbalance of replica counts, for a move of the range.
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
        counted
    }

    /// Accounts for an action that is about to be carried out.
    pub fn foresee(&mut self, action: Action, range: Footprint) {
        let (add, remove) = action.changed_nodes();
        for (node, sign) in [(add, 1), (remove, -1)] {
            if let Some(usage) = node.and_then(|node| self.by_node.get_mut(&node)) {
                usage.adjust(range.table, range.bytes, sign);
            }
        }
    }

    /// Hashes what decisions depend on, so coarsely that a few writes change nothing.
    pub fn hash_coarsely(&self, hasher: &mut impl Hasher) {
        let magnitude = |bytes: u64| ((bytes as f64).max(MEAN_BYTES_MIN).log2() * 16.0) as u32;
        for (node, usage) in &self.by_node {
            let limits = (self.has_spare_room(*node, Footprint::default()), self.is_nearly_full(*node), self.is_full(*node));
            (node, magnitude(usage.bytes), usage.available.map(magnitude), limits).hash(hasher);
        }
    }
}

/// The bytes of a store after it has grown by `change`, weighted by how full its disk is then.
fn cost(usage: &StoreUsage, change: f64) -> f64 {
    let bytes = (usage.bytes as f64 + change).max(0.0);
    usage.available.map_or(bytes, |available| bytes * (1.0 + bytes / (available as f64 - change).max(1.0)))
}
