//! Reports the reads that followers on this node have served, by gateway, so that placement can move those replicas to their readers
//! (`meridian_replication::allocator::readers`).
//!
//! The follower reports, because a gateway that only reads at followers learns of no split and of no move of a lease. The read that ends an interval
//! sends the report, so an idle node sends nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use meridian_replication::api::{FollowerReads, NodeId, RangeId};
use meridian_storage::Version;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::Router;
use crate::attempt::{self, NOBODY};
use crate::request::{Envelope, Header};

const REPORT_EVERY: Duration = Duration::from_secs(2);

#[derive(Debug)]
struct Interval {
    began: Instant,
    reads: FollowerReads,
}

/// The reads that are not reported yet.
#[derive(Debug, Default)]
pub(super) struct UnreportedReads(Mutex<Option<Interval>>);

impl UnreportedReads {
    /// Counts a read. Returns the interval if it is over.
    fn count(&self, range: RangeId, gateway: NodeId) -> Option<Interval> {
        let (mut current, now) = (self.0.lock(), Instant::now());
        let interval = current.get_or_insert_with(|| Interval { began: now, reads: FollowerReads::new() });
        *interval.reads.entry((range, gateway)).or_default() += 1;
        current.take_if(|interval| now >= interval.began + REPORT_EVERY)
    }
}

impl Router {
    /// Counts a transaction's read that the replica on this node has served.
    pub(super) fn note_follower_read(&self, range: RangeId, header: &Header) {
        if header.attempt == NOBODY {
            return;
        }
        let Some(interval) = self.unreported_reads.count(range, attempt::coordinator(header.attempt)) else { return };
        if !self.all_know(Version::LOCAL_READS) || self.neighbours().is_empty() {
            return;
        }
        let mut reports: BTreeMap<(NodeId, NodeId), Vec<(RangeId, u64)>> = BTreeMap::new();
        for ((range, gateway), count) in interval.reads {
            if let Some(leader) = self.host.replica(range).and_then(|replica| replica.leader()).filter(|leader| self.links.is_far(*leader))
            {
                reports.entry((leader, gateway)).or_default().push((range, count));
            }
        }
        for ((leader, gateway), reads) in reports {
            self.tell_node(leader, &Envelope::FollowerReads { gateway, reads });
        }
    }
}
