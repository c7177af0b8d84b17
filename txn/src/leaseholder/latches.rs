//! Latches: short mutual exclusion between requests of one range, from before evaluation until their command is applied.
//!
//! A set of latches is taken all at once or not at all, so latches alone never deadlock. Writers latch single keys. Readers latch spans, and only when a
//! span must not change for longer than one look; for plain reads the timestamp cache is enough (C2).
//!
//! A request that finds a conflict waits for the very set that it met, and tries again. Waiters are woken in the order of their arrival. One that needs whole spans
//! may have later writers wait for it (`span_claims`).

use std::collections::BTreeMap;
use std::ops::Bound;

use meridian_storage::{Key, Span};
use tokio::sync::oneshot;

/// Identifies a set of latches, unique on the node.
pub(crate) type LatchId = u64;

/// What a request latches.
#[derive(Debug, Default)]
pub(crate) struct LatchSpec {
    /// Keys about to change.
    pub writes: Vec<Key>,
    /// The keys are many, and ascend: the set keeps them to itself, and not among those of all other sets.
    pub together: bool,
    /// A span in which many keys are about to change: the portions of a bulk load.
    pub write_span: Option<Span>,
    /// The keys of `write_span` that change, if they are known. What is kept in memory of the others stays true.
    pub changes: Vec<Key>,
    /// Spans that must not change.
    pub reads: Vec<Span>,
}

#[derive(Debug)]
struct Held {
    spec: LatchSpec,
    waiters: Vec<oneshot::Sender<()>>,
}

/// The latches held in one range.
#[derive(Debug, Default)]
pub(crate) struct Latches {
    writes: BTreeMap<Key, LatchId>,
    /// Sets with many keys to write, which ascend.
    large: Vec<LatchId>,
    sets: BTreeMap<LatchId, Held>,
    /// Sets with spans to read; few at any time.
    readers: Vec<LatchId>,
    /// Sets with a span to write; fewer.
    span_writers: Vec<(Span, LatchId)>,
}

impl Latches {
    /// Whether nobody holds any.
    pub fn is_empty(&self) -> bool {
        self.sets.is_empty()
    }

    /// The set that keeps `key` from being read, if any.
    pub(crate) fn writer_of(&self, key: &[u8]) -> Option<LatchId> {
        let single = self.writes.get(key).copied();
        let of_span = || self.span_writers.iter().find(|(span, _)| span.contains(key)).map(|(_, id)| *id);
        single.or_else(of_span).or_else(|| self.large().find(|(_, keys)| is_among(keys, key)).map(|(id, _)| id))
    }

    /// The sets with many keys to write.
    fn large(&self) -> impl Iterator<Item = (LatchId, &[Key])> {
        self.large.iter().filter_map(|id| Some((*id, &self.sets.get(id)?.spec.writes[..])))
    }

    /// The keys and the stretches that are latched for writing.
    pub fn writes(&self) -> (impl Iterator<Item = &Key>, impl Iterator<Item = &Span>) {
        let keys = self.writes.keys().chain(self.large().flat_map(|(_, keys)| keys));
        (keys, self.span_writers.iter().map(|(span, _)| span))
    }

    /// A set that keeps `span` from being read, if any.
    pub(crate) fn writer_in(&self, span: &Span) -> Option<LatchId> {
        if span.is_empty() {
            return None;
        }
        if let Some((_, id)) = self.span_writers.iter().find(|(writes, _)| writes.overlaps(span)) {
            return Some(*id);
        }
        let single = self.writes.range::<[u8], _>((Bound::Included(&span.start[..]), Bound::Excluded(&span.end[..]))).next();
        single.map(|(_, id)| *id).or_else(|| self.large().find(|(_, keys)| any_in(keys, span)).map(|(id, _)| id))
    }

