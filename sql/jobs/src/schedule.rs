//! When a job runs.

use std::time::Duration;

use croner::parser::{CronParser, FixedTimeRule};
use meridian_sql_types::types::datetime::find_zone;
use meridian_txn::Kv;
use serde::{Deserialize, Serialize};

use crate::cron_zone::CronZone;
use crate::error::{Result, SqlError, SqlState};

/// Microseconds since 2000-01-01 UTC, as in `timestamptz`.
pub type Micros = i64;

pub(crate) const SECOND: Micros = 1_000_000;
pub(crate) const UNIX_SECONDS_OF_2000: i64 = 946_684_800;

pub(crate) fn now(kv: &Kv) -> Micros {
    (kv.wall().unix_nanos() / 1000) as i64 - UNIX_SECONDS_OF_2000 * SECOND
}

pub(crate) fn after(time: Micros, pause: Duration) -> Micros {
    time.saturating_add(pause.as_micros().try_into().unwrap_or(i64::MAX))
}

/// Zero if `to` is earlier.
pub(crate) fn between(from: Micros, to: Micros) -> Duration {
    Duration::from_micros(to.saturating_sub(from).try_into().unwrap_or(0))
}

/// When a job runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Schedule {
    /// At once, until it has finished.
    Once,
    /// For as long as it exists.
    Continuous,
    /// At the times of a cron expression, in UTC.
    Cron(String),
    /// So many seconds after its last start.
    Seconds(u32),
    /// At the times of a cron expression in a time zone. From cluster version 11.
    ZonedCron {
        /// The expression.
        expression: String,
        /// The name of the zone, as `SET TimeZone` takes it.
        zone: String,
    },
}

/// Writes the fields of pg_cron for croner, which takes `+` for "both day fields must match". Without it, one of two restricted fields is enough.
fn cron_expression([minute, hour, day, month, weekday]: [&str; 5], needs_both_days: bool) -> String {
    let needs_both_days = needs_both_days || day.starts_with('*') || weekday.starts_with('*');
    let both = if needs_both_days && day != "*" && weekday != "*" { "+" } else { "" };
    format!("{minute} {hour} {} {month} {both}{weekday}", day.replace('$', "L"))
}

fn next_in<Tz: chrono::TimeZone>(expression: &str, zone: &Tz, time: Micros) -> Option<Micros> {
    let time = chrono::DateTime::from_timestamp(time.div_euclid(SECOND) + UNIX_SECONDS_OF_2000, 0)?.with_timezone(zone);
    // As in cron, a job at fixed hours runs once on a day on which the clocks change.
    let cron = CronParser::builder().fixed_time_rule(FixedTimeRule::NoWildcard).build().parse(expression).ok()?;
    Some((cron.find_next_occurrence(&time, false).ok()?.timestamp() - UNIX_SECONDS_OF_2000) * SECOND)
}

impl Schedule {
    /// Parses a schedule of pg_cron: five fields with `$` for a month's last day, a name such as `@daily`, or `[1-59] seconds`.
    ///
    /// A day must match both day fields if one begins with `*`, or with `needs_both_days`.
    pub fn of_pg_cron(text: &str, needs_both_days: bool) -> Result<Schedule> {
        let valid = |text: String| text.parse::<croner::Cron>().is_ok().then_some(Schedule::Cron(text));
        let lower = text.to_ascii_lowercase();
        let schedule = match lower.split_whitespace().collect::<Vec<_>>()[..] {
            [count, "second" | "seconds"] => count.parse().ok().filter(|count| (1..60).contains(count)).map(Schedule::Seconds),
            ["@midnight"] => Some(Schedule::Cron("@daily".into())),
            [name] => valid(name.to_owned()),
            [minute, hour, day, month, weekday] => valid(cron_expression([minute, hour, day, month, weekday], needs_both_days)),
            _ => None,
        };
        schedule.ok_or_else(|| {
            SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid schedule: {text}"))
                .hint("Give five cron fields, such as '30 3 * * 6', or an interval from '1 second' to '59 seconds'.")
        })
    }

