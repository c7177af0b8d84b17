//! Gives the memory of the caches back: what nobody reads, what is read least when memory is short, and what columns owe to rows.

use std::sync::Arc;
use std::time::Duration;

use super::Leaseholders;
use super::cache::columns::Spare;

/// How long a round takes. The age of runs is counted in rounds.
const ROUND: Duration = Duration::from_secs(5);
/// Once in so many rounds, what nobody has read is looked for.
const ROUNDS_TENDED: u64 = 12;
/// Memory is short when less than one in so many bytes is free.
const SHORT: usize = 8;

impl Leaseholders {
    /// Runs for ever.
    pub(crate) async fn tend_row_caches(self: Arc<Self>) {
        for round in 1_u64.. {
            tokio::time::sleep(ROUND).await;
            self.all().iter().for_each(|state| state.lock().cache.runs.age());
            self.settle_idle_counters().await;
            if round.is_multiple_of(ROUNDS_TENDED) {
                self.forget_unread();
            }
            self.shed_columns();
        }
    }

    /// Forgets the rows of ranges that nobody reads, and when memory is short those of the range whose rows are read least.
    fn forget_unread(&self) {
        let (used, share) = (self.memory.rows.usage().0, self.memory.rows.share());
        let mut busy = Vec::new();
        for state in self.all() {
            let mut inner = state.lock();
            match inner.cache.tend() {
                (_, 0) => {}
                (0, _) => inner.cache.forget_rows(),
                (looks, bytes) => busy.push((looks as f64 / bytes as f64, state.clone())),
            }
        }
        if used > share - share / SHORT
            && busy.len() > 1
            && let Some((_, least)) = busy.into_iter().min_by(|a, b| a.0.total_cmp(&b.0))
        {
            least.lock().cache.forget_rows();
        }
    }

    /// When memory is short, columns give up what they can do without. Beyond their limit they give up anything.
    fn shed_columns(&self) {
        for spare in [Spare::Unread, Spare::Rows, Spare::Anything] {
            let (used, limit) = self.memory.columns.usage();
            let (short, enough) = if spare == Spare::Anything { (limit, limit) } else { (limit - limit / SHORT, limit - limit / 4) };
            if used > short {
                self.all().iter().for_each(|state| state.lock().cache.columns.shed(spare, enough));
            }
        }
    }
}
