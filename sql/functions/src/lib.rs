//! Built-in SQL functions and operators. They do not depend on the transaction layer.
//!
//! ```text
//!   functions      operators, scalar functions, aggregates, set-returning functions, with overload resolution
//! ```

pub mod functions;

// Modules of lower crates, so that `crate::` paths reach them.
#[cfg(test)]
use meridian_sql_types::value;
use meridian_sql_types::{cancel, encoding, error, privileges, regexp, types};
