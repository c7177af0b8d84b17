//! The HTTP port: health for load balancers, metrics for Prometheus.
//!
//! * `/health/live`: the process answers. `200` as long as it can.
//! * `/health/ready`: the node can serve SQL: it has joined, its catalog is readable, it is not draining. `503` with the reason otherwise.
//! * `/debug/check-replicas`: compares the replicas of every range whose lease this node holds, byte for byte at one log entry, and answers
//!   with a line of JSON a range and one with the totals: `200` if all agree, `409` if any differs or could not be compared.
//! * `/debug/…` of `crate::faults`: in builds with debug assertions only.
//! * `/metrics`: Prometheus text format, made fresh at each request from the counters of every layer.
//!
//! On a node with certificates the port speaks TLS too (`port`), and what is under `/debug` is for administrators (`login`); health and metrics are for everybody, unless a
//! flag closes them as well.

mod exposition;
pub mod login;
pub mod port;
mod process;

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
#[cfg(debug_assertions)]
use axum::routing::post;
use futures::future::BoxFuture;
use login::Judge;
use meridian_replication::api::{NodeId, RangeId};
use meridian_replication::consistency::ChecksumReport;
use port::{Caller, Port};
use tokio::sync::watch;

/// What the HTTP port asks of the node.
pub(crate) trait NodeStatus: Send + Sync + 'static {
    /// Why the node cannot serve SQL now; `None` if it can.
    fn not_ready(&self) -> Option<String>;
    /// All figures: name, help, kind, and samples with their labels.
    fn metrics(&self) -> Vec<Metric>;
    /// The distributions of latencies since the process started.
    fn histograms(&self) -> Vec<HistogramMetric>;
    /// Compares the replicas of the ranges whose lease this node holds; `None` while the node is starting.
    fn check_replicas(&self) -> BoxFuture<'_, Option<ReplicaCheck>>;
    /// Carries out a fault of [`crate::faults`].
    #[cfg(debug_assertions)]
    fn fault<'a>(&'a self, what: &'a str, query: &'a str) -> BoxFuture<'a, Result<String, String>>;
}

/// What comparing replicas found.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReplicaCheck {
    /// Compared ranges.
    pub ranges: Vec<ChecksumReport>,
    /// Ranges that could not be compared, and why.
    pub unchecked: Vec<(RangeId, String)>,
}

impl ReplicaCheck {
    /// Whether every range was compared, with all its replicas, and all agree.
    pub fn agrees(&self) -> bool {
        self.unchecked.is_empty() && self.ranges.iter().all(|r| r.differing.is_empty() && r.missing.is_empty())
    }

    fn lines(&self) -> String {
        let mut text = String::new();
        for r in &self.ranges {
            let agree = r.differing.is_empty() && r.missing.is_empty();
            let nodes = |n: &[NodeId]| n.iter().map(|n| n.0).collect::<Vec<_>>();
            let sums: Vec<_> = r.sums.iter().map(|(node, sum)| serde_json::json!({"node": node.0, "sum": format!("{sum:016x}")})).collect();
            let line = serde_json::json!({
                "range": r.range.0, "index": r.index, "agree": agree, "sums": sums,
                "differing": nodes(&r.differing), "missing": nodes(&r.missing),
            });
            text += &format!("{line}\n");
        }
        for (range, why) in &self.unchecked {
            text += &format!("{}\n", serde_json::json!({"range": range.0, "unchecked": why}));
        }
        let total = serde_json::json!({"ranges": self.ranges.len() + self.unchecked.len(), "all_agree": self.agrees()});
        text + &format!("{total}\n")
    }
}

/// One family of samples.
#[derive(Clone, Debug)]
pub(crate) struct Metric {
    /// Full name, with `meridian_` prefix and unit suffix.
    pub name: String,
    /// One line.
    pub help: &'static str,
    /// Whether it only grows.
    pub counter: bool,
    /// What tells this sample from others of the family.
    pub label: Option<(&'static str, &'static str)>,
    /// The value.
    pub value: f64,
}

