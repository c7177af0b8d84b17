//! The versions that this gateway has just written in other regions, for optimistic reads.
//!
//! A nearby replica has such a version only a moment after the commit is answered. And a row that has just changed is otherwise not guessed, so a client
//! that updates one row again and again would wait for two trips each time.

use std::time::Duration;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_storage::Key;
use meridian_storage::mvcc::Version;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;

/// After this long, a nearby replica knows better.
const KEPT: Duration = Duration::from_secs(5);
const ENTRIES_MAX: usize = 2048;
/// A larger key and value are not kept.
const ENTRY_BYTES_MAX: usize = 4 << 10;

#[derive(Debug, Default)]
pub(crate) struct OwnWrites(Mutex<FxHashMap<Key, Version>>);

impl OwnWrites {
    /// Keeps a committed version. Copies do not keep the memory of a whole statement.
    pub(in crate::coordinator) fn put(&self, key: &Key, version: Version) {
        if key.len() + version.value.as_ref().map_or(0, Bytes::len) > ENTRY_BYTES_MAX {
            return;
        }
        let mut versions = self.0.lock();
        if versions.len() >= ENTRIES_MAX {
            versions.clear();
        }
        versions.insert(Key::copy_from_slice(key), Version { value: version.value.as_deref().map(Bytes::copy_from_slice), ..version });
    }

    /// Removes the version for a reader at `at`. So of the sessions that compete for a row only one guesses, and the others queue for its lock.
    pub(in crate::coordinator) fn take(&self, key: &Key, at: Timestamp) -> Option<Version> {
        self.0.lock().remove(key).filter(|version| version.ts <= at && at.since(version.ts) < KEPT)
    }
}
