//! MERGE.
//!
//! The source joins the data with the target without a lock. Rows that a clause changes are then locked, and must be as they were read: a change in
//! between could decide otherwise about everything above, so the statement is run again.

use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_txn::api::{Columns, Get, Got, KvError, LockStrength, LockWait, Locking, RetryCause};

use super::changed_keys::ChangedKeys;
use super::checks::{check_constraints, check_views};
use super::reentry::already_modified;
use super::row_by_row::RowByRow;
use super::update_locks::UpdateLocks;
use super::writer::{Entry, TableWriter, UniqueKeys};
use super::written_rows::WrittenRows;
use crate::catalog::descriptor::TableDescriptor;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::batch::{RowBatch, WIDE_BATCH_BYTES, bytes_of};
use crate::exec::context::{ExecContext, table_of};
use crate::exec::monitor::{TableAccess, count_written};
use crate::exec::relational::basic::mismatch;
use crate::exec::{Operator, cancel, fk, sequence, subquery, value, walk};
use crate::plan::expr::Expr;
use crate::plan::node::{Merge, MergeAction, MergeClause, Node, Plan};
use crate::types::Datum;

/// State of a `Merge`.
pub(crate) struct MergeOperator {
    source: Box<dyn Operator>,
    by_row: RowByRow,
    /// Primary keys of target rows that have been changed: none may be a second time.
    changed: ChangedKeys,
    /// Source rows that are taken one at a time.
    waiting: VecDeque<RowBatch>,
    /// The rest of a batch whose new rows were wide, with the position of each row's clause.
    rest: Option<(RowBatch, Vec<Option<usize>>)>,
}

/// What is to be done with a row.
enum Change {
    Insert { row: Vec<Datum>, entries: Vec<Entry> },
    Update { old: Vec<Datum>, before: Vec<Entry>, new: Vec<Datum>, after: Vec<Entry> },
    Delete { old: Vec<Datum>, entries: Vec<Entry> },
}

impl MergeOperator {
    /// Over a source.
    pub fn new(source: Box<dyn Operator>) -> Self {
        MergeOperator { source, by_row: RowByRow::default(), changed: ChangedKeys::default(), waiting: VecDeque::new(), rest: None }
    }

    async fn next_source(&mut self, merge: &Merge, singly: bool, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        while self.waiting.is_empty() {
            match self.source.next(&merge.source, cx).await? {
                Some(batch) if singly => self.waiting.extend(batch.rows().map(RowBatch::of_row)),
                whole => return Ok(whole),
            }
        }
        Ok(self.waiting.pop_front())
    }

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
            let may_keep_keys = writer.is_referenced() && matches!(action, Some(MergeAction::Update(_)));
            let strength = if may_keep_keys { LockStrength::NoKeyUpdate } else { LockStrength::Update };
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

impl Change {
    fn written_bytes(&self) -> usize {
        match self {
            Change::Insert { row, .. } | Change::Update { new: row, .. } => bytes_of(row),
            Change::Delete { .. } => 0,
        }
    }

    fn old_entries(&mut self) -> Option<&mut Vec<Entry>> {
        match self {
            Change::Update { before: entries, .. } | Change::Delete { entries, .. } => Some(entries),
            Change::Insert { .. } => None,
        }
    }

    /// Adds the unique keys to read and the locks to take before the change is applied.
    fn prepare(&self, writer: &TableWriter, keys: &mut Vec<Bytes>, locks: &mut UpdateLocks) -> Result<()> {
        match self {
            Change::Insert { entries, .. } => keys.extend(entries.iter().filter(|e| e.unique).map(|e| e.key.clone())),
            Change::Update { before, after, .. } => {
                keys.extend(writer.keys_to_learn(before, after));
                if writer.is_referenced() {
                    locks.add(writer, before, after)?;
                }
            }
            Change::Delete { entries, .. } => keys.extend(writer.keys_to_learn(entries, &[])),
        }
        Ok(())
    }

    /// Writes the change. Returns the row that was written or deleted.
    fn apply(self, merge: &Merge, writer: &TableWriter, known: &mut UniqueKeys, cx: &mut ExecContext<'_>) -> Result<Vec<Datum>> {
        self.record(writer, &mut cx.state.written)?;
        match self {
            Change::Insert { row, entries } => {
                writer.insert(&row, entries, known, cx)?;
                fk::note_insert(&merge.table, &row, cx).map(|()| row)
            }
            Change::Update { old, before, new, after } => {
                writer.update((&old, &before), (&new, after), known, cx)?;
                fk::note_update(&merge.table, &old, &new, cx).map(|()| new)
            }
            Change::Delete { old, entries } => {
                writer.record_deletes(&[&old], cx)?;
                entries.iter().try_for_each(|entry| writer.remove_entry(entry, known, cx))?;
                count_written(merge.table.id, TableAccess::Delete, 1, cx);
                fk::note_delete(&merge.table, &old, cx).map(|()| old)
            }
        }
    }

    /// Records the change among the statement's writes. A subquery may have run a CTE that has changed the row since it was chosen.
    fn record(&self, writer: &TableWriter, written: &mut WrittenRows) -> Result<()> {
        if let Change::Update { old, .. } | Change::Delete { old, .. } = self {
            if written.contains_row(writer, old)? {
                return Err(changed_twice());
            }
            written.record(writer, old)?;
        }
        match self {
            Change::Insert { row, .. } | Change::Update { new: row, .. } => written.record(writer, row),
            Change::Delete { .. } => Ok(()),
        }
    }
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
        let ordinal = table.columns.iter().position(|c| c.id == *column);
        let ordinal = ordinal.ok_or_else(|| SqlError::internal("a statement sets a column that is gone"))?;
        row[ordinal] = results.eval(expr, source, cx).await?;
    }
    Ok(())
}

