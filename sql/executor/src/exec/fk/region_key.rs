//! Rows that take their region from a parent (RF1, `catalog::locality::region_key`).
//!
//! * A writer first locks the parents of its rows, and gives each row its parent's region ([`place`]).
//! * A row whose parent is not there yet stays where it is. The check of its foreign key moves it, or fails ([`super::region_moves`]).
//! * A parent that moves takes its children along at the end of the statement. Its `FOR UPDATE` lock keeps new children out.
//! * Where foreign keys are switched off, a region key is still checked, at the commit.
//!
//! So a reader that finds a parent at home skips the other regions ([`only_region`]), unless its own transaction may have separated rows.

use std::sync::Arc;

use meridian_storage::Key;
use meridian_txn::api::{Columns, Get, Got};
use rustc_hash::FxHashMap;

use super::parents::ParentKey;
use super::{FOREIGN_KEY_BATCH, ForeignKey, regional, values_of};
use crate::catalog::descriptor::{IndexDescriptor, Oid, RelationDescriptor};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::context::{ExecContext, table_of};
use crate::exec::eval::eval;
use crate::exec::{trigger, value};
use crate::plan::node::Scan;
use crate::plan::region_key::{self, KeyValue};
use crate::types::Datum;

/// What a transaction has done that may break RF1 until its commit.
#[derive(Clone, Debug, Default)]
pub(super) struct Separation {
    /// A row may be in another region than its parent.
    pub is_possible: bool,
    /// The tables in which it has deleted parents. A new row there may have the children of a deleted one.
    pub deleted_from: imbl::OrdSet<Oid>,
}

/// The regions of the parents that a statement locked last.
#[derive(Debug, Default)]
pub(super) struct LockedParents {
    /// The child table, and the statement's count of routine calls: a routine may move a parent.
    valid_for: (Oid, u64),
    regions: FxHashMap<Vec<Datum>, i32>,
}

/// A row that is about to be written, and its old version if it has one.
pub(in crate::exec) type NewRow<'r> = (Option<&'r [Datum]>, &'r mut [Datum]);

fn key_of(relation: &Arc<RelationDescriptor>) -> Option<ForeignKey> {
    relation.region_key().map(|(index, _)| ForeignKey { child: relation.clone(), index })
}

/// The position of the column that names a row's region, and its value for each region's number.
pub(super) fn region_column(relation: &RelationDescriptor) -> Result<(usize, FxHashMap<i32, Datum>)> {
    let (table, by_row) = (table_of(relation)?, relation.by_row().ok_or_else(|| SqlError::internal("a region key without regions"))?);
    Ok((crate::catalog::terms::ordinal_of(table, by_row.column)?, by_row.values(table).into_iter().collect()))
}

/// Gives rows the regions of their parents, if the table has a region key. Call it before their generated columns are computed.
///
/// # Errors
/// `23514` if an update asks for another region.
pub(in crate::exec) async fn place(relation: &Arc<RelationDescriptor>, rows: Vec<NewRow<'_>>, cx: &mut ExecContext<'_>) -> Result<()> {
    let Some(key) = key_of(relation) else { return Ok(()) };
    let (table, columns, (at, names)) = (table_of(relation)?, &key.descriptor()?.columns, region_column(relation)?);
    let (mut numbers, mut due) = (FxHashMap::<Vec<Datum>, usize>::default(), Vec::new());
    let mut parents: Vec<Vec<Datum>> = Vec::new();
    for (old, new) in rows {
        let (values, asks) = (values_of(table, columns, new), old.is_some_and(|old| old[at] != new[at]));
        let keeps_parent = old.is_some_and(|old| value::equal_rows(&values_of(table, columns, old), &values));
        if (asks || !keeps_parent) && !values.iter().any(Datum::is_null) {
            let number = *numbers.entry(values.clone()).or_insert(parents.len());
            parents.extend((number == parents.len()).then_some(values));
            due.push((new, number, asks));
        }
    }
    if due.is_empty() {
        return Ok(());
    }
    let regions = ParentKey::new(&key, cx)?.locate(parents.len(), |n| &parents[n], cx).await?;
    for (new, number, asks) in due {
        let Some(region) = regions[number].and_then(|region| names.get(&region)) else { continue };
        // A subscription may get the move of a child before that of its parent.
        if asks && new[at] != *region && !trigger::is_replica(cx) {
            return Err(not_with_parent(&key, cx)?);
        }
        new[at] = region.clone();
    }
    let regions = parents.into_iter().zip(regions).filter_map(|(values, region)| Some((values, region?))).collect();
    remember(relation, regions, cx);
    Ok(())
}

