//! One served range: its latches, locks, timestamp cache and closed timestamp, and the way of a command from evaluation to applied.
//!
//! All of it is under one short mutex that is never held over an await or a disk write. This order makes C2 hold:
//!
//! ```text
//!   read    mutex { serving? span? no write latch there? raise timestamp cache }   then look at intents, then at versions
//!   write   mutex { serving? span? latch keys, floor = timestamp cache + 1 }       then look at intents and versions, propose, apply,
//!           and only then drop the latches
//! ```
//! A read that comes first has raised the cache, so the write gets a timestamp above it. A read that comes later meets the latch, and waits until the
//! write is applied. Intents are looked at before versions: resolution turns the one into the other in one step, so a reader may see both and never
//! neither.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::future::BoxFuture;
use meridian_clock::controls::Control;
use meridian_clock::{TaskGroup, Timestamp};
use meridian_replication::api::{Applied, Lease, NotLeaseholder, ProposeError, RangeId, RangeReplica, Term};
use meridian_replication::span_config::Closing;
use meridian_storage::mvcc::{AttemptId, Intent, Version, Written};
use meridian_storage::{Batch, Key, Span};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;

use super::ahead::Readers;
use super::backup::change_buffer::ChangeBuffer;
use super::bulk::last_commits::LastCommits;
use super::cache::Cache;
use super::cache::intent_free::IntentFreeSpan;
use super::change_log::commit_index::CommitIndex;
use super::concurrency::recent::RecentWrites;
use super::concurrency::span_claims::{Writers, writers_in};
use super::counters::{Counters, Says};
use super::disk::misses::Miss;
use super::gc_plan::GcProgress;
use super::latches::{LatchId, LatchSpec, Latches};
use super::locks::{LockTable, Queued};
use super::tscache::TimestampCache;
use crate::api::{KvError, LockStrength, LockWait};
use crate::request::{Refusal, storage_error};

/// Why a request cannot go on now.
#[derive(Debug)]
pub(crate) enum Blocked {
    /// Another request is being evaluated or applied there.
    Latch(oneshot::Receiver<()>),
    /// Others write in spans that the request needs as a whole.
    Writers(Box<Writers>),
    /// Somebody holds the row.
    Lock { key: Key, queued: Queued, wait: LockWait },
    /// A foreign intent. `push_to`: a reader would be content if it moved above this.
    Intent { key: Key, intent: Box<Intent>, push_to: Option<Timestamp> },
    /// An early intent that a reader at `at` can read or skip once it knows the outcome of its transaction (W5).
    Undecided { key: Key, intent: Box<Intent>, at: Timestamp },
    /// An early intent that holds the row against a lock (W3). `limit`: how long the request may wait.
    Locked { key: Key, intent: Box<Intent>, limit: Option<std::time::Duration> },
    /// Blocks have to be read from a slow disk.
    Disk(Vec<Miss>),
    /// The lease does not reach that far yet (L1): it will in a moment, if it is ours at all.
    Lease,
    /// Not here, or not at all.
    Refused(Box<Refusal>),
}

impl From<Refusal> for Blocked {
    fn from(refusal: Refusal) -> Self {
        Blocked::Refused(Box::new(refusal))
    }
}

impl From<KvError> for Blocked {
    fn from(error: KvError) -> Self {
        Blocked::Refused(Box::new(Refusal::Kv(error)))
    }
}

impl From<meridian_storage::StorageError> for Blocked {
    fn from(error: meridian_storage::StorageError) -> Self {
        storage_error(error).into()
    }
}

