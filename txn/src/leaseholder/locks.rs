//! The lock table of one range: who may change which row, and who waits, in fair order.
//!
//! Four strengths with PostgreSQL's compatibility:
//!
//! ```text
//!                 KeyShare  Share  NoKeyUpdate  Update
//!   KeyShare         ·        ·         ·         ✗
//!   Share            ·        ·         ✗         ✗
//!   NoKeyUpdate      ·        ✗         ✗         ✗
//!   Update           ✗        ✗         ✗         ✗
//! ```
//! First come, first served: a request waits behind an earlier waiter that it conflicts with, even if the holders would let it pass. Only a holder that
//! asks for more overtakes. It would otherwise wait for those who wait for it. `NOWAIT` and `SKIP LOCKED` give up only on a holder.
//!
//! Locks live in memory and can be lost. The locked row is checked where it is written (C4) or at the commit (C3). Where a lock protects more than its row,
//! the commit also checks that the lock was never lost (R1, `lock_checks`).
//!
//! A lock that keeps writers out also keeps what was read under it, the newest version of the row. The holder's write need not look for it again.

use std::collections::{BTreeMap, VecDeque, btree_map};

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_storage::mvcc::AttemptId;
use meridian_storage::{Key, Span};
use rustc_hash::FxHashMap;
use smallvec::SmallVec;
use tokio::sync::oneshot;

use super::cache::Newest;
use crate::api::LockStrength;

/// Locks that one range may hold.
pub(crate) const LOCKS_MAX: usize = 2_000_000;
/// Locks that are freed under one hold of the range's mutex.
const RELEASED_AT_ONCE: usize = 1024;
/// Locks of a committing attempt that are checked for waiters.
const AWAITED_CHECKS: usize = 4;
/// Waiters that one key may have.
pub(crate) const WAITERS_MAX: usize = 10_000;

/// Whether two attempts cannot hold these at the same time.
pub(crate) fn conflicts(a: LockStrength, b: LockStrength) -> bool {
    use LockStrength::*;
    matches!((a.min(b), a.max(b)), (_, Update) | (Share | NoKeyUpdate, NoKeyUpdate))
}

#[derive(Clone, Copy, Debug)]
struct Holder {
    attempt: AttemptId,
    strength: LockStrength,
    /// The table's `epoch` when the lock was granted.
    epoch: Timestamp,
    /// The row's newest version, if it was read under this lock and nothing of the holder has landed on it since.
    newest: Option<Newest>,
    /// Whether `KeyShare` and `Share` were granted by themselves. See [`LockTable::yield_to`].
    shared: [bool; 2],
    /// A statement that writes has asked for the lock.
    is_writer: bool,
}

impl Holder {
    fn new(attempt: AttemptId, strength: LockStrength, epoch: Timestamp, newest: Option<Newest>) -> Self {
        Holder { attempt, strength, epoch, newest, shared: SHARED.map(|shared| shared == strength), is_writer: false }
    }
}

const SHARED: [LockStrength; 2] = [LockStrength::KeyShare, LockStrength::Share];

#[derive(Debug)]
struct Waiter {
    id: u64,
    attempt: AttemptId,
    strength: LockStrength,
    wake: oneshot::Sender<()>,
}

#[derive(Debug, Default)]
struct Entry {
    holders: SmallVec<[Holder; 1]>,
    waiters: VecDeque<Waiter>,
}

impl Entry {
    fn blocked_by_holder(&self, attempt: AttemptId, strength: LockStrength) -> bool {
        self.holders.iter().any(|h| h.attempt != attempt && conflicts(h.strength, strength))
    }

    fn held(&self, attempt: AttemptId) -> Option<LockStrength> {
        self.holders.iter().find(|h| h.attempt == attempt).map(|h| h.strength)
    }

    /// What a landing of `attempt` meets here.
    fn meet(&mut self, attempt: AttemptId) -> Result<Option<Newest>, Held> {
        let writes = self.held(attempt).is_some_and(|strength| strength >= LockStrength::NoKeyUpdate);
        if !writes && self.holders.iter().any(|holder| holder.attempt != attempt) {
            return Err(Held);
        }
        Ok(self.holders.iter_mut().find(|holder| holder.attempt == attempt).and_then(|holder| holder.newest.take()))
    }

    /// Grants to the front of the queue what can be granted. Answers who got a lock anew.
    fn grant(&mut self, epoch: Timestamp, granted: &mut Vec<AttemptId>) {
        while let Some(front) = self.waiters.front() {
            if self.blocked_by_holder(front.attempt, front.strength) {
                break;
            }
            let Some(waiter) = self.waiters.pop_front() else { break };
            if waiter.wake.is_closed() {
                continue;
            }
            if self.add(waiter.attempt, waiter.strength, epoch) {
                granted.push(waiter.attempt);
            }
            let _ = waiter.wake.send(());
        }
    }

