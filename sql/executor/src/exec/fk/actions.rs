//! ON DELETE and ON UPDATE: what happens to the children of parents that are gone or have another key.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;

use meridian_clock::thresholds::DIRECT_ACTION_KEYS;
use meridian_txn::api::{Columns, Get, Isolation, LockStrength, LockWait, Locking};

use super::equality::Equality;
use super::{
    Check, FOREIGN_KEY_BATCH, ForeignKey, ParentChange, check_no_children, children, global_parents, is_check, is_enforced, referencing,
    region_moves, regional, still_referenced, values_of,
};
use crate::catalog::descriptor::{ColumnDescriptor, ForeignKeyDescriptor, ReferentialAction, RelationDescriptor};
use crate::catalog::partition::{referenced_index, with_rows};
use crate::catalog::trigger::TriggerEvent;
use crate::error::{Result, SqlState};
use crate::exec::context::{ExecContext, table_of};
use crate::exec::dml::effects::{Change, Driver, RowRules};
use crate::exec::dml::reentry::refuse_if_batched;
use crate::exec::dml::row_writer::RowWriter;
use crate::exec::dml::writer::TableWriter;
use crate::exec::large_values::Unused;
use crate::exec::scan::layout::IndexLayout;
use crate::exec::trigger::TableInUse;
use crate::exec::{subquery, value};
use crate::plan::node::RowChecks;
use crate::plan::update_lock::UpdatedBy;
use crate::types::{Datum, NO_TYPMOD};

/// Runs the actions that these changes call for; checks that they call for are noted.
///
/// The future says itself that it can move between threads: the compiler does not find out for that of a whole session, which has this in it.
pub(crate) fn run<'a>(changes: Vec<ParentChange>, cx: &'a mut ExecContext<'_>) -> Pin<Box<dyn Future<Output = Result<()>> + Send + 'a>> {
    Box::pin(run_all(changes, cx))
}

/// Which of a foreign key's reactions run.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    /// NO ACTION and RESTRICT.
    Checks,
    /// The others.
    Actions,
    All,
}

impl Pass {
    fn includes(self, action: ReferentialAction) -> bool {
        self == Pass::All || (self == Pass::Checks) == is_check(action)
    }
}

/// PostgreSQL goes row by row, and through the keys in the order of their creation. That order matters only if a check fails before the actions.
async fn run_all(changes: Vec<ParentChange>, cx: &mut ExecContext<'_>) -> Result<()> {
    exclude_global_children(&changes, cx).await?;
    Box::pin(region_moves::follow_parents(&changes, cx)).await?;
    if changes.len() > 1 {
        match run_pass(&changes, Pass::Checks, cx).await {
            Ok(()) => return run_pass(&changes, Pass::Actions, cx).await,
            Err(error) if error.code == SqlState::FOREIGN_KEY_VIOLATION => {}
            Err(error) => return Err(error),
        }
    }
    for change in changes.chunks(1) {
        cx.cancel.go_on().await?;
        run_pass(change, Pass::All, cx).await?;
    }
    Ok(())
}

/// Waits for the writers of children that have locked these parents at their own gateways.
async fn exclude_global_children(changes: &[ParentChange], cx: &mut ExecContext<'_>) -> Result<()> {
    for changes in changes.chunk_by(|a, b| a.parent.id == b.parent.id).collect::<Vec<_>>() {
        let (parent, table) = (&changes[0].parent, table_of(&changes[0].parent)?);
        let lock = Locking { strength: LockStrength::Update, wait: cx.lock_wait(LockWait::Block(None)) };
        if let Some(writer) = global_parents::ParentWriter::of(parent, Some(lock)) {
            let primary = IndexLayout::new(table, &table.primary)?;
            let rows = changes.iter().map(|change| primary.key(&change.old)).collect::<Result<Vec<_>>>()?;
            Box::pin(writer.exclude_children(&rows, cx)).await?;
            cx.txn.begin_statement();
        }
    }
    Ok(())
}

