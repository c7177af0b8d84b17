//! Gaps: spans without any version or intent. Inserts with ascending keys learn from them that their keys are free.
//!
//! ```text
//!   load    a lock or insert found no version    the gap reaches from there to the next version, intent or write latch
//!   look    the key lies in a gap                → it has no version
//!   write   latch taken in a gap                 → the gap now begins after that key
//! ```
//! A load costs as much as a few look-ups, and random keys never use its gap. So hits pay for loads, and only one miss in [`UNPAID`] loads for free.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use meridian_clock::Timestamp;
use meridian_storage::mvcc::{self, Direction};
use meridian_storage::{Key, Reader, Span, StorageError};

use super::budget::Budget;
use crate::leaseholder::latches::Latches;

/// Gaps of one range. With more, those without a hit are dropped.
const GAPS_MAX: usize = 4096;
/// Loads under way in a range.
const LOADS_MAX: usize = 4;
/// Hits that pay for a load, and how many are remembered.
const PRICE: u32 = 8;
const CREDIT_MAX: u32 = 1 << 10;
const UNPAID: u32 = 32;
/// Longer keys bound no gap, so that every gap takes at most [`GAP_BYTES`].
const KEY_BYTES_MAX: usize = 96;
const GAP_BYTES: usize = 2 * KEY_BYTES_MAX + 128;

/// The keys above `after` and below the end under which it is stored.
#[derive(Debug)]
struct Gap {
    after: Vec<u8>,
    is_used: bool,
}

/// A gap that is being read. A write latch in `span` shortens it.
#[derive(Debug)]
struct Load {
    id: u64,
    span: Span,
}

impl Load {
    fn cut_at_key(&mut self, key: &Key) {
        if self.span.contains(key) {
            self.span.end = key.clone();
        }
    }

    fn cut_at_span(&mut self, span: &Span) {
        if self.span.overlaps(span) {
            self.span.end = span.start.clone().max(self.span.start.clone());
        }
    }
}

/// The gaps of one range.
#[derive(Debug)]
pub(crate) struct Gaps {
    /// They do not overlap.
    by_end: BTreeMap<Key, Gap>,
    loads: Vec<Load>,
    next_load: u64,
    credit: u32,
    unpaid: u32,
    budget: Arc<Budget>,
}

/// The first key in `span` that has a version or an intent; the span's end if there is none.
pub(crate) fn read_end(reader: &dyn Reader, span: &Span) -> Result<Key, StorageError> {
    let mut end = span.end.clone();
    mvcc::scan(reader, span, Timestamp::MAX, Direction::Forward, &mut |key, _| {
        end = Key::copy_from_slice(key);
        false
    })?;
    // An intent that becomes a version meanwhile is latched, which shortens the load.
    mvcc::intents(reader, &Span { start: span.start.clone(), end: end.clone() }, &mut |key, _| {
        end = Key::copy_from_slice(key);
        false
    })?;
    Ok(end)
}

impl Gaps {
    pub fn new(budget: Arc<Budget>) -> Self {
        Gaps { by_end: BTreeMap::new(), loads: Vec::new(), next_load: 0, credit: 0, unpaid: 0, budget }
    }

    /// The first gap that ends above `key`, with its end.
    fn next(&mut self, key: &[u8]) -> Option<(&Key, &mut Gap)> {
        if self.by_end.is_empty() {
            return None;
        }
        self.by_end.range_mut::<[u8], _>((Bound::Excluded(key), Bound::Unbounded)).next()
    }

    fn around(&mut self, key: &[u8]) -> Option<(&Key, &mut Gap)> {
        self.next(key).filter(|(_, gap)| gap.after[..] < *key)
    }

    /// Whether `key` certainly has no version and no intent. The caller holds the mutex, and has met no write latch on the key.
    pub fn contains(&mut self, key: &[u8]) -> bool {
        let Some((_, gap)) = self.around(key) else { return false };
        gap.is_used = true;
        self.credit = (self.credit + 1).min(CREDIT_MAX);
        true
    }

    /// The span to read for a gap after `key`, in a range that ends at `end`, if a load is due. [`Gaps::finish`] must follow.
    pub fn begin(&mut self, key: &Key, end: &Key, latches: &Latches) -> Option<(u64, Span)> {
        if self.loads.len() >= LOADS_MAX || key.len() > KEY_BYTES_MAX || !self.pay() {
            return None;
        }
        let mut load = Load { id: self.next_load, span: Span { start: Span::point(key.clone()).end, end: end.clone() } };
        let (keys, spans) = latches.writes();
        keys.for_each(|key| load.cut_at_key(key));
        spans.for_each(|span| load.cut_at_span(span));
        if load.span.is_empty() {
            return None;
        }
        self.next_load += 1;
        let begun = (load.id, load.span.clone());
        self.loads.push(load);
        Some(begun)
    }

    fn pay(&mut self) -> bool {
        if let Some(left) = self.credit.checked_sub(PRICE) {
            self.credit = left;
            return true;
        }
        self.unpaid = self.unpaid.wrapping_add(1);
        self.unpaid % UNPAID == 1 && self.budget.usage().1 > 0
    }