    fn conflict(&self, spec: &LatchSpec) -> Option<LatchId> {
        if spec.together {
            if let Some(id) = self.conflict_of_many(&spec.writes) {
                return Some(id);
            }
        } else {
            for key in &spec.writes {
                if let Some(id) = self.writer_of(key) {
                    return Some(id);
                }
                for id in &self.readers {
                    if self.sets.get(id).is_some_and(|held| held.spec.reads.iter().any(|s| s.contains(key))) {
                        return Some(*id);
                    }
                }
            }
        }
        if let Some(span) = &spec.write_span
            && let Some((id, _)) = self.readers().find(|(_, reads)| reads.iter().any(|s| s.overlaps(span)))
        {
            return Some(id);
        }
        spec.write_span.iter().chain(&spec.reads).find_map(|span| self.writer_in(span))
    }

    /// The sets with spans to read.
    fn readers(&self) -> impl Iterator<Item = (LatchId, &[Span])> {
        self.readers.iter().filter_map(|id| Some((*id, &self.sets.get(id)?.spec.reads[..])))
    }

    /// A set that is in the way of writing `keys`, which ascend.
    fn conflict_of_many(&self, keys: &[Key]) -> Option<LatchId> {
        let (first, last) = (keys.first()?, keys.last()?);
        let mut near = self.writes.range::<Key, _>(first..=last);
        if let Some((_, id)) = near.find(|(key, _)| is_among(keys, key)) {
            return Some(*id);
        }
        let meet = |other: &[Key]| {
            let (few, many) = if other.len() < keys.len() { (other, keys) } else { (keys, other) };
            let apart = other.last().is_none_or(|end| end < first) || other.first().is_none_or(|start| start > last);
            !apart && few.iter().any(|key| is_among(many, key))
        };
        let large = || self.large().find(|(_, other)| meet(other)).map(|(id, _)| id);
        let of_span = || self.span_writers.iter().find(|(span, _)| any_in(keys, span)).map(|(_, id)| *id);
        let reader = || self.readers().find(|(_, reads)| reads.iter().any(|span| any_in(keys, span))).map(|(id, _)| id);
        large().or_else(of_span).or_else(reader)
    }

    /// Takes all of `spec` as set `id`, or leaves it as it is and answers whom to wait for.
    pub fn acquire(&mut self, id: LatchId, spec: &mut LatchSpec) -> Result<(), LatchId> {
        debug_assert!(!spec.together || spec.writes.is_sorted());
        if let Some(other) = self.conflict(spec) {
            return Err(other);
        }
        self.insert(id, std::mem::take(spec));
        Ok(())
    }

    /// Latches `reads` against writers that come later, whoever writes there now.
    pub fn claim(&mut self, id: LatchId, reads: Vec<Span>) {
        self.insert(id, LatchSpec { reads, ..LatchSpec::default() });
    }

    fn insert(&mut self, id: LatchId, spec: LatchSpec) {
        if spec.together {
            self.large.push(id);
        } else {
            self.writes.extend(spec.writes.iter().map(|key| (key.clone(), id)));
        }
        if !spec.reads.is_empty() {
            self.readers.push(id);
        }
        self.span_writers.extend(spec.write_span.iter().map(|span| (span.clone(), id)));
        self.sets.insert(id, Held { spec, waiters: Vec::new() });
    }

    /// Resolves once set `id` is released (or was).
    pub fn wait(&mut self, id: LatchId) -> oneshot::Receiver<()> {
        let (wake, woken) = oneshot::channel();
        if let Some(held) = self.sets.get_mut(&id) {
            held.waiters.push(wake);
        }
        woken
    }

    /// Whether set `id` is held.
    pub fn is_held(&self, id: LatchId) -> bool {
        self.sets.contains_key(&id)
    }

    /// Frees set `id` and wakes the requests that wait for it.
    pub fn release(&mut self, id: LatchId) {
        let Some(held) = self.sets.remove(&id) else { return };
        if held.spec.together {
            self.large.retain(|l| *l != id);
        } else {
            for key in &held.spec.writes {
                self.writes.remove(key);
            }
        }
        if !held.spec.reads.is_empty() {
            self.readers.retain(|r| *r != id);
        }
        if held.spec.write_span.is_some() {
            self.span_writers.retain(|(_, w)| *w != id);
        }
        for waiter in held.waiters {
            let _ = waiter.send(());
        }
    }

