//! The traffic of one cluster, and its growth with the size of the cluster.

use std::collections::BTreeMap;
use std::fmt;

use meridian_replication::api::NodeId;
use meridian_replication::transport::Service;
use meridian_replication::transport::simulated::Traffic;

use super::MEASURED;
use crate::sim::cluster::Cluster;

pub(super) type ByNode = BTreeMap<NodeId, BTreeMap<Service, Traffic>>;

/// From the smallest cluster to a larger one, a cost may grow by this factor.
const GROWTH_MAX: f64 = 1.5;
/// The busiest node may send so many times the messages of the median node.
const BUSIEST_MAX: f64 = 5.0;

/// What one cluster sends. Rates are for a second.
#[derive(Clone, Copy, Debug, Default)]
pub struct Costs {
    nodes: usize,
    ranges: usize,
    /// The most nodes that one shares ranges with.
    pub peers: usize,
    /// The most messages that one idle node sends about its status, and about gateway leases.
    pub status_messages: u64,
    pub lease_messages: u64,
    /// Of the median node. Bytes are those sent and received.
    idle_messages: f64,
    idle_bytes: f64,
    /// Of all nodes.
    idle_total: f64,
    /// The messages of the busiest node over those of the median node: idle, and under load.
    busiest: (f64, f64),
    /// Beyond those of the idle cluster.
    messages_per_transaction: f64,
}

/// A rate of each node, ascending.
fn rates(traffic: &ByNode, count: fn(&Traffic) -> u64) -> Vec<f64> {
    let mut counts: Vec<u64> = traffic.values().map(|services| services.values().map(count).sum()).collect();
    counts.sort_unstable();
    counts.into_iter().map(|count| count as f64 / MEASURED.as_secs_f64()).collect()
}

fn median(sorted: &[f64]) -> f64 {
    sorted.get(sorted.len() / 2).copied().unwrap_or(0.0)
}

fn busiest(traffic: &ByNode) -> f64 {
    let mut nodes: Vec<_> = traffic.iter().collect();
    nodes.sort_by_key(|(_, services)| services.values().map(|traffic| traffic.sent).sum::<u64>());
    tracing::info!(median = ?nodes.get(nodes.len() / 2), busiest = ?nodes.last(), "traffic in {MEASURED:?}");
    let messages = rates(traffic, |traffic| traffic.sent);
    messages.last().map_or(0.0, |most| most / median(&messages))
}

impl Costs {
    /// The head of a table whose rows are costs.
    pub const HEADER: &str = "| nodes | ranges | most peers | idle messages/s | idle kB/s | busiest, idle | busiest, loaded | messages a transaction |\n\
                              |---:|---:|---:|---:|---:|---:|---:|---:|";

    pub(super) fn of_idle(cluster: &Cluster, traffic: &ByNode) -> Costs {
        let messages = rates(traffic, |traffic| traffic.sent);
        let most = |service: Service| traffic.values().filter_map(|node| Some(node.get(&service)?.sent)).max().unwrap_or(0);
        Costs {
            status_messages: most(Service::Registry) / MEASURED.as_secs(),
            lease_messages: most(Service::Kv) / MEASURED.as_secs(),
            nodes: cluster.plan.nodes,
            ranges: cluster.served().map_or(0, |ranges| ranges.len()),
            peers: super::peers(cluster),
            idle_messages: median(&messages),
            idle_bytes: median(&rates(traffic, |traffic| traffic.bytes)),
            idle_total: messages.iter().sum(),
            busiest: (busiest(traffic), 0.0),
            messages_per_transaction: 0.0,
        }
    }

    pub(super) fn add_load(&mut self, traffic: &ByNode, commits: u64) {
        let added = rates(traffic, |traffic| traffic.sent).iter().sum::<f64>() - self.idle_total;
        self.messages_per_transaction = added * MEASURED.as_secs_f64() / commits as f64;
        self.busiest.1 = busiest(traffic);
    }
}

impl fmt::Display for Costs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Costs { nodes, ranges, peers, idle_messages, idle_bytes, busiest: (idle, loaded), messages_per_transaction, .. } = self;
        let kilobytes = idle_bytes / 1000.0;
        write!(
            f,
            "| {nodes} | {ranges} | {peers} | {idle_messages:.0} | {kilobytes:.1} | {idle:.1} | {loaded:.1} | {messages_per_transaction:.1} |"
        )
    }
}

/// What is wrong with the costs of clusters of ascending sizes.
pub fn compare(costs: &[Costs]) -> Vec<String> {
    let Some(first) = costs.first() else { return Vec::new() };
    let mut wrong = Vec::new();
    for cluster in costs {
        let ratios = [
            ("the growth of idle messages", cluster.idle_messages / first.idle_messages, GROWTH_MAX),
            ("the growth of idle bytes", cluster.idle_bytes / first.idle_bytes, GROWTH_MAX),
            ("the growth of messages for a transaction", cluster.messages_per_transaction / first.messages_per_transaction, GROWTH_MAX),
            ("the busiest node over the median", cluster.busiest.0.max(cluster.busiest.1), BUSIEST_MAX),
        ];
        let beyond = ratios.into_iter().filter(|(_, ratio, most)| ratio.is_nan() || ratio > most);
        wrong.extend(beyond.map(|(what, ratio, most)| format!("{} nodes: {what} is {ratio:.2}, above {most}", cluster.nodes)));
    }
    wrong
}
