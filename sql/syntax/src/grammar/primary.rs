//! Operands: constants, columns, CASE, ARRAY, subqueries, and calls by their first word.

use sqlparser::ast::{
    Array, CaseWhen, CastKind, DataType, DateTimeField, Expr, FunctionArguments, Ident, Interval, IntervalFields, ObjectName, TimezoneInfo,
    TypeModifier, TypedString, Value, ValueWithSpan,
};
use sqlparser::tokenizer::Token;

use super::call::{function, plain_call};
use super::keywords::Class;
use super::names::{object, object_of};
use super::parens::Opened;
use super::parser::Parser;
use super::types;
use crate::error::Result;

impl Parser<'_> {
    /// An operand without operators.
    pub(super) fn primary(&mut self) -> Result<Expr> {
        let Some(token) = self.tokens.get(self.at) else { return self.error() };
        let value = match &token.token {
            Token::Word(w) if w.quote_style.is_some() => return self.named(),
            Token::Word(_) => {
                return match self.class_at(0) {
                    Some(Class::Free) => self.free_word(),
                    Some(Class::Column) => self.column_word(),
                    Some(Class::TypeOrFunction) => self.type_or_function_word(),
                    _ => self.reserved_word(),
                };
            }
            Token::LParen => return self.in_parens(),
            Token::Placeholder(name) => {
                self.at += 1;
                return self.indirection(Expr::Value(Value::Placeholder(name.clone()).with_span(token.span)));
            }
            Token::Number(text, _) => Value::Number(text.clone(), false),
            other => match constant(other) {
                Some(value) => value,
                None => return self.error(),
            },
        };
        self.at += 1;
        Ok(Expr::Value(value.with_span(token.span)))
    }

    /// A word that is no keyword, or an unreserved one.
    fn free_word(&mut self) -> Result<Expr> {
        match self.word() {
            "double" if self.word_at(1) == "precision" => self.typed_literal(),
            _ if let Some(form) = self.json_form() => self.json_call(form),
            _ => self.named(),
        }
    }

    /// A column, a call, or a literal of a type.
    pub(super) fn named(&mut self) -> Result<Expr> {
        let mut parts = vec![self.label()?];
        while self.is(&Token::Period) {
            self.at += 1;
            if self.is(&Token::Mul) {
                let star = self.attached();
                self.at += 1;
                return Ok(Expr::QualifiedWildcard(object_of(parts), star));
            }
            parts.push(self.label()?);
        }
        match self.peek() {
            Some(Token::LParen) => self.call(object_of(parts)),
            Some(Token::LBracket) => {
                let root = column(parts);
                self.indirection(root)
            }
            Some(_) if self.at_string() => {
                let data_type = type_named(parts);
                self.typed(data_type)
            }
            _ => Ok(column(parts)),
        }
    }

    /// The literal after a type.
    fn typed(&mut self, data_type: DataType) -> Result<Expr> {
        let span = self.span();
        match self.peek().and_then(constant) {
            Some(value) => {
                self.at += 1;
                Ok(Expr::TypedString(TypedString { data_type, value: ValueWithSpan { value, span }, uses_odbc_syntax: false }))
            }
            None => self.error(),
        }
    }

    /// `numeric(10,2) '1.5'`, `timestamp with time zone '…'`
    fn typed_literal(&mut self) -> Result<Expr> {
        let data_type = self.simple_type()?;
        if self.at_string() { self.typed(data_type) } else { self.error() }
    }

    /// A call before a literal is the literal's type with its modifiers.
    pub(super) fn typed_by_call(&mut self, name: ObjectName, args: &FunctionArguments) -> Result<Expr> {
        use sqlparser::ast::{FunctionArg, FunctionArgExpr};
        let FunctionArguments::List(list) = args else { return self.error() };
        let mut modifiers = Vec::new();
        for arg in &list.args {
            modifiers.push(match arg {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Value(v))) => match &v.value {
                    Value::Number(text, _) => TypeModifier::Number(text.clone(), false),
                    other => TypeModifier::String(other.to_string()),
                },
                FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Identifier(name))) => TypeModifier::Identifier(name.clone()),
                FunctionArg::Named { name, .. } => return self.fail(name.span, "type modifier cannot have parameter name"),
                _ => return self.error(),
            });
        }
        self.typed(DataType::Custom(name, modifiers))
    }

    /// Types, and functions with a syntax of their own; otherwise a column of that name.
    fn column_word(&mut self) -> Result<Expr> {
        let next = self.peek_at(1);
        let literal = next.and_then(super::literals::text).is_some();
        let call = next == Some(&Token::LParen);
        match self.word() {
            "interval" if literal || call => self.interval(),
            "int" | "integer" | "smallint" | "bigint" | "real" | "boolean" if literal => self.typed_literal(),
            "float" | "numeric" | "decimal" | "dec" | "bit" | "varchar" | "character" | "char" | "nchar" | "national" | "timestamp"
            | "time"
                if literal || call || matches!(self.word_at(1), "varying" | "character" | "char") || self.sees_time_zone() =>
            {
                self.typed_literal()
            }
            "row" if call => {
                let span = self.span();
                self.at += 1;
                let args = match self.open()? {
                    Opened::Exprs(list) => list,
                    Opened::Query(query) => vec![Expr::Subquery(query)],
                };
                let row = plain_call(object(Ident { value: "row".into(), quote_style: None, span }), args);
                self.row(row)
            }
            "exists" if call => {
                self.at += 1;
                let inner = self.at + 1;
                match self.open()? {
                    Opened::Query(subquery) => Ok(Expr::Exists { subquery, negated: false }),
                    Opened::Exprs(_) => {
                        self.at = inner;
                        self.error()
                    }
                }
            }
            _ if call => self.special_call(),
            _ => self.named(),
        }
    }

    fn sees_time_zone(&self) -> bool {
        matches!(self.word_at(1), "with" | "without") && self.word_at(2) == "time" && self.word_at(3) == "zone"
    }

    fn type_or_function_word(&mut self) -> Result<Expr> {
        match self.word() {
            "current_schema" if self.peek_at(1) != Some(&Token::LParen) => {
                Ok(Expr::Function(function(object(self.label()?), FunctionArguments::None)))
            }
            "collation" if self.word_at(1) == "for" => self.collation_for(),
            _ if self.peek_at(1) == Some(&Token::LParen) || self.peek_at(1).and_then(super::literals::text).is_some() => self.named(),
            // The word may begin a call: what cannot follow is the next token.
            _ => {
                self.at += 1;
                self.error()
            }
        }
    }

    fn reserved_word(&mut self) -> Result<Expr> {
        let span = self.span();
        let value = match self.word() {
            "null" => Value::Null,
            "true" => Value::Boolean(true),
            "false" => Value::Boolean(false),
            "case" => return self.case(),
            "cast" => return self.cast(),
            "array" => return self.array(),
            // Only assignments may be DEFAULT; the binder refuses it elsewhere.
            "default" => return Ok(Expr::Identifier(self.label()?)),
            "current_date" | "current_role" | "current_user" | "session_user" | "user" | "current_catalog" => {
                let name = object(self.label()?);
                return Ok(Expr::Function(function(name, FunctionArguments::None)));
            }
            "current_time" | "current_timestamp" | "localtime" | "localtimestamp" => {
                let name = object(self.label()?);
                let at = self.span();
                return Ok(match self.precision()? {
                    Some(n) => {
                        let digits = at.union(&self.last_span());
                        plain_call(name, vec![Expr::Value(Value::Number(n.to_string(), false).with_span(digits))])
                    }
                    None => Expr::Function(function(name, FunctionArguments::None)),
                });
            }
            "unique" if self.peek_at(1) == Some(&Token::LParen) => return self.unsupported(span, "the UNIQUE predicate"),
            _ => return self.error(),
        };
        self.at += 1;
        Ok(Expr::Value(value.with_span(span)))
    }

    fn case(&mut self) -> Result<Expr> {
        let case_token = self.attached();
        self.at += 1;
        self.nested(|p| {
            let operand = if p.word() == "when" { None } else { Some(Box::new(p.expr()?)) };
            let mut conditions = Vec::new();
            while p.accept(&["when"]) {
                let condition = p.expr()?;
                p.expect(&["then"])?;
                conditions.push(CaseWhen { condition, result: p.expr()? });
            }
            if conditions.is_empty() {
                return p.error();
            }
            let else_result = if p.accept(&["else"]) { Some(Box::new(p.expr()?)) } else { None };
            let end_token = p.attached();
            p.expect(&["end"])?;
            Ok(Expr::Case { case_token, end_token, operand, conditions, else_result })
        })
    }

    fn cast(&mut self) -> Result<Expr> {
        self.at += 1;
        self.expect_token(&Token::LParen)?;
        let expr = Box::new(self.nested(Self::expr)?);
        self.expect(&["as"])?;
        let data_type = self.data_type()?;
        self.expect_token(&Token::RParen)?;
        Ok(Expr::Cast { kind: CastKind::Cast, expr, data_type, format: None })
    }

    /// `ARRAY[…]`, `ARRAY(query)`
    fn array(&mut self) -> Result<Expr> {
        let name = self.label()?;
        if self.is(&Token::LBracket) {
            let elem = self.elements()?;
            return self.indirection(Expr::Array(Array { elem, named: true }));
        }
        match self.is(&Token::LParen).then(|| self.open()).transpose()? {
            Some(Opened::Query(query)) => {
                let call = function(object(name), FunctionArguments::Subquery(query));
                self.indirection(Expr::Function(call))
            }
            Some(Opened::Exprs(_)) => {
                self.at -= 1;
                self.error()
            }
            None => self.error(),
        }
    }

    fn elements(&mut self) -> Result<Vec<Expr>> {
        self.expect_token(&Token::LBracket)?;
        let elem = self.nested(|p| {
            if p.is(&Token::RBracket) {
                return Ok(Vec::new());
            }
            let inner = p.is(&Token::LBracket);
            p.list(|p| if inner { Ok(Expr::Array(Array { elem: p.elements()?, named: false })) } else { p.expr() })
        })?;
        self.expect_token(&Token::RBracket)?;
        Ok(elem)
    }

    /// `interval '1' day to second(3)`, `interval(3) '1 day'`
    fn interval(&mut self) -> Result<Expr> {
        self.at += 1;
        if self.is(&Token::LParen) {
            let precision = self.precision()?;
            return self.typed(DataType::Interval { fields: None, precision });
        }
        let span = self.span();
        let Some(value) = self.peek().and_then(constant) else { return self.error() };
        self.at += 1;
        let (fields, precision) = self.interval_fields()?;
        let (leading_field, last_field) = fields.as_ref().map_or((None, None), |f| {
            let (first, last) = parts(f);
            (Some(first), last)
        });
        let (leading_precision, fractional_seconds_precision) = if last_field.is_none() { (precision, None) } else { (None, precision) };
        let value = Box::new(Expr::Value(value.with_span(span)));
        Ok(Expr::Interval(Interval { value, leading_field, leading_precision, last_field, fractional_seconds_precision }))
    }
}

