//! The last hour of a node's throughput, latency and errors, and the sum over all nodes.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

/// Seconds between two samples. Every node samples at multiples of this, so samples of different nodes line up.
pub(super) const SAMPLE_SECONDS: u64 = 5;
/// How far back the history reaches.
pub(super) const HISTORY_SECONDS: u64 = 3600;
const SAMPLES_MAX: usize = (HISTORY_SECONDS / SAMPLE_SECONDS) as usize;

/// A latency distribution: the non-empty buckets as (lower bound, upper bound, count), in microseconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Latencies(pub Vec<(u64, u64, u64)>);

impl Latencies {
    pub fn sum<'a>(parts: impl IntoIterator<Item = &'a Latencies>) -> Latencies {
        let mut counts: BTreeMap<(u64, u64), u64> = BTreeMap::new();
        for (lower, upper, count) in parts.into_iter().flat_map(|part| &part.0) {
            let sum = counts.entry((*lower, *upper)).or_default();
            *sum = sum.saturating_add(*count);
        }
        Latencies(counts.into_iter().map(|((lower, upper), count)| (lower, upper, count)).collect())
    }

    /// The quantile in milliseconds, interpolated within its bucket; `None` without observations.
    pub(crate) fn quantile_ms(&self, quantile: f64) -> Option<f64> {
        let mut rank = quantile * self.0.iter().map(|bucket| bucket.2 as f64).sum::<f64>();
        for &(lower, upper, count) in &self.0 {
            let (lower, upper, count) = (lower as f64, upper as f64, count as f64);
            if count > 0.0 && rank <= count {
                return Some((lower + (upper - lower) * rank / count) / 1000.0);
            }
            rank -= count;
        }
        None
    }
}

/// What one node did in the interval that ends at `time`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Sample {
    /// Seconds since 1970.
    pub time: u64,
    pub statements_per_second: f64,
    pub errors_per_second: f64,
    pub retries_per_second: f64,
    pub statement_latencies: Latencies,
    /// The mean duration of the log's syncs; `None` if none finished.
    pub sync_ms: Option<f64>,
    /// Reads of data files, and their mean duration.
    pub reads_per_second: f64,
    pub read_ms: Option<f64>,
}

/// The samples of one node, oldest first.
#[derive(Debug, Default)]
pub(super) struct History(VecDeque<Sample>);

impl History {
    /// Appends a sample, unless it is not newer than the last one.
    pub fn push(&mut self, sample: Sample) {
        if sample.time <= self.newest_time() {
            return;
        }
        if self.0.len() == SAMPLES_MAX {
            self.0.pop_front();
        }
        self.0.push_back(sample);
    }

    pub fn newest(&self) -> Option<&Sample> {
        self.0.back()
    }

    /// The time of the newest sample, or 0.
    pub(crate) fn newest_time(&self) -> u64 {
        self.newest().map_or(0, |sample| sample.time)
    }

    pub fn after(&self, time: u64) -> impl Iterator<Item = &Sample> {
        self.0.range(self.0.partition_point(|sample| sample.time <= time)..)
    }
}

/// The whole cluster at one time.
#[derive(Debug, PartialEq, Serialize)]
pub(super) struct Point {
    pub time: u64,
    pub statements_per_second: f64,
    pub errors_per_second: f64,
    pub retries_per_second: f64,
    pub p50_ms: Option<f64>,
    pub p99_ms: Option<f64>,
    /// The highest mean sync duration among the nodes.
    pub slowest_sync_ms: Option<f64>,
    pub reads_per_second: f64,
    /// The highest mean read duration among the nodes.
    pub slowest_read_ms: Option<f64>,
}

/// Sums the samples after `time` over all nodes. Percentiles come from the summed buckets.
pub(super) fn cluster_points<'a>(histories: impl IntoIterator<Item = &'a History>, time: u64) -> Vec<Point> {
    let mut by_time: BTreeMap<u64, Vec<&Sample>> = BTreeMap::new();
    for sample in histories.into_iter().flat_map(|history| history.after(time)) {
        by_time.entry(sample.time).or_default().push(sample);
    }
    let point = |(time, samples): (u64, Vec<&Sample>)| {
        let latencies = Latencies::sum(samples.iter().map(|sample| &sample.statement_latencies));
        Point {
            time,
            statements_per_second: samples.iter().map(|sample| sample.statements_per_second).sum(),
            errors_per_second: samples.iter().map(|sample| sample.errors_per_second).sum(),
            retries_per_second: samples.iter().map(|sample| sample.retries_per_second).sum(),
            p50_ms: latencies.quantile_ms(0.5),
            p99_ms: latencies.quantile_ms(0.99),
            slowest_sync_ms: samples.iter().filter_map(|sample| sample.sync_ms).reduce(f64::max),
            reads_per_second: samples.iter().map(|sample| sample.reads_per_second).sum(),
            slowest_read_ms: samples.iter().filter_map(|sample| sample.read_ms).reduce(f64::max),
        }
    };
    by_time.into_iter().map(point).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_history_is_bounded_and_ordered() {
        let mut history = History::default();
        for time in (1..=1000).chain([1000, 3]) {
            history.push(Sample { time, ..Sample::default() });
        }
        assert_eq!(history.after(0).count(), SAMPLES_MAX);
        assert_eq!(history.after(998).map(|sample| sample.time).collect::<Vec<_>>(), [999, 1000]);
    }

    #[test]
    fn percentiles_of_the_cluster_weigh_nodes_by_their_statements() {
        let node = |bucket: (u64, u64, u64)| {
            let mut history = History::default();
            let statement_latencies = Latencies(vec![bucket]);
            history.push(Sample { time: 5, statements_per_second: bucket.2 as f64, statement_latencies, ..Sample::default() });
            history
        };
        let points = cluster_points(&[node((100_000, 200_000, 2)), node((0, 980, 98))], 0);
        assert_eq!((points.len(), points[0].statements_per_second), (1, 100.0));
        assert_eq!((points[0].p50_ms, points[0].p99_ms), (Some(0.5), Some(150.0)));
        assert_eq!(Latencies::default().quantile_ms(0.5), None);
    }
}
