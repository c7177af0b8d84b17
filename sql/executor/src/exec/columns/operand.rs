//! An expression over selected rows of some columns: its values, or the first row at which it fails.
//!
//! There are five ways to evaluate it. The quickest is taken that certainly agrees with the row-wise evaluator: the column as it is; once for each value,
//! if the column has few different values; in vectors (`vector.rs`); step by step (`steps.rs`); row by row. A failure is reported at the row where the
//! row-wise evaluator would fail, so that the caller can tell which of several failures comes first.

use std::borrow::Cow;
use std::cell::RefCell;
use std::sync::Arc;

use super::column::{Column, Values};
use super::few;
use super::steps::stepwise;
use super::vector::{Input, Lanes, Vector, vector};
use crate::error::{Result, SqlError};
use crate::exec::eval::{EvalCx, constant, eval};
use crate::plan::expr::Expr;
use crate::plan::logical::any;
use crate::types::Datum;

/// Vectors are computed for all rows: not worth it if fewer than one in so many is selected.
const SPARSE: usize = 8;

/// What is evaluated over.
pub struct View<'b> {
    /// How many rows.
    pub rows: usize,
    /// The columns that expressions read, at the ordinals that they name.
    pub columns: Vec<&'b Column>,
    /// Rows that were evaluated one by one.
    pub work: usize,
}

/// The value of an expression in selected rows.
pub(crate) enum Operand<'b> {
    Const(Datum),
    Column(&'b Column),
    Vector(Vector),
    /// One for each value of a column.
    Coded(Cow<'b, [u16]>, Vec<Datum>),
    /// One for each selected row.
    Datums(Vec<Datum>),
}

/// The place among the selected rows at which an expression failed, and how.
pub(crate) type Failure = (usize, SqlError);

impl Operand<'_> {
    /// The value at a place among the selected rows, which is that of row `row`.
    #[inline]
    pub fn datum(&self, place: usize, row: usize) -> Datum {
        match self {
            Operand::Const(value) => value.clone(),
            Operand::Column(column) => column.datum(row),
            Operand::Vector(vector) => vector.datum(row),
            Operand::Coded(codes, values) => values[codes[row] as usize].clone(),
            Operand::Datums(datums) => datums[place].clone(),
        }
    }

    /// The same of a condition; `None` is NULL.
    #[inline]
    pub fn truth(&self, place: usize, row: usize) -> Option<bool> {
        let datum = match self {
            Operand::Vector(Vector { nulls, lanes: Lanes::Truths(values) }) => {
                return (!nulls.get(row).copied().unwrap_or(false)).then(|| values[row]);
            }
            Operand::Coded(codes, values) => &values[codes[row] as usize],
            Operand::Datums(datums) => &datums[place],
            other => &other.datum(place, row),
        };
        datum.as_bool()
    }

    /// The values of the selected rows alone, as a column.
    pub(crate) fn into_column(self, selected: &[u32]) -> Column {
        match self {
            Operand::Const(value) => Column::repeated(value, selected.len()),
            Operand::Column(column) => column.gather(selected),
            Operand::Vector(vector) => {
                let column = vector.into_column();
                // Selected are rows in order, each once.
                if column.len() == selected.len() { column } else { column.gather(selected) }
            }
            Operand::Coded(codes, values) => {
                let codes = selected.iter().map(|row| codes[*row as usize]).collect();
                Column { nulls: Vec::new(), values: Values::Coded { codes, values: Arc::from(values) } }
            }
            // There may be more, if another expression has failed before the end.
            Operand::Datums(datums) => Column::new(datums.into_iter().take(selected.len())),
        }
    }
}

