//! The settings of the transactional layer.

use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_clock::memory::Budget;

/// Limits and periods of the transactional layer.
#[derive(Clone, Debug)]
pub struct Config {
    /// Bytes that one transaction may buffer of what it cannot spill.
    pub buffer_bytes_max: usize,
    /// The memory that the buffers of all transactions share with the statements of the node.
    pub memory: Arc<Budget>,
    /// Bytes of writes that one proposal carries at most. A transaction with more lays intents, also where all of them are in one range.
    /// With four times as much it spills them while it runs.
    pub proposal_bytes_max: usize,
    /// Old versions are kept at least this long. The same on all nodes.
    pub gc_ttl: Duration,
    /// An open transaction keeps the versions that it reads beyond that, until its snapshot is so old. Not above `gc_ttl`: it does not.
    pub snapshot_age_max: Duration,
    /// Versions below may have been collected under a shorter `gc_ttl`: reads there are refused.
    pub collected_below: Timestamp,
    /// How often old versions are collected.
    pub gc_period: Duration,
    /// Tasks that read one large table at the same time, each its part of it.
    pub scan_tasks: usize,
    /// Memory for the newest versions of rows, of all ranges together.
    pub row_cache_bytes: usize,
    /// Memory for rows in columns, which aggregations read again and again, of all ranges together.
    pub column_cache_bytes: usize,
    /// Caches of rows that this node does without.
    pub unused_caches: Vec<CacheKind>,
    /// Rows that are kept in columns together, and forgotten together when one of them changes.
    pub column_block_rows: usize,
    /// Writes of one request from which on their leaseholder looks at locks, latches and intents of all of them together.
    pub many_writes: usize,
    /// How far ahead of the present timestamps are closed at most, beyond the errors of the clocks. Regions that need more read at the leaseholder.
    pub closed_lead: Duration,
    /// A row that has not changed for so long is worked with as a replica nearby has it, where it would have to be fetched from another region and the commit looks at it anyway.
    pub settled_after: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            buffer_bytes_max: 512 << 20,
            memory: Budget::unlimited(),
            proposal_bytes_max: 4 << 20,
            gc_ttl: Duration::from_secs(4 * 3600),
            snapshot_age_max: Duration::from_secs(24 * 3600),
            collected_below: Timestamp::ZERO,
            gc_period: Duration::from_secs(300),
            scan_tasks: 2,
            row_cache_bytes: 16 << 20,
            column_cache_bytes: 16 << 20,
            unused_caches: Vec::new(),
            column_block_rows: 8192,
            many_writes: 64,
            closed_lead: Duration::from_millis(500),
            settled_after: Duration::from_secs(1),
        }
    }
}

/// One of the four caches. A node can run without some of them, to measure what each is worth.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CacheKind {
    /// Single rows.
    Rows,
    /// Neighbouring rows.
    Runs,
    /// Spans of deleted rows.
    Dead,
    /// Blocks of columns.
    Columns,
}

impl FromStr for CacheKind {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        match name {
            "rows" => Ok(CacheKind::Rows),
            "runs" => Ok(CacheKind::Runs),
            "dead" => Ok(CacheKind::Dead),
            "columns" => Ok(CacheKind::Columns),
            _ => Err("the caches are rows, runs, dead and columns"),
        }
    }
}
