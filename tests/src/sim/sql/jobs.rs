//! Kills, pauses or cuts off the owner of each kind of job. Every job must go on, and no effect may happen twice (J1, J2).
//!
//! The faults of the nemesis end before a job changes its owner, so this run has its own. Half of them last until another node has done the work.
//! A scheduled command writes throughout: it feeds the subscription and updates the table that gets the index.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::Rng;
use rand::Rng as _;
use rand::seq::SliceRandom as _;
use tokio::time::{Instant, sleep, timeout};

use super::storage;
use crate::sim::cluster::Cluster;
use crate::sim::node::Process;
use crate::sim::plan::{Fault, Level, Overrides};

/// The name under which `--scenarios` asks for this run.
pub const NAME: &str = "jobs";
/// Dropped data is removed after so many milliseconds.
pub const GC_TTL_MILLIS: u64 = 8_000;
/// A job must begin, and do its work, within this time.
const STEP_LIMIT: Duration = Duration::from_secs(150);
const POLL: Duration = Duration::from_secs(1);
const INDEX_BUILD: &str = "INDEX BUILD";

/// It reads and writes in separate transactions, so two runs that overlap insert the same number.
const SCHEDULE: &str = "SELECT cron.schedule('tick', '3 seconds', 'DO $$ DECLARE tick int := last_tick() + 1; BEGIN \
    UPDATE indexed SET k = k + 1000 WHERE id = tick; COMMIT; PERFORM pg_sleep(1); INSERT INTO published.ticks (n) VALUES (tick); END $$')";

struct Case {
    job_type: &'static str,
    /// Gives the job its work.
    start: &'static str,
    /// The fault comes at most so long after the run was seen.
    delay_millis_max: u64,
    /// A condition that holds once the work is done.
    is_done: &'static str,
}

const CASES: [Case; 6] = [
    Case {
        job_type: INDEX_BUILD,
        start: "CREATE UNIQUE INDEX indexed_k ON indexed (k)",
        delay_millis_max: 200,
        is_done: "(SELECT indisvalid FROM pg_index WHERE indexrelid = 'indexed_k'::regclass) AND 'CREATE INDEX' IN (TABLE effects)",
    },
    Case {
        job_type: "DROPPED DATA",
        start: "DROP TABLE dropped",
        delay_millis_max: GC_TTL_MILLIS,
        is_done: "'DROPPED DATA' NOT IN (SELECT job_type FROM meridian_jobs)",
    },
    Case {
        job_type: "SUBSCRIPTION",
        start: "UPDATE marks SET tick = last_tick()",
        delay_millis_max: 3000,
        is_done: "(SELECT max(n) FROM subscribed.ticks) > (TABLE marks) + 2",
    },
    Case {
        job_type: "SCHEDULED SQL",
        start: "UPDATE marks SET tick = last_tick()",
        delay_millis_max: 2000,
        is_done: "last_tick() > (TABLE marks) + 2",
    },
    Case {
        job_type: "AUTO ANALYZE",
        start: "INSERT INTO analyzed SELECT generate_series(1, 40)",
        delay_millis_max: 20,
        is_done: "EXISTS (SELECT FROM pg_stats WHERE tablename = 'analyzed')",
    },
    Case {
        job_type: "ROW LEVEL TTL",
        // Without a primary key its run at the first minute has failed.
        start: "ALTER TABLE expiring ADD PRIMARY KEY (id); COMMIT; RESUME JOBS SELECT job_id FROM meridian_jobs WHERE status = 'failing'",
        delay_millis_max: 2000,
        is_done: "(SELECT count(*) FROM expiring) = 3",
    },
];

/// What must hold after the last run.
const AUDITS: [(&str, &str); 6] = [
    ("runs of a scheduled command do not overlap", "count(*) = count(DISTINCT n) FROM published.ticks"),
    ("triggers fire once", "count(*) = 13 AND count(DISTINCT what) = 13 FROM effects"),
    (
        "the subscription applies each row once",
        "ARRAY(SELECT n FROM subscribed.ticks ORDER BY 1) = ARRAY(SELECT n FROM published.ticks ORDER BY 1)",
    ),
    (
        "each run is recorded",
        "last_tick() BETWEEN count(*) FILTER (WHERE status = 'succeeded') AND count(*) AND every(status <> 'running') FROM cron.job_run_details",
    ),
    ("the index matches its table", "count(*) = 0 FROM meridian_check('indexed')"),
    ("no job stays failed", "every(status IN ('succeeded', 'pending', 'running')) FROM meridian_jobs"),
];

pub fn is_chosen(overrides: &Overrides) -> bool {
    overrides.scenarios.as_deref().is_some_and(|names| names == [NAME])
}

