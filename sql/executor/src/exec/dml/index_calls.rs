//! Index keys and predicates that call functions of users.
//!
//! The session runs such a function, so its value is awaited. Tables without one keep the synchronous methods of [`TableWriter`].

use std::borrow::Cow;

use super::writer::{Entry, TableWriter};
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::routine::pinned_in;
use crate::error::Result;
use crate::exec::context::{ExecContext, table_of};
use crate::exec::eval::eval_bool;
use crate::exec::subquery::eval_suspending;
use crate::exec::walk::suspends;
use crate::plan::expr::Expr;
use crate::plan::node::RowChecks;
use crate::types::Datum;

/// Whether a computed column or an index predicate calls a function that the session runs.
pub(crate) fn computes_with_calls(checks: &RowChecks) -> bool {
    checks.generated.iter().any(|(_, expr)| suspends(expr)) || checks.predicates.iter().any(|(_, expr)| suspends(expr))
}

/// Whether the definition of an index names a function of a user, inlined or not.
pub(super) fn indexes_name_routines(relation: &RelationDescriptor) -> bool {
    let Some(table) = relation.table() else { return false };
    let keys = table.columns.iter().filter(|column| column.index_expression).filter_map(|column| column.generated.as_ref());
    keys.chain(table.indexes.iter().filter_map(|index| index.predicate.as_ref())).any(|text| pinned_in(text).next().is_some())
}

/// The value of an expression whose functions run as `role`, if there is one. Builds and verification act as the table's owner.
pub(crate) async fn value_as(role: Option<Oid>, expr: &Expr, row: &[Datum], cx: &mut ExecContext<'_>) -> Result<Datum> {
    let outside = cx.state.routine_role;
    cx.state.routine_role = role.or(outside);
    let value = Box::pin(eval_suspending(expr, row, cx)).await;
    cx.state.routine_role = outside;
    value
}

/// The role for the functions of indexes and generated columns. A schema change that copies rows runs them as the table's owner.
pub(super) fn index_role(relation: &RelationDescriptor, cx: &ExecContext<'_>) -> Option<Oid> {
    cx.state.triggers.is_internal.then_some(relation.owner)
}

/// Whether a row satisfies the predicate of an index. `role`: see [`value_as`].
pub(crate) async fn satisfies(role: Option<Oid>, predicate: &Expr, row: &[Datum], cx: &mut ExecContext<'_>) -> Result<bool> {
    if !suspends(predicate) {
        return eval_bool(predicate, row, &mut cx.eval());
    }
    Ok(matches!(value_as(role, predicate, row, cx).await?, Datum::Bool(true)))
}

impl TableWriter {
    /// The row with the expressions of the layout `at` computed; `None` if that index leaves the row out. `role`: see [`value_as`].
    pub(crate) async fn indexed_row<'r>(
        &self,
        at: usize,
        row: &'r [Datum],
        checks: &RowChecks,
        role: Option<Oid>,
        cx: &mut ExecContext<'_>,
    ) -> Result<Option<Cow<'r, [Datum]>>> {
        let (layout, columns) = (&self.layouts[at], &table_of(&self.relation)?.columns);
        if let Some((_, predicate)) = checks.predicates.iter().find(|(id, _)| *id == layout.id)
            && !satisfies(role, predicate, row, cx).await?
        {
            return Ok(None);
        }
        let mut row = Cow::Borrowed(row);
        for (ordinal, expr) in &checks.generated {
            let column = &columns[*ordinal];
            if column.index_expression && layout.holds(column.id) && row[*ordinal].is_null() {
                let value = value_as(role, expr, &row, cx).await?;
                row.to_mut()[*ordinal] = value;
            }
        }
        Ok(Some(row))
    }

    /// [`TableWriter::entries`] for any table.
    pub(crate) async fn entries_with_calls(&self, row: &[Datum], checks: &RowChecks, cx: &mut ExecContext<'_>) -> Result<Vec<Entry>> {
        if !computes_with_calls(checks) {
            return self.entries(row, checks, cx);
        }
        let (mut entries, role) = (Vec::with_capacity(self.layouts.len()), index_role(&self.relation, cx));
        for at in 0..self.layouts.len() {
            if let Some(row) = Box::pin(self.indexed_row(at, row, checks, role, cx)).await? {
                self.put_entries(at, &row, true, &mut entries)?;
            }
        }
        self.add_companions(&mut entries)?;
        Ok(entries)
    }
}
