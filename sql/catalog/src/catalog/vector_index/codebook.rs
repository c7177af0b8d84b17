//! The centroids of a vector index, the terms of a vector, and distances estimated from terms.
//!
//! A writer finds the entries of a row by computing its terms again. So the arithmetic of [`Codebook::terms`] is part of the stored format: it
//! uses integers, or floats in a fixed order, and must never change.

use serde::{Deserialize, Serialize};

use super::Metric;
use crate::catalog::descriptor::Oid;
use crate::types::other::vector::distance::{dot, sum_pairs};

/// The largest element of a point that is compared with centroids. Products of `DIMENSIONS_MAX` such elements with an `i8` fit an `i32`.
const POINT_LEVELS: f32 = 2047.0;
/// The largest element of a code. It is stored plus 8, so no byte of a code needs an escape in a key.
const CODE_LEVELS: f32 = 7.0;
const CODE_OFFSET: i8 = 8;
/// Bytes of each of the two numbers before a code.
const NUMBER_BYTES: usize = 4;

/// Bytes of the number of a list.
const LIST_BYTES: usize = 2;
/// A point's second list is one of so many nearest ones.
const SECOND_LIST_CHOICES: usize = 16;
/// How much it counts against a second list that its centroid misses the point in the same direction as the first one.
const SAME_DIRECTION_PENALTY: f32 = 2.0;

/// What a codebook was trained on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Origin {
    pub index: Oid,
    pub storage: Oid,
    pub rows: u64,
    /// Rows that belong in the index and are not NULL.
    pub vectors: u64,
}

/// The centroids of a vector index.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Codebook {
    origin: Origin,
    dimensions: u32,
    /// All centroids, each to be multiplied by its scale.
    elements: Vec<i8>,
    scales: Vec<f32>,
    /// The sum of the squared elements of each.
    squares: Vec<i32>,
}

/// Scales are never NaN.
impl Eq for Codebook {}

impl std::fmt::Debug for Codebook {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Codebook").field("origin", &self.origin).field("lists", &self.lists()).finish_non_exhaustive()
    }
}

/// Rounds a point to whole multiples of the returned scale, which are at most `levels`.
pub(super) fn quantize(point: &[f32], levels: f32) -> (impl Iterator<Item = f32> + '_, f32) {
    let largest = f32::from_bits(point.iter().map(|value| value.abs().to_bits()).max().unwrap_or(0)).min(f32::MAX);
    let scale = (largest / levels).max(f32::MIN_POSITIVE);
    (point.iter().map(move |value| (value / scale).round_ties_even().clamp(-levels, levels)), scale)
}

fn integer_dot(a: &[i16], b: &[i8]) -> i32 {
    a.iter().zip(b).fold(0, |sum, (x, y)| sum.wrapping_add(i32::from(*x).wrapping_mul(i32::from(*y))))
}

/// The upper 28 bits of a number, 7 to a byte, so that none needs an escape.
fn put_number(value: f32, out: &mut Vec<u8>) {
    let bits = if value.is_finite() { value } else { f32::MAX }.to_bits();
    out.extend([25, 18, 11, 4].map(|shift| (bits >> shift) as u8 | 0x80));
}

fn number(bytes: &[u8; NUMBER_BYTES]) -> f32 {
    f32::from_bits(bytes.iter().fold(0, |bits, byte| bits << 7 | u32::from(byte & 0x7f)) << 4)
}

impl Codebook {
    pub(super) fn new(origin: Origin, dimensions: usize) -> Self {
        Codebook { origin, dimensions: dimensions as u32, ..Codebook::default() }
    }

    /// Its centroids.
    pub fn lists(&self) -> usize {
        self.scales.len()
    }

    /// Their dimensions.
    pub fn dimensions(&self) -> usize {
        self.dimensions as usize
    }

    pub(super) fn origin(&self) -> Origin {
        self.origin
    }

    pub(super) fn push(&mut self, centroid: &[f32]) {
        let (elements, scale) = quantize(centroid, f32::from(i8::MAX));
        let start = self.elements.len();
        self.elements.extend(elements.map(|element| element as i8));
        let square: i32 = self.elements[start..].iter().map(|element| i32::from(*element).pow(2)).sum();
        self.scales.push(scale);
        self.squares.push(square);
    }

    /// For each list, a number that ascends with the distance of its centroid from a point.
    pub(super) fn ranks<'a>(&'a self, point: &'a [i16], scale: f32, metric: Metric) -> impl Iterator<Item = f64> + 'a {
        let weight = if metric == Metric::InnerProduct { 0.0 } else { 0.5 };
        let centroids = self.elements.chunks_exact(self.dimensions().max(1)).zip(&self.scales).zip(&self.squares);
        centroids.map(move |((elements, own), square)| {
            let own = f64::from(*own);
            own * (weight * own * f64::from(*square) - f64::from(scale) * f64::from(integer_dot(point, elements)))
        })
    }