    /// Adds a holder; `true` if it held nothing here before.
    fn add(&mut self, attempt: AttemptId, strength: LockStrength, epoch: Timestamp) -> bool {
        if let Some(holder) = self.holders.iter_mut().find(|h| h.attempt == attempt) {
            holder.strength = holder.strength.max(strength);
            holder.shared = [0, 1].map(|n| holder.shared[n] || SHARED[n] == strength);
            return false;
        }
        self.holders.push(Holder::new(attempt, strength, epoch, None));
        true
    }
}

/// Another attempt holds the row against a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Held;

/// A place in a queue.
#[derive(Debug)]
pub(crate) struct Queued {
    /// Identifies the place.
    pub id: u64,
    /// Resolves `Ok` when the lock is granted, `Err` when the range is not served here any more or the attempt was ended.
    pub granted: oneshot::Receiver<()>,
}

/// The answer to a request for a lock.
#[derive(Debug)]
pub(crate) enum Acquired {
    /// It is held now.
    Granted,
    /// Another attempt is in the way, and the request was not to wait.
    Conflict,
    /// The lock is not free; this is the place in the queue.
    Queued(Queued),
    /// The named limit is reached.
    TooMany(&'static str),
}

/// The locks of one range.
#[derive(Debug, Default)]
pub(crate) struct LockTable {
    entries: BTreeMap<Key, Entry>,
    held: FxHashMap<AttemptId, Vec<Key>>,
    next: u64,
    /// When locks were last lost here. No lock that is granted from then on is answered with a lower hint.
    epoch: Timestamp,
    /// Attempts whose locks were taken after their gateway had ended them, and when. See [`LockTable::note_end`].
    ended: VecDeque<(AttemptId, Timestamp)>,
}

/// Ended attempts that a table remembers one by one.
const ENDED_MAX: usize = 16;

/// The epochs of a table and of its holders, in the order of [`LockTable::hand_over`].
pub(crate) type Epochs = (Timestamp, Vec<Timestamp>);

impl LockTable {
    /// The empty table of a lease that begins at `epoch` without a hand-over.
    pub fn new(epoch: Timestamp) -> Self {
        LockTable { epoch, ..LockTable::default() }
    }

    /// When locks were last lost here.
    pub fn epoch(&self) -> Timestamp {
        self.epoch
    }

    /// Starts a new epoch if `attempt`, which is about to lose its locks, has any.
    pub(crate) fn note_loss(&mut self, attempt: AttemptId, now: Timestamp) {
        if self.held.contains_key(&attempt) {
            self.epoch = self.epoch.max(now);
        }
    }

    /// [`LockTable::note_loss`] for an attempt that its gateway has ended. Only delayed requests of it can still come.
    ///
    /// The new epoch begins when the table forgets the attempt. An epoch that began now would refuse the present waiters, if they date their
    /// locks by their requests.
    pub(super) fn note_end(&mut self, attempt: AttemptId, now: Timestamp) {
        if !self.held.contains_key(&attempt) {
            return;
        }
        self.ended.push_back((attempt, now));
        if self.ended.len() > ENDED_MAX {
            self.forget_ended(1);
        }
    }

    /// Begins the epochs of the `count` oldest ended attempts. The locks that they have taken again count as granted then.
    pub(super) fn forget_ended(&mut self, count: usize) {
        for (attempt, at) in self.ended.drain(..count.min(self.ended.len())) {
            self.epoch = self.epoch.max(at);
            for key in self.held.get(&attempt).into_iter().flatten() {
                let holders = self.entries.get_mut(key).into_iter().flat_map(|entry| entry.holders.iter_mut());
                holders.filter(|holder| holder.attempt == attempt).for_each(|holder| holder.epoch = self.epoch);
            }
        }
    }

    /// Counts every lock as granted at `epoch`: another leaseholder may have granted it to other attempts in between.
    pub(crate) fn restart_epoch(&mut self, epoch: Timestamp) {
        self.epoch = self.epoch.max(epoch);
        self.entries.values_mut().flat_map(|entry| entry.holders.iter_mut()).for_each(|holder| holder.epoch = self.epoch);
    }

    /// Whether `attempt` holds the very lock on `key` that was answered with the hint `granted`.
    pub(crate) fn is_held_since(&self, key: &[u8], attempt: AttemptId, granted: Timestamp) -> bool {
        let is_held = self.entries.get(key).is_some_and(|entry| entry.holders.iter().any(|h| h.attempt == attempt && h.epoch <= granted));
        is_held && self.ended.iter().all(|(ended, _)| *ended != attempt)
    }

    /// Whether any attempt holds or waits for `key`.
    pub fn is_locked(&self, key: &[u8]) -> bool {
        self.entries.contains_key(key)
    }

