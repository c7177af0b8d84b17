//! Keys of ranges, enums and records. A leaseholder reads them without a catalog, so the types of their parts stand in them where nothing else tells: the same in every key
//! of an index, and so of no weight in its order.

use std::sync::Arc;

use meridian_storage::encoding::{self, Order};

use super::corrupt;
use super::key::{put, read as read_value};
use crate::error::{Result, SqlError};
use crate::types::range::Bound;
use crate::types::{DataType, Datum, Multirange, Position, Range, Record, other};

pub(super) fn key_is_lossless(ty: DataType) -> bool {
    if ty.is_enum() {
        return true;
    }
    if ty.is_domain() {
        return super::key_is_lossless(ty.base());
    }
    let range = ty.range_of().unwrap_or(ty);
    !ty.is_own() && range.range_subtype().is_some_and(super::key_is_lossless)
}

/// The value with its type in front.
fn put_typed(value: &Datum, order: Order, out: &mut Vec<u8>) -> Result<()> {
    let ty = value.natural_type();
    encoding::put_int(out, i64::from(ty.0), order);
    put(ty, value, order, order.default_nulls(), out)
}

fn read_typed(input: &[u8], order: Order) -> Result<(Datum, &[u8])> {
    let (ty, rest) = encoding::read_int(input, order)?;
    let ty = u32::try_from(ty).map_err(|_| corrupt("a type"))?;
    read_value(DataType(ty), rest, order)
}

/// Ranks of what may stand at an end: nothing below, a value, nothing above.
mod rank {
    pub(crate) const EMPTY: i64 = 0;
    pub(crate) const FROM_BELOW: i64 = 1;
    pub(crate) const VALUE: i64 = 2;
    pub(crate) const TO_ABOVE: i64 = 3;
}

pub(super) fn put_range(range: &Range, order: Order, out: &mut Vec<u8>) -> Result<()> {
    let Some((lower, upper)) = &range.bounds else {
        encoding::put_int(out, rank::EMPTY, order);
        return Ok(());
    };
    for (bound, open, outside) in [(lower, rank::FROM_BELOW, 1), (upper, rank::TO_ABOVE, -1)] {
        match &bound.value {
            None => encoding::put_int(out, open, order),
            Some(value) => {
                encoding::put_int(out, rank::VALUE, order);
                put_typed(value, order, out)?;
                encoding::put_int(out, if bound.inclusive { 0 } else { outside }, order);
            }
        }
    }
    Ok(())
}

fn read_range(ty: DataType, input: &[u8], order: Order) -> Result<(Range, &[u8])> {
    let (first, rest) = encoding::read_int(input, order)?;
    if first == rank::EMPTY {
        return Ok((Range::empty(ty), rest));
    }
    let (lower, rest) = read_end(first, rest, order)?;
    let (second, rest) = encoding::read_int(rest, order)?;
    let (upper, rest) = read_end(second, rest, order)?;
    Ok((Range { ty, bounds: Some((lower, upper)) }, rest))
}

fn read_end(rank: i64, input: &[u8], order: Order) -> Result<(Bound, &[u8])> {
    if rank != rank::VALUE {
        return Ok((Bound::open(), input));
    }
    let (value, rest) = read_typed(input, order)?;
    let (aside, rest) = encoding::read_int(rest, order)?;
    Ok((Bound::new(Some(value), aside == 0), rest))
}

pub(super) fn put_multirange(multirange: &Multirange, order: Order, out: &mut Vec<u8>) -> Result<()> {
    encoding::put_array_start(out, order);
    for range in &multirange.ranges {
        encoding::put_array_element(out, order);
        put_range(range, order, out)?;
    }
    encoding::put_array_end(out, order);
    Ok(())
}

pub(super) fn put_record(fields: &Record, order: Order, out: &mut Vec<u8>) -> Result<()> {
    encoding::put_array_start(out, order);
    for (at, field) in fields.iter().enumerate() {
        encoding::put_array_element(out, order);
        match field {
            Datum::Null => encoding::put_null(out, order.default_nulls()),
            Datum::Text(text) if fields.blank_padded().contains(&at) => put_typed(&Datum::text(text.trim_end_matches(' ')), order, out)?,
            value => put_typed(value, order, out)?,
        }
    }
    encoding::put_array_end(out, order);
    Ok(())
}

/// The elements of what was written as an array.
fn read_all<'a, T>(input: &'a [u8], order: Order, mut one: impl FnMut(&'a [u8]) -> Result<(T, &'a [u8])>) -> Result<(Vec<T>, &'a [u8])> {
    let ((), mut rest) = encoding::read_array_start(input, order)?;
    let mut all = Vec::new();
    loop {
        let (more, after) = encoding::read_array_element(rest, order)?;
        if !more {
            return Ok((all, after));
        }
        let (value, after) = one(after)?;
        all.push(value);
        rest = after;
    }
}

/// Reads a value of a type that `key` does not know, and that is no NULL.
pub(super) fn read(ty: DataType, input: &[u8], order: Order) -> Result<(Datum, &[u8])> {
    if ty.is_enum() {
        let (bytes, rest) = encoding::read_bytes(input, order)?;
        let position = Position::from_bytes(&bytes).ok_or_else(|| corrupt("the position of a label"))?;
        return Ok((Datum::Enum(ty, position), rest));
    }
    if ty.is_domain() {
        return read_value(ty.base(), input, order);
    }
    if ty.is_range() {
        let (range, rest) = read_range(ty, input, order)?;
        return Ok((Datum::Range(Arc::new(range)), rest));
    }
    if let Some(range) = ty.range_of() {
        let (ranges, rest) = read_all(input, order, |input| read_range(range, input, order))?;
        return Ok((Datum::Multirange(Arc::new(Multirange { ty, ranges })), rest));
    }
    if ty.is_composite() || ty == DataType::RECORD {
        let field = |input| match encoding::read_null(input) {
            Some(rest) => Ok((Datum::Null, rest)),
            None => read_typed(input, order),
        };
        let (fields, rest) = read_all(input, order, field)?;
        return Ok((Datum::Record(fields.into()), rest));
    }
    other::read_key(ty, input, order).unwrap_or_else(|| Err(SqlError::unsupported(format!("a key of type {}", ty.name()))))
}
