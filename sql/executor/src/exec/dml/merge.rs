//! MERGE.
//!
//! The source joins the data with the target without a lock. Rows that a clause changes are then locked, and must be as they were read: a change in
//! between could decide otherwise about everything above, so the statement is run again.

use std::sync::Arc;

use meridian_txn::api::{Columns, Get, Got, KvError, LockStrength, LockWait, Locking, RetryCause};

use super::changed_keys::ChangedKeys;
use super::checks::check_views;
use super::effects::{Change, Driver, RowRules};
use super::operator::{BatchDriver, Source};
use super::pipeline::LockedKeys;
use super::reentry::already_modified;
use super::sink::Sink;
use super::writer::TableWriter;
use crate::catalog::descriptor::TableDescriptor;
use crate::catalog::terms::ordinal_of;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::batch::{RowBatch, WIDE_BATCH_BYTES, bytes_of};
use crate::exec::context::{ExecContext, table_of};
use crate::exec::relational::basic::mismatch;
use crate::exec::{cancel, fk, subquery, value};
use crate::plan::expr::Expr;
use crate::plan::node::{Merge, MergeAction, MergeClause, Node, Plan};
use crate::plan::update_lock::{UpdatedBy, lock_strength};
use crate::types::Datum;

/// State of a `Merge`.
#[derive(Default)]
pub(crate) struct MergeDriver {
    /// Primary keys of target rows that have been changed: none may be a second time.
    changed: ChangedKeys,
    /// The rest of a batch whose new rows were wide, with the position of each row's clause.
    rest: Option<(RowBatch, Vec<Option<usize>>)>,
}

impl MergeDriver {
    /// Leaves the rows from `first` on to the next call.
    fn keep_rest(&mut self, merge: &Merge, batch: &RowBatch, chosen: &[Option<&MergeAction>], first: usize) {
        let position = |action: &MergeAction| merge.clauses.iter().position(|clause| std::ptr::eq(&clause.action, action));
        self.rest = Some((batch.part(first, batch.len), chosen[first..].iter().map(|action| action.and_then(position)).collect()));
    }
}

/// The action of the first clause that applies to a row. `matched`: whether it has a row of the target; `None` if only the predicates tell.
pub(super) async fn action_for<'p>(
    merge: &'p Merge,
    matched: Option<bool>,
    row: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Option<&'p MergeAction>> {
    for clause in &merge.clauses {
        if matched.is_some_and(|matched| matched != clause.matched) || matches!(clause.action, MergeAction::Returning(_)) {
            continue;
        }
        let Some(predicate) = &clause.predicate else { return Ok(Some(&clause.action)) };
        if matches!(subquery::eval_suspending(predicate, row, cx).await?, Datum::Bool(true)) {
            return Ok(Some(&clause.action));
        }
    }
    Ok(None)
}

/// What RETURNING sees of a `row` that an action has written or deleted.
pub(super) fn returned_row(mut row: Vec<Datum>, action: &MergeAction, source: &[Datum]) -> Vec<Datum> {
    let (name, has_old, has_new) = match action {
        MergeAction::Insert(_) => ("INSERT", false, true),
        MergeAction::Update(_) => ("UPDATE", true, true),
        _ => ("DELETE", true, false),
    };
    row.extend([Datum::text(name), Datum::Bool(has_old), Datum::Bool(has_new)]);
    row.extend_from_slice(source);
    row
}

/// The clause that applies to each row, and the target rows that are to be changed, locked. Their keys are added to `changed`.
pub(super) async fn choose<'p>(
    merge: &'p Merge,
    writer: &TableWriter,
    batch: &RowBatch,
    changed: &mut ChangedKeys,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<Option<&'p MergeAction>>> {
    let table = table_of(&merge.table)?;
    let width = table.columns.len();
    // A key column is never NULL in a row that is there.
    let key = table.primary.keys.first().and_then(|k| table.columns.iter().position(|c| c.id == k.column)).unwrap_or(0);
    let (mut chosen, mut gets, mut rows) = (Vec::with_capacity(batch.len), Vec::new(), Vec::new());
    let wait = cx.lock_wait(LockWait::Block(None));
    changed.load(writer, batch.rows().filter(|row| !matches!(row[key], Datum::Null)), cx).await?;
    for (at, row) in batch.rows().enumerate() {
        cancel::check()?;
        let matched = !matches!(row[key], Datum::Null);
        let action = action_for(merge, Some(matched), row, cx).await?;
        if matches!(action, Some(MergeAction::Update(_) | MergeAction::Delete)) {
            let key = writer.primary_key(&row[..width])?;
            if !changed.insert(key.clone()) || cx.state.written.contains(&key) {
                return Err(changed_twice());
            }
            let strength = match action {
                Some(MergeAction::Update(values)) => lock_strength(&merge.table, values, UpdatedBy::Merge),
                _ => LockStrength::Update,
            };
            gets.push(Get { key: key.clone(), columns: Columns::All, lock: Some(Locking { strength, wait }) });
            rows.push((at, key));
        }
        chosen.push(action);
    }
    let for_update = Some(Locking { strength: LockStrength::Update, wait });
    if let Some(parent) = fk::global_parents::ParentWriter::of(&merge.table, for_update) {
        let deleted: Vec<_> = gets.iter().filter(|get| get.lock == for_update).map(|get| get.key.clone()).collect();
        Box::pin(parent.exclude_children(&deleted, cx)).await?;
    }
    let mut got = cx.get(gets).await?;
    let keys: Vec<_> = rows.iter().map(|(_, key)| key).collect();
    cx.load_answers(keys, &mut got, &writer.reader, true).await?;
    for ((at, key), got) in rows.into_iter().zip(got) {
        let same = match got {
            Got::Value(Some(found)) => value::identical_rows(&writer.decode(&key, &found)?, &batch.row(at)[..width]),
            Got::Value(None) | Got::Skipped => false,
        };
        if !same && !cx.state.written.contains(&key) {
            if cx.state.routine_calls > 0 && cx.own_write(&key).await?.is_some() {
                return Err(already_modified("updated or deleted"));
            }
            return Err(KvError::Retry { cause: RetryCause::ChangedBeforeLock, key, columns: Vec::new(), other: None }.into());
        }
    }
    Ok(chosen)
}

