//! The row locks of a transaction as its gateway knows them: which of them the commit checks (R1), and how they are released early.
//!
//! While a savepoint exists, every lock request is logged before it is sent, with the lock that was held until then. So `ROLLBACK TO` also releases the
//! locks of a request that failed half way.
//!
//! **(R2) A READ COMMITTED statement sees the commits of all previous holders of the transaction's locks.** A lock is free as soon as its holder's commit
//! is applied, which may be before every clock has passed that commit's timestamp. The holder has validated or written the locked key at that timestamp,
//! so the hint that comes with the lock lies above it, and the next snapshot is not taken below the hint.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_clock::thresholds::PAGE_BYTES;
use meridian_storage::{Key, Span, Version};
use rustc_hash::{FxHashMap, FxHashSet};
use tokio::task::JoinHandle;

use crate::api::{ChangedSince, KvError, LOCK_CHECKS, LockStrength, RetryCause, Savepoint, Scan};
use crate::coordinator::Txn;
use crate::coordinator::fetch::range_scan;
use crate::request::{ONE_PHASE_REACH, RangeScan, Request, Response};
use crate::router::{Backoff, SendError, unexpected};

/// Requests to release single locks that are under way at once.
const UNLOCKS_AT_ONCE: usize = 64;
/// More locks than that are released by range, so many at a time.
const UNLOCKED_KEYS: usize = 16_384;

/// What the commit checks of a lock beside the locked row, least first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LockCheck {
    /// Nothing: the lock only avoids conflicts.
    None,
    /// A child's lock on its parent: it is taken again if it was lost.
    Reference,
    /// It must be unbroken, unless it has protected nothing but the write of its row, which C4 checks ([`Txn::checks_written_lock`]).
    UnlessWritten,
    /// It must be unbroken.
    Always,
}

/// A lock that the transaction was granted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RowLock {
    /// How strong.
    pub strength: LockStrength,
    /// The hint that the first grant was answered with (see `leaseholder::concurrency::lock_checks`).
    pub granted: Timestamp,
    /// What the commit checks.
    pub check: LockCheck,
    /// The number of the statement that last asked for it.
    pub statement: u32,
    /// How strong it was before that statement.
    pub earlier: Option<LockStrength>,
}

impl RowLock {
    /// This grant on top of the lock that was held `before`.
    pub fn after(self, before: Option<RowLock>) -> RowLock {
        let Some(before) = before else { return self };
        // A lock that only avoided conflicts so far may have been lost without harm.
        let granted = if before.check == LockCheck::None { self.granted } else { before.granted };
        let earlier = before.strength_before(self.statement);
        RowLock { strength: self.strength.max(before.strength), granted, check: self.check.max(before.check), earlier, ..self }
    }

    /// How strong it was when `statement`, the current one, began.
    pub fn strength_before(&self, statement: u32) -> Option<LockStrength> {
        if self.statement == statement { self.earlier } else { Some(self.strength) }
    }
}

/// A lock request that a rollback to a savepoint undoes.
#[derive(Debug)]
pub(in crate::coordinator) enum Logged {
    /// The lock of a key, and the one held before. `by_scan`: a `Span` entry covers it.
    Key { key: Key, before: Option<RowLock>, by_scan: bool },
    /// A locking scan, which may hold more locks there than it has reported.
    Span(Span),
}

/// The end of a transaction waits so long for the release of its locks.
const RELEASE_WAIT_MAX: Duration = Duration::from_millis(250);
/// It does not wait for other regions if a round trip there takes longer than this.
const RELEASE_DISTANCE_MAX: Duration = Duration::from_millis(20);

/// The release of locks on other nodes. It goes on if the value is dropped.
pub(in crate::coordinator) struct Release(Option<JoinHandle<()>>);

impl Release {
    /// After this, `SKIP LOCKED` and `NOWAIT` find the rows free.
    pub async fn wait(self) {
        if let Some(task) = self.0 {
            _ = tokio::time::timeout(RELEASE_WAIT_MAX, task).await;
        }
    }
}

impl Txn {
    /// Releases all row locks. A distant range gets the message before any request that follows the transaction's end can travel there.
    pub(in crate::coordinator) fn release_row_locks(&mut self) -> Release {
        if self.locked.is_empty() {
            return Release(None);
        }
        let (router, mut spans) = (&self.gateway.router, std::mem::take(&mut self.locked));
        if self.far_delay.is_some_and(|delay| delay > RELEASE_DISTANCE_MAX) {
            // The few trips of this transaction may all have been slow because a node was busy.
            let is_distant = |span: &mut Span| router.is_farther_than(&span.start, RELEASE_DISTANCE_MAX);
            router.release_locks(self.attempt, spans.extract_if(.., is_distant).collect());
        }
        Release(router.release_locks(self.attempt, spans))
    }

