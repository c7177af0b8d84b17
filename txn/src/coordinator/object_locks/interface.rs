//! Locks on tables and other catalog objects, as SQL sees them.

use meridian_clock::Timestamp;
use meridian_storage::Key;

use super::LockStack;
use crate::api::{KvError, LockCover, LockWait, ObjectLock, Queueing};
use crate::coordinator::Txn;

/// The locks of one transaction, as a stack. Dropping the value releases them.
///
/// The default value belongs to no gateway: it takes no locks.
#[derive(Debug, Default)]
pub struct ObjectLocks(Option<Box<LockStack>>);

impl ObjectLocks {
    pub(crate) fn new(holder: LockStack) -> Self {
        ObjectLocks(Some(Box::new(holder)))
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
    /// [`ObjectLocks::commit`] calls this before it acts, and passes the answer to [`crate::Declarations::object_locks`] before it writes. `None`: no lock can be lost.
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
    /// # Errors
    /// Those of [`Txn::commit`], and [`KvError::Retry`] if the locks were lost.
    pub async fn commit(&mut self, txn: &mut Txn) -> Result<Timestamp, KvError> {
        match &mut self.0 {
            Some(holder) if holder.count() > 0 => holder.commit(txn).await,
            _ => txn.commit().await,
        }
    }
}
