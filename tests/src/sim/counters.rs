//! Counters under faults: clients take numbers from counters that leaseholders keep in memory, while those die, stop, move and split.
//!
//! Whatever happens, no number is given out twice (S1), and who asks when another has his answer gets a later one (S2), from whichever gateway. Some numbers are taken in
//! batches and partly given back (S5); some by commits that read and write the counter's row, as nodes of older releases do, and now and then a transaction sets the row
//! far ahead (S3). The rows lie behind those of the other workloads, so that these do not see them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use meridian_clock::{Entropy, Rng, Timestamp};
use meridian_storage::Key;
use meridian_txn::Kv;
use meridian_txn::api::{Columns, CountRule, CountState, Expect, Get, Got, KvError, Numbers, SessionId, TxnOptions};
use parking_lot::Mutex;
use rand::Rng as _;
use tokio::time::sleep;

use super::cluster::Cluster;
use super::session::FOR_UPDATE;
use super::signal::Watcher;

/// Counters.
const COUNTERS: usize = 3;
/// How far ahead a transaction sets one.
const JUMP: i64 = 1_000_000;
/// Attempts of a transaction before its client turns to something else.
const ATTEMPTS_MAX: usize = 8;

const RULE: CountRule = CountRule { start: 1, increment: 1, min: 1, max: i64::MAX, cycle: false };

fn key(counter: usize) -> Key {
    Key::from(format!("\x11count/{counter}"))
}

/// Numbers that a client got: the events of question and answer, and the first and the last.
#[derive(Clone, Copy, Debug)]
struct Taken {
    gateway: usize,
    asked: u64,
    answered: u64,
    first: i64,
    last: i64,
    /// The gateway's clock lied meanwhile, so that nothing is promised about the order.
    lied: bool,
}

/// All numbers of a run, by counter.
pub struct Counters {
    cluster: Arc<Cluster>,
    events: AtomicU64,
    taken: Mutex<BTreeMap<usize, Vec<Taken>>>,
}

/// A question on its way.
#[derive(Clone, Copy)]
struct Asked {
    counter: usize,
    gateway: usize,
    event: u64,
    at: Timestamp,
}

impl Counters {
    /// None taken yet.
    pub fn new(cluster: &Arc<Cluster>) -> Arc<Self> {
        Arc::new(Counters { cluster: cluster.clone(), events: AtomicU64::new(0), taken: Mutex::default() })
    }

    /// One client for each gateway, or so many that their requests are combined.
    pub fn clients(&self) -> usize {
        self.cluster.plan.nodes * if self.cluster.plan.overrides.large_cluster { 4 } else { 1 }
    }

    /// Takes numbers at a gateway until `stop`.
    pub async fn run(self: Arc<Self>, client: usize, mut stop: Watcher<bool>) {
        let plan = &self.cluster.plan;
        let gateway = client % plan.nodes;
        let mut rng = Entropy::seeded(plan.seed).fork(&format!("counters {client}")).rng();
        let mut up = self.cluster.up(gateway);
        // One gateway sets each counter, and only while it knows what became of the last time.
        let mut sets = client == gateway && gateway < COUNTERS;
        while !stop.get() {
            let Some(kv) = up.take() else {
                tokio::select! { biased; _ = stop.changed() => {}, _ = up.changed() => {} }
                continue;
            };
            let counter = rng.random_range(0..COUNTERS);
            let asked = self.ask(counter, gateway);
            let die = rng.random_range(0..100);
            let act = async {
                match die {
                    0 => drop(kv.split_at(key(counter)).await),
                    1..4 if sets => sets = self.set(&kv, self.ask(gateway, gateway)).await,
                    4..12 => self.count_by_commit(&kv, asked).await,
                    _ => self.count(&kv, asked, &mut rng).await,
                }
            };
            tokio::select! {
                biased;
                // What was being set may be set or not.
                _ = up.changed() => sets = false,
                () = act => {}
            }
            sleep(plan.think.mul_f64(rng.random_range(0.0..0.5))).await;
        }
    }

    fn ask(&self, counter: usize, gateway: usize) -> Asked {
        Asked { counter, gateway, event: self.events.fetch_add(1, Ordering::Relaxed), at: (self.cluster.notes.truth)() }
    }

    fn note(&self, Asked { counter, gateway, event, at }: Asked, first: i64, last: i64) {
        let answered = self.events.fetch_add(1, Ordering::Relaxed);
        let lied = self.cluster.notes.has_lied(gateway, at);
        self.taken.lock().entry(counter).or_default().push(Taken { gateway, asked: event, answered, first, last, lied });
    }

