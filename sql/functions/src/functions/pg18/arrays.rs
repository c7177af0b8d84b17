//! `array_sort`, `array_shuffle` and `array_sample`. They move the items of the first dimension.

use std::cmp::Ordering;
use std::sync::Arc;

use rand::Rng;

use crate::cancel::Steps;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::EvalContext;
use crate::functions::args::{array, boolean, i4, invalid};
use crate::functions::order::require_order;
use crate::types::{Array, Datum, compare_typed, limits, ordering};

fn item_count(given: &Array) -> usize {
    given.dims.first().map_or(0, |(length, _)| *length as usize)
}

fn item(given: &Array, at: usize) -> &[Datum] {
    let width = given.elements.len() / item_count(given).max(1);
    &given.elements[at * width..][..width]
}

/// The array of these items, with the bounds of `given` but for the first dimension.
fn rearranged(given: &Array, items: &[usize], lower_bound: i32) -> Result<Datum> {
    let _claim = limits::reserve_array(given.elements.len(), 0)?;
    let elements: Vec<Datum> = items.iter().flat_map(|at| item(given, *at)).cloned().collect();
    let first = (items.len() as i32, lower_bound);
    let dims = if elements.is_empty() { vec![] } else { std::iter::once(first).chain(given.dims[1..].iter().copied()).collect() };
    Ok(Datum::Array(Arc::new(Array { element: given.element, dims, elements })))
}

/// `array_sort` by `keys`, an array of the same shape. `options` are `descending` and `nulls_first`, as far as they are given.
pub(in crate::functions) fn sort(value: &Datum, keys: &Datum, options: &[Datum]) -> Result<Datum> {
    let (given, keys) = (array(value)?, array(keys)?);
    if item_count(given) < 2 {
        return Ok(value.clone());
    }
    require_order(keys.element).map_err(|mut error: SqlError| {
        error.code = if given.dims.len() == 1 { SqlState::FEATURE_NOT_SUPPORTED } else { error.code };
        error
    })?;
    let descending = options.first().map_or(Ok(false), boolean)?;
    // An item of several dimensions is an array, in which NULL is the largest value.
    let nulls_first = options.get(1).filter(|_| given.dims.len() == 1).map_or(Ok(descending), boolean)?;
    let ty = keys.element.base();
    let compare = |(a, b): (&Datum, &Datum)| match a.is_null().cmp(&b.is_null()) {
        Ordering::Equal if descending => compare_typed(ty, b, a),
        Ordering::Equal => compare_typed(ty, a, b),
        by_nulls if nulls_first => by_nulls.reverse(),
        by_nulls => by_nulls,
    };
    let mut items: Vec<usize> = (0..item_count(given)).collect();
    ordering::sort_by(&mut items, ordering::may_cycle(&keys.elements), |a, b| {
        item(keys, *a).iter().zip(item(keys, *b)).map(compare).find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
    })?;
    rearranged(given, &items, given.dims[0].1)
}

/// The first steps of a Fisher-Yates shuffle. As in PostgreSQL, `setseed` has no effect on it.
fn drawn(cx: &mut EvalContext<'_>, count: usize, total: usize) -> Result<Vec<usize>> {
    let (mut items, mut steps) = ((0..total).collect::<Vec<usize>>(), Steps::default());
    for at in 0..count {
        steps.one()?;
        items.swap(at, cx.rng.random_range(at..total));
    }
    items.truncate(count);
    Ok(items)
}

pub(super) fn shuffle(cx: &mut EvalContext<'_>, x: &[Datum]) -> Result<Datum> {
    let given = array(&x[0])?;
    let total = item_count(given);
    rearranged(given, &drawn(cx, total, total)?, given.dims.first().map_or(1, |(_, lower)| *lower))
}

pub(super) fn sample(cx: &mut EvalContext<'_>, x: &[Datum]) -> Result<Datum> {
    let given = array(&x[0])?;
    let total = item_count(given);
    let count = usize::try_from(i4(&x[1])?).ok().filter(|count| *count <= total);
    let count = count.ok_or_else(|| invalid(format!("sample size must be between 0 and {total}")))?;
    rearranged(given, &drawn(cx, count, total)?, 1)
}
