//! The read set: what must still hold where the transaction commits (C3).
//!
//! Beside what was read stands what the transaction **relies on** without having read it. SQL keeps the catalog in memory, and says which of its rows a
//! statement was planned with. They are validated like reads. That also happens where the transaction writes the key itself, and at the weaker levels:
//! their writes must not end in a schema that is gone.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_clock::thresholds::{EXACT_READS, MERGED_READ_SPANS};
use meridian_storage::key::INDEX_PREFIX_BYTES;
use meridian_storage::mvcc::{AttemptId, Direction};
use meridian_storage::{Key, Span};
use rustc_hash::FxHashMap;

use super::isolation::constraint_reads::ConstraintReads;
use super::isolation::row_locks::{LockCheck, RowLock};
use crate::api::{Columns, Known, LockStrength};
use crate::digest::{self, Digest, UNTOUCHED};
use crate::request::{PointRead, Reads, SpanRead, VersionId};

/// A key as read.
#[derive(Clone, Debug)]
pub(crate) struct Point {
    /// Which version.
    pub version: Option<VersionId>,
    columns: Columns,
    digest: Digest,
    valid_at: Timestamp,
    /// Read under this lock: its newest version, which the lock kept still.
    pub lock: Option<RowLock>,
    /// A row was there.
    pub live: bool,
    /// A span read of this transaction covers it, so that it is validated there.
    in_span: bool,
}

impl Point {
    /// Whether it was read under a lock that the transaction still has.
    pub fn is_locked(&self) -> bool {
        self.lock.is_some()
    }

    /// The digest of whether a row was there.
    fn existence(&self) -> Digest {
        digest::point(self.live.then(Bytes::new).as_ref(), &Columns::Existence)
    }

    /// Whether the snapshot `at` has this version or a later one, and the read is not known to hold there.
    pub(crate) fn predates(&self, at: Timestamp) -> bool {
        self.valid_at < at && self.version.is_none_or(|(ts, _)| ts <= at)
    }

    /// What the commit sends to validate this read, and the lock if `checks_lock` (R1).
    pub fn validations(&self, key: &Key, checks_lock: bool) -> impl Iterator<Item = PointRead> + use<> {
        let read = |columns| {
            let digest = if columns == Columns::Referenced { self.existence() } else { self.digest };
            PointRead { key: key.clone(), version: self.version, columns, digest, valid_at: self.valid_at }
        };
        let by_value = (!self.in_span).then(|| self.columns.clone());
        let (row, lock) = match self.lock.filter(|_| checks_lock).map(|lock| (lock.check, lock.granted)) {
            None | Some((LockCheck::None, _)) => (by_value, None),
            Some((LockCheck::Reference, _)) => (by_value.filter(|columns| *columns != Columns::Existence), Some(Columns::Referenced)),
            Some((_, granted)) => (by_value, Some(Columns::LockedSince(granted))),
        };
        row.map(read).into_iter().chain(lock.map(read))
    }

    /// It was read where it may have been old (`optimistic_read`), and its leaseholder has not confirmed it.
    pub(crate) fn is_guess(&self) -> bool {
        !self.is_locked() && self.valid_at == Timestamp::ZERO
    }

    /// A guess, or a read whose lock was released: no snapshot is known at which it held, so only its value can be validated.
    fn has_no_snapshot(&self) -> bool {
        !self.is_locked() && !self.in_span && self.valid_at <= Timestamp::ZERO.next()
    }
}

/// A key that the transaction knows without having read it.
#[derive(Clone, Copy, Debug)]
struct Relied {
    there: bool,
    digest: Digest,
    valid_at: Timestamp,
    /// It is the row of the gateway's lease (G3), of which `whole` says nothing.
    lease: bool,
}

/// Lists of [`Known`] that are remembered whole, so that a statement that runs again costs nothing.
const LISTS_REMEMBERED: usize = 8;

