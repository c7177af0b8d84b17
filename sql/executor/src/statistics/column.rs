//! From a sample of one column to what is known of its values, by PostgreSQL's rules: which values count as common, where the histogram is cut, how the order of
//! values goes with that of rows.

use rustc_hash::FxHashMap;

use super::sample::Sample;
use crate::catalog::distribution::{Distribution, Value};
use crate::catalog::snapshot::ColumnStatistics;
use crate::error::Result;
use crate::functions::resolve::resolve_operator;
use crate::types::{DataType, Datum, compare_typed, ordering};

/// Bytes of common values and bounds that are kept of one column; beyond that there are fewer of them.
const KEPT_BYTES: usize = 32 << 10;

/// What a type's operators allow to say of its values.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    Ordered,
    Equal,
    Opaque,
}

impl Class {
    fn of(ty: DataType) -> Class {
        let ty = ty.stored();
        let has = |symbol: &str| resolve_operator(symbol, Some(ty), ty).is_ok();
        // The equality of geometric types is one of areas.
        if crate::types::other::is_shape(ty) || !has("=") {
            Class::Opaque
        } else if has("<") {
            Class::Ordered
        } else {
            Class::Equal
        }
    }
}

/// Rows of a sample that have the same value, in the order of values.
struct Run {
    start: usize,
    length: usize,
}

/// What column `at` of the sample tells. `target`: so many common values and parts of the histogram at most.
///
/// # Errors
/// The statement is to stop.
pub(super) fn describe(sample: &Sample, at: usize, ty: DataType, target: usize) -> Result<(ColumnStatistics, Distribution)> {
    let class = Class::of(ty);
    let rows = sample.len();
    let mut values: Vec<(&Datum, u32)> = Vec::with_capacity(rows);
    // Where the values of each cluster begin among those that are there.
    let mut starts = Vec::with_capacity(sample.clusters.len());
    let (mut nulls, mut wide, mut bytes) = (0usize, 0usize, 0usize);
    let mut clusters = sample.clusters.iter().copied().peekable();
    for (number, row) in sample.rows().enumerate() {
        if clusters.next_if_eq(&number).is_some() {
            starts.push(values.len());
        }
        match &row[at] {
            Datum::Null => nulls += 1,
            // It was too wide to be kept.
            Datum::Void => {
                wide += 1;
                bytes += super::WIDE_BYTES;
            }
            value => {
                bytes += width(value, ty);
                values.push((value, values.len() as u32));
            }
        }
    }
    let present = values.len() + wide;
    let share = |count: usize| count as f32 / rows.max(1) as f32;
    let null_share = sample.null_share(at).unwrap_or_else(|| share(nulls));
    let present_rows = sample.total * (1.0 - f64::from(null_share));
    let mut distribution = Distribution { width: bytes.checked_div(present).unwrap_or(0) as u32, ..Distribution::default() };
    if class == Class::Opaque || values.is_empty() {
        let distinct = if values.is_empty() && wide == 0 { 0.0 } else { present_rows };
        return Ok((ColumnStatistics { distinct: distinct.round() as u64, null_share }, distribution));
    }
    let may_cycle = ordering::may_cycle(values.iter().map(|value| value.0));
    ordering::sort_by(&mut values, may_cycle, |a, b| compare_typed(ty, a.0, b.0))?;
    let mut runs: Vec<Run> = Vec::new();
    let mut ids = vec![0u32; values.len()];
    for (place, (value, number)) in values.iter().enumerate() {
        match runs.last_mut() {
            Some(run) if compare_typed(ty, values[run.start].0, value).is_eq() => run.length += 1,
            _ => runs.push(Run { start: place, length: 1 }),
        }
        ids[*number as usize] = runs.len() as u32 - 1;
    }
    let distinct = match sample.distinct(at) {
        Some(counted) => counted.min(present_rows),
        // What is too wide to be compared is taken for different.
        None => different(&ids, &starts, present_rows - wide as f64) + wide as f64,
    };
    let numbers = ColumnStatistics { distinct: distinct.round() as u64, null_share };
    if class == Class::Ordered && values.len() > 1 {
        distribution.correlation = Some(correlation(&values));
    }
    let common = common(&runs, sample, distinct, f64::from(null_share), target);
    distribution.common = common.iter().map(|run| (Value(values[runs[*run].start].0.clone()), share(runs[*run].length))).collect();
    if class == Class::Ordered {
        let mut is_common = vec![false; runs.len()];
        common.iter().for_each(|run| is_common[*run] = true);
        distribution.bounds = bounds(&values, &runs, &is_common, target);
    }
    shorten(&mut distribution);
    Ok((numbers, distribution))
}

