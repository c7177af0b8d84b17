//! Runs of neighbouring rows. A read that had to ask the engine brings the neighbours of its row along, which costs a twentieth of a look each; points, look-ups in an index and
//! short scans are then answered without the engine.
//!
//! ```text
//!   run     [start, end)   rows, packed   except: rows that changed since, and keys that are new
//!   load    write latches held: their keys are excepted      newest versions; an intent? the run ends before it
//!           keys latched meanwhile are excepted, too  → kept
//!   write   latch taken → the key is excepted;  with too many new ones, or when every row has changed, the run goes
//! ```
//! So the contract holds for the keys in `[start, end)` that are not excepted: each has the version that is kept of it, or is not alive. Of the dead only the time of the last death is
//! kept (C10 counts it).
//!
//! Where memory is used up a run must be paid for by hits of others, or it comes with one miss in sixteen: scattered reads of more than fits cost hardly more than without runs. One
//! that takes the place of a run that nobody has used for a while costs little: what is read changes, and the cache goes along.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::{Timestamp, heavy};
use meridian_storage::mvcc::{self, AttemptId, Direction, Version, VersionRef};
use meridian_storage::{Key, Reader, Span, StorageError};
use smallvec::SmallVec;

use super::FREED_HERE_BYTES;
use super::budget::Budget;
use crate::leaseholder::latches::Latches;

/// Rows and bytes of a run, about. Which of the rows have changed is a number.
const ROWS_MAX: usize = u64::BITS as usize;
const BYTES_MAX: usize = 16 << 10;
/// Rows looked at for it, the dead among them.
const VISITS_MAX: usize = 4 * ROWS_MAX;
/// New keys of a run; with more it goes.
const EXCEPT_MAX: usize = 16;
/// Runs of one scan; a longer one asks the engine.
const RUNS_OF_SCAN: usize = 4;
/// Loads under way in a range.
const LOADS_MAX: usize = 4;
/// Hits that pay for a run where memory is short, for one that takes the place of a stale one, and how many are remembered.
const PRICE: u32 = 8;
const PRICE_OF_STALE: u32 = 1;
/// Rounds without use after which a run is stale.
const STALE_AFTER: u32 = 2;
const CREDIT_MAX: u32 = 1 << 12;
/// Where memory is short and no hits have paid for another run, one miss in this many loads one nevertheless.
const UNPAID: u32 = 16;
/// Runs looked at for one that gives way.
const LOOKS_FOR_ROOM: usize = 8;
/// What a run takes beside its bytes.
const RUN_OVERHEAD: usize = 256;

/// Neighbouring rows, packed. A look costs what it misses in the processor's caches, so keys are told apart by a few bytes that stand side by side.
#[derive(Debug, Default)]
pub struct Rows {
    /// Key and value of each row.
    bytes: Box<[u8]>,
    /// What all keys begin with.
    prefix: SmallVec<[u8; 24]>,
    /// The eight bytes of each key that follow.
    heads: Vec<u64>,
    places: Vec<Place>,
    /// Many rows are of few transactions.
    versions: SmallVec<[(Timestamp, AttemptId); 1]>,
    /// The newest version in the stretch, of the dead too.
    newest: Timestamp,
}

#[derive(Clone, Copy, Debug)]
struct Place {
    key: u32,
    value: u32,
    end: u32,
    version: u32,
}

impl Rows {
    fn key(&self, n: usize) -> &[u8] {
        &self.bytes[self.places[n].key as usize..self.places[n].value as usize]
    }

