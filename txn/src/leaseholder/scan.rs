//! Scans at the leaseholder, plain and locking (T2, C2).

use meridian_clock::Timestamp;
use meridian_storage::mvcc::{self, AttemptId, Direction, Intent, IntentHead};
use meridian_storage::{Key, Reader, Span, StorageError};
use std::cell::RefCell;
use std::sync::Arc;

use super::Leaseholders;
use super::cache::columns::{self, Piece};
use super::cache::dead_runs::{DeadRun, Skip};
use super::cache::runs::Kept;
use super::concurrency::lock_checks::least_hint;
use super::concurrency::span_claims::writers_in;
use super::disk::disk_wait::Loads;
use super::disk::misses::{self, Mode, OnMiss};
use super::latches::LatchSpec;
use super::range::{Blocked, Inner, RangeState};
use super::read::take_statement_lock;
use super::stretch::{Portion, Source, Stretch, Verdict, after, before, covered, from, run};
use crate::api::{KvError, LockWait, Locking, RetryCause};
use crate::digest::Hasher;
use crate::request::{Header, LockedRow, RangeScan, ScanReply};

/// A scan that has read so many rows when it comes to an intent answers with them. Fewer are read again once the intent is gone: that is cheaper than another
/// request. Behind a bulk load there are intents as far as the eye can see, and a scan that began anew at each portion of them would never end.
const WORTH_A_PAGE: usize = 10_000;
/// The same for a scan that locks them.
const WORTH_LOCKS: usize = 256;
/// Rows locked under one hold of the range's mutex.
const LOCKED_AT_ONCE: usize = 256;

/// Up to so many first rows of a long span may come from one cached run.
const FEW_ROWS: u64 = 32;

/// What [`Leaseholders::scan_runs`] answers.
type InMemory = Result<(Kept, Option<Span>), Option<Key>>;

/// Whether a scan stops after a few rows, whatever they hold.
fn wants_few_rows(scan: &RangeScan) -> bool {
    (1..=FEW_ROWS).contains(&scan.limit_rows) && scan.program.is_none()
}

impl Leaseholders {
    /// A plain scan, if it needs to wait for nothing.
    pub(crate) fn scan_without_waiting(&self, state: &Arc<RangeState>, header: &Header, scan: &RangeScan) -> Option<ScanReply> {
        self.evaluate(&mut Loads::default(), || self.try_scan(state, header, scan)).ok()
    }

