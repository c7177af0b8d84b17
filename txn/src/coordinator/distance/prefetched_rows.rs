//! Rows that another region has sent along with their index entries (`ReadOptions::row_mapping`).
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
    at: Timestamp,
    rows: FxHashMap<Key, PointReply>,
    bytes: usize,
}

impl PrefetchedRows {
    pub fn add(&mut self, at: Timestamp, rows: Vec<(Key, PointReply)>) {
        if self.at != at || self.bytes > BYTES_MAX / 2 {
            *self = PrefetchedRows { at, ..PrefetchedRows::default() };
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
