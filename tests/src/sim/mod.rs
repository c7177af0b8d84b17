//! A whole cluster in one process, from one seed.
//!
//! ```text
//!   plan       what a seed stands for: shape, settings, which faults
//!   cluster    machines, network, processes          node     the real layers of one node over simulated disk, clock, network
//!   nemesis    breaks things, at random              aimed                       and where it hurts
//!                                                    client, workload, session   work, and note in history and notes what they saw
//!   shrink     makes a run that failed smaller       seeds                       runs that once failed
//!   counters   numbers that leaseholders give out from memory
//!   observer   watches leases (L1, L2)               checker  strict serializability, nothing lost, nothing half there
//!   archive    what nodes have collected             program  a scan program whose answers can be checked
//!   ahead      ranges that every replica can read at the present
//!   wishes     tables that want their ranges elsewhere, again and again
//!   changes    a client that polls for changes, as the backup archive does
//!   ingest     a client that writes rows, as a restore does
//!   availability   outages that the placement promises to survive, and clients that must commit meanwhile
//!   merges     neighbouring ranges that become one
//!   sql        SQL sessions instead of key-value clients, with workloads and checkers of their own
//! ```
//! A run: the cluster comes up as one node that grows; clients work while the nemesis breaks things; everything heals; every client
//! must get on again; then all that was seen is checked against what is there. Everything runs on one thread in virtual time, and every choice comes from
//! the seed: the same seed gives the same trace, byte for byte.

mod ahead;
mod aimed;
mod archive;
mod availability;
mod changes;
mod checker;
mod client;
mod cluster;
mod counters;
pub mod history;
mod impaired_disks;
mod ingest;
mod merges;
mod nemesis;
mod node;
mod notes;
mod observer;
mod plan;
mod program;
mod report;
pub mod seeds;
mod session;
mod shrink;
mod signal;
#[cfg(feature = "sql")]
pub mod sql;
mod thresholds;
mod wishes;
mod workload;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_clock::{Timestamp, polls};
use meridian_replication::api::{RangeDescriptor, RangeHost as _, RangeId};
use meridian_storage::{Reader, mvcc};
use meridian_txn::api::KvError;
use tokio::time::{Instant, sleep, timeout};

pub use availability::{Outage, Placement, Scenario};
use checker::Versions;
use client::Client;
use cluster::Cluster;
use counters::Counters;
use history::{Outcome, decode};
use node::Process;
pub use plan::{Damage, Fault, Level, Overrides, Plan};
pub use report::{Report, panics, simulated_millis, watch_panics};
use session::Session;
pub use shrink::shrink;
use signal::Signal;
use workload::{check_final, key, set_up};

/// The cluster must come up within this.
const START_LIMIT: Duration = Duration::from_secs(60);
/// After everything healed every client must get on within this.
const RECOVERY_LIMIT: Duration = Duration::from_secs(30);
/// The leaseholders must have resolved what dead gateways left within this.
const SWEEP_LIMIT: Duration = Duration::from_secs(60);

/// Commits that a client may have to wait for before its own: twenty clients on two rows, and several attempts each.
const WRITERS_IN_LINE: u32 = 60;
/// A leaseholder whose clock lies closes timestamps up to so far ahead, and writers wait until then.
const CLOSED_BY_A_LIE: Duration = Duration::from_secs(60);
/// Tries at comparing the replicas of a range.
const COMPARISONS: usize = 10;

/// The stack of a run with SQL: as large as that of the server's threads, which unoptimised statements need.
const SQL_STACK_BYTES: usize = 32 << 20;

/// Runs a plan to its end and says what was wrong.
pub fn run(plan: Plan, keep_trace: bool) -> Report {
    if !plan.has_sql() {
        return run_here(plan, keep_trace);
    }
    // A new thread also begins with empty thread-local caches, whatever ran before.
    let (own, lowered) = (plan.clone(), thresholds::lowered(&plan.overrides));
    let work = move || meridian_clock::thresholds::with_lowered(&lowered, || run_here(own, keep_trace));
    match std::thread::Builder::new().stack_size(SQL_STACK_BYTES).spawn(work) {
        Ok(thread) => thread.join().unwrap_or_else(|_| Report::failed(plan, "the run has panicked".into())),
        Err(error) => Report::failed(plan, format!("no thread: {error}")),
    }
}

