//! Dates and times within a `jsonpath`: what `.datetime()` makes of a text.

use std::cmp::Ordering;

use super::{Fail, Outcome, soft};
use crate::error::{Result, SqlError, SqlState};
use crate::functions::{EvalContext, read_strictly};
use crate::types::datetime as dt;
use crate::types::{DataType, Datum};

/// A date or time, with the zone that its text named, in seconds west.
#[derive(Clone, Debug)]
pub(in crate::functions::json) struct Moment {
    pub(crate) value: Datum,
    pub(crate) ty: DataType,
    pub(crate) west: i32,
}

/// The forms that are tried when no template is given.
const FORMS: [&str; 10] = [
    "yyyy-mm-dd",
    "HH24:MI:SSTZH:TZM",
    "HH24:MI:SSTZH",
    "HH24:MI:SS",
    "yyyy-mm-dd HH24:MI:SSTZH:TZM",
    "yyyy-mm-dd HH24:MI:SSTZH",
    "yyyy-mm-dd HH24:MI:SS",
    "yyyy-mm-dd\"T\"HH24:MI:SSTZH:TZM",
    "yyyy-mm-dd\"T\"HH24:MI:SSTZH",
    "yyyy-mm-dd\"T\"HH24:MI:SS",
];

/// The error for a conversion that depends on the session's time zone, in a function that must not.
pub(super) fn needs_zone(from: DataType, to: DataType) -> SqlError {
    let message = format!("cannot convert value from {} to {} without time zone usage", from.typname(), to.typname());
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).hint("Use *_tz() function for time zone support.")
}

impl Moment {
    pub fn read(text: &str, template: Option<&str>) -> Outcome<Moment> {
        let made = |(value, ty, west)| Moment { value, ty, west };
        if let Some(template) = template {
            return read_strictly(text, template).map(made).map_err(Fail::Soft);
        }
        match Moment::read_any_form(text) {
            Some(moment) => Ok(moment),
            None => soft("22031", format!("datetime format is not recognized: \"{text}\"")).map_err(|fail| match fail {
                Fail::Soft(e) => Fail::Soft(e.hint("Use a datetime template argument to specify the input data format.")),
                hard => hard,
            }),
        }
    }

    /// Reads the forms of PostgreSQL 18, which may have the abbreviation of a zone.
    pub(crate) fn read_standard(text: &str) -> Option<Moment> {
        let trimmed = text.trim_end();
        let (stem, word) = trimmed.split_at(trimmed.trim_end_matches(|c: char| c.is_ascii_alphabetic()).len());
        let text = match dt::abbreviations().iter().find(|(name, _)| name.eq_ignore_ascii_case(word)) {
            Some((_, east)) => format!("{stem}{}{:02}:{:02}", if *east < 0 { '-' } else { '+' }, east.abs() / 3600, east.abs() / 60 % 60),
            None => text.to_owned(),
        };
        Moment::read_any_form(&text)
    }

    /// Reads one of [`FORMS`], with or without a fraction of a second.
    fn read_any_form(text: &str) -> Option<Moment> {
        let form = |form: &&str| if text.contains('.') { form.replace("SS", "SS.US") } else { (*form).to_owned() };
        let (value, ty, west) = FORMS.iter().map(form).find_map(|form| read_strictly(text, &form).ok())?;
        Some(Moment { value, ty, west })
    }

    /// An SQL value, if it is a date or time. A `timestamptz` is shown in UTC.
    pub fn of(value: &Datum) -> Option<Moment> {
        let ty = match value {
            Datum::Date(_) => DataType::DATE,
            Datum::Time(_) => DataType::TIME,
            Datum::TimeTz(..) => DataType::TIMETZ,
            Datum::Timestamp(_) => DataType::TIMESTAMP,
            Datum::TimestampTz(_) => DataType::TIMESTAMPTZ,
            _ => return None,
        };
        Some(Moment { value: value.clone(), ty, west: 0 })
    }

    pub fn type_name(&self) -> &'static str {
        match self.ty {
            DataType::DATE => "date",
            DataType::TIME => "time without time zone",
            DataType::TIMETZ => "time with time zone",
            DataType::TIMESTAMP => "timestamp without time zone",
            _ => "timestamp with time zone",
        }
    }

    /// The text in JSON: ISO 8601, in the zone that was read.
    pub fn text(&self) -> String {
        let mut out = String::new();
        let zone = |out: &mut String, west: i32| {
            let seconds = west.unsigned_abs();
            out.push(if west > 0 { '-' } else { '+' });
            out.push_str(&format!("{:02}:{:02}", seconds / 3600, seconds / 60 % 60));
            if !seconds.is_multiple_of(60) {
                out.push_str(&format!(":{:02}", seconds % 60));
            }
        };
        match &self.value {
            Datum::Date(d) => dt::write_iso_date(&mut out, *d),
            Datum::Time(t) => dt::write_time(&mut out, *t),
            Datum::TimeTz(t, west) => {
                dt::write_time(&mut out, *t);
                zone(&mut out, *west);
            }
            Datum::Timestamp(t) => dt::write_iso_timestamp(&mut out, *t),
            Datum::TimestampTz(t) if !dt::is_finite(*t) => dt::write_iso_timestamp(&mut out, *t),
            Datum::TimestampTz(t) => {
                dt::write_iso_timestamp(&mut out, t - i64::from(self.west) * dt::MICROS_PER_SECOND);
                zone(&mut out, self.west);
            }
            _ => {}
        }
        out
    }

    /// None for types that do not compare. Where only one side has a time zone the session's decides, if `zoned` allows that.
    pub fn compare(&self, other: &Moment, zoned: bool, context: &EvalContext<'_>) -> Result<Option<Ordering>> {
        let clock = |m: &Moment| matches!(m.ty, DataType::TIME | DataType::TIMETZ);
        let has_zone = |m: &Moment| matches!(m.ty, DataType::TIMETZ | DataType::TIMESTAMPTZ);
        if clock(self) != clock(other) {
            return Ok(None);
        }
        if has_zone(self) != has_zone(other) && !zoned {
            let (from, to) = if has_zone(self) { (other, self) } else { (self, other) };
            return Err(needs_zone(from.ty, to.ty));
        }
        let zone = &context.session.timezone;
        let both_local = !has_zone(self) && !has_zone(other);
        let instant = |m: &Moment| -> Result<Datum> {
            Ok(match &m.value {
                Datum::Time(t) if !both_local => Datum::TimeTz(*t, dt::current_zone_offset(&crate::types::Io::from(context))?),
                Datum::Date(d) if both_local => Datum::Timestamp(dt::date_to_timestamp(*d)?),
                Datum::Date(d) => Datum::TimestampTz(dt::timestamp_to_timestamptz(dt::date_to_timestamp(*d)?, zone)?),
                Datum::Timestamp(t) if !both_local => Datum::TimestampTz(dt::timestamp_to_timestamptz(*t, zone)?),
                other => other.clone(),
            })
        };
        Ok(Some(instant(self)?.compare(&instant(other)?)))
    }
}
