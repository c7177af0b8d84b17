//! The keys at which a store has applied versions, by time. Garbage collection visits these keys instead of all.
//!
//! A version makes garbage when the horizon reaches it: the older versions of its key, and itself if it is a tombstone. So one visit for each write is
//! enough. Every replica keeps the list, so a new leaseholder has it too.
//!
//! Keys are kept in chunks, each with the span of its timestamps. Beyond [`BYTES_MAX`], neighbouring chunks merge into a *coarse* one with shorter
//! prefixes. Those may cover a whole table, so they become due less often, and together.
//!
//! The list is in memory only. It decides what collection looks at, never what it removes.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::Timestamp;
use parking_lot::Mutex;

use super::format;
use super::key_prefixes::{KeyPrefixes, PREFIX_BYTES_MAX, shared_bytes};
use crate::engine::{Batch, Space};
use crate::key::INDEX_PREFIX_BYTES;

/// Keys of one chunk.
const CHUNK_KEYS: usize = 4096;
/// The memory of all chunks: about a million keys.
const BYTES_MAX: usize = 8 << 20;
/// So many chunks merge into one of the size of each.
const MERGED_CHUNKS: usize = 4;
/// In a batch of so many changes, neighbours that differ only in their last byte share an entry.
const DENSE_BATCH_OPS: usize = 256;

/// See the module. The default is that of an empty store.
#[derive(Debug, Default)]
pub struct ChangedKeys {
    open: Mutex<OpenChunk>,
    closed: Mutex<Closed>,
    lacks_earlier: bool,
}

/// Keys in the order of their arrival.
#[derive(Debug, Default)]
struct OpenChunk {
    bytes: Vec<u8>,
    starts: Vec<usize>,
    /// The oldest and the newest timestamp.
    times: Option<(Timestamp, Timestamp)>,
    unescaped: Vec<u8>,
}

#[derive(Debug, Default)]
struct Closed {
    /// Oldest first.
    chunks: Vec<Chunk>,
    bytes: usize,
    /// The highest horizon so far. A chunk that arrives later counts as newer.
    horizon: Timestamp,
}

#[derive(Debug)]
struct Chunk {
    keys: Arc<KeyPrefixes>,
    oldest: Timestamp,
    newest: Timestamp,
    /// How often it was merged.
    level: u8,
}

impl ChangedKeys {
    /// The list of a store that may have versions already.
    pub(crate) fn of_used_store() -> Self {
        ChangedKeys { lacks_earlier: true, ..ChangedKeys::default() }
    }

    /// Whether the store may have versions from before it was opened.
    pub fn lacks_earlier_versions(&self) -> bool {
        self.lacks_earlier
    }

    /// Notes the versions of a batch that has just been applied.
    pub(crate) fn note(&self, batch: &Batch) {
        let mut open = None;
        for key in super::version_keys(batch) {
            if let Ok((length, ts)) = format::split_data_key(key) {
                open.get_or_insert_with(|| self.open.lock()).push(&key[..length], ts, batch.ops.len() >= DENSE_BATCH_OPS);
            }
        }
        if open.is_some_and(|open| open.starts.len() >= CHUNK_KEYS) {
            self.close_chunk();
        }
    }

    /// Notes the ascending versions of a file whose span held none before. A key with a single live version has no garbage, unless it has further
    /// versions in a neighbouring file.
    pub(crate) fn note_file(&self, versions: &[(&[u8], &[u8])]) {
        let prefix = |at: usize| versions.get(at).and_then(|(key, _)| Some(&key[..format::split_data_key(key).ok()?.0]));
        let mut kept = Batch::new();
        for (at, (key, value)) in versions.iter().enumerate() {
            let has_neighbour = |other: Option<&[u8]>| other.is_none_or(|other| Some(other) == prefix(at));
            if format::is_tombstone(value) || has_neighbour(at.checked_sub(1).and_then(prefix)) || has_neighbour(prefix(at + 1)) {
                kept.put(Space::Data, key.to_vec(), &[][..]);
            }
        }
        self.note(&kept);
    }

    /// Notes a key, by its engine prefix, that will have garbage at the horizon `due`.
    pub(super) fn note_key(&self, prefix: &[u8], due: Timestamp) {
        let mut open = self.open.lock();
        open.push(prefix, due, false);
        if open.starts.len() >= CHUNK_KEYS {
            drop(open);
            self.close_chunk();
        }
    }

    /// The keys to collect at `horizon`, if those of the horizon `after` were collected. Coarse chunks become due at multiples of `coarse_step`.
    pub fn due(&self, after: Timestamp, horizon: Timestamp, coarse_step: Duration) -> KeyPrefixes {
        self.close_chunk();
        let step = |ts: Timestamp| u128::from(ts.unix_nanos()) / coarse_step.as_nanos().max(1);
        let is_reached = |ts: Timestamp| after < ts && ts <= horizon;
        let is_due = |chunk: &&Chunk| match chunk.level {
            0 => is_reached(chunk.oldest) || is_reached(chunk.newest),
            _ => (step(after)..step(horizon)).contains(&step(chunk.newest)),
        };
        let due: Vec<_> = {
            let mut closed = self.closed.lock();
            closed.horizon = closed.horizon.max(horizon);
            closed.chunks.iter().filter(is_due).map(|chunk| chunk.keys.clone()).collect()
        };
        KeyPrefixes::union(due.iter().map(|keys| &**keys))
    }

    /// Forgets the versions below `before`.
    pub fn forget(&self, before: Timestamp) {
        let closed = &mut *self.closed.lock();
        closed.chunks.retain(|chunk| chunk.newest >= before);
        closed.bytes = closed.chunks.iter().map(|chunk| chunk.keys.bytes()).sum();
    }

