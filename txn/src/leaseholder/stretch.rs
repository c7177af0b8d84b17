//! One stretch of a scan: rows are read in order up to a limit, given to the program, and digested.

use std::cell::Cell;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use meridian_clock::thresholds::REQUEST_VISITS;
use meridian_clock::{Timestamp, heavy};
use meridian_storage::mvcc::{self, Direction, Intent, IntentHead, IntentReading, VersionRef};
use meridian_storage::{Key, Reader, Span, StorageError};
use tokio::time::Instant;

use super::cache::dead_runs::{DeadRun, RunFinder, Skip};
use super::cache::runs::Kept;
use crate::api::{Handed, KvError, Program};
use crate::digest::{self, Hasher};
use crate::request::RangeScan;

/// How long a heavy statement keeps writers out for one stretch.
const LATCHED_MAX: Duration = Duration::from_millis(5);
/// A page ends after this long. That bounds the work for a gateway whose statement was cancelled.
pub(super) const PAGE_TIME_MAX: Duration = Duration::from_secs(1);
/// Rows between two looks at the time.
pub(super) const TIMED_ROWS: usize = 16;

/// How much a stretch may take.
#[derive(Clone, Copy)]
pub(super) struct Portion {
    visits: usize,
    until: Option<Instant>,
}

impl Portion {
    /// All there is.
    pub const ALL: Portion = Portion { visits: usize::MAX, until: None };

    /// A page.
    pub fn page() -> Self {
        Portion { visits: REQUEST_VISITS.get(), until: heavy::is_heavy().then(|| Instant::now() + PAGE_TIME_MAX) }
    }

    /// A portion for a request that holds a latch meanwhile. On a thread of low priority it may take any time, and a program may compute for long over each
    /// row.
    pub(crate) fn latched() -> Self {
        Portion { until: heavy::is_heavy().then(|| Instant::now() + LATCHED_MAX), ..Portion::page() }
    }

    fn is_over(&self, visits: usize) -> bool {
        visits >= self.visits || visits.is_multiple_of(TIMED_ROWS) && self.until.is_some_and(|until| Instant::now() >= until)
    }
}

/// Where the versions of a stretch are read.
pub(super) enum Source<'a> {
    Engine(&'a dyn Reader),
    /// All of them are in memory.
    Runs(&'a Kept),
    Merged(&'a Merged<'a>),
}

/// The engine's versions with intents laid over them.
pub(super) struct Merged<'a> {
    pub reader: &'a dyn Reader,
    pub decide: &'a dyn Fn(IntentHead) -> IntentReading,
    /// The intent before which the stretch has ended. Its rows mean nothing then.
    pub stopped_at: Cell<Option<(Key, Intent)>>,
}

