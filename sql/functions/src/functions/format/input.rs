//! Reading by date templates: `to_date`, `to_timestamp(text, template)`, and the templates of `jsonpath`.
//!
//! The template is processed piece by piece. If another number follows at once, a field takes as many digits as it has; otherwise it takes all digits
//! there are. A blank or separator of the template matches one or none in the input. Further blanks and separators of the input are skipped before a
//! field; for each of them, one later character of the template that is neither field nor separator needs no match in the input. `FX` and the strict
//! reading of SQL/JSON allow none of this.

use super::date::{DAYS, MONTHS, Piece, ROMAN_MONTHS, pieces};
use crate::error::{Result, SqlError, SqlState};
use crate::functions::EvalContext;
use crate::functions::args::{Entry, s, text};
use crate::types::datetime as dt;
use crate::types::release::Release;
use crate::types::{DataType, Datum};

const ABBREVIATION_LENGTH_MAX: usize = 10;

/// What the fields said; 0 where nothing was said, as PostgreSQL has it.
#[derive(Default)]
struct Read {
    year: i32,
    /// Digits of the year's word: with two or less a century completes it.
    year_width: usize,
    bc: i32,
    century: i32,
    month: i32,
    day: i32,
    day_of_year: i32,
    /// Sunday is 1.
    weekday: i32,
    julian: i32,
    week: i32,
    week_of_month: i32,
    /// Whether the calendar is that of weeks; none yet: neither.
    iso: Option<bool>,
    hour: i32,
    twelve: bool,
    pm: i32,
    minute: i32,
    second: i32,
    day_seconds: i32,
    millis: i32,
    micros: i32,
    /// Places of the `FF` word.
    places: i32,
    zone_sign: i32,
    zone_hour: i32,
    zone_minute: i32,
    /// The abbreviation that `TZ` has read.
    named_zone: Option<dt::Zone>,
}

/// What kind of value a template describes.
#[derive(Clone, Copy, Default)]
struct Kind {
    dated: bool,
    timed: bool,
    zoned: bool,
}

#[cold]
fn bad_format(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::INVALID_DATETIME_FORMAT, message)
}

#[cold]
fn overflow(input: &str) -> SqlError {
    SqlError::new(SqlState::DATETIME_FIELD_OVERFLOW, format!("date/time field value out of range: \"{input}\""))
}

/// Digits a field has when another number follows at once.
fn width(word: &str) -> usize {
    match word {
        "YYYY" | "IYYY" | "FF4" | "SSSS" => 4,
        "YYY" | "IYY" | "MS" | "DDD" | "IDDD" | "FF3" => 3,
        "Y" | "I" | "D" | "ID" | "Q" | "W" | "J" | "FF1" => 1,
        "FF5" | "SSSSS" => 5,
        "US" | "FF6" => 6,
        _ => 2,
    }
}

/// Whether the word stands for digits.
fn is_number(word: &str) -> bool {
    const NAMES: [&str; 16] =
        ["AM", "PM", "A.M.", "P.M.", "AD", "BC", "A.D.", "B.C.", "MONTH", "MON", "DAY", "DY", "RM", "TZ", "TZH", "OF"];
    !NAMES.contains(&word) && word != "FX"
}

/// The calendar that a word belongs to: `Some(true)` that of weeks.
fn convention(word: &str) -> Option<bool> {
    match word {
        "IDDD" | "ID" | "IW" | "IYYY" | "IYY" | "IY" | "I" => Some(true),
        "DDD" | "DD" | "D" | "MM" | "MONTH" | "MON" | "RM" | "WW" | "W" | "Y,YYY" | "YYYY" | "YYY" | "YY" | "Y" => Some(false),
        _ => None,
    }
}

fn is_space(c: char) -> bool {
    c.is_ascii_whitespace() || c == '\x0b'
}

fn is_separator(c: char) -> bool {
    c.is_ascii_graphic() && !c.is_ascii_alphanumeric()
}

