//! The archive, backups and restores, while nodes and the target fail. Every restored database must equal its source at its instant (B4).
//!
//! The database `lone` has a table with one replica. While its node is away, the archive must go on for `defaultdb`, and afterwards close the hole.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::{Entropy, Rng};
use meridian_replication::api::{RangeDescriptor, ReplicaRole};
use meridian_txn::api::NodeId;
use parking_lot::Mutex;
use rand::Rng as _;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::bucket::Condition;
use super::storage;
use crate::sim::cluster::Cluster;
use crate::sim::nemesis;
use crate::sim::node::Process;
use crate::sim::plan::{Level, Overrides};

/// The name under which `--scenarios` asks for this run.
pub const NAME: &str = "backups";
/// The same run with a table that is ingested again and again. It has a name of its own so that the recorded seeds stay.
pub const NAME_WITH_LOADS: &str = "backups_of_loads";
const STEP_LIMIT: Duration = Duration::from_secs(150);
const POLL: Duration = Duration::from_millis(700);
/// A healthy cluster applies a proposal within this time.
const PROPOSAL_LIMIT: Duration = Duration::from_secs(2);
const DATABASES: [&str; 2] = ["defaultdb", "lone"];
/// Milliseconds from 1970 to the day on which simulated time begins.
const FIRST_DAY_MILLIS: u64 = 1_735_689_600_000;

const SCHEMA: &str = "CREATE TABLE a (id int PRIMARY KEY, n int, note text); CREATE TABLE b (id int PRIMARY KEY, n int); CREATE INDEX ON b (n); \
    INSERT INTO a SELECT g, 0, md5(g::text) FROM generate_series(1, 24) g; INSERT INTO b SELECT g, 0 FROM generate_series(1, 12) g";
const CONTENT: &str = "SELECT (SELECT string_agg(a::text, '' ORDER BY id) FROM a), (SELECT string_agg(b::text, '' ORDER BY n, id) FROM b)";
const LOADED_SCHEMA: &str = "CREATE TABLE c (id int PRIMARY KEY, note text); INSERT INTO c VALUES (0, '')";
const LOADED_CONTENT: &str = "(SELECT string_agg(c::text, '' ORDER BY id) FROM c)";

pub fn is_chosen(overrides: &Overrides) -> bool {
    overrides.scenarios.as_deref().is_some_and(|names| names == [NAME] || names == [NAME_WITH_LOADS])
}

/// In a third of the seeds, the last node does not reach the target.
pub fn reaches_target(seed: u64, node: u32) -> bool {
    !seed.is_multiple_of(3) || node != 3
}

struct Run {
    cluster: Arc<Cluster>,
    /// The restores that were begun: the source and the instant of the database `copyN`.
    copies: Mutex<Vec<(&'static str, u64)>>,
}

pub async fn run_phases(cluster: &Arc<Cluster>, rng: &mut Rng) -> Result<(), String> {
    let run = Arc::new(Run { cluster: cluster.clone(), copies: Mutex::default() });
    run.set_up(rng).await?;
    let mut clients = JoinSet::new();
    for number in 0..3 {
        clients.spawn(run.clone().write(Entropy::seeded(cluster.plan.seed).fork(&format!("writer {number}")).rng()));
    }
    if run.has_loads() {
        clients.spawn(run.clone().load(Entropy::seeded(cluster.plan.seed).fork("loader").rng()));
    }
    run.fail_at_random(rng).await;
    run.lose_the_lone_node(rng).await?;
    clients.shutdown().await;
    let (at, idle) = (
        run.now()?,
        "SELECT count(*) FROM meridian_jobs WHERE job_type IN ('BACKUP', 'RESTORE') AND status <> ALL ('{succeeded,failed,canceled}')",
    );
    until("all backups and restores end", async || run.sql(0, DATABASES[0], idle).await.and_then(|count| check(count == "0", count)))
        .await?;
    run.catch_up(at).await?;
    run.restore_instants(rng).await?;
    run.compare_copies().await
}

impl Run {
    fn has_loads(&self) -> bool {
        self.cluster.plan.overrides.scenarios.iter().flatten().any(|name| name == NAME_WITH_LOADS)
    }