/// All reads of one attempt.
#[derive(Debug, Default)]
pub(crate) struct ReadSet {
    points: BTreeMap<Key, Point>,
    /// Points that no lock keeps.
    unlocked: usize,
    /// How many of those could not be merged into spans the last time.
    unmerged: usize,
    relied: FxHashMap<Key, Relied>,
    lists: Vec<Arc<[Known]>>,
    /// Has its value for as long as all that is relied on has.
    whole: Option<Known>,
    spans: Vec<SpanRead>,
    /// Those that must hold at every level of isolation, and for longer than their statement.
    pub insisted: ConstraintReads,
}

impl ReadSet {
    /// Points and spans.
    pub fn len(&self) -> usize {
        self.points.len() + self.spans.len() + self.relied.len()
    }

    /// Records what is known to have been so at `at`. What was said of a key first stands: statements have acted on it.
    pub fn rely_on(&mut self, known: &Arc<[Known]>, whole: Option<&Known>, at: Timestamp) {
        if self.lists.iter().any(|list| Arc::ptr_eq(list, known)) {
            return;
        }
        if self.relied.is_empty() {
            self.whole = whole.cloned();
        } else if self.whole.as_ref() != whole {
            // What was true of one would say nothing of the other.
            self.whole = None;
        }
        for known in known.iter() {
            let digest = known.value.map_or_else(|| digest::point(None, &Columns::All), |value| value.0);
            let relied = Relied { there: known.value.is_some(), digest, valid_at: at, lease: false };
            self.relied.entry(known.key.clone()).or_insert(relied);
        }
        if self.lists.len() == LISTS_REMEMBERED {
            self.lists.clear();
        }
        self.lists.push(known.clone());
    }

    /// Records the row of the gateway's lease. `with_catalog`: it is known to be so as far as the other relied keys are.
    pub(crate) fn rely_on_lease(&mut self, row: &Known, with_catalog: bool) {
        let digest = row.value.map_or_else(|| digest::point(None, &Columns::All), |value| value.0);
        let known = if with_catalog { self.relied.values().map(|r| r.valid_at).min() } else { None };
        let valid_at = known.unwrap_or(Timestamp::ZERO);
        self.relied.insert(row.key.clone(), Relied { there: row.value.is_some(), digest, valid_at, lease: true });
    }

    /// The row of the gateway's lease holds at `at`.
    pub(crate) fn renew_lease(&mut self, at: Timestamp) {
        self.relied.values_mut().filter(|r| r.lease).for_each(|r| r.valid_at = r.valid_at.max(at));
    }

    pub(crate) fn relies_on_any(&self) -> bool {
        !self.relied.is_empty()
    }

    /// The key that says whether all that is relied on still holds, if that is not known up to `at`.
    pub(crate) fn relied_due(&self, at: Timestamp) -> Option<&Known> {
        self.whole.as_ref().filter(|_| self.relied.values().any(|r| !r.lease && r.valid_at < at))
    }

    /// All that is relied on holds at `at`.
    pub(crate) fn renew_relied(&mut self, at: Timestamp) {
        self.relied.values_mut().filter(|r| !r.lease).for_each(|r| r.valid_at = r.valid_at.max(at));
    }

    /// What was read of `key` so far.
    pub fn point(&self, key: &[u8]) -> Option<&Point> {
        self.points.get(key)
    }

    /// Takes out what was read of `key`: an intent keeps the row as it was from now on.
    pub(crate) fn take_point(&mut self, key: &[u8]) -> Option<Point> {
        let point = self.points.remove(key)?;
        self.unlocked -= usize::from(!point.is_locked());
        Some(point)
    }

    /// How many keys are locked.
    pub fn locks(&self) -> usize {
        self.points.len() - self.unlocked
    }

    /// The locked keys that have rows, ascending.
    pub fn locked_rows(&self) -> impl Iterator<Item = (&Key, VersionId, RowLock)> {
        self.points.iter().filter(|(_, point)| point.live).filter_map(|(key, point)| Some((key, point.version?, point.lock?)))
    }

    /// Whether the transaction has worked with another version of `key` that nobody has confirmed.
    pub(crate) fn guessed_otherwise(&self, key: &[u8], version: Option<VersionId>) -> bool {
        self.point(key).is_some_and(|point| point.is_guess() && point.version != version)
    }

