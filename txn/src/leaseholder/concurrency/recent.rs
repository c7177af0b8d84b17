//! What was written to a range lately. Whoever validates a long read (C3) mostly learns from it, without reading again, that nothing can have changed.
//!
//! ```text
//!   since ─────▶ every version that this leaseholder writes above it is among `latest`, from before it can be seen
//! ```
//! Nothing is noted until somebody reads a span, and again once there has been too much: a range with thousands of small writes a second is not worth it, and pays for one comparison
//! each. What earlier leaseholders wrote lies below where the notes of a lease begin.

use std::collections::VecDeque;

use meridian_clock::Timestamp;
use meridian_storage::key::INDEX_PREFIX_BYTES;
use meridian_storage::mvcc::{self, Written};
use meridian_storage::{Key, Span};

/// Writes remembered.
const LATEST_MAX: usize = 256;

/// Keys as the engine has them, and the timestamp of what was written between them.
#[derive(Debug)]
struct Piece {
    first: Key,
    last: Key,
    ts: Timestamp,
}

/// The latest writes of one lease.
#[derive(Debug)]
pub(crate) struct RecentWrites {
    /// Nothing was written above this, but for what is in `latest`.
    highest: Timestamp,
    /// From where on all writes are noted.
    since: Option<Timestamp>,
    latest: VecDeque<Piece>,
}

impl Default for RecentWrites {
    /// Nothing is known.
    fn default() -> Self {
        RecentWrites { highest: Timestamp::MAX, since: None, latest: VecDeque::new() }
    }
}

impl RecentWrites {
    /// A lease begins, before which nothing was written above `highest`.
    pub fn begin(&mut self, highest: Timestamp) {
        *self = RecentWrites { highest, ..RecentWrites::default() };
    }

    /// No version that was proposed so far lies above this.
    pub fn highest(&self) -> Timestamp {
        self.highest
    }

    /// Somebody reads what he may have to validate.
    pub fn watch(&mut self) {
        self.since.get_or_insert(self.highest);
    }

    /// This is about to be written, and latched.
    pub fn note(&mut self, written: &[Written<'_>]) {
        if written.is_empty() {
            return;
        }
        self.highest = written.iter().map(|piece| piece.ts).fold(self.highest, Timestamp::max);
        if self.since.is_none() {
            return;
        }
        for piece in written {
            self.add(piece);
        }
        if self.latest.len() > LATEST_MAX {
            (self.since, self.latest) = (None, VecDeque::new());
        }
    }

    /// Keys are copied: they are pieces of a whole command.
    fn add(&mut self, piece: &Written<'_>) {
        let Written { first, last, ts } = *piece;
        // Portions of one large transaction.
        if let Some(of) = self.latest.back_mut().filter(|of| of.ts == ts && is_of_one_index(&of.first, first)) {
            if *first < of.first[..] {
                of.first = Key::copy_from_slice(first);
            }
            if *last > of.last[..] {
                of.last = Key::copy_from_slice(last);
            }
            return;
        }
        let first = Key::copy_from_slice(first);
        let last = if *last == first[..] { first.clone() } else { Key::copy_from_slice(last) };
        self.latest.push_back(Piece { first, last, ts });
    }

    /// Whether surely nothing was written above `above` in `span`.
    pub fn is_unchanged(&self, span: &Span, above: Timestamp) -> bool {
        if self.since.is_none_or(|since| above < since) {
            return false;
        }
        let (lower, upper) = mvcc::engine_span(span);
        !self.latest.iter().any(|of| of.ts > above && of.last >= lower && of.first < upper)
    }
}

fn is_of_one_index(a: &[u8], b: &[u8]) -> bool {
    a.iter().zip(b).take(INDEX_PREFIX_BYTES).all(|(a, b)| a == b)
}

#[cfg(test)]
mod tests {
    use meridian_storage::Batch;
    use meridian_storage::mvcc::AttemptId;
    use proptest::prelude::*;

    use super::*;

    fn key(n: u8) -> Key {
        Key::from(vec![n / 8, 0, n % 8])
    }

    proptest! {
        /// Writes of some keys at a time, and questions about stretches: what is said to be unchanged is.
        #[test]
        fn nothing_that_has_changed_is_overlooked(
            writes in proptest::collection::vec(proptest::collection::btree_set(0..64_u8, 0..5), 1..50),
            reads in proptest::collection::vec((0..64_u8, 0..64_u8, 0..90_u64), 1..20),
            begin in 0..20_u64,
            watched in 0..40_usize,
        ) {
            let mut recent = RecentWrites::default();
            recent.begin(Timestamp::from_raw(begin));
            let mut newest = [0_u64; 64];
            for (n, keys) in writes.iter().enumerate() {
                if n == watched {
                    recent.watch();
                }
                // Not in the order of their timestamps.
                let (ts, mut batch) = (begin + 1 + (n as u64 ^ 1), Batch::new());
                for n in keys {
                    mvcc::put_version(&mut batch, &key(*n), Timestamp::from_raw(ts), AttemptId(1), None);
                    newest[usize::from(*n)] = newest[usize::from(*n)].max(ts);
                }
                recent.note(&mvcc::written(&batch).unwrap());
                for (a, b, above) in &reads {
                    let (a, b) = (*a.min(b), *a.max(b));
                    let changed = (a..b).any(|n| newest[usize::from(n)] > *above);
                    let said = recent.is_unchanged(&Span { start: key(a), end: key(b) }, Timestamp::from_raw(*above));
                    prop_assert!(!(said && changed), "{a}..{b} above {above}");
                }
            }
            // The notes must be good for something: a reader of the present is told that nothing has changed.
            if watched < writes.len() {
                prop_assert!(recent.is_unchanged(&Span::all(), Timestamp::from_raw(begin + 200)));
            }
        }
    }
}
