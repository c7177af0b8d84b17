//! `JSON_EXISTS`, `JSON_QUERY` and `JSON_VALUE`.
//!
//! One function evaluates the path and converts what it finds. If `ON EMPTY` or `ON ERROR` has a value, the function answers a record of
//! the result and an [`Outcome`], and the binder puts a CASE around it. So those values are computed only when they are needed.
//! Only [errors of the data](is_data_error) become an outcome.

use std::borrow::Cow;

use super::entries::path;
use super::moment::Moment;
use super::{Fail, Run, Value};
use crate::error::{Result, SqlError, SqlState};
use crate::functions::args::{boolean, i4, invalid, jsonb, mismatch, text};
use crate::functions::json::{is_data_error, jb, populate, to_jsonb};
use crate::functions::sql_json::definition;
use crate::functions::{EvalContext, FunctionBody, FunctionDef, Volatility};
use crate::types::other::jsonpath::JsonPath;
use crate::types::{DataType, Datum, Io, Jsonb, Record, own, parse_text, to_text};

/// Which of the three functions is called.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    Exists,
    Query,
    Value,
}

/// When `JSON_QUERY` puts what it finds into an array.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Wrapping {
    Never,
    IfSeveral,
    Always,
}

/// The second field of the record that a call answers, as an `integer`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Found,
    Empty,
    Failed,
}

/// The clauses of a call.
#[derive(Clone, Copy)]
pub struct PathCall {
    pub operation: Operation,
    pub wrapping: Wrapping,
    pub omits_quotes: bool,
    /// `ERROR ON EMPTY`
    pub raises_if_empty: bool,
    /// `ERROR ON ERROR`
    pub raises_errors: bool,
    /// The call answers a record with the [`Outcome`]. Otherwise it answers the result, which is NULL unless one was found.
    pub reports_outcome: bool,
    /// The result's type is a domain with constraints. PostgreSQL gives it the JSON text of a scalar, and other types the SQL text.
    pub has_constraints: bool,
    pub returning: DataType,
    pub typmod: i32,
}

/// `(document, path, NULL of the result's type, modifier, clauses, names, variables…)`, by operation and then stable or immutable.
static FUNCTIONS: [[FunctionDef; 2]; 3] = [both("JSON_EXISTS"), both("JSON_QUERY"), both("JSON_VALUE")];

const fn both(name: &'static str) -> [FunctionDef; 2] {
    let body = FunctionBody::Typed(evaluate);
    [definition(name, DataType::JSONB, Volatility::Stable, body), definition(name, DataType::JSONB, Volatility::Immutable, body)]
}

/// Whether a function is one of the three, or [`BEHAVIOR`]. They may count as immutable although the input of the result's type reads the clock and the
/// settings, so the planner must not compute them.
pub fn is_path_call(function: &FunctionDef) -> bool {
    FUNCTIONS.iter().flatten().chain([&BEHAVIOR]).any(|known| std::ptr::eq(known, function))
}

/// Names as one argument. It is a `jsonb`, because the collation of a `text` would become that of the result.
pub(super) fn name_list<'n>(names: impl IntoIterator<Item = &'n str>) -> Datum {
    jb(Jsonb::Array(names.into_iter().map(Jsonb::string).collect()))
}

/// The inverse of [`name_list`].
pub(super) fn names_in(list: &Datum) -> Result<Vec<&str>> {
    let Jsonb::Array(names) = &**jsonb(list)? else { return Err(mismatch("names", list)) };
    Ok(names.iter().map(|name| if let Jsonb::String(name) = name { &**name } else { "" }).collect())
}

/// The variables of a path. A value is NULL, a `jsonb`, a date or a time.
pub(super) fn variables<'a>(names: &[&'a str], values: &'a [Datum]) -> Vec<(&'a str, Value<'a>)> {
    let item = |value: &'a Datum| match value {
        Datum::Jsonb(json) => Value::Json(Cow::Borrowed(&**json)),
        other => Moment::of(other).map_or(Value::Json(Cow::Owned(Jsonb::Null)), |moment| Value::Moment(Box::new(moment))),
    };
    names.iter().copied().zip(values.iter().map(item)).collect()
}

impl<'a> Run<'a> {
    /// An evaluation for an SQL/JSON function.
    pub(super) fn standard(
        root: &'a Jsonb,
        path: &JsonPath,
        passing: &'a [(&'a str, Value<'a>)],
        context: &'a EvalContext<'a>,
    ) -> Result<Self> {
        Ok(Run { passing: Some(passing), generated: passing.len() as i64 + 1, ..Run::new(root, path, None, true, context)? })
    }
}

/// Classifies an error of a conversion.
fn failure(error: SqlError) -> Fail {
    if is_data_error(&error) { Fail::Soft(error) } else { Fail::Hard(error) }
}

