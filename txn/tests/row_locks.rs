//! Row locks between gateways whose clocks differ.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::controls::{Control, switch_off};
use meridian_clock::{Clock, Entropy, SimulatedClock, TaskGroup};
use meridian_storage::memory::MemoryEngine;
use meridian_txn::api::*;
use meridian_txn::{Config, solo};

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
    tokio::time::sleep(Duration::from_secs(1)).await;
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
