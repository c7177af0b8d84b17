//! UPDATE.

use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;

use super::changed_keys::ChangedKeys;
use super::checks::{check_views, has_view_checks};
use super::effects::{Change, Driver, RowRules};
use super::row_by_row::RowByRow;
use super::writer::TableWriter;
use crate::error::{Result, SqlError};
use crate::exec::batch::RowBatch;
use crate::exec::context::{ExecContext, table_of};
use crate::exec::eval::eval;
use crate::exec::large_values::Unused;
use crate::exec::relational::basic::mismatch;
use crate::exec::scan::ScanOperator;
use crate::exec::{Operator, fk, sequence, subquery, walk};
use crate::plan::expr::Expr;
use crate::plan::node::{Node, Plan, Update};
use crate::types::Datum;

/// State of an `Update`.
pub(crate) struct UpdateOperator {
    source: Box<dyn Operator>,
    by_row: RowByRow,
    assignments_suspend: bool,
    returning_suspends: bool,
    /// The source may give a row twice.
    may_repeat: bool,
    /// The rows updated so far if it may, and the primary keys that rows have moved to: the source reads with locks, and may come upon them there.
    changed: ChangedKeys,
    /// RETURNING must see the sequences as each row left them.
    row_by_row: bool,
    /// Source rows that wait for their turn then.
    waiting: VecDeque<RowBatch>,
    /// The rest of a batch whose new values were wide. It has passed `changed`.
    rest: Option<RowBatch>,
}

/// What follows from the statement alone.
pub(in crate::exec) struct Writing {
    writer: TableWriter,
    /// Places in the row of the columns that are set.
    pub(super) ordinals: Vec<usize>,
    pub(super) touched: Vec<bool>,
    /// Whether rows may get another primary key.
    pub(super) moves: bool,
    unused: Option<Arc<Unused>>,
}

impl Writing {
    pub fn new(update: &Update) -> Result<Self> {
        let columns = &table_of(&update.table)?.columns;
        let ordinal =
            |id: u32| columns.iter().position(|c| c.id == id).ok_or_else(|| SqlError::internal("UPDATE sets a column that is gone"));
        let ordinals = update.assignments.iter().map(|(id, _)| ordinal(*id)).collect::<Result<Vec<_>>>()?;
        let writer = TableWriter::new(&update.table)?;
        let touched = writer.touched(&ordinals, &update.checks)?;
        let changes =
            |id: u32| columns.iter().position(|c| c.id == id).is_some_and(|at| ordinals.contains(&at) || columns[at].generated.is_some());
        let moves = table_of(&update.table)?.primary.keys.iter().any(|key| changes(key.column));
        let unused = Unused::of_update(update, &ordinals, &touched);
        Ok(Writing { writer, ordinals, touched, moves, unused })
    }

    /// The large values that the statement need not load.
    pub fn unused(&self, cx: &ExecContext<'_>) -> Option<Arc<Unused>> {
        self.unused.clone().filter(|_| !self.writer.records_old_values(cx))
    }

    fn rules<'a>(&'a self, update: &'a Update) -> RowRules<'a> {
        RowRules { indexes: Some(&self.touched), ..RowRules::new(&self.writer, &update.checks, Driver::Batches) }
    }

    /// Updates the only row of a statement whose assignments have no subquery. Returns the row that RETURNING sees.
    pub(crate) async fn update_row(&self, update: &Update, source: Vec<Datum>, cx: &mut ExecContext<'_>) -> Result<Vec<Datum>> {
        let (width, mut written) = (self.writer.reader.width, source.clone());
        let (old, new) = (&source[..width], &mut written[..width]);
        {
            let mut cx = cx.eval();
            for (ordinal, (_, value)) in self.ordinals.iter().zip(&update.assignments) {
                new[*ordinal] = eval(value, &source, &mut cx)?;
            }
        }
        self.rules(update).write(&mut [Change::update(old, new)], cx).await?;
        cx.state.affected += 1;
        Ok(written)
    }
}

/// Whether a source may give one target row twice: only joins do.
pub(crate) fn may_repeat(source: &Plan) -> bool {
    walk::any_node(source, &mut |p| {
        matches!(
            p.node,
            Node::HashJoin { .. } | Node::MergeJoin { .. } | Node::LookupJoin { .. } | Node::NestedLoop { .. } | Node::Append { .. }
        )
    })
}

/// For each row of a batch, whether the statement has not written its target elsewhere. `None`: it has written no row elsewhere.
pub(super) fn not_yet_written(writer: &TableWriter, width: usize, batch: &RowBatch, cx: &ExecContext<'_>) -> Result<Option<Vec<bool>>> {
    if cx.state.written.is_empty() {
        return Ok(None);
    }
    batch.rows().map(|row| Ok(!cx.state.written.contains_row(writer, &row[..width])?)).collect::<Result<_>>().map(Some)
}

