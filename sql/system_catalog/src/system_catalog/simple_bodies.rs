//! The queries of a body in standard SQL, as PostgreSQL prints them.

use sqlparser::ast;

use super::query::{QueryPrinter, indented};
use super::view::View;
use crate::catalog::pinned::each_factor;
use crate::catalog::routine::Routine;
use crate::catalog::types::references;
use crate::deparse::Objects;
use crate::deparse::scope::{Scope, ScopeColumn, ScopeRelation};
use crate::front::{Statement, parse_one};
use crate::grammar::CloneTree;

/// A query, and the scope that has the routine's parameters. Beside relations they are qualified by the routine's name.
fn query(view: &View, routine: &Routine, text: &str) -> Option<(Box<ast::Query>, Scope<'static>)> {
    let Statement::Query { ast: tree, .. } = parse_one(text).ok()??.statement else { return None };
    let ast::Statement::Query(query) = &*tree else { return None };
    let (mut query, mut has_relations) = (query.clone_tree(), false);
    each_factor(&mut query, |_| has_relations = true);
    references::show_with(&mut query, &|value, ty| view.object_text(value, ty));
    let columns: Vec<ScopeColumn> = routine.inputs().map(|input| ScopeColumn::new(&input.name, Some(input.ty))).collect();
    let scope = if has_relations && !columns.is_empty() {
        let parameters = ScopeRelation { name: routine.name.clone(), shown: routine.name.clone(), columns, schema: None, listed: false };
        Scope { relations: vec![parameters], ..Scope::default() }
    } else {
        Scope { merged: columns, ..Scope::default() }
    };
    query.settings.is_none().then_some((query, scope))
}

/// The expression after RETURN.
pub(super) fn returned(view: &View, routine: &Routine, text: &str) -> Option<String> {
    let (query, parameters) = query(view, routine, text)?;
    let ast::SetExpr::Select(select) = &*query.body else { return None };
    let (ast::SelectItem::UnnamedExpr(expr) | ast::SelectItem::ExprWithAlias { expr, .. }) = select.projection.first()? else {
        return None;
    };
    QueryPrinter { view, pretty: false }.expression(expr, &parameters)
}

/// A query in BEGIN ATOMIC, after a space.
pub(super) fn statement(view: &View, routine: &Routine, text: &str) -> Option<String> {
    let (query, parameters) = query(view, routine, text)?;
    let printed = QueryPrinter { view, pretty: false }.query(&query, Some(&parameters), None, false);
    // The printer takes an untyped NULL for a text, which the routine need not return.
    printed.filter(|printed| !printed.contains("NULL::text")).map(|printed| indented(&printed, " "))
}
