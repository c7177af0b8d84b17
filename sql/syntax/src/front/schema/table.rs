//! CREATE TABLE, CREATE TABLE AS, SELECT INTO.

use sqlparser::ast;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::column::{column, is_constraint, table_constraint, typed_column};
use super::partition::{partition_key, partition_of};
use super::parts::{name_list, parse_query, query_before, with_parameters};
use super::region::locality;
use crate::error::{Result, SqlError, SqlState};
use crate::front::lex;
use crate::front::statement::*;
use crate::front::tokens::Reader;

/// `[GLOBAL | LOCAL] [TEMPORARY | TEMP | UNLOGGED]`
pub(super) fn persistence(r: &mut Reader<'_>) -> Persistence {
    let _ = r.accept(&["global"]) || r.accept(&["local"]);
    if r.accept(&["temporary"]) || r.accept(&["temp"]) {
        Persistence::Temporary
    } else if r.accept(&["unlogged"]) {
        Persistence::Unlogged
    } else {
        Persistence::Permanent
    }
}

pub(super) fn create_table(r: &mut Reader<'_>) -> Result<Ddl> {
    r.at += 1;
    let persistence = persistence(r);
    r.expect(&["table"])?;
    let if_not_exists = r.accept(&["if", "not", "exists"]);
    let name = r.object_name()?;
    if r.accept(&["of"]) {
        let of_type = Some(r.object_name()?);
        let elements = if r.accept_token(&Token::LParen) { elements(r, typed_element)? } else { vec![] };
        let partition_key = partition_key(r)?;
        let options = table_options(r, persistence)?;
        let inherits = vec![];
        let create = CreateTable { name, persistence, if_not_exists, of_type, elements, inherits, partition_key, options };
        return Ok(Ddl::CreateTable(Box::new(create)));
    }
    if r.word() == Some("partition") {
        return partition_of(r, name, persistence, if_not_exists);
    }
    if let Some(columns) = only_names(r) {
        return table_as(r, name, persistence, if_not_exists, columns, false);
    }
    r.expect_token(&Token::LParen)?;
    let elements = if r.accept_token(&Token::RParen) { vec![] } else { elements(r, element)? };
    let inherits = parents(r)?;
    let partition_key = partition_key(r)?;
    if partition_key.is_some() && !inherits.is_empty() {
        return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, "cannot create partitioned table as inheritance child"));
    }
    let options = table_options(r, persistence)?;
    let create = CreateTable { name, persistence, if_not_exists, of_type: None, elements, inherits, partition_key, options };
    Ok(Ddl::CreateTable(Box::new(create)))
}

/// `INHERITS (…)`
fn parents(r: &mut Reader<'_>) -> Result<Vec<ast::ObjectName>> {
    if !r.accept(&["inherits"]) {
        return Ok(vec![]);
    }
    r.expect_token(&Token::LParen)?;
    let names = r.object_names()?;
    r.expect_token(&Token::RParen)?;
    Ok(names)
}

/// Elements between commas, up to the parenthesis.
fn elements(r: &mut Reader<'_>, element: fn(&mut Reader<'_>) -> Result<TableElement>) -> Result<Vec<TableElement>> {
    let mut elements = vec![element(r)?];
    while !r.accept_token(&Token::RParen) {
        r.expect_token(&Token::Comma)?;
        elements.push(element(r)?);
    }
    Ok(elements)
}

/// What CREATE TABLE OF says of a column, whose type is known, or a constraint.
fn typed_element(r: &mut Reader<'_>) -> Result<TableElement> {
    if is_constraint(r) { table_constraint(r).map(TableElement::Constraint) } else { typed_column(r).map(TableElement::Column) }
}

fn element(r: &mut Reader<'_>) -> Result<TableElement> {
    if r.accept(&["like"]) {
        return like(r).map(TableElement::Like);
    }
    if is_constraint(r) { table_constraint(r).map(TableElement::Constraint) } else { column(r).map(TableElement::Column) }
}

fn like(r: &mut Reader<'_>) -> Result<LikeClause> {
    const OPTIONS: [&str; 9] =
        ["comments", "compression", "constraints", "defaults", "generated", "identity", "indexes", "statistics", "storage"];
    let source = r.object_name()?;
    let mut including: Vec<String> = vec![];
    loop {
        let on = r.accept(&["including"]);
        if !on && !r.accept(&["excluding"]) {
            return Ok(LikeClause { source, including });
        }
        let options = if r.accept(&["all"]) { OPTIONS.to_vec() } else { OPTIONS.into_iter().filter(|o| r.accept(&[*o])).take(1).collect() };
        if options.is_empty() {
            return r.error();
        }
        including.retain(|w| !options.contains(&w.as_str()));
        if on {
            including.extend(options.into_iter().map(str::to_owned));
        }
    }
}

