//! `SHOW JOBS`, and `PAUSE`, `RESUME` and `CANCEL JOB`. Each is short for a query, so it takes parameters and can be prepared.
//!
//! ```text
//!   SHOW JOB 7            SELECT * FROM meridian_jobs WHERE job_id IN (7) ORDER BY job_id
//!   PAUSE JOBS query      SELECT job_id, meridian_pause_job(job_id) AS status FROM (query) AS jobs (job_id)
//! ```

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::statement::Statement;
use super::tokens::Reader;
use super::{Source, leading};
use crate::error::Result;
use crate::grammar::lexer;

/// Whether the statement's second word is `JOB` or `JOBS`, and not the start of a setting's name.
pub(super) fn is_next(r: &Reader<'_>) -> bool {
    matches!(r.word_at(1), Some("job" | "jobs")) && r.rest().get(2).is_none_or(|next| next.token != Token::Period)
}

pub(super) fn statement(r: &mut Reader<'_>) -> Result<Statement> {
    let (span, verb, is_plural) = (r.tokens[r.at].span, r.name()?, r.name()? == "jobs");
    let argument = r.rest();
    // Parsed by itself first, so that it cannot close the parentheses around it.
    match is_plural {
        true if verb == "show" && r.done() => {}
        true => _ = leading::query(r)?,
        false => _ = r.expr()?,
    }
    r.end()?;
    let call = format!("pg_catalog.meridian_{verb}_job");
    let (before, after) = match (verb == "show", is_plural) {
        (true, _) if argument.is_empty() => ("SELECT * FROM pg_catalog.meridian_jobs".to_owned(), "ORDER BY job_id"),
        (true, _) => ("SELECT * FROM pg_catalog.meridian_jobs WHERE job_id IN (".to_owned(), ") ORDER BY job_id"),
        (false, true) => (format!("SELECT job_id, {call}(job_id) AS status FROM ("), ") AS jobs (job_id)"),
        (false, false) => (format!("SELECT {call}("), ") AS status"),
    };
    let added = |text: &str| -> Result<Vec<TokenWithSpan>> {
        Ok(lexer::tokens(&Source::new(text), &mut vec![])?.into_iter().map(|token| TokenWithSpan { span, ..token }).collect())
    };
    leading::statement(r.source, &[&added(&before)?[..], argument, &added(after)?].concat())
}
