//! Keeps the lags of regions (`catalog::locality::lags`) just above what the leaseholders measure.
//!
//! The node that leads the lags' row does this, and only while a database has `local_reads = regional`. A lag that is too short costs reads a wait or a
//! trip, and one that is too long costs only freshness. So a lag rises within seconds, and falls only when it has been much too long for a while.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use crate::catalog::locality::lags::RegionPair;
use crate::catalog::locality::local_reads::LocalReads;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::session::Database;

const SAMPLE_EVERY: Duration = Duration::from_secs(1);
/// A lag rises when so many measurements in a row exceed it.
const SAMPLES_TO_RISE: usize = 2;
/// It falls when so many in a row need at most three quarters of it.
const SAMPLES_TO_FALL: usize = 20;
/// A new lag exceeds the measurement by at least half a step, and is a multiple of it.
const STEP_MILLIS: u64 = 10;

/// The latest measurements of one pair of regions, newest first.
#[derive(Default)]
struct Samples(VecDeque<Duration>);

impl Samples {
    /// Takes a measurement in, and returns the new lag if `lag` should change.
    fn add(&mut self, measured: Duration, lag: Duration, longest: Duration) -> Option<Duration> {
        self.0.push_front(measured);
        self.0.truncate(SAMPLES_TO_FALL);
        let least = *self.0.iter().take(SAMPLES_TO_RISE).min()?;
        let most = *self.0.iter().max()?;
        let wanted = if self.0.len() >= SAMPLES_TO_RISE && least > lag {
            with_margin(least)
        } else if self.0.len() == SAMPLES_TO_FALL && with_margin(most) * 4 <= lag * 3 {
            with_margin(most)
        } else {
            lag
        };
        Some(wanted.min(longest)).filter(|wanted| *wanted != lag)
    }
}

fn with_margin(measured: Duration) -> Duration {
    Duration::from_millis((measured.as_millis() as u64 + STEP_MILLIS / 2).next_multiple_of(STEP_MILLIS))
}

/// The primary regions of the databases with `local_reads = regional`.
fn primary_regions(catalog: &CatalogSnapshot) -> BTreeSet<&str> {
    let regional = catalog.databases.values().filter(|database| database.local_reads == LocalReads::Regional);
    regional.filter_map(|database| Some(database.regions.as_ref()?.primary.as_str())).collect()
}

/// Runs for as long as the node does.
pub(super) async fn follow_measurements(database: &Database) {
    let mut history: BTreeMap<RegionPair, Samples> = BTreeMap::new();
    loop {
        tokio::time::sleep(SAMPLE_EVERY).await;
        let catalog = database.catalog.latest();
        let primaries = if database.catalog.leads_lags() { primary_regions(&catalog) } else { BTreeSet::new() };
        if primaries.is_empty() {
            history.clear();
            continue;
        }
        let mut measured = database.kv().measured_lags().await;
        measured.retain(|(primary, _), _| primaries.contains(primary.as_str()));
        // A pair without a measurement keeps its lag.
        history.retain(|pair, _| measured.contains_key(pair));
        let mut changes = BTreeMap::new();
        for (pair, measured) in measured {
            let lag = catalog.lags().between(&pair.0, &pair.1);
            if let Some(wanted) = history.entry(pair.clone()).or_default().add(measured, lag, database.kv().lead_max()) {
                changes.insert(pair, wanted);
            }
        }
        if !changes.is_empty() {
            match database.catalog.set_lags(&changes).await {
                Ok(()) => tracing::info!(?changes, "changed the lags of regions"),
                Err(error) => tracing::debug!(%error, "could not change the lags of regions"),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The changes of a lag under these measurements, each with the number of its measurement. All times are in milliseconds.
    fn changes(measurements: impl IntoIterator<Item = u64>) -> Vec<(usize, u128)> {
        let (mut samples, mut lag) = (Samples::default(), Duration::ZERO);
        let change = |(number, measured)| {
            lag = samples.add(Duration::from_millis(measured), lag, Duration::from_millis(500))?;
            Some((number, lag.as_millis()))
        };
        (1..).zip(measurements).filter_map(change).collect()
    }

    #[test]
    fn jitter_and_single_spikes_change_nothing() {
        assert_eq!(changes([62, 64, 58, 69, 400, 61, 55].repeat(10)), [(2, 70)]);
    }

    #[test]
    fn a_lag_rises_quickly_to_its_limit_and_falls_slowly() {
        let measurements = [[60].repeat(3), [3000].repeat(5), [60].repeat(30)].concat();
        assert_eq!(changes(measurements), [(2, 70), (5, 500), (28, 70)]);
    }
}
