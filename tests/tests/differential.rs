//! The differential test: `tests/differential/*.sql`, answered by PostgreSQL 15 and by a single Meridian node, must agree.
//!
//! Every statement is described first (column names, type OIDs, parameter types) and then run; rows, values, command tags,
//! SQLSTATEs, messages and the transaction state are compared. What may differ stands with its reason in
//! `tests/differential/KNOWN.txt`; a listed difference that is none any more fails the test too, so that the list stays true.
//!
//! `tests/differential/tables` has templates with tables of operands, which give most of the statements. They are sent many at a time and not described first;
//! what is known of them stands in a `KNOWN.txt` of their own.
//!
//! The server is one pinned build (`servers::postgres_bin`), and these files must also pass with Debian's newest (`scripts/verify postgresql`).
//! A statement that the two answer differently belongs in `tests/differential/pg15_20`, whose answers are recorded (`differential/recorded.rs`).
//!
//! Each file is a test with servers of its own: `scripts/test differential::files::scripts::joins`. `differential/files.rs` lists them.
//! With `MERIDIAN_TEST_THREE_NODES=1`, three nodes answer the files for PostgreSQL 15 (`differential/cluster.rs`).

#[path = "differential/cluster.rs"]
mod cluster;
#[path = "differential/files.rs"]
mod files;
#[path = "differential/notifications.rs"]
mod notifications;
#[path = "differential/recorded.rs"]
mod recorded;
#[path = "differential/release_18.rs"]
mod release_18;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use meridian_tests::differential::client::{Answer, Client};
use meridian_tests::differential::compare::{Outcome, difference};
use meridian_tests::differential::corpus::{self, Statement};
use meridian_tests::differential::servers::{DATABASE, Meridian, Postgres, USER};
use meridian_tests::differential::sides::Sides;
use meridian_tests::differential::tables;

use self::cluster::{Cluster, Splitter};

/// How many statements there are at least: with those made from seeds (`random.rs`) more than 10,000.
const STATEMENTS_MIN: usize = 5_000;

#[derive(Default)]
struct Tally {
    failures: String,
    failed: usize,
    /// Whether several nodes have led one table.
    has_spread: bool,
}

impl Tally {
    /// Counts what came out of a statement; `known`: the reason for a difference, if one is listed.
    fn count(&mut self, report: Option<String>, known: Option<String>, statement: &str) {
        match (report, known) {
            (None, None) | (Some(_), Some(_)) => {}
            (None, Some(reason)) => {
                self.failed += 1;
                self.failures.push_str(&format!("{statement}\n    listed, but equal ({reason})\n"));
            }
            (Some(report), None) => {
                self.failed += 1;
                self.failures.push_str(&format!("{statement}\n{report}"));
            }
        }
    }
}

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("differential")
}

/// The two kinds of files that PostgreSQL 15 answers.
#[derive(Clone, Copy)]
enum Kind {
    Script,
    Table,
}

impl Kind {
    fn files(self) -> anyhow::Result<Vec<PathBuf>> {
        match self {
            Kind::Script => files(&directory(), "sql"),
            Kind::Table => Ok(files(&directory().join("tables"), "txt")?.into_iter().filter(|file| stem(file) != "KNOWN").collect()),
        }
    }

    fn known_differences(self) -> anyhow::Result<BTreeMap<String, String>> {
        match self {
            Kind::Script => corpus::known_differences(&directory().join("KNOWN.txt")),
            Kind::Table => tables::known_differences(&directory().join("tables/KNOWN.txt")),
        }
    }

    fn statements(self, file: &Path) -> anyhow::Result<Vec<String>> {
        let text = std::fs::read_to_string(file).with_context(|| format!("reading {}", file.display()))?;
        Ok(match self {
            Kind::Script => corpus::statements(&text).into_iter().map(|statement| statement.sql).collect(),
            Kind::Table => Vec::from_iter(tables::statements(&text).into_iter().map(|made| made.sql).collect::<BTreeSet<_>>()),
        })
    }
}

/// What answers on Meridian's side.
#[derive(Clone, Copy)]
enum Ours<'a> {
    Node(&'a Meridian),
    Cluster(&'a Cluster),
}

impl Ours<'_> {
    fn port(self) -> u16 {
        match self {
            Ours::Node(node) => node.port,
            Ours::Cluster(cluster) => cluster.gateway_port(),
        }
    }
}

