//! The PL/pgSQL compiler and interpreter.

pub mod procedural;

// Modules of lower crates, so that `crate::` paths reach them.
use meridian_sql_executor::exec;
#[cfg(test)]
use meridian_sql_planner::plan;
use meridian_sql_syntax::{front, grammar};
use meridian_sql_types::{cancel, error, types};
