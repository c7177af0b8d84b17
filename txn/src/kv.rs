//! The key-value store as one gateway sees it: transactions, and the operations outside of them.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use meridian_clock::Timestamp;
use meridian_replication::api::NodeId;
use meridian_replication::store::CLOSED_LAG;
use meridian_storage::mvcc::{Export, ExportPage};
use meridian_storage::{ActiveVersion, Key, Span};

use crate::api::{
    CallFailure, CallHandler, CountRule, DEADLOCK_TIMEOUT, Grant, HotRange, KvError, LockInfo, LockWait, NodeInfo, Notification,
    NotificationQueue, ObjectLockInfo, ProgramEvaluator, RangeInfo, SessionId, Standing, TxnOptions,
};
use crate::broadcast::Broadcast;
use crate::coordinator::notifications::{self, Listener, Publication};
use crate::coordinator::object_locks::{LockStack, ObjectLocks};
use crate::coordinator::{Gateway, SessionLocks, Txn, loads::fill, object_locks, sequences::counters, sequences::following_counters};
use crate::request::{Request, Response};
use crate::router::{SpanReads, unexpected};

/// How long the news of a closed timestamp may take to a far replica.
const FOLLOWER_READ_SLACK: Duration = Duration::from_secs(1);

/// The key-value store as this node serves it.
#[derive(Debug)]
pub struct Kv {
    pub(crate) gateway: Arc<Gateway>,
    pub(crate) version: ActiveVersion,
    pub(crate) broadcast: Broadcast,
}

impl Kv {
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

    /// Leases that this node has taken without a handover, so that the row locks of their ranges were lost.
    pub fn lease_failovers(&self) -> u64 {
        self.gateway.router.leaseholders().failovers.load(Ordering::Relaxed)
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
        self.gateway.pending_raises.flush().await;
        self.gateway.router.leaseholders().settle_all_counters().await;
    }

    /// The number of transactions of this gateway that others may be waiting for.
    pub fn live_transactions(&self) -> usize {
        self.gateway.router.registry.len()
    }

    /// Begins a transaction: `L = now().latest`. Sends nothing.
    pub fn begin(&self, options: TxnOptions) -> Box<Txn> {
        Box::new(Txn::begin(self.gateway.clone(), options))
    }

    /// The memory that the transactions and statements of this node share.
    pub fn memory(&self) -> Arc<meridian_clock::memory::Budget> {
        self.gateway.config.memory.clone()
    }

    /// Registers the evaluator of scan programs, on every node before it serves.
    pub fn register_programs(&self, evaluator: Arc<dyn ProgramEvaluator>) {
        self.gateway.router.leaseholders().register_programs(evaluator);
    }

