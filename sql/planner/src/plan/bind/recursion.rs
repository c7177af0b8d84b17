//! What queries of WITH RECURSIVE may name: others in any order, themselves once, in the recursive term, and nowhere that would need all their rows.

use crate::grammar::walk;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use sqlparser::ast::{self, Expr, Join, JoinOperator, ObjectName, SetExpr, SetOperator, TableFactor, TableWithJoins, Visit, Visitor};
use sqlparser::tokenizer::Span;

/// The recursive term, as errors name it.
pub(super) const TERM: &str = "a recursive query's recursive term";

/// A place that PostgreSQL refuses, as its message names it.
type Refused = (Span, &'static str);

struct References<'a> {
    name: &'a str,
    /// Expressions around the present place: a query within one is a subquery.
    exprs: usize,
    found: usize,
}

impl Visitor for References<'_> {
    type Break = Refused;

    fn pre_visit_expr(&mut self, _: &Expr) -> ControlFlow<Refused> {
        self.exprs += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, _: &Expr) -> ControlFlow<Refused> {
        self.exprs -= 1;
        ControlFlow::Continue(())
    }

    fn pre_visit_relation(&mut self, relation: &ObjectName) -> ControlFlow<Refused> {
        let [ast::ObjectNamePart::Identifier(ident)] = &relation.0[..] else { return ControlFlow::Continue(()) };
        if ident.value != self.name {
            return ControlFlow::Continue(());
        }
        self.found += 1;
        match (self.exprs, self.found) {
            (0, 1) => ControlFlow::Continue(()),
            (0, _) => ControlFlow::Break((ident.span, "more than once")),
            _ => ControlFlow::Break((ident.span, "within a subquery")),
        }
    }
}

/// The first reference to `name` in a part of a query.
fn reference(part: &impl Visit, name: &str) -> Option<Span> {
    let found = walk::visit_relations(part, |relation| match &relation.0[..] {
        [ast::ObjectNamePart::Identifier(ident)] if ident.value == name => ControlFlow::Break(ident.span),
        _ => ControlFlow::Continue(()),
    });
    found.break_value()
}

/// The queries of WITH RECURSIVE, each behind those that it names.
///
/// # Errors
/// The name of one that is in a circle of several.
pub(super) fn in_order(tables: &[ast::Cte]) -> Result<Vec<&ast::Cte>, Span> {
    let names = |cte: &ast::Cte| {
        let mut names = BTreeSet::new();
        let _ = walk::visit_relations(&cte.query, |relation| {
            if let [ast::ObjectNamePart::Identifier(ident)] = &relation.0[..] {
                names.insert(ident.value.clone());
            }
            ControlFlow::<()>::Continue(())
        });
        names.remove(&cte.alias.name.value);
        names
    };
    // Of queries with one name, which the binder refuses, the last one stands for all.
    let places: BTreeMap<&str, usize> = tables.iter().enumerate().map(|(at, cte)| (cte.alias.name.value.as_str(), at)).collect();
    let (mut waits_for, mut readers) = (vec![0; tables.len()], vec![Vec::new(); tables.len()]);
    for (reader, cte) in tables.iter().enumerate() {
        for read in names(cte).iter().filter_map(|name| places.get(name.as_str())) {
            waits_for[reader] += 1;
            readers[*read].push(reader);
        }
    }
    let mut ready: BTreeSet<usize> = (0..tables.len()).filter(|at| waits_for[*at] == 0).collect();
    let mut out = Vec::with_capacity(tables.len());
    while let Some(next) = ready.pop_first() {
        out.push(&tables[next]);
        for reader in &readers[next] {
            waits_for[*reader] -= 1;
            ready.extend((waits_for[*reader] == 0).then_some(*reader));
        }
    }
    match waits_for.iter().position(|count| *count > 0) {
        Some(first) => Err(tables[first].alias.name.span),
        None => Ok(out),
    }
}

/// The first place where a recursive query names itself and may not.
pub(super) fn refused(base: &SetExpr, step: &SetExpr, name: &str) -> Option<Refused> {
    if let Some(span) = reference(base, name) {
        return Some((span, "within its non-recursive term"));
    }
    let mut references = References { name, exprs: 0, found: 0 };
    let refused = walk::visit(step, &mut references).break_value();
    refused.or_else(|| in_set(step, name).map(|span| (span, "within an outer join")).or_else(|| in_except(step, name)))
}

/// A reference on the side of an outer join whose missing rows are filled up.
fn in_set(set: &SetExpr, name: &str) -> Option<Span> {
    match set {
        SetExpr::Select(select) => select.from.iter().find_map(|item| in_joins(item, name)),
        SetExpr::Query(query) => in_set(&query.body, name),
        SetExpr::SetOperation { left, right, .. } => in_set(left, name).or_else(|| in_set(right, name)),
        _ => None,
    }
}

fn in_joins(item: &TableWithJoins, name: &str) -> Option<Span> {
    let nested = |factor: &TableFactor| match factor {
        TableFactor::NestedJoin { table_with_joins, .. } => in_joins(table_with_joins, name),
        _ => None,
    };
    let before = |n: usize| reference(&item.relation, name).or_else(|| item.joins[..n].iter().find_map(|j| reference(&j.relation, name)));
    let joined = |(n, join): (usize, &Join)| {
        let optional = match join.join_operator {
            JoinOperator::Left(_) | JoinOperator::LeftOuter(_) => reference(&join.relation, name),
            JoinOperator::Right(_) | JoinOperator::RightOuter(_) => before(n),
            JoinOperator::FullOuter(_) => before(n).or_else(|| reference(&join.relation, name)),
            _ => None,
        };
        optional.or_else(|| nested(&join.relation))
    };
    nested(&item.relation).or_else(|| item.joins.iter().enumerate().find_map(joined))
}

fn in_except(set: &SetExpr, name: &str) -> Option<Refused> {
    match set {
        SetExpr::Query(query) => in_except(&query.body, name),
        SetExpr::SetOperation { left, op, right, .. } => {
            let excepted = if *op == SetOperator::Except { reference(&**right, name) } else { None };
            excepted.map(|span| (span, "within EXCEPT")).or_else(|| in_except(left, name)).or_else(|| in_except(right, name))
        }
        _ => None,
    }
}
