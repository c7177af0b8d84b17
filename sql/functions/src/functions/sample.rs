//! TABLESAMPLE: whether a row is in the sample.
//!
//! Tables here have no pages, so SYSTEM samples by rows, as BERNOULLI does. Nobody can call these functions by name.

use super::{EvalContext, FunctionBody, FunctionDef, ScalarFn, Volatility};
use crate::error::{Result, SqlError, SqlState};
use crate::types::{DataType, Datum};

const fn definition(name: &'static str, volatility: Volatility, body: ScalarFn) -> FunctionDef {
    FunctionDef {
        oid: 0,
        name,
        args: &[],
        variadic: true,
        optional: 0,
        returns: DataType::BOOL,
        strict: false,
        volatility,
        body: FunctionBody::Scalar(body),
    }
}

/// `(percentage)`: another sample each time.
pub static RANDOM: FunctionDef = definition("tablesample", Volatility::Volatile, |cx, x| {
    let part = part(&x[0])?;
    Ok(Datum::Bool(rand::Rng::random::<f64>(cx.rng) < part))
});

/// `(percentage, seed, key column as text, …)`: the same rows for the same seed, as long as their keys stay.
pub static REPEATABLE: FunctionDef = definition("tablesample_repeatable", Volatility::Immutable, repeatable);

/// The part of the rows that is wanted.
fn part(percentage: &Datum) -> Result<f64> {
    match percentage {
        Datum::Float8(p) if (0.0..=100.0).contains(p) => Ok(p / 100.0),
        Datum::Null => Err(SqlError::new(SqlState::of("2202H"), "TABLESAMPLE parameter cannot be null")),
        _ => Err(SqlError::new(SqlState::of("2202H"), "sample percentage must be between 0 and 100")),
    }
}

fn repeatable(_: &mut EvalContext<'_>, x: &[Datum]) -> Result<Datum> {
    let part = part(&x[0])?;
    let Datum::Float8(seed) = x[1] else {
        return Err(SqlError::new(SqlState::of("2202G"), "TABLESAMPLE REPEATABLE parameter cannot be null"));
    };
    let mut state = mixed(seed.to_bits());
    for key in &x[2..] {
        let text = if let Datum::Text(text) = key { text.as_bytes() } else { &[] };
        for piece in text.chunks(8) {
            let word = piece.iter().fold(0u64, |word, byte| word << 8 | u64::from(*byte));
            state = mixed(state ^ word);
        }
        state = mixed(state ^ text.len() as u64);
    }
    // 53 bits make a fraction.
    Ok(Datum::Bool((state >> 11) as f64 / (1u64 << 53) as f64 <= part && part > 0.0))
}

/// One step of SplitMix64.
fn mixed(state: u64) -> u64 {
    let mut z = state.wrapping_add(0x9E37_79B9_7F4A_7C15);
    z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    z ^ (z >> 31)
}
