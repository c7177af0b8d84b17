//! The SQL executor and statistics collection.
//!
//! ```text
//!   exec           plan → batches of rows: operators, DML, scan programs
//!   statistics     what ANALYZE finds out
//! ```

pub mod exec;
#[cfg(test)]
#[path = "../../../storage/src/forms.rs"]
#[allow(dead_code, reason = "this crate uses only `before`")]
mod forms;
pub mod statistics;

// Modules of lower crates, so that `crate::` paths reach them.
use meridian_sql_catalog::{catalog, deparse, rights};
use meridian_sql_functions::functions;
use meridian_sql_planner::plan;
use meridian_sql_syntax::{front, grammar};
use meridian_sql_types::{cancel, error, types, value};
