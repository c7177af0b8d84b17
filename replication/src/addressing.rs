//! Range addressing: where a key's range is, itself data in ranges.
//!
//! ```text
//!   0x01 ‖ end key of a range  →  its descriptor (postcard)
//! ```
//! The range of `k` is the first entry whose end key lies above `k`: one seek to `0x01 ‖ k ‖ 0x00`. The address of the first range
//! comes from gossip, everything else from here.
//!
//! From cluster version 10 this space splits like any other. The addresses of its own ranges sort first, and stay in the first range. So a lookup has
//! two levels at most.
//!
//! The leaseholder publishes after every split, merge and membership change and when its lease starts (its predecessor may have died
//! before it could). Entries are caches with a version: a writer replaces an entry only by one of a higher generation. That is
//! sound across ranges too, because both halves of a split take a generation above that of the whole, and a merged range one above those of its parts, so of two
//! descriptors that overlap the higher generation is always the newer. A reader that was sent to the wrong place learns so from the replica it asks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use futures::StreamExt as _;
use meridian_clock::{Entropy, TaskGroup};
use meridian_storage::key::{CLUSTER_PREFIX, META_PREFIX};
use meridian_storage::{Key, Span, Version};
use parking_lot::Mutex;
use rand::Rng as _;
use tokio::sync::Notify;

use crate::api::{RangeDescriptor, RangeId, SystemError, SystemKv};

/// First and longest pause between two attempts to publish.
const RETRY_MIN: Duration = Duration::from_millis(20);
const RETRY_MAX: Duration = Duration::from_secs(2);

/// Descriptors that are published together.
const BATCH_MAX: usize = 256;
/// From this many on, one scan finds out which of them are news. After a failover hardly any is.
const SCANNED_FROM: usize = 16;
/// Descriptors that are written at the same time.
const WRITES_AT_ONCE: usize = 8;

/// Where the address of the range that ends at `end` is kept.
pub fn address_key(end: &[u8]) -> Key {
    let mut key = BytesMut::with_capacity(1 + end.len());
    key.put_u8(META_PREFIX);
    key.put_slice(end);
    key.freeze()
}

/// The span of addresses to search for the range of `key`: its first entry is the answer.
pub(crate) fn lookup_span(key: &[u8]) -> Span {
    let mut start = BytesMut::with_capacity(2 + key.len());
    start.put_u8(META_PREFIX);
    start.put_slice(key);
    start.put_u8(0);
    Span::new(start.freeze(), Bytes::from_static(&[META_PREFIX + 1]))
}

/// The address of the last range of addresses. It is the last key that must be in the first range.
const LAST_ROOT_KEY: &[u8] = &[META_PREFIX, CLUSTER_PREFIX];

/// Whether `key` is an address or lies before them. Its range is the first one, or has its address there.
pub(crate) fn in_first_range(key: &[u8]) -> bool {
    key.first().is_none_or(|first| *first <= META_PREFIX)
}

/// Whether a range may begin at `key`. Older binaries look for all addresses in the first range.
pub(crate) fn may_split_at(key: &[u8], active: Version) -> bool {
    !in_first_range(key) || key > LAST_ROOT_KEY && active >= Version::LARGE_CLUSTERS
}

/// A descriptor as an address entry.
pub fn encode_descriptor(descriptor: &RangeDescriptor) -> Bytes {
    // Serialising plain data into memory cannot fail.
    postcard::to_allocvec(descriptor).unwrap_or_default().into()
}

/// The descriptor of an address entry; `Err` says what is wrong with the bytes.
pub fn decode_descriptor(bytes: &[u8]) -> Result<RangeDescriptor, SystemError> {
    postcard::from_bytes(bytes).map_err(|e| SystemError(format!("range address does not decode: {e}")))
}

/// Publishes the descriptors of ranges this node leads, newest generation only, until acknowledged.
#[derive(Debug, Default)]
pub(crate) struct AddressPublisher {
    queue: Mutex<BTreeMap<RangeId, Arc<RangeDescriptor>>>,
    /// Taken from the queue, and not published yet.
    taken: std::sync::atomic::AtomicUsize,
    wake: Notify,
}

impl AddressPublisher {
    /// Queues a descriptor; an older one of the same range that still waits is forgotten.
    pub fn publish(&self, descriptor: Arc<RangeDescriptor>) {
        let mut queue = self.queue.lock();
        let newer = queue.get(&descriptor.id).is_none_or(|old| old.generation <= descriptor.generation);
        if newer {
            queue.insert(descriptor.id, descriptor);
        }
        drop(queue);
        self.wake.notify_one();
    }

