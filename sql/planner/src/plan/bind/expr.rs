//! Expressions.

use sqlparser::ast::{self, BinaryOperator as Op, Spanned, UnaryOperator, Value};
use sqlparser::tokenizer::Span;

use super::citext::Qualifier;
use super::once::Once;
use super::{Binder, MAX_EXPR_DEPTH};
use crate::cancel;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::FunctionBody;
use crate::functions::resolve::resolve_operator;
use crate::grammar::ast_extensions::ExprNode;
use crate::plan::expr::{Expr, FunctionRef};
use crate::types::other::is_shape;
use crate::types::{CastContext, DataType, Datum, find_cast};

impl Binder<'_> {
    /// Binds an expression. Untyped literals stay `unknown` until something types them.
    pub(super) fn expr(&mut self, e: &ast::Expr) -> Result<Expr> {
        cancel::check()?;
        self.expr_depth += 1;
        let result = if self.expr_depth > MAX_EXPR_DEPTH {
            Err(crate::front::too_deep())
        } else {
            // The parser's tree finds the place of an expression by going down into it, on what is left of the stack.
            stacker::maybe_grow(1 << 20, 8 << 20, || self.with_qualifier(Qualifier::of(e), |b| b.at_site(e, Self::expr_inner)))
        };
        self.expr_depth -= 1;
        result.inspect(|bound| {
            self.record_row(e, bound);
            self.record_extension_call(e, bound);
            self.collated = self.collated || self.has_fields_ordered_by_icu(bound.ty());
            self.has_type_collations |= super::may_have_collation(bound.ty());
        })
    }

    fn expr_inner(&mut self, e: &ast::Expr) -> Result<Expr> {
        use ast::Expr as E;
        match e {
            _ if super::target::is_default(e) => self.fail(e.span(), SqlState::SYNTAX_ERROR, "DEFAULT is not allowed in this context"),
            E::Identifier(ident) => self.unqualified(ident),
            E::CompoundIdentifier(parts) => match self.qualified(parts) {
                Ok(Some(expr)) => Ok(expr),
                Ok(None) => Err(self.missing_from(&parts[parts.len().saturating_sub(2)])),
                Err(error) if error.code == SqlState::UNDEFINED_COLUMN => self.call_in_place_of_column(parts, error),
                Err(error) => Err(error),
            },
            E::Nested(inner) => self.expr(inner),
            E::Value(value) => self.value(&value.value, value.span),
            E::BinaryOp { op: Op::And | Op::Or, .. } => self.logic(e),
            E::BinaryOp { left, op, right } => self.binary(left, op, right),
            E::UnaryOp { op, expr } => self.unary(op, expr, e.span()),
            E::Prefixed { prefix, .. } => self.extension_node(e, prefix.span),
            E::IsNull(x) => self.null_test(x, false),
            E::IsNotNull(x) => self.null_test(x, true),
            E::IsTrue(x) => self.bool_test(x, Some(true), false, "IS TRUE"),
            E::IsNotTrue(x) => self.bool_test(x, Some(true), true, "IS NOT TRUE"),
            E::IsFalse(x) => self.bool_test(x, Some(false), false, "IS FALSE"),
            E::IsNotFalse(x) => self.bool_test(x, Some(false), true, "IS NOT FALSE"),
            E::IsUnknown(x) => self.bool_test(x, None, false, "IS UNKNOWN"),
            E::IsNotUnknown(x) => self.bool_test(x, None, true, "IS NOT UNKNOWN"),
            E::IsDistinctFrom(l, r) => self.distinct_from(l, r, false),
            // It contains IS DISTINCT FROM, which can be a group.
            E::IsNotDistinctFrom(l, r) if self.has_grouping_sets() => Ok(match self.distinct_from(l, r, false)? {
                Expr::IsNull { input, negated } => Expr::IsNull { input, negated: !negated },
                distinct => Expr::Not(Box::new(distinct)),
            }),
            E::IsNotDistinctFrom(l, r) => self.distinct_from(l, r, true),
            E::In { expr, target, negated, .. } => self.in_target(expr, target, *negated),
            E::Between { expr, negated, low, high } => self.between(expr, *negated, low, high),
            E::Like { negated, any: false, expr, pattern, escape_char } => {
                self.like(if *negated { "!~~" } else { "~~" }, expr, pattern, escape_char.as_deref())
            }
            E::ILike { negated, any: false, expr, pattern, escape_char } => {
                self.like(if *negated { "!~~*" } else { "~~*" }, expr, pattern, escape_char.as_deref())
            }
            E::SimilarTo { negated, expr, pattern, escape_char } => self.similar_to(*negated, expr, pattern, escape_char.as_deref()),
            E::AnyOp { left, compare_op, right, .. } => self.any_all(left, compare_op, right, false),
            E::AllOp { left, compare_op, right } => self.any_all(left, compare_op, right, true),
            E::Cast { kind: ast::CastKind::Cast | ast::CastKind::DoubleColon, expr, data_type, format: None, .. } => {
                let (to, typmod) = self.named_type(data_type).map_err(|x| self.at(e.span(), x))?;
                let span = expr.span();
                // `ARRAY[]::int[]`: the elements take the type from outside.
                let (base, base_typmod) = to.base_with(typmod);
                if let (E::Array(array), Some(element)) = (super::row_subquery::bare(expr), base.element()) {
                    let array = self.array_of_type(&array.elem, base, element, base_typmod, span)?;
                    let array = self.array_as_vector(array, base, span)?;
                    return if base == to { Ok(array) } else { self.written_cast(array, to, typmod, span) };
                }
                let input = self.expr(expr)?;
                self.written_cast(input, to, typmod, span)
            }
            E::TypedString(typed) => {
                let (to, typmod) = self.named_type(&typed.data_type).map_err(|x| self.at(e.span(), x))?;
                // `char 'abc'` has no length, unlike `'abc'::char`.
                let typmod =
                    if matches!(typed.data_type, ast::DataType::Char(None) | ast::DataType::Character(None) | ast::DataType::Bit(None)) {
                        -1
                    } else {
                        typmod
                    };
                let text = string_value(&typed.value.value).ok_or_else(|| SqlError::unsupported("this literal"))?;
                let literal = Expr::Const { value: Datum::Text(text.into()), ty: DataType::UNKNOWN };
                self.cast(literal, to, typmod, typed.value.span)
            }
            E::Interval(interval) => self.interval(interval, e.span()),
            E::AtTimeZone { timestamp, time_zone } => {
                self.named_call("timezone", &[time_zone, timestamp], e.span()).map_err(super::special::in_pg_catalog)
            }
            E::Extract { field, expr, .. } => self.extract(field, expr, e.span()),
            E::Position { expr, r#in } => self.named_call("position", &[r#in, expr], e.span()),
            E::Substring { expr, substring_from, substring_for, .. } => {
                self.substring(expr, substring_from.as_deref(), substring_for.as_deref(), e.span())
            }
            E::Trim { trim_where, trim_what, expr, trim_characters } => {
                self.trim(*trim_where, trim_what.as_deref(), expr, trim_characters.as_deref(), e.span())
            }
            E::Overlay { expr, overlay_what, overlay_from, overlay_for } => {
                let mut args: Vec<&ast::Expr> = vec![expr, overlay_what, overlay_from];
                args.extend(overlay_for.as_deref());
                self.named_call("overlay", &args, e.span())
            }
            E::Ceil { expr, field } => self.rounding("ceil", expr, field, e.span()),
            E::Floor { expr, field } => self.rounding("floor", expr, field, e.span()),
            E::Collate { expr, collation } => self.collate(expr, collation),
            E::Function(f) => self.function(f),
            E::Case { operand, conditions, else_result, .. } => self.case(operand.as_deref(), conditions, else_result.as_deref()),
            E::Exists { subquery, negated } => self.exists(subquery, *negated),
            E::Subquery(query) => self.scalar_subquery(query),
            E::Array(array) => self.array(&array.elem, e.span()),
            E::Tuple(items) => self.row(&items.iter().collect::<Vec<_>>()),
            E::CompoundFieldAccess { root, access_chain } => self.access(root, access_chain),
            // Where no list of columns can stand, `t.*` is the row.
            E::QualifiedWildcard(name, _) => {
                if let Some(fields) = self.variable_fields(name)? {
                    return Ok(self.named_row(fields));
                }
                let entry = self.relation_in_sight(name)?;
                Ok(self.relation_value(&entry, super::scope::name_span(name), self.scopes.len() - 1))
            }
            E::Wildcard(_) => Err(self.source.near("syntax error", "*", e.span().start)),
            E::GroupingSets(_) | E::Cube(_) | E::Rollup(_) => self.unsupported(e.span(), "GROUPING SETS here"),
            E::IsJson { expr, kind, unique_keys, negated } => {
                let test = self.is_json_test(expr, kind.as_ref(), unique_keys.as_ref())?;
                Ok(if *negated { Expr::Not(Box::new(test)) } else { test })
            }
            E::IsNormalized { expr, form, negated } => {
                let mut args = vec![self.expr(expr)?];
                if let Some(form) = form {
                    args.push(Expr::Const { value: Datum::text(form.to_string()), ty: DataType::TEXT });
                }
                let call = self.call_bound("is_normalized", args, e.span())?;
                Ok(if *negated { Expr::Not(Box::new(call)) } else { call })
            }
            other => self.unsupported(other.span(), format!("expression {}", other.to_string().chars().take(60).collect::<String>())),
        }
    }

    fn value(&mut self, value: &Value, span: Span) -> Result<Expr> {
        match value {
            Value::Number(text, _) => self.number(text, false, span),
            Value::Null => Ok(Expr::Const { value: Datum::Null, ty: DataType::UNKNOWN }),
            Value::Boolean(b) => Ok(Expr::Const { value: Datum::Bool(*b), ty: DataType::BOOL }),
            Value::Placeholder(name) => self.placeholder(name, span),
            Value::SingleQuotedByteStringLiteral(digits) => self.bits('b', digits, span),
            Value::NationalStringLiteral(text) => Ok(Expr::Const { value: Datum::text(text), ty: DataType::BPCHAR }),
            Value::HexStringLiteral(digits) => self.bits('x', digits, span),
            other => match string_value(other) {
                Some(text) => Ok(Expr::Const { value: self.string_literal(text, span), ty: DataType::UNKNOWN }),
                None => self.unsupported(span, "this literal"),
            },
        }
    }

    /// `B'101'`, `X'1F'`
    fn bits(&mut self, base: char, digits: &str, span: Span) -> Result<Expr> {
        match DataType::from_name("bit") {
            Some(bit) => self.literal(&format!("{base}{digits}"), bit, -1, span),
            None => self.unsupported(span, "type bit"),
        }
    }

    /// int4 if it fits, else int8, else numeric.
    pub(super) fn number(&mut self, text: &str, negative: bool, span: Span) -> Result<Expr> {
        let signed = if negative { format!("-{text}") } else { text.to_owned() };
        if text.bytes().all(|b| b.is_ascii_digit()) {
            if let Ok(n) = signed.parse::<i32>() {
                return Ok(Expr::Const { value: Datum::Int4(n), ty: DataType::INT4 });
            }
            if let Ok(n) = signed.parse::<i64>() {
                return Ok(Expr::Const { value: Datum::Int8(n), ty: DataType::INT8 });
            }
        }
        self.literal(&signed, DataType::NUMERIC, -1, span)
    }

    fn placeholder(&mut self, name: &str, span: Span) -> Result<Expr> {
        let Some(number) = name.strip_prefix('$').and_then(|n| n.parse::<usize>().ok()).filter(|n| (1..=65_535).contains(n)) else {
            return self.fail(span, SqlState::UNDEFINED_PARAMETER, format!("there is no parameter {name}"));
        };
        if self.view_depth > 0 {
            return self.fail(span, SqlState::UNDEFINED_PARAMETER, format!("there is no parameter {name}"));
        }
        if let Some(argument) = self.argument(name, span)? {
            return Ok(argument);
        }
        if self.params.len() < number {
            self.params.resize(number, None);
        }
        let ty = self.params[number - 1].unwrap_or(DataType::UNKNOWN);
        self.wanted.parameter_order |= ty != DataType::UNKNOWN;
        Ok(Expr::Param { index: number - 1, ty })
    }

    /// AND and OR: chains are flattened, so that their length is no depth.
    fn logic(&mut self, e: &ast::Expr) -> Result<Expr> {
        let ast::Expr::BinaryOp { op: top, .. } = e else { return self.expr(e) };
        let what = if matches!(top, Op::And) { "AND" } else { "OR" };
        let mut operands: Vec<&ast::Expr> = Vec::new();
        let mut todo = vec![e];
        while let Some(next) = todo.pop() {
            match next {
                ast::Expr::BinaryOp { left, op, right } if op == top => {
                    todo.push(right);
                    todo.push(left);
                }
                other => operands.push(other),
            }
        }
        let mut out = Vec::with_capacity(operands.len());
        for operand in operands {
            let bound = self.expr(operand)?;
            out.push(self.boolean(bound, what, operand.span())?);
        }
        Ok(if what == "AND" { Expr::And(out) } else { Expr::Or(out) })
    }

    fn binary(&mut self, left: &ast::Expr, op: &Op, right: &ast::Expr) -> Result<Expr> {
        let Some(name) = operator_name(op) else {
            return self.unsupported(left.span(), format!("operator {op}"));
        };
        if name == "overlaps" {
            return self.overlaps(left, right);
        }
        if let Some(comparison) = self.row_with_subquery(&name, left, right)? {
            return Ok(comparison);
        }
        // Left-deep chains (`a + b + c …`) are walked in a loop by recursion on the left only: depth is counted there.
        let l = self.expr(left)?;
        let r = self.expr(right)?;
        let (l, r) = self.operands_of(op, l, r)?;
        let (l, r) = self.citext_operands(&name, l, r)?;
        if matches!(l, Expr::Row { .. }) && ![left, right].into_iter().all(super::row_subquery::is_row_constructor) {
            // A row under a cast to `record`, or one that is a field of another, is one value.
            return self.value_operator(&name, l, r, left.span(), right.span());
        }
        self.operator(&name, l, r, left.span(), right.span())
    }

    /// An operator over bound operands.
    pub(super) fn operator(&mut self, name: &str, l: Expr, r: Expr, left: Span, right: Span) -> Result<Expr> {
        if let (Expr::Row { .. }, Expr::Row { .. }) = (&l, &r) {
            return self.row_comparison(name, l, r, left);
        }
        self.value_operator(name, l, r, left, right)
    }

    /// The same where two rows are values, in which NULL equals NULL, and not lists of operands.
    pub(super) fn value_operator(&mut self, name: &str, l: Expr, r: Expr, left: Span, right: Span) -> Result<Expr> {
        let (l, r) = (self.with_inferred_type(l), self.with_inferred_type(r));
        if let Some(operator) = self.user_operator(name, &[l.ty(), r.ty()], left)? {
            return self.apply_user_operator(&operator, vec![l, r], left);
        }
        let resolved = match self.visible_operator(name, l.ty(), r.ty()) {
            Ok(resolved) => resolved,
            Err(error) => {
                let error = match self.source.position_after(left) {
                    Some(position) if self.view_depth == 0 => error.position(position),
                    _ => error,
                };
                return Err(error);
            }
        };
        self.has_case |= crate::plan::collation::classifies_letters(resolved.call.def.name);
        let l = super::own::compared_with(l, r.ty(), resolved.call.def);
        let l = self.argument_of(resolved.call.def, l, resolved.call.arg_types[0], left)?;
        let args = vec![l, self.argument_of(resolved.call.def, r, resolved.call.arg_types[1], right)?];
        Ok(call_expr(self.of_release(resolved.call.def, &args), args, resolved.call.returns))
    }

    fn unary(&mut self, op: &UnaryOperator, expr: &ast::Expr, span: Span) -> Result<Expr> {
        let name = match op {
            UnaryOperator::Not => {
                let bound = self.expr(expr)?;
                let bound = self.boolean(bound, "NOT", expr.span())?;
                return Ok(Expr::Not(Box::new(bound)));
            }
            UnaryOperator::Minus => {
                // The sign belongs to the literal: -2147483648 is an int4.
                if let Some((text, negative, span)) = signed_number(expr) {
                    return self.number(text, !negative, span);
                }
                "-"
            }
            UnaryOperator::Plus => "+",
            UnaryOperator::BitwiseNot => "~",
            UnaryOperator::PGAbs => "@",
            UnaryOperator::PGSquareRoot => "|/",
            UnaryOperator::PGCubeRoot => "||/",
            other => return self.unsupported(span, format!("operator {other}")),
        };
        self.prefix_operator(name, expr, span)
    }

    /// Binds an [`ExprNode`]. A node that belongs to one clause is handled by that clause, and is an error anywhere else.
    fn extension_node(&mut self, e: &ast::Expr, span: Span) -> Result<Expr> {
        let Some(node) = ExprNode::of(e) else { return Err(SqlError::internal("a prefixed expression that holds no node")) };
        match node {
            ExprNode::PrefixOperator { name, operand } => {
                let is_in =
                    |(schema, symbol): &(&str, &str)| *schema == "pg_catalog" || crate::catalog::extension::has_operator(schema, symbol);
                self.prefix_operator(name.rsplit_once('.').filter(is_in).map_or(name, |(_, symbol)| symbol), operand, span)
            }
            ExprNode::Assignment { target, value } => self.assigned_variable(&target, value),
            ExprNode::SymmetricBound { .. } => self.unsupported(span, "SYMMETRIC here"),
            ExprNode::Variadic { .. } => self.unsupported(span, "VARIADIC here"),
            ExprNode::DistinctGrouping { .. } => self.unsupported(span, "DISTINCT here"),
            ExprNode::CurrentOf { .. } | ExprNode::CurrentRow { .. } => self.unsupported(span, "CURRENT OF here"),
            ExprNode::RowKey => Err(SqlError::internal("a row key outside a select list")),
        }
    }

    fn prefix_operator(&mut self, name: &str, expr: &ast::Expr, span: Span) -> Result<Expr> {
        let bound = self.expr(expr)?;
        if let Some(operator) = self.user_operator(name, &[bound.ty()], span)? {
            return self.apply_user_operator(&operator, vec![bound], span);
        }
        let resolved = resolve_operator(name, None, bound.ty()).map_err(|x| self.at(span, x))?;
        let arg = self.coerce(bound, resolved.call.arg_types[0], expr.span())?;
        Ok(call_expr(resolved.call.def, vec![arg], resolved.call.returns))
    }

    fn bool_test(&mut self, x: &ast::Expr, value: Option<bool>, negated: bool, what: &str) -> Result<Expr> {
        let input = self.expr(x)?;
        let input = self.boolean(input, what, x.span())?;
        Ok(Expr::IsBool { input: Box::new(input), value, negated })
    }

    fn distinct_from(&mut self, l: &ast::Expr, r: &ast::Expr, negated: bool) -> Result<Expr> {
        let left = self.expr(l)?;
        let right = self.expr(r)?;
        if let (Expr::Row { fields: a }, Expr::Row { fields: b }) = (&left, &right) {
            if a.len() != b.len() {
                return self.fail(l.span(), SqlState::SYNTAX_ERROR, "unequal number of entries in row expressions");
            }
            let (Expr::Row { fields: a }, Expr::Row { fields: b }) = (left, right) else { return Err(SqlError::internal("rows")) };
            let mut parts = Vec::new();
            for (x, y) in a.into_iter().zip(b) {
                parts.push(self.distinct_pair(x, y, l.span(), r.span(), negated)?);
            }
            return Ok(if negated { Expr::And(parts) } else { Expr::Or(parts) });
        }
        self.distinct_pair(left, right, l.span(), r.span(), negated)
    }

    fn distinct_pair(&mut self, left: Expr, right: Expr, l: Span, r: Span, negated: bool) -> Result<Expr> {
        let is_null = |e: &Expr| matches!(e, Expr::Const { value: Datum::Null, ty: DataType::UNKNOWN });
        if is_null(&left) || is_null(&right) {
            let input = self.settle(if is_null(&left) { right } else { left })?;
            return Ok(Expr::IsNull { input: Box::new(input), negated: !negated });
        }
        if let Some(equal) = self.user_operator("=", &[left.ty(), right.ty()], l)? {
            return self.distinct_by_user(&equal, [left, right], negated, l);
        }
        let types = [left.ty().base(), right.ty().base()];
        let is_moment = |ty: DataType| matches!(ty, DataType::DATE | DataType::TIMESTAMP | DataType::TIMESTAMPTZ);
        let has_no_common_type = types[0] != types[1] && (types.into_iter().all(is_moment) || types[0] == DataType::XID);
        if types.into_iter().any(is_shape) || has_no_common_type {
            return self.distinct_by_operator(left, right, l, r, negated);
        }
        let resolved = self.visible_operator("=", left.ty(), right.ty()).map_err(|x| self.at(l, x))?;
        let (a, b) = (resolved.call.arg_types[0], resolved.call.arg_types[1]);
        let mut left = self.coerce(left, a, l)?;
        let mut right = self.coerce(right, b, r)?;
        // The values themselves are compared: both get one type, and `character` loses its blanks.
        let casts = |from, to| find_cast(from, to, CastContext::Implicit).is_some();
        let common = match (a, b) {
            (DataType::BPCHAR, DataType::BPCHAR) => Some(DataType::TEXT),
            _ if a == b || a.is_string() => None,
            _ if casts(a, b) => Some(b),
            _ => casts(b, a).then_some(a),
        };
        if let Some(ty) = common {
            (left, right) = (self.coerce(left, ty, l)?, self.coerce(right, ty, r)?);
        }
        Ok(Expr::IsDistinct { left: Box::new(left), right: Box::new(right), negated })
    }

    /// For geometric types, whose `=` compares areas or nearly equal numbers, and for dates and timestamps of two types, where a cast
    /// to one of them could overflow.
    fn distinct_by_operator(&mut self, left: Expr, right: Expr, l: Span, r: Span, negated: bool) -> Result<Expr> {
        let mut once = Once::among([&left, &right]);
        let (left, right) = (once.share(left), once.share(right));
        let both_null = Expr::And([&left, &right].map(|side| Expr::IsNull { input: Box::new(side.clone()), negated: false }).into());
        let equal = Expr::Coalesce { args: vec![self.operator("=", left, right, l, r)?, both_null], ty: DataType::BOOL };
        Ok(once.around(if negated { equal } else { Expr::Not(Box::new(equal)) }))
    }

    /// CASE, inside which no function may return a set.
    fn case(&mut self, operand: Option<&ast::Expr>, conditions: &[ast::CaseWhen], otherwise: Option<&ast::Expr>) -> Result<Expr> {
        let saved = self.scopes.last_mut().map(|s| s.no_sets.replace("CASE"));
        let result = self.case_parts(operand, conditions, otherwise);
        if let (Some(scope), Some(saved)) = (self.scopes.last_mut(), saved) {
            scope.no_sets = saved;
        }
        result
    }

    /// Whether the operand of CASE matches a WHEN. Rows are compared as values there, so NULL fields are equal.
    fn case_test(&mut self, subject: Expr, when: Expr, l: Span, r: Span) -> Result<Expr> {
        match (subject, when) {
            (Expr::Row { fields: a }, Expr::Row { fields: b }) if a.len() == b.len() => {
                a.into_iter().zip(b).map(|(x, y)| self.distinct_pair(x, y, l, r, true)).collect::<Result<_>>().map(Expr::And)
            }
            (subject, when) => self.operator("=", subject, when, l, r),
        }
    }

    /// The conditions and the results of a CASE.
    fn case_branches(&mut self, subject: Option<&(Expr, Span)>, conditions: &[ast::CaseWhen]) -> Result<(Vec<Expr>, Vec<Expr>)> {
        let (mut whens, mut results) = (Vec::new(), Vec::new());
        for when in conditions {
            if let (Some(scope), None) = (self.scopes.last_mut(), subject) {
                scope.no_sets = Some("CASE/WHEN");
            }
            let condition = self.expr(&when.condition)?;
            if let Some(scope) = self.scopes.last_mut() {
                scope.no_sets = Some("CASE");
            }
            whens.push(match subject {
                Some((subject, span)) => self.case_test(subject.clone(), condition, *span, when.condition.span())?,
                None => self.boolean(condition, "CASE/WHEN", when.condition.span())?,
            });
            results.push(self.expr(&when.result)?);
        }
        Ok((whens, results))
    }

    fn case_parts(&mut self, operand: Option<&ast::Expr>, conditions: &[ast::CaseWhen], otherwise: Option<&ast::Expr>) -> Result<Expr> {
        let mut once = self.once([]);
        let subject = match operand {
            Some(x) => {
                let bound = self.expr(x)?;
                Some((once.share(self.settle(bound)?), x.span()))
            }
            None => None,
        };
        let (last, (whens, thens)) = self.reversed_for_parameters(
            |b| otherwise.map_or(Ok(Self::null(DataType::UNKNOWN)), |x| b.expr(x)),
            |b| b.case_branches(subject.as_ref(), conditions),
        )?;
        // PostgreSQL looks at ELSE first when it selects the type.
        let results = std::iter::once(last).chain(thens).collect();
        let last_span = otherwise.map_or_else(Span::empty, Spanned::span);
        let spans: Vec<Span> = std::iter::once(last_span).chain(conditions.iter().map(|when| when.result.span())).collect();
        let (mut results, ty) = self.unify(results, "CASE", &spans)?;
        let otherwise = Some(Box::new(results.remove(0))).filter(|_| otherwise.is_some());
        let case = Expr::Case { branches: whens.into_iter().zip(results).collect(), otherwise, ty };
        Ok(once.around(case))
    }
}

