//! The timestamp cache: up to when each key has been read (T2, C2).
//!
//! It has two structures, a hash map for points and a step function over the key space for spans. Both have two generations. When the young generation is
//! full it becomes the old one. Of the old one only the highest timestamp survives, as the low-water mark under everything. So memory is bounded, and a
//! key whose mark is forgotten counts as read later than it was.
//!
//! Generations also end by age, and sooner when the caches of all ranges reach the node's budget (`eviction`). An idle range keeps only its low-water mark.
//!
//! A mark remembers its reader while that is the only one at that timestamp: a transaction is not pushed by its own reads.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_storage::key::INDEX_PREFIX_BYTES;
use meridian_storage::mvcc::AttemptId;
use meridian_storage::{Key, Span};
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

use super::concurrency::tscache_budget::{Charge, MarkBudget};

/// Points per generation and range.
const POINTS_MAX: usize = 8192;
/// Span boundaries per generation and range.
const BOUNDARIES_MAX: usize = 2048;
/// A hand-over with more marks than this is collapsed into its low-water mark.
const HANDOVER_MARKS_MAX: usize = 4096;
/// The memory of a mark beside the bytes of its key. Maps may be half empty.
const MARK_BYTES: usize = 2 * size_of::<(Key, Mark)>() + 32;
/// A generation of this size ends at once when the budget is exceeded. Smaller ones wait for the eviction task.
const LARGE_GENERATION_BYTES: usize = 16 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Mark {
    ts: Timestamp,
    /// The only reader at `ts`; `None` if there are several.
    owner: Option<AttemptId>,
}

impl Mark {
    const NONE: Mark = Mark { ts: Timestamp::ZERO, owner: None };

    fn merge(self, other: Mark) -> Mark {
        match self.ts.cmp(&other.ts) {
            std::cmp::Ordering::Greater => self,
            std::cmp::Ordering::Less => other,
            std::cmp::Ordering::Equal => Mark { ts: self.ts, owner: if self.owner == other.owner { self.owner } else { None } },
        }
    }

    /// The least timestamp at which `attempt` may write.
    fn floor(self, attempt: AttemptId) -> Timestamp {
        if self.owner == Some(attempt) || self.ts == Timestamp::ZERO { self.ts } else { self.ts.next() }
    }
}

/// One generation.
#[derive(Clone, Debug, Default)]
struct Generation {
    points: FxHashMap<Key, Mark>,
    /// A step function: the mark of a boundary holds up to the next one.
    steps: BTreeMap<Key, Mark>,
    /// The highest timestamp of the spans in each index. Most writes lie above it, and need no search in `steps`.
    scanned: FxHashMap<[u8; INDEX_PREFIX_BYTES], Timestamp>,
    /// The same for spans that are not within one index.
    scanned_widely: Timestamp,
    highest: Timestamp,
    /// Its memory, approximately.
    bytes: usize,
}

impl Generation {
    fn step_at(&self, key: &[u8]) -> Mark {
        self.steps.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back().map_or(Mark::NONE, |(_, m)| *m)
    }

    fn raise_span(&mut self, span: &Span, mark: Mark) {
        let scanned = match span.start.first_chunk().filter(|index| span.end.starts_with(*index)) {
            Some(index) => self.scanned.entry(*index).or_default(),
            None => &mut self.scanned_widely,
        };
        *scanned = mark.ts.max(*scanned);
        let (first, last) = (self.step_at(&span.start), self.step_at(&span.end));
        let (steps, step_bytes) = (self.steps.len(), MARK_BYTES + span.start.len().max(span.end.len()));
        self.steps.entry(span.end.clone()).or_insert(last);
        self.steps.entry(span.start.clone()).or_insert(first);
        let mut drop = Vec::new();
        let mut previous: Option<Mark> = None;
        for (key, m) in self.steps.range_mut::<[u8], _>((Bound::Included(&span.start[..]), Bound::Excluded(&span.end[..]))) {
            *m = m.merge(mark);
            if previous == Some(*m) {
                drop.push(key.clone());
            }
            previous = Some(*m);
        }
        for key in drop {
            self.steps.remove(&key);
        }
        self.bytes = (self.bytes + self.steps.len() * step_bytes).saturating_sub(steps * step_bytes).max(step_bytes);
        self.highest = self.highest.max(mark.ts);
    }

    fn raise_point(&mut self, key: &Key, mark: Mark) {
        if let Some(known) = self.points.get_mut(key) {
            *known = known.merge(mark);
        } else {
            self.points.insert(key.clone(), mark);
            self.bytes += MARK_BYTES + key.len();
        }
        self.highest = self.highest.max(mark.ts);
    }

