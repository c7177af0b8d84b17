//! Run-time settings: SET, SHOW, RESET, `pg_settings`.
//!
//! One table says of every setting its default, its kind and whether clients are told of changes. Hints for PostgreSQL's planner and storage are accepted, with a notice (`advice.rs`).
//! Its other settings that have no meaning here are refused like unknown ones, except the few that every driver sets: those accept the values that change nothing.

mod advice;
mod context;
mod date_style;
mod export;
mod identity;
mod presets;
mod reporting;
mod state;
mod upkeep;
mod values;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

pub use advice::{ADVICE, is_advice, is_listed};
pub(super) use context::{check_clause, check_removal, check_set, check_store, is_stored_by_superusers};
pub(super) use export::ExportedSettings;
pub use identity::{Identity, Role};
use imbl::ordmap::DiffItem;
pub use presets::PRESETS;
pub use reporting::REPORTING;
pub(super) use reporting::{Reporting, Severity, StatementKind};
use rustc_hash::FxHashMap;
pub(super) use values::{boolean, identifier_list, millis};
use values::{invalid, kibibytes, normalise, read_only, show_blocks, show_kibibytes, show_millis};

use super::transaction::level_named;
use crate::catalog::locality::local_reads;
use crate::encoding::Encoding;
use crate::error::{Result, SqlError, SqlState};
use crate::procedural::extra_checks;
use crate::types::release::{RELEASE_SETTING, Release};

/// How a value is checked and normalised.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    /// `on`/`off`.
    Bool,
    /// An integer within bounds.
    Int(i64, i64),
    /// A number within bounds.
    Real(f64, f64),
    /// Milliseconds with optional unit, 0: off.
    Millis,
    /// A time with optional unit that is shown as a bare number of `ms` or `s`, at most so many: what sockets are told.
    Socket(&'static str, i64),
    /// Kibibytes with optional unit, within bounds.
    Kibibytes(i64, i64),
    /// A size that is counted in blocks of 8 kB where it has no unit, within bounds in blocks.
    Blocks(i64, i64),
    /// One of these words.
    Enum(&'static [&'static str]),
    /// Free text.
    Text,
    /// Accepts only these values (compared without case): what drivers set without needing it.
    Only(&'static [&'static str]),
    /// `on`/`off`, of which only the default is true of us.
    Fixed,
    /// Shown, not settable.
    ReadOnly,
}

/// One setting.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// Name as shown.
    pub name: &'static str,
    /// Default value.
    pub default: &'static str,
    /// See [`Kind`].
    pub kind: Kind,
    /// Clients get ParameterStatus (protocol: "GUC_REPORT").
    pub reported: bool,
    /// One line for `pg_settings`.
    pub about: &'static str,
}

const fn s(name: &'static str, default: &'static str, kind: Kind, about: &'static str) -> Setting {
    Setting { name, default, kind, reported: false, about }
}
const fn r(name: &'static str, default: &'static str, kind: Kind, about: &'static str) -> Setting {
    Setting { name, default, kind, reported: true, about }
}

/// Configurations of text search, as `default_text_search_config` names them.
const SEARCH_CONFIGS: &[&str] = &[
    "pg_catalog.arabic",
    "pg_catalog.danish",
    "pg_catalog.dutch",
    "pg_catalog.english",
    "pg_catalog.finnish",
    "pg_catalog.french",
    "pg_catalog.german",
    "pg_catalog.greek",
    "pg_catalog.hungarian",
    "pg_catalog.italian",
    "pg_catalog.norwegian",
    "pg_catalog.portuguese",
    "pg_catalog.romanian",
    "pg_catalog.russian",
    "pg_catalog.simple",
    "pg_catalog.spanish",
    "pg_catalog.swedish",
    "pg_catalog.tamil",
    "pg_catalog.turkish",
    "arabic",
    "danish",
    "dutch",
    "english",
    "finnish",
    "french",
    "german",
    "greek",
    "hungarian",
    "italian",
    "norwegian",
    "portuguese",
    "romanian",
    "russian",
    "simple",
    "spanish",
    "swedish",
    "tamil",
    "turkish",
];

const ISOLATION: Kind = Kind::Enum(&["serializable", "repeatable read", "read committed", "read uncommitted"]);

/// The version of PostgreSQL whose behaviour is the specification.
pub(crate) const SERVER_VERSION: &str = "15.0";

