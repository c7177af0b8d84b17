//! The system column `ctid`: a `tid` that holds the row's encoded primary key. The binder calls these functions; they have no names in SQL.

use std::cmp::Ordering;

use super::args::{Entry, i4, mismatch, s};
use super::compare::three_way;
use super::order::order;
use super::{FunctionBody, FunctionDef, TypedFn, Volatility};
use crate::error::{Result, SqlError, SqlState};
use crate::types::codec::{decode_key, encode_key};
use crate::types::{Array, DataType, Datum, Other, ctid_handles};

/// The most rows in a block of PostgreSQL.
const ROWS_PER_BLOCK: u16 = 291;

/// `(key columns…)`: the `ctid` of a row.
pub static CTID: FunctionDef = typed("ctid", DataType::TID, true, |_, types, x| Ok(Other::RowKey(encode(types, x)?.into()).into()));

/// `(ctid, n, a NULL of each key column's type…)`: key column `n` of a `ctid`, or NULL if it holds no such key. Maps an array of them to an array.
pub static KEY_COLUMN: FunctionDef = typed("ctid_key", DataType::ANY, false, |_, types, x| {
    let (at, types) = (i4(&x[1])? as usize, &types[2..]);
    let Datum::Array(ctids) = &x[0] else { return key_column(&x[0], at, types) };
    let elements = ctids.elements.iter().map(|ctid| key_column(ctid, at, types)).collect::<Result<_>>()?;
    Ok(Datum::Array(Array { element: types[at], dims: ctids.dims.clone(), elements }.into()))
});

/// `(tid)`: whether it is a block and an offset, and not the `ctid` of a row.
pub static IS_POSITION: FunctionDef = typed("tid_is_position", DataType::BOOL, true, |_, _, x| {
    Ok(Datum::Bool(matches!(&x[0], Datum::Other(tid) if matches!(**tid, Other::Tid(..)))))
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

/// The `ctid` of a row on one side, and a block and an offset on the other. The last field says whether the row is on the left.
fn row_and_position(a: &Datum, b: &Datum) -> Option<(u32, u16, bool)> {
    let (Datum::Other(a), Datum::Other(b)) = (a, b) else { return None };
    match (&**a, &**b) {
        (Other::RowKey(_), Other::Tid(block, offset)) => Some((*block, *offset, true)),
        (Other::Tid(block, offset), Other::RowKey(_)) => Some((*block, *offset, false)),
        _ => None,
    }
}

/// # Errors
/// `0A000` for the `ctid` of a row and any block and offset but `(0,0)`.
fn are_equal(a: &Datum, b: &Datum) -> Result<bool> {
    match row_and_position(a, b) {
        Some((0, 0, _)) | None => Ok(order(a, b)?.is_eq()),
        Some(_) => Err(no_blocks()),
    }
}

/// The order of two values of type `tid`. All rows count as lying in block 0, so ranges that cover all blocks have each row once.
///
/// # Errors
/// `0A000` for the `ctid` of a row and a position that would divide the rows of that block, or that is a handle of another transaction.
fn tid_order(a: &Datum, b: &Datum) -> Result<Ordering> {
    let Some((block, offset, is_row_left)) = row_and_position(a, b) else { return order(a, b) };
    let of_row = match (block, offset) {
        (0, 0 | 1) => Ordering::Greater,
        (0, ..ROWS_PER_BLOCK) => return Err(no_blocks()),
        _ if ctid_handles::is_handle(block, offset) => return Err(no_blocks()),
        _ => Ordering::Less,
    };
    Ok(if is_row_left { of_row } else { of_row.reverse() })
}

pub(super) const ENTRIES: &[Entry] = &[
    s("tideq", |_, x| Ok(Datum::Bool(are_equal(&x[0], &x[1])?))),
    s("tidne", |_, x| Ok(Datum::Bool(!are_equal(&x[0], &x[1])?))),
    s("tidlt", |_, x| Ok(Datum::Bool(tid_order(&x[0], &x[1])?.is_lt()))),
    s("tidle", |_, x| Ok(Datum::Bool(tid_order(&x[0], &x[1])?.is_le()))),
    s("tidgt", |_, x| Ok(Datum::Bool(tid_order(&x[0], &x[1])?.is_gt()))),
    s("tidge", |_, x| Ok(Datum::Bool(tid_order(&x[0], &x[1])?.is_ge()))),
    s("bttidcmp", |_, x| Ok(three_way(tid_order(&x[0], &x[1])?))),
];

fn no_blocks() -> SqlError {
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "comparing ctid with a block number and an offset is not supported")
        .detail("Rows are not stored in blocks. The ctid of a row is derived from its primary key.")
        .hint("Compare it with a ctid that a query has returned, or use the primary key.")
}
