//! Clusters of three nodes: the samples that `scripts/cluster-fixture` has written with the binary of each release, and the rolling upgrade.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use meridian_tests::process::{Scratch, Server, ServerOptions, http_get, port, rpc_address, wait_until};

use super::{NEWEST, OLDEST_SERVED, answers_as_released, ensure_no_findings, meridian, sql, store_version, unpack, version};

const LIMIT: Duration = Duration::from_secs(60);

struct Trio {
    servers: Vec<Server>,
    /// The directory with the data of all nodes, also of those that were not started.
    directory: std::path::PathBuf,
    _scratch: Scratch,
}

fn sql_port(node: usize) -> u16 {
    port(964 + 4 * node as u16)
}

/// Makes today's binary one that speaks no version after `newest`.
fn speaking(newest: u64) -> Vec<(String, String)> {
    vec![("MERIDIAN_NEWEST_VERSION".into(), newest.to_string())]
}

/// Runs `meridian upgrade` against the first node.
fn upgrade(arguments: &[&str]) -> Result<(bool, String)> {
    meridian(&[&["upgrade"][..], arguments, &["--host", rpc_address(sql_port(0)).as_str()][..]].concat())
}

impl Trio {
    fn empty() -> Result<Trio> {
        let scratch = Scratch::new("upgrade")?;
        Ok(Trio { servers: Vec::new(), directory: scratch.path().to_owned(), _scratch: scratch })
    }

    fn unpack(release: &str, sample: &str) -> Result<Trio> {
        let scratch = Scratch::new(&format!("{release}-{sample}"))?;
        let directory = unpack(release, &format!("cluster-{sample}"), &scratch, sql_port(0))?.data_dir;
        Ok(Trio { servers: Vec::new(), directory, _scratch: scratch })
    }

    /// Starts the next node. Its address differs from the one in a sample.
    fn add(&mut self, env: Vec<(String, String)>, flags: &[&str]) -> Result<()> {
        let node = self.servers.len();
        let options = ServerOptions::member(&self.directory, sql_port(node), &[0, 1, 2].map(sql_port));
        let mut options = ServerOptions { data_dir: self.directory.join(format!("n{node}")), env, ..options };
        options.flags.extend(flags.iter().map(|flag| (*flag).to_owned()));
        self.servers.push(Server::start(options.flag("--locality", &format!("region=r{node}")))?);
        Ok(())
    }

    fn wait_ready(&mut self) -> Result<()> {
        self.servers.iter_mut().try_for_each(|server| server.wait_ready(LIMIT).map(drop))
    }

    fn stop(&mut self, node: usize) -> Result<()> {
        self.servers[node].terminate()?;
        ensure!(self.servers[node].wait_end(LIMIT)?, "drain failed");
        Ok(())
    }

    /// Replaces a node's binary.
    fn replace(&mut self, node: usize, env: Vec<(String, String)>) -> Result<()> {
        self.stop(node)?;
        self.servers[node].options_mut().env = env;
        self.servers[node].restart()
    }

    fn are_at(&self, expected: u64) -> bool {
        self.servers.iter().all(|server| version(server.http_port()) == Some(expected))
    }

    fn finish_upgrade(&self) -> Result<()> {
        let finished = wait_until("the upgrade is finished", LIMIT, || upgrade(&["finish"]).is_ok_and(|(is_finished, _)| is_finished));
        finished.with_context(|| format!("{:?}", upgrade(&["status"])))?;
        wait_until("every node has the new version", LIMIT, || self.are_at(NEWEST)).map(drop)
    }

    /// Waits until the first node says that it is not ready with all of `words`, and returns what it says.
    fn wait_not_ready(&self, words: &[&str]) -> Result<String> {
        let mut said = String::new();
        let waited = wait_until("the reason", LIMIT, || {
            let (status, text) = http_get(self.servers[0].http_port(), "/health/ready").unwrap_or_default();
            said = text;
            status == 503 && words.iter().all(|word| said.contains(word))
        });
        waited.with_context(|| said.clone())?;
        Ok(said)
    }

    fn ensure_stores_are_at(&self, expected: u64) -> Result<()> {
        for node in 0..3 {
            let found = store_version(&self.directory.join(format!("n{node}")))?;
            ensure!(found == expected, "the store of node {node} is at version {found}");
        }
        Ok(())
    }

    /// The sample answers as its release did, and has every acknowledged commit.
    fn ensure_whole(&self) -> Result<()> {
        answers_as_released(sql_port(1), "cluster-questions", &self.directory.display().to_string())?;
        let (stored, acknowledged) =
            (sql(sql_port(0), "SELECT id FROM pair")?, std::fs::read_to_string(self.directory.join("acknowledged"))?);
        let stored: BTreeSet<&str> = stored.lines().collect();
        let lost: Vec<&str> = acknowledged.lines().filter(|id| !stored.contains(id)).collect();
        ensure!(lost.is_empty(), "acknowledged commits are lost: {lost:?}");
        ensure_no_findings(&self.servers[0])
    }
}

/// The stopped sample is checked at version 10, where it can still go to 1b254b77. The killed one is checked with the upgrade finished.
fn samples_open_whole(release: &str) -> Result<()> {
    for sample in ["stopped", "killed"] {
        let mut trio = Trio::unpack(release, sample)?;
        (0..3).try_for_each(|_| trio.add(vec![], &[]))?;
        trio.wait_ready()?;
        trio.ensure_stores_are_at(OLDEST_SERVED)?;
        if sample == "killed" {
            trio.finish_upgrade()?;
        }
        trio.ensure_whole()?;
    }
    Ok(())
}

