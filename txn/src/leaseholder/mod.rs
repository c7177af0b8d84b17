//! The leaseholder's side: what a range does with a request.
//!
//! ```text
//!   range         one served range: mutex, latches, closed timestamp, a command from evaluation to applied
//!   latches       short exclusion between requests
//!   locks         the fair lock table, four strengths
//!   tscache       up to when each key has been read (T2, C2)
//!   read          points, plain and locking; the past at any replica; validation (C3)
//!   scan          scans, plain and locking; `stretch` has the rows of one, `column_scan` reads blocks of columns
//!   write         one-phase commit, intents, resolution (C4, C8)
//!   records       transaction records: staging, final states, pushes, recovery (C5–C7)
//!   contention    waiting, and whom one does not wait for
//!   counters      numbers in order, given out from memory (S1–S5)
//!   cluster       what a leaseholder needs from other nodes
//!   touched       which keys a request is about
//!   inventory     who holds and who waits, for people to see; locks of the dead go
//!   gc            old versions and old records go; `gc_plan` says where to look
//!   ahead         ranges that every replica can read now (A1 to A5)
//!   merge         a range gets the keys of its neighbour
//!
//!   cache/        what is known of rows without the engine
//!   concurrency/  lock checks, contended rows, fairness for scans
//!   disk/         keeps slow reads off the shared threads
//!   bulk/         large transactions, loads, restores, index builds
//!   change_log/   change streams
//!   backup/       reads for backups
//! ```
//! Evaluation is synchronous and awaits nothing: it answers, or names what is in the way. [`Leaseholders::execute`] is the thin shell around it. It waits
//! for what is in the way, evaluates again, proposes, waits with the latches held until the command is applied, and answers. An evaluation that turns out
//! long is given up, and done again on a thread of its own (`paced`). One that would wait for a slow disk is done again once its blocks are loaded.

mod ahead;
mod backup;
mod bulk;
mod cache;
mod change_log;
mod cluster;
mod column_scan;
mod concurrency;
mod contention;
mod counters;
pub(crate) mod disk;
mod gc;
mod gc_plan;
mod inventory;
mod latches;
mod locks;
mod merge;
mod range;
mod read;
mod records;
mod scan;
mod stretch;
#[cfg(test)]
mod tests;
mod touched;
mod tscache;
mod write;

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::controls::Control;
use meridian_clock::heavy::{self, Stay};
use meridian_clock::{Clock, Entropy, TaskGroup, Timestamp, stop};
use meridian_replication::api::{AdminError, Command, Lease, NodeId, RangeEvents, RangeHost, RangeId, RangeReplica, RequestId};
use meridian_storage::grown::{self, Writer};
use meridian_storage::mvcc::{self, AttemptId};
use meridian_storage::{Batch, Key, Reader, Span, Version};
use parking_lot::{Mutex, RwLock};
use rand::Rng as _;
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::api::{KvError, LOCK_CHECKS, LockStrength, Program, ProgramEvaluator};
use crate::config::Config;
use crate::read_counts::SpanCounts;
use crate::request::{Header, PointGet, PointReply, RangeScan, Refusal, Request, Response, ScanReply, storage_error};
use cache::{Cache, Memory};
use counters::{Carried, Counters};
use disk::disk_wait::Loads;
use disk::paced::Paced;
use latches::LatchSpec;
use locks::{Epochs, LockTable};
use range::{After, Blocked, OnItsWay};
use tscache::TimestampCache;
use write::{Evaluated, Outcome};

pub(crate) use ahead::Lead;
pub(crate) use bulk::ingest::LOAD_AGE_MAX;
pub use cache::budget::RowCacheUsage;
pub(crate) use cluster::Cluster;
pub(crate) use locks::conflicts;
pub(crate) use range::RangeState;
pub(crate) use read::raw_columns;
pub(crate) use stretch::{covered, rest};

/// Bytes of rows after which an answer to many scans ends.
const SCANS_BYTES: usize = 1 << 20;

/// Farther ahead of the present nothing has landed under an earlier lease: none reaches so far (L1).
const LANDED_AHEAD: Duration = Duration::from_secs(10);
/// Up to this many writes land on a thread that others wait for.
const SHORT_WRITES: usize = 500;
/// A bulk write waits for a backlog of the disk in steps of this length, and for so many steps at most.
const BACKLOG_PAUSE: Duration = Duration::from_millis(10);
const BACKLOG_PAUSES_MAX: u32 = 200;

/// The ranges served here.
#[derive(Debug, Default)]
struct Served {
    by_start: BTreeMap<Key, Arc<RangeState>>,
    by_id: FxHashMap<RangeId, Arc<RangeState>>,
}

impl Served {
    fn insert(&mut self, state: Arc<RangeState>) -> Option<Arc<RangeState>> {
        let start = state.lock().span.start.clone();
        let old = self.remove(state.id);
        self.by_start.insert(start, state.clone());
        self.by_id.insert(state.id, state);
        old
    }