    /// A plain scan of one range's part.
    pub(super) fn try_scan(&self, state: &Arc<RangeState>, header: &Header, scan: &RangeScan) -> Result<ScanReply, Blocked> {
        state.lease_at(header.read_ts)?;
        let at = header.read_ts;
        // A scan with a row limit mostly stops early: it latches, reads, and closes the past of what it covered only. Without a limit the whole
        // span is closed first, which needs no latch.
        let bounded = scan.limit_rows > 0;
        let (latch, skip, missing, pieces, settled) = {
            let mut inner = state.lock();
            state.admit_span(&inner, &scan.span)?;
            let missing = match self.scan_runs(&mut inner, header, scan)? {
                Ok((kept, part)) => {
                    drop(inner);
                    return Ok(scan_reply(self.run_kept(scan, &kept, part, at)?, at, Vec::new(), Timestamp::ZERO));
                }
                Err(missing) => missing,
            };
            let latch = if bounded {
                Some(state.latch(&mut inner, self.next_id(), LatchSpec { reads: vec![scan.span.clone()], ..LatchSpec::default() })?)
            } else {
                // `scan_runs` has seen that nobody writes here.
                inner.tscache.raise_span(&scan.span, at, header.attempt);
                None
            };
            let skip = inner.cache.dead.skips(&scan.span, scan.direction, at);
            let in_columns = !bounded && scan.program.is_some() && scan.direction == Direction::Forward;
            let pieces = in_columns.then(|| inner.cache.columns.plan(&from(scan, skip.begin.as_ref()), at));
            let settled = if inner.settled.is_free(&scan.span) { None } else { Some(inner.settled.since()) };
            if !bounded {
                inner.recent.watch();
            }
            (latch, skip, missing, pieces, settled)
        };
        let reader = self.reader();
        let matters = &mut |intent: IntentHead| intent.is_early() || self.in_the_way(intent, header.attempt, at);
        let mut stretch = if latch.is_some() {
            // Nothing changes under the latch, so intents matter only where rows were read. In all that is left of a table there may be the remains of a million, and
            // each page would step over them again.
            let stretch = match self.run_plain(state, scan, &skip, None, at) {
                // The row that fails may be another one by now.
                Err(error @ KvError::Program(_)) => match mvcc::find_intent(reader, &scan.span, scan.direction, matters)? {
                    None => return Err(error.into()),
                    Some(found) if found.1.head().is_early() => Err(found),
                    Some((key, intent)) => return Err(Blocked::Intent { key, intent: Box::new(intent), push_to: Some(at) }),
                },
                other => {
                    let stretch = other?;
                    let covered = covered(&scan.span, scan.direction, stretch.resume.as_ref());
                    mvcc::find_intent(reader, &covered, scan.direction, matters)?.map_or(Ok(stretch), Err)
                }
            };
            stretch.or_else(|found| self.run_before(state, header, scan, &skip, None, found))?
        } else {
            let found = match settled {
                None => None,
                Some(since) => {
                    let looked = look_for_intents(reader, &scan.span, scan.direction, matters);
                    let (found, any) = looked.inspect_err(|_| release_claims(state, pieces.as_deref()))?;
                    if !any {
                        state.lock().settled.note(since, &scan.span);
                    }
                    found
                }
            };
            match found {
                None => self.run_plain(state, scan, &skip, pieces, at)?,
                Some(found) => self.run_before(state, header, scan, &skip, pieces, found)?,
            }
        };
        stretch.newest = stretch.newest.max(skip.newest);
        let covered = covered(&scan.span, scan.direction, stretch.resume.as_ref());
        if latch.is_some() {
            self.note_dead(state, header, scan.direction, at, &stretch)?;
            let mut inner = state.lock();
            state.admit_span(&inner, &scan.span)?;
            inner.tscache.raise_span(&covered, at, header.attempt);
        }
        drop(latch);
        // A backward scan that has stopped at its limit will want these rows again, and not those at the span's start.
        let stopped_early = scan.direction == Direction::Reverse && stretch.resume.is_some();
        if let Some(from) = if stopped_early { wants_few_rows(scan).then_some(covered.start) } else { missing } {
            self.bring_along(state, &from);
        }
        Ok(scan_reply(stretch, at, Vec::new(), Timestamp::ZERO))
    }

    /// One stretch of a plain scan: by `pieces`, if it was planned in columns.
    fn run_plain(
        &self,
        state: &RangeState,
        scan: &RangeScan,
        skip: &Skip,
        pieces: Option<Vec<Piece>>,
        at: Timestamp,
    ) -> Result<Stretch, KvError> {
        match (pieces, self.program(scan.program.as_ref())?) {
            (Some(pieces), Some(program)) => self.run_in_columns(state, scan, pieces, at, program),
            (_, program) => {
                // Only with a limit is there a latch.
                let portion = if scan.limit_rows > 0 { Portion::latched() } else { Portion::page() };
                run(&Source::Engine(self.reader()), scan, skip, at, portion, program, &mut |_, _| Verdict::Take)
            }
        }
    }

