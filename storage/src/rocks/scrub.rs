//! The slow check: everything in the data files is read again and again, a little at a time, so that damage is found while other copies are whole.
//!
//! A step reads on from where the last one ended, past the cache. RocksDB verifies the checksum of every block that it reads from a file.

use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use rocksdb::ReadOptions;

use super::{Db, family_name};
use crate::engine::Space;

/// Where the check stands.
#[derive(Debug, Default)]
pub(super) struct Scrub {
    /// The place in [`Space::ALL`], and the key to go on from.
    at: Mutex<(usize, Vec<u8>)>,
    bytes: AtomicU64,
    rounds: AtomicU64,
}

impl Scrub {
    /// Bytes read so far, and how often everything was read.
    pub fn figures(&self) -> (u64, u64) {
        (self.bytes.load(Ordering::Relaxed), self.rounds.load(Ordering::Relaxed))
    }

    /// Reads about `budget` bytes. An error is what RocksDB says of a file.
    // `scripts/verify instructions` leaves this function out by its symbol.
    #[inline(never)]
    pub fn step(&self, db: &Db, budget: u64) -> Result<(), rocksdb::Error> {
        let Some(mut at) = self.at.try_lock() else { return Ok(()) };
        let (place, from) = &mut *at;
        let (read, next) = read_through(db, Space::ALL[*place], from, None, budget)?;
        self.bytes.fetch_add(read, Ordering::Relaxed);
        match next {
            Some(key) => *from = key,
            None => {
                from.clear();
                *place += 1;
                if *place == Space::ALL.len() {
                    *place = 0;
                    self.rounds.fetch_add(1, Ordering::Relaxed);
                }
            }
        }
        Ok(())
    }
}

/// Reads a space from `from` to `to` (included), past the cache, until `budget` bytes are read. Answers how many were, and the key to go on from.
pub(super) fn read_through(
    db: &Db,
    space: Space,
    from: &[u8],
    to: Option<&[u8]>,
    budget: u64,
) -> Result<(u64, Option<Vec<u8>>), rocksdb::Error> {
    let Some(family) = db.cf_handle(family_name(space)) else { return Ok((0, None)) };
    let mut options = ReadOptions::default();
    options.set_total_order_seek(true);
    options.fill_cache(false);
    options.set_verify_checksums(true);
    let mut iterator = db.raw_iterator_cf_opt(family, options);
    let mut read = 0;
    iterator.seek(from);
    while let Some((key, value)) = iterator.item() {
        if to.is_some_and(|to| key > to) {
            return Ok((read, None));
        }
        if read >= budget {
            return Ok((read, Some(key.to_vec())));
        }
        read += (key.len() + value.len()) as u64;
        iterator.next();
    }
    iterator.status().map(|()| (read, None))
}
