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

fn run<'a>(context: &'a EvalContext<'a>, x: &'a [Datum], zoned: bool) -> Result<Run<'a>> {
    let variables = opt(x, 2).map(|v| jsonb(v).map(|j| &**j)).transpose()?;
    Run::new(jsonb(&x[0])?, path(&x[1])?, variables, zoned, context)
}

fn exists(context: &EvalContext<'_>, x: &[Datum], zoned: bool, operator: bool) -> Result<Datum> {
    let outcome = run(context, x, zoned)?.any(&path(&x[1])?.path);
    Ok(settled(outcome, silent(x, operator)?)?.map_or(Datum::Null, Datum::Bool))
}

/// Everything found; with `silent`, what was found up to an error.
fn query(context: &EvalContext<'_>, x: &[Datum], zoned: bool, operator: bool) -> Result<Vec<Jsonb>> {
    let (found, outcome) = run(context, x, zoned)?.all(&path(&x[1])?.path);
    settled(outcome, silent(x, operator)?)?;
    Ok(found.into_iter().map(Value::into_json).collect())
}

fn matches(context: &EvalContext<'_>, x: &[Datum], zoned: bool, operator: bool) -> Result<Datum> {
    match &query(context, x, zoned, operator)?[..] {
        [Jsonb::Bool(b)] => Ok(Datum::Bool(*b)),
        [Jsonb::Null] => Ok(Datum::Null),
        _ if silent(x, operator)? => Ok(Datum::Null),
        _ => Err(SqlError::new(SqlState::of("22038"), "single boolean result is expected")),
    }
}

fn first(context: &EvalContext<'_>, x: &[Datum], zoned: bool) -> Result<Datum> {
    Ok(query(context, x, zoned, false)?.into_iter().next().map_or(Datum::Null, super::super::jb))
}

fn array(context: &EvalContext<'_>, x: &[Datum], zoned: bool) -> Result<Datum> {
    query(context, x, zoned, false).map(Jsonb::Array).map(super::super::jb)
}

pub(in crate::functions) const ENTRIES: &[Entry] = &[
    s("jsonb_path_exists", |c, x| exists(c, x, false, false)),
    s("jsonb_path_exists_tz", |c, x| exists(c, x, true, false)),
    s("jsonb_path_exists_opr", |c, x| exists(c, x, false, true)),
    s("jsonb_path_match", |c, x| matches(c, x, false, false)),
    s("jsonb_path_match_tz", |c, x| matches(c, x, true, false)),
    s("jsonb_path_match_opr", |c, x| matches(c, x, false, true)),
    s("jsonb_path_query_array", |c, x| array(c, x, false)),
    s("jsonb_path_query_array_tz", |c, x| array(c, x, true)),
    s("jsonb_path_query_first", |c, x| first(c, x, false)),
    s("jsonb_path_query_first_tz", |c, x| first(c, x, true)),
    set("jsonb_path_query", |c, x, e| query(c, x, false, false)?.into_iter().try_for_each(|j| e(vec![super::super::jb(j)]))),
    set("jsonb_path_query_tz", |c, x, e| query(c, x, true, false)?.into_iter().try_for_each(|j| e(vec![super::super::jb(j)]))),
];
