//! The number syntax that PostgreSQL 16 added: `0x1F`, `0o17`, `0b101`, and single underscores between digits.

use num_bigint::BigUint;

use super::numeric::overflow;
use crate::error::Result;

/// No `numeric` has more bits before its point. The limit is checked first, because the conversion takes quadratic time.
const BITS_MAX: usize = 435_420;

/// The radix that a text's prefix names.
pub fn radix_of(text: &[u8]) -> Option<u32> {
    match text {
        [b'0', b'x' | b'X', ..] => Some(16),
        [b'0', b'o' | b'O', ..] => Some(8),
        [b'0', b'b' | b'B', ..] => Some(2),
        _ => None,
    }
}

/// The length of the digits that a text begins with. One underscore can precede each digit.
pub fn digits_length(text: &[u8], radix: u32) -> usize {
    let mut end = 0;
    loop {
        let digit = end + usize::from(text.get(end) == Some(&b'_'));
        if !text.get(digit).is_some_and(|byte| char::from(*byte).is_digit(radix)) {
            return end;
        }
        end = digit + 1;
    }
}

/// A number in plain decimal digits, with its sign. `None` if it does not use this syntax, or uses it wrongly.
///
/// # Errors
/// `22003` if it is too large for a `numeric`.
pub fn to_decimal(text: &str) -> Result<Option<String>> {
    let (sign, unsigned) = text.split_at(usize::from(text.starts_with(['+', '-'])));
    let bytes = unsigned.as_bytes();
    let Some(radix) = radix_of(bytes) else {
        let is_between_digits = |at: usize| at > 0 && bytes[at - 1].is_ascii_digit() && bytes.get(at + 1).is_some_and(u8::is_ascii_digit);
        let is_valid = unsigned.contains('_') && unsigned.match_indices('_').all(|(at, _)| is_between_digits(at));
        return Ok(is_valid.then(|| text.replace('_', "")));
    };
    if digits_length(&bytes[2..], radix) != bytes.len() - 2 {
        return Ok(None);
    }
    let digits = unsigned[2..].replace('_', "");
    if digits.trim_start_matches('0').len() * radix.ilog2() as usize > BITS_MAX {
        return Err(overflow());
    }
    Ok(BigUint::parse_bytes(digits.as_bytes(), radix).map(|value| format!("{sign}{value}")))
}
