//! The lock table of one gateway: the weak locks of its own transactions, and the strong locks of all.
//!
//! A holder has a stack of *confirmed* locks and at most one request. A request is granted whole or not at all, in the order of tickets. A granted request
//! blocks others, but its owner may still withdraw it, because another gateway has not granted it. Only confirmed locks count in the search for deadlocks.
//!
//! The table remembers when each mode was last released on each object. A transaction whose snapshot is older may have missed the work of that holder.

use std::collections::BTreeSet;

use meridian_clock::Timestamp;
use meridian_storage::Key;
use meridian_storage::mvcc::AttemptId;
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use crate::api::{LockMode, ObjectLock, SessionId};

/// Objects without locks whose release times are remembered. Beyond that, one low-water mark stands for all of them.
const IDLE_OBJECTS_MAX: usize = 50_000;
/// Blockers that are reported for one request.
const BLOCKERS_MAX: usize = 64;

/// Locks that a holder asks for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    pub locks: Vec<ObjectLock>,
    /// Orders the queues, the same way at every gateway.
    pub ticket: Timestamp,
    /// The request does not queue and blocks no other. It is ready when the present holders of conflicting locks are gone.
    pub passive: bool,
}

/// The next state of a holder: the first `keep` of its confirmed locks, then `push`, and a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    pub holder: AttemptId,
    pub session: SessionId,
    /// The epoch of the holder's gateway.
    pub epoch: u64,
    /// Rises with every state of the holder.
    pub sequence: u64,
    /// Not before the commit of the work that was done under the locks that go.
    pub at: Timestamp,
    pub keep: usize,
    pub push: Vec<ObjectLock>,
    pub request: Option<Request>,
}

/// A holder that a request waits for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Blocker {
    pub holder: AttemptId,
    pub session: SessionId,
    pub object: Key,
    /// The ticket of its request; `None` if it blocks with a confirmed lock.
    pub ticket: Option<Timestamp>,
    /// Its session waits for a lock too. Only its own gateway knows that.
    pub waits: bool,
}

/// How a request stands at one gateway.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Progress {
    /// Granted, or ready if it is passive. Conflicting locks were last released at this timestamp.
    Granted(Timestamp),
    /// Not yet.
    Blocked(Vec<Blocker>),
}

/// What has happened since [`LockTable::take_events`].
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Events {
    /// A request may have made progress.
    pub waiters: bool,
    /// An announced write of the watched key is over.
    pub cache_outdated: bool,
}

#[derive(Debug, PartialEq, Eq)]
enum Stage {
    Queued,
    Granted,
    /// Passive, waiting for these holders.
    Watching(Vec<AttemptId>),
}

#[derive(Debug, Default)]
pub(crate) struct Holder {
    pub session: SessionId,
    pub epoch: u64,
    pub sequence: u64,
    pub held: Vec<ObjectLock>,
    request: Option<(Request, Stage)>,
    /// It is in the coordinator's registry, for the search for deadlocks.
    pub registered: bool,
    /// The sessions that its request waits for at any gateway. Kept at its own gateway, for `pg_blocking_pids`.
    pub blocked_by: Vec<SessionId>,
}

