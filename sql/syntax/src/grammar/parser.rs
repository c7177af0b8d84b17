//! A place in the tokens of one statement, and what every rule of the grammar needs: looking ahead, taking tokens, errors, the limit of nesting.

use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{Expr, Ident};
use sqlparser::tokenizer::{Span, Token, TokenWithSpan};

use super::{MAX_DEPTH, Source, too_deep};
use crate::error::{Result, SqlError, SqlState};

/// Stack that is left when a nested construct gets a new piece, and the size of a piece: unoptimised frames between two such looks take up
/// to 100 kB.
const RED_ZONE: usize = 256 << 10;
const STACK: usize = 2 << 20;

/// Parses tokens from `at` on. Words given to its methods are lower case.
pub struct Parser<'a> {
    pub source: &'a Source,
    pub tokens: &'a [TokenWithSpan],
    pub at: usize,
    /// Nested constructs around this place; prefix operators count half.
    depth: usize,
    /// The expression of `AS OF SYSTEM TIME`, which may follow any clause of the outermost query.
    pub as_of: Option<Expr>,
}

impl<'a> Parser<'a> {
    pub fn new(source: &'a Source, tokens: &'a [TokenWithSpan], at: usize) -> Self {
        Parser { source, tokens, at, depth: 0, as_of: None }
    }

    pub fn peek(&self) -> Option<&'a Token> {
        self.peek_at(0)
    }
    pub(crate) fn peek_at(&self, n: usize) -> Option<&'a Token> {
        self.tokens.get(self.at + n).map(|t| &t.token)
    }
    pub(crate) fn is(&self, token: &Token) -> bool {
        self.peek() == Some(token)
    }
    /// The unquoted word `n` tokens ahead; "" if there is none.
    pub(crate) fn word_at(&self, n: usize) -> &'a str {
        match self.peek_at(n) {
            Some(Token::Word(w)) if w.quote_style.is_none() => &w.value,
            _ => "",
        }
    }
    pub(crate) fn word(&self) -> &'a str {
        self.word_at(0)
    }
    /// Whether these words come next.
    pub(crate) fn sees(&self, words: &[&str]) -> bool {
        words.iter().enumerate().all(|(n, w)| self.word_at(n) == *w)
    }
    /// Takes these words if they come next.
    pub(crate) fn accept(&mut self, words: &[&str]) -> bool {
        let seen = self.sees(words);
        if seen {
            self.at += words.len();
        }
        seen
    }
    pub(crate) fn accept_token(&mut self, token: &Token) -> bool {
        let seen = self.is(token);
        self.at += usize::from(seen);
        seen
    }
    pub(crate) fn expect(&mut self, words: &[&str]) -> Result<()> {
        for word in words {
            if !self.accept(&[word]) {
                return self.error();
            }
        }
        Ok(())
    }
    pub(crate) fn expect_token(&mut self, token: &Token) -> Result<()> {
        if self.accept_token(token) { Ok(()) } else { self.error() }
    }
    /// Takes one of the words, each with its meaning.
    pub(crate) fn one_of<T: Copy>(&mut self, words: &[(&str, T)]) -> Result<T> {
        match words.iter().find(|(w, _)| self.word() == *w) {
            Some((_, meaning)) => {
                self.at += 1;
                Ok(*meaning)
            }
            None => self.error(),
        }
    }

    /// The span of the next token; empty at the end.
    pub(crate) fn span(&self) -> Span {
        self.tokens.get(self.at).map_or_else(Span::empty, |t| t.span)
    }
    /// The span of the token taken last.
    pub(crate) fn last_span(&self) -> Span {
        self.at.checked_sub(1).and_then(|n| self.tokens.get(n)).map_or_else(Span::empty, |t| t.span)
    }
    /// The next token as trees keep it: its place is what counts.
    pub(crate) fn attached(&self) -> AttachedToken {
        AttachedToken(TokenWithSpan { token: Token::EOF, span: self.span() })
    }

    /// The token taken last, in the same way.
    pub(crate) fn attached_last(&self) -> AttachedToken {
        AttachedToken(TokenWithSpan { token: Token::EOF, span: self.last_span() })
    }

    /// `syntax error at or near` the next token.
    pub fn error<T>(&self) -> Result<T> {
        Err(self.source.syntax_error(self.tokens.get(self.at)))
    }
    /// A syntax error with words of its own.
    pub(crate) fn fail<T>(&self, span: Span, message: &str) -> Result<T> {
        Err(self.source.at(SqlError::new(SqlState::SYNTAX_ERROR, message), span))
    }
    pub(crate) fn unsupported<T>(&self, span: Span, feature: &str) -> Result<T> {
        Err(self.source.at(SqlError::unsupported(feature), span))
    }

    /// Parses what is nested in the present construct.
    pub(crate) fn nested<T>(&mut self, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.deeper(2, parse)
    }
    /// Parses the operand of a prefix operator.
    pub(crate) fn prefixed<T>(&mut self, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.deeper(1, parse)
    }
    fn deeper<T>(&mut self, by: usize, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.depth + by > 2 * MAX_DEPTH {
            return Err(too_deep());
        }
        self.depth += by;
        let result = stacker::maybe_grow(RED_ZONE, STACK, || parse(self));
        self.depth -= by;
        result
    }

    /// `item, item, …`
    pub(crate) fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut out = vec![item(self)?];
        while self.accept_token(&Token::Comma) {
            crate::cancel::check()?;
            out.push(item(self)?);
        }
        Ok(out)
    }
    /// `(item, item, …)`
    pub(crate) fn parens<T>(&mut self, item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        self.expect_token(&Token::LParen)?;
        let out = self.nested(|p| p.list(item))?;
        self.expect_token(&Token::RParen)?;
        Ok(out)
    }

    /// A string literal.
    pub(crate) fn string(&mut self) -> Result<String> {
        match self.peek().and_then(super::literals::text) {
            Some(text) => {
                self.at += 1;
                Ok(text.to_owned())
            }
            None => self.error(),
        }
    }
    pub(crate) fn at_string(&self) -> bool {
        self.peek().and_then(super::literals::text).is_some()
    }
    /// An unsigned integer.
    pub(crate) fn number(&mut self) -> Result<u64> {
        match self.peek() {
            Some(Token::Number(text, _)) if text.bytes().all(|b| b.is_ascii_digit()) => match text.parse() {
                Ok(value) => {
                    self.at += 1;
                    Ok(value)
                }
                Err(_) => self.error(),
            },
            _ => self.error(),
        }
    }
}

/// A word that no user can write as a name: unquoted, and not folded.
pub(super) fn keyword(text: &str, span: Span) -> Ident {
    Ident { value: text.to_owned(), quote_style: None, span }
}
