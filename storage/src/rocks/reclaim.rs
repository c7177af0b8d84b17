//! Gives the disk space of deleted data back.
//!
//! RocksDB frees deleted data when new writes trigger a compaction, and WAL files when new writes trigger a flush of the log family. A store that is quiet,
//! or refuses writes, triggers neither. So a *round* flushes all families, and compacts the spans that were deleted as a whole and the two families of
//! short-lived entries. A round runs:
//!
//! * after a large span was deleted;
//! * when the store is quiet, after many versions or a large log were deleted;
//! * when less than twice the reserve is free.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use rocksdb::FlushOptions;

use super::{RocksEngine, identity, witness};
use crate::engine::{Batch, BatchOp, Engine as _, Reader as _, Result, Space};

/// Deleted spans that the store remembers. RocksDB's own compactions reclaim older ones.
const SPANS_MAX: usize = 4096;
/// Smaller logs are not worth a flush.
const LOG_BYTES_MIN: u64 = 16 << 20;
/// A deleted span with fewer bytes in files is not worth a compaction, which rewrites the neighbouring rows too.
const SPAN_BYTES_MIN: u64 = 256 << 10;
/// A round begins no further compaction of a span after this long: its caller also flushes the store, which lets logs be cut.
const ROUND_TIME_MAX: Duration = Duration::from_secs(5);
/// With space to spare, a deleted span of this size starts a round.
const LARGE_SPAN_BYTES: u64 = 16 << 20;
/// So many deleted versions start a round in a quiet store.
const DELETED_VERSIONS_MIN: u64 = 10_000;
/// A quiet store appends less than this in one interval.
const QUIET_BYTES_MAX: u64 = 1 << 20;
/// With space to spare, a round compacts logs and intents only if at most this much of them is live.
const LIVE_BYTES_MAX: u64 = 64 << 20;
/// The pause between two rounds, unless space is low and a span was deleted in between.
const ROUND_INTERVAL: Duration = Duration::from_secs(30);
/// Above every key of every family.
const KEYS_END: &[u8] = &[0xff; 4];

/// What the next round has to do.
#[derive(Debug, Default)]
pub(super) struct Reclaim {
    /// Deleted spans of [`Space::Data`], oldest first.
    spans: Mutex<VecDeque<(Bytes, Bytes)>>,
    last_round: Mutex<Option<Instant>>,
    deleted_versions: AtomicU64,
    /// A Raft log was cut since the last round.
    has_cut_log: AtomicBool,
    /// How long the present interval has lasted, and the bytes that were appended before it.
    interval: Mutex<(Duration, u64)>,
    was_quiet: AtomicBool,
}

impl Reclaim {
    /// Whether the store was quiet in the last interval.
    pub(crate) fn was_quiet(&self) -> bool {
        self.was_quiet.load(Ordering::Relaxed)
    }

    /// Remembers what a written batch has deleted.
    pub(crate) fn note_deletions(&self, batch: &Batch) {
        for op in &batch.ops {
            match op {
                BatchOp::DeleteRange { space: Space::Data, start, end } if start < end => {
                    let mut spans = self.spans.lock();
                    if spans.len() == SPANS_MAX {
                        spans.pop_front();
                    }
                    // Copies, since the keys may be slices of a large log entry.
                    spans.push_back((Bytes::copy_from_slice(start), Bytes::copy_from_slice(end)));
                }
                BatchOp::DeleteRange { space: Space::Log, .. } => self.has_cut_log.store(true, Ordering::Relaxed),
                BatchOp::Delete { space: Space::Data, .. } => _ = self.deleted_versions.fetch_add(1, Ordering::Relaxed),
                _ => {}
            }
        }
    }
}

