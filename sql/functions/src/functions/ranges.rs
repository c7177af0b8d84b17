//! Functions and operators of ranges and multiranges. What a range can do with another one is in `types::range`.

use std::sync::Arc;

use super::FunctionBody;
use super::args::{Entry, array, err, mismatch, oid, s, text};
use super::compare::{six, three_way};
use super::order::order;
use super::strings::t;
use crate::cancel;
use crate::error::{Result, SqlError, SqlState};
use crate::types::range::Bound;
use crate::types::{DataType, Datum, Multirange, Range};

fn range(d: &Datum) -> Result<&Range> {
    match d {
        Datum::Range(range) => Ok(range),
        other => Err(mismatch("a range", other)),
    }
}

fn multirange(d: &Datum) -> Result<&Multirange> {
    match d {
        Datum::Multirange(multirange) => Ok(multirange),
        other => Err(mismatch("a multirange", other)),
    }
}

fn made(range: Range) -> Datum {
    Datum::Range(Arc::new(range))
}

fn set(multirange: Multirange) -> Datum {
    Datum::Multirange(Arc::new(multirange))
}

fn yes(answer: bool) -> Result<Datum> {
    Ok(Datum::Bool(answer))
}

/// Either as a multirange's ranges: a range stands for itself.
fn ranges(d: &Datum) -> Result<&[Range]> {
    match d {
        Datum::Range(range) => Ok(std::slice::from_ref(range)),
        other => Ok(&multirange(other)?.ranges),
    }
}

/// Lower and upper end of a range, or of the least range with all of a multirange.
fn hull(d: &Datum) -> Result<Range> {
    match d {
        Datum::Range(range) => Ok(Range::clone(range)),
        other => {
            let set = multirange(other)?;
            set.hull(set.ty.range_of().unwrap_or(set.ty))
        }
    }
}

fn end(d: &Datum, upper: bool) -> Result<Option<Bound>> {
    Ok(hull(d)?.bounds.map(|(low, high)| if upper { high } else { low }))
}

fn value(d: &Datum, upper: bool) -> Result<Datum> {
    Ok(end(d, upper)?.and_then(|bound| bound.value).unwrap_or(Datum::Null))
}

fn inclusive(d: &Datum, upper: bool) -> Result<Datum> {
    yes(end(d, upper)?.is_some_and(|bound| bound.inclusive))
}

fn infinite(d: &Datum, upper: bool) -> Result<Datum> {
    yes(end(d, upper)?.is_some_and(|bound| bound.value.is_none()))
}

/// Whether every range of `b` lies in one of `a`.
fn contains(a: &Datum, b: &Datum) -> Result<Datum> {
    let (a, b) = (ranges(a)?, ranges(b)?);
    yes(cancel::catch(|| cancel::checked(b).all(|inner| inner.is_empty() || a.iter().any(|outer| outer.contains(inner))))?)
}

fn overlaps(a: &Datum, b: &Datum) -> Result<Datum> {
    let (a, b) = (ranges(a)?, ranges(b)?);
    yes(cancel::catch(|| cancel::checked(a).any(|x| b.iter().any(|y| x.overlaps(y))))?)
}

/// What only the ends of both decide; of something empty it is false.
fn by_ends(a: &Datum, b: &Datum, test: fn(&Range, &Range) -> bool) -> Result<Datum> {
    yes(test(&hull(a)?, &hull(b)?))
}

fn adjacent(a: &Datum, b: &Datum) -> Result<Datum> {
    yes(hull(a)?.adjacent(&hull(b)?)?)
}

fn bound(d: &Datum) -> Option<Datum> {
    (!d.is_null()).then(|| d.clone())
}

/// `int4range(1, 5, '[]')`
fn construct(ty: DataType, x: &[Datum]) -> Result<Datum> {
    let flags = match x.get(2) {
        None => "[)",
        Some(Datum::Null) => return err(SqlState::of("22000"), "range constructor flags argument must not be null"),
        Some(flags) => text(flags)?,
    };
    Range::with_flags(ty, bound(&x[0]), bound(&x[1]), flags).map(made)
}

/// The built-in range type over the type of the arguments.
fn construct_built_in(types: &[DataType], x: &[Datum]) -> Result<Datum> {
    let ty = types.iter().find_map(|ty| ty.built_in_range_over());
    construct(ty.ok_or_else(|| SqlError::internal("a range over a type without ranges"))?, x)
}

/// A multirange of these ranges.
fn collected(ty: DataType, ranges: impl IntoIterator<Item = Datum>) -> Result<Datum> {
    let missing = || SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "multirange values cannot contain null members");
    let one = |d: Datum| match d {
        Datum::Range(range) => Ok(Arc::unwrap_or_clone(range)),
        _ => Err(missing()),
    };
    Multirange::new(ty, ranges.into_iter().map(one).collect::<Result<_>>()?).map(set)
}

fn multirange_over(ty: DataType) -> Result<DataType> {
    ty.multirange_of().ok_or_else(|| SqlError::internal("a multirange over no range type"))
}

fn empty_of(ty: u32) -> Result<Datum> {
    Ok(set(Multirange { ty: DataType(ty), ranges: vec![] }))
}

/// How far apart two values are, as `subtype_diff` says it.
fn difference(x: &[Datum], unit: f64) -> Result<Datum> {
    let number = |d: &Datum| match d {
        Datum::Date(n) => Some(f64::from(*n)),
        Datum::Timestamp(n) | Datum::TimestampTz(n) => Some(*n as f64),
        Datum::Numeric(n) => Some(n.to_f64()),
        other => other.as_i64().map(|n| n as f64),
    };
    match (number(&x[0]), number(&x[1])) {
        (Some(a), Some(b)) => Ok(Datum::Float8((a - b) / unit)),
        _ => Err(mismatch("a number", &x[0])),
    }
}

