//! A cluster of any size with 30 replicas and one client on each node: what it sends when idle and for a transaction, and that it survives a lost zone.
//!
//! Nodes have the timers of the product here, because those decide the costs. [`compare`] checks that the costs do not grow with the cluster.

mod clients;
mod costs;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use meridian_clock::Rng;
use meridian_replication::addressing::address_key;
use meridian_replication::api::{NodeId, RangeHost as _};
use meridian_storage::Key;
use tokio::time::{Instant, sleep, timeout};

use self::clients::Clients;
pub use self::costs::{Costs, compare};
use super::jobs::{process, run, run_with_retries, wait_until};
use super::storage;
use crate::sim::cluster::Cluster;

/// The name under which `--scenarios` asks for this run.
pub const NAME: &str = "scale";
const REPLICAS_PER_NODE: usize = 30;
const ROWS_PER_RANGE: usize = 4;
/// Range addressing is split after the addresses of so many ranges.
const ADDRESSES_PER_RANGE: usize = 128;
/// A copyset has fewer than 18 nodes.
const PEERS_MAX: usize = 16;
/// The replicas must be spread, and at rest, within this time.
const PLACEMENT_LIMIT: Duration = Duration::from_secs(600);
/// Placement is at rest when nothing has moved for so long.
const REST: Duration = Duration::from_secs(8);
/// How long traffic is counted, and how long the clients run before that.
const MEASURED: Duration = Duration::from_secs(10);
const WARM_UP: Duration = Duration::from_secs(15);
/// After the loss of a zone, and after its return, every client must commit and every node must know within this time.
const RECOVERY_LIMIT: Duration = Duration::from_secs(10);
const SCHEMA_CHANGE_LIMIT: Duration = Duration::from_secs(120);

pub(super) async fn run_phases(cluster: &Arc<Cluster>, rng: &mut Rng) -> Result<(), String> {
    let rows = cluster.plan.nodes * REPLICAS_PER_NODE / 3 * ROWS_PER_RANGE;
    wait_until(cluster, 0, "SQL starts", "true").await?;
    run(process(cluster, 0)?, "CREATE TABLE accounts (id int PRIMARY KEY, balance bigint)").await?;
    run(process(cluster, 0)?, &format!("INSERT INTO accounts SELECT generate_series(1, {rows}), 0")).await?;
    split(cluster).await?;
    come_to_rest(cluster).await?;
    let mut costs = Costs::of_idle(cluster, &traffic(cluster).await);
    let clients = Clients::start(cluster, rows, rng)?;
    sleep(WARM_UP).await;
    let before = clients.commits();
    costs.add_load(&traffic(cluster).await, clients.commits() - before);
    tracing::info!(%costs, "the traffic is measured");
    *cluster.costs.lock() = Some(costs);
    if costs.peers > PEERS_MAX {
        return Err(format!("a node shares ranges with {} others", costs.peers));
    }
    lose_zone(cluster, &clients, rng).await?;
    wait_until(cluster, 0, "the transfers add up", &format!("count(*) = {rows} AND sum(balance) = 0 AND every(note = 7) FROM accounts"))
        .await
}

/// Halves the table until it has its ranges. Its replicas spread meanwhile, as those of a growing table do.
async fn split(cluster: &Cluster) -> Result<(), String> {
    let starts: Vec<Key> = storage::row_keys(&*process(cluster, 0)?, "accounts").await?.into_iter().step_by(ROWS_PER_RANGE).collect();
    let split_at =
        async |node: usize, key: Key| process(cluster, node)?.kv.split_at(key).await.map_err(|error| format!("splitting: {error}"));
    for step in std::iter::successors(Some(starts.len().next_power_of_two() / 2), |step| Some(step / 2).filter(|step| *step > 0)) {
        let splits = (step..starts.len()).step_by(2 * step).map(|at| split_at(at / step % cluster.plan.nodes, starts[at].clone()));
        try_join_all(splits).await?;
        let is_spread = || if replicas(cluster).1 <= REPLICAS_PER_NODE / 2 { Ok(()) } else { Err(format!("{:?}", replicas(cluster))) };
        if step > 2 {
            within(PLACEMENT_LIMIT, "the replicas are spread", is_spread).await?;
        }
        tracing::info!(ranges = starts.len() / step, replicas = ?replicas(cluster), "the table is split");
    }
    for start in starts.iter().step_by(ADDRESSES_PER_RANGE).skip(1) {
        split_at(0, address_key(start)).await?;
    }
    Ok(())
}

/// The fewest and the most replicas on a node.
fn replicas(cluster: &Cluster) -> (usize, usize) {
    let counts: Vec<usize> = cluster.processes().iter().map(|process| process.store.replicas().len()).collect();
    (counts.iter().copied().min().unwrap_or(0), counts.iter().copied().max().unwrap_or(0))
}

