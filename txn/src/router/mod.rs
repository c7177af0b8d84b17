//! From a key to its leaseholder: which range, which node, a call there, and what to do when the range has moved.
//!
//! ```text
//!   route(key)   served on this node?  ── yes ──▶ local
//!                    │ no
//!                    ▼
//!                range cache ── miss ──▶ what is known here and nearby (`range_hints`)
//!                                   └──▶ range addressing (itself in ranges; the first range comes from the directory)
//!   send(route)  local: a call on the caller's own task, nothing serialized
//!                remote: one RPC, which requests of a commit to the same node share (`combined`);
//!                        through another node if the leaseholder cannot be reached from here (`links`)
//!                "not here" / "not these keys": the cache learns the right descriptor, the caller groups its keys again and retries
//!                "I do not know who leads": the range is looked up again (`renew`)
//!                "an intent whose record I cannot reach": this node settles it, tells the leaseholder, and the caller retries
//! ```
//! Callers must be able to send a request again: every request may be repeated (see `request`).

mod backoff;
mod cache;
mod calls;
mod change_store;
mod combined;
mod delegation;
mod demand;
mod follower_reads;
mod leads;
mod lease_probes;
mod leaseholders;
mod links;
mod local_reads;
mod lock_waits;
mod meta;
mod moved;
mod near;
mod range_hints;
mod read_ahead;
mod region_replicas;
mod registry;
mod remote_reads;
mod renew;
mod serve;
mod settle;
mod spans;
mod unavailable;

use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::sharded::ReadMostly;
use meridian_clock::{Clock, Entropy, Rng, TaskGroup, Timestamp};
use meridian_replication::api::{Directory, NodeId, NodeInfo, NotLeaseholder, RangeDescriptor, RangeHost, RangeId, RangeReplica};
use meridian_replication::transport::{Transport, TransportError};
use meridian_storage::mvcc::AttemptId;
use meridian_storage::{ActiveVersion, Key, Span};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use crate::api::{CallHandler, KvError, Trips};
use crate::attempt::{self, NOBODY};
use crate::leaseholder::{Leaseholders, RangeState, span_of};
use crate::request::{Batch, Counted, Envelope, Header, NodeMessage, Refusal, Request, Response};
pub(crate) use backoff::Backoff;
use cache::RangeCache;
pub(crate) use leads::Aim;
use lease_probes::CallWait;
use links::Links;
pub use local_reads::SpanReads;
pub(crate) use moved::first_key;
use near::Reminder;
pub(crate) use near::is_plain;
pub(crate) use read_ahead::ReadAhead;
pub(crate) use registry::{Live, Registry};
pub(crate) use serve::ObjectLockService;
use unavailable::Lost;

/// How long a call that waits for no lock may go without a sign that its node holds the lease (`lease_probes`).
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long any call may take, before it is sent again.
const LOCK_CALL_TIMEOUT: Duration = Duration::from_secs(600);
/// How long a range may be unreachable before the client hears of it.
pub(crate) const UNREACHABLE_AFTER: Duration = Duration::from_secs(15);
/// How often a request that waits for an answer checks that the answering node is still there.
const LOST_CHECK: Duration = Duration::from_millis(25);
/// How often a request that waits for the outcome of an election looks at the replica on this node.
const NEWS_CHECK: Duration = Duration::from_millis(4);
/// How long a request is kept waiting where an election is under way, before others are asked.
const ELECTION_PATIENCE: Duration = Duration::from_millis(600);
/// How long a node that could not be reached is not taken for the leader, even if a replica names it: the replica may not have noticed yet.
const UNREACHED: Duration = Duration::from_millis(300);
/// With thousands of replicas, looking at all of them for each read would cost more than the reads.
const NEARBY_FRESH: Duration = Duration::from_millis(100);

/// Where a key is served, as far as this node knows.
#[derive(Clone, Debug)]
pub(crate) struct Route {
    /// The range.
    pub range: RangeId,
    /// Its keys.
    pub span: Span,
    /// What finding it has taken.
    pub looked_up: Trips,
    target: Target,
}

#[derive(Clone, Debug)]
enum Target {
    Local(Arc<RangeState>),
    Remote(NodeId),
}

