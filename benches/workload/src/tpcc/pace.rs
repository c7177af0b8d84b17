//! Which transaction comes next, and how long its user types and thinks (5.2). Terminals and the simulation of what is possible
//! ([`super::possible`]) walk by the same steps.
//!
//! A terminal does not begin at the beginning: somebody who walks in finds it in the middle of something. Terminals that all began to type at once
//! would send their first New-Orders together, and a measurement that has this burst in it has more than is possible.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use rand::Rng;
use rand::seq::SliceRandom;
use serde::{Deserialize, Serialize};

/// Keying time by kind (5.2.5.7).
const KEYING_SECONDS: [f64; 5] = [18.0, 3.0, 2.0, 2.0, 2.0];
/// Mean think time by kind.
const THINK_SECONDS: [f64; 5] = [12.0, 12.0, 10.0, 5.0, 5.0];
/// How long a terminal has been at work when the run begins, at least: thirty cycles, after which nobody can tell when it began.
const BEFORE_SECONDS: f64 = 600.0;
/// The most cards of a deck.
const CARDS_MAX: u32 = 10_000;

/// Cards of a deck by kind: New-Order, Payment, Order-Status, Delivery, Stock-Level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Mix([u32; 5]);

impl Mix {
    /// That of the specification: New-Order has what is left when the others have their minimum (5.2.3, 5.2.4.2).
    pub const STANDARD: Mix = Mix([10, 10, 1, 1, 1]);
    /// As `--mix` calls them.
    const NAMES: [&str; 5] = ["newOrder", "payment", "orderStatus", "delivery", "stockLevel"];

    /// Whether transactions of this kind come at all.
    pub fn has(&self, kind: usize) -> bool {
        self.0.get(kind).is_some_and(|cards| *cards > 0)
    }

    fn cards(&self) -> u32 {
        self.0.iter().sum()
    }

    /// The mean time from one transaction to the next on a server without latency.
    fn cycle_seconds(&self) -> f64 {
        let all = self.0.iter().zip(KEYING_SECONDS).zip(THINK_SECONDS);
        all.map(|((cards, keying), think)| f64::from(*cards) * (keying + think)).sum::<f64>() / f64::from(self.cards())
    }

    /// New-Orders a minute of one terminal on a server without latency, in the mean.
    pub(crate) fn new_orders_a_minute(&self, wait: f64) -> f64 {
        60.0 / (self.cycle_seconds() * wait) * f64::from(self.0[0]) / f64::from(self.cards())
    }
}

impl FromStr for Mix {
    type Err = String;

    /// `newOrder=10,payment=10,…` in any order, kinds left out have none; or five numbers.
    fn from_str(text: &str) -> Result<Self, String> {
        let number = |text: &str| text.trim().parse::<u32>().map_err(|_| format!("{text:?} is not a number of cards"));
        let parts: Vec<&str> = text.split(',').collect();
        let mut mix = [0; 5];
        if !text.contains('=') {
            if parts.len() != mix.len() {
                return Err(format!("five numbers are wanted, or names: {}", Mix::STANDARD));
            }
            for (cards, part) in mix.iter_mut().zip(parts) {
                *cards = number(part)?;
            }
        } else {
            let plain = |name: &str| name.to_lowercase().replace(['-', '_', ' '], "");
            for part in parts {
                let (name, cards) = part.split_once('=').ok_or_else(|| format!("{part:?} is not NAME=NUMBER"))?;
                let kind = Mix::NAMES.iter().position(|known| plain(known) == plain(name));
                let kind = kind.ok_or_else(|| format!("no transaction is called {name:?}: {}", Mix::NAMES.join(", ")))?;
                mix[kind] = number(cards)?;
            }
        }
        match mix.iter().try_fold(0u32, |sum, cards| sum.checked_add(*cards)) {
            Some(1..=CARDS_MAX) => Ok(Mix(mix)),
            _ => Err(format!("a deck has 1 to {CARDS_MAX} cards")),
        }
    }
}

impl fmt::Display for Mix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts: Vec<String> = Mix::NAMES.iter().zip(self.0).map(|(name, cards)| format!("{name}={cards}")).collect();
        f.write_str(&parts.join(","))
    }
}

