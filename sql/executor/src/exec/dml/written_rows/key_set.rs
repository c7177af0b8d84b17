//! An exact set of keys that spills.
//!
//! ```text
//!   recent keys → one filter for all runs → for each sorted run: its bounds → its filter → one block on disk
//! ```
//! A spilled key leaves about three bytes in memory. Most questions are about absent keys, and the filters answer those without a read.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use meridian_clock::thresholds::WRITTEN_KEYS_IN_MEMORY;

use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::shared_log::SharedLog;
use crate::exec::spill::SpillArea;
use crate::types::Datum;

/// Long keys spill at so many bytes, however few they are.
const RECENT_BYTES_MAX: usize = 8 << 20;
/// Keys that are read from the disk together.
const BLOCK_KEYS: usize = 128;
/// Keys for each word of a run's filter: one absent key in 200 passes.
const KEYS_PER_WORD: usize = 4;
/// The filter for all runs has so many words for each key that fits in memory.
const WORDS_PER_RECENT_KEY: usize = 16;
/// A run has at least so many keys for each earlier run, so that the runs stay few under a low threshold too.
const KEYS_PER_EARLIER_RUN: usize = 16;

/// Copies are cheap and independent: a savepoint takes one.
#[derive(Clone, Debug, Default)]
pub(in crate::exec) struct KeySet {
    recent: imbl::OrdSet<Bytes>,
    recent_bytes: usize,
    spilled: Option<Arc<Spilled>>,
}

#[derive(Clone, Debug)]
struct Spilled {
    log: SharedLog,
    /// Copies share it. The keys of another copy only make it less selective.
    filter: Arc<Filter>,
    runs: Vec<Arc<Run>>,
}

/// Ascending keys.
#[derive(Debug)]
struct Run {
    filter: Filter,
    /// The first key of each block, and its number in the log.
    blocks: Vec<(Bytes, usize)>,
    last: Bytes,
}

impl KeySet {
    pub fn is_empty(&self) -> bool {
        self.recent.is_empty() && self.spilled.is_none()
    }

    pub fn insert(&mut self, key: Bytes) {
        let bytes = key.len();
        if self.recent.insert(key).is_none() {
            self.recent_bytes += bytes;
        }
    }

    pub fn contains(&self, key: &[u8]) -> Result<bool> {
        if self.recent.contains(key) {
            return Ok(true);
        }
        let Some(spilled) = &self.spilled else { return Ok(false) };
        let hash = hash_of(key);
        if !spilled.filter.may_contain(hash) {
            return Ok(false);
        }
        for block in spilled.runs.iter().rev().filter_map(|run| run.block_for(key, hash)) {
            if spilled.log.get(block)?.datums.iter().any(|stored| matches!(stored, Datum::Bytea(stored) if stored[..] == *key)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Writes the recent keys as a run, if they are many.
    pub fn spill_if_due(&mut self, area: &SpillArea) -> Result<()> {
        if self.recent.is_empty() {
            return Ok(());
        }
        let (most, runs) = (WRITTEN_KEYS_IN_MEMORY.get(), self.spilled.as_ref().map_or(0, |spilled| spilled.runs.len()));
        let is_due = self.recent.len() >= most.max(runs * KEYS_PER_EARLIER_RUN) || self.recent_bytes >= RECENT_BYTES_MAX;
        if is_due { self.spill(area) } else { Ok(()) }
    }

    fn spill(&mut self, area: &SpillArea) -> Result<()> {
        let keys: Vec<&Bytes> = self.recent.iter().collect();
        let Some(&last) = keys.last() else { return Ok(()) };
        let spilled = Arc::make_mut(self.spilled.get_or_insert_with(|| {
            let filter = Arc::new(Filter::new(WRITTEN_KEYS_IN_MEMORY.get() * WORDS_PER_RECENT_KEY));
            Arc::new(Spilled { log: SharedLog::new(1, area), filter, runs: Vec::new() })
        }));
        let mut run = Run { filter: Filter::new(keys.len().div_ceil(KEYS_PER_WORD)), blocks: Vec::new(), last: last.clone() };
        for block in keys.chunks(BLOCK_KEYS) {
            let mut batch = RowBatch::with_capacity(1, block.len());
            for key in block {
                let hash = hash_of(key);
                run.filter.insert(hash);
                spilled.filter.insert(hash);
                batch.push_owned([Datum::Bytea(key[..].into())]);
            }
            run.blocks.push((block[0].clone(), spilled.log.push(batch)?));
        }
        spilled.runs.push(Arc::new(run));
        (self.recent, self.recent_bytes) = (imbl::OrdSet::new(), 0);
        Ok(())
    }
}

impl Run {
    /// The only block that may have the key.
    fn block_for(&self, key: &[u8], hash: u64) -> Option<usize> {
        if *key > self.last[..] || !self.filter.may_contain(hash) {
            return None;
        }
        let after = self.blocks.partition_point(|(first, _)| first[..] <= *key);
        Some(self.blocks[after.checked_sub(1)?].1)
    }
}

/// A Bloom filter that has the four bits of a key in one word, so that a question costs one cache miss.
#[derive(Debug)]
struct Filter(Vec<AtomicU64>);

impl Filter {
    fn new(words: usize) -> Self {
        Filter((0..words.max(1)).map(|_| AtomicU64::new(0)).collect())
    }

    fn word_and_bits(&self, hash: u64) -> (&AtomicU64, u64) {
        let bits = (0..4_u32).fold(0_u64, |bits, n| bits | (1_u64 << ((hash >> (6 * n)) & 63)));
        (&self.0[(hash >> 32) as usize % self.0.len()], bits)
    }

    fn insert(&self, hash: u64) {
        let (word, bits) = self.word_and_bits(hash);
        word.fetch_or(bits, Ordering::Relaxed);
    }

    fn may_contain(&self, hash: u64) -> bool {
        let (word, bits) = self.word_and_bits(hash);
        (word.load(Ordering::Relaxed) & bits) == bits
    }
}

fn hash_of(key: &[u8]) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(key)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: u32) -> Bytes {
        Bytes::from(number.wrapping_mul(2_654_435_761).to_string())
    }

    #[test]
    fn spilled_keys_are_found_and_copies_stay_apart() -> Result<()> {
        let area = SpillArea::new(std::env::temp_dir(), 1 << 30);
        let (mut set, mut copy) = (KeySet::default(), KeySet::default());
        for number in 0..3_100 {
            set.insert(key(number));
            if number % 500 == 499 {
                set.spill(&area)?;
            }
            if number == 1_200 {
                copy = set.clone();
            }
        }
        copy.insert(key(5_000));
        copy.spill(&area)?;
        for number in 0..6_000 {
            assert_eq!(set.contains(&key(number))?, number < 3_100, "{number}");
            assert_eq!(copy.contains(&key(number))?, number <= 1_200 || number == 5_000, "{number}");
        }
        assert_eq!((set.recent.len(), area.take_totals().0), (100, 1), "all runs of both share one file");
        drop((set, copy));
        assert_eq!(area.written(), 0);
        Ok(())
    }
}