/// The change that an action makes of a source row.
async fn change(
    merge: &Merge,
    writer: &TableWriter,
    action: &MergeAction,
    source: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Option<Change>> {
    let table = table_of(&merge.table)?;
    let width = table.columns.len();
    Ok(match action {
        MergeAction::Nothing | MergeAction::Returning(_) => None,
        MergeAction::Delete => {
            let old = source[..width].to_vec();
            Some(Change::Delete { entries: writer.entries(&old, &merge.checks, cx)?, old })
        }
        MergeAction::Update(values) => {
            let old = source[..width].to_vec();
            let mut new = old.clone();
            fill(table, values, source, &mut new, cx).await?;
            check_constraints(&merge.table, &merge.checks, &mut new, cx)?;
            let (before, after) = (writer.entries(&old, &merge.checks, cx)?, writer.entries(&new, &merge.checks, cx)?);
            Some(Change::Update { old, before, new, after })
        }
        MergeAction::Insert(values) => {
            let mut row = vec![Datum::Null; width];
            fill(table, values, source, &mut row, cx).await?;
            check_constraints(&merge.table, &merge.checks, &mut row, cx)?;
            Some(Change::Insert { entries: writer.entries(&row, &merge.checks, cx)?, row })
        }
    })
}

/// Gives the new rows the regions of their parents, and computes their entries again.
async fn place(merge: &Merge, writer: &TableWriter, changes: Vec<&mut Change>, cx: &mut ExecContext<'_>) -> Result<()> {
    let mut rows = Vec::with_capacity(changes.len());
    for change in changes {
        match change {
            Change::Update { old, new, after, .. } => rows.push((Some(&old[..]), new, after)),
            Change::Insert { entries, row } => rows.push((None, row, entries)),
            Change::Delete { .. } => {}
        }
    }
    fk::region_key::place(&merge.table, rows.iter_mut().map(|(old, new, _)| (*old, &mut new[..])).collect(), cx).await?;
    for (_, new, entries) in rows {
        check_constraints(&merge.table, &merge.checks, new, cx)?;
        *entries = writer.entries(new, &merge.checks, cx)?;
    }
    Ok(())
}

#[async_trait]
impl Operator for MergeOperator {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let Node::Merge(merge) = &plan.node else { return Err(mismatch()) };
        let returning: Vec<&Expr> = MergeClause::returning(&merge.clauses).into_iter().flatten().map(|(_, expr)| expr).collect();
        // RETURNING must see the sequences as each row left them.
        let reads_sequences = returning.iter().any(|expr| sequence::is_used_in(Some(std::slice::from_ref(*expr))));
        if cx.state.reentry.is_possible || super::row_writer::is_view(&merge.table) {
            return self.by_row.next(&mut *self.source, plan, cx).await;
        }
        let writer: Arc<TableWriter> = merge.derived.get(|| TableWriter::new(&merge.table))?;
        let (rest, clauses) = self.rest.take().unzip();
        let batch = if rest.is_some() { rest } else { self.next_source(merge, reads_sequences, cx).await? };
        let Some(batch) = batch else { return Ok(None) };
        cx.cancel.go_on().await?;
        writer.prepare(cx).await?;
        fk::check_many_early(cx).await?;
        let chosen = match clauses {
            Some(clauses) => clauses.into_iter().map(|at| Some(&merge.clauses[at?].action)).collect(),
            None => choose(merge, &writer, &batch, &mut self.changed, cx).await?,
        };
        let (mut changes, mut keys, mut locks, mut bytes) = (Vec::with_capacity(batch.len), Vec::new(), UpdateLocks::default(), 0);
        for (at, row) in batch.rows().enumerate() {
            if bytes >= WIDE_BATCH_BYTES {
                self.keep_rest(merge, &batch, &chosen, at);
                break;
            }
            let Some(action) = chosen[at] else { continue };
            let Some(change) = change(merge, &writer, action, row, cx).await? else { continue };
            bytes += change.written_bytes();
            changes.push((change, action, row));
        }
        if merge.table.region_key().is_some() {
            Box::pin(place(merge, &writer, changes.iter_mut().map(|(change, ..)| change).collect(), cx)).await?;
        }
        if writer.has_companions() {
            let old = changes.iter_mut().filter_map(|(change, ..)| change.old_entries()).collect();
            Box::pin(writer.use_stored_entries(old, &UniqueKeys::default(), cx)).await?;
        }
        changes.iter().try_for_each(|(change, ..)| change.prepare(&writer, &mut keys, &mut locks))?;
        locks.take(&writer, cx).await?;
        let mut known = UniqueKeys::default();
        writer.learn(keys, &mut known, cx).await?;
        let mut returned = RowBatch::new(writer.reader.width + 3 + batch.width);
        for (change, action, source) in changes {
            let row = change.apply(merge, &writer, &mut known, cx)?;
            if !matches!(action, MergeAction::Delete) {
                check_views(&merge.table, &merge.checks, &row, cx).await?;
            }
            cx.state.affected += 1;
            if !returning.is_empty() {
                returned.push_owned(returned_row(row, action, source));
            }
        }
        if returning.is_empty() {
            return Ok(Some(RowBatch::new(0)));
        }
        let suspends = walk::any_suspends(returning.iter().copied());
        subquery::project(&returning, suspends, &returned, cx).await.map(Some)
    }

    fn exhausted(&self) -> bool {
        !self.by_row.has_begun() && self.waiting.is_empty() && self.rest.is_none() && self.source.exhausted()
    }
}
