//! Reads from a slow disk in `EXPLAIN`, wait events and metrics.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use meridian_tests::bank::connect;
use meridian_tests::pages::root;
use meridian_tests::process::{Scratch, Server, ServerOptions, port};
use tokio_postgres::{Client, SimpleQueryMessage};

use super::{DEADLINE, sample};

const LATENCY_MS: u64 = 20;

/// The environment of a node whose scattered reads take [`LATENCY_MS`].
fn slow_disk(directory: &Path) -> Result<Vec<(String, String)>> {
    let (library, control) = (directory.join("disk_latency.so"), directory.join("latency"));
    let source = root().join("scripts/lib/disk_latency.c");
    ensure!(Command::new("cc").args(["-shared", "-fPIC", "-o"]).args([&library, &source]).status()?.success());
    std::fs::write(&control, [LATENCY_MS * 1000, 0, 0].map(u64::to_ne_bytes).concat())?;
    Ok([("LD_PRELOAD", library), ("DISK_LATENCY_FILE", control)].map(|(name, path)| (name.into(), path.display().to_string())).into())
}

async fn lines(client: &Client, sql: &str) -> Result<Vec<String>> {
    let first =
        |message: &SimpleQueryMessage| if let SimpleQueryMessage::Row(row) = message { row.get(0).map(str::to_owned) } else { None };
    Ok(client.simple_query(sql).await?.iter().filter_map(first).collect())
}

/// The reads of a lookup by key, and their milliseconds.
async fn explained_reads(client: &Client, id: u32) -> Result<[Option<f64>; 2]> {
    let plan = lines(client, &format!("EXPLAIN (ANALYZE, BUFFERS) SELECT body FROM t WHERE id = {id}")).await?;
    let figure = |label| plan.iter().find_map(|line| line.trim().strip_prefix(label)?.parse().ok());
    Ok(["Buffers: shared read=", "I/O Timings: shared read="].map(figure))
}

#[tokio::test]
async fn a_statement_shows_its_disk_reads_and_its_wait() -> Result<()> {
    let scratch = Scratch::new("disk-reads")?;
    let mut server = Server::start_ready(ServerOptions::single(scratch.path(), port(906)))?;
    let rows = "INSERT INTO t SELECT g, repeat(md5(g::text), 200) FROM generate_series(1, 2000) g";
    let client = connect(&server.url()).await.map_err(anyhow::Error::msg)?;
    client.batch_execute(&format!("CREATE TABLE t (id int PRIMARY KEY, body text); {rows}")).await?;
    client.batch_execute("ANALYZE t").await?;
    server.terminate()?;
    server.wait_end(DEADLINE)?;
    server.options_mut().env = slow_disk(scratch.path())?;
    server.restart()?;
    server.wait_ready(DEADLINE)?;
    let url = server.url();
    let (reader, observer) = tokio::try_join!(connect(&url), connect(&url)).map_err(anyhow::Error::msg)?;

    let before = sample(&server, "meridian_storage_read_duration_seconds_count")?;
    let [count, millis] = explained_reads(&reader, 1000).await?;
    ensure!(millis >= Some(LATENCY_MS as f64), "{millis:?}");
    ensure!(sample(&server, "meridian_storage_read_duration_seconds_count")? >= before + count.context("no reads")?);
    assert_eq!(explained_reads(&reader, 1000).await?, [None, None], "the row is cached");

    let waiting = "SELECT pid FROM pg_stat_activity WHERE (wait_event_type, wait_event) = ('IO', 'DataFileRead') AND query LIKE 'EXPLAIN%'";
    for id in (1..2000).step_by(10) {
        if !tokio::try_join!(explained_reads(&reader, id), lines(&observer, waiting))?.1.is_empty() {
            return Ok(());
        }
    }
    anyhow::bail!("no session was seen to wait for the disk")
}