impl Route {
    /// Whether it is served on this node.
    pub fn is_local(&self) -> bool {
        matches!(self.target, Target::Local(_))
    }
}

/// Why a request was not answered.
#[derive(Clone, Debug)]
pub(crate) enum SendError {
    /// The route was outdated and has been mended in the cache: group the keys again. The request has written nothing, but may hold locks.
    Stale,
    /// The leadership has changed. It is not known whether the request was carried out, but that is decided by the time that the next leaseholder answers.
    Unknown(String),
    /// The answer was lost. The request may have been carried out, or may yet be.
    NoAnswer(String),
    /// An error for the transaction.
    Kv(KvError),
}

/// The router of one node.
pub(crate) struct Router {
    pub(crate) node: NodeId,
    pub(crate) clock: Clock,
    pub(crate) tasks: TaskGroup,
    pub(crate) registry: Arc<Registry>,
    leaseholders: Arc<Leaseholders>,
    host: Arc<dyn RangeHost>,
    directory: Arc<dyn Directory>,
    cache: ReadMostly<RangeCache>,
    /// Reads that replicas on this node answered without their leaseholder.
    pub(crate) follower_reads: AtomicU64,
    /// Messages with requests for ranges led by other nodes.
    pub(crate) remote_requests: AtomicU64,
    call_handler: Mutex<Option<Weak<dyn CallHandler>>>,
    /// What [`Router::closed_nearby`] found, and when.
    nearby: Mutex<Option<(Instant, Timestamp)>>,
    region_replicas: region_replicas::RegionReplicas,
    /// When leaseholders of ranges that close ahead were last told of readers here.
    told: Reminder,
    leads: leads::Leads,
    unreported_reads: follower_reads::UnreportedReads,
    /// When ranges were last looked up again.
    renewed: Reminder,
    /// When routes for forwarded calls were last confirmed.
    confirmed: Reminder,
    lost: Lost,
    version: ActiveVersion,
    links: Arc<Links>,
    rng: Mutex<Rng>,
}

impl std::fmt::Debug for Router {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Router({})", self.node)
    }
}

/// What a router is made of.
pub(crate) struct Parts {
    pub clock: Clock,
    pub tasks: TaskGroup,
    pub registry: Arc<Registry>,
    pub leaseholders: Arc<Leaseholders>,
    pub host: Arc<dyn RangeHost>,
    pub transport: Arc<dyn Transport>,
    pub directory: Arc<dyn Directory>,
}

impl Router {
    pub(crate) fn new(parts: Parts, entropy: &Entropy) -> Arc<Self> {
        let node = parts.host.node();
        Arc::new(Router {
            node,
            version: parts.transport.version(),
            links: Links::new(node, parts.transport, parts.directory.clone(), parts.tasks.clone()),
            clock: parts.clock,
            tasks: parts.tasks,
            registry: parts.registry,
            leaseholders: parts.leaseholders,
            host: parts.host,
            directory: parts.directory,
            cache: ReadMostly::default(),
            follower_reads: AtomicU64::new(0),
            remote_requests: AtomicU64::new(0),
            call_handler: Mutex::default(),
            nearby: Mutex::default(),
            region_replicas: Default::default(),
            told: Reminder::default(),
            leads: Default::default(),
            unreported_reads: Default::default(),
            renewed: Reminder::default(),
            confirmed: Reminder::default(),
            lost: Lost::default(),
            rng: Mutex::new(entropy.fork("router").rng()),
        })
    }

    /// The node that leads a range, as this node's replica knows it. `None` if the replica does not know, or if that node cannot serve: it is gone, or it is
    /// this node and does not serve yet.
    fn leader_of(&self, replica: &dyn RangeReplica) -> Option<NodeId> {
        let leader = replica.leader()?;
        if leader == self.node {
            return self.leaseholders.by_id(replica.range_id()).map(|_| leader);
        }
        let is_reached = !self.links.failed_within(leader, UNREACHED) && !self.host.is_lost(leader);
        (is_reached || self.links.relay_to(leader).is_some()).then_some(leader)
    }

