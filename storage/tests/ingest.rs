//! Sorted batches that RocksDB stores as files of their own.

use std::path::Path;
use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_storage::encryption::{KeyId, Keyring, store_files};
use meridian_storage::mvcc::{self, AttemptId};
use meridian_storage::{Batch, Engine, RocksEngine, RocksOptions, Span};

const ROWS: u32 = 300;

fn open(dir: &Path, secrets: &[[u8; 32]]) -> RocksEngine {
    RocksEngine::open_with(dir, &RocksOptions { min_free_bytes: 1 << 20, ..RocksOptions::default() }, &Keyring::new(secrets)).unwrap()
}

fn key(row: u32) -> Vec<u8> {
    [&[0x10][..], &row.to_be_bytes()].concat()
}

fn batch(rows: std::ops::Range<u32>, version: u8) -> Batch {
    let mut batch = Batch::new();
    rows.for_each(|row| {
        mvcc::put_version(&mut batch, &key(row), Timestamp::from_raw(version.into()), AttemptId(1), Some(&[version; 1000]))
    });
    batch
}

fn version(engine: &RocksEngine, row: u32) -> Option<u8> {
    mvcc::get(engine, &key(row), Timestamp::MAX).unwrap().map(|version| version.value.unwrap()[0])
}

/// The bytes that have gone to files and to the memtable.
fn written(engine: &RocksEngine) -> [u64; 2] {
    ["ingested_bytes_total", "applied_bytes_total"].map(|name| engine.counters().into_iter().find(|(other, _)| *other == name).unwrap().1)
}

#[test]
fn a_file_passes_no_memtable_and_is_encrypted_like_any_other() {
    for secrets in [&[][..], &[[7; 32]]] {
        let (dir, rows) = (tempfile::tempdir().unwrap(), batch(0..ROWS, 1));
        let engine = open(dir.path(), secrets);
        let [_, applied] = written(&engine);
        engine.ingest(&rows).unwrap();
        assert_eq!(written(&engine), [rows.bytes(), applied]);
        drop(engine);
        assert!(secrets.iter().all(|secret| store_files(dir.path()).unwrap().iter().all(|file| file.keys == [KeyId::of(secret); 2])));
        assert_eq!(version(&open(dir.path(), secrets), ROWS - 1), Some(1));
    }
}

#[test]
fn small_and_overlapping_batches_go_to_the_memtable() {
    let dir = tempfile::tempdir().unwrap();
    let engine = open(dir.path(), &[]);
    engine.ingest(&batch(5..6, 2)).unwrap();
    engine.ingest(&batch(0..ROWS, 1)).unwrap();
    assert_eq!((written(&engine)[0], version(&engine, 5), version(&engine, 6)), (0, Some(2), Some(1)));
}

#[test]
fn a_file_lies_above_an_earlier_clear_and_below_a_later_one() {
    let (dir, mut clear) = (tempfile::tempdir().unwrap(), Batch::new());
    let (engine, rows) = (open(dir.path(), &[]), batch(0..ROWS, 1));
    mvcc::clear(&mut clear, &Span::prefix("\x10"));
    for _ in 0..2 {
        engine.apply(&clear).unwrap();
        assert_eq!(version(&engine, 0), None);
        engine.ingest(&rows).unwrap();
        assert_eq!(version(&engine, 0), Some(1));
    }
    assert_eq!(written(&engine)[0], 2 * rows.bytes());
}

#[test]
fn collection_finds_the_garbage_of_files() {
    let dir = tempfile::tempdir().unwrap();
    let (engine, at) = (open(dir.path(), &[]), Timestamp::from_raw);
    // An old version and a tombstone within the first file, and a key whose old version begins the second.
    let mut first = batch(0..10, 2);
    first.extend(batch(9..10, 1));
    first.extend(batch(10..20, 1));
    mvcc::put_version(&mut first, &key(20), at(1), AttemptId(1), None);
    first.extend(batch(21..ROWS, 2));
    let files = [first, batch(ROWS - 1..2 * ROWS, 1)];
    files.iter().for_each(|file| engine.ingest(file).unwrap());
    assert_eq!(written(&engine)[0], files.iter().map(Batch::bytes).sum());
    let (due, mut garbage) = (engine.changed_keys().unwrap().due(Timestamp::ZERO, at(3), Duration::from_secs(1)), Batch::new());
    let limits = mvcc::CollectLimits::default();
    let collected = mvcc::collect_keys(&engine, &Span::prefix("\x10"), &due, at(3), limits, &mut garbage).unwrap();
    assert_eq!((garbage.ops.len(), collected.resume), (3, None));
}

#[test]
fn many_small_files_are_merged() {
    let dir = tempfile::tempdir().unwrap();
    let engine = open(dir.path(), &[]);
    (0..520).for_each(|file| engine.ingest(&batch(file * ROWS..(file + 1) * ROWS, 1)).unwrap());
    let before = store_files(dir.path()).unwrap().len();
    engine.tend(Duration::from_secs(1));
    let after = store_files(dir.path()).unwrap().len();
    assert!(before >= 520 && after + 50 < before, "{before} files, then {after}");
    assert!((0..520).all(|file| version(&engine, file * ROWS) == Some(1)));
}

/// This stops the compactions of the whole process, so it needs a process of its own, as under nextest.
#[test]
fn files_that_wait_for_compaction_do_not_slow_the_log() {
    let (dir, mut clear, mut record) = (tempfile::tempdir().unwrap(), batch(0..1, 1), Batch::new());
    let engine = open(dir.path(), &[]);
    rocksdb::Env::new().unwrap().set_low_priority_background_threads(0);
    // A clear after a put leaves a range tombstone, which keeps all files in level 0.
    mvcc::clear(&mut clear, &Span::prefix("\x10"));
    engine.apply(&clear).unwrap();
    (0..30).for_each(|file| engine.ingest(&batch(file * ROWS..(file + 1) * ROWS, 1)).unwrap());
    assert!(engine.is_backlogged());
    record.put(meridian_storage::Space::Log, "entry", vec![0; 1 << 20]);
    (0..3).for_each(|_| engine.append(&record).unwrap());
    rocksdb::Env::new().unwrap().set_low_priority_background_threads(1);
    assert!(engine.counters().contains(&("write_stall_micros_total", 0)));
}
