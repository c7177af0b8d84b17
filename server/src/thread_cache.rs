//! A per-thread cache of freed blocks in front of mimalloc.
//!
//! mimalloc hands out all free blocks of a 64 KiB page before it reuses one that was just freed. So the short-lived allocations of statements cycle
//! through megabytes, and most of them miss the processor's caches. This cache returns the block that was freed last. It holds at most 0.7 MiB a thread.

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::ptr::null_mut;

use mimalloc::MiMalloc;

/// The alignment of all cached blocks, and the distance between the sizes of the first classes.
const ALIGNMENT: usize = 16;
/// Above this size there are four classes to each power of two, as in mimalloc.
const LINEAR_BYTES_MAX: usize = 128;
const LINEAR_CLASSES: usize = LINEAR_BYTES_MAX / ALIGNMENT;
/// Larger blocks are not cached. The futures of statements are smaller.
const BLOCK_BYTES_MAX: usize = 32 << 10;
const CLASSES: usize = class_of_size(BLOCK_BYTES_MAX) + 1;
/// A class holds this many bytes or blocks at most, but one block at least.
const CLASS_BYTES_MAX: usize = 16 << 10;
const CLASS_BLOCKS_MAX: usize = 64;

/// The size class of a block of 1 to [`BLOCK_BYTES_MAX`] bytes.
#[inline(always)]
const fn class_of_size(size: usize) -> usize {
    let last = size - 1;
    if size <= LINEAR_BYTES_MAX {
        return last / ALIGNMENT;
    }
    let power = last.ilog2();
    LINEAR_CLASSES + 4 * (power - LINEAR_BYTES_MAX.ilog2()) as usize + (last >> (power - 2)) % 4
}

/// The size of all blocks of a class.
const fn size_of_class(class: usize) -> usize {
    match class.checked_sub(LINEAR_CLASSES) {
        None => (class + 1) * ALIGNMENT,
        Some(above) => (LINEAR_BYTES_MAX / 4 * (5 + above % 4)) << (above / 4),
    }
}

/// `None`: such blocks are not cached.
#[inline(always)]
fn class_of(layout: Layout) -> Option<usize> {
    ((1..=BLOCK_BYTES_MAX).contains(&layout.size()) && layout.align() <= ALIGNMENT).then(|| class_of_size(layout.size()))
}

#[allow(unsafe_code)]
fn layout_of_class(class: usize) -> Layout {
    // SAFETY: the alignment is a power of two, and the size is a small multiple of it.
    unsafe { Layout::from_size_align_unchecked(size_of_class(class), ALIGNMENT) }
}

/// The free blocks of one class. Each begins with the address of the next.
struct FreeList {
    first: Cell<*mut u8>,
    /// How many more it takes. 0 until the thread has registered [`AtExit`], and after that has run.
    room: Cell<usize>,
}

/// Frees a thread's blocks when it ends.
struct AtExit;

thread_local! {
    static LISTS: [FreeList; CLASSES] = const { [const { FreeList { first: Cell::new(null_mut()), room: Cell::new(0) } }; CLASSES] };
    static IS_REGISTERED: Cell<bool> = const { Cell::new(false) };
    static AT_EXIT: AtExit = const { AtExit };
}

#[allow(unsafe_code)]
impl FreeList {
    #[inline(always)]
    fn pop(&self) -> Option<*mut u8> {
        let block = Some(self.first.get()).filter(|block| !block.is_null())?;
        // SAFETY: `push` wrote an address there, and the list has owned the block since.
        self.first.set(unsafe { block.cast::<*mut u8>().read() });
        self.room.set(self.room.get() + 1);
        Some(block)
    }

    /// Takes a block if there is room.
    ///
    /// # Safety
    /// The caller gives up the block, which is of this list's class.
    #[inline(always)]
    unsafe fn push(&self, block: *mut u8) -> bool {
        let Some(room) = self.room.get().checked_sub(1) else { return false };
        // SAFETY: every block is large enough and aligned for an address.
        unsafe { block.cast::<*mut u8>().write(self.first.replace(block)) };
        self.room.set(room);
        true
    }
}

impl Drop for AtExit {
    #[allow(unsafe_code)]
    fn drop(&mut self) {
        LISTS.with(|lists| {
            for (class, list) in lists.iter().enumerate() {
                while let Some(block) = list.pop() {
                    // SAFETY: mimalloc allocated the block with this layout.
                    unsafe { MiMalloc.dealloc(block, layout_of_class(class)) };
                }
                list.room.set(0);
            }
        });
    }
}

/// Opens the thread's lists, the first time that it is called.
#[inline(never)]
fn register() {
    // The flag is set first, because registering the destructor may free a block.
    if !IS_REGISTERED.replace(true) && AT_EXIT.try_with(|_| ()).is_ok() {
        let room = |class: usize| (CLASS_BYTES_MAX / size_of_class(class)).clamp(1, CLASS_BLOCKS_MAX);
        LISTS.with(|lists| lists.iter().enumerate().for_each(|(class, list)| list.room.set(room(class))));
    }
}

/// mimalloc behind the cache.
#[derive(Debug, Default)]
pub struct ThreadCached;