    /// A commit in one phase has released the locks in its range, so the transaction does not wait for them. The message is for locks whose
    /// requests were still under way.
    pub(in crate::coordinator) fn released_by_commit(&mut self, range: &Span) {
        self.gateway.router.release_locks(self.attempt, self.locked.extract_if(.., |span| range.covers(span)).collect());
    }

    /// Whether the commit checks locks.
    pub(in crate::coordinator) fn checks_locks(&self) -> bool {
        self.gateway.router.all_know(LOCK_CHECKS) && !Control::UnbrokenLocks.is_off() && !Control::LockValidation.is_off()
    }

    /// Whether the commit checks the lock of a row that it writes. A later statement may rely on that lock to keep other rows still. A serializable
    /// transaction validates those reads themselves.
    pub(in crate::coordinator) fn checks_written_lock(&self, lock: RowLock) -> bool {
        let least = if self.read_under_locks && !self.is_strict() { LockCheck::UnlessWritten } else { LockCheck::Always };
        lock.check >= least && self.checks_locks()
    }

    /// R1 for the locks of the session, before a round of the commit that aims at `at`. The round may end above that (C11).
    pub(in crate::coordinator) fn check_session_locks(&self, at: Timestamp) -> Result<(), KvError> {
        let highest = at.max(self.hint).plus(ONE_PHASE_REACH);
        match self.session_locks {
            Some(generation) if !self.gateway.lease.covers(generation, highest) && !Control::UnbrokenLocks.is_off() => {
                Err(RetryCause::LockLost.at(Key::new()))
            }
            _ => Ok(()),
        }
    }

    /// The lock that the transaction holds on `key`.
    pub(in crate::coordinator) fn lock_on(&self, key: &[u8]) -> Option<RowLock> {
        self.reads.point(key)?.lock
    }

    /// The lock on `key` that was answered with `hint`.
    pub(in crate::coordinator) fn granted(&mut self, key: &Key, strength: LockStrength, hint: Timestamp, check: LockCheck) -> RowLock {
        let router = &self.gateway.router;
        // Below version 11 the hints of a `GLOBAL` table include its lead. The time of the request decides, not that of the answer, which may have
        // been delayed beyond a failover.
        let near = self.lock_requested.plus(self.gateway.config.closed_lead / 3);
        let has_lead = hint > near && !router.all_know(Version::LOCAL_READS) && router.is_global(key);
        if !has_lead || check == LockCheck::Always {
            self.previous_holders = self.previous_holders.max(hint);
        }
        self.has_lock_closed_ahead |= has_lead && strength == LockStrength::Update;
        // A child asks for `Validation::Always` if it knows that every remover of this parent validates its search for children (R5). That spares the trip of the check.
        let check =
            if check == LockCheck::Reference && self.is_constraint_read() && router.is_global(key) { LockCheck::None } else { check };
        // A hint with a lead may lie beyond the next epoch.
        let granted = if has_lead { self.lock_requested } else { hint };
        RowLock { strength, granted, check, statement: self.statement, earlier: None }
    }

    /// Call before a lock request is sent.
    pub(in crate::coordinator) fn note_lock_request(&mut self) {
        self.lock_requested = self.gateway.clock.now().earliest;
    }

    /// What the commit checks of a lock that is asked for now. `explicit`: by the caller, and not by C9.
    pub(in crate::coordinator) fn check_for(&self, explicit: bool) -> LockCheck {
        match (explicit, self.read.unbroken_locks) {
            (false, _) => LockCheck::None,
            (true, false) => LockCheck::UnlessWritten,
            (true, true) => LockCheck::Always,
        }
    }

    /// Logs a request for a lock on `key`.
    pub(in crate::coordinator) fn log_lock(&mut self, key: &Key, strength: LockStrength, by_scan: bool) {
        if !self.buffer.has_savepoints() {
            return;
        }
        let before = self.lock_on(key);
        if before.is_none_or(|before| before.strength < strength) {
            self.lock_log.push((self.buffer.position(), Logged::Key { key: key.clone(), before, by_scan }));
        }
    }

