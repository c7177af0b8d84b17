//! One transaction at its gateway (T1, T3, C1–C10).
//!
//! ```text
//!   begin          L = now().latest; every read is a snapshot read at read_ts = L                         (T1, C1)
//!   get, scan      own buffered writes over what the leaseholders answer; each answer goes into the read set
//!   locking read   the newest version; newer than read_ts: earlier reads are validated there and read_ts moves up
//!   put, delete    into the buffer
//!   commit         one range: one proposal (one-phase); several: intents and staging record in parallel     (commit/)
//!   answer         when now().earliest has passed the commit timestamp and every version seen             (T3, C10)
//! ```
//!
//! | | |
//! |---|---|
//! | `interface/` | the methods that SQL calls |
//! | `buffer`, `bulk` | writes and savepoints; intents of a bulk load, written early |
//! | `fetch`, `pages`, `reads` | reads; many spans at once; the read set |
//! | `commit/`, `forget` | the commit; the removal of its record |
//! | `isolation/` | row locks, and what else the weaker levels need |
//! | `snapshots/` | held, lagged and moved snapshots; leaf transactions |
//! | `large/` | transactions that outgrow memory |
//! | `loads/` | loads of new storage, index builds, backups |
//! | `distance/` | fewer trips to other nodes and regions |
//! | `change_log/` | records for change streams |
//! | `sequences/` | counters and transaction IDs |
//! | `session_locks` | locks that outlive transactions |
//! | `object_locks/` | the gateway's lease, and locks on tables |
//! | `notifications/` | messages from committing transactions to listeners on any node |

mod buffer;
mod bulk;
mod change_log;
mod commit;
mod distance;
mod fetch;
mod forget;
mod interface;
mod isolation;
mod large;
pub(crate) mod loads;
pub(crate) mod notifications;
pub(crate) mod object_locks;
mod pages;
mod reads;
pub(crate) mod sequences;
mod session_locks;
mod snapshots;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use bytes::Bytes;
use meridian_clock::controls::Control;
use meridian_clock::heavy::{self, Stay};
use meridian_clock::memory::{Charge, Level};
use meridian_clock::trace::{self, SpanKind};
use meridian_clock::{Clock, Timestamp};
use meridian_replication::api::{NodeId, RangeId};
use meridian_storage::mvcc::AttemptId;
use meridian_storage::{Key, Span, Version};
use parking_lot::Mutex;
use smallvec::SmallVec;
use tokio::time::Instant;

use crate::api::{
    CountRule, Expect, Get, Got, Isolation, Known, KvError, LoadMethod, LoadSize, LoadTarget, LockStrength, LockWait, Locking, OpenIds,
    Page, ReadOptions, Savepoint, Scan, TxnOptions, TxnStats, Validation, View,
};
use crate::attempt;
use crate::config::Config;
use crate::protect::{Open, Protection};
use crate::request::Header;
use crate::router::{Live, Route, Router};
use buffer::WriteBuffer;
use bulk::Bulk;
use distance::forwarding::Probe;
pub(crate) use distance::waits::Waits;
use fetch::LockedRows;
pub use interface::{BulkWrites, Declarations, KvRead, Reader, Routing, RowIdentity, RowLocks, Snapshot, Status, Topology};
use notifications::Notifications;
use object_locks::GatewayLocks;
use reads::ReadSet;
pub(crate) use session_locks::OwnersLease;
pub use session_locks::SessionLocks;
use snapshots::snapshot_reads::SnapshotReads;

/// Bytes of one key with its value at most: what one proposal and one message between nodes carry well.
const ENTRY_BYTES_MAX: usize = 16 << 20;

/// Up to this many keys and spans, the end of a transaction goes through them on a thread that others wait for.
const SHORT_SETS: usize = 2000;