    /// The route to `key` if it needs no lookup.
    pub(crate) fn route_now(&self, key: &[u8]) -> Option<Route> {
        if let Some(state) = self.leaseholders.serving(key) {
            return Some(Route { range: state.id, span: span_of(&state), looked_up: Trips::default(), target: Target::Local(state) });
        }
        let cached = self.cache.read().get(key)?;
        let mut node = cached.target()?;
        if node == self.node {
            // This node was named as the leaseholder but does not serve the range (yet): ask the other replicas in turn.
            let others: Vec<NodeId> = cached.descriptor.replicas.iter().map(|r| r.node).filter(|n| *n != self.node).collect();
            node = *others.get(cached.tries as usize % others.len().max(1))?;
        }
        let (range, span) = (cached.descriptor.id, cached.descriptor.span.clone());
        Some(Route { range, span, looked_up: Trips::default(), target: Target::Remote(node) })
    }

    /// The route to the range that a reverse scan of what lies below `end` begins in.
    pub(crate) async fn route_below(&self, end: &[u8]) -> Result<Route, KvError> {
        let mut backoff = Backoff::new();
        loop {
            if let Some(state) = self.leaseholders.serving_below(end) {
                return Ok(Route { range: state.id, span: span_of(&state), looked_up: Trips::default(), target: Target::Local(state) });
            }
            if self.cache.read().below(end).is_none() {
                self.load_ranges_if_cut_off(|span| span.start < *end && span.end >= *end).await;
            }
            let start = self.cache.read().below(end).map(|c| c.descriptor.span.start.clone());
            if let Some(start) = start {
                return self.route(&start).await;
            }
            match self.lookup_below(end).await {
                Ok(Some(descriptor)) => self.cache.write().insert(&descriptor),
                Ok(None) => {}
                Err(e) => tracing::debug!(error = %e, "range lookup"),
            }
            backoff.pause(self, "the range of a key cannot be found").await?;
        }
    }

    /// The route to `key`, looked up if need be.
    pub(crate) async fn route(&self, key: &[u8]) -> Result<Route, KvError> {
        match self.route_now(key) {
            Some(route) => Ok(route),
            // Boxed, like all that is rare: a future is as large as the largest future inside of it, and is copied each time it is made.
            None => Box::pin(self.look_up_route(key)).await,
        }
    }

    async fn look_up_route(&self, key: &[u8]) -> Result<Route, KvError> {
        let (mut backoff, mut looked_up) = (Backoff::new(), self.load_range_hint(key).await);
        if let Some(route) = self.route_now(key) {
            return Ok(Route { looked_up, ..route });
        }
        loop {
            looked_up = looked_up.and(self.distance_of_addressing(key));
            match self.lookup(key).await {
                Ok(Some(descriptor)) => {
                    let likely = self.likely_leader(&descriptor);
                    let mut cache = self.cache.write();
                    cache.insert(&descriptor);
                    cache.guess_leader(descriptor.id, likely);
                }
                Ok(None) => {}
                Err(e) => tracing::debug!(error = %e, "range lookup"),
            }
            if let Some(route) = self.route_now(key) {
                return Ok(Route { looked_up, ..route });
            }
            // A replica on this node knows its range even if nobody answers; its leader may be about to be elected.
            if let Some(replica) = self.host.replica_for_key(key) {
                let leader = replica.lease().err().and_then(|e| e.leader);
                let mut cache = self.cache.write();
                cache.insert(&replica.descriptor());
                cache.redirect(replica.range_id(), leader);
            }
            backoff.pause(self, "the range of a key cannot be found").await?;
        }
    }

    /// Indices of `keys` by route, routes in order of first appearance.
    pub(crate) async fn group(&self, keys: &[&Key]) -> Result<Vec<(Route, Vec<usize>)>, KvError> {
        let mut groups: Vec<(Route, Vec<usize>)> = Vec::new();
        let mut routes = ReadAhead::default();
        for (i, key) in keys.iter().enumerate() {
            // Keys mostly come sorted: the last group first, then the others.
            if let Some(group) = groups.iter_mut().rev().find(|(route, _)| route.span.contains(key)) {
                group.1.push(i);
            } else {
                groups.push((routes.route(self, key).await?, vec![i]));
            }
        }
        Ok(groups)
    }

