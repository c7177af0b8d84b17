//! SQL values from JSON: `json_populate_record`, `json_to_record` and their families.
//!
//! An object becomes a row by the names of its fields, an array an array; everything else goes through the text form of the type that is wanted.

use std::borrow::Cow;
use std::sync::Arc;

use super::read;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::args::{Entry, i4, invalid, mismatch, record, text};
use crate::functions::strings::t;
use crate::functions::{EvalContext, FunctionBody, FunctionDef, Volatility};
use crate::types::json::raw;
use crate::types::own::{Attribute, attributes, check};
use crate::types::{Array, DataType, Datum, Io, Jsonb, NO_TYPMOD, Record, parse_text};

/// A part of what is read. `json` is text, and shows its parts as they were written.
#[derive(Clone, Copy)]
enum Value<'a> {
    Text(&'a str),
    Tree(&'a Jsonb),
}

impl<'a> Value<'a> {
    /// The value of an argument; `None` for NULL.
    fn of(argument: &'a Datum) -> Result<Option<Self>> {
        match argument {
            Datum::Null => Ok(None),
            Datum::Json(_) => read(argument).map(|text| Some(Value::Text(text))),
            Datum::Jsonb(value) => Ok(Some(Value::Tree(value))),
            other => Err(mismatch("json", other)),
        }
    }

    fn kind(self) -> &'static str {
        match self {
            Value::Text(text) => raw::type_name(text),
            Value::Tree(value) => value.type_name(),
        }
    }

    /// What is written in the text form of a type: a string without its quotes, anything else as it is.
    fn written(self) -> String {
        match self {
            Value::Text(text) => raw::as_text(text).unwrap_or_default(),
            Value::Tree(value) => value.as_text().map(|text| text.to_string()).unwrap_or_default(),
        }
    }

    /// The same as JSON: a string keeps its quotes.
    fn as_json(self) -> String {
        match self {
            Value::Text(text) => text.to_owned(),
            Value::Tree(value) => value.to_string(),
        }
    }

    fn members(self) -> Vec<(Cow<'a, str>, Value<'a>)> {
        match self {
            Value::Text(text) => raw::members(text).into_iter().flatten().map(|(name, value)| (name.into(), Value::Text(value))).collect(),
            Value::Tree(Jsonb::Object(members)) => {
                members.iter().map(|(name, value)| (Cow::Borrowed(&**name), Value::Tree(value))).collect()
            }
            Value::Tree(_) => vec![],
        }
    }

    fn elements(self) -> Vec<Value<'a>> {
        match self {
            Value::Text(text) => raw::elements(text).into_iter().flatten().map(Value::Text).collect(),
            Value::Tree(Jsonb::Array(elements)) => elements.iter().map(Value::Tree).collect(),
            Value::Tree(_) => vec![],
        }
    }
}

#[cold]
fn no_object(value: Value<'_>) -> SqlError {
    invalid(format!("cannot call populate_composite on {}", if value.kind() == "array" { "an array" } else { "a scalar" }))
}

/// The value of a field of type `ty`; `key` is its name, for messages.
fn field(ty: DataType, typmod: i32, value: Value<'_>, key: &str, io: Io<'_>) -> Result<Datum> {
    let base = ty.base();
    match (value.kind(), base) {
        ("null", _) => Ok(Datum::Null),
        (_, DataType::JSON | DataType::JSONB) => parse_text(ty, typmod, &value.as_json(), io),
        ("string", _) => parse_text(ty, typmod, &value.written(), io),
        ("object", _) if attributes(base).is_some() => row(base, None, value, io),
        _ if attributes(base).is_some() => Err(no_object(value)),
        _ => match base.element() {
            Some(element) if !matches!(base, DataType::INT2VECTOR | DataType::OIDVECTOR) => array(element, typmod, value, key, io),
            _ => parse_text(ty, typmod, &value.written(), io),
        },
    }
}

/// A `jsonb` value as the result of `JSON_QUERY`. A string keeps its quotes. A domain is not checked.
pub(super) fn convert(value: &Jsonb, ty: DataType, typmod: i32, io: Io<'_>) -> Result<Datum> {
    let ((base, typmod), value) = (ty.base_with(typmod), Value::Tree(value));
    match (value.kind(), base.element().filter(|_| !base.is_vector())) {
        ("array", Some(element)) => array(element, typmod, value, "", io),
        (_, Some(_)) => Err(SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, "expected JSON array")),
        ("object", _) if base.is_composite() => row(base, None, value, io),
        _ if base.is_composite() => Err(no_object(value)),
        _ => parse_text(base, typmod, &value.as_json(), io),
    }
}

