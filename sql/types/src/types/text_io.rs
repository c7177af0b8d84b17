//! Text input and output of every type: `typinput` and `typoutput`.
//!
//! What they depend on beside the value is an [`Io`]: session settings, the clock (`'now'::timestamp`) and the catalog (`regclass`).
//! A `&SessionView` converts to an `Io` without the last two, a `&EvalContext` to one with all.

use std::sync::Arc;

use super::casts::apply_typmod;
use super::digits::push_integer;
use super::other::language;
use super::own::{self, OwnKind};
use super::release::Release;
use super::{DataType, Datum, Jsonb, Numeric, array, bytes, datetime, enums, float, interval, json, limits, other, range, record};
use crate::error::{Result, SqlError, SqlState};
use crate::keywords::quote_identifier;
use crate::privileges::acl::AclItem;
use crate::types::context::{CatalogLookup, EvalContext, SessionView};

/// What text input and output depend on.
#[derive(Clone, Copy)]
pub struct Io<'a> {
    /// `TimeZone`, `DateStyle`, `IntervalStyle`, ….
    pub session: &'a SessionView,
    /// Start of the transaction, microseconds since 2000-01-01 UTC; None where no clock is at hand.
    pub now: Option<i64>,
    /// Names of catalog objects; without them the `reg…` types read and print numbers only.
    pub catalog: Option<&'a dyn CatalogLookup>,
}

impl<'a> From<&'a SessionView> for Io<'a> {
    fn from(session: &'a SessionView) -> Self {
        Io { session, now: None, catalog: None }
    }
}

impl<'b> From<&'b EvalContext<'_>> for Io<'b> {
    fn from(cx: &'b EvalContext<'_>) -> Self {
        Io { session: cx.session, now: Some(cx.transaction_micros), catalog: Some(cx.catalog) }
    }
}

impl<'b> From<&'b mut EvalContext<'_>> for Io<'b> {
    fn from(cx: &'b mut EvalContext<'_>) -> Self {
        Io::from(&*cx)
    }
}

/// `22P02 invalid input syntax for type …`
pub(super) fn bad_syntax(ty: &str, text: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, format!("invalid input syntax for type {ty}: \"{text}\""))
}

fn trim(text: &str) -> &str {
    text.trim_matches(|c: char| c.is_ascii_whitespace() || c == '\x0b')
}

/// Reads an integer of SQL type `ty`, as PostgreSQL's `pg_strtoint` does.
pub fn parse_integer<T: TryFrom<i64>>(text: &str, ty: &str) -> Result<T> {
    if let Some(n) = text.parse::<i64>().ok().and_then(|n| T::try_from(n).ok()) {
        return Ok(n);
    }
    let trimmed = trim(text);
    let digits = trimmed.strip_prefix(['+', '-']).unwrap_or(trimmed);
    if digits.is_empty() || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return Err(bad_syntax(ty, text));
    }
    trimmed
        .parse::<i64>()
        .ok()
        .and_then(|n| T::try_from(n).ok())
        .ok_or_else(|| SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, format!("value \"{text}\" is out of range for type {ty}")))
}

/// Reads a number with `parse`, which knows plain decimal digits. At release 18 it can also be in the newer syntax.
#[inline]
fn parse_number<T>(text: &str, io: &Io<'_>, parse: impl Fn(&str) -> Result<T>) -> Result<T> {
    parse(text).or_else(|error| {
        let is_newer = error.code == SqlState::INVALID_TEXT_REPRESENTATION && io.session.release() >= Release::Pg18;
        let decimal = if is_newer { super::number_syntax::to_decimal(trim(text))? } else { None };
        let Some(decimal) = decimal else { return Err(error) };
        parse(&decimal).map_err(|mut error| {
            error.message = error.message.replacen(&format!("\"{decimal}\""), &format!("\"{text}\""), 1);
            error
        })
    })
}

