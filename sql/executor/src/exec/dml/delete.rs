//! DELETE.

use std::sync::Arc;

use async_trait::async_trait;
use smallvec::SmallVec;

use super::changed_keys::ChangedKeys;
use super::effects::{Change, Driver, RowRules};
use super::row_by_row::RowByRow;
use super::update::{may_repeat, not_yet_written};
use super::writer::TableWriter;
use crate::catalog::descriptor::RelationDescriptor;
use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::context::{ExecContext, table_of};
use crate::exec::large_values::Unused;
use crate::exec::relational::basic::mismatch;
use crate::exec::scan::ScanOperator;
use crate::exec::{Operator, subquery, walk};
use crate::plan::expr::Expr;
use crate::plan::node::{Delete, Node, Plan, RowChecks};
use crate::types::Datum;

/// State of a `Delete`.
pub(crate) struct DeleteOperator {
    source: Box<dyn Operator>,
    by_row: RowByRow,
    returning_suspends: bool,
    /// The rows deleted so far, where the source may give one twice.
    deleted: Option<ChangedKeys>,
}

impl DeleteOperator {
    /// Over a source.
    pub fn new(source: Box<dyn Operator>, delete: &Delete) -> Self {
        DeleteOperator {
            source,
            by_row: RowByRow::default(),
            returning_suspends: walk::any_suspends(delete.returning.iter().flatten()),
            deleted: may_repeat(&delete.source).then(ChangedKeys::default),
        }
    }
}

/// What it takes to find the index entries of a row. Under the key of a row that a partial unique index leaves out may stand another row, so predicates
/// matter too.
pub(super) fn index_expressions(relation: &RelationDescriptor, cx: &ExecContext<'_>) -> Result<Arc<RowChecks>> {
    let table = table_of(relation)?;
    let is_needed = table.indexes.iter().any(|i| i.predicate.is_some()) || table.columns.iter().any(|c| c.index_expression);
    if is_needed { cx.expressions.row_checks(relation) } else { Ok(Arc::default()) }
}

/// Deletes the locked rows with which these rows of the source begin.
pub(in crate::exec) async fn delete_rows(
    delete: &Delete,
    writer: &TableWriter,
    sources: &[&[Datum]],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let checks = index_expressions(&delete.table, cx)?;
    let mut changes: SmallVec<[Change<'_>; 1]> = sources.iter().map(|row| Change::delete(&row[..writer.reader.width])).collect();
    RowRules::new(writer, &checks, Driver::Batches).write(&mut changes, cx).await?;
    cx.state.affected += sources.len() as u64;
    Ok(())
}

#[async_trait]
impl Operator for DeleteOperator {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        if cx.state.reentry.is_possible {
            return self.by_row.next(&mut *self.source, plan, cx).await;
        }
        let Node::Delete(delete) = &plan.node else { return Err(mismatch()) };
        let (writer, unused) = &*delete.derived.get(|| Ok((TableWriter::new(&delete.table)?, Unused::of_delete(delete))))?;
        cx.state.written.large.unused = unused.clone().filter(|_| cx.state.writes_once && !writer.needs_deleted_values(cx));
        let batch = self.source.next(&delete.source, cx).await;
        cx.state.written.large.unused = None;
        let Some(mut batch) = batch? else { return Ok(None) };
        cx.cancel.go_on().await?;
        let width = table_of(&delete.table)?.columns.len();
        if let Some(deleted) = &mut self.deleted {
            deleted.remove_changed(writer, &mut batch, true, cx).await?;
        }
        if let Some(keep) = not_yet_written(writer, width, &batch, cx)? {
            batch.retain(&keep);
        }
        delete_rows(delete, writer, &batch.rows().collect::<Vec<_>>(), cx).await?;
        match &delete.returning {
            None => Ok(Some(RowBatch::new(0))),
            Some(exprs) => {
                let exprs: Vec<&Expr> = exprs.iter().collect();
                subquery::project(&exprs, self.returning_suspends, &batch, cx).await.map(Some)
            }
        }
    }

    fn exhausted(&self) -> bool {
        !self.by_row.has_begun() && self.source.exhausted()
    }

    fn source_scan(&mut self) -> Option<&mut ScanOperator> {
        self.source.source_scan()
    }
}