/// What all transactions of a gateway share.
#[derive(Debug)]
pub(crate) struct Gateway {
    pub router: Arc<Router>,
    pub clock: Clock,
    pub config: Config,
    pub protection: Arc<Protection>,
    pub counter: AtomicU32,
    /// Sessions that hold locks, or have.
    pub owners: AtomicU32,
    pub lease: Arc<OwnersLease>,
    pub object_locks: GatewayLocks,
    pub count_queues: sequences::count_queues::CountQueues,
    pub pending_raises: sequences::following_counters::PendingRaises,
    pub notifications: Notifications,
    /// Locked after the lock table.
    pub transaction_ids: Mutex<sequences::transaction_ids::IdTable>,
    pub waits: Waits,
    /// Commits that ended with [`KvError::Ambiguous`].
    pub unknown_commits: AtomicU64,
    /// Records of committed transactions whose intents are resolved (see `forget`).
    pub resolved: Mutex<Vec<(Key, AttemptId)>>,
    /// What its statements have just written in other regions.
    pub own_writes: distance::own_writes::OwnWrites,
    pub range_groups: Mutex<distance::range_groups::RangeGroups>,
}

meridian_clock::impl_auto_traits!(Send, Sync for Gateway {
    router, clock, config, protection, counter, owners, lease, object_locks, count_queues, notifications, transaction_ids, waits,
    unknown_commits, resolved, own_writes, range_groups, pending_raises,
});

impl Gateway {
    /// T3: waits until the clock has certainly passed `depends_on`.
    pub(crate) async fn wait_past(&self, depends_on: Timestamp) {
        if Control::ReplyRule.is_off() || self.clock.now().earliest > depends_on {
            return;
        }
        let since = Instant::now();
        let _span = trace::Span::child("clock_wait", SpanKind::Internal);
        self.clock.wait_until_past(depends_on).await;
        self.waits.replies.add(since);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Open,
    /// A read has failed, or the wait for a lock: only `rollback`, `restart` and `rollback_to` are allowed.
    Failed,
    /// The commit has begun, or a bulk load has failed: more may be left behind than the buffer knows. Only `rollback` and `restart` are allowed.
    Doomed,
    Done,
}

/// A transaction at its gateway. Dropping it unfinished rolls it back.
///
/// Reads overlay the transaction's own buffered writes up to the last [`Txn::begin_statement`], so that a statement does not see
/// its own effects; locking reads overlay all of them.
///
/// After an error other than `LockNotAvailable`, `LockTimeout`, `KeyExists` from a locking read, or `Program`, only `rollback` and `restart` are
/// allowed, and `rollback_to` if the commit has not begun: the transaction goes on from the mark, with the locks and the reads it has.
pub struct Txn {
    gateway: Arc<Gateway>,
    options: TxnOptions,
    /// Begun first; kept over restarts, so that a victim of a deadlock does not stay the youngest.
    started: Timestamp,
    attempt: AttemptId,
    restarts: u32,
    /// [`Status::accesses`].
    accesses: u64,
    /// A statement of this attempt began while it held locks.
    continued_under_locks: bool,
    /// Such a statement has read rows that it did not lock by key. What it read may rest on the earlier locks (R1).
    read_under_locks: bool,
    read_ts: Timestamp,
    /// The newest snapshot that it has moved to, in any attempt. A lagged snapshot stays at or above it.
    newest_snapshot: Timestamp,
    /// Tells the garbage collector that the transaction reads at `read_ts`, until it is over.
    open: Option<Open>,
    held_snapshots: snapshots::held_snapshots::HeldSnapshots,
    buffer: WriteBuffer,
    /// What `buffer` takes of the node's memory.
    buffer_charge: Charge,
    bulk: Option<Bulk>,
    recording: Option<Box<change_log::recording::Recording>>,
    unspilled: large::spill::Unspilled,
    /// A bulk load was part of this attempt, even if `bulk` has been taken to its end.
    wrote_bulk: bool,
    reads: ReadSet,
    snapshot_reads: SnapshotReads,
    overlaid: isolation::overlaid_rows::OverlaidRows,
    prefetched: Option<Box<distance::prefetched_rows::PrefetchedRows>>,
    /// [`Declarations::private_span`]: the end of each span by its start.
    private_spans: std::collections::BTreeMap<Key, Key>,
    new_storage: loads::new_storage::NewStorage,
    packed: large::packed_keys::PackedKeys,
    /// The first row that was locked to be written, and had just been written by another transaction.
    contended: Option<Key>,
    /// The first snapshot up to which locked keys in other regions are known to be absent.
    absent_at: Option<Timestamp>,
    /// The shortest time that a read in another region has taken.
    far_delay: Option<std::time::Duration>,
    /// Counts the calls of `begin_statement`.
    statement: u32,
    /// [`Snapshot::end`] has lowered the isolation level of this attempt.
    snapshot_ended: bool,
    /// No client waits for it.
    background: bool,
    /// G3: the epoch of the gateway in which the transaction must commit.
    lease_epoch: Option<u64>,
    /// [`Txn::take_id`].
    id: Option<Box<sequences::transaction_ids::IdEntry>>,
    /// The options of the [`Reader`] that borrows the transaction, or else the default.
    read: ReadOptions,
    /// [`Declarations::single_statement`].
    is_single_statement: bool,
    /// How many rows the transaction has used without having them confirmed.
    guessed: usize,
    probe: Probe,
    /// [`Declarations::origin`].
    origin: Option<NodeId>,
    /// [`Declarations::read_only`].
    only_reads: bool,
    /// [`Snapshot::pin`].
    pinned: bool,
    /// Some of the reads took long, so that validating them may, too.
    long_reads: bool,
    /// The spans of the ranges in which locks may be held.
    locked: Vec<Span>,
    live: Option<Arc<Live>>,
    /// C10: the newest version looked at, tombstones and filtered rows included.
    seen: Timestamp,
    /// The least timestamp at which a commit would not be pushed, as leaseholders said when they gave a lock.
    hint: Timestamp,
    /// The lock requests since the first savepoint, each with the position of the write buffer.
    lock_log: Vec<(u64, isolation::row_locks::Logged)>,
    /// An instant that is certainly before the last lock request was sent.
    lock_requested: Timestamp,
    /// R2: the previous holders of this transaction's locks have committed below this.
    previous_holders: Timestamp,
    /// [`Status::has_lock_closed_ahead`].
    has_lock_closed_ahead: bool,
    /// The commit must not lie below this ([`RowLocks::locked_by_others`], G4, G5).
    commit_floor: Timestamp,
    /// [`Txn::require_session_locks`].
    session_locks: Option<u64>,
    state: State,
    stats: TxnStats,
    /// The contention time of earlier attempts that has not been taken yet.
    earlier_contention: std::time::Duration,
    touched: SmallVec<[RangeId; 8]>,
}

meridian_clock::impl_auto_traits!(Send, Sync for Txn {
    gateway, options, started, attempt, restarts, accesses, continued_under_locks, read_under_locks, read_ts, open, held_snapshots,
    buffer, buffer_charge, bulk, recording, unspilled, wrote_bulk, reads, snapshot_reads, overlaid, prefetched, private_spans,
    new_storage, packed, contended, absent_at, far_delay, statement, snapshot_ended, background, lease_epoch, id, read, guessed,
    probe, origin, only_reads, is_single_statement, pinned, long_reads, locked, live, seen, hint, lock_log,
    lock_requested, previous_holders, has_lock_closed_ahead, commit_floor, session_locks, state, stats, earlier_contention, touched,
    newest_snapshot,
});

impl Txn {
    pub(crate) fn begin(gateway: Arc<Gateway>, options: TxnOptions) -> Self {
        let now = snapshot(&gateway.clock);
        let attempt = next_attempt(&gateway, now);
        let open = gateway.protection.open(options.as_of.unwrap_or(now), now);
        Txn::new(gateway, options, attempt, now, Some(open))
    }