struct Reader<'a> {
    input: &'a str,
    at: usize,
    /// Blanks and separators skipped beyond those of the template.
    skipped: i32,
    /// Exact positions.
    fixed: bool,
    /// Separators and characters must be those of the template.
    strict: bool,
    /// The session's zone, if `TZ` and `OF` can be read.
    session_zone: Option<&'a str>,
}

/// A field of the template as messages need it.
struct Word<'a> {
    word: &'static str,
    written: &'a str,
    /// All digits there are: nothing that follows is one.
    greedy: bool,
}

/// Puts a number into its field; one that is there already must be the same.
fn put(to: &mut i32, value: i32, word: &Word<'_>) -> Result<()> {
    if *to != 0 && *to != value {
        return Err(bad_format(format!("conflicting values for \"{}\" field in formatting string", word.written))
            .detail("This value contradicts a previous setting for the same field type."));
    }
    *to = value;
    Ok(())
}

impl<'a> Reader<'a> {
    fn rest(&self) -> &'a str {
        &self.input[self.at..]
    }
    fn skip_spaces(&mut self) {
        let spaces = self.rest().chars().take_while(|c| is_space(*c)).count();
        self.at += spaces;
        self.skipped += spaces as i32;
    }
    fn skip_char(&mut self) {
        self.at += self.rest().chars().next().map_or(0, char::len_utf8);
    }

    /// A number, and how many characters it took with the blanks before it.
    fn number(&mut self, word: &Word<'_>, width: usize) -> Result<(i32, usize)> {
        let start = self.at;
        self.at += self.rest().chars().take_while(|c| is_space(*c)).count();
        let fixed: String = self.rest().chars().take(width).collect();
        let available = if word.greedy { self.rest() } else { &fixed };
        if !word.greedy && fixed.len() < width {
            return Err(bad_format(format!("source string too short for \"{}\" formatting field", word.written))
                .detail(format!("Field requires {width} characters, but only {} remain.", fixed.len()))
                .hint("If your source string is not fixed-width, try using the \"FM\" modifier."));
        }
        let spaces = available.chars().take_while(|c| is_space(*c)).count();
        let sign = usize::from(available[spaces..].starts_with(['-', '+']));
        let digits = available[spaces + sign..].bytes().take_while(u8::is_ascii_digit).count();
        let used = if digits == 0 { 0 } else { spaces + sign + digits };
        if !word.greedy && used > 0 && used < width {
            return Err(bad_format(format!("invalid value \"{fixed}\" for \"{}\"", word.written))
                .detail(format!("Field requires {width} characters, but only {used} could be parsed."))
                .hint("If your source string is not fixed-width, try using the \"FM\" modifier."));
        }
        if used == 0 {
            return Err(bad_format(format!("invalid value \"{fixed}\" for \"{}\"", word.written)).detail("Value must be an integer."));
        }
        let value = available[spaces..used].parse::<i32>().map_err(|_| {
            let e = SqlError::new(
                SqlState::DATETIME_FIELD_OVERFLOW,
                format!("value for \"{}\" in source string is out of range", word.written),
            );
            e.detail(format!("Value must be in the range {} to {}.", i32::MIN, i32::MAX))
        })?;
        self.at += used;
        Ok((value, self.at - start))
    }

    /// One of a list of names, without regard to case; its index.
    fn name(&mut self, word: &Word<'_>, names: &[&str]) -> Result<i32> {
        let rest = self.rest();
        let found = names.iter().position(|n| rest.get(..n.len()).is_some_and(|r| r.eq_ignore_ascii_case(n)));
        let Some(i) = found else {
            let shown = rest.split(is_space).next().unwrap_or_default();
            return Err(bad_format(format!("invalid value \"{shown}\" for \"{}\"", word.written))
                .detail("The given value did not match any of the allowed values for this field."));
        };
        self.at += names[i].len();
        Ok(i as i32)
    }

    /// A character of the template that is no field.
    fn plain(&mut self, c: char, quoted: bool) -> Result<()> {
        let next = self.rest().chars().next();
        let blank = !quoted && (is_space(c) || is_separator(c));
        if self.strict {
            if next != Some(c) {
                let what = if blank { "separator" } else { "character" };
                return Err(bad_format(format!("unmatched format {what} \"{c}\"")));
            }
            self.skip_char();
        } else if self.fixed {
            self.skip_char();
        } else if blank {
            self.skipped -= 1;
            if next.is_some_and(|c| is_space(c) || is_separator(c)) {
                self.skip_char();
                self.skipped += 1;
            }
        } else if self.skipped > 0 {
            self.skipped -= 1;
        } else {
            self.skip_char();
        }
        Ok(())
    }

    /// The hour of a time zone. Its sign may have been skipped as a separator.
    fn zone_hour(&mut self, to: &mut Read, word: &Word<'_>) -> Result<()> {
        let next = self.rest().chars().next();
        to.zone_sign = match next {
            Some('-') => -1,
            Some('+' | ' ') => 1,
            _ if self.skipped > 0 && self.input[..self.at].ends_with('-') => -1,
            _ => 1,
        };
        if matches!(next, Some('+' | '-' | ' ')) {
            self.at += 1;
        }
        let hour = self.number(word, 2)?.0;
        put(&mut to.zone_hour, hour, word)
    }

    /// `TZ` takes the longest abbreviation that the input begins with. Without one it takes an offset, as `OF` does.
    fn zone(&mut self, to: &mut Read, word: &Word<'_>) -> Result<()> {
        let Some(session_zone) = self.session_zone else {
            let message = format!("formatting field \"{}\" is only supported in to_char", word.written);
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        };
        let rest = self.rest();
        let letters = rest.bytes().take(ABBREVIATION_LENGTH_MAX).take_while(u8::is_ascii_alphabetic).count();
        if word.word == "TZ" && letters > 0 {
            let known = |length: usize| Some((length, dt::abbreviation_in(session_zone, &rest[..length].to_ascii_lowercase())?));
            let (length, zone) = (1..=letters).rev().find_map(known).ok_or_else(|| {
                bad_format(format!("invalid value \"{rest}\" for \"{}\"", word.written)).detail("Time zone abbreviation is not recognized.")
            })?;
            (self.at, to.named_zone, to.zone_sign) = (self.at + length, Some(zone), 0);
            return Ok(());
        }
        self.zone_hour(to, word)?;
        if self.rest().starts_with(':') {
            self.at += 1;
            put(&mut to.zone_minute, self.number(word, 2)?.0, word)?;
        }
        Ok(())
    }

    fn field(&mut self, to: &mut Read, word: &Word<'_>) -> Result<()> {
        if let Some(iso) = convention(word.word) {
            if to.iso.is_some_and(|before| before != iso) {
                return Err(bad_format("invalid combination of date conventions")
                    .hint("Do not mix Gregorian and ISO week date conventions in a formatting template."));
            }
            to.iso = Some(iso);
        }
        let short: Vec<&str> = match word.word {
            "MON" => MONTHS.iter().map(|n| &n[..3]).collect(),
            "DY" => DAYS.iter().map(|n| &n[..3]).collect(),
            _ => vec![],
        };
        let most = width(word.word);
        match word.word {
            "FX" => self.fixed = true,
            "TZH" => self.zone_hour(to, word)?,
            "TZ" | "OF" => self.zone(to, word)?,
            "AM" | "PM" => {
                put(&mut to.pm, self.name(word, &["am", "pm"])?, word)?;
                to.twelve = true;
            }
            "A.M." | "P.M." => {
                put(&mut to.pm, self.name(word, &["a.m.", "p.m."])?, word)?;
                to.twelve = true;
            }
            "AD" | "BC" => put(&mut to.bc, self.name(word, &["ad", "bc"])?, word)?,
            "A.D." | "B.C." => put(&mut to.bc, self.name(word, &["a.d.", "b.c."])?, word)?,
            "MONTH" => put(&mut to.month, self.name(word, &MONTHS)? + 1, word)?,
            "MON" => put(&mut to.month, self.name(word, &short)? + 1, word)?,
            "DAY" => put(&mut to.weekday, self.name(word, &DAYS)? + 1, word)?,
            "DY" => put(&mut to.weekday, self.name(word, &short)? + 1, word)?,
            "RM" => {
                // From the last: VIII before VII before VI.
                let reversed: Vec<&str> = ROMAN_MONTHS.iter().rev().copied().collect();
                put(&mut to.month, 12 - self.name(word, &reversed)?, word)?;
            }
            "Y,YYY" => {
                let bad = || bad_format("invalid input string for \"Y,YYY\"");
                let (thousands, rest) = self.rest().split_once(',').ok_or_else(bad)?;
                let digits = rest.bytes().take(3).take_while(u8::is_ascii_digit).count();
                let years: i32 = rest[..digits].parse().map_err(|_| bad())?;
                let thousands_value: i32 = thousands.trim_start().parse().map_err(|_| bad())?;
                let year = thousands_value.checked_mul(1000).and_then(|y| y.checked_add(years)).ok_or_else(bad)?;
                put(&mut to.year, year, word)?;
                to.year_width = 4;
                self.at += thousands.len() + 1 + digits;
            }
            "YYYY" | "IYYY" | "YYY" | "IYY" | "YY" | "IY" | "Y" | "I" => {
                let (year, digits) = self.number(word, most)?;
                to.year_width = most;
                put(&mut to.year, if most < 4 && digits < 4 { near_2020(year) } else { year }, word)?;
            }
            "MS" => {
                let (value, digits) = self.number(word, 3)?;
                put(&mut to.millis, value.saturating_mul(10i32.pow(3usize.saturating_sub(digits) as u32)), word)?;
            }
            "US" | "FF1" | "FF2" | "FF3" | "FF4" | "FF5" | "FF6" => {
                if word.word != "US" {
                    to.places = most as i32;
                }
                let (value, digits) = self.number(word, most)?;
                put(&mut to.micros, value.saturating_mul(10i32.pow(6usize.saturating_sub(digits) as u32)), word)?;
            }
            _ => {
                let value = self.number(word, most)?.0;
                let place = match word.word {
                    "HH24" => &mut to.hour,
                    "HH12" | "HH" => {
                        to.twelve = true;
                        &mut to.hour
                    }
                    "MI" => &mut to.minute,
                    "SS" => &mut to.second,
                    "SSSS" | "SSSSS" => &mut to.day_seconds,
                    "TZM" => {
                        to.zone_sign = if to.zone_sign == 0 { 1 } else { to.zone_sign };
                        &mut to.zone_minute
                    }
                    "MM" => &mut to.month,
                    "DDD" | "IDDD" => &mut to.day_of_year,
                    "DD" => &mut to.day,
                    "D" => &mut to.weekday,
                    "ID" => return put(&mut to.weekday, if value >= 7 { 1 } else { value + 1 }, word),
                    "WW" | "IW" => &mut to.week,
                    "W" => &mut to.week_of_month,
                    "CC" => &mut to.century,
                    "J" => &mut to.julian,
                    // A quarter does not name a day, so it is ignored.
                    _ => return Ok(()),
                };
                put(place, value, word)?;
            }
        }
        Ok(())
    }
}

