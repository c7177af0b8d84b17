//! Counts the heap of the process, and stops the statement that takes it over its limit.
//!
//! [`Metered`] wraps the global allocator. A thread sums its allocations locally and reports them every [`REPORT_BYTES`], to the process and to the statement
//! that it is running ([`crate::stop`]). So an allocation costs one thread-local addition.
//!
//! An allocator cannot refuse, so the limit is kept in two ways:
//! * Code that knows the size of a large allocation calls [`claim`] first.
//! * Code that grows step by step checks for cancellation as it goes, and a statement that grows while the heap is over its limit is asked to stop.
//!
//! Without [`Metered`] and [`set_limit`] nothing is counted and everything fits. That is the case in the simulator and in tests of single crates.

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::sync::atomic::{AtomicIsize, AtomicUsize, Ordering};

use crate::stop;

/// A thread reports once it has allocated or freed this much.
const REPORT_BYTES: usize = 64 << 10;

/// Signed, because a thread may report a release before another has reported the allocation.
static ALLOCATED: AtomicIsize = AtomicIsize::new(0);
static CLAIMED: AtomicUsize = AtomicUsize::new(0);
static LIMIT: AtomicUsize = AtomicUsize::new(usize::MAX);

struct Local {
    unreported: Cell<isize>,
    /// 0 before the thread's first report and after [`AtExit`], so that every change is reported then.
    threshold: Cell<usize>,
}

/// Reports the rest when a thread ends. Otherwise the sum would drift as threads come and go.
struct AtExit;

impl Drop for AtExit {
    fn drop(&mut self) {
        LOCAL.with(|local| {
            local.threshold.set(0);
            ALLOCATED.fetch_add(local.unreported.take(), Ordering::Relaxed);
        });
    }
}

thread_local! {
    static LOCAL: Local = const { Local { unreported: Cell::new(0), threshold: Cell::new(0) } };
    static AT_EXIT: AtExit = const { AtExit };
}

/// Sets the most bytes that the heap should have.
pub fn set_limit(bytes: usize) {
    LIMIT.store(bytes, Ordering::Relaxed);
}

/// The most bytes that the heap should have.
pub fn limit() -> usize {
    LIMIT.load(Ordering::Relaxed)
}

/// Bytes that are allocated now.
pub fn allocated() -> usize {
    usize::try_from(ALLOCATED.load(Ordering::Relaxed)).unwrap_or(0)
}

/// Whether `bytes` more are within the limit, beside what is allocated and claimed.
pub fn fits(bytes: usize) -> bool {
    allocated().saturating_add(CLAIMED.load(Ordering::Relaxed)).saturating_add(bytes) <= limit()
}

/// Room that is set aside for an allocation, so that concurrent statements do not count on the same room. Given back when dropped.
#[derive(Debug, Default)]
#[must_use]
pub struct Claim(usize);

/// Sets `bytes` aside. `None`: they do not fit.
pub fn claim(bytes: usize) -> Option<Claim> {
    if bytes > limit() {
        return None;
    }
    CLAIMED.fetch_add(bytes, Ordering::Relaxed);
    let claim = Claim(bytes);
    fits(0).then_some(claim)
}

impl Drop for Claim {
    #[inline]
    fn drop(&mut self) {
        if self.0 > 0 {
            CLAIMED.fetch_sub(self.0, Ordering::Relaxed);
        }
    }
}

/// Counts a change of the heap. `next_copy`: the size of a buffer that has grown, and that will be copied when it grows again or is finished.
#[inline(always)]
fn count(change: isize, next_copy: usize) {
    LOCAL.with(|local| {
        let sum = local.unreported.get().wrapping_add(change);
        if sum.unsigned_abs() < local.threshold.get() { local.unreported.set(sum) } else { report(local, sum, next_copy) }
    });
}

#[cold]
fn report(local: &Local, change: isize, next_copy: usize) {
    local.unreported.set(0);
    ALLOCATED.fetch_add(change, Ordering::Relaxed);
    // The threshold is raised first, because registering the destructor may allocate.
    if local.threshold.replace(REPORT_BYTES) == 0 {
        if AT_EXIT.try_with(|_| ()).is_err() {
            local.threshold.set(0);
        }
        if change.unsigned_abs() < REPORT_BYTES {
            return;
        }
    }
    // Claims are left out: the allocation may be the one that was claimed.
    stop::count_memory(change, allocated().saturating_add(next_copy) > limit());
}

/// An allocator that counts what `A` hands out.
#[derive(Debug)]
pub struct Metered<A>(pub A);

// SAFETY: every call is passed to `A` unchanged. Counting does not unwind and does not touch the memory.
#[allow(unsafe_code)]
unsafe impl<A: GlobalAlloc> GlobalAlloc for Metered<A> {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size().cast_signed(), 0);
        // SAFETY: the caller keeps the contract of `alloc`.
        unsafe { self.0.alloc(layout) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(layout.size().cast_signed(), 0);
        // SAFETY: the caller keeps the contract of `alloc_zeroed`.
        unsafe { self.0.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        count(-layout.size().cast_signed(), 0);
        // SAFETY: the caller keeps the contract of `dealloc`.
        unsafe { self.0.dealloc(pointer, layout) }
    }

    #[inline]
    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        count(new_size.cast_signed() - layout.size().cast_signed(), new_size);
        // SAFETY: the caller keeps the contract of `realloc`.
        unsafe { self.0.realloc(pointer, layout, new_size) }
    }
}
