//! Time zones: names from the bundled IANA database, abbreviations, and fixed offsets in PostgreSQL's spellings.
//!
//! A local time in a gap (clocks put forward) is read with the offset before the gap, one that occurs twice with the later
//! offset, as PostgreSQL does.

use std::cell::RefCell;

use jiff::tz::{Offset, TimeZone, TimeZoneDatabase};

use super::calendar::{MICROS_PER_DAY, MICROS_PER_SECOND, UNIX_EPOCH_SECONDS, check_timestamp, is_finite, timestamp_range};
use crate::error::{Result, SqlError, SqlState};
use crate::types::text_io::Io;

/// A time zone.
#[derive(Clone, Debug)]
pub enum Zone {
    /// A fixed offset in seconds east of UTC, with the name it prints under (empty: by its offset).
    Fixed(i32, String),
    /// A zone of the database.
    Named(TimeZone),
    /// An abbreviation, in capitals, as a zone of the database used it last at the time.
    Abbreviated(TimeZone, String),
}

/// Abbreviations of PostgreSQL's `Default` set that always mean the same, in seconds east.
#[rustfmt::skip]
const ABBREVIATIONS: &[(&str, i32)] = &[
    ("acdt", 37800), ("acsst", 37800), ("acst", 34200), ("act", -18000), ("acwst", 31500), ("adt", -10800), ("aedt", 39600),
    ("aesst", 39600), ("aest", 36000), ("aft", 16200), ("akdt", -28800), ("akst", -32400), ("almst", 25200), ("almt", 21600),
    ("amt", -14400), ("ast", -14400), ("awsst", 32400), ("awst", 28800), ("azost", 0), ("azot", -3600), ("bdst", 7200), ("bdt", 21600),
    ("bnt", 28800), ("bort", 28800), ("bot", -14400), ("bra", -10800), ("brst", -7200), ("brt", -10800), ("bst", 3600), ("btt", 21600),
    ("cadt", 37800), ("cast", 34200), ("cct", 28800), ("cdt", -18000), ("cest", 7200), ("cet", 3600), ("cetdst", 7200), ("chadt", 49500),
    ("chast", 45900), ("chut", 36000), ("clst", -10800), ("cot", -18000), ("cst", -21600), ("cxt", 25200), ("ddut", 36000),
    ("eat", 10800), ("edt", -14400), ("eest", 10800), ("eet", 7200), ("eetdst", 10800), ("egst", 0), ("egt", -3600), ("est", -18000),
    ("fet", 10800), ("fjst", 46800), ("fjt", 43200), ("fnst", -3600), ("fnt", -7200), ("galt", -21600), ("gamt", -32400), ("gft", -10800),
    ("gilt", 43200), ("gmt", 0), ("hkt", 28800), ("hst", -36000), ("ict", 25200), ("idt", 10800), ("irt", 12600), ("ist", 7200),
    ("jayt", 32400), ("jst", 32400), ("kdt", 36000), ("kgst", 21600), ("kst", 32400), ("lhst", 37800), ("ligt", 36000), ("mart", -34200),
    ("mdt", -21600), ("mest", 7200), ("mesz", 7200), ("met", 3600), ("metdst", 7200), ("mez", 3600), ("mht", 43200), ("mmt", 23400),
    ("mpt", 36000), ("msd", 14400), ("mst", -25200), ("must", 18000), ("mut", 14400), ("mvt", 18000), ("myt", 28800), ("ndt", -9000),
    ("nft", -12600), ("npt", 20700), ("nst", -12600), ("nzdt", 46800), ("nzst", 43200), ("nzt", 43200), ("pdt", -25200), ("pet", -18000),
    ("pgt", 36000), ("pht", 28800), ("pkst", 21600), ("pkt", 18000), ("pmdt", -7200), ("pmst", -10800), ("pont", 39600), ("pst", -28800),
    ("pwt", 32400), ("pyst", -10800), ("ret", 14400), ("sadt", 37800), ("sast", 7200), ("sct", 14400), ("taht", -36000), ("tft", 18000),
    ("tjt", 18000), ("tot", 46800), ("trut", 36000), ("tvt", 43200), ("uct", 0), ("ulast", 32400), ("ut", 0), ("utc", 0), ("uyst", -7200),
    ("uyt", -10800), ("uzst", 21600), ("uzt", 18000), ("vut", 39600), ("wadt", 28800), ("wakt", 43200), ("wast", 25200), ("wat", 3600),
    ("wdt", 32400), ("west", 3600), ("wet", 0), ("wetdst", 3600), ("wft", 43200), ("wgst", -7200), ("wgt", -10800), ("xjt", 21600),
    ("yapt", 36000), ("yekst", 21600), ("z", 0), ("zulu", 0),
];

