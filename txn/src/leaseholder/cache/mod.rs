//! What a leaseholder knows of the rows of a range without asking the engine, which costs twenty times as much.
//!
//! ```text
//!   rows         single rows that are read again and again, or written
//!   runs         neighbouring rows, packed: points, look-ups in an index, short scans
//!   dead         spans in which every row is deleted: reads begin behind them
//!   dead_runs    the runs of deleted rows that a scan steps over
//!   gaps         spans without any version: where rows with ascending keys are inserted
//!   intent_free  a span without intents
//!   columns      neighbouring rows as blocks of columns, for programs that aggregate
//!   budget       the memory that the caches of all ranges of a node share
//!   eviction     what leaves the caches, and when
//! ```
//! **The contract.** What is kept of a key is what the engine has of it, and there is no intent on it, at every moment at which nobody holds a write latch there. So whoever holds the range's
//! mutex, meets no write latch and has raised the timestamp cache (C2) is answered from here as the engine would answer.
//!
//! **Why it holds**, for all of them:
//!
//! * **K1, forgotten in time.** Whatever changes a key takes its write latch first: writes, intents and their resolution. Latches are taken in one place (`RangeState::latch`), which calls
//!   [`Cache::forget`] under the same hold of the mutex.
//! * **K2, read in peace.** What is kept was read between two moments: one under the mutex, at which no write latch was held on the key, and one under the mutex, at which it is kept. If
//!   the key was forgotten in between, it is not kept. Each cache has a number for that: the ticket of a row, the load of a run or a gap, the claim of a block; a dead span is under a read latch
//!   meanwhile. The one exception is a writer, who keeps what it has written before its latch goes.
//! * **K3, collection makes nothing untrue.** It removes no newest version of a live row. Of deleted rows nothing is kept but when the last of them was deleted, which may then be later than need be.
//! * **K4, a lease begins with nothing.** So does the right side of a split; the left side forgets what has left ([`Cache::leave`]).
//!
//! All ranges of a node share two budgets, one for rows, runs and gaps and one for columns, which borrows from the first. Ranges without reads give theirs back.

pub mod budget;
pub mod columns;
pub mod dead;
pub(super) mod dead_runs;
pub(super) mod eviction;
pub mod gaps;
pub(super) mod intent_free;
pub mod rows;
pub mod runs;

use std::sync::{Arc, OnceLock};

use meridian_clock::Timestamp;
use meridian_storage::mvcc::{AttemptId, Version};
use meridian_storage::{Key, Span};

use self::budget::Budget;
use self::columns::Columns;
use self::dead::DeadSpans;
use self::gaps::Gaps;
use self::rows::{RowCache, Ticket};
use self::runs::Runs;
use super::concurrency::tscache_budget::MarkBudget;
use crate::config::CacheKind;

/// Up to this many bytes are freed at once, though others may wait for the mutex that is held meanwhile. More is freed on a thread of its own.
pub(super) const FREED_HERE_BYTES: usize = 256 << 10;

/// The memory of all caches of a node.
#[derive(Clone, Debug)]
pub(crate) struct Memory {
    /// Memory for rows and runs.
    pub rows: Arc<Budget>,
    /// Memory for columns.
    pub columns: Arc<Budget>,
    /// Memory for timestamp caches.
    pub marks: Arc<MarkBudget>,
    /// Caches that get none of it.
    pub unused: Arc<OnceLock<Vec<CacheKind>>>,
}

impl Default for Memory {
    fn default() -> Self {
        let (rows, columns) = Budget::pair();
        Memory { rows: Arc::new(rows), columns: Arc::new(columns), marks: Arc::default(), unused: Arc::default() }
    }
}

/// What a look at a key gives.
#[derive(Debug)]
pub enum Known {
    /// Its newest version, at or below the reader's timestamp.
    Version(Version),
    /// Nothing is known; with a ticket, the newest version is wanted.
    Ask(Option<Ticket>),
}

/// A newest version as it is known for a landing: timestamp and writer of a live row, or `None` where there is no version. No intent either way.
pub(crate) type Newest = Option<(Timestamp, AttemptId)>;

