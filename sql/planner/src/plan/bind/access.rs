//! Arrays, rows and jsonb values: how they are made of their parts, and how subscripts and fields find the parts again.

use sqlparser::ast::{self, AccessExpr, Spanned, Subscript};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::row_subquery::bare;
use crate::error::{Result, SqlError, SqlState};
use crate::plan::expr::Expr;
use crate::types::array::MAX_DIMENSIONS;
use crate::types::other::shapes;
use crate::types::{DataType, Datum};

/// A bound subscript: lower and upper bound, and whether it is a slice.
pub(super) type Index = (Option<Expr>, Option<Expr>, bool);

/// Wraps an expression so that it is one value in a row that the binder builds. Parentheses do not keep `t.*` from expanding, but an empty
/// access chain does.
pub(super) fn one_value(e: ast::Expr) -> ast::Expr {
    if matches!(bare(&e), ast::Expr::QualifiedWildcard(..)) {
        return ast::Expr::CompoundFieldAccess { root: Box::new(e), access_chain: Vec::new() };
    }
    ast::Expr::Nested(Box::new(e))
}

impl Binder<'_> {
    pub(super) fn array(&mut self, elements: &[ast::Expr], span: Span) -> Result<Expr> {
        if elements.is_empty() {
            let error = SqlError::new(SqlState::INDETERMINATE_DATATYPE, "cannot determine type of empty array")
                .hint("Explicitly cast to the desired type, for example ARRAY[]::integer[].");
            return Err(self.at(span, error));
        }
        let spans: Vec<Span> = elements.iter().map(Spanned::span).collect();
        let mut bound = Vec::with_capacity(elements.len());
        for e in elements {
            bound.push(self.expr(e)?);
        }
        let (elements, ty) = self.unify(bound, "ARRAY", &spans)?;
        match ty.element() {
            Some(inner) if ty != DataType::INT2VECTOR && ty != DataType::OIDVECTOR => {
                Ok(Expr::Array { elements, element: inner, nested: true })
            }
            _ => {
                if ty.array_type().is_none() {
                    return self.fail(span, SqlState::UNDEFINED_OBJECT, format!("could not find array type for data type {}", ty.name()));
                }
                Ok(Expr::Array { elements, element: ty, nested: false })
            }
        }
    }

    pub(super) fn array_of_type(
        &mut self,
        elements: &[ast::Expr],
        array: DataType,
        element: DataType,
        typmod: i32,
        span: Span,
    ) -> Result<Expr> {
        let mut bound = Vec::with_capacity(elements.len());
        for e in elements {
            bound.push(match super::row_subquery::bare(e) {
                ast::Expr::Array(inner) => self.array_of_type(&inner.elem, array, element, typmod, e.span())?,
                _ => self.expr(e)?,
            });
        }
        let is_array = |ty: DataType| ty.element().is_some() && ![element, DataType::INT2VECTOR, DataType::OIDVECTOR].contains(&ty);
        let nested = bound.iter().any(|value| is_array(value.ty()));
        let mut out = Vec::with_capacity(elements.len());
        for (e, value) in elements.iter().zip(bound) {
            out.push(match e {
                ast::Expr::Array(_) => value,
                _ if nested => self.cast(value, array, typmod, span)?,
                _ => self.cast(value, element, typmod, e.span())?,
            });
        }
        Ok(Expr::Array { elements: out, element, nested })
    }

    /// Gives `ARRAY[…]::oidvector` its type. The text form refuses NULL elements, as the vector types do. Other arrays stay as they are.
    pub(super) fn array_as_vector(&mut self, array: Expr, to: DataType, span: Span) -> Result<Expr> {
        if !matches!(to, DataType::INT2VECTOR | DataType::OIDVECTOR) {
            return Ok(array);
        }
        if matches!(array, Expr::Array { nested: true, .. }) {
            return self.fail(span, SqlState::DATATYPE_MISMATCH, format!("array is not a valid {}", to.name()));
        }
        let text = |text: &str| Expr::Const { value: crate::types::Datum::text(text), ty: DataType::TEXT };
        let joined = self.call_bound("array_to_string", vec![array, text(" "), text("NULL")], span)?;
        self.cast(joined, to, crate::types::NO_TYPMOD, span)
    }

    /// A row; `t.*` and `(r).*` in it are their columns.
    pub(super) fn row(&mut self, items: &[&ast::Expr]) -> Result<Expr> {
        let mut fields = Vec::with_capacity(items.len());
        for e in items {
            match self.expanded(e)? {
                Some(columns) => fields.extend(columns.into_iter().map(|c| c.1)),
                None => fields.push(self.expr(e)?),
            }
        }
        Ok(Expr::Row { fields })
    }

    /// The columns that `t.*`, `(t.*)` or `(r).*` stands for, with their names. `None`: it is none of these.
    pub(super) fn expanded(&mut self, e: &ast::Expr) -> Result<Option<Vec<(String, Expr)>>> {
        match e {
            ast::Expr::QualifiedWildcard(name, _) => {
                if let Some(fields) = self.variable_fields(name)? {
                    return Ok(Some(fields));
                }
                let mut entry = self.relation_in_sight(name)?;
                entry.cols.retain(|col| col.is_known());
                self.record_star(super::scope::name_span(name), &entry.cols);
                entry.cols.iter().for_each(|c| self.asked.read(c.id));
                Ok(Some(entry.cols.into_iter().map(|c| (c.name, self.column_expr(c.id))).collect()))
            }
            ast::Expr::Nested(_) if self.is_star_in_parentheses(e) => {
                let columns = self.expanded(bare(e))?;
                self.check_recorded_star(bare(e))?;
                Ok(columns)
            }
            ast::Expr::CompoundFieldAccess { root, access_chain } => match access_chain.split_last() {
                Some((AccessExpr::Dot(ast::Expr::Wildcard(_)), before)) => {
                    if before.is_empty() {
                        self.record_row_access(root, None);
                    }
                    let value = if before.is_empty() { self.expr(root)? } else { self.access(root, before)? };
                    super::once::check_expansion(&value)?;
                    match self.columns_named(root, &value).filter(|_| before.is_empty()) {
                        Some(columns) => Ok(Some(columns)),
                        None => self.fields_of(value, root.span()).map(Some),
                    }
                }
                _ => Ok(None),
            },
            _ => Ok(None),
        }
    }

    /// The fields of a record by name.
    pub(super) fn fields_of(&mut self, value: Expr, span: Span) -> Result<Vec<(String, Expr)>> {
        self.record_expansion(span, value.ty());
        if let Some(fields) = self.composite_fields(&value) {
            return Ok(fields);
        }
        match self.record_fields(&value) {
            Some(fields) => Ok(fields.iter().enumerate().map(|(index, (name, ty))| (name.clone(), field_at(&value, index, *ty))).collect()),
            None if value.ty() == DataType::RECORD => {
                self.fail(span, SqlState::FEATURE_NOT_SUPPORTED, "record type has not been registered")
            }
            None => self.fail(span, SqlState::WRONG_OBJECT_TYPE, format!("type {} is not composite", value.ty().name())),
        }
    }

    /// `a[1]`, `a[1:2]`, `(r).f`, `t.a[1]`.
    pub(super) fn access(&mut self, root: &ast::Expr, chain: &[AccessExpr]) -> Result<Expr> {
        if let Some(AccessExpr::Dot(ast::Expr::Identifier(field))) = chain.first() {
            self.record_row_access(root, Some(field));
        }
        let mut value = self.expr(root)?;
        let mut at = 0;
        if let (Some(AccessExpr::Dot(ast::Expr::Identifier(name))), Some(columns)) = (chain.first(), self.columns_named(root, &value)) {
            let mut found = columns.into_iter().filter(|column| column.0 == name.value);
            match (found.next(), found.next()) {
                (Some(column), None) => (value, at) = (column.1, 1),
                (Some(_), Some(_)) => {
                    return self.fail(name.span, SqlState::AMBIGUOUS_COLUMN, format!("column reference \"{}\" is ambiguous", name.value));
                }
                (None, _) => {
                    let relation = super::names::name_of(root).map(|name| name.0).unwrap_or_default();
                    return self.fail(root.span(), SqlState::UNDEFINED_COLUMN, format!("column {relation}.{} does not exist", name.value));
                }
            }
        }
        while at < chain.len() {
            if let AccessExpr::Dot(field) = &chain[at] {
                self.record_selection(field, value.ty());
                let field = self.present_field(field)?;
                value = self.field(value, &field)?;
                at += 1;
                continue;
            }
            let subscripts: Vec<&Subscript> =
                chain[at..].iter().map_while(|a| if let AccessExpr::Subscript(s) = a { Some(s) } else { None }).collect();
            at += subscripts.len();
            value = self.element(value, &subscripts, root.span())?;
        }
        Ok(value)
    }

    /// What subscripts find in an array or a jsonb value.
    fn element(&mut self, value: Expr, subscripts: &[&Subscript], span: Span) -> Result<Expr> {
        if value.ty().base() == DataType::JSONB {
            let mut path = self.jsonb_path(subscripts)?;
            if self.has_grouping_sets() {
                // It is not the same group as the operator. Constant folding removes this cast.
                let ty = path.ty();
                path = Expr::Cast { input: Box::new(path), from: ty, to: ty, typmod: -1, explicit: true };
            }
            return self.operator("#>", value, path, span, span);
        }
        let indices = subscripts.iter().map(|s| self.subscript(s)).collect::<Result<Vec<_>>>()?;
        // A slice of a vector is an ordinary array.
        let value = match value.ty().element().filter(|_| value.ty().is_vector()) {
            Some(element) => self.cast(value, element.array_of(), -1, span)?,
            None => value,
        };
        self.subscripted(value, indices, span)
    }

    /// Subscripts of a jsonb value: each is a key of an object, or a place in an array.
    pub(super) fn jsonb_path(&mut self, subscripts: &[&Subscript]) -> Result<Expr> {
        let mut elements = Vec::with_capacity(subscripts.len());
        for subscript in subscripts {
            let index = match subscript {
                Subscript::Index { index } => index,
                Subscript::Slice { lower_bound, upper_bound, .. } => {
                    let span = lower_bound.as_ref().or(upper_bound.as_ref()).map_or_else(Span::empty, Spanned::span);
                    return self.fail(span, SqlState::DATATYPE_MISMATCH, "jsonb subscript does not support slices");
                }
            };
            let bound = self.expr(index)?;
            let (span, ty) = (index.span(), bound.ty());
            let context = crate::types::casts::CastContext::Implicit;
            let number = if ty == DataType::UNKNOWN { None } else { self.try_coerce(bound.clone(), DataType::INT4, -1, context, span)? };
            let text = match number {
                Some(number) => Some(self.cast(number, DataType::TEXT, -1, span)?),
                None => self.try_coerce(bound, DataType::TEXT, -1, context, span)?,
            };
            let Some(text) = text else {
                let error = SqlError::new(SqlState::DATATYPE_MISMATCH, format!("subscript type {} is not supported", ty.name()))
                    .hint("jsonb subscript must be coercible to either integer or text.");
                return Err(self.at(span, error));
            };
            elements.push(text);
        }
        Ok(Expr::Array { elements, element: DataType::TEXT, nested: false })
    }

    pub(super) fn subscript(&mut self, subscript: &Subscript) -> Result<Index> {
        let mut index = |e: &ast::Expr| -> Result<Expr> {
            let bound = self.expr(e)?;
            let ty = bound.ty();
            match self.try_coerce(bound, DataType::INT4, -1, crate::types::casts::CastContext::Assignment, e.span())? {
                Some(bound) => Ok(bound),
                None => {
                    self.fail(e.span(), SqlState::DATATYPE_MISMATCH, format!("array subscript must have type integer, not {}", ty.name()))
                }
            }
        };
        match subscript {
            Subscript::Index { index: i } => Ok((None, Some(index(i)?), false)),
            Subscript::Slice { lower_bound, upper_bound, stride: None } => {
                let lower = lower_bound.as_ref().map(&mut index).transpose()?;
                let upper = upper_bound.as_ref().map(&mut index).transpose()?;
                Ok((lower, upper, true))
            }
            Subscript::Slice { .. } => Err(SqlError::new(SqlState::SYNTAX_ERROR, "syntax error at or near \":\"")),
        }
    }

    /// `typname[0]`: names count from zero, and have bytes for elements.
    fn byte_of_name(&mut self, name: Expr, at: Expr, span: Span) -> Result<Expr> {
        let number = |n: i32| Expr::Const { value: Datum::Int4(n), ty: DataType::INT4 };
        let mut once = self.once([]);
        let (text, at) = (self.cast(name, DataType::TEXT, -1, span)?, once.share(at));
        let inside = vec![self.operator(">=", at.clone(), number(0), span, span)?, self.operator("<", at.clone(), number(64), span, span)?];
        let from = self.operator("+", at, number(1), span, span)?;
        // The format `escape` leads to the bytes and back with immutable functions, and `"char"` reads its octal form.
        let string = |text: &str| Expr::Const { value: Datum::text(text), ty: DataType::TEXT };
        let escaped = self.call_bound("replace", vec![text, string("\\"), string("\\\\")], span)?;
        let bytes = self.call_bound("decode", vec![escaped, string("escape")], span)?;
        let byte = self.call_bound("substr", vec![bytes, from, number(1)], span)?;
        let byte = self.call_bound("encode", vec![byte, string("escape")], span)?;
        let branches = vec![(Expr::And(inside), self.cast(byte, DataType::CHAR_INTERNAL, -1, span)?)];
        Ok(once.around(Expr::Case { branches, otherwise: None, ty: DataType::CHAR_INTERNAL }))
    }

    pub(super) fn subscripted(&mut self, input: Expr, indices: Vec<Index>, span: Span) -> Result<Expr> {
        if indices.is_empty() {
            return Ok(input);
        }
        let ty = input.ty().base();
        if ty == DataType::NAME
            && let [(None, Some(at), false)] = &indices[..]
        {
            return self.byte_of_name(input, at.clone(), span);
        }
        if let (Some(part), [(None, Some(_), false)]) = (shapes::part_type(ty), &indices[..]) {
            return Ok(Expr::Subscript { input: Box::new(input), indices, ty: part });
        }
        if indices.len() > MAX_DIMENSIONS {
            let message = format!("number of array dimensions ({}) exceeds the maximum allowed ({MAX_DIMENSIONS})", indices.len());
            return self.fail(span, SqlState::PROGRAM_LIMIT_EXCEEDED, message);
        }
        let Some(element) = ty.element() else {
            return self.fail(
                span,
                SqlState::DATATYPE_MISMATCH,
                format!("cannot subscript type {} because it does not support subscripting", ty.name()),
            );
        };
        // One slice makes all of them slices; `[n]` beside a slice means `[1:n]`.
        let slice = indices.iter().any(|i| i.2);
        let indices = indices
            .into_iter()
            .map(|(lower, upper, is_slice)| {
                let one = || Some(Expr::Const { value: Datum::Int4(1), ty: DataType::INT4 });
                if slice && !is_slice { (one(), upper, true) } else { (lower, upper, is_slice) }
            })
            .collect();
        Ok(Expr::Subscript { input: Box::new(input), indices, ty: if slice { ty } else { element } })
    }

    fn field(&mut self, value: Expr, field: &ast::Expr) -> Result<Expr> {
        let ast::Expr::Identifier(name) = field else { return self.unsupported(field.span(), "this field access") };
        if let Some(fields) = self.record_fields(&value)
            && let Some(index) = fields.iter().position(|field| field.0 == name.value)
        {
            return Ok(field_at(&value, index, fields[index].1));
        }
        if let Some(field) = self.composite_field(&value, &name.value) {
            return Ok(field);
        }
        if value.ty().base().is_composite() {
            let message = format!("column \"{}\" not found in data type {}", name.value, value.ty().name());
            return self.fail(name.span, SqlState::UNDEFINED_COLUMN, message);
        }
        if value.ty() == DataType::RECORD {
            return self.fail(
                name.span,
                SqlState::UNDEFINED_COLUMN,
                format!("could not identify column \"{}\" in record data type", name.value),
            );
        }
        let message = format!("column notation .{} applied to type {}, which is not a composite type", name.value, value.ty().name());
        self.fail(name.span, SqlState::WRONG_OBJECT_TYPE, message)
    }
}

/// A field of an anonymous record.
pub(super) fn field_at(record: &Expr, index: usize, ty: DataType) -> Expr {
    match record {
        Expr::Row { fields } if fields[index].ty() == ty => fields[index].clone(),
        _ => Expr::Field { input: Box::new(record.clone()), index, ty },
    }
}
