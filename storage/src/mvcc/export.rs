//! Reads committed versions with their timestamps, a page at a time, for backups.
//!
//! ```text
//!   packed version   le32 key length ‖ key ‖ le64 timestamp ‖ le32 (value length + 1; 0 for a tombstone) ‖ value
//! ```
//! Keys ascend, and the versions of one key come newest first. Backups store this encoding as it is, so it must not change.

use std::sync::Arc;

use bytes::{Buf, Bytes};
use meridian_clock::Timestamp;
use serde::{Deserialize, Serialize};

use super::format::{self, KeyBuf};
use super::read::{to_next_key, to_version};
use crate::engine::{Batch, Reader, Result, Space, StorageError};
use crate::key::{Key, Span};

/// A page ends after this many bytes.
const PAGE_BYTES: usize = 1 << 20;
/// A page ends after this many stored versions, also if none of them was selected.
const PAGE_STEPS: usize = 100_000;

/// Which versions an [`Export`] returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Selection {
    /// The version of each row that a read at [`Export::at`] sees.
    Rows,
    /// All versions above this timestamp and up to [`Export::at`], tombstones included.
    Changes(Timestamp),
    /// All stored versions above this timestamp, also those above [`Export::at`].
    Newer(Timestamp),
}

/// A request for versions, or what is left of one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Export {
    /// The keys.
    pub span: Span,
    /// The result is complete up to this timestamp.
    pub at: Timestamp,
    /// Which versions.
    pub selection: Selection,
    /// Earlier pages had the versions of `span.start` above this.
    first_key_until: Timestamp,
}

/// One page of an [`Export`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportPage {
    /// For [`unpack_versions`].
    pub versions: Bytes,
    /// The request for the next page; `None` after the last.
    pub rest: Option<Export>,
}

/// A version as [`unpack_versions`] returns it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExportedVersion {
    /// The key.
    pub key: Key,
    /// The commit timestamp.
    pub ts: Timestamp,
    /// `None` is a tombstone.
    pub value: Option<Bytes>,
}

/// The engine keys of the versions that one batch writes.
#[derive(Debug)]
pub struct WrittenVersions {
    keys: Vec<u8>,
    /// Where each key ends in `keys`.
    ends: Vec<usize>,
    newest: Timestamp,
}

impl WrittenVersions {
    /// Copies the keys out of `batch`.
    pub fn of(batch: &Batch) -> Result<Self> {
        let mut written = WrittenVersions { keys: Vec::new(), ends: Vec::with_capacity(batch.ops.len()), newest: Timestamp::ZERO };
        for key in super::version_keys(batch) {
            written.newest = written.newest.max(format::split_data_key(key)?.1);
            written.keys.extend_from_slice(key);
            written.ends.push(written.keys.len());
        }
        Ok(written)
    }

    /// The highest timestamp among them.
    pub fn newest(&self) -> Timestamp {
        self.newest
    }

    /// The memory that they take.
    pub fn bytes(&self) -> usize {
        size_of::<Self>() + self.keys.capacity() + self.ends.capacity() * size_of::<usize>()
    }

    fn keys(&self) -> impl Iterator<Item = &[u8]> {
        std::iter::once(&0).chain(&self.ends).zip(&self.ends).map(|(start, end)| &self.keys[*start..*end])
    }
}

impl Export {
    /// A request for the first page.
    pub fn new(span: Span, at: Timestamp, selection: Selection) -> Self {
        Export { span, at, selection, first_key_until: Timestamp::MAX }
    }

    /// The result is complete only if garbage collection has not passed this timestamp.
    pub fn oldest(&self) -> Timestamp {
        match self.selection {
            Selection::Rows => self.at,
            Selection::Changes(after) | Selection::Newer(after) => after,
        }
    }

