//! Pins the targets of INSERT, UPDATE, DELETE and MERGE ([`crate::catalog::pinned::changes`]).

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use sqlparser::ast::{self, Expr, Ident, ObjectName, SelectItem, SetExpr, Statement};

use crate::catalog::descriptor::RelationDescriptor;
use crate::catalog::pinned::named::listed_columns;
use crate::catalog::pinned::{changes, identifier};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::types::references::field_name;
use crate::grammar::{CloneTree, walk};

/// Names the target and the assigned columns by id. The stars of the statement must be expanded.
pub(super) fn pin_target(statement: &mut Statement, relation: &RelationDescriptor, catalog: &CatalogSnapshot) -> Option<()> {
    let (name, alias) = changes::target(statement)?;
    let schema = identifier(&catalog.schemas.get(&relation.schema)?.name);
    *name = ObjectName::from(vec![Ident::with_quote('"', format!("@{}", relation.id)), schema, identifier(&relation.name)]);
    changes::set_alias(statement, Some(alias.as_deref().unwrap_or(&relation.name)));
    let first_columns = |count: usize| -> Vec<ObjectName> {
        listed_columns(catalog, relation).iter().take(count).map(|column| ObjectName::from(vec![identifier(column.name)])).collect()
    };
    if let Statement::Insert(insert) = statement
        && insert.columns.is_empty()
    {
        insert.columns = first_columns(insert.source.as_ref().and_then(|source| width(&source.body)).unwrap_or(0));
    }
    for insert in changes::merge_inserts(statement).into_iter().filter(|insert| insert.columns.is_empty()) {
        if let ast::MergeInsertKind::Values(values) = &insert.kind {
            insert.columns = first_columns(values.rows.first().map_or(0, |row| row.content.len()));
        }
    }
    changes::each_bare_column(statement, |name| changes::column_reference(relation.id, &name.value).into_iter().for_each(|id| *name = id));
    Some(())
}

/// Gives a pinned target the alias `"schema.name"` if its name is among the `shadowed` ones. Another relation would capture its columns.
pub(super) fn rename_shadowed_target(
    statement: &mut Statement,
    relation: &RelationDescriptor,
    catalog: &CatalogSnapshot,
    shadowed: &BTreeSet<String>,
) -> Option<()> {
    let name = changes::target(statement)?.1.filter(|name| shadowed.contains(name))?;
    let alias = format!("{}.{name}", catalog.schemas.get(&relation.schema)?.name);
    changes::set_alias(statement, Some(&alias));
    let is_of_target = |column: &Ident| {
        let pinned = field_name(&column.value).and_then(|name| changes::column_reference(relation.id, &name));
        pinned.is_some_and(|pinned| pinned.value == column.value)
    };
    let _ = walk::visit_expressions_mut(statement, |expr| {
        if let Expr::CompoundIdentifier(parts) = expr
            && let [table, column] = &mut parts[..]
            && table.value == name
            && is_of_target(column)
        {
            *table = identifier(&alias);
        }
        ControlFlow::<()>::Continue(())
    });
    Some(())
}

/// The number of a query's columns. `None`: it has a star whose columns have no unambiguous names.
fn width(body: &SetExpr) -> Option<usize> {
    match body {
        SetExpr::Select(select) => {
            let is_one = |item: &SelectItem| matches!(item, SelectItem::UnnamedExpr(_) | SelectItem::ExprWithAlias { .. });
            select.projection.iter().all(is_one).then_some(select.projection.len())
        }
        SetExpr::Values(values) => values.rows.first().map(|row| row.content.len()),
        SetExpr::Query(query) => width(&query.body),
        SetExpr::SetOperation { left, .. } => width(left),
        _ => None,
    }
}

/// Gives each result column that is a target's column its present name, by which the rest of the statement calls it.
pub(super) fn name_results(items: &mut [SelectItem]) {
    for item in items {
        if let SelectItem::UnnamedExpr(expr @ Expr::CompoundIdentifier(parts)) = &*item
            && let Some(name) = parts.last().and_then(|column| field_name(&column.value))
        {
            *item = SelectItem::ExprWithAlias { expr: expr.clone_tree(), alias: identifier(&name) };
        }
    }
}
