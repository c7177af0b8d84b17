//! Exports trace spans to an OpenTelemetry collector, over OTLP/HTTP with protobuf bodies.
//!
//! ```text
//!   span ends ─▶ bounded queue ─▶ thread "otlp-export" ─▶ batch ─▶ POST /v1/traces
//! ```
//! A statement never waits for the collector. A span that finds the queue full, or whose batch fails for good, is dropped and counted.

mod client;
mod encode;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use meridian_clock::trace::{self, Exporter, SpanData};
use meridian_replication::api::Locality;
use meridian_replication::transport::Transport;

use crate::http::Metric;
use client::Collector;

/// The most spans that wait for export.
const QUEUE_SPANS_MAX: usize = 4096;
/// The most spans in one request.
const BATCH_SPANS_MAX: usize = 256;
/// How long the thread sleeps when the queue is empty. Ending a span wakes no thread.
const EXPORT_INTERVAL: Duration = Duration::from_millis(100);
/// How long a node that stops waits for its last spans to be exported.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);
/// Failed exports are logged at most this often.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

static EXPORTED: AtomicU64 = AtomicU64::new(0);
static DROPPED: AtomicU64 = AtomicU64::new(0);

/// Flags about traces.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct TraceFlags {
    /// URL of an OpenTelemetry collector that accepts OTLP over HTTP, for example http://127.0.0.1:4318. The default path is /v1/traces.
    /// Without this flag the node records no traces.
    #[arg(long, value_name = "URL", value_parser = client::parse_endpoint)]
    pub otlp_endpoint: Option<String>,
    /// Fraction of statements to trace, from 0 to 1. A statement with a traceparent in a SQL comment follows its caller's sampling
    /// decision.
    #[arg(long, value_name = "RATIO", value_parser = parse_ratio, default_value = "0.001", requires = "otlp_endpoint")]
    pub trace_sample_ratio: f64,
}

fn parse_ratio(text: &str) -> Result<f64, String> {
    text.parse::<f64>().ok().filter(|ratio| (0.0..=1.0).contains(ratio)).ok_or_else(|| format!("{text:?} is not a number from 0 to 1"))
}

struct SpanQueue {
    sample_ratio: f64,
    spans: SyncSender<SpanData>,
}

impl Exporter for SpanQueue {
    fn should_sample(&self) -> bool {
        rand::random::<f64>() < self.sample_ratio
    }

    fn export(&self, span: SpanData) {
        if self.spans.try_send(span).is_err() {
            self.count_dropped();
        }
    }

    fn count_dropped(&self) {
        DROPPED.fetch_add(1, Relaxed);
    }
}

/// Keeps the export running. Dropping it exports the queued spans and ends the thread.
pub(crate) struct ExportGuard {
    stop: SyncSender<()>,
    /// Disconnects when the thread ends.
    ended: Receiver<()>,
}

impl Drop for ExportGuard {
    fn drop(&mut self) {
        let _ = self.stop.try_send(());
        let _ = self.ended.recv_timeout(SHUTDOWN_TIMEOUT);
    }
}

/// Switches tracing on, if the flags name a collector.
pub(crate) fn start(flags: &TraceFlags, transport: Arc<dyn Transport>, locality: &Locality) -> Result<Option<ExportGuard>> {
    let Some(endpoint) = &flags.otlp_endpoint else { return Ok(None) };
    let (spans, queued) = mpsc::sync_channel(QUEUE_SPANS_MAX);
    let ((stop, stopped), (running, ended)) = (mpsc::sync_channel(1), mpsc::sync_channel::<()>(0));
    let worker = Worker { collector: Collector::new(endpoint), transport, locality: locality.clone(), warned: None };
    let thread = std::thread::Builder::new().name("otlp-export".into()).spawn(move || {
        worker.run(&queued, &stopped);
        drop(running);
    });
    thread.context("starting the thread that exports traces")?;
    ensure!(trace::install(Arc::new(SpanQueue { sample_ratio: flags.trace_sample_ratio, spans })), "this process exports traces already");
    Ok(Some(ExportGuard { stop, ended }))
}

struct Worker {
    collector: Collector,
    /// Knows the id of the node, which a new node gets only after its start.
    transport: Arc<dyn Transport>,
    locality: Locality,
    warned: Option<Instant>,
}

impl Worker {
    fn run(mut self, queued: &Receiver<SpanData>, stopped: &Receiver<()>) {
        loop {
            let mut is_last = stopped.recv_timeout(EXPORT_INTERVAL) != Err(RecvTimeoutError::Timeout);
            let mut wait = |pause: Duration| {
                is_last = is_last || stopped.recv_timeout(pause) != Err(RecvTimeoutError::Timeout);
                !is_last
            };
            loop {
                let batch: Vec<SpanData> = queued.try_iter().take(BATCH_SPANS_MAX).collect();
                let is_full = batch.len() == BATCH_SPANS_MAX;
                if batch.is_empty() || !self.export(batch, &mut wait) || !is_full {
                    break;
                }
            }
            if is_last {
                return;
            }
        }
    }

    /// Sends one batch. Returns whether the collector answered with success. `wait` is as for [`Collector::send`].
    fn export(&mut self, batch: Vec<SpanData>, wait: impl FnMut(Duration) -> bool) -> bool {
        let count = batch.len() as u64;
        let request = encode::request(self.transport.local(), &self.locality, batch);
        let outcome = self.collector.send(&request, wait);
        let dropped = outcome.as_ref().map_or(count, |rejected| count.min(*rejected));
        EXPORTED.fetch_add(count - dropped, Relaxed);
        DROPPED.fetch_add(dropped, Relaxed);
        if dropped > 0 && self.warned.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            self.warned = Some(Instant::now());
            let reason = outcome.as_ref().map_or_else(|error| format!("{error:#}"), |_| "the collector rejected them".to_owned());
            tracing::warn!(dropped, reason, "trace spans could not be exported to --otlp-endpoint");
        }
        outcome.is_ok()
    }
}

/// The counts of exported and dropped spans.
pub(crate) fn metrics() -> [Metric; 2] {
    [
        Metric::counter("trace_spans_exported_total", "Trace spans that the collector accepted.", EXPORTED.load(Relaxed)),
        Metric::counter("trace_spans_dropped_total", "Trace spans lost to a limit or to a failed export.", DROPPED.load(Relaxed)),
    ]
}
