//! The views that show a [`Report`] of the whole cluster: statements, databases, tables, indexes and progress. Also `pg_wait_events`.
//!
//! Cells are filled by column name. A counter that has no meaning here is zero.

use super::cells::{Cell, Row, row};
use super::report::{CommandReport, DatabaseCounts, Report, StatementKey, StatementReport, Topic, millis};
use super::view::shown_indexes;
use super::{Cx, fixed, statistics};
use crate::activity::{AccessCounts, LongCommand, Progress, TableAccess, WaitEvent};
use crate::catalog::descriptor::{Oid, TableDescriptor};
use crate::catalog::{statement_views, system_18};
use crate::rights::predefined;
use crate::types::release::Release;
use crate::types::{DataType, Datum};

/// The size of a block in `temp_blks_written`, as in PostgreSQL.
const BLOCK_BYTES: u64 = 8192;

/// The rows of `table`; `None` if it is not one of these views.
pub(super) async fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    let report = |topic| cx.extras.statistics(cx.session.backend_pid, topic);
    Some(match table {
        "meridian_statement_statistics" | "pg_stat_statements" => statements(cx, table, &*report(Topic::Statements).await),
        "pg_stat_statements_info" => {
            let report = report(Topic::Statements).await;
            vec![row![count(report.evictions), time(report.statements_since)]]
        }
        "pg_stat_database" => {
            let (rows, report) = futures::join!(statistics::databases(cx), report(Topic::Databases));
            let counts = |row: &Row| row.first()?.as_oid().and_then(|oid| report.databases.get(&oid)).copied();
            let fill = |row: Row| {
                let counts = counts(&row).unwrap_or_default();
                filled(table, row, |column| database_cell(column, &counts))
            };
            rows.into_iter().map(fill).collect()
        }
        "pg_stat_user_tables" | "pg_stat_all_tables" => tables(cx, table, &*report(Topic::Tables(cx.view.database)).await),
        "pg_stat_user_indexes" | "pg_stat_all_indexes" => indexes(cx, table, &*report(Topic::Tables(cx.view.database)).await),
        "pg_stat_progress_create_index" | "pg_stat_progress_copy" | "pg_stat_progress_analyze" | "pg_stat_progress_cluster" => {
            let report = report(Topic::Progress).await;
            let commands = report.commands.iter().filter(|running| view_of(running.command) == table);
            commands.map(|running| progress(cx, table, running)).collect()
        }
        "pg_wait_events" => wait_events(),
        _ => return None,
    })
}

fn count(number: u64) -> Datum {
    Datum::Int8(i64::try_from(number).unwrap_or(i64::MAX))
}

fn duration(nanos: u64) -> Datum {
    Datum::Float8(millis(nanos))
}

/// A time; NULL for 0, which means never.
fn time(micros: i64) -> Datum {
    if micros == 0 { Datum::Null } else { Datum::TimestampTz(micros) }
}

/// A whole row of `table`, at release 18 with its added columns. `cell` comes first, then the cells of `row`, then zero or NULL.
fn filled(table: &str, row: Row, cell: impl Fn(&str) -> Option<Datum>) -> Row {
    let relation = statement_views::all().iter().find(|view| view.name == table).or_else(|| fixed::relation_named(table));
    let columns = relation.map_or(&[][..], |relation| relation.columns);
    let added = system_18::layout_of(table).filter(|_| Release::is_18()).map_or(&[][..], |layout| &layout.added[..]);
    let mut given = row.into_iter();
    let value = |(name, ty): &(&str, DataType)| {
        let given = given.next();
        cell(name).or(given).unwrap_or_else(|| statistics::uncounted(*ty))
    };
    columns.iter().chain(added).map(value).collect()
}

/// Texts, query ids and plans are shown to the role that ran the statement, and to members of `pg_read_all_stats`.
fn statements(cx: &Cx<'_>, table: &str, report: &Report) -> Vec<Row> {
    let sees_all = cx.rights().has(predefined::READ_ALL_STATS);
    let reader = cx.view.catalog.role_named(&cx.session.user).map(|role| role.id);
    // PostgreSQL does not count failed executions, and tools divide by `calls`.
    let listed = report.statements.iter().filter(|(_, statement)| statement.counts.calls > 0 || table != statement_views::EXTENSION);
    let row = |(key, statement): (&StatementKey, &StatementReport)| {
        let is_visible = sees_all || reader == Some(key.role);
        filled(table, row![key.role, key.database], |column| match column {
            "stats_since" | "minmax_stats_since" => Some(time(report.statements_since)),
            _ => statement_cell(column, key, statement, is_visible),
        })
    };
    listed.map(row).collect()
}

