//! Asks work to stop, wherever it is.
//!
//! Work that awaits something can be dropped there. Work that computes has to look, and it may be ten calls below the code that knows of the request: in
//! a comparison of a sort, in a regular expression. So the task carries its [`Stop`], and any code that the task runs asks [`asked`], which costs a few
//! nanoseconds.
//!
//! The reasons are numbers here. Whoever gives them knows what they mean.

use std::cell::RefCell;
use std::num::NonZeroU8;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

thread_local! {
    static CURRENT: RefCell<Option<Arc<Stop>>> = const { RefCell::new(None) };
}

/// Whether a piece of work is to stop, and why: shared by those who do it and those who may ask. One after the other it serves many pieces, such as the
/// statements of a session, so that a request meant for one never meets the next.
#[derive(Debug, Default)]
pub struct Stop {
    state: AtomicU64,
    /// Bytes by which the present piece of work has grown the heap.
    grown: AtomicUsize,
    /// Its tasks that wait for a disk read.
    disk_waits: AtomicUsize,
}

/// Marks the running task's work as waiting for a disk read, until this is dropped.
#[derive(Debug)]
#[must_use]
pub struct DiskWait(Option<Arc<Stop>>);

impl DiskWait {
    /// Begins the wait.
    pub fn begin() -> Self {
        DiskWait(current().inspect(|stop| _ = stop.disk_waits.fetch_add(1, Ordering::Relaxed)))
    }
}

impl Drop for DiskWait {
    fn drop(&mut self) {
        if let Some(stop) = &self.0 {
            stop.disk_waits.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

/// The reason that the allocator gives ([`crate::memory::heap`]).
pub const OUT_OF_MEMORY: NonZeroU8 = NonZeroU8::MAX;
/// Work that has grown the heap by less is never stopped for lack of memory.
const GROWN_BYTES_MIN: usize = 1 << 20;

/// One of the pieces of work that a [`Stop`] serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Piece(u64);

const REASON_BITS: u32 = 8;

impl Stop {
    /// The next piece of work begins: what was asked of the last one is forgotten.
    pub fn begin(&self) -> Piece {
        let next = |state: u64| ((state >> REASON_BITS) + 1) << REASON_BITS;
        self.grown.store(0, Ordering::Relaxed);
        let before = self.state.fetch_update(Ordering::AcqRel, Ordering::Acquire, |state| Some(next(state))).unwrap_or_else(|state| state);
        Piece(next(before))
    }

    /// What is being done now.
    pub fn piece(&self) -> Piece {
        Piece(self.state.load(Ordering::Acquire) >> REASON_BITS << REASON_BITS)
    }

    /// Asks what is being done now to stop. The first reason stands.
    pub fn ask(&self, why: NonZeroU8) {
        self.ask_piece(self.piece(), why);
    }

    /// Asks this piece of work to stop, if it is still the one that is being done.
    pub fn ask_piece(&self, piece: Piece, why: NonZeroU8) {
        // Lack of memory may be withdrawn, so any other reason replaces it.
        let is_open = |state: u64| state == piece.0 || state == piece.0 | u64::from(OUT_OF_MEMORY.get());
        let _ =
            self.state.fetch_update(Ordering::AcqRel, Ordering::Acquire, |state| is_open(state).then_some(piece.0 | u64::from(why.get())));
    }

    /// The work has freed its memory and begins again. A request to stop for another reason stands.
    pub fn withdraw_out_of_memory(&self) {
        let piece = self.piece().0;
        self.grown.store(0, Ordering::Relaxed);
        let _ = self.state.compare_exchange(piece | u64::from(OUT_OF_MEMORY.get()), piece, Ordering::AcqRel, Ordering::Acquire);
    }

    /// Whether the work waits for a disk read on this node.
    pub fn waits_for_disk(&self) -> bool {
        self.disk_waits.load(Ordering::Relaxed) > 0
    }

    /// Why to stop, if somebody has asked.
    pub fn asked(&self) -> Option<NonZeroU8> {
        NonZeroU8::new(self.state.load(Ordering::Acquire) as u8)
    }
}

/// Why the work that this thread is doing is to stop, if it is.
#[inline]
pub fn asked() -> Option<NonZeroU8> {
    CURRENT.with_borrow(|stop| stop.as_ref().and_then(|stop| stop.asked()))
}

/// Does `work` whether the task is to stop or not: what has begun to change something goes through with it.
pub fn ignored<T>(work: impl FnOnce() -> T) -> T {
    struct Outer(Option<Arc<Stop>>);
    impl Drop for Outer {
        fn drop(&mut self) {
            replace(self.0.take());
        }
    }
    let _outer = Outer(replace(None));
    work()
}

/// What the running task carries: for tasks of its own that do a part of its work.
pub fn current() -> Option<Arc<Stop>> {
    CURRENT.with_borrow(Option::clone)
}

/// Counts a change of the heap for the work that this thread is doing, and stops that work if it grows while the heap `is_full`. The allocator calls this,
/// so it neither allocates nor panics.
pub(crate) fn count_memory(change: isize, is_full: bool) {
    let _ = CURRENT.try_with(|current| {
        let Ok(current) = current.try_borrow() else { return };
        let Some(stop) = current.as_ref() else { return };
        // Tasks of one statement may overwrite each other's update. The figure only selects the work to stop.
        let grown = stop.grown.load(Ordering::Relaxed).saturating_add_signed(change);
        stop.grown.store(grown, Ordering::Relaxed);
        if is_full && change > 0 && grown >= GROWN_BYTES_MIN {
            stop.ask(OUT_OF_MEMORY);
        }
    });
}

/// Gives the thread another one, and answers with the one that it had.
pub(crate) fn replace(stop: Option<Arc<Stop>>) -> Option<Arc<Stop>> {
    CURRENT.replace(stop)
}

#[cfg(test)]
mod tests {
    use super::*;

    const WHY: NonZeroU8 = NonZeroU8::MIN;

    #[test]
    fn a_request_meets_only_the_piece_that_it_was_meant_for() {
        let stop = Stop::default();
        let first = stop.begin();
        stop.ask_piece(first, WHY);
        stop.ask(NonZeroU8::MAX);
        assert_eq!(stop.asked(), Some(WHY), "the first reason stands");
        let second = stop.begin();
        stop.ask_piece(first, WHY);
        assert_eq!(stop.asked(), None);
        stop.ask_piece(second, WHY);
        assert_eq!(stop.asked(), Some(WHY));
    }

    #[test]
    fn a_full_heap_stops_only_work_that_has_grown() {
        let stop = Arc::new(Stop::default());
        replace(Some(stop.clone()));
        count_memory(8 << 20, false);
        stop.begin();
        count_memory(64 << 10, true);
        assert_eq!(asked(), None);
        count_memory(8 << 20, true);
        assert_eq!(asked(), Some(OUT_OF_MEMORY));
        replace(None);
    }

    #[test]
    fn a_change_goes_through() {
        let stop = Arc::new(Stop::default());
        stop.ask(WHY);
        replace(Some(stop));
        assert_eq!(ignored(asked), None);
        assert_eq!(asked(), Some(WHY));
        replace(None);
    }
}
