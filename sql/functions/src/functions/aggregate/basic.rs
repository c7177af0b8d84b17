//! `count`, `min`, `max`, boolean and bit aggregates.

use super::agg;
use crate::error::Result;
use crate::functions::args::{Entry, boolean, i8};
use crate::functions::{Accumulator, Takes};
use crate::types::other::bits::Join;
use crate::types::{DataType, Datum, compare_typed};

#[derive(Default)]
struct Count(i64);

impl Accumulator for Count {
    #[inline]
    fn update(&mut self, args: &[Datum]) -> Result<()> {
        if !matches!(args.first(), Some(Datum::Null)) {
            self.0 += 1;
        }
        Ok(())
    }
    fn partial(&self) -> Result<Vec<Datum>> {
        Ok(vec![Datum::Int8(self.0)])
    }
    fn merge(&mut self, partial: &[Datum]) -> Result<()> {
        self.0 += i8(&partial[0])?;
        Ok(())
    }
    fn finish(&self) -> Result<Datum> {
        Ok(Datum::Int8(self.0))
    }
    fn is_associative(&self) -> bool {
        true
    }
    fn size(&self) -> usize {
        16
    }
    fn takes(&self) -> Takes {
        Takes::Count
    }
    fn add_sum(&mut self, count: i64, _: i128, _: u32) -> Result<()> {
        self.0 += count;
        Ok(())
    }
}

/// `min` and `max` of any ordered type.
struct Extreme {
    best: Datum,
    want: std::cmp::Ordering,
    /// Of `character`: trailing blanks do not count, and the first of equal values stays. Of other types the last one does, as in PostgreSQL.
    blank_padded: bool,
}

impl Accumulator for Extreme {
    fn update(&mut self, args: &[Datum]) -> Result<()> {
        let value = &args[0];
        let is_better = || match self.blank_padded {
            true => compare_typed(DataType::BPCHAR, value, &self.best) == self.want,
            false => value.compare(&self.best) != self.want.reverse(),
        };
        if !value.is_null() && (self.best.is_null() || is_better()) {
            self.best = value.clone();
        }
        Ok(())
    }
    fn partial(&self) -> Result<Vec<Datum>> {
        Ok(vec![self.best.clone()])
    }
    fn merge(&mut self, partial: &[Datum]) -> Result<()> {
        self.update(partial)
    }
    fn finish(&self) -> Result<Datum> {
        Ok(self.best.clone())
    }
    fn is_associative(&self) -> bool {
        true
    }
    fn size(&self) -> usize {
        64
    }
    fn keeps(&self) -> Option<std::cmp::Ordering> {
        (!self.blank_padded).then_some(self.want)
    }
}

/// `min` and `max` of rows. Unlike the values of other types, two rows can be incomparable.
struct ExtremeRow {
    best: Datum,
    want: std::cmp::Ordering,
}

impl Accumulator for ExtremeRow {
    fn update(&mut self, args: &[Datum]) -> Result<()> {
        let value = &args[0];
        if !value.is_null() && (self.best.is_null() || ordered_rows(value, &self.best)? != self.want.reverse()) {
            self.best = value.clone();
        }
        Ok(())
    }
    fn partial(&self) -> Result<Vec<Datum>> {
        Ok(vec![self.best.clone()])
    }
    fn merge(&mut self, partial: &[Datum]) -> Result<()> {
        self.update(partial)
    }
    fn finish(&self) -> Result<Datum> {
        Ok(self.best.clone())
    }
    fn is_associative(&self) -> bool {
        true
    }
    fn size(&self) -> usize {
        self.best.size()
    }
}

/// Compares two rows. The fields up to the first that differs must have an order.
fn ordered_rows(a: &Datum, b: &Datum) -> Result<std::cmp::Ordering> {
    if let (Datum::Record(a), Datum::Record(b)) = (a, b) {
        let equal = a.iter().zip(b.iter()).take_while(|(x, y)| x == y).count();
        (0..a.len().min(equal + 1)).try_for_each(|at| crate::functions::order::require_order(a.type_at(at)))?;
    }
    crate::functions::records::record_order(a, b)
}

/// One value combined with each next by a function: `bool_and`, `bit_or`, ….
struct Fold {
    value: Datum,
    combine: fn(&Datum, &Datum) -> Result<Datum>,
}

impl Accumulator for Fold {
    fn update(&mut self, args: &[Datum]) -> Result<()> {
        if matches!(args[0], Datum::Null) {
            return Ok(());
        }
        self.value = if matches!(self.value, Datum::Null) { args[0].clone() } else { (self.combine)(&self.value, &args[0])? };
        Ok(())
    }
    fn partial(&self) -> Result<Vec<Datum>> {
        Ok(vec![self.value.clone()])
    }
    fn merge(&mut self, partial: &[Datum]) -> Result<()> {
        self.update(partial)
    }
    fn finish(&self) -> Result<Datum> {
        Ok(self.value.clone())
    }
    fn is_associative(&self) -> bool {
        true
    }
    fn size(&self) -> usize {
        40
    }
}