    /// The stretch of a plain scan that lies before an intent, if it is worth an answer. With an early intent, the scan reads the intents too (W5).
    fn run_before(
        &self,
        state: &RangeState,
        header: &Header,
        scan: &RangeScan,
        skip: &Skip,
        pieces: Option<Vec<Piece>>,
        (key, intent): (Key, Intent),
    ) -> Result<Stretch, Blocked> {
        if intent.head().is_early() {
            release_claims(state, pieces.as_deref());
            return self.scan_intents(header, scan, skip.begin.as_ref());
        }
        let (direction, at) = (scan.direction, header.read_ts);
        let front = RangeScan { span: before(&scan.span, direction, &key), ..scan.clone() };
        let blocked = Blocked::Intent { key, intent: Box::new(intent), push_to: Some(at) };
        if from(&front, skip.begin.as_ref()).is_empty() {
            return Err(blocked);
        }
        let pieces = pieces.map(|pieces| columns::up_to(pieces, &front.span.end));
        let mut stretch = self.run_plain(state, &front, skip, pieces, at)?;
        if stretch.resume.is_none() && stretch.visits < WORTH_A_PAGE {
            return Err(blocked);
        }
        stretch.resume = after(&scan.span, direction, &covered(&front.span, direction, stretch.resume.as_ref()));
        Ok(stretch)
    }

    /// The rows of a short scan, if all are in memory; its past is closed then (C2). With them comes the part of the span that has them, if that is not
    /// all of it. `Err`: from where on they might be.
    fn scan_runs(&self, inner: &mut Inner, header: &Header, scan: &RangeScan) -> Result<InMemory, Blocked> {
        if let Some(writers) = writers_in(&mut inner.latches, std::iter::once(&scan.span).cloned()) {
            return Err(writers);
        }
        let part =
            wants_few_rows(scan).then(|| inner.cache.runs.first_rows(&scan.span, scan.direction, scan.limit_rows as usize)).flatten();
        let span = part.as_ref().unwrap_or(&scan.span);
        Ok(match inner.cache.runs.scan(span, header.read_ts) {
            // It will not stop early, so it reads all that is closed.
            Ok(kept) if scan.limit_rows == 0 || kept.len() as u64 <= scan.limit_rows => {
                inner.tscache.raise_span(span, header.read_ts, header.attempt);
                Ok((kept, part))
            }
            Ok(_) => Err(None),
            Err(missing) => Err(missing),
        })
    }

    /// One stretch of a plain scan, from the rows of its span or of a `part` of it.
    fn run_kept(&self, scan: &RangeScan, kept: &Kept, part: Option<Span>, at: Timestamp) -> Result<Stretch, KvError> {
        let (program, part) = (self.program(scan.program.as_ref())?, part.map(|span| RangeScan { span, ..scan.clone() }));
        let read = part.as_ref().unwrap_or(scan);
        let mut stretch = run(&Source::Runs(kept), read, &Skip::default(), at, Portion::page(), program, &mut |_, _| Verdict::Take)?;
        stretch.newest = stretch.newest.max(kept.newest);
        if let Some(part) = &part {
            stretch.resume = after(&scan.span, scan.direction, &covered(&part.span, scan.direction, stretch.resume.as_ref()));
        }
        Ok(stretch)
    }