/// The digits of a number inside parentheses and minus signs, whether those make it negative, and its place.
fn signed_number(e: &ast::Expr) -> Option<(&str, bool, Span)> {
    match super::row_subquery::bare(e) {
        ast::Expr::Value(ast::ValueWithSpan { value: Value::Number(text, _), span }) => Some((text, false, *span)),
        ast::Expr::UnaryOp { op: UnaryOperator::Minus, expr } => signed_number(expr).map(|(text, negative, span)| (text, !negative, span)),
        _ => None,
    }
}

/// The text of a string literal of any spelling.
pub(super) fn string_value(value: &Value) -> Option<&str> {
    match value {
        Value::SingleQuotedString(s)
        | Value::EscapedStringLiteral(s)
        | Value::UnicodeStringLiteral(s)
        | Value::NationalStringLiteral(s) => Some(s),
        Value::DollarQuotedString(s) => Some(&s.value),
        _ => None,
    }
}

/// PostgreSQL's name of a binary operator.
pub(super) fn operator_name(op: &Op) -> Option<String> {
    Some(match op {
        Op::NotEq => "<>".into(),
        Op::Xor => return None,
        Op::PGBitwiseXor | Op::BitwiseXor if op.to_string() == "#" => "#".into(),
        Op::PGExp => "^".into(),
        Op::Overlaps => "overlaps".into(),
        Op::PGCustomBinaryOperator(parts) => match parts.split_last() {
            Some((last, schema)) if schema.iter().all(|s| s == "pg_catalog" || crate::catalog::extension::has_operator(s, last)) => {
                last.clone()
            }
            _ => parts.join("."),
        },
        Op::Custom(name) => name.clone(),
        other => other.to_string(),
    })
}

/// A call of a scalar or executor function.
pub(super) fn call_expr(def: &'static crate::functions::FunctionDef, args: Vec<Expr>, ty: DataType) -> Expr {
    let function = FunctionRef(def);
    match def.body {
        FunctionBody::Executor => Expr::ExecutorCall { function, args, ty },
        _ if function.0.name == "pg_trigger_depth" => Expr::ExecutorCall { function, args, ty },
        _ => Expr::Call { function, args, ty },
    }
}
