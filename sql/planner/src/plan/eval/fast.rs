//! Comparisons of integers, floats and dates, and arithmetic of the first two, without a call: by the OID of PostgreSQL's function, on the variants that it takes.

use std::cmp::Ordering;

use crate::error::{Result, SqlError, SqlState};
use crate::types::Datum;

/// What a fast function does.
#[derive(Clone, Copy)]
pub enum Operation {
    /// Compares; the flags say which orderings are true: less, equal, greater.
    Compare(bool, bool, bool),
    /// `+`
    Add,
    /// `-`
    Subtract,
    /// `*`
    Multiply,
    /// `/`
    Divide,
    /// `%`
    Remainder,
}

/// The operation behind a `pg_proc` OID (int2/4/8 and mixed, float8; comparisons of date, timestamp and timestamptz too), if it is one of these.
pub fn operation(oid: u32) -> Option<Operation> {
    Some(match oid {
        63 | 65 | 467 | 158 | 159 | 474 | 852 | 1850 | 1856 | 293 | 1086 | 2052 | 1152 => Operation::Compare(false, true, false),
        145 | 144 | 468 | 164 | 165 | 475 | 853 | 1851 | 1857 | 294 | 1091 | 2053 | 1153 => Operation::Compare(true, false, true),
        64 | 66 | 469 | 160 | 161 | 476 | 854 | 1852 | 1858 | 295 | 1087 | 2054 | 1154 => Operation::Compare(true, false, false),
        148 | 149 | 471 | 166 | 167 | 478 | 856 | 1854 | 1860 | 296 | 1088 | 2055 | 1155 => Operation::Compare(true, true, false),
        146 | 147 | 470 | 162 | 163 | 477 | 855 | 1853 | 1859 | 297 | 1089 | 2057 | 1157 => Operation::Compare(false, false, true),
        151 | 150 | 472 | 168 | 169 | 479 | 857 | 1855 | 1861 | 298 | 1090 | 2056 | 1156 => Operation::Compare(false, true, true),
        177 | 463 | 218 | 176 | 178 | 179 | 841 | 837 | 1278 | 1274 => Operation::Add,
        181 | 464 | 219 | 180 | 182 | 183 | 942 | 838 | 1279 | 1275 => Operation::Subtract,
        141 | 465 | 216 | 152 | 170 | 171 | 943 | 839 | 1280 | 1276 => Operation::Multiply,
        154 | 466 | 217 | 153 | 172 | 173 | 948 | 840 | 1281 | 1277 => Operation::Divide,
        155 | 156 | 945 => Operation::Remainder,
        _ => return None,
    })
}

/// The result, or `None` if the operands are not of the fast variants (or NULL, or a float edge case): then the function itself is called.
#[inline]
pub fn apply(operation: Operation, left: &Datum, right: &Datum) -> Option<Result<Datum>> {
    if let (Some(a), Some(b)) = (integer(left), integer(right)) {
        return match operation {
            Operation::Compare(less, equal, greater) => Some(Ok(Datum::Bool(pick(a.cmp(&b), less, equal, greater)))),
            _ => arithmetic(operation, left, right),
        };
    }
    if let (Datum::Float8(a), Datum::Float8(b)) = (left, right) {
        return match operation {
            // NaN sorts above everything in PostgreSQL: left to the function.
            Operation::Compare(less, equal, greater) => a.partial_cmp(b).map(|o| Ok(Datum::Bool(pick(o, less, equal, greater)))),
            _ => {
                let result = match operation {
                    Operation::Add => a + b,
                    Operation::Subtract => a - b,
                    Operation::Multiply => a * b,
                    _ => a / b,
                };
                // Overflow, underflow and a zero below the line have their own errors.
                (result.is_finite() && result != 0.0).then_some(Ok(Datum::Float8(result)))
            }
        };
    }
    None
}

fn integer(datum: &Datum) -> Option<i64> {
    match datum {
        Datum::Int4(v) => Some(i64::from(*v)),
        Datum::Int8(v) => Some(*v),
        Datum::Int2(v) => Some(i64::from(*v)),
        Datum::Date(v) => Some(i64::from(*v)),
        Datum::Timestamp(v) | Datum::TimestampTz(v) => Some(*v),
        _ => None,
    }
}

fn pick(ordering: Ordering, less: bool, equal: bool, greater: bool) -> bool {
    match ordering {
        Ordering::Less => less,
        Ordering::Equal => equal,
        Ordering::Greater => greater,
    }
}

/// The result has the wider one of both types.
fn arithmetic(operation: Operation, left: &Datum, right: &Datum) -> Option<Result<Datum>> {
    match (left, right) {
        (Datum::Int4(a), Datum::Int4(b)) => Some(within(calculate(operation, i64::from(*a), i64::from(*b))?, "integer").map(Datum::Int4)),
        (Datum::Int2(a), Datum::Int2(b)) => Some(within(calculate(operation, i64::from(*a), i64::from(*b))?, "smallint").map(Datum::Int2)),
        (Datum::Int2(_) | Datum::Int4(_), Datum::Int2(_) | Datum::Int4(_)) => {
            Some(within(calculate(operation, integer(left)?, integer(right)?)?, "integer").map(Datum::Int4))
        }
        (Datum::Int2(_) | Datum::Int4(_) | Datum::Int8(_), Datum::Int2(_) | Datum::Int4(_) | Datum::Int8(_)) => {
            Some(within(calculate(operation, integer(left)?, integer(right)?)?, "bigint").map(Datum::Int8))
        }
        _ => None,
    }
}

/// `None`: a zero below the line. `Some(None)`: out of range.
#[inline]
fn calculate(operation: Operation, a: i64, b: i64) -> Option<Option<i64>> {
    Some(match operation {
        Operation::Add => a.checked_add(b),
        Operation::Subtract => a.checked_sub(b),
        Operation::Multiply => a.checked_mul(b),
        Operation::Divide if b != 0 => a.checked_div(b),
        Operation::Remainder if b != 0 => Some(a.wrapping_rem(b)),
        _ => return None,
    })
}

#[inline]
fn within<T: TryFrom<i64>>(value: Option<i64>, name: &str) -> Result<T> {
    value.and_then(|value| T::try_from(value).ok()).ok_or_else(|| out_of_range(name))
}

fn out_of_range(name: &str) -> SqlError {
    SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, format!("{name} out of range"))
}