    fn remove(&mut self, range: RangeId) -> Option<Arc<RangeState>> {
        let old = self.by_id.remove(&range)?;
        let start = old.lock().span.start.clone();
        if self.by_start.get(&start).is_some_and(|s| Arc::ptr_eq(s, &old)) {
            self.by_start.remove(&start);
        }
        Some(old)
    }
}

/// All ranges that this node holds the lease of. Hears of leases and splits from replication, so it exists before the store does.
pub struct Leaseholders {
    clock: Clock,
    tasks: TaskGroup,
    host: OnceLock<Arc<dyn RangeHost>>,
    engine: OnceLock<Paced>,
    router: OnceLock<Weak<dyn Cluster>>,
    /// For the tasks that a request leaves behind.
    this: Weak<Leaseholders>,
    gc_ttl: OnceLock<Duration>,
    snapshot_age_max: OnceLock<Duration>,
    /// The raw timestamp of [`Self::note_oldest_position`].
    oldest_position: std::sync::atomic::AtomicU64,
    closed_lead: OnceLock<Duration>,
    programs: RwLock<Option<Arc<dyn ProgramEvaluator>>>,
    served: RwLock<Served>,
    /// Ranges split off here whose own lease has not begun yet.
    unborn: Mutex<BTreeMap<RangeId, Arc<RangeState>>>,
    /// What was lately heard of transactions whose intents were met, so that the next intent of the same transaction costs no question.
    fates: Mutex<VecDeque<contention::Met>>,
    reported: concurrency::row_handover::ReportedCommits,
    /// For the caches of all ranges together.
    memory: Memory,
    /// Bytes in the change buffers of all ranges.
    change_buffer_bytes: Arc<AtomicUsize>,
    /// The nodes of the clients of the forwarded transactions that run here.
    pub(crate) origins: Mutex<BTreeMap<AttemptId, NodeId>>,
    /// What `local_reads` saves and costs on this node.
    pub(crate) counts: SpanCounts,
    /// Leases that began without the row locks of the previous leaseholder.
    pub(crate) failovers: AtomicU64,
    /// Rows of a block of columns.
    block_rows: OnceLock<usize>,
    many_writes: OnceLock<usize>,
    /// Latch sets and, with the node and a random start, request ids.
    next: AtomicU64,
    boot: u32,
}

impl std::fmt::Debug for Leaseholders {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Leaseholders({} ranges)", self.served.read().by_id.len())
    }
}

/// What a record said, and will not take back: final records never change (C6), and `min_ts` only grows (C7).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Known {
    Committed(Timestamp),
    Aborted,
    /// It commits at or above this, if at all: its intents are no matter for a reader below.
    Above(Timestamp),
}

/// What is handed over in a planned lease move (L3). Behind it, by number: counters.
#[derive(Serialize, Deserialize)]
struct HandOver {
    tscache: Bytes,
    locks: Bytes,
    closed: Timestamp,
}

/// The number of the counters behind a [`HandOver`].
const HANDED_COUNTERS: u32 = 1;
/// The number of the lock table's epochs there.
const HANDED_LOCK_EPOCHS: u32 = 2;

impl Leaseholders {
    /// Serves nothing yet; hand it to replication as its `RangeEvents`, then to [`crate::Kv::start`].
    pub fn new(clock: Clock, tasks: TaskGroup, entropy: &Entropy) -> Arc<Self> {
        Arc::new_cyclic(|this| Leaseholders {
            clock,
            tasks,
            host: OnceLock::new(),
            engine: OnceLock::new(),
            router: OnceLock::new(),
            this: this.clone(),
            gc_ttl: OnceLock::new(),
            snapshot_age_max: OnceLock::new(),
            oldest_position: Default::default(),
            closed_lead: OnceLock::new(),
            programs: RwLock::new(None),
            served: RwLock::default(),
            unborn: Mutex::default(),
            fates: Mutex::default(),
            reported: Default::default(),
            memory: Memory::default(),
            change_buffer_bytes: Arc::default(),
            counts: SpanCounts::default(),
            failovers: AtomicU64::new(0),
            origins: Mutex::default(),
            block_rows: OnceLock::new(),
            many_writes: OnceLock::new(),
            next: AtomicU64::new(1),
            boot: entropy.fork("requests").rng().random(),
        })
    }

    pub(crate) fn attach(&self, host: Arc<dyn RangeHost>, router: Weak<dyn Cluster>, config: &Config) {
        let _ = self.gc_ttl.set(config.gc_ttl);
        let _ = self.snapshot_age_max.set(config.snapshot_age_max);
        let _ = self.closed_lead.set(config.closed_lead);
        host.limit_lead(config.closed_lead);
        self.memory.rows.set(config.row_cache_bytes);
        self.memory.columns.set(config.column_cache_bytes);
        self.memory.marks.set_for_row_cache(config.row_cache_bytes);
        if !config.unused_caches.is_empty() {
            let _ = self.memory.unused.set(config.unused_caches.clone());
            // A lease may have begun already, though nothing has been served.
            self.all().iter().for_each(|state| state.lock().cache = Cache::new(self.memory.clone()));
        }
        let _ = self.block_rows.set(config.column_block_rows);
        let _ = self.many_writes.set(config.many_writes);
        let _ = self.engine.set(Paced::new(host.engine().clone()));
        let _ = self.host.set(host);
        let _ = self.router.set(router);
    }

