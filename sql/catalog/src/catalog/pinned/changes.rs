//! Pinned INSERT, UPDATE, DELETE and MERGE, which only bodies in `BEGIN ATOMIC` contain.
//!
//! ```text
//!   written   UPDATE t SET a = a + 1 RETURNING b
//!   stored    UPDATE "@16400".public.t AS t SET "@16400.1" = t."@16400.1" + 1 RETURNING t."@16400.2" AS b
//! ```
//! The target is named by OID, and always has an alias. Its columns are named as attributes of its row type. INSERT always lists its columns.

use std::ops::ControlFlow;

use sqlparser::ast::{self, AssignmentTarget, ConflictTarget, Expr, Ident, MergeAction, ObjectName, ObjectNamePart, SelectItem, Statement};
use sqlparser::ast::{TableAlias, TableAliasWithoutColumns, TableFactor, TableWithJoins, VisitMut};

use super::{identifier, relation_oid};
use crate::catalog::descriptor::Oid;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::types::references::{field_name, field_reference};
use crate::grammar::CloneTree;
use crate::grammar::ast_extensions::{Arbiter, ArbiterKey, AssignmentPath, ReturningAliases, Step};
use crate::grammar::walk;
use crate::types::DataType;
use crate::types::own::attributes;

/// Calls `visit` with every statement of a tree, those in WITH included.
pub fn each_statement(tree: &mut impl VisitMut, mut visit: impl FnMut(&mut Statement)) {
    let _ = walk::visit_statements_mut(tree, |statement| {
        visit(statement);
        ControlFlow::<()>::Continue(())
    });
}

fn target_factor(statement: &mut Statement) -> Option<&mut TableFactor> {
    match statement {
        Statement::Update(update) => Some(&mut update.table.relation),
        Statement::Delete(delete) => {
            let (ast::FromTable::WithFromKeyword(from) | ast::FromTable::WithoutKeyword(from)) = &mut delete.from;
            from.first_mut().map(|from| &mut from.relation)
        }
        Statement::Merge(merge) => Some(&mut merge.table),
        _ => None,
    }
}

/// The name of the relation that a statement changes, and its alias.
pub fn target(statement: &mut Statement) -> Option<(&mut ObjectName, Option<String>)> {
    if let Statement::Insert(insert) = statement {
        let ast::TableObject::TableName(name) = &mut insert.table else { return None };
        return Some((name, insert.table_alias.as_ref().map(|alias| alias.alias.value.clone())));
    }
    let TableFactor::Table { name, alias, .. } = target_factor(statement)? else { return None };
    Some((name, alias.as_ref().map(|alias| alias.name.value.clone())))
}

/// The relations that a pinned statement changes.
pub fn targets(text: &str) -> Vec<Oid> {
    let mut found = Vec::new();
    // The default of a parameter is no statement.
    let _ = super::rewritten(super::Definition::Query, text, |tree| {
        each_statement(tree, |statement| found.extend(target(statement).and_then(|(name, _)| relation_oid(name))));
    });
    found
}

/// Gives the target of a statement an alias, or none.
pub fn set_alias(statement: &mut Statement, name: Option<&str>) {
    if let Statement::Insert(insert) = statement {
        insert.table_alias = name.map(|name| TableAliasWithoutColumns { explicit: true, alias: identifier(name) });
    } else if let Some(TableFactor::Table { alias, .. }) = target_factor(statement) {
        *alias = name.map(|name| TableAlias { explicit: true, name: identifier(name), columns: Vec::new(), at: None });
    }
}

/// Calls `visit` with each item of FROM or USING.
pub fn each_source(statement: &mut Statement, mut visit: impl FnMut(&mut TableWithJoins)) {
    match statement {
        Statement::Update(update) => {
            if let Some(ast::UpdateTableFromKind::AfterSet(from) | ast::UpdateTableFromKind::BeforeSet(from)) = &mut update.from {
                from.iter_mut().for_each(visit);
            }
        }
        Statement::Delete(delete) => delete.using.iter_mut().flatten().for_each(visit),
        Statement::Merge(merge) => {
            let mut from = TableWithJoins { relation: merge.source.clone_tree(), joins: Vec::new() };
            visit(&mut from);
            merge.source = from.relation;
        }
        _ => {}
    }
}

