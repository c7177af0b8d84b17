//! `[1,5)`, `{[1,3),[7,9)}`

use super::{Bound, Multirange, Range};
use crate::error::{Result, SqlError, SqlState};
use crate::types::text_io::{Io, parse_with, write_with};
use crate::types::{DataType, NO_TYPMOD};

fn malformed(what: &str, text: &str, detail: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, format!("malformed {what} literal: \"{text}\"")).detail(detail)
}

fn is_space(b: u8) -> bool {
    matches!(b, b' ' | b'\t' | b'\n' | b'\r' | 0x0b | 0x0c)
}

fn skip(bytes: &[u8], mut at: usize) -> usize {
    while bytes.get(at).is_some_and(|b| is_space(*b)) {
        at += 1;
    }
    at
}

/// The text of an end, which is over at a comma, a parenthesis or a bracket outside of quotes; None when nothing is written there.
fn bound(text: &str, at: &mut usize) -> Result<Option<String>> {
    let bytes = text.as_bytes();
    let end = || malformed("range", text, "Unexpected end of input.");
    if matches!(bytes.get(*at), Some(b',' | b')' | b']')) {
        return Ok(None);
    }
    let (mut out, mut quoted) = (Vec::new(), false);
    loop {
        let byte = *bytes.get(*at).ok_or_else(end)?;
        if !quoted && matches!(byte, b',' | b')' | b']') {
            break;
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
    Ok(Some(String::from_utf8_lossy(&out).into_owned()))
}

/// Reads a range.
pub(crate) fn parse_range(ty: DataType, text: &str, io: &Io<'_>) -> Result<Range> {
    let subtype = ty.range_subtype().ok_or_else(|| SqlError::internal(format!("type {} is no range", ty.0)))?;
    let bytes = text.as_bytes();
    let wrong = |detail: &str| malformed("range", text, detail);
    let mut at = skip(bytes, 0);
    if bytes.get(at..at + 5).is_some_and(|word| word.eq_ignore_ascii_case(b"empty")) {
        return match skip(bytes, at + 5) == bytes.len() {
            true => Ok(Range::empty(ty)),
            false => Err(wrong("Junk after \"empty\" key word.")),
        };
    }
    let from = match bytes.get(at) {
        Some(b'[') => true,
        Some(b'(') => false,
        _ => return Err(wrong("Missing left parenthesis or bracket.")),
    };
    at += 1;
    let lower = bound(text, &mut at)?;
    if bytes.get(at) != Some(&b',') {
        return Err(wrong("Missing comma after lower bound."));
    }
    at += 1;
    let upper = bound(text, &mut at)?;
    let to = match bytes.get(at) {
        Some(b']') => true,
        Some(b')') => false,
        _ => return Err(wrong("Too many commas.")),
    };
    if skip(bytes, at + 1) != bytes.len() {
        return Err(wrong("Junk after right parenthesis or bracket."));
    }
    let read = |text: Option<String>| text.map(|t| parse_with(subtype, NO_TYPMOD, &t, io)).transpose();
    Range::new(ty, Bound::new(read(lower)?, from), Bound::new(read(upper)?, to))
}

/// Appends the text of a range.
pub(crate) fn range_text(range: &Range, io: &Io<'_>, out: &mut String) {
    let Some((lower, upper)) = &range.bounds else { return out.push_str("empty") };
    out.push(if lower.inclusive { '[' } else { '(' });
    write_bound(range.ty, lower, io, out);
    out.push(',');
    write_bound(range.ty, upper, io, out);
    out.push(if upper.inclusive { ']' } else { ')' });
}

fn write_bound(ty: DataType, bound: &Bound, io: &Io<'_>, out: &mut String) {
    let Some(value) = &bound.value else { return };
    let mut text = String::new();
    write_with(value, ty.range_subtype().unwrap_or_else(|| value.natural_type()), io, &mut text);
    let special = |b: u8| matches!(b, b'"' | b'\\' | b'(' | b')' | b'[' | b']' | b',') || is_space(b);
    if !text.is_empty() && !text.bytes().any(special) {
        return out.push_str(&text);
    }
    out.push('"');
    for c in text.chars() {
        if matches!(c, '"' | '\\') {
            out.push(c);
        }
        out.push(c);
    }
    out.push('"');
}

/// Reads a multirange.
pub(crate) fn parse_multirange(ty: DataType, text: &str, io: &Io<'_>) -> Result<Multirange> {
    let range = ty.range_of().ok_or_else(|| SqlError::internal(format!("type {} is no multirange", ty.0)))?;
    let bytes = text.as_bytes();
    let wrong = |detail: &str| malformed("multirange", text, detail);
    let mut at = skip(bytes, 0);
    if bytes.get(at) != Some(&b'{') {
        return Err(wrong("Missing left brace."));
    }
    at = skip(bytes, at + 1);
    let mut ranges = Vec::new();
    if bytes.get(at) == Some(&b'}') {
        at += 1;
    } else {
        loop {
            at = skip(bytes, at);
            let end = range_end(bytes, at).map_err(wrong)?;
            ranges.push(parse_range(range, &text[at..end], io)?);
            at = skip(bytes, end);
            match bytes.get(at) {
                Some(b',') => at += 1,
                Some(b'}') => break,
                None => return Err(wrong("Unexpected end of input.")),
                Some(_) => return Err(wrong("Expected comma or end of multirange.")),
            }
        }
        at += 1;
    }
    if skip(bytes, at) != bytes.len() {
        return Err(wrong("Junk after closing right brace."));
    }
    Multirange::new(ty, ranges)
}

/// Where the range that begins at `at` ends.
fn range_end(bytes: &[u8], at: usize) -> std::result::Result<usize, &'static str> {
    if bytes.get(at..at + 5).is_some_and(|word| word.eq_ignore_ascii_case(b"empty")) {
        return Ok(at + 5);
    }
    if !matches!(bytes.get(at), Some(b'[' | b'(')) {
        return Err(if at < bytes.len() { "Expected range start." } else { "Unexpected end of input." });
    }
    let (mut end, mut quoted) = (at + 1, false);
    while let Some(byte) = bytes.get(end) {
        end += 1;
        match byte {
            b'\\' => end += 1,
            b'"' => quoted = !quoted,
            b']' | b')' if !quoted => return Ok(end),
            _ => {}
        }
    }
    Err("Unexpected end of input.")
}

/// Appends the text of a multirange.
pub(crate) fn multirange_text(multirange: &Multirange, io: &Io<'_>, out: &mut String) {
    out.push('{');
    for (i, range) in multirange.ranges.iter().enumerate() {
        if i > 0 {
            out.push(',');
        }
        range_text(range, io, out);
    }
    out.push('}');
}
