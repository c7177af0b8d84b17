//! One node's replicas.
//!
//! ```text
//!            propose, split, transfer … ─┐                       ┌─▶ engine.apply (state + position, one batch)
//!   packets of other nodes ──────────────┼─▶ worker ─▶ replica ──┼─▶ log writer ─fsync─▶ back to the worker
//!   news of peers (promises) ────────────┘   (owns it outright)  └─▶ transport (one message a peer and round)
//!
//!   handle      what others see of a replica: descriptor, lease, the way to its worker
//!   worker      owns ranges; rounds; effects
//!   replica     drives one RawNode; apply, election, membership, snapshot are its chapters
//!   tally heat  how much a range is asked for, from where, and where in it
//!   raft_log    the log as raft-rs reads it; layout: keys; codec: bytes; requests: applied once
//!   merge       two neighbouring ranges become one
//!   loss        a store whose log has lost records
//!   disk_*      a stalled or slow disk is detected, and its node's leases move
//!   pacing lag  bounds on the work that one event causes; patience with nodes that are busy
//!   heartbeats  the exchange of promises
//!   sizes       how large replicas are; splitting by size
//!   background  flushing and cutting logs
//! ```
//! **Crash.** Log records are synced before anything depends on them. Applied state is not: it comes back as of some earlier moment and
//! the log is replayed from the position found with it. So a log is cut only below what a completed flush covers.
//!
//! **Full disk.** The log writer and the engine refuse writes; workers hold what they have in order and try again at every tick; new
//! proposals are refused at once, reads go on.

mod admin;
mod apply;
mod arrivals;
mod background;
mod closed_record;
pub(crate) mod codec;
mod compression;
mod consistency;
mod context;
mod disk_failover;
mod disk_health;
mod disk_monitor;
mod election;
mod entry_spans;
mod flush;
#[cfg(test)]
mod forms;
mod handle;
mod heartbeats;
mod heat;
mod lag;
mod layout;
mod learners;
mod lease;
pub mod loss;
mod membership;
mod merge;
pub mod metrics;
mod pacing;
mod quiet;
mod raft_log;
mod removal;
pub mod replay;
mod replica;
mod requests;
mod runs;
mod sizes;
mod snapshot;
mod snapshot_sender;
mod split;
mod tally;
#[cfg(test)]
mod tests;
mod time_mark;
mod transfer;
mod votes;
mod worker;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use bytes::Bytes;
use meridian_clock::{Clock, Entropy, TaskGroup};
use meridian_storage::engine::{Batch, Space, StorageError};
use meridian_storage::key::{CLUSTER_PREFIX, KEY_MAX, KEY_MIN, TABLE_PREFIX};
use meridian_storage::log_writer::LogWriter;
use meridian_storage::{Engine, Key, Span, Version};
use parking_lot::{Mutex, RwLock};
use rand::Rng as _;
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;

pub use crate::closed::lead::{PRESENT_LAG, ahead_target};
pub use admin::{AdminCallError, AdminReply, AdminRequest, call as admin_call, hot_ranges};
pub(crate) use context::Context;
pub use context::{CLOSED_LAG, MERGE_REQUESTS_PART, StoreConfig};
pub use handle::{MAX_COMMAND_BYTES, ReplicaHandle};
pub use layout::StoreIdent;
pub use time_mark::time_mark;

use crate::addressing::AddressPublisher;
pub use crate::api::HotRange;
use crate::api::{
    AdminError, FollowerReads, INITIAL_TERM, NodeId, NotLeaseholder, RangeAdmin, RangeDescriptor, RangeEvents, RangeHost, RangeId,
    RangeReplica, ReplicaDescriptor, ReplicaId, ReplicaRole, RequestId, StoreUsage, SystemKv,
};
use crate::consistency::ChecksumReport;
use crate::liveness::Peers;
use crate::load_pattern::{LoadPattern, classify_load, shortened};
use crate::span_config::Wishes;
use crate::transport::Transport;
use arrivals::Arrivals;
use context::{RangeIds, ReplicaMap};
use worker::{Internal, Request, Worker, WorkerMessage, WorkerSender};