fn parts(fields: &IntervalFields) -> (DateTimeField, Option<DateTimeField>) {
    use DateTimeField as D;
    use IntervalFields as F;
    match fields {
        F::Year => (D::Year, None),
        F::Month => (D::Month, None),
        F::Day => (D::Day, None),
        F::Hour => (D::Hour, None),
        F::Minute => (D::Minute, None),
        F::Second => (D::Second, None),
        F::YearToMonth => (D::Year, Some(D::Month)),
        F::DayToHour => (D::Day, Some(D::Hour)),
        F::DayToMinute => (D::Day, Some(D::Minute)),
        F::DayToSecond => (D::Day, Some(D::Second)),
        F::HourToMinute => (D::Hour, Some(D::Minute)),
        F::HourToSecond => (D::Hour, Some(D::Second)),
        F::MinuteToSecond => (D::Minute, Some(D::Second)),
    }
}

/// A literal's value, if the token is one of quotes.
pub(super) fn constant(token: &Token) -> Option<Value> {
    Some(match token {
        // The tree would print these as if the quote were doubled already.
        Token::SingleQuotedString(s) if s.contains("''") || s.contains("\\'") => Value::EscapedStringLiteral(s.clone()),
        Token::SingleQuotedString(s) => Value::SingleQuotedString(s.clone()),
        Token::EscapedStringLiteral(s) => Value::EscapedStringLiteral(s.clone()),
        Token::UnicodeStringLiteral(s) => Value::UnicodeStringLiteral(s.clone()),
        Token::NationalStringLiteral(s) => Value::NationalStringLiteral(s.clone()),
        Token::DollarQuotedString(s) => Value::DollarQuotedString(s.clone()),
        Token::SingleQuotedByteStringLiteral(s) => Value::SingleQuotedByteStringLiteral(s.clone()),
        Token::HexStringLiteral(s) => Value::HexStringLiteral(s.clone()),
        _ => return None,
    })
}

fn column(mut parts: Vec<Ident>) -> Expr {
    if parts.len() == 1 { Expr::Identifier(parts.remove(0)) } else { Expr::CompoundIdentifier(parts) }
}

/// The type that stands before a literal: `date '2020-01-01'`.
fn type_named(parts: Vec<Ident>) -> DataType {
    match &parts[..] {
        [one] if one.quote_style.is_none() => match one.value.as_str() {
            "timestamptz" => DataType::Timestamp(None, TimezoneInfo::Tz),
            "timetz" => DataType::Time(None, TimezoneInfo::Tz),
            name => types::built_in(name).unwrap_or_else(|| types::named(parts, Vec::new())),
        },
        _ => types::named(parts, Vec::new()),
    }
}
