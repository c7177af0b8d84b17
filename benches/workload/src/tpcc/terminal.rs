//! One emulated user: thinks, takes a card, types, has the transaction run.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Result;
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use tokio::time::Instant;
use tokio_postgres::Error;

use super::audit::Input;
use super::deferred::Queues;
use super::deliveries::Results;
use super::delivery::{self, Delivery};
use super::new_order::{self, NewOrder};
use super::order_status::{self, OrderStatus};
use super::pace::{Mix, Pace};
use super::payment::{self, Payment};
use super::places::Places;
use super::procedures::Style;
use super::stock_level::{self, StockLevel};
use crate::frame::client::{Done, User};
use crate::frame::connect::Session;
use crate::frame::stats::Stats;

/// The warehouses of a terminal: one, or, if there are fewer terminals than warehouses, each so many from the next. Any of them may be meant by a
/// transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Homes {
    first: i32,
    last: i32,
    step: i32,
}

impl Homes {
    /// Those of terminal `n` of `terminals`, which share the warehouses `first..first + count`.
    pub fn of(n: usize, terminals: usize, first: i32, count: i32) -> Self {
        let step = terminals.min(count as usize) as i32;
        let own = first + (n % step.max(1) as usize) as i32;
        // With more terminals than warehouses each has one.
        Homes { first: own, last: first + count - 1, step }
    }

    /// One of them.
    fn next(self, rng: &mut impl Rng) -> i32 {
        self.first + self.step * rng.random_range(0..=(self.last - self.first) / self.step)
    }
}

/// Where deliveries go.
#[derive(Clone, Debug)]
pub(crate) enum Deliveries {
    /// Into a queue.
    Queued(Queues),
    /// They are run at once.
    Here(Results),
}

/// Where a terminal stands and what it does.
#[derive(Debug)]
pub(crate) struct Terminal {
    /// Its warehouses.
    pub homes: Homes,
    /// Its district, for Stock-Level.
    pub district: i32,
    /// Warehouses in all.
    pub warehouses: i32,
    /// Its cards and times.
    pub mix: Mix,
    /// See [`Pace::new`].
    pub wait: f64,
    /// Made when it begins, and the kind that comes next.
    pub pace: Option<(Pace, usize)>,
    /// Where its deliveries go.
    pub deliveries: Deliveries,
    /// What all terminals sent.
    pub input: Arc<Mutex<Input>>,
    /// New-Orders by gateway, if they are told apart.
    pub places: Option<Places>,
    /// How it runs its transactions.
    pub(super) style: Style,
    /// Whether it counts.
    pub stats: Stats,
}

/// A transaction and its parameters.
#[derive(Debug)]
pub enum Work {
    NewOrder(NewOrder),
    Payment(Payment),
    OrderStatus(OrderStatus),
    Delivery(Delivery),
    StockLevel(StockLevel),
}

/// What the statements of terminals and of those who run queued deliveries are.
pub(crate) fn statements() -> Vec<&'static str> {
    [new_order::statements(), payment::statements(), order_status::statements(), delivery::statements(), stock_level::statements()].concat()
}

impl User for Terminal {
    type Work = Work;

    fn statements(&self) -> Vec<&'static str> {
        self.style.statements()
    }

    fn wait(&mut self, rng: &mut ChaCha8Rng) -> Duration {
        let mut pace = self.pace.take().map_or_else(|| Pace::new(self.mix, self.wait, rng), |(pace, _)| pace);
        let (kind, pause) = pace.next(rng);
        self.pace = Some((pace, kind));
        pause
    }

    fn next(&mut self, rng: &mut ChaCha8Rng) -> (usize, Work) {
        let kind = self.pace.as_ref().map_or(0, |(_, kind)| *kind);
        let warehouse = self.homes.next(rng);
        let work = match kind {
            0 => Work::NewOrder(NewOrder::generate(rng, warehouse, self.warehouses)),
            1 => Work::Payment(Payment::generate(rng, warehouse, self.warehouses)),
            2 => Work::OrderStatus(OrderStatus::generate(rng, warehouse)),
            3 => Work::Delivery(Delivery::generate(rng, warehouse)),
            _ => Work::StockLevel(StockLevel::generate(rng, warehouse, self.district)),
        };
        if self.stats.is_measuring() {
            self.input.lock().unwrap_or_else(PoisonError::into_inner).count(&work);
        }
        (kind, work)
    }

    async fn run_here(&self, work: &Work) -> bool {
        match (work, &self.deliveries) {
            // The terminal is told that the delivery is queued (2.7.2.1).
            (Work::Delivery(work), Deliveries::Queued(queues)) => {
                queues.push(work.clone()).await;
                true
            }
            _ => false,
        }
    }

    fn committed(&self, work: &Work, took: Duration) {
        if let (Some(places), Work::NewOrder(order)) = (&self.places, work)
            && self.stats.is_measuring()
        {
            places.count(order, took);
        }
    }

    async fn run(&self, work: &Work, session: &Session) -> Result<Done, Error> {
        let calls = self.style == Style::Procedures;
        match work {
            Work::NewOrder(work) => {
                let is_rolled_back = if calls { work.call(session).await? } else { work.run(session).await? };
                return Ok(if is_rolled_back { Done::RolledBack } else { Done::Committed });
            }
            Work::Payment(work) if calls => work.call(session).await?,
            Work::OrderStatus(work) if calls => work.call(session).await?,
            Work::StockLevel(work) if calls => work.call(session).await?,
            Work::Payment(work) => work.run(session).await?,
            Work::OrderStatus(work) => work.run(session).await?,
            Work::Delivery(work) => match &self.deliveries {
                Deliveries::Here(results) => return results.run(work, Instant::now(), session).await,
                Deliveries::Queued(queues) => queues.push(work.clone()).await,
            },
            Work::StockLevel(work) => work.run(session).await?,
        }
        Ok(Done::Committed)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng;

    use super::*;

    #[test]
    fn every_warehouse_has_a_terminal_however_few_there_are() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        for (terminals, first, count) in [(4, 1, 10), (1, 1, 7), (16, 1, 2), (10, 5, 1), (3, 11, 10)] {
            let mut used = BTreeSet::new();
            for n in 0..terminals {
                let homes = Homes::of(n, terminals, first, count);
                used.extend((0..200).map(|_| homes.next(&mut rng)));
            }
            assert_eq!(used, (first..first + count).collect(), "{terminals} terminals");
        }
        // Ten a warehouse: each has one.
        assert_eq!((0..100).map(|_| Homes::of(13, 100, 1, 10).next(&mut rng)).collect::<BTreeSet<_>>(), BTreeSet::from([4]));
    }
}
