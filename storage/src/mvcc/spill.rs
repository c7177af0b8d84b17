//! Intents that a running transaction has spilled from its write buffer. From [`crate::Version::SPILLED_WRITES`] on.
//!
//! Such an intent has the sequence number of its write, and the strength of the row lock that it replaces. The transaction's earlier values of the key are
//! its *history*: they lie behind the intent, newest first, and go with it. A *lock-only* intent has no value and never becomes a version.

use bytes::Bytes;
use meridian_clock::Timestamp;

use super::format;
use super::intent_cursor::IntentCursor;
use super::{AttemptId, Direction, Intent, Packed};
use crate::engine::{Batch, Reader, Result, Space};
use crate::key::Span;

/// [`Intent::portion`] of a spilled intent has these bits, and the flags below in its last byte.
const SPILLED: u32 = 0xffff_ff00;
const LOCK_RANK: u32 = 0b0011;
const LOCK_ONLY: u32 = 0b0100;
const HAS_HISTORY: u32 = 0b1000;

/// What an intent says beside its anchor and its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IntentHead {
    /// The attempt that wrote it.
    pub attempt: AttemptId,
    /// Its provisional timestamp.
    pub ts: Timestamp,
    pub(super) portion: u32,
}

impl Intent {
    /// The intent without its anchor and its value.
    pub fn head(&self) -> IntentHead {
        IntentHead { attempt: self.attempt, ts: self.ts, portion: self.portion }
    }
}

impl IntentHead {
    /// Whether it was written before its transaction began to commit. Such intents are many, and stay for long.
    pub fn is_early(self) -> bool {
        self.portion != 0
    }

    /// The strength of the lock that a spilled intent replaces, from 0 to 3. `None`: it was not spilled.
    pub fn lock_rank(self) -> Option<u8> {
        self.has(0).then_some((self.portion & LOCK_RANK) as u8)
    }

    /// Whether it only holds a lock.
    pub fn is_lock_only(self) -> bool {
        self.has(LOCK_ONLY)
    }

    /// Whether it becomes a version when its transaction commits at `at`. A spilled intent above the commit comes from a late copy of a request.
    pub fn commits_at(self, at: Timestamp) -> bool {
        !self.has(0) || (!self.is_lock_only() && self.ts <= at)
    }

    pub(super) fn has_history(self) -> bool {
        self.has(HAS_HISTORY)
    }

    fn has(self, flags: u32) -> bool {
        self.portion & (SPILLED | flags) == SPILLED | flags
    }
}

/// An intent with the sequence number of its write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SequencedIntent {
    /// The intent.
    pub intent: Intent,
    /// Zero if it was not spilled, or has only ever held a lock.
    pub seq: u64,
}

impl SequencedIntent {
    /// The intent on `key`, if there is one.
    pub fn of(reader: &dyn Reader, key: &[u8]) -> Result<Option<Self>> {
        let engine_key = format::intent_key(key);
        reader.get(Space::Lock, &engine_key)?.map(|stored| Self::decode(&stored, &engine_key)).transpose()
    }

    /// The intents of `span` in `direction`, until `visit` returns `false`.
    pub fn scan(reader: &dyn Reader, span: &Span, direction: Direction, visit: &mut dyn FnMut(&[u8], Self) -> Result<bool>) -> Result<()> {
        if span.is_empty() {
            return Ok(());
        }
        let mut intents = IntentCursor::new(reader, span, direction)?;
        while let Some((key, engine_key, stored)) = intents.entry() {
            if !visit(key, Self::decode(stored, engine_key)?)? {
                break;
            }
            intents.advance()?;
        }
        Ok(())
    }

    fn decode(stored: &[u8], engine_key: &[u8]) -> Result<Self> {
        format::decode_sequenced_intent(stored, engine_key).map(|(intent, seq)| SequencedIntent { intent, seq })
    }

    /// The newest write: a value, or `None` for a delete. The outer `None`: the intent only holds a lock.
    pub fn write(&self) -> Option<Option<&Bytes>> {
        (!self.intent.head().is_lock_only()).then_some(self.intent.value.as_ref())
    }

    /// The same as of the sequence number `seq`. `key` is the intent's.
    pub fn write_at(&self, reader: &dyn Reader, key: &[u8], seq: u64) -> Result<Option<Option<Bytes>>> {
        if self.seq <= seq {
            return Ok(self.write().map(Option::<&Bytes>::cloned));
        }
        if !self.intent.head().has_history() {
            return Ok(None);
        }
        let (_, behind) = format::history_bounds(format::key_prefix(key));
        let found = reader.first_in(Space::Lock, &format::history_key(key, seq), &behind)?;
        found.map_or(Ok(None), |(engine_key, stored)| format::decode_history(&stored, &engine_key))
    }
}

/// Collects spilled intents of one attempt for a batch.
pub struct SpillBatch {
    packed: Packed,
    /// The encoded attempt and anchor.
    owner: Vec<u8>,
}

impl SpillBatch {
    /// With room for about so many entries.
    pub fn new(attempt: AttemptId, anchor: &Bytes, entries: usize) -> Self {
        SpillBatch { packed: Packed::for_entries(entries), owner: format::encode_owner(attempt, anchor) }
    }

    /// Adds an intent in place of the one that is there. `write` is as in [`SequencedIntent::write`]. `has_history` must be set if the key has or gets any.
    pub fn put_intent(&mut self, key: &[u8], ts: Timestamp, seq: u64, lock_rank: u8, has_history: bool, write: Option<Option<&Bytes>>) {
        let flag = |is_set: bool, flag: u32| if is_set { flag } else { 0 };
        let portion = SPILLED | (u32::from(lock_rank) & LOCK_RANK) | flag(write.is_none(), LOCK_ONLY) | flag(has_history, HAS_HISTORY);
        format::push_intent_key(self.packed.next(), key);
        format::push_sequenced_intent(self.packed.next(), &self.owner, (ts, write.flatten(), portion, seq));
    }

    /// Adds an intent that differs from `old` in its sequence number, its lock and its write. The history stays as it is.
    pub fn replace_intent(&mut self, key: &[u8], old: &SequencedIntent, seq: u64, lock_rank: u8, write: Option<Option<&Bytes>>) {
        self.put_intent(key, old.intent.ts, seq, lock_rank, old.intent.head().has_history(), write);
    }

    /// Adds an earlier write to the history of `key`.
    pub fn put_history(&mut self, key: &[u8], seq: u64, write: Option<Option<&Bytes>>) {
        self.packed.next().extend_from_slice(&format::history_key(key, seq));
        format::push_history(self.packed.next(), write);
    }

    /// The batch that writes all of them.
    pub fn finish(self) -> Batch {
        let mut batch = Batch::new();
        self.packed.put_all(&mut batch, Space::Lock);
        batch
    }
}
