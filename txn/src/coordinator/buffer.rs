//! The write buffer of one transaction: what it has written so far, statement by statement, savepoint by savepoint.
//!
//! Each write has a sequence number. A key keeps its writes in order; a plain read sees the last one up to the
//! present statement's start, a locking read the last one of all. A savepoint is a sequence number, and rolling back to it
//! pops exactly the writes after it, off an undo log in the order they came:
//!
//! ```text
//!   seq      1        2        3(sp)    4        5
//!   a      put x             ·        put y             rollback to 3  ⇒  a = x, b = z, nothing else
//!   b               put z    ·                 delete
//! ```
//!
//! A transaction that fills and empties a table in a loop collects deleted keys, and each scan would pass them all. So once there are many, the buffer
//! also keeps an index of the keys that are not deleted, and scans follow that.

use std::collections::{BTreeMap, BTreeSet, btree_map};
use std::ops::Bound;

use bytes::Bytes;
use itertools::Either;
use meridian_clock::thresholds::BUFFERED_DELETES;
use meridian_storage::{Key, Span};
use smallvec::SmallVec;

use crate::api::{Expect, KvError, Savepoint};

#[derive(Clone, Debug)]
struct Entry {
    seq: u64,
    value: Option<Bytes>,
    expect: Expect,
}

/// The writes of a transaction.
#[derive(Debug, Default)]
pub(crate) struct WriteBuffer {
    keys: BTreeMap<Key, SmallVec<[Entry; 1]>>,
    undo: Vec<(u64, Key)>,
    seq: u64,
    /// Plain reads see what was written up to here.
    pub(super) statement: u64,
    savepoints: Vec<u64>,
    bytes: usize,
    /// The deletes since the last drain.
    deletes: usize,
    /// The sequence number of the last delete.
    last_delete: u64,
    /// The keys whose last write has a value. See [`WriteBuffer::prepare_scan`].
    live: Option<BTreeSet<Key>>,
}

/// The writes of one key that leave the buffer.
#[derive(Debug)]
pub(crate) struct Drained {
    pub key: Key,
    /// What the first of them expected.
    pub expect: Expect,
    /// The sequence number and the value of the last.
    pub seq: u64,
    pub value: Option<Bytes>,
    /// The others, oldest first.
    pub history: Vec<(u64, Option<Bytes>)>,
}

/// What a key costs beside its bytes, about.
const OVERHEAD_BYTES: usize = 96;

fn bounds(span: &Span) -> (Bound<&[u8]>, Bound<&[u8]>) {
    (Bound::Included(&span.start[..]), Bound::Excluded(if span.is_empty() { &span.start[..] } else { &span.end[..] }))
}

/// Records in the index of live keys, if there is one, whether `key` has a value now.
fn index(live: &mut Option<BTreeSet<Key>>, key: &Key, has_value: bool) {
    if let Some(live) = live {
        _ = if has_value { live.insert(key.clone()) } else { live.remove(key) };
    }
}

impl WriteBuffer {
    /// Reads see everything written so far.
    pub fn begin_statement(&mut self) {
        self.statement = self.seq;
    }

    /// Buffers a write. [`Expect::Absent`] over an own live row fails at once.
    pub fn write(&mut self, key: Key, value: Option<Bytes>, expect: Expect) -> Result<(), KvError> {
        let mark = self.statement.max(self.last_savepoint());
        let size = key.len() + value.as_ref().map_or(0, Bytes::len) + OVERHEAD_BYTES;
        // Without a savepoint nothing can be rolled back, so nothing is noted.
        let undone = (!self.savepoints.is_empty()).then(|| key.clone());
        let mut of_key = self.keys.entry(key);
        if let btree_map::Entry::Occupied(known) = &of_key
            && expect == Expect::Absent
            && known.get().last().is_some_and(|last| last.value.is_some())
        {
            return Err(KvError::KeyExists { key: known.key().clone() });
        }
        index(&mut self.live, of_key.key(), value.is_some());
        self.deletes += usize::from(value.is_none());
        if let btree_map::Entry::Occupied(known) = &mut of_key
            && let Some(last) = known.get_mut().last_mut().filter(|last| last.seq > mark)
        {
            // No reader and no savepoint can tell the two apart. What the first expected of the store still holds.
            let before = last.value.as_ref().map_or(0, Bytes::len);
            self.bytes = (self.bytes + value.as_ref().map_or(0, Bytes::len)).saturating_sub(before);
            self.last_delete = self.last_delete.max(if value.is_none() { last.seq } else { 0 });
            last.value = value;
            return Ok(());
        }
        self.seq += 1;
        if value.is_none() {
            self.last_delete = self.seq;
        }
        self.bytes += size;
        of_key.or_default().push(Entry { seq: self.seq, value, expect });
        self.undo.extend(undone.map(|key| (self.seq, key)));
        Ok(())
    }

