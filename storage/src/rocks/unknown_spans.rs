//! The spans of the lock space that are not kept in memory (`lock_space`), and when each is worth a look.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;

/// With so many spans, a new one is joined to a neighbour.
const SPANS_MAX: usize = 256;
/// A span is looked at after so many questions, then after twice as many each time, and at least once in the second number.
const LOOK_AFTER: u64 = 256;
const LOOK_SELDOM: u64 = 16_384;

/// Keys of the engine from `start` up to `end`, or up to the last one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct KeyRange {
    pub start: Bytes,
    pub end: Option<Bytes>,
}

impl KeyRange {
    /// The keys are copied: a slice would keep all of its log entry in memory.
    pub fn new(start: &[u8], end: &[u8]) -> Self {
        KeyRange { start: Bytes::copy_from_slice(start), end: Some(Bytes::copy_from_slice(end)) }
    }

    /// The least one that has all of `keys`.
    pub fn around<'k>(mut keys: impl Iterator<Item = &'k [u8]>) -> Option<Self> {
        let one = keys.next()?;
        let (first, last) = keys.fold((one, one), |(first, last), key| (first.min(key), last.max(key)));
        Some(KeyRange::new(first, &[last, &[0]].concat()))
    }

    pub fn bounds(&self) -> (Bound<&[u8]>, Bound<&[u8]>) {
        (Bound::Included(&self.start[..]), self.end.as_deref().map_or(Bound::Unbounded, Bound::Excluded))
    }

    fn ends_behind(&self, key: &[u8]) -> bool {
        self.end.as_ref().is_none_or(|end| end[..] > *key)
    }

    fn join(&mut self, other: KeyRange) {
        self.start = other.start.min(self.start.clone());
        self.end = self.end.take().zip(other.end).map(|(own, other)| own.max(other));
    }
}

/// A span of which only RocksDB knows what it holds.
#[derive(Debug)]
pub(super) struct Unknown {
    span: KeyRange,
    asked: AtomicU64,
}

impl Unknown {
    /// Counts a question. Answers the span if it is time for a look.
    pub fn ask(&self) -> Option<KeyRange> {
        let asked = self.asked.fetch_add(1, Ordering::Relaxed) + 1;
        (asked >= LOOK_AFTER && (asked.is_power_of_two() || asked.is_multiple_of(LOOK_SELDOM))).then(|| self.span.clone())
    }
}

/// Spans that do not overlap, by their first key.
#[derive(Debug)]
pub(super) struct UnknownSpans(BTreeMap<Bytes, Unknown>);

impl UnknownSpans {
    /// All keys. The first question leads to a look.
    pub fn all() -> Self {
        let all = Unknown { span: KeyRange { start: Bytes::new(), end: None }, asked: AtomicU64::new(LOOK_AFTER - 1) };
        UnknownSpans(BTreeMap::from([(Bytes::new(), all)]))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The last span that has one of the keys from `lower` to `upper`.
    pub fn meet(&self, lower: &[u8], upper: Bound<&[u8]>) -> Option<&Unknown> {
        let (_, last) = self.0.range::<[u8], _>((Bound::Unbounded, upper)).next_back()?;
        last.span.ends_behind(lower).then_some(last)
    }

    /// Makes `span` unknown.
    pub fn add(&mut self, mut span: KeyRange) {
        if self.0.len() >= SPANS_MAX {
            let before = self.0.range::<Bytes, _>(..=&span.start).next_back();
            before.or(self.0.first_key_value()).into_iter().for_each(|(_, neighbour)| span.join(neighbour.span.clone()));
        }
        while let Some(met) = self.take_one(&span) {
            span.join(met);
        }
        self.insert(span);
    }

    /// Makes `span` known. Answers what is left of spans that reached beyond it.
    pub fn remove(&mut self, span: &KeyRange) -> Vec<KeyRange> {
        let mut left = Vec::new();
        while let Some(met) = self.take_one(span) {
            if met.start < span.start {
                left.push(KeyRange { start: met.start.clone(), end: Some(span.start.clone()) });
            }
            if let Some(end) = span.end.as_ref().filter(|end| met.ends_behind(end)) {
                left.push(KeyRange { start: end.clone(), end: met.end });
            }
        }
        left.iter().cloned().for_each(|span| self.insert(span));
        left
    }

    /// Takes out a span that overlaps `span`.
    fn take_one(&mut self, span: &KeyRange) -> Option<KeyRange> {
        let start = self.meet(&span.start, span.bounds().1)?.span.start.clone();
        self.0.remove(&start).map(|unknown| unknown.span)
    }

    fn insert(&mut self, span: KeyRange) {
        self.0.insert(span.start.clone(), Unknown { span, asked: AtomicU64::new(0) });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_many_spans_are_joined_and_none_is_lost() {
        let key = |n: usize| u16::try_from(n * 7919 % 60_000).expect("small").to_be_bytes();
        let mut spans = UnknownSpans(BTreeMap::new());
        for n in 0..4 * SPANS_MAX {
            spans.add(KeyRange::around([&key(n)[..]].into_iter()).expect("a key"));
        }
        assert_eq!(spans.0.len(), SPANS_MAX);
        assert!((0..4 * SPANS_MAX).all(|n| spans.meet(&key(n), Bound::Included(&key(n))).is_some()));
    }
}