fn statement_cell(column: &str, key: &StatementKey, statement: &StatementReport, is_visible: bool) -> Option<Datum> {
    let counts = &statement.counts;
    Some(match column {
        "toplevel" => Datum::Bool(true),
        "queryid" => is_visible.then_some(key.query_id).datum(),
        "query" => Datum::text(if is_visible { statement.text.as_str() } else { "<insufficient privilege>" }),
        "plan" => statement.plan.as_ref().filter(|_| is_visible).datum(),
        "calls" => count(counts.calls),
        "total_exec_time" => duration(counts.total_nanos),
        "min_exec_time" => duration(counts.min_nanos),
        "max_exec_time" => duration(counts.max_nanos),
        "mean_exec_time" => Datum::Float8(counts.mean_millis()),
        "stddev_exec_time" => Datum::Float8(counts.stddev_millis()),
        "p50_exec_time" => Datum::Float8(counts.percentile_millis(0.5)),
        "p90_exec_time" => Datum::Float8(counts.percentile_millis(0.9)),
        "p99_exec_time" => Datum::Float8(counts.percentile_millis(0.99)),
        "rows" => count(counts.rows),
        "errors" => count(counts.errors),
        "error_time" => duration(counts.error_nanos),
        "retries" => count(counts.retries),
        "region_round_trips" => count(counts.region_round_trips),
        "contention_time" => duration(counts.contention_nanos),
        "temp_bytes" => count(counts.temp_bytes),
        "temp_blks_written" => count(counts.temp_bytes.div_ceil(BLOCK_BYTES)),
        "wal_bytes" => fixed::value(DataType::NUMERIC, "0"),
        _ => return None,
    })
}

fn database_cell(column: &str, counts: &DatabaseCounts) -> Option<Datum> {
    Some(match column {
        "xact_commit" => count(counts.commits),
        "xact_rollback" => count(counts.rollbacks),
        "tup_returned" => count(counts.rows_returned),
        "tup_fetched" => count(counts.rows_fetched),
        "tup_inserted" => count(counts.rows_inserted),
        "tup_updated" => count(counts.rows_updated),
        "tup_deleted" => count(counts.rows_deleted),
        "temp_files" => count(counts.temp_files),
        "temp_bytes" => count(counts.temp_bytes),
        "deadlocks" => count(counts.deadlocks),
        "sessions" => count(counts.sessions),
        "session_time" => duration(counts.session_nanos),
        "active_time" => duration(counts.active_nanos),
        "idle_in_transaction_time" => duration(counts.idle_in_transaction_nanos),
        "stats_reset" => time(counts.since_micros),
        _ => return None,
    })
}

fn counts_of(report: &Report, table: Oid, access: TableAccess) -> AccessCounts {
    report.accesses.get(&(table, access)).copied().unwrap_or_default()
}

/// The scans of all indexes of a table; `None` if it has no index.
fn index_scans(report: &Report, oid: Oid, table: &TableDescriptor) -> Option<AccessCounts> {
    shown_indexes(table).map(|index| counts_of(report, oid, TableAccess::Index(index.id))).reduce(|mut sum, counts| {
        sum.add(&counts);
        sum
    })
}

fn tables(cx: &Cx<'_>, view: &str, report: &Report) -> Vec<Row> {
    let mut rows = vec![];
    for ((relation, table), row) in cx.tables().zip(statistics::tables(cx, view)) {
        let (of, indexed) = (|access| counts_of(report, relation.id, access), index_scans(report, relation.id, table));
        rows.push(filled(view, row, |column| {
            Some(match column {
                "seq_scan" => count(of(TableAccess::Sequential).times),
                "last_seq_scan" => time(of(TableAccess::Sequential).last_micros),
                "seq_tup_read" => count(of(TableAccess::Sequential).rows),
                "idx_scan" => indexed.map(|scans| count(scans.times)).datum(),
                "last_idx_scan" => indexed.map(|scans| time(scans.last_micros)).datum(),
                "idx_tup_fetch" => indexed.map(|scans| count(scans.fetched)).datum(),
                "n_tup_ins" => count(of(TableAccess::Insert).rows),
                "n_tup_upd" => count(of(TableAccess::Update).rows),
                "n_tup_del" => count(of(TableAccess::Delete).rows),
                "analyze_count" => count(of(TableAccess::Analyze).times),
                "autoanalyze_count" => count(of(TableAccess::AutoAnalyze).times),
                _ => return None,
            })
        }));
    }
    rows
}

