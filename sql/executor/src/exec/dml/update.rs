//! UPDATE.

use std::sync::Arc;

use super::changed_keys::ChangedKeys;
use super::checks::check_written;
use super::effects::{Change, Driver, RowRules};
use super::operator::{BatchDriver, Source};
use super::writer::TableWriter;
use crate::catalog::terms::ordinal_of;
use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::context::{ExecContext, table_of};
use crate::exec::eval::eval;
use crate::exec::large_values::Unused;
use crate::exec::relational::basic::mismatch;
use crate::exec::{subquery, walk};
use crate::plan::expr::Expr;
use crate::plan::node::{Node, Plan, Update};
use crate::types::Datum;

/// State of an `Update`.
pub(crate) struct UpdateDriver {
    assignments_suspend: bool,
    /// The source may give a row twice.
    may_repeat: bool,
    /// The rows updated so far if it may, and the primary keys that rows have moved to: the source reads with locks, and may come upon them there.
    changed: ChangedKeys,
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
        let table = table_of(&update.table)?;
        let ordinals = update.assignments.iter().map(|(id, _)| ordinal_of(table, *id)).collect::<Result<Vec<_>>>()?;
        let writer = TableWriter::new(&update.table)?;
        let touched = writer.touched(&ordinals, &update.checks)?;
        let changes = |at: usize| ordinals.contains(&at) || table.columns[at].generated.is_some();
        let moves = table.primary.keys.iter().any(|key| ordinal_of(table, key.column).is_ok_and(changes));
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
pub(super) fn not_yet_written(writer: &TableWriter, batch: &RowBatch, cx: &ExecContext<'_>) -> Result<Option<Vec<bool>>> {
    if cx.state.written.is_empty() {
        return Ok(None);
    }
    batch.rows().map(|row| Ok(!cx.state.written.contains_row(writer, &row[..writer.reader.width])?)).collect::<Result<_>>().map(Some)
}

impl UpdateDriver {
    pub fn new(update: &Update) -> Self {
        let assignments_suspend = walk::any_suspends(update.assignments.iter().map(|(_, e)| e));
        UpdateDriver { assignments_suspend, may_repeat: may_repeat(&update.source), changed: ChangedKeys::default(), rest: None }
    }

    /// The next source rows to update, and the values of their assignments.
    async fn next_rows(
        &mut self,
        source: &mut Source,
        update: &Update,
        writing: &Writing,
        cx: &mut ExecContext<'_>,
    ) -> Result<Option<(RowBatch, RowBatch)>> {
        let (writer, is_rest) = (&writing.writer, self.rest.is_some());
        cx.state.written.large.unused = writing.unused(cx).filter(|_| cx.state.writes_once);
        let batch = if is_rest { Ok(self.rest.take()) } else { source.next(&update.source, cx).await };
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
        if let Some(keep) = not_yet_written(writer, &batch, cx)? {
            batch.retain(&keep);
            values.retain(&keep);
        }
        Ok(Some((batch, values)))
    }
}

impl BatchDriver for UpdateDriver {
    async fn write_next(&mut self, source: &mut Source, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let Node::Update(update) = &plan.node else { return Err(mismatch()) };
        let writing = update.derived.get(|| Writing::new(update))?;
        let Writing { writer, ordinals, moves, .. } = &*writing;
        let Some((batch, values)) = self.next_rows(source, update, &writing, cx).await? else { return Ok(None) };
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
        check_written(&update.table, &update.checks, &returned, cx).await.map(|()| Some(returned))
    }

    fn holds_rows(&self) -> bool {
        self.rest.is_some()
    }
}
