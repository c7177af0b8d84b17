//! `PARTITION BY`, `PARTITION OF`, and the bounds of partitions.

use sqlparser::ast;
use sqlparser::tokenizer::Token;

use super::column::{is_constraint, properties, table_constraint};
use super::index::element;
use super::parts::in_element;
use super::table::table_options;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::*;
use crate::front::tokens::Reader;

/// `[PARTITION BY {RANGE | LIST | HASH} (column or expression [COLLATE collation] [class], …)]`
pub(super) fn partition_key(r: &mut Reader<'_>) -> Result<Option<PartitionKey>> {
    if !r.accept(&["partition", "by"]) {
        return Ok(None);
    }
    let by = match r.name()?.as_str() {
        "range" => PartitionBy::Range,
        "list" => PartitionBy::List,
        "hash" => PartitionBy::Hash,
        other => {
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("unrecognized partitioning strategy \"{other}\"")));
        }
    };
    r.expect_token(&Token::LParen)?;
    let mut elements = vec![];
    loop {
        let at = r.at;
        let element = element(r)?;
        if element.descending || element.nulls_first.is_some() {
            // An order is of indexes only.
            r.at = at + 1;
            return r.error();
        }
        elements.push(element);
        if !r.accept_token(&Token::Comma) {
            break;
        }
    }
    r.expect_token(&Token::RParen)?;
    Ok(Some(PartitionKey { by, elements }))
}

/// Behind the name in `CREATE TABLE name PARTITION OF parent …`.
pub(super) fn partition_of(r: &mut Reader<'_>, name: ast::ObjectName, persistence: Persistence, if_not_exists: bool) -> Result<Ddl> {
    r.expect(&["partition", "of"])?;
    let parent = r.object_name()?;
    let mut elements = vec![];
    if r.accept_token(&Token::LParen) {
        loop {
            elements.push(own_element(r)?);
            if !r.accept_token(&Token::Comma) {
                break;
            }
        }
        r.expect_token(&Token::RParen)?;
    }
    let bound = bound(r)?;
    let partition_key = partition_key(r)?;
    let options = table_options(r, persistence)?;
    let create = CreatePartition { name, persistence, if_not_exists, parent, elements, bound, partition_key, options };
    Ok(Ddl::CreatePartition(Box::new(create)))
}

/// A constraint, or `column [WITH OPTIONS] …`: what a partition has beyond its table. The column's type is the table's.
fn own_element(r: &mut Reader<'_>) -> Result<TableElement> {
    if is_constraint(r) {
        return Ok(TableElement::Constraint(table_constraint(r)?));
    }
    let mut column = ColumnDefinition { name: r.name()?, ty: ast::DataType::Unspecified, collation: None, properties: vec![] };
    r.accept(&["with", "options"]);
    properties(r, &mut column)?;
    Ok(TableElement::Column(column))
}

/// `FOR VALUES …` or `DEFAULT`
pub(super) fn bound(r: &mut Reader<'_>) -> Result<BoundDefinition> {
    if r.accept(&["default"]) {
        return Ok(BoundDefinition::Default);
    }
    r.expect(&["for", "values"])?;
    if r.accept(&["in"]) {
        return Ok(BoundDefinition::List(limits(r)?));
    }
    if r.accept(&["with"]) {
        return remainder(r);
    }
    r.expect(&["from"])?;
    let from = limits(r)?;
    r.expect(&["to"])?;
    Ok(BoundDefinition::Range { from, to: limits(r)? })
}

/// `(MODULUS 4, REMAINDER 0)`
fn remainder(r: &mut Reader<'_>) -> Result<BoundDefinition> {
    r.expect_token(&Token::LParen)?;
    let (mut modulus, mut remainder) = (None, None);
    loop {
        let word = r.name()?;
        let slot = match word.as_str() {
            "modulus" => &mut modulus,
            "remainder" => &mut remainder,
            _ => {
                let message = format!("unrecognized hash partition bound specification \"{word}\"");
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
            }
        };
        if slot.is_some() {
            let message = format!("{word} for hash partition provided more than once");
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
        }
        // The grammar has no sign here.
        if !matches!(r.peek(), Some(Token::Number(..))) {
            return r.error();
        }
        *slot = Some(i32::try_from(r.integer()?).or_else(|_| r.error())?);
        if !r.accept_token(&Token::Comma) {
            break;
        }
    }
    r.expect_token(&Token::RParen)?;
    let missing = |word: &str| SqlError::new(SqlState::SYNTAX_ERROR, format!("{word} for hash partition must be specified"));
    let (modulus, remainder) = (modulus.ok_or_else(|| missing("modulus"))?, remainder.ok_or_else(|| missing("remainder"))?);
    Ok(BoundDefinition::Hash { modulus, remainder })
}

fn limits(r: &mut Reader<'_>) -> Result<Vec<Limit>> {
    r.expect_token(&Token::LParen)?;
    let mut out = vec![];
    loop {
        out.push(if r.accept(&["minvalue"]) {
            Limit::Min
        } else if r.accept(&["maxvalue"]) {
            Limit::Max
        } else {
            Limit::Value(Box::new(in_element(r, |inner| inner.expr())?))
        });
        if !r.accept_token(&Token::Comma) {
            break;
        }
    }
    r.expect_token(&Token::RParen)?;
    Ok(out)
}
