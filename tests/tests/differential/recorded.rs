//! Files that the pinned PostgreSQL cannot answer, compared with the recorded answers of a later release.
//!
//! The answers are kept beside each file, one line for a statement. `RECORD_FROM=DIR`, with the directory of that release's `initdb`,
//! writes them again before the comparison.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use meridian_tests::differential::client::Client;
use meridian_tests::differential::compare::Outcome;
use meridian_tests::differential::corpus;
use meridian_tests::differential::servers::{DATABASE, Meridian, Postgres, USER};

use super::{Side, Tally, compare, database_options, directory, files};

/// A release of PostgreSQL whose answers are recorded.
pub(super) struct Release {
    /// The folder of its files in `tests/differential`.
    folder: &'static str,
    major: u32,
    /// The first patch release that gives these answers.
    minor_min: u32,
}

/// Corrections that the pinned build of PostgreSQL 15 lacks.
pub(super) const PG15_20: Release = Release { folder: "pg15_20", major: 15, minor_min: 20 };
/// SQL and catalogs that PostgreSQL 15 lacks. Debian 12 has no PostgreSQL 18.
pub(super) const PG18: Release = Release { folder: "pg18", major: 18, minor_min: 0 };

/// A checksum of a statement, with its description and its result.
type Recorded = (u32, [Outcome; 2]);

impl Release {
    pub(super) fn scripts(&self) -> Result<Vec<PathBuf>> {
        files(&directory().join(self.folder), "sql")
    }

    pub(super) fn ensure_same_answers(&self, name: &str) -> Result<()> {
        let file = directory().join(format!("{}/{name}.sql", self.folder));
        let text = std::fs::read_to_string(&file)?;
        let answers = file.with_extension("jsonl");
        if let Some(programs) = std::env::var_os("RECORD_FROM") {
            std::fs::write(&answers, self.record(Path::new(&programs), name, &text)?)?;
        }
        let meridian = Meridian::start()?;
        let choose_release = format!("ALTER SYSTEM SET postgresql_version = {}", self.major);
        let set = Client::connect(meridian.port, USER, DATABASE)?.simple(&choose_release)?;
        ensure!(set.error.is_none(), "{:?}", set.error);
        let recorded = std::fs::read_to_string(&answers).with_context(|| format!("reading {}", answers.display()))?;
        let theirs: Vec<Recorded> = recorded.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
        let ours = run(meridian.port, name, &text)?;
        ensure!(!ours.is_empty(), "no statements in {}", file.display());
        ensure!(theirs.iter().map(|one| one.0).eq(ours.iter().map(|one| one.0)), "{name}.sql has changed: record its answers again");
        let mut tally = Tally::default();
        for ((statement, theirs), ours) in corpus::statements(&text).iter().zip(theirs).zip(ours) {
            let place = format!("{}/{name}.sql:{}: {}", self.folder, statement.line, statement.sql);
            tally.count(compare(&theirs.1, &ours.1, statement), None, &place);
        }
        ensure!(tally.failed == 0, "{} differences:\n{}", tally.failed, tally.failures);
        Ok(())
    }

    /// The text of a file of answers, from the server in `programs`.
    fn record(&self, programs: &Path, name: &str, text: &str) -> Result<String> {
        let postgres = Postgres::start_from(programs)?;
        let shown = Client::connect(postgres.port, USER, DATABASE)?.simple("SHOW server_version_num")?;
        let version: u32 = shown.rows.into_iter().flatten().flatten().next().context("the server has no version")?.parse()?;
        let is_this_release = version / 10_000 == self.major && version % 10_000 >= self.minor_min;
        ensure!(is_this_release, "PostgreSQL {version} cannot record the answers in {}", self.folder);
        let lines: Result<Vec<String>, _> = run(postgres.port, name, text)?.iter().map(serde_json::to_string).collect();
        Ok(lines?.join("\n") + "\n")
    }
}

/// Runs a file in a new database.
fn run(port: u16, name: &str, text: &str) -> Result<Vec<Recorded>> {
    let database = format!("d_{name}");
    let answer = Client::connect(port, USER, DATABASE)?.simple(&format!("CREATE DATABASE {database}{}", database_options(text)))?;
    ensure!(answer.error.is_none(), "creating {database} on port {port}: {:?}", answer.error);
    let mut side = Side { port, database, sessions: BTreeMap::new() };
    Ok(corpus::statements(text).iter().map(|statement| (crc32fast::hash(statement.sql.as_bytes()), side.ask(statement))).collect())
}
