//! Loads of new storage without intents (Y2 to Y5). Each rule also runs with its mechanism switched off.
#![cfg(debug_assertions)]

use std::time::Duration;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_clock::controls::{Control, switch_off};
use meridian_storage::key::{BUCKET_PREFIX, CLUSTER_PREFIX};
use meridian_storage::mvcc::{self, Direction, Export, Selection};
use meridian_storage::{Key, Span};
use meridian_txn::Txn;
use meridian_txn::api::*;
use meridian_txn::solo::NetworkFaults;
use tokio::time::sleep;

use crate::spill::{Store, scan};

static PREFIX: Key = Key::from_static(&[0x10, 0, 0, 0, 20]);

fn rows(numbers: std::ops::Range<u8>) -> Vec<(Key, Bytes)> {
    numbers.map(|n| ([&PREFIX[..], &[0, 0, 0, 1, n]].concat().into(), "loaded".into())).collect()
}

fn storage() -> Span {
    Span::prefix(PREFIX.clone())
}

async fn load(txn: &mut Txn, batches: [std::ops::Range<u8>; 2]) -> Result<(), KvError> {
    txn.declare().new_storage(PREFIX.clone());
    txn.bulk_writes().begin_ingest(&LoadTarget::new(PREFIX.clone())).await?;
    for batch in batches {
        txn.bulk_writes().ingest(&PREFIX, rows(batch)).await?;
    }
    txn.bulk_writes().finish_ingest(&PREFIX).await
}

async fn read(txn: &mut Txn) -> Vec<(Key, Bytes)> {
    scan(txn, storage(), Direction::Forward, 0, None).await.unwrap()
}

async fn owner_records(store: &Store) -> Vec<(Key, Bytes)> {
    scan(&mut store.begin(0), Span::prefix(vec![CLUSTER_PREFIX, b'o']), Direction::Forward, 0, None).await.unwrap()
}

/// `holds` must be true with the mechanism, and false without it.
pub(crate) async fn assert_needs(mechanism: Control, holds: impl AsyncFn(Store) -> bool) {
    assert!(holds(Store::new(1, 0).await).await);
    let _off = switch_off(&[mechanism]);
    assert!(!holds(Store::new(1, 0).await).await, "it holds without {mechanism}");
}

#[tokio::test(start_paused = true)]
async fn a_load_lays_no_intent_and_survives_repeated_requests() {
    for seed in 0..20 {
        let store = Store::new(seed, 1 << 20).await;
        store.nodes[0].split_at(rows(3..4).remove(0).0).await.unwrap();
        store.host.set_network(NetworkFaults { answer_lost: 100, twice: 300, ..Default::default() });
        let mut txn = store.begin(2);
        load(&mut txn, [0..5, 5..9]).await.unwrap();
        assert_eq!((store.intents(), owner_records(&store).await.len()), (0, 1));
        txn.commit().await.unwrap();
        sleep(Duration::from_secs(30)).await;
        assert_eq!((read(&mut store.begin(0)).await, owner_records(&store).await), (rows(0..9), Vec::new()));
    }
}

