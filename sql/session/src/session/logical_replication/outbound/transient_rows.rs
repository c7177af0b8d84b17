//! Rows that one transaction inserts and deletes, as applications do with an outbox table.
//!
//! Such a row leaves only a tombstone, and its writer's image of it ([`markers::of_image`]). The images of other rows are ignored.

use bytes::Bytes;
use meridian_storage::Key;

use crate::catalog::replication::markers;

/// Reads the tombstones of keys that had no value before, by transaction and key. These are transient rows, and markers.
#[derive(Default)]
pub(super) struct TransientRows {
    /// The last key that was no marker of the one before. No row's key is a prefix of another's.
    row: Key,
    image: Vec<u8>,
}

impl TransientRows {
    /// Takes the next sort key. Returns the sort key and the value of a row if this completes its image.
    pub fn push(&mut self, key: Key) -> Option<(Key, Bytes)> {
        let Some(suffix) = key.strip_prefix(&self.row[..]).filter(|_| !self.row.is_empty()) else {
            self.row = key;
            return None;
        };
        let (bytes, is_last) = markers::image_piece(suffix)?;
        self.image.extend_from_slice(bytes);
        is_last.then(|| (self.row.clone(), std::mem::take(&mut self.image).into()))
    }
}
