//! Planned moves of a lease (L3).
//!
//! 1. The leader accepts no new proposals, and waits until what is in flight is applied and the successor has all of it.
//! 2. It takes the lock table and the timestamp cache from `txn`. It sends them with its *release*: its word that nothing is served under its term any
//!    more.
//! 3. The successor campaigns at once, with forced votes that carry the release. A replica that is bound to the old leader may grant exactly such a vote.
//!    L2 holds because the timestamp cache went along.
//!
//! The successor may die before it acknowledges anything. Then its voters are still held by the old promises against every candidate without the release
//! (`hold_until`). A leader whose successor does not take over within a second never serves in that term again. It steps down and campaigns itself, with
//! its own release and what it had handed over.

use bytes::Bytes;
use raft::prelude::{Message, MessageType};
use tokio::sync::oneshot;

use super::codec::{PacketBody, Release};
use super::handle::LeaseBasis;
use super::replica::{Effects, Replica};
use crate::api::{AdminError, NodeId, ProposeError, ReplicaDescriptor, ReplicaId, ReplicaRole, Term};

/// Ticks that a successor has to take over.
pub(super) const TRANSFER_TICKS: usize = 20;
/// Committed entries that a successor may lack when the move begins: clients wait until it has them. Some thousand may be on their way to a far region.
const TRANSFER_LAG: u64 = 4096;

/// A planned move under way.
pub(crate) struct Transfer {
    pub(super) to: NodeId,
    pub(super) target: u64,
    pub(super) done: Option<oneshot::Sender<Result<(), AdminError>>>,
    /// The lease as it was, for as long as nothing has been given away.
    pub(super) kept: Option<LeaseBasis>,
    pub(super) ticks: usize,
}

impl Replica {
    /// Begins to move the lease to the voter on `to`.
    pub(crate) fn transfer(&mut self, to: NodeId, done: oneshot::Sender<Result<(), AdminError>>) {
        let refuse = |why: String| AdminError::Invalid(why);
        let Some((handle, descriptor)) = self.handle.clone().zip(self.descriptor.clone()) else {
            let _ = done.send(Err(refuse("no state yet".into())));
            return;
        };
        if !self.is_leader() || handle.lease_term() != Some(Term(self.term())) || self.transfer.is_some() {
            let _ = done.send(Err(AdminError::NotLeaseholder(handle.not_leaseholder())));
            return;
        }
        if to == self.ctx.node {
            let _ = done.send(Ok(()));
            return;
        }
        let committed = self.raw.raft.raft_log.committed;
        let keeps_up = |r: &&ReplicaDescriptor| self.raw.raft.prs().get(r.id.0).is_some_and(|p| p.matched + TRANSFER_LAG >= committed);
        let target = descriptor.replica_on(to).filter(|r| matches!(r.role, ReplicaRole::Voter | ReplicaRole::Incoming)).filter(keeps_up);
        let Some(target) = target.filter(|_| self.ctx.is_healthy(to) && !self.leadership.split_in_flight) else {
            let _ = done.send(Err(refuse(format!("{to} has no live voter of {} that keeps up, or the range is splitting", self.range))));
            return;
        };
        let kept = self.basis(self.low_water());
        let kept = match handle.set_lease(None) {
            Some(lease) => kept.continues(&lease),
            None => kept,
        };
        self.transfer = Some(Transfer { to, target: target.id.0, done: Some(done), kept: Some(kept), ticks: 0 });
        self.wake();
    }

    /// A move that was under way is over.
    pub(super) fn end_transfer(&mut self, moved: bool) {
        if let Some(done) = self.transfer.take().and_then(|t| t.done) {
            let _ = done.send(if moved { Ok(()) } else { Err(AdminError::Propose(ProposeError::Ambiguous(self.range))) });
        }
    }

    pub(super) fn drive_transfer(&mut self, fx: &mut Effects) {
        let (term, last) = (self.term(), self.last_index());
        let Some(transfer) = &mut self.transfer else { return };
        let (to, target) = (transfer.to, transfer.target);
        if transfer.kept.is_some() {
            let matched = self.raw.raft.prs().get(target).is_some_and(|p| p.matched >= last);
            if self.pending.is_empty() && matched && self.staged.is_none() {
                // Nothing is in flight and nothing can come: from here on the lease is gone for this term.
                if let Some(kept) = transfer.kept.take() {
                    self.binding.hold_until = self.binding.hold_until.max(kept.served_until(&self.ctx.clock));
                }
                transfer.ticks = 0;
                let handover = self.ctx.events.hand_over(self.range);
                self.ctx.events.lease_ended(self.range);
                self.leadership.lease_of = None;
                self.leadership.gift = Some((Release { leader: self.id, term }, handover.clone()));
                self.send_to(to, ReplicaId(target), PacketBody::Transfer { term, handover }, fx);
            } else if transfer.ticks > TRANSFER_TICKS {
                let mut transfer = self.transfer.take();
                if let Some(transfer) = &mut transfer {
                    // With the epochs that were stamped meanwhile: nobody counted them, and each is told only once.
                    if let (Some(handle), Some(kept)) = (&self.handle, transfer.kept.take()) {
                        handle.set_lease(Some(self.basis(kept.low_water).continues(&kept)));
                    }
                    if let Some(done) = transfer.done.take() {
                        let _ = done.send(Err(AdminError::Invalid(format!("{to} did not catch up in time; the lease stays"))));
                    }
                }
            }
        } else if transfer.ticks > TRANSFER_TICKS {
            // The successor did not come. In this term the lease is gone; win it back in the next.
            self.raw.raft.become_follower(term, raft::INVALID_ID);
            self.lose_leadership();
            self.end_transfer(false);
            self.campaign_released();
        }
    }

    /// The leader of `term` gives its lease to this replica.
    pub(super) fn on_transfer(&mut self, from: ReplicaId, term: u64, handover: Bytes) {
        if self.term() != term || self.raw.raft.leader_id != from.0 || self.descriptor.is_none() {
            return;
        }
        self.leadership.gift = Some((Release { leader: from, term }, handover));
        self.campaign_released();
    }

    /// Campaigns with the release in hand: no pre-vote, and the old leader's promises do not stand against it.
    pub(super) fn campaign_released(&mut self) {
        let now = self.ctx.clock.now();
        let Some(release) = self.leadership.gift.as_ref().map(|(release, _)| *release) else { return };
        if self.term() != release.term || !self.raw.raft.promotable() || self.is_held(now, Some(release)) {
            return;
        }
        self.hold_for_successor(now);
        self.wake();
        self.campaign.patience = self.retry_patience();
        self.campaign.silence = 0;
        let mut message = Message { to: self.id.0, from: self.id.0, term: release.term, ..Message::default() };
        message.set_msg_type(MessageType::MsgTimeoutNow);
        // Raft takes it as a follower only, and as the forced campaign that it is.
        if self.raw.step(message).is_err() {
            tracing::debug!(range = %self.range, "campaign not possible");
        }
    }
}
