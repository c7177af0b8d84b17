//! Finds the groups of ranges that this gateway's transactions use together, so that placement can move each group as a whole.
//!
//! Two ranges are in one group if a chain of transactions connects them. Every two seconds the gateway tells each leaseholder how many requests the groups
//! of its ranges have had (`meridian_replication::allocator::demand`), and starts anew.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use meridian_replication::api::RangeId;
use meridian_storage::Version;

use crate::coordinator::Txn;

const REPORT_EVERY: Duration = Duration::from_secs(2);
/// A group with fewer requests in that time moves nothing.
const REQUESTS_MIN: u64 = 16;

/// A disjoint-set forest of ranges.
#[derive(Debug, Default)]
pub(crate) struct RangeGroups {
    parents: BTreeMap<RangeId, RangeId>,
    /// By the root of each group.
    requests: BTreeMap<RangeId, u64>,
}

impl RangeGroups {
    fn root(&mut self, range: RangeId) -> RangeId {
        let mut root = range;
        while let Some(parent) = self.parents.get(&root).filter(|parent| **parent != root) {
            root = *parent;
        }
        self.parents.insert(range, root);
        root
    }

    fn add(&mut self, ranges: &[RangeId], mut requests: u64) {
        let Some(root) = ranges.first().map(|first| self.root(*first)) else { return };
        for range in ranges {
            let other = self.root(*range);
            if other != root {
                self.parents.insert(other, root);
                requests += self.requests.remove(&other).unwrap_or(0);
            }
        }
        *self.requests.entry(root).or_default() += requests;
    }

    /// Each range with the requests of its group.
    fn sums(mut self) -> impl Iterator<Item = (RangeId, u64)> {
        let ranges: Vec<RangeId> = self.parents.keys().copied().collect();
        ranges.into_iter().filter_map(move |range| {
            let root = self.root(range);
            Some((range, *self.requests.get(&root)?))
        })
    }
}

impl Txn {
    /// Counts a transaction that has committed.
    pub(in crate::coordinator) fn note_range_group(&self) {
        let router = &self.gateway.router;
        let has_peers = || router.remote_requests.load(Ordering::Relaxed) > 0 && router.all_know(Version::SPILLED_WRITES);
        if self.touched.len() < 2 || self.background || !has_peers() {
            return;
        }
        let requests = self.stats.local_batches + self.stats.remote_batches;
        if let Some(origin) = self.origin {
            router.note_group_here(origin, &self.touched, requests);
        }
        let mut groups = self.gateway.range_groups.lock();
        let is_first = groups.parents.is_empty();
        groups.add(&self.touched, requests);
        if is_first {
            let gateway = self.gateway.clone();
            router.tasks.spawn(async move {
                tokio::time::sleep(REPORT_EVERY).await;
                let groups = std::mem::take(&mut *gateway.range_groups.lock());
                gateway.router.report_groups(groups.sums().filter(|(_, requests)| *requests >= REQUESTS_MIN));
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transactions_that_share_a_range_make_one_group() {
        let mut groups = RangeGroups::default();
        for (ranges, requests) in [([1, 2], 1), ([3, 4], 10), ([5, 6], 100), ([4, 2], 1000)] {
            groups.add(&ranges.map(RangeId), requests);
        }
        let sums: Vec<(u64, u64)> = groups.sums().map(|(range, requests)| (range.0, requests)).collect();
        assert_eq!(sums, [(1, 1011), (2, 1011), (3, 1011), (4, 1011), (5, 100), (6, 100)]);
    }
}