/// What the mutex guards.
#[derive(Debug)]
pub(crate) struct Inner {
    /// The keys served.
    pub span: Span,
    /// The lease is gone or being handed over: nothing is served any more.
    pub ended: bool,
    /// In-flight evaluations.
    pub latches: Latches,
    /// Row locks.
    pub locks: LockTable,
    /// What has been read.
    pub tscache: TimestampCache,
    /// What is known of rows without the engine.
    pub cache: Cache,
    /// Where no intent lies.
    pub settled: IntentFreeSpan,
    /// What was written lately.
    pub recent: RecentWrites,
    /// When transactions last committed here.
    pub last_commits: LastCommits,
    /// The versions that the next poll for changes will ask for.
    pub changes: ChangeBuffer,
    /// The commit entries that the next polls will ask for.
    pub commits: CommitIndex,
    /// How far garbage collection has come.
    pub gc_progress: GcProgress,
    /// Counters whose numbers are given out from memory.
    pub counters: Counters,
    /// Nothing will be written at or below this any more.
    pub closed: Timestamp,
    /// Nothing is evaluated here, and replication moves the closed timestamp on by itself ([`RangeState::stir`]).
    idle: bool,
    /// Timestamps of writes that are evaluated but not yet in the log: other commands close only what lies below.
    in_flight: BTreeMap<Timestamp, u32>,
    /// Attempts that wait until the intent on a key is resolved.
    intent_waits: BTreeMap<Key, Vec<(AttemptId, oneshot::Sender<()>)>>,
    /// Ranges split off while latches were held, and which: they are held there too, until they are released here.
    heirs: Vec<(Arc<RangeState>, BTreeSet<LatchId>)>,
}

/// One range as its leaseholder serves it. A new lease is a new `RangeState`, and so is a range that has taken in another one.
#[derive(Debug)]
pub(crate) struct RangeState {
    /// The range.
    pub id: RangeId,
    /// Its replica here.
    pub replica: Arc<dyn RangeReplica>,
    /// The term whose lease this state belongs to.
    pub term: Term,
    /// The span epoch of `Inner::span`, changed with it.
    span_epoch: AtomicU64,
    /// Versions below may have been collected, under this lease or one before.
    collected: AtomicU64,
    /// Nodes that read at their own replicas, where timestamps are closed ahead.
    pub readers: Readers,
    inner: Mutex<Inner>,
}

impl RangeState {
    /// The state of a lease that begins.
    pub fn new(replica: Arc<dyn RangeReplica>, term: Term, mut tscache: TimestampCache, locks: LockTable, cache: Cache) -> Arc<Self> {
        tscache.charge_to(cache.mark_budget());
        let descriptor = replica.descriptor();
        let span = descriptor.span.clone();
        Arc::new(RangeState {
            id: replica.range_id(),
            term,
            span_epoch: AtomicU64::new(descriptor.span_epoch),
            collected: AtomicU64::new(0),
            readers: Readers::default(),
            inner: Mutex::new(Inner {
                span,
                ended: false,
                latches: Latches::default(),
                locks,
                tscache,
                cache,
                settled: IntentFreeSpan::default(),
                recent: RecentWrites::default(),
                last_commits: LastCommits::default(),
                changes: ChangeBuffer::default(),
                commits: CommitIndex::default(),
                gc_progress: GcProgress::default(),
                counters: Counters::default(),
                // A1.
                closed: if Control::ClosedStays.is_off() { Timestamp::ZERO } else { replica.closed_timestamp() },
                idle: false,
                in_flight: BTreeMap::new(),
                intent_waits: BTreeMap::new(),
                heirs: Vec::new(),
            }),
            replica,
        })
    }

    /// From now on versions below `horizon` may be gone.
    pub(crate) fn note_collected(&self, horizon: Timestamp) {
        self.collected.fetch_max(horizon.as_raw(), Ordering::SeqCst);
    }

    /// Below this an attempt cannot tell whether it was here before (C8): its own version may have been collected.
    pub fn collected(&self) -> Timestamp {
        Timestamp::from_raw(self.collected.load(Ordering::SeqCst))
    }

    /// The mutex. Keep it short; no disk, no await.
    pub fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    /// The lease, if it covers `ts` (L1), and the span epoch of now: ask before looking at the span, so that what is proposed for keys that left with a
    /// split is refused when it is applied.
    pub(crate) fn lease_at(&self, ts: Timestamp) -> Result<Lease, Blocked> {
        let span_epoch = self.span_epoch.load(Ordering::Acquire);
        let lease = self.replica.lease().map_err(|e| Blocked::from(Refusal::NotLeaseholder(e)))?;
        if lease.term != self.term {
            return Err(self.not_serving());
        }
        if ts >= lease.expiration {
            return Err(Blocked::Lease);
        }
        Ok(Lease { span_epoch, ..lease })
    }