    /// Records a plain point read at `valid_at`.
    pub fn plain(&mut self, key: &Key, columns: &Columns, version: Option<VersionId>, value: Option<&Bytes>, valid_at: Timestamp) {
        if let Some(point) = self.points.get_mut(key)
            && !point.in_span
        {
            // Read before: at this snapshot it is as it was then, in the columns that counted (or the snapshot could not have moved).
            let columns = union(&point.columns, columns);
            if columns != point.columns || (version != point.version && !point.is_locked()) {
                point.digest = digest::point(value, &columns);
                point.columns = columns;
            }
            if !point.is_locked() {
                point.version = version;
                point.valid_at = point.valid_at.max(valid_at);
            }
            return;
        }
        self.make_room();
        let (lock, version) = self.points.get(key).map_or((None, version), |p| (p.lock, p.version));
        let point = Point {
            version,
            digest: digest::point(value, columns),
            columns: columns.clone(),
            valid_at: if lock.is_some() { Timestamp::ZERO } else { valid_at },
            lock,
            live: value.is_some(),
            in_span: false,
        };
        self.put(key.clone(), point);
    }

    /// Puts what is known of a key in the place of what was.
    fn put(&mut self, key: Key, point: Point) {
        self.unlocked += usize::from(!point.is_locked());
        let before = self.points.insert(key, point);
        self.unlocked -= usize::from(before.is_some_and(|before| !before.is_locked()));
    }

    /// Records a locking point read. `Err`: what was read of the key before does not hold any more.
    pub fn locked(
        &mut self,
        key: &Key,
        columns: &Columns,
        version: Option<VersionId>,
        value: Option<&Bytes>,
        mut lock: RowLock,
    ) -> Result<(), ()> {
        let mut columns = columns.clone();
        if let Some(old) = self.points.get(key) {
            if old.version != version && !old.in_span && digest::point(value, &old.columns) != old.digest {
                return Err(());
            }
            columns = union(&old.columns, &columns);
            lock = lock.after(old.lock);
        }
        let point = Point {
            version,
            digest: digest::point(value, &columns),
            columns,
            valid_at: Timestamp::ZERO,
            lock: Some(lock),
            live: value.is_some(),
            in_span: false,
        };
        self.put(key.clone(), point);
        Ok(())
    }

    /// Records a row that a locking scan locked, which depends on these columns of it (all, or its existence). `digest`: of the whole row.
    /// `in_span`: the scan itself is recorded and covers it.
    pub(crate) fn locked_row(
        &mut self,
        key: Key,
        version: VersionId,
        digest: Digest,
        columns: &Columns,
        in_span: bool,
        mut lock: RowLock,
    ) -> Result<(), ()> {
        let mut columns = columns.clone();
        if let Some(old) = self.points.get_mut(&key) {
            lock = lock.after(old.lock);
            if old.version == Some(version) {
                self.unlocked -= usize::from(!old.is_locked());
                (old.lock, old.valid_at) = (Some(lock), Timestamp::ZERO);
                return Ok(());
            }
            // The whole-row digest does not compare with one over columns; by version it has changed. Of a row that is there that is all one can ask.
            let was_there = old.columns == Columns::Existence && old.live;
            if !old.in_span && !was_there {
                return Err(());
            }
            columns = union(&Columns::Existence, &columns);
        }
        let digest = if columns == Columns::Existence { digest::point(Some(&Bytes::new()), &columns) } else { digest };
        let point = Point { version: Some(version), columns, digest, valid_at: Timestamp::ZERO, lock: Some(lock), live: true, in_span };
        self.put(key, point);
        Ok(())
    }

    /// The spans that were read.
    pub(crate) fn span_reads(&self) -> &[SpanRead] {
        &self.spans
    }

    /// Records a span read.
    pub fn span(&mut self, read: SpanRead) {
        if read.span.is_empty() {
            return;
        }
        self.make_room();
        // Pages of one scan at one snapshot join up without a program only by their digests, so they stay apart; the same page twice does not.
        if self.spans.last().is_some_and(|last| {
            last.span == read.span && last.digest == read.digest && last.program == read.program && last.columns == read.columns
        }) {
            return;
        }
        self.spans.push(read);
    }

