//! Built-in types beyond the everyday ones, behind one variant of [`Datum`]: `Datum::Other(Arc<Other>)`.
//!
//! `types` asks here whenever it meets such a value, or an OID that is none of its own. So a further built-in type is a variant of [`Other`], its arms below, and
//! its row in `type_table`; nothing else in `types` names it. The functions that make values answer None for a type that is not of this room.
//!
//! [`stored`](Other::stored) and [`from_stored`] are for ever: they are in rows, spill files and programs.

pub mod bits;
pub(crate) mod boolean_query;
mod casts;
pub mod citext;
pub mod cube;
pub mod geometry;
pub mod hstore;
pub mod jsonpath;
pub mod language;
pub mod lquery;
pub mod ltree;
pub mod money;
pub mod net;
pub mod shapes;
pub mod snapshot;
pub mod tsquery;
pub mod tsvector;
pub mod vector;

use std::cmp::Ordering;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use meridian_storage::encoding::{self, Order};

use super::binary_io::Cursor;
use super::text_io::{Io, bad_syntax, parse_counter, parse_integer};
use super::{DataType, Datum};
use crate::error::{Result, SqlError, SqlState};
use bits::Bits;
use boolean_query::IntQuery;
pub use casts::{convert, from_integer, hstore_of_array};
use citext::CaseFolding;
use cube::Cube;
use hstore::Hstore;
use jsonpath::JsonPath;
use lquery::{Lquery, LtxtQuery};
use ltree::Ltree;
use net::{Inet, Kind, Mac};
use shapes::Shape;
use snapshot::Snapshot;
use tsquery::TsQuery;
use tsvector::TsVector;
use vector::{Vector, VectorKind};

impl DataType {
    /// `bit`
    pub const BIT: DataType = DataType(1560);
    /// `bit varying`
    pub const VARBIT: DataType = DataType(1562);
    /// `inet`
    pub const INET: DataType = DataType(869);
    /// `cidr`
    pub const CIDR: DataType = DataType(650);
    /// `macaddr`
    pub const MACADDR: DataType = DataType(829);
    /// `macaddr8`
    pub const MACADDR8: DataType = DataType(774);
    /// `money`
    pub const MONEY: DataType = DataType(790);
    /// `xid8`
    pub const XID8: DataType = DataType(5069);
    /// `tid`
    pub const TID: DataType = DataType(27);
    /// `pg_snapshot`
    pub const PG_SNAPSHOT: DataType = DataType(5038);
    /// `txid_snapshot`
    pub const TXID_SNAPSHOT: DataType = DataType(2970);
    /// `jsonpath`
    pub const JSONPATH: DataType = DataType(4072);
    /// `tsvector`
    pub const TSVECTOR: DataType = DataType(3614);
    /// `tsquery`
    pub const TSQUERY: DataType = DataType(3615);
    /// `regconfig`
    pub const REGCONFIG: DataType = DataType(3734);
    /// `regdictionary`
    pub const REGDICTIONARY: DataType = DataType(3769);
    /// `regcollation`
    pub(crate) const REGCOLLATION: DataType = DataType(4191);
    /// `refcursor`
    pub const REFCURSOR: DataType = DataType(1790);
    /// `citext`, of the extension of that name: texts that compare without regard to case.
    pub const CITEXT: DataType = DataType(14_001);
    /// `hstore`, of the extension of that name.
    pub const HSTORE: DataType = DataType(14_003);
    /// `ltree`, of the extension of that name.
    pub const LTREE: DataType = DataType(14_005);
    /// `lquery`, of `ltree`.
    pub const LQUERY: DataType = DataType(14_007);
    /// `ltxtquery`, of `ltree`.
    pub const LTXTQUERY: DataType = DataType(14_009);
    /// `cube`, of the extension of that name.
    pub const CUBE: DataType = DataType(14_011);
    /// `query_int`, of `intarray`.
    pub const QUERY_INT: DataType = DataType(14_013);
    /// `vector`, of the extension of that name.
    pub const VECTOR: DataType = DataType(14_015);
    /// `halfvec`, of `vector`.
    pub const HALFVEC: DataType = DataType(14_017);
    /// `sparsevec`, of `vector`.
    pub(crate) const SPARSEVEC: DataType = DataType(14_019);
    /// `xml`
    pub const XML: DataType = DataType(142);
}