/// All settings, by lower-case name.
pub const SETTINGS: &[Setting] = &[
    s("allow_system_table_mods", "off", Kind::Fixed, "Always off: the system catalogs cannot be altered."),
    r("application_name", "", Kind::Text, "The client's label in pg_stat_activity and in the audit log."),
    s("array_nulls", "on", Kind::Fixed, "Takes an unquoted NULL in an array's text for a null element."),
    s("autovacuum", "on", Kind::Bool, "Has tables analyzed by themselves after changes."),
    s(
        "autovacuum_analyze_scale_factor",
        "0.1",
        Kind::Real(0.0, 100.0),
        "Share of a table's rows that must change, on top of the threshold, before an automatic ANALYZE.",
    ),
    s(
        "autovacuum_analyze_threshold",
        "50",
        Kind::Int(0, i32::MAX as i64),
        "Rows that must change, on top of the scale factor, before an automatic ANALYZE.",
    ),
    s("autovacuum_naptime", "60000", Kind::Millis, "How often a node looks for tables that need ANALYZE."),
    s("backslash_quote", "safe_encoding", Kind::Only(&["safe_encoding"]), "Accepted for compatibility; only the default is supported."),
    s("block_size", "8192", Kind::ReadOnly, "Page size reported to tools. Storage does not use pages of this size."),
    s("bytea_output", "hex", Kind::Enum(&["hex", "escape"]), "Text form of bytea results."),
    // There are no bodies to check: either value is true of none.
    s(
        "check_function_bodies",
        "on",
        Kind::Bool,
        "If off, CREATE FUNCTION checks neither a body that is a string nor the type of a result.",
    ),
    s(
        "client_connection_check_interval",
        "100",
        Kind::Millis,
        "How often a running statement verifies that its client is still connected.",
    ),
    r("client_encoding", "UTF8", Kind::Text, "Encoding of the text that the client sends and receives."),
    s(
        "client_min_messages",
        "notice",
        Kind::Enum(&["debug5", "debug4", "debug3", "debug2", "debug1", "log", "info", "notice", "warning", "error"]),
        "Notices below this severity are withheld from the client.",
    ),
    s("cron.database_name", "postgres", Kind::ReadOnly, "The session's database: each database has its own pg_cron jobs."),
    s("cron.enable_superuser_jobs", "on", Kind::Bool, "If off, pg_cron neither schedules nor runs jobs of superusers."),
    s("cron.host", "localhost", Kind::Only(&["localhost", ""]), "Always localhost: pg_cron's jobs run within the cluster."),
    s("cron.launch_active_jobs", "on", Kind::Bool, "If off, pg_cron runs no job."),
    s("cron.log_run", "on", Kind::Bool, "Records each run in cron.job_run_details."),
    s("cron.log_statement", "off", Kind::Bool, "Writes the command of each run to the node's log."),
    s("cron.match_dom_and_dow", "off", Kind::Bool, "If on, a day must match both day fields of every schedule."),
    s("cron.max_running_jobs", "32", Kind::ReadOnly, "How many jobs of pg_cron each node runs at once."),
    s("cron.timezone", "GMT", Kind::Text, "The time zone of pg_cron's schedules."),
    s("cron.use_background_workers", "on", Kind::Fixed, "Always on: pg_cron's jobs open no connection, so login rules do not apply."),
    s("cursor_tuple_fraction", "0.1", Kind::Real(0.0, 1.0), "The share of its rows for which the query of a cursor is planned."),
    r("DateStyle", "ISO, MDY", Kind::Text, "Output style of dates, and the field order assumed for ambiguous input."),
    s(
        "deadlock_timeout",
        "40ms",
        Kind::Millis,
        "How long a statement waits for a lock before it searches for a deadlock. Less than 40 ms, 0 included, counts as 40.",
    ),
    s(
        "default_statistics_target",
        "100",
        Kind::Int(1, 10_000),
        "How detailed the column statistics of ANALYZE are, unless a column has its own target.",
    ),
    s("default_tablespace", "", Kind::Only(&[""]), "Always empty: there are no tablespaces."),
    s("default_table_access_method", "heap", Kind::Only(&["heap"]), "Always heap: there is one kind of table storage."),
    s(
        "default_text_search_config",
        "pg_catalog.english",
        Kind::Enum(SEARCH_CONFIGS),
        "Language used by text search functions that are called without one.",
    ),
    s("default_transaction_deferrable", "off", Kind::Bool, "Initial value of transaction_deferrable."),
    s("default_transaction_isolation", "serializable", ISOLATION, "Initial value of transaction_isolation."),
    s(
        "default_transaction_max_staleness",
        "0",
        Kind::Millis,
        "Begins new transactions read-only and so far in the past, at most this long, that this node's region can answer alone.",
    ),
    s(
        super::limits::admission_control::PRIORITY_SETTING,
        "regular",
        Kind::Enum(&super::limits::admission_control::PRIORITIES),
        "The priority of new transactions while the node is overloaded.",
    ),
    r("default_transaction_read_only", "off", Kind::Bool, "Initial value of transaction_read_only."),
    s(
        "default_transaction_use_follower_reads",
        "off",
        Kind::Bool,
        "Begins new transactions read-only and in the past, so that the nearest replica can answer.",
    ),
    s("default_with_oids", "off", Kind::Fixed, "Always off. Dumps of PostgreSQL 11 and earlier set it."),
    s(
        crate::exec::DISTSQL_SETTING,
        "auto",
        Kind::Enum(&["auto", "on", "off"]),
        "Runs parts of large queries at the nodes that lead their rows. With on, also where the estimates speak against it.",
    ),
    s(
        crate::types::ctid_handles::SETTING,
        "off",
        Kind::Bool,
        "Shows each ctid as a block and an offset that name its row until the transaction ends. For postgres_fdw and DuckDB, when they write.",
    ),
    s(
        crate::catalog::locality::parameters::DUMP_SETTING,
        "off",
        Kind::Bool,
        "Shows the localities of tables and the regions of rows to pg_dump. PostgreSQL cannot load such a dump.",
    ),
    // It warns of backslashes only where they escape, and in plain strings they never do.
    s(
        "enable_indexscan",
        "on",
        Kind::Bool,
        "Off makes vector searches exact: they use no hnsw or ivfflat index. Other indexes are used anyway.",
    ),
    s("escape_string_warning", "on", Kind::Bool, "Warns of backslashes in ordinary strings."),
    s("event_triggers", "on", Kind::Bool, "If off, no event trigger fires."),
    s(
        "extra_float_digits",
        "1",
        Kind::Int(-15, 3),
        "Above 0, floats print in their shortest exact form; otherwise it is added to the standard precision.",
    ),
    s(super::forward::SETTING, "on", Kind::Bool, "Runs a call that is a transaction by itself at the node that leads its first rows."),
    s("geqo", "off", Kind::Fixed, "Always off: the planner has no genetic search."),
    s(
        "hnsw.ef_search",
        "40",
        Kind::Int(1, 1000),
        "A search of an hnsw index reads half as many lists. More take longer and miss fewer rows.",
    ),
    s(
        "idle_in_transaction_session_timeout",
        "0",
        Kind::Millis,
        "Ends a session that sends nothing for this long while a transaction is open.",
    ),
    s("idle_session_timeout", "0", Kind::Millis, "Ends a session that sends nothing for this long between transactions."),
    r("in_hot_standby", "off", Kind::ReadOnly, "Always off: every node accepts writes."),
    r("integer_datetimes", "on", Kind::ReadOnly, "Always on: times are counted in whole microseconds."),
    r(
        "IntervalStyle",
        "postgres",
        Kind::Enum(&["postgres", "postgres_verbose", "sql_standard", "iso_8601"]),
        "Text form of interval results.",
    ),
    r("is_superuser", "on", Kind::ReadOnly, "On if the session's role has the SUPERUSER attribute."),
    s("ivfflat.probes", "1", Kind::Int(1, 32_768), "Lists that a search of an ivfflat index reads."),
    s("jit", "off", Kind::Fixed, "Always off: expressions are not compiled to machine code."),
    s("lc_collate", "C", Kind::ReadOnly, "The database's locale that decides how text sorts."),
    s("lc_ctype", "C.UTF-8", Kind::ReadOnly, "The database's locale that decides what is a letter, and its upper and lower case."),
    s("lc_messages", "C", Kind::Only(&["c", "en_us.utf-8", ""]), "Messages are always in English."),
    s(
        "lc_monetary",
        "C",
        Kind::Only(&["c", "en_us.utf-8", ""]),
        "With en_US.UTF-8, L in to_char is a dollar sign. Both locales write money alike.",
    ),
    s("lc_numeric", "C", Kind::Only(&["c", "en_us.utf-8", ""]), "to_char always uses the separators of the C locale."),
    s("lc_time", "C", Kind::Only(&["c", "en_us.utf-8", ""]), "to_char always uses English names of days and months."),
    s("lo_compat_privileges", "off", Kind::Bool, "Leaves out the checks of privileges on large objects, of which there are none."),
    s(local_reads::SETTING, "off", Kind::ReadOnly, "How other regions read the session's database. ALTER DATABASE sets it."),
    s("locality", "", Kind::ReadOnly, "Shows where the node stands that serves this session."),
    s("lock_timeout", "0", Kind::Millis, "Cancels a statement that has waited this long for one lock."),
    s(
        "log_min_duration_statement",
        "-1",
        Kind::Int(-1, i32::MAX as i64),
        "Logs every statement that takes at least this long; -1 logs none.",
    ),
    s(
        super::access::cut_off::SETTING,
        "0",
        Kind::Millis,
        "How long a region that is cut off accepts logins with its last catalog; 0: not at all.",
    ),
    s("max_concurrent_statements", "0", Kind::Int(0, 1_000_000), "Statements of the role that run at once on a node; 0: no limit."),
    s("max_connections", "100", Kind::ReadOnly, "How many clients this node admits at a time."),
    s("max_identifier_length", "63", Kind::ReadOnly, "Longer names are truncated to this many bytes."),
    s("max_index_keys", "32", Kind::ReadOnly, "Limit on the columns of one index, as reported to tools."),
    s(
        "max_slot_wal_keep_size",
        "-1",
        Kind::Int(-1, i32::MAX as i64),
        "Changes that a replication slot may hold back before it is given up; -1: as many as the disks take.",
    ),
    s("max_statements_per_second", "0", Kind::Int(0, 1_000_000), "Statements of the role that start in a second on a node; 0: no limit."),
    s("node_id", "0", Kind::ReadOnly, "Shows the id of the node that serves this session."),
    s(
        "password_encryption",
        "scram-sha-256",
        Kind::Enum(&["md5", "scram-sha-256"]),
        "Hash with which CREATE ROLE and ALTER ROLE store a new password.",
    ),
    s(
        RELEASE_SETTING,
        "15",
        Kind::Enum(&["15", "18"]),
        "The PostgreSQL release that clients are told. The catalogs have its shape; the SQL of both is accepted at either.",
    ),
    s("quote_all_identifiers", "off", Kind::Fixed, "Always off: generated SQL quotes only the names that need it."),
    s("restrict_nonsystem_relation_kind", "", Kind::Text, "With view in this list, statements that would expand a user's view fail."),
    s("role", "none", Kind::ReadOnly, "The role assumed with SET ROLE, or none."),
    s("row_security", "on", Kind::Bool, "If off, a query that a row security policy would filter fails instead."),
    s("search_path", "\"$user\", public", Kind::Text, "Schemas in which unqualified names are looked up, in order."),
    r("server_encoding", "UTF8", Kind::ReadOnly, "The encoding that the database was created with. Stored text is always UTF-8."),
    r("server_version", SERVER_VERSION, Kind::ReadOnly, "The PostgreSQL release that postgresql_version names."),
    s("server_version_num", "150000", Kind::ReadOnly, "server_version as one number, for comparisons."),
    r("session_authorization", "", Kind::ReadOnly, "The role that logged in, or the one assumed with SET SESSION AUTHORIZATION."),
    s(
        "session_replication_role",
        "origin",
        Kind::Enum(&["origin", "replica", "local"]),
        "Under replica, foreign keys are not enforced, and only REPLICA and ALWAYS triggers fire.",
    ),
    s("ssl_renegotiation_limit", "0", Kind::Int(0, 0), "Always 0: TLS sessions are not renegotiated. Older drivers set it."),
    r("standard_conforming_strings", "on", Kind::Fixed, "Always on: a backslash escapes only in E'...' strings."),
    s("statement_timeout", "0", Kind::Millis, "Cancels a statement that has run this long."),
    s("superuser_reserved_connections", "3", Kind::ReadOnly, "How many of max_connections only superusers may use."),
    s("synchronize_seqscans", "off", Kind::Fixed, "Always off: concurrent scans do not share a position."),
    s(
        "synchronous_commit",
        "on",
        Kind::Enum(&["local", "remote_write", "remote_apply", "on", "off"]),
        "Every value means the same, off included: a commit is durable on a majority of replicas before it returns.",
    ),
    s("tcp_keepalives_count", "6", Kind::Int(0, 127), "Unanswered keepalive probes after which the client's connection is closed."),
    s("tcp_keepalives_idle", "60", Kind::Socket("s", 32_767), "Silence on the client's connection after which keepalive probes start."),
    s("tcp_keepalives_interval", "10", Kind::Socket("s", 32_767), "Pause after an unanswered keepalive probe."),
    s(
        "tcp_user_timeout",
        "0",
        Kind::Socket("ms", i32::MAX as i64),
        "Closes the client's connection when sent data stays unacknowledged this long.",
    ),
    s(
        "temp_file_limit",
        "-1",
        Kind::Kibibytes(-1, 2_147_483_647),
        "Disk space that a statement's temporary files may take. With -1 they may fill the disk down to its reserve.",
    ),
    s("timezone_abbreviations", "Default", Kind::Only(&["default"]), "Always Default: there is one built-in list of abbreviations."),
    r("TimeZone", "UTC", Kind::Text, "Zone in which timestamptz values are printed, and assumed for input without one."),
    s(
        "transaction_deferrable",
        "off",
        Kind::Bool,
        "Accepted for compatibility: no write of another transaction makes a read-only one fail.",
    ),
    s("transaction_isolation", "serializable", ISOLATION, "Isolation level of the open transaction."),
    s("transaction_read_only", "off", Kind::Bool, "If on, the open transaction cannot write."),
    s("transaction_timeout", "0", Kind::Millis, "Ends a session whose transaction has been open this long."),
    s("transform_null_equals", "off", Kind::Fixed, "Reads \"expr = NULL\" as \"expr IS NULL\"."),
    s("wal_sender_timeout", "1min", Kind::Millis, "Ends a change stream whose consumer sends nothing for this long, and frees its slot."),
    s(
        "work_mem",
        "65536",
        Kind::Kibibytes(64, 2_147_483_647),
        "Memory that a query's sorts and hash tables may use before they spill to disk.",
    ),
    s("xmloption", "content", Kind::Only(&["content"]), "Accepted because dumps set it; only the default is supported."),
];

