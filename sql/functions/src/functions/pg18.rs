//! Scalar functions of PostgreSQL 16 to 18. Their signatures are in `data/pg18_proc.txt`.

pub(super) mod arrays;
mod double_double;
mod special_functions;

use std::sync::{Arc, LazyLock};

use regex_syntax::hir::{Class, ClassUnicodeRange, HirKind};

use super::args::{Entry, array, bytes, f8, i4, i8, interval, mismatch, oid, record, s, text, text_array, timestamp, txt, uuid};
use super::{EvalContext, FunctionBody};
use crate::error::{Result, SqlError, SqlState};
use crate::types::datetime as dt;
use crate::types::{Array, DataType, Datum, Interval, Record, case, limits, parse_text};

/// Microseconds from 1970 to 2000.
const UNIX_TO_2000_MICROS: i64 = 946_684_800_000_000;
/// Microseconds from 1582-10-15, the epoch of version 1 UUIDs, to 2000.
const GREGORIAN_TO_2000_MICROS: i64 = 13_165_977_600_000_000;

/// The milliseconds of a version 7 UUID have 48 bits.
const UUID_V7_MICROS_END: i64 = (1 << 48) * 1000;
/// The release of Unicode whose characters count as assigned.
const UNICODE_VERSION: &str = "16.0";

/// Generates the version 7 UUIDs of one session in ascending order, even if the clock stalls or steps back.
#[derive(Debug, Default)]
pub struct UuidV7Sequence {
    /// The last timestamp, in 4,096ths of a millisecond since 1970.
    last_tick: u64,
}

impl UuidV7Sequence {
    /// The next UUID. `now_micros` counts from 2000.
    pub fn generate(&mut self, now_micros: i64, rng: &mut impl rand::Rng) -> Datum {
        uuid_v7(self.next_tick(now_micros), rng)
    }

    /// The next UUID, with its timestamp moved by an interval in the calendar of `zone`.
    ///
    /// # Errors
    /// `22008` if a UUID cannot have that timestamp.
    pub fn generate_shifted(&mut self, now_micros: i64, shift: &Interval, zone: &str, rng: &mut impl rand::Rng) -> Result<Datum> {
        let out_of_range = |what: &str| SqlError::new(SqlState::DATETIME_FIELD_OVERFLOW, format!("{what} out of range for UUID version 7"));
        if !shift.is_finite() {
            return Err(out_of_range("interval").detail("UUID version 7 does not support infinite intervals."));
        }
        let micros = dt::timestamptz_add(now_micros, shift, zone)?.saturating_add(UNIX_TO_2000_MICROS);
        if !(0..UUID_V7_MICROS_END).contains(&micros) {
            return Err(out_of_range("timestamp").detail("UUID version 7 supports timestamps from 1970-01-01 to approximately year 10889."));
        }
        let ahead = self.next_tick(now_micros) - tick(now_micros.saturating_add(UNIX_TO_2000_MICROS));
        Ok(uuid_v7(tick(micros) + ahead, rng))
    }

    fn next_tick(&mut self, now_micros: i64) -> u64 {
        self.last_tick = tick(now_micros.saturating_add(UNIX_TO_2000_MICROS)).max(self.last_tick + 1);
        self.last_tick
    }
}

fn tick(unix_micros: i64) -> u64 {
    let micros = unix_micros.max(0) as u64;
    ((micros / 1000) << 12) | (micros % 1000 * 4096 / 1000)
}

fn uuid_v7(tick: u64, rng: &mut impl rand::Rng) -> Datum {
    let high = ((tick >> 12) << 16) | 0x7000 | (tick & 0xfff);
    let low = (rng.random::<u64>() >> 2) | (1 << 63);
    Datum::Uuid(Arc::new(((u128::from(high) << 64) | u128::from(low)).to_be_bytes()))
}

/// The version of a UUID of the RFC 9562 variant.
fn uuid_version(id: &[u8; 16]) -> Option<u8> {
    (id[8] & 0xc0 == 0x80).then_some(id[6] >> 4)
}

