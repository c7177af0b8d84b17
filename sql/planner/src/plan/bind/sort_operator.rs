//! `ORDER BY … USING operator`.

use sqlparser::ast::{self, OrderByOptions, OrderBySort};

use super::Binder;
use super::expr::call_expr;
use super::scope::{idents, name_span};
use crate::catalog::descriptor::Oid;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::{function_by_oid, resolve_operator};
use crate::plan::expr::Expr;
use crate::types::other::is_shape;
use crate::types::{DataType, Datum, NO_TYPMOD};

/// `convert_to(text, name)`
const CONVERT_TO: Oid = 1717;

/// The operator of a sort key without its schema: the one that it names, `>` for DESC, else `<`.
pub(super) fn sort_operator(options: &OrderByOptions) -> &str {
    match &options.sort {
        Some(OrderBySort::Using(name)) => idents(name).last().map_or("", |ident| &ident.value),
        Some(OrderBySort::Desc) => ">",
        None | Some(OrderBySort::Asc) => "<",
    }
}

/// Whether the key is sorted in descending order.
pub(super) fn is_descending(options: &OrderByOptions) -> bool {
    matches!(sort_operator(options), ">" | "~>~")
}

/// Whether the key is a text that is sorted by its bytes, whatever its collation.
pub(super) fn is_bytewise(options: &OrderByOptions) -> bool {
    matches!(sort_operator(options), "~<~" | "~>~")
}

/// What a key with these options sorts by.
pub(super) fn sorted_value(key: Expr, options: &OrderByOptions) -> Expr {
    if is_bytewise(options) { bytes_of(key) } else { key }
}

/// The bytes of a text.
pub(super) fn bytes_of(text: Expr) -> Expr {
    let Some(function) = function_by_oid(CONVERT_TO) else { return text };
    let text = match text.ty().stored() {
        DataType::TEXT => text,
        from => Expr::Cast { input: Box::new(text), from, to: DataType::TEXT, typmod: NO_TYPMOD, explicit: false },
    };
    call_expr(function, vec![text, Expr::Const { value: Datum::text("UTF8"), ty: DataType::NAME }], DataType::BYTEA)
}

impl Binder<'_> {
    /// Refuses an operator that does not order values of type `ty`.
    pub(super) fn check_sort_operator(&self, name: &ast::ObjectName, ty: DataType) -> Result<()> {
        let (parts, span) = (idents(name), name_span(name));
        let Some((operator, schema)) = parts.split_last() else { return Err(SqlError::internal("an operator without a name")) };
        let operator = operator.value.as_str();
        if let Some(schema) = schema.last().filter(|schema| self.cx.catalog.schema_named(self.cx.database, &schema.value).is_none()) {
            return self.fail(span, SqlState::of("3F000"), format!("schema \"{}\" does not exist", schema.value));
        }
        if matches!(operator, "*<" | "*>") {
            return self.unsupported(span, format!("ORDER BY … USING {operator}"));
        }
        if ty.stored() == DataType::CITEXT && (operator.starts_with('~') || !schema.is_empty()) {
            return self.unsupported(span, "ORDER BY … USING with a pattern operator or a qualified operator over citext");
        }
        if ty.stored() == DataType::CITEXT && self.falls_back_to_text(operator)? {
            return self.unsupported(span, "ORDER BY … USING over citext while its schema is not in the search path");
        }
        resolve_operator(operator, Some(ty), ty).map_err(|error| self.at(span, error))?;
        if matches!(operator, "<" | ">" | "~<~" | "~>~") && !is_shape(ty.stored()) {
            return Ok(());
        }
        let error = SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("operator {operator} is not a valid ordering operator"))
            .hint("Ordering operators must be \"<\" or \">\" members of btree operator families.");
        Err(self.at(span, error))
    }
}
