//! Functions that return records of columns which the statement defines: `json_to_recordset(j) AS t (a int, b text)`.

use sqlparser::ast::{self, Ident};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::from::FromItem;
use super::scope::{RelEntry, RelKind, ScopeCol};
use crate::error::{Result, SqlState};
use crate::functions::ORDINALITY;
use crate::functions::resolve::resolve_function;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::*;
use crate::types::own::attributes;
use crate::types::{DataType, Datum};

/// A column that the statement defines.
pub(super) type Defined<'a> = (&'a Ident, &'a ast::DataType);

/// Whether a function makes records out of JSON objects.
pub(super) fn makes_records(function: &str) -> bool {
    matches!(function, "json_to_record" | "jsonb_to_record" | "json_to_recordset" | "jsonb_to_recordset")
}

impl Binder<'_> {
    /// The rows of such a function: every column is the object's field of that name, read as the column's type.
    pub(super) fn record_item(
        &mut self,
        function: &str,
        mut bound: Vec<Expr>,
        defined: &[Defined<'_>],
        ordinality: bool,
        span: Span,
    ) -> Result<FromItem> {
        if defined.is_empty() {
            let message = "a column definition list is required for functions returning \"record\"";
            return self.fail(span, SqlState::SYNTAX_ERROR, message);
        }
        let json = if function.starts_with("jsonb") { DataType::JSONB } else { DataType::JSON };
        let (Some(argument), true) = (bound.pop(), bound.is_empty()) else {
            return self.fail(span, SqlState::UNDEFINED_FUNCTION, format!("function {function}() does not exist"));
        };
        let argument = self.coerce(argument, json, span)?;
        let object = self.column(function, json, -1);
        let value = self.column_expr(object);
        let (mut rel, mut exprs, mut cols) = (Rel::OneRow, Vec::new(), Vec::new());
        if function.ends_with("set") {
            let elements = if json == DataType::JSONB { "jsonb_array_elements" } else { "json_array_elements" };
            let call = resolve_function(elements, &[json], false)?;
            let mut sets = vec![(object, FunctionRef(call.def), vec![argument], json)];
            if ordinality {
                let id = self.column("ordinality", DataType::INT8, -1);
                sets.push((id, FunctionRef(&ORDINALITY), Vec::new(), DataType::INT8));
            }
            rel = Rel::ProjectSet { input: Box::new(rel), sets };
        } else {
            rel = Rel::Project { input: Box::new(rel), exprs: vec![(object, argument)] };
        }
        for (name, ty) in defined {
            let (ty, typmod) = super::types::resolve(ty).map_err(|e| self.at(name.span, e))?;
            let field = self.record_field(value.clone(), &name.value, ty, typmod, name.span)?;
            let id = self.column(name.value.clone(), ty, typmod);
            exprs.push((id, field));
            cols.push(ScopeCol { name: name.value.clone(), id });
        }
        if ordinality {
            let id = match &rel {
                Rel::ProjectSet { sets, .. } => sets[1].0,
                _ => return self.unsupported(span, format!("WITH ORDINALITY of {function}()")),
            };
            exprs.push((id, self.column_expr(id)));
            cols.push(ScopeCol { name: "ordinality".into(), id });
        }
        let rel = Rel::Project { input: Box::new(rel), exprs };
        let kind = RelKind::Function;
        let entry = RelEntry { name: function.to_owned(), schema: None, oid: None, cols, scalar: false, table: None, kind };
        Ok(FromItem::of(rel, entry))
    }

    fn record_field(&mut self, object: Expr, name: &str, ty: DataType, typmod: i32, span: Span) -> Result<Expr> {
        let key = Expr::Const { value: Datum::text(name), ty: DataType::TEXT };
        if ty.base().element().is_some() || attributes(ty.base()).is_some() {
            let field = self.call_bound("json_field_as", vec![Self::null(ty), object, key], span)?;
            return self.cast(field, ty, typmod, span);
        }
        let operator = if matches!(ty, DataType::JSON | DataType::JSONB) { "->" } else { "->>" };
        let field = self.operator(operator, object, key, span, span)?;
        self.cast(field, ty, typmod, span)
    }
}
