//! Loads of new storage are written once, as sorted files. `backup/loads.rs` restores such loads.

use anyhow::{Context, Result, ensure};
use meridian_tests::differential::client::Client;
use meridian_tests::differential::servers::{DATABASE, USER};
use meridian_tests::process::{Scratch, Server, ServerOptions, metric, port};

use crate::logical_replication::At;
use crate::stream_consumers::CREATE_SLOT;

/// Without statistics, whose histograms would count as written bytes.
const COLUMNS: &str = "(id int PRIMARY KEY, n int UNIQUE, body text) WITH (autovacuum_enabled = false)";
const BODY_BYTES: u64 = 320;
/// Enough for a load to be ingested at the usual threshold.
const ROWS: u64 = 20_000;
/// An intent or a version is longer than this even without a value. The allowance is for the catalog and for background work.
const MEMTABLE_BYTES_PER_ROW_MAX: u64 = 10;

struct Node {
    server: Server,
    at: At,
    _scratch: Scratch,
}

/// The bytes that a store has taken in.
#[derive(Debug)]
struct Written {
    as_files: u64,
    /// All intents are among these.
    through_memtable: u64,
}

impl Node {
    fn start(name: &str, sql_port: u16, low_thresholds: &str) -> Result<Node> {
        let scratch = Scratch::new(name)?;
        let mut options = ServerOptions::single(scratch.path(), sql_port);
        options.flags.push("--locality=region=here".into());
        options.env.push(("MERIDIAN_LOW_THRESHOLDS".into(), low_thresholds.into()));
        Ok(Node { server: Server::start_ready(options)?, at: At(sql_port), _scratch: scratch })
    }

    fn written(&self) -> Result<Written> {
        let bytes = |kind: &str| metric(self.server.http_port(), &format!("meridian_storage_{kind}_bytes_total ")).context("no metrics");
        Ok(Written { as_files: bytes("ingested")?, through_memtable: bytes("applied")? })
    }

    /// What `work` writes. It must leave `rows` rows in `table`.
    fn written_by(&self, table: &str, rows: u64, work: impl FnOnce() -> Result<()>) -> Result<Written> {
        let before = self.written()?;
        work()?;
        let found = self.at.ask(&format!("SELECT count(*), sum(length(body)) FROM {table}"))?;
        ensure!(found == format!("{rows}|{}", rows * BODY_BYTES), "{table} has {found}");
        let after = self.written()?;
        Ok(Written { as_files: after.as_files - before.as_files, through_memtable: after.through_memtable - before.through_memtable })
    }
}

fn rows(count: u64) -> String {
    format!("SELECT g AS id, -g AS n, rpad('', {BODY_BYTES}, md5(g::text)) AS body FROM generate_series(1, {count}) g")
}

fn ensure_ingested(what: &str, written: &Written) -> Result<()> {
    let is_ingested = written.as_files >= ROWS * BODY_BYTES && written.through_memtable < ROWS * MEMTABLE_BYTES_PER_ROW_MAX;
    ensure!(is_ingested, "{what}: {written:?}");
    Ok(())
}

#[test]
fn a_load_of_new_storage_lays_no_intent_and_passes_no_memtable() -> Result<()> {
    // The last file of each index may be small.
    let (node, rows) = (Node::start("ingestion", port(860), "INGEST_FILE_BYTES_MIN")?, rows(ROWS));
    node.at.run(&format!("CREATE TABLE t {COLUMNS}"))?;
    let loads = [
        ("an empty table", "t", format!("INSERT INTO t {rows}")),
        ("a truncated table", "t", format!("BEGIN; TRUNCATE t; INSERT INTO t {rows}; COMMIT")),
        ("READ COMMITTED", "t", format!("BEGIN ISOLATION LEVEL READ COMMITTED; TRUNCATE t; INSERT INTO t {rows}; COMMIT")),
        ("a rewrite", "t", "ALTER TABLE t ALTER n TYPE bigint".to_owned()),
        ("a new table", "u", format!("BEGIN; CREATE TABLE u {COLUMNS}; INSERT INTO u {rows}; COMMIT")),
    ];
    for (what, table, sql) in loads {
        ensure_ingested(what, &node.written_by(table, ROWS, || node.at.run(&sql))?)?;
    }
    Ok(())
}