    fn process(&self, node: usize) -> Result<Arc<Process>, String> {
        self.cluster.process(node).ok_or_else(|| format!("node {node} is down"))
    }

    /// In milliseconds since 1970.
    fn now(&self) -> Result<u64, String> {
        Ok(self.cluster.processes().first().ok_or("no node runs")?.kv.now().unix_nanos() / 1_000_000)
    }

    /// The values that statements return, in a new session that dies with its node.
    async fn sql(&self, node: usize, database: &str, sql: &str) -> Result<String, String> {
        let (process, database, sql) = (self.process(node)?, database.to_owned(), sql.to_owned());
        let task = process.tasks.clone().spawn(async move {
            let mut connection =
                process.sql()?.connect_to(&database, Level::Serializable, false).await.map_err(|error| error.to_string())?;
            let answer = connection.run(&sql).await;
            connection.close().await;
            Ok(answer.map_err(|error| format!("{sql}: {error}"))?.rows.concat().join(" "))
        });
        task.await.map_err(|_| "the node has died")?
    }

    async fn request(&self, node: usize, request: Value) -> Result<String, String> {
        let process = self.process(node)?;
        let backups = process.sql()?.backups.clone().ok_or("this run has no backups")?;
        let task =
            process.tasks.spawn(async move { backups.request(&request.to_string()).await.map_err(|error| format!("{request}: {error}")) });
        Ok(task.await.map_err(|_| "the node has died")??.join("\n"))
    }

    async fn set_up(&self, rng: &mut Rng) -> Result<(), String> {
        until("SQL starts", async || self.sql(0, DATABASES[0], "CREATE DATABASE lone").await).await?;
        for database in DATABASES {
            self.sql(0, database, SCHEMA).await?;
            if self.has_loads() {
                self.sql(0, database, LOADED_SCHEMA).await?;
            }
        }
        self.sql(0, DATABASES[0], "ALTER TABLE a SPLIT AT VALUES (1), (7), (13), (19)").await?;
        self.sql(0, DATABASES[1], "ALTER TABLE a CONFIGURE ZONE USING num_replicas = 1").await?;
        until("the table has one replica", async || self.lone_node().await).await?;
        storage::spread(&self.cluster, rng).await;
        let seconds = |seconds: u64| json!({"secs": seconds, "nanos": 0});
        let (full_every, retention) = (seconds(rng.random_range(6..30)), seconds(rng.random_range(24..60)));
        self.request(
            0,
            json!({"start_archive": {"target": "archive", "regional_targets": {}, "full_every": full_every, "retention": retention}}),
        )
        .await?;
        self.catch_up(self.now()?).await
    }

    /// The machine with the only replica of `lone.a`.
    async fn lone_node(&self) -> Result<usize, String> {
        let ranges = self.sql(0, DATABASES[1], "SHOW RANGES FROM TABLE a").await?;
        let is_lone = |id: NodeId| ranges.split(' ').nth(4) == Some(&format!("{{{}}}", id.0));
        (0..self.cluster.plan.nodes).find(|node| self.cluster.node(*node).is_some_and(is_lone)).ok_or_else(|| ranges.clone())
    }

    async fn catch_up(&self, at: u64) -> Result<(), String> {
        until("the archive catches up", async || {
            let status = self.request(0, json!("archive_status")).await?;
            let reached = status.split_once("restorable up to: ").and_then(|(_, rest)| parse_time(rest));
            check(reached >= Some(at) && !status.contains("warning"), status)
        })
        .await
    }

    /// Never returns. Failures are expected.
    async fn write(self: Arc<Self>, mut rng: Rng) {
        loop {
            let (x, y) = (rng.random_range(1..=30), rng.random_range(1..=12));
            let statement = match rng.random_range(0..4) {
                0 => format!("DELETE FROM a WHERE id = {x}"),
                1 => format!("INSERT INTO a VALUES ({x}, {y}, md5('{y}')) ON CONFLICT DO NOTHING"),
                2 => format!("UPDATE a SET n = n + 1 WHERE id % 6 = {y} % 6; UPDATE b SET n = n - 1 WHERE id = {y}"),
                _ => format!("UPDATE b SET n = n + 1 WHERE id = {y}; SELECT pg_sleep({y} / 3); UPDATE a SET n = {y} WHERE id = {x}"),
            };
            let (node, database) = (rng.random_range(0..self.cluster.plan.nodes), DATABASES[rng.random_range(0..2)]);
            _ = timeout(Duration::from_secs(5), self.sql(node, database, &statement)).await;
            sleep(Duration::from_millis(rng.random_range(50..600))).await;
        }
    }

