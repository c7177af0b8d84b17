//! The range cache: descriptors by end key, and who is believed to hold each lease. A wrong entry costs a redirect, never an answer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use meridian_replication::api::{NodeId, RangeDescriptor, RangeId};
use meridian_storage::Key;
use rustc_hash::FxHashMap;

use super::voters;

/// Descriptors kept. Beyond that, each new one evicts one that was not used lately (the CLOCK algorithm).
const RANGES_MAX: usize = 100_000;

/// A range as cached.
#[derive(Clone, Debug)]
pub(super) struct Cached {
    pub descriptor: Arc<RangeDescriptor>,
    leaseholder: Option<NodeId>,
    /// The node that probably holds the lease, for the first try.
    likely: Option<NodeId>,
    /// Failed tries since somebody last named the leaseholder: walks over the voters.
    pub tries: u32,
}

impl Cached {
    /// The node to ask.
    pub fn target(&self) -> Option<NodeId> {
        if let Some(node) = self.leaseholder.or(self.likely) {
            return Some(node);
        }
        let voters = voters(&self.descriptor);
        (!voters.is_empty()).then(|| voters[self.tries as usize % voters.len()])
    }
}

#[derive(Debug)]
struct Slot {
    cached: Cached,
    /// A lookup has found it since the clock hand last passed.
    is_used: AtomicBool,
}

impl Slot {
    fn hit(&self) -> Cached {
        // Most hits only read, so that cores share the cache line.
        if !self.is_used.load(Ordering::Relaxed) {
            self.is_used.store(true, Ordering::Relaxed);
        }
        self.cached.clone()
    }
}

/// Descriptors by end key.
#[derive(Debug, Default)]
pub(super) struct RangeCache {
    by_end: BTreeMap<Key, Slot>,
    /// The end key at which the search for an unused descriptor goes on.
    hand: Key,
    ends: FxHashMap<RangeId, Key>,
    /// Up to which generation descriptors of a range have led nowhere.
    refuted: FxHashMap<RangeId, u64>,
}

impl RangeCache {
    /// The range that holds `key`, if cached.
    pub fn get(&self, key: &[u8]) -> Option<Cached> {
        let (_, slot) = self.by_end.range::<[u8], _>((std::ops::Bound::Excluded(key), std::ops::Bound::Unbounded)).next()?;
        slot.cached.descriptor.span.contains(key).then(|| slot.hit())
    }

    /// The range that holds the keys right below `end`, if cached.
    pub fn below(&self, end: &[u8]) -> Option<Cached> {
        let (_, slot) = self.by_end.range::<[u8], _>((std::ops::Bound::Included(end), std::ops::Bound::Unbounded)).next()?;
        (slot.cached.descriptor.span.start[..] < *end).then(|| slot.hit())
    }

    /// Learns what somebody near has heard of a range, and who leads it if he knows, unless that has led nowhere before.
    pub(crate) fn insert_hint(&mut self, descriptor: &RangeDescriptor, leader: Option<NodeId>) {
        if self.refuted.get(&descriptor.id).is_some_and(|generation| *generation >= descriptor.generation) {
            return;
        }
        self.insert(descriptor);
        if let Some(cached) = self.of_range(descriptor.id).filter(|_| leader.is_some()) {
            cached.leaseholder = leader;
        }
    }

    /// Learns the descriptor of the range that holds `key`, and who probably leads it, if an older one is cached. Answers whether that was so.
    pub fn renew(&mut self, key: &[u8], descriptor: &RangeDescriptor, likely: Option<NodeId>) -> bool {
        let is_news = descriptor.span.contains(key) && self.get(key).is_some_and(|old| old.descriptor.generation < descriptor.generation);
        if is_news {
            self.insert(descriptor);
            self.guess_leader(descriptor.id, likely);
        }
        is_news
    }

    /// Notes which node probably leads a range, until an answer confirms or corrects it.
    pub(crate) fn guess_leader(&mut self, range: RangeId, likely: Option<NodeId>) {
        if let Some(cached) = self.of_range(range).filter(|cached| cached.tries == 0) {
            cached.likely = likely;
        }
    }

    /// Whether nobody has said who leads a range.
    pub(crate) fn is_guess(&self, range: RangeId) -> bool {
        self.ends.get(&range).and_then(|end| self.by_end.get(end)).is_some_and(|slot| slot.cached.leaseholder.is_none())
    }

    /// The node to ask about a range.
    pub fn target_of(&self, range: RangeId) -> Option<NodeId> {
        self.by_end.get(self.ends.get(&range)?)?.cached.target()
    }

    fn of_range(&mut self, range: RangeId) -> Option<&mut Cached> {
        self.by_end.get_mut(self.ends.get(&range)?).map(|slot| &mut slot.cached)
    }

    /// Learns a descriptor; what it overlaps is older or goes too, unless it is of the same range and newer.
    pub fn insert(&mut self, descriptor: &RangeDescriptor) {
        let mut leaseholder = None;
        if let Some(end) = self.ends.get(&descriptor.id)
            && let Some(Slot { cached: old, .. }) = self.by_end.get(end)
        {
            if old.descriptor.generation > descriptor.generation {
                return;
            }
            leaseholder = old.leaseholder;
        }
        let overlapping: Vec<Key> = self
            .by_end
            .range::<[u8], _>((std::ops::Bound::Excluded(&descriptor.span.start[..]), std::ops::Bound::Unbounded))
            .take_while(|(_, slot)| slot.cached.descriptor.span.start < descriptor.span.end)
            .map(|(end, _)| end.clone())
            .collect();
        for end in overlapping {
            self.remove(&end);
        }
        if let Some(end) = self.ends.get(&descriptor.id).cloned() {
            self.remove(&end);
        }
        if self.by_end.len() >= RANGES_MAX {
            self.evict_unused();
        }
        self.ends.insert(descriptor.id, descriptor.span.end.clone());
        let cached = Cached { descriptor: Arc::new(descriptor.clone()), leaseholder, likely: None, tries: 0 };
        self.by_end.insert(descriptor.span.end.clone(), Slot { cached, is_used: AtomicBool::new(true) });
    }

