//! Checks the keys, order and nullability that the optimizer has derived for a node against the rows that the node yields.
//!
//! Only plans of debug builds carry [`Guarantees`]. A violation is an internal error: a rewrite may have relied on the property.

use std::sync::Arc;

use async_trait::async_trait;
use rustc_hash::FxHashSet;

use super::sort::compare_keys;
use crate::error::{Result, SqlError};
use crate::exec::batch::RowBatch;
use crate::exec::columns::Batch;
use crate::exec::context::ExecContext;
use crate::exec::scan::ScanOperator;
use crate::exec::{Operator, value};
use crate::plan::expr::Expr;
use crate::plan::node::{Guarantees, Plan, SortKey};
use crate::types::Datum;

/// Rows that are checked in one run of a node. This bounds the time and memory of the check.
const CHECKED_ROWS_MAX: usize = 4096;
/// Bytes of keys that are remembered in one run of a node.
const KEY_BYTES_MAX: usize = 256 << 10;

/// An operator whose rows are checked.
pub(crate) struct Checked {
    inner: Box<dyn Operator>,
    seen: Seen,
}

/// What is remembered of the rows so far.
#[derive(Default)]
struct Seen {
    rows: usize,
    /// The number of a key, and a row's values in it.
    keys: FxHashSet<(usize, Vec<Datum>)>,
    key_bytes: usize,
    /// The sort key of the last row.
    last: Option<Vec<Datum>>,
}

impl Seen {
    /// Checks the next rows. `datum` gives the value at a row and a column.
    fn check(&mut self, plan: &Plan, rows: usize, datum: &dyn Fn(usize, usize) -> Datum) -> Result<()> {
        let Some(guarantees) = &plan.guarantees else { return Ok(()) };
        for row in 0..rows.min(CHECKED_ROWS_MAX - self.rows) {
            self.rows += 1;
            if let Some(violated) = self.violation(guarantees, &|column| datum(row, column)) {
                let names: Vec<&str> = plan.columns.iter().map(|column| column.name.as_str()).collect();
                let message = format!("a row violates {violated} that the optimizer has derived");
                return Err(SqlError::internal(message).detail(format!("Columns {names:?} have {guarantees:?}.")));
            }
        }
        Ok(())
    }

    fn violation(&mut self, guarantees: &Guarantees, datum: &dyn Fn(usize) -> Datum) -> Option<&'static str> {
        if guarantees.not_null.iter().any(|column| datum(*column).is_null()) {
            return Some("a NOT NULL property");
        }
        for (number, key) in guarantees.keys.iter().enumerate() {
            let values: Vec<Datum> = key.iter().map(|column| datum(*column)).collect();
            if self.key_bytes > KEY_BYTES_MAX || values.iter().any(Datum::is_null) {
                continue;
            }
            self.key_bytes += value::row_size(&values);
            if !self.keys.insert((number, values)) {
                return Some("a key");
            }
        }
        let sorted_by = |key: &SortKey| if let Expr::Column { ordinal, .. } = key.expr { datum(ordinal) } else { Datum::Null };
        let values: Vec<Datum> = guarantees.order.iter().map(sorted_by).collect();
        let is_in_order = self.last.as_ref().is_none_or(|last| compare_keys(&guarantees.order, last, &values).is_le());
        self.last = Some(values);
        (!is_in_order).then_some("an order")
    }
}

impl Checked {
    /// Around an operator.
    pub fn new(inner: Box<dyn Operator>) -> Self {
        Checked { inner, seen: Seen::default() }
    }

    fn check_rows(&mut self, plan: &Plan, rows: &RowBatch) -> Result<()> {
        self.seen.check(plan, rows.len, &|row, column| rows.row(row)[column].clone())
    }
}

#[async_trait]
impl Operator for Checked {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let batch = self.inner.next(plan, cx).await?;
        if let Some(rows) = &batch {
            self.check_rows(plan, rows)?;
        }
        Ok(batch)
    }

    async fn next_batch(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        let batch = self.inner.next_batch(plan, cx).await?;
        match &batch {
            Some(Batch::Rows(rows)) => self.check_rows(plan, rows)?,
            Some(Batch::Columns(columns)) => self.seen.check(plan, columns.len, &|row, column| columns.slots[column].datum(row))?,
            None => {}
        }
        Ok(batch)
    }

    fn source_scan(&mut self) -> Option<&mut ScanOperator> {
        self.inner.source_scan()
    }

    fn exhausted(&self) -> bool {
        self.inner.exhausted()
    }

    fn narrow(&mut self, plan: &Plan, column: usize, values: &Arc<[Datum]>) {
        self.inner.narrow(plan, column, values);
    }

    fn begin_again(&mut self, plan: &Plan) -> bool {
        self.seen = Seen::default();
        self.inner.begin_again(plan)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::DataType;

    fn first_violation(guarantees: &Guarantees, values: &[Option<i32>]) -> Option<&'static str> {
        let mut seen = Seen::default();
        values.iter().find_map(|value| seen.violation(guarantees, &|_| value.map_or(Datum::Null, Datum::Int4)))
    }

    #[test]
    fn each_property_is_checked() {
        let none = || Guarantees { keys: vec![], not_null: vec![], order: vec![] };
        let key = Guarantees { keys: vec![vec![0]], ..none() };
        assert_eq!(first_violation(&key, &[Some(1), None, None, Some(2)]), None);
        assert_eq!(first_violation(&key, &[Some(1), Some(2), Some(1)]), Some("a key"));
        assert_eq!(first_violation(&Guarantees { not_null: vec![0], ..none() }, &[Some(1), None]), Some("a NOT NULL property"));
        let descending = SortKey { expr: Expr::Column { ordinal: 0, ty: DataType::INT4 }, descending: true, nulls_first: true };
        let order = Guarantees { order: vec![descending], ..none() };
        assert_eq!(first_violation(&order, &[None, Some(2), Some(2), Some(1)]), None);
        assert_eq!(first_violation(&order, &[Some(2), Some(1), None]), Some("an order"));
    }
}
