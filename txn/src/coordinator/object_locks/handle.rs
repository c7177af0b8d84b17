//! The object locks of one transaction.

use std::sync::Arc;

use futures::future::BoxFuture;
use meridian_clock::Timestamp;
use meridian_storage::Key;
use meridian_storage::mvcc::AttemptId;

use super::State;
use super::cover::lease_lost;
use super::fast_path::Slot;
use super::lease::{is_active, wait_for_lease};
use super::messages::{broadcast, shared_state};
use super::table::{Request, Update};
use crate::Txn;
use crate::api::{KvError, LockCover, LockWait, ObjectLock, Queueing, SessionId};
use crate::coordinator::{Gateway, next_attempt};
use crate::request::ONE_PHASE_REACH;

/// The epoch of locks that were taken before the cluster's version allowed leases.
pub(super) const NO_EPOCH: u64 = 0;

/// The locks of one transaction, as a stack. Dropping the value releases them.
#[derive(Debug)]
pub(crate) struct LockStack {
    pub(super) gateway: Arc<Gateway>,
    session: SessionId,
    /// The entry in the lock tables. An id is not used again once its stack was empty, so a late message cannot release newer locks.
    pub(super) holder: Option<AttemptId>,
    /// Where the holder began on the fast path, until it is known to be in the table.
    pub(super) slot: Option<Slot>,
    /// The number of confirmed locks.
    count: usize,
    /// Other gateways have heard of the holder.
    shared: bool,
    /// G4: the transaction commits above this timestamp.
    pub(super) floor: Timestamp,
    /// The objects that were in the way of the last request which gave up.
    pub(super) busy: Vec<Key>,
    /// A commit is under way, or its outcome is unknown.
    pub(in crate::coordinator) in_doubt: bool,
}

impl LockStack {
    pub(crate) fn new(gateway: Arc<Gateway>, session: SessionId) -> Self {
        LockStack {
            gateway,
            session,
            holder: None,
            slot: None,
            count: 0,
            shared: false,
            floor: Timestamp::ZERO,
            busy: Vec::new(),
            in_doubt: false,
        }
    }

    /// The holder's slot on the fast path. A new holder begins there.
    pub(super) fn fast_slot(&mut self, gateway: &Gateway, epoch: u64, now: Timestamp) -> Option<Slot> {
        if self.holder.is_none() {
            let slot = gateway.object_locks.fast_path.enter(next_attempt(gateway, now), self.session, epoch);
            (self.holder, self.slot) = (Some(slot.holder), Some(slot));
        }
        self.slot
    }

    /// Takes weak locks on the fast path. Returns when conflicting locks were last released.
    fn take_fast(&mut self, gateway: &Gateway, locks: &[ObjectLock], now: Timestamp) -> Option<Timestamp> {
        let state = gateway.object_locks.state.read();
        let (epoch, _) = state.members.serving().filter(|_| state.members.covers(now))?;
        let slot = self.fast_slot(gateway, epoch, now)?;
        let (count, released) = gateway.object_locks.fast_path.take(slot, epoch, locks, &state.table)?;
        self.count = count;
        Some(released)
    }

    /// The same in the table.
    fn take_in_table(&mut self, gateway: &Gateway, locks: &[ObjectLock], now: Timestamp) -> Option<Timestamp> {
        let mut state = gateway.object_locks.state.write();
        if is_active(gateway) && !state.members.covers(now) {
            return None;
        }
        let id = self.enter(gateway, &mut state, now).ok()?;
        let released = state.table.take_at_once(id, locks)?;
        self.count = state.table.holder(id).map_or(0, |holder| holder.held.len());
        Some(released)
    }

    /// Releases all locks but the first `keep` on the fast path. `false`: the holder is in the table.
    fn release_fast(&mut self, keep: usize) -> bool {
        let gateway = &self.gateway;
        if !self.slot.is_some_and(|slot| gateway.object_locks.fast_path.release(slot, keep, gateway.clock.now().latest)) {
            self.slot = None;
            return false;
        }
        self.count = keep;
        if keep == 0 {
            (self.holder, self.slot, self.floor) = (None, None, Timestamp::ZERO);
        }
        true
    }

    /// The holder in the table, which must be of the present epoch. Locks from before the switch to leases move into it if no strong lock conflicts with them.
    pub(super) fn enter(&mut self, gateway: &Gateway, state: &mut State, now: Timestamp) -> Result<AttemptId, KvError> {
        let epoch = match state.members.serving() {
            Some((epoch, _)) => epoch,
            None if is_active(gateway) => return Err(lease_lost()),
            None => NO_EPOCH,
        };
        if let Some(slot) = self.slot.take() {
            gateway.object_locks.fast_path.move_holder(slot, &mut state.table);
        }
        let id = *self.holder.get_or_insert_with(|| next_attempt(gateway, now));
        state.table.enter(id, self.session, epoch);
        let known = state.table.holder(id).map_or(epoch, |holder| holder.epoch);
        if known != epoch {
            let unused = self.count == 0 && !self.shared;
            if !unused && (known != NO_EPOCH || state.table.is_violated(id)) {
                return Err(lease_lost());
            }
            state.table.holder_mut(id).into_iter().for_each(|holder| holder.epoch = epoch);
            self.floor = self.floor.max(now);
        }
        Ok(id)
    }

