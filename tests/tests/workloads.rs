//! SQL workloads, checked: PostgreSQL 15 shows that the checker has teeth and does not bite without reason; then Meridian, one node and three.
//!
//! `MERIDIAN_WORKLOAD_MS` says how long each workload runs. Histories in which something is wrong are kept in `MERIDIAN_HISTORIES` (by default the
//! temporary directory). The long form, with faults: `scripts/verify chaos`.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use meridian_tests::bank::connect;
use meridian_tests::differential::servers::Postgres;
use meridian_tests::history::{Class, Verdict, check};
use meridian_tests::process::{LocalCluster, Scratch, Server, ServerOptions, binary, port};
use meridian_tests::workloads::{Level, LoadPlan, Workload, run_for};

/// How long each workload runs.
fn duration(default_millis: u64) -> Duration {
    Duration::from_millis(std::env::var("MERIDIAN_WORKLOAD_MS").ok().and_then(|v| v.parse().ok()).unwrap_or(default_millis))
}

async fn run(urls: &[String], workload: Workload, level: Level, seed: u64, millis: u64) -> Result<Verdict> {
    let tag = format!("{}_{}_{seed}", workload.name().replace('-', "_"), level.sql().replace(' ', "_"));
    let plan = LoadPlan {
        urls: urls.to_vec(),
        per_gateway: if urls.len() == 1 { 6 } else { 3 },
        workload,
        tag: tag.clone(),
        level,
        seed,
        think: Duration::from_millis(2),
        localities: None,
    };
    let history = run_for(plan, duration(millis)).await?;
    let verdict = check(&history);
    let (ok, failed, unknown) = history.outcomes();
    println!(
        "{:>18}, {}: {ok} ok, {failed} failed, {unknown} unknown; {} edges, {:?}",
        workload.name(),
        level.sql(),
        verdict.edges,
        verdict.classes()
    );
    if !verdict.clean() && level == Level::Serializable {
        let directory = std::env::var_os("MERIDIAN_HISTORIES").map_or_else(std::env::temp_dir, PathBuf::from);
        history.save(&directory.join(format!("{tag}.jsonl")))?;
    }
    Ok(verdict)
}

