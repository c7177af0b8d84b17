//! Assignments to parts of a column: elements and slices of arrays, paths of jsonb values, fields of composite values.

use sqlparser::ast::{self, Spanned, Subscript};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::access::Index;
use super::target::{Source, is_default};
use crate::catalog::descriptor::*;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::assign;
use crate::grammar::CloneTree;
use crate::grammar::ast_extensions::Step;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::ColId;
use crate::types::casts::CastContext;
use crate::types::{DataType, Datum, NO_TYPMOD};

/// New values of columns, and which of them are only changed in parts.
pub(super) struct Assigned {
    pub values: Vec<(u32, Expr)>,
    pub parts: Vec<u32>,
}

fn subscript_of(step: &Step<'_>) -> Option<Subscript> {
    match step {
        Step::Field { .. } => None,
        Step::Element { index } => Some(Subscript::Index { index: (*index).clone_tree() }),
        Step::Slice { lower, upper } => Some(Subscript::Slice {
            lower_bound: lower.map(CloneTree::clone_tree),
            upper_bound: upper.map(CloneTree::clone_tree),
            stride: None,
        }),
    }
}

/// The steps before the first field, the field, and what leads on from there.
fn at_field<'s, 'a>(steps: &'s [Step<'a>]) -> Option<(&'s [Step<'a>], &'a ast::Ident, &'s [Step<'a>])> {
    let field = |step: &Step<'a>| if let Step::Field { name } = step { Some(*name) } else { None };
    let (at, field) = steps.iter().enumerate().find_map(|(at, step)| Some((at, field(step)?)))?;
    Some((&steps[..at], field, &steps[at + 1..]))
}