    /// Logs a locking scan of `span`.
    pub(in crate::coordinator) fn log_locking_scan(&mut self, span: &Span) {
        if self.buffer.has_savepoints() && !span.is_empty() {
            self.lock_log.push((self.buffer.position(), Logged::Span(span.clone())));
        }
    }

    /// Drops from the log the locks that intents have replaced. No rollback releases them.
    pub(in crate::coordinator) fn forget_spilled_locks(&mut self) {
        let (reads, spilled) = (&self.reads, self.bulk.as_ref().map(|bulk| &bulk.spilled));
        let is_replaced = |key: &Key| spilled.is_some_and(|spilled| spilled.around(key).is_some()) && reads.point(key).is_none();
        self.lock_log.retain(|(_, logged)| !matches!(logged, Logged::Key { key, .. } if is_replaced(key)));
    }

    /// See `RowLocks::unlock_since`.
    pub(in crate::coordinator) async fn undo_locks(&mut self, savepoint: Savepoint) {
        // A spill that is under way needs the locks of its rows. Its failure ends the transaction, whose next call reports it.
        let must_wait = !self.lock_log.is_empty() && self.spilled().is_some_and(|spilled| spilled.is_spilling);
        if must_wait && Box::pin(self.land_portions(0)).await.is_err() {
            return;
        }
        let undone = self.lock_log.split_off(self.lock_log.partition_point(|(position, _)| *position < savepoint.0));
        let (by_span, strict) = (self.gateway.router.all_know(LOCK_CHECKS), self.is_strict());
        let (mut keys, mut spans) = (BTreeSet::new(), Vec::new());
        for (_, logged) in undone.into_iter().rev() {
            match logged {
                Logged::Key { key, before, by_scan } => {
                    self.reads.restore_lock(&key, before, strict);
                    if !(by_scan && by_span) {
                        keys.insert(key);
                    }
                }
                Logged::Span(span) if by_span => spans.push(span),
                Logged::Span(_) => {}
            }
        }
        for span in spans {
            let keep = self.reads.locks_within(&span);
            let outcome = self.ask_span(span, |span| Request::UnlockSpan { span, keep: keep.clone() }).await;
            self.gateway.router.registry.has_unlocked(self.attempt);
            if let Err(error) = outcome {
                tracing::debug!(%error, "locks of a rolled back scan stay until the transaction ends");
                return;
            }
        }
        self.send_unlocks(&keys.into_iter().rev().collect::<Vec<_>>()).await;
    }

    /// See `RowLocks::unlock`.
    pub(in crate::coordinator) async fn unlock_keys(&mut self, keys: &[Key]) {
        let strict = self.is_strict();
        keys.iter().for_each(|key| self.reads.restore_lock(key, None, strict));
        self.send_unlocks(keys).await;
    }

    /// See `RowLocks::weaken`.
    pub(in crate::coordinator) async fn weaken_row_locks(&mut self, locks: &[(Key, Option<LockStrength>)]) {
        let strict = self.is_strict();
        for (key, strength) in locks {
            let weaker = self.lock_on(key).zip(*strength).map(|(lock, strength)| RowLock { strength: strength.min(lock.strength), ..lock });
            self.reads.restore_lock(key, weaker, strict);
        }
        self.send_unlocks(&locks.iter().map(|(key, _)| key.clone()).collect::<Vec<_>>()).await;
    }

