//! Numbers of about 32 decimal digits, each the sum of two `f64`. The special functions are computed with them and rounded once.

use std::ops::{Add, Div, Mul, Neg, Sub};

/// The rounded value, and what rounding has left out.
#[derive(Clone, Copy, Debug)]
pub(super) struct DoubleDouble(pub f64, f64);

pub(super) const PI: DoubleDouble = DoubleDouble(std::f64::consts::PI, 1.224_646_799_147_353_2e-16);
const LN_2: DoubleDouble = DoubleDouble(std::f64::consts::LN_2, 2.319_046_813_846_299_6e-17);

impl From<f64> for DoubleDouble {
    fn from(value: f64) -> Self {
        DoubleDouble(value, 0.0)
    }
}

fn exact_sum(a: f64, b: f64) -> DoubleDouble {
    let sum = a + b;
    let of_b = sum - a;
    DoubleDouble(sum, (a - (sum - of_b)) + (b - of_b))
}

fn exact_product(a: f64, b: f64) -> DoubleDouble {
    DoubleDouble(a * b, a.mul_add(b, -(a * b)))
}

/// `value` × 2^`exponent`, in two steps because the power alone can be out of range.
fn scaled(value: f64, exponent: i32) -> f64 {
    let power = |exponent: i32| f64::from_bits(((exponent.clamp(-1022, 1023) + 1023) as u64) << 52);
    value * power(exponent / 2) * power(exponent - exponent / 2)
}

impl<T: Into<DoubleDouble>> Add<T> for DoubleDouble {
    type Output = Self;
    fn add(self, other: T) -> Self {
        let other = other.into();
        let (high, low) = (exact_sum(self.0, other.0), exact_sum(self.1, other.1));
        let sum = exact_sum(high.0, high.1 + low.0);
        exact_sum(sum.0, sum.1 + low.1)
    }
}

impl Neg for DoubleDouble {
    type Output = Self;
    fn neg(self) -> Self {
        DoubleDouble(-self.0, -self.1)
    }
}

impl<T: Into<DoubleDouble>> Sub<T> for DoubleDouble {
    type Output = Self;
    fn sub(self, other: T) -> Self {
        self.add(other.into().neg())
    }
}

impl<T: Into<DoubleDouble>> Mul<T> for DoubleDouble {
    type Output = Self;
    fn mul(self, other: T) -> Self {
        let other = other.into();
        let product = exact_product(self.0, other.0);
        exact_sum(product.0, product.1 + (self.0 * other.1 + self.1 * other.0))
    }
}

impl<T: Into<DoubleDouble>> Div<T> for DoubleDouble {
    type Output = Self;
    fn div(self, other: T) -> Self {
        let other = other.into();
        let quotient = self.0 / other.0;
        exact_sum(quotient, (self - other * quotient).0 / other.0)
    }
}

impl DoubleDouble {
    /// e^self as a factor near 1 and an exponent of 2.
    fn split_exp(self) -> (Self, i32) {
        let exponent = (self.0 / LN_2.0).round();
        let rest = self - LN_2 * exponent;
        ((1..=24).rev().fold(Self::from(1.0), |sum, n| sum * rest / f64::from(n) + 1.0), exponent as i32)
    }

    pub fn exp(self) -> Self {
        let (factor, exponent) = self.split_exp();
        DoubleDouble(scaled(factor.0, exponent), scaled(factor.1, exponent))
    }

    /// The natural logarithm of a positive number: one step of Newton's method from that of `f64`.
    pub fn ln(self) -> Self {
        let estimate = self.0.ln();
        let (factor, exponent) = Self::from(-estimate).split_exp();
        let error = DoubleDouble(scaled(self.0, exponent), scaled(self.1, exponent)) * factor - 1.0;
        error - error.0 * error.0 / 2.0 + estimate
    }

    /// sin(x) / x, for x up to π/2.
    pub(crate) fn sinc(self) -> Self {
        (1..=17).rev().fold(Self::from(1.0), |sum, n| -(sum * self * self) / f64::from(2 * n * (2 * n + 1)) + 1.0)
    }
}