    /// Without `open` the transaction is finished from the start.
    fn new(gateway: Arc<Gateway>, options: TxnOptions, attempt: AttemptId, now: Timestamp, open: Option<Open>) -> Self {
        Txn {
            read_ts: options.as_of.unwrap_or(now),
            newest_snapshot: Timestamp::ZERO,
            state: if open.is_some() { State::Open } else { State::Done },
            open,
            held_snapshots: Default::default(),
            started: now,
            attempt,
            restarts: 0,
            accesses: 0,
            continued_under_locks: false,
            read_under_locks: false,
            buffer: WriteBuffer::default(),
            buffer_charge: Charge::default(),
            bulk: None,
            recording: None,
            unspilled: large::spill::Unspilled::default(),
            wrote_bulk: false,
            reads: ReadSet::default(),
            snapshot_reads: SnapshotReads::default(),
            overlaid: Default::default(),
            prefetched: None,
            private_spans: Default::default(),
            new_storage: Default::default(),
            packed: Default::default(),
            contended: None,
            absent_at: None,
            far_delay: None,
            statement: 0,
            snapshot_ended: false,
            background: false,
            lease_epoch: None,
            id: None,
            read: ReadOptions::DEFAULT,
            is_single_statement: false,
            guessed: 0,
            probe: Probe::Off,
            origin: None,
            only_reads: false,
            pinned: false,
            long_reads: false,
            locked: Vec::new(),
            live: None,
            seen: Timestamp::ZERO,
            hint: Timestamp::ZERO,
            lock_log: Vec::new(),
            lock_requested: Timestamp::ZERO,
            previous_holders: Timestamp::ZERO,
            has_lock_closed_ahead: false,
            commit_floor: Timestamp::ZERO,
            session_locks: None,
            stats: TxnStats::default(),
            earlier_contention: std::time::Duration::ZERO,
            touched: SmallVec::new(),
            options,
            gateway,
        }
    }

