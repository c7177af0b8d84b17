//! Dates, times and intervals: thin bodies over [`crate::types::datetime`], which owns calendar, zones and arithmetic.

use std::cmp::Ordering;

use super::EvalContext;
use super::args::{Entry, date, f8, i4, interval, s, text, time, timestamp, timetz};
use super::compare::{six, three_way};
use super::order::order;
use crate::error::{Result, SqlError, SqlState};
use crate::types::datetime::{self as dt, Source, Zone};
use crate::types::release::Release;
use crate::types::{Datum, Interval, Numeric};

/// A zone by name, or `22023`.
fn zone(name: &str) -> Result<Zone> {
    dt::find_zone(name).ok_or_else(|| SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("time zone \"{name}\" not recognized")))
}

/// A zone as a call names it: an abbreviation is an offset, also where the database has a zone of that name.
fn written(name: &str) -> &str {
    match name.to_ascii_uppercase().as_str() {
        "EST" => "<EST>+05",
        "MST" => "<MST>+07",
        "HST" => "<HST>+10",
        "CET" => "<CET>-01",
        "MET" => "<MET>-01",
        "EET" => "<EET>-02",
        "WET" => "<WET>+00",
        _ => name,
    }
}

/// The zone that a call names in a session. At release 18 the abbreviations of the session's zone come first.
fn zone_in(ctx: &EvalContext<'_>, name: &str) -> Result<Zone> {
    own_abbreviation(ctx, name).map_or_else(|| zone(written(name)), Ok)
}

fn own_abbreviation(ctx: &EvalContext<'_>, name: &str) -> Option<Zone> {
    let is_word = name.bytes().all(|byte| byte.is_ascii_alphabetic());
    let applies = is_word && ctx.session.release() >= crate::types::release::Release::Pg18;
    applies.then(|| dt::abbreviation_in(&ctx.session.timezone, &name.to_ascii_lowercase())).flatten()
}

/// `timestamp AT TIME ZONE name` in a session.
pub(super) fn instant_at_zone(ctx: &mut EvalContext<'_>, x: &[Datum]) -> Result<Datum> {
    let t = timestamp(&x[1])?;
    Ok(Datum::TimestampTz(if dt::is_finite(t) { dt::local_to_utc(t, &zone_in(ctx, text(&x[0])?)?)? } else { t }))
}

/// `timestamptz AT TIME ZONE name` in a session.
pub(super) fn local_at_zone(ctx: &mut EvalContext<'_>, x: &[Datum]) -> Result<Datum> {
    let t = timestamp(&x[1])?;
    Ok(Datum::Timestamp(if dt::is_finite(t) { dt::utc_to_local(t, &zone_in(ctx, text(&x[0])?)?)? } else { t }))
}

/// `date_trunc(unit, timestamptz, name)` in a session.
pub(super) fn truncated_at_zone(ctx: &mut EvalContext<'_>, x: &[Datum]) -> Result<Datum> {
    dt::date_trunc_tz(text(&x[0])?, timestamp(&x[1])?, &zone_in(ctx, text(&x[2])?)?).map(Datum::TimestampTz)
}

/// [`written`], or `22023`.
pub(super) fn known_zone(name: &str) -> Result<&str> {
    zone(name).map(|_| written(name))
}

fn session_zone(ctx: &EvalContext<'_>) -> Result<Zone> {
    zone(&ctx.session.timezone)
}

fn span(i: Interval) -> Datum {
    Datum::Interval(i)
}

fn local_now(ctx: &EvalContext<'_>) -> Result<i64> {
    dt::timestamptz_to_timestamp(ctx.transaction_micros, &ctx.session.timezone)
}

/// What is later, or earlier, than all moments that a timestamp can be, and yet not infinite.
fn beyond(positive: bool) -> i64 {
    if positive { i64::MAX - 1 } else { i64::MIN + 1 }
}

/// Midnight of a day, for comparing: there are later days than the last that timestamps know.
fn midnight(day: i32) -> i64 {
    dt::date_to_timestamp(day).unwrap_or_else(|_| beyond(day > 0))
}

