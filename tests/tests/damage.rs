//! Damaged stores of real processes: one alone serves nothing until it is told to, one of three is built anew from the others; and what a process does when its
//! store cannot go on. The files one by one are in `storage/tests/damage.rs`.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use meridian_storage::rocks::{self, RocksEngine, RocksOptions};
use meridian_tests::bank::{Bank, connect};
use meridian_tests::process::{LocalCluster, Scratch, Server, ServerOptions, binary, port, rpc_address, wait_replicated, wait_until};

async fn client(url: &str) -> Result<tokio_postgres::Client> {
    connect(url).await.map_err(anyhow::Error::msg)
}

/// The logs of the database in a data directory, oldest first.
fn logs(data: &Path) -> Result<Vec<PathBuf>> {
    let mut logs = Vec::new();
    for entry in std::fs::read_dir(data.join("rocks"))? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "log") {
            logs.push(path);
        }
    }
    logs.sort();
    Ok(logs)
}

/// The largest log, and its size.
fn largest_log(data: &Path) -> Result<(PathBuf, u64)> {
    let sized = logs(data)?.into_iter().map(|path| (std::fs::metadata(&path).map_or(0, |file| file.len()), path));
    sized.max().map(|(size, path)| (path, size)).context("a store without a log")
}

/// Flips a bit in the middle of the largest log.
fn flip_a_bit(data: &Path) -> Result<PathBuf> {
    let (log, _) = largest_log(data)?;
    let mut bytes = std::fs::read(&log)?;
    let middle = bytes.len() / 2;
    ensure!(middle > 10_000, "{} has {} bytes", log.display(), bytes.len());
    bytes[middle] ^= 1;
    std::fs::write(&log, bytes)?;
    Ok(log)
}

fn store(command: &str, data: &Path) -> Result<(String, Output)> {
    let output = Command::new(binary()).args(["store", command, "--data-dir"]).arg(data).output()?;
    Ok((String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr), output))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_alone_serves_nothing_until_the_loss_is_accepted() -> Result<()> {
    let scratch = Scratch::new("damage")?;
    let mut server = Server::start_ready(ServerOptions::single(scratch.path(), port(300)))?;
    let data = scratch.path().join("data");
    let sql = client(&server.url()).await?;
    sql.batch_execute("CREATE TABLE orders (id int PRIMARY KEY, v text)").await?;
    // What a node leaves when it is stopped in peace is in data files, names of tables too.
    server.terminate()?;
    ensure!(server.wait_end(Duration::from_secs(30))?, "a node that drains ends with success");
    server.restart()?;
    server.wait_ready(Duration::from_secs(30))?;
    let sql = client(&server.url()).await?;
    for id in 0..400 {
        sql.execute("INSERT INTO orders VALUES ($1, repeat('x', 200))", &[&id]).await?;
    }
    server.kill()?;
    let log = flip_a_bit(&data)?;
    let name = log.file_name().and_then(|name| name.to_str()).context("a name")?;

    server.restart()?;
    ensure!(!server.wait_end(Duration::from_secs(30))?, "a node with a damaged store ended with success");
    let last = server.log().lines().last().unwrap_or_default().to_owned();
    ensure!(last.contains(name) && last.contains("meridian store check") && last.contains("nothing is served"), "{last}");
    let (said, output) = store("check", &data)?;
    println!("{said}");
    ensure!(
        !output.status.success() && said.contains(name) && said.contains("synced records are lost") && said.contains("orders"),
        "{said}"
    );
    let (said, output) = store("accept-loss", &data)?;
    ensure!(output.status.success(), "{said}");
    let (said, output) = store("check", &data)?;
    ensure!(output.status.success(), "{said}");

    server.restart()?;
    server.wait_ready(Duration::from_secs(30))?;
    let sql = client(&server.url()).await?;
    let row = sql.query_one("SELECT count(*), max(id) FROM orders", &[]).await?;
    let (rows, last): (i64, i32) = (row.get(0), row.get(1));
    ensure!((1..400).contains(&rows) && i64::from(last) == rows - 1, "{rows} rows up to {last}: not those of one moment");
    // And it goes on as any other.
    sql.execute("INSERT INTO orders VALUES (1000, 'after')", &[]).await?;
    server.kill()?;
    server.restart()?;
    server.wait_ready(Duration::from_secs(30))?;
    let now: i64 = client(&server.url()).await?.query_one("SELECT count(*) FROM orders", &[]).await?.get(0);
    ensure!(now == rows + 1, "{now} rows after {rows} and one");
    Ok(())
}

