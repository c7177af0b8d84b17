//! Samples the latency of log syncs, and exchanges it with the peers.
//!
//! [`super::disk_health`] judges the samples, and [`super::disk_failover`] moves the leases. A [`DiskReport`] travels behind each liveness message from
//! cluster version 8 on. The report of a fast disk is the default value and takes no bytes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use meridian_storage::Version;
use meridian_storage::engine::{Batch, Space};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::context::{Context, on_disk};
use super::disk_health::{Detector, DiskState, PeerDisk, SAMPLE_INTERVAL, SLOW_SYNC, SLOWDOWN_MIN};
use super::layout::StoreKey;
use crate::api::NodeId;

/// The cluster version from which nodes exchange reports.
pub(super) const DISK_REPORTS: Version = Version::GATEWAY_LEASES;

/// What a node reports about its disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct DiskReport {
    /// 0 if it is too low to matter in a comparison.
    latency_ms: u32,
    /// See [`Detector::failover_round`].
    failover_round: u32,
}

/// The last report of this node and of each peer.
#[derive(Debug, Default)]
pub(crate) struct DiskReports(Mutex<BTreeMap<NodeId, DiskReport>>);

impl DiskReports {
    /// Stores a report. Returns whether it begins a new failover round.
    pub(super) fn update(&self, node: NodeId, report: DiskReport) -> bool {
        let before = self.0.lock().insert(node, report).unwrap_or_default();
        report.failover_round != 0 && report.failover_round != before.failover_round
    }

    pub(super) fn is_impaired(&self, node: NodeId) -> bool {
        self.of(node).failover_round != 0
    }

    pub(super) fn of(&self, node: NodeId) -> DiskReport {
        self.0.lock().get(&node).copied().unwrap_or_default()
    }
}

impl Context {
    /// Whether `node` is live and its disk is not impaired.
    pub(super) fn is_healthy(&self, node: NodeId) -> bool {
        (node == self.node || self.peers.peer(node).live()) && !self.disks.is_impaired(node)
    }
}

/// Runs for as long as the store does.
pub(super) async fn run(ctx: Arc<Context>) {
    let (mut detector, mut state) = (Detector::default(), DiskState::Healthy);
    let probing = Arc::new(AtomicBool::new(false));
    loop {
        tokio::time::sleep(SAMPLE_INTERVAL).await;
        let (latency, peers) = (ctx.log_writer.sync_latency(), live_peers(&ctx));
        let before = std::mem::replace(&mut state, detector.sample(latency, &peers));
        if state != before {
            log_change(&ctx, state, latency);
        }
        let reported = if latency >= SLOW_SYNC / SLOWDOWN_MIN { latency.as_millis() } else { 0 };
        let report = DiskReport { latency_ms: u32::try_from(reported).unwrap_or(u32::MAX), failover_round: detector.failover_round() };
        ctx.disks.update(ctx.node, report);
        if latency >= SLOW_SYNC {
            resume_blocked_workers(&ctx);
        }
        // An idle disk has no current latency, which recovery and the comparison with a slow peer both need.
        if state != DiskState::Healthy || latency >= SLOW_SYNC || peers.iter().any(|peer| peer.latency >= SLOW_SYNC) {
            probe(&ctx, &probing);
        }
    }
}

/// The reports of live peers. Empty while the cluster version is too old for reports, so the disk is never impaired then.
fn live_peers(ctx: &Context) -> Vec<PeerDisk> {
    if !ctx.transport.version().allows(DISK_REPORTS) {
        return Vec::new();
    }
    let reports = ctx.disks.0.lock().clone();
    let live = reports.into_iter().filter(|(node, _)| *node != ctx.node && ctx.peers.peer(*node).live());
    live.map(|(_, report)| PeerDisk { latency: Duration::from_millis(report.latency_ms.into()), is_impaired: report.failover_round != 0 })
        .collect()
}

fn log_change(ctx: &Context, state: DiskState, latency: Duration) {
    let node = ctx.node;
    match state {
        DiskState::Healthy => tracing::info!(%node, ?latency, "the disk has recovered"),
        DiskState::Slow => {
            tracing::warn!(%node, ?latency, "the disk is stalled or slow; this node keeps its leases, since too few peers are faster")
        }
        DiskState::Impaired => {
            tracing::error!(%node, ?latency, "the disk is stalled or slow; this node is not ready, and other nodes take its leases")
        }
    }
}

/// Continues, on a new task, each worker whose own task is blocked in a sync.
fn resume_blocked_workers(ctx: &Context) {
    for worker in ctx.workers.iter().filter_map(|worker| worker.syncing.take()) {
        ctx.tasks.spawn(worker.run());
    }
}

/// Causes one sync, unless the last probe is still in flight. The probe deletes a key that never exists.
fn probe(ctx: &Context, in_flight: &Arc<AtomicBool>) {
    if in_flight.swap(true, Ordering::Relaxed) {
        return;
    }
    let (log_writer, in_flight) = (ctx.log_writer.clone(), in_flight.clone());
    // A stalled disk may block the append too, and sampling must go on.
    ctx.tasks.spawn(async move {
        let (mut batch, flag) = (Batch::new(), in_flight.clone());
        batch.delete(Space::Log, StoreKey::DiskProbe.key());
        if on_disk(|| log_writer.submit(&batch, Box::new(move |_| flag.store(false, Ordering::Relaxed)))).is_err() {
            in_flight.store(false, Ordering::Relaxed);
        }
    });
}
