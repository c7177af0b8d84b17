//! The settings that say what a session logs (`session/monitoring/statement_log.rs`), and what the statistics views show of it.

use std::time::Duration;

use super::{Kind, Setting, Settings, definition, kibibytes, millis, s};

/// In the order of the server's log, in which `log` is above `error`.
const SEVERITIES: &[&str] =
    &["debug5", "debug4", "debug3", "debug2", "debug1", "info", "notice", "warning", "error", "log", "fatal", "panic"];
const NO_RESOURCE_USAGE: &str = "Always off: the operating system's resource usage is not measured for a statement.";

/// The settings, by name.
pub const REPORTING: &[Setting] = &[
    s("compute_query_id", "auto", Kind::Enum(&["auto", "on", "off", "regress"]), "If off, pg_stat_statements records nothing."),
    s("log_duration", "off", Kind::Bool, "Logs the duration of every statement, without its text."),
    s(
        "log_error_verbosity",
        "default",
        Kind::Enum(&["terse", "default", "verbose"]),
        "With terse, logged errors and messages have no detail, hint or context. The SQLSTATE is always logged.",
    ),
    s("log_executor_stats", "off", Kind::Fixed, NO_RESOURCE_USAGE),
    s("log_lock_failures", "off", Kind::Bool, "Logs statements that fail because a lock is not available (55P03)."),
    s("log_lock_waits", "off", Kind::Bool, "Logs statements that wait for locks longer than deadlock_timeout."),
    s("log_min_error_statement", "error", Kind::Enum(SEVERITIES), "A logged error or message of this severity or above has its statement."),
    s(
        "log_min_messages",
        "log",
        Kind::Enum(SEVERITIES),
        "Logs the session's errors and messages of this severity or above. With error, failed statements are logged.",
    ),
    s("log_parser_stats", "off", Kind::Fixed, NO_RESOURCE_USAGE),
    s("log_planner_stats", "off", Kind::Fixed, NO_RESOURCE_USAGE),
    s("log_statement", "none", Kind::Enum(&["none", "ddl", "mod", "all"]), "Logs the statements of this kind before they run."),
    s("log_statement_stats", "off", Kind::Fixed, NO_RESOURCE_USAGE),
    s("log_temp_files", "-1", Kind::Int(-1, i32::MAX as i64), "Logs every temporary file of at least this size; -1 logs none."),
    s("pg_stat_statements.track", "top", Kind::Only(&["top", "none"]), "With none, pg_stat_statements records nothing."),
    s("pg_stat_statements.track_planning", "off", Kind::Fixed, "Always off: planning counts as execution time."),
    s("pg_stat_statements.track_utility", "on", Kind::Bool, "If off, pg_stat_statements records only queries and changes of rows."),
    s(
        "stats_fetch_consistency",
        "none",
        Kind::Only(&["none", "cache"]),
        "With cache, a transaction block keeps the statistics that it has read. With none, each statement reads them anew.",
    ),
    s("track_activities", "on", Kind::Bool, "If off, pg_stat_activity shows the session as disabled, without its statement."),
    s("track_counts", "on", Kind::Fixed, "Always on: uses of tables and indexes are counted."),
    s("track_functions", "none", Kind::Only(&["none"]), "Always none: calls of functions are not counted."),
    s("track_io_timing", "on", Kind::Bool, "If off, EXPLAIN (ANALYZE, BUFFERS) shows no times of disk reads."),
];

/// The kinds of statement that `log_statement` tells apart. A value logs its own kind and those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::session) enum StatementKind {
    Ddl,
    Mod,
    Other,
}

/// A position in [`SEVERITIES`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::session) struct Severity(usize);

impl Severity {
    /// By its name in a setting or in a message. `RAISE DEBUG` is `debug1`.
    pub fn named(name: &str) -> Severity {
        let name = if name == "DEBUG" { "debug1" } else { name };
        Severity(SEVERITIES.iter().position(|known| known.eq_ignore_ascii_case(name)).unwrap_or(0))
    }
}

/// These settings, parsed.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::session) struct Reporting {
    pub(crate) logged_statements: Option<StatementKind>,
    pub(crate) min_duration: Option<Duration>,
    pub(crate) logs_durations: bool,
    /// `deadlock_timeout`, if `log_lock_waits` is on.
    pub(crate) min_lock_wait: Option<Duration>,
    pub(crate) logs_lock_failures: bool,
    pub(crate) min_temp_file_bytes: Option<u64>,
    pub(crate) min_message: Severity,
    pub(crate) min_error_statement: Severity,
    pub(crate) is_terse: bool,
    pub(crate) tracks_activity: bool,
    pub(crate) tracks_statements: bool,
    pub(crate) tracks_utility: bool,
    pub(crate) caches_statistics: bool,
}

impl Settings {
    pub(in crate::session) fn reporting(&self) -> Reporting {
        let value =
            |name: &str| self.values.get(name).map(String::as_str).or_else(|| definition(name).map(|def| def.default)).unwrap_or("");
        let min_message = Severity::named(value("log_min_messages"));
        // The lines of the other log settings have the severity `log`.
        let logs = min_message <= Severity::named("log");
        let logged_statements = match value("log_statement") {
            "ddl" => Some(StatementKind::Ddl),
            "mod" => Some(StatementKind::Mod),
            "all" => Some(StatementKind::Other),
            _ => None,
        };
        let min_temp_file_kib = kibibytes(value("log_temp_files")).and_then(|kib| u64::try_from(kib).ok());
        Reporting {
            logged_statements: logged_statements.filter(|_| logs),
            min_duration: millis(value("log_min_duration_statement")).filter(|_| logs).map(Duration::from_millis),
            logs_durations: logs && value("log_duration") == "on",
            min_lock_wait: (logs && value("log_lock_waits") == "on")
                .then(|| self.ready.deadlock_timeout.max(meridian_txn::api::DEADLOCK_TIMEOUT)),
            logs_lock_failures: logs && value("log_lock_failures") == "on",
            min_temp_file_bytes: min_temp_file_kib.filter(|_| logs).map(|kib| kib << 10),
            min_message,
            min_error_statement: Severity::named(value("log_min_error_statement")),
            is_terse: value("log_error_verbosity") == "terse",
            tracks_activity: value("track_activities") == "on",
            tracks_statements: value("compute_query_id") != "off" && !value("pg_stat_statements.track").eq_ignore_ascii_case("none"),
            tracks_utility: value("pg_stat_statements.track_utility") == "on",
            caches_statistics: value("stats_fetch_consistency").eq_ignore_ascii_case("cache"),
        }
    }
}