/// The ranges that a new cluster begins with, one replica each: addressing, cluster state, tables.
pub(crate) fn first_ranges(node: NodeId) -> Vec<RangeDescriptor> {
    let spans = [
        Span::new(Bytes::from_static(KEY_MIN), Bytes::from_static(&[CLUSTER_PREFIX])),
        Span::new(Bytes::from_static(&[CLUSTER_PREFIX]), Bytes::from_static(&[TABLE_PREFIX])),
        Span::new(Bytes::from_static(&[TABLE_PREFIX]), Bytes::from_static(KEY_MAX)),
    ];
    (1..)
        .zip(spans)
        .map(|(id, span)| RangeDescriptor {
            id: RangeId(id),
            span,
            replicas: vec![ReplicaDescriptor { node, id: ReplicaId(1), role: ReplicaRole::Voter }],
            next_replica: ReplicaId(2),
            generation: 1,
            span_epoch: 0,
        })
        .collect()
}

/// A store's replicas. Cheap to share: everything behind it is owned by workers or small cells.
pub struct Store {
    ctx: Arc<Context>,
    /// When requests were last taken ([`RangeAdmin::take_requests`]).
    taken: Mutex<Instant>,
    /// See [`RangeHost::note_group_requests`].
    group_requests: Mutex<BTreeMap<(RangeId, NodeId), u64>>,
    follower_reads: Mutex<FollowerReads>,
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "store of {}", self.ctx.node)
    }
}

impl Store {
    /// Makes an empty engine the store of `node` in `cluster` (a random id). A node that joins a cluster does just this.
    pub fn initialise(engine: &dyn Engine, node: NodeId, cluster: u128) -> Result<(), StorageError> {
        if let Some(ident) = StoreIdent::read(engine)? {
            return Err(StorageError::Format(format!("this is already the store of {} in cluster {:032x}", ident.node, ident.cluster)));
        }
        let mut batch = Batch::new();
        StoreIdent::new(cluster, node).write(&mut batch);
        engine.apply(&batch)?;
        engine.flush()
    }

    /// Makes an empty engine the first store of a new cluster: its identity, and the first ranges with one replica each, here.
    pub fn bootstrap(engine: &dyn Engine, node: NodeId, cluster: u128) -> Result<(), StorageError> {
        if let Some(ident) = StoreIdent::read(engine)? {
            return Err(StorageError::Format(format!("this is already the store of {} in cluster {:032x}", ident.node, ident.cluster)));
        }
        let mut batch = Batch::new();
        StoreIdent::new(cluster, node).write(&mut batch);
        let start = layout::Applied { index: layout::INITIAL_INDEX, term: INITIAL_TERM, ..layout::Applied::default() };
        for descriptor in first_ranges(node) {
            layout::put_record(&mut batch, ReplicaId(1), &descriptor);
            layout::put_applied(&mut batch, descriptor.id, &start);
        }
        engine.apply(&batch)?;
        engine.flush()
    }

    /// The identity of the store in `engine`; `None` if it is empty.
    pub fn ident(engine: &dyn Engine) -> Result<Option<StoreIdent>, StorageError> {
        StoreIdent::read(engine)
    }

