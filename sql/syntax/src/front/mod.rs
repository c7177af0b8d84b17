//! The statement front: text → statements.
//!
//! ```text
//!   lex            what tokens tell before they are parsed: depth, parameters
//!   statement      what a statement is
//!   tokens         a reader over tokens for the statements that are read here
//!   leading        transaction control, settings, cursors, prepared statements, EXPLAIN, …: dispatch on the leading words
//!   settings       SET, SHOW, transaction modes
//!   copy           COPY
//!   jobs           SHOW JOBS, PAUSE JOB, RESUME JOB, CANCEL JOB
//!   schema         schema changes
//!   variables      what a procedural block declares, for the statements in it
//! ```
//! Text becomes tokens, and queries, data modification, expressions and types become trees in [`crate::grammar`].
//!
//! Promises: never panics, whatever the input; every syntax error is `42601` in PostgreSQL's words with a position; nesting beyond
//! [`MAX_DEPTH`] is `54001`; unquoted identifiers are folded to lower case and all are cut to 63 bytes, with a notice.

mod copy;
mod jobs;
mod leading;
pub(crate) mod lex;
mod query_string;
mod schema;
pub mod script;
mod settings;
pub mod statement;
mod tokens;
pub mod variables;

pub use meridian_sql_types::keywords::quote_identifier;
pub use statement::*;

use sqlparser::tokenizer::{Token, TokenWithSpan};

pub use query_string::QueryString;

use crate::cancel;
use crate::error::{Result, SqlError, SqlState};
use crate::grammar::lexer;
use crate::grammar::lexer::Boundary;
pub use crate::grammar::too_deep;
pub use crate::grammar::{MAX_DEPTH, MAX_IDENTIFIER, MAX_TOKENS, Source};
use crate::types::own;
use crate::types::release::Release;

/// Bytes of a query string above which it is parsed apart, so that the work of others goes on meanwhile.
const LONG_BYTES: usize = 64 << 10;

/// Parses everything in a query string. An empty string, or one of comments only, gives no statement.
pub fn parse(text: &str) -> Result<Vec<Parsed>> {
    parse_as(Release::Pg18, Author::Server, text)
}

/// [`parse`] for a text that a user has written for a routine: its body, or a statement for `EXECUTE`.
pub fn parse_in_routine(text: &str) -> Result<Vec<Parsed>> {
    parse_for(Release::Pg18, text)
}

/// Who has written a text.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Author {
    Server,
    User,
}

/// Stored definitions call functions and operators by OID, which needs no right to their schema. A user's text must name them.
fn refuse_calls_by_oid(source: &Source, tokens: &[TokenWithSpan]) -> Result<()> {
    for pair in tokens.windows(2) {
        if let (Token::Word(word), Token::LParen) = (&pair[0].token, &pair[1].token)
            && (word.value == "@using" || word.value.strip_prefix("@f").is_some_and(|oid| oid.parse::<u32>().is_ok()))
        {
            let error = SqlError::new(SqlState::RESERVED_NAME, format!("function name \"{}\" is reserved", word.value));
            return Err(source.at(error, pair[0].span));
        }
    }
    Ok(())
}

/// [`parse`] for a client's text. Release 15 refuses numbers such as `0x1F` there, but not in the bodies of routines, which sessions of both releases run.
pub fn parse_for(release: Release, text: &str) -> Result<Vec<Parsed>> {
    parse_as(release, Author::User, text)
}

fn parse_as(release: Release, author: Author, text: &str) -> Result<Vec<Parsed>> {
    if text.len() <= LONG_BYTES {
        return parse_here(release, author, text);
    }
    let text = text.to_owned();
    cancel::apart(own::carried(move || parse_here(release, author, &text)))?
}

fn parse_here(release: Release, author: Author, text: &str) -> Result<Vec<Parsed>> {
    let source = Source::new(text);
    parse_part(release, author, &source, (Boundary::first(&source), usize::MAX)).map(|(statements, _)| statements)
}

/// Parses the statements from a boundary on, until they have at least so many bytes. Also returns where the rest begins.
fn parse_part(release: Release, author: Author, source: &Source, part: (Boundary, usize)) -> Result<(Vec<Parsed>, Option<Boundary>)> {
    let mut out = Vec::new();
    let mut notices = Vec::new();
    let (statements, rest) = lexer::statements_from(release, source, part, &mut notices)?;
    for tokens in statements {
        if author == Author::User {
            refuse_calls_by_oid(source, &tokens)?;
        }
        let weight = lex::weight(&tokens);
        let statement = with_stack_for(&tokens, || leading::statement(source, &tokens))?;
        out.push(Parsed {
            parameters: lex::parameters(&tokens),
            source: source.clone(),
            range: source.byte_range(&tokens),
            depth: weight,
            notices: std::mem::take(&mut notices),
            statement,
            variables: None,
        });
    }
    Ok((out, rest))
}

/// Parses exactly one statement, as the extended protocol's Parse message carries. `None`: the empty query.
pub fn parse_one(text: &str) -> Result<Option<Parsed>> {
    only_statement(parse(text)?)
}

/// [`parse_one`] for a client's text: see [`parse_for`].
pub fn parse_one_for(release: Release, text: &str) -> Result<Option<Parsed>> {
    only_statement(parse_for(release, text)?)
}

fn only_statement(mut all: Vec<Parsed>) -> Result<Option<Parsed>> {
    if all.len() > 1 {
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, "cannot insert multiple commands into a prepared statement"));
    }
    Ok(all.pop())
}

/// Parses the tokens of one statement within `source`: those that a procedural block has cut out.
pub fn parse_tokens(source: &Source, tokens: &[TokenWithSpan]) -> Result<Parsed> {
    refuse_calls_by_oid(source, tokens)?;
    with_stack_for(tokens, || leading::statement(source, tokens)).map(|statement| *Parsed::inner(source, tokens, statement))
}

/// Parses one scalar expression: a stored DEFAULT, CHECK or index predicate.
pub fn parse_expression(text: &str) -> Result<(Source, sqlparser::ast::Expr)> {
    let source = Source::new(text);
    let mut notices = Vec::new();
    let tokens = lexer::statements(&source, &mut notices)?.into_iter().next().unwrap_or_default();
    let expr = with_stack_for(&tokens, || leading::whole_expression(&source, &tokens))?;
    Ok((source, expr))
}

/// Parses a statement. Its tree may be as deep as it is long, and is dropped where an error ends it.
fn with_stack_for<T>(tokens: &[TokenWithSpan], work: impl FnOnce() -> Result<T>) -> Result<T> {
    if tokens.len() < 1000 { work() } else { stacker::grow((4 << 20) + tokens.len() * 512, work) }
}

/// Runs recursive work over a syntax tree on a stack that is large enough for its depth.
pub fn with_stack<T>(depth: usize, work: impl FnOnce() -> T) -> T {
    // Unoptimised sqlparser frames take up to 100 kB for each nesting level (measured); the pages are only touched when needed.
    let bytes = (depth + 8) * (128 << 10);
    if depth <= 4 { stacker::maybe_grow(1 << 20, 4 << 20, work) } else { stacker::maybe_grow(bytes, bytes + (1 << 20), work) }
}

#[cfg(test)]
mod tests;
