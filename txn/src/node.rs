//! The assembly of one node's transactional layer.
//!
//! ```text
//!   Leaseholders::new(…)                    exists first: replication's RangeEvents
//!   … replication starts its store with it …
//!   Node::start(host, transport, …)         router, coordinator, Service::Kv, background queues
//! ```

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_clock::{Clock, Entropy, TaskGroup, Timestamp};
use meridian_replication::api::{Directory, NodeId, RangeHost};
use meridian_replication::store::CLOSED_LAG;
use meridian_replication::transport::{Handler, Service, Transport};
use meridian_storage::mvcc::{Export, ExportPage};
use meridian_storage::{ActiveVersion, Key, Span};
use rand::Rng as _;

use crate::api::{
    BACKUPS, CallFailure, CallHandler, CountRule, DEADLOCK_TIMEOUT, Grant, HotRange, Kv, KvError, KvTxn, Listener, LockInfo, LockWait,
    NodeInfo, Notification, NotificationQueue, ObjectLockInfo, ObjectLocks, ProgramEvaluator, Publication, RangeInfo, SessionId,
    SessionLocks, Standing, TxnOptions,
};
use crate::broadcast::Broadcast;
use crate::config::Config;
use crate::coordinator::notifications::{self, Notifications, SessionListener};
use crate::coordinator::object_locks::{GatewayLocks, LockStack};
use crate::coordinator::{Gateway, Locks, OwnersLease, Txn, Waits, counters, fill, object_locks};
use crate::leaseholder::Leaseholders;
use crate::protect::{Protection, Rules};
use crate::request::{Request, Response};
use crate::router::{Parts, Registry, Router, unexpected};
use crate::system::System;

/// How long the news of a closed timestamp may take to a far replica.
const FOLLOWER_READ_SLACK: Duration = Duration::from_secs(1);

/// What a node's transactional layer stands on.
pub struct Foundation {
    /// The ranges of this node.
    pub host: Arc<dyn RangeHost>,
    /// Other nodes.
    pub transport: Arc<dyn Transport>,
    /// Where range addressing begins.
    pub directory: Arc<dyn Directory>,
    /// Time.
    pub clock: Clock,
    /// Randomness.
    pub entropy: Entropy,
    /// The node's tasks.
    pub tasks: TaskGroup,
}

/// The key-value store as this node serves it.
#[derive(Debug)]
pub struct Node {
    pub(crate) gateway: Arc<Gateway>,
    version: ActiveVersion,
    broadcast: Broadcast,
}

impl Node {
    /// Assembles the layer over `leaseholders`, registers `Service::Kv` and starts the background queues.
    pub fn start(leaseholders: &Arc<Leaseholders>, on: Foundation, config: Config) -> Arc<Node> {
        let registry = Arc::new(Registry::default());
        let version = on.transport.version();
        let broadcast = Broadcast { host: on.host.clone(), transport: on.transport.clone(), directory: on.directory.clone() };
        let parts = Parts {
            clock: on.clock.clone(),
            tasks: on.tasks.clone(),
            registry: registry.clone(),
            leaseholders: leaseholders.clone(),
            host: on.host.clone(),
            transport: on.transport.clone(),
            directory: on.directory,
        };
        let router = Router::new(parts, &on.entropy);
        registry.attach(Arc::downgrade(&router));
        leaseholders.attach(on.host, Arc::<Router>::downgrade(&router), &config);
        let counter = AtomicU32::new(on.entropy.fork("attempts").rng().random());
        let (owners, lease) = (AtomicU32::new(0), Arc::new(OwnersLease::default()));
        let protection = Protection::new(Rules { ttl: config.gc_ttl, age_max: config.snapshot_age_max }, config.collected_below);
        let (id, period, clock) = (router.node, config.gc_period, on.clock.clone());
        let gateway = Arc::new(Gateway {
            router,
            clock: on.clock,
            notifications: Notifications::new(config.memory.clone()),
            config,
            protection: protection.clone(),
            counter,
            owners,
            lease,
            object_locks: GatewayLocks::default(),
            count_queues: Default::default(),
            transaction_ids: Default::default(),
            waits: Waits::default(),
            unknown_commits: Default::default(),
            resolved: Default::default(),
            own_writes: Default::default(),
            range_groups: Default::default(),
        });
        on.transport.serve(Service::Kv, Arc::new(KvService { gateway: gateway.clone() }));
        on.tasks.spawn(leaseholders.clone().sweep_locks());
        on.tasks.spawn(leaseholders.clone().sweep_intents());
        on.tasks.spawn(leaseholders.clone().run_cache_eviction());
        on.tasks.spawn(leaseholders.clone().run_mark_eviction());
        let node = Arc::new(Node { gateway, version, broadcast });
        let system = System::new(node.clone());
        let (versions, pieces) =
            (leaseholders.clone().collect_garbage(period, protection.clone(), system.clone()), leaseholders.clone().expire_pieces());
        let storage = node.gateway.clone().clean_abandoned_storage(system.clone());
        on.tasks.spawn(async move { _ = futures::future::join3(versions, pieces, storage).await });
        on.tasks.spawn(protection.keep(id, system, clock));
        node
    }