    pub(crate) fn register_programs(&self, evaluator: Arc<dyn ProgramEvaluator>) {
        *self.programs.write() = Some(evaluator);
    }

    pub(crate) fn start_program(&self, program: &Bytes) -> Result<Box<dyn Program>, KvError> {
        let evaluator = self.programs.read().clone();
        let evaluator = evaluator.ok_or_else(|| KvError::Internal("no program evaluator is registered on this node".into()))?;
        evaluator.start(program).map_err(|e| KvError::Internal(format!("scan program: {e}")))
    }

    /// See [`ProgramEvaluator::row_keys`].
    pub(crate) fn row_keys(&self, mapping: &[u8], entries: &[(&Key, &Bytes)]) -> Vec<Key> {
        let evaluator = self.programs.read().clone();
        evaluator.map_or_else(Vec::new, |evaluator| evaluator.row_keys(mapping, entries))
    }

    fn router(&self) -> Option<Arc<dyn Cluster>> {
        self.router.get().and_then(Weak::upgrade)
    }

    fn reader(&self) -> &dyn Reader {
        // `execute` refuses before `attach`, so evaluation never gets here without an engine.
        match self.engine.get() {
            Some(engine) => engine,
            None => unreachable!("a request was evaluated before the node was assembled"),
        }
    }

    /// The engine for background work outside of an evaluation.
    fn unpaced_reader(&self) -> &dyn Reader {
        match self.engine.get() {
            Some(paced) => &*paced.engine,
            None => self.reader(),
        }
    }

    /// To be taken before a range is asked whether it serves, and given to [`Self::nothing_removed`] before what the engine said is told. A process that was
    /// stopped for long may find, in between, that others have taken the range over and its replica is gone, with all that there was to see.
    fn removals(&self) -> u64 {
        self.host.get().map_or(0, |host| host.removals())
    }

    fn nothing_removed(&self, state: &RangeState, since: u64) -> Result<(), Refusal> {
        if self.removals() == since { Ok(()) } else { Err(refusal(state.not_serving())) }
    }

    /// From here on nothing has been collected, whatever anybody protects. What lands or is validated in the same step lies above, so that the
    /// versions that speak against it are there.
    fn all_kept(&self) -> Timestamp {
        self.gc_ttl.get().map_or(Timestamp::ZERO, |ttl| self.clock.now().latest.minus(*ttl))
    }

    /// Memory that the row caches take.
    pub(crate) fn row_cache_bytes(&self) -> usize {
        self.memory.rows.usage().0
    }

    /// The use of the row caches' budget.
    pub(crate) fn row_cache_usage(&self) -> RowCacheUsage {
        let Memory { rows, columns, .. } = &self.memory;
        let lent = columns.usage().0.saturating_sub(columns.share());
        RowCacheUsage { bytes: rows.usage().0 + lent, capacity: rows.share(), hits: rows.hits() }
    }

    pub(crate) fn resize_row_cache(&self, bytes: usize) {
        self.memory.rows.set(bytes);
    }

    /// Memory that rows in columns take.
    pub(crate) fn column_cache_bytes(&self) -> usize {
        self.memory.columns.usage().0
    }

    fn block_rows(&self) -> usize {
        self.block_rows.get().copied().unwrap_or(usize::MAX)
    }

