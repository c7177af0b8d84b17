//! What a transaction lends to the executor's functions while a batch is computed.
//!
//! Most sequences are locked before a statement starts (`locking`). A name can also be computed, so `nextval` and `setval` take the lock at the call too.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_clock::controls::{self, Control};
use meridian_txn::api::{LockMode, LockWait, ObjectLocks, Queueing, RetryCause};

use super::Session;
use super::database::Database;
use crate::catalog::descriptor::Oid;
use crate::catalog::object_locks::on_relation;
use crate::catalog::objects::Kind;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::Result;

/// The parts of a transaction that the executor's functions change.
pub(super) struct Lent {
    locks: ObjectLocks,
    /// The timestamp of the statement's catalog.
    catalog_at: Timestamp,
    /// The sequence that was locked last: a batch usually draws from one sequence for all its rows.
    last: Option<Oid>,
    /// The catalog that system tables show, once one was read.
    pub scanned: Option<Arc<CatalogSnapshot>>,
}

impl Lent {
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

/// Moves [`Lent`] to the executor's functions, and back when it is dropped.
pub(super) struct Lender<'a> {
    pub session: &'a mut Session,
}

impl<'a> Lender<'a> {
    pub fn new(session: &'a mut Session) -> Self {
        if let Some(txn) = &mut session.txn {
            // A transaction that has changed the catalog must see its own changes.
            let scanned = txn.view.scanned.take().filter(|_| txn.keeps_snapshot() && txn.changes.is_none());
            let lent = Lent { locks: std::mem::take(&mut txn.locks), catalog_at: txn.catalog_at, last: None, scanned };
            session.env.functions.lent = Some(lent);
        }
        Lender { session }
    }
}

impl Drop for Lender<'_> {
    fn drop(&mut self) {
        if let (Some(txn), Some(lent)) = (&mut self.session.txn, self.session.env.functions.lent.take()) {
            (txn.locks, txn.view.scanned) = (lent.locks, lent.scanned.filter(|_| txn.changes.is_none()));
        }
    }
}
