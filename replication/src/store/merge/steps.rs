//! Conducting a merge: the steps of [`super`] in their order, across nodes.
//!
//! ```text
//!   join      this node leads the right range: has it led where the left one is, by the same members        merge   this node leads both
//!   tend      what is half done: a range that has taken another in is settled; a frozen one is freed if the left one goes on without it
//!   confirm   another node asks: have you this on disk?                                                    decline   … make sure that you do not take it in
//! ```
//! Nothing here is remembered. A conductor that dies leaves a stage in the log, and whoever leads the range then tends to it.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use meridian_clock::controls::Control;
use meridian_storage::key::TABLE_PREFIX;
use meridian_storage::{Key, Version};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::super::admin::{self, AdminRequest};
use super::super::background;
use super::super::context::Context;
use super::super::handle::ReplicaHandle;
use super::super::membership;
use super::super::worker::Request;
use super::{Stage, Step, obstacle};
use crate::addressing::{address_key, decode_descriptor};
use crate::api::{AdminError, NodeId, NotLeaseholder, ProposeError, RangeDescriptor, RangeId, RangeReplica as _, ReplicaRole};

/// How long a member may take to apply an entry and to flush.
const CONFIRM: Duration = Duration::from_secs(2);
/// Between two looks whether it has applied it.
const LOOK: Duration = Duration::from_millis(5);
/// So often a range is looked at for a moment without work.
const MOMENTS: usize = 20;
/// How long an answer of another node is waited for.
const ANSWER: Duration = Duration::from_secs(3);
/// A merge that needs more changes of members than this is none that spares anything.
const CHANGES_MAX: usize = 8;

/// What is told of a range to the one that begins where it ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Neighbour {
    /// The range.
    pub descriptor: RangeDescriptor,
    /// The node that leads it.
    pub leader: NodeId,
    /// Bytes that it holds, about.
    pub bytes: u64,
    /// It has not been asked for much for long.
    pub is_calm: bool,
}

async fn step(handle: &ReplicaHandle, step: Step) -> Result<(), AdminError> {
    handle.admin(|done| Request::Merge { step, done }).await
}

/// Bytes that a range holds on this node, about.
pub(crate) fn bytes_of(ctx: &Context, range: &RangeDescriptor) -> u64 {
    // A size that is not known is no small one.
    crate::store::sizes::replica_bytes(ctx, &range.span).unwrap_or(u64::MAX)
}

/// Has the range to the left take in that of `right`. This node leads both.
pub(crate) async fn merge(ctx: &Arc<Context>, right: &Arc<ReplicaHandle>) -> Result<(), AdminError> {
    if !ctx.transport.version().allows(Version::NEGOTIATED) {
        return Err(AdminError::Invalid("nodes of the release before know no merges".into()));
    }
    let descriptor = right.descriptor();
    // Addressing and the cluster's own state have borders of their own, and their first ranges are found without a lookup.
    if descriptor.span.start[..] <= [TABLE_PREFIX][..] {
        return Err(AdminError::Invalid(format!("{} begins where a range has to begin", descriptor.id)));
    }
    let (left, before) = neighbour_here(ctx, &descriptor.span.start)?;
    left.lease()?;
    if let Some(why) = obstacle(&before, &descriptor) {
        return Err(AdminError::Invalid(why));
    }
    if let Some(silent) = before.replicas.iter().find(|replica| replica.node != ctx.node && !ctx.peers.peer(replica.node).live()) {
        return Err(AdminError::Invalid(format!("{} has just fallen silent", silent.node)));
    }
    freeze(right, &before).await?;
    let outcome = take_in(ctx, &left, right, before.generation).await;
    if let Err(error) = &outcome {
        tracing::info!(range = %descriptor.id, left = %before.id, %error, "two ranges were not merged");
    }
    tend(ctx, if outcome.is_ok() { &left } else { right }).await;
    outcome
}

/// Waits for a moment in which nobody is at work there.
async fn freeze(right: &ReplicaHandle, left: &RangeDescriptor) -> Result<(), AdminError> {
    let mut tries = 0;
    loop {
        let outcome = step(right, Step::Freeze { left: left.id, generation: left.generation }).await;
        tries += 1;
        if outcome.is_ok() || tries == MOMENTS {
            return outcome;
        }
        sleep(LOOK).await;
    }
}

