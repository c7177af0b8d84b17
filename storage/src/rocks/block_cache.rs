//! A handle on a store's block cache, for the code that divides a node's memory.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use rocksdb::statistics::Ticker;
use rocksdb::{Cache, Options};

/// The block cache of one store. Clones name the same cache.
#[derive(Clone)]
pub struct BlockCache {
    pub(super) cache: Cache,
    capacity: Arc<AtomicUsize>,
    /// The database's, for its statistics.
    options: Options,
}

/// What a [`BlockCache`] holds, and its counts since the store was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BlockCacheUsage {
    /// Bytes in use.
    pub bytes: usize,
    /// Data blocks that were found.
    pub data_hits: u64,
    /// Data blocks that had to be read.
    pub data_loads: u64,
    /// Index and filter blocks that had to be read.
    pub metadata_loads: u64,
}

impl BlockCache {
    pub(super) fn new(capacity: usize, options: &Options) -> Self {
        BlockCache { cache: Cache::new_hyper_clock_cache(capacity, 0), capacity: Arc::new(capacity.into()), options: options.clone() }
    }

    /// The bytes that it may hold.
    pub fn capacity(&self) -> usize {
        self.capacity.load(Ordering::Relaxed)
    }

    /// Changes the capacity. A cache that holds more evicts only when blocks are added.
    pub fn resize(&self, bytes: usize) {
        self.capacity.store(bytes, Ordering::Relaxed);
        self.cache.clone().set_capacity(bytes);
    }

    /// Its present figures.
    pub fn usage(&self) -> BlockCacheUsage {
        let count = |ticker| self.options.get_ticker_count(ticker);
        BlockCacheUsage {
            bytes: self.cache.get_usage(),
            data_hits: count(Ticker::BlockCacheDataHit),
            data_loads: count(Ticker::BlockCacheDataAdd),
            metadata_loads: count(Ticker::BlockCacheIndexAdd) + count(Ticker::BlockCacheFilterAdd),
        }
    }
}

impl fmt::Debug for BlockCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "BlockCache({} bytes)", self.capacity())
    }
}
