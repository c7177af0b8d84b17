//! Rows that a statement works with before anybody has confirmed them, and what its commit says to that.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::{Clock, Entropy, SimulatedClock, TaskGroup};
use meridian_replication::api::NodeId;
use meridian_storage::Key;
use meridian_storage::memory::MemoryEngine;
use meridian_txn::api::*;
use meridian_txn::{Config, Kv, KvRead as _, Txn, solo};
use tokio::time::{Instant, sleep, timeout};

const FOR_UPDATE: Option<Locking> = Some(Locking { strength: LockStrength::Update, wait: LockWait::Block(None) });
/// After that a row counts as settled.
const A_WHILE: Duration = Duration::from_secs(2);

/// Three nodes; the first leads everything.
async fn nodes() -> Vec<Arc<Kv>> {
    let members = (0..3)
        .map(|_| {
            let physical = Arc::new(SimulatedClock::new(Instant::now(), 1_750_000_000_000_000_000));
            (Clock::new(physical).unwrap(), TaskGroup::new())
        })
        .collect();
    let (host, nodes) = solo::Cluster::start(Arc::new(MemoryEngine::new()), members, 3, &Entropy::seeded(5), Config::default());
    nodes[0].split_at(key("m")).await.unwrap();
    for range in host.ranges() {
        host.move_lease(range, NodeId(1)).await;
    }
    let mut txn = nodes[0].begin(TxnOptions::default());
    for k in ["a", "x"] {
        txn.put(key(k), Bytes::from_static(b"0"), Expect::AsRead).unwrap();
    }
    txn.commit().await.unwrap();
    // Every gateway learns where they are.
    for node in &nodes {
        let mut txn = node.begin(TxnOptions::default());
        get(&mut txn, "a", None).await;
        get(&mut txn, "x", None).await;
        txn.commit().await.unwrap();
    }
    nodes
}

fn key(k: &'static str) -> Key {
    Key::from_static(k.as_bytes())
}

async fn get(txn: &mut Box<Txn>, k: &'static str, lock: Option<Locking>) -> Option<Bytes> {
    match txn
        .reader(ReadOptions { optimistic: true, ..ReadOptions::DEFAULT })
        .get(vec![Get { key: key(k), lock, columns: Columns::All }])
        .await
        .unwrap()
        .pop()
    {
        Some(Got::Value(value)) => value,
        other => panic!("{other:?}"),
    }
}

/// Reads a row for an update, and makes it longer.
async fn lengthen(txn: &mut Box<Txn>, k: &'static str) {
    let mut row = get(txn, k, FOR_UPDATE).await.unwrap().to_vec();
    row.push(b'1');
    txn.put(key(k), row.into(), Expect::AsRead).unwrap();
}

fn guessing(node: &Kv) -> Box<Txn> {
    let mut txn = node.begin(TxnOptions::default());
    txn.begin_statement();
    txn.declare().single_statement();
    txn
}

