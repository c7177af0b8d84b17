//! `JSON_OBJECT`, `JSON_ARRAY`, `JSON_SCALAR`, `JSON(… WITH UNIQUE KEYS)` and `IS JSON`.

use std::sync::Arc;

use rustc_hash::FxHashSet;

use super::{build_array, is_data_error, jb, js, key, to_jsonb, write_json};
use crate::cancel;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::args::{boolean, i4, invalid, text};
use crate::functions::sql_json::definition;
use crate::functions::{EvalContext, FunctionBody, FunctionDef, TypedFn, Volatility};
use crate::types::json::{raw, validate, write_string};
use crate::types::{DataType, Datum, Io, Jsonb, limits};

/// The clauses of a constructor or an aggregate.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Options {
    /// `ABSENT ON NULL`
    pub skips_nulls: bool,
    /// `WITH UNIQUE KEYS`
    pub has_unique_keys: bool,
}

impl Options {
    /// The `integer` that is the last argument of a constructor.
    pub fn value(self) -> Datum {
        Datum::Int4(i32::from(self.skips_nulls) | (i32::from(self.has_unique_keys) << 1))
    }

    /// Takes [`Self::value`] from the end of the arguments.
    fn split(arguments: &[Datum]) -> Result<(Options, &[Datum])> {
        let (last, rest) = arguments.split_last().ok_or_else(|| SqlError::internal("a JSON constructor without options"))?;
        let bits = i4(last)?;
        Ok((Options { skips_nulls: bits & 1 != 0, has_unique_keys: bits & 2 != 0 }, rest))
    }
}

/// A constructor. Its arguments are the operands and then [`Options::value`].
#[derive(Clone, Copy)]
pub enum Constructor {
    JsonObject,
    JsonbObject,
    JsonArray,
    JsonbArray,
    JsonScalar,
}

impl Constructor {
    /// The function. It is immutable if all its operands [have an immutable JSON form](has_immutable_json).
    pub fn function(self, is_immutable: bool) -> &'static FunctionDef {
        const fn both(name: &'static str, returns: DataType, body: TypedFn) -> [FunctionDef; 2] {
            let body = FunctionBody::Typed(body);
            [definition(name, returns, Volatility::Stable, body), definition(name, returns, Volatility::Immutable, body)]
        }
        static FUNCTIONS: [[FunctionDef; 2]; 5] = [
            both("JSON_OBJECT", DataType::JSON, object),
            both("JSON_OBJECT", DataType::JSONB, object_b),
            both("JSON_ARRAY", DataType::JSON, array),
            both("JSON_ARRAY", DataType::JSONB, array_b),
            both("JSON_SCALAR", DataType::JSON, scalar),
        ];
        &FUNCTIONS[self as usize][usize::from(is_immutable)]
    }
}

/// Whether PostgreSQL takes the JSON form of a type's values for independent of settings and catalog.
pub fn has_immutable_json(ty: DataType) -> bool {
    use DataType as T;
    let ty = ty.base();
    let is_built = ty.is_own() || ty.is_array() || ty.is_range() || ty.is_multirange() || ty.is_reg();
    !is_built && !matches!(ty, T::DATE | T::TIMESTAMP | T::TIMESTAMPTZ | T::INTERVAL | T::MONEY | T::ACLITEM | T::RECORD)
}

pub(in crate::functions) fn null_key() -> SqlError {
    SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "null value not allowed for object key")
}

fn duplicate_key(suffix: &str) -> SqlError {
    SqlError::new(SqlState::of("22030"), format!("duplicate JSON object key value{suffix}"))
}

/// The keys of a `json` object that must not repeat.
#[derive(Default)]
pub(in crate::functions) struct SeenKeys {
    keys: FxHashSet<Box<str>>,
    /// Approximate bytes held.
    pub(crate) bytes: usize,
}

impl SeenKeys {
    pub fn add(&mut self, name: &str) -> Result<()> {
        self.bytes += name.len() + 32;
        if self.keys.insert(name.into()) {
            return Ok(());
        }
        let mut suffix = String::from(": ");
        write_string(&mut suffix, name);
        Err(duplicate_key(&suffix))
    }
}

/// A `jsonb` object. As in PostgreSQL, `ABSENT ON NULL` also removes a JSON null, and a removed key still counts as a duplicate.
pub(in crate::functions) fn jsonb_object(mut pairs: Vec<(Arc<str>, Jsonb)>, options: Options) -> Result<Jsonb> {
    if options.has_unique_keys && pairs.iter().map(|(name, _)| name).collect::<FxHashSet<_>>().len() < pairs.len() {
        return Err(duplicate_key(""));
    }
    pairs.retain(|(_, value)| !(options.skips_nulls && matches!(value, Jsonb::Null)));
    Ok(Jsonb::object(pairs))
}

fn object(cx: &mut EvalContext<'_>, types: &[DataType], x: &[Datum]) -> Result<Datum> {
    let ((options, operands), io) = (Options::split(x)?, Io::from(&*cx));
    let (mut out, mut keys) = (String::from("{"), SeenKeys::default());
    for (pair, types) in operands.chunks_exact(2).zip(types.chunks_exact(2)) {
        let is_skipped = options.skips_nulls && pair[1].is_null();
        if is_skipped && !options.has_unique_keys {
            continue;
        }
        let name = if pair[0].is_null() { Err(null_key()) } else { key(io, types[0], &pair[0], None) }?;
        if options.has_unique_keys {
            keys.add(&name)?;
        }
        if !is_skipped {
            out.push_str(if out.len() > 1 { ", " } else { "" });
            write_string(&mut out, &name);
            out.push_str(" : ");
            write_json(io, types[1], &pair[1], &mut out);
        }
    }
    out.push('}');
    Ok(js(out))
}