    /// A locking scan: locks every row that comes out and reads the newest state, kept still by a latch while it looks.
    pub(super) fn try_lock_scan(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        scan: &RangeScan,
        lock: Locking,
    ) -> Result<ScanReply, Blocked> {
        state.lease_at(header.read_ts)?;
        let at = if scan.snapshot { header.read_ts } else { Timestamp::MAX };
        let (_latch, skip, settled) = {
            let mut inner = state.lock();
            state.admit_span(&inner, &scan.span)?;
            let latch = state.latch(&mut inner, self.next_id(), LatchSpec { reads: vec![scan.span.clone()], ..LatchSpec::default() })?;
            if scan.limit_rows == 0 {
                inner.recent.watch();
            }
            let settled = if inner.settled.is_free(&scan.span) { None } else { Some(inner.settled.since()) };
            (latch, inner.cache.dead.skips(&scan.span, scan.direction, at), settled)
        };
        let (reader, attempt) = (self.reader(), header.attempt);
        let skips = lock.wait == LockWait::SkipLocked;
        let asked = &scan.span;
        let stops = &mut |intent: IntentHead| self.stops_scan(intent, attempt, header.read_ts);
        // What lies before the first intent need not wait, and what lies behind it would be read in vain: under the latch it stays where it is.
        // The intents of running transactions are no reason to stop, and may be a million: only those of the page are looked at.
        let may_look_ahead = scan.limit_rows == 0 && scan.direction == Direction::Forward && !skips;
        let looks_ahead =
            may_look_ahead && (settled.is_none() || mvcc::first_intent(reader, asked)?.is_none_or(|(_, intent)| stops(intent.head())));
        let ahead = match settled {
            Some(since) if looks_ahead => {
                let (found, any) = look_for_intents(reader, asked, scan.direction, stops)?;
                if !any {
                    state.lock().settled.note(since, asked);
                }
                found
            }
            _ => None,
        };
        let front = ahead.as_ref().map(|(key, _)| RangeScan { span: before(asked, scan.direction, key), ..scan.clone() });
        let scan = front.as_ref().unwrap_or(scan);
        if from(scan, skip.begin.as_ref()).is_empty()
            && let Some((key, intent)) = ahead
        {
            return Err(settle(key, intent, header.read_ts));
        }
        let program = self.program(scan.program.as_ref())?;
        let mut locked = Vec::new();
        let mut stopped: Option<Blocked> = None;
        // The next evaluation may come to other rows, and others would skip these in vain.
        let newly_locked = RefCell::new(Vec::<Key>::new());
        let _release = OnMiss(|| newly_locked.take().iter().for_each(|key| state.lock().locks.release_one(key, attempt, None)));
        let mut stretch = run(&Source::Engine(reader), scan, &skip, at, Portion::latched(), program, &mut |key, version| {
            let key = Key::copy_from_slice(key);
            // SKIP LOCKED must know at once which rows are locked. Otherwise the rows are locked together once they have been read.
            if skips {
                let taken = self.lock_unless_held(state, header, &key, lock, &newly_locked);
                match taken {
                    Ok(true) => {}
                    Ok(false) => return Verdict::Skip,
                    Err(blocked) => {
                        stopped = Some(blocked);
                        return Verdict::Stop;
                    }
                }
            }
            let mut hasher = Hasher::default();
            hasher.bytes(version.value.unwrap_or_default());
            locked.push(LockedRow { key, version: (version.ts, version.writer), digest: hasher.finish() });
            Verdict::Take
        })?;
        if let Some(blocked) = stopped {
            return Err(blocked);
        }
        let covered = covered(&scan.span, scan.direction, stretch.resume.as_ref());
        if skips && settled.is_some() {
            self.nothing_left_behind(state, header, &covered)?;
        }
        stretch.newest = stretch.newest.max(skip.newest);
        let valid_at = header.read_ts.max(stretch.newest);
        // As in `try_scan`: the latch is still held.
        let in_the_way = match (ahead, settled) {
            // It is the next row, and few are answered for.
            (Some((key, intent)), _) => Some((key, intent, false)).filter(|_| stretch.resume.is_none() && stretch.visits < WORTH_LOCKS),
            (None, Some(_)) if !looks_ahead && !skips => {
                self.first_in_the_way(header, (&covered, scan.direction), lock, &locked, valid_at)?
            }
            _ => None,
        };
        let settled = in_the_way.is_none() && (settled.is_none() || !self.has_intents(reader, &covered)?);
        if let Some((key, ..)) = in_the_way.as_ref().filter(|(_, intent, _)| intent.head().is_early()) {
            // W3: its owner may have more rows behind it.
            let front = before(&covered, scan.direction, key);
            locked.retain(|row| front.contains(&row.key));
        }
        // An intent stands before a lock that is waited for further on, and the wait for the lock keeps its place in the queue.
        let hint = self.lock_rows(state, header, scan, lock, &locked, settled)?;
        match in_the_way {
            Some((key, intent, true)) => return Err(self.meet_intent(state, header, key, intent, lock).err().unwrap_or(Blocked::Lease)),
            Some((key, intent, false)) => return Err(settle(key, intent, valid_at)),
            None => {}
        }
        stretch.resume = after(asked, scan.direction, &covered);
        self.note_dead(state, header, scan.direction, at, &stretch)?;
        state.lease_at(valid_at)?;
        state.check_hint(header, hint)?;
        let hint = {
            let mut inner = state.lock();
            state.admit_span(&inner, &scan.span)?;
            inner.tscache.raise_span(&covered, valid_at, attempt);
            if locked.is_empty() { Timestamp::ZERO } else { hint.max(least_hint(&inner, &self.clock)) }
        };
        Ok(scan_reply(stretch, valid_at, locked, hint))
    }

