//! Ranges that close timestamps ahead of the present, so that every replica answers.
//!
//! In the product the wishes of tables say where; here a plan does, and tells every process again and again, as placement would. With `--local-reads` each
//! span keeps changing its mode, and each process learns of that at another time. These clients always read the present, so every mode must give
//! them strict serializability.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::{Entropy, Rng};
use meridian_replication::StoreConfig;
use meridian_replication::api::RangeAdmin as _;
use meridian_replication::placement::Wishes;
use meridian_replication::span_config::{LocalReads, SpanConfig, chosen_key, span_config_key};
use meridian_storage::Span;
use meridian_txn::api::KvError;
use meridian_txn::{Config, Kv};
use rand::Rng as _;
use tokio::time::sleep;

use super::cluster::Cluster;
use super::plan::Plan;
use super::workload::span;

/// Workloads whose rows may lie in such ranges.
pub static WORKLOADS: [&str; 6] = ["bank/", "comment/", "fork/", "register/", "schema/", "skew/"];

/// How often processes are told: they start anew, and ranges split.
const TELL_EVERY: Duration = Duration::from_millis(50);
/// At each of those times: that a span changes its mode, and that a process learns the present modes.
const CHANGE_CHANCE: f64 = 0.02;
const LEARN_CHANCE: f64 = 0.3;

/// A measured lead mostly lies within the lease. Where the plan allows a long lead it is always that long, so what was closed outlives the leaseholder.
pub(super) fn lead_margin(plan: &Plan) -> Duration {
    if plan.closed_lead > Config::default().closed_lead { plan.closed_lead } else { StoreConfig::default().lead_margin }
}

fn spans(cluster: &Cluster) -> Vec<Span> {
    cluster.plan.ahead.iter().map(|prefix| span(prefix)).collect()
}

/// What a table says of a span.
#[derive(Clone, Copy, Debug)]
struct Mode {
    is_global: bool,
    local_reads: LocalReads,
    /// By `auto`.
    is_chosen: bool,
}

impl Mode {
    const GLOBAL: Mode = Mode { is_global: true, local_reads: LocalReads::Off, is_chosen: false };

    fn draw(rng: &mut Rng) -> Self {
        let all = [LocalReads::Off, LocalReads::On, LocalReads::On, LocalReads::Auto, LocalReads::Regional];
        Mode { is_global: rng.random_bool(0.15), local_reads: all[rng.random_range(0..all.len())], is_chosen: rng.random_bool(0.7) }
    }
}

fn wishes(spans: &[(Span, Mode)]) -> Arc<Wishes> {
    let row = |(span, mode): &(Span, Mode)| {
        let config =
            SpanConfig { end: span.end.to_vec(), closed_ahead: mode.is_global, local_reads: mode.local_reads, ..SpanConfig::default() };
        (span_config_key(&span.start), config.to_stored())
    };
    let chosen: Vec<_> =
        spans.iter().filter(|(_, mode)| mode.is_chosen).map(|(span, _)| (chosen_key(&span.start), Default::default())).collect();
    Arc::new(Wishes::of_rows(&spans.iter().map(row).collect::<Vec<_>>()).with_chosen(&chosen))
}

/// Gives the workloads of the plan ranges of their own.
pub async fn split(cluster: &Cluster, kv: &Arc<Kv>) -> Result<(), KvError> {
    for Span { start, end } in spans(cluster) {
        kv.split_at(start).await?;
        kv.split_at(end).await?;
    }
    Ok(())
}

/// Has them close ahead, whoever leads them.
pub async fn keep(cluster: Arc<Cluster>) {
    let (changes, mut rng) = (cluster.plan.overrides.local_reads, Entropy::seeded(cluster.plan.seed).fork("local reads").rng());
    let mut spans: Vec<_> =
        spans(&cluster).into_iter().map(|span| (span, if changes { Mode::draw(&mut rng) } else { Mode::GLOBAL })).collect();
    loop {
        for (span, mode) in spans.iter_mut().filter(|_| changes) {
            if rng.random_bool(CHANGE_CHANCE) {
                *mode = Mode::draw(&mut rng);
                tracing::info!(?span, ?mode, "local reads change");
            }
        }
        let wishes = wishes(&spans);
        for process in cluster.processes() {
            if !changes || rng.random_bool(LEARN_CHANCE) {
                process.store.heed(wishes.clone());
            }
        }
        sleep(TELL_EVERY).await;
    }
}