/// [`place`] for new rows.
pub(in crate::exec) async fn place_new(
    relation: &Arc<RelationDescriptor>,
    rows: &mut [Vec<Datum>],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    if relation.region_key().is_none() {
        return Ok(());
    }
    Box::pin(place(relation, rows.iter_mut().map(|row| (None, &mut row[..])).collect(), cx)).await
}

/// Records the regions of parents that are locked, for the rows of `child` that are written next.
pub(super) fn remember(child: &RelationDescriptor, regions: FxHashMap<Vec<Datum>, i32>, cx: &mut ExecContext<'_>) {
    cx.state.checks.locked_parents = Some(Box::new(LockedParents { valid_for: (child.id, cx.state.routine_calls), regions }));
}

fn not_with_parent(key: &ForeignKey, cx: &ExecContext<'_>) -> Result<SqlError> {
    let (descriptor, child) = (key.descriptor()?, &key.child);
    let parent = cx.relation(descriptor.referenced_table)?;
    let message = format!("a row of table \"{}\" must be in the region of its row in table \"{}\"", child.name, parent.name);
    let error = SqlError::new(SqlState::CHECK_VIOLATION, message).hint("Change the region of the parent. Its rows move with it.");
    Ok(error.of_relation(&cx.catalog, child).constraint(descriptor.shown_name()))
}

/// Whether the transaction is known to hold the parent of a complete row, in that row's region.
pub(super) fn is_with_parent(relation: &RelationDescriptor, row: &[Datum], cx: &mut ExecContext<'_>) -> Result<bool> {
    let (Some((_, key)), Some(Datum::Int4(region))) = (relation.region_key(), row.first()) else { return Ok(false) };
    let values = values_of(table_of(relation)?, &key.columns, row);
    if values.iter().any(Datum::is_null) {
        return Ok(false);
    }
    let locked = cx.state.checks.locked_parents.as_ref().filter(|locked| locked.valid_for == (relation.id, cx.state.routine_calls));
    if locked.is_some_and(|locked| locked.regions.get(&values) == Some(region)) {
        return Ok(true);
    }
    Ok(parent_in_same_region(relation, row, cx)?.is_some_and(|key| cx.txn.status().holds_row(&key)))
}

/// The key that the parent of a complete row has if it is in that row's region.
pub(super) fn parent_in_same_region(relation: &RelationDescriptor, row: &[Datum], cx: &mut ExecContext<'_>) -> Result<Option<Key>> {
    let (Some((index, key)), Some(Datum::Int4(region))) = (relation.region_key(), row.first()) else { return Ok(None) };
    let values = values_of(table_of(relation)?, &key.columns, row);
    if values.iter().any(Datum::is_null) {
        return Ok(None);
    }
    let candidates = ParentKey::new(&ForeignKey { child: cx.relation(relation.id)?, index }, cx)?.candidates(&values, cx)?;
    Ok(candidates.into_iter().find(|(number, _)| number == region).map(|(_, key)| key))
}