/// The definition of a setting by any-case name.
pub(crate) fn definition(name: &str) -> Option<&'static Setting> {
    static BY_NAME: LazyLock<FxHashMap<Vec<u8>, &'static Setting>> =
        LazyLock::new(|| listed().iter().map(|setting| (setting.name.to_ascii_lowercase().into_bytes(), *setting)).collect());
    let mut lower = smallvec::SmallVec::<[u8; 64]>::from_slice(name.as_bytes());
    lower.make_ascii_lowercase();
    BY_NAME.get(&lower[..]).copied()
}

/// All settings with a definition, in the order in which they are listed: that of their names, whatever their case.
pub(crate) fn listed() -> &'static [&'static Setting] {
    static LISTED: LazyLock<Vec<&'static Setting>> = LazyLock::new(|| {
        let mut all: Vec<_> = SETTINGS.iter().chain(PRESETS).chain(REPORTING).chain(ADVICE).collect();
        all.sort_by_key(|setting| setting.name.to_ascii_lowercase());
        all
    });
    &LISTED
}

/// Texts by name. A changed copy shares all other entries.
pub(crate) type Values = imbl::OrdMap<String, String>;

/// A session's settings, with what SET LOCAL and rollback need. Every transaction keeps a copy of them to go back to, so copies share the values.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Settings {
    /// Values that differ from the defaults, by the definition's name; custom ones (`a.b`) under their own.
    values: Values,
    /// The names of custom settings that were first set with capitals, by their lower case.
    spellings: Values,
    /// Session defaults from start-up parameters: what RESET goes back to.
    start: Values,
    /// Where those came from, as `pg_settings.source` says it.
    sources: Arc<BTreeMap<&'static str, &'static str>>,
    ready: Ready,
    /// Different after every change, and the old one again when a rollback takes it back.
    revision: u64,
    identity: Identity,
}

