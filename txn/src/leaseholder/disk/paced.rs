//! The engine as evaluations see it: it does not let them read for long on a thread that others need.
//!
//! An evaluation awaits nothing, so it cannot move to another thread while it runs. But it can always be done again, and only the cursors that it moves
//! can make it long. So a cursor ends with an error once the poll has held its thread for long enough. The caller sees that the evaluation was put off,
//! and repeats it on a thread of its own (`meridian_clock::heavy`). Cursors also end when the statement is to stop.
//!
//! A read that would wait for a slow disk ends with an error in the same way (`misses`).

use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::controls::Control;
use meridian_clock::{heavy, stop};
use meridian_storage::disk_reads::{self, ReadSpeed};
use meridian_storage::engine::{Bounds, Result};
use meridian_storage::{Cursor, Engine, Reader, Space, StorageError, mvcc};

use super::misses::{self, Miss, Mode, Seek, Walk};
use super::read_pool::ReadPool;

/// Steps of a cursor between two looks at the time.
const STEPS: u32 = 64;
/// Keys whose misses are loaded together. More might evict each other's blocks before they are read.
pub(in crate::leaseholder) const PROBED_MAX: usize = 256;
/// After so many steps a heavy scan asks whether it should bypass the block cache.
const BYPASS_AFTER_STEPS: u32 = 2 * STEPS;
/// It does if so many bytes are left, in an index larger than the cache divided by the second number.
const BYPASS_BYTES_MIN: u64 = 1 << 20;
const BYPASS_CACHE_DIVISOR: u64 = 4;

type Entry = (Bytes, Bytes);

/// See above.
#[derive(Debug)]
pub(in crate::leaseholder) struct Paced {
    pub engine: Arc<dyn Engine>,
    pub pool: Arc<ReadPool>,
}

/// Whether an evaluation is to be given up here. If it is only here that it may not go on, that is noted for [`heavy::was_put_off`].
pub(in crate::leaseholder) fn gives_up() -> bool {
    stop::asked().is_some() || heavy::is_overdue() && heavy::put_off()
}

impl Paced {
    pub fn new(engine: Arc<dyn Engine>) -> Self {
        Paced { engine, pool: Arc::default() }
    }

    /// [`Reader::firsts`] from memory. If it misses, all of its misses are recorded.
    fn cached_firsts(&self, space: Space, bounds: &[Bounds]) -> Result<Vec<Option<Entry>>> {
        match disk_reads::cache_only(|| self.engine.firsts(space, bounds)) {
            Err(_) if disk_reads::take_miss() => {
                let each: Vec<_> = bounds.iter().map(|(lower, upper)| self.first_in(space, lower, upper)).collect();
                each.into_iter().collect()
            }
            found => found,
        }
    }

    /// [`Reader::firsts`] that waits for the disk, but for many blocks at a time.
    fn parallel_firsts(&self, space: Space, bounds: &[Bounds]) -> Result<Vec<Option<Entry>>> {
        let mut all = Vec::with_capacity(bounds.len());
        for bounds in bounds.chunks(PROBED_MAX) {
            let (found, misses) = misses::collect(Mode::Points, || self.cached_firsts(space, bounds));
            if misses.is_empty() {
                all.extend(found?);
            } else {
                self.pool.load_blocking(&self.engine, misses);
                all.extend(self.engine.firsts(space, bounds)?);
            }
        }
        Ok(all)
    }

    /// Whether a scan from `key` to `upper` would evict much of what others need.
    fn floods_cache(&self, key: &[u8], upper: &[u8]) -> Result<bool> {
        let Some(cache_bytes) = self.engine.cache_bytes() else { return Ok(false) };
        let (start, end) = mvcc::index_bounds(key)?;
        Ok(self.engine.approximate_size(Space::Data, key, upper)? >= BYPASS_BYTES_MIN
            && self.engine.approximate_size(Space::Data, &start, &end)? > cache_bytes / BYPASS_CACHE_DIVISOR)
    }
}

