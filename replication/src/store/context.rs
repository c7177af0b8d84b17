//! What all workers of a store share, and the map of its replicas.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::{BufMut, Bytes};
use meridian_clock::{Clock, Entropy, TaskGroup};
use meridian_storage::engine::{Batch, Space, StorageError};
use meridian_storage::log_writer::LogWriter;
use meridian_storage::{Engine, Key, Span};
use parking_lot::{Mutex, RwLock};
use tokio::sync::{Notify, oneshot};

use super::codec::corrupt;
use super::handle::ReplicaHandle;
use super::layout::StoreKey;
use super::worker::WorkerSender;
use crate::addressing::AddressPublisher;
use crate::api::{NodeId, RangeEvents, RangeId, RangeReplica, ReplicaId, SystemKv};
use crate::closed::Closed;
use crate::liveness::{LivenessConfig, Peers};
use crate::load_pattern::SPLIT_REQUESTS;
use crate::span_config::Closing;
use crate::span_config::Wishes;
use crate::transport::Transport;

/// How far closed timestamps trail the present: reads in the past at least this old are served by any replica, and a transaction that has run longer has its
/// commit pushed (and its reads validated).
pub const CLOSED_LAG: Duration = Duration::from_secs(3);

/// How a store runs.
#[derive(Clone, Debug)]
pub struct StoreConfig {
    /// Tasks that share the ranges among them.
    pub workers: usize,
    /// Promises and liveness.
    pub liveness: LivenessConfig,
    /// How far the closed timestamps of quiet ranges trail the clock.
    pub closed_lag: Duration,
    /// What the lead of a range that closes ahead allows for syncing and applying an entry.
    pub lead_margin: Duration,
    /// Raft's tick, for ranges that are awake.
    pub tick: Duration,
    /// Ticks between a leader's heartbeats.
    pub heartbeat_ticks: usize,
    /// Ticks without a leader after which an awake follower acts.
    pub election_ticks: usize,
    /// Ticks with nothing to do after which a range goes quiet.
    pub quiet_ticks: usize,
    /// Between two looks whether applied state is to be flushed (after which logs are cut).
    pub flush_interval: Duration,
    /// Log bytes since the last flush that call for one: what a restart has to go through, at most about. Small flushes are dear: a few of them, and a
    /// whole level is merged with next to nothing.
    pub flush_log_bytes: u64,
    /// After so long less than that is flushed, too.
    pub flush_age: Duration,
    /// Log entries a leader keeps for followers that lag; beyond that they get a snapshot.
    pub log_keep_entries: u64,
    /// A range larger than this is split.
    pub range_max_bytes: u64,
    /// Between two looks at the sizes of ranges.
    pub size_interval: Duration,
    /// Neighbours that are small, and were asked for little for so long, become one range; zero: never.
    pub merge_after: Duration,
    /// Up to this many requests a second count as little.
    pub merge_requests: u64,
    /// Bytes of state in one message of a snapshot.
    pub snapshot_chunk_bytes: usize,
    /// A snapshot is sent no faster than this: both ends have clients to serve meanwhile.
    pub snapshot_bytes_per_second: u64,
    /// Proposals of one range that may be in flight.
    pub max_proposals: usize,
}

impl Default for StoreConfig {
    fn default() -> Self {
        StoreConfig {
            workers: 4,
            liveness: LivenessConfig::default(),
            closed_lag: CLOSED_LAG,
            lead_margin: Duration::from_millis(5),
            tick: Duration::from_millis(50),
            heartbeat_ticks: 4,
            election_ticks: 20,
            quiet_ticks: 6,
            flush_interval: Duration::from_secs(2),
            flush_log_bytes: 32 << 20,
            flush_age: Duration::from_secs(300),
            log_keep_entries: 10_000,
            range_max_bytes: 512 << 20,
            size_interval: Duration::from_secs(10),
            merge_after: Duration::ZERO,
            merge_requests: SPLIT_REQUESTS / MERGE_REQUESTS_PART,
            snapshot_chunk_bytes: 512 << 10,
            snapshot_bytes_per_second: 32 << 20,
            max_proposals: 4096,
        }
    }
}

