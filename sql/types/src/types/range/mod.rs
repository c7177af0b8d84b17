//! Ranges and multiranges: the values, their order, and what can be done with them.
//!
//! A range is empty, or has a lower and an upper [`Bound`]. Those over integers and dates are kept as `[lower, upper)`, so that equal sets are equal values. A
//! multirange holds ranges that are not empty, in their order, with something between any two.

mod binary;
mod ops;
mod text;

use std::cmp::Ordering;

pub(super) use binary::{read_multirange, read_range, write_multirange, write_range};
pub(super) use text::{multirange_text, parse_multirange, parse_range, range_text};

use super::own::{OwnKind, Shape, shape};
use super::{DataType, Datum};
use crate::error::{Result, SqlError, SqlState};

/// Built-in ranges: range, multirange, type of the bounds.
const BUILT_IN: [(DataType, DataType, DataType); 6] = [
    (DataType(3904), DataType(4451), DataType::INT4),
    (DataType(3906), DataType(4532), DataType::NUMERIC),
    (DataType(3908), DataType(4533), DataType::TIMESTAMP),
    (DataType(3910), DataType(4534), DataType::TIMESTAMPTZ),
    (DataType(3912), DataType(4535), DataType::DATE),
    (DataType(3926), DataType(4536), DataType::INT8),
];

/// A range.
#[derive(Clone, Debug)]
pub struct Range {
    /// Its type.
    pub ty: DataType,
    /// Lower and upper bound; None when it is empty.
    pub bounds: Option<(Bound, Bound)>,
}

/// An end of a range.
#[derive(Clone, Debug)]
pub struct Bound {
    /// None: it has no end there.
    pub value: Option<Datum>,
    /// Whether the value belongs to the range.
    pub inclusive: bool,
}

/// A set of ranges.
#[derive(Clone, Debug)]
pub struct Multirange {
    /// Its type.
    pub ty: DataType,
    /// The ranges, of its range type.
    pub ranges: Vec<Range>,
}

impl DataType {
    /// Whether values are [`Datum::Range`].
    pub fn is_range(self) -> bool {
        BUILT_IN.iter().any(|r| r.0 == self) || self.own_kind() == Some(OwnKind::Range)
    }
    /// Whether values are [`Datum::Multirange`].
    pub fn is_multirange(self) -> bool {
        BUILT_IN.iter().any(|r| r.1 == self) || self.own_kind() == Some(OwnKind::Multirange)
    }
    /// The type of the bounds of a range type.
    pub fn range_subtype(self) -> Option<DataType> {
        if self.is_own() {
            return match shape(self)? {
                Shape::Range(subtype) => Some(subtype),
                _ => None,
            };
        }
        BUILT_IN.iter().find(|r| r.0 == self).map(|r| r.2)
    }
    /// The multirange type over a range type.
    pub fn multirange_of(self) -> Option<DataType> {
        if self.own_kind() == Some(OwnKind::Range) {
            return self.own_counterpart();
        }
        BUILT_IN.iter().find(|r| r.0 == self).map(|r| r.1)
    }
    /// The range type in a multirange type.
    pub fn range_of(self) -> Option<DataType> {
        if self.own_kind() == Some(OwnKind::Multirange) {
            return self.own_counterpart();
        }
        BUILT_IN.iter().find(|r| r.1 == self).map(|r| r.0)
    }
    /// The built-in range type over a type.
    pub fn built_in_range_over(self) -> Option<DataType> {
        BUILT_IN.iter().find(|r| r.2 == self).map(|r| r.0)
    }
}

fn invalid(message: &str) -> SqlError {
    SqlError::new(SqlState::of("22000"), message)
}

impl Bound {
    /// No end.
    pub(crate) fn open() -> Self {
        Bound { value: None, inclusive: false }
    }
    /// An end that belongs to the range or not.
    pub fn new(value: Option<Datum>, inclusive: bool) -> Self {
        // What has no end does not have it inside either.
        let inclusive = inclusive && value.is_some();
        Bound { value, inclusive }
    }
    fn flipped(&self) -> Bound {
        Bound { value: self.value.clone(), inclusive: !self.inclusive }
    }
}

/// Which end of a range a bound is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    Lower,
    Upper,
}

/// The order of two ends on the line: `(5` is behind `[5`, and `5)` before it.
fn compare_ends(a: &Bound, a_end: End, b: &Bound, b_end: End) -> Ordering {
    let outside = |end| if end == End::Lower { Ordering::Less } else { Ordering::Greater };
    let aside = |bound: &Bound, end| match (bound.inclusive, end) {
        (true, _) => 0,
        (false, End::Lower) => 1,
        (false, End::Upper) => -1,
    };
    match (&a.value, &b.value) {
        (None, None) if a_end == b_end => Ordering::Equal,
        (None, _) => outside(a_end),
        (_, None) => outside(b_end).reverse(),
        (Some(x), Some(y)) => x.compare(y).then_with(|| aside(a, a_end).cmp(&aside(b, b_end))),
    }
}