/// Runs every workload; none may find anything, and each must have got something done.
async fn all_clean(urls: &[String], seed: u64, millis: u64) -> Result<()> {
    for workload in Workload::ALL {
        // On a busy machine a short run may get too little done to say anything.
        let mut effective = 0;
        for again in 0..5 {
            let verdict = run(urls, workload, Level::Serializable, seed + 100 * again, millis).await?;
            ensure!(verdict.clean(), "{}:\n{verdict}", workload.name());
            effective += verdict.effective;
            if effective > 10 {
                break;
            }
        }
        ensure!(effective > 10, "{}: only {effective} transactions", workload.name());
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn postgresql_serializable_is_clean_and_the_weaker_levels_are_caught() -> Result<()> {
    let postgres = Postgres::start()?;
    let urls = [format!("postgresql://root@127.0.0.1:{}/defaultdb?sslmode=disable", postgres.port)];
    all_clean(&urls, 1, 800).await?;
    // READ COMMITTED loses updates and skews reads; REPEATABLE READ (a snapshot) does neither, but skews writes and lets phantoms through.
    let expected: [(Level, Workload, &[Class]); 6] = [
        (Level::ReadCommitted, Workload::Bank, &[Class::LostUpdate, Class::WrongTotal]),
        (Level::ReadCommitted, Workload::BankAcrossTables, &[Class::WrongTotal]),
        (Level::ReadCommitted, Workload::ListAppend, &[Class::GSingle]),
        (Level::ReadCommitted, Workload::Monotonic, &[Class::LostUpdate]),
        (Level::RepeatableRead, Workload::WriteSkew, &[Class::WriteSkew]),
        (Level::RepeatableRead, Workload::Phantom, &[Class::G2]),
    ];
    for (level, workload, classes) in expected {
        let mut found = BTreeSet::new();
        for seed in 2..10 {
            found.extend(run(&urls, workload, level, seed, 800).await?.classes());
            if classes.iter().all(|class| found.contains(class)) {
                break;
            }
        }
        ensure!(
            classes.iter().all(|class| found.contains(class)),
            "{} at {}: {found:?}, not all of {classes:?}",
            workload.name(),
            level.sql()
        );
    }
    for workload in [Workload::Bank, Workload::LongFork, Workload::ListAppend] {
        let found = run(&urls, workload, Level::RepeatableRead, 20, 800).await?.classes();
        let forbidden = [Class::LostUpdate, Class::GSingle, Class::WrongTotal, Class::G1a, Class::G1b, Class::G0, Class::LongFork];
        ensure!(forbidden.iter().all(|class| !found.contains(class)), "a snapshot does not allow {found:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_node_is_strictly_serializable() -> Result<()> {
    let scratch = Scratch::new("workloads-one")?;
    let server = Server::start_ready(ServerOptions::single(scratch.path(), port(320)))?;
    all_clean(&[server.url()], 1, 1_200).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_with_skewed_clocks_are_strictly_serializable() -> Result<()> {
    let scratch = Scratch::new("workloads-three")?;
    // Within the bound, as far apart as it allows.
    let flags = ["--no-latency", "--clock-bound", "4ms", "--clock-skew", "4ms,-4ms,0ms"];
    let cluster = LocalCluster::up(&scratch.path().join("c"), port(330), &flags)?;
    let urls: Vec<String> = (1..=3).map(|node| cluster.url(node)).collect();
    all_clean(&urls, 1, 1_500).await
}

/// Runs `meridian workload` against the database `shop` of a node. Returns whether it succeeded, and what it printed.
fn workload_in_shop(sql_port: u16, words: &[&str]) -> Result<(bool, String)> {
    let mut command = Command::new(binary());
    command.arg("workload").args(words).args(["--url", &format!("postgresql://root@127.0.0.1:{sql_port}/shop")]);
    let output = command.output()?;
    Ok((output.status.success(), String::from_utf8([output.stdout, output.stderr].concat())?))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn standard_workloads_leave_the_tables_of_others_alone() -> Result<()> {
    let scratch = Scratch::new("own-tables")?;
    let server = Server::start_ready(ServerOptions::single(scratch.path(), port(326)))?;
    connect(&server.url()).await.map_err(anyhow::Error::msg)?.batch_execute("CREATE DATABASE shop").await?;
    let client = connect(&server.url().replace("/defaultdb", "/shop")).await.map_err(anyhow::Error::msg)?;
    let listing = "SELECT string_agg(tablename::text, ' ' ORDER BY tablename) FROM pg_tables WHERE schemaname = 'public'";
    let tables = async || client.query_one(listing, &[]).await.map(|row| row.get::<_, String>(0));
    let own = "CREATE TABLE customer (id int PRIMARY KEY); CREATE TABLE bank_total (n int); CREATE TYPE usertable AS ENUM ('a'); \
               CREATE TABLE kv (k int8 PRIMARY KEY, v bytea NOT NULL, note text)";
    client.batch_execute(own).await?;
    for (words, name) in [
        (["tpcc", "init"], "customer"),
        (["tpch", "init"], "customer"),
        (["bank", "init"], "bank_total"),
        (["ycsb", "init"], "usertable"),
        (["kv", "init"], "kv"),
        (["kv", "run"], "kv"),
    ] {
        let (succeeded, said) = workload_in_shop(port(326), &words)?;
        ensure!(!succeeded && said.contains(&format!("other objects have: {name}.")), "{words:?}: {said}");
    }
    assert_eq!(tables().await?, "bank_total customer kv");

    // An earlier release has left `new_order`, without a mark.
    client.batch_execute("CREATE TABLE new_order (no_w_id int, no_d_id int, no_o_id int, PRIMARY KEY (no_w_id, no_d_id, no_o_id))").await?;
    let (succeeded, said) = workload_in_shop(port(326), &["tpcc", "drop"])?;
    ensure!(succeeded && said.contains("kept customer"), "{said}");
    assert_eq!(tables().await?, "bank_total customer kv");

    // A marked table stays the workload's own when its columns change.
    for change in ["DROP TABLE kv", "ALTER TABLE kv ADD COLUMN note text"] {
        client.batch_execute(change).await?;
        let (succeeded, said) = workload_in_shop(port(326), &["kv", "init", "--keys", "10"])?;
        ensure!(succeeded, "after {change}: {said}");
    }
    Ok(())
}
