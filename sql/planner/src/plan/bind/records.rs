//! Functions that return records of columns which the statement defines: `json_to_recordset(j) AS t (a int, b text)`.

use sqlparser::ast::{self, Ident};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::from::FromItem;
use super::scope::{RelEntry, RelKind, ScopeCol};
use super::whole_row::name_array;
use crate::error::{Result, SqlState};
use crate::functions::JSON_RECORDS;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::*;
use crate::types::{DataType, Datum, Record};

/// A column that the statement defines.
pub(super) type Defined<'a> = (&'a Ident, &'a ast::DataType);

/// Whether a call makes anonymous records out of JSON objects.
pub(super) fn makes_records(function: &str, args: &[Expr]) -> bool {
    match function.strip_prefix("jsonb_").or(function.strip_prefix("json_")) {
        Some("to_record" | "to_recordset") => true,
        Some("populate_record" | "populate_recordset") => args.first().is_some_and(|base| base.ty() == DataType::RECORD),
        _ => false,
    }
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
        let (Some(argument), true) = (bound.pop(), bound.len() == usize::from(function.contains("populate"))) else {
            return self.fail(span, SqlState::UNDEFINED_FUNCTION, format!("function {function}() does not exist"));
        };
        let mut cols: Vec<ScopeCol> = Vec::new();
        for (name, ty) in defined {
            if cols.iter().any(|col| col.name == name.value) {
                return self.fail(
                    name.span,
                    SqlState::DUPLICATE_COLUMN,
                    format!("column name \"{}\" specified more than once", name.value),
                );
            }
            let (ty, typmod) = self.named_type(ty).map_err(|e| self.at(name.span, e))?;
            cols.push(ScopeCol { name: name.value.clone(), id: self.column(name.value.clone(), ty, typmod) });
        }
        let name = Expr::Const { value: Datum::text(function), ty: DataType::TEXT };
        let base = bound.pop().unwrap_or(Self::null(DataType::RECORD));
        let args = vec![name, self.column_list(&cols), base, self.coerce(argument, json, span)?];
        if ordinality {
            cols.push(ScopeCol { name: "ordinality".into(), id: self.column("ordinality", DataType::INT8, -1) });
        }
        let rel = Rel::Function { function: FunctionRef(&JSON_RECORDS), args, cols: cols.iter().map(|col| col.id).collect(), ordinality };
        Ok(FromItem::of(rel, RelEntry::new(function, cols, RelKind::Function)))
    }

    /// Names, types and modifiers of columns, as [`JSON_RECORDS`] takes them.
    fn column_list(&self, cols: &[ScopeCol]) -> Expr {
        let modifiers = cols.iter().map(|col| Datum::Int4(self.cols[col.id].typmod)).collect();
        let names = name_array(cols.iter().map(|col| &*col.name));
        let list = Record::anonymous(modifiers, cols.iter().map(|col| self.cols[col.id].ty), Some(names));
        Expr::Const { value: Datum::Record(list), ty: DataType::RECORD }
    }
}