/// Reads a `bool`: any unambiguous prefix of true, false, yes, no, on, off, or 1, 0.
pub fn parse_bool(text: &str) -> Result<bool> {
    let word = trim(text).to_ascii_lowercase();
    let prefix_of = |full: &str, least: usize| word.len() >= least && full.starts_with(&word);
    if prefix_of("true", 1) || prefix_of("yes", 1) || word == "on" || word == "1" {
        Ok(true)
    } else if prefix_of("false", 1) || prefix_of("no", 1) || prefix_of("off", 2) || word == "0" {
        Ok(false)
    } else {
        Err(bad_syntax("boolean", text))
    }
}

fn parse_oid(text: &str, ty: &str) -> Result<u32> {
    let n: i64 = parse_integer(text, ty)?;
    if let Ok(oid) = u32::try_from(n) {
        return Ok(oid);
    }
    // As strtoul: a negative number that fits 32 bits wraps.
    i32::try_from(n)
        .map(|n| n as u32)
        .map_err(|_| SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, format!("value \"{text}\" is out of range for type {ty}")))
}

/// A number as C's `strtoul` reads it without a base, which takes anything: octal after `0`, hexadecimal after `0x`, as far as there are digits. Below zero it wraps.
pub(crate) fn c_unsigned(text: &str) -> u64 {
    let text = text.trim_start();
    let (negative, digits) = match text.strip_prefix('-') {
        Some(digits) => (true, digits),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    let hexadecimal = digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X"));
    let (radix, digits) = match hexadecimal.filter(|rest| rest.starts_with(|c: char| c.is_ascii_hexdigit())) {
        Some(rest) => (16, rest),
        None if digits.starts_with('0') => (8, digits),
        None => (10, digits),
    };
    let mut digits = digits.chars().map_while(|c| c.to_digit(radix)).map(u64::from);
    let value = digits.try_fold(0_u64, |value, digit| value.checked_mul(radix.into())?.checked_add(digit));
    match value {
        Some(value) if negative => value.wrapping_neg(),
        Some(value) => value,
        None => u64::MAX,
    }
}

/// A value of `xid`, `xid8` or `cid`. Release 15 takes whatever `strtoul` makes of the text, and 18 checks it.
pub(super) fn parse_counter(ty: DataType, text: &str) -> Result<u64> {
    let value = c_unsigned(text);
    if !super::release::Release::is_18() {
        return Ok(value);
    }
    let (name, number) = (ty.typname(), trim(text));
    let digits = number.strip_prefix(['-', '+']).unwrap_or(number);
    let (radix, digits) = match digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X")) {
        Some(rest) => (16, rest),
        None => (if digits.starts_with('0') { 8 } else { 10 }, digits),
    };
    if digits.is_empty() || !digits.chars().all(|c| c.is_digit(radix)) {
        return Err(SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, format!("invalid input syntax for type {name}: \"{text}\"")));
    }
    let fits = ty == DataType::XID8 || u32::try_from(value).is_ok() || i32::try_from(value as i64).is_ok();
    if !fits || u64::from_str_radix(digits, radix).is_err() {
        return Err(SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, format!("value \"{text}\" is out of range for type {name}")));
    }
    Ok(value)
}

/// A `name`: cut to 63 bytes at a character boundary.
pub(crate) fn truncate_name(text: &str) -> &str {
    if text.len() < 64 {
        return text;
    }
    let mut end = 63;
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    &text[..end]
}

/// Reads a value of type `ty` and applies its modifier as an input function does.
pub fn parse_text<'a>(ty: DataType, typmod: i32, text: &str, io: impl Into<Io<'a>>) -> Result<Datum> {
    parse_with(ty, typmod, text, &io.into())
}

