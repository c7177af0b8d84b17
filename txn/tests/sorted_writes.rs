//! The leaseholder finds the versions under many neighbouring writes with a scan.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use meridian_clock::{Clock, Entropy, SimulatedClock, TaskGroup, Timestamp};
use meridian_storage::engine::Result;
use meridian_storage::memory::MemoryEngine;
use meridian_storage::mvcc::{self, AttemptId};
use meridian_storage::{Batch, Cursor, Engine, Key, Reader, Space};
use meridian_txn::api::*;
use meridian_txn::{Kv, solo};

const ROWS: u32 = 4000;

/// Counts the cursors over versions. Each point read opens one.
#[derive(Debug)]
struct CountingEngine(MemoryEngine, AtomicUsize);

impl Reader for CountingEngine {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>> {
        self.0.get(space, key)
    }

    fn cursor<'a>(&'a self, space: Space, lower: &[u8], upper: &[u8]) -> Result<Box<dyn Cursor + 'a>> {
        self.1.fetch_add(usize::from(space == Space::Data), Ordering::Relaxed);
        self.0.cursor(space, lower, upper)
    }
}

impl Engine for CountingEngine {
    fn snapshot<'a>(&'a self) -> Box<dyn Reader + 'a> {
        self.0.snapshot()
    }
    fn admit_proposal(&self, bytes: u64) -> Result<()> {
        self.0.admit_proposal(bytes)
    }
    fn append(&self, batch: &Batch) -> Result<()> {
        self.0.append(batch)
    }
    fn sync(&self) -> Result<()> {
        self.0.sync()
    }
    fn apply(&self, batch: &Batch) -> Result<()> {
        self.0.apply(batch)
    }
    fn flush(&self) -> Result<()> {
        self.0.flush()
    }
    fn approximate_size(&self, space: Space, start: &[u8], end: &[u8]) -> Result<u64> {
        self.0.approximate_size(space, start, end)
    }
    fn counters(&self) -> Vec<(&'static str, u64)> {
        self.0.counters()
    }
}

fn key(row: u32) -> Key {
    format!("\x10table...{row:06}").into()
}

/// Even rows exist. Of the others, every second one is deleted.
fn start() -> (Arc<CountingEngine>, Arc<Kv>) {
    let (engine, mut batch) = (Arc::new(CountingEngine(MemoryEngine::new(), AtomicUsize::new(0))), Batch::new());
    for row in (0..ROWS).filter(|row| row % 4 != 3) {
        mvcc::put_version(&mut batch, &key(row), Timestamp::from_raw(1), AttemptId(1), (row % 2 == 0).then_some(&b"0"[..]));
    }
    engine.apply(&batch).unwrap();
    let clock = Clock::new(Arc::new(SimulatedClock::new(tokio::time::Instant::now(), 1_750_000_000_000_000_000))).unwrap();
    (engine.clone(), solo::start(engine, clock, &Entropy::seeded(7), TaskGroup::new()))
}

async fn insert(node: &Kv, rows: impl Iterator<Item = u32>) -> Result<(), KvError> {
    let mut txn = node.begin(TxnOptions::default());
    for row in rows {
        txn.put(key(row), Bytes::from_static(b"1"), Expect::Absent)?;
    }
    txn.commit().await.map(drop)
}

#[tokio::test(start_paused = true)]
async fn neighbouring_writes_take_few_reads() {
    let (engine, node) = start();
    insert(&node, (1..ROWS).step_by(2)).await.unwrap();
    let reads = engine.1.load(Ordering::Relaxed);
    assert!(reads < 50, "{reads} reads");
}

#[tokio::test(start_paused = true)]
async fn a_duplicate_is_found_among_near_and_far_keys() {
    for step in [2, 38] {
        for duplicate in [0, 40, ROWS / 2, ROWS - 2] {
            let (_, node) = start();
            let error = insert(&node, (1..ROWS).step_by(step).chain([duplicate])).await.unwrap_err();
            assert!(matches!(&error, KvError::KeyExists { key: found } if *found == key(duplicate)), "{step}, {duplicate}: {error}");
        }
    }
}