    /// "Not here."
    pub(crate) fn not_serving(&self) -> Blocked {
        let leader = self.replica.lease().err().and_then(|e| e.leader);
        Refusal::NotLeaseholder(NotLeaseholder { range: self.id, leader }).into()
    }

    /// "Not these keys."
    pub fn mismatch(&self) -> Blocked {
        Refusal::Mismatch(vec![(*self.replica.descriptor()).clone()]).into()
    }

    /// Whether `key` is served here now.
    pub fn admit(&self, inner: &Inner, key: &[u8]) -> Result<(), Blocked> {
        if inner.ended {
            return Err(self.not_serving());
        }
        if !inner.span.contains(key) {
            return Err(self.mismatch());
        }
        Ok(())
    }

    /// Whether all of `span` is served here now.
    pub(crate) fn admit_span(&self, inner: &Inner, span: &Span) -> Result<(), Blocked> {
        if inner.ended {
            return Err(self.not_serving());
        }
        if !inner.span.covers(span) {
            return Err(self.mismatch());
        }
        Ok(())
    }

    /// A4: lets replication close timestamps by itself, if no write is in flight. A write keeps its latches until it is applied.
    pub(crate) fn go_idle(&self, inner: &mut Inner) {
        let has_writes = !inner.latches.is_empty() || !inner.in_flight.is_empty();
        if !inner.ended && (!has_writes || Control::FeedAfterWrites.is_off()) {
            inner.idle = true;
            self.replica.enter_idle();
        }
    }

    /// Something may be evaluated here from now on: what it writes lands above all that was closed meanwhile.
    pub(crate) fn stir(&self, inner: &mut Inner) {
        if std::mem::take(&mut inner.idle) {
            inner.closed = inner.closed.max(self.replica.leave_idle());
        }
    }

    /// The least timestamp above all that is closed, for a write about to be evaluated.
    pub(crate) fn above_closed(&self, inner: &mut Inner) -> Timestamp {
        self.stir(inner);
        inner.closed.next()
    }

    /// Takes latches, all or none.
    pub(crate) fn latch(self: &Arc<Self>, inner: &mut Inner, id: LatchId, mut spec: LatchSpec) -> Result<LatchGuard, Blocked> {
        self.stir(inner);
        debug_assert!(spec.changes.is_empty() || spec.writes.is_empty());
        let (keys, span) = if spec.changes.is_empty() { (&spec.writes, spec.write_span.as_ref()) } else { (&spec.changes, None) };
        inner.cache.forget(keys, span);
        inner.counters.doubt(keys, span);
        let Err(other) = inner.latches.acquire(id, &mut spec) else { return Ok(LatchGuard { state: self.clone(), id, flight: None }) };
        let writers = writers_in(&mut inner.latches, spec.reads.iter().chain(&spec.write_span).cloned());
        Err(writers.unwrap_or_else(|| Blocked::Latch(inner.latches.wait(other))))
    }

    /// Keeps later writers out of `spans`. See `span_claims`.
    pub fn claim(self: &Arc<Self>, id: LatchId, spans: Vec<Span>) -> LatchGuard {
        self.lock().latches.claim(id, spans);
        LatchGuard { state: self.clone(), id, flight: None }
    }

    /// The end of some writer in `spans`. `None`: there is none, or the range is not served any more.
    pub(crate) fn next_writer(&self, spans: &[Span]) -> Option<oneshot::Receiver<()>> {
        let mut inner = self.lock();
        let writer = spans.iter().find_map(|span| inner.latches.writer_in(span)).filter(|_| !inner.ended)?;
        Some(inner.latches.wait(writer))
    }

    /// Stops serving: all who wait here are sent away.
    pub fn end(&self) {
        let mut inner = self.lock();
        inner.ended = true;
        inner.latches.wake_all();
        inner.locks.end();
        inner.intent_waits.clear();
    }

