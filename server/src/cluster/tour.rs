//! `cluster tour`: what distance costs the sample shop, and what the loss of a node does to it.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use meridian_client::gateway::explain;
use tokio_postgres::Client;

use super::state::{ClusterState, NodeEntry};
use super::{NodeArg, process, sample, wait};

/// Each statement runs once to fill the gateway's caches, and then this often.
const RUNS: usize = 3;
/// With fewer nodes, no range survives the loss of one.
const NODES_TO_SURVIVE: usize = 3;
const FAILOVER_LIMIT: Duration = Duration::from_secs(60);
const PLACEMENT_LIMIT: Duration = Duration::from_secs(60);
const READ_PRODUCT: &str = "SELECT price FROM products WHERE product_id = 1";
const TRIPS_METRIC: &str = "meridian_txn_trips_between_regions_total ";

/// A region of the shop, with a session at its first node.
struct Region<'a> {
    node: &'a NodeEntry,
    client: Client,
    /// A customer who lives there.
    customer: i32,
}

fn read(customer: i32) -> String {
    format!("SELECT name FROM customers WHERE customer_id = {customer}")
}

fn update(customer: i32) -> String {
    format!("UPDATE customers SET created_at = now() WHERE customer_id = {customer}")
}

pub(crate) async fn run(state: &ClusterState) -> Result<()> {
    if let Some(node) = state.nodes.iter().find(|node| !node.running()) {
        anyhow::bail!("node {0} is down: run `meridian cluster restart {0}` first", node.number);
    }
    let regions = connect(state).await?;
    wait_until_local(&regions).await?;
    println!("Each customer is stored in one region, and each product in all. A trip is a request to another region.");
    for (at, region) in regions.iter().enumerate() {
        println!("\nFrom {} (node {}):", region.node.region, region.node.number);
        region.show("read a customer who lives here", &read(region.customer)).await?;
        if let Some(other) = regions.iter().cycle().nth(at + 1).filter(|_| regions.len() > 1) {
            region.show(&format!("read a customer in {}", other.node.region), &read(other.customer)).await?;
        }
        region.show("read a product", READ_PRODUCT).await?;
        region.show("update a customer who lives here", &update(region.customer)).await?;
    }
    if regions.len() > 1 && state.nodes.len() < NODES_TO_SURVIVE * regions.len() {
        println!("\nAn update also waits for a second replica. With fewer than three nodes in a region, that may be in another one.");
    }
    match regions.split_last() {
        Some((lost, others)) if !others.is_empty() && state.nodes.len() >= NODES_TO_SURVIVE => lose_node(state, lost, others).await,
        _ => {
            println!("\nThe rest of the tour kills a node. It needs two regions and three nodes.");
            Ok(())
        }
    }
}

/// Waits until the ranges of the shop have moved to their regions.
pub(crate) async fn wait_for_placement(state: &ClusterState) -> Result<()> {
    wait_until_local(&connect(state).await?).await
}

/// Gives up after [`PLACEMENT_LIMIT`]: a user may have placed the tables otherwise.
async fn wait_until_local(regions: &[Region<'_>]) -> Result<()> {
    let began = Instant::now();
    for region in regions {
        for statement in [read(region.customer), READ_PRODUCT.to_owned()] {
            while region.measure(&statement).await?.1 > 0 && began.elapsed() < PLACEMENT_LIMIT {
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        }
    }
    Ok(())
}

/// A session in each region that has customers.
async fn connect(state: &ClusterState) -> Result<Vec<Region<'_>>> {
    let mut regions = Vec::new();
    for node in state.first_nodes() {
        let client = sample::connect(&state.sql_url(node)).await?;
        let found = client.query_one("SELECT min(customer_id) FROM customers WHERE crdb_region::text = $1", &[&node.region]).await;
        let found = found.map_err(|error| anyhow!("the tour needs a new cluster with --sample-data: {}", explain(&error)))?;
        regions.extend(found.try_get::<_, Option<i32>>(0)?.map(|customer| Region { node, client, customer }));
    }
    ensure!(!regions.is_empty(), "the sample shop has no customers");
    Ok(regions)
}

impl Region<'_> {
    /// Runs a statement. Returns its time, and the trips that the node has counted meanwhile.
    async fn measure(&self, statement: &str) -> Result<(Duration, u64)> {
        let count = || async { wait::metric(self.node, TRIPS_METRIC).await.context("the node does not answer for its metrics") };
        let (before, began) = (count().await?, Instant::now());
        self.client.batch_execute(statement).await.map_err(|error| anyhow!("{statement}: {}", explain(&error)))?;
        Ok((began.elapsed(), count().await?.saturating_sub(before)))
    }

    /// Prints the median time of a statement, and its trips. The node counts those of other sessions too, so the least count is taken.
    async fn show(&self, what: &str, statement: &str) -> Result<()> {
        let (mut times, mut trips) = (Vec::new(), u64::MAX);
        for _ in 0..=RUNS {
            let (time, counted) = self.measure(statement).await?;
            times.push(time);
            trips = trips.min(counted);
        }
        times[1..].sort_unstable();
        let millis = times[1 + RUNS / 2].as_secs_f64() * 1e3;
        println!("  {what:<36}{millis:>7.1} ms   {trips} {:<7} {statement}", if trips == 1 { "trip" } else { "trips" });
        Ok(())
    }

    /// Repeats a statement until it succeeds, as an application would.
    async fn retry(&self, statement: &str) -> Result<()> {
        let began = Instant::now();
        while let Err(error) = self.client.batch_execute(statement).await {
            ensure!(began.elapsed() < FAILOVER_LIMIT && !self.client.is_closed(), "{statement}: {}", explain(&error));
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Ok(())
    }
}

/// Kills the node of a region, updates rows from the others, and starts the node again.
async fn lose_node(state: &ClusterState, lost: &Region<'_>, others: &[Region<'_>]) -> Result<()> {
    let (node, began) = (lost.node, Instant::now());
    println!("\nKilling node {} in {} (kill -9):", node.number, node.region);
    node.signal(libc::SIGKILL)?;
    process::wait_one_gone(node, Duration::from_secs(5)).await;
    let go_on = async {
        for region in others {
            for (whose, customer) in [(&region.node.region, region.customer), (&node.region, lost.customer)] {
                region.retry(&update(customer)).await?;
                println!("  {:>5.1} s later, {} has updated a customer in {whose}", began.elapsed().as_secs_f64(), region.node.region);
            }
        }
        Ok(())
    };
    let outcome: Result<()> = go_on.await;
    super::restart(&NodeArg { node: node.number, dir: state.dir.clone() }).await?;
    println!("Node {} runs again.", node.number);
    outcome
}
