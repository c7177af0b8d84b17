//! What operators see of sessions, statements, jobs and ranges.
//!
//! ```text
//!   peers             the sessions of all nodes
//!   blockers          pg_blocking_pids
//!   statement_log     the log_… settings
//!   telemetry         latency histograms and trace spans
//!   span_text         what a span shows of a statement
//!   sql_comment       the caller's trace in a comment
//!   hot_ranges        SHOW HOT RANGES
//!   hot_statements    the statement that makes a table hot
//!   range_names       the names in SHOW RANGES
//!   regions           SHOW REGIONS and zones
//!   local_reads_view  meridian_local_reads
//!   job_control       meridian_jobs, and the functions that control jobs
//! ```

pub(super) mod blockers;
pub(super) mod hot_ranges;
pub(super) mod hot_statements;
pub(super) mod job_control;
pub(super) mod local_reads_view;
pub mod peers;
pub(super) mod range_names;
pub(super) mod regions;
pub(super) mod span_text;
pub(super) mod sql_comment;
pub(super) mod statement_log;
pub mod telemetry;
