//! Backups, restores and dumps of the past, with real processes. `scripts/verify backup` does the same under TPC-C.

mod archive;
mod bucket;
mod database;
mod encryption;
mod faults;
mod health;
mod jobs;
mod lagging;
mod loads;
mod past;
mod regions;
mod rescue;
mod s3;
mod s3_faults;
mod timelines;

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use meridian_tests::incompressible_text;
use meridian_tests::pages::root;
use meridian_tests::process::{Scratch, Server, ServerOptions, binary, port, rpc_address};

/// The output of a command that succeeds, or its errors.
fn output_of(command: &mut Command) -> Result<String> {
    let output = command.output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

fn url(server: &Server, user: &str, database: &str) -> String {
    format!("postgresql://{user}@127.0.0.1:{}/{database}", server.http_port() - 1)
}

/// Runs each statement by itself, in one session.
fn sql_as(server: &Server, user: &str, database: &str, statements: &[&str]) -> Result<String> {
    let commands = statements.iter().flat_map(|statement| ["-c", statement]);
    output_of(Command::new("psql").args(["-XqAt", "-v", "ON_ERROR_STOP=1", &url(server, user, database)]).args(commands))
}

fn sql(server: &Server, database: &str, statements: &[&str]) -> Result<String> {
    sql_as(server, "root", database, statements)
}

fn now(server: &Server) -> Result<String> {
    sql(server, "defaultdb", &["SELECT now()"])
}

fn meridian(server: &Server, arguments: &[&str]) -> Result<String> {
    output_of(Command::new(binary()).args(arguments).args(["--url", &server.url()]))
}

fn ensure_fails(outcome: Result<String>, expected: &str) -> Result<()> {
    let error = outcome.err().with_context(|| format!("no error, instead of \"{expected}\""))?.to_string();
    ensure!(error.contains(expected), "\"{error}\" instead of \"{expected}\"");
    Ok(())
}

/// A new single node whose `--backup-dir` is the scratch directory.
fn options(scratch: &Scratch, name: &str, sql_port: u16) -> ServerOptions {
    let options = ServerOptions { data_dir: scratch.path().join(name), ..ServerOptions::single(scratch.path(), sql_port) };
    options.flag("--backup-dir", &scratch.path().display().to_string())
}

fn start(scratch: &Scratch, name: &str, sql_port: u16) -> Result<Server> {
    Server::start_ready(options(scratch, name, sql_port))
}

/// A cluster with a node for each port offset and locality. All have the scratch directory as their `--backup-dir`.
fn start_cluster(scratch: &Scratch, nodes: &[(u16, &str)]) -> Result<Vec<Server>> {
    let (ports, backup_dir): (Vec<u16>, _) = (nodes.iter().map(|node| port(node.0)).collect(), scratch.path().display().to_string());
    let start = |&(offset, locality): &(u16, &str)| {
        let options = ServerOptions::member(scratch.path(), port(offset), &ports).flag("--backup-dir", &backup_dir);
        Server::start(ServerOptions { data_dir: scratch.path().join(offset.to_string()), ..options.flag("--locality", locality) })
    };
    let mut nodes = nodes.iter().map(start).collect::<Result<Vec<Server>>>()?;
    output_of(Command::new(binary()).args(["init", "--host", &rpc_address(ports[0])]))?;
    nodes.iter_mut().try_for_each(|node| node.wait_ready(Duration::from_secs(60)).map(drop))?;
    Ok(nodes)
}

/// The lines of a dump, without the positions of sequences, which a restore may advance.
fn dump(server: &Server, database: &str, at: Option<&str>) -> Result<Vec<String>> {
    let snapshot = at.into_iter().flat_map(|at| ["--snapshot", at]);
    let text = output_of(Command::new("pg_dump").args(snapshot).arg(url(server, "root", database)))?;
    let is_kept =
        |line: &&str| !line.contains("pg_catalog.setval(") && !line.starts_with("\\restrict") && !line.starts_with("\\unrestrict");
    Ok(text.lines().filter(is_kept).map(str::to_owned).collect())
}

fn ensure_same(restored: &[String], source: &[String]) -> Result<()> {
    let difference = restored.iter().zip(source).find(|(restored, source)| restored != source);
    ensure!(restored == source, "{} lines and {} at the source, first {difference:?}", restored.len(), source.len());
    Ok(())
}

fn files(target: &Path, suffix: &str) -> Result<Vec<String>> {
    let names = std::fs::read_dir(target)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    let mut names = names.collect::<Result<Vec<String>>>()?;
    names.retain(|name| name.ends_with(suffix));
    names.sort();
    Ok(names)
}

/// Whether a file below `directory` has this text. Compression keeps the first occurrence of a text as it is.
fn contains_text(directory: &Path, text: &str) -> Result<bool> {
    let status = Command::new("grep").args(["-rqaF", text]).arg(directory).status()?;
    ensure!(matches!(status.code(), Some(0 | 1)), "grep: {status}");
    Ok(status.success())
}

/// Inserts rows of 1.25 MB into a table with one column.
fn insert_large_rows(table: &str, rows: usize) -> String {
    format!("INSERT INTO {table} SELECT g || {} FROM generate_series(1, {rows}) g", incompressible_text(1_250_000))
}

const SHOP: [&str; 6] = [
    "CREATE TYPE size AS ENUM ('small', 'large')",
    "CREATE TABLE item (id serial PRIMARY KEY, name text UNIQUE, size size DEFAULT 'small')",
    "INSERT INTO item (name) SELECT 'n' || g FROM generate_series(1, 500) g",
    "CREATE TABLE log (line text)",
    "CREATE VIEW large AS SELECT name FROM item WHERE size = 'large'",
    "GRANT SELECT ON large TO clerk",
];

fn create_shop(server: &Server) -> Result<()> {
    sql(server, "defaultdb", &["CREATE ROLE clerk LOGIN", "CREATE DATABASE shop"])?;
    sql(server, "shop", &SHOP).map(drop)
}

#[test]
fn a_restore_equals_the_source_at_its_instant() -> Result<()> {
    let scratch = Scratch::new("backup")?;
    let source = start(&scratch, "source", port(600))?;
    create_shop(&source)?;
    sql(&source, "shop", &["ALTER TABLE item SPLIT AT VALUES (250)"])?;
    sql(&source, "defaultdb", &["DROP DATABASE postgres"])?;
    meridian(&source, &["backup", "create", "--to", "target"])?;
    let changes: [&[&str]; 3] = [
        &["UPDATE item SET size = 'large' WHERE id % 3 = 0", "DELETE FROM item WHERE id % 7 = 0", "INSERT INTO log VALUES ('a'), ('b')"],
        &["CREATE INDEX ON item (size)", "TRUNCATE log", "INSERT INTO item VALUES (7, 'again')", "CREATE TEMP TABLE t AS SELECT 1"],
        &[
            "ALTER TABLE item ALTER id TYPE bigint",
            "INSERT INTO item (name) VALUES ('last')",
            "DROP TABLE log",
            "DELETE FROM item WHERE id < 9",
        ],
    ];
    let mut instants = Vec::new();
    for (number, statements) in changes.into_iter().enumerate() {
        sql(&source, "shop", statements)?;
        instants.push(now(&source)?);
        // The second instant lies in the middle of an increment.
        if number != 1 {
            meridian(&source, &["backup", "create", "--incremental", "--to", "target"])?;
        }
    }
    ensure!(meridian(&source, &["backup", "list", "--from", "target"])?.contains("full backups: 1, increments: 2"));
    for (number, at) in instants.iter().enumerate() {
        let restored = start(&scratch, &format!("restored{number}"), port(602))?;
        meridian(&restored, &["restore", "--from", "target", "--at", at])?;
        ensure_same(&dump(&restored, "shop", None)?, &dump(&source, "shop", Some(at))?)?;
        meridian(&restored, &["check", "--quiet"])?;
        ensure!(sql(&restored, "shop", &["SHOW RANGES FROM TABLE item"])?.lines().count() == 2 || number == 2, "the border is kept");
        sql(&restored, "shop", &["INSERT INTO item (name) VALUES ('new')", "CREATE TABLE other AS SELECT * FROM item"])?;
        ensure!(sql_as(&restored, "clerk", "shop", &["SELECT count(*) > 100 FROM large"])? == "t");
        ensure_fails(sql(&restored, "postgres", &["SELECT 1"]), "does not exist")?;
        ensure_fails(meridian(&restored, &["backup", "create", "--to", "target"]), "another cluster")?;
    }
    Ok(())
}

/// The transaction commits at its snapshot, below the instant, but takes its number after it.
#[tokio::test(flavor = "multi_thread")]
async fn a_sequence_is_ahead_of_every_restored_row() -> Result<()> {
    let scratch = Scratch::new("backup-sequence")?;
    let source = start(&scratch, "source", port(604))?;
    sql(&source, "defaultdb", &["CREATE TABLE t (id serial PRIMARY KEY)", "CREATE SEQUENCE down INCREMENT -1"])?;
    meridian(&source, &["backup", "create", "--to", "target"])?;
    let client = meridian_tests::bank::connect(&source.url()).await.map_err(anyhow::Error::msg)?;
    client.batch_execute("BEGIN; SELECT 1 FROM t WHERE id = 0").await?;
    let at: String = client.query_one("SELECT clock_timestamp()::text", &[]).await?.get(0);
    client.batch_execute("INSERT INTO t DEFAULT VALUES; SELECT nextval('down'); COMMIT").await?;
    meridian(&source, &["backup", "create", "--incremental", "--to", "target"])?;
    let restored = start(&scratch, "restored", port(606))?;
    meridian(&restored, &["restore", "--from", "target", "--at", &at])?;
    ensure!(sql(&restored, "defaultdb", &["SELECT nextval('t_id_seq') > 1, nextval('down') < -1"])? == "t|t");
    Ok(())
}

#[test]
fn a_backup_of_format_1_is_restored() -> Result<()> {
    let scratch = Scratch::new("backup-fixture")?;
    restore_fixture(&scratch, &start(&scratch, "restored", port(608))?, 1)
}

/// `scripts/backup-fixture` has written it.
fn restore_fixture(scratch: &Scratch, restored: &Server, format: u8) -> Result<()> {
    let archive = root().join(format!("tests/stores/backup-format-{format}.tar.gz"));
    output_of(Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(scratch.path()))?;
    meridian(restored, &["backup", "verify", "--from", "fixture"])?;
    meridian(restored, &["restore", "--from", "fixture"])?;
    let questions = ["SELECT count(*), sum(id), sum(length(note)), max(size) FROM item", "SELECT nextval('item_id_seq') > 1000"];
    ensure!(sql_as(restored, "clerk", "shop", &questions)? == "900|450000|5500000|large\nt");
    meridian(restored, &["check", "--quiet"]).map(drop)
}