    fn version(&self, n: usize) -> VersionRef<'_> {
        let place = self.places[n];
        let (ts, writer) = self.versions[place.version as usize];
        VersionRef { ts, writer, value: Some(&self.bytes[place.value as usize..place.end as usize]) }
    }

    /// The first row at or above `key`.
    fn position(&self, key: &[u8]) -> usize {
        let common = self.prefix.len().min(key.len());
        match key[..common].cmp(&self.prefix[..common]) {
            Ordering::Greater => return self.heads.len(),
            Ordering::Equal if common == self.prefix.len() => {}
            _ => return 0,
        }
        let head = head(&key[common..]);
        let mut at = self.heads.partition_point(|other| *other < head);
        while at < self.heads.len() && self.heads[at] == head && self.key(at) < key {
            at += 1;
        }
        at
    }

    /// The row of `key`.
    fn find(&self, key: &[u8]) -> Option<usize> {
        Some(self.position(key)).filter(|&n| n < self.places.len() && self.key(n) == key)
    }

    fn push(&mut self, bytes: &mut Vec<u8>, key: &[u8], value: &[u8], of: (Timestamp, AttemptId)) {
        let version = self.versions.iter().rposition(|v| *v == of).unwrap_or_else(|| {
            self.versions.push(of);
            self.versions.len() - 1
        });
        let start = bytes.len();
        bytes.extend_from_slice(key);
        bytes.extend_from_slice(value);
        self.places.push(Place { key: start as u32, value: (start + key.len()) as u32, end: bytes.len() as u32, version: version as u32 });
    }

    fn finish(&mut self, bytes: Vec<u8>) {
        self.bytes = bytes.into_boxed_slice();
        let Some(last) = self.places.len().checked_sub(1) else { return };
        let shared = self.key(0).iter().zip(self.key(last)).take_while(|(a, b)| a == b).count();
        self.prefix = SmallVec::from_slice(&self.key(0)[..shared]);
        self.heads = (0..self.places.len()).map(|n| head(&self.key(n)[shared..])).collect();
    }

    fn cost(&self) -> usize {
        self.bytes.len() + self.places.len() * (size_of::<Place>() + size_of::<u64>()) + RUN_OVERHEAD
    }
}

/// The first eight bytes as a number: where two differ in it, they compare as it does.
fn head(key: &[u8]) -> u64 {
    let (mut head, length) = ([0; 8], key.len().min(8));
    head[..length].copy_from_slice(&key[..length]);
    u64::from_be_bytes(head)
}

/// What was read for a run.
#[derive(Debug)]
pub(crate) struct Loaded {
    rows: Rows,
    end: Key,
}

impl Loaded {
    /// The newest version of `key`, if it was read and is alive.
    pub fn newest(&self, key: &[u8]) -> Option<Version> {
        let VersionRef { ts, writer, value } = self.rows.version(self.rows.find(key)?);
        Some(Version { ts, writer, value: value.map(Bytes::copy_from_slice) })
    }
}

/// Reads the rows of a run: the newest versions from the start of `span` on, up to the first intent. Those are looked for last, and only among the rows: what
/// is laid or resolved meanwhile is latched, and all of `span` may hold the remains of a million. An error or a cache miss ends the run early.
pub(crate) fn read(reader: &dyn Reader, span: &Span) -> Result<Loaded, StorageError> {
    let (mut rows, mut bytes, mut end, mut visits) = (Rows::default(), Vec::with_capacity(BYTES_MAX), span.end.clone(), 0);
    let scanned = mvcc::scan(reader, span, Timestamp::MAX, Direction::Forward, &mut |key, version| {
        visits += 1;
        if visits > VISITS_MAX
            || rows.places.len() >= ROWS_MAX
            || bytes.len() + key.len() + version.value.map_or(0, <[u8]>::len) > BYTES_MAX
        {
            // Up to here, the gap before it included.
            end = Key::copy_from_slice(key);
            return false;
        }
        rows.newest = rows.newest.max(version.ts);
        if let Some(value) = version.value {
            rows.push(&mut bytes, key, value, (version.ts, version.writer));
        }
        true
    });
    rows.finish(bytes);
    if let Err(error) = scanned {
        let last = rows.places.len().checked_sub(1).ok_or(error)?;
        end = Span::point(Key::copy_from_slice(rows.key(last))).end;
    }
    mvcc::intents(reader, &Span { start: span.start.clone(), end: end.clone() }, &mut |key, _| {
        end = Key::copy_from_slice(key);
        false
    })?;
    Ok(Loaded { rows, end })
}

/// Rows of one scan, out of a few runs.
#[derive(Debug)]
pub(crate) struct Kept {
    parts: SmallVec<[(Arc<Rows>, Range<usize>); 1]>,
    /// The newest version looked at, of the dead too.
    pub newest: Timestamp,
}

impl Kept {
    /// How many.
    pub fn len(&self) -> usize {
        self.parts.iter().map(|(_, part)| part.len()).sum()
    }

