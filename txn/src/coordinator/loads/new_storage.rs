//! The storage that a transaction has created, and how the transaction reads the rows that it has ingested there.
//!
//! **(Y3) It reads them at the timestamp of the highest file, and commits above that.** A statement or a cursor that began before the load reads below
//! the first file. No other transaction knows the storage, so these reads take no lock and are not validated. Later writes are ordinary ones.
//!
//! Storage takes one load, before any read or write and with no newer savepoint open. So a rollback discards the storage whole, or none of its rows.

use std::collections::BTreeMap;
use std::ops::Bound;

use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_storage::key::bucket_of;
use meridian_storage::{Key, Span};

use super::ingest::Batches;
use crate::coordinator::{Txn, loads::storage_owners};
use crate::request::{Header, VersionId};

/// The length of a table's prefix. The prefix of an index may lie inside it.
pub(in crate::coordinator) const TABLE_PREFIX_BYTES: usize = 5;

#[derive(Default)]
pub(in crate::coordinator) struct NewStorage {
    /// The prefixes that have not been read, each with the position of the write buffer at which it was declared.
    pub unread: BTreeMap<Key, u64>,
    pub loads: BTreeMap<Key, Load>,
}

/// The load of one prefix.
pub(in crate::coordinator) struct Load {
    /// Its place among the writes of the transaction.
    pub seq: u64,
    /// The version of its owner record, which lies below all its rows.
    pub owner: VersionId,
    /// The timestamp of its highest file so far.
    pub highest: Timestamp,
    /// `None` once it is complete.
    pub batches: Option<Batches>,
}

/// The part of a key that names its storage, and all behind it.
pub(in crate::coordinator) fn without_bucket(key: &[u8]) -> &[u8] {
    &key[bucket_of(key).map_or(0, <[u8]>::len)..]
}

/// The longest prefix of `key` in `map`, in any bucket.
fn longest_prefix<'m, T>(map: &'m BTreeMap<Key, T>, key: &[u8]) -> Option<(&'m Key, &'m T)> {
    if map.is_empty() {
        return None;
    }
    let key = without_bucket(key);
    let table = &key[..key.len().min(TABLE_PREFIX_BYTES)];
    map.range::<[u8], _>((Bound::Included(table), Bound::Included(key))).rfind(|(prefix, _)| key.starts_with(prefix))
}

impl NewStorage {
    /// A read of `key` may be validated or take a lock, so its storage cannot take a load any more.
    pub(crate) fn note_read(&mut self, key: &[u8]) {
        while let Some(prefix) = longest_prefix(&self.unread, key).map(|(prefix, _)| prefix.clone()) {
            self.unread.remove(&prefix);
        }
    }

    pub fn is_ingested(&self, key: &[u8]) -> bool {
        longest_prefix(&self.loads, key).is_some()
    }

    /// Y5: the version that the commit must find, if `key` is that of an owner record.
    pub(crate) fn owner_version(&self, key: &[u8]) -> Option<VersionId> {
        let load = self.loads.get(storage_owners::recorded_prefix(key)?)?;
        (!Control::StorageOwner.is_off()).then_some(load.owner)
    }

    /// The write buffer takes back the deletes of the owner records, so cleanup gets these rows.
    pub fn rollback_to(&mut self, savepoint: u64) {
        self.unread.retain(|_, declared| *declared < savepoint);
        self.loads.retain(|_, load| load.seq < savepoint);
    }
}

impl Txn {
    /// The header for a read of `key` in ingested storage. `all`: as a locking read, it sees the writes of its own statement.
    pub(in crate::coordinator) fn ingested_header(&self, key: &[u8], all: bool) -> Option<Header> {
        let (_, load) = longest_prefix(&self.new_storage.loads, key)?;
        let read_ts = if all || load.seq <= self.buffer.statement { load.highest } else { load.owner.0 };
        Some(if Control::IngestedReads.is_off() { self.header() } else { Header::new(self.attempt, read_ts) })
    }

    /// The header for a plain read of `key`.
    pub(in crate::coordinator) fn header_for(&self, key: &[u8]) -> Header {
        self.ingested_header(key, false).unwrap_or_else(|| self.header())
    }

    /// Notes a read from `start` on. Without `end` it is of one key.
    pub(in crate::coordinator) fn note_read(&mut self, start: &Key, end: Option<&Key>) {
        self.new_storage.note_read(start);
        if self.notes_snapshot_reads() && !self.new_storage.is_ingested(start) {
            self.snapshot_reads.note(start, end);
        }
    }

    /// Whether the transaction has written in `span`.
    pub(in crate::coordinator) fn has_written_in(&self, span: &Span) -> bool {
        self.buffer.overlaps(span, true) || self.spilled().is_some_and(|spilled| spilled.within(span).next().is_some())
    }
}
