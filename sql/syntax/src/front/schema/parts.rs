//! What schema changes have in common.

use sqlparser::ast;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::error::Result;
use crate::front::leading::statement;
use crate::front::statement::*;
use crate::front::tokens::Reader;

/// How many tokens from here the element of a list ends that begins here: at a comma, or at the parenthesis that closes the list.
fn element_length(r: &Reader<'_>) -> usize {
    let mut depth = 0_usize;
    for (n, token) in r.rest().iter().enumerate() {
        match token.token {
            Token::LParen | Token::LBracket => depth += 1,
            Token::RParen | Token::RBracket if depth == 0 => return n,
            Token::RParen | Token::RBracket => depth -= 1,
            Token::Comma if depth == 0 => return n,
            _ => {}
        }
    }
    r.rest().len()
}

/// Reads something of one element. The parser below gets no tokens but the element's, since it copies what it gets, and the one behind them, where an error may
/// be told.
pub(super) fn in_element<T>(r: &mut Reader<'_>, read: impl FnOnce(&mut Reader<'_>) -> Result<T>) -> Result<T> {
    let end = (r.at + element_length(r) + 1).min(r.tokens.len());
    let mut inner = Reader { source: r.source, tokens: &r.tokens[..end], at: r.at };
    let value = read(&mut inner)?;
    r.at = inner.at;
    Ok(value)
}

/// `( expression )`
pub(super) fn parenthesised_expr(r: &mut Reader<'_>) -> Result<Box<ast::Expr>> {
    r.expect_token(&Token::LParen)?;
    let expr = in_element(r, |inner| inner.expr())?;
    r.expect_token(&Token::RParen)?;
    Ok(Box::new(expr))
}

/// An expression after which keywords may follow that no operator begins with: PostgreSQL's `b_expr`.
pub(super) fn plain_expr(r: &mut Reader<'_>) -> Result<Box<ast::Expr>> {
    let end = r.at + plain_length(&r.rest()[..element_length(r)]);
    if end == r.at {
        return r.error();
    }
    let mut inner = Reader { source: r.source, tokens: &r.tokens[..end], at: r.at };
    let expr = inner.expr()?;
    r.at = inner.at;
    if r.at < end { r.error() } else { Ok(Box::new(expr)) }
}

/// How many tokens there are before the first word that belongs to the column again.
fn plain_length(tokens: &[TokenWithSpan]) -> usize {
    // Within parentheses and CASE these words are the expression's own.
    let mut depth = 0_usize;
    for (n, token) in tokens.iter().enumerate() {
        match &token.token {
            Token::LParen | Token::LBracket => depth += 1,
            Token::RParen | Token::RBracket => depth = depth.saturating_sub(1),
            Token::Word(w) if w.quote_style.is_none() => match w.value.as_str() {
                "case" => depth += 1,
                "end" => depth = depth.saturating_sub(1),
                // IS NOT DISTINCT FROM
                "not" if n > 0 && word(&tokens[n - 1..]) == Some("is") => {}
                "constraint" | "not" | "null" | "default" | "generated" | "unique" | "primary" | "check" | "references" | "collate"
                | "deferrable" | "initially" | "storage" | "compression"
                    if n > 0 && depth == 0 =>
                {
                    return n;
                }
                _ => {}
            },
            _ => {}
        }
    }
    tokens.len()
}

/// `(a, b, …)`
pub(super) fn name_list(r: &mut Reader<'_>) -> Result<Vec<String>> {
    r.expect_token(&Token::LParen)?;
    let names = r.names()?;
    r.expect_token(&Token::RParen)?;
    Ok(names)
}

/// `(name [= value], …)`
pub(super) fn parameters(r: &mut Reader<'_>) -> Result<Vec<Parameter>> {
    r.expect_token(&Token::LParen)?;
    let mut out = vec![];
    loop {
        let name = parameter_name(r)?;
        let value = if r.accept_token(&Token::Eq) { parameter_value(r)? } else { "true".into() };
        out.push((name, value));
        if r.accept_token(&Token::RParen) {
            return Ok(out);
        }
        r.expect_token(&Token::Comma)?;
    }
}