impl Binder<'_> {
    /// Adds an assignment to a part of a column: to what earlier ones have made of it, or to its old value.
    pub(super) fn assign_part(
        &mut self,
        column: &ColumnDescriptor,
        table: &TableDescriptor,
        steps: &[Step<'_>],
        value: &Source<'_>,
        old: &[ColId],
        out: &mut Assigned,
    ) -> Result<()> {
        let span = value.span();
        self.refuse_generated(column, "updated", span)?;
        let earlier = out.parts.contains(&column.id).then(|| out.values.iter().position(|v| v.0 == column.id)).flatten();
        let base = match earlier {
            Some(at) => match out.values.remove(at).1 {
                // The domain is asked about the whole in the end.
                Expr::Domain { input, .. } => *input,
                value => value,
            },
            None => {
                let at = table.columns.iter().position(|c| c.id == column.id).and_then(|n| old.get(n));
                self.column_expr(*at.ok_or_else(|| SqlError::internal("a target without its old value"))?)
            }
        };
        let whole = self.with_part_from(column, steps, base, value)?;
        out.values.push((column.id, self.put_together(whole, column.ty)?));
        out.parts.push(column.id);
        Ok(())
    }

    /// `base` with a value in the place that the steps lead to.
    pub(super) fn with_part(&mut self, column: &ColumnDescriptor, steps: &[Step<'_>], base: Expr, value: &ast::Expr) -> Result<Expr> {
        let part = self.part_value(column, steps, value)?;
        self.within(column, steps, base, part, value.span())
    }

    /// The same for a value that may be bound already.
    pub(super) fn with_part_from(&mut self, column: &ColumnDescriptor, steps: &[Step<'_>], base: Expr, value: &Source<'_>) -> Result<Expr> {
        match value {
            Source::Written(value) => self.with_part(column, steps, base, value),
            Source::Bound(value, span) => {
                let ty = self.part_type(column, steps, *span)?;
                let part = self.assign_to_part(value.clone(), column, ty, *span)?;
                self.within(column, steps, base, part, *span)
            }
        }
    }

    /// A value made of parts, with what a domain demands of it.
    pub(super) fn put_together(&mut self, whole: Expr, ty: DataType) -> Result<Expr> {
        if ty.is_domain() || ty.element().is_some_and(|element| element.is_domain()) { self.checked(whole, ty) } else { Ok(whole) }
    }

    /// The modifier with which a literal for the place that the steps lead to is read: the fields of an interval decide what a bare number means.
    pub(super) fn literal_modifier(&self, column: &ColumnDescriptor, steps: &[Step<'_>], span: Span) -> Result<i32> {
        if let Some((before, field, behind)) = at_field(steps) {
            let holder = ColumnDescriptor { ty: self.part_type(column, before, span)?, ..column.clone() };
            return self.literal_modifier(&self.target_field(&holder, field)?.1, behind, span);
        }
        let is_interval = self.part_type(column, steps, span)? == DataType::INTERVAL;
        Ok(if is_interval { column.ty.base_with(column.typmod).1 } else { NO_TYPMOD })
    }

    /// The type of what the steps lead to.
    pub(super) fn part_type(&self, column: &ColumnDescriptor, steps: &[Step<'_>], span: Span) -> Result<DataType> {
        if steps.is_empty() {
            return Ok(column.ty);
        }
        if let Some((before, field, behind)) = at_field(steps) {
            let holder = ColumnDescriptor { ty: self.part_type(column, before, span)?, ..column.clone() };
            let (_, inner) = self.target_field(&holder, field)?;
            return self.part_type(&inner, behind, span);
        }
        if column.ty.base() == DataType::JSONB {
            return Ok(DataType::JSONB);
        }
        match column.ty.base().element() {
            Some(_) if steps.iter().any(|s| matches!(s, Step::Slice { .. })) => Ok(column.ty),
            Some(element) => Ok(element),
            None => {
                let message = format!("cannot subscript type {} because it does not support subscripting", column.ty.name());
                self.fail(span, SqlState::DATATYPE_MISMATCH, message)
            }
        }
    }

    fn part_value(&mut self, column: &ColumnDescriptor, steps: &[Step<'_>], value: &ast::Expr) -> Result<Expr> {
        if is_default(value) {
            let what = if matches!(steps.last(), Some(Step::Field { .. })) { "a subfield" } else { "an array element" };
            return self.fail(value.span(), SqlState::FEATURE_NOT_SUPPORTED, format!("cannot set {what} to DEFAULT"));
        }
        let ty = self.part_type(column, steps, value.span())?;
        let mut bound = self.expr(value)?;
        if bound.ty() == DataType::UNKNOWN && ty == DataType::INTERVAL {
            bound = self.assign(bound, &column.name, ty, self.literal_modifier(column, steps, value.span())?, value.span())?;
        }
        self.assign_to_part(bound, column, ty, value.span())
    }

    /// Coerces the value of a part of a column.
    pub(super) fn assign_to_part(&mut self, value: Expr, column: &ColumnDescriptor, ty: DataType, span: Span) -> Result<Expr> {
        let from = value.ty();
        match self.try_coerce(value, ty, -1, CastContext::Assignment, span)? {
            Some(value) => Ok(value),
            None => {
                let message = format!(
                    "subscripted assignment to \"{}\" requires type {} but expression is of type {}",
                    column.name,
                    ty.name(),
                    from.name()
                );
                let error = SqlError::new(SqlState::DATATYPE_MISMATCH, message).hint("You will need to rewrite or cast the expression.");
                Err(self.at(span, error))
            }
        }
    }

    /// `base` with `value` in the place that the steps lead to.
    pub(super) fn within(&mut self, column: &ColumnDescriptor, steps: &[Step<'_>], base: Expr, value: Expr, span: Span) -> Result<Expr> {
        if steps.is_empty() {
            return self.assign(value, &column.name, column.ty, column.typmod, span);
        }
        self.part_type(column, steps, span)?;
        if let Some((before, field, behind)) = at_field(steps) {
            // The composite value that has the field gets a new one, and takes the place of the old one.
            let subscripts: Vec<Subscript> = before.iter().filter_map(subscript_of).collect();
            let indices = subscripts.iter().map(|s| self.subscript(s)).collect::<Result<Vec<_>>>()?;
            // The subscripts find the old element and the place of the new one, and are computed once.
            let mut once = self.once([&base, &value]);
            let indices: Vec<Index> =
                indices.into_iter().map(|(l, u, slice)| (l.map(|l| once.share(l)), u.map(|u| once.share(u)), slice)).collect();
            let old = self.subscripted(base.clone(), indices.clone(), span)?;
            let holder = ColumnDescriptor { ty: old.ty(), ..column.clone() };
            let (at, inner) = self.target_field(&holder, field)?;
            let part = Expr::Field { input: Box::new(old.clone()), index: at, ty: inner.ty };
            let part = self.within(&inner, behind, part, value, span)?;
            let new = Self::with_field(holder.ty, &old, at, part);
            return if before.is_empty() { Ok(new) } else { Ok(once.around(Self::with_elements(column, base, new, indices))) };
        }
        let subscripts: Vec<Subscript> = steps.iter().filter_map(subscript_of).collect();
        let subscripts: Vec<&Subscript> = subscripts.iter().collect();
        // The modifier of an array is that of its elements.
        let (ty, typmod) = (value.ty(), column.ty.base_with(column.typmod).1);
        let value = if typmod == NO_TYPMOD { value } else { self.assign(value, &column.name, ty, typmod, span)? };
        if column.ty.base() == DataType::JSONB {
            let number = match steps.first() {
                Some(Step::Element { index }) => {
                    let ty = self.expr(index)?.ty();
                    ty != DataType::UNKNOWN && crate::types::find_cast(ty, DataType::INT4, CastContext::Implicit).is_some()
                }
                _ => false,
            };
            let args = vec![base, value, self.jsonb_path(&subscripts)?, Expr::Const { value: Datum::Bool(number), ty: DataType::BOOL }];
            return Ok(Expr::Call { function: FunctionRef(&assign::JSONB_PATH), args, ty: DataType::JSONB });
        }
        let bounds = subscripts.iter().map(|s| self.subscript(s)).collect::<Result<Vec<_>>>()?;
        Ok(Self::with_elements(column, base, value, bounds))
    }

    /// The array `base` with a new element or slice.
    fn with_elements(column: &ColumnDescriptor, base: Expr, value: Expr, bounds: Vec<Index>) -> Expr {
        let element = column.ty.base().element().unwrap_or(column.ty);
        let flag = |on: bool| Expr::Const { value: Datum::Bool(on), ty: DataType::BOOL };
        let null = || Self::null(DataType::INT4);
        if !bounds.iter().any(|b| b.2) {
            let mut args = vec![base, value, Expr::Const { value: Datum::Oid(element.0), ty: DataType::OID }];
            args.extend(bounds.into_iter().filter_map(|b| b.1));
            return Expr::Call { function: FunctionRef(&assign::ARRAY_ELEMENT), args, ty: column.ty };
        }
        // A NULL array becomes an empty one, even if the slice is NULL.
        let empty = Expr::Array { elements: Vec::new(), element: element.stored(), nested: false };
        let mut args = vec![Expr::Coalesce { args: vec![base, empty], ty: column.ty }, value];
        for (lower, upper, slice) in bounds {
            // `[n]` beside a slice means `[1:n]`.
            let lower = if slice { lower } else { Some(Expr::Const { value: Datum::Int4(1), ty: DataType::INT4 }) };
            for bound in [lower, upper] {
                let given = bound.is_some();
                args.push(bound.unwrap_or_else(null));
                args.push(flag(given));
            }
        }
        Expr::Call { function: FunctionRef(&assign::ARRAY_SLICE), args, ty: column.ty }
    }
}