    /// What `mvcc::scan` of the same stretch would show of the living.
    pub fn visit(&self, direction: Direction, visit: &mut dyn FnMut(&[u8], VersionRef<'_>) -> bool) {
        let mut show = |rows: &Rows, n: usize| visit(rows.key(n), rows.version(n));
        match direction {
            Direction::Forward => self.parts.iter().all(|(rows, part)| part.clone().all(|n| show(rows, n))),
            Direction::Reverse => self.parts.iter().rev().all(|(rows, part)| part.clone().rev().all(|n| show(rows, n))),
        };
    }
}

/// A key that mostly compares by its first bytes, and is mostly all here.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Start {
    head: u128,
    key: SmallVec<[u8; 24]>,
}

impl From<&Key> for Start {
    fn from(key: &Key) -> Self {
        let (mut head, length) = ([0; 16], key.len().min(16));
        head[..length].copy_from_slice(&key[..length]);
        Start { head: u128::from_be_bytes(head), key: SmallVec::from_slice(key) }
    }
}

#[derive(Debug)]
struct Run {
    end: Start,
    rows: Arc<Rows>,
    /// A bit for each row.
    changed: u64,
    /// Keys that changed and are of no row.
    except: Vec<Key>,
    /// Since the last search for room.
    used: bool,
    /// In which round it was last used.
    round: u32,
}

impl Run {
    fn touch(&mut self, round: u32) {
        (self.used, self.round) = (true, round);
    }

    fn is_stale(&self, round: u32) -> bool {
        round.wrapping_sub(self.round) >= STALE_AFTER
    }

    /// `key` is about to change. `false`: there is nothing left to know here.
    fn except(&mut self, key: &Key) -> bool {
        if let Some(row) = self.rows.find(key) {
            self.changed |= 1 << row;
            return self.changed.count_ones() < self.rows.places.len() as u32;
        }
        if !self.except.contains(key) {
            self.except.push(key.clone());
        }
        self.except.len() <= EXCEPT_MAX
    }

    /// The row of `key`, if it has not changed.
    fn find(&self, key: &[u8]) -> Option<VersionRef<'_>> {
        let row = self.rows.find(key)?;
        (self.changed & (1 << row) == 0).then(|| self.rows.version(row))
    }

    /// Whether any of `part` has changed.
    fn has_changed(&self, part: &Range<usize>) -> bool {
        let below = |row: usize| if row >= ROWS_MAX { u64::MAX } else { (1 << row) - 1 };
        self.changed & below(part.end) & !below(part.start) != 0
    }
}

/// A run being read.
#[derive(Debug)]
struct Load {
    id: u64,
    span: Span,
    except: Vec<Key>,
}

/// The runs of one range.
#[derive(Debug)]
pub struct Runs {
    runs: BTreeMap<Start, Box<Run>>,
    loads: Vec<Load>,
    next_load: u64,
    /// Where the search for room goes on.
    hand: Option<Start>,
    credit: u32,
    unpaid: u32,
    /// Hits since it was last tended.
    hits: u64,
    /// What the age of runs is counted in: [`Runs::age`] begins the next.
    round: u32,
    bytes: usize,
    budget: Arc<Budget>,
}

impl Runs {
    /// None, yet.
    pub(crate) fn new(budget: Arc<Budget>) -> Self {
        let (runs, loads) = (BTreeMap::new(), Vec::new());
        Runs { runs, loads, next_load: 0, hand: None, credit: 0, unpaid: 0, hits: 0, round: 0, bytes: 0, budget }
    }

    fn run_of(&mut self, key: &Key) -> Option<&mut Run> {
        let key = Start::from(key);
        let (_, run) = self.runs.range_mut(..=&key).next_back()?;
        (run.end > key).then_some(run)
    }

    /// Whether a run covers `key`.
    pub(crate) fn contains(&mut self, key: &Key) -> bool {
        self.run_of(key).is_some()
    }

    fn hit(&mut self) {
        self.hits += 1;
        self.budget.count_hit(self.hits);
        self.credit = (self.credit + 1).min(CREDIT_MAX);
    }

    /// The newest version of `key`, if it is known, alive, and at or below `at`. The caller holds the mutex, and nobody a write latch there.
    pub(crate) fn get(&mut self, key: &Key, at: Timestamp) -> Option<Version> {
        let round = self.round;
        let run = self.run_of(key)?;
        let VersionRef { ts, writer, value } = run.find(key).filter(|version| version.ts <= at)?;
        let version = Version { ts, writer, value: value.map(Bytes::copy_from_slice) };
        run.touch(round);
        self.hit();
        Some(version)
    }

