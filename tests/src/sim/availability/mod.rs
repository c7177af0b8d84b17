//! Checks availability: under a fault that the placement promises to survive, each client that reaches a majority commits within [`COMMIT_LIMIT`].
//!
//! Each node has a probe. Like a SQL statement, its transaction needs the system data and one range of a table. The usual clients work beside the
//! probes, on ranges with three voters that may be lost, and their history is checked as in any run.

mod plan;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{join_all, try_join_all};
use meridian_clock::{Entropy, Rng};
use meridian_replication::addressing::address_key;
use meridian_replication::api::{NodeId, RangeAdmin as _, SystemKv as _};
use meridian_replication::registry::cluster_key;
use meridian_replication::span_config::{Constraint, Share, SpanConfig, span_config_key};
use meridian_storage::{Key, Span};
use meridian_txn::api::{Columns, Expect, Get, KvError, LockStrength, LockWait, Locking, TxnOptions};
use meridian_txn::{System, Txn};
use rand::Rng as _;
use rand::seq::SliceRandom as _;
use tokio::time::{Instant, sleep, timeout};

pub use self::plan::{Outage, Placement, Scenario};
use super::cluster::Cluster;
use super::{START_LIMIT, eventually};

/// How long a probe may take, with all its retries.
const COMMIT_LIMIT: Duration = Duration::from_secs(10);
/// Probes begin for this long. It is longer than `dead_after`, so repairs begin too.
const OUTAGE_TIME: Duration = Duration::from_secs(6);
const PROBE_PAUSE: Duration = Duration::from_millis(250);
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// How long [`Outage::Pause`] lasts.
const PAUSE_TIME: Duration = Duration::from_millis(700);
/// With many ranges, one message costs a replica this much: a hundred times what it does on a real node.
const STEP_TIME: Duration = Duration::from_millis(2);
/// The probed table. It lies above the keys of all other workloads.
const TABLE: u8 = 0x20;
const CATALOG_KEY: &[u8] = &[0x10, 0, 0, 0, 0, b'v'];

fn table_span() -> Span {
    Span::prefix(vec![TABLE])
}

fn range_start(range: usize) -> Key {
    Key::from([&[TABLE][..], &(range as u16).to_be_bytes()].concat())
}

/// Creates the probed table, and waits until everything is placed.
pub(super) async fn prepare(cluster: &Arc<Cluster>, scenario: &Scenario) -> Result<(), String> {
    let kv = cluster.process(0).ok_or("the first node is gone")?.kv.clone();
    let (span, voters) = (table_span(), scenario.voters() as u32);
    let mut config = SpanConfig { end: span.end.to_vec(), voters, replicas: voters, ..SpanConfig::default() };
    if let Placement::Home(region) = scenario.placement {
        config.voters_placed = vec![Share { replicas: 0, constraints: vec![Constraint::region(&cluster.machines[region].region)] }];
    }
    let stored = System::new(kv.clone()).compare_and_set(span_config_key(&span.start), None, Some(config.to_stored())).await;
    stored.map_err(|error| format!("placing the probed table: {error}"))?;
    kv.tell_of_wishes().await;
    let is_placed = || placed(cluster, scenario);
    eventually(START_LIMIT, "the probed table is placed", is_placed).await?;
    // Halving lets the splits run side by side.
    for step in std::iter::successors(Some(scenario.ranges.next_power_of_two() / 2), |step| Some(step / 2).filter(|step| *step > 0)) {
        let splits = (step..scenario.ranges).step_by(2 * step.max(1)).map(|range| kv.split_at(range_start(range)));
        try_join_all(splits).await.map_err(|error| format!("splitting the probed table: {error}"))?;
    }
    if scenario.has_many_ranges() {
        let has_share = |process: &Arc<super::Process>| process.store.leaseholder_ranges().len() * 2 * scenario.nodes >= scenario.ranges;
        eventually(START_LIMIT, "leases are spread", || {
            if cluster.processes().iter().all(has_share) { Ok(()) } else { Err("not yet".into()) }
        })
        .await?;
    }
    eventually(START_LIMIT, "the ranges of the probed table are placed", is_placed).await
}

/// Whether every range has its voters, and has them where a promise needs them.
fn placed(cluster: &Cluster, scenario: &Scenario) -> Result<(), String> {
    cluster.settled_with(&table_span(), scenario.voters())?;
    let region = |node: NodeId| (0..scenario.nodes).find(|index| cluster.node(*index) == Some(node)).map(|index| index % scenario.regions);
    for (range, _) in cluster.served()? {
        let in_region = |wanted: usize| range.replicas.iter().filter(|replica| region(replica.node) == Some(wanted)).count();
        let is_placed = match scenario.placement {
            _ if range.span.overlaps(&table_span()) && !table_span().covers(&range.span) => false,
            Placement::Home(home) if table_span().covers(&range.span) => in_region(home) == range.replicas.len(),
            _ => scenario.regions == 1 || (0..scenario.regions).all(|region| in_region(region) * 2 < range.replicas.len()),
        };
        if !is_placed {
            return Err(format!("{} of {:?} has the replicas {:?}", range.id, range.span, range.replicas));
        }
    }
    Ok(())
}

