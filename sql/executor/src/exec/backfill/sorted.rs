//! Entries of one index in the order of their keys, in bounded memory.
//!
//! ```text
//!   rows ──▶ entries, one after the other in one piece of memory      full? ──▶ sorted, and written to a file as a run
//!   end  ──▶ sorted; with runs, all of them are merged
//! ```
//! Keys of one index begin alike, so they are told apart by eight bytes behind that, which stand side by side.

use std::cmp::{Ordering, Reverse};
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;

use bytes::{Buf as _, Bytes};
use meridian_storage::Key;

use crate::error::{Result, SqlError};
use crate::exec::cancel;
use crate::exec::context::ExecContext;
use crate::exec::memory::{DEFAULT_WORK_MEM_BYTES, MemoryBudget, Reservation};
use crate::exec::scan::layout::IndexLayout;
use crate::exec::spill::{SpillArea, SpillReader, SpillWriter, merge_fan_in};
use crate::types::Datum;

/// What an entry takes beside its bytes.
const PLACE_BYTES: usize = size_of::<Place>();
/// Bytes of a run at most: places are counted in 32 bits.
const RUN_BYTES: usize = 1 << 30;
/// Runs merged at once.
const MERGE_FANIN: usize = 64;
/// A run is merged again only with so many times its entries, unless no run qualifies.
const MERGE_GROWTH: u64 = 4;

/// Where an entry is.
#[derive(Clone, Copy, Debug)]
pub struct Place {
    head: u64,
    start: u32,
    key_end: u32,
    end: u32,
}

/// Takes entries in any order.
pub struct EntrySorter {
    /// Bytes that all keys begin with.
    prefix: usize,
    bytes: Vec<u8>,
    places: Vec<Place>,
    runs: Vec<SpillReader>,
    reservation: Reservation,
    area: SpillArea,
    /// Entries below this key are dropped.
    pub(in crate::exec) from: Key,
    /// The entries that were added, and those of them that were dropped.
    pub(in crate::exec) added: u64,
    pub(in crate::exec) dropped: u64,
    /// The bytes of the others.
    pub(super) kept_bytes: usize,
}

impl EntrySorter {
    /// For an index whose keys begin with `prefix` bytes that are the same.
    pub(crate) fn new(prefix: usize, cx: &ExecContext<'_>) -> Self {
        Self::with_memory(prefix, cx.memory.reservation(), cx.spill.clone())
    }

    /// One of so many `sorters` of a statement that writes rows. PostgreSQL does that without a sort, so the statement's limits do not apply.
    pub(in crate::exec) fn for_writer(prefix: usize, sorters: usize, cx: &ExecContext<'_>) -> Self {
        let memory = MemoryBudget::within(cx.kv.memory(), cx.memory.limit.max(DEFAULT_WORK_MEM_BYTES) / sorters.max(1));
        let mut area = cx.spill.anew();
        area.limit = u64::MAX;
        Self::with_memory(prefix, memory.reservation(), area)
    }

    /// The same outside of a statement.
    pub fn with_memory(prefix: usize, reservation: Reservation, area: SpillArea) -> Self {
        EntrySorter {
            prefix,
            bytes: Vec::new(),
            places: Vec::new(),
            runs: Vec::new(),
            reservation,
            area,
            from: Key::new(),
            added: 0,
            dropped: 0,
            kept_bytes: 0,
        }
    }

    /// Adds an entry. `write` appends the key, and answers where it ends after having appended the value.
    pub fn push(&mut self, write: impl FnOnce(&mut Vec<u8>) -> Result<usize>) -> Result<()> {
        let start = self.bytes.len();
        let key_end = write(&mut self.bytes)?;
        self.added += 1;
        if !self.from.is_empty() && self.bytes[start..key_end] < self.from[..] {
            self.dropped += 1;
            self.bytes.truncate(start);
            return Ok(());
        }
        let end = self.bytes.len();
        self.kept_bytes += end - start;
        let head = self.bytes.get(start + self.prefix..key_end).map_or(0, head);
        self.places.push(Place { head, start: start as u32, key_end: key_end as u32, end: end as u32 });
        let fits = self.reservation.grow(end - start + PLACE_BYTES);
        if end >= RUN_BYTES || !fits && self.bytes.len() > RUN_BYTES / 1024 {
            self.spill()?;
        }
        Ok(())
    }

    /// Adds the entry of a row in an index without terms.
    pub(in crate::exec) fn push_entry(&mut self, layout: &IndexLayout, row: &[Datum]) -> Result<()> {
        self.push(|out| {
            layout.put_key(row, out)?;
            let key_end = out.len();
            layout.put_value(row, out);
            Ok(key_end)
        })
    }

    fn sort(&mut self) -> Result<()> {
        let bytes = &self.bytes;
        cancel::sort_by(&mut self.places, |a, b| a.head.cmp(&b.head).then_with(|| key_of(bytes, a).cmp(key_of(bytes, b))))
    }