fn object_b(cx: &mut EvalContext<'_>, types: &[DataType], x: &[Datum]) -> Result<Datum> {
    let ((options, operands), io) = (Options::split(x)?, Io::from(&*cx));
    let mut pairs = Vec::with_capacity(operands.len() / 2);
    for (at, (pair, types)) in operands.chunks_exact(2).zip(types.chunks_exact(2)).enumerate() {
        if pair[0].is_null() {
            return Err(invalid(format!("argument {}: key must not be null", at * 2 + 1)));
        }
        pairs.push((Arc::from(key(io, types[0], &pair[0], None)?), to_jsonb(io, types[1], &pair[1])?));
    }
    jsonb_object(pairs, options).map(jb)
}

/// The operands that become elements, and their types.
fn elements(types: &[DataType], x: &[Datum]) -> Result<(Vec<DataType>, Vec<Datum>)> {
    let (options, operands) = Options::split(x)?;
    Ok(types.iter().copied().zip(operands.iter().cloned()).filter(|(_, value)| !(options.skips_nulls && value.is_null())).unzip())
}

fn array(cx: &mut EvalContext<'_>, types: &[DataType], x: &[Datum]) -> Result<Datum> {
    let (types, values) = elements(types, x)?;
    Ok(build_array(Io::from(&*cx), &types, &values))
}

fn array_b(cx: &mut EvalContext<'_>, types: &[DataType], x: &[Datum]) -> Result<Datum> {
    let ((types, values), io) = (elements(types, x)?, Io::from(&*cx));
    types.into_iter().zip(&values).map(|(ty, value)| to_jsonb(io, ty, value)).collect::<Result<_>>().map(Jsonb::Array).map(jb)
}

fn scalar(cx: &mut EvalContext<'_>, types: &[DataType], x: &[Datum]) -> Result<Datum> {
    if x[0].is_null() {
        return Ok(Datum::Null);
    }
    let mut out = String::new();
    write_json(Io::from(&*cx), types[0], &x[0], &mut out);
    Ok(js(out))
}

/// Whether no object in a valid JSON text has a key twice. One pass, without recursion.
fn has_unique_keys(json: &str) -> Result<bool> {
    let _claim = limits::reserve(json.len().saturating_mul(8))?;
    let (bytes, mut at, mut objects) = (json.as_bytes(), 0, Vec::<FxHashSet<String>>::new());
    while let Some(byte) = bytes.get(at) {
        let start = at;
        at += 1;
        match byte {
            b'{' => objects.push(FxHashSet::default()),
            b'}' => _ = objects.pop(),
            b'"' => {
                cancel::check()?;
                while bytes.get(at).is_some_and(|byte| *byte != b'"') {
                    at += if bytes[at] == b'\\' { 2 } else { 1 };
                }
                at += 1;
                if json.get(at..).is_some_and(|rest| rest.trim_start().starts_with(':'))
                    && let Some(keys) = objects.last_mut()
                    && !keys.insert(raw::as_text(&json[start..at]).unwrap_or_default())
                {
                    return Ok(false);
                }
            }
            _ => {}
        }
    }
    Ok(true)
}

/// Validates a text. Comparing keys needs their characters, so then every `\uXXXX` must stand for one.
fn validate_for(json: &str, compares_keys: bool) -> Result<()> {
    validate(json)?;
    if compares_keys && json.contains("\\u") {
        crate::types::json::parse(json)?;
    }
    Ok(())
}

/// `(text)`: `JSON(text WITH UNIQUE KEYS)`.
pub static UNIQUE_JSON: FunctionDef =
    FunctionDef { strict: true, ..definition("JSON", DataType::JSON, Volatility::Immutable, FunctionBody::Scalar(unique_json)) };

fn unique_json(_: &mut EvalContext<'_>, x: &[Datum]) -> Result<Datum> {
    let json = text(&x[0])?;
    validate_for(json, true)?;
    if has_unique_keys(json)? { Ok(js(json)) } else { Err(duplicate_key("")) }
}

/// What `IS JSON` asks for.
#[derive(Clone, Copy)]
pub enum JsonKind {
    Value,
    Scalar,
    Array,
    Object,
}

/// `(value, kind, unique keys)`: `IS JSON` of a `text`, `json` or `jsonb`. The kind is a [`JsonKind`] as an `integer`.
pub static IS_JSON: FunctionDef =
    FunctionDef { strict: true, ..definition("IS_JSON", DataType::BOOL, Volatility::Immutable, FunctionBody::Scalar(is_json)) };

fn is_json(_: &mut EvalContext<'_>, x: &[Datum]) -> Result<Datum> {
    let (wanted, needs_unique_keys) = (i4(&x[1])?, boolean(&x[2])?);
    let type_name = match &x[0] {
        Datum::Jsonb(value) => value.type_name(),
        other => {
            let json = text(other)?;
            match validate_for(json, needs_unique_keys) {
                Err(error) if is_data_error(&error) => return Ok(Datum::Bool(false)),
                outcome => outcome?,
            }
            if needs_unique_keys && !has_unique_keys(json)? {
                return Ok(Datum::Bool(false));
            }
            raw::type_name(json)
        }
    };
    let kind = match type_name {
        "array" => JsonKind::Array,
        "object" => JsonKind::Object,
        _ => JsonKind::Scalar,
    };
    Ok(Datum::Bool(wanted == JsonKind::Value as i32 || wanted == kind as i32))
}