/// A value of a type that has no variant of its own in [`Datum`].
#[derive(Clone, Debug)]
pub enum Other {
    /// `bit`, `bit varying`
    Bits(Bits),
    /// `inet`, `cidr`
    Inet(Inet),
    /// `macaddr`
    Mac(Mac<6>),
    /// `macaddr8`
    Mac8(Mac<8>),
    /// `money`: hundredths
    Money(i64),
    /// `pg_lsn`
    Lsn(u64),
    /// `xid8`
    Xid8(u64),
    /// `tid`: block and place in it
    Tid(u32, u16),
    /// `pg_snapshot`, `txid_snapshot`
    Snapshot(Snapshot),
    /// `jsonpath`
    JsonPath(JsonPath),
    /// `tsvector`
    TsVector(TsVector),
    /// `tsquery`
    TsQuery(TsQuery),
    /// `citext`
    CiText(Arc<str>),
    /// `hstore`
    Hstore(Hstore),
    /// The geometric types
    Shape(Shape),
    /// `tid`: the `ctid` of a row, which is its encoded primary key. Never empty.
    RowKey(Box<[u8]>),
    /// `ltree`
    Ltree(Ltree),
    /// `lquery`
    Lquery(Lquery),
    /// `ltxtquery`
    LtxtQuery(LtxtQuery),
    /// `cube`
    Cube(Cube),
    /// `query_int`
    IntQuery(IntQuery),
    /// `citext` whose lower case is not that of [`CaseFolding::Full`]
    FoldedCiText(Arc<str>, CaseFolding),
    /// `vector`, `halfvec`, `sparsevec`
    Vector(Vector),
}

impl From<Other> for Datum {
    fn from(value: Other) -> Datum {
        Datum::Other(Arc::new(value))
    }
}

