//! `erf`, `erfc`, `gamma` and `lgamma`. PostgreSQL calls the C library, whose results can differ from these correctly rounded ones in the last digit.

use super::double_double::{DoubleDouble, PI};
use crate::error::{Result, SqlState};
use crate::functions::args::err;

/// Below this the series of `erf` is used, and from here on the continued fraction of `erfc`.
const SERIES_END: f64 = 3.0;
/// From here on `erfc` rounds to zero.
const ERFC_END: f64 = 28.0;
/// From here on Stirling's series is precise enough.
const STIRLING_START: f64 = 40.0;
/// The coefficients of Stirling's series, as numerators and denominators.
const STIRLING: [(f64, f64); 9] = [
    (1.0, 12.0),
    (-1.0, 360.0),
    (1.0, 1260.0),
    (-1.0, 1680.0),
    (1.0, 1188.0),
    (-691.0, 360_360.0),
    (1.0, 156.0),
    (-3617.0, 122_400.0),
    (43_867.0, 244_188.0),
];

/// The logarithm of e^(-x²) / √π.
fn ln_density(x: f64) -> DoubleDouble {
    -(DoubleDouble::from(x) * x) - PI.ln() * 0.5
}

fn erf_series(x: f64) -> DoubleDouble {
    let step = DoubleDouble::from(x) * x * 2.0;
    let sum = (1..=80).rev().fold(DoubleDouble::from(1.0), |sum, n| sum * step / f64::from(2 * n + 1) + 1.0);
    ln_density(x).exp() * sum * (2.0 * x)
}

fn erfc_fraction(x: f64) -> DoubleDouble {
    if x >= ERFC_END {
        return 0.0.into();
    }
    let fraction = (1..=120).rev().fold(DoubleDouble::from(x), |rest, n| DoubleDouble::from(f64::from(n) / 2.0) / rest + x);
    (ln_density(x) - fraction.ln()).exp()
}

pub(super) fn erf(x: f64) -> f64 {
    match x.abs() {
        size if size.is_nan() => x,
        size if size < SERIES_END => erf_series(size).0.copysign(x),
        size => (-erfc_fraction(size) + 1.0).0.copysign(x),
    }
}

pub(super) fn erfc(x: f64) -> f64 {
    match x.abs() {
        size if size.is_nan() => x,
        size if size < SERIES_END => (-erf_series(x) + 1.0).0,
        size if x < 0.0 => (-erfc_fraction(size) + 2.0).0,
        size => erfc_fraction(size).0,
    }
}

/// ln Γ(x) of a positive number.
fn ln_gamma_positive(x: f64) -> DoubleDouble {
    // Γ(x) = Γ(x + n) / (x (x + 1) … (x + n - 1))
    let (mut z, mut product) = (DoubleDouble::from(x) + 1.0, DoubleDouble::from(1.0));
    while z.0 < STIRLING_START {
        (product, z) = (product * z, z + 1.0);
    }
    let series =
        STIRLING.iter().rev().fold(DoubleDouble::from(0.0), |sum, (above, below)| sum / z / z + DoubleDouble::from(*above) / *below);
    z * (z.ln() - 1.0) + ((PI * 2.0).ln() - z.ln()) * 0.5 + series / z - product.ln() - DoubleDouble::from(x).ln()
}

/// ln |Γ(x)| of a finite number.
fn ln_gamma(x: f64) -> Result<DoubleDouble> {
    if x > 0.0 {
        return Ok(ln_gamma_positive(x));
    }
    let distance = (x - x.round()).abs();
    if distance == 0.0 {
        return overflow();
    }
    // Γ(x) Γ(-x) = -π / (x sin πx)
    Ok(-(ln_gamma_positive(-x) + DoubleDouble::from(-x).ln() + DoubleDouble::from(distance).ln() + (PI * distance).sinc().ln()))
}

fn overflow<T>() -> Result<T> {
    err(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "value out of range: overflow")
}

pub(super) fn lgamma(x: f64) -> Result<f64> {
    if !x.is_finite() {
        return Ok(x.abs());
    }
    let value = if x == 1.0 || x == 2.0 { 0.0 } else { ln_gamma(x)?.0 };
    if value.is_finite() { Ok(value) } else { overflow() }
}

pub(super) fn gamma(x: f64) -> Result<f64> {
    if !x.is_finite() {
        return if x < 0.0 { overflow() } else { Ok(x) };
    }
    let size = ln_gamma(x)?.exp().0;
    if size == 0.0 {
        return err(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "value out of range: underflow");
    }
    if !size.is_finite() {
        return overflow();
    }
    Ok(if x < 0.0 && x.floor() % 2.0 != 0.0 { -size } else { size })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gamma_of_whole_numbers_is_exact() {
        let mut factorial = 1.0;
        for n in 1..=22 {
            assert_eq!(gamma(f64::from(n)).unwrap(), factorial, "{n}");
            factorial *= f64::from(n);
        }
    }
}