/// Those that have meant different things at different times: what the zone meant by them then.
#[rustfmt::skip]
const CHANGING_ABBREVIATIONS: &[(&str, &str)] = &[
    ("amst", "Asia/Yerevan"), ("anast", "Asia/Anadyr"), ("anat", "Asia/Anadyr"), ("arst", "America/Argentina/Buenos_Aires"),
    ("art", "America/Argentina/Buenos_Aires"), ("azst", "Asia/Baku"), ("azt", "Asia/Baku"), ("ckt", "Pacific/Rarotonga"),
    ("clt", "America/Santiago"), ("davt", "Antarctica/Davis"), ("easst", "Pacific/Easter"), ("east", "Pacific/Easter"),
    ("fkst", "Atlantic/Stanley"), ("fkt", "Atlantic/Stanley"), ("gest", "Asia/Tbilisi"), ("get", "Asia/Tbilisi"),
    ("gyt", "America/Guyana"), ("iot", "Indian/Chagos"), ("irkst", "Asia/Irkutsk"), ("irkt", "Asia/Irkutsk"), ("kgt", "Asia/Bishkek"),
    ("kost", "Pacific/Kosrae"), ("krast", "Asia/Krasnoyarsk"), ("krat", "Asia/Krasnoyarsk"), ("lhdt", "Australia/Lord_Howe"),
    ("lint", "Pacific/Kiritimati"), ("lkt", "Asia/Colombo"), ("magst", "Asia/Magadan"), ("magt", "Asia/Magadan"),
    ("mawt", "Antarctica/Mawson"), ("msk", "Europe/Moscow"), ("novst", "Asia/Novosibirsk"), ("novt", "Asia/Novosibirsk"),
    ("nut", "Pacific/Niue"), ("omsst", "Asia/Omsk"), ("omst", "Asia/Omsk"), ("petst", "Asia/Kamchatka"), ("pett", "Asia/Kamchatka"),
    ("pyt", "America/Asuncion"), ("sgt", "Asia/Singapore"), ("tkt", "Pacific/Fakaofo"), ("tmt", "Asia/Ashgabat"),
    ("ulat", "Asia/Ulaanbaatar"), ("vet", "America/Caracas"), ("vlast", "Asia/Vladivostok"), ("vlat", "Asia/Vladivostok"),
    ("volt", "Europe/Volgograd"), ("yakst", "Asia/Yakutsk"), ("yakt", "Asia/Yakutsk"), ("yekt", "Asia/Yekaterinburg"),
];

/// Every abbreviation, in lower case, with its offset in seconds east.
pub fn abbreviations() -> &'static [(&'static str, i32)] {
    ABBREVIATIONS
}

/// What an abbreviation in small letters means.
pub(super) fn abbreviation(word: &str) -> Option<Zone> {
    if let Ok(at) = ABBREVIATIONS.binary_search_by_key(&word, |(name, _)| name) {
        return Some(Zone::Fixed(ABBREVIATIONS[at].1, word.to_ascii_uppercase()));
    }
    let at = CHANGING_ABBREVIATIONS.binary_search_by_key(&word, |(name, _)| name).ok()?;
    let zone = TimeZoneDatabase::bundled().get(CHANGING_ABBREVIATIONS[at].1).ok()?;
    Some(Zone::Abbreviated(zone, word.to_ascii_uppercase()))
}

