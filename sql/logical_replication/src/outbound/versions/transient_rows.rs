//! Rows that come to a key and go from it in one transaction, as in an outbox table, or between two changes of their primary key.
//!
//! Such a row leaves no version, but the [`markers`](crate::catalog::replication::markers) of its events have its value.

use bytes::Bytes;
use meridian_storage::Key;

use crate::catalog::replication::Operations;
use crate::catalog::replication::markers::{DELETED, INSERTED, KEY_LEFT, KEY_TAKEN};

/// The kinds of the entry that a window sorts before the events of a key: whether the key had a row. Without one, the events are ignored.
pub(super) const VACANT: u8 = 0x80;
pub(super) const OCCUPIED: u8 = 0x81;
/// In place of the kind of an event whose row is not published.
pub(super) const DISCARDED: u8 = 0x82;

/// How the row that is at a key has come there.
#[derive(Clone, Copy, Default)]
enum Origin {
    #[default]
    EarlierTransaction,
    Insert,
    KeyChange,
}

/// A row that has come and gone.
pub(super) struct TransientRow {
    pub value: Bytes,
    origin: Origin,
    is_deleted: bool,
}

impl TransientRow {
    /// Whether a publication has its insert, and its delete. A row that moves on needs neither if it has both.
    pub fn published(&self, operations: Operations) -> (bool, bool) {
        let sends_insert = if matches!(self.origin, Origin::Insert) { operations.insert } else { operations.update };
        match self.is_deleted {
            true => (sends_insert, operations.delete),
            false if sends_insert && operations.update => (false, false),
            false => (sends_insert, operations.update),
        }
    }
}

/// Follows the events of each key in each transaction.
#[derive(Default)]
pub(super) struct TransientRows {
    /// The sort key of the row.
    row: Key,
    origin: Origin,
    value: Vec<u8>,
}

impl TransientRows {
    /// Takes the next entry. Returns the row that it removes from its key, unless an earlier transaction had put it there.
    pub fn push(&mut self, row: &Key, kind: u8, bytes: &[u8]) -> Option<TransientRow> {
        if matches!(kind, VACANT | OCCUPIED) {
            self.row = row.clone();
        } else if *row != self.row {
            return None;
        }
        self.value.extend_from_slice(bytes);
        match kind {
            OCCUPIED => self.origin = Origin::EarlierTransaction,
            VACANT | INSERTED => self.origin = Origin::Insert,
            KEY_TAKEN => self.origin = Origin::KeyChange,
            DELETED | KEY_LEFT => {
                let (value, origin) = (std::mem::take(&mut self.value).into(), std::mem::replace(&mut self.origin, Origin::Insert));
                return (!matches!(origin, Origin::EarlierTransaction)).then_some(TransientRow {
                    value,
                    origin,
                    is_deleted: kind == DELETED,
                });
            }
            DISCARDED => self.value.clear(),
            _ => {}
        }
        None
    }
}
