//! Rows as values: text and binary forms of `record`, of composite types and of the row types of tables.
//!
//! The fields of a composite value stand at the numbers of their attributes: a dropped attribute keeps its place, which is NULL, and one that is younger than a stored value is
//! behind its end. An anonymous `record` carries the names and types of its fields.

use std::sync::Arc;

use super::binary_io::{Cursor, parse_binary, short, write_sized};
use super::own::{Attribute, attributes, check};
use super::text_io::{Io, parse_with, write_with};
use super::{DataType, Datum, Record};
use crate::error::{Result, SqlError, SqlState};

/// The fields of a row with their names and types. Dropped attributes are left out.
pub fn record_fields(ty: DataType, row: &Record) -> Vec<(Arc<str>, DataType, &Datum)> {
    match attributes(ty) {
        Some(attributes) => with_attributes(&attributes, row),
        None => row.iter().enumerate().map(|(at, value)| (row.name_at(at), row.type_at(at), value)).collect(),
    }
}

/// The same for bare values: without a composite type, the names are `f1`, `f2`, ….
pub fn named_fields(ty: DataType, values: &[Datum]) -> Vec<(Arc<str>, DataType, &Datum)> {
    let Some(attributes) = attributes(ty) else {
        return values.iter().enumerate().map(|(at, value)| (format!("f{}", at + 1).into(), value.natural_type(), value)).collect();
    };
    with_attributes(&attributes, values)
}

fn with_attributes<'a>(attributes: &[Option<Attribute>], values: &'a [Datum]) -> Vec<(Arc<str>, DataType, &'a Datum)> {
    let mut fields = Vec::with_capacity(attributes.len());
    let live = attributes.iter().enumerate().filter_map(|(at, attribute)| Some((attribute.as_ref()?, at)));
    fields.extend(live.map(|(attribute, at)| (attribute.name.clone(), attribute.ty, values.get(at).unwrap_or(&Datum::Null))));
    fields
}

/// The fields that are there, with their types.
fn fields<'a>(attributes: Option<&[Option<Attribute>]>, row: &'a Record) -> Vec<(DataType, &'a Datum)> {
    match attributes {
        None => row.iter().enumerate().map(|(at, value)| (row.type_at(at), value)).collect(),
        Some(attributes) => attributes.iter().enumerate().filter_map(|(at, a)| Some((a.as_ref()?.ty, row.value_at(at)))).collect(),
    }
}

/// Appends `(1,"a b",)`.
pub(super) fn write(ty: DataType, values: &Record, io: &Io<'_>, out: &mut String) {
    let attributes = attributes(ty);
    out.push('(');
    for (i, (ty, value)) in fields(attributes.as_deref(), values).into_iter().enumerate() {
        if i > 0 {
            out.push(',');
        }
        if value.is_null() {
            continue;
        }
        let mut text = String::new();
        write_with(value, ty, io, &mut text);
        let special = |b: u8| matches!(b, b'"' | b'\\' | b'(' | b')' | b',' | 0x0b) || b.is_ascii_whitespace();
        let quote = text.is_empty() || text.bytes().any(special);
        if quote {
            out.push('"');
        }
        push_escaped(&text, out);
        if quote {
            out.push('"');
        }
    }
    out.push(')');
}

/// Appends `text` with its quotes and backslashes doubled.
fn push_escaped(mut text: &str, out: &mut String) {
    while let Some(start) = text.bytes().position(|byte| matches!(byte, b'"' | b'\\')) {
        let end = start + repeated_prefix(&text.as_bytes()[start..]);
        out.push_str(&text[..end]);
        out.push_str(&text[start..end]);
        text = &text[end..];
    }
    out.push_str(text);
}

/// The length of a prefix that repeats the first byte: at least half of the longest one. The text of deeply nested rows consists of runs of
/// millions of quotes, which this compares in blocks.
pub(super) fn repeated_prefix(bytes: &[u8]) -> usize {
    let mut length = 1;
    while bytes.get(length..2 * length).is_some_and(|next| *next == bytes[..length]) {
        length *= 2;
    }
    length
}

fn malformed(text: &str, detail: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, format!("malformed record literal: \"{text}\"")).detail(detail)
}

/// A row's text says nothing of its fields' types.
pub(super) fn anonymous() -> SqlError {
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "input of anonymous composite types is not implemented")
}

fn known(ty: DataType) -> Result<Arc<[Option<Attribute>]>> {
    attributes(ty).ok_or_else(anonymous)
}

