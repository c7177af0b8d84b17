//! Everyday strings: length, case, cutting, searching, padding, trimming. All positions count characters from one.

use std::sync::Arc;

use super::args::{Entry, bytes, err, i4, invalid, s, text, txt};
use crate::cancel::{self, Steps};
use crate::error::{Result, SqlError, SqlState};
use crate::types::Datum;
use crate::types::case::{lower, upper};
pub(super) use crate::types::limits::check_length;
use crate::types::limits::{VALUE_BYTES_MAX, reserve_string};

/// Bytes that are written between two looks at whether the statement may go on.
const PIECE_BYTES: usize = 1 << 20;

fn count(s: &str) -> i32 {
    i32::try_from(if s.is_ascii() { s.len() } else { s.chars().count() }).unwrap_or(i32::MAX)
}

fn bits(bytes: usize) -> Result<Datum> {
    i32::try_from(bytes * 8).map(Datum::Int4).map_err(|_| super::args::out_of_range("integer"))
}

/// Byte offset of the n-th character (from zero), or the end.
fn offset(s: &str, n: usize) -> usize {
    if s.is_ascii() { n.min(s.len()) } else { s.char_indices().nth(n).map_or(s.len(), |(i, _)| i) }
}

/// Zero-based half-open bounds of `substring(… from start for length)`.
fn bounds(start: i32, length: Option<i32>) -> Result<(usize, usize)> {
    let end = match length {
        None => i64::from(i32::MAX),
        Some(n) if n < 0 => {
            return Err(SqlError::new(SqlState::SUBSTRING_ERROR, "negative substring length not allowed"));
        }
        Some(n) => i64::from(start) + i64::from(n),
    };
    let from = i64::from(start).max(1) - 1;
    Ok((from as usize, (end - 1).max(from) as usize))
}

/// `substring` on characters.
pub(super) fn substring(s: &str, start: i32, length: Option<i32>) -> Result<Datum> {
    let (from, to) = bounds(start, length)?;
    let a = offset(s, from);
    let b = a + offset(&s[a..], to - from);
    Ok(txt(&s[a..b]))
}

fn byte_substring(b: &[u8], start: i32, length: Option<i32>) -> Result<Datum> {
    let (from, to) = bounds(start, length)?;
    Ok(Datum::Bytea(Arc::from(&b[from.min(b.len())..to.min(b.len())])))
}

/// First position of `needle`, 1-based, 0 if absent.
fn position(hay: &str, needle: &str) -> i32 {
    hay.find(needle).map_or(0, |i| count(&hay[..i]) + 1)
}

/// The first letter of each word upper, the rest lower; words are runs of alphanumerics.
fn initcap(s: &str) -> String {
    let mut out = String::with_capacity(s.len());
    let mut inside = false;
    for c in s.chars() {
        out.push(if inside { lower(c) } else { upper(c) });
        inside = c.is_alphanumeric();
    }
    out
}

fn pad(s: &str, width: i32, fill: &str, left: bool) -> Result<Datum> {
    let width = width.max(0) as usize;
    // PostgreSQL allows for four bytes a character.
    if width * 4 > VALUE_BYTES_MAX && !fill.is_empty() {
        check_length(width * 4)?;
    }
    let have = count(s) as usize;
    if have >= width {
        return Ok(txt(&s[..offset(s, width)]));
    }
    if fill.is_empty() {
        return Ok(txt(s));
    }
    let _claim = reserve_string(s.len() + (width - have) * fill.len() / count(fill) as usize)?;
    let padding = fill.chars().cycle().take(width - have);
    if left { gather(padding.chain(s.chars())) } else { gather(s.chars().chain(padding)) }
}

fn trim<'a>(s: &'a str, set: &str, left: bool, right: bool) -> Result<&'a str> {
    let drop = |c: char| {
        cancel::check_or_unwind();
        set.contains(c)
    };
    cancel::catch(|| {
        let s = if left { s.trim_start_matches(drop) } else { s };
        if right { s.trim_end_matches(drop) } else { s }
    })
}