    /// Never returns. The archive passes the start of each transaction before its rows are ingested (Y2).
    async fn load(self: Arc<Self>, mut rng: Rng) {
        loop {
            let (seconds, salt) = (rng.random_range(0..6_u32), rng.random_range(0..1000_u32));
            let rows = format!("SELECT g, md5((g + {salt})::text) FROM generate_series(1, 20) g");
            let block = format!("BEGIN; TRUNCATE c; SELECT pg_sleep({seconds}); INSERT INTO c {rows}; COMMIT");
            let node = rng.random_range(0..self.cluster.plan.nodes);
            _ = timeout(Duration::from_secs(15), self.sql(node, DATABASES[0], &block)).await;
            sleep(Duration::from_millis(rng.random_range(500..3000))).await;
        }
    }

    /// The nemesis strikes, the target fails, and users begin backups and restores.
    async fn fail_at_random(self: &Arc<Self>, rng: &mut Rng) {
        let (bucket, mut requests) = (&self.cluster.machines[0].bucket, JoinSet::new());
        let users = async {
            loop {
                let failures = [0.0, 0.0, 0.0, 0.02, 0.3, 1.0][rng.random_range(0..6)];
                bucket.set_condition(Condition { failures, latency_millis: [20, 20, 300, 1500][rng.random_range(0..4)] });
                let (run, node, kind) = (self.clone(), rng.random_range(0..self.cluster.plan.nodes), rng.random_range(0..4));
                let at = self.now().unwrap_or(0).saturating_sub(rng.random_range(3000..7000)).max(FIRST_DAY_MILLIS);
                requests.spawn(async move {
                    _ = match kind {
                        0 | 1 => run.restore(node, "archive", DATABASES[kind], at).await,
                        _ => {
                            run.request(node, json!({"create": {"target": "manual", "regional_targets": {}, "is_incremental": kind == 3}}))
                                .await
                        }
                    }
                });
                sleep(Duration::from_millis(rng.random_range(500..3000))).await;
            }
        };
        _ = timeout(2 * self.cluster.plan.duration, futures::future::join(nemesis::run(self.cluster.clone()), users)).await;
        bucket.set_condition(Condition::HEALTHY);
        nemesis::heal(&self.cluster).await;
    }

    async fn lose_the_lone_node(&self, rng: &mut Rng) -> Result<(), String> {
        let lone = until("the lone table is found", async || self.lone_node().await).await?;
        until("the cluster has recovered", async || self.sql(lone, DATABASES[1], "UPDATE a SET n = n + 100").await).await?;
        until("all other ranges are replicated", async || {
            // A replica removal that the nemesis proposed before it was stopped shows in the descriptor only once it is applied.
            self.check_replicated()?;
            sleep(PROPOSAL_LIMIT).await;
            self.check_replicated()
        })
        .await?;
        self.sql(lone, DATABASES[1], "UPDATE a SET n = n + 100").await.ok();
        self.cluster.crash(lone, rng);
        let (at, other) = (self.now()? + 500, usize::from(lone == 0));
        until("the other database stays restorable", async || self.restore(other, "archive", DATABASES[0], at).await).await?;
        if self.restore(other, "archive", DATABASES[1], at).await.is_ok() {
            return Err("a database was restored to an instant at which one of its ranges was away".into());
        }
        self.cluster.start(lone).await;
        Ok(())
    }

    /// Fails if a range is changing its replicas, or has two voters.
    fn check_replicated(&self) -> Result<(), String> {
        let voters = |range: &RangeDescriptor| range.replicas.iter().filter(|replica| replica.role == ReplicaRole::Voter).count();
        let is_settled = |range: &RangeDescriptor| voters(range) == range.replicas.len() && voters(range) != 2;
        check(self.cluster.served()?.iter().all(|(range, _)| is_settled(range)), String::new())
    }