/// NULL, if the attribute takes it.
fn null(ty: DataType) -> Result<Datum> {
    if ty.is_domain() {
        check(ty, &Datum::Null)?;
    }
    Ok(Datum::Null)
}

/// The text of a field; None for NULL.
fn field(text: &str, at: &mut usize) -> Result<Option<String>> {
    let bytes = text.as_bytes();
    let end = || malformed(text, "Unexpected end of input.");
    if matches!(bytes.get(*at), Some(b',' | b')')) {
        return Ok(None);
    }
    let (mut out, mut quoted) = (Vec::new(), false);
    loop {
        let byte = *bytes.get(*at).ok_or_else(end)?;
        if !quoted && matches!(byte, b',' | b')') {
            return Ok(Some(String::from_utf8_lossy(&out).into_owned()));
        }
        *at += 1;
        match byte {
            b'\\' => {
                out.push(*bytes.get(*at).ok_or_else(end)?);
                *at += 1;
            }
            b'"' if !quoted => quoted = true,
            // Two of them within quotes are one that belongs to the text.
            b'"' if bytes.get(*at) == Some(&b'"') => {
                out.push(b'"');
                *at += 1;
            }
            b'"' => quoted = false,
            _ => out.push(byte),
        }
    }
}

/// Reads the text form of a value of a composite type.
pub(super) fn parse(ty: DataType, text: &str, io: &Io<'_>) -> Result<Datum> {
    let attributes = known(ty)?;
    let bytes = text.as_bytes();
    let space = |at: usize| bytes.get(at).is_some_and(|b| b.is_ascii_whitespace() || *b == 0x0b);
    let skip = |mut at: usize| {
        while space(at) {
            at += 1;
        }
        at
    };
    let mut at = skip(0);
    if bytes.get(at) != Some(&b'(') {
        return Err(malformed(text, "Missing left parenthesis."));
    }
    at += 1;
    let mut values = Vec::with_capacity(attributes.len());
    let mut first = true;
    for attribute in attributes.iter() {
        let Some(Attribute { ty, typmod, .. }) = attribute else {
            values.push(Datum::Null);
            continue;
        };
        if !first {
            match bytes.get(at) {
                Some(b',') => at += 1,
                _ => return Err(malformed(text, "Too few columns.")),
            }
        }
        first = false;
        values.push(match field(text, &mut at)? {
            Some(text) => parse_with(*ty, *typmod, &text, io)?,
            None => null(*ty)?,
        });
    }
    if bytes.get(at) != Some(&b')') {
        return Err(malformed(text, "Too many columns."));
    }
    if skip(at + 1) != bytes.len() {
        return Err(malformed(text, "Junk after right parenthesis."));
    }
    Ok(Datum::Record(Record::composite(values, &attributes)))
}

/// Appends the number of fields, and each with its type and length.
pub(super) fn write_binary(ty: DataType, values: &Record, out: &mut Vec<u8>) {
    let attributes = attributes(ty);
    let fields = fields(attributes.as_deref(), values);
    out.extend_from_slice(&(fields.len() as i32).to_be_bytes());
    for (ty, value) in fields {
        out.extend_from_slice(&ty.0.to_be_bytes());
        write_sized(value, ty, out);
    }
}

/// Reads the binary form of a value of a composite type.
pub(super) fn read_binary(ty: DataType, c: &mut Cursor<'_>) -> Result<Datum> {
    let attributes = known(ty)?;
    let mismatch = |message: String| SqlError::new(SqlState::DATATYPE_MISMATCH, message);
    let (sent, expected) = (c.i32()?, attributes.iter().flatten().count());
    if usize::try_from(sent) != Ok(expected) {
        return Err(mismatch(format!("wrong number of columns: {sent}, expected {expected}")));
    }
    let (mut values, mut column) = (Vec::with_capacity(attributes.len()), 0);
    for attribute in attributes.iter() {
        let Some(Attribute { ty, typmod, .. }) = attribute else {
            values.push(Datum::Null);
            continue;
        };
        column += 1;
        let sent = DataType(c.u32()?);
        if sent != *ty {
            return Err(mismatch(format!(
                "binary data has type {} ({}) instead of expected {} ({}) in record column {column}",
                sent.0,
                sent.name(),
                ty.0,
                ty.name()
            )));
        }
        let length = c.i32()?;
        values.push(match usize::try_from(length) {
            Ok(n) => parse_binary(*ty, *typmod, c.take(n)?)?,
            Err(_) if length == -1 => null(*ty)?,
            Err(_) => return Err(short()),
        });
    }
    Ok(Datum::Record(Record::composite(values, &attributes)))
}
