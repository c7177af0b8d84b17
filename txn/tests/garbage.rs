//! Garbage collection reads what has changed, and after a restart finds what changed before.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::{Clock, Entropy, SimulatedClock, TaskGroup, Timestamp};
use meridian_storage::mvcc::{self, AttemptId, CollectLimits};
use meridian_storage::{Batch, Engine, Key, MemoryEngine, Span};
use meridian_txn::api::*;
use meridian_txn::{Config, Kv, solo};

const TTL: Duration = Duration::from_secs(60);

fn key(row: u32) -> Key {
    [&b"\x10table..."[..], &row.to_be_bytes()].concat().into()
}

fn start(engine: &Arc<MemoryEngine>, clock: &Clock, tasks: &TaskGroup) -> Arc<Kv> {
    let config = Config { gc_ttl: TTL, gc_period: TTL / 6, ..Config::default() };
    solo::start_with_host(engine.clone(), clock.clone(), &Entropy::seeded(7), tasks.clone(), config).0
}

fn clock() -> Clock {
    Clock::new(Arc::new(SimulatedClock::new(tokio::time::Instant::now(), 1_750_000_000_000_000_000))).unwrap()
}

async fn write(node: &Kv, row: u32, value: Option<&'static str>) {
    let mut txn = node.begin(TxnOptions::default());
    txn.begin_statement();
    txn.get(vec![Get { key: key(row), columns: Columns::All, lock: None }]).await.unwrap();
    txn.write(key(row), value.map(Bytes::from), Expect::AsRead).unwrap();
    txn.commit().await.unwrap();
}

/// The versions that a walk over everything would remove in the end.
fn garbage(engine: &MemoryEngine) -> usize {
    let span = Span::prefix(b"\x10".to_vec());
    mvcc::collect(engine, &span, Timestamp::MAX, CollectLimits::default(), &mut Batch::new()).unwrap().removed
}

#[tokio::test(start_paused = true)]
async fn only_changed_keys_are_visited_also_under_a_new_lease() {
    let (engine, clock) = (Arc::new(MemoryEngine::new()), clock());
    let node = start(&engine, &clock, &TaskGroup::new());
    for row in 0..100 {
        write(&node, row, Some("first")).await;
    }
    tokio::time::sleep(4 * TTL).await;
    // A walk that comes to this version fails, and leaves the garbage behind it.
    let newest = mvcc::get(&*engine, &key(50), Timestamp::MAX).unwrap().unwrap();
    let mut damaged = Batch::new();
    mvcc::put_version(&mut damaged, &key(50), newest.ts, AttemptId(1), None);
    let meridian_storage::BatchOp::Put { space, key: engine_key, .. } = &damaged.ops[0] else { panic!() };
    assert!(engine.corrupt(*space, engine_key, &mut Entropy::seeded(1).rng()));
    for (row, value) in [(20, Some("second")), (70, Some("second")), (80, None)] {
        write(&node, row, value).await;
    }
    node.split_at(key(40)).await.unwrap();
    tokio::time::sleep(2 * TTL).await;
    let older = |row| mvcc::get(&*engine, &key(row), newest.ts.plus(TTL)).unwrap();
    assert_eq!([older(20), older(70), older(80), mvcc::get(&*engine, &key(80), Timestamp::MAX).unwrap()], [None, None, None, None]);
}

#[tokio::test(start_paused = true)]
async fn a_restarted_node_collects_what_was_written_before() {
    let (engine, clock) = (MemoryEngine::new(), clock());
    let (now, mut batch) = (clock.now().latest, Batch::new());
    // The first row's old version is garbage at once, and the second row's a TTL later.
    for (row, newest) in [(1, now.minus(2 * TTL)), (2, now)] {
        [newest.minus(TTL), newest].into_iter().for_each(|ts| mvcc::put_version(&mut batch, &key(row), ts, AttemptId(1), Some(b"v")));
    }
    engine.apply(&batch).unwrap();
    engine.flush().unwrap();
    let engine = Arc::new(engine.crash_losing_all());
    let _node = start(&engine, &clock, &TaskGroup::new());
    tokio::time::sleep(TTL / 2).await;
    assert_eq!(garbage(&engine), 1);
    tokio::time::sleep(TTL).await;
    assert_eq!(garbage(&engine), 0);
}
