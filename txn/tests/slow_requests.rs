//! A request that takes long at another node does not make its range count as unavailable.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::{Clock, Entropy, SimulatedClock, TaskGroup, Timestamp};
use meridian_replication::api::NodeId;
use meridian_storage::cold::ColdEngine;
use meridian_storage::disk_reads::ReadSpeed;
use meridian_storage::memory::MemoryEngine;
use meridian_storage::mvcc::{self, AttemptId};
use meridian_storage::{Batch, Engine, Key};
use meridian_txn::api::*;
use meridian_txn::{Config, Kv, Txn, solo};
use tokio::time::{Instant, sleep};

const ROWS: u32 = 400;
/// Twice the time after which a range counts as unavailable.
const LONG: Duration = Duration::from_secs(30);

fn key(row: u32) -> Key {
    format!("row{row:06}").into()
}

/// Three nodes, of which the first leads the only range.
fn start(engine: Arc<dyn Engine>) -> (Arc<solo::Cluster>, Vec<Arc<Kv>>) {
    let mut batch = Batch::new();
    (0..ROWS).for_each(|row| mvcc::put_version(&mut batch, &key(row), Timestamp::from_raw(1), AttemptId(1), Some(b"0")));
    engine.apply(&batch).unwrap();
    let clock = || Clock::new(Arc::new(SimulatedClock::new(Instant::now(), 1_750_000_000_000_000_000))).unwrap();
    solo::Cluster::start(engine, (0..3).map(|_| (clock(), TaskGroup::new())).collect(), 3, &Entropy::seeded(5), Config::default())
}

async fn lock(txn: &mut Box<Txn>, row: u32) -> Result<(), KvError> {
    let lock = Locking { strength: LockStrength::Update, wait: LockWait::Block(None) };
    txn.get(vec![Get { key: key(row), lock: Some(lock), columns: Columns::All }]).await.map(drop)
}

/// Reads a row through the second node, from a disk that takes [`LONG`] for each block. Returns the time taken.
async fn read_slowly() -> Result<Duration, KvError> {
    let (_cluster, nodes) = start(Arc::new(ColdEngine::new(Arc::new(MemoryEngine::new()), ReadSpeed::Simulated(LONG))));
    let (mut txn, begun) = (nodes[1].begin(TxnOptions::default()), Instant::now());
    let values = txn.get(vec![Get { key: key(7), lock: None, columns: Columns::All }]).await?;
    assert_eq!(values, [Got::Value(Some(Bytes::from_static(b"0")))]);
    Ok(begun.elapsed())
}

#[tokio::test(start_paused = true)]
async fn a_slow_read_gets_its_answer() {
    assert!(read_slowly().await.unwrap() >= LONG);
}

#[cfg(debug_assertions)]
#[tokio::test(start_paused = true)]
async fn without_lease_probes_a_slow_read_fails() {
    use meridian_clock::controls::{Control, switch_off};
    let _off = switch_off(&[Control::LeaseProbes]);
    assert!(matches!(read_slowly().await, Err(KvError::Unavailable(_))));
}

#[tokio::test(start_paused = true)]
async fn a_long_lock_wait_survives_lease_moves() {
    let (cluster, nodes) = start(Arc::new(MemoryEngine::new()));
    let (mut holder, mut waiter) = (nodes[0].begin(TxnOptions::default()), nodes[1].begin(TxnOptions::default()));
    lock(&mut holder, 7).await.unwrap();
    let waiting = tokio::spawn(async move { lock(&mut waiter, 7).await });
    for node in [3, 1, 2] {
        sleep(LONG).await;
        cluster.move_lease(cluster.ranges()[0], NodeId(node)).await;
    }
    sleep(LONG).await;
    assert!(!waiting.is_finished());
    holder.rollback().await;
    waiting.await.unwrap().unwrap();
}