/// A point read, from memory unless the evaluation may wait.
fn read_point<T>(read: impl FnOnce() -> Result<Option<T>>, miss: impl FnOnce() -> Miss) -> Result<Option<T>> {
    if misses::mode() == Mode::Blocking {
        return read();
    }
    let found = disk_reads::cache_only(read);
    if found.is_err() && disk_reads::take_miss() {
        if Control::MissedReads.is_off() {
            return Ok(None);
        }
        misses::record(miss());
    }
    found
}

impl Reader for Paced {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>> {
        read_point(|| self.engine.get(space, key), || Miss::Get(space, key.to_vec()))
    }

    fn cursor<'a>(&'a self, space: Space, lower: &[u8], upper: &[u8]) -> Result<Box<dyn Cursor + 'a>> {
        if misses::mode() == Mode::All {
            let cursor = disk_reads::cache_only(|| self.engine.cursor(space, lower, upper))?;
            let walk = Walk { space, bounds: (lower.into(), upper.into()), seek: Seek::First, is_backward: false, steps: 0 };
            return Ok(Box::new(PacedCursor::new(cursor, Watch::Misses(walk))));
        }
        let watch =
            if space == Space::Data && heavy::is_heavy() { Watch::Length(self, (lower.into(), upper.into())) } else { Watch::Nothing };
        Ok(Box::new(PacedCursor::new(self.engine.cursor(space, lower, upper)?, watch)))
    }

    fn uncached_cursor<'a>(&'a self, space: Space, lower: &[u8], upper: &[u8]) -> Result<Box<dyn Cursor + 'a>> {
        Ok(Box::new(PacedCursor::new(self.engine.uncached_cursor(space, lower, upper)?, Watch::Nothing)))
    }

    fn firsts(&self, space: Space, bounds: &[Bounds]) -> Result<Vec<Option<Entry>>> {
        if misses::mode() != Mode::Blocking && bounds.len() <= PROBED_MAX {
            self.cached_firsts(space, bounds)
        } else if bounds.len() > 1 && self.engine.read_speed() == ReadSpeed::Slow {
            self.parallel_firsts(space, bounds)
        } else {
            self.engine.firsts(space, bounds)
        }
    }

    fn first_in(&self, space: Space, lower: &[u8], upper: &[u8]) -> Result<Option<Entry>> {
        read_point(|| self.engine.first_in(space, lower, upper), || Miss::First(space, Box::new((lower.into(), upper.into()))))
    }
}

/// What a cursor looks out for, beside the time.
enum Watch<'a> {
    Nothing,
    /// It reads from memory only.
    Misses(Walk),
    /// It may go on past the block cache.
    Length(&'a Paced, Bounds),
}

struct PacedCursor<'a> {
    cursor: Box<dyn Cursor + 'a>,
    watch: Watch<'a>,
    steps: u32,
    /// Given up.
    over: bool,
}

impl<'a> PacedCursor<'a> {
    fn new(cursor: Box<dyn Cursor + 'a>, watch: Watch<'a>) -> Self {
        PacedCursor { cursor, watch, steps: 0, over: false }
    }

    #[inline]
    fn step(&mut self) {
        self.steps = self.steps.wrapping_add(1);
        if self.steps.is_multiple_of(STEPS) {
            self.over = self.over || gives_up();
        }
    }

    /// After each move. `seek`: the move, if it was one. A miss ends the cursor for good, although the engine's next seek would forget it.
    #[inline]
    fn watch_misses(&mut self, is_backward: bool, seek: impl FnOnce() -> Option<Seek>) {
        let Watch::Misses(walk) = &mut self.watch else { return };
        seek().into_iter().for_each(|seek| walk.seek = seek);
        if !self.over && !self.cursor.valid() && self.cursor.status().is_err() && disk_reads::take_miss() {
            misses::record(Miss::Walk(Box::new(Walk { is_backward, steps: self.steps, ..walk.clone() })));
            self.over = true;
        }
    }

