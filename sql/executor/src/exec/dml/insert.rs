//! INSERT, with ON CONFLICT. Many rows without either of ON CONFLICT and RETURNING are loaded in bulk, as by COPY.

use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_txn::api::{Expect, LockStrength};
use rustc_hash::FxHashSet;

use super::checks::{ask_queries, check_constraints, check_views, has_view_checks, must_stay_in_partition};
use super::key_locks::KeyLocks;
use super::writer::{Entry, TableWriter, UniqueKeys};
use crate::catalog::descriptor::IndexDescriptor;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::batch::RowBatch;
use crate::exec::context::{ExecContext, table_of};
use crate::exec::copy::{BULK_ROWS, BulkWriter};
use crate::exec::relational::basic::mismatch;
use crate::exec::relational::cte;
use crate::exec::{Operator, fk, sequence, subquery, walk};
use crate::plan::expr::Expr;
use crate::plan::node::{ConflictUpdate, Insert, Node, OnConflict, Plan};
use crate::types::Datum;

/// State of an `Insert`.
pub struct InsertOperator {
    source: Box<dyn Operator>,
    state: Option<State>,
    returning_suspends: bool,
    /// RETURNING must see the sequences as each row left them.
    row_by_row: bool,
}

struct State {
    writer: Arc<TableWriter>,
    /// Place of each source column in the row.
    ordinals: Vec<usize>,
    /// Batches read ahead.
    ahead: VecDeque<RowBatch>,
    source_done: bool,
    /// Leave uniqueness to the commit.
    blind: bool,
    /// Many rows: they are laid early.
    bulk: Option<BulkWriter>,
    /// Primary keys that this statement inserted or updated (ON CONFLICT DO UPDATE may not touch a row twice).
    touched: FxHashSet<Bytes>,
}

impl InsertOperator {
    /// Over a source.
    pub fn new(source: Box<dyn Operator>, insert: &Insert) -> Self {
        let returning_suspends = walk::any_suspends(insert.returning.iter().flatten());
        InsertOperator { source, state: None, returning_suspends, row_by_row: sequence::is_used_in(insert.returning.as_deref()) }
    }

    /// The next batch of the source, whose size does not depend on how many rows the client has asked for.
    async fn pull(&mut self, insert: &Insert, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let asked = std::mem::replace(&mut cx.pace.wanted, if self.row_by_row { 1 } else { u64::MAX });
        let batch = self.source.next(&insert.source, cx).await;
        cx.pace.wanted = asked;
        batch
    }

    async fn start(&mut self, insert: &Insert, cx: &mut ExecContext<'_>) -> Result<State> {
        let writer = insert.derived.get(|| TableWriter::new(&insert.table))?;
        // Only if the statement has a single writer: a second one would take the values of the first for fresh ones.
        if cx.state.writes_once {
            fk::regional::note_fresh(&insert.table, &insert.source, &insert.columns, &mut cx.state.checks);
        }
        let table = table_of(&insert.table)?;
        let ordinals = insert
            .columns
            .iter()
            .map(|id| {
                table.columns.iter().position(|c| c.id == *id).ok_or_else(|| SqlError::internal("INSERT names a column that is gone"))
            })
            .collect::<Result<Vec<_>>>()?;
        let (ahead, touched) = (VecDeque::new(), FxHashSet::default());
        let mut state = State { writer, ordinals, ahead, source_done: false, blind: false, bulk: None, touched };
        if insert.conflict.is_none() && !self.row_by_row {
            while !state.source_done && state.ahead.iter().map(|batch| batch.len).sum::<usize>() < BULK_ROWS {
                match self.pull(insert, cx).await? {
                    None => state.source_done = true,
                    Some(batch) => state.ahead.push_back(batch),
                }
            }
            // Only a statement of one batch: duplicates within a longer one would have to be remembered.
            // One that has met others waits for them with locks.
            state.blind = cx.autocommit && !cx.txn.has_restarted() && state.source_done && state.ahead.len() <= 1;
            if !state.source_done && insert.returning.is_none() && !ask_queries(&insert.checks) && !cx.state.written.tracks(insert.table.id)
            {
                let alone = cx.state.writes_once && (cx.autocommit || cx.state.unread);
                state.bulk = Some(BulkWriter::new(&insert.table, Arc::new(insert.checks.clone()), alone)?);
            }
        }
        if insert.conflict.is_some() && fk::exclude::excludes(table) {
            // Rows are looked for among those that the statement has written: its source must not see them.
            while let Some(batch) = self.pull(insert, cx).await? {
                state.ahead.push_back(batch);
            }
            state.source_done = true;
        }
        Ok(state)
    }

