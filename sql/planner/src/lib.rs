//! The SQL binder and optimizer.
//!
//! ```text
//!   plan           AST → bound, typed plan: binder, rewrites, physical planner; the evaluator of expressions
//! ```

pub mod plan;

// Modules of lower crates, so that `crate::` paths reach them.
use meridian_sql_catalog::{catalog, deparse, rights};
use meridian_sql_functions::functions;
use meridian_sql_syntax::{front, grammar};
use meridian_sql_types::{cancel, error, privileges, regexp, types, value};
