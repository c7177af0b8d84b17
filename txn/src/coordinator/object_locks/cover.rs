//! What object locks and the cached key ask of a commit (G3 to G5).
//!
//! G3 is a read of the gateway's own row, valid at the commit timestamp like every other read (C3). While the lease covers that timestamp the read is known
//! to be valid and costs nothing. Otherwise the commit validates it at the row's leaseholder, so a lapsed lease costs a round trip and no abort.

use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_storage::Key;

use super::handle::{LockStack, NO_EPOCH};
use super::lease::{is_active, wait_for_lease};
use super::members::{LIVE, switch_key};
use crate::api::{Fingerprint, Known, KvError, LockCover, LockWait, ObjectLock, Queueing, RetryCause, SessionId};
use crate::coordinator::{Gateway, Txn};

/// The error of a transaction whose locks are lost.
pub(in crate::coordinator) fn lease_lost() -> KvError {
    RetryCause::TakenForDead.at(Key::new())
}

impl LockCover {
    /// For a transaction that takes no part in leases: it commits below the first registration of a gateway.
    fn before_leases(watched: &Key) -> Self {
        LockCover { epoch: NO_EPOCH, row: Known { key: switch_key(watched), value: None }, floor: Timestamp::ZERO }
    }
}

impl LockStack {
    pub(super) async fn commit_covered(&mut self, txn: &mut Txn) -> Result<Timestamp, KvError> {
        let gateway = self.gateway.clone();
        let Some(watched) = gateway.object_locks.watched.get() else { return txn.commit().await };
        let cover = if !self.is_active() {
            LockCover::before_leases(watched)
        } else {
            // A commit without writes validates nothing, so the lease itself must show that the locks were held until now.
            if !txn.has_writes() || gateway.object_locks.state.read().members.serving().is_none() {
                Box::pin(wait_for_lease(&gateway)).await?;
            }
            self.cover()?
        };
        let row = cover.row.key.clone();
        txn.cover(cover)?;
        self.in_doubt = txn.has_writes();
        let outcome = txn.commit().await;
        self.in_doubt = matches!(outcome, Err(KvError::Ambiguous(_)));
        outcome.map_err(|error| if matches!(&error, KvError::Retry { key, .. } if *key == row) { lease_lost() } else { error })
    }

    /// See `Declarations::object_locks`.
    pub(in crate::coordinator) fn cover(&mut self) -> Result<LockCover, KvError> {
        let gateway = self.gateway.clone();
        let now = gateway.clock.now().latest;
        if let Some(cover) = self.fast_cover(&gateway, now) {
            return Ok(cover);
        }
        let mut state = gateway.object_locks.state.write();
        if !Control::GatewayLease.is_off() {
            self.enter(&gateway, &mut state, now)?;
        }
        state.members.serving().map(|serving| self.cover_of(serving)).ok_or_else(lease_lost)
    }

    /// [`ObjectLocks::confirm`](crate::api::ObjectLocks::confirm).
    pub(super) async fn confirm_held(&self) -> Result<Option<LockCover>, KvError> {
        let Some(id) = self.holder.filter(|_| self.is_active() && !Control::GatewayLease.is_off()) else { return Ok(None) };
        wait_for_lease(&self.gateway).await?;
        let locks = &self.gateway.object_locks;
        let state = locks.state.read();
        let is_held_in = |epoch: u64| match state.table.holder(id) {
            Some(holder) => holder.epoch == epoch || holder.epoch == NO_EPOCH && !state.table.is_violated(id),
            None => self.slot.is_some_and(|slot| locks.fast_path.has(slot, epoch)),
        };
        state.members.serving().filter(|(epoch, _)| is_held_in(*epoch)).map(|serving| Some(self.cover_of(serving))).ok_or_else(lease_lost)
    }