    async fn next_source(&mut self, state: &mut State, insert: &Insert, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        if let Some(batch) = state.ahead.pop_front() {
            return Ok(Some(batch));
        }
        if state.source_done {
            return Ok(None);
        }
        self.pull(insert, cx).await
    }
}

#[async_trait]
impl Operator for InsertOperator {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let Node::Insert(insert) = &plan.node else { return Err(mismatch()) };
        let mut state = match self.state.take() {
            Some(state) => state,
            None => {
                if !cx.state.writes_once {
                    Box::pin(cte::finish_writers_read_by(plan, cx)).await?;
                }
                self.start(insert, cx).await?
            }
        };
        let Some(batch) = self.next_source(&mut state, insert, cx).await? else {
            if let Some(bulk) = state.bulk {
                bulk.finish(cx).await?;
            }
            return Ok(None);
        };
        cx.cancel.go_on().await?;
        if let Some(bulk) = &mut state.bulk {
            let (width, mut row) = (table_of(&insert.table)?.columns.len(), Vec::new());
            for source in batch.rows() {
                fill_row(&mut row, width, &state.ordinals, source);
                if bulk.push(None, &mut row, cx)? {
                    bulk.flush(cx).await?;
                }
            }
            cx.state.affected += batch.len as u64;
            self.state = Some(state);
            return Ok(Some(RowBatch::new(0)));
        }
        let rows = state.rows(insert, &batch, cx)?;
        let written = match &insert.conflict {
            None if state.blind => state.insert_blind(insert, rows, cx)?,
            None => state.insert_checked(insert, rows, cx).await?,
            Some(conflict) => state.insert_or(insert, conflict, rows, cx).await?,
        };
        written.rows().try_for_each(|row| cx.state.written.record(&state.writer, row))?;
        if has_view_checks(&insert.checks) {
            for at in 0..written.len {
                check_views(&insert.table, &insert.checks, written.row(at), cx).await?;
            }
        }
        cx.state.affected += written.len as u64;
        self.state = Some(state);
        match &insert.returning {
            None => Ok(Some(RowBatch::new(0))),
            Some(exprs) => {
                let exprs: Vec<&Expr> = exprs.iter().collect();
                subquery::project(&exprs, self.returning_suspends, &written, cx).await.map(Some)
            }
        }
    }
}

/// Full rows from source rows; columns that the statement does not name are null.
fn full_rows(ordinals: &[usize], insert: &Insert, batch: &RowBatch) -> Result<Vec<Vec<Datum>>> {
    let width = table_of(&insert.table)?.columns.len();
    let full = |source: &[Datum]| {
        let mut row = Vec::with_capacity(width);
        fill_row(&mut row, width, ordinals, source);
        row
    };
    Ok(batch.rows().map(full).collect())
}

fn fill_row(row: &mut Vec<Datum>, width: usize, ordinals: &[usize], source: &[Datum]) {
    row.clear();
    row.resize(width, Datum::Null);
    for (ordinal, datum) in ordinals.iter().zip(source) {
        row[*ordinal] = datum.clone();
    }
}

/// Whether a row is in the way is known at once only by constraints that cannot be put off.
fn must_be_immediate(insert: &Insert, conflict: &OnConflict, cx: &ExecContext<'_>) -> Result<()> {
    let asked = |index: &&IndexDescriptor| conflict.arbiters.is_empty() || conflict.arbiters.contains(&index.id);
    let Some(index) = table_of(&insert.table)?.indexes.iter().filter(asked).find(|index| index.deferrable.is_some()) else {
        return Ok(());
    };
    let message = "ON CONFLICT does not support deferrable unique constraints/exclusion constraints as arbiters";
    let error = SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
    Err(error.of_relation(&cx.catalog, &insert.table).constraint(&index.name))
}

impl State {
    /// Full rows from source rows, checked.
    fn rows(&self, insert: &Insert, batch: &RowBatch, cx: &mut ExecContext<'_>) -> Result<Vec<Vec<Datum>>> {
        let mut rows = full_rows(&self.ordinals, insert, batch)?;
        rows.iter_mut().try_for_each(|row| check_constraints(&insert.table, &insert.checks, row, cx))?;
        Ok(rows)
    }

