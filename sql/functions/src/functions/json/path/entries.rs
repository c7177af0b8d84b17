//! The functions and operators that take a `jsonpath`.

use super::{Fail, Outcome, Run, Value};
use crate::error::{Result, SqlError, SqlState};
use crate::functions::EvalContext;
use crate::functions::args::{Entry, boolean, jsonb, mismatch, opt, s};
use crate::functions::sets::set;
use crate::types::other::Other;
use crate::types::other::jsonpath::JsonPath;
use crate::types::{Datum, Jsonb};

pub(super) fn path(d: &Datum) -> Result<&JsonPath> {
    match d {
        Datum::Other(o) => match &**o {
            Other::JsonPath(path) => Ok(path),
            _ => Err(mismatch("jsonpath", d)),
        },
        _ => Err(mismatch("jsonpath", d)),
    }
}

/// Whether the call wants errors of the data silenced. The operators, which have two arguments, always do.
fn silent(x: &[Datum], operator: bool) -> Result<bool> {
    if operator { Ok(true) } else { opt(x, 3).map_or(Ok(false), boolean) }
}

/// The value, or none if an error of the data was silenced.
fn settled<T>(outcome: Outcome<T>, silent: bool) -> Result<Option<T>> {
    match outcome {
        Ok(v) => Ok(Some(v)),
        Err(Fail::Soft(_)) if silent => Ok(None),
        Err(Fail::Soft(e) | Fail::Hard(e)) => Err(e),
    }
}

fn run<'a, const IS_18: bool>(context: &'a EvalContext<'a>, x: &'a [Datum], zoned: bool) -> Result<Run<'a>> {
    let variables = opt(x, 2).map(|v| jsonb(v).map(|j| &**j)).transpose()?;
    Ok(Run { reads_abbreviations: IS_18, ..Run::new(jsonb(&x[0])?, path(&x[1])?, variables, zoned, context)? })
}

fn exists<const IS_18: bool>(context: &EvalContext<'_>, x: &[Datum], zoned: bool, operator: bool) -> Result<Datum> {
    let outcome = run::<IS_18>(context, x, zoned)?.any(&path(&x[1])?.path);
    Ok(settled(outcome, silent(x, operator)?)?.map_or(Datum::Null, Datum::Bool))
}

/// Everything found; with `silent`, what was found up to an error.
fn query<const IS_18: bool>(context: &EvalContext<'_>, x: &[Datum], zoned: bool, operator: bool) -> Result<Vec<Jsonb>> {
    let (found, outcome) = run::<IS_18>(context, x, zoned)?.all(&path(&x[1])?.path);
    settled(outcome, silent(x, operator)?)?;
    Ok(found.into_iter().map(Value::into_json).collect())
}

fn matches<const IS_18: bool>(context: &EvalContext<'_>, x: &[Datum], zoned: bool, operator: bool) -> Result<Datum> {
    match &query::<IS_18>(context, x, zoned, operator)?[..] {
        [Jsonb::Bool(b)] => Ok(Datum::Bool(*b)),
        [Jsonb::Null] => Ok(Datum::Null),
        _ if silent(x, operator)? => Ok(Datum::Null),
        _ => Err(SqlError::new(SqlState::of("22038"), "single boolean result is expected")),
    }
}

fn first<const IS_18: bool>(context: &EvalContext<'_>, x: &[Datum], zoned: bool) -> Result<Datum> {
    Ok(query::<IS_18>(context, x, zoned, false)?.into_iter().next().map_or(Datum::Null, super::super::jb))
}

fn array<const IS_18: bool>(context: &EvalContext<'_>, x: &[Datum], zoned: bool) -> Result<Datum> {
    query::<IS_18>(context, x, zoned, false).map(Jsonb::Array).map(super::super::jb)
}

pub(in crate::functions) const ENTRIES: &[Entry] = &entries::<false>();
/// The same functions with the `.datetime()` of PostgreSQL 18.
pub(in crate::functions) const ENTRIES_OF_18: &[Entry] = &entries::<true>();

const fn entries<const IS_18: bool>() -> [Entry; 12] {
    [
        s("jsonb_path_exists", |c, x| exists::<IS_18>(c, x, false, false)),
        s("jsonb_path_exists_tz", |c, x| exists::<IS_18>(c, x, true, false)),
        s("jsonb_path_exists_opr", |c, x| exists::<IS_18>(c, x, false, true)),
        s("jsonb_path_match", |c, x| matches::<IS_18>(c, x, false, false)),
        s("jsonb_path_match_tz", |c, x| matches::<IS_18>(c, x, true, false)),
        s("jsonb_path_match_opr", |c, x| matches::<IS_18>(c, x, false, true)),
        s("jsonb_path_query_array", |c, x| array::<IS_18>(c, x, false)),
        s("jsonb_path_query_array_tz", |c, x| array::<IS_18>(c, x, true)),
        s("jsonb_path_query_first", |c, x| first::<IS_18>(c, x, false)),
        s("jsonb_path_query_first_tz", |c, x| first::<IS_18>(c, x, true)),
        set("jsonb_path_query", |c, x, e| query::<IS_18>(c, x, false, false)?.into_iter().try_for_each(|j| e(vec![super::super::jb(j)]))),
        set("jsonb_path_query_tz", |c, x, e| query::<IS_18>(c, x, true, false)?.into_iter().try_for_each(|j| e(vec![super::super::jb(j)]))),
    ]
}