/// What an abbreviation in small letters means in a session. The abbreviations that the session's zone has ever used come first.
pub fn abbreviation_in(session_zone: &str, word: &str) -> Option<Zone> {
    let name = word.to_ascii_uppercase();
    let Some(Zone::Named(zone)) = find_zone(session_zone) else { return abbreviation(word) };
    // Later transitions follow a yearly rule.
    let last = to_jiff(i64::from(i32::MAX));
    let is_own = zone.to_offset_info(before_transitions()).abbreviation() == name || zone.preceding(last).any(|t| t.abbreviation() == name);
    if is_own { Some(Zone::Abbreviated(zone, name)) } else { abbreviation(word) }
}

/// A moment in the year 1697, when every zone still had its local mean time.
fn before_transitions() -> jiff::Timestamp {
    to_jiff(i64::from(i32::MIN) * 4)
}

/// The offset that an abbreviation stood for in a zone when it was last used there, or the zone's own if it never was.
fn abbreviated_offset(zone: &TimeZone, name: &str, unix_seconds: i64) -> i32 {
    let at = to_jiff(unix_seconds);
    let now = zone.to_offset_info(at);
    if now.abbreviation() == name {
        return now.offset().seconds();
    }
    let before = zone.preceding(at).find(|t| t.abbreviation() == name).map(|t| t.offset());
    before
        .or_else(|| {
            Some(zone.to_offset_info(before_transitions())).filter(|first| first.abbreviation() == name).map(|first| first.offset())
        })
        .or_else(|| zone.following(at).take(TRANSITIONS_MAX).find(|t| t.abbreviation() == name).map(|t| t.offset()))
        .unwrap_or(now.offset())
        .seconds()
}

/// Changes of the clocks that are looked at for an abbreviation's first use.
const TRANSITIONS_MAX: usize = 200;

thread_local! {
    /// The last few zones looked up: a session asks for the same one row after row.
    static RECENT: RefCell<Vec<(String, Zone)>> = const { RefCell::new(Vec::new()) };
}
const RECENT_MAX: usize = 8;

fn database_zone(name: &str) -> Option<Zone> {
    TimeZoneDatabase::bundled().get(name).ok().map(Zone::Named)
}

/// `+3`, `-05:30`, `+05:30:15`: seconds as written, sign included.
fn parse_offset(text: &str) -> Option<i32> {
    let (sign, rest) = match text.as_bytes().first()? {
        b'+' => (1, &text[1..]),
        b'-' => (-1, &text[1..]),
        _ => (1, text),
    };
    let mut seconds = 0;
    let mut parts = 0;
    for (part, unit) in rest.split(':').zip([3600, 60, 1]) {
        if part.is_empty() || part.len() > 3 || !part.bytes().all(|b| b.is_ascii_digit()) {
            return None;
        }
        seconds += part.parse::<i32>().ok()? * unit;
        parts += 1;
    }
    (parts == rest.split(':').count() && seconds < 168 * 3600).then_some(sign * seconds)
}

