//! `cube`: a point, or a box given by two opposite corners, in up to [`DIMENSIONS_MAX`] dimensions.
//!
//! Coordinates beyond a cube's dimensions count as zero. The comparison operators are PostgreSQL's, which are not transitive for boxes of different dimensions:
//! `(0,1),(1,1) < (0),(2) < (0,0),(3,0) < (0,1),(1,1)`. Keys need an order, so they go by the lower bounds, then by the upper bounds, then by the
//! number of dimensions. The two agree on equality.

use std::cmp::Ordering;

use crate::error::{Result, SqlError, SqlState};
use crate::types::binary_io::Cursor;
use crate::types::float::{parse_f64, write_f64};

/// Most dimensions of a cube.
pub const DIMENSIONS_MAX: usize = 100;
/// Set in the header of the binary form if only one corner follows.
const POINT_BIT: u32 = 1 << 31;

/// In a key, a bound is a list of its coordinates that are not zero. These tags make it sort like the list padded with zeros.
const NEGATIVE: u8 = 1;
const END_OF_BOUND: u8 = 2;
const POSITIVE: u8 = 3;

/// A point or a box.
#[derive(Clone, Debug)]
pub struct Cube {
    first: Vec<f64>,
    /// `None` for a point.
    second: Option<Vec<f64>>,
}

/// The smaller of two coordinates; `b` if either is NaN.
pub fn smaller(a: f64, b: f64) -> f64 {
    if a < b { a } else { b }
}

/// The larger of two coordinates; `b` if either is NaN.
pub fn larger(a: f64, b: f64) -> f64 {
    if a > b { a } else { b }
}

/// `54000` with this message, if a cube cannot have so many dimensions.
///
/// # Errors
/// `54000`
pub fn check_dimensions(count: usize, message: &str) -> Result<()> {
    if count <= DIMENSIONS_MAX { Ok(()) } else { Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message).detail(too_many())) }
}

fn too_many() -> String {
    format!("A cube cannot have more than {DIMENSIONS_MAX} dimensions.")
}

/// An integer in the order of the coordinates: the two zeros are equal, and NaN is the largest.
fn ordinal(value: f64) -> i64 {
    if value.is_nan() {
        return i64::MAX;
    }
    let magnitude = value.abs().to_bits() as i64;
    if value < 0.0 { -magnitude } else { magnitude }
}

impl Cube {
    /// A point.
    pub fn point(coordinates: Vec<f64>) -> Cube {
        Cube { first: coordinates, second: None }
    }

    /// The box with these corner coordinates in each dimension. It is a point if the corners are equal.
    pub fn from_intervals(intervals: impl IntoIterator<Item = (f64, f64)>) -> Cube {
        let (first, second): (Vec<f64>, Vec<f64>) = intervals.into_iter().unzip();
        let second = (first != second).then_some(second);
        Cube { first, second }
    }

    /// The number of dimensions.
    pub fn dimensions(&self) -> usize {
        self.first.len()
    }

    /// Whether it has one corner.
    pub fn is_point(&self) -> bool {
        self.second.is_none()
    }

    /// The coordinates of the two corners in a dimension, in the order in which they were given.
    pub fn interval(&self, dimension: usize) -> (f64, f64) {
        let of = |corner: &[f64]| corner.get(dimension).copied().unwrap_or(0.0);
        (of(&self.first), of(self.second.as_ref().unwrap_or(&self.first)))
    }

    /// The lower bound in a dimension.
    pub fn low(&self, dimension: usize) -> f64 {
        let (a, b) = self.interval(dimension);
        smaller(a, b)
    }

    /// The upper bound in a dimension.
    pub fn high(&self, dimension: usize) -> f64 {
        let (a, b) = self.interval(dimension);
        larger(a, b)
    }

    fn corners(&self) -> impl Iterator<Item = &Vec<f64>> {
        std::iter::once(&self.first).chain(&self.second)
    }

