//! Functions that show what a system view has. In PostgreSQL the views are defined by these functions; here the executor reads the view.

use super::args::Entry;
use super::sets::set;
use super::{FunctionBody, FunctionDef};
use crate::error::SqlError;

const TABLES: &str = "pg_stat_all_tables";
const INDEXES: &str = "pg_stat_all_indexes";
const DATABASES: &str = "pg_stat_database";

macro_rules! sets {
    ($($key:literal $name:literal $view:literal,)*) => {
        pub(super) const SETS: &[Entry] = &[$(set($key, |_, _, _| Err(SqlError::unsupported(concat!($name, " here")))),)*];

        /// The view that has the rows of a set-returning function, under the same column names.
        pub fn view_of_set(function: &FunctionDef) -> Option<&'static str> {
            match function.name {
                $($name => Some($view),)*
                _ => None,
            }
        }
    };
}

sets! {
    "pg_available_extension_versions" "pg_available_extension_versions" "pg_available_extension_versions",
    "pg_available_extensions" "pg_available_extensions" "pg_available_extensions",
    "pg_cursor" "pg_cursor" "pg_cursors",
    "pg_lock_status" "pg_lock_status" "pg_locks",
    "pg_prepared_statement" "pg_prepared_statement" "pg_prepared_statements",
    "show_all_settings" "pg_show_all_settings" "pg_settings",
    "pg_timezone_abbrevs" "pg_timezone_abbrevs" "pg_timezone_abbrevs",
    "pg_timezone_names" "pg_timezone_names" "pg_timezone_names",
}

macro_rules! counters {
    ($($name:literal $($view:ident $column:literal)+,)*) => {
        pub(super) const COUNTERS: &[Entry] = &[$((concat!("pg_stat_get_", $name), FunctionBody::Executor),)*];

        /// For a function `pg_stat_get_…(oid)`: the views that may have a row for the object, each with the column of the result.
        pub fn views_of_counter(function: &FunctionDef) -> Option<&'static [(&'static str, &'static str)]> {
            match function.name.strip_prefix("pg_stat_get_")? {
                $($name => Some(&[$(($view, $column)),+]),)*
                _ => None,
            }
        }
    };
}

counters! {
    "numscans" TABLES "seq_scan" INDEXES "idx_scan",
    "tuples_returned" TABLES "seq_tup_read" INDEXES "idx_tup_read",
    "tuples_fetched" INDEXES "idx_tup_fetch",
    "tuples_inserted" TABLES "n_tup_ins",
    "tuples_updated" TABLES "n_tup_upd",
    "tuples_deleted" TABLES "n_tup_del",
    "tuples_hot_updated" TABLES "n_tup_hot_upd",
    "mod_since_analyze" TABLES "n_mod_since_analyze",
    "ins_since_vacuum" TABLES "n_ins_since_vacuum",
    "last_vacuum_time" TABLES "last_vacuum",
    "last_autovacuum_time" TABLES "last_autovacuum",
    "last_analyze_time" TABLES "last_analyze",
    "last_autoanalyze_time" TABLES "last_autoanalyze",
    "vacuum_count" TABLES "vacuum_count",
    "autovacuum_count" TABLES "autovacuum_count",
    "analyze_count" TABLES "analyze_count",
    "autoanalyze_count" TABLES "autoanalyze_count",
    "db_numbackends" DATABASES "numbackends",
    "db_xact_commit" DATABASES "xact_commit",
    "db_xact_rollback" DATABASES "xact_rollback",
    "db_blocks_fetched" DATABASES "blks_read",
    "db_blocks_hit" DATABASES "blks_hit",
    "db_tuples_returned" DATABASES "tup_returned",
    "db_tuples_fetched" DATABASES "tup_fetched",
    "db_tuples_inserted" DATABASES "tup_inserted",
    "db_tuples_updated" DATABASES "tup_updated",
    "db_tuples_deleted" DATABASES "tup_deleted",
    "db_conflict_all" DATABASES "conflicts",
    "db_temp_files" DATABASES "temp_files",
    "db_temp_bytes" DATABASES "temp_bytes",
    "db_deadlocks" DATABASES "deadlocks",
    "db_session_time" DATABASES "session_time",
    "db_active_time" DATABASES "active_time",
    "db_idle_in_transaction_time" DATABASES "idle_in_transaction_time",
    "db_sessions" DATABASES "sessions",
    "db_stat_reset_time" DATABASES "stats_reset",
}
