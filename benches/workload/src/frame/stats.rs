//! Latencies, counts and errors, by transaction and by second. What is still under way when the measurement ends is followed until it is answered:
//! it is in no latency, but a limit that it breaks is broken.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::client::Done;
use super::connect::error_name;

/// Latencies are recorded in microseconds, to three digits, up to an hour.
const MICROS_MAX: u64 = 3_600_000_000;

/// Counts by latency in microseconds, as they are written down: what a histogram has, without its empty places. In JSON it is a text, `1024:7 1056:2`,
/// because a line for each number would bury all other figures.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(crate) struct Counts(Vec<(u64, u64)>);

impl Counts {
    /// How many took at most this long.
    pub fn within(&self, limit: Duration) -> u64 {
        self.0.iter().filter(|(micros, _)| u128::from(*micros) <= limit.as_micros()).map(|(_, count)| count).sum()
    }

    /// How many there are.
    pub fn all(&self) -> u64 {
        self.0.iter().map(|(_, count)| count).sum()
    }
}

impl From<Counts> for String {
    fn from(counts: Counts) -> String {
        counts.0.iter().map(|(micros, count)| format!("{micros}:{count}")).collect::<Vec<_>>().join(" ")
    }
}

impl TryFrom<String> for Counts {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let pair = |text: &str| text.split_once(':').and_then(|(micros, count)| Some((micros.parse().ok()?, count.parse().ok()?)));
        let pairs = text.split_whitespace().map(|part| pair(part).ok_or_else(|| format!("{part:?} is not MICROSECONDS:COUNT")));
        pairs.collect::<Result<_, _>>().map(Counts)
    }
}

/// What happened to transactions of one kind.
#[derive(Clone, Debug)]
struct Kind {
    latencies: Histogram<u64>,
    /// Of what was answered after the end.
    late: Histogram<u64>,
    /// Rolled back as the workload asks for.
    rolled_back: u64,
    retries: BTreeMap<String, u64>,
    errors: BTreeMap<String, u64>,
    /// Begun and not answered.
    under_way: u64,
    /// The same, when the measurement ended.
    under_way_at_end: u64,
}

impl Kind {
    fn new() -> Self {
        Kind {
            latencies: histogram(&Counts::default()),
            late: histogram(&Counts::default()),
            rolled_back: 0,
            retries: BTreeMap::new(),
            errors: BTreeMap::new(),
            under_way: 0,
            under_way_at_end: 0,
        }
    }

    /// What was written down.
    fn of(summary: &KindSummary) -> Self {
        Kind {
            latencies: histogram(&summary.histogram),
            late: histogram(&summary.late),
            rolled_back: summary.rolled_back,
            retries: summary.retries.clone(),
            errors: summary.errors.clone(),
            under_way: summary.unanswered,
            under_way_at_end: summary.under_way_at_end,
        }
    }

    fn add(&mut self, other: &Kind) {
        let same_bounds = "both have the constant bounds";
        self.latencies.add(&other.latencies).unwrap_or_else(|e| unreachable!("{same_bounds}: {e}"));
        self.late.add(&other.late).unwrap_or_else(|e| unreachable!("{same_bounds}: {e}"));
        self.rolled_back += other.rolled_back;
        for (mine, others) in [(&mut self.retries, &other.retries), (&mut self.errors, &other.errors)] {
            for (code, count) in others {
                *mine.entry(code.clone()).or_default() += count;
            }
        }
        self.under_way += other.under_way;
        self.under_way_at_end += other.under_way_at_end;
    }
}

fn histogram(counts: &Counts) -> Histogram<u64> {
    let mut all = Histogram::new_with_bounds(1, MICROS_MAX, 3).unwrap_or_else(|e| unreachable!("constant bounds: {e}"));
    for (micros, count) in &counts.0 {
        all.saturating_record_n(*micros, *count);
    }
    all
}

/// Latencies of transactions that a workload tells apart by itself.
#[derive(Clone, Debug)]
pub(crate) struct Latencies(Histogram<u64>);

impl Default for Latencies {
    fn default() -> Self {
        Latencies(histogram(&Counts::default()))
    }
}

impl Latencies {
    /// One more.
    pub fn add(&mut self, took: Duration) {
        self.0.saturating_record((took.as_micros() as u64).max(1));
    }

