//! An engine for tests in which every first read misses the cache.
//!
//! Each entry counts as a block of its own. It is cached once a read outside of [`disk_reads::cache_only`] has reached it, and is evicted soon.

use std::hash::BuildHasher;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use rustc_hash::{FxBuildHasher, FxHashSet};
use tokio::time::Instant;

use crate::disk_reads::{self, ReadSpeed};
use crate::engine::{Batch, Cursor, DiskSpace, Engine, Reader, Result, Space};
use crate::mvcc::ChangedKeys;

/// A block stays cached for at least this long, and at most twice as long.
const CACHED_FOR: Duration = Duration::from_millis(50);

/// Wraps another engine.
#[derive(Debug)]
pub struct ColdEngine {
    engine: Arc<dyn Engine>,
    speed: ReadSpeed,
    cached: Mutex<Cached>,
}

/// The hashes of cached blocks, in two generations.
#[derive(Debug)]
struct Cached {
    young: FxHashSet<u64>,
    old: FxHashSet<u64>,
    since: Instant,
}

impl ColdEngine {
    /// `speed` is what the engine reports of itself.
    pub fn new(engine: Arc<dyn Engine>, speed: ReadSpeed) -> Self {
        let cached = Cached { young: FxHashSet::default(), old: FxHashSet::default(), since: Instant::now() };
        ColdEngine { engine, speed, cached: Mutex::new(cached) }
    }

    /// Reads the block of `key`. `false`: a miss.
    fn read_block(&self, space: Space, key: &[u8], cache_only: bool) -> bool {
        let (block, cached) = (FxBuildHasher.hash_one((space, key)), &mut *self.cached.lock());
        let age = cached.since.elapsed();
        if age >= CACHED_FOR {
            let young = std::mem::take(&mut cached.young);
            (cached.old, cached.since) = (if age < 2 * CACHED_FOR { young } else { FxHashSet::default() }, Instant::now());
        }
        if !cache_only {
            cached.young.insert(block);
        }
        cached.young.contains(&block) || cached.old.contains(&block)
    }

    fn read_point(&self, space: Space, key: &[u8]) -> Result<()> {
        if self.read_block(space, key, disk_reads::is_cache_only()) { Ok(()) } else { Err(disk_reads::miss()) }
    }
}

impl Reader for ColdEngine {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>> {
        self.read_point(space, key)?;
        self.engine.get(space, key)
    }

    fn cursor<'a>(&'a self, space: Space, lower: &[u8], upper: &[u8]) -> Result<Box<dyn Cursor + 'a>> {
        let (cursor, cache_only) = (self.engine.cursor(space, lower, upper)?, disk_reads::is_cache_only());
        Ok(Box::new(ColdCursor { engine: self, cursor, space, upper: upper.to_vec(), cache_only, missed: false }))
    }

    fn first_in(&self, space: Space, lower: &[u8], upper: &[u8]) -> Result<Option<(Bytes, Bytes)>> {
        // Reads of one key at different timestamps have the same upper bound.
        self.read_point(space, upper)?;
        self.engine.first_in(space, lower, upper)
    }
}

impl Engine for ColdEngine {
    fn snapshot<'a>(&'a self) -> Box<dyn Reader + 'a> {
        self.engine.snapshot()
    }
    fn admit_proposal(&self, bytes: u64) -> Result<()> {
        self.engine.admit_proposal(bytes)
    }
    fn admit_metadata_proposal(&self, bytes: u64) -> Result<()> {
        self.engine.admit_metadata_proposal(bytes)
    }
    fn disk_space(&self) -> Option<DiskSpace> {
        self.engine.disk_space()
    }
    fn is_backlogged(&self) -> bool {
        self.engine.is_backlogged()
    }
    fn read_speed(&self) -> ReadSpeed {
        self.speed
    }
    fn changed_keys(&self) -> Option<&ChangedKeys> {
        self.engine.changed_keys()
    }
    fn append(&self, batch: &Batch) -> Result<()> {
        self.engine.append(batch)
    }
    fn sync(&self) -> Result<()> {
        self.engine.sync()
    }
    fn apply(&self, batch: &Batch) -> Result<()> {
        self.engine.apply(batch)
    }
    fn ingest(&self, rows: &Batch) -> Result<()> {
        self.engine.ingest(rows)
    }
    fn flush(&self) -> Result<()> {
        self.engine.flush()
    }
    fn tend(&self, since_last: Duration) {
        self.engine.tend(since_last);
    }
    fn approximate_size(&self, space: Space, start: &[u8], end: &[u8]) -> Result<u64> {
        self.engine.approximate_size(space, start, end)
    }
    fn counters(&self) -> Vec<(&'static str, u64)> {
        self.engine.counters()
    }
}

struct ColdCursor<'a> {
    engine: &'a ColdEngine,
    cursor: Box<dyn Cursor + 'a>,
    space: Space,
    upper: Vec<u8>,
    cache_only: bool,
    /// The last move missed. As in RocksDB, the next seek forgets that.
    missed: bool,
}

impl ColdCursor<'_> {
    fn moved(&mut self, how: impl FnOnce(&mut dyn Cursor)) {
        how(&mut *self.cursor);
        // It takes a read to find the end, too.
        let key = if self.cursor.valid() { self.cursor.key() } else { &self.upper };
        self.missed = !self.engine.read_block(self.space, key, self.cache_only);
    }
}

impl Cursor for ColdCursor<'_> {
    fn seek(&mut self, key: &[u8]) {
        self.moved(|cursor| cursor.seek(key));
    }
    fn seek_for_prev(&mut self, key: &[u8]) {
        self.moved(|cursor| cursor.seek_for_prev(key));
    }
    fn seek_to_first(&mut self) {
        self.moved(|cursor| cursor.seek_to_first());
    }
    fn seek_to_last(&mut self) {
        self.moved(|cursor| cursor.seek_to_last());
    }
    fn next(&mut self) {
        if !self.missed {
            self.moved(|cursor| cursor.next());
        }
    }
    fn prev(&mut self) {
        if !self.missed {
            self.moved(|cursor| cursor.prev());
        }
    }
    fn valid(&self) -> bool {
        !self.missed && self.cursor.valid()
    }
    fn key(&self) -> &[u8] {
        if self.missed { &[] } else { self.cursor.key() }
    }
    fn value(&self) -> &[u8] {
        if self.missed { &[] } else { self.cursor.value() }
    }
    fn status(&self) -> Result<()> {
        if self.missed { Err(disk_reads::miss()) } else { self.cursor.status() }
    }
}
