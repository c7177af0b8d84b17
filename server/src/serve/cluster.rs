//! How a node reaches its peers.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use meridian_clock::{Clock, Entropy, TaskGroup};
use meridian_replication::placement::{QueueOptions, SPLIT_REQUESTS};
use meridian_replication::registry::{Addresses, RegistryOptions};
use meridian_replication::store::{MERGE_REQUESTS_PART, StoreConfig};
use meridian_replication::transport::LatencyMatrix;
use meridian_replication::transport::grpc::{GrpcConfig, GrpcTransport, TransportLimits};
use meridian_storage::ActiveVersion;
use tokio::net::lookup_host;

use super::{ServeOptions, flags, security};
use crate::http::Metric;
use crate::node::Node;

/// Flags about peers, of a node that has some.
#[derive(Clone, Debug, clap::Args)]
pub struct ClusterFlags {
    /// Address for node-to-node connections.
    #[arg(long, default_value = "127.0.0.1:26357", help_heading = "Addresses")]
    pub(crate) rpc_listen: String,
    /// Address at which other nodes reach this one, if it differs from --rpc-listen: for example in a container, or with 0.0.0.0.
    #[arg(long, value_name = "HOST:PORT", help_heading = "Addresses")]
    pub(crate) advertise: Option<String>,
    /// Node-to-node addresses of the other nodes, comma-separated. The list may include this node.
    #[arg(long, value_delimiter = ',', required = true)]
    pub(crate) join: Vec<String>,
    /// File with round-trip times between regions. The node delays its messages to simulate them.
    #[arg(long, help_heading = "Testing on one machine")]
    pub(crate) latency_matrix: Option<PathBuf>,
    /// Time after which the cluster replaces the replicas of an unreachable node.
    #[arg(long, value_parser = flags::duration, default_value = "300s")]
    pub(crate) dead_after: Duration,
    /// Requests per second above which a range splits, if they come through several nodes and a split would halve them. 0 disables this.
    #[arg(long, default_value_t = SPLIT_REQUESTS)]
    pub(crate) range_max_requests: u64,
}

/// Flags about upgrades, of every node.
#[derive(Clone, Debug, clap::Args)]
pub struct UpgradeFlags {
    /// Time that all nodes must have run a newer release before the cluster finishes the upgrade. After that, no node can be downgraded.
    /// `meridian upgrade finish` skips the wait.
    #[arg(long, value_parser = flags::duration, default_value = "1h")]
    pub(crate) finish_upgrade_after: Duration,
}

impl ClusterFlags {
    /// Where others may listen: a node's own address in its join list is how scripts start all nodes alike.
    pub(super) fn others(&self) -> Vec<String> {
        let own = [Some(&self.rpc_listen), self.advertise.as_ref()];
        self.join.iter().filter(|address| !own.contains(&Some(*address))).cloned().collect()
    }

    /// The address that others are told. `address`: where the node listens.
    fn told(&self, address: SocketAddr) -> String {
        if self.advertise.is_none() && address.ip().is_unspecified() {
            tracing::warn!(
                "other nodes are told that this one is at {address}, where they find themselves: name an address of this host with --advertise"
            );
        }
        self.advertise.clone().unwrap_or_else(|| address.to_string())
    }
}

/// Where others find this node. `rpc`: where it listens for them.
pub(super) fn addresses(options: &ServeOptions, rpc: SocketAddr) -> Addresses {
    let rpc = options.member.as_ref().map_or_else(|| rpc.to_string(), |member| member.cluster.told(rpc));
    Addresses { rpc, sql: options.node.clients.listen.clone(), http: options.node.http.clone() }
}

/// Listens for peers.
pub(super) async fn open_transport(
    options: &ServeOptions,
    clock: &Clock,
    entropy: &Entropy,
    tasks: &TaskGroup,
) -> Result<Arc<GrpcTransport>> {
    let latency = match options.member.as_ref().and_then(|member| member.cluster.latency_matrix.as_ref()) {
        None => LatencyMatrix::new(),
        Some(file) => {
            let text = std::fs::read_to_string(file).with_context(|| format!("reading {}", file.display()))?;
            LatencyMatrix::from_str(&text).with_context(|| format!("reading {}", file.display()))?
        }
    };
    let tls = options.node.security.certs_dir.as_ref().filter(|_| !options.node.security.insecure).map(|dir| security::tls_paths(dir));
    // A single node talks to nobody: any free loopback port will do.
    let listen = resolve(options.member.as_ref().map_or("127.0.0.1:0", |member| &member.cluster.rpc_listen)).await?;
    let region = options.node.locality.tier("region").unwrap_or_default().to_owned();
    let store = &options.node.store;
    let version = ActiveVersion::of_store(&store.data_dir)?;
    let config = GrpcConfig { listen, region, latency, tls, limits: TransportLimits::default(), version, gc_ttl: Some(store.gc_ttl) };
    Ok(GrpcTransport::start(config, clock.clone(), entropy, tasks.clone()).await?)
}

