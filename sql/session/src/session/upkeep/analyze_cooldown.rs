//! Limits the share of its time that a node spends on the automatic ANALYZE of one table.
//!
//! A busy table passes its threshold in every round, and each ANALYZE costs the same, however little the statistics change.

use std::time::Duration;

use rustc_hash::FxHashMap;
use tokio::time::Instant;

use crate::catalog::descriptor::Oid;

/// After an ANALYZE, a table waits so many times as long as that took, up to the second number.
const COOLDOWN_FACTOR: u32 = 60;
const COOLDOWN_MAX: Duration = Duration::from_secs(600);

/// When each table may be analyzed again.
#[derive(Default)]
pub(super) struct Cooldowns(FxHashMap<Oid, Instant>);

impl Cooldowns {
    pub fn is_active(&self, table: Oid) -> bool {
        self.0.get(&table).is_some_and(|until| Instant::now() < *until)
    }

    /// An ANALYZE has just ended.
    pub fn start(&mut self, table: Oid, took: Duration) {
        let now = Instant::now();
        self.0.retain(|_, until| now < *until);
        self.0.insert(table, now + took.saturating_mul(COOLDOWN_FACTOR).min(COOLDOWN_MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_table_waits_in_proportion_to_its_cost_up_to_ten_minutes() {
        let mut cooldowns = Cooldowns::default();
        for (table, millis) in [(1, 100), (2, 3_000), (3, 900_000)] {
            cooldowns.start(table, Duration::from_millis(millis));
        }
        for (seconds, waiting) in [(60, [false, true, true]), (120, [false, false, true]), (420, [false; 3])] {
            tokio::time::advance(Duration::from_secs(seconds)).await;
            assert_eq!([1, 2, 3].map(|table| cooldowns.is_active(table)), waiting);
        }
    }
}