    /// How many descriptors wait.
    pub(crate) fn backlog(&self) -> usize {
        self.queue.lock().len() + self.taken.load(std::sync::atomic::Ordering::Relaxed)
    }

    /// Starts publishing through `kv`.
    pub fn start(self: &Arc<Self>, kv: Arc<dyn SystemKv>, entropy: &Entropy, tasks: &TaskGroup) {
        let this = self.clone();
        let mut rng = entropy.fork("addressing").rng();
        tasks.spawn(async move {
            let mut pause = RETRY_MIN;
            loop {
                if this.backlog() == 0 {
                    this.wake.notified().await;
                } else if this.publish_queued(&*kv).await {
                    pause = RETRY_MIN;
                } else {
                    tokio::time::sleep(pause.mul_f64(rng.random_range(0.5..1.0))).await;
                    pause = (pause * 2).min(RETRY_MAX);
                }
            }
        });
    }

    /// Publishes all that is queued now. After a failure it queues the rest again, and returns `false`.
    async fn publish_queued(&self, kv: &dyn SystemKv) -> bool {
        let note_left = |left: usize| self.taken.store(left, std::sync::atomic::Ordering::Relaxed);
        let mut left: Vec<Arc<RangeDescriptor>> = std::mem::take(&mut *self.queue.lock()).into_values().collect();
        left.sort_by(|a, b| b.span.start.cmp(&a.span.start));
        // The other writes may have to find these ranges.
        let of_addresses: Vec<_> = left.extract_if(.., |descriptor| descriptor.span.start.first() == Some(&META_PREFIX)).collect();
        note_left(left.len() + of_addresses.len());
        let mut failed = publish_batch(kv, of_addresses).await;
        while !left.is_empty() && failed.is_empty() {
            note_left(left.len());
            failed = publish_batch(kv, left.split_off(left.len().saturating_sub(BATCH_MAX))).await;
        }
        let is_done = failed.is_empty();
        failed.into_iter().chain(left).for_each(|descriptor| self.publish(descriptor));
        note_left(0);
        is_done
    }
}

/// Returns the descriptors that were not published. The first failure ends the batch.
async fn publish_batch(kv: &dyn SystemKv, mut batch: Vec<Arc<RangeDescriptor>>) -> Vec<Arc<RangeDescriptor>> {
    if batch.len() >= SCANNED_FROM && remove_published(kv, &mut batch).await.is_err() {
        return batch;
    }
    let writes: Vec<_> = batch.iter().map(|descriptor| publish_one(kv, descriptor)).collect();
    let mut outcomes = futures::stream::iter(writes).buffered(WRITES_AT_ONCE);
    let mut published = 0;
    while let Some(outcome) = outcomes.next().await {
        if let Err(error) = outcome {
            tracing::debug!(range = %batch[published].id, %error, "address not published yet");
            break;
        }
        published += 1;
    }
    batch[published..].to_vec()
}

/// Removes the descriptors for which [`publish_one`] would write nothing.
async fn remove_published(kv: &dyn SystemKv, batch: &mut Vec<Arc<RangeDescriptor>>) -> Result<(), SystemError> {
    let (first, last) = (batch.iter().map(|d| &d.span.start).min(), batch.iter().map(|d| &d.span.end).max());
    let Some((first, last)) = first.zip(last) else { return Ok(()) };
    let stored = kv.scan(Span::new(lookup_span(first).start, lookup_span(last).start)).await?;
    batch.retain(|descriptor| {
        let start = lookup_span(&descriptor.span.start).start;
        let next = stored.get(stored.partition_point(|(key, _)| *key < start));
        let is_current = |value: &[u8]| decode_descriptor(value).is_ok_and(|found| found.generation >= descriptor.generation);
        !next.is_some_and(|(key, value)| *key == address_key(&descriptor.span.end) && is_current(value))
    });
    Ok(())
}