/// Evaluates over the selected rows, up to the first that fails.
pub(crate) fn evaluate<'b>(expr: &Expr, view: &mut View<'b>, selected: &[u32], cx: &mut EvalCx<'_>) -> (Operand<'b>, Option<Failure>) {
    if let Expr::Column { ordinal, .. } = expr {
        return (Operand::Column(view.columns[*ordinal]), None);
    }
    if let Some(value) = constant(expr, cx) {
        return (Operand::Const(value.clone()), None);
    }
    let reads = ordinals(expr);
    if let [ordinal] = reads[..]
        && let column = view.columns[ordinal]
        && let Values::Coded { codes, values } = &column.values
    {
        view.work += values.len().min(selected.len());
        let (results, failure) = each_value(expr, (ordinal, view.columns.len()), codes, values, selected, cx);
        return (Operand::Coded(Cow::Borrowed(&codes[..]), results), failure);
    }
    // Strings are looked at in selected rows alone.
    let of_strings = matches!(reads[..], [ordinal] if matches!(view.columns[ordinal].values, Values::Texts(_)));
    if (of_strings || selected.len() >= view.rows / SPARSE)
        && let Some(vector) = vector(expr, &mut Input { columns: &view.columns, rows: view.rows, selected, cx: &mut *cx })
    {
        return (Operand::Vector(vector), None);
    }
    if let [ordinal] = reads[..]
        && let Some((codes, values)) = few::values(expr, view.columns[ordinal], selected, cx)
    {
        view.work += values.len().min(selected.len());
        let (results, failure) = each_value(expr, (ordinal, view.columns.len()), &codes, &values, selected, cx);
        return (Operand::Coded(Cow::Owned(codes), results), failure);
    }
    if let Some(found) = stepwise(expr, view, selected, cx) {
        return found;
    }
    view.work += selected.len();
    let mut row = vec![Datum::Null; view.columns.len()];
    let mut datums = Vec::with_capacity(selected.len());
    for (place, at) in selected.iter().enumerate() {
        for ordinal in &reads {
            row[*ordinal] = view.columns[*ordinal].datum(*at as usize);
        }
        match eval(expr, &row, cx) {
            Ok(datum) => datums.push(datum),
            Err(error) => return (Operand::Datums(datums), Some((place, error))),
        }
    }
    (Operand::Datums(datums), None)
}

/// Evaluates once for each value that some selected row has, over rows of `width` columns, of which `ordinal` is read.
pub(super) fn each_value(
    expr: &Expr,
    (ordinal, width): (usize, usize),
    codes: &[u16],
    values: &[Datum],
    selected: &[u32],
    cx: &mut EvalCx<'_>,
) -> (Vec<Datum>, Option<Failure>) {
    let mut row = vec![Datum::Null; width];
    let (mut known, mut results) = (vec![false; values.len()], vec![Datum::Null; values.len()]);
    for (place, at) in selected.iter().enumerate() {
        let code = codes[*at as usize] as usize;
        if std::mem::replace(&mut known[code], true) {
            continue;
        }
        row[ordinal] = values[code].clone();
        match eval(expr, &row, cx) {
            Ok(datum) => results[code] = datum,
            Err(error) => return (results, Some((place, error))),
        }
    }
    (results, None)
}

/// Evaluates several expressions over all rows, none of which may fail.
///
/// # Errors
/// The first that does.
pub(crate) fn all<'b>(exprs: &[&Expr], view: &mut View<'b>, cx: &mut EvalCx<'_>) -> Result<Vec<Operand<'b>>> {
    let selected: Vec<u32> = (0..view.rows as u32).collect();
    let mut operands = Vec::with_capacity(exprs.len());
    let mut first: Option<Failure> = None;
    for expr in exprs {
        let (operand, failure) = evaluate(expr, view, &selected, cx);
        operands.push(operand);
        // Row by row, the earliest row's error comes first, and there that of the earliest expression.
        if let Some(failure) = failure
            && first.as_ref().is_none_or(|known| failure.0 < known.0)
        {
            first = Some(failure);
        }
    }
    match first {
        Some((_, error)) => Err(error),
        None => Ok(operands),
    }
}

/// The rows for which a condition holds, in order, up to the first row at which it fails: that one, and how.
pub(crate) fn select(condition: Option<&Expr>, view: &mut View<'_>, cx: &mut EvalCx<'_>) -> (Vec<u32>, Option<(u32, SqlError)>) {
    let mut selected: Vec<u32> = (0..view.rows as u32).collect();
    let conditions = match condition {
        None => return (selected, None),
        Some(Expr::And(conditions)) => &conditions[..],
        Some(condition) => std::slice::from_ref(condition),
    };
    // A row is out at the first condition that is false; after one that is NULL the others may still fail.
    let (mut failed, mut unknown) = (None, vec![false; view.rows]);
    for condition in conditions {
        let (operand, failure) = evaluate(condition, view, &selected, cx);
        if let Some((place, error)) = failure {
            failed = Some((selected[place], error));
            selected.truncate(place);
        }
        let mut place = 0;
        selected.retain(|row| {
            let truth = operand.truth(place, *row as usize);
            place += 1;
            unknown[*row as usize] |= truth.is_none();
            truth != Some(false)
        });
    }
    selected.retain(|row| !unknown[*row as usize]);
    (selected, failed)
}

/// The columns that an expression reads, in order.
pub(crate) fn ordinals(expr: &Expr) -> Vec<usize> {
    let found = RefCell::new(Vec::new());
    any(expr, &|e| {
        if let Expr::Column { ordinal, .. } = e {
            found.borrow_mut().push(*ordinal);
        }
        false
    });
    let mut found = found.into_inner();
    found.sort_unstable();
    found.dedup();
    found
}
