//! Waits for locks: at this gateway, and for strong locks at every other one (G2).
//!
//! A request is sent to all gateways at once, so without contention it costs one round trip. Until all have granted it, it can give way:
//!
//! * A [`Queueing::Fair`] request *yields* when a cycle of waits may run through it: it goes to the end of the queues.
//! * A [`Queueing::Online`] request leaves the queues after a short time, waits for the old holders without blocking new ones, and queues again.
//!
//! The time between two such steps doubles, so no request starves.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use meridian_clock::Timestamp;
use meridian_storage::Key;
use meridian_storage::mvcc::AttemptId;
use tokio::time::Instant;

use super::cover::lease_lost;
use super::handle::LockStack;
use super::lease::ask_or_fence;
use super::members::Member;
use super::messages::{Answer, POLL_MAX, Question, poll, shared_state};
use super::table::{Blocker, Progress, Request};
use crate::api::{KvError, LockWait, ObjectLock, Queueing};
use crate::coordinator::Gateway;
use crate::router::Live;

/// How long a request queues before it first gives way.
const FIRST_PATIENCE: Duration = Duration::from_millis(50);
/// A request yields to the same earlier one again after this time. The first yield does not help if that one has yet to arrive at a slow gateway.
const YIELD_AGAIN: Duration = Duration::from_secs(1);
/// Locks that one transaction may hold.
const HELD_MAX: usize = 200_000;

impl LockStack {
    pub(super) async fn wait_for_locks(&mut self, locks: &[ObjectLock], wait: LockWait, queueing: Queueing) -> Result<Timestamp, KvError> {
        let gateway = self.gateway.clone();
        if self.count() + locks.len() > HELD_MAX {
            return Err(KvError::LimitExceeded(format!("a transaction may hold at most {HELD_MAX} locks on tables and other objects")));
        }
        loop {
            self.wait_for_lease().await?;
            let outcome = match self.try_acquire(locks) {
                Some(released) => return Ok(released),
                None => match Acquisition::begin(self, &gateway, locks) {
                    Ok(Some(mut acquisition)) => acquisition.run(wait, queueing).await,
                    Ok(None) => Ok(Timestamp::ZERO),
                    Err(error) => Err(error),
                },
            };
            // A transaction without locks has lost nothing with the lease.
            if outcome != Err(lease_lost()) || self.count() > 0 {
                return outcome;
            }
            self.release_to(0);
        }
    }
}

/// One request, from its first message to its confirmation.
struct Acquisition<'a> {
    locks: &'a mut LockStack,
    gateway: &'a Arc<Gateway>,
    holder: AttemptId,
    live: Arc<Live>,
    request: Request,
    /// The gateways that have granted the present state of the request, with their last release. `None` is this gateway.
    granted: BTreeMap<Option<Member>, Timestamp>,
    /// Earlier requests that this one has yielded to, and when.
    yielded_to: BTreeMap<AttemptId, Instant>,
    confirmed: bool,
}

impl<'a> Acquisition<'a> {
    /// Queues the request at this gateway. `None`: the transaction holds all of these locks.
    fn begin(locks: &'a mut LockStack, gateway: &'a Arc<Gateway>, wanted: &[ObjectLock]) -> Result<Option<Self>, KvError> {
        let ticket = gateway.clock.now().latest;
        let mut state = gateway.object_locks.state.write();
        let holder = locks.enter(gateway, &mut state, ticket)?;
        let new: BTreeSet<&ObjectLock> = wanted.iter().filter(|lock| !state.table.holds(holder, lock)).collect();
        let Some(entry) = state.table.holder_mut(holder).filter(|_| !new.is_empty()) else { return Ok(None) };
        entry.registered = true;
        let live = gateway.router.registry.enter(holder, entry.session);
        let request = Request { locks: new.into_iter().cloned().collect(), ticket, passive: false };
        locks.set_state_in(gateway, &mut state, locks.count(), Vec::new(), Some(request.clone()));
        let (granted, yielded_to) = Default::default();
        Ok(Some(Acquisition { locks, gateway, holder, live, request, granted, yielded_to, confirmed: false }))
    }

