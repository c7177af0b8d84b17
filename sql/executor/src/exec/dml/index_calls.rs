//! Evaluates the expressions and predicates of indexes. They may call functions of users, which the session runs, so their values are awaited.

use std::borrow::Cow;

use smallvec::SmallVec;

use super::effects::{Driver, RowRules};
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::routine::pinned_in;
use crate::error::{Result, SqlError};
use crate::exec::context::ExecContext;
use crate::exec::eval::eval_bool;
use crate::exec::subquery::{eval_suspending, try_eval};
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
    if let Some(value) = try_eval(expr, row, cx) {
        return value;
    }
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

/// A version of a row with the results of its indexes' expressions and predicates.
pub(crate) struct IndexedRow<'r> {
    /// All columns, with those that stand for expressions.
    pub values: Cow<'r, [Datum]>,
    /// The places among the layouts of the partial indexes that leave the row out.
    omitted: SmallVec<[usize; 2]>,
}

impl IndexedRow<'_> {
    /// Whether the row has entries in the layout `at`.
    pub fn is_in(&self, at: usize) -> bool {
        !self.omitted.contains(&at)
    }
}

impl RowRules<'_> {
    /// Evaluates what the indexes of these rules need of `row`. A row that was read has no values of expressions yet.
    pub async fn indexed<'r>(&self, row: &'r [Datum], cx: &mut ExecContext<'_>) -> Result<IndexedRow<'r>> {
        let (writer, checks) = (self.writer, self.checks);
        let role = if self.driver == Driver::IndexBuild { Some(writer.relation.owner) } else { index_role(&writer.relation, cx) };
        let mut indexed = IndexedRow { values: Cow::Borrowed(row), omitted: SmallVec::new() };
        for (index, predicate) in &checks.predicates {
            if let Some(at) = writer.layouts.iter().position(|layout| layout.id == *index)
                && self.covers(at)
                && !satisfies(role, predicate, row, cx).await?
            {
                indexed.omitted.push(at);
            }
        }
        for &(at, ordinal) in &writer.expressions {
            if self.covers(at) && indexed.is_in(at) && indexed.values[ordinal].is_null() {
                let bound = checks.generated.iter().find(|(other, _)| *other == ordinal);
                let (_, expr) = bound.ok_or_else(|| SqlError::internal("an index expression is not bound"))?;
                let value = value_as(role, expr, &indexed.values, cx).await?;
                indexed.values.to_mut()[ordinal] = value;
            }
        }
        Ok(indexed)
    }
}
