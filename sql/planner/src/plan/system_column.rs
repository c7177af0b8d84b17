//! The calls that the binder makes of system columns and that need the executor. No catalog has them, so they have no OIDs.

use crate::error::{SqlError, SqlState};
use crate::functions::{FunctionBody, FunctionDef, Volatility};
use crate::types::DataType;

/// `()`: the low 32 bits of the transaction's ID.
pub static CURRENT_XID: FunctionDef = executor("current_xid", DataType::XID, Volatility::Stable);

/// `(table name)`: stands for the `xmin` of a table that does not record it, and fails. The session marks such a table and plans again, where it can.
pub static UNTRACKED_XMIN: FunctionDef = executor("untracked_xmin", DataType::XID, Volatility::Stable);

/// `(the mark's ID, its writer's ID, table OID, key columns…)`: the `xmin` of a row that stores none, in a table that a writer has marked.
pub static UNRECORDED_XMIN: FunctionDef = executor("unrecorded_xmin", DataType::XID, Volatility::Stable);

/// `(table OID, key columns…)`: true. Restarts a READ COMMITTED statement if the locked row has changed since the snapshot. It is volatile, so that it
/// stays above the lock.
pub static REQUIRE_UNCHANGED: FunctionDef = executor("require_unchanged", DataType::BOOL, Volatility::Volatile);

const fn executor(name: &'static str, returns: DataType, volatility: Volatility) -> FunctionDef {
    FunctionDef { oid: 0, name, args: &[], variadic: true, optional: 0, returns, strict: true, volatility, body: FunctionBody::Executor }
}

/// The error of [`UNTRACKED_XMIN`].
pub fn untracked_xmin(table: &str) -> SqlError {
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("table \"{table}\" does not record xmin at this snapshot"))
        .detail("A table records xmin from the first query that names it. A read in the past cannot start that.")
        .hint("Select xmin from the table in the present first.")
}
