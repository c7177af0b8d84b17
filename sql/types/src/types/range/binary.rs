//! Binary wire forms: flags, then each end that there is with its length; multiranges as a count and their ranges with their lengths.

use super::{Bound, Multirange, Range};
use crate::error::{Result, SqlError, SqlState};
use crate::types::binary_io::{Cursor, parse_binary, short, write_sized};
use crate::types::{DataType, NO_TYPMOD};

const EMPTY: u8 = 0x01;
const LOWER_INCLUSIVE: u8 = 0x02;
const UPPER_INCLUSIVE: u8 = 0x04;
const LOWER_OPEN: u8 = 0x08;
const UPPER_OPEN: u8 = 0x10;

/// Appends a range.
pub(crate) fn write_range(range: &Range, out: &mut Vec<u8>) {
    let Some((lower, upper)) = &range.bounds else { return out.push(EMPTY) };
    let flag = |set: bool, flag: u8| if set { flag } else { 0 };
    out.push(
        flag(lower.inclusive, LOWER_INCLUSIVE)
            | flag(upper.inclusive, UPPER_INCLUSIVE)
            | flag(lower.value.is_none(), LOWER_OPEN)
            | flag(upper.value.is_none(), UPPER_OPEN),
    );
    for value in [lower, upper].into_iter().filter_map(|bound| bound.value.as_ref()) {
        write_sized(value, range.ty.range_subtype().unwrap_or_else(|| value.natural_type()), out);
    }
}

/// Reads a range, which is all that the cursor has.
pub(crate) fn read_range(ty: DataType, c: &mut Cursor<'_>) -> Result<Range> {
    let subtype = ty.range_subtype().ok_or_else(|| SqlError::internal(format!("type {} is no range", ty.0)))?;
    let [flags] = c.array::<1>()?;
    if flags & EMPTY != 0 {
        return Ok(Range::empty(ty));
    }
    let mut bound = |open: u8, inclusive: u8| -> Result<Bound> {
        if flags & open != 0 {
            return Ok(Bound::open());
        }
        let length = usize::try_from(c.i32()?).map_err(|_| short())?;
        Ok(Bound::new(Some(parse_binary(subtype, NO_TYPMOD, c.take(length)?)?), flags & inclusive != 0))
    };
    let (lower, upper) = (bound(LOWER_OPEN, LOWER_INCLUSIVE)?, bound(UPPER_OPEN, UPPER_INCLUSIVE)?);
    Range::new(ty, lower, upper)
}

/// Appends a multirange.
pub(crate) fn write_multirange(multirange: &Multirange, out: &mut Vec<u8>) {
    out.extend_from_slice(&(multirange.ranges.len() as i32).to_be_bytes());
    for range in &multirange.ranges {
        let at = out.len();
        out.extend_from_slice(&[0; 4]);
        write_range(range, out);
        let length = (out.len() - at - 4) as i32;
        out[at..at + 4].copy_from_slice(&length.to_be_bytes());
    }
}

/// Reads a multirange.
pub(crate) fn read_multirange(ty: DataType, c: &mut Cursor<'_>) -> Result<Multirange> {
    let range = ty.range_of().ok_or_else(|| SqlError::internal(format!("type {} is no multirange", ty.0)))?;
    // Each range takes five bytes at least: a huge count with a short body must not allocate.
    let count = usize::try_from(c.i32()?).ok().filter(|n| *n <= c.0.len() / 5).ok_or_else(short)?;
    let mut ranges = Vec::with_capacity(count);
    for _ in 0..count {
        let length = usize::try_from(c.i32()?).map_err(|_| short())?;
        let mut inner = Cursor(c.take(length)?);
        ranges.push(read_range(range, &mut inner)?);
        if !inner.0.is_empty() {
            return Err(SqlError::new(SqlState::INVALID_BINARY_REPRESENTATION, "incorrect binary data format"));
        }
    }
    Multirange::new(ty, ranges)
}
