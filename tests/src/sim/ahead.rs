//! Ranges that close timestamps ahead of the present, so that every replica answers.
//!
//! In the product the wishes of tables say where; here a plan does, and tells every process again and again, as placement would.

use std::sync::Arc;
use std::time::Duration;

use meridian_replication::api::RangeAdmin as _;
use meridian_replication::placement::Wishes;
use meridian_replication::span_config::{SpanConfig, span_config_key};
use meridian_storage::Span;
use meridian_txn::Kv;
use meridian_txn::api::KvError;
use tokio::time::sleep;

use super::cluster::Cluster;
use super::workload::span;

/// Workloads whose rows may lie in such ranges.
pub static WORKLOADS: [&str; 6] = ["bank/", "comment/", "fork/", "register/", "schema/", "skew/"];

/// How often processes are told: they start anew, and ranges split.
const TELL_EVERY: Duration = Duration::from_millis(50);

fn spans(cluster: &Cluster) -> Vec<Span> {
    cluster.plan.ahead.iter().map(|prefix| span(prefix)).collect()
}

/// What tables would want of these spans.
fn wishes(spans: &[Span]) -> Arc<Wishes> {
    let row = |span: &Span| {
        let config = SpanConfig { end: span.end.to_vec(), closed_ahead: true, ..SpanConfig::default() };
        (span_config_key(&span.start), config.to_stored())
    };
    Arc::new(Wishes::of_rows(&spans.iter().map(row).collect::<Vec<_>>()))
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
    let spans = spans(&cluster);
    let wishes = wishes(&spans);
    loop {
        for process in cluster.processes() {
            process.store.heed(wishes.clone());
        }
        sleep(TELL_EVERY).await;
    }
}
