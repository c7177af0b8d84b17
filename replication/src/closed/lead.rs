//! How far ahead of the present a range must close timestamps for its replicas to read the present.
//!
//! ```text
//!   lead = round trip of the quorum + delay to the farthest replica + interval of updates + margin
//! ```
//! A liveness message carries its sender's `earliest`. The receiver subtracts that from its own `latest`, and reports the result in its next
//! message. So a *delay* includes the errors of both clocks.
//!
//! The lead decides only who waits. No read is wrong if it is too short: the replica waits, or asks the leaseholder.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use meridian_clock::{ClockInterval, Timestamp};
use parking_lot::Mutex;
use smallvec::SmallVec;
use tokio::time::Instant;

use crate::api::NodeId;

/// How far [`crate::span_config::Closing::Present`] trails the clock: a write that arrives within this time keeps its timestamp.
pub const PRESENT_LAG: Duration = Duration::from_millis(10);
/// A delay is the upper quartile of so many samples, so that a single late message slows no writer.
const SAMPLES: usize = 16;
/// A node that is silent for so long is cut off or down, and no lead covers it.
const SILENT_AFTER: Duration = Duration::from_secs(1);

/// The closed timestamp for a range that needs `lead`, and may have `lead_max` beyond the errors of the clocks.
pub fn ahead_target(now: ClockInterval, lead: Duration, lead_max: Duration) -> Timestamp {
    now.latest.plus(lead_max + now.latest.since(now.earliest)).min(now.earliest.plus(lead.min(Duration::from_secs(3600))))
}

#[derive(Debug)]
struct Link {
    samples: VecDeque<Duration>,
    /// From the peer to this node.
    incoming: Duration,
    /// From this node to the peer, as the peer reports it.
    outgoing: Duration,
    heard: Instant,
}

/// The delays between this node and its peers.
#[derive(Debug, Default)]
pub(crate) struct Delays(Mutex<BTreeMap<NodeId, Link>>);

impl Delays {
    /// A message from `peer` has taken `sample`, and reports `outgoing`.
    pub(crate) fn note(&self, peer: NodeId, sample: Duration, outgoing: Duration) {
        let (mut links, heard) = (self.0.lock(), Instant::now());
        let link = links.entry(peer).or_insert_with(|| Link { samples: VecDeque::new(), incoming: sample, outgoing, heard });
        link.samples.truncate(SAMPLES - 1);
        link.samples.push_front(sample);
        let mut sorted: SmallVec<[Duration; SAMPLES]> = link.samples.iter().copied().collect();
        sorted.sort_unstable();
        (link.incoming, link.outgoing, link.heard) = (sorted[(sorted.len() - 1) * 3 / 4], outgoing, heard);
    }

    /// What to report to `peer`.
    pub(crate) fn incoming(&self, peer: NodeId) -> Duration {
        self.0.lock().get(&peer).map_or(Duration::ZERO, |link| link.incoming)
    }

    /// The lead that each live one of `followers` needs. `voters`: the other voters of the range. `allowance`: the interval and the margin.
    pub(crate) fn leads(&self, voters: &[NodeId], followers: &[NodeId], allowance: Duration) -> SmallVec<[(NodeId, Duration); 4]> {
        let (links, now) = (self.0.lock(), Instant::now());
        let live = |node: &NodeId| links.get(node).filter(|link| now.saturating_duration_since(link.heard) < SILENT_AFTER);
        let mut round_trips: SmallVec<[Duration; 4]> = voters.iter().filter_map(live).map(|link| link.incoming + link.outgoing).collect();
        round_trips.sort_unstable();
        // The leader is one of the majority.
        let quorum = round_trips.into_iter().take(voters.len().div_ceil(2)).next_back().unwrap_or_default();
        followers.iter().filter_map(|node| Some((*node, quorum + live(node)?.outgoing + allowance))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    fn leads(delays: &Delays, voters: &[u32], followers: &[u32]) -> Vec<u128> {
        let nodes = |ids: &[u32]| ids.iter().copied().map(NodeId).collect::<Vec<_>>();
        delays.leads(&nodes(voters), &nodes(followers), 65 * MS).iter().map(|(_, lead)| lead.as_millis()).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn the_lead_covers_the_quorum_and_each_live_follower() {
        let delays = Delays::default();
        let hear = |peers: &[(u32, u32)]| peers.iter().for_each(|(node, ms)| delays.note(NodeId(*node), *ms * MS, *ms * MS));
        hear(&[(2, 1), (3, 1), (4, 37), (5, 95)]);
        assert_eq!(leads(&delays, &[2, 3], &[2, 4, 5]), [68, 104, 162]);
        assert_eq!(leads(&delays, &[4, 5], &[4, 5]), [176, 234]);
        assert_eq!(leads(&delays, &[], &[4]), [102]);
        tokio::time::advance(SILENT_AFTER).await;
        hear(&[(2, 1), (4, 37)]);
        assert_eq!(leads(&delays, &[2, 3], &[4, 5]), [104]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_few_late_messages_do_not_change_the_delay() {
        let delays = Delays::default();
        let hear = |count: usize, ms: u32| (0..count).for_each(|_| delays.note(NodeId(2), ms * MS, MS));
        hear(SAMPLES, 10);
        hear(3, 300);
        assert_eq!(delays.incoming(NodeId(2)), 10 * MS);
        hear(3, 300);
        assert_eq!(delays.incoming(NodeId(2)), 300 * MS);
    }
}