fn run_here(plan: Plan, keep_trace: bool) -> Report {
    let _ = (panics(), polls::reports_of_this_thread());
    // A release build has no switches.
    #[cfg(debug_assertions)]
    let _off = meridian_clock::controls::switch_off(&plan.controls);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => return Report::failed(plan, format!("no runtime: {error}")),
    };
    let mut report = runtime.block_on(async {
        report::start_of_time();
        let cluster = Cluster::new(plan, keep_trace);
        // Boxed: the whole run is one large future.
        Box::pin(live(&cluster)).await;
        let report = Report::of(&cluster);
        cluster.shut_down();
        report
    });
    drop(runtime);
    report.wrong.extend(panics().into_iter().map(|panic| format!("panic: {panic}")));
    let held = polls::reports_of_this_thread().into_iter().map(|held| format!("{}: {held}", polls::HELD));
    if crate::process::held_threads_fail() {
        report.wrong.extend(held)
    } else {
        held.for_each(|held| eprintln!("{held}"))
    }
    report
}

async fn live(cluster: &Arc<Cluster>) {
    let mut watcher = tokio::spawn(observe(cluster.clone()));
    let keeper = (!cluster.plan.ahead.is_empty()).then(|| tokio::spawn(ahead::keep(cluster.clone())));
    let outcome = tokio::select! {
        biased;
        outcome = run_phases(cluster) => outcome,
        Ok(what) = &mut watcher => Err(what),
    };
    watcher.abort();
    keeper.into_iter().for_each(|keeper| keeper.abort());
    if let Err(what) = outcome {
        cluster.wrong(what);
        cluster.wrong(format!("the cluster then:\n      {}", cluster.describe()));
    }
    let observed = std::mem::take(&mut cluster.observer.lock().wrong);
    observed.into_iter().for_each(|what| cluster.wrong(what));
}

/// Looks at the leases until something panics. Then the run has failed, and what is left of the cluster may take very long to find that out.
async fn observe(cluster: Arc<Cluster>) -> String {
    loop {
        cluster.observe();
        if report::has_panicked() {
            return "something has panicked".into();
        }
        // Leases are the subject of the key-value runs. With SQL or nine nodes the time is better spent on those.
        let pause = if cluster.plan.has_sql() || cluster.plan.availability.is_some() { 20 } else { 1 };
        sleep(Duration::from_millis(if cluster.plan.overrides.is_about_scale() { 500 } else { pause })).await;
    }
}

async fn run_phases(cluster: &Arc<Cluster>) -> Result<(), String> {
    start_nodes(cluster).await?;
    if cluster.plan.has_sql() {
        #[cfg(feature = "sql")]
        return Box::pin(sql::run_phases(cluster)).await;
        #[cfg(not(feature = "sql"))]
        return Err("this simulator was built without the feature `sql`".into());
    }
    come_up(cluster).await?;
    if let Some(scenario) = &cluster.plan.availability {
        availability::prepare(cluster, scenario).await?;
    }
    let stop = Signal::new(false);
    let mut clients = Vec::new();
    let mut tasks = Vec::new();
    for gateway in 0..cluster.plan.nodes {
        let clients_here = cluster.plan.clients + usize::from(cluster.plan.relays());
        for number in 0..clients_here {
            let client = Client::new(cluster, gateway, number >= cluster.plan.clients);
            tasks.push(tokio::spawn(client.clone().run(number, stop.watch())));
            clients.push(client);
        }
    }
    let counters = Counters::new(cluster);
    if cluster.plan.counters {
        tasks.extend((0..counters.clients()).map(|client| tokio::spawn(counters.clone().run(client, stop.watch()))));
    }
    let backups = || (tokio::spawn(changes::poll(cluster.clone(), stop.watch())), tokio::spawn(ingest::run(cluster.clone(), stop.watch())));
    let backups = cluster.plan.overrides.changes.then(backups);
    let wishful = cluster.plan.wishes.then(|| tokio::spawn(wishes::run(cluster.clone())));
    match &cluster.plan.availability {
        Some(scenario) => availability::run(cluster, scenario).await,
        None => _ = timeout(cluster.plan.duration, nemesis::run(cluster.clone())).await,
    }
    wishful.into_iter().for_each(|wishful| wishful.abort());
    nemesis::heal(cluster).await;
    let healed = Instant::now();
    let get_on = || clients.iter().filter(|c| c.last_commit.lock().is_none_or(|at| at < healed)).collect::<Vec<_>>();
    // Where timestamps are closed ahead, each writer of a row keeps the next one waiting for that long.
    let lies_ahead = !cluster.plan.ahead.is_empty() && cluster.plan.faults.contains(&Fault::Lie);
    let limit = RECOVERY_LIMIT + cluster.plan.closed_lead * WRITERS_IN_LINE + if lies_ahead { CLOSED_BY_A_LIE } else { Duration::ZERO };
    let result = eventually(limit, "every client gets on after everything healed", || {
        let stuck: Vec<String> = get_on().iter().map(|c| format!("gateway {}: {}", c.gateway, c.doing.lock())).collect();
        if stuck.is_empty() { Ok(()) } else { Err(stuck.join("; ")) }
    })
    .await;
    stop.replace(true);
    result?;
    let stopped = timeout(limit, futures::future::join_all(tasks)).await;
    if stopped.is_err() {
        let doing: Vec<String> = clients.iter().map(|c| c.doing.lock().clone()).collect();
        return Err(format!("some clients do not stop: {doing:?}"));
    }
    if cluster.plan.wishes {
        wishes::forget(cluster).await?;
        eventually(START_LIMIT, "ranges are as they were when nobody wants anything of them", || cluster.settled()).await?;
    }
    if cluster.has_moved() {
        eventually(START_LIMIT, "what a damaged disk held is on others", || cluster.whole()).await?;
    }
    counters.check().into_iter().for_each(|what| cluster.wrong(what));
    let Some((poller, ingester)) = backups else { return check_end(cluster).await };
    let periods = timeout(limit, poller).await.map_err(|_| "a poll for changes hangs")?.map_err(|error| error.to_string())?;
    let first_values = timeout(limit, ingester).await.map_err(|_| "an ingest hangs")?.map_err(|error| error.to_string())?;
    check_end(cluster).await?;
    all_served(cluster).await?;
    ingest::check(cluster, first_values)?;
    changes::check(cluster, &periods)
}