/// What one terminal does, and when.
#[derive(Clone, Debug)]
pub(crate) struct Pace {
    mix: Mix,
    /// Of the specification's keying and think times: 0 is without waiting.
    wait: f64,
    /// Cards that are left.
    deck: Vec<usize>,
    /// What it did last, which its user thinks about.
    last: Option<usize>,
    /// The transaction that it was busy with when the run began, and the seconds until it is sent.
    first: Option<(usize, f64)>,
}

impl Pace {
    /// A terminal that has been at work for a while.
    pub fn new(mix: Mix, wait: f64, rng: &mut impl Rng) -> Self {
        let mut pace = Pace { mix, wait, deck: Vec::new(), last: None, first: None };
        if wait > 0.0 {
            // Anywhere in a deck.
            let deck_seconds = mix.cycle_seconds() * f64::from(mix.cards());
            let mut left = wait * (BEFORE_SECONDS + rng.random_range(0.0..deck_seconds));
            while pace.first.is_none() {
                let (kind, seconds) = pace.step(rng);
                left -= seconds;
                pace.first = (left < 0.0).then_some((kind, -left));
            }
        }
        pace
    }

    /// The next transaction, and how long its user thinks about the last one and types before it is sent.
    pub fn next(&mut self, rng: &mut impl Rng) -> (usize, Duration) {
        let (kind, seconds) = self.first.take().unwrap_or_else(|| self.step(rng));
        (kind, Duration::from_secs_f64(seconds))
    }

    fn step(&mut self, rng: &mut impl Rng) -> (usize, f64) {
        let kind = self.card(rng);
        let thinking = self.last.replace(kind).map_or(0.0, |last| think_seconds(rng, last));
        (kind, self.wait * (thinking + KEYING_SECONDS[kind]))
    }

    fn card(&mut self, rng: &mut impl Rng) -> usize {
        loop {
            if let Some(kind) = self.deck.pop() {
                return kind;
            }
            self.deck = self.mix.0.iter().enumerate().flat_map(|(kind, count)| std::iter::repeat_n(kind, *count as usize)).collect();
            self.deck.shuffle(rng);
        }
    }
}

/// How long a user thinks: negative exponential, cut at ten times the mean (5.2.5.4).
fn think_seconds(rng: &mut impl Rng, kind: usize) -> f64 {
    let mean = THINK_SECONDS[kind];
    let uniform: f64 = rng.random_range(f64::MIN_POSITIVE..1.0);
    (-uniform.ln() * mean).min(10.0 * mean)
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;

    #[test]
    fn a_mix_has_names_or_five_numbers() {
        assert_eq!("newOrder=10,payment=10,orderStatus=1,delivery=1,stockLevel=1".parse(), Ok(Mix::STANDARD));
        assert_eq!("45,43,4,4,4".parse(), Ok(Mix([45, 43, 4, 4, 4])));
        assert_eq!("new-order=3".parse(), Ok(Mix([3, 0, 0, 0, 0])));
        for wrong in ["", "1,2", "0,0,0,0,0", "newOrder=x", "refund=1", "9999,9999,0,0,0", "newOrder=4294967295,payment=1"] {
            assert!(wrong.parse::<Mix>().is_err(), "{wrong}");
        }
        // 4.2.2: 12.86 a warehouse, with the least of all other transactions.
        let most = "45,43,4,4,4".parse::<Mix>().unwrap();
        assert!((10.0 * most.new_orders_a_minute(1.0) - 12.86).abs() < 0.01);
        assert!((10.0 * Mix::STANDARD.new_orders_a_minute(0.5) - 2.0 * 12.605).abs() < 0.01);
    }

    #[test]
    fn no_second_is_busier_than_another_from_the_first_on() {
        const TERMINALS: usize = 20_000;
        let mut sent = [0usize; 6];
        for n in 0..TERMINALS {
            let mut rng = ChaCha8Rng::seed_from_u64(n as u64);
            let mut pace = Pace::new(Mix::STANDARD, 1.0, &mut rng);
            let mut at = pace.next(&mut rng).1;
            while at < Duration::from_secs(60) {
                sent[at.as_secs() as usize / 10] += 1;
                at += pace.next(&mut rng).1;
            }
        }
        // A terminal sends one in 20.7 seconds.
        let expected = TERMINALS as f64 * 10.0 / Mix::STANDARD.cycle_seconds();
        assert!(sent.iter().all(|sent| (*sent as f64 / expected - 1.0).abs() < 0.04), "{sent:?}, expected {expected}");
    }
}
