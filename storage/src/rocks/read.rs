//! Point reads, cursors and snapshots of the engine on disk.

use bytes::Bytes;
use rocksdb::{DBRawIteratorWithThreadMode, ErrorKind, ReadOptions, ReadTier, SnapshotWithThreadMode};

use super::lock_space::{Entries, LOOK_MAX};
use super::options::VERSION_BYTES;
use super::unknown_spans::KeyRange;
use super::{Db, RocksEngine};
use crate::disk_reads;
use crate::engine::{Bounds, Cursor, Reader, Result, Space, StorageError};

/// Deleted entries that a look at the lock space steps over.
const SKIPS_MAX: u64 = 16_384;

impl RocksEngine {
    /// The error of a read. A miss is no fault of the store.
    fn failed_read(&self, space: Space, error: rocksdb::Error) -> StorageError {
        if error.kind() == ErrorKind::Incomplete { disk_reads::miss() } else { self.unread(space, error) }
    }

    /// The look of `lock_space`, which holds its lock meanwhile. So it does not wait for a slow disk, and leaves that to [`Self::repeat_missed_look`].
    pub(super) fn look_at_locks(&self, span: &KeyRange) -> Option<Entries> {
        if !self.meter.is_slow() {
            return self.read_locks(span, ReadTier::All).ok()?;
        }
        self.read_locks(span, ReadTier::BlockCache).inspect_err(|_| *self.missed_look.lock() = Some(span.clone())).ok()?
    }

    /// Loads the blocks that the last look has missed, and looks again.
    pub(super) fn repeat_missed_look(&self) {
        let Some(span) = self.missed_look.lock().take() else { return };
        if matches!(self.read_locks(&span, ReadTier::All), Ok(Some(_))) {
            self.locks.look_at(&span, &|span| self.look_at_locks(span));
        }
    }

    /// What the lock space holds in `span`, if that is little. Not where one would have to step over many deleted entries to find out.
    fn read_locks(&self, span: &KeyRange, tier: ReadTier) -> Result<Option<Entries>, rocksdb::Error> {
        let Ok(family) = self.family(Space::Lock) else { return Ok(None) };
        let mut options = ReadOptions::default();
        options.set_read_tier(tier);
        options.set_total_order_seek(true);
        if let Some(end) = &span.end {
            options.set_iterate_upper_bound(&end[..]);
        }
        options.set_max_skippable_internal_keys(SKIPS_MAX);
        let mut iterator = self.db.raw_iterator_cf_opt(family, options);
        let mut found = Vec::new();
        iterator.seek(&span.start);
        while let Some((key, value)) = iterator.item() {
            if found.len() == LOOK_MAX {
                return Ok(None);
            }
            found.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
            iterator.next();
        }
        iterator.status().map(|()| Some(found))
    }
}

impl Reader for RocksEngine {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>> {
        if space == Space::Lock
            && let Some(known) = self.locks.get(key, &|span| self.look_at_locks(span))
        {
            return Ok(known);
        }
        let found = self.db.get_pinned_cf_opt(self.family(space)?, key, &tiered(ReadOptions::default()));
        let found = found.map_err(|error| self.failed_read(space, error))?;
        Ok(found.map(|value| Bytes::copy_from_slice(&value)))
    }

    fn cursor<'a>(&'a self, space: Space, lower: &[u8], upper: &[u8]) -> Result<Box<dyn Cursor + 'a>> {
        if space == Space::Lock
            && let Some(cursor) = self.locks.cursor(lower, upper, &|span| self.look_at_locks(span))
        {
            return Ok(Box::new(cursor));
        }
        let iterator = self.db.raw_iterator_cf_opt(self.family(space)?, tiered(bounded(lower, upper)));
        Ok(Box::new(RocksCursor { engine: self, space, iterator }))
    }

    fn uncached_cursor<'a>(&'a self, space: Space, lower: &[u8], upper: &[u8]) -> Result<Box<dyn Cursor + 'a>> {
        let mut options = tiered(bounded(lower, upper));
        options.fill_cache(false);
        Ok(Box::new(RocksCursor { engine: self, space, iterator: self.db.raw_iterator_cf_opt(self.family(space)?, options) }))
    }

    fn first_in(&self, space: Space, lower: &[u8], upper: &[u8]) -> Result<Option<(Bytes, Bytes)>> {
        let options = tiered(point_options(space, lower, upper).unwrap_or_else(|| bounded(lower, upper)));
        first(&mut self.db.raw_iterator_cf_opt(self.family(space)?, options), lower, upper).map_err(|error| self.failed_read(space, error))
    }

    fn firsts(&self, space: Space, bounds: &[Bounds]) -> Result<Vec<Option<(Bytes, Bytes)>>> {
        let Some((lower, upper)) = bounds.first() else { return Ok(Vec::new()) };
        // One iterator for all keys: making one costs as much as a search, and the filters are asked at every seek.
        if bounds.len() == 1 || !bounds.iter().all(|(lower, upper)| is_one_key(space, lower, upper)) {
            return bounds.iter().map(|(lower, upper)| self.first_in(space, lower, upper)).collect();
        }
        let options = tiered(point_options(space, lower, upper).unwrap_or_else(|| bounded(lower, upper)));
        let mut iterator = self.db.raw_iterator_cf_opt(self.family(space)?, options);
        bounds.iter().map(|(lower, upper)| first(&mut iterator, lower, upper).map_err(|error| self.failed_read(space, error))).collect()
    }
}