    async fn count(&self, kv: &Kv, asked: Asked, rng: &mut Rng) {
        let (wanted, key) = (if rng.random_bool(0.7) { 1 } else { rng.random_range(1..200) }, key(asked.counter));
        let Ok(Some(grant)) = kv.count(SessionId::NONE, &key, &RULE, wanted).await else { return };
        let Numbers { first, count } = grant.numbers;
        let unused = if rng.random_bool(0.5) { rng.random_range(0..count) } else { 0 };
        self.note(asked, first, first + (count - unused) as i64 - 1);
        if unused > 0 {
            kv.give_back(&key, &grant, unused).await;
        }
    }

    /// Answers whether it is known what became of it.
    async fn set(&self, kv: &Kv, asked: Asked) -> bool {
        let highest = self.taken.lock().values().flatten().map(|taken| taken.last).max();
        let last = highest.unwrap_or(0) + JUMP;
        let mut txn = kv.begin(TxnOptions::default());
        let put = txn.put(key(asked.counter), CountState { last, called: true }.encode(), Expect::AsRead);
        if put.is_err() {
            return true;
        }
        match txn.commit().await {
            Ok(_) => self.note(asked, last, last),
            Err(KvError::Retry { .. } | KvError::Deadlock { .. }) => {}
            Err(_) => return false,
        }
        true
    }

    async fn count_by_commit(&self, kv: &Kv, asked: Asked) {
        let mut txn = kv.begin(TxnOptions::default());
        for _ in 0..ATTEMPTS_MAX {
            let attempt = async {
                let got = txn.get(vec![Get { key: key(asked.counter), columns: Columns::All, lock: FOR_UPDATE }]).await?;
                let state = match got.first() {
                    Some(Got::Value(Some(row))) => CountState::decode(row)?,
                    _ => CountState::fresh(&RULE),
                };
                let numbers = RULE.numbers(state, 1).ok_or_else(|| KvError::Internal("a counter without end has ended".into()))?;
                txn.put(key(asked.counter), RULE.after(&numbers).encode(), Expect::AsRead)?;
                txn.commit().await.map(|_| numbers.first)
            };
            match attempt.await {
                Ok(number) => return self.note(asked, number, number),
                Err(KvError::Retry { .. } | KvError::Deadlock { .. }) => txn.restart(),
                Err(_) => return,
            }
        }
    }

    /// What is wrong with the numbers.
    pub fn check(&self) -> Vec<String> {
        let mut wrong = Vec::new();
        for (counter, taken) in &*self.taken.lock() {
            tracing::info!(counter, times = taken.len(), "numbers were taken");
            wrong.extend(twice(taken).map(|what| format!("counter {counter} gave out a number twice: {what}")));
            wrong.extend(out_of_order(taken).map(|what| format!("counter {counter} went back: {what}")));
        }
        wrong
    }
}

/// Two that got the same number.
fn twice(taken: &[Taken]) -> Option<String> {
    let mut sorted: Vec<&Taken> = taken.iter().collect();
    sorted.sort_by_key(|taken| taken.first);
    sorted.windows(2).find(|pair| pair[0].last >= pair[1].first).map(|pair| format!("{:?} and {:?}", pair[0], pair[1]))
}

/// One that had its answer when another asked, who got an earlier number.
fn out_of_order(taken: &[Taken]) -> Option<String> {
    let mut by_answer: Vec<&Taken> = taken.iter().filter(|taken| !taken.lied).collect();
    let mut by_question = by_answer.clone();
    by_answer.sort_by_key(|taken| taken.answered);
    by_question.sort_by_key(|taken| taken.asked);
    let (mut answered, mut highest) = (by_answer.into_iter().peekable(), None::<&Taken>);
    for next in by_question {
        while let Some(before) = answered.next_if(|before| before.answered < next.asked) {
            highest = highest.into_iter().chain([before]).max_by_key(|taken| taken.last);
        }
        if let Some(before) = highest.filter(|before| before.last > next.first) {
            return Some(format!("at gateway {} {before:?}, then at gateway {} {next:?}", before.gateway, next.gateway));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn taken(asked: u64, answered: u64, first: i64, last: i64) -> Taken {
        Taken { gateway: 0, asked, answered, first, last, lied: false }
    }

    #[test]
    fn what_is_wrong_is_found() {
        let fine = [taken(1, 4, 1, 1), taken(2, 3, 2, 5), taken(5, 6, 10, 10)];
        assert_eq!((twice(&fine), out_of_order(&fine)), (None, None), "those at the same time may get theirs in any order");
        assert!(twice(&[taken(1, 2, 1, 5), taken(3, 4, 5, 6)]).is_some());
        let back = [taken(1, 2, 7, 7), taken(3, 4, 6, 6)];
        assert!(twice(&back).is_none() && out_of_order(&back).is_some());
        let excused = [back[0], Taken { lied: true, ..back[1] }];
        assert!(out_of_order(&excused).is_none());
    }
}
