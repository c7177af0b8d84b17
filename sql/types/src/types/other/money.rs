//! `money`: hundredths in 64 bits, written as the C locale has it: `$1,234.56`.

use std::fmt::Write;

use crate::error::{Result, SqlError, SqlState};

/// Hundredths in one.
pub const PARTS: i64 = 100;

/// `22003 money out of range`
#[cold]
pub fn out_of_range() -> SqlError {
    SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "money out of range")
}

/// Reads an amount: an optional sign or parentheses, a dollar sign, digits with commas anywhere, a fraction that is rounded.
/// Without digits it is zero.
///
/// # Errors
/// `22P02`, `22003`
pub fn parse(text: &str) -> Result<i64> {
    let bad = || crate::types::text_io::bad_syntax("money", text);
    let range = || SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, format!("value \"{text}\" is out of range for type money"));
    let mut rest = text.trim_start();
    let mut negative = false;
    // Sign and currency come in any order.
    loop {
        let before = rest.len();
        rest = rest.strip_prefix('$').unwrap_or(rest).trim_start();
        if let Some(after) = rest.strip_prefix(['-', '(']) {
            (negative, rest) = (true, after.trim_start());
        } else if let Some(after) = rest.strip_prefix('+') {
            rest = after.trim_start();
        }
        if rest.len() == before {
            break;
        }
    }
    // Counted downwards: there is one more negative number than positive ones.
    let (mut value, mut places, mut seen) = (0i64, 0u32, false);
    let mut chars = rest.char_indices().peekable();
    let mut end = rest.len();
    while let Some(&(at, c)) = chars.peek() {
        match c {
            '0'..='9' if places < 2 => {
                let digit = i64::from(c as u8 - b'0');
                value = value.checked_mul(10).and_then(|v| v.checked_sub(digit)).ok_or_else(range)?;
                places += u32::from(seen);
            }
            '0'..='9' => {
                end = at;
                break;
            }
            '.' if !seen => seen = true,
            ',' => {}
            _ => {
                end = at;
                break;
            }
        }
        chars.next();
    }
    value = value.checked_mul(10i64.pow(2 - places)).ok_or_else(range)?;
    let mut tail = &rest[end..];
    if tail.starts_with(|c: char| c >= '5' && c.is_ascii_digit()) {
        value = value.checked_sub(1).ok_or_else(range)?;
    }
    tail = tail.trim_start_matches(|c: char| c.is_ascii_digit());
    for c in tail.chars() {
        match c {
            '-' => negative = true,
            ')' | '$' | '+' => {}
            c if c.is_ascii_whitespace() => {}
            _ => return Err(bad()),
        }
    }
    if negative { Ok(value) } else { value.checked_neg().ok_or_else(range) }
}

/// Appends `$1,234.56` or `-$1,234.56`.
pub(crate) fn write(value: i64, out: &mut String) {
    let whole = (value.unsigned_abs() / 100).to_string();
    out.push_str(if value < 0 { "-$" } else { "$" });
    for (i, digit) in whole.chars().enumerate() {
        if i > 0 && (whole.len() - i).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    let _ = write!(out, ".{:02}", value.unsigned_abs() % 100);
}

const SMALL: [&str; 28] = [
    "zero",
    "one",
    "two",
    "three",
    "four",
    "five",
    "six",
    "seven",
    "eight",
    "nine",
    "ten",
    "eleven",
    "twelve",
    "thirteen",
    "fourteen",
    "fifteen",
    "sixteen",
    "seventeen",
    "eighteen",
    "nineteen",
    "twenty",
    "thirty",
    "forty",
    "fifty",
    "sixty",
    "seventy",
    "eighty",
    "ninety",
];

/// A number below a thousand in words.
fn below_thousand(value: u64) -> String {
    let small = |n: u64| SMALL[n as usize];
    let rest = value % 100;
    let rest_words = match rest {
        0..=20 => small(rest).to_owned(),
        _ if rest.is_multiple_of(10) => small(rest / 10 + 18).to_owned(),
        _ => format!("{} {}", small(rest / 10 + 18), small(rest % 10)),
    };
    match (value / 100, rest) {
        (0, _) => rest_words,
        (hundreds, 0) => format!("{} hundred", small(hundreds)),
        (hundreds, 1..=19) => format!("{} hundred and {rest_words}", small(hundreds)),
        (hundreds, _) => format!("{} hundred {rest_words}", small(hundreds)),
    }
}

/// `cash_words`: `One hundred twenty three dollars and forty five cents`.
pub fn words(value: i64) -> String {
    let amount = value.unsigned_abs();
    let (cents, mut dollars) = (amount % 100, amount / 100);
    let whole = dollars;
    let mut out = if value < 0 { "minus ".to_owned() } else { String::new() };
    for (unit, name) in [
        (1_000_000_000_000_000, "quadrillion"),
        (1_000_000_000_000, "trillion"),
        (1_000_000_000, "billion"),
        (1_000_000, "million"),
        (1_000, "thousand"),
    ] {
        if dollars >= unit {
            out.push_str(&format!("{} {name} ", below_thousand(dollars / unit)));
            dollars %= unit;
        }
    }
    if whole == 0 {
        out.push_str("zero");
    } else if dollars > 0 {
        out.push_str(&below_thousand(dollars));
    }
    out = format!("{} {} and ", out.trim_end(), if whole == 1 { "dollar" } else { "dollars" });
    out.push_str(&format!("{} {}", below_thousand(cents), if cents == 1 { "cent" } else { "cents" }));
    out[..1].to_ascii_uppercase() + &out[1..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts() {
        let case = |text: &str| {
            let mut out = String::new();
            match parse(text) {
                Ok(v) => write(v, &mut out),
                Err(e) => out = e.message,
            }
            out
        };
        assert_eq!(case("$123,456.789"), "$123,456.79");
        assert_eq!(case("(1)"), "-$1.00");
        assert_eq!(case("-$12,3"), "-$123.00");
        assert_eq!(case("-92233720368547758.08"), "-$92,233,720,368,547,758.08");
        assert_eq!(case("92233720368547758.08"), "value \"92233720368547758.08\" is out of range for type money");
        assert_eq!(case("\\x5"), "invalid input syntax for type money: \"\\x5\"");
        assert_eq!(words(12_345), "One hundred twenty three dollars and forty five cents");
    }
}
