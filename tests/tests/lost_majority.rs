//! Recovery from a lost majority, with the commands of `docs/operations/lost-majority.md`.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use meridian_tests::bank::connect;
use meridian_tests::process::{Scratch, Server, ServerOptions, binary, port, rpc_address, wait_replicated, wait_until};

const MANUAL: &str = include_str!("../../docs/operations/lost-majority.md");
const LIMIT: Duration = Duration::from_secs(90);
/// Longer than the time by which the recovered instant trails the failure.
const SETTLING: Duration = Duration::from_secs(11);
const CONFINED_KEY: &str = "Qz7-in-Lisbon";

fn output_of(command: &mut Command) -> Result<String> {
    let output = command.output()?;
    let text = String::from_utf8([output.stdout, output.stderr].concat())?;
    ensure!(output.status.success(), "{command:?}: {text}");
    Ok(text.trim().to_owned())
}

fn meridian(arguments: &[&str]) -> Result<String> {
    output_of(Command::new(binary()).args(arguments))
}

fn sql(server: &Server, statement: &str) -> Result<String> {
    output_of(Command::new("psql").args(["-XqAt", "-v", "ON_ERROR_STOP=1", &server.url(), "-c", statement]))
}

fn wait_for_one_replica(server: &Server, table: &str) -> Result<Duration> {
    let is_alone = |range: &str| range.split('|').nth(4).is_some_and(|replicas| !replicas.contains(','));
    let ranges = || sql(server, &format!("SHOW RANGES FROM TABLE {table}"));
    wait_until("the table has one replica", LIMIT, || ranges().is_ok_and(|ranges| ranges.lines().all(is_alone)))
}

struct Disaster {
    scratch: Scratch,
    first_port: u16,
    nodes: Vec<Server>,
}

impl Disaster {
    fn start_cluster(first_port: u16) -> Result<Self> {
        let ports = [0, 4, 8].map(|offset| port(first_port + offset));
        let mut disaster = Disaster { scratch: Scratch::new("lost-majority")?, first_port, nodes: Vec::new() };
        for (number, port) in ports.into_iter().enumerate() {
            let options = ServerOptions::member(disaster.scratch.path(), port, &ports).flag("--backup-dir", &disaster.backup_dir());
            let options = options.flag("--locality", &format!("region=r{number}"));
            disaster.nodes.push(Server::start(ServerOptions { data_dir: disaster.data_dir(number), ..options })?);
        }
        meridian(&["init", "--host", &rpc_address(ports[0])])?;
        wait_replicated(&disaster.nodes, LIMIT)?;
        Ok(disaster)
    }

    fn data_dir(&self, node: usize) -> PathBuf {
        self.scratch.path().join(format!("node-{node}"))
    }

    fn backup_dir(&self) -> String {
        self.scratch.path().display().to_string()
    }

    /// The last node survives. It is paused first, so it lacks the newest commits.
    fn lose_two_nodes(&mut self) -> Result<()> {
        output_of(Command::new("kill").args(["-STOP", &self.nodes[2].pid().to_string()]))?;
        std::thread::sleep(Duration::from_secs(2));
        self.nodes.iter_mut().try_for_each(Server::kill)?;
        Ok((0..2).try_for_each(|node| std::fs::remove_dir_all(self.data_dir(node)))?)
    }

    /// Runs a block of the manual, with `flags` at its end.
    fn step(&self, number: usize, flags: &str, url: &str) -> Result<String> {
        let block = MANUAL.split("```sh\n").nth(number + 1).and_then(|rest| rest.split("\n```").next()).context("no such block")?;
        let script = format!("set -e; meridian() {{ \"$MERIDIAN\" \"$@\"; }}\n{block} {flags}");
        let variables = [("DATA_DIR", self.data_dir(2).display().to_string()), ("BACKUP_DIR", self.backup_dir()), ("URL", url.to_owned())];
        output_of(Command::new("sh").args(["-c", &script]).env("MERIDIAN", binary()).envs(variables))
    }

    /// Those of the directories in `targets` that have `text` in a file.
    fn targets_with(&self, text: &str, targets: &str) -> Result<String> {
        let script = format!("grep -rlaF {text} {targets} | cut -d/ -f1 | sort -u");
        output_of(Command::new("sh").args(["-c", &script]).current_dir(self.scratch.path()))
    }

    /// Returns the report, and the new cluster.
    fn recover(&self, flags: &str, locality: &str) -> Result<(String, Server)> {
        let before = checksums(&self.data_dir(2))?;
        let report = self.step(0, flags, "")?;
        println!("{report}");
        ensure!(report.contains("Nothing was changed") && !self.scratch.path().join("recovered").exists(), "{report}");
        self.step(1, flags, "")?;
        ensure!(checksums(&self.data_dir(2))? == before, "the survivor's store has changed");
        let options = ServerOptions::single(self.scratch.path(), port(self.first_port)).flag("--backup-dir", &self.backup_dir());
        let server = Server::start_ready(options.flag("--locality", locality))?;
        self.step(2, "", &server.url())?;
        Ok((report, server))
    }
}

fn checksums(dir: &Path) -> Result<String> {
    output_of(Command::new("sh").args(["-c", "find . -type f | sort | xargs cksum"]).current_dir(dir))
}