pub(super) fn parse_with(ty: DataType, typmod: i32, text: &str, io: &Io<'_>) -> Result<Datum> {
    let value = match ty {
        DataType::INT4 => Datum::Int4(parse_number(text, io, |text| parse_integer(text, "integer"))?),
        DataType::INT8 => Datum::Int8(parse_number(text, io, |text| parse_integer(text, "bigint"))?),
        DataType::INT2 => Datum::Int2(parse_number(text, io, |text| parse_integer(text, "smallint"))?),
        DataType::TEXT
        | DataType::VARCHAR
        | DataType::BPCHAR
        | DataType::UNKNOWN
        | DataType::CSTRING
        | DataType::REFCURSOR
        | DataType::PG_NODE_TREE => Datum::text(text),
        DataType::ACLITEM => parse_acl_item(text, io)?,
        DataType::NAME => Datum::text(truncate_name(text)),
        DataType::BOOL => Datum::Bool(parse_bool(text)?),
        DataType::FLOAT8 => Datum::Float8(float::parse_f64(text)?),
        DataType::FLOAT4 => Datum::Float4(float::parse_f32(text)?),
        DataType::NUMERIC => Datum::Numeric(Arc::new(parse_number(text, io, Numeric::parse)?)),
        DataType::CHAR_INTERNAL => Datum::Char(single_byte(text)),
        DataType::BYTEA => Datum::Bytea(bytes::parse_bytea(text)?.into()),
        DataType::DATE => Datum::Date(datetime::parse_date(text, io)?),
        DataType::TIME => Datum::Time(datetime::parse_time(text, io)?),
        DataType::TIMETZ => {
            let (micros, zone) = datetime::parse_timetz(text, io)?;
            Datum::TimeTz(micros, zone)
        }
        DataType::TIMESTAMP => Datum::Timestamp(datetime::parse_timestamp(text, io)?),
        DataType::TIMESTAMPTZ => Datum::TimestampTz(datetime::parse_timestamptz(text, io)?),
        DataType::INTERVAL => return Ok(Datum::Interval(interval::parse_interval(text, typmod, io.session)?)),
        DataType::UUID => Datum::Uuid(Arc::new(bytes::parse_uuid(text)?)),
        DataType::JSON => {
            json::validate(text)?;
            Datum::Json(Arc::from(text))
        }
        DataType::JSONB => Datum::Jsonb(Arc::new(json::parse(text)?)),
        DataType::OID => Datum::Oid(parse_oid(text, "oid")?),
        DataType::XID | DataType::CID => Datum::Oid(parse_counter(ty, text)? as u32),
        DataType::VOID => Datum::Void,
        DataType::INT2VECTOR | DataType::OIDVECTOR => array::parse_vector(ty, text)?,
        DataType::RECORD => return Err(record::anonymous()),
        _ if ty.is_reg() => Datum::Oid(parse_reg(ty, text, io)?),
        _ => match ty.element() {
            Some(element) => return Ok(Datum::Array(Arc::new(array::parse_array(element, typmod, text, io)?))),
            None => parse_further(ty, typmod, text, io)?,
        },
    };
    if typmod < 0 { Ok(value) } else { apply_typmod(ty, typmod, value, false) }
}

/// Values of types that users make, of ranges, and of the built-in types in `other`.
fn parse_further(ty: DataType, typmod: i32, text: &str, io: &Io<'_>) -> Result<Datum> {
    match ty.own_kind() {
        Some(OwnKind::Enum) => enums::parse(ty, text),
        Some(OwnKind::Domain) => {
            // A length is the domain's own affair.
            let (base, typmod) = ty.base_with(typmod);
            let value = parse_with(base, typmod, text, io)?;
            own::check(ty, &value)?;
            Ok(value)
        }
        Some(OwnKind::Composite | OwnKind::Row(_)) => record::parse(ty, text, io),
        _ if ty.is_range() => Ok(Datum::Range(Arc::new(range::parse_range(ty, text, io)?))),
        _ if ty.is_multirange() => Ok(Datum::Multirange(Arc::new(range::parse_multirange(ty, text, io)?))),
        _ => other::parse_text(ty, typmod, text, io)
            .unwrap_or_else(|| Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("cannot accept a value of type {}", ty.name()))))
            .and_then(limits::checked),
    }
}

/// Appends the text of a value (which must not be NULL) of type `ty`.
pub fn write_text<'a>(value: &Datum, ty: DataType, io: impl Into<Io<'a>>, out: &mut String) {
    write_with(value, ty, &io.into(), out);
}