    /// Registers `attempt` as waiting for the intent on `key`. Resolves `Err` when it is sent away.
    pub(crate) fn wait_for_intent(&self, key: &Key, attempt: AttemptId) -> oneshot::Receiver<()> {
        let (wake, woken) = oneshot::channel();
        let mut inner = self.lock();
        if !inner.ended {
            let waiters = inner.intent_waits.entry(key.clone()).or_default();
            waiters.retain(|(_, w)| !w.is_closed());
            waiters.push((attempt, wake));
        }
        woken
    }

    /// What comes after a command, for one who still holds its latches.
    pub fn conclude(&self, after: After) {
        let mut inner = self.lock();
        for (key, version) in &after.written {
            inner.cache.rows.keep_written(key, version);
        }
        for (key, version) in &after.inserted {
            inner.cache.rows.keep_inserted(key, version);
        }
        for (key, version) in &after.became {
            inner.cache.rows.keep_again(key, version);
        }
        for (key, says) in after.counters {
            // A key that has left with a split is not counted here any more.
            if inner.span.contains(&key) {
                inner.counters.applied(key, says);
            }
        }
        if !inner.intent_waits.is_empty() {
            let mut woken: Vec<_> = after.resolved.iter().filter_map(|key| inner.intent_waits.remove(key)).collect();
            if let Some(span) = &after.resolved_span {
                let mut from = inner.intent_waits.split_off(&span.start);
                let mut behind = from.split_off(&span.end);
                inner.intent_waits.append(&mut behind);
                woken.extend(from.into_values());
            }
            for (_, waiter) in woken.into_iter().flatten() {
                let _ = waiter.send(());
            }
        }
        if let Some((attempt, keys)) = &after.replaced_locks {
            inner.locks.release_replaced(*attempt, keys);
        }
        let left = after.over.filter(|attempt| inner.locks.release_some(*attempt));
        drop(inner);
        if let Some(attempt) = left {
            self.free_locks(attempt);
        }
    }

    /// Frees what `attempt` has locked. Of much of it some at a time: others want the mutex, too.
    fn free_locks(&self, attempt: AttemptId) {
        while self.lock().locks.release_some(attempt) {}
    }

    /// Frees the locks of an attempt that is over; `waits_too`: whatever of it still waits here is sent away.
    pub fn release(&self, attempt: AttemptId, waits_too: bool) {
        if waits_too {
            let mut inner = self.lock();
            inner.locks.leave_all(attempt);
            for waiters in inner.intent_waits.values_mut() {
                waiters.retain(|(a, _)| *a != attempt);
            }
        }
        self.free_locks(attempt);
    }

    /// Each attempt that waits for an intent, with the intent's key.
    pub(crate) fn waits_for_intents(&self) -> Vec<(Key, AttemptId)> {
        let inner = self.lock();
        let open = |(key, waiters): (&Key, &Vec<(AttemptId, oneshot::Sender<()>)>)| {
            waiters.iter().filter(|(_, w)| !w.is_closed()).map(|(a, _)| (key.clone(), *a)).collect::<Vec<_>>()
        };
        inner.intent_waits.iter().flat_map(open).collect()
    }

    /// The closed timestamp that the command with `latches` may carry, given the target. It may close its own write, and no other that is not logged.
    pub fn close(&self, target: Timestamp, latches: &LatchGuard) -> Timestamp {
        let mut inner = self.lock();
        let other = inner.in_flight.iter().find(|(ts, count)| Some(**ts) != latches.flight || **count > 1);
        let bound = other.map_or(Timestamp::MAX, |(ts, _)| ts.prev());
        inner.closed = inner.closed.max(target.min(bound));
        inner.closed.min(bound)
    }

