//! A node that does without caches of rows keeps nothing in them, and answers the same.

use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::{Clock, Entropy, SimulatedClock, TaskGroup};
use meridian_storage::Key;
use meridian_storage::memory::MemoryEngine;
use meridian_txn::api::*;
use meridian_txn::{CacheKind, Config, solo};

/// Writes rows and reads each of them three times. Answers the bytes that rows and runs take then.
async fn kept_without(unused_caches: Vec<CacheKind>) -> usize {
    let physical = Arc::new(SimulatedClock::new(tokio::time::Instant::now(), 1_750_000_000_000_000_000));
    let (clock, config) = (Clock::new(physical).unwrap(), Config { unused_caches, ..Config::default() });
    let (node, _host) = solo::start_with_host(Arc::new(MemoryEngine::new()), clock, &Entropy::seeded(7), TaskGroup::new(), config);
    let row = |n: usize| (Key::from(format!("\x10{n:05}")), Bytes::from(format!("value {n}")));
    let mut txn = node.begin(TxnOptions::default());
    txn.begin_statement();
    (0..100).map(row).for_each(|(key, value)| txn.put(key, value, Expect::AsRead).unwrap());
    txn.commit().await.unwrap();
    for (key, value) in (0..300).map(|n| row(n % 100)) {
        let mut txn = node.begin(TxnOptions::default());
        txn.begin_statement();
        assert_eq!(txn.get(vec![Get { key, columns: Columns::All, lock: None }]).await.unwrap(), [Got::Value(Some(value))]);
        txn.rollback().await;
    }
    node.row_cache_bytes()
}

#[tokio::test(start_paused = true)]
async fn only_the_caches_that_are_used_take_memory() {
    assert!(kept_without(vec![CacheKind::Rows]).await > 0);
    assert!(kept_without(vec![CacheKind::Runs]).await > 0);
    assert_eq!(kept_without(vec![CacheKind::Rows, CacheKind::Runs]).await, 0);
}
