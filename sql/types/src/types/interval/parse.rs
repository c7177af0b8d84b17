//! Text input of intervals: PostgreSQL's own (`1 year 2 mons 3 days 04:05:06`, with `ago`), SQL standard (`1-2 3 4:05:06`)
//! and ISO 8601 (`P1Y2M3DT4H5M6S`, `P0001-02-03T04:05:06`).

use super::sum::{Number, Sum};
use super::{DAY, FULL_PRECISION, FULL_RANGE, HOUR, Interval, MINUTE, MONTH, SECOND, YEAR, apply_typmod, iso};
use crate::error::{Result, SqlError, SqlState};
use crate::types::context::SessionView;
use crate::types::datetime::{MICROS_PER_HOUR, MICROS_PER_MINUTE};
use crate::types::release::Release;

pub(super) fn bad(text: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_DATETIME_FORMAT, format!("invalid input syntax for type interval: \"{text}\""))
}

pub(super) fn overflow(text: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_INTERVAL, format!("interval field value out of range: \"{text}\""))
}

/// What a number in front of a unit counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    Micro,
    Milli,
    Second,
    Minute,
    Hour,
    Day,
    Week,
    Month,
    Quarter,
    Year,
    Decade,
    Century,
    Millennium,
}

/// A unit by its name, abbreviations included.
pub(crate) fn unit(word: &str) -> Option<Unit> {
    // PostgreSQL compares ten characters only.
    Some(match word.get(..10).unwrap_or(word) {
        "us" | "usec" | "usecs" | "usecond" | "useconds" | "microsecon" => Unit::Micro,
        "ms" | "msec" | "msecs" | "msecond" | "mseconds" | "millisecon" => Unit::Milli,
        "s" | "sec" | "secs" | "second" | "seconds" => Unit::Second,
        "m" | "min" | "mins" | "minute" | "minutes" => Unit::Minute,
        "h" | "hr" | "hrs" | "hour" | "hours" => Unit::Hour,
        "d" | "day" | "days" => Unit::Day,
        "w" | "week" | "weeks" => Unit::Week,
        "mon" | "mons" | "month" | "months" => Unit::Month,
        "qtr" | "quarter" | "quarters" => Unit::Quarter,
        "y" | "yr" | "yrs" | "year" | "years" => Unit::Year,
        "dec" | "decs" | "decade" | "decades" => Unit::Decade,
        "c" | "cent" | "century" | "centuries" => Unit::Century,
        "mil" | "mils" | "millennia" | "millennium" => Unit::Millennium,
        _ => return None,
    })
}

fn number(text: &str) -> Option<Number> {
    let (negative, digits) = match text.as_bytes().first()? {
        b'-' => (true, &text[1..]),
        b'+' => (false, &text[1..]),
        _ => (false, text),
    };
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    if whole.len() + fraction.len() == 0 || !whole.bytes().chain(fraction.bytes()).all(|b| b.is_ascii_digit()) {
        return None;
    }
    let sign = if negative { "-" } else { "" };
    let whole = if whole.is_empty() { 0 } else { format!("{sign}{whole}").parse::<i64>().ok()? };
    let fraction = if fraction.is_empty() { 0.0 } else { format!("{sign}0.{fraction}").parse::<f64>().ok()? };
    Some(Number { whole, fraction })
}

/// The value of `infinity`, `+infinity` or `-infinity`.
fn infinite(lower: &str) -> Option<Interval> {
    let sign = lower.strip_suffix("infinity")?.trim_start_matches('@').trim_ascii();
    matches!(sign, "" | "+" | "-").then(|| Interval::infinite(sign != "-"))
}

/// Reads an interval; `typmod` says what a bare number counts and is applied to the result.
pub fn parse_interval(text: &str, typmod: i32, session: &SessionView) -> Result<Interval> {
    let trimmed = text.trim_matches(|c: char| c.is_ascii_whitespace());
    let lower = trimmed.to_ascii_lowercase();
    if let Some(infinite) = infinite(&lower) {
        return Ok(infinite);
    }
    let range = if typmod < 0 { FULL_RANGE } else { (typmod >> 16) & FULL_RANGE };
    let parsed = match lower.strip_prefix('p') {
        Some(rest) if !rest.is_empty() => iso::parse(rest, text)?,
        _ => parse_words(&lower, text, range, session.intervalstyle == "sql_standard")?,
    };
    // Release 15 takes the extreme fields for a finite interval, which has no representation here.
    let parsed = if parsed.is_finite() || session.release() >= Release::Pg18 { parsed } else { parsed.finite()? };
    if typmod < 0 || (range == FULL_RANGE && typmod & FULL_PRECISION == FULL_PRECISION) { Ok(parsed) } else { apply_typmod(parsed, typmod) }
}