/// What is known of one range.
#[derive(Debug)]
pub(crate) struct Cache {
    pub rows: RowCache,
    pub runs: Runs,
    pub gaps: Gaps,
    pub dead: DeadSpans,
    pub columns: Columns,
    row_hits: u64,
    memory: Memory,
}

impl Cache {
    /// Nothing, yet (K4).
    pub fn new(memory: Memory) -> Self {
        let is_used = |kind| memory.unused.get().is_none_or(|unused| !unused.contains(&kind));
        let budget = |kind, shared: &Arc<Budget>| if is_used(kind) { shared.clone() } else { Arc::default() };
        Cache {
            rows: RowCache::new(budget(CacheKind::Rows, &memory.rows)),
            runs: Runs::new(budget(CacheKind::Runs, &memory.rows)),
            gaps: Gaps::new(budget(CacheKind::Rows, &memory.rows)),
            dead: DeadSpans::new(if is_used(CacheKind::Dead) { dead::SPANS_MAX } else { 0 }),
            columns: Columns::new(budget(CacheKind::Columns, &memory.columns)),
            row_hits: 0,
            memory,
        }
    }

    /// The node's budget for timestamp caches.
    pub(crate) fn mark_budget(&self) -> Arc<MarkBudget> {
        self.memory.marks.clone()
    }

    /// An empty cache for another range of this node, which shares the budgets.
    pub(crate) fn sibling(&self) -> Self {
        Cache::new(self.memory.clone())
    }

    /// `keys` and what lies in `span` is about to change: their write latch is being taken (K1).
    pub fn forget(&mut self, keys: &[Key], span: Option<&Span>) {
        self.rows.forget(keys, span);
        self.runs.forget(keys, span);
        self.gaps.forget(keys, span);
        self.dead.forget(keys, span);
        self.columns.forget(keys, span);
    }

    /// Forgets `span`, which this range no longer serves.
    pub fn leave(&mut self, span: &Span) {
        self.runs.forget(&[], Some(span));
        self.gaps.forget(&[], Some(span));
        self.columns.forget(&[], Some(span));
    }

    /// What is known of `key` for a reader at `at` that has raised the timestamp cache.
    pub fn look(&mut self, key: &Key, at: Timestamp) -> Known {
        // Rows that are kept one by one are those that change.
        if self.rows.newest(key).is_none()
            && let Some(version) = self.runs.get(key, at)
        {
            return Known::Version(version);
        }
        let known = self.rows.look(key, at);
        if matches!(known, Known::Version(_)) {
            self.count_row_hit();
        }
        known
    }

    fn count_row_hit(&mut self) {
        self.row_hits += 1;
        self.memory.rows.count_hit(self.row_hits);
    }

    /// The newest version of `key`, if it is known. The caller makes sure that nobody holds a write latch there.
    pub fn newest(&mut self, key: &Key) -> Option<Newest> {
        self.rows.newest(key).or_else(|| self.runs.newest(key).map(Some)).or_else(|| self.gaps.contains(key).then_some(None))
    }

    /// The newest version of `key` for an attempt that has just locked it, or a ticket to keep that version.
    pub(crate) fn look_locked(&mut self, key: &Key) -> Result<Option<Version>, Option<Ticket>> {
        let known = self.rows.look_locked(key);
        if known.is_ok() {
            self.count_row_hit();
        }
        if known.is_err() && self.gaps.contains(key) {
            return Ok(None);
        }
        if known.is_err()
            && let Some(version) = self.runs.get(key, Timestamp::MAX)
        {
            // The attempt will write the key, and that write asks for the version again.
            self.rows.keep_written(key, &version);
            return Ok(Some(version));
        }
        known
    }

    /// Gives the memory of all rows back, but for those in columns.
    pub(crate) fn forget_rows(&mut self) {
        self.rows.clear();
        self.runs.clear();
        self.gaps.clear();
    }

    /// Lets columns grow older. Answers how often rows were looked for since this was last called, and the bytes that they take.
    pub fn sweep(&mut self) -> (u64, usize) {
        self.columns.sweep();
        let ((looks, of_rows), (hits, of_runs)) = (self.rows.sweep(), self.runs.sweep());
        (looks + hits, of_rows + of_runs + self.gaps.bytes())
    }
}
