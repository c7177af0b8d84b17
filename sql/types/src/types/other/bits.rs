//! `bit` and `bit varying`: bits from the left, eight a byte, the last byte filled up with zeros.

use std::cmp::Ordering;

use crate::cancel;
use crate::error::{Result, SqlError, SqlState};
use crate::types::binary_io::Cursor;

/// Most bits a value may have.
const BITS_MAX: usize = i32::MAX as usize - 8;

/// A bit string.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Default)]
pub struct Bits {
    len: usize,
    bytes: Vec<u8>,
}

impl Ord for Bits {
    /// Byte by byte, then the shorter one first.
    fn cmp(&self, other: &Self) -> Ordering {
        let shared = self.bytes.len().min(other.bytes.len());
        self.bytes[..shared].cmp(&other.bytes[..shared]).then(self.len.cmp(&other.len))
    }
}

impl PartialOrd for Bits {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

fn mismatch(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::of("22026"), message)
}

/// What two strings of one length are joined by.
#[derive(Clone, Copy)]
pub enum Join {
    And,
    Or,
    Xor,
}

impl Bits {
    /// Bits in the order of an iterator.
    pub fn collect(bits: impl Iterator<Item = bool>) -> Bits {
        let mut out = Bits::default();
        for bit in bits {
            if out.len.is_multiple_of(8) {
                out.bytes.push(0);
            }
            if bit && let Some(last) = out.bytes.last_mut() {
                *last |= 0x80 >> (out.len % 8);
            }
            out.len += 1;
        }
        out
    }
    /// The lowest `len` bits of an integer, its sign carried on.
    pub fn from_integer(n: i64, len: usize) -> Bits {
        Bits::collect((0..len).rev().map(|place| if place > 63 { n < 0 } else { n >> place & 1 == 1 }))
    }
    /// Number of bits.
    pub fn len(&self) -> usize {
        self.len
    }
    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }
    /// The bytes.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }
    /// One bit, from the left.
    pub fn bit(&self, at: usize) -> bool {
        self.bytes.get(at / 8).is_some_and(|b| b >> (7 - at % 8) & 1 == 1)
    }
    /// All bits.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = bool> + ExactSizeIterator + '_ {
        (0..self.len).map(|at| self.bit(at))
    }
    /// Reads `0101`, `b0101` or `x1f`.
    ///
    /// # Errors
    /// `22P02` for another digit.
    pub(crate) fn parse(text: &str) -> Result<Bits> {
        let digit = |c: char, radix, kind| {
            c.to_digit(radix)
                .ok_or_else(|| SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, format!("\"{c}\" is not a valid {kind} digit")))
        };
        if let Some(hex) = text.strip_prefix(['x', 'X']) {
            let nibbles = hex.chars().map(|c| digit(c, 16, "hexadecimal")).collect::<Result<Vec<u32>>>()?;
            return Ok(Bits::collect(nibbles.iter().flat_map(|n| (0..4).rev().map(move |place| n >> place & 1 == 1))));
        }
        let bits = text.strip_prefix(['b', 'B']).unwrap_or(text);
        Ok(Bits::collect(bits.chars().map(|c| digit(c, 2, "binary").map(|d| d == 1)).collect::<Result<Vec<_>>>()?.into_iter()))
    }
    /// Reads a value for a type with this modifier. As in PostgreSQL, a wrong length is reported before a wrong digit.
    pub(super) fn parse_within(text: &str, typmod: i32, varying: bool) -> Result<Bits> {
        Bits::parse(text).or_else(|error| {
            let len = text.strip_prefix(['x', 'X']).map_or(text.strip_prefix(['b', 'B']).unwrap_or(text).len(), |hex| hex.len() * 4);
            if typmod > 0 {
                let zeros = Bits::collect((0..len).map(|_| false));
                if varying { zeros.within_length(typmod, false) } else { zeros.with_length(typmod, false) }?;
            }
            Err(error)
        })
    }
    /// Appends the text form.
    pub(crate) fn write(&self, out: &mut String) {
        out.extend(self.iter().map(|bit| if bit { '1' } else { '0' }));
    }
    /// Appends the binary form.
    pub(crate) fn write_binary(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&(self.len as i32).to_be_bytes());
        out.extend_from_slice(&self.bytes);
    }
    /// Reads the binary form.
    ///
    /// # Errors
    /// `22P03` for an impossible length.
    pub(super) fn read_binary(c: &mut Cursor<'_>) -> Result<Bits> {
        let len = c.i32()?;
        let len = usize::try_from(len)
            .ok()
            .filter(|n| *n <= BITS_MAX)
            .ok_or_else(|| SqlError::new(SqlState::INVALID_BINARY_REPRESENTATION, "invalid length in external bit string"))?;
        let mut bytes = c.take(len.div_ceil(8))?.to_vec();
        if let Some(last) = bytes.last_mut()
            && len % 8 != 0
        {
            *last &= 0xff << (8 - len % 8);
        }
        Ok(Bits { len, bytes })
    }
    /// Cuts or fills up to the length of `bit(n)`; an assignment refuses another length.
    ///
    /// # Errors
    /// `22026`
    pub fn with_length(self, n: i32, explicit: bool) -> Result<Bits> {
        let want = n.max(0) as usize;
        if want == self.len {
            return Ok(self);
        }
        if !explicit {
            return Err(mismatch(format!("bit string length {} does not match type bit({n})", self.len)));
        }
        Ok(Bits::collect((0..want).map(|at| at < self.len && self.bit(at))))
    }
    /// Cuts to the length of `bit varying(n)`; an assignment refuses a longer one.
    ///
    /// # Errors
    /// `22001`
    pub fn within_length(self, n: i32, explicit: bool) -> Result<Bits> {
        let most = n.max(0) as usize;
        if self.len <= most {
            return Ok(self);
        }
        if !explicit {
            return Err(SqlError::new(SqlState::STRING_DATA_RIGHT_TRUNCATION, format!("bit string too long for type bit varying({n})")));
        }
        Ok(self.slice(0, most))
    }
    /// Bits `from..to`, as far as there are any.
    pub fn slice(&self, from: usize, to: usize) -> Bits {
        Bits::collect((from.min(self.len)..to.min(self.len)).map(|at| self.bit(at)))
    }
    /// One after the other.
    pub fn concat(&self, other: &Bits) -> Bits {
        if self.len.is_multiple_of(8) {
            return Bits { len: self.len + other.len, bytes: [&self.bytes[..], &other.bytes].concat() };
        }
        Bits::collect(self.iter().chain(other.iter()))
    }
    /// Joined bit by bit.
    ///
    /// # Errors
    /// `22026` when the lengths differ.
    pub fn join(&self, other: &Bits, how: Join) -> Result<Bits> {
        if self.len != other.len {
            let word = match how {
                Join::And => "AND",
                Join::Or => "OR",
                Join::Xor => "XOR",
            };
            return Err(mismatch(format!("cannot {word} bit strings of different sizes")));
        }
        let one = |(a, b): (&u8, &u8)| match how {
            Join::And => a & b,
            Join::Or => a | b,
            Join::Xor => a ^ b,
        };
        Ok(Bits { len: self.len, bytes: self.bytes.iter().zip(&other.bytes).map(one).collect() })
    }
    /// Every bit the other way.
    pub fn not(&self) -> Bits {
        Bits::collect(self.iter().map(|bit| !bit))
    }
    /// Moved to the left by `by` places (to the right if negative), filled up with zeros.
    pub fn shift(&self, by: i64) -> Bits {
        let source = |at: usize| usize::try_from(at as i64 + by).ok().filter(|from| *from < self.len);
        Bits::collect((0..self.len).map(|at| source(at).is_some_and(|from| self.bit(from))))
    }
    /// Place of the first occurrence, from one; 0 if there is none.
    pub fn position(&self, needle: &Bits) -> Result<usize> {
        if self.len == 0 || needle.len > self.len {
            return Ok(0);
        }
        let fits = |at: usize| needle.iter().enumerate().all(|(i, bit)| self.bit(at + i) == bit);
        cancel::catch(|| cancel::checked(0..=self.len - needle.len).find(|at| fits(*at)).map_or(0, |at| at + 1))
    }
    /// The integer that these bits are, the first one its sign if they are as many as it has.
    pub fn to_integer(&self, most: usize) -> Option<i64> {
        (self.len <= most).then(|| {
            let value = self.iter().fold(0i64, |n, bit| n << 1 | i64::from(bit));
            if most == 32 { i64::from(value as i32) } else { value }
        })
    }
    /// With one bit changed.
    pub fn with_bit(&self, at: usize, bit: bool) -> Bits {
        let mut out = self.clone();
        if let Some(byte) = out.bytes.get_mut(at / 8) {
            let mask = 0x80 >> (at % 8);
            *byte = if bit { *byte | mask } else { *byte & !mask };
        }
        out
    }
    /// Bytes in the order of the values: a mark before each byte, then how many bits the last one has.
    pub(super) fn sort_key(&self) -> Vec<u8> {
        let mut out: Vec<u8> = self.bytes.iter().flat_map(|b| [1, *b]).collect();
        out.extend([0, (self.len % 8) as u8 + if self.len.is_multiple_of(8) { 8 } else { 0 }]);
        out
    }
    pub(super) fn from_sort_key(key: &[u8]) -> Option<Bits> {
        let (body, [0, last]) = key.split_last_chunk::<2>()? else { return None };
        let bytes: Vec<u8> = body.chunks_exact(2).map(|pair| pair[1]).collect();
        let len = if bytes.is_empty() { 0 } else { (bytes.len() - 1) * 8 + usize::from(*last) };
        Some(Bits { len, bytes })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bits(text: &str) -> Bits {
        Bits::parse(text).unwrap()
    }

    #[test]
    fn text_and_order() {
        let shown = |b: Bits| {
            let mut out = String::new();
            b.write(&mut out);
            out
        };
        assert_eq!(shown(bits("x1f")), "00011111");
        assert_eq!(shown(Bits::from_integer(-5, 10)), "1111111011");
        assert_eq!(shown(bits("10110").shift(2)), "11000");
        assert_eq!(shown(bits("10110").shift(-2)), "00101");
        assert_eq!(bits("0001011").position(&bits("101")).unwrap(), 4);
        let mut all = ["", "0", "1", "00", "10", "10000000", "100000000", "1000000001", "01111111", "11"].map(bits).to_vec();
        all.sort();
        assert!(all.is_sorted_by_key(Bits::sort_key), "{all:?}");
        for value in all {
            assert_eq!(Bits::from_sort_key(&value.sort_key()), Some(value));
        }
        assert!(Bits::parse("012").is_err());
    }
}
