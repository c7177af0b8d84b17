//! The lease of a range, as its leader keeps it: it begins when the leader has applied everything of its term, and rests on the promises of the voters' nodes.
//!
//! While a split is on its way the leader counts no stamps of new epochs, so that its lease cannot outrun the epochs that the right replicas inherit (see [`super::split`]).

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::{ClockInterval, Timestamp};
use raft::prelude::Message;
use smallvec::SmallVec;

use super::codec::Release;
use super::handle::{LeaseBasis, Promiser};
use super::merge::Conduct;
use super::replica::{Effects, Replica};
use super::transfer::TRANSFER_TICKS;
use crate::api::{Lease, NodeId, RangeReplica, ReplicaRole, Term};
use crate::liveness::solo_ahead;

/// What a leader knows of its lease.
#[derive(Default)]
pub(super) struct Leadership {
    /// It has been taken up.
    pub was_leader: bool,
    /// The lease has been announced for this term, and not been ended.
    pub lease_of: Option<u64>,
    /// Each follower's last stamp in this term.
    pub stamps: BTreeMap<u64, u64>,
    /// The lapsed lease of a leader that is just now asked for its vote.
    pub laid_down: Option<LeaseBasis>,
    /// A lease given to this replica, or kept by it for itself: used if it wins the term after.
    pub gift: Option<(Release, Bytes)>,
    /// A split is proposed and not applied.
    pub split_in_flight: bool,
    /// A merge in which this range takes part.
    pub merge: Conduct,
}

impl Replica {
    /// As leader: a follower acknowledged this term under the promise of an epoch.
    pub(super) fn note_stamp(&mut self, node: NodeId, message: &Message, stamp: u64) {
        if stamp == 0 || !self.is_leader() || message.term != self.term() || self.leadership.split_in_flight {
            return;
        }
        if self.leadership.stamps.insert(message.from, stamp) != Some(stamp)
            && let Some(handle) = &self.handle
        {
            handle.count_promise(node, stamp);
        }
    }

    /// The end of the lease of a leadership that Raft has ended and [`Self::follow_leadership`] has not yet: it holds this replica already.
    pub(super) fn unsettled_lease(&self) -> Timestamp {
        if self.is_leader() {
            return Timestamp::ZERO;
        }
        let served = self.handle.as_ref().and_then(|h| h.served_until());
        let kept = self.transfer.as_ref().and_then(|t| t.kept.as_ref()).map(|kept| kept.served_until(&self.ctx.clock));
        served.max(kept).unwrap_or(Timestamp::ZERO)
    }

    /// A leader lets a request for its vote through only if its lease has ended for certain, as far as it ever reached. Before it votes it takes the lease away and looks
    /// again, so that the lease cannot grow in between; if Raft then refuses the vote, it gets the lease back.
    pub(super) fn lay_down_lapsed_lease(&mut self, now: ClockInterval, pre_vote: bool) -> bool {
        let Some(handle) = self.handle.clone() else { return true };
        if handle.served_until().is_some_and(|end| now.earliest <= end) {
            return false;
        }
        if pre_vote {
            return true;
        }
        if let Some(basis) = handle.set_lease(None) {
            if now.earliest <= basis.served_until(&self.ctx.clock) {
                handle.set_lease(Some(basis));
                return false;
            }
            self.leadership.laid_down = Some(basis);
        }
        true
    }

    pub(super) fn basis(&self, low_water: Timestamp) -> LeaseBasis {
        let (voters, outgoing) = self.promisers();
        LeaseBasis::new(Term(self.term()), low_water, voters, outgoing)
    }

    fn promisers(&self) -> (SmallVec<[Promiser; 8]>, SmallVec<[Promiser; 8]>) {
        let (mut voters, mut outgoing) = (SmallVec::new(), SmallVec::new());
        let Some(descriptor) = &self.descriptor else { return (voters, outgoing) };
        let joint = super::codec::is_joint(descriptor);
        for replica in &descriptor.replicas {
            let peer = (replica.id != self.id).then(|| self.ctx.peers.peer(replica.node));
            let epoch = self.leadership.stamps.get(&replica.id.0).copied().unwrap_or(0);
            if matches!(replica.role, ReplicaRole::Voter | ReplicaRole::Incoming) {
                voters.push((peer.clone(), epoch));
            }
            if joint && matches!(replica.role, ReplicaRole::Voter | ReplicaRole::Outgoing) {
                outgoing.push((peer, epoch));
            }
        }
        (voters, outgoing)
    }

    /// The configuration changed under the lease.
    pub(super) fn refresh_voters(&mut self) {
        let (voters, outgoing) = self.promisers();
        if let Some(handle) = &self.handle {
            handle.set_voters(voters, outgoing);
        }
        let (voters, outgoing) = self.promisers();
        if let Some(kept) = self.transfer.as_mut().and_then(|t| t.kept.as_mut()) {
            (kept.voters, kept.outgoing) = (voters, outgoing);
        }
    }