fn count(_: &[DataType]) -> Box<dyn Accumulator> {
    Box::<Count>::default()
}
fn max(types: &[DataType]) -> Box<dyn Accumulator> {
    Box::new(Extreme {
        best: Datum::Null,
        want: std::cmp::Ordering::Greater,
        blank_padded: types.first().is_some_and(|ty| ty.base() == DataType::BPCHAR),
    })
}
fn min(types: &[DataType]) -> Box<dyn Accumulator> {
    Box::new(Extreme {
        best: Datum::Null,
        want: std::cmp::Ordering::Less,
        blank_padded: types.first().is_some_and(|ty| ty.base() == DataType::BPCHAR),
    })
}
fn any_value(_: &[DataType]) -> Box<dyn Accumulator> {
    Box::new(Fold { value: Datum::Null, combine: |first, _| Ok(first.clone()) })
}

fn bool_and(_: &[DataType]) -> Box<dyn Accumulator> {
    Box::new(Fold { value: Datum::Null, combine: |a, b| Ok(Datum::Bool(boolean(a)? && boolean(b)?)) })
}
fn bool_or(_: &[DataType]) -> Box<dyn Accumulator> {
    Box::new(Fold { value: Datum::Null, combine: |a, b| Ok(Datum::Bool(boolean(a)? || boolean(b)?)) })
}

/// Applies a bit operation in the width of its operands.
fn bits(a: &Datum, b: &Datum, op: fn(i64, i64) -> i64) -> Result<Datum> {
    let v = op(i8(a)?, i8(b)?);
    // Sign extension commutes with and, or, xor: the truncation is exact.
    Ok(match a {
        Datum::Int2(_) => Datum::Int2(v as i16),
        Datum::Int4(_) => Datum::Int4(v as i32),
        _ => Datum::Int8(v),
    })
}
/// Bits of an integer or a bit string.
fn join(a: &Datum, b: &Datum, op: fn(i64, i64) -> i64, how: Join) -> Result<Datum> {
    if let Datum::Other(_) = a { crate::functions::bits::combine(a, b, how) } else { bits(a, b, op) }
}
fn bit_and(_: &[DataType]) -> Box<dyn Accumulator> {
    Box::new(Fold { value: Datum::Null, combine: |a, b| join(a, b, |x, y| x & y, Join::And) })
}
fn bit_or(_: &[DataType]) -> Box<dyn Accumulator> {
    Box::new(Fold { value: Datum::Null, combine: |a, b| join(a, b, |x, y| x | y, Join::Or) })
}
fn bit_xor(_: &[DataType]) -> Box<dyn Accumulator> {
    Box::new(Fold { value: Datum::Null, combine: |a, b| join(a, b, |x, y| x ^ y, Join::Xor) })
}

fn sum_money(_: &[DataType]) -> Box<dyn Accumulator> {
    Box::new(Fold { value: Datum::Null, combine: crate::functions::money::sum })
}

macro_rules! extremes {
    ($($t:literal = $ty:ident),*) => { &[$(
        agg(concat!("max(", $t, ")"), max, &[DataType::$ty]),
        agg(concat!("min(", $t, ")"), min, &[DataType::$ty]),
    )*] };
}

pub(super) const EXTREMES: &[Entry] = extremes!(
    "int8" = INT8,
    "int4" = INT4,
    "int2" = INT2,
    "oid" = OID,
    "float4" = FLOAT4,
    "float8" = FLOAT8,
    "date" = DATE,
    "time" = TIME,
    "timetz" = TIMETZ,
    "timestamp" = TIMESTAMP,
    "timestamptz" = TIMESTAMPTZ,
    "interval" = INTERVAL,
    "text" = TEXT,
    "numeric" = NUMERIC,
    "bpchar" = BPCHAR,
    "anyarray" = ANYARRAY,
    "inet" = INET,
    "money" = MONEY,
    "pg_lsn" = PG_LSN,
    "xid8" = XID8,
    "tid" = TID,
    "citext" = CITEXT,
    "anyenum" = ANYENUM,
    "bytea" = BYTEA
);

pub(super) const ENTRIES: &[Entry] = &[
    agg("any_value(anyelement)", any_value, &[]),
    agg("max(record)", |_| Box::new(ExtremeRow { best: Datum::Null, want: std::cmp::Ordering::Greater }), &[]),
    agg("min(record)", |_| Box::new(ExtremeRow { best: Datum::Null, want: std::cmp::Ordering::Less }), &[]),
    agg("count()", count, &[DataType::INT8]),
    agg("count(any)", count, &[DataType::INT8]),
    agg("bool_and(bool)", bool_and, &[DataType::BOOL]),
    agg("every(bool)", bool_and, &[DataType::BOOL]),
    agg("bool_or(bool)", bool_or, &[DataType::BOOL]),
    agg("bit_and(int2)", bit_and, &[DataType::INT2]),
    agg("bit_and(int4)", bit_and, &[DataType::INT4]),
    agg("bit_and(int8)", bit_and, &[DataType::INT8]),
    agg("bit_and(bit)", bit_and, &[DataType::BIT]),
    agg("bit_or(bit)", bit_or, &[DataType::BIT]),
    agg("bit_xor(bit)", bit_xor, &[DataType::BIT]),
    agg("sum(money)", sum_money, &[DataType::MONEY]),
    agg("bit_or(int2)", bit_or, &[DataType::INT2]),
    agg("bit_or(int4)", bit_or, &[DataType::INT4]),
    agg("bit_or(int8)", bit_or, &[DataType::INT8]),
    agg("bit_xor(int2)", bit_xor, &[DataType::INT2]),
    agg("bit_xor(int4)", bit_xor, &[DataType::INT4]),
    agg("bit_xor(int8)", bit_xor, &[DataType::INT8]),
];
