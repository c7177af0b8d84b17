//! Which nodes this one can talk to, and the way round a broken link. A link that is cut, in one direction or both, keeps no client waiting as long as
//! both of its ends can talk to a third node.
//!
//! ```text
//!   a call in vain ──▶ unreached ──▶ asked every half second until it answers ──▶ reached
//!                         │
//!                         ├─ a request to a range goes through any node that reaches it (`relay`, `Envelope::RelayCall`)
//!                         ├─ until one is found, it goes to another voter, which passes it on to the leaseholder (`Batch::forward`)
//!                         └─ a question or a message to a node goes through any other node (`Envelope::Relay`)
//! ```
//! The way round is one node long: that node passes the message on to the one that was meant, or says that it cannot either. All that travels here may be
//! repeated (`request`), so taking both ways does no harm.
//!
//! Some answers take long, mostly because of a lock. Whoever waits for one asks in between whether the other node is still there. That node may hear us
//! while we do not hear it, and no connection need break for that.

mod relay;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::TaskGroup;
use meridian_replication::api::{Directory, NodeId};
use meridian_replication::transport::{Service, TrafficClass, Transport, TransportError};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::request::Envelope;

/// How long a question to another node may take.
const QUESTION_TIMEOUT: Duration = Duration::from_millis(700);
/// How often a node that did not answer is asked again.
const ASK_AGAIN: Duration = Duration::from_millis(500);
/// How long an answer counts as a sign that messages arrive, too.
const FRESH: Duration = Duration::from_secs(1);
/// How often a request that waits for an answer asks whether the answering node can be reached.
const WATCH_EVERY: Duration = Duration::from_secs(1);

/// The shortest of the last 16 to 31 round trips. A busy node and a wait for a lock only make single ones longer.
#[derive(Clone, Copy, Debug, Default)]
struct RecentMinimum {
    previous: Option<Duration>,
    current: Option<Duration>,
    samples: u8,
}

impl RecentMinimum {
    const WINDOW: u8 = 16;

    fn add(&mut self, sample: Duration) {
        self.current = Some(self.current.map_or(sample, |shortest| shortest.min(sample)));
        self.samples += 1;
        if self.samples == Self::WINDOW {
            *self = RecentMinimum { previous: self.current, ..RecentMinimum::default() };
        }
    }

    fn get(&self) -> Option<Duration> {
        self.previous.into_iter().chain(self.current).min()
    }
}

/// What is known of one other node.
#[derive(Clone, Copy, Debug, Default)]
struct Peer {
    /// When it last answered, and when a call to it last failed.
    answered: Option<Instant>,
    failed: Option<Instant>,
    /// It did not answer last time, and is asked again and again.
    unreached: bool,
    /// A question whether it answers is under way.
    asked: bool,
    /// Whether it stands in another region, once that is known.
    far: Option<bool>,
    /// How long the calls to it have taken since one failed.
    round_trips: RecentMinimum,
    /// While it is unreached: a node through which it has answered.
    relay: Option<NodeId>,
    /// Before this, no further search for such a node begins.
    next_search: Option<Instant>,
}

/// The links of one node to the others, as far as KV traffic has tried them.
pub(super) struct Links {
    node: NodeId,
    transport: Arc<dyn Transport>,
    directory: Arc<dyn Directory>,
    tasks: TaskGroup,
    peers: Mutex<BTreeMap<NodeId, Peer>>,
}

impl Links {
    pub(super) fn new(node: NodeId, transport: Arc<dyn Transport>, directory: Arc<dyn Directory>, tasks: TaskGroup) -> Arc<Self> {
        Arc::new(Links { node, transport, directory, tasks, peers: Mutex::default() })
    }

    /// Whether the last call to `node` failed.
    pub(super) fn is_unreached(&self, node: NodeId) -> bool {
        self.peers.lock().get(&node).is_some_and(|p| p.unreached)
    }

    /// Whether a call to `node` has failed within the last `window`.
    pub(super) fn failed_within(&self, node: NodeId, window: Duration) -> bool {
        self.peers.lock().get(&node).and_then(|p| p.failed).is_some_and(|at| at.elapsed() < window)
    }

    /// Whether `node` stands in another region than this one.
    pub(super) fn is_far(&self, node: NodeId) -> bool {
        if let Some(far) = self.peers.lock().get(&node).and_then(|p| p.far) {
            return far;
        }
        let Some((here, there)) = self.directory.node(self.node).zip(self.directory.node(node)) else { return false };
        let far = here.locality.tier("region") != there.locality.tier("region");
        self.peers.lock().entry(node).or_default().far = Some(far);
        far
    }

    /// Whether `node` has answered one of the recent calls within `time`.
    pub(super) fn has_answered_within(&self, node: NodeId, time: Duration) -> bool {
        self.peers.lock().get(&node).and_then(|p| p.round_trips.get()).is_some_and(|fastest| fastest <= time)
    }

    /// Calls `node` itself and remembers whether it answered.
    pub(super) async fn call(self: &Arc<Self>, node: NodeId, body: Bytes, timeout: Duration) -> Result<Bytes, TransportError> {
        let (mut span, body) = super::spans::call(&*self.transport, node, body);
        let sent = Instant::now();
        let outcome = self.transport.call(node, TrafficClass::Kv, Service::Kv, body, timeout).await;
        if outcome.is_err() {
            span.set_failed();
        }
        match &outcome {
            Ok(_) | Err(TransportError::Refused(..)) => self.answered(node, sent.elapsed()),
            Err(TransportError::Full(_)) => {}
            Err(TransportError::Unreachable(_) | TransportError::NoAnswer(_)) => self.failed(node),
        }
        outcome
    }