    /// A locked key was also read at `at`. If it has had no row since then, it needs no validation up to there; returns whether that is so.
    pub(crate) fn absent_up_to(&mut self, key: &[u8], at: Timestamp) -> bool {
        let point =
            self.points.get_mut(key).filter(|point| point.is_locked() && !point.live && point.version.is_none_or(|(ts, _)| ts <= at));
        point.map(|point| point.valid_at = at).is_some()
    }

    /// Makes the commit check the lock on `key` in every case.
    pub fn require_unbroken(&mut self, key: &[u8]) {
        if let Some(lock) = self.points.get_mut(key).and_then(|point| point.lock.as_mut()) {
            lock.check = LockCheck::Always;
        }
    }

    /// Records that the lock on `key` is `lock` again, or gone. `strict`: the read still counts, as a plain one.
    pub(crate) fn restore_lock(&mut self, key: &Key, lock: Option<RowLock>, strict: bool) {
        let Some(mut point) = self.points.remove(key) else { return };
        self.unlocked -= usize::from(!point.is_locked());
        match lock {
            None if !strict => return,
            // Valid at no snapshot yet, but not a guess.
            None => point.valid_at = point.valid_at.max(Timestamp::ZERO.next()),
            Some(lock) if !strict && lock.strength == LockStrength::KeyShare => {
                point.digest = point.existence();
                point.columns = Columns::Existence;
            }
            Some(_) => {}
        }
        point.lock = lock;
        self.put(key.clone(), point);
    }