/// The range that ends where `start` is, if it is on this node, and what it was like at that moment.
fn neighbour_here(ctx: &Context, start: &Key) -> Result<(Arc<ReplicaHandle>, Arc<RangeDescriptor>), AdminError> {
    let before = ctx.map.read().before(start).map(|replica| (replica.clone(), replica.descriptor()));
    let ends_there = before.filter(|(_, descriptor)| descriptor.span.end == *start);
    ends_there.ok_or_else(|| NotLeaseholder { range: RangeId(0), leader: None }.into())
}

/// From the freeze to the merge (M2, M3).
async fn take_in(ctx: &Arc<Context>, left: &Arc<ReplicaHandle>, right: &Arc<ReplicaHandle>, generation: u64) -> Result<(), AdminError> {
    let frozen = right.descriptor();
    // Its members may have changed until it was frozen. From here on they do not.
    if let Some(why) = obstacle(&left.descriptor(), &frozen) {
        return Err(AdminError::Invalid(why));
    }
    let answers = join_all(frozen.replicas.iter().map(|replica| has_on_disk(ctx, replica.node, &frozen))).await;
    let (have, all) = (answers.iter().filter(|has| **has).count(), answers.len());
    let enough = if Control::MergeTogether.is_off() { all / 2 + 1 } else { all };
    if have < enough {
        return Err(AdminError::Invalid(format!("{have} of {all} members of {} have said that they have all of it", frozen.id)));
    }
    let served = right.served();
    loop {
        let now = ctx.clock.now().earliest;
        if now > served {
            break;
        }
        if served.since(now) > CONFIRM {
            return Err(AdminError::Invalid(format!("{} was served too far ahead of the present", frozen.id)));
        }
        sleep(served.since(now) + Duration::from_millis(1)).await;
    }
    step(left, Step::TakeIn { at_generation: generation, right: frozen }).await
}

/// Whether `node` has `range` on disk as it is now, with all that it has applied up to then.
async fn has_on_disk(ctx: &Arc<Context>, node: NodeId, range: &RangeDescriptor) -> bool {
    let (range, generation) = (range.id, range.generation);
    let outcome = if node == ctx.node {
        confirm(ctx, range, generation).await.map_err(|error| error.to_string())
    } else {
        let request = AdminRequest::Confirm { range, generation };
        admin::call(&*ctx.transport, node, &request, ANSWER).await.map(drop).map_err(|error| error.to_string())
    };
    if let Err(error) = &outcome {
        tracing::debug!(%range, %node, error, "a member does not confirm");
    }
    outcome.is_ok()
}

/// Waits until the replica here has applied the range's state of `generation`, and makes it durable.
pub(crate) async fn confirm(ctx: &Context, range: RangeId, generation: u64) -> Result<(), AdminError> {
    let deadline = Instant::now() + CONFIRM;
    loop {
        let present = ctx.map.read().get(range).map(|replica| replica.descriptor().generation);
        match present {
            Some(present) if present == generation => break,
            Some(present) if present > generation => return Err(AdminError::Invalid(format!("{range} has changed meanwhile"))),
            _ if Instant::now() >= deadline => return Err(AdminError::Invalid(format!("{range} is behind here"))),
            _ => sleep(LOOK).await,
        }
    }
    background::flush(ctx).await.map_err(|error| ProposeError::Storage(error).into())
}

/// Finishes or undoes a merge that is half done. In vain it is tried again later ([`super::Conduct`]).
pub(crate) async fn tend(ctx: &Arc<Context>, handle: &Arc<ReplicaHandle>) {
    let outcome = match handle.stage() {
        Some(Stage::Took { .. }) => settle(ctx, handle).await,
        Some(Stage::Waits { generation, .. }) => free(ctx, handle, generation).await,
        None => Ok(()),
    };
    if let Err(error) = outcome {
        tracing::debug!(range = %handle.range_id(), %error, "a merge is still half done");
    }
}

