//! A latency histogram with fixed buckets. Recording is two relaxed atomic additions.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use tokio::time::Instant;

/// The upper bounds of the buckets, in microseconds. Alert rules name some of them, so a bound is never removed.
const BOUNDS_MICROS: [u64; 19] = [
    50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000, 5_000_000, 10_000_000,
    30_000_000, 60_000_000,
];

/// Counts durations by bucket.
#[derive(Debug, Default)]
pub struct Histogram {
    /// Not cumulative. The last one counts what exceeds every bound.
    counts: [AtomicU64; BOUNDS_MICROS.len() + 1],
    sum_micros: AtomicU64,
}

/// The contents of a [`Histogram`].
#[derive(Clone, Debug, PartialEq)]
pub struct HistogramSnapshot {
    /// Upper bounds in seconds, each with the number of durations at or below it.
    pub buckets: Vec<(f64, u64)>,
    /// The sum of all durations, in seconds.
    pub sum: f64,
    /// The number of all durations.
    pub count: u64,
}

impl Histogram {
    /// An empty histogram.
    pub const fn new() -> Self {
        Histogram { counts: [const { AtomicU64::new(0) }; BOUNDS_MICROS.len() + 1], sum_micros: AtomicU64::new(0) }
    }

    /// Counts one duration, rounded up to microseconds.
    pub fn record(&self, duration: Duration) {
        let micros = duration.as_secs().saturating_mul(1_000_000).saturating_add(duration.subsec_nanos().div_ceil(1_000).into());
        self.counts[BOUNDS_MICROS.partition_point(|bound| *bound < micros)].fetch_add(1, Relaxed);
        self.sum_micros.fetch_add(micros, Relaxed);
    }

    /// Records the time from now until the timer is dropped.
    pub fn start_timer(&self) -> Timer<'_> {
        Timer { histogram: self, started: Instant::now() }
    }

    /// Reads the histogram. The count always agrees with the buckets; the sum may differ by the recordings in progress.
    pub fn snapshot(&self) -> HistogramSnapshot {
        let (mut buckets, mut count) = (Vec::with_capacity(BOUNDS_MICROS.len()), 0);
        for (bound, in_bucket) in BOUNDS_MICROS.iter().zip(&self.counts) {
            count += in_bucket.load(Relaxed);
            buckets.push((*bound as f64 / 1e6, count));
        }
        count += self.counts[BOUNDS_MICROS.len()].load(Relaxed);
        HistogramSnapshot { buckets, sum: self.sum_micros.load(Relaxed) as f64 / 1e6, count }
    }
}

/// See [`Histogram::start_timer`].
#[derive(Debug)]
#[must_use]
pub struct Timer<'a> {
    histogram: &'a Histogram,
    started: Instant,
}

impl Drop for Timer<'_> {
    fn drop(&mut self) {
        self.histogram.record(self.started.elapsed());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bound_belongs_to_its_bucket_and_counts_are_cumulative() {
        let histogram = Histogram::new();
        for nanos in [0, 50_000, 50_001, 1_000_000_000, 61_000_000_000] {
            histogram.record(Duration::from_nanos(nanos));
        }
        let HistogramSnapshot { buckets, sum, count } = histogram.snapshot();
        assert_eq!(buckets[..2], [(0.00005, 2), (0.0001, 3)]);
        assert_eq!(buckets[12..14], [(0.5, 3), (1.0, 4)]);
        assert_eq!((buckets.last(), count, sum), (Some(&(60.0, 4)), 5, 62.000101));
    }
}
