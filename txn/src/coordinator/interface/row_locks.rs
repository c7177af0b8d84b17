//! Row locks after they were taken. Reads take them.

use super::*;

/// The row locks of a transaction, and those of others.
#[must_use]
pub struct RowLocks<'a> {
    pub(in crate::coordinator) txn: &'a mut Txn,
}

impl<'a> RowLocks<'a> {
    /// Releases the locks on `keys`. No buffered write may depend on them.
    pub fn unlock(self, keys: &'a [Key]) -> BoxFuture<'a, ()> {
        Box::pin(self.txn.unlock_keys(keys))
    }

    /// Weakens the lock on each key to the given strength, or releases it. No buffered write may depend on more.
    pub fn weaken(self, locks: &'a [(Key, Option<LockStrength>)]) -> BoxFuture<'a, ()> {
        Box::pin(self.txn.weaken_row_locks(locks))
    }

    /// Releases the locks that were taken since `savepoint`, and weakens those that were made stronger. The writes since then must not be committed.
    pub fn unlock_since(self, savepoint: Savepoint) -> BoxFuture<'a, ()> {
        Box::pin(self.txn.undo_locks(savepoint))
    }

    /// The lock that the transaction holds on `key` protects more than that row: the commit fails if it was lost, also if the row is written (R1).
    pub fn require_unbroken(self, key: &Key) {
        self.txn.reads.require_unbroken(key);
    }

    /// The keys that a locking `scan` would probably lock first. Takes no lock, and the transaction does not depend on the answer.
    pub fn preview_keys(self, scan: &'a Scan) -> BoxFuture<'a, Result<Vec<Key>, KvError>> {
        Box::pin(async move {
            self.txn.check_open()?;
            let outcome = self.txn.preview_locking_scan(scan).await;
            self.txn.settle(outcome)
        })
    }

    /// The keys in `span` that other transactions have locked `FOR UPDATE`; `None` if the span has too many locks to list. From then on the commit,
    /// and later snapshots of READ COMMITTED, lie above the commits of all previous holders of locks there. Only from [`LOCK_CHECKS`] on.
    pub fn locked_by_others(self, span: Span) -> BoxFuture<'a, Result<Option<Vec<Key>>, KvError>> {
        Box::pin(async move {
            self.txn.accesses += 1;
            self.txn.check_open()?;
            let outcome = self.txn.list_locks(span).await;
            self.txn.settle(outcome)
        })
    }

    /// Those of `rows` that another transaction has locked in order to write them, or has written `since`. It takes no lock and does not wait.
    /// Below cluster version 11 it returns all of them.
    pub fn changing_rows(self, rows: &'a [Key], since: crate::api::ChangedSince) -> BoxFuture<'a, Result<Vec<Key>, KvError>> {
        Box::pin(async move {
            self.txn.accesses += 1;
            self.txn.check_open()?;
            let outcome = self.txn.find_changing_rows(rows, since).await;
            self.txn.settle(outcome)
        })
    }
}
