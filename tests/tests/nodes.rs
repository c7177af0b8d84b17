//! Nodes go as operators want them to: one is taken out while clients work, one is drained and comes back, and one that cannot be spared stays. And what may not be on all nodes is
//! on none of the others.

#[path = "nodes/gray_failures.rs"]
mod gray_failures;

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use meridian_tests::bank::connect;
use meridian_tests::process::{Scratch, Server, ServerOptions, binary, http_get, metric, port, rpc_address, wait_replicated, wait_until};
use tokio::sync::watch;

/// Whether a command succeeded, and all that it said.
fn meridian(arguments: &[&str]) -> Result<(bool, String)> {
    let output = Command::new(binary()).args(arguments).output().context("running meridian")?;
    let said = [output.stdout, output.stderr].concat();
    Ok((output.status.success(), String::from_utf8_lossy(&said).into_owned()))
}

/// One node of a cluster whose nodes have these SQL ports.
fn start(scratch: &Scratch, ports: &[u16], number: usize, locality: &str) -> Result<Server> {
    let directory = scratch.path().join(number.to_string());
    std::fs::create_dir_all(&directory)?;
    let others: Vec<u16> = ports.iter().copied().filter(|other| *other != ports[number]).collect();
    let options = ServerOptions::member(&directory, ports[number], &others);
    Server::start(options.flag("--dead-after", "600s").flag("--locality", locality))
}

/// Makes them a cluster.
fn found(servers: &mut [Server], host: &str) -> Result<()> {
    let (founded, said) = meridian(&["init", "--host", host])?;
    ensure!(founded, "{said}");
    for server in servers.iter_mut() {
        server.wait_ready(Duration::from_secs(60))?;
    }
    wait_replicated(servers, Duration::from_secs(60))?;
    Ok(())
}