    fn next_id(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed)
    }

    fn request_id(&self, node: NodeId) -> RequestId {
        RequestId((u128::from(node.0) << 96) | (u128::from(self.boot) << 64) | u128::from(self.next_id()))
    }

    /// The range that serves `key` on this node, if one does.
    pub(crate) fn serving(&self, key: &[u8]) -> Option<Arc<RangeState>> {
        let served = self.served.read();
        let (_, state) = served.by_start.range::<[u8], _>((std::ops::Bound::Unbounded, std::ops::Bound::Included(key))).next_back()?;
        // Not the span under the mutex, which others hold while they read: whether it is still so is asked again with the mutex (`RangeState::admit`).
        state.replica.descriptor().span.contains(key).then(|| state.clone())
    }

    /// The range that serves the keys right below `end` on this node, if one does.
    pub(crate) fn serving_below(&self, end: &[u8]) -> Option<Arc<RangeState>> {
        let served = self.served.read();
        let (_, state) = served.by_start.range::<[u8], _>((std::ops::Bound::Unbounded, std::ops::Bound::Excluded(end))).next_back()?;
        (state.lock().span.end[..] >= *end).then(|| state.clone())
    }

    /// A range served on this node.
    pub(crate) fn by_id(&self, range: RangeId) -> Option<Arc<RangeState>> {
        self.served.read().by_id.get(&range).cloned()
    }

    /// All ranges served on this node, by id.
    pub(crate) fn all(&self) -> Vec<Arc<RangeState>> {
        let mut all: Vec<_> = self.served.read().by_start.values().cloned().collect();
        all.sort_by_key(|s| s.id);
        all
    }

    /// Does what a request asks, here.
    pub(crate) async fn execute(&self, state: &Arc<RangeState>, header: &Header, request: &Request) -> Result<Response, Refusal> {
        if self.host.get().is_none() {
            return Err(KvError::Unavailable("the node is starting".into()).into());
        }
        state.note_request(self.client_node(header.attempt), request);
        match request {
            Request::Get { gets } => self.get(state, header, gets).await.map(Response::Points),
            Request::Scan(scan) => self.scan(state, header, scan).await.map(Response::Page),
            Request::Scans { scans } => {
                let (mut replies, mut bytes) = (Vec::with_capacity(scans.len()), 0);
                for scan in scans {
                    self.load_scans(state, scans, replies.len()).await;
                    let reply = self.scan(state, header, scan).await?;
                    bytes += reply.rows.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
                    replies.push(reply);
                    if bytes >= SCANS_BYTES {
                        break;
                    }
                }
                Ok(Response::Pages(replies))
            }
            Request::Validate { reads, at } => {
                let validate = || self.try_validate(state, header, reads, *at).map(Response::Valid);
                self.read_loop(state, header, Some(request), &validate).await
            }
            Request::GetSpilled { anchor, view, keys } => {
                self.read_loop(state, header, None, &|| self.try_get_spilled(state, header, anchor, *view, keys).map(Response::Spilled))
                    .await
            }
            Request::ScanSpilled { anchor, view, span, direction, limit } => {
                let read = || self.try_scan_spilled(state, header, anchor, *view, (span, *direction), *limit).map(Response::Spilled);
                self.read_loop(state, header, None, &read).await
            }
            Request::ChangingRows { keys, since } => {
                self.read_loop(state, header, None, &|| self.try_changing_rows(state, header, keys, *since)).await
            }
            Request::Release { key } => {
                state.admit(&state.lock(), key).map_err(refusal)?;
                state.release(header.attempt, true);
                Ok(Response::Resolved(Some(Span { start: state.lock().span.end.clone(), ..Span::all() })))
            }
            Request::Export(export) => Box::pin(self.export(state, header, export)).await,
            Request::PollCommits { span, after } => Box::pin(self.poll_commits(state, header, span, *after)).await,
            Request::ReadPieces { pieces } => Box::pin(self.read_pieces(state, header, pieces)).await,
            Request::SplitIfWritten { since, .. } if !state.lock().last_commits.has_steady_writer(*since) => Ok(Response::Declined),
            Request::Split { key } | Request::SplitIfWritten { key, .. } => Box::pin(self.split(state, key)).await,
            Request::Clear { span, horizon } => Box::pin(self.clear(state, header, span, *horizon)).await,
            Request::Learn { target, fate, key } => {
                state.admit(&state.lock(), key).map_err(refusal)?;
                self.learn_fate(*target, fate);
                Ok(Response::Done)
            }
            Request::Unlock { key, keep } => {
                let mut inner = state.lock();
                state.admit(&inner, key).map_err(refusal)?;
                inner.locks.release_one(key, header.attempt, *keep);
                Ok(Response::Done)
            }
            Request::UnlockKeys { keys } => {
                let mut inner = state.lock();
                keys.iter().try_for_each(|(key, _)| state.admit(&inner, key)).map_err(refusal)?;
                inner.locks.release_many(keys, header.attempt);
                Ok(Response::Done)
            }
            Request::UnlockSpan { span, keep } => {
                let mut inner = state.lock();
                state.admit_span(&inner, span).map_err(refusal)?;
                inner.locks.release_span(span, header.attempt, keep);
                Ok(Response::Done)
            }
            Request::LockedKeys { span } => state.locked_keys(header.attempt, span).map_err(refusal),
            Request::Cuts { span, parts } => {
                let _stay = heavy::stay().await;
                Ok(Response::Cuts(self.stored_cuts(span, *parts as usize)))
            }
            Request::Count { .. } | Request::Standing { .. } | Request::Raise(_) => {
                let outcome = self.change(state, header, request).await;
                // It may have had to wait for somebody else's lock on the row, and holds it now.
                state.lock().locks.release_all(header.attempt);
                outcome
            }
            _ => self.change(state, header, request).await,
        }
    }

    async fn get(&self, state: &Arc<RangeState>, header: &Header, gets: &[PointGet]) -> Result<Vec<PointReply>, Refusal> {
        let (mut replies, mut stay) = (Vec::with_capacity(gets.len()), Stay::default());
        while replies.len() < gets.len() {
            let (since, at, mut loads) = (Instant::now(), replies.len(), Loads::default());
            loop {
                let removals = self.removals();
                let tried = self.evaluate(&mut loads, || match gets[at].lock {
                    None => self.try_gets(state, header, gets, &mut replies),
                    Some(_) => self.try_lock_gets(state, header, gets, &mut replies),
                });
                self.nothing_removed(state, removals)?;
                match tried.map_err(|blocked| self.probe_gets(state, header, &gets[replies.len()..], blocked)) {
                    Err(Blocked::Refused(_)) if heavy::was_put_off() => stay.begin().await,
                    Ok(()) => break,
                    // Some of them are there: the next one has its own time to wait.
                    Err(blocked) if replies.len() > at => {
                        self.wait(state, header, blocked, Instant::now()).await?;
                        break;
                    }
                    Err(blocked) => self.wait(state, header, blocked, since).await?,
                }
            }
        }
        let (hint, since) = (replies.iter().map(|reply| reply.hint).max().unwrap_or_default(), Instant::now());
        while let Err(blocked) = state.check_hint(header, hint) {
            self.wait(state, header, blocked, since).await?;
        }
        Ok(replies)
    }

    /// Evaluates a read until nothing is in its way. With `request`, its other keys are probed after a miss.
    async fn read_loop(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        request: Option<&Request>,
        read: &(dyn Fn() -> Result<Response, Blocked> + Sync),
    ) -> Result<Response, Refusal> {
        let (since, mut stay, mut loads) = (Instant::now(), Stay::default(), Loads::default());
        loop {
            let removals = self.removals();
            let mut tried = self.evaluate(&mut loads, read);
            self.nothing_removed(state, removals)?;
            if let Some(request) = request {
                tried = tried.map_err(|blocked| self.probe(Some(state), header, request, blocked));
            }
            match tried {
                Err(Blocked::Refused(_)) if heavy::was_put_off() => stay.begin().await,
                Ok(response) => return Ok(response),
                Err(blocked) => self.wait(state, header, blocked, since).await?,
            }
        }
    }

    /// Waits while the engine's flushes or compactions lag, so that a bulk write does not make it stall all writers.
    async fn wait_for_disk(&self) {
        for _ in 0..BACKLOG_PAUSES_MAX {
            if !self.engine.get().is_some_and(|paced| paced.engine.is_backlogged()) {
                return;
            }
            tokio::time::sleep(BACKLOG_PAUSE).await;
        }
    }

    async fn scan(&self, state: &Arc<RangeState>, header: &Header, scan: &RangeScan) -> Result<ScanReply, Refusal> {
        let (since, mut stay, mut awaited, mut loads) = (Instant::now(), Stay::default(), Vec::new(), Loads::default());
        loop {
            let removals = self.removals();
            let tried = self.evaluate(&mut loads, || match scan.lock {
                None => self.try_scan(state, header, scan),
                Some(lock) => self.try_lock_scan(state, header, scan, lock),
            });
            self.nothing_removed(state, removals)?;
            match tried {
                Err(Blocked::Refused(_)) if heavy::was_put_off() => stay.begin().await,
                Ok(reply) => {
                    self.unlock_vacated(state, header, &awaited, &reply.locked);
                    return Ok(reply);
                }
                Err(blocked) => {
                    if let Blocked::Lock { key, .. } = &blocked {
                        awaited.retain(|earlier| earlier != key);
                        self.unlock_vacated(state, header, &awaited, &[]);
                        // Rows that are still there stay locked, so they cannot go.
                        awaited = vec![key.clone()];
                    } else if let (Some(key), Some(lock)) = (awaited.first(), scan.lock) {
                        // Its last holder may have spilled the row meanwhile (W3).
                        self.yield_to_intent(state, header, key, lock.strength)?;
                    }
                    self.wait(state, header, blocked, since).await?;
                }
            }
        }
    }

    /// Ascending keys that cut `span`, which is served here, into at most `parts` parts of about the same size.
    pub(crate) fn cuts(&self, span: &Span, parts: usize) -> Vec<Key> {
        let state = self.serving(&span.start);
        if let Some(cuts) = state.as_ref().and_then(|state| state.lock().cache.columns.cuts(span, parts)) {
            return cuts;
        }
        // If there are no cuts, the span is read in one piece, and an error of the disk shows there.
        let mut cuts = self.host.get().and_then(|host| mvcc::cuts(&**host.engine(), span, parts).ok()).unwrap_or_default();
        if let Some(state) = state {
            let inner = state.lock();
            cuts.iter_mut().for_each(|cut| *cut = inner.cache.columns.boundary(std::mem::take(cut)));
        }
        cuts.dedup();
        cuts.retain(|cut| *cut > span.start);
        cuts
    }

    /// The same of what lies on this node's disk, whoever serves it.
    pub(crate) fn stored_cuts(&self, span: &Span, parts: usize) -> Vec<Key> {
        let mut cuts = self.host.get().and_then(|host| mvcc::cuts(&**host.engine(), span, parts).ok()).unwrap_or_default();
        cuts.dedup();
        cuts.retain(|cut| *cut > span.start);
        cuts
    }

    /// Whether this node serves the start of `span`, and has a row in it. This is no read: it waits for nothing and leaves no mark.
    pub(crate) fn serves_rows_in(&self, span: &Span) -> bool {
        let mut has_row = false;
        let mut visit = |_: &[u8], version: mvcc::VersionRef<'_>| {
            has_row = version.value.is_some();
            !has_row
        };
        self.serving(&span.start).is_some()
            && mvcc::scan(self.unpaced_reader(), span, Timestamp::MAX, mvcc::Direction::Forward, &mut visit).is_ok()
            && has_row
    }

    /// Requests that end in a proposal.
    async fn change(&self, state: &Arc<RangeState>, header: &Header, request: &Request) -> Result<Response, Refusal> {
        let (since, mut stay, mut loads) = (Instant::now(), Stay::default(), Loads::default());
        let writes = match request.bare() {
            Request::OnePhase { writes, .. } | Request::BoundedOnePhase { writes, .. } => writes.len(),
            Request::Intents { writes, .. } | Request::Spill { writes, .. } => writes.len(),
            Request::SpillLocks { locks, .. } => locks.len(),
            Request::Fill { entries, .. } | Request::Load { entries } => entries.len(),
            Request::Ingest { entries } => entries.len(),
            // Only large transactions send this.
            Request::ResolveSpan { .. } | Request::RollBackSpilled { .. } | Request::WritePieces { .. } => usize::MAX,
            Request::WritePage(_) | Request::WriteKeyPage(_) => usize::MAX,
            _ => 0,
        };
        let is_ingested = matches!(request, Request::Fill { .. } | Request::Ingest { .. } | Request::Load { .. });
        if is_ingested || matches!(request, Request::Spill { .. } | Request::SpillLocks { .. }) || writes == usize::MAX {
            self.wait_for_disk().await;
        }
        if writes > SHORT_WRITES {
            stay.begin().await;
        }
        loop {
            let removals = self.removals();
            let tried = self.evaluate(&mut loads, || stop::ignored(|| self.try_change(state, header, request)));
            self.nothing_removed(state, removals)?;
            match tried.map_err(|blocked| self.probe(Some(state), header, request, blocked)) {
                Err(Blocked::Refused(_)) if heavy::was_put_off() => stay.begin().await,
                Ok(Outcome::Answer(response)) => return Ok(response),
                Ok(Outcome::Propose(evaluated)) => return self.propose_as(state, *evaluated, is_ingested).await,
                Err(blocked) => self.wait(state, header, blocked, since).await?,
            }
        }
    }

    /// What may have landed somewhere already has to go through: it is not for the statement's end to stop it, only for its coordinator.
    fn try_change(&self, state: &Arc<RangeState>, header: &Header, request: &Request) -> Result<Outcome, Blocked> {
        match request {
            Request::OnePhase { at, writes, reads, remote_reads } => {
                self.try_one_phase(state, header, *at, writes, reads, if *remote_reads { *at } else { Timestamp::MAX })
            }
            Request::BoundedOnePhase { at, limit, writes, reads } => self.try_one_phase(state, header, *at, writes, reads, *limit),
            Request::Intents { at, anchor, writes, stage } => {
                self.try_intents(state, header, *at, anchor, (writes, false), stage.as_deref())
            }
            Request::Recorded(inner, attachment) => self.try_recorded(state, header, inner, attachment),
            Request::WritePieces { pieces } => self.try_write_pieces(state, pieces),
            Request::Stage { at, anchor, keys } => self.try_stage(state, header, *at, anchor, keys),
            Request::CommitRecord { at, anchor } => self.try_commit_record(state, header, *at, anchor),
            Request::Finish { anchor, at, keys } => self.try_finish(state, header, anchor, *at, keys),
            Request::ReportCommit { anchor, at, keys } => self.try_report_commit(state, header, anchor, *at, keys),
            Request::Forget { records } => self.try_forget(state, records),
            Request::Heartbeat { anchor } => self.try_heartbeat(state, header, anchor),
            Request::Push { target, anchor, to, force, suspect } => self.try_push(state, *target, anchor, *to, *force, *suspect),
            Request::Prevent { target, at, keys } => self.try_prevent(state, *target, *at, keys),
            Request::Fence { key, until } => self.try_fence(state, header, key, *until),
            Request::Recover { target, anchor, staged, commit } => self.try_recover(state, *target, anchor, *staged, *commit),
            Request::Resolve { target, at, keys } => self.try_resolve(state, *target, *at, keys),
            Request::ResolveSpan { target, at, span } => self.try_resolve_span(state, *target, *at, span, write::RESOLVE_MAX),
            Request::Count { key, rule, wanted } => self.try_count(state, header, key, rule, *wanted),
            Request::Raise(raise) => self.try_raise(state, header, raise),
            Request::GiveBack { key, unused } => self.try_give_back(state, header, key, *unused),
            Request::Standing { key } => self.try_standing(state, header, key),
            Request::Fill { since, entries } => self.try_fill(state, header, *since, entries),
            Request::Ingest { entries } => self.try_ingest(state, header, entries),
            Request::Load { entries } => self.try_load(state, header, entries),
            Request::WritePage(page) => self.try_write_page(state, header, page, LockStrength::NoKeyUpdate),
            Request::WriteKeyPage(page) => self.try_write_page(state, header, page, LockStrength::Update),
            Request::FencePage { anchor, key } => self.try_fence_page(state, header, anchor, key),
            Request::FindPage { key, seq } => self.try_find_page(state, header, key, *seq),
            Request::Spill { anchor, writes, marks } => self.try_spill(state, header, anchor, writes, marks),
            Request::SpillLocks { anchor, locks } => self.try_spill_locks(state, header, anchor, locks),
            Request::RollBackSpilled { span, savepoint, seq } => self.try_roll_back(state, header, span, *savepoint, *seq),
            Request::BeginValidation { at, anchor } => self.try_begin_validation(state, header, *at, anchor),
            Request::Get { .. }
            | Request::GetSpilled { .. }
            | Request::ScanSpilled { .. }
            | Request::Scan(_)
            | Request::Scans { .. }
            | Request::Validate { .. }
            | Request::Release { .. }
            | Request::Learn { .. }
            | Request::Unlock { .. }
            | Request::UnlockKeys { .. }
            | Request::UnlockSpan { .. }
            | Request::LockedKeys { .. }
            | Request::ChangingRows { .. }
            | Request::Cuts { .. }
            | Request::Clear { .. }
            | Request::Export(_)
            | Request::PollCommits { .. }
            | Request::ReadPieces { .. }
            | Request::CheckedOnePhase { .. }
            | Request::SplitIfWritten { .. }
            | Request::Split { .. } => Err(KvError::Internal("not a change".into()).into()),
        }
    }

    /// A change of the leaseholder's own (resolution, pushed intents) until it is through. Waits for latches and leases only.
    async fn propose_loop(
        &self,
        state: &Arc<RangeState>,
        evaluate: &mut (dyn FnMut() -> Result<Outcome, Blocked> + Send),
    ) -> Result<Response, Refusal> {
        let (since, mut stay) = (Instant::now(), Stay::default());
        loop {
            match stop::ignored(&mut *evaluate) {
                Err(Blocked::Refused(_)) if heavy::was_put_off() => stay.begin().await,
                Ok(Outcome::Answer(response)) => return Ok(response),
                Ok(Outcome::Propose(evaluated)) => return self.propose(state, *evaluated).await,
                Err(Blocked::Refused(refusal)) => return Err(*refusal),
                Err(Blocked::Latch(woken)) => {
                    let _ = woken.await;
                }
                Err(Blocked::Writers(writers)) => self.wait_for_turn(state, *writers, since).await,
                Err(_) => tokio::time::sleep(Duration::from_millis(2)).await,
            }
        }
    }

    async fn propose(&self, state: &Arc<RangeState>, evaluated: Evaluated) -> Result<Response, Refusal> {
        self.propose_as(state, evaluated, false).await
    }

    async fn propose_as(&self, state: &Arc<RangeState>, evaluated: Evaluated, is_ingested: bool) -> Result<Response, Refusal> {
        let Evaluated { lease, mut latches, batch, after, response } = evaluated;
        match mvcc::written(&batch) {
            Ok(written) if written.is_empty() => {}
            Ok(written) => state.lock().note_written(&written, &batch, &after),
            Err(error) => return Err(storage_error(error).into()),
        }
        let closed = state.close(self.closed_target(state), &latches);
        let node = self.host.get().map_or(NodeId(0), |h| h.node());
        let command = Command { request: self.request_id(node), closed, batch };
        let is_awaited = after.over.is_some_and(|attempt| state.lock().locks.is_awaited(attempt));
        let future = match (is_ingested, is_awaited) {
            (true, _) => state.replica.propose_ingest(&lease, command),
            (false, true) => state.replica.propose_urgent(&lease, command),
            (false, false) => state.replica.propose(&lease, command),
        };
        // In the log's queue, in call order: later commands may close its timestamp.
        latches.logged();
        OnItsWay::new(future, latches, after, self.tasks.clone()).applied().await?;
        Ok(response)
    }

    /// Proposes a batch of the background (garbage collection), which needs no latches: it changes nothing that anybody may still read.
    pub(crate) async fn propose_plain(&self, state: &Arc<RangeState>, lease: Lease, batch: Batch) -> Result<(), Refusal> {
        let latches = {
            let mut inner = state.lock();
            // After a merge that came to nothing, the next lease has the same term and a state of its own.
            if inner.ended {
                return Err(refusal(state.not_serving()));
            }
            state.latch(&mut inner, self.next_id(), LatchSpec::default()).map_err(refusal)?
        };
        self.propose(state, Evaluated { lease, latches, batch, after: After::default(), response: Response::Done }).await.map(|_| ())
    }

    /// No latch is held meanwhile: the split itself may write range addressing, which may lie in this very range. Commands in flight
    /// across the split keep their latches on both sides (`RangeState::split_off`).
    async fn split(&self, state: &Arc<RangeState>, key: &Key) -> Result<Response, Refusal> {
        {
            let inner = state.lock();
            state.admit(&inner, key).map_err(refusal)?;
            if inner.span.start == *key {
                return Ok(Response::Done);
            }
        }
        match state.replica.split(key.clone()).await {
            Ok(()) => Ok(Response::Done),
            Err(AdminError::NotLeaseholder(e)) => Err(Refusal::NotLeaseholder(e)),
            // The range's members, its lease or its bounds are changing. The router asks again.
            Err(AdminError::Invalid(why)) => Err(Refusal::Ambiguous(format!("split: {why}"))),
            Err(AdminError::Propose(e)) => Err(Refusal::Ambiguous(format!("split: {e}"))),
        }
    }
}