    fn header(&self) -> Header {
        let is_query = self.read.unbroken_locks && self.gateway.router.all_know(meridian_storage::Version::WRITER_LOCKS);
        Header { attempt: self.attempt, read_ts: self.read.at.unwrap_or(self.read_ts), is_query }
    }

    /// A snapshot of the present. T3: what an earlier statement has seen, it has too.
    fn statement_snapshot(&self) -> Timestamp {
        self.above_locks_and_reads(snapshot(&self.gateway.clock))
    }

    fn above_locks_and_reads(&self, at: Timestamp) -> Timestamp {
        let previous_holders = if Control::SnapshotAfterLock.is_off() { Timestamp::ZERO } else { self.previous_holders };
        at.max(self.seen).max(previous_holders)
    }

    /// Whether plain reads are proof of what they saw, up to the commit. Otherwise only those under a lock are.
    pub fn is_strict(&self) -> bool {
        self.options.isolation == Isolation::Serializable
    }

    /// Whether reads are recorded at all: nothing is ever validated in a transaction that cannot write, or at the weaker levels.
    fn records_reads(&self) -> bool {
        self.is_strict()
            && !self.options.read_only
            && !self.only_reads
            && self.read.validation != Validation::Never
            && self.options.as_of.is_none()
    }

    /// Whether the commit validates the present read only because a constraint depends on it.
    fn is_constraint_read(&self) -> bool {
        self.read.validation == Validation::Always && !self.is_strict() && self.options.as_of.is_none()
    }

    fn is_optimistic_read(&self) -> bool {
        self.read.optimistic && self.is_single_statement
    }

    /// C9: from the second restart on a strict transaction locks what it reads.
    fn forced_lock(&self) -> Option<Locking> {
        (self.restarts >= 2 && self.records_reads()).then_some(Locking { strength: LockStrength::NoKeyUpdate, wait: LockWait::Block(None) })
    }

    fn check_open(&self) -> Result<(), KvError> {
        match self.state {
            State::Open => Ok(()),
            _ => Err(KvError::Internal("the transaction is over or has failed; only rollback is possible".into())),
        }
    }

    /// A read in the past must lie in the past, where nothing was collected yet; that is an error before anything is asked.
    fn check_past(&self) -> Result<(), KvError> {
        let Some(at) = self.options.as_of else { return Ok(()) };
        if at > self.gateway.clock.now().latest {
            return Err(KvError::TimestampOutOfRange(format!("cannot read at {at}: it is in the future")));
        }
        self.check_kept(at)
    }

    /// What is read must lie where nothing was collected yet. It is this look **after** an answer has come that makes the answer right (`protect`):
    /// beyond the horizon a read gets an error, never an answer with versions missing.
    fn check_snapshot(&self) -> Result<(), KvError> {
        self.check_kept(self.read_ts)
    }

    /// Up to this moment nothing that a look at `at` could need had been collected.
    fn check_kept(&self, at: Timestamp) -> Result<(), KvError> {
        let now = self.gateway.clock.now();
        if !self.gateway.protection.allows(at, now) {
            return Err(KvError::TimestampOutOfRange(self.gateway.protection.refusal(at, self.started, now)));
        }
        Ok(())
    }

    fn read_at(&mut self, at: Timestamp) {
        self.read_ts = at;
        self.newest_snapshot = self.newest_snapshot.max(at);
        if let Some(open) = &mut self.open {
            self.held_snapshots.register(&self.gateway.protection, &self.gateway.clock);
            open.move_to(at);
        }
    }

