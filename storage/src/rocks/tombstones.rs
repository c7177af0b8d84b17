//! Compacts data files with many tombstones, at a cost that follows the number of tombstones.
//!
//! Garbage collection leaves a RocksDB tombstone for each version, and scans step over them until they reach the last level. To move a file one level
//! down, RocksDB rewrites all that it overlaps there. After scattered updates that is the whole level, so RocksDB's own trigger, which ignores this
//! cost, is not used. A file is compacted when its tombstones justify the bytes. The file with the most may also use an allowance that grows with time.

use std::cmp::Reverse;
use std::ffi::CStr;
use std::time::Duration;

use rocksdb::{AsColumnFamilyRef as _, AsRawPtr as _, LiveFile};

use super::table_counts::TableCountCache;
use super::{RocksEngine, family_name};
use crate::engine::{Result, Space, StorageError};

/// The pause between two plans.
const INTERVAL: Duration = Duration::from_secs(4);
/// At most so many plans wait for the compactions of an earlier one, which may have failed.
const WAITS_MAX: u32 = 60;
/// A file is a candidate with so many tombstones, or if they are half of its entries.
const TOMBSTONES_MIN: u64 = 2048;
/// One plan considers so many candidates, those with the most tombstones.
const CANDIDATES_MAX: usize = 16;
/// The compaction input that one tombstone justifies: about two rows.
const BYTES_PER_TOMBSTONE: u64 = 128;
/// The same in a store that is quiet or low on space: more than a chunk of a large value.
const EAGER_BYTES_PER_TOMBSTONE: u64 = 256 << 10;
/// The allowance takes about 1% of a processor.
const ALLOWANCE_BYTES_PER_SECOND: u64 = 512 << 10;
const ALLOWANCE_BYTES_MAX: u64 = 8 << 30;

/// Chooses the files.
#[derive(Debug, Default)]
pub(super) struct Planner {
    since_plan: Duration,
    allowance: u64,
    /// The names and levels of the files that the last plan has chosen.
    chosen: Vec<(String, i32)>,
    waits: u32,
    counts: TableCountCache,
}

impl Planner {
    /// Lets time pass, and returns whether a plan is due.
    fn advance(&mut self, time: Duration) -> bool {
        self.since_plan += time;
        let is_due = self.since_plan >= INTERVAL;
        if is_due {
            let earned = std::mem::take(&mut self.since_plan).as_secs().saturating_mul(ALLOWANCE_BYTES_PER_SECOND);
            self.allowance = self.allowance.saturating_add(earned).min(ALLOWANCE_BYTES_MAX);
        }
        is_due
    }

    /// The files to compact now. There are none until those of the last plan are done.
    fn plan<'f>(&mut self, files: &'f [LiveFile], bytes_per_tombstone: u64) -> Vec<&'f LiveFile> {
        let has_many = |file: &&LiveFile| file.num_deletions >= TOMBSTONES_MIN.min(file.num_entries.div_ceil(2)).max(1);
        let last = last_level(files);
        let mut candidates: Vec<&LiveFile> = files.iter().filter(|file| file.level < last).filter(has_many).collect();
        let is_pending = |file: &&LiveFile| self.chosen.iter().any(|(name, level)| *name == file.name && *level == file.level);
        if self.waits < WAITS_MAX && candidates.iter().any(is_pending) {
            self.waits += 1;
            return Vec::new();
        }
        candidates.sort_by_key(|file| Reverse(file.num_deletions));
        let (mut chosen, mut is_allowance_claimed) = (Vec::new(), false);
        for file in candidates.into_iter().take(CANDIDATES_MAX) {
            let input: u64 = (0..last).map(|level| input_bytes(files, level, file)).sum();
            let excess = input.saturating_sub(file.num_deletions.saturating_mul(bytes_per_tombstone));
            if excess == 0 || !is_allowance_claimed && excess <= self.allowance {
                self.allowance -= excess;
                chosen.push(file);
            }
            is_allowance_claimed |= excess <= ALLOWANCE_BYTES_MAX;
        }
        (self.chosen, self.waits) = (chosen.iter().map(|file| (file.name.clone(), file.level)).collect(), 0);
        chosen
    }
}

