//! When a replica campaigns: how long it bears the leader's silence, and in which order the voters try. The argument is in [`crate::liveness`].
//!
//! Raft's own election timer is not used: a quiet replica has no ticks. [`Replica::tick`] counts the leader's silence instead.

use meridian_clock::controls::Control;
use raft::StateRole;
use raft::prelude::{Message, MessageType};
use rand::Rng as _;
use tokio::time::Instant;

use super::codec::PacketBody;
use super::pacing::Turn;
use super::replica::{Effects, Replica};
use crate::api::{NodeId, RangeReplica as _, ReplicaId};
use crate::liveness::PeerEvent;
use crate::span_config::is_system_key;

/// How long a replica has waited for its leader, and what it has done about it.
#[derive(Default)]
pub(super) struct Campaign {
    /// Ticks since the leader was heard of.
    pub silence: usize,
    /// How many of them are too many.
    pub patience: usize,
    /// The leader was asked whether it still leads.
    pub asked_leader: bool,
    /// A candidate has asked for this replica's vote, and a promise stood against it.
    pub vote_withheld: bool,
    /// The term in which this replica last became a candidate.
    pub candidate_term: u64,
    /// The term of a leader with an impaired disk, and until when this replica ignores that leader (see [`super::disk_failover`]).
    pub deposing: Option<(u64, Instant)>,
    /// Campaigns that this replica has skipped since it last heard a leader, because its own disk is impaired.
    pub deferrals: u32,
    /// It sleeps until its worker has room for another campaign (see [`super::pacing`]).
    pub is_queued: bool,
    /// It has waited for room. Another voter may have got there at the same time.
    pub was_queued: bool,
    /// A request waits for a leader, so it campaigns out of turn.
    pub is_requested: bool,
    /// Campaigns since it last heard a leader.
    pub attempts: u32,
    /// Since when only its promise keeps it from campaigning.
    pub held_since: Option<Instant>,
}

impl Campaign {
    /// The range has a leader.
    pub fn end(&mut self) {
        *self = Campaign { patience: self.patience, candidate_term: self.candidate_term, deposing: self.deposing, ..Campaign::default() };
    }
}

impl Replica {
    /// Somebody campaigns whose log lacks entries that this replica has: it cannot win this one's vote, so this one runs itself, at once.
    pub(super) fn outrun(&mut self, message: &Message, fx: &mut Effects) {
        let log = &self.raw.raft.raft_log;
        if !self.is_leader() && !log.is_up_to_date(message.index, message.log_term) {
            self.campaign.silence = 0;
            self.leaderless(fx);
        }
    }

    pub(super) fn heard_leader(&mut self) {
        if self.campaign.is_queued {
            self.wake();
        }
        self.campaign.end();
        self.campaign.patience = self.full_patience();
    }

    /// Whether it holds the lease, or follows a leader that it does not doubt.
    pub(super) fn has_leader(&self) -> bool {
        self.leadership.lease_of.is_some()
            || !self.is_leader() && self.raw.raft.leader_id != raft::INVALID_ID && !self.campaign.asked_leader
    }

    /// Whether it holds cluster state or the catalog, which requests to all other ranges depend on.
    pub(super) fn is_system(&self) -> bool {
        self.span().is_some_and(|span| is_system_key(&span.start))
    }

    /// See [`crate::api::RangeReplica::request_leader`].
    pub(super) fn on_leader_request(&mut self, fx: &mut Effects) {
        self.campaign.is_requested = !self.has_leader();
        self.leave_campaign_queue(fx);
    }

    /// Its turn has come. Returns whether it still waited for that.
    pub(super) fn leave_campaign_queue(&mut self, fx: &mut Effects) -> bool {
        let is_queued = self.campaign.is_queued && !self.broken;
        if is_queued {
            self.wake();
            // The leader's node may be back by now.
            self.campaign.asked_leader = false;
            self.leaderless(fx);
            self.campaign.asked_leader = true;
        }
        is_queued
    }

    /// Whether it may campaign now. If not, it sleeps until its turn.
    fn takes_turn(&mut self, fx: &mut Effects) -> bool {
        let turn = Turn::new(self.range, self.campaign.attempts, self.stagger() > 0);
        if self.is_system() || self.campaign.is_requested || fx.elections.admit(turn, self.ctx.processor.limits()) {
            self.campaign.attempts = self.campaign.attempts.saturating_add(1);
            return true;
        }
        (self.campaign.is_queued, self.campaign.was_queued, self.activity.awake) = (true, true, false);
        false
    }

