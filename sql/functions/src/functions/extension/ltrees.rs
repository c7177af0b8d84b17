//! `ltree`: paths of labels, and the patterns that match them.

use crate::cancel;
use crate::error::{Result, SqlState};
use crate::functions::args::{Entry, err, i4, invalid, mismatch, s, text, txt};
use crate::functions::compare::six;
use crate::types::other::ltree::{LEVELS_MAX, Ltree};
use crate::types::{Datum, Other};

fn path(value: &Datum) -> Result<&Ltree> {
    match value {
        Datum::Other(other) if let Other::Ltree(path) = &**other => Ok(path),
        _ => Err(mismatch("ltree", value)),
    }
}

fn datum(path: Ltree) -> Datum {
    Other::Ltree(path).into()
}

/// The elements of an array of paths or patterns. Any other value stands for itself.
fn elements(value: &Datum) -> Result<&[Datum]> {
    let Datum::Array(list) = value else { return Ok(std::slice::from_ref(value)) };
    if list.dims.len() > 1 {
        return err(SqlState::ARRAY_SUBSCRIPT_ERROR, "array must be one-dimensional");
    }
    if list.elements.iter().any(Datum::is_null) {
        return err(SqlState::NULL_VALUE_NOT_ALLOWED, "array must not contain nulls");
    }
    Ok(&list.elements)
}

/// A condition on a path and one other operand.
type Test = fn(&Ltree, &Datum) -> Result<bool>;

fn is_ancestor(candidate: &Ltree, other: &Datum) -> Result<bool> {
    Ok(candidate.is_ancestor_of(path(other)?))
}

fn is_descendant(candidate: &Ltree, other: &Datum) -> Result<bool> {
    Ok(path(other)?.is_ancestor_of(candidate))
}

fn matches(candidate: &Ltree, pattern: &Datum) -> Result<bool> {
    match pattern {
        Datum::Other(other) if let Other::Lquery(query) = &**other => query.matches(candidate),
        Datum::Other(other) if let Other::LtxtQuery(query) = &**other => query.matches(candidate),
        _ => Err(mismatch("lquery or ltxtquery", pattern)),
    }
}

/// The first of `paths` that passes the test with one of `operands`, or NULL. Each may be an array.
fn first(paths: &Datum, operands: &Datum, test: Test) -> Result<Datum> {
    for operand in elements(operands)? {
        for candidate in elements(paths)? {
            cancel::check()?;
            if test(path(candidate)?, operand)? {
                return Ok(candidate.clone());
            }
        }
    }
    Ok(Datum::Null)
}

fn any(paths: &Datum, operands: &Datum, test: Test) -> Result<Datum> {
    Ok(Datum::Bool(!first(paths, operands, test)?.is_null()))
}

/// PostgreSQL scales the result by the number of labels that are left in `a`.
fn three_way(a: &Ltree, b: &Ltree) -> i32 {
    let (levels, other_levels) = (a.levels() as i32, b.levels() as i32);
    let (shared, difference) = match a.labels().zip(b.labels()).zip(0..).find(|((a, b), _)| a != b) {
        Some(((a, b), at)) if a.starts_with(b) || b.starts_with(a) => (at, a.len() as i32 - b.len() as i32),
        Some(((a, b), at)) => (at, a.cmp(b) as i32),
        None => (levels.min(other_levels), levels - other_levels),
    };
    difference.saturating_mul(10 * (levels - shared + 1))
}

/// The labels from `start` up to `end`, counted from 0.
fn between(path: &Ltree, start: i32, end: i32) -> Result<Datum> {
    if start < 0 || start as usize >= path.levels() || end < start {
        return Err(invalid("invalid positions"));
    }
    Ok(datum(path.slice(start as usize, (end - start) as usize)))
}

