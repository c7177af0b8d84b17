//! `INSERT … ON CONFLICT` on a table whose unique keys may stand in any region.
//!
//! The statement looks for each key at home, then in the other regions, and proposes the row where it finds the key. Only then does it lock that
//! row, which may have moved or gone meanwhile. In that case it searches again, this time under locks.

use bytes::Bytes;
use meridian_txn::api::Got;
use rustc_hash::{FxHashMap, FxHashSet};

use super::regional::{Probe, Spread, has, is_untouched, key_lock, proof, read, spread, taken};
use super::{region_key, values_of};
use crate::catalog::descriptor::RelationDescriptor;
use crate::error::Result;
use crate::exec::context::{ExecContext, table_of};
use crate::plan::node::RowChecks;
use crate::types::Datum;

/// Which versions a search sees.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::exec) enum Search {
    /// Those of the snapshot, where the isolation level allows.
    First,
    /// The newest ones.
    Again,
}

/// The rows in the way of some proposed ones.
#[derive(Default)]
pub(in crate::exec) struct Found {
    /// Their entries in the arbiters.
    pub(crate) entries: Vec<Bytes>,
    /// The positions of the proposed rows that have such a row.
    pub(crate) rows: FxHashSet<usize>,
    /// The locks that the search has taken for their keys. No proof depends on them.
    pub(crate) locks: Vec<Bytes>,
    /// The position of each row that is now proposed elsewhere, with the number and the name of its first region.
    homes: Vec<(usize, Datum, Datum)>,
}

impl Found {
    /// Proposes the row of `probe` in its region, where it has a conflict, unless it has one already.
    fn propose_at(&mut self, probe: &Probe, relation: &RelationDescriptor, rows: &mut [Vec<Datum>]) -> Result<()> {
        let (Some(by_row), Some(place)) = (relation.by_row(), region_ordinal(relation)?) else { return Ok(()) };
        let name = by_row.values(table_of(relation)?).into_iter().find(|(number, _)| *number == probe.region);
        let Some((_, name)) = name.filter(|_| self.rows.insert(probe.of)) else { return Ok(()) };
        let row = &mut rows[probe.of];
        self.homes.push((probe.of, row[0].clone(), row[place].clone()));
        (row[0], row[place]) = (Datum::Int4(probe.region), name);
        self.entries.push(probe.entry.clone());
        Ok(())
    }

    /// Proposes the rows in their first regions again.
    pub fn undo(self, relation: &RelationDescriptor, rows: &mut [Vec<Datum>]) -> Result<()> {
        let Some(place) = region_ordinal(relation)? else { return Ok(()) };
        for (at, number, name) in self.homes.into_iter().rev() {
            (rows[at][0], rows[at][place]) = (number, name);
        }
        Ok(())
    }
}

fn region_ordinal(relation: &RelationDescriptor) -> Result<Option<usize>> {
    let Some(by_row) = relation.by_row() else { return Ok(None) };
    Ok(table_of(relation)?.columns.iter().position(|column| column.id == by_row.column))
}

/// The key of one proposed row in one arbiter.
struct ArbiterKey {
    /// The position of the row.
    of: usize,
    /// In the row's own region.
    entry: Bytes,
    /// In all regions.
    probes: Vec<Probe>,
}

/// Finds the conflicts that the snapshot has, for arbiters with the columns of the region key. It locks no parent, and asks other regions only for
/// the rows whose parents are not at home.
pub(in crate::exec) async fn find_beside_parents(
    relation: &RelationDescriptor,
    arbiters: &[u32],
    checks: &RowChecks,
    rows: &mut [Vec<Datum>],
    cx: &mut ExecContext<'_>,
) -> Result<Found> {
    let (mut keys, mut asked) = (Vec::new(), Vec::new());
    for key in unique_keys(relation, arbiters, checks, rows, cx)?.0 {
        if let Some(parent) = region_key::parent_in_same_region(relation, &rows[key.of], cx)? {
            asked.extend([key.entry.clone(), parent]);
            keys.push(key);
        }
    }
    let (mut found, mut elsewhere, is_row) = (Found::default(), Vec::new(), |got: &Got| matches!(got, Got::Value(Some(_))));
    for (key, got) in keys.into_iter().zip(read(&asked, cx).await?.chunks(2)) {
        if is_row(&got[0]) {
            found.rows.insert(key.of);
            found.entries.push(key.entry);
        } else if !is_row(&got[1]) {
            elsewhere.extend(key.probes.into_iter().filter(|probe| probe.entry != key.entry));
        }
    }
    let got = read(&elsewhere.iter().map(|probe| probe.entry.clone()).collect::<Vec<_>>(), cx).await?;
    for (probe, _) in elsewhere.iter().zip(&got).filter(|(_, got)| is_row(got)) {
        found.propose_at(probe, relation, rows)?;
    }
    Ok(found)
}

