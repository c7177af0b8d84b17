//! The lock space in memory, but for spans that hold too much.
//!
//! Intents and records live for milliseconds and are asked for all the time: by a point read, by a write of each new key, by the resolution of each
//! intent, by a scan for all in its way. RocksDB answers from memtables that keep each of them, and its deletion, until the next flush. A search that
//! begins under a range deletion even steps through all of that range, whatever its upper bound. So what the space holds is kept in a map beside it.
//!
//! Where the map has no room (a bulk load), the span of those writes is *unknown*, and RocksDB is asked there. All other keys stay known. A range deletion
//! makes its span known again, and so does a *look*: a search of RocksDB that finds little there.
//!
//! ```text
//!   write   RocksDB, then the map, both before `apply` returns: a reader in between is answered for the moment before
//!   look    the map is locked, then RocksDB is read: what has been written there and not here comes once more after the look, and changes nothing
//! ```
//! A key is written by one task at a time: the worker of its range, or the snapshot that makes a range. That holds for range deletions too. So the map
//! sees the writes of each key in the order in which RocksDB does.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::RwLock;

use super::unknown_spans::{KeyRange, UnknownSpans};
use crate::engine::{Batch, BatchOp, Cursor, Result, Space};

/// What the map may take, [`ENTRY_BYTES`] an entry included.
const BYTES_MAX: usize = 4 << 20;
const ENTRY_BYTES: usize = 128;
/// A batch that takes more than this share of the map is a large one. Those may fill half of it: the rest is for small transactions.
const LARGE_SHARE: usize = 64;
/// Entries that a look takes up.
pub(super) const LOOK_MAX: usize = 256;
/// Entries that a cursor takes along; more are RocksDB's.
const CURSOR_MAX: usize = 256;

pub(super) type Entries = Vec<(Bytes, Bytes)>;

/// What RocksDB holds in a span, if that is little.
pub(super) type Look<'a> = &'a dyn Fn(&KeyRange) -> Option<Entries>;

/// What the lock space holds, as far as that is known.
#[derive(Debug)]
pub(super) struct LockSpace {
    state: RwLock<State>,
    /// All is known, and there is nothing. That is so most of the time, and is told without the lock.
    is_empty: AtomicBool,
}

#[derive(Debug)]
struct State {
    /// What the space holds outside of `unknown`. Entries within mean nothing.
    entries: BTreeMap<Bytes, Bytes>,
    unknown: UnknownSpans,
    bytes: usize,
    bytes_max: usize,
}

impl Default for LockSpace {
    fn default() -> Self {
        LockSpace::with_room(BYTES_MAX)
    }
}

impl LockSpace {
    fn with_room(bytes_max: usize) -> Self {
        let state = State { entries: BTreeMap::new(), unknown: UnknownSpans::all(), bytes: 0, bytes_max };
        LockSpace { state: RwLock::new(state), is_empty: AtomicBool::new(false) }
    }

    /// Takes over what has just been written to RocksDB.
    pub fn wrote(&self, batch: &Batch, look: Look<'_>) {
        if batch.ops.iter().any(is_lock) {
            self.change(|state| state.follow(batch, look));
        }
    }

    /// A write failed, and nobody knows how far it went.
    pub fn forget(&self) {
        self.change(|state| state.unknown = UnknownSpans::all());
    }

    /// Makes `span` known, if the look finds little there.
    pub(crate) fn look_at(&self, span: &KeyRange, look: Look<'_>) {
        self.change(|state| state.look_at(span, look));
    }

    /// The value of `key`; `None`: RocksDB must be asked.
    pub fn get(&self, key: &[u8], look: Look<'_>) -> Option<Option<Bytes>> {
        self.ask(key, Bound::Included(key), look, |entries| entries.get(key).cloned())
    }

    /// A cursor over `[lower, upper)`; `None`: RocksDB must be asked.
    pub fn cursor(&self, lower: &[u8], upper: &[u8], look: Look<'_>) -> Option<Copied> {
        let upper = Bound::Excluded(upper.max(lower));
        let entries: Entries = self.ask(lower, upper, look, |entries| {
            let between = entries.range::<[u8], _>((Bound::Included(lower), upper));
            between.take(CURSOR_MAX + 1).map(|(key, value)| (key.clone(), value.clone())).collect()
        })?;
        (entries.len() <= CURSOR_MAX).then(|| Copied { entries, at: usize::MAX })
    }

    /// Answers from the map, if all keys from `lower` to `upper` are known. Otherwise it may be time for a look, which helps the next question.
    fn ask<T: Default>(
        &self,
        lower: &[u8],
        upper: Bound<&[u8]>,
        look: Look<'_>,
        answer: impl FnOnce(&BTreeMap<Bytes, Bytes>) -> T,
    ) -> Option<T> {
        if self.is_empty.load(Ordering::SeqCst) {
            return Some(T::default());
        }
        let state = self.state.read();
        let Some(met) = state.unknown.meet(lower, upper) else { return Some(answer(&state.entries)) };
        let due = met.ask();
        drop(state);
        if let Some(span) = due {
            self.look_at(&span, look);
        }
        None
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.state.write();
        change(&mut state);
        self.is_empty.store(state.entries.is_empty() && state.unknown.is_empty(), Ordering::SeqCst);
    }
}