impl PathCall {
    /// The function to call. It is immutable if the path is a constant that is not [mutable](super::is_mutable_path).
    pub fn function(self, is_immutable: bool) -> &'static FunctionDef {
        &FUNCTIONS[self.operation as usize][usize::from(is_immutable)]
    }

    /// The arguments between the path and the variables, with their types. `column` is empty outside `JSON_TABLE`.
    pub fn arguments(self, column: &str, variables: &[&str]) -> [(Datum, DataType); 4] {
        let flags = [self.omits_quotes, self.raises_if_empty, self.raises_errors, self.reports_outcome, self.has_constraints];
        let bits = flags
            .into_iter()
            .zip(4..)
            .fold(self.operation as i32 | ((self.wrapping as i32) << 2), |bits, (flag, at)| bits | (i32::from(flag) << at));
        let names = name_list(std::iter::once(column).chain(variables.iter().copied()));
        [
            (Datum::Null, self.returning),
            (Datum::Int4(self.typmod), DataType::INT4),
            (Datum::Int4(bits), DataType::INT4),
            (names, DataType::JSONB),
        ]
    }

    fn of(types: &[DataType], x: &[Datum]) -> Result<PathCall> {
        let bits = i4(&x[4])?;
        let flag = |at: u32| (bits >> at) & 1 == 1;
        Ok(PathCall {
            operation: [Operation::Exists, Operation::Query, Operation::Value][(bits & 3).min(2) as usize],
            wrapping: [Wrapping::Never, Wrapping::IfSeveral, Wrapping::Always][((bits >> 2) & 3).min(2) as usize],
            omits_quotes: flag(4),
            raises_if_empty: flag(5),
            raises_errors: flag(6),
            reports_outcome: flag(7),
            has_constraints: flag(8),
            returning: types[2],
            typmod: i4(&x[3])?,
        })
    }

    /// The converted result; `None` if the path finds nothing. `names` are the column's and the variables'.
    fn result(self, cx: &EvalContext<'_>, x: &[Datum], names: &[&str]) -> super::Outcome<Option<Datum>> {
        if x[0].is_null() || x[1].is_null() {
            return checked(Datum::Null, self.returning).map(Some).map_err(failure);
        }
        let (document, path) = (jsonb(&x[0]).map_err(Fail::Hard)?, path(&x[1]).map_err(Fail::Hard)?);
        let passing = variables(&names[1..], &x[6..]);
        let mut run = Run::standard(document, path, &passing, cx).map_err(Fail::Hard)?;
        let io = Io::from(cx);
        let value = if self.operation == Operation::Exists {
            self.truth(run.any(&path.path)?, io)
        } else {
            let (found, outcome) = run.all(&path.path);
            outcome?;
            match self.operation {
                _ if found.is_empty() => return Ok(None),
                Operation::Query => self.fragment(found, names[0], io),
                _ => self.scalar(&found, names[0], io),
            }
        };
        value.and_then(|value| checked(value, self.returning)).map(Some).map_err(failure)
    }

    /// The result of `JSON_EXISTS`, or of an EXISTS column.
    fn truth(self, exists: bool, io: Io<'_>) -> Result<Datum> {
        match self.returning.base() {
            DataType::BOOL => Ok(Datum::Bool(exists)),
            DataType::INT4 => Ok(Datum::Int4(exists.into())),
            _ => populate::convert(&Jsonb::Bool(exists), self.returning, self.typmod, io),
        }
    }

    /// The result of `JSON_QUERY`.
    fn fragment(self, found: Vec<Value<'_>>, column: &str, io: Io<'_>) -> Result<Datum> {
        let mut items: Vec<Jsonb> = found.into_iter().map(Value::into_json).collect();
        let json = match (self.wrapping, items.len()) {
            (Wrapping::Never | Wrapping::IfSeveral, 1) => items.swap_remove(0),
            (Wrapping::Never, _) => {
                let message = format!("{} must return single item when no wrapper is requested", subject(column, "JSON_QUERY"));
                let hint = "Use the WITH WRAPPER clause to wrap SQL/JSON items into an array.";
                return Err(SqlError::new(SqlState::of("22034"), message).hint(hint));
            }
            _ => Jsonb::Array(items),
        };
        from_json(json, (self.returning, self.typmod), self.omits_quotes, io)
    }

    /// The result of `JSON_VALUE`.
    fn scalar(self, found: &[Value<'_>], column: &str, io: Io<'_>) -> Result<Datum> {
        let value = match found {
            [value] if !value.is_container() => value,
            _ => {
                let code = SqlState::of(if found.len() > 1 { "22034" } else { "2203F" });
                return Err(SqlError::new(code, format!("{} must return single scalar item", subject(column, "JSON_VALUE"))));
            }
        };
        let written = match value {
            Value::Json(json) if matches!(**json, Jsonb::Null) => return Ok(Datum::Null),
            _ if matches!(self.returning, DataType::JSON | DataType::JSONB) => value.clone().into_json().to_string(),
            _ if self.has_constraints => value.clone().into_json().as_text().unwrap_or_default(),
            Value::Moment(moment) => to_text(&moment.value, moment.ty, io),
            Value::Json(json) => match &**json {
                Jsonb::Bool(truth) => if *truth { "t" } else { "f" }.to_owned(),
                other => other.as_text().unwrap_or_default(),
            },
        };
        let (base, typmod) = self.returning.base_with(self.typmod);
        parse_text(base, typmod, &written, io)
    }
}

