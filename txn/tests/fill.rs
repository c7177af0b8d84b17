//! An index that is filled while others change its rows has an entry for each row in the end, and no other.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::{Clock, Entropy, SimulatedClock, TaskGroup};
use meridian_storage::memory::MemoryEngine;
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};
use meridian_txn::api::*;
use meridian_txn::{Config, Kv, Txn, solo};
use rand::Rng as _;

const ROWS: u8 = 60;
const UPDATE: Option<Locking> = Some(Locking { strength: LockStrength::Update, wait: LockWait::Block(None) });

fn row(id: u8) -> Key {
    Key::from(vec![0x10, b'r', id])
}

/// An entry whose key has that of the row in it.
fn entry(v: u8, id: u8) -> Key {
    Key::from(vec![0x10, b'x', v, id])
}

fn store(seed: u64) -> (Arc<Kv>, Arc<solo::Cluster>) {
    let physical = Arc::new(SimulatedClock::new(tokio::time::Instant::now(), 1_750_000_000_000_000_000));
    let clock = Clock::new(physical).unwrap();
    solo::start_with_host(Arc::new(MemoryEngine::new()), clock, &Entropy::seeded(seed), TaskGroup::new(), Config::default())
}

fn begin(node: &Kv) -> Box<Txn> {
    let mut txn = node.begin(TxnOptions::default());
    txn.begin_statement();
    txn
}

async fn all(txn: &mut Txn, prefix: u8) -> Vec<(Key, Bytes)> {
    let (mut rows, mut left) = (Vec::new(), Some(Span::prefix(vec![0x10, prefix])));
    while let Some(span) = left {
        let (direction, columns) = (Direction::Forward, Columns::All);
        let page = txn.scan(Scan { span, direction, columns, limit_rows: 7, limit_bytes: 0, program: None, lock: None }).await.unwrap();
        rows.extend(page.rows);
        left = page.resume;
    }
    rows
}

async fn put(node: &Kv, writes: &[(Key, Option<&'static [u8]>)]) {
    let mut txn = begin(node);
    for (key, value) in writes {
        match value {
            Some(value) => txn.put(key.clone(), Bytes::from_static(value), Expect::AsRead).unwrap(),
            None => txn.delete(key.clone()).unwrap(),
        }
    }
    txn.commit().await.unwrap();
}

/// Gives a row another value, removes it, or makes it anew; and its entry along.
async fn change(node: &Kv, id: u8, v: Option<u8>) -> Result<(), KvError> {
    let mut txn = begin(node);
    let got = txn.get(vec![Get { key: row(id), columns: Columns::All, lock: UPDATE }]).await?;
    if let Got::Value(Some(old)) = &got[0] {
        txn.delete(entry(old[0], id))?;
    }
    match v {
        Some(v) => {
            txn.put(row(id), Bytes::from(vec![v]), Expect::AsRead)?;
            txn.put(entry(v, id), Bytes::new(), Expect::AsRead)?;
        }
        None => txn.delete(row(id))?,
    }
    txn.commit().await.map(|_| ())
}

#[tokio::test(start_paused = true)]
async fn an_index_filled_beside_writers_is_that_of_its_rows() {
    for seed in 0..20 {
        let (node, host) = store(seed);
        let entropy = Entropy::seeded(seed);
        host.set_apply_delay(Some(Duration::from_millis(3)));
        if seed % 3 > 0 {
            // Writers commit by intents then, and the index lies in two ranges.
            node.split_at(entry(0, 0)).await.unwrap();
            node.split_at(entry(100, 0)).await.unwrap();
        }
        // From before the index.
        let mut txn = begin(&node);
        for id in 0..ROWS {
            txn.put(row(id), Bytes::from(vec![id * 4]), Expect::AsRead).unwrap();
        }
        txn.commit().await.unwrap();
        let changes = Arc::new(AtomicU32::new(0));
        let writers: Vec<_> = (0..4)
            .map(|writer| {
                let (node, changes, mut rng) = (node.clone(), changes.clone(), entropy.fork(&format!("writer {writer}")).rng());
                tokio::spawn(async move {
                    for _ in 0..60 {
                        tokio::time::sleep(Duration::from_micros(rng.random_range(0..3000))).await;
                        let (id, v) = (rng.random_range(0..ROWS), rng.random_bool(0.8).then(|| rng.random_range(0..250)));
                        match change(&node, id, v).await {
                            Ok(()) => {
                                changes.fetch_add(1, Ordering::Relaxed);
                            }
                            Err(KvError::Retry { .. } | KvError::Deadlock { .. }) => {}
                            Err(error) => panic!("seed {seed}: {error:?}"),
                        }
                    }
                })
            })
            .collect();
        let mut rng = entropy.fork("fill").rng();
        tokio::time::sleep(Duration::from_millis(rng.random_range(0..40))).await;
        let mut reader = begin(&node);
        let since = reader.read_timestamp();
        let mut entries: Vec<(Key, Bytes)> =
            all(&mut reader, b'r').await.into_iter().map(|(key, value)| (entry(value[0], key[2]), Bytes::new())).collect();
        entries.sort();
        for portion in entries.chunks(9) {
            tokio::time::sleep(Duration::from_millis(rng.random_range(0..15))).await;
            // What was changed since is right already.
            node.fill(since, portion).await.unwrap();
        }
        for writer in writers {
            writer.await.unwrap();
        }
        assert!(changes.load(Ordering::Relaxed) > 100);
        let mut after = begin(&node);
        let rows: BTreeMap<Key, ()> = all(&mut after, b'r').await.into_iter().map(|(key, value)| (entry(value[0], key[2]), ())).collect();
        let found: BTreeMap<Key, ()> = all(&mut after, b'x').await.into_iter().map(|(key, _)| (key, ())).collect();
        assert_eq!(found, rows, "seed {seed}");
    }
}

/// Two rows may share such a key, one after the other: what came after the snapshot says nothing of the row that was there.
#[tokio::test(start_paused = true)]
async fn entries_whose_keys_were_touched_are_left_out_and_named() {
    let (node, host) = store(1);
    let key = |n: u8| Key::from(vec![0x10, b'u', n]);
    // 1: written before; 2: come and gone before; 3: another's before.
    put(&node, &[(key(1), Some(b"one")), (key(2), Some(b"other")), (key(3), Some(b"other"))]).await;
    put(&node, &[(key(2), None)]).await;
    let reader = begin(&node);
    let since = reader.read_timestamp();
    tokio::time::sleep(Duration::from_millis(1)).await;
    // 4: written since; 5: come and gone since.
    put(&node, &[(key(4), Some(b"other")), (key(5), Some(b"other"))]).await;
    put(&node, &[(key(5), None)]).await;
    let entries: Vec<(Key, Bytes)> = (0..7).map(|n| (key(n), Bytes::from_static(b"one"))).collect();
    // The answer is lost once, and the request repeated: it finds its own work.
    let lost = AtomicU32::new(0);
    host.set_fault_hook(Some(Box::new(move |_| match lost.fetch_add(1, Ordering::Relaxed) {
        0 => solo::Fault::AmbiguousApplied,
        _ => solo::Fault::None,
    })));
    assert_eq!(node.fill(since, &entries).await.unwrap(), [3, 4, 5]);
    let found = all(&mut begin(&node), b'u').await;
    let expected = [(0, "one"), (1, "one"), (2, "one"), (3, "other"), (4, "other"), (6, "one")];
    assert_eq!(found, expected.map(|(n, value)| (key(n), Bytes::from_static(value.as_bytes()))));
}
