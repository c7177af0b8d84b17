//! SQL: PostgreSQL's semantics over an ordered, strictly serializable key-value store.
//!
//! This crate only re-exports the modules of the crates beside it:
//!
//! ```text
//!   types           errors, cancellation, data types and values, character encodings, privileges
//!   syntax          statement text → syntax trees
//!   functions       operators, scalar functions, aggregates, set-returning functions
//!   catalog         descriptors, their storage and cache, access control
//!   planner         syntax trees → bound, typed, optimized plans
//!   executor        plans → batches of rows; statistics
//!   procedural      PL/pgSQL
//!   system_catalog  pg_catalog and information_schema
//!   ddl             schema changes
//!   jobs            background jobs: records, scheduler and runner; not re-exported
//!   logical_replication  slots, the change log, and streams of changes
//!   session         one client's state; what `server` talks to
//!   job_handlers    a node's background tasks, and the code of its jobs
//! ```
//! Each depends only on those above it in this list. The first three do not depend on the transaction layer.

pub use meridian_sql_catalog::{catalog, deparse, rights};
pub use meridian_sql_ddl::ddl;
pub use meridian_sql_executor::{exec, statistics};
pub use meridian_sql_functions::functions;
pub use meridian_sql_job_handlers as job_handlers;
pub use meridian_sql_logical_replication as logical_replication;
pub use meridian_sql_planner::plan;
pub use meridian_sql_procedural::procedural;
pub use meridian_sql_session::{manual, session};
pub use meridian_sql_syntax::front;
pub use meridian_sql_system_catalog::system_catalog;
pub use meridian_sql_types::{cancel, encoding, error, privileges, regexp, types, value};