fn subject(column: &str, function: &str) -> String {
    if column.is_empty() { format!("JSON path expression in {function}") } else { format!("JSON path expression for column \"{column}\"") }
}

/// A `jsonb` as a value of a type, whose domain is not checked yet.
fn from_json(json: Jsonb, (ty, typmod): (DataType, i32), omits_quotes: bool, io: Io<'_>) -> Result<Datum> {
    let (base, typmod) = ty.base_with(typmod);
    match &json {
        Jsonb::String(string) if omits_quotes => parse_text(base, typmod, string, io),
        _ if base == DataType::JSONB => Ok(jb(json)),
        _ if omits_quotes => parse_text(base, typmod, &json.to_string(), io),
        _ => populate::convert(&json, base, typmod, io),
    }
}

fn checked(value: Datum, ty: DataType) -> Result<Datum> {
    if ty.is_domain() {
        own::check(ty, &value)?;
    }
    Ok(value)
}

fn evaluate(cx: &mut EvalContext<'_>, types: &[DataType], x: &[Datum]) -> Result<Datum> {
    let (call, names) = (PathCall::of(types, x)?, names_in(&x[5])?);
    let (value, outcome) = match call.result(cx, x, &names) {
        Ok(Some(value)) => (value, Outcome::Found),
        Ok(None) if call.raises_if_empty => {
            let of_column = if names[0].is_empty() { String::new() } else { format!(" of column \"{}\"", names[0]) };
            return Err(SqlError::new(SqlState::of("22035"), format!("no SQL/JSON item found for specified path{of_column}")));
        }
        Ok(None) => (Datum::Null, Outcome::Empty),
        Err(Fail::Soft(error)) if !call.raises_errors && is_data_error(&error) => (Datum::Null, Outcome::Failed),
        Err(Fail::Soft(error) | Fail::Hard(error)) => return Err(error),
    };
    if !call.reports_outcome {
        return Ok(value);
    }
    Ok(Datum::Record(Record::anonymous(vec![value, Datum::Int4(outcome as i32)], [call.returning, DataType::INT4], None)))
}

/// `(value, NULL of the result's type, modifier, omits quotes, clause)`: the value of `ON EMPTY` or `ON ERROR` as the result. It is a
/// `jsonb`, or has the result's base type already. `clause` is a `jsonb` string that names the clause in errors; NULL leaves them as they are.
pub static BEHAVIOR: FunctionDef = definition("JSON_BEHAVIOR", DataType::JSONB, Volatility::Immutable, FunctionBody::Typed(behavior));

fn behavior(cx: &mut EvalContext<'_>, types: &[DataType], x: &[Datum]) -> Result<Datum> {
    let value = match &x[0] {
        Datum::Jsonb(json) => from_json(Jsonb::clone(json), (types[1], i4(&x[2])?), boolean(&x[3])?, Io::from(&*cx)),
        other => Ok(other.clone()),
    };
    match (value.and_then(|value| checked(value, types[1])), &x[4]) {
        (Err(error), Datum::Jsonb(clause)) if is_data_error(&error) => {
            let message = format!("could not coerce {} to the RETURNING type", clause.as_text().unwrap_or_default());
            Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message).detail(error.message))
        }
        (outcome, _) => outcome,
    }
}

/// `(value)`: an argument of PASSING as a `jsonb`.
pub static VARIABLE: FunctionDef =
    FunctionDef { strict: true, ..definition("JSON_VARIABLE", DataType::JSONB, Volatility::Immutable, FunctionBody::Typed(variable)) };

fn variable(cx: &mut EvalContext<'_>, types: &[DataType], x: &[Datum]) -> Result<Datum> {
    match types[0] {
        DataType::TEXT | DataType::VARCHAR => Ok(jb(Jsonb::string(text(&x[0])?))),
        ty if ty.category() == 'S' => Err(invalid(format!("could not convert value of type {} to jsonpath", ty.name()))),
        ty => to_jsonb(Io::from(&*cx), ty, &x[0]).map(jb),
    }
}
