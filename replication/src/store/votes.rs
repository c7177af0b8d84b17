//! Votes and promises: when a replica may vote or campaign. The argument is in [`crate::liveness`].
//!
//! A follower that acknowledges a leader is *bound* by the promise that its node has given to the leader's node. As long as that stands it votes for nobody else, unless the
//! candidate carries the old leader's release (see [`super::transfer`]).

use std::sync::Arc;

use meridian_clock::controls::Control;
use meridian_clock::{ClockInterval, Timestamp};
use raft::StateRole;
use raft::prelude::{Message, MessageType};

use super::codec::Release;
use super::replica::{Effects, Replica};
use crate::api::NodeId;
use crate::liveness::Peer;

/// The leader that a replica acknowledged last, and the epoch of its node's promises at that time.
#[derive(Clone, Debug)]
pub(crate) struct Bound {
    pub peer: Arc<Peer>,
    pub epoch: u64,
    pub term: u64,
}

/// What keeps a replica from voting.
#[derive(Default)]
pub(super) struct Binding {
    /// The peer and epoch that this replica's last acknowledgement bound it to.
    pub bound: Option<Bound>,
    /// Neither votes nor campaigns until `earliest` has passed this, for reasons other than a promise.
    pub hold_until: Timestamp,
    /// A request for a vote that a promise stood against, its sender, and until when it is worth looking at again.
    pub parked_vote: Option<(NodeId, Message, Timestamp)>,
}

impl Replica {
    /// Acknowledging `message.to` as leader: binds this replica, answers the stamp.
    pub(super) fn bind(&mut self, node: NodeId, message: &Message) -> u64 {
        let follows = self.term() == message.term && self.raw.raft.state == StateRole::Follower && self.raw.raft.leader_id == message.to;
        if !follows {
            return 0;
        }
        let now = self.ctx.clock.now();
        let peer = self.ctx.peers.peer(node);
        let stamp = peer.stamp(now);
        // Without a standing promise the replica stays bound by the last one it gave to this same leader.
        let same = self.binding.bound.as_ref().is_some_and(|b| b.peer.node == node && b.term == message.term);
        if stamp != 0 || !same {
            self.binding.bound = Some(Bound { peer, epoch: stamp, term: message.term });
        }
        stamp
    }

    /// Whether a promise forbids this replica to vote or campaign now. `release` is a leader's word that it has given its lease up: that lifts the promise.
    pub(super) fn is_held(&self, now: ClockInterval, release: Option<Release>) -> bool {
        if Control::VotePromise.is_off() {
            return false;
        }
        if let Some(release) = release {
            // The leader of this term gave its lease up. All earlier leases had ended before that leader was elected.
            let newest = self.binding.bound.as_ref().map_or(0, |b| b.term);
            if newest <= release.term && self.term() <= release.term + 1 {
                return false;
            }
        }
        if now.earliest <= self.binding.hold_until.max(self.unsettled_lease()) {
            return true;
        }
        if self.ctx.peers.silent(now) && !self.is_alone() {
            return true;
        }
        self.binding.bound.as_ref().is_some_and(|b| b.peer.binds(b.epoch, now).is_some())
    }

    /// Whether a request for a vote may reach Raft.
    pub(super) fn admits_vote(&mut self, message: &Message, release: Option<Release>, start: &[u8]) -> bool {
        let now = self.ctx.clock.now();
        let released = release.is_some_and(|r| message.term == r.term + 1 && message.get_msg_type() == MessageType::MsgRequestVote);
        let release = release.filter(|_| released);
        if self.is_held(now, release) {
            return false;
        }
        if release.is_some() {
            self.hold_for_successor(now);
            return true;
        }
        // The promises of the left half speak for the right one: until the split is applied here, and then until the right half has inherited them.
        if self.descriptor.is_none() && self.ctx.map.read().for_key(start).is_some() {
            return false;
        }
        let pre_vote = message.get_msg_type() == MessageType::MsgRequestPreVote;
        if self.is_leader() && !self.lay_down_lapsed_lease(now, pre_vote) {
            return false;
        }
        // Raft's own stickiness counts ticks, which a quiet replica does not have. It yields when the leader's node is gone. A voter forgets its
        // leader when it campaigns; a replica that cannot run would stick to it for ever.
        let leader = self.node_of(self.raw.raft.leader_id);
        let is_gone = leader.is_none_or(|l| l != self.ctx.node && !self.ctx.peers.peer(l).live());
        if is_gone || self.is_deposing(self.term()) || !self.raw.raft.promotable() || Control::VotePromise.is_off() {
            self.raw.raft.election_elapsed = self.raw.raft.election_timeout();
        }
        // Another replica is campaigning. Wait: two candidates at once split the vote.
        self.campaign.silence = 0;
        self.campaign.patience = 2 + self.retry_patience();
        true
    }

