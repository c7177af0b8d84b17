//! Counts the descriptors that this thread reads, in debug builds. Tests compare the counts of a statement in a small and a large catalog.

use std::cell::Cell;

thread_local! {
    static VISITS: Cell<u64> = const { Cell::new(0) };
}

#[inline]
pub(crate) fn count() {
    if cfg!(debug_assertions) {
        VISITS.set(VISITS.get() + 1);
    }
}

/// The visits since the last call.
pub fn take() -> u64 {
    VISITS.take()
}
