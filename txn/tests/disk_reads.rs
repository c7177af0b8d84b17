//! A node on two threads whose disk does not answer: reads wait side by side, and the rest goes on.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::{Clock, Entropy, SimulatedClock, TaskGroup, Timestamp};
use meridian_storage::disk_reads::{DiskReads, ReadSpeed};
use meridian_storage::mvcc::{self, AttemptId, Direction};
use meridian_storage::{Batch, Engine, Key, RocksEngine, RocksOptions, Span};
use meridian_txn::api::*;
use meridian_txn::{Kv, solo};
use parking_lot::{Condvar, Mutex};
use tempfile::TempDir;

const ROWS: u64 = 30_000;
/// So far apart, two rows share no block.
const APART: u64 = 100;
/// Only a failing test waits so long.
const PATIENCE: Duration = Duration::from_secs(60);

#[derive(Default)]
struct Gate {
    /// Whether reads are held, and how many.
    state: Mutex<(bool, usize)>,
    opened: Condvar,
}

impl Gate {
    fn pass(&self) {
        std::thread::sleep(Duration::from_millis(1));
        let mut state = self.state.lock();
        state.1 += 1;
        self.opened.wait_while_for(&mut state, |(is_closed, _)| *is_closed, 2 * PATIENCE);
        state.1 -= 1;
    }

    fn set_closed(&self, is_closed: bool) {
        self.state.lock().0 = is_closed;
        self.opened.notify_all();
    }

    /// Does not use the runtime, whose threads might all be held.
    fn holds(&self, reads: usize) {
        let start = std::time::Instant::now();
        while self.state.lock().1 < reads {
            assert!(start.elapsed() < PATIENCE, "{} reads are in flight", self.state.lock().1);
            std::thread::sleep(Duration::from_millis(1));
        }
    }
}

fn key(row: u64) -> Key {
    [&b"\x10table..."[..], &row.to_be_bytes()].concat().into()
}

fn value(row: u64) -> Bytes {
    format!("{row:0200}").into()
}

/// Only row 0 is in memory, and the gate is closed.
async fn start() -> (TempDir, Arc<Kv>, Arc<Gate>) {
    let (dir, gate, mut batch) = (TempDir::new().unwrap(), Arc::new(Gate::default()), Batch::new());
    let engine = Arc::new(RocksEngine::open(dir.path(), &RocksOptions { min_free_bytes: 0, ..RocksOptions::default() }).unwrap());
    (0..ROWS).for_each(|row| mvcc::put_version(&mut batch, &key(row), Timestamp::from_raw(1), AttemptId(1), Some(&value(row))));
    engine.apply(&batch).unwrap();
    engine.flush().unwrap();
    let of_hook = gate.clone();
    engine.on_read(move || of_hook.pass());
    (1..10).for_each(|n| assert!(mvcc::get(&*engine, &key(ROWS - n * APART), Timestamp::MAX).unwrap().is_some()));
    assert_eq!(engine.read_speed(), ReadSpeed::Slow);
    let clock = Clock::new(Arc::new(SimulatedClock::new(tokio::time::Instant::now(), 1_750_000_000_000_000_000))).unwrap();
    let node = solo::start(engine, clock, &Entropy::seeded(7), TaskGroup::new());
    rewrite(node.clone(), 0).await;
    gate.set_closed(true);
    (dir, node, gate)
}

async fn read(node: Arc<Kv>, rows: Vec<u64>) {
    let mut txn = node.begin(TxnOptions::default());
    txn.begin_statement();
    let got = txn.get(rows.iter().map(|row| Get { key: key(*row), columns: Columns::All, lock: None }).collect()).await.unwrap();
    assert_eq!(got, Vec::from_iter(rows.iter().map(|row| Got::Value(Some(value(*row))))));
    txn.commit().await.unwrap();
}

async fn rewrite(node: Arc<Kv>, row: u64) {
    let mut txn = node.begin(TxnOptions::default());
    txn.begin_statement();
    let lock = Some(Locking { strength: LockStrength::Update, wait: LockWait::Block(None) });
    assert_eq!(txn.get(vec![Get { key: key(row), columns: Columns::All, lock }]).await.unwrap(), [Got::Value(Some(value(row)))]);
    txn.put(key(row), value(row), Expect::AsRead).unwrap();
    txn.commit().await.unwrap();
}

async fn scan(node: Arc<Kv>, row: u64, direction: Direction) {
    let mut txn = node.begin(TxnOptions::default());
    txn.begin_statement();
    let span = Span::new(key(row), key(row + 50));
    let scan = Scan { span, direction, columns: Columns::All, limit_rows: 0, limit_bytes: 0, program: None, lock: None };
    assert_eq!(txn.scan(scan).await.unwrap().rows.len(), 50);
}

async fn insert_duplicate(node: Arc<Kv>, row: u64) {
    let mut txn = node.begin(TxnOptions::default());
    txn.begin_statement();
    txn.put(key(row), Bytes::new(), Expect::Absent).unwrap();
    assert!(matches!(txn.commit().await, Err(KvError::KeyExists { .. })));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cached_row_is_read_and_committed_while_many_reads_wait() {
    let (_dir, node, gate) = start().await;
    let client = |n: u64| match n % 4 {
        0 => tokio::spawn(read(node.clone(), vec![n * APART])),
        1 => tokio::spawn(rewrite(node.clone(), n * APART)),
        2 => tokio::spawn(scan(node.clone(), n * APART, if n < 28 { Direction::Forward } else { Direction::Reverse })),
        _ => tokio::spawn(insert_duplicate(node.clone(), n * APART)),
    };
    let waiting: Vec<_> = (4..52).map(client).collect();
    gate.holds(48);
    for cached in [tokio::spawn(read(node.clone(), vec![0])), tokio::spawn(rewrite(node.clone(), 0))] {
        tokio::time::timeout(PATIENCE, cached).await.unwrap().unwrap();
    }
    assert!(!waiting.iter().any(|client| client.is_finished()));
    gate.set_closed(false);
    futures::future::try_join_all(waiting).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_request_for_scattered_rows_has_many_reads_in_flight() {
    let (_dir, node, gate) = start().await;
    let fetch = read(node, (1..=200).map(|n| n * APART).collect());
    let fetch = tokio::spawn(async { DiskReads::of(std::pin::pin!(fetch)).await.1 });
    gate.holds(32);
    gate.set_closed(false);
    let reads = fetch.await.unwrap();
    assert!((200..400).contains(&reads.count), "the request's task counts the reads of the pool: {reads:?}");
}