    fn evict_unused(&mut self) {
        let mut round = self.by_end.range(self.hand.clone()..).chain(&self.by_end).chain(&self.by_end);
        let unused = round.find(|(_, slot)| !slot.is_used.swap(false, Ordering::Relaxed)).map(|(end, _)| end.clone());
        if let Some(end) = unused {
            self.remove(&end);
            self.hand = end;
        }
    }

    fn remove(&mut self, end: &Key) {
        if let Some(old) = self.by_end.remove(end) {
            self.ends.remove(&old.cached.descriptor.id);
        }
    }

    /// Forgets the range that holds `key`, as it was known here.
    pub fn evict(&mut self, key: &[u8]) {
        if let Some(cached) = self.get(key) {
            self.refute(&cached.descriptor);
        }
    }

    fn refute(&mut self, descriptor: &RangeDescriptor) {
        if self.refuted.len() >= RANGES_MAX {
            // A forgotten refutation costs one more redirect.
            self.refuted.clear();
        }
        self.refuted.insert(descriptor.id, descriptor.generation);
        self.remove(&descriptor.span.end);
    }

    /// Somebody refused and named the leaseholder, or did not know it.
    pub(crate) fn redirect(&mut self, range: RangeId, leader: Option<NodeId>) {
        let Some(cached) = self.of_range(range) else { return };
        (cached.leaseholder, cached.likely) = (leader, None);
        cached.tries = cached.tries.wrapping_add(1);
        // After many redirects in vain the membership itself may have moved.
        if cached.tries > 16 {
            let descriptor = cached.descriptor.clone();
            self.refute(&descriptor);
        }
    }

    /// The node asked last does not answer.
    pub(crate) fn next_target(&mut self, range: RangeId) {
        self.redirect(range, None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use meridian_replication::api::{ReplicaDescriptor, ReplicaId, ReplicaRole};
    use meridian_storage::Span;

    fn range(id: u64, start: &'static str, end: &'static str, generation: u64) -> RangeDescriptor {
        let replicas = (1..=3).map(|n| ReplicaDescriptor { node: NodeId(n), id: ReplicaId(n.into()), role: ReplicaRole::Voter }).collect();
        RangeDescriptor { id: RangeId(id), span: Span::new(start, end), replicas, next_replica: ReplicaId(4), generation, span_epoch: 0 }
    }

    #[test]
    fn heals_after_a_split_and_walks_over_voters() {
        let mut cache = RangeCache::default();
        cache.insert(&range(1, "a", "z", 1));
        cache.redirect(RangeId(1), Some(NodeId(3)));
        assert_eq!(cache.get(b"q").and_then(|c| c.target()), Some(NodeId(3)));
        cache.insert(&range(1, "a", "m", 2));
        assert!(cache.get(b"q").is_none());
        assert_eq!(cache.get(b"b").and_then(|c| c.target()), Some(NodeId(3)));
        cache.insert(&range(1, "a", "z", 1)); // late news
        assert!(cache.get(b"q").is_none());
        cache.insert(&range(2, "m", "z", 2));
        let first = cache.get(b"q").and_then(|c| c.target());
        cache.next_target(RangeId(2));
        assert_ne!(cache.get(b"q").and_then(|c| c.target()), first);
        assert!(cache.get(b"z").is_none());
    }

    #[test]
    fn a_full_cache_keeps_the_ranges_in_use() {
        let key = |n: usize| Key::from(n.to_be_bytes().to_vec());
        let nth = |n: usize| RangeDescriptor { span: Span::new(key(n), key(n + 1)), ..range(n as u64, "", "", 1) };
        let (mut cache, hot) = (RangeCache::default(), key(RANGES_MAX / 2));
        for n in 0..3 * RANGES_MAX {
            cache.insert(&nth(n));
            assert!(n < RANGES_MAX / 2 || cache.get(&hot).is_some(), "after {n}");
            assert_eq!([cache.by_end.len(), cache.ends.len()], [RANGES_MAX.min(n + 1); 2]);
        }
    }

    #[test]
    fn a_hint_is_used_until_it_fails() {
        let mut cache = RangeCache::default();
        let target = |cache: &RangeCache| cache.get(b"q").and_then(|c| c.target());
        cache.insert_hint(&range(1, "a", "z", 3), None);
        assert!(cache.is_guess(RangeId(1)));
        cache.guess_leader(RangeId(1), Some(NodeId(3)));
        assert_eq!(target(&cache), Some(NodeId(3)));
        cache.redirect(RangeId(1), Some(NodeId(2)));
        assert_eq!((target(&cache), cache.is_guess(RangeId(1))), (Some(NodeId(2)), false));
        cache.evict(b"q");
        cache.insert_hint(&range(1, "a", "z", 3), Some(NodeId(2)));
        assert!(cache.get(b"q").is_none(), "it was refuted");
        cache.insert_hint(&range(1, "a", "z", 4), Some(NodeId(1)));
        assert_eq!(target(&cache), Some(NodeId(1)));
        cache.evict(b"q");
        cache.insert(&range(1, "a", "z", 4));
        assert!(cache.get(b"q").is_some(), "range addressing itself says so");
    }
}
