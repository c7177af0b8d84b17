//! Sequences and their options.

use sqlparser::tokenizer::Token;

use super::parts::in_element;
use super::table::persistence;
use crate::error::Result;
use crate::front::statement::*;
use crate::front::tokens::Reader;

pub(super) fn create_sequence(r: &mut Reader<'_>) -> Result<Ddl> {
    r.at += 1;
    let persistence = persistence(r);
    r.expect(&["sequence"])?;
    let if_not_exists = r.accept(&["if", "not", "exists"]);
    let name = r.object_name()?;
    let options = if r.done() { vec![] } else { sequence_options(r)? };
    Ok(Ddl::CreateSequence(Box::new(CreateSequence { name, persistence, if_not_exists, options })))
}

/// One option or more.
pub(super) fn sequence_options(r: &mut Reader<'_>) -> Result<Vec<SequenceOption>> {
    let mut out = vec![];
    while !r.done() && r.peek() != Some(&Token::RParen) {
        match sequence_option(r)? {
            Some(option) => out.push(option),
            None => return r.error(),
        }
    }
    if out.is_empty() { r.error() } else { Ok(out) }
}

/// The next option, if one comes next.
pub(super) fn sequence_option(r: &mut Reader<'_>) -> Result<Option<SequenceOption>> {
    let number = |r: &Reader<'_>| matches!(r.peek(), Some(Token::Number(..) | Token::Minus | Token::Plus));
    Ok(Some(if r.accept(&["as"]) {
        SequenceOption::As(in_element(r, |inner| inner.data_type())?)
    } else if r.accept(&["increment"]) {
        r.accept(&["by"]);
        SequenceOption::Increment(r.integer()?)
    } else if r.accept(&["minvalue"]) {
        SequenceOption::Min(Some(r.integer()?))
    } else if r.accept(&["no", "minvalue"]) {
        SequenceOption::Min(None)
    } else if r.accept(&["maxvalue"]) {
        SequenceOption::Max(Some(r.integer()?))
    } else if r.accept(&["no", "maxvalue"]) {
        SequenceOption::Max(None)
    } else if r.accept(&["start"]) {
        r.accept(&["with"]);
        SequenceOption::Start(r.integer()?)
    } else if r.accept(&["restart"]) {
        let with = r.accept(&["with"]);
        SequenceOption::Restart(if with || number(r) { Some(r.integer()?) } else { None })
    } else if r.accept(&["cache"]) {
        SequenceOption::Cache(r.integer()?)
    } else if r.accept(&["cycle"]) {
        SequenceOption::Cycle(true)
    } else if r.accept(&["no", "cycle"]) {
        SequenceOption::Cycle(false)
    } else if r.accept(&["owned", "by"]) {
        SequenceOption::OwnedBy(if r.accept(&["none"]) { None } else { Some(r.object_name()?) })
    } else if r.accept(&["sequence", "name"]) {
        SequenceOption::Name(r.object_name()?)
    } else if r.accept(&["logged"]) {
        SequenceOption::Logged(true)
    } else if r.accept(&["unlogged"]) {
        SequenceOption::Logged(false)
    } else {
        return Ok(None);
    }))
}
