//! The memory budget of a node.
//!
//! Two figures decide whether there is room:
//!
//! * **Charges.** Operators and write buffers charge what they hold to the node's [`Budget`], before they take more.
//! * **The heap.** The server's allocator counts what the process has allocated ([`heap`]). That covers what has no owner to give a charge back: values,
//!   syntax trees, messages. The simulator has no such allocator, so its decisions rest on charges alone and stay deterministic.
//!
//! Both show only what is in use. So a statement that will need much memory first reserves it, and may wait for that ([`Budget::admit`]).
//!
//! As either figure rises, the node reacts in the order of [`Level`]. The first [`GRANULE_BYTES`] of a holder are never charged or refused, so small
//! statements touch no shared counter and still run on a full node.

mod admission;
pub mod heap;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

pub use admission::Admitted;

/// Charges are multiples of this, rounded down.
pub const GRANULE_BYTES: usize = 256 << 10;

/// How full a budget is. The values are eighths of its limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// Operators spill, whatever `work_mem` allows.
    Spill = 4,
    /// Write buffers stop growing. This is below [`Level::Queue`], so idle transactions alone do not make statements wait.
    RefuseWrites = 6,
    /// New statements wait.
    Queue = 7,
    /// Memory that cannot be spilled is refused.
    Full = 8,
}

/// The memory that the statements and transactions of one node share.
#[derive(Debug)]
pub struct Budget {
    limit: usize,
    charged: AtomicUsize,
    queue: admission::Queue,
}

impl Budget {
    /// A budget of `limit` bytes.
    pub fn new(limit: usize) -> Arc<Self> {
        Arc::new(Budget { limit, charged: 0.into(), queue: Default::default() })
    }

    /// A budget that is never reached.
    pub fn unlimited() -> Arc<Self> {
        Budget::new(usize::MAX)
    }

    /// Its size in bytes.
    pub fn limit(&self) -> usize {
        self.limit
    }

    /// Bytes that are charged now.
    pub fn charged(&self) -> usize {
        self.charged.load(Ordering::Relaxed)
    }

    /// Whether the charges are above `level`, or the heap has less room than that level leaves.
    pub fn exceeds(&self, level: Level) -> bool {
        let headroom = self.limit / 8 * (Level::Full as usize - level as usize);
        self.charged() > self.limit - headroom || !heap::fits(headroom)
    }
}

/// What one holder has charged to a budget. Given back when dropped.
#[derive(Debug, Default)]
pub struct Charge(Option<(Arc<Budget>, usize)>);

impl Charge {
    /// Records that the holder has `bytes` in all. Returns whether that raised the charge: only then need the caller check the budget.
    #[inline]
    pub fn set(&mut self, budget: &Arc<Budget>, bytes: usize) -> bool {
        let (before, after) = (self.0.as_ref().map_or(0, |(_, charged)| *charged), bytes - bytes % GRANULE_BYTES);
        if after != before {
            budget.charged.fetch_add(after, Ordering::Relaxed);
            *self = Charge(Some((budget.clone(), after)));
        }
        after > before
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        if let Some((budget, charged)) = &self.0 {
            budget.charged.fetch_sub(*charged, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn charges_add_up_and_are_given_back() {
        let budget = Budget::new(8 * GRANULE_BYTES);
        let (mut first, mut second) = (Charge::default(), Charge::default());
        assert!(!first.set(&budget, GRANULE_BYTES - 1));
        assert!(first.set(&budget, 4 * GRANULE_BYTES));
        assert!(!budget.exceeds(Level::Spill));
        assert!(second.set(&budget, GRANULE_BYTES));
        assert!(budget.exceeds(Level::Spill) && !budget.exceeds(Level::RefuseWrites));
        assert!(!first.set(&budget, 0));
        drop(second);
        assert_eq!(budget.charged(), 0);
    }
}
