//! How other transactions get along with *early* intents: those of a large transaction, which are many and stay for long.
//!
//! **(W5) A reader that knows the outcome of their transaction reads them as versions, or skips them.** It resolves nothing. While that transaction runs,
//! a reader pushes it a little into the future, which serves all readers until then.
//!
//! **(W3) They keep lockers out like the locks that they replace.** A waiter gives up its lock in the lock table meanwhile, since the intent's owner may
//! lock the row again. A locking scan waits only for the rows that it wants, and passes the others like a reader.
//!
//! The gateway resolves them after its commit. If it dies first, the leaseholders' sweep does.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use meridian_clock::controls::Control;
use meridian_clock::{Timestamp, heavy};
use meridian_storage::mvcc::{self, AttemptId, Direction, Intent, IntentHead, IntentReading};
use meridian_storage::{Key, Span};

use super::spill::strength_of;
use crate::api::{KvError, LockStrength, LockWait, Locking};
use crate::attempt;
use crate::leaseholder::cache::dead_runs::Skip;
use crate::leaseholder::contention::SUSPECT_AFTER;
use crate::leaseholder::range::{Blocked, RangeState};
use crate::leaseholder::stretch::{Merged, Portion, Source, Stretch, Verdict, before, run};
use crate::leaseholder::write::RESOLVE_MAX;
use crate::leaseholder::{Known, Leaseholders, conflicts, span_of};
use crate::request::{Fate, Header, LockedRow, RangeScan, Refusal, Response};

/// A push goes between one and two of these into the future. The commit's answer waits that out (T3).
const PUSH_STEP: Duration = Duration::from_millis(64);
/// How often a leaseholder looks for intents that no gateway resolves.
const SWEEP_EVERY: Duration = Duration::from_secs(10);

/// What a reader at `at` does with an intent, given what is `known` of its transaction.
fn reading(intent: IntentHead, known: Option<Known>, reader: AttemptId, at: Timestamp) -> IntentReading {
    if intent.attempt == reader || intent.ts > at || intent.is_lock_only() || Control::ReadIntents.is_off() {
        return IntentReading::Ignore;
    }
    match known {
        Some(Known::Committed(_)) if Control::CommittedIntents.is_off() => IntentReading::Ignore,
        Some(Known::Committed(ts)) if ts <= at && intent.commits_at(ts) => IntentReading::Committed(ts),
        Some(Known::Committed(_) | Known::Aborted) => IntentReading::Ignore,
        Some(Known::Above(min_ts)) if min_ts > at => IntentReading::Ignore,
        Some(Known::Above(_)) | None => IntentReading::Stop,
    }
}

impl Leaseholders {
    /// W5 for one key. `None`: the reader goes on to the key's versions.
    pub(in crate::leaseholder) fn read_intent(&self, header: &Header, key: &Key, intent: Intent) -> Result<Option<mvcc::Version>, Blocked> {
        match reading(intent.head(), self.known_fate(intent.attempt), header.attempt, header.read_ts) {
            IntentReading::Ignore => Ok(None),
            IntentReading::Committed(ts) => Ok(Some(mvcc::Version { ts, writer: intent.attempt, value: intent.value })),
            IntentReading::Stop => Err(Blocked::Undecided { key: key.clone(), intent: Box::new(intent), at: header.read_ts }),
        }
    }

    /// W5 for one page of a plain scan. It looks at the intents of that page only. `begin`: nothing in front of it is alive.
    pub(in crate::leaseholder) fn scan_intents(&self, header: &Header, scan: &RangeScan, begin: Option<&Key>) -> Result<Stretch, Blocked> {
        // Before the cursors open: a transaction whose intents and record have gone since counts as aborted.
        let (fates, at) = (self.known_fates(), header.read_ts);
        let known = |attempt: AttemptId| fates.iter().rev().find(|(other, _)| *other == attempt).map(|(_, known)| *known);
        let decide = |intent: IntentHead| reading(intent, known(intent.attempt), header.attempt, at);
        let merged = Merged { reader: self.reader(), decide: &decide, stopped_at: Cell::new(None) };
        let portion = if scan.limit_rows > 0 { Portion::latched() } else { Portion::page() };
        let program = self.program(scan.program.as_ref())?;
        let stretch =
            run(&Source::Merged(&merged), scan, &Skip { begin: begin.cloned(), ..Skip::default() }, at, portion, program, &mut |_, _| {
                Verdict::Take
            });
        match merged.stopped_at.take() {
            Some((key, intent)) => Err(Blocked::Undecided { key, intent: Box::new(intent), at }),
            None => Ok(stretch?),
        }
    }

