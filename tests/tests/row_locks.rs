//! Concurrent sessions get PostgreSQL's answers and wait for the same locks, with every placement of their tables. The generator is the
//! Python package `tests/row_locks`.
//!
//! These tests run a few seeds. `scripts/verify row-locks` runs more, and shrinks the script of a mismatch.

use std::process::Command;

use anyhow::{Context, Result, bail};
use meridian_tests::differential::servers::{DATABASE, Postgres, USER};
use meridian_tests::pages::root;
use meridian_tests::process::{LocalCluster, Scratch, port};

/// These seeds find faults of release 1b254b77. After a change to the generator, choose seeds that find them again:
///
/// * 29: the writer of a child updates its `GLOBAL` parent while another session waits for that row, and gets `40P01`.
/// * 68: with one open child, `FOR UPDATE SKIP LOCKED` returns none of the 1,000 rows of a `GLOBAL` parent.
/// * 1290: an `UPDATE` of a unique column in 20,000 rows does not block `FOR KEY SHARE` of the last one.
const SEEDS: &str = "1-12,18,29,68,1290";

/// Debian installs `python3-psycopg` for this interpreter.
const PYTHON: &str = "/usr/bin/python3";

#[test]
fn locks_as_postgresql() -> Result<()> {
    run_seeds("normal", port(0), &[])
}

#[test]
fn locks_as_postgresql_with_low_thresholds() -> Result<()> {
    run_seeds("low", port(30), &[("MERIDIAN_LOW_THRESHOLDS", "1")])
}

/// Runs the seeds that draw these thresholds, against PostgreSQL and three regions whose nodes have these environment variables.
fn run_seeds(thresholds: &str, base_port: u16, variables: &[(&str, &str)]) -> Result<()> {
    let scratch = Scratch::new(&format!("row-locks-{thresholds}"))?;
    let postgres = Postgres::start()?;
    let flags = ["--regions", "a,b,c", "--no-latency"];
    let cluster = LocalCluster::up_with_env(&scratch.path().join("cluster"), base_port, &flags, variables)?;

    let failovers = || (1..=3).map(|node| cluster.metric(node, "meridian_leases_failovers_total ")).sum::<Option<u64>>();
    let before = failovers().context("the nodes do not count their failovers")?;
    let mut mismatches = compare(thresholds, &postgres, &cluster)?;
    // A pause of the machine makes the nodes elect new leaseholders, which loses row locks by design. PostgreSQL has no such event.
    if mismatches.as_ref().is_some_and(|text| text.contains("a row lock of this transaction was lost")) && failovers() > Some(before) {
        mismatches = compare(thresholds, &postgres, &cluster)?;
    }
    let Some(mismatches) = mismatches else { return Ok(()) };
    let logs: String = (1..=3).map(|node| cluster.log(node)).collect();
    let warnings: Vec<&str> = logs.lines().filter(|line| line.contains("WARN") || line.contains("ERROR")).collect();
    bail!(
        "{mismatches}\n`scripts/verify row-locks --seeds SEED` prints a shrunk script\nfailovers: {before}, then {:?}\n{}",
        failovers(),
        warnings.join("\n")
    )
}

/// Returns the generator's output if the servers differ.
fn compare(thresholds: &str, postgres: &Postgres, cluster: &LocalCluster) -> Result<Option<String>> {
    let output = Command::new(PYTHON)
        .env("PYTHONPATH", root().join("tests"))
        .args(["-B", "-m", "row_locks", "--seeds", SEEDS, "--thresholds", thresholds, "--shrink-seconds", "0"])
        .arg("--postgres")
        .arg(format!("postgresql://{USER}@127.0.0.1:{}/{DATABASE}", postgres.port))
        .arg("--meridian")
        .args((1..=3).map(|node| cluster.url(node)))
        .output()
        .with_context(|| format!("starting {PYTHON}"))?;
    Ok((!output.status.success()).then(|| String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()))
}
