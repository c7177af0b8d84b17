//! Types that users make, in expressions: domains with what they demand, rows as composite values, their fields, constructors of ranges.

use std::sync::Arc;

use sqlparser::ast;
use sqlparser::tokenizer::Span;

use super::Binder;
use super::stored;
use super::whole_row::{RowParts, row_parts, unless_missing};
use crate::catalog::descriptor::ColumnDescriptor;
use crate::catalog::types::references::referenced;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::records::WITHOUT_DROPPED;
use crate::functions::registry::{function_by_oid, functions_named};
use crate::functions::{FunctionDef, resolve_function};
use crate::plan::expr::{DomainChecks, Expr, FunctionRef};
use crate::types::casts::CastContext;
use crate::types::own::{Attribute, OwnKind, attributes, find_type};
use crate::types::{DataType, Datum, Multirange, NO_TYPMOD};

/// `range_of_type(type, lower, upper, flags)` and `multirange_of_ranges(array)`, which no user calls by name.
const RANGE_OF_TYPE: u32 = 60900;
const MULTIRANGE_OF_RANGES: u32 = 60901;

impl Binder<'_> {
    /// The expression as a value of a domain, if its base type takes it.
    pub(super) fn domain_value(&mut self, expr: Expr, domain: DataType, context: CastContext, span: Span) -> Result<Option<Expr>> {
        let (base, typmod) = domain.base_with(NO_TYPMOD);
        if base.is_domain() {
            // Its type has gone.
            return Ok(None);
        }
        let value = match expr {
            // The client is told of the domain, and what it sends is checked like anything else.
            Expr::Param { index, ty: DataType::UNKNOWN } => {
                self.params[index] = Some(domain);
                Expr::Param { index, ty: domain }
            }
            other => match self.try_coerce(other, base, typmod, context, span)? {
                Some(value) => value,
                None => return Ok(None),
            },
        };
        self.checked(value, domain).map(Some)
    }

    /// A value of the base type, with what the domain (or the domain in the array) demands.
    pub(super) fn checked(&mut self, value: Expr, ty: DataType) -> Result<Expr> {
        let domain = ty.element().unwrap_or(ty);
        let catalog = self.cx.catalog;
        let missing = || SqlError::internal("a domain without its descriptor");
        let outermost = catalog.own_type(domain).cloned().ok_or_else(missing)?;
        let (mut conditions, mut not_null, mut next) = (Vec::new(), false, Some(outermost.clone()));
        while let Some(descriptor) = next {
            let facts = descriptor.domain().ok_or_else(missing)?;
            let mut own = Vec::with_capacity(facts.checks.len() + conditions.len());
            for check in &facts.checks {
                own.push((check.name.clone(), stored::bind_domain_check(self.cx, &check.expression, facts)?));
            }
            own.sort_by(|a, b| a.0.cmp(&b.0));
            // What a domain below demands is looked at first, but told of this one.
            own.append(&mut conditions);
            (conditions, not_null) = (own, not_null || facts.not_null);
            next = catalog.own_type(facts.base).filter(|_| facts.base.is_domain()).cloned();
        }
        let schema = catalog.schemas.get(&outermost.schema).map(|s| s.name.clone()).unwrap_or_default();
        let place = (schema, outermost.name.clone());
        let checks = DomainChecks { ty, shown: domain.name(), place, not_null, conditions };
        Ok(Expr::Domain { input: Box::new(value), checks: Arc::new(checks) })
    }

    /// `ROW(…)` as a value of a composite type: each field becomes what its attribute is.
    pub(super) fn composite_value(&mut self, fields: Vec<Expr>, to: DataType, context: CastContext, span: Span) -> Result<Expr> {
        let wrong = |detail: &str| {
            SqlError::new(SqlState::CANNOT_COERCE, format!("cannot cast type record to {}", to.name())).detail(detail.to_owned())
        };
        let attributes = attributes(to).unwrap_or_else(|| Arc::new([]));
        let mut given = fields.into_iter();
        let mut out = Vec::with_capacity(attributes.len());
        for attribute in attributes.iter() {
            let Some(Attribute { ty, typmod, .. }) = attribute else {
                out.push(Self::null(DataType::TEXT));
                continue;
            };
            let Some(field) = given.next() else { return Err(self.at(span, wrong("Input has too few columns."))) };
            let from = field.ty();
            match self.try_coerce(field, *ty, *typmod, context, span)? {
                Some(field) => out.push(field),
                None => {
                    let column = out.len() + 1;
                    let detail = format!("Cannot cast type {} to {} in column {column}.", from.name(), ty.name());
                    return Err(self.at(span, wrong(&detail)));
                }
            }
        }
        if given.next().is_some() {
            return Err(self.at(span, wrong("Input has too many columns.")));
        }
        Ok(composite(out, to))
    }

    /// A whole row as a value of another composite type: the row of a subquery by position, that of a child table or a partition by name.
    pub(super) fn converted_row(&mut self, row: &Expr, to: DataType, context: CastContext, span: Span) -> Result<Option<Expr>> {
        let Some(RowParts { missing, mut fields }) = row_parts(row) else { return Ok(None) };
        match (row.ty().own_kind(), to.own_kind()) {
            (Some(OwnKind::Row(child)), Some(OwnKind::Row(parent))) if self.descends_from(child, parent) => {
                let named = |a: &Attribute| fields.iter().find(|field| *field.0 == *a.name).cloned();
                fields = attributes(to).iter().flat_map(|all| all.iter().flatten()).filter_map(named).collect();
            }
            (None | Some(OwnKind::Row(_)), _) => {}
            _ => return Ok(None),
        }
        let value = self.composite_value(fields.into_iter().map(|field| field.1).collect(), to, context, span)?;
        // As in PostgreSQL, a subquery's row is converted column by column, also where an outer join has found none.
        let missing = missing.filter(|missing| row.ty() != DataType::RECORD || !self.is_presence_test(missing));
        Ok(Some(unless_missing(missing, value)))
    }

    fn descends_from(&self, child: u32, parent: u32) -> bool {
        let heirs = self.cx.catalog.relations.get(&parent).map_or(&[][..], |parent| &parent.heirs[..]);
        let partition_of = self.cx.catalog.relations.get(&child).and_then(|child| child.partition.as_ref());
        match partition_of {
            Some(of) => of.parent == parent || self.descends_from(of.parent, parent),
            None => heirs.iter().any(|heir| *heir == child || self.descends_from(child, *heir)),
        }
    }

    /// A field of a composite value; None if there is no such field.
    pub(super) fn composite_field(&self, value: &Expr, name: &str) -> Option<Expr> {
        let attributes = attributes(value.ty())?;
        let index = attributes.iter().position(|a| a.as_ref().is_some_and(|a| *a.name == *name))?;
        let ty = attributes[index].as_ref()?.ty;
        Some(Expr::Field { input: Box::new(value.clone()), index, ty })
    }

    /// All fields of a composite value with their names: `(value).*`.
    pub(super) fn composite_fields(&self, value: &Expr) -> Option<Vec<(String, Expr)>> {
        let attributes = attributes(value.ty())?;
        let field = |(index, attribute): (usize, &Option<Attribute>)| {
            let attribute = attribute.as_ref()?;
            Some((attribute.name.to_string(), Expr::Field { input: Box::new(value.clone()), index, ty: attribute.ty }))
        };
        Some(attributes.iter().enumerate().filter_map(field).collect())
    }

    /// The field of a column that is assigned to: its place, and itself as if it were a column.
    pub(super) fn target_field(&self, column: &ColumnDescriptor, field: &ast::Ident) -> Result<(usize, ColumnDescriptor)> {
        let refused = |why: &str| {
            format!("cannot assign to field \"{}\" of column \"{}\" because {why} {}", field.value, column.name, column.ty.name())
        };
        let Some(attributes) = attributes(column.ty) else {
            let message = format!("{} is not a composite type", refused("its type"));
            return self.fail(field.span, SqlState::DATATYPE_MISMATCH, message);
        };
        let named = |(at, attribute): (usize, &Option<Attribute>)| attribute.clone().filter(|a| *a.name == *field.value).map(|a| (at, a));
        match attributes.iter().enumerate().find_map(named) {
            Some((at, Attribute { name, ty, typmod })) => {
                Ok((at, ColumnDescriptor { name: name.to_string(), ty, typmod, generated: None, ..column.clone() }))
            }
            None => self.fail(field.span, SqlState::UNDEFINED_COLUMN, refused("there is no such column in data type")),
        }
    }

    /// `base` with this value in one of its fields.
    pub(super) fn with_field(composite_type: DataType, base: &Expr, at: usize, value: Expr) -> Expr {
        let attributes = attributes(composite_type).unwrap_or_else(|| Arc::new([]));
        let mut value = Some(value);
        let fields = attributes.iter().enumerate().map(|(index, attribute)| match attribute {
            Some(_) if index == at => value.take().unwrap_or_else(|| Self::null(DataType::TEXT)),
            Some(attribute) => Expr::Field { input: Box::new(base.clone()), index, ty: attribute.ty },
            None => Self::null(DataType::TEXT),
        });
        composite(fields.collect(), composite_type)
    }

    /// `text(x)` where the search path finds a user's type before the built-in one: a function that takes exactly this argument, else a cast
    /// to the user's type, else another function. None if it is no such call.
    pub(super) fn call_of_hiding_type(&mut self, name: &[&ast::Ident], args: &[Expr], span: Span) -> Result<Option<Expr>> {
        let ([name], [arg], true) = (name, args, self.is_client_text()) else { return Ok(None) };
        let name = name.value.as_str();
        let has_namesake = !functions_named(name).is_empty() || DataType::from_call_name(name).is_some();
        let is_exact = || functions_named(name).iter().any(|function| function.args == [arg.ty()]);
        let Some(ty) = has_namesake.then(|| find_type(None, name)).flatten().filter(|ty| ty.is_own() && !ty.is_composite() && !is_exact())
        else {
            return Ok(None);
        };
        if let Some(value) = self.cast_by_name(arg, ty, span)? {
            self.record_constructor(span, ty);
            return Ok(Some(value));
        }
        resolve_function(name, &[arg.ty()], false).map(|_| None).map_err(|error| self.at(span, error))
    }

    /// A call of the name of a user's type: a cast, or the constructor of a range or multirange type. None if it is no such name, or not called like one.
    pub(super) fn range_constructor(&mut self, schema: Option<&str>, name: &str, args: &[Expr], span: Span) -> Result<Option<Expr>> {
        let Some(ty) = referenced(name).or_else(|| find_type(schema, name)).filter(|ty| ty.is_own()) else { return Ok(None) };
        self.record_constructor(span, ty);
        if let [arg] = args
            && !ty.is_composite()
            && let Some(value) = self.cast_by_name(arg, ty, span)?
        {
            return Ok(Some(value));
        }
        if let Some(range) = ty.range_of() {
            if args.is_empty() {
                return Ok(Some(Expr::Const { value: Datum::Multirange(Arc::new(Multirange { ty, ranges: vec![] })), ty }));
            }
            let elements = args.iter().map(|arg| self.coerce(arg.clone(), range, span)).collect::<Result<Vec<_>>>()?;
            let array = Expr::Array { elements, element: range, nested: false };
            return Ok(Some(Expr::Call { function: constructor(MULTIRANGE_OF_RANGES)?, args: vec![array], ty }));
        }
        let Some(subtype) = ty.range_subtype().filter(|_| matches!(args.len(), 2 | 3)) else { return Ok(None) };
        let mut all = vec![Expr::Const { value: Datum::Oid(ty.0), ty: DataType::OID }];
        for (arg, wanted) in args.iter().zip([subtype, subtype, DataType::TEXT]) {
            self.record_argument(arg, wanted);
            all.push(self.coerce(arg.clone(), wanted, span)?);
        }
        Ok(Some(Expr::Call { function: constructor(RANGE_OF_TYPE)?, args: all, ty }))
    }
}

/// The left operand of an operator. Compared with a value of another composite type, it carries its types: a `character` attribute may have
/// another length there.
pub(super) fn compared_with(value: Expr, other: DataType, operator: &FunctionDef) -> Expr {
    let is_mixed = operator.name.starts_with("record_") && other.base().is_composite() && other.base() != value.ty().base();
    let has_padding = || attributes(value.ty()).is_some_and(|all| all.iter().flatten().any(|a| a.ty.base() == DataType::BPCHAR));
    match is_mixed && has_padding() {
        true => Expr::Call { function: FunctionRef(&WITHOUT_DROPPED), args: vec![value], ty: DataType::RECORD },
        false => value,
    }
}

fn constructor(oid: u32) -> Result<FunctionRef> {
    function_by_oid(oid).map(FunctionRef).ok_or_else(|| SqlError::internal("no constructor of ranges"))
}

/// Fields that have the types of the attributes already, as one value.
pub(super) fn composite(fields: Vec<Expr>, to: DataType) -> Expr {
    let row = Expr::Row { fields };
    Expr::Cast { input: Box::new(row), from: DataType::RECORD, to, typmod: NO_TYPMOD, explicit: false }
}
