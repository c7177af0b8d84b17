//! The transactions of this gateway that others may wait for, and the search for deadlocks.
//!
//! When a transaction waits at a leaseholder, the leaseholder reports that to the waiter's coordinator. The coordinator sends a probe to the coordinator
//! of the transaction that is waited for. That one passes the probe on along its own waits, and so on:
//!
//! ```text
//!   A waits for B, B waits for C, C waits for A            n1: A → probe [A,B]
//!                                                          n2: B → probe [A,B,C]
//!                                                          n3: C → waits for A, which is in the path: a circle
//! ```
//! Whoever closes the circle names the youngest transaction in it, and that one's coordinator gives up (`40P01`). A session may have several attempts at
//! once, its transaction and the owner of its advisory locks: they wait and hold as one. An attempt whose outcome is decided is no longer part of that:
//! its intents are resolved whatever its session does next.
//!
//! An attempt that locks its plain reads (C9) may have closed the cycle with locks that its client never asked for. So it is the preferred victim, and it
//! gets a retry error instead of `40P01`.
//!
//! Waits are reported again several times a second and forgotten after one second. So lost messages cost time, not correctness.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use meridian_clock::controls::Control;
use meridian_clock::sharded::Sharded;
use meridian_storage::Key;
use meridian_storage::mvcc::AttemptId;
use parking_lot::{Mutex, MutexGuard};
use smallvec::SmallVec;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::Router;
use super::lock_waits::LockWaits;
use crate::api::{KvError, LOCK_CHECKS, RetryCause, SessionId};
use crate::attempt;
use crate::request::NodeMessage;

/// A wait that was not reported again for so long is over.
const WAIT_STALE: Duration = Duration::from_secs(1);
/// The longest chain of waits that is followed.
const PATH_MAX: usize = 24;
/// At most this many holders of one shared lock are followed.
const HOLDERS_MAX: usize = 64;

/// A live attempt: told when it is to give up.
#[derive(Debug, Default)]
pub struct Live {
    verdict: Mutex<Option<KvError>>,
    told: Notify,
}

impl Live {
    /// A verdict that was carried out, or came too late, counts no more: an owner of session locks lives on.
    pub(crate) fn acquit(&self) {
        *self.verdict.lock() = None;
    }

    /// Resolves when this attempt was chosen as the victim of a deadlock.
    pub(crate) async fn condemned(&self) -> KvError {
        loop {
            let told = self.told.notified();
            if let Some(error) = self.verdict.lock().clone() {
                return error;
            }
            told.await;
        }
    }
}

#[derive(Debug, Default)]
struct Entry {
    live: Arc<Live>,
    session: SessionId,
    /// Its outcome is decided, and its session has gone on.
    is_decided: bool,
    waits: BTreeMap<Key, (Instant, Vec<AttemptId>)>,
    /// When the first of `waits` was reported.
    waiting_since: Option<Instant>,
    /// When it last released a lock before its end.
    unlocked_at: Option<Instant>,
    /// When it was first and last seen to close a cycle over one key.
    suspected: Option<(Instant, Instant)>,
}

impl Entry {
    /// The session that must go on before this attempt can release its locks.
    fn held_by(&self) -> Option<SessionId> {
        Some(self.session).filter(|session| *session != SessionId::NONE && !self.is_decided)
    }
}

/// What is known of sessions.
#[derive(Debug, Default)]
struct Sessions {
    attempts: BTreeMap<SessionId, SmallVec<[AttemptId; 2]>>,
    /// Sessions that wait for so long before they send probes.
    deadlock_timeouts: BTreeMap<SessionId, Duration>,
}

/// The live attempts of one node.
#[derive(Debug, Default)]
pub(crate) struct Registry {
    /// A shard of these is locked before one of `sessions`.
    attempts: Sharded<BTreeMap<AttemptId, Entry>>,
    sessions: Sharded<Sessions>,
    pub(crate) lock_waits: LockWaits,
    router: OnceLock<Weak<Router>>,
}

impl Registry {
    pub(crate) fn attach(&self, router: Weak<Router>) {
        let _ = self.router.set(router);
    }

    pub(crate) fn router(&self) -> Option<Arc<Router>> {
        self.router.get().and_then(Weak::upgrade)
    }