fn is_lock(op: &BatchOp) -> bool {
    matches!(
        op,
        BatchOp::Put { space: Space::Lock, .. }
            | BatchOp::Delete { space: Space::Lock, .. }
            | BatchOp::DeleteRange { space: Space::Lock, .. }
    )
}

/// What a batch writes into the lock space.
fn puts(batch: &Batch) -> impl Iterator<Item = (&Bytes, &Bytes)> {
    batch.ops.iter().filter_map(|op| match op {
        BatchOp::Put { space: Space::Lock, key, value } => Some((key, value)),
        _ => None,
    })
}

fn cost(key: &[u8], value: &[u8]) -> usize {
    key.len() + value.len() + ENTRY_BYTES
}

impl State {
    /// Does what RocksDB did.
    fn follow(&mut self, batch: &Batch, look: Look<'_>) {
        let fits = self.has_room(puts(batch).map(|(key, value)| cost(key, value)).sum());
        let mut beside_deleted = Vec::new();
        for op in &batch.ops {
            match op {
                // Copied: they are pieces of a log entry, or of a whole message.
                BatchOp::Put { space: Space::Lock, key, value } if fits => {
                    self.put(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
                }
                BatchOp::Delete { space: Space::Lock, key } => self.delete(key),
                BatchOp::DeleteRange { space: Space::Lock, start, end } if start < end => {
                    beside_deleted.extend(self.clear(&KeyRange::new(start, end)));
                }
                _ => {}
            }
        }
        if !fits && let Some(span) = KeyRange::around(puts(batch).map(|(key, _)| &key[..])) {
            self.unknown.add(span);
        }
        // A load is resolved in portions. Nothing lies between two of them, nor behind the last one.
        beside_deleted.iter().for_each(|span| self.look_at(span, look));
    }

    fn has_room(&self, bytes: usize) -> bool {
        let room = if bytes > self.bytes_max / LARGE_SHARE { self.bytes_max / 2 } else { self.bytes_max };
        self.bytes + bytes <= room
    }

    fn look_at(&mut self, span: &KeyRange, look: Look<'_>) {
        let Some(found) = look(span) else { return };
        self.clear(span);
        if self.has_room(found.iter().map(|(key, value)| cost(key, value)).sum()) {
            found.into_iter().for_each(|(key, value)| self.put(key, value));
        } else if let Some(span) = KeyRange::around(found.iter().map(|(key, _)| &key[..])) {
            self.unknown.add(span);
        }
    }

    /// Notes that nothing is in `span`. Answers what is left of unknown spans on either side of it.
    fn clear(&mut self, span: &KeyRange) -> Vec<KeyRange> {
        let within: Vec<Bytes> = self.entries.range::<[u8], _>(span.bounds()).map(|(key, _)| key.clone()).collect();
        within.iter().for_each(|key| self.delete(key));
        self.unknown.remove(span)
    }

    fn put(&mut self, key: Bytes, value: Bytes) {
        self.bytes += cost(&key, &value);
        let key_bytes = key.len();
        if let Some(old) = self.entries.insert(key, value) {
            self.bytes -= key_bytes + old.len() + ENTRY_BYTES;
        }
    }

    fn delete(&mut self, key: &[u8]) {
        if let Some(old) = self.entries.remove(key) {
            self.bytes -= cost(key, &old);
        }
    }
}

/// A cursor over entries that it has for itself, ascending.
#[derive(Debug)]
pub(super) struct Copied {
    entries: Entries,
    /// Beyond the end: it stands nowhere.
    at: usize,
}

impl Cursor for Copied {
    fn seek(&mut self, key: &[u8]) {
        self.at = self.entries.partition_point(|(k, _)| k[..] < *key);
    }
    fn seek_for_prev(&mut self, key: &[u8]) {
        self.at = self.entries.partition_point(|(k, _)| k[..] <= *key).wrapping_sub(1);
    }
    fn seek_to_first(&mut self) {
        self.at = 0;
    }
    fn seek_to_last(&mut self) {
        self.at = self.entries.len().wrapping_sub(1);
    }
    fn next(&mut self) {
        self.at = self.at.saturating_add(1);
    }
    fn prev(&mut self) {
        self.at = self.at.wrapping_sub(1);
    }
    fn valid(&self) -> bool {
        self.at < self.entries.len()
    }
    fn key(&self) -> &[u8] {
        self.entries.get(self.at).map_or(&[], |(key, _)| key)
    }
    fn value(&self) -> &[u8] {
        self.entries.get(self.at).map_or(&[], |(_, value)| value)
    }
    fn status(&self) -> Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// RocksDB's part is played by a map, in which a look finds `FEW` entries at most.
    struct Store {
        truth: BTreeMap<Bytes, Bytes>,
        space: LockSpace,
    }

