//! The system column `ctid`: a `tid` that holds the row's encoded primary key. The binder calls these functions; they have no names in SQL.

use std::cmp::Ordering;

use super::args::{i4, mismatch};
use super::order::order;
use super::{FunctionBody, FunctionDef, TypedFn, Volatility};
use crate::error::{Result, SqlError, SqlState};
use crate::types::codec::{decode_key, encode_key};
use crate::types::{Array, DataType, Datum, Other};

/// `(key columns…)`: the `ctid` of a row.
pub static CTID: FunctionDef = typed("ctid", DataType::TID, true, |_, types, x| Ok(Other::RowKey(encode(types, x)?.into()).into()));

/// `(ctid, n, a NULL of each key column's type…)`: key column `n` of a `ctid`, or NULL if it holds no such key. Maps an array of them to an array.
pub static KEY_COLUMN: FunctionDef = typed("ctid_key", DataType::ANY, false, |_, types, x| {
    let (at, types) = (i4(&x[1])? as usize, &types[2..]);
    let Datum::Array(ctids) = &x[0] else { return key_column(&x[0], at, types) };
    let elements = ctids.elements.iter().map(|ctid| key_column(ctid, at, types)).collect::<Result<_>>()?;
    Ok(Datum::Array(Array { element: types[at], dims: ctids.dims.clone(), elements }.into()))
});

const fn typed(name: &'static str, returns: DataType, strict: bool, body: TypedFn) -> FunctionDef {
    let (volatility, body) = (Volatility::Immutable, FunctionBody::Typed(body));
    FunctionDef { oid: 0, name, args: &[], variadic: true, optional: 0, returns, strict, volatility, body }
}

fn encode(types: &[DataType], values: &[Datum]) -> Result<Vec<u8>> {
    let mut key = Vec::new();
    types.iter().zip(values).try_for_each(|(ty, value)| encode_key(ty.stored(), value, false, false, &mut key))?;
    Ok(key)
}

/// The values that [`encode`] turns into `key`, if there are any.
fn decode(types: &[DataType], key: &[u8]) -> Option<Vec<Datum>> {
    let (mut values, mut rest) = (Vec::with_capacity(types.len()), key);
    for ty in types {
        let (value, behind) = decode_key(ty.stored(), rest, false).ok()?;
        values.push(value);
        rest = behind;
    }
    (encode(types, &values).ok()? == key).then_some(values)
}

fn key_column(ctid: &Datum, at: usize, types: &[DataType]) -> Result<Datum> {
    match ctid {
        Datum::Null => Ok(Datum::Null),
        Datum::Other(tid) => match &**tid {
            Other::RowKey(key) => Ok(decode(types, key).map_or(Datum::Null, |mut values| values.swap_remove(at))),
            Other::Tid(0, 0) => Ok(Datum::Null),
            _ => Err(no_blocks()),
        },
        other => Err(mismatch("tid", other)),
    }
}

/// The order of two values of type `tid`. `(0,0)` is below every row, as in PostgreSQL.
///
/// # Errors
/// `0A000` for the `ctid` of a row and any other block and offset.
pub(super) fn tid_order(a: &Datum, b: &Datum) -> Result<Ordering> {
    if let (Datum::Other(x), Datum::Other(y)) = (a, b)
        && let (Other::RowKey(_), Other::Tid(block, offset)) | (Other::Tid(block, offset), Other::RowKey(_)) = (&**x, &**y)
        && (*block, *offset) != (0, 0)
    {
        return Err(no_blocks());
    }
    order(a, b)
}

fn no_blocks() -> SqlError {
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "comparing ctid with a block number and an offset is not supported")
        .detail("Rows are not stored in blocks. The ctid of a row is derived from its primary key.")
        .hint("Compare it with a ctid that a query has returned, or use the primary key.")
}
