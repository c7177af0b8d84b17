//! The memory that the timestamp caches of all ranges of a node share.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::Notify;

/// The budget of a node whose row cache is small or off.
const BYTES_MIN: usize = 4 << 20;
/// The budget is the row cache's divided by this.
const ROW_CACHE_DIVISOR: usize = 10;
/// Caches are charged in steps of this size, so that most reads touch no shared counter.
const GRANULE: usize = 1024;

#[derive(Debug)]
pub(crate) struct MarkBudget {
    limit: AtomicUsize,
    used: AtomicUsize,
    /// Notified while three quarters are used.
    pub pressure: Notify,
}

impl Default for MarkBudget {
    fn default() -> Self {
        MarkBudget { limit: AtomicUsize::new(BYTES_MIN), used: AtomicUsize::new(0), pressure: Notify::new() }
    }
}

impl MarkBudget {
    pub(crate) fn set_for_row_cache(&self, row_cache_bytes: usize) {
        self.set((row_cache_bytes / ROW_CACHE_DIVISOR).max(BYTES_MIN));
    }

    pub fn set(&self, bytes: usize) {
        self.limit.store(bytes, Ordering::Relaxed);
    }

    /// Bytes used, and allowed.
    pub fn usage(&self) -> (usize, usize) {
        (self.used.load(Ordering::Relaxed), self.limit.load(Ordering::Relaxed))
    }
}

/// What one cache has taken of the budget. It is given back when this is dropped.
#[derive(Debug, Default)]
pub(in crate::leaseholder) struct Charge {
    budget: Option<Arc<MarkBudget>>,
    bytes: usize,
}

impl Charge {
    pub fn new(budget: Arc<MarkBudget>) -> Self {
        Charge { budget: Some(budget), bytes: 0 }
    }

    /// The cache takes `bytes` now. Returns whether it has just grown beyond the budget.
    pub fn set(&mut self, bytes: usize) -> bool {
        let bytes = bytes.next_multiple_of(GRANULE);
        let Some(budget) = self.budget.as_ref().filter(|_| bytes != self.bytes) else { return false };
        let before = std::mem::replace(&mut self.bytes, bytes);
        if bytes < before {
            budget.used.fetch_sub(before - bytes, Ordering::Relaxed);
            return false;
        }
        budget.used.fetch_add(bytes - before, Ordering::Relaxed);
        let (used, limit) = budget.usage();
        if used > limit - limit / 4 {
            budget.pressure.notify_one();
        }
        used > limit
    }
}

impl Clone for Charge {
    fn clone(&self) -> Self {
        let mut charge = Charge { budget: self.budget.clone(), bytes: 0 };
        charge.set(self.bytes);
        charge
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.set(0);
    }
}