fn lookup(name: &str) -> Option<Zone> {
    let trimmed = name.trim();
    if trimmed.eq_ignore_ascii_case("utc") || trimmed.eq_ignore_ascii_case("gmt") {
        return Some(Zone::Fixed(0, trimmed.to_ascii_uppercase()));
    }
    if let Some(zone) = database_zone(trimmed) {
        return Some(zone);
    }
    // `<+03>-03` and `<-05>+05`: what SHOW TimeZone prints for a numeric setting; POSIX signs, west positive.
    if let Some((label, offset)) = trimmed.strip_prefix('<').and_then(|r| r.split_once('>')) {
        return Some(Zone::Fixed(-parse_offset(offset)?, label.to_owned()));
    }
    if let Some(offset) = parse_offset(trimmed) {
        // POSIX again: `AT TIME ZONE '+05:30'` is west of Greenwich. `SET TimeZone = 5` is another matter: see `timezone_setting`.
        return Some(Zone::Fixed(-offset, String::new()));
    }
    if let Some(zone) = abbreviation(&trimmed.to_ascii_lowercase()) {
        return Some(zone);
    }
    // POSIX `XXX+3`: letters, then hours west.
    let split = trimmed.find(|c: char| !c.is_ascii_alphabetic()).filter(|i| *i >= 3)?;
    let (label, offset) = trimmed.split_at(split);
    match parse_offset(offset) {
        Some(seconds) => Some(Zone::Fixed(-seconds, label.to_owned())),
        None => TimeZone::posix(trimmed).ok().map(Zone::Named),
    }
}

/// The zone of a name, an abbreviation or an offset; None if there is none such.
pub fn find_zone(name: &str) -> Option<Zone> {
    with_zone(name, Zone::clone)
}

/// What `look`, which asks for no zone itself, makes of the zone of a name; None if there is none such.
pub(super) fn with_zone<T>(name: &str, look: impl FnOnce(&Zone) -> T) -> Option<T> {
    RECENT.with_borrow_mut(|recent| {
        if let Some((_, zone)) = recent.iter().find(|(n, _)| n == name) {
            return Some(look(zone));
        }
        let zone = lookup(name)?;
        let found = look(&zone);
        if recent.len() == RECENT_MAX {
            recent.remove(0);
        }
        recent.push((name.to_owned(), zone));
        Some(found)
    })
}

pub(crate) fn zone_or_error(name: &str) -> Result<Zone> {
    find_zone(name).ok_or_else(|| SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("time zone \"{name}\" not recognized")))
}

/// 400 years: the period of the calendar, by which instants outside jiff's years are moved inside.
const CYCLE_SECONDS: i64 = 146_097 * 86_400;
const MAX_UNIX_SECONDS: i64 = 253_000_000_000;

fn to_jiff(unix_seconds: i64) -> jiff::Timestamp {
    let folded = if unix_seconds.abs() > MAX_UNIX_SECONDS {
        unix_seconds.rem_euclid(CYCLE_SECONDS) + if unix_seconds > 0 { 10 * CYCLE_SECONDS } else { -10 * CYCLE_SECONDS }
    } else {
        unix_seconds
    };
    jiff::Timestamp::from_second(folded).unwrap_or(jiff::Timestamp::UNIX_EPOCH)
}

impl Zone {
    /// Seconds east of UTC at an instant (microseconds since 2000-01-01 UTC).
    pub fn offset_at(&self, t: i64) -> i32 {
        match self {
            Zone::Fixed(offset, _) => *offset,
            Zone::Named(tz) => tz.to_offset(to_jiff(t.div_euclid(MICROS_PER_SECOND) + UNIX_EPOCH_SECONDS)).seconds(),
            Zone::Abbreviated(tz, name) => abbreviated_offset(tz, name, t.div_euclid(MICROS_PER_SECOND) + UNIX_EPOCH_SECONDS),
        }
    }
    /// The abbreviation in force at an instant; empty for a bare offset.
    pub fn abbreviation_at(&self, t: i64) -> String {
        match self {
            Zone::Fixed(_, name) | Zone::Abbreviated(_, name) => name.clone(),
            Zone::Named(tz) => tz.to_offset_info(to_jiff(t.div_euclid(MICROS_PER_SECOND) + UNIX_EPOCH_SECONDS)).abbreviation().to_owned(),
        }
    }
    /// Seconds east of UTC for a local time.
    pub fn offset_for_local(&self, local: i64) -> i32 {
        let tz = match self {
            Zone::Fixed(..) => return self.offset_at(local),
            Zone::Abbreviated(tz, _) => {
                // Which meaning holds is decided at the moment that the zone's own clocks show.
                let own = Zone::Named(tz.clone()).offset_for_local(local);
                return self.offset_at(local - i64::from(own) * MICROS_PER_SECOND);
            }
            Zone::Named(tz) => tz,
        };
        if let Ok(fixed) = tz.to_fixed_offset() {
            return Offset::seconds(fixed);
        }
        // The offsets a day before and a day after bracket any transition.
        let before = self.offset_at(local.saturating_sub(MICROS_PER_DAY));
        let after = self.offset_at(local.saturating_add(MICROS_PER_DAY));
        let valid = |offset: i32| self.offset_at(local - i64::from(offset) * MICROS_PER_SECOND) == offset;
        match (valid(before), valid(after)) {
            (_, true) => after,
            (true, false) => before,
            // Neither: a gap.
            (false, false) => before,
        }
    }
}

