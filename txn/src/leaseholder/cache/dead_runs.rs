//! Runs of deleted rows: those that a scan steps over because the cache has them ([`super::dead`]), and those that it finds.

use meridian_clock::Timestamp;
use meridian_clock::thresholds::DEAD_RUN_ROWS;
use meridian_storage::mvcc::{Direction, VersionRef};
use meridian_storage::{Key, Span};

use super::dead::DEAD_MIN;

/// The most runs that one scan notes.
const NOTED_MAX: usize = 8;

/// A span in which every row was deleted, the last one at `newest`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::leaseholder) struct DeadRun {
    pub span: Span,
    pub newest: Timestamp,
    /// About how many.
    pub rows: usize,
}

/// What a scan need not look at.
#[derive(Default)]
pub(in crate::leaseholder) struct Skip {
    /// Nothing in front of this is alive. Only a forward scan has it.
    pub begin: Option<Key>,
    /// When the last of that died.
    pub newest: Timestamp,
    /// Further runs, in the order of the scan.
    pub later: Vec<DeadRun>,
}

/// A part of a scan's span that has to be read.
pub(in crate::leaseholder) struct Part {
    pub span: Span,
    /// When the run before it died, if there is one.
    pub after: Option<Timestamp>,
}

impl Skip {
    /// What a forward scan of `span` has to read.
    pub fn to_read(&self, span: &Span) -> Vec<Span> {
        let left = Span { start: self.begin.as_ref().unwrap_or(&span.start).clone(), end: span.end.clone() };
        self.parts(left, Direction::Forward).map(|part| part.span).filter(|span| !span.is_empty()).collect()
    }

    /// The parts of `span` between the later runs, in the order of the scan. Some may be empty.
    pub fn parts(&self, span: Span, direction: Direction) -> impl Iterator<Item = Part> {
        let (mut runs, mut next) = (self.later.iter(), Some(Part { span, after: None }));
        std::iter::from_fn(move || {
            let Part { span, after } = next.take()?;
            let Some((dead, newest)) = runs.find_map(|run| Some((run.span.intersect(&span)?, run.newest))) else {
                return Some(Part { span, after });
            };
            let (low, high) = (Span { start: span.start, end: dead.start }, Span { start: dead.end, end: span.end });
            let (first, rest) = if direction == Direction::Forward { (low, high) } else { (high, low) };
            next = Some(Part { span: rest, after: Some(newest) });
            Some(Part { span: first, after })
        })
    }
}

/// Collects the runs that a scan meets in one [`Part`].
pub(in crate::leaseholder) struct RunFinder<'a> {
    part: &'a Part,
    direction: Direction,
    found: &'a mut Vec<DeadRun>,
    met_live: bool,
    /// The rows of the present run, and the first one's key if a live row precedes it.
    rows: usize,
    first: Vec<u8>,
    newest: Timestamp,
}

impl<'a> RunFinder<'a> {
    pub fn new(part: &'a Part, direction: Direction, found: &'a mut Vec<DeadRun>) -> Self {
        RunFinder { part, direction, found, met_live: false, rows: 0, first: Vec::new(), newest: Timestamp::ZERO }
    }

    #[inline]
    pub fn visit(&mut self, key: &[u8], version: &VersionRef<'_>) {
        if version.value.is_some() {
            if self.rows > 0 {
                self.end_run(Some(key), false);
            }
            self.met_live = true;
            return;
        }
        if self.rows == 0 && self.met_live {
            self.first.clear();
            self.first.extend_from_slice(key);
        }
        (self.rows, self.newest) = (self.rows + 1, self.newest.max(version.ts));
    }

    /// `last`: the scan has stopped at this key. `None`: it has read the whole part.
    pub fn finish(mut self, last: Option<&[u8]>) {
        self.end_run(last, last.is_none());
    }

