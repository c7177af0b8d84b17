//! The memory that the caches of all ranges of a node share.
//!
//! ```text
//!   ├──────────── share of rows and runs ────────────┼─ share of columns ─┤
//!   ├── used ──▶   reserve   ◀───────── borrowed ────┼────── used ────────┤
//! ```
//! Columns may borrow what rows do not use, but for a reserve. Rows grow into the reserve, and then columns are beyond their limit and give memory back
//! (`eviction`). So rows get all of their share in the end, and both together never take more than both shares.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

/// One in so many bytes of a share is never lent.
const RESERVE: usize = 16;
/// A cache reports its hits in groups of so many, since all threads share the count.
const HITS_PER_REPORT: u64 = 64;

/// The use of a node's memory for rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RowCacheUsage {
    /// Bytes in use, with those that are lent to columns.
    pub bytes: usize,
    /// Bytes that may be used.
    pub capacity: usize,
    /// Reads that it has answered since the node started, approximately.
    pub hits: u64,
}

#[derive(Debug, Default)]
struct Share {
    size: AtomicUsize,
    used: AtomicUsize,
}

impl Share {
    fn size(&self) -> usize {
        self.size.load(Ordering::Relaxed)
    }

    fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }
}

#[derive(Debug, Default)]
enum Neighbour {
    #[default]
    None,
    Borrower(Arc<Share>),
    Lender(Arc<Share>),
}

/// Memory that one kind of cache may take, in all ranges of a node together.
#[derive(Debug, Default)]
pub struct Budget {
    own: Arc<Share>,
    neighbour: Neighbour,
    hits: AtomicU64,
}

impl Budget {
    /// A budget that lends, and the one that borrows from it.
    pub(crate) fn pair() -> (Budget, Budget) {
        let (lender, borrower) = (Arc::<Share>::default(), Arc::<Share>::default());
        let lends = Budget { own: lender.clone(), neighbour: Neighbour::Borrower(borrower.clone()), ..Budget::default() };
        (lends, Budget { own: borrower, neighbour: Neighbour::Lender(lender), ..Budget::default() })
    }

    /// Sets the size of its own share.
    pub(crate) fn set(&self, bytes: usize) {
        self.own.size.store(bytes, Ordering::Relaxed);
    }

    /// The size of its own share.
    pub(crate) fn share(&self) -> usize {
        self.own.size()
    }

    /// Bytes used, and allowed at present.
    pub(crate) fn usage(&self) -> (usize, usize) {
        (self.own.used(), self.limit())
    }

    fn limit(&self) -> usize {
        match &self.neighbour {
            Neighbour::None => self.share(),
            Neighbour::Borrower(other) => self.share().saturating_sub(other.used().saturating_sub(other.size())),
            Neighbour::Lender(other) => self.share() + (other.size() - other.size() / RESERVE).saturating_sub(other.used()),
        }
    }

    /// Takes memory, if there is so much.
    pub(crate) fn take(&self, bytes: usize) -> bool {
        let before = self.own.used.fetch_add(bytes, Ordering::Relaxed);
        let fits = before + bytes <= self.limit();
        if !fits {
            self.give(bytes);
        }
        fits
    }

    /// Counts a hit of a cache that has had `hits` with it.
    pub(crate) fn count_hit(&self, hits: u64) {
        if hits.is_multiple_of(HITS_PER_REPORT) {
            self.hits.fetch_add(HITS_PER_REPORT, Ordering::Relaxed);
        }
    }

    /// The hits of all caches.
    pub(crate) fn hits(&self) -> u64 {
        self.hits.load(Ordering::Relaxed)
    }

    /// Gives memory back.
    pub(crate) fn give(&self, bytes: usize) {
        self.own.used.fetch_sub(bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn pair() -> (Budget, Budget) {
        let (rows, columns) = Budget::pair();
        rows.set(1600);
        columns.set(300);
        (rows, columns)
    }

    #[test]
    fn columns_borrow_what_rows_leave_and_owe_what_rows_take_of_the_reserve() {
        let (rows, columns) = pair();
        assert!(rows.take(500) && columns.take(1300) && !columns.take(1));
        assert!(rows.take(100) && !rows.take(1));
        assert_eq!(columns.usage(), (1300, 1200));
    }

    proptest! {
        #[test]
        fn both_stay_within_both_shares_and_each_can_have_its_own(steps in proptest::collection::vec((0..4_u8, 0..400_usize), 0..100)) {
            let (rows, columns) = pair();
            for (what, bytes) in steps {
                let budget = if what % 2 == 0 { &rows } else { &columns };
                if what < 2 { _ = budget.take(bytes) } else { budget.give(bytes.min(budget.usage().0)) }
                prop_assert!(rows.usage().0 + columns.usage().0 <= 1900 && rows.usage().0 <= 1600);
                prop_assert!(columns.usage().1 >= 300);
            }
            for _ in 0..RESERVE + 1 {
                let (used, limit) = columns.usage();
                columns.give(used.saturating_sub(limit));
                while rows.take(1) {}
            }
            prop_assert_eq!(rows.usage().0, 1600);
        }
    }
}