/// An array with as many dimensions as the JSON arrays are deep.
fn array(element: DataType, typmod: i32, value: Value<'_>, key: &str, io: Io<'_>) -> Result<Datum> {
    let malformed = || {
        SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, "malformed JSON array")
            .detail("Multidimensional arrays must have sub-arrays with matching dimensions.")
    };
    if value.kind() != "array" {
        let e = SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, "expected JSON array");
        return Err(e.hint(format!("See the value of key \"{key}\".")));
    }
    let mut level = value.elements();
    if level.is_empty() {
        return Ok(Datum::Array(Arc::new(Array::empty(element))));
    }
    let mut dims = vec![(level.len() as i32, 1)];
    while level.first().is_some_and(|first| first.kind() == "array") {
        let (mut next, mut length) = (Vec::new(), None);
        for item in level {
            let items = item.elements();
            if item.kind() != "array" {
                return Err(SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, "expected JSON array"));
            }
            if *length.get_or_insert(items.len()) != items.len() {
                return Err(malformed());
            }
            next.extend(items);
        }
        dims.push((length.unwrap_or_default() as i32, 1));
        level = next;
    }
    if level.is_empty() {
        return Ok(Datum::Array(Arc::new(Array::empty(element))));
    }
    let checked = |item| {
        let value = field(element, typmod, item, key, io)?;
        if element.is_domain() { check(element, &value).map(|()| value) } else { Ok(value) }
    };
    let elements = level.into_iter().map(checked).collect::<Result<_>>()?;
    let element = element.base();
    Ok(Datum::Array(Arc::new(Array { element, dims, elements })))
}

/// A row of a composite type; what the object does not have stays as in `from`.
fn row(ty: DataType, from: Option<&[Datum]>, value: Value<'_>, io: Io<'_>) -> Result<Datum> {
    let Some(attributes) = attributes(ty) else {
        let e = SqlError::new(SqlState::DATATYPE_MISMATCH, "could not determine row type for result of json_populate_record");
        return Err(e.hint("Provide a non-null record argument, or call the function in the FROM clause using a column definition list."));
    };
    Ok(Datum::Record(Record::composite(fields(&attributes, from, value, io)?, &attributes)))
}

fn fields(attributes: &[Option<Attribute>], from: Option<&[Datum]>, value: Value<'_>, io: Io<'_>) -> Result<Vec<Datum>> {
    let members = value.members();
    let fields = attributes.iter().enumerate().map(|(i, attribute)| {
        let Some(a) = attribute else { return Ok(Datum::Null) };
        // The last member of a name counts.
        let given = members.iter().rev().find(|(name, _)| *name == *a.name).map(|(_, value)| *value);
        let new = match (given, from.and_then(|f| f.get(i)).cloned().unwrap_or(Datum::Null)) {
            (None, old) => old,
            // Within a row, too, what the object does not have stays.
            (Some(v), Datum::Record(old)) if v.kind() == "object" => row(a.ty.base(), Some(&old), v, io)?,
            (Some(v), _) => field(a.ty, a.typmod, v, &a.name, io)?,
        };
        if a.ty.is_domain() {
            check(a.ty, &new)?;
        }
        Ok(new)
    });
    fields.collect()
}

/// The objects of the array that `function` makes a set of rows of.
fn objects<'a>(function: &str, array: Value<'a>) -> Result<Vec<Value<'a>>> {
    let what = match (array, array.kind()) {
        (_, "array") => {
            let elements = array.elements();
            if elements.iter().any(|element| element.kind() != "object") {
                return Err(invalid(format!("argument of {function} must be an array of objects")));
            }
            return Ok(elements);
        }
        (Value::Tree(_), _) => "a non-array",
        (Value::Text(_), "object") => "an object",
        (Value::Text(_), _) => "a scalar",
    };
    Err(invalid(format!("cannot call {function} on {what}")))
}