/// A value as a UTC instant, for comparing across types; the session's zone decides.
fn instant(ctx: &EvalContext<'_>, d: &Datum) -> Result<i64> {
    let local = match d {
        Datum::TimestampTz(t) => return Ok(*t),
        Datum::Date(v) => midnight(*v),
        other => timestamp(other)?,
    };
    if !dt::is_finite(local) || local == beyond(local > 0) {
        return Ok(local);
    }
    Ok(dt::timestamp_to_timestamptz(local, &ctx.session.timezone).unwrap_or_else(|_| beyond(local > 0)))
}

fn day_order(x: &[Datum]) -> Result<Ordering> {
    let micros = |d: &Datum| match d {
        Datum::Date(v) => Ok(midnight(*v)),
        other => timestamp(other),
    };
    Ok(micros(&x[0])?.cmp(&micros(&x[1])?))
}

fn negative(i: &Interval) -> Result<Interval> {
    dt::interval_neg(i)
}

/// `time + interval`
fn time_plus(t: i64, step: &Datum) -> Result<i64> {
    finite_step(step, "cannot add infinite interval to time").map(|step| dt::time_add(t, step))
}

/// `time - interval`
fn time_minus(t: i64, step: &Datum) -> Result<i64> {
    let micros = finite_step(step, "cannot subtract infinite interval from time")?.micros % dt::MICROS_PER_DAY;
    Ok(dt::time_add(t, &Interval { months: 0, days: 0, micros: -micros }))
}

fn finite_step<'a>(step: &'a Datum, message: &str) -> Result<&'a Interval> {
    Some(interval(step)?).filter(|step| step.is_finite()).ok_or_else(|| SqlError::new(SqlState::DATETIME_FIELD_OVERFLOW, message))
}

/// The interval between two timestamps, by `finite` unless the session's release gives it an infinite value.
fn between(ctx: &EvalContext<'_>, a: i64, b: i64, finite: fn(i64, i64) -> Result<Interval>) -> Result<Datum> {
    dt::infinite_difference(a, b).filter(|_| ctx.session.release() >= Release::Pg18).unwrap_or_else(|| finite(a, b)).map(span)
}

/// `interval * float8`. Release 15 refuses an infinite product of a finite interval.
fn product(ctx: &EvalContext<'_>, given: &Datum, factor: &Datum) -> Result<Datum> {
    let (given, factor) = (interval(given)?, f8(factor)?);
    if factor.is_infinite() && given.is_finite() && ctx.session.release() < Release::Pg18 {
        return Err(SqlError::new(SqlState::DATETIME_FIELD_OVERFLOW, "interval out of range"));
    }
    dt::interval_mul(given, factor).map(span)
}

macro_rules! mixed {
    ($($eq:literal $ne:literal $lt:literal $le:literal $gt:literal $ge:literal;)*) => { &[$(
        s($eq, |c, x| Ok(Datum::Bool(instant(c, &x[0])? == instant(c, &x[1])?))),
        s($ne, |c, x| Ok(Datum::Bool(instant(c, &x[0])? != instant(c, &x[1])?))),
        s($lt, |c, x| Ok(Datum::Bool(instant(c, &x[0])? < instant(c, &x[1])?))),
        s($le, |c, x| Ok(Datum::Bool(instant(c, &x[0])? <= instant(c, &x[1])?))),
        s($gt, |c, x| Ok(Datum::Bool(instant(c, &x[0])? > instant(c, &x[1])?))),
        s($ge, |c, x| Ok(Datum::Bool(instant(c, &x[0])? >= instant(c, &x[1])?))),
    )*] };
}

/// Comparisons between a zoned and a local type.
pub(super) const MIXED: &[Entry] = mixed! {
    "date_eq_timestamptz" "date_ne_timestamptz" "date_lt_timestamptz" "date_le_timestamptz" "date_gt_timestamptz" "date_ge_timestamptz";
    "timestamptz_eq_date" "timestamptz_ne_date" "timestamptz_lt_date" "timestamptz_le_date" "timestamptz_gt_date" "timestamptz_ge_date";
    "timestamp_eq_timestamptz" "timestamp_ne_timestamptz" "timestamp_lt_timestamptz" "timestamp_le_timestamptz" "timestamp_gt_timestamptz" "timestamp_ge_timestamptz";
    "timestamptz_eq_timestamp" "timestamptz_ne_timestamp" "timestamptz_lt_timestamp" "timestamptz_le_timestamp" "timestamptz_gt_timestamp" "timestamptz_ge_timestamp";
};