    /// The locked keys of `span`, which is not empty.
    pub fn locked_keys(&self, span: &Span) -> impl Iterator<Item = &Key> + use<'_> {
        self.points.range::<Key, _>(&span.start..&span.end).filter(|(_, point)| point.is_locked()).map(|(key, _)| key)
    }

    /// The locks in `span`, ascending by key.
    pub fn locks_within(&self, span: &Span) -> Vec<(Key, LockStrength)> {
        let points = self.points.range::<Key, _>(&span.start..&span.end);
        points.filter_map(|(key, point)| Some((key.clone(), point.lock?.strength))).collect()
    }

    /// Merges the reads if they are many.
    pub fn make_room(&mut self) {
        if self.unlocked + self.spans.len() >= EXACT_READS.get() + self.unmerged {
            self.coarsen();
        }
    }

    /// Makes few reads of many: neighbours become one stretch, and what was read there holds if nobody has written there since. That asks for more than need be, so
    /// that somebody may find a conflict where there is none, and never the other way round.
    fn coarsen(&mut self) {
        let unkept = self.points.iter().filter(|(_, p)| !p.is_locked() && !p.in_span && !p.has_no_snapshot());
        let mut all: Vec<(Span, Timestamp)> = unkept.map(|(key, p)| (Span::point(key.clone()), p.valid_at)).collect();
        all.extend(self.spans.drain(..).map(|read| (read.span, read.valid_at)));
        all.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        let together = all.len() / MERGED_READ_SPANS.get() + 1;
        let of_one_index = |a: &Key, b: &Key| a.iter().zip(b).take(INDEX_PREFIX_BYTES).all(|(a, b)| a == b);
        let mut members = 0;
        for (span, valid_at) in all {
            // With reads from thousands of indexes, spans of different indexes are drawn together, too.
            let everywhere = self.spans.len() > 2 * MERGED_READ_SPANS.get();
            if members < together
                && let Some(last) = self.spans.last_mut()
                && (everywhere || of_one_index(&last.span.start, &span.start) || span.start < last.span.end)
            {
                members += 1;
                last.span.end = span.end.max(std::mem::take(&mut last.span.end));
                last.valid_at = last.valid_at.min(valid_at);
                continue;
            }
            members = 1;
            let (direction, columns) = (Direction::Forward, Columns::Existence);
            self.spans.push(SpanRead { span, direction, columns, program: None, digest: UNTOUCHED, valid_at });
        }
        self.points.retain(|_, p| p.is_locked() || p.has_no_snapshot());
        self.unlocked = self.points.values().filter(|p| !p.is_locked()).count();
        self.unmerged = self.unlocked;
    }

    /// The reads to validate at `at`. `written`: keys whose landing checks them itself (C4). `locked`: whether locked reads count (at commit they
    /// do, C3; while the transaction runs their lock keeps them). `checks_locks`: the locks are checked as well (R1).
    pub(crate) fn to_validate(&self, at: Timestamp, written: &dyn Fn(&[u8]) -> bool, locked: bool, checks_locks: bool) -> Reads {
        let locked = locked && !Control::LockValidation.is_off();
        let relied = self.relied.iter().filter(|(_, r)| r.valid_at < at).map(|(key, r)| PointRead {
            key: key.clone(),
            // Which version it was nobody has seen: no version has this name, so that a row is compared by value.
            version: r.there.then_some((Timestamp::ZERO, AttemptId(u128::MAX))),
            columns: Columns::All,
            digest: r.digest,
            valid_at: r.valid_at,
        });
        let points = self
            .points
            .iter()
            .filter(|(key, p)| (!p.in_span || checks_locks) && p.valid_at < at && (locked || !p.is_locked()) && !written(key))
            .flat_map(|(key, p)| p.validations(key, checks_locks))
            .chain(relied)
            .chain(self.insisted.points().filter(|p| p.valid_at < at).cloned())
            .collect();
        Reads { points, spans: self.spans.iter().chain(self.insisted.spans()).filter(|s| s.valid_at < at).cloned().collect() }
    }

    /// `reads` were found valid at `at`.
    pub fn validated(&mut self, reads: &Reads, at: Timestamp) {
        for read in &reads.points {
            if let Some(point) = self.points.get_mut(&read.key) {
                point.valid_at = point.valid_at.max(at);
            }
            if let Some(relied) = self.relied.get_mut(&read.key) {
                relied.valid_at = relied.valid_at.max(at);
            }
        }
        self.insisted.points_validated(&reads.points, at);
        // Some of the own ones, in their order.
        let mut valid = reads.spans.iter().peekable();
        for own in self.spans.iter_mut().chain(self.insisted.spans_mut()) {
            if valid.next_if(|read| read.span == own.span && read.digest == own.digest).is_some() {
                own.valid_at = own.valid_at.max(at);
            }
        }
    }

    /// Whether something was read outside `span`; what the transaction only relies on does not count.
    pub(crate) fn any_outside(&self, span: &Span) -> bool {
        let spans = || self.spans.iter().chain(self.insisted.spans());
        let mut keys = self.points.keys().chain(self.insisted.points().map(|read| &read.key));
        keys.any(|key| !span.contains(key)) || spans().any(|read| !span.covers(&read.span))
    }

    /// Whether anything was read that no lock keeps as it is.
    pub(crate) fn any_plain(&self) -> bool {
        !self.spans.is_empty() || !self.insisted.is_empty() || self.unlocked > 0
    }

    /// Nothing will be written, so nothing lands where it should not.
    pub(crate) fn forget_relied(&mut self) {
        self.relied.clear();
        self.lists.clear();
    }

    /// Only locked reads and guesses stay (READ COMMITTED between statements), and what written rows rely on.
    pub(crate) fn forget_plain(&mut self) {
        if self.unlocked > 0 {
            self.points.retain(|_, p| p.is_locked() || p.is_guess());
            self.unlocked = self.points.values().filter(|p| !p.is_locked()).count();
        }
        self.spans.clear();
    }

    /// The newest version read under a lock.
    pub(crate) fn newest_locked(&self) -> Timestamp {
        self.points.values().filter(|p| p.is_locked()).filter_map(|p| p.version).map(|(ts, _)| ts).max().unwrap_or(Timestamp::ZERO)
    }

    /// Whether any lock was taken with a read.
    pub(crate) fn any_locked(&self) -> bool {
        self.points.len() > self.unlocked
    }
}

