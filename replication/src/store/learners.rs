//! Learners and snapshots: followers that have much to catch up.

use std::time::Duration;

use meridian_clock::ClockInterval;
use raft::ProgressState;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::replica::Replica;
use super::snapshot_sender::Outcome;
use crate::api::{AdminError, ReplicaId};

/// A learner whose node has been silent for this long is given up. A process that is started again is back sooner, and waiting longer would hold up other
/// changes.
const SILENT_MAX: Duration = Duration::from_secs(15);

/// A learner is also given up when it has made no progress for this long, or after this many snapshots have failed.
const STALL_MAX: Duration = Duration::from_secs(90);
const FAILED_SNAPSHOTS_MAX: u32 = 3;

/// Somebody waits for a learner to catch up.
pub(super) struct CatchUp {
    replica: ReplicaId,
    /// Since when its node is silent.
    silent: Option<Instant>,
    /// It was heard of since somebody waits.
    heard: bool,
    /// When its snapshot last went on, or it last came closer to the end of the log.
    progressed: Instant,
    least_lag: u64,
    failed_snapshots: u32,
    pub done: oneshot::Sender<Result<(), AdminError>>,
}

/// The waits for followers to catch up.
#[derive(Default)]
pub(super) struct CatchUps {
    /// Log that must stay for a snapshot that is on its way.
    pub keep_from: Option<u64>,
    pub waiting: Vec<CatchUp>,
}

impl CatchUps {
    pub fn note_progress(&mut self, replica: ReplicaId) {
        self.waiting.iter_mut().filter(|one| one.replica == replica).for_each(|one| one.progressed = Instant::now());
    }

    pub(crate) fn note_snapshot(&mut self, replica: ReplicaId, outcome: Outcome) {
        match outcome {
            Outcome::Delivered | Outcome::Busy => self.note_progress(replica),
            Outcome::Failed => self.waiting.iter_mut().filter(|one| one.replica == replica).for_each(|one| one.failed_snapshots += 1),
            Outcome::Refused => {}
        }
    }
}

impl CatchUp {
    /// Why waiting is in vain, if it is.
    fn failure(&self) -> Option<String> {
        let replica = self.replica;
        if self.silent.is_some_and(|since| since.elapsed() > SILENT_MAX) {
            Some(format!("the node of {replica} has fallen silent"))
        } else if self.failed_snapshots >= FAILED_SNAPSHOTS_MAX {
            Some(format!("{FAILED_SNAPSHOTS_MAX} snapshots for {replica} have failed"))
        } else {
            (self.progressed.elapsed() > STALL_MAX).then(|| format!("{replica} has made no progress for {STALL_MAX:?}"))
        }
    }
}

impl Replica {
    pub(crate) fn wait_caught_up(&mut self, replica: ReplicaId, done: oneshot::Sender<Result<(), AdminError>>) {
        // Only a leader looks after those who wait.
        if !self.is_leader() || self.broken {
            return drop(done.send(Err(self.not_leaseholder().into())));
        }
        self.wake();
        self.followers.waiting.push(CatchUp {
            replica,
            silent: None,
            heard: false,
            progressed: Instant::now(),
            least_lag: u64::MAX,
            failed_snapshots: 0,
            done,
        });
    }

    pub(super) fn finish_catch_ups(&mut self) {
        if self.followers.waiting.is_empty() {
            return;
        }
        let (committed, last) = (self.raw.raft.raft_log.committed, self.last_index());
        let now = self.ctx.clock.now();
        let prs = self.raw.raft.prs();
        let mut waiting = Vec::new();
        for mut one in std::mem::take(&mut self.followers.waiting) {
            let replica = one.replica;
            let live = self.node_of(replica.0).is_none_or(|node| self.ctx.peers.peer(node).live());
            one.heard |= live;
            // A node that shares no other range with this one says nothing of itself until its first snapshot is complete.
            let receives = !one.heard && prs.get(replica.0).is_some_and(|p| p.state == ProgressState::Snapshot);
            let silent = !live && !receives;
            one.silent = if silent { one.silent.or_else(|| Some(Instant::now())) } else { None };
            if let Some(lag) = prs.get(replica.0).map(|p| committed.saturating_sub(p.matched)).filter(|lag| *lag < one.least_lag) {
                (one.least_lag, one.progressed) = (lag, Instant::now());
            }
            // Not quite all: entries keep coming under load, and joint consensus waits for the rest anyway.
            match prs.get(replica.0) {
                // And its promise must count before its vote does, or the lease would end for a moment.
                Some(p)
                    if p.matched + 64 >= committed
                        // After a snapshot Raft probes until it has something to send, which may be never.
                        && (p.state == ProgressState::Replicate || p.state == ProgressState::Probe && p.matched >= last)
                        && self.promises(replica.0, now) =>
                {
                    drop(one.done.send(Ok(())));
                }
                Some(_) => match one.failure() {
                    Some(why) => drop(one.done.send(Err(AdminError::Invalid(why)))),
                    None => waiting.push(one),
                },
                None => drop(one.done.send(Err(AdminError::Invalid(format!("{replica} is no member of {}", self.range))))),
            }
        }
        self.followers.waiting = waiting;
    }

    pub(super) fn promises(&self, replica: u64, now: ClockInterval) -> bool {
        let epoch = self.leadership.stamps.get(&replica).copied().unwrap_or(0);
        self.node_of(replica).is_some_and(|node| self.ctx.peers.peer(node).promised(epoch) > now.latest)
    }
}