/// Local time → instant.
pub fn timestamp_to_timestamptz(t: i64, zone: &str) -> Result<i64> {
    if !is_finite(t) {
        return Ok(t);
    }
    local_to_utc(t, &zone_or_error(zone)?)
}

pub fn local_to_utc(t: i64, zone: &Zone) -> Result<i64> {
    t.checked_sub(i64::from(zone.offset_for_local(t)) * MICROS_PER_SECOND).ok_or_else(timestamp_range).and_then(check_timestamp)
}

/// Instant → local time.
pub fn timestamptz_to_timestamp(t: i64, zone: &str) -> Result<i64> {
    if !is_finite(t) {
        return Ok(t);
    }
    utc_to_local(t, &zone_or_error(zone)?)
}

/// An instant as the local time of a zone.
pub fn utc_to_local(t: i64, zone: &Zone) -> Result<i64> {
    t.checked_add(i64::from(zone.offset_at(t)) * MICROS_PER_SECOND).ok_or_else(timestamp_range)
}

/// The session zone's offset now, in seconds *west*, as `timetz` keeps it.
pub fn current_zone_offset(io: &Io<'_>) -> Result<i32> {
    let zone = zone_or_error(&io.session.timezone)?;
    Ok(-zone.offset_at(io.now.unwrap_or(0)))
}

/// The value `SET TimeZone` keeps and shows for what was written: a number is hours east (`5.5` → `<+05:30>-05:30`), `local` and
/// `default` are UTC, a name comes back in the database's own spelling. None if there is no such zone.
pub fn timezone_setting(text: &str) -> Option<String> {
    let trimmed = text.trim();
    if trimmed.eq_ignore_ascii_case("local") || trimmed.eq_ignore_ascii_case("default") {
        return Some("UTC".to_owned());
    }
    if let Ok(hours) = trimmed.parse::<f64>() {
        let seconds = (hours * 3600.0) as i64;
        if !hours.is_finite() || seconds.abs() >= 168 * 3600 {
            return None;
        }
        let clock = |sign: char| {
            let (h, m, s) = (seconds.abs() / 3600, seconds.abs() / 60 % 60, seconds.abs() % 60);
            let mut out = format!("{sign}{h:02}");
            if m != 0 || s != 0 {
                out.push_str(&format!(":{m:02}"));
            }
            if s != 0 {
                out.push_str(&format!(":{s:02}"));
            }
            out
        };
        let (east, west) = if seconds < 0 { ('-', '+') } else { ('+', '-') };
        return Some(format!("<{}>{}", clock(east), clock(west)));
    }
    match find_zone(trimmed)? {
        Zone::Named(tz) => Some(tz.iana_name().map_or_else(|| trimmed.to_owned(), str::to_owned)),
        Zone::Abbreviated(_, name) => Some(name),
        Zone::Fixed(0, name) if !name.is_empty() => Some(name),
        Zone::Fixed(..) => Some(trimmed.to_owned()),
    }
}