/// The level whose files cannot move down. That is never level 0.
fn last_level(files: &[LiveFile]) -> i32 {
    files.iter().map(|file| file.level).fold(1, i32::max)
}

/// The input of the compaction of `level` that choosing `file` starts. RocksDB takes a key and not a file, and compacts every level at that key.
fn input_bytes(files: &[LiveFile], level: i32, file: &LiveFile) -> u64 {
    let has_key = |other: &LiveFile| other.start_key <= file.start_key && file.start_key <= other.end_key;
    // The files of level 0 overlap each other, and so move together.
    let upper: Vec<&LiveFile> = files.iter().filter(|other| other.level == level && (level == 0 || has_key(other))).collect();
    if !upper.iter().copied().any(has_key) {
        return 0;
    }
    let (start, end) = (upper.iter().map(|file| &file.start_key).min(), upper.iter().map(|file| &file.end_key).max());
    let next = files.iter().map(|lower| lower.level).filter(|lower| *lower > level).min();
    let overlaps = |lower: &&LiveFile| Some(lower.level) == next && Some(&lower.start_key) <= end && start <= Some(&lower.end_key);
    files.iter().filter(overlaps).chain(upper).map(|file| file.size as u64).sum()
}

impl RocksEngine {
    /// Starts the compactions that are due.
    pub(super) fn compact_tombstones(&self, since_last: Duration) -> Result<()> {
        let mut planner = self.tombstones.lock();
        if !planner.advance(since_last) {
            return Ok(());
        }
        let mut files = self.db.live_files().map_err(|error| StorageError::Io(error.into_string()))?;
        files.retain(|file| file.column_family_name == family_name(Space::Data));
        let last = last_level(&files);
        planner.counts.complete(&self.db, self.family(Space::Data)?, files.iter_mut().filter(|file| file.level < last));
        let is_eager = self.reclaim.was_quiet() || self.guard.is_low();
        let chosen = planner.plan(&files, if is_eager { EAGER_BYTES_PER_TOMBSTONE } else { BYTES_PER_TOMBSTONE });
        for key in chosen.iter().filter_map(|file| file.start_key.as_deref()) {
            if files.iter().any(|file| file.level > 0) {
                self.mark_for_compaction(key)?;
            } else {
                // RocksDB marks nothing in a store that has only level 0. Such a store is small.
                self.compact(Space::Data, key, key)?;
            }
        }
        Ok(())
    }