    fn check_lock(&self, lock: Option<&Locking>) -> Result<(), KvError> {
        if lock.is_some() && (self.options.as_of.is_some() || self.only_reads) { Err(KvError::ReadOnly) } else { Ok(()) }
    }

    /// Registers the attempt. From here on others may have to wait for it, and can ask whether it lives.
    fn enter(&mut self) {
        if self.live.is_none() {
            self.live = Some(self.gateway.router.registry.enter(self.attempt, self.options.session));
        }
    }

    /// Remembers that locks may be held in a range. Returns whether its span was added.
    fn may_hold_locks(&mut self, route: &Route) -> bool {
        let is_new = !self.locked.iter().any(|s| s.covers(&route.span));
        if is_new {
            self.locked.push(route.span.clone());
        }
        is_new
    }

    /// Forgets a span of [`Txn::may_hold_locks`] whose only request was refused. The caller adds narrower spans for that request.
    /// A stale span may cover thousands of ranges, and the release would visit all of them.
    fn forget_refused(&mut self, refused: &Span) {
        self.locked.retain(|span| span != refused);
    }

    fn count(&mut self, route: &Route) {
        self.also_waited(route.looked_up);
        self.count_range(route.range, route.is_local());
    }

    fn count_range(&mut self, range: RangeId, here: bool) {
        if here {
            self.stats.local_batches += 1;
        } else {
            self.stats.remote_batches += 1;
        }
        if !self.touched.contains(&range) {
            self.touched.push(range);
            self.stats.ranges = self.touched.len() as u64;
        }
    }

    /// Runs a future that may wait for other transactions, until it is done or this transaction must give up.
    async fn guarded<T>(&self, future: Pin<&mut impl Future<Output = Result<T, KvError>>>) -> Result<T, KvError> {
        let Some(live) = &self.live else { return future.await };
        let outcome = tokio::select! {
            biased;
            error = live.condemned() => Err(error),
            outcome = future => outcome,
        };
        self.gateway.router.registry.goes_on(self.attempt);
        outcome
    }

    fn count_retry<T>(&self, outcome: &Result<T, KvError>) {
        if let Err(KvError::Retry { key, .. }) = outcome
            && !matches!(self.probe, Probe::Found(_))
        {
            self.gateway.router.leaseholders().count_conflict(key);
        }
    }

    /// Marks the transaction failed unless the error is one that it survives.
    fn settle<T>(&mut self, outcome: Result<T, KvError>) -> Result<T, KvError> {
        self.count_retry(&outcome);
        if let Err(error) = &outcome
            && self.state == State::Open
            && !matches!(
                error,
                KvError::LockNotAvailable { .. }
                    | KvError::LockTimeout { .. }
                    | KvError::KeyExists { .. }
                    | KvError::Program(_)
                    | KvError::ReadOnly
            )
        {
            self.state = State::Failed;
        }
        outcome
    }

    /// `locks_by_key`: the read locks exactly the keys that it asks for, so the commit validates its answer.
    fn count_read(&mut self, locks_by_key: bool) {
        self.accesses += 1;
        self.read_under_locks |= self.continued_under_locks && !locks_by_key;
    }

    /// At most `rows` of the keys exist.
    async fn get_points(&mut self, gets: Vec<Get>, rows: usize) -> Result<Vec<Got>, KvError> {
        self.count_read(gets.iter().all(|get| get.lock.is_some()));
        self.check_open()?;
        self.check_past()?;
        if let Some(first) = gets.first().filter(|_| self.probe == Probe::On) {
            Box::pin(self.probe_before_read(&first.key)).await?;
        }
        if self.has_many_absent_locks() {
            let outcome = Box::pin(self.release_absent_locks()).await;
            self.settle(outcome)?;
        }
        self.spill_if_due().await?;
        gets.iter().for_each(|get| self.note_read(&get.key, None));
        gets.iter().filter(|get| get.lock.is_none()).for_each(|get| self.note_overlaid_row(&get.key));
        let outcome = self.fetch_points(gets, rows).await;
        let outcome = self.check_overlaid_rows(outcome).await;
        // The wait for the answer may have been long, so the snapshot is checked again.
        self.check_snapshot()?;
        self.settle(outcome)
    }

