//! Statements of a body in standard SQL that read no relation, as PostgreSQL prints them. Every name in them is a parameter.

use sqlparser::ast;

use super::query::{QueryPrinter, indented};
use super::view::View;
use crate::catalog::pinned::each_factor;
use crate::catalog::routine::Routine;
use crate::catalog::types::references;
use crate::deparse::Objects;
use crate::deparse::scope::{Scope, ScopeColumn};
use crate::front::{Statement, parse_one};
use crate::grammar::CloneTree;

fn query_without_relations(view: &View, text: &str) -> Option<Box<ast::Query>> {
    let Statement::Query { ast: tree, .. } = parse_one(text).ok()??.statement else { return None };
    let ast::Statement::Query(query) = &*tree else { return None };
    let (mut query, mut has_relations) = (query.clone_tree(), false);
    each_factor(&mut query, |_| has_relations = true);
    references::show_with(&mut query, &|value, ty| view.object_text(value, ty));
    (!has_relations && query.settings.is_none()).then_some(query)
}

fn parameters(routine: &Routine) -> Scope<'static> {
    Scope { merged: routine.inputs().map(|input| ScopeColumn::new(&input.name, Some(input.ty))).collect(), ..Scope::default() }
}

/// The expression after RETURN.
pub(super) fn returned(view: &View, routine: &Routine, text: &str) -> Option<String> {
    let query = query_without_relations(view, text)?;
    let ast::SetExpr::Select(select) = &*query.body else { return None };
    let (ast::SelectItem::UnnamedExpr(expr) | ast::SelectItem::ExprWithAlias { expr, .. }) = select.projection.first()? else {
        return None;
    };
    QueryPrinter { view, pretty: false }.expression(expr, &parameters(routine))
}

/// A query in BEGIN ATOMIC, after a space.
pub(super) fn statement(view: &View, routine: &Routine, text: &str) -> Option<String> {
    let query = query_without_relations(view, text)?;
    let printed = QueryPrinter { view, pretty: false }.query(&query, Some(&parameters(routine)), None, false);
    // The printer takes an untyped NULL for a text, which the routine need not return.
    printed.filter(|printed| !printed.contains("NULL::text")).map(|printed| indented(&printed, " "))
}
