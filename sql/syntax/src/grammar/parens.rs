//! What begins with a parenthesis: a query, an expression, or a row. Which one it is may show only behind several of them.

use sqlparser::ast::{AccessExpr, BinaryOperator, Expr, Query, SetExpr, Subscript};
use sqlparser::tokenizer::Token;

use super::expr::Form;
use super::parser::Parser;
use crate::error::Result;

/// What stood between a pair of parentheses.
pub(super) enum Opened {
    Query(Box<Query>),
    Exprs(Vec<Expr>),
}

impl Parser<'_> {
    /// Whether a query begins at the word `n` tokens ahead.
    pub(crate) fn begins_query_at(&self, n: usize) -> bool {
        match self.word_at(n) {
            "select" | "with" => true,
            "values" => self.peek_at(n + 1) == Some(&Token::LParen),
            "table" => matches!(self.peek_at(n + 1), Some(Token::Word(_))),
            _ => false,
        }
    }

    /// Reads from `(` to its `)`.
    pub(super) fn open(&mut self) -> Result<Opened> {
        self.expect_token(&Token::LParen)?;
        let opened = self.nested(|p| {
            if p.begins_query_at(0) {
                return Ok(Opened::Query(Box::new(p.query()?)));
            }
            if p.is(&Token::RParen) {
                return Ok(Opened::Exprs(Vec::new()));
            }
            if !p.is(&Token::LParen) {
                return p.list(Self::expr).map(Opened::Exprs);
            }
            let first = match p.open()? {
                // Parentheses around a query belong to it until an expression goes on from them.
                Opened::Query(query) if p.continues_query() => {
                    return Ok(Opened::Query(Box::new(p.query_of(None, SetExpr::Query(query))?)));
                }
                Opened::Query(query) if p.is(&Token::RParen) => return Ok(Opened::Query(query)),
                opened => p.closed(opened)?,
            };
            let mut list = vec![p.go_on(first, 0, Form::Full)?];
            while p.accept_token(&Token::Comma) {
                list.push(p.expr()?);
            }
            Ok(Opened::Exprs(list))
        })?;
        self.expect_token(&Token::RParen)?;
        Ok(opened)
    }

    /// Whether the next word can follow a query in parentheses as a part of a larger one.
    pub(super) fn continues_query(&self) -> bool {
        matches!(self.word(), "union" | "intersect" | "except" | "order" | "limit" | "offset" | "fetch" | "for")
    }

    /// An operand in parentheses.
    pub(super) fn in_parens(&mut self) -> Result<Expr> {
        let opened = self.open()?;
        self.closed(opened)
    }

    /// What stood in parentheses as an operand, with the subscripts and fields after it.
    fn closed(&mut self, opened: Opened) -> Result<Expr> {
        let root = match opened {
            Opened::Query(query) => Expr::Subquery(query),
            Opened::Exprs(mut list) if list.len() == 1 => Expr::Nested(Box::new(list.remove(0))),
            Opened::Exprs(list) if list.is_empty() => {
                self.at -= 1;
                return self.error();
            }
            Opened::Exprs(list) => return self.row(Expr::Tuple(list)),
        };
        self.indirection(root)
    }

    /// A row, and the OVERLAPS that may follow only one.
    pub(super) fn row(&mut self, row: Expr) -> Result<Expr> {
        if !self.accept(&["overlaps"]) {
            return Ok(row);
        }
        let right = if self.word() == "row" { self.primary()? } else { self.in_parens()? };
        Ok(Expr::BinaryOp { left: Box::new(row), op: BinaryOperator::Overlaps, right: Box::new(right) })
    }

    /// `[n]`, `[a:b]`, `.field`, `.*` after an operand.
    pub(super) fn indirection(&mut self, root: Expr) -> Result<Expr> {
        let mut chain = Vec::new();
        loop {
            match self.peek() {
                Some(Token::LBracket) => chain.push(AccessExpr::Subscript(self.subscript()?)),
                Some(Token::Period) => {
                    self.at += 1;
                    if self.is(&Token::Mul) {
                        chain.push(AccessExpr::Dot(Expr::Wildcard(self.attached())));
                        self.at += 1;
                        break;
                    }
                    chain.push(AccessExpr::Dot(Expr::Identifier(self.label()?)));
                }
                _ => break,
            }
        }
        Ok(if chain.is_empty() { root } else { Expr::CompoundFieldAccess { root: Box::new(root), access_chain: chain } })
    }

    /// `[n]`, `[a:b]`, `[:b]`, `[a:]`, `[:]`
    pub(super) fn subscript(&mut self) -> Result<Subscript> {
        self.expect_token(&Token::LBracket)?;
        let subscript = self.nested(|p| {
            let lower = if p.is(&Token::Colon) { None } else { Some(p.expr()?) };
            if !p.accept_token(&Token::Colon) {
                return match lower {
                    Some(index) => Ok(Subscript::Index { index }),
                    None => p.error(),
                };
            }
            let upper = if p.is(&Token::RBracket) { None } else { Some(p.expr()?) };
            Ok(Subscript::Slice { lower_bound: lower, upper_bound: upper, stride: None })
        })?;
        self.expect_token(&Token::RBracket)?;
        Ok(subscript)
    }
}
