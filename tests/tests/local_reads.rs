//! The modes of `local_reads` on three processes at the demo's distances.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use futures::future::try_join_all;
use meridian_tests::distance::Regions;
use meridian_tests::process::Scratch;
use tokio_postgres::{Client, SimpleQueryMessage};

const LIMIT: Duration = Duration::from_secs(90);
const SCHEMA: &str = "\
    CREATE TABLE page (id int PRIMARY KEY, slug text UNIQUE, views int NOT NULL); INSERT INTO page VALUES (1, 'home', 0);
    CREATE TABLE mutex (id int PRIMARY KEY); INSERT INTO mutex VALUES (1);
    CREATE TABLE hot (id int PRIMARY KEY, n int NOT NULL); INSERT INTO hot VALUES (1, 0);
    CREATE TABLE post (id serial PRIMARY KEY, slug int UNIQUE, page int REFERENCES page, mutex int REFERENCES mutex, n int);
    CREATE TABLE reply (id int PRIMARY KEY, post int REFERENCES post); CREATE INDEX ON reply (post)";
const READS: &str = "SELECT views FROM page WHERE id = 1; SELECT id FROM page WHERE slug = 'home'; SELECT count(*) FROM page";

/// The last value that the statements return.
async fn value(client: &Client, sql: &str) -> Result<String> {
    let last = client.simple_query(sql).await?.into_iter().rev().find_map(|message| match message {
        SimpleQueryMessage::Row(row) => Some(row.get(0).unwrap_or_default().to_owned()),
        _ => None,
    });
    Ok(last.unwrap_or_default())
}

