//! What ANALYZE finds out about a table, and what plans make of it.
//!
//! ```text
//!   sample         rows of a table: a small one is gone through, of a large one some are read everywhere
//!   strata         cuts a large table into parts, on all nodes, and estimates the rows of each
//!   column         a column's sample → different values, the most common ones, a histogram, correlation with the order of rows
//!   together       different values of several columns at once, and common ones: what CREATE STATISTICS asks for, and what indexes begin with
//!   objects        statistics objects: expressions, distinct counts, functional dependencies, common combinations
//!   sketch         counts different values while rows pass, in little memory
//!   gather         all of it for one table
//! ```
//! What is kept of it, and the questions that estimates ask, are in [`crate::catalog::distribution`]. When a table is looked at without being asked for, `session::upkeep` says.
//!
//! What is known has the shape of PostgreSQL's `pg_stats`, and its rules decide what counts as common. The numbers of the first release (rows, different values, the share of
//! NULLs) stand where they always did; everything else stands behind them ([`crate::catalog::statistics`]).
//! All of it are estimates: plans depend on them, answers never.

mod column;
pub mod gather;
mod objects;
mod sample;
mod sketch;
mod strata;
mod together;
mod vector_drift;

/// Values that are remembered of a column, if nobody has said how many: `default_statistics_target`.
pub const DEFAULT_TARGET: usize = 100;

/// A value that takes more bytes than this is counted, and not remembered.
const WIDE_BYTES: usize = 1024;

pub use meridian_sql_catalog::analyze_options::OF_ANALYZE;
