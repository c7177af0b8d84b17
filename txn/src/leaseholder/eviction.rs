//! Cache eviction: drops unread rows, the least used rows under memory pressure, and column blocks that borrowed memory from rows.

use std::sync::Arc;
use std::time::Duration;

use super::Leaseholders;
use super::cache::columns::Spare;

/// How long a round takes. The age of runs is counted in rounds.
const EVICTION_INTERVAL: Duration = Duration::from_secs(5);
/// Unread rows are evicted once in this many rounds.
const ROUNDS_PER_SWEEP: u64 = 12;
/// A cache is under pressure when less than its limit divided by this is free.
const PRESSURE_DIVISOR: usize = 8;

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
