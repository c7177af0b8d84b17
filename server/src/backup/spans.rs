//! Sets of keys, and maps from keys to values, both stored as spans.

use std::collections::BTreeMap;
use std::ops::Bound;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use meridian_sql::catalog::backup::{metadata_spans, table_span};
use meridian_storage::{Key, Span};
use serde::{Deserialize, Serialize};

/// Ascending spans that neither overlap nor touch. In JSON each is a pair of keys in Base64.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "Vec<[String; 2]>", try_from = "Vec<[String; 2]>")]
pub(super) struct SpanSet(Vec<Span>);

impl FromIterator<Span> for SpanSet {
    fn from_iter<I: IntoIterator<Item = Span>>(spans: I) -> Self {
        let mut spans: Vec<Span> = spans.into_iter().filter(|span| !span.is_empty()).collect();
        spans.sort();
        spans.dedup_by(|next, kept| {
            let joins = next.start <= kept.end;
            if joins && next.end > kept.end {
                kept.end = next.end.clone();
            }
            joins
        });
        SpanSet(spans)
    }
}

impl From<Span> for SpanSet {
    fn from(span: Span) -> Self {
        SpanSet::from_iter([span])
    }
}

impl From<SpanSet> for Vec<[String; 2]> {
    fn from(set: SpanSet) -> Self {
        set.iter().map(|span| [BASE64.encode(&span.start), BASE64.encode(&span.end)]).collect()
    }
}

impl TryFrom<Vec<[String; 2]>> for SpanSet {
    type Error = base64::DecodeError;

    fn try_from(pairs: Vec<[String; 2]>) -> Result<Self, Self::Error> {
        pairs.iter().map(|[start, end]| Ok(Span::new(BASE64.decode(start)?, BASE64.decode(end)?))).collect()
    }
}

impl SpanSet {
    /// All keys that a backup holds.
    pub fn all() -> Self {
        metadata_spans().into_iter().chain([table_span()]).collect()
    }

    /// The catalog, placement and sequences.
    pub fn metadata() -> Self {
        metadata_spans().into_iter().collect()
    }

    pub fn iter(&self) -> impl Iterator<Item = &Span> {
        self.0.iter()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The least span that covers the set.
    pub fn hull(&self) -> Option<Span> {
        self.0.first().zip(self.0.last()).map(|(first, last)| Span::new(first.start.clone(), last.end.clone()))
    }

    /// The parts of `span` that are in the set.
    pub fn within<'a>(&'a self, span: &'a Span) -> impl Iterator<Item = Span> + 'a {
        self.0[self.0.partition_point(|own| own.end <= span.start)..].iter().map_while(|own| own.intersect(span))
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        self.0.get(self.0.partition_point(|span| span.end[..] <= *key)).is_some_and(|span| span.contains(key))
    }

    pub fn overlaps(&self, span: &Span) -> bool {
        self.within(span).next().is_some()
    }

    pub fn covers(&self, other: &SpanSet) -> bool {
        other.minus(self).is_empty()
    }

    pub fn union(&self, other: &SpanSet) -> SpanSet {
        self.iter().chain(other.iter()).cloned().collect()
    }

    pub fn intersection(&self, other: &SpanSet) -> SpanSet {
        self.iter().flat_map(|span| other.within(span)).collect()
    }

    pub fn minus(&self, other: &SpanSet) -> SpanSet {
        let mut left = Vec::new();
        for span in self.iter() {
            let mut start = span.start.clone();
            for removed in other.within(span) {
                left.push(Span::new(std::mem::replace(&mut start, removed.end), removed.start));
            }
            left.push(Span::new(start, span.end.clone()));
        }
        left.into_iter().collect()
    }
}

/// A value for every key. Each entry holds from its key up to the next entry, and neighbours differ.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SpanMap<T> {
    /// The value before the first entry.
    first: T,
    entries: BTreeMap<Key, T>,
}

impl<T: Default + Clone + PartialEq> Default for SpanMap<T> {
    fn default() -> Self {
        SpanMap::new(T::default())
    }
}

impl<T: Clone + PartialEq> SpanMap<T> {
    pub fn new(everywhere: T) -> Self {
        SpanMap { first: everywhere, entries: BTreeMap::new() }
    }

    pub fn get(&self, key: &Key) -> &T {
        self.entries.range::<Key, _>(..=key).next_back().map_or(&self.first, |(_, value)| value)
    }

    /// Cuts `span` where the value changes.
    pub fn parts(&self, span: &Span) -> Vec<(Span, &T)> {
        let (mut parts, mut start, mut value) = (Vec::new(), &span.start, self.get(&span.start));
        let inside = self.entries.range::<Key, _>((Bound::Excluded(&span.start), Bound::Unbounded));
        for (key, next) in inside.take_while(|(key, _)| **key < span.end) {
            parts.push((Span::new(start.clone(), key.clone()), value));
            (start, value) = (key, next);
        }
        parts.extend((!span.is_empty()).then(|| (Span::new(start.clone(), span.end.clone()), value)));
        parts
    }

    /// Calls `change` for each of the [`SpanMap::parts`] of `span`.
    pub fn update(&mut self, span: &Span, mut change: impl FnMut(&mut T)) {
        if span.is_empty() {
            return;
        }
        let mut parts: Vec<(Key, T)> = self.parts(span).into_iter().map(|(part, value)| (part.start, value.clone())).collect();
        parts.iter_mut().for_each(|(_, value)| change(value));
        parts.push((span.end.clone(), self.get(&span.end).clone()));
        for (start, value) in parts {
            self.entries.remove(&start);
            if *self.get(&start) != value {
                self.entries.insert(start, value);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn span((start, end): (u8, u8)) -> Span {
        Span::new(vec![start], vec![end])
    }

    fn spans() -> impl Strategy<Value = Vec<(u8, u8)>> {
        proptest::collection::vec((0..12_u8, 0..12_u8), 0..5)
    }

    proptest! {
        #[test]
        fn sets_hold_the_keys_of_their_definition(a in spans(), b in spans()) {
            let has = |spans: &[(u8, u8)], key: u8| spans.iter().any(|(start, end)| (*start..*end).contains(&key));
            let [x, y] = [&a, &b].map(|spans| spans.iter().copied().map(span).collect::<SpanSet>());
            for key in 0..13 {
                let found = [x.union(&y), x.intersection(&y), x.minus(&y)].map(|set| set.contains(&[key]));
                let (in_a, in_b) = (has(&a, key), has(&b, key));
                prop_assert_eq!(found, [in_a || in_b, in_a && in_b, in_a && !in_b]);
            }
            prop_assert_eq!(serde_json::from_str::<SpanSet>(&serde_json::to_string(&x).unwrap()).unwrap(), x);
        }

        #[test]
        fn a_map_changes_exactly_the_keys_of_a_span(changes in spans()) {
            let (mut map, mut model) = (SpanMap::new(false), [false; 13]);
            for (start, end) in changes {
                map.update(&span((start, end)), |value| *value = !*value);
                (start..end).for_each(|key| model[usize::from(key)] ^= true);
            }
            prop_assert!((0..13_u8).all(|key| *map.get(&Key::from(vec![key])) == model[usize::from(key)]));
            prop_assert_eq!(map.parts(&span((0, 13))).len(), model.chunk_by(|a, b| a == b).count());
        }
    }
}