    /// How many there are.
    pub fn count(&self) -> u64 {
        self.0.len()
    }

    /// A percentile in milliseconds.
    pub(crate) fn millis_at(&self, percentile: f64) -> f64 {
        self.0.value_at_percentile(percentile) as f64 / 1000.0
    }
}

fn counts(histogram: &Histogram<u64>) -> Counts {
    Counts(histogram.iter_recorded().map(|value| (value.value_iterated_to(), value.count_at_value())).collect())
}

/// How far a run is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Ramp,
    Measured,
    Over,
}

#[derive(Debug)]
struct Inner {
    start: Instant,
    kinds: Vec<Kind>,
    /// Transactions done, per second since the start and kind. Counted in the ramp too.
    seconds: Vec<Vec<u32>>,
    phase: Phase,
}

/// All figures of a run. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Stats {
    names: Arc<[&'static str]>,
    inner: Arc<Mutex<Inner>>,
}

impl Stats {
    /// For transactions of these kinds, whose clock starts now.
    pub fn new(names: &[&'static str]) -> Self {
        let kinds = names.iter().map(|_| Kind::new()).collect();
        let inner = Inner { start: Instant::now(), kinds, seconds: Vec::new(), phase: Phase::Ramp };
        Stats { names: names.into(), inner: Arc::new(Mutex::new(inner)) }
    }

    fn with<T>(&self, f: impl FnOnce(&mut Inner) -> T) -> T {
        // Nothing panics while it holds the lock; if it did, the figures would still be figures.
        f(&mut self.inner.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// The clock starts now: everything is connected.
    pub fn start(&self) {
        self.with(|inner| inner.start = Instant::now());
    }

    /// From here on it counts.
    pub fn measure(&self) {
        self.with(|inner| inner.phase = Phase::Measured);
    }

    /// Whether it counts now.
    pub(crate) fn is_measuring(&self) -> bool {
        self.with(|inner| inner.phase == Phase::Measured)
    }

    /// The measurement is over: what is answered from here on is late.
    pub fn end(&self) {
        self.with(|inner| {
            inner.phase = Phase::Over;
            inner.kinds.iter_mut().for_each(|kind| kind.under_way_at_end = kind.under_way);
        });
    }

    /// Transactions that are not answered yet.
    pub fn under_way(&self) -> u64 {
        self.with(|inner| inner.kinds.iter().map(|kind| kind.under_way).sum())
    }

    /// A transaction of `kind` begins; of one that is queued, its waiting begins. [`Stats::record`] or [`Stats::failed`] ends it.
    pub fn begin(&self, kind: usize) {
        self.with(|inner| inner.kinds[kind].under_way += 1);
    }

    /// A transaction of `kind` is through after `took`.
    pub fn done(&self, kind: usize, took: Duration, rolled_back: bool) {
        self.with(|inner| {
            let micros = (took.as_micros() as u64).max(1);
            let (second, phase) = (inner.start.elapsed().as_secs() as usize, inner.phase);
            let figures = &mut inner.kinds[kind];
            figures.under_way = figures.under_way.saturating_sub(1);
            match phase {
                Phase::Ramp => {}
                Phase::Measured => {
                    figures.latencies.saturating_record(micros);
                    figures.rolled_back += u64::from(rolled_back);
                }
                Phase::Over => return figures.late.saturating_record(micros),
            }
            if inner.seconds.len() <= second {
                inner.seconds.resize(second + 1, vec![0; self.names.len()]);
            }
            inner.seconds[second][kind] += 1;
        });
    }

    /// How a transaction of `kind` ended after `took`.
    pub fn record(&self, kind: usize, took: Duration, outcome: Result<Done, tokio_postgres::Error>) {
        match outcome {
            Ok(Done::Committed) => self.done(kind, took, false),
            Ok(Done::RolledBack) => self.done(kind, took, true),
            Ok(Done::Wrong(what)) => self.failed(kind, what),
            Err(error) => self.failed(kind, &error_name(&error)),
        }
    }

    /// A transaction of `kind` began again because of `code`.
    pub fn retried(&self, kind: usize, code: &str) {
        self.with(|inner| {
            if inner.phase == Phase::Measured {
                *inner.kinds[kind].retries.entry(code.to_owned()).or_default() += 1;
            }
        });
    }

    /// A transaction of `kind` failed for good.
    pub fn failed(&self, kind: usize, code: &str) {
        self.with(|inner| {
            let figures = &mut inner.kinds[kind];
            figures.under_way = figures.under_way.saturating_sub(1);
            if inner.phase == Phase::Measured {
                *figures.errors.entry(code.to_owned()).or_default() += 1;
            }
        });
    }

    /// Seconds since the start.
    pub fn elapsed(&self) -> Duration {
        self.with(|inner| inner.start.elapsed())
    }

    /// Transactions done in the last whole second, by kind.
    pub(crate) fn last_second(&self) -> Vec<u32> {
        self.with(|inner| {
            let second = inner.start.elapsed().as_secs() as usize;
            second.checked_sub(1).and_then(|s| inner.seconds.get(s).cloned()).unwrap_or_else(|| vec![0; self.names.len()])
        })
    }

    /// The figures so far, over `measured` of measurement.
    pub fn summary(&self, measured: Duration) -> Summary {
        let seconds = measured.as_secs_f64().max(1e-9);
        self.with(|inner| {
            let kinds = self.names.iter().zip(&inner.kinds).map(|(name, kind)| KindSummary::new(name, kind, seconds)).collect();
            let per_second = inner.seconds.clone();
            Summary { seconds, began_unix_ms: 0, after_seconds: 0.0, kinds, per_second }
        })
    }
}

/// The figures of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Summary {
    /// Length of the measurement.
    pub seconds: f64,
    /// When it began, in milliseconds since 1970.
    #[serde(default)]
    pub began_unix_ms: u64,
    /// How long the server took after its end to answer what was under way.
    #[serde(default)]
    pub after_seconds: f64,
    /// By kind.
    pub kinds: Vec<KindSummary>,
    /// Transactions done in each second since the start, by kind, ramp included.
    pub per_second: Vec<Vec<u32>>,
}

impl Summary {
    /// Those of several load generators, which measured at the same time, as if they were one.
    pub fn merged(all: &[&Summary]) -> Summary {
        let mut merged = Summary {
            seconds: all.iter().map(|s| s.seconds).sum::<f64>() / all.len().max(1) as f64,
            began_unix_ms: all.iter().map(|s| s.began_unix_ms).min().unwrap_or(0),
            after_seconds: all.iter().map(|s| s.after_seconds).fold(0.0, f64::max),
            kinds: Vec::new(),
            per_second: Vec::new(),
        };
        let Some((first, others)) = all.split_first() else { return merged };
        for (n, kind) in first.kinds.iter().enumerate() {
            let mut sum = Kind::of(kind);
            others.iter().filter_map(|other| other.kinds.get(n)).for_each(|other| sum.add(&Kind::of(other)));
            merged.kinds.push(KindSummary::new(&kind.name, &sum, merged.seconds));
        }
        for second in 0..all.iter().map(|s| s.per_second.len()).max().unwrap_or(0) {
            let of = |kind| all.iter().filter_map(|s| s.per_second.get(second)?.get(kind)).sum();
            merged.per_second.push((0..first.kinds.len()).map(of).collect());
        }
        merged
    }
}

/// The figures of one kind of transaction. Latencies in milliseconds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct KindSummary {
    /// Its name.
    pub name: String,
    /// Done, rolled back on purpose included.
    pub count: u64,
    /// Rolled back as the workload asks for.
    pub rolled_back: u64,
    /// Per second.
    pub rate: f64,
    /// Mean latency.
    pub mean_ms: f64,
    /// Median.
    pub p50_ms: f64,
    /// 90th percentile.
    pub p90_ms: f64,
    /// 95th percentile.
    pub p95_ms: f64,
    /// 99th percentile.
    pub p99_ms: f64,
    /// 99.9th percentile.
    #[serde(default)]
    pub p999_ms: f64,
    /// The longest.
    pub max_ms: f64,
    /// Latency at each of [`DISTRIBUTION`].
    pub distribution_ms: Vec<f64>,
    /// Restarts by SQLSTATE.
    pub retries: BTreeMap<String, u64>,
    /// Failures by SQLSTATE.
    pub errors: BTreeMap<String, u64>,
    /// Under way when the measurement ended; of what is queued, all that waited.
    #[serde(default)]
    pub under_way_at_end: u64,
    /// Of those, what had no answer when the run gave up waiting for it.
    #[serde(default)]
    pub unanswered: u64,
    /// All latencies: microseconds, to three digits, and how many had them.
    #[serde(default)]
    pub histogram: Counts,
    /// The latencies of what was answered after the end, likewise.
    #[serde(default)]
    pub late: Counts,
}

/// Percentiles of [`KindSummary::distribution_ms`].
pub(crate) const DISTRIBUTION: [f64; 14] = [1.0, 5.0, 10.0, 20.0, 30.0, 40.0, 50.0, 60.0, 70.0, 80.0, 90.0, 95.0, 99.0, 99.9];

impl KindSummary {
    fn new(name: &str, kind: &Kind, seconds: f64) -> Self {
        let at = |percentile: f64| kind.latencies.value_at_percentile(percentile) as f64 / 1000.0;
        KindSummary {
            name: name.to_owned(),
            count: kind.latencies.len(),
            rolled_back: kind.rolled_back,
            rate: kind.latencies.len() as f64 / seconds,
            mean_ms: kind.latencies.mean() / 1000.0,
            p50_ms: at(50.0),
            p90_ms: at(90.0),
            p95_ms: at(95.0),
            p99_ms: at(99.0),
            p999_ms: at(99.9),
            max_ms: kind.latencies.max() as f64 / 1000.0,
            distribution_ms: DISTRIBUTION.map(at).to_vec(),
            retries: kind.retries.clone(),
            errors: kind.errors.clone(),
            under_way_at_end: kind.under_way_at_end,
            unanswered: kind.under_way,
            histogram: counts(&kind.latencies),
            late: counts(&kind.late),
        }
    }

