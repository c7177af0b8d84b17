//! Coercions. Untyped literals are read by the type's input function here; untyped parameters get their type; everything
//! else becomes an explicit [`Expr::Cast`].

use sqlparser::tokenizer::Span;

use super::Binder;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::coerce::select_common_type;
use crate::functions::collation::COLLATED;
use crate::functions::records::WITHOUT_DROPPED;
use crate::plan::expr::{Expr, FunctionRef};
use crate::types::casts::{CastContext, CastMethod, find_cast};
use crate::types::other::language::built_in_oid;
use crate::types::own::attributes;
use crate::types::text_io::{Io, parse_text};
use crate::types::{DataType, Datum, NO_TYPMOD, limits};

/// Most levels of rows in a text. Each level doubles the quotes within it, so n levels take more than 2ⁿ bytes.
const QUOTED_ROWS_MAX: u32 = limits::VALUE_BYTES_MAX.ilog2();

/// The pseudo-type `internal`, of which SQL has no values.
const INTERNAL: DataType = DataType(2281);

impl Binder<'_> {
    fn io(&self) -> Io<'_> {
        Io { session: self.cx.session, now: self.cx.now, catalog: self.cx.lookup }
    }

    /// Reads a literal as a value of a type.
    pub(super) fn literal(&mut self, text: &str, ty: DataType, typmod: i32, span: Span) -> Result<Expr> {
        // Bounds of ranges and elements of arrays are read like single values.
        let part = ty.element().unwrap_or(ty);
        let part = part.range_of().unwrap_or(part);
        let by_settings = matches!(
            part.range_subtype().unwrap_or(part),
            DataType::TIMESTAMPTZ | DataType::TIMESTAMP | DataType::DATE | DataType::TIME | DataType::TIMETZ
        );
        let names_objects = ty.is_array() && matches!(part, DataType::REGCLASS | DataType::REGTYPE);
        if (by_settings || names_objects) && text.bytes().any(|b| b.is_ascii_alphabetic() && b != b'T' && b != b'Z') {
            // 'now', 'today': a constant of this statement only.
            self.cacheable = false;
        }
        // Stored text has users' configurations and dictionaries by OID, so a name there is that of a built-in one.
        let is_stored_name = matches!(ty, DataType::REGCONFIG | DataType::REGDICTIONARY) && !self.is_client_text();
        let built_in = if is_stored_name { built_in_oid(ty, text) } else { None };
        match built_in.map_or_else(|| parse_text(ty, typmod, text, self.io()), |oid| Ok(Datum::Oid(oid))) {
            Ok(value) => {
                self.record_literal(text, ty, &value, span);
                Ok(Expr::Const { value, ty })
            }
            Err(error) => Err(self.at(span, error)),
        }
    }

    /// The expression as `to`, if a cast exists in this context.
    pub(super) fn try_coerce(&mut self, expr: Expr, to: DataType, typmod: i32, context: CastContext, span: Span) -> Result<Option<Expr>> {
        let from = expr.ty();
        let explicit = context == CastContext::Explicit;
        // A composite value is a record as it is, and keeps the names of its fields.
        if matches!(to, DataType::ANY) {
            return Ok(Some(expr));
        }
        if let (Some(ty), &Expr::Param { index, .. }) = (self.inferred_type(&expr), &expr)
            && to != DataType::UNKNOWN
        {
            // PostgreSQL refuses a second type. The first binding converts the value (`parameters`).
            let is_refused = self.options.parameter_order && ty != to;
            let value = if is_refused { None } else { self.try_coerce(Expr::Param { index, ty }, to, typmod, context, span)? };
            return value.map(Some).ok_or_else(|| self.at(span, super::parameters::inconsistent_types(index, ty, to)));
        }
        if from == DataType::UNKNOWN && matches!(&expr, Expr::Call { function, .. } if *function == FunctionRef(&COLLATED)) {
            return self.coerce_under_collate(expr, to, typmod, context, span);
        }
        if to == DataType::RECORD && from.base().is_composite() {
            return Ok(Some(without_dropped(expr)));
        }
        if to.is_own() && from != to {
            if to.is_domain() {
                return self.domain_value(expr, to, context, span);
            }
            if let Some(element) = to.element().filter(|element| element.is_domain()) {
                let (_, typmod) = element.base_with(typmod);
                let stored = self.try_coerce(expr, to.stored(), typmod, context, span)?;
                return stored.map(|value| self.checked(value, to)).transpose();
            }
            if to.is_composite() {
                self.record_conversion(&expr, to, context);
            }
            if to.is_composite()
                && let Expr::Row { fields } = expr
            {
                return self.composite_value(fields, to, context, span).map(Some);
            }
            if to.is_composite()
                && let Some(converted) = self.converted_row(&expr, to, context, span)?
            {
                return Ok(Some(converted));
            }
            if let Some(element) = to.element().filter(|element| element.is_composite())
                && let Expr::Array { elements, nested, .. } = expr
            {
                // `ARRAY[ROW(1, 2)]::pair[]`: it is the rows that get the fields' types.
                let part = if nested { to } else { element };
                let elements = elements.into_iter().map(|value| match context {
                    CastContext::Explicit => self.cast(value, part, NO_TYPMOD, span),
                    _ => self.coerce(value, part, span),
                });
                return Ok(Some(Expr::Array { elements: elements.collect::<Result<_>>()?, element, nested }));
            }
        }
        if from == DataType::UNKNOWN && to == INTERNAL {
            return Ok(None);
        }
        if from == DataType::UNKNOWN && to != DataType::UNKNOWN {
            match expr {
                Expr::Const { value: Datum::Null, .. } => return Ok(Some(with_typmod(Self::null(to), to, typmod, explicit))),
                Expr::Const { value: Datum::Text(text), .. } => {
                    // A literal is read without its modifier first: an explicit cast then cuts, an assignment refuses. Intervals need theirs.
                    let early = if to == DataType::INTERVAL { typmod } else { NO_TYPMOD };
                    let read = self.literal(&text, to, early, span)?;
                    return Ok(Some(with_typmod(read, to, typmod, explicit)));
                }
                Expr::Param { index, .. } => {
                    self.params[index] = Some(to);
                    return Ok(Some(with_typmod(Expr::Param { index, ty: to }, to, typmod, explicit)));
                }
                other => {
                    return Ok(Some(Expr::Cast { input: Box::new(other), from, to, typmod, explicit }));
                }
            }
        }
        if from == to {
            return Ok(Some(with_typmod(expr, to, typmod, explicit)));
        }
        if from == DataType::RECORD && crate::functions::coerce::is_polymorphic(to) {
            return Ok(Some(expr));
        }
        if from == DataType::RECORD && to.is_composite() {
            // Only of a row that is written here the fields can become those of the type.
            return self.fail(span, SqlState::CANNOT_COERCE, format!("cannot cast type record to {}", to.name()));
        }
        if let Some(cast) = self.user_cast(from, to) {
            return self.apply_user_cast(cast, expr, (to, typmod), context, span);
        }
        match find_cast(from, to, context) {
            Some(cast) => {
                // A domain's column is one of its base type, which indexes and leaseholders understand.
                if cast.method == CastMethod::Relabel
                    && typmod == NO_TYPMOD
                    && from.is_domain()
                    && (from.base() == to || (from.base(), to) == (DataType::VARCHAR, DataType::TEXT))
                    && let Expr::Column { ordinal, .. } = expr
                {
                    // A written cast is another expression than its column in select lists and groups. Constant folding removes it.
                    let column = Expr::Column { ordinal, ty: to };
                    return Ok(Some(if explicit {
                        Expr::Cast { input: Box::new(column), from: to, to, typmod, explicit }
                    } else {
                        column
                    }));
                }
                // Relabelling a constant is done here: `'a'::varchar` compares as text without a cast at run time.
                if cast.method == CastMethod::Relabel
                    && typmod == NO_TYPMOD
                    && let Expr::Const { value, .. } = expr
                {
                    let value = match value {
                        Datum::Int4(n) if to.is_oid_like() => Datum::Oid(n as u32),
                        Datum::Oid(n) if to == DataType::INT4 => Datum::Int4(n as i32),
                        value => value,
                    };
                    return Ok(Some(Expr::Const { value, ty: to }));
                }
                if from == DataType::RECORD && to.is_string() && nests_rows(&expr, QUOTED_ROWS_MAX + 1) {
                    return Err(limits::too_long());
                }
                Ok(Some(Expr::Cast { input: Box::new(expr), from, to, typmod, explicit }))
            }
            None => Ok(None),
        }
    }

    /// Gives a type to the untyped literal or parameter under COLLATE. The clause stays only if that type has collations.
    fn coerce_under_collate(&mut self, call: Expr, to: DataType, typmod: i32, context: CastContext, span: Span) -> Result<Option<Expr>> {
        let Expr::Call { function, mut args, .. } = call else { return Err(SqlError::internal("COLLATE is not a call")) };
        let Some(value) = self.try_coerce(args.remove(0), to, typmod, context, span)? else { return Ok(None) };
        let ty = value.ty();
        if !takes_collate(ty) {
            return Ok(Some(value));
        }
        args.insert(0, value);
        Ok(Some(Expr::Call { function, args, ty }))
    }

    /// A coercion that resolution has already found possible.
    pub(super) fn coerce(&mut self, expr: Expr, to: DataType, span: Span) -> Result<Expr> {
        let from = expr.ty();
        match self.try_coerce(expr, to, NO_TYPMOD, CastContext::Implicit, span)? {
            Some(expr) => Ok(expr),
            None => self.fail(span, SqlState::DATATYPE_MISMATCH, format!("cannot convert type {} to {}", from.name(), to.name())),
        }
    }

    /// `CAST(expr AS to)`
    pub(super) fn cast(&mut self, expr: Expr, to: DataType, typmod: i32, span: Span) -> Result<Expr> {
        let from = expr.ty();
        match self.try_coerce(expr, to, typmod, CastContext::Explicit, span)? {
            Some(expr) => Ok(expr),
            None => self.fail(span, SqlState::CANNOT_COERCE, format!("cannot cast type {} to {}", from.name(), to.name())),
        }
    }

    /// A call of a type's name with one argument, if it is a cast: the argument is a literal, or no function converts it.
    pub(super) fn cast_by_name(&mut self, arg: &Expr, to: DataType, span: Span) -> Result<Option<Expr>> {
        let from = arg.ty().base();
        let is_cast = match find_cast(from, to, CastContext::Explicit).map(|cast| cast.method) {
            Some(CastMethod::Relabel) => true,
            Some(CastMethod::InOut) => !(to.base().is_string() && (from == DataType::RECORD || from.is_composite())),
            _ => false,
        };
        let is_cast = self.user_cast(from, to).map_or(is_cast, |cast| cast.function == 0);
        if is_cast { self.written_cast(arg.clone(), to, NO_TYPMOD, span).map(Some) } else { Ok(None) }
    }

    /// A cast in the statement's text. `price::numeric` changes no value, but it has another modifier than `price`, and is another group.
    pub(super) fn written_cast(&mut self, expr: Expr, to: DataType, typmod: i32, span: Span) -> Result<Expr> {
        let expr = self.cast(expr, to, typmod, span)?;
        if expr.ty() != to || self.modifiers().of(&expr) == typmod || typmod != NO_TYPMOD {
            return Ok(expr);
        }
        Ok(Expr::Cast { input: Box::new(expr), from: to, to, typmod, explicit: true })
    }

    /// The value as a column stores it.
    pub(super) fn assign(&mut self, expr: Expr, column: &str, to: DataType, typmod: i32, span: Span) -> Result<Expr> {
        let from = expr.ty();
        match self.try_coerce(expr, to, typmod, CastContext::Assignment, span)? {
            Some(expr) => Ok(expr),
            None => {
                let message = format!("column \"{column}\" is of type {} but expression is of type {}", to.name(), from.name());
                let error = SqlError::new(SqlState::DATATYPE_MISMATCH, message).hint("You will need to rewrite or cast the expression.");
                Err(self.at(span, error))
            }
        }
    }

    /// A condition: boolean, or an untyped literal that becomes one.
    pub(super) fn boolean(&mut self, expr: Expr, what: &str, span: Span) -> Result<Expr> {
        let from = expr.ty();
        match self.try_coerce(expr, DataType::BOOL, NO_TYPMOD, CastContext::Assignment, span)? {
            Some(expr) if from == DataType::BOOL && self.has_ctid && matches!(what, "WHERE" | "JOIN/ON") => Ok(self.with_key_lookups(expr)),
            Some(expr) if from.base() == DataType::BOOL || from == DataType::UNKNOWN || self.user_cast(from, DataType::BOOL).is_some() => {
                Ok(expr)
            }
            _ => self.fail(span, SqlState::DATATYPE_MISMATCH, format!("argument of {what} must be type boolean, not type {}", from.name())),
        }
    }

    /// Untyped literals and parameters that nothing else typed become text.
    pub(super) fn settle(&mut self, expr: Expr) -> Result<Expr> {
        let expr = if self.options.parameter_order { expr } else { self.with_inferred_type(expr) };
        if expr.ty() == DataType::UNKNOWN { self.coerce(expr, DataType::TEXT, Span::empty()) } else { Ok(expr) }
    }

    /// Brings expressions to their common type.
    pub(super) fn unify(&mut self, exprs: Vec<Expr>, context: &str, spans: &[Span]) -> Result<(Vec<Expr>, DataType)> {
        let types: Vec<DataType> = exprs.iter().map(Expr::ty).collect();
        let span = |n: usize| spans.get(n).copied().unwrap_or_else(Span::empty);
        let ty = match select_common_type(&types, context) {
            Ok(ty) => ty,
            Err(error) => {
                // At the first one that does not fit what came before.
                let n = (1..types.len()).find(|n| select_common_type(&types[..=*n], context).is_err()).unwrap_or(0);
                return Err(self.at(span(n), error));
            }
        };
        let exprs = exprs.into_iter().enumerate().map(|(n, e)| self.coerce(e, ty, span(n))).collect::<Result<Vec<_>>>()?;
        Ok((exprs, ty))
    }
}