impl Other {
    /// Its type.
    pub(crate) fn data_type(&self) -> DataType {
        match self {
            Other::Bits(_) => DataType::VARBIT,
            Other::Inet(_) => DataType::INET,
            Other::Mac(_) => DataType::MACADDR,
            Other::Mac8(_) => DataType::MACADDR8,
            Other::Money(_) => DataType::MONEY,
            Other::Lsn(_) => DataType::PG_LSN,
            Other::Xid8(_) => DataType::XID8,
            Other::Tid(..) | Other::RowKey(_) => DataType::TID,
            Other::Snapshot(_) => DataType::PG_SNAPSHOT,
            Other::JsonPath(_) => DataType::JSONPATH,
            Other::TsVector(_) => DataType::TSVECTOR,
            Other::TsQuery(_) => DataType::TSQUERY,
            Other::CiText(_) | Other::FoldedCiText(..) => DataType::CITEXT,
            Other::Hstore(_) => DataType::HSTORE,
            Other::Shape(v) => v.data_type(),
            Other::Ltree(_) => DataType::LTREE,
            Other::Lquery(_) => DataType::LQUERY,
            Other::LtxtQuery(_) => DataType::LTXTQUERY,
            Other::Cube(_) => DataType::CUBE,
            Other::Vector(v) => v.kind().data_type(),
            Other::IntQuery(_) => DataType::QUERY_INT,
        }
    }
    /// Appends its text (`typoutput`). `ty` tells types apart that share a representation.
    pub(crate) fn write_text(&self, ty: DataType, io: &Io<'_>, out: &mut String) {
        match self {
            Other::Bits(v) => v.write(out),
            Other::Inet(v) => v.write(if ty == DataType::CIDR { Kind::Cidr } else { Kind::Inet }, out),
            Other::Mac(v) => v.write(out),
            Other::Mac8(v) => v.write(out),
            Other::Money(v) => money::write(*v, out),
            Other::Lsn(v) => out.push_str(&format!("{:X}/{:X}", v >> 32, *v as u32)),
            Other::Xid8(v) => out.push_str(&v.to_string()),
            Other::Tid(block, place) => out.push_str(&format!("({block},{place})")),
            Other::RowKey(key) => match super::ctid_handles::handle_of(key, io) {
                Some(handle) => handle.write_text(ty, io, out),
                None => write_row_key(key, out),
            },
            Other::Snapshot(v) => v.write(out),
            Other::JsonPath(v) => v.write(out),
            Other::TsVector(v) => v.write(out),
            Other::TsQuery(v) => v.write(out),
            Other::CiText(v) | Other::FoldedCiText(v, _) => out.push_str(v),
            Other::Hstore(v) => v.write(out),
            Other::Shape(v) => v.write(io.session.extra_float_digits, out),
            Other::Ltree(v) => out.push_str(v.as_str()),
            Other::Lquery(v) => out.push_str(&v.to_string()),
            Other::LtxtQuery(v) => out.push_str(&v.to_string()),
            Other::Cube(v) => v.write(io.session.extra_float_digits, out),
            Other::Vector(v) => v.write(out),
            Other::IntQuery(v) => out.push_str(&v.to_string()),
        }
    }
    /// Appends its binary form (`typsend`).
    pub fn write_binary(&self, out: &mut Vec<u8>) {
        match self {
            Other::Bits(v) => v.write_binary(out),
            Other::Inet(v) => v.write_binary(Kind::Inet, out),
            Other::Mac(v) => out.extend_from_slice(&v.0),
            Other::Mac8(v) => out.extend_from_slice(&v.0),
            Other::Money(v) => out.extend_from_slice(&v.to_be_bytes()),
            Other::Lsn(v) | Other::Xid8(v) => out.extend_from_slice(&v.to_be_bytes()),
            Other::Tid(block, place) => {
                out.extend_from_slice(&block.to_be_bytes());
                out.extend_from_slice(&place.to_be_bytes());
            }
            Other::RowKey(key) => {
                out.extend_from_slice(&ROW_KEY_PREFIX);
                out.extend_from_slice(key);
            }
            Other::Snapshot(v) => v.write_binary(out),
            Other::JsonPath(v) => {
                let mut text = String::new();
                v.write(&mut text);
                write_versioned_text(&text, out);
            }
            Other::TsVector(v) => v.write_binary(out),
            Other::TsQuery(v) => v.write_binary(out),
            Other::CiText(v) | Other::FoldedCiText(v, _) => out.extend_from_slice(v.as_bytes()),
            Other::Hstore(v) => v.write_binary(out),
            Other::Shape(v) => v.write_binary(out),
            Other::Ltree(v) => write_versioned_text(v.as_str(), out),
            Other::Lquery(v) => write_versioned_text(&v.to_string(), out),
            Other::LtxtQuery(v) => write_versioned_text(&v.to_string(), out),
            Other::Cube(v) => v.write_binary(out),
            Other::Vector(v) => v.write_binary(out),
            Other::IntQuery(v) => write_versioned_text(&v.to_string(), out),
        }
    }
    /// The bytes of its key; none for a type without an order.
    fn sort_key(&self) -> Option<Vec<u8>> {
        Some(match self {
            Other::Bits(v) => v.sort_key(),
            Other::Inet(v) => v.sort_key(),
            Other::Mac(v) => v.0.to_vec(),
            Other::Mac8(v) => v.0.to_vec(),
            Other::Money(v) => (v ^ i64::MIN).to_be_bytes().to_vec(),
            Other::Lsn(v) | Other::Xid8(v) => v.to_be_bytes().to_vec(),
            Other::Tid(block, place) => [&block.to_be_bytes()[..], &place.to_be_bytes()].concat(),
            Other::RowKey(_) => self.stored(),
            Other::TsVector(v) => v.sort_key(),
            Other::TsQuery(v) => v.sort_key(),
            Other::CiText(_) | Other::FoldedCiText(..) => self.citext_key().into_bytes(),
            Other::Hstore(v) => {
                let mut out = Vec::new();
                v.write_binary(&mut out);
                out
            }
            Other::Ltree(v) => v.sort_key(),
            Other::Cube(v) => v.sort_key(),
            Other::Vector(v) => v.sort_key(),
            Other::Snapshot(_) | Other::JsonPath(_) | Other::Shape(_) => return None,
            Other::Lquery(_) | Other::LtxtQuery(_) | Other::IntQuery(_) => return None,
        })
    }
    /// The order of two values of one type. Of two types any order will do that is always the same.
    pub(crate) fn compare(&self, other: &Other) -> Ordering {
        match (self, other) {
            (Other::Bits(a), Other::Bits(b)) => a.cmp(b),
            (Other::Inet(a), Other::Inet(b)) => a.cmp(b),
            (Other::Mac(a), Other::Mac(b)) => a.cmp(b),
            (Other::Mac8(a), Other::Mac8(b)) => a.cmp(b),
            (Other::Money(a), Other::Money(b)) => a.cmp(b),
            (Other::Lsn(a), Other::Lsn(b)) | (Other::Xid8(a), Other::Xid8(b)) => a.cmp(b),
            (Other::Tid(a, b), Other::Tid(c, d)) => (a, b).cmp(&(c, d)),
            (Other::RowKey(a), Other::RowKey(b)) => a.cmp(b),
            (Other::Tid(..), Other::RowKey(_)) => Ordering::Less,
            (Other::RowKey(_), Other::Tid(..)) => Ordering::Greater,
            (Other::Snapshot(a), Other::Snapshot(b)) => a.cmp(b),
            (Other::TsVector(a), Other::TsVector(b)) => a.operator_order(b),
            (Other::TsQuery(a), Other::TsQuery(b)) => a.operator_order(b),
            (Other::CiText(_) | Other::FoldedCiText(..), Other::CiText(_) | Other::FoldedCiText(..)) => {
                self.citext_key().cmp(&other.citext_key())
            }
            (Other::Hstore(a), Other::Hstore(b)) => a.operator_order(b),
            (Other::Shape(_), Other::Shape(_)) | (Other::JsonPath(_), Other::JsonPath(_)) => self.stored().cmp(&other.stored()),
            (Other::Ltree(a), Other::Ltree(b)) => a.compare(b),
            (Other::Cube(a), Other::Cube(b)) => a.operator_order(b),
            (Other::Vector(a), Other::Vector(b)) => a.compare(b),
            (Other::Lquery(_), Other::Lquery(_))
            | (Other::LtxtQuery(_), Other::LtxtQuery(_))
            | (Other::IntQuery(_), Other::IntQuery(_)) => self.stored().cmp(&other.stored()),
            _ => self.data_type().cmp(&other.data_type()),
        }
    }
    /// Feeds a hash. Equal values hash alike.
    pub(crate) fn hash_into(&self, mut state: &mut dyn Hasher) {
        match self {
            Other::Bits(v) => v.hash(&mut state),
            Other::Inet(v) => v.hash(&mut state),
            Other::Mac(v) => v.hash(&mut state),
            Other::Mac8(v) => v.hash(&mut state),
            Other::Money(v) => v.hash(&mut state),
            Other::Lsn(v) | Other::Xid8(v) => v.hash(&mut state),
            Other::Tid(block, place) => (block, place).hash(&mut state),
            Other::RowKey(key) => key.hash(&mut state),
            Other::Snapshot(v) => v.hash(&mut state),
            Other::TsVector(v) => v.hash(&mut state),
            Other::TsQuery(v) => v.terms().iter().for_each(|term| term.text.hash(&mut state)),
            Other::CiText(_) | Other::FoldedCiText(..) => self.citext_key().hash(&mut state),
            Other::Hstore(v) => v.hash(&mut state),
            Other::Ltree(v) => v.hash(&mut state),
            Other::Cube(v) => v.sort_key().hash(&mut state),
            Other::Vector(v) => v.sort_key().hash(&mut state),
            Other::JsonPath(_) | Other::Shape(_) | Other::Lquery(_) | Other::LtxtQuery(_) | Other::IntQuery(_) => {
                self.stored().hash(&mut state)
            }
        }
    }
    /// Bytes held on the heap, for memory limits.
    pub(crate) fn size(&self) -> usize {
        size_of::<Other>()
            + match self {
                Other::Bits(v) => v.bytes().len(),
                Other::RowKey(key) => key.len(),
                Other::Snapshot(v) => v.running.len() * size_of::<u64>(),
                Other::JsonPath(v) => v.size(),
                Other::TsVector(v) => v.size(),
                Other::TsQuery(v) => v.size(),
                Other::CiText(v) | Other::FoldedCiText(v, _) => v.len(),
                Other::Hstore(v) => v.size(),
                Other::Shape(v) => v.size(),
                Other::Ltree(v) => v.as_str().len(),
                Other::Lquery(v) => v.size(),
                Other::LtxtQuery(v) => v.size(),
                Other::Cube(v) => v.size(),
                Other::Vector(v) => v.size(),
                Other::IntQuery(v) => v.size(),
                _ => 0,
            }
    }
    /// Appends it to a key, in the order of [`Other::compare`] but for the types in [`super::ordering`]. `0A000` for a type without an order.
    pub(crate) fn put_key(&self, order: Order, out: &mut Vec<u8>) -> Result<()> {
        let key = self.sort_key().ok_or_else(|| SqlError::unsupported(format!("a key of type {}", self.data_type().name())))?;
        encoding::put_bytes(out, &key, order);
        Ok(())
    }
    /// The bytes that [`from_stored`] reads: the binary form.
    pub(crate) fn stored(&self) -> Vec<u8> {
        let mut out = Vec::new();
        if let Other::FoldedCiText(_, folding) = self {
            out.extend(folding.tag());
        }
        self.write_binary(&mut out);
        out
    }
}