    /// Timestamp and writer of the same, whenever it was written.
    pub(crate) fn newest(&mut self, key: &Key) -> Option<(Timestamp, AttemptId)> {
        let VersionRef { ts, writer, .. } = self.run_of(key)?.find(key)?;
        Some((ts, writer))
    }

    /// The rows of `span`, if all are known and all that was written there lies at or below `at`. `Err`: from where on a run is missing, if one would help.
    pub(crate) fn scan(&mut self, span: &Span, at: Timestamp) -> Result<Kept, Option<Key>> {
        let mut kept = Kept { parts: SmallVec::new(), newest: Timestamp::ZERO };
        let (mut from, round) = (span.start.clone(), self.round);
        while from < span.end {
            if kept.parts.len() == RUNS_OF_SCAN {
                return Err(None);
            }
            let Some(run) = self.run_of(&from) else { return Err(Some(from)) };
            if run.rows.newest > at || run.except.iter().any(|key| span.contains(key)) {
                return Err(None);
            }
            let end = (&run.end.key[..]).min(&span.end[..]);
            let part = run.rows.position(&from)..run.rows.position(end);
            if run.has_changed(&part) {
                return Err(None);
            }
            run.touch(round);
            kept.newest = kept.newest.max(run.rows.newest);
            kept.parts.push((run.rows.clone(), part));
            from = Key::copy_from_slice(&run.end.key);
        }
        self.hit();
        Ok(kept)
    }

    /// The part of `span` that has its first `count` rows in `direction`, if one run knows of so many. [`Runs::scan`] says whether they are current.
    pub(crate) fn first_rows(&self, span: &Span, direction: Direction, count: usize) -> Option<Span> {
        let (start, end) = (Start::from(&span.start), Start::from(&span.end));
        let (_, run) = match direction {
            Direction::Forward => self.runs.range(..=&start).next_back().filter(|(_, run)| run.end > start)?,
            Direction::Reverse => self.runs.range(..&end).next_back().filter(|(_, run)| run.end >= end)?,
        };
        let rows = run.rows.position(&span.start)..run.rows.position((&run.end.key[..]).min(&span.end[..]));
        let key = |row: usize| Key::copy_from_slice(run.rows.key(row));
        (1..=rows.len()).contains(&count).then(|| match direction {
            Direction::Forward => Span { start: span.start.clone(), end: Span::point(key(rows.start + count - 1)).end },
            Direction::Reverse => Span { start: key(rows.end - count), end: span.end.clone() },
        })
    }

    /// A run from `start` on is wanted, of a range that ends at `end`: what to read for it, if it may be. [`Runs::finish`] must follow.
    pub(crate) fn begin(&mut self, start: &Key, end: &Key, latches: &Latches) -> Option<(u64, Span)> {
        if self.loads.len() >= LOADS_MAX || self.run_of(start).is_some() || !self.is_worth() {
            return None;
        }
        let next = self.runs.range((Bound::Excluded(Start::from(start)), Bound::Unbounded)).next();
        let end = next.map_or_else(|| end.clone(), |(next, _)| Key::copy_from_slice(&next.key));
        let mut load = Load { id: self.next_load, span: Span { start: start.clone(), end }, except: Vec::new() };
        let (keys, spans) = latches.writes();
        load.except.extend(keys.filter(|key| load.span.contains(key)).cloned());
        spans.for_each(|span| load.cut(span));
        if load.span.is_empty() {
            return None;
        }
        self.next_load += 1;
        let begun = (load.id, load.span.clone());
        self.loads.push(load);
        Some(begun)
    }

    /// Keeps what was read for a load, as far as it has not changed meanwhile.
    pub(crate) fn finish(&mut self, id: u64, loaded: Option<Loaded>) {
        let Some(at) = self.loads.iter().position(|load| load.id == id) else { return };
        let Load { span, except, .. } = self.loads.swap_remove(at);
        let Some(Loaded { rows, end }) = loaded else { return };
        // Somebody else may have been quicker.
        let next = self.runs.range(Start::from(&span.start)..).next().map(|(next, _)| Key::copy_from_slice(&next.key));
        let end = end.min(span.end).min(next.unwrap_or_else(|| Key::from_static(meridian_storage::key::KEY_MAX)));
        if end <= span.start || self.run_of(&span.start).is_some() {
            return;
        }
        let (rows, round) = (Arc::new(rows), self.round);
        let mut run = Run { end: Start::from(&end), rows, changed: 0, except: Vec::new(), used: true, round };
        if except.iter().filter(|key| **key < end).all(|key| run.except(key)) && self.make_room(run.rows.cost()) {
            self.runs.insert(Start::from(&span.start), Box::new(run));
        }
    }