/// Removes the foreign keys by which no row refers to the deleted rows of `parent`. One round asks for all of them.
async fn skip_unreferred(
    parent: &RelationDescriptor,
    keys: &mut Vec<ForeignKey>,
    changes: &[ParentChange],
    pass: Pass,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let changes: Vec<&ParentChange> = changes.iter().filter(|change| change.parent.id == parent.id).collect();
    // A trigger or a default can add children meanwhile, and a statement trigger fires without any.
    let is_plain = |key: &ForeignKey| {
        let has_triggers = TriggerEvent::ALL.into_iter().any(|event| key.child.triggers.may_fire(event));
        !has_triggers && !key.has_period() && key.descriptor().is_ok_and(|key| key.on_delete != ReferentialAction::SetDefault)
    };
    if changes.iter().any(|change| change.new.is_some()) || parent.partitioned.is_some() || !keys.iter().all(is_plain) {
        return Ok(());
    }
    let (table, mut asked) = (table_of(parent)?, Vec::new());
    for key in keys.iter() {
        let ForeignKeyDescriptor { on_delete, referenced_columns, .. } = key.descriptor()?;
        let is_deferred = *on_delete == ReferentialAction::NoAction && cx.deferred.puts_off(key.timing());
        let old: Vec<Vec<Datum>> = changes.iter().map(|change| values_of(table, referenced_columns, &change.old)).collect();
        if let Some(values) = to_child_types(key, &old, cx).ok().filter(|_| pass.includes(*on_delete) && !is_deferred) {
            lock_referenced(parent, key, &changes, cx).await?;
            asked.push((key.clone(), values));
        }
    }
    if asked.len() > 1 {
        cx.txn.begin_statement();
        for ((done, _), is_absent) in asked.iter().zip(super::combined_children::are_absent(&asked, true, cx).await?) {
            keys.retain(|key| !is_absent || (key.child.id, key.index) != (done.child.id, done.index));
        }
    }
    Ok(())
}

async fn run_pass(changes: &[ParentChange], pass: Pass, cx: &mut ExecContext<'_>) -> Result<()> {
    let mut parents: Vec<Arc<RelationDescriptor>> = Vec::new();
    for change in changes {
        if !parents.iter().any(|p| p.id == change.parent.id) {
            parents.push(change.parent.clone());
        }
    }
    for parent in parents {
        let mut keys = referencing(&parent, cx)?;
        keys.sort_by_key(|key| key.descriptor().map_or(0, |descriptor| descriptor.oid));
        if keys.len() > 1 && regional::has_regions(cx) {
            Box::pin(skip_unreferred(&parent, &mut keys, changes, pass, cx)).await?;
        }
        for key in keys {
            let ForeignKeyDescriptor { on_delete, on_update, .. } = *key.descriptor()?;
            let is_due = |c: &&ParentChange| c.parent.id == parent.id && pass.includes(if c.new.is_some() { on_update } else { on_delete });
            let of_partition = super::partition::changes_for(&key, &parent, changes)?;
            let due: Vec<&ParentChange> = of_partition.as_deref().unwrap_or(changes).iter().filter(is_due).collect();
            if due.is_empty() {
                continue;
            }
            let outer = cx.state.routine_role.replace(key.child.owner);
            let outcome = run_key(&parent, &key, &due, cx).await;
            cx.state.routine_role = outer;
            cx.state.checks.locked_children.remove(&key.descriptor()?.oid);
            outcome?;
            if pass == Pass::All && !(is_check(on_delete) && is_check(on_update)) {
                // The next check must see what this action has done.
                cx.txn.begin_statement();
            }
        }
    }
    Ok(())
}