    /// Replaces the cursor of a long forward scan by one that leaves the cache as it is. The new one sees a later state, as if the scan had begun later.
    #[cold]
    fn bypass_cache(&mut self) -> Result<()> {
        let Watch::Length(paced, (lower, upper)) = &self.watch else { return Ok(()) };
        let paced: &'a Paced = paced;
        if self.cursor.valid() && paced.floods_cache(self.cursor.key(), upper)? {
            let mut uncached = paced.engine.uncached_cursor(Space::Data, lower, upper)?;
            uncached.seek(self.cursor.key());
            self.cursor = uncached;
        }
        self.watch = Watch::Nothing;
        Ok(())
    }
}

impl Cursor for PacedCursor<'_> {
    fn seek(&mut self, key: &[u8]) {
        self.cursor.seek(key);
        self.watch_misses(false, || Some(Seek::AtOrAbove(key.to_vec())));
        self.step();
    }
    fn seek_for_prev(&mut self, key: &[u8]) {
        self.cursor.seek_for_prev(key);
        self.watch_misses(true, || Some(Seek::AtOrBelow(key.to_vec())));
        self.step();
    }
    fn seek_to_first(&mut self) {
        self.cursor.seek_to_first();
        self.watch_misses(false, || Some(Seek::First));
    }
    fn seek_to_last(&mut self) {
        self.cursor.seek_to_last();
        self.watch_misses(true, || Some(Seek::Last));
    }
    fn next(&mut self) {
        self.cursor.next();
        self.watch_misses(false, || None);
        self.step();
        // After an error the scan goes on through the cache.
        if self.steps >= BYPASS_AFTER_STEPS && matches!(self.watch, Watch::Length(..)) && self.bypass_cache().is_err() {
            self.watch = Watch::Nothing;
        }
    }
    fn prev(&mut self) {
        self.cursor.prev();
        self.watch_misses(true, || None);
        self.step();
    }
    fn valid(&self) -> bool {
        !self.over && self.cursor.valid()
    }
    fn key(&self) -> &[u8] {
        self.cursor.key()
    }
    fn value(&self) -> &[u8] {
        self.cursor.value()
    }
    fn entry(&self) -> Option<(&[u8], &[u8])> {
        if self.over { None } else { self.cursor.entry() }
    }
    fn status(&self) -> Result<()> {
        if self.over { Err(StorageError::Io("an evaluation was given up half-way".into())) } else { self.cursor.status() }
    }
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU8;

    use meridian_clock::Timestamp;
    use meridian_clock::stop::Stop;
    use meridian_storage::mvcc::{self, AttemptId, Direction};
    use meridian_storage::{Batch, MemoryEngine, Span};

    use super::*;

    #[tokio::test]
    async fn a_scan_ends_with_an_error_when_its_statement_is_to_stop() {
        let engine = MemoryEngine::new();
        let mut batch = Batch::new();
        for n in 0u32..1000 {
            mvcc::put_version(&mut batch, &n.to_be_bytes(), Timestamp::from_raw(1), AttemptId(1), Some(b"v"));
        }
        engine.apply(&batch).expect("memory");
        let reader = Paced::new(Arc::new(engine));
        let stop = Arc::new(Stop::default());
        let scan = heavy::movable(async move {
            heavy::stops_with(&stop);
            let span = Span { start: Bytes::new(), end: Bytes::from_static(&[0xff]) };
            let mut seen = 0;
            let ended = mvcc::scan(&reader, &span, Timestamp::MAX, Direction::Forward, &mut |_, _| {
                seen += 1;
                if seen == 500 {
                    stop.ask(NonZeroU8::MIN);
                }
                true
            });
            (ended, seen)
        });
        let (ended, seen) = scan.await;
        ended.expect_err("half of it is no answer");
        assert!(seen < 500 + STEPS, "{seen}");
    }
}
