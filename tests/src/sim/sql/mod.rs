//! Real SQL sessions on the simulated cluster, under the same faults as the key-value clients.
//!
//! ```text
//!   scenarios   a schema and a generator of scripts for each topic; new features add a module there
//!   script      one transaction as data: its statements, and what each of them claims
//!   gateway     SQL on one node, assembled as the server does; a connection to it
//!   loopback    the publisher of subscriptions
//!   client      runs scripts in a session of its node, and dies with that node
//!   history     every statement with its answer, in real-time order
//!   check       compares the history with the claims and with the errors that each level allows
//!   storage     below SQL: split points, the number of entries in each index, planted damage
//!   story       a violation with the transactions around it
//!   upgrade     a run of its own: the migrations to cluster version 8 on nodes that die
//!   jobs        a run of its own: the owners of background jobs fail
//!   scale       a run of its own: the traffic of a large cluster, and the loss of a zone
//!   readers     a run of its own: a replica follows its reader through the gateways of a region
//!   backups     a run of its own: the archive, backups and restores, with the files in a `bucket` that fails
//! ```
//! A run: the schema is created; clients run scripts and an auditor checks snapshots while the nemesis strikes; everything heals; every
//! client must commit again; a last audit runs; then the whole history is checked.

pub(super) mod backups;
mod bucket;
mod check;
mod client;
mod gateway;
mod history;
pub(super) mod jobs;
mod loopback;
mod readers;
pub mod scale;
mod scenarios;
mod script;
mod storage;
mod story;
mod upgrade;

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::{Entropy, Rng};
use rand::Rng as _;
use rand::seq::IndexedRandom as _;
use tokio::time::{Instant, sleep, timeout};

use super::cluster::Cluster;
use super::plan::{Level, Plan};
use super::signal::Signal;
use super::{RECOVERY_LIMIT, all_served, compare_replicas, eventually, nemesis};
pub use bucket::Bucket;
use check::{Kind, Violation};
use client::{Client, Job};
pub use gateway::Gateway;
pub use history::History;
use scenarios::{Scenario, Setting};
use script::Script;
pub use storage::split_key;

/// After everything has healed, every client must commit within this time. It covers a client that has to wait out an unreachable node
/// twice, and the longest pause of a script.
const PROGRESS_LIMIT: Duration = Duration::from_secs(60);
/// Creating the schema, and the last audit, must end within this time.
const PHASE_LIMIT: Duration = Duration::from_secs(120);
/// The run of [`upgrade`] must end within this time.
const UPGRADE_LIMIT: Duration = Duration::from_secs(600);
/// The runs of [`jobs`] and [`backups`] must end within this time.
const JOBS_LIMIT: Duration = Duration::from_secs(900);
/// Attempts at each script of the last audit.
const AUDIT_ATTEMPTS: usize = 5;
/// Sessions of each scenario, beside the plan's `clients`.
const SESSIONS_MIN: usize = 3;

/// The names of all scenarios.
pub fn scenario_names() -> impl Iterator<Item = &'static str> {
    scenarios::named().map(|(name, _)| name).chain([
        upgrade::NAME,
        jobs::NAME,
        backups::NAME,
        backups::NAME_WITH_LOADS,
        scale::NAME,
        readers::NAME,
    ])
}