    /// Gives the holder its next state in this gateway's table. A state without a request goes to the other gateways too; the caller sends a request itself.
    pub(super) fn set_state(&mut self, keep: usize, push: Vec<ObjectLock>, request: Option<Request>) {
        if self.holder.is_none() {
            return;
        }
        let gateway = self.gateway.clone();
        self.set_state_in(&gateway, &mut gateway.object_locks.state.write(), keep, push, request);
    }

    pub(super) fn set_state_in(
        &mut self,
        gateway: &Gateway,
        state: &mut State,
        keep: usize,
        push: Vec<ObjectLock>,
        request: Option<Request>,
    ) {
        let is_global = request.as_ref().is_some_and(|request| request.locks.iter().any(ObjectLock::is_global));
        if is_global {
            gateway.object_locks.fast_path.move_all(&mut state.table);
        }
        let Some((id, holder)) = self.holder.and_then(|id| Some((id, state.table.holder_mut(id)?))) else { return };
        let at = gateway.clock.now().latest;
        self.shared |= is_global;
        self.count = keep + push.len();
        holder.blocked_by.clear();
        let (session, epoch, sequence, asks) = (holder.session, holder.epoch, holder.sequence + 1, request.is_some());
        let update = Update { holder: id, session, epoch, sequence, at, keep, push, request };
        if self.count == 0 && !asks {
            if state.table.remove(id, at).is_some_and(|holder| holder.registered) {
                gateway.router.registry.leave(id);
            }
            if self.shared {
                broadcast(gateway, state, &update);
            }
            (self.holder, self.shared, self.floor) = (None, false, Timestamp::ZERO);
        } else {
            state.table.apply(update);
            if let Some(holder) = state.table.holder(id).filter(|_| self.shared && !asks) {
                broadcast(gateway, state, &shared_state(gateway, id, holder, keep));
            }
        }
        gateway.object_locks.notify(&mut state.table);
    }

    /// G4: a commit with an unknown outcome may still land. The locks stay until every timestamp that it can have is past.
    fn release_later(&mut self) {
        self.in_doubt = false;
        if tokio::runtime::Handle::try_current().is_err() {
            return;
        }
        let gateway = self.gateway.clone();
        let mut kept = std::mem::replace(self, LockStack::new(gateway.clone(), self.session));
        let until = gateway.clock.now().latest.plus(gateway.config.closed_lead + 2 * ONE_PHASE_REACH);
        // The session goes on, and may wait for these locks. That is no deadlock.
        let holder = kept.holder.inspect(|holder| {
            gateway.router.registry.enter(*holder, SessionId::NONE);
            gateway.router.registry.decide(*holder);
        });
        gateway.router.tasks.clone().spawn(async move {
            gateway.clock.wait_until_past(until).await;
            kept.release_to(0);
            holder.inspect(|holder| gateway.router.registry.leave(*holder));
        });
    }
}

/// The methods of [`super::ObjectLocks`] with the same names have the contracts.
impl LockStack {
    pub(crate) fn is_active(&self) -> bool {
        is_active(&self.gateway)
    }

    pub(crate) fn count(&self) -> usize {
        self.count
    }

    pub(crate) fn count_missing(&self, locks: &[ObjectLock]) -> usize {
        let table = &self.gateway.object_locks.state.read().table;
        locks.iter().filter(|lock| !self.holder.is_some_and(|holder| table.holds(holder, lock))).count()
    }

    pub(crate) fn try_acquire(&mut self, locks: &[ObjectLock]) -> Option<Timestamp> {
        let gateway = self.gateway.clone();
        if locks.iter().any(ObjectLock::is_global) {
            return None;
        }
        let now = gateway.clock.now().latest;
        let released = self.take_fast(&gateway, locks, now).or_else(|| self.take_in_table(&gateway, locks, now))?;
        self.floor = self.floor.max(released.min(now));
        Some(released)
    }

    pub(crate) fn acquire<'a>(
        &'a mut self,
        locks: &'a [ObjectLock],
        wait: LockWait,
        queueing: Queueing,
    ) -> BoxFuture<'a, Result<Timestamp, KvError>> {
        Box::pin(self.wait_for_locks(locks, wait, queueing))
    }

    pub(crate) fn acquire_unless_busy<'a>(&'a mut self, locks: &'a [ObjectLock]) -> BoxFuture<'a, Result<Vec<Key>, KvError>> {
        Box::pin(async move {
            match self.wait_for_locks(locks, LockWait::NoWait, Queueing::Fair).await {
                Ok(_) => Ok(Vec::new()),
                Err(KvError::LockNotAvailable { .. }) => Ok(std::mem::take(&mut self.busy)),
                Err(error) => Err(error),
            }
        })
    }

    pub(crate) fn wait_for_lease(&self) -> BoxFuture<'_, Result<(), KvError>> {
        Box::pin(async { if self.is_active() { wait_for_lease(&self.gateway).await } else { Ok(()) } })
    }

    pub(crate) fn confirm(&self) -> BoxFuture<'_, Result<Option<LockCover>, KvError>> {
        Box::pin(self.confirm_held())
    }

    pub(crate) fn release_to(&mut self, count: usize) {
        if self.in_doubt {
            return self.release_later();
        }
        if (count < self.count || count == 0) && !self.release_fast(count) {
            self.set_state(count, Vec::new(), None);
        }
    }

    pub(crate) fn commit<'a>(&'a mut self, txn: &'a mut Txn) -> BoxFuture<'a, Result<Timestamp, KvError>> {
        Box::pin(self.commit_covered(txn))
    }
}

impl Drop for LockStack {
    fn drop(&mut self) {
        if self.holder.is_some() {
            self.release_to(0);
        }
    }
}
