//! What must hold at the commit although the level of isolation does not ask for it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::{Clock, Entropy, SimulatedClock, TaskGroup};
use meridian_storage::memory::MemoryEngine;
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};
use meridian_txn::api::*;
use meridian_txn::{KvRead as _, Txn, solo};
use tokio::time::{Instant, sleep};

fn parent() -> Key {
    Key::from_static(b"p")
}

async fn children(txn: &mut Box<Txn>, validation: Validation) -> usize {
    let scan = Scan {
        span: Span::new("c", "d"),
        direction: Direction::Forward,
        columns: Columns::Existence,
        limit_rows: 1,
        limit_bytes: 0,
        program: None,
        lock: None,
    };
    txn.reader(ReadOptions::with_validation(validation)).scan(scan).await.unwrap().rows.len()
}

/// A parent is deleted after a look for its children; meanwhile a child comes, whose writer has looked for the parent and not locked it.
#[tokio::test(start_paused = true)]
async fn no_child_comes_where_none_was_seen() {
    for (isolation, insists, refused) in [
        (Isolation::ReadCommitted, false, false),
        (Isolation::ReadCommitted, true, true),
        (Isolation::RepeatableRead, true, true),
        (Isolation::Serializable, false, true),
    ] {
        let clock = Clock::new(Arc::new(SimulatedClock::new(Instant::now(), 1_750_000_000_000_000_000))).unwrap();
        let node = solo::start(Arc::new(MemoryEngine::new()), clock, &Entropy::seeded(3), TaskGroup::new());
        let mut txn = node.begin(TxnOptions::default());
        txn.put(parent(), Bytes::new(), Expect::Absent).unwrap();
        txn.commit().await.unwrap();
        let mut deleting = node.begin(TxnOptions { isolation, ..TxnOptions::default() });
        deleting.begin_statement();
        assert_eq!(children(&mut deleting, if insists { Validation::Always } else { Validation::ByIsolation }).await, 0);
        deleting.delete(parent()).unwrap();
        sleep(Duration::from_millis(5)).await;
        let mut adding = node.begin(TxnOptions::default());
        let got = adding.get(vec![Get { key: parent(), columns: Columns::Existence, lock: None }]).await.unwrap();
        assert!(matches!(got[..], [Got::Value(Some(_))]));
        adding.put(Key::from_static(b"c1"), Bytes::new(), Expect::Absent).unwrap();
        adding.commit().await.unwrap();
        // The next statement does not make it forget.
        deleting.begin_statement();
        let outcome = deleting.commit().await;
        assert_eq!(outcome.is_err(), refused, "{isolation:?}, {insists}: {outcome:?}");
    }
}