    async fn run(&mut self, wait: LockWait, queueing: Queueing) -> Result<Timestamp, KvError> {
        let deadline = match wait {
            LockWait::Block(limit) => limit.map(|limit| Instant::now() + limit),
            LockWait::NoWait | LockWait::SkipLocked => Some(Instant::now()),
        };
        let mut patience = FIRST_PATIENCE;
        let mut gives_way = Instant::now() + patience;
        loop {
            let next = [deadline, Some(gives_way).filter(|at| *at > Instant::now())].into_iter().flatten().min();
            let blockers = self.round(next.map_or(POLL_MAX, |next| next.saturating_duration_since(Instant::now()))).await?;
            let Some(first) = blockers.first() else {
                if self.request.passive {
                    self.request_again(false);
                    gives_way = Instant::now() + patience;
                } else if let Some(released) = self.confirm()? {
                    return Ok(released);
                }
                continue;
            };
            if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                let key = first.object.clone();
                self.locks.busy = blockers.into_iter().map(|blocker| blocker.object).collect();
                return Err(if matches!(wait, LockWait::Block(_)) {
                    KvError::LockTimeout { key }
                } else {
                    KvError::LockNotAvailable { key }
                });
            }
            self.report(&blockers).await;
            let online = queueing == Queueing::Online;
            if !self.request.passive && Instant::now() >= gives_way && self.must_give_way(online, &blockers) {
                self.request_again(online);
                patience *= 2;
                gives_way = Instant::now() + patience;
            }
        }
    }

    fn is_global(&self) -> bool {
        self.request.locks.iter().any(ObjectLock::is_global)
    }

    /// The gateways that have yet to grant the request.
    fn missing(&self, members: impl Iterator<Item = Member>) -> Vec<Option<Member>> {
        let global = self.is_global();
        let all = std::iter::once(None).chain(members.filter(|_| global).map(Some));
        all.filter(|gateway| !self.granted.contains_key(gateway)).collect()
    }

    /// Asks every gateway that has not granted the request; each answers when it does, or after `wait`. Answers the blockers.
    async fn round(&mut self, wait: Duration) -> Result<Vec<Blocker>, KvError> {
        let missing = self.missing(self.gateway.object_locks.state.read().members.unfenced());
        let answers = tokio::select! {
            biased;
            verdict = self.live.condemned() => return Err(verdict),
            answers = try_join_all(missing.iter().map(|gateway| self.ask(*gateway, wait))) => answers?,
        };
        let mut all = Vec::new();
        for (gateway, progress) in missing.into_iter().zip(answers) {
            match progress {
                Progress::Granted(released) => _ = self.granted.insert(gateway, released),
                Progress::Blocked(blockers) => all.extend(blockers),
            }
        }
        Ok(all)
    }

    async fn ask(&self, member: Option<Member>, wait: Duration) -> Result<Progress, KvError> {
        let gateway = self.gateway;
        let Some(member) = member else { return poll(gateway, self.holder, wait).await.ok_or_else(lease_lost) };
        let mut keep = self.locks.count();
        loop {
            let update = {
                let state = gateway.object_locks.state.read();
                let own = state.members.serving().map(|(epoch, _)| epoch);
                let holder = state.table.holder(self.holder).filter(|holder| Some(holder.epoch) == own).ok_or_else(lease_lost)?;
                shared_state(gateway, self.holder, holder, keep)
            };
            match ask_or_fence(self.gateway, member, &Question::Update { update, wait }).await? {
                Some(Answer::Progress(progress)) => return Ok(progress),
                Some(_) => keep = 0,
                None => return Ok(Progress::Granted(self.gateway.clock.now().latest)),
            }
        }
    }

    /// Confirms the request if every member has granted it. A member that joins later is sent the confirmed locks.
    fn confirm(&mut self) -> Result<Option<Timestamp>, KvError> {
        let now = self.gateway.clock.now().latest;
        let mut state = self.gateway.object_locks.state.write();
        if state.members.serving().map(|(epoch, _)| epoch) != state.table.holder(self.holder).map(|holder| holder.epoch) {
            return Err(lease_lost());
        }
        // Asked again, because the low-water mark rises when a member is fenced.
        let (true, Some(Progress::Granted(here))) = (self.missing(state.members.unfenced()).is_empty(), state.table.progress(self.holder))
        else {
            return Ok(None);
        };
        let released = self.granted.values().copied().fold(here, Timestamp::max);
        // A release is in the past, whatever another clock read. A cached answer may be for a timestamp in the future.
        let announces = self.request.locks.iter().any(ObjectLock::is_announcement);
        self.locks.floor = self.locks.floor.max(if announces { released } else { released.min(now) });
        self.locks.set_state_in(self.gateway, &mut state, self.locks.count(), self.request.locks.clone(), None);
        self.confirmed = true;
        Ok(Some(released))
    }

    fn request_again(&mut self, passive: bool) {
        (self.request.passive, self.request.ticket) = (passive, self.gateway.clock.now().latest);
        self.granted.clear();
        self.locks.set_state(self.locks.count(), Vec::new(), Some(self.request.clone()));
    }

    /// Tells the search for deadlocks about confirmed locks that are in the way, and `pg_blocking_pids` about all.
    async fn report(&self, blockers: &[Blocker]) {
        let gateway = self.gateway;
        if let Some(holder) = gateway.object_locks.state.write().table.holder_mut(self.holder) {
            let remote = blockers.iter().filter(|blocker| crate::attempt::coordinator(blocker.holder) != gateway.router.node);
            holder.blocked_by = remote.map(|blocker| blocker.session).collect();
        }
        let confirmed = || blockers.iter().filter(|blocker| blocker.ticket.is_none());
        let holders: BTreeSet<AttemptId> = confirmed().map(|blocker| blocker.holder).collect();
        match confirmed().next() {
            Some(first) => gateway.router.report_wait(self.holder, holders.into_iter().collect(), &Key::clone(&first.object)).await,
            None => gateway.router.registry.goes_on(self.holder),
        }
    }

    /// An online request keeps its place while only later requests block it. They give way; if both sides did, they could meet again for ever.
    fn must_give_way(&mut self, online: bool, blockers: &[Blocker]) -> bool {
        let own = (self.request.ticket, self.holder);
        let is_later = |blocker: &Blocker| blocker.ticket.is_some_and(|ticket| (ticket, blocker.holder) > own);
        if online { !blockers.iter().all(is_later) } else { self.may_be_in_cycle(blockers) }
    }

    /// Whether a blocker may be waiting for a request that waits for this one: it waits for some lock, or it has an earlier ticket and this request has
    /// overtaken it at another gateway.
    fn may_be_in_cycle(&mut self, blockers: &[Blocker]) -> bool {
        let own = (self.request.ticket, self.holder);
        let earlier = blockers.iter().filter(|blocker| blocker.ticket.is_some_and(|ticket| (ticket, blocker.holder) < own));
        self.yielded_to.retain(|_, at| at.elapsed() < YIELD_AGAIN);
        let known = self.yielded_to.len();
        if !self.granted.is_empty() {
            for blocker in earlier {
                self.yielded_to.entry(blocker.holder).or_insert_with(Instant::now);
            }
        }
        self.yielded_to.len() > known || blockers.iter().any(|blocker| blocker.waits)
    }
}

impl Drop for Acquisition<'_> {
    fn drop(&mut self) {
        self.gateway.router.registry.goes_on(self.holder);
        self.live.acquit();
        if !self.confirmed {
            self.locks.set_state(self.locks.count(), Vec::new(), None);
        }
    }
}
