//! The operators `*=`, `*<>`, `*<`, `*<=`, `*>` and `*>=`, which compare rows by the stored forms of their fields: `1.0` is not `1.00`.

use std::cmp::Ordering;

use super::args::{Entry, mismatch};
use super::strings::t;
use crate::error::{Result, SqlError, SqlState};
use crate::types::{DataType, Datum, record_fields, write_binary};

pub(super) const ENTRIES: &[Entry] = &[
    t("btrecordimagecmp", |_, types, x| Ok(Datum::Int4(order(types, x)? as i32))),
    t("record_image_eq", |_, types, x| Ok(Datum::Bool(first_difference(types, x)?.is_none()))),
    t("record_image_ne", |_, types, x| Ok(Datum::Bool(first_difference(types, x)?.is_some()))),
    t("record_image_lt", |_, types, x| Ok(Datum::Bool(order(types, x)?.is_lt()))),
    t("record_image_le", |_, types, x| Ok(Datum::Bool(order(types, x)?.is_le()))),
    t("record_image_gt", |_, types, x| Ok(Datum::Bool(order(types, x)?.is_gt()))),
    t("record_image_ge", |_, types, x| Ok(Datum::Bool(order(types, x)?.is_ge()))),
];

/// The first fields of two rows that are not identical, and their type.
fn first_difference<'d>(types: &[DataType], rows: &'d [Datum]) -> Result<Option<(DataType, &'d Datum, &'d Datum)>> {
    let (Datum::Record(left), Datum::Record(right)) = (&rows[0], &rows[1]) else { return Err(mismatch("record", &rows[0])) };
    let (left, right) = (record_fields(types[0], left), record_fields(types[1], right));
    for (at, ((_, ty, a), (_, other, b))) in left.iter().zip(&right).enumerate() {
        if ty != other {
            let message = format!("cannot compare dissimilar column types {} and {} at record column {}", ty.name(), other.name(), at + 1);
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
        }
        if image(a, *ty) != image(b, *ty) {
            return Ok(Some((*ty, *a, *b)));
        }
    }
    if left.len() != right.len() {
        return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, "cannot compare record types with different numbers of columns"));
    }
    Ok(None)
}

/// The binary form, which keeps all that the stored form does.
fn image(value: &Datum, ty: DataType) -> Option<Vec<u8>> {
    (!value.is_null()).then(|| {
        let mut bytes = Vec::new();
        write_binary(value, ty.base(), &mut bytes);
        bytes
    })
}

/// PostgreSQL compares small values as unsigned machine words, and others by their bytes in memory.
///
/// # Errors
/// `0A000` if the order depends on how PostgreSQL lays out a type in memory.
fn order(types: &[DataType], rows: &[Datum]) -> Result<Ordering> {
    let Some((ty, a, b)) = first_difference(types, rows)? else { return Ok(Ordering::Equal) };
    match (a, b) {
        (Datum::Null, _) => Ok(Ordering::Greater),
        (_, Datum::Null) => Ok(Ordering::Less),
        (Datum::Text(_) | Datum::Json(_) | Datum::Bytea(_) | Datum::Uuid(_), _) => Ok(image(a, ty).cmp(&image(b, ty))),
        _ => match word(a).zip(word(b)) {
            Some((a, b)) => Ok(a.cmp(&b)),
            None => Err(SqlError::unsupported(format!("ordering rows by the stored form of a field of type {}", ty.name()))),
        },
    }
}

fn word(value: &Datum) -> Option<u64> {
    Some(match *value {
        Datum::Bool(value) => u64::from(value),
        Datum::Oid(value) => u64::from(value),
        Datum::Float4(value) => u64::from(value.to_bits()),
        Datum::Float8(value) => value.to_bits(),
        Datum::Date(days) => i64::from(days) as u64,
        Datum::Time(micros) | Datum::Timestamp(micros) | Datum::TimestampTz(micros) => micros as u64,
        _ => value.as_i64()? as u64,
    })
}
