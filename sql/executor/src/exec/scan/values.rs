//! Subqueries in a scan's filter that look at none of its rows: they are run before the first is read, and their values go along to the leaseholder.

use crate::error::{Result, SqlError};
use crate::exec::context::ExecContext;
use crate::exec::subquery::eval_suspending;
use crate::plan::expr::{Expr, SubqueryKind};
use crate::plan::logical::children_mut;
use crate::plan::node::{Derived, Scan};
use crate::plan::walk;
use crate::types::Datum;

/// The scan with values in the place of subqueries; `None`: it has none, or one has no value. Perhaps no row ever asks for that.
pub(super) async fn with_values(scan: &Scan, cx: &mut ExecContext<'_>) -> Result<Option<Scan>> {
    let Some(filter) = &scan.filter else { return Ok(None) };
    let mut found = Vec::new();
    collect(filter, &mut found);
    if found.is_empty() || !found.iter().all(has_one_value) {
        return Ok(None);
    }
    let mut values = Vec::with_capacity(found.len());
    for subquery in &found {
        match eval_suspending(subquery, &[], cx).await {
            Ok(value) => values.push(value),
            Err(error) if is_of_values(&error) => return Ok(None),
            Err(error) => return Err(error),
        }
    }
    let mut filter = filter.clone();
    replace(&mut filter, &mut values.into_iter());
    Ok(Some(Scan { filter: Some(filter), derived: Derived::default(), ..scan.clone() }))
}

fn collect(expr: &Expr, found: &mut Vec<Expr>) {
    match expr {
        Expr::Subquery { .. } => found.push(expr.clone()),
        _ => walk::for_each_operand(expr, &mut |operand| collect(operand, found)),
    }
}

/// Puts the values where [`collect`] has found subqueries.
fn replace(expr: &mut Expr, values: &mut dyn Iterator<Item = Datum>) {
    if let Expr::Subquery { ty, .. } = expr {
        if let Some(value) = values.next() {
            *expr = Expr::Const { value, ty: *ty };
        }
        return;
    }
    children_mut(expr, &mut |operand| replace(operand, values));
}

/// Whether a subquery has the same value for all rows of the scan.
fn has_one_value(subquery: &Expr) -> bool {
    let Expr::Subquery { plan, kind: SubqueryKind::Scalar | SubqueryKind::Array { .. }, correlated, .. } = subquery else { return false };
    let mut reads = Vec::new();
    if *correlated {
        walk::outer_references(plan, 0, &mut reads);
    }
    reads.iter().all(|(depth, _)| *depth > 1)
}

/// Whether an error comes of what was computed: a division by zero, a second row.
fn is_of_values(error: &SqlError) -> bool {
    error.kv().is_none() && ["21", "22"].iter().any(|class| error.code.as_str().starts_with(class))
}