/// `(function name, columns, base row, json)`: the rows of `json_to_record`, `json_to_recordset` and the other functions that have a column
/// definition list. `columns` is a record of the columns' names and types whose values are their modifiers. It has no name in SQL.
pub static JSON_RECORDS: FunctionDef = FunctionDef {
    oid: 0,
    name: "json_to_recordset",
    args: &[],
    variadic: true,
    optional: 0,
    returns: DataType::RECORD,
    strict: false,
    volatility: Volatility::Stable,
    body: FunctionBody::Set { rows: defined_rows, columns: &[] },
};

fn defined_rows(ctx: &mut EvalContext<'_>, x: &[Datum], emit: &mut dyn FnMut(Vec<Datum>) -> Result<()>) -> Result<()> {
    let (function, columns, io) = (text(&x[0])?, record(&x[1])?, Io::from(&*ctx));
    let base = if let Datum::Record(base) = &x[2] { Some(base) } else { None };
    // The keys are the base row's names, if there is one.
    let name = |at: usize| base.unwrap_or(columns).name_at(at);
    let attribute = |at: usize| Ok(Some(Attribute { name: name(at), ty: columns.type_at(at), typmod: i4(&columns[at])? }));
    let attributes = (0..columns.len()).map(attribute).collect::<Result<Vec<_>>>()?;
    if base.is_some_and(|base| base.len() != columns.len() || (0..base.len()).any(|at| base.type_at(at) != columns.type_at(at))) {
        return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, "function return row and query-specified return row do not match"));
    }
    let base = base.map(|base| &base[..]);
    match (Value::of(&x[3])?, function.ends_with("set")) {
        (None, true) => Ok(()),
        (None, false) => emit(base.map_or_else(|| vec![Datum::Null; columns.len()], <[Datum]>::to_vec)),
        (Some(array), true) => objects(function, array)?.into_iter().try_for_each(|object| emit(fields(&attributes, base, object, io)?)),
        (Some(object), false) if object.kind() == "object" => emit(fields(&attributes, base, object, io)?),
        (Some(other), false) => Err(no_object(other)),
    }
}

fn populate(ctx: &EvalContext<'_>, types: &[DataType], x: &[Datum]) -> Result<Datum> {
    let Some(value) = Value::of(&x[1])? else { return Ok(x[0].clone()) };
    let from = match &x[0] {
        Datum::Record(fields) => Some(&fields[..]),
        _ => None,
    };
    if value.kind() != "object" {
        return Err(no_object(value));
    }
    if let (Datum::Record(base), DataType::RECORD) = (&x[0], types[0]) {
        let attribute = |at: usize| Some(Attribute { name: base.name_at(at), ty: base.type_at(at), typmod: base.modifier_at(at) });
        let attributes: Vec<_> = (0..base.len()).map(attribute).collect();
        let values = fields(&attributes, from, value, Io::from(ctx))?;
        return Ok(Datum::Record(Record::anonymous(values, attributes.iter().flatten().map(|a| a.ty), base.names().cloned())));
    }
    let made = row(types[0].base(), from, value, Io::from(ctx))?;
    if types[0].is_domain() {
        check(types[0], &made)?;
    }
    Ok(made)
}

/// A field of an object as a value of the type of the first argument: columns of `json_to_record` that are arrays and rows.
fn field_as(ctx: &EvalContext<'_>, types: &[DataType], x: &[Datum]) -> Result<Datum> {
    let Some(object) = Value::of(&x[1])? else { return Ok(Datum::Null) };
    let name = text(&x[2])?;
    let given = object.members().into_iter().rev().find(|(member, _)| *member == *name);
    given.map_or(Ok(Datum::Null), |(_, value)| field(types[0], NO_TYPMOD, value, name, Io::from(ctx)))
}

pub(in crate::functions) const ENTRIES: &[Entry] = &[
    t("json_populate_record", |c, ty, x| populate(c, ty, x)),
    t("jsonb_populate_record", |c, ty, x| populate(c, ty, x)),
    t("jsonb_populate_record_valid", |c, ty, x| match populate(c, ty, x) {
        Err(error) if super::is_data_error(&error) && error.code != SqlState::DATATYPE_MISMATCH => Ok(Datum::Bool(false)),
        outcome => outcome.map(|_| Datum::Bool(true)),
    }),
    t("json_field_as", |c, ty, x| field_as(c, ty, x)),
    t("jsonb_field_as", |c, ty, x| field_as(c, ty, x)),
];