fn union(a: &Columns, b: &Columns) -> Columns {
    match (a, b) {
        (Columns::All, _) | (_, Columns::All) => Columns::All,
        (Columns::Existence, other) | (other, Columns::Existence) => other.clone(),
        (Columns::Referenced | Columns::LockedSince(_), _) | (_, Columns::Referenced | Columns::LockedSince(_)) => Columns::All,
        (Columns::Some(x), Columns::Some(y)) => {
            let mut all = x.clone();
            all.extend(y.iter().copied());
            all.sort_unstable();
            all.dedup();
            Columns::Some(all)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(index: u8, n: usize) -> Key {
        Key::from([&[0x10, 0, 0, 0, 1, 0, 0, 0, index][..], &n.to_be_bytes()].concat())
    }

    const ALL: Columns = Columns::All;
    const LOCK: RowLock =
        RowLock { strength: LockStrength::Update, granted: Timestamp::ZERO, check: LockCheck::None, statement: 0, earlier: None };

    fn version(ts: u64) -> VersionId {
        (Timestamp::from_raw(ts), AttemptId(1))
    }

    fn read(reads: &mut ReadSet, key: &Key, at: u64) {
        reads.plain(key, &ALL, Some(version(1)), Some(&Bytes::from_static(b"v")), Timestamp::from_raw(at));
    }

    #[test]
    fn what_is_locked_takes_no_room() {
        let mut reads = ReadSet::default();
        for n in 0..EXACT_READS.get() + 10 {
            reads.locked_row(key(1, n), version(1), 0, &ALL, true, LOCK).unwrap();
        }
        let other = key(2, 0);
        read(&mut reads, &other, 2);
        assert!(reads.any_plain() && reads.any_locked() && reads.spans.is_empty());
        // A lock on what was read before: it is plain no more.
        reads.locked(&other, &ALL, Some(version(1)), Some(&Bytes::from_static(b"v")), LOCK).unwrap();
        assert!(!reads.any_plain());
        reads.forget_plain();
        assert_eq!(reads.len(), EXACT_READS.get() + 11);
    }

    #[test]
    fn a_released_lock_does_not_make_merged_reads_older() {
        let mut reads = ReadSet::default();
        let released = key(1, 7);
        reads.locked(&released, &ALL, None, None, LOCK).unwrap();
        reads.restore_lock(&released, None, true);
        for n in 0..EXACT_READS.get() + 5 {
            read(&mut reads, &key(1, 10 * n), 4);
        }
        let due = reads.to_validate(Timestamp::from_raw(9), &|_| false, true, false);
        assert!(!due.spans.is_empty() && due.spans.iter().all(|read| read.valid_at == Timestamp::from_raw(4)));
        assert!(due.points.iter().any(|read| read.key == released));
    }

    #[test]
    fn too_many_reads_become_stretches_that_cover_them() {
        let mut reads = ReadSet::default();
        let locked = key(1, 7);
        reads.locked(&locked, &ALL, None, None, LOCK).unwrap();
        for n in 0..EXACT_READS.get() + 5 {
            read(&mut reads, &key(1 + (n % 2) as u8, 10 * n), if n == 500 { 3 } else { 4 });
        }
        assert!(
            reads.spans.len() <= MERGED_READ_SPANS.get() + 2 && reads.unlocked == 5,
            "{} stretches, {} points",
            reads.spans.len(),
            reads.unlocked
        );
        for n in (0..EXACT_READS.get()).step_by(100) {
            let key = key(1 + (n % 2) as u8, 10 * n);
            let of = reads.spans.iter().filter(|read| read.span.contains(&key)).collect::<Vec<_>>();
            assert!(
                of.len() == 1 && of[0].valid_at <= Timestamp::from_raw(if n == 500 { 3 } else { 4 }),
                "read {n} is in {} stretches",
                of.len()
            );
        }
        let between = reads.spans.windows(2).all(|pair| pair[0].span.end <= pair[1].span.start);
        assert!(
            between && !reads.spans.iter().any(|read| read.span.contains(&key(1, 10 * EXACT_READS.get()))),
            "nothing between two indexes"
        );
        assert!(reads.point(&locked).is_some_and(|point| point.is_locked()));
        let due = reads.to_validate(Timestamp::from_raw(9), &|_| false, true, false);
        assert_eq!((due.points.len(), due.spans.len()), (6, reads.spans.len()));
    }
}
