//! The SQL behind the console's pages. The browser names a query and gives its arguments; it never sends SQL.

use serde::Deserialize;

/// Tables whose size is measured: the largest by estimated rows. Measuring reads 256 KiB of each analyzed index.
const TABLES_MEASURED_MAX: usize = 100;
/// Statements that are listed: those with the most total time.
const STATEMENTS_MAX: usize = 200;
/// Jobs that are listed: those that need attention first, and finished ones last.
const JOBS_MAX: usize = 100;

/// A query with its arguments.
#[derive(Debug, Deserialize)]
#[serde(tag = "query", rename_all = "snake_case")]
pub(super) enum Query {
    Statements,
    Sessions,
    Locks,
    Cancel { pid: i32 },
    Terminate { pid: i32 },
    Databases,
    Regions,
    Tables,
    LargeTables,
    TableSizes,
    TableDefinition { schema: String, table: String },
    TableRanges { schema: String, table: String },
    Ranges,
    HotRanges,
    Progress,
    Jobs,
    PauseJob { id: JobNumber },
    ResumeJob { id: JobNumber },
    CancelJob { id: JobNumber },
}

/// A job's id. It travels as text, because JavaScript's numbers do not hold 64 bits.
#[derive(Debug, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct JobNumber(i64);

impl TryFrom<String> for JobNumber {
    type Error = std::num::ParseIntError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse().map(JobNumber)
    }
}

const STATEMENTS: &str = "\
SELECT s.userid::text || '/' || s.dbid::text || '/' || s.queryid::text AS id, r.rolname AS role, d.datname AS database, s.query, s.calls,
       s.total_exec_time + s.error_time AS total_time, s.mean_exec_time, s.rows, s.p50_exec_time, s.p99_exec_time, s.errors,
       s.retries, s.region_round_trips, s.contention_time, s.plan
FROM meridian_statement_statistics s LEFT JOIN pg_roles r ON r.oid = s.userid LEFT JOIN pg_database d ON d.oid = s.dbid
WHERE s.queryid IS NOT NULL ORDER BY total_time DESC";

/// Each call of `pg_blocking_pids` asks all nodes, so only the five oldest waiters get one. Otherwise a long queue would exceed the timeout.
const SESSIONS: &str = "\
SELECT pid, usename AS role, datname AS database, application_name AS application, host(client_addr) AS client, state, wait_event_type,
       wait_event, query,
       extract(epoch FROM now() - xact_start)::float8 AS transaction_seconds,
       extract(epoch FROM now() - query_start)::float8 AS statement_seconds,
       extract(epoch FROM now() - state_change)::float8 AS state_seconds,
       CASE WHEN wait_event_type = 'Lock' AND place <= 5 THEN array_to_string(pg_blocking_pids(pid), ',') END AS blocked_by
FROM (SELECT *, row_number() OVER (PARTITION BY wait_event_type ORDER BY query_start, pid) AS place FROM pg_stat_activity) AS activity
WHERE pid <> pg_backend_pid() AND state IS DISTINCT FROM 'idle'
ORDER BY xact_start NULLS LAST, pid";

const LOCKS: &str = "\
SELECT l.pid, l.locktype, l.mode, l.virtualxid AS key, c.relname AS table_name
FROM pg_locks l LEFT JOIN pg_class c ON c.oid = l.relation WHERE NOT l.granted";

const DATABASES: &str = "\
SELECT datname AS name FROM pg_database WHERE datallowconn AND NOT datistemplate AND has_database_privilege(oid, 'CONNECT') ORDER BY 1";

/// The tables that `information_schema.tables` would show to the role, the largest first.
const TABLES: &str = "\
SELECT c.oid AS id, n.nspname AS schema, c.relname AS name, c.reltuples::float8 AS estimated_rows
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'p', 'm') AND n.nspname NOT IN ('pg_catalog', 'information_schema')
  AND (has_table_privilege(c.oid, 'SELECT, INSERT, UPDATE, DELETE, TRUNCATE') OR has_any_column_privilege(c.oid, 'SELECT, INSERT, UPDATE'))
ORDER BY c.reltuples DESC, n.nspname, c.relname";

