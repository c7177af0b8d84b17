//! Locks the sequence of a `nextval` or `setval` at the call. Most sequences are locked before the statement starts (`locking`), but a name can also be
//! computed while it runs.

use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_clock::controls::{self, Control};
use meridian_txn::api::{LockMode, LockWait, ObjectLocks, Queueing, RetryCause};

use super::Session;
use super::database::Database;
use crate::catalog::descriptor::Oid;
use crate::catalog::object_locks::on_relation;
use crate::catalog::objects::Kind;
use crate::error::Result;

/// A transaction's object locks, in the hands of the executor's functions.
pub(super) struct LentLocks {
    locks: ObjectLocks,
    /// The timestamp of the statement's catalog.
    catalog_at: Timestamp,
    /// The sequence that was locked last: a batch usually draws from one sequence for all its rows.
    last: Option<Oid>,
}

impl LentLocks {
    /// `true` if the lock was free, and no conflicting one was released after the snapshot.
    pub fn try_lock(&mut self, sequence: Oid) -> bool {
        let is_locked = self.last == Some(sequence)
            || controls::off(Control::TableLocks)
            || self.locks.try_acquire(&[on_relation(sequence, LockMode::RowExclusive)]).is_some_and(|released| released <= self.catalog_at);
        if is_locked {
            self.last = Some(sequence);
        }
        is_locked
    }

    /// Waits for the lock. If the sequence has changed since the snapshot, the statement must run again.
    pub async fn lock(&mut self, sequence: Oid, timeout: Option<Duration>, db: &Database) -> Result<()> {
        let lock = [on_relation(sequence, LockMode::RowExclusive)];
        if self.locks.acquire(&lock, LockWait::Block(timeout), Queueing::Fair).await? > self.catalog_at {
            let (then, now) = (db.catalog.snapshot_at(self.catalog_at).await?, db.catalog.snapshot_at(db.kv.now()).await?);
            if then.differs(&now, Kind::Relation, sequence) {
                return Err(RetryCause::ReadChanged.at(then.known_relation(sequence).map(|known| known.key).unwrap_or_default()).into());
            }
        }
        self.last = Some(sequence);
        Ok(())
    }
}

/// Lends the transaction's object locks to the executor's functions, and returns them when it is dropped.
pub(super) struct LockLender<'a> {
    pub session: &'a mut Session,
}

impl<'a> LockLender<'a> {
    pub fn new(session: &'a mut Session) -> Self {
        if let Some(txn) = &mut session.txn {
            let lent = LentLocks { locks: std::mem::take(&mut txn.locks), catalog_at: txn.catalog_at, last: None };
            session.env.functions.lent_locks = Some(lent);
        }
        LockLender { session }
    }
}

impl Drop for LockLender<'_> {
    fn drop(&mut self) {
        if let (Some(txn), Some(lent)) = (&mut self.session.txn, self.session.env.functions.lent_locks.take()) {
            txn.locks = lent.locks;
        }
    }
}