/// Two ranges that become one hold no more than this part of what a range is split at: so it does not happen again soon.
const MERGE_BYTES_PART: u64 = 4;
/// And each of them is asked for no more than this part of what a range is split for.
pub const MERGE_REQUESTS_PART: u64 = 16;

/// The replicas of a store by id and by place.
#[derive(Debug, Default)]
pub(crate) struct ReplicaMap {
    by_id: BTreeMap<RangeId, Arc<ReplicaHandle>>,
    /// Spans never overlap; includes spans that a snapshot on its way in has reserved.
    by_start: BTreeMap<Key, (Key, RangeId)>,
    starts: BTreeMap<RangeId, Key>,
}

impl ReplicaMap {
    pub(crate) fn get(&self, range: RangeId) -> Option<&Arc<ReplicaHandle>> {
        self.by_id.get(&range)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<ReplicaHandle>> {
        self.by_id.values()
    }

    pub(crate) fn count(&self) -> usize {
        self.by_id.len()
    }

    /// All replicas with their first keys, in the order of those.
    pub(crate) fn by_key(&self) -> impl Iterator<Item = (&Key, &Arc<ReplicaHandle>)> {
        self.by_start.iter().filter_map(|(start, (_, range))| Some((start, self.by_id.get(range)?)))
    }

    pub(crate) fn for_key(&self, key: &[u8]) -> Option<&Arc<ReplicaHandle>> {
        let (_, (end, range)) = self.by_start.range::<[u8], _>((std::ops::Bound::Unbounded, std::ops::Bound::Included(key))).next_back()?;
        if key < end.as_ref() { self.by_id.get(range) } else { None }
    }

    /// A range other than `range` whose span, or reserved span, overlaps.
    pub(crate) fn overlapping(&self, range: RangeId, span: &Span) -> Option<RangeId> {
        self.by_start
            .range::<Bytes, _>(..span.end.clone())
            .rev()
            .take_while(|(_, (end, _))| *end > span.start)
            .map(|(_, (_, id))| *id)
            .find(|id| *id != range)
    }

    /// The range whose span begins before `key`, and nearest to it.
    pub(crate) fn before(&self, key: &Key) -> Option<&Arc<ReplicaHandle>> {
        let (_, (_, range)) = self.by_start.range::<Bytes, _>(..key).next_back()?;
        self.by_id.get(range)
    }

    /// All ranges other than `range` whose spans, or reserved spans, overlap.
    pub(crate) fn all_overlapping(&self, range: RangeId, span: &Span) -> Vec<RangeId> {
        let from_end = self.by_start.range::<Bytes, _>(..span.end.clone()).rev().take_while(|(_, (end, _))| *end > span.start);
        from_end.map(|(_, (_, id))| *id).filter(|id| *id != range).collect()
    }

    pub(crate) fn insert(&mut self, handle: Arc<ReplicaHandle>) {
        let span = handle.descriptor().span.clone();
        self.reserve(handle.range_id(), span);
        self.by_id.insert(handle.range_id(), handle);
    }

    /// Sets the span of a range.
    pub(crate) fn reserve(&mut self, range: RangeId, span: Span) {
        self.unreserve(range);
        self.starts.insert(range, span.start.clone());
        self.by_start.insert(span.start, (span.end, range));
    }

    /// Makes the span of a range reach at least as far as `span`. A range keeps its first key for as long as it lives.
    pub(crate) fn widen(&mut self, range: RangeId, span: Span) {
        if self.span_of(range).is_none_or(|held| !held.covers(&span)) {
            self.reserve(range, span);
        }
    }

    /// The keys that are a range's here, by its replica or by a reservation. It may wipe these and no others.
    pub(crate) fn span_of(&self, range: RangeId) -> Option<Span> {
        let start = self.starts.get(&range)?;
        let (end, _) = self.by_start.get(start).filter(|(_, id)| *id == range)?;
        Some(Span { start: start.clone(), end: end.clone() })
    }

    /// Forgets the replica of a range, whose span stays reserved; answers whether there was one.
    pub(crate) fn withdraw(&mut self, range: RangeId) -> bool {
        self.by_id.remove(&range).is_some()
    }

    fn unreserve(&mut self, range: RangeId) {
        if let Some(start) = self.starts.remove(&range)
            && self.by_start.get(&start).is_some_and(|(_, id)| *id == range)
        {
            self.by_start.remove(&start);
        }
    }

    /// Forgets a range; answers whether it was known.
    pub(crate) fn remove(&mut self, range: RangeId) -> bool {
        self.unreserve(range);
        self.by_id.remove(&range).is_some()
    }
}

/// Gives out range ids: the node in the upper 24 bits, a counter below.
///
/// Unique without coordination: node ids are never reused, and the counter is durable (in blocks) before an id of the block is used. The ids
/// of the first ranges lie below those of node 1.
#[derive(Debug)]
pub(crate) struct RangeIds {
    state: tokio::sync::Mutex<(u64, u64)>,
    node: NodeId,
    log_writer: LogWriter,
}

const ID_BLOCK: u64 = 64;

impl RangeIds {
    pub(crate) fn load(engine: &dyn Engine, node: NodeId, log_writer: LogWriter) -> Result<Self, StorageError> {
        let next = match engine.get(Space::Log, &StoreKey::RangeIdCounter.key())? {
            Some(bytes) => u64::from_be_bytes(bytes.as_ref().try_into().map_err(|_| corrupt("range id counter"))?),
            None => 1,
        };
        Ok(RangeIds { state: tokio::sync::Mutex::new((next, next)), node, log_writer })
    }

