//! `cube`: points and boxes of many dimensions.

use crate::error::{Result, SqlState};
use crate::functions::args::{Entry, array, err, f8, i4, mismatch, s};
use crate::functions::compare::{six, three_way};
use crate::types::other::cube::{Cube, DIMENSIONS_MAX, check_dimensions, larger, smaller};
use crate::types::{Datum, Other};

const CANNOT_EXTEND: &str = "can't extend cube";
const TOO_LONG: &str = "array is too long";

pub(super) fn cube(value: &Datum) -> Result<&Cube> {
    match value {
        Datum::Other(other) if let Other::Cube(cube) = &**other => Ok(cube),
        _ => Err(mismatch("cube", value)),
    }
}

pub(super) fn datum(cube: Cube) -> Datum {
    Other::Cube(cube).into()
}

fn elements<T>(list: &Datum, read: fn(&Datum) -> Result<T>) -> Result<Vec<T>> {
    let elements = &array(list)?.elements;
    if elements.iter().any(Datum::is_null) {
        return err(SqlState::ARRAY_SUBSCRIPT_ERROR, "cannot work with arrays containing NULLs");
    }
    elements.iter().map(read).collect()
}

fn from_array(coordinates: &Datum) -> Result<Cube> {
    let coordinates = elements(coordinates, f8)?;
    check_dimensions(coordinates.len(), TOO_LONG)?;
    Ok(Cube::point(coordinates))
}

fn from_arrays(first: &Datum, second: &Datum) -> Result<Cube> {
    let (first, second) = (elements(first, f8)?, elements(second, f8)?);
    check_dimensions(first.len(), CANNOT_EXTEND)?;
    if first.len() != second.len() {
        return err(SqlState::ARRAY_SUBSCRIPT_ERROR, "UR and LL arrays must be of same length");
    }
    Ok(Cube::from_intervals(first.into_iter().zip(second)))
}

/// A point with a NaN stays a point, although its corners do not compare equal.
fn rebuilt(is_point: bool, intervals: impl Iterator<Item = (f64, f64)>) -> Cube {
    if is_point { Cube::point(intervals.map(|(first, _)| first).collect()) } else { Cube::from_intervals(intervals) }
}

/// Adds a dimension.
fn extended(cube: &Cube, first: f64, second: Option<f64>) -> Result<Cube> {
    check_dimensions(cube.dimensions() + 1, CANNOT_EXTEND)?;
    let intervals = (0..cube.dimensions()).map(|at| cube.interval(at)).chain([(first, second.unwrap_or(first))]);
    Ok(rebuilt(cube.is_point() && second.is_none_or(|second| second == first), intervals))
}

/// The position of a dimension that SQL counts from 1.
fn dimension(cube: &Cube, number: i32) -> Option<usize> {
    usize::try_from(number).ok()?.checked_sub(1).filter(|at| *at < cube.dimensions())
}

fn subset(cube: &Cube, numbers: &Datum) -> Result<Cube> {
    let numbers = elements(numbers, i4)?;
    check_dimensions(numbers.len(), TOO_LONG)?;
    match numbers.into_iter().map(|number| dimension(cube, number)).collect::<Option<Vec<usize>>>() {
        Some(chosen) => Ok(rebuilt(cube.is_point(), chosen.into_iter().map(|at| cube.interval(at)))),
        None => err(SqlState::ARRAY_SUBSCRIPT_ERROR, "Index out of bounds"),
    }
}

/// Chooses one of two coordinates.
type Choice = fn(f64, f64) -> f64;

/// The union or the intersection: `low` and `high` choose among the two cubes' bounds.
fn combined(a: &Cube, b: &Cube, low: Choice, high: Choice) -> Cube {
    let (wide, narrow) = if a.dimensions() < b.dimensions() { (b, a) } else { (a, b) };
    Cube::from_intervals((0..wide.dimensions()).map(|at| {
        // The order decides between the two zeros, and whether NaN is kept.
        let (a, b) = if at < narrow.dimensions() { (wide, narrow) } else { (narrow, wide) };
        (low(a.low(at), b.low(at)), high(a.high(at), b.high(at)))
    }))
}

/// Dimensions that only `whole` has are ignored.
fn contains(whole: &Cube, part: &Cube) -> bool {
    let sticks_out = |at: usize| {
        if at < whole.dimensions() {
            whole.low(at) > part.low(at) || whole.high(at) < part.high(at)
        } else {
            part.interval(at) != (0.0, 0.0)
        }
    };
    !(0..part.dimensions()).any(sticks_out)
}

fn overlaps(a: &Cube, b: &Cube) -> bool {
    !(0..a.dimensions().max(b.dimensions())).any(|at| a.low(at) > b.high(at) || a.high(at) < b.low(at))
}

fn volume(cube: &Cube) -> f64 {
    if cube.is_point() { 0.0 } else { (0..cube.dimensions()).map(|at| cube.interval(at)).map(|(a, b)| (b - a).abs()).product() }
}

/// The gap between two cubes in each dimension.
fn gaps<'a>(a: &'a Cube, b: &'a Cube) -> impl Iterator<Item = f64> {
    let (a, b) = if a.dimensions() < b.dimensions() { (b, a) } else { (a, b) };
    let gap = |((a1, a2), (b1, b2)): ((f64, f64), (f64, f64))| {
        let pairs = [(a1, b1), (a1, b2), (a2, b1), (a2, b2)];
        if pairs.iter().all(|(a, b)| a <= b) {
            smaller(b1, b2) - larger(a1, a2)
        } else if pairs.iter().all(|(a, b)| a > b) {
            smaller(a1, a2) - larger(b1, b2)
        } else {
            0.0
        }
    };
    (0..a.dimensions()).map(move |at| (a.interval(at), b.interval(at))).map(gap)
}