    /// Begins and ends leases as Raft's leadership moves.
    pub(super) fn follow_leadership(&mut self, fx: &mut Effects) {
        let Some(handle) = self.handle.clone() else { return };
        if self.is_leader() && self.has_left() {
            // It was elected between two sets of voters, and has committed the change that drops it. Raft would let it lead on.
            self.raw.raft.become_follower(self.term(), raft::INVALID_ID);
        }
        handle.set_leader(self.node_of(self.raw.raft.leader_id));
        let term = self.term();
        let over = !self.is_leader() || self.leadership.lease_of.is_some_and(|t| t != term);
        if over && (self.leadership.was_leader || self.leadership.lease_of.is_some()) {
            self.lose_leadership();
        }
        if !self.is_leader() {
            // Given away: it has arrived when the successor is heard to lead.
            let leader = self.raw.raft.leader_id;
            if let Some(transfer) = self.transfer.as_ref().filter(|t| leader != raft::INVALID_ID || t.ticks > 2 * TRANSFER_TICKS) {
                let moved = leader == transfer.target;
                self.end_transfer(moved);
            }
            return;
        }
        if !self.leadership.was_leader {
            self.leadership.was_leader = true;
            self.campaign.end();
            self.end_transfer(false);
            self.leadership.stamps.clear();
            self.set_split_in_flight(false);
            self.leadership.merge = Conduct::default();
            self.wake();
        }
        if self.leadership.lease_of != Some(term)
            && self.transfer.is_none()
            && !self.is_silent()
            && self.raw.raft.apply_to_current_term()
            && self.staged.is_none()
        {
            self.start_lease();
        }
        self.drive_transfer(fx);
        self.finish_catch_ups();
    }

    fn start_lease(&mut self) {
        let Some(handle) = self.handle.clone() else { return };
        let now = self.ctx.clock.now();
        // The voters let their promises lapse by their own clocks before they voted, and their votes carried those clocks' readings: above the merged
        // reading L2 holds whatever has become of this node's own clock.
        let heard = self.ctx.clock.tick();
        // The only voter's lease is not bounded by anybody's promise: after a restart its former self may have served this far ahead.
        let low_water = if self.is_alone() { now.latest.plus(solo_ahead(now) * 2) } else { now.latest };
        let low_water = if self.applied.index <= super::layout::INITIAL_INDEX + 1 { now.latest } else { low_water.max(heard) };
        // The only voter is not silent after a start, though its former self may have served on the promises of voters that have just left.
        let had_others = self.descriptor.as_ref().is_some_and(|descriptor| descriptor.next_replica.0 > 2);
        let low_water = if self.is_alone() && had_others { low_water.max(self.ctx.peers.silent_until()) } else { low_water };
        // In this very term it may have served before, until a merge that came to nothing.
        let low_water = low_water.max(handle.served());
        let basis = self.basis(low_water);
        let term = self.term();
        let span_epoch = handle.descriptor().span_epoch;
        let lease = Lease { term: Term(term), low_water, expiration: basis.expiration(&self.ctx.clock), span_epoch };
        let handover = self.leadership.gift.take().filter(|(release, _)| release.term + 1 == term).map(|(_, bytes)| bytes);
        self.ctx.tell_wishes(&handle);
        let face: Arc<dyn RangeReplica> = handle.clone();
        handle.heat.begin();
        self.ctx.events.lease_started(&face, &lease, handover);
        handle.set_lease(Some(basis));
        self.leadership.lease_of = Some(term);
        if let Some(descriptor) = &self.descriptor {
            self.ctx.publisher.publish(descriptor.clone());
        }
        tracing::debug!(node = %self.ctx.node, range = %self.range, term, "lease started");
    }

    pub(super) fn lose_leadership(&mut self) {
        self.leadership.was_leader = false;
        self.leave_feed();
        let legit = self.raw.raft.leader_id != raft::INVALID_ID && self.raw.raft.leader_id != self.id.0;
        if let Some(handle) = &self.handle {
            // Stepping down by itself, this replica must not vote before everything that it may have served under is over. A leader
            // that was elected meanwhile is the proof that it is.
            if let Some(end) = handle.served_until()
                && !legit
            {
                self.binding.hold_until = self.binding.hold_until.max(end);
            }
            handle.set_lease(None);
        }
        if self.leadership.lease_of.take().is_some() {
            tracing::debug!(node = %self.ctx.node, range = %self.range, "lease ended");
            self.ctx.events.lease_ended(self.range);
        }
        self.fail_pending();
        if let Some(transfer) = &self.transfer
            && let Some(kept) = transfer.kept.as_ref()
        {
            if !legit {
                self.binding.hold_until = self.binding.hold_until.max(kept.served_until(&self.ctx.clock));
            }
            self.end_transfer(false);
        }
        self.followers.keep_from = None;
    }

    pub(super) fn low_water(&self) -> Timestamp {
        self.handle.as_ref().and_then(|h| h.lease().ok()).map_or(self.ctx.clock.now().latest, |l| l.low_water)
    }
}