fn answers_as_postgresql_15(kind: Kind, name: &str, server_env: &[(&str, &str)]) -> anyhow::Result<()> {
    if std::env::var_os("MERIDIAN_TEST_THREE_NODES").is_some() {
        return ensure_same_answers(kind, name, Ours::Cluster(&Cluster::start(server_env)?)).map(drop);
    }
    ensure_same_answers(kind, name, Ours::Node(&Meridian::start_with_env(server_env)?)).map(drop)
}

/// For a file with a table that is large enough to be spread.
fn three_nodes_answer_as_postgresql_15(name: &str) -> anyhow::Result<()> {
    let cluster = Cluster::start(&[("MERIDIAN_LOW_THRESHOLDS", "1")])?;
    let tally = ensure_same_answers(Kind::Script, name, Ours::Cluster(&cluster))?;
    ensure!(tally.has_spread, "no table of {name} had several leaseholders");
    Ok(())
}

/// Runs one file on both servers. A listed difference excuses only the first occurrence of its statement, in the order of the files' names.
fn ensure_same_answers(kind: Kind, name: &str, ours: Ours<'_>) -> anyhow::Result<Tally> {
    let files = kind.files()?;
    let position = files.iter().position(|file| stem(file) == name).with_context(|| format!("there is no file {name}"))?;
    let mut known = kind.known_differences()?;
    for earlier in &files[..position] {
        kind.statements(earlier)?.iter().for_each(|sql| _ = known.remove(sql));
    }
    let postgres = Postgres::start()?;
    let mut tally = Tally::default();
    match kind {
        Kind::Script => run_file(&files[position], name, postgres.port, ours, &mut known, &mut tally)?,
        Kind::Table => run_table(&files[position], &mut Sides::new(postgres.port, ours.port()), &mut known, &mut tally)?,
    }
    ensure!(tally.failed == 0, "{} unlisted differences:\n{}", tally.failed, tally.failures);
    Ok(tally)
}

#[test]
fn every_listed_difference_has_its_statement() -> anyhow::Result<()> {
    let mut count = 0;
    for kind in [Kind::Script, Kind::Table] {
        let mut known = kind.known_differences()?;
        for file in kind.files()? {
            let statements = kind.statements(&file)?;
            count += statements.len();
            statements.iter().for_each(|sql| _ = known.remove(sql));
        }
        ensure!(known.is_empty(), "listed differences that no statement shows any more: {:#?}", known.keys());
    }
    ensure!(count >= STATEMENTS_MIN, "only {count} statements");
    Ok(())
}

/// PostgreSQL refuses this since 15.20, to protect its stored rows.
#[test]
fn a_column_with_a_default_is_added_below_a_view_of_the_row_type() -> anyhow::Result<()> {
    let meridian = Meridian::start()?;
    let answer = Client::connect(meridian.port, USER, DATABASE)?.simple(
        "CREATE TABLE shape (a int); INSERT INTO shape VALUES (1);
         CREATE VIEW shapes AS SELECT row(2)::shape AS built, '(3)'::shape AS written, (array[shape])[1] AS whole FROM shape;
         ALTER TABLE shape ADD b serial; ALTER TABLE shape ADD c int DEFAULT 7;
         SELECT concat_ws(' ', built, written, whole) FROM shapes",
    )?;
    ensure!(answer.rows == [[Some("(2,,) (3,,) (1,1,7)".to_owned())]], "{answer:?}");
    Ok(())
}

fn stem(file: &Path) -> String {
    file.file_stem().unwrap_or_default().to_string_lossy().into_owned()
}

fn files(directory: &Path, kind: &str) -> anyhow::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == kind) {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}

/// The options with which a file's database is created.
fn database_options(text: &str) -> &str {
    text.lines().find_map(|line| line.strip_prefix("-- database:")).unwrap_or_default()
}

