//! Transactions that spill their writes and locks: they behave as if all of it were in memory, for themselves and for others (W1 to W5).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::{Clock, Entropy, Rng, SimulatedClock, TaskGroup};
use meridian_replication::api::NodeId;
use meridian_storage::memory::MemoryEngine;
use meridian_storage::mvcc::{self, Direction};
use meridian_storage::{Key, Reader as _, Space, Span};
use meridian_txn::api::*;
use meridian_txn::{Config, Kv, Txn, solo};
use rand::Rng as _;
use tokio::time::sleep;

const KEYS: u8 = 24;

type Rows = BTreeMap<Key, Bytes>;

/// Two indexes, with half of the keys each.
pub(crate) fn key(n: u8) -> Key {
    Key::from(vec![0x10, 0, 0, 0, 9, 0, 0, 0, 1 + n / (KEYS / 2), n])
}

fn table() -> Span {
    Span::prefix("\x10")
}

fn lock(strength: LockStrength, wait: LockWait) -> Option<Locking> {
    Some(Locking { strength, wait })
}

pub(crate) const FOR_UPDATE: Option<Locking> = Some(Locking { strength: LockStrength::Update, wait: LockWait::Block(None) });

pub(crate) struct Store {
    pub host: Arc<solo::Cluster>,
    pub nodes: Vec<Arc<Kv>>,
    pub engine: Arc<MemoryEngine>,
}

impl Store {
    /// Node 1 leads the first keys, node 2 the others, node 3 none. Each key has the value `old`.
    pub async fn new(seed: u64, proposal_bytes_max: usize) -> Self {
        let clock = || Clock::new(Arc::new(SimulatedClock::new(tokio::time::Instant::now(), 1_750_000_000_000_000_000))).unwrap();
        let (engine, config) = (Arc::new(MemoryEngine::new()), Config { proposal_bytes_max, ..Config::default() });
        let members = (0..3).map(|_| (clock(), TaskGroup::new())).collect();
        let (host, nodes) = solo::Cluster::start(engine.clone(), members, 3, &Entropy::seeded(seed), config);
        nodes[0].split_at(key(8)).await.unwrap();
        let ranges = host.ranges();
        for range in &ranges {
            host.move_lease(*range, NodeId(1)).await;
        }
        host.move_lease(*ranges.last().unwrap(), NodeId(2)).await;
        let store = Store { host, nodes, engine };
        let mut txn = store.begin(0);
        (0..KEYS).for_each(|n| txn.put(key(n), "old".into(), Expect::AsRead).unwrap());
        txn.commit().await.unwrap();
        sleep(Duration::from_secs(1)).await;
        store
    }

    pub fn begin(&self, node: usize) -> Box<Txn> {
        self.begin_at(node, Isolation::Serializable)
    }

    fn begin_at(&self, node: usize, isolation: Isolation) -> Box<Txn> {
        let mut txn = self.nodes[node].begin(TxnOptions { isolation, ..TxnOptions::default() });
        txn.begin_statement();
        txn
    }

    pub fn intents(&self) -> usize {
        let mut count = 0;
        mvcc::intents(&*self.engine, &table(), &mut |_, _| {
            count += 1;
            true
        })
        .unwrap();
        count
    }

    /// Entries of the lock space that are no records: intents and their histories.
    fn lock_entries(&self) -> usize {
        let (mut cursor, mut count) = (self.engine.cursor(Space::Lock, &[0x10], &[0x11]).unwrap(), 0);
        cursor.seek_to_first();
        while cursor.valid() {
            count += 1;
            cursor.next();
        }
        mvcc::records(&*self.engine, &table(), &mut |_, _, _| {
            count -= 1;
            true
        })
        .unwrap();
        count
    }

    pub async fn rows(&self) -> Rows {
        scan(&mut self.begin(1), table(), Direction::Forward, 0, None).await.unwrap().into_iter().collect()
    }
}

