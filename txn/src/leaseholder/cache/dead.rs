//! Spans in which every row is deleted. A queue leaves them behind: its next row is looked for from the front, again and again, over the tombstones of all that were taken before.
//! Scans step over such spans.
//!
//! Every key there has a tombstone at or below `newest` as its newest version, or no version. A read notes it that holds a read latch over the span from its look to its note. It is cut at
//! every key whose write latch is taken.
//!
//! A scan can use a span only if its snapshot is at or above `newest`. So a long span must not take the timestamp of a row that has just been deleted
//! beside it: every concurrent scan would read all of it. Neighbours stay apart until the younger one is old enough for the size of the older.

use std::collections::BTreeMap;

use meridian_clock::Timestamp;
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};

use crate::leaseholder::cache::dead_runs::{DeadRun, Skip};

/// At least this many dead rows must stand in front of a live one to be noted.
pub(crate) const DEAD_MIN: usize = 4;
/// Spans of a range; with more, the shorter half is forgotten.
pub(crate) const SPANS_MAX: usize = 512;
/// The most runs that one scan steps over. Spans that touch are one run.
const SKIPPED_MAX: usize = 32;
/// A span joins a younger neighbour if it has at most so many rows, and so many more for each millisecond of the neighbour's age. That bounds what a
/// scan reads in vain by the age of its snapshot.
const JOINED_ROWS: u128 = 64;
const JOINED_ROWS_PER_MS: u128 = 10;

#[derive(Clone, Debug)]
struct Dead {
    end: Key,
    newest: Timestamp,
    /// An estimate.
    rows: usize,
}

impl Dead {
    fn may_join(&self, other: &Dead, now: Timestamp) -> bool {
        let (older, younger) = if self.newest <= other.newest { (self, other) } else { (other, self) };
        older.newest == younger.newest || older.rows as u128 <= JOINED_ROWS + JOINED_ROWS_PER_MS * now.since(younger.newest).as_millis()
    }
}

/// Those of one range, by their first key.
#[derive(Debug)]
pub(crate) struct DeadSpans {
    spans: BTreeMap<Key, Dead>,
    spans_max: usize,
}

impl DeadSpans {
    /// None, with room for so many.
    pub fn new(spans_max: usize) -> Self {
        DeadSpans { spans: BTreeMap::new(), spans_max }
    }

    /// What a scan of `span` at `at` need not look at.
    pub(in crate::leaseholder) fn skips(&self, span: &Span, direction: Direction, at: Timestamp) -> Skip {
        let mut skip = Skip::default();
        if self.spans.is_empty() || span.is_empty() {
            return skip;
        }
        let first = self.at(&span.start).map_or(&span.start, |(start, _)| start);
        let mut usable = self.spans.range::<Key, _>(first..&span.end).filter(|(_, dead)| dead.newest <= at);
        let is_forward = direction == Direction::Forward;
        while let Some((start, dead)) = if is_forward { usable.next() } else { usable.next_back() } {
            if is_forward && skip.later.is_empty() && start <= skip.begin.as_ref().unwrap_or(&span.start) {
                (skip.begin, skip.newest) = (Some((&dead.end).min(&span.end).clone()), skip.newest.max(dead.newest));
            } else if let Some(run) = skip.later.last_mut().filter(|run| run.span.end == *start || run.span.start == dead.end) {
                run.span = Span { start: start.min(&run.span.start).clone(), end: (&dead.end).max(&run.span.end).clone() };
                (run.newest, run.rows) = (run.newest.max(dead.newest), run.rows.saturating_add(dead.rows));
            } else if skip.later.len() < SKIPPED_MAX {
                skip.later.push(DeadRun {
                    span: Span { start: start.clone(), end: dead.end.clone() },
                    newest: dead.newest,
                    rows: dead.rows,
                });
            } else {
                break;
            }
        }
        skip
    }

    fn at(&self, key: &Key) -> Option<(&Key, &Dead)> {
        self.spans.range::<Key, _>(..=key).next_back().filter(|(_, dead)| dead.end > *key)
    }

    /// Notes a run, which a scan with the snapshot `now` has found.
    pub(in crate::leaseholder) fn add(&mut self, DeadRun { span, newest, rows }: DeadRun, now: Timestamp) {
        if span.is_empty() || self.spans_max == 0 {
            return;
        }
        self.cut(&span);
        if self.spans.len() >= self.spans_max {
            let mut sizes: Vec<usize> = self.spans.values().map(|dead| dead.rows).collect();
            let median = *sizes.select_nth_unstable(self.spans.len() / 2).1;
            self.spans.retain(|_, dead| dead.rows > median);
        }
        self.spans.insert(span.start.clone(), Dead { end: span.end, newest, rows });
        self.join_around(span.start, now);
    }