fn refusal(blocked: Blocked) -> Refusal {
    match blocked {
        Blocked::Refused(refusal) => *refusal,
        other => KvError::Internal(format!("{other:?}")).into(),
    }
}

impl RangeEvents for Leaseholders {
    fn lease_started(&self, replica: &Arc<dyn RangeReplica>, lease: &Lease, handover: Option<Bytes>) {
        let range = replica.range_id();
        // L2.
        let low_water = if Control::LowWater.is_off() { Timestamp::ZERO } else { lease.low_water };
        let epoch = low_water.min(self.clock.now().latest);
        let unborn = self.unborn.lock().remove(&range);
        let cache = Cache::new(self.memory.clone());
        if handover.is_none() && !lease.is_first() {
            self.failovers.fetch_add(1, Ordering::Relaxed);
        }
        let state = match (handover.as_deref().map(grown::read::<HandOver>), unborn) {
            (Some(Ok((h, mut more))), unborn) => {
                let tscache = TimestampCache::taken_over(&h.tscache);
                let mut locks = LockTable::taken_over(&h.locks);
                if let Ok(locks) = &mut locks {
                    locks.set_epochs(more.take(HANDED_LOCK_EPOCHS).unwrap_or_default());
                    locks.mark_all_writers();
                }
                if let Err(e) = tscache.as_ref().map(|_| ()).and(locks.as_ref().map(|_| ())) {
                    tracing::warn!(%range, error = %e, "hand-over not readable; starting from the lease's low-water mark");
                }
                let state = RangeState::new(
                    replica.clone(),
                    lease.term,
                    tscache.unwrap_or_else(|_| TimestampCache::new(low_water)),
                    locks.unwrap_or_else(|_| LockTable::new(epoch)),
                    cache,
                );
                state.raise_closed(h.closed);
                // Without them the rows say where to begin.
                state.lock().counters = Counters::taken_over(more.take(HANDED_COUNTERS).unwrap_or_default());
                if let Some(unborn) = unborn {
                    unborn.pass_latches(&state);
                }
                state
            }
            (_, Some(unborn)) => {
                if !lease.is_first() {
                    unborn.lock().locks.restart_epoch(epoch);
                }
                unborn.adopt(lease.term, low_water)
            }
            _ => RangeState::new(replica.clone(), lease.term, TimestampCache::new(low_water), LockTable::new(epoch), cache),
        };
        state.lock().recent.begin(self.clock.now().latest.plus(LANDED_AHEAD));
        // Earlier leaseholders may have collected garbage up to there.
        state.note_collected(self.all_kept());
        let old = self.served.write().insert(state);
        if let Some(old) = old {
            old.end();
        }
    }

