//! Unique keys of tables whose rows name their region.
//!
//! An index of such a table begins with the region, so the same key may stand in each region. That raises three questions. None of them is asked where
//! the region follows from the key ([`ByRow::follows_from`]):
//!
//! * **Is a new key new?** Writers note their keys, and at the end of the statement the keys are looked up in the other regions, all at once. At
//!   SERIALIZABLE a plain read is proof enough, because it must still hold where the transaction commits. The weaker levels hold only reads under a lock
//!   to that. So there the keys are locked, and of two transactions with the same key the second waits, as in PostgreSQL.
//! * **Where is the row that is in the way?** ON CONFLICT must know that before it writes. If the key of a proposed row is found in another region, the
//!   row is proposed there.
//! * **Where is a parent row?** At home, or else in one of the other regions.
//!
//! A value that was just made by `gen_random_uuid()` or `unique_rowid()` counts as new without a look.

use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::thresholds::REGIONAL_KEY_BATCH;
use meridian_txn::api::{Columns, Get, Got, LockStrength, LockWait, Locking};
use rustc_hash::FxHashSet;

use super::parent_locks::ParentLocks;
use super::{Check, StatementChecks, UniqueKey, values_of};
use crate::catalog::descriptor::{IndexDescriptor, Oid, RelationDescriptor, TableDescriptor};
use crate::catalog::locality::ByRow;
use crate::error::Result;
use crate::exec::context::{ExecContext, table_of};
use crate::exec::dml::describe::unique_violation;
use crate::exec::eval::eval_bool;
use crate::exec::scan::layout::IndexLayout;
use crate::exec::value;
use crate::plan::expr::Expr;
use crate::plan::node::{Node, Plan, RowChecks};
use crate::types::{DataType, Datum};

/// Functions whose values nobody has had before.
const FRESH: [&str; 3] = ["gen_random_uuid", "unique_rowid", "uuid_generate_v4"];

/// What the statement knows of unique keys without looking.
#[derive(Debug, Default)]
pub struct Known {
    /// Tables and columns with values that are made for their rows.
    fresh: Vec<(Oid, u32)>,
    /// Keys that are in no other region.
    absent: FxHashSet<Bytes>,
}

/// The unique indexes whose keys may stand in several regions.
fn spread<'t>(table: &'t TableDescriptor, by_row: &'t ByRow) -> impl Iterator<Item = &'t IndexDescriptor> {
    let generated = move |index: &IndexDescriptor| {
        // The hidden key of a co-located table has that column in front.
        index.declared().iter().any(|key| table.column(key.column).is_some_and(|c| c.hidden && !c.unlisted && !c.index_expression))
    };
    let unique = move |index: &&IndexDescriptor| index.unique || index.id == table.primary.id;
    table.ordered_indexes().filter(unique).filter(move |index| !generated(index) && !by_row.follows_from(index))
}

/// Notes which columns of an INSERT get values that are new by themselves.
pub fn note_fresh(relation: &RelationDescriptor, source: &Plan, columns: &[u32], checks: &mut StatementChecks) {
    checks.known.fresh.retain(|(table, _)| *table != relation.id);
    let (Some(_), Node::Values { rows }) = (relation.by_row(), &source.node) else { return };
    let fresh = |value: Option<&Expr>| matches!(value, Some(Expr::Call { function, .. }) if FRESH.contains(&function.0.name));
    let all = columns.iter().enumerate().filter(|(at, _)| rows.iter().all(|row| fresh(row.get(*at)))).map(|(_, id)| (relation.id, *id));
    checks.known.fresh.extend(all);
}

/// Notes the keys of a new version of a row, if they are new.
pub(super) fn note(
    relation: &Arc<RelationDescriptor>,
    table: &TableDescriptor,
    old: Option<&[Datum]>,
    new: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let Some(by_row) = relation.by_row() else { return Ok(()) };
    for index in spread(table, by_row) {
        let mut had = old.is_some();
        if index.predicate.is_some() {
            let checks = cx.expressions.clone().row_checks(relation)?;
            if !has(index, &checks, new, cx)? {
                continue;
            }
            had = match old {
                Some(old) => has(index, &checks, old, cx)?,
                None => false,
            };
        }
        let columns: Vec<u32> = index.keys.iter().map(|key| key.column).collect();
        let values = values_of(table, &columns, new);
        let null = !index.nulls_not_distinct && values.iter().any(Datum::is_null);
        // If a row only moves to another region, its key stays unique.
        let stays = had && old.is_some_and(|old| value::equal_rows(&values_of(table, &columns, old)[1..], &values[1..]));
        let fresh = old.is_none() && columns.iter().any(|id| cx.state.checks.known.fresh.contains(&(relation.id, *id)));
        if !null && !stays && !fresh {
            let key = UniqueKey { relation: relation.clone(), index: index.id };
            cx.state.checks.checks.push(Check::Elsewhere { key, values });
        }
    }
    Ok(())
}

