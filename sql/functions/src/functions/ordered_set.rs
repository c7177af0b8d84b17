//! Ordered-set aggregates in two steps: [`COLLECTED`] gathers the values of a group, and a scalar function combines them with the direct
//! arguments. The binder calls these functions; they have no names in SQL.

use std::cmp::Ordering;

use rustc_hash::FxHashSet;

use super::aggregate::{collected_values, percentile_of};
use super::args::{array, i4, record};
use super::{FunctionBody, FunctionDef, TypedFn, Volatility};
use crate::error::Result;
use crate::types::{DataType, Datum, Record, compare_typed};

/// The aggregate that yields its values other than NULL as the elements of an array, also if they are arrays.
pub static COLLECTED: FunctionDef = function("collected", FunctionBody::Aggregate { new: collected_values, partial: &[] });

/// `(fraction, sorted values)`
pub static PERCENTILE_CONT: FunctionDef = typed("percentile_cont", |_, _, x| percentile_of(true, &x[0], array(&x[1])?));
/// `(fraction, sorted values)`
pub static PERCENTILE_DISC: FunctionDef = typed("percentile_disc", |_, _, x| percentile_of(false, &x[0], array(&x[1])?));

/// The hypothetical-set aggregates: `(direct arguments…, the flags of each key…, rows of keys)`.
pub static HYPOTHETICAL: [FunctionDef; 4] = [
    typed("rank", |_, types, x| Ok(Datum::Int8(Position::of(types, x)?.before.len() as i64 + 1))),
    typed("dense_rank", |_, types, x| {
        let distinct: FxHashSet<&Datum> = Position::of(types, x)?.before.into_iter().collect();
        Ok(Datum::Int8(distinct.len() as i64 + 1))
    }),
    typed("percent_rank", |_, types, x| Position::of(types, x).map(|at| Datum::Float8(at.before.len() as f64 / at.rows.max(1) as f64))),
    typed("cume_dist", |_, types, x| {
        Position::of(types, x).map(|at| Datum::Float8((at.before.len() + at.peers + 1) as f64 / (at.rows + 1) as f64))
    }),
];

/// The flag of a descending key.
pub const DESCENDING: i32 = 1;
/// The flag of a key whose NULLs come first.
pub const NULLS_FIRST: i32 = 2;

/// Where the hypothetical row would be among those of its group.
struct Position<'a> {
    before: Vec<&'a Datum>,
    peers: usize,
    rows: usize,
}

impl<'a> Position<'a> {
    fn of(types: &[DataType], x: &'a [Datum]) -> Result<Self> {
        let keys = x.len() / 2;
        let (flags, rows) = (x[keys..2 * keys].iter().map(i4).collect::<Result<Vec<_>>>()?, &array(&x[2 * keys])?.elements);
        let by_key = |row: &Record, at: usize| match row.value_at(at).is_null().cmp(&x[at].is_null()) {
            Ordering::Equal if flags[at] & DESCENDING != 0 => compare_typed(types[at].base(), &x[at], row.value_at(at)),
            Ordering::Equal => compare_typed(types[at].base(), row.value_at(at), &x[at]),
            by_nulls if flags[at] & NULLS_FIRST != 0 => by_nulls.reverse(),
            by_nulls => by_nulls,
        };
        let mut position = Position { before: Vec::new(), peers: 0, rows: rows.len() };
        for row in rows {
            let fields = record(row)?;
            match (0..keys).map(|at| by_key(fields, at)).find(|order| order.is_ne()) {
                Some(Ordering::Less) => position.before.push(row),
                Some(_) => {}
                None => position.peers += 1,
            }
        }
        Ok(position)
    }
}

const fn typed(name: &'static str, body: TypedFn) -> FunctionDef {
    function(name, FunctionBody::Typed(body))
}

const fn function(name: &'static str, body: FunctionBody) -> FunctionDef {
    let (args, returns, volatility) = (&[DataType::ANY], DataType::ANY, Volatility::Immutable);
    FunctionDef { oid: 0, name, args, variadic: true, optional: 0, returns, strict: false, volatility, body }
}
