//! Merges the small files that ingestion leaves in the last level, where RocksDB never compacts by itself.
//!
//! Each file takes a descriptor, and slows every later change of the file list. A few hundred cost less than rewriting them.

use rocksdb::LiveFile;

use super::{RocksEngine, family_name, translate};
use crate::engine::{Result, Space};

/// RocksDB's last level.
const LAST_LEVEL: i32 = 6;
/// A file below this size is small.
const SMALL_BYTES: usize = 8 << 20;
/// Small files that a store keeps.
const SMALL_FILES_MAX: usize = 512;
/// The least and the greatest number of neighbours in one merge.
const MERGED_FILES_MIN: usize = 8;
const MERGED_FILES_MAX: usize = 64;

/// The neighbours to merge next. `files` are those of one level, by key.
fn next_merge(files: &[LiveFile]) -> Option<&[LiveFile]> {
    let runs = || files.split(|file| file.size >= SMALL_BYTES);
    let is_due = runs().map(<[LiveFile]>::len).sum::<usize>() > SMALL_FILES_MAX;
    let longest = runs().max_by_key(|run| run.len()).filter(|run| is_due && run.len() >= MERGED_FILES_MIN)?;
    longest.chunks(MERGED_FILES_MAX).next()
}

impl RocksEngine {
    /// Does one merge, if there are too many small files.
    pub(super) fn merge_small_files(&self) -> Result<()> {
        let count = self.property_sum(&[Space::Data], &format!("rocksdb.num-files-at-level{LAST_LEVEL}"));
        if count <= SMALL_FILES_MAX as u64 || self.guard.is_low() {
            return Ok(());
        }
        let mut files = self.db.live_files().map_err(translate)?;
        files.retain(|file| file.column_family_name == family_name(Space::Data) && file.level == LAST_LEVEL);
        files.sort_unstable_by(|a, b| a.start_key.cmp(&b.start_key));
        match next_merge(&files) {
            Some([LiveFile { start_key: Some(start), .. }, .., LiveFile { end_key: Some(end), .. }]) => {
                self.compact(Space::Data, start, end)
            }
            _ => Ok(()),
        }
    }
}