fn indexes(cx: &Cx<'_>, view: &str, report: &Report) -> Vec<Row> {
    let mut rows = vec![];
    for (relation, table) in cx.tables().filter(|(relation, _)| relation.partitioned.is_none()) {
        for index in shown_indexes(table) {
            let scans = counts_of(report, relation.id, TableAccess::Index(index.id));
            let mut row = row![relation.id, index.oid, cx.view.schema_name(relation.schema), &relation.name, &index.name];
            row.extend([scans.times, scans.rows, scans.fetched].map(count));
            rows.push(filled(view, row, |column| (column == "last_idx_scan").then(|| time(scans.last_micros))));
        }
    }
    rows
}

fn view_of(command: LongCommand) -> &'static str {
    match command {
        LongCommand::CreateIndex(_) => "pg_stat_progress_create_index",
        LongCommand::Copy { .. } => "pg_stat_progress_copy",
        LongCommand::Analyze => "pg_stat_progress_analyze",
        LongCommand::Rewrite => "pg_stat_progress_cluster",
    }
}

/// As in `pg_stat_activity`, the details need the privileges of the session's role or of `pg_read_all_stats`.
fn progress(cx: &Cx<'_>, view: &str, running: &CommandReport) -> Row {
    let rights = cx.rights();
    let is_visible = rights.has(predefined::READ_ALL_STATS) || rights.has(running.role);
    let database = cx.view.catalog.databases.get(&running.database).map(|database| &database.name);
    filled(view, row![running.pid, running.database, database], |column| match column {
        "pid" | "datid" | "datname" => None,
        _ if is_visible => progress_cell(column, running.command, &running.progress),
        _ => Some(Datum::Null),
    })
}

/// There are no blocks here, so the columns that count blocks count rows.
fn progress_cell(column: &str, command: LongCommand, progress: &Progress) -> Option<Datum> {
    let Progress { rows_read, rows_written, has_read_all, .. } = *progress;
    Some(match (column, command) {
        ("relid", _) => progress.table.datum(),
        ("index_relid", LongCommand::CreateIndex(index)) => index.datum(),
        ("cluster_index_relid" | "current_child_table_relid", _) => Datum::Oid(0),
        ("command", LongCommand::CreateIndex(_)) => Datum::text("CREATE INDEX"),
        ("command", LongCommand::Copy { is_from, .. }) => Datum::text(if is_from { "COPY FROM" } else { "COPY TO" }),
        ("command", LongCommand::Rewrite) => Datum::text("REWRITE"),
        ("type", LongCommand::Copy { has_file, .. }) => Datum::text(if has_file { "FILE" } else { "PIPE" }),
        ("phase", LongCommand::CreateIndex(_)) if has_read_all => Datum::text("building index: loading tuples in tree"),
        ("phase", LongCommand::CreateIndex(_)) => Datum::text("building index: scanning table"),
        ("phase", LongCommand::Analyze) => Datum::text(if has_read_all { "computing statistics" } else { "acquiring sample rows" }),
        ("phase", LongCommand::Rewrite) => Datum::text("seq scanning heap"),
        ("blocks_total" | "sample_blks_total" | "heap_blks_total", _) => match progress.rows_expected {
            _ if has_read_all => count(rows_read),
            0 => count(0),
            expected => count(expected.max(rows_read)),
        },
        ("blocks_done" | "sample_blks_scanned" | "heap_blks_scanned" | "heap_tuples_scanned", _) => count(rows_read),
        ("tuples_total", _) if has_read_all => count(rows_read.max(rows_written)),
        ("tuples_done" | "heap_tuples_written", _) => count(rows_written),
        ("tuples_processed", _) => count(rows_read.saturating_sub(progress.rows_excluded)),
        ("tuples_excluded", _) => count(progress.rows_excluded),
        ("tuples_skipped", _) => count(progress.rows_skipped),
        ("bytes_processed", _) => count(progress.bytes),
        _ => return None,
    })
}

fn wait_events() -> Vec<Row> {
    let others = [
        ("IO", "DataFileRead", "The statement waits for a slow disk of this node to read a block"),
        ("Lock", "advisory", "Another session holds an advisory lock"),
        ("Lock", "relation", "Another transaction holds a lock on a table or another object"),
        ("Lock", "transactionid", "Another transaction holds a lock on a row"),
        ("Timeout", "PgSleep", "The statement sleeps in pg_sleep"),
    ];
    let mut events: Vec<_> = WaitEvent::ALL.map(WaitEvent::labels).into_iter().chain(others).collect();
    events.sort_unstable();
    events.into_iter().map(|(kind, name, description)| row![kind, name, description]).collect()
}
