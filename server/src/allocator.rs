//! The allocator of the `meridian` binary.

use std::alloc::{GlobalAlloc, Layout};
use std::time::Duration;

use meridian::thread_cache::ALLOCATOR;
use meridian_clock::memory::heap;

/// Freeing a smaller block never returns pages to the system.
const PURGE_BYTES_MIN: usize = 4 << 20;
/// Nor does freeing less than this fraction of the heap's limit.
const PURGE_DIVISOR: usize = 32;
/// How often the resident memory is compared with the limit.
const WATCH_PERIOD: Duration = Duration::from_millis(100);

/// mimalloc behind its thread cache, returning the pages of very large blocks to the system when they are freed. By itself it keeps them for a second, so a few large statements in a row
/// would take the process over its memory budget.
#[derive(Debug)]
pub struct Purging;

#[allow(unsafe_code)]
unsafe extern "C" {
    safe fn mi_collect(force: bool);
}

/// Starts a thread that returns free pages to the system whenever the process takes more than the heap's limit. That covers many small blocks.
pub fn watch() -> std::io::Result<()> {
    let mut is_large = false;
    let watch = move || loop {
        std::thread::sleep(WATCH_PERIOD);
        if meridian::serve::resident_bytes().is_some_and(|resident| resident > heap::limit()) {
            if !std::mem::replace(&mut is_large, true) {
                refuse_new_huge_pages();
            }
            mi_collect(true);
        }
    };
    std::thread::Builder::new().name("memory-watch".into()).spawn(watch).map(drop)
}

/// With transparent huge pages, one allocation makes 2 MiB resident, and the kernel takes back the pages that were returned. Existing huge pages stay.
#[allow(unsafe_code)]
fn refuse_new_huge_pages() {
    #[cfg(target_os = "linux")]
    {
        let (on, unused): (libc::c_ulong, libc::c_ulong) = (1, 0);
        // SAFETY: the call takes no pointer, and changes only the size of the pages that the kernel maps.
        if unsafe { libc::prctl(libc::PR_SET_THP_DISABLE, on, unused, unused, unused) } != 0 {
            tracing::warn!(error = %std::io::Error::last_os_error(), "transparent huge pages stay on, so the node may exceed its memory budget");
        }
    }
}

#[inline]
fn freed(bytes: usize) {
    if bytes >= PURGE_BYTES_MIN && bytes >= heap::limit() / PURGE_DIVISOR {
        mi_collect(true);
    }
}

// SAFETY: every call is passed on unchanged, and collecting touches only free pages.
#[allow(unsafe_code)]
unsafe impl GlobalAlloc for Purging {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller keeps the contract of `alloc`.
        unsafe { ALLOCATOR.alloc(layout) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller keeps the contract of `alloc_zeroed`.
        unsafe { ALLOCATOR.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        // SAFETY: the caller keeps the contract of `dealloc`.
        unsafe { ALLOCATOR.dealloc(pointer, layout) };
        freed(layout.size());
    }

    #[inline]
    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        // SAFETY: the caller keeps the contract of `realloc`.
        let moved = unsafe { ALLOCATOR.realloc(pointer, layout, new_size) };
        freed(layout.size());
        moved
    }
}