/// Whether COLLATE can be applied to a value of this type.
pub(super) fn takes_collate(ty: DataType) -> bool {
    ty == DataType::UNKNOWN || ty.is_collatable()
}

/// A composite value as a `record`, whose fields are compared by position. An array of them becomes a `record[]`.
pub(super) fn without_dropped(value: Expr) -> Expr {
    let (row, ty) = value.ty().base().element().map_or((value.ty(), DataType::RECORD), |element| (element, DataType::RECORD_ARRAY));
    if attributes(row).is_some_and(|attributes| attributes.iter().any(Option::is_none)) {
        return Expr::Call { function: FunctionRef(&WITHOUT_DROPPED), args: vec![value], ty };
    }
    value
}

/// Applies a length or precision to a value that has the type already.
fn with_typmod(expr: Expr, ty: DataType, typmod: i32, explicit: bool) -> Expr {
    let matters = typmod != NO_TYPMOD && (explicit || !matches!(expr, Expr::Const { value: Datum::Null, .. }));
    if matters { Expr::Cast { input: Box::new(expr), from: ty, to: ty, typmod, explicit } } else { expr }
}

/// Whether an expression has `levels` row constructors within each other, with at most casts to text between them.
fn nests_rows(mut expr: &Expr, levels: u32) -> bool {
    while let Expr::Cast { input, to: DataType::TEXT | DataType::VARCHAR, typmod: NO_TYPMOD, .. } = expr {
        expr = input;
    }
    matches!(expr, Expr::Row { fields } if levels == 1 || fields.iter().any(|field| nests_rows(field, levels - 1)))
}
