//! Evaluates the row filter of a published table.

use std::sync::Arc;

use meridian_sql_catalog::row_filter;

use super::super::pgoutput::Lsn;
use crate::catalog::descriptor::{Oid, TableDescriptor};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError};
use crate::exec::scan::layout::{EntryReader, IndexLayout};
use crate::functions::{CatalogLookup, EvalContext};
use crate::plan::PlanContext;
use crate::plan::bind::table_expressions::bind_predicate;
use crate::plan::eval::{EvalCx, eval};
use crate::plan::expr::Expr;
use crate::system_catalog::Lookup;
use crate::types::Datum;
use crate::value::neutral_session;

pub(super) struct RowFilter {
    condition: Expr,
    /// The ids of the columns that the condition reads.
    pub columns: Vec<u32>,
    /// Their positions in the table, ascending.
    ordinals: Vec<usize>,
    reader: EntryReader,
}

impl RowFilter {
    pub fn bind(catalog: &CatalogSnapshot, database: Oid, table: &TableDescriptor, stored: &str) -> Result<Self> {
        let (session, system) = (neutral_session(), crate::catalog::system::find);
        let lookup = Lookup::new(Arc::new(catalog.clone()), database).for_session(session);
        let cx = PlanContext { catalog, database, session, lookup: Some(&lookup), now: None, system, role: None, values: &[] };
        let condition = bind_predicate(&cx, table, &row_filter::with_names(stored, &table.columns)?)?;
        let used = row_filter::column_ids(stored)?;
        let all = table.columns.iter().map(|column| column.id).enumerate();
        let (ordinals, columns): (Vec<usize>, Vec<u32>) = all.filter(|(_, id)| used.contains(id)).unzip();
        let reader = IndexLayout::new(table, &table.primary)?.reader(table, &columns)?;
        Ok(RowFilter { condition, columns, ordinals, reader })
    }

    /// `stored` must have the large values of [`Self::columns`] inline.
    pub fn matches(&self, key: &[u8], stored: &[u8], catalog: &dyn CatalogLookup) -> Result<bool> {
        let mut values = Vec::with_capacity(self.columns.len());
        self.reader.read(key, stored, &mut values)?;
        let mut row = Vec::new();
        for (ordinal, value) in self.ordinals.iter().zip(values) {
            row.resize(*ordinal, Datum::Null);
            row.push(value);
        }
        self.matches_row(&row, catalog)
    }

    /// `row` has the columns of the table's descriptor.
    pub(crate) fn matches_row(&self, row: &[Datum], catalog: &dyn CatalogLookup) -> Result<bool> {
        // The condition is immutable, so it uses neither time nor randomness.
        let mut rng = meridian_clock::Entropy::seeded(0).rng();
        let functions = EvalContext { transaction_micros: 0, statement_micros: 0, session: neutral_session(), rng: &mut rng, catalog };
        Ok(matches!(eval(&self.condition, row, &mut EvalCx::new(functions, &[], &[]))?, Datum::Bool(true)))
    }
}

/// Tells the operator how to get past the transaction in which the filter of a table has failed.
pub(super) fn explain_failure(mut error: SqlError, table: &str, (commit, end): (Lsn, Lsn)) -> SqlError {
    error.fields().context = Some(format!("row filter of table \"{table}\", in the transaction that ends at {end}"));
    error.hint(format!("To skip that transaction, first consume the changes up to {commit}. Then advance the slot to its end."))
}