/// What the seed of a run with SQL stands for.
struct Workload {
    scenarios: Vec<(&'static str, Arc<dyn Scenario>)>,
    /// Each session picks one of these.
    levels: Vec<Level>,
    /// Run in order before the clients start.
    schema: Vec<String>,
}

impl Workload {
    fn of(plan: &Plan, rng: &mut Rng) -> Result<Workload, String> {
        let setting = Setting {
            regions: plan.overrides.needs_regions() || plan.regions > 1 && rng.random_bool(0.5),
            sessions: SESSIONS_MIN + plan.clients,
            has_faults: !plan.faults.is_empty(),
        };
        let mixes: [&[Level]; 5] = [&[Level::ReadCommitted], &[Level::RepeatableRead], &[Level::Serializable], &Level::ALL, &Level::ALL];
        let mix = mixes[rng.random_range(0..mixes.len())];
        let levels = plan.overrides.level.map_or_else(|| mix.to_vec(), |level| vec![level]);
        let drawn = scenarios::draw(plan.seed, rng);
        let mut scenarios = Vec::new();
        for asked in plan.overrides.scenarios.clone().unwrap_or(drawn) {
            let (name, make) = scenarios::named().find(|(name, _)| *name == asked).ok_or(format!("there is no scenario {asked}"))?;
            scenarios.push((name, make(setting, &mut Entropy::seeded(plan.seed).fork(name).rng())));
        }
        let mut schema = Vec::new();
        if setting.regions {
            schema.push("ALTER DATABASE defaultdb PRIMARY REGION \"region-0\"".to_owned());
            schema.extend((1..plan.regions).map(|region| format!("ALTER DATABASE defaultdb ADD REGION \"region-{region}\"")));
        }
        schema.extend(scenarios.iter().flat_map(|(_, scenario)| scenario.schema()));
        Ok(Workload { scenarios, levels, schema })
    }
}

/// The phases of a run, on a cluster that is up.
pub async fn run_phases(cluster: &Arc<Cluster>) -> Result<(), String> {
    let mut rng = Entropy::seeded(cluster.plan.seed).fork("sql workload").rng();
    if cluster.plan.overrides.scenarios.as_deref().is_some_and(|names| names == [upgrade::NAME]) {
        return timeout(UPGRADE_LIMIT, upgrade::run_phases(cluster, &mut rng)).await.map_err(|_| "the upgrade hangs")?;
    }
    if jobs::is_chosen(&cluster.plan.overrides) {
        return timeout(JOBS_LIMIT, jobs::run_phases(cluster, &mut rng)).await.map_err(|_| "the jobs hang")?;
    }
    if cluster.plan.overrides.is_about_scale() {
        return Box::pin(scale::run_phases(cluster, &mut rng)).await;
    }
    if cluster.plan.overrides.scenarios.as_deref().is_some_and(|names| names == [readers::NAME]) {
        return Box::pin(readers::run_phases(cluster)).await;
    }
    if backups::is_chosen(&cluster.plan.overrides) {
        return timeout(JOBS_LIMIT, Box::pin(backups::run_phases(cluster, &mut rng))).await.map_err(|_| "the backups hang")?;
    }
    let workload = Workload::of(&cluster.plan, &mut rng)?;
    timeout(PHASE_LIMIT, set_up(cluster, &workload, &mut rng)).await.map_err(|_| "creating the schema hangs")??;
    let mut violations = Vec::new();
    match work(cluster, &workload, &mut rng).await {
        Ok(()) => match timeout(PHASE_LIMIT, last_audit(cluster, &workload, &mut rng)).await {
            Ok(found) => violations.extend(found?),
            Err(_) => violations.push(cluster.sql.hang("the last audit does not end".into())),
        },
        Err(what) => violations.push(cluster.sql.hang(what)),
    }
    let records = cluster.sql.records();
    violations.extend(check::all(&records));
    if !violations.is_empty() {
        story::tell(&violations, &records).into_iter().for_each(|story| cluster.wrong(story));
        cluster.wrong(format!("the schema:\n      {}", workload.schema.join(";\n      ")));
        return Ok(());
    }
    for (range, _) in all_served(cluster).await? {
        compare_replicas(cluster, range.id).await?;
    }
    Ok(())
}

async fn set_up(cluster: &Arc<Cluster>, workload: &Workload, rng: &mut Rng) -> Result<(), String> {
    let process = cluster.process(0).ok_or("the first node is down")?;
    let gateway = process.sql()?;
    while gateway.database.probe().await.is_err() {
        sleep(Duration::from_millis(50)).await;
    }
    let mut connection = gateway.connect(Level::Serializable, false).await.map_err(|error| format!("the first login: {error}"))?;
    for statement in &workload.schema {
        connection.run(statement).await.map_err(|error| format!("creating the schema: {statement}: {error}"))?;
    }
    connection.close().await;
    storage::spread(cluster, rng).await;
    tracing::info!("the schema is created");
    Ok(())
}

/// Clients work under faults, and then until each of them has committed again.
async fn work(cluster: &Arc<Cluster>, workload: &Workload, rng: &mut Rng) -> Result<(), String> {
    let (stop, nodes) = (Signal::new(false), cluster.plan.nodes);
    let mut clients = Vec::new();
    for (name, scenario) in &workload.scenarios {
        let first = rng.random_range(0..nodes);
        let workers = (0..SESSIONS_MIN + cluster.plan.clients).map(Job::Work);
        for (place, job) in workers.chain((!scenario.audits(false).is_empty()).then_some(Job::Audit)).enumerate() {
            clients.push(Client::new(cluster, (first + place) % nodes, name, scenario.clone(), job, workload.levels.clone()));
        }
    }
    let tasks: Vec<_> = clients.iter().map(|client| tokio::spawn(client.clone().supervise(stop.watch()))).collect();
    let _ = timeout(cluster.plan.duration, nemesis::run(cluster.clone())).await;
    nemesis::heal(cluster).await;
    let healed = Instant::now();
    cluster.sql.healed();
    let progress = eventually(PROGRESS_LIMIT, "every client commits after everything healed", || {
        let stuck: Vec<String> = clients.iter().filter(|client| !client.has_committed_since(healed)).map(|c| c.describe()).collect();
        if stuck.is_empty() { Ok(()) } else { Err(stuck.join("; ")) }
    })
    .await;
    stop.replace(true);
    progress?;
    timeout(RECOVERY_LIMIT, futures::future::join_all(tasks)).await.map(|_| ()).map_err(|_| "a statement does not end".to_owned())
}

/// With no writer left: all audits of all scenarios, and the entries of every index counted below SQL.
async fn last_audit(cluster: &Arc<Cluster>, workload: &Workload, rng: &mut Rng) -> Result<Vec<Violation>, String> {
    let place = rng.random_range(0..cluster.plan.nodes);
    let process = cluster.process(place).ok_or("the gateway of the last audit is down")?;
    if let Some(damage) = &cluster.plan.overrides.damage {
        storage::plant(&process, damage).await?;
    }
    let level = *workload.levels.choose(rng).unwrap_or(&Level::Serializable);
    let mut connection = process.sql()?.connect(level, false).await.map_err(|error| format!("the last login: {error}"))?;
    let mut violations = Vec::new();
    for (name, scenario) in &workload.scenarios {
        let client = Client::new(cluster, place, name, scenario.clone(), Job::Audit, vec![level]);
        for script in scenario.audits(true) {
            if !client.run_until_committed(&mut connection, &script, AUDIT_ATTEMPTS).await {
                violations.push(Violation::new(Kind::Hang, format!("the last audit fails {AUDIT_ATTEMPTS} times: {}", text(&script)), []));
            }
        }
    }
    violations.extend(storage::count_entries(&process, &mut connection).await?);
    connection.close().await;
    Ok(violations)
}

fn text(script: &Script) -> String {
    script.steps.iter().map(|step| step.sql.as_str()).collect::<Vec<_>>().join("; ")
}
