//! INSERT, UPDATE, DELETE and MERGE of a re-entrant statement ([`super::reentry`]).
//!
//! Each source row is written, and its RETURNING list computed, before the next one is looked at. The source itself is read in one of two ways:
//!
//! | the source | is read |
//! |---|---|
//! | calls a volatile function, or draws from a sequence that a trigger or RETURNING may look at | one row at a time |
//! | otherwise, if it locks rows | completely before the first row is written (Q2) |

use std::sync::{Arc, OnceLock};

use futures::future::BoxFuture;
use smallvec::SmallVec;

use super::changed_keys::ChangedKeys;
use super::conflict::{Met, Upsert, affected_twice};
use super::effects::{Driver, RowRules};
use super::insert::{append_replaced, full_rows, source_ordinals};
use super::operator::Parts;
use super::reentry::{calls_volatile, must_be_unchanged, target_of};
use super::row_writer::{RowWriter, is_view};
use super::writer::TableWriter;
use super::written_rows::written_later;
use super::{delete, merge};
use crate::catalog::trigger::TriggerEvent;
use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::context::{ExecContext, node_id, table_of};
use crate::exec::large_values::Unused;
use crate::exec::relational::basic::mismatch;
use crate::exec::spill::RowStore;
use crate::exec::{Operator, sequence, subquery, walk};
use crate::plan::expr::Expr;
use crate::plan::node::{Insert, Merge, MergeAction, Node, OnConflict, Plan, RowChecks};
use crate::plan::update_lock::UpdatedBy;
use crate::types::Datum;

/// The state of a writing operator in a re-entrant statement.
pub(super) struct Running {
    writer: RowWriter,
    events: SmallVec<[TriggerEvent; 3]>,
    /// The rows of the source, if it was read completely.
    drained: Option<RowStore>,
    /// Rows that are asked of the source at a time.
    wanted: u64,
    /// What DELETE finds index entries with.
    index_expressions: Arc<RowChecks>,
    /// The columns whose large values the source does not load.
    unused: Option<Arc<Unused>>,
    /// The rest of a batch for which RETURNING was wide.
    rest: Option<RowBatch>,
    is_done: bool,
}

/// What all executions of a plan share.
struct Prepared {
    writer: Arc<TableWriter>,
    /// From the triggers of the first execution. [`RowWriter`] loads what the present ones need beyond it.
    unused: OnceLock<Option<Arc<Unused>>>,
}

/// The ids of the columns that a node sets in rows that exist.
fn assigned_columns(plan: &Plan) -> Vec<u32> {
    let ids = |assignments: &[(u32, Expr)]| assignments.iter().map(|(id, _)| *id).collect::<Vec<_>>();
    match &plan.node {
        Node::Insert(insert) => insert.conflict.iter().flat_map(|on| &on.update).flat_map(|update| ids(&update.assignments)).collect(),
        Node::Update(update) => ids(&update.assignments),
        Node::Merge(merge) => {
            let of_action = |action: &MergeAction| if let MergeAction::Update(values) = action { ids(values) } else { Vec::new() };
            merge.clauses.iter().flat_map(|clause| of_action(&clause.action)).collect()
        }
        _ => Vec::new(),
    }
}

fn uses_sequences(source: &Plan) -> bool {
    walk::any_node(source, &mut |node| {
        let mut found = false;
        walk::for_each_expr(node, &mut |expr| found |= sequence::is_used_in([expr]));
        found
    })
}

fn locks_rows(source: &Plan) -> bool {
    walk::any_node(source, &mut |plan| match &plan.node {
        Node::LockRows { .. } => true,
        Node::Scan(scan) => scan.lock.is_some(),
        _ => false,
    })
}

/// The input of the `LockRows` that locks the target of UPDATE or DELETE.
fn target_lock(source: &Plan) -> Option<usize> {
    match &source.node {
        Node::LockRows { input, .. } => Some(node_id(input)),
        Node::Project { input, .. } | Node::Filter { input, .. } => target_lock(input),
        _ => None,
    }
}

