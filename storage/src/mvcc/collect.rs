//! Collection of old versions, and checksums of a span.
//!
//! ```text
//!   versions of one key, newest left          horizon
//!        v9        v7                            │   v5       v4      v2
//!        keep      keep                          │   keep     ✗       ✗        reads at or above the horizon see v5
//!        keep      keep                          │  (v5 ✗)    ✗       ✗        the same, if v5 is a tombstone
//! ```
//! Nothing above the horizon is touched, and the horizon never passes a protected timestamp ([`collection_horizon`]). Removal
//! is a batch like any other: it is replicated, so replicas stay identical.

use std::time::Duration;

use bytes::Bytes;
use meridian_clock::Timestamp;

use super::format::{self, KeyBuf};
use super::{ChangedKeys, Direction, KeyPrefixes, read};
use crate::engine::{Batch, Cursor, Reader, Result, Space};
use crate::key::{Key, Span};

/// Entries that the walk steps over on its way to the next key, before it seeks.
const STEPS_BEFORE_SEEK: usize = 4;
/// A seek counts as this many visits.
const SEEK_VISITS: usize = 32;

/// How much one call of [`collect`] does.
#[derive(Clone, Copy, Debug)]
pub struct CollectLimits {
    /// Versions removed at most.
    pub(crate) removals_max: usize,
    /// Versions looked at, at most (checked between keys).
    pub(crate) visits_max: usize,
}

impl Default for CollectLimits {
    fn default() -> Self {
        CollectLimits { removals_max: 1_000, visits_max: 50_000 }
    }
}

/// What [`collect`] did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Collected {
    /// Versions whose removal was added to the batch.
    pub removed: usize,
    /// Versions looked at.
    pub(crate) visited: usize,
    /// Where to go on; `None` when the span is done.
    pub resume: Option<Key>,
}

/// The timestamp at and above which every read must stay possible: `ttl` before `now`, and never above anything protected (the read
/// timestamp of a backup, a changefeed, an open transaction).
pub fn collection_horizon(now: Timestamp, ttl: Duration, protected: impl IntoIterator<Item = Timestamp>) -> Timestamp {
    protected.into_iter().fold(now.minus(ttl), Timestamp::min)
}

/// Adds to `batch` the removal of versions in `span` that no read at or above `horizon` can see.
///
/// Stops at the limits; the removals so far are complete in themselves and `resume` says where to go on.
pub fn collect(reader: &dyn Reader, span: &Span, horizon: Timestamp, limits: CollectLimits, batch: &mut Batch) -> Result<Collected> {
    collect_until_due(reader, span, horizon, limits, batch).map(|(done, _)| done)
}

/// [`collect`], and the least horizon at which the keys that it has looked at have more to remove. That is [`Timestamp::MAX`] if they never will.
pub fn collect_until_due(
    reader: &dyn Reader,
    span: &Span,
    horizon: Timestamp,
    limits: CollectLimits,
    batch: &mut Batch,
) -> Result<(Collected, Timestamp)> {
    let mut due = Timestamp::MAX;
    let note = &mut |_: &[u8], first: Timestamp, _| due = due.min(first);
    let done = Walk { horizon, limits, batch, done: Collected::default(), note }.over(reader, span, std::iter::once(span.clone()))?;
    Ok((done, due))
}

/// [`collect`], for versions that `changed` does not know. It learns which keys will have garbage at a later horizon.
pub fn collect_and_note(
    reader: &dyn Reader,
    span: &Span,
    changed: &ChangedKeys,
    horizon: Timestamp,
    limits: CollectLimits,
    batch: &mut Batch,
) -> Result<Collected> {
    let note = &mut |prefix: &[u8], _, last: Timestamp| changed.note_key(prefix, last);
    Walk { horizon, limits, batch, done: Collected::default(), note }.over(reader, span, std::iter::once(span.clone()))
}

/// [`collect`] of those keys of `span` that are among `keys`.
pub fn collect_keys(
    reader: &dyn Reader,
    span: &Span,
    keys: &KeyPrefixes,
    horizon: Timestamp,
    limits: CollectLimits,
    batch: &mut Batch,
) -> Result<Collected> {
    Walk { horizon, limits, batch, done: Collected::default(), note: &mut |_, _, _| {} }.over(reader, span, keys.within(span))
}

/// One page of collection.
struct Walk<'a> {
    horizon: Timestamp,
    limits: CollectLimits,
    batch: &'a mut Batch,
    done: Collected,
    /// Is told the engine prefix of each key that will have more garbage, with the first and the last horizon at which it will.
    note: &'a mut dyn FnMut(&[u8], Timestamp, Timestamp),
}