    /// A sequence number for writes that bypass the buffer.
    pub(crate) fn next_seq(&mut self) -> u64 {
        self.seq += 1;
        self.seq
    }

    /// Takes out the keys that `goes` chooses, given what their first write expected. They ascend.
    pub fn drain(&mut self, goes: &dyn Fn(&Key, Expect) -> bool) -> Vec<Drained> {
        let (mut drained, mut kept) = (Vec::with_capacity(self.keys.len()), Vec::new());
        for (key, mut entries) in std::mem::take(&mut self.keys) {
            let Some(expect) = entries.first().map(|first| first.expect).filter(|expect| goes(&key, *expect)) else {
                kept.push((key, entries));
                continue;
            };
            let size = |entry: &Entry| key.len() + entry.value.as_ref().map_or(0, Bytes::len) + OVERHEAD_BYTES;
            self.bytes = self.bytes.saturating_sub(entries.iter().map(size).sum());
            let Some(Entry { seq, value, .. }) = entries.pop() else { continue };
            drained.push(Drained { key, expect, seq, value, history: entries.into_iter().map(|entry| (entry.seq, entry.value)).collect() });
        }
        self.keys = kept.into_iter().collect();
        (self.deletes, self.live) = (0, None);
        self.undo.retain(|(_, key)| self.keys.contains_key(key));
        drained
    }

    /// Whether a savepoint is open or something in `span` waits to be written at the commit: then rows there cannot be laid early.
    pub(crate) fn keeps_back(&self, span: &Span) -> bool {
        !self.savepoints.is_empty() || self.keys.range::<[u8], _>(bounds(span)).any(|(_, entries)| !entries.is_empty())
    }

    /// The own value of `key` that a read sees, if it sees one. `all`: locking reads see the present statement's writes too.
    pub fn visible(&self, key: &[u8], all: bool) -> Option<&Option<Bytes>> {
        if self.keys.is_empty() {
            return None;
        }
        self.keys.get(key).and_then(|entries| self.pick(entries, all))
    }