    /// A read from the replica on this node, leaseholder or not, if its closed timestamp covers it. `None`: ask the leaseholder.
    pub(crate) fn read_nearby(&self, header: &Header, request: &Request) -> Option<Result<Response, KvError>> {
        let key = moved::first_key(request)?;
        let replica = self.host.replica_for_key(key)?;
        if let Request::Validate { reads, at } = request {
            return self.leaseholders.valid_closed(&*replica, reads, *at).map(|newest| Ok(Response::Valid(newest)));
        }
        let answer = self.leaseholders.read_closed(&*replica, header, request)?;
        self.follower_reads.fetch_add(answer.is_ok().into(), Ordering::Relaxed);
        self.note_read(&replica, key, header.read_ts);
        self.note_follower_read(replica.range_id(), header);
        Some(answer)
    }

    /// [`Router::read_nearby`], which holds no thread while it waits for the disk.
    async fn load_nearby(&self, header: &Header, request: &Request) -> Option<Result<Response, KvError>> {
        self.leaseholders.read_replica(header, request, || self.read_nearby(header, request)).await
    }

    /// All nodes that are known here.
    pub(crate) fn nodes(&self) -> Vec<NodeInfo> {
        self.directory.nodes()
    }

    pub(crate) fn node_count(&self) -> usize {
        self.directory.node_count()
    }

    /// The latest time at which all replicas on this node can be read here: led from here, or closed. Looked up anew after [`NEARBY_FRESH`].
    pub(crate) fn closed_nearby(&self) -> Timestamp {
        let mut nearby = self.nearby.lock();
        if let Some((_, closed)) = nearby.filter(|(at, _)| at.elapsed() < NEARBY_FRESH) {
            return closed;
        }
        let followed = self.host.replicas().into_iter().filter(|replica| replica.lease().is_err());
        let closed = followed.map(|replica| replica.closed_timestamp()).min().unwrap_or(Timestamp::MAX);
        let closed = closed.min(self.clock.now().earliest);
        *nearby = Some((Instant::now(), closed));
        closed
    }

    /// Sends one request along a route.
    pub(crate) async fn send(&self, route: &Route, header: &Header, request: Request) -> Result<Response, SendError> {
        let answer = match &route.target {
            Target::Local(state) => {
                let span = spans::execute(route.range, &request);
                span.scope(pin!(self.leaseholders.execute(state, header, &request))).await
            }
            Target::Remote(node) => {
                self.remote_requests.fetch_add(1, Ordering::Relaxed);
                let to = self.way_to(route, *node);
                // The leader is only guessed. So a plain read asks the node to pass the request on if it does not lead.
                let guessed = to == *node && near::is_plain(&request) && self.cache.read().is_guess(route.range);
                let batch = Batch { range: route.range, header: *header, request, forward: guessed || to != *node };
                match Box::pin(self.call_replica(to, batch)).await {
                    Ok(answer) => {
                        if answer.is_ok() {
                            self.lost.forget(route.range);
                        }
                        if guessed && answer.is_ok() {
                            self.find_leader(route.range, to);
                        }
                        answer
                    }
                    Err(error) => return Err(self.not_reached(route, error)),
                }
            }
        };
        match answer {
            Ok(response) => Ok(response),
            Err(refusal) => Err(Box::pin(self.refused(route, header, refusal)).await),
        }
    }

    /// Learns from a call that has failed.
    fn not_reached(&self, route: &Route, error: SendError) -> SendError {
        let cached = self.cache.read().get(&route.span.start);
        self.links.check(cached.map(|cached| voters(&cached.descriptor)).unwrap_or_default());
        self.cache.write().next_target(route.range);
        self.renew_behind(route);
        error
    }

    /// Learns from a refusal.
    async fn refused(&self, route: &Route, header: &Header, refusal: Refusal) -> SendError {
        match refusal {
            Refusal::NotLeaseholder(e) => {
                self.redirected(route, &e);
                if e.leader.is_none() && e.range == route.range && !route.is_local() {
                    Box::pin(self.renew_nearby(route)).await;
                }
                SendError::Stale
            }
            Refusal::Mismatch(descriptors) => {
                let mut cache = self.cache.write();
                cache.evict(&route.span.start);
                for descriptor in &descriptors {
                    cache.insert(descriptor);
                }
                SendError::Stale
            }
            Refusal::Ambiguous(m) => SendError::Unknown(m),
            Refusal::NotAnswered(node) => SendError::NoAnswer(format!("no answer from {node}, asked by another node")),
            Refusal::Kv(e) => SendError::Kv(e),
            Refusal::Unsettled { target, anchor, key, push_to, suspect } => {
                Box::pin(self.settle_for(route, header, (target, anchor), key, push_to, suspect)).await;
                SendError::Stale
            }
        }
    }

