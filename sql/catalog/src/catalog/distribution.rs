//! How the values of a column are distributed, and what follows for conditions on it.
//!
//! Every share is one of all rows of the table, NULLs included:
//!
//! ```text
//!   NULL ▏ common values, each with its own share ▏ all others: equally many rows between two neighbours of the histogram
//! ```

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::OnceLock;

use bytes::Bytes;
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

use super::extended_statistics::ObjectStatistics;
use super::snapshot::ColumnStatistics;
use crate::types::Datum;

/// A value as it is stored.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Value(#[serde(with = "crate::value::serde_datum")] pub Datum);

/// How the values of a column are distributed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Distribution {
    /// Bytes that a value takes on average.
    pub width: u32,
    /// Values that are much more common than others, with their shares; the most common first.
    pub common: Vec<(Value, f32)>,
    /// The least of the other values, the greatest, and some between them that have equally many rows between each other.
    pub bounds: Vec<Value>,
    /// How the order of the values goes with the order of the rows: 1 if it is the same, −1 if it is the opposite.
    pub correlation: Option<f32>,
}

/// What is known of some columns together.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Together {
    /// Ids of the columns, ascending.
    pub columns: Vec<u32>,
    /// Different combinations of their values.
    pub distinct: u64,
    /// Common combinations, in the order of `columns`, with their shares.
    pub common: Vec<(Vec<Value>, f32)>,
}

/// What is known of a table beyond the numbers of the first release.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Detail {
    /// Columns by id; those that stand for expressions of indexes too.
    pub columns: BTreeMap<u32, Distribution>,
    /// Several columns together.
    pub together: Vec<Together>,
    /// When this was found out, microseconds since 2000-01-01 UTC.
    pub at: i64,
    /// ANALYZE ran by itself, without a statement of a user.
    pub by_itself: bool,
}

/// A [`Detail`] as it is stored, which is read when somebody first asks: most tables of a large catalog are in no plan.
#[derive(Debug, Default)]
pub struct StoredDetail {
    bytes: Bytes,
    read: OnceLock<(Detail, Vec<ObjectStatistics>)>,
}

impl StoredDetail {
    /// From what is stored; empty: nothing is known.
    pub fn new(bytes: Bytes) -> Self {
        StoredDetail { bytes, read: OnceLock::new() }
    }

    /// What it says. What cannot be read says nothing.
    pub fn get(&self) -> &Detail {
        &self.decoded().0
    }

    /// The statistics of the table's statistics objects, which follow the rest.
    pub fn objects(&self) -> &[ObjectStatistics] {
        &self.decoded().1
    }

    fn decoded(&self) -> &(Detail, Vec<ObjectStatistics>) {
        self.read.get_or_init(|| {
            let (detail, rest) = postcard::take_from_bytes::<Detail>(&self.bytes).unwrap_or_default();
            (detail, postcard::from_bytes(rest).unwrap_or_default())
        })
    }
}

/// What is known of one column.
#[derive(Clone, Copy, Debug)]
pub struct Known<'s> {
    /// Rows of the table.
    pub rows: f64,
    /// Different values, and the share of NULLs.
    pub numbers: ColumnStatistics,
    /// The rest, if there is any.
    pub distribution: Option<&'s Distribution>,
}

/// The part of a bucket's width that is left to values beyond the histogram: some may have come since.
const BEYOND: f64 = 0.01;

/// The share of rows that a range above the histogram is given at most. It may lie above all rows, too.
const GROWTH_MAX: f64 = 0.01;