    /// Wakes everybody: the range is not served here any more. What is in flight keeps its latches.
    pub(crate) fn wake_all(&mut self) {
        for held in self.sets.values_mut() {
            held.waiters.clear();
        }
    }

    /// The sets that reach into `span`, under the same ids, for the right side of a split. They stay held here too.
    pub(crate) fn copy_for(&self, span: &Span) -> Latches {
        let mut right = Latches::default();
        for (id, held) in &self.sets {
            let writes: Vec<Key> = held.spec.writes.iter().filter(|k| span.contains(k)).cloned().collect();
            let reads: Vec<Span> = held.spec.reads.iter().filter_map(|s| s.intersect(span)).collect();
            let write_span = held.spec.write_span.as_ref().and_then(|s| s.intersect(span));
            if !writes.is_empty() || !reads.is_empty() || write_span.is_some() {
                right.insert(*id, LatchSpec { writes, together: held.spec.together, write_span, changes: Vec::new(), reads });
            }
        }
        right
    }

    /// The sets held.
    pub fn ids(&self) -> impl Iterator<Item = LatchId> {
        self.sets.keys().copied()
    }
}

/// Whether `key` is one of `keys`, which ascend.
fn is_among(keys: &[Key], key: &[u8]) -> bool {
    let within = keys.first().is_some_and(|first| first[..] <= *key) && keys.last().is_some_and(|last| last[..] >= *key);
    within && keys.binary_search_by(|other| other[..].cmp(key)).is_ok()
}

