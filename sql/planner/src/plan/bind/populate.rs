//! Functions in FROM whose results are rows of a composite type: one column for each of its fields. And `json_populate_recordset`, which makes such rows
//! of an array of objects: `json_populate_record` over the array's elements.

use sqlparser::tokenizer::Span;

use super::Binder;
use super::scope::ScopeCol;
use super::whole_row::unless_missing;
use crate::error::Result;
use crate::functions::resolve::resolve_function;
use crate::functions::{ELEMENTS_WITH_BASE, ORDINALITY};
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::*;
use crate::types::DataType;

/// The functions that such a call is made of, and the type of the array.
fn parts_of(function: &str) -> Option<(&'static str, &'static str, DataType)> {
    match function {
        "json_populate_recordset" => Some(("json_array_elements", "json_populate_record", DataType::JSON)),
        "jsonb_populate_recordset" => Some(("jsonb_array_elements", "jsonb_populate_record", DataType::JSONB)),
        _ => None,
    }
}

fn field(row: &Expr, index: usize, ty: DataType) -> Expr {
    Expr::Field { input: Box::new(row.clone()), index, ty }
}

impl Binder<'_> {
    /// `json_populate_recordset(base, array)` as an expression; the arguments back if it is no call of it.
    pub(super) fn recordset_value(&mut self, function: &str, args: Vec<Expr>, span: Span) -> Result<std::result::Result<Expr, Vec<Expr>>> {
        let Some((elements, record, json)) = parts_of(function) else { return Ok(Err(args)) };
        let [base, array] = match <[Expr; 2]>::try_from(args) {
            Ok(two) => two,
            Err(args) => return Ok(Err(args)),
        };
        let array = self.coerce(array, json, span)?;
        let (base, element) = if volatile(&base) {
            let (ty, args) = (base.ty(), vec![self.with_field_modifiers(&ELEMENTS_WITH_BASE, base), array]);
            let pair = self.set_column(FunctionRef(&ELEMENTS_WITH_BASE), function, args, (DataType::RECORD, None), span)?;
            (field(&pair, 0, ty), field(&pair, 1, json))
        } else {
            (base, self.call_bound(elements, vec![array], span)?)
        };
        // A longer set beside this one pads the elements with NULL, for which the function would return `base`.
        let is_padded = Expr::IsNull { input: Box::new(element.clone()), negated: false };
        let row = self.call_bound(record, vec![base, element], span)?;
        Ok(Ok(unless_missing(Some(is_padded), row)))
    }

    /// The same in FROM: the relation, its column and that of WITH ORDINALITY.
    pub(super) fn recordset_rel(
        &mut self,
        function: &str,
        args: &[Expr],
        ordinality: bool,
        span: Span,
    ) -> Result<Option<(Rel, Vec<ScopeCol>)>> {
        let (Some((elements, record, json)), [base, array]) = (parts_of(function), args) else { return Ok(None) };
        let array = self.coerce(array.clone(), json, span)?;
        let call = resolve_function(elements, &[json], false).map_err(|e| self.at(span, e))?;
        let element = self.column(function, json, -1);
        let mut sets = vec![(element, FunctionRef(call.def), vec![array], json)];
        let value = self.column_expr(element);
        let (mut base, mut input) = (base.clone(), Rel::OneRow);
        if volatile(&base) {
            base = self.with_field_modifiers(&ELEMENTS_WITH_BASE, base);
            self.compute_if_volatile(&mut input, &mut base);
        }
        let value = self.call_bound(record, vec![base, value], span)?;
        let id = self.column(function, value.ty(), -1);
        let mut exprs = vec![(id, value)];
        let mut cols = vec![ScopeCol { name: function.to_owned(), id }];
        if ordinality {
            let number = self.column("ordinality", DataType::INT8, -1);
            sets.push((number, FunctionRef(&ORDINALITY), Vec::new(), DataType::INT8));
            exprs.push((number, self.column_expr(number)));
            cols.push(ScopeCol { name: "ordinality".into(), id: number });
        }
        let rel = Rel::ProjectSet { input: Box::new(input), sets };
        Ok(Some((Rel::Project { input: Box::new(rel), exprs }, cols)))
    }

    /// A column for a field of a function's result.
    pub(super) fn field_column(&mut self, name: &str, field: &Expr) -> ColId {
        let id = self.column_for(name, field);
        if let Expr::Field { input, index, .. } = field
            && input.ty().base().is_composite()
        {
            self.attribute_columns.insert(id, (input.ty().base(), *index as u32 + 1));
        }
        id
    }

    /// A relation with the fields of its first column in that one's place; false: it has none, and all is as it was.
    pub(super) fn with_fields(&mut self, rel: Rel, cols: Vec<ScopeCol>) -> (Rel, Vec<ScopeCol>, bool) {
        let first = cols.first().map(|first| self.column_expr(first.id));
        let fields = first.and_then(|value| self.fields_of(value, Span::empty()).ok());
        let Some(fields) = fields else { return (rel, cols, false) };
        let (mut exprs, mut out) = (Vec::new(), Vec::new());
        for (name, field) in fields {
            let id = self.field_column(&name, &field);
            exprs.push((id, field));
            out.push(ScopeCol { name, id });
        }
        for col in cols.into_iter().skip(1) {
            exprs.push((col.id, self.column_expr(col.id)));
            out.push(col);
        }
        (Rel::Project { input: Box::new(rel), exprs }, out, true)
    }
}
