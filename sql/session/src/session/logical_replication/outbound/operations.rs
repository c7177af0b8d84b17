//! Which changes a publication gets that has only some of insert, update and delete.
//!
//! By its versions, a new primary key is a delete and an insert, and a delete and an insert of one key are an update. The writer's markers tell
//! them apart. A window sorts each marker right before the change of its row.

use meridian_storage::Key;

use crate::catalog::replication::Operations;
use crate::catalog::replication::markers::{KEY_LEFT, KEY_TAKEN, REPLACED};

pub(super) fn has_every_row_change(operations: Operations) -> bool {
    operations.insert && operations.update && operations.delete
}

/// The markers that a reader of sorted changes has met.
#[derive(Default)]
pub(super) struct Markers {
    /// The sort key of the last row with markers, and their kinds.
    row: Key,
    kinds: Vec<u8>,
    /// Rows that have left their key in this transaction, less those that existed before it. The others may have been inserted by it.
    commit: u64,
    unexplained_moves: usize,
}

impl Markers {
    pub fn note(&mut self, commit: u64, row: Key, kind: u8) {
        if std::mem::replace(&mut self.commit, commit) != commit {
            self.unexplained_moves = 0;
        }
        if row != self.row {
            self.kinds.clear();
        }
        self.row = row;
        self.kinds.push(kind);
        self.unexplained_moves += usize::from(kind == KEY_LEFT);
    }

    fn has(&self, row: &Key, kind: u8) -> bool {
        *row == self.row && self.kinds.contains(&kind)
    }

    /// For a row that is gone.
    pub fn sends_delete(&mut self, row: &Key, operations: Operations) -> bool {
        let is_update = self.has(row, KEY_LEFT);
        self.unexplained_moves -= usize::from(is_update);
        if is_update { operations.update } else { operations.delete }
    }

    /// For a new row.
    pub fn sends_insert(&self, row: &Key, operations: Operations) -> bool {
        if self.has(row, KEY_TAKEN) { operations.update || operations.insert && self.unexplained_moves > 0 } else { operations.insert }
    }

    /// For a key that has a row before and after: whether they are different rows.
    pub fn is_replaced(&self, row: &Key) -> bool {
        self.has(row, REPLACED)
    }
}