/// The text of a value of type `ty`; empty for NULL.
pub fn to_text<'a>(value: &Datum, ty: DataType, io: impl Into<Io<'a>>) -> String {
    let mut out = String::new();
    write_with(value, ty, &io.into(), &mut out);
    out
}

fn write_display(out: &mut String, value: impl std::fmt::Display) {
    use std::fmt::Write;
    // Writing to a String cannot fail.
    let _ = write!(out, "{value}");
}

pub(super) fn write_with(value: &Datum, ty: DataType, io: &Io<'_>, out: &mut String) {
    // A field or an element may have a domain.
    let ty = ty.base();
    match value {
        Datum::Null | Datum::Void => {}
        Datum::Bool(b) => out.push(if *b { 't' } else { 'f' }),
        Datum::Int2(n) => push_integer(out, i64::from(*n)),
        Datum::Int4(n) => push_integer(out, i64::from(*n)),
        Datum::Int8(n) => push_integer(out, *n),
        Datum::Float4(f) => float::write_f32(out, *f, io.session.extra_float_digits),
        Datum::Float8(f) => float::write_f64(out, *f, io.session.extra_float_digits),
        Datum::Numeric(n) => n.write(out),
        Datum::Text(s) | Datum::Json(s) => out.push_str(s),
        Datum::Char(0) => {}
        Datum::Char(c) if c.is_ascii() => out.push(*c as char),
        Datum::Char(c) => write_display(out, format_args!("\\{c:03o}")),
        Datum::Bytea(b) => bytes::write_bytea(out, b, io.session.bytea_escape),
        Datum::Date(d) => datetime::write_date(out, *d, io.session),
        Datum::Time(t) => datetime::write_time(out, *t),
        Datum::TimeTz(t, zone) => datetime::write_timetz(out, *t, *zone),
        Datum::Timestamp(t) => datetime::write_timestamp(out, *t, io.session),
        Datum::TimestampTz(t) => datetime::write_timestamptz(out, *t, io.session),
        Datum::Interval(i) => interval::write_interval(out, i, &io.session.intervalstyle),
        Datum::Uuid(u) => bytes::write_uuid(out, u),
        Datum::Jsonb(j) => Jsonb::write(j, out),
        Datum::Array(a) if matches!(ty, DataType::INT2VECTOR | DataType::OIDVECTOR) => array::write_vector(out, a),
        Datum::Array(a) => array::write_array(out, a, io),
        Datum::Oid(oid) if ty.is_reg() => write_reg(out, ty, *oid, io),
        Datum::Oid(oid) => write_display(out, oid),
        Datum::Record(fields) => record::write(ty, fields, io, out),
        Datum::Enum(ty, position) => enums::write(*ty, *position, out),
        Datum::Range(r) => range::range_text(r, io, out),
        Datum::Multirange(m) => range::multirange_text(m, io, out),
        Datum::Other(o) => o.write_text(ty, io, out),
    }
}

fn need_catalog<'a>(io: &Io<'a>, ty: DataType) -> Result<&'a dyn CatalogLookup> {
    io.catalog.ok_or_else(|| SqlError::unsupported(format!("a name as input of type {} here", ty.name())))
}

/// A name that nothing can stand before.
fn single_name(text: &str) -> Result<String> {
    match super::split_name(text).as_deref() {
        Some([name]) => Ok(name.clone()),
        _ => Err(SqlError::new(SqlState::INVALID_NAME, "invalid name syntax")),
    }
}

/// What stands before the point in the name of an object that is not there, if there is no such schema.
fn missing_schema(text: &str, catalog: &dyn CatalogLookup) -> Option<String> {
    let name = text.split('(').next().unwrap_or(text);
    let (schema, _) = name.rsplit_once('.')?;
    let schema = single_name(schema).ok()?;
    let there = ["pg_catalog", "information_schema"].contains(&schema.as_str()) || catalog.schema_oid(&schema).is_some();
    (!there).then_some(schema)
}

