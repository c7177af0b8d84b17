//! RocksDB's options for the database and for each column family.

use rocksdb::statistics::StatsLevel;
use rocksdb::{BlockBasedIndexType, BlockBasedOptions, Cache, DBCompressionType, DBRecoveryMode, Options, SliceTransform};

use super::RocksOptions;
use crate::engine::Space;

/// Bytes of the version part of a `Data` key.
pub(super) const VERSION_BYTES: usize = 8;
/// Bytes of a data block before compression: what a cache miss reads and decompresses.
const BLOCK_BYTES: usize = 8 << 10;
/// Bytes of a partition of a file's index or filter.
const PARTITION_BYTES: usize = 4 << 10;
/// Each memtable's filter takes this share of it, up to the given bytes.
const MEMTABLE_FILTER_SHARE: f64 = 0.1;
const MEMTABLE_FILTER_BYTES_MAX: f64 = (8 << 20) as f64;
/// The least size of the level into which level 0 is compacted. It grows to the size of level 0.
const BASE_LEVEL_BYTES_MIN: usize = 256 << 20;
/// Files of `Data` in level 0 that start a compaction.
const LEVEL0_FILES: usize = 4;
/// Files in level 0 at which RocksDB slows all writers, the log included. At twice as many it stops them.
/// Ingestion exceeds RocksDB's default of 20 within seconds, so bulk writers slow down by themselves (`Engine::is_backlogged`).
const LEVEL0_FILES_SLOWDOWN: i32 = 200;

pub(super) fn database_options(options: &RocksOptions) -> Options {
    // A compaction waits for its last megabyte before it writes the next, so the log's fsync never queues behind more. The crate has no setter.
    let mut db = Options::default().get_options_from_string("strict_bytes_per_sync=true").unwrap_or_default();
    db.set_atomic_flush(true);
    db.set_manual_wal_flush(true);
    // The look before the opening has cut off what was never synced, and refused the store if anything else is not whole. Every other mode goes on after some
    // damage, and says so in RocksDB's own log at most: the point-in-time mode replays up to the first damaged record, whatever was synced behind it.
    db.set_wal_recovery_mode(DBRecoveryMode::AbsoluteConsistency);
    db.set_track_and_verify_wals_in_manifest(true);
    db.set_max_total_wal_size(options.wal_bytes_max);
    db.set_max_background_jobs(options.background_jobs.max(2));
    db.set_max_open_files(options.open_files_max);
    // Written steadily in the background instead of all at once, which would stall the log's fsync.
    db.set_bytes_per_sync(1 << 20);
    db.set_keep_log_file_num(4);
    db.set_max_log_file_size(8 << 20);
    db.set_stats_dump_period_sec(0);
    db.enable_statistics();
    db.set_statistics_level(StatsLevel::ExceptHistogramOrTimers);
    db
}

fn table_options(cache: &Cache) -> BlockBasedOptions {
    let mut table = BlockBasedOptions::default();
    table.set_block_cache(cache);
    table.set_cache_index_and_filter_blocks(true);
    table.set_cache_index_and_filter_blocks_with_high_priority(true);
    table.set_pin_l0_filter_and_index_blocks_in_cache(true);
    table.set_format_version(5);
    table.set_block_size(BLOCK_BYTES);
    // A whole index or filter takes hundreds of KiB, which a miss would read. Only their top level stays in memory.
    table.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
    table.set_partition_filters(true);
    table.set_metadata_block_size(PARTITION_BYTES);
    table.set_pin_top_level_index_and_filter(true);
    table.set_bloom_filter(10.0, false);
    table.set_optimize_filters_for_memory(true);
    table
}

pub(super) fn family_options(space: Space, options: &RocksOptions, cache: &Cache) -> Options {
    let (mut family, mut table) = (Options::default(), table_options(cache));
    let memtable_bytes = (options.memtable_bytes / 2).max(1 << 20);
    let filter_share = MEMTABLE_FILTER_SHARE.min(MEMTABLE_FILTER_BYTES_MAX / memtable_bytes as f64);
    family.set_level_compaction_dynamic_level_bytes(true);
    family.set_write_buffer_size(memtable_bytes);
    family.set_max_bytes_for_level_base((LEVEL0_FILES * memtable_bytes).max(BASE_LEVEL_BYTES_MIN) as u64);
    family.set_max_write_buffer_number(4);
    family.set_level_zero_slowdown_writes_trigger(LEVEL0_FILES_SLOWDOWN);
    family.set_level_zero_stop_writes_trigger(2 * LEVEL0_FILES_SLOWDOWN);
    family.set_target_file_size_base(options.file_bytes);
    family.set_compression_type(DBCompressionType::Lz4);
    match space {
        Space::Data => {
            table.set_whole_key_filtering(false);
            family.set_prefix_extractor(SliceTransform::create("meridian.key", without_version, Some(has_version)));
            family.set_memtable_prefix_bloom_ratio(filter_share);
        }
        Space::Lock => {
            family.set_memtable_prefix_bloom_ratio(filter_share);
            family.set_memtable_whole_key_filtering(true);
            // By density, not by share: a file that holds nothing but the range deletions of a load would have its intents merged while most of them still stand.
            family.add_compact_on_deletion_collector_factory(1024, 256, 0.0);
            short_lived(&mut family);
        }
        Space::Log => short_lived(&mut family),
        Space::Meta => {}
    }
    family.set_block_based_table_factory(&table);
    family
}

/// What RocksDB must know of a family to read it, and no more.
pub(super) fn plain_family_options(space: Space) -> Options {
    family_options(space, &RocksOptions::default(), &Cache::new_hyper_clock_cache(1 << 20, 0))
}

/// Most of it is gone before it would be worth merging, or compressing.
fn short_lived(family: &mut Options) {
    family.set_level_zero_file_num_compaction_trigger(8);
    let (fresh, merged) = (DBCompressionType::None, DBCompressionType::Lz4);
    family.set_compression_per_level(&[fresh, merged, merged, merged, merged, merged, merged]);
}

fn without_version(key: &[u8]) -> &[u8] {
    &key[..key.len() - VERSION_BYTES]
}

fn has_version(key: &[u8]) -> bool {
    key.len().checked_sub(VERSION_BYTES).is_some_and(|n| key[..n].ends_with(&[0, 0]))
}
