//! `EXISTS (query)`. As in PostgreSQL, a plain query loses its select list, DISTINCT, ORDER BY and a constant LIMIT, which cannot change
//! whether it has a row. Any other query runs as it is written, with its volatile calls.

use sqlparser::ast;

use super::Binder;
use crate::error::Result;
use crate::plan::expr::{Expr, SubqueryKind};
use crate::plan::logical::{Rel, Subquery};
use crate::types::{DataType, Datum};

impl Binder<'_> {
    pub(super) fn exists(&mut self, query: &ast::Query, negated: bool) -> Result<Expr> {
        let (index, _) = self.subquery(query)?;
        if let Some(rel) = without_output(&self.subqueries[index].rel, query) {
            let free = rel.free(&self.subqueries);
            self.subqueries[index] = Subquery { rel, cols: Vec::new(), free };
        }
        let test = self.subquery_value(query, index, SubqueryKind::Exists, DataType::BOOL);
        Ok(if negated { Expr::Not(Box::new(test)) } else { test })
    }
}

/// The rows of `query` without columns. `None`: it is not plain.
fn without_output(mut rel: &Rel, query: &ast::Query) -> Option<Rel> {
    if let (Rel::With { ctes, body }, Some(_)) = (rel, &query.with) {
        return Some(Rel::With { ctes: ctes.clone(), body: Box::new(without_output(body, query)?) });
    }
    let ast::SetExpr::Select(select) = &*query.body else { return None };
    if select.having.is_some() || !query.locks.is_empty() {
        return None;
    }
    let is_limited = query.limit_clause.is_some() || query.fetch.is_some();
    let is_sorted = query.order_by.is_some() || select.distinct.is_some();
    // Above these clauses a projection drops the sort keys.
    if let Rel::Project { input, .. } = rel
        && (is_limited && matches!(**input, Rel::Limit { .. }) || is_sorted && is_sort_or_distinct(input))
    {
        rel = input;
    }
    if is_limited && let Rel::Limit { input, limit, offset, .. } = rel {
        rel = (offset.is_none() && limit.as_ref().is_none_or(admits_a_row)).then_some(&**input)?;
    }
    while is_sorted && let Rel::Sort { input, .. } | Rel::Distinct { input, .. } | Rel::DistinctOn { input, .. } = rel {
        rel = input;
    }
    let Rel::Project { input, .. } = rel else { return None };
    match &**input {
        Rel::Window { .. } | Rel::ProjectSet { .. } => None,
        Rel::Aggregate(aggregate) if !aggregate.calls.is_empty() || !aggregate.sets.is_empty() => None,
        _ => Some(Rel::Project { input: input.clone(), exprs: Vec::new() }),
    }
}

fn is_sort_or_distinct(rel: &Rel) -> bool {
    matches!(rel, Rel::Sort { .. } | Rel::Distinct { .. } | Rel::DistinctOn { .. })
}

/// Whether a LIMIT is a constant that lets the first row pass.
fn admits_a_row(limit: &Expr) -> bool {
    match limit {
        Expr::Const { value, .. } => matches!(value, Datum::Null | Datum::Int4(1..) | Datum::Int8(1..)),
        Expr::Cast { input, from: DataType::INT4, to: DataType::INT8, .. } => admits_a_row(input),
        _ => false,
    }
}