/// The RETURNING list of a statement.
pub fn returning(statement: &mut Statement) -> Option<&mut Vec<SelectItem>> {
    match statement {
        Statement::Insert(insert) => insert.returning.as_mut(),
        Statement::Update(update) => update.returning.as_mut(),
        Statement::Delete(delete) => delete.returning.as_mut(),
        Statement::Merge(ast::Merge { output: Some(ast::OutputClause::Returning { select_items, .. }), .. }) => Some(select_items),
        _ => None,
    }
}

/// The target of the statement's ON CONFLICT.
pub fn conflict_target(statement: &mut Statement) -> Option<&mut ConflictTarget> {
    let Statement::Insert(ast::Insert { on: Some(ast::OnInsert::OnConflict(on)), .. }) = statement else { return None };
    on.conflict_target.as_mut()
}

/// The INSERT actions of a MERGE.
pub fn merge_inserts(statement: &mut Statement) -> Vec<&mut ast::MergeInsertExpr> {
    let Statement::Merge(merge) = statement else { return Vec::new() };
    merge
        .clauses
        .iter_mut()
        .filter_map(|clause| if let MergeAction::Insert(insert) = &mut clause.action { Some(insert) } else { None })
        .collect()
}

/// The columns that a statement assigns to, each with its subscripts and fields.
fn assigned(statement: &mut Statement) -> Vec<&mut ObjectName> {
    fn of_list(assignments: &mut [ast::Assignment]) -> impl Iterator<Item = &mut ObjectName> {
        assignments.iter_mut().flat_map(|assignment| match &mut assignment.target {
            AssignmentTarget::ColumnName(name) => std::slice::from_mut(name),
            AssignmentTarget::Tuple(names) => &mut names[..],
        })
    }
    let mut names = Vec::new();
    match statement {
        Statement::Insert(insert) => {
            names.extend(&mut insert.columns);
            if let Some(ast::OnInsert::OnConflict(ast::OnConflict { action: ast::OnConflictAction::DoUpdate(update), .. })) = &mut insert.on
            {
                names.extend(of_list(&mut update.assignments));
            }
        }
        Statement::Update(update) => names.extend(of_list(&mut update.assignments)),
        Statement::Merge(merge) => {
            for clause in &mut merge.clauses {
                match &mut clause.action {
                    MergeAction::Insert(insert) => names.extend(&mut insert.columns),
                    MergeAction::Update(ast::MergeUpdateExpr { kind: ast::MergeUpdateKind::Set(list), .. }) => names.extend(of_list(list)),
                    _ => {}
                }
            }
        }
        _ => {}
    }
    names
}

/// Calls `visit` with the names of target columns that no relation can qualify: those that are assigned to, and those in ON CONFLICT.
pub fn each_bare_column(statement: &mut Statement, visit: impl Fn(&mut Ident)) {
    for name in assigned(statement) {
        if let Some(ObjectNamePart::Identifier(column)) = name.0.first_mut() {
            visit(column);
        }
    }
    if let Some(ConflictTarget::Columns { columns, predicate }) = conflict_target(statement) {
        columns.iter_mut().for_each(&visit);
        let _ = walk::visit_expressions_mut(predicate, |expr| {
            if let Expr::Identifier(column) = expr {
                visit(column);
            }
            ControlFlow::<()>::Continue(())
        });
    }
}

/// The stored name of a target's column.
pub fn column_reference(target: Oid, name: &str) -> Option<Ident> {
    let at = attributes(DataType(target))?.iter().position(|attribute| attribute.as_ref().is_some_and(|own| *own.name == *name))?;
    Some(field_reference(DataType(target), at as u32 + 1))
}

