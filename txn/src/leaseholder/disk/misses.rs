//! The cache misses of one evaluation.
//!
//! While the disk is slow, an evaluation reads from memory only (`paced`). A read that misses fails, and is recorded here. The request then holds no latch
//! and no thread while the blocks are loaded (`disk_wait`), and is evaluated again from its start: lease, latches and all.

use std::cell::{Cell, RefCell};

use meridian_storage::engine::{Bounds, Result};
use meridian_storage::{Cursor, Reader, Space};

/// A load moves a cursor twice as far as it had come, and so many steps more.
const STEPS_AHEAD: u32 = 16;

thread_local! {
    static MODE: Cell<Mode> = const { Cell::new(Mode::Blocking) };
    static IS_REPEATED: Cell<bool> = const { Cell::new(false) };
    static MISSES: RefCell<Vec<Miss>> = const { RefCell::new(Vec::new()) };
}

/// Which reads of this thread stay in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::leaseholder) enum Mode {
    /// None: they wait for the disk.
    Blocking,
    /// Point reads. Cursors wait, and read ahead.
    Points,
    All,
}

/// A read to repeat where it may wait.
#[derive(Clone, Debug)]
pub(crate) enum Miss {
    Get(Space, Vec<u8>),
    First(Space, Box<Bounds>),
    Walk(Box<Walk>),
}

/// The moves of a cursor since its last seek.
#[derive(Clone, Debug)]
pub(crate) struct Walk {
    pub space: Space,
    pub bounds: Bounds,
    pub seek: Seek,
    pub is_backward: bool,
    /// All of its moves, also those before the seek.
    pub steps: u32,
}

#[derive(Clone, Debug)]
pub(crate) enum Seek {
    First,
    Last,
    AtOrAbove(Vec<u8>),
    AtOrBelow(Vec<u8>),
}

impl Miss {
    /// Equal for point reads that need the same blocks: those of one key, at any timestamp.
    pub(in crate::leaseholder) fn point(&self) -> Option<(Space, &[u8])> {
        match self {
            Miss::Get(space, key) => Some((*space, key)),
            Miss::First(space, bounds) => Some((*space, &bounds.1)),
            Miss::Walk(_) => None,
        }
    }

    /// Brings the blocks into the cache.
    pub(in crate::leaseholder) fn load(&self, reader: &dyn Reader) -> Result<()> {
        match self {
            Miss::Get(space, key) => reader.get(*space, key).map(drop),
            Miss::First(space, bounds) => reader.first_in(*space, &bounds.0, &bounds.1).map(drop),
            Miss::Walk(walk) => walk.repeat(&mut *reader.cursor(walk.space, &walk.bounds.0, &walk.bounds.1)?),
        }
    }
}

impl Walk {
    fn repeat(&self, cursor: &mut dyn Cursor) -> Result<()> {
        match &self.seek {
            Seek::First => cursor.seek_to_first(),
            Seek::Last => cursor.seek_to_last(),
            Seek::AtOrAbove(key) => cursor.seek(key),
            Seek::AtOrBelow(key) => cursor.seek_for_prev(key),
        }
        for _ in 0..self.steps.saturating_mul(2).saturating_add(STEPS_AHEAD) {
            match (cursor.valid(), self.is_backward) {
                (false, _) => break,
                (true, false) => cursor.next(),
                (true, true) => cursor.prev(),
            }
        }
        cursor.status()
    }
}

pub(in crate::leaseholder) fn mode() -> Mode {
    MODE.get()
}

pub(in crate::leaseholder) fn record(miss: Miss) {
    MISSES.with_borrow_mut(|misses| misses.push(miss));
}

/// Runs `read` in `mode`, and returns its misses too.
pub(in crate::leaseholder) fn collect<T>(mode: Mode, read: impl FnOnce() -> T) -> (T, Vec<Miss>) {
    struct Outer(Mode, Vec<Miss>);
    impl Drop for Outer {
        fn drop(&mut self) {
            MODE.set(self.0);
            MISSES.set(std::mem::take(&mut self.1));
        }
    }
    let _outer = Outer(MODE.replace(mode), MISSES.take());
    (read(), MISSES.take())
}

/// [`collect`] for a whole evaluation. `is_repeated`: it has missed before.
pub(in crate::leaseholder) fn collect_evaluation<T>(mode: Mode, is_repeated: bool, evaluation: impl FnOnce() -> T) -> (T, Vec<Miss>) {
    IS_REPEATED.set(is_repeated);
    collect(mode, evaluation)
}

/// Whether the running evaluation reads blocks that were loaded for it.
pub(in crate::leaseholder) fn is_repeated() -> bool {
    mode() != Mode::Blocking && IS_REPEATED.get()
}

/// Runs a read that the evaluation can do without. It fails at a miss, and nothing is loaded for it.
pub(in crate::leaseholder) fn optional<T>(read: impl FnOnce() -> T) -> T {
    if mode() == Mode::Blocking { read() } else { collect(Mode::All, read).0 }
}

/// Runs a read that must not end the evaluation. It waits for the disk.
pub(in crate::leaseholder) fn waiting<T>(read: impl FnOnce() -> T) -> T {
    collect(Mode::Blocking, read).0
}

/// Whether the running evaluation has missed, and will be repeated.
pub(in crate::leaseholder) fn any() -> bool {
    mode() != Mode::Blocking && MISSES.with_borrow(|misses| !misses.is_empty())
}

/// Runs the closure when it is dropped after a miss, to undo what must not happen twice.
pub(in crate::leaseholder) struct OnMiss<F: FnMut()>(pub F);

impl<F: FnMut()> Drop for OnMiss<F> {
    fn drop(&mut self) {
        if any() {
            (self.0)();
        }
    }
}
