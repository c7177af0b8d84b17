//! Constructs with syntax of their own.

use sqlparser::ast::{self, BinaryOperator as Op, DateTimeField, InTarget, Spanned, TrimWhereField};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::expr::{call_expr, operator_name};
use super::once::Once;
use super::scope::ScopeCol;
use crate::catalog::collation;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::coerce::select_common_type;
use crate::functions::collation::COLLATED;
use crate::functions::resolve::resolve_operator;
use crate::grammar::ast_extensions::ExprNode;
use crate::plan::expr::{Expr, FunctionRef, SubqueryKind};
use crate::plan::logical::*;
use crate::types::other::is_shape;
use crate::types::{DataType, Datum};

impl Binder<'_> {
    /// Binds arguments and calls a function by name.
    pub(super) fn named_call(&mut self, name: &str, args: &[&ast::Expr], span: Span) -> Result<Expr> {
        let args = args.iter().map(|a| self.expr(a)).collect::<Result<Vec<_>>>()?;
        self.call_bound(name, args, span)
    }

    pub(super) fn extract(&mut self, field: &DateTimeField, expr: &ast::Expr, span: Span) -> Result<Expr> {
        let name = match field {
            DateTimeField::Custom(ident) => ident.value.to_lowercase(),
            other => other.to_string().to_lowercase().replace(' ', ""),
        };
        let field = Expr::Const { value: Datum::text(name), ty: DataType::UNKNOWN };
        let source = self.expr(expr)?;
        self.call_bound("extract", vec![field, source], span).map_err(in_pg_catalog)
    }

    pub(super) fn substring(&mut self, expr: &ast::Expr, from: Option<&ast::Expr>, length: Option<&ast::Expr>, span: Span) -> Result<Expr> {
        let mut args = vec![self.expr(expr)?];
        match (from, length) {
            (Some(from), length) => {
                args.push(self.expr(from)?);
                if let Some(length) = length {
                    args.push(self.expr(length)?);
                }
            }
            (None, Some(length)) => {
                args.push(Expr::Const { value: Datum::Int4(1), ty: DataType::INT4 });
                let bound = self.expr(length)?;
                args.push(self.cast(bound, DataType::INT4, -1, length.span())?);
            }
            (None, None) => {}
        }
        self.call_bound("substring", args, span).map_err(in_pg_catalog)
    }

    pub(super) fn trim(
        &mut self,
        place: Option<TrimWhereField>,
        what: Option<&ast::Expr>,
        expr: &ast::Expr,
        characters: Option<&[ast::Expr]>,
        span: Span,
    ) -> Result<Expr> {
        let name = match place {
            None | Some(TrimWhereField::Both) => "btrim",
            Some(TrimWhereField::Leading) => "ltrim",
            Some(TrimWhereField::Trailing) => "rtrim",
        };
        let mut args = vec![self.expr(expr)?];
        if let Some(what) = what {
            args.push(self.expr(what)?);
        }
        for c in characters.unwrap_or(&[]) {
            args.push(self.expr(c)?);
        }
        self.call_bound(name, args, span)
    }

    pub(super) fn rounding(&mut self, name: &str, expr: &ast::Expr, field: &ast::CeilFloorKind, span: Span) -> Result<Expr> {
        if !matches!(field, ast::CeilFloorKind::DateTimeField(DateTimeField::NoDateTime)) {
            return self.fail(span, SqlState::UNDEFINED_FUNCTION, format!("function {name} with two arguments does not exist"));
        }
        self.named_call(name, &[expr], span)
    }

    pub(super) fn collate(&mut self, expr: &ast::Expr, named: &ast::ObjectName) -> Result<Expr> {
        let input = self.expr(expr)?;
        let names = super::scope::idents(named);
        let Some(name) = names.last().map(|i| i.value.as_str()) else { return self.unsupported(expr.span(), "this collation") };
        let by_bytes = matches!(name, "C" | "POSIX" | "default" | "ucs_basic" | "C.utf8" | "C.UTF-8");
        if !by_bytes && collation::oid(self.cx.catalog, self.cx.database, name).is_none() {
            let message = format!("collation \"{name}\" for encoding \"UTF8\" does not exist");
            return self.fail(expr.span(), SqlState::UNDEFINED_OBJECT, message);
        }
        if !super::coerce::takes_collate(input.ty()) {
            let message = format!("collations are not supported by type {}", input.ty().name());
            return self.fail(expr.span(), SqlState::DATATYPE_MISMATCH, message);
        }
        // Where all is ordered by its bytes, this says nothing new.
        if by_bytes && !self.options.explicit_collations && !self.scopes.last().is_some_and(|scope| scope.has_grouping_sets) {
            self.wanted.explicit_collations = true;
            return Ok(input);
        }
        Ok(self.collated_by(input, name))
    }

    /// A text under the collation of this name.
    pub(super) fn collated_by(&mut self, input: Expr, name: &str) -> Expr {
        self.collated = true;
        let (ty, name) = (input.ty(), Expr::Const { value: Datum::text(name), ty: DataType::TEXT });
        Expr::Call { function: FunctionRef(&COLLATED), args: vec![input, name], ty }
    }

    /// A variable that is declared with a collation, which counts like that of a column.
    pub(super) fn declared_with(&mut self, input: Expr, name: &str, span: Span) -> Result<Expr> {
        if collation::oid(self.cx.catalog, self.cx.database, name).is_none() {
            return self.fail(span, SqlState::UNDEFINED_OBJECT, format!("collation \"{name}\" for encoding \"UTF8\" does not exist"));
        }
        let mut collated = self.collated_by(input, name);
        if let Expr::Call { args, .. } = &mut collated {
            args.push(Expr::Const { value: Datum::text("implicit"), ty: DataType::TEXT });
        }
        Ok(collated)
    }

    /// Gives the first columns of a relation the collations that they are declared with.
    pub(super) fn declare_collations(&mut self, rel: Rel, cols: &mut [ScopeCol], collations: &[Option<String>], span: Span) -> Result<Rel> {
        if collations.iter().all(Option::is_none) {
            return Ok(rel);
        }
        let mut exprs = Vec::with_capacity(cols.len());
        for (at, col) in cols.iter_mut().enumerate() {
            let mut value = self.column_expr(col.id);
            if let Some(Some(collation)) = collations.get(at) {
                if !value.ty().is_collatable() {
                    return self.fail(
                        span,
                        SqlState::DATATYPE_MISMATCH,
                        format!("collations are not supported by type {}", value.ty().name()),
                    );
                }
                value = self.declared_with(value, collation, span)?;
                col.id = self.column_for(col.name.clone(), &value);
            }
            exprs.push((col.id, value));
        }
        Ok(Rel::Project { input: Box::new(rel), exprs })
    }

    pub(super) fn interval(&mut self, interval: &ast::Interval, span: Span) -> Result<Expr> {
        use DateTimeField as D;
        use ast::IntervalFields as F;
        let fields = match (&interval.leading_field, &interval.last_field) {
            (None, _) => None,
            (Some(D::Year | D::Years), None) => Some(F::Year),
            (Some(D::Month | D::Months), None) => Some(F::Month),
            (Some(D::Day | D::Days), None) => Some(F::Day),
            (Some(D::Hour | D::Hours), None) => Some(F::Hour),
            (Some(D::Minute | D::Minutes), None) => Some(F::Minute),
            (Some(D::Second | D::Seconds), None) => Some(F::Second),
            (Some(D::Year), Some(D::Month)) => Some(F::YearToMonth),
            (Some(D::Day), Some(D::Hour)) => Some(F::DayToHour),
            (Some(D::Day), Some(D::Minute)) => Some(F::DayToMinute),
            (Some(D::Day), Some(D::Second)) => Some(F::DayToSecond),
            (Some(D::Hour), Some(D::Minute)) => Some(F::HourToMinute),
            (Some(D::Hour), Some(D::Second)) => Some(F::HourToSecond),
            (Some(D::Minute), Some(D::Second)) => Some(F::MinuteToSecond),
            _ => return self.fail(span, SqlState::SYNTAX_ERROR, "invalid interval fields"),
        };
        let precision = interval.leading_precision.or(interval.fractional_seconds_precision);
        let typmod = super::types::interval_typmod(fields.as_ref(), precision);
        // Only a literal may follow the word, as in PostgreSQL.
        let value = match &*interval.value {
            ast::Expr::Value(v) => v,
            other => return Err(self.source.near("syntax error", "interval", other.span().start)),
        };
        let Some(text) = super::expr::string_value(&value.value) else {
            return Err(self.source.near("syntax error", &value.value.to_string(), value.span.start));
        };
        let literal = self.literal(text, DataType::INTERVAL, typmod, value.span)?;
        self.cast(literal, DataType::INTERVAL, typmod, value.span)
    }

    pub(super) fn like(&mut self, operator: &str, expr: &ast::Expr, pattern: &ast::Expr, escape: Option<&ast::Expr>) -> Result<Expr> {
        let subject = self.expr(expr)?;
        let mut bound = self.expr(pattern)?;
        if let Some(escape) = escape {
            let escape = self.expr(escape)?;
            bound = self.call_bound("like_escape", vec![bound, escape], pattern.span())?;
        }
        self.operator(operator, subject, bound, expr.span(), pattern.span())
    }

    pub(super) fn similar_to(&mut self, negated: bool, expr: &ast::Expr, pattern: &ast::Expr, escape: Option<&ast::Expr>) -> Result<Expr> {
        let subject = self.expr(expr)?;
        let mut args = vec![self.expr(pattern)?];
        if let Some(escape) = escape {
            args.push(self.expr(escape)?);
        }
        let regex = self.call_bound("similar_to_escape", args, pattern.span())?;
        self.operator(if negated { "!~" } else { "~" }, subject, regex, expr.span(), pattern.span())
    }

    pub(super) fn between(&mut self, expr: &ast::Expr, negated: bool, low: &ast::Expr, high: &ast::Expr) -> Result<Expr> {
        let subject = self.expr(expr)?;
        let (low, symmetric) = match ExprNode::of(low) {
            Some(ExprNode::SymmetricBound { low }) => (low, true),
            _ => (low, false),
        };
        let lower = self.expr(low)?;
        if [&subject, &lower].iter().any(|operand| matches!(operand, Expr::Param { ty: DataType::UNKNOWN, .. })) {
            // The first comparison gives a parameter its type, before the upper bound uses it.
            self.operator(">=", subject.clone(), lower.clone(), expr.span(), low.span())?;
        }
        let upper = self.expr(high)?;
        let span = expr.span();
        let mut once = Once::among([]);
        let subject = once.repeat(subject);
        let (lower, upper) = if symmetric { (once.repeat(lower), once.repeat(upper)) } else { (lower, upper) };
        if negated && self.has_user_bound(&subject, [&lower, &upper], span)? {
            let mut outside = |a: Expr, b: Expr| -> Result<Expr> {
                Ok(Expr::Or(vec![self.operator("<", subject.clone(), a, span, span)?, self.operator(">", subject.clone(), b, span, span)?]))
            };
            let first = outside(lower.clone(), upper.clone())?;
            return Ok(once.around(if symmetric { Expr::And(vec![first, outside(upper, lower)?]) } else { first }));
        }
        let mut inside = |a: Expr, b: Expr| -> Result<Expr> {
            let from = self.operator(">=", subject.clone(), a, span, low.span())?;
            let to = self.operator("<=", subject.clone(), b, span, high.span())?;
            Ok(Expr::And(vec![from, to]))
        };
        let test =
            if symmetric { Expr::Or(vec![inside(lower.clone(), upper.clone())?, inside(upper, lower)?]) } else { inside(lower, upper)? };
        let test = once.around(test);
        Ok(if negated { self.negated_test(test) } else { test })
    }

    /// Whether a user's operator orders a value and one of its bounds. NOT BETWEEN is then not the negation of BETWEEN.
    fn has_user_bound(&self, subject: &Expr, bounds: [&Expr; 2], span: Span) -> Result<bool> {
        for symbol in ["<", "<=", ">", ">="] {
            for bound in bounds {
                if self.user_operator(symbol, &[subject.ty(), bound.ty()], span)?.is_some() {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// PostgreSQL compares rows of several fields only by the operators of btree families, and users have none here.
    fn refuse_user_operator_in_row(&self, name: &str, types: [DataType; 2], span: Span) -> Result<()> {
        if self.user_operator(name, &types, span)?.is_none() {
            return Ok(());
        }
        let message = format!("could not determine interpretation of row comparison operator {}", name.rsplit('.').next().unwrap_or(name));
        let error = SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message);
        Err(self.at(span, error.hint("Row comparison operators must be associated with btree operator families.")))
    }

    /// `(a, b) op (c, d)`.
    pub(super) fn row_comparison(&mut self, name: &str, l: Expr, r: Expr, span: Span) -> Result<Expr> {
        let (Expr::Row { fields: a }, Expr::Row { fields: b }) = (l, r) else { return Err(SqlError::internal("rows")) };
        if a.len() != b.len() {
            return self.fail(span, SqlState::SYNTAX_ERROR, "unequal number of entries in row expressions");
        }
        if a.is_empty() {
            return self.fail(span, SqlState::FEATURE_NOT_SUPPORTED, "cannot compare rows of zero length");
        }
        let pairs: Vec<(Expr, Expr)> = a.into_iter().zip(b).collect();
        if let [(x, y)] = &pairs[..]
            && let Some(operator) = self.user_operator(name, &[x.ty(), y.ty()], span)?
        {
            return self.apply_user_operator(&operator, vec![x.clone(), y.clone()], span);
        }
        pairs.iter().try_for_each(|(x, y)| self.refuse_user_operator_in_row(name, [x.ty(), y.ty()], span))?;
        match name {
            "=" => {
                let parts = pairs.into_iter().map(|(x, y)| self.value_operator("=", x, y, span, span)).collect::<Result<Vec<_>>>()?;
                Ok(conjunction(parts).unwrap_or(Expr::Const { value: Datum::Bool(true), ty: DataType::BOOL }))
            }
            "<>" => {
                let parts = pairs.into_iter().map(|(x, y)| self.value_operator("<>", x, y, span, span)).collect::<Result<Vec<_>>>()?;
                Ok(Expr::Or(parts))
            }
            "<" | "<=" | ">" | ">=" => {
                // (a, b) < (c, d)  ⇔  a < c OR a = c AND (b < d)
                let strict = &name[..1];
                let mut once = self.once(pairs.iter().flat_map(|(x, y)| [x, y]));
                let mut pairs = pairs.into_iter().rev();
                let Some((x, y)) = pairs.next() else { return Err(SqlError::internal("rows")) };
                let mut test = self.value_operator(name, x, y, span, span)?;
                for (x, y) in pairs {
                    let (x, y) = (once.share(x), once.share(y));
                    let less = self.value_operator(strict, x.clone(), y.clone(), span, span)?;
                    let equal = self.value_operator("=", x, y, span, span)?;
                    test = once.around(Expr::Or(vec![less, Expr::And(vec![equal, test])]));
                }
                Ok(test)
            }
            other => self.fail(span, SqlState::UNDEFINED_FUNCTION, format!("operator does not exist: record {other} record")),
        }
    }

    pub(super) fn overlaps(&mut self, left: &ast::Expr, right: &ast::Expr) -> Result<Expr> {
        let (l, r) = (self.expr(left)?, self.expr(right)?);
        match (l, r) {
            (Expr::Row { fields: a }, Expr::Row { fields: b }) if a.len() == 2 && b.len() == 2 => {
                self.call_bound("overlaps", a.into_iter().chain(b).collect(), left.span())
            }
            _ => self.fail(left.span(), SqlState::SYNTAX_ERROR, "wrong number of parameters on left side of OVERLAPS expression"),
        }
    }

    pub(super) fn in_target(&mut self, expr: &ast::Expr, target: &InTarget, negated: bool) -> Result<Expr> {
        let test = match target {
            InTarget::List(items) => return self.in_list(expr, items, negated),
            InTarget::Subquery(query) => {
                let (left, subquery) = self.reversed_for_parameters(|b| b.expr(expr), |b| b.subquery(query))?;
                self.quantified(left, "=", subquery, false, expr.span())?
            }
            _ => return self.unsupported(expr.span(), "this form of IN"),
        };
        Ok(if negated { Expr::Not(Box::new(test)) } else { test })
    }

    fn in_list(&mut self, expr: &ast::Expr, items: &[ast::Expr], negated: bool) -> Result<Expr> {
        let signed = |test: Expr| if negated { Expr::Not(Box::new(test)) } else { test };
        let span = expr.span();
        let left = self.expr(expr)?;
        if let ([ast::Expr::Subquery(query)], false) = (items, matches!(left, Expr::Row { .. })) {
            let subquery = self.subquery(query)?;
            return self.quantified(left, "=", subquery, false, span).map(signed);
        }
        let mut bound = Vec::with_capacity(items.len());
        for item in items {
            bound.push(self.expr(item)?);
        }
        if let Some(test) = self.in_list_by_user(&left, &bound, negated, span)? {
            return Ok(test);
        }
        // For shapes `<>` is not the negation of `=`: NaN fails both, and some types have only one of them.
        if negated && bound.iter().chain([&left]).any(|value| is_shape(value.ty())) {
            let mut once = Once::among([]);
            let left = once.repeat(left);
            let tests = bound.into_iter().map(|item| self.operator("<>", left.clone(), item, span, span)).collect::<Result<_>>()?;
            return Ok(once.around(Expr::And(tests)));
        }
        let items = bound.into_iter().zip(items.iter().map(Spanned::span)).collect();
        // NOT IN means `<>`, so a user's `=` has no part in it.
        let test = self.with_operators_of_users(!negated, |binder| binder.equals_any(left, items, span))?;
        Ok(if negated { self.negated_test(test) } else { test })
    }

    fn equals_any(&mut self, left: Expr, mut items: Vec<(Expr, Span)>, span: Span) -> Result<Expr> {
        let mut once = Once::among([]);
        let left = if items.len() > 1 && self.listed_together(&left, &items).is_none_or(|(count, _)| count < items.len()) {
            once.repeat(left)
        } else {
            left
        };
        let mut tests = Vec::new();
        if let Some((count, element)) = self.listed_together(&left, &items) {
            let takes_all = count == items.len();
            let together: Vec<(Expr, Span)>;
            (together, items) = items.into_iter().partition(|item| takes_all || !self.has_own_columns(&item.0));
            tests.push(self.in_array(left.clone(), together, element, span)?);
        }
        for (item, item_span) in items {
            tests.push(self.operator("=", left.clone(), item, span, item_span)?);
        }
        Ok(once.around(if tests.len() == 1 { tests.swap_remove(0) } else { Expr::Or(tests) }))
    }

    /// How many items of an IN list become one array, and of which type. As in PostgreSQL, items without columns get a common type with the
    /// left side, and each other item is compared in its own type. Where that is the same for all, they become an array too.
    fn listed_together(&self, left: &Expr, items: &[(Expr, Span)]) -> Option<(usize, DataType)> {
        let constants: Vec<DataType> = items.iter().filter(|item| !self.has_own_columns(&item.0)).map(|item| item.0.ty()).collect();
        let first = items.first()?.0.ty();
        let common = select_common_type(&[&[left.ty()][..], &constants].concat(), "IN").ok();
        let keeps_types = constants.len() < 2 || common == Some(first);
        // A volatile left side runs again for each such item, and a grouping set can replace each such comparison by NULL.
        // Each comparison also has its own collation, where an array has one for all elements.
        let is_each_seen = volatile(left) || self.has_grouping_sets() || self.collated && first.is_collatable();
        let (count, element) =
            if keeps_types && !is_each_seen && constants.len() < items.len() && items.iter().all(|item| item.0.ty() == first) {
                (items.len(), first)
            } else {
                (constants.len(), common?)
            };
        let left_type = if left.ty() == DataType::UNKNOWN { element } else { left.ty() };
        let compared = resolve_operator("=", Some(left_type), element).ok()?.call.arg_types[1];
        let fits = count > 1 && !matches!(left, Expr::Row { .. }) && element != DataType::RECORD;
        (fits && element.array_type().is_some() && compared.array_type().is_some()).then_some((count, element))
    }

    fn in_array(&mut self, left: Expr, items: Vec<(Expr, Span)>, common: DataType, span: Span) -> Result<Expr> {
        let call = self.visible_operator("=", if left.ty() == DataType::UNKNOWN { common } else { left.ty() }, common)?.call;
        let left = self.coerce(left, call.arg_types[0], span)?;
        let mut elements = Vec::with_capacity(items.len());
        for (item, span) in items {
            // The common type says how a literal is read: `regclass IN ('a', 'b')` compares OIDs, but names tables.
            let item = self.coerce(item, common, span)?;
            elements.push(self.coerce(item, call.arg_types[1], span)?);
        }
        let array = Expr::Array { elements, element: call.arg_types[1], nested: false };
        Ok(Expr::AnyAll { left: Box::new(left), array: Box::new(array), function: FunctionRef(call.def), all: false })
    }

    pub(super) fn any_all(&mut self, left: &ast::Expr, op: &Op, right: &ast::Expr, all: bool) -> Result<Expr> {
        let Some(name) = operator_name(op) else { return self.unsupported(left.span(), format!("operator {op}")) };
        let span = left.span();
        let operand = |b: &mut Self| b.expr(left).and_then(|l| b.operand_of(op, l));
        if let ast::Expr::Subquery(query) = super::row_subquery::bare(right) {
            let (l, subquery) = self.reversed_for_parameters(operand, |b| b.subquery(query))?;
            if all && name == "<>" && matches!(l, Expr::Row { .. }) {
                // NOT IN in other words.
                return Ok(Expr::Not(Box::new(self.quantified(l, "=", subquery, false, span)?)));
            }
            return self.quantified(l, &name, subquery, all, span);
        }
        let l = operand(self)?;
        let r = self.expr(right)?;
        let r = self.array_operand_of(op, r)?;
        let element = match r.ty() {
            DataType::UNKNOWN => DataType::UNKNOWN,
            ty => match ty.base().element() {
                Some(element) => element,
                None => return self.fail(right.span(), SqlState::WRONG_OBJECT_TYPE, "op ANY/ALL (array) requires array on right side"),
            },
        };
        if let Some(operator) = self.user_operator(&name, &[l.ty(), element], span)? {
            return self.array_by_user(&operator, l, r, all, span);
        }
        let resolved = self.visible_operator(&name, l.ty(), element).map_err(|e| self.at(span, e))?;
        if resolved.call.returns != DataType::BOOL {
            return self.fail(span, SqlState::WRONG_OBJECT_TYPE, "op ANY/ALL (array) requires operator to yield boolean");
        }
        self.has_case |= crate::plan::collation::classifies_letters(resolved.call.def.name);
        let l = self.coerce(l, resolved.call.arg_types[0], span)?;
        let array = resolved.call.arg_types[1].array_type().ok_or_else(|| {
            SqlError::new(
                SqlState::UNDEFINED_OBJECT,
                format!("could not find array type for data type {}", resolved.call.arg_types[1].name()),
            )
        })?;
        let r = if array == DataType::RECORD_ARRAY { super::coerce::without_dropped(r) } else { r };
        let r = if r.ty() == array { r } else { self.coerce(r, array, right.span())? };
        Ok(Expr::AnyAll { left: Box::new(l), array: Box::new(r), function: FunctionRef(resolved.call.def), all })
    }

    /// `left op ANY/ALL (query)`.
    fn quantified(&mut self, left: Expr, name: &str, (index, cols): (usize, Vec<ColId>), all: bool, span: Span) -> Result<Expr> {
        let left = self.with_inferred_type(left);
        let types: Vec<DataType> = cols.iter().map(|c| self.cols[*c].ty).collect();
        let rows = matches!(types[..], [ty] if ty == DataType::RECORD || ty.is_composite());
        let lefts = match left {
            // A row is looked for among rows.
            Expr::Row { fields } if fields.len() == 1 || !rows => fields,
            one => vec![one],
        };
        if lefts.len() != types.len() {
            let message = if lefts.len() < types.len() { "subquery has too many columns" } else { "subquery has too few columns" };
            return self.fail(span, SqlState::SYNTAX_ERROR, message);
        }
        if let [only] = &lefts[..]
            && let Some(operator) = self.user_operator(name, &[only.ty(), types[0]], span)?
        {
            return self.subquery_by_user(&operator, only.clone(), (index, cols[0]), all, span);
        }
        if lefts.len() != 1 && (name != "=" || all) {
            return self.quantified_row(Expr::Row { fields: lefts }, name, index, all, span);
        }
        lefts.iter().zip(&types).try_for_each(|(left, ty)| self.refuse_user_operator_in_row(name, [left.ty(), *ty], span))?;
        let mut functions = Vec::new();
        let mut coerced = Vec::new();
        let mut casts: Vec<(ColId, DataType)> = Vec::new();
        for (l, (ty, col)) in lefts.into_iter().zip(types.iter().zip(&cols)) {
            let resolved = self.visible_operator(name, l.ty(), *ty).map_err(|e| self.at(span, e))?;
            if resolved.call.returns != DataType::BOOL {
                return self.fail(span, SqlState::DATATYPE_MISMATCH, format!("operator {name} must return type boolean"));
            }
            self.has_case |= crate::plan::collation::classifies_letters(resolved.call.def.name);
            coerced.push(self.coerce(l, resolved.call.arg_types[0], span)?);
            functions.push(FunctionRef(resolved.call.def));
            casts.push((*col, resolved.call.arg_types[1]));
        }
        self.cast_subquery(index, &casts, span)?;
        let kind = if coerced.len() == 1 {
            let (Some(left), Some(function)) = (coerced.pop(), functions.pop()) else { return Err(SqlError::internal("quantified")) };
            SubqueryKind::AnyAll { left: Box::new(left), function, all }
        } else {
            SubqueryKind::RowIn { left: coerced, functions }
        };
        Ok(self.subqueries[index].reference(index, kind, DataType::BOOL))
    }

    /// `(a, b) op ANY/ALL (query)` other than `= ANY`. The subquery compares the row with each of its own.
    fn quantified_row(&mut self, row: Expr, name: &str, index: usize, all: bool, span: Span) -> Result<Expr> {
        if volatile(&row) {
            return self.unsupported(span, "a volatile row with ANY/ALL other than = ANY and <> ALL");
        }
        let fields = self.subqueries[index].cols.iter().map(|col| self.column_expr(*col)).collect();
        let test = self.row_comparison(name, row, Expr::Row { fields }, span)?;
        self.holds_in_subquery(test, index, all)
    }

    /// Casts output columns of a subquery where the comparison needs another type.
    fn cast_subquery(&mut self, index: usize, casts: &[(ColId, DataType)], span: Span) -> Result<()> {
        if casts.iter().all(|(col, ty)| self.cols[*col].ty == *ty) {
            return Ok(());
        }
        let mut exprs = Vec::new();
        let mut cols = Vec::new();
        for (col, ty) in casts {
            let input = self.column_expr(*col);
            let cast = self.coerce(input, *ty, span)?;
            let id = self.column(self.cols[*col].name.clone(), *ty, -1);
            exprs.push((id, cast));
            cols.push(id);
        }
        let subquery = &mut self.subqueries[index];
        let rel = std::mem::replace(&mut subquery.rel, Rel::OneRow);
        subquery.rel = Rel::Project { input: Box::new(rel), exprs };
        subquery.cols = cols;
        Ok(())
    }

    /// Binds a query as a subquery of an expression; untyped output becomes text.
    pub(super) fn subquery(&mut self, query: &ast::Query) -> Result<(usize, Vec<ColId>)> {
        let (rel, output) = self.query(query)?;
        let cols: Vec<ColId> = output.iter().map(|o| o.0).collect();
        let free = rel.free(&self.subqueries);
        self.subqueries.push(Subquery { rel, cols: cols.clone(), free });
        Ok((self.subqueries.len() - 1, cols))
    }

    /// The expression for a bound subquery. One that is written twice beside GROUP BY or DISTINCT is the same value, unless it is volatile.
    pub(super) fn subquery_value(&mut self, query: &ast::Query, index: usize, kind: SubqueryKind, ty: DataType) -> Expr {
        let value = self.subqueries[index].reference(index, kind, ty);
        let written = self.scopes.last_mut().and_then(|scope| scope.written_subqueries.as_mut());
        match (written, &value) {
            (Some(written), Expr::Subquery { kind, volatile: false, .. }) => {
                written.entry(format!("{kind:?} {query}")).or_insert(value).clone()
            }
            _ => value,
        }
    }

    pub(super) fn scalar_subquery(&mut self, query: &ast::Query) -> Result<Expr> {
        let (index, cols) = self.subquery(query)?;
        let [col] = cols[..] else {
            return self.fail(query.span(), SqlState::SYNTAX_ERROR, "subquery must return only one column");
        };
        Ok(self.subquery_value(query, index, SubqueryKind::Scalar, self.cols[col].ty))
    }

    pub(super) fn array_subquery(&mut self, query: &ast::Query, span: Span) -> Result<Expr> {
        let (index, cols) = self.subquery(query)?;
        let [col] = cols[..] else {
            return self.fail(span, SqlState::SYNTAX_ERROR, "subquery must return only one column");
        };
        let element = self.cols[col].ty;
        // Arrays of one dimension more, if the elements are arrays.
        let Some(ty) = element.element().filter(|_| !element.is_vector()).map(|_| element).or(element.array_type()) else {
            return self.fail(span, SqlState::UNDEFINED_OBJECT, format!("could not find array type for data type {}", element.name()));
        };
        Ok(self.subquery_value(query, index, SubqueryKind::Array { element }, ty))
    }

    /// COALESCE, NULLIF, GREATEST, LEAST: not functions, though they look it.
    pub(super) fn pseudo_function(&mut self, name: &str, args: &[&ast::Expr], span: Span) -> Result<Option<Expr>> {
        let spans: Vec<Span> = args.iter().map(|a| a.span()).collect();
        match name {
            "coalesce" | "greatest" | "least" => {
                if args.is_empty() {
                    return Err(self.source.near("syntax error", ")", span.end));
                }
                let saved = self.scopes.last().map(|scope| scope.no_sets);
                if let Some(scope) = self.scopes.last_mut().filter(|_| name == "coalesce") {
                    scope.no_sets = scope.no_sets.or(Some("COALESCE"));
                }
                let bound = args.iter().map(|a| self.expr(a)).collect::<Result<Vec<_>>>();
                if let (Some(scope), Some(saved)) = (self.scopes.last_mut(), saved) {
                    scope.no_sets = saved;
                }
                let (args, ty) = self.unify(bound?, &name.to_uppercase(), &spans)?;
                Ok(Some(if name == "coalesce" {
                    Expr::Coalesce { args, ty }
                } else {
                    Expr::MinMax { args, greatest: name == "greatest", ty }
                }))
            }
            "nullif" => {
                let [a, b] = args else { return Err(self.source.near("syntax error", "nullif", span.start)) };
                self.null_if(a, b, span).map(Some)
            }
            _ => Ok(None),
        }
    }

    /// `NULLIF(a, b)`. The result is `a` as the comparison has promoted it: beside a `numeric`, an integer becomes one too.
    fn null_if(&mut self, a: &ast::Expr, b: &ast::Expr, span: Span) -> Result<Expr> {
        let (left, right) = (self.expr(a)?, self.expr(b)?);
        if let Some(equal) = self.user_operator("=", &[left.ty(), right.ty()], span)? {
            return self.null_if_by_user(&equal, [left, right], span);
        }
        let resolved = self.visible_operator("=", left.ty(), right.ty()).map_err(|e| self.at(span, e))?;
        let mut once = self.once([]);
        // A composite value is compared as a record, and keeps its type.
        let compared = resolved.call.arg_types[0];
        let is_composite = compared == DataType::RECORD && left.ty().base().is_composite();
        let left = if is_composite { left } else { self.coerce(left, compared, a.span())? };
        let typmod = self.modifiers().of(&left);
        let left = once.share(left);
        let right = self.coerce(right, resolved.call.arg_types[1], b.span())?;
        let ty = left.ty();
        let tested = if is_composite { super::coerce::without_dropped(left.clone()) } else { left.clone() };
        let test = call_expr(resolved.call.def, vec![tested, right], DataType::BOOL);
        // The result has the modifier of `a`, which a CASE has only if all of its branches do. No written CASE has an implicit cast of NULL
        // to its own type, so `plan::collation` recognizes NULLIF by it.
        let cast = |value: Expr| Expr::Cast { input: Box::new(value), from: ty, to: ty, typmod, explicit: false };
        let (null, kept) = (cast(Self::null(ty)), if self.modifiers().of(&left) == typmod { left } else { cast(left) });
        Ok(once.around(Expr::Case { branches: vec![(test, null)], otherwise: Some(Box::new(kept)), ty }))
    }
}

/// The error of a call that names its schema, as `pg_catalog.f(…)` and the special syntax (EXTRACT, SUBSTRING … FROM) do.
pub(super) fn in_pg_catalog(mut error: SqlError) -> SqlError {
    if error.code == SqlState::UNDEFINED_FUNCTION || error.code == SqlState::AMBIGUOUS_FUNCTION {
        error.message = error.message.replacen("function ", "function pg_catalog.", 1);
    }
    error
}
