//! When a job runs.

use std::time::Duration;

use meridian_txn::api::Kv;
use serde::{Deserialize, Serialize};

use crate::error::{Result, SqlError, SqlState};

/// Microseconds since 2000-01-01 UTC, as in `timestamptz`.
pub type Micros = i64;

const SECOND: Micros = 1_000_000;
const UNIX_SECONDS_OF_2000: i64 = 946_684_800;

pub(crate) fn now(kv: &dyn Kv) -> Micros {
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
#[non_exhaustive]
pub enum Schedule {
    /// At once, until it has finished.
    Once,
    /// For as long as it exists.
    Continuous,
    /// At the times of a cron expression, in UTC.
    Cron(String),
    /// So many seconds after its last start.
    Seconds(u32),
}

impl Schedule {
    /// Parses a schedule of pg_cron: five fields with `$` for a month's last day, a name such as `@daily`, or `[1-59] seconds`.
    pub fn of_pg_cron(text: &str) -> Result<Schedule> {
        let lower = text.to_ascii_lowercase();
        let schedule = match lower.split_whitespace().collect::<Vec<_>>()[..] {
            [count, "second" | "seconds"] => count.parse().ok().filter(|count| (1..60).contains(count)).map(Schedule::Seconds),
            ["@midnight"] => Some(Schedule::Cron("@daily".into())),
            ref fields @ ([_] | [_, _, _, _, _]) => {
                Some(fields.join(" ").replace('$', "L")).filter(|text| text.parse::<croner::Cron>().is_ok()).map(Schedule::Cron)
            }
            _ => None,
        };
        schedule.ok_or_else(|| {
            SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid schedule: {text}"))
                .hint("Give five cron fields, such as '30 3 * * 6', or an interval from '1 second' to '59 seconds'.")
        })
    }

    pub(crate) fn is_periodic(&self) -> bool {
        matches!(self, Schedule::Cron(_) | Schedule::Seconds(_))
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
            Schedule::Cron(text) => {
                let time = chrono::DateTime::from_timestamp(time.div_euclid(SECOND) + UNIX_SECONDS_OF_2000, 0)?;
                let next = text.parse::<croner::Cron>().ok()?.find_next_occurrence(&time, false).ok()?;
                Some((next.timestamp() - UNIX_SECONDS_OF_2000) * SECOND)
            }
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
            assert_eq!(Schedule::of_pg_cron(text).unwrap().next(0), Some(seconds * SECOND), "{text}");
        }
        for text in ["", "0 seconds", "60 seconds", "5 minutes", "61 * * * *", "* * * * * *", "@reboot"] {
            assert!(Schedule::of_pg_cron(text).is_err(), "{text}");
        }
    }
}