    /// Keeps the gap from `key` to the `end` that was read, as far as nothing was latched there meanwhile.
    pub fn finish(&mut self, id: u64, key: &Key, end: Option<Key>) {
        let Some(at) = self.loads.iter().position(|load| load.id == id) else { return };
        let span = self.loads.swap_remove(at).span;
        let Some(end) = end.map(|end| end.min(span.end)).filter(|end| *end > span.start && end.len() <= KEY_BYTES_MAX) else { return };
        while let Some((overlapping, _)) = self.next(key).filter(|(_, gap)| gap.after[..] < end[..]) {
            let overlapping = overlapping.clone();
            self.remove(&overlapping);
        }
        if self.by_end.len() >= GAPS_MAX {
            self.retain(|gap| std::mem::take(&mut gap.is_used));
        }
        if self.by_end.len() < GAPS_MAX && self.budget.take(GAP_BYTES) {
            self.by_end.insert(Key::copy_from_slice(&end), Gap { after: key.to_vec(), is_used: false });
        }
    }

    /// `keys` and what lies in `span` are about to change.
    pub fn forget(&mut self, keys: &[Key], span: Option<&Span>) {
        for load in &mut self.loads {
            keys.iter().for_each(|key| load.cut_at_key(key));
            span.into_iter().for_each(|span| load.cut_at_span(span));
        }
        for key in keys {
            let Some((end, gap)) = self.around(key) else { continue };
            if !gap.move_past(key, end) {
                let end = end.clone();
                self.remove(&end);
            }
        }
        let Some(span) = span else { return };
        while let Some((end, gap)) = self.next(&span.start).filter(|(_, gap)| gap.after[..] < span.end[..]) {
            if !gap.move_past(&span.end, end) {
                let end = end.clone();
                self.remove(&end);
            }
        }
    }

    fn remove(&mut self, end: &Key) {
        if self.by_end.remove(end).is_some() {
            self.budget.give(GAP_BYTES);
        }
    }

    fn retain(&mut self, mut keeps: impl FnMut(&mut Gap) -> bool) {
        let before = self.by_end.len();
        self.by_end.retain(|_, gap| keeps(gap));
        self.budget.give((before - self.by_end.len()) * GAP_BYTES);
    }

    /// Forgets everything.
    pub fn clear(&mut self) {
        self.loads.clear();
        self.retain(|_| false);
    }

    /// What it has taken of the budget.
    pub fn bytes(&self) -> usize {
        self.by_end.len() * GAP_BYTES
    }
}

impl Gap {
    /// Makes it begin after `key`. `false`: it has to be removed instead.
    fn move_past(&mut self, key: &[u8], end: &[u8]) -> bool {
        let stays = key < end && key.len() <= KEY_BYTES_MAX;
        if stays {
            self.after.clear();
            self.after.extend_from_slice(key);
        }
        stays
    }
}

impl Drop for Gaps {
    fn drop(&mut self) {
        self.clear();
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;
    use crate::leaseholder::latches::LatchSpec;

    fn key(n: u8) -> Key {
        Key::from(vec![n])
    }

    fn gaps() -> Gaps {
        let budget = Budget::default();
        budget.set(1 << 20);
        Gaps::new(Arc::new(budget))
    }

    #[test]
    fn ascending_inserts_need_one_load() {
        let (mut gaps, latches) = (gaps(), Latches::default());
        let (id, _) = gaps.begin(&key(10), &key(255), &latches).unwrap();
        gaps.finish(id, &key(10), Some(key(100)));
        for n in 11..100 {
            assert!(gaps.contains(&key(n)), "{n}");
            gaps.forget(&[key(n)], None);
            assert!(!gaps.contains(&key(n)), "{n}");
        }
        assert!(!gaps.contains(&key(100)));
    }

    #[test]
    fn misses_without_hits_seldom_load() {
        let (mut gaps, latches) = (gaps(), Latches::default());
        let mut load = |n| gaps.begin(&key(n), &key(255), &latches).map(|(id, _)| gaps.finish(id, &key(n), None));
        assert_eq!((0..128).filter_map(&mut load).count(), 128 / UNPAID as usize);
    }

    proptest! {
        /// Loads that answer late, and writes that are latched before they are applied: no key in a gap has been written.
        #[test]
        fn no_written_key_lies_in_a_gap(steps in prop::collection::vec((0..5_u8, 0..60_u8, 0..4_u8), 1..80)) {
            let (mut gaps, mut latches) = (gaps(), Latches::default());
            let (mut written, mut writing, mut loading) = (BTreeSet::new(), Vec::new(), Vec::new());
            for (id, (step, n, length)) in (1..).zip(steps) {
                gaps.credit = PRICE;
                match step {
                    0 => loading.extend(gaps.begin(&key(n), &key(255), &latches).map(|(id, span)| {
                        (id, key(n), written.iter().map(|n| key(*n)).find(|key| span.contains(key)).unwrap_or(span.end))
                    })),
                    1 if !loading.is_empty() => {
                        let (id, after, end) = loading.remove(usize::from(n) % loading.len());
                        gaps.finish(id, &after, Some(end));
                    }
                    2 => {
                        let mut spec = match length {
                            0 | 1 => LatchSpec { writes: vec![key(n)], ..LatchSpec::default() },
                            _ => LatchSpec { write_span: Some(Span::new(key(n), key(n + length))), ..LatchSpec::default() },
                        };
                        gaps.forget(&spec.writes, spec.write_span.as_ref());
                        if latches.acquire(id, &mut spec).is_ok() {
                            writing.push((id, n..n + length.max(1)));
                        }
                    }
                    _ if !writing.is_empty() => {
                        let (id, keys) = writing.remove(usize::from(n) % writing.len());
                        written.extend(keys);
                        latches.release(id);
                    }
                    _ => {}
                }
                prop_assert!(!written.iter().any(|n| gaps.contains(&key(*n))));
                prop_assert_eq!(gaps.bytes(), gaps.budget.usage().0);
            }
        }
    }
}