/// The allocator.
pub const ALLOCATOR: ThreadCached = ThreadCached;

// SAFETY: a block whose layout has a class is allocated with the layout of that class, on every path, so it serves any other layout of the class. A
// block is in at most one list, and mimalloc frees blocks on any thread.
#[allow(unsafe_code)]
unsafe impl GlobalAlloc for ThreadCached {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: neither layout is empty.
        unsafe {
            match class_of(layout) {
                Some(class) => LISTS.with(|lists| lists[class].pop()).unwrap_or_else(|| MiMalloc.alloc(layout_of_class(class))),
                None => MiMalloc.alloc(layout),
            }
        }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: neither layout is empty.
        unsafe { MiMalloc.alloc_zeroed(class_of(layout).map_or(layout, layout_of_class)) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        let class = class_of(layout);
        // SAFETY: the caller gives up a block that was allocated with this layout.
        unsafe {
            if !class.is_some_and(|class| LISTS.with(|lists| lists[class].push(block))) {
                register();
                MiMalloc.dealloc(block, class.map_or(layout, layout_of_class));
            }
        }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        // SAFETY: the caller guarantees that the new size makes a valid layout, and that the block has the old one. Two live blocks do not overlap.
        unsafe {
            let new_layout = Layout::from_size_align_unchecked(new_size, layout.align());
            match (class_of(layout), class_of(new_layout)) {
                (None, None) => MiMalloc.realloc(block, layout, new_size),
                (old, new) if old == new => block,
                _ => {
                    let moved = self.alloc(new_layout);
                    if !moved.is_null() {
                        moved.copy_from_nonoverlapping(block, layout.size().min(new_size));
                        self.dealloc(block, layout);
                    }
                    moved
                }
            }
        }
    }
}

#[cfg(test)]
#[allow(unsafe_code)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_size_has_the_smallest_class_that_holds_it() {
        for size in 1..=BLOCK_BYTES_MAX {
            let class = class_of_size(size);
            assert!(class < CLASSES && size <= size_of_class(class) && (class == 0 || size_of_class(class - 1) < size), "{size}");
        }
        let held = |class| (CLASS_BYTES_MAX / size_of_class(class)).clamp(1, CLASS_BLOCKS_MAX) * size_of_class(class);
        assert!((0..CLASSES).map(held).sum::<usize>() < 700 << 10);
    }

    #[test]
    fn the_block_that_was_freed_last_comes_first() {
        let layout = Layout::new::<[u8; 100]>();
        unsafe {
            let blocks = [(); 3].map(|()| ALLOCATOR.alloc(layout));
            blocks.iter().for_each(|block| ALLOCATOR.dealloc(*block, layout));
            assert_eq!([ALLOCATOR.alloc(layout), ALLOCATOR.alloc(layout)], [blocks[2], blocks[1]]);
        }
    }

    /// A block has a size class, here of 320 KiB, only if it shares a page with others. See `.cargo/config.toml`.
    #[test]
    fn mimalloc_is_built_without_large_pages() {
        unsafe extern "C" {
            safe fn mi_good_size(size: usize) -> usize;
        }
        assert_eq!(mi_good_size(260 << 10), 260 << 10);
    }

    proptest! {
        /// Each block is filled with a byte of its own. Blocks that overlap, or are too short, lose it.
        #[test]
        fn blocks_keep_their_contents(steps in prop::collection::vec((0..3_u8, 0..16_usize, 0..17_u32, any::<usize>(), 0..7_u32), 1..300)) {
            let mut blocks: [Option<(*mut u8, Layout)>; 16] = [None; 16];
            let holds = |block: *mut u8, size, byte| unsafe { std::slice::from_raw_parts(block, size) }.iter().all(|b| *b == byte);
            for (action, at, bits, random, align) in steps {
                let (size, byte) = (1 + random % (1 << bits), at as u8 + 1);
                blocks[at] = unsafe {
                    match blocks[at] {
                        None => {
                            let layout = Layout::from_size_align(size, 1 << align).unwrap();
                            let block = if action == 0 { ALLOCATOR.alloc_zeroed(layout) } else { ALLOCATOR.alloc(layout) };
                            prop_assert!(action != 0 || holds(block, size, 0));
                            Some((block, layout))
                        }
                        Some((block, layout)) if action == 0 => {
                            prop_assert!(holds(block, layout.size(), byte));
                            ALLOCATOR.dealloc(block, layout);
                            None
                        }
                        Some((block, layout)) => {
                            let moved = ALLOCATOR.realloc(block, layout, size);
                            prop_assert!(holds(moved, layout.size().min(size), byte));
                            Some((moved, Layout::from_size_align(size, layout.align()).unwrap()))
                        }
                    }
                };
                if let Some((block, layout)) = blocks[at] {
                    prop_assert!(block.addr().is_multiple_of(layout.align()));
                    unsafe { block.write_bytes(byte, layout.size()) };
                }
            }
            blocks.into_iter().flatten().for_each(|(block, layout)| unsafe { ALLOCATOR.dealloc(block, layout) });
        }
    }
}