    /// Starts the replicas in `engine`, which must have an identity. Registers the services Raft, Liveness, Snapshot and Admin.
    #[allow(clippy::too_many_arguments)]
    pub fn start(
        config: StoreConfig,
        engine: Arc<dyn Engine>,
        log_writer: LogWriter,
        transport: Arc<dyn Transport>,
        clock: Clock,
        entropy: Entropy,
        tasks: TaskGroup,
        events: Arc<dyn RangeEvents>,
    ) -> Result<Arc<Store>, StorageError> {
        let ident = StoreIdent::read(&*engine)?.ok_or_else(|| StorageError::Format("the store is empty: init or join first".into()))?;
        let node = ident.node;
        snapshot::clean_up(&*engine)?;
        let count = config.workers.max(1);
        let (senders, receivers): (Vec<_>, Vec<_>) = (0..count)
            .map(|_| {
                let (requests, from_requests) = mpsc::channel(worker::QUEUE);
                let (internal, from_internal) = mpsc::unbounded_channel();
                (WorkerSender { requests, internal, syncing: Default::default() }, (from_requests, from_internal))
            })
            .unzip();
        let range_ids = Arc::new(RangeIds::load(&*engine, node, log_writer.clone())?);
        let allowance = config.liveness.interval + config.lead_margin;
        let ctx = Arc::new(Context {
            node,
            peers: Peers::new(clock.clone(), config.liveness, layout::read_reach(&*engine)?, &entropy),
            config,
            engine,
            log_writer,
            transport,
            clock,
            entropy,
            tasks: tasks.clone(),
            events,
            map: RwLock::new(ReplicaMap::default()),
            workers: senders.clone(),
            publisher: Arc::new(AddressPublisher::default()),
            system_kv: OnceLock::new(),
            range_ids,
            closed: Arc::new(crate::closed::Closed { allowance, ..Default::default() }),
            wishes: RwLock::default(),
            wishes_changed: Arc::default(),
            checksums: Mutex::default(),
            log_garbage: Mutex::default(),
            arrivals: Arrivals::default(),
            sending: snapshot::Permits::for_sending(),
            flushes: Default::default(),
            usage: Default::default(),
            closed_record_due: Mutex::default(),
            lags: Default::default(),
            processor: Default::default(),
            incarnations: AtomicU64::new(1),
            membership: AtomicU64::new(1),
            removals: Default::default(),
            raft_counters: Default::default(),
            merged: Default::default(),
            disk_full: AtomicBool::new(false),
            disks: Default::default(),
            clock_verdict: tokio::sync::watch::Sender::new(None),
            logger: slog::Logger::root(slog::Discard, slog::o!()),
        });
        time_mark::begin(&*ctx.engine, &ctx.clock);
        let mut workers: Vec<Worker> = senders
            .iter()
            .zip(receivers)
            .map(|(me, (requests, internal))| Worker::new(ctx.clone(), me.clone(), requests, internal))
            .collect();
        ctx.take_up_replicas(&mut workers)?;
        let store = Arc::new(Store {
            ctx: ctx.clone(),
            taken: Mutex::new(Instant::now()),
            group_requests: Mutex::default(),
            follower_reads: Mutex::default(),
        });
        background::serve(&store);
        for worker in workers {
            tasks.spawn(Box::new(worker).run());
        }
        background::start(&ctx);
        Ok(store)
    }

    /// Gives the store the means to publish range addresses. Later calls have no effect.
    pub fn set_system_kv(&self, kv: Arc<dyn SystemKv>) {
        if self.ctx.system_kv.set(kv.clone()).is_ok() {
            self.ctx.publisher.start(kv, &self.ctx.entropy, &self.ctx.tasks);
        }
    }

    /// Hears why this node must take itself out of service, if its clock is out of bounds against most of its peers.
    pub fn clock_verdict(&self) -> tokio::sync::watch::Receiver<Option<String>> {
        self.ctx.clock_verdict.subscribe()
    }

    /// Starts to watch the latency of log syncs. From then on other nodes take this node's leases while its disk is stalled or slow. Call it once.
    pub fn monitor_disk(&self) {
        self.ctx.tasks.spawn(disk_monitor::run(self.ctx.clone()));
    }

    /// For the simulator, where time stands still during work: from now on each message or event takes a replica so long.
    pub fn simulate_step_time(&self, time: std::time::Duration) {
        self.ctx.processor.set_step_time(time);
    }

    /// The duration of the last log sync, or the age of the one in progress if that is longer.
    pub fn sync_latency(&self) -> std::time::Duration {
        self.ctx.log_writer.sync_latency()
    }

    /// This node's clock.
    pub fn clock(&self) -> &Clock {
        &self.ctx.clock
    }

    /// Quiet ranges led here whose closed timestamps are told by node.
    pub fn idle_ranges(&self) -> usize {
        self.ctx.closed.feed.ranges()
    }

    /// Descriptors that wait to be published in range addressing.
    pub fn unpublished(&self) -> usize {
        self.ctx.publisher.backlog()
    }