fn uuid_timestamp(id: &[u8; 16]) -> Option<i64> {
    let high = (u128::from_be_bytes(*id) >> 64) as u64;
    match uuid_version(id)? {
        1 => {
            let ticks = (high >> 32) | (((high >> 16) & 0xffff) << 32) | ((high & 0xfff) << 48);
            Some((ticks / 10) as i64 - GREGORIAN_TO_2000_MICROS)
        }
        7 => Some((high >> 16) as i64 * 1000 - UNIX_TO_2000_MICROS),
        _ => None,
    }
}

/// The type and the modifier that a type name in SQL syntax means.
fn type_with_modifier(cx: &EvalContext<'_>, name: &Datum) -> Result<(DataType, i32)> {
    let answer = cx.catalog.system_function("type_with_modifier", std::slice::from_ref(name));
    let answer = answer.unwrap_or_else(|| Err(SqlError::unsupported("looking up a type name here")))?;
    match &record(&answer)?[..] {
        [Datum::Oid(ty), Datum::Int4(typmod)] => Ok((DataType(*ty), *typmod)),
        _ => Err(mismatch("a type and its modifier", &answer)),
    }
}

/// The error with which a type rejects a text. Cancellation, exhausted resources and missing features are raised instead.
fn input_error(cx: &EvalContext<'_>, x: &[Datum]) -> Result<Option<SqlError>> {
    let (ty, typmod) = type_with_modifier(cx, &x[1])?;
    let is_about_input = |code: SqlState| ["22", "23", "3F", "42", "54000"].iter().any(|class| code.as_str().starts_with(class));
    match parse_text(ty, typmod, text(&x[0])?, cx) {
        Ok(_) => Ok(None),
        Err(error) if is_about_input(error.code) => Ok(Some(error)),
        Err(error) => Err(error),
    }
}

fn input_error_info(cx: &EvalContext<'_>, x: &[Datum]) -> Result<Datum> {
    let fields = input_error(cx, x)?.map_or_else(Default::default, |error| {
        let more = error.more.unwrap_or_default();
        [Some(error.message), more.detail, more.hint, Some(error.code.to_string())]
    });
    let values: Vec<Datum> = fields.into_iter().map(|field| field.map_or(Datum::Null, txt)).collect();
    let names = array(&text_array(["message", "detail", "hint", "sql_error_code"]))?.clone();
    Ok(Datum::Record(Record::anonymous(values, [DataType::TEXT; 4], Some(names))))
}

/// Reverses the first dimension.
fn reverse_array(value: &Datum) -> Result<Datum> {
    let given = array(value)?;
    let Some((length @ 2.., _)) = given.dims.first().copied() else { return Ok(value.clone()) };
    let _claim = limits::reserve_array(given.elements.len(), 0)?;
    let elements = given.elements.chunks((given.elements.len() / length as usize).max(1)).rev().flatten().cloned().collect();
    Ok(Datum::Array(Arc::new(Array { element: given.element, dims: given.dims.clone(), elements })))
}

fn add_in_zone(moment: &Datum, step: &Interval, zone: &str) -> Result<Datum> {
    dt::timestamptz_add(timestamp(moment)?, step, super::datetime::known_zone(zone)?).map(Datum::TimestampTz)
}

fn is_assigned(text: &str) -> Result<bool> {
    static ASSIGNED: LazyLock<Option<Vec<ClassUnicodeRange>>> =
        LazyLock::new(|| match regex_syntax::parse(&format!("[\\p{{Age={UNICODE_VERSION}}}--\\p{{Cn}}]")).ok()?.into_kind() {
            HirKind::Class(Class::Unicode(class)) => Some(class.ranges().to_vec()),
            _ => None,
        });
    let ranges = ASSIGNED.as_ref().ok_or_else(|| SqlError::internal("the table of Unicode's characters is missing"))?;
    Ok(text.chars().all(|c| ranges.get(ranges.partition_point(|range| range.end() < c)).is_some_and(|range| range.start() <= c)))
}