/// M4, of the range that has taken another in.
async fn settle(ctx: &Arc<Context>, handle: &ReplicaHandle) -> Result<(), AdminError> {
    let range = handle.descriptor();
    let voters: Vec<NodeId> = range.replicas.iter().filter(|replica| replica.role.votes()).map(|replica| replica.node).collect();
    let answers = join_all(voters.iter().map(|node| has_on_disk(ctx, *node, &range))).await;
    if answers.iter().filter(|has| **has).count() * 2 <= voters.len() {
        return Err(AdminError::Invalid("a majority does not have it on disk yet".into()));
    }
    step(handle, Step::Settle).await
}

/// M4, of the frozen one.
async fn free(ctx: &Arc<Context>, handle: &ReplicaHandle, generation: u64) -> Result<(), AdminError> {
    let range = handle.descriptor();
    let start = &range.span.start;
    let members: Vec<NodeId> = range.replicas.iter().map(|replica| replica.node).collect();
    if !one_declines(ctx, &members, start, generation).await {
        // It may have moved to other nodes since.
        let address = match ctx.system_kv.get() {
            Some(kv) => kv.get(address_key(start)).await.ok().flatten(),
            None => None,
        };
        let moved = address.and_then(|bytes| decode_descriptor(&bytes).ok()).map(|left| left.replicas).unwrap_or_default();
        let others: Vec<NodeId> = moved.iter().map(|replica| replica.node).filter(|node| !members.contains(node)).collect();
        if !one_declines(ctx, &others, start, generation).await {
            return Err(AdminError::Invalid("nobody can say yet what became of the range to the left".into()));
        }
    }
    step(handle, Step::Thaw).await
}

/// Whether one of `nodes` knows that the range which ends at `start` has gone on without what begins there.
async fn one_declines(ctx: &Arc<Context>, nodes: &[NodeId], start: &Key, generation: u64) -> bool {
    let ask = |node: NodeId| async move {
        if node == ctx.node {
            return decline(ctx, start, generation).await.is_ok();
        }
        let request = AdminRequest::Decline { start: start.clone(), generation };
        admin::call(&*ctx.transport, node, &request, ANSWER).await.is_ok()
    };
    join_all(nodes.iter().map(|node| ask(*node))).await.contains(&true)
}

/// Makes sure that the range which ends at `start` is past `generation`, so that it cannot take in any more what was frozen for it then. Any replica can tell that it is; the
/// leaseholder makes it so.
pub(crate) async fn decline(ctx: &Context, start: &Key, generation: u64) -> Result<(), AdminError> {
    let (left, present) = neighbour_here(ctx, start)?;
    if present.generation > generation {
        return Ok(());
    }
    step(&left, Step::Decline { at_generation: present.generation }).await?;
    match neighbour_here(ctx, start)? {
        (_, present) if present.generation > generation => Ok(()),
        _ => Err(AdminError::Invalid("the range to the left is behind here".into())),
    }
}

/// What the range that ends at `start` is like, if this node leads it.
pub(crate) fn neighbour(ctx: &Context, start: &Key) -> Result<Neighbour, AdminError> {
    let (left, descriptor) = neighbour_here(ctx, start)?;
    left.lease()?;
    let (bytes, is_calm) = (bytes_of(ctx, &descriptor), ctx.is_calm(&left));
    Ok(Neighbour { descriptor: (*descriptor).clone(), leader: ctx.node, bytes, is_calm })
}

