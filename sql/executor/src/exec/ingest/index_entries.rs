//! Brings the entries that a load has for one index into key order.
//!
//! Entries that ascend leave in batches as they come. The others are sorted, on disk if they are many, and leave at the end. Each entry keeps the
//! *position* of its row in the input, so that a duplicate can name its line.

use bytes::{Buf as _, Bytes};
use meridian_clock::thresholds::INGEST_FILE_BYTES;
use meridian_storage::Key;

use super::stored_bytes;
use crate::error::Result;
use crate::exec::backfill::sorted::{EntrySorter, SortedEntries};

/// Ascending entries are sorted too unless they are so many times the others. Files with gaps that are filled later need compaction.
const ASCENDING_MAJORITY: usize = 16;

/// The entries of one file.
#[derive(Clone, Default)]
pub(super) struct Batch {
    pub entries: Vec<(Key, Bytes)>,
    pub positions: Vec<u64>,
}

/// An entry whose key an earlier row has.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Duplicate {
    pub position: u64,
    pub key: Key,
    pub value: Bytes,
}

pub(super) struct IndexEntries {
    ascending: Batch,
    ascending_bytes: usize,
    /// The bytes of all entries since the last batch. The ascending ones may keep that much memory allocated.
    pushed_bytes: usize,
    /// The greatest key so far.
    last: Vec<u8>,
    sorter: EntrySorter,
    /// Entries that were out of order since the last batch.
    unordered: usize,
}

fn sort(sorter: &mut EntrySorter, key: &[u8], value: &[u8], position: u64) -> Result<()> {
    sorter.push(|out| {
        out.extend_from_slice(key);
        let key_end = out.len();
        out.extend_from_slice(&position.to_le_bytes());
        out.extend_from_slice(value);
        Ok(key_end)
    })
}

impl IndexEntries {
    pub fn new(sorter: EntrySorter) -> Self {
        IndexEntries { ascending: Batch::default(), ascending_bytes: 0, pushed_bytes: 0, last: Vec::new(), sorter, unordered: 0 }
    }

    /// Returns whether the entry is a duplicate, as far as that shows without sorting.
    pub fn push(&mut self, key: Key, value: Bytes, position: u64) -> Result<bool> {
        self.pushed_bytes += stored_bytes(&key, &value);
        if key[..] <= self.last[..] {
            self.unordered += 1;
            return sort(&mut self.sorter, &key, &value, position).map(|()| key == self.last);
        }
        key[..].clone_into(&mut self.last);
        self.ascending_bytes += stored_bytes(&key, &value);
        self.ascending.entries.push((key, value));
        self.ascending.positions.push(position);
        Ok(false)
    }

    pub fn is_full(&self) -> bool {
        self.ascending_bytes >= INGEST_FILE_BYTES.get() || self.pushed_bytes >= 2 * INGEST_FILE_BYTES.get()
    }

    /// The ascending entries. The batch is empty if they are sorted with the others instead.
    pub(crate) fn take_ascending(&mut self) -> Result<Vec<(Key, Bytes)>> {
        if std::mem::take(&mut self.unordered) * ASCENDING_MAJORITY > self.ascending.entries.len() {
            self.sort_ascending()?;
        }
        (self.ascending_bytes, self.pushed_bytes) = (0, 0);
        Ok(std::mem::take(&mut self.ascending).entries)
    }

    fn sort_ascending(&mut self) -> Result<()> {
        let Batch { entries, positions } = std::mem::take(&mut self.ascending);
        entries.iter().zip(positions).try_for_each(|((key, value), position)| sort(&mut self.sorter, key, value, position))
    }

    /// All entries that have not left yet.
    pub fn finish(mut self) -> Result<SortedBatches> {
        self.sort_ascending()?;
        Ok(SortedBatches { entries: self.sorter.finish()?, last: (Key::new(), Bytes::new(), 0), duplicate: None })
    }
}

/// Sorted entries, each key once.
pub(super) struct SortedBatches {
    entries: SortedEntries,
    /// The last key, with the value and the position of the first row that has it.
    last: (Key, Bytes, u64),
    /// Of the duplicates so far, the first in the input.
    pub duplicate: Option<Duplicate>,
}

impl SortedBatches {
    pub fn next(&mut self) -> Result<Option<Batch>> {
        let (mut batch, mut bytes) = (Batch::default(), 0);
        while bytes < INGEST_FILE_BYTES.get()
            && let Some((key, mut value)) = self.entries.next()?
        {
            let position = value.try_get_u64_le().unwrap_or_default();
            bytes += stored_bytes(&key, &value);
            if key == self.last.0 {
                self.note_duplicate((key, value, position));
                continue;
            }
            self.last = (key.clone(), value.clone(), position);
            batch.entries.push((key, value));
            batch.positions.push(position);
        }
        Ok((bytes > 0).then_some(batch))
    }

    fn note_duplicate(&mut self, entry: (Key, Bytes, u64)) {
        let (key, value, position) = if entry.2 < self.last.2 { std::mem::replace(&mut self.last, entry) } else { entry };
        self.duplicate = self.duplicate.take().into_iter().chain([Duplicate { position, key, value }]).min();
    }
}
