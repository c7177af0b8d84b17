//! Exports and ingests on one node. The simulator polls for changes under faults.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::{Clock, Entropy, SimulatedClock, TaskGroup, Timestamp};
use meridian_storage::memory::MemoryEngine;
use meridian_storage::mvcc::{Export, Selection, unpack_versions};
use meridian_storage::{Key, Span};
use meridian_txn::api::*;
use meridian_txn::{Config, Kv, Txn, solo};

const TTL: Duration = Duration::from_secs(100);

fn key(number: u8) -> Key {
    Key::from(vec![0x10, b'r', number])
}

fn entries(entries: &[(u8, Option<&'static str>)]) -> Vec<(Key, Option<Bytes>)> {
    entries.iter().map(|(number, value)| (key(*number), value.map(Bytes::from))).collect()
}

async fn two_ranges() -> Arc<Kv> {
    let physical = Arc::new(SimulatedClock::new(tokio::time::Instant::now(), 1_750_000_000_000_000_000));
    let (clock, config) = (Clock::new(physical).unwrap(), Config { gc_ttl: TTL, ..Config::default() });
    let (node, _) = solo::start_with_host(Arc::new(MemoryEngine::new()), clock, &Entropy::seeded(1), TaskGroup::new(), config);
    node.split_at(key(100)).await.unwrap();
    node
}

async fn commit(mut txn: Box<Txn>, writes: &[(u8, Option<&'static str>)]) -> Timestamp {
    for (key, value) in entries(writes) {
        txn.write(key, value, Expect::AsRead).unwrap();
    }
    txn.commit().await.unwrap()
}

async fn export(node: &Kv, at: Timestamp, selection: Selection) -> Result<Vec<(Key, Option<Bytes>)>, KvError> {
    let (mut found, mut next) = (Vec::new(), Some(Export::new(Span::prefix(vec![0x10, b'r']), at, selection)));
    while let Some(export) = next {
        let page = node.export(&export).await?;
        found.extend(unpack_versions(page.versions).unwrap().into_iter().map(|version| (version.key, version.value)));
        next = page.rest;
    }
    Ok(found)
}

/// The first polls scan the ranges, and the later ones use their buffers.
#[tokio::test(start_paused = true)]
async fn each_change_is_in_exactly_one_poll() {
    let node = two_ranges().await;
    let mut after = node.now();
    for _ in 0..5 {
        tokio::time::sleep(Duration::from_secs(5)).await;
        let slow = node.begin(TxnOptions::default());
        commit(node.begin(TxnOptions::default()), &[(1, Some("a")), (200, Some("b"))]).await;
        commit(node.begin(TxnOptions::default()), &[(1, None)]).await;
        let until = node.now();
        assert_eq!(export(&node, until, Selection::Changes(after)).await, Ok(entries(&[(1, None), (1, Some("a")), (200, Some("b"))])));
        assert!(commit(slow, &[(2, Some("late"))]).await > until, "the poll has closed its past");
        after = node.now();
        assert_eq!(export(&node, after, Selection::Changes(until)).await, Ok(entries(&[(2, Some("late"))])));
    }
    assert_eq!(export(&node, after, Selection::Rows).await, Ok(entries(&[(2, Some("late")), (200, Some("b"))])));
    tokio::time::sleep(2 * TTL).await;
    assert!(matches!(export(&node, node.now(), Selection::Changes(after)).await, Err(KvError::TimestampOutOfRange(_))));
}

#[tokio::test(start_paused = true)]
async fn the_first_ingested_value_of_a_key_stays() {
    let node = two_ranges().await;
    let newer = entries(&[(1, Some("new")), (2, None), (200, None)]);
    let dense: Vec<(u8, Option<&str>)> = (10..60).map(|number| (number, Some("new"))).collect();
    let older = entries(&[(1, Some("old")), (2, Some("old")), (3, Some("old")), (59, Some("old")), (70, Some("old")), (200, Some("old"))]);
    for layer in [&newer, &entries(&dense), &older, &newer, &older] {
        node.ingest(layer).await.unwrap();
    }
    let expected = [entries(&[(1, Some("new")), (3, Some("old"))]), entries(&dense), entries(&[(70, Some("old"))])].concat();
    assert_eq!(export(&node, node.now(), Selection::Rows).await, Ok(expected));
}
