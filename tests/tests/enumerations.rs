//! Every function, every column of the system catalogs, and every form of expression in every place, compared with PostgreSQL. The tests are
//! the Python package `tests/enumerations`, and `tests/enumerations/known` lists what differs.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use meridian_tests::differential::servers::{DATABASE, Meridian, Postgres, USER, postgres_bin};
use meridian_tests::pages::root;

/// Debian installs `python3-psycopg` for this interpreter.
const PYTHON: &str = "/usr/bin/python3";
const TESTS: [&str; 3] = ["functions", "catalogs", "places"];

fn differs_as_listed(test: &str) -> Result<()> {
    let (postgres, meridian) = (Postgres::start()?, Meridian::start()?);
    let url = |port: u16| format!("postgresql://{USER}@127.0.0.1:{port}/{DATABASE}");
    let output = Command::new(PYTHON)
        .env("PYTHONPATH", root().join("tests"))
        .env("PATH", postgres_bin())
        .args(["-B", "-m", "enumerations", test, "--postgres", &url(postgres.port), "--meridian", &url(meridian.port)])
        .output()
        .with_context(|| format!("starting {PYTHON}"))?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
    Ok(())
}

#[test]
fn functions_and_operators() -> Result<()> {
    differs_as_listed("functions")
}

#[test]
fn catalogs() -> Result<()> {
    differs_as_listed("catalogs")
}

#[test]
fn expressions_in_every_place() -> Result<()> {
    differs_as_listed("places")
}

#[test]
fn the_manual_has_every_group_of_differences() -> Result<()> {
    let manual = std::fs::read_to_string(root().join("docs/sql/compatibility.md"))?;
    for test in TESTS {
        let list = std::fs::read_to_string(root().join(format!("tests/enumerations/known/{test}.txt")))?;
        let missing: Vec<&str> =
            list.lines().filter_map(|line| line.strip_prefix("## ")).filter(|reason| !manual.contains(reason)).collect();
        ensure!(missing.is_empty(), "compatibility.md lacks these reasons of {test}.txt: {missing:#?}");
    }
    Ok(())
}