pub(super) const ENTRIES: &[Entry] = &[
    ("pg_get_sequence_data", FunctionBody::Executor),
    ("uuidv7", FunctionBody::Executor),
    ("system_user", FunctionBody::Executor),
    s("array_sample", arrays::sample),
    s("array_shuffle", arrays::shuffle),
    s("array_sort", |_, x| arrays::sort(&x[0], &x[0], &x[1..])),
    s("bytea_larger", |_, x| Ok(x[usize::from(bytes(&x[0])? < bytes(&x[1])?)].clone())),
    s("bytea_smaller", |_, x| Ok(x[usize::from(bytes(&x[0])? > bytes(&x[1])?)].clone())),
    // The planner replaces the call under `C` and under ICU.
    s("casefold", |_, x| Ok(txt(case::unicode_lower_text(text(&x[0])?)))),
    s("derf", |_, x| Ok(Datum::Float8(special_functions::erf(f8(&x[0])?)))),
    s("derfc", |_, x| Ok(Datum::Float8(special_functions::erfc(f8(&x[0])?)))),
    s("dgamma", |_, x| special_functions::gamma(f8(&x[0])?).map(Datum::Float8)),
    s("dlgamma", |_, x| special_functions::lgamma(f8(&x[0])?).map(Datum::Float8)),
    s("unicode_assigned", |_, x| is_assigned(text(&x[0])?).map(Datum::Bool)),
    s("unicode_version", |_, _| Ok(txt(UNICODE_VERSION))),
    s("icu_unicode_version", |_, _| Ok(txt(format!("{}.{}", char::UNICODE_VERSION.0, char::UNICODE_VERSION.1)))),
    s("uuid_extract_version", |_, x| Ok(uuid_version(uuid(&x[0])?).map_or(Datum::Null, |version| Datum::Int2(version.into())))),
    s("uuid_extract_timestamp", |_, x| Ok(uuid_timestamp(uuid(&x[0])?).map_or(Datum::Null, Datum::TimestampTz))),
    s("pg_input_is_valid", |c, x| Ok(Datum::Bool(input_error(c, x)?.is_none()))),
    s("pg_input_error_info", |c, x| input_error_info(c, x)),
    s("to_regtypemod", |c, x| match type_with_modifier(c, &x[0]) {
        Err(error) if matches!(error.code, SqlState::UNDEFINED_OBJECT | SqlState::INVALID_SCHEMA_NAME) => Ok(Datum::Null),
        found => Ok(Datum::Int4(found?.1)),
    }),
    s("pg_basetype", |_, x| {
        let ty = DataType(oid(&x[0])?);
        Ok(ty.info().map_or(Datum::Null, |_| Datum::Oid(ty.base().0)))
    }),
    s("crc32_bytea", |_, x| Ok(Datum::Int8(crc32fast::hash(bytes(&x[0])?).into()))),
    s("crc32c_bytea", |_, x| Ok(Datum::Int8(crc32c::crc32c(bytes(&x[0])?).into()))),
    s("bytea_reverse", |_, x| Ok(Datum::Bytea(bytes(&x[0])?.iter().rev().copied().collect::<Vec<u8>>().into()))),
    s("array_reverse", |_, x| reverse_array(&x[0])),
    s("to_bin32", |_, x| Ok(txt(format!("{:b}", i4(&x[0])?)))),
    s("to_bin64", |_, x| Ok(txt(format!("{:b}", i8(&x[0])?)))),
    s("to_oct32", |_, x| Ok(txt(format!("{:o}", i4(&x[0])?)))),
    s("to_oct64", |_, x| Ok(txt(format!("{:o}", i8(&x[0])?)))),
    s("timestamptz_pl_interval_at_zone", |_, x| add_in_zone(&x[0], interval(&x[1])?, text(&x[2])?)),
    s("timestamptz_mi_interval_at_zone", |_, x| add_in_zone(&x[0], &dt::interval_neg(interval(&x[1])?)?, text(&x[2])?)),
];