pub(crate) async fn get(txn: &mut Txn, n: u8, lock: Option<Locking>) -> Result<Got, KvError> {
    Ok(txn.get(vec![Get { key: key(n), columns: Columns::All, lock }]).await?.remove(0))
}

pub(crate) async fn scan(
    txn: &mut Txn,
    span: Span,
    direction: Direction,
    limit_rows: u64,
    lock: Option<Locking>,
) -> Result<Vec<(Key, Bytes)>, KvError> {
    let (mut rows, mut left) = (Vec::new(), Some(span));
    while let Some(span) = left {
        let page = txn.scan(Scan { span, direction, columns: Columns::All, limit_rows, limit_bytes: 0, program: None, lock }).await?;
        assert!(limit_rows == 0 || page.rows.len() as u64 <= limit_rows);
        rows.extend(page.rows);
        left = page.resume;
    }
    Ok(rows)
}

/// Locks and writes rows, and waits until they are spilled.
pub(crate) async fn update(txn: &mut Txn, rows: impl IntoIterator<Item = u8>, strength: LockStrength) {
    for n in rows {
        get(txn, n, lock(strength, LockWait::Block(None))).await.unwrap();
        txn.put(key(n), "new".into(), Expect::AsRead).unwrap();
    }
    spill(txn).await;
}

async fn spill(txn: &mut Txn) {
    txn.bulk_writes().spill().await.unwrap();
    txn.bulk_writes().flush_intents().await.unwrap();
}

pub(crate) fn value(text: &'static str) -> Result<Got, KvError> {
    Ok(Got::Value(Some(text.into())))
}

/// What a transaction must see: now, in its statement, in the views that it has taken, and at its savepoints.
#[derive(Default)]
struct Expected {
    now: Rows,
    statement: Rows,
    views: Vec<(View, Rows)>,
    savepoints: Vec<(Savepoint, Rows, usize)>,
}

async fn check_read(txn: &mut Txn, expected: &Rows, lock: Option<Locking>, rng: &mut Rng) -> Result<(), KvError> {
    let (first, last) = (rng.random_range(0..KEYS), rng.random_range(0..KEYS));
    if rng.random_bool(0.5) {
        assert_eq!(get(txn, first, lock).await?, Got::Value(expected.get(&key(first)).cloned()), "key {first}");
        return Ok(());
    }
    let span = Span::new(key(first.min(last)), key(first.max(last)));
    let direction = if rng.random_bool(0.5) { Direction::Forward } else { Direction::Reverse };
    let mut wanted: Vec<_> = expected.iter().filter(|(key, _)| span.contains(key)).map(|(k, v)| (k.clone(), v.clone())).collect();
    if direction == Direction::Reverse {
        wanted.reverse();
    }
    assert_eq!(scan(txn, span, direction, rng.random_range(0..4), lock).await?, wanted);
    Ok(())
}