/// Runs one scenario in a fresh database on both sides.
fn run_file(
    file: &Path,
    name: &str,
    postgres_port: u16,
    meridian: Ours<'_>,
    known: &mut BTreeMap<String, String>,
    tally: &mut Tally,
) -> anyhow::Result<()> {
    let text = std::fs::read_to_string(file).with_context(|| format!("reading {}", file.display()))?;
    let database = format!("d_{name}");
    let (options, ports) = (database_options(&text), [postgres_port, meridian.port()]);
    for port in ports {
        let answer = Client::connect(port, USER, DATABASE)?.simple(&format!("CREATE DATABASE {database}{options}"))?;
        ensure!(answer.error.is_none(), "creating {database} on port {port}: {:?}", answer.error);
    }
    let mut sides = ports.map(|port| Side { port, database: database.clone(), sessions: BTreeMap::new() });
    let mut splitter = matches!(meridian, Ours::Cluster(_)).then(|| Splitter::connect(meridian.port(), &database)).transpose()?;
    for statement in corpus::statements(&text) {
        let [theirs, mut ours] = sides.each_mut().map(|side| side.ask(&statement));
        let may_round = splitter.is_some() && !known.contains_key(&statement.sql);
        if let (true, Ok(theirs), Ok(ours)) = (may_round, &theirs[1], &mut ours[1]) {
            cluster::align_rounding(theirs, ours);
        }
        let report = compare(&theirs, &ours, &statement);
        tally.count(report, known.remove(&statement.sql), &format!("{name}.sql:{}: {}", statement.line, statement.sql));
        let is_committed = matches!(&ours[1], Ok(answer) if answer.error.is_none() && answer.state == b'I');
        if let Some(splitter) = splitter.as_mut().filter(|_| is_committed) {
            splitter.split_after(&statement.sql)?;
        }
    }
    tally.has_spread = splitter.is_some_and(|splitter| splitter.has_spread());
    Ok(())
}

/// Runs the statements of a table: none needs anything but itself.
fn run_table(file: &Path, sides: &mut Sides, known: &mut BTreeMap<String, String>, tally: &mut Tally) -> anyhow::Result<()> {
    let text = std::fs::read_to_string(file).with_context(|| format!("reading {}", file.display()))?;
    let mut made = tables::statements(&text);
    let mut seen = BTreeSet::new();
    made.retain(|statement| seen.insert(statement.sql.clone()));
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let answers = sides.ask(&made.iter().map(|statement| statement.sql.clone()).collect::<Vec<_>>());
    ensure!(answers.len() == made.len(), "{name}: {} answers to {} statements", answers.len(), made.len());
    for (statement, (theirs, ours)) in made.iter().zip(answers) {
        let report = difference(&theirs, &ours, corpus::is_ordered(&statement.sql));
        tally.count(report, known.remove(&statement.sql), &format!("tables/{name}:{}: {}", statement.line, statement.sql));
    }
    Ok(())
}

/// One server's sessions while a file runs.
struct Side {
    port: u16,
    database: String,
    sessions: BTreeMap<String, Client>,
}

impl Side {
    /// Describes and runs a statement; a lost session is opened anew for the next one.
    fn ask(&mut self, statement: &Statement) -> [Outcome; 2] {
        let described = self.exchange(statement, |client| client.describe(&statement.sql));
        let failed_in_transaction = matches!(&described, Ok(answer) if answer.error.is_some() && answer.state != b'I');
        if failed_in_transaction {
            return [described.clone(), described];
        }
        let answered = self.exchange(statement, |client| match &statement.parameters {
            Some(parameters) => client.extended(&statement.sql, parameters),
            None => client.simple(&statement.sql),
        });
        [described, answered]
    }

    fn exchange(&mut self, statement: &Statement, ask: impl FnOnce(&mut Client) -> std::io::Result<Answer>) -> Outcome {
        if !self.sessions.contains_key(&statement.session) {
            let client = Client::connect(self.port, USER, &self.database).map_err(|error| error.to_string())?;
            self.sessions.insert(statement.session.clone(), client);
        }
        let Some(client) = self.sessions.get_mut(&statement.session) else { return Err("no session".into()) };
        ask(client).map_err(|error| {
            self.sessions.remove(&statement.session);
            error.to_string()
        })
    }
}

/// Both servers' answers to one statement, compared: the description first, then the result.
fn compare(theirs: &[Outcome; 2], ours: &[Outcome; 2], statement: &Statement) -> Option<String> {
    let ([their_description, their_answer], [our_description, our_answer]) = (theirs, ours);
    let ordered = corpus::is_ordered(&statement.sql);
    // One side may refuse at once what the other refuses when it plans or runs: the client of a simple query sees the same.
    let same_refusal = |early: &Outcome, late: &Outcome| match (early, late) {
        (Ok(early), Ok(late)) => early.error.is_some() && early.error == late.error,
        _ => false,
    };
    if same_refusal(our_description, their_answer) || same_refusal(their_description, our_answer) {
        return difference(their_answer, our_answer, ordered);
    }
    difference(their_description, our_description, true)
        .map(|report| format!("   when described:\n{report}"))
        .or_else(|| difference(their_answer, our_answer, ordered))
}