impl Running {
    /// [`Operator::next`] of the node `plan`. The first call fills `slot`.
    pub fn next_of<'a>(
        slot: &'a mut Option<Box<Self>>,
        source: &'a mut dyn Operator,
        plan: &'a Plan,
        cx: &'a mut ExecContext<'_>,
    ) -> BoxFuture<'a, Result<Option<RowBatch>>> {
        Box::pin(async move {
            let running = match slot {
                Some(running) => running,
                none => none.insert(Box::new(Running::start(source, plan, cx).await?)),
            };
            running.next(source, plan, cx).await
        })
    }

    async fn start(source: &mut dyn Operator, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Self> {
        let (parts, (relation, events)) = (Parts::of(plan)?, target_of(plan).ok_or_else(mismatch)?);
        let prepare = || Ok(Prepared { writer: Arc::new(TableWriter::new(relation)?), unused: OnceLock::new() });
        let prepared = if is_view(relation) { None } else { Some(parts.derived.get(prepare)?) };
        let writer = RowWriter::new(relation, prepared.as_ref().map(|prepared| prepared.writer.clone()), &assigned_columns(plan), cx)?;
        let unused = prepared.filter(|_| cx.state.writes_once).and_then(|prepared| {
            let is_ignored = |column: &str| events.iter().all(|event| writer.triggers.ignore(column, None, *event, cx));
            prepared.unused.get_or_init(|| Unused::of_row_writer(plan, is_ignored)).clone()
        });
        for event in &events {
            writer.triggers.before_statement(*event, cx).await?;
        }
        let sees_sequences = cx.state.reentry.calls_volatile
            || is_view(relation)
            || events.iter().any(|event| relation.triggers.may_change_rows(*event))
            || sequence::is_used_in(parts.returning.iter().copied());
        let interleaves =
            calls_volatile(parts.source) || cx.state.setting_order.is_interleaved || (sees_sequences && uses_sequences(parts.source));
        let index_expressions =
            if matches!(plan.node, Node::Delete(_)) { delete::index_expressions(relation, cx)? } else { Arc::default() };
        let wanted = if interleaves { 1 } else { u64::MAX };
        let mut running = Running { writer, events, drained: None, wanted, index_expressions, unused, rest: None, is_done: false };
        if !interleaves && locks_rows(parts.source) {
            cx.state.reentry.is_draining = cx.state.writes_once;
            let drained = running.drain(source, plan, cx).await;
            cx.state.reentry.is_draining = false;
            running.drained = Some(drained?);
        }
        Ok(running)
    }

    async fn drain(&mut self, source: &mut dyn Operator, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<RowStore> {
        let mut rows = RowStore::new(Parts::of(plan)?.source.columns.len(), &cx.memory, &cx.spill);
        while let Some(batch) = self.pull(source, plan, cx).await? {
            cx.cancel.go_on().await?;
            rows.push(batch)?;
        }
        rows.rewind().map(|()| rows)
    }

    async fn pull(&mut self, source: &mut dyn Operator, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        if let Some(rows) = &mut self.drained {
            return rows.take_next();
        }
        let input = Parts::of(plan)?.source;
        let changes = matches!(plan.node, Node::Update(_) | Node::Delete(_)) && self.writer.table.is_some();
        let target = target_lock(input).filter(|_| changes).zip(self.events.first().copied());
        let around = (std::mem::replace(&mut cx.pace.wanted, self.wanted), std::mem::replace(&mut cx.state.reentry.target, target));
        cx.state.written.large.unused = self.unused.clone();
        let batch = source.next(input, cx).await;
        cx.state.written.large.unused = None;
        (cx.pace.wanted, cx.state.reentry.target) = around;
        batch
    }

    /// The next rows for [`Self::write`].
    async fn next_rows(&mut self, source: &mut dyn Operator, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        if self.rest.is_some() {
            return Ok(self.rest.take());
        }
        let Some(batch) = self.pull(source, plan, cx).await? else { return Ok(None) };
        if matches!(plan.node, Node::Update(_) | Node::Delete(_)) {
            self.writer.lock_companions_ahead(batch.rows().collect(), cx).await?;
        }
        let Node::Insert(insert) = &plan.node else { return Ok(Some(batch)) };
        let rows = full_rows(insert, &source_ordinals(insert)?, &batch)?;
        if insert.conflict.is_none() {
            self.writer.lock_ahead(&rows.rows().collect::<Vec<_>>(), cx).await?;
        }
        Ok(Some(rows))
    }

    async fn next(&mut self, source: &mut dyn Operator, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        if self.is_done {
            return Ok(None);
        }
        let Some(mut batch) = self.next_rows(source, plan, cx).await? else {
            self.is_done = true;
            for event in self.events.iter().rev() {
                self.writer.triggers.after_statement(*event, cx).await?;
            }
            return Ok(None);
        };
        let returning = Parts::of(plan)?.returning;
        let suspends = walk::any_suspends(returning.iter().copied());
        let mut returned = RowBatch::new(returning.len());
        for at in 0..batch.len {
            if returned.is_wide() {
                self.rest = batch.split_off(at);
                break;
            }
            cx.cancel.go_on().await?;
            let Some(row) = self.write(plan, batch.row(at), cx).await? else { continue };
            cx.state.affected += 1;
            if !returning.is_empty() {
                returned.push_owned(subquery::project(&returning, suspends, &RowBatch::of_row(&row), cx).await?.datums);
            }
        }
        Ok(Some(returned))
    }

    /// Does what the node says with one source row. Returns the row that RETURNING sees, unless no row was changed.
    async fn write(&mut self, plan: &Plan, source: &[Datum], cx: &mut ExecContext<'_>) -> Result<Option<Vec<Datum>>> {
        let relation = self.writer.relation.clone();
        let (table, mut row) = (table_of(&relation)?, source.to_vec());
        let width = table.columns.len();
        let is_changed = match &plan.node {
            Node::Insert(insert) => match &insert.conflict {
                Some(conflict) => Box::pin(self.upsert(insert, conflict, &mut row, cx)).await?,
                None => self.writer.insert(&mut row, &insert.checks, cx).await?,
            },
            Node::Merge(merge) => return Box::pin(self.merge(merge, source, cx)).await,
            _ if self.is_written(&source[..width], cx)? => false,
            Node::Update(update) => {
                merge::fill(table, &update.assignments, source, &mut row, cx).await?;
                // A subquery may have run a writing CTE.
                !self.is_written(&source[..width], cx)?
                    && self.writer.update(&source[..width], &mut row[..width], UpdatedBy::Update, &update.checks, cx).await?
            }
            _ => self.writer.delete(&source[..width], &self.index_expressions, cx).await?,
        };
        Ok(is_changed.then_some(row))
    }

    /// Whether the statement itself has changed the row already.
    fn is_written(&self, row: &[Datum], cx: &ExecContext<'_>) -> Result<bool> {
        self.writer.table.as_ref().map_or(Ok(false), |table| cx.state.written.contains_row(table, row))
    }

    /// INSERT … ON CONFLICT. Leaves the row that was inserted or updated in `row`.
    async fn upsert(&mut self, insert: &Insert, conflict: &OnConflict, row: &mut Vec<Datum>, cx: &mut ExecContext<'_>) -> Result<bool> {
        let Some(table) = self.writer.table.clone() else { return self.writer.insert(row, &insert.checks, cx).await };
        if !self.writer.propose(row, &insert.checks, cx).await? {
            return Ok(false);
        }
        let upsert = Upsert { rules: RowRules::new(&table, &insert.checks, Driver::RowByRow), insert, conflict };
        let mut locked = upsert.lock(std::slice::from_mut(row), true, cx).await?;
        let entries = locked.entries.pop().unwrap_or_default();
        let (update, old) = match upsert.met(row, &entries, &mut locked, cx).await? {
            Met::Nothing => {
                upsert.insert(row, entries, &mut locked, cx).await?;
                self.writer.inserted(row, &insert.checks, cx).await?;
                append_replaced(insert, row, None);
                return Ok(true);
            }
            Met::Skip => return Ok(false),
            Met::Update(update, old) => (update, old),
        };
        if cx.state.routine_calls > 0 && !written_later(vec![table.primary_key(&old)?], cx).await?.is_empty() {
            return Err(affected_twice());
        }
        let Some(new) = upsert.updated(update, &old, row, cx).await? else { return Ok(false) };
        *row = new;
        let is_updated = self.writer.update(&old, row, UpdatedBy::Conflict, &insert.checks, cx).await?;
        append_replaced(insert, row, Some(old));
        Ok(is_updated)
    }

    async fn merge(&mut self, merge: &Merge, source: &[Datum], cx: &mut ExecContext<'_>) -> Result<Option<Vec<Datum>>> {
        let (writer, table) = (self.writer.table.clone(), table_of(&merge.table)?);
        let chosen = match &writer {
            Some(writer) => merge::choose(merge, writer, &RowBatch::of_row(source), &mut ChangedKeys::default(), cx).await?.pop().flatten(),
            None => merge::action_for(merge, None, source, cx).await?,
        };
        let Some(action) = chosen else { return Ok(None) };
        let Some(mut row) = merge::row_of(merge, action, source, cx).await? else { return Ok(None) };
        let old = &source[..table.columns.len()];
        let is_changed = match action {
            MergeAction::Delete => self.writer.delete(old, &merge.checks, cx).await?,
            MergeAction::Update(_) => {
                if let Some(writer) = writer.filter(|_| !merge.table.triggers.may_change_rows(TriggerEvent::Update)) {
                    must_be_unchanged(&writer, old, "updated or deleted", cx).await?;
                }
                self.writer.update(old, &mut row, UpdatedBy::Merge, &merge.checks, cx).await?
            }
            _ => self.writer.insert(&mut row, &merge.checks, cx).await?,
        };
        Ok(is_changed.then(|| merge::returned_row(row, action, source)))
    }
}