/// Waits until `check` is content.
async fn eventually(limit: Duration, what: &str, check: impl Fn() -> Result<(), String>) -> Result<(), String> {
    let deadline = Instant::now() + limit;
    loop {
        match check() {
            Ok(()) => return Ok(()),
            Err(why) if Instant::now() >= deadline => return Err(format!("not within {limit:?}: {what}: {why}")),
            Err(_) => sleep(Duration::from_millis(20)).await,
        }
    }
}

/// The ranges and who serves them, once everything is served: a lease that is just being moved is served by nobody.
async fn all_served(cluster: &Arc<Cluster>) -> Result<Vec<(Arc<RangeDescriptor>, Arc<Process>)>, String> {
    eventually(RECOVERY_LIMIT, "the whole key space is served", || cluster.served().map(|_| ())).await?;
    cluster.served()
}

async fn start_nodes(cluster: &Arc<Cluster>) -> Result<(), String> {
    for index in 0..cluster.plan.nodes {
        let started = timeout(START_LIMIT, cluster.start(index)).await;
        started.map_err(|_| format!("node {index} does not start within {START_LIMIT:?}"))?;
    }
    eventually(START_LIMIT, "every range has all its replicas", || cluster.settled()).await
}

async fn come_up(cluster: &Arc<Cluster>) -> Result<(), String> {
    let first = cluster.process(0).ok_or("the first node is gone")?;
    let kv = first.kv.clone();
    for at in ["list/", "pair/", "register/"].into_iter().chain(cluster.plan.splits.iter().copied()) {
        kv.split_at(key(at)).await.map_err(|error| format!("splitting at {at}: {error}"))?;
    }
    ahead::split(cluster, &kv).await.map_err(|error| format!("splitting for what closes ahead: {error}"))?;
    let keys = cluster.plan.keys;
    let mut session = Session::begin(&cluster.notes, &kv, 0, "set-up", false, Arc::default());
    let failed = |error: KvError| format!("writing the accounts: {error}");
    set_up(&mut session, keys).await.map_err(failed)?;
    session.commit().await.map_err(failed)?;
    tracing::info!("the cluster is up");
    Ok(())
}

/// Reads everything through a gateway, then looks at the replicas themselves.
async fn check_end(cluster: &Arc<Cluster>) -> Result<(), String> {
    let rows = final_rows(cluster).await?;
    eventually(SWEEP_LIMIT, "all intents are resolved", || no_intents(cluster)).await?;
    let versions = versions(cluster, &all_served(cluster).await?)?;
    let order = |key: &meridian_storage::Key| versions.get(key).map(|list| list.iter().map(|(_, v)| *v).collect()).unwrap_or_default();
    for what in check_final(&rows, cluster.plan.keys, order) {
        cluster.wrong(what);
    }
    let records = cluster.notes.with_absences(cluster.history.records(), &versions);
    for what in checker::check(&cluster.notes.without_lies(records), &versions, !cluster.plan.is_alone()) {
        cluster.wrong(what);
    }
    for what in cluster.notes.check_pasts(&versions) {
        cluster.wrong(what);
    }
    for (range, _) in all_served(cluster).await? {
        compare_replicas(cluster, range.id).await?;
    }
    Ok(())
}