/// Whether a row has an entry in an index.
fn has(index: &IndexDescriptor, checks: &RowChecks, row: &[Datum], cx: &mut ExecContext<'_>) -> Result<bool> {
    match checks.predicates.iter().find(|(id, _)| *id == index.id) {
        Some((_, predicate)) if crate::exec::walk::suspends(predicate) => Err(crate::error::SqlError::unsupported(
            "a function that cannot be inlined in the predicate of a unique index of a REGIONAL BY ROW table",
        )),
        Some((_, predicate)) => eval_bool(predicate, row, &mut cx.eval()),
        None => Ok(true),
    }
}

/// The same keys in the other regions. `values` begin with the number of their own.
fn elsewhere(layout: &IndexLayout, by_row: &ByRow, values: &[Datum]) -> Result<Vec<Bytes>> {
    let mut values = values.to_vec();
    let own = std::mem::replace(&mut values[0], Datum::Null);
    let mut keys = Vec::new();
    for number in by_row.numbers().into_iter().map(Datum::Int4).filter(|number| !value::equal(number, &own)) {
        values[0] = number;
        keys.push(layout.key_of_values(&values)?);
    }
    Ok(keys)
}

/// How keys are read that must not be there.
fn proof(cx: &ExecContext<'_>) -> Option<Locking> {
    if cx.txn.is_strict() { None } else { Some(Locking { strength: LockStrength::Update, wait: cx.lock_wait(LockWait::Block(None)) }) }
}

/// Which of `keys` are there.
async fn found(keys: &[Bytes], lock: Option<Locking>, cx: &mut ExecContext<'_>) -> Result<Vec<bool>> {
    let gets = keys.iter().map(|key| Get { key: key.clone(), columns: Columns::Existence, lock }).collect();
    Ok(cx.get(gets).await?.iter().map(|got| matches!(got, Got::Value(Some(_)))).collect())
}

/// `23505` for a key that another region has.
pub(super) async fn check(checks: &[(UniqueKey, Vec<Datum>)], cx: &mut ExecContext<'_>) -> Result<()> {
    if checks.is_empty() {
        return Ok(());
    }
    // What the statement itself has written is to be seen.
    cx.txn.begin_statement();
    let mut known = std::mem::take(&mut cx.state.checks.known.absent);
    if !known.is_empty() {
        // These keys were absent before the statement wrote. Another row of the statement may have them now.
        for (key, values) in checks {
            let (table, index) = key.index()?;
            known.remove(&IndexLayout::new(table, index)?.key_of_values(values)?);
        }
    }
    for checks in checks.chunks(REGIONAL_KEY_BATCH.get()) {
        let mut wanted: Vec<(Bytes, usize)> = Vec::new();
        let mut layout: Option<(IndexLayout, &UniqueKey)> = None;
        for (at, (key, values)) in checks.iter().enumerate() {
            let (table, index) = key.index()?;
            let Some(by_row) = key.relation.by_row() else { continue };
            if layout.as_ref().is_none_or(|(_, of)| of.relation.id != key.relation.id || of.index != key.index) {
                layout = Some((IndexLayout::new(table, index)?, key));
            }
            if let Some((layout, _)) = &layout {
                wanted.extend(elsewhere(layout, by_row, values)?.into_iter().filter(|key| !known.contains(key)).map(|key| (key, at)));
            }
        }
        // In key order, so that two transactions with the same keys do not deadlock.
        wanted.sort_unstable();
        let keys: Vec<Bytes> = wanted.iter().map(|(key, _)| key.clone()).collect();
        let there = found(&keys, proof(cx), cx).await?;
        if let Some(((_, at), _)) = wanted.iter().zip(there).find(|(_, there)| *there) {
            let (key, values) = &checks[*at];
            return Err(unique_violation(&cx.catalog, &key.relation, key.index()?.1, values));
        }
    }
    Ok(())
}

/// Looks up the keys of what a load has written so far, if they are more than `few`. Of two rows with the same key the later one finds the other.
pub(super) async fn check_early(few: usize, cx: &mut ExecContext<'_>) -> Result<()> {
    let checks = &mut cx.state.checks.checks;
    if checks.len() < few {
        return Ok(());
    }
    let mut keys = Vec::new();
    for check in std::mem::take(checks) {
        match check {
            Check::Elsewhere { key, values } => keys.push((key, values)),
            other => checks.push(other),
        }
    }
    cx.state.checks.turns = Default::default();
    check(&keys, cx).await
}

