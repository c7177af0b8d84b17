//! Counters: no number twice and later requests get later numbers, while leases move and are lost, ranges split, calls get lost or come twice, and transactions write the rows.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use meridian_clock::{Clock, Entropy, Rng, SimulatedClock, TaskGroup};
use meridian_replication::api::NodeId;
use meridian_storage::{Key, MemoryEngine};
use meridian_txn::api::*;
use meridian_txn::{Config, Kv, solo};
use parking_lot::Mutex;
use rand::Rng as _;

const RULE: CountRule = CountRule { start: 1, increment: 1, min: 1, max: i64::MAX, cycle: false };
const NOBODY: SessionId = SessionId::NONE;

fn key(n: usize) -> Key {
    Key::from(vec![0x10, b'a' + n as u8])
}

fn cluster(nodes: usize, seed: u64) -> (Arc<solo::Cluster>, Vec<Arc<Kv>>) {
    let members = (0..nodes)
        .map(|_| {
            let physical = Arc::new(SimulatedClock::new(tokio::time::Instant::now(), 1_750_000_000_000_000_000));
            (Clock::new(physical).unwrap(), TaskGroup::new())
        })
        .collect();
    solo::Cluster::start(Arc::new(MemoryEngine::new()), members, 3.min(nodes as u32), &Entropy::seeded(seed), Config::default())
}

async fn next(node: &Kv) -> i64 {
    node.count(NOBODY, &key(0), &RULE, 1).await.unwrap().unwrap().numbers.first
}

async fn row(node: &Kv, key: &Key) -> Option<CountState> {
    // Rows are written at the present, and time stands still here.
    tokio::time::sleep(Duration::from_millis(1)).await;
    let mut txn = node.begin(TxnOptions::default());
    let got = txn.get(vec![Get { key: key.clone(), columns: Columns::All, lock: None }]).await.unwrap();
    match &got[0] {
        Got::Value(Some(row)) => Some(CountState::decode(row).unwrap()),
        _ => None,
    }
}

async fn set_row(node: &Kv, key: &Key, state: CountState) -> Result<(), KvError> {
    let mut txn = node.begin(TxnOptions::default());
    txn.put(key.clone(), state.encode(), Expect::AsRead)?;
    txn.commit().await.map(|_| ())
}

#[tokio::test(start_paused = true)]
async fn planned_moves_and_restarts_leave_no_gap_and_lost_leases_a_small_one() {
    let (host, nodes) = cluster(3, 1);
    for round in 0..9 {
        assert_eq!(next(&nodes[round % 3]).await, round as i64 + 1);
        host.move_lease(host.ranges()[0], NodeId(round as u32 % 3 + 1)).await;
    }
    assert_eq!(nodes[0].standing(NOBODY, &key(0)).await.unwrap().state, Some(CountState { last: 9, called: true }));
    assert!(row(&nodes[0], &key(0)).await.unwrap().last > 9, "S1");
    // As a node does that stops.
    for node in &nodes {
        node.settle_counters().await;
    }
    assert_eq!(row(&nodes[0], &key(0)).await, Some(CountState { last: 9, called: true }));
    host.lose_lease(host.ranges()[0], NodeId(2), Duration::from_millis(5));
    assert_eq!(next(&nodes[0]).await, 10);
    host.lose_lease(host.ranges()[0], NodeId(3), Duration::from_millis(5));
    let after = next(&nodes[0]).await;
    assert!((11..=50).contains(&after), "{after}");
}

#[tokio::test(start_paused = true)]
async fn a_counter_that_is_not_used_says_exactly_where_it_stands() {
    let (_, nodes) = cluster(1, 2);
    assert_eq!(nodes[0].standing(NOBODY, &key(0)).await.unwrap(), Standing { state: None, ahead: 0 });
    assert_eq!(next(&nodes[0]).await, 1);
    assert_eq!(nodes[0].standing(NOBODY, &key(0)).await.unwrap().ahead, 32);
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!(row(&nodes[0], &key(0)).await, Some(CountState { last: 1, called: true }));
    assert_eq!(next(&nodes[0]).await, 2);
}

