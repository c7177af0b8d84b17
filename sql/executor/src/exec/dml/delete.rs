//! DELETE.

use std::sync::Arc;

use smallvec::SmallVec;

use super::changed_keys::ChangedKeys;
use super::effects::{Change, Driver, RowRules};
use super::operator::{BatchDriver, Source};
use super::update::{may_repeat, not_yet_written};
use super::writer::TableWriter;
use crate::catalog::descriptor::RelationDescriptor;
use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::context::{ExecContext, table_of};
use crate::exec::large_values::Unused;
use crate::exec::relational::basic::mismatch;
use crate::plan::node::{Delete, Node, Plan, RowChecks};
use crate::types::Datum;

/// State of a `Delete`.
pub(crate) struct DeleteDriver {
    /// The rows deleted so far, where the source may give one twice.
    deleted: Option<ChangedKeys>,
}

impl DeleteDriver {
    pub fn new(delete: &Delete) -> Self {
        DeleteDriver { deleted: may_repeat(&delete.source).then(ChangedKeys::default) }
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

impl BatchDriver for DeleteDriver {
    async fn write_next(&mut self, source: &mut Source, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let Node::Delete(delete) = &plan.node else { return Err(mismatch()) };
        let (writer, unused) = &*delete.derived.get(|| Ok((TableWriter::new(&delete.table)?, Unused::of_delete(delete))))?;
        cx.state.written.large.unused = unused.clone().filter(|_| cx.state.writes_once && !writer.needs_deleted_values(cx));
        let batch = source.operator.next(&delete.source, cx).await;
        cx.state.written.large.unused = None;
        let Some(mut batch) = batch? else { return Ok(None) };
        cx.cancel.go_on().await?;
        if let Some(deleted) = &mut self.deleted {
            deleted.remove_changed(writer, &mut batch, true, cx).await?;
        }
        if let Some(keep) = not_yet_written(writer, &batch, cx)? {
            batch.retain(&keep);
        }
        delete_rows(delete, writer, &batch.rows().collect::<Vec<_>>(), cx).await?;
        Ok(Some(batch))
    }

    fn holds_rows(&self) -> bool {
        false
    }
}
