//! Finds a node that reaches an unreached one, and sends requests through it.
//!
//! A search runs when a node stops answering, and again while a request needs that node. A node that is down has no relay.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt as _};
use meridian_clock::controls::Control;
use meridian_replication::api::{NodeId, NodeInfo};
use meridian_replication::transport::TransportError;
use meridian_storage::Version;
use tokio::time::Instant;

use super::{ASK_AGAIN, Links, QUESTION_TIMEOUT};
use crate::request::{Envelope, Relayed};

/// A search asks this many nodes at once, and at most [`CANDIDATES_MAX`] in all.
const CANDIDATES_AT_ONCE: usize = 4;
const CANDIDATES_MAX: usize = 8;
/// The relay must time out first, or it would be taken for unreachable itself.
const RELAYED_QUESTION_TIMEOUT: Duration = QUESTION_TIMEOUT.saturating_mul(2);

fn region_of(nodes: &[NodeInfo], id: NodeId) -> Option<&str> {
    nodes.iter().find(|node| node.id == id)?.locality.tier("region")
}

impl Links {
    /// The node through which requests go to `node`, if that is unreached and one is known.
    pub(in crate::router) fn relay_to(self: &Arc<Self>, node: NodeId) -> Option<NodeId> {
        self.confirmed_relay(node).filter(|_| self.transport.version().allows(Version::LARGE_CLUSTERS) && !Control::Relays.is_off())
    }

    /// A node for questions and messages to the unreached `node`: a confirmed one, or else the most promising.
    pub(super) fn detour(self: &Arc<Self>, node: NodeId) -> Option<NodeId> {
        self.confirmed_relay(node).or_else(|| self.candidates(node).first().copied())
    }

    fn confirmed_relay(self: &Arc<Self>, node: NodeId) -> Option<NodeId> {
        let peer = self.peers.lock().get(&node).copied().filter(|peer| peer.unreached)?;
        let relay = peer.relay.filter(|via| !self.is_unreached(*via));
        if relay.is_none() {
            self.search_relay(node);
        }
        relay
    }

    /// The live nodes that this one reaches. Those in a third region come first, one of each region before a second of any.
    fn candidates(&self, node: NodeId) -> Vec<NodeId> {
        let nodes = self.directory.nodes();
        let ends = [region_of(&nodes, self.node), region_of(&nodes, node)];
        let mut usable: Vec<&NodeInfo> =
            nodes.iter().filter(|n| n.live && n.id != node && n.id != self.node && !self.is_unreached(n.id)).collect();
        // Different senders begin with different nodes.
        let first = self.node.0 as usize % usable.len().max(1);
        usable.rotate_left(first);
        let (mut ranked, mut by_region) = (Vec::new(), BTreeMap::<Option<&str>, usize>::new());
        for candidate in usable {
            let region = candidate.locality.tier("region");
            let position = *by_region.entry(region).and_modify(|position| *position += 1).or_default();
            ranked.push((position, ends.contains(&region), candidate.id));
        }
        ranked.sort_by_key(|(position, is_at_an_end, _)| (*position, *is_at_an_end));
        ranked.into_iter().take(CANDIDATES_MAX).map(|(_, _, id)| id).collect()
    }

    /// The other nodes in the region of `node`, unless that is this node's own.
    pub(super) fn others_in_far_region(&self, node: NodeId) -> Vec<NodeId> {
        let nodes = self.directory.nodes();
        let Some(region) = region_of(&nodes, node).filter(|region| Some(*region) != region_of(&nodes, self.node)) else {
            return Vec::new();
        };
        nodes.iter().filter(|other| other.id != node && other.locality.tier("region") == Some(region)).map(|other| other.id).collect()
    }