    /// The right side of a split: its locks, reads and in-flight latches leave (or, for latches, stay in both).
    pub fn split_off(self: &Arc<Self>, right: Arc<dyn RangeReplica>) -> Arc<RangeState> {
        let span = right.descriptor().span.clone();
        let mut inner = self.lock();
        self.stir(&mut inner);
        let locks = inner.locks.split_off(&span);
        let state = RangeState::new(right, Term(0), inner.tscache.clone(), locks, inner.cache.sibling());
        state.note_collected(self.collected());
        {
            let mut other = state.lock();
            other.span = span.clone();
            other.closed = inner.closed;
            other.counters = inner.counters.split_off(&span);
        }
        inner.pass_latches(&span, &state);
        inner.cache.leave(&span);
        inner.intent_waits.split_off(&span.start);
        inner.span.end = inner.span.end.clone().min(span.start.clone());
        self.span_epoch.store(self.replica.descriptor().span_epoch, Ordering::Release);
        state
    }

    /// Makes the state of a split-off range that of its first lease. Counters stay behind: only a hand-over takes them along (S4).
    pub fn adopt(self: &Arc<Self>, term: Term, low_water: Timestamp) -> Arc<RangeState> {
        let (mut tscache, locks, closed, cache) = {
            let mut inner = self.lock();
            self.stir(&mut inner);
            inner.ended = true;
            inner.locks.forget_noted();
            (inner.tscache.clone(), std::mem::take(&mut inner.locks), inner.closed, inner.cache.sibling())
        };
        tscache.raise_low(low_water);
        let state = RangeState::new(self.replica.clone(), term, tscache, locks, cache);
        state.raise_closed(closed);
        self.pass_latches(&state);
        state
    }

    /// Latches still held here are held in `heir` too, until they are released here.
    pub(crate) fn pass_latches(&self, heir: &Arc<RangeState>) {
        let mut inner = self.lock();
        let span = inner.span.clone();
        inner.pass_latches(&span, heir);
    }

    /// Nothing is written at or below `closed` any more.
    pub(crate) fn raise_closed(&self, closed: Timestamp) {
        let mut inner = self.lock();
        inner.closed = inner.closed.max(closed);
    }

    fn release_latch(&self, id: LatchId, flight: Option<Timestamp>) {
        let heirs = {
            let mut inner = self.lock();
            inner.latches.release(id);
            if let Some(ts) = flight {
                inner.logged(ts);
            }
            if self.closing() != Closing::Behind {
                self.go_idle(&mut inner);
            }
            if inner.heirs.is_empty() { Vec::new() } else { inner.heirs_of(id) }
        };
        for heir in heirs {
            heir.release_latch(id, None);
        }
    }
}

impl Inner {
    /// These versions of `batch` are about to be written, and latched.
    pub fn note_written(&mut self, written: &[Written<'_>], batch: &Batch, after: &After) {
        // Ingested rows and counters end no attempt. A large transaction is resolved in many spans.
        if let (Some(first), Some(_), None) = (written.first(), after.over, &after.resolved_span) {
            self.last_commits.note(first.ts);
        }
        self.recent.note(written);
        self.changes.note(batch);
    }

    fn pass_latches(&mut self, span: &Span, heir: &Arc<RangeState>) {
        let latches = self.latches.copy_for(&super::records::with_records(span));
        let ids: BTreeSet<LatchId> = latches.ids().collect();
        heir.lock().latches = latches;
        if !ids.is_empty() {
            self.heirs.push((heir.clone(), ids));
        }
    }

    /// Other ranges in which the set `id`, which is being released, holds latches since a split.
    fn heirs_of(&mut self, id: LatchId) -> Vec<Arc<RangeState>> {
        let with_it = self.heirs.iter_mut().filter_map(|(heir, ids)| ids.remove(&id).then(|| heir.clone())).collect();
        self.heirs.retain(|(_, ids)| !ids.is_empty());
        with_it
    }

    /// Fixes a lower bound for the timestamp of a write being evaluated: no other command closes it until it is in the log.
    pub(crate) fn begin_write(&mut self, guard: &mut LatchGuard, ts: Timestamp) {
        *self.in_flight.entry(ts).or_insert(0) += 1;
        guard.flight = Some(ts);
    }

    fn logged(&mut self, ts: Timestamp) {
        if let Some(count) = self.in_flight.get_mut(&ts) {
            *count -= 1;
            if *count == 0 {
                self.in_flight.remove(&ts);
            }
        }
    }
}

/// Latches held; dropping releases them.
#[derive(Debug)]
pub(crate) struct LatchGuard {
    state: Arc<RangeState>,
    id: LatchId,
    flight: Option<Timestamp>,
}

impl LatchGuard {
    /// Which set it is.
    pub fn id(&self) -> LatchId {
        self.id
    }

