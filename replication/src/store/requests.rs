//! The window of request ids that a range has applied: a retried proposal is recognised and not applied twice.
//!
//! The window is applied state: it changes only by applying entries, lies in `Space::Meta`, travels in snapshots and is copied to the
//! right half of a split. So all replicas agree about what is fresh, whoever leads.
//!
//! The newest few ids are part of the applied position, which is written anyway; [`BLOCK`] of them at a time go to a ring of blocks.
//!
//! A replica loads its window when it applies a command. Its worker drops the copy in memory once the range has been quiet ([`QuietWindows`]).

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use meridian_storage::engine::{Batch, Reader, Space, StorageError};
use rustc_hash::FxHashSet;
use tokio::time::Instant;

use super::codec::corrupt;
use super::layout::{self, Applied};
use crate::api::{RangeId, RequestId};

/// Requests remembered per range. A retry comes within seconds; a range applies some thousand commands a second.
const WINDOW: u64 = 16_384;

/// Ids in one record of the ring.
const BLOCK: u64 = 8;

/// The right half of a split begins with this many of them. With all of them, every split of a busy range would write 2,048 rows, and ten thousand splits would
/// take gigabytes.
const WINDOW_OF_SPLIT: usize = 256;

/// A window builds its hash set after this many inserts. Until then a linear search costs less.
const INSERTS_BEFORE_SET: u32 = 32;

/// A quiet range keeps its window in memory for this long, so that a few writes a second do not load it each time.
const QUIET_KEPT: Duration = Duration::from_secs(10);
/// The memory for the windows of one worker's quiet ranges.
const QUIET_BYTES_MAX: usize = 4 << 20;

#[derive(Debug, Default)]
pub(crate) struct RequestWindow {
    /// Oldest first; at most [`WINDOW`].
    ring: VecDeque<RequestId>,
    /// The same ids, if the range is busy; never iterated.
    set: Option<FxHashSet<u128>>,
    /// Since the window was loaded.
    inserts: u32,
}

impl RequestWindow {
    /// Reads the window of `range`, which has applied as much as `applied` says.
    pub(crate) fn load(reader: &dyn Reader, range: RangeId, applied: &Applied) -> Result<Self, StorageError> {
        let mut blocks = Vec::new();
        let (lower, upper) = layout::request_bounds(range);
        let mut cursor = reader.cursor(Space::Meta, &lower, &upper)?;
        cursor.seek_to_first();
        while cursor.valid() {
            let slot = cursor.key().get(10..14).and_then(|b| b.try_into().ok()).map(u32::from_be_bytes);
            let (ids, []) = cursor.value().as_chunks::<16>() else { return Err(corrupt("request window")) };
            let ids: Vec<_> = ids.iter().map(|id| RequestId(u128::from_be_bytes(*id))).collect();
            blocks.push((u64::from(slot.ok_or_else(|| corrupt("request window"))?), ids));
            cursor.next();
        }
        cursor.status()?;
        // Slots after the next one to be written are the older ones.
        let next = slot_of(applied.requests);
        blocks.sort_by_key(|(slot, _)| (*slot < next, *slot));
        let mut window = RequestWindow::default();
        for id in blocks.into_iter().flat_map(|(_, ids)| ids).chain(applied.newest.iter().copied()) {
            window.remember(id);
        }
        Ok(window)
    }

    pub(crate) fn contains(&self, request: RequestId) -> bool {
        self.set.as_ref().map_or_else(|| self.ring.contains(&request), |set| set.contains(&request.0))
    }

    /// The memory that it takes.
    pub(crate) fn bytes(&self) -> usize {
        (self.ring.capacity() + self.set.as_ref().map_or(0, FxHashSet::capacity)) * size_of::<RequestId>()
    }

    fn remember(&mut self, request: RequestId) {
        if self.ring.len() as u64 >= WINDOW
            && let Some(old) = self.ring.pop_front()
            && let Some(set) = &mut self.set
        {
            set.remove(&old.0);
        }
        self.ring.push_back(request);
        if let Some(set) = &mut self.set {
            set.insert(request.0);
        }
    }

    /// Records a fresh request of `range` in `applied`, which the caller writes, and in `batch`.
    pub(crate) fn insert(&mut self, range: RangeId, request: RequestId, applied: &mut Applied, batch: &mut Batch) {
        self.remember(request);
        self.inserts = self.inserts.saturating_add(1);
        if self.inserts == INSERTS_BEFORE_SET {
            self.set = Some(self.ring.iter().map(|id| id.0).collect());
        }
        applied.newest.push(request);
        if applied.newest.len() as u64 == BLOCK {
            let block: Vec<u8> = applied.newest.drain(..).flat_map(|id| id.0.to_be_bytes()).collect();
            batch.put(Space::Meta, layout::request_key(range, slot_of(applied.requests) as u32), block);
        }
        applied.requests += 1;
    }

