//! The item methods that convert a value to another type: `.integer()`, `.decimal()`, `.string()`, `.timestamp()` and their like.

use super::moment::{Moment, needs_zone};
use super::{Fail, Outcome, Run, Value, soft};
use crate::error::{Result, SqlError};
use crate::functions::json::is_data_error;
use crate::types::casts::{CastContext, apply_typmod, cast_with, find_cast};
use crate::types::data_type::make_numeric_typmod;
use crate::types::other::jsonpath::{Method, Temporal};
use crate::types::text_io::{parse_bool, parse_integer};
use crate::types::{DataType, Datum, Io, Jsonb, NO_TYPMOD, Numeric, datetime as dt};

/// The text of a string or a number.
fn written(value: &Value<'_>, method: &str) -> Outcome<String> {
    match (value.as_text(), value.as_number()) {
        (Some(text), _) => Ok(text.to_owned()),
        (_, Some(number)) => Ok(number.to_string()),
        _ => soft("22036", format!("jsonpath item method .{method}() can only be applied to a string or numeric value")),
    }
}

/// The outcome of reading `text` as a value of the type `ty`.
fn read<T>(result: Result<T>, text: &str, method: &str, ty: &str) -> Outcome<T> {
    match result {
        Err(error) if is_data_error(&error) => {
            soft("22036", format!("argument \"{text}\" of jsonpath item method .{method}() is invalid for type {ty}"))
        }
        other => other.map_err(Fail::Hard),
    }
}

fn not_finite<T>(method: &str) -> Outcome<T> {
    soft("22036", format!("NaN or Infinity is not allowed for jsonpath item method .{method}()"))
}

pub(super) fn double(value: &Value<'_>) -> Outcome<Numeric> {
    let text = written(value, "double")?;
    let float = read(crate::types::float::parse_f64(&text), &text, "double", "double precision")?;
    if float.is_finite() { Ok(value.as_number().cloned().unwrap_or_else(|| Numeric::from_f64(float))) } else { not_finite("double") }
}

/// `.integer()` and `.bigint()`. A number is rounded; a string must be an integer.
pub(super) fn integer(value: &Value<'_>, method: Method) -> Outcome<Numeric> {
    let name = method.name();
    let text = written(value, name)?;
    let result = match (value.as_number(), method) {
        (Some(number), Method::Integer) => number.to_integer::<i32>(name).map(i64::from),
        (Some(number), _) => number.to_integer::<i64>(name),
        (None, Method::Integer) => parse_integer::<i32>(&text, name).map(i64::from),
        (None, _) => parse_integer::<i64>(&text, name),
    };
    read(result, &text, name, name).map(Numeric::from)
}

/// `.number()` and `.decimal()`.
pub(super) fn decimal(value: &Value<'_>, method: &str, arguments: &[Numeric]) -> Outcome<Numeric> {
    let text = written(value, method)?;
    let number = read(Numeric::parse(&text), &text, method, "numeric")?;
    if !number.is_finite() {
        return not_finite(method);
    }
    if arguments.is_empty() {
        return Ok(number);
    }
    let argument = |at: usize, what: &str| match arguments.get(at).map_or(Ok(0), |n| n.to_integer::<i32>("integer")) {
        Ok(n) => Ok(n),
        Err(_) => soft("22036", format!("{what} of jsonpath item method .decimal() is out of range for type integer")),
    };
    let (precision, scale) = (argument(0, "precision")?, argument(1, "scale")?);
    if !(1..=1000).contains(&precision) {
        return soft("22023", format!("NUMERIC precision {precision} must be between 1 and 1000"));
    }
    if !(-1000..=1000).contains(&scale) {
        return soft("22023", format!("NUMERIC scale {scale} must be between -1000 and 1000"));
    }
    read(number.apply_typmod(make_numeric_typmod(precision, scale)), &text, method, "numeric")
}

