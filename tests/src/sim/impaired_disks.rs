//! A leaseholder's disk stalls or becomes slow for so long that other nodes must take its leases.

use std::time::Duration;

use meridian_clock::Rng;
use meridian_replication::api::{RangeAdmin as _, RangeHost as _};
use tokio::time::sleep;

use super::cluster::Cluster;
use super::plan::Fault;

/// How long the fault lasts.
pub const DURATION: Duration = Duration::from_secs(8);
/// The leases must have moved within this time.
const FAILOVER_LIMIT: Duration = Duration::from_secs(5);

/// Makes each sync of one leaseholder take `sync_time`. One disk at a time, and the strike lasts until its node has recovered.
pub async fn impair(cluster: &Cluster, sync_time: Duration, rng: &mut Rng) {
    let Ok(_alone) = cluster.aiming.try_lock() else { return };
    let Some(node) = cluster.any_range(rng).map(|(_, _, process)| process.id()) else { return };
    let Some(victim) = (0..cluster.plan.nodes).find(|index| cluster.node(*index) == Some(node)) else { return };
    cluster.machines[victim].set_sync_time(sync_time);
    // A node without writes notices nothing.
    while cluster.process(victim).is_some_and(|process| process.store.sync_latency() < Duration::from_millis(100)) {
        sleep(Duration::from_millis(10)).await;
    }
    sleep(FAILOVER_LIMIT - Duration::from_millis(100)).await;
    // Beside other faults a range may need this node for its quorum.
    let is_only_fault = cluster.plan.faults.iter().all(|fault| matches!(fault, Fault::DiskHang | Fault::DiskSlow));
    let kept = cluster.process(victim).map_or(0, |process| process.store.leaseholder_ranges().len());
    if is_only_fault && cluster.plan.nodes >= 3 && kept > 0 {
        cluster.wrong(format!("{node} still holds {kept} leases {FAILOVER_LIMIT:?} after its syncs began to take {sync_time:?}"));
    }
    sleep(DURATION - FAILOVER_LIMIT).await;
    cluster.machines[victim].set_sync_time(cluster.plan.sync_time);
    while cluster.process(victim).is_some_and(|process| process.store.has_impaired_disk(node)) {
        sleep(Duration::from_millis(100)).await;
    }
}