    fn spill(&mut self) -> Result<()> {
        self.sort()?;
        let mut writer = self.area.create(2)?;
        for place in self.places.drain(..) {
            let (key, value) = (key_of(&self.bytes, &place), &self.bytes[place.key_end as usize..place.end as usize]);
            write_entry(&mut writer, key, value)?;
        }
        self.bytes.clear();
        self.reservation.release();
        self.runs.push(writer.finish()?);
        // Each run is an open file.
        if self.runs.len() >= merge_fan_in(MERGE_FANIN) {
            let is_short = |at: &usize| MERGE_GROWTH * self.runs[*at].rows() <= self.runs[at + 1..].iter().map(SpillReader::rows).sum();
            let first = (0..self.runs.len()).find(is_short).unwrap_or(0);
            let mut merge = Merge::new(self.runs.split_off(first))?;
            let mut writer = self.area.create(2)?;
            while let Some((key, value)) = merge.pop()? {
                write_entry(&mut writer, &key, &value)?;
            }
            self.runs.push(writer.finish()?);
        }
        Ok(())
    }

    /// All of them, ascending by key.
    pub fn finish(mut self) -> Result<SortedEntries> {
        if self.runs.is_empty() {
            self.sort()?;
            let (bytes, places) = (Bytes::from(self.bytes), self.places.into_iter());
            return Ok(SortedEntries::Memory { bytes, places, _reservation: self.reservation });
        }
        self.spill()?;
        Ok(SortedEntries::Merged(Merge::new(self.runs)?))
    }
}

fn key_of<'b>(bytes: &'b [u8], place: &Place) -> &'b [u8] {
    &bytes[place.start as usize..place.key_end as usize]
}

/// The first eight bytes as a number: where two differ in it, they compare as it does.
fn head(key: &[u8]) -> u64 {
    let (mut head, length) = ([0; 8], key.len().min(8));
    head[..length].copy_from_slice(&key[..length]);
    u64::from_be_bytes(head)
}

/// Entries in order.
pub enum SortedEntries {
    /// The entries have never left memory.
    Memory {
        /// All of them.
        bytes: Bytes,
        /// Where each is.
        places: std::vec::IntoIter<Place>,
        /// Their memory.
        _reservation: Reservation,
    },
    /// The entries are merged from runs.
    Merged(Merge),
}

impl SortedEntries {
    /// The next one.
    pub fn next(&mut self) -> Result<Option<(Key, Bytes)>> {
        Ok(match self {
            SortedEntries::Memory { bytes, places, .. } => places.next().map(|place| {
                let (start, key_end, end) = (place.start as usize, place.key_end as usize, place.end as usize);
                (bytes.slice(start..key_end), bytes.slice(key_end..end))
            }),
            SortedEntries::Merged(merge) => merge.pop()?,
        })
    }
}

/// Appends the lengths of key and value, and then both.
pub(in crate::exec) fn encode_entry(key: &[u8], value: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(&(key.len() as u32).to_le_bytes());
    out.extend_from_slice(&(value.len() as u32).to_le_bytes());
    out.extend_from_slice(key);
    out.extend_from_slice(value);
}

/// Takes the first entry that [`encode_entry`] has written.
pub(in crate::exec) fn decode_entry(bytes: &mut Bytes) -> Result<(Key, Bytes)> {
    match [(); 2].map(|()| bytes.try_get_u32_le().map(|length| length as usize)) {
        [Ok(key), Ok(value)] if key + value <= bytes.len() => Ok((bytes.split_to(key), bytes.split_to(value))),
        _ => Err(SqlError::internal("a sorted run is damaged")),
    }
}

fn write_entry(run: &mut SpillWriter, key: &[u8], value: &[u8]) -> Result<()> {
    run.push_with(|frame| encode_entry(key, value, frame))
}

/// A sorted run, and the unread part of its present frame.
struct Run {
    file: SpillReader,
    frame: Bytes,
}

impl Run {
    fn next(&mut self) -> Result<Option<(Key, Bytes)>> {
        if self.frame.is_empty() {
            let Some((frame, _)) = self.file.next_frame()? else { return Ok(None) };
            self.frame = frame.into();
        }
        decode_entry(&mut self.frame).map(Some)
    }
}

/// Sorted runs, read side by side.
pub struct Merge {
    heads: BinaryHeap<Reverse<Head>>,
    runs: Vec<Run>,
}

struct Head {
    entry: (Key, Bytes),
    run: usize,
}

impl Ord for Head {
    fn cmp(&self, other: &Self) -> Ordering {
        self.entry.0.cmp(&other.entry.0).then(self.run.cmp(&other.run))
    }
}
impl PartialOrd for Head {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
impl PartialEq for Head {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}
impl Eq for Head {}

impl Merge {
    fn new(files: Vec<SpillReader>) -> Result<Self> {
        let mut runs: Vec<Run> = files.into_iter().map(|file| Run { file, frame: Bytes::new() }).collect();
        let mut heads = BinaryHeap::with_capacity(runs.len());
        for (run, entries) in runs.iter_mut().enumerate() {
            heads.extend(entries.next()?.map(|entry| Reverse(Head { entry, run })));
        }
        Ok(Merge { heads, runs })
    }

    fn pop(&mut self) -> Result<Option<(Key, Bytes)>> {
        let Some(mut least) = self.heads.peek_mut() else { return Ok(None) };
        Ok(Some(match self.runs[least.0.run].next()? {
            Some(next) => std::mem::replace(&mut least.0.entry, next),
            None => PeekMut::pop(least).0.entry,
        }))
    }
}
