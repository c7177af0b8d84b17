//! The cluster as the health page shows it: the registry's members, combined with their reports.

use std::collections::BTreeMap;

use meridian_replication::api::{Directory, NodeId};
use meridian_replication::registry::{Duty, Health, NodeStatus};
use meridian_storage::Version;
use serde::Serialize;

use super::history::SAMPLE_SECONDS;
use super::monitor::{Monitor, Observed, Report};
use crate::node::Node;

/// A sample older than this no longer describes the present.
const SAMPLE_AGE_MAX_SECONDS: u64 = 3 * SAMPLE_SECONDS;
/// A sync that takes this long is shown at once. The mean covers only syncs that have returned.
const STALLED_SYNC_MS: f64 = 1000.0;

#[derive(Debug, Default, Serialize)]
pub(super) struct Overview {
    /// The node that serves this console.
    pub here: u32,
    pub active_version: u32,
    /// The newest cluster version that this node's binary supports.
    pub newest_version: u32,
    pub nodes: Vec<NodeView>,
    pub round_trips: Vec<RoundTrip>,
    /// The age of the newest instant that the backup archive can restore; `None` without an archive.
    pub archive_age_seconds: Option<u64>,
}

/// Whether a node can be reached from this one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Reachability {
    #[default]
    Up,
    Unreachable,
    /// Unreachable for longer than `--dead-after`.
    Dead,
}

#[derive(Debug, Default, Serialize)]
pub(super) struct NodeView {
    pub id: u32,
    pub region: Option<String>,
    pub zone: Option<String>,
    pub address: String,
    pub reachability: Reachability,
    pub duty: Duty,
    /// Seconds since the last report of a node that is not up.
    pub silent_seconds: Option<u64>,
    pub replicas: u64,
    pub leases: u64,
    pub statements_per_second: Option<f64>,
    pub errors_per_second: Option<f64>,
    pub p99_ms: Option<f64>,
    /// The mean duration of recent syncs, or that of the latest one if the disk is impaired or stalls.
    pub sync_ms: Option<f64>,
    /// `None` for a node that is not up.
    pub report: Option<Report>,
}

/// The median round trip between the nodes of two regions, or within one.
#[derive(Debug, PartialEq, Serialize)]
pub(super) struct RoundTrip {
    pub regions: [Option<String>; 2],
    pub ms: f64,
}

impl Overview {
    /// Reads memory only.
    pub fn of(node: &Node, monitor: &Monitor) -> Overview {
        let addresses: BTreeMap<NodeId, String> = node.registry.nodes().into_iter().map(|info| (info.id, info.rpc_address)).collect();
        let (members, now, unknown) = (node.registry.statuses(), monitor.now(), Observed::default());
        let mut nodes: Vec<NodeView> = monitor.with_observed(|observed| {
            let view = |member: &NodeStatus| {
                let observed = observed.get(&member.id).unwrap_or(&unknown);
                let address = addresses.get(&member.id).cloned().unwrap_or_default();
                NodeView { address, ..NodeView::of(member, observed, node.store.is_live(member.id), now) }
            };
            members.iter().map(view).collect()
        });
        let round_trips = region_round_trips(&nodes);
        // The page shows round trips by region; those between all pairs of nodes would be most of the response.
        nodes.iter_mut().filter_map(|view| view.report.as_mut()).for_each(|report| report.round_trips_ms.clear());
        let (active_version, newest_version) = (node.registry.version().get().0, Version::newest().0);
        let archive_age_seconds = nodes.iter().filter_map(|view| view.report.as_ref()?.gauges.backup_archive_age_seconds).min();
        Overview { here: node.id().0, active_version, newest_version, nodes, round_trips, archive_age_seconds }
    }
}

impl NodeView {
    /// `is_heard`: the lease protocol has heard from the node lately.
    fn of(member: &NodeStatus, observed: &Observed, is_heard: bool, now: u64) -> NodeView {
        let reachability = match member.health {
            Health::Dead => Reachability::Dead,
            Health::Suspect => Reachability::Unreachable,
            // The registry takes three seconds to notice. One late answer of a busy node is not enough, though.
            Health::Live if observed.missed_call && !is_heard => Reachability::Unreachable,
            Health::Live => Reachability::Up,
        };
        let is_up = reachability == Reachability::Up;
        let sample = observed.history.newest().filter(|sample| is_up && now.saturating_sub(sample.time) <= SAMPLE_AGE_MAX_SECONDS);
        let report = observed.report.as_ref().filter(|_| is_up).map(|(report, _)| report.clone());
        let stalled = report.as_ref().filter(|report| report.disk_impaired || report.latest_sync_ms >= STALLED_SYNC_MS);
        NodeView {
            id: member.id.0,
            region: member.locality.tier("region").map(str::to_owned),
            zone: member.locality.tier("zone").map(str::to_owned),
            address: String::new(),
            reachability,
            duty: member.duty,
            silent_seconds: observed.report.as_ref().filter(|_| !is_up).map(|(_, at)| at.elapsed().as_secs()),
            replicas: member.load.replicas,
            leases: member.load.leases,
            statements_per_second: sample.map(|sample| sample.statements_per_second),
            errors_per_second: sample.map(|sample| sample.errors_per_second),
            p99_ms: sample.and_then(|sample| sample.statement_latencies.quantile_ms(0.99)),
            sync_ms: stalled.map(|report| report.latest_sync_ms).or(sample.and_then(|sample| sample.sync_ms)),
            report,
        }
    }
}

fn region_round_trips(nodes: &[NodeView]) -> Vec<RoundTrip> {
    let up = || nodes.iter().filter(|node| node.reachability == Reachability::Up);
    let mut measured: BTreeMap<[Option<&str>; 2], Vec<f64>> = BTreeMap::new();
    for (from, to) in up().flat_map(|from| up().map(move |to| (from, to))) {
        if let Some(ms) = from.report.as_ref().and_then(|report| report.round_trips_ms.get(&to.id)) {
            let mut regions = [from.region.as_deref(), to.region.as_deref()];
            regions.sort_unstable();
            measured.entry(regions).or_default().push(*ms);
        }
    }
    let median = |(regions, mut times): ([Option<&str>; 2], Vec<f64>)| {
        times.sort_by(f64::total_cmp);
        RoundTrip { regions: regions.map(|region| region.map(str::to_owned)), ms: times[(times.len() - 1) / 2] }
    };
    measured.into_iter().map(median).collect()
}
