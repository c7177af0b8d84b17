//! The engine as evaluations see it: it does not let them read for long on a thread that others need.
//!
//! An evaluation awaits nothing, so it cannot move to another thread while it runs. But it can always be done again, and only the cursors that it moves
//! can make it long. So a cursor ends with an error once the poll has held its thread for long enough. The caller sees that the evaluation was put off,
//! and repeats it on a thread of its own (`meridian_clock::heavy`). Cursors also end when the statement is to stop.

use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::{heavy, stop};
use meridian_storage::engine::{Bounds, Result};
use meridian_storage::{Cursor, Engine, Reader, Space, StorageError};

/// Steps of a cursor between two looks at the time.
const STEPS: u32 = 64;

/// See above.
#[derive(Debug)]
pub(super) struct Paced(pub Arc<dyn Engine>);

/// Whether an evaluation is to be given up here. If it is only here that it may not go on, that is noted for [`heavy::was_put_off`].
pub(super) fn gives_up() -> bool {
    stop::asked().is_some() || heavy::is_overdue() && heavy::put_off()
}

impl Reader for Paced {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>> {
        self.0.get(space, key)
    }

    fn cursor<'a>(&'a self, space: Space, lower: &[u8], upper: &[u8]) -> Result<Box<dyn Cursor + 'a>> {
        Ok(Box::new(PacedCursor { cursor: self.0.cursor(space, lower, upper)?, steps: 0, over: false }))
    }

    fn uncached_cursor<'a>(&'a self, space: Space, lower: &[u8], upper: &[u8]) -> Result<Box<dyn Cursor + 'a>> {
        Ok(Box::new(PacedCursor { cursor: self.0.uncached_cursor(space, lower, upper)?, steps: 0, over: false }))
    }

    fn firsts(&self, space: Space, bounds: &[Bounds]) -> Result<Vec<Option<(Bytes, Bytes)>>> {
        self.0.firsts(space, bounds)
    }

    fn first_in(&self, space: Space, lower: &[u8], upper: &[u8]) -> Result<Option<(Bytes, Bytes)>> {
        self.0.first_in(space, lower, upper)
    }
}

struct PacedCursor<'a> {
    cursor: Box<dyn Cursor + 'a>,
    steps: u32,
    /// Given up.
    over: bool,
}

impl PacedCursor<'_> {
    #[inline]
    fn step(&mut self) {
        self.steps = self.steps.wrapping_add(1);
        if self.steps.is_multiple_of(STEPS) {
            self.over = self.over || gives_up();
        }
    }
}

impl Cursor for PacedCursor<'_> {
    fn seek(&mut self, key: &[u8]) {
        self.cursor.seek(key);
        self.step();
    }
    fn seek_for_prev(&mut self, key: &[u8]) {
        self.cursor.seek_for_prev(key);
        self.step();
    }
    fn seek_to_first(&mut self) {
        self.cursor.seek_to_first();
    }
    fn seek_to_last(&mut self) {
        self.cursor.seek_to_last();
    }
    fn next(&mut self) {
        self.cursor.next();
        self.step();
    }
    fn prev(&mut self) {
        self.cursor.prev();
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
        let reader = Paced(Arc::new(engine));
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