    /// At least the floor of every key of `span`.
    fn floor_span(&self, span: &Span, attempt: AttemptId) -> Timestamp {
        let bounds = (Bound::Included(&span.start[..]), Bound::Excluded(&span.end[..]));
        let steps = self.steps.range::<[u8], _>(bounds).map(|(_, m)| m.floor(attempt)).max().unwrap_or(Timestamp::ZERO);
        let points = self.points.iter().filter(|(k, _)| span.contains(k)).map(|(_, m)| m.floor(attempt)).max().unwrap_or(Timestamp::ZERO);
        steps.max(points).max(self.step_at(&span.start).floor(attempt))
    }

    /// The floor of `key`, or `least` if that is higher.
    fn floor(&self, key: &[u8], attempt: AttemptId, least: Timestamp) -> Timestamp {
        if self.highest < least {
            return least;
        }
        let least = self.points.get(key).map_or(least, |m| least.max(m.floor(attempt)));
        let of_index = key.first_chunk().and_then(|index: &[u8; INDEX_PREFIX_BYTES]| self.scanned.get(index));
        let scanned = of_index.map_or(self.scanned_widely, |ts| self.scanned_widely.max(*ts));
        if scanned < least { least } else { least.max(self.step_at(key).floor(attempt)) }
    }
}

/// Up to when each key of a range has been read.
#[derive(Clone, Debug)]
pub(crate) struct TimestampCache {
    low: Timestamp,
    young: Generation,
    old: Generation,
    charge: Charge,
}

#[derive(Serialize, Deserialize)]
struct Wire {
    low: Timestamp,
    points: Vec<(Key, Mark)>,
    spans: Vec<(Span, Mark)>,
}

impl TimestampCache {
    /// Everything has been read up to `low` (L2).
    pub fn new(low: Timestamp) -> Self {
        TimestampCache { low, young: Generation::default(), old: Generation::default(), charge: Charge::default() }
    }

    /// From now on its memory counts towards `budget`.
    pub(crate) fn charge_to(&mut self, budget: Arc<MarkBudget>) {
        self.charge = Charge::new(budget);
        self.charge.set(self.bytes());
    }

    /// The memory of its marks.
    pub fn bytes(&self) -> usize {
        self.young.bytes + self.old.bytes
    }

    /// `attempt` reads `key` at `ts`.
    pub(crate) fn raise_point(&mut self, key: &Key, ts: Timestamp, attempt: AttemptId) {
        // NOBODY prevents what recovery did not find.
        let prevents = attempt == crate::attempt::NOBODY;
        if ts <= self.low || (if prevents { Control::Prevention } else { Control::TimestampCache }).is_off() {
            return;
        }
        self.young.raise_point(key, Mark { ts, owner: Some(attempt) });
        self.rotate_if_full();
    }

    /// `attempt` reads `span` at `ts`.
    pub(crate) fn raise_span(&mut self, span: &Span, ts: Timestamp, attempt: AttemptId) {
        if ts <= self.low || span.is_empty() || Control::TimestampCache.is_off() {
            return;
        }
        self.young.raise_span(span, Mark { ts, owner: Some(attempt) });
        self.rotate_if_full();
    }

    /// The least timestamp at which `attempt` may write `key` as far as reads go.
    pub fn floor(&self, key: &[u8], attempt: AttemptId) -> Timestamp {
        self.floor_from(key, attempt, Timestamp::ZERO)
    }

    /// The higher of [`Self::floor`] and `least`. Marks below `least` are not searched.
    pub(crate) fn floor_from(&self, key: &[u8], attempt: AttemptId, least: Timestamp) -> Timestamp {
        let least = if self.low == Timestamp::ZERO { least } else { least.max(self.low.next()) };
        self.old.floor(key, attempt, self.young.floor(key, attempt, least))
    }

    /// The least timestamp at which `attempt` may write anywhere in `span` as far as reads go.
    pub(crate) fn floor_span(&self, span: &Span, attempt: AttemptId) -> Timestamp {
        let low = if self.low == Timestamp::ZERO { Timestamp::ZERO } else { self.low.next() };
        low.max(self.young.floor_span(span, attempt)).max(self.old.floor_span(span, attempt))
    }