impl RocksEngine {
    /// Whether a round is due although there is space. It decides once in an interval.
    fn has_much_to_reclaim(&self, since_last: Duration) -> Result<bool> {
        let appended = self.bytes_appended.load(Ordering::Relaxed);
        let is_quiet = {
            let mut interval = self.reclaim.interval.lock();
            interval.0 += since_last;
            if interval.0 < ROUND_INTERVAL {
                return Ok(false);
            }
            appended - std::mem::replace(&mut *interval, (Duration::ZERO, appended)).1 < QUIET_BYTES_MAX
        };
        self.reclaim.was_quiet.store(is_quiet, Ordering::Relaxed);
        let (spans, mut deleted_bytes) = (self.reclaim.spans.lock().clone(), 0);
        for (start, end) in &spans {
            deleted_bytes += self.approximate_size(Space::Data, start, end)?;
        }
        let has_old_logs = || self.reclaim.has_cut_log.load(Ordering::Relaxed) && self.log_file_bytes() >= LOG_BYTES_MIN;
        let has_old_versions = self.reclaim.deleted_versions.load(Ordering::Relaxed) >= DELETED_VERSIONS_MIN;
        Ok(deleted_bytes >= LARGE_SPAN_BYTES || is_quiet && (has_old_versions || has_old_logs()))
    }

    /// Whether a round is due on a disk that is low on space.
    fn has_anything_to_reclaim(&self) -> bool {
        let is_due = self.reclaim.last_round.lock().is_none_or(|last| last.elapsed() >= ROUND_INTERVAL);
        !self.reclaim.spans.lock().is_empty() || is_due && self.log_file_bytes() >= LOG_BYTES_MIN
    }

    /// Runs one round if one is due. Blocks until the compactions are done.
    pub(super) fn reclaim_space(&self, since_last: Duration) -> Result<()> {
        let is_low = self.guard.is_low();
        if !(self.has_much_to_reclaim(since_last)? || is_low && self.has_anything_to_reclaim()) {
            return Ok(());
        }
        let before = self.guard.free_bytes()?;
        // RocksDB must never meet a full disk.
        if before < self.property_sum(&Space::ALL, "rocksdb.cur-size-all-mem-tables") {
            return Ok(());
        }
        *self.reclaim.last_round.lock() = Some(Instant::now());
        self.reclaim.deleted_versions.store(0, Ordering::Relaxed);
        self.reclaim.has_cut_log.store(false, Ordering::Relaxed);
        let flushed_spans = self.reclaim.spans.lock().len();
        self.flush_all_families()?;
        self.compact_deleted_spans(flushed_spans)?;
        for space in [Space::Log, Space::Lock] {
            let affordable = self.guard.free_bytes()? / 4;
            self.compact_if_smaller(space, &[], KEYS_END, if is_low { affordable } else { affordable.min(LIVE_BYTES_MAX) })?;
        }
        let free = self.guard.free_bytes()?;
        tracing::info!(reclaimed = free.saturating_sub(before), free, is_low, "compacted deleted data and old log files");
        Ok(())
    }

    /// Compacts the oldest `count` deleted spans, or as many as fit into the round.
    fn compact_deleted_spans(&self, count: usize) -> Result<()> {
        let begun = Instant::now();
        for _ in (0..count).take_while(|_| begun.elapsed() < ROUND_TIME_MAX) {
            let Some((start, end)) = self.reclaim.spans.lock().pop_front() else { break };
            if self.approximate_size(Space::Data, &start, &end)? >= SPAN_BYTES_MIN {
                // A snapshot may have filled the span again.
                self.compact_if_smaller(Space::Data, &start, &end, 0)?;
            }
        }
        Ok(())
    }

    /// Bytes of WAL files, and of the data files of the log and of intents.
    fn log_file_bytes(&self) -> u64 {
        let database = self.dir.join(identity::DATABASE_DIR);
        let size = |number: u64| std::fs::metadata(database.join(format!("{number:06}.log"))).map_or(0, |file| file.len());
        let wal: u64 = witness::logs(&database).unwrap_or_default().into_iter().map(size).sum();
        wal + self.property_sum(&[Space::Log, Space::Lock], "rocksdb.total-sst-files-size")
    }

