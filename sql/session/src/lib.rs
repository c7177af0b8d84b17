//! SQL sessions.
//!
//! ```text
//!   session        one client's state: transactions, prepared statements, portals, settings; what `server` talks to
//!   manual         the page about SQL, made from the code
//! ```

// A proof of `Send` descends through nested futures and then through a syntax tree.
#![recursion_limit = "256"]

#[cfg(test)]
#[path = "../../../storage/src/forms.rs"]
mod forms;
pub mod manual;
pub mod session;

// Modules of lower crates, so that `crate::` paths reach them.
use meridian_sql_catalog::{catalog, rights, ttl_expression};
use meridian_sql_ddl::ddl;
use meridian_sql_executor::{exec, statistics};
use meridian_sql_functions::functions;
use meridian_sql_planner::plan;
use meridian_sql_procedural::procedural;
use meridian_sql_syntax::{front, grammar};
use meridian_sql_system_catalog::system_catalog;
use meridian_sql_types::{cancel, encoding, error, types, value};