/// Asks a waiting node to found a cluster, though nobody else should answer.
fn init(sql_port: u16) -> Result<(String, bool)> {
    let output = Command::new(binary()).args(["init", "--alone", "--host", &rpc_address(sql_port)]).output()?;
    Ok((String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr), output.status.success()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_majority_founds_nothing_and_goes_on_with_what_is_left() -> Result<()> {
    let limit = Duration::from_secs(60);
    let scratch = Scratch::new("majority")?;
    let ports = [port(340), port(344), port(348)];
    let home = |node: usize| scratch.path().join(format!("n{node}"));
    let mut servers = Vec::new();
    for (node, port) in ports.into_iter().enumerate() {
        std::fs::create_dir_all(home(node))?;
        servers.push(Server::start(ServerOptions::member(&home(node), port, &ports))?);
    }
    let (said, founded) = init(ports[0])?;
    ensure!(founded, "{said}");
    wait_replicated(&servers, limit)?;
    let sql = client(&servers[0].url()).await?;
    sql.batch_execute("CREATE TABLE orders (id int PRIMARY KEY, v text)").await?;
    for id in 0..200 {
        sql.execute("INSERT INTO orders VALUES ($1, repeat('x', 200))", &[&id]).await?;
    }
    for server in &mut servers {
        server.kill()?;
    }
    for node in [1, 2] {
        flip_a_bit(&home(node).join("data"))?;
    }
    servers.iter_mut().try_for_each(Server::restart)?;
    wait_until("the damaged stores are put aside", limit, || servers[1..].iter().all(|server| server.log().contains("was put aside")))?;
    let (said, founded) = init(ports[1])?;
    ensure!(!founded && said.contains("its damaged store was put aside"), "{said}");

    for server in &mut servers[1..] {
        server.kill()?;
    }
    for (node, server) in servers.iter_mut().enumerate().skip(1) {
        let (said, output) = store("accept-loss", &home(node).join("data"))?;
        ensure!(output.status.success() && said.contains("is back in its place"), "{said}");
        // One after the other: the first cannot do without the node whose log is whole, and that has everything.
        server.restart()?;
        server.wait_ready(limit)?;
    }
    let sql = client(&servers[1].url()).await?;
    sql.execute("INSERT INTO orders VALUES (1000, 'after')", &[]).await?;
    let rows: i64 = sql.query_one("SELECT count(*) FROM orders", &[]).await?.get(0);
    ensure!(rows == 201, "{rows} rows");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn accept_loss_restores_the_old_store_if_its_replacement_is_incomplete() -> Result<()> {
    let scratch = Scratch::new("incomplete")?;
    let mut server = Server::start_ready(ServerOptions::single(scratch.path(), port(352)))?;
    client(&server.url()).await?.batch_execute("CREATE TABLE orders AS SELECT 7 AS id").await?;
    server.kill()?;
    let data = scratch.path().join("data");
    rocks::set_aside(&data)?;

    // The lock interrupts the creation after the identity file and before the database, as a kill can.
    let lock = std::fs::File::open(&data)?;
    lock.lock()?;
    ensure!(RocksEngine::open(&data, &RocksOptions::default()).is_err());
    ensure!(data.join("STORE").exists() && !data.join("rocks").exists());
    let (while_locked, locked_output) = store("accept-loss", &data)?;
    drop(lock);

    let (said, output) = store("accept-loss", &data)?;
    ensure!(output.status.success() && said.contains("is back in its place"), "{said}");
    ensure!(!locked_output.status.success() && while_locked.contains("in use by another process"), "{while_locked}");
    server.restart()?;
    server.wait_ready(Duration::from_secs(30))?;
    let id: i32 = client(&server.url()).await?.query_one("SELECT id FROM orders", &[]).await?.get(0);
    ensure!(id == 7, "{id}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_of_three_is_built_anew_from_the_others() -> Result<()> {
    let scratch = Scratch::new("rot")?;
    let flags = ["--regions", "here", "--nodes-per-region", "3", "--no-latency", "--dead-after", "5"];
    let cluster = LocalCluster::up(&scratch.path().join("c"), port(310), &flags)?;
    Bank::create(&cluster.url(1)).await?;
    let bank = Bank::start(vec![cluster.url(1)], 3, 5);
    bank.next_commit(Instant::now(), &[0], Duration::from_secs(30)).await?;
    tokio::time::sleep(Duration::from_secs(1)).await;
    // How much a second of load writes depends on the machine, and `flip_a_bit` needs more than 20,000 bytes.
    let data = scratch.path().join("c/n3/data");
    wait_until("the log is long enough", Duration::from_secs(60), || largest_log(&data).is_ok_and(|(_, size)| size > 40_000))?;
    cluster.act("kill", 3)?;
    flip_a_bit(&data)?;
    cluster.act("restart", 3)?;
    wait_until("the node with the damaged store serves again", Duration::from_secs(60), || cluster.is_ready(3))?;
    ensure!(cluster.log(3).contains("was put aside"), "nothing was said of the damage");
    ensure!(scratch.path().join("c/n3/data/damaged-1/STORE").exists());
    ensure!(cluster.metric(3, "meridian_node_id ").is_some_and(|id| id > 3), "it came back as the node that it was");
    wait_until("every range has its replicas", Duration::from_secs(60), || {
        let figure = |node, name| cluster.metric(node, name).unwrap_or(1);
        (1..=3).all(|node| figure(node, "meridian_ranges_impaired ") + figure(node, "meridian_ranges_underreplicated ") == 0)
            && cluster.metric(3, "meridian_replicas ") == cluster.metric(1, "meridian_replicas ")
    })?;
    bank.pause().await;
    for node in 1..=3 {
        bank.verify(&cluster.url(node)).await?;
    }
    bank.stop().await;
    Ok(())
}

/// The process that runs on a data directory.
fn pid(data: &Path) -> Result<String> {
    let data = data.to_str().context("a path")?;
    for entry in std::fs::read_dir("/proc")? {
        let entry = entry?;
        let arguments = std::fs::read(entry.path().join("cmdline")).unwrap_or_default();
        if arguments.split(|byte| *byte == 0).any(|argument| argument == data.as_bytes()) {
            return Ok(entry.file_name().to_string_lossy().into_owned());
        }
    }
    anyhow::bail!("no process runs on {data}")
}

fn limit(pid: &str, what: &str) -> Result<()> {
    let output = Command::new("prlimit").args(["--pid", pid, what]).output()?;
    ensure!(output.status.success(), "prlimit {what}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// A sync that fails ends the process, with a last line that says why; what was acknowledged is there afterwards.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_sync_ends_the_process() -> Result<()> {
    let scratch = Scratch::new("sync")?;
    let mut server = Server::start_ready(ServerOptions::single(scratch.path(), port(304)))?;
    let sql = client(&server.url()).await?;
    sql.batch_execute("CREATE TABLE t (id int PRIMARY KEY, v text)").await?;
    // No file may grow beyond this: the log cannot be written, and its sync fails.
    let data = scratch.path().join("data");
    let longest = logs(&data)?.iter().filter_map(|log| std::fs::metadata(log).ok()).map(|log| log.len()).max().unwrap_or(0);
    limit(&pid(&data)?, &format!("--fsize={}", longest + 200_000))?;
    let mut acknowledged = 0;
    while sql.execute("INSERT INTO t VALUES ($1, repeat('x', 1000))", &[&acknowledged]).await.is_ok() {
        acknowledged += 1;
        ensure!(acknowledged < 10_000, "the log grows beyond its limit");
    }
    ensure!(!server.wait_end(Duration::from_secs(10))?, "the process ended with success");
    let last = server.log().lines().last().unwrap_or_default().to_owned();
    ensure!(last.contains("could not be synced"), "{last}");
    server.restart()?;
    server.wait_ready(Duration::from_secs(30))?;
    let rows: i64 = client(&server.url()).await?.query_one("SELECT count(*) FROM t", &[]).await?.get(0);
    ensure!(rows >= i64::from(acknowledged), "{rows} rows, {acknowledged} were acknowledged");
    Ok(())
}

/// When no file can be opened the store stops, and goes on when files can be opened again, without anybody's help.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_that_can_open_no_file_goes_on_when_it_can() -> Result<()> {
    let scratch = Scratch::new("files")?;
    let mut options = ServerOptions::single(scratch.path(), port(306));
    // A process that begins anew goes through its log before it serves anybody, in one go: no news here.
    options.env.push(("MERIDIAN_LOG".into(), "info,meridian_clock::polls=off".into()));
    let server = Server::start_ready(options)?;
    let sql = client(&server.url()).await?;
    sql.batch_execute("CREATE TABLE t (id int PRIMARY KEY, v text)").await?;
    let pid = pid(&scratch.path().join("data"))?;
    limit(&pid, "--nofile=10:")?;
    let mut acknowledged = 0;
    while sql
        .execute("INSERT INTO t SELECT $1::int * 1000 + g, repeat(md5(g::text), 60) FROM generate_series(1, 1000) g", &[&acknowledged])
        .await
        .is_ok()
    {
        acknowledged += 1;
        ensure!(acknowledged < 400, "the store needs no files");
    }
    limit(&pid, "--nofile=1024:")?;
    let began = Instant::now();
    let rows: i64 = loop {
        let row = match client(&server.url()).await {
            Ok(sql) => {
                let written = sql.execute("INSERT INTO t VALUES (-1, 'after') ON CONFLICT DO NOTHING", &[]).await;
                if written.is_ok() { sql.query_one("SELECT count(*) FROM t WHERE id > 0", &[]).await.ok() } else { None }
            }
            Err(_) => None,
        };
        if let Some(row) = row {
            break row.get(0);
        }
        ensure!(began.elapsed() < Duration::from_secs(60), "the store does not go on:\n{}", server.log());
        tokio::time::sleep(Duration::from_millis(100)).await;
    };
    ensure!(rows >= i64::from(acknowledged) * 1000, "{rows} rows, {acknowledged} thousand were acknowledged");
    println!("{acknowledged} thousand rows before no file could be opened; it went on {:?} after that had ended", began.elapsed());
    Ok(())
}