    /// Whether `node` was heard of within the suspicion time; this node itself always.
    pub fn is_live(&self, node: NodeId) -> bool {
        node == self.ctx.node || self.ctx.peers.peer(node).live()
    }

    /// The local replica of `range` with what only replication itself uses.
    pub fn handle(&self, range: RangeId) -> Option<Arc<ReplicaHandle>> {
        self.ctx.map.read().get(range).cloned()
    }

    /// Compares the checksums of all replicas of `range`, whose lease this node must hold, and stops those that differ.
    pub async fn check_replicas(&self, range: RangeId) -> Result<ChecksumReport, AdminError> {
        let handle = self.handle(range).ok_or(NotLeaseholder { range, leader: None })?;
        consistency::check(&self.ctx, &handle).await
    }

    /// Has the range to its left take in `range`. This node must lead both, and both must have the same members. They need not be small or quiet for that, but at this moment
    /// nobody may be at work in `range`.
    pub async fn merge_now(&self, range: RangeId) -> Result<(), AdminError> {
        let handle = self.handle(range).ok_or(NotLeaseholder { range, leader: None })?;
        merge::steps::merge(&self.ctx, &handle).await
    }

    /// How many ranges have become part of one led here, because they were small and quiet.
    pub fn ranges_merged(&self) -> u64 {
        self.ctx.merged.load(std::sync::atomic::Ordering::Relaxed)
    }

    /// Makes all applied state durable and lets logs be cut below it. Done periodically anyway.
    pub async fn flush(&self) -> Result<(), StorageError> {
        background::flush(&self.ctx).await
    }
}

impl RangeHost for Store {
    fn note_group_requests(&self, gateway: NodeId, requests: &[(RangeId, u64)]) {
        let mut sums = self.group_requests.lock();
        requests.iter().for_each(|(range, count)| *sums.entry((*range, gateway)).or_default() += count);
    }

    fn note_follower_reads(&self, gateway: NodeId, reads: &[(RangeId, u64)]) {
        let mut sums = self.follower_reads.lock();
        reads.iter().for_each(|(range, count)| *sums.entry((*range, gateway)).or_default() += count);
    }

    fn limit_lead(&self, lead_max: std::time::Duration) {
        _ = self.ctx.closed.lead_max.set(lead_max);
    }

    fn is_lost(&self, node: NodeId) -> bool {
        node != self.ctx.node && self.ctx.peers.peer(node).lost_lately(tokio::time::Instant::now())
    }

    fn has_impaired_disk(&self, node: NodeId) -> bool {
        // The last report of a node that is not heard any more is out of date.
        self.ctx.disks.is_impaired(node) && self.is_live(node)
    }

    fn node(&self) -> NodeId {
        self.ctx.node
    }

    fn engine(&self) -> &Arc<dyn Engine> {
        &self.ctx.engine
    }

    fn replica_for_key(&self, key: &[u8]) -> Option<Arc<dyn RangeReplica>> {
        self.ctx.map.read().for_key(key).map(|h| h.clone() as Arc<dyn RangeReplica>)
    }

    fn replica(&self, range: RangeId) -> Option<Arc<dyn RangeReplica>> {
        self.ctx.map.read().get(range).map(|h| h.clone() as Arc<dyn RangeReplica>)
    }

    fn replicas(&self) -> Vec<Arc<dyn RangeReplica>> {
        self.ctx.map.read().all().map(|h| h.clone() as Arc<dyn RangeReplica>).collect()
    }

    fn is_merged(&self, range: RangeId) -> bool {
        layout::read_tombstone(&*self.ctx.engine, range).is_ok_and(|least| least == merge::MERGED)
    }

    fn removals(&self) -> u64 {
        self.ctx.removals.load(std::sync::atomic::Ordering::SeqCst)
    }

    fn wishes(&self) -> Arc<Wishes> {
        self.ctx.wishes.read().clone()
    }

    fn look_at_wishes(&self) -> bool {
        self.ctx.wishes_changed.notify_one();
        true
    }