    pub(crate) async fn next(&self) -> Result<RangeId, StorageError> {
        let mut state = self.state.lock().await;
        if state.0 == state.1 {
            let end = state.1 + ID_BLOCK;
            let mut batch = Batch::new();
            let mut value = bytes::BytesMut::new();
            value.put_u64(end);
            batch.put(Space::Log, StoreKey::RangeIdCounter.key(), value.freeze());
            let (done, durable) = oneshot::channel();
            self.log_writer.submit(
                &batch,
                Box::new(move |result| {
                    let _ = done.send(result);
                }),
            )?;
            durable.await.map_err(|_| StorageError::Io("the log writer stopped".into()))??;
            state.1 = end;
        }
        let id = RangeId(u64::from(self.node.0) << 40 | state.0);
        state.0 += 1;
        Ok(id)
    }
}

/// Takes the checksums of replicas: node, index, sum.
pub(crate) type ChecksumSender = tokio::sync::mpsc::UnboundedSender<(NodeId, u64, u64)>;

/// What all workers of a store share.
pub(crate) struct Context {
    pub node: NodeId,
    pub config: StoreConfig,
    pub engine: Arc<dyn Engine>,
    pub log_writer: LogWriter,
    pub transport: Arc<dyn Transport>,
    pub clock: Clock,
    pub entropy: Entropy,
    pub tasks: TaskGroup,
    pub events: Arc<dyn RangeEvents>,
    pub peers: Peers,
    pub map: RwLock<ReplicaMap>,
    pub workers: Vec<WorkerSender>,
    pub publisher: Arc<AddressPublisher>,
    /// The cluster's own state, as soon as it can be read.
    pub system_kv: OnceLock<Arc<dyn SystemKv>>,
    pub range_ids: Arc<RangeIds>,
    /// Closed timestamps outside the log, sent and received.
    pub closed: Arc<Closed>,
    /// What tables want of their ranges.
    pub wishes: RwLock<Arc<Wishes>>,
    /// Notified when the wishes have changed.
    pub wishes_changed: Arc<Notify>,
    /// Checksums that are being collected, by request.
    pub checksums: Mutex<BTreeMap<u128, ChecksumSender>>,
    /// Logs of removed replicas, to be deleted once the removal is durable: range, least replica id that stays.
    pub log_garbage: Mutex<Vec<(RangeId, ReplicaId)>>,
    /// Snapshots on their way in.
    pub arrivals: super::arrivals::Arrivals,
    /// Bounds the snapshots on their way out.
    pub sending: super::snapshot::Permits,
    pub flushes: super::flush::Flushes,
    pub usage: super::sizes::CachedUsage,
    /// When the record of closed timestamps is next looked at.
    pub closed_record_due: Mutex<Option<tokio::time::Instant>>,
    pub lags: super::lag::Lags,
    pub processor: super::pacing::SimulatedProcessor,
    pub incarnations: std::sync::atomic::AtomicU64,
    /// Raised whenever the nodes with which ranges are shared may have changed.
    pub membership: std::sync::atomic::AtomicU64,
    /// See [`crate::api::RangeHost::removals`].
    pub removals: std::sync::atomic::AtomicU64,
    pub raft_counters: super::metrics::RaftCounters,
    /// Ranges that have become part of one led here.
    pub merged: std::sync::atomic::AtomicU64,
    /// Set while the disk refuses writes: new proposals are refused at once.
    pub disk_full: AtomicBool,
    /// How the disks of this node and its peers perform.
    pub disks: super::disk_monitor::DiskReports,
    /// Set once this node's clock is found out of bounds against most of its peers.
    pub clock_verdict: tokio::sync::watch::Sender<Option<String>>,
    pub logger: slog::Logger,
}

impl std::fmt::Debug for Context {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "store of {}", self.node)
    }
}

