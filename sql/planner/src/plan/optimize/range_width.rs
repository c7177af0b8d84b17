//! Estimates a range whose place is unknown but whose width is known: `x >= $1 - 20 AND x < $1`.

use super::estimate::Estimates;
use crate::catalog::distribution::Known;
use crate::functions::registry::operators_named;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::same::same;
use crate::types::{DataType, Datum};

const DAY_MICROS: f64 = 86_400e6;

/// The share of rows between two bounds that differ by a constant. A bound is an expression, and whether it is included.
pub(super) fn share_between(estimates: &Estimates<'_>, known: &Known<'_>, lower: (&Expr, bool), upper: (&Expr, bool)) -> Option<f64> {
    let ((lower_base, from), (upper_base, to)) = (split_offset(estimates, lower.0), split_offset(estimates, upper.0));
    if !same(lower_base, upper_base) {
        return None;
    }
    // A width stands for a range with one end included.
    let ends = f64::from(u8::from(lower.1) + u8::from(upper.1)) - 1.0;
    Some((known.share_of_width(to - from)? + ends * known.average()).clamp(0.0, 1.0))
}

/// Splits an expression into a base and the constant that it adds, in the units of [`Known::share_of_width`].
fn split_offset<'e>(estimates: &Estimates<'_>, expr: &'e Expr) -> (&'e Expr, f64) {
    let is = |symbol: &str, function: &FunctionRef| operators_named(symbol).iter().any(|operator| operator.function.oid == function.0.oid);
    let (base, added) = match expr {
        Expr::Cast { input, from, to, .. } if !from.is_string() && !to.is_string() => (&**input, Some(0.0)),
        Expr::Call { function, args, ty } if let [a, b] = &args[..] => {
            let offset = |e: &Expr| distance(&estimates.value(e)?, *ty);
            match (is("+", function), is("-", function)) {
                (true, _) if offset(b).is_none() => (b, offset(a)),
                (true, _) => (a, offset(b)),
                (_, true) => (a, offset(b).map(|offset| -offset)),
                _ => (expr, None),
            }
        }
        _ => (expr, None),
    };
    let Some(added) = added else { return (expr, 0.0) };
    let (base, offset) = split_offset(estimates, base);
    (base, offset + added)
}

/// How far adding a constant moves a value of type `sum`.
fn distance(constant: &Datum, sum: DataType) -> Option<f64> {
    match constant {
        Datum::Interval(interval) => {
            Some((f64::from(interval.months) * 30.0 + f64::from(interval.days)) * DAY_MICROS + interval.micros as f64)
        }
        Datum::Numeric(number) => Some(number.to_f64()),
        Datum::Int4(days) if sum == DataType::DATE => Some(f64::from(*days) * DAY_MICROS),
        other => other.as_i64().map(|number| number as f64).or_else(|| other.as_f64()),
    }
    .filter(|distance| distance.is_finite())
}
