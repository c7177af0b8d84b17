//! Waiting at the leaseholder: for latches, for locks, for intents. Nobody waits for a dead transaction, and nobody waits in a circle.
//!
//! A wait for another transaction goes on until that one is over. Meanwhile, a few times a second, the leaseholder does this for the waiter:
//!
//! * It asks the other's coordinator whether it still lives; the attempt id names the node. A lock of a dead one is dropped, since locks are never the
//!   proof (C4). An intent of a dead one is settled through its record: push or recovery (C6, C7).
//! * If this node cannot reach the record, because a link is cut, it sends the waiter away to settle the intent itself ([`Refusal::Unsettled`]).
//! * It tells the waiter's coordinator which transaction is waited for. That one sends a probe along the chain of waits. A probe that comes back has
//!   found a deadlock, and the youngest member gives up (`router::registry`).

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_clock::trace;
use meridian_storage::mvcc::{self, AttemptId, Intent, IntentHead};
use meridian_storage::{Key, Span};
use tokio::time::{Instant, sleep, sleep_until};

use super::concurrency::wait_timer::WaitTimer;
use super::locks::Queued;
use super::range::{Blocked, RangeState};
use super::write::RESOLVE_MAX;
use super::{Cluster, Known, Leaseholders};
use crate::api::{KvError, LockStrength, LockWait, RetryCause};
use crate::attempt::NOBODY;
use crate::request::{Fate, Header, Refusal};

/// How long a wait lasts before anybody asks questions.
const FIRST_LOOK: Duration = crate::api::DEADLOCK_TIMEOUT;
/// How often questions are asked after that: detection of a deadlock takes at most a few of these.
const LOOK_EVERY: Duration = Duration::from_millis(150);
/// How long an intent may be in the way before its record is looked at: most are resolved by then.
const FIRST_PUSH: Duration = Duration::from_millis(10);
/// A coordinator that has not been reached for this long is under suspicion.
pub(super) const SUSPECT_AFTER: Duration = Duration::from_secs(2);
/// If the record of an intent in the way is out of reach for this long, the waiter is asked to look for the record itself.
const OUT_OF_REACH: Duration = Duration::from_secs(1);
/// Transactions whose end is remembered.
const FATES_MAX: usize = 32;
/// Up to this many intents of one transaction are resolved one by one by those who meet them. More show that the coordinator does not resolve them, and then
/// they are resolved by the thousand.
const ONE_BY_ONE: u32 = 3;
/// Waiters of which a leaseholder remembers how many early intents of one transaction they have met.
const WAITERS_MAX: usize = 32;
/// How long a lease may fail to reach a timestamp before the range counts as unavailable.
const LEASE_WAIT: Duration = Duration::from_secs(10);

/// A transaction whose intent was met.
pub(super) struct Met {
    attempt: AttemptId,
    known: Known,
    /// Intents resolved by those who met them.
    resolved: u32,
    /// How many entries each waiter resolves when it meets the next early intent. That doubles, so a writer resolves about as many as it needs.
    portions: VecDeque<(AttemptId, usize)>,
}

impl Met {
    fn next_portion(&mut self, waiter: AttemptId) -> usize {
        let known = self.portions.iter().position(|(other, _)| *other == waiter).and_then(|at| self.portions.remove(at));
        let entries = known.map_or(1, |(_, entries)| entries);
        self.portions.truncate(WAITERS_MAX - 1);
        self.portions.push_front((waiter, (2 * entries).min(RESOLVE_MAX)));
        entries
    }
}

/// A place in a lock queue, left when the waiter goes away.
struct Place<'a> {
    state: &'a RangeState,
    key: &'a Key,
    id: u64,
    armed: bool,
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        if self.armed {
            self.state.lock().locks.leave(self.key, self.id);
        }
    }
}

/// Why a wait ended without what was waited for: the key is served elsewhere now, or the attempt is over.
fn sent_away(state: &RangeState, key: &Key) -> Refusal {
    match state.admit(&state.lock(), key) {
        Err(Blocked::Refused(refusal)) => *refusal,
        _ => RetryCause::Ended.at(key.clone()).into(),
    }
}