/// The tables for which a full scan is worth a warning, named as in a plan.
const LARGE_TABLES: &str = "\
SELECT quote_ident(relname) AS name, max(reltuples)::float8 AS estimated_rows FROM pg_class
WHERE relkind IN ('r', 'p', 'm') AND reltuples >= 1000 GROUP BY 1 ORDER BY 2 DESC";

/// An index build counts rows in the `blocks` columns while it reads, and in the `tuples` columns while it writes.
const PROGRESS: &str = "\
SELECT pid, phase, CASE WHEN tuples_total > 0 THEN tuples_done ELSE blocks_done END AS done,
       CASE WHEN tuples_total > 0 THEN tuples_total ELSE blocks_total END AS total FROM pg_stat_progress_create_index
UNION ALL SELECT pid, 'rewriting the table', heap_tuples_scanned, heap_blks_total FROM pg_stat_progress_cluster
UNION ALL SELECT pid, phase, sample_blks_scanned, sample_blks_total FROM pg_stat_progress_analyze
UNION ALL SELECT pid, 'copying', tuples_processed, 0 FROM pg_stat_progress_copy";

const JOBS: &str = "\
SELECT job_id::text AS id, job_type, description, user_name AS role, status, running_status, fraction_completed, error, node_id,
       extract(epoch FROM next_run - now())::float8 AS next_run_seconds, count(*) OVER () AS total
FROM meridian_jobs
ORDER BY status IN ('succeeded', 'canceled'), status = 'failed', status = 'pending', status <> 'failing', created DESC, job_id";

impl Query {
    pub fn sql(&self) -> String {
        match self {
            Query::Statements => format!("{STATEMENTS} LIMIT {STATEMENTS_MAX}"),
            Query::Sessions => SESSIONS.into(),
            Query::Locks => LOCKS.into(),
            Query::Cancel { pid } => format!("SELECT pg_cancel_backend({pid}) AS signalled"),
            Query::Terminate { pid } => format!("SELECT pg_terminate_backend({pid}) AS signalled"),
            Query::Databases => DATABASES.into(),
            Query::Regions => "SHOW REGIONS FROM CLUSTER".into(),
            Query::Tables => TABLES.into(),
            Query::LargeTables => LARGE_TABLES.into(),
            Query::TableSizes => {
                format!("SELECT id, pg_total_relation_size(id) AS bytes FROM ({TABLES} LIMIT {TABLES_MEASURED_MAX}) AS largest")
            }
            Query::TableDefinition { schema, table } => format!("SHOW CREATE TABLE {}.{}", quoted(schema), quoted(table)),
            Query::TableRanges { schema, table } => format!("SHOW RANGES FROM TABLE {}.{}", quoted(schema), quoted(table)),
            Query::Ranges => "SHOW RANGES".into(),
            Query::HotRanges => "SHOW HOT RANGES".into(),
            Query::Progress => PROGRESS.into(),
            Query::Jobs => format!("{JOBS} LIMIT {JOBS_MAX}"),
            Query::PauseJob { id } => format!("SELECT meridian_pause_job({}) AS status", id.0),
            Query::ResumeJob { id } => format!("SELECT meridian_resume_job({}) AS status", id.0),
            Query::CancelJob { id } => format!("SELECT meridian_cancel_job({}) AS status", id.0),
        }
    }
}

fn quoted(identifier: &str) -> String {
    format!("\"{}\"", identifier.replace('"', "\"\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_stay_arguments() {
        let sql = |json: &str| serde_json::from_str::<Query>(json).map(|query| query.sql()).ok();
        let ranges = sql(r#"{"query": "table_ranges", "schema": "s", "table": "a\"; DROP TABLE t; --"}"#);
        assert_eq!(ranges.unwrap(), r#"SHOW RANGES FROM TABLE "s"."a""; DROP TABLE t; --""#);
        assert_eq!(sql(r#"{"query": "cancel", "pid": "1); SELECT (1"}"#), None);
        assert_eq!(sql(r#"{"query": "pause_job", "id": "1); SELECT (1"}"#), None);
        assert_eq!(sql(r#"{"query": "SELECT 1"}"#), None);
    }
}
