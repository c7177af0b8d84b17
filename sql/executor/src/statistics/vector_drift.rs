//! Tests on a sample whether the centroids of a vector index still fit its table, for example after the rows were embedded by another model.

use meridian_clock::Entropy;
use parking_lot::Mutex;

use super::gather::{Gatherer, spans};
use super::sample::{Completion, Reader};
use crate::catalog::descriptor::{IndexDescriptor, IndexState, RelationDescriptor};
use crate::catalog::terms::ordinal_of;
use crate::catalog::vector_index::Sample;
use crate::error::Result;
use crate::exec::scan::layout::IndexLayout;
use crate::functions::EvalContext;
use crate::plan::eval::{EvalCx, eval};
use crate::plan::expr::Expr;
use crate::plan::walk;
use crate::types::Datum;

/// Rows that are read of a large table.
const SAMPLE_ROWS: usize = 10_000;

impl Gatherer<'_> {
    /// Whether a vector index needs new centroids because its vectors have changed. `false` for other indexes, and for those that call a user's function.
    pub async fn has_drifted(&mut self, relation: &RelationDescriptor, index: &IndexDescriptor) -> Result<bool> {
        let (Some(table), Some(metric), IndexState::Public) = (relation.table(), index.metric(), index.state) else { return Ok(false) };
        let Some((codebook, (column, dimensions))) = index.searchable_codebook(table).zip(index.vector_column(table)) else {
            return Ok(false);
        };
        let (checks, ordinal) = (self.expressions.row_checks(relation)?, ordinal_of(table, column.id)?);
        let computed = checks.generated.iter().find(|(at, _)| *at == ordinal && column.index_expression);
        let key = computed.map_or(Expr::Column { ordinal, ty: column.ty }, |(_, key)| key.clone());
        let predicate = checks.predicates.iter().find(|(id, _)| *id == index.id).map(|(_, predicate)| predicate);
        if walk::any_suspends(predicate.into_iter().chain([&key])) {
            return Ok(false);
        }
        let (state, session, catalog) =
            (Mutex::new((Sample::new(table, index, dimensions), Entropy::seeded(0).rng())), &self.session, &*self.lookup);
        let add = |row: &mut [Datum]| {
            let (sample, rng) = &mut *state.lock();
            let mut cx = EvalCx::new(EvalContext { transaction_micros: 0, statement_micros: 0, session, rng, catalog }, &[], &[]);
            let is_indexed = predicate.is_none_or(|predicate| matches!(eval(predicate, row, &mut cx), Ok(Datum::Bool(true))));
            let value = if is_indexed { eval(&key, row, &mut cx).unwrap_or(Datum::Null) } else { Datum::Null };
            drop(cx);
            sample.add(metric.point(&value).as_deref(), rng);
            row.fill(Datum::Null);
            Ok(())
        };
        let columns: Vec<u32> = table.columns.iter().map(|column| column.id).collect();
        let entries = IndexLayout::new(table, &table.primary)?.reader(table, &columns)?;
        let mut reader = Reader { txn: &mut *self.txn, kv: self.kv.clone(), cancel: self.cancel.clone(), rng: &mut *self.rng, entries };
        reader.sample(&spans(relation, table)?, SAMPLE_ROWS, Completion { complete: &add, reads_values: true }).await?;
        state.into_inner().0.has_drifted_from(&codebook)
    }
}
