//! `random` and `random_normal`: by chance, or after `setseed` the numbers that PostgreSQL makes of the same seed (xoroshiro128**).

use num_bigint::{BigInt, Sign};

use super::EvalContext;
use super::args::{Entry, err, f8, i8, invalid, numeric, s};
use super::numeric::num;
use crate::error::{Result, SqlError, SqlState};
use crate::types::{Datum, Numeric};

/// Decimal digits that one draw gives to a `numeric`, at most, and at least.
const LONG_DRAW: usize = 16;
const SHORT_DRAW: usize = 4;

fn next_bits([a, b]: &mut [u64; 2]) -> u64 {
    let mixed = *b ^ *a;
    let value = a.wrapping_mul(5).rotate_left(7).wrapping_mul(9);
    (*a, *b) = (a.rotate_left(24) ^ mixed ^ (mixed << 16), mixed.rotate_left(37));
    value
}

/// A number of 52 bits from 0 to 1.
fn next(state: &mut [u64; 2]) -> f64 {
    (next_bits(state) >> 12) as f64 / (1u64 << 52) as f64
}

/// The state that follows from a seed between −1 and 1 (splitmix64).
fn state(seed: f64) -> [u64; 2] {
    let mut at = (((1u64 << 52) - 1) as f64 * seed) as i64 as u64;
    [(); 2].map(|()| {
        at = at.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (at ^ (at >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    })
}

fn random(cx: &mut EvalContext<'_>) -> f64 {
    match &mut *cx.session.seeded.0.lock() {
        Some(state) => next(state),
        None => rand::Rng::random(cx.rng),
    }
}

/// A number from 0 to `max`.
fn up_to(cx: &mut EvalContext<'_>, max: u64) -> u64 {
    if max == 0 {
        return 0;
    }
    let mut seeded = cx.session.seeded.0.lock();
    let Some(state) = &mut *seeded else { return rand::Rng::random_range(cx.rng, 0..=max) };
    loop {
        let value = next_bits(state) >> max.leading_zeros();
        if value <= max {
            return value;
        }
    }
}

fn reversed_bounds() -> SqlError {
    invalid("lower bound must be less than or equal to upper bound")
}

fn random_integer(cx: &mut EvalContext<'_>, x: &[Datum]) -> Result<i64> {
    let (min, max) = (i8(&x[0])?, i8(&x[1])?);
    if min > max { Err(reversed_bounds()) } else { Ok(min.wrapping_add_unsigned(up_to(cx, max.abs_diff(min)))) }
}

fn finite_bound<'a>(bound: &'a Datum, which: &str) -> Result<(&'a BigInt, u32)> {
    match &**numeric(bound)? {
        Numeric::Finite(coefficient, scale) => Ok((coefficient, *scale)),
        Numeric::NaN => Err(invalid(format!("{which} bound cannot be NaN"))),
        _ => Err(invalid(format!("{which} bound cannot be infinity"))),
    }
}

fn random_numeric(cx: &mut EvalContext<'_>, x: &[Datum]) -> Result<Datum> {
    let (min, max) = (finite_bound(&x[0], "lower")?, finite_bound(&x[1], "upper")?);
    let scale = min.1.max(max.1);
    let [min, max] = [min, max].map(|(coefficient, own)| coefficient * BigInt::from(10).pow(scale - own));
    let range = max - &min;
    if range.sign() == Sign::Minus {
        return Err(reversed_bounds());
    }
    let limit = range.to_string();
    loop {
        crate::cancel::check()?;
        let digits = random_digits(cx, &limit, scale as usize);
        if let Some(value) = BigInt::parse_bytes(digits.as_bytes(), 10).filter(|value| *value <= range) {
            return Numeric::new(min + value, scale).map(num);
        }
    }
}

/// As many digits as `limit` has, of which the first ones do not exceed those of `limit`. They are drawn in PostgreSQL's groups of four, which are aligned
/// at the decimal point, so that a seed gives the same number.
fn random_digits(cx: &mut EvalContext<'_>, limit: &str, scale: usize) -> String {
    let last = scale % SHORT_DRAW;
    let padded = limit.len() + (SHORT_DRAW - last) % SHORT_DRAW;
    let first = (LONG_DRAW - (SHORT_DRAW - padded % SHORT_DRAW) % SHORT_DRAW).min(limit.len());
    let head = limit.bytes().take(first).fold(0, |head, digit| head * 10 + u64::from(digit - b'0'));
    let mut digits = up_to(cx, head).to_string();
    let mut left = limit.len() - first;
    while left > 0 {
        let count = if left >= LONG_DRAW { LONG_DRAW } else { left.min(SHORT_DRAW) };
        let drawn = up_to(cx, 10u64.pow(count as u32) - 1);
        // The groups of a long draw come least significant first.
        for group in 0..count.div_ceil(SHORT_DRAW) {
            digits += &format!("{:0width$}", drawn / 10_000u64.pow(group as u32) % 10_000, width = count.min(SHORT_DRAW));
        }
        left -= count;
    }
    digits
}

/// The Box-Muller transform of two uniform numbers.
fn random_normal(cx: &mut EvalContext<'_>, x: &[Datum]) -> Result<Datum> {
    let (mean, deviation) = (x.first().map_or(Ok(0.0), f8)?, x.get(1).map_or(Ok(1.0), f8)?);
    let (radius, angle) = (1.0 - random(cx), 1.0 - random(cx));
    Ok(Datum::Float8(deviation * ((-2.0 * radius.ln()).sqrt() * (std::f64::consts::TAU * angle).sin()) + mean))
}

pub(super) const ENTRIES: &[Entry] = &[
    s("int4random", |cx, x| Ok(Datum::Int4(random_integer(cx, x)? as i32))),
    s("int8random", |cx, x| random_integer(cx, x).map(Datum::Int8)),
    s("numeric_random", random_numeric),
    s("drandom_normal", random_normal),
    s("drandom", |cx, _| Ok(Datum::Float8(random(cx)))),
    s("setseed", |cx, x| {
        let seed = f8(&x[0])?;
        if !(-1.0..=1.0).contains(&seed) {
            return err(SqlState::INVALID_PARAMETER_VALUE, format!("setseed parameter {seed} is out of allowed range [-1,1]"));
        }
        *cx.session.seeded.0.lock() = Some(state(seed));
        Ok(Datum::Void)
    }),
];

#[cfg(test)]
mod tests {
    use super::*;

    /// PostgreSQL's numbers after `setseed(0.5)`.
    #[test]
    fn a_seed_says_what_follows() {
        let mut state = state(0.5);
        let numbers = [(); 3].map(|()| next(&mut state));
        assert_eq!(numbers, [0.985_167_717_534_799_9, 0.825_301_858_027_981, 0.129_746_100_124_504_16]);
    }
}