    /// How far a reader at `at` pushes the transaction of `intent`. Readers that come together name the same timestamp.
    pub(in crate::leaseholder) fn push_target(&self, intent: IntentHead, at: Timestamp) -> Timestamp {
        if intent.lock_rank().is_none() {
            return at;
        }
        let (now, step) = (self.clock.now().latest, Timestamp::ZERO.plus(PUSH_STEP).as_raw());
        at.max(Timestamp::from_raw(now.plus(PUSH_STEP).as_raw().next_multiple_of(step)))
    }

    /// Whether the transaction of `intent` had not ended at `at`, as far as is known here.
    fn is_pending(&self, intent: IntentHead, at: Timestamp) -> bool {
        match self.known_fate(intent.attempt) {
            Some(Known::Committed(_) | Known::Aborted) => false,
            Some(Known::Above(min_ts)) if min_ts > at => true,
            Some(Known::Above(_)) | None => intent.ts > at,
        }
    }

    /// Whether a locking read has to wait for `intent`, or to ask for its outcome.
    pub(in crate::leaseholder) fn blocks_lock(&self, intent: IntentHead, header: &Header, strength: LockStrength) -> bool {
        if intent.attempt == header.attempt || intent.lock_rank().is_some() && Control::SpilledLocks.is_off() {
            return false;
        }
        !shares(intent, strength) || !(intent.is_lock_only() || self.is_pending(intent, header.read_ts))
    }

    /// Whether a locking scan that is valid at `at` cannot pass `intent`, even if it does not want the row.
    pub(in crate::leaseholder) fn stops_scan(&self, intent: IntentHead, reader: AttemptId, at: Timestamp) -> bool {
        let passes = intent.is_early() && (intent.is_lock_only() || self.is_pending(intent, at));
        intent.attempt != reader && !passes && !Control::ReadIntents.is_off()
    }

    /// The first intent in the way of a locking scan that has read `span` and wants `rows`, and whether it locks one of those.
    pub(in crate::leaseholder) fn first_in_the_way(
        &self,
        header: &Header,
        (span, direction): (&Span, Direction),
        lock: Locking,
        rows: &[LockedRow],
        at: Timestamp,
    ) -> Result<Option<(Key, Intent, bool)>, Blocked> {
        let mut may_block = false;
        let stop = mvcc::find_intent(self.reader(), span, direction, &mut |intent| {
            may_block |= intent.is_early() && self.blocks_lock(intent, header, lock.strength);
            self.stops_scan(intent, header.attempt, at)
        })?;
        let front = stop.as_ref().map_or_else(|| span.clone(), |(key, _)| before(span, direction, key));
        for row in rows.iter().take_while(|row| may_block && front.contains(&row.key)) {
            let intent = mvcc::intent(self.reader(), &row.key)?.filter(|intent| self.blocks_lock(intent.head(), header, lock.strength));
            if let Some(intent) = intent {
                return Ok(Some((row.key.clone(), intent, true)));
            }
        }
        Ok(stop.map(|(key, intent)| (key, intent, false)))
    }

    /// What a request for `lock` does about an intent that blocks it. `Ok`: `SKIP LOCKED` leaves the row out.
    pub(in crate::leaseholder) fn meet_intent(
        &self,
        state: &RangeState,
        header: &Header,
        key: Key,
        intent: Intent,
        lock: Locking,
    ) -> Result<(), Blocked> {
        let (head, intent) = (intent.head(), Box::new(intent));
        if !head.is_early() {
            // The lock was free, so the writer is through.
            return Err(Blocked::Intent { key, intent, push_to: None });
        }
        if shares(head, lock.strength) {
            return Err(Blocked::Intent { key, intent, push_to: Some(header.read_ts) });
        }
        state.lock().locks.yield_to(&key, header.attempt, strength_of(head));
        match lock.wait {
            LockWait::Block(limit) => Err(Blocked::Locked { key, intent, limit }),
            _ if !self.is_pending(head, header.read_ts) => Err(Blocked::Intent { key, intent, push_to: Some(header.read_ts) }),
            LockWait::NoWait => Err(KvError::LockNotAvailable { key }.into()),
            LockWait::SkipLocked => Ok(()),
        }
    }