    /// The cover of a holder that is on the fast path in the present epoch.
    fn fast_cover(&mut self, gateway: &Gateway, now: Timestamp) -> Option<LockCover> {
        let state = gateway.object_locks.state.read();
        let (epoch, key) = state.members.serving()?;
        let slot = self.fast_slot(gateway, epoch, now)?;
        gateway.object_locks.fast_path.has(slot, epoch).then(|| self.cover_of((epoch, key)))
    }

    fn cover_of(&self, (epoch, key): (u64, &Key)) -> LockCover {
        LockCover { epoch, row: Known { key: key.clone(), value: Some(Fingerprint::of(Some(&LIVE))) }, floor: self.floor }
    }
}

impl Txn {
    /// Binds the commit to the transaction's object locks; [`ObjectLocks::commit`] calls it.
    pub(in crate::coordinator) fn cover(&mut self, cover: LockCover) -> Result<(), KvError> {
        if self.lease_epoch.is_some_and(|epoch| epoch != cover.epoch) {
            return Err(lease_lost());
        }
        self.check_id_epoch(cover.epoch)?;
        self.lease_epoch = Some(cover.epoch);
        self.commit_floor = self.commit_floor.max(cover.floor.next());
        // A gateway that has read the catalog at a timestamp above the switch has heard of the cluster's version with it (U2).
        let with_catalog = cover.epoch == NO_EPOCH && !is_active(&self.gateway);
        if !Control::GatewayLease.is_off() {
            self.reads.rely_on_lease(&cover.row, with_catalog);
        }
        Ok(())
    }

    /// G3: the gateway's row is valid at `at` if its lease covers that timestamp.
    pub(in crate::coordinator) fn renew_lease(&mut self, at: Timestamp) {
        let Some(epoch) = self.lease_epoch.filter(|epoch| *epoch != NO_EPOCH) else { return };
        let state = self.gateway.object_locks.state.read();
        if state.members.covers(at) && state.members.serving().is_some_and(|(serving, _)| serving == epoch) {
            self.reads.renew_lease(at);
        }
    }

    /// The catalog was read at `at` on this node. If the version has not risen by then, no gateway has registered.
    pub(in crate::coordinator) fn renew_before_leases(&mut self, at: Timestamp) {
        if self.lease_epoch == Some(NO_EPOCH) && !is_active(&self.gateway) {
            self.reads.renew_lease(at);
        }
    }

    /// Whether the gateway's cache says that `known` is so at `at`.
    pub(in crate::coordinator) fn is_cached(&self, known: &Known, at: Timestamp) -> bool {
        let locks = &self.gateway.object_locks;
        locks.watched.get() == Some(&known.key) && locks.cached(at).is_some_and(|value| known.value == Some(Fingerprint::of(Some(&value))))
    }

    /// Whether the commit writes the watched key.
    pub(in crate::coordinator) fn writes_watched(&self) -> bool {
        self.gateway.object_locks.watched.get().is_some_and(|watched| self.buffer.writes(watched))
    }

    /// G5: announces a write of the watched key to all gateways. The announcement must be kept until the commit timestamp is past.
    pub(in crate::coordinator) async fn announce(&mut self) -> Result<LockStack, KvError> {
        let mut announcement = LockStack::new(self.gateway.clone(), SessionId::NONE);
        if !announcement.is_active() {
            let watched = self.gateway.object_locks.watched.get().cloned().unwrap_or_default();
            self.cover(LockCover::before_leases(&watched))?;
        } else if !Control::CatalogAnnouncement.is_off() {
            let begun = tokio::time::Instant::now();
            announcement.acquire(&[ObjectLock::announcement()], LockWait::Block(None), Queueing::Fair).await?;
            self.far_delay = Some(begun.elapsed());
            self.cover(announcement.cover()?)?;
            announcement.in_doubt = true;
        }
        Ok(announcement)
    }
}

/// Ends an announcement after the commit that it was made for.
pub(in crate::coordinator) fn end_announcement(mut announcement: LockStack, outcome: &Result<Timestamp, KvError>) {
    announcement.in_doubt = matches!(outcome, Err(KvError::Ambiguous(_)));
}