    fn insert_blind(&mut self, insert: &Insert, rows: Vec<Vec<Datum>>, cx: &mut ExecContext<'_>) -> Result<RowBatch> {
        let mut written = RowBatch::new(self.writer.reader.width);
        let mut seen: FxHashSet<Bytes> = FxHashSet::default();
        for row in rows {
            for entry in self.writer.entries(&row, &insert.checks, cx)? {
                if entry.unique && !seen.insert(entry.key.clone()) {
                    return Err(self.writer.violation(&entry, &row, cx));
                }
                if entry.layout == 0 {
                    cx.txn.mark_if_replaced(&entry.key)?;
                }
                let expect = if entry.unique { Expect::Absent } else { Expect::AsRead };
                if let Err(error) = cx.txn.write(entry.key.clone(), Some(entry.value.clone()), expect) {
                    return Err(match error {
                        meridian_txn::api::KvError::KeyExists { .. } => self.writer.violation(&entry, &row, cx),
                        other => crate::exec::context::kv_error(other),
                    });
                }
            }
            fk::note_insert(&insert.table, &row, cx)?;
            written.push_owned(row);
        }
        Ok(written)
    }

    async fn insert_checked(&mut self, insert: &Insert, rows: Vec<Vec<Datum>>, cx: &mut ExecContext<'_>) -> Result<RowBatch> {
        let mut entries = Vec::with_capacity(rows.len());
        let mut keys = Vec::new();
        for row in &rows {
            let of_row = self.writer.entries(row, &insert.checks, cx)?;
            keys.extend(of_row.iter().filter(|e| self.is_checked(e)).map(|e| e.key.clone()));
            entries.push(of_row);
        }
        let mut known = UniqueKeys::default();
        KeyLocks { writer: &self.writer, strength: LockStrength::NoKeyUpdate, arbiters: &[] }.take(keys, &mut known, cx).await?;
        let mut written = RowBatch::with_capacity(self.writer.reader.width, rows.len());
        for (row, entries) in rows.into_iter().zip(entries) {
            self.writer.insert(&row, entries, &mut known, cx)?;
            fk::note_insert(&insert.table, &row, cx)?;
            written.push_owned(row);
        }
        Ok(written)
    }

    fn is_arbiter(&self, conflict: &OnConflict, entry: &Entry) -> bool {
        entry.unique && (conflict.arbiters.is_empty() || conflict.arbiters.contains(&self.writer.layouts[entry.layout].id))
    }

    fn is_checked(&self, entry: &Entry) -> bool {
        entry.unique && !(entry.layout == 0 && self.writer.hidden_key)
    }

    /// ON CONFLICT: the keys of all rows are read in one round, the rows behind conflicting secondary entries in another, and then rows are
    /// taken one by one.
    async fn insert_or(
        &mut self,
        insert: &Insert,
        conflict: &OnConflict,
        mut rows: Vec<Vec<Datum>>,
        cx: &mut ExecContext<'_>,
    ) -> Result<RowBatch> {
        must_be_immediate(insert, conflict, cx)?;
        fk::regional::propose_where_found(&insert.table, &conflict.arbiters, &insert.checks, &mut rows, cx).await?;
        let mut known = UniqueKeys::default();
        let mut entries = Vec::with_capacity(rows.len());
        let mut keys = Vec::new();
        for row in &rows {
            let of_row = self.writer.entries(row, &insert.checks, cx)?;
            keys.extend(of_row.iter().filter(|e| self.is_checked(e)).map(|e| e.key.clone()));
            entries.push(of_row);
        }
        if conflict.update.is_none() && !cx.autocommit {
            self.writer.learn_taken(&keys, &mut known, cx).await?;
            // A row that is known to be skipped locks none of its keys.
            let is_skipped = |of_row: &[Entry]| of_row.iter().any(|e| self.is_arbiter(conflict, e) && known.contains_key(&e.key));
            let to_insert = entries.iter().filter(|of_row| !is_skipped(of_row)).flatten();
            keys = to_insert.filter(|e| self.is_checked(e)).map(|e| e.key.clone()).collect();
        }
        let (strength, arbiters) = match &conflict.update {
            Some(update) => (self.lock_strength(update)?, &conflict.arbiters[..]),
            None => (LockStrength::NoKeyUpdate, &[][..]),
        };
        let existing = KeyLocks { writer: &self.writer, strength, arbiters }.take(keys, &mut known, cx).await?;
        let mut written = RowBatch::new(self.writer.reader.width);
        let excludes = conflict.update.is_none() && fk::exclude::excludes(table_of(&insert.table)?);
        for (row, entries) in rows.into_iter().zip(entries) {
            let met = entries.iter().find(|e| self.is_arbiter(conflict, e) && matches!(known.get(&e.key), Some(Some(_)))).cloned();
            if met.is_none() && excludes && fk::exclude::is_excluded(&insert.table, &conflict.arbiters, &row, &insert.checks, cx).await? {
                continue;
            }
            match (met, &conflict.update) {
                (None, _) => {
                    self.touched.insert(self.writer.primary_key(&row)?);
                    self.writer.insert(&row, entries, &mut known, cx)?;
                    fk::note_insert(&insert.table, &row, cx)?;
                    written.push_owned(row);
                }
                (Some(_), None) => {}
                (Some(entry), Some(update)) => {
                    let old = existing.get(&entry.key).cloned();
                    if let Some(new) = self.update_existing(insert, update, old, &row, &mut known, cx).await? {
                        written.push_owned(new);
                    }
                }
            }
        }
        Ok(written)
    }