    /// A staged commit with records holds up all change streams (O3), so its unlocked writes do not wait for an open transaction.
    pub(in crate::leaseholder) fn refuse_to_wait(&self, header: &Header, key: &Key, intent: mvcc::Intent) -> Blocked {
        if self.is_pending(intent.head(), header.read_ts) {
            return KvError::LockNotAvailable { key: key.clone() }.into();
        }
        Blocked::Intent { key: key.clone(), intent: Box::new(intent), push_to: Some(header.read_ts) }
    }

    /// Gives up the lock on `key` that was granted to a waiter, if an early intent has replaced the lock that it waited for.
    pub(in crate::leaseholder) fn yield_to_intent(
        &self,
        state: &RangeState,
        header: &Header,
        key: &Key,
        strength: LockStrength,
    ) -> Result<(), Refusal> {
        let intent = mvcc::intent(self.reader(), key)?.map(|intent| intent.head());
        if let Some(intent) = intent.filter(|intent| intent.is_early() && intent.attempt != header.attempt && !shares(*intent, strength)) {
            state.lock().locks.yield_to(key, header.attempt, strength_of(intent));
        }
        Ok(())
    }

    /// Resolves the intents of transactions whose gateways no longer run them, for as long as the node lives.
    pub(crate) async fn sweep_intents(self: Arc<Self>) {
        loop {
            tokio::time::sleep(SWEEP_EVERY).await;
            let _stay = heavy::stay().await;
            for state in self.all() {
                if let Err(error) = self.sweep_range(&state).await {
                    tracing::debug!(range = %state.id, ?error, "abandoned intents are resolved later");
                }
            }
        }
    }

    async fn sweep_range(&self, state: &Arc<RangeState>) -> Result<(), Refusal> {
        let Some(router) = self.router() else { return Ok(()) };
        let (mut left, mut running) = (span_of(state), Vec::new());
        let is_old = |intent: IntentHead| self.clock.now().latest.since(attempt::started(intent.attempt)) > SWEEP_EVERY;
        while let Some((key, intent)) = mvcc::first_intent(self.reader(), &left)?.filter(|(_, intent)| is_old(intent.head())) {
            let (target, mut alive) = (intent.attempt, router.alive(intent.attempt).await);
            if alive.is_none() {
                tokio::time::sleep(SUSPECT_AFTER).await;
                alive = router.alive(target).await;
            }
            let fate = match alive {
                Some(true) => Fate::Live,
                _ => router.settle(target, &intent.anchor, None, alive.is_some(), alive.is_none()).await?,
            };
            left.start = key;
            match fate {
                Fate::Committed(at) => self.resolve_paced(state, target, Some(at), left.clone()).await?,
                Fate::Aborted => self.resolve_paced(state, target, None, left.clone()).await?,
                // The intents of a running transaction may be many, so those behind them wait for its end.
                _ if intent.head().is_early() => break,
                _ => running.push(target),
            }
            let next = mvcc::find_intent(self.reader(), &left, Direction::Forward, &mut |intent| !running.contains(&intent.attempt))?;
            let Some((key, _)) = next else { break };
            left.start = key;
        }
        Ok(())
    }

    /// Resolves the intents of `target` in `span`, in half of the time at most.
    async fn resolve_paced(&self, state: &Arc<RangeState>, target: AttemptId, at: Option<Timestamp>, span: Span) -> Result<(), Refusal> {
        let mut left = Some(span);
        while let Some(span) = left {
            let begun = tokio::time::Instant::now();
            self.wait_for_disk().await;
            let response = self.propose_loop(state, &mut || self.try_resolve_span(state, target, at, &span, RESOLVE_MAX)).await?;
            left = if let Response::Resolved(left) = response { left } else { None };
            tokio::time::sleep(begun.elapsed()).await;
        }
        Ok(())
    }
}

/// Whether a lock of this strength may be held beside an intent. A writer never may, since a key has room for one intent.
fn shares(intent: IntentHead, strength: LockStrength) -> bool {
    strength <= LockStrength::Share && !conflicts(strength_of(intent), strength)
}