#[tokio::test(start_paused = true)]
async fn transactions_set_them() {
    let (_, nodes) = cluster(3, 3);
    assert_eq!(next(&nodes[0]).await, 1);
    set_row(&nodes[1], &key(0), CountState { last: 500, called: true }).await.unwrap();
    assert_eq!((next(&nodes[2]).await, next(&nodes[0]).await), (501, 502));
    set_row(&nodes[1], &key(0), CountState { last: 7, called: false }).await.unwrap();
    assert_eq!((next(&nodes[2]).await, next(&nodes[0]).await), (7, 8));
    // One that is rolled back changes nothing.
    let mut txn = nodes[0].begin(TxnOptions::default());
    txn.put(key(0), CountState { last: 900, called: true }.encode(), Expect::AsRead).unwrap();
    assert!(matches!(txn.status().own_write(&key(0)), Some(Some(_))) && txn.status().own_write(&key(1)).is_none());
    txn.rollback().await;
    assert_eq!(next(&nodes[1]).await, 9);
}

#[tokio::test(start_paused = true)]
async fn many_at_once_and_what_nobody_used() {
    let (_, nodes) = cluster(2, 4);
    let grant = nodes[1].count(NOBODY, &key(0), &RULE, 1000).await.unwrap().unwrap();
    assert_eq!(grant.numbers, Numbers { first: 1, count: 1000 });
    nodes[1].give_back(&key(0), &grant, 990).await;
    let grant = nodes[1].count(NOBODY, &key(0), &RULE, 10).await.unwrap().unwrap();
    assert_eq!(grant.numbers, Numbers { first: 11, count: 10 });
    assert_eq!(next(&nodes[0]).await, 21);
    nodes[1].give_back(&key(0), &grant, 5).await;
    assert_eq!(next(&nodes[0]).await, 22, "somebody has counted on");
    let small = CountRule { max: 24, ..RULE };
    assert_eq!(nodes[0].count(NOBODY, &key(0), &small, 10).await.unwrap().unwrap().numbers, Numbers { first: 23, count: 2 });
    assert!(nodes[0].count(NOBODY, &key(0), &small, 1).await.unwrap().is_none());
    let cycle = CountRule { cycle: true, ..small };
    assert_eq!(nodes[0].count(NOBODY, &key(0), &cycle, 1).await.unwrap().unwrap().numbers.first, 1);
}

/// Four nodes, of which the last holds no replica, and calls that take time.
async fn remote_gateway(seed: u64) -> (Arc<solo::Cluster>, Vec<Arc<Kv>>) {
    let (host, nodes) = cluster(4, seed);
    assert_eq!(next(&nodes[3]).await, 1);
    host.set_network(solo::NetworkFaults { delay_ms_max: 20, ..Default::default() });
    (host, nodes)
}

#[tokio::test(start_paused = true)]
async fn a_gateway_combines_unsent_requests_and_keeps_their_order() {
    let (_host, nodes) = remote_gateway(5).await;
    let (events, before) = (&AtomicU64::new(0), nodes[3].remote_requests());
    let client = async |node: &Kv| {
        let mut log = Vec::new();
        for _ in 0..10 {
            let begun = events.fetch_add(1, Ordering::Relaxed);
            let number = next(node).await;
            log.push(Taken { counter: 0, begun, ended: events.fetch_add(1, Ordering::Relaxed), first: number, last: number });
        }
        log
    };
    let log = futures::future::join_all((0..65).map(|n| client(&nodes[if n == 0 { 2 } else { 3 }]))).await.concat();
    assert_eq!(wrong(&log), None);
    assert_eq!(log.iter().map(|taken| taken.last).max(), Some(651), "no gap");
    let requests = nodes[3].remote_requests() - before;
    assert!(requests < 640 / 4, "{requests}");
}

