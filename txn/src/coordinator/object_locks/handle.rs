//! The object locks of one transaction.

use std::sync::Arc;

use meridian_clock::Timestamp;
use meridian_storage::mvcc::AttemptId;

use super::State;
use super::cover::lease_lost;
use super::lease::{is_active, wait_for_lease};
use super::messages::{broadcast, shared_state};
use super::mode::ObjectLock;
use super::table::{Request, Update};
use crate::api::{KvError, SessionId};
use crate::coordinator::{Gateway, next_attempt};
use crate::request::ONE_PHASE_REACH;

/// The epoch of locks that were taken before the cluster's version allowed leases.
pub(super) const NO_EPOCH: u64 = 0;

/// The locks of one transaction, as a stack. Dropping the value releases them.
///
/// The default value belongs to no gateway: it is never active and takes no locks.
#[derive(Debug, Default)]
pub struct ObjectLocks {
    pub(super) gateway: Option<Arc<Gateway>>,
    session: SessionId,
    /// The entry in the lock tables. An id is not used again once its stack was empty, so a late message cannot release newer locks.
    pub(super) holder: Option<AttemptId>,
    /// The number of confirmed locks.
    count: usize,
    /// Other gateways have heard of the holder.
    shared: bool,
    /// G4: the transaction commits above this timestamp.
    pub(super) floor: Timestamp,
    /// A commit is under way, or its outcome is unknown.
    pub(super) in_doubt: bool,
}

impl ObjectLocks {
    pub(crate) fn new(gateway: Arc<Gateway>, session: SessionId) -> Self {
        ObjectLocks { gateway: Some(gateway), session, holder: None, count: 0, shared: false, floor: Timestamp::ZERO, in_doubt: false }
    }

    /// Whether the cluster's version allows strong locks. Until then weak locks conflict with nothing.
    pub fn is_active(&self) -> bool {
        self.gateway.as_ref().is_some_and(|gateway| is_active(&gateway.router))
    }

    /// The number of locks held: a mark for [`ObjectLocks::release_to`].
    pub fn count(&self) -> usize {
        self.count
    }

    /// Takes weak locks if that needs no wait and no message. Answers as [`ObjectLocks::acquire`] does; `None`: call that.
    pub fn try_acquire(&mut self, locks: &[ObjectLock]) -> Option<Timestamp> {
        let Some(gateway) = self.gateway.clone() else { return Some(Timestamp::ZERO) };
        if locks.iter().any(ObjectLock::is_global) {
            return None;
        }
        let now = gateway.clock.now().latest;
        let mut state = gateway.router.object_locks.state.lock();
        if is_active(&gateway.router) && !state.members.covers(now) {
            return None;
        }
        let id = self.enter(&gateway, &mut state, now).ok()?;
        let released = state.table.take_at_once(id, locks)?;
        self.count = state.table.holder(id).map_or(0, |holder| holder.held.len());
        self.floor = self.floor.max(released.min(now));
        Some(released)
    }

    /// Waits until this gateway has a lease, if the cluster's version allows leases.
    ///
    /// # Errors
    /// The range of the watched key is unavailable.
    pub async fn wait_for_lease(&self) -> Result<(), KvError> {
        match &self.gateway {
            Some(gateway) if self.is_active() => wait_for_lease(gateway).await,
            _ => Ok(()),
        }
    }

    /// Releases all locks but the first `count`.
    pub fn release_to(&mut self, count: usize) {
        if self.in_doubt {
            return self.release_later();
        }
        if count < self.count || count == 0 {
            self.set_state(count, Vec::new(), None);
        }
    }

    /// The holder, which must be of the present epoch. Locks from before the switch to leases move into it if no strong lock conflicts with them.
    pub(super) fn enter(&mut self, gateway: &Gateway, state: &mut State, now: Timestamp) -> Result<AttemptId, KvError> {
        let epoch = match state.members.serving() {
            Some((epoch, _)) => epoch,
            None if is_active(&gateway.router) => return Err(lease_lost()),
            None => NO_EPOCH,
        };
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
        let Some(gateway) = self.gateway.clone().filter(|_| self.holder.is_some()) else { return };
        self.set_state_in(&gateway, &mut gateway.router.object_locks.state.lock(), keep, push, request);
    }

    pub(super) fn set_state_in(
        &mut self,
        gateway: &Gateway,
        state: &mut State,
        keep: usize,
        push: Vec<ObjectLock>,
        request: Option<Request>,
    ) {
        let Some((id, holder)) = self.holder.and_then(|id| Some((id, state.table.holder_mut(id)?))) else { return };
        let (router, at) = (&gateway.router, gateway.clock.now().latest);
        self.shared |= request.as_ref().is_some_and(|request| request.locks.iter().any(ObjectLock::is_global));
        self.count = keep + push.len();
        holder.blocked_by.clear();
        let (session, epoch, sequence, asks) = (holder.session, holder.epoch, holder.sequence + 1, request.is_some());
        let update = Update { holder: id, session, epoch, sequence, at, keep, push, request };
        if self.count == 0 && !asks {
            if state.table.remove(id, at).is_some_and(|holder| holder.registered) {
                router.registry.leave(id);
            }
            if self.shared {
                broadcast(router, state, &update);
            }
            (self.holder, self.shared, self.floor) = (None, false, Timestamp::ZERO);
        } else {
            state.table.apply(update);
            if let Some(holder) = state.table.holder(id).filter(|_| self.shared && !asks) {
                broadcast(router, state, &shared_state(router, id, holder, keep));
            }
        }
        router.object_locks.notify(&mut state.table);
    }

    /// G4: a commit with an unknown outcome may still land. The locks stay until every timestamp that it can have is past.
    fn release_later(&mut self) {
        self.in_doubt = false;
        let Some(gateway) = self.gateway.clone().filter(|_| tokio::runtime::Handle::try_current().is_ok()) else { return };
        let mut kept = std::mem::replace(self, ObjectLocks::new(gateway.clone(), self.session));
        let until = gateway.clock.now().latest.plus(gateway.config.closed_lead + 2 * ONE_PHASE_REACH);
        gateway.router.tasks.clone().spawn(async move {
            gateway.clock.wait_until_past(until).await;
            kept.release_to(0);
        });
    }
}

impl Drop for ObjectLocks {
    fn drop(&mut self) {
        if self.holder.is_some() {
            self.release_to(0);
        }
    }
}