async fn resolve(address: &str) -> Result<SocketAddr> {
    let mut found = lookup_host(address).await.with_context(|| format!("resolving {address}"))?;
    found.next().with_context(|| format!("{address} has no address"))
}

/// A cluster of one node keeps one replica of each range, and does not call that too few.
pub(super) fn placement(options: &ServeOptions) -> QueueOptions {
    // A copy may take any time: the store gives it up when it makes no progress.
    let mut placement = QueueOptions { step_deadline: Duration::from_secs(24 * 3600), ..QueueOptions::default() };
    match &options.member {
        Some(member) => placement.split_requests = member.cluster.range_max_requests,
        None => placement.policy.replication_factor = 1,
    }
    placement
}

/// How ranges split, merge and move.
pub(super) fn store(options: &ServeOptions, memtable_bytes: usize) -> StoreConfig {
    let store = &options.node.store;
    let defaults = StoreConfig::default();
    let most = options.member.as_ref().map_or(0, |member| member.cluster.range_max_requests);
    StoreConfig {
        workers: std::thread::available_parallelism().map_or(0, usize::from).max(defaults.workers),
        range_max_bytes: store.range_max_mib << 20,
        // Larger memtables help only if the log does not flush them early. A range's log should stay well below the size of its snapshot.
        flush_log_bytes: (memtable_bytes as u64 / 3).min((store.range_max_mib << 20) / 4).max(defaults.flush_log_bytes),
        snapshot_bytes_per_second: options.member.as_ref().map_or(super::SNAPSHOT_RATE_MIB, |member| member.snapshot_rate_mib) << 20,
        merge_after: store.range_merge_after,
        merge_requests: if most == 0 { defaults.merge_requests } else { most / MERGE_REQUESTS_PART },
        ..defaults
    }
}

/// The registry's times.
pub(super) fn registry_options(options: &ServeOptions) -> RegistryOptions {
    let defaults = RegistryOptions::default();
    RegistryOptions {
        dead_after: options.member.as_ref().map_or(defaults.dead_after, |member| member.cluster.dead_after),
        finish_upgrade_after: options.node.upgrade.finish_upgrade_after,
        gc_ttl: Some(options.node.store.gc_ttl),
        ..defaults
    }
}

/// Figures of ranges and replicas.
pub(super) fn metrics(node: &Node) -> Vec<Metric> {
    let mut metrics = vec![];
    let version = "The version in which this node writes: it rises when an upgrade of the cluster is finished.";
    metrics.push(Metric::gauge("cluster_version", version, u64::from(node.registry.version().get().0)));
    let placement = node.placement();
    metrics.push(Metric::gauge("node_id", "The id of this node in the cluster.", u64::from(node.id().0)));
    metrics.push(Metric::gauge(
        "ranges_idle",
        "Quiet ranges led here, whose closed timestamps are told by node.",
        node.store.idle_ranges() as u64,
    ));
    metrics.push(Metric::gauge("ranges_leaseholder", "Ranges whose lease this node holds.", placement.ranges));
    metrics.push(Metric::gauge("ranges_underreplicated", "Of those, ranges with fewer replicas than wanted.", placement.under_replicated));
    let help = "Leases that this node gave to the node (or region) that most of their requests come from.";
    metrics.push(Metric::counter("leases_followed_load_total", help, node.leases_followed()));
    let help = "Of those, ranges whose replicas or lease stand elsewhere than a table wants them, since too few nodes are there.";
    metrics.push(Metric::gauge("ranges_misplaced", help, placement.misplaced));
    let help = "Ranges that this node has split because they were asked for more than their share.";
    metrics.push(Metric::counter("ranges_split_by_load_total", help, node.ranges_halved()));
    let help = "Small and quiet ranges that became part of a neighbour led by this node.";
    metrics.push(Metric::counter("ranges_merged_total", help, node.store.ranges_merged()));
    metrics.push(Metric::gauge("ranges_impaired", "Of those, ranges with a replica on a node that is not live.", placement.impaired));
    metrics.push(Metric::gauge("ranges_unpublished", "Range addresses still to be published.", node.store.unpublished() as u64));
    let replicas = meridian_replication::api::RangeAdmin::replica_count(&*node.store);
    metrics.push(Metric::gauge("replicas", "Replicas on this node.", replicas));
    metrics
}
