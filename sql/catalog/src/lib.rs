//! The SQL catalog: descriptors, their storage and cache, and access control.
//!
//! ```text
//!   catalog        descriptors, the catalog in KV and its cache
//!   deparse        stored expressions as PostgreSQL prints them
//!   rights         who may do what: access control lists, roles in roles, row security
//! ```
//! The other modules hold what several crates above this one share.

pub mod activity;
pub mod analyze_options;
pub mod catalog;
pub mod deparse;
pub mod dependency;
pub mod fence;
#[cfg(test)]
#[path = "../../../storage/src/forms.rs"]
mod forms;
pub mod key_description;
pub mod pg_cron;
pub mod rights;
pub mod row_filter;
pub mod system_tables;
pub mod ttl_expression;
pub mod visits;

// Modules of lower crates, so that `crate::` paths reach them.
use meridian_sql_functions::functions;
use meridian_sql_syntax::{front, grammar};
use meridian_sql_types::{encoding, error, privileges, types, value};