impl Known<'_> {
    fn common(&self) -> &[(Value, f32)] {
        self.distribution.map_or(&[], |d| &d.common)
    }

    fn nulls(&self) -> f64 {
        f64::from(self.numbers.null_share)
    }

    fn distinct(&self) -> f64 {
        (self.numbers.distinct as f64).clamp(1.0, self.rows.max(1.0))
    }

    /// The share of all common values together.
    fn common_share(&self) -> f64 {
        self.common().iter().map(|(_, share)| f64::from(*share)).sum()
    }

    /// The share of rows that have some value of which nothing is known.
    pub fn average(&self) -> f64 {
        let most = self.common().first().map_or(1.0, |(_, share)| f64::from(*share));
        ((1.0 - self.nulls()).max(0.0) / self.distinct()).min(most)
    }

    /// The share of rows that have one value.
    pub fn equal(&self, value: &Datum) -> f64 {
        if let Some((_, share)) = self.common().iter().find(|(common, _)| order(&common.0, value) == Some(Ordering::Equal)) {
            return f64::from(*share);
        }
        let least = self.common().last().map_or(1.0, |(_, share)| f64::from(*share));
        let others = (self.distinct() - self.common().len() as f64).max(1.0);
        let rest = (1.0 - self.nulls() - self.common_share()).max(0.0);
        (rest / others).min(least).max(0.5 / self.rows.max(1.0))
    }

    /// The share of rows whose value is less than this one, or equal to it if that is `included`. `None`: the histogram cannot tell.
    pub fn below(&self, value: &Datum, included: bool) -> Option<f64> {
        let distribution = self.distribution?;
        let mut share = 0.0;
        for (common, of_it) in &distribution.common {
            match order(&common.0, value)? {
                Ordering::Less => share += f64::from(*of_it),
                Ordering::Equal if included => share += f64::from(*of_it),
                _ => {}
            }
        }
        let rest = (1.0 - self.nulls() - self.common_share()).max(0.0);
        let among_others = match &distribution.bounds[..] {
            [] | [_] if distribution.common.is_empty() => return None,
            [] | [_] => 0.5,
            bounds => {
                let beyond = BEYOND / (bounds.len() - 1) as f64;
                place(bounds, value)?.clamp(beyond, 1.0 - beyond)
            }
        };
        Some((share + rest * among_others).clamp(0.0, 1.0))
    }

    /// The least and the greatest known value, as numbers. Dates and times count in microseconds.
    fn extremes(&self) -> Option<(f64, f64)> {
        let distribution = self.distribution?;
        let ends = distribution.bounds.first().into_iter().chain(distribution.bounds.last());
        let mut numbers = ends.chain(distribution.common.iter().map(|(value, _)| value)).map(|value| number(&value.0));
        let first = numbers.next()??;
        let (least, greatest) = numbers.try_fold((first, first), |(least, greatest), n| n.map(|n| (n.min(least), n.max(greatest))))?;
        (greatest > least && (greatest - least).is_finite()).then_some((least, greatest))
    }

    /// The share of rows in an average range of this width. Dates and times count in microseconds.
    pub fn share_of_width(&self, width: f64) -> Option<f64> {
        let (least, greatest) = self.extremes()?;
        Some((1.0 - self.nulls()).max(0.0) * (width / (greatest - least)).clamp(0.0, 1.0))
    }

    /// The share of rows between two values that lie above all known ones. A key that grows has such rows, about as densely as the others.
    pub fn share_above_known(&self, lower: &Datum, upper: &Datum) -> Option<f64> {
        let (_, greatest) = self.extremes()?;
        Some(self.share_of_width(number(upper)? - number(lower)?.max(greatest))?.min(GROWTH_MAX)).filter(|share| !share.is_nan())
    }

    /// The share of pairs of rows, one of each table, with the same value in both columns: common values meet with their own shares, the others with the average.
    pub fn matching(&self, other: &Known<'_>) -> f64 {
        let (here, there) = (self.common(), other.common());
        let present = |known: &Known<'_>| (1.0 - known.nulls()).max(0.0);
        if here.is_empty() || there.is_empty() {
            return present(self) * present(other) / self.distinct().max(other.distinct());
        }
        let shares: FxHashMap<&Datum, f64> = there.iter().map(|(value, share)| (&value.0, f64::from(*share))).collect();
        let (mut met, mut met_here, mut met_there, mut matches) = (0.0, 0.0, 0.0, 0.0);
        for (value, share) in here {
            if let Some(of_other) = shares.get(&value.0) {
                let share = f64::from(*share);
                met += share * of_other;
                (met_here, met_there, matches) = (met_here + share, met_there + of_other, matches + 1.0);
            }
        }
        let side = |known: &Known<'_>, met_share: f64, of: &Known<'_>, of_met: f64| {
            // Common values without a partner among the common ones may have one among the others, and so may those.
            let lonely = (known.common_share() - met_share).max(0.0);
            let others = (present(known) - known.common_share()).max(0.0);
            let (others_there, lonely_there) = ((present(of) - of.common_share()).max(0.0), (of.common_share() - of_met).max(0.0));
            let mut share = met;
            if of.distinct() > of.common().len() as f64 {
                share += lonely * others_there / (of.distinct() - of.common().len() as f64);
            }
            if of.distinct() > matches {
                share += others * (others_there + lonely_there) / (of.distinct() - matches);
            }
            share
        };
        let least = 0.1 / (self.rows.max(1.0) * other.rows.max(1.0));
        side(self, met_here, other, met_there).min(side(other, met_there, self, met_here)).max(least)
    }

    /// The share of the most common value, if it stands out: plans for it and for others may have to differ.
    pub fn stands_out(&self) -> Option<f64> {
        self.common().first().map(|(_, share)| f64::from(*share))
    }
}