    /// Reads that replicas on this node answered without their range's leaseholder.
    pub fn follower_reads(&self) -> u64 {
        self.gateway.router.follower_reads.load(Ordering::Relaxed)
    }

    /// Messages with requests for ranges led by other nodes.
    pub fn remote_requests(&self) -> u64 {
        self.gateway.router.remote_requests.load(Ordering::Relaxed)
    }

    /// Answers of this gateway held back until the clock had certainly passed what they rest on (T3): how many, and for how many microseconds altogether.
    pub fn reply_waits(&self) -> (u64, u64) {
        self.gateway.waits.replies.read()
    }

    /// Trips that transactions of this gateway waited for one after the other: all of them, and those between regions.
    pub fn trips(&self) -> (u64, u64) {
        let waits = &self.gateway.waits;
        (waits.trips_between_nodes.load(Ordering::Relaxed), waits.trips_between_regions.load(Ordering::Relaxed))
    }

    /// Times that transactions of this gateway asked leaseholders whether their reads hold at a later timestamp (C3): how many, and how many microseconds
    /// that took altogether.
    pub fn validations(&self) -> (u64, u64) {
        self.gateway.waits.validations.read()
    }

    /// Commits of this gateway that ended with an unknown outcome (`40003`): those of clients, and the node's own.
    pub fn unknown_commits(&self) -> u64 {
        self.gateway.unknown_commits.load(Ordering::Relaxed)
    }

    /// Memory that the row caches of this node take.
    pub fn row_cache_bytes(&self) -> usize {
        self.gateway.router.leaseholders().row_cache_bytes()
    }

    /// The use of the memory for rows.
    pub fn row_cache_usage(&self) -> crate::RowCacheUsage {
        self.gateway.router.leaseholders().row_cache_usage()
    }

    /// Changes the memory for rows, which begins as [`Config::row_cache_bytes`]. A cache that holds more shrinks as it replaces rows.
    pub fn resize_row_cache(&self, bytes: usize) {
        self.gateway.router.leaseholders().resize_row_cache(bytes);
    }

    /// Sets the memory of all timestamp caches, which is a tenth of the row cache's otherwise. The simulator makes it tiny.
    pub fn limit_timestamp_caches(&self, bytes: usize) {
        self.gateway.router.leaseholders().limit_timestamp_caches(bytes);
    }

    /// Memory that rows in columns take.
    pub fn column_cache_bytes(&self) -> usize {
        self.gateway.router.leaseholders().column_cache_bytes()
    }

    /// How far back this node holds the collection of old versions, for its open transactions; zero if it does not.
    pub fn protected_age(&self) -> Duration {
        self.gateway.protection.age(self.gateway.clock.now())
    }

    /// How far back the horizon of this node's last collection of old versions lies; `None` before the first.
    pub fn collection_horizon_age(&self) -> Option<Duration> {
        self.gateway.protection.horizon_age(self.gateway.clock.now())
    }

    /// Has the rows of the counters that this node leads say exactly how far numbers were given out, so that nobody who leads them next leaves a gap. For a node that
    /// is about to stop.
    pub async fn settle_counters(&self) {
        self.gateway.router.leaseholders().settle_all_counters().await;
    }

    /// The number of transactions of this gateway that others may be waiting for.
    pub fn live_transactions(&self) -> usize {
        self.gateway.router.registry.len()
    }