fn trim_bytes<'a>(mut b: &'a [u8], set: &[u8], left: bool, right: bool) -> &'a [u8] {
    let mut is_trimmed = [false; 256];
    set.iter().for_each(|byte| is_trimmed[usize::from(*byte)] = true);
    while left
        && let [first, rest @ ..] = b
        && is_trimmed[usize::from(*first)]
    {
        b = rest;
    }
    while right
        && let [rest @ .., last] = b
        && is_trimmed[usize::from(*last)]
    {
        b = rest;
    }
    b
}

fn split_part(s: &str, sep: &str, n: i32) -> Result<Datum> {
    if n == 0 {
        return Err(invalid("field position must not be zero"));
    }
    if s.is_empty() {
        return Ok(txt(""));
    }
    if sep.is_empty() {
        return Ok(txt(if n == 1 || n == -1 { s } else { "" }));
    }
    let index = n.unsigned_abs() as usize - 1;
    // `rsplit` would cut overlapping separators differently: count from the front, as PostgreSQL does.
    let part = if n > 0 { s.split(sep).nth(index) } else { s.split(sep).count().checked_sub(index + 1).and_then(|i| s.split(sep).nth(i)) };
    Ok(txt(part.unwrap_or("")))
}

fn left(s: &str, n: i32) -> Datum {
    let keep = if n >= 0 { n as usize } else { (count(s) as usize).saturating_sub(n.unsigned_abs() as usize) };
    txt(&s[..offset(s, keep)])
}

fn right(s: &str, n: i32) -> Datum {
    let have = count(s) as usize;
    let skip = if n >= 0 { have.saturating_sub(n as usize) } else { n.unsigned_abs() as usize };
    txt(&s[offset(s, skip)..])
}

fn overlay(s: &str, new: &str, start: i32, length: i32) -> Result<Datum> {
    if start <= 0 {
        return Err(SqlError::new(SqlState::SUBSTRING_ERROR, "negative substring length not allowed"));
    }
    let after = start.checked_add(length).ok_or_else(|| super::args::out_of_range("integer"))?;
    let head = offset(s, start as usize - 1);
    let tail = offset(s, after.max(1) as usize - 1);
    Ok(txt(format!("{}{new}{}", &s[..head], &s[tail..])))
}

fn byte_overlay(b: &[u8], new: &[u8], start: i32, length: i32) -> Result<Datum> {
    if start <= 0 {
        return Err(SqlError::new(SqlState::SUBSTRING_ERROR, "negative substring length not allowed"));
    }
    let after = start.checked_add(length).ok_or_else(|| super::args::out_of_range("integer"))?;
    let head = (start as usize - 1).min(b.len());
    let tail = (after.max(1) as usize - 1).min(b.len());
    Ok(Datum::Bytea([&b[..head], new, &b[tail..]].concat().into()))
}

pub(super) fn translate(s: &str, from: &str, to: &str) -> Result<Datum> {
    let to: Vec<char> = to.chars().collect();
    let translated = |c: char| from.chars().position(|f| f == c).map_or(Some(c), |i| to.get(i).copied());
    cancel::catch(|| gather(cancel::checked(s.chars()).filter_map(translated)))?
}

fn repeat(s: &str, n: i32) -> Result<Datum> {
    let n = n.max(0) as usize;
    let length = s.len().saturating_mul(n);
    let _claim = reserve_string(length)?;
    // In pieces, between which the statement can be cancelled.
    let at_once = (PIECE_BYTES / s.len().max(1)).max(1);
    let (piece, mut out) = (s.repeat(at_once.min(n)), String::with_capacity(length));
    while out.len() < length {
        cancel::check()?;
        out.push_str(&piece[..piece.len().min(length - out.len())]);
    }
    Ok(txt(out))
}

/// Every `from` in `s` becomes `to`.
fn replace(s: &str, from: &str, to: &str) -> Result<Datum> {
    let (mut out, mut done) = (String::new(), 0);
    for (at, _) in s.match_indices(from) {
        cancel::check()?;
        out.push_str(&s[done..at]);
        out.push_str(to);
        check_length(out.len())?;
        done = at + from.len();
    }
    out.push_str(&s[done..]);
    check_length(out.len())?;
    Ok(txt(out))
}

