//! Locks on absent keys in other regions, which the commit need not confirm there. Unique checks below SERIALIZABLE take them.
//!
//! The request also reads each key at the snapshot `s`. That closes its past (C2), so it is absent up to `s` even if the lock is lost, and a commit at
//! `s` has nothing to validate. A commit that is pushed above `s` validates as usual.
//!
//! READ COMMITTED usually commits at its last snapshot. It returns to `s` only if it has seen no version, lock holder or catalog that is newer. Each later
//! statement has then read what it would have read at `s`, so this is the commit of a REPEATABLE READ transaction with that snapshot.
//!
//! `tests/model/src/absent_keys.rs` has the model.

use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_replication::store::CLOSED_LAG;
use meridian_storage::{Key, Version};

use crate::api::{Columns, Get, Got, KvError, Locking, Validation};
use crate::coordinator::Txn;

/// The commit of a larger statement validates its keys.
const KEYS_MAX: usize = 64;

impl Txn {
    /// See `Reader::lock_absent`.
    pub(in crate::coordinator) async fn lock_and_read(&mut self, keys: &[Key], lock: Locking) -> Result<Vec<Got>, KvError> {
        let is_small = keys.len() <= KEYS_MAX && self.bulk.is_none() && !self.is_optimistic_read() && self.forced_lock().is_none();
        let applies = is_small && !self.is_strict() && self.gateway.router.all_know(Version::LARGE_CLUSTERS);
        let is_new = |key: &Key| self.reads.point(key).is_none() && !self.buffer.writes(key) && self.private_span(key).is_none();
        let new: Vec<Key> = keys.iter().filter(|key| is_new(key) && !self.new_storage.is_ingested(key)).cloned().collect();
        let far: Vec<Key> = new.iter().filter(|key| applies && self.is_in_other_region(key)).cloned().collect();
        let get = |key: &Key, lock| Get { key: key.clone(), columns: Columns::Existence, lock };
        let gets = keys.iter().map(|key| get(key, Some(lock))).chain(far.iter().map(|key| get(key, None))).collect();
        // The locks are the proof, so the commit need not validate the plain reads.
        let (at, validation) = (self.read_ts, std::mem::replace(&mut self.read.validation, Validation::ByIsolation));
        let got = self.get(gets).await;
        self.read.validation = validation;
        let mut got = got?;
        got.truncate(keys.len());
        let position = self.buffer.position();
        self.packed.checked.extend(new.into_iter().map(|key| (position, key)));
        let valid_at = if Control::AbsentKeyValidation.is_off() { Timestamp::MAX } else { at };
        for key in &far {
            if self.reads.absent_up_to(key, valid_at) {
                self.absent_at = Some(self.absent_at.map_or(at, |earlier| earlier.min(at)));
            }
        }
        Ok(got)
    }

    /// The snapshot from which the commit starts.
    pub(in crate::coordinator) fn commit_snapshot(&self) -> Timestamp {
        let Some(at) = self.absent_at.filter(|at| *at < self.read_ts) else { return self.read_ts };
        let is_newest = self.seen.max(self.hint).max(self.previous_holders).max(self.commit_floor) <= at;
        let (then, now) = (self.gateway.object_locks.cached(at), self.gateway.object_locks.cached(self.read_ts));
        // Transaction IDs and advisory locks order commits by other means than versions.
        let is_plain =
            self.id.is_none() && self.session_locks.is_none() && !self.wrote_bulk && self.packed.is_empty() && !self.writes_watched();
        // Ranges have closed an older timestamp, and would push the commit.
        let is_recent = self.gateway.clock.now().latest.since(at) < CLOSED_LAG / 2 && self.check_kept(at).is_ok();
        if is_newest && then.is_some() && then == now && is_plain && is_recent { at } else { self.read_ts }
    }
}