#[tokio::test(start_paused = true)]
async fn a_combined_request_stops_at_the_end_of_the_counter() {
    let (_host, nodes) = remote_gateway(6).await;
    let (counter, small) = (key(0), CountRule { max: 21, ..RULE });
    let grants = futures::future::join_all((0..30).map(|_| nodes[3].count(NOBODY, &counter, &small, 1))).await;
    let mut numbers: Vec<i64> = grants.into_iter().filter_map(Result::unwrap).map(|grant| grant.numbers.first).collect();
    numbers.sort_unstable();
    assert_eq!(numbers, (2..=21).collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn callers_outlive_the_cancelled_sender_of_their_request() {
    let (_host, nodes) = remote_gateway(7).await;
    let call = |_| {
        let node = nodes[3].clone();
        tokio::spawn(async move { next(&node).await })
    };
    for millis in 1..40 {
        let mut calls: Vec<_> = (0..12).map(call).collect();
        tokio::time::sleep(Duration::from_millis(millis)).await;
        // Four calls go alone, and the fifth sends the request of the rest.
        calls.remove(4).abort();
        let numbers = tokio::time::timeout(Duration::from_millis(500), futures::future::try_join_all(calls)).await.unwrap().unwrap();
        assert_eq!(numbers.iter().collect::<std::collections::BTreeSet<_>>().len(), 11);
    }
}

/// Numbers that somebody got, and when.
#[derive(Clone, Copy, Debug)]
struct Taken {
    counter: usize,
    begun: u64,
    ended: u64,
    first: i64,
    last: i64,
}

/// What is wrong with a history.
fn wrong(log: &[Taken]) -> Option<String> {
    for (n, a) in log.iter().enumerate() {
        for b in log[n + 1..].iter().filter(|b| b.counter == a.counter) {
            if a.first <= b.last && b.first <= a.last {
                return Some(format!("given out twice: {a:?} {b:?}"));
            }
            if (a.ended < b.begun && a.last > b.first) || (b.ended < a.begun && b.last > a.first) {
                return Some(format!("out of order: {a:?} {b:?}"));
            }
        }
    }
    None
}

struct Client {
    node: Arc<Kv>,
    events: Arc<AtomicU64>,
    log: Arc<Mutex<Vec<Taken>>>,
    /// The counter that it sets by transactions: nobody else does. `None`: none, or nobody knows what became of the last one.
    sets: Option<usize>,
}

impl Client {
    fn event(&self) -> u64 {
        self.events.fetch_add(1, Ordering::SeqCst)
    }

    fn note(&self, counter: usize, begun: u64, first: i64, last: i64) {
        self.log.lock().push(Taken { counter, begun, ended: self.event(), first, last });
    }

    async fn run(mut self, rounds: usize, mut rng: Rng) {
        for _ in 0..rounds {
            let (counter, begun) = (rng.random_range(0..3), self.event());
            match rng.random_range(0..12) {
                0 => self.set(begun).await,
                1 => self.count_by_commit(counter, begun).await,
                _ => self.count(counter, begun, &mut rng).await,
            }
            tokio::time::sleep(Duration::from_micros(rng.random_range(0..3000))).await;
        }
    }

    async fn count(&self, counter: usize, begun: u64, rng: &mut Rng) {
        let wanted = if rng.random_bool(0.7) { 1 } else { rng.random_range(1..100) };
        let Ok(grant) = self.node.count(NOBODY, &key(counter), &RULE, wanted).await else { return };
        let grant = grant.expect("it has no end");
        let Numbers { first, count } = grant.numbers;
        let unused = if rng.random_bool(0.5) { rng.random_range(0..count) } else { 0 };
        self.note(counter, begun, first, first + (count - unused) as i64 - 1);
        if unused > 0 {
            self.node.give_back(&key(counter), &grant, unused).await;
        }
    }

    /// `setval`, forward.
    async fn set(&mut self, begun: u64) {
        let Some(counter) = self.sets else { return };
        let last = self.log.lock().iter().map(|taken| taken.last).max().unwrap_or(0) + 100_000;
        match set_row(&self.node, &key(counter), CountState { last, called: true }).await {
            Ok(()) => self.note(counter, begun, last, last),
            Err(KvError::Retry { .. } | KvError::Deadlock { .. }) => {}
            Err(_) => self.sets = None,
        }
    }

    /// As nodes do that know no counters.
    async fn count_by_commit(&self, counter: usize, begun: u64) {
        let mut txn = self.node.begin(TxnOptions::default());
        let lock = Some(Locking { strength: LockStrength::Update, wait: LockWait::Block(None) });
        for _ in 0..50 {
            let attempt = async {
                let got = txn.get(vec![Get { key: key(counter), columns: Columns::All, lock }]).await?;
                let state = match &got[0] {
                    Got::Value(Some(row)) => CountState::decode(row)?,
                    _ => CountState::fresh(&RULE),
                };
                let next = RULE.after(&RULE.numbers(state, 1).expect("it has no end"));
                txn.put(key(counter), next.encode(), Expect::AsRead)?;
                txn.commit().await.map(|_| next.last)
            };
            match attempt.await {
                Ok(number) => return self.note(counter, begun, number, number),
                Err(KvError::Retry { .. } | KvError::Deadlock { .. }) => txn.restart(),
                Err(_) => return,
            }
        }
    }
}

async fn history(seed: u64) {
    let (host, nodes) = cluster(4, seed);
    let entropy = Entropy::seeded(seed);
    host.set_apply_delay(Some(Duration::from_millis(4)));
    let die = Mutex::new(entropy.fork("faults").rng());
    host.set_fault_hook(Some(Box::new(move |_| match die.lock().random_range(0..100) {
        0 => solo::Fault::Refused,
        1 => solo::Fault::AmbiguousApplied,
        2 => solo::Fault::AmbiguousLost,
        _ => solo::Fault::None,
    })));
    host.set_network(solo::NetworkFaults { refused: 5, lost: 5, answer_lost: 10, twice: 20, delay_ms_max: 3, lost_arrive_after: None });
    let (events, log): (Arc<AtomicU64>, Arc<Mutex<Vec<Taken>>>) = Default::default();
    let clients = (0..8).map(|n| {
        let client = Client { node: nodes[n % 4].clone(), events: events.clone(), log: log.clone(), sets: (n < 2).then_some(n) };
        tokio::spawn(client.run(40, entropy.fork(&format!("client {n}")).rng()))
    });
    let clients: Vec<_> = clients.collect();
    let mut rng = entropy.fork("chaos").rng();
    for _ in 0..40 {
        tokio::time::sleep(Duration::from_millis(rng.random_range(1..15))).await;
        let ranges = host.ranges();
        let (range, to) = (ranges[rng.random_range(0..ranges.len())], NodeId(rng.random_range(1..=3)));
        match rng.random_range(0..6) {
            0 => host.lose_lease(range, to, Duration::from_millis(rng.random_range(1..10))),
            1..=3 => host.move_lease(range, to).await,
            4 => drop(tokio::time::timeout(Duration::from_secs(1), nodes[0].split_at(key(rng.random_range(0..3)))).await),
            _ => nodes[to.0 as usize - 1].settle_counters().await,
        }
    }
    for client in clients {
        tokio::time::timeout(Duration::from_secs(600), client).await.unwrap_or_else(|_| panic!("seed {seed}: a client hangs")).unwrap();
    }
    let log = log.lock().clone();
    assert!(log.len() > 200, "seed {seed}: {}", log.len());
    if let Some(wrong) = wrong(&log) {
        panic!("seed {seed}: {wrong}");
    }
}

#[test]
fn no_number_twice_and_all_in_order() {
    let (from, count) = match std::env::var("SEED") {
        Ok(seed) => (seed.parse().unwrap(), 1),
        Err(_) => (0, std::env::var("SEEDS").map_or(20, |n| n.parse().unwrap())),
    };
    for seed in from..from + count {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        runtime.block_on(history(seed));
    }
}