    /// Learns from a node that does not lead the range.
    fn redirected(&self, route: &Route, refusal: &NotLeaseholder) {
        let mut cache = self.cache.write();
        // The answer names this node as the leader. Then its own replica knows best what the range is by now. If that replica does not have the key,
        // the descriptor that led here is outdated.
        if (route.is_local() || refusal.leader == Some(self.node))
            && let Some(replica) = self.host.replica(route.range)
        {
            cache.insert(&replica.descriptor());
        }
        cache.redirect(refusal.range, refusal.leader);
    }

    /// The node to send a request for the leaseholder `leader` to: that one, or, if it cannot be reached even through a relay, another voter of the range, to pass it on.
    fn way_to(&self, route: &Route, leader: NodeId) -> NodeId {
        if !self.links.is_unreached(leader) || self.links.relay_to(leader).is_some() {
            return leader;
        }
        let Some(cached) = self.cache.read().get(&route.span.start) else { return leader };
        let mut others: Vec<NodeId> = voters(&cached.descriptor);
        others.retain(|n| *n != leader && *n != self.node && !self.links.is_unreached(*n));
        if others.is_empty() { leader } else { others[cached.tries as usize % others.len()] }
    }

    /// Sends a request to the replica of its range on `node`, and takes what that answers. Errors: `Stale`, if it certainly did not get there, and `NoAnswer`.
    async fn call_replica(&self, node: NodeId, batch: Batch) -> Result<Result<Response, Refusal>, SendError> {
        let (range, wait) = (batch.range, CallWait::of([&batch.request], batch.forward));
        let body = postcard::to_stdvec(&if batch.header.is_query { Envelope::QueryBatch(batch) } else { Envelope::Batch(batch) })
            .map_err(|e| SendError::Kv(KvError::Internal(format!("encoding a request: {e}"))))?;
        self.call_node(node, range, body, wait).await
    }

    /// Sends an encoded [`Envelope`] that is about `range`, and decodes the answer.
    async fn call_node<T: DeserializeOwned>(&self, node: NodeId, range: RangeId, body: Vec<u8>, wait: CallWait) -> Result<T, SendError> {
        let outcome = tokio::select! {
            biased;
            outcome = self.call_or_relay(node, range, body, LOCK_CALL_TIMEOUT) => outcome,
            () = self.until_lease_unconfirmed(node, range, wait) => Err(TransportError::NoAnswer(node)),
        };
        match outcome {
            Ok(bytes) => {
                let undecodable = |e| SendError::Kv(KvError::Internal(format!("decoding the answer of {node}: {e}")));
                let (answer, trailer) = postcard::take_from_bytes(&bytes).map_err(undecodable)?;
                remote_reads::count(trailer);
                Ok(answer)
            }
            Err(error) if error.is_panic() => Err(SendError::NoAnswer(error.to_string())),
            Err(TransportError::NoAnswer(_)) => {
                self.links.failed(node);
                Err(SendError::NoAnswer(format!("no answer from {node}")))
            }
            Err(_) => {
                self.links.failed(node);
                Err(SendError::Stale)
            }
        }
    }

    async fn call_or_relay(&self, node: NodeId, range: RangeId, body: Vec<u8>, timeout: Duration) -> Result<Bytes, TransportError> {
        match self.links.relay_to(node) {
            Some(via) => Box::pin(self.links.call_through(via, node, body, timeout)).await,
            None => self.unless_lost(range, node, self.links.call(node, body.into(), timeout)).await,
        }
    }