/// How many different values `rows` rows have, of which some were looked at: their values by number, in the order of rows. `starts`: where rows begin that follow each other in
/// the table.
///
/// This is the estimator of Haas and Stokes that PostgreSQL uses. It takes rows for independent of each other, and neighbours often are not: the lines of an order have the
/// same order. Where they are alike more often than any two rows, only one row of each cluster counts.
pub(super) fn different(ids: &[u32], starts: &[usize], rows: f64) -> f64 {
    let all = Counts::of(ids.iter().copied());
    if ids.is_empty() || ids.len() as f64 >= rows {
        return all.different;
    }
    let is_start = |place: usize| starts.binary_search(&place).is_ok();
    let neighbours: Vec<bool> = (1..ids.len()).filter(|place| !is_start(*place)).map(|place| ids[place] == ids[place - 1]).collect();
    let alike = neighbours.iter().filter(|alike| **alike).count() as f64 / neighbours.len().max(1) as f64;
    let estimate = if starts.len() > 1 && alike > 2.0 * all.alike + 0.02 {
        let firsts = starts.iter().filter_map(|place| ids.get(*place).copied());
        Counts::of(firsts).of_all(rows).min(rows * (1.0 - alike))
    } else {
        all.of_all(rows)
    };
    estimate.clamp(all.different, rows.max(all.different))
}

/// One in so many rows of a sample makes a value frequent.
const FREQUENT: u32 = 50;

/// How often values were met.
struct Counts {
    looked_at: f64,
    different: f64,
    /// Met once.
    single: f64,
    /// The share of pairs of rows that are alike.
    alike: f64,
    /// Values that are frequent, and their rows: they say nothing of how many others there are.
    frequent: (f64, f64),
}

impl Counts {
    fn of(ids: impl Iterator<Item = u32>) -> Counts {
        let mut met: FxHashMap<u32, u32> = FxHashMap::default();
        let mut looked_at = 0u32;
        for id in ids {
            *met.entry(id).or_default() += 1;
            looked_at += 1;
        }
        let pairs: f64 = met.values().map(|n| f64::from(*n) * f64::from(*n - 1)).sum();
        let single = met.values().filter(|n| **n == 1).count() as f64;
        let frequent = met.values().filter(|n| **n > 1 && **n > looked_at / FREQUENT);
        let frequent = frequent.fold((0.0, 0.0), |(values, rows), n| (values + 1.0, rows + f64::from(*n)));
        let looked_at = f64::from(looked_at);
        Counts { looked_at, different: met.len() as f64, single, alike: pairs / (looked_at * (looked_at - 1.0)).max(1.0), frequent }
    }

    /// Different values of all rows.
    fn of_all(&self, rows: f64) -> f64 {
        let (values, of_them) = self.frequent;
        let (n, d, f1) = (self.looked_at - of_them, self.different - values, self.single);
        if f1 == 0.0 {
            return self.different;
        }
        let rest = (rows * n / self.looked_at).max(n);
        values + if f1 == n { rest } else { n * d / (n - f1 + f1 * n / rest) }
    }
}

/// How the order of sorted values goes with the places that they came from: Pearson's coefficient of two permutations.
fn correlation(values: &[(&Datum, u32)]) -> f32 {
    let n = values.len() as f64;
    let products: f64 = values.iter().enumerate().map(|(place, (_, from))| place as f64 * f64::from(*from)).sum();
    let sum = n * (n - 1.0) / 2.0;
    let squares = n * (n - 1.0) * (2.0 * n - 1.0) / 6.0;
    ((n * products - sum * sum) / (n * squares - sum * sum)) as f32
}

/// The runs whose values are common, the most common first.
fn common(runs: &[Run], sample: &Sample, distinct: f64, nulls: f64, target: usize) -> Vec<usize> {
    let mut repeated: Vec<usize> = (0..runs.len()).filter(|run| runs[*run].length > 1).collect();
    repeated.sort_by_key(|run| std::cmp::Reverse(runs[*run].length));
    // Few values that have all been seen, and there are no others: the list says everything.
    if repeated.len() == runs.len() && runs.len() <= target && distinct.round() <= runs.len() as f64 {
        return repeated;
    }
    repeated.truncate(target);
    let (looked_at, total) = (sample.len() as f64, sample.total.max(1.0));
    if looked_at >= total {
        // Nothing was left out by chance.
        return repeated;
    }
    let count = |run: &usize| runs[*run].length as f64;
    let mut before: f64 = repeated.iter().map(count).sum();
    while let Some(last) = repeated.last() {
        let met = count(last);
        before -= met;
        // What it would be met if it were one of those that are not in the list, and by how much chance may exceed that.
        let others = (distinct - (repeated.len() - 1) as f64).max(1.0);
        let expected = (1.0 - before / looked_at - nulls).clamp(0.0, 1.0) / others * looked_at;
        let there = total * met / looked_at;
        let variance = looked_at * there * (total - there) * (total - looked_at) / (total * total * (total - 1.0).max(1.0));
        if met > expected + 2.0 * variance.max(0.0).sqrt() + 0.5 {
            break;
        }
        repeated.pop();
    }
    repeated
}