/// The binary form of `jsonpath`, `ltree` and the query types is this byte and then the text.
const TEXT_VERSION: u8 = 1;

fn write_versioned_text(text: &str, out: &mut Vec<u8>) {
    out.push(TEXT_VERSION);
    out.extend_from_slice(text.as_bytes());
}

fn versioned_text<'a>(ty: DataType, c: &mut Cursor<'a>) -> Result<&'a str> {
    match c.array::<1>()? {
        [TEXT_VERSION] => all_text(c),
        [version] => Err(SqlError::internal(format!("unsupported {} version number {version}", ty.typname()))),
    }
}

fn parse_lsn(text: &str) -> Result<u64> {
    let part = |s: &str| u32::from_str_radix(s, 16).ok().filter(|_| (1..=8).contains(&s.len()) && s.bytes().all(|b| b.is_ascii_hexdigit()));
    let parts = text.split_once('/').and_then(|(high, low)| Some((part(high)?, part(low)?)));
    parts.map(|(high, low)| u64::from(high) << 32 | u64::from(low)).ok_or_else(|| bad_syntax("pg_lsn", text))
}

/// The stored form of a row key begins with the highest block and offset, so it sorts above all of those.
const ROW_KEY_PREFIX: [u8; 6] = [0xff; 6];

/// The row key in a stored form. `None`: that is a block and an offset.
fn stored_row_key(bytes: &[u8]) -> Option<Other> {
    bytes.strip_prefix(&ROW_KEY_PREFIX).filter(|key| !key.is_empty()).map(|key| Other::RowKey(key.into()))
}

