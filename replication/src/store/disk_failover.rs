//! Followers replace a leader whose disk is impaired (see [`super::disk_health`]).
//!
//! A planned transfer needs the leader's disk, so the followers act. If the other healthy voters form a quorum, each follower drops the leader's appends and
//! heartbeats and stops prolonging its promise. An ordinary election follows when the promises have lapsed. To the lease protocol this is message loss, so
//! L1 and L2 hold as they do in a partition.
//!
//! An attempt is limited in time. If the followers cannot elect one of themselves, they follow the slow leader again until its next failover round.

use std::time::Duration;

use meridian_clock::controls::Control;
use tokio::time::Instant;

use super::replica::Replica;
use crate::api::{NodeId, ReplicaRole};

/// How long a follower ignores its leader in one attempt.
const ATTEMPT_LIMIT: Duration = Duration::from_secs(5);
/// Campaigns that a replica with an impaired disk skips. It campaigns after that, since it may be the only replica that can win.
const DEFERRALS_MAX: u32 = 12;

impl Replica {
    /// Begins an attempt to replace the leader, if it is on `node` and the range can do without that node.
    pub(super) fn depose(&mut self, node: NodeId) {
        if self.node_of(self.raw.raft.leader_id) != Some(node) || !self.has_healthy_quorum() || Control::DiskFailover.is_off() {
            return;
        }
        self.campaign.deposing = Some((self.term(), Instant::now() + ATTEMPT_LIMIT));
        if let Some(bound) = self.binding.bound.as_ref().filter(|bound| bound.peer.node == node) {
            bound.peer.withdraw(bound.epoch);
        }
        self.wake();
        self.campaign.asked_leader = true;
        self.campaign.silence = 0;
        let promise_ticks = self.ctx.config.liveness.duration.div_duration_f64(self.ctx.config.tick) as usize;
        self.campaign.patience = promise_ticks + 1 + self.stagger();
    }

    /// Whether this replica ignores the leader of `term`.
    pub(super) fn is_deposing(&self, term: u64) -> bool {
        self.campaign.deposing.is_some_and(|(deposed, until)| deposed == term && Instant::now() < until)
    }

    /// Whether this replica skips a campaign, so that one with a healthy disk wins.
    pub(super) fn defers_campaign(&mut self) -> bool {
        let defers = self.ctx.disks.is_impaired(self.ctx.node) && self.campaign.deferrals < DEFERRALS_MAX && self.has_healthy_quorum();
        self.campaign.deferrals += u32::from(defers);
        defers
    }

    /// Whether the live voters with healthy disks form a quorum. In a joint configuration they must form one in both halves.
    pub(super) fn has_healthy_quorum(&self) -> bool {
        let Some(descriptor) = &self.descriptor else { return false };
        [ReplicaRole::Incoming, ReplicaRole::Outgoing].into_iter().all(|half| {
            let voters = descriptor.replicas.iter().filter(|replica| replica.role == ReplicaRole::Voter || replica.role == half);
            voters.clone().filter(|replica| self.ctx.is_healthy(replica.node)).count() * 2 > voters.count()
        })
    }
}
