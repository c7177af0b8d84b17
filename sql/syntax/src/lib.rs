//! The SQL parser: statement text to syntax trees. It does not depend on the transaction layer.
//!
//! ```text
//!   grammar        PostgreSQL's grammar: text → tokens → syntax trees of queries, data modification, expressions, types
//!   front          statement text → statements
//! ```

pub mod front;
pub mod grammar;

// Modules of lower crates, so that `crate::` paths reach them.
use meridian_sql_types::{cancel, error, privileges, types};
