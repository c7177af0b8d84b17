//! Composite constants in stored definitions, when a type gains or loses attributes.
//!
//! A literal and a `ROW(…)` list their fields by position. So ALTER TYPE rewrites them: a dropped attribute loses its field, and a new one
//! is NULL.

use std::ops::ControlFlow;

use sqlparser::ast::{self, Expr, Value, VisitMut};

use super::references::{lasting_text, referenced, string};
use crate::front::parse_expression;
use crate::grammar::CloneTree;
use crate::grammar::walk;
use crate::types::own::{Seen, attributes, within_now};
use crate::types::{DataType, NO_TYPMOD};
use crate::value::from_text;

/// The types before and after a schema change.
pub struct TypeChange {
    /// What the stored text was written for.
    pub before: Seen,
    /// What it is rewritten for.
    pub after: Seen,
}

impl TypeChange {
    /// Rewrites the constants under the casts of a definition.
    pub fn follow_casts(&self, tree: &mut impl VisitMut) {
        let _ = walk::visit_expressions_mut(tree, |expr| {
            if let Expr::Cast { expr: value, data_type: ast::DataType::Custom(name, _), .. } = expr
                && let Some(ty) = name.0.first().and_then(|part| referenced(&part.as_ident()?.value))
            {
                self.follow_value(value, ty);
            }
            ControlFlow::<()>::Continue(())
        });
    }

    /// Rewrites an expression that is converted to `ty`. Casts within it are left to [`Self::follow_casts`].
    pub fn follow_value(&self, expr: &mut Expr, ty: DataType) {
        if !ty.is_own() {
            return;
        }
        match expr {
            Expr::Nested(inner) => self.follow_value(inner, ty),
            Expr::Value(literal) => {
                if let Some(text) = literal.value.clone().into_string().and_then(|text| self.literal(&text, ty)) {
                    literal.value = string(text);
                }
            }
            Expr::Array(array) => {
                let Some(element) = within_now(&self.before, || ty.base().element()) else { return };
                for item in &mut array.elem {
                    let ty = if matches!(item, Expr::Array(_)) { ty } else { element };
                    self.follow_value(item, ty);
                }
            }
            _ => {
                if let Some(row) = row_fields(expr).and_then(|fields| self.row(fields, ty)) {
                    *expr = row;
                }
            }
        }
    }

    /// The new text of a value. `None`: the old text was no value of the type either.
    pub fn literal(&self, text: &str, ty: DataType) -> Option<String> {
        let value = within_now(&self.before, || from_text(text, ty, NO_TYPMOD)).ok()?;
        Some(within_now(&self.after, || lasting_text(&value, ty)))
    }

    fn row(&self, fields: Vec<Expr>, ty: DataType) -> Option<Expr> {
        let (old, new) = (within_now(&self.before, || attributes(ty))?, within_now(&self.after, || attributes(ty))?);
        let mut given = fields.into_iter();
        let mut fields = Vec::new();
        for at in 0..old.len().max(new.len()) {
            let mut field = Expr::Value(Value::Null.with_empty_span());
            if let Some(Some(attribute)) = old.get(at) {
                field = given.next()?;
                self.follow_value(&mut field, attribute.ty);
            }
            fields.extend(new.get(at).and_then(Option::as_ref).map(|_| field.to_string()));
        }
        Some(parse_expression(&format!("ROW({})", fields.join(", "))).ok()?.1)
    }
}

/// The fields of a row constructor.
fn row_fields(expr: &Expr) -> Option<Vec<Expr>> {
    match expr {
        Expr::Tuple(fields) => Some(fields.clone_tree()),
        Expr::Function(ast::Function { name, args: ast::FunctionArguments::List(list), .. }) if name.to_string() == "row" => {
            let field = |arg: &ast::FunctionArg| match arg {
                ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(field)) => Some(field.clone_tree()),
                _ => None,
            };
            list.args.iter().map(field).collect()
        }
        _ => None,
    }
}