/// The Euclidean distance.
pub(super) fn distance(a: &Cube, b: &Cube) -> f64 {
    gaps(a, b).fold(0.0, |sum: f64, gap| sum + gap * gap).sqrt()
}

fn bound(cube: &Cube, number: i32, of: fn(&Cube, usize) -> f64) -> Datum {
    Datum::Float8(dimension(cube, number).map_or(0.0, |at| of(cube, at)))
}

/// `->`: the coordinates of the first corner, then those of the second.
fn coordinate(cube: &Cube, number: i32) -> Result<f64> {
    let in_first = dimension(cube, number).map(|at| cube.interval(at).0);
    let in_second = || dimension(cube, number.saturating_sub(cube.dimensions() as i32)).map(|at| cube.interval(at).1);
    in_first.or_else(in_second).map_or_else(|| err(SqlState::ARRAY_SUBSCRIPT_ERROR, format!("cube index {number} is out of bounds")), Ok)
}

/// `~>`: the lower and the upper bound of each dimension in turn. A negative number negates the bound.
fn numbered_bound(cube: &Cube, number: i32) -> Result<f64> {
    let Some(position) = (number.unsigned_abs() as usize).checked_sub(1) else {
        return err(SqlState::ARRAY_SUBSCRIPT_ERROR, "zero cube index is not defined");
    };
    let value = if position.is_multiple_of(2) { cube.low(position / 2) } else { cube.high(position / 2) };
    Ok(if number < 0 { -value } else { value })
}

/// Moves all bounds outwards by `radius`. A cube that grows gets at least `dimensions` dimensions.
pub(super) fn enlarged(cube: &Cube, radius: f64, dimensions: i32) -> Cube {
    let wanted = if radius > 0.0 { usize::try_from(dimensions).unwrap_or(0).min(DIMENSIONS_MAX) } else { 0 };
    Cube::from_intervals((0..cube.dimensions().max(wanted)).map(|at| {
        let (a, b) = cube.interval(at);
        let (low, high) = if a >= b { (b - radius, a + radius) } else { (a - radius, b + radius) };
        let middle = (low + high) / 2.0;
        if low > high { (middle, middle) } else { (low, high) }
    }))
}

pub(in crate::functions) const COMPARISON: &[Entry] = six! {
    "cube_eq" "cube_ne" "cube_lt" "cube_le" "cube_gt" "cube_ge": |x| cube(&x[0])?.operator_order(cube(&x[1])?);
};

pub(in crate::functions) const ENTRIES: &[Entry] = &[
    s("cube_cmp", |_, x| Ok(three_way(cube(&x[0])?.operator_order(cube(&x[1])?)))),
    s("cube_f8", |_, x| Ok(datum(Cube::point(vec![f8(&x[0])?])))),
    s("cube_f8_f8", |_, x| Ok(datum(Cube::from_intervals([(f8(&x[0])?, f8(&x[1])?)])))),
    s("cube_a_f8", |_, x| from_array(&x[0]).map(datum)),
    s("cube_a_f8_f8", |_, x| from_arrays(&x[0], &x[1]).map(datum)),
    s("cube_extend", |_, x| extended(cube(&x[0])?, f8(&x[1])?, x.get(2).map(f8).transpose()?).map(datum)),
    s("cube_subset", |_, x| subset(cube(&x[0])?, &x[1]).map(datum)),
    s("cube_union", |_, x| Ok(datum(combined(cube(&x[0])?, cube(&x[1])?, smaller, larger)))),
    s("cube_inter", |_, x| Ok(datum(combined(cube(&x[0])?, cube(&x[1])?, larger, smaller)))),
    s("cube_enlarge", |_, x| Ok(datum(enlarged(cube(&x[0])?, f8(&x[1])?, i4(&x[2])?)))),
    s("cube_contains", |_, x| Ok(Datum::Bool(contains(cube(&x[0])?, cube(&x[1])?)))),
    s("cube_contained", |_, x| Ok(Datum::Bool(contains(cube(&x[1])?, cube(&x[0])?)))),
    s("cube_overlap", |_, x| Ok(Datum::Bool(overlaps(cube(&x[0])?, cube(&x[1])?)))),
    s("cube_is_point", |_, x| Ok(Datum::Bool(cube(&x[0])?.is_point()))),
    s("cube_dim", |_, x| Ok(Datum::Int4(cube(&x[0])?.dimensions() as i32))),
    s("cube_size", |_, x| Ok(Datum::Float8(volume(cube(&x[0])?)))),
    s("cube_distance", |_, x| Ok(Datum::Float8(distance(cube(&x[0])?, cube(&x[1])?)))),
    s("distance_taxicab", |_, x| Ok(Datum::Float8(gaps(cube(&x[0])?, cube(&x[1])?).fold(0.0, |sum, gap| sum + gap.abs())))),
    s("distance_chebyshev", |_, x| Ok(Datum::Float8(gaps(cube(&x[0])?, cube(&x[1])?).fold(0.0, |most, gap| larger(gap, most))))),
    s("cube_ll_coord", |_, x| Ok(bound(cube(&x[0])?, i4(&x[1])?, Cube::low))),
    s("cube_ur_coord", |_, x| Ok(bound(cube(&x[0])?, i4(&x[1])?, Cube::high))),
    s("cube_coord", |_, x| coordinate(cube(&x[0])?, i4(&x[1])?).map(Datum::Float8)),
    s("cube_coord_llur", |_, x| numbered_bound(cube(&x[0])?, i4(&x[1])?).map(Datum::Float8)),
];