/// A year of less than four digits is the one nearest 2020.
fn near_2020(year: i32) -> i32 {
    match year {
        ..70 => year + 2000,
        70..100 => year + 1900,
        100..520 => year + 2000,
        520..1000 => year + 1000,
        _ => year,
    }
}

/// Whether what follows a field cannot be a digit.
fn ends_number(next: Option<&Piece>) -> bool {
    match next {
        None => true,
        Some(Piece::Field { word, .. }) => !is_number(word),
        Some(Piece::Text { c, .. }) => !c.is_ascii_digit(),
    }
}

fn kind(all: &[Piece]) -> Kind {
    let mut kind = Kind::default();
    for piece in all {
        let Piece::Field { word, .. } = piece else { continue };
        match *word {
            "FX" => {}
            "TZH" | "TZM" | "TZ" | "OF" => kind.zoned = true,
            "AM" | "PM" | "A.M." | "P.M." | "HH" | "HH12" | "HH24" | "MI" | "SS" | "SSSS" | "SSSSS" | "MS" | "US" => kind.timed = true,
            word if word.starts_with("FF") => kind.timed = true,
            _ => kind.dated = true,
        }
    }
    kind
}

fn read(input: &str, template: &str, strict: bool, session_zone: Option<&str>) -> Result<(Read, Kind)> {
    let all = pieces(template);
    if strict
        && let Some(Piece::Text { c, .. }) = all.iter().find(|p| matches!(p, Piece::Text { c, quoted: false } if !"-./,':; ".contains(*c)))
    {
        return Err(bad_format(format!("invalid datetime format separator: \"{c}\"")));
    }
    let mut r = Reader { input, at: 0, skipped: 0, fixed: strict, strict, session_zone };
    let mut to = Read::default();
    let mut done = all.len();
    for (i, piece) in all.iter().enumerate() {
        if r.rest().is_empty() {
            done = i;
            break;
        }
        let is_fx = matches!(piece, Piece::Field { word: "FX", .. });
        if !r.fixed && !is_fx && (i == 0 || matches!(piece, Piece::Field { .. })) {
            r.skip_spaces();
        }
        match piece {
            Piece::Text { c, quoted } => r.plain(*c, *quoted)?,
            Piece::Field { word, written, fill, ordinal } => {
                let greedy = *fill || ordinal.is_some() || ends_number(all.get(i + 1));
                r.field(&mut to, &Word { word, written, greedy })?;
                if ordinal.is_some() {
                    r.skip_char();
                    r.skip_char();
                }
                if !r.fixed {
                    r.skipped = 0;
                    r.skip_spaces();
                }
            }
        }
    }
    if strict {
        if done < all.len() {
            return Err(bad_format("input string is too short for datetime format"));
        }
        if !r.rest().trim_start_matches(is_space).is_empty() {
            return Err(bad_format("trailing characters remain in input string after datetime format"));
        }
    }
    Ok((to, kind(&all)))
}