pub(super) struct RocksSnapshot<'a> {
    pub engine: &'a RocksEngine,
    pub snapshot: SnapshotWithThreadMode<'a, Db>,
}

impl Reader for RocksSnapshot<'_> {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>> {
        let found = self.snapshot.get_pinned_cf(self.engine.family(space)?, key).map_err(|error| self.engine.unread(space, error))?;
        Ok(found.map(|value| Bytes::copy_from_slice(&value)))
    }

    fn cursor<'a>(&'a self, space: Space, lower: &[u8], upper: &[u8]) -> Result<Box<dyn Cursor + 'a>> {
        let iterator = self.snapshot.raw_iterator_cf_opt(self.engine.family(space)?, bounded(lower, upper));
        Ok(Box::new(RocksCursor { engine: self.engine, space, iterator }))
    }

    fn uncached_cursor<'a>(&'a self, space: Space, lower: &[u8], upper: &[u8]) -> Result<Box<dyn Cursor + 'a>> {
        let mut options = bounded(lower, upper);
        options.fill_cache(false);
        let iterator = self.snapshot.raw_iterator_cf_opt(self.engine.family(space)?, options);
        Ok(Box::new(RocksCursor { engine: self.engine, space, iterator }))
    }

    fn first_in(&self, space: Space, lower: &[u8], upper: &[u8]) -> Result<Option<(Bytes, Bytes)>> {
        let options = point_options(space, lower, upper).unwrap_or_else(|| bounded(lower, upper));
        let mut iterator = self.snapshot.raw_iterator_cf_opt(self.engine.family(space)?, options);
        first(&mut iterator, lower, upper).map_err(|error| self.engine.unread(space, error))
    }
}

struct RocksCursor<'a> {
    engine: &'a RocksEngine,
    space: Space,
    iterator: DBRawIteratorWithThreadMode<'a, Db>,
}

impl Cursor for RocksCursor<'_> {
    fn seek(&mut self, key: &[u8]) {
        self.iterator.seek(key);
    }
    fn seek_for_prev(&mut self, key: &[u8]) {
        self.iterator.seek_for_prev(key);
    }
    fn seek_to_first(&mut self) {
        self.iterator.seek_to_first();
    }
    fn seek_to_last(&mut self) {
        self.iterator.seek_to_last();
    }
    fn next(&mut self) {
        self.iterator.next();
    }
    fn prev(&mut self) {
        self.iterator.prev();
    }
    fn valid(&self) -> bool {
        self.iterator.valid()
    }
    fn key(&self) -> &[u8] {
        self.iterator.key().unwrap_or_default()
    }
    fn value(&self) -> &[u8] {
        self.iterator.value().unwrap_or_default()
    }
    fn entry(&self) -> Option<(&[u8], &[u8])> {
        self.iterator.item()
    }
    fn status(&self) -> Result<()> {
        self.iterator.status().map_err(|error| self.engine.failed_read(self.space, error))
    }
}

fn first(iterator: &mut DBRawIteratorWithThreadMode<'_, Db>, lower: &[u8], upper: &[u8]) -> Result<Option<(Bytes, Bytes)>, rocksdb::Error> {
    iterator.seek(lower);
    match iterator.item() {
        Some((key, value)) if key < upper => Ok(Some((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)))),
        Some(_) => Ok(None),
        None => iterator.status().map(|()| None),
    }
}

/// Limits a read to memory, if the caller has asked for that.
fn tiered(mut options: ReadOptions) -> ReadOptions {
    if disk_reads::is_cache_only() {
        options.set_read_tier(ReadTier::BlockCache);
    }
    options
}

/// An iterator over `[lower, upper)` that ignores prefixes and their filters.
pub(super) fn bounded(lower: &[u8], upper: &[u8]) -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_total_order_seek(true);
    options.set_iterate_lower_bound(lower);
    options.set_iterate_upper_bound(upper.max(lower));
    options
}

/// Whether these are the bounds of the versions of one key: `lower` is a prefix that ends in 00 00 and a version, `upper` the same prefix ending in
/// 00 01 (see `mvcc::format`).
fn is_one_key(space: Space, lower: &[u8], upper: &[u8]) -> bool {
    let prefix = lower.len().checked_sub(VERSION_BYTES).filter(|&n| n >= 2 && n == upper.len());
    prefix.is_some_and(|n| space == Space::Data && lower[..n].ends_with(&[0, 0]) && upper[n - 1] == 1 && lower[..n - 1] == upper[..n - 1])
}

/// For the versions of one key: the filters apply, and no bounds have to be copied because the prefix ends the iteration.
fn point_options(space: Space, lower: &[u8], upper: &[u8]) -> Option<ReadOptions> {
    is_one_key(space, lower, upper).then(|| {
        let mut options = ReadOptions::default();
        options.set_prefix_same_as_start(true);
        options
    })
}
