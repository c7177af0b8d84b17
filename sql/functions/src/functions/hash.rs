//! The hash functions behind PostgreSQL's hash operator classes, to the bit: applications derive lock numbers (`hashtext`) and buckets from them.
//!
//! It is Bob Jenkins' `lookup3` over little-endian words, with PostgreSQL's start value; the extended forms take a seed and give 64 bits.

use super::args::{Entry, i8 as int8};
use super::strings::t;
use crate::error::{Result, SqlError, SqlState};
use crate::types::{DataType, Datum, Other, Range};

/// What a hash starts from, beside the length.
const START: u32 = 0x9e37_79b9u32.wrapping_add(3_923_095);

/// The three words of the state.
struct State([u32; 3]);

impl State {
    fn new(length: usize, seed: u64) -> State {
        let mut state = State([START.wrapping_add(length as u32); 3]);
        if seed != 0 {
            state.add([(seed >> 32) as u32, seed as u32, 0]);
            state.mix();
        }
        state
    }
    fn add(&mut self, words: [u32; 3]) {
        for (own, word) in self.0.iter_mut().zip(words) {
            *own = own.wrapping_add(word);
        }
    }
    /// One step: take `by` from `at`, rotate it in, and add what stands between them.
    fn step(&mut self, at: usize, by: usize, plus: usize, rotation: u32) {
        self.0[at] = self.0[at].wrapping_sub(self.0[by]) ^ self.0[by].rotate_left(rotation);
        self.0[by] = self.0[by].wrapping_add(self.0[plus]);
    }
    fn mix(&mut self) {
        for (i, rotation) in [4, 6, 8, 16, 19, 4].into_iter().enumerate() {
            let at = i % 3;
            self.step(at, (at + 2) % 3, (at + 1) % 3, rotation);
        }
    }
    fn finish(mut self) -> u64 {
        for (i, rotation) in [14, 11, 25, 16, 4, 14, 24].into_iter().enumerate() {
            let (at, by) = ((i + 2) % 3, (i + 1) % 3);
            self.0[at] = (self.0[at] ^ self.0[by]).wrapping_sub(self.0[by].rotate_left(rotation));
        }
        u64::from(self.0[1]) << 32 | u64::from(self.0[2])
    }
}

/// The hash of bytes; its lower half is the plain one if the seed is 0.
fn bytes(data: &[u8], seed: u64) -> u64 {
    let mut state = State::new(data.len(), seed);
    let (blocks, tail) = data.as_chunks::<12>();
    let word = |b: &[u8]| u32::from_le_bytes([b[0], b[1], b[2], b[3]]);
    for block in blocks {
        state.add([word(&block[..4]), word(&block[4..8]), word(&block[8..])]);
        state.mix();
    }
    let mut last = [0u8; 12];
    for (i, b) in tail.iter().enumerate() {
        // The lowest byte of the third word belongs to the length.
        last[if i < 8 { i } else { i + 1 }] = *b;
    }
    state.add([word(&last[..4]), word(&last[4..8]), word(&last[8..])]);
    state.finish()
}

fn word(value: u32, seed: u64) -> u64 {
    let mut state = State::new(4, seed);
    state.add([value, 0, 0]);
    state.finish()
}

/// Integers of any width hash alike as long as they fit the narrower one.
fn long(value: i64, seed: u64) -> u64 {
    let (low, high) = (value as u32, (value >> 32) as u32);
    word(low ^ if value >= 0 { high } else { !high }, seed)
}

fn float(value: f64, seed: u64) -> u64 {
    match value {
        0.0 => seed,
        v if v.is_nan() => bytes(&f64::NAN.to_le_bytes(), seed),
        v => bytes(&v.to_le_bytes(), seed),
    }
}

fn numeric(n: &crate::types::Numeric, seed: u64) -> u64 {
    if !n.is_finite() {
        return seed;
    }
    let mut wire = Vec::new();
    n.write_binary(&mut wire);
    let digits: Vec<i16> = wire[8..].as_chunks::<2>().0.iter().map(|d| i16::from_be_bytes(*d)).collect();
    let Some(first) = digits.iter().position(|d| *d != 0) else { return seed.wrapping_sub(1) };
    let last = digits.iter().rposition(|d| *d != 0).unwrap_or(first);
    let weight = i16::from_be_bytes([wire[2], wire[3]]) - first as i16;
    let data: Vec<u8> = digits[first..=last].iter().flat_map(|d| d.to_le_bytes()).collect();
    bytes(&data, seed) ^ i64::from(weight) as u64
}

/// Rotates each half by one bit.
fn rotated(hash: u64) -> u64 {
    u64::from(((hash >> 32) as u32).rotate_left(1)) << 32 | u64::from((hash as u32).rotate_left(1))
}

fn range_hash(range: &Range, seed: u64) -> Result<u64> {
    const EMPTY: u32 = 1;
    let Some((lower, upper)) = &range.bounds else { return Ok(rotated(word(EMPTY, seed))) };
    let bits = [lower.inclusive, upper.inclusive, lower.value.is_none(), upper.value.is_none()];
    let flags = bits.into_iter().zip(1..).map(|(is_set, at)| u32::from(is_set) << at).sum();
    let bound = |bound: &Option<Datum>| bound.as_ref().map_or(Ok(0), |bound| value(bound.natural_type(), bound, seed));
    Ok(rotated(word(flags, seed) ^ bound(&lower.value)?) ^ bound(&upper.value)?)
}