/// Comparisons that need no zone.
pub(super) const COMPARISON: &[Entry] = six! {
    "interval_eq" "interval_ne" "interval_lt" "interval_le" "interval_gt" "interval_ge": |x| order(&x[0], &x[1])?;
    "timetz_eq" "timetz_ne" "timetz_lt" "timetz_le" "timetz_gt" "timetz_ge": |x| order(&x[0], &x[1])?;
    "date_eq_timestamp" "date_ne_timestamp" "date_lt_timestamp" "date_le_timestamp" "date_gt_timestamp" "date_ge_timestamp": |x| day_order(x)?;
    "timestamp_eq_date" "timestamp_ne_date" "timestamp_lt_date" "timestamp_le_date" "timestamp_gt_date" "timestamp_ge_date": |x| day_order(x)?;
};

pub(super) const THREE_WAYS: &[Entry] = &[
    s("date_cmp_timestamp", |_, x| Ok(Datum::Int4(day_order(x)? as i32))),
    s("timestamp_cmp_date", |_, x| Ok(Datum::Int4(day_order(x)? as i32))),
    s("compare_instants", |c, x| Ok(Datum::Int4(instant(c, &x[0])?.cmp(&instant(c, &x[1])?) as i32))),
];

/// `overlaps` on values already brought to `(start, end, start, end)`; NULL bounds follow the standard.
fn overlaps(x: [Datum; 4]) -> Result<Datum> {
    let [s1, e1, s2, e2] = x;
    let arrange = |s: Datum, e: Datum| -> Result<Option<(Datum, Option<Datum>)>> {
        Ok(match (s, e) {
            (Datum::Null, Datum::Null) => None,
            (Datum::Null, e) => Some((e, None)),
            (s, Datum::Null) => Some((s, None)),
            (s, e) => Some(if order(&s, &e)?.is_gt() { (e, Some(s)) } else { (s, Some(e)) }),
        })
    };
    let (Some((s1, e1)), Some((s2, e2))) = (arrange(s1, e1)?, arrange(s2, e2)?) else { return Ok(Datum::Null) };
    let (later, earlier_end, own_end) = match order(&s1, &s2)? {
        Ordering::Greater => (s1, e2, e1),
        Ordering::Less => (s2, e1, e2),
        Ordering::Equal => return Ok(if e1.is_none() || e2.is_none() { Datum::Null } else { Datum::Bool(true) }),
    };
    let Some(end) = earlier_end else { return Ok(Datum::Null) };
    if order(&later, &end)?.is_lt() {
        return Ok(Datum::Bool(true));
    }
    Ok(if own_end.is_none() { Datum::Null } else { Datum::Bool(false) })
}

/// `start + interval` in the type of `start`.
fn end_of(ctx: &EvalContext<'_>, start: &Datum, length: &Datum) -> Result<Datum> {
    Ok(match (start, length) {
        (Datum::Null, _) | (_, Datum::Null) => Datum::Null,
        (Datum::TimestampTz(t), l) => Datum::TimestampTz(dt::timestamptz_add(*t, interval(l)?, &ctx.session.timezone)?),
        (Datum::Timestamp(t), l) => Datum::Timestamp(dt::timestamp_add(*t, interval(l)?)?),
        (t, l) => Datum::Time(time_plus(time(t)?, l)?),
    })
}

fn overlaps_ends(ctx: &EvalContext<'_>, x: &[Datum], first: bool, second: bool) -> Result<Datum> {
    let e1 = if first { end_of(ctx, &x[0], &x[1])? } else { x[1].clone() };
    let e2 = if second { end_of(ctx, &x[2], &x[3])? } else { x[3].clone() };
    overlaps([x[0].clone(), e1, x[2].clone(), e2])
}

fn numeric(n: Option<Numeric>) -> Datum {
    n.map_or(Datum::Null, super::numeric::num)
}

fn float(n: Option<Numeric>) -> Datum {
    n.map_or(Datum::Null, |n| Datum::Float8(n.to_f64()))
}