fn subpath(path: &Ltree, offset: i32, length: Option<i32>) -> Result<Datum> {
    let levels = path.levels() as i32;
    let from_end = |position: i32| if position < 0 { position + levels } else { position };
    // An offset before the first label wraps around once more.
    let start = from_end(from_end(offset));
    let end = match length {
        None => LEVELS_MAX as i32,
        Some(length) if length < 0 => levels + length,
        Some(length) => start.wrapping_add(length),
    };
    between(path, start, end)
}

/// The position of `part` in `whole`, from `offset` on; -1 if it is not there.
fn position(whole: &Ltree, part: &Ltree, offset: i32) -> Result<i32> {
    let (whole, part): (Vec<&str>, Vec<&str>) = (whole.labels().collect(), part.labels().collect());
    if part.is_empty() {
        return Ok(-1);
    }
    let start = if offset < 0 { whole.len().saturating_sub(offset.unsigned_abs() as usize) } else { offset as usize };
    for (at, window) in whole.windows(part.len()).enumerate().skip(start) {
        cancel::check()?;
        if *window == *part {
            return Ok(at as i32);
        }
    }
    Ok(-1)
}

/// The longest path that lies strictly above all of these; NULL if there is none.
fn common_ancestor(paths: &[Datum]) -> Result<Datum> {
    let Some(first) = paths.first().map(path).transpose()? else { return Ok(Datum::Null) };
    let mut shared = LEVELS_MAX;
    for other in paths {
        let other = path(other)?;
        let Some(above) = other.levels().checked_sub(1) else { return Ok(Datum::Null) };
        shared = first.labels().zip(other.labels()).take(shared.min(above)).take_while(|(a, b)| a == b).count();
    }
    Ok(datum(first.slice(0, shared)))
}

pub(in crate::functions) const COMPARISON: &[Entry] = six! {
    "ltree_eq" "ltree_ne" "ltree_lt" "ltree_le" "ltree_gt" "ltree_ge": |x| path(&x[0])?.compare(path(&x[1])?);
};

pub(in crate::functions) const ENTRIES: &[Entry] = &[
    s("ltree_cmp", |_, x| Ok(Datum::Int4(three_way(path(&x[0])?, path(&x[1])?)))),
    s("ltree_levels", |_, x| Ok(Datum::Int4(path(&x[0])?.levels() as i32))),
    s("ltree_between", |_, x| between(path(&x[0])?, i4(&x[1])?, i4(&x[2])?)),
    s("ltree_subpath", |_, x| subpath(path(&x[0])?, i4(&x[1])?, x.get(2).map(i4).transpose()?)),
    s("ltree_index", |_, x| position(path(&x[0])?, path(&x[1])?, x.get(2).map_or(Ok(0), i4)?).map(Datum::Int4)),
    s("ltree_to_text", |_, x| Ok(txt(path(&x[0])?.as_str()))),
    s("ltree_from_text", |_, x| Ltree::parse(text(&x[0])?).map(datum)),
    s("ltree_lca", |_, x| common_ancestor(x)),
    s("ltree_lca_of_array", |_, x| common_ancestor(elements(&x[0])?)),
    s("ltree_addltree", |_, x| path(&x[0])?.concat(path(&x[1])?).map(datum)),
    s("ltree_addtext", |_, x| path(&x[0])?.concat(&Ltree::parse(text(&x[1])?)?).map(datum)),
    s("ltree_textadd", |_, x| Ltree::parse(text(&x[0])?)?.concat(path(&x[1])?).map(datum)),
    s("ltree_is_ancestor", |_, x| any(&x[0], &x[1], is_ancestor)),
    s("ltree_is_descendant", |_, x| any(&x[0], &x[1], is_descendant)),
    s("ltree_matches", |_, x| any(&x[0], &x[1], matches)),
    s("ltree_is_matched", |_, x| any(&x[1], &x[0], matches)),
    s("ltree_first_ancestor", |_, x| first(&x[0], &x[1], is_ancestor)),
    s("ltree_first_descendant", |_, x| first(&x[0], &x[1], is_descendant)),
    s("ltree_first_match", |_, x| first(&x[0], &x[1], matches)),
];
