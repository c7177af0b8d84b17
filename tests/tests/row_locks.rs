//! Concurrent sessions get PostgreSQL's answers and wait for the same locks, with every placement of their tables. The generator is the
//! Python package `tests/row_locks`.
//!
//! These tests run a few seeds. `scripts/verify row-locks` runs more, and shrinks the script of a mismatch.

use std::process::Command;

use anyhow::{Context, Result, ensure};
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

    let output = Command::new(PYTHON)
        .env("PYTHONPATH", root().join("tests"))
        .args(["-B", "-m", "row_locks", "--seeds", SEEDS, "--thresholds", thresholds, "--shrink-seconds", "0"])
        .arg("--postgres")
        .arg(format!("postgresql://{USER}@127.0.0.1:{}/{DATABASE}", postgres.port))
        .arg("--meridian")
        .args((1..=3).map(|node| cluster.url(node)))
        .output()
        .with_context(|| format!("starting {PYTHON}"))?;
    ensure!(
        output.status.success(),
        "{}{}\n`scripts/verify row-locks --seeds SEED` prints a shrunk script",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}