/// Parent key values in the child columns' types.
pub(crate) fn to_child_types(key: &ForeignKey, values: &[Vec<Datum>], cx: &mut ExecContext<'_>) -> Result<Vec<Vec<Datum>>> {
    let descriptor = key.descriptor()?;
    let child = table_of(&key.child)?;
    let parent = cx.relation(descriptor.referenced_table)?;
    let parent = table_of(&parent)?;
    let mut out = Vec::with_capacity(values.len());
    for values in values {
        let mut row = Vec::with_capacity(values.len());
        for (at, datum) in values.iter().enumerate() {
            let from = parent.column(descriptor.referenced_columns[at]).map(|c| c.ty);
            let to = child.column(descriptor.columns[at]).map(|c| c.ty);
            row.push(match (from, to) {
                (Some(from), Some(to)) if from != to => value::cast(datum.clone(), from, to, -1, false, &mut cx.eval().functions)?,
                _ => datum.clone(),
            });
        }
        out.push(row);
    }
    Ok(out)
}

/// READ COMMITTED does not validate its search for children. A transaction that adds a child locks the key that it refers to, so the parent's side holds
/// that key `FOR UPDATE` from before the search until the commit (R1). Mostly it is the primary key, and is held already.
pub(super) async fn lock_referenced(
    parent: &RelationDescriptor,
    key: &ForeignKey,
    changes: &[&ParentChange],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    if cx.pace.isolation != Isolation::ReadCommitted {
        return Ok(());
    }
    let Some(index) = referenced_index(&key.child, key.descriptor()?, parent) else { return Ok(()) };
    let layout = IndexLayout::new(table_of(parent)?, index)?;
    let mut keys = changes.iter().map(|change| layout.key(&change.old)).collect::<Result<Vec<_>>>()?;
    keys.sort_unstable();
    let lock = Some(Locking { strength: LockStrength::Update, wait: cx.lock_wait(LockWait::Block(None)) });
    let missing: Vec<_> = keys.iter().filter(|key| cx.txn.status().lock_strength(key) != Some(LockStrength::Update)).collect();
    for some in missing.chunks(FOREIGN_KEY_BATCH.get()) {
        cx.get(some.iter().map(|key| Get { key: (*key).clone(), columns: Columns::Existence, lock }).collect()).await?;
    }
    keys.iter().for_each(|key| cx.txn.row_locks().require_unbroken(key));
    if !missing.is_empty() {
        // Children that were committed before the locks were given are to be seen.
        cx.txn.begin_statement();
    }
    Ok(())
}

async fn run_key(parent: &RelationDescriptor, key: &ForeignKey, changes: &[&ParentChange], cx: &mut ExecContext<'_>) -> Result<()> {
    let descriptor = key.descriptor()?;
    let table = table_of(parent)?;
    if key.has_period() {
        return super::temporal::note_parents(parent, key, changes, cx);
    }
    lock_referenced(parent, key, changes, cx).await?;
    if cx.state.routine_calls > 0 {
        // The triggers of earlier actions may have changed the children.
        cx.txn.begin_statement();
    }
    let child = table_of(&key.child)?;
    let mut pairs = descriptor.referenced_columns.iter().zip(&descriptor.columns);
    let converts = pairs.any(|(from, to)| table.column(*from).map(|c| c.ty) != child.column(*to).map(|c| c.ty));
    let mut deleted: Vec<Vec<Datum>> = Vec::new();
    let mut updated: Vec<(Vec<Datum>, Vec<Datum>)> = Vec::new();
    for change in changes {
        let old = values_of(table, &descriptor.referenced_columns, &change.old);
        if old.iter().any(|v| matches!(v, Datum::Null)) {
            continue;
        }
        // What the child's columns cannot hold, no child refers to.
        if converts && to_child_types(key, std::slice::from_ref(&old), cx).is_err() {
            continue;
        }
        if !is_enforced(descriptor, parent, &change.old, cx) {
            // RF1 holds even then.
            cx.deferred.checks.extend(key.gives_region().then(|| Check::NoChildren { key: key.clone(), values: old }));
            continue;
        }
        match &change.new {
            None => deleted.push(old),
            Some(new) => {
                let new = values_of(table, &descriptor.referenced_columns, new);
                // A key that is equal and looks different is passed on, `-0` as `0`, and RESTRICT refuses it.
                let is_no_action = descriptor.on_update == ReferentialAction::NoAction;
                let same = if is_no_action { value::equal_rows(&old, &new) } else { value::identical_rows(&old, &new) };
                if !same {
                    updated.push((old, new));
                }
            }
        }
    }
    if !deleted.is_empty() {
        apply(key, descriptor.on_delete, deleted, None, cx).await?;
    }
    if !updated.is_empty() {
        let (old, new): (Vec<_>, Vec<_>) = updated.into_iter().unzip();
        apply(key, descriptor.on_update, old, Some(new), cx).await?;
    }
    Ok(())
}