    /// Nodes of older releases cannot decode these requests.
    fn check_backups(&self) -> Result<(), KvError> {
        if self.version.allows(BACKUPS) { Ok(()) } else { Err(KvError::Internal(format!("backups need cluster version {BACKUPS}"))) }
    }
}

#[async_trait]
impl Kv for Node {
    fn begin(&self, options: TxnOptions) -> Box<dyn KvTxn> {
        Box::new(Txn::begin(self.gateway.clone(), options))
    }

    fn memory(&self) -> Arc<meridian_clock::memory::Budget> {
        self.gateway.config.memory.clone()
    }

    fn register_programs(&self, evaluator: Arc<dyn ProgramEvaluator>) {
        self.gateway.router.leaseholders().register_programs(evaluator);
    }

    async fn split_at(&self, key: Key) -> Result<(), KvError> {
        let router = &self.gateway.router;
        match router.ask(&key, &router.system_header(), &Request::Split { key: key.clone() }).await? {
            Response::Done => Ok(()),
            other => Err(unexpected(&other)),
        }
    }

    async fn clear(&self, span: Span, since: Timestamp) -> Result<bool, KvError> {
        let horizon = self.gateway.protection.last_horizon();
        if since >= horizon {
            return Ok(false);
        }
        self.gateway.clear(span, horizon).await.map(|()| true)
    }

    async fn ranges(&self, span: Span) -> Result<Vec<RangeInfo>, KvError> {
        let found = self.gateway.router.ranges(&span).await?;
        Ok(found.into_iter().map(|(descriptor, leaseholder)| RangeInfo { descriptor, leaseholder }).collect())
    }

    async fn ranges_with_leaseholders(&self, span: Span) -> Result<Vec<RangeInfo>, KvError> {
        let mut ranges = self.ranges(span).await?;
        self.gateway.router.confirm_leaseholders(&mut ranges).await;
        Ok(ranges)
    }

    async fn hot_ranges(&self) -> Vec<(NodeId, HotRange)> {
        self.broadcast.hot_ranges().await
    }

    async fn tell_of_wishes(&self) -> bool {
        self.broadcast.have_all_look().await
    }

    async fn leaseholder_cuts(&self, span: &Span, parts: usize) -> Result<Vec<Key>, KvError> {
        let router = &self.gateway.router;
        if parts < 2 || self.has_lease_of(&span.start) || !router.all_know(meridian_storage::Version::LARGE_CLUSTERS) {
            return Ok(self.cuts(span, parts));
        }
        match router.ask(&span.start, &router.system_header(), &Request::Cuts { span: span.clone(), parts: parts as u32 }).await? {
            Response::Cuts(cuts) => Ok(cuts),
            other => Err(unexpected(&other)),
        }
    }

    fn cuts(&self, span: &Span, parts: usize) -> Vec<Key> {
        self.gateway.router.leaseholders().stored_cuts(span, parts)
    }

    async fn count(&self, session: SessionId, key: &Key, rule: &CountRule, wanted: u64) -> Result<Option<Grant>, KvError> {
        counters::count(&self.gateway, session, key, rule, wanted).await
    }

    async fn give_back(&self, key: &Key, grant: &Grant, unused: u64) {
        counters::give_back(&self.gateway, key, grant, unused).await;
    }

    async fn standing(&self, session: SessionId, key: &Key) -> Result<Standing, KvError> {
        counters::standing(&self.gateway, session, key).await
    }

    async fn fill(&self, since: Timestamp, entries: &[(Key, Bytes)]) -> Result<Vec<usize>, KvError> {
        fill::fill(&self.gateway, since, entries).await
    }

    async fn wait_past(&self, at: Timestamp) {
        self.gateway.wait_past(at).await;
    }

    async fn export(&self, export: &Export) -> Result<ExportPage, KvError> {
        self.check_backups()?;
        self.gateway.export(export).await
    }

    fn change_store(&self) -> Option<&dyn crate::api::ChangeStore> {
        self.gateway.router.all_know(meridian_storage::Version::LARGE_CLUSTERS).then_some(&*self.gateway.router)
    }

    async fn led_spans(&self, changes: Option<(Timestamp, Timestamp)>) -> Result<Vec<(Span, bool)>, KvError> {
        self.check_backups()?;
        Ok(self.gateway.led_spans(changes).await)
    }