    /// Waits for the answer of `node`, but no longer than `node` is there, as far as this node can know. A frozen leaseholder keeps its connections, and its
    /// successor serves long before a time-out.
    async fn unless_lost(
        &self,
        range: RangeId,
        node: NodeId,
        call: impl Future<Output = Result<Bytes, TransportError>>,
    ) -> Result<Bytes, TransportError> {
        let in_common = self.host.replica(range).is_some_and(|r| r.descriptor().replica_on(node).is_some());
        let is_lost = || in_common && self.host.is_lost(node);
        if is_lost() {
            return Err(TransportError::Unreachable(node));
        }
        // A former leaseholder with a stalled disk may be unable to fail the requests that wait there.
        let leader = || self.host.replica(range).and_then(|replica| replica.leader());
        let is_replaced = || self.host.has_impaired_disk(node) && leader().is_some_and(|leader| leader != node);
        tokio::pin!(call);
        let silent = self.links.until_silent(node);
        tokio::pin!(silent);
        loop {
            tokio::select! {
                biased;
                outcome = &mut call => return outcome,
                () = &mut silent => return Err(TransportError::NoAnswer(node)),
                () = sleep(LOST_CHECK), if in_common => {
                    if is_lost() || is_replaced() {
                        return Err(TransportError::NoAnswer(node));
                    }
                }
            }
        }
    }

    /// Sends a request about one key until it is answered.
    pub(crate) async fn ask(&self, key: &Key, header: &Header, request: &Request) -> Result<Response, KvError> {
        let mut backoff = Backoff::new();
        loop {
            let route = self.route(key).await?;
            match self.send(&route, header, request.clone()).await {
                Ok(response) => return Ok(response),
                Err(SendError::Kv(e)) => return Err(e),
                Err(SendError::Stale | SendError::Unknown(_) | SendError::NoAnswer(_)) => {
                    backoff.pause_at(self, key, "a range does not answer").await?
                }
            }
        }
    }

    /// Answers a [`Request::Count`] about `key` at once, if this node serves it and has the numbers in memory.
    pub(crate) fn count_here(&self, key: &Key, header: &Header, request: &Request) -> Option<Counted> {
        let state = self.leaseholders.serving(key)?;
        let counted = self.leaseholders.count_without_waiting(&state, header, request)?;
        drop(spans::execute(state.id, request));
        Some(counted)
    }

    /// Sends requests about many keys, one per range and round, in parallel, until all are answered.
    pub(crate) async fn ask_all(
        &self,
        keys: &[Key],
        header: &Header,
        make: &(dyn Fn(Vec<Key>) -> Request + Sync),
    ) -> Result<Vec<Response>, KvError> {
        let (mut pending, mut responses, mut backoff): (Vec<Key>, _, _) = (keys.to_vec(), Vec::new(), Backoff::new());
        loop {
            let groups = self.group(&pending.iter().collect::<Vec<_>>()).await?;
            let batches: Vec<(Route, Vec<Key>)> =
                groups.into_iter().map(|(r, at)| (r, at.iter().map(|i| pending[*i].clone()).collect())).collect();
            let answers = self.send_combined(header, batches.iter().map(|(route, keys)| (route, make(keys.clone()))).collect()).await;
            pending = Vec::new();
            for ((_, keys), answer) in batches.into_iter().zip(answers) {
                match answer {
                    Ok(response) => responses.push(response),
                    Err(SendError::Kv(e)) => return Err(e),
                    Err(SendError::Stale | SendError::Unknown(_) | SendError::NoAnswer(_)) => pending.extend(keys),
                }
            }
            let Some(first) = pending.first() else { return Ok(responses) };
            backoff.pause_at(self, first, "a range does not answer").await?;
        }
    }

    /// Tells the waiter's coordinator whom it waits for.
    pub(crate) async fn report_wait(&self, waiter: AttemptId, holders: Vec<AttemptId>, key: &Key) {
        if !holders.is_empty() {
            self.tell(attempt::coordinator(waiter), NodeMessage::Waiting { waiter, holders, key: key.clone() });
        }
    }

    /// A one-way message to a node, this one included.
    pub(crate) fn tell(&self, node: NodeId, message: NodeMessage) {
        if node == self.node {
            return self.registry.hear(message, self);
        }
        // A message that is lost is repeated, since waiters report again and again.
        self.tell_node(node, &Envelope::Node(message));
    }

    /// A one-way message to another node; it may be lost.
    pub(crate) fn tell_node(&self, node: NodeId, envelope: &Envelope) {
        if let Ok(body) = postcard::to_stdvec(envelope) {
            self.links.tell(node, body.into());
        }
    }

    /// Whether the last call to `node` failed.
    pub(crate) fn is_unreached(&self, node: NodeId) -> bool {
        self.links.is_unreached(node)
    }