/// `(0x8901)`. It is no pair of numbers, so a client cannot take it for a position.
fn write_row_key(key: &[u8], out: &mut String) {
    out.push_str("(0x");
    out.extend(key.iter().flat_map(|byte| [byte >> 4, byte & 15]).filter_map(|digit| char::from_digit(digit.into(), 16)));
    out.push(')');
}

fn parse_row_key(hex: &str) -> Option<Other> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    let byte = |pair: &[u8]| u8::try_from((digit(pair.first()?)? << 4) | digit(pair.get(1)?)?).ok();
    hex.as_bytes().chunks(2).map(byte).collect::<Option<Box<[u8]>>>().filter(|key| !key.is_empty()).map(Other::RowKey)
}

fn parse_tid(text: &str) -> Result<Other> {
    let read = || {
        if let Some(hex) = text.trim().strip_prefix("(0x") {
            return parse_row_key(hex.strip_suffix(')')?);
        }
        // PostgreSQL ignores text around the parentheses, and DuckDB relies on that: it sends quotes.
        let (block, place) = text.split_once('(')?.1.split_once(')')?.0.split_once(',')?;
        Some(Other::Tid(parse_integer::<i64>(block, "tid").ok()?.try_into().ok()?, place.trim().parse().ok()?))
    };
    read().ok_or_else(|| bad_syntax("tid", text))
}

