//! Raft activity and leaderless ranges of one store, for metrics.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::{ReplicaHandle, Store};
use crate::api::RangeReplica as _;

/// A count that all workers of a store add to.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    pub(super) fn add(&self, count: usize) {
        if count > 0 {
            self.0.fetch_add(count as u64, Relaxed);
        }
    }

    /// The count since the store started.
    pub fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

/// Totals over all replicas of a store.
#[derive(Debug, Default)]
pub struct RaftCounters {
    /// Entries appended to the local logs.
    pub entries_appended: Counter,
    /// Committed entries handed over to be applied.
    pub entries_committed: Counter,
    /// Raft messages for other nodes, without snapshots.
    pub messages_sent: Counter,
    /// Raft messages from other nodes.
    pub messages_received: Counter,
}

impl Store {
    /// What Raft has done on this store.
    pub fn raft_counters(&self) -> &RaftCounters {
        &self.ctx.raft_counters
    }

    /// The local replicas that hold no lease and know of no live leader on another node.
    pub fn leaderless_ranges(&self) -> u64 {
        let has_leader = |handle: &ReplicaHandle| match handle.lease() {
            Ok(_) => true,
            Err(refusal) => refusal.leader.is_some_and(|leader| self.is_live(leader)),
        };
        let handles: Vec<_> = self.ctx.map.read().all().cloned().collect();
        handles.iter().filter(|handle| !has_leader(handle)).count() as u64
    }
}
