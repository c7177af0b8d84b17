//! Row locks between gateways whose clocks differ, and in ranges that close timestamps ahead.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::controls::{Control, switch_off};
use meridian_clock::{Clock, Entropy, SimulatedClock, TaskGroup};
use meridian_storage::Span;
use meridian_storage::memory::MemoryEngine;
use meridian_txn::api::*;
use meridian_txn::{Config, solo};
use tokio::time::sleep;

/// What the next holder of a lock reads of a row that the previous holder, whose clock has a wide error, has written under it.
async fn read_after_the_lock(error_ms: u64) -> Vec<Got> {
    let origin = tokio::time::Instant::now();
    let member = |error_ms| {
        let physical = SimulatedClock::new(origin, 1_750_000_000_000_000_000);
        physical.set_error(Duration::from_millis(error_ms));
        (Clock::new(Arc::new(physical)).unwrap(), TaskGroup::new())
    };
    let (_host, nodes) =
        solo::Cluster::start(Arc::new(MemoryEngine::new()), vec![member(0), member(error_ms)], 1, &Entropy::seeded(1), Config::default());
    sleep(Duration::from_secs(1)).await;
    let options = TxnOptions { isolation: Isolation::ReadCommitted, ..TxnOptions::default() };
    let lock = Some(Locking { strength: LockStrength::Update, wait: LockWait::Block(None) });
    let mutex = vec![Get { key: "\x10mutex".into(), columns: Columns::All, lock }];
    let (mut first, mut second) = (nodes[1].begin(options.clone()), nodes[0].begin(options));
    first.get(mutex.clone()).await.unwrap();
    first.put("\x10row".into(), "written".into(), Expect::AsRead).unwrap();
    let read = async {
        second.get(mutex).await.unwrap();
        second.begin_statement();
        second.get(vec![Get { key: "\x10row".into(), columns: Columns::All, lock: None }]).await.unwrap()
    };
    let (got, committed) = tokio::join!(read, first.commit());
    committed.unwrap();
    got
}

#[tokio::test(start_paused = true)]
async fn the_next_holder_of_a_lock_sees_the_commit_of_the_previous_one() {
    // The second commit lies as far ahead as one that writes a GLOBAL table.
    for error_ms in [30, 400] {
        assert_eq!(read_after_the_lock(error_ms).await, [Got::Value(Some("written".into()))]);
        let _off = switch_off(&[Control::SnapshotAfterLock]);
        assert_eq!(read_after_the_lock(error_ms).await, [Got::Value(None)]);
    }
}

/// The commit of a transaction whose gateway is paused while the answer to its lock is under way, in a range that closes timestamps ahead.
async fn commit_after_a_late_answer(failover: bool) -> Result<(), KvError> {
    let origin = tokio::time::Instant::now();
    let member = || (Clock::new(Arc::new(SimulatedClock::new(origin, 1_750_000_000_000_000_000))).unwrap(), TaskGroup::new());
    let (cluster, nodes) =
        solo::Cluster::start(Arc::new(MemoryEngine::new()), vec![member(), member()], 1, &Entropy::seeded(1), Config::default());
    cluster.set_ahead([Span::all()]);
    sleep(Duration::from_secs(1)).await;
    let options = TxnOptions { isolation: Isolation::ReadCommitted, ..TxnOptions::default() };
    let get = |strength: Option<LockStrength>| {
        let lock = strength.map(|strength| Locking { strength, wait: LockWait::Block(None) });
        vec![Get { key: "\x10mutex".into(), columns: Columns::All, lock }]
    };
    let mut holder = nodes[1].begin(options.clone());
    // A reader at another node makes the leaseholder close ahead.
    holder.get(get(None)).await.unwrap();
    sleep(Duration::from_millis(200)).await;
    {
        let mut answer = holder.get(get(Some(LockStrength::Share)));
        assert!(futures::poll!(&mut answer).is_pending());
        sleep(Duration::from_millis(10)).await;
        if failover {
            cluster.lose_lease(cluster.ranges()[0], nodes[0].node(), Duration::from_millis(20));
        }
        sleep(Duration::from_millis(100)).await;
        answer.await.unwrap();
    }
    holder.get(get(Some(LockStrength::Update))).await.unwrap();
    holder.put("\x10row".into(), "written".into(), Expect::AsRead).unwrap();
    holder.commit().await.map(drop)
}

#[tokio::test(start_paused = true)]
async fn a_lock_that_was_lost_before_its_answer_arrived_is_not_held() {
    assert_eq!(commit_after_a_late_answer(false).await, Ok(()));
    assert!(matches!(commit_after_a_late_answer(true).await, Err(KvError::Retry { cause: RetryCause::LockLost, .. })));
}

/// A transaction updates `a` and loses its lock. Another one changes `a` and `b`. Returns what the next statement of the first reads of both.
async fn read_after_a_lost_lock(by_scan: bool) -> Result<usize, KvError> {
    let clock = Clock::new(Arc::new(SimulatedClock::new(tokio::time::Instant::now(), 1_750_000_000_000_000_000))).unwrap();
    let members = vec![(clock, TaskGroup::new())];
    let (cluster, nodes) = solo::Cluster::start(Arc::new(MemoryEngine::new()), members, 1, &Entropy::seeded(1), Config::default());
    sleep(Duration::from_secs(1)).await;
    let get = |key: &'static str, lock| Get { key: key.into(), columns: Columns::All, lock };
    let mut first = nodes[0].begin(TxnOptions { isolation: Isolation::ReadCommitted, ..TxnOptions::default() });
    first.get(vec![get("\x10a", Some(Locking { strength: LockStrength::Update, wait: LockWait::NoWait }))]).await.unwrap();
    first.put("\x10a".into(), "first".into(), Expect::AsRead).unwrap();
    cluster.lose_lease(cluster.ranges()[0], nodes[0].node(), Duration::from_millis(20));
    sleep(Duration::from_millis(100)).await;
    let mut second = nodes[0].begin(TxnOptions::default());
    ["\x10a", "\x10b"].into_iter().for_each(|key| second.put(key.into(), "second".into(), Expect::AsRead).unwrap());
    second.commit().await.unwrap();
    first.begin_statement();
    if by_scan {
        let (span, direction) = (Span::prefix("\x10"), meridian_storage::mvcc::Direction::Forward);
        let scan = Scan { span, direction, columns: Columns::All, limit_rows: 0, limit_bytes: 0, program: None, lock: None };
        return Ok(first.scan(scan).await?.rows.len());
    }
    first.get(vec![get("\x10a", None)]).await?;
    let at_once = first.reader(ReadOptions::DEFAULT).try_get(&get("\x10b", None));
    let other = match at_once {
        Some(got) => vec![got?],
        None => first.get(vec![get("\x10b", None)]).await?,
    };
    Ok(1 + other.len())
}

#[tokio::test(start_paused = true)]
async fn a_statement_does_not_read_a_write_whose_lock_was_lost_beside_newer_rows() {
    for by_scan in [false, true] {
        assert!(matches!(read_after_a_lost_lock(by_scan).await, Err(KvError::Retry { cause: RetryCause::LockLost, .. })));
        let _off = switch_off(&[Control::OverlaidRows]);
        assert_eq!(read_after_a_lost_lock(by_scan).await, Ok(2));
    }
}