/// A type that a user has made, by its name as SQL writes it: `s."My type"[]`.
fn own_by_name(text: &str) -> Option<DataType> {
    if let Some(element) = text.strip_suffix("[]") {
        return own_by_name(element.trim_end())?.array_type();
    }
    match &super::split_name(text)?[..] {
        [name] => DataType::from_typname(name).or_else(|| own::find_type(None, name)),
        [schema, name] if schema == "pg_catalog" => DataType::from_typname(name),
        [schema, name] => own::find_type(Some(schema), name),
        _ => None,
    }
}

/// A type by any of its names as SQL writes them.
pub fn type_by_name(text: &str) -> Option<DataType> {
    let lower = if text.contains('"') { text.to_owned() } else { text.to_lowercase() };
    // Modifiers are allowed and ignored: `varchar(10)`, `timestamp(3) with time zone`.
    let bare = match (lower.find('('), lower.find(')')) {
        (Some(open), Some(close)) if open < close => format!("{}{}", lower[..open].trim_end(), &lower[close + 1..]),
        _ => lower,
    };
    hiding_type(&bare).or_else(|| DataType::from_name(&bare)).or_else(|| own_by_name(&bare))
}

/// The value of a `"char"`: the first byte of the text, or the byte of an octal escape such as `\377`.
fn single_byte(text: &str) -> u8 {
    match *text.as_bytes() {
        [b'\\', high @ b'0'..=b'7', middle @ b'0'..=b'7', low @ b'0'..=b'7'] => ((high & 3) << 6) | ((middle & 7) << 3) | (low & 7),
        [first, ..] => first,
        [] => 0,
    }
}

/// The user's type that an unqualified name finds before a built-in one. Keywords always mean built-in types.
fn hiding_type(text: &str) -> Option<DataType> {
    const KEYWORDS: &str =
        "bigint bit boolean char character dec decimal float int integer interval nchar numeric real smallint time timestamp varchar";
    if let Some(element) = text.strip_suffix("[]") {
        return hiding_type(element.trim_end())?.array_type();
    }
    let [name] = &super::split_name(text)?[..] else { return None };
    own::find_type(None, name).filter(|ty| ty.is_own() && !KEYWORDS.split(' ').any(|keyword| keyword == text))
}

fn parse_reg(ty: DataType, text: &str, io: &Io<'_>) -> Result<u32> {
    let text = trim(text);
    // For operators, `-` is a name.
    if text == "-" && !matches!(ty, DataType::REGOPER | DataType::REGOPERATOR) {
        return Ok(0);
    }
    if !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit()) {
        return parse_oid(text, "oid");
    }
    let missing = |code, what: &str| SqlError::new(code, format!("{what} \"{text}\" does not exist"));
    let is_name = !matches!(ty, DataType::REGTYPE | DataType::REGPROCEDURE | DataType::REGOPERATOR);
    if is_name && super::split_name(text).is_none() {
        return Err(SqlError::new(SqlState::INVALID_NAME, "invalid name syntax"));
    }
    let found = find_reg(ty, text, io, missing);
    if (found.is_err() || !text.ends_with(')')) && matches!(ty, DataType::REGPROCEDURE | DataType::REGOPERATOR) {
        check_signature(text)?;
    }
    // PostgreSQL 18 reports the object as missing, unless it is a type.
    let names_schema = ty == DataType::REGTYPE || !super::release::Release::is_18();
    match io.catalog.filter(|_| names_schema).and_then(|catalog| missing_schema(text, catalog)) {
        Some(schema) if found.is_err() && !matches!(ty, DataType::REGROLE | DataType::REGNAMESPACE) => {
            Err(SqlError::new(SqlState::INVALID_SCHEMA_NAME, format!("schema \"{schema}\" does not exist")))
        }
        _ => found,
    }
}

/// Checks the syntax of `name(types)`.
fn check_signature(text: &str) -> Result<()> {
    let expected = |side: &str| Err(SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, format!("expected a {side} parenthesis")));
    match text.split_once('(') {
        None => expected("left"),
        Some((name, _)) if super::split_name(name).is_none() => Err(SqlError::new(SqlState::INVALID_NAME, "invalid name syntax")),
        Some((_, types)) if !types.ends_with(')') => expected("right"),
        Some(_) => Ok(()),
    }
}