    /// Reads `1,2`, `(1,2)`, `(1,2),(3,4)` or `[(1,2),(3,4)]`.
    ///
    /// # Errors
    /// `22P02`; `22003` for a number out of range.
    pub(crate) fn parse(text: &str) -> Result<Cube> {
        let mut tokens = Tokens(text);
        let is_bracketed = tokens.accept("[");
        let is_bare = !is_bracketed && tokens.peek() != "(";
        let first = if is_bare { tokens.numbers()? } else { tokens.corner()? };
        let mut second = None;
        if is_bracketed || tokens.peek() == "," {
            tokens.expect(",")?;
            second = Some(tokens.corner()?);
        }
        if is_bracketed {
            tokens.expect("]")?;
        }
        if let Some(second) = second.as_ref().filter(|second| second.len() != first.len()) {
            return Err(invalid(format!("Different point dimensions in ({}) and ({}).", first.join(","), second.join(","))));
        }
        let values = |corner: Vec<&str>| corner.into_iter().map(parse_f64).collect::<Result<Vec<f64>>>();
        let first = values(first)?;
        let cube = match second {
            Some(second) => Cube::from_intervals(first.into_iter().zip(values(second)?)),
            None => Cube::point(first),
        };
        tokens.expect("").map(|()| cube)
    }

    pub(super) fn write(&self, extra_float_digits: i32, out: &mut String) {
        for (number, corner) in self.corners().enumerate() {
            out.push_str(if number == 0 { "(" } else { ",(" });
            for (at, value) in corner.iter().enumerate() {
                out.push_str(if at == 0 { "" } else { ", " });
                write_f64(out, *value, extra_float_digits);
            }
            out.push(')');
        }
    }

    pub(super) fn write_binary(&self, out: &mut Vec<u8>) {
        let header = self.dimensions() as u32 | if self.is_point() { POINT_BIT } else { 0 };
        out.extend_from_slice(&header.to_be_bytes());
        out.extend(self.corners().flatten().flat_map(|value| value.to_be_bytes()));
    }

    pub(super) fn read_binary(cursor: &mut Cursor<'_>) -> Result<Cube> {
        let header = cursor.u32()?;
        let dimensions = (header & !POINT_BIT) as usize;
        check_dimensions(dimensions, "cube dimension is too large")?;
        let mut corner = || (0..dimensions).map(|_| cursor.array().map(f64::from_be_bytes)).collect::<Result<Vec<f64>>>();
        let first = corner()?;
        Ok(if header & POINT_BIT != 0 { Cube::point(first) } else { Cube::from_intervals(first.into_iter().zip(corner()?)) })
    }

    /// The result of the comparison operators: both bounds of the shared dimensions count before those of the others.
    pub fn operator_order(&self, other: &Cube) -> Ordering {
        let (shared, all) = (self.dimensions().min(other.dimensions()), self.dimensions().max(other.dimensions()));
        let by = |bound: fn(&Cube, usize) -> f64, dimensions: std::ops::Range<usize>| {
            dimensions.clone().map(|at| ordinal(bound(self, at))).cmp(dimensions.map(|at| ordinal(bound(other, at))))
        };
        let both = |from: usize, to: usize| by(Cube::low, from..to).then_with(|| by(Cube::high, from..to));
        both(0, shared).then_with(|| both(shared, all)).then(self.dimensions().cmp(&other.dimensions()))
    }

    pub(super) fn sort_key(&self) -> Vec<u8> {
        let mut key: Vec<u8> = vec![];
        for bound in [Cube::low, Cube::high] {
            for at in 0..self.dimensions() {
                let value = ordinal(bound(self, at));
                if value != 0 {
                    key.extend(if value < 0 { [NEGATIVE, at as u8] } else { [POSITIVE, !(at as u8)] });
                    key.extend(value.to_be_bytes());
                }
            }
            key.push(END_OF_BOUND);
        }
        key.push(self.dimensions() as u8);
        key
    }

    /// A cube that is equal to the one that the key was made of.
    pub(super) fn from_sort_key(key: &[u8]) -> Option<Cube> {
        let (dimensions, bounds) = key.split_last()?;
        let mut cursor = Cursor(bounds);
        let mut bound = || {
            let mut values = vec![0.0; usize::from(*dimensions)];
            loop {
                let [tag] = cursor.array::<1>().ok()?;
                if tag == END_OF_BOUND {
                    return Some(values);
                }
                let [at] = cursor.array::<1>().ok()?;
                let magnitude = f64::from_bits(cursor.i64().ok()?.unsigned_abs());
                let (at, value) = if tag == NEGATIVE { (at, -magnitude) } else { (!at, magnitude) };
                *values.get_mut(usize::from(at))? = value;
            }
        };
        let (low, high) = (bound()?, bound()?);
        Some(Cube::from_intervals(low.into_iter().zip(high)))
    }