/// The year, counted so that 0 is 1 BC; none if nothing named one.
fn year(to: &Read) -> Option<i64> {
    let sign = if to.bc != 0 { -1 } else { 1 };
    let century = sign * i64::from(to.century);
    if to.year != 0 {
        if to.century != 0 && to.year_width <= 2 {
            let short = i64::from(to.year % 100);
            return Some(match (short, century) {
                (0, c) if c >= 0 => c * 100,
                (0, c) => c * 100 + 1,
                (y, c) if c >= 0 => (c - 1) * 100 + y,
                (y, c) => (c + 1) * 100 - y + 1,
            });
        }
        let year = sign * i64::from(to.year);
        return Some(if year < 0 { year + 1 } else { year });
    }
    (century != 0).then(|| if century >= 0 { (century - 1) * 100 + 1 } else { century * 100 + 1 })
}

/// Days since 2000-01-01 of what was read.
fn day(to: &Read, input: &str) -> Result<i64> {
    let known_year = year(to);
    if known_year.is_some_and(|y| y.unsigned_abs() > 6_000_000) {
        return Err(overflow(input));
    }
    let iso = to.iso == Some(true);
    let (mut year, mut month, mut of_month) = (known_year.unwrap_or(0) as i32, 1, 1);
    let mut named = (known_year.is_some(), false, false);
    let mut set = |days: i64, year: &mut i32, month: &mut i32, of_month: &mut i32| {
        let (y, m, d) = dt::civil_from_days(days);
        (*year, *month, *of_month) = (y, m as i32, d as i32);
        named = (true, true, true);
    };
    if to.julian != 0 {
        set(i64::from(to.julian) - i64::from(dt::EPOCH_JULIAN), &mut year, &mut month, &mut of_month);
    }
    let mut day_of_year = i64::from(to.day_of_year);
    if to.week != 0 && iso {
        // Weeks begin on Monday, which is day 2.
        let into = if to.weekday == 0 { 0 } else { (to.weekday + 5) % 7 };
        let days = dt::iso_week_start(year, i64::from(to.week)) + i64::from(into);
        set(days, &mut year, &mut month, &mut of_month);
    } else if to.week != 0 {
        day_of_year = (i64::from(to.week) - 1) * 7 + 1;
    }
    let wanted = if to.week_of_month != 0 { to.week_of_month.saturating_sub(1).saturating_mul(7).saturating_add(1) } else { to.day };
    if wanted != 0 {
        (of_month, named.2) = (wanted, true);
    }
    if to.month != 0 {
        (month, named.1) = (to.month, true);
    }
    if day_of_year != 0 && (month <= 1 || of_month <= 1) {
        if year == 0 && to.bc == 0 {
            return Err(bad_format("cannot calculate day of year without year information"));
        }
        if iso {
            return Ok(dt::iso_week_start(year, 1) - 1 + day_of_year);
        }
        let length = if dt::is_leap(year) { 366 } else { 365 };
        if !(1..=length).contains(&day_of_year) {
            return Err(overflow(input));
        }
        let (_, m, d) = dt::civil_from_days(dt::days_from_civil(year, 1, 1) + day_of_year - 1);
        month = if month <= 1 { m as i32 } else { month };
        of_month = if of_month <= 1 { d as i32 } else { of_month };
        named = (named.0, true, true);
    }
    if named.1 && !(1..=12).contains(&month) || named.2 && !(1..=31).contains(&of_month) {
        return Err(overflow(input));
    }
    if named == (true, true, true) && of_month > dt::days_in_month(year, month as u32) as i32 {
        return Err(overflow(input));
    }
    // Without a year the 31st of February is taken for what it comes to.
    Ok(dt::days_from_civil(year, month as u32, 1) + i64::from(of_month) - 1)
}

