//! Spans in which every row is deleted. A queue leaves them behind: its next row is looked for from the front, again and again, over the tombstones of all that were taken before.
//! Scans step over such spans.
//!
//! Every key there has a tombstone at or below `newest` as its newest version, or no version. A read notes it that holds a read latch over the span from its look to its note. It is cut at
//! every key whose write latch is taken.

use std::collections::BTreeMap;

use meridian_clock::Timestamp;
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};

use crate::leaseholder::dead_runs::DeadRun;

/// At least this many dead rows must stand in front of a live one to be noted.
pub const DEAD_MIN: usize = 4;
/// Spans of a range; with more, all are forgotten.
pub const SPANS_MAX: usize = 512;
/// The most spans that one scan steps over.
const SKIPPED_MAX: usize = 32;

#[derive(Debug)]
struct Dead {
    end: Key,
    newest: Timestamp,
}

/// Those of one range, by their first key.
#[derive(Debug)]
pub struct DeadSpans {
    spans: BTreeMap<Key, Dead>,
    spans_max: usize,
}

impl DeadSpans {
    /// None, with room for so many.
    pub fn new(spans_max: usize) -> Self {
        DeadSpans { spans: BTreeMap::new(), spans_max }
    }

    /// Where a read of `span` at `at`, forward, may begin, and up to when the rows died that it does not look at. `None`: at its start.
    pub fn skip(&self, span: &Span, at: Timestamp) -> Option<(Key, Timestamp)> {
        let (_, dead) = self.at(&span.start)?;
        (dead.newest <= at).then(|| (dead.end.clone().min(span.end.clone()), dead.newest))
    }

    /// The first spans that a scan of `span` at `at` can step over, in its order.
    pub(in crate::leaseholder) fn within(&self, span: &Span, direction: Direction, at: Timestamp) -> Vec<DeadRun> {
        if self.spans.is_empty() || span.is_empty() {
            return Vec::new();
        }
        let first = self.at(&span.start).map_or(&span.start, |(start, _)| start);
        let usable = self.spans.range::<Key, _>(first..&span.end).filter(|(_, dead)| dead.newest <= at);
        let runs = usable.map(|(start, dead)| DeadRun { span: Span { start: start.clone(), end: dead.end.clone() }, newest: dead.newest });
        if direction == Direction::Forward { runs.take(SKIPPED_MAX).collect() } else { runs.rev().take(SKIPPED_MAX).collect() }
    }

    fn at(&self, key: &Key) -> Option<(&Key, &Dead)> {
        self.spans.range::<Key, _>(..=key).next_back().filter(|(_, dead)| dead.end > *key)
    }

    /// Notes that all of `span` died at or before `newest`.
    pub fn add(&mut self, span: &Span, newest: Timestamp) {
        if span.is_empty() || self.spans_max == 0 {
            return;
        }
        let mut merged = (span.start.clone(), Dead { end: span.end.clone(), newest });
        if let Some((start, before)) = self.spans.range::<Key, _>(..=&span.start).next_back()
            && before.end >= span.start
        {
            merged.0 = start.clone();
        }
        let overlapped: Vec<Key> = self.spans.range::<Key, _>(&merged.0..=&span.end).map(|(start, _)| start.clone()).collect();
        for start in overlapped {
            if let Some(other) = self.spans.remove(&start) {
                merged.1.newest = merged.1.newest.max(other.newest);
                merged.1.end = merged.1.end.max(other.end);
            }
        }
        if self.spans.len() >= self.spans_max {
            self.spans.clear();
        }
        self.spans.insert(merged.0, merged.1);
    }

    /// `keys` and what lies in `span` is about to change.
    pub fn forget(&mut self, keys: &[Key], span: Option<&Span>) {
        if self.spans.is_empty() {
            return;
        }
        for key in keys {
            let Some((start, dead)) = self.at(key) else { continue };
            let (start, behind) = (start.clone(), Span { start: Span::point(key.clone()).end, end: dead.end.clone() });
            let newest = dead.newest;
            self.spans.remove(&start);
            for part in [Span { start, end: key.clone() }, behind] {
                if !part.is_empty() {
                    self.spans.insert(part.start, Dead { end: part.end, newest });
                }
            }
        }
        if let Some(span) = span {
            self.spans.retain(|start, dead| dead.end <= span.start || *start >= span.end);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    const KEYS: u8 = 60;

    fn key(n: u8) -> Key {
        Key::copy_from_slice(&[n])
    }

    fn span(a: u8, b: u8) -> Span {
        Span { start: key(a.min(b)), end: key(a.max(b)) }
    }

    #[derive(Clone, Debug)]
    enum Step {
        Scan(u8, u8),
        Write(u8, bool),
        WriteSpan(u8, u8),
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            3 => (0..KEYS, 0..KEYS).prop_map(|(a, b)| Step::Scan(a, b)),
            3 => (0..KEYS, proptest::bool::weighted(0.3)).prop_map(|(key, live)| Step::Write(key, live)),
            1 => (0..KEYS, 0..KEYS).prop_map(|(a, b)| Step::WriteSpan(a, b)),
        ]
    }

    proptest! {
        /// Scans that note what they find dead in front, deletions, insertions: nothing alive is ever skipped, and nothing that died too late.
        #[test]
        fn nothing_alive_is_skipped(steps in proptest::collection::vec(step(), 1..300)) {
            let mut dead = DeadSpans::new(SPANS_MAX);
            let (mut live, mut died) = (BTreeSet::new(), [0_u64; KEYS as usize]);
            for (now, step) in (1_u64..).zip(steps) {
                match step {
                    Step::Scan(a, b) => {
                        let (a, b) = (a.min(b), a.max(b));
                        for at in [now, now / 2] {
                            if let Some((to, newest)) = dead.skip(&span(a, b), Timestamp::from_raw(at)) {
                                prop_assert!(to <= key(b) && newest.as_raw() <= at);
                                prop_assert!((a..to[0]).all(|n| !live.contains(&n) && died[n as usize] <= newest.as_raw()));
                            }
                        }
                        let first = (a..b).find(|n| live.contains(n)).unwrap_or(b);
                        let newest = (a..first).map(|n| died[n as usize]).max().unwrap_or(0);
                        dead.add(&span(a, first), Timestamp::from_raw(newest));
                        if first > a {
                            prop_assert!(dead.skip(&span(a, b), Timestamp::from_raw(now)).is_some_and(|(to, _)| to >= key(first)));
                        }
                    }
                    Step::Write(n, alive) => {
                        dead.forget(&[key(n)], None);
                        if alive { live.insert(n); } else { live.remove(&n); died[n as usize] = now; }
                    }
                    Step::WriteSpan(a, b) => {
                        dead.forget(&[], Some(&span(a, b)));
                        live.extend(a.min(b)..a.max(b));
                    }
                }
            }
        }
    }
}