/// What is known of another coordinator over time.
#[derive(Default)]
struct Suspicion {
    unreached_since: Option<Instant>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Coordinator {
    Alive,
    Suspect,
    Gone,
}

impl Suspicion {
    async fn look(&mut self, router: &dyn Cluster, attempt: AttemptId) -> Coordinator {
        match router.alive(attempt).await {
            Some(true) => {
                self.unreached_since = None;
                Coordinator::Alive
            }
            Some(false) => Coordinator::Gone,
            None => {
                let since = *self.unreached_since.get_or_insert_with(Instant::now);
                if since.elapsed() > SUSPECT_AFTER { Coordinator::Suspect } else { Coordinator::Alive }
            }
        }
    }
}

impl Leaseholders {
    /// Waits until it is worth trying again. Boxed, so that requests that wait for nothing are small.
    pub(super) fn wait<'a>(
        &'a self,
        state: &'a Arc<RangeState>,
        header: &'a Header,
        blocked: Blocked,
        since: Instant,
    ) -> BoxFuture<'a, Result<(), Refusal>> {
        self.wait_for(state, header, blocked, since).boxed()
    }

    async fn wait_for(&self, state: &Arc<RangeState>, header: &Header, blocked: Blocked, since: Instant) -> Result<(), Refusal> {
        let is_contention =
            matches!(blocked, Blocked::Lock { .. } | Blocked::Intent { .. } | Blocked::Undecided { .. } | Blocked::Locked { .. });
        if let Blocked::Lock { key, .. } = &blocked {
            self.count_conflict(key);
        }
        let _timer = is_contention.then(|| WaitTimer::start(self, header.attempt));
        match blocked {
            Blocked::Refused(refusal) => Err(*refusal),
            Blocked::Latch(woken) => {
                let _ = woken.await;
                Ok(())
            }
            Blocked::Writers(writers) => {
                self.wait_for_turn(state, *writers, since).await;
                Ok(())
            }
            Blocked::Disk(misses) => {
                self.load_blocks(misses).await;
                Ok(())
            }
            Blocked::Lease => {
                if since.elapsed() > LEASE_WAIT {
                    return Err(KvError::Unavailable(format!("{}: the lease does not reach the present", state.id)).into());
                }
                sleep(Duration::from_millis(2)).await;
                Ok(())
            }
            Blocked::Lock { key, queued, wait } => self.wait_for_lock(state, header, &key, queued, wait, Instant::now()).await,
            Blocked::Undecided { key, intent, at } => self.wait_for_outcome(state, header, &key, &intent, Some(at)).await.map(drop),
            Blocked::Intent { key, intent, push_to } => {
                if push_to.is_none() && intent.head().is_early() {
                    self.yield_to_intent(state, header, &key, LockStrength::Update)?;
                }
                self.wait_for_intent(state, header, &key, &intent, push_to).await
            }
            Blocked::Locked { key, intent, limit: None } => self.wait_for_intent(state, header, &key, &intent, None).await,
            Blocked::Locked { key, intent, limit: Some(limit) } => {
                let waited = tokio::time::timeout(limit, self.wait_for_outcome(state, header, &key, &intent, None)).await;
                waited.unwrap_or_else(|_| Err(KvError::LockTimeout { key: key.clone() }.into()))?;
                self.resolve_if_over(state, header, &intent, &key).await
            }
        }
    }

    async fn wait_for_lock(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        key: &Key,
        mut queued: Queued,
        wait: LockWait,
        since: Instant,
    ) -> Result<(), Refusal> {
        let mut place = Place { state, key, id: queued.id, armed: true };
        let _span = trace::Span::child("lock_wait", trace::SpanKind::Internal);
        let deadline = match wait {
            LockWait::Block(Some(limit)) => Some(since + limit),
            _ => None,
        };
        let mut next = Instant::now() + FIRST_LOOK;
        let mut suspicion: Vec<(AttemptId, Suspicion)> = Vec::new();
        loop {
            tokio::select! {
                biased;
                granted = &mut queued.granted => {
                    place.armed = false;
                    return match granted {
                        Ok(()) => Ok(()),
                        Err(_) => Err(sent_away(state, key)),
                    };
                }
                _ = sleep_until(deadline.map_or(next, |d| d.min(next))) => {}
            }
            if deadline.is_some_and(|d| Instant::now() >= d) {
                return Err(KvError::LockTimeout { key: key.clone() }.into());
            }
            next = Instant::now() + LOOK_EVERY;
            let others = state.lock().locks.waits_for(key, queued.id);
            let Some(router) = self.router() else { continue };
            if header.attempt != NOBODY {
                router.report_wait(header.attempt, others.clone(), key).await;
            }
            suspicion.retain(|(attempt, _)| others.contains(attempt));
            for other in others {
                let at = match suspicion.iter().position(|(attempt, _)| *attempt == other) {
                    Some(at) => at,
                    None => {
                        suspicion.push((other, Suspicion::default()));
                        suspicion.len() - 1
                    }
                };
                let coordinator = suspicion[at].1.look(&*router, other).await;
                if coordinator != Coordinator::Alive {
                    state.revoke(other, coordinator == Coordinator::Gone, self.clock.now().latest);
                }
            }
        }
    }

    /// Waits until the intent is gone or pushed, and resolves it if its transaction is over.
    async fn wait_for_intent(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        key: &Key,
        intent: &Intent,
        push_to: Option<Timestamp>,
    ) -> Result<(), Refusal> {
        if self.reported_version(state, intent).is_some() {
            return self.propose_loop(state, &mut || self.try_resolve_reported(state, key)).await.map(drop);
        }
        match self.wait_for_outcome(state, header, key, intent, push_to).await? {
            true => self.resolve_if_over(state, header, intent, key).await,
            false => Ok(()),
        }
    }

    /// Waits until the intent is gone or pushed, or until its transaction is known to be over. Returns whether it is the last.
    async fn wait_for_outcome(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        key: &Key,
        intent: &Intent,
        push_to: Option<Timestamp>,
    ) -> Result<bool, Refusal> {
        let target = intent.attempt;
        tracing::trace!(waiter = ?header.attempt, ?target, ?key, at = %intent.ts, ?push_to, "an intent is in the way");
        let _span = trace::Span::child("intent_wait", trace::SpanKind::Internal);
        let mut woken = state.wait_for_intent(key, header.attempt);
        // The intent may have gone between the look and the registration.
        match mvcc::intent(self.reader(), key)? {
            Some(i) if i.attempt == target => {}
            _ => return Ok(false),
        }
        if matches!(self.known_fate(target), Some(Known::Committed(_) | Known::Aborted)) {
            return Ok(true);
        }
        if push_to.is_some_and(|to| !self.is_unsettled(intent.head(), NOBODY, to)) {
            return Ok(false);
        }
        let mut suspicion = Suspicion::default();
        // An early intent will not be resolved in a moment.
        let (mut pause, begun) = (if intent.head().is_early() { Duration::ZERO } else { FIRST_PUSH }, Instant::now());
        loop {
            tokio::select! {
                biased;
                woken = &mut woken => return match woken {
                    Ok(()) => Ok(false),
                    Err(_) => Err(sent_away(state, key)),
                },
                _ = sleep(pause) => {}
            }
            pause = (pause * 2).clamp(FIRST_PUSH, LOOK_EVERY);
            let Some(router) = self.router() else { return Ok(false) };
            if begun.elapsed() > FIRST_LOOK && header.attempt != NOBODY {
                router.report_wait(header.attempt, vec![target], key).await;
            }
            let coordinator = suspicion.look(&*router, target).await;
            let (force, suspect) = (coordinator == Coordinator::Gone, coordinator == Coordinator::Suspect);
            let to = push_to.map(|at| self.push_target(intent.head(), at));
            let settling = tokio::time::timeout(OUT_OF_REACH, router.settle(target, &intent.anchor, to, force, suspect)).await;
            match settling.unwrap_or_else(|_| Err(KvError::Unavailable("the record does not answer".into()))) {
                Ok(fate @ (Fate::Committed(_) | Fate::Aborted)) => {
                    self.learn_fate(target, &fate);
                    return Ok(true);
                }
                Ok(fate @ Fate::Pushed(to)) if push_to.is_some_and(|wanted| to > wanted) => {
                    self.learn_fate(target, &fate);
                    return Ok(false);
                }
                // The request belongs to no attempt that could look for itself: keep waiting.
                Err(KvError::Unavailable(_)) if header.attempt != NOBODY => {
                    return Err(Refusal::Unsettled { target, anchor: intent.anchor.clone(), key: key.clone(), push_to, suspect });
                }
                // Alive, being settled by somebody else, or its record cannot be reached now: keep waiting.
                Ok(_) | Err(_) => {}
            }
        }
    }

    /// Resolves the intent on `key` if its transaction is known to be over, and others behind it if many have been met.
    async fn resolve_if_over(&self, state: &Arc<RangeState>, header: &Header, intent: &Intent, key: &Key) -> Result<(), Refusal> {
        let (target, is_early) = (intent.attempt, intent.head().is_early());
        let (at, entries) = {
            let mut fates = self.fates.lock();
            let Some(met) = fates.iter_mut().find(|met| met.attempt == target) else { return Ok(()) };
            let at = match met.known {
                Known::Committed(at) => Some(at),
                Known::Aborted => None,
                Known::Above(_) => return Ok(()),
            };
            met.resolved = met.resolved.saturating_add(1);
            (at, if is_early { Some(met.next_portion(header.attempt)) } else { (met.resolved > ONE_BY_ONE).then_some(RESOLVE_MAX) })
        };
        let span = Span { start: key.clone(), end: super::span_of(state).end };
        let resolve = &mut || match entries {
            Some(entries) => self.try_resolve_span(state, target, at, &span, entries),
            None => self.try_resolve(state, target, at, std::slice::from_ref(key)),
        };
        self.propose_loop(state, resolve).await.map(drop)
    }

    /// What is remembered of a transaction.
    pub(super) fn known_fate(&self, target: AttemptId) -> Option<Known> {
        self.fates.lock().iter().rev().find(|met| met.attempt == target).map(|met| met.known)
    }

    /// All that is remembered, the latest last.
    pub(super) fn known_fates(&self) -> Vec<(AttemptId, Known)> {
        self.fates.lock().iter().map(|met| (met.attempt, met.known)).collect()
    }

    /// Remembers what a record says. C7: a push is durable there, so the intents themselves need not move.
    pub(super) fn learn_fate(&self, target: AttemptId, fate: &Fate) {
        let known = match fate {
            Fate::Committed(at) => Known::Committed(*at),
            Fate::Aborted => Known::Aborted,
            Fate::Pushed(to) => Known::Above(*to),
            Fate::Live | Fate::Staging { .. } => return,
        };
        let mut fates = self.fates.lock();
        let before = fates.iter().position(|met| met.attempt == target).and_then(|at| fates.remove(at));
        if fates.len() >= FATES_MAX {
            fates.pop_front();
        }
        fates.push_back(match (before, known) {
            // Answers to pushes may come in any order.
            (Some(met @ Met { known: Known::Committed(_) | Known::Aborted, .. }), Known::Above(_)) => met,
            (Some(met @ Met { known: Known::Above(before), .. }), Known::Above(to)) => Met { known: Known::Above(before.max(to)), ..met },
            (Some(met), _) => Met { known, ..met },
            (None, _) => Met { attempt: target, known, resolved: 0, portions: VecDeque::new() },
        });
    }

    /// Whether an intent is in the way of a reader at `at`.
    pub(super) fn in_the_way(&self, intent: IntentHead, reader: AttemptId, at: Timestamp) -> bool {
        !intent.is_lock_only() && self.is_unsettled(intent, reader, at)
    }

    /// Whether an intent is of another transaction, which may have ended at or below `at`.
    pub(super) fn is_unsettled(&self, intent: IntentHead, reader: AttemptId, at: Timestamp) -> bool {
        intent.attempt != reader
            && intent.ts <= at
            && !Control::ReadIntents.is_off()
            && !matches!(self.known_fate(intent.attempt), Some(Known::Above(min_ts)) if min_ts > at)
    }
}