/// Revisions given out so far, to all sessions: no two changes have the same.
static REVISIONS: AtomicU64 = AtomicU64::new(1);

/// The settings that every statement looks at, parsed once when they change.
#[derive(Clone, Debug, PartialEq)]
pub struct Ready {
    /// `statement_timeout`; `None`: off.
    pub statement_timeout: Option<Duration>,
    /// `lock_timeout`; `None`: off.
    pub lock_timeout: Option<Duration>,
    /// `deadlock_timeout`.
    pub deadlock_timeout: Duration,
    /// `idle_session_timeout`; `None`: off.
    pub idle_session_timeout: Option<Duration>,
    /// `idle_in_transaction_session_timeout`; `None`: off.
    pub idle_in_transaction_timeout: Option<Duration>,
    /// `work_mem`, in bytes.
    pub work_mem_bytes: usize,
    /// `default_transaction_isolation`.
    pub isolation: &'static str,
    /// `default_transaction_read_only`.
    pub read_only: bool,
    /// `default_transaction_deferrable`.
    pub deferrable: bool,
    /// `default_transaction_use_follower_reads`.
    pub follower_reads: bool,
    /// `default_transaction_max_staleness`; `None`: off.
    pub max_staleness: Option<Duration>,
    /// `client_encoding`.
    pub encoding: Encoding,
    /// How the client's socket is looked after.
    pub socket: SocketSettings,
}