    /// Makes a range begin at `key`.
    pub fn split_at(&self, key: Key) -> BoxFuture<'_, Result<(), KvError>> {
        Box::pin(async move {
            let router = &self.gateway.router;
            match router.ask(&key, &router.system_header(), &Request::Split { key: key.clone() }).await? {
                Response::Done => Ok(()),
                other => Err(unexpected(&other)),
            }
        })
    }

    /// Removes everything that is stored in `span`, for good. The caller knows that no reader at or above `since` reads there, and that nobody writes there any
    /// more. `false`: an older reader may still read there; ask again later.
    pub fn clear(&self, span: Span, since: Timestamp) -> BoxFuture<'_, Result<bool, KvError>> {
        Box::pin(async move {
            let horizon = self.gateway.protection.last_horizon();
            if since >= horizon {
                return Ok(false);
            }
            self.gateway.clear(span, horizon).await.map(|()| true)
        })
    }

    /// The ranges that overlap `span`.
    pub fn ranges(&self, span: Span) -> BoxFuture<'_, Result<Vec<RangeInfo>, KvError>> {
        Box::pin(async move {
            let found = self.gateway.router.ranges(&span).await?;
            Ok(found.into_iter().map(|(descriptor, leaseholder)| RangeInfo { descriptor, leaseholder }).collect())
        })
    }

    /// [`Kv::ranges`] with the present leaseholders instead of the last known ones, as far as they answer within a moment.
    pub fn ranges_with_leaseholders(&self, span: Span) -> BoxFuture<'_, Result<Vec<RangeInfo>, KvError>> {
        Box::pin(async move {
            let mut ranges = self.ranges(span).await?;
            self.gateway.router.confirm_leaseholders(&mut ranges).await;
            Ok(ranges)
        })
    }

    /// The ranges of the cluster that are asked for most, each with the node that leads it, the hottest first. Of nodes that do not answer within a moment there are none.
    pub fn hot_ranges(&self) -> BoxFuture<'_, Vec<(NodeId, HotRange)>> {
        Box::pin(self.broadcast.hot_ranges())
    }

    /// What tables want of their ranges has changed: all nodes look at it now. Without this they do so every few seconds. `false`: nobody moves replicas here.
    pub fn tell_of_wishes(&self) -> BoxFuture<'_, bool> {
        Box::pin(self.broadcast.have_all_look())
    }

    /// [`Kv::cuts`] of a span within one range, on its leaseholder's disk. Before cluster version 10 it is this node's.
    pub fn leaseholder_cuts<'a>(&'a self, span: &'a Span, parts: usize) -> BoxFuture<'a, Result<Vec<Key>, KvError>> {
        Box::pin(async move {
            let router = &self.gateway.router;
            if parts < 2 || self.has_lease_of(&span.start) || !router.all_know(meridian_storage::Version::LARGE_CLUSTERS) {
                return Ok(self.cuts(span, parts));
            }
            match router.ask(&span.start, &router.system_header(), &Request::Cuts { span: span.clone(), parts: parts as u32 }).await? {
                Response::Cuts(cuts) => Ok(cuts),
                other => Err(unexpected(&other)),
            }
        })
    }

    /// Ascending keys inside of `span` that cut it into at most `parts` parts of about the same size, as far as its rows are on this node's disk. They serve
    /// callers that read some of the parts to learn about all. Empty if the span holds little or nothing.
    pub fn cuts(&self, span: &Span, parts: usize) -> Vec<Key> {
        self.gateway.router.leaseholders().stored_cuts(span, parts)
    }

    /// The next numbers of the counter at `key`, which nobody else is given: as many as `wanted`, or up to a bound, but one at least; `None` at its end. Who asks when
    /// another has his answer gets later ones. Its row, a [`CountState`], belongs to transactions too: a counter goes on from what they write.
    /// Only from [`meridian_storage::Version::NEGOTIATED`] on: nodes of before do not know the request.
    pub fn count<'a>(
        &'a self,
        session: SessionId,
        key: &'a Key,
        rule: &'a CountRule,
        wanted: u64,
    ) -> BoxFuture<'a, Result<Option<Grant>, KvError>> {
        Box::pin(counters::count(&self.gateway, session, key, rule, wanted))
    }

    /// Gives the last `unused` numbers of a grant back, but not all of them. They come again if nobody has counted on.
    pub fn give_back<'a>(&'a self, key: &'a Key, grant: &'a Grant, unused: u64) -> BoxFuture<'a, ()> {
        Box::pin(counters::give_back(&self.gateway, key, grant, unused))
    }

    /// Numbers were taken from the counter at `key`. Raises `followers`, which count by the same rule, past them in the background (S6).
    /// This and the next do nothing before cluster version 11.
    pub fn announce_draw(&self, key: &Key, rule: &CountRule, followers: Vec<crate::api::FollowingCounter>) {
        following_counters::announce_draw(&self.gateway, key, rule, followers);
    }

    /// Makes the ascending counter at `key` go on above `past`, unless it does already.
    pub fn raise_counter<'a>(
        &'a self,
        session: SessionId,
        key: &'a Key,
        rule: &'a CountRule,
        past: i64,
    ) -> BoxFuture<'a, Result<crate::api::Trips, KvError>> {
        Box::pin(following_counters::raise(&self.gateway, session, key, rule, past))
    }

    /// Where the counter at `key` stands. From the same version on.
    pub fn standing<'a>(&'a self, session: SessionId, key: &'a Key) -> BoxFuture<'a, Result<Standing, KvError>> {
        Box::pin(counters::standing(&self.gateway, session, key))
    }

    /// Writes entries of an index that nobody reads yet, outside of all transactions. They ascend by key and are as of `since`, a moment since which all who change rows
    /// maintain the index. Answers the places of those that were left out: something was written under their keys after that, or another entry is there. From the
    /// same version on. The caller keeps a transaction open that reads at `since`.
    pub fn fill<'a>(&'a self, since: Timestamp, entries: &'a [(Key, Bytes)]) -> BoxFuture<'a, Result<Vec<usize>, KvError>> {
        Box::pin(fill::fill(&self.gateway, since, entries))
    }

    /// Reads one page of committed versions, outside of transactions (B1). The caller keeps a transaction open that reads at [`Export::oldest`], if that
    /// may become older than the TTL.
    pub fn export<'a>(&'a self, export: &'a Export) -> BoxFuture<'a, Result<ExportPage, KvError>> {
        Box::pin(async move { self.gateway.export(export).await })
    }

    /// The spans of the ranges that this node leads, in no order. `true`: the range has no version between the two timestamps of
    /// `changes`, now and later (B1). Sends nothing, and waits for no transaction.
    pub fn led_spans(&self, changes: Option<(Timestamp, Timestamp)>) -> BoxFuture<'_, Result<Vec<(Span, bool)>, KvError>> {
        Box::pin(async move { Ok(self.gateway.led_spans(changes).await) })
    }

    /// What [`Txn::record_change`] has stored.
    pub fn change_store(&self) -> &dyn crate::api::ChangeStore {
        &*self.gateway.router
    }

    /// Waits until every clock of the cluster has passed `at` (T3).
    pub fn wait_past(&self, at: Timestamp) -> BoxFuture<'_, ()> {
        Box::pin(self.gateway.wait_past(at))
    }

    /// Writes values and tombstones that nobody reads yet, outside of transactions, and only under keys without a version (B2). They ascend by key.
    pub fn ingest<'a>(&'a self, entries: &'a [(Key, Option<Bytes>)]) -> BoxFuture<'a, Result<(), KvError>> {
        Box::pin(async move { self.gateway.ingest(entries).await })
    }

    /// The locks that a session will hold: none yet.
    pub fn session_locks(&self, session: SessionId) -> SessionLocks {
        SessionLocks::new(self.gateway.clone(), session)
    }

    /// Locks held and waited for, of rows and of sessions, on all nodes that answer at once; at most [`LOCKS_SHOWN_MAX`] a node.
    pub fn locks(&self) -> BoxFuture<'_, Vec<LockInfo>> {
        Box::pin(self.gateway.router.locks())
    }

    /// The locks on tables and other objects that a transaction of a session will hold: none yet.
    pub fn object_locks(&self, session: SessionId) -> ObjectLocks {
        ObjectLocks::new(LockStack::new(self.gateway.clone(), session))
    }

    /// The object locks held and waited for on all nodes that answer; at most [`LOCKS_SHOWN_MAX`] a node.
    pub fn list_object_locks(&self) -> BoxFuture<'_, Vec<ObjectLockInfo>> {
        Box::pin(object_locks::list(&self.gateway))
    }

    /// A listener for a session, without channels yet.
    pub fn listener(&self, session: SessionId) -> Result<Listener, KvError> {
        Ok(Listener::new(self.gateway.clone(), session))
    }

    /// Announces the notifications of `txn` to the gateways that listen. The caller commits next, and passes the result to [`Publication::finish`].
    /// Dropping the future withdraws the announcement.
    pub fn publish<'a>(
        &'a self,
        session: SessionId,
        notifications: &'a [Notification],
        txn: &'a mut Txn,
        wait: LockWait,
    ) -> BoxFuture<'a, Result<Publication, KvError>> {
        Box::pin(notifications::publish(&self.gateway, session, notifications, txn, wait))
    }

    /// How full this node's queue of notifications is.
    pub fn notification_queue(&self) -> NotificationQueue {
        self.gateway.notifications.queue()
    }

    /// How long the session waits for a lock before it searches for deadlocks. It is to be set back to [`DEADLOCK_TIMEOUT`] when the session ends.
    pub fn set_deadlock_timeout(&self, session: SessionId, timeout: Duration) {
        // A wait is first reported after the default time.
        self.gateway.router.registry.delay_probes(session, timeout.checked_sub(DEADLOCK_TIMEOUT).filter(|delay| !delay.is_zero()));
    }

    /// Names the one key that every gateway caches under its lease. All nodes must name the same, its values must never repeat, and no other key may begin
    /// with it. The receiver wakes when this gateway has seen a new value.
    pub fn watch(&self, key: Key) -> tokio::sync::watch::Receiver<u64> {
        self.gateway.object_locks.watch(key)
    }

    /// The value of the watched key at `at`, if this gateway's lease covers that timestamp. Sends nothing.
    pub fn watched_at(&self, at: Timestamp) -> Option<Bytes> {
        object_locks::start(&self.gateway);
        self.gateway.object_locks.cached(at)
    }

    /// The same, and a timestamp from which on the key has had that value.
    pub fn watched_since(&self, at: Timestamp) -> Option<(Bytes, Timestamp)> {
        self.gateway.object_locks.cached_since(at)
    }

    /// Begins a transaction that only scans, on behalf of one at any node ([`crate::Reader::leaf_state`]).
    pub fn begin_leaf(&self, state: &[u8]) -> Result<Box<Txn>, KvError> {
        Ok(Box::new(Txn::begin_leaf(self.gateway.clone(), state)?))
    }

    /// Has `handler` answer the [`Kv::call`]s of other nodes, for as long as it lives.
    pub fn serve_calls(&self, handler: Weak<dyn CallHandler>) {
        self.gateway.router.serve_calls(handler);
    }

    /// Sends a message to the [`CallHandler`] of a node, and waits for the answer for as long as that node can be reached. `is_trip`: a statement
    /// waits for it.
    pub fn call(&self, node: NodeId, body: Vec<u8>, is_trip: bool) -> BoxFuture<'_, Result<Bytes, CallFailure>> {
        Box::pin(async move {
            if is_trip {
                self.gateway.waits.count_trips(self.gateway.router.distance_to(node));
            }
            self.gateway.router.call_handler_of(node, body).await
        })
    }

    /// Whether this node is the leaseholder of the range of `key`. Sends nothing.
    pub fn has_lease_of(&self, key: &[u8]) -> bool {
        self.gateway.router.leaseholders().serving(key).is_some()
    }

    /// This node.
    pub fn node(&self) -> NodeId {
        self.gateway.router.node
    }

    /// All nodes that are known here, and where each stands.
    pub fn nodes(&self) -> Vec<NodeInfo> {
        self.gateway.router.nodes()
    }

    /// Their number. Unlike [`Kv::nodes`], it costs the same in a cluster of any size.
    pub fn node_count(&self) -> usize {
        self.gateway.router.node_count()
    }

    /// In which forms stored values and scan programs may be written now.
    pub fn version(&self) -> ActiveVersion {
        self.version.clone()
    }

    /// `now().latest` of this gateway's clock: what `AS OF SYSTEM TIME` may not exceed.
    pub fn now(&self) -> Timestamp {
        self.gateway.clock.now().latest
    }

    /// `now().earliest` of this gateway's clock: every clock of the cluster has reached it.
    pub fn earliest(&self) -> Timestamp {
        self.gateway.clock.now().earliest
    }

    /// The time of day that people are shown (`now()`): that of the gateway's host. Timestamps may differ from it while the host's clock is wrong.
    pub fn wall(&self) -> Timestamp {
        self.gateway.clock.wall()
    }

    /// The timestamp at which a moment of that time of day is to be read.
    pub fn at_wall(&self, wall: Timestamp) -> Timestamp {
        self.gateway.clock.at_wall(wall)
    }

    /// A time at which any replica can normally be read: as far back as closed timestamps trail, and a little more.
    pub fn follower_read_timestamp(&self) -> Timestamp {
        self.gateway.clock.now().earliest.minus(CLOSED_LAG + FOLLOWER_READ_SLACK)
    }

    /// The latest time at which everything on this node can be read without asking another: what it leads, and what is closed of the rest.
    pub fn closed_nearby(&self) -> Timestamp {
        self.gateway.router.closed_nearby()
    }

    /// The ranges that have a replica in this node's region, each with the latest timestamp at which it can be read there, oldest first.
    pub fn readable_in_region(&self) -> BoxFuture<'_, Arc<[(Span, Timestamp)]>> {
        Box::pin(self.gateway.router.readable_in_region())
    }

    /// The spans of `GLOBAL` tables and of databases with `local_reads`, ascending, as the nodes that answer know them.
    pub fn local_reads(&self) -> BoxFuture<'_, Vec<SpanReads>> {
        Box::pin(self.gateway.router.local_reads())
    }

    /// For each region that leads `regional` ranges, and each other region with live replicas of them: the lag with which reads there need not wait.
    pub fn measured_lags(&self) -> BoxFuture<'_, BTreeMap<(String, String), Duration>> {
        Box::pin(self.gateway.router.measured_lags())
    }

    /// The longest lead, and the longest lag.
    pub fn lead_max(&self) -> Duration {
        self.gateway.config.closed_lead
    }

    /// If this node reaches no other region, and the range of `key` has no quorum without them: a sentence that names the missing nodes.
    pub fn cut_off_from<'a>(&'a self, key: &'a [u8]) -> BoxFuture<'a, Option<String>> {
        Box::pin(self.gateway.router.cut_off_from(key))
    }
}