    const FEW: usize = 3;

    fn key(n: u8) -> Bytes {
        Bytes::copy_from_slice(&[n])
    }

    fn puts(keys: impl IntoIterator<Item = u8>) -> Batch {
        let mut batch = Batch::new();
        keys.into_iter().for_each(|n| batch.put(Space::Lock, key(n), key(n)));
        batch
    }

    fn range_deletion(first: u8, last: u8) -> Batch {
        let mut batch = Batch::new();
        batch.delete_range(Space::Lock, key(first), vec![last, 0]);
        batch
    }

    impl Store {
        /// An empty one that has been looked at, with room for 16 entries.
        fn new() -> Self {
            let store = Store { truth: BTreeMap::new(), space: LockSpace::with_room(16 * cost(&[0], &[0])) };
            assert_eq!((store.get(0), store.get(0)), (None, Some(None)));
            store
        }

        fn look(&self, span: &KeyRange) -> Option<Entries> {
            let found: Entries = self.truth.range::<[u8], _>(span.bounds()).map(|(key, value)| (key.clone(), value.clone())).collect();
            (found.len() <= FEW).then_some(found)
        }

        fn write(&mut self, batch: &Batch) {
            for op in &batch.ops {
                match op {
                    BatchOp::Put { key, value, .. } => drop(self.truth.insert(key.clone(), value.clone())),
                    BatchOp::Delete { key, .. } => drop(self.truth.remove(key)),
                    BatchOp::DeleteRange { start, end, .. } => self.truth.retain(|key, _| key < start || key >= end),
                }
            }
            self.space.wrote(batch, &|span| self.look(span));
        }

        fn get(&self, n: u8) -> Option<Option<Bytes>> {
            self.space.get(&[n], &|span| self.look(span))
        }
    }

    #[test]
    fn a_load_hides_only_its_own_keys_and_only_until_it_is_resolved() {
        let mut store = Store::new();
        store.write(&puts([5]));
        store.write(&puts(100..140));
        assert_eq!([store.get(5), store.get(99), store.get(100), store.get(139)], [Some(Some(key(5))), Some(None), None, None]);
        store.write(&range_deletion(100, 119));
        assert_eq!([store.get(110), store.get(130)], [Some(None), None]);
        store.write(&range_deletion(120, 139));
        store.write(&range_deletion(5, 5));
        assert!(store.space.is_empty.load(Ordering::SeqCst), "what lies between two portions is known too");
    }

    #[test]
    fn what_went_key_by_key_is_known_after_some_questions() {
        let mut store = Store::new();
        store.write(&puts(100..140));
        let mut batch = Batch::new();
        (101..140).for_each(|n| batch.delete(Space::Lock, key(n)));
        store.write(&batch);
        assert_eq!((0..1000).find_map(|_| store.get(100)), Some(Some(key(100))));
    }

    #[test]
    fn a_write_beside_a_look_is_not_overlooked() {
        let mut store = Store::new();
        store.space.forget();
        // RocksDB has it, and the look sees it, before the map is told.
        store.truth.insert(key(1), key(1));
        assert_eq!((store.get(1), store.get(1)), (None, Some(Some(key(1)))));
        store.write(&puts([1]));
        let mut batch = Batch::new();
        batch.delete(Space::Lock, key(1));
        store.write(&batch);
        assert_eq!(store.get(1), Some(None));
    }

    proptest! {
        #[test]
        fn every_answer_is_that_of_the_store(batches in prop::collection::vec(prop::collection::vec((0..4u8, 0..40u8, 0..12u8), 1..4), 1..40)) {
            let mut store = Store::new();
            for (number, ops) in (0u8..).zip(batches) {
                let mut batch = Batch::new();
                for (kind, first, more) in ops {
                    match kind {
                        0 => batch.put(Space::Lock, key(first), key(number)),
                        1 => (first..=first + more).for_each(|n| batch.put(Space::Lock, key(n), key(number))),
                        2 => batch.delete(Space::Lock, key(first)),
                        _ => batch.delete_range(Space::Lock, key(first), key(first + more)),
                    }
                }
                store.write(&batch);
                for n in 0..56 {
                    if let Some(value) = store.get(n) {
                        prop_assert_eq!(value.as_ref(), store.truth.get(&key(n)));
                    }
                    if let Some(cursor) = store.space.cursor(&[n], &[n + n % 7], &|span| store.look(span)) {
                        let there = store.truth.range(key(n)..key(n + n % 7)).map(|(key, value)| (key.clone(), value.clone()));
                        prop_assert_eq!(cursor.entries, there.collect::<Entries>());
                    }
                }
                let state = store.space.state.read();
                prop_assert_eq!(state.bytes, state.entries.iter().map(|(key, value)| cost(key, value)).sum::<usize>());
                prop_assert!(state.bytes <= state.bytes_max);
            }
        }
    }
}