async fn apply(
    key: &ForeignKey,
    action: ReferentialAction,
    old: Vec<Vec<Datum>>,
    new: Option<Vec<Vec<Datum>>>,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    if action == ReferentialAction::NoAction {
        if !cx.deferred.puts_off(key.timing()) {
            return check_no_children(key, &old, cx).await;
        }
        cx.state.checks.checks.extend(old.into_iter().map(|values| Check::NoChildren { key: key.clone(), values }));
        return Ok(());
    }
    let child_keys = to_child_types(key, &old, cx)?;
    // Locks find also what was committed a moment ago; of many keys only those are worth one that somebody refers to.
    let referred = match is_check(action) || child_keys.len() > DIRECT_ACTION_KEYS.get() {
        true => children::referred(key, &child_keys, cx).await?,
        false => (0..child_keys.len()).collect(),
    };
    if is_check(action) {
        return match referred.first() {
            None => Ok(()),
            Some(at) => Err(still_referenced(key, &child_keys[*at], cx).await?),
        };
    }
    // Triggers see an action as part of the trigger that PostgreSQL has for the foreign key.
    cx.deferred.triggers.depth += 1;
    let changed = act(key, action, &pick(&child_keys, &referred), new.as_deref().map(|new| pick(new, &referred)), cx).await;
    cx.deferred.triggers.depth -= 1;
    let changed = changed?;
    cx.state.checks.has_changed_children |= changed;
    if changed && key.gives_region() && TriggerEvent::ALL.into_iter().any(|event| key.child.triggers.may_change_rows(event)) {
        // A BEFORE trigger may have skipped the action, and RF1 allows no orphan.
        cx.deferred.checks.extend(old.iter().map(|values| Check::NoChildren { key: key.clone(), values: values.clone() }));
    }
    if changed && action == ReferentialAction::SetDefault && cx.deferred.puts_off(key.timing()) {
        // The check below is part of the action, and an action is never deferred.
        cx.txn.begin_statement();
        return check_no_children(key, &old, cx).await;
    }
    if changed && (action == ReferentialAction::SetDefault || new.is_some() && may_round(key)?) {
        // The default, or the rounded new key, may be the very key that goes: then the row still refers to it (PostgreSQL checks this in the same way).
        cx.state.checks.checks.extend(old.into_iter().map(|values| Check::NoChildren { key: key.clone(), values }));
    }
    Ok(())
}

/// Whether a child column may round the key that it is given.
fn may_round(key: &ForeignKey) -> Result<bool> {
    let table = table_of(&key.child)?;
    let mut types = key.descriptor()?.columns.iter().filter_map(|id| table.column(*id)).map(|c| c.ty.base_with(c.typmod));
    Ok(types.any(|(ty, typmod)| typmod != NO_TYPMOD && !ty.is_string()))
}

/// A value with the length or precision of the column that it is assigned to.
fn fitted(datum: &Datum, column: &ColumnDescriptor, cx: &mut ExecContext<'_>) -> Result<Datum> {
    let (ty, typmod) = column.ty.base_with(column.typmod);
    if typmod == NO_TYPMOD || datum.is_null() {
        return Ok(datum.clone());
    }
    value::cast(datum.clone(), ty, ty, typmod, false, &mut cx.eval().functions)
}

