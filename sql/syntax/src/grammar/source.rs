//! The text of a query string, and positions in it.

use std::ops::Range;
use std::sync::Arc;

use sqlparser::tokenizer::{Location, Span, TokenWithSpan};

use crate::error::{SqlError, SqlState};

/// The text that statements came from; shared by all of them.
#[derive(Clone, Debug)]
pub struct Source {
    text: Arc<str>,
}

impl Source {
    /// Wraps a query string.
    pub fn new(text: &str) -> Source {
        Source { text: text.into() }
    }
    /// The whole text.
    pub fn text(&self) -> &Arc<str> {
        &self.text
    }
    /// Byte offset of a location ([`crate::grammar::lexer`] says what one is); the end of the text if it is not in it.
    pub fn byte(&self, at: Location) -> usize {
        let byte = (at.line as usize).saturating_sub(1);
        if self.text.is_char_boundary(byte) { byte } else { self.text.len() }
    }
    /// The 1-based character offset of a location, as the `P` field of an error wants it. `None` for an empty span.
    pub fn position(&self, at: Location) -> Option<u32> {
        (at.line > 0).then_some(at.column as u32)
    }
    /// The position of the operator that follows `left`: blanks and closing parentheses after it are skipped.
    pub fn position_after(&self, left: Span) -> Option<u32> {
        if left.end.line == 0 {
            return None;
        }
        let rest = &self.text[self.byte(left.end)..];
        let skip = rest.find(|c: char| !c.is_whitespace() && c != ')')?;
        Some(left.end.column as u32 + rest[..skip].chars().count() as u32)
    }
    /// Adds the position of a span's start to an error that has none.
    pub fn at(&self, error: SqlError, span: Span) -> SqlError {
        if error.more.as_ref().is_some_and(|m| m.position.is_some()) {
            return error;
        }
        match self.position(span.start) {
            Some(position) => error.position(position),
            None => error,
        }
    }
    /// `syntax error at or near "…"` at this token; at the end of the text without one.
    pub fn syntax_error(&self, token: Option<&TokenWithSpan>) -> SqlError {
        match token {
            Some(token) if token.span.start.line > 0 => self.near("syntax error", self.slice(token.span), token.span.start),
            _ => SqlError::new(SqlState::SYNTAX_ERROR, "syntax error at end of input").position(self.text.chars().count() as u32 + 1),
        }
    }
    /// `<what> at or near "…"`.
    pub fn near(&self, what: &str, text: &str, at: Location) -> SqlError {
        let error = SqlError::new(SqlState::SYNTAX_ERROR, format!("{what} at or near \"{text}\""));
        match self.position(at) {
            Some(position) => error.position(position),
            None => error,
        }
    }
    /// The text under a span.
    pub fn slice(&self, span: Span) -> &str {
        if span.start.line == 0 {
            return "";
        }
        let (start, end) = (self.byte(span.start), self.byte(span.end));
        self.text.get(start..end.max(start)).unwrap_or("")
    }
    /// The stretch of text that tokens cover.
    pub fn byte_range(&self, tokens: &[TokenWithSpan]) -> Range<usize> {
        match (tokens.first(), tokens.last()) {
            (Some(first), Some(last)) => self.byte(first.span.start)..self.byte(last.span.end),
            _ => 0..0,
        }
    }
}
