//! Binds the expressions of a table outside a statement, under the collations of its columns. `plan/collation/stored.rs` has the rules.
//!
//! `Column { ordinal }` in a result is the place of the column in the table's descriptor.

use sqlparser::ast;

use super::stored::{Manner, Named, Purpose, bind_scalar, columns_of, resolve_collations};
use crate::catalog::collation::Order;
use crate::catalog::descriptor::{ColumnDescriptor, RelationDescriptor, TableDescriptor};
use crate::error::{Result, SqlError};
use crate::front::{Source, parse_expression};
use crate::plan::PlanContext;
use crate::plan::collation::stored::applies_to;
use crate::plan::expr::Expr;
use crate::plan::optimize::fold::fold;
use crate::plan::same::same;

/// An expression as it is bound, and what its collations make of it.
struct Forms {
    plain: Expr,
    collated: Result<(Expr, Option<Order>)>,
}

impl Forms {
    fn of(
        cx: &PlanContext<'_>,
        table: &TableDescriptor,
        (source, expr): (&Source, &ast::Expr),
        purpose: Purpose,
        expected: Option<Named<'_>>,
    ) -> Result<Self> {
        let manner = if purpose == Purpose::CopyFilter { Manner::Written } else { Manner::Stored };
        let columns = columns_of(table);
        let (plain, _) = bind_scalar(cx, source, expr, &columns, purpose, expected, manner)?;
        let mut collated = plain.clone();
        let order = resolve_collations(cx, &mut collated, &columns, &table.columns);
        Ok(Forms { plain, collated: order.map(|order| (collated, order)) })
    }

    fn of_text(cx: &PlanContext<'_>, table: &TableDescriptor, text: &str, purpose: Purpose, expected: Option<Named<'_>>) -> Result<Self> {
        let (source, expr) = parse_expression(text)?;
        Self::of(cx, table, (&source, &expr), purpose, expected)
    }

    /// The form in which stored data is computed.
    fn for_storage(self, collations_apply: bool) -> Expr {
        match self.collated {
            Ok((collated, _)) if collations_apply => collated,
            _ => self.plain,
        }
    }
}

/// A condition that rows are tested with: a check constraint, or the filter of COPY.
///
/// # Errors
/// As for any expression.
pub fn bind_condition(cx: &PlanContext<'_>, table: &TableDescriptor, source: &Source, expr: &ast::Expr, purpose: Purpose) -> Result<Expr> {
    Ok(fold(Forms::of(cx, table, (source, expr), purpose, None)?.collated?.0, cx))
}

/// The predicate of a partial index.
///
/// # Errors
/// As for any expression.
pub fn bind_predicate(cx: &PlanContext<'_>, table: &TableDescriptor, text: &str) -> Result<Expr> {
    let forms = Forms::of_text(cx, table, text, Purpose::Predicate, None)?;
    Ok(fold(forms.for_storage(true), cx))
}

/// An expression of a statistics object, in the form that it has in a query.
///
/// # Errors
/// As for any expression.
pub fn bind_statistics_expression(cx: &PlanContext<'_>, table: &TableDescriptor, text: &str) -> Result<Expr> {
    Ok(fold(Forms::of_text(cx, table, text, Purpose::Key, None)?.for_storage(true), cx))
}

/// The expression of a generated column, an index key or a partition key. `expected`: what it is assigned to; `None` keeps its own type.
///
/// # Errors
/// As for any expression.
pub fn bind_computed(
    cx: &PlanContext<'_>,
    relation: &RelationDescriptor,
    column: &ColumnDescriptor,
    expected: Option<Named<'_>>,
) -> Result<Expr> {
    let (Some(table), Some(text)) = (relation.table(), &column.generated) else {
        return Err(SqlError::internal("the expression of a column that has none"));
    };
    let forms = Forms::of_text(cx, table, text, Purpose::Generated, expected)?;
    Ok(fold(forms.for_storage(applies_to(relation, column)), cx))
}

/// An expression that finds the partition of a row, in a table that routes its rows under collations.
///
/// # Errors
/// As for any expression.
pub(crate) fn bind_route(cx: &PlanContext<'_>, table: &TableDescriptor, text: &str) -> Result<Expr> {
    Ok(Forms::of_text(cx, table, text, Purpose::Generated, None)?.collated?.0)
}

/// What collations mean for an expression.
#[derive(Clone, Debug, Default)]
pub struct CollationEffect {
    /// They can change its value.
    pub changes_value: bool,
    /// The order of its values, if that is not by bytes.
    pub order: Option<Order>,
}

/// Examines a new stored expression.
///
/// # Errors
/// Its collations contradict each other, or do not support it.
pub fn collation_effect(cx: &PlanContext<'_>, table: &TableDescriptor, text: &str) -> Result<CollationEffect> {
    let Forms { plain, collated } = Forms::of_text(cx, table, text, Purpose::Generated, None)?;
    let (collated, order) = collated?;
    Ok(CollationEffect { changes_value: !same(&plain, &collated), order })
}
