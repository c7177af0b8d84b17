//! The names PostgreSQL gives to output columns without one.

use std::collections::BTreeMap;

use sqlparser::ast::{self, SelectItem, Spanned};
use sqlparser::tokenizer::Location;

use super::scope::idents;
use crate::grammar::ast_extensions::json::JsonForm;

/// The name of the first column of each select list that begins with a star, by the position of that item. Only binding finds them.
pub(super) type StarNames = BTreeMap<Location, String>;

/// A name for an expression and how good it is (PostgreSQL's FigureColname).
pub fn name_of(e: &ast::Expr) -> Option<(String, u8)> {
    name_with_stars(e, &StarNames::new())
}

/// The name of the output column of an expression that has been bound.
pub(super) fn column_name(e: &ast::Expr, stars: &StarNames) -> String {
    name_with_stars(e, stars).map_or_else(|| "?column?".to_owned(), |name| name.0)
}

fn name_with_stars(e: &ast::Expr, stars: &StarNames) -> Option<(String, u8)> {
    use ast::Expr as E;
    let name_of = |e: &ast::Expr| name_with_stars(e, stars);
    let strong = |s: &str| Some((s.to_owned(), 2));
    match e {
        E::Identifier(i) => strong(&i.value),
        E::CompoundIdentifier(parts) => parts.last().and_then(|i| strong(&i.value)),
        E::CompoundFieldAccess { root, access_chain } => {
            let field = access_chain.iter().rev().find_map(|a| match a {
                ast::AccessExpr::Dot(E::Identifier(i)) => Some(i.value.clone()),
                _ => None,
            });
            field.map(|f| (f, 2)).or_else(|| name_of(root))
        }
        E::QualifiedWildcard(name, _) => idents(name).last().and_then(|i| strong(&i.value)),
        E::Nested(inner) => name_of(inner),
        E::Collate { expr, .. } => name_of(expr),
        E::Function(f) if let Some(form) = JsonForm::of(&f.name) => strong(form.words()),
        E::Function(f) => idents(&f.name).last().and_then(|i| strong(&i.value)),
        E::Cast { expr, data_type, .. } => match name_of(expr) {
            Some((name, 2)) => Some((name, 2)),
            _ => type_column_name(data_type).map(|n| (n, 1)),
        },
        E::TypedString(t) => type_column_name(&t.data_type).map(|n| (n, 1)),
        E::Value(value) if matches!(value.value, ast::Value::NationalStringLiteral(_)) => Some(("bpchar".into(), 1)),
        E::Interval(_) => Some(("interval".into(), 1)),
        E::Case { else_result, .. } => match else_result.as_deref().and_then(name_of) {
            Some((name, 2)) => Some((name, 2)),
            _ => Some(("case".into(), 1)),
        },
        E::Exists { negated: false, .. } => strong("exists"),
        E::Array(_) => strong("array"),
        E::Tuple(_) => strong("row"),
        E::Extract { .. } => strong("extract"),
        E::Position { .. } => strong("position"),
        E::Substring { shorthand, .. } => strong(if *shorthand { "substr" } else { "substring" }),
        E::Trim { trim_where, .. } => strong(match trim_where {
            Some(ast::TrimWhereField::Leading) => "ltrim",
            Some(ast::TrimWhereField::Trailing) => "rtrim",
            _ => "btrim",
        }),
        E::Overlay { .. } => strong("overlay"),
        E::Ceil { .. } => strong("ceil"),
        E::Floor { .. } => strong("floor"),
        E::AtTimeZone { .. } => strong("timezone"),
        E::BinaryOp { op: ast::BinaryOperator::Overlaps, .. } => strong("overlaps"),
        E::IsNormalized { negated: false, .. } => strong("is_normalized"),
        E::Subquery(q) => subquery_name(&q.body, stars),
        _ => None,
    }
}

fn subquery_name(body: &ast::SetExpr, stars: &StarNames) -> Option<(String, u8)> {
    match body {
        ast::SetExpr::Select(s) => match s.projection.first() {
            Some(SelectItem::ExprWithAlias { alias, .. }) => Some((alias.value.clone(), 2)),
            // The name that its column has there, whatever that is worth.
            Some(SelectItem::UnnamedExpr(e)) => Some((column_name(e, stars), 2)),
            Some(star) => Some((stars.get(&star.span().start)?.clone(), 2)),
            None => None,
        },
        ast::SetExpr::Query(q) => subquery_name(&q.body, stars),
        ast::SetExpr::SetOperation { left, .. } => subquery_name(left, stars),
        ast::SetExpr::Values(_) => Some(("column1".into(), 2)),
        _ => None,
    }
}

fn type_column_name(ty: &ast::DataType) -> Option<String> {
    let (resolved, _) = super::types::resolve_written(ty).ok()?;
    let element = resolved.element().filter(|_| !resolved.is_vector()).unwrap_or(resolved);
    if element.is_own() {
        return crate::types::split_name(&element.name())?.pop();
    }
    Some(element.typname().to_owned())
}
