//! Reclaims disk space when less than twice the reserve is free.
//!
//! RocksDB frees deleted data when new writes trigger a compaction, and WAL files when new writes trigger a flush of the log family. A store that refuses
//! writes triggers neither. So it flushes all families, and compacts the spans that were deleted as a whole and the two families of short-lived entries.

use std::collections::VecDeque;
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
/// The pause between two rounds, unless a span was deleted in between.
const ROUND_INTERVAL: Duration = Duration::from_secs(30);
/// Above every key of every family.
const KEYS_END: &[u8] = &[0xff; 4];

/// What the next round has to do.
#[derive(Debug, Default)]
pub(super) struct Reclaim {
    /// Deleted spans of [`Space::Data`], oldest first.
    spans: Mutex<VecDeque<(Bytes, Bytes)>>,
    last_round: Mutex<Option<Instant>>,
}

impl Reclaim {
    /// Remembers the spans of data that an applied batch has deleted.
    pub fn note_deletions(&self, batch: &Batch) {
        let mut spans = self.spans.lock();
        for op in &batch.ops {
            if let BatchOp::DeleteRange { space: Space::Data, start, end } = op
                && start < end
            {
                if spans.len() == SPANS_MAX {
                    spans.pop_front();
                }
                // Copies, since the keys may be slices of a large log entry.
                spans.push_back((Bytes::copy_from_slice(start), Bytes::copy_from_slice(end)));
            }
        }
    }
}

impl RocksEngine {
    /// Runs one round if space is low and there is something to reclaim. Blocks until the compactions are done.
    pub(super) fn reclaim_space(&self) -> Result<()> {
        if !self.guard.is_low() {
            return Ok(());
        }
        let is_due = self.reclaim.last_round.lock().is_none_or(|last| last.elapsed() >= ROUND_INTERVAL);
        if self.reclaim.spans.lock().is_empty() && !(is_due && self.log_file_bytes() >= LOG_BYTES_MIN) {
            return Ok(());
        }
        let before = self.guard.free_bytes()?;
        // RocksDB must never meet a full disk.
        if before < self.property_sum(&Space::ALL, "rocksdb.cur-size-all-mem-tables") {
            return Ok(());
        }
        *self.reclaim.last_round.lock() = Some(Instant::now());
        let flushed_spans = self.reclaim.spans.lock().len();
        self.flush_all_families()?;
        self.compact_deleted_spans(flushed_spans)?;
        for space in [Space::Log, Space::Lock] {
            self.compact_if_smaller(space, &[], KEYS_END, self.guard.free_bytes()? / 4)?;
        }
        let free = self.guard.free_bytes()?;
        tracing::info!(reclaimed = free.saturating_sub(before), free, "disk space is low: compacted deleted data and old log files");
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

    fn property_sum(&self, spaces: &[Space], name: &str) -> u64 {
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
        let mut cursor = self.cursor(space, start, end)?;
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
        assert!(used() >= 40 << 20, "nothing is rewritten while there is space: {}", used());

        engine.set_min_free_bytes(u64::MAX / 2);
        engine.tend(Duration::ZERO);
        assert!(used() < 1 << 20, "{}", used());
        drop(engine);
        let engine = RocksEngine::open(dir.path(), &RocksOptions::default()).unwrap();
        for space in [Space::Log, Space::Data] {
            assert_eq!(engine.get(space, &[2]).unwrap().as_deref(), Some(&b"kept"[..]));
            assert_eq!(engine.get(space, &[1, 0]).unwrap(), None);
        }
    }
}
