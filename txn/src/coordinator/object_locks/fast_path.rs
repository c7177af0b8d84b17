//! The fast path of weak locks: the transactions of a gateway share no mutex while no strong lock concerns them.
//!
//! Weak locks do not conflict with each other. So a transaction only reads the lock table, to see that no strong lock is in its way, and records its
//! locks in the shard of its thread. The same goes for its releases, and for answers from the cache (G5).
//!
//! **(G6)** Before a global lock enters the table, all shards move into the table, under the same write lock. Shards gain locks and answers only under
//! the read lock. So a weak lock either sees the global one, or is seen by it. A holder that has moved into the table stays there.

use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_clock::sharded::{Sharded, thread_number};
use meridian_storage::mvcc::AttemptId;
use rustc_hash::FxHashMap;
use smallvec::SmallVec;

use super::table::LockTable;
use crate::api::{ObjectLock, SessionId};

/// A transaction with more locks moves into the table, which finds a lock without a linear search.
const LOCKS_MAX: usize = 32;

/// Where a holder began.
#[derive(Clone, Copy, Debug)]
pub(super) struct Slot {
    pub holder: AttemptId,
    shard: usize,
}

#[derive(Debug)]
struct Holder {
    session: SessionId,
    epoch: u64,
    held: SmallVec<[ObjectLock; 4]>,
}

#[derive(Debug, Default)]
struct Shard {
    holders: FxHashMap<AttemptId, Holder>,
    /// When each lock was last released.
    released: FxHashMap<ObjectLock, Timestamp>,
    /// The latest timestamp for which the watched key was answered from the cache.
    answered: Timestamp,
}

impl Shard {
    fn move_history(&mut self, table: &mut LockTable) {
        table.note_history(self.released.drain(), self.answered);
    }
}

/// The weak locks of one gateway that are not in its lock table.
#[derive(Debug, Default)]
pub(super) struct FastPath(Sharded<Shard>);

impl FastPath {
    /// Adds a holder without locks.
    pub fn enter(&self, holder: AttemptId, session: SessionId, epoch: u64) -> Slot {
        let shard = thread_number();
        self.0.lock(shard).holders.insert(holder, Holder { session, epoch, held: SmallVec::new() });
        Slot { holder, shard }
    }

    /// Whether the holder is still on the fast path, and of this epoch.
    pub fn has(&self, slot: Slot, epoch: u64) -> bool {
        self.0.lock(slot.shard).holders.get(&slot.holder).is_some_and(|holder| holder.epoch == epoch)
    }

    /// Takes weak locks. Returns the holder's number of locks, and when conflicting locks were last released. `None`: the table must decide.
    pub fn take(&self, slot: Slot, epoch: u64, locks: &[ObjectLock], table: &LockTable) -> Option<(usize, Timestamp)> {
        let mut shard = self.0.lock(slot.shard);
        let holder = shard.holders.get_mut(&slot.holder).filter(|holder| holder.epoch == epoch)?;
        let new: SmallVec<[ObjectLock; 4]> = locks.iter().filter(|lock| !holder.held.contains(lock)).cloned().collect();
        if holder.held.len() + new.len() > LOCKS_MAX {
            return None;
        }
        let released = table.free_since(slot.holder, &new)?;
        holder.held.extend(new);
        Some((holder.held.len(), released))
    }

    /// Releases all locks but the first `keep`, and forgets a holder without locks. `false`: the holder has moved into the table.
    pub fn release(&self, slot: Slot, keep: usize, at: Timestamp) -> bool {
        let mut shard = self.0.lock(slot.shard);
        let Shard { holders, released, .. } = &mut *shard;
        let Some(holder) = holders.get_mut(&slot.holder) else { return false };
        for lock in holder.held.drain(keep..) {
            let last = released.entry(lock).or_default();
            *last = at.max(*last);
        }
        if keep == 0 {
            holders.remove(&slot.holder);
        }
        true
    }

    /// Notes that the watched key was answered from the cache for `at`. The caller holds the read lock of the table.
    pub fn note_answer(&self, at: Timestamp) {
        let mut shard = self.0.lock(thread_number());
        shard.answered = shard.answered.max(at);
    }

    /// Moves one holder into the table, unless it is there.
    pub(crate) fn move_holder(&self, slot: Slot, table: &mut LockTable) {
        if let Some(Holder { session, epoch, held }) = self.0.lock(slot.shard).holders.remove(&slot.holder) {
            table.adopt(slot.holder, session, epoch, held.into_vec());
        }
    }

    /// Moves the releases and answers into the table, which bounds their number.
    pub(crate) fn move_history(&self, table: &mut LockTable) {
        self.0.lock_each().for_each(|mut shard| shard.move_history(table));
    }

    /// G6: moves everything into the table.
    pub(crate) fn move_all(&self, table: &mut LockTable) {
        if Control::FastPathLocks.is_off() {
            return;
        }
        let mut holders = Vec::new();
        for mut shard in self.0.lock_each() {
            holders.extend(shard.holders.drain());
            shard.move_history(table);
        }
        holders.sort_by_key(|(id, _)| *id);
        holders.into_iter().for_each(|(id, Holder { session, epoch, held })| table.adopt(id, session, epoch, held.into_vec()));
    }
}
