//! `pg_catalog` and `information_schema` as virtual tables over the catalog.

pub mod system_catalog;

// Modules of lower crates, so that `crate::` paths reach them.
use meridian_sql_catalog::{activity, catalog, deparse, key_description, rights, system_tables, ttl_expression};
use meridian_sql_functions::functions;
use meridian_sql_planner::plan;
use meridian_sql_syntax::{front, grammar};
use meridian_sql_types::{cancel, error, types, value};