/// Proposes each row where a row with its key is, unless it is among `found`. `arbiters`: the indexes that count; none: all.
pub(in crate::exec) async fn propose_where_found(
    relation: &RelationDescriptor,
    arbiters: &[u32],
    checks: &RowChecks,
    rows: &mut [Vec<Datum>],
    search: Search,
    mut found: Found,
    cx: &mut ExecContext<'_>,
) -> Result<Found> {
    let (mut keys, others) = unique_keys(relation, arbiters, checks, rows, cx)?;
    keys.retain(|key| !found.rows.contains(&key.of));
    if search == Search::First {
        let mut at_home = read(&keys.iter().map(|key| key.entry.clone()).collect::<Vec<_>>(), cx).await?.into_iter();
        for key in keys.extract_if(.., |_| matches!(at_home.next(), Some(Got::Value(Some(_))))) {
            found.rows.insert(key.of);
            found.entries.push(key.entry);
        }
    }
    let key_count = keys.len();
    let elsewhere: usize = keys.iter().map(|key| key.probes.len().saturating_sub(1)).sum();
    let lock = if search == Search::First { proof(elsewhere, cx) } else { Some(key_lock(cx)) };
    // With its own key among them, every writer of a key asks for the same locks, in the same order.
    // A row with a region key may still leave its own region.
    let asks_all = lock.is_some() || relation.region_key().is_some();
    let asked = |key: ArbiterKey| key.probes.into_iter().filter(move |probe| asks_all || probe.entry != key.entry);
    let mut probes: Vec<Probe> = keys.into_iter().flat_map(asked).collect();
    let of_arbiters = probes.len();
    // A row that is inserted needs its other keys checked too, so they share the trip. Locks on them would be in the way if it is not.
    if lock.is_none() && proof(probes.len() + others.len(), cx).is_none() {
        let asking: FxHashSet<usize> = probes.iter().map(|probe| probe.of).collect();
        probes.extend(others.into_iter().filter(|probe| asking.contains(&probe.of)));
    }
    let all_keys = probes.iter().flat_map(|probe| [&probe.entry].into_iter().chain(&probe.claim).map(|key| (probe.of, key)));
    let unlocked: Vec<(usize, &Bytes)> = all_keys.filter(|(_, key)| lock.is_some() && is_untouched(key, cx)).collect();
    let there = taken(&probes, key_count, lock, cx).await?;

    let mut conflicting = FxHashSet::default();
    for probe in probes[..of_arbiters].iter().filter(|probe| there.contains(&probe.entry)) {
        conflicting.insert(probe.of);
        found.propose_at(probe, relation, rows)?;
    }
    let is_needless = |(of, key): &(usize, &Bytes)| conflicting.contains(of) && cx.txn.status().lock_strength(key).is_some();
    found.locks = unlocked.into_iter().filter(is_needless).map(|(_, key)| key.clone()).collect();
    let is_proven_absent = |probe: &Probe| !there.contains(&probe.entry) && (lock.is_none() || !conflicting.contains(&probe.of));
    cx.state.checks.known.absent.extend(probes.into_iter().filter(is_proven_absent).map(|probe| probe.entry));
    Ok(found)
}

/// Proposes a row where an earlier one of `rows` with the same key is, so that the statement sees their conflict.
pub(in crate::exec) fn propose_duplicates_together(
    relation: &RelationDescriptor,
    arbiters: &[u32],
    checks: &RowChecks,
    rows: &mut [Vec<Datum>],
    found: &mut Found,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let Some(place) = region_ordinal(relation)?.filter(|_| rows.iter().any(|row| row[0] != rows[0][0])) else { return Ok(()) };
    let mut firsts = FxHashMap::<Bytes, usize>::default();
    for key in unique_keys(relation, arbiters, checks, rows, cx)?.0 {
        let Some(probe) = key.probes.into_iter().next().filter(|_| !found.rows.contains(&key.of)) else { continue };
        let first = *firsts.entry(probe.entry).or_insert(key.of);
        if first != key.of {
            found.rows.insert(key.of);
            found.homes.push((key.of, rows[key.of][0].clone(), rows[key.of][place].clone()));
            (rows[key.of][0], rows[key.of][place]) = (rows[first][0].clone(), rows[first][place].clone());
        }
    }
    Ok(())
}

/// The keys of `rows` in the arbiters, and their other unique keys in the other regions.
fn unique_keys(
    relation: &RelationDescriptor,
    arbiters: &[u32],
    checks: &RowChecks,
    rows: &[Vec<Datum>],
    cx: &mut ExecContext<'_>,
) -> Result<(Vec<ArbiterKey>, Vec<Probe>)> {
    let (table, mut keys, mut others) = (table_of(relation)?, Vec::new(), Vec::new());
    for index in relation.by_row().into_iter().flat_map(|by_row| spread(table, by_row)) {
        let spread = Spread::new(relation, index)?;
        let columns: Vec<u32> = index.keys.iter().map(|key| key.column).collect();
        for (at, row) in rows.iter().enumerate() {
            let values = values_of(table, &columns, row);
            let is_null = !index.nulls_not_distinct && values.iter().any(Datum::is_null);
            if is_null || !has(index, checks, row, cx)? || region_key::confines(relation, index, (None, row), cx)? {
                continue;
            }
            if arbiters.is_empty() || arbiters.contains(&index.id) {
                keys.push(ArbiterKey { of: at, entry: spread.layout.key_of_values(&values)?, probes: spread.probes(at, &values)? });
            } else {
                others.extend(spread.elsewhere(at, &values)?);
            }
        }
    }
    Ok((keys, others))
}
