//! Dates and times as people and spreadsheets write them: `2024-01-31`, `31.01.2024`, `1/31/2024 5:30 PM`, `31 Jan 2024`, `2024-01-31T12:00:00Z`.
//!
//! With slashes or dashes and the year last, the day or the month may come first: `03/04/2025` is read both ways, and the whole file decides. With a year of two digits, that may come first too: `24-01-31`.

use std::fmt::Write as _;

/// What comes first in a date that does not show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum DateOrder {
    /// `31/01/2024`
    Dmy,
    /// `01/31/2024`
    Mdy,
    /// `24-01-31`
    Ymd,
}

/// What is there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    /// A day.
    Date,
    /// A day and a time of day.
    Timestamp,
    /// The same with an offset.
    Instant,
}

/// A date that was understood.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Date {
    /// As SQL writes it: `2024-01-31 12:00:00+02:00`.
    pub iso: String,
    /// Its year.
    pub year: u32,
    /// What it has.
    pub kind: Kind,
    /// The order of day and month was asked for, not seen.
    pub by_order: bool,
    /// The year is written with two digits.
    pub short_year: bool,
}

/// What the user has said about dates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Calendar {
    /// The first of the hundred years that two digits stand for.
    pub first_year: u32,
    /// The month comes first even in dates with points.
    pub month_first: bool,
}

const MONTHS: [&str; 12] =
    ["january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november", "december"];

/// Two digits for a year: from here on they are of the last century, as in PostgreSQL.
pub(crate) const FIRST_YEAR_DEFAULT: u32 = 1970;

impl Date {
    /// Reads `text` as if no flag were given.
    pub fn read(text: &str, order: DateOrder) -> Option<Date> {
        Date::read_in(text, order, Calendar { first_year: FIRST_YEAR_DEFAULT, month_first: false })
    }

    /// Reads `text`.
    pub(crate) fn read_in(text: &str, order: DateOrder, calendar: Calendar) -> Option<Date> {
        let text = text.trim();
        // Most cells of most files are none, and are told quickly.
        let between = text.bytes().filter(|byte| matches!(byte, b'-' | b'/' | b'.' | b' ')).count();
        if text.len() < 6 || between < 2 || !text.bytes().any(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let (day, rest) = split_day(text)?;
        let short_year = day.split(|c: char| !c.is_ascii_digit()).all(|digits| digits.len() < 4);
        let ((year, month, day), by_order) = read_day(day, order, calendar)?;
        let mut iso = format!("{year:04}-{month:02}-{day:02}");
        let kind = if rest.is_empty() { Kind::Date } else { append_time(rest, &mut iso)? };
        Some(Date { iso, year, kind, by_order, short_year })
    }
}

/// A time of day, or a duration of more than a day, as SQL writes it. `true`: it is longer than a day.
pub(crate) fn read_time(text: &str) -> Option<(String, bool)> {
    let text = text.trim();
    let hours = text.split_once(':')?.0.parse::<u32>().ok()?;
    if text.contains(['+', '-', 'Z', 'z']) {
        return None;
    }
    let mut out = String::new();
    if hours >= 24 {
        let rest = text.split_once(':').map(|(_, rest)| rest).filter(|rest| rest.ends_with(|c: char| c.is_ascii_digit()))?;
        append_time(&format!("00:{rest}"), &mut out)?;
        return Some((format!("{hours}{}", out.strip_prefix(" 00")?), true));
    }
    (append_time(text, &mut out)? == Kind::Timestamp).then(|| (out.trim_start().to_owned(), false))
}

/// The digits of a fraction of a second in a time or a timestamp, without trailing zeros.
pub(crate) fn second_digits(text: &str) -> usize {
    let Some((_, clock)) = text.split_once(':') else { return 0 };
    let Some((_, fraction)) = clock.split_once(['.', ',']) else { return 0 };
    fraction.split(|c: char| !c.is_ascii_digit()).next().unwrap_or_default().trim_end_matches('0').len()
}

/// Cuts at the space, comma or T between day and time.
fn split_day(text: &str) -> Option<(&str, &str)> {
    let Some(colon) = text.find(':') else { return Some((text, "")) };
    // The hour stands right before the first colon.
    let hour = text[..colon].rfind(|c: char| !c.is_ascii_digit())?;
    let day = text[..hour].trim_end_matches([',', ' ']);
    matches!(text.as_bytes()[hour], b' ' | b'T' | b't').then(|| (day, &text[hour + 1..]))
}

fn number(text: &str, digits: std::ops::RangeInclusive<usize>) -> Option<u32> {
    (digits.contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit())).then(|| text.parse().ok())?
}

