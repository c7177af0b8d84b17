//! PostgreSQL's transition, combine and final functions whose state is an SQL value. Users build aggregates of their own from them.

use super::floats::{Moments, statistic};
use crate::error::{Result, SqlError};
use crate::functions::args::{Entry, array, boolean, f8, i4, i8, interval, numeric, one_dimension, out_of_range, s};
use crate::functions::numeric::num;
use crate::types::datetime::{interval_add, interval_div, interval_neg};
use crate::types::{DataType, Datum, Interval, Numeric};

/// The elements of a state that is an array of `N` values.
fn state<const N: usize>(value: &Datum) -> Result<&[Datum; N]> {
    let elements = &array(value)?.elements;
    let complete = <&[Datum; N]>::try_from(&elements[..]).ok().filter(|elements| !elements.iter().any(Datum::is_null));
    complete.ok_or_else(|| SqlError::internal(format!("expected a state array of {N} elements")))
}

/// The state of one variable is `{n, sx, sxx}`.
fn of_one(value: &Datum) -> Result<Moments> {
    let [n, sx, sxx] = state(value)?;
    Ok(Moments { n: f8(n)?, sx: f8(sx)?, sxx: f8(sxx)?, ..Moments::default() })
}

/// The state of two variables is `{n, sx, sxx, sy, syy, sxy}`.
fn of_two(value: &Datum) -> Result<Moments> {
    Moments::from_state(state::<6>(value)?)
}

fn floats(moments: Moments, length: usize) -> Datum {
    one_dimension(DataType::FLOAT8, moments.state()[..length].to_vec())
}

fn accumulate_one(x: &[Datum]) -> Result<Datum> {
    let mut moments = of_one(&x[0])?;
    moments.add(None, f8(&x[1])?)?;
    Ok(floats(moments, 3))
}

fn combine(mut left: Moments, right: Moments, length: usize) -> Result<Datum> {
    left.merge(&right)?;
    Ok(floats(left, length))
}

macro_rules! finals {
    ($($read:ident $name:literal,)*) => { &[$(
        s(concat!("float8_", $name), |_, x| Ok(statistic($name)(&$read(&x[0])?).map_or(Datum::Null, Datum::Float8))),
    )*] };
}

pub(super) const FLOAT_FINALS: &[Entry] = finals! {
    of_one "avg", of_one "var_pop", of_one "var_samp", of_one "stddev_pop", of_one "stddev_samp",
    of_two "covar_pop", of_two "covar_samp", of_two "corr", of_two "regr_sxx", of_two "regr_syy", of_two "regr_sxy",
    of_two "regr_avgx", of_two "regr_avgy", of_two "regr_r2", of_two "regr_slope", of_two "regr_intercept",
};

fn add(left: i64, right: i64) -> Result<i64> {
    left.checked_add(right).ok_or_else(|| out_of_range("bigint"))
}

/// The state of an average of integers is `{count, sum}`.
fn count_and_sum(value: &Datum) -> Result<(i64, i64)> {
    let [count, sum] = state(value)?;
    Ok((i8(count)?, i8(sum)?))
}

fn add_to_integers(value: &Datum, (count, sum): (i64, i64)) -> Result<Datum> {
    let old = count_and_sum(value)?;
    Ok(one_dimension(DataType::INT8, vec![Datum::Int8(add(old.0, count)?), Datum::Int8(add(old.1, sum)?)]))
}

/// The state of an average of intervals is `{sum, count}`, with the count in the microseconds of an interval.
fn count_and_span(value: &Datum) -> Result<(i64, Interval)> {
    let [sum, count] = state(value)?;
    Ok((interval(count)?.micros, *interval(sum)?))
}

fn add_to_intervals(value: &Datum, (count, span): (i64, Interval)) -> Result<Datum> {
    let old = count_and_span(value)?;
    let count = Interval { micros: add(old.0, count)?, ..Interval::default() };
    Ok(one_dimension(DataType::INTERVAL, vec![Datum::Interval(interval_add(&old.1, &span)?), Datum::Interval(count)]))
}