/// Microseconds since midnight.
fn clock(to: &Read, input: &str) -> Result<i64> {
    let n = to.day_seconds;
    let or = |value: i32, of_day: i32| if value != 0 { value } else { of_day };
    let (mut hour, minute, second) = (or(to.hour, n / 3600), or(to.minute, n / 60 % 60), or(to.second, n % 60));
    if to.twelve {
        if !(1..=12).contains(&hour) {
            return Err(bad_format(format!("hour \"{hour}\" is invalid for the 12-hour clock"))
                .hint("Use the 24-hour clock, or give an hour between 1 and 12."));
        }
        hour = hour % 12 + if to.pm != 0 { 12 } else { 0 };
    }
    let micros = i64::from(to.millis) * 1000 + i64::from(to.micros);
    let fits = (0..24).contains(&hour) && (0..60).contains(&minute) && (0..60).contains(&second);
    if !fits || !(0..dt::MICROS_PER_SECOND).contains(&micros) {
        return Err(overflow(input));
    }
    Ok(i64::from(hour * 3600 + minute * 60 + second) * dt::MICROS_PER_SECOND + micros)
}

/// Seconds west that the text named.
fn zone(to: &Read, input: &str) -> Result<Option<i32>> {
    if to.zone_sign == 0 {
        return to.named_zone.as_ref().map(|zone| Ok(-zone.offset_for_local(local(to, input)?))).transpose();
    }
    if !(0..=15).contains(&to.zone_hour) || !(0..60).contains(&to.zone_minute) {
        return Err(SqlError::new(SqlState::of("22009"), format!("time zone displacement out of range: \"{input}\"")));
    }
    Ok(Some(-to.zone_sign * (to.zone_hour * 3600 + to.zone_minute * 60)))
}

