//! Columns of which an expression tells few values apart: integers within narrow bounds, and timestamps of which it wants the day.

use std::cell::Cell;

use super::column::{Column, Kind, Values};
use crate::exec::eval::{EvalCx, constant};
use crate::plan::expr::Expr;
use crate::plan::logical::any;
use crate::types::datetime::{MICROS_PER_DAY, MICROS_PER_SECOND, find_zone};
use crate::types::{DataType, Datum};

/// An expression is evaluated value by value if there can be at most one different one in so many rows.
const ROWS_A_VALUE: usize = 2;
/// Units of `date_trunc` that cut off the time of day.
const CUT: &[&str] = &["day", "week", "month", "quarter", "year", "decade", "century", "millennium"];
/// Fields of `extract` that the time of day has no part in.
const TAKEN: &[&str] = &["day", "dow", "isodow", "doy", "week", "month", "quarter", "year", "isoyear", "decade", "century"];

/// The number of what `expr` sees in each selected row, and a value of the column for each number.
pub(crate) fn values(expr: &Expr, column: &Column, selected: &[u32], cx: &EvalCx<'_>) -> Option<(Vec<u16>, Vec<Datum>)> {
    let Values::Integers { kind, values, bounds: (least, greatest) } = &column.values else { return None };
    let most = (selected.len() / ROWS_A_VALUE).min(usize::from(u16::MAX) - 1);
    let width = |least: i64, greatest: i64| usize::try_from(greatest.checked_sub(least)?).ok().filter(|width| *width < most);
    if let Some(width) = width(*least, *greatest) {
        let code = |row: usize| if column.is_null(row) { width as u16 + 1 } else { (values.get(row) - least) as u16 };
        let datums = (0..=width as i64).map(|value| kind.datum(least + value)).chain([Datum::Null]).collect();
        return Some(((0..column.len()).map(code).collect(), datums));
    }
    let zone = match kind {
        Kind::Timestamp => None,
        Kind::TimestampTz => Some(find_zone(&cx.functions.session.timezone)?),
        _ => return None,
    };
    // The infinities lie far outside.
    if least.unsigned_abs().max(greatest.unsigned_abs()) > i64::MAX as u64 / 2 || !wants_days(expr, cx) {
        return None;
    }
    let offset = |at: i64| zone.as_ref().map_or(0, |zone| i64::from(zone.offset_at(at)) * MICROS_PER_SECOND);
    let day = |at: i64| (at + offset(at)).div_euclid(MICROS_PER_DAY);
    let days: Vec<Option<i64>> =
        selected.iter().map(|row| (!column.is_null(*row as usize)).then(|| day(values.get(*row as usize)))).collect();
    let (first, last) = (days.iter().flatten().min()?, days.iter().flatten().max()?);
    let width = width(*first, *last)?;
    let (mut codes, mut datums) = (vec![0; column.len()], vec![Datum::Null; width + 2]);
    for (row, day) in selected.iter().zip(&days) {
        let code = day.map_or(width + 1, |day| (day - first) as usize);
        codes[*row as usize] = code as u16;
        if day.is_some() && datums[code].is_null() {
            datums[code] = column.datum(*row as usize);
        }
    }
    Some((codes, datums))
}

/// Whether an expression looks at nothing but the day of its column.
fn wants_days(expr: &Expr, cx: &EvalCx<'_>) -> bool {
    let (uses, of_day) = (Cell::new(0), Cell::new(0));
    any(expr, &|part| {
        match part {
            Expr::Column { .. } => uses.set(uses.get() + 1),
            Expr::Cast { input, to: DataType::DATE, .. } if matches!(**input, Expr::Column { .. }) => of_day.set(of_day.get() + 1),
            Expr::Call { function, args, .. } if is_of_day(function.0.oid, args, cx) => of_day.set(of_day.get() + 1),
            _ => {}
        }
        false
    });
    uses.get() == of_day.get()
}

fn is_of_day(oid: u32, args: &[Expr], cx: &EvalCx<'_>) -> bool {
    let units = match oid {
        1217 | 2020 => CUT,
        1171 | 2021 | 6202 | 6203 => TAKEN,
        _ => return false,
    };
    let [unit, Expr::Column { .. }] = args else { return false };
    match constant(unit, cx) {
        Some(Datum::Text(unit)) => units.iter().any(|known| known.eq_ignore_ascii_case(unit)),
        _ => false,
    }
}
