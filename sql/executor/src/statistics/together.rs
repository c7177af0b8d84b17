//! What several columns say together.
//!
//! Conditions on two columns are taken for independent of each other, and `city = 'Rome' AND country = 'Italy'` is not. CREATE STATISTICS names columns of which that is known, and an
//! index over several columns is a hint of its own: how many different values its leading columns have together decides what a look-up finds.

use rustc_hash::FxHashMap;

use super::column::different;
use super::sample::Sample;
use crate::catalog::descriptor::{RelationDescriptor, TableDescriptor};
use crate::catalog::distribution::{Together, Value};
use crate::types::Datum;
use crate::value::hash_row;

/// Sets of columns of one table that are looked at.
const SETS_MAX: usize = 32;
/// Columns of a set of which all combinations are looked at.
const COMBINED_MAX: usize = 4;

/// What is asked of a set of columns.
#[derive(Clone, Debug)]
struct Asked {
    columns: Vec<u32>,
    common: bool,
}

/// The sets that are worth a look: those that somebody has named, and what indexes begin with.
fn asked(relation: &RelationDescriptor, table: &TableDescriptor) -> Vec<Asked> {
    let mut out: Vec<Asked> = vec![];
    let mut add = |mut columns: Vec<u32>, common: bool| {
        columns.sort_unstable();
        columns.dedup();
        match out.iter().position(|asked| asked.columns == columns) {
            Some(at) => out[at].common |= common,
            None if columns.len() > 1 && out.len() < SETS_MAX => out.push(Asked { columns, common }),
            None => {}
        }
    };
    for object in relation.statistics.iter().filter(|object| object.target != 0) {
        add(object.columns.clone(), object.kinds.contains('m'));
        // PostgreSQL knows all combinations of the columns. That one column decides another shows in how many there are.
        if object.columns.len() <= COMBINED_MAX {
            for chosen in 1..1usize << object.columns.len() {
                let some = object.columns.iter().enumerate().filter(|(at, _)| chosen >> at & 1 == 1).map(|(_, id)| *id).collect();
                add(some, false);
            }
        }
    }
    for index in table.ordered_indexes() {
        let keys: Vec<u32> = index.declared().iter().map(|key| key.column).collect();
        for length in 2..=keys.len().min(COMBINED_MAX) {
            // All keys of a unique index are as many as rows.
            if !(index.unique || index.id == table.primary.id) || length < keys.len() {
                add(keys[..length].to_vec(), false);
            }
        }
    }
    out
}

/// What a sample of all columns of the table tells of those that are worth a look together.
pub(super) fn describe(sample: &Sample, relation: &RelationDescriptor, table: &TableDescriptor, target: usize) -> Vec<Together> {
    let place = |id: &u32| table.columns.iter().position(|column| column.id == *id);
    let known = asked(relation, table).into_iter().filter_map(|asked| {
        let places = asked.columns.iter().map(place).collect::<Option<Vec<usize>>>()?;
        Some(one(sample, &asked, &places, target))
    });
    known.collect()
}

fn one(sample: &Sample, asked: &Asked, places: &[usize], target: usize) -> Together {
    let ids = numbered(sample, places);
    let distinct = different(&ids, &sample.clusters, sample.total).round() as u64;
    let mut together = Together { columns: asked.columns.clone(), distinct, ..Together::default() };
    if asked.common {
        let mut met: FxHashMap<u32, (usize, usize)> = FxHashMap::default();
        ids.iter().enumerate().for_each(|(row, id)| met.entry(*id).or_insert((row, 0)).1 += 1);
        let mut common: Vec<(usize, usize)> = met.into_values().filter(|(_, rows)| *rows > 1).collect();
        common.sort_by_key(|(first, rows)| (std::cmp::Reverse(*rows), *first));
        common.truncate(target);
        let rows: Vec<&[Datum]> = sample.rows().collect();
        let values = |row: usize| places.iter().map(|place| Value(rows[row][*place].clone())).collect();
        let share = |count: usize| count as f32 / sample.len().max(1) as f32;
        together.common = common.into_iter().map(|(first, count)| (values(first), share(count))).collect();
    }
    together
}

/// The rows of a sample by number: those with the same values in these places have the same one.
fn numbered(sample: &Sample, places: &[usize]) -> Vec<u32> {
    let mut numbers: FxHashMap<u64, u32> = FxHashMap::default();
    let mut key = Vec::with_capacity(places.len());
    let number = |row: &[Datum]| {
        key.clear();
        key.extend(places.iter().map(|place| row[*place].clone()));
        // Two combinations with one hash are taken for one: an estimate can bear that.
        let next = numbers.len() as u32;
        *numbers.entry(hash_row(&key, 0)).or_insert(next)
    };
    sample.rows().map(number).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_that_go_together_have_few_combinations() {
        // Ten cities in two countries, and a column that has nothing to do with them.
        let row = |n: i32| [Datum::Int4(n % 10), Datum::Int4(n % 10 / 5), Datum::Int4(n * 31 % 7)];
        let sample = Sample::of(3, (0..1000).flat_map(row).collect(), vec![0], 1000.0);
        let asked = |columns: &[u32]| Asked { columns: columns.to_vec(), common: true };
        let cities = one(&sample, &asked(&[1, 2]), &[0, 1], 5);
        assert_eq!((cities.distinct, cities.common.len()), (10, 5));
        assert_eq!(cities.common[0].1, 0.1);
        assert_eq!(one(&sample, &asked(&[1, 3]), &[0, 2], 5).distinct, 70);
    }
}