/// Whether every row with the same key in `index` must be in the region of `row`, because it has the same parent. `old`: the row's locked version.
pub(super) fn confines(
    relation: &RelationDescriptor,
    index: &IndexDescriptor,
    (old, row): (Option<&[Datum]>, &[Datum]),
    cx: &mut ExecContext<'_>,
) -> Result<bool> {
    let Some((_, key)) = relation.region_key().filter(|_| !index.has_folded_key() && !cx.deferred.separation.is_possible) else {
        return Ok(false);
    };
    if !key.columns.iter().all(|id| index.keys.iter().any(|part| part.column == *id)) {
        return Ok(false);
    }
    let table = table_of(relation)?;
    let parent = values_of(table, &key.columns, row);
    // The parent cannot move without this row.
    let stays = old.is_some_and(|old| old.first() == row.first() && value::equal_rows(&values_of(table, &key.columns, old), &parent));
    Ok(stays && !parent.iter().any(Datum::is_null) && is_reliable(cx) || is_with_parent(relation, row, cx)?)
}

/// Whether RF1 holds in what the statement reads.
fn is_reliable(cx: &ExecContext<'_>) -> bool {
    !cx.deferred.separation.is_possible && cx.functions.validated_since().is_some_and(|since| since <= cx.txn.read_timestamp())
}

/// The regions in which the transaction has deleted the parents with these keys. `None`: their children may be anywhere.
pub(super) fn regions_of_deleted(key: &ForeignKey, keys: &[Vec<Datum>], cx: &mut ExecContext<'_>) -> Result<Option<Vec<i32>>> {
    if !key.gives_region() || !is_reliable(cx) {
        return Ok(None);
    }
    let (parent, mut regions) = (ParentKey::new(key, cx)?, Vec::new());
    for values in keys {
        let Some((region, _)) = parent.candidates(values, cx)?.into_iter().find(|(_, key)| cx.txn.status().own_write(key) == Some(None))
        else {
            return Ok(None);
        };
        regions.extend((!regions.contains(&region)).then_some(region));
    }
    Ok(Some(regions))
}

/// The gateway's region, if a scan asks only for children of parents that are there. `left`: the rows that a lookup join looks up, or one empty row.
pub(in crate::exec) async fn only_region(scan: &Scan, left: &[&[Datum]], cx: &mut ExecContext<'_>) -> Result<Option<i32>> {
    let (Some(key), Some(values)) = (key_of(&scan.table).filter(|_| is_reliable(cx)), region_key::values(scan)) else { return Ok(None) };
    let Some(home) = regional::home(&scan.table, cx) else { return Ok(None) };
    let (parent, mut keys) = (ParentKey::new(&key, cx)?, Vec::<Key>::new());
    for row in left {
        // The scan itself reports a value that cannot be computed, if it ever needs that value.
        let Ok(parents) = parent_keys(&values, row, cx) else { return Ok(None) };
        for values in parents {
            let at_home = parent.candidates(&values, cx).ok().and_then(|keys| keys.into_iter().find(|(region, _)| *region == home));
            let Some((_, key)) = at_home else { return Ok(None) };
            keys.push(key);
        }
    }
    keys.sort_unstable();
    keys.dedup();
    for keys in keys.chunks(FOREIGN_KEY_BATCH.get()) {
        let gets = keys.iter().map(|key| Get { key: key.clone(), columns: Columns::Existence, lock: None }).collect();
        if !cx.get(gets).await?.iter().all(|got| matches!(got, Got::Value(Some(_)))) {
            return Ok(None);
        }
    }
    Ok(Some(home))
}

/// The keys without a NULL that `values` stand for.
fn parent_keys(values: &[KeyValue<'_>], row: &[Datum], cx: &mut ExecContext<'_>) -> Result<Vec<Vec<Datum>>> {
    let mut keys = vec![Vec::new()];
    for value in values {
        let choices = match eval(value.expr, row, &mut cx.eval())? {
            Datum::Array(array) if value.is_list => array.elements.clone(),
            one => vec![one],
        };
        let choices = || choices.iter().filter(|choice| !choice.is_null());
        keys = keys.iter().flat_map(|key| choices().map(|choice| [&key[..], std::slice::from_ref(choice)].concat())).collect();
    }
    Ok(keys)
}
