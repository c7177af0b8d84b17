//! Statements made from seeds, against PostgreSQL 15 and against themselves (`tests/src/random`).
//!
//! `RANDOM_SEED=7` begins elsewhere, `RANDOM_SEEDS=100` asks more, `RANDOM_MINUTES=60` goes on until the time is over (`scripts/verify random`,
//! `scripts/verify metamorphic`). `RANDOM_REPORT=path` writes what was found there as well.
//!
//! For scripts (`scripts/verify scripts`), `RANDOM_OUT=directory` receives a file for each group of findings, and `RANDOM_FAMILY=view` runs only
//! the cases of one family. `MERIDIAN_BIN` names another binary to test.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::ensure;
use meridian_tests::differential::compare::difference;
use meridian_tests::differential::servers::{Meridian, Postgres};
use meridian_tests::differential::sides::Sides;
use meridian_tests::random::{Campaign, Known, metamorphic, patterns, scripts};

/// Seeds of the comparison with PostgreSQL in CI.
const SEEDS: u64 = 12;
/// Seeds of the metamorphic checks in CI.
const METAMORPHIC_SEEDS: u64 = 2;
/// Seeds of the scripts in CI: tables of up to 300 rows, and one dump. Larger tables are left to campaigns.
const SCRIPT_SEEDS: u64 = 5;
/// Seeds of the regular expressions in CI.
const PATTERN_SEEDS: u64 = 4;

fn number(name: &str) -> anyhow::Result<Option<u64>> {
    Ok(std::env::var(name).ok().map(|value| value.parse()).transpose()?)
}

fn deadline() -> anyhow::Result<Option<Instant>> {
    Ok(number("RANDOM_MINUTES")?.map(|minutes| Instant::now() + Duration::from_secs(60 * minutes)))
}

/// Runs seeds until there are enough, or time is up.
fn seeds(enough: u64, mut run: impl FnMut(u64) -> anyhow::Result<()>) -> anyhow::Result<()> {
    let first = number("RANDOM_SEED")?.unwrap_or(1);
    let until = deadline()?;
    let enough = number("RANDOM_SEEDS")?.unwrap_or(enough);
    let go_on = |seed: u64| until.map_or(seed < first + enough, |until| Instant::now() < until);
    for seed in (first..).take_while(|seed| go_on(*seed)) {
        run(seed)?;
    }
    Ok(())
}

fn known() -> anyhow::Result<Known> {
    Known::read(&Path::new(env!("CARGO_MANIFEST_DIR")).join("random/KNOWN.txt"))
}

fn report(findings: &[String], more: u64) -> anyhow::Result<()> {
    let text = findings.join("\n");
    if let Some(path) = std::env::var_os("RANDOM_REPORT") {
        std::fs::write(path, &text)?;
    }
    ensure!(findings.is_empty(), "{} differences, and {more} that were not looked into:\n{text}", findings.len());
    Ok(())
}

#[test]
fn answers_as_postgresql_15() -> anyhow::Result<()> {
    let known = known()?;
    let (postgres, meridian) = (Postgres::start()?, Meridian::start()?);
    let mut campaign = Campaign::begin(postgres.port, meridian.port, &known)?;
    seeds(SEEDS, |seed| campaign.seed(seed))?;
    println!("{}", campaign.tally.summary());
    report(&campaign.tally.findings, campaign.tally.more)?;
    ensure!(campaign.tally.same * 5 > campaign.tally.statements * 4, "too few statements have an answer: {}", campaign.tally.summary());
    Ok(())
}

#[test]
fn the_optimizer_changes_no_answer() -> anyhow::Result<()> {
    let known = known()?;
    let (postgres, meridian) = (Postgres::start()?, Meridian::start()?);
    // PostgreSQL says what can be called, and is asked nothing else.
    let mut campaign = Campaign::begin(postgres.port, meridian.port, &known)?;
    drop(postgres);
    let mut tally = metamorphic::Tally::default();
    seeds(METAMORPHIC_SEEDS, |seed| metamorphic::seed(&mut campaign.sides.ours, &campaign.catalog, seed, &mut tally))?;
    println!("{} claims, {} of them about statements that end in an error", tally.claims, tally.unclear);
    report(&tally.findings, tally.more)
}

#[test]
fn scripts_run_as_on_postgresql_15() -> anyhow::Result<()> {
    let known = known()?;
    let (family, directory) = (std::env::var("RANDOM_FAMILY").ok(), std::env::var_os("RANDOM_OUT").map(Into::into));
    let is_whole_grammar = family.is_none();
    let mut campaign = scripts::Campaign::start(&known, scripts::Options { family, deadline: deadline()?, directory })?;
    let ended = seeds(SCRIPT_SEEDS, |seed| campaign.seed(seed));
    println!("{}", campaign.summary());
    report(&campaign.findings(), 0)?;
    ended?;
    ensure!(campaign.cases > 0, "no case ran");
    ensure!(!is_whole_grammar || campaign.same * 5 > campaign.cases * 4, "too few cases run without an error");
    Ok(())
}

#[test]
fn patterns_match_as_in_postgresql_15() -> anyhow::Result<()> {
    compare_patterns(Meridian::start()?)
}

/// A pattern is built in the library only after much use.
#[test]
fn much_used_patterns_match_as_in_postgresql_15() -> anyhow::Result<()> {
    compare_patterns(Meridian::start_with_env(&[("MERIDIAN_LOW_THRESHOLDS", "REGEXP_LIBRARY_WORK")])?)
}

fn compare_patterns(meridian: Meridian) -> anyhow::Result<()> {
    let postgres = Postgres::start()?;
    let mut sides = Sides::new(postgres.port, meridian.port);
    let mut findings = Vec::new();
    seeds(PATTERN_SEEDS, |seed| {
        let statements = patterns::statements(seed);
        let mut answered = 0;
        for (sql, (theirs, ours)) in statements.iter().zip(sides.ask(&statements)) {
            let error = theirs.as_ref().ok().and_then(|answer| answer.error.as_ref());
            answered += usize::from(error.is_none());
            // Beyond PostgreSQL's limits of time and size there is no answer to compare.
            if !error.is_some_and(|error| error.sqlstate == "57014" || error.message.ends_with("too complex")) {
                findings.extend(difference(&theirs, &ours, true).map(|report| format!("seed {seed}: {sql}\n{report}")));
            }
        }
        ensure!(answered * 5 > statements.len() * 4, "only {answered} patterns of seed {seed} have an answer");
        Ok(())
    })?;
    report(&findings, 0)
}
