//! What tables want of their ranges, as a node knows it.
//!
//! Every node reads the rows of [`crate::span_config`] every few seconds ([`crate::placement::ReplicateQueue`]) and keeps them here, for all who decide something about a
//! range: where it is split, where its replicas and its lease go, how large it may become. Where there are none, everything is as the cluster's own defaults say.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use bytes::Bytes;
use meridian_storage::{Key, Span};

use super::borders::border_of;
use super::{LocalReads, SpanConfig, chosen_rows, span_config_rows};

/// All wishes. Spans do not overlap.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Wishes {
    pub(super) by_start: BTreeMap<Key, SpanConfig>,
    /// For what no row covers: the default zone.
    pub(super) none: SpanConfig,
    /// Borders that somebody has asked for.
    borders: BTreeSet<Key>,
    /// Whether any span has a `local_reads` other than `off`.
    has_local_reads: bool,
}

impl Wishes {
    /// Reads rows as they stand in [`span_config_rows`]. A row that cannot be read is left out: its span is treated like any other until the row is written
    /// anew.
    pub fn of_rows(rows: &[(Key, Bytes)]) -> Self {
        let prefix = span_config_rows().start;
        let mut wishes = Wishes::default();
        for (key, value) in rows {
            match SpanConfig::from_stored(value) {
                Ok(default) if *key == prefix && default.end.is_empty() => wishes.none.inherit(&default),
                Ok(config) => _ = wishes.by_start.insert(key.slice(prefix.len().min(key.len())..), config),
                Err(error) => tracing::warn!(?key, error, "the placement wishes of a table cannot be read"),
            }
        }
        wishes.has_local_reads = wishes.by_start.values().any(|config| config.local_reads != LocalReads::Off);
        wishes
    }

    /// The same, with the choices of `local_reads = auto` as they stand in [`chosen_rows`].
    pub fn with_chosen(mut self, rows: &[(Key, Bytes)]) -> Self {
        let prefix = chosen_rows().start.len();
        for start in rows.iter().filter_map(|(row, _)| row.get(prefix..)) {
            if let Some(config) = self.by_start.get_mut(start) {
                config.is_chosen = config.local_reads == LocalReads::Auto;
            }
        }
        self
    }

    /// Whether any span has a `local_reads` other than `off`.
    pub fn has_local_reads(&self) -> bool {
        self.has_local_reads
    }

    /// The start and the config of the span with `key`, unless its `local_reads` is `off`.
    pub fn with_local_reads(&self, key: &[u8]) -> Option<(&Key, &SpanConfig)> {
        if !self.has_local_reads {
            return None;
        }
        let before = self.by_start.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back();
        before.filter(|(_, config)| key < &config.end[..] && config.local_reads != LocalReads::Off)
    }

    /// The same, and borders as they stand in [`super::borders::border_rows`].
    pub(crate) fn with_borders(mut self, rows: &[(Key, Bytes)]) -> Self {
        self.borders = rows.iter().map(|(row, _)| border_of(row)).collect();
        self
    }

    /// Whether nobody wants anything.
    pub fn is_empty(&self) -> bool {
        self.by_start.is_empty() && self.borders.is_empty() && self.none == SpanConfig::default()
    }

    /// What is wanted where no table says anything.
    pub(crate) fn default_zone(&self) -> &SpanConfig {
        &self.none
    }

    /// Whether a range has to begin at `key`.
    pub(crate) fn wants_border(&self, key: &Key) -> bool {
        self.borders.contains(key) || !self.below(key).wants_as(self.at(key))
    }

    /// Each wish, with where its span begins.
    pub fn all(&self) -> impl Iterator<Item = (&Key, &SpanConfig)> {
        self.by_start.iter()
    }

    /// What is wanted of the range with `key`.
    pub fn at(&self, key: &[u8]) -> &SpanConfig {
        let before = self.by_start.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back();
        before.filter(|(_, config)| key < &config.end[..]).map_or(&self.none, |(_, config)| config)
    }

    /// The start of the confined span that contains `key`, if there is one.
    pub fn confined_start(&self, key: &[u8]) -> Option<&Key> {
        let (start, config) = self.by_start.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back()?;
        (key < &config.end[..] && config.bans().next().is_some()).then_some(start)
    }

    /// What is wanted right below `key`.
    fn below(&self, key: &[u8]) -> &SpanConfig {
        let before = self.by_start.range::<[u8], _>((Bound::Unbounded, Bound::Excluded(key))).next_back();
        before.filter(|(_, config)| key <= &config.end[..]).map_or(&self.none, |(_, config)| config)
    }