    /// `keys` and what lies in `span` is about to change.
    pub(crate) fn forget(&mut self, keys: &[Key], span: Option<&Span>) {
        for load in &mut self.loads {
            load.except.extend(keys.iter().filter(|key| load.span.contains(key)).cloned());
            span.into_iter().for_each(|span| load.cut(span));
        }
        if self.runs.is_empty() {
            return;
        }
        for key in keys {
            if self.run_of(key).is_none_or(|run| run.except(key)) {
                continue;
            }
            if let Some((start, _)) = self.runs.range(..=Start::from(key)).next_back() {
                let start = start.clone();
                self.remove(&start);
            }
        }
        if let Some(span) = span.filter(|span| !span.is_empty()) {
            let first = self.run_of(&span.start).is_some().then(|| self.runs.range(..=Start::from(&span.start)).next_back()).flatten();
            let within = self.runs.range(Start::from(&span.start)..Start::from(&span.end));
            let overlapping: Vec<Start> = first.into_iter().chain(within).map(|(start, _)| start.clone()).collect();
            overlapping.iter().for_each(|start| self.remove(start));
        }
    }

    /// Forgets everything.
    pub(crate) fn clear(&mut self) {
        let runs = std::mem::take(&mut self.runs);
        if self.bytes > FREED_HERE_BYTES {
            heavy::free(runs);
        }
        self.loads.clear();
        self.budget.give(std::mem::take(&mut self.bytes));
    }

    /// Hits since this was last asked, and bytes taken.
    pub(crate) fn sweep(&mut self) -> (u64, usize) {
        (std::mem::take(&mut self.hits), self.bytes)
    }

    /// Begins a round.
    pub(crate) fn age(&mut self) {
        self.round = self.round.wrapping_add(1);
    }

    fn remove(&mut self, start: &Start) {
        if let Some(run) = self.runs.remove(start) {
            self.bytes -= run.rows.cost();
            self.budget.give(run.rows.cost());
        }
    }

    /// Whether another run pays, where memory is short.
    fn is_worth(&mut self) -> bool {
        let (used, max) = self.budget.usage();
        if used + BYTES_MAX + RUN_OVERHEAD <= max {
            return true;
        }
        let price = if self.gives_way().is_some_and(|run| run.is_stale(self.round)) { PRICE_OF_STALE } else { PRICE };
        if self.credit >= price {
            self.credit -= price;
            return true;
        }
        self.unpaid += 1;
        max > 0 && self.unpaid.is_multiple_of(UNPAID)
    }

    /// The run that the search for room looks at next.
    fn gives_way(&self) -> Option<&Run> {
        let behind = self.hand.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        self.runs.range((behind, Bound::Unbounded)).next().map(|(_, run)| &**run)
    }

    /// Takes `bytes` of the budget, if need be from runs that have not been used since the last search.
    fn make_room(&mut self, bytes: usize) -> bool {
        for _ in 0..LOOKS_FOR_ROOM {
            if self.budget.take(bytes) {
                self.bytes += bytes;
                return true;
            }
            let behind = self.hand.take().map_or(Bound::Unbounded, Bound::Excluded);
            // At the end the search begins again from the front.
            let Some((start, run)) = self.runs.range_mut((behind, Bound::Unbounded)).next() else { continue };
            let (start, used) = (start.clone(), std::mem::take(&mut run.used) && !run.is_stale(self.round));
            if !used {
                self.remove(&start);
            }
            self.hand = Some(start);
        }
        false
    }
}

impl Drop for Runs {
    fn drop(&mut self) {
        self.clear();
    }
}

impl Load {
    /// Nothing of `span` may be kept.
    fn cut(&mut self, span: &Span) {
        if span.end > self.span.start {
            self.span.end = self.span.end.clone().min(span.start.clone().max(self.span.start.clone()));
        }
    }
}