/// `21000`
fn changed_twice() -> SqlError {
    SqlError::new(SqlState::CARDINALITY_VIOLATION, "MERGE command cannot affect row a second time")
        .hint("Ensure that not more than one source row matches any one target row.")
}

/// Puts computed values into a row of the table.
pub(super) async fn fill(
    table: &TableDescriptor,
    values: &[(u32, Expr)],
    source: &[Datum],
    row: &mut [Datum],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let mut results = subquery::SubqueryResults::default();
    for (column, expr) in values {
        row[ordinal_of(table, *column)?] = results.eval(expr, source, cx).await?;
    }
    Ok(())
}

/// The row that `action` writes for a source row, or the one that it deletes. `None`: it does nothing.
pub(super) async fn row_of(merge: &Merge, action: &MergeAction, source: &[Datum], cx: &mut ExecContext<'_>) -> Result<Option<Vec<Datum>>> {
    let table = table_of(&merge.table)?;
    let (mut row, values) = match action {
        MergeAction::Nothing | MergeAction::Returning(_) => return Ok(None),
        MergeAction::Delete => (source[..table.columns.len()].to_vec(), &[][..]),
        MergeAction::Update(values) => (source[..table.columns.len()].to_vec(), &values[..]),
        MergeAction::Insert(values) => (vec![Datum::Null; table.columns.len()], &values[..]),
    };
    fill(table, values, source, &mut row, cx).await.map(|()| Some(row))
}

/// A source row, its action, and the result of [`row_of`].
type Merged<'p> = (&'p [Datum], &'p MergeAction, Vec<Datum>);

/// Writes the changes of one batch.
async fn write(merge: &Merge, writer: &TableWriter, rows: &mut [Merged<'_>], cx: &mut ExecContext<'_>) -> Result<()> {
    let (rules, mut locked) = (RowRules::new(writer, &merge.checks, Driver::Batches), LockedKeys::default());
    let mut changes = Vec::with_capacity(rows.len());
    for (source, action, row) in rows {
        let old = (!matches!(action, MergeAction::Insert(_))).then_some(&source[..writer.reader.width]);
        // A subquery may have run a CTE that has changed the row since it was chosen.
        if old.map_or(Ok(false), |old| cx.state.written.contains_row(writer, old))? {
            return Err(changed_twice());
        }
        changes.push(Change::new(old, (!matches!(action, MergeAction::Delete)).then_some(&mut row[..])));
    }
    rules.complete(&mut changes, cx).await?;
    rules.compute(&mut changes, None, cx).await?;
    rules.lock(&mut changes, &mut locked, cx).await?;
    for change in &mut changes {
        rules.apply(change, &mut Sink::Buffer(&mut locked.known), cx)?;
        if let Some(row) = change.new.as_deref() {
            check_views(&merge.table, &merge.checks, row, cx).await?;
        }
    }
    Ok(())
}

impl BatchDriver for MergeDriver {
    async fn write_next(&mut self, source: &mut Source, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let Node::Merge(merge) = &plan.node else { return Err(mismatch()) };
        let writer: Arc<TableWriter> = merge.derived.get(|| TableWriter::new(&merge.table))?;
        let (rest, clauses) = self.rest.take().unzip();
        let batch = if rest.is_some() { rest } else { source.next(&merge.source, cx).await? };
        let Some(batch) = batch else { return Ok(None) };
        cx.cancel.go_on().await?;
        fk::check_many_early(cx).await?;
        let chosen = match clauses {
            Some(clauses) => clauses.into_iter().map(|at| Some(&merge.clauses[at?].action)).collect(),
            None => choose(merge, &writer, &batch, &mut self.changed, cx).await?,
        };
        let (mut rows, mut bytes) = (Vec::with_capacity(batch.len), 0);
        for (at, source) in batch.rows().enumerate() {
            if bytes >= WIDE_BATCH_BYTES {
                self.keep_rest(merge, &batch, &chosen, at);
                break;
            }
            let Some(action) = chosen[at] else { continue };
            let Some(row) = row_of(merge, action, source, cx).await? else { continue };
            bytes += bytes_of(&row);
            rows.push((source, action, row));
        }
        write(merge, &writer, &mut rows, cx).await?;
        cx.state.affected += rows.len() as u64;
        let mut returned = RowBatch::new(writer.reader.width + 3 + batch.width);
        if MergeClause::returning(&merge.clauses).is_some() {
            rows.into_iter().for_each(|(source, action, row)| returned.push_owned(returned_row(row, action, source)));
        }
        Ok(Some(returned))
    }

    fn holds_rows(&self) -> bool {
        self.rest.is_some()
    }
}