async fn eventually(what: &str, condition: impl AsyncFn() -> Result<bool>) -> Result<()> {
    let begun = Instant::now();
    while !condition().await? {
        ensure!(begun.elapsed() < LIMIT, "{what}: not within {LIMIT:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

async fn state(client: &Client, table: &str) -> Result<String> {
    value(client, &format!("SELECT state FROM meridian_local_reads WHERE relname = '{table}'")).await
}

/// Waits until twenty pages in a row take no trip at `node`.
async fn reads_become_local(regions: &Regions, node: usize) -> Result<()> {
    let (client, trips) = (regions.client(node, "app").await?, || regions.sum([node], "meridian_txn_trips_between_regions_total "));
    eventually(&format!("node {node} reads locally"), async || {
        let before = trips();
        for _ in 0..20 {
            value(&client, READS).await?;
            if trips() != before {
                return Ok(false);
            }
        }
        Ok(before.is_some())
    })
    .await
}

async fn check_auto(regions: &Regions, america: &Client, europe: &Client) -> Result<()> {
    value(america, "ALTER DATABASE app SET local_reads = auto").await?;
    let begun = Instant::now();
    let hot_row = eventually("the hot row is used", async || {
        value(america, "UPDATE hot SET n = n + 1 WHERE id = 1").await?;
        value(europe, "TABLE hot").await?;
        Ok(begun.elapsed() > Duration::from_secs(10))
    });
    tokio::try_join!(reads_become_local(regions, 2), hot_row)?;
    ensure!([state(america, "page").await?, state(america, "mutex").await?] == ["on", "off"]);
    ensure!(value(america, "SELECT conflicts > 0 AND remote_reads > 0 FROM meridian_local_reads WHERE relname = 'hot'").await? == "t");
    ensure!(state(america, "hot").await? == "off");
    Ok(())
}

/// A lock is free before its holder's commit is past. The next holder must see that commit all the same (R2).
async fn count_under_a_mutex(regions: &Regions, node: usize) -> Result<()> {
    let client = regions.client(node, "app").await?;
    for _ in 0..3 {
        let views = value(&client, "BEGIN ISOLATION LEVEL READ COMMITTED; SELECT FROM mutex FOR UPDATE; SELECT views FROM page").await?;
        value(&client, &format!("UPDATE page SET views = {views} + 1; COMMIT")).await?;
    }
    Ok(())
}

/// Each write of a block at `node` and its commit must take their trips in one round of all three. Background work takes trips too.
async fn check_trips_of_writes(regions: &Regions, node: usize) -> Result<()> {
    let client = regions.client(node, "app").await?;
    let trips = async |sql: &str| -> Result<(u64, String)> {
        let total = || regions.sum([node], "meridian_txn_trips_between_regions_total ").context("no metrics");
        let (before, answer) = (total()?, value(&client, sql).await?);
        Ok((total()? - before, answer))
    };
    let mut counted = Vec::new();
    for _ in 0..10 {
        let (insert, id) = trips("BEGIN; INSERT INTO post (slug, page, mutex) VALUES (1, 1, 1) RETURNING id").await?;
        let mut round = vec![insert, trips("COMMIT").await?.0];
        for statement in ["UPDATE post SET n = 1", "DELETE FROM post"] {
            round.extend([trips(&format!("BEGIN; {statement} WHERE id = {id}")).await?.0, trips("COMMIT").await?.0]);
        }
        if round == [2, 1, 1, 1, 1, 1] {
            return Ok(());
        }
        counted.push(round);
    }
    bail!("trips of INSERT, UPDATE and DELETE, each with its commit: {counted:?}")
}

#[tokio::test]
async fn every_mode_reads_locally_and_misses_no_commit() -> Result<()> {
    let scratch = Scratch::new("local-reads")?;
    let regions = Regions::up(&scratch.path().join("cluster"), 900, 1, &["--cache-mib", "64"])?;
    value(&regions.client(1, "defaultdb").await?, r#"CREATE DATABASE app PRIMARY REGION "us-east" REGIONS "eu-west", "ap-south""#).await?;
    let (america, europe, asia) = tokio::try_join!(regions.client(1, "app"), regions.client(2, "app"), regions.client(3, "app"))?;
    value(&america, SCHEMA).await?;
    let is_led_in_america = async || {
        let is_elsewhere = |message: &SimpleQueryMessage| matches!(message, SimpleQueryMessage::Row(row) if row.get(3) != Some("1"));
        Ok(!america.simple_query("SHOW RANGES FROM TABLE page; SHOW RANGES FROM TABLE hot").await?.iter().any(is_elsewhere))
    };
    eventually("the primary region leads the tables", is_led_in_america).await?;
    check_auto(&regions, &america, &europe).await?;

    value(&america, "ALTER DATABASE app SET local_reads = on").await?;
    eventually("all tables close ahead", async || Ok(state(&asia, "mutex").await? == "on")).await?;
    tokio::try_join!(reads_become_local(&regions, 2), reads_become_local(&regions, 3))?;
    ensure!(value(&asia, "SELECT lead_time BETWEEN 200 AND 501 FROM meridian_local_reads WHERE relname = 'page'").await? == "t");
    for views in ["1", "2", "3"] {
        value(&america, "UPDATE page SET views = views + 1").await?;
        ensure!(value(&asia, "SELECT views FROM page").await? == views);
    }
    try_join_all([1, 1, 2].map(|node| count_under_a_mutex(&regions, node))).await?;
    ensure!(value(&asia, "SELECT views FROM page").await? == "12");
    check_trips_of_writes(&regions, 2).await?;

    value(&america, "ALTER DATABASE app SET local_reads = regional").await?;
    eventually("no table closes ahead", async || Ok(state(&asia, "page").await? == "regional")).await?;
    tokio::try_join!(reads_become_local(&regions, 2), reads_become_local(&regions, 3))?;
    try_join_all([1, 2, 3].map(|node| count_under_a_mutex(&regions, node))).await?;
    let views = value(&asia, "UPDATE page SET views = views + 1 RETURNING views").await?;
    ensure!(views == "22" && value(&regions.client(3, "app").await?, "SELECT views FROM page").await? == views);
    Ok(())
}
