//! Rows that change their key, and keys that get another row (R3, R6).

use super::*;

/// Writes and reads the markers by which READ COMMITTED follows a row.
#[must_use]
pub struct RowIdentity<'a> {
    pub(in crate::coordinator) txn: &'a mut Txn,
}

impl<'a> RowIdentity<'a> {
    /// Records that the row which this transaction deletes at `key` continues under another key (R3).
    pub fn mark_moved(self, key: &Key) -> Result<(), KvError> {
        self.txn.write(isolation::changed_rows::move_marker(key), None, Expect::AsRead)
    }

    /// Call before a new row is written at `key`. If the transaction has deleted a row there, this records that the two are different rows (R6).
    pub fn mark_if_replaced(self, key: &Key) -> Result<(), KvError> {
        // Where a delete may have been spilled, the marker is written without asking: it is true of every new row.
        let may_be_deleted = || self.txn.spilled().and_then(|spilled| spilled.around(key)).is_some_and(|extent| extent.has_deletes);
        match self.txn.buffer.visible(key, true).map_or_else(may_be_deleted, Option::is_none) {
            true => self.txn.write(isolation::changed_rows::replacement_marker(key), None, Expect::AsRead),
            false => Ok(()),
        }
    }

    /// READ COMMITTED: fails with [`KvError::Retry`] if the row of one of these locked keys has moved to another key since the snapshot (R3). Sends
    /// nothing unless a key has changed since the snapshot.
    pub fn check_not_moved(self, keys: &'a [Key]) -> BoxFuture<'a, Result<(), KvError>> {
        Box::pin(async move {
            self.txn.check_open()?;
            let outcome = self.txn.check_locked_not_moved(keys).await;
            self.txn.settle(outcome)
        })
    }

    /// READ COMMITTED: what has become of the row that `key` had in `since` (R6). The transaction must have locked the key.
    pub fn row_fate(self, key: &'a Key, View(_, since): View) -> BoxFuture<'a, Result<crate::api::RowFate, KvError>> {
        Box::pin(async move {
            self.txn.check_open()?;
            let outcome = self.txn.fate_since(key, since).await;
            self.txn.settle(outcome)
        })
    }
}