/// Writes one descriptor unless a newer one is there, and removes older entries inside its span.
async fn publish_one(kv: &dyn SystemKv, descriptor: &RangeDescriptor) -> Result<(), SystemError> {
    let key = address_key(&descriptor.span.end);
    let bytes = encode_descriptor(descriptor);
    loop {
        let current = kv.get(key.clone()).await?;
        if let Some(current) = &current {
            // An entry that does not decode is overwritten: it helps nobody.
            if decode_descriptor(current).is_ok_and(|d| d.generation >= descriptor.generation) {
                break;
            }
        }
        if kv.compare_and_set(key.clone(), current, Some(bytes.clone())).await? {
            break;
        }
    }
    let mut inside = lookup_span(&descriptor.span.start);
    inside.end = key;
    for (stale, value) in kv.scan(inside).await? {
        if decode_descriptor(&value).map_or(true, |d| d.generation < descriptor.generation) {
            // Lost races are fine: whoever changed the entry knew better.
            kv.compare_and_set(stale, Some(value), None).await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use async_trait::async_trait;

    use super::*;
    use crate::api::{ReplicaId, SystemError};

    #[derive(Debug, Default)]
    struct Map(Mutex<BTreeMap<Key, Bytes>>);

    #[async_trait]
    impl SystemKv for Map {
        async fn get(&self, key: Key) -> Result<Option<Bytes>, SystemError> {
            Ok(self.0.lock().get(&key).cloned())
        }
        async fn scan(&self, span: Span) -> Result<Vec<(Key, Bytes)>, SystemError> {
            Ok(self.0.lock().range(span.start..span.end).map(|(k, v)| (k.clone(), v.clone())).collect())
        }
        async fn compare_and_set(&self, key: Key, expected: Option<Bytes>, new: Option<Bytes>) -> Result<bool, SystemError> {
            let mut map = self.0.lock();
            if map.get(&key) != expected.as_ref() {
                return Ok(false);
            }
            match new {
                Some(new) => drop(map.insert(key, new)),
                None => drop(map.remove(&key)),
            }
            Ok(true)
        }
    }

    fn range(id: u64, start: &'static str, end: &'static str, generation: u64) -> RangeDescriptor {
        let span = Span::new(Bytes::from_static(start.as_bytes()), Bytes::from_static(end.as_bytes()));
        RangeDescriptor { id: RangeId(id), span, replicas: Vec::new(), next_replica: ReplicaId(1), generation, span_epoch: 0 }
    }

    /// The range that addressing gives for `key`.
    async fn lookup(kv: &Map, key: &str) -> Option<u64> {
        let found = kv.scan(lookup_span(key.as_bytes())).await.unwrap();
        found.first().map(|(_, value)| decode_descriptor(value).unwrap().id.0)
    }

    #[tokio::test]
    async fn newer_descriptors_win_in_whatever_order_they_come() {
        let whole = range(3, "b", "y", 1);
        let left = range(3, "b", "m", 2);
        let right = range(9, "m", "y", 2);
        let moved = range(9, "m", "y", 3);
        for order in [[&whole, &left, &right, &moved], [&moved, &right, &left, &whole], [&right, &whole, &moved, &left]] {
            let kv = Map::default();
            for descriptor in order {
                publish_one(&kv, descriptor).await.unwrap();
            }
            assert_eq!(lookup(&kv, "b").await, Some(3));
            assert_eq!(lookup(&kv, "lzzz").await, Some(3));
            assert_eq!(lookup(&kv, "m").await, Some(9));
            assert_eq!(lookup(&kv, "y").await, None);
            assert_eq!(kv.scan(Span::prefix(vec![META_PREFIX])).await.unwrap().len(), 2);
        }
    }

    #[test]
    fn the_addresses_of_the_ranges_of_addresses_stay_in_the_first_range() {
        let (table, newest) = (address_key(b"\x10table"), Version::LARGE_CLUSTERS);
        assert!(may_split_at(&table, newest) && !may_split_at(&table, Version::SPILLED_WRITES));
        assert!(!may_split_at(&address_key(&table), newest) && !may_split_at(&address_key(&[CLUSTER_PREFIX]), newest));
        assert!(may_split_at(b"\x10table", Version::OLDEST));
    }

    #[tokio::test]
    async fn one_scan_finds_the_descriptors_that_are_news() {
        let kv = Map::default();
        for descriptor in [range(1, "b", "d", 2), range(2, "d", "f", 2), range(3, "f", "h", 2), range(4, "h", "k", 2)] {
            publish_one(&kv, &descriptor).await.unwrap();
        }
        let mut batch = [range(1, "b", "d", 2), range(2, "d", "f", 3), range(3, "f", "k", 3), range(5, "k", "m", 1)].map(Arc::new).to_vec();
        remove_published(&kv, &mut batch).await.unwrap();
        assert_eq!(batch.iter().map(|descriptor| descriptor.id.0).collect::<Vec<_>>(), [2, 3, 5]);
    }

    #[tokio::test]
    async fn a_merged_range_takes_the_place_of_its_parts() {
        let (left, right, both) = (range(3, "b", "m", 4), range(9, "m", "y", 7), range(3, "b", "y", 8));
        for order in [[&left, &right, &both], [&both, &left, &right], [&right, &both, &left]] {
            let kv = Map::default();
            for descriptor in order {
                publish_one(&kv, descriptor).await.unwrap();
            }
            // Late news of the left one may leave an entry, which leads to the same range.
            assert_eq!((lookup(&kv, "b").await, lookup(&kv, "m").await), (Some(3), Some(3)));
        }
    }
}
