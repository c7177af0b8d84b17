//! `local_reads = auto`: chooses the spans that close timestamps ahead.
//!
//! The leaseholder of the stored choices collects the counts of all nodes every two seconds (`read_counts`). Each span has a *balance*: the round trips
//! of its remote reads, less the leads of its commits. The span closes ahead while that is positive, and not while its transactions conflict often.
//!
//! A span is what one span config covers: a table, or one region's part of an index. Ranges split where the choice differs. The choices are rows, so they
//! survive restarts and lease moves, and nothing changes while a span is not used.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_replication::api::SystemKv as _;
use meridian_replication::span_config::{LocalReads, chosen_key, chosen_rows};
use meridian_storage::Key;
use tokio::time::{Instant, sleep};

use crate::api::{Expect, KvError, TxnOptions};
use crate::kv::Kv;
use crate::read_counts::ReadCounts;
use crate::system::System;

const PERIOD: Duration = Duration::from_secs(2);
/// The balance stays within so many seconds of zero, so that a change of the load shows quickly.
const BALANCE_MAX: f64 = 2.0;
/// A balance nearer to zero changes no choice.
const BALANCE_MIN: f64 = 0.02;
/// What remains of a negative balance after a period. So a migration does not count against a table for long.
const DEBT_KEPT: f64 = 0.85;
/// At this rate a row that waits for a lead of 150 ms at each commit is busy most of the time.
const HOT_CONFLICTS_PER_SECOND: f64 = 3.0;
/// How long a span stays out after its last conflicts at that rate.
const HOT_FOR: Duration = Duration::from_secs(30);

/// What speaks for and against closing one span ahead.
#[derive(Clone, Copy, Debug)]
struct Account {
    /// In seconds.
    balance: f64,
    hot_until: Option<Instant>,
}

impl Account {
    fn new(is_chosen: bool) -> Self {
        Account { balance: if is_chosen { BALANCE_MAX } else { 0.0 }, hot_until: None }
    }

    /// Takes the counts of the last `period`, and returns the new choice.
    fn choose(&mut self, is_chosen: bool, counts: &ReadCounts, period: Duration) -> bool {
        let now = Instant::now();
        if counts.conflicts as f64 >= HOT_CONFLICTS_PER_SECOND * period.max(PERIOD).as_secs_f64() {
            self.hot_until = Some(now + HOT_FOR);
        }
        if self.hot_until.is_some_and(|until| now < until) {
            self.balance = -BALANCE_MAX;
            return false;
        }
        let before = if self.balance < 0.0 { self.balance * DEBT_KEPT } else { self.balance };
        self.balance = (before + counts.saved.as_secs_f64() - counts.cost.as_secs_f64()).clamp(-BALANCE_MAX, BALANCE_MAX);
        if self.balance.abs() < BALANCE_MIN { is_chosen } else { self.balance > 0.0 }
    }
}

/// The state of the node that chooses.
struct Chooser {
    /// The starts of the spans whose rows exist.
    chosen: BTreeSet<Key>,
    accounts: BTreeMap<Key, Account>,
    counted: Instant,
}

/// Runs on every node.
pub(crate) async fn run(kv: Arc<Kv>) {
    let (rows, mut chooser) = (chosen_rows(), None);
    loop {
        sleep(PERIOD).await;
        if !kv.has_lease_of(&rows.start) {
            chooser = None;
            continue;
        }
        let outcome = match &mut chooser {
            Some(chooser) => Chooser::choose(chooser, &kv).await,
            None if kv.gateway.router.span_configs().has_local_reads() => Chooser::load(&kv).await.map(|loaded| chooser = Some(loaded)),
            None => Ok(()),
        };
        if let Err(error) = outcome {
            tracing::debug!(%error, "local_reads = auto chooses later");
            chooser = None;
        }
    }
}

impl Chooser {
    async fn load(kv: &Arc<Kv>) -> Result<Self, KvError> {
        let rows = System::new(kv.clone()).scan(chosen_rows()).await.map_err(|error| KvError::Unavailable(error.0))?;
        let prefix = chosen_rows().start.len();
        Ok(Chooser {
            chosen: rows.iter().map(|(row, _)| row.slice(prefix..)).collect(),
            accounts: BTreeMap::new(),
            counted: Instant::now(),
        })
    }

    async fn choose(&mut self, kv: &Kv) -> Result<(), KvError> {
        let (router, mut chosen, mut accounts) = (&kv.gateway.router, BTreeSet::new(), BTreeMap::new());
        let wishes = router.span_configs();
        let starts: Vec<&Key> = wishes.all().filter(|(_, config)| config.local_reads == LocalReads::Auto).map(|(start, _)| start).collect();
        let counts = if starts.is_empty() { BTreeMap::new() } else { router.read_counts(true).await };
        let period = std::mem::replace(&mut self.counted, Instant::now()).elapsed();
        for start in starts {
            let is_chosen = self.chosen.contains(start);
            let mut account = self.accounts.get(start).copied().unwrap_or_else(|| Account::new(is_chosen));
            if account.choose(is_chosen, &counts.get(start).copied().unwrap_or_default(), period) {
                chosen.insert(start.clone());
            }
            accounts.insert(start.clone(), account);
        }
        self.accounts = accounts;
        if chosen != self.chosen {
            self.store(kv, &chosen).await?;
            self.chosen = chosen;
            kv.tell_of_wishes().await;
        }
        Ok(())
    }

    async fn store(&self, kv: &Kv, chosen: &BTreeSet<Key>) -> Result<(), KvError> {
        let mut txn = kv.begin(TxnOptions::default());
        txn.run_in_background();
        for start in self.chosen.symmetric_difference(chosen) {
            txn.write(chosen_key(start), chosen.contains(start).then(|| Bytes::from_static(&[1])), Expect::AsRead)?;
        }
        txn.commit().await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs periods of (remote reads, commits, conflicts), and returns the last choice.
    async fn after(account: &mut Account, mut is_chosen: bool, periods: &[(u32, u32, u64)]) -> bool {
        for (reads, commits, conflicts) in periods {
            tokio::time::advance(PERIOD).await;
            let (saved, cost) = (Duration::from_millis(75) * *reads, Duration::from_millis(150) * *commits);
            is_chosen = account.choose(is_chosen, &ReadCounts { saved, cost, conflicts: *conflicts, ..ReadCounts::default() }, PERIOD);
        }
        is_chosen
    }

    #[tokio::test(start_paused = true)]
    async fn the_choice_follows_the_balance_and_survives_a_pause() {
        let mut account = Account::new(false);
        assert!(!after(&mut account, false, &[(0, 1000, 0)]).await);
        assert!(after(&mut account, false, &[(1, 0, 0); 15]).await, "one read in a period outweighs a migration within 30 s");
        assert!(after(&mut account, true, &[(0, 0, 0); 200]).await);
        assert!(!after(&mut account, true, &[(10, 20, 0)]).await);
        assert!(!after(&mut account, false, &[(0, 0, 0); 200]).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_hot_row_stays_out_however_often_it_is_read() {
        let mut account = Account::new(true);
        assert!(!after(&mut account, true, &[(10_000, 12, 12)]).await);
        assert!(!after(&mut account, false, &[(10_000, 0, 0); 10]).await);
        assert!(after(&mut account, false, &[(10_000, 0, 0); 10]).await);
    }
}