/// `(name, space.name, …)`
pub(super) fn parameter_names(r: &mut Reader<'_>) -> Result<Vec<String>> {
    r.expect_token(&Token::LParen)?;
    let mut names = vec![parameter_name(r)?];
    while r.accept_token(&Token::Comma) {
        names.push(parameter_name(r)?);
    }
    r.expect_token(&Token::RParen)?;
    Ok(names)
}

fn parameter_name(r: &mut Reader<'_>) -> Result<String> {
    let name = r.name()?;
    if r.accept_token(&Token::Period) { Ok(format!("{name}.{}", r.name()?)) } else { Ok(name) }
}

fn parameter_value(r: &mut Reader<'_>) -> Result<String> {
    let sign = if r.accept_token(&Token::Minus) { "-" } else { "" };
    match r.peek() {
        Some(Token::Number(digits, _)) => {
            r.at += 1;
            Ok(format!("{sign}{digits}"))
        }
        Some(Token::Word(_)) if sign.is_empty() => r.name(),
        _ if sign.is_empty() => r.string(),
        _ => r.error(),
    }
}

/// `WITH (…)`, if it comes next. (`WITH CHECK OPTION`, `WITH DATA` do not have the parenthesis.)
pub(super) fn with_parameters(r: &mut Reader<'_>) -> Result<Vec<Parameter>> {
    let parenthesis = r.tokens.get(r.at + 1).is_some_and(|t| t.token == Token::LParen);
    if r.word() == Some("with") && parenthesis {
        r.at += 1;
        return parameters(r);
    }
    Ok(vec![])
}

/// The storage parameters of an index. `is_sharded`: the statement has said `USING HASH` behind the keys, which implies a `bucket_count`.
pub(super) fn index_parameters(r: &mut Reader<'_>, is_sharded: bool) -> Result<Vec<Parameter>> {
    let mut parameters = with_parameters(r)?;
    if is_sharded && parameters.iter().all(|(name, _)| name != "bucket_count") {
        parameters.push(("bucket_count".into(), "16".into()));
    }
    Ok(parameters)
}

/// The query that is all the rest, but for `tail`: which of these word sequences ends the statement.
pub(super) fn query_before(r: &mut Reader<'_>, tails: &[&[&str]]) -> Result<(Box<Parsed>, Option<usize>)> {
    let tokens = r.rest();
    let ends_in = |tail: &&[&str]| {
        let start = tokens.len().saturating_sub(tail.len());
        tokens.len() > tail.len() && Reader::new(r.source, &tokens[start..]).accept(tail)
    };
    let tail = tails.iter().position(ends_in);
    let query = &tokens[..tokens.len() - tail.map_or(0, |n| tails[n].len())];
    // EXECUTE stands for a query where data may be left out.
    let executes = r.word() == Some("execute") && tails.iter().any(|tail| tail.last() == Some(&"data"));
    let begins = matches!(r.word(), Some("select" | "values" | "with" | "table")) || r.peek() == Some(&Token::LParen) || executes;
    if !begins {
        return r.error();
    }
    let parsed = parse_query(r, query)?;
    r.at = r.tokens.len();
    Ok((parsed, tail))
}

/// The tokens of a query as a statement of its own.
pub(super) fn parse_query(r: &Reader<'_>, query: &[TokenWithSpan]) -> Result<Box<Parsed>> {
    Ok(Parsed::inner(r.source, query, statement(r.source, query)?))
}

fn word(tokens: &[TokenWithSpan]) -> Option<&str> {
    match tokens.first().map(|t| &t.token) {
        Some(Token::Word(w)) if w.quote_style.is_none() => Some(w.value.as_str()),
        _ => None,
    }
}

/// CASCADE or RESTRICT, if it is there.
pub(super) fn cascade(r: &mut Reader<'_>) -> bool {
    let cascade = r.accept(&["cascade"]);
    if !cascade {
        r.accept(&["restrict"]);
    }
    cascade
}