    /// The command is in the log's queue: `closed` may pass its timestamp in later commands.
    pub fn logged(&mut self) {
        if let Some(ts) = self.flight.take() {
            self.state.lock().logged(ts);
        }
    }
}

impl Drop for LatchGuard {
    fn drop(&mut self) {
        self.state.release_latch(self.id, self.flight.take());
    }
}

/// What happens once a command is applied.
#[derive(Debug, Default)]
pub(crate) struct After {
    /// Keys whose intents are gone or moved. The attempts that wait for them look again.
    pub resolved: Vec<Key>,
    /// The same for all intents of an attempt in a span.
    pub resolved_span: Option<Span>,
    /// An attempt that is over: its locks here go.
    pub over: Option<AttemptId>,
    /// Locks of an attempt that intents of these strengths have replaced, ascending by key.
    pub replaced_locks: Option<(AttemptId, Vec<(Key, LockStrength)>)>,
    /// What was written of keys that are kept in memory, for as long as the latch is still held.
    pub written: Vec<(Key, Version)>,
    /// New rows that are likely to be read soon.
    pub inserted: Vec<(Key, Version)>,
    /// What intents became: kept of keys that were kept before the intent came.
    pub became: Vec<(Key, Version)>,
    /// What the rows of counters say now.
    pub counters: Vec<(Key, Says)>,
}

/// A command on its way. If its caller goes away the latches stay until the outcome is known, or a reader could look
/// where something is about to appear.
pub(crate) struct OnItsWay {
    future: Option<BoxFuture<'static, Result<Applied, ProposeError>>>,
    latches: Option<LatchGuard>,
    after: After,
    tasks: TaskGroup,
}

impl OnItsWay {
    /// Watches over a proposal.
    pub fn new(future: BoxFuture<'static, Result<Applied, ProposeError>>, latches: LatchGuard, after: After, tasks: TaskGroup) -> Self {
        OnItsWay { future: Some(future), latches: Some(latches), after, tasks }
    }

    /// Waits until it is applied, then does what comes after and drops the latches.
    pub async fn applied(mut self) -> Result<(), Refusal> {
        let Some(future) = self.future.as_mut() else { return Ok(()) };
        let outcome = future.await;
        self.future = None;
        match self.latches.take() {
            Some(latches) => conclude(latches, std::mem::take(&mut self.after), outcome),
            None => Ok(()),
        }
    }
}

impl Drop for OnItsWay {
    fn drop(&mut self) {
        if let (Some(future), Some(latches)) = (self.future.take(), self.latches.take()) {
            let after = std::mem::take(&mut self.after);
            if tokio::runtime::Handle::try_current().is_ok() {
                self.tasks.spawn(async move {
                    let _ = conclude(latches, after, future.await);
                });
            }
        }
    }
}

fn conclude(latches: LatchGuard, after: After, outcome: Result<Applied, ProposeError>) -> Result<(), Refusal> {
    match outcome {
        Ok(applied) => {
            // What had been applied before may have been overwritten before, too.
            let (written, inserted, became, counters) = Default::default();
            latches.state.conclude(if applied.fresh { after } else { After { written, inserted, became, counters, ..after } });
            Ok(())
        }
        Err(ProposeError::NotLeaseholder(e)) => Err(Refusal::NotLeaseholder(e)),
        Err(ProposeError::Ambiguous(range)) => {
            // Until the next lease begins (when it is decided) nobody may look at what this command might still change.
            latches.state.end();
            Err(Refusal::Ambiguous(format!("{range}: leadership changed while a command was on its way")))
        }
        Err(ProposeError::Overloaded(range)) => Err(KvError::Overloaded(format!("{range}: too many proposals in flight")).into()),
        Err(ProposeError::Storage(e)) => Err(e.into()),
    }
}
