//! The calls that the binder makes of system columns. No catalog has them, so they have no OIDs.

use crate::error::{SqlError, SqlState};
use crate::functions::{FunctionBody, FunctionDef, Volatility};
use crate::types::codec::encode_row;
use crate::types::{DataType, Datum};

/// `()`: the low 32 bits of the transaction's ID.
pub(crate) static CURRENT_XID: FunctionDef = executor("current_xid", DataType::XID, Volatility::Stable);

/// `(table name)`: stands for the `xmin` of a table that does not record it, and fails. The session marks such a table and plans again, where it can.
pub(crate) static UNTRACKED_XMIN: FunctionDef = executor("untracked_xmin", DataType::XID, Volatility::Stable);

/// `(the mark's ID, its writer's ID, table OID, key columns…)`: the `xmin` of a row that stores none, in a table that a writer has marked.
pub(crate) static UNRECORDED_XMIN: FunctionDef = executor("unrecorded_xmin", DataType::XID, Volatility::Stable);

/// `(table OID, key columns…)`: true. Restarts a READ COMMITTED statement if the locked row has changed since the snapshot. It is volatile, so that it
/// stays above the lock.
pub(crate) static REQUIRE_UNCHANGED: FunctionDef = executor("require_unchanged", DataType::BOOL, Volatility::Volatile);

/// `(columns…)`: a checksum of a row's values, which is the last part of its `ctid`. NULLs at the end do not count, so a new column without a
/// default leaves it as it is.
pub(crate) static ROW_CHECKSUM: FunctionDef = FunctionDef {
    strict: false,
    body: FunctionBody::Typed(|_, types, values| Ok(Datum::Int8(checksum(types, values)))),
    ..executor("row_checksum", DataType::INT8, Volatility::Immutable)
};

/// FNV-1a over the stored form, which is the same for a value that is being written and one that was read.
fn checksum(types: &[DataType], values: &[Datum]) -> i64 {
    const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0100_0000_01b3;
    let columns = (1..).zip(types).zip(values).map(|((id, ty), value)| (id, *ty, value));
    let mut bytes = Vec::new();
    encode_row(&columns.filter(|(_, _, value)| !value.is_null()).collect::<Vec<_>>(), &mut bytes);
    bytes.iter().fold(OFFSET_BASIS, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(PRIME)) as i64
}

const fn executor(name: &'static str, returns: DataType, volatility: Volatility) -> FunctionDef {
    FunctionDef { oid: 0, name, args: &[], variadic: true, optional: 0, returns, strict: true, volatility, body: FunctionBody::Executor }
}

/// The error of [`UNTRACKED_XMIN`].
pub fn untracked_xmin(table: &str) -> SqlError {
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("table \"{table}\" does not record xmin at this snapshot"))
        .detail("A table records xmin from the first query that names it. A read in the past cannot start that.")
        .hint("Select xmin from the table in the present first.")
}
