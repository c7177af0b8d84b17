//! A gateway whose cached route covers many ranges, because they were split after it had learned the route.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::{Clock, Entropy, SimulatedClock, TaskGroup};
use meridian_replication::api::NodeId;
use meridian_storage::memory::MemoryEngine;
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};
use meridian_txn::api::*;
use meridian_txn::{Config, Kv, solo};
use tokio::time::{Instant, sleep};

const RANGES: usize = 100;
const LOCK: Option<Locking> = Some(Locking { strength: LockStrength::Update, wait: LockWait::Block(None) });

fn key(n: usize) -> Key {
    format!("k{n:03}").into()
}

/// Node 1 leads all ranges. Node 2 knows only the range from which they were split.
async fn cluster() -> (Arc<solo::Cluster>, Vec<Arc<Kv>>) {
    let member = |_| (Clock::new(Arc::new(SimulatedClock::new(Instant::now(), 1_750_000_000_000_000_000))).unwrap(), TaskGroup::new());
    let (host, nodes) =
        solo::Cluster::start(Arc::new(MemoryEngine::new()), (0..2).map(member).collect(), 1, &Entropy::seeded(5), Config::default());
    nodes[0].split_at(key(0)).await.unwrap();
    for range in host.ranges() {
        host.move_lease(range, NodeId(1)).await;
    }
    let mut txn = nodes[1].begin(TxnOptions::default());
    txn.put(key(RANGES / 2), Bytes::from_static(b"0"), Expect::AsRead).unwrap();
    txn.commit().await.unwrap();
    for n in 1..RANGES {
        nodes[0].split_at(key(n)).await.unwrap();
    }
    (host, nodes)
}

#[tokio::test(start_paused = true)]
async fn locks_are_released_only_where_they_were_taken() {
    for is_scan in [false, true] {
        let (_host, nodes) = cluster().await;
        let (before, row) = (nodes[1].remote_requests(), key(RANGES / 2));
        let mut txn = nodes[1].begin(TxnOptions::default());
        if is_scan {
            let (span, direction, columns) = (Span::point(row.clone()), Direction::Forward, Columns::All);
            txn.scan(Scan { span, direction, columns, limit_rows: 0, limit_bytes: 0, program: None, lock: LOCK }).await.unwrap();
        } else {
            txn.get(vec![Get { key: row.clone(), lock: LOCK, columns: Columns::All }]).await.unwrap();
        }
        drop(txn);
        sleep(Duration::from_secs(1)).await;
        let requests = nodes[1].remote_requests() - before;
        assert!(requests < 20, "scan: {is_scan}: {requests} requests");
        let lock = Some(Locking { strength: LockStrength::Update, wait: LockWait::NoWait });
        nodes[0].begin(TxnOptions::default()).get(vec![Get { key: row, lock, columns: Columns::All }]).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn many_routes_are_looked_up_by_the_page() {
    let (_host, nodes) = cluster().await;
    let mut txn = nodes[1].begin(TxnOptions::default());
    // This read removes the stale route.
    txn.get(vec![Get { key: key(1), lock: None, columns: Columns::All }]).await.unwrap();
    let before = nodes[1].remote_requests();
    let parts = txn.routing().scan_ranges(Span { start: key(0), end: key(RANGES) }, usize::MAX).await.unwrap();
    assert_eq!(parts.len(), RANGES);
    let requests = nodes[1].remote_requests() - before;
    assert!(requests < 40, "{requests} requests");
}

#[tokio::test(start_paused = true)]
async fn a_rollback_releases_the_locks_that_a_split_has_moved() {
    let (_host, nodes) = cluster().await;
    let (middle, row): (Key, Key) = ("k050m".into(), "k050z".into());
    let mut txn = nodes[1].begin(TxnOptions::default());
    txn.get(vec![Get { key: row.clone(), lock: LOCK, columns: Columns::All }]).await.unwrap();
    nodes[0].split_at(middle).await.unwrap();
    txn.rollback().await;
    let lock = Some(Locking { strength: LockStrength::Update, wait: LockWait::NoWait });
    nodes[0].begin(TxnOptions::default()).get(vec![Get { key: row, lock, columns: Columns::All }]).await.unwrap();
}