    pub(super) fn size(&self) -> usize {
        self.corners().map(Vec::len).sum::<usize>() * size_of::<f64>()
    }
}

fn invalid(detail: String) -> SqlError {
    SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, "invalid input syntax for cube").detail(detail)
}

/// The length of the number that a text begins with; 0 if there is none.
fn number_length(text: &[u8]) -> usize {
    let has_word = |at: usize, word: &str| text.get(at..at + word.len()).is_some_and(|found| found.eq_ignore_ascii_case(word.as_bytes()));
    let after_sign = |at: usize| at + usize::from(matches!(text.get(at), Some(b'+' | b'-')));
    let after_digits = |at: usize| at + text.iter().skip(at).take_while(|byte| byte.is_ascii_digit()).count();
    let start = after_sign(0);
    if let Some((at, word)) = [(0, "nan"), (start, "infinity"), (start, "inf")].into_iter().find(|(at, word)| has_word(*at, word)) {
        return at + word.len();
    }
    let whole = after_digits(start);
    let has_point = has_word(whole, ".");
    let end = if has_point { after_digits(whole + 1) } else { whole };
    if end - start == usize::from(has_point) {
        return 0;
    }
    let exponent = after_sign(end + 1);
    if has_word(end, "e") && after_digits(exponent) > exponent { after_digits(exponent) } else { end }
}

/// The rest of a cube's text.
struct Tokens<'a>(&'a str);

impl<'a> Tokens<'a> {
    /// The next number or character; empty at the end.
    fn peek(&mut self) -> &'a str {
        let text = self.0.trim_start_matches([' ', '\t', '\n', '\r', '\x0c']);
        self.0 = text;
        &text[..number_length(text.as_bytes()).max(text.chars().next().map_or(0, char::len_utf8))]
    }

    fn accept(&mut self, token: &str) -> bool {
        let is_next = self.peek() == token;
        if is_next {
            self.0 = &self.0[token.len()..];
        }
        is_next
    }

    fn expect(&mut self, token: &str) -> Result<()> {
        if self.accept(token) { Ok(()) } else { Err(self.unexpected()) }
    }

    fn unexpected(&mut self) -> SqlError {
        match self.peek() {
            "" => invalid("syntax error at end of input".into()),
            token => invalid(format!("syntax error at or near \"{token}\"")),
        }
    }

    fn numbers(&mut self) -> Result<Vec<&'a str>> {
        let mut numbers = vec![];
        while numbers.is_empty() || self.accept(",") {
            let token = self.peek();
            if number_length(token.as_bytes()) == 0 {
                return Err(self.unexpected());
            }
            if numbers.len() == DIMENSIONS_MAX {
                return Err(invalid(too_many()));
            }
            self.expect(token)?;
            numbers.push(token);
        }
        Ok(numbers)
    }

    fn corner(&mut self) -> Result<Vec<&'a str>> {
        self.expect("(")?;
        let numbers = if self.peek() == ")" { vec![] } else { self.numbers()? };
        self.expect(")").map(|()| numbers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_keep_the_order() {
        let texts = ["-inf", "-2", "-1,-1", "-1", "0,-1", "()", "0", "0,0", "(5),(0)", "0,0,1", "0,1", "(1,1),(0,2)", "1", "inf", "nan"];
        let cubes = texts.map(|text| Cube::parse(text).unwrap());
        for (i, a) in cubes.iter().enumerate() {
            assert!(Cube::from_sort_key(&a.sort_key()).unwrap().operator_order(a).is_eq(), "{a:?}");
            for (j, b) in cubes.iter().enumerate() {
                assert_eq!((a.operator_order(b).is_eq(), a.sort_key().cmp(&b.sort_key())), (i == j, i.cmp(&j)), "{a:?} {b:?}");
            }
        }
    }
}