    /// See `RowLocks::preview_keys`. It reads one range, as the store has it.
    pub(in crate::coordinator) async fn preview_locking_scan(&mut self, scan: &Scan) -> Result<Vec<Key>, KvError> {
        if scan.span.is_empty() {
            return Ok(Vec::new());
        }
        let bytes = if scan.limit_bytes == 0 { PAGE_BYTES.get() } else { scan.limit_bytes };
        let request = RangeScan { takes_over: false, ..range_scan(scan, &scan.span, None, false, 0, bytes) };
        match self.scan_range(self.header(), request).await {
            Ok((_, reply)) => Ok(reply.rows.into_iter().map(|(key, _)| key).filter(|key| !self.buffer.writes(key)).collect()),
            // The locking scan reports this error if it meets the same row.
            Err(KvError::Program(_)) => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }

    /// Releases the locks on `keys`, so that no rollback to a savepoint has to.
    pub(in crate::coordinator) async fn release_for_good(&mut self, keys: &[Key]) {
        let (released, strict) = (keys.iter().collect::<FxHashSet<&Key>>(), self.is_strict());
        self.lock_log.retain(|(_, logged)| !matches!(logged, Logged::Key { key, .. } if released.contains(key)));
        for key in keys {
            if self.lock_on(key).is_some() {
                self.reads.restore_lock(key, None, strict);
            }
        }
        self.send_unlocks(keys).await;
    }

    /// Makes the leaseholders' locks on `keys` no stronger than the read set has them. A lock that cannot be released stays until the transaction ends.
    pub(in crate::coordinator) async fn send_unlocks(&mut self, keys: &[Key]) {
        let (router, header) = (self.gateway.router.clone(), self.header());
        let by_range = keys.len() > UNLOCKS_AT_ONCE && router.all_know(Version::LARGE_CLUSTERS);
        for some in keys.chunks(if by_range { UNLOCKED_KEYS } else { UNLOCKS_AT_ONCE }) {
            let kept: FxHashMap<&Key, LockStrength> = some.iter().filter_map(|key| Some((key, self.lock_on(key)?.strength))).collect();
            let keep = |key: &Key| kept.get(key).copied();
            let error = if by_range {
                let request = |keys: Vec<Key>| Request::UnlockKeys { keys: keys.iter().map(|key| (key.clone(), keep(key))).collect() };
                router.ask_all(some, &header, &request).await.err()
            } else {
                let requests: Vec<(Key, Request)> =
                    some.iter().map(|key| (key.clone(), Request::Unlock { key: key.clone(), keep: keep(key) })).collect();
                join_all(requests.iter().map(|(key, request)| router.ask(key, &header, request))).await.into_iter().find_map(Result::err)
            };
            router.registry.has_unlocked(self.attempt);
            if let Some(error) = error {
                tracing::debug!(%error, "locks that were given up stay until the transaction ends");
                return;
            }
        }
    }

    /// See `RowLocks::locked_by_others`.
    pub(in crate::coordinator) async fn list_locks(&mut self, span: Span) -> Result<Option<Vec<Key>>, KvError> {
        let mut all = Some(Vec::new());
        for response in self.ask_span(span, |span| Request::LockedKeys { span }).await? {
            let Response::LockedKeys { keys, floor } = response else { return Err(unexpected(&response)) };
            all = all.zip(keys).map(|(all, keys)| [all, keys].concat());
            self.previous_holders = self.previous_holders.max(floor);
            self.commit_floor = self.commit_floor.max(floor);
        }
        // If earlier reads no longer hold up there, the commit reports it.
        match self.move_to(self.commit_floor).await {
            Ok(()) | Err(KvError::Retry { .. }) => Ok(all),
            Err(error) => Err(error),
        }
    }

    /// See `RowLocks::changing_rows`.
    pub(in crate::coordinator) async fn find_changing_rows(&mut self, rows: &[Key], since: ChangedSince) -> Result<Vec<Key>, KvError> {
        let (router, header) = (self.gateway.router.clone(), self.header());
        if !router.all_know(Version::WRITER_LOCKS) {
            return Ok(rows.to_vec());
        }
        let routes = router.group(&rows.iter().collect::<Vec<_>>()).await?;
        self.went(routes.iter().map(|(route, _)| route));
        let since = if since == ChangedSince::Snapshot { header.read_ts } else { Timestamp::MAX };
        let mut changing = Vec::new();
        for response in router.ask_all(rows, &header, &|keys| Request::ChangingRows { keys, since }).await? {
            let Response::ChangingRows(keys) = response else { return Err(unexpected(&response)) };
            changing.extend(keys);
        }
        Ok(changing)
    }

    /// Sends a request to each range of `span`, about its part.
    async fn ask_span(&mut self, mut left: Span, request: impl Fn(Span) -> Request) -> Result<Vec<Response>, KvError> {
        let (router, header) = (self.gateway.router.clone(), self.header());
        let (mut responses, mut backoff) = (Vec::new(), Backoff::new());
        while !left.is_empty() {
            let route = router.route(&left.start).await?;
            if let Some(part) = left.intersect(&route.span).filter(|part| part.start == left.start) {
                self.count(&route);
                self.went([&route]);
                match router.send(&route, &header, request(part)).await {
                    Ok(response) => {
                        responses.push(response);
                        left.start = route.span.end.clone();
                        continue;
                    }
                    Err(SendError::Kv(error)) => return Err(error),
                    Err(SendError::Stale | SendError::Unknown(_) | SendError::NoAnswer(_)) => {}
                }
            }
            backoff.pause_at(&router, &left.start, "a range does not answer").await?;
        }
        Ok(responses)
    }
}