/// The hash of a value of a type, as its default operator class has it.
pub(super) fn value(ty: DataType, d: &Datum, seed: u64) -> Result<u64> {
    let list = |start: u64, items: &[Datum], of: &dyn Fn(&Datum) -> DataType| {
        items.iter().try_fold(start, |sum, item| -> Result<u64> {
            let one = if item.is_null() { 0 } else { value(of(item), item, seed)? };
            Ok::<u64, SqlError>(sum.wrapping_shl(5).wrapping_sub(sum).wrapping_add(one))
        })
    };
    Ok(match d {
        Datum::Bool(b) => word(u32::from(*b), seed),
        Datum::Char(c) => word(i32::from(*c as i8) as u32, seed),
        Datum::Int2(n) => word(i32::from(*n) as u32, seed),
        Datum::Int4(n) | Datum::Date(n) => word(*n as u32, seed),
        Datum::Int8(n) | Datum::Time(n) | Datum::Timestamp(n) | Datum::TimestampTz(n) => long(*n, seed),
        Datum::Oid(n) => word(*n, seed),
        Datum::Float4(f) => float(f64::from(*f), seed),
        Datum::Float8(f) => float(*f, seed),
        Datum::Numeric(n) => numeric(n, seed),
        Datum::Text(s) if ty == DataType::BPCHAR => bytes(s.trim_end_matches(' ').as_bytes(), seed),
        Datum::Text(s) => bytes(s.as_bytes(), seed),
        Datum::Bytea(b) => bytes(b, seed),
        Datum::Uuid(u) => bytes(&u[..], seed),
        Datum::TimeTz(t, zone) => long(*t, seed) ^ word(*zone as u32, seed),
        Datum::Interval(i) => long(i.span() as i64, seed),
        Datum::Array(a) if ty == DataType::OIDVECTOR => {
            let data: Vec<u8> = a.elements.iter().filter_map(Datum::as_oid).flat_map(u32::to_le_bytes).collect();
            bytes(&data, seed)
        }
        Datum::Array(a) => list(1, &a.elements, &|_| a.element)?,
        Datum::Record(fields) => {
            let is_padded = |field: &Datum| fields.blank_padded().iter().any(|at| std::ptr::eq(fields.value_at(*at), field));
            list(0, fields, &|field| if is_padded(field) { DataType::BPCHAR } else { field.natural_type() })?
        }
        Datum::Range(range) => range_hash(range, seed)?,
        Datum::Multirange(all) => all.ranges.iter().try_fold(1_u64, |sum, range| -> Result<u64> {
            Ok(sum.wrapping_shl(5).wrapping_sub(sum).wrapping_add(range_hash(range, seed)?))
        })?,
        Datum::Other(o) => match &**o {
            Other::Inet(v) => {
                let mut data = Vec::new();
                o.write_binary(&mut data);
                bytes(&[&data[..1], &[v.bits], &data[4..]].concat(), seed)
            }
            Other::Mac(v) => bytes(&v.0, seed),
            Other::Mac8(v) => bytes(&v.0, seed),
            Other::Lsn(v) | Other::Xid8(v) => long(*v as i64, seed),
            // PostgreSQL has none.
            Other::Money(_) => {
                return Err(SqlError::new(SqlState::UNDEFINED_FUNCTION, "could not identify a hash function for type money"));
            }
            _ => return Err(SqlError::unsupported(format!("a hash function for type {}", ty.name()))),
        },
        _ => return Err(SqlError::unsupported(format!("a hash function for type {}", ty.name()))),
    })
}

macro_rules! hashes {
    ($($plain:literal $extended:literal,)*) => { &[$(
        t($plain, |_, types, x| Ok(Datum::Int4(value(types[0], &x[0], 0)? as i32))),
        t($extended, |_, types, x| Ok(Datum::Int8(value(types[0], &x[0], int8(&x[1])? as u64)? as i64))),
    )*] };
}

pub(super) const ENTRIES: &[Entry] = hashes! {
    "hashtext" "hashtextextended", "hashname" "hashnameextended", "hashbpchar" "hashbpcharextended", "hashchar" "hashcharextended",
    "hashint2" "hashint2extended", "hashint4" "hashint4extended", "hashint8" "hashint8extended", "hashoid" "hashoidextended",
    "hashfloat4" "hashfloat4extended", "hashfloat8" "hashfloat8extended", "hash_numeric" "hash_numeric_extended",
    "hashoidvector" "hashoidvectorextended", "time_hash" "time_hash_extended", "timetz_hash" "timetz_hash_extended",
    "timestamp_hash" "timestamp_hash_extended", "interval_hash" "interval_hash_extended", "uuid_hash" "uuid_hash_extended",
    "hash_array" "hash_array_extended", "hash_record" "hash_record_extended", "pg_lsn_hash" "pg_lsn_hash_extended",
    "hashinet" "hashinetextended", "hashmacaddr" "hashmacaddrextended", "hashmacaddr8" "hashmacaddr8extended",
    "hashbool" "hashboolextended", "hashbytea" "hashbyteaextended", "hashdate" "hashdateextended",
    "hash_range" "hash_range_extended", "hash_multirange" "hash_multirange_extended", "hashxid" "hashxidextended",
    "hashxid8" "hashxid8extended", "hashcid" "hashcidextended",
};

#[cfg(test)]
mod tests {
    use super::*;

    /// What PostgreSQL 15 answers for the same calls.
    #[test]
    fn hashes_are_postgresqls() {
        let plain = |ty, d: Datum| value(ty, &d, 0).unwrap() as i32;
        assert_eq!(plain(DataType::TEXT, Datum::text("")), -1_477_818_771);
        assert_eq!(plain(DataType::INT4, Datum::Int4(1)), -1_905_060_026);
        assert_eq!(plain(DataType::INT8, Datum::Int8(1)), -1_905_060_026);
    }
}
