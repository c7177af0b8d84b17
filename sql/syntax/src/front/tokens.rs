//! A reader over tokens, for the statements we parse ourselves.

use sqlparser::ast::{self, Ident, ObjectName, ObjectNamePart};
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::Source;
use crate::error::{Result, SqlError};
use crate::grammar::{self, literals};

/// Tokens of one statement and a place in them. All words given to its methods are lower case.
#[derive(Clone, Copy)]
pub(super) struct Reader<'a> {
    pub source: &'a Source,
    pub tokens: &'a [TokenWithSpan],
    pub at: usize,
}

impl<'a> Reader<'a> {
    pub fn new(source: &'a Source, tokens: &'a [TokenWithSpan]) -> Self {
        Reader { source, tokens, at: 0 }
    }
    pub fn peek(&self) -> Option<&'a Token> {
        self.tokens.get(self.at).map(|t| &t.token)
    }
    /// The unquoted word `n` tokens ahead.
    pub fn word_at(&self, n: usize) -> Option<&'a str> {
        match self.tokens.get(self.at + n).map(|t| &t.token) {
            Some(Token::Word(w)) if w.quote_style.is_none() => Some(w.value.as_str()),
            _ => None,
        }
    }
    pub fn word(&self) -> Option<&'a str> {
        self.word_at(0)
    }
    pub fn rest(&self) -> &'a [TokenWithSpan] {
        self.tokens.get(self.at..).unwrap_or(&[])
    }
    pub fn done(&self) -> bool {
        self.at >= self.tokens.len()
    }
    /// Takes these words if they come next.
    pub fn accept(&mut self, words: &[&str]) -> bool {
        if words.iter().enumerate().all(|(n, w)| self.word_at(n) == Some(w)) {
            self.at += words.len();
            return true;
        }
        false
    }
    pub fn accept_token(&mut self, token: &Token) -> bool {
        if self.peek() == Some(token) {
            self.at += 1;
            return true;
        }
        false
    }
    /// The syntax error at the next token.
    pub fn error<T>(&self) -> Result<T> {
        Err(self.source.syntax_error(self.tokens.get(self.at)))
    }
    pub fn expect(&mut self, words: &[&str]) -> Result<()> {
        for word in words {
            if !self.accept(&[word]) {
                return self.error();
            }
        }
        Ok(())
    }
    pub fn expect_token(&mut self, token: &Token) -> Result<()> {
        if self.accept_token(token) { Ok(()) } else { self.error() }
    }
    pub fn end(&self) -> Result<()> {
        if self.done() { Ok(()) } else { self.error() }
    }
    pub fn name(&mut self) -> Result<String> {
        match self.peek() {
            Some(Token::Word(w)) => {
                self.at += 1;
                Ok(w.value.clone())
            }
            _ => self.error(),
        }
    }
    pub fn names(&mut self) -> Result<Vec<String>> {
        let mut out = vec![self.name()?];
        while self.accept_token(&Token::Comma) {
            out.push(self.name()?);
        }
        Ok(out)
    }
    pub fn object_name(&mut self) -> Result<ObjectName> {
        let mut parts = Vec::new();
        loop {
            match self.tokens.get(self.at) {
                Some(TokenWithSpan { token: Token::Word(w), span }) => {
                    self.at += 1;
                    parts.push(ObjectNamePart::Identifier(Ident { value: w.value.clone(), quote_style: w.quote_style, span: *span }));
                }
                _ => return self.error(),
            }
            if !self.accept_token(&Token::Period) {
                return Ok(ObjectName(parts));
            }
        }
    }
    pub(crate) fn object_names(&mut self) -> Result<Vec<ObjectName>> {
        let mut out = vec![self.object_name()?];
        while self.accept_token(&Token::Comma) {
            out.push(self.object_name()?);
        }
        Ok(out)
    }
    pub fn string(&mut self) -> Result<String> {
        match self.peek().and_then(literals::text) {
            Some(text) => {
                self.at += 1;
                Ok(text.to_owned())
            }
            None => self.error(),
        }
    }
    /// A signed integer.
    pub fn integer(&mut self) -> Result<i64> {
        let start = self.at;
        let negative = self.accept_token(&Token::Minus);
        if !negative {
            self.accept_token(&Token::Plus);
        }
        if let Some(Token::Number(text, _)) = self.peek() {
            // As one text: i64::MIN has no positive counterpart.
            let signed = if negative { format!("-{text}") } else { text.clone() };
            if let Ok(value) = signed.parse() {
                self.at += 1;
                return Ok(value);
            }
        }
        self.at = start;
        self.error()
    }
    /// The tokens of a parenthesised list whose `(` is next, without the parentheses.
    pub fn parenthesised(&mut self) -> Result<&'a [TokenWithSpan]> {
        self.expect_token(&Token::LParen)?;
        let start = self.at;
        let mut depth = 1;
        while let Some(token) = self.peek() {
            match token {
                Token::LParen => depth += 1,
                Token::RParen => depth -= 1,
                _ => {}
            }
            self.at += 1;
            if depth == 0 {
                return Ok(&self.tokens[start..self.at - 1]);
            }
        }
        self.error()
    }
    /// Reads by the grammar, from here on.
    pub fn read<T>(&mut self, parse: impl FnOnce(&mut grammar::Parser<'a>) -> Result<T>) -> Result<T> {
        let mut parser = grammar::Parser::new(self.source, self.tokens, self.at);
        let out = parse(&mut parser)?;
        if parser.as_of.is_some() {
            return Err(SqlError::unsupported("AS OF SYSTEM TIME here"));
        }
        self.at = parser.at;
        Ok(out)
    }
    pub fn expr(&mut self) -> Result<ast::Expr> {
        self.read(grammar::Parser::expr)
    }
    /// `a, b, …`
    pub fn exprs(&mut self) -> Result<Vec<ast::Expr>> {
        self.read(|p| p.list(grammar::Parser::expr))
    }
    pub fn data_type(&mut self) -> Result<ast::DataType> {
        self.read(grammar::Parser::data_type)
    }
}
