//! Membership: the one way for a replica to come to be, and to go.
//!
//! ```text
//!   add learner ─▶ Raft finds that it has nothing ─▶ snapshot ─▶ caught up ─▶ enter joint (promote it, drop another) ─▶ leave joint
//! ```
//! Each arrow is one Raft entry (or the snapshot), carrying the descriptor that it leads to; the entry is void if the range changed
//! between evaluation and apply. `change_replicas` drives them from the leaseholder and can be broken off anywhere: the next call first
//! finishes or rolls back what it finds half done.
//!
//! A replica that does not vote is one step: Raft's learner with a role of its own, so that nobody takes it for what is left of a change. It can be promoted like any learner,
//! which spares the snapshot.
//!
//! A replica that was removed learns it from the leaseholder, or when it asks anybody for a vote (`removal`). It deletes its state and leaves a tombstone, so
//! that no message still on its way brings an old replica id back to life.

use std::sync::Arc;
use std::time::Duration;

use raft::prelude::{ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2};
use tokio::sync::oneshot;

use super::codec::{self, MembershipChange, RaftMessage as _};
use super::handle::ReplicaHandle;
use super::replica::{Replica, Waiter};
use super::worker::Request;
use crate::api::{AdminError, NodeId, RangeDescriptor, RangeReplica as _, ReplicaDescriptor, ReplicaId, ReplicaRole, Term};

/// A learner may take any time to get its snapshot and catch up. Its leader gives it up when it makes no progress (`learners`).
const CATCH_UP: Duration = Duration::MAX;

/// One step of a change of members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    AddLearner(NodeId),
    AddNonVoter(NodeId),
    /// Removes a learner or a non-voter.
    RemoveLearner(ReplicaId),
    EnterJoint {
        promote: Option<ReplicaId>,
        remove: Option<ReplicaId>,
    },
    LeaveJoint,
}

/// The Raft change and the descriptor that `change` makes of `descriptor`.
pub(crate) fn plan(descriptor: &RangeDescriptor, change: &Change) -> Result<(ConfChangeV2, RangeDescriptor), String> {
    let mut next = descriptor.clone();
    next.generation += 1;
    let mut cc = ConfChangeV2::default();
    let mut single = |kind: ConfChangeType, id: ReplicaId| {
        let mut one = ConfChangeSingle { node_id: id.0, ..ConfChangeSingle::default() };
        one.set_change_type(kind);
        cc.changes.push(one);
    };
    let joint = codec::is_joint(descriptor);
    if joint != (*change == Change::LeaveJoint) {
        return Err(format!("{} is {}in joint consensus", descriptor.id, if joint { "" } else { "not " }));
    }
    let role_of = |id: ReplicaId| descriptor.replicas.iter().find(|r| r.id == id).map(|r| r.role);
    match change {
        Change::AddLearner(node) | Change::AddNonVoter(node) => {
            if descriptor.replica_on(*node).is_some() {
                return Err(format!("{node} has a replica of {} already", descriptor.id));
            }
            let role = if matches!(change, Change::AddLearner(_)) { ReplicaRole::Learner } else { ReplicaRole::NonVoter };
            single(ConfChangeType::AddLearnerNode, next.next_replica);
            next.replicas.push(ReplicaDescriptor { node: *node, id: next.next_replica, role });
            next.next_replica.0 += 1;
        }
        Change::RemoveLearner(id) => {
            if role_of(*id).is_none_or(ReplicaRole::votes) {
                return Err(format!("{id} is no learner of {}", descriptor.id));
            }
            single(ConfChangeType::RemoveNode, *id);
            next.replicas.retain(|r| r.id != *id);
        }
        Change::EnterJoint { promote, remove } => {
            if let Some(id) = promote {
                if role_of(*id).is_none_or(ReplicaRole::votes) {
                    return Err(format!("{id} is no learner of {}", descriptor.id));
                }
                single(ConfChangeType::AddNode, *id);
            }
            if let Some(id) = remove {
                if role_of(*id) != Some(ReplicaRole::Voter) {
                    return Err(format!("{id} is no voter of {}", descriptor.id));
                }
                single(ConfChangeType::RemoveNode, *id);
            }
            for replica in &mut next.replicas {
                if Some(replica.id) == *promote {
                    replica.role = ReplicaRole::Incoming;
                } else if Some(replica.id) == *remove {
                    replica.role = ReplicaRole::Outgoing;
                }
            }
            if !next.replicas.iter().any(|r| matches!(r.role, ReplicaRole::Voter | ReplicaRole::Incoming)) {
                return Err(format!("{} would have no voter left", descriptor.id));
            }
            cc.set_transition(ConfChangeTransition::Explicit);
        }
        Change::LeaveJoint => {
            next.replicas.retain(|r| r.role != ReplicaRole::Outgoing);
            for replica in &mut next.replicas {
                if replica.role == ReplicaRole::Incoming {
                    replica.role = ReplicaRole::Voter;
                }
            }
        }
    }
    Ok((cc, next))
}

impl Replica {
    /// Whether most of the voters that `next` leads to are live. Placement learns of a failure seconds later than the store does.
    fn keeps_live_majority(&self, next: &RangeDescriptor) -> bool {
        let staying = next.replicas.iter().filter(|replica| matches!(replica.role, ReplicaRole::Voter | ReplicaRole::Incoming));
        let live = staying.clone().filter(|replica| replica.id == self.id || self.ctx.peers.peer(replica.node).live());
        live.count() * 2 > staying.count()
    }