/// The order of two values, also of numbers of different types; `None`: they have none.
pub fn order(a: &Datum, b: &Datum) -> Option<Ordering> {
    let same = std::mem::discriminant(a) == std::mem::discriminant(b);
    if same || a.as_i64().is_some() && b.as_i64().is_some() {
        return match (a, b) {
            // Padded or not.
            (Datum::Text(a), Datum::Text(b)) => Some(a.trim_end_matches(' ').as_bytes().cmp(b.trim_end_matches(' ').as_bytes())),
            _ => Some(a.compare(b)),
        };
    }
    number(a)?.partial_cmp(&number(b)?)
}

/// A value as a place on a line, if it has one.
fn number(value: &Datum) -> Option<f64> {
    match value {
        Datum::Numeric(n) => Some(n.to_f64()),
        Datum::Date(days) => Some(f64::from(*days) * 86_400e6),
        Datum::Time(micros) | Datum::Timestamp(micros) | Datum::TimestampTz(micros) => Some(*micros as f64),
        Datum::Bool(b) => Some(f64::from(u8::from(*b))),
        Datum::Oid(n) => Some(f64::from(*n)),
        other => other.as_i64().map(|n| n as f64).or_else(|| other.as_f64()),
    }
}

/// The share of what the bounds cut into equal parts that lies below a value.
fn place(bounds: &[Value], value: &Datum) -> Option<f64> {
    let (first, last) = (bounds.first()?, bounds.last()?);
    if order(value, &first.0)? != Ordering::Greater {
        return Some(0.0);
    }
    if order(value, &last.0)? == Ordering::Greater {
        return Some(1.0);
    }
    // The first bound that is not below the value.
    let above = bounds.partition_point(|bound| order(&bound.0, value) == Some(Ordering::Less)).clamp(1, bounds.len() - 1);
    let within = between(&bounds[above - 1].0, &bounds[above].0, value).clamp(0.0, 1.0);
    Some(((above - 1) as f64 + within) / (bounds.len() - 1) as f64)
}