/// Proposes rows of `INSERT … ON CONFLICT` where a row with their key is, if there is one in another region. `arbiters`: the indexes that count; none: all.
pub async fn propose_where_found(
    relation: &RelationDescriptor,
    arbiters: &[u32],
    checks: &RowChecks,
    rows: &mut [Vec<Datum>],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let (Some(by_row), table) = (relation.by_row(), table_of(relation)?) else { return Ok(()) };
    let Some(place) = table.columns.iter().position(|column| column.id == by_row.column) else { return Ok(()) };
    let regions = by_row.values(table);
    let asked: Vec<&IndexDescriptor> = spread(table, by_row).filter(|index| arbiters.is_empty() || arbiters.contains(&index.id)).collect();
    for index in asked {
        let (layout, columns) = (IndexLayout::new(table, index)?, index.keys.iter().map(|key| key.column).collect::<Vec<u32>>());
        let mut here: Vec<(Bytes, usize, Vec<Datum>)> = Vec::new();
        for (at, row) in rows.iter().enumerate() {
            let values = values_of(table, &columns, row);
            if !values.iter().any(Datum::is_null) && has(index, checks, row, cx)? {
                here.push((layout.key_of_values(&values)?, at, values));
            }
        }
        let there = found(&here.iter().map(|(key, ..)| key.clone()).collect::<Vec<_>>(), None, cx).await?;
        let mut wanted: Vec<(Bytes, usize)> = Vec::new();
        for ((_, at, values), _) in here.iter().zip(there).filter(|(_, there)| !there) {
            wanted.extend(elsewhere(&layout, by_row, values)?.into_iter().map(|key| (key, *at)));
        }
        wanted.sort_unstable();
        let there = found(&wanted.iter().map(|(key, _)| key.clone()).collect::<Vec<_>>(), proof(cx), cx).await?;
        for ((key, at), there) in wanted.into_iter().zip(there) {
            if !there {
                cx.state.checks.known.absent.insert(key);
                continue;
            }
            let number = value::decode_key(&mut &key[layout.prefix.len()..], DataType::INT4, false)?;
            if let Some((_, region)) = regions.iter().find(|(n, _)| value::equal(&Datum::Int4(*n), &number)) {
                (rows[at][0], rows[at][place]) = (number, region.clone());
            }
        }
    }
    Ok(())
}

/// The numbers under which a row of `parent` may stand: that of this gateway's region, and those of the others. `None`: the key says which it is.
pub(super) fn places(parent: &RelationDescriptor, index: &IndexDescriptor, cx: &ExecContext<'_>) -> Result<Option<[Vec<i32>; 2]>> {
    let Some(by_row) = parent.by_row().filter(|by_row| !by_row.follows_from(index)) else { return Ok(None) };
    let home = cx.session.region();
    let (near, far): (Vec<_>, Vec<_>) = by_row.regions(table_of(parent)?).into_iter().partition(|(_, name)| home == Some(name.as_str()));
    Ok(Some([near, far].map(|regions| regions.into_iter().map(|(number, _)| number).collect())))
}

/// Which of `wanted`, keys that begin with a number, have no row under any of the numbers. Those of one place are looked up together, and the next place is asked only for
/// what is still missing.
pub(super) async fn missing(
    layout: &IndexLayout,
    mut wanted: Vec<Vec<Datum>>,
    places: [Vec<i32>; 2],
    locks: &ParentLocks,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<usize>> {
    let mut missing: Vec<usize> = (0..wanted.len()).collect();
    for numbers in places {
        let mut keys = Vec::with_capacity(missing.len() * numbers.len());
        for at in &missing {
            for number in &numbers {
                wanted[*at][0] = Datum::Int4(*number);
                keys.push((layout.key_of_values(&wanted[*at])?, *at));
            }
        }
        // In key order, so that two transactions with the same parents do not deadlock.
        keys.sort_unstable();
        let mut seen: FxHashSet<usize> = FxHashSet::default();
        for keys in keys.chunks(REGIONAL_KEY_BATCH.get()) {
            let there = locks.found(&keys.iter().map(|(key, _)| key.clone()).collect::<Vec<_>>(), cx).await?;
            seen.extend(keys.iter().zip(there).filter(|(_, there)| *there).map(|((_, at), _)| *at));
        }
        missing.retain(|at| !seen.contains(at));
    }
    Ok(missing)
}