    async fn restore(&self, node: usize, target: &str, source: &'static str, at: u64) -> Result<String, String> {
        let number = {
            let mut copies = self.copies.lock();
            copies.push((source, at));
            copies.len() - 1
        };
        let database = json!({"name": source, "new_name": format!("copy{number}")});
        self.request(node, json!({"restore": {"target": target, "unix_micros": at * 1000, "database": database}})).await
    }

    /// The archive must be intact and without a gap. Restores its last instant and another, and the last instant of the manual backups.
    async fn restore_instants(&self, rng: &mut Rng) -> Result<(), String> {
        let stopped = self.now()?;
        self.request(0, json!("stop_archive")).await?;
        sleep(Duration::from_secs(3)).await;
        let verified = self.request(0, json!({"verify": {"target": "archive"}})).await?;
        // The archiver may still complete a full backup after the stop.
        let whole = periods(&verified).first().copied().filter(|(_, last)| *last >= stopped);
        let (first, last) = whole.ok_or_else(|| format!("the archive has a gap: {verified}"))?;
        for (database, at) in
            [(DATABASES[0], rng.random_range(first..=last)), (DATABASES[1], rng.random_range(first..=last)), (DATABASES[1], last)]
        {
            self.restore(0, "archive", database, at).await?;
        }
        if !periods(&self.request(0, json!({"list": {"target": "manual"}})).await?).is_empty() {
            let verified = self.request(0, json!({"verify": {"target": "manual"}})).await?;
            let (_, last) = periods(&verified).pop().ok_or(verified)?;
            self.restore(1, "manual", DATABASES[0], last).await?;
        }
        Ok(())
    }

    async fn compare_copies(&self) -> Result<(), String> {
        let (names, copies) = (self.sql(0, DATABASES[0], "SELECT datname FROM pg_database").await?, self.copies.lock().clone());
        let content = if self.has_loads() { format!("{CONTENT}, {LOADED_CONTENT}") } else { CONTENT.to_owned() };
        for (number, (source, at)) in copies.into_iter().enumerate() {
            // In nanoseconds, which are exact: a transaction that a backup has pushed commits right above its instant.
            let (copy, at) = (format!("copy{number}"), at * 1_000_000);
            if names.split(' ').any(|name| name == copy) {
                let expected = self.sql(0, source, &format!("BEGIN AS OF SYSTEM TIME '{at}'; {content}; COMMIT")).await?;
                let found = self.sql(0, &copy, &content).await?;
                check(found == expected, format!("{copy} differs from {source} at {at}: {found} instead of {expected}"))?;
                let findings = self.sql(0, &copy, "SELECT count(*) FROM meridian_check('b')").await?;
                check(findings == "0", format!("the index of {copy} differs from its table"))?;
            }
        }
        Ok(())
    }
}

fn check(holds: bool, otherwise: String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(otherwise) }
}

async fn until<T>(what: &str, step: impl AsyncFn() -> Result<T, String>) -> Result<T, String> {
    let deadline = Instant::now() + STEP_LIMIT;
    loop {
        match step().await {
            Err(error) if Instant::now() >= deadline => return Err(format!("not within {STEP_LIMIT:?}: {what}: {error}")),
            Err(_) => sleep(POLL).await,
            done => return done,
        }
    }
}

/// The periods that `list` or `verify` has printed.
fn periods(text: &str) -> Vec<(u64, u64)> {
    let period = |line: &str| {
        let mut times = line.strip_prefix("restorable: ")?.split(' ').filter_map(parse_time);
        times.next().map(|first| (first, times.next().unwrap_or(first)))
    };
    text.lines().filter_map(period).collect()
}

fn parse_time(text: &str) -> Option<u64> {
    let parts = text.strip_prefix("2025-01-01T")?.get(..12)?.split([':', '.']).map(|part| part.parse::<u64>().ok());
    parts.zip([3_600_000, 60_000, 1000, 1]).try_fold(FIRST_DAY_MILLIS, |sum, (part, unit)| Some(sum + part? * unit))
}
