//! What closing timestamps ahead saves and costs, or would, for each span of a database with `local_reads`. Each node counts its own transactions.

use std::collections::BTreeMap;
use std::time::Duration;

use meridian_replication::span_config::Wishes;
use meridian_storage::Key;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

/// The counts of one span.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadCounts {
    /// Plain reads by gateways outside the leaseholder's region, whoever answered them.
    pub remote_reads: u64,
    /// Commits that wrote there.
    pub commits: u64,
    /// Lock waits, retries, `SKIP LOCKED` reads, and locks of rows that had just been written.
    pub conflicts: u64,
    /// The round trips of the remote reads.
    pub saved: Duration,
    /// The leads of the commits.
    pub cost: Duration,
}

impl ReadCounts {
    /// Adds `other` to these.
    pub fn add(&mut self, other: &ReadCounts) {
        self.remote_reads = self.remote_reads.saturating_add(other.remote_reads);
        self.commits = self.commits.saturating_add(other.commits);
        self.conflicts = self.conflicts.saturating_add(other.conflicts);
        self.saved = self.saved.saturating_add(other.saved);
        self.cost = self.cost.saturating_add(other.cost);
    }
}

#[derive(Debug, Default)]
struct Entry {
    /// Since the node started.
    total: ReadCounts,
    /// Since [`SpanCounts::take_recent`].
    recent: ReadCounts,
}

/// The counts of this node, by the start of each span config.
#[derive(Debug, Default)]
pub(crate) struct SpanCounts(Mutex<BTreeMap<Key, Entry>>);

impl SpanCounts {
    /// Counts for the span of `key`, unless its `local_reads` is `off`.
    pub(crate) fn add(&self, wishes: &Wishes, key: &[u8], count: impl Fn(&mut ReadCounts)) {
        let Some((start, _)) = wishes.with_local_reads(key) else { return };
        let mut entries = self.0.lock();
        if !entries.contains_key(start) && entries.len().is_power_of_two() {
            // Tables are dropped.
            entries.retain(|start, _| wishes.with_local_reads(start).is_some());
        }
        let entry = entries.entry(start.clone()).or_default();
        count(&mut entry.total);
        count(&mut entry.recent);
    }

    pub(crate) fn totals(&self) -> Vec<(Key, ReadCounts)> {
        self.0.lock().iter().map(|(start, entry)| (start.clone(), entry.total)).collect()
    }

    /// What was counted since the last call.
    pub(crate) fn take_recent(&self) -> Vec<(Key, ReadCounts)> {
        let mut entries = self.0.lock();
        let used = entries.iter_mut().filter(|(_, entry)| entry.recent != ReadCounts::default());
        used.map(|(start, entry)| (start.clone(), std::mem::take(&mut entry.recent))).collect()
    }
}
