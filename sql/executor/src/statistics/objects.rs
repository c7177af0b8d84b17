//! Computes the statistics of a statistics object from a sample: distinct counts, functional dependencies and common combinations.

use rustc_hash::FxHashMap;

use super::column::{self, different};
use super::sample::Sample;
use crate::cancel::CancelToken;
use crate::catalog::descriptor::{StatisticsObject, TableDescriptor};
use crate::catalog::distribution::Value;
use crate::catalog::extended_statistics::{Combination, Dependency, Element, ElementSet, ObjectStatistics, positions};
use crate::error::Result;
use crate::plan::expr::Expr;
use crate::plan::signature::signature;
use crate::plan::walk::any;
use crate::types::Datum;
use crate::value::hash_row;

/// Bytes of common combinations that are kept for one object.
const COMMON_BYTES_MAX: usize = 128 << 10;
/// A combination is kept if the variance of its count in a sample is at most this share of the squared count: a standard error of 20 %.
const RELATIVE_VARIANCE_MAX: f64 = 0.04;

/// A statistics object, ready to be computed.
pub(super) struct Request<'a> {
    pub object: &'a StatisticsObject,
    pub table: &'a TableDescriptor,
    /// Its columns and expressions, over a row of the table.
    pub elements: Vec<Expr>,
    /// The number of common values and combinations to keep.
    pub target: usize,
}

impl Request<'_> {
    /// `None` if a query's expression could not be matched with one of the elements.
    pub async fn describe(
        &self,
        rows: &Sample,
        evaluate: &(dyn Fn(&Expr, &[Datum]) -> Datum + Send + Sync),
        cancel: &CancelToken,
    ) -> Result<Option<ObjectStatistics>> {
        let mut values = Vec::with_capacity(rows.len() * self.elements.len());
        for row in rows.rows() {
            cancel.go_on().await?;
            values.extend(self.elements.iter().map(|element| value_of(element, row, evaluate)));
        }
        let sample = Sample::of(self.elements.len(), values, rows.clusters.clone(), rows.total);
        let mut found = ObjectStatistics { id: self.object.id, ..ObjectStatistics::default() };
        found.elements.extend(self.object.columns.iter().map(|id| Element::Column(*id)));
        for (at, expr) in self.elements.iter().enumerate().skip(self.object.columns.len()) {
            let Some(signature) = signature(expr, &|place| Some(self.table.columns.get(place)?.id)) else { return Ok(None) };
            let (numbers, distribution) = column::describe(&sample, at, expr.ty(), self.target)?;
            found.elements.push(Element::Expression { signature, numbers, distribution });
        }
        self.describe_sets(&sample, &mut found, cancel).await?;
        Ok(Some(found))
    }

    async fn describe_sets(&self, sample: &Sample, found: &mut ObjectStatistics, cancel: &CancelToken) -> Result<()> {
        let (width, wants) = (self.elements.len(), |kind: char| self.object.kinds.contains(kind));
        let ids: Vec<Vec<u32>> = (0..width).map(|at| numbered(sample.rows().map(|row| hash_row(&row[at..=at], 0)))).collect();
        let all = ElementSet::MAX >> (ElementSet::BITS as usize - width);
        for set in (1..=all).filter(|set| wants('d') || wants('f') || *set == all) {
            cancel.go_on().await?;
            let groups = positions(set).fold(vec![0; sample.len()], |groups, at| numbered(groups.iter().zip(&ids[at])));
            if wants('d') && set.count_ones() > 1 {
                found.distinct.push((set, different(&groups, &sample.clusters, sample.total).round() as u64));
            }
            if wants('f') {
                let dependency = |to: usize| Dependency { from: set, to: to as u8, degree: degree(&groups, &ids[to]) };
                found.dependencies.extend(positions(all & !set).map(dependency).filter(|dependency| dependency.degree > 0.0));
            }
            if wants('m') && set == all {
                found.common = common(sample, &groups, &ids, self.target);
            }
        }
        Ok(())
    }
}

/// A sample holds `Void` in place of a wide value, so an expression over one is unknown, too.
fn value_of(element: &Expr, row: &[Datum], evaluate: &dyn Fn(&Expr, &[Datum]) -> Datum) -> Datum {
    if any(element, &mut |e| matches!(e, Expr::Column { ordinal, .. } if matches!(row[*ordinal], Datum::Void))) {
        return Datum::Void;
    }
    let value = evaluate(element, row);
    if value.size() > super::WIDE_BYTES { Datum::Void } else { value }
}

/// Gives equal keys the same number. Numbers are less than the count of keys.
fn numbered<K: Eq + std::hash::Hash>(keys: impl Iterator<Item = K>) -> Vec<u32> {
    let mut numbers: FxHashMap<K, u32> = FxHashMap::default();
    let number = |key: K| {
        let next = numbers.len() as u32;
        *numbers.entry(key).or_insert(next)
    };
    keys.map(number).collect()
}

/// How many rows have each number.
fn counts(ids: &[u32]) -> Vec<usize> {
    let mut counts = vec![0; ids.len()];
    for id in ids {
        counts[*id as usize] += 1;
    }
    counts
}

/// The share of rows whose group has a single value.
fn degree(groups: &[u32], values: &[u32]) -> f64 {
    let (mut first, mut is_mixed) = (vec![None; groups.len()], vec![false; groups.len()]);
    for (group, value) in groups.iter().zip(values) {
        is_mixed[*group as usize] |= *first[*group as usize].get_or_insert(value) != value;
    }
    groups.iter().filter(|group| !is_mixed[**group as usize]).count() as f64 / groups.len().max(1) as f64
}

/// The most common groups. `ids` number the values of each element.
fn common(sample: &Sample, groups: &[u32], ids: &[Vec<u32>], target: usize) -> Vec<Combination> {
    let (sampled, rows) = (sample.len() as f64, sample.rows().collect::<Vec<_>>());
    let unsampled = (sample.total - sampled).max(0.0);
    let least = sampled * unsampled / (unsampled + RELATIVE_VARIANCE_MAX * sampled * (sample.total - 1.0)).max(1.0);
    let (sizes, alone) = (counts(groups), ids.iter().map(|ids| counts(ids)).collect::<Vec<_>>());
    let size = |row: usize| sizes[groups[row] as usize];
    // One row of each group.
    let mut is_seen = vec![false; groups.len()];
    let mut examples: Vec<usize> = (0..groups.len()).filter(|row| !std::mem::replace(&mut is_seen[groups[*row] as usize], true)).collect();
    examples.retain(|row| size(*row) as f64 >= least && !rows[*row].iter().any(|value| matches!(value, Datum::Void)));
    examples.sort_by_key(|row| std::cmp::Reverse(size(*row)));
    let mut bytes = 0;
    let fits = |row: &usize| {
        bytes += rows[*row].iter().map(Datum::size).sum::<usize>();
        bytes <= COMMON_BYTES_MAX
    };
    let combination = |row: usize| Combination {
        values: rows[row].iter().cloned().map(Value).collect(),
        share: size(row) as f64 / sampled,
        independent_share: ids.iter().zip(&alone).map(|(ids, counts)| counts[ids[row] as usize] as f64 / sampled).product(),
    };
    examples.into_iter().take(target).take_while(fits).map(combination).collect()
}
