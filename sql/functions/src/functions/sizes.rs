//! Sizes as people write them: `pg_size_pretty(numeric)`, `pg_size_bytes`.

use super::args::{Entry, invalid, numeric, s, text, txt};
use crate::error::{Result, SqlState};
use crate::types::{Datum, Numeric};

/// Units with the power of two that they are.
const UNITS: [(&str, u32); 6] = [("bytes", 0), ("kB", 10), ("MB", 20), ("GB", 30), ("TB", 40), ("PB", 50)];

/// Up to this many of a unit are not shown in the next one.
const SHOWN_MAX: i64 = 10 * 1024;

fn bytes(input: &str) -> Result<Datum> {
    let bad = || invalid(format!("invalid size: \"{input}\""));
    let trimmed = input.trim();
    let end = number_length(trimmed);
    let number = Numeric::parse(&trimmed[..end]).map_err(|_| bad())?;
    let unit = trimmed[end..].trim();
    let shift = match UNITS.iter().find(|(name, _)| name.eq_ignore_ascii_case(unit)) {
        _ if unit.is_empty() => 0,
        Some((_, shift)) => *shift,
        None => {
            let hint = "Valid units are \"bytes\", \"kB\", \"MB\", \"GB\", \"TB\", and \"PB\".";
            return Err(bad().detail(format!("Invalid size unit: \"{unit}\".")).hint(hint));
        }
    };
    number.mul(&Numeric::from(1i64 << shift))?.to_integer("bigint").map(Datum::Int8)
}

/// How long the number is that a text begins with.
fn number_length(text: &str) -> usize {
    let b = text.as_bytes();
    let digits = |from: usize| from + b[from.min(b.len())..].iter().take_while(|c| c.is_ascii_digit()).count();
    let mut end = digits(usize::from(text.starts_with(['-', '+'])));
    if b.get(end) == Some(&b'.') {
        end = digits(end + 1);
    }
    if matches!(b.get(end), Some(b'e' | b'E')) {
        let sign = usize::from(matches!(b.get(end + 1), Some(b'+' | b'-')));
        let after = digits(end + 1 + sign);
        if after > end + 1 + sign {
            end = after;
        }
    }
    end
}

fn pretty(size: &Numeric) -> Result<Datum> {
    if size.abs() < Numeric::from(SHOWN_MAX) {
        return Ok(txt(format!("{size} bytes")));
    }
    // One bit more than the unit has, for rounding halves away from zero.
    let mut rest = size.div_trunc(&Numeric::from(512))?;
    for (name, shift) in &UNITS[1..] {
        if rest.abs() < Numeric::from(SHOWN_MAX * 2 - 1) || *shift == 50 {
            let rounded = rest.add(&Numeric::from(i64::from(rest.signum())))?.div_trunc(&Numeric::from(2))?;
            return Ok(txt(format!("{rounded} {name}")));
        }
        rest = rest.div_trunc(&Numeric::from(1024))?;
    }
    super::args::err(SqlState::INTERNAL_ERROR, "a size without a unit")
}

pub(super) const ENTRIES: &[Entry] =
    &[s("pg_size_bytes", |_, x| bytes(text(&x[0])?)), s("pg_size_pretty_numeric", |_, x| pretty(numeric(&x[0])?))];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes() {
        let shown = |text: &str| pretty(&Numeric::parse(text).unwrap()).unwrap().as_str().unwrap().to_owned();
        assert_eq!(shown("10239.5"), "10239.5 bytes");
        assert_eq!(shown("10240"), "10 kB");
        assert_eq!(shown("-1000000000"), "-954 MB");
        assert_eq!(shown("1e20"), "88818 PB");
        assert_eq!(bytes(" -.1 kb ").unwrap().as_i64(), Some(-102));
        assert_eq!(bytes("1 XB").unwrap_err().message, "invalid size: \"1 XB\"");
    }
}
