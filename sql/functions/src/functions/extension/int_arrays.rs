//! `intarray`: arrays of integers without NULLs, as lists and as sets.

use std::sync::Arc;

use crate::error::{Result, SqlState};
use crate::functions::args::{Entry, array, err, i4, invalid, mismatch, one_dimension, s, text};
use crate::types::limits::reserve_array;
use crate::types::{Array, DataType, Datum, Other};

/// The elements of an array. An integer stands for an array of one.
fn list(value: &Datum) -> Result<Vec<i32>> {
    let Datum::Array(array) = value else { return Ok(vec![i4(value)?]) };
    let read = |element: &Datum| {
        if element.is_null() { err(SqlState::NULL_VALUE_NOT_ALLOWED, "array must not contain nulls") } else { i4(element) }
    };
    array.elements.iter().map(read).collect()
}

fn sorted(mut numbers: Vec<i32>) -> Vec<i32> {
    numbers.sort_unstable();
    numbers
}

fn distinct(numbers: Vec<i32>) -> Vec<i32> {
    let mut numbers = sorted(numbers);
    numbers.dedup();
    numbers
}

fn concatenated(a: &Datum, b: &Datum) -> Result<Vec<i32>> {
    Ok([list(a)?, list(b)?].concat())
}

/// The distinct elements of `a`, in order, that are in `b` or, unless `is_shared`, that are not.
fn filtered(a: &Datum, b: &Datum, is_shared: bool) -> Result<Vec<i32>> {
    let (mut kept, other) = (distinct(list(a)?), sorted(list(b)?));
    kept.retain(|number| other.binary_search(number).is_ok() == is_shared);
    Ok(kept)
}

fn datum(numbers: Vec<i32>) -> Result<Datum> {
    let _claim = reserve_array(numbers.len(), 0)?;
    Ok(one_dimension(DataType::INT4, numbers.into_iter().map(Datum::Int4).collect()))
}

/// An array with the elements that `change` leaves. It keeps its lower bounds. If it loses elements, the rest lie along its first dimension.
fn changed(value: &Datum, change: impl FnOnce(&mut Vec<i32>)) -> Result<Datum> {
    let (before, mut numbers) = (array(value)?, list(value)?);
    change(&mut numbers);
    if numbers.is_empty() {
        return datum(numbers);
    }
    let mut dims = before.dims.clone();
    if numbers.len() < before.elements.len() {
        for (at, (length, _)) in dims.iter_mut().enumerate() {
            *length = if at == 0 { numbers.len() as i32 } else { 1 };
        }
    }
    Ok(Datum::Array(Arc::new(Array { element: DataType::INT4, dims, elements: numbers.into_iter().map(Datum::Int4).collect() })))
}

fn sort_descending(numbers: &mut [i32]) {
    numbers.sort_unstable_by_key(|number| std::cmp::Reverse(*number));
}

fn sort_in_direction(value: &Datum, direction: &str) -> Result<Datum> {
    if direction.eq_ignore_ascii_case("desc") {
        changed(value, |numbers| sort_descending(numbers))
    } else if direction.eq_ignore_ascii_case("asc") || list(value)?.len() < 2 {
        changed(value, |numbers| numbers.sort_unstable())
    } else {
        Err(invalid("second parameter must be \"ASC\" or \"DESC\""))
    }
}

/// Negative arguments count from the end. A length of 0 takes the rest.
fn subarray(numbers: &[i32], start: i32, length: i32) -> Result<Datum> {
    let count = numbers.len() as i32;
    let start = if start < 0 { count + start } else { (start - 1).max(0) };
    let end = if length <= 0 { count + length } else { start.wrapping_add(length) };
    datum(numbers.get(start.max(0) as usize..end.clamp(0, count) as usize).unwrap_or_default().to_vec())
}

fn satisfies(numbers: &Datum, query: &Datum) -> Result<Datum> {
    let numbers = sorted(list(numbers)?);
    match query {
        Datum::Other(other) if let Other::IntQuery(query) = &**other => {
            query.evaluate(|number| numbers.binary_search(number).is_ok()).map(Datum::Bool)
        }
        _ => Err(mismatch("query_int", query)),
    }
}

pub(in crate::functions) const ENTRIES: &[Entry] = &[
    s("intarray_satisfies", |_, x| satisfies(&x[0], &x[1])),
    s("intarray_is_satisfied", |_, x| satisfies(&x[1], &x[0])),
    s("intarray_contains", |_, x| Ok(Datum::Bool(filtered(&x[1], &x[0], false)?.is_empty()))),
    s("intarray_contained", |_, x| Ok(Datum::Bool(filtered(&x[0], &x[1], false)?.is_empty()))),
    s("intarray_overlap", |_, x| Ok(Datum::Bool(!filtered(&x[0], &x[1], true)?.is_empty()))),
    s("intarray_same", |_, x| Ok(Datum::Bool(sorted(list(&x[0])?) == sorted(list(&x[1])?)))),
    s("intarray_different", |_, x| Ok(Datum::Bool(sorted(list(&x[0])?) != sorted(list(&x[1])?)))),
    s("intarray_union", |_, x| datum(distinct(concatenated(&x[0], &x[1])?))),
    s("intarray_inter", |_, x| datum(filtered(&x[0], &x[1], true)?)),
    s("intarray_subtract", |_, x| datum(filtered(&x[0], &x[1], false)?)),
    s("intarray_push", |_, x| datum(concatenated(&x[0], &x[1])?)),
    s("intarray_intset", |_, x| datum(list(&x[0])?)),
    s("intarray_icount", |_, x| Ok(Datum::Int4(array(&x[0])?.elements.len() as i32))),
    s("intarray_sort", |_, x| sort_in_direction(&x[0], x.get(1).map_or(Ok("asc"), text)?)),
    s("intarray_sort_desc", |_, x| sort_in_direction(&x[0], "desc")),
    s("intarray_uniq", |_, x| changed(&x[0], Vec::dedup)),
    s("intarray_subarray", |_, x| subarray(&list(&x[0])?, i4(&x[1])?, x.get(2).map_or(Ok(0), i4)?)),
    s("intarray_idx", |_, x| {
        let wanted = i4(&x[1])?;
        Ok(Datum::Int4(list(&x[0])?.iter().position(|number| *number == wanted).map_or(0, |at| at as i32 + 1)))
    }),
    s("intarray_del_elem", |_, x| {
        let unwanted = i4(&x[1])?;
        changed(&x[0], |numbers| numbers.retain(|number| *number != unwanted))
    }),
];