    /// Stops prolonging the promise that binds this replica to a node that lives. That costs every range of that node a fresh acknowledgement, so
    /// while either node lags the replica keeps asking its leader for a while.
    fn withdraw_promise(&mut self, fx: &mut Effects) {
        let Some(bound) = self.binding.bound.as_ref().filter(|bound| bound.peer.live()) else { return };
        let (node, leader) = (bound.peer.node, self.raw.raft.leader_id);
        if self.campaign.held_since.get_or_insert_with(Instant::now).elapsed() >= self.ctx.lags.withdrawal_delay(self.ctx.node, node) {
            return bound.peer.withdraw(bound.epoch);
        }
        self.campaign.patience = self.retry_patience();
        if self.node_of(leader) == Some(node) {
            self.send_to(node, ReplicaId(leader), PacketBody::Wake, fx);
        }
    }

    /// The only voter needs nobody's consent and waits for nobody.
    pub(crate) fn start_campaign_if_alone(&mut self) {
        if self.is_alone() && self.raw.campaign().is_err() {
            tracing::debug!(range = %self.range, "campaign not possible");
        }
    }

    pub(super) fn full_patience(&mut self) -> usize {
        let base = self.ctx.config.election_ticks;
        base + self.rng.random_range(0..base.max(1))
    }

    pub(super) fn retry_patience(&mut self) -> usize {
        // Wider than one trip to the farthest region, or two replicas go on asking for each other's vote at the same time.
        4 + self.rng.random_range(0..8)
    }

    /// Ticks until this replica tries to succeed a leader that is known to be gone: the voters go one after the other.
    pub(super) fn stagger(&mut self) -> usize {
        let gone = self.raw.raft.leader_id;
        let before =
            self.descriptor.iter().flat_map(|d| &d.replicas).filter(|r| super::codec::votes(r) && r.id < self.id && r.id.0 != gone);
        // Four ticks are longer than a request for a vote takes to the farthest region.
        before.count() * 4
    }

    /// One tick of an awake replica.
    pub(crate) fn tick(&mut self, fx: &mut Effects) {
        if self.broken {
            return;
        }
        if let Some(transfer) = &mut self.transfer {
            transfer.ticks += 1;
        }
        if self.is_leader() {
            self.tell_commit();
            self.tend_merge();
            if self.ctx.lags.is_any() && self.handle.as_ref().is_some_and(|handle| handle.lease().is_ok()) {
                // Answers are late because of load. Followers that miss this leader withdraw their promises, and then Raft's check goes on.
                self.raw.raft.election_elapsed = 0;
            }
            self.raw.tick();
            self.try_quiet(fx);
            return;
        }
        if self.binding.parked_vote.is_some() && self.take_up_parked(fx) {
            return;
        }
        self.campaign.silence += 1;
        if self.raw.raft.state == StateRole::Candidate && self.campaign.candidate_term != self.term() {
            self.campaign.candidate_term = self.term();
            self.campaign.silence = 0;
            self.campaign.patience = self.candidate_patience();
        }
        if self.campaign.silence >= self.campaign.patience {
            self.campaign.silence = 0;
            self.leaderless(fx);
        }
    }

    /// Ticks until the next try while the answers to a vote are under way. To ask again would forget them, and over a distance of 200 ms
    /// they take longer than the patience of a replica that asks for pre-votes (which may be asked again: late answers count).
    fn candidate_patience(&mut self) -> usize {
        let base = self.ctx.config.election_ticks / 2;
        base + self.rng.random_range(0..base.max(1))
    }

    /// No leader has been heard of for too long.
    fn leaderless(&mut self, fx: &mut Effects) {
        let may_run = self.raw.raft.promotable();
        // A replica without state, or one that has not heard of its promotion, cannot run. But the others may need its vote.
        if !may_run && !self.campaign.vote_withheld {
            // It may have been removed while it was away, and would never hear of it.
            let others = self.descriptor.iter().flat_map(|d| &d.replicas).filter(|r| super::codec::votes(r) && r.id != self.id);
            let voters: Vec<_> = others.copied().collect();
            for voter in voters {
                self.send_to(voter.node, voter.id, PacketBody::Wake, fx);
            }
            // Not a voter, or no state at all: others take care. Sleep until somebody writes. Nobody writes to one that has left, so that asks again.
            self.activity.awake = self.has_left();
            if self.has_left() {
                self.campaign.patience = self.full_patience();
            }
            return;
        }
        let now = self.ctx.clock.now();
        let leader = self.raw.raft.leader_id;
        if let Some(node) = self.node_of(leader)
            && node != self.ctx.node
            && self.ctx.peers.peer(node).live()
            && !self.campaign.asked_leader
        {
            self.campaign.asked_leader = true;
            self.campaign.patience = self.retry_patience();
            self.send_to(node, ReplicaId(leader), PacketBody::Wake, fx);
            return;
        }
        self.campaign.patience = self.retry_patience();
        if self.is_held(now, None) {
            // This replica has asked nobody for a vote, so trying again soon disturbs nobody.
            self.campaign.patience = 2 + self.rng.random_range(0..4);
            return self.withdraw_promise(fx);
        }
        self.campaign.vote_withheld = false;
        if may_run && !self.defers_campaign() && self.takes_turn(fx) {
            self.campaign_after(leader);
        }
    }