/// The next value of a type whose values can be counted; None for others, and where there is none.
fn successor(ty: DataType, value: &Datum) -> Result<Option<Datum>> {
    let out_of_range = |what: &str| SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, format!("{what} out of range"));
    // A range type of a user over integers has no canonical form, as in PostgreSQL without a function for it.
    if ty.is_own() {
        return Ok(None);
    }
    Ok(match value {
        Datum::Int4(n) => Some(Datum::Int4(n.checked_add(1).ok_or_else(|| out_of_range("integer"))?)),
        Datum::Int8(n) => Some(Datum::Int8(n.checked_add(1).ok_or_else(|| out_of_range("bigint"))?)),
        Datum::Date(i32::MIN | i32::MAX) => None,
        Datum::Date(n) => {
            super::datetime::check_date(n + 1).map_err(|_| SqlError::new(SqlState::DATETIME_FIELD_OVERFLOW, "date out of range"))?;
            Some(Datum::Date(n + 1))
        }
        _ => None,
    })
}

impl Range {
    /// The range with nothing in it.
    pub fn empty(ty: DataType) -> Self {
        Range { ty, bounds: None }
    }

    /// A range from its ends, in its normal form.
    ///
    /// # Errors
    /// `22000` when the ends are the wrong way round, `22003` when the normal form of an end does not exist.
    pub(crate) fn new(ty: DataType, mut lower: Bound, mut upper: Bound) -> Result<Self> {
        if let (Some(low), Some(high)) = (&lower.value, &upper.value) {
            match low.compare(high) {
                Ordering::Greater => return Err(invalid("range lower bound must be less than or equal to range upper bound")),
                Ordering::Equal if !(lower.inclusive && upper.inclusive) => return Ok(Range::empty(ty)),
                _ => {}
            }
        }
        if let (Some(value), false) = (&lower.value, lower.inclusive)
            && let Some(next) = successor(ty, value)?
        {
            lower = Bound { value: Some(next), inclusive: true };
        }
        if let (Some(value), true) = (&upper.value, upper.inclusive)
            && let Some(next) = successor(ty, value)?
        {
            upper = Bound { value: Some(next), inclusive: false };
        }
        if let (Some(low), Some(high)) = (&lower.value, &upper.value)
            && low.compare(high).is_ge()
            && !(lower.inclusive && upper.inclusive)
        {
            return Ok(Range::empty(ty));
        }
        Ok(Range { ty, bounds: Some((lower, upper)) })
    }

    /// From the flags `[)` and the like.
    ///
    /// # Errors
    /// `42601` for other flags, and what [`Range::new`] refuses.
    pub fn with_flags(ty: DataType, lower: Option<Datum>, upper: Option<Datum>, flags: &str) -> Result<Self> {
        let (from, to) = match flags {
            "[]" => (true, true),
            "[)" => (true, false),
            "(]" => (false, true),
            "()" => (false, false),
            _ => {
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, "invalid range bound flags")
                    .hint("Valid values are \"[]\", \"[)\", \"(]\", and \"()\"."));
            }
        };
        Range::new(ty, Bound::new(lower, from), Bound::new(upper, to))
    }

    /// Whether nothing is in it.
    pub fn is_empty(&self) -> bool {
        self.bounds.is_none()
    }

    /// The order of ranges: empty ones first, then by lower and upper end.
    pub(crate) fn compare(&self, other: &Range) -> Ordering {
        match (&self.bounds, &other.bounds) {
            (None, None) => Ordering::Equal,
            (None, _) => Ordering::Less,
            (_, None) => Ordering::Greater,
            (Some((a, b)), Some((c, d))) => {
                compare_ends(a, End::Lower, c, End::Lower).then_with(|| compare_ends(b, End::Upper, d, End::Upper))
            }
        }
    }

    /// Bytes on the heap.
    pub(crate) fn size(&self) -> usize {
        let bound = |b: &Bound| b.value.as_ref().map_or(0, Datum::size);
        size_of::<Range>() + self.bounds.as_ref().map_or(0, |(a, b)| bound(a) + bound(b))
    }
}

impl Multirange {
    /// The set of what is in any of these ranges.
    pub fn new(ty: DataType, mut ranges: Vec<Range>) -> Result<Self> {
        ranges.retain(|r| !r.is_empty());
        ranges.sort_by(Range::compare);
        let mut merged: Vec<Range> = Vec::with_capacity(ranges.len());
        for range in ranges {
            match merged.last_mut() {
                Some(last) if last.overlaps(&range) || last.adjacent(&range)? => *last = last.merge(&range)?,
                _ => merged.push(range),
            }
        }
        Ok(Multirange { ty, ranges: merged })
    }

    /// The order of sets: range by range, a shorter one first.
    pub(crate) fn compare(&self, other: &Multirange) -> Ordering {
        let ranges = self.ranges.iter().zip(&other.ranges).map(|(a, b)| a.compare(b)).find(|o| o.is_ne());
        ranges.unwrap_or_else(|| self.ranges.len().cmp(&other.ranges.len()))
    }

    /// Bytes on the heap.
    pub(crate) fn size(&self) -> usize {
        size_of::<Multirange>() + self.ranges.iter().map(Range::size).sum::<usize>()
    }
}

impl std::hash::Hash for Range {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        for bound in self.bounds.iter().flat_map(|(a, b)| [a, b]) {
            bound.value.hash(state);
            bound.inclusive.hash(state);
        }
    }
}