async fn now(node: &Kv, k: &'static str) -> Bytes {
    let mut txn = node.begin(TxnOptions::default());
    get(&mut txn, k, None).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_row_at_hand_is_written_in_one_trip() {
    let nodes = nodes().await;
    // It has just been written, and might be again.
    let mut txn = guessing(&nodes[1]);
    lengthen(&mut txn, "a").await;
    assert!(!txn.status().has_optimistic_reads());
    txn.commit().await.unwrap();
    assert_eq!(txn.status().stats().trips.nodes, 2);
    sleep(A_WHILE).await;
    let mut txn = guessing(&nodes[1]);
    lengthen(&mut txn, "a").await;
    assert!(txn.status().has_optimistic_reads());
    txn.commit().await.unwrap();
    assert_eq!(txn.status().stats().trips.nodes, 1);
    sleep(A_WHILE).await;
    // In two ranges, and with another row that it only looks at.
    let mut txn = guessing(&nodes[2]);
    lengthen(&mut txn, "a").await;
    lengthen(&mut txn, "x").await;
    txn.commit().await.unwrap();
    assert_eq!((&now(&nodes[0], "a").await[..], &now(&nodes[1], "x").await[..]), (&b"0111"[..], &b"01"[..]));
    assert_eq!(txn.status().stats().trips.nodes, 1);
}

#[tokio::test(start_paused = true)]
async fn a_row_that_has_changed_is_not_overwritten() {
    let nodes = nodes().await;
    sleep(A_WHILE).await;
    let mut txn = guessing(&nodes[1]);
    lengthen(&mut txn, "a").await;
    let mut other = nodes[0].begin(TxnOptions::default());
    lengthen(&mut other, "a").await;
    other.commit().await.unwrap();
    assert!(matches!(txn.commit().await, Err(KvError::Retry { cause: RetryCause::WriteConflict, .. })));
    // Once more, and now it asks.
    txn.restart();
    txn.declare().single_statement();
    lengthen(&mut txn, "a").await;
    assert!(!txn.status().has_optimistic_reads());
    txn.commit().await.unwrap();
    assert_eq!(&now(&nodes[2], "a").await[..], b"011");
}

#[tokio::test(start_paused = true)]
async fn a_row_that_was_only_looked_at_counts_too() {
    let nodes = nodes().await;
    sleep(A_WHILE).await;
    for changes in [false, true] {
        let mut txn = guessing(&nodes[1]);
        get(&mut txn, "x", None).await;
        lengthen(&mut txn, "a").await;
        if changes {
            sleep(Duration::from_millis(10)).await;
            let mut other = nodes[0].begin(TxnOptions::default());
            lengthen(&mut other, "x").await;
            // Read after `txn` began, so that it has to land later than where `x` was as it had seen it.
            get(&mut other, "a", None).await;
            other.commit().await.unwrap();
        }
        let outcome = txn.commit().await;
        assert_eq!(outcome.is_err(), changes, "{outcome:?}");
        sleep(A_WHILE).await;
    }
    // Without writes it is a read at its snapshot, asked about in one trip.
    let mut txn = guessing(&nodes[1]);
    get(&mut txn, "x", FOR_UPDATE).await;
    assert!(txn.status().has_optimistic_reads());
    txn.commit().await.unwrap();
    assert_eq!(txn.status().stats().trips.nodes, 1);
}

#[tokio::test(start_paused = true)]
async fn a_row_that_somebody_holds_is_not_waited_for() {
    let nodes = nodes().await;
    sleep(A_WHILE).await;
    let mut other = nodes[0].begin(TxnOptions::default());
    get(&mut other, "a", FOR_UPDATE).await;
    let mut txn = guessing(&nodes[1]);
    lengthen(&mut txn, "a").await;
    let outcome = timeout(Duration::from_secs(1), txn.commit()).await.expect("no wait");
    assert!(matches!(outcome, Err(KvError::LockNotAvailable { .. })), "{outcome:?}");
    other.rollback().await;
}

#[tokio::test(start_paused = true)]
async fn a_gateway_writes_its_own_last_row_again_in_one_trip() {
    let nodes = nodes().await;
    sleep(A_WHILE).await;
    for _ in 0..3 {
        let mut txn = guessing(&nodes[1]);
        lengthen(&mut txn, "a").await;
        txn.commit().await.unwrap();
        assert_eq!(txn.status().stats().trips.nodes, 1);
    }
    // Of two sessions, one guesses. It loses to the other, which has the lock.
    let (mut first, mut second) = (guessing(&nodes[1]), guessing(&nodes[1]));
    lengthen(&mut first, "a").await;
    lengthen(&mut second, "a").await;
    assert_eq!((first.status().has_optimistic_reads(), second.status().has_optimistic_reads()), (true, false));
    second.commit().await.unwrap();
    assert!(first.commit().await.is_err());
    // Another gateway's write outdates what this one has kept.
    let mut other = guessing(&nodes[2]);
    lengthen(&mut other, "a").await;
    other.commit().await.unwrap();
    let mut txn = guessing(&nodes[1]);
    lengthen(&mut txn, "a").await;
    txn.commit().await.unwrap();
    assert_eq!(&now(&nodes[0], "a").await[..], b"0111111");
}
