//! When a node tries its next merge, and of which range.
//!
//! A merge needs a moment without requests in the range (M1), so a try can fail by chance. Such a range is tried again soon, with exponential backoff.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::api::RangeId;

/// The longest backoff, in intervals. A range that its neighbour has declined always waits so long.
const BACKOFF_MAX: u32 = 24;

pub(super) struct MergeSchedule {
    /// Between two tries of the node.
    interval: Duration,
    due: Instant,
    backoffs: BTreeMap<RangeId, Backoff>,
}

struct Backoff {
    until: Instant,
    intervals: u32,
}

impl MergeSchedule {
    pub fn new(interval: Duration, now: Instant) -> Self {
        MergeSchedule { interval, due: now, backoffs: BTreeMap::new() }
    }

    /// The first of `ranges` that is not backing off and `wants` a merge, if a try is due.
    pub fn next(&mut self, now: Instant, mut ranges: impl Iterator<Item = RangeId>, wants: impl Fn(RangeId) -> bool) -> Option<RangeId> {
        if now < self.due {
            return None;
        }
        self.due = now + self.interval;
        self.backoffs.retain(|_, backoff| now < backoff.until + self.interval * BACKOFF_MAX);
        ranges.find(|range| self.backoffs.get(range).is_none_or(|backoff| backoff.until <= now) && wants(*range))
    }

    /// The neighbour is too large or too busy.
    pub fn declined(&mut self, range: RangeId, now: Instant) {
        self.back_off(range, now, BACKOFF_MAX);
    }

    pub fn failed(&mut self, range: RangeId, now: Instant) {
        let intervals = self.backoffs.get(&range).map_or(0, |last| (2 * last.intervals).clamp(1, BACKOFF_MAX));
        self.back_off(range, now, intervals);
    }

    fn back_off(&mut self, range: RangeId, now: Instant, intervals: u32) {
        self.backoffs.insert(range, Backoff { until: now + self.interval * intervals, intervals });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds at which a range is tried, if each try ends in `outcome`.
    fn tries(outcome: fn(&mut MergeSchedule, RangeId, Instant)) -> Vec<u64> {
        let start = Instant::now();
        let mut schedule = MergeSchedule::new(Duration::from_secs(1), start);
        let is_tried = |second: &u64| {
            let now = start + Duration::from_secs(*second);
            schedule.next(now, [RangeId(1)].into_iter(), |_| true).inspect(|range| outcome(&mut schedule, *range, now)).is_some()
        };
        (0..90).filter(is_tried).collect()
    }

    #[test]
    fn a_failed_merge_is_tried_again_soon_and_a_declined_one_late() {
        assert_eq!(tries(MergeSchedule::failed), [0, 1, 2, 4, 8, 16, 32, 56, 80]);
        assert_eq!(tries(MergeSchedule::declined), [0, 24, 48, 72]);
    }
}
