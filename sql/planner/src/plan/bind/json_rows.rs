//! Whole rows as arguments of functions that make JSON. Records do not carry the names of their columns: the row arrives as JSON.

use sqlparser::ast;

use super::Binder;
use super::scope::idents;
use crate::error::Result;
use crate::plan::expr::Expr;
use crate::types::{DataType, Datum};

/// The function that makes an object of names and values.
const OF_ROW: &str = "json_of_row";

/// Functions that show the columns of a row by their names.
const READERS: [&str; 12] = [
    "row_to_json",
    "to_json",
    "to_jsonb",
    "array_to_json",
    "json_agg",
    "jsonb_agg",
    "json_build_object",
    "jsonb_build_object",
    "json_build_array",
    "jsonb_build_array",
    "json_object_agg",
    "jsonb_object_agg",
];

/// Whether an argument is a whole row as JSON.
pub(super) fn is_row(argument: &Expr) -> bool {
    match argument {
        Expr::Call { function, .. } => function.0.name == OF_ROW,
        // One that may be missing.
        Expr::Case { otherwise: Some(value), .. } => is_row(value),
        _ => false,
    }
}

/// Whether an argument is an array of whole rows.
fn collects(e: &ast::Expr) -> bool {
    matches!(e, ast::Expr::Function(call) if idents(&call.name).last().is_some_and(|name| name.value == "array_agg"))
}

impl Binder<'_> {
    /// Binds the arguments of a function.
    pub(super) fn argument_values(&mut self, function: &str, exprs: &[&ast::Expr]) -> Result<Vec<Expr>> {
        let collected = std::mem::take(&mut self.collects_json) && function == "array_agg";
        let reads = collected || READERS.contains(&function);
        let mut out = Vec::with_capacity(exprs.len());
        for (at, e) in exprs.iter().enumerate() {
            self.collects_json = reads && collects(e);
            let bound = self.expr(e)?;
            self.collects_json = false;
            let missing = self.is_missing(e, &bound);
            // The second argument of row_to_json is none of these.
            let value = if reads && (at == 0 || function != "row_to_json") { self.row_as_json(e, &bound)? } else { None };
            out.push(Self::unless_missing(missing, value.unwrap_or(bound)));
        }
        Ok(out)
    }

    /// The whole row of a relation or of a variable as JSON; `None` for anything else.
    fn row_as_json(&mut self, e: &ast::Expr, bound: &Expr) -> Result<Option<Expr>> {
        let Expr::Row { fields } = bound else { return Ok(None) };
        // The relation may have names of its own for what are columns of another one. A table's row has the names of its type.
        let relation = match e {
            ast::Expr::Identifier(name) => {
                if let Some(fields) = self.variable_fields(&ast::ObjectName::from(vec![name.clone()]))? {
                    let pairs = fields.into_iter().flat_map(|(field, value)| [called(&field), value]).collect();
                    return self.call_bound(OF_ROW, pairs, name.span).map(Some);
                }
                Some(name)
            }
            ast::Expr::QualifiedWildcard(name, _) => idents(name).last().copied(),
            _ => return Ok(None),
        };
        let relation = relation.map(|name| &name.value);
        let entry = self.scopes.iter().rev().find_map(|scope| scope.entries.iter().find(|r| Some(&r.name) == relation));
        let named = entry.filter(|entry| entry.table.is_none() && entry.cols.len() == fields.len()).map(|entry| &entry.cols);
        let mut pairs = Vec::with_capacity(fields.len() * 2);
        for (i, field) in fields.iter().enumerate() {
            let Expr::Column { ordinal, .. } = field else { return Ok(None) };
            pairs.push(called(named.map_or(&self.cols[*ordinal].name, |cols| &cols[i].name)));
            pairs.push(field.clone());
        }
        self.call_bound(OF_ROW, pairs, ast::Spanned::span(e)).map(Some)
    }
}

fn called(name: &str) -> Expr {
    Expr::Const { value: Datum::text(name), ty: DataType::TEXT }
}