pub async fn run_phases(cluster: &Arc<Cluster>, rng: &mut Rng) -> Result<(), String> {
    wait_until(cluster, 0, "SQL starts", "true").await?;
    for statement in include_str!("jobs.sql").lines().filter(|line| !line.is_empty()).chain([SCHEDULE]) {
        run(process(cluster, 0)?, statement).await?;
    }
    storage::spread(cluster, rng).await;
    let mut cases = CASES;
    // The last two would wait for the end of the first minute.
    cases[..4].shuffle(rng);
    for case in &cases {
        let owner = timeout(STEP_LIMIT, start_job(cluster, case, rng)).await.map_err(|_| format!("{} does not begin", case.job_type))??;
        // Short delays are more frequent, because runs are short where round trips are.
        sleep(Duration::from_millis(rng.random_range(0..=case.delay_millis_max) >> rng.random_range(0..4))).await;
        fail_owner(cluster, case, owner, rng).await?;
    }
    run_with_retries(process(cluster, 0)?, "SELECT cron.unschedule('tick')").await?;
    wait_until(cluster, 0, "the schedule ends", "'SCHEDULED SQL' NOT IN (SELECT job_type FROM meridian_jobs)").await?;
    for (what, condition) in AUDITS {
        wait_until(cluster, 0, what, condition).await?;
    }
    Ok(())
}

/// Returns the node that runs the job.
async fn start_job(cluster: &Cluster, case: &Case, rng: &mut Rng) -> Result<usize, String> {
    let gateway = process(cluster, rng.random_range(0..cluster.plan.nodes))?;
    let statement = gateway.tasks.spawn(run_with_retries(gateway.clone(), case.start));
    // That statement is itself the first run of its job.
    if case.job_type != INDEX_BUILD {
        statement.await.map_err(|error| error.to_string())??;
    }
    loop {
        for node in 0..cluster.plan.nodes {
            if is_running(&*process(cluster, node)?, case.job_type)? {
                return Ok(node);
            }
        }
        sleep(Duration::from_millis(1)).await;
    }
}

fn is_running(process: &Process, job_type: &str) -> Result<bool, String> {
    let database = &process.sql()?.database;
    let is_index_committed = || {
        let catalog = database.catalog.latest();
        catalog
            .relations
            .values()
            .filter_map(|relation| relation.table())
            .flat_map(|table| &table.indexes)
            .any(|index| index.name == "indexed_k")
    };
    Ok(database.jobs().running().iter().any(|kind| kind.name() == job_type) && (job_type != INDEX_BUILD || is_index_committed()))
}

async fn fail_owner(cluster: &Arc<Cluster>, case: &Case, owner: usize, rng: &mut Rng) -> Result<(), String> {
    let (node, fault) = (process(cluster, owner)?.id(), [Fault::Crash, Fault::Pause, Fault::Isolate][rng.random_range(0..3)]);
    let what = format!("{} goes on after {fault:?} of {node}", case.job_type);
    tracing::info!(job = case.job_type, ?fault, %node, "the owner of a job fails");
    match fault {
        Fault::Pause => cluster.network.pause(node),
        Fault::Isolate => cluster.network.isolate(node),
        _ => _ = cluster.crash(owner, rng),
    }
    if rng.random_bool(0.5) {
        wait_until(cluster, (owner + 1) % cluster.plan.nodes, &what, case.is_done).await?;
    } else {
        sleep(Duration::from_millis(rng.random_range(0..8000))).await;
    }
    cluster.network.resume(node);
    cluster.network.rejoin(node);
    cluster.start(owner).await;
    wait_until(cluster, owner, &what, case.is_done).await?;
    crate::sim::eventually(STEP_LIMIT, "every range has all its replicas", || cluster.settled()).await
}

pub(super) async fn wait_until(cluster: &Cluster, node: usize, what: &str, condition: &str) -> Result<(), String> {
    let (deadline, query) = (Instant::now() + STEP_LIMIT, format!("SELECT coalesce((SELECT {condition}), false)"));
    loop {
        match run(process(cluster, node)?, &query).await {
            Ok(answer) if answer == "t" => return Ok(()),
            answer if Instant::now() >= deadline => {
                let jobs =
                    run(process(cluster, node)?, "SELECT (job_type, status, node_id, num_runs, error)::text FROM meridian_jobs").await;
                return Err(format!("not within {STEP_LIMIT:?}: {what}: {answer:?}; the jobs: {jobs:?}"));
            }
            _ => sleep(POLL).await,
        }
    }
}

pub(super) fn process(cluster: &Cluster, node: usize) -> Result<Arc<Process>, String> {
    cluster.process(node).ok_or_else(|| format!("node {node} is down"))
}

/// A gateway that has just returned from a fault may still lose its lease, and its transactions with it.
pub(super) async fn run_with_retries(process: Arc<Process>, sql: &str) -> Result<String, String> {
    loop {
        match run(process.clone(), sql).await {
            Err(error) if error.contains(": 40001 ") => sleep(POLL).await,
            outcome => return outcome,
        }
    }
}

/// The values that a statement returns in a new session, separated by blanks.
pub(super) async fn run(process: Arc<Process>, sql: &str) -> Result<String, String> {
    let mut connection = process.sql()?.connect(Level::ReadCommitted, false).await.map_err(|error| format!("logging in: {error}"))?;
    let answer = connection.run(sql).await;
    connection.close().await;
    Ok(answer.map_err(|error| format!("{sql}: {error}"))?.rows.concat().join(" "))
}