/// How the client's socket is looked after. Zero leaves a choice to the system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SocketSettings {
    /// `tcp_keepalives_idle`
    pub keepalive_idle: Duration,
    /// `tcp_keepalives_interval`
    pub keepalive_interval: Duration,
    /// `tcp_keepalives_count`
    pub keepalive_count: u32,
    /// `tcp_user_timeout`
    pub user_timeout: Duration,
    /// `client_connection_check_interval`; zero: nobody looks whether the client is there while a statement runs.
    pub check_interval: Duration,
}

impl Default for Ready {
    fn default() -> Self {
        Ready::of(&Values::new())
    }
}

impl Ready {
    fn of(values: &Values) -> Self {
        let get = |name: &str| definition(name).map_or_else(String::new, |def| value_of(values, def));
        let timeout = |name: &str| Some(Duration::from_millis(millis(&get(name)).unwrap_or(0))).filter(|t| !t.is_zero());
        let flag = |name: &str| get(name) == "on";
        let number = |name: &str| get(name).parse().unwrap_or(0);
        Ready {
            statement_timeout: timeout("statement_timeout"),
            lock_timeout: timeout("lock_timeout"),
            deadlock_timeout: timeout("deadlock_timeout").unwrap_or_default(),
            idle_session_timeout: timeout("idle_session_timeout"),
            idle_in_transaction_timeout: timeout("idle_in_transaction_session_timeout"),
            work_mem_bytes: kibibytes(&get("work_mem")).map_or(64 << 20, |k| (k as usize) << 10),
            isolation: level_named(&get("default_transaction_isolation")).unwrap_or("serializable"),
            read_only: flag("default_transaction_read_only"),
            deferrable: flag("default_transaction_deferrable"),
            follower_reads: flag("default_transaction_use_follower_reads"),
            max_staleness: timeout("default_transaction_max_staleness"),
            encoding: Encoding::named(&get("client_encoding")).unwrap_or(Encoding::UTF8),
            socket: SocketSettings {
                keepalive_idle: Duration::from_secs(number("tcp_keepalives_idle")),
                keepalive_interval: Duration::from_secs(number("tcp_keepalives_interval")),
                keepalive_count: number("tcp_keepalives_count") as u32,
                user_timeout: Duration::from_millis(number("tcp_user_timeout")),
                check_interval: timeout("client_connection_check_interval").unwrap_or_default(),
            },
        }
    }
}