#[cfg(test)]
mod tests {
    use meridian_storage::{Batch, Engine, MemoryEngine};
    use proptest::prelude::*;

    use super::*;
    use crate::leaseholder::latches::{LatchId, LatchSpec};

    const KEYS: u8 = 120;

    #[derive(Clone, Debug)]
    enum Step {
        Begin(u8),
        Read(u8),
        Finish(u8),
        /// Latched, not written yet. `true`: it and the nine behind it, as a stretch.
        Latch(u8, bool),
        Write(u8, bool),
        Get(u8),
        Scan(u8, u8),
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            3 => (0..KEYS).prop_map(Step::Begin),
            3 => any::<u8>().prop_map(Step::Read),
            3 => any::<u8>().prop_map(Step::Finish),
            2 => (0..KEYS, proptest::bool::weighted(0.1)).prop_map(|(key, stretch)| Step::Latch(key, stretch)),
            2 => (any::<u8>(), any::<bool>()).prop_map(|(at, live)| Step::Write(at, live)),
            4 => (0..KEYS).prop_map(Step::Get),
            4 => (0..KEYS, 1..90_u8).prop_map(|(from, length)| Step::Scan(from, length)),
        ]
    }

    fn key(n: u8) -> Key {
        Key::copy_from_slice(&[b'k', n])
    }

    fn living(engine: &MemoryEngine, span: &Span, at: Timestamp) -> Vec<(Vec<u8>, Timestamp, Vec<u8>)> {
        let mut rows = Vec::new();
        mvcc::scan(engine, span, at, Direction::Forward, &mut |key, version| {
            rows.extend(version.value.map(|value| (key.to_vec(), version.ts, value.to_vec())));
            true
        })
        .unwrap();
        rows
    }

    #[test]
    fn the_first_rows_of_a_long_span_come_from_one_run() {
        let (mut rows, mut bytes) = (Rows::default(), Vec::new());
        (10..20).for_each(|n| rows.push(&mut bytes, &key(n), b"v", (Timestamp::ZERO, AttemptId(1))));
        rows.finish(bytes);
        let budget = Arc::new(Budget::default());
        budget.set(1 << 20);
        let mut runs = Runs::new(budget);
        let (load, _) = runs.begin(&key(10), &key(KEYS), &Latches::default()).unwrap();
        runs.finish(load, Some(Loaded { rows, end: key(20) }));
        let span = |start, end| Span { start: key(start), end: key(end) };
        assert_eq!(runs.first_rows(&span(0, 18), Direction::Reverse, 2), Some(span(16, 18)));
        assert_eq!(runs.first_rows(&span(12, 99), Direction::Forward, 2), Some(Span { start: key(12), end: Span::point(key(13)).end }));
        for (span, direction, count) in
            [(span(0, 21), Direction::Reverse, 1), (span(9, 99), Direction::Forward, 1), (span(17, 19), Direction::Reverse, 3)]
        {
            assert_eq!(runs.first_rows(&span, direction, count), None);
        }
    }

    proptest! {
        /// Loads that take their time, writers beside them: what the runs say is what the engine says, wherever no write latch is held.
        #[test]
        fn what_is_known_is_true(steps in proptest::collection::vec(step(), 1..300), roomy in any::<bool>()) {
            let budget = Arc::new(Budget::default());
            budget.set(if roomy { 1 << 20 } else { BYTES_MAX + 3 * RUN_OVERHEAD });
            let (engine, mut latches, mut runs) = (MemoryEngine::new(), Latches::default(), Runs::new(budget.clone()));
            let put = |n: u8, now: u64, live: bool| {
                let mut batch = Batch::new();
                let value = [n; 9];
                mvcc::put_version(&mut batch, &key(n), Timestamp::from_raw(now), AttemptId(now.into()), live.then_some(&value[..]));
                engine.apply(&batch).unwrap();
            };
            (0..KEYS).step_by(2).for_each(|n| put(n, 1, true));
            let mut loads: Vec<(u64, Span, Option<Loaded>)> = Vec::new();
            let mut held: Vec<(LatchId, Vec<u8>)> = Vec::new();
            for (now, step) in (2_u64..).zip(steps) {
                match step {
                    Step::Begin(n) => loads.extend(runs.begin(&key(n), &key(KEYS), &latches).map(|(id, span)| (id, span, None))),
                    Step::Read(at) if !loads.is_empty() => {
                        let at = at as usize % loads.len();
                        loads[at].2 = Some(read(&engine, &loads[at].1).unwrap());
                    }
                    Step::Finish(at) if !loads.is_empty() => {
                        let (id, _, loaded) = loads.remove(at as usize % loads.len());
                        runs.finish(id, loaded);
                    }
                    Step::Latch(n, stretch) => {
                        let keys: Vec<u8> = if stretch { (n..KEYS.min(n + 10)).collect() } else { vec![n] };
                        let span = Span { start: key(n), end: key(n + 10) };
                        let spec = LatchSpec { writes: if stretch { Vec::new() } else { vec![key(n)] }, write_span: stretch.then_some(span), ..LatchSpec::default() };
                        runs.forget(&spec.writes, spec.write_span.as_ref());
                        if latches.acquire(now, &mut { spec }).is_ok() {
                            held.push((now, keys));
                        }
                    }
                    Step::Write(at, live) if !held.is_empty() => {
                        let (id, keys) = held.remove(at as usize % held.len());
                        keys.into_iter().for_each(|n| put(n, now, live));
                        latches.release(id);
                    }
                    Step::Get(n) if latches.writer_of(&key(n)).is_none() => {
                        for at in [Timestamp::from_raw(now), Timestamp::from_raw(now / 2)] {
                            if let Some(version) = runs.get(&key(n), at) {
                                prop_assert_eq!(Some(version), mvcc::get(&engine, &key(n), at).unwrap());
                            }
                        }
                    }
                    Step::Scan(from, length) => {
                        let span = Span { start: key(from), end: key(KEYS.min(from + length)) };
                        if latches.writer_in(&span).is_some() {
                            continue;
                        }
                        for at in [Timestamp::from_raw(now), Timestamp::from_raw(now / 2)] {
                            let Ok(kept) = runs.scan(&span, at) else { continue };
                            let truth = living(&engine, &span, at);
                            for direction in [Direction::Forward, Direction::Reverse] {
                                let mut rows = Vec::new();
                                kept.visit(direction, &mut |key, version| {
                                    rows.push((key.to_vec(), version.ts, version.value.unwrap_or_default().to_vec()));
                                    true
                                });
                                if direction == Direction::Reverse { rows.reverse() }
                                prop_assert_eq!(&rows, &truth);
                            }
                            prop_assert!(kept.len() == truth.len() && kept.newest <= at);
                        }
                    }
                    _ => {}
                }
                prop_assert_eq!(runs.bytes, budget.usage().0);
                prop_assert_eq!(runs.bytes, runs.runs.values().map(|run| run.rows.cost()).sum::<usize>());
            }
        }
    }

    #[test]
    fn a_miss_brings_its_neighbours_and_scattered_ones_do_not_for_ever() {
        let (engine, budget) = (MemoryEngine::new(), Arc::new(Budget::default()));
        budget.set(8 * BYTES_MAX);
        let name = |n: u32| Key::from(format!("k{n:06}"));
        let mut batch = Batch::new();
        (0..20_000).for_each(|n| mvcc::put_version(&mut batch, &name(n), Timestamp::from_raw(5), AttemptId(7), Some(&[7; 200])));
        engine.apply(&batch).unwrap();
        let mut runs = Runs::new(budget.clone());
        let mut ask = |n: u32| {
            let hit = runs.get(&name(n), Timestamp::MAX).is_some();
            let begun = if hit { None } else { runs.begin(&name(n), &Key::from("l"), &Latches::default()) };
            if let Some((id, span)) = &begun {
                runs.finish(*id, Some(read(&engine, span).unwrap()));
            }
            assert!(budget.usage().0 <= budget.usage().1);
            (hit, begun.is_some())
        };
        assert_eq!((ask(100), ask(100), ask(130), ask(99)), ((false, true), (true, false), (true, false), (false, true)));
        let loads = (0..20_000).filter(|n| ask(n * 7919 % 20_000).1).count();
        assert!(loads < 20_000 / 8, "{loads} loads for reads that hardly ever hit");
        (0..500).for_each(|n| _ = ask(n % 300));
        let hits = (0..500).filter(|n| ask(n % 300).0).count();
        assert!(hits > 450, "{hits} hits where everything fits");
    }
}
