//! Collations in the expressions that a table stores: index expressions and predicates, generated columns, partition keys and checks.
//!
//! They are rewritten like those of queries, so an index serves exactly the queries that mean the same. Releases before cluster version 8
//! ignored collations in all but checks, and these rules keep their data readable:
//!
//! * The migration rebuilds the indexes that differ.
//! * Rows cannot move, so a table that was partitioned before version 8 routes its rows without collations for good.
//! * An expression that cannot be rewritten is computed without collations, so its table stays writable. DDL refuses new ones.

use super::Pass;
use super::derive::Collated;
use crate::catalog::collation::Order;
use crate::catalog::descriptor::{ColumnDescriptor, PARTITION_NUMBER, RelationDescriptor};
use crate::catalog::partition;
use crate::error::Result;
use crate::plan::PlanContext;
use crate::plan::expr::Expr;
use crate::plan::logical::{ColInfo, Rel};
use crate::plan::node::RowChecks;

/// Whether the expression of a generated or hidden column is computed under its collations.
pub(in crate::plan) fn applies_to(relation: &RelationDescriptor, column: &ColumnDescriptor) -> bool {
    let routes_rows = column.id == PARTITION_NUMBER || relation.divided().is_some_and(|divided| divided.key().contains(&column.id));
    !routes_rows || relation.table().is_some_and(partition::has_collated_keys)
}

/// Rewrites an expression over one row, and answers the order of its value if that is not by bytes. `cols` are the columns of the row, and
/// `declared` are their descriptors, if it is a table's.
///
/// # Errors
/// As for a query.
pub(in crate::plan) fn resolve_scalar(
    e: &mut Expr,
    cols: &mut Vec<ColInfo>,
    declared: &[ColumnDescriptor],
    cx: &PlanContext<'_>,
) -> Result<Option<Order>> {
    let mut pass = Pass::over(&Rel::OneRow, &[], cols, cx);
    for id in 0..pass.infos.len() {
        pass.note_declared(id, declared.get(id).and_then(|column| column.collation.as_deref()));
    }
    let Collated { order, .. } = pass.of(e);
    pass.expr(e)?;
    Ok(order.as_deref().cloned())
}

impl Pass<'_> {
    /// Rewrites what a statement computes for each new row of a table.
    pub(super) fn checks(&self, relation: &RelationDescriptor, checks: &mut RowChecks) -> Result<()> {
        let columns = relation.table().map_or(&[][..], |table| &table.columns);
        let applies = |ordinal: usize| columns.get(ordinal).is_some_and(|column| applies_to(relation, column));
        let generated = checks.generated.iter_mut().filter(|(ordinal, _)| applies(*ordinal)).map(|generated| &mut generated.1);
        let predicates = checks.predicates.iter_mut().map(|predicate| &mut predicate.1);
        for e in generated.chain(predicates) {
            let mut rewritten = e.clone();
            if self.expr(&mut rewritten).is_ok() {
                *e = rewritten;
            }
        }
        self.all(checks.checks.iter_mut().map(|check| &mut check.1))
    }
}
