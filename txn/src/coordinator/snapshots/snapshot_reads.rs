//! Moves the snapshot of a transaction whose reads are not validated at its commit: REPEATABLE READ, and read-only transactions.
//!
//! Such a transaction notes only which keys it has read, not their values. Its snapshot can move to the present if none of them was written since.

use meridian_clock::thresholds::EXACT_SNAPSHOT_READS;
use meridian_storage::key::INDEX_PREFIX_BYTES;
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};

use crate::api::{Columns, Isolation, KvError, Scan, Validation};
use crate::coordinator::Txn;
use crate::digest::UNTOUCHED;
use crate::request::{Reads, SpanRead};

/// Indexes that get a span of their own.
const INDEXES_MAX: usize = 256;

/// The keys that a transaction has read.
#[derive(Debug, Default)]
pub(in crate::coordinator) struct SnapshotReads {
    /// The first key of each read, and the end of the span if it is more than one key.
    exact: Vec<(Key, Option<Key>)>,
    widened: Vec<Span>,
}

impl SnapshotReads {
    pub fn note(&mut self, start: &Key, end: Option<&Key>) {
        if self.exact.len() < EXACT_SNAPSHOT_READS.get() {
            return self.exact.push((start.clone(), end.cloned()));
        }
        let of_index = |span: &Span| span.start.get(..INDEX_PREFIX_BYTES) == start.get(..INDEX_PREFIX_BYTES);
        let at = self.widened.iter().rposition(of_index).or((self.widened.len() >= INDEXES_MAX).then_some(0));
        match at.map(|at| &mut self.widened[at]) {
            Some(span) if end.is_none() && span.contains(start) => {}
            Some(span) => {
                let read = span_of(start, end);
                *span = Span { start: read.start.min(span.start.clone()), end: read.end.max(span.end.clone()) };
            }
            None => self.widened.push(span_of(start, end)),
        }
    }

    fn spans(&self) -> impl Iterator<Item = Span> + '_ {
        let exact = self.exact.iter().map(|(start, end)| span_of(start, end.as_ref()));
        exact.chain(self.widened.iter().cloned()).filter(|span| !span.is_empty())
    }
}

fn span_of(start: &Key, end: Option<&Key>) -> Span {
    end.map_or_else(|| Span::point(start.clone()), |end| Span { start: start.clone(), end: end.clone() })
}

impl Txn {
    /// Whether reads go into [`SnapshotReads`].
    pub(in crate::coordinator) fn notes_snapshot_reads(&self) -> bool {
        let one_snapshot = self.options.isolation == Isolation::RepeatableRead || (self.is_strict() && self.options.read_only);
        one_snapshot && !self.only_reads && self.read.validation != Validation::Never && self.options.as_of.is_none()
    }

    pub(in crate::coordinator) fn note_scans(&mut self, scans: &[Scan]) {
        for Scan { span, .. } in scans {
            // The write buffer alone answers these.
            if self.private_span(&span.start).is_none_or(|private| !private.covers(span)) {
                self.note_read(&span.start, Some(&span.end));
            }
        }
    }

    /// Moves the snapshot to the present if all reads still hold there; answers whether it did.
    pub(in crate::coordinator) async fn advance_snapshot(&mut self) -> Result<bool, KvError> {
        if self.options.as_of.is_some() || self.only_reads || self.pinned {
            return Ok(false);
        }
        let now = self.gateway.clock.now().latest.max(self.read_ts);
        let outcome = if self.is_strict() && !self.options.read_only {
            self.move_to(now).await
        } else {
            let (direction, valid_at) = (Direction::Forward, self.read_ts);
            let read = |span| SpanRead { span, direction, columns: Columns::Existence, program: None, digest: UNTOUCHED, valid_at };
            let reads = Reads { points: Vec::new(), spans: self.snapshot_reads.spans().map(read).collect() };
            self.validate(reads, now).await.map(|()| self.read_at(now))
        };
        match outcome {
            Err(KvError::Retry { .. }) => Ok(false),
            other => self.settle(other).map(|()| true),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(index: u8, n: usize) -> Key {
        Key::from([&[0x10, 0, 0, 0, 1, 0, 0, 0, index][..], &n.to_be_bytes()].concat())
    }

    #[test]
    fn many_reads_become_one_span_for_each_index() {
        let mut reads = SnapshotReads::default();
        let keys: Vec<Key> = (0..10_000).map(|n| key(1 + 2 * (n % 2) as u8, n * 7919 % 10_000)).collect();
        keys.iter().for_each(|key| reads.note(key, None));
        let spans: Vec<Span> = reads.spans().collect();
        assert_eq!(spans.len(), EXACT_SNAPSHOT_READS.get() + 2);
        assert!(keys.iter().all(|key| spans.iter().any(|span| span.contains(key))));
        assert!(!spans.iter().any(|span| span.contains(&key(2, 5))));
    }
}
