//! Counts different values in little memory: HyperLogLog (Flajolet et al., 2007) with [`REGISTERS`] registers.
//!
//! It takes 4 KiB a column, whatever the table's size, and has a standard error of 1.6 %. Unlike a sample, it is no worse for equal values that lie
//! together.

use crate::types::Datum;
use crate::value::hash_row;

/// Registers of a sketch; a power of two.
const REGISTERS: usize = 1 << INDEX_BITS;
const INDEX_BITS: u32 = 12;

/// The values of one column that have passed.
#[derive(Clone, Debug)]
pub(super) struct Sketch {
    registers: Box<[u8]>,
    /// NULLs among them.
    pub nulls: u64,
}

impl Default for Sketch {
    fn default() -> Self {
        Sketch { registers: vec![0; REGISTERS].into(), nulls: 0 }
    }
}

impl Sketch {
    pub fn add(&mut self, datum: &Datum) {
        if datum.is_null() {
            self.nulls += 1;
            return;
        }
        let hash = spread(hash_row(std::slice::from_ref(datum), 0));
        let register = &mut self.registers[(hash >> (64 - INDEX_BITS)) as usize];
        let rank = ((hash << INDEX_BITS) | (1 << (INDEX_BITS - 1))).leading_zeros() as u8 + 1;
        *register = rank.max(*register);
    }

    /// How many different values, about.
    pub fn distinct(&self) -> f64 {
        let m = REGISTERS as f64;
        let sum: f64 = self.registers.iter().map(|r| 0.5f64.powi(i32::from(*r))).sum();
        let estimate = 0.7213 / (1.0 + 1.079 / m) * m * m / sum;
        let empty = self.registers.iter().filter(|r| **r == 0).count() as f64;
        if estimate <= 2.5 * m && empty > 0.0 { m * (m / empty).ln() } else { estimate }
    }
}

/// Every bit of a hash into every other (MurmurHash3's finalizer): the sketch takes its bits for random.
fn spread(mut hash: u64) -> u64 {
    hash ^= hash >> 33;
    hash = hash.wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash ^= hash >> 33;
    hash = hash.wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    hash ^ (hash >> 33)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn passed(values: impl Iterator<Item = Datum>) -> Sketch {
        let mut sketch = Sketch::default();
        values.for_each(|value| sketch.add(&value));
        sketch
    }

    #[test]
    fn few_values_are_counted_well_and_many_within_five_per_cent() {
        for n in [1, 3, 97, 1000, 20_000, 300_000] {
            let ints = passed((0..300_000).map(|i| Datum::Int4(i % n)));
            let texts = passed((0..300_000).map(|i| Datum::text(format!("value {}", i % n))));
            for found in [ints.distinct(), texts.distinct()] {
                let error = (found - f64::from(n)).abs() / f64::from(n);
                assert!(error < 0.05, "{n} values were taken for {found}");
            }
        }
    }

    #[test]
    fn nulls_are_no_values() {
        let found = passed((0..1000).map(|i| if i % 4 == 0 { Datum::Int8(i) } else { Datum::Null }));
        assert_eq!(found.nulls, 750);
        assert!((240.0..=260.0).contains(&found.distinct()), "{}", found.distinct());
        assert_eq!(passed(std::iter::empty()).distinct().round(), 0.0);
    }
}
