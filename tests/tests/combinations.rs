//! Features combined at random give PostgreSQL's answers. The generator is the Python package `tests/combinations`.
//!
//! These tests run a few seeds. `scripts/verify combinations` runs more, and shrinks the script of a mismatch.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use meridian_tests::differential::servers::{DATABASE, Postgres, USER};
use meridian_tests::pages::root;
use meridian_tests::process::{Scratch, Server, ServerOptions, binary, port};

/// These seeds find faults of release 1b53b990. After a change to the generator, choose seeds that find them again:
///
/// * 5: `GROUP BY` a case-insensitive primary key is refused.
/// * 7 and 9: a foreign key action reaches a child once for every parent.
/// * 125: `ON UPDATE RESTRICT` lets a key change its spelling.
/// * 167: with low thresholds, the limit of a scan behind many own deletes overflows.
/// * 251: `SET DEFAULT` to the deleted key passes under a deferred constraint.
/// * 309 and 368: a join on a case-insensitive key loses rows. Both have thousands of rows.
///
/// Seed 1006 has hash-sharded indexes, which that release lacks.
const SEEDS: &str = "3,5,7-11,125,167,251,309,368,1006";

/// Debian installs `python3-psycopg` for this interpreter.
const PYTHON: &str = "/usr/bin/python3";

#[test]
fn answers_as_postgresql() -> Result<()> {
    run_seeds("combinations", port(0), &[])
}

#[test]
fn answers_as_postgresql_with_low_thresholds() -> Result<()> {
    run_seeds("combinations-low", port(2), &[("MERIDIAN_LOW_THRESHOLDS", "1")])
}

/// Runs the generator against PostgreSQL and a node that has these environment variables.
fn run_seeds(name: &str, sql_port: u16, variables: &[(&str, &str)]) -> Result<()> {
    let scratch = Scratch::new(name)?;
    let postgres = Postgres::start()?;
    let mut options = ServerOptions::single(scratch.path(), sql_port).flag("--locality", "region=here");
    options.env.extend(variables.iter().map(|&(variable, value)| (variable.to_owned(), value.to_owned())));
    let meridian = Server::start_ready(options)?;

    let output = Command::new(PYTHON)
        .env("PYTHONPATH", root().join("tests"))
        .args(["-B", "-m", "combinations", "--seeds", SEEDS, "--jobs", "1", "--shrink-seconds", "0"])
        .arg("--postgres")
        .arg(format!("postgresql://{USER}@127.0.0.1:{}/{DATABASE}", postgres.port))
        .arg("--meridian")
        .arg(meridian.url())
        .arg("--binary")
        .arg(binary())
        .arg("--out")
        .arg(scratch.path())
        .output()
        .with_context(|| format!("starting {PYTHON}"))?;
    ensure!(
        output.status.success(),
        "{}{}\n`scripts/verify combinations --seeds SEED --thresholds both` writes a shrunk script",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}
