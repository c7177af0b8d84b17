//! Distances between vectors.
//!
//! Sums run in [`LANES`] independent parts, which the compiler turns into SIMD instructions. The order of additions is fixed, so every
//! processor gets the same result.

use super::{Vector, VectorKind};
use crate::error::Result;

const LANES: usize = 32;

/// The sum of `term` over the pairs of elements of two slices of one length.
#[inline]
pub fn sum_pairs<A: Copy, B: Copy>(a: &[A], b: &[B], term: impl Fn(A, B) -> f32) -> f32 {
    let ((a_chunks, a_rest), (b_chunks, b_rest)) = (a.as_chunks::<LANES>(), b.as_chunks::<LANES>());
    let rest = a_rest.iter().zip(b_rest).fold(0.0, |sum, (x, y)| sum + term(*x, *y));
    if a_chunks.is_empty() {
        return rest;
    }
    let mut sums = [0.0_f32; LANES];
    for (a, b) in a_chunks.iter().zip(b_chunks) {
        for lane in 0..LANES {
            sums[lane] += term(a[lane], b[lane]);
        }
    }
    rest + total(&sums)
}

/// Not inlined, because the optimizer would then shape the loop above after this reduction.
#[inline(never)]
fn total(sums: &[f32; LANES]) -> f32 {
    let eight: [f32; 8] = std::array::from_fn(|lane| (sums[lane] + sums[lane + 8]) + (sums[lane + 16] + sums[lane + 24]));
    ((eight[0] + eight[4]) + (eight[1] + eight[5])) + ((eight[2] + eight[6]) + (eight[3] + eight[7]))
}

/// The inner product of two slices of one length.
pub fn dot(a: &[f32], b: &[f32]) -> f32 {
    sum_pairs(a, b, |x, y| x * y)
}

/// [`sum_pairs`] for two values of one type. `term` is 0 for two zeros.
#[inline]
fn sum_elements(a: &Vector, b: &Vector, term: impl Fn(f32, f32) -> f32) -> Result<f64> {
    a.check_same_dimensions(b.dimensions)?;
    if a.kind != VectorKind::Sparse {
        return Ok(sum_pairs(&a.values, &b.values, term).into());
    }
    let (mut sum, mut others) = (0.0, b.elements().peekable());
    for (position, x) in a.elements() {
        while let Some((_, y)) = others.next_if(|(other, _)| *other < position) {
            sum += term(0.0, y);
        }
        sum += term(x, others.next_if(|(other, _)| *other == position).map_or(0.0, |(_, y)| y));
    }
    Ok(others.fold(sum, |sum, (_, y)| sum + term(0.0, y)).into())
}

/// The square of the Euclidean distance.
///
/// # Errors
/// `22000` for different dimensions, as in all distances.
pub fn l2_squared(a: &Vector, b: &Vector) -> Result<f64> {
    sum_elements(a, b, |x, y| (x - y) * (x - y))
}

/// The taxicab distance.
pub fn l1(a: &Vector, b: &Vector) -> Result<f64> {
    sum_elements(a, b, |x, y| (x - y).abs())
}

/// The inner product.
pub fn inner_product(a: &Vector, b: &Vector) -> Result<f64> {
    sum_elements(a, b, |x, y| x * y)
}

/// One less the cosine of the angle; NaN if a vector is zero.
pub fn cosine(a: &Vector, b: &Vector) -> Result<f64> {
    let squares = f64::from(dot(&a.values, &a.values)) * f64::from(dot(&b.values, &b.values));
    Ok(1.0 - (inner_product(a, b)? / squares.sqrt()).clamp(-1.0, 1.0))
}

/// The Euclidean length of a slice.
pub fn norm(values: &[f32]) -> f64 {
    values.iter().fold(0.0, |sum, value| sum + f64::from(*value) * f64::from(*value)).sqrt()
}