impl Context {
    /// The worker that owns `range`.
    pub(crate) fn worker(&self, range: RangeId) -> &WorkerSender {
        &self.workers[self.worker_index(range)]
    }

    pub(crate) fn worker_index(&self, range: RangeId) -> usize {
        // Fibonacci hashing spreads consecutive ids evenly.
        let hash = range.0.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        (hash % self.workers.len() as u64) as usize
    }

    /// Applies what removes the state of a replica.
    pub(crate) fn apply_removal(&self, batch: &Batch) -> Result<(), StorageError> {
        self.removals.fetch_add(1, Ordering::SeqCst);
        self.engine.apply(batch)
    }

    /// Tells a replica what is wanted of its range. As long as the range reaches over a border of wishes, that is what no table can object to.
    pub(crate) fn tell_wishes(&self, handle: &ReplicaHandle) {
        let (wishes, descriptor) = (self.wishes.read().clone(), handle.descriptor());
        let closing = wishes.at(&descriptor.span.start).closing();
        handle.set_closing(if closing == Closing::Behind || wishes.border_in(&descriptor.span).is_some() {
            Closing::Behind
        } else {
            closing
        });
    }

    /// The size at which the range with `key` is split.
    pub(crate) fn size_limit(&self, key: &[u8]) -> u64 {
        let wished = u64::from(self.wishes.read().at(key).range_mib) << 20;
        if wished == 0 { self.config.range_max_bytes } else { wished }
    }

    /// Whether the rows of the range with `span` are confined. All nodes learn a range's boundaries, so those must not be keys of such rows.
    pub(crate) fn is_confined(&self, span: &meridian_storage::Span) -> bool {
        self.wishes.read().confined_start(&span.start).is_some()
    }

    /// Up to which size two ranges at `key` become one.
    pub(crate) fn merge_limit(&self, key: &[u8]) -> u64 {
        self.size_limit(key) / MERGE_BYTES_PART
    }

    /// Whether a range has been asked for little for as long as it has to be before it becomes one with a neighbour.
    pub(crate) fn is_calm(&self, handle: &ReplicaHandle) -> bool {
        let after = self.config.merge_after;
        after > Duration::ZERO && handle.heat.calm_for() >= after
    }

    /// The nodes with which ranges are shared may have changed.
    pub(crate) fn members_changed(&self) {
        self.membership.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn disk_is_full(&self) -> bool {
        self.disk_full.load(Ordering::Relaxed)
    }

    /// Notes whether the disk takes writes.
    pub(crate) fn set_disk_full(&self, full: bool) {
        if self.disk_full.swap(full, Ordering::Relaxed) != full {
            if full {
                tracing::error!(node = %self.node, "no space left on the store: writes are refused, reads go on");
            } else {
                tracing::info!(node = %self.node, "the store takes writes again");
            }
        }
    }
}

/// Batches from this size on take so long to write that others should not have to wait for the thread.
pub(crate) const LARGE_BATCH: u64 = 128 << 10;

/// Runs what may wait for the disk, off the runtime's workers where there are several: heartbeats must go on.
pub(crate) fn on_disk<T>(work: impl FnOnce() -> T) -> T {
    use tokio::runtime::{Handle, RuntimeFlavor};
    match Handle::try_current().map(|h| h.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}