/// A scan that meets an early intent resolves none in its page (W5), so versions are stored only after the gateway or a sweep has.
fn no_intents(cluster: &Cluster) -> Result<(), String> {
    for (range, process) in cluster.served()? {
        let Some(rows) = range.span.intersect(&meridian_storage::Span::prefix(key(""))) else { continue };
        let found = mvcc::first_intent(&**process.store.engine(), &rows);
        if let Some((key, intent)) = found.map_err(|error| error.to_string())? {
            return Err(format!("{key:?} has an intent of {:?}", intent.attempt));
        }
    }
    Ok(())
}

/// All replicas of a range must be equal, and answer.
async fn compare_replicas(cluster: &Arc<Cluster>, range: RangeId) -> Result<(), String> {
    let mut last = String::new();
    for _ in 0..COMPARISONS {
        let served = all_served(cluster).await?;
        // Merged or not, the range is somebody's or no more.
        let Some((_, process)) = served.into_iter().find(|(r, _)| r.id == range) else { return Ok(()) };
        match process.store.check_replicas(range).await {
            Ok(report) if !report.differing.is_empty() => return Err(format!("replicas differ: {report:?}")),
            Ok(report) if report.missing.is_empty() => return Ok(()),
            // A replica that got the entry inside a snapshot does not answer; and leases move.
            Ok(report) => last = format!("{report:?}"),
            Err(error) => last = error.to_string(),
        }
        sleep(Duration::from_millis(100)).await;
    }
    Err(format!("the replicas of {range} could not be compared in {COMPARISONS} tries: {last}"))
}

async fn final_rows(cluster: &Arc<Cluster>) -> Result<Vec<(meridian_storage::Key, bytes::Bytes)>, String> {
    let gateway = (cluster.plan.seed % cluster.plan.nodes as u64) as usize;
    let process = cluster.process(gateway).ok_or("the gateway of the last audit is down")?;
    let kv = process.kv.clone();
    let everything = meridian_storage::Span::prefix(key(""));
    let mut last = String::new();
    for _ in 0..5 {
        let mut session = Session::begin(&cluster.notes, &kv, gateway, "last audit", true, Arc::default());
        match timeout(RECOVERY_LIMIT, session.scan(everything.clone(), 0)).await {
            Ok(Ok(rows)) => match session.commit().await {
                Ok(_) => return Ok(rows),
                Err(error) => last = error.to_string(),
            },
            Ok(Err(error)) => {
                session.fail(&error).await;
                last = error.to_string();
            }
            Err(_) => return Err("the last audit hangs".into()),
        }
    }
    Err(format!("the last audit fails: {last}"))
}

/// Every version of every key, from the replicas that hold the leases and from what was collected.
fn versions(cluster: &Cluster, served: &[(Arc<RangeDescriptor>, Arc<Process>)]) -> Result<Versions, String> {
    let mut keys: BTreeMap<meridian_storage::Key, ()> = BTreeMap::new();
    for record in cluster.history.records() {
        for op in &record.ops {
            let (history::Op::Read(key, _) | history::Op::Write(key, _)) = op;
            keys.insert(key.clone(), ());
        }
    }
    let mut versions = Versions::new();
    for key in keys.into_keys() {
        let holder = served.iter().find(|(range, _)| range.span.contains(&key)).map(|(_, process)| process);
        let engine = holder.ok_or_else(|| format!("nobody serves {key:?}"))?.store.engine().clone();
        // A version that is in both is the same.
        let mut list = BTreeMap::new();
        for disk in [&*cluster.archive as &dyn Reader, &*engine as &dyn Reader] {
            let mut at = Timestamp::MAX;
            while let Some(version) = mvcc::get(disk, &key, at).map_err(|error| format!("reading {key:?}: {error}"))? {
                if let Some(value) = &version.value {
                    list.insert(version.ts, decode(value).0);
                }
                at = version.ts.prev();
            }
        }
        versions.insert(key, list.into_iter().collect());
    }
    Ok(versions)
}

/// How many attempts ended how.
fn tally(cluster: &Cluster) -> (usize, usize, usize) {
    #[cfg(feature = "sql")]
    if cluster.plan.has_sql() {
        return cluster.sql.tally();
    }
    let (mut committed, mut unknown, mut failed) = (0, 0, 0);
    for record in cluster.history.records() {
        match record.outcome {
            Outcome::Committed(_) => committed += 1,
            Outcome::Unknown(_) => unknown += 1,
            Outcome::Open | Outcome::Failed(_) => failed += 1,
        }
    }
    (committed, unknown, failed)
}
