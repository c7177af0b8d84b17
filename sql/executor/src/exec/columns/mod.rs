//! Rows in columns, as the executor computes with them.
//!
//! ```text
//!   leaseholder's block ── shared columns, and which rows passed ──▶ join ──▶ expressions ──▶ groups, order ──▶ rows
//! ```
//! A [`ColumnBatch`] holds columns by reference and, for each column, the numbers of the rows that it shows. So filters, joins and sorts move row numbers
//! and no values. A value is read when an expression needs it, or when its row leaves the executor. Operators that do not work on columns get rows
//! ([`Batch::into_rows`], [`Rest`]).
//!
//! ```text
//!   column builder     values by type, and how they get there
//!   batch              columns of equal length; rows from them and back
//!   vector operand     expressions over many rows at once, with the results and the errors of the row-wise evaluator
//!   steps              calls and casts that no vector has, one step for all rows after the other
//!   json_objects       the calls among them that build an object with fixed keys
//!   strings few        the same for text, and for columns of which an expression tells few values apart
//!   keys               keys of joins and groups as machine words
//!   grouping feed      groups of a batch's rows, and what their aggregates get
//!   matches            a join's table, and the pairs that it finds for a batch
//!   order              sorting by numbers of rows
//! ```
//! Everything here returns what its row-wise counterpart returns, in the same order. Where that is not certain, the rows are processed one by one.

pub mod batch;
pub mod builder;
pub mod column;
pub mod feed;
mod few;
pub mod grouping;
mod json_objects;
pub mod keys;
pub mod matches;
pub mod operand;
pub mod order;
mod steps;
mod strings;
#[cfg(test)]
mod tests;
pub mod vector;

use std::sync::Arc;

pub use batch::{Batch, ColumnBatch, Rest};
pub use builder::Builder;
pub use column::Column;

use super::walk;
use crate::functions::Volatility;
use crate::plan::expr::Expr;
use crate::types::{Datum, limits};

/// A constant of this many bytes makes the results of a call wide.
const WIDE_CONSTANT_BYTES: usize = 4096;

/// In place of a row's number: no row, whose values are all NULL.
pub(crate) const NONE: u32 = u32::MAX;

/// Rows of a column by number, in the order in which they are shown; `None`: all of them as they are.
pub type Rows = Option<Arc<Vec<u32>>>;

/// Whether an expression may be computed over many rows before the next one is: it asks nobody, and gives the same whenever it is called.
/// Its values must not be much wider than its input either, since all of them are in memory at once.
pub(crate) fn is_plain(expr: &Expr) -> bool {
    !walk::any(expr, &mut |e| match e {
        Expr::Subquery { .. } | Expr::ExecutorCall { .. } => true,
        Expr::Call { function, .. } if matches!(function.0.name, "repeat" | "array_fill") => true,
        Expr::Call { function, args, .. }
            if function.0.returns.len() < 0 && args.iter().any(|arg| is_wide_argument(function.0.name, arg)) =>
        {
            true
        }
        Expr::Call { function, .. } | Expr::AnyAll { function, .. } => function.0.volatility == Volatility::Volatile,
        _ => false,
    })
}

/// Whether `argument` is a long constant, or a large width for a function that pads.
fn is_wide_argument(function: &str, argument: &Expr) -> bool {
    match argument {
        Expr::Const { value: Datum::Int4(width), .. } => matches!(function, "lpad" | "rpad") && *width >= WIDE_CONSTANT_BYTES as i32,
        Expr::Const { value, .. } => limits::estimated_bytes(value) >= WIDE_CONSTANT_BYTES,
        _ => false,
    }
}