    /// The same schedule with its times in `zone`.
    #[must_use]
    pub fn in_zone(self, zone: &str) -> Schedule {
        match self {
            Schedule::Cron(expression) if !matches!(zone, "GMT" | "UTC") => Schedule::ZonedCron { expression, zone: zone.to_owned() },
            other => other,
        }
    }

    pub(crate) fn is_periodic(&self) -> bool {
        matches!(self, Schedule::Cron(_) | Schedule::ZonedCron { .. } | Schedule::Seconds(_))
    }

    /// The first run of a job that is created at `now`.
    pub(crate) fn first(&self, now: Micros) -> Option<Micros> {
        if self.is_periodic() { self.next(now) } else { Some(now) }
    }

    /// The first scheduled time after `time`.
    pub(crate) fn next(&self, time: Micros) -> Option<Micros> {
        match self {
            Schedule::Once | Schedule::Continuous => None,
            Schedule::Seconds(seconds) => Some(time + i64::from(*seconds) * SECOND),
            Schedule::Cron(expression) => next_in(expression, &chrono::Utc, time),
            Schedule::ZonedCron { expression, zone } => next_in(expression, &CronZone(find_zone(zone)?), time),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pg_cron_schedules_give_their_next_time() {
        const DAY: i64 = 86_400;
        // 2000-01-01 was a Saturday.
        let cases = [("10 Seconds", 10), ("* * * * *", 60), ("@midnight", DAY), ("0 0 $ * *", 30 * DAY), ("30 3 * * sun", DAY + 12_600)];
        for (text, seconds) in cases {
            assert_eq!(Schedule::of_pg_cron(text, false).unwrap().next(0), Some(seconds * SECOND), "{text}");
        }
        for text in ["", "0 seconds", "60 seconds", "5 minutes", "61 * * * *", "* * * * * *", "@reboot"] {
            assert!(Schedule::of_pg_cron(text, false).is_err(), "{text}");
        }
    }

    /// The first runs after `start`, in UTC.
    fn runs(schedule: &Schedule, start: &str, count: usize) -> Vec<String> {
        let start = (start.parse::<chrono::NaiveDateTime>().unwrap().and_utc().timestamp() - UNIX_SECONDS_OF_2000) * SECOND;
        let shown = |time: Micros| format!("{:?}", chrono::DateTime::from_timestamp(time / SECOND + UNIX_SECONDS_OF_2000, 0).unwrap());
        std::iter::successors(schedule.next(start), |time| schedule.next(*time))
            .take(count)
            .map(|time| shown(time)[5..16].to_owned())
            .collect()
    }

    #[test]
    fn a_day_field_that_begins_with_a_star_must_match_too() {
        let first_two = |text: &str, both: bool| runs(&Schedule::of_pg_cron(text, both).unwrap(), "2027-01-04T12:00:00", 2);
        // The first Sunday of each month.
        assert_eq!(first_two("0 3 1-7 * */7", false), ["02-07T03:00", "03-07T03:00"]);
        // Mondays with an odd date.
        assert_eq!(first_two("0 3 */2 * mon", false), ["01-11T03:00", "01-25T03:00"]);
        assert_eq!(first_two("0 3 13 * 5", false), ["01-08T03:00", "01-13T03:00"]);
        assert_eq!(first_two("0 3 13 * 5", true), ["08-13T03:00", "10-13T03:00"]);
    }

    #[test]
    fn times_follow_their_zone_when_its_clocks_change() {
        let in_berlin = |text: &str, start: &str| runs(&Schedule::of_pg_cron(text, false).unwrap().in_zone("Europe/Berlin"), start, 3);
        assert_eq!(in_berlin("30 2 * * *", "2027-03-27T00:00:00"), ["03-27T01:30", "03-28T01:00", "03-29T00:30"]);
        assert_eq!(in_berlin("30 2 * * *", "2027-10-30T00:00:00"), ["10-30T00:30", "10-31T00:30", "11-01T01:30"]);
        assert_eq!(in_berlin("30 * * * *", "2027-10-31T00:00:00"), ["10-31T00:30", "10-31T01:30", "10-31T02:30"]);
    }
}