/// One token of the traditional form.
#[derive(Debug)]
enum Token<'a> {
    Number(&'a str),
    /// `[±]h:m[:s]`
    Clock(&'a str),
    /// `[±]y-m`
    YearMonth(&'a str),
    Word(&'a str),
}

fn tokens<'a>(lower: &'a str, text: &str) -> Result<Vec<Token<'a>>> {
    let bytes = lower.as_bytes();
    let mut out = Vec::new();
    let mut i = 0;
    while i < bytes.len() {
        let b = bytes[i];
        if b.is_ascii_whitespace() || matches!(b, b'@' | b',' | b';' | b'(' | b')') {
            i += 1;
            continue;
        }
        let start = i;
        if b.is_ascii_alphabetic() {
            while i < bytes.len() && bytes[i].is_ascii_alphabetic() {
                i += 1;
            }
            out.push(Token::Word(&lower[start..i]));
            if bytes.get(i) == Some(&b'.') {
                i += 1;
            }
            continue;
        }
        if matches!(b, b'+' | b'-') {
            i += 1;
            // A sign may stand apart from its number.
            while bytes.get(i).is_some_and(u8::is_ascii_whitespace) {
                i += 1;
            }
        }
        let digits = i;
        while i < bytes.len() && (bytes[i].is_ascii_digit() || bytes[i] == b'.') {
            i += 1;
        }
        if i == digits {
            return Err(bad(text));
        }
        match bytes.get(i) {
            Some(b':') => {
                while i < bytes.len() && (bytes[i].is_ascii_digit() || matches!(bytes[i], b'.' | b':')) {
                    i += 1;
                }
                out.push(Token::Clock(&lower[start..i]));
            }
            Some(b'-') if bytes.get(i + 1).is_some_and(u8::is_ascii_digit) => {
                i += 1;
                while i < bytes.len() && bytes[i].is_ascii_digit() {
                    i += 1;
                }
                out.push(Token::YearMonth(&lower[start..i]));
            }
            _ => out.push(Token::Number(&lower[start..i])),
        }
    }
    Ok(out)
}

fn compact(text: &str) -> String {
    text.chars().filter(|c| !c.is_ascii_whitespace()).collect()
}

/// Micros of `[±]h:m[:s]`; two fields are minutes and seconds where the modifier says so.
fn clock(token: &str, range: i32, text: &str) -> Result<i64> {
    let token = compact(token);
    let negative = token.starts_with('-');
    let body = token.trim_start_matches(['+', '-']);
    let parts: Vec<&str> = body.split(':').collect();
    let int = |s: &str| {
        let is_number = !s.is_empty() && s.bytes().all(|byte| byte.is_ascii_digit());
        s.parse::<i64>().map(i128::from).map_err(|_| if is_number { overflow(text) } else { bad(text) })
    };
    let seconds = |s: &str| {
        number(s).map(|n| i128::from(n.whole) * 1_000_000 + (n.fraction * 1e6).round_ties_even() as i128).ok_or_else(|| bad(text))
    };
    let (h, m, s) = match parts[..] {
        [m, s] if range == MINUTE | SECOND || s.contains('.') => (0, int(m)?, seconds(s)?),
        [h, m] => (int(h)?, int(m)?, 0),
        [h, m, s] => (int(h)?, int(m)?, if s.is_empty() { 0 } else { seconds(s)? }),
        _ => return Err(bad(text)),
    };
    if m > 59 || s >= 61_000_000 {
        return Err(overflow(text));
    }
    let micros = h * i128::from(MICROS_PER_HOUR) + m * i128::from(MICROS_PER_MINUTE) + s;
    i64::try_from(if negative { -micros } else { micros }).map_err(|_| overflow(text))
}

/// What a number without a unit counts, by the modifier.
fn default_unit(range: i32) -> Unit {
    match range {
        YEAR => Unit::Year,
        r if r == MONTH || r == YEAR | MONTH => Unit::Month,
        DAY => Unit::Day,
        r if r == HOUR || r == DAY | HOUR => Unit::Hour,
        r if r == MINUTE || r == HOUR | MINUTE || r == DAY | HOUR | MINUTE => Unit::Minute,
        _ => Unit::Second,
    }
}

fn parse_words(lower: &str, text: &str, range: i32, sql_standard: bool) -> Result<Interval> {
    let all = tokens(lower, text)?;
    if all.is_empty() {
        return Err(bad(text));
    }
    // SQL standard: a minus in front of the first field negates every unsigned one.
    let signs =
        all.iter().filter(|t| matches!(t, Token::Number(s) | Token::Clock(s) | Token::YearMonth(s) if s.starts_with(['+', '-']))).count();
    let leading_minus = matches!(all[0], Token::Number(s) | Token::Clock(s) | Token::YearMonth(s) if s.starts_with('-'));
    let negate_all = sql_standard && leading_minus && signs == 1;
    let mut sum = Sum::default();
    let mut ago = false;
    // From the right: a number belongs to the unit after it, or to the kind of field after it.
    let mut pending: Option<Unit> = None;
    let mut next_default = None;
    let mut seen: Vec<Unit> = Vec::new();
    for (i, token) in all.iter().enumerate().rev() {
        match token {
            Token::Word("ago") if i == all.len() - 1 => ago = true,
            Token::Word(word) => {
                if pending.is_some() {
                    return Err(bad(text));
                }
                pending = Some(unit(&word[..word.len().min(12)]).ok_or_else(|| bad(text))?);
            }
            Token::Clock(s) => {
                const CLOCK: [Unit; 5] = [Unit::Hour, Unit::Minute, Unit::Second, Unit::Milli, Unit::Micro];
                if pending.take().is_some_and(|u| !matches!(u, Unit::Hour | Unit::Minute | Unit::Second))
                    || CLOCK.iter().any(|u| seen.contains(u))
                {
                    return Err(bad(text));
                }
                let micros = clock(s, range, text)?;
                sum.add(Number::whole(if negate_all && i > 0 { -micros } else { micros }), Unit::Micro).ok_or_else(|| overflow(text))?;
                seen.extend(CLOCK);
                // A number in front of a clock counts days.
                next_default = Some(Unit::Day);
            }
            Token::YearMonth(s) => {
                if pending.take().is_some_and(|u| u != Unit::Year && u != Unit::Month) {
                    return Err(bad(text));
                }
                let s = compact(s);
                let negative = s.starts_with('-');
                let body = s.trim_start_matches(['+', '-']);
                let (years, months) = body.split_once('-').ok_or_else(|| bad(text))?;
                let (y, m) = (years.parse::<i64>().map_err(|_| bad(text))?, months.parse::<i64>().map_err(|_| bad(text))?);
                if m > 11 {
                    return Err(overflow(text));
                }
                let months = y.saturating_mul(12).saturating_add(m);
                let months = if negative || (negate_all && i > 0) { -months } else { months };
                sum.add(Number::whole(months), Unit::Month).ok_or_else(|| overflow(text))?;
                seen.extend([Unit::Year, Unit::Month]);
            }
            Token::Number(s) => {
                let mut n = number(&compact(s)).ok_or_else(|| overflow(text))?;
                if negate_all && i > 0 {
                    n = Number { whole: -n.whole, fraction: -n.fraction };
                }
                let unit = match (pending.take(), next_default.take()) {
                    (Some(unit), _) | (None, Some(unit)) => unit,
                    // Only the last field may go without a unit.
                    (None, None) if i == all.len() - 1 => default_unit(range),
                    (None, None) => return Err(bad(text)),
                };
                // Seconds with a fraction say what milliseconds and microseconds would.
                let parts: &[Unit] =
                    if unit == Unit::Second && s.contains('.') { &[Unit::Second, Unit::Milli, Unit::Micro] } else { &[unit] };
                if parts.iter().any(|u| seen.contains(u)) {
                    return Err(bad(text));
                }
                // A number in front of hours counts days.
                next_default = matches!(unit, Unit::Hour).then_some(Unit::Day);
                seen.extend(parts);
                sum.add(n, unit).ok_or_else(|| overflow(text))?;
                // `3 4:05` and `1-2 3`: handled above; `3 days 4` leaves 4 as seconds.
            }
        }
    }
    if pending.is_some() || seen.is_empty() {
        return Err(bad(text));
    }
    if ago {
        sum = sum.negated().ok_or_else(|| overflow(text))?;
    }
    sum.finish()
}
