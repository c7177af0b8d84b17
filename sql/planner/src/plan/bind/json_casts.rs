//! Users' casts to `json` in `to_json` and its relatives.
//!
//! Functions cannot call users' routines, so the binder converts the argument first: each part that has such a cast becomes a `json` value.
//! Only the value of some anonymous records has the types of their fields. The executor finds the parts there ([`Callee::converts_parts`]).
//! As in PostgreSQL the present casts count, also in a view. These functions are not immutable, so no index depends on them.

use std::sync::Arc;

use sqlparser::tokenizer::Span;

use super::Binder;
use super::once::{Once, first_free_slot};
use super::whole_row::{row_parts, unless_missing};
use crate::catalog::descriptor::Oid;
use crate::catalog::routine::Routine;
use crate::error::Result;
use crate::functions::records::RESHAPED_ARRAY;
use crate::functions::{function_by_oid, resolve_function, spread};
use crate::plan::expr::{Expr, FunctionRef, SubqueryKind};
use crate::plan::logical::{Rel, Subquery, volatile};
use crate::plan::routine::{self, Callee};
use crate::types::own::attributes;
use crate::types::{DataType, NO_TYPMOD};

/// Whether a built-in function writes its arguments as JSON. Aggregates call `to_json` or `to_jsonb`.
pub(super) fn writes_json(function: &str) -> bool {
    let name = function.strip_prefix(spread::PREFIX).unwrap_or(function);
    matches!(name, "to_json" | "to_jsonb" | "row_to_json" | "array_to_json")
        || matches!(name, "json_build_array" | "jsonb_build_array" | "json_build_object" | "jsonb_build_object")
}

fn is_null(value: &Expr) -> Option<Expr> {
    Some(Expr::IsNull { input: Box::new(value.clone()), negated: false })
}