/// The value of a setting, given those that differ from the defaults.
fn value_of(values: &Values, def: &Setting) -> String {
    let release = || Release::of_setting(values.get(RELEASE_SETTING).map(String::as_str));
    values.get(def.name).cloned().unwrap_or_else(|| match def.kind {
        Kind::ReadOnly if def.name == "server_version" => release().version().to_owned(),
        Kind::ReadOnly if def.name == "server_version_num" => release().version_number().to_owned(),
        // Defaults are written in the base unit; they are shown as a value that was set.
        Kind::Kibibytes(..) => def.default.parse().map_or_else(|_| def.default.to_owned(), show_kibibytes),
        Kind::Blocks(..) => def.default.parse().map_or_else(|_| def.default.to_owned(), show_blocks),
        Kind::Millis => def.default.parse().map_or_else(|_| def.default.to_owned(), show_millis),
        _ => def.default.to_owned(),
    })
}

/// Whether a part of a setting's name needs no quotes, whatever its case.
fn is_identifier(part: &str) -> bool {
    let begins = |c: char| c.is_ascii_alphabetic() || c == '_' || !c.is_ascii();
    part.starts_with(begins) && part.chars().all(|c| begins(c) || c.is_ascii_digit() || c == '$')
}

fn unknown(name: &str) -> SqlError {
    SqlError::new(SqlState::UNDEFINED_OBJECT, format!("unrecognized configuration parameter \"{name}\""))
}

impl Settings {
    /// Settings at session start: what an administrator has said (`stored`), and over it what the client asks for. The first is left out where it is not, or no longer, valid.
    pub fn at_start(stored: &[(String, String)], parameters: &[(String, String)]) -> Result<Self> {
        let mut settings = Settings::default();
        for (name, value) in stored {
            if let Err(error) = settings.set(name, value) {
                tracing::warn!(setting = name, %error, "a stored setting is left out");
            }
        }
        for (name, value) in parameters {
            settings.set(name, value)?;
        }
        settings.start = settings.values.clone();
        Ok(settings)
    }

    /// A setting's value as it is stored for later sessions.
    ///
    /// # Errors
    /// As for SET.
    pub fn checked(name: &str, value: &str) -> Result<String> {
        if name == "role" {
            // Whether it may be taken on is found out by whoever begins with it.
            return Ok(value.to_owned());
        }
        let mut tried = Settings::default();
        let name = tried.set(name, value)?;
        tried.get(&name)
    }

    /// What every statement looks at.
    pub fn ready(&self) -> &Ready {
        &self.ready
    }

    /// `max_slot_wal_keep_size` in bytes; `None`: no limit.
    pub(crate) fn slot_bytes_max(&self) -> Option<u64> {
        u64::try_from(kibibytes(self.values.get("max_slot_wal_keep_size")?)?).ok().map(|kib| kib << 10)
    }

    /// `transaction_timeout`; `None`: off.
    pub fn transaction_timeout(&self) -> Option<Duration> {
        self.values.get("transaction_timeout").and_then(|value| millis(value)).filter(|ms| *ms > 0).map(Duration::from_millis)
    }

    /// `temp_file_limit` in bytes; `None`: no limit.
    pub(super) fn temp_file_limit(&self) -> Option<u64> {
        u64::try_from(kibibytes(self.values.get("temp_file_limit")?)?).ok().map(|kib| kib << 10)
    }

