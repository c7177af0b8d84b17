//! Cache eviction: drops unread rows, the least used rows under memory pressure, column blocks that borrowed memory from rows, and old marks of reads.

use std::sync::Arc;
use std::time::Duration;

use super::columns::Spare;
use crate::leaseholder::Leaseholders;

/// How long a round takes. The age of runs is counted in rounds.
const EVICTION_INTERVAL: Duration = Duration::from_secs(5);
/// Unread rows are evicted once in this many rounds.
const ROUNDS_PER_SWEEP: u64 = 12;
/// A cache is under pressure when less than its limit divided by this is free.
const PRESSURE_DIVISOR: usize = 8;
/// Marks of reads are dropped at the first of these ages. While over half of their budget is used, the next one applies.
const MARK_AGES_MS: [u64; 6] = [10_000, 3_000, 1_000, 300, 100, 0];
/// The least pause between two evictions of marks.
const MARK_EVICTION_PAUSE: Duration = Duration::from_millis(10);

impl Leaseholders {
    /// Runs for ever.
    pub(crate) async fn run_cache_eviction(self: Arc<Self>) {
        for round in 1_u64.. {
            tokio::time::sleep(EVICTION_INTERVAL).await;
            self.all().iter().for_each(|state| state.lock().cache.runs.age());
            self.settle_idle_counters().await;
            if round.is_multiple_of(ROUNDS_PER_SWEEP) {
                self.evict_unread_rows();
            }
            self.evict_columns();
        }
    }

    /// Keeps the timestamp caches within their budget. Runs for ever.
    pub(crate) async fn run_mark_eviction(self: Arc<Self>) {
        let budget = &self.memory.marks;
        loop {
            _ = tokio::time::timeout(EVICTION_INTERVAL, budget.pressure.notified()).await;
            let mut states = if budget.usage().0 == 0 { Vec::new() } else { self.all() };
            let now = self.clock.now().latest;
            for age in MARK_AGES_MS {
                states.retain(|state| {
                    let tscache = &mut state.lock().tscache;
                    tscache.expire(now.minus(Duration::from_millis(age)));
                    tscache.bytes() > 0
                });
                let (used, limit) = budget.usage();
                if used <= limit / 2 {
                    break;
                }
            }
            drop(states);
            tokio::time::sleep(MARK_EVICTION_PAUSE).await;
        }
    }

    pub(crate) fn limit_timestamp_caches(&self, bytes: usize) {
        self.memory.marks.set(bytes);
    }

    /// Evicts the rows of unread ranges, and under pressure those of the range with the fewest reads per byte.
    fn evict_unread_rows(&self) {
        let (used, share) = (self.memory.rows.usage().0, self.memory.rows.share());
        let mut busy = Vec::new();
        for state in self.all() {
            let mut inner = state.lock();
            match inner.cache.sweep() {
                (_, 0) => {}
                (0, _) => inner.cache.forget_rows(),
                (looks, bytes) => busy.push((looks as f64 / bytes as f64, state.clone())),
            }
        }
        if used > share - share / PRESSURE_DIVISOR
            && busy.len() > 1
            && let Some((_, least)) = busy.into_iter().min_by(|a, b| a.0.total_cmp(&b.0))
        {
            least.lock().cache.forget_rows();
        }
    }

    /// Under pressure, evicts unread column blocks, then the rows that blocks keep beside their columns. Above the limit, evicts any block.
    fn evict_columns(&self) {
        for spare in [Spare::Unread, Spare::Rows, Spare::Anything] {
            let (used, limit) = self.memory.columns.usage();
            let (short, enough) =
                if spare == Spare::Anything { (limit, limit) } else { (limit - limit / PRESSURE_DIVISOR, limit - limit / 4) };
            if used > short {
                self.all().iter().for_each(|state| state.lock().cache.columns.shed(spare, enough));
            }
        }
    }
}