/// Counts transaction after transaction until it is told to stop: how often. Any error ends it.
async fn count(url: String, stop: watch::Receiver<bool>) -> Result<i64> {
    let client = connect(&url).await.map_err(anyhow::Error::msg)?;
    let mut commits = 0;
    while !*stop.borrow() {
        client.batch_execute("UPDATE counts SET n = n + 1 WHERE id = 1").await?;
        commits += 1;
    }
    Ok(commits)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_are_taken_out_and_drained() -> Result<()> {
    let scratch = Scratch::new("nodes")?;
    let ports = [740, 743, 746, 749].map(port);
    let start = |number| start(&scratch, &ports, number, "region=here");
    let mut servers = (0..3).map(start).collect::<Result<Vec<_>>>()?;
    let host = rpc_address(ports[0]);
    found(&mut servers, &host)?;
    let client = connect(&servers[0].url()).await.map_err(anyhow::Error::msg)?;
    client.batch_execute("CREATE TABLE counts (id int PRIMARY KEY, n int8 NOT NULL); INSERT INTO counts VALUES (1, 0)").await?;
    let id = |server: &Server| metric(server.http_port(), "meridian_node_id ").context("no metrics").map(|id| id.to_string());
    let (second, third) = (id(&servers[1])?, id(&servers[2])?);
    let node = |what: &str, id: &str| meridian(&["node", what, "--host", &host, id]);

    // None of three can be spared.
    let (spared, said) = node("decommission", &third)?;
    ensure!(!spared && said.contains("cannot hold the 3 replicas of each range: add a node first"), "{said}");

    servers.push(start(3)?);
    servers[3].wait_ready(Duration::from_secs(60))?;
    let (stop, stopped) = watch::channel(false);
    let counting = tokio::spawn(count(servers[0].url(), stopped));
    let (gone, said) = node("decommission", &third)?;
    ensure!(gone && said.contains("out of the cluster"), "{said}");
    ensure!(servers[2].wait_end(Duration::from_secs(30))?, "the node that was taken out did not end in peace");
    servers[2].restart()?;
    ensure!(!servers[2].wait_end(Duration::from_secs(30))?, "a node that was taken out serves again");
    ensure!(servers[2].log().contains("was removed from the cluster"), "it does not say why it ends");

    // A drained node has no lease and no client, and comes back as it was.
    let (drained, said) = node("drain", &second)?;
    ensure!(drained && said.contains("drained"), "{said}");
    let port = servers[1].http_port();
    ensure!(http_get(port, "/health/ready")?.0 == 503);
    wait_until("it leads nothing", Duration::from_secs(10), || metric(port, "meridian_ranges_leaseholder ") == Some(0))?;
    servers[1].terminate()?;
    ensure!(servers[1].wait_end(Duration::from_secs(30))?, "drain failed");
    servers[1].restart()?;
    servers[1].wait_ready(Duration::from_secs(60))?;

    let (listed, said) = meridian(&["node", "list", "--host", &host])?;
    ensure!(listed && said.lines().count() == 4 && said.matches(" live ").count() == 3, "{said}");
    let hot = client.query("SHOW HOT RANGES", &[]).await?;
    stop.send_replace(true);
    let acknowledged = counting.await?.context("the client saw an error")?;
    let counted: i64 = client.query_one("SELECT n FROM counts", &[]).await?.get(0);
    ensure!(counted == acknowledged && counted > 0, "{acknowledged} were acknowledged, {counted} are there");
    let hot = hot.iter().find(|row| row.get::<_, String>("table_name").contains("counts")).context("the table is not hot")?;
    let statement: Option<String> = hot.get("statement");
    ensure!(statement.as_deref() == Some("UPDATE counts SET n = n + $1 WHERE id = $2"), "{statement:?}");
    Ok(())
}

/// Whether a file below a directory has this text. Logs and tables of rows keep short ones whole, also where they are compressed.
fn holds(directory: &Path, text: &str) -> Result<bool> {
    let status = Command::new("grep").args(["-rqaF", text]).arg(directory).status().context("running grep")?;
    ensure!(matches!(status.code(), Some(0 | 1)), "grep failed");
    Ok(status.success())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_that_may_not_leave_a_region_are_on_no_other_node() -> Result<()> {
    const NAME: &str = "Wq7-Zb2-Kx9-Vd4-Hj6";
    const NEIGHBOUR: &str = "Yt3-Lm8-Rc5-Gp1-Fs0";
    let scratch = Scratch::new("home")?;
    let ports = [752, 755, 758].map(port);
    let regions = ["region=us", "region=us", "region=eu"];
    let mut servers = (0..3).map(|number| start(&scratch, &ports, number, regions[number])).collect::<Result<Vec<_>>>()?;
    found(&mut servers, &rpc_address(ports[0]))?;
    let client = connect(&servers[2].url()).await.map_err(anyhow::Error::msg)?;
    client.batch_execute("CREATE DATABASE people PRIMARY REGION \"eu\" PLACEMENT RESTRICTED").await?;
    let there = |server: &Server| server.url().replace("defaultdb", "people");
    let people = connect(&there(&servers[2])).await.map_err(anyhow::Error::msg)?;
    people.batch_execute("CREATE TABLE person (id int PRIMARY KEY, name text NOT NULL)").await?;
    people.batch_execute(&format!("INSERT INTO person VALUES (1, '{NAME}')")).await?;
    people.batch_execute("CREATE INDEX ON person (name)").await?;
    // A table beside it that may be everywhere shows that the search finds what is there.
    client.batch_execute(&format!("CREATE TABLE town (id int PRIMARY KEY, name text); INSERT INTO town VALUES (1, '{NEIGHBOUR}')")).await?;
    let abroad = connect(&there(&servers[0])).await.map_err(anyhow::Error::msg)?;
    let name: String = abroad.query_one("SELECT name FROM person WHERE id = 1", &[]).await?.get(0);
    ensure!(name == NAME);
    let directories = [0, 1, 2].map(|number: usize| scratch.path().join(number.to_string()));
    wait_until("the other table is on all nodes", Duration::from_secs(30), || {
        directories.iter().all(|directory| holds(directory, NEIGHBOUR).unwrap_or(false))
    })?;
    servers.iter_mut().try_for_each(Server::kill)?;
    for (directory, region) in directories.iter().zip(regions) {
        ensure!(holds(directory, NAME)? == (region == "region=eu"), "{} in {region}", directory.display());
    }
    Ok(())
}