    /// The first list whose centroid is nearest to a point.
    pub(super) fn nearest(&self, point: &[i16], scale: f32) -> usize {
        let least = |best: (usize, f64), (list, rank): (usize, f64)| if rank < best.1 { (list, rank) } else { best };
        self.ranks(point, scale, Metric::Euclidean).enumerate().fold((0, f64::INFINITY), least).0
    }

    /// All lists, the most promising one for a query first.
    pub fn lists_by_distance(&self, query: &[f32], metric: Metric) -> Vec<u16> {
        let (point, scale) = comparable(query);
        let mut ranked = self.ranked(&point, scale, metric);
        ranked.sort_unstable();
        ranked.into_iter().map(|ranked| ranked as u16).collect()
    }

    /// Numbers that sort as the [`Codebook::ranks`] do, each with its list in the low 16 bits.
    fn ranked(&self, point: &[i16], scale: f32, metric: Metric) -> Vec<u64> {
        let ordered = |rank: f64| if rank.is_sign_negative() { !rank.to_bits() } else { rank.to_bits() | 1 << 63 };
        self.ranks(point, scale, metric).zip(0..).map(|(rank, list)| ordered(rank) & !0xffff | list).collect()
    }

    /// The nearest list, and a second one. A query misses the first mostly if it lies in the direction of the point's residual, so the second one's
    /// residual should be orthogonal to that (Sun et al., "SOAR: Improved Indexing for Approximate Nearest Neighbor Search", 2023).
    fn lists_of(&self, point: &[f32]) -> Option<(u16, Option<u16>)> {
        let (rounded, scale) = comparable(point);
        let mut ranked = self.ranked(&rounded, scale, Metric::Euclidean);
        if ranked.len() > SECOND_LIST_CHOICES {
            ranked.select_nth_unstable(SECOND_LIST_CHOICES);
            ranked.truncate(SECOND_LIST_CHOICES);
        }
        ranked.sort_unstable();
        let mut lists = ranked.into_iter().map(|ranked| ranked as u16);
        let first = lists.next()?;
        let missed = self.residual(point, first.into());
        let weight = SAME_DIRECTION_PENALTY / dot(&missed, &missed).max(f32::MIN_POSITIVE);
        let loss = |list: u16| {
            let residual = self.residual(point, list.into());
            let along = dot(&residual, &missed);
            // The sign of a NaN depends on the processor.
            (dot(&residual, &residual) + weight * along * along).min(f32::MAX)
        };
        Some((first, lists.map(|list| (loss(list), list)).min_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, list)| list)))
    }

    /// `point` less the centroid of a list.
    pub(super) fn residual(&self, point: &[f32], list: usize) -> Vec<f32> {
        let (elements, scale) = (self.elements.get(list * self.dimensions()..).unwrap_or(&[]), self.scales.get(list).map_or(0.0, |s| *s));
        point.iter().zip(elements).map(|(value, element)| value - scale * f32::from(*element)).collect()
    }

    /// The beginning of all terms of a list.
    pub fn list_prefix(list: u16) -> [u8; LIST_BYTES] {
        [(list >> 7) as u8 | 0x80, list as u8 | 0x80]
    }

    /// Bytes of a term behind that.
    pub fn code_bytes(&self) -> usize {
        LIST_BYTES + 2 * NUMBER_BYTES + self.dimensions().div_ceil(2)
    }

    /// The list of the row's other entry, from the [`Codebook::code_bytes`] of a term. It is the term's own if the row has only one.
    pub fn other_list(bytes: &[u8]) -> Option<u16> {
        bytes.first_chunk::<LIST_BYTES>().map(|[high, low]| u16::from(high & 0x7f) << 7 | u16::from(low & 0x7f))
    }

    /// The terms of a point: two, unless there is one list or none.
    pub fn terms(&self, point: &[f32]) -> Vec<Vec<u8>> {
        match (point.len() == self.dimensions()).then(|| self.lists_of(point)).flatten() {
            Some((first, Some(second))) => vec![self.term(point, first, second), self.term(point, second, first)],
            Some((only, None)) => vec![self.term(point, only, only)],
            None => Vec::new(),
        }
    }

    fn term(&self, point: &[f32], list: u16, other: u16) -> Vec<u8> {
        let residual = self.residual(point, list.into());
        let code: Vec<i8> = quantize(&residual, CODE_LEVELS).0.map(|element| element as i8).collect();
        let (square, along) = (dot(&residual, &residual), sum_pairs(&residual, &code, |value, element| value * f32::from(element)));
        let mut term = Vec::with_capacity(LIST_BYTES + self.code_bytes());
        term.extend([list, other].into_iter().flat_map(Self::list_prefix));
        // With this scale the code has the residual's own length in its direction, so estimates have no bias.
        put_number(if along > 0.0 { square / along } else { 0.0 }, &mut term);
        put_number(square, &mut term);
        let (low, high) = code.split_at(code.len().div_ceil(2));
        let high = high.iter().chain([&0]);
        term.extend(low.iter().zip(high).map(|(low, high)| (low + CODE_OFFSET) as u8 | ((high + CODE_OFFSET) as u8) << 4));
        term
    }

    /// Prepares a query for the terms of one list.
    pub fn scorer(&self, query: &[f32], list: u16, metric: Metric) -> ListScorer {
        let mut residual = self.residual(query, list.into());
        let (base, (mut rounded, scale)) = match metric {
            Metric::InnerProduct => (dot(query, &residual) - dot(query, query), comparable(query)),
            _ => (dot(&residual, &residual), comparable(&residual)),
        };
        let padded = 2 * query.len().div_ceil(2);
        rounded.resize(padded, 0);
        residual.resize(padded, 0.0);
        let offset = i32::from(CODE_OFFSET) * rounded.iter().map(|element| i32::from(*element)).sum::<i32>();
        ListScorer { metric, base, rounded, scale, offset, residual }
    }
}