fn zoned_part(ctx: &EvalContext<'_>, x: &[Datum]) -> Result<Option<Numeric>> {
    let z = session_zone(ctx)?;
    dt::extract(text(&x[0])?, Source::TimestampTz(timestamp(&x[1])?, &z))
}

fn part(x: &[Datum]) -> Result<Option<Numeric>> {
    let source = match &x[1] {
        Datum::Date(v) => Source::Date(*v),
        Datum::Time(v) => Source::Time(*v),
        Datum::TimeTz(v, z) => Source::TimeTz(*v, *z),
        other => Source::Timestamp(timestamp(other)?),
    };
    dt::extract(text(&x[0])?, source)
}

fn interval_part(ctx: &EvalContext<'_>, x: &[Datum]) -> Result<Option<Numeric>> {
    // Looking up the release would slow down every row.
    let part = |release| dt::interval_part(text(&x[0])?, interval(&x[1])?, release);
    part(Release::Pg15).or_else(|_| part(ctx.session.release()))
}

/// `timestamp AT TIME ZONE interval`: the timestamp, moved by the offset in this direction.
fn shifted(x: &[Datum], direction: i64) -> Result<i64> {
    let t = timestamp(&x[1])?;
    if !dt::is_finite(t) {
        return Ok(t);
    }
    let micros = dt::interval_zone(interval(&x[0])?)? * dt::MICROS_PER_SECOND * direction;
    dt::timestamp_add(t, &Interval { months: 0, days: 0, micros })
}

fn age_zoned(ctx: &EvalContext<'_>, a: i64, b: i64) -> Result<Datum> {
    let zone = &ctx.session.timezone;
    between(ctx, dt::timestamptz_to_timestamp(a, zone)?, dt::timestamptz_to_timestamp(b, zone)?, dt::age)
}

/// Midnight of today in the session's zone.
fn today(ctx: &EvalContext<'_>) -> Result<i64> {
    Ok(local_now(ctx)?.div_euclid(dt::MICROS_PER_DAY) * dt::MICROS_PER_DAY)
}

fn zoned_time(ctx: &EvalContext<'_>, d: &Datum, z: &Zone) -> Result<Datum> {
    let (micros, west) = timetz(d)?;
    let to = -z.offset_at(ctx.transaction_micros);
    let (micros, west) = dt::timetz_at(micros, west, to);
    Ok(Datum::TimeTz(micros, west))
}

