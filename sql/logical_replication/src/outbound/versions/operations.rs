//! Which changes a publication gets that has only some of insert, update and delete.
//!
//! By its versions, a new primary key is a delete and an insert, and a delete and an insert of one key are an update. The writer's markers tell
//! them apart. A window sorts each marker right before the change of its row.

use meridian_storage::Key;

use crate::catalog::replication::Operations;
use crate::catalog::replication::markers::{KEY_LEFT, KEY_TAKEN};

pub(super) fn has_every_row_change(operations: Operations) -> bool {
    operations.insert && operations.update && operations.delete
}

/// The events at the last key that had any.
#[derive(Default)]
pub(super) struct KeyEvents {
    /// The sort key of the row.
    row: Key,
    first: u8,
    last: u8,
}

impl KeyEvents {
    pub fn note(&mut self, row: Key, kind: u8) {
        if row != self.row {
            (self.row, self.first) = (row, kind);
        }
        self.last = kind;
    }

    /// For the row that the key had before the transaction. If the first event is the coming of another, it was deleted without a marker.
    pub(crate) fn sends_delete(&self, row: &Key, operations: Operations) -> bool {
        if *row == self.row && self.first == KEY_LEFT { operations.update } else { operations.delete }
    }

    /// For the row that the key has after the transaction.
    pub(crate) fn sends_insert(&self, row: &Key, operations: Operations) -> bool {
        if *row == self.row && self.last == KEY_TAKEN { operations.update } else { operations.insert }
    }

    /// For a key that has a row before and after: whether they are different rows.
    pub fn is_replaced(&self, row: &Key) -> bool {
        *row == self.row
    }
}
