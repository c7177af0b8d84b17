//! A reader changes between the gateways of one region, and that region's replica must follow it each time, also after a move of the lease.
//!
//! Before each page the primary region commits a write, which the page must see. While the replica moves, no page may leave the region.

use std::sync::Arc;
use std::time::Duration;

use meridian_replication::api::{RangeAdmin as _, RangeHost as _, ReplicaRole};
use meridian_storage::Key;
use tokio::time::{Instant, sleep};

use super::jobs::{process, run, run_with_retries, wait_until};
use super::storage;
use crate::sim::all_served;
use crate::sim::cluster::Cluster;

/// The name under which `--scenarios` asks for this run. It needs `--nodes 6` or more.
pub(super) const NAME: &str = "regional_readers";
const SCHEMA: [&str; 6] = [
    "ALTER DATABASE defaultdb PRIMARY REGION \"region-0\"",
    "ALTER DATABASE defaultdb ADD REGION \"region-1\"",
    "ALTER DATABASE defaultdb ADD REGION \"region-2\"",
    "ALTER DATABASE defaultdb SET local_reads = on",
    "CREATE TABLE page (id int PRIMARY KEY, views int)",
    "INSERT INTO page VALUES (1, 0)",
];
const READS_PER_PAGE: usize = 10;
const PAUSE: Duration = Duration::from_millis(300);
/// The first placement, and each move, must end within this time.
const LIMIT: Duration = Duration::from_secs(120);
/// A gateway's routes are current after this many pages without a trip.
const WARM_PAGES: usize = 3;

pub(super) async fn run_phases(cluster: &Arc<Cluster>) -> Result<(), String> {
    let region: Vec<usize> = (1..cluster.plan.nodes).step_by(cluster.plan.regions).collect();
    if region.len() < 2 {
        return Err(format!("{NAME} needs two nodes in each region"));
    }
    wait_until(cluster, 0, "SQL starts", "true").await?;
    for statement in SCHEMA {
        run_with_retries(process(cluster, 0)?, statement).await?;
    }
    let key = storage::row_keys(&*process(cluster, 0)?, "page").await?.pop().ok_or("the table has no row")?;
    sleep(LIMIT / 4).await;
    for gateway in region.iter().chain(&region[..1]) {
        read_page(cluster, *gateway).await?;
        move_lease(cluster, &key).await?;
        attract_replica(cluster, *gateway, &region, &key).await?;
    }
    Ok(())
}

/// Gateways that only read do not notice this.
async fn move_lease(cluster: &Arc<Cluster>, key: &Key) -> Result<(), String> {
    let served = all_served(cluster).await?;
    let (range, holder) = served.iter().find(|(range, _)| range.span.contains(key)).ok_or("the row has no range")?;
    let other = range.replicas.iter().find(|replica| replica.role == ReplicaRole::Voter && replica.node != holder.id());
    let other = other.ok_or("the range has one voter")?.node;
    holder.store.transfer_lease(range.id, other).await.map_err(|error| format!("moving the lease: {error}"))
}

/// Reads at `gateway` until it is the only node of `region` with a replica of `key`.
async fn attract_replica(cluster: &Cluster, gateway: usize, region: &[usize], key: &Key) -> Result<(), String> {
    let holders = || {
        let has_replica = |node: &usize| cluster.process(*node).is_some_and(|process| process.store.replica_for_key(key).is_some());
        region.iter().copied().filter(has_replica).collect::<Vec<_>>()
    };
    let (deadline, mut local_pages) = (Instant::now() + LIMIT, 0);
    while local_pages < WARM_PAGES || holders() != [gateway] {
        if Instant::now() >= deadline {
            return Err(format!("the replica does not follow its reader to node {gateway}: it is on {:?}", holders()));
        }
        local_pages = match read_page(cluster, gateway).await? {
            0 => local_pages + 1,
            _ if local_pages < WARM_PAGES => 0,
            trips => return Err(format!("a page at node {gateway} took {trips} trips while the replicas were on {:?}", holders())),
        };
        sleep(PAUSE).await;
    }
    Ok(())
}

/// Returns the trips between regions that the page took.
async fn read_page(cluster: &Cluster, gateway: usize) -> Result<u64, String> {
    let written = run_with_retries(process(cluster, 0)?, "UPDATE page SET views = views + 1 RETURNING views").await?;
    let reader = process(cluster, gateway)?;
    let (_, before) = reader.kv.trips();
    for _ in 0..READS_PER_PAGE {
        let read = run(reader.clone(), "SELECT views FROM page WHERE id = 1").await?;
        if read != written {
            return Err(format!("node {gateway} has read {read} after the commit of {written}"));
        }
    }
    Ok(reader.kv.trips().1 - before)
}