    fn close_chunk(&self) {
        let OpenChunk { bytes, mut starts, times, .. } = std::mem::take(&mut *self.open.lock());
        let Some((oldest, newest)) = times else { return };
        starts.push(bytes.len());
        let mut keys: Vec<&[u8]> = starts.windows(2).map(|pair| &bytes[pair[0]..pair[1]]).collect();
        keys.sort_unstable();
        let keys = Arc::new(KeyPrefixes::from_sorted(keys));
        let mut closed = self.closed.lock();
        let least = closed.horizon.next();
        closed.bytes += keys.bytes();
        closed.chunks.push(Chunk { keys, oldest: oldest.max(least), newest: newest.max(least), level: 0 });
        if closed.bytes > BYTES_MAX {
            closed.merge_oldest();
        }
    }
}

impl OpenChunk {
    fn push(&mut self, prefix: &[u8], ts: Timestamp, is_dense: bool) {
        let Ok(key) = format::user_key(prefix, &mut self.unescaped) else { return };
        self.times = Some(self.times.map_or((ts, ts), |(oldest, newest)| (oldest.min(ts), newest.max(ts))));
        if let Some(start) = self.starts.last().copied().filter(|_| is_dense) {
            let (last, shared) = (self.bytes.len() - start, shared_bytes(&self.bytes[start..], key));
            if shared == last || shared + 1 == last && last == key.len() && shared >= INDEX_PREFIX_BYTES {
                return self.bytes.truncate(start + shared);
            }
        }
        self.starts.push(self.bytes.len());
        self.bytes.extend_from_slice(&key[..key.len().min(PREFIX_BYTES_MAX)]);
    }
}

impl Closed {
    /// Merges the oldest chunks of the lowest level that has enough.
    fn merge_oldest(&mut self) {
        let groups = self.chunks.windows(MERGED_CHUNKS).enumerate().filter(|(_, group)| group.iter().all(|c| c.level == group[0].level));
        let Some((at, group)) = groups.min_by_key(|(_, group)| group[0].level) else { return };
        let keys = Arc::new(KeyPrefixes::union(group.iter().map(|chunk| &*chunk.keys)).shortened(MERGED_CHUNKS));
        let newest = group.iter().map(|chunk| chunk.newest).fold(Timestamp::ZERO, Timestamp::max);
        self.bytes = self.bytes + keys.bytes() - group.iter().map(|chunk| chunk.keys.bytes()).sum::<usize>();
        let merged = Chunk { keys, oldest: newest, newest, level: group[0].level.saturating_add(1) };
        self.chunks.splice(at..at + MERGED_CHUNKS, [merged]);
    }
}

#[cfg(test)]
mod tests {
    use super::super::{AttemptId, put_version};
    use super::*;
    use crate::key::Span;

    const STEP: Duration = Duration::from_secs(100);

    fn at(seconds: u64) -> Timestamp {
        Timestamp::from_unix_nanos(1_800_000_000_000_000_000).plus(Duration::from_secs(seconds))
    }

    fn write(changed: &ChangedKeys, keys: impl IntoIterator<Item = Vec<u8>>, seconds: u64) {
        let mut batch = Batch::new();
        keys.into_iter().for_each(|key| put_version(&mut batch, &key, at(seconds), AttemptId(1), None));
        changed.note(&batch);
    }

    fn due(changed: &ChangedKeys, after: u64, horizon: u64) -> Vec<Span> {
        changed.due(at(after), at(horizon), STEP).within(&Span::all()).collect()
    }

    fn row(bytes: &[u8]) -> Vec<u8> {
        [&[0x10; INDEX_PREFIX_BYTES], bytes].concat()
    }

    #[test]
    fn a_key_is_due_once_and_a_late_version_is_not_lost() {
        let changed = ChangedKeys::default();
        write(&changed, [row(b"a\0")], 10);
        assert_eq!(due(&changed, 0, 9), []);
        assert_eq!(due(&changed, 9, 10), [Span::prefix(row(b"a\0"))]);
        assert_eq!(due(&changed, 10, 20), []);
        write(&changed, [row(b"b")], 5);
        assert_eq!(due(&changed, 20, 21), [Span::prefix(row(b"b"))]);
        assert_eq!(due(&changed, 0, 21).len(), 2, "for a new lease");
        changed.forget(at(15));
        assert_eq!(due(&changed, 0, 21).len(), 1);
    }

    #[test]
    fn a_load_of_ascending_keys_takes_few_entries() {
        let changed = ChangedKeys::default();
        write(&changed, (0..2560_u32).map(|id| row(&id.to_be_bytes())), 1);
        assert_eq!(due(&changed, 0, 1).len(), 10);
    }

    #[test]
    fn memory_is_bounded_and_no_key_is_lost() {
        let key = |id: u64| row(&id.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes().repeat(12));
        let changed = ChangedKeys::default();
        for second in 0..40 {
            write(&changed, (0..4096).map(|id| key(second << 16 | id)), second + 1);
        }
        assert!(changed.closed.lock().bytes <= BYTES_MAX + (1 << 20));
        let mut spans = due(&changed, 0, 50);
        assert!(!spans.iter().any(|span| span.contains(&key(0))), "the oldest chunks are coarse, and wait for the next step");
        spans = KeyPrefixes::union([&changed.due(at(0), at(50), STEP), &changed.due(at(50), at(150), STEP)]).within(&Span::all()).collect();
        for key in (0..40).flat_map(|second| (0..4096).map(move |id| key(second << 16 | id))) {
            assert!(spans[spans.partition_point(|span| span.end[..] <= key[..])].contains(&key));
        }
    }
}