fn pick(values: &[Vec<Datum>], places: &[usize]) -> Vec<Vec<Datum>> {
    places.iter().map(|at| values[*at].clone()).collect()
}

/// Does what an action says to the rows that refer to `child_keys`; answers whether there are any. `new`: what the parents' keys have become.
async fn act(
    key: &ForeignKey,
    action: ReferentialAction,
    child_keys: &[Vec<Datum>],
    new: Option<Vec<Vec<Datum>>>,
    cx: &mut ExecContext<'_>,
) -> Result<bool> {
    refuse_if_batched(key.child.id, cx)?;
    // The key of one partition acts on that partition: with its bounds, defaults and statement triggers.
    let partition = key.descriptor()?.partition().and_then(|partition| cx.catalog.relations.get(&partition));
    let of_partition = partition.map(|partition| ForeignKey { child: with_rows(&cx.catalog, partition), index: key.index });
    let key = of_partition.as_ref().unwrap_or(key);
    let deletes = action == ReferentialAction::Cascade && new.is_none();
    let event = if deletes { TriggerEvent::Delete } else { TriggerEvent::Update };
    let fires = key.child.triggers.may_fire(event);
    let only = key.child.set_on_delete.get(&key.descriptor()?.oid).filter(|_| new.is_none()).map(Vec::as_slice);
    let mut children = Children { key, action, only, deletes, writer: None };
    if fires {
        cx.deferred.triggers.in_use.push(TableInUse { table: key.child.id, is_batched: false });
        children.writer(cx)?.0.triggers.before_statement(event, cx).await?;
    }
    // A BEFORE trigger may change the children of other parents, so those are read after it.
    let (at_once, mut changed) = (if key.child.triggers.may_change_rows(event) { 1 } else { FOREIGN_KEY_BATCH.get() }, false);
    for (n, keys) in child_keys.chunks(at_once).enumerate() {
        changed |= children.change(keys, new.as_deref().map(|new| &new[n * at_once..][..keys.len()]), cx).await?;
    }
    if fires {
        children.writer(cx)?.0.triggers.after_statement(event, cx).await?;
    }
    Ok(changed)
}

/// The rows that one action changes.
struct Children<'a> {
    key: &'a ForeignKey,
    action: ReferentialAction,
    /// The columns that it sets, if not all of the key.
    only: Option<&'a [u32]>,
    deletes: bool,
    /// Made for the first row or trigger.
    writer: Option<(RowWriter, Arc<RowChecks>)>,
}

