//! Bounds the memory for a large transaction's locks on absent keys.
//!
//! Such a lock cannot spill: its intent would store the key in a region that must not have it. So the oldest ones are released instead.
//! The key of a unique check is then kept in a few bytes, and the commit validates it (R5). By then its row is written, so a later check
//! of the same value waits for that row.

use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_clock::memory::Charge;
use meridian_storage::Key;

use crate::api::{Columns, KvError, LockStrength, Savepoint};
use crate::coordinator::Txn;
use crate::digest;
use crate::request::{PointRead, Reads};

/// Keys of one [`Run`] at most. The commit validates about so many at a time.
const RUN_KEYS: usize = 16_384;

/// Sorted keys. Each is stored as the length that it shares with the one before, and its other bytes.
#[derive(Debug)]
struct Run {
    /// The position of the write buffer when they were locked.
    position: u64,
    valid_at: Timestamp,
    bytes: Box<[u8]>,
}

#[derive(Debug, Default)]
pub(in crate::coordinator) struct PackedKeys {
    /// The keys that unique checks have locked, oldest first, each with the position of the write buffer.
    pub checked: Vec<(u64, Key)>,
    /// The keys at which a `KEY SHARE` lock has found no row.
    pub missed: Vec<Key>,
    runs: Vec<Run>,
    charge: Charge,
}

impl PackedKeys {
    pub fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    pub fn rollback_to(&mut self, savepoint: Savepoint) {
        self.runs.truncate(self.runs.partition_point(|run| run.position < savepoint.0));
        self.checked.truncate(self.checked.partition_point(|(position, _)| *position < savepoint.0));
    }
}

fn pack(mut keys: Vec<Key>) -> postcard::Result<Box<[u8]>> {
    keys.sort_unstable();
    let previous = std::iter::once(&[][..]).chain(keys.iter().map(|key| &key[..]));
    let shared = previous.zip(&keys).map(|(previous, key)| previous.iter().zip(key).take_while(|(a, b)| a == b).count());
    let entries: Vec<(usize, &[u8])> = shared.zip(&keys).map(|(shared, key)| (shared, &key[shared..])).collect();
    postcard::to_stdvec(&entries).map(Vec::into_boxed_slice)
}

fn unpack(bytes: &[u8]) -> postcard::Result<Vec<Key>> {
    let mut key = Vec::new();
    let next = |(shared, rest): (usize, &[u8])| {
        key.truncate(shared);
        key.extend_from_slice(rest);
        Key::copy_from_slice(&key)
    };
    Ok(postcard::from_bytes::<Vec<(usize, &[u8])>>(bytes)?.into_iter().map(next).collect())
}

fn internal(error: postcard::Error) -> KvError {
    KvError::Internal(format!("packed keys: {error}"))
}

impl Txn {
    pub(in crate::coordinator) fn has_many_absent_locks(&self) -> bool {
        self.packed.checked.len() + self.packed.missed.len() > self.unspilled_locks_max()
    }

    /// Keeps the newest locks of unique checks, whose rows may not be written yet.
    pub(in crate::coordinator) async fn release_absent_locks(&mut self) -> Result<(), KvError> {
        // A spill that is on its way needs the locks of its keys.
        self.finish_spills().await?;
        let older = self.packed.checked.len().saturating_sub(self.unspilled_locks_max() / 2);
        let mut checked: Vec<(u64, Key)> = self.packed.checked.drain(..older).collect();
        checked.retain(|(_, key)| self.is_locked_without_row(key));
        for run in checked.chunk_by(|a, b| a.0 == b.0).flat_map(|keys| keys.chunks(RUN_KEYS)) {
            let bytes = pack(run.iter().map(|(_, key)| key.clone()).collect()).map_err(internal)?;
            let valid_at = if Control::AbsentKeyValidation.is_off() { Timestamp::MAX } else { Timestamp::ZERO.next() };
            self.packed.runs.push(Run { position: run[0].0, valid_at, bytes });
        }
        let bytes = self.packed.runs.iter().map(|run| run.bytes.len() + size_of::<Run>()).sum();
        self.packed.charge.set(&self.gateway.config.memory, bytes);

        let mut keys = std::mem::take(&mut self.packed.missed);
        let is_needless =
            |key: &Key| self.lock_on(key).is_none_or(|lock| lock.strength == LockStrength::KeyShare && self.is_locked_without_row(key));
        keys.retain(is_needless);
        keys.extend(checked.into_iter().map(|(_, key)| key));
        self.release_for_good(&keys).await;
        if self.is_strict() {
            // These reads still count. They can be merged into spans once they are known to hold at the snapshot.
            self.validate(self.reads.to_validate(self.read_ts, &|_| false, false, false), self.read_ts).await?;
            self.reads.make_room();
        }
        Ok(())
    }

    fn is_locked_without_row(&self, key: &Key) -> bool {
        self.reads.point(key).is_some_and(|point| point.is_locked() && !point.live) && !self.buffer.writes(key)
    }

    /// C3 for the packed keys.
    pub(in crate::coordinator) async fn validate_packed(&mut self, at: Timestamp) -> Result<(), KvError> {
        let (digest, mut points) = (digest::point(None, &Columns::Existence), Vec::new());
        for n in 0..self.packed.runs.len() {
            let Run { valid_at, ref bytes, .. } = self.packed.runs[n];
            if valid_at < at {
                let read = |key| PointRead { key, version: None, columns: Columns::Existence, digest, valid_at };
                points.extend(unpack(bytes).map_err(internal)?.into_iter().map(read));
            }
            if points.len() >= RUN_KEYS || n + 1 == self.packed.runs.len() {
                self.validate(Reads { points: std::mem::take(&mut points), spans: Vec::new() }, at).await?;
            }
        }
        self.packed.runs.iter_mut().for_each(|run| run.valid_at = run.valid_at.max(at));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbouring_keys_take_a_few_bytes_and_come_back_sorted() {
        let keys: Vec<Key> = (0..1000_u64).map(|n| [&b"a long common prefix"[..], &n.to_be_bytes()].concat().into()).collect();
        let packed = pack(keys.iter().rev().cloned().collect()).unwrap();
        assert!(packed.len() < 4 * keys.len());
        assert_eq!(unpack(&packed).unwrap(), keys);
    }
}