fn no_xml() -> SqlError {
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "unsupported XML feature")
        .detail("This functionality requires the server to be built with libxml support.")
}

/// Whether a type is one of the geometric ones.
pub fn is_shape(ty: DataType) -> bool {
    matches!(ty.0, 600..=604 | 628 | 718)
}

/// Reads the text form of a value (`typinput`); its modifier is applied by [`apply_typmod`].
pub fn parse_text(ty: DataType, typmod: i32, text: &str, io: &Io<'_>) -> Option<Result<Datum>> {
    let value = match ty {
        DataType::BIT | DataType::VARBIT => Bits::parse_within(text, typmod, ty == DataType::VARBIT).map(Other::Bits),
        DataType::INET => Inet::parse(text, Kind::Inet).map(Other::Inet),
        DataType::CIDR => Inet::parse(text, Kind::Cidr).map(Other::Inet),
        DataType::MACADDR => Mac::parse(text).map(Other::Mac),
        DataType::MACADDR8 => Mac::parse(text).map(Other::Mac8),
        DataType::MONEY => money::parse(text).map(Other::Money),
        DataType::PG_LSN => parse_lsn(text).map(Other::Lsn),
        DataType::XID8 => parse_counter(ty, text).map(Other::Xid8),
        DataType::TID => parse_tid(text).and_then(|tid| super::ctid_handles::resolve(tid, io.session)),
        DataType::PG_SNAPSHOT | DataType::TXID_SNAPSHOT => Snapshot::parse(text, ty.typname()).map(Other::Snapshot),
        DataType::JSONPATH => JsonPath::parse(text).map(Other::JsonPath),
        DataType::TSVECTOR => TsVector::parse(text).map(Other::TsVector),
        DataType::TSQUERY => TsQuery::parse(text).map(Other::TsQuery),
        DataType::CITEXT => Ok(citext::from_text(text.into())),
        DataType::HSTORE => Hstore::parse(text).map(Other::Hstore),
        DataType::LTREE => Ltree::parse(text).map(Other::Ltree),
        DataType::LQUERY => Lquery::parse(text).map(Other::Lquery),
        DataType::LTXTQUERY => LtxtQuery::parse_words(text).map(Other::LtxtQuery),
        DataType::CUBE => Cube::parse(text).map(Other::Cube),
        _ if let Some(kind) = VectorKind::of(ty) => {
            Vector::parse(kind, text).and_then(|v| v.check_modifier(typmod).map(|()| Other::Vector(v)))
        }
        DataType::QUERY_INT => IntQuery::parse_numbers(text).map(Other::IntQuery),
        DataType::XML => Err(no_xml()),
        _ => Shape::parse(ty, text)?.map(Other::Shape),
    };
    Some(value.map(Datum::from))
}

