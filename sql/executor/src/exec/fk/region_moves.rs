//! Moves rows to the region of their parent (RF1). The rows keep their values, so no trigger fires and no policy applies.
//!
//! The rows move page by page. Each move is noted like an update, so the next round of actions moves the children of those rows.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use meridian_clock::controls::Control;

use super::actions::{lock_referenced, to_child_types};
use super::children::ChildScan;
use super::parents::ParentKey;
use super::region_key::{region_column, remember};
use super::{FOREIGN_KEY_BATCH, ForeignKey, ParentChange, referencing, values_of};
use crate::catalog::descriptor::Oid;
use crate::error::{Result, SqlError};
use crate::exec::context::{ExecContext, table_of};
use crate::exec::dml::effects::{Change, Driver, RowRules};
use crate::exec::dml::pipeline::LockedKeys;
use crate::exec::dml::reentry::refuse_if_batched;
use crate::exec::dml::writer::TableWriter;
use crate::exec::value;
use crate::types::Datum;

/// Moves the children of those parents among `changes` that have left their region.
pub(super) async fn follow_parents(changes: &[ParentChange], cx: &mut ExecContext<'_>) -> Result<()> {
    let mut moved = BTreeMap::<(Oid, i32), Vec<&ParentChange>>::new();
    for change in changes.iter().filter(|change| change.parent.by_row().is_some() && !Control::RowsFollowParent.is_off()) {
        if let (Some(old @ Datum::Int4(from)), Some(new)) = (change.old.first(), &change.new)
            && new.first() != Some(old)
        {
            moved.entry((change.parent.id, *from)).or_default().push(change);
        }
    }
    for ((_, from), changes) in moved {
        let (parent, table) = (&changes[0].parent, table_of(&changes[0].parent)?);
        for key in referencing(parent, cx)?.into_iter().filter(ForeignKey::gives_region) {
            lock_referenced(parent, &key, &changes, cx).await?;
            let (columns, mut keys) = (&key.descriptor()?.referenced_columns, Vec::new());
            for change in &changes {
                // The foreign key's action deals with the children of a parent that has another key now.
                let old = values_of(table, columns, &change.old);
                if change.new.as_ref().is_some_and(|new| value::equal_rows(&values_of(table, columns, new), &old))
                    && !old.iter().any(Datum::is_null)
                {
                    // No child refers to a value that its column cannot hold.
                    keys.extend(to_child_types(&key, &[old], cx).unwrap_or_default());
                }
            }
            move_to_parents(&key, &keys, Some(from), cx).await?;
        }
    }
    Ok(())
}

/// Locks the parents with these `keys`, and moves their children to them: from one region, or from all others.
/// Returns the positions of the keys without a parent.
pub(super) fn move_to_parents<'a>(
    key: &'a ForeignKey,
    keys: &'a [Vec<Datum>],
    from: Option<i32>,
    cx: &'a mut ExecContext<'_>,
) -> BoxFuture<'a, Result<Vec<usize>>> {
    Box::pin(async move {
        let regions = ParentKey::new(key, cx)?.locate(keys.len(), |n| &keys[n], cx).await?;
        let all = key.child.by_row().map(|by_row| by_row.numbers()).unwrap_or_default();
        for to in &all {
            let sources: Vec<i32> = all.iter().copied().filter(|other| other != to && from.is_none_or(|from| from == *other)).collect();
            let due = keys.iter().zip(&regions).filter(|(_, region)| **region == Some(*to) && !sources.is_empty());
            let due: Vec<Vec<Datum>> = due.map(|(values, _)| values.clone()).collect();
            for keys in due.chunks(FOREIGN_KEY_BATCH.get()) {
                move_children(key, keys, &sources, *to, cx).await?;
            }
        }
        Ok((0..keys.len()).filter(|n| regions[*n].is_none()).collect())
    })
}

async fn move_children(key: &ForeignKey, keys: &[Vec<Datum>], sources: &[i32], to: i32, cx: &mut ExecContext<'_>) -> Result<()> {
    cx.state.written.clear();
    cx.txn.begin_statement();
    let (mut scan, writer) = (ChildScan::locking(key, keys, sources, cx)?, TableWriter::new(&key.child)?);
    while let Some(rows) = scan.next(cx).await? {
        if !rows.is_empty() {
            refuse_if_batched(key.child.id, cx)?;
            let outer = cx.state.routine_role.replace(key.child.owner);
            let moved = move_rows(key, &writer, rows.into_iter().map(|(_, row)| row).collect(), to, cx).await;
            cx.state.routine_role = outer;
            moved?;
        }
    }
    // Later actions and checks must see the rows where they are now.
    cx.txn.begin_statement();
    Ok(())
}

async fn move_rows(key: &ForeignKey, writer: &TableWriter, rows: Vec<Vec<Datum>>, to: i32, cx: &mut ExecContext<'_>) -> Result<()> {
    let (child, checks, (at, names)) = (&key.child, cx.row_checks(&key.child)?, region_column(&key.child)?);
    let region = names.get(&to).ok_or_else(|| SqlError::internal("a parent in a region that its child does not have"))?;
    let (rules, mut moved) = (RowRules::new(writer, &checks, Driver::RegionMove), rows.clone());
    moved.iter_mut().for_each(|row| row[at] = region.clone());
    let mut changes: Vec<Change<'_>> = rows.iter().zip(&mut moved).map(|(old, new)| Change::update(old, new)).collect();
    rules.complete(&mut changes, cx).await?;
    rules.compute(&mut changes, None, cx).await?;
    let (table, columns) = (table_of(child)?, &key.descriptor()?.columns);
    remember(child, rows.iter().map(|row| (values_of(table, columns, row), to)).collect(), cx);
    rules.store(&mut changes, &mut LockedKeys::default(), cx).await?;
    cx.state.checks.has_changed_children = true;
    Ok(())
}
