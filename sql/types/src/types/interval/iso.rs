//! Intervals in ISO 8601: with designators (`P1Y2M3DT4H5M6S`), by position (`P0001-02-03T04:05:06`) or run together (`P00010203T040506`).

use super::parse::{bad, overflow};
use super::sum::{Number, Sum};
use super::{Interval, Unit};
use crate::error::Result;

/// Larger numbers lose digits as floating-point numbers.
const NUMBER_MAX: f64 = 1e15;

/// The syntax of the date or of the time.
struct Part {
    designators: &'static [(char, Unit)],
    positions: [Unit; 3],
    separator: char,
    /// Digits of the form without separators.
    width: usize,
    /// What a fraction counts in that form.
    fraction: Unit,
}

const DATE: Part = Part {
    designators: &[('y', Unit::Year), ('m', Unit::Month), ('w', Unit::Week), ('d', Unit::Day)],
    positions: [Unit::Year, Unit::Month, Unit::Day],
    separator: '-',
    width: 8,
    fraction: Unit::Day,
};

const TIME: Part = Part {
    designators: &[('h', Unit::Hour), ('m', Unit::Minute), ('s', Unit::Second)],
    positions: [Unit::Hour, Unit::Minute, Unit::Second],
    separator: ':',
    width: 6,
    fraction: Unit::Micro,
};

/// `rest` is what follows the `P`, in lower case. `text` is the whole input, for messages.
pub(super) fn parse(rest: &str, text: &str) -> Result<Interval> {
    let (date, time) = rest.split_once('t').unwrap_or((rest, ""));
    let mut sum = Sum::default();
    for (part, rest) in [(&DATE, date), (&TIME, time)].into_iter().filter(|(_, rest)| !rest.is_empty()) {
        Reader { rest, text, sum: &mut sum }.read(part)?;
    }
    sum.finish()
}

struct Reader<'a> {
    rest: &'a str,
    text: &'a str,
    sum: &'a mut Sum,
}

impl Reader<'_> {
    fn read(&mut self, part: &Part) -> Result<()> {
        let digits = self.rest.trim_start_matches('-').bytes().take_while(u8::is_ascii_digit).count();
        let first = self.number()?;
        if self.rest.is_empty() && digits == part.width {
            let fields = [first.whole / 10_000, first.whole / 100 % 100, first.whole % 100];
            fields.into_iter().zip(part.positions).try_for_each(|(field, unit)| self.add(Number::whole(field), unit))?;
            return self.add(Number { whole: 0, ..first }, part.fraction);
        }
        if self.rest.is_empty() || self.rest.starts_with(part.separator) {
            return self.by_position(part, first);
        }
        let mut next = first;
        loop {
            let found = part.designators.iter().find(|(letter, _)| self.rest.starts_with(*letter));
            self.add(next, found.ok_or_else(|| bad(self.text))?.1)?;
            self.rest = &self.rest[1..];
            if self.rest.is_empty() {
                return Ok(());
            }
            next = self.number()?;
        }
    }

    fn by_position(&mut self, part: &Part, first: Number) -> Result<()> {
        self.add(first, part.positions[0])?;
        for unit in &part.positions[1..] {
            let Some(rest) = self.rest.strip_prefix(part.separator) else { break };
            self.rest = rest;
            let next = self.number()?;
            self.add(next, *unit)?;
        }
        if self.rest.is_empty() { Ok(()) } else { Err(bad(self.text)) }
    }

    fn add(&mut self, number: Number, unit: Unit) -> Result<()> {
        self.sum.add(number, unit).ok_or_else(|| overflow(self.text))
    }

    /// A number, which can have an exponent.
    fn number(&mut self) -> Result<Number> {
        let bytes = self.rest.as_bytes();
        let is_sign = |at: usize| matches!(bytes[at], b'+' | b'-') && (at == 0 || bytes[at - 1] == b'e');
        let belongs = |at: usize| matches!(bytes[at], b'0'..=b'9' | b'.' | b'e') || is_sign(at);
        let (number, rest) = self.rest.split_at((0..bytes.len()).take_while(|at| belongs(*at)).count());
        let value = number.parse::<f64>().ok().filter(|value| value.is_finite()).ok_or_else(|| bad(self.text))?;
        if value.abs() > NUMBER_MAX {
            return Err(overflow(self.text));
        }
        self.rest = rest;
        Ok(Number { whole: value as i64, fraction: value.fract() })
    }
}