    /// A vote was asked for while a promise stood that ends within a moment: the candidate's promise merely lapsed a little earlier. The request is looked at
    /// again when ours has lapsed (the network may delay messages, too), for the candidate asks again only much later.
    pub(super) fn park_vote(&mut self, node: NodeId, message: &Message) {
        let now = self.ctx.clock.now();
        let soon = |until: Timestamp| until.since(now.earliest) < self.ctx.config.liveness.suspect;
        let bound = self.binding.bound.as_ref().and_then(|b| b.peer.binds(b.epoch, now));
        if self.descriptor.is_some() && message.term > self.term() && now.earliest > self.binding.hold_until && bound.is_some_and(soon) {
            self.binding.parked_vote = Some((node, message.clone(), now.earliest.plus(self.ctx.config.liveness.suspect)));
        }
    }

    /// Takes up a request that waited for our promise to lapse; answers whether there was one.
    pub(super) fn take_up_parked(&mut self, fx: &mut Effects) -> bool {
        let now = self.ctx.clock.now();
        match self.binding.parked_vote.take() {
            Some((_, _, until)) if now.earliest > until => false,
            Some(parked) if self.is_held(now, None) => {
                self.binding.parked_vote = Some(parked);
                false
            }
            Some((node, message, _)) => {
                self.step(node, message, 0, None, &[], fx);
                true
            }
            None => false,
        }
    }

    /// A vote is asked for that this replica must not give. A quiet replica would sleep on, bound for ever to a leader that has stepped down while its
    /// node lives on and is promised more and more: so it wakes, asks that leader, and withdraws its promise if nobody answers for it.
    pub(super) fn doubt_leader(&mut self, message: &Message) {
        if self.is_leader() || message.term < self.term() {
            return;
        }
        self.wake();
        self.campaign.vote_withheld = true;
        if message.from == self.raw.raft.leader_id {
            // It would not ask if it still led.
            self.campaign.asked_leader = true;
            let soon = self.campaign.silence + self.retry_patience();
            self.campaign.patience = self.campaign.patience.min(soon);
        }
    }

    /// After a vote for a candidate with a release, the old promises still hold against candidates without one.
    pub(super) fn hold_for_successor(&mut self, now: ClockInterval) {
        if let Some(until) = self.binding.bound.as_ref().and_then(|b| b.peer.binds(b.epoch, now)) {
            self.binding.hold_until = self.binding.hold_until.max(until);
        }
    }

    /// The right half of a split starts bound as the left half is. Any release by the left half's leader lifts that, whatever the term of the promise.
    pub(crate) fn inherit(&mut self, bound: Option<Bound>, hold_until: Timestamp) {
        let (bound, hold_until) = if Control::SplitBinding.is_off() { (None, Timestamp::ZERO) } else { (bound, hold_until) };
        self.binding.bound = bound.map(|b| Bound { term: 0, ..b });
        self.binding.hold_until = hold_until;
        self.campaign.patience = self.full_patience();
        self.campaign.asked_leader = true;
    }

    /// Takes over what binds `other`, an earlier object of this very replica.
    pub(crate) fn keep_binding(&mut self, other: &Replica) {
        self.binding.hold_until = self.binding.hold_until.max(other.binding.hold_until);
        if let Some(bound) = other.binding.bound.as_ref().filter(|b| b.term > 0) {
            self.binding.bound = Some(bound.clone());
        }
    }

    /// Holds still for as long as promises of a lost predecessor may stand.
    pub(crate) fn hold_after_loss(&mut self) {
        let now = self.ctx.clock.now();
        self.binding.hold_until = self.binding.hold_until.max(now.latest.plus(self.ctx.peers.reach().farthest()));
    }
}