    fn within<'a>(&'a self, span: &Span) -> btree_map::Range<'a, Key, Entry> {
        self.entries.range::<[u8], _>((std::ops::Bound::Included(&span.start[..]), std::ops::Bound::Excluded(&span.end[..])))
    }

    /// The keys in `span` that attempts other than `attempt` hold `FOR UPDATE`. `None`: the span has more than `limit` locked keys.
    pub(crate) fn exclusive_keys(&self, span: &Span, attempt: AttemptId, limit: usize) -> Option<Vec<Key>> {
        let mut entries = self.within(span);
        let of_other = |entry: &Entry| entry.holders.iter().any(|h| h.attempt != attempt && h.strength == LockStrength::Update);
        let keys = entries.by_ref().take(limit).filter(|(_, entry)| of_other(entry)).map(|(key, _)| key.clone()).collect();
        entries.next().is_none().then_some(keys)
    }

    /// [`LockTable::release_one`] for every key in `span`. `keep` ascends by key.
    pub(crate) fn release_span(&mut self, span: &Span, attempt: AttemptId, keep: &[(Key, LockStrength)]) {
        let involved = |entry: &Entry| entry.held(attempt).is_some() || entry.waiters.iter().any(|w| w.attempt == attempt);
        let keys: Vec<Key> = self.within(span).filter(|(_, entry)| involved(entry)).map(|(key, _)| key.clone()).collect();
        let kept = |key: &Key| keep.binary_search_by(|(other, _)| other.cmp(key)).ok().map(|at| keep[at].1);
        // One pass over the attempt's list instead of a search for each key.
        let mut held = self.held.remove(&attempt).unwrap_or_default();
        held.retain(|key| !span.contains(key) || kept(key).is_some());
        for key in keys {
            self.release_one(&key, attempt, kept(&key));
        }
        if !held.is_empty() {
            self.held.entry(attempt).or_default().extend(held);
        }
    }

    /// [`Self::release_one`] for each key, with one pass over the attempt's list.
    pub(crate) fn release_many(&mut self, keys: &[(Key, Option<LockStrength>)], attempt: AttemptId) {
        let released: rustc_hash::FxHashSet<&Key> = keys.iter().filter(|(_, keep)| keep.is_none()).map(|(key, _)| key).collect();
        let mut held = self.held.remove(&attempt).unwrap_or_default();
        held.retain(|key| !released.contains(key));
        keys.iter().for_each(|(key, keep)| self.release_one(key, attempt, *keep));
        if !held.is_empty() {
            self.held.entry(attempt).or_default().extend(held);
        }
    }

    /// The epochs, for the successor in a planned move.
    pub fn epochs(&self) -> Epochs {
        (self.epoch, self.entries.values().flat_map(|entry| entry.holders.iter().map(|h| h.epoch)).collect())
    }

    /// Restores the epochs of a table that was handed over.
    pub(crate) fn set_epochs(&mut self, (epoch, of_holders): Epochs) {
        self.epoch = epoch;
        let holders = self.entries.values_mut().flat_map(|entry| entry.holders.iter_mut());
        holders.zip(of_holders).for_each(|(holder, epoch)| holder.epoch = epoch);
    }

    /// Somebody else may have led the range since these rows were read: who writes them looks again.
    pub(crate) fn forget_noted(&mut self) {
        self.entries.values_mut().flat_map(|entry| entry.holders.iter_mut()).for_each(|holder| holder.newest = None);
    }

    /// Asks for a lock. `queue`: whether to wait if it is not free.
    pub fn acquire(&mut self, key: &Key, attempt: AttemptId, strength: LockStrength, queue: bool) -> Acquired {
        if self.entries.len() >= LOCKS_MAX && !self.entries.contains_key(key) {
            return Acquired::TooMany("locks in one range");
        }
        let entry = self.entries.entry(key.clone()).or_default();
        let holds = entry.held(attempt);
        if holds.is_some_and(|h| h >= strength) {
            return Acquired::Granted;
        }
        // FIFO: an earlier waiter that conflicts goes first, except before one who already holds.
        let ahead = entry.waiters.iter().find(|w| w.attempt != attempt && conflicts(w.strength, strength)).map(|w| w.attempt);
        let holder = entry.holders.iter().find(|h| h.attempt != attempt && conflicts(h.strength, strength)).map(|h| h.attempt);
        match (holder, if holds.is_some() { None } else { ahead }) {
            (None, None) => {
                if entry.add(attempt, strength, self.epoch) {
                    self.held.entry(attempt).or_default().push(key.clone());
                }
                Acquired::Granted
            }
            _ if !queue => Acquired::Conflict,
            _ if entry.waiters.len() >= WAITERS_MAX => Acquired::TooMany("waiters for one lock"),
            _ => {
                let (wake, granted) = oneshot::channel();
                self.next += 1;
                let waiter = Waiter { id: self.next, attempt, strength, wake };
                // A request that was sent again shares the place of the first. Behind others it would wait for those who wait for it.
                match entry.waiters.iter().position(|w| w.attempt == attempt && w.strength >= strength) {
                    _ if holds.is_some() => entry.waiters.push_front(waiter),
                    Some(first) => entry.waiters.insert(first + 1, waiter),
                    None => entry.waiters.push_back(waiter),
                }
                Acquired::Queued(Queued { id: self.next, granted })
            }
        }
    }

    /// Grants a lock that the holders allow, ahead of all waiting requests.
    pub(crate) fn acquire_past_waiters(&mut self, key: &Key, attempt: AttemptId, strength: LockStrength) -> Acquired {
        let acquired = self.acquire(key, attempt, strength, false);
        let Acquired::Conflict = acquired else { return acquired };
        let Some(entry) = self.entries.get_mut(key).filter(|entry| !entry.blocked_by_holder(attempt, strength)) else { return acquired };
        if entry.add(attempt, strength, self.epoch) {
            self.held.entry(attempt).or_default().push(key.clone());
        }
        Acquired::Granted
    }

    /// Takes the lock of a key that nobody holds or waits for, in one search: most rows of a long scan need no more. What was read under the lock is remembered
    /// if the lock lets nobody write the row. `false`: call [`LockTable::acquire`].
    pub(crate) fn take_free(
        &mut self,
        key: &Key,
        attempt: AttemptId,
        strength: LockStrength,
        newest: Option<Newest>,
        is_writer: bool,
    ) -> bool {
        if self.entries.len() >= LOCKS_MAX {
            return false;
        }
        let btree_map::Entry::Vacant(free) = self.entries.entry(key.clone()) else { return false };
        let newest = newest.filter(|_| strength >= LockStrength::NoKeyUpdate);
        let holder = Holder { is_writer, ..Holder::new(attempt, strength, self.epoch, newest) };
        free.insert(Entry { holders: SmallVec::from_elem(holder, 1), waiters: VecDeque::new() });
        self.held.entry(attempt).or_default().push(key.clone());
        true
    }

    /// Notes that a statement of `attempt` which writes has asked for its lock on `key`.
    pub(crate) fn mark_writer(&mut self, key: &[u8], attempt: AttemptId) {
        let holders = self.entries.get_mut(key).into_iter().flat_map(|entry| &mut entry.holders);
        holders.filter(|holder| holder.attempt == attempt).for_each(|holder| holder.is_writer = true);
    }

    /// Whether an attempt other than `attempt` has locked `key` in order to write it.
    pub(crate) fn has_other_writer(&self, key: &[u8], attempt: AttemptId) -> bool {
        let mut holders = self.entries.get(key).into_iter().flat_map(|entry| &entry.holders);
        holders.any(|holder| holder.attempt != attempt && holder.is_writer && holder.strength >= LockStrength::NoKeyUpdate)
    }

    /// Counts every holder as a writer, because a hand-over does not tell them apart.
    pub(crate) fn mark_all_writers(&mut self) {
        self.entries.values_mut().flat_map(|entry| &mut entry.holders).for_each(|holder| holder.is_writer = true);
    }

    /// Whether `attempt` has a lock on `key`.
    pub(crate) fn is_held_by(&self, key: &[u8], attempt: AttemptId) -> bool {
        self.entries.get(key).is_some_and(|entry| entry.held(attempt).is_some())
    }

    /// Whether somebody else holds `key` against a write of `attempt`. (What lands needs no place in the queue: it holds a latch.)
    pub fn blocker(&self, key: &[u8], attempt: AttemptId) -> Option<AttemptId> {
        if self.entries.is_empty() {
            return None;
        }
        let entry = self.entries.get(key)?;
        if entry.held(attempt).is_some_and(|s| s >= LockStrength::NoKeyUpdate) {
            return None;
        }
        entry.holders.iter().find(|h| h.attempt != attempt).map(|h| h.attempt)
    }

    /// `attempt` has just read the newest version of `key`, which has no intent. Remembered if its lock lets nobody write there.
    pub fn note(&mut self, key: &[u8], attempt: AttemptId, newest: Newest) {
        let holders = self.entries.get_mut(key).map(|entry| &mut entry.holders);
        if let Some(holder) = holders.into_iter().flatten().find(|h| h.attempt == attempt && h.strength >= LockStrength::NoKeyUpdate) {
            holder.newest = Some(newest);
        }
    }

    /// What was noted, for a landing of `attempt`: it is true until then. A second landing (a replay, another round) has to look.
    pub(crate) fn take_noted(&mut self, key: &[u8], attempt: AttemptId) -> Option<Newest> {
        let holder = self.entries.get_mut(key)?.holders.iter_mut().find(|h| h.attempt == attempt)?;
        holder.newest.take()
    }

    /// What many landings of `attempt` meet, whose keys ascend: of each key [`LockTable::take_noted`], or `Held` if [`LockTable::blocker`] names somebody.
    pub(crate) fn meet_many<'k>(&mut self, keys: impl Iterator<Item = &'k Key>, attempt: AttemptId) -> Vec<Result<Option<Newest>, Held>> {
        let mut others = self.entries.iter_mut().peekable();
        let mut meet = |key: &Key| {
            while others.next_if(|(other, _)| *other < key).is_some() {}
            match others.next_if(|(other, _)| *other == key) {
                Some((_, entry)) => entry.meet(attempt),
                None => Ok(None),
            }
        };
        keys.map(&mut meet).collect()
    }

    /// Keys that somebody holds or waits for.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether nobody holds or waits for any key of `span`.
    pub fn is_free(&self, span: &Span) -> bool {
        self.within(span).next().is_none()
    }

    /// Gives up a place in the queue.
    pub fn leave(&mut self, key: &[u8], id: u64) {
        if let Some(entry) = self.entries.get_mut(key) {
            entry.waiters.retain(|w| w.id != id);
        }
        self.settle(key);
    }

    /// Those whom the waiter `id` waits for on `key`: conflicting holders, and the nearest conflicting waiter ahead of it (which
    /// in turn waits for those before it, so that a long queue is a chain and not a thicket).
    pub fn waits_for(&self, key: &[u8], id: u64) -> Vec<AttemptId> {
        let Some(entry) = self.entries.get(key) else { return Vec::new() };
        let Some(at) = entry.waiters.iter().position(|w| w.id == id) else { return Vec::new() };
        let me = &entry.waiters[at];
        let holders = entry.holders.iter().filter(|h| h.attempt != me.attempt && conflicts(h.strength, me.strength)).map(|h| h.attempt);
        let ahead =
            entry.waiters.iter().take(at).rev().find(|w| w.attempt != me.attempt && conflicts(w.strength, me.strength)).map(|w| w.attempt);
        let mut all: Vec<AttemptId> = holders.chain(ahead).collect();
        all.sort();
        all.dedup();
        all
    }

    /// Gives up one lock of `attempt` and its place in that queue, or all of the lock but `keep`.
    pub(crate) fn release_one(&mut self, key: &[u8], attempt: AttemptId, keep: Option<LockStrength>) {
        if let Some(entry) = self.entries.get_mut(key) {
            entry.waiters.retain(|w| w.attempt != attempt);
            match keep {
                Some(strength) => {
                    for holder in entry.holders.iter_mut().filter(|h| h.attempt == attempt) {
                        (holder.strength, holder.newest) = (holder.strength.min(strength), None);
                    }
                }
                None => {
                    entry.holders.retain(|h| h.attempt != attempt);
                    if let Some(keys) = self.held.get_mut(&attempt) {
                        // Mostly the lock to be given up is one of the last.
                        if let Some(at) = keys.iter().rposition(|k| k[..] == *key) {
                            keys.swap_remove(at);
                        }
                        if keys.is_empty() {
                            self.held.remove(&attempt);
                        }
                    }
                }
            }
        }
        self.settle(key);
    }

    /// Another transaction has an intent of the strength `other` on `key`. `attempt` keeps only a shared lock that it may have had before that intent came.
    pub(crate) fn yield_to(&mut self, key: &[u8], attempt: AttemptId, other: LockStrength) {
        let Some(holder) = self.entries.get(key).and_then(|entry| entry.holders.iter().find(|h| h.attempt == attempt)) else { return };
        let had = SHARED.into_iter().zip(holder.shared).filter(|(strength, had)| *had && !conflicts(*strength, other));
        self.release_one(key, attempt, had.map(|(strength, _)| strength).max());
    }

    /// Whether the lock of `attempt` on `key` is unbroken (R1), and no other holder may write the row.
    pub(crate) fn may_become_intent(&self, key: &[u8], attempt: AttemptId, granted: Timestamp) -> bool {
        let may_write = |holder: &Holder| holder.attempt != attempt && holder.strength >= LockStrength::NoKeyUpdate;
        self.is_held_since(key, attempt, granted) && self.entries.get(key).is_some_and(|entry| !entry.holders.iter().any(may_write))
    }

    /// Frees the locks of `attempt` that intents have replaced. `intents` ascend by key; a lock that is stronger than its intent stays.
    pub(crate) fn release_replaced(&mut self, attempt: AttemptId, intents: &[(Key, LockStrength)]) {
        let mut freed: Vec<&Key> = Vec::with_capacity(intents.len());
        for (key, strength) in intents {
            let btree_map::Entry::Occupied(mut entry) = self.entries.entry(key.clone()) else { continue };
            let Entry { holders, waiters } = entry.get_mut();
            let Some(at) = holders.iter().position(|holder| holder.attempt == attempt) else { continue };
            holders[at].newest = None;
            if holders[at].strength > *strength || waiters.iter().any(|waiter| waiter.attempt == attempt) {
                continue;
            }
            holders.remove(at);
            freed.push(key);
            if holders.is_empty() && waiters.is_empty() {
                entry.remove();
            } else {
                self.settle(key);
            }
        }
        let (Some(first), Some(last), Some(held)) = (freed.first(), freed.last(), self.held.get_mut(&attempt)) else { return };
        // A scan has locked them in this order, before all others.
        let mut found = 0;
        held.retain(|key| {
            let is_among = || key >= *first && key <= *last && freed.binary_search(&key).is_ok();
            let is_freed = freed.get(found).is_some_and(|next| key == *next || is_among());
            found += usize::from(is_freed);
            !is_freed
        });
        if held.is_empty() {
            self.held.remove(&attempt);
        }
    }

    /// All attempts that hold something here.
    pub fn holders(&self) -> impl Iterator<Item = AttemptId> {
        self.held.keys().copied()
    }

    /// All holders and waiters, key by key: attempt, strength, and the attempts for which a waiter waits.
    #[allow(clippy::type_complexity)]
    pub fn list(&self) -> impl Iterator<Item = (&Key, AttemptId, LockStrength, Option<Vec<AttemptId>>)> {
        self.entries.iter().flat_map(move |(key, entry)| {
            let holders = entry.holders.iter().map(move |h| (key, h.attempt, h.strength, None));
            let waiters = entry.waiters.iter().filter(|w| !w.wake.is_closed());
            holders.chain(waiters.map(move |w| (key, w.attempt, w.strength, Some(self.waits_for(key, w.id)))))
        })
    }

    /// Whether a request waits for one of the first locks that `attempt` took here. Those have had the most time to get waiters.
    pub fn is_awaited(&self, attempt: AttemptId) -> bool {
        let first = self.held.get(&attempt).into_iter().flatten().take(AWAITED_CHECKS);
        first.filter_map(|key| self.entries.get(key)).any(|entry| !entry.waiters.is_empty())
    }

    /// Frees everything that `attempt` holds in this range.
    pub(crate) fn release_all(&mut self, attempt: AttemptId) {
        while self.release_some(attempt) {}
    }

    /// Frees some of what `attempt` holds in this range; answers whether there is more.
    pub(crate) fn release_some(&mut self, attempt: AttemptId) -> bool {
        let Some(held) = self.held.get_mut(&attempt) else { return false };
        let some = held.split_off(held.len().saturating_sub(RELEASED_AT_ONCE));
        let more = !held.is_empty();
        if !more {
            self.held.remove(&attempt);
        }
        for key in some {
            let Some(entry) = self.entries.get_mut(&key) else { continue };
            entry.holders.retain(|h| h.attempt != attempt);
            if entry.holders.is_empty() && entry.waiters.is_empty() {
                self.entries.remove(&key);
            } else {
                self.settle(&key);
            }
        }
        more
    }

    /// Frees every place that `attempt` has in a queue. Rare: a wait was given up on another node.
    pub(crate) fn leave_all(&mut self, attempt: AttemptId) {
        let keys: Vec<Key> =
            self.entries.iter().filter(|(_, e)| e.waiters.iter().any(|w| w.attempt == attempt)).map(|(k, _)| k.clone()).collect();
        for key in keys {
            if let Some(entry) = self.entries.get_mut(&key) {
                entry.waiters.retain(|w| w.attempt != attempt);
            }
            self.settle(&key);
        }
    }

    /// Grants what can be granted on `key`, and forgets an entry that nobody needs.
    fn settle(&mut self, key: &[u8]) {
        let Some(entry) = self.entries.get_mut(key) else { return };
        let mut granted = Vec::new();
        entry.grant(self.epoch, &mut granted);
        let empty = entry.holders.is_empty() && entry.waiters.is_empty();
        if !granted.is_empty()
            && let Some((key, _)) = self.entries.get_key_value(key)
        {
            for attempt in granted {
                self.held.entry(attempt).or_default().push(key.clone());
            }
        }
        if empty {
            self.entries.remove(key);
        }
    }

    /// Sends every waiter away: the range is not served here any more.
    pub fn end(&mut self) {
        for entry in self.entries.values_mut() {
            entry.waiters.clear();
        }
    }

    /// Locks of keys in `span` leave for the right side of a split; their waiters are sent to ask there.
    pub fn split_off(&mut self, span: &Span) -> LockTable {
        let (entries, ended) = (self.entries.split_off(&span.start), self.ended.clone());
        let mut right = LockTable { entries, held: FxHashMap::default(), next: self.next, epoch: self.epoch, ended };
        for (key, entry) in &mut right.entries {
            entry.waiters.clear();
            for holder in &entry.holders {
                right.held.entry(holder.attempt).or_default().push(key.clone());
            }
        }
        for keys in self.held.values_mut() {
            keys.retain(|k| !span.contains(k));
        }
        self.held.retain(|_, keys| !keys.is_empty());
        right
    }

    /// Holders, for the successor in a planned move (L3).
    pub fn hand_over(&self) -> Bytes {
        let all: Vec<(&Key, AttemptId, LockStrength)> =
            self.entries.iter().flat_map(|(k, e)| e.holders.iter().map(move |h| (k, h.attempt, h.strength))).collect();
        postcard::to_stdvec(&all).unwrap_or_default().into()
    }

    /// What a predecessor handed over.
    pub(crate) fn taken_over(bytes: &[u8]) -> Result<Self, String> {
        let all: Vec<(Key, AttemptId, LockStrength)> = postcard::from_bytes(bytes).map_err(|e| format!("lock table: {e}"))?;
        let mut table = LockTable::default();
        for (key, attempt, strength) in all {
            table.entries.entry(key.clone()).or_default().add(attempt, strength, Timestamp::ZERO);
            table.held.entry(attempt).or_default().push(key);
        }
        Ok(table)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use LockStrength::*;

    fn key(k: &'static str) -> Key {
        Key::from_static(k.as_bytes())
    }

    #[test]
    fn a_repeated_request_is_granted_with_the_first() {
        let (mut table, [holder, repeating, other]) = (LockTable::default(), [1, 2, 3].map(AttemptId));
        table.acquire(&key("a"), holder, Update, true);
        let mut places = [repeating, other, repeating].map(|attempt| queued(table.acquire(&key("a"), attempt, Update, true)));
        assert_eq!(table.waits_for(b"a", places[2].id), [holder]);
        while table.release_some(holder) {}
        assert_eq!(places.each_mut().map(|place| place.granted.try_recv().is_ok()), [true, false, true]);
    }

    #[test]
    fn an_ended_attempt_never_holds_its_lock_again() {
        let (mut table, attempt, end) = (LockTable::default(), AttemptId(1), Timestamp::ZERO.next());
        table.acquire(&key("a"), attempt, Update, false);
        table.note_end(attempt, end);
        while table.release_some(attempt) {}
        table.acquire(&key("a"), attempt, Update, false);
        assert_eq!((table.epoch(), table.is_held_since(b"a", attempt, Timestamp::ZERO)), (Timestamp::ZERO, false));
        table.forget_ended(1);
        assert_eq!((table.epoch(), table.is_held_since(b"a", attempt, Timestamp::ZERO)), (end, false));
    }

    fn queued(a: Acquired) -> Queued {
        match a {
            Acquired::Queued(q) => q,
            other => panic!("expected a queue place, got {other:?}"),
        }
    }

    #[test]
    fn compatibility_is_postgresql_s() {
        let all = [KeyShare, Share, NoKeyUpdate, Update];
        let table: Vec<Vec<bool>> = all.iter().map(|a| all.iter().map(|b| conflicts(*a, *b)).collect()).collect();
        assert_eq!(table, [[false, false, false, true], [false, false, true, true], [false, true, true, true], [true, true, true, true]]);
    }

    #[test]
    fn first_come_first_served_and_holders_overtake() {
        let (mut t, k) = (LockTable::default(), key("k"));
        let [a, b, c, d] = [1, 2, 3, 4].map(AttemptId);
        assert!(matches!(t.acquire(&k, a, Share, true), Acquired::Granted));
        assert!(matches!(t.acquire(&k, b, Share, true), Acquired::Granted));
        let mut writer = queued(t.acquire(&k, c, Update, true));
        // A third reader would be compatible with the holders but must not overtake the writer.
        let mut reader = queued(t.acquire(&k, d, Share, true));
        assert_eq!(t.waits_for(&k, reader.id), vec![c]);
        assert!(matches!(t.acquire(&k, d, Share, false), Acquired::Conflict));
        // A holder that wants more goes to the front.
        let mut upgrade = queued(t.acquire(&k, a, Update, true));
        assert_eq!(t.waits_for(&k, upgrade.id), vec![b]);
        t.release_all(b);
        assert!(upgrade.granted.try_recv().is_ok());
        assert!(writer.granted.try_recv().is_err());
        t.release_all(a);
        assert!(writer.granted.try_recv().is_ok());
        assert!(reader.granted.try_recv().is_err());
        t.release_all(c);
        assert!(reader.granted.try_recv().is_ok());
        t.release_all(d);
        assert_eq!(t.len(), 0);
    }

    #[test]
    fn only_the_holder_of_a_lock_with_a_queue_is_awaited() {
        let mut table = LockTable::default();
        table.acquire(&key("a"), AttemptId(1), LockStrength::Update, true);
        table.acquire(&key("b"), AttemptId(2), LockStrength::Update, true);
        let _waiting = queued(table.acquire(&key("a"), AttemptId(3), LockStrength::Update, true));
        assert_eq!([1, 2, 3].map(|id| table.is_awaited(AttemptId(id))), [true, false, false]);
    }

    #[test]
    fn a_waiter_that_leaves_lets_the_next_pass() {
        let (mut t, k) = (LockTable::default(), key("k"));
        let [a, b, c] = [1, 2, 3].map(AttemptId);
        assert!(matches!(t.acquire(&k, a, Share, true), Acquired::Granted));
        let writer = queued(t.acquire(&k, b, Update, true));
        let mut reader = queued(t.acquire(&k, c, Share, true));
        t.leave(&k, writer.id);
        assert!(reader.granted.try_recv().is_ok());
    }

    #[test]
    fn what_was_read_under_a_lock_serves_one_landing() {
        let (mut t, k) = (LockTable::default(), key("k"));
        let [a, b] = [1, 2].map(AttemptId);
        let newest = Some((meridian_clock::Timestamp::from_raw(5), b));
        t.note(&k, a, newest);
        assert_eq!(t.take_noted(&k, a), None, "nothing is held");
        assert!(matches!(t.acquire(&k, a, KeyShare, true), Acquired::Granted));
        t.note(&k, a, newest);
        assert_eq!(t.take_noted(&k, a), None, "others may write beside such a lock");
        assert!(matches!(t.acquire(&k, a, NoKeyUpdate, true), Acquired::Granted));
        t.note(&k, a, newest);
        assert_eq!(t.take_noted(&k, b), None, "it is of another");
        assert_eq!((t.take_noted(&k, a), t.take_noted(&k, a)), (Some(newest), None));
        t.note(&k, a, newest);
        t.release_one(&k, a, Some(KeyShare));
        assert_eq!(t.take_noted(&k, a), None, "the lock was given up to others");
    }

    #[test]
    fn a_free_lock_is_taken_in_one_step_like_any_other() {
        let (mut t, k) = (LockTable::default(), key("k"));
        let [a, b] = [1, 2].map(AttemptId);
        let newest = Some((meridian_clock::Timestamp::from_raw(5), b));
        assert!(t.take_free(&k, a, Update, Some(newest), true));
        assert!(!t.take_free(&k, a, Update, Some(newest), true) && !t.take_free(&k, b, KeyShare, None, true), "it is held");
        let mut waits = queued(t.acquire(&k, b, Share, true));
        assert_eq!((t.take_noted(&k, a), t.take_noted(&k, a)), (Some(newest), None));
        t.release_all(a);
        assert!(waits.granted.try_recv().is_ok());
        t.release_all(b);
        assert_eq!(t.len(), 0);
        assert!(t.take_free(&k, a, KeyShare, Some(newest), true));
        assert_eq!(t.take_noted(&k, a), None, "others may write beside such a lock");
    }

    #[test]
    fn many_landings_meet_what_single_ones_would() {
        let (mut t, [a, b]) = (LockTable::default(), [1, 2].map(AttemptId));
        let newest = Some((meridian_clock::Timestamp::from_raw(5), b));
        for k in ["b", "d", "f"] {
            assert!(t.take_free(&key(k), a, Update, Some(newest), true));
        }
        assert!(t.take_free(&key("e"), b, KeyShare, None, true));
        let keys = ["a", "b", "c", "e", "f", "g"].map(key);
        assert_eq!(t.meet_many(keys.iter(), a), [Ok(None), Ok(Some(newest)), Ok(None), Err(Held), Ok(Some(newest)), Ok(None)]);
        assert_eq!((t.take_noted(&keys[1], a), t.take_noted(&key("d"), a)), (None, Some(newest)), "each serves one landing");
    }

    #[test]
    fn splits_and_hand_overs_keep_holders() {
        let mut t = LockTable::default();
        let [a, b] = [1, 2].map(AttemptId);
        for k in ["a", "m", "z"] {
            assert!(matches!(t.acquire(&key(k), a, Update, true), Acquired::Granted));
        }
        let mut right = t.split_off(&Span::new("m", "zz"));
        assert_eq!((t.len(), right.len()), (1, 2));
        let mut moved = LockTable::taken_over(&right.hand_over()).unwrap();
        assert!(matches!(moved.acquire(&key("z"), b, Share, false), Acquired::Conflict));
        moved.release_all(a);
        assert!(matches!(moved.acquire(&key("z"), b, Share, false), Acquired::Granted));
        right.release_all(a);
        t.release_all(a);
        assert_eq!((t.len(), right.len()), (0, 0));
    }
}