fn local(to: &Read, input: &str) -> Result<i64> {
    let clock = clock(to, input)?;
    let days = day(to, input)?;
    let local = days.checked_mul(dt::MICROS_PER_DAY).and_then(|d| d.checked_add(clock)).ok_or_else(|| overflow(input))?;
    dt::check_timestamp(local)
}

/// Release 15 refuses `TZ` and `OF`.
fn read_loosely(ctx: &EvalContext<'_>, input: &str, template: &str) -> Result<Read> {
    let session_zone = (ctx.session.release() >= Release::Pg18).then_some(ctx.session.timezone.as_str());
    read(input, template, false, session_zone).map(|(to, _)| to)
}

fn to_timestamp(ctx: &EvalContext<'_>, input: &str, template: &str) -> Result<Datum> {
    let to = read_loosely(ctx, input, template)?;
    let local = local(&to, input)?;
    let local = if to.places > 0 { dt::round_micros(local, to.places) } else { local };
    if let Some(west) = zone(&to, input)? {
        return dt::check_timestamp(local + i64::from(west) * dt::MICROS_PER_SECOND).map(Datum::TimestampTz);
    }
    dt::timestamp_to_timestamptz(local, &ctx.session.timezone).map(Datum::TimestampTz)
}

fn to_date(to: &Read, input: &str) -> Result<i32> {
    clock(to, input)?;
    let range = || SqlError::new(SqlState::DATETIME_FIELD_OVERFLOW, format!("date out of range: \"{input}\""));
    let days = i32::try_from(day(to, input)?).map_err(|_| range())?;
    dt::check_date(days).map_err(|_| range())
}