/// Replaces pinned targets and their columns by their present names.
pub(crate) fn name_targets(tree: &mut impl VisitMut, catalog: &CatalogSnapshot) {
    let present = |name: &mut Ident| field_name(&name.value).into_iter().for_each(|column| *name = identifier(&column));
    let mut has_target = false;
    each_statement(tree, |statement| {
        has_target |= name_target(statement, catalog).is_some();
        each_bare_column(statement, present);
    });
    if !has_target {
        return;
    }
    let _ = walk::visit_expressions_mut(tree, |expr| {
        if let Expr::CompoundIdentifier(parts) = expr {
            parts.last_mut().into_iter().for_each(present);
        }
        ControlFlow::<()>::Continue(())
    });
}

fn name_target(statement: &mut Statement, catalog: &CatalogSnapshot) -> Option<()> {
    let (name, alias) = target(statement)?;
    let relation = catalog.relations.get(&relation_oid(name)?)?;
    *name = ObjectName::from(vec![identifier(&catalog.schemas.get(&relation.schema)?.name), identifier(&relation.name)]);
    set_alias(statement, alias.as_deref().filter(|alias| *alias != relation.name));
    Some(())
}

/// Rewrites the clauses that sqlparser would not print as SQL. Afterwards the tree is good only for printing.
pub fn prepare_for_printing(tree: &mut impl VisitMut) {
    each_statement(tree, |statement| {
        assigned(statement).into_iter().for_each(spell_path);
        conflict_target(statement).into_iter().for_each(spell_arbiter);
        returning(statement).into_iter().for_each(spell_returning_aliases);
        for insert in merge_inserts(statement) {
            if let ast::MergeInsertKind::Values(values) = &mut insert.kind
                && values.rows.is_empty()
            {
                let (opening_token, closing_token) = (insert.kind_token.clone(), insert.kind_token.clone());
                values.rows.push(ast::Parens { opening_token, content: vec![Expr::Identifier(Ident::new("DEFAULT"))], closing_token });
            }
        }
    });
}

/// `WITH (OLD AS …)` is an item of the RETURNING list in the tree. It becomes a prefix of the next item, so that no comma follows it.
fn spell_returning_aliases(items: &mut Vec<SelectItem>) {
    if items.len() < 2 || ReturningAliases::of(&items[0]).is_none() {
        return;
    }
    let prefix = Ident::new(items.remove(0).to_string());
    match &mut items[0] {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => {
            *expr = Expr::Prefixed { prefix, value: Box::new(expr.clone_tree()) };
        }
        star => *star = SelectItem::UnnamedExpr(Expr::Identifier(Ident::new(format!("{prefix} {star}")))),
    }
}

fn spell_path(target: &mut ObjectName) {
    let Some(AssignmentPath { name, steps }) = AssignmentPath::of(target).filter(|path| !path.steps.is_empty()) else { return };
    let bound = |bound: Option<&Expr>| bound.map(Expr::to_string).unwrap_or_default();
    let steps = steps.into_iter().map(|step| match step {
        Step::Field { name } => format!(".{name}"),
        Step::Element { index } => format!("[{index}]"),
        Step::Slice { lower, upper } => format!("[{}:{}]", bound(lower), bound(upper)),
    });
    *target = ObjectName::from(vec![Ident::new(format!("{name}{}", steps.collect::<String>()))]);
}

fn spell_arbiter(target: &mut ConflictTarget) {
    let Arbiter::Index { elements, predicate } = Arbiter::of(target) else { return };
    let spelled = |element: &Expr| match ArbiterKey::of(element) {
        ArbiterKey { element, class: Some(class) } => Ident::new(format!("{element} {class}")),
        ArbiterKey { element, class: None } => Ident::new(element.to_string()),
    };
    let (columns, predicate) = (elements.iter().map(spelled).collect(), predicate.map(CloneTree::clone_tree));
    *target = ConflictTarget::Columns { columns, predicate };
}
