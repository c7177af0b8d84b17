//! Weak table locks on the fast path, and the strong locks that must find them (G6).

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::controls::{Control, switch_off};
use meridian_clock::{Clock, Entropy, SimulatedClock, TaskGroup, Timestamp};
use meridian_storage::{Key, MemoryEngine};
use meridian_txn::api::*;
use meridian_txn::{Config, Kv, ObjectLocks, solo};
use tokio::time::sleep;

/// Two gateways with leases, and the clock of the first.
async fn cluster() -> (Arc<solo::Cluster>, Vec<Arc<Kv>>, Clock) {
    let origin = tokio::time::Instant::now();
    let clocks = [(); 2].map(|()| Clock::new(Arc::new(SimulatedClock::new(origin, 1_750_000_000_000_000_000))).unwrap());
    let members = clocks.iter().map(|clock| (clock.clone(), TaskGroup::new())).collect();
    let (host, nodes) = solo::Cluster::start(Arc::new(MemoryEngine::new()), members, 2, &Entropy::seeded(1), Config::default());
    for node in &nodes {
        node.watch(Key::from_static(b"\x10v"));
        node.object_locks(SessionId::NONE).wait_for_lease().await.unwrap();
    }
    sleep(Duration::from_millis(500)).await;
    (host, nodes, clocks[0].clone())
}

fn lock(table: u8, mode: LockMode) -> [ObjectLock; 1] {
    [ObjectLock { object: Key::from(vec![table]), mode }]
}

fn writer(node: &Kv, tables: std::ops::Range<u8>) -> ObjectLocks {
    let mut locks = node.object_locks(SessionId(1));
    tables.for_each(|table| assert!(locks.try_acquire(&lock(table, LockMode::RowExclusive)).is_some()));
    locks
}

/// Takes and releases a strong lock without waiting. Returns when conflicting locks were last released.
async fn try_strong(node: &Kv, table: u8) -> Option<Timestamp> {
    let mut locks = node.object_locks(SessionId(2));
    let outcome = locks.acquire(&lock(table, LockMode::Share), LockWait::NoWait, Queueing::Fair).await;
    drop(locks);
    sleep(Duration::from_millis(1)).await;
    assert!(matches!(outcome, Ok(_) | Err(KvError::LockNotAvailable { .. })), "{outcome:?}");
    outcome.ok()
}

#[tokio::test(start_paused = true)]
async fn a_strong_lock_meets_the_weak_locks_of_every_gateway() {
    let (_host, nodes, _) = cluster().await;
    for node in &nodes {
        let locks = writer(&nodes[0], 0..1);
        assert_eq!(try_strong(node, 0).await, None);
        drop(locks);
        let (_locks, _off) = (writer(&nodes[0], 0..1), switch_off(&[Control::FastPathLocks]));
        assert!(try_strong(node, 0).await.is_some(), "the control");
    }
}

#[tokio::test(start_paused = true)]
async fn a_strong_lock_learns_when_weak_locks_were_released() {
    let (_host, nodes, clock) = cluster().await;
    // After the longer pause the release has moved into the table by itself.
    for (node, pause) in [(0, 1), (1, 1), (1, 1000)] {
        let mut locks = writer(&nodes[0], 0..2);
        sleep(Duration::from_millis(10)).await;
        let before = clock.now().earliest;
        locks.release_to(1);
        sleep(Duration::from_millis(pause)).await;
        assert!(try_strong(&nodes[node], 1).await >= Some(before));
        assert_eq!((locks.count(), try_strong(&nodes[node], 0).await), (1, None));
    }
}

#[tokio::test(start_paused = true)]
async fn a_weak_lock_waits_for_a_strong_one() {
    let (_host, nodes, _) = cluster().await;
    let mut strong = nodes[1].object_locks(SessionId(2));
    strong.acquire(&lock(1, LockMode::Share), LockWait::NoWait, Queueing::Fair).await.unwrap();
    let mut locks = writer(&nodes[0], 0..1);
    assert_eq!(locks.try_acquire(&lock(1, LockMode::RowExclusive)), None);
    drop(strong);
    locks.acquire(&lock(1, LockMode::RowExclusive), LockWait::Block(None), Queueing::Fair).await.unwrap();
    assert_eq!((locks.count(), try_strong(&nodes[1], 0).await), (2, None));
}

#[tokio::test(start_paused = true)]
async fn all_weak_locks_are_listed_however_many_a_transaction_has() {
    let (_host, nodes, _) = cluster().await;
    let holders = [writer(&nodes[0], 0..2), writer(&nodes[0], 0..100)];
    assert_eq!(nodes[1].list_object_locks().await.len(), 102);
    drop(holders);
    assert_eq!(nodes[1].list_object_locks().await, []);
}

#[tokio::test(start_paused = true)]
async fn a_session_waits_for_the_locks_of_its_own_commit_in_doubt() {
    let (host, nodes, _) = cluster().await;
    let (mut locks, mut txn) = (writer(&nodes[1], 0..1), nodes[1].begin(TxnOptions::default()));
    txn.put(Key::from_static(b"\x10row"), "value".into(), Expect::AsRead).unwrap();
    host.set_cut(Some((nodes[1].node(), nodes[0].node())));
    tokio::time::timeout(Duration::from_millis(1), locks.commit(&mut txn)).await.unwrap_err();
    host.set_cut(None);
    drop((txn, locks));
    assert_eq!(try_strong(&nodes[1], 0).await, None);
    let mut again = nodes[1].object_locks(SessionId(1));
    again.acquire(&lock(0, LockMode::Share), LockWait::Block(None), Queueing::Fair).await.unwrap();
}