    /// Joins what may be joined among the spans that touch one another on both sides of `start`.
    fn join_around(&mut self, mut start: Key, now: Timestamp) {
        while let Some((before, _)) = self.spans.range::<Key, _>(..&start).next_back().filter(|(_, dead)| dead.end == start) {
            start = before.clone();
        }
        while let Some((left, right)) = self.spans.get(&start).and_then(|left| Some((left, self.spans.get(&left.end)?))) {
            let next = left.end.clone();
            if left.may_join(right, now) {
                let joined =
                    Dead { end: right.end.clone(), newest: left.newest.max(right.newest), rows: left.rows.saturating_add(right.rows) };
                self.spans.remove(&next);
                self.spans.insert(start.clone(), joined);
            } else {
                start = next;
            }
        }
    }

    /// `keys` and what lies in `span` is about to change.
    pub fn forget(&mut self, keys: &[Key], span: Option<&Span>) {
        if self.spans.is_empty() {
            return;
        }
        for key in keys {
            if self.at(key).is_some() {
                self.cut(&Span::point(key.clone()));
            }
        }
        span.filter(|span| !span.is_empty()).into_iter().for_each(|span| self.cut(span));
    }

    /// Forgets `span`, and keeps what lies on either side.
    fn cut(&mut self, span: &Span) {
        while let Some((start, dead)) = self.spans.range::<Key, _>(..&span.end).next_back().filter(|(_, dead)| dead.end > span.start) {
            let (start, mut dead) = (start.clone(), dead.clone());
            // Nobody knows on which side the rows are. Inserts cut the empty side again and again, which then counts for ever less.
            dead.rows /= if start < span.start && dead.end > span.end { 2 } else { 1 };
            if start < span.start {
                self.spans.insert(start, Dead { end: span.start.clone(), ..dead });
            } else {
                self.spans.remove(&start);
            }
            if dead.end > span.end {
                self.spans.insert(span.end.clone(), dead);
            }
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

    fn skip(dead: &DeadSpans, span: &Span, at: Timestamp) -> Option<(Key, Timestamp)> {
        let skip = dead.skips(span, Direction::Forward, at);
        Some((skip.begin?, skip.newest))
    }

    /// One job is finished every millisecond, and another worker's snapshot is five milliseconds old.
    #[test]
    fn a_slightly_older_snapshot_skips_nearly_all_of_a_long_run() {
        let key = |job: u64| Key::copy_from_slice(&job.to_be_bytes());
        let at = |ms: u64| Timestamp::ZERO.plus(std::time::Duration::from_millis(ms));
        let (mut dead, all) = (DeadSpans::new(SPANS_MAX), Span::new(key(0), key(u64::MAX)));
        dead.add(DeadRun { span: Span::new(key(0), key(1_000_000)), newest: at(1), rows: 1_000_000 }, at(1));
        for (ms, job) in (10..20_000).zip(1_000_000..) {
            dead.add(DeadRun { span: Span::new(key(job), key(job + 1)), newest: at(ms), rows: 1 }, at(ms));
            assert!(skip(&dead, &all, at(ms - 5)).is_some_and(|(begin, _)| begin >= key(job - 200)), "{job}");
            assert_eq!(skip(&dead, &all, at(ms)), Some((key(job + 1), at(ms))));
            assert!(dead.spans.len() < 16, "{}", dead.spans.len());
        }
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
                            if let Some((to, newest)) = skip(&dead, &span(a, b), Timestamp::from_raw(at)) {
                                prop_assert!(to <= key(b) && newest.as_raw() <= at);
                                prop_assert!((a..to[0]).all(|n| !live.contains(&n) && died[n as usize] <= newest.as_raw()));
                            }
                        }
                        let first = (a..b).find(|n| live.contains(n)).unwrap_or(b);
                        let newest = (a..first).map(|n| died[n as usize]).max().unwrap_or(0);
                        let rows = 10 * usize::from(first - a);
                        dead.add(DeadRun { span: span(a, first), newest: Timestamp::from_raw(newest), rows }, Timestamp::from_raw(now));
                        if first > a {
                            prop_assert!(skip(&dead, &span(a, b), Timestamp::from_raw(now)).is_some_and(|(to, _)| to >= key(first)));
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