    pub(super) fn propose_change(&mut self, change: &Change, done: oneshot::Sender<Result<(), AdminError>>) {
        let serving = self.handle.as_ref().is_some_and(|h| h.lease_term() == Some(Term(self.term())));
        // M4 of `merge`: for a moment after one nothing else changes.
        let free = !self.leadership.split_in_flight && self.stage.is_none();
        let Some(descriptor) = self.descriptor.clone().filter(|_| serving && self.is_leader() && free) else {
            let _ = done.send(Err(self.not_leaseholder().into()));
            return;
        };
        if let Change::EnterJoint { remove: Some(id), .. } = change
            && *id == self.id
        {
            let _ = done.send(Err(AdminError::Invalid("the leaseholder cannot remove itself: move the lease first".into())));
            return;
        }
        let (mut cc, next) = match plan(&descriptor, change) {
            Ok(planned) => planned,
            Err(why) => return drop(done.send(Err(AdminError::Invalid(why)))),
        };
        if matches!(change, Change::EnterJoint { remove: Some(_), .. }) && !self.keeps_live_majority(&next) {
            return drop(done.send(Err(AdminError::Invalid(format!("the voters that {} would keep have no live majority", self.range)))));
        }
        let request = self.own_request();
        cc.context = codec::to_bytes(&MembershipChange { request, at_generation: descriptor.generation, descriptor: next });
        debug_assert!(!cc.bytes().is_empty());
        match self.raw.propose_conf_change(Vec::new(), cc) {
            Ok(()) => self.wait_for_last(Waiter::Admin(done)),
            Err(_) => drop(done.send(Err(self.not_leaseholder().into()))),
        }
    }
}

async fn step(handle: &ReplicaHandle, change: Change) -> Result<(), AdminError> {
    handle.admin(|done| Request::Change { change, done }).await
}

/// Adds and removes replicas of the range of `handle`, which this node must lead. See [`crate::api::RangeAdmin::change_replicas`].
pub(crate) async fn change_replicas(handle: &Arc<ReplicaHandle>, add: Option<NodeId>, remove: Option<NodeId>) -> Result<(), AdminError> {
    handle.lease()?;
    if codec::is_joint(&handle.descriptor()) {
        step(handle, Change::LeaveJoint).await?;
    }
    for replica in &handle.descriptor().replicas {
        if replica.role == ReplicaRole::Learner && Some(replica.node) != add {
            step(handle, Change::RemoveLearner(replica.id)).await?;
            if add.is_none() && Some(replica.node) == remove {
                return Ok(());
            }
        }
    }
    let descriptor = handle.descriptor();
    let (outgoing, silent) = match remove.map(|node| (node, descriptor.replica_on(node))) {
        Some((node, None)) => return Err(AdminError::Invalid(format!("{node} has no replica of {}", descriptor.id))),
        Some((_, Some(replica))) if replica.role.votes() => (Some(replica.id), None),
        Some((_, Some(replica))) => (None, Some(replica.id)),
        None => (None, None),
    };
    let promote = match add {
        Some(node) => Some(add_learner(handle, node).await?),
        None => None,
    };
    if let Some(id) = silent {
        step(handle, Change::RemoveLearner(id)).await?;
    }
    if promote.is_none() && outgoing.is_none() {
        return Ok(());
    }
    step(handle, Change::EnterJoint { promote, remove: outgoing }).await?;
    step(handle, Change::LeaveJoint).await
}

/// Adds a replica that does not vote, and waits until it has (nearly) everything. It stays if that takes too long: Raft goes on sending.
pub(crate) async fn add_non_voter(handle: &Arc<ReplicaHandle>, node: NodeId) -> Result<(), AdminError> {
    handle.lease()?;
    step(handle, Change::AddNonVoter(node)).await?;
    let Some(replica) = handle.descriptor().replica_on(node).copied() else {
        return Err(AdminError::Invalid(format!("the replica on {node} has gone")));
    };
    handle.admin_within(CATCH_UP, |done| Request::CaughtUp { replica: replica.id, done }).await
}

/// Makes a learner on `node`, unless one is there, and waits until it has (nearly) everything; takes it away again if that fails.
async fn add_learner(handle: &Arc<ReplicaHandle>, node: NodeId) -> Result<ReplicaId, AdminError> {
    match handle.descriptor().replica_on(node) {
        None => step(handle, Change::AddLearner(node)).await?,
        Some(replica) if !replica.role.votes() => {}
        Some(_) => return Err(AdminError::Invalid(format!("{node} has a voter of {} already", handle.range_id()))),
    }
    let Some(learner) = handle.descriptor().replica_on(node).copied() else {
        return Err(AdminError::Invalid(format!("the learner on {node} has gone")));
    };
    let caught_up = handle.admin_within(CATCH_UP, |done| Request::CaughtUp { replica: learner.id, done }).await;
    if let Err(error) = caught_up {
        // Best effort: the next change cleans up as well. One that is there for good stays.
        if learner.role == ReplicaRole::Learner {
            let _ = step(handle, Change::RemoveLearner(learner.id)).await;
        }
        return Err(error);
    }
    Ok(learner.id)
}