/// The rest of a binary value as text.
fn all_text<'a>(c: &mut Cursor<'a>) -> Result<&'a str> {
    std::str::from_utf8(c.take(c.0.len())?)
        .map_err(|_| SqlError::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, "invalid byte sequence for encoding \"UTF8\""))
}

fn read_binary(ty: DataType, c: &mut Cursor<'_>) -> Option<Result<Other>> {
    Some(match ty {
        DataType::BIT | DataType::VARBIT => Bits::read_binary(c).map(Other::Bits),
        DataType::INET => Inet::read_binary(c, Kind::Inet).map(Other::Inet),
        DataType::CIDR => Inet::read_binary(c, Kind::Cidr).map(Other::Inet),
        DataType::MACADDR => c.array().map(|b| Other::Mac(Mac(b))),
        DataType::MACADDR8 if c.0.len() == 6 => c.array().map(|[a, b, d, e, f, g]| Other::Mac8(Mac([a, b, d, 0xff, 0xfe, e, f, g]))),
        DataType::MACADDR8 => c.array().map(|b| Other::Mac8(Mac(b))),
        DataType::MONEY => c.i64().map(Other::Money),
        DataType::PG_LSN => c.i64().map(|n| Other::Lsn(n as u64)),
        DataType::XID8 => c.i64().map(|n| Other::Xid8(n as u64)),
        DataType::TID if let Some(key) = stored_row_key(c.0) => c.take(c.0.len()).map(|_| key),
        DataType::TID => c.u32().and_then(|block| Ok(Other::Tid(block, c.i16()? as u16))),
        DataType::PG_SNAPSHOT | DataType::TXID_SNAPSHOT => Snapshot::read_binary(c).map(Other::Snapshot),
        DataType::JSONPATH => versioned_text(ty, c).and_then(JsonPath::parse).map(Other::JsonPath),
        DataType::LTREE => versioned_text(ty, c).and_then(Ltree::parse).map(Other::Ltree),
        DataType::LQUERY => versioned_text(ty, c).and_then(Lquery::parse).map(Other::Lquery),
        DataType::LTXTQUERY => versioned_text(ty, c).and_then(LtxtQuery::parse_words).map(Other::LtxtQuery),
        DataType::QUERY_INT => versioned_text(ty, c).and_then(IntQuery::parse_numbers).map(Other::IntQuery),
        DataType::CUBE => Cube::read_binary(c).map(Other::Cube),
        _ if let Some(kind) = VectorKind::of(ty) => Vector::read_binary(kind, c).map(Other::Vector),
        DataType::CITEXT => all_text(c).map(|s| citext::from_text(s.into())),
        DataType::HSTORE => Hstore::read_binary(c).map(Other::Hstore),
        DataType::TSVECTOR => TsVector::read_binary(c).map(Other::TsVector),
        DataType::TSQUERY => TsQuery::read_binary(c).map(Other::TsQuery),
        DataType::XML => Err(no_xml()),
        _ => Shape::read_binary(ty, c)?.map(Other::Shape),
    })
}

/// Reads the binary form of a value (`typreceive`), which is all of `bytes`.
pub fn parse_binary(ty: DataType, bytes: &[u8]) -> Option<Result<Datum>> {
    let mut cursor = Cursor(bytes);
    let value = read_binary(ty, &mut cursor)?;
    let rest = cursor.0.len();
    Some(value.and_then(|v| {
        if rest > 0 {
            return Err(SqlError::new(SqlState::INVALID_BINARY_REPRESENTATION, "incorrect binary data format"));
        }
        Ok(v.into())
    }))
}

