//! Work that concerns many replicas of a worker at once, and is done a bounded part in each round.

use std::collections::VecDeque;

use tokio::time::Instant;

use super::Worker;
use crate::api::{NodeId, RangeId, ReplicaId};
use crate::liveness::PeerEvent;
use crate::store::pacing::PeerEvents;

/// So many ticks cost as much as one message.
const TICKS_PER_STEP: usize = 8;
/// A worker that is behind ticks at this fraction of its rate: the messages that its replicas miss are probably in its queue.
const TICK_SLOWDOWN: u32 = 3;
/// However many replicas are awake, news of a peer wakes this fraction of the limit more at each tick.
const WAKES_PER_TICK_DIVISOR: usize = 16;

#[derive(Default)]
pub(super) struct Backlog {
    /// Replicas that have not had the present tick.
    ticks: VecDeque<RangeId>,
    peer_events: PeerEvents,
    /// Quiet replicas that may be woken beyond the limit, until the next tick.
    spare_wakes: usize,
    /// Logs to cut, each with the index that is flushed.
    truncations: Vec<(RangeId, ReplicaId, u64)>,
    /// Since when every round has been full.
    pub behind_since: Option<Instant>,
}

impl Worker {
    pub(super) fn is_round_full(&self) -> bool {
        self.steps >= self.ctx.processor.limits().round_steps
    }

    pub(super) fn needs_ticks(&self) -> bool {
        !self.awake.is_empty() || !self.held.is_empty() || !self.fx.elections.is_idle() || self.backlog.peer_events.has_next(true)
    }

    /// Whether there is something to do without waiting.
    pub(super) fn has_backlog(&self) -> bool {
        let (backlog, limits) = (&self.backlog, self.ctx.processor.limits());
        !backlog.ticks.is_empty()
            || !backlog.truncations.is_empty()
            || backlog.peer_events.has_next(self.awake.len() < limits.awake || backlog.spare_wakes > 0)
            || self.fx.elections.has_next(limits)
    }

    /// Begins the tick that is `due`, unless it is too early or the last one is not over. Returns whether it has.
    pub(super) fn begin_tick(&mut self, due: Instant, now: Instant) -> bool {
        let due = if self.is_round_full() { due + self.ctx.config.tick * (TICK_SLOWDOWN - 1) } else { due };
        if now < due || !self.backlog.ticks.is_empty() {
            return false;
        }
        self.retry_held();
        self.fx.elections.expire();
        self.shrink_quiet_replicas();
        self.backlog.spare_wakes = self.ctx.processor.limits().awake.div_ceil(WAKES_PER_TICK_DIVISOR);
        self.backlog.ticks.extend(&self.awake);
        true
    }

    pub(super) fn queue_peer_event(&mut self, node: NodeId, event: PeerEvent) {
        let mut system = Vec::new();
        for (range, replica) in self.replicas.iter().filter(|(_, replica)| replica.is_affected_by(node, event)) {
            self.backlog.peer_events.push(*range, replica.activity.awake, node, event);
            system.extend(replica.is_system().then_some(*range));
        }
        system.into_iter().for_each(|range| _ = self.deliver_peer_events(range));
    }

    /// Gives a replica the news of peers that waits for it. Returns whether there was any.
    pub(super) fn deliver_peer_events(&mut self, range: RangeId) -> bool {
        let Some(events) = self.backlog.peer_events.take(range) else { return false };
        self.steps += events.len();
        self.with(range, |replica, fx| events.into_iter().for_each(|(node, event)| replica.on_peer(node, event, fx)));
        true
    }

    /// `applied` is flushed. It replaces what is left of the flush before.
    pub(super) fn queue_truncations(&mut self, applied: Vec<(RangeId, u64)>) {
        let with_replica = |(range, index): (RangeId, u64)| Some((range, self.replicas.get(&range)?.id, index));
        self.backlog.truncations = applied.into_iter().filter_map(with_replica).collect();
    }

    pub(super) fn shrink_quiet_replicas(&mut self) {
        while let Some(range) = self.fx.quiet_windows.evict() {
            self.replicas.get_mut(&range).into_iter().for_each(|replica| replica.shrink());
        }
    }

    /// Does a round's share of each kind of work.
    pub(super) fn work_off_backlog(&mut self) {
        let limits = self.ctx.processor.limits();
        let ticks = self.backlog.ticks.len().min(limits.round_steps * TICKS_PER_STEP / 2);
        self.steps += ticks / TICKS_PER_STEP;
        for _ in 0..ticks {
            if let Some(range) = self.backlog.ticks.pop_front().filter(|range| self.awake.contains(range)) {
                self.with(range, |replica, fx| replica.tick(fx));
            }
        }
        let share = limits.round_steps.div_ceil(2);
        let mut room = limits.awake.saturating_sub(self.awake.len());
        for _ in 0..share {
            let Some(range) = self.backlog.peer_events.next(room > 0 || self.backlog.spare_wakes > 0) else { break };
            if self.deliver_peer_events(range) {
                let allowance = if room > 0 { &mut room } else { &mut self.backlog.spare_wakes };
                *allowance = allowance.saturating_sub(1);
            }
        }
        self.start_campaigns(share);
        self.cut_logs(share);
    }

    fn start_campaigns(&mut self, most: usize) {
        let limits = self.ctx.processor.limits();
        for _ in 0..most {
            let Some(range) = self.fx.elections.next(limits) else { break };
            let mut has_waited = false;
            self.with(range, |replica, fx| has_waited = replica.leave_campaign_queue(fx));
            self.steps += usize::from(has_waited);
            if !has_waited {
                self.fx.elections.finish(range);
            }
        }
    }

    fn cut_logs(&mut self, most: usize) {
        let left = self.backlog.truncations.len().saturating_sub(most);
        for (range, id, index) in self.backlog.truncations.split_off(left) {
            if self.replicas.get(&range).is_some_and(|replica| replica.id == id) {
                self.with(range, |replica, fx| replica.truncate(index, fx));
            }
        }
    }

    /// Measures how long messages wait, at the end of a round. `is_behind`: it has left some in the queues.
    pub(super) fn note_lag(&mut self, round_began: Instant, is_behind: bool) {
        let since = self.backlog.behind_since.unwrap_or(round_began);
        self.ctx.lags.note(self.ctx.node, since.elapsed());
        self.backlog.behind_since = is_behind.then_some(since);
    }
}