#[test]
fn a_load_of_an_empty_co_located_or_regional_table_lays_no_intent() -> Result<()> {
    let (node, rows) = (Node::start("placed-ingestion", port(856), "INGEST_FILE_BYTES_MIN")?, rows(ROWS));
    node.at.run(&format!("ALTER DATABASE {DATABASE} PRIMARY REGION here"))?;
    let co_located = COLUMNS.replace("WITH (", "WITH (colocate_by = id, ");
    for (table, definition) in [("co_located", co_located), ("regional", format!("{COLUMNS} LOCALITY REGIONAL BY ROW"))] {
        node.at.run(&format!("CREATE TABLE {table} {definition}"))?;
        ensure_ingested(table, &node.written_by(table, ROWS, || node.at.run(&format!("INSERT INTO {table} {rows}")))?)?;
    }
    Ok(())
}

#[test]
fn a_copy_into_an_empty_table_is_ingested() -> Result<()> {
    let node = Node::start("ingested-copy", port(862), "INGEST_FILE_BYTES_MIN")?;
    node.at.run(&format!("CREATE TABLE t {COLUMNS}"))?;
    let body = "x".repeat(BODY_BYTES as usize);
    let lines: String = (1..=ROWS).map(|id| format!("{id}\t-{id}\t{body}\n")).collect();
    let written = node.written_by("t", ROWS, || {
        let copied = Client::connect(node.at.0, USER, DATABASE)?.copy("COPY t FROM STDIN", lines.as_bytes().chunks(1 << 16))?;
        ensure!(copied.error.is_empty(), "{:?}", copied.error);
        Ok(())
    })?;
    ensure_ingested("COPY", &written)
}

#[test]
fn a_published_table_streams_every_row_of_loads_and_bulk_changes() -> Result<()> {
    const FEW_ROWS: u64 = 300;
    let low = "BULK_LOAD_ROWS,INGEST_LOAD_BYTES,INGEST_FILE_BYTES,INGEST_FILE_BYTES_MIN,BATCH_ROWS,PAGE_WRITE_ROWS,WRITTEN_PAGE_ROWS";
    let (node, load) = (Node::start("published-load", port(864), low)?, format!("INSERT INTO t {}", rows(FEW_ROWS)));
    node.at.run(&format!("CREATE TABLE t {COLUMNS}; CREATE PUBLICATION p FOR TABLE t"))?;
    node.at.run(CREATE_SLOT)?;
    let ensure_streamed = |operation: &str, expected: u64| -> Result<()> {
        let lines = node.at.changes(&["--slot", "s", "--publication", "p"])?;
        let streamed = lines.iter().filter(|line| line["op"] == operation).count() as u64;
        ensure!(streamed == expected, "{streamed} rows of {operation} instead of {expected}");
        Ok(())
    };

    // The change records pass the memtable, which also shows that the metric of the other tests counts.
    let written = node.written_by("t", FEW_ROWS, || node.at.run(&load))?;
    ensure!(written.through_memtable >= FEW_ROWS * MEMTABLE_BYTES_PER_ROW_MAX, "{written:?}");
    ensure!(written.as_files >= FEW_ROWS * BODY_BYTES / 2, "{written:?}");
    ensure_streamed("insert", FEW_ROWS)?;
    for (sql, operation, expected) in [
        (format!("BEGIN; TRUNCATE t; {load}; COMMIT").as_str(), "insert", FEW_ROWS),
        ("UPDATE t SET n = -n", "update", FEW_ROWS),
        ("DELETE FROM t WHERE id % 3 > 0", "delete", FEW_ROWS / 3 * 2),
    ] {
        node.at.run(sql)?;
        ensure_streamed(operation, expected)?;
    }
    Ok(())
}

#[test]
fn one_client_loads_an_empty_table_over_two_open_blocks() -> Result<()> {
    let node = Node::start("two-blocks", port(858), "BULK_LOAD_ROWS,INGEST_LOAD_BYTES")?;
    node.at.run(&format!("CREATE TABLE t {COLUMNS}"))?;
    let mut clients = [Client::connect(node.at.0, USER, DATABASE)?, Client::connect(node.at.0, USER, DATABASE)?];
    let load = |half: u64| format!("BEGIN; SET lock_timeout = '5s'; INSERT INTO t SELECT * FROM ({}) r WHERE id % 2 = {half}", rows(100));
    for (at, sql) in [(0, load(0)), (1, load(1)), (0, "COMMIT".into()), (1, "COMMIT".into())] {
        let answer = clients[at].simple(&sql)?;
        ensure!(answer.error.is_none(), "{sql}: {:?}", answer.error);
    }
    node.written_by("t", 100, || Ok(())).map(drop)
}