    pub(super) fn property_sum(&self, spaces: &[Space], name: &str) -> u64 {
        spaces.iter().filter_map(|space| self.db.property_int_value_cf(self.family(*space).ok()?, name).ok().flatten()).sum()
    }

    /// Flushes the log family too, after which RocksDB deletes its old WAL files.
    fn flush_all_families(&self) -> Result<()> {
        let mut options = FlushOptions::default();
        options.set_wait(true);
        let all = [self.family(Space::Data)?, self.family(Space::Lock)?, self.family(Space::Log)?, self.family(Space::Meta)?];
        self.db.flush_cfs_opt(&[&all[0], &all[1], &all[2], &all[3]], &options).map_err(|error| self.unwritten(error))
    }

    /// Compacts a span unless more than `live_bytes_max` of it are live: the compaction writes those again before it frees anything.
    fn compact_if_smaller(&self, space: Space, start: &[u8], end: &[u8], live_bytes_max: u64) -> Result<()> {
        let mut live_bytes = 0;
        let mut cursor = self.uncached_cursor(space, start, end)?;
        cursor.seek_to_first();
        while let Some((key, value)) = cursor.entry() {
            live_bytes += (key.len() + value.len()) as u64;
            if live_bytes > live_bytes_max {
                return Ok(());
            }
            cursor.next();
        }
        cursor.status()?;
        // An open cursor keeps the old files on the disk.
        drop(cursor);
        self.compact(space, start, end)
    }
}

#[cfg(test)]
mod tests {
    use rand::RngCore as _;

    use super::super::RocksOptions;
    use super::*;

    #[test]
    fn deleted_data_and_old_logs_leave_a_disk_that_is_low_on_space() {
        assert_reclaims(|engine| {
            engine.set_min_free_bytes(u64::MAX / 2);
            engine.tend(Duration::ZERO);
        });
    }

    #[test]
    fn deleted_data_and_old_logs_leave_any_disk_after_one_interval() {
        assert_reclaims(|engine| engine.tend(ROUND_INTERVAL));
    }

    fn assert_reclaims(start_round: impl Fn(&RocksEngine)) {
        let dir = tempfile::tempdir().unwrap();
        let engine = RocksEngine::open(dir.path(), &RocksOptions { min_free_bytes: 1 << 20, ..RocksOptions::default() }).unwrap();
        let mut value = vec![0; 1 << 20];
        meridian_clock::Entropy::seeded(1).rng().fill_bytes(&mut value);
        let write = |space: Space, batch: &Batch| if space == Space::Log { engine.append(batch) } else { engine.apply(batch) }.unwrap();
        for space in [Space::Log, Space::Data] {
            let (mut puts, mut deletion) = (Batch::new(), Batch::new());
            (0..20).for_each(|n| puts.put(space, vec![1, n], value.clone()));
            write(space, &puts);
            engine.sync().unwrap();
            engine.flush().unwrap();
            deletion.put(space, vec![2], "kept");
            deletion.delete_range(space, vec![1], vec![2]);
            write(space, &deletion);
        }
        let used = || engine.log_file_bytes() + engine.property_sum(&[Space::Data], "rocksdb.total-sst-files-size");
        engine.tend(Duration::ZERO);
        assert!(used() >= 40 << 20, "nothing is rewritten before a round is due: {}", used());

        start_round(&engine);
        assert!(used() < 1 << 20, "{}", used());
        drop(engine);
        let engine = RocksEngine::open(dir.path(), &RocksOptions::default()).unwrap();
        for space in [Space::Log, Space::Data] {
            assert_eq!(engine.get(space, &[2]).unwrap().as_deref(), Some(&b"kept"[..]));
            assert_eq!(engine.get(space, &[1, 0]).unwrap(), None);
        }
    }
}
