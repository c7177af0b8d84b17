//! Up to which timestamp each range can be read without leaving this node's region. Stale reads choose their snapshot by that.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use meridian_clock::Timestamp;
use meridian_replication::api::{NodeId, RangeDescriptor};
use meridian_storage::{Span, Version};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::{NEARBY_FRESH, Router};
use crate::request::Envelope;

/// A node of the same region answers within this time, or its replicas do not count.
const NEIGHBOUR_TIMEOUT: Duration = Duration::from_millis(250);

/// Ranges with the latest timestamp at which each can be read, oldest first. It is `Timestamp::MAX` for a leaseholder.
type Readable = Arc<[(Span, Timestamp)]>;

/// The last survey of the region, and when it ended.
#[derive(Debug, Default)]
pub(super) struct RegionReplicas(Mutex<Option<(Instant, Readable)>>);

impl Router {
    /// Answers [`Envelope::ClosedTimestamps`].
    pub(super) fn closed_timestamps(&self) -> Vec<(RangeDescriptor, Timestamp)> {
        let replicas = self.host.replicas().into_iter();
        replicas
            .map(|replica| {
                (RangeDescriptor::clone(&replica.descriptor()), replica.lease().map_or(replica.closed_timestamp(), |_| Timestamp::MAX))
            })
            .collect()
    }

    /// See `Kv::readable_in_region`.
    pub(crate) async fn readable_in_region(&self) -> Readable {
        let mut last = self.region_replicas.0.lock().await;
        if let Some((_, ranges)) = last.as_ref().filter(|(at, _)| at.elapsed() < NEARBY_FRESH) {
            return ranges.clone();
        }
        let mut ranges = BTreeMap::<Span, Timestamp>::new();
        for (range, closed) in self.replicas_of_neighbours().await {
            // A read goes to the leaseholder if the region has it, and otherwise to any replica.
            let known = ranges.entry(range.span).or_insert(closed);
            *known = if closed.max(*known) == Timestamp::MAX { Timestamp::MAX } else { closed.min(*known) };
        }
        ranges.extend(self.closed_timestamps().into_iter().map(|(range, closed)| (range.span, closed)));
        let mut ranges: Vec<(Span, Timestamp)> = ranges.into_iter().collect();
        ranges.sort_by_key(|(_, closed)| *closed);
        last.insert((Instant::now(), ranges.into())).1.clone()
    }

    /// Whether the cluster has other regions, and this node reaches none of them.
    fn is_cut_off(&self) -> bool {
        let far: Vec<_> = self.directory.nodes().into_iter().filter(|node| self.links.is_far(node.id)).collect();
        !far.is_empty() && far.iter().all(|node| !node.live && self.links.relay_to(node.id).is_none())
    }

    /// A region that is cut off may not reach range addressing. This caches the wanted ranges as the region's replicas know them.
    pub(super) async fn load_ranges_if_cut_off(&self, is_wanted: impl Fn(&Span) -> bool) {
        if self.is_cut_off() {
            let replicas = self.replicas_of_neighbours().await.into_iter().chain(self.closed_timestamps());
            replicas.filter(|(range, _)| is_wanted(&range.span)).for_each(|(range, _)| self.cache.write().insert(&range));
        }
    }

    /// See `Kv::cut_off_from`.
    pub(crate) async fn cut_off_from(&self, key: &[u8]) -> Option<String> {
        self.load_ranges_if_cut_off(|span| span.contains(key)).await;
        self.is_cut_off().then(|| self.quorum_loss(key)).flatten().map(|loss| loss.words)
    }

    async fn replicas_of_neighbours(&self) -> Vec<(RangeDescriptor, Timestamp)> {
        join_all(self.neighbours().into_iter().map(|node| self.closed_timestamps_of(node))).await.concat()
    }

    /// The other live nodes of this region, if the cluster has several regions.
    pub(super) fn neighbours(&self) -> Vec<NodeId> {
        let (far, near): (Vec<_>, Vec<_>) = self.directory.nodes().into_iter().partition(|node| self.links.is_far(node.id));
        let are_asked = !far.is_empty() && self.all_know(Version::LARGE_CLUSTERS);
        near.into_iter().filter(|node| are_asked && node.live && node.id != self.node).map(|node| node.id).collect()
    }

    async fn closed_timestamps_of(&self, node: NodeId) -> Vec<(RangeDescriptor, Timestamp)> {
        let Ok(body) = postcard::to_stdvec(&Envelope::ClosedTimestamps) else { return Vec::new() };
        let answer = self.links.call(node, body.into(), NEIGHBOUR_TIMEOUT).await.ok();
        answer.and_then(|answer| postcard::from_bytes(&answer).ok()).unwrap_or_default()
    }
}