impl Children<'_> {
    fn writer(&mut self, cx: &ExecContext<'_>) -> Result<&mut (RowWriter, Arc<RowChecks>)> {
        Ok(match &mut self.writer {
            Some(writer) => writer,
            none => {
                let (child, assigned) = (&self.key.child, self.only.unwrap_or(&self.key.descriptor()?.columns));
                let writer = RowWriter::new(child, Some(Arc::new(TableWriter::new(child)?)), assigned, cx)?;
                none.insert((writer, cx.expressions.row_checks(child)?))
            }
        })
    }

    /// Changes the rows that refer to `keys`; answers whether there are any.
    async fn change(&mut self, keys: &[Vec<Datum>], new: Option<&[Vec<Datum>]>, cx: &mut ExecContext<'_>) -> Result<bool> {
        let rows = children::rows_with_placeholders(self.key, keys, cx).await?;
        if rows.is_empty() {
            return Ok(false);
        }
        let Some(table) = self.writer_if_values_needed(&rows, cx)? else {
            return self.change_rows(rows, keys, new, cx).await.map(|()| true);
        };
        let mut rows = VecDeque::from(rows);
        while !rows.is_empty() {
            let page = Box::pin(table.take_loaded_page(&mut rows, cx)).await?;
            self.change_rows(page, keys, new, cx).await?;
        }
        Ok(true)
    }

    /// The table's writer, if the action needs a large value that one of `rows` lacks.
    fn writer_if_values_needed(&mut self, rows: &[Vec<Datum>], cx: &ExecContext<'_>) -> Result<Option<Arc<TableWriter>>> {
        let Children { key, deletes, .. } = *self;
        let ((writer, checks), child) = (self.writer(cx)?, table_of(&key.child)?);
        let Some(table) = writer.table.clone().filter(|_| cx.state.written.large.has_placeholders) else { return Ok(None) };
        let (event, assigned) = (if deletes { TriggerEvent::Delete } else { TriggerEvent::Update }, &key.descriptor()?.columns);
        let needs_all =
            if deletes { table.needs_deleted_values(cx) } else { child.primary.keys.iter().any(|part| assigned.contains(&part.column)) };
        let used = Unused::used_by_writer(child, checks);
        let is_needed =
            |column: &ColumnDescriptor| needs_all || used.contains(&column.id) || !writer.triggers.ignore(&column.name, None, event, cx);
        Ok(rows.iter().flat_map(|row| table.unloaded_columns(row, cx)).any(is_needed).then_some(table))
    }

    async fn change_rows(
        &mut self,
        rows: Vec<Vec<Datum>>,
        keys: &[Vec<Datum>],
        new: Option<&[Vec<Datum>]>,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let Children { key, action, only, deletes, .. } = *self;
        let (writer, checks) = self.writer(cx)?;
        if let Some(table) = writer.table.as_ref().filter(|_| deletes && !key.child.triggers.may_fire(TriggerEvent::Delete)) {
            let mut changes: Vec<Change<'_>> = rows.iter().map(|row| Change::delete(row)).collect();
            return RowRules::new(table, checks, Driver::Batches).write(&mut changes, cx).await;
        }
        let replacement = match new {
            Some(new) if action == ReferentialAction::Cascade => to_child_types(key, new, cx)?,
            _ => Vec::new(),
        };
        let (equality, columns) = (Equality::of(key, cx)?, &key.descriptor()?.columns);
        let keys = equality.all_folded(columns, keys)?;
        for row in rows {
            if deletes {
                writer.delete(&row, checks, cx).await?;
            } else {
                let present = equality.folded(columns, values_of(table_of(&key.child)?, columns, &row))?;
                let new = keys.iter().zip(&replacement).find(|(old, _)| value::equal_rows(old, &present)).map(|(_, new)| &new[..]);
                let mut changed = changed_child(key, action, only, &row, new, cx).await?;
                writer.update(&row, &mut changed, UpdatedBy::Update, checks, cx).await?;
            }
        }
        Ok(())
    }
}

/// The child row with its foreign key columns set as the action says, or `only` some of them.
async fn changed_child(
    key: &ForeignKey,
    action: ReferentialAction,
    only: Option<&[u32]>,
    row: &[Datum],
    new_key: Option<&[Datum]>,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<Datum>> {
    let descriptor = key.descriptor()?;
    let table = table_of(&key.child)?;
    let mut changed = row.to_vec();
    for (at, column) in descriptor.columns.iter().enumerate() {
        if only.is_some_and(|only| !only.contains(column)) {
            continue;
        }
        let Some(ordinal) = table.columns.iter().position(|c| c.id == *column) else { continue };
        changed[ordinal] = match action {
            ReferentialAction::SetNull => Datum::Null,
            ReferentialAction::SetDefault => {
                let default = cx.expressions.column_default(&key.child, *column)?;
                subquery::eval_suspending(&default, &[], cx).await?
            }
            _ => match new_key {
                Some(new) => fitted(&new[at], &table.columns[ordinal], cx)?,
                None => continue,
            },
        };
    }
    Ok(changed)
}
