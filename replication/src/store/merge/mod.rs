//! Two neighbouring ranges become one: the left one takes the right one in.
//!
//! ```text
//!   right   nothing goes on ─▶ Freeze ─▶ every member has it on disk ─┐                               (gone)      or ─▶ Thaw, if the left one went on without it
//!   left                                                              └─▶ what was served is past ─▶ Merge ─▶ a majority has it on disk ─▶ Settle
//! ```
//! Both have the same members, and one node leads both. It conducts ([`steps`]); whoever leads either of them later finishes or undoes what he finds half done. Each step is an entry
//! in the log of one range ([`AdminCommand::Merge`]) that says what the range is from then on ([`plan`]), void if the range is another one by then. The rules:
//!
//! * **(M1) Silence.** The leaseholder of the right range gives its lease up when nobody works there or holds anything, and its last entry freezes the range: nobody begins a lease
//!   there ([`Stage::Waits`]). So there are no locks and no reads under way to be handed over.
//! * **(M2) Everybody has everything.** Every member, not a majority, says that it has applied the freeze and made it durable. So whoever applies the merge has all rows beside it,
//!   after a crash too, and a merge moves no data.
//! * **(M3) What was served is past.** The merge is proposed when the conductor's `earliest` lies beyond all that was served or closed in the right range. Whoever leads the left one later
//!   begins above it by L2; the conductor itself takes all of those keys as read up to now.
//! * **(M4) Once and for ever.** The merge applies at the very generation of the left range that the freeze named. The right range thaws only when the left one is known to be past
//!   that without it; it is made to go past by an entry of its own. And after a merge the left range changes in no other way until a majority of its members has that on disk
//!   ([`Stage::Took`]): from then on the right range's group can never agree on anything again, so that no later shape of the left one can be mistaken for a refusal.
//! * **(M5) Whose rows they are.** The merge deletes nothing. A frozen replica stays until the left range's replica here takes it in, or has gone past it. What is removed takes along only keys that its
//!   range still has in the [map](super::context::ReplicaMap). A snapshot that finds replicas of ranges in its way removes those that are history ([`outlived`]).
//!
//! All that was evaluated before the merge carries an older span epoch and is evaluated again, as after a split. `tests/model/src/merge.rs` explores these rules, each of them also taken out.

pub(crate) mod steps;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use meridian_clock::controls::Control;
use meridian_storage::Span;
use meridian_storage::engine::{Batch, Space, StorageError};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::codec::{self, AdminCommand};
use super::context::ReplicaMap;
use super::handle::ReplicaHandle;
use super::layout;
use super::replica::{Replica, Waiter};
use super::worker::Internal;
use crate::api::{AdminError, RangeDescriptor, RangeId, RangeReplica, ReplicaId, Term};

/// The least replica id that may come of a range that is merged: there will never be one.
pub(crate) const MERGED: ReplicaId = ReplicaId(u64::MAX);

/// Ticks after which a leader looks after a merge that somebody else has begun.
const TICKS_OF_OTHERS: usize = 20;
/// The same for one of its own: whoever conducts it may have died.
const TICKS_OF_OWN: usize = 100;

/// Where a range stands in a merge: a part of its replicated state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Stage {
    /// The range is not served. It waits until `left` takes it in, at this generation.
    Waits { left: RangeId, generation: u64 },
    /// It has taken `right` in, and a majority of its members may not have that on disk yet.
    Took { right: RangeId },
}

/// A step of a merge, as one range takes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// The range falls silent for its left neighbour.
    Freeze { left: RangeId, generation: u64 },
    /// It goes on by itself.
    Thaw,
    /// The range takes in the frozen one to its right.
    TakeIn { at_generation: u64, right: Arc<RangeDescriptor> },
    /// It will not.
    Decline { at_generation: u64 },
    /// What it has taken in cannot come back.
    Settle,
}

/// What a step makes of a range and of its stage.
pub(crate) fn plan(range: &RangeDescriptor, stage: Option<&Stage>, step: &Step) -> Result<(RangeDescriptor, Option<Stage>), String> {
    let mut next = range.clone();
    next.generation += 1;
    let stage = match (step, stage) {
        (Step::Freeze { left, generation }, None) => Some(Stage::Waits { left: *left, generation: *generation }),
        (Step::Thaw, Some(Stage::Waits { .. })) | (Step::Settle, Some(Stage::Took { .. })) => None,
        (Step::TakeIn { at_generation, right }, None) if range.generation == *at_generation && range.span.end == right.span.start => {
            next.span.end = right.span.end.clone();
            // Above both: addressing takes it for the newer one, and what was evaluated in either applies no more.
            next.generation = range.generation.max(right.generation) + 1;
            next.span_epoch = range.span_epoch.max(right.span_epoch) + 1;
            Some(Stage::Took { right: right.id })
        }
        (Step::Decline { at_generation }, None) if range.generation == *at_generation => None,
        _ => return Err(format!("{} is another one by now", range.id)),
    };
    Ok((next, stage))
}