    /// Whether replication or the registry of nodes has stopped hearing from `node`.
    pub(crate) fn looks_dead(&self, node: NodeId) -> bool {
        self.host.is_lost(node) || !self.directory.node(node).is_some_and(|info| info.live)
    }

    /// The header of requests that belong to no transaction.
    pub(crate) fn system_header(&self) -> Header {
        Header::new(NOBODY, self.clock.now().latest)
    }

    /// The leaseholders of this node.
    pub(crate) fn leaseholders(&self) -> &Arc<Leaseholders> {
        &self.leaseholders
    }

    /// Frees an attempt's locks in `spans`: at once where they are on this node, and elsewhere in the task that it returns.
    pub(crate) fn release_locks(self: &Arc<Self>, attempt: AttemptId, spans: Vec<Span>) -> Option<JoinHandle<()>> {
        let mut remote: Vec<Span> = Vec::new();
        for mut span in spans {
            while !span.is_empty() {
                let Some(state) = self.leaseholders.serving(&span.start) else {
                    remote.push(span);
                    break;
                };
                state.release(attempt, false);
                span.start = span_of(&state).end;
            }
        }
        if remote.is_empty() || tokio::runtime::Handle::try_current().is_err() {
            return None;
        }
        let me = self.clone();
        Some(self.tasks.spawn(async move {
            let header = Header::new(attempt, Timestamp::ZERO);
            for mut span in me.release_in_known_ranges(&header, remote).await {
                while !span.is_empty() {
                    let Ok(route) = me.route(&span.start).await else { break };
                    let Ok(answer) = me.ask(&span.start, &header, &Request::Release { key: span.start.clone() }).await else { break };
                    span.start = released_until(answer, &route);
                }
            }
        }))
    }

    /// Releases the locks in those of `spans` that lie in one known range. Returns the others, those without an answer, and what
    /// was split off.
    async fn release_in_known_ranges(&self, header: &Header, spans: Vec<Span>) -> Vec<Span> {
        let (mut known, mut left) = (Vec::new(), Vec::new());
        for span in spans {
            match self.route_now(&span.start).filter(|route| route.span.covers(&span)) {
                Some(route) => known.push((route, span)),
                None => left.push(span),
            }
        }
        let requests = known.iter().map(|(route, span)| (route, Request::Release { key: span.start.clone() })).collect();
        let answers = self.send_combined(header, requests).await;
        for ((route, mut span), answer) in known.into_iter().zip(answers) {
            if let Ok(answer) = answer {
                span.start = released_until(answer, &route);
            }
            left.extend((!span.is_empty()).then_some(span));
        }
        left
    }

    /// The ranges that overlap `span`, as range addressing has them, and who led them when this node last asked.
    pub(crate) async fn ranges(&self, span: &Span) -> Result<Vec<(RangeDescriptor, Option<NodeId>)>, KvError> {
        self.look_up_all(span).await?;
        let (mut found, mut at): (Vec<(RangeDescriptor, Option<NodeId>)>, Key) = (Vec::new(), span.start.clone());
        while at < span.end {
            let route = self.route(&at).await?;
            let (descriptor, node) = match &route.target {
                Target::Local(state) => ((*state.replica.descriptor()).clone(), Some(self.node)),
                Target::Remote(node) => match self.cache.read().get(&at) {
                    Some(cached) => ((*cached.descriptor).clone(), Some(*node)),
                    None => continue,
                },
            };
            at = route.span.end.clone();
            found.push((descriptor, node));
        }
        Ok(found)
    }
}

/// Nodes that may hold the lease: voters, in order.
pub(crate) fn voters(descriptor: &RangeDescriptor) -> Vec<NodeId> {
    descriptor.replicas.iter().filter(|r| r.role.votes()).map(|r| r.node).collect()
}

/// An answer that does not fit its question.
pub(crate) fn unexpected(response: &Response) -> KvError {
    KvError::Internal(format!("unexpected answer {response:?}"))
}

/// The end of the range that has answered a `Release`. A node of version 10 does not name it.
fn released_until(answer: Response, route: &Route) -> Key {
    if let Response::Resolved(Some(rest)) = answer { rest.start } else { route.span.end.clone() }
}