impl Source<'_> {
    /// Visits the rows of `span` outside of the later runs of `skip`. Returns the runs that it has met, and when the last of the skipped rows died.
    fn scan_between(
        &self,
        skip: &Skip,
        span: Span,
        at: Timestamp,
        direction: Direction,
        mut visit: impl FnMut(&[u8], VersionRef<'_>) -> bool,
    ) -> Result<(Vec<DeadRun>, Timestamp), StorageError> {
        let (mut found, mut newest) = (Vec::new(), Timestamp::ZERO);
        for part in skip.parts(span, direction) {
            newest = newest.max(part.after.unwrap_or(Timestamp::ZERO));
            if part.span.is_empty() && !skip.later.is_empty() {
                continue;
            }
            let (mut finder, mut is_over) = (Some(RunFinder::new(&part, direction, &mut found)), false);
            self.scan(&part.span, at, direction, &mut |key, version| {
                finder.iter_mut().for_each(|finder| finder.visit(key, &version));
                is_over = !visit(key, version);
                finder.take_if(|_| is_over).into_iter().for_each(|finder| finder.finish(Some(key)));
                !is_over
            })?;
            // A scan with intents may end before its span does.
            finder.filter(|_| matches!(self, Source::Engine(_))).into_iter().for_each(|finder| finder.finish(None));
            if is_over {
                break;
            }
        }
        Ok((found, newest))
    }

    fn scan(
        &self,
        span: &Span,
        at: Timestamp,
        direction: Direction,
        visit: &mut dyn FnMut(&[u8], VersionRef<'_>) -> bool,
    ) -> Result<(), StorageError> {
        match self {
            Source::Engine(reader) => mvcc::scan(*reader, span, at, direction, visit),
            Source::Merged(Merged { reader, decide, stopped_at }) => {
                mvcc::scan_with_intents(*reader, span, at, direction, *decide, visit).map(|intent| stopped_at.set(intent))
            }
            Source::Runs(kept) => {
                kept.visit(direction, visit);
                Ok(())
            }
        }
    }
}

/// What a locking scan does with a row that came out.
pub(super) enum Verdict {
    Take,
    Skip,
    Stop,
}

/// What a stretch of a scan gave.
pub(super) struct Stretch {
    pub rows: Vec<(Key, Bytes)>,
    /// Behind them.
    pub handed: Option<Handed>,
    pub digest: digest::Digest,
    pub newest: Timestamp,
    pub resume: Option<Span>,
    /// Rows looked at.
    pub visits: usize,
    /// The runs of deleted rows that it has met.
    pub dead: Vec<DeadRun>,
}

/// The part of `span` that was read, given what is left.
pub(crate) fn covered(span: &Span, direction: Direction, resume: Option<&Span>) -> Span {
    match (resume, direction) {
        (None, _) => span.clone(),
        (Some(left), Direction::Forward) => Span { start: span.start.clone(), end: left.start.clone() },
        (Some(left), Direction::Reverse) => Span { start: left.end.clone(), end: span.end.clone() },
    }
}

/// The part of `span` that a scan in `direction` reads before it comes to `key`.
pub(super) fn before(span: &Span, direction: Direction, key: &Key) -> Span {
    match direction {
        Direction::Forward => Span { start: span.start.clone(), end: key.clone() },
        Direction::Reverse => Span { start: Span::point(key.clone()).end, end: span.end.clone() },
    }
}

/// What is left of `span` once its part `covered` was read.
pub(super) fn after(span: &Span, direction: Direction, covered: &Span) -> Option<Span> {
    let left = match direction {
        Direction::Forward => Span { start: covered.end.clone(), end: span.end.clone() },
        Direction::Reverse => Span { start: span.start.clone(), end: covered.start.clone() },
    };
    (!left.is_empty()).then_some(left)
}

/// Rows without a program, packed into one buffer: two allocations a page instead of two a row.
#[derive(Default)]
struct Packed {
    bytes: BytesMut,
    ends: Vec<(usize, usize)>,
}

impl Packed {
    fn push(&mut self, key: &[u8], value: &[u8]) {
        self.bytes.extend_from_slice(key);
        let key_end = self.bytes.len();
        self.bytes.extend_from_slice(value);
        self.ends.push((key_end, self.bytes.len()));
    }

    fn pop(&mut self) {
        self.ends.pop();
        self.bytes.truncate(self.ends.last().map_or(0, |e| e.1));
    }

    fn into_rows(self) -> Vec<(Key, Bytes)> {
        let bytes = self.bytes.freeze();
        let mut start = 0;
        self.ends
            .into_iter()
            .map(|(key_end, end)| {
                let row = (bytes.slice(start..key_end), bytes.slice(key_end..end));
                start = end;
                row
            })
            .collect()
    }
}

/// Reads versions at `at` until a limit, feeds the program, digests what comes out.
pub(super) fn run(
    source: &Source<'_>,
    scan: &RangeScan,
    skip: &Skip,
    at: Timestamp,
    portion: Portion,
    mut program: Option<Box<dyn Program>>,
    verdict: &mut dyn FnMut(&[u8], VersionRef<'_>) -> Verdict,
) -> Result<Stretch, KvError> {
    let locking = scan.lock.is_some();
    let rows_max = if scan.limit_rows == 0 { usize::MAX } else { usize::try_from(scan.limit_rows).unwrap_or(usize::MAX) };
    let (mut packed, mut out) = (Packed::default(), Vec::new());
    let (mut hasher, mut newest, mut bytes, mut visits) = (Hasher::default(), Timestamp::ZERO, 0u64, 0usize);
    let (mut resume, mut failed) = (None, None);
    let (dead, skipped_newest) = source
        .scan_between(skip, from(scan, skip.begin.as_ref()), at, scan.direction, |key, version| {
            newest = newest.max(version.ts);
            visits += 1;
            if let Some(value) = version.value {
                let before = out.len();
                match &mut program {
                    Some(program) => {
                        if let Err(e) = program.row(key, value, &mut out) {
                            failed = Some(KvError::Program(e));
                            return false;
                        }
                    }
                    None => packed.push(key, value),
                }
                if locking && (program.is_none() || out.len() > before) {
                    match verdict(key, version) {
                        Verdict::Take => {}
                        Verdict::Skip if program.is_some() => {
                            out.truncate(before);
                            return true;
                        }
                        Verdict::Skip => {
                            packed.pop();
                            return true;
                        }
                        Verdict::Stop => return false,
                    }
                }
                if program.is_none() {
                    bytes += (key.len() + value.len()) as u64;
                    if scan.recorded {
                        hasher.bytes(key);
                        hasher.row(value, &scan.columns);
                    }
                } else {
                    bytes += hash_output(&mut hasher, &out[before..]);
                }
            }
            if packed.ends.len().max(out.len()) >= rows_max || bytes >= scan.limit_bytes || portion.is_over(visits) {
                resume = rest(&scan.span, scan.direction, key);
                return false;
            }
            true
        })
        .map_err(crate::request::storage_error)?;
    if let Some(error) = failed {
        return Err(error);
    }
    let rows = match program {
        None => packed.into_rows(),
        Some(mut program) => {
            let before = out.len();
            program.finish(&mut out).map_err(KvError::Program)?;
            hash_output(&mut hasher, &out[before..]);
            out
        }
    };
    Ok(Stretch { rows, handed: None, digest: hasher.finish(), newest: newest.max(skipped_newest), resume, visits, dead })
}

/// What is to be read of a scan, given that nothing in front of `begin` is alive.
pub(super) fn from(scan: &RangeScan, begin: Option<&Key>) -> Span {
    Span { start: begin.unwrap_or(&scan.span.start).clone(), end: scan.span.end.clone() }
}

/// Digests what a program has put out, and answers its bytes.
pub(super) fn hash_output(hasher: &mut Hasher, rows: &[(Key, Bytes)]) -> u64 {
    let mut bytes = 0;
    for (key, value) in rows {
        hasher.bytes(key);
        hasher.bytes(value);
        bytes += (key.len() + value.len()) as u64;
    }
    bytes
}

/// What is left of `span` after `key`.
pub(crate) fn rest(span: &Span, direction: Direction, key: &[u8]) -> Option<Span> {
    after(span, direction, &Span::point(Key::copy_from_slice(key)))
}