    async fn scan_page(&mut self, scan: Scan, rows: LockedRows) -> Result<Page, KvError> {
        self.count_read(false);
        self.check_open()?;
        self.check_past()?;
        if self.probe == Probe::On {
            Box::pin(self.probe_before_read(&scan.span.start)).await?;
        }
        self.spill_if_due().await?;
        self.note_scans(std::slice::from_ref(&scan));
        let outcome = self.fetch_page(scan, rows).await;
        let outcome = self.check_overlaid_rows(outcome).await;
        self.check_snapshot()?;
        self.settle(outcome)
    }

    async fn spill_if_due(&mut self) -> Result<(), KvError> {
        if !self.should_spill() {
            return Ok(());
        }
        let outcome = Box::pin(self.spill_now()).await;
        self.settle(outcome)
    }

    /// The outcome of a step of a bulk load.
    fn bulk_step(&mut self, outcome: Result<(), KvError>) -> Result<(), KvError> {
        if outcome.is_err() {
            self.state = State::Doomed;
        }
        outcome
    }

    /// Buffers a write; without a value the key is deleted. Nothing is sent before the commit or a spill.
    pub fn write(&mut self, key: Key, value: Option<Bytes>, expect: Expect) -> Result<(), KvError> {
        self.accesses += 1;
        let bytes = key.len() + value.as_ref().map_or(0, Bytes::len);
        check_size(bytes)?;
        self.check_open()?;
        if self.options.read_only || self.only_reads || self.options.as_of.is_some() {
            return Err(KvError::ReadOnly);
        }
        if expect == Expect::Absent && !self.buffer.writes(&key) && self.reads.point(&key).is_some_and(|p| p.is_locked() && p.live) {
            return Err(KvError::KeyExists { key });
        }
        self.reserve_buffer(bytes)?;
        self.buffer.write(key, value, expect)
    }

    /// Checks that the write buffer may grow by `bytes`, and charges them to the node.
    fn reserve_buffer(&mut self, bytes: usize) -> Result<(), KvError> {
        let (config, buffered) = (&self.gateway.config, self.buffer.bytes());
        if buffered > config.buffer_bytes_max {
            let max = config.buffer_bytes_max >> 20;
            return Err(KvError::LimitExceeded(format!("the transaction has written more than {max} MiB; split it into smaller ones")));
        }
        if self.buffer_charge.set(&config.memory, buffered + bytes) && config.memory.exceeds(Level::RefuseWrites) {
            self.buffer_charge.set(&config.memory, buffered);
            return Err(KvError::OutOfMemory);
        }
        Ok(())
    }

    /// The sets of reads and writes are gone through and freed at the end. If they are large, that happens on a thread of its own.
    async fn stay_if_large(&self) -> Stay {
        if self.buffer.len() + self.reads.len() > SHORT_SETS { heavy::stay().await } else { Stay::default() }
    }

    /// Frees all locks of this attempt and forgets it. Whoever finishes the commit resolves its intents, if there are any; those of a bulk load that never got
    /// to its commit are removed here.
    fn let_go(&mut self) -> isolation::row_locks::Release {
        self.new_storage = Default::default();
        self.abandon_bulk();
        self.discard_records();
        self.forget_origin();
        let release = self.release_row_locks();
        if self.live.take().is_some() {
            self.gateway.router.registry.leave(self.attempt);
        }
        self.open = None;
        self.held_snapshots = Default::default();
        self.lock_log.clear();
        self.session_locks = None;
        release
    }
}

fn check_size(bytes: usize) -> Result<(), KvError> {
    if bytes > ENTRY_BYTES_MAX {
        let message = format!("an entry of {bytes} bytes is larger than the {ENTRY_BYTES_MAX} bytes that a row or index entry may take");
        return Err(KvError::LimitExceeded(message));
    }
    Ok(())
}

/// T1: what was answered before lies below this, whichever node answered.
fn snapshot(clock: &Clock) -> Timestamp {
    let now = clock.now();
    if Control::StartAtLatest.is_off() { now.earliest } else { now.latest }
}

fn next_attempt(gateway: &Gateway, started: Timestamp) -> AttemptId {
    attempt::make(
        gateway.router.node,
        started,
        gateway.counter.fetch_add(1, Ordering::Relaxed) & !(attempt::LOCKS_READS | attempt::FORWARDED),
    )
}

impl Drop for Txn {
    fn drop(&mut self) {
        self.let_go();
    }
}
