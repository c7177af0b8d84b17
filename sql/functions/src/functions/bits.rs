//! `bit` and `bit varying`.

use super::args::{Entry, err, i4, invalid, mismatch, s};
use super::compare::{six, three_way};
use super::order::order;
use crate::error::{Result, SqlError, SqlState};
use crate::types::other::bits::{Bits, Join};
use crate::types::{DataType, Datum, Other};

fn bits(d: &Datum) -> Result<&Bits> {
    match d {
        Datum::Other(o) if let Other::Bits(b) = &**o => Ok(b),
        _ => Err(mismatch("bit", d)),
    }
}

fn made(b: Bits) -> Datum {
    Other::Bits(b).into()
}

/// Bits `start` to `start + length`, counted from one.
fn substring(b: &Bits, start: i32, length: Option<i32>) -> Result<Datum> {
    let from = i64::from(start) - 1;
    let to = match length {
        Some(n) if n < 0 => return Err(SqlError::new(SqlState::SUBSTRING_ERROR, "negative substring length not allowed")),
        Some(n) => from + i64::from(n),
        None => i64::MAX,
    };
    let from = from.max(0);
    Ok(made(b.slice(from as usize, to.max(from) as usize)))
}

fn overlay(b: &Bits, new: &Bits, start: i32, length: i32) -> Result<Datum> {
    if start <= 0 {
        return Err(SqlError::new(SqlState::SUBSTRING_ERROR, "negative substring length not allowed"));
    }
    let after = start.checked_add(length).ok_or_else(|| super::args::out_of_range("integer"))?;
    Ok(made(b.slice(0, start as usize - 1).concat(new).concat(&b.slice(after.max(1) as usize - 1, b.len()))))
}

/// A place that must be within the string.
fn place(b: &Bits, n: i32) -> Result<usize> {
    match usize::try_from(n) {
        Ok(at) if at < b.len() => Ok(at),
        _ => err(SqlState::ARRAY_SUBSCRIPT_ERROR, format!("bit index {n} out of valid range (0..{})", b.len() as i64 - 1)),
    }
}

fn from_integer(x: &[Datum]) -> Result<Datum> {
    let length = super::modifiers::checked(DataType::BIT, i4(&x[1])?)?.max(1);
    Ok(made(Bits::from_integer(super::args::i8(&x[0])?, length as usize)))
}

pub(super) const COMPARISON: &[Entry] = six! {
    "biteq" "bitne" "bitlt" "bitle" "bitgt" "bitge": |x| order(&x[0], &x[1])?;
};

pub(super) const ENTRIES: &[Entry] = &[
    s("bitcmp", |_, x| Ok(three_way(order(&x[0], &x[1])?))),
    s("bit_and", |_, x| bits(&x[0])?.join(bits(&x[1])?, Join::And).map(made)),
    s("bit_or", |_, x| bits(&x[0])?.join(bits(&x[1])?, Join::Or).map(made)),
    s("bitxor", |_, x| bits(&x[0])?.join(bits(&x[1])?, Join::Xor).map(made)),
    s("bitnot", |_, x| Ok(made(bits(&x[0])?.not()))),
    s("bitcat", |_, x| Ok(made(bits(&x[0])?.concat(bits(&x[1])?)))),
    s("bitshiftleft", |_, x| Ok(made(bits(&x[0])?.shift(i4(&x[1])?.into())))),
    s("bitshiftright", |_, x| Ok(made(bits(&x[0])?.shift(-i64::from(i4(&x[1])?))))),
    s("bitlength", |_, x| Ok(Datum::Int4(bits(&x[0])?.len() as i32))),
    s("bit_length(bit)", |_, x| Ok(Datum::Int4(bits(&x[0])?.len() as i32))),
    s("bitoctetlength", |_, x| Ok(Datum::Int4(bits(&x[0])?.bytes().len() as i32))),
    s("bit_bit_count", |_, x| Ok(Datum::Int8(bits(&x[0])?.bytes().iter().map(|b| i64::from(b.count_ones())).sum()))),
    s("bitposition", |_, x| Ok(Datum::Int4(bits(&x[0])?.position(bits(&x[1])?)? as i32))),
    s("bitsubstr", |_, x| substring(bits(&x[0])?, i4(&x[1])?, Some(i4(&x[2])?))),
    s("bitsubstr_no_len", |_, x| substring(bits(&x[0])?, i4(&x[1])?, None)),
    s("bitoverlay", |_, x| overlay(bits(&x[0])?, bits(&x[1])?, i4(&x[2])?, i4(&x[3])?)),
    s("bitoverlay_no_len", |_, x| overlay(bits(&x[0])?, bits(&x[1])?, i4(&x[2])?, bits(&x[1])?.len() as i32)),
    s("bitgetbit", |_, x| {
        let b = bits(&x[0])?;
        Ok(Datum::Int4(b.bit(place(b, i4(&x[1])?)?).into()))
    }),
    s("bitsetbit", |_, x| {
        let b = bits(&x[0])?;
        let at = place(b, i4(&x[1])?)?;
        match i4(&x[2])? {
            new @ (0 | 1) => Ok(made(b.with_bit(at, new == 1))),
            _ => Err(invalid("new bit must be 0 or 1")),
        }
    }),
    s("bitfromint4", |_, x| from_integer(x)),
    s("bitfromint8", |_, x| from_integer(x)),
    s("bittoint4", |_, x| {
        let n = bits(&x[0])?.to_integer(32).ok_or_else(|| super::args::out_of_range("integer"))?;
        Ok(Datum::Int4(n as i32))
    }),
    s("bittoint8", |_, x| bits(&x[0])?.to_integer(64).map(Datum::Int8).ok_or_else(|| super::args::out_of_range("bigint"))),
];

/// The aggregates over bit strings.
pub(super) fn combine(a: &Datum, b: &Datum, how: Join) -> Result<Datum> {
    bits(a)?.join(bits(b)?, how).map(made)
}
