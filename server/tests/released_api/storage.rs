//! `meridian_storage`: engines, batches, spans and row versions.

use std::time::Duration;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_storage::mvcc::{self, AttemptId, Direction, Version};
use meridian_storage::{Batch, BatchOp, Cursor, Engine, Key, MemoryEngine, Reader, RocksEngine, RocksOptions, Space, Span, StorageError};

use crate::UNIX_NANOS;

has_fields! {
    Batch { ops: Vec<BatchOp> }
    Span { start: Key, end: Key }
    Version { ts: Timestamp, writer: AttemptId, value: Option<Bytes> }
    RocksOptions {
        block_cache_bytes: usize, memtable_bytes: usize, wal_bytes_max: u64, min_free_bytes: u64, background_jobs: i32, open_files_max: i32,
        file_bytes: u64, scrub_bytes_per_second: u64
    }
}

has_variants! {
    Space { Data, Lock, Log, Meta }
    BatchOp {
        Put { space: Space, key: Bytes, value: Bytes }, Delete { space: Space, key: Bytes },
        DeleteRange { space: Space, start: Bytes, end: Bytes }
    }
    Direction { Forward, Reverse }
    StorageError { DiskFull(String), Corruption(String), Format(String), Io(String) }
}

/// An engine of an outside program. It has only the required methods.
#[derive(Debug)]
struct OutsideEngine(MemoryEngine);

impl Reader for OutsideEngine {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        self.0.get(space, key)
    }
    fn cursor<'a>(&'a self, space: Space, lower: &[u8], upper: &[u8]) -> Result<Box<dyn Cursor + 'a>, StorageError> {
        self.0.cursor(space, lower, upper)
    }
}

impl Engine for OutsideEngine {
    fn snapshot<'a>(&'a self) -> Box<dyn Reader + 'a> {
        self.0.snapshot()
    }
    fn admit_proposal(&self, bytes: u64) -> Result<(), StorageError> {
        self.0.admit_proposal(bytes)
    }
    fn append(&self, batch: &Batch) -> Result<(), StorageError> {
        self.0.append(batch)
    }
    fn sync(&self) -> Result<(), StorageError> {
        self.0.sync()
    }
    fn apply(&self, batch: &Batch) -> Result<(), StorageError> {
        self.0.apply(batch)
    }
    fn flush(&self) -> Result<(), StorageError> {
        self.0.flush()
    }
    fn approximate_size(&self, space: Space, start: &[u8], end: &[u8]) -> Result<u64, StorageError> {
        self.0.approximate_size(space, start, end)
    }
    fn counters(&self) -> Vec<(&'static str, u64)> {
        self.0.counters()
    }
}

fn at(seconds: u64) -> Timestamp {
    Timestamp::from_unix_nanos(UNIX_NANOS).plus(Duration::from_secs(seconds))
}

fn write(engine: &impl Engine) {
    let mut log = Batch::new();
    log.put(Space::Log, "entry", "logged");
    engine.append(&log).unwrap();
    engine.sync().unwrap();
    let mut rows = Batch::new();
    mvcc::put_version(&mut rows, b"\x10a", at(1), AttemptId(1), Some(b"old".as_slice()));
    mvcc::put_version(&mut rows, b"\x10b", at(1), AttemptId(1), Some(b"other".as_slice()));
    mvcc::put_version(&mut rows, b"\x10a", at(3), AttemptId(2), Some(b"new".as_slice()));
    engine.apply(&rows).unwrap();
    engine.flush().unwrap();
}

fn assert_written(reader: &dyn Reader) {
    assert_eq!(reader.get(Space::Log, b"entry").unwrap(), Some(Bytes::from("logged")));
    let mut cursor = reader.cursor(Space::Log, b"a", b"z").unwrap();
    cursor.seek_to_first();
    assert_eq!(cursor.entry(), Some((b"entry".as_slice(), b"logged".as_slice())));
    let old = Version { ts: at(1), writer: AttemptId(1), value: Some(Bytes::from("old")) };
    assert_eq!(mvcc::get(reader, b"\x10a", at(2)).unwrap(), Some(old));
    let mut values = Vec::new();
    mvcc::scan(reader, &Span::prefix("\x10"), at(4), Direction::Reverse, &mut |_, version| {
        values.extend(version.value.map(Bytes::copy_from_slice));
        true
    })
    .unwrap();
    assert_eq!(values, [Bytes::from("other"), Bytes::from("new")]);
}

#[test]
fn an_outside_engine_keeps_durable_writes_through_a_crash() {
    let engine = OutsideEngine(MemoryEngine::new());
    write(&engine);
    assert_written(&*engine.snapshot());
    assert_written(&engine.0.crash_losing_all());
}

#[test]
fn a_store_on_disk_opens_again() {
    let directory = tempfile::tempdir().unwrap();
    let options = RocksOptions { block_cache_bytes: 8 << 20, memtable_bytes: 8 << 20, min_free_bytes: 0, ..RocksOptions::default() };
    let open = || RocksEngine::open(directory.path().join("store"), &options).unwrap();
    write(&open());
    assert_written(&open());
}

#[test]
fn spans_contain_and_intersect() {
    let span = Span::new("b", "d");
    assert!(span.contains(b"c") && !span.contains(b"d") && span.covers(&Span::point("b")));
    assert_eq!(span.intersect(&Span::new("c", "e")), Some(Span::new("c", "d")));
}
