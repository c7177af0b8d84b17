//! Reads that the commit validates at every isolation level, because a constraint or a schema change depends on them (`Validation::Always`).
//!
//! **(R5) Such a read is valid at the commit timestamp, whether it was made by key or by span.** It outlives its statement, but not a rollback to a
//! savepoint before it: the writes that depended on it are gone then.

use meridian_clock::Timestamp;
use meridian_clock::thresholds::{EXACT_CONSTRAINT_READS, EXACT_READS};
use meridian_storage::key::INDEX_PREFIX_BYTES;
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};
use rustc_hash::FxHashSet;

use crate::api::{Columns, Savepoint};
use crate::digest::UNTOUCHED;
use crate::request::{PointRead, SpanRead};

/// The reads, each with the position of the write buffer at which it was made.
#[derive(Debug, Default)]
pub(crate) struct ConstraintReads {
    points: Vec<(u64, PointRead)>,
    spans: Vec<(u64, SpanRead)>,
}

impl ConstraintReads {
    /// Records a point read.
    pub(crate) fn add_point(&mut self, position: u64, read: PointRead) {
        if self.points.len() >= EXACT_CONSTRAINT_READS.get() {
            let points = std::mem::take(&mut self.points).into_iter();
            self.add_merged(points.map(|(position, read)| (Span::point(read.key), position, read.valid_at)).collect());
        }
        self.points.push((position, read));
    }

    /// Records a span read.
    pub fn add_span(&mut self, position: u64, read: SpanRead) {
        if self.spans.len() >= EXACT_READS.get() {
            let spans = std::mem::take(&mut self.spans).into_iter();
            self.add_merged(spans.map(|(position, read)| (read.span, position, read.valid_at)).collect());
        }
        if !read.span.is_empty() {
            self.spans.push((position, read));
        }
    }

    /// Adds one span for each index in place of `all`. The commit fails if another transaction writes into it.
    fn add_merged(&mut self, mut all: Vec<(Span, u64, Timestamp)>) {
        all.sort_unstable();
        let same_index = |a: &Key, b: &Key| a.iter().zip(b).take(INDEX_PREFIX_BYTES).all(|(a, b)| a == b);
        for reads in all.chunk_by(|a, b| same_index(&a.0.start, &b.0.start)) {
            let Some(end) = reads.iter().map(|(span, ..)| &span.end).max() else { continue };
            let span = Span { start: reads[0].0.start.clone(), end: end.clone() };
            let position = reads.iter().map(|(_, position, _)| *position).min().unwrap_or(0);
            let valid_at = reads.iter().map(|(.., valid_at)| *valid_at).min().unwrap_or(Timestamp::ZERO);
            let (direction, columns) = (Direction::Forward, Columns::Existence);
            self.spans.push((position, SpanRead { span, direction, columns, program: None, digest: UNTOUCHED, valid_at }));
        }
    }

    /// Forgets the reads that were made since `savepoint`.
    pub fn rollback_to(&mut self, savepoint: Savepoint) {
        self.points.retain(|(position, _)| *position < savepoint.0);
        self.spans.retain(|(position, _)| *position < savepoint.0);
    }

    /// Records that `valid` hold at `at`.
    pub(crate) fn points_validated(&mut self, valid: &[PointRead], at: Timestamp) {
        if self.points.is_empty() {
            return;
        }
        let valid: FxHashSet<_> = valid.iter().map(|read| (&read.key, read.digest)).collect();
        for (_, read) in &mut self.points {
            if valid.contains(&(&read.key, read.digest)) {
                read.valid_at = read.valid_at.max(at);
            }
        }
    }

    /// The point reads.
    pub fn points(&self) -> impl Iterator<Item = &PointRead> {
        self.points.iter().map(|(_, read)| read)
    }

    /// The span reads, in the order in which they were made.
    pub fn spans(&self) -> impl Iterator<Item = &SpanRead> {
        self.spans.iter().map(|(_, read)| read)
    }

    /// The same, to be changed.
    pub(crate) fn spans_mut(&mut self) -> impl Iterator<Item = &mut SpanRead> {
        self.spans.iter_mut().map(|(_, read)| read)
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.points.is_empty() && self.spans.is_empty()
    }
}
