//! Turns this node's cumulative metrics into one [`Sample`] for each interval.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::Clock;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::history::{Latencies, SAMPLE_SECONDS, Sample};
use crate::http::{HistogramMetric, Metric, NodeStatus};

const STATEMENT_DURATIONS: &str = "meridian_sql_statement_duration_seconds";
const SYNC_DURATIONS: &str = "meridian_storage_sync_duration_seconds";
const READ_DURATIONS: &str = "meridian_storage_read_duration_seconds";

/// The present values of the metrics that the health page shows or warns about.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Gauges {
    pub connections: u64,
    pub memory_bytes: u64,
    pub memory_budget_bytes: u64,
    pub waiting_for_memory: u64,
    pub waiting_for_audit_log: u64,
    pub disk_free_bytes: Option<u64>,
    pub clock_error_micros: u64,
    pub certificate_expiry_seconds: Option<u64>,
    pub backup_archive_age_seconds: Option<u64>,
    /// Replicas that knew of no live leader in the last two readings. A failover ends sooner.
    pub ranges_leaderless: u64,
}

/// All metrics at one moment.
struct Reading {
    at: Instant,
    metrics: Vec<Metric>,
    histograms: Vec<HistogramMetric>,
}

/// The time since 1970.
pub(super) fn unix_time(clock: &Clock) -> Duration {
    Duration::from_nanos(clock.now().latest.unix_nanos())
}

/// Calls `record` at once with the gauges, and then with a sample at each multiple of [`SAMPLE_SECONDS`]. Never returns.
pub(super) async fn run(status: Arc<dyn NodeStatus>, clock: Clock, record: impl Fn(Gauges, Option<Sample>)) {
    let (mut previous, mut time): (Option<Reading>, u64) = (None, 0);
    loop {
        let status = status.clone();
        // The storage engine's metrics can block while the disk stalls.
        let read = move || Reading { metrics: status.metrics(), histograms: status.histograms(), at: Instant::now() };
        if let Ok(reading) = tokio::task::spawn_blocking(read).await {
            record(reading.gauges(previous.as_ref()), previous.as_ref().map(|previous| reading.since(previous, time)));
            previous = Some(reading);
        }
        let now = unix_time(&clock);
        // The added second keeps a timer that fired early from sampling the same interval twice.
        time = (now.as_secs() + 2).next_multiple_of(SAMPLE_SECONDS);
        tokio::time::sleep(Duration::from_secs(time) - now).await;
    }
}

impl Reading {
    fn value(&self, name: &str) -> Option<u64> {
        self.exact(name).map(|value| value as u64)
    }

    fn exact(&self, name: &str) -> Option<f64> {
        self.metrics.iter().find(|metric| metric.name.strip_prefix("meridian_") == Some(name)).map(|metric| metric.value)
    }

    fn histogram(&self, name: &str) -> Option<&HistogramMetric> {
        self.histograms.iter().find(|histogram| histogram.name == name)
    }

    fn gauges(&self, previous: Option<&Reading>) -> Gauges {
        let value = |name: &str| self.value(name).unwrap_or(0);
        Gauges {
            connections: value("sql_connections"),
            memory_bytes: value("process_resident_memory_bytes"),
            memory_budget_bytes: value("memory_budget_bytes"),
            waiting_for_memory: value("sql_memory_waiting"),
            waiting_for_audit_log: value("audit_waiting"),
            disk_free_bytes: self.value("storage_free_bytes"),
            clock_error_micros: self.exact("clock_error_seconds").map_or(0, |seconds| (seconds * 1e6).round() as u64),
            certificate_expiry_seconds: self.value("certificate_expiry_seconds"),
            backup_archive_age_seconds: self.value("backup_archive_age_seconds"),
            ranges_leaderless: value("ranges_leaderless").min(previous.and_then(|before| before.value("ranges_leaderless")).unwrap_or(0)),
        }
    }

    fn since(&self, previous: &Reading, time: u64) -> Sample {
        let seconds = self.at.duration_since(previous.at).as_secs_f64().max(f64::EPSILON);
        let rate = |name: &str| self.value(name).unwrap_or(0).saturating_sub(previous.value(name).unwrap_or(0)) as f64 / seconds;
        let both = |name: &str| self.histogram(name).zip(previous.histogram(name));
        let mean_ms = |name: &str| {
            let (now, before) = both(name).filter(|(now, before)| now.count > before.count)?;
            Some(1000.0 * (now.sum - before.sum) / (now.count - before.count) as f64)
        };
        Sample {
            time,
            statements_per_second: rate("sql_statements_total"),
            errors_per_second: rate("sql_errors_total"),
            retries_per_second: rate("sql_retries_total"),
            statement_latencies: both(STATEMENT_DURATIONS).map(|(now, before)| observed_between(before, now)).unwrap_or_default(),
            sync_ms: mean_ms(SYNC_DURATIONS),
            reads_per_second: both(READ_DURATIONS).map_or(0, |(now, before)| now.count.saturating_sub(before.count)) as f64 / seconds,
            read_ms: mean_ms(READ_DURATIONS),
        }
    }
}

/// The observations that were added to a cumulative histogram. Those above the last bound count as that bound.
fn observed_between(before: &HistogramMetric, now: &HistogramMetric) -> Latencies {
    let micros = |seconds: f64| (seconds * 1e6).round() as u64;
    let last_bound = now.buckets.last().map_or(0, |(bound, _)| micros(*bound));
    let bounded = now.buckets.iter().zip(&before.buckets).map(|(now, before)| (micros(now.0), now.1.saturating_sub(before.1)));
    let (mut buckets, mut lower, mut below) = (Vec::new(), 0, 0);
    for (upper, at_or_below) in bounded.chain([(last_bound, now.count.saturating_sub(before.count))]) {
        if at_or_below > below {
            buckets.push((lower, upper, at_or_below - below));
            below = at_or_below;
        }
        lower = upper;
    }
    Latencies(buckets)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_holds_only_the_observations_of_its_interval() {
        let histogram = |counts: [u64; 3], count: u64| HistogramMetric {
            name: String::new(),
            help: "",
            buckets: [0.001, 0.01, 0.1].into_iter().zip(counts).collect(),
            sum: 0.0,
            count,
        };
        let added = observed_between(&histogram([5, 6, 6], 6), &histogram([8, 9, 11], 12));
        assert_eq!(added, Latencies(vec![(0, 1000, 3), (10_000, 100_000, 2), (100_000, 100_000, 1)]));
    }
}