    fn rotate_if_full(&mut self) {
        let is_over_budget = self.charge.set(self.bytes()) && self.young.bytes >= LARGE_GENERATION_BYTES;
        if is_over_budget || self.young.points.len() >= POINTS_MAX || self.young.steps.len() >= BOUNDARIES_MAX {
            self.rotate();
        }
    }

    fn rotate(&mut self) {
        if !Control::EvictedReads.is_off() {
            self.low = self.low.max(self.old.highest);
        }
        self.old = std::mem::take(&mut self.young);
        self.charge.set(self.bytes());
    }

    /// Drops the generations without a mark above `horizon`, oldest first.
    pub fn expire(&mut self, horizon: Timestamp) {
        while self.bytes() > 0 && self.old.highest <= horizon {
            self.rotate();
        }
    }

    /// The mark under everything.
    pub fn low(&self) -> Timestamp {
        self.low
    }

    /// Raises the mark under everything.
    pub(crate) fn raise_low(&mut self, low: Timestamp) {
        self.low = self.low.max(low);
    }

    /// For the successor in a planned lease move (L3).
    pub fn hand_over(&self) -> Bytes {
        if Control::HandOver.is_off() {
            return postcard::to_stdvec(&Wire { low: Timestamp::ZERO, points: Vec::new(), spans: Vec::new() }).unwrap_or_default().into();
        }
        let generations = [&self.old, &self.young];
        let marks: usize = generations.iter().map(|g| g.points.len() + g.steps.len()).sum();
        let mut wire = Wire { low: self.low, points: Vec::new(), spans: Vec::new() };
        if marks > HANDOVER_MARKS_MAX {
            wire.low = self.low.max(self.old.highest).max(self.young.highest);
        } else {
            for generation in generations {
                wire.points.extend(generation.points.iter().map(|(k, m)| (k.clone(), *m)));
                let mut steps = generation.steps.iter().peekable();
                while let Some((start, mark)) = steps.next() {
                    if let (Some((end, _)), true) = (steps.peek(), mark.ts > Timestamp::ZERO) {
                        wire.spans.push((Span { start: start.clone(), end: (*end).clone() }, *mark));
                    }
                }
            }
            // The map's order must not show in what is sent.
            wire.points.sort_by(|a, b| a.0.cmp(&b.0));
        }
        postcard::to_stdvec(&wire).unwrap_or_default().into()
    }