/// Has the range of `right`, which this node leads, become a part of its left neighbour, if that is as small and quiet. `false`: it is not.
pub(crate) async fn join(ctx: &Arc<Context>, right: &Arc<ReplicaHandle>) -> Result<bool, AdminError> {
    let start = right.descriptor().span.start.clone();
    let Some(left) = find_neighbour(ctx, &start).await? else { return Ok(false) };
    let bytes = left.bytes.saturating_add(bytes_of(ctx, &right.descriptor()));
    if !left.is_calm || bytes > ctx.merge_limit(&start) {
        return Ok(false);
    }
    for _ in 0..CHANGES_MAX {
        match toward(&left.descriptor, &right.descriptor(), ctx.node) {
            None => break,
            Some(Change::Voters { add, remove }) => membership::change_replicas(right, add, remove).await?,
            Some(Change::Silent(node)) => membership::add_non_voter(right, node).await?,
        }
    }
    let range = right.range_id();
    if left.leader == ctx.node {
        return finish(ctx, range, &left.descriptor).await.map(|()| true);
    }
    right.transfer_lease(left.leader).await?;
    let request = AdminRequest::Merge { range, left: left.descriptor };
    let outcome = admin::call(&*ctx.transport, left.leader, &request, super::super::handle::ADMIN_DEADLINE).await;
    outcome.map(|_| true).map_err(|error| AdminError::Invalid(error.to_string()))
}

/// The last part of [`join`], where both ranges are led: members that only the right one has leave, and the two become one.
pub(crate) async fn finish(ctx: &Arc<Context>, range: RangeId, left: &RangeDescriptor) -> Result<(), AdminError> {
    let right = ctx.map.read().get(range).cloned().ok_or(NotLeaseholder { range, leader: None })?;
    // A lease that was just given to this node begins in a moment.
    let deadline = Instant::now() + CONFIRM;
    while right.lease().is_err() && Instant::now() < deadline {
        sleep(LOOK).await;
    }
    while let Some(Change::Voters { add: None, remove }) = toward(left, &right.descriptor(), ctx.node) {
        membership::change_replicas(&right, None, remove).await?;
    }
    merge(ctx, &right).await?;
    ctx.merged.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
    Ok(())
}

async fn find_neighbour(ctx: &Arc<Context>, start: &Key) -> Result<Option<Neighbour>, AdminError> {
    let here = neighbour_here(ctx, start).ok();
    let descriptor = match &here {
        Some((_, descriptor)) => (**descriptor).clone(),
        None => {
            let kv = ctx.system_kv.get().ok_or_else(|| AdminError::Invalid("this node is starting".into()))?;
            let address = kv.get(address_key(start)).await.map_err(|error| AdminError::Invalid(error.to_string()))?;
            let Some(descriptor) = address.and_then(|bytes| decode_descriptor(&bytes).ok()) else { return Ok(None) };
            descriptor
        }
    };
    // The node that the local replica takes for the leader is asked first.
    let hint = here.and_then(|(replica, _)| replica.leader());
    let members = descriptor.replicas.iter().filter(|replica| replica.role.votes()).map(|replica| replica.node);
    let asked: Vec<NodeId> = hint.into_iter().chain(members).collect();
    for node in asked {
        let answer =
            if node == ctx.node { neighbour(ctx, start).ok() } else { admin::neighbour(&*ctx.transport, node, start, ANSWER).await };
        if answer.is_some() {
            return Ok(answer);
        }
    }
    Ok(None)
}

/// A step that brings the members of one range nearer to those of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Voters {
        add: Option<NodeId>,
        remove: Option<NodeId>,
    },
    /// A replica that does not vote.
    Silent(NodeId),
}

/// What brings the members of `right`, led by `us`, to the nodes of `left`. The leaseholder's own replica stays: the lease has to go first.
pub(super) fn toward(left: &RangeDescriptor, right: &RangeDescriptor, us: NodeId) -> Option<Change> {
    let of = |range: &RangeDescriptor, role: ReplicaRole| -> Vec<NodeId> {
        range.replicas.iter().filter(|replica| replica.role == role).map(|replica| replica.node).collect()
    };
    let missing = |role| of(left, role).into_iter().find(|node| !of(right, role).contains(node));
    let extra = |role| of(right, role).into_iter().find(|node| *node != us && !of(left, role).contains(node));
    let (add, remove) = (missing(ReplicaRole::Voter), extra(ReplicaRole::Voter));
    if add.is_some() || remove.is_some() {
        return Some(Change::Voters { add, remove });
    }
    if let Some(node) = missing(ReplicaRole::NonVoter).filter(|node| right.replica_on(*node).is_none()) {
        return Some(Change::Silent(node));
    }
    extra(ReplicaRole::NonVoter).map(|node| Change::Voters { add: None, remove: Some(node) })
}
