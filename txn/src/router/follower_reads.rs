//! Reports the reads that followers in this region have served for this gateway, so that placement can move those replicas here
//! (`meridian_replication::allocator::readers`).
//!
//! The read that ends an interval sends the report, so an idle gateway sends nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use meridian_replication::api::{NodeId, RangeId};
use meridian_storage::Version;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{Route, Router, Target};
use crate::request::Envelope;

const REPORT_EVERY: Duration = Duration::from_secs(2);

#[derive(Debug)]
struct Interval {
    began: Instant,
    /// By leaseholder and range.
    reads: BTreeMap<NodeId, BTreeMap<RangeId, u64>>,
}

/// The reads that are not reported yet.
#[derive(Debug, Default)]
pub(super) struct UnreportedReads(Mutex<Option<Interval>>);

impl UnreportedReads {
    /// Counts a read. Returns the interval if it is over.
    fn count(&self, range: RangeId, leader: NodeId) -> Option<Interval> {
        let (mut current, now) = (self.0.lock(), Instant::now());
        let interval = current.get_or_insert_with(|| Interval { began: now, reads: BTreeMap::new() });
        *interval.reads.entry(leader).or_default().entry(range).or_default() += 1;
        current.take_if(|interval| now >= interval.began + REPORT_EVERY)
    }
}

impl Router {
    /// Counts a read that a replica on this node or in its region has served in place of the leaseholder of `route`.
    pub(crate) fn note_follower_read(&self, route: &Route) {
        if let Target::Remote(leader) = route.target {
            self.count_follower_read(route.range, leader);
        }
    }

    pub(super) fn count_follower_read(&self, range: RangeId, leader: NodeId) {
        if !self.links.is_far(leader) {
            return;
        }
        let Some(interval) = self.unreported_reads.count(range, leader) else { return };
        if self.all_know(Version::LOCAL_READS) && !self.neighbours().is_empty() {
            for (leader, reads) in interval.reads {
                self.tell_node(leader, &Envelope::FollowerReads { gateway: self.node, reads: reads.into_iter().collect() });
            }
        }
    }
}