#[tokio::test(start_paused = true)]
async fn the_archive_gets_rows_that_arrive_after_it_has_passed() {
    assert_needs(Control::IngestTimestamp, async |store| {
        let mut txn = store.begin(2);
        sleep(Duration::from_secs(1)).await;
        let (node, archived) = (&store.nodes[0], store.nodes[0].now());
        node.export(&Export::new(storage(), archived, Selection::Rows)).await.unwrap();
        load(&mut txn, [0..5, 5..9]).await.unwrap();
        let changes = Export::new(storage(), txn.commit().await.unwrap(), Selection::Changes(archived));
        mvcc::unpack_versions(node.export(&changes).await.unwrap().versions).unwrap().len() == 9
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn only_later_statements_read_a_load() {
    assert_needs(Control::IngestedReads, async |store| {
        let mut txn = store.begin(2);
        crate::spill::get(&mut txn, 0, None).await.unwrap();
        load(&mut txn, [0..5, 5..9]).await.unwrap();
        assert_eq!(read(&mut txn).await, []);
        txn.delete(rows(0..1).remove(0).0).unwrap();
        txn.begin_statement();
        read(&mut txn).await == rows(1..9) && txn.commit().await.is_ok() && read(&mut store.begin(0)).await == rows(1..9)
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_key_of_two_batches_fails_the_load_and_the_commit() {
    assert_needs(Control::IngestedDuplicates, async |store| {
        let mut txn = store.begin(2);
        load(&mut txn, [0..5, 4..9]).await == Err(KvError::KeyExists { key: rows(4..5).remove(0).0 }) && txn.commit().await.is_err()
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_load_does_not_commit_once_cleanup_has_its_record() {
    assert_needs(Control::StorageOwner, async |store| {
        let mut txn = store.begin(2);
        load(&mut txn, [0..5, 5..9]).await.unwrap();
        let ((record, _), mut cleanup) = (owner_records(&store).await.remove(0), store.begin(0));
        cleanup.delete(record).unwrap();
        cleanup.commit().await.unwrap();
        txn.commit().await.is_err()
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn cleanup_waits_for_the_transaction_and_then_leaves_nothing() {
    for is_savepoint in [false, true] {
        let store = Store::new(1, 1 << 20).await;
        let is_stored = || mvcc::get(&*store.engine, &rows(0..1)[0].0, Timestamp::MAX).unwrap().is_some();
        let mut txn = store.begin(2);
        let savepoint = txn.savepoint();
        load(&mut txn, [0..5, 5..9]).await.unwrap();
        sleep(Duration::from_secs(60)).await;
        assert!(is_stored());
        if is_savepoint {
            txn.rollback_to(savepoint).unwrap();
            txn.commit().await.unwrap();
        }
        drop(txn);
        sleep(Duration::from_secs(180)).await;
        assert!(!is_stored() && owner_records(&store).await.is_empty());
    }
}

/// Another table has an intent in the first bucket, between the load's rows.
#[tokio::test(start_paused = true)]
async fn a_load_into_buckets_passes_other_tables_and_is_cleaned_up_without_them() {
    for commits in [false, true] {
        let store = Store::new(1, 1 << 20).await;
        let buckets: Vec<Key> = (0..3).map(|n| vec![BUCKET_PREFIX, 0, 0, 0, 1, 0, 0, 0, n].into()).collect();
        let in_bucket = |bucket: &Key| rows(0..2).into_iter().map(|(key, value)| ([&bucket[..], &key].concat().into(), value)).collect();
        let loaded: Vec<(Key, Bytes)> = buckets.iter().flat_map::<Vec<_>, _>(in_bucket).collect();
        let neighbour: (Key, Bytes) = ([&buckets[0][..], &storage().end].concat().into(), "other".into());
        let mut other = store.begin(0);
        other.bulk_writes().write_intents(vec![neighbour.clone()]).await.unwrap();
        other.bulk_writes().flush_intents().await.unwrap();

        let (mut txn, target) = (store.begin(2), LoadTarget { prefix: PREFIX.clone(), buckets });
        txn.declare().new_storage(PREFIX.clone());
        txn.bulk_writes().begin_ingest(&target).await.unwrap();
        txn.bulk_writes().ingest(&PREFIX, loaded.clone()).await.unwrap();
        tokio::time::timeout(Duration::from_secs(1), txn.bulk_writes().finish_ingest(&PREFIX)).await.unwrap().unwrap();
        other.commit().await.unwrap();
        txn.begin_statement();
        let second = Span::prefix([&target.buckets[1][..], &PREFIX].concat());
        assert_eq!(scan(&mut txn, second, Direction::Forward, 0, None).await.unwrap(), loaded[2..4]);
        if commits {
            txn.commit().await.unwrap();
        }
        drop(txn);

        sleep(Duration::from_secs(180)).await;
        let mut expected = if commits { loaded } else { Vec::new() };
        expected.push(neighbour);
        expected.sort();
        assert_eq!(scan(&mut store.begin(0), Span::prefix(vec![BUCKET_PREFIX]), Direction::Forward, 0, None).await.unwrap(), expected);
        assert_eq!(owner_records(&store).await, []);
    }
}

#[tokio::test(start_paused = true)]
async fn cleanup_deletes_the_span_configurations_of_a_failed_load() {
    let store = Store::new(1, 1 << 20).await;
    let [own, next] = [PREFIX.clone(), storage().end].map(|start| (start, span_config::SpanConfig::default()));
    meridian_txn::prepare(&store.nodes[0], &[own, next], Duration::from_secs(1)).await.unwrap();
    load(&mut store.begin(2), [0..5, 5..9]).await.unwrap();
    sleep(Duration::from_secs(180)).await;
    let left = scan(&mut store.begin(0), span_config::span_config_rows(), Direction::Forward, 0, None).await.unwrap();
    assert_eq!(left.into_iter().map(|(key, _)| key).collect::<Vec<_>>(), [span_config::span_config_key(&storage().end)]);
}

/// The ranges that a load of three batches adds, if others make so many `commits` in its range before the load, and after each batch.
async fn ranges_added(commits: [u8; 4]) -> usize {
    let store = Store::new(1, 0).await;
    sleep(Duration::from_secs(2)).await;
    let commit = async |times: u8| {
        for _ in 0..times {
            let mut other = store.begin(0);
            other.put(storage().end, "written".into(), Expect::AsRead).unwrap();
            other.commit().await.unwrap();
        }
        sleep(Duration::from_millis(100)).await;
    };
    commit(commits[0]).await;
    let (before, mut txn) = (store.host.ranges().len(), store.begin(2));
    txn.declare().new_storage(PREFIX.clone());
    txn.bulk_writes().begin_ingest(&LoadTarget::new(PREFIX.clone())).await.unwrap();
    for (batch, times) in (0..).zip(&commits[1..]) {
        txn.bulk_writes().ingest(&PREFIX, rows(3 * batch..3 * batch + 3)).await.unwrap();
        sleep(Duration::from_millis(100)).await;
        commit(*times).await;
    }
    txn.bulk_writes().finish_ingest(&PREFIX).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(read(&mut store.begin(0)).await, rows(0..9));
    store.host.ranges().len() - before
}

/// The writer's key follows the storage, so it takes two splits to leave its range.
#[tokio::test(start_paused = true)]
async fn a_small_load_splits_only_a_range_in_which_others_keep_committing() {
    for (commits, added) in [([20, 0, 0, 0], 0), ([0, 2, 2, 2], 0), ([20, 1, 0, 0], 2), ([0, 4, 4, 0], 2), ([0, 20, 20, 20], 2)] {
        assert_eq!(ranges_added(commits).await, added, "{commits:?}");
    }
}
