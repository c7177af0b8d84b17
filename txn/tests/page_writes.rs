//! Pages that are read without locks, and locked and written in one request (W6, W7).
#![cfg(debug_assertions)]

use std::time::Duration;

use meridian_clock::controls::Control;
use meridian_storage::Span;
use meridian_storage::mvcc::Direction;
use meridian_txn::Txn;
use meridian_txn::api::*;
use meridian_txn::solo::NetworkFaults;
use tokio::time::{sleep, timeout};

use crate::ingest::assert_needs;
use crate::spill::{FOR_UPDATE, Store, get, key, update, value};

/// A large transaction that has read rows 2 to 6 as a page.
async fn with_page(store: &Store) -> Box<Txn> {
    let (mut txn, span) = (store.begin(2), Span::new(key(2), key(7)));
    update(&mut txn, [0], LockStrength::Update).await;
    let scan =
        Scan { span, direction: Direction::Forward, columns: Columns::All, limit_rows: 9, limit_bytes: 999, program: None, lock: None };
    assert!(txn.reader(ReadOptions::DEFAULT).read_page(Scan { span: Span::new(key(0), key(7)), ..scan.clone() }).await.unwrap().is_none());
    assert_eq!(txn.reader(ReadOptions::DEFAULT).read_page(scan).await.unwrap().unwrap().rows.len(), 5);
    txn
}

async fn write(txn: &mut Txn) -> bool {
    txn.bulk_writes().write_page(vec![(key(2), Some("page".into())), (key(4), None)], LockStrength::NoKeyUpdate).unwrap();
    txn.bulk_writes().is_page_written().await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_page_locks_its_rows_and_is_undone_by_a_rollback() {
    for is_undone in [false, true] {
        let store = Store::new(1, 0).await;
        let mut txn = with_page(&store).await;
        let savepoint = txn.savepoint();
        assert!(write(&mut txn).await);
        assert!(timeout(Duration::from_secs(1), get(&mut store.begin(0), 4, FOR_UPDATE)).await.is_err());
        assert_eq!(get(&mut store.begin(0), 3, FOR_UPDATE).await, value("old"));
        if is_undone {
            txn.rollback_to(savepoint).unwrap();
        }
        txn.commit().await.unwrap();
        let rows = store.rows().await;
        assert_eq!((rows[&key(2)] == "old", rows.contains_key(&key(4))), (is_undone, is_undone));
    }
}

#[tokio::test(start_paused = true)]
async fn a_lock_refuses_the_page_and_its_fence_goes_with_the_transaction() {
    let store = Store::new(1, 0).await;
    let (mut txn, mut other) = (with_page(&store).await, store.begin(0));
    get(&mut other, 4, FOR_UPDATE).await.unwrap();
    assert!(!write(&mut txn).await);
    txn.commit().await.unwrap();
    sleep(Duration::from_secs(2)).await;
    assert_eq!((store.intents(), store.rows().await.len()), (0, 24));
}

#[tokio::test(start_paused = true)]
async fn a_newer_version_refuses_the_page_and_its_read_does_not_count() {
    assert_needs(Control::PageUnchanged, async |store| {
        let (mut txn, mut other) = (with_page(&store).await, store.begin(0));
        other.put(key(5), "other".into(), Expect::AsRead).unwrap();
        other.commit().await.unwrap();
        sleep(Duration::from_secs(1)).await;
        !write(&mut txn).await && txn.commit().await.is_ok()
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_outcome_of_a_page_stays_true_whatever_the_network_does() {
    assert_needs(Control::PageFence, async |store| {
        let (mut is_right, late) = (true, Duration::from_secs(20));
        for _ in 0..40 {
            let mut txn = with_page(&store).await;
            store.host.set_network(NetworkFaults {
                lost: 150,
                answer_lost: 150,
                twice: 150,
                lost_arrive_after: Some(late),
                ..Default::default()
            });
            let is_written = write(&mut txn).await;
            store.host.set_network(NetworkFaults::default());
            sleep(2 * late).await;
            is_right &= get(&mut txn, 2, FOR_UPDATE).await == value(if is_written { "page" } else { "old" });
            txn.rollback().await;
            sleep(late).await;
        }
        is_right
    })
    .await;
}
