//! No intent and no transaction record names a confined key, if the transaction also writes elsewhere.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::controls::{Control, switch_off};
use meridian_clock::{Clock, Entropy, SimulatedClock, TaskGroup};
use meridian_storage::{Key, MemoryEngine, Reader, Space, Span};
use meridian_txn::api::*;
use meridian_txn::{Config, solo};

const SECRET: &str = "Fernandez";

fn key(name: &str) -> Key {
    Key::from(format!("\x10{name}"))
}

fn has_secret_in_a_value(engine: &MemoryEngine) -> bool {
    Space::ALL.into_iter().any(|space| {
        let mut cursor = engine.cursor(space, &[], &[0xff; 16]).unwrap();
        cursor.seek_to_first();
        while cursor.valid() && !cursor.value().windows(SECRET.len()).any(|part| part == SECRET.as_bytes()) {
            cursor.next();
        }
        cursor.valid()
    })
}

/// Commits the secret key together with `other`, and tells whether a stored value has named it meanwhile.
async fn is_copied(other: &str) -> bool {
    let clock = Clock::new(Arc::new(SimulatedClock::new(tokio::time::Instant::now(), 1_750_000_000_000_000_000))).unwrap();
    let engine = Arc::new(MemoryEngine::new());
    let (node, cluster) = solo::start_with_host(engine.clone(), clock, &Entropy::seeded(7), TaskGroup::new(), Config::default());
    cluster.set_confined([Span::new(key("e"), key("f")), Span::new(key("u"), key("v"))]);
    for at in ["e", "f", "u", "v"] {
        node.split_at(key(at)).await.unwrap();
    }
    let copied = Arc::new(AtomicBool::new(false));
    let seen = copied.clone();
    cluster.set_fault_hook(Some(Box::new(move |_| {
        seen.fetch_or(has_secret_in_a_value(&engine), Ordering::SeqCst);
        solo::Fault::None
    })));

    let keys = [key(&format!("e/{SECRET}")), key(other)];
    let mut txn = node.begin(TxnOptions::default());
    txn.begin_statement();
    for key in &keys {
        txn.put(key.clone(), Bytes::from_static(b"row"), Expect::AsRead).unwrap();
    }
    txn.commit().await.unwrap();
    tokio::time::sleep(Duration::from_secs(5)).await;

    let mut txn = node.begin(TxnOptions::default());
    txn.begin_statement();
    let got = txn.get(keys.into_iter().map(|key| Get { key, columns: Columns::All, lock: None }).collect()).await.unwrap();
    assert!(got.iter().all(|got| *got == Got::Value(Some(Bytes::from_static(b"row")))), "{got:?}");
    copied.load(Ordering::SeqCst)
}

#[tokio::test(start_paused = true)]
async fn a_commit_copies_no_confined_key() {
    for other in ["a/below", "z/above", "u/another region"] {
        assert!(!is_copied(other).await, "{other}");
        let _off = switch_off(&[Control::DetachedAnchors]);
        assert!(is_copied(other).await, "{other}");
    }
}
