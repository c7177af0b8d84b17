//! `random()`: by chance, or after `setseed` the numbers that PostgreSQL makes of the same seed (xoroshiro128**).

use super::EvalContext;
use super::args::{Entry, err, f8, s};
use crate::error::SqlState;
use crate::types::Datum;

/// A number of 52 bits from 0 to 1.
fn next([a, b]: &mut [u64; 2]) -> f64 {
    let mixed = *b ^ *a;
    let value = a.wrapping_mul(5).rotate_left(7).wrapping_mul(9);
    (*a, *b) = (a.rotate_left(24) ^ mixed ^ (mixed << 16), mixed.rotate_left(37));
    (value >> 12) as f64 / (1u64 << 52) as f64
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

pub(super) const ENTRIES: &[Entry] = &[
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