fn full_year(text: &str, first_year: u32) -> Option<u32> {
    match number(text, 4..=4) {
        Some(year) => Some(year).filter(|year| *year > 0),
        None => number(text, 2..=2).map(|year| first_year + (year + 100 - first_year % 100) % 100),
    }
}

fn month_named(text: &str) -> Option<u32> {
    let text = text.trim_end_matches('.').to_ascii_lowercase();
    let at = MONTHS.iter().position(|month| text.len() >= 3 && month.starts_with(&text) || (text == "sept" && *month == "september"))?;
    Some(at as u32 + 1)
}

type Day = (u32, u32, u32);

fn read_day(text: &str, order: DateOrder, calendar: Calendar) -> Option<(Day, bool)> {
    let full_year = |text| full_year(text, calendar.first_year);
    let parts: Vec<&str> = text.split(['-', '/', '.', ' ', ',']).filter(|part| !part.is_empty()).collect();
    let [one, two, three] = parts[..] else { return None };
    // One separator throughout, but for the written-out forms.
    let separators: Vec<char> = text.chars().filter(|c| matches!(c, '-' | '/' | '.' | ' ' | ',')).collect();
    if let Some(month) = month_named(two) {
        if one.len() == 4 || (order == DateOrder::Ymd && three.len() == 2 && one.len() == 2) {
            return checked(full_year(one)?, month, number(three, 1..=2)?).map(|day| (day, one.len() == 2));
        }
        return checked(full_year(three)?, month, number(one, 1..=2)?).map(|day| (day, false));
    }
    if let Some(month) = month_named(one) {
        return checked(number(three, 4..=4)?, month, number(two, 1..=2)?).map(|day| (day, false));
    }
    let [first, second] = separators[..] else { return None };
    if first != second || !matches!(first, '-' | '/' | '.') {
        return None;
    }
    if let Some(year) = number(one, 4..=4) {
        return checked(year, number(two, 1..=2)?, number(three, 1..=2)?).map(|day| (day, false));
    }
    if order == DateOrder::Ymd && three.len() <= 2 {
        return checked(full_year(one)?, number(two, 2..=2)?, number(three, 2..=2)?).map(|day| (day, true));
    }
    let (one, two, year) = (number(one, 1..=2)?, number(two, 1..=2)?, full_year(three)?);
    // 1.2.10 is a version; as a date it is written 01.02.10.
    if first == '.' && text.len() < 8 {
        return None;
    }
    // With points, the day comes first unless a flag says otherwise.
    if (first == '.' && !calendar.month_first) || order == DateOrder::Dmy {
        return checked(year, two, one).map(|day| (day, first != '.' && one != two));
    }
    checked(year, one, two).filter(|_| order == DateOrder::Mdy).map(|day| (day, one != two))
}

fn checked(year: u32, month: u32, day: u32) -> Option<Day> {
    let leap = year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400));
    let days = match month {
        2 => 28 + u32::from(leap),
        4 | 6 | 9 | 11 => 30,
        1..=12 => 31,
        _ => return None,
    };
    ((1..=days).contains(&day) && year > 0).then_some((year, month, day))
}

/// Appends ` 17:30:00+02:00` for `5:30 PM +0200`.
fn append_time(text: &str, out: &mut String) -> Option<Kind> {
    let end = text.find(|c: char| !(c.is_ascii_digit() || matches!(c, ':' | '.' | ','))).unwrap_or(text.len());
    let (clock, mut zone) = (&text[..end], text[end..].trim());
    let half = zone.get(..2).filter(|half| half.eq_ignore_ascii_case("am") || half.eq_ignore_ascii_case("pm"));
    if half.is_some() {
        zone = zone[2..].trim();
    }
    let mut parts = clock.split(':');
    let (hour, minute) = (number(parts.next()?, 1..=2)?, number(parts.next()?, 2..=2)?);
    let (second, fraction) = match parts.next() {
        None => (0, ""),
        Some(seconds) => {
            let (whole, fraction) = seconds.split_once(['.', ',']).unwrap_or((seconds, ""));
            (number(whole, 2..=2)?, fraction)
        }
    };
    let hour = match half {
        None => hour,
        Some(_) if !(1..=12).contains(&hour) => return None,
        Some(half) => hour % 12 + if half.eq_ignore_ascii_case("pm") { 12 } else { 0 },
    };
    if parts.next().is_some() || hour > 23 || minute > 59 || second > 59 || !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    write!(out, " {hour:02}:{minute:02}:{second:02}").ok()?;
    let fraction = fraction.trim_end_matches('0');
    if !fraction.is_empty() {
        write!(out, ".{fraction}").ok()?;
    }
    if zone.is_empty() {
        return Some(Kind::Timestamp);
    }
    out.push_str(&offset(zone)?);
    Some(Kind::Instant)
}

