//! Fails requests fast for ranges that have lost their quorum, for example with a region.
//!
//! The first request to such a range waits as usual, in case the nodes come back. After it has timed out, later requests fail at once and name the missing nodes:
//! an application must not fill all of its connections with waits for one region.

use std::time::Duration;

use meridian_replication::api::{NodeId, RangeId};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use tokio::time::Instant;

use super::{Router, UNREACHABLE_AFTER, voters};

/// A range that nobody has asked for so long may have been back meanwhile.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(30);
/// Ranges of which that is remembered; beyond that the list starts afresh.
const RANGES_MAX: usize = 10_000;

/// Ranges that have been asked in vain: since when, and when last.
#[derive(Debug, Default)]
pub(super) struct Lost(Mutex<FxHashMap<RangeId, (Instant, Instant)>>);

impl Lost {
    /// Notes one; answers for how long it has been so.
    fn note(&self, range: RangeId) -> Duration {
        let (now, mut lost) = (Instant::now(), self.0.lock());
        if lost.len() >= RANGES_MAX {
            lost.clear();
        }
        let (since, last) = lost.entry(range).or_insert((now, now));
        if last.elapsed() > FORGOTTEN_AFTER {
            *since = now;
        }
        *last = now;
        since.elapsed()
    }

    pub(super) fn forget(&self, range: RangeId) {
        self.0.lock().remove(&range);
    }
}

/// Why a range cannot answer.
pub(super) struct QuorumLoss {
    /// Which nodes are missing.
    pub words: String,
    /// It has been waited for long enough.
    pub for_long: bool,
}

impl Router {
    /// What is missing of the range of `key`, if too much is to elect a leader.
    pub(super) fn quorum_loss(&self, key: &[u8]) -> Option<QuorumLoss> {
        let here = self.host.replica_for_key(key).map(|replica| replica.descriptor());
        let descriptor = here.or_else(|| Some(self.cache.read().get(key)?.descriptor))?;
        let voters = voters(&descriptor);
        let place = |id: NodeId| match self.directory.node(id) {
            Some(node) if node.live || self.links.relay_to(id).is_some() => None,
            Some(node) => Some(format!("node {} in {}", id.0, node.locality.tier("region").unwrap_or("no region"))),
            None => Some(format!("node {}", id.0)),
        };
        let missing: Vec<String> = voters.iter().filter_map(|id| place(*id)).collect();
        if missing.is_empty() || (voters.len() - missing.len()) * 2 > voters.len() {
            self.lost.forget(descriptor.id);
            return None;
        }
        let for_long = self.lost.note(descriptor.id) >= UNREACHABLE_AFTER;
        let words =
            format!("{} of the {} nodes that vote on these rows do not answer: {}", missing.len(), voters.len(), missing.join(", "));
        Some(QuorumLoss { words, for_long })
    }
}