impl UpdateOperator {
    /// Over a source.
    pub fn new(source: Box<dyn Operator>, update: &Update) -> Self {
        UpdateOperator {
            source,
            by_row: RowByRow::default(),
            assignments_suspend: walk::any_suspends(update.assignments.iter().map(|(_, e)| e)),
            returning_suspends: walk::any_suspends(update.returning.iter().flatten()),
            may_repeat: may_repeat(&update.source),
            changed: ChangedKeys::default(),
            row_by_row: sequence::is_used_in(update.returning.as_deref()),
            waiting: VecDeque::new(),
            rest: None,
        }
    }

    async fn next_source(&mut self, update: &Update, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        while self.waiting.is_empty() {
            match self.source.next(&update.source, cx).await? {
                Some(batch) if self.row_by_row => {
                    self.waiting.extend(batch.rows().map(RowBatch::of_row));
                }
                whole => return Ok(whole),
            }
        }
        Ok(self.waiting.pop_front())
    }

    /// The next source rows to update, and the values of their assignments.
    async fn next_rows(&mut self, update: &Update, writing: &Writing, cx: &mut ExecContext<'_>) -> Result<Option<(RowBatch, RowBatch)>> {
        let (writer, is_rest) = (&writing.writer, self.rest.is_some());
        cx.state.written.large.unused = writing.unused(cx).filter(|_| cx.state.writes_once);
        let batch = if is_rest { Ok(self.rest.take()) } else { self.next_source(update, cx).await };
        cx.state.written.large.unused = None;
        let Some(mut batch) = batch? else { return Ok(None) };
        cx.cancel.go_on().await?;
        if !is_rest {
            self.changed.remove_changed(writer, &mut batch, self.may_repeat, cx).await?;
        }
        let exprs: Vec<&Expr> = update.assignments.iter().map(|(_, e)| e).collect();
        let mut values = subquery::project_until(&exprs, self.assignments_suspend, &batch, RowBatch::is_wide, cx).await?;
        self.rest = batch.split_off(values.len);
        // A subquery may have run a writing CTE since the rows were locked.
        if let Some(keep) = not_yet_written(writer, writer.reader.width, &batch, cx)? {
            batch.retain(&keep);
            values.retain(&keep);
        }
        Ok(Some((batch, values)))
    }
}

#[async_trait]
impl Operator for UpdateOperator {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        if cx.state.reentry.is_possible {
            return self.by_row.next(&mut *self.source, plan, cx).await;
        }
        let Node::Update(update) = &plan.node else { return Err(mismatch()) };
        let writing = update.derived.get(|| Writing::new(update))?;
        let Writing { writer, ordinals, moves, .. } = &*writing;
        let Some((batch, values)) = self.next_rows(update, &writing, cx).await? else { return Ok(None) };
        let width = writer.reader.width;
        // The new rows, with the other columns of the source.
        let mut returned = batch.clone();
        let mut changes = Vec::with_capacity(batch.len);
        for ((old, new), values) in batch.rows().zip(returned.datums.chunks_mut(batch.width)).zip(values.rows()) {
            ordinals.iter().zip(values).for_each(|(ordinal, value)| new[*ordinal] = value.clone());
            changes.push(Change::update(&old[..width], &mut new[..width]));
        }
        writing.rules(update).write(&mut changes, cx).await?;
        for (old, new) in batch.rows().zip(returned.rows()).filter(|_| *moves) {
            let key = writer.primary_key(&new[..width])?;
            if key != writer.primary_key(&old[..width])? {
                self.changed.insert(key);
            }
        }
        cx.state.affected += batch.len as u64;
        fk::check_many_early(cx).await?;
        if has_view_checks(&update.checks) {
            for at in 0..returned.len {
                check_views(&update.table, &update.checks, &returned.row(at)[..width], cx).await?;
            }
        }
        match &update.returning {
            None => Ok(Some(RowBatch::new(0))),
            Some(exprs) => {
                let exprs: Vec<&Expr> = exprs.iter().collect();
                subquery::project(&exprs, self.returning_suspends, &returned, cx).await.map(Some)
            }
        }
    }

    fn exhausted(&self) -> bool {
        !self.by_row.has_begun() && self.waiting.is_empty() && self.rest.is_none() && self.source.exhausted()
    }

    fn source_scan(&mut self) -> Option<&mut ScanOperator> {
        self.source.source_scan().filter(|_| self.waiting.is_empty() && self.rest.is_none())
    }
}
