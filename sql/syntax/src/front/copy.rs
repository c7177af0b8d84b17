//! COPY, both option syntaxes. Options are kept as they are written, with their places: what they mean, and which of them contradict each other, is for
//! whoever runs the statement, as in PostgreSQL.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::leading;
use super::statement::*;
use super::tokens::Reader;
use crate::error::{Result, SqlError, SqlState};

/// `COPY` has been read.
pub(super) fn copy(r: &mut Reader<'_>) -> Result<Statement> {
    let mut options = Vec::new();
    let old_binary = r.tokens.get(r.at);
    if r.accept(&["binary"]) {
        options.push(option(r, old_binary, "format", CopyValue::Text("binary".into())));
    }
    let source = source(r)?;
    let from = match r.word() {
        Some("from") => true,
        Some("to") => false,
        _ => return r.error(),
    };
    if from && matches!(source, CopySource::Query(_)) {
        return r.error();
    }
    r.at += 1;
    let end = end(r)?;
    if matches!(source, CopySource::Table(..)) && matches!(r.word(), Some("using" | "delimiters")) {
        r.accept(&["using"]);
        let at = r.tokens.get(r.at);
        r.expect(&["delimiters"])?;
        let value = CopyValue::Text(r.string()?);
        options.push(option(r, at, "delimiter", value));
    }
    r.accept(&["with"]);
    if r.accept_token(&Token::LParen) {
        loop {
            options.push(generic_option(r)?);
            if r.accept_token(&Token::RParen) {
                break;
            }
            r.expect_token(&Token::Comma)?;
        }
    } else {
        while let Some(word) = r.word() {
            if word == "where" {
                break;
            }
            options.push(old_option(r)?);
        }
    }
    let place = r.tokens.get(r.at);
    let filter = if matches!(source, CopySource::Table(..)) && r.accept(&["where"]) { Some((r.source.clone(), r.expr()?)) } else { None };
    if filter.is_some() && !from {
        return Err(refused(r, place, "WHERE clause not allowed with COPY TO"));
    }
    Ok(Statement::Copy(Box::new(Copy { source, from, end, options, filter })))
}

fn refused(r: &Reader<'_>, place: Option<&TokenWithSpan>, message: &str) -> SqlError {
    let error = SqlError::new(SqlState::SYNTAX_ERROR, message);
    match place {
        Some(token) => r.source.at(error, token.span),
        None => error,
    }
}

fn source(r: &mut Reader<'_>) -> Result<CopySource> {
    if r.peek() == Some(&Token::LParen) {
        let inner = r.parenthesised()?;
        return Ok(CopySource::Query(Parsed::inner(r.source, inner, leading::statement(r.source, inner)?)));
    }
    let name = r.object_name()?;
    let mut columns = Vec::new();
    if r.accept_token(&Token::LParen) {
        columns = r.names()?;
        r.expect_token(&Token::RParen)?;
    }
    Ok(CopySource::Table(name, columns))
}

fn end(r: &mut Reader<'_>) -> Result<CopyEnd> {
    let program = r.accept(&["program"]);
    let place = r.tokens.get(r.at);
    if r.accept(&["stdin"]) || r.accept(&["stdout"]) {
        return if program { Err(refused(r, place, "STDIN/STDOUT not allowed with PROGRAM")) } else { Ok(CopyEnd::Client) };
    }
    let path = r.string()?;
    Ok(if program { CopyEnd::Program(path) } else { CopyEnd::File(path) })
}

fn option(r: &Reader<'_>, at: Option<&TokenWithSpan>, name: &str, value: CopyValue) -> CopyOption {
    CopyOption { name: name.into(), value, position: at.and_then(|token| r.source.position(token.span.start)) }
}

/// A word or a string, whatever it means.
fn text(r: &mut Reader<'_>) -> Result<String> {
    match r.peek() {
        Some(Token::Word(word)) => {
            r.at += 1;
            Ok(word.value.clone())
        }
        _ => r.string(),
    }
}

/// `name`, `name value`, `name *` or `name (value, …)`.
fn generic_option(r: &mut Reader<'_>) -> Result<CopyOption> {
    let at = r.tokens.get(r.at);
    let name = r.name()?;
    let value = match r.peek() {
        Some(Token::Comma | Token::RParen) | None => CopyValue::Absent,
        Some(Token::Mul) => {
            r.at += 1;
            CopyValue::All
        }
        Some(Token::LParen) => {
            r.at += 1;
            let mut list = vec![text(r)?];
            while r.accept_token(&Token::Comma) {
                list.push(text(r)?);
            }
            r.expect_token(&Token::RParen)?;
            CopyValue::List(list)
        }
        Some(Token::Number(..) | Token::Plus | Token::Minus) => CopyValue::Number(number(r)?),
        Some(_) => CopyValue::Text(text(r)?),
    };
    Ok(option(r, at, &name, value))
}

fn number(r: &mut Reader<'_>) -> Result<String> {
    let minus = r.accept_token(&Token::Minus);
    if !minus {
        r.accept_token(&Token::Plus);
    }
    let Some(Token::Number(digits, _)) = r.peek() else { return r.error() };
    r.at += 1;
    let written = if minus { format!("-{digits}") } else { digits.clone() };
    Ok(written.parse::<i32>().map_or(written, |integer| integer.to_string()))
}

/// The syntax of before PostgreSQL 9.0, under the names of the new one.
fn old_option(r: &mut Reader<'_>) -> Result<CopyOption> {
    let at = r.tokens.get(r.at);
    let word = r.name()?;
    let (name, value) = match word.as_str() {
        "binary" | "csv" => ("format", CopyValue::Text(word.clone())),
        "freeze" | "header" => (word.as_str(), CopyValue::Text("true".into())),
        "delimiter" | "null" | "quote" | "escape" => {
            r.accept(&["as"]);
            (word.as_str(), CopyValue::Text(r.string()?))
        }
        "encoding" => ("encoding", CopyValue::Text(r.string()?)),
        "force" => {
            let name = if r.accept(&["quote"]) {
                "force_quote"
            } else if r.accept(&["not", "null"]) {
                "force_not_null"
            } else if r.accept(&["null"]) {
                "force_null"
            } else {
                return r.error();
            };
            let all = r.accept_token(&Token::Mul);
            (name, if all { CopyValue::All } else { CopyValue::List(r.names()?) })
        }
        _ => {
            r.at -= 1;
            return r.error();
        }
    };
    Ok(option(r, at, name, value))
}
