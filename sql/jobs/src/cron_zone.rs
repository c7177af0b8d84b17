//! Gives croner the time zones that SQL uses, through chrono's interface.

use chrono::{FixedOffset, MappedLocalTime, NaiveDate, NaiveDateTime, NaiveTime, Offset, TimeZone, Utc};
use meridian_sql_types::types::datetime::Zone;

use crate::schedule::{SECOND, UNIX_SECONDS_OF_2000};

const DAY_SECONDS: i64 = 86_400;

#[derive(Clone, Debug)]
pub(crate) struct CronZone(pub Zone);

/// A zone at one instant.
#[derive(Clone, Debug)]
pub(crate) struct ZoneOffset {
    zone: CronZone,
    seconds_east: i32,
}

impl CronZone {
    fn at(&self, unix_seconds: i64) -> ZoneOffset {
        ZoneOffset { zone: self.clone(), seconds_east: self.0.offset_at((unix_seconds - UNIX_SECONDS_OF_2000) * SECOND) }
    }
}

impl Offset for ZoneOffset {
    fn fix(&self) -> FixedOffset {
        FixedOffset::east_opt(self.seconds_east).unwrap_or_else(|| Utc.fix())
    }
}

impl TimeZone for CronZone {
    type Offset = ZoneOffset;

    fn from_offset(offset: &ZoneOffset) -> Self {
        offset.zone.clone()
    }

    fn offset_from_local_date(&self, local: &NaiveDate) -> MappedLocalTime<ZoneOffset> {
        self.offset_from_local_datetime(&local.and_time(NaiveTime::MIN))
    }

    fn offset_from_local_datetime(&self, local: &NaiveDateTime) -> MappedLocalTime<ZoneOffset> {
        let local = local.and_utc().timestamp();
        let is_in_force = |offset: &ZoneOffset| self.at(local - i64::from(offset.seconds_east)).seconds_east == offset.seconds_east;
        match [local - DAY_SECONDS, local + DAY_SECONDS].map(|near| Some(self.at(near)).filter(is_in_force)) {
            [Some(earlier), Some(later)] if earlier.seconds_east != later.seconds_east => MappedLocalTime::Ambiguous(earlier, later),
            [Some(only), _] | [None, Some(only)] => MappedLocalTime::Single(only),
            [None, None] => MappedLocalTime::None,
        }
    }

    fn offset_from_utc_date(&self, utc: &NaiveDate) -> ZoneOffset {
        self.offset_from_utc_datetime(&utc.and_time(NaiveTime::MIN))
    }

    fn offset_from_utc_datetime(&self, utc: &NaiveDateTime) -> ZoneOffset {
        self.at(utc.and_utc().timestamp())
    }
}
