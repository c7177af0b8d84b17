//! Holds back the removal of a replica until the node has read the span configurations again.
//!
//! Each node reads them every few seconds. A range may arrive from a leaseholder that has already added replicas for a newer configuration. A read that
//! begins after this node has seen the range's descriptor finds that configuration, or a later one.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::api::{RangeDescriptor, RangeId};

#[derive(Debug, Default)]
pub(super) struct RemovalGate {
    /// Reads run one at a time, and are numbered from 1.
    reads_begun: u64,
    last_applied: u64,
    /// The generation of each range that is to lose a replica, and the reads that had begun when it was first seen.
    pending: BTreeMap<RangeId, (u64, u64)>,
}

impl RemovalGate {
    pub(crate) fn begin_read(&mut self) {
        self.reads_begun += 1;
    }

    /// The latest read has succeeded, and decisions use its result. Returns whether a removal has waited for it.
    pub(crate) fn finish_read(&mut self) -> bool {
        let before = std::mem::replace(&mut self.last_applied, self.reads_begun);
        self.pending.values().any(|(_, seen)| (before..self.last_applied).contains(seen))
    }

    /// Whether `range` may lose a replica now. If not, it may after the next read.
    pub fn allows(&mut self, range: &RangeDescriptor) -> bool {
        let now = (range.generation, self.reads_begun);
        let seen = self.pending.entry(range.id).or_insert(now);
        if seen.0 != range.generation {
            *seen = now;
        }
        seen.1 < self.last_applied
    }

    /// Forgets all but `ranges`, which ascend by id.
    pub fn retain(&mut self, ranges: &[Arc<RangeDescriptor>]) {
        self.pending.retain(|id, _| ranges.binary_search_by_key(id, |range| range.id).is_ok());
    }
}