    /// Notes the present run, up to `before` or to the end of the part.
    fn end_run(&mut self, before: Option<&[u8]>, is_whole: bool) {
        let least = match (self.met_live, self.part.after) {
            (true, _) => DEAD_RUN_ROWS.get(),
            // It joins the runs on both sides.
            (false, Some(_)) if is_whole => 1,
            (false, _) => DEAD_MIN,
        };
        let (rows, newest) = (std::mem::take(&mut self.rows), std::mem::replace(&mut self.newest, Timestamp::ZERO));
        if rows < least || self.found.len() == NOTED_MAX {
            return;
        }
        let point = |key: &[u8]| Span::point(Key::copy_from_slice(key));
        let (first, before, whole) = (self.met_live.then(|| point(&self.first)), before.map(point), self.part.span.clone());
        let span = match self.direction {
            Direction::Forward => Span { start: first.map_or(whole.start, |at| at.start), end: before.map_or(whole.end, |at| at.start) },
            Direction::Reverse => Span { start: before.map_or(whole.start, |at| at.end), end: first.map_or(whole.end, |at| at.end) },
        };
        self.found.push(DeadRun { span, newest, rows });
    }
}

#[cfg(test)]
mod tests {
    use meridian_storage::mvcc::AttemptId;
    use proptest::prelude::*;

    use super::*;
    use crate::leaseholder::cache::dead::{DeadSpans, SPANS_MAX};

    const KEYS: u8 = 250;

    /// The live keys that a scan returns, and how many rows it has looked at.
    fn scan(live: &[u8], direction: Direction, cache: &mut DeadSpans) -> (Vec<u8>, usize) {
        let span = Span::new(vec![0], vec![KEYS]);
        let skip = cache.skips(&span, direction, Timestamp::MAX);
        let span = Span { start: skip.begin.clone().unwrap_or(span.start), end: span.end };
        let (mut rows, mut visits, mut found) = (Vec::new(), 0, Vec::new());
        for part in skip.parts(span, direction) {
            let mut finder = RunFinder::new(&part, direction, &mut found);
            let mut keys: Vec<u8> = (0..KEYS).filter(|key| part.span.contains(&[*key])).collect();
            keys.sort_by_key(|key| if direction == Direction::Forward { *key } else { KEYS - key });
            for key in keys {
                let value = live.contains(&key).then_some(&b"row"[..]);
                finder.visit(&[key], &VersionRef { ts: Timestamp::from_raw(1), writer: AttemptId::default(), value });
                rows.extend(value.map(|_| key));
                visits += 1;
            }
            finder.finish(None);
        }
        found.into_iter().for_each(|run| cache.add(run, Timestamp::from_raw(1)));
        rows.sort_unstable();
        (rows, visits)
    }

    #[test]
    fn a_second_scan_looks_only_at_the_live_rows() {
        for direction in [Direction::Forward, Direction::Reverse] {
            let (live, mut cache) = (vec![0, 100, 249], DeadSpans::new(SPANS_MAX));
            assert_eq!([(); 2].map(|()| scan(&live, direction, &mut cache)), [(live.clone(), 250), (live.clone(), 3)]);
        }
    }

    proptest! {
        #[test]
        fn no_live_row_is_skipped(steps in proptest::collection::vec((0..KEYS, any::<bool>(), any::<bool>()), 1..30)) {
            let (mut live, mut cache) = (Vec::new(), DeadSpans::new(SPANS_MAX));
            for (key, inserts, is_forward) in steps {
                let key = if inserts { key } else { live.get(usize::from(key) % live.len().max(1)).copied().unwrap_or(key) };
                cache.forget(&[Key::copy_from_slice(&[key])], None);
                live.retain(|other| *other != key);
                live.extend(inserts.then_some(key));
                live.sort_unstable();
                prop_assert_eq!(&scan(&live, if is_forward { Direction::Forward } else { Direction::Reverse }, &mut cache).0, &live);
            }
        }
    }
}