/// Operators and arithmetic.
pub(super) const ARITHMETIC: &[Entry] = &[
    s("date_pli", |_, x| dt::date_add(date(&x[0])?, i4(&x[1])?).map(Datum::Date)),
    s("integer_pl_date(int4,date)", |_, x| dt::date_add(date(&x[1])?, i4(&x[0])?).map(Datum::Date)),
    s("date_mii", |_, x| {
        let days = i4(&x[1])?.checked_neg().ok_or_else(|| SqlError::new(SqlState::DATETIME_FIELD_OVERFLOW, "date out of range"))?;
        dt::date_add(date(&x[0])?, days).map(Datum::Date)
    }),
    s("date_mi", |_, x| dt::date_diff(date(&x[0])?, date(&x[1])?).map(Datum::Int4)),
    s("date_pl_interval", |_, x| dt::timestamp_add(dt::date_to_timestamp(date(&x[0])?)?, interval(&x[1])?).map(Datum::Timestamp)),
    s("interval_pl_date(interval,date)", |_, x| {
        dt::timestamp_add(dt::date_to_timestamp(date(&x[1])?)?, interval(&x[0])?).map(Datum::Timestamp)
    }),
    s("date_mi_interval", |_, x| {
        dt::timestamp_add(dt::date_to_timestamp(date(&x[0])?)?, &negative(interval(&x[1])?)?).map(Datum::Timestamp)
    }),
    s("datetime_timestamp", |_, x| dt::date_time(date(&x[0])?, time(&x[1])?).map(Datum::Timestamp)),
    s("timedate_pl(time,date)", |_, x| dt::date_time(date(&x[1])?, time(&x[0])?).map(Datum::Timestamp)),
    s("datetimetz_timestamptz", |_, x| {
        let (micros, west) = timetz(&x[1])?;
        Ok(Datum::TimestampTz(dt::date_time(date(&x[0])?, micros + i64::from(west) * dt::MICROS_PER_SECOND)?))
    }),
    s("timetzdate_pl(timetz,date)", |_, x| {
        let (micros, west) = timetz(&x[0])?;
        Ok(Datum::TimestampTz(dt::date_time(date(&x[1])?, micros + i64::from(west) * dt::MICROS_PER_SECOND)?))
    }),
    s("timestamptz(date,time)", |c, x| {
        dt::timestamp_to_timestamptz(dt::date_time(date(&x[0])?, time(&x[1])?)?, &c.session.timezone).map(Datum::TimestampTz)
    }),
    s("timestamp_pl_interval", |_, x| dt::timestamp_add(timestamp(&x[0])?, interval(&x[1])?).map(Datum::Timestamp)),
    s("interval_pl_timestamp(interval,timestamp)", |_, x| dt::timestamp_add(timestamp(&x[1])?, interval(&x[0])?).map(Datum::Timestamp)),
    s("timestamp_mi_interval", |_, x| dt::timestamp_add(timestamp(&x[0])?, &negative(interval(&x[1])?)?).map(Datum::Timestamp)),
    s("timestamptz_pl_interval", |c, x| {
        dt::timestamptz_add(timestamp(&x[0])?, interval(&x[1])?, &c.session.timezone).map(Datum::TimestampTz)
    }),
    s("interval_pl_timestamptz(interval,timestamptz)", |c, x| {
        dt::timestamptz_add(timestamp(&x[1])?, interval(&x[0])?, &c.session.timezone).map(Datum::TimestampTz)
    }),
    s("timestamptz_mi_interval", |c, x| {
        dt::timestamptz_add(timestamp(&x[0])?, &negative(interval(&x[1])?)?, &c.session.timezone).map(Datum::TimestampTz)
    }),
    s("timestamp_mi", |c, x| between(c, timestamp(&x[0])?, timestamp(&x[1])?, dt::timestamp_diff)),
    s("time_pl_interval", |_, x| Ok(Datum::Time(time_plus(time(&x[0])?, &x[1])?))),
    s("interval_pl_time(interval,time)", |_, x| Ok(Datum::Time(time_plus(time(&x[1])?, &x[0])?))),
    s("time_mi_interval", |_, x| Ok(Datum::Time(time_minus(time(&x[0])?, &x[1])?))),
    s("time_mi_time", |_, x| Ok(span(Interval { months: 0, days: 0, micros: time(&x[0])? - time(&x[1])? }))),
    s("timetz_pl_interval", |_, x| {
        let (t, z) = timetz(&x[0])?;
        Ok(Datum::TimeTz(time_plus(t, &x[1])?, z))
    }),
    s("interval_pl_timetz(interval,timetz)", |_, x| {
        let (t, z) = timetz(&x[1])?;
        Ok(Datum::TimeTz(time_plus(t, &x[0])?, z))
    }),
    s("timetz_mi_interval", |_, x| {
        let (t, z) = timetz(&x[0])?;
        Ok(Datum::TimeTz(time_minus(t, &x[1])?, z))
    }),
    s("interval_pl", |_, x| dt::interval_add(interval(&x[0])?, interval(&x[1])?).map(span)),
    s("interval_mi", |_, x| dt::interval_sub(interval(&x[0])?, interval(&x[1])?).map(span)),
    s("interval_um", |_, x| negative(interval(&x[0])?).map(span)),
    s("interval_mul", |c, x| product(c, &x[0], &x[1])),
    s("mul_d_interval", |c, x| product(c, &x[1], &x[0])),
    s("interval_div", |_, x| dt::interval_div(interval(&x[0])?, f8(&x[1])?).map(span)),
    s("interval_cmp", |_, x| Ok(three_way(order(&x[0], &x[1])?))),
    s("timestamp_larger", |_, x| Ok(if timestamp(&x[0])? > timestamp(&x[1])? { x[0].clone() } else { x[1].clone() })),
    s("timestamp_smaller", |_, x| Ok(if timestamp(&x[0])? < timestamp(&x[1])? { x[0].clone() } else { x[1].clone() })),
    s("date_larger", |_, x| Ok(Datum::Date(date(&x[0])?.max(date(&x[1])?)))),
    s("date_smaller", |_, x| Ok(Datum::Date(date(&x[0])?.min(date(&x[1])?)))),
];