    /// Where a range of `span` is to be split, since different things are wanted on both sides, or since somebody has asked for it: of several such borders the middle one, so that the halves go on side by
    /// side.
    pub(crate) fn border_in(&self, span: &Span) -> Option<Key> {
        let inside = (Bound::Excluded(&span.start[..]), Bound::Excluded(&span.end[..]));
        if span.start >= span.end {
            return None;
        }
        let first = self.by_start.range::<[u8], _>((Bound::Unbounded, Bound::Included(&span.start[..]))).next_back();
        let mut borders = BTreeSet::new();
        for (start, config) in first.into_iter().chain(self.by_start.range::<[u8], _>(inside)) {
            borders.insert(start.clone());
            borders.insert(Key::copy_from_slice(&config.end));
        }
        borders.extend(self.borders.range::<[u8], _>(inside).cloned());
        borders.retain(|key| *key > span.start && *key < span.end && self.wants_border(key));
        borders.iter().nth(borders.len() / 2).cloned()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::span_config::borders::{border_key, border_rows};
    use crate::span_config::span_config_key;

    fn wishes(spans: &[(&'static str, &'static str, u32)]) -> Wishes {
        let row = |(start, end, voters): &(&str, &str, u32)| {
            let config = SpanConfig { end: end.as_bytes().to_vec(), voters: *voters, ..SpanConfig::default() };
            (span_config_key(start.as_bytes()), config.to_stored())
        };
        Wishes::of_rows(&spans.iter().map(row).collect::<Vec<_>>())
    }

    #[test]
    fn ranges_are_split_where_wishes_differ() {
        let wishes = wishes(&[("c", "f", 5), ("f", "h", 5), ("h", "k", 3), ("m", "p", 3)]);
        assert_eq!(["b", "c", "g", "h", "k", "m", "p"].map(|key| wishes.at(key.as_bytes()).voters), [0, 5, 5, 3, 0, 3, 0]);
        let border = |start: &'static str, end: &'static str| wishes.border_in(&Span::new(start, end));
        assert_eq!(border("a", "b"), None);
        assert_eq!(border("c", "h"), None, "both want the same");
        assert_eq!(border("a", "d").as_deref(), Some(&b"c"[..]));
        assert_eq!(border("g", "l").as_deref(), Some(&b"k"[..]), "h or k");
        assert_eq!(border("k", "m"), None);
        assert_eq!(border("n", "z").as_deref(), Some(&b"p"[..]));
        assert_eq!(border("a", "z").as_deref(), Some(&b"k"[..]), "the middle one of c, h, k, m, p");
        assert_eq!(Wishes::default().border_in(&Span::all()), None);
    }

    #[test]
    fn a_border_that_somebody_asked_for_is_one() {
        let wishes = wishes(&[("c", "f", 5)]).with_borders(&[(border_key(b"d"), Bytes::new()), (border_key(b"m"), Bytes::new())]);
        assert_eq!(["c", "d", "e", "f", "m", "n"].map(|key| wishes.wants_border(&Key::from(key))), [true, true, false, true, true, false]);
        assert_eq!(wishes.border_in(&Span::new("g", "z")).as_deref(), Some(&b"m"[..]));
        assert!(
            border_rows(&Span::new("d", "m")).contains(&border_key(b"d")) && !border_rows(&Span::new("d", "m")).contains(&border_key(b"m"))
        );
    }

    proptest! {
        /// Split again and again, a range ends as ranges that each want one thing.
        #[test]
        fn borders_come_to_an_end(cuts in proptest::collection::btree_set(1..250_u8, 0..20), voters in proptest::collection::vec(0..3_u32, 20)) {
            let cuts: Vec<u8> = cuts.into_iter().collect();
            let rows: Vec<_> = cuts.windows(2).zip(&voters).filter(|(_, voters)| **voters > 0).map(|(cut, voters)| {
                let config = SpanConfig { end: vec![cut[1]], voters: *voters, ..SpanConfig::default() };
                (span_config_key(&cut[..1]), config.to_stored())
            }).collect();
            let wishes = Wishes::of_rows(&rows);
            let mut ranges = vec![Span::new(vec![0], vec![255])];
            let mut splits = 0;
            while let Some((at, key)) = ranges.iter().enumerate().find_map(|(at, span)| Some((at, wishes.border_in(span)?))) {
                let right = Span::new(key.clone(), ranges[at].end.clone());
                ranges[at].end = key;
                prop_assert!(!ranges[at].is_empty() && !right.is_empty());
                ranges.push(right);
                splits += 1;
                prop_assert!(splits < 50);
            }
            for span in ranges {
                for key in span.start[0]..span.end[0] {
                    prop_assert!(wishes.at(&[key]).wants_as(wishes.at(&span.start)));
                }
            }
        }
    }
}
