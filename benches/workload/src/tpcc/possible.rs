//! What a server without latency would reach: users who type and think do not send more, however fast it answers. A figure above that is a fault of
//! the run, not a merit of the server.
//!
//! The mean is known (12.6 New-Orders a minute and warehouse with the deck of [`Mix::STANDARD`], at most 12.86 with any that 5.2.3 allows). How far
//! chance carries a single run from it depends on the number of terminals and on its length. Terminals know nothing of each other, so one is
//! simulated often, in virtual time, and the sum of all has the sums of its mean, variance and third moment.

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::pace::{Mix, Pace};

/// One run in a thousand lies above this many standard deviations.
const Z: f64 = 3.090;
/// Transactions that are simulated, more or less: enough to know the deviation to a few percent, in less than a second.
const TRANSACTIONS: f64 = 300_000.0;
/// Transactions of a terminal before it is looked at.
const BEFORE: f64 = 40.0;

/// New-Orders a minute on a server without latency.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Possible {
    /// In the mean.
    pub mean: f64,
    /// The 99.9th percentile of single runs.
    pub most: f64,
}

/// What so many terminals reach in a run of so many minutes. None: without waiting there is no limit.
pub(crate) fn possible(mix: Mix, wait: f64, terminals: usize, minutes: f64) -> Option<Possible> {
    if wait <= 0.0 || minutes <= 0.0 || terminals == 0 {
        return None;
    }
    let samples = (TRANSACTIONS / (BEFORE + 3.0 * minutes / wait)).clamp(300.0, 20_000.0) as u64;
    let counts: Vec<f64> = (0..samples).map(|seed| f64::from(new_orders(mix, wait, minutes, seed))).collect();
    let moment = |power: i32, around: f64| counts.iter().map(|count| (count - around).powi(power)).sum::<f64>() / counts.len() as f64;
    let sampled = moment(1, 0.0);
    let deviation = moment(2, sampled).sqrt().max(1e-9);
    let all = terminals as f64;
    // The sum is nearly normal; its skewness moves the percentile a little (Cornish and Fisher).
    let skewness = moment(3, sampled) / deviation.powi(3) / all.sqrt();
    let mean = all * minutes * mix.new_orders_a_minute(wait);
    let most = mean + all.sqrt() * deviation * (Z + skewness * (Z * Z - 1.0) / 6.0);
    Some(Possible { mean: mean / minutes, most: most.ceil() / minutes })
}

/// New-Orders that one terminal sends in a run.
fn new_orders(mix: Mix, wait: f64, minutes: f64, seed: u64) -> u32 {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let mut pace = Pace::new(mix, wait, &mut rng);
    let (mut left, mut count) = (minutes * 60.0, 0);
    loop {
        let (kind, pause) = pace.next(&mut rng);
        left -= pause.as_secs_f64();
        if left < 0.0 {
            return count;
        }
        count += u32::from(kind == 0);
    }
}

#[cfg(test)]
mod tests {
    use rand::Rng;

    use super::*;

    /// Of 4,000 runs drawn from simulated terminals, a thousandth lies above what is called possible: four, give or take.
    #[test]
    fn one_run_in_a_thousand_lies_above_the_limit() {
        const RUNS: usize = 4_000;
        for (warehouses, minutes) in [(1, 1.0), (1, 10.0), (10, 10.0)] {
            let terminals: Vec<u32> = (0..3_000).map(|seed| new_orders(Mix::STANDARD, 1.0, minutes, 1_000_000 + seed)).collect();
            let possible = possible(Mix::STANDARD, 1.0, 10 * warehouses, minutes).unwrap();
            let mut rng = ChaCha8Rng::seed_from_u64(5);
            let run = |rng: &mut ChaCha8Rng| (0..10 * warehouses).map(|_| terminals[rng.random_range(0..terminals.len())]).sum::<u32>();
            let runs: Vec<f64> = (0..RUNS).map(|_| f64::from(run(&mut rng)) / minutes).collect();
            let mean = runs.iter().sum::<f64>() / RUNS as f64;
            let above = runs.iter().filter(|run| **run > possible.most).count();
            assert!((mean / possible.mean - 1.0).abs() < 0.02, "{warehouses} warehouses, {minutes} minutes: {mean}, {possible:?}");
            assert!(above <= 14, "{warehouses} warehouses, {minutes} minutes: {above} of {RUNS} above {possible:?}");
            // And it is no limit that nothing reaches.
            assert!(runs.iter().any(|run| *run > possible.mean + 0.7 * (possible.most - possible.mean)), "{possible:?}");
        }
    }

    #[test]
    fn the_limit_comes_nearer_with_warehouses_and_minutes() {
        let of = |warehouses: usize, minutes: f64| {
            let possible = possible(Mix::STANDARD, 1.0, 10 * warehouses, minutes).unwrap();
            format!("{warehouses:>4} × {minutes:>3} min: {:.0} % above the mean", 100.0 * (possible.most / possible.mean - 1.0))
        };
        let table = [of(1, 1.0), of(1, 10.0), of(10, 1.0), of(10, 10.0), of(10, 120.0), of(1000, 10.0)];
        assert_eq!(table.join("\n"), include_str!("possible.golden").trim_end());
        assert_eq!(possible(Mix::STANDARD, 0.0, 10, 1.0), None);
    }
}
