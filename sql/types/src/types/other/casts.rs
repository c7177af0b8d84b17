//! Conversions from and to the types of this room.

use std::sync::Arc;

use super::bits::Bits;
use super::net::Mac;
use super::{Other, geometry, money};
use crate::error::{Result, SqlError, SqlState};
use crate::types::text_io::Io;
use crate::types::{DataType, Datum, Numeric};

/// The lowest bits of an integer as `bit(typmod)`; without a length that is one.
pub fn from_integer(value: &Datum, to: DataType, typmod: i32) -> Option<Datum> {
    let n = value.as_i64().filter(|_| to == DataType::BIT)?;
    Some(Other::Bits(Bits::from_integer(n, typmod.max(1) as usize)).into())
}

fn out_of_range(ty: DataType) -> SqlError {
    SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, format!("{} out of range", ty.name()))
}

fn from_other(value: &Other, from: DataType, to: DataType) -> Option<Result<Datum>> {
    Some(match (value, to) {
        (Other::Bits(bits), DataType::INT4) => bits.to_integer(32).map(|n| Datum::Int4(n as i32)).ok_or_else(|| out_of_range(to)),
        (Other::Bits(bits), DataType::INT8) => bits.to_integer(64).map(Datum::Int8).ok_or_else(|| out_of_range(to)),
        (Other::Inet(inet), DataType::CIDR) => Ok(Other::Inet(inet.network()).into()),
        // Unlike output, a cast shows the length always.
        (Other::Inet(inet), _) if to.is_string() => Ok(Datum::text(format!("{}/{}", inet.host_text(), inet.bits))),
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
    from_integer(value, to, -1).map(Ok)
}