    /// Has RocksDB move the data files that cover `key` one level down, in the background.
    #[allow(unsafe_code)]
    fn mark_for_compaction(&self, key: &[u8]) -> Result<()> {
        let (family, start, mut error) = (self.family(Space::Data)?.inner(), key.as_ptr().cast(), std::ptr::null_mut());
        // SAFETY: `self` keeps the database and the family open, and the key outlives the call. An error is a C string that the caller frees.
        unsafe {
            librocksdb_sys::rocksdb_suggest_compact_range_cf(self.db.as_raw_ptr(), family, start, key.len(), start, key.len(), &mut error);
            if error.is_null() {
                return Ok(());
            }
            let message = CStr::from_ptr(error).to_string_lossy().into_owned();
            librocksdb_sys::rocksdb_free(error.cast());
            Err(StorageError::Io(message))
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::RngCore as _;
    use rocksdb::WaitForCompactOptions;

    use super::super::RocksOptions;
    use super::*;
    use crate::engine::{Batch, Engine as _};

    const ROWS: u32 = 60_000;

    /// About 12 MiB in level 0.
    fn store(dir: &tempfile::TempDir) -> RocksEngine {
        let engine = RocksEngine::open(dir.path(), &RocksOptions { min_free_bytes: 1 << 20, ..RocksOptions::default() }).unwrap();
        let (mut rng, mut batch, mut value) = (meridian_clock::Entropy::seeded(1).rng(), Batch::new(), vec![0; 200]);
        for row in 0..ROWS {
            rng.fill_bytes(&mut value);
            batch.put(Space::Data, row.to_be_bytes().to_vec(), value.clone());
        }
        engine.apply(&batch).unwrap();
        engine.flush().unwrap();
        engine
    }

    fn delete_scattered(engine: &RocksEngine, first: u32) {
        let mut batch = Batch::new();
        (first..ROWS).step_by(20).for_each(|row| batch.delete(Space::Data, row.to_be_bytes().to_vec()));
        engine.apply(&batch).unwrap();
        engine.flush().unwrap();
    }

    fn tombstones_after(engine: &RocksEngine, seconds: u64) -> u64 {
        engine.compact_tombstones(Duration::from_secs(seconds)).unwrap();
        engine.db.wait_for_compact(&WaitForCompactOptions::default()).unwrap();
        engine.db.live_files().unwrap().iter().map(|file| file.num_deletions).sum()
    }

    #[test]
    fn scattered_deletions_rewrite_a_busy_store_only_within_the_allowance() {
        let dir = tempfile::tempdir().unwrap();
        let engine = store(&dir);
        // The first round finds only level 0.
        for round in 0..2 {
            delete_scattered(&engine, round);
            assert_eq!(tombstones_after(&engine, 4), 3000, "round {round}");
            assert_eq!(tombstones_after(&engine, 24), 0, "round {round}");
        }
    }

    #[test]
    fn a_quiet_store_needs_no_allowance() {
        let dir = tempfile::tempdir().unwrap();
        let engine = store(&dir);
        engine.compact(Space::Data, &[], &[0xff]).unwrap();
        delete_scattered(&engine, 0);
        engine.reclaim_space(Duration::from_secs(30)).unwrap();
        assert_eq!(tombstones_after(&engine, 4), 0);
    }

    #[test]
    fn counts_that_the_list_of_files_lacks_are_read_from_the_files() {
        let dir = tempfile::tempdir().unwrap();
        let engine = store(&dir);
        delete_scattered(&engine, 0);
        let mut files = engine.db.live_files().unwrap();
        files.retain(|file| file.column_family_name == family_name(Space::Data));
        files.sort_by_key(|file| file.size);
        files.iter_mut().for_each(|file| (file.num_entries, file.num_deletions) = (0, 0));
        TableCountCache::default().complete(&engine.db, engine.family(Space::Data).unwrap(), files.iter_mut());
        assert_eq!(files.iter().map(|file| (file.num_entries, file.num_deletions)).collect::<Vec<_>>(), [(3000, 3000), (60_000, 0)]);
    }

    #[test]
    fn the_deleted_rows_of_a_queue_are_compacted_at_once_and_once() {
        let file = |name: &str, level, (start, end): (u8, u8), mib: usize, num_deletions| LiveFile {
            column_family_name: String::new(),
            name: name.into(),
            size: mib << 20,
            level,
            start_key: Some(vec![start]),
            end_key: Some(vec![end]),
            num_entries: 1_000_000,
            num_deletions,
        };
        let mut files: Vec<LiveFile> = (0..20).map(|key| file("rows", 6, (key, key), 64, 0)).collect();
        files.extend([file("queue", 5, (0, 0), 8, 800_000), file("scattered", 5, (1, 19), 8, 900_000)]);
        let mut planner = Planner::default();
        assert_eq!(planner.plan(&files, BYTES_PER_TOMBSTONE).iter().map(|file| &file.name).collect::<Vec<_>>(), ["queue"]);
        assert!(planner.plan(&files, BYTES_PER_TOMBSTONE).is_empty());
    }
}
