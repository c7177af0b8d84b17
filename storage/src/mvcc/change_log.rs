//! The recorded changes of transactions, and their commit entries. From cluster version 10.
//!
//! ```text
//!   Data   FF FF 01 │ escape(anchor) 00 00 │ attempt (16) │ 0 (4)         a commit entry
//!          FF FF 02 │ escape(key) 00 00 │ attempt (16) │ number (4)       a piece of the changes
//! ```
//! Each belongs to the range of its key, so it follows splits, merges and snapshots. All of them lie above [`KEY_MAX`] in the engine, so no scan,
//! export, garbage collection or clearing of a table visits them. Their values have the format of a transaction record.

use bytes::Bytes;

use super::{AttemptId, format};
use crate::engine::{Batch, Reader, Result, Space};
use crate::key::{KEY_MAX, Key, Span};

/// What is stored under an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The position and the outcome of a transaction.
    CommitEntry = 1,
    /// Some of its changes.
    Piece = 2,
}

/// A key, the attempt that has written the item, and the item's number in that attempt.
pub type Address<'k> = (&'k [u8], AttemptId, u32);

impl Kind {
    fn prefixed(self, rest: &[u8]) -> Vec<u8> {
        [KEY_MAX, &[self as u8], rest].concat()
    }

    fn engine_key(self, (key, attempt, number): Address<'_>) -> Vec<u8> {
        [KEY_MAX, &[self as u8], &format::key_prefix(key), &attempt.0.to_be_bytes(), &number.to_be_bytes()].concat()
    }

    fn engine_span(self, span: &Span) -> (Bytes, Bytes) {
        let (lower, upper) = format::engine_span(span);
        (self.prefixed(&lower).into(), self.prefixed(&upper).into())
    }

    /// Reads an item.
    pub fn get(self, reader: &dyn Reader, address: Address<'_>) -> Result<Option<Bytes>> {
        let engine_key = self.engine_key(address);
        reader.get(Space::Data, &engine_key)?.map(|stored| format::decode_record(&stored, &engine_key)).transpose()
    }

    /// Adds an item to `batch`.
    pub fn put(self, batch: &mut Batch, address: Address<'_>, value: &[u8]) {
        batch.put(Space::Data, self.engine_key(address), format::encode_record(value));
    }

    /// Adds the removal of an item to `batch`.
    pub fn delete(self, batch: &mut Batch, address: Address<'_>) {
        batch.delete(Space::Data, self.engine_key(address));
    }

    /// Visits the items of `span` by address, until `visit` returns `false`.
    pub fn scan(self, reader: &dyn Reader, span: &Span, visit: &mut dyn FnMut(Address<'_>, &[u8]) -> Result<bool>) -> Result<()> {
        let (lower, upper) = self.engine_span(span);
        let mut cursor = reader.uncached_cursor(Space::Data, &lower, &upper)?;
        cursor.seek_to_first();
        while let Some((engine_key, stored)) = cursor.entry() {
            let (key, attempt, number) = split(engine_key).ok_or_else(|| format::corrupt("a change record has no address", engine_key))?;
            if !visit((&key, attempt, number), format::open(stored, engine_key)?.1)? {
                break;
            }
            cursor.next();
        }
        cursor.status()
    }
}

fn split(engine_key: &[u8]) -> Option<(Key, AttemptId, u32)> {
    let (rest, number) = without_prefix(engine_key)?.split_last_chunk()?;
    let (prefix, attempt) = rest.split_last_chunk().filter(|(prefix, _)| prefix.ends_with(&format::TERMINATOR))?;
    let key = Key::copy_from_slice(format::user_key(prefix, &mut Vec::new()).ok()?);
    Some((key, AttemptId(u128::from_be_bytes(*attempt)), u32::from_be_bytes(*number)))
}

/// The encoded address in an item's engine key. `None`: the key is that of a version.
pub(super) fn without_prefix(engine_key: &[u8]) -> Option<&[u8]> {
    engine_key.strip_prefix(KEY_MAX)?.get(1..)
}

/// The bounds of everything that the range of `span` stores outside its metadata.
pub fn replicated_spans(span: &Span) -> [(Space, (Bytes, Bytes)); 4] {
    let rows = format::engine_span(span);
    let [entries, pieces] = [Kind::CommitEntry, Kind::Piece].map(|kind| (Space::Data, kind.engine_span(span)));
    [(Space::Data, rows.clone()), (Space::Lock, rows), entries, pieces]
}