    /// Reads a page by scanning the span.
    pub fn scan(&self, reader: &dyn Reader) -> Result<ExportPage> {
        let ((lower, upper), (after, until)) = (self.engine_bounds(), self.timestamps());
        let mut cursor = reader.uncached_cursor(Space::Data, &lower, &upper)?;
        let (mut packed, mut prefix, mut unescaped, mut steps) = (Vec::new(), KeyBuf::new(), Vec::new(), 0);
        cursor.seek_to_first();
        while let Some((key, stored)) = cursor.entry() {
            if packed.len() >= PAGE_BYTES || steps == PAGE_STEPS {
                return self.page_before(key, packed);
            }
            steps += 1;
            let (length, ts) = format::split_data_key(key)?;
            prefix.clear();
            prefix.extend_from_slice(&key[..length]);
            if ts > until {
                to_version(&mut *cursor, &mut prefix, until)?;
                continue;
            }
            if ts > after {
                let value = format::decode_version(stored, ts, key)?.value;
                if value.is_some() || self.selection != Selection::Rows {
                    pack(&mut packed, format::user_key(&prefix, &mut unescaped)?, ts, value);
                }
            }
            if ts > after && self.selection != Selection::Rows { cursor.next() } else { to_next_key(&mut *cursor, &mut prefix) }
        }
        cursor.status()?;
        Ok(ExportPage { versions: packed.into(), rest: None })
    }

    /// Reads a page of changes without a scan. `written` must name every version that is selected. It may name others, and versions that were never stored.
    pub fn look_up(&self, reader: &dyn Reader, written: &[Arc<WrittenVersions>]) -> Result<ExportPage> {
        let ((lower, upper), (after, until)) = (self.engine_bounds(), self.timestamps());
        let mut keys: Vec<&[u8]> =
            written.iter().flat_map(|batch| batch.keys()).filter(|key| lower[..] <= **key && **key < upper[..]).collect();
        keys.sort_unstable();
        keys.dedup();
        let (mut packed, mut unescaped) = (Vec::new(), Vec::new());
        for key in keys {
            let (length, ts) = format::split_data_key(key)?;
            if ts <= after || ts > until {
                continue;
            }
            if packed.len() >= PAGE_BYTES {
                return self.page_before(key, packed);
            }
            if let Some(stored) = reader.get(Space::Data, key)? {
                pack(&mut packed, format::user_key(&key[..length], &mut unescaped)?, ts, format::decode_version(&stored, ts, key)?.value);
            }
        }
        Ok(ExportPage { versions: packed.into(), rest: None })
    }

    /// Selected versions lie above the first, and at or below the second.
    fn timestamps(&self) -> (Timestamp, Timestamp) {
        match self.selection {
            Selection::Rows => (Timestamp::ZERO, self.at),
            Selection::Changes(after) => (after, self.at),
            Selection::Newer(after) => (after, Timestamp::MAX),
        }
    }

    fn engine_bounds(&self) -> (KeyBuf, Bytes) {
        (format::data_key(&self.span.start, self.first_key_until), format::engine_bound(&self.span.end))
    }

    /// A page that ends right before the version with this engine key.
    fn page_before(&self, engine_key: &[u8], packed: Vec<u8>) -> Result<ExportPage> {
        let (length, first_key_until) = format::split_data_key(engine_key)?;
        let start = Key::copy_from_slice(format::user_key(&engine_key[..length], &mut Vec::new())?);
        let rest = Export { span: Span { start, end: self.span.end.clone() }, first_key_until, ..self.clone() };
        Ok(ExportPage { versions: packed.into(), rest: Some(rest) })
    }
}

fn pack(out: &mut Vec<u8>, key: &[u8], ts: Timestamp, value: Option<&[u8]>) {
    out.extend_from_slice(&(key.len() as u32).to_le_bytes());
    out.extend_from_slice(key);
    out.extend_from_slice(&ts.as_raw().to_le_bytes());
    out.extend_from_slice(&value.map_or(0, |value| value.len() as u32 + 1).to_le_bytes());
    out.extend_from_slice(value.unwrap_or_default());
}

/// The versions of pages that were appended to each other. Keys and values share the memory of `packed`.
pub fn unpack_versions(mut packed: Bytes) -> Result<Vec<ExportedVersion>> {
    let mut versions = Vec::new();
    while !packed.is_empty() {
        versions.push(unpack(&mut packed).ok_or_else(|| StorageError::Corruption("an exported version is cut off".into()))?);
    }
    Ok(versions)
}