/// Why `left` cannot take `right` in as they are now; `None`: it can.
pub(crate) fn obstacle(left: &RangeDescriptor, right: &RangeDescriptor) -> Option<String> {
    let members = |range: &RangeDescriptor| {
        let mut members: Vec<_> = range.replicas.iter().map(|replica| (replica.node, replica.role.votes())).collect();
        members.sort_unstable();
        members
    };
    if left.span.end != right.span.start {
        return Some(format!("{} does not begin where {} ends", right.id, left.id));
    }
    if !left.replicas.iter().chain(&right.replicas).all(|replica| replica.role.stands()) {
        return Some(format!("the members of {} or {} are being changed", left.id, right.id));
    }
    (members(left) != members(right)).then(|| format!("{} and {} have other members", left.id, right.id))
}

/// The replicas that are in the way of a snapshot of `newer` and are history. A range keeps its first key for as long as it lives; so where a newer descriptor of another range
/// has that key, the range has been taken in. `Err`: something is in the way that may live, most likely a range that has yet to apply a split.
pub(crate) fn outlived(map: &ReplicaMap, newer: &RangeDescriptor) -> Result<Vec<RangeId>, RangeId> {
    let is_history = |old: &Arc<ReplicaHandle>| {
        let descriptor = old.descriptor();
        // A frozen one may still be needed, but not by a replica that this snapshot replaces.
        let is_free = old.awaited_by(map).is_none_or(|left| left == newer.id);
        newer.generation > descriptor.generation && newer.span.contains(&descriptor.span.start) && is_free
    };
    let judge = |range: RangeId| if map.get(range).is_some_and(is_history) { Ok(range) } else { Err(range) };
    map.all_overlapping(newer.id, &newer.span).into_iter().map(judge).collect()
}

/// What a leader knows of a merge beside its stage.
#[derive(Default)]
pub(super) struct Conduct {
    /// The lease is given up, and the entry that freezes the range is on its way.
    silent: bool,
    /// This very leader has begun it.
    own: bool,
    /// Ticks since somebody last looked after it.
    ticks: usize,
}

impl Replica {
    /// Takes a step, if the range is as the step expects it.
    pub(super) fn propose_merge(&mut self, step: &Step, done: oneshot::Sender<Result<(), AdminError>>) {
        let Some((handle, descriptor)) = self.handle.clone().zip(self.descriptor.clone()) else {
            return drop(done.send(Err(self.not_leaseholder().into())));
        };
        let busy =
            codec::is_joint(&descriptor) || self.leadership.split_in_flight || self.transfer.is_some() || self.leadership.merge.silent;
        let planned = if busy { Err(format!("{} is being changed", self.range)) } else { plan(&descriptor, self.stage.as_ref(), step) };
        let (next, stage) = match planned {
            Ok(planned) => planned,
            Err(why) => return drop(done.send(Err(AdminError::Invalid(why)))),
        };
        let request = self.own_request();
        let command = AdminCommand::Merge { request, at_generation: descriptor.generation, descriptor: Box::new(next), stage };
        let payload = codec::encode_admin(&command);
        match step {
            Step::Freeze { .. } => self.fall_silent(&handle, payload, done),
            Step::Thaw => self.propose_unserved(payload, Waiter::Admin(done)),
            Step::TakeIn { .. } | Step::Decline { .. } | Step::Settle => self.propose(Term(self.term()), payload, Waiter::Admin(done)),
        }
    }

    /// M1. If the entry does not make it into the log, a new lease begins in this term.
    fn fall_silent(&mut self, handle: &ReplicaHandle, payload: Vec<u8>, done: oneshot::Sender<Result<(), AdminError>>) {
        let term = Term(self.term());
        if !self.is_leader() || handle.lease_term() != Some(term) {
            return drop(done.send(Err(self.not_leaseholder().into())));
        }
        if !self.ctx.events.retire(self.range) {
            return drop(done.send(Err(AdminError::Invalid(format!("somebody is at work in {}", self.range)))));
        }
        let before = self.pending.len();
        self.propose(term, payload, Waiter::Admin(done));
        self.leadership.merge.silent = self.pending.len() > before;
        self.leave_feed();
        if let Some(lease) = handle.set_lease(None) {
            let served = lease.served_until(&self.ctx.clock);
            self.binding.hold_until = self.binding.hold_until.max(served);
            handle.note_served(served.max(self.applied.closed));
        }
        self.leadership.lease_of = None;
        self.wake();
    }