impl Walk<'_> {
    /// Walks `parts`, which ascend within `span`.
    fn over(mut self, reader: &dyn Reader, span: &Span, parts: impl Iterator<Item = Span>) -> Result<Collected> {
        let mut parts = parts.filter(|part| !part.is_empty()).peekable();
        let Some(first) = parts.peek() else { return Ok(self.done) };
        let mut cursor = reader.uncached_cursor(Space::Data, &format::engine_bound(&first.start), &format::engine_bound(&span.end))?;
        let mut prefix = KeyBuf::new();
        cursor.seek_to_first();
        for part in parts {
            let (lower, upper) = format::engine_span(&part);
            self.move_to(&mut *cursor, &lower);
            while cursor.valid() && (*cursor.key() < *upper || self.is_full()) {
                let (n, _) = format::split_data_key(cursor.key())?;
                prefix.clear();
                prefix.extend_from_slice(&cursor.key()[..n]);
                if self.is_full() || !self.visit_key(&mut *cursor, &prefix)? {
                    self.done.resume = Some(Bytes::copy_from_slice(format::user_key(&prefix, &mut Vec::new())?));
                    return Ok(self.done);
                }
            }
            if !cursor.valid() {
                break;
            }
        }
        cursor.status().map(|()| self.done)
    }

    fn is_full(&self) -> bool {
        self.done.visited >= self.limits.visits_max || self.done.removed >= self.limits.removals_max
    }

    /// Moves forward to the first entry at or above `lower`.
    fn move_to(&mut self, cursor: &mut dyn Cursor, lower: &[u8]) {
        for _ in 0..STEPS_BEFORE_SEEK {
            if !cursor.valid() || cursor.key() >= lower {
                return;
            }
            cursor.next();
        }
        if cursor.valid() {
            self.done.visited += SEEK_VISITS;
            cursor.seek(lower);
        }
    }

    /// Goes through the versions of one key. `false`: the limit of removals has cut that short.
    fn visit_key(&mut self, cursor: &mut dyn Cursor, prefix: &[u8]) -> Result<bool> {
        // The newest at or below the horizon shields the older ones. If it is a tombstone it goes too, but only when no older version is left.
        let mut shield: Option<Option<Bytes>> = None;
        let (mut due, mut newest, mut newer) = (Timestamp::MAX, Timestamp::ZERO, Timestamp::MAX);
        while let Some((key, value)) = cursor.entry().filter(|(key, _)| key.starts_with(prefix)) {
            self.done.visited += 1;
            let (_, ts) = format::split_data_key(key)?;
            // A version goes when the horizon reaches the next one, and a tombstone when it reaches the tombstone itself.
            (due, newest) = (due.min(newer), newest.max(ts));
            newer = if ts > self.horizon { ts } else { Timestamp::MAX };
            if shield.is_none() {
                let is_tombstone = format::decode_version(value, ts, key)?.value.is_none();
                if ts <= self.horizon {
                    shield = Some(is_tombstone.then(|| Bytes::copy_from_slice(key)));
                } else if is_tombstone {
                    due = due.min(ts);
                }
            } else if self.done.removed < self.limits.removals_max {
                self.remove(Bytes::copy_from_slice(key));
            } else {
                break;
            }
            cursor.next();
        }
        if due < Timestamp::MAX {
            (self.note)(prefix, due, newest);
        }
        if !cursor.valid() {
            // After an error, older versions may be left.
            cursor.status()?;
        } else if cursor.key().starts_with(prefix) {
            return Ok(false);
        }
        shield.flatten().into_iter().for_each(|tombstone| self.remove(tombstone));
        Ok(true)
    }

    fn remove(&mut self, engine_key: Bytes) {
        self.batch.delete(Space::Data, engine_key);
        self.done.removed += 1;
    }
}

/// A digest to compare between replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Checksum {
    /// The digest. Equal states have equal digests; a difference means different states.
    pub digest: u64,
    /// Entries counted in.
    pub entries: u64,
    /// Bytes of keys and values counted in.
    pub bytes: u64,
}

impl Checksum {
    fn add(&mut self, key: &[u8], tag: &[u8], value: &[u8]) {
        let mut crc = crc32fast::Hasher::new();
        crc.update(key);
        crc.update(tag);
        crc.update(value);
        let lengths = ((key.len() as u64) << 32) ^ ((value.len() as u64) << 44) ^ u64::from(crc.finalize());
        // An odd multiplier permutes and the rotation carries high bits down, so order and every entry count.
        self.digest = (self.digest.rotate_left(23) ^ lengths).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        self.entries += 1;
        self.bytes += (key.len() + value.len()) as u64;
    }
}

/// The checksum of what a read of `span` at `at` sees, tombstones included. Equal on all replicas that have applied
/// everything at or below `at`, whatever else they have applied, as long as `at` is not below the collection horizon.
pub fn checksum(reader: &dyn Reader, span: &Span, at: Timestamp) -> Result<Checksum> {
    let mut sum = Checksum::default();
    read::scan(reader, span, at, Direction::Forward, &mut |key, version| {
        let mut tag = [0; 25];
        tag[..8].copy_from_slice(&version.ts.as_raw().to_be_bytes());
        tag[8..24].copy_from_slice(&version.writer.0.to_be_bytes());
        tag[24] = u8::from(version.value.is_some());
        sum.add(key, &tag, version.value.unwrap_or_default());
        true
    })?;
    Ok(sum)
}

/// The checksum of every stored byte of `span`: all versions, intents and records. Equal on all replicas at the same applied index.
pub fn checksum_state(reader: &dyn Reader, span: &Span) -> Result<Checksum> {
    let mut sum = Checksum::default();
    if span.is_empty() {
        return Ok(sum);
    }
    for (space, (lower, upper)) in super::change_log::replicated_spans(span) {
        let mut cursor = reader.cursor(space, &lower, &upper)?;
        cursor.seek_to_first();
        while cursor.valid() {
            sum.add(cursor.key(), &[space as u8], cursor.value());
            cursor.next();
        }
        cursor.status()?;
    }
    Ok(sum)
}