/// An `aclitem` is stored as its text. Without a catalog, the text comes from a stored definition and was checked before.
fn parse_acl_item(text: &str, io: &Io<'_>) -> Result<Datum> {
    let Some(catalog) = io.catalog else { return Ok(Datum::text(text)) };
    let missing = |name: &str| SqlError::new(SqlState::UNDEFINED_OBJECT, format!("role \"{name}\" does not exist"));
    let item = AclItem::parse(text, &|name| catalog.role_oid(name).ok_or_else(|| missing(name)))?;
    Ok(Datum::text(item.text(&|role| catalog.role_name(role))))
}

fn find_reg(ty: DataType, text: &str, io: &Io<'_>, missing: impl Fn(SqlState, &str) -> SqlError) -> Result<u32> {
    match ty {
        DataType::REGCLASS => {
            need_catalog(io, ty)?.relation_oid(text, &io.session.search_path).ok_or_else(|| missing(SqlState::UNDEFINED_TABLE, "relation"))
        }
        DataType::REGTYPE => type_by_name(text).map(|ty| ty.0).ok_or_else(|| missing(SqlState::UNDEFINED_OBJECT, "type")),
        DataType::REGNAMESPACE => {
            let name = single_name(text)?;
            let missing = || SqlError::new(SqlState::INVALID_SCHEMA_NAME, format!("schema \"{name}\" does not exist"));
            need_catalog(io, ty)?.schema_oid(&name).ok_or_else(missing)
        }
        DataType::REGCONFIG | DataType::REGDICTIONARY => language::object_oid(ty, text),
        DataType::REGROLE => {
            let name = single_name(text)?;
            let missing = || SqlError::new(SqlState::UNDEFINED_OBJECT, format!("role \"{name}\" does not exist"));
            need_catalog(io, ty)?.role_oid(&name).ok_or_else(missing)
        }
        _ => {
            // Functions and operators are looked up by whoever owns their registry.
            let looked_up = need_catalog(io, ty)?.system_function(&format!("{}in", ty.typname()), &[Datum::text(text)]);
            match looked_up {
                Some(Ok(Datum::Oid(oid))) => Ok(oid),
                Some(Err(e)) => Err(e),
                _ if matches!(ty, DataType::REGOPER | DataType::REGOPERATOR) => {
                    Err(SqlError::new(SqlState::UNDEFINED_FUNCTION, format!("operator does not exist: {text}")))
                }
                _ if ty.typname() == "regcollation" => {
                    let message = format!("collation \"{text}\" for encoding \"UTF8\" does not exist");
                    Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message))
                }
                _ => Err(missing(SqlState::UNDEFINED_FUNCTION, "function")),
            }
        }
    }
}

fn write_reg(out: &mut String, ty: DataType, oid: u32, io: &Io<'_>) {
    if oid == 0 {
        // `-` is the name of an operator.
        return out.push(if matches!(ty, DataType::REGOPER | DataType::REGOPERATOR) { '0' } else { '-' });
    }
    let name = match (ty, io.catalog) {
        (DataType::REGTYPE, _) => DataType(oid).info().map(|_| DataType(oid).name()),
        (DataType::REGCONFIG | DataType::REGDICTIONARY, _) => language::shown_name(ty, oid),
        (DataType::REGCLASS, Some(c)) => c.relation_name(oid, &io.session.search_path),
        (DataType::REGNAMESPACE, Some(c)) => c.schema_name(oid).map(|n| quote_identifier(&n)),
        (DataType::REGROLE, Some(c)) => c.role_name(oid).map(|n| quote_identifier(&n)),
        (_, Some(c)) => match c.system_function(&format!("{}out", ty.typname()), &[Datum::Oid(oid)]) {
            Some(Ok(Datum::Text(name))) => Some(name.to_string()),
            _ => None,
        },
        (_, None) => None,
    };
    match name {
        Some(name) => out.push_str(&name),
        None => write_display(out, oid),
    }
}