impl Metric {
    /// A figure that only grows.
    pub fn counter(name: &str, help: &'static str, value: u64) -> Self {
        Metric { name: format!("meridian_{name}"), help, counter: true, label: None, value: value as f64 }
    }
    /// One sample of a family of counters.
    pub(crate) fn labelled(name: &str, help: &'static str, label: (&'static str, &'static str), value: u64) -> Self {
        Metric { label: Some(label), ..Metric::counter(name, help, value) }
    }
    /// A figure that goes up and down.
    pub fn gauge(name: &str, help: &'static str, value: u64) -> Self {
        Metric { name: format!("meridian_{name}"), help, counter: false, label: None, value: value as f64 }
    }
    /// A duration in seconds. It is a counter if its name ends in `_total`.
    pub fn seconds(name: &str, help: &'static str, value: std::time::Duration) -> Self {
        Metric { counter: name.ends_with("_total"), value: value.as_secs_f64(), ..Metric::gauge(name, help, 0) }
    }
}

/// A distribution of durations.
#[derive(Clone, Debug)]
pub(crate) struct HistogramMetric {
    /// Full name, with `meridian_` prefix and `_seconds` suffix.
    pub name: String,
    /// One line.
    pub help: &'static str,
    /// Upper bounds in seconds, ascending and finite, each with the number of observations at or below it.
    pub buckets: Vec<(f64, u64)>,
    /// The sum of all observations, in seconds.
    pub sum: f64,
    /// The number of all observations, including those above the last bound.
    pub count: u64,
}

/// For whom the pages are.
pub(crate) enum Open {
    /// Everybody: the node runs with `--insecure`, and has no login rules.
    Everything,
    /// Health and metrics for everybody, the rest for administrators.
    HealthAndMetrics(Arc<dyn Judge>),
    /// All for administrators.
    Nothing(Arc<dyn Judge>),
}

/// Serves until `stop` turns true. The routes of `more` do their own authentication.
pub(crate) async fn serve(
    port: Port,
    node: Arc<dyn NodeStatus>,
    open: Open,
    more: Router,
    mut stop: watch::Receiver<bool>,
) -> std::io::Result<()> {
    let health =
        Router::new().route("/health/live", get(|| async { "ok\n" })).route("/health/ready", get(ready)).route("/metrics", get(metrics));
    let debug = Router::new().route("/debug/check-replicas", get(check_replicas));
    #[cfg(debug_assertions)]
    let debug = debug
        .route("/debug/faults", get(fault))
        .route("/debug/partition", post(fault))
        .route("/debug/clock-skew", post(fault))
        .route("/debug/move-leases", post(fault));
    let guarded = |pages: Router<Arc<dyn NodeStatus>>, judge: Arc<dyn Judge>| pages.route_layer(from_fn_with_state(judge, login::guard));
    let app = match open {
        Open::Everything => health.merge(debug),
        Open::HealthAndMetrics(judge) => health.merge(guarded(debug, judge)),
        Open::Nothing(judge) => guarded(health.merge(debug), judge),
    };
    axum::serve(port, app.with_state(node).merge(more).into_make_service_with_connect_info::<Caller>())
        .with_graceful_shutdown(async move {
            let _ = stop.wait_for(|s| *s).await;
        })
        .await
}

async fn ready(State(node): State<Arc<dyn NodeStatus>>) -> (StatusCode, String) {
    match node.not_ready() {
        None => (StatusCode::OK, "ready\n".into()),
        Some(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")),
    }
}

async fn check_replicas(State(node): State<Arc<dyn NodeStatus>>) -> (StatusCode, String) {
    match node.check_replicas().await {
        None => (StatusCode::SERVICE_UNAVAILABLE, "starting\n".into()),
        Some(check) if check.agrees() => (StatusCode::OK, check.lines()),
        Some(check) => (StatusCode::CONFLICT, check.lines()),
    }
}

#[cfg(debug_assertions)]
async fn fault(State(node): State<Arc<dyn NodeStatus>>, uri: axum::http::Uri) -> (StatusCode, String) {
    let what = uri.path().trim_start_matches("/debug/");
    match node.fault(what, uri.query().unwrap_or_default()).await {
        Ok(text) => (StatusCode::OK, text + "\n"),
        Err(reason) => (StatusCode::BAD_REQUEST, reason + "\n"),
    }
}

async fn metrics(State(node): State<Arc<dyn NodeStatus>>) -> Response {
    match exposition::encode(&node.metrics(), &node.histograms()) {
        Ok(text) => ([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")).into_response(),
    }
}