    fn hot_ranges(&self) -> Vec<HotRange> {
        let mut led: Vec<_> =
            self.ctx.map.read().all().filter(|handle| handle.heat.rate() > 0 && handle.lease().is_ok()).cloned().collect();
        led.sort_by_key(|handle| (std::cmp::Reverse(handle.heat.rate()), handle.range_id()));
        let hot = |handle: Arc<ReplicaHandle>| {
            let span = handle.descriptor().span.clone();
            HotRange { range: handle.range_id(), requests: handle.heat.rate(), shape: classify_load(&handle.heat.notes(), &span), span }
        };
        led.into_iter().take(heat::NAMED).map(hot).collect()
    }
}

#[async_trait]
impl RangeAdmin for Store {
    fn leaseholder_ranges(&self) -> Vec<Arc<RangeDescriptor>> {
        self.ctx.map.read().all().filter(|h| h.lease().is_ok()).map(|h| h.descriptor()).collect()
    }

    fn replica_count(&self) -> u64 {
        self.ctx.map.read().count() as u64
    }

    fn usage(&self) -> Option<StoreUsage> {
        Some(sizes::usage(&self.ctx))
    }

    fn range_bytes(&self, range: RangeId) -> u64 {
        self.ctx.map.read().get(range).map_or(0, |handle| handle.size.bytes())
    }

    fn take_group_requests(&self) -> Vec<((RangeId, NodeId), u64)> {
        std::mem::take(&mut *self.group_requests.lock()).into_iter().collect()
    }

    fn take_follower_reads(&self) -> FollowerReads {
        std::mem::take(&mut *self.follower_reads.lock())
    }

    fn take_requests(&self) -> Vec<(RangeId, Vec<(NodeId, u64)>)> {
        let seconds = std::mem::replace(&mut *self.taken.lock(), Instant::now()).elapsed().as_secs_f64();
        let map = self.ctx.map.read();
        let take = |handle: &Arc<ReplicaHandle>| {
            let counts = handle.tally.take();
            handle.heat.look(counts.iter().map(|(_, count)| count).sum(), seconds);
            handle.heat.note_calm(self.ctx.config.merge_requests);
            (handle.range_id(), counts)
        };
        map.all().map(take).filter(|(_, counts)| !counts.is_empty()).collect()
    }

    fn wants_merge(&self, range: RangeId) -> bool {
        let Some(handle) = self.handle(range).filter(|handle| self.ctx.is_calm(handle)) else { return false };
        let descriptor = handle.descriptor();
        descriptor.span.start[..] > [TABLE_PREFIX][..]
            && merge::steps::bytes_of(&self.ctx, &descriptor) <= self.ctx.merge_limit(&descriptor.span.start)
    }

    async fn merge(&self, range: RangeId) -> Result<bool, AdminError> {
        let handle = self.handle(range).ok_or(NotLeaseholder { range, leader: None })?;
        handle.lease()?;
        merge::steps::join(&self.ctx, &handle).await
    }

    fn load_shape(&self, range: RangeId) -> Option<LoadPattern> {
        let handle = self.handle(range)?;
        let (requests, span) = (handle.heat.notes(), &handle.descriptor().span);
        match classify_load(&requests, span)? {
            LoadPattern::Halves(key) if self.ctx.is_confined(span) => Some(LoadPattern::Halves(shortened(&key, &requests, span))),
            pattern => Some(pattern),
        }
    }

    async fn change_replicas(&self, range: RangeId, add: Option<NodeId>, remove: Option<NodeId>) -> Result<(), AdminError> {
        let handle = self.handle(range).ok_or(NotLeaseholder { range, leader: None })?;
        membership::change_replicas(&handle, add, remove).await
    }

    async fn add_non_voter(&self, range: RangeId, node: NodeId) -> Result<(), AdminError> {
        if !self.ctx.transport.version().allows(Version::NEGOTIATED) {
            return Err(AdminError::Invalid("nodes of the release before know no replicas that do not vote".into()));
        }
        let handle = self.handle(range).ok_or(NotLeaseholder { range, leader: None })?;
        membership::add_non_voter(&handle, node).await
    }

    async fn transfer_lease(&self, range: RangeId, to: NodeId) -> Result<(), AdminError> {
        let handle = self.handle(range).ok_or(NotLeaseholder { range, leader: None })?;
        handle.transfer_lease(to).await
    }