    /// Has `range` begin with the newest of the window. What was evaluated before the split applies nowhere after it (its span epoch is another), so this
    /// is for requests that are retried as they are.
    pub(crate) fn copy_to(&self, range: RangeId, applied: &mut Applied, batch: &mut Batch) {
        let mut copy = RequestWindow::default();
        for id in self.ring.iter().skip(self.ring.len().saturating_sub(WINDOW_OF_SPLIT)) {
            copy.insert(range, *id, applied, batch);
        }
    }
}

/// The quiet ranges of one worker whose windows are in memory.
#[derive(Default)]
pub(crate) struct QuietWindows {
    /// The bytes of each, by when it went quiet.
    by_age: BTreeMap<(Instant, RangeId), usize>,
    since: BTreeMap<RangeId, Instant>,
    bytes: usize,
}

impl QuietWindows {
    pub(super) fn insert(&mut self, range: RangeId, bytes: usize) {
        let now = Instant::now();
        if let Some(before) = self.since.insert(range, now) {
            self.bytes -= self.by_age.remove(&(before, range)).unwrap_or(0);
        }
        self.by_age.insert((now, range), bytes);
        self.bytes += bytes;
    }

    /// Removes a range whose window is to be dropped. It may be awake again.
    pub(super) fn evict(&mut self) -> Option<RangeId> {
        let oldest = self.by_age.first_entry()?;
        if self.bytes <= QUIET_BYTES_MAX && oldest.key().0.elapsed() < QUIET_KEPT {
            return None;
        }
        let ((_, range), bytes) = oldest.remove_entry();
        self.bytes -= bytes;
        self.since.remove(&range);
        Some(range)
    }
}

/// Where the block goes that the request after `count` others belongs to.
fn slot_of(count: u64) -> u64 {
    count / BLOCK % (WINDOW / BLOCK)
}

#[cfg(test)]
mod tests {
    use meridian_storage::Engine as _;
    use meridian_storage::memory::MemoryEngine;

    use super::*;

    /// A replica that loads the window from the disk knows the same requests as one that has seen them all, however many there were. Otherwise the two would
    /// apply different things.
    #[test]
    fn a_loaded_window_is_the_one_in_memory() {
        let (range, right) = (RangeId(7), RangeId(8));
        let engine = MemoryEngine::default();
        let (mut window, mut applied) = (RequestWindow::default(), Applied::default());
        for number in 0..WINDOW * 2 + 13 {
            let mut batch = Batch::new();
            window.insert(range, RequestId(u128::from(number) << 64 | 1), &mut applied, &mut batch);
            engine.apply(&batch).unwrap();
            if [0, 6, 7, 8, 300, WINDOW - 1, WINDOW, WINDOW + 5, WINDOW * 2 + 7, WINDOW * 2 + 12].contains(&number) {
                assert_eq!(RequestWindow::load(&engine, range, &applied).unwrap().ring, window.ring, "after {}", number + 1);
            }
        }
        let (mut of_right, mut batch) = (Applied::default(), Batch::new());
        window.copy_to(right, &mut of_right, &mut batch);
        engine.apply(&batch).unwrap();
        let copy = RequestWindow::load(&engine, right, &of_right).unwrap();
        assert!(copy.ring.iter().eq(window.ring.iter().skip(WINDOW as usize - WINDOW_OF_SPLIT)));
    }

    #[tokio::test(start_paused = true)]
    async fn quiet_windows_are_dropped_by_age_and_by_size() {
        let mut quiet = QuietWindows::default();
        for range in 1..=3 {
            quiet.insert(RangeId(range), QUIET_BYTES_MAX / 2);
            tokio::time::advance(QUIET_KEPT / 4).await;
        }
        quiet.insert(RangeId(2), QUIET_BYTES_MAX / 2);
        assert_eq!([quiet.evict(), quiet.evict()], [Some(RangeId(1)), None]);
        tokio::time::advance(QUIET_KEPT).await;
        assert_eq!([quiet.evict(), quiet.evict(), quiet.evict()], [Some(RangeId(3)), Some(RangeId(2)), None]);
    }
}
