//! Quiet ranges.
//!
//! A leader with nothing to do, whose live followers have everything and know it, tells them and stops ticking; they stop too. A message, a proposal or news about a peer wakes a
//! replica.

use raft::ProgressState;

use super::codec::PacketBody;
use super::replica::{Effects, Replica};
use crate::api::ReplicaId;
use crate::span_config::Closing;

/// Whether a replica has anything to do.
#[derive(Default)]
pub(super) struct Activity {
    /// It ticks.
    pub awake: bool,
    /// Ticks in which nothing was to be done.
    pub idle_ticks: usize,
    /// It may have joined the feed when it went quiet.
    pub in_feed: bool,
}

impl Replica {
    pub(super) fn wake(&mut self) {
        if std::mem::take(&mut self.activity.in_feed) && !self.has_local_readers() {
            self.leave_feed();
        }
        self.activity.awake = true;
        self.campaign.is_queued = false;
        self.activity.idle_ticks = 0;
    }

    /// Whether followers read at the present or close to it. Such a range is in the feed whenever it has no write in flight.
    pub(super) fn has_local_readers(&self) -> bool {
        self.handle.as_ref().is_some_and(|handle| handle.feed_closing() != Closing::Behind)
    }

    pub(super) fn try_quiet(&mut self, fx: &mut Effects) {
        if self.has_local_readers() {
            self.join_feed();
        }
        let (last, term, now) = (self.last_index(), self.term(), self.ctx.clock.now());
        let log = &self.raw.raft.raft_log;
        let settled = self.pending.is_empty()
            && !self.is_persisting()
            && self.transfer.is_none()
            && self.stage.is_none()
            && self.followers.waiting.is_empty()
            && self.leadership.lease_of == Some(term)
            && log.committed == last
            && self.applied.index == last
            && !self.descriptor.as_ref().is_some_and(|d| super::codec::is_joint(d));
        let id = self.id.0;
        let voters = self.raw.raft.prs().conf().voters().ids();
        let mut followers = Vec::new();
        let caught_up = settled
            && self.raw.raft.prs().iter().all(|(peer, progress)| {
                let node = self.node_of(*peer);
                if *peer == id || node.is_some_and(|n| !self.ctx.peers.peer(n).live()) {
                    return true;
                }
                followers.extend(node.map(|n| (n, *peer)));
                // A promise that is not counted yet needs another beat, since this one's answer may have been lost.
                progress.matched == last
                    && progress.committed_index >= last
                    && progress.state != ProgressState::Snapshot
                    && self.promises(*peer, now)
            });
        // Without a quorum there is no quiet: Raft must find out and step down.
        let quorum = followers.iter().filter(|(_, peer)| voters.contains(*peer)).count() + 1 > voters.len() / 2;
        if !caught_up || !quorum {
            self.activity.idle_ticks = 0;
            return;
        }
        self.activity.idle_ticks += 1;
        if self.activity.idle_ticks < self.ctx.config.quiet_ticks && !self.is_alone() {
            return;
        }
        followers.sort_unstable();
        for (node, peer) in &followers {
            self.send_to(*node, ReplicaId(*peer), PacketBody::Quiet { term, commit: last }, fx);
        }
        self.go_quiet(fx);
        self.join_feed();
        self.activity.in_feed = true;
    }

    /// Joins the feed, unless a write is in flight.
    fn join_feed(&self) {
        self.handle.iter().for_each(|handle| self.ctx.events.idle(&**handle));
    }

    /// Nothing more is published for the range until it joins again (see [`crate::closed`]).
    pub(super) fn leave_feed(&self) {
        self.handle.iter().for_each(|handle| handle.leave_feed());
    }

    pub(super) fn on_quiet(&mut self, from: ReplicaId, term: u64, commit: u64, fx: &mut Effects) {
        let here = self.term() == term && self.raw.raft.leader_id == from.0;
        self.campaign.silence = 0;
        if here && self.last_index() == commit && self.applied.index == commit {
            self.go_quiet(fx);
        }
    }

    fn go_quiet(&mut self, fx: &mut Effects) {
        (self.activity.awake, self.campaign.is_queued) = (false, false);
        self.raw.mut_store().shed(0, 0);
        if let Some(requests) = &self.requests {
            fx.quiet_windows.insert(self.range, requests.bytes());
        }
    }

    /// Frees the memory that only a busy replica needs, unless it is awake again.
    pub(super) fn shrink(&mut self) {
        if !self.activity.awake && self.staged.is_none() {
            self.requests = None;
            self.to_apply.shrink_to_fit();
            self.raw.raft.maybe_free_inflight_buffers();
        }
    }
}