/// A point as it is compared with centroids and codes, and its scale.
fn comparable(point: &[f32]) -> (Vec<i16>, f32) {
    let (elements, scale) = quantize(point, POINT_LEVELS);
    (elements.map(|element| element as i16).collect(), scale)
}

/// Estimates the distances of a query from the vectors of one list.
#[derive(Debug)]
pub struct ListScorer {
    metric: Metric,
    /// The distance of the centroid.
    base: f32,
    /// What codes are multiplied with, its scale, and its product with [`CODE_OFFSET`].
    rounded: Vec<i16>,
    scale: f32,
    offset: i32,
    /// The query less the centroid.
    residual: Vec<f32>,
}

impl ListScorer {
    /// A number that ascends with the distance, from the [`Codebook::code_bytes`] of a term. `None`: they are too few.
    pub fn score(&self, bytes: &[u8]) -> Option<f32> {
        let (scale, rest) = bytes.get(LIST_BYTES..)?.split_first_chunk::<NUMBER_BYTES>()?;
        let (square, rest) = rest.split_first_chunk::<NUMBER_BYTES>()?;
        let (scale, code) = (number(scale), rest.get(..self.rounded.len() / 2)?);
        if self.metric == Metric::Taxicab {
            let gap = |value: f32, element: u8| (value - scale * f32::from(element as i8 - CODE_OFFSET)).abs();
            let (low, high) = self.residual.split_at(code.len());
            return Some(
                sum_pairs(low, code, |value, byte| gap(value, byte & 15)) + sum_pairs(high, code, |value, byte| gap(value, byte >> 4)),
            );
        }
        let (low, high) = self.rounded.split_at(code.len());
        let part = |elements: &[i16], shift: u8| {
            let product = |(element, byte): (&i16, &u8)| i32::from(*element).wrapping_mul(i32::from(byte >> shift & 15));
            elements.iter().zip(code).map(product).fold(0, i32::wrapping_add)
        };
        let product = scale * self.scale * (part(low, 0) + part(high, 4) - self.offset) as f32;
        Some(if self.metric == Metric::InnerProduct { self.base - product } else { self.base + number(square) - 2.0 * product })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wave(dimensions: usize, seed: usize) -> Vec<f32> {
        (0..dimensions).map(|at| ((at * at * 7 + seed * (at + 3) * 31) % 101) as f32 / 16.0 - 3.0).collect()
    }

    fn codebook(dimensions: usize) -> Codebook {
        let mut codebook = Codebook::new(Origin::default(), dimensions);
        (1..=3).for_each(|seed| codebook.push(&wave(dimensions, seed)));
        codebook
    }

    /// Stored entries have these bytes. If they change, writers no longer find the entries that they must delete.
    #[test]
    fn terms_keep_their_bytes() {
        let hex: String = codebook(41).terms(&wave(41, 9)).concat().iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(
            hex,
            "808080829fc9c082a1d282ec72c661b56aae5994e88dd772c67bb66aa55994e883808280809fcde1afa1d6e2b2a4827168d7cea4937a6957c6b59c8b695847b5ad82"
        );
    }

    #[test]
    fn scores_are_close_to_the_distances() {
        let (codebook, query) = (codebook(201), wave(201, 50));
        for point in (4..40).map(|seed| wave(201, seed)) {
            let term = codebook.terms(&point).remove(0);
            assert_eq!(term.len(), 2 + codebook.code_bytes());
            let score = |metric| codebook.scorer(&query, (term[1] & 0x7f).into(), metric).score(&term[2..]).unwrap();
            let (square, taxicab) = (sum_pairs(&query, &point, |x, y| (x - y) * (x - y)), sum_pairs(&query, &point, |x, y| (x - y).abs()));
            assert!((score(Metric::Euclidean) - square).abs() < 0.05 * square);
            assert!((score(Metric::Taxicab) - taxicab).abs() < 0.05 * taxicab);
            assert!((score(Metric::InnerProduct) + dot(&query, &point)).abs() < 0.05 * dot(&query, &query));
        }
    }

    #[test]
    fn no_byte_of_a_term_needs_an_escape() {
        for point in [vec![0.0; 5], vec![f32::MAX, f32::MIN, 0.0, 1e-44, 1.0], wave(5, 1)] {
            assert!(codebook(5).terms(&point).concat().iter().all(|byte| *byte >= 0x11), "{point:?}");
        }
    }
}