    /// Asks `node` something, directly or through a third node. `None`: no answer on either way.
    pub(super) async fn question(self: &Arc<Self>, node: NodeId, body: Bytes) -> Option<Bytes> {
        if !self.is_unreached(node)
            && let Ok(answer) = self.call(node, body.clone(), QUESTION_TIMEOUT).await
        {
            return Some(answer);
        }
        self.question_through(self.detour(node)?, node, body.to_vec()).await
    }

    /// A one-way message to `node`, directly or through a third node; may be lost.
    pub(super) fn tell(self: &Arc<Self>, node: NodeId, body: Bytes) {
        let (unreached, fresh) = {
            let peer = self.peers.lock().get(&node).copied().unwrap_or_default();
            (peer.unreached, peer.answered.is_some_and(|at| at.elapsed() < FRESH))
        };
        if unreached && let Some(via) = self.detour(node) {
            if let Ok(relay) = postcard::to_stdvec(&Envelope::Relay { to: node, body: body.to_vec() }) {
                let _ = self.transport.send(via, TrafficClass::Kv, Service::Kv, relay.into());
            }
            return;
        }
        let _ = self.transport.send(node, TrafficClass::Kv, Service::Kv, body);
        if !fresh {
            self.ask_behind(node);
        }
    }

    /// Sends a request to `to` for another node that cannot reach `to` itself.
    pub(super) async fn pass_on(self: &Arc<Self>, to: NodeId, body: Vec<u8>) -> Option<Vec<u8>> {
        if self.is_unreached(to) {
            return None;
        }
        self.call(to, body.into(), QUESTION_TIMEOUT).await.ok().map(|answer| answer.to_vec())
    }

    /// Sends a message to `to` for another node that cannot reach `to` itself.
    pub(super) fn pass_on_message(&self, to: NodeId, body: Vec<u8>) {
        let _ = self.transport.send(to, TrafficClass::Kv, Service::Kv, body.into());
    }

    /// Ends when `node` has left two questions in a row unanswered. However many wait for it, one of them asks and all know.
    pub(super) async fn until_silent(self: &Arc<Self>, node: NodeId) {
        loop {
            sleep(WATCH_EVERY).await;
            let answered = self.peers.lock().get(&node).and_then(|p| p.answered);
            if answered.is_some_and(|at| at.elapsed() < WATCH_EVERY) {
                continue;
            }
            if !self.is_there(node).await && !self.is_there(node).await {
                return;
            }
        }
    }

    async fn is_there(self: &Arc<Self>, node: NodeId) -> bool {
        let Ok(body) = postcard::to_stdvec(&Envelope::Alive(Vec::new())) else { return false };
        self.call(node, body.into(), QUESTION_TIMEOUT).await.is_ok()
    }

    fn answered(&self, node: NodeId, round_trip: Duration) {
        let mut peers = self.peers.lock();
        let peer = peers.entry(node).or_default();
        (peer.answered, peer.relay) = (Some(Instant::now()), None);
        peer.round_trips.add(round_trip);
        if std::mem::replace(&mut peer.unreached, false) {
            tracing::info!(node = %self.node, peer = %node, "a node answers again");
        }
    }

    /// A call to `node` has failed: from now on `node` is asked until it answers.
    pub(super) fn failed(self: &Arc<Self>, node: NodeId) {
        let is_news = {
            let mut peers = self.peers.lock();
            let peer = peers.entry(node).or_default();
            peer.failed = Some(Instant::now());
            // It may come back elsewhere.
            (peer.far, peer.round_trips) = (None, RecentMinimum::default());
            !std::mem::replace(&mut peer.unreached, true)
        };
        self.ask_behind(node);
        if is_news {
            tracing::info!(node = %self.node, peer = %node, "a node does not answer: requests to it go through other nodes until it does");
            self.search_relay(node);
            // Links between regions break together. So the next request need not find that out again.
            self.check(self.others_in_far_region(node));
        }
    }

    /// Finds out in the background whether these nodes answer, unless they have lately.
    pub(super) fn check(self: &Arc<Self>, nodes: Vec<NodeId>) {
        let has_answered = |node: &NodeId| self.peers.lock().get(node).and_then(|p| p.answered).is_some_and(|at| at.elapsed() < FRESH);
        nodes.into_iter().filter(|node| *node != self.node && !has_answered(node)).for_each(|node| self.ask_behind(node));
    }

    fn ask_behind(self: &Arc<Self>, node: NodeId) {
        if tokio::runtime::Handle::try_current().is_err() {
            return;
        }
        if std::mem::replace(&mut self.peers.lock().entry(node).or_default().asked, true) {
            return;
        }
        let me = self.clone();
        self.tasks.spawn(async move {
            loop {
                let there = me.is_there(node).await;
                // A call may have failed again since. A node that has left the cluster is not asked.
                if (there && !me.is_unreached(node)) || me.directory.node(node).is_none() {
                    break;
                }
                sleep(ASK_AGAIN).await;
            }
            me.peers.lock().entry(node).or_default().asked = false;
        });
    }
}