    async fn ingest(&self, entries: &[(Key, Option<Bytes>)]) -> Result<(), KvError> {
        self.check_backups()?;
        self.gateway.ingest(entries).await
    }

    fn session_locks(&self, session: SessionId) -> Box<dyn SessionLocks> {
        Box::new(Locks::new(self.gateway.clone(), session))
    }

    async fn locks(&self) -> Vec<LockInfo> {
        self.gateway.router.locks().await
    }

    fn object_locks(&self, session: SessionId) -> ObjectLocks {
        ObjectLocks::new(LockStack::new(self.gateway.clone(), session))
    }

    async fn list_object_locks(&self) -> Vec<ObjectLockInfo> {
        object_locks::list(&self.gateway).await
    }

    fn listener(&self, session: SessionId) -> Result<Box<dyn Listener>, KvError> {
        Ok(Box::new(SessionListener::new(self.gateway.clone(), session)))
    }

    async fn publish(
        &self,
        session: SessionId,
        notifications: &[Notification],
        txn: &mut dyn KvTxn,
        wait: LockWait,
    ) -> Result<Box<dyn Publication>, KvError> {
        notifications::publish(&self.gateway, session, notifications, txn, wait).await
    }

    fn notification_queue(&self) -> NotificationQueue {
        self.gateway.notifications.queue()
    }

    fn set_deadlock_timeout(&self, session: SessionId, timeout: Duration) {
        // A wait is first reported after the default time.
        self.gateway.router.registry.delay_probes(session, timeout.checked_sub(DEADLOCK_TIMEOUT).filter(|delay| !delay.is_zero()));
    }

    fn watch(&self, key: Key) -> tokio::sync::watch::Receiver<u64> {
        self.gateway.object_locks.watch(key)
    }

    fn watched_at(&self, at: Timestamp) -> Option<Bytes> {
        object_locks::start(&self.gateway);
        self.gateway.object_locks.cached(at)
    }

    fn begin_leaf(&self, state: &[u8]) -> Result<Box<dyn KvTxn>, KvError> {
        Ok(Box::new(Txn::begin_leaf(self.gateway.clone(), state)?))
    }

    fn serve_calls(&self, handler: Weak<dyn CallHandler>) {
        self.gateway.router.serve_calls(handler);
    }

    async fn call(&self, node: NodeId, body: Vec<u8>, is_trip: bool) -> Result<Bytes, CallFailure> {
        if is_trip {
            self.gateway.waits.count_trips(self.gateway.router.distance_to(node));
        }
        self.gateway.router.call_handler_of(node, body).await
    }

    fn node(&self) -> NodeId {
        self.gateway.router.node
    }

    fn has_lease_of(&self, key: &[u8]) -> bool {
        self.gateway.router.leaseholders().serving(key).is_some()
    }

    fn nodes(&self) -> Vec<NodeInfo> {
        self.gateway.router.nodes()
    }

    fn node_count(&self) -> usize {
        self.gateway.router.node_count()
    }

    fn version(&self) -> ActiveVersion {
        self.version.clone()
    }

    fn now(&self) -> Timestamp {
        self.gateway.clock.now().latest
    }

    fn wall(&self) -> Timestamp {
        self.gateway.clock.wall()
    }

    fn at_wall(&self, wall: Timestamp) -> Timestamp {
        self.gateway.clock.at_wall(wall)
    }

    fn follower_read_timestamp(&self) -> Timestamp {
        self.gateway.clock.now().earliest.minus(CLOSED_LAG + FOLLOWER_READ_SLACK)
    }

    fn closed_nearby(&self) -> Timestamp {
        self.gateway.router.closed_nearby()
    }

    async fn readable_in_region(&self) -> Arc<[(Span, Timestamp)]> {
        self.gateway.router.readable_in_region().await
    }

    async fn cut_off_from(&self, key: &[u8]) -> Option<String> {
        self.gateway.router.cut_off_from(key).await
    }
}

/// The receiving side of `Service::Kv`.
struct KvService {
    gateway: Arc<Gateway>,
}

#[async_trait]
impl Handler for KvService {
    fn message(&self, _from: NodeId, body: Bytes) {
        self.gateway.router.hear(&body, &*self.gateway);
    }

    async fn call(&self, _from: NodeId, body: Bytes) -> Result<Bytes, String> {
        self.gateway.router.serve(&body, &*self.gateway).await
    }
}