    async fn split(&self, range: RangeId, key: Key) -> Result<(), AdminError> {
        let handle = self.handle(range).ok_or(NotLeaseholder { range, leader: None })?;
        handle.split(key).await
    }

    fn heed(&self, wishes: Arc<Wishes>) {
        *self.ctx.wishes.write() = wishes;
        self.ctx.map.read().all().for_each(|handle| self.ctx.tell_wishes(handle));
    }

    fn wishes_changed(&self) -> Arc<Notify> {
        self.ctx.wishes_changed.clone()
    }
}

/// A replica that differs from the others.
pub(crate) struct Diverging {
    pub node: NodeId,
    pub index: u64,
    pub expected: u64,
}

impl ReplicaHandle {
    pub(crate) async fn propose_checksum(&self, request: RequestId) -> Result<u64, AdminError> {
        self.admin(|done| Request::Checksum { request, done }).await
    }
}

impl Context {
    /// Hands the replicas found in the engine to their workers.
    fn take_up_replicas(self: &Arc<Self>, workers: &mut [Worker]) -> Result<(), StorageError> {
        let mut found = Vec::new();
        let mut garbage = Vec::new();
        {
            let (lower, upper) = layout::kind_bounds(1);
            let mut cursor = self.engine.cursor(Space::Meta, &lower, &upper)?;
            cursor.seek_to_first();
            while cursor.valid() {
                let Some(range) = layout::range_of(cursor.key()) else {
                    return Err(StorageError::Format("a key of no known kind among the replicas".into()));
                };
                if cursor.key() == layout::record_key(range) {
                    found.push(codec::from_bytes::<layout::ReplicaRecord>(cursor.value(), "replica record")?);
                }
                // On to the next range: request windows may be long.
                let (_, end) = layout::replica_meta_bounds(range);
                cursor.seek(&end);
            }
            cursor.status()?;
            let (lower, upper) = layout::kind_bounds(2);
            let mut cursor = self.engine.cursor(Space::Meta, &lower, &upper)?;
            cursor.seek_to_first();
            while cursor.valid() {
                if let Some(range) = layout::range_of(cursor.key()) {
                    garbage.push((range, codec::from_bytes(cursor.value(), "tombstone")?));
                }
                cursor.next();
            }
            cursor.status()?;
        }
        self.log_garbage.lock().extend(garbage);
        for record in &found {
            let worker = self.worker(record.descriptor.id).requests.clone();
            let descriptor = Arc::new(record.descriptor.clone());
            let handle = ReplicaHandle::new(record.replica, self, worker, descriptor);
            self.map.write().insert(Arc::new(handle));
        }
        for record in found {
            let range = record.descriptor.id;
            let index = self.worker_index(range);
            workers[index].adopt_at_start(range, record.replica)?;
        }
        Ok(())
    }

    /// Begins to collect checksums under a new request id.
    pub(crate) fn collect_checksums(&self, sender: mpsc::UnboundedSender<(NodeId, u64, u64)>) -> RequestId {
        let count = self.incarnations.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        let id = RequestId(self.entropy.fork(&format!("checksum {count} {}", self.clock.now().latest)).rng().random());
        self.checksums.lock().insert(id.0, sender);
        id
    }

    pub(crate) fn forget_checksums(&self, request: RequestId) {
        self.checksums.lock().remove(&request.0);
    }

    /// Tells a replica that it differs.
    pub(crate) fn stop_diverged(&self, handle: &ReplicaHandle, diverging: Diverging) {
        let range = handle.range_id();
        let Diverging { node, index, expected } = diverging;
        let request = Request::Diverged { node, index, expected };
        if self.worker(range).requests.try_send(WorkerMessage::Request { range, request }).is_err() {
            tracing::error!(%range, "the worker is too busy to stop a diverged replica; the next check will");
        }
    }

    /// Tells all workers.
    pub(crate) fn tell_workers(&self, mut make: impl FnMut() -> Internal) {
        for worker in &self.workers {
            let _ = worker.internal.send(make());
        }
    }
}