async fn random_step(txn: &mut Txn, expected: &mut Expected, rng: &mut Rng) -> Result<(), KvError> {
    match rng.random_range(0..20) {
        0..7 => {
            let (n, value) = (rng.random_range(0..KEYS), rng.random_bool(0.7).then(|| Bytes::from(rng.random::<u32>().to_string())));
            if rng.random_bool(0.7) {
                get(txn, n, FOR_UPDATE).await?;
            }
            txn.write(key(n), value.clone(), Expect::AsRead)?;
            expected.now.remove(&key(n));
            expected.now.extend(value.map(|value| (key(n), value)));
        }
        7..10 => check_read(txn, &expected.statement, None, rng).await?,
        10..12 => check_read(txn, &expected.now, FOR_UPDATE, rng).await?,
        12..15 => {
            txn.begin_statement();
            expected.statement = expected.now.clone();
            expected.views.push((txn.view(), expected.now.clone()));
        }
        15..17 if !expected.views.is_empty() => {
            let ((view, rows), present) = (&expected.views[rng.random_range(0..expected.views.len())], txn.view());
            txn.snapshot().restore(*view);
            check_read(txn, rows, None, rng).await?;
            txn.snapshot().restore(present);
        }
        17 => expected.savepoints.push((txn.savepoint(), expected.now.clone(), expected.views.len())),
        18 if !expected.savepoints.is_empty() => {
            expected.savepoints.truncate(1 + rng.random_range(0..expected.savepoints.len()));
            let (savepoint, rows, views) = expected.savepoints.last().unwrap();
            txn.rollback_to(*savepoint)?;
            txn.begin_statement();
            expected.views.truncate(*views);
            (expected.now, expected.statement) = (rows.clone(), rows.clone());
        }
        _ => txn.bulk_writes().spill().await?,
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn random_statements_views_and_savepoints_see_what_a_buffer_would_show() {
    let mut commits = 0;
    for seed in 0..60 {
        let (store, mut rng) = (Store::new(seed, seed as usize % 4 * 40).await, Entropy::seeded(seed).fork("steps").rng());
        let lost_arrive_after = Some(Duration::from_millis(rng.random_range(1..400)));
        store.host.set_network(solo::NetworkFaults {
            refused: 5,
            lost: 20,
            answer_lost: 20,
            twice: 40,
            delay_ms_max: 3,
            lost_arrive_after,
        });
        let mut committed = store.rows().await;
        for level in [Isolation::Serializable, Isolation::RepeatableRead, Isolation::ReadCommitted] {
            let mut txn = store.begin_at(2, level);
            let mut expected = Expected { now: committed.clone(), statement: committed.clone(), ..Expected::default() };
            for _ in 0..150 {
                random_step(&mut txn, &mut expected, &mut rng).await.unwrap();
            }
            assert!(store.intents() > 0 && store.rows().await == committed, "seed {seed}");
            if rng.random_bool(0.8) {
                match txn.commit().await {
                    Ok(_) => (committed, commits) = (expected.now, commits + 1),
                    // A late copy of a request has released a lock that was taken again.
                    Err(error) => assert!(matches!(error, KvError::Retry { cause: RetryCause::LockLost, .. }), "{error}"),
                }
            }
            drop(txn);
            assert_eq!(store.rows().await, committed, "seed {seed}");
            sleep(Duration::from_secs(45)).await;
            assert_eq!((store.rows().await, store.lock_entries()), (committed.clone(), 0), "seed {seed}");
        }
    }
    assert!(commits > 120, "{commits}");
}

#[tokio::test(start_paused = true)]
async fn a_long_history_of_one_key_is_read_and_removed() {
    let store = Store::new(1, 1 << 18).await;
    let (mut txn, mut views) = (store.begin(2), Vec::new());
    let of = |n: usize| Bytes::from(format!("{n:01000}"));
    for n in 0..3000 {
        txn.put(key(3), of(n), Expect::AsRead).unwrap();
        txn.begin_statement();
        views.push(txn.view());
        txn.bulk_writes().spill().await.unwrap();
    }
    for n in [0, 700, 1999, 2999] {
        txn.snapshot().restore(views[n]);
        assert_eq!(get(&mut txn, 3, None).await.unwrap(), Got::Value(Some(of(n))));
    }
    assert!(store.lock_entries() > 1000);
    assert_eq!(scan(&mut store.begin(0), table(), Direction::Reverse, 0, None).await.unwrap().len(), usize::from(KEYS));
    txn.commit().await.unwrap();
    sleep(Duration::from_secs(1)).await;
    assert_eq!((store.rows().await[&key(3)].clone(), store.lock_entries()), (of(2999), 0));
}

#[tokio::test(start_paused = true)]
async fn intents_keep_others_out_like_the_locks_that_they_replace() {
    let store = Store::new(1, 0).await;
    let mut txn = store.begin(2);
    update(&mut txn, [1], LockStrength::NoKeyUpdate).await;
    update(&mut txn, [2], LockStrength::Update).await;
    get(&mut txn, 3, lock(LockStrength::Share, LockWait::NoWait)).await.unwrap();
    spill(&mut txn).await;
    assert_eq!((store.intents(), store.nodes[0].locks().await.len()), (3, 0));
    use LockStrength::*;
    for (n, granted) in [(1, &[KeyShare][..]), (2, &[]), (3, &[KeyShare, Share]), (4, &[KeyShare, Share, NoKeyUpdate, Update])] {
        for strength in [KeyShare, Share, NoKeyUpdate, Update] {
            let mut other = store.begin(1);
            let refusals = [
                (LockWait::NoWait, Err(KvError::LockNotAvailable { key: key(n) })),
                (LockWait::SkipLocked, Ok(Got::Skipped)),
                (LockWait::Block(Some(Duration::from_millis(50))), Err(KvError::LockTimeout { key: key(n) })),
            ];
            for (wait, refusal) in refusals {
                let expected = if granted.contains(&strength) { value("old") } else { refusal };
                let scanned = scan(&mut other, Span::point(key(n)), Direction::Forward, 0, lock(strength, wait)).await;
                let scanned = scanned.map(|mut rows| rows.pop().map_or(Got::Skipped, |(_, value)| Got::Value(Some(value))));
                assert_eq!(
                    (get(&mut other, n, lock(strength, wait)).await, scanned),
                    (expected.clone(), expected),
                    "{n} {strength:?} {wait:?}"
                );
            }
            other.rollback().await;
            sleep(Duration::from_millis(10)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_locking_scan_passes_rows_that_a_running_transaction_has_inserted() {
    let store = Store::new(1, 0).await;
    let mut txn = store.begin(2);
    txn.put(key(KEYS), "new".into(), Expect::AsRead).unwrap();
    spill(&mut txn).await;
    assert_eq!(store.intents(), 1);
    for (direction, limit) in [(Direction::Forward, 0), (Direction::Forward, 5), (Direction::Reverse, 0)] {
        let mut other = store.begin(1);
        let wait = LockWait::Block(Some(Duration::from_secs(1)));
        let rows = scan(&mut other, table(), direction, limit, lock(LockStrength::Update, wait)).await;
        assert_eq!(rows.map(|rows| rows.len()), Ok(usize::from(KEYS)));
        other.commit().await.unwrap();
    }
    txn.commit().await.unwrap();
    assert_eq!(store.rows().await.len(), usize::from(KEYS) + 1);
}

#[tokio::test(start_paused = true)]
async fn a_foreign_key_check_does_not_wait_for_a_loaded_row() {
    let store = Store::new(1, 0).await;
    let mut txn = store.begin(2);
    txn.bulk_writes().write_intents(vec![(key(KEYS), "new".into())]).await.unwrap();
    txn.bulk_writes().flush_intents().await.unwrap();
    let mut other = store.begin(1);
    assert_eq!(get(&mut other, KEYS, lock(LockStrength::KeyShare, LockWait::NoWait)).await, Ok(Got::Value(None)));
}

#[tokio::test(start_paused = true)]
async fn a_waiter_does_not_keep_the_owner_from_locking_its_row_again() {
    let store = Store::new(1, 100).await;
    let (mut txn, mut waiter) = (store.begin(2), store.begin_at(1, Isolation::ReadCommitted));
    get(&mut txn, 1, lock(LockStrength::NoKeyUpdate, LockWait::NoWait)).await.unwrap();
    let owner = async {
        sleep(Duration::from_millis(20)).await;
        update(&mut txn, 1..20, LockStrength::NoKeyUpdate).await;
        sleep(Duration::from_secs(1)).await;
        assert_eq!(get(&mut txn, 1, FOR_UPDATE).await, value("new"));
        txn.commit().await.unwrap();
    };
    assert_eq!(tokio::join!(get(&mut waiter, 1, FOR_UPDATE), owner).0, value("new"));
}

#[tokio::test(start_paused = true)]
async fn a_write_after_a_spilled_lock_lies_above_the_commit() {
    let store = Store::new(1, 0).await;
    let (mut writer, mut txn) = (store.begin(1), store.begin(2));
    get(&mut txn, 1, FOR_UPDATE).await.unwrap();
    spill(&mut txn).await;
    sleep(Duration::from_millis(100)).await;
    get(&mut store.begin(0), 9, None).await.unwrap();
    update(&mut txn, [9], LockStrength::Update).await;
    let at = txn.commit().await.unwrap();
    writer.put(key(1), "later".into(), Expect::AsRead).unwrap();
    assert!(writer.commit().await.unwrap() > at);
}

#[tokio::test(start_paused = true)]
async fn readers_do_not_resolve_and_the_sweep_does() {
    for commits in [true, false] {
        let store = Store::new(1, 0).await;
        let mut txn = store.begin(2);
        update(&mut txn, [0], LockStrength::Update).await;
        update(&mut txn, 12..KEYS, LockStrength::Update).await;
        // The record is on node 1. The gateway dies before it has resolved anything on node 2.
        store.host.set_cut(Some((NodeId(3), NodeId(2))));
        if commits {
            txn.commit().await.unwrap();
        }
        store.host.kill(NodeId(3), Duration::ZERO);
        let expected = if commits { "new" } else { "old" };
        let has_all = async || store.rows().await.range(key(12)..).filter(|(_, value)| *value == expected).count() == 12;
        assert!(has_all().await && get(&mut store.begin(0), 20, None).await == value(expected));
        let intents = store.intents();
        assert!(intents >= 12);
        if commits {
            get(&mut store.begin(0), 15, FOR_UPDATE).await.unwrap();
            assert_eq!(store.intents(), intents - 1, "a writer resolves its own key only");
        }
        sleep(Duration::from_secs(40)).await;
        assert!(has_all().await && store.intents() == 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_transaction_that_others_have_aborted_does_not_read_around_its_writes() {
    let store = Store::new(1, 0).await;
    let mut txn = store.begin(2);
    update(&mut txn, [1, 20], LockStrength::Update).await;
    store.host.set_network(solo::NetworkFaults { lost: 1000, ..Default::default() });
    assert_eq!(get(&mut store.begin(0), 1, FOR_UPDATE).await, value("old"));
    store.host.set_network(solo::NetworkFaults::default());
    txn.begin_statement();
    assert!(matches!(get(&mut txn, 1, None).await, Err(KvError::Retry { cause: RetryCause::TakenForDead, .. })));
}

#[tokio::test(start_paused = true)]
async fn readers_cannot_push_a_slow_commit_for_ever() {
    let store = Store::new(1, 0).await;
    let mut txn = store.begin(2);
    scan(&mut txn, table(), Direction::Forward, 0, None).await.unwrap();
    update(&mut txn, 0..4, LockStrength::Update).await;
    // Only the gateway's requests travel, and each takes longer than any push reaches.
    store.host.set_network(solo::NetworkFaults { delay_ms_max: 2000, ..Default::default() });
    let reader = async {
        loop {
            get(&mut store.begin(0), 1, None).await.unwrap();
            sleep(Duration::from_millis(5)).await;
        }
    };
    let before = txn.status().stats().validations;
    tokio::select! {
        biased;
        committed = txn.commit() => drop(committed.unwrap()),
        () = reader => {}
    }
    assert!(txn.status().stats().validations - before <= 2);
}

/// C12. Nothing else moves the commit: no reader has met its intents, and it has no write left to spill.
#[tokio::test(start_paused = true)]
async fn an_old_transaction_commits_above_the_closed_timestamp_of_its_record() {
    let store = Store::new(1, 0).await;
    let mut old = store.begin(2);
    update(&mut old, [10, 11], LockStrength::Update).await;
    sleep(Duration::from_secs(20)).await;
    let mut other = store.begin(0);
    other.put(key(1), "new".into(), Expect::AsRead).unwrap();
    let closed = other.commit().await.unwrap().minus(Duration::from_secs(4));
    assert!(old.commit().await.unwrap() > closed);
}