impl Binder<'_> {
    /// The function of a user's cast from a scalar type to `json`. PostgreSQL looks for none from its own types.
    pub(super) fn json_cast(&self, ty: DataType) -> Option<Oid> {
        let ty = ty.base();
        if ty.is_array() || ty.is_composite() || !(ty.is_own() || ty.extension().is_some()) {
            return None;
        }
        let mut casts = self.cx.catalog.user_objects_of(self.cx.database).iter().filter_map(|object| object.cast());
        casts.find(|cast| (cast.from, cast.to) == (ty, DataType::JSON) && cast.function != 0).map(|cast| cast.function)
    }

    /// Whether a type, or an element or attribute of it, has a [`Self::json_cast`].
    fn contains_json_cast(&self, ty: DataType) -> bool {
        self.json_cast(ty).is_some()
            || ty.base().element().is_some_and(|element| self.contains_json_cast(element))
            || attributes(ty).is_some_and(|all| all.iter().flatten().any(|attribute| self.contains_json_cast(attribute.ty)))
    }

    /// The same for a value, whose anonymous records may have known fields.
    fn needs_json_cast(&self, value: &Expr) -> bool {
        match (value, row_parts(value)) {
            (Expr::Row { fields: parts } | Expr::Array { elements: parts, .. }, _) if !parts.is_empty() => {
                parts.iter().any(|part| self.needs_json_cast(part))
            }
            (_, Some(row)) => row.fields.iter().any(|(_, field)| self.needs_json_cast(field)),
            _ => {
                self.has_unknown_fields(value)
                    || self.contains_json_cast(value.ty())
                    || self.record_fields(value).is_some_and(|fields| fields.iter().any(|(_, ty)| self.contains_json_cast(*ty)))
            }
        }
    }

    /// Whether a value holds anonymous records whose fields are not known here.
    fn has_unknown_fields(&self, value: &Expr) -> bool {
        let is_anonymous = |ty: DataType| matches!(ty, DataType::RECORD | DataType::RECORD_ARRAY);
        is_anonymous(value.ty()) && self.record_fields(value).is_none_or(|fields| fields.iter().any(|(_, ty)| is_anonymous(*ty)))
    }

    /// Such a value inside one call for each cast to `json` that the database has.
    fn with_parts_converted(&mut self, mut value: Expr) -> Expr {
        let catalog = self.cx.catalog;
        let casts = catalog.user_objects_of(self.cx.database).iter().filter_map(|object| object.cast());
        for cast in casts.filter(|cast| cast.to == DataType::JSON && !cast.from.is_domain()) {
            let Some(function) = self.json_cast(cast.from) else { continue };
            let built_in = || function_by_oid(function).map(|def| Arc::new(Routine::of_built_in(def)));
            let Some(routine) = catalog.routine(function).cloned().or_else(built_in) else { continue };
            self.asked.calls(function);
            let callee = Callee { converts_parts: Some(cast.from), ..Callee::new(&routine, vec![cast.from], DataType::JSON) };
            let (function, ty) = (routine::function(routine.volatility(), false), value.ty());
            value = Expr::ExecutorCall { function, args: vec![callee.to_expr(), value], ty };
        }
        value
    }

    /// The arguments of a function that writes them as JSON, with users' casts applied.
    pub(super) fn with_json_casts(&mut self, args: Vec<Expr>, span: Span) -> Result<Vec<Expr>> {
        let objects = self.cx.catalog.user_objects_of(self.cx.database);
        if !objects.iter().filter_map(|object| object.cast()).any(|cast| cast.to == DataType::JSON) {
            return Ok(args);
        }
        args.into_iter().map(|arg| self.cast_parts_to_json(arg, span)).collect()
    }

    fn cast_parts_to_json(&mut self, value: Expr, span: Span) -> Result<Expr> {
        if !self.needs_json_cast(&value) {
            return Ok(value);
        }
        if let Some(row) = row_parts(&value) {
            return Ok(unless_missing(row.missing, self.row_with_json_casts(row.fields, span)?));
        }
        match value {
            Expr::Row { fields } => Ok(Expr::Row { fields: self.with_json_casts(fields, span)? }),
            Expr::Array { elements, element: DataType::RECORD, nested } => {
                Ok(Expr::Array { elements: self.with_json_casts(elements, span)?, element: DataType::RECORD, nested })
            }
            value if self.has_unknown_fields(&value) => Ok(self.with_parts_converted(value)),
            array if array.ty().base().is_array() => self.array_with_json_casts(array, span),
            value => {
                let mut once = Once::among([&value]);
                let value = once.share(value);
                let missing = is_null(&value);
                let converted = match self.json_cast(value.ty()) {
                    Some(function) => {
                        let base = value.ty().base();
                        let value = self.coerce(value, base, span)?;
                        self.call_by_oid(function, vec![value], span)?
                    }
                    None => {
                        // The syntax has no `(value).*` to record.
                        let recording = self.recording.take();
                        let fields = self.fields_of(value, span);
                        self.recording = recording;
                        self.row_with_json_casts(fields?, span)?
                    }
                };
                Ok(once.around(unless_missing(missing, converted)))
            }
        }
    }

    fn row_with_json_casts(&mut self, fields: Vec<(String, Expr)>, span: Span) -> Result<Expr> {
        let converted = fields.into_iter().map(|(name, field)| Ok((name, self.cast_parts_to_json(field, span)?)));
        let fields = converted.collect::<Result<_>>()?;
        Ok(self.named_row(fields))
    }

    /// `(SELECT reshaped(a, ARRAY(SELECT converted(e) FROM unnest(a) e)) FROM (SELECT array AS a) s)`
    fn array_with_json_casts(&mut self, array: Expr, span: Span) -> Result<Expr> {
        if volatile(&array) || first_free_slot(&array) > 0 {
            return self.unsupported(span, "a user's cast to json of the elements of a volatile or very large array expression");
        }
        let unnest = resolve_function("unnest", &[array.ty().base()], false)?;
        let (whole, element) = (self.column("array", array.ty(), NO_TYPMOD), self.column("unnest", unnest.returns, NO_TYPMOD));
        let args = vec![self.column_expr(whole)];
        let elements = Rel::Function { function: FunctionRef(unnest.def), args, cols: vec![element], ordinality: false };
        let converted = self.cast_parts_to_json(self.column_expr(element), span)?;
        let (kind, ty) = (SubqueryKind::Array { element: converted.ty() }, converted.ty().array_of());
        let flat = self.subquery_over(elements, converted, kind, ty);
        let reshaped = Expr::Call { function: FunctionRef(&RESHAPED_ARRAY), args: vec![self.column_expr(whole), flat], ty };
        let one_row = Rel::Project { input: Box::new(Rel::OneRow), exprs: vec![(whole, array)] };
        Ok(self.subquery_over(one_row, reshaped, SubqueryKind::Scalar, ty))
    }

    /// A subquery that selects `value` from `input`.
    fn subquery_over(&mut self, input: Rel, value: Expr, kind: SubqueryKind, ty: DataType) -> Expr {
        let id = self.column("?column?", value.ty(), NO_TYPMOD);
        let rel = Rel::Project { input: Box::new(input), exprs: vec![(id, value)] };
        let (index, free) = (self.subqueries.len(), rel.free(&self.subqueries));
        self.subqueries.push(Subquery { rel, cols: vec![id], free });
        self.subqueries[index].reference(index, kind, ty)
    }
}