/// Reads a text that must follow its template to the letter. The template decides about the type; with the value come its type and the seconds west that
/// the text named.
///
/// # Errors
/// `22007` and `22008`.
pub fn read_strictly(input: &str, template: &str) -> Result<(Datum, DataType, i32)> {
    let (to, kind) = read(input, template, true, Release::is_18().then_some("UTC"))?;
    let west = zone(&to, input)?;
    let missing = |ty: &str| bad_format(format!("missing time zone in input string for type {ty}"));
    let rounded = |micros: i64| if to.places > 0 { dt::round_micros(micros, to.places) } else { micros };
    Ok(match (kind.dated, kind.timed, kind.zoned) {
        (true, true, true) => {
            let west = west.ok_or_else(|| missing("timestamptz"))?;
            let utc = dt::check_timestamp(rounded(local(&to, input)?) + i64::from(west) * dt::MICROS_PER_SECOND)?;
            (Datum::TimestampTz(utc), DataType::TIMESTAMPTZ, west)
        }
        (true, true, false) => (Datum::Timestamp(rounded(local(&to, input)?)), DataType::TIMESTAMP, 0),
        (true, false, true) => return Err(bad_format("datetime format is zoned but not timed")),
        (true, false, false) => (Datum::Date(to_date(&to, input)?), DataType::DATE, 0),
        (false, true, true) => {
            let west = west.ok_or_else(|| missing("timetz"))?;
            (Datum::TimeTz(rounded(clock(&to, input)?), west), DataType::TIMETZ, west)
        }
        (false, true, false) => (Datum::Time(rounded(clock(&to, input)?)), DataType::TIME, 0),
        (false, false, _) => return Err(bad_format("datetime format is not dated and not timed")),
    })
}

pub(super) const ENTRIES: &[Entry] = &[
    s("to_date", |c, x| to_date(&read_loosely(c, text(&x[0])?, text(&x[1])?)?, text(&x[0])?).map(Datum::Date)),
    s("to_timestamp", |c, x| to_timestamp(c, text(&x[0])?, text(&x[1])?)),
];
