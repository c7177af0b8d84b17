//! Tables that change their minds: what is wanted of ranges is something else again and again, while everything else goes on. So ranges are split at new borders, replicas come
//! and go in both kinds, and leases go where they are wanted.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::{Entropy, Rng};
use meridian_replication::api::SystemKv;
use meridian_replication::span_config::{Constraint, Demanded, Share, SpanConfig, span_config_key, span_config_rows};
use meridian_txn::System;
use rand::Rng as _;
use rand::seq::IndexedRandom as _;
use tokio::time::sleep;

use super::cluster::Cluster;
use super::nemesis::how_long;
use super::workload::span;

/// Workloads whose rows are such a table's.
const WORKLOADS: [&str; 7] = ["bank/", "comment/", "fork/", "list/", "pair/", "register/", "skew/"];
/// How often leaseholders look then.
pub const LOOK: Duration = Duration::from_millis(300);

/// Changes wishes until it is aborted.
pub async fn run(cluster: Arc<Cluster>) {
    let mut rng = Entropy::seeded(cluster.plan.seed).fork("wishes").rng();
    loop {
        sleep(how_long(&mut rng, 100, 1200)).await;
        let Some(process) = cluster.process(rng.random_range(0..cluster.plan.nodes)) else { continue };
        let table = span(WORKLOADS.choose(&mut rng).unwrap_or(&"bank/"));
        let config = rng.random_bool(0.8).then(|| SpanConfig { end: table.end.to_vec(), ..draw(&cluster, &mut rng) });
        tracing::info!(?table, ?config, "a table wants something of its ranges");
        let (kv, key) = (System::new(process.kv.clone()), span_config_key(&table.start));
        drop(process);
        // One that does not get through is no wish.
        if let Ok(before) = kv.get(key.clone()).await {
            let _ = kv.compare_and_set(key, before, config.map(|config| config.to_stored())).await;
        }
    }
}

/// Takes all wishes back.
pub async fn forget(cluster: &Cluster) -> Result<(), String> {
    let process = cluster.process(0).ok_or("the first node is down")?;
    let kv = System::new(process.kv.clone());
    for (key, value) in kv.scan(span_config_rows()).await.map_err(|error| error.to_string())? {
        kv.compare_and_set(key, Some(value), None).await.map_err(|error| error.to_string())?;
    }
    Ok(())
}

fn draw(cluster: &Cluster, rng: &mut Rng) -> SpanConfig {
    let region = |rng: &mut Rng| format!("region-{}", rng.random_range(0..cluster.plan.regions));
    let mut share = |most: u32| {
        let (demanded, value) = (if rng.random_bool(0.8) { Demanded::Required } else { Demanded::Prohibited }, region(rng));
        Share { replicas: rng.random_range(0..=most), constraints: vec![Constraint { demanded, tier: "region".into(), value }] }
    };
    let (placed, voters_placed) = (share(2), share(2));
    let lease = Constraint::region(&region(rng));
    let mut some = |share: Share| if rng.random_bool(0.5) { vec![share] } else { Vec::new() };
    SpanConfig {
        placed: some(placed),
        voters_placed: some(voters_placed),
        voters: *[0, 1, 3, 5].choose(rng).unwrap_or(&0),
        replicas: rng.random_range(0..=cluster.plan.nodes as u32),
        leases: if rng.random_bool(0.5) { vec![vec![lease]] } else { Vec::new() },
        range_mib: rng.random_range(0..=1),
        ..SpanConfig::default()
    }
}