pub(super) fn boolean(value: &Value<'_>) -> Outcome<bool> {
    let json = if let Value::Json(json) = value { Some(&**json) } else { None };
    match json {
        Some(Jsonb::Bool(truth)) => Ok(*truth),
        Some(Jsonb::Number(number)) => {
            let text = number.to_string();
            read(parse_integer::<i32>(&text, "integer"), &text, "boolean", "boolean").map(|n| n != 0)
        }
        // Unlike the input of the type, the method allows no white space.
        Some(Jsonb::String(text)) => read(parse_bool(if text.trim() == &**text { text } else { "" }), text, "boolean", "boolean"),
        _ => soft("22036", "jsonpath item method .boolean() can only be applied to a boolean, string, or numeric value"),
    }
}

pub(super) fn string(value: &Value<'_>) -> Outcome<String> {
    match value {
        Value::Moment(moment) => Ok(moment.text()),
        Value::Json(json) => match json.is_scalar().then(|| json.as_text()).flatten() {
            Some(text) => Ok(text),
            None => soft("22036", "jsonpath item method .string() can only be applied to a boolean, string, numeric, or datetime value"),
        },
    }
}

impl Run<'_> {
    /// `.date()`, `.time()`, `.time_tz()`, `.timestamp()` and `.timestamp_tz()`.
    pub(super) fn temporal(&self, method: Temporal, precision: Option<&Numeric>, value: &Value<'_>) -> Outcome<Moment> {
        use DataType as T;
        let name = method.name();
        let Some(text) = value.as_text() else {
            return soft("22031", format!("jsonpath item method .{name}() can only be applied to a string"));
        };
        let Ok(precision) = precision.map(|digits| digits.to_integer::<i32>("integer")).transpose() else {
            return soft("22031", format!("time precision of jsonpath item method .{name}() is out of range for type integer"));
        };
        let (to, sources): (DataType, &[DataType]) = match method {
            Temporal::Date => (T::DATE, &[T::DATE, T::TIMESTAMP, T::TIMESTAMPTZ]),
            Temporal::Time => (T::TIME, &[T::TIME, T::TIMETZ, T::TIMESTAMP, T::TIMESTAMPTZ]),
            Temporal::TimeTz => (T::TIMETZ, &[T::TIME, T::TIMETZ, T::TIMESTAMPTZ]),
            Temporal::Timestamp => (T::TIMESTAMP, &[T::DATE, T::TIMESTAMP, T::TIMESTAMPTZ]),
            Temporal::TimestampTz => (T::TIMESTAMPTZ, &[T::DATE, T::TIMESTAMP, T::TIMESTAMPTZ]),
        };
        let Some(moment) = Moment::read_standard(text).filter(|moment| sources.contains(&moment.ty)) else {
            return soft("22031", format!("{name} format is not recognized: \"{text}\""));
        };
        let has_zone = |ty: DataType| matches!(ty, T::TIMETZ | T::TIMESTAMPTZ);
        if has_zone(moment.ty) != has_zone(to) && !self.zoned {
            return Err(Fail::Hard(needs_zone(moment.ty, to)));
        }
        self.converted(moment, to, precision).map_err(Fail::Hard)
    }

    fn converted(&self, moment: Moment, to: DataType, precision: Option<i32>) -> Result<Moment> {
        let Moment { mut value, ty, mut west } = moment;
        if ty != to {
            let cast = find_cast(ty, to, CastContext::Explicit).ok_or_else(|| SqlError::internal("no cast between dates and times"))?;
            value = cast_with(&cast, value, NO_TYPMOD, true, &Io::from(self.context))?;
            // A value that had no zone is shown in the session's.
            if let Datum::TimestampTz(utc) = &value {
                let local = dt::timestamptz_to_timestamp(*utc, &self.context.session.timezone)?;
                west = ((*utc - local) / dt::MICROS_PER_SECOND) as i32;
            }
        }
        if let Some(precision) = precision {
            value = apply_typmod(to, precision.min(6), value, true)?;
        }
        Ok(Moment { value, ty: to, west })
    }
}