/// Values that cut the rows whose values are not common into parts of the same size.
fn bounds(values: &[(&Datum, u32)], runs: &[Run], is_common: &[bool], target: usize) -> Vec<Value> {
    let others: Vec<&Run> = runs.iter().zip(is_common).filter(|(_, common)| !**common).map(|(run, _)| run).collect();
    let wanted = others.len().min(target + 1);
    if wanted < 2 {
        return vec![];
    }
    let rows: usize = others.iter().map(|run| run.length).sum();
    let mut out = Vec::with_capacity(wanted);
    let (mut passed, mut next) = (0, 0);
    for run in others {
        passed += run.length;
        while next < wanted && next * (rows - 1) / (wanted - 1) < passed {
            out.push(Value(values[run.start].0.clone()));
            next += 1;
        }
    }
    out
}

/// Leaves out some of many long values.
fn shorten(distribution: &mut Distribution) {
    let size = |d: &Distribution| -> usize {
        d.common.iter().map(|(value, _)| value.0.size()).sum::<usize>() + d.bounds.iter().map(|value| value.0.size()).sum::<usize>()
    };
    while size(distribution) > KEPT_BYTES && distribution.common.len() + distribution.bounds.len() > 2 {
        distribution.common.truncate(distribution.common.len() / 2);
        let last = distribution.bounds.len().saturating_sub(1);
        let mut place = 0;
        distribution.bounds.retain(|_| {
            place += 1;
            (place - 1) % 2 == 0 || place - 1 == last
        });
    }
}

/// Bytes that a value takes as PostgreSQL stores it, about.
fn width(value: &Datum, ty: DataType) -> usize {
    let fixed = ty.len();
    if fixed.is_positive() {
        return fixed as usize;
    }
    let length = match value {
        Datum::Text(text) | Datum::Json(text) => text.len(),
        Datum::Bytea(bytes) => bytes.len(),
        Datum::Numeric(_) => 4 + value.size().saturating_sub(size_of::<Datum>() + 16) / 2,
        other => other.size().saturating_sub(size_of::<Datum>()),
    };
    // Short ones have a shorter head.
    length + if length < 127 { 1 } else { 4 }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A sample of `values` out of `total` rows, in clusters of ten if some are missing.
    fn described(values: impl Iterator<Item = Datum>, total: f64, ty: DataType) -> (ColumnStatistics, Distribution) {
        let datums: Vec<Datum> = values.collect();
        let clusters = if (datums.len() as f64) < total { (0..datums.len()).step_by(10).collect() } else { vec![0] };
        describe(&Sample::of(1, datums, clusters, total), 0, ty, 10).unwrap()
    }

    #[test]
    fn a_table_that_was_seen_as_a_whole_is_known_exactly() {
        let (numbers, found) = described((0..100).map(|n| if n < 50 { Datum::Null } else { Datum::Int4(n % 5) }), 100.0, DataType::INT4);
        assert_eq!(numbers, ColumnStatistics { distinct: 5, null_share: 0.5 });
        assert_eq!(found.common.len(), 5);
        assert!(found.common.iter().all(|(_, share)| (*share - 0.1).abs() < 1e-6) && found.bounds.is_empty());
        assert_eq!(found.width, 4);
    }

    #[test]
    fn a_key_has_a_histogram_and_no_common_values() {
        let (numbers, found) = described((0..1000).map(Datum::Int8), 1000.0, DataType::INT8);
        assert_eq!((numbers.distinct, found.common.len(), found.bounds.len()), (1000, 0, 11));
        assert_eq!((&found.bounds[0].0, &found.bounds[10].0), (&Datum::Int8(0), &Datum::Int8(999)));
        assert!((found.correlation.unwrap() - 1.0).abs() < 1e-6);
        let (_, found) = described((0..1000).rev().map(Datum::Int8), 1000.0, DataType::INT8);
        assert!((found.correlation.unwrap() + 1.0).abs() < 1e-6);
    }

    #[test]
    fn what_stands_out_of_a_sample_is_common() {
        // Every third row has the value 0, all others have one of many.
        let values = (0..3000).map(|n| Datum::Int4(if n % 3 == 0 { 0 } else { 1 + n * 7919 % 100_003 }));
        let (numbers, found) = described(values, 1_000_000.0, DataType::INT4);
        assert_eq!(found.common.len(), 1, "{:?}", found.common);
        assert!((found.common[0].1 - 1.0 / 3.0).abs() < 0.01);
        assert!(numbers.distinct > 50_000, "{}", numbers.distinct);
    }

    #[test]
    fn neighbours_that_are_alike_do_not_hide_how_many_values_there_are() {
        // Lines of orders: five rows each, ten rows from every thousandth place.
        let values = (0..300).flat_map(|cluster| (0..10).map(move |row| Datum::Int4((cluster * 1000 + row) / 5)));
        let (numbers, _) = described(values, 300_000.0, DataType::INT4);
        assert!((30_000..=120_000).contains(&numbers.distinct), "{} instead of 60,000", numbers.distinct);
    }

    #[test]
    fn what_has_no_equality_is_only_measured() {
        let (_, found) = described((0..10).map(|_| Datum::Json("{}".into())), 10.0, DataType::JSON);
        assert_eq!((found.width, found.common.len(), found.bounds.len()), (3, 0, 0));
    }
}
