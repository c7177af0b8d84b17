//! The memory budget of a node.
//!
//! Two figures decide whether there is room:
//!
//! * **Charges.** Operators and write buffers charge what they hold to the node's [`Budget`], before they take more.
//! * **The heap.** The server's allocator counts what the process has allocated ([`heap`]). That covers what has no owner to give a charge back: values,
//!   syntax trees, messages. The simulator has no such allocator, so its decisions rest on charges alone and stay deterministic.
//!
//! As either figure rises, the node reacts in the order of [`Level`]. The first [`GRANULE_BYTES`] of a holder are never charged or refused, so small
//! statements touch no shared counter and still run on a full node.

pub mod heap;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

/// Charges are multiples of this, rounded down.
pub const GRANULE_BYTES: usize = 256 << 10;
/// A statement waits in the queue for at most this long. Then it runs, and fails if it needs memory that is not there.
pub(crate) const QUEUE_WAIT_MAX: Duration = Duration::from_secs(5);
/// How often the head of the queue checks for room, and the time between two admissions.
const QUEUE_POLL: Duration = Duration::from_millis(10);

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
    /// Held by the head of the queue. Tokio's mutex is fair.
    queue: tokio::sync::Mutex<()>,
    waiting: AtomicUsize,
    waits: AtomicU64,
}

impl Budget {
    /// A budget of `limit` bytes.
    pub fn new(limit: usize) -> Arc<Self> {
        Arc::new(Budget { limit, charged: 0.into(), queue: Default::default(), waiting: 0.into(), waits: 0.into() })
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

    /// Statements in the queue now.
    pub fn waiting(&self) -> usize {
        self.waiting.load(Ordering::Relaxed)
    }

    /// Statements that have had to wait so far.
    pub fn waits(&self) -> u64 {
        self.waits.load(Ordering::Relaxed)
    }

    /// Whether the charges are above `level`, or the heap has less room than that level leaves.
    pub fn exceeds(&self, level: Level) -> bool {
        let headroom = self.limit / 8 * (Level::Full as usize - level as usize);
        self.charged() > self.limit - headroom || !heap::fits(headroom)
    }

    /// Waits, in order of arrival, until the budget is below [`Level::Queue`] or [`QUEUE_WAIT_MAX`] has passed. Dropping the future leaves the queue.
    pub async fn wait_for_room(&self) {
        struct Waiting<'a>(&'a AtomicUsize);
        impl Drop for Waiting<'_> {
            fn drop(&mut self) {
                self.0.fetch_sub(1, Ordering::Relaxed);
            }
        }
        self.waits.fetch_add(1, Ordering::Relaxed);
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let _waiting = Waiting(&self.waiting);
        let admitted = async {
            let _head = self.queue.lock().await;
            // Sleeps first, so that the previous statement has begun to take its memory.
            loop {
                tokio::time::sleep(QUEUE_POLL).await;
                if !self.exceeds(Level::Queue) {
                    return;
                }
            }
        };
        let _ = tokio::time::timeout(QUEUE_WAIT_MAX, admitted).await;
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
    use tokio::time::Instant;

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

    #[tokio::test(start_paused = true)]
    async fn the_queue_ends_with_room_or_after_its_time() {
        let budget = Budget::new(8 * GRANULE_BYTES);
        let mut charge = Charge::default();
        charge.set(&budget, 8 * GRANULE_BYTES);
        let began = Instant::now();
        tokio::join!(budget.wait_for_room(), budget.wait_for_room());
        assert!((QUEUE_WAIT_MAX..QUEUE_WAIT_MAX + Duration::from_secs(1)).contains(&began.elapsed()));

        let began = Instant::now();
        let release = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            assert_eq!(budget.waiting(), 1);
            drop(charge);
        };
        tokio::join!(budget.wait_for_room(), release);
        assert!(began.elapsed() < Duration::from_secs(2));
        assert_eq!((budget.waiting(), budget.waits()), (0, 3));
    }
}