    /// How strongly `DO UPDATE` locks a row: unless it sets a column of a unique key, other transactions may go on referring to the row.
    fn lock_strength(&self, update: &ConflictUpdate) -> Result<LockStrength> {
        let (table, divided) = (table_of(&self.writer.relation)?, self.writer.relation.divided());
        let is_key = |id: u32| {
            let mut unique = self.writer.layouts.iter().filter(|layout| layout.unique);
            unique.any(|layout| layout.keys.iter().any(|key| key.column == id)) || divided.as_ref().is_some_and(|by| by.rests_on(table, id))
        };
        Ok(if update.assignments.iter().any(|(id, _)| is_key(*id)) { LockStrength::Update } else { LockStrength::NoKeyUpdate })
    }

    async fn update_existing(
        &mut self,
        insert: &Insert,
        update: &ConflictUpdate,
        old: Option<Vec<Datum>>,
        excluded: &[Datum],
        known: &mut UniqueKeys,
        cx: &mut ExecContext<'_>,
    ) -> Result<Option<Vec<Datum>>> {
        let twice = || {
            SqlError::new(SqlState::CARDINALITY_VIOLATION, "ON CONFLICT DO UPDATE command cannot affect row a second time")
                .hint("Ensure that no rows proposed for insertion within the same command have duplicate constrained values.")
        };
        // A key without an existing row was put there by this very statement.
        let Some(old) = old else { return Err(twice()) };
        let key = self.writer.primary_key(&old)?;
        if self.touched.contains(&key) || cx.state.written.contains(&key) {
            return Err(twice());
        }
        let mut both = old.clone();
        both.extend_from_slice(excluded);
        if let Some(predicate) = &update.predicate
            && !matches!(subquery::eval_suspending(predicate, &both, cx).await?, Datum::Bool(true))
        {
            return Ok(None);
        }
        self.touched.insert(key);
        cx.state.written.record(&self.writer, &old)?;
        let table = table_of(&insert.table)?;
        let mut new = old.clone();
        let mut results = subquery::SubqueryResults::default();
        for (column, expr) in &update.assignments {
            let Some(ordinal) = table.columns.iter().position(|c| c.id == *column) else { continue };
            new[ordinal] = results.eval(expr, &both, cx).await?;
        }
        must_stay_in_partition(&insert.table, &insert.checks, &new, cx)?;
        check_constraints(&insert.table, &insert.checks, &mut new, cx)?;
        let before = self.writer.entries(&old, &insert.checks, cx)?;
        let after = self.writer.entries(&new, &insert.checks, cx)?;
        self.writer.learn(self.writer.keys_to_learn(&before, &after), known, cx).await?;
        self.writer.change(&before, &new, after, known, cx)?;
        self.touched.insert(self.writer.primary_key(&new)?);
        fk::note_update(&insert.table, &old, &new, cx)?;
        Ok(Some(new))
    }
}