    /// Proposes to a range without a lease. Its leader may do so once it has applied all of its predecessors' entries.
    fn propose_unserved(&mut self, payload: Vec<u8>, waiter: Waiter) {
        if !self.is_leader() || self.broken || !self.raw.raft.apply_to_current_term() {
            return waiter.fail(self.not_leaseholder());
        }
        match self.raw.propose(Vec::new(), payload) {
            Ok(()) => self.wait_for_last(waiter),
            Err(_) => waiter.fail(self.not_leaseholder()),
        }
    }

    /// A step came to nothing: if it was a freeze, the range goes on under a new lease.
    pub(super) fn break_silence(&mut self) {
        self.leadership.merge.silent = false;
    }

    /// Whether a merge stands against a lease.
    pub(super) fn is_silent(&self) -> bool {
        self.leadership.merge.silent || matches!(self.stage, Some(Stage::Waits { .. }))
    }

    /// Adds to `batch` what a step changes on disk.
    pub(super) fn stage_merge(
        &self,
        at_generation: u64,
        next: &RangeDescriptor,
        stage: Option<&Stage>,
        batch: &mut Batch,
    ) -> Result<(), StorageError> {
        layout::put_record(batch, self.id, next);
        layout::put_stage(batch, self.range, stage);
        let Some(Stage::Took { right }) = stage else { return Ok(()) };
        let waits = Stage::Waits { left: self.range, generation: at_generation };
        let beside = self.ctx.map.read().get(*right).is_some_and(|replica| replica.stage().as_ref() == Some(&waits));
        if !beside && !Control::MergeTogether.is_off() {
            return Err(StorageError::Corruption(format!("{} takes {right} in, which is not here as a whole", self.range)));
        }
        // M5: its rows stay where they are.
        let (start, end) = layout::replica_meta_bounds(*right);
        batch.delete_range(Space::Meta, start, end);
        batch.put(Space::Meta, layout::tombstone_key(*right), codec::to_bytes(&MERGED));
        Ok(())
    }

    /// A step is on disk.
    pub(super) fn after_merge(&mut self, next: Arc<RangeDescriptor>, stage: Option<Stage>) {
        let Some(handle) = self.handle.clone() else { return };
        let before = self.descriptor.replace(next.clone());
        self.leave_feed();
        self.leadership.merge = Conduct { silent: false, own: self.is_leader(), ticks: 0 };
        let taken = if let Some(Stage::Took { right }) = &stage { Some(*right) } else { None };
        {
            let mut map = self.ctx.map.write();
            taken.iter().for_each(|right| _ = map.remove(*right));
            // The stage comes first, so that a reader who sees the new generation sees the stage, too.
            handle.set_stage(stage.clone());
            handle.set_descriptor(next.clone());
            map.insert(handle.clone());
        }
        self.stage = stage;
        let (Some(right), Some(before)) = (taken, before) else { return };
        tracing::info!(node = %self.ctx.node, range = %self.range, %right, "two ranges were merged");
        let _ = self.ctx.worker(right).internal.send(Internal::TakenIn(right));
        self.ctx.log_garbage.lock().push((right, MERGED));
        self.ctx.members_changed();
        self.ctx.tell_wishes(&handle);
        let (face, grown): (Arc<dyn RangeReplica>, _) = (handle, Span { start: before.span.end.clone(), end: next.span.end.clone() });
        self.ctx.events.range_merged(&face, &grown);
        if self.is_leader() {
            self.ctx.publisher.publish(next);
        }
    }

    /// As leader, at every tick: a merge that nobody conducts any more is finished, or undone.
    pub(super) fn tend_merge(&mut self) {
        let Some(handle) = self.handle.clone().filter(|_| self.stage.is_some()) else { return };
        let conduct = &mut self.leadership.merge;
        conduct.ticks += 1;
        let patience = if conduct.own { TICKS_OF_OWN } else { TICKS_OF_OTHERS };
        if conduct.ticks >= patience {
            conduct.ticks = 0;
            let ctx = self.ctx.clone();
            self.ctx.tasks.spawn(async move { steps::tend(&ctx, &handle).await });
        }
    }

    /// Whether this replica has to stay although others say that its range has been taken in (M5).
    pub(super) fn is_awaited(&self) -> bool {
        // A snapshot of the left range that is on its way may be older than the merge. It will need these rows.
        let arrives = matches!(&self.stage, Some(Stage::Waits { left, .. }) if self.ctx.arrivals.has(*left));
        arrives || self.handle.as_ref().is_some_and(|handle| handle.awaited_by(&self.ctx.map.read()).is_some())
    }
}

impl ReplicaHandle {
    /// The left neighbour, if this replica is frozen for it and the neighbour's replica on this node has neither taken it in yet nor gone past that.
    fn awaited_by(&self, map: &ReplicaMap) -> Option<RangeId> {
        let Some(Stage::Waits { left, generation }) = self.stage() else { return None };
        map.get(left).filter(|replica| replica.descriptor().generation <= generation).map(|_| left)
    }
}
