//! CREATE INDEX, REINDEX, and the index behind an exclusion constraint.

use sqlparser::ast;
use sqlparser::tokenizer::Token;

use super::column::nulls_not_distinct;
use super::parts::{in_element, index_parameters, name_list, parenthesised_expr, with_parameters};
use super::unsupported;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::*;
use crate::front::tokens::Reader;
use crate::grammar::operators;

pub(super) fn create_index(r: &mut Reader<'_>) -> Result<Ddl> {
    r.at += 1;
    let unique = r.accept(&["unique"]);
    r.expect(&["index"])?;
    let concurrently = r.accept(&["concurrently"]);
    let if_not_exists = r.accept(&["if", "not", "exists"]);
    let name = if r.word() == Some("on") { None } else { Some(r.name()?) };
    if if_not_exists && name.is_none() {
        return r.error();
    }
    r.expect(&["on"])?;
    let only = r.accept(&["only"]);
    let table = r.object_name()?;
    let method = if r.accept(&["using"]) { Some(r.name()?) } else { None };
    r.expect_token(&Token::LParen)?;
    let mut keys = vec![element(r)?];
    while r.accept_token(&Token::Comma) {
        keys.push(element(r)?);
    }
    r.expect_token(&Token::RParen)?;
    let is_sharded = r.accept(&["using", "hash"]);
    let include = if r.accept(&["include"]) { name_list(r)? } else { vec![] };
    let nulls_not_distinct = nulls_not_distinct(r);
    let with = index_parameters(r, is_sharded)?;
    let tablespace = if r.accept(&["tablespace"]) { Some(r.name()?) } else { None };
    let predicate = if r.accept(&["where"]) { Some(Box::new(r.expr()?)) } else { None };
    Ok(Ddl::CreateIndex(Box::new(CreateIndex {
        name,
        unique,
        concurrently,
        if_not_exists,
        only,
        table,
        method,
        keys,
        include,
        nulls_not_distinct,
        with,
        tablespace,
        predicate,
    })))
}

/// `REINDEX [(option, …)] {INDEX | TABLE | SCHEMA | DATABASE | SYSTEM} [CONCURRENTLY] name`
pub(super) fn reindex(r: &mut Reader<'_>) -> Result<Ddl> {
    r.at += 1;
    if r.accept_token(&Token::LParen) {
        loop {
            let option = r.name()?;
            if !matches!(option.as_str(), "concurrently" | "tablespace" | "verbose") {
                let error = SqlError::new(SqlState::SYNTAX_ERROR, format!("unrecognized REINDEX option \"{option}\""));
                return Err(r.source.at(error, r.tokens[r.at - 1].span));
            }
            if option == "tablespace" {
                return unsupported(r, "REINDEX (TABLESPACE)");
            }
            // They advise, with a value or without.
            if !matches!(r.peek(), Some(Token::Comma | Token::RParen) | None) {
                r.at += 1;
            }
            if r.accept_token(&Token::RParen) {
                break;
            }
            r.expect_token(&Token::Comma)?;
        }
    }
    let words = [
        ("index", Reindexed::Index),
        ("table", Reindexed::Table),
        ("schema", Reindexed::Schema),
        ("database", Reindexed::Database),
        ("system", Reindexed::System),
    ];
    let Some((_, of)) = words.into_iter().find(|(word, _)| r.accept(&[*word])) else { return r.error() };
    r.accept(&["concurrently"]);
    Ok(Ddl::Reindex { of, name: r.object_name()? })
}

/// What follows EXCLUDE: `[USING method] (element WITH operator, …) [INCLUDE …] [WITH (…)] [USING INDEX TABLESPACE …] [WHERE (…)]`
pub(super) fn exclusion(r: &mut Reader<'_>) -> Result<ExclusionDefinition> {
    let method = if r.accept(&["using"]) { Some(r.name()?) } else { None };
    r.expect_token(&Token::LParen)?;
    let mut elements = vec![];
    loop {
        let element = element(r)?;
        r.expect(&["with"])?;
        elements.push((element, operator(r)?));
        if r.accept_token(&Token::RParen) {
            break;
        }
        r.expect_token(&Token::Comma)?;
    }
    let include = if r.accept(&["include"]) { name_list(r)? } else { vec![] };
    let with = with_parameters(r)?;
    let tablespace = if r.accept(&["using", "index", "tablespace"]) { Some(r.name()?) } else { None };
    let predicate = if r.accept(&["where"]) { Some(parenthesised_expr(r)?) } else { None };
    Ok(ExclusionDefinition { method, elements, include, with, tablespace, predicate })
}

/// `&&`, or `OPERATOR(pg_catalog.&&)`.
fn operator(r: &mut Reader<'_>) -> Result<String> {
    let qualified = r.accept(&["operator"]);
    if qualified {
        r.expect_token(&Token::LParen)?;
        while matches!(r.peek(), Some(Token::Word(_))) {
            r.at += 1;
            r.expect_token(&Token::Period)?;
        }
    }
    let Some(symbol) = r.peek().and_then(operators::name).map(str::to_owned) else { return r.error() };
    r.at += 1;
    if qualified {
        r.expect_token(&Token::RParen)?;
    }
    Ok(symbol)
}

/// A column, a call, or an expression in parentheses.
pub(super) fn target(r: &mut Reader<'_>) -> Result<IndexTarget> {
    Ok(if r.peek() == Some(&Token::LParen) {
        IndexTarget::Expression(parenthesised_expr(r)?)
    } else if is_call(r) {
        IndexTarget::Expression(call(r)?)
    } else {
        IndexTarget::Column(r.name()?)
    })
}

/// A key of an index, or of a partition key.
pub(super) fn element(r: &mut Reader<'_>) -> Result<IndexElement> {
    let target = target(r)?;
    let collation = if r.accept(&["collate"]) { Some(r.object_name()?) } else { None };
    let class = match r.word() {
        // The operator of an exclusion constraint follows WITH.
        Some("asc" | "desc" | "nulls" | "with") | None if !matches!(r.peek(), Some(Token::Word(w)) if w.quote_style.is_some()) => None,
        _ => Some(r.object_name()?),
    };
    if class.is_some() && r.peek() == Some(&Token::LParen) {
        return unsupported(r, "an operator class parameter");
    }
    let descending = r.accept(&["desc"]);
    if !descending {
        r.accept(&["asc"]);
    }
    let nulls_first = if r.accept(&["nulls", "first"]) {
        Some(true)
    } else if r.accept(&["nulls", "last"]) {
        Some(false)
    } else {
        None
    };
    Ok(IndexElement { target, collation, class, descending, nulls_first })
}

/// `name(`, `schema.name(`
fn is_call(r: &Reader<'_>) -> bool {
    let mut ahead = *r;
    ahead.object_name().is_ok() && ahead.peek() == Some(&Token::LParen)
}

/// A function call without parentheses around it: nothing but options may follow.
fn call(r: &mut Reader<'_>) -> Result<Box<ast::Expr>> {
    let mut ahead = *r;
    ahead.object_name()?;
    ahead.parenthesised()?;
    let mut inner = Reader { source: r.source, tokens: &r.tokens[..ahead.at], at: r.at };
    let expr = in_element(&mut inner, |inner| inner.expr())?;
    r.at = inner.at;
    Ok(Box::new(expr))
}
