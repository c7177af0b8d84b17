//! Trains the codebook of a vector index on a sample of its table.

use std::sync::Arc;

use super::{Filling, rows_of};
use crate::catalog::descriptor::RelationDescriptor;
use crate::catalog::terms::ordinal_of;
use crate::catalog::vector_index::{Codebook, Sample};
use crate::error::{Result, SqlError};
use crate::exec::context::ExecContext;
use crate::exec::scan::ScanOperator;
use crate::exec::{Operator, cancel};
use crate::plan::node::{Node, RowChecks};
use crate::types::Datum;

/// The codebook for the rows that the transaction sees. `None`: the table is empty, or the index is not over vectors.
///
/// # Errors
/// Those of reading the table and of computing the index's expression.
pub async fn train_codebook(
    relation: &Arc<RelationDescriptor>,
    index: u32,
    checks: &RowChecks,
    cx: &mut ExecContext<'_>,
) -> Result<Option<Codebook>> {
    let filling = Filling::new(relation, index)?;
    let (table, index) = (filling.table, filling.index);
    let (Some(metric), Some((column, dimensions))) = (index.metric(), index.vector_column(table)) else { return Ok(None) };
    let is_computed = column.index_expression || index.predicate.is_some();
    let columns = if is_computed { table.columns.iter().map(|column| column.id).collect() } else { vec![column.id] };
    let plan = rows_of(relation, columns)?;
    let Node::Scan(scan) = &plan.node else { return Err(SqlError::internal("no scan")) };
    let (mut operator, ordinal, rules) = (ScanOperator::new(scan), ordinal_of(table, column.id)?, filling.rules(checks));
    let (mut sample, mut memory) = (Sample::new(table, index, dimensions), cx.memory.reservation());
    while let Some(batch) = operator.next(&plan, cx).await? {
        for row in batch.rows() {
            let value = match is_computed {
                true => Some(rules.indexed(row, cx).await?)
                    .filter(|row| row.is_in(filling.at))
                    .map_or(Datum::Null, |row| row.values[ordinal].clone()),
                false => row[0].clone(),
            };
            // The sample has a limit of its own.
            memory.grow(sample.add(metric.point(&value).as_deref(), cx.rng));
        }
    }
    if sample.rows() == 0 { Ok(None) } else { cancel::apart(move || sample.train())?.map(Some) }
}