fn from_sort_key(ty: DataType, key: &[u8]) -> Option<Other> {
    let number = || key.try_into().ok().map(u64::from_be_bytes);
    Some(match ty {
        DataType::BIT | DataType::VARBIT => Other::Bits(Bits::from_sort_key(key)?),
        DataType::INET | DataType::CIDR => Other::Inet(Inet::from_sort_key(key)?),
        DataType::MACADDR => Other::Mac(Mac(key.try_into().ok()?)),
        DataType::MACADDR8 => Other::Mac8(Mac(key.try_into().ok()?)),
        DataType::MONEY => Other::Money(number()? as i64 ^ i64::MIN),
        DataType::PG_LSN => Other::Lsn(number()?),
        DataType::XID8 => Other::Xid8(number()?),
        DataType::TID if let Some(key) = stored_row_key(key) => key,
        DataType::TID => {
            let (block, place) = key.split_first_chunk::<4>()?;
            Other::Tid(u32::from_be_bytes(*block), u16::from_be_bytes(place.try_into().ok()?))
        }
        DataType::TSVECTOR => Other::TsVector(TsVector::from_sort_key(key)?),
        DataType::TSQUERY => Other::TsQuery(TsQuery::read_binary(&mut Cursor(key)).ok()?),
        DataType::CITEXT => citext::from_key(key)?,
        DataType::HSTORE => Other::Hstore(Hstore::read_binary(&mut Cursor(key)).ok()?),
        DataType::LTREE => Other::Ltree(Ltree::from_sort_key(key)?),
        DataType::CUBE => Other::Cube(Cube::from_sort_key(key)?),
        _ => Other::Vector(Vector::from_sort_key(VectorKind::of(ty)?, key)?),
    })
}

/// Reads a value off the front of a key; the rest of the key comes with it.
pub(crate) fn read_key(ty: DataType, input: &[u8], order: Order) -> Option<Result<(Datum, &[u8])>> {
    let ordered = [
        DataType::BIT,
        DataType::VARBIT,
        DataType::INET,
        DataType::CIDR,
        DataType::MACADDR,
        DataType::MACADDR8,
        DataType::MONEY,
        DataType::PG_LSN,
        DataType::XID8,
        DataType::TID,
        DataType::TSVECTOR,
        DataType::TSQUERY,
        DataType::CITEXT,
        DataType::HSTORE,
        DataType::LTREE,
        DataType::CUBE,
        DataType::VECTOR,
        DataType::HALFVEC,
        DataType::SPARSEVEC,
    ];
    ordered.contains(&ty).then(|| {
        let (key, rest) = encoding::read_bytes(input, order)?;
        let corrupt = || SqlError::new(SqlState::DATA_CORRUPTED, format!("malformed stored value: {}", ty.typname()));
        Ok((from_sort_key(ty, &key).ok_or_else(corrupt)?.into(), rest))
    })
}

/// Whether a key gives back the very value, not just an equal one.
pub fn key_is_lossless(ty: DataType) -> bool {
    !matches!(ty, DataType::CITEXT | DataType::CUBE | DataType::VECTOR | DataType::HALFVEC)
}

/// Reads what [`Other::stored`] gave.
pub(crate) fn from_stored(ty: DataType, bytes: &[u8]) -> Option<Result<Datum>> {
    if ty == DataType::CITEXT {
        let corrupt = || SqlError::new(SqlState::DATA_CORRUPTED, "malformed stored value: citext");
        return Some(citext::from_stored(bytes).map(Datum::from).ok_or_else(corrupt));
    }
    parse_binary(ty, bytes)
}

/// Applies a modifier (not −1) to a value of the type. `explicit`: cut to length instead of refusing.
pub fn apply_typmod(ty: DataType, typmod: i32, value: Datum, explicit: bool) -> Result<Datum> {
    let Datum::Other(other) = &value else { return Ok(value) };
    match (ty, &**other) {
        (DataType::BIT, Other::Bits(bits)) => bits.clone().with_length(typmod, explicit).map(|b| Other::Bits(b).into()),
        (DataType::VARBIT, Other::Bits(bits)) => bits.clone().within_length(typmod, explicit).map(|b| Other::Bits(b).into()),
        (_, Other::Vector(vector)) => vector.check_modifier(typmod).map(|()| value.clone()),
        _ => Ok(value),
    }
}
