//! The input of a run, counted: its shares must be those of 5.5.1.5 (as 9.2.2.5 has them checked). A load generator that sends easier work than the
//! specification wants gives better figures.

use serde::{Deserialize, Serialize};

use super::terminal::Work;

/// So many standard deviations beyond a bound are no chance any more.
const Z: f64 = 4.0;
/// Nothing is said about a share of which, or of whose rest, fewer are to be expected: chance is not normal there.
const EXPECTED_MIN: f64 = 20.0;

/// What was sent during the measurement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Input {
    orders: u64,
    rolled_back: u64,
    lines: u64,
    remote_lines: u64,
    payments: u64,
    remote_payments: u64,
    payments_by_name: u64,
    order_statuses: u64,
    order_statuses_by_name: u64,
}

/// A share, what it may be, and what chance may do to it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Share {
    name: &'static str,
    value: f64,
    low: f64,
    high: f64,
    /// Infinite where too few were sent.
    deviation: f64,
}

impl Share {
    /// Whether it is beyond its bounds.
    pub fn is_beyond(&self) -> bool {
        !(self.low..=self.high).contains(&self.value)
    }

    /// Whether it is beyond its bounds by more than chance.
    pub(crate) fn is_wrong(&self) -> bool {
        self.value + Z * self.deviation < self.low || self.value - Z * self.deviation > self.high
    }

    /// In words.
    pub fn told(&self) -> String {
        format!("{} {:.2} ({} to {})", self.name, self.value, self.low, self.high)
    }
}

impl Input {
    /// Counts a transaction.
    pub fn count(&mut self, work: &Work) {
        match work {
            Work::NewOrder(order) => {
                self.orders += 1;
                self.rolled_back += u64::from(order.is_wrong());
                self.lines += order.lines() as u64;
                self.remote_lines += order.remote_lines() as u64;
            }
            Work::Payment(payment) => {
                self.payments += 1;
                self.remote_payments += u64::from(payment.is_remote());
                self.payments_by_name += u64::from(payment.is_by_name());
            }
            Work::OrderStatus(question) => {
                self.order_statuses += 1;
                self.order_statuses_by_name += u64::from(question.is_by_name());
            }
            Work::Delivery(_) | Work::StockLevel(_) => {}
        }
    }

    /// Together with that of another load generator.
    pub fn add(&mut self, other: &Input) {
        for (mine, theirs) in [
            (&mut self.orders, other.orders),
            (&mut self.rolled_back, other.rolled_back),
            (&mut self.lines, other.lines),
            (&mut self.remote_lines, other.remote_lines),
            (&mut self.payments, other.payments),
            (&mut self.remote_payments, other.remote_payments),
            (&mut self.payments_by_name, other.payments_by_name),
            (&mut self.order_statuses, other.order_statuses),
            (&mut self.order_statuses_by_name, other.order_statuses_by_name),
        ] {
            *mine += theirs;
        }
    }

    /// The shares of what was sent; those of which there was nothing are left out. Where there is one warehouse nothing is remote.
    pub fn shares(&self, warehouses: i32) -> Vec<Share> {
        let percent = |name, part: u64, of: u64, low: f64, high: f64| {
            // As far as chance goes the share is what it should be.
            let wanted = f64::midpoint(low, high) / 100.0;
            let enough = of as f64 * wanted.min(1.0 - wanted) >= EXPECTED_MIN;
            let deviation = if enough { 100.0 * (wanted * (1.0 - wanted) / of as f64).sqrt() } else { f64::INFINITY };
            (of > 0).then(|| Share { name, value: 100.0 * part as f64 / of as f64, low, high, deviation })
        };
        // 5 to 15, each as often: a variance of 10.
        let lines = (self.orders > 0).then(|| Share {
            name: "lines of an order",
            value: self.lines as f64 / self.orders as f64,
            low: 9.5,
            high: 10.5,
            deviation: (10.0 / self.orders as f64).sqrt(),
        });
        let remote = warehouses > 1;
        [
            percent("% of New-Orders rolled back", self.rolled_back, self.orders, 0.9, 1.1),
            lines,
            percent("% of lines remote", self.remote_lines, self.lines, 0.95, 1.05).filter(|_| remote),
            percent("% of Payments remote", self.remote_payments, self.payments, 14.0, 16.0).filter(|_| remote),
            percent("% of Payments by last name", self.payments_by_name, self.payments, 57.0, 63.0),
            percent("% of Order-Statuses by last name", self.order_statuses_by_name, self.order_statuses, 57.0, 63.0),
        ]
        .into_iter()
        .flatten()
        .collect()
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::tpcc::new_order::NewOrder;
    use crate::tpcc::order_status::OrderStatus;
    use crate::tpcc::payment::Payment;

    #[test]
    fn what_terminals_send_has_the_shares_of_the_specification() {
        let (mut input, mut rng) = (Input::default(), ChaCha8Rng::seed_from_u64(1));
        for _ in 0..40_000 {
            input.count(&Work::NewOrder(NewOrder::generate(&mut rng, 3, 10)));
            input.count(&Work::Payment(Payment::generate(&mut rng, 3, 10)));
            input.count(&Work::OrderStatus(OrderStatus::generate(&mut rng, 3)));
        }
        let shares = input.shares(10);
        assert_eq!(shares.len(), 6);
        assert!(shares.iter().all(|share| !share.is_wrong()), "{shares:?}");
        // One warehouse has nobody to be remote from.
        assert_eq!(input.shares(1).len(), 4);
        // An easier load is noticed.
        let easy = Input { remote_payments: 0, rolled_back: 0, ..input };
        assert_eq!(easy.shares(10).iter().filter(|share| share.is_wrong()).count(), 2);
        // Of few transactions nothing can be said.
        let few = Input { orders: 100, rolled_back: 9, lines: 1_050, ..Input::default() };
        assert!(few.shares(10).iter().all(|share| !share.is_wrong()));
    }
}
