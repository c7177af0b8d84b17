//! A call or cast over many rows, one step at a time: its operands for all of them, then the call for each.
//!
//! Row by row the tree of an expression is walked for every row, and each column that it reads is copied into a row first. The result is the same here, and so is the first
//! failure: operands are computed up to the row at which one has failed, and calls up to the first of those.

use super::json_objects;
use super::operand::{Failure, Operand, View, evaluate};
use crate::cancel;
use crate::error::Result;
use crate::exec::eval::{EvalCx, cast, fast, invoke};
use crate::functions::{FunctionBody, FunctionDef, Volatility};
use crate::plan::expr::Expr;
use crate::types::{Datum, Io};

/// Evaluates over the selected rows, up to the first that fails. `None`: it is neither a call nor a cast, or one for which rows matter.
pub(crate) fn stepwise<'b>(
    expr: &Expr,
    view: &mut View<'b>,
    selected: &[u32],
    cx: &mut EvalCx<'_>,
) -> Option<(Operand<'b>, Option<Failure>)> {
    match expr {
        Expr::Call { function, args, .. } => {
            if let Some((mut template, values)) = json_objects::object(function.0, args, cx) {
                return Some(over(values.into_iter(), view, selected, cx, |values, cx| {
                    cancel::check()?;
                    template.build(values, Io::from(&cx.functions))
                }));
            }
            let is_plain = function.0.volatility != Volatility::Volatile && matches!(function.0.body, FunctionBody::Scalar(_));
            is_plain.then(|| over(args.iter(), view, selected, cx, |values, cx| call(function.0, values, cx)))
        }
        Expr::Cast { input, from, to, typmod, explicit } => Some(over(std::iter::once(&**input), view, selected, cx, |values, cx| {
            let value = std::mem::replace(&mut values[0], Datum::Null);
            cast(value, (*from, *to), *typmod, *explicit, cx)
        })),
        _ => None,
    }
}

fn call(function: &'static FunctionDef, values: &[Datum], cx: &mut EvalCx<'_>) -> Result<Datum> {
    if let [left, right] = values
        && let Some(operation) = fast::operation(function.oid)
        && let Some(result) = fast::apply(operation, left, right)
    {
        return result;
    }
    invoke(function, values, cx)
}

fn over<'b, 'e>(
    args: impl ExactSizeIterator<Item = &'e Expr>,
    view: &mut View<'b>,
    selected: &[u32],
    cx: &mut EvalCx<'_>,
    mut work: impl FnMut(&mut [Datum], &mut EvalCx<'_>) -> Result<Datum>,
) -> (Operand<'b>, Option<Failure>) {
    let (mut live, mut failed) = (selected.len(), None);
    let mut operands = Vec::with_capacity(args.len());
    for arg in args {
        let (operand, failure) = stacker::maybe_grow(128 << 10, 1 << 20, || evaluate(arg, view, &selected[..live], cx));
        if let Some((place, error)) = failure {
            live = place;
            failed = Some((place, error));
        }
        operands.push(operand);
    }
    view.work += live;
    let (mut values, mut results) = (vec![Datum::Null; operands.len()], Vec::with_capacity(live));
    for (place, row) in selected[..live].iter().enumerate() {
        for (value, operand) in values.iter_mut().zip(&operands) {
            *value = operand.datum(place, *row as usize);
        }
        match work(&mut values, cx) {
            Ok(result) => results.push(result),
            Err(error) => return (Operand::Datums(results), Some((place, error))),
        }
    }
    (Operand::Datums(results), failed)
}