/// The names of CREATE TABLE AS's columns, if this is one: nothing at all, or only names in parentheses, and AS or an option behind them.
fn only_names(r: &mut Reader<'_>) -> Option<Vec<String>> {
    let mut ahead = *r;
    let names = if ahead.peek() == Some(&Token::LParen) { name_list(&mut ahead).ok()? } else { vec![] };
    if !matches!(ahead.word(), Some("as" | "using" | "with" | "without" | "on" | "tablespace" | "locality")) {
        return None;
    }
    r.at = ahead.at;
    Some(names)
}

/// What stands behind the columns.
pub(super) fn table_options(r: &mut Reader<'_>, persistence: Persistence) -> Result<TableOptions> {
    let mut options = TableOptions::default();
    if r.accept(&["using"]) {
        options.method = Some(r.name()?);
    }
    options.with = with_parameters(r)?;
    r.accept(&["without", "oids"]);
    if r.accept(&["on", "commit"]) {
        if persistence != Persistence::Temporary {
            return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, "ON COMMIT can only be used on temporary tables"));
        }
        let what: [(&[&str], OnCommit); 3] =
            [(&["preserve", "rows"], OnCommit::PreserveRows), (&["delete", "rows"], OnCommit::DeleteRows), (&["drop"], OnCommit::Drop)];
        match what.into_iter().find(|(words, _)| r.accept(words)) {
            Some((_, what)) => options.on_commit = Some(what),
            None => return r.error(),
        }
    }
    if r.accept(&["tablespace"]) {
        options.tablespace = Some(r.name()?);
    }
    if r.accept(&["locality"]) {
        options.locality = Some(locality(r)?);
    }
    Ok(options)
}

/// `[options] AS query [WITH [NO] DATA]`: the rest of CREATE TABLE AS and CREATE MATERIALIZED VIEW.
pub(super) fn table_as(
    r: &mut Reader<'_>,
    name: sqlparser::ast::ObjectName,
    persistence: Persistence,
    if_not_exists: bool,
    columns: Vec<String>,
    materialized: bool,
) -> Result<Ddl> {
    let options = table_options(r, persistence)?;
    r.expect(&["as"])?;
    if materialized && r.word() == Some("execute") {
        return r.error();
    }
    let (query, tail) = query_before(r, &[&["with", "no", "data"], &["with", "data"]])?;
    let with_data = tail != Some(0);
    let statement = CreateTableAs { name, persistence, if_not_exists, columns, options, query, with_data, materialized };
    Ok(Ddl::CreateTableAs(Box::new(statement)))
}

/// `SELECT … INTO [TEMPORARY | UNLOGGED] [TABLE] name …` is CREATE TABLE AS by another name. `None`: the statement is a query.
pub(in crate::front) fn select_into(r: &mut Reader<'_>) -> Result<Option<Statement>> {
    let tokens = r.rest();
    let Some(at) = place_of_into(tokens) else { return Ok(None) };
    let mut into = Reader { source: r.source, tokens, at: at + 1 };
    let persistence = persistence(&mut into);
    into.accept(&["table"]);
    let name = into.object_name()?;
    let query = [&tokens[..at], into.rest()].concat();
    let parsed = parse_query(r, &query)?;
    let weight = lex::weight(tokens);
    r.at = r.tokens.len();
    let statement = CreateTableAs {
        name,
        persistence,
        if_not_exists: false,
        columns: vec![],
        options: TableOptions::default(),
        query: parsed,
        with_data: true,
        materialized: false,
    };
    Ok(Some(Statement::Ddl(Ast::new(Ddl::CreateTableAs(Box::new(statement)), weight))))
}

/// Where INTO stands in the select list's clause of the statement itself. (`INSERT INTO` in WITH has parentheses around it.)
fn place_of_into(tokens: &[TokenWithSpan]) -> Option<usize> {
    let (mut depth, mut selects) = (0_usize, false);
    for (n, token) in tokens.iter().enumerate() {
        match &token.token {
            Token::LParen | Token::LBracket => depth += 1,
            Token::RParen | Token::RBracket => depth = depth.saturating_sub(1),
            Token::Word(w) if depth == 0 && w.quote_style.is_none() => match w.value.as_str() {
                "select" => selects = true,
                "into" if selects => return Some(n),
                // Only the first SELECT may have it.
                "from" | "where" | "union" | "intersect" | "except" | "order" | "limit" | "insert" if selects => return None,
                "insert" | "update" | "delete" | "values" => return None,
                _ => {}
            },
            _ => {}
        }
    }
    None
}