    /// Tells whether these are the settings that were looked at before.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    fn changed(&mut self) {
        self.ready = Ready::of(&self.values);
        self.revision = REVISIONS.fetch_add(1, Ordering::Relaxed);
    }

    fn put(&mut self, name: &str, value: String) {
        self.note_spelling(name);
        self.values.insert(name.to_owned(), value);
        self.changed();
    }

    fn remove(&mut self, name: &str) -> bool {
        let removed = self.values.remove(name).is_some();
        self.changed();
        removed
    }

    fn note_spelling(&mut self, name: &str) {
        if name.contains('.') && name.contains(|c: char| c.is_ascii_uppercase()) {
            self.spellings.insert(name.to_ascii_lowercase(), name.to_owned());
        }
    }

    /// The name under which a setting is kept. A custom one keeps the case in which it was first set.
    pub(super) fn canonical_name(&self, name: &str) -> String {
        if let Some(def) = definition(name) {
            return def.name.to_owned();
        }
        let lower = name.to_ascii_lowercase();
        let known = [Some(&lower), self.spellings.get(&lower)].into_iter().flatten().find(|known| self.values.contains_key(*known));
        known.map_or(name, String::as_str).to_owned()
    }

    /// The value of a setting.
    pub fn get(&self, name: &str) -> Result<String> {
        match definition(name) {
            Some(def) => Ok(self.value(def)),
            None => self.values.get(name).or_else(|| self.values.get(&self.canonical_name(name))).cloned().ok_or_else(|| unknown(name)),
        }
    }

    fn value(&self, def: &Setting) -> String {
        value_of(&self.values, def)
    }

    /// Sets one; answers its canonical name.
    pub fn set(&mut self, name: &str, value: &str) -> Result<String> {
        let Some(def) = definition(name) else {
            // PostgreSQL: any two-part name is a custom setting.
            if !name.contains('.') {
                return Err(unknown(name));
            }
            if !name.split('.').all(is_identifier) {
                let error = SqlError::new(SqlState::INVALID_NAME, format!("invalid configuration parameter name \"{name}\""));
                return Err(error.detail("Custom parameter names must be two or more simple identifiers separated by dots."));
            }
            if extra_checks::SETTINGS.contains(&name) && !extra_checks::is_valid(value) {
                return Err(SqlError::new(
                    SqlState::INVALID_PARAMETER_VALUE,
                    format!("invalid value for parameter \"{name}\": \"{value}\""),
                ));
            }
            let name = self.canonical_name(name);
            self.put(&name, value.to_owned());
            return Ok(name);
        };
        let value = match def.name {
            "DateStyle" => {
                let default = value_of(&self.start, def);
                date_style::set(value, &self.value(def), &default).map_err(|detail| invalid(def, value).detail(detail))?
            }
            _ => normalise(def, value)?,
        };
        self.put(def.name, value);
        Ok(def.name.to_owned())
    }

    /// Sets what only the session itself may (`is_superuser`, `session_authorization`).
    pub fn force(&mut self, name: &'static str, value: &str) {
        self.put(name, value.to_owned());
    }

    /// Back to the session's start.
    pub fn reset(&mut self, name: &str) -> Result<String> {
        let Some(def) = definition(name) else {
            // As in PostgreSQL, a custom setting that was set once is there for good, and empty.
            let name = self.canonical_name(name);
            let name = name.as_str();
            match self.start.get(name).cloned() {
                Some(value) => self.put(name, value),
                None if self.values.contains_key(name) => self.put(name, String::new()),
                None if name.contains('.') => {}
                None => return Err(unknown(name)),
            }
            return Ok(name.to_owned());
        };
        if matches!(def.kind, Kind::ReadOnly) {
            return Err(read_only(def));
        }
        match self.start.get(def.name).cloned() {
            Some(value) => self.put(def.name, value),
            None => _ = self.remove(def.name),
        }
        Ok(def.name.to_owned())
    }

    /// RESET ALL.
    pub(crate) fn reset_all(&mut self) {
        let keep: Vec<(String, String)> = self
            .values
            .iter()
            .filter(|(name, _)| definition(name).is_some_and(|d| matches!(d.kind, Kind::ReadOnly)) || name.starts_with("transaction_"))
            .map(|(n, v)| (n.clone(), v.clone()))
            .collect();
        self.values = self.start.clone();
        self.values.extend(keep);
        self.changed();
    }

    /// All, for SHOW ALL and `pg_settings`: name, value, definition.
    pub fn all(&self) -> Vec<(String, String)> {
        let mut all: Vec<(String, String)> = listed().iter().map(|d| (d.name.to_owned(), self.value(d))).collect();
        all.extend(self.values.iter().filter(|(n, _)| definition(n).is_none()).map(|(n, v)| (n.clone(), v.clone())));
        all
    }

    /// Brings a table of all settings, by lower-case name, up to date. `since`: the values that had been set when it was made, or last brought up to date.
    pub(crate) fn bring_up_to_date(&self, table: &mut BTreeMap<String, String>, since: &mut Values) {
        if table.is_empty() || since.get(RELEASE_SETTING) != self.values.get(RELEASE_SETTING) {
            table.clear();
            table.extend(self.all().into_iter().map(|(name, value)| (name.to_ascii_lowercase(), value)));
        } else {
            for DiffItem::Add(name, _) | DiffItem::Update { new: (name, _), .. } | DiffItem::Remove(name, _) in since.diff(&self.values) {
                match self.get(name) {
                    Ok(value) => _ = table.insert(name.to_ascii_lowercase(), value),
                    Err(_) => _ = table.remove(&name.to_ascii_lowercase()),
                }
            }
        }
        *since = self.values.clone();
    }

    /// What clients are told at start.
    pub fn reported(&self) -> Vec<(String, String)> {
        let release = Release::of_setting(self.values.get(RELEASE_SETTING).map(String::as_str));
        let is_reported = |d: &&Setting| d.reported || d.name == "search_path" && release == Release::Pg18;
        SETTINGS.iter().filter(is_reported).map(|d| (d.name.to_owned(), self.value(d))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_shown_as_postgresql_shows_them() {
        let mut settings = Settings::default();
        for (name, given, shown) in [
            ("statement_timeout", "1500", "1500ms"),
            ("statement_timeout", "2min", "2min"),
            ("lock_timeout", "3000", "3s"),
            ("work_mem", "65536", "64MB"),
            ("datestyle", "sql, dmy", "SQL, DMY"),
            ("default_transaction_read_only", "TRUE", "on"),
            ("my.setting", "x", "x"),
        ] {
            settings.set(name, given).unwrap();
            assert_eq!(settings.get(name).unwrap(), shown, "{name}");
        }
        assert_eq!(settings.set("My.Other", "1").unwrap(), "My.Other");
        assert_eq!([settings.set("my.OTHER", "2").unwrap(), settings.set("MY.setting", "y").unwrap()], ["My.Other", "my.setting"]);
        assert_eq!(settings.ready().statement_timeout, Some(Duration::from_secs(120)));
        settings.set("geqo", "FALSE").unwrap();
        settings.set("vacuum_cost_delay", "40").unwrap();
        assert_eq!(settings.get("vacuum_cost_delay").unwrap(), "40ms");
        assert_eq!(settings.set("geqo", "on").unwrap_err().code, SqlState::FEATURE_NOT_SUPPORTED);
        assert_eq!(settings.set("nonsense", "1").unwrap_err().code, SqlState::UNDEFINED_OBJECT);
        assert_eq!(settings.set("server_version", "9").unwrap_err().code, SqlState::CANT_CHANGE_RUNTIME_PARAM);
        assert_eq!(settings.set("extra_float_digits", "99").unwrap_err().code, SqlState::INVALID_PARAMETER_VALUE);
        settings.reset("statement_timeout").unwrap();
        assert_eq!(settings.get("statement_timeout").unwrap(), "0");
    }

    #[test]
    fn definitions_are_found_in_any_case() {
        for setting in SETTINGS.iter().chain(PRESETS).chain(REPORTING).chain(ADVICE) {
            for name in [setting.name.to_owned(), setting.name.to_ascii_uppercase(), setting.name.to_ascii_lowercase()] {
                assert_eq!(definition(&name).map(|found| found.name), Some(setting.name));
            }
        }
        assert!(definition("").is_none() && definition("work_me").is_none() && definition("work_memo").is_none());
    }

    #[test]
    fn a_table_of_settings_follows_every_change() {
        let (mut settings, mut table, mut since) = (Settings::default(), BTreeMap::new(), Values::new());
        let whole = |settings: &Settings| settings.all().into_iter().map(|(name, value)| (name.to_ascii_lowercase(), value)).collect();
        settings.bring_up_to_date(&mut table, &mut since);
        let before = settings.clone();
        let changes: [&dyn Fn(&mut Settings); 6] = [
            &|settings| drop(settings.set("DateStyle", "SQL, DMY")),
            &|settings| drop(settings.set("my.Own", "1")),
            &|settings| drop(settings.set("my.Own", "2")),
            &|settings| drop(settings.reset("datestyle")),
            &|settings| *settings = before.clone(),
            &|settings| drop(settings.set("work_mem", "1MB")),
        ];
        for change in changes {
            change(&mut settings);
            settings.bring_up_to_date(&mut table, &mut since);
            assert_eq!(table, whole(&settings));
        }
    }
}