/// Clocks, fields, truncation, construction, zones.
pub(super) const FUNCTIONS: &[Entry] = &[
    s("now", |c, _| Ok(Datum::TimestampTz(c.transaction_micros))),
    s("statement_timestamp", |c, _| Ok(Datum::TimestampTz(c.statement_micros))),
    s("current_date", |c, _| dt::timestamp_to_date(local_now(c)?).map(Datum::Date)),
    s("localtimestamp", |c, _| local_now(c).map(Datum::Timestamp)),
    s("localtime", |c, _| Ok(Datum::Time(local_now(c)?.rem_euclid(dt::MICROS_PER_DAY)))),
    s("current_time", |c, _| {
        let west = -session_zone(c)?.offset_at(c.transaction_micros);
        Ok(Datum::TimeTz(local_now(c)?.rem_euclid(dt::MICROS_PER_DAY), west))
    }),
    s("timestamp_age", |c, x| between(c, timestamp(&x[0])?, timestamp(&x[1])?, dt::age)),
    s("timestamptz_age", |c, x| age_zoned(c, timestamp(&x[0])?, timestamp(&x[1])?)),
    s("age(timestamp)", |c, x| between(c, today(c)?, timestamp(&x[0])?, dt::age)),
    s("age(timestamptz)", |c, x| between(c, today(c)?, dt::timestamptz_to_timestamp(timestamp(&x[0])?, &c.session.timezone)?, dt::age)),
    s("extract_date", |_, x| part(x).map(numeric)),
    s("extract_time", |_, x| part(x).map(numeric)),
    s("extract_timetz", |_, x| part(x).map(numeric)),
    s("extract_timestamp", |_, x| part(x).map(numeric)),
    s("extract_timestamptz", |c, x| zoned_part(c, x).map(numeric)),
    s("extract_interval", |c, x| interval_part(c, x).map(numeric)),
    s("timestamp_part", |_, x| part(x).map(float)),
    s("timestamptz_part", |c, x| zoned_part(c, x).map(float)),
    s("interval_part", |c, x| interval_part(c, x).map(float)),
    s("time_part", |_, x| part(x).map(float)),
    s("timetz_part", |_, x| part(x).map(float)),
    s("date_part(text,date)", |_, x| dt::extract(text(&x[0])?, Source::Timestamp(dt::date_to_timestamp(date(&x[1])?)?)).map(float)),
    s("timestamp_trunc", |_, x| dt::date_trunc(text(&x[0])?, timestamp(&x[1])?).map(Datum::Timestamp)),
    s("timestamptz_trunc", |c, x| dt::date_trunc_tz(text(&x[0])?, timestamp(&x[1])?, &session_zone(c)?).map(Datum::TimestampTz)),
    s("timestamptz_trunc_zone", |_, x| {
        dt::date_trunc_tz(text(&x[0])?, timestamp(&x[1])?, &zone(written(text(&x[2])?))?).map(Datum::TimestampTz)
    }),
    s("interval_trunc", |_, x| dt::date_trunc_interval(text(&x[0])?, interval(&x[1])?).map(span)),
    s("timestamp_bin", |_, x| dt::date_bin(interval(&x[0])?, timestamp(&x[1])?, timestamp(&x[2])?).map(Datum::Timestamp)),
    s("timestamptz_bin", |_, x| dt::date_bin(interval(&x[0])?, timestamp(&x[1])?, timestamp(&x[2])?).map(Datum::TimestampTz)),
    s("make_date", |_, x| dt::make_date(i4(&x[0])?, i4(&x[1])?, i4(&x[2])?).map(Datum::Date)),
    s("make_time", |_, x| dt::make_time(i4(&x[0])?, i4(&x[1])?, f8(&x[2])?).map(Datum::Time)),
    s("make_timestamp", |_, x| made(x).map(Datum::Timestamp)),
    s("make_timestamptz", |c, x| dt::timestamp_to_timestamptz(made(x)?, &c.session.timezone).map(Datum::TimestampTz)),
    s("make_timestamptz_at_timezone", |c, x| {
        let name = text(&x[6])?;
        dt::local_to_utc(made(x)?, &own_abbreviation(c, name).map_or_else(|| dt::given_zone(written(name)), Ok)?).map(Datum::TimestampTz)
    }),
    s("make_interval", |_, x| {
        let n = |i: usize| x.get(i).map_or(Ok(0), i4);
        let seconds = x.get(6).map_or(Ok(0.0), f8)?;
        dt::make_interval(n(0)?, n(1)?, n(2)?, n(3)?, n(4)?, n(5)?, seconds).map(span)
    }),
    s("interval_justify_hours", |_, x| dt::justify_hours(interval(&x[0])?).map(span)),
    s("interval_justify_days", |_, x| dt::justify_days(interval(&x[0])?).map(span)),
    s("interval_justify_interval", |_, x| dt::justify_interval(interval(&x[0])?).map(span)),
    s("date_finite", |_, x| Ok(Datum::Bool(dt::is_finite_date(date(&x[0])?)))),
    s("timestamp_finite", |_, x| Ok(Datum::Bool(dt::is_finite(timestamp(&x[0])?)))),
    s("interval_finite", |_, x| Ok(Datum::Bool(interval(&x[0])?.is_finite()))),
    s("float8_timestamptz", |_, x| dt::from_unix_seconds(f8(&x[0])?).map(Datum::TimestampTz)),
    s("timestamp_zone", |_, x| dt::timestamp_to_timestamptz(timestamp(&x[1])?, written(text(&x[0])?)).map(Datum::TimestampTz)),
    s("timestamptz_zone", |_, x| dt::timestamptz_to_timestamp(timestamp(&x[1])?, written(text(&x[0])?)).map(Datum::Timestamp)),
    s("timestamp_izone", |_, x| shifted(x, -1).map(Datum::TimestampTz)),
    s("timestamptz_izone", |_, x| shifted(x, 1).map(Datum::Timestamp)),
    s("timetz_zone", |c, x| zoned_time(c, &x[1], &zone_in(c, text(&x[0])?)?)),
    s("timestamp_at_local", |c, x| dt::timestamp_to_timestamptz(timestamp(&x[0])?, &c.session.timezone).map(Datum::TimestampTz)),
    s("timestamptz_at_local", |c, x| dt::timestamptz_to_timestamp(timestamp(&x[0])?, &c.session.timezone).map(Datum::Timestamp)),
    s("timetz_at_local", |c, x| zoned_time(c, &x[0], &session_zone(c)?)),
    s("timetz_izone", |_, x| {
        let (t, z) = timetz(&x[1])?;
        let west = i32::try_from(-dt::interval_zone(interval(&x[0])?)?).map_err(|_| super::args::out_of_range("interval"))?;
        let (t, z) = dt::timetz_at(t, z, west);
        Ok(Datum::TimeTz(t, z))
    }),
    s("overlaps_timestamp", |c, x| overlaps_ends(c, x, false, false)),
    s("overlaps_time", |c, x| overlaps_ends(c, x, false, false)),
    s("overlaps_timetz", |c, x| overlaps_ends(c, x, false, false)),
    s("overlaps(timestamptz,interval,timestamptz,interval)", |c, x| overlaps_ends(c, x, true, true)),
    s("overlaps(timestamptz,timestamptz,timestamptz,interval)", |c, x| overlaps_ends(c, x, false, true)),
    s("overlaps(timestamptz,interval,timestamptz,timestamptz)", |c, x| overlaps_ends(c, x, true, false)),
    s("overlaps(timestamp,interval,timestamp,interval)", |c, x| overlaps_ends(c, x, true, true)),
    s("overlaps(timestamp,timestamp,timestamp,interval)", |c, x| overlaps_ends(c, x, false, true)),
    s("overlaps(timestamp,interval,timestamp,timestamp)", |c, x| overlaps_ends(c, x, true, false)),
    s("overlaps(time,interval,time,interval)", |c, x| overlaps_ends(c, x, true, true)),
    s("overlaps(time,time,time,interval)", |c, x| overlaps_ends(c, x, false, true)),
    s("overlaps(time,interval,time,time)", |c, x| overlaps_ends(c, x, true, false)),
];

fn made(x: &[Datum]) -> Result<i64> {
    dt::make_timestamp(i4(&x[0])?, i4(&x[1])?, i4(&x[2])?, i4(&x[3])?, i4(&x[4])?, f8(&x[5])?)
}