    /// Locks a row for SKIP LOCKED. `false`: another transaction holds it. While the evaluation can miss, `newly_locked` learns of new locks.
    fn lock_unless_held(
        &self,
        state: &RangeState,
        header: &Header,
        key: &Key,
        lock: Locking,
        newly_locked: &RefCell<Vec<Key>>,
    ) -> Result<bool, Blocked> {
        if mvcc::intent(self.reader(), key)?.is_some_and(|intent| self.blocks_lock(intent.head(), header, lock.strength)) {
            return Ok(false);
        }
        let inner = &mut *state.lock();
        let is_new = misses::mode() != Mode::Blocking && !inner.locks.is_held_by(key, header.attempt);
        let is_taken = take_statement_lock(inner, key, header, lock)?;
        newly_locked.borrow_mut().extend((is_new && is_taken).then(|| key.clone()));
        Ok(is_taken)
    }

    /// Releases the keys that a scan has waited for and whose rows are gone. The scan does not report them, and the writer of a moved row may need them again.
    pub(super) fn unlock_vacated(&self, state: &RangeState, header: &Header, awaited: &[Key], found: &[LockedRow]) {
        for key in awaited.iter().filter(|key| !found.iter().any(|row| row.key == **key)) {
            // After an error of the disk the lock stays.
            if mvcc::get(self.reader(), key, Timestamp::MAX).is_ok_and(|newest| newest.is_none_or(|newest| newest.value.is_none())) {
                state.lock().locks.release_one(key, header.attempt, None);
            }
        }
    }

    /// Locks rows that a scan has read and still holds a latch over. Where no intent is among them (`intent_free`) the locks keep what was read. Answers the least
    /// timestamp at which all of them could be written, as far as reads go.
    fn lock_rows(
        &self,
        state: &RangeState,
        header: &Header,
        scan: &RangeScan,
        lock: Locking,
        rows: &[LockedRow],
        settled: bool,
    ) -> Result<Timestamp, Blocked> {
        let (mut hint, mut stopped) = (Timestamp::ZERO, None);
        for some in rows.chunks(LOCKED_AT_ONCE) {
            {
                let inner = &mut *state.lock();
                for row in some {
                    // Read after the latch was taken, and the newest: not of a snapshot.
                    let newest = (settled && !scan.snapshot).then_some(Some(row.version));
                    if !inner.locks.take_free(&row.key, header.attempt, lock.strength, newest, !header.is_query) {
                        take_statement_lock(inner, &row.key, header, lock)?;
                        newest.into_iter().for_each(|newest| inner.locks.note(&row.key, header.attempt, newest));
                    }
                    hint = inner.tscache.floor_from(&row.key, header.attempt, hint.max(row.version.0.next()));
                }
            }
            if scan.snapshot && some.iter().any(|row| is_newer(self.reader(), &row.key, header.read_ts, &mut stopped)) {
                return stopped.map_or(Ok(hint), Err);
            }
        }
        Ok(hint)
    }

    /// Notes the runs of deleted rows that a scan has found. It still holds its read latch.
    fn note_dead(&self, state: &RangeState, header: &Header, direction: Direction, at: Timestamp, found: &Stretch) -> Result<(), Blocked> {
        for run in &found.dead {
            let span = still_dead(self.reader(), &run.span, direction, at)?;
            state.lock().cache.dead.add(DeadRun { span, ..*run }, header.read_ts);
        }
        Ok(())
    }

    fn has_intents(&self, reader: &dyn Reader, span: &Span) -> Result<bool, Blocked> {
        Ok(mvcc::first_intent(reader, span)?.is_some())
    }