fn sum_of_small_integers(x: &[Datum]) -> Result<Datum> {
    match x {
        [sum, Datum::Null] => Ok(sum.clone()),
        [Datum::Null, value] => i8(value).map(Datum::Int8),
        _ => add(i8(&x[0])?, i8(&x[1])?).map(Datum::Int8),
    }
}

fn decimal(value: i64) -> Result<Numeric> {
    Numeric::new(value.into(), 0)
}

pub(super) const ENTRIES: &[Entry] = &[
    s("float4_accum", |_, x| accumulate_one(x)),
    s("float8_accum", |_, x| accumulate_one(x)),
    s("float8_combine", |_, x| combine(of_one(&x[0])?, of_one(&x[1])?, 3)),
    s("float8_regr_accum", |_, x| {
        let mut moments = of_two(&x[0])?;
        moments.add(Some(f8(&x[1])?), f8(&x[2])?)?;
        Ok(floats(moments, 6))
    }),
    s("float8_regr_combine", |_, x| combine(of_two(&x[0])?, of_two(&x[1])?, 6)),
    s("int2_avg_accum", |_, x| add_to_integers(&x[0], (1, i8(&x[1])?))),
    s("int4_avg_accum", |_, x| add_to_integers(&x[0], (1, i8(&x[1])?))),
    s("int2_avg_accum_inv", |_, x| add_to_integers(&x[0], (-1, -i8(&x[1])?))),
    s("int4_avg_accum_inv", |_, x| add_to_integers(&x[0], (-1, -i8(&x[1])?))),
    s("int4_avg_combine", |_, x| add_to_integers(&x[0], count_and_sum(&x[1])?)),
    s("int2int4_sum", |_, x| count_and_sum(&x[0]).map(|(count, sum)| if count == 0 { Datum::Null } else { Datum::Int8(sum) })),
    s("int8_avg", |_, x| match count_and_sum(&x[0])? {
        (0, _) => Ok(Datum::Null),
        (count, sum) => decimal(sum)?.div(&decimal(count)?).map(num),
    }),
    s("int2_sum", |_, x| sum_of_small_integers(x)),
    s("int4_sum", |_, x| sum_of_small_integers(x)),
    s("int8_sum", |_, x| match x {
        [sum, Datum::Null] => Ok(sum.clone()),
        [Datum::Null, value] => decimal(i8(value)?).map(num),
        _ => numeric(&x[0])?.add(&decimal(i8(&x[1])?)?).map(num),
    }),
    s("int4inc", |_, x| i4(&x[0])?.checked_add(1).map(Datum::Int4).ok_or_else(|| out_of_range("integer"))),
    s("int8inc_any", |_, x| add(i8(&x[0])?, 1).map(Datum::Int8)),
    s("int8inc_float8_float8", |_, x| add(i8(&x[0])?, 1).map(Datum::Int8)),
    s("int8dec", |_, x| add(i8(&x[0])?, -1).map(Datum::Int8)),
    s("int8dec_any", |_, x| add(i8(&x[0])?, -1).map(Datum::Int8)),
    s("interval_accum", |_, x| add_to_intervals(&x[0], (1, *interval(&x[1])?))),
    s("interval_accum_inv", |_, x| add_to_intervals(&x[0], (-1, interval_neg(interval(&x[1])?)?))),
    s("interval_combine", |_, x| add_to_intervals(&x[0], count_and_span(&x[1])?)),
    s("interval_avg", |_, x| match count_and_span(&x[0])? {
        (0, _) => Ok(Datum::Null),
        (count, sum) => interval_div(&sum, count as f64).map(Datum::Interval),
    }),
    s("booland_statefunc", |_, x| Ok(Datum::Bool(boolean(&x[0])? && boolean(&x[1])?))),
    s("boolor_statefunc", |_, x| Ok(Datum::Bool(boolean(&x[0])? || boolean(&x[1])?))),
    s("any_value_transfn", |_, x| Ok(x[0].clone())),
];