/// Whether one of `keys`, which ascend, lies in `span`.
fn any_in(keys: &[Key], span: &Span) -> bool {
    keys.get(keys.partition_point(|key| *key < span.start)).is_some_and(|key| *key < span.end)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn spec(writes: &[&'static str], reads: &[(&'static str, &'static str)]) -> LatchSpec {
        LatchSpec {
            writes: writes.iter().map(|k| Key::from_static(k.as_bytes())).collect(),
            together: false,
            write_span: None,
            changes: Vec::new(),
            reads: reads.iter().map(|(a, b)| Span::new(Key::from_static(a.as_bytes()), Key::from_static(b.as_bytes()))).collect(),
        }
    }

    #[test]
    fn writers_exclude_writers_and_readers_and_readers_share() {
        let mut latches = Latches::default();
        assert_eq!(latches.acquire(1, &mut spec(&["b"], &[])), Ok(()));
        assert_eq!(latches.acquire(2, &mut spec(&["a", "b"], &[])), Err(1));
        assert_eq!(latches.acquire(3, &mut spec(&["a"], &[("b", "c")])), Err(1));
        assert_eq!(latches.acquire(4, &mut spec(&[], &[("c", "z")])), Ok(()));
        assert_eq!(latches.acquire(5, &mut spec(&[], &[("d", "e")])), Ok(()));
        assert_eq!(latches.acquire(6, &mut spec(&["d"], &[])), Err(4));
        let mut woken = latches.wait(1);
        assert!(woken.try_recv().is_err());
        latches.release(1);
        assert!(woken.try_recv().is_ok());
        assert_eq!(latches.acquire(2, &mut spec(&["a", "b"], &[])), Ok(()));
        latches.release(4);
        latches.release(5);
        let bulk = |a: &'static str, b: &'static str| LatchSpec { write_span: Some(Span::new(a, b)), ..LatchSpec::default() };
        assert_eq!(latches.acquire(7, &mut bulk("a", "c")), Err(2));
        assert_eq!(latches.acquire(7, &mut bulk("c", "f")), Ok(()));
        assert_eq!(latches.acquire(8, &mut spec(&["d"], &[])), Err(7));
        assert_eq!(latches.acquire(8, &mut spec(&[], &[("e", "z")])), Err(7));
        assert_eq!(latches.acquire(8, &mut bulk("e", "g")), Err(7));
        assert_eq!(latches.acquire(8, &mut spec(&["f"], &[("f", "z")])), Ok(()));
        assert_eq!(latches.copy_for(&Span::new("d", "e")).writer_of(b"d"), Some(7));
        latches.release(7);
        assert_eq!(latches.writer_of(b"d"), None);
        let right = latches.copy_for(&Span::new("b", "z"));
        assert_eq!(right.writer_of(b"b"), Some(2));
        assert_eq!(right.writer_of(b"a"), None);
        assert_eq!(right.writer_in(&Span::new("a", "z")), Some(2));
    }

    /// Keys to write, and stretches to write and to read.
    type Asked = (Vec<u8>, Option<(u8, u8)>, Vec<(u8, u8)>);

    fn asked() -> impl Strategy<Value = Asked> {
        let stretch = || (0..30_u8, 1..6_u8).prop_map(|(from, n)| (from, from + n));
        let keys = prop_oneof![proptest::collection::vec(0..30_u8, 0..3), proptest::collection::vec(0..30_u8, 3..9)];
        (keys, proptest::option::weighted(0.2, stretch()), proptest::collection::vec(stretch(), 0..2))
    }

    fn spec_of((keys, write, reads): &Asked) -> LatchSpec {
        let span = |(from, to): &(u8, u8)| Span { start: Key::copy_from_slice(&[*from]), end: Key::copy_from_slice(&[*to]) };
        let (mut keys, together) = (keys.clone(), keys.len() >= 3);
        if together {
            keys.sort_unstable();
        }
        LatchSpec {
            together,
            writes: keys.iter().map(|key| Key::copy_from_slice(&[*key])).collect(),
            write_span: write.as_ref().map(span),
            changes: Vec::new(),
            reads: reads.iter().map(span).collect(),
        }
    }

    fn writes(asked: &Asked, key: u8) -> bool {
        asked.0.contains(&key) || asked.1.is_some_and(|(from, to)| (from..to).contains(&key))
    }

    fn reads(asked: &Asked, key: u8) -> bool {
        asked.2.iter().any(|(from, to)| (*from..*to).contains(&key))
    }

    fn conflict(a: &Asked, b: &Asked) -> bool {
        (0..40).any(|key| writes(a, key) && (writes(b, key) || reads(b, key)) || reads(a, key) && writes(b, key))
    }

    proptest! {
        /// Sets with few keys and with many, beside a list of all that is held.
        #[test]
        fn nobody_gets_what_another_holds(steps in proptest::collection::vec((asked(), any::<bool>()), 1..60)) {
            let mut latches = Latches::default();
            let mut held: Vec<(LatchId, Asked)> = Vec::new();
            for (id, (asked, frees)) in (1..).zip(steps) {
                match latches.acquire(id, &mut spec_of(&asked)) {
                    Ok(()) => {
                        prop_assert!(!held.iter().any(|(_, other)| conflict(&asked, other)));
                        held.push((id, asked));
                    }
                    Err(other) => prop_assert!(held.iter().any(|(id, held)| *id == other && conflict(&asked, held))),
                }
                if frees && !held.is_empty() {
                    latches.release(held.remove(usize::try_from(id).unwrap_or(0) % held.len()).0);
                }
                for key in 0..40 {
                    let by_whom = latches.writer_of(&[key]);
                    prop_assert_eq!(by_whom.is_some(), held.iter().any(|(_, asked)| writes(asked, key)));
                    let span = Span { start: Key::copy_from_slice(&[key]), end: Key::copy_from_slice(&[key + 3]) };
                    let any = held.iter().any(|(_, asked)| (key..key + 3).any(|key| writes(asked, key)));
                    prop_assert_eq!(latches.writer_in(&span).is_some(), any);
                    prop_assert_eq!(latches.copy_for(&span).writer_in(&span).is_some(), any);
                }
                prop_assert_eq!(latches.is_empty(), held.is_empty());
            }
        }
    }
}