/// Comparison operators.
pub(super) const COMPARISON: &[Entry] = six! {
    "range_eq" "range_ne" "range_lt" "range_le" "range_gt" "range_ge": |x| order(&x[0], &x[1])?;
    "multirange_eq" "multirange_ne" "multirange_lt" "multirange_le" "multirange_gt" "multirange_ge": |x| order(&x[0], &x[1])?;
};

macro_rules! same {
    ($($body:expr => $($key:literal)*;)*) => { &[$($(s($key, $body),)*)*] };
}

/// What a range and a multirange answer alike.
pub(super) const ALIKE: &[Entry] = same! {
    |_, x| value(&x[0], false) => "range_lower" "multirange_lower";
    |_, x| value(&x[0], true) => "range_upper" "multirange_upper";
    |_, x| inclusive(&x[0], false) => "range_lower_inc" "multirange_lower_inc";
    |_, x| inclusive(&x[0], true) => "range_upper_inc" "multirange_upper_inc";
    |_, x| infinite(&x[0], false) => "range_lower_inf" "multirange_lower_inf";
    |_, x| infinite(&x[0], true) => "range_upper_inf" "multirange_upper_inf";
    |_, x| yes(ranges(&x[0])?.iter().all(Range::is_empty)) => "range_empty" "multirange_empty";
    |_, x| Ok(three_way(order(&x[0], &x[1])?)) => "range_cmp" "multirange_cmp";
    |_, x| contains(&x[0], &x[1]) => "range_contains" "multirange_contains_multirange" "multirange_contains_range" "range_contains_multirange";
    |_, x| contains(&x[1], &x[0]) => "range_contained_by" "multirange_contained_by_multirange" "multirange_contained_by_range"
        "range_contained_by_multirange";
    |_, x| yes(ranges(&x[0])?.iter().any(|r| r.contains_element(&x[1]))) => "range_contains_elem" "multirange_contains_elem";
    |_, x| yes(ranges(&x[1])?.iter().any(|r| r.contains_element(&x[0]))) => "elem_contained_by_range" "elem_contained_by_multirange";
    |_, x| overlaps(&x[0], &x[1]) => "range_overlaps" "multirange_overlaps_multirange" "multirange_overlaps_range" "range_overlaps_multirange";
    |_, x| by_ends(&x[0], &x[1], Range::before) => "range_before" "multirange_before_multirange" "multirange_before_range"
        "range_before_multirange";
    |_, x| by_ends(&x[1], &x[0], Range::before) => "range_after" "multirange_after_multirange" "multirange_after_range"
        "range_after_multirange";
    |_, x| by_ends(&x[0], &x[1], Range::over_left) => "range_overleft" "multirange_overleft_multirange" "multirange_overleft_range"
        "range_overleft_multirange";
    |_, x| by_ends(&x[0], &x[1], Range::over_right) => "range_overright" "multirange_overright_multirange" "multirange_overright_range"
        "range_overright_multirange";
    |_, x| adjacent(&x[0], &x[1]) => "range_adjacent" "multirange_adjacent_multirange" "multirange_adjacent_range" "range_adjacent_multirange";
    |_, x| difference(x, 1.0) => "int4range_subdiff" "int8range_subdiff" "numrange_subdiff" "daterange_subdiff";
    |_, x| difference(x, 1e6) => "tsrange_subdiff" "tstzrange_subdiff";
    |_, x| Ok(x[0].clone()) => "int4range_canonical" "int8range_canonical" "daterange_canonical";
};

pub(super) const ENTRIES: &[Entry] = &[
    t("range_constructor2", |_, types, x| construct_built_in(types, x)),
    t("range_constructor3", |_, types, x| construct_built_in(types, x)),
    s("range_of_type", |_, x| construct(DataType(oid(&x[0])?), &x[1..])),
    s("int4multirange()", |_, _| empty_of(4451)),
    s("nummultirange()", |_, _| empty_of(4532)),
    s("tsmultirange()", |_, _| empty_of(4533)),
    s("tstzmultirange()", |_, _| empty_of(4534)),
    s("datemultirange()", |_, _| empty_of(4535)),
    s("int8multirange()", |_, _| empty_of(4536)),
    s("multirange_constructor1", |_, x| collected(multirange_over(range(&x[0])?.ty)?, [x[0].clone()])),
    s("multirange_constructor2", |_, x| {
        let all = array(&x[0])?;
        if all.dims.len() > 1 {
            return err(SqlState::of("2202E"), "multiranges cannot be constructed from multidimensional arrays");
        }
        collected(multirange_over(all.element)?, all.elements.iter().cloned())
    }),
    s("range_intersect", |_, x| range(&x[0])?.intersect(range(&x[1])?).map(made)),
    s("range_union", |_, x| range(&x[0])?.union(range(&x[1])?).map(made)),
    s("range_minus", |_, x| range(&x[0])?.minus(range(&x[1])?).map(made)),
    s("range_merge", |_, x| range(&x[0])?.merge(range(&x[1])?).map(made)),
    s("range_merge_from_multirange", |_, x| hull(&x[0]).map(made)),
    s("multirange_intersect", |_, x| multirange(&x[0])?.intersect(multirange(&x[1])?).map(set)),
    s("multirange_union", |_, x| multirange(&x[0])?.union(multirange(&x[1])?).map(set)),
    s("multirange_minus", |_, x| multirange(&x[0])?.minus(multirange(&x[1])?).map(set)),
    (
        "multirange_unnest",
        FunctionBody::Set {
            rows: |_, x, emit| multirange(&x[0])?.ranges.iter().try_for_each(|range| emit(vec![made(range.clone())])),
            columns: &[],
        },
    ),
];