    /// Campaigns to succeed the replica `leader`.
    fn campaign_after(&mut self, leader: u64) {
        let may_collide = self.campaign.was_queued && self.stagger() > 0;
        if !may_collide && self.missed_by_majority(leader) {
            // A pre-vote would only ask what is known already.
            self.campaign.patience = self.candidate_patience();
            let mut message = Message { to: self.id.0, from: self.id.0, term: self.term(), ..Message::default() };
            message.set_msg_type(MessageType::MsgTimeoutNow);
            if self.raw.raft.state == StateRole::Follower && self.raw.step(message).is_ok() {
                tracing::debug!(node = %self.ctx.node, range = %self.range, term = self.term(), "campaigns: the leader is missed by a majority");
                return;
            }
        }
        if self.raw.campaign().is_err() {
            tracing::debug!(range = %self.range, "campaign not possible");
        } else {
            tracing::debug!(node = %self.ctx.node, range = %self.range, term = self.term(), "asks for pre-votes");
        }
    }

    /// Whether the node of the replica `leader` is silent here, and was missed by so many others that a majority of the voters misses it.
    fn missed_by_majority(&self, leader: u64) -> bool {
        let (Some(node), Some(descriptor)) = (self.node_of(leader), &self.descriptor) else { return false };
        if super::codec::is_joint(descriptor) || self.ctx.peers.peer(node).live() {
            return false;
        }
        let at = Instant::now();
        let voters = descriptor.replicas.iter().filter(|r| super::codec::votes(r));
        let missing = voters.clone().filter(|r| r.id == self.id || self.ctx.peers.missed_by(node, r.node, at)).count();
        missing > voters.count() / 2
    }

    /// Whether news of a peer may change anything here.
    pub(super) fn is_affected_by(&self, node: NodeId, event: PeerEvent) -> bool {
        if self.broken || self.descriptor.as_ref().is_none_or(|d| d.replica_on(node).is_none()) {
            return false;
        }
        let leader = self.raw.raft.leader_id;
        match event {
            // Every live voter's promise counted when the range went quiet. If they are still a quorum, it can stay quiet.
            PeerEvent::Down if self.is_leader() => self.activity.awake || !self.has_healthy_quorum() || Control::ElectionPacing.is_off(),
            PeerEvent::DiskImpaired if self.is_leader() => false,
            _ if self.is_leader() => true,
            PeerEvent::Epoch | PeerEvent::Up { restarted: false } => false,
            _ => leader == raft::INVALID_ID || self.node_of(leader) == Some(node),
        }
    }

    /// Whether the loss of a peer is over by the time that this replica hears of it.
    fn is_outdated(&self, node: NodeId, event: PeerEvent) -> bool {
        let peer = self.ctx.peers.peer(node);
        // A restart ends the epoch, so an acknowledgement in the present one went to the new process.
        let follows_new_process =
            || self.binding.bound.as_ref().is_some_and(|b| b.epoch != 0 && b.epoch == peer.stamp(self.ctx.clock.now()));
        if event == PeerEvent::Down { peer.live() } else { follows_new_process() }
    }

    /// What became of a peer.
    pub(crate) fn on_peer(&mut self, node: NodeId, event: PeerEvent, fx: &mut Effects) {
        if !self.is_affected_by(node, event) {
            return;
        }
        if self.is_leader() {
            match event {
                PeerEvent::Down => self.wake(),
                PeerEvent::DiskImpaired => {}
                PeerEvent::Up { .. } | PeerEvent::Epoch => {
                    self.wake();
                    self.raw.ping();
                }
            }
            return;
        }
        if event == PeerEvent::DiskImpaired {
            return self.depose(node);
        }
        if !self.is_outdated(node, event) {
            self.wake();
            self.campaign.asked_leader = true;
            self.campaign.silence = 0;
            if self.binding.parked_vote.is_some() && self.take_up_parked(fx) {
                return;
            }
            self.campaign.patience = self.stagger();
            if self.campaign.patience == 0 && event == PeerEvent::Down {
                self.leaderless(fx);
            }
        }
    }
}