#[test]
fn the_samples_of_889f304_open_whole() -> Result<()> {
    samples_open_whole("889f304")
}

#[test]
fn the_samples_of_f8569f15_open_whole() -> Result<()> {
    samples_open_whole("f8569f15")
}

#[test]
fn the_samples_of_d809c621_open_whole() -> Result<()> {
    samples_open_whole("d809c621")
}

#[test]
fn the_samples_of_1b53b990_open_whole() -> Result<()> {
    samples_open_whole("1b53b990")
}

#[test]
fn the_samples_of_1b254b77_open_whole() -> Result<()> {
    samples_open_whole("1b254b77")
}

/// The sample is at version 9, and one of its nodes stays with 1b254b77.
#[test]
fn an_unfinished_upgrade_to_1b254b77_is_finished_at_once() -> Result<()> {
    let mut trio = Trio::unpack("1b254b77", "unfinished")?;
    trio.ensure_stores_are_at(9)?;
    [vec![], vec![], speaking(10)].into_iter().try_for_each(|env| trio.add(env, &[]))?;
    trio.wait_ready()?;
    trio.ensure_stores_are_at(10)?;
    trio.ensure_whole()
}

#[test]
fn an_older_binary_is_refused_and_its_node_holds_the_version_back_until_it_is_removed() -> Result<()> {
    let mut trio = Trio::unpack("1b53b990", "stopped")?;
    [vec![], vec![], speaking(9)].into_iter().try_for_each(|env| trio.add(env, &[]))?;
    let said = trio.wait_not_ready(&["SQL needs version 10", "1b254b77", "--without "])?;
    let (_, status) = upgrade(&["status"])?;
    ensure!(status.starts_with("cluster version 9\n") && status.contains("has not started with the new binary"), "{status}");
    let url = format!("{}&connect_timeout=2", trio.servers[0].url());
    ensure!(!Command::new("psql").args(["-X", "-c", "SELECT 1", &url]).output()?.status.success(), "a node serves SQL at version 9");
    for warning in ["SQL needs version 10", "speaks up to version 9", "stop all nodes"] {
        wait_until(warning, LIMIT, || trio.servers[0].log().contains(warning))?;
    }
    trio.stop(2)?;
    trio.servers.pop();
    trio.ensure_stores_are_at(9)?;

    let id = said.split_once("--without ").and_then(|(_, rest)| rest.split('`').next()).context("the node's id")?;
    let (is_finished, said) = upgrade(&["finish", "--without", id])?;
    ensure!(is_finished, "{said}");
    trio.wait_ready()?;
    trio.ensure_whole()
}

/// Nodes of version 6 did not compare the flag.
#[test]
fn a_differing_gc_ttl_holds_the_version_back() -> Result<()> {
    let mut trio = Trio::unpack("889f304", "stopped")?;
    ["4h", "4h", "5h"].into_iter().try_for_each(|ttl| trio.add(vec![], &["--gc-ttl", ttl]))?;
    trio.wait_not_ready(&["SQL needs version 10", "--gc-ttl must be the same on all nodes"])?;
    trio.ensure_stores_are_at(6)?;
    trio.stop(2)?;
    trio.servers.pop();
    trio.add(vec![], &["--gc-ttl", "4h"])?;
    trio.wait_ready()?;
    trio.ensure_whole()
}

#[test]
fn nodes_are_replaced_one_by_one_and_can_go_back_until_the_upgrade_is_finished() -> Result<()> {
    let (mut trio, old) = (Trio::empty()?, || speaking(OLDEST_SERVED));
    (0..3).try_for_each(|_| trio.add(old(), &[]))?;
    let (done, said) = meridian(&["init", "--host", &rpc_address(sql_port(0))])?;
    ensure!(done, "{said}");
    trio.wait_ready()?;
    let set_up =
        "CREATE TABLE t (a int PRIMARY KEY, b int); CREATE INDEX ON t (b); INSERT INTO t SELECT n, n FROM generate_series(1, 100) n";
    ensure!(sql(sql_port(0), set_up)?.is_empty());
    let has_all_rows = |node: usize| -> Result<()> {
        let found = sql(sql_port(node), "SELECT count(b) FROM t WHERE b % 1 = 0")?;
        ensure!(found == "101", "node {node}: {found}");
        Ok(())
    };

    trio.replace(1, vec![])?;
    trio.wait_ready()?;
    ensure!(sql(sql_port(1), "INSERT INTO t VALUES (101, 101)")?.is_empty());
    (0..3).try_for_each(has_all_rows)?;
    let (is_finished, said) = meridian(&["upgrade", "finish", "--host", &rpc_address(sql_port(1))])?;
    ensure!(!is_finished && said.contains("speaks version 10 and no newer one"), "{said}");
    trio.replace(1, old())?;
    trio.wait_ready()?;
    has_all_rows(1)?;

    for node in 0..3 {
        trio.replace(node, vec![])?;
        trio.wait_ready()?;
    }
    ensure!(trio.are_at(OLDEST_SERVED), "it has risen before it was told to");
    trio.finish_upgrade()?;

    // The way back is closed, says so, and costs nothing.
    trio.replace(0, old())?;
    ensure!(!trio.servers[0].wait_end(LIMIT)?, "the old binary opened the store");
    let log = trio.servers[0].log();
    ensure!(log.contains("speaks up to 10: run a newer version"), "{log}");
    trio.servers[0].options_mut().env = vec![];
    trio.servers[0].restart()?;
    trio.wait_ready()?;
    has_all_rows(0)
}
