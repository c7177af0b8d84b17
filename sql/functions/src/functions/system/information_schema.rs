//! The helper functions of `information_schema`, which tell length, precision and scale of a type. Its views show the same facts.

use crate::error::Result;
use crate::functions::args::{Entry, i4, oid, s, txt};
use crate::types::data_type::numeric_typmod;
use crate::types::{DataType, Datum, format_type};

/// What the SQL standard asks about a type with a modifier. `None`: it does not apply to the type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TypeFacts {
    /// Characters or bits at most.
    pub length: Option<i32>,
    /// Bytes at most.
    pub octets: Option<i32>,
    /// Digits, in the base `radix`.
    pub precision: Option<i32>,
    /// 2 or 10.
    pub radix: Option<i32>,
    /// Digits after the point.
    pub scale: Option<i32>,
    /// Digits of a second after the point.
    pub second_digits: Option<i32>,
    /// The fields of an interval: `DAY TO SECOND(2)`.
    pub interval_fields: Option<String>,
}

impl TypeFacts {
    /// The facts of a type.
    pub fn of(ty: DataType, typmod: i32) -> Self {
        let length = match ty {
            DataType::VARCHAR | DataType::BPCHAR if typmod >= 4 => Some(typmod - 4),
            DataType::BIT | DataType::VARBIT if typmod >= 0 => Some(typmod),
            _ => None,
        };
        let character = matches!(ty, DataType::TEXT | DataType::VARCHAR | DataType::BPCHAR);
        let (precision, radix, scale) = match ty {
            DataType::INT2 | DataType::INT4 | DataType::INT8 => (Some(i32::from(ty.len()) * 8), Some(2), Some(0)),
            DataType::FLOAT4 => (Some(24), Some(2), None),
            DataType::FLOAT8 => (Some(53), Some(2), None),
            // PostgreSQL shows a negative scale as the bits that the modifier has for it.
            DataType::NUMERIC if typmod >= 4 => (Some(numeric_typmod(typmod).0), Some(10), Some((typmod - 4) & 0xffff)),
            DataType::NUMERIC => (None, Some(10), None),
            _ => (None, None, None),
        };
        let second_digits = match ty {
            DataType::DATE => Some(0),
            DataType::TIME | DataType::TIMETZ | DataType::TIMESTAMP | DataType::TIMESTAMPTZ => Some(if typmod < 0 { 6 } else { typmod }),
            DataType::INTERVAL => Some(if typmod < 0 || typmod & 0xffff == 0xffff { 6 } else { typmod & 0xffff }),
            _ => None,
        };
        let interval = (ty == DataType::INTERVAL).then(|| format_type(ty, typmod));
        TypeFacts {
            length,
            octets: character.then(|| length.map_or(1 << 30, |n| n.saturating_mul(4))),
            precision,
            radix,
            scale,
            second_digits,
            interval_fields: interval.and_then(|name| Some(name.split_once(' ')?.1.to_uppercase())),
        }
    }
}

fn facts(args: &[Datum]) -> Result<TypeFacts> {
    Ok(TypeFacts::of(DataType(oid(&args[0])?), i4(&args[1])?))
}

fn number(fact: Option<i32>) -> Result<Datum> {
    Ok(fact.map_or(Datum::Null, Datum::Int4))
}

/// The functions.
pub(in crate::functions) const ENTRIES: &[Entry] = &[
    s("pg_char_max_length", |_, x| number(facts(x)?.length)),
    s("pg_char_octet_length", |_, x| number(facts(x)?.octets)),
    s("pg_numeric_precision", |_, x| number(facts(x)?.precision)),
    s("pg_numeric_precision_radix", |_, x| number(facts(x)?.radix)),
    s("pg_numeric_scale", |_, x| number(facts(x)?.scale)),
    s("pg_datetime_precision", |_, x| number(facts(x)?.second_digits)),
    s("pg_interval_type", |_, x| Ok(facts(x)?.interval_fields.map_or(Datum::Null, txt))),
    s("pg_truetypid", |_, x| base_or_own(x, ATTTYPID, TYPBASETYPE)),
    s("pg_truetypmod", |_, x| base_or_own(x, ATTTYPMOD, TYPTYPMOD)),
];

/// Positions of columns in `pg_attribute` and `pg_type`.
const ATTTYPID: usize = 2;
const ATTTYPMOD: usize = 8;
const TYPTYPE: usize = 6;
const TYPBASETYPE: usize = 25;
const TYPTYPMOD: usize = 26;

/// Of a row of `pg_attribute` and one of `pg_type`: the type's field if it is a domain, else the attribute's.
fn base_or_own(rows: &[Datum], of_attribute: usize, of_type: usize) -> Result<Datum> {
    let field = |row: &Datum, at: usize| match row {
        Datum::Record(fields) => fields.get(at).cloned().unwrap_or(Datum::Null),
        _ => Datum::Null,
    };
    let is_domain = field(&rows[1], TYPTYPE) == Datum::Char(b'd');
    Ok(if is_domain { field(&rows[1], of_type) } else { field(&rows[0], of_attribute) })
}
