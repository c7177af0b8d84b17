//! Terms of ranges: cells of a grid that gets coarser from level to level.
//!
//! ```text
//!   level 2   |               |               |          each cell is as wide as 16 of the level below
//!   level 1   | | | | | | | | | | | | | | | | | | …
//!                  [=====)                               a range lies in one or two cells of the first level where it fits
//! ```
//! Whatever overlaps an interval lies, on its own level, in one of the cells that the interval touches. So a question is one stretch of cells a level. Ranges without an end are on a level of
//! their own, which is part of every question.

use super::{NOTHING_IN_IT, Question, TermSet, Terms, ones};
use crate::error::Result;
use crate::types::codec::encode_key;
use crate::types::{DataType, Datum, Range};

/// Bits of a place that one level more leaves out.
const LEVEL_BITS: u32 = 4;
/// Levels, all of 64 bits.
const LEVELS: u32 = i64::BITS / LEVEL_BITS;
/// Places between two whole numbers.
const PARTS_OF_ONE: f64 = 65_536.0;
/// First byte of the terms of a level: the levels count from here.
const LEVEL_FIRST: u8 = b'a';
/// The term of what has no end, or is too wide for any level.
const ENDLESS: &[u8] = b"~";

/// Whether values of a type have such terms: ranges over numbers and times. Those of users may be over anything.
pub(super) fn is_searched(ty: DataType) -> bool {
    ty.is_range() && !ty.is_own()
}

/// A value's place on a line. Greater values are not before smaller ones.
fn place(value: &Datum) -> i64 {
    match value {
        Datum::Int4(n) | Datum::Date(n) => i64::from(*n),
        Datum::Int8(n) | Datum::Timestamp(n) | Datum::TimestampTz(n) => *n,
        // The conversion keeps what is too great or too small at the ends. NaN is above all numbers.
        Datum::Numeric(n) => {
            let place = (n.to_f64() * PARTS_OF_ONE).floor();
            if place.is_nan() { i64::MAX } else { place as i64 }
        }
        _ => 0,
    }
}

/// The places of a range's ends; `None` for one that is open. The outer `None`: it is empty.
fn ends(range: &Range) -> Option<(Option<i64>, Option<i64>)> {
    range.bounds.as_ref().map(|(lower, upper)| (lower.value.as_ref().map(place), upper.value.as_ref().map(place)))
}

fn cell(level: u32, place: i64) -> Result<Vec<u8>> {
    let mut term = vec![LEVEL_FIRST + level as u8];
    encode_key(DataType::INT8, &Datum::Int8(place >> (level * LEVEL_BITS)), false, false, &mut term)?;
    Ok(term)
}

/// The terms of a range.
pub(super) fn terms(range: &Range, terms: &mut TermSet) -> Result<()> {
    let (from, to) = match ends(range) {
        None => {
            terms.insert(NOTHING_IN_IT.to_vec());
            return Ok(());
        }
        Some((Some(from), Some(to))) => (from, to),
        Some(_) => {
            terms.insert(ENDLESS.to_vec());
            return Ok(());
        }
    };
    let fits = |level: &u32| i128::from(to >> (level * LEVEL_BITS)) - i128::from(from >> (level * LEVEL_BITS)) <= 1;
    match (0..LEVELS).find(fits) {
        Some(level) => terms.extend([cell(level, from)?, cell(level, to)?]),
        None => _ = terms.insert(ENDLESS.to_vec()),
    }
    Ok(())
}

/// What everything has that touches an interval.
fn touching(from: i64, to: i64) -> Result<Vec<Terms>> {
    let mut any = vec![Terms::One(ENDLESS.to_vec())];
    for level in 0..LEVELS {
        let (first, last) = (cell(level, from)?, cell(level, to)?);
        any.push(if first == last { Terms::One(first) } else { Terms::Between(first, last) });
    }
    Ok(any)
}

/// What a question with a range, or one of its elements, asks.
pub(super) fn asked(question: Question, value: &Datum) -> Result<Option<Terms>> {
    let Datum::Range(range) = value else {
        let place = place(value);
        return Ok(Some(Terms::Any(touching(place, place)?)));
    };
    let nothing = || ones([NOTHING_IN_IT.to_vec()]);
    let Some((from, to)) = ends(range) else {
        return Ok(match question {
            Question::Overlaps => Some(Terms::Any(vec![])),
            Question::Contains => None,
            _ => Some(Terms::Any(nothing())),
        });
    };
    let whole = (from.unwrap_or(i64::MIN), to.unwrap_or(i64::MAX));
    let mut any = match question {
        Question::Overlaps | Question::IsContained => touching(whole.0, whole.1)?,
        // What contains a range, or is equal to it, is where the range begins.
        _ => match from.or(to) {
            Some(end) => touching(end, end)?,
            None => ones([ENDLESS.to_vec()]),
        },
    };
    if question == Question::IsContained {
        any.extend(nothing());
    }
    Ok(Some(Terms::Any(any)))
}