    /// Searches in the background, unless a search is running or has just failed.
    pub(super) fn search_relay(self: &Arc<Self>, node: NodeId) {
        let longest = RELAYED_QUESTION_TIMEOUT * CANDIDATES_MAX.div_ceil(CANDIDATES_AT_ONCE) as u32;
        {
            let mut peers = self.peers.lock();
            let peer = peers.entry(node).or_default();
            if peer.next_search.is_some_and(|due| Instant::now() < due) || tokio::runtime::Handle::try_current().is_err() {
                return;
            }
            peer.next_search = Some(Instant::now() + longest);
        }
        let links = self.clone();
        self.tasks.spawn(async move {
            let found = links.first_to_reach(node).await;
            let mut peers = links.peers.lock();
            let peer = peers.entry(node).or_default();
            (peer.relay, peer.next_search) = (found.filter(|_| peer.unreached), found.is_none().then(|| Instant::now() + ASK_AGAIN));
        });
    }

    async fn first_to_reach(self: &Arc<Self>, node: NodeId) -> Option<NodeId> {
        let probe = postcard::to_stdvec(&Envelope::Alive(Vec::new())).ok()?;
        for some in self.candidates(node).chunks(CANDIDATES_AT_ONCE) {
            let ask = |via: NodeId, probe: Vec<u8>| async move { self.question_through(via, node, probe).await.map(|_| via) };
            let mut answers: FuturesUnordered<_> = some.iter().map(|via| ask(*via, probe.clone())).collect();
            while let Some(answer) = answers.next().await {
                if answer.is_some() {
                    return answer;
                }
            }
        }
        None
    }

    /// Asks `node` a quick question through `via`.
    pub(super) async fn question_through(self: &Arc<Self>, via: NodeId, node: NodeId, body: Vec<u8>) -> Option<Bytes> {
        let relay = postcard::to_stdvec(&Envelope::Relay { to: node, body }).ok()?;
        let outcome = self.call(via, relay.into(), RELAYED_QUESTION_TIMEOUT).await;
        let answer = outcome.ok().and_then(|answer| postcard::from_bytes::<Option<Vec<u8>>>(&answer).ok()?);
        if answer.is_none() {
            self.forget_relay(via, node);
        }
        answer.map(Bytes::from)
    }

    /// Sends a request to `node` through `via`. The errors mean what they would without a relay.
    pub(in crate::router) async fn call_through(
        self: &Arc<Self>,
        via: NodeId,
        node: NodeId,
        body: Vec<u8>,
        timeout: Duration,
    ) -> Result<Bytes, TransportError> {
        let timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
        let relay =
            postcard::to_stdvec(&Envelope::RelayCall { to: node, body, timeout_ms }).map_err(|_| TransportError::Unreachable(node))?;
        let outcome = self.watched_call(via, relay.into(), timeout + QUESTION_TIMEOUT).await;
        let error = match outcome.map(|answer| postcard::from_bytes(&answer)) {
            Ok(Ok(Relayed::Answer(answer))) => return Ok(answer.into()),
            Ok(Ok(Relayed::NotDelivered)) | Err(TransportError::Unreachable(_) | TransportError::Full(_)) => {
                TransportError::Unreachable(node)
            }
            Ok(Ok(Relayed::NoAnswer) | Err(_)) | Err(_) => TransportError::NoAnswer(node),
        };
        self.forget_relay(via, node);
        Err(error)
    }

    /// Serves [`Envelope::RelayCall`].
    pub(in crate::router) async fn relay_call(self: &Arc<Self>, to: NodeId, body: Vec<u8>, timeout: Duration) -> Relayed {
        if self.is_unreached(to) {
            return Relayed::NotDelivered;
        }
        match self.watched_call(to, body.into(), timeout).await {
            Ok(answer) => Relayed::Answer(answer.into()),
            Err(TransportError::Unreachable(_) | TransportError::Full(_)) => Relayed::NotDelivered,
            Err(TransportError::NoAnswer(_) | TransportError::Refused(..)) => Relayed::NoAnswer,
        }
    }

    /// A call that also ends when `node` falls silent.
    pub(in crate::router) async fn watched_call(
        self: &Arc<Self>,
        node: NodeId,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, TransportError> {
        tokio::select! {
            biased;
            outcome = self.call(node, body, timeout) => outcome,
            () = self.until_silent(node) => Err(TransportError::NoAnswer(node)),
        }
    }

    fn forget_relay(&self, via: NodeId, node: NodeId) {
        if let Some(peer) = self.peers.lock().get_mut(&node).filter(|peer| peer.relay == Some(via)) {
            peer.relay = None;
        }
    }
}