    fn attempts(&self, attempt: AttemptId) -> MutexGuard<'_, BTreeMap<AttemptId, Entry>> {
        self.attempts.lock(attempt.0 as usize)
    }

    fn sessions(&self, session: SessionId) -> MutexGuard<'_, Sessions> {
        self.sessions.lock(session.0.unsigned_abs() as usize)
    }

    /// The session that must go on before `attempt` can release its locks.
    fn held_by(&self, attempt: AttemptId) -> Option<SessionId> {
        self.attempts(attempt).get(&attempt).and_then(Entry::held_by)
    }

    /// The other attempts of the session that runs `attempt`.
    fn siblings(&self, attempt: AttemptId) -> SmallVec<[AttemptId; 2]> {
        let session = self.held_by(attempt);
        let mut all = session.and_then(|session| self.sessions(session).attempts.get(&session).cloned()).unwrap_or_default();
        // Once the attempt is decided, the session's next one may have entered the list.
        let is_current = self.held_by(attempt) == session;
        all.retain(|other| is_current && *other != attempt && self.held_by(*other) == session);
        all
    }

    /// The attempts for which this one itself waits.
    fn own_waits(&self, attempt: AttemptId) -> Vec<AttemptId> {
        let attempts = self.attempts(attempt);
        let waits = attempts.get(&attempt).into_iter().flat_map(|entry| entry.waits.values());
        waits.filter(|(at, _)| at.elapsed() < WAIT_STALE).flat_map(|(_, holders)| holders.iter().copied()).collect()
    }

    /// From here on others may find `attempt` in their way.
    pub(crate) fn enter(&self, attempt: AttemptId, session: SessionId) -> Arc<Live> {
        let mut attempts = self.attempts(attempt);
        let entry = attempts.entry(attempt).or_default();
        if session != SessionId::NONE && entry.session == SessionId::NONE {
            entry.session = session;
            self.sessions(session).attempts.entry(session).or_default().push(attempt);
        }
        entry.live.clone()
    }

    /// The session that the attempt belongs to.
    pub(crate) fn session_of(&self, attempt: AttemptId) -> SessionId {
        self.attempts(attempt).get(&attempt).map_or(SessionId::NONE, |e| e.session)
    }

    /// The outcome of `attempt` is decided, and its intents are resolved in the background.
    pub(crate) fn decide(&self, attempt: AttemptId) {
        if let Some(entry) = self.attempts(attempt).get_mut(&attempt) {
            entry.is_decided = !Control::DecidedAttempts.is_off();
        }
    }

    /// `attempt` is over, its intents resolved.
    pub(crate) fn leave(&self, attempt: AttemptId) {
        let mut attempts = self.attempts(attempt);
        let Some(Entry { session, .. }) = attempts.remove(&attempt).filter(|entry| entry.session != SessionId::NONE) else { return };
        let mut sessions = self.sessions(session);
        if let Some(of_session) = sessions.attempts.get_mut(&session) {
            of_session.retain(|other| *other != attempt);
            if of_session.is_empty() {
                sessions.attempts.remove(&session);
            }
        }
    }

    /// Whether `attempt` is run by this node.
    pub(crate) fn is_alive(&self, attempt: AttemptId) -> bool {
        self.attempts(attempt).contains_key(&attempt)
    }

    /// A request of `attempt` came back: it waits no more.
    pub(crate) fn goes_on(&self, attempt: AttemptId) {
        if let Some(entry) = self.attempts(attempt).get_mut(&attempt) {
            entry.waits.clear();
            (entry.waiting_since, entry.suspected) = (None, None);
        }
    }

    /// `attempt` has released a lock and lives on. Other attempts may still be on record as waiting for it, and its own waits would close a cycle with theirs
    /// that never existed. So its waits do not count until those records are stale.
    pub(crate) fn has_unlocked(&self, attempt: AttemptId) {
        if let Some(entry) = self.attempts(attempt).get_mut(&attempt) {
            entry.unlocked_at = Some(Instant::now());
            entry.waits.clear();
        }
    }

    /// Delays the search for deadlocks that the waits of a session start, or (`None`) ends that.
    pub(crate) fn delay_probes(&self, session: SessionId, delay: Option<Duration>) {
        let mut sessions = self.sessions(session);
        match delay {
            Some(delay) => sessions.deadlock_timeouts.insert(session, delay),
            None => sessions.deadlock_timeouts.remove(&session),
        };
    }

    /// The number of live attempts.
    pub(crate) fn len(&self) -> usize {
        self.attempts.lock_each().map(|attempts| attempts.len()).sum()
    }

    /// A message between coordinators.
    pub(crate) fn hear(&self, message: NodeMessage, router: &Router) {
        match message {
            NodeMessage::Waiting { waiter, mut holders, key } => {
                holders.truncate(HOLDERS_MAX);
                {
                    let mut attempts = self.attempts(waiter);
                    let Some(entry) = attempts.get_mut(&waiter) else { return };
                    if entry.unlocked_at.is_some_and(|at| at.elapsed() < WAIT_STALE) {
                        return;
                    }
                    entry.waits.insert(key.clone(), (Instant::now(), holders.clone()));
                    let (since, session) = (*entry.waiting_since.get_or_insert_with(Instant::now), entry.session);
                    if self.sessions(session).deadlock_timeouts.get(&session).is_some_and(|timeout| since.elapsed() < *timeout) {
                        return;
                    }
                }
                for holder in holders {
                    router.tell(attempt::coordinator(holder), NodeMessage::Probe { path: vec![waiter, holder], key: key.clone() });
                }
            }
            NodeMessage::Waited { waiter, micros } => self.lock_waits.add(waiter, Duration::from_micros(micros)),
            NodeMessage::Probe { path, key } => {
                let Some(last) = path.last() else { return };
                for next in self.waits_of(*last) {
                    let again = path.iter().position(|p| *p == next || self.same_session(*p, next));
                    if let Some(at) = again {
                        if !self.is_confirmed(*last, &key) {
                            continue;
                        }
                        let circle = &path[at..];
                        let Some(victim) = choose_victim(circle, router) else { continue };
                        let detail = format!("{} transactions wait for each other: {circle:?}", circle.len());
                        router.tell(attempt::coordinator(victim), NodeMessage::Victim { victim, key: key.clone(), detail });
                    } else if path.len() < PATH_MAX {
                        let mut path = path.clone();
                        path.push(next);
                        router.tell(attempt::coordinator(next), NodeMessage::Probe { path, key: key.clone() });
                    }
                }
            }
            NodeMessage::Victim { victim, key, detail } => {
                let verdict = if locks_reads(victim, router) { RetryCause::Ended.at(key) } else { KvError::Deadlock { key, detail } };
                for attempt in std::iter::once(victim).chain(self.siblings(victim)) {
                    // It may have got what it waited for meanwhile.
                    if let Some(entry) = self.attempts(attempt).get(&attempt)
                        && entry.waits.values().any(|(at, _)| at.elapsed() < WAIT_STALE)
                    {
                        *entry.live.verdict.lock() = Some(verdict.clone());
                        entry.live.told.notify_waiters();
                    }
                }
            }
        }
    }

    /// Whether a cycle counts that `closer` closes, found by a probe from a waiter for `key`. Two waiters for one key seem to wait for each other when a new
    /// leaseholder has queued them in another order, until the old report is stale. So such a cycle must last for longer than that.
    fn is_confirmed(&self, closer: AttemptId, key: &Key) -> bool {
        let mut attempts = self.attempts(closer);
        let Some(entry) = attempts.get_mut(&closer).filter(|entry| entry.waits.contains_key(key)) else { return true };
        let now = Instant::now();
        let first = entry.suspected.filter(|(_, last)| last.elapsed() < WAIT_STALE).map_or(now, |(first, _)| first);
        entry.suspected = Some((first, now));
        first.elapsed() > WAIT_STALE
    }

    fn same_session(&self, a: AttemptId, b: AttemptId) -> bool {
        self.held_by(a).is_some_and(|session| self.held_by(b) == Some(session))
    }

    /// The attempts for which this one waits, and those for which other attempts of its session wait: the session keeps its locks until these waits are over.
    pub(crate) fn waits_of(&self, attempt: AttemptId) -> Vec<AttemptId> {
        let mut all: Vec<AttemptId> = self.siblings(attempt).into_iter().flat_map(|other| self.own_waits(other)).collect();
        // The shards are read one after the other. The waits of its session count only if the attempt was undecided until now.
        if self.held_by(attempt).is_none() {
            all.clear();
        }
        all.extend(self.own_waits(attempt));
        all.sort();
        all.dedup();
        all
    }
}

/// Nodes of older releases set the bit at random.
fn locks_reads(attempt: AttemptId, router: &Router) -> bool {
    attempt::locks_reads(attempt) && router.all_know(LOCK_CHECKS)
}

/// The youngest attempt among those that lock their plain reads, or else among all.
fn choose_victim(cycle: &[AttemptId], router: &Router) -> Option<AttemptId> {
    let preferred = cycle.iter().any(|attempt| locks_reads(*attempt, router));
    let candidates = cycle.iter().copied().filter(|attempt| locks_reads(*attempt, router) == preferred);
    candidates.reduce(|a, b| if attempt::younger(a, b) { a } else { b })
}