fn unpack(packed: &mut Bytes) -> Option<ExportedVersion> {
    let take = |packed: &mut Bytes, length: u32| (length as usize <= packed.len()).then(|| packed.split_to(length as usize));
    let key_length = packed.try_get_u32_le().ok()?;
    let key = take(packed, key_length)?;
    let ts = Timestamp::from_raw(packed.try_get_u64_le().ok()?);
    let value = match packed.try_get_u32_le().ok()?.checked_sub(1) {
        Some(length) => Some(take(packed, length)?),
        None => None,
    };
    Some(ExportedVersion { key, ts, value })
}

#[cfg(test)]
mod tests {
    use std::cmp::Reverse;
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;
    use crate::mvcc::{AttemptId, put_version};
    use crate::{Engine, MemoryEngine};

    fn key(number: u8) -> Key {
        Key::from([&[number / 3][..], &[0; 2][..usize::from(number % 3)]].concat())
    }

    fn all_pages(first: Export, read: impl Fn(&Export) -> Result<ExportPage>) -> Vec<ExportedVersion> {
        let (mut versions, mut next) = (Vec::new(), Some(first));
        while let Some(export) = next {
            let page = read(&export).unwrap();
            versions.extend(unpack_versions(page.versions).unwrap());
            next = page.rest;
        }
        versions
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        /// The large values make pages end between the versions of one key.
        #[test]
        fn pages_hold_the_selected_versions(
            writes in proptest::collection::btree_map((0..9_u8, 1..20_u64), prop_oneof![Just(None), Just(Some(0)), Just(Some(300_000))], 0..60),
            (start, width, after, at) in (0..4_u8, 1..9_u8, 0..20_u64, 0..20_u64),
        ) {
            let (engine, mut batch, mut model) = (MemoryEngine::new(), Batch::new(), BTreeMap::new());
            for ((number, ts), length) in writes {
                let (ts, value) = (Timestamp::from_raw(ts), length.map(|length: usize| Bytes::from(vec![number; length])));
                put_version(&mut batch, &key(number), ts, AttemptId(1), value.as_deref());
                model.insert((key(number), Reverse(ts)), ExportedVersion { key: key(number), ts, value });
            }
            engine.apply(&batch).unwrap();
            put_version(&mut batch, b"\x01never stored", Timestamp::from_raw(10), AttemptId(1), None);
            let written = [Arc::new(WrittenVersions::of(&batch).unwrap())];
            let (span, after, at) = (Span::new(key(start), key(start + width)), Timestamp::from_raw(after), Timestamp::from_raw(at));
            let between = |after, until| model.values().filter(|v| span.contains(&v.key) && v.ts > after && v.ts <= until).cloned().collect::<Vec<_>>();
            let export = |selection| Export::new(span.clone(), at, selection);

            let mut rows = between(Timestamp::ZERO, at);
            rows.dedup_by_key(|version| version.key.clone());
            rows.retain(|version| version.value.is_some());
            prop_assert!(all_pages(export(Selection::Rows), |export| export.scan(&engine)) == rows);
            prop_assert!(all_pages(export(Selection::Changes(after)), |export| export.scan(&engine)) == between(after, at));
            prop_assert!(all_pages(export(Selection::Changes(after)), |export| export.look_up(&engine, &written)) == between(after, at));
            prop_assert!(all_pages(export(Selection::Newer(after)), |export| export.scan(&engine)) == between(after, Timestamp::MAX));
        }
    }

    #[test]
    fn a_page_that_is_cut_off_is_an_error() {
        let mut packed = Vec::new();
        pack(&mut packed, b"key", Timestamp::from_raw(7), Some(b"value"));
        assert_eq!(packed, b"\x03\0\0\0key\x07\0\0\0\0\0\0\0\x06\0\0\0value");
        assert!((1..packed.len()).all(|length| unpack_versions(Bytes::copy_from_slice(&packed[..length])).is_err()));
    }
}
