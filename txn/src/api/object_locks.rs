//! Locks on tables and other catalog objects, as SQL sees them. `coordinator::object_locks` has the protocol.

use std::fmt;

use futures::future::BoxFuture;
use meridian_clock::Timestamp;
use meridian_storage::Key;
use meridian_storage::mvcc::AttemptId;
use serde::{Deserialize, Serialize};

use super::{Known, KvError, KvTxn, LockWait, ObjectLock, SessionId};

/// How a waiting request treats the requests that come after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Queueing {
    /// They queue behind it, as in PostgreSQL.
    Fair,
    /// They pass it while it waits for a long transaction.
    Online,
}

/// The conditions under which a transaction with object locks may commit.
#[derive(Clone, Debug)]
pub struct LockCover {
    /// The epoch in which the locks were taken.
    pub(crate) epoch: u64,
    /// What must be so at the commit timestamp.
    pub(crate) row: Known,
    /// The commit lies above this timestamp.
    pub(crate) floor: Timestamp,
}

/// A lock on an object that is held or waited for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectLockInfo {
    /// The object and the mode.
    pub lock: ObjectLock,
    /// Identifies the locks of one transaction.
    pub holder: AttemptId,
    /// Its session.
    pub session: SessionId,
    /// Held rather than waited for.
    pub granted: bool,
    /// The sessions that a waiter waits for.
    pub blocked_by: Vec<SessionId>,
}

/// The coordinator's side of [`ObjectLocks`], whose methods of the same names have the contracts. Dropping the value releases the locks.
pub(crate) trait ObjectLockHolder: Send + Sync + fmt::Debug {
    fn is_active(&self) -> bool;
    fn count(&self) -> usize;
    fn count_missing(&self, locks: &[ObjectLock]) -> usize;
    fn try_acquire(&mut self, locks: &[ObjectLock]) -> Option<Timestamp>;
    fn acquire<'a>(&'a mut self, locks: &'a [ObjectLock], wait: LockWait, queueing: Queueing) -> BoxFuture<'a, Result<Timestamp, KvError>>;
    fn acquire_unless_busy<'a>(&'a mut self, locks: &'a [ObjectLock]) -> BoxFuture<'a, Result<Vec<Key>, KvError>>;
    fn wait_for_lease(&self) -> BoxFuture<'_, Result<(), KvError>>;
    fn confirm(&self) -> BoxFuture<'_, Result<Option<LockCover>, KvError>>;
    fn release_to(&mut self, count: usize);
    fn commit<'a>(&'a mut self, txn: &'a mut dyn KvTxn, unlocked: bool) -> BoxFuture<'a, Result<Timestamp, KvError>>;
}

/// The locks of one transaction, as a stack. Dropping the value releases them.
///
/// The default value belongs to no gateway: it is never active and takes no locks.
#[derive(Debug, Default)]
pub struct ObjectLocks(Option<Box<dyn ObjectLockHolder>>);

impl ObjectLocks {
    pub(crate) fn new(holder: impl ObjectLockHolder + 'static) -> Self {
        ObjectLocks(Some(Box::new(holder)))
    }

    /// Whether the cluster's version allows strong locks. Until then weak locks conflict with nothing.
    pub fn is_active(&self) -> bool {
        self.0.as_ref().is_some_and(|holder| holder.is_active())
    }

    /// The number of locks held: a mark for [`ObjectLocks::release_to`].
    pub fn count(&self) -> usize {
        self.0.as_ref().map_or(0, |holder| holder.count())
    }

    /// How many of these strong locks the transaction does not hold.
    pub fn count_missing(&self, locks: &[ObjectLock]) -> usize {
        self.0.as_ref().map_or(0, |holder| holder.count_missing(locks))
    }

    /// Takes weak locks if that needs no wait and no message. Answers as [`ObjectLocks::acquire`] does; `None`: call that.
    pub fn try_acquire(&mut self, locks: &[ObjectLock]) -> Option<Timestamp> {
        self.0.as_mut().map_or(Some(Timestamp::ZERO), |holder| holder.try_acquire(locks))
    }

    /// Takes all of these locks, or none. Answers when conflicting locks were last released: a snapshot below that timestamp may lack what their holders
    /// wrote. Dropping the future withdraws the request.
    ///
    /// # Errors
    /// [`KvError::LockNotAvailable`], [`KvError::LockTimeout`] and [`KvError::Deadlock`] name an object. [`KvError::Retry`]: this gateway was evicted, and
    /// the locks that the transaction held are lost.
    pub async fn acquire(&mut self, locks: &[ObjectLock], wait: LockWait, queueing: Queueing) -> Result<Timestamp, KvError> {
        let Some(holder) = &mut self.0 else { return Ok(Timestamp::ZERO) };
        holder.acquire(locks, wait, queueing).await
    }

    /// Takes all of these locks and returns nothing, or takes none and returns objects that other transactions hold: up to 64 from each gateway.
    ///
    /// # Errors
    /// [`KvError::Retry`], as for [`ObjectLocks::acquire`].
    pub async fn acquire_unless_busy(&mut self, locks: &[ObjectLock]) -> Result<Vec<Key>, KvError> {
        let Some(holder) = &mut self.0 else { return Ok(Vec::new()) };
        holder.acquire_unless_busy(locks).await
    }

    /// Waits until this gateway has a lease, if the cluster's version allows leases.
    ///
    /// # Errors
    /// The range of the watched key is unavailable.
    pub async fn wait_for_lease(&self) -> Result<(), KvError> {
        let Some(holder) = &self.0 else { return Ok(()) };
        holder.wait_for_lease().await
    }

    /// Checks that the locks are still held: the other gateways drop the locks of a gateway that stops answering. Work that does not end in
    /// [`ObjectLocks::commit`] calls this before it acts, and passes the answer to [`KvTxn::cover`] before it writes. `None`: no lock can be lost.
    ///
    /// # Errors
    /// [`KvError::Retry`] if the locks are lost, and those of [`ObjectLocks::wait_for_lease`].
    pub async fn confirm(&self) -> Result<Option<LockCover>, KvError> {
        let Some(holder) = &self.0 else { return Ok(None) };
        holder.confirm().await
    }

    /// Releases all locks but the first `count`.
    pub fn release_to(&mut self, count: usize) {
        if let Some(holder) = &mut self.0 {
            holder.release_to(count);
        }
    }

    /// Commits `txn` under these locks. They stay until they are released.
    ///
    /// `unlocked`: the transaction began before the cluster's version allowed strong locks, and has done work that needs them. It cannot commit after
    /// the switch.
    ///
    /// # Errors
    /// Those of [`KvTxn::commit`], and [`KvError::Retry`] if the locks were lost.
    pub async fn commit(&mut self, txn: &mut dyn KvTxn, unlocked: bool) -> Result<Timestamp, KvError> {
        match &mut self.0 {
            Some(holder) if holder.count() > 0 || unlocked => holder.commit(txn, unlocked).await,
            _ => txn.commit().await,
        }
    }
}