/// `Z`, `UTC`, `+02`, `+0200` and `+02:00` as `+02:00`.
fn offset(zone: &str) -> Option<String> {
    if ["z", "utc", "gmt"].iter().any(|name| zone.eq_ignore_ascii_case(name)) {
        return Some("+00:00".into());
    }
    let sign = zone.chars().next().filter(|sign| matches!(sign, '+' | '-'))?;
    let digits = Some(zone[1..].replace(':', "")).filter(|digits| digits.is_ascii())?;
    let (hours, minutes) = match digits.len() {
        2 => (digits.as_str(), "00"),
        4 => digits.split_at(2),
        _ => return None,
    };
    (number(hours, 2..=2)? <= 15 && number(minutes, 2..=2)? <= 59).then(|| format!("{sign}{hours}:{minutes}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> [String; 2] {
        [DateOrder::Dmy, DateOrder::Mdy].map(|order| Date::read(text, order).map_or("-".into(), |date| date.iso))
    }

    #[test]
    fn what_comes_first_may_be_open() {
        for (text, day_first, month_first) in [
            ("2024-01-31", "2024-01-31", "2024-01-31"),
            ("2024/1/31", "2024-01-31", "2024-01-31"),
            ("03/04/2025", "2025-04-03", "2025-03-04"),
            ("03-04-25", "2025-04-03", "2025-03-04"),
            ("31/01/2024", "2024-01-31", "-"),
            ("1/31/2024", "-", "2024-01-31"),
            ("03.04.2025", "2025-04-03", "2025-04-03"),
            ("31 Jan 2024", "2024-01-31", "2024-01-31"),
            ("31-Jan-99", "1999-01-31", "1999-01-31"),
            ("January 31, 2024", "2024-01-31", "2024-01-31"),
            ("29.02.2023", "-", "-"),
            ("2024-01-31T12:00", "2024-01-31 12:00:00", "2024-01-31 12:00:00"),
            ("2024-01-31 12:00:00.250Z", "2024-01-31 12:00:00.25+00:00", "2024-01-31 12:00:00.25+00:00"),
            ("2024-01-31 12:00:00 -0430", "2024-01-31 12:00:00-04:30", "2024-01-31 12:00:00-04:30"),
            ("1/31/2024 5:30 PM", "-", "2024-01-31 17:30:00"),
            ("1/31/2024, 12:05:06 am", "-", "2024-01-31 00:05:06"),
            ("1.2.3", "-", "-"),
            ("1.2.10", "-", "-"),
            ("01.02.10", "2010-02-01", "2010-02-01"),
            ("1.2.2010", "2010-02-01", "2010-02-01"),
            ("12.5.2024 25:00", "-", "-"),
            ("20240131", "-", "-"),
            ("10-20-30-40", "-", "-"),
            ("May 2024", "-", "-"),
        ] {
            assert_eq!(read(text), [day_first, month_first], "{text}");
        }
        let by_order = |text| Date::read(text, DateOrder::Dmy).unwrap().by_order;
        assert!(by_order("03/04/2025") && !by_order("04/04/2025") && !by_order("03.04.2025"));
    }

    #[test]
    fn times() {
        assert_eq!(read_time("5:30 PM"), Some(("17:30:00".into(), false)));
        assert_eq!(read_time("27:30:00"), Some(("27:30:00".into(), true)));
        assert_eq!(read_time("27:61:00"), None);
        assert_eq!(read_time("12"), None);
        assert_eq!(read_time("a:b"), None);
    }
}