/// Causes the outage and probes until it is over. [`super::nemesis::heal`] is due afterwards.
pub(super) async fn run(cluster: &Arc<Cluster>, scenario: &Scenario) {
    let rng = &mut Entropy::seeded(cluster.plan.seed).fork("outage").rng();
    let set_step_time = |time: Duration| cluster.processes().iter().for_each(|process| process.store.simulate_step_time(time));
    set_step_time(if scenario.has_many_ranges() { STEP_TIME } else { Duration::ZERO });
    let lost = lost_nodes(cluster, scenario, rng);
    let delay = Duration::from_millis(rng.random_range(500..1500));
    let until = Instant::now() + delay + OUTAGE_TIME;
    let probes = join_all((0..scenario.nodes).filter(|index| !lost.contains(index)).map(|index| probe(cluster, scenario, index, until)));
    let outage = async {
        sleep(delay).await;
        tracing::info!(?scenario, ?lost, "the outage begins");
        strike(cluster, scenario, &lost, rng).await;
    };
    futures::join!(probes, outage);
    set_step_time(Duration::ZERO);
}

/// The machines that the outage takes away.
fn lost_nodes(cluster: &Cluster, scenario: &Scenario, rng: &mut Rng) -> BTreeSet<usize> {
    let mut all: Vec<usize> = (0..scenario.nodes).collect();
    all.shuffle(rng);
    match scenario.outage {
        Outage::Nodes => {
            let system = cluster.served().unwrap_or_default().into_iter().nth(rng.random_range(0..3)).map(|(range, _)| range);
            all.sort_by_key(|index| cluster.node(*index).zip(system.as_ref()).is_none_or(|(node, range)| range.replica_on(node).is_none()));
            all.into_iter().take(scenario.voters() / 2).collect()
        }
        Outage::Region => {
            let region = all.iter().map(|index| index % scenario.regions).find(|region| scenario.placement != Placement::Home(*region));
            all.into_iter().filter(|index| Some(index % scenario.regions) == region).collect()
        }
        Outage::Link | Outage::Pause => BTreeSet::new(),
    }
}

async fn strike(cluster: &Cluster, scenario: &Scenario, lost: &BTreeSet<usize>, rng: &mut Rng) {
    let nodes_of = |test: &dyn Fn(usize) -> bool| {
        (0..scenario.nodes).filter(|index| test(*index)).filter_map(|index| cluster.node(index)).collect::<Vec<_>>()
    };
    match scenario.outage {
        Outage::Nodes | Outage::Region if rng.random_bool(0.5) => lost.iter().for_each(|index| _ = cluster.crash(*index, rng)),
        Outage::Nodes | Outage::Region => {
            cluster.network.partition_groups(&nodes_of(&|index| lost.contains(&index)), &nodes_of(&|index| !lost.contains(&index)));
        }
        Outage::Link => {
            let sides = if scenario.regions > 1 { scenario.regions } else { scenario.nodes };
            let one = rng.random_range(0..sides);
            let other = (one + rng.random_range(1..sides)) % sides;
            cluster.network.partition_groups(&nodes_of(&|index| index % sides == one), &nodes_of(&|index| index % sides == other));
        }
        Outage::Pause => {
            let Some(node) = cluster.processes().iter().max_by_key(|process| process.store.leaseholder_ranges().len()).map(|p| p.id())
            else {
                return;
            };
            cluster.network.pause(node);
            sleep(PAUSE_TIME).await;
            cluster.network.resume(node);
        }
    }
}

/// Commits one transaction after another at a gateway, and reports the first that takes too long.
async fn probe(cluster: &Cluster, scenario: &Scenario, gateway: usize, until: Instant) {
    let Some(kv) = cluster.process(gateway).map(|process| process.kv.clone()) else {
        return cluster.wrong(format!("node {gateway} is down"));
    };
    let mut rng = Entropy::seeded(cluster.plan.seed).fork(&format!("probe {gateway}")).rng();
    while Instant::now() < until {
        let key = Key::from([&range_start(rng.random_range(0..scenario.ranges))[..], &[gateway as u8]].concat());
        let mut last_error = None;
        let commit = async {
            loop {
                let mut txn = kv.begin(TxnOptions::default());
                let Err(error) = write(txn.as_mut(), &key).await else { break };
                last_error = Some(error);
                txn.rollback().await;
                sleep(RETRY_PAUSE).await;
            }
        };
        if timeout(COMMIT_LIMIT, commit).await.is_err() {
            return cluster
                .wrong(format!("[availability] {} commits nothing for {COMMIT_LIMIT:?} in {scenario:?}: {last_error:?}", kv.node()));
        }
        sleep(PROBE_PAUSE).await;
    }
}

async fn write(txn: &mut Txn, key: &Key) -> Result<(), KvError> {
    let get = |key: Key, lock: Option<Locking>| Get { key, columns: Columns::All, lock };
    txn.get([address_key(b""), cluster_key(), Key::from_static(CATALOG_KEY)].map(|key| get(key, None)).into()).await?;
    txn.get(vec![get(key.clone(), Some(Locking { strength: LockStrength::Update, wait: LockWait::Block(None) }))]).await?;
    txn.put(key.clone(), Bytes::from_static(b"probe"), Expect::AsRead)?;
    txn.commit().await.map(drop)
}