/// The most nodes that one node shares ranges with.
fn peers(cluster: &Cluster) -> usize {
    let of_node = |process: &Arc<crate::sim::node::Process>| {
        let ranges = process.store.replicas().into_iter().map(|replica| replica.descriptor());
        ranges.flat_map(|range| range.replicas.clone()).map(|replica| replica.node).collect::<BTreeSet<_>>().len().saturating_sub(1)
    };
    cluster.processes().iter().map(of_node).max().unwrap_or(0)
}

async fn come_to_rest(cluster: &Cluster) -> Result<(), String> {
    let (mut last, mut since) = (Vec::new(), Instant::now());
    within(PLACEMENT_LIMIT, "placement comes to rest", || {
        let now: Vec<_> = cluster.served().unwrap_or_default().iter().map(|(range, holder)| (range.generation, holder.id())).collect();
        let (changes, (fewest, most)) = (now.len() - now.iter().zip(&last).filter(|(a, b)| a == b).count(), replicas(cluster));
        tracing::info!(changes, fewest, most, peers = peers(cluster), "placement");
        if changes > 0 || now.is_empty() {
            (last, since) = (now, Instant::now());
        }
        let is_even = 2 * fewest >= REPLICAS_PER_NODE && 2 * most <= 3 * REPLICAS_PER_NODE;
        if is_even && since.elapsed() >= REST { cluster.settled() } else { Err(format!("nodes have {fewest} to {most} replicas")) }
    })
    .await
}

async fn traffic(cluster: &Cluster) -> costs::ByNode {
    cluster.network.take_traffic();
    sleep(MEASURED).await;
    cluster.network.take_traffic()
}

/// The zone of the catalog's leaseholder dies, and returns after some schema changes.
async fn lose_zone(cluster: &Arc<Cluster>, clients: &Clients, rng: &mut Rng) -> Result<(), String> {
    let catalog = meridian_sql::catalog::keys::table_prefix(0);
    let holder = (0..cluster.plan.nodes).find(|index| cluster.process(*index).is_some_and(|process| process.kv.has_lease_of(&catalog)));
    let zone = cluster.machines[holder.ok_or("the catalog has no leaseholder")?].locality.clone();
    let (lost, left): (Vec<usize>, Vec<usize>) = (0..cluster.plan.nodes).partition(|index| cluster.machines[*index].locality == zone);
    lost.iter().for_each(|index| _ = cluster.crash(*index, rng));
    recover(cluster, clients).await?;
    let changes =
        ["ALTER TABLE accounts ADD note int DEFAULT 7", "CREATE TABLE notes (id int PRIMARY KEY)", "CREATE INDEX ON accounts (note)"];
    for (change, gateway) in changes.into_iter().zip(left.iter().rev()) {
        let (began, done) = (Instant::now(), timeout(SCHEMA_CHANGE_LIMIT, run_with_retries(process(cluster, *gateway)?, change)).await);
        done.map_err(|_| format!("{change} hangs"))??;
        tracing::info!(change, took = ?began.elapsed(), "a schema change is done");
    }
    let reads = left.iter().map(async |gateway| run(process(cluster, *gateway)?, "SELECT note FROM accounts WHERE id = 1").await);
    if let Some(wrong) = join_all(reads).await.into_iter().find(|answer| answer.as_deref() != Ok("7")) {
        return Err(format!("a gateway lacks the new column: {wrong:?}"));
    }
    join_all(lost.iter().map(|index| cluster.start(*index))).await;
    lost.iter().try_for_each(|index| clients.restart(cluster, *index))?;
    recover(cluster, clients).await
}

async fn recover(cluster: &Cluster, clients: &Clients) -> Result<(), String> {
    let (began, running) = (Instant::now(), cluster.processes());
    let expected: BTreeMap<NodeId, _> = running.iter().map(|process| (process.id(), process)).collect();
    within(RECOVERY_LIMIT, "every client commits", || clients.have_committed_since(cluster, began)).await?;
    tracing::info!(took = ?began.elapsed(), nodes = running.len(), "every client has committed");
    within(RECOVERY_LIMIT.saturating_sub(began.elapsed()), "every node knows which nodes are live", || {
        let is_right = |node: &meridian_txn::api::NodeInfo| node.live == expected.contains_key(&node.id);
        let wrong =
            running.iter().find_map(|process| Some((process.id(), process.kv.nodes().into_iter().find(|node| !is_right(node))?.id)));
        wrong.map_or(Ok(()), |(node, other)| Err(format!("{node} is wrong about {other}")))
    })
    .await?;
    tracing::info!(took = ?began.elapsed(), "every node knows which nodes are live");
    Ok(())
}

/// Like `sim::eventually`, for checks that take long.
async fn within(limit: Duration, what: &str, mut check: impl FnMut() -> Result<(), String>) -> Result<(), String> {
    let deadline = Instant::now() + limit;
    while let Err(why) = check() {
        if Instant::now() >= deadline {
            return Err(format!("not within {limit:?}: {what}: {why}"));
        }
        sleep(Duration::from_millis(500)).await;
    }
    Ok(())
}
