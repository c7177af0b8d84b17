//! Views and materialized views.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::parts::{name_list, parse_query, query_before, with_parameters};
use super::table::{persistence, table_as};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::*;
use crate::front::tokens::Reader;

pub(super) fn create_view(r: &mut Reader<'_>) -> Result<Ddl> {
    r.at += 1;
    let or_replace = r.accept(&["or", "replace"]);
    let temporary = persistence(r) == Persistence::Temporary;
    let recursive = r.accept(&["recursive"]);
    r.expect(&["view"])?;
    let name = r.object_name()?;
    let columns = if recursive || r.peek() == Some(&Token::LParen) { name_list(r)? } else { vec![] };
    let mut with = with_parameters(r)?;
    r.expect(&["as"])?;
    let first = r.rest();
    let checks: [&[&str]; 3] =
        [&["with", "cascaded", "check", "option"], &["with", "local", "check", "option"], &["with", "check", "option"]];
    let (mut query, check) = query_before(r, &checks)?;
    if let Some(check) = check {
        with.push(("check_option".into(), if check == 1 { "local" } else { "cascaded" }.into()));
    }
    if recursive {
        if check.is_some() {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, "WITH CHECK OPTION not supported on recursive views"));
        }
        query = recursive_query(r, &name, &columns, first)?;
    }
    Ok(Ddl::CreateView(Box::new(CreateView { name, or_replace, temporary, columns, with, query })))
}

/// `WITH RECURSIVE name (columns) AS (query) SELECT columns FROM name`
fn recursive_query(r: &Reader<'_>, name: &sqlparser::ast::ObjectName, columns: &[String], query: &[TokenWithSpan]) -> Result<Box<Parsed>> {
    let span = query.first().map_or_else(sqlparser::tokenizer::Span::empty, |t| t.span);
    let here = |token: Token| TokenWithSpan { token, span };
    let word = |text: &str| here(Token::make_word(text, None));
    let named = |text: &str| here(Token::make_word(text, Some('"')));
    let own = name.0.last().and_then(|part| part.as_ident()).map(|ident| ident.value.clone()).unwrap_or_default();
    let mut list = vec![];
    for column in columns {
        if !list.is_empty() {
            list.push(here(Token::Comma));
        }
        list.push(named(column));
    }
    let mut tokens = vec![word("with"), word("recursive"), named(&own), here(Token::LParen)];
    tokens.extend_from_slice(&list);
    tokens.extend([here(Token::RParen), word("as"), here(Token::LParen)]);
    tokens.extend_from_slice(query);
    tokens.extend([here(Token::RParen), word("select")]);
    tokens.extend(list);
    tokens.extend([word("from"), named(&own)]);
    parse_query(r, &tokens)
}

pub(super) fn create_materialized(r: &mut Reader<'_>) -> Result<Ddl> {
    r.at += 1;
    r.expect(&["materialized", "view"])?;
    let if_not_exists = r.accept(&["if", "not", "exists"]);
    let name = r.object_name()?;
    let columns = if r.peek() == Some(&Token::LParen) { name_list(r)? } else { vec![] };
    table_as(r, name, Persistence::Permanent, if_not_exists, columns, true)
}

pub(super) fn refresh(r: &mut Reader<'_>) -> Result<Ddl> {
    r.expect(&["refresh", "materialized", "view"])?;
    let concurrently = r.accept(&["concurrently"]);
    let name = r.object_name()?;
    let no_data = r.accept(&["with", "no", "data"]);
    if !no_data {
        r.accept(&["with", "data"]);
    }
    if no_data && concurrently {
        let message = "REFRESH options CONCURRENTLY and WITH NO DATA cannot be used together";
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
    }
    Ok(Ddl::Refresh(Box::new(Refresh { name, concurrently, with_data: !no_data })))
}
