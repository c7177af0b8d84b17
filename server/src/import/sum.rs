//! Exact sums of decimal numbers, as far as they fit: they tell whether a last row holds totals.

/// A sum.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Sum {
    value: i128,
    /// Digits of it behind the point.
    scale: u32,
    /// It became too large to know.
    lost: bool,
}

fn parsed(plain: &str) -> Option<(i128, u32)> {
    let (whole, fraction) = plain.split_once('.').unwrap_or((plain, ""));
    Some((format!("{whole}{fraction}").parse().ok()?, u32::try_from(fraction.len()).ok()?))
}

fn scaled(value: i128, by: u32) -> Option<i128> {
    value.checked_mul(10_i128.checked_pow(by)?)
}

impl Sum {
    /// Adds a number as SQL writes it.
    pub fn add(&mut self, plain: &str) {
        if self.lost {
            return;
        }
        let sum = parsed(plain).and_then(|(value, scale)| {
            let common = scale.max(self.scale);
            Some((scaled(value, common - scale)?.checked_add(scaled(self.value, common - self.scale)?)?, common))
        });
        match sum {
            Some((value, scale)) => (self.value, self.scale) = (value, scale),
            None => self.lost = true,
        }
    }

    /// Whether a number is the sum but for the rounding errors of floating-point addition.
    pub fn is_near(&self, plain: &str) -> bool {
        let sum = format!("{}e-{}", self.value, self.scale).parse::<f64>();
        let (Ok(sum), Ok(number)) = (sum, plain.parse::<f64>()) else { return false };
        !self.lost && (sum - number).abs() <= sum.abs() * 1e-12
    }

    /// Whether a number is the sum.
    pub fn is(&self, plain: &str) -> bool {
        let equal = parsed(plain).and_then(|(value, scale)| {
            let common = scale.max(self.scale);
            Some(scaled(value, common - scale)? == scaled(self.value, common - self.scale)?)
        });
        !self.lost && equal == Some(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sums_are_exact() {
        let mut sum = Sum::default();
        ["0.1", "0.2", "-10", "1000000.005"].iter().for_each(|number| sum.add(number));
        assert!(sum.is("999990.305") && sum.is("999990.3050") && !sum.is("999990.3"));
        sum.add(&"9".repeat(60));
        assert!(!sum.is("0"));
    }
}