    fn lease_ended(&self, range: RangeId) {
        let old = self.served.write().remove(range);
        if let Some(old) = old {
            old.end();
        }
    }

    fn hand_over(&self, range: RangeId) -> Bytes {
        // A split-off range hands over before its own lease begins; it stays among the unborn for the latches that are still held.
        let served = self.served.write().remove(range);
        let Some(state) = served.or_else(|| self.unborn.lock().get(&range).cloned()) else { return Bytes::new() };
        let (handover, counters, epochs) = {
            let mut inner = state.lock();
            state.stir(&mut inner);
            // From here on nothing raises the cache, takes a lock or counts here any more.
            inner.ended = true;
            inner.locks.forget_ended(usize::MAX);
            let handover = HandOver { tscache: inner.tscache.hand_over(), locks: inner.locks.hand_over(), closed: inner.closed };
            (handover, inner.counters.hand_over(), inner.locks.epochs())
        };
        state.end();
        encode(&handover, counters, &epochs)
    }

    fn range_split(&self, left: &Arc<dyn RangeReplica>, right: &Arc<dyn RangeReplica>) {
        let Some(state) = self.by_id(left.range_id()) else { return };
        let right = state.split_off(right.clone());
        self.unborn.lock().insert(right.id, right);
    }

    fn retire(&self, range: RangeId) -> bool {
        self.retire_idle(range)
    }

    fn range_merged(&self, left: &Arc<dyn RangeReplica>, span: &Span) {
        self.take_in(left, span);
    }

    fn idle(&self, replica: &dyn RangeReplica) {
        if let Some(state) = self.by_id(replica.range_id()) {
            state.go_idle(&mut state.lock());
        }
    }

    fn replica_removed(&self, range: RangeId) {
        self.unborn.lock().remove(&range);
        self.lease_ended(range);
    }
}

fn encode(handover: &HandOver, counters: Vec<Carried>, epochs: &Epochs) -> Bytes {
    let Ok(mut writer) = Writer::new(handover, Version::newest()) else { return Bytes::new() };
    if let Err(error) = writer.field(Version::NEGOTIATED, HANDED_COUNTERS, &counters) {
        tracing::debug!(%error, "counters are not handed over: the next leaseholder leaves a gap");
    }
    if let Err(error) = writer.field(LOCK_CHECKS, HANDED_LOCK_EPOCHS, epochs) {
        tracing::debug!(%error, "the epochs of locks are not handed over");
    }
    writer.finish().into()
}

/// The whole span of a range as it is served now.
pub(crate) fn span_of(state: &RangeState) -> Span {
    state.lock().span.clone()
}
