//! Reading the tokens of a block.

use sqlparser::tokenizer::{Span, Token, TokenWithSpan};

use super::Parser;
use crate::error::{Result, SqlError, SqlState};
use crate::grammar::literals;
use crate::procedural::code::Place;

/// Words that name no variable.
const RESERVED: &[&str] = &[
    "all", "begin", "by", "case", "declare", "else", "end", "execute", "for", "foreach", "from", "if", "in", "into", "loop", "not", "null",
    "or", "strict", "then", "to", "using", "when", "while",
];

/// Lines of a text, by the byte at which each begins.
pub(super) fn lines(text: &str) -> Vec<usize> {
    std::iter::once(0).chain(text.bytes().enumerate().filter(|(_, byte)| *byte == b'\n').map(|(at, _)| at + 1)).collect()
}

impl Parser<'_> {
    pub(super) fn peek(&self) -> Option<&Token> {
        self.peek_at(0)
    }

    pub(super) fn peek_at(&self, ahead: usize) -> Option<&Token> {
        self.tokens.get(self.at + ahead).map(|token| &token.token)
    }

    pub(super) fn is(&self, token: &Token) -> bool {
        self.peek() == Some(token)
    }

    /// The unquoted word `ahead` tokens on; "" if there is none.
    pub(super) fn word_at(&self, ahead: usize) -> &str {
        match self.peek_at(ahead) {
            Some(Token::Word(word)) if word.quote_style.is_none() => &word.value,
            _ => "",
        }
    }

    pub(super) fn word(&self) -> &str {
        self.word_at(0)
    }

    /// The name `ahead` tokens on: a word that means nothing by itself.
    pub(super) fn name_at(&self, ahead: usize) -> Option<&str> {
        match self.peek_at(ahead) {
            Some(Token::Word(word)) if word.quote_style.is_some() || RESERVED.binary_search(&word.value.as_str()).is_err() => {
                Some(&word.value)
            }
            Some(Token::Placeholder(parameter)) => Some(parameter),
            _ => None,
        }
    }

    /// Takes these words if they come next.
    pub(super) fn accept(&mut self, words: &[&str]) -> bool {
        let seen = words.iter().enumerate().all(|(ahead, word)| self.word_at(ahead) == *word);
        if seen {
            self.at += words.len();
        }
        seen
    }

    pub(super) fn accept_token(&mut self, token: &Token) -> bool {
        let seen = self.is(token);
        self.at += usize::from(seen);
        seen
    }

    pub(super) fn expect(&mut self, words: &[&str]) -> Result<()> {
        for word in words {
            if !self.accept(&[word]) {
                return self.syntax_error();
            }
        }
        Ok(())
    }

    pub(super) fn expect_token(&mut self, token: &Token) -> Result<()> {
        if self.accept_token(token) { Ok(()) } else { self.syntax_error() }
    }

    /// Whether two dots come `ahead` tokens on, as between the bounds of a loop.
    pub(super) fn is_range_at(&self, ahead: usize) -> bool {
        self.peek_at(ahead) == Some(&Token::Period) && self.peek_at(ahead + 1) == Some(&Token::Period)
    }

    pub(super) fn name(&mut self) -> Result<String> {
        match self.name_at(0).map(str::to_owned) {
            Some(name) => {
                self.at += 1;
                Ok(name)
            }
            None => self.syntax_error(),
        }
    }

    pub(super) fn string(&mut self) -> Option<String> {
        let text = self.peek().and_then(literals::text).map(str::to_owned);
        self.at += usize::from(text.is_some());
        text
    }

    /// `:=` or `=`
    pub(super) fn assignment_sign(&mut self) -> bool {
        self.accept_token(&Token::Assignment) || self.accept_token(&Token::Eq)
    }

    pub(super) fn token(&self, at: usize) -> Option<&TokenWithSpan> {
        self.tokens.get(at)
    }

    /// The span of the next token; empty at the end.
    pub(super) fn span(&self) -> Span {
        self.token(self.at).map_or_else(Span::empty, |token| token.span)
    }

    /// `what at or near` the next token.
    pub(super) fn error<T>(&self, what: &str) -> Result<T> {
        Err(match self.token(self.at) {
            Some(token) => self.source.near(what, self.source.slice(token.span), token.span.start),
            None => SqlError::new(SqlState::SYNTAX_ERROR, format!("{what} at end of input")).position(self.length + 1),
        })
    }

    pub(super) fn syntax_error<T>(&self) -> Result<T> {
        self.error("syntax error")
    }

    /// An error in words of its own, at a place.
    pub(super) fn fail<T>(&self, code: SqlState, message: impl Into<String>, span: Span) -> Result<T> {
        Err(self.source.at(SqlError::new(code, message), span))
    }

    /// The place of the next token, as errors of steps tell it.
    pub(super) fn here(&self, doing: &'static str) -> Place {
        self.place_at(self.at, doing)
    }

    pub(super) fn place_at(&self, at: usize, doing: &'static str) -> Place {
        let byte = self.token(at).map_or(self.source.text().len(), |token| self.source.byte(token.span.start));
        Place { line: self.lines.partition_point(|start| *start <= byte) as u32, doing }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_is_sorted() {
        assert!(RESERVED.is_sorted());
        assert_eq!(lines("a\nb\n"), [0, 2, 4]);
    }
}