    /// Failures of all codes.
    pub fn failures(&self) -> u64 {
        self.errors.values().sum()
    }

    /// Restarts of all codes.
    pub fn restarts(&self) -> u64 {
        self.retries.values().sum()
    }

    /// Transactions that took longer than `limit`, and all whose time is known. What had no answer in the end took longer than any limit, if the run
    /// waited at least that long for it.
    pub fn beyond(&self, limit: Duration) -> (u64, u64) {
        let all = self.histogram.all() + self.late.all() + self.unanswered;
        (all - self.histogram.within(limit) - self.late.within(limit), all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_two_generators_wrote_down_is_added_up() {
        let side = |millis: &[u64], code: &str| {
            let stats = Stats::new(&["read"]);
            stats.measure();
            for ms in millis {
                stats.begin(0);
                stats.done(0, Duration::from_millis(*ms), false);
            }
            stats.begin(0);
            stats.failed(0, code);
            let written = serde_json::to_string(&stats.summary(Duration::from_secs(10))).unwrap();
            serde_json::from_str::<Summary>(&written).unwrap()
        };
        let (one, two) = (side(&[1, 2, 3], "40001"), side(&[100; 7], "53300"));
        let both = Summary::merged(&[&one, &two]);
        let kind = &both.kinds[0];
        assert_eq!((kind.count, kind.rate, kind.failures(), both.per_second[0][0]), (10, 1.0, 2, 10));
        assert!((kind.p50_ms / 100.0 - 1.0).abs() < 0.01 && (kind.distribution_ms[2] - 1.0).abs() < 0.01, "{kind:?}");
    }

    #[test]
    fn what_is_answered_after_the_end_or_never_counts_against_a_limit_only() {
        let stats = Stats::new(&["read"]);
        stats.measure();
        (0..3).for_each(|_| stats.begin(0));
        stats.done(0, Duration::from_millis(5), false);
        stats.end();
        stats.done(0, Duration::from_secs(9), false);
        let kind = &stats.summary(Duration::from_secs(1)).kinds[0];
        assert_eq!((kind.count, kind.under_way_at_end, kind.unanswered), (1, 2, 1));
        assert!(kind.max_ms < 6.0);
        assert_eq!((kind.beyond(Duration::from_secs(5)), kind.beyond(Duration::from_secs(20))), ((2, 3), (1, 3)));
    }
}
