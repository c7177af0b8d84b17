//! A sorted, front-coded list of key prefixes, none of which begins with another.
//!
//! ```text
//!   entry = bytes shared with the previous entry (1) ‖ length of the rest (1) ‖ the rest
//! ```

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::key::{INDEX_PREFIX_BYTES, Span};

/// A longer key is cut to this length.
pub(super) const PREFIX_BYTES_MAX: usize = u8::MAX as usize;
/// One in this many entries shares nothing, so that a search can begin there.
const RESTART_EVERY: usize = 64;
/// An index with so few entries keeps them in [`KeyPrefixes::shortened`].
const KEPT_PER_INDEX: usize = 16;

/// A set of keys: all that begin with one of the prefixes.
#[derive(Clone, Debug, Default)]
pub struct KeyPrefixes {
    packed: Vec<u8>,
    /// The offsets of the entries that share nothing.
    restarts: Vec<usize>,
}

/// Decodes entries one after the other.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Decoder<'a> {
    prefix: Vec<u8>,
    rest: &'a [u8],
}

impl Decoder<'_> {
    /// Moves `prefix` to the next entry, if there is one.
    fn advance(&mut self) -> bool {
        let [shared, length, rest @ ..] = self.rest else { return false };
        let (own, rest) = rest.split_at(usize::from(*length));
        self.prefix.truncate(usize::from(*shared));
        self.prefix.extend_from_slice(own);
        self.rest = rest;
        true
    }
}

#[derive(Default)]
struct Encoder {
    list: KeyPrefixes,
    last: Vec<u8>,
    count: usize,
}

impl Encoder {
    /// Prefixes come in ascending order.
    fn push(&mut self, prefix: &[u8]) {
        let prefix = &prefix[..prefix.len().min(PREFIX_BYTES_MAX)];
        if self.count > 0 && prefix.starts_with(&self.last) {
            return;
        }
        let restarts = self.count.is_multiple_of(RESTART_EVERY);
        self.list.restarts.extend(restarts.then_some(self.list.packed.len()));
        let shared = if restarts { 0 } else { shared_bytes(&self.last, prefix) };
        self.list.packed.extend([shared as u8, (prefix.len() - shared) as u8]);
        self.list.packed.extend_from_slice(&prefix[shared..]);
        prefix.clone_into(&mut self.last);
        self.count += 1;
    }

    fn finish(mut self) -> KeyPrefixes {
        self.list.packed.shrink_to_fit();
        self.list
    }
}

pub(super) fn shared_bytes(a: &[u8], b: &[u8]) -> usize {
    a.iter().zip(b).take_while(|(a, b)| a == b).count()
}

impl KeyPrefixes {
    /// The list of ascending `prefixes`.
    pub(super) fn from_sorted<'k>(prefixes: impl IntoIterator<Item = &'k [u8]>) -> Self {
        let mut encoder = Encoder::default();
        prefixes.into_iter().for_each(|prefix| encoder.push(prefix));
        encoder.finish()
    }

    /// The keys that are in any of `lists`.
    pub(super) fn union<'a>(lists: impl IntoIterator<Item = &'a KeyPrefixes>) -> Self {
        let begun = lists.into_iter().map(|list| list.decoder(0)).filter_map(|mut decoder| decoder.advance().then_some(Reverse(decoder)));
        let (mut heap, mut encoder) = (begun.collect::<BinaryHeap<_>>(), Encoder::default());
        while let Some(Reverse(mut least)) = heap.pop() {
            encoder.push(&least.prefix);
            heap.extend(least.advance().then_some(Reverse(least)));
        }
        encoder.finish()
    }

    /// A superset with shorter prefixes, of which each index has at most one in `divisor`.
    pub(super) fn shortened(&self, divisor: usize) -> Self {
        let (mut decoder, mut all, mut encoder) = (self.decoder(0), Vec::new(), Encoder::default());
        while decoder.advance() {
            all.push(decoder.prefix.clone());
        }
        for index in all.chunk_by(|a, b| shared_bytes(a, b) >= INDEX_PREFIX_BYTES) {
            // Two neighbours stay apart if they share fewer bytes than are kept.
            let mut shared: Vec<usize> = index.windows(2).map(|pair| shared_bytes(&pair[0], &pair[1])).collect();
            shared.sort_unstable();
            let length = shared.get((index.len() / divisor).max(KEPT_PER_INDEX) - 1).copied().unwrap_or(PREFIX_BYTES_MAX);
            index.iter().for_each(|prefix| encoder.push(&prefix[..prefix.len().min(length)]));
        }
        encoder.finish()
    }

    /// The memory that it takes.
    pub(super) fn bytes(&self) -> usize {
        self.packed.len() + size_of_val(&self.restarts[..])
    }

    /// The parts of `span` that are in the set, ascending.
    pub(super) fn within<'a>(&'a self, span: &'a Span) -> impl Iterator<Item = Span> + 'a {
        let entry = |at: usize| &self.packed[at + 2..][..usize::from(self.packed[at + 1])];
        let restart = self.restarts.partition_point(|at| entry(*at) <= &span.start[..]).saturating_sub(1);
        let mut decoder = self.decoder(self.restarts.get(restart).copied().unwrap_or(0));
        std::iter::from_fn(move || {
            while decoder.advance() && decoder.prefix[..] < span.end[..] {
                if decoder.prefix[..] >= span.start[..] || span.start.starts_with(&decoder.prefix) {
                    return Span::prefix(decoder.prefix.clone()).intersect(span);
                }
            }
            None
        })
    }

    fn decoder(&self, offset: usize) -> Decoder<'_> {
        Decoder { prefix: Vec::new(), rest: &self.packed[offset..] }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    use super::*;

    fn key() -> impl Strategy<Value = Vec<u8>> {
        (0..2_u8, vec(prop_oneof![0..4_u8, Just(0xff)], 3..7)).prop_map(|(index, rest)| [vec![index; INDEX_PREFIX_BYTES], rest].concat())
    }

    fn list(keys: &BTreeSet<Vec<u8>>) -> KeyPrefixes {
        KeyPrefixes::from_sorted(keys.iter().map(|key| &key[..]))
    }

    proptest! {
        #[test]
        fn a_union_has_the_keys_of_its_parts(sets in vec(btree_set(key(), 0..200), 0..4), start in key(), end in key(), probes in vec(key(), 50)) {
            let union = KeyPrefixes::union(&sets.iter().map(list).collect::<Vec<_>>());
            let span = Span::new(start, end);
            let (parts, wider): (Vec<_>, Vec<_>) = (union.within(&span).collect(), union.shortened(4).within(&span).collect());
            prop_assert!(parts.windows(2).all(|pair| pair[0].end <= pair[1].start));
            for probe in probes.iter().chain(sets.iter().flatten()) {
                let expected = span.contains(probe) && sets.iter().flatten().any(|prefix| probe.starts_with(prefix));
                prop_assert_eq!(parts.iter().any(|part| part.contains(probe)), expected);
                prop_assert!(!expected || wider.iter().any(|part| part.contains(probe)));
            }
        }
    }

    #[test]
    fn shortening_spares_an_index_with_few_keys() {
        let key = |index: u8, row: u32| [&[index; INDEX_PREFIX_BYTES][..], &row.to_be_bytes()].concat();
        let keys = (0..4000).map(|row| key(1, 7 * row)).chain((0..10).map(|row| key(2, row))).collect();
        let shortened = list(&keys).shortened(4);
        let count = |index: u8| shortened.within(&Span::prefix(vec![index])).count();
        assert_eq!((count(1), count(2)), (110, 10));
    }
}
