//! Conversions from and to the types of this room.

use std::sync::Arc;

use super::bits::Bits;
use super::hstore::Hstore;
use super::net::Mac;
use super::vector::{Vector, VectorKind};
use super::{Other, geometry, money};
use crate::error::{Result, SqlError, SqlState};
use crate::types::text_io::Io;
use crate::types::{Array, DataType, Datum, Numeric};

/// The lowest bits of an integer as `bit(typmod)`; without a length that is one.
pub fn from_integer(value: &Datum, to: DataType, typmod: i32) -> Option<Datum> {
    let n = value.as_i64().filter(|_| to == DataType::BIT)?;
    Some(Other::Bits(Bits::from_integer(n, typmod.max(1) as usize)).into())
}

fn out_of_range(ty: DataType) -> SqlError {
    SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, format!("{} out of range", ty.name()))
}

/// The `hstore` of a `text[]` in which keys and values alternate, or which has a row for each pair.
///
/// # Errors
/// `2202E` for any other shape, `22004` for a NULL key.
pub fn hstore_of_array(array: &Array) -> Result<Hstore> {
    let bad = |message: &str| Err(SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, message));
    match array.dims[..] {
        [(n, _)] if n % 2 == 1 => return bad("array must have even number of elements"),
        [] | [_] | [_, (2, _)] => {}
        [_, _] => return bad("array must have two columns"),
        _ => return bad("wrong number of array subscripts"),
    }
    let text = |element: &Datum| if let Datum::Text(text) = element { Some(text.to_string()) } else { None };
    let null_key = || SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "null value not allowed for hstore key");
    let pairs = array.elements.chunks(2).map(|pair| Ok((text(&pair[0]).ok_or_else(null_key)?, pair.get(1).and_then(text))));
    pairs.collect::<Result<_>>().map(Hstore::of)
}

fn from_other(value: &Other, from: DataType, to: DataType) -> Option<Result<Datum>> {
    Some(match (value, to) {
        (Other::Bits(bits), DataType::INT4) => bits.to_integer(32).map(|n| Datum::Int4(n as i32)).ok_or_else(|| out_of_range(to)),
        (Other::Bits(bits), DataType::INT8) => bits.to_integer(64).map(Datum::Int8).ok_or_else(|| out_of_range(to)),
        (Other::Inet(inet), DataType::CIDR) => Ok(Other::Inet(inet.network()).into()),
        // Unlike output, a cast shows the length always.
        (Other::Inet(inet), _) if to.is_string() || to == DataType::CITEXT => {
            let text = format!("{}/{}", inet.host_text(), inet.bits);
            Ok(if to.is_string() { Datum::text(text) } else { super::citext::from_text(text.into()).into() })
        }
        (Other::Mac(Mac([a, b, c, d, e, f])), DataType::MACADDR8) => Ok(Other::Mac8(Mac([*a, *b, *c, 0xff, 0xfe, *d, *e, *f])).into()),
        (Other::Mac8(Mac([a, b, c, 0xff, 0xfe, d, e, f])), DataType::MACADDR) => Ok(Other::Mac(Mac([*a, *b, *c, *d, *e, *f])).into()),
        (Other::Mac8(_), DataType::MACADDR) => {
            let e = SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "macaddr8 data out of range to convert to macaddr");
            Err(e.hint("Only addresses that have FF and FE as values in the 4th and 5th bytes from the left, for example xx:xx:xx:ff:fe:xx:xx:xx, are eligible to be converted from macaddr8 to macaddr."))
        }
        (Other::Money(cents), DataType::NUMERIC) => Numeric::new(num_bigint::BigInt::from(*cents), 2).map(|n| Datum::Numeric(Arc::new(n))),
        (Other::CiText(text) | Other::FoldedCiText(text, _), _) if to.is_string() => Ok(Datum::Text(text.clone())),
        (Other::Xid8(id), DataType::XID) => Ok(Datum::Oid(*id as u32)),
        (Other::Hstore(pairs), DataType::JSONB) => Ok(Datum::Jsonb(Arc::new(pairs.to_json(false)))),
        (Other::Hstore(pairs), DataType::JSON) => Ok(Datum::Json(pairs.to_json(false).to_string().into())),
        (Other::Vector(vector), DataType::FLOAT4_ARRAY) => {
            let (dims, elements) = (vec![(vector.values().len() as i32, 1)], vector.values().iter().copied().map(Datum::Float4).collect());
            Ok(Datum::Array(Arc::new(Array { element: DataType::FLOAT4, dims, elements })))
        }
        (Other::Vector(vector), _) => vector.convert(VectorKind::of(to)?).map(|vector| Other::Vector(vector).into()),
        (Other::Shape(shape), _) => return geometry::cast(shape, to),
        _ if from == to => Ok(Datum::Other(Arc::new(value.clone()))),
        _ => return None,
    })
}

/// A conversion that `pg_cast` names a function for and one side of which is a type of this room.
pub fn convert(value: &Datum, from: DataType, to: DataType, _io: &Io<'_>) -> Option<Result<Datum>> {
    if let Datum::Other(other) = value {
        return from_other(other, from, to);
    }
    if to == DataType::MONEY {
        let hundredths = match value {
            Datum::Numeric(n) => {
                let parts = n.mul(&Numeric::from(money::PARTS)).map(|n| n.round(0));
                parts.and_then(|n| n.to_integer::<i64>("money"))
            }
            other => other.as_i64()?.checked_mul(money::PARTS).ok_or_else(|| out_of_range(DataType::INT8)),
        };
        return Some(hundredths.map(|n| Other::Money(n).into()));
    }
    if let (DataType::CITEXT, Datum::Text(text)) = (to, value) {
        let text = if from == DataType::BPCHAR { Arc::from(text.trim_end_matches(' ')) } else { text.clone() };
        return Some(Ok(super::citext::from_text(text).into()));
    }
    if let (DataType::CITEXT, Datum::Bool(truth)) = (to, value) {
        return Some(Ok(super::citext::from_text(truth.to_string().into()).into()));
    }
    if let (DataType::HSTORE, Datum::Array(array)) = (to, value) {
        return Some(hstore_of_array(array).map(|pairs| Other::Hstore(pairs).into()));
    }
    if let (Some(kind), Datum::Array(array)) = (VectorKind::of(to), value) {
        return Some(Vector::from_array(kind, array).map(|vector| Other::Vector(vector).into()));
    }
    from_integer(value, to, -1).map(Ok)
}