/// A text of these characters.
fn gather(chars: impl Iterator<Item = char>) -> Result<Datum> {
    let (mut out, mut steps) = (String::with_capacity(chars.size_hint().0), Steps::default());
    for c in chars {
        steps.one()?;
        out.push(c);
    }
    Ok(txt(out))
}

/// `chr(n)`.
fn chr(n: i32) -> Result<Datum> {
    if n == 0 {
        return err(SqlState::PROGRAM_LIMIT_EXCEEDED, "null character not permitted");
    }
    if n < 0 {
        return Err(invalid("character number must be positive"));
    }
    match char::from_u32(n as u32) {
        Some(c) => Ok(txt(c.to_string())),
        None if n > 0x0010_ffff => err(SqlState::PROGRAM_LIMIT_EXCEEDED, format!("requested character too large for encoding: {n}")),
        None => err(SqlState::PROGRAM_LIMIT_EXCEEDED, format!("requested character not valid for encoding: {n}")),
    }
}

pub(super) const ENTRIES: &[Entry] = &[
    s("textcat", |_, x| {
        let (a, b) = (text(&x[0])?, text(&x[1])?);
        let _claim = reserve_string(a.len() + b.len())?;
        Ok(txt([a, b].concat()))
    }),
    s("byteacat", |_, x| {
        let (a, b) = (bytes(&x[0])?, bytes(&x[1])?);
        let _claim = reserve_string(a.len() + b.len())?;
        Ok(Datum::Bytea([a, b].concat().into()))
    }),
    s("textlen", |_, x| Ok(Datum::Int4(count(text(&x[0])?)))),
    s("bpcharlen", |_, x| Ok(Datum::Int4(count(text(&x[0])?.trim_end_matches(' '))))),
    s("byteaoctetlen", |_, x| Ok(Datum::Int4(bytes(&x[0])?.len() as i32))),
    s("textoctetlen", |_, x| Ok(Datum::Int4(text(&x[0])?.len() as i32))),
    s("bpcharoctetlen", |_, x| Ok(Datum::Int4(text(&x[0])?.len() as i32))),
    s("bit_length(text)", |_, x| bits(text(&x[0])?.len())),
    s("bit_length(bytea)", |_, x| bits(bytes(&x[0])?.len())),
    s("upper", |_, x| gather(text(&x[0])?.chars().map(upper))),
    s("lower", |_, x| gather(text(&x[0])?.chars().map(lower))),
    s("initcap", |_, x| Ok(txt(initcap(text(&x[0])?)))),
    s("text_substr", |_, x| substring(text(&x[0])?, i4(&x[1])?, Some(i4(&x[2])?))),
    s("text_substr_no_len", |_, x| substring(text(&x[0])?, i4(&x[1])?, None)),
    s("bytea_substr", |_, x| byte_substring(bytes(&x[0])?, i4(&x[1])?, Some(i4(&x[2])?))),
    s("bytea_substr_no_len", |_, x| byte_substring(bytes(&x[0])?, i4(&x[1])?, None)),
    s("textpos", |_, x| Ok(Datum::Int4(position(text(&x[0])?, text(&x[1])?)))),
    s("byteapos", |_, x| {
        let (hay, needle) = (bytes(&x[0])?, bytes(&x[1])?);
        let at = memchr::memmem::find(hay, needle);
        Ok(Datum::Int4(at.map_or(0, |i| i as i32 + 1)))
    }),
    s("lpad", |_, x| pad(text(&x[0])?, i4(&x[1])?, text(&x[2])?, true)),
    s("rpad", |_, x| pad(text(&x[0])?, i4(&x[1])?, text(&x[2])?, false)),
    s("lpad(text,int4)", |_, x| pad(text(&x[0])?, i4(&x[1])?, " ", true)),
    s("rpad(text,int4)", |_, x| pad(text(&x[0])?, i4(&x[1])?, " ", false)),
    s("btrim", |_, x| Ok(txt(trim(text(&x[0])?, text(&x[1])?, true, true)?))),
    s("btrim1", |_, x| Ok(txt(trim(text(&x[0])?, " ", true, true)?))),
    s("ltrim", |_, x| Ok(txt(trim(text(&x[0])?, text(&x[1])?, true, false)?))),
    s("ltrim1", |_, x| Ok(txt(trim(text(&x[0])?, " ", true, false)?))),
    s("rtrim", |_, x| Ok(txt(trim(text(&x[0])?, text(&x[1])?, false, true)?))),
    s("rtrim1", |_, x| Ok(txt(trim(text(&x[0])?, " ", false, true)?))),
    s("byteatrim", |_, x| Ok(Datum::Bytea(trim_bytes(bytes(&x[0])?, bytes(&x[1])?, true, true).into()))),
    s("bytealtrim", |_, x| Ok(Datum::Bytea(trim_bytes(bytes(&x[0])?, bytes(&x[1])?, true, false).into()))),
    s("byteartrim", |_, x| Ok(Datum::Bytea(trim_bytes(bytes(&x[0])?, bytes(&x[1])?, false, true).into()))),
    s("text_left", |_, x| Ok(left(text(&x[0])?, i4(&x[1])?))),
    s("text_right", |_, x| Ok(right(text(&x[0])?, i4(&x[1])?))),
    s("repeat", |_, x| repeat(text(&x[0])?, i4(&x[1])?)),
    s("replace_text", |_, x| {
        let (a, from, to) = (text(&x[0])?, text(&x[1])?, text(&x[2])?);
        Ok(if from.is_empty() { x[0].clone() } else { replace(a, from, to)? })
    }),
    s("text_reverse", |_, x| gather(text(&x[0])?.chars().rev())),
    s("split_part", |_, x| split_part(text(&x[0])?, text(&x[1])?, i4(&x[2])?)),
    s("ascii", |_, x| Ok(Datum::Int4(text(&x[0])?.chars().next().map_or(0, |c| c as i32)))),
    s("chr", |_, x| chr(i4(&x[0])?)),
    s("translate", |_, x| translate(text(&x[0])?, text(&x[1])?, text(&x[2])?)),
    s("text_starts_with", |_, x| Ok(Datum::Bool(text(&x[0])?.starts_with(text(&x[1])?)))),
    s("textoverlay", |_, x| overlay(text(&x[0])?, text(&x[1])?, i4(&x[2])?, i4(&x[3])?)),
    s("textoverlay_no_len", |_, x| overlay(text(&x[0])?, text(&x[1])?, i4(&x[2])?, count(text(&x[1])?))),
    s("byteaoverlay", |_, x| byte_overlay(bytes(&x[0])?, bytes(&x[1])?, i4(&x[2])?, i4(&x[3])?)),
    s("byteaoverlay_no_len", |_, x| byte_overlay(bytes(&x[0])?, bytes(&x[1])?, i4(&x[2])?, bytes(&x[1])?.len() as i32)),
    s("byteaGetByte", |_, x| {
        let (b, n) = (bytes(&x[0])?, i4(&x[1])?);
        match usize::try_from(n).ok().and_then(|i| b.get(i)) {
            Some(v) => Ok(Datum::Int4(i32::from(*v))),
            None => err(SqlState::ARRAY_SUBSCRIPT_ERROR, format!("index {n} out of valid range, 0..{}", b.len() as i64 - 1)),
        }
    }),
    s("byteaSetByte", |_, x| {
        let (b, n) = (bytes(&x[0])?, i4(&x[1])?);
        let mut out = b.to_vec();
        match usize::try_from(n).ok().and_then(|i| out.get_mut(i)) {
            Some(v) => *v = i4(&x[2])? as u8,
            None => return err(SqlState::ARRAY_SUBSCRIPT_ERROR, format!("index {n} out of valid range, 0..{}", b.len() as i64 - 1)),
        }
        Ok(Datum::Bytea(out.into()))
    }),
];