impl Holder {
    pub fn request(&self) -> Option<&Request> {
        self.request.as_ref().map(|(request, _)| request)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Grant {
    holder: AttemptId,
    mode: LockMode,
    confirmed: bool,
}

#[derive(Debug, Default)]
struct Object {
    grants: SmallVec<[Grant; 4]>,
    queue: BTreeSet<(Timestamp, AttemptId, LockMode)>,
    /// By mode.
    released: [Timestamp; LockMode::ALL.len()],
}

#[derive(Debug, Default)]
pub(crate) struct LockTable {
    objects: FxHashMap<Key, Object>,
    holders: FxHashMap<AttemptId, Holder>,
    /// Any lock may have been held until then.
    low_water: Timestamp,
    /// The latest timestamp for which the watched key was answered from the cache.
    answered: Timestamp,
    /// The number of objects at which idle ones are forgotten next.
    prune_at: usize,
    /// Passive requests.
    watching: usize,
    events: Events,
}

impl LockTable {
    pub fn holder(&self, holder: AttemptId) -> Option<&Holder> {
        self.holders.get(&holder)
    }

    pub(crate) fn holder_mut(&mut self, holder: AttemptId) -> Option<&mut Holder> {
        self.holders.get_mut(&holder)
    }

    pub fn holders(&self) -> impl Iterator<Item = (AttemptId, &Holder)> {
        self.holders.iter().map(|(id, holder)| (*id, holder))
    }

    /// The holders of confirmed locks on an object.
    pub fn confirmed(&self, object: &Key) -> impl Iterator<Item = AttemptId> + '_ {
        self.objects.get(object).into_iter().flat_map(|object| &object.grants).filter(|grant| grant.confirmed).map(|grant| grant.holder)
    }

    /// Adds a holder without locks.
    pub fn enter(&mut self, holder: AttemptId, session: SessionId, epoch: u64) {
        self.holders.entry(holder).or_insert_with(|| Holder { session, epoch, ..Holder::default() });
    }

    pub(crate) fn take_events(&mut self) -> Events {
        std::mem::take(&mut self.events)
    }

    /// Locks that this table has not seen may have been held until `at`.
    pub(crate) fn raise_low_water(&mut self, at: Timestamp) {
        self.low_water = self.low_water.max(at);
        self.events.cache_outdated = true;
    }

    /// Whether no write of the watched key can have committed since `read_at`, and none is announced (G5).
    pub(crate) fn is_unchanged_since(&self, read_at: Timestamp) -> bool {
        let announced = self.objects.get(&b""[..]).is_some_and(|object| !object.grants.is_empty() || object.released[0] > read_at);
        !announced && self.low_water <= read_at
    }

    /// Takes over a holder of weak locks from the fast path.
    pub fn adopt(&mut self, id: AttemptId, session: SessionId, epoch: u64, held: Vec<ObjectLock>) {
        self.grant(id, &held, true);
        self.holders.insert(id, Holder { session, epoch, held, ..Holder::default() });
    }

    /// Takes over when weak locks were released on the fast path, and the latest timestamp for which the watched key was answered from the cache.
    pub(crate) fn note_history(&mut self, releases: impl Iterator<Item = (ObjectLock, Timestamp)>, answered: Timestamp) {
        for (lock, at) in releases {
            let released = &mut self.objects.entry(lock.object).or_default().released[lock.mode as usize];
            *released = at.max(*released);
        }
        self.answered = self.answered.max(answered);
        self.prune();
    }

    /// Whether a write of the watched key is announced.
    pub(crate) fn is_announced(&self) -> bool {
        self.objects.get(&b""[..]).is_some_and(|object| !object.grants.is_empty())
    }

    /// Whether `holder` has confirmed this lock. A strong one that a stronger one covers counts, to spare its round trip.
    pub fn holds(&self, holder: AttemptId, lock: &ObjectLock) -> bool {
        let mut own = self.objects.get(&lock.object).into_iter().flat_map(|object| &object.grants).filter(|grant| grant.holder == holder);
        own.any(|grant| grant.confirmed && (grant.mode == lock.mode || (lock.mode.is_strong() && grant.mode.covers(lock.mode))))
    }

    /// Whether another holder was granted a lock that conflicts with one of this holder's.
    pub(crate) fn is_violated(&self, holder: AttemptId) -> bool {
        self.holders.get(&holder).is_some_and(|own| self.conflicting_grants(holder, &own.held).next().is_some())
    }

    /// When conflicting locks were last released, if `holder` can take these weak locks without a wait.
    pub(crate) fn free_since(&self, holder: AttemptId, locks: &[ObjectLock]) -> Option<Timestamp> {
        if locks.is_empty() {
            return Some(Timestamp::ZERO);
        }
        self.blockers(holder, locks, Timestamp::MAX).next().is_none().then(|| self.last_release(locks))
    }

    /// Takes and confirms weak locks if that needs no wait. Answers when conflicting locks were last released.
    pub(crate) fn take_at_once(&mut self, holder: AttemptId, locks: &[ObjectLock]) -> Option<Timestamp> {
        let new: SmallVec<[ObjectLock; 4]> = locks.iter().filter(|lock| !self.holds(holder, lock)).cloned().collect();
        let released = self.free_since(holder, &new)?;
        self.grant(holder, &new, true);
        self.holders.get_mut(&holder)?.held.extend(new);
        Some(released)
    }

    /// Applies the next state of a holder; an outdated one is ignored. `false`: the update keeps locks that this table does not have, and nothing was done.
    pub fn apply(&mut self, update: Update) -> bool {
        let known = self.holders.get(&update.holder);
        if known.is_some_and(|known| known.sequence >= update.sequence) {
            return true;
        }
        if known.map_or(0, |known| known.held.len()) < update.keep {
            return false;
        }
        let Update { holder: id, session, epoch, sequence, at, keep, mut push, request } = update;
        let mut holder = self.holders.remove(&id).unwrap_or_else(|| Holder { session, epoch, ..Holder::default() });
        holder.sequence = sequence;
        let same = holder.held[keep..].iter().zip(&push).take_while(|(old, new)| old == new).count();
        push.drain(..same);
        let mut freed = holder.held.split_off(keep + same);
        freed.iter().for_each(|lock| self.revoke(Grant { holder: id, mode: lock.mode, confirmed: true }, &lock.object, at));
        if let Some((request, stage)) = holder.request.take() {
            // A request that is confirmed was not released.
            self.withdraw(id, &request, &stage, if request.locks == push { Timestamp::ZERO } else { at });
            freed.extend(request.locks);
        }
        self.grant(id, &push, true);
        holder.held.extend(push);
        self.holders.insert(id, holder);
        self.grant_queued(&freed);
        if let Some(request) = request {
            self.enqueue(id, request);
        }
        true
    }

    /// Releases all that a holder has, and forgets it.
    pub fn remove(&mut self, id: AttemptId, at: Timestamp) -> Option<Holder> {
        let mut holder = self.holders.remove(&id)?;
        holder.held.iter().for_each(|lock| self.revoke(Grant { holder: id, mode: lock.mode, confirmed: true }, &lock.object, at));
        if let Some((request, stage)) = holder.request.take() {
            self.withdraw(id, &request, &stage, at);
            self.grant_queued(&request.locks);
        }
        self.grant_queued(&holder.held);
        self.prune();
        Some(holder)
    }

    /// How the request of a holder stands; `None` if it has none.
    pub fn progress(&self, id: AttemptId) -> Option<Progress> {
        let (request, stage) = self.holders.get(&id)?.request.as_ref()?;
        let blockers: Vec<Blocker> = match stage {
            Stage::Granted => Vec::new(),
            Stage::Queued => self.blockers(id, &request.locks, request.ticket).take(BLOCKERS_MAX).collect(),
            Stage::Watching(old) => {
                let blockers = self.conflicting_grants(id, &request.locks);
                blockers.filter(|blocker| old.contains(&blocker.holder)).take(BLOCKERS_MAX).collect()
            }
        };
        let granted = blockers.is_empty() && *stage != Stage::Queued;
        Some(if granted { Progress::Granted(self.last_release(&request.locks)) } else { Progress::Blocked(blockers) })
    }

    fn last_release(&self, locks: &[ObjectLock]) -> Timestamp {
        let mut last = self.low_water;
        for lock in locks {
            if lock.is_announcement() {
                last = last.max(self.answered);
            } else if let Some(object) = self.objects.get(&lock.object) {
                let conflicting = LockMode::ALL.into_iter().filter(|mode| mode.conflicts(lock.mode));
                last = conflicting.fold(last, |last, mode| last.max(object.released[mode as usize]));
            }
        }
        last
    }

    fn blocker(&self, id: AttemptId, object: &Key, confirmed: bool) -> Blocker {
        let holder = self.holders.get(&id);
        let ticket = holder.filter(|_| !confirmed).and_then(Holder::request).map(|request| request.ticket);
        Blocker {
            holder: id,
            session: holder.map_or(SessionId::NONE, |holder| holder.session),
            object: object.clone(),
            ticket,
            waits: false,
        }
    }

    fn conflicting_grants<'a>(&'a self, id: AttemptId, locks: &'a [ObjectLock]) -> impl Iterator<Item = Blocker> + 'a {
        locks.iter().flat_map(move |lock| {
            let grants = self.objects.get(&lock.object).into_iter().flat_map(|object| &object.grants);
            let conflicting = grants.filter(move |grant| grant.holder != id && grant.mode.conflicts(lock.mode));
            conflicting.map(move |grant| self.blocker(grant.holder, &lock.object, grant.confirmed))
        })
    }

    /// Conflicting grants, then conflicting requests with earlier tickets. A request passes those that wait for its own holder.
    fn blockers<'a>(&'a self, id: AttemptId, locks: &'a [ObjectLock], ticket: Timestamp) -> impl Iterator<Item = Blocker> + 'a {
        let queued = locks.iter().flat_map(move |lock| {
            let queue = self.objects.get(&lock.object).into_iter().flat_map(|object| &object.queue);
            let earlier = queue.take_while(move |(other_ticket, other, _)| (*other_ticket, *other) < (ticket, id));
            let conflicting = earlier.filter(move |(_, other, mode)| mode.conflicts(lock.mode) && !self.waits_for(*other, id));
            conflicting.map(move |(_, other, _)| self.blocker(*other, &lock.object, false))
        });
        self.conflicting_grants(id, locks).chain(queued)
    }

    fn waits_for(&self, waiter: AttemptId, holder: AttemptId) -> bool {
        let request = self.holders.get(&waiter).and_then(Holder::request);
        request.is_some_and(|request| self.conflicting_grants(waiter, &request.locks).any(|blocker| blocker.holder == holder))
    }

    fn grant(&mut self, holder: AttemptId, locks: &[ObjectLock], confirmed: bool) {
        for lock in locks {
            self.objects.entry(lock.object.clone()).or_default().grants.push(Grant { holder, mode: lock.mode, confirmed });
        }
    }

    fn revoke(&mut self, grant: Grant, name: &Key, at: Timestamp) {
        let Some(object) = self.objects.get_mut(name) else { return };
        object.grants.retain(|other| *other != grant);
        let released = &mut object.released[grant.mode as usize];
        *released = at.max(*released);
        self.events.waiters |= self.watching > 0;
        self.events.cache_outdated |= name.is_empty() && at > Timestamp::ZERO;
    }

    fn enqueue(&mut self, id: AttemptId, request: Request) {
        let stage = if request.passive {
            self.watching += 1;
            Stage::Watching(self.conflicting_grants(id, &request.locks).map(|blocker| blocker.holder).collect())
        } else if self.blockers(id, &request.locks, request.ticket).next().is_none() {
            self.grant(id, &request.locks, false);
            Stage::Granted
        } else {
            for lock in &request.locks {
                self.objects.entry(lock.object.clone()).or_default().queue.insert((request.ticket, id, lock.mode));
            }
            Stage::Queued
        };
        if let Some(holder) = self.holders.get_mut(&id) {
            holder.request = Some((request, stage));
        }
    }

    fn withdraw(&mut self, holder: AttemptId, request: &Request, stage: &Stage, at: Timestamp) {
        if matches!(stage, Stage::Watching(_)) {
            self.watching -= 1;
            return;
        }
        for lock in &request.locks {
            if *stage == Stage::Granted {
                self.revoke(Grant { holder, mode: lock.mode, confirmed: false }, &lock.object, at);
            } else if let Some(object) = self.objects.get_mut(&lock.object) {
                object.queue.remove(&(request.ticket, holder, lock.mode));
            }
        }
    }

    /// Grants the queued requests for these objects that nothing blocks any more.
    fn grant_queued(&mut self, freed: &[ObjectLock]) {
        let queues = freed.iter().filter_map(|lock| self.objects.get(&lock.object)).flat_map(|object| &object.queue);
        let waiters: BTreeSet<(Timestamp, AttemptId)> = queues.map(|(ticket, waiter, _)| (*ticket, *waiter)).collect();
        for (ticket, id) in waiters {
            let Some(request) = self.holders.get(&id).and_then(Holder::request) else { continue };
            if self.blockers(id, &request.locks, ticket).next().is_some() {
                continue;
            }
            let request = request.clone();
            self.withdraw(id, &request, &Stage::Queued, Timestamp::ZERO);
            self.enqueue(id, request);
            self.events.waiters = true;
        }
    }

    fn prune(&mut self) {
        if self.objects.len() < self.prune_at.max(IDLE_OBJECTS_MAX) {
            return;
        }
        let mut low_water = self.low_water;
        self.objects.retain(|_, object| {
            let idle = object.grants.is_empty() && object.queue.is_empty();
            if idle {
                low_water = object.released.into_iter().fold(low_water, Timestamp::max);
            }
            !idle
        });
        self.prune_at = self.objects.len() + IDLE_OBJECTS_MAX;
        self.raise_low_water(low_water);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use LockMode::{AccessExclusive, RowExclusive, Share};

    fn ts(raw: u64) -> Timestamp {
        Timestamp::from_raw(raw)
    }

    fn on_t(mode: LockMode) -> Vec<ObjectLock> {
        vec![ObjectLock { object: Key::from_static(b"t"), mode }]
    }

    fn state(holder: u128, sequence: u64, keep: usize, push: Vec<ObjectLock>, request: Option<Request>) -> Update {
        Update { holder: AttemptId(holder), session: SessionId(1), epoch: 1, sequence, at: ts(50), keep, push, request }
    }

    fn ask(table: &mut LockTable, holder: u128, sequence: u64, locks: Vec<ObjectLock>, passive: bool) {
        let keep = table.holder(AttemptId(holder)).map_or(0, |holder| holder.held.len());
        assert!(table.apply(state(holder, sequence, keep, vec![], Some(Request { locks, ticket: ts(holder as u64), passive }))));
    }

    fn write(table: &mut LockTable, holder: u128) -> Option<Timestamp> {
        table.enter(AttemptId(holder), SessionId(1), 1);
        table.take_at_once(AttemptId(holder), &on_t(RowExclusive))
    }

    fn blocked_by(table: &LockTable, holder: u128) -> Vec<u128> {
        match table.progress(AttemptId(holder)) {
            Some(Progress::Blocked(blockers)) => blockers.iter().map(|blocker| blocker.holder.0).collect(),
            _ => vec![],
        }
    }

    #[test]
    fn a_new_writer_queues_behind_a_waiting_schema_change() {
        let mut table = LockTable::default();
        assert_eq!(write(&mut table, 1), Some(Timestamp::ZERO));
        ask(&mut table, 2, 1, on_t(AccessExclusive), false);
        assert_eq!(write(&mut table, 3), None);
        ask(&mut table, 3, 1, on_t(RowExclusive), false);
        assert_eq!((blocked_by(&table, 2), blocked_by(&table, 3)), (vec![1], vec![2]));
        table.remove(AttemptId(1), ts(7));
        assert_eq!(table.progress(AttemptId(2)), Some(Progress::Granted(ts(7))));
        table.remove(AttemptId(2), ts(9));
        assert_eq!(table.progress(AttemptId(3)), Some(Progress::Granted(ts(9))));
    }

    #[test]
    fn a_holder_passes_the_request_that_waits_for_it() {
        let mut table = LockTable::default();
        write(&mut table, 5);
        ask(&mut table, 2, 1, on_t(AccessExclusive), false);
        ask(&mut table, 5, 1, on_t(Share), false);
        assert_eq!(table.progress(AttemptId(5)), Some(Progress::Granted(Timestamp::ZERO)));
    }

    #[test]
    fn a_passive_request_waits_only_for_the_old_holders() {
        let mut table = LockTable::default();
        write(&mut table, 1);
        ask(&mut table, 2, 1, on_t(Share), true);
        assert!(write(&mut table, 3).is_some());
        assert_eq!(blocked_by(&table, 2), [1]);
        table.remove(AttemptId(1), ts(7));
        assert!(table.take_events().waiters && matches!(table.progress(AttemptId(2)), Some(Progress::Granted(_))));
    }

    #[test]
    fn asking_again_lets_later_requests_pass() {
        let mut table = LockTable::default();
        write(&mut table, 1);
        ask(&mut table, 2, 1, on_t(AccessExclusive), false);
        ask(&mut table, 3, 1, on_t(RowExclusive), false);
        ask(&mut table, 2, 2, on_t(AccessExclusive), false);
        assert_eq!((blocked_by(&table, 2), blocked_by(&table, 3)), (vec![1, 3], vec![]));
    }

    #[test]
    fn a_lost_confirmation_keeps_the_lock() {
        let mut table = LockTable::default();
        ask(&mut table, 2, 1, on_t(Share), false);
        assert!(!table.apply(state(2, 3, 1, vec![], None)), "it keeps a lock whose confirmation has not come");
        assert_eq!(write(&mut table, 3), None);
        assert!(table.apply(state(2, 3, 0, on_t(Share), None)));
        assert!(table.apply(state(2, 2, 0, vec![], None)) && table.holds(AttemptId(2), &on_t(Share)[0]), "an outdated state is ignored");
    }

    #[test]
    fn an_announcement_stops_the_cache_until_it_is_read_again() {
        let mut table = LockTable::default();
        assert!(table.is_unchanged_since(ts(10)));
        table.note_history(std::iter::empty(), ts(20));
        ask(&mut table, 2, 1, vec![ObjectLock::announcement()], false);
        assert_eq!(table.progress(AttemptId(2)), Some(Progress::Granted(ts(20))));
        assert!(!table.is_unchanged_since(ts(10)));
        table.remove(AttemptId(2), ts(30));
        assert!(!table.is_unchanged_since(ts(25)) && table.is_unchanged_since(ts(30)));
    }
}
