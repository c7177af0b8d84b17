//! Rows that another region has sent along with their index entries (`Txn::prefetch_rows`).
//!
//! Their leaseholders have read them at the transaction's snapshot (C2). A row enters the read set only when the statement asks for it.

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_storage::Key;
use rustc_hash::FxHashMap;

use crate::request::PointReply;

/// Bytes that a transaction keeps. It reads further rows again.
const BYTES_MAX: usize = 8 << 20;

#[derive(Debug, Default)]
pub(in crate::coordinator) struct PrefetchedRows {
    /// From entries to the keys of their rows, while entries are being read.
    pub mapping: Option<Bytes>,
    at: Timestamp,
    rows: FxHashMap<Key, PointReply>,
    bytes: usize,
}

impl PrefetchedRows {
    pub fn new(mapping: Bytes) -> Self {
        PrefetchedRows { mapping: Some(mapping), ..PrefetchedRows::default() }
    }

    pub fn add(&mut self, at: Timestamp, rows: Vec<(Key, PointReply)>) {
        if std::mem::replace(&mut self.at, at) != at {
            self.rows.clear();
        }
        for (key, reply) in rows {
            self.bytes += key.len() + reply.value.as_ref().map_or(0, Bytes::len);
            if self.bytes <= BYTES_MAX {
                self.rows.insert(key, reply);
            }
        }
    }

    pub fn get(&self, key: &Key, at: Timestamp) -> Option<PointReply> {
        self.rows.get(key).filter(|_| self.at == at).cloned()
    }
}