/// Where a value lies between two others, from 0 to 1; the middle, if there is no telling.
fn between(low: &Datum, high: &Datum, value: &Datum) -> f64 {
    let bytes = |d: &Datum| -> Option<Vec<u8>> {
        match d {
            Datum::Text(text) => Some(text.as_bytes().to_vec()),
            Datum::Bytea(bytes) => Some(bytes.to_vec()),
            Datum::Uuid(uuid) => Some(uuid.to_vec()),
            _ => None,
        }
    };
    let places = match (number(low), number(high), number(value)) {
        (Some(low), Some(high), Some(value)) => Some((low, high, value)),
        _ => match (bytes(low), bytes(high), bytes(value)) {
            (Some(low), Some(high), Some(value)) => {
                let common = low.iter().zip(&high).take_while(|(a, b)| a == b).count();
                let place = |text: &[u8]| {
                    let behind = text.get(common..).unwrap_or_default();
                    behind.iter().take(6).rev().fold(0.0, |below, byte| (below + f64::from(*byte)) / 256.0)
                };
                Some((place(&low), place(&high), place(&value)))
            }
            _ => None,
        },
    };
    match places {
        Some((low, high, value)) if high > low && (high - low).is_finite() => (value - low) / (high - low),
        _ => 0.5,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn int(n: i32) -> Value {
        Value(Datum::Int4(n))
    }

    fn known(distribution: &Distribution, distinct: u64, null_share: f32) -> Known<'_> {
        Known { rows: 10_000.0, numbers: ColumnStatistics { distinct, null_share }, distribution: Some(distribution) }
    }

    fn near(found: f64, expected: f64) {
        assert!((found - expected).abs() < 0.002, "{found} instead of {expected}");
    }

    #[test]
    fn common_values_have_their_own_share_and_others_what_is_left() {
        let distribution = Distribution { common: vec![(int(7), 0.5), (int(3), 0.2)], ..Distribution::default() };
        let known = known(&distribution, 22, 0.1);
        near(known.equal(&Datum::Int8(7)), 0.5);
        near(known.equal(&Datum::Int4(3)), 0.2);
        near(known.equal(&Datum::Int4(9)), 0.2 / 20.0);
        near(known.average(), 0.9 / 22.0);
    }

    #[test]
    fn ranges_are_read_off_the_histogram() {
        let distribution =
            Distribution { common: vec![(int(50), 0.5)], bounds: [0, 10, 100, 1000].map(int).to_vec(), ..Distribution::default() };
        let known = known(&distribution, 1000, 0.0);
        let below = |n: i32, included| known.below(&Datum::Int4(n), included).unwrap();
        near(below(5, false), 0.5 / 6.0);
        near(below(50, false), 0.5 * (1.0 + 40.0 / 90.0) / 3.0);
        near(below(50, true), 0.5 + 0.5 * (1.0 + 40.0 / 90.0) / 3.0);
        near(known.below(&Datum::Float8(550.0), false).unwrap(), 0.5 + 0.5 * 2.5 / 3.0);
        assert!(below(5000, false) < 1.0, "later rows may have greater values");
        assert_eq!(known.below(&Datum::text("x"), false), None);
    }

    #[test]
    fn a_range_above_the_histogram_is_as_dense_as_the_others() {
        let distribution = Distribution { bounds: [0, 500, 1000].map(int).to_vec(), ..Distribution::default() };
        let known = known(&distribution, 1000, 0.0);
        let above = |lower: i32, upper: i32| known.share_above_known(&Datum::Int4(lower), &Datum::Int4(upper));
        assert_eq!([above(1200, 1205), above(900, 1004), above(100, 900)], [Some(0.005), Some(0.004), Some(0.0)]);
        assert_eq!(above(2000, 9000), Some(GROWTH_MAX));
    }

    #[test]
    fn texts_lie_between_texts_by_their_letters() {
        let text = |s: &str| Value(Datum::text(s));
        let distribution = Distribution { bounds: vec![text("item a"), text("item k"), text("item u")], ..Distribution::default() };
        let known = known(&distribution, 1000, 0.0);
        near(known.below(&Datum::text("item f"), false).unwrap(), 0.25);
        near(known.below(&Datum::text("item p"), false).unwrap(), 0.75);
    }

    #[test]
    fn common_values_of_both_sides_meet() {
        let skewed = Distribution { common: vec![(int(1), 0.9), (int(2), 0.05)], ..Distribution::default() };
        let (a, b) = (known(&skewed, 12, 0.0), known(&skewed, 12, 0.0));
        assert!(a.matching(&b) > 0.81, "{}", a.matching(&b));
        let even = Distribution::default();
        near(known(&even, 100, 0.0).matching(&known(&even, 50, 0.5)), 0.5 / 100.0);
    }
}