    /// What a predecessor handed over.
    pub(crate) fn taken_over(bytes: &[u8]) -> Result<Self, String> {
        let wire: Wire = postcard::from_bytes(bytes).map_err(|e| format!("timestamp cache: {e}"))?;
        let mut cache = TimestampCache::new(wire.low);
        for (key, mark) in wire.points {
            cache.young.raise_point(&key, mark);
        }
        for (span, mark) in wire.spans {
            cache.young.raise_span(&span, mark);
        }
        Ok(cache)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[derive(Clone, Debug)]
    enum Op {
        Point(u8, u64, u8),
        Span(u8, u8, u64, u8),
        HandOver,
        Rotate,
        Expire(u64),
    }

    fn op() -> impl Strategy<Value = Op> {
        prop_oneof![
            4 => (0u8..12, 1u64..20, 1u8..4).prop_map(|(k, t, a)| Op::Point(k, t, a)),
            4 => (0u8..12, 0u8..12, 1u64..20, 1u8..4).prop_map(|(a, b, t, x)| Op::Span(a.min(b), a.max(b), t, x)),
            1 => Just(Op::HandOver),
            1 => Just(Op::Rotate),
            1 => (0u64..20).prop_map(Op::Expire),
        ]
    }

    proptest! {
        /// Against the simplest model: every read ever made, kept for ever. The cache may say later, never earlier; and until it forgets, it says the same.
        #[test]
        fn never_below_what_was_read(low in 0u64..5, ops in prop::collection::vec(op(), 1..60)) {
            let mut cache = TimestampCache::new(Timestamp::from_raw(low));
            let mut reads: Vec<(u8, u8, u64, u8)> = vec![];
            let mut forgot = 0;
            for op in ops {
                match op {
                    Op::Point(k, t, a) => {
                        cache.raise_point(&Key::from(vec![k]), Timestamp::from_raw(t), AttemptId(a.into()));
                        reads.push((k, k + 1, t, a));
                    }
                    Op::Span(a, b, t, x) => {
                        cache.raise_span(&Span::new(vec![a], vec![b]), Timestamp::from_raw(t), AttemptId(x.into()));
                        reads.push((a, b, t, x));
                    }
                    Op::HandOver => cache = TimestampCache::taken_over(&cache.hand_over()).unwrap(),
                    Op::Rotate => { cache.rotate(); forgot += 1; }
                    Op::Expire(horizon) => { cache.expire(Timestamp::from_raw(horizon)); forgot += 2; }
                }
            }
            for k in 0u8..13 {
                for a in 1u8..4 {
                    let mut want = if low == 0 { 0 } else { low + 1 };
                    for &(s, e, t, x) in &reads {
                        if s <= k && k < e { want = want.max(if x == a { t } else { t + 1 }); }
                    }
                    let got = cache.floor(&[k], AttemptId(a.into())).as_raw();
                    prop_assert!(got >= want, "key {} attempt {}: {} below {}", k, a, got, want);
                    for least in 0..got + 2 {
                        prop_assert_eq!(cache.floor_from(&[k], AttemptId(a.into()), Timestamp::from_raw(least)).as_raw(), got.max(least));
                    }
                    if forgot < 2 {
                        prop_assert_eq!(got, want, "key {} attempt {}", k, a);
                    }
                }
            }
        }

    }

    #[test]
    fn a_span_within_an_index_raises_the_floor_of_its_keys() {
        let key = |index: u8, row: u8| [&[index; INDEX_PREFIX_BYTES][..], &[row]].concat();
        let (mut cache, at) = (TimestampCache::new(Timestamp::ZERO), Timestamp::from_raw);
        cache.raise_span(&Span::new(key(1, 1), key(1, 5)), at(9), AttemptId(1));
        cache.raise_span(&Span::new(key(1, 5), key(1, 7)), at(4), AttemptId(1));
        let floor = |key: Vec<u8>, least| cache.floor_from(&key, AttemptId(2), at(least)).as_raw();
        assert_eq!([floor(key(1, 2), 9), floor(key(1, 2), 11), floor(key(1, 6), 4), floor(key(2, 2), 3)], [10, 11, 5, 3]);
    }

    #[test]
    fn all_ranges_share_one_budget_and_old_marks_give_it_back() {
        let budget = Arc::new(MarkBudget::default());
        budget.set(1 << 20);
        let mut caches = vec![TimestampCache::new(Timestamp::ZERO); 10];
        for cache in &mut caches {
            cache.charge_to(budget.clone());
            (1..=4000_u64).for_each(|n| cache.raise_point(&Key::from(n.to_be_bytes().to_vec()), Timestamp::from_raw(n), AttemptId(1)));
        }
        assert!((1 << 20..3 << 19).contains(&budget.usage().0), "{:?}", budget.usage());
        drop(caches.clone());
        caches.iter_mut().for_each(|cache| cache.expire(Timestamp::from_raw(4000)));
        assert_eq!(budget.usage().0, 0);
        assert!(caches.iter().all(|cache| cache.floor(b"any", AttemptId(2)).as_raw() == 4001));
    }

    #[test]
    fn spans_count_within_an_index_and_across_indexes() {
        let key = |index: u8, row: u8| [vec![index; INDEX_PREFIX_BYTES], vec![row]].concat();
        let floors = |cache: &TimestampCache| [1, 2, 3].map(|index| cache.floor(&key(index, 5), AttemptId(2)).as_raw());
        let mut cache = TimestampCache::new(Timestamp::ZERO);
        cache.raise_span(&Span::new(key(1, 0), key(1, 9)), Timestamp::from_raw(7), AttemptId(1));
        assert_eq!(floors(&cache), [8, 0, 0]);
        cache.raise_span(&Span::new(key(1, 9), key(3, 0)), Timestamp::from_raw(4), AttemptId(1));
        assert_eq!(floors(&cache), [8, 5, 0]);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(4))]
        #[test]
        fn stays_small(keys in prop::collection::vec(any::<u32>(), 150..160)) {
            let mut cache = TimestampCache::new(Timestamp::ZERO);
            for (i, k) in keys.iter().enumerate() {
                for j in 0..100u32 {
                    let key = Key::from(k.wrapping_add(j).to_be_bytes().to_vec());
                    cache.raise_point(&key, Timestamp::from_raw(i as u64 + 1), AttemptId(1));
                    cache.raise_span(&Span::point(key), Timestamp::from_raw(i as u64 + 1), AttemptId(2));
                }
            }
            prop_assert!(cache.young.points.len() <= POINTS_MAX && cache.old.points.len() <= POINTS_MAX);
            prop_assert!(cache.young.steps.len() <= BOUNDARIES_MAX + 2 && cache.old.steps.len() <= BOUNDARIES_MAX + 2);
        }
    }
}
