//! What a cache miss costs, and that a read from memory never takes one for "no row".

use meridian_clock::Timestamp;
use meridian_storage::disk_reads::{self, DiskReads};
use meridian_storage::mvcc::{self, AttemptId, Direction};
use meridian_storage::{Batch, Engine, RocksEngine, RocksOptions, Space, Span};
use tempfile::TempDir;

const ROWS: u64 = 300_000;

fn key(row: u64) -> Vec<u8> {
    [&b"table"[..], &row.to_be_bytes()].concat()
}

/// Rows of about 100 bytes in one file, whose filter is larger than the cache. Nothing is cached.
fn cold_store(rows: u64) -> (TempDir, RocksEngine) {
    let dir = TempDir::new().unwrap();
    let options = RocksOptions { block_cache_bytes: 256 << 10, min_free_bytes: 0, ..RocksOptions::default() };
    let (engine, mut batch) = (RocksEngine::open(dir.path(), &options).unwrap(), Batch::new());
    for row in 0..rows {
        let value: Vec<u8> = (1..9_u64).flat_map(|n| (row * 8 + n).wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes()).collect();
        mvcc::put_version(&mut batch, &key(row), Timestamp::from_raw(1), AttemptId(1), Some(&value));
    }
    engine.apply(&batch).unwrap();
    engine.flush().unwrap();
    engine.compact(Space::Data, b"", b"\xff").unwrap();
    drop(engine);
    let engine = RocksEngine::open(dir.path(), &options).unwrap();
    (dir, engine)
}

#[test]
fn a_point_read_with_a_small_cache_reads_a_few_blocks() {
    let (_dir, engine) = cold_store(ROWS);
    let read = |n: u64| assert!(mvcc::get(&engine, &key(n * 104_729 % ROWS), Timestamp::MAX).unwrap().is_some());
    (1000..1010).for_each(read);
    let ((), reads) = DiskReads::during(|| (0..1000).for_each(read));
    assert!((1000..=3000).contains(&reads.count) && reads.bytes <= 1000 * (20 << 10), "{reads:?}");
}

#[test]
fn a_scan_reads_ahead() {
    let (_dir, engine) = cold_store(100_000);
    let (_, reads) = DiskReads::during(|| mvcc::scan(&engine, &Span::all(), Timestamp::MAX, Direction::Forward, &mut |_, _| true).unwrap());
    assert!(reads.bytes / reads.count >= 64 << 10, "{reads:?}");
}

#[test]
fn a_read_from_memory_reports_its_miss_and_leaves_the_store_running() {
    let (_dir, engine) = cold_store(10_000);
    let get = || mvcc::get(&engine, &key(5000), Timestamp::MAX);
    let scan = |direction| mvcc::scan(&engine, &Span::prefix(b"table".to_vec()), Timestamp::MAX, direction, &mut |_, _| true);
    let ((), reads) = DiskReads::during(|| {
        assert!(disk_reads::cache_only(get).is_err() && disk_reads::take_miss());
        for direction in [Direction::Forward, Direction::Reverse] {
            assert!(disk_reads::cache_only(|| scan(direction)).is_err() && disk_reads::take_miss());
        }
    });
    assert_eq!((reads.count, engine.trouble().is_some()), (0, false));
    let loaded = get().unwrap();
    assert!(loaded.is_some() && disk_reads::cache_only(get).unwrap() == loaded && !disk_reads::take_miss());
}
