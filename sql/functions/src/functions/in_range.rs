//! `in_range(value, base, offset, subtracts, is_less)`: the test behind `RANGE` frames with an offset.
//!
//! It compares `value` with `base + offset`, or with `base - offset`: by `<=` if `is_less`, and else by `>=`.

use std::cmp::Ordering;

use super::args::{Entry, boolean, date, f8, i8, interval, mismatch, numeric, s, time, timestamp, timetz};
use super::compare::float_order;
use super::order::order;
use crate::error::{Result, SqlError, SqlState};
use crate::types::context::EvalContext;
use crate::types::datetime as dt;
use crate::types::{Datum, Interval};

fn require_size(is_valid: bool) -> Result<()> {
    let invalid = || SqlError::new(SqlState::of("22013"), "invalid preceding or following size in window function");
    is_valid.then_some(()).ok_or_else(invalid)
}

fn signed(offset: &Datum, subtracts: bool) -> Result<Interval> {
    let offset = interval(offset)?;
    require_size(offset.span() >= 0)?;
    if subtracts { dt::interval_neg(offset) } else { Ok(*offset) }
}

/// Times ignore the days and months of an offset, and do not wrap around midnight.
fn shifted_time(base: i64, offset: &Datum, subtracts: bool) -> Result<i64> {
    let micros = interval(offset)?.micros;
    require_size(micros >= 0)?;
    Ok(if subtracts { base.saturating_sub(micros) } else { base.saturating_add(micros) })
}

/// How the value compares with the bound. An infinite offset from the opposite infinity includes every number, which counts as equal.
fn position(cx: &EvalContext<'_>, [value, base, offset]: [&Datum; 3], subtracts: bool) -> Result<Ordering> {
    Ok(match value {
        Datum::Int2(_) | Datum::Int4(_) | Datum::Int8(_) => {
            let (base, offset) = (i128::from(i8(base)?), i128::from(i8(offset)?));
            require_size(offset >= 0)?;
            i128::from(i8(value)?).cmp(&if subtracts { base - offset } else { base + offset })
        }
        Datum::Float4(_) | Datum::Float8(_) => {
            let (value, base, offset) = (f8(value)?, f8(base)?, f8(offset)?);
            require_size(offset >= 0.0)?;
            let bound = if subtracts { base - offset } else { base + offset };
            match (value.is_nan() || base.is_nan(), bound.is_nan()) {
                (true, _) => float_order(value, base),
                (false, true) => Ordering::Equal,
                (false, false) => float_order(value, bound),
            }
        }
        Datum::Numeric(value) => {
            let (base, offset) = (numeric(base)?, numeric(offset)?);
            require_size(!offset.is_nan() && offset.signum() >= 0)?;
            let bound = if subtracts { base.sub(offset)? } else { base.add(offset)? };
            match (value.is_nan() || base.is_nan(), bound.is_nan()) {
                (true, _) => value.cmp(base),
                (false, true) => Ordering::Equal,
                (false, false) => (**value).cmp(&bound),
            }
        }
        Datum::Date(day) => {
            dt::date_to_timestamp(*day)?.cmp(&dt::timestamp_add(dt::date_to_timestamp(date(base)?)?, &signed(offset, subtracts)?)?)
        }
        Datum::Timestamp(at) => at.cmp(&dt::timestamp_add(timestamp(base)?, &signed(offset, subtracts)?)?),
        Datum::TimestampTz(at) => at.cmp(&dt::timestamptz_add(timestamp(base)?, &signed(offset, subtracts)?, &cx.session.timezone)?),
        Datum::Interval(_) => order(value, &Datum::Interval(dt::interval_add(interval(base)?, &signed(offset, subtracts)?)?))?,
        Datum::Time(at) => at.cmp(&shifted_time(time(base)?, offset, subtracts)?),
        Datum::TimeTz(..) => {
            let (at, zone) = timetz(base)?;
            order(value, &Datum::TimeTz(shifted_time(at, offset, subtracts)?, zone))?
        }
        other => return Err(mismatch("a number or a time", other)),
    })
}

pub(super) const ENTRIES: &[Entry] = &[s("in_range", |cx, x| {
    let position = position(cx, [&x[0], &x[1], &x[2]], boolean(&x[3])?)?;
    Ok(Datum::Bool(if boolean(&x[4])? { position.is_le() } else { position.is_ge() }))
})];