    /// The foreign intent at or below `at` that a scan in `direction` meets first.
    pub(super) fn first_intent(
        &self,
        reader: &dyn Reader,
        span: &Span,
        direction: Direction,
        attempt: AttemptId,
        at: Timestamp,
    ) -> Result<Option<(Key, Intent)>, Blocked> {
        Ok(mvcc::find_intent(reader, span, direction, &mut |intent| self.in_the_way(intent, attempt, at))?)
    }

    /// SKIP LOCKED leaves out what is locked, not what was committed before the snapshot and is not resolved yet.
    fn nothing_left_behind(&self, state: &RangeState, header: &Header, span: &Span) -> Result<(), Blocked> {
        let (at, mut found) = (header.read_ts, None);
        mvcc::intents(self.reader(), span, &mut |key, intent| {
            let written = (intent.value.is_some() || intent.head().is_early()) && self.is_unsettled(intent.head(), header.attempt, at);
            if written && state.lock().locks.blocker(key, header.attempt).is_none() {
                found = Some(Blocked::Intent { key: Key::copy_from_slice(key), intent: Box::new(intent), push_to: Some(at) });
            }
            found.is_none()
        })?;
        found.map_or(Ok(()), Err)
    }
}

/// The part of `span`, in which no row was alive at `at`, before its first intent or newer version.
fn still_dead(reader: &dyn Reader, span: &Span, direction: Direction, at: Timestamp) -> Result<Span, StorageError> {
    let intent = mvcc::find_intent(reader, span, direction, &mut |_| true)?;
    let (span, mut newer) = (intent.map_or_else(|| span.clone(), |(key, _)| before(span, direction, &key)), None);
    if at < Timestamp::MAX {
        mvcc::scan(reader, &span, Timestamp::MAX, direction, &mut |key, version| {
            newer = (version.ts > at).then(|| Key::copy_from_slice(key));
            newer.is_none()
        })?;
    }
    Ok(newer.map_or_else(|| span.clone(), |key| before(&span, direction, &key)))
}

/// What a locking scan does about an intent that stops it: it pushes a running transaction above `at`, and resolves a finished one.
fn settle(key: Key, intent: Intent, at: Timestamp) -> Blocked {
    let push_to = intent.head().is_early().then_some(at);
    Blocked::Intent { key, intent: Box::new(intent), push_to }
}

/// The first intent that is `wanted`, and whether there is any intent at all.
fn look_for_intents(
    reader: &dyn Reader,
    span: &Span,
    direction: Direction,
    wanted: &mut dyn FnMut(IntentHead) -> bool,
) -> Result<(Option<(Key, Intent)>, bool), Blocked> {
    let mut any = false;
    let found = mvcc::find_intent(reader, span, direction, &mut |intent| {
        any = true;
        wanted(intent)
    })?;
    Ok((found, any))
}

/// Gives up the claims of a scan that will not run in columns.
fn release_claims(state: &RangeState, pieces: Option<&[Piece]>) {
    pieces.into_iter().flatten().filter_map(Piece::claim).for_each(|number| state.lock().cache.columns.keep_new(number, Vec::new()));
}

pub(super) fn scan_reply(stretch: Stretch, valid_at: Timestamp, locked: Vec<LockedRow>, hint: Timestamp) -> ScanReply {
    let Stretch { rows, handed, resume, digest, newest, .. } = stretch;
    ScanReply { rows, resume, digest, newest, valid_at, locked, hint, handed }
}

/// Whether a row of a snapshot has changed since, and the conflict or error that this is.
fn is_newer(reader: &dyn Reader, key: &Key, read_ts: Timestamp, stopped: &mut Option<Blocked>) -> bool {
    match mvcc::get(reader, key, Timestamp::MAX) {
        Ok(Some(v)) if v.ts > read_ts => {
            let (cause, other) = (RetryCause::WriteConflict, Some(v.writer));
            *stopped = Some(KvError::Retry { cause, key: key.clone(), columns: Vec::new(), other }.into());
        }
        Ok(_) => {}
        Err(error) => *stopped = Some(error.into()),
    }
    stopped.is_some()
}