    fn pick<'a>(&self, entries: &'a [Entry], all: bool) -> Option<&'a Option<Bytes>> {
        entries.iter().rev().find(|e| all || e.seq <= self.statement).map(|e| &e.value)
    }

    /// The own values in `span` that a read sees, ascending.
    pub fn range<'a>(&'a self, span: &Span, all: bool) -> impl DoubleEndedIterator<Item = (&'a Key, &'a Option<Bytes>)> + use<'a> {
        self.keys.range::<[u8], _>(bounds(span)).filter_map(move |(key, entries)| self.pick(entries, all).map(|value| (key, value)))
    }

    /// Builds the index of live keys if the buffer has many deletes.
    pub fn prepare_scan(&mut self) {
        if self.live.is_none() && self.deletes >= BUFFERED_DELETES.get() {
            self.live = Some(self.finals().filter(|(_, value, _)| value.is_some()).map(|(key, ..)| key.clone()).collect());
        }
    }

    /// The index, if it has every key whose value a read sees. It lacks those that were deleted after the read's statement began.
    fn live_keys(&self, all: bool) -> Option<&BTreeSet<Key>> {
        self.live.as_ref().filter(|_| all || self.last_delete <= self.statement)
    }

    /// [`WriteBuffer::range`] without the deletes for which [`WriteBuffer::omits`] holds.
    pub fn scan<'a>(&'a self, span: &Span, all: bool) -> impl DoubleEndedIterator<Item = (&'a Key, &'a Option<Bytes>)> + use<'a> {
        match self.live_keys(all) {
            Some(live) => Either::Left(live.range::<[u8], _>(bounds(span)).filter_map(move |key| Some((key, self.visible(key, all)?)))),
            None => Either::Right(self.range(span, all)),
        }
    }

    /// Whether a read sees `key` as deleted, although [`WriteBuffer::scan`] may not yield it.
    pub fn omits(&self, key: &[u8], all: bool) -> bool {
        self.live_keys(all).is_some() && self.visible(key, all).is_some_and(Option::is_none)
    }

    /// How many of the first `most` own values in `span` are deletes.
    pub fn deletes(&self, span: &Span, most: usize) -> usize {
        self.range(span, false).take(most).filter(|(_, value)| value.is_none()).count()
    }

    /// Whether anything visible lies in `span`.
    pub fn overlaps(&self, span: &Span, all: bool) -> bool {
        !self.keys.is_empty() && !span.is_empty() && self.range(span, all).next().is_some()
    }

    /// Marks the present state.
    pub fn savepoint(&mut self) -> Savepoint {
        // A number of its own, so that two marks are never confused.
        self.seq += 1;
        self.savepoints.push(self.seq);
        Savepoint(self.seq)
    }

    /// The sequence number of the last write or savepoint. What happens now is undone by a rollback to any savepoint up to this number.
    pub fn position(&self) -> u64 {
        self.seq
    }

    /// The sequence number of the newest savepoint, or 0.
    pub(crate) fn last_savepoint(&self) -> u64 {
        self.savepoints.last().copied().unwrap_or(0)
    }

    /// Whether anything can be rolled back.
    pub(crate) fn has_savepoints(&self) -> bool {
        !self.savepoints.is_empty()
    }

    /// Forgets one mark.
    pub fn release(&mut self, savepoint: Savepoint) {
        self.savepoints.retain(|mark| *mark != savepoint.0);
    }

    /// Restores a mark; later marks are gone, this one stays.
    pub fn rollback_to(&mut self, savepoint: Savepoint) -> Result<(), KvError> {
        let Some(at) = self.savepoints.iter().rposition(|s| *s == savepoint.0) else {
            return Err(KvError::Internal("no such savepoint in this transaction".into()));
        };
        self.savepoints.truncate(at + 1);
        while self.undo.last().is_some_and(|(seq, _)| *seq > savepoint.0) {
            let Some((_, key)) = self.undo.pop() else { break };
            if let Some(entries) = self.keys.get_mut(&key) {
                if let Some(entry) = entries.pop() {
                    self.bytes = self.bytes.saturating_sub(key.len() + entry.value.map_or(0, |v| v.len()) + OVERHEAD_BYTES);
                }
                index(&mut self.live, &key, entries.last().is_some_and(|last| last.value.is_some()));
                if entries.is_empty() {
                    self.keys.remove(&key);
                }
            }
        }
        Ok(())
    }

    /// What remains to be written at the commit: key, final value, and what the first write expected.
    pub fn finals(&self) -> impl Iterator<Item = (&Key, &Option<Bytes>, Expect)> {
        self.keys.iter().filter_map(|(key, entries)| Some((key, &entries.last()?.value, entries.first()?.expect)))
    }

    /// Whether the transaction will write `key`.
    pub fn writes(&self, key: &[u8]) -> bool {
        self.keys.contains_key(key)
    }

    /// The sequence number of the last write of `key`.
    pub(crate) fn last_seq(&self, key: &[u8]) -> Option<u64> {
        Some(self.keys.get(key)?.last()?.seq)
    }

    /// Whether nothing is buffered.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Bytes held, about.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Keys written.
    pub fn len(&self) -> usize {
        self.keys.len()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[derive(Clone, Debug)]
    enum Op {
        Put(u8, u8),
        Insert(u8, u8),
        Delete(u8),
        Statement,
        Savepoint,
        Rollback(usize),
        Release(usize),
        Index,
    }

    fn op() -> impl Strategy<Value = Op> {
        prop_oneof![
            5 => (0u8..5, any::<u8>()).prop_map(|(k, v)| Op::Put(k, v)),
            2 => (0u8..5, any::<u8>()).prop_map(|(k, v)| Op::Insert(k, v)),
            3 => (0u8..5).prop_map(Op::Delete),
            2 => Just(Op::Statement),
            3 => Just(Op::Savepoint),
            3 => any::<usize>().prop_map(Op::Rollback),
            1 => any::<usize>().prop_map(Op::Release),
            1 => Just(Op::Index),
        ]
    }

    type Map = BTreeMap<u8, Option<u8>>;

    /// COPY after another statement of its block: the mark of that one must not stand in its way.
    #[test]
    fn a_released_mark_keeps_nothing_back() {
        let mut buffer = WriteBuffer::default();
        let (statement, own) = (buffer.savepoint(), buffer.savepoint());
        buffer.release(statement);
        assert!(buffer.keeps_back(&Span::all()));
        buffer.release(own);
        assert!(!buffer.keeps_back(&Span::all()));
    }

    #[test]
    fn a_scan_does_not_pass_many_deleted_keys() {
        let mut buffer = WriteBuffer::default();
        for n in 0..=BUFFERED_DELETES.get() {
            buffer.write(Key::from(n.to_be_bytes().to_vec()), (n == 0).then(Bytes::new), Expect::AsRead).unwrap();
        }
        buffer.begin_statement();
        buffer.prepare_scan();
        assert_eq!(buffer.scan(&Span::all(), false).count(), 1);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2000))]
        /// Against copies of the whole map: savepoint × statement × buffer.
        #[test]
        fn is_exact(ops in prop::collection::vec(op(), 1..60)) {
            let mut buffer = WriteBuffer::default();
            let (mut now, mut at_statement): (Map, Map) = Default::default();
            let mut marks: Vec<(Savepoint, Map)> = vec![];
            for op in ops {
                let bytes = |v: u8| Some(Bytes::from(vec![v]));
                match op {
                    Op::Put(k, v) => {
                        buffer.write(Key::from(vec![k]), bytes(v), Expect::AsRead).unwrap();
                        now.insert(k, Some(v));
                    }
                    Op::Insert(k, v) => {
                        let live = matches!(now.get(&k), Some(Some(_)));
                        prop_assert_eq!(buffer.write(Key::from(vec![k]), bytes(v), Expect::Absent).is_err(), live);
                        if !live { now.insert(k, Some(v)); }
                    }
                    Op::Delete(k) => {
                        buffer.write(Key::from(vec![k]), None, Expect::AsRead).unwrap();
                        now.insert(k, None);
                    }
                    Op::Statement => { buffer.begin_statement(); at_statement = now.clone(); }
                    Op::Savepoint => marks.push((buffer.savepoint(), now.clone())),
                    Op::Rollback(i) if !marks.is_empty() => {
                        let i = i % marks.len();
                        buffer.rollback_to(marks[i].0).unwrap();
                        now = marks[i].1.clone();
                        for (gone, _) in marks.drain(i + 1..) {
                            prop_assert!(buffer.rollback_to(gone).is_err());
                        }
                        // What a savepoint inside the present statement undoes is undone for its reads too; SQL begins a statement next.
                        buffer.begin_statement();
                        at_statement = now.clone();
                    }
                    Op::Release(i) if !marks.is_empty() => {
                        let (gone, _) = marks.remove(i % marks.len());
                        buffer.release(gone);
                        prop_assert!(buffer.rollback_to(gone).is_err());
                    }
                    Op::Index => { buffer.deletes = BUFFERED_DELETES.get(); buffer.prepare_scan(); }
                    Op::Rollback(_) | Op::Release(_) => {}
                }
                let see = |all: bool| -> Map { buffer.range(&Span::all(), all).map(|(k, v)| (k[0], v.as_ref().map(|v| v[0]))).collect() };
                prop_assert_eq!(see(true), now.clone());
                prop_assert_eq!(see(false), at_statement.clone());
                for all in [false, true] {
                    let scanned = buffer.scan(&Span::all(), all).map(|(k, v)| (k[0], v.as_ref().map(|v| v[0])));
                    let omitted = (0..5u8).filter(|k| buffer.omits(&[*k], all)).map(|k| (k, None));
                    prop_assert_eq!(scanned.chain(omitted).collect::<Map>(), see(all));
                }
                for k in 0..5u8 {
                    prop_assert_eq!(buffer.visible(&[k], false).map(|v| v.as_ref().map(|v| v[0])), at_statement.get(&k).copied());
                }
                prop_assert_eq!(buffer.is_empty(), now.is_empty());
            }
            if let Some((first, map)) = marks.first() {
                buffer.rollback_to(*first).unwrap();
                let finals: Map = buffer.finals().map(|(k, v, _)| (k[0], v.as_ref().map(|v| v[0]))).collect();
                prop_assert_eq!(finals, map.clone());
            }
        }
    }
}