/// Adds a row to two tables in each transaction until the cluster is gone. Returns when each transaction was acknowledged.
async fn write_pairs(url: String) -> Vec<Instant> {
    let (client, mut commits) = (connect(&url).await.unwrap(), Vec::new());
    let insert = "WITH new AS (INSERT INTO parent DEFAULT VALUES RETURNING id) INSERT INTO child SELECT id FROM new";
    while client.batch_execute(insert).await.is_ok() {
        commits.push(Instant::now());
    }
    commits
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_lagging_node_of_three_gives_a_consistent_and_recent_cluster() -> Result<()> {
    let mut disaster = Disaster::start_cluster(1086)?;
    let first = &disaster.nodes[0];
    sql(first, "CREATE TABLE quiet AS SELECT g FROM generate_series(1, 100) g")?;
    sql(
        first,
        "CREATE TABLE alone (id text PRIMARY KEY); ALTER TABLE alone CONFIGURE ZONE USING num_replicas = 1, constraints = '[+region=r2]'",
    )?;
    wait_for_one_replica(first, "alone")?;
    sql(first, &format!("INSERT INTO alone VALUES ('{CONFINED_KEY}')"))?;
    sql(first, "CREATE TABLE parent (id serial PRIMARY KEY); CREATE TABLE child (id int PRIMARY KEY REFERENCES parent)")?;
    // Its spilled intents are older than all of the writer's commits, and it stays open.
    let batch = connect(&first.url()).await.map_err(anyhow::Error::msg)?;
    batch.batch_execute("CREATE TABLE batch (n int PRIMARY KEY, s text)").await?;
    batch.batch_execute("BEGIN; INSERT INTO batch SELECT g, repeat('x', 1000) FROM generate_series(1, 24000) g").await?;
    let writer = tokio::spawn(write_pairs(first.url()));
    sql(first, "ALTER TABLE child SPLIT AT VALUES (1), (20)")?;
    tokio::time::sleep(SETTLING + Duration::from_secs(3)).await;
    let paused = Instant::now();
    disaster.lose_two_nodes()?;
    let commits = writer.await?;

    let refused = disaster.step(1, "", "");
    ensure!(refused.as_ref().is_err_and(|error| error.to_string().contains("--regional-target r2=TARGET")), "{refused:?}");
    let (report, server) = disaster.recover("--regional-target r2=r2", "region=r2")?;
    assert_eq!(disaster.targets_with(CONFINED_KEY, "recovered r2")?, "r2");
    assert_eq!(sql(&server, "TABLE alone")?, CONFINED_KEY);
    ensure!(report.contains("Every range has a surviving replica"), "{report}");
    let recovered: usize = sql(&server, "SELECT count(*) FROM parent")?.parse()?;
    let settled = commits.iter().filter(|commit| **commit + SETTLING < paused).count();
    ensure!(0 < settled && settled <= recovered && recovered < commits.len(), "{recovered} of {}; {settled} were old", commits.len());
    assert_eq!(sql(&server, "SELECT count(*) FROM child")?, recovered.to_string());
    assert_eq!(sql(&server, "SELECT count(*) FROM batch")?, "0");
    assert_eq!(sql(&server, "SELECT count(*), nextval('parent_id_seq') > (SELECT max(id) FROM parent) FROM quiet")?, "100|t");
    Ok(())
}

#[test]
fn a_range_without_a_survivor_is_named_and_comes_from_the_archive() -> Result<()> {
    let mut disaster = Disaster::start_cluster(954)?;
    let first = &disaster.nodes[0];
    sql(first, "CREATE TABLE kept (id int PRIMARY KEY); CREATE TABLE gone (id int PRIMARY KEY)")?;
    sql(first, "ALTER TABLE gone CONFIGURE ZONE USING num_replicas = 1, constraints = '[+region=r0]'")?;
    wait_for_one_replica(first, "gone")?;
    sql(first, "INSERT INTO kept VALUES (1); INSERT INTO gone VALUES (1), (2)")?;
    meridian(&["backup", "create", "--to", "archive", "--url", &first.url()])?;
    sql(first, "INSERT INTO kept VALUES (2); DELETE FROM gone WHERE id = 1; INSERT INTO gone VALUES (3)")?;
    meridian(&["backup", "create", "--to", "archive", "--incremental", "--url", &first.url()])?;
    sql(first, "INSERT INTO kept VALUES (3)")?;
    std::thread::sleep(SETTLING);
    disaster.lose_two_nodes()?;

    let report = disaster.step(0, "", "")?;
    ensure!(report.contains("No replica has survived: gone."), "{report}");
    let (report, server) = disaster.recover("--archive archive --regional-target r0=r0", "region=r0")?;
    ensure!(report.contains("From the archive: gone."), "{report}");
    assert_eq!(
        sql(&server, "SELECT (SELECT array_agg(id ORDER BY id) FROM kept), (SELECT array_agg(id ORDER BY id) FROM gone)")?,
        "{1,2}|{2,3}"
    );
    Ok(())
}

#[test]
#[ignore = "needs an optimized binary in MERIDIAN_BIN"]
fn tpcc_is_consistent_after_the_recovery() -> Result<()> {
    let mut disaster = Disaster::start_cluster(966)?;
    let url = disaster.nodes[0].url();
    meridian(&["workload", "tpcc", "init", "--warehouses", "2", "--foreign-keys", "--split", "--url", &url])?;
    let run = ["workload", "tpcc", "run", "--warehouses", "2", "--no-wait", "--connections", "8", "--ramp", "0s", "--duration", "60s"];
    let mut workload = Command::new(binary()).args(run).args(["--url", &url]).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
    std::thread::sleep(2 * SETTLING);
    let lost = disaster.lose_two_nodes();
    workload.kill()?;
    workload.wait()?;
    lost?;

    let (_, server) = disaster.recover("", "region=r2")?;
    println!("{}", meridian(&["workload", "tpcc", "check", "--url", &server.url()])?);
    ensure!(sql(&server, "SELECT count(*) > 60100 FROM orders")? == "t", "no order of the run has survived");
    Ok(())
}
