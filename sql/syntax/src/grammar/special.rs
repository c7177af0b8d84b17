//! Functions with a syntax of their own: `EXTRACT(year FROM t)`, `TRIM(BOTH 'x' FROM s)`, `POSITION(a IN b)`, …

use sqlparser::ast::{DateTimeField, Expr, ExtractSyntax, Ident, TrimWhereField, Value};
use sqlparser::tokenizer::Token;

use super::call::plain_call;
use super::names::{object, object_of};
use super::parser::{Parser, keyword};
use crate::error::Result;

impl Parser<'_> {
    /// A call whose name is a keyword that names no function.
    pub(super) fn special_call(&mut self) -> Result<Expr> {
        let word = self.word();
        match word {
            "coalesce" | "greatest" | "least" | "grouping" => {
                let name = object(self.label()?);
                let args = self.parens(Self::expr)?;
                Ok(plain_call(name, args))
            }
            "nullif" => {
                let name = object(self.label()?);
                self.expect_token(&Token::LParen)?;
                let first = self.nested(Self::expr)?;
                self.expect_token(&Token::Comma)?;
                let second = self.nested(Self::expr)?;
                self.expect_token(&Token::RParen)?;
                Ok(plain_call(name, vec![first, second]))
            }
            "extract" => self.extract(),
            "overlay" => self.overlay(),
            "position" => self.position(),
            "substring" => self.substring(),
            "trim" => self.trim(),
            "normalize" => self.normalize(),
            "treat" => self.unsupported(self.span(), "TREAT"),
            _ if word.starts_with("xml") => self.refuse_xml(),
            // `values(…)` and the like are names of columns at most.
            _ => {
                self.at += 1;
                self.error()
            }
        }
    }

    fn extract(&mut self) -> Result<Expr> {
        self.at += 1;
        self.expect_token(&Token::LParen)?;
        let field = if self.at_string() {
            let span = self.span();
            let value = self.string()?;
            // Stored text prints the field. No unit has a quote in its name, so the replacement changes only an error message.
            let is_word = !value.is_empty() && value.bytes().all(|b| b.is_ascii_lowercase() || b == b'_');
            Ident { value: value.replace(['\'', '\\'], "\""), quote_style: (!is_word).then_some('\''), span }
        } else {
            self.label()?
        };
        self.expect(&["from"])?;
        let expr = Box::new(self.nested(Self::expr)?);
        self.expect_token(&Token::RParen)?;
        Ok(Expr::Extract { field: DateTimeField::Custom(field), syntax: ExtractSyntax::From, expr })
    }

    /// The first argument of a function that may have words instead of commas between them; or, if it has commas, the whole call as the error.
    fn first_argument(&mut self, words: &[&str]) -> Result<std::result::Result<Expr, Expr>> {
        let name = self.label()?;
        if matches!(self.peek_at(1), Some(Token::RParen)) || matches!(self.peek_at(2), Some(Token::RArrow | Token::Assignment)) {
            return self.call(object(name)).map(Err);
        }
        self.expect_token(&Token::LParen)?;
        let first = self.nested(Self::expr)?;
        if words.contains(&self.word()) {
            return Ok(Ok(first));
        }
        let mut args = vec![first];
        while self.accept_token(&Token::Comma) {
            args.push(self.nested(Self::expr)?);
        }
        self.expect_token(&Token::RParen)?;
        Ok(Err(plain_call(object(name), args)))
    }

    /// `(a PLACING b FROM c [FOR d])`, or an ordinary list.
    fn overlay(&mut self) -> Result<Expr> {
        let expr = match self.first_argument(&["placing"])? {
            Ok(first) => Box::new(first),
            Err(call) => return Ok(call),
        };
        self.at += 1;
        let overlay_what = Box::new(self.nested(Self::expr)?);
        self.expect(&["from"])?;
        let overlay_from = Box::new(self.nested(Self::expr)?);
        let overlay_for = if self.accept(&["for"]) { Some(Box::new(self.nested(Self::expr)?)) } else { None };
        self.expect_token(&Token::RParen)?;
        Ok(Expr::Overlay { expr, overlay_what, overlay_from, overlay_for })
    }

    fn position(&mut self) -> Result<Expr> {
        self.at += 1;
        self.expect_token(&Token::LParen)?;
        let expr = Box::new(self.nested(Self::plain_expr)?);
        self.expect(&["in"])?;
        let within = Box::new(self.nested(Self::plain_expr)?);
        self.expect_token(&Token::RParen)?;
        Ok(Expr::Position { expr, r#in: within })
    }

    /// `(a FROM b FOR c)` in either order, `(a SIMILAR b ESCAPE c)`, or an ordinary list.
    fn substring(&mut self) -> Result<Expr> {
        let span = self.span();
        let expr = match self.first_argument(&["from", "for", "similar"])? {
            Ok(first) => first,
            Err(call) => return Ok(call),
        };
        if self.accept(&["similar"]) {
            let pattern = self.nested(Self::expr)?;
            self.expect(&["escape"])?;
            let escape = self.nested(Self::expr)?;
            self.expect_token(&Token::RParen)?;
            return Ok(plain_call(object_of(vec![keyword("pg_catalog", span), keyword("substring", span)]), vec![expr, pattern, escape]));
        }
        let (mut from, mut length) = (None, None);
        loop {
            let bound = match self.word() {
                "from" if from.is_none() => &mut from,
                "for" if length.is_none() => &mut length,
                _ => break,
            };
            self.at += 1;
            *bound = Some(Box::new(self.nested(Self::expr)?));
        }
        self.expect_token(&Token::RParen)?;
        Ok(Expr::Substring { expr: Box::new(expr), substring_from: from, substring_for: length, special: false, shorthand: false })
    }

    /// `([BOTH | LEADING | TRAILING] [a] FROM b)`, `(b, a)`
    fn trim(&mut self) -> Result<Expr> {
        self.at += 1;
        self.expect_token(&Token::LParen)?;
        let trim_where = match self.word() {
            "both" => Some(TrimWhereField::Both),
            "leading" => Some(TrimWhereField::Leading),
            "trailing" => Some(TrimWhereField::Trailing),
            _ => None,
        };
        self.at += usize::from(trim_where.is_some());
        let first = if self.word() == "from" { None } else { Some(self.nested(Self::expr)?) };
        let (trim_what, mut list) = if self.accept(&["from"]) {
            (first.map(Box::new), self.nested(|p| p.list(Self::expr))?)
        } else {
            let mut list: Vec<Expr> = first.into_iter().collect();
            while self.accept_token(&Token::Comma) {
                list.push(self.nested(Self::expr)?);
            }
            (None, list)
        };
        self.expect_token(&Token::RParen)?;
        let expr = Box::new(list.remove(0));
        let trim_characters = (!list.is_empty()).then_some(list);
        Ok(Expr::Trim { trim_where, trim_what, expr, trim_characters })
    }

    fn normalize(&mut self) -> Result<Expr> {
        let name = object(self.label()?);
        self.expect_token(&Token::LParen)?;
        let mut args = vec![self.nested(Self::expr)?];
        if self.accept_token(&Token::Comma) {
            let span = self.span();
            match self.normal_form() {
                Some(form) => args.push(Expr::Value(Value::SingleQuotedString(form.to_string()).with_span(span))),
                None => args.push(self.nested(Self::expr)?),
            }
        }
        self.expect_token(&Token::RParen)?;
        Ok(plain_call(name, args))
    }

    /// `COLLATION FOR (a)`
    pub(super) fn collation_for(&mut self) -> Result<Expr> {
        let span = self.span();
        self.at += 2;
        self.expect_token(&Token::LParen)?;
        let expr = self.nested(Self::expr)?;
        self.expect_token(&Token::RParen)?;
        Ok(plain_call(object(keyword("pg_collation_for", span)), vec![expr]))
    }
}
