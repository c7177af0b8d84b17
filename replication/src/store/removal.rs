//! Tells a removed replica to delete itself, once the new voters cannot forget the change.
//!
//! A crash loses what a node has applied, including the fact that a membership change was committed: that is recorded with the *next* entry.
//! A leader that forgets it is back in the joint configuration, and may need the removed replica for a majority of the old voters. So the leader
//! writes an entry after the change, and notifies the removed replica only when that entry is committed too. A removed replica that asks for a
//! vote is answered by the same rule.
//!
//! A voter that applies its own removal knows only that the change is committed. It keeps voting, and polls the others until one notifies it.

use super::codec::{PacketBody, votes};
use super::replica::{Effects, Replica};
use crate::api::{NodeId, RangeDescriptor, ReplicaId};

#[derive(Default)]
pub(super) struct Removals {
    /// Where the log ended when the last change that dropped members was applied, since this process began. Records behind that say that it is committed.
    last_change_index: u64,
    /// Removed replicas that the leader of the change has yet to notify.
    to_notify: Vec<(ReplicaId, NodeId)>,
}

impl Replica {
    /// The entry at the applied position has made `after` of `before`.
    pub(super) fn note_removed_members(&mut self, before: Option<&RangeDescriptor>, after: &RangeDescriptor) {
        let left = before.iter().flat_map(|b| &b.replicas).filter(|old| !after.replicas.iter().any(|r| r.id == old.id));
        let left: Vec<_> = left.map(|old| (old.id, old.node)).collect();
        if left.is_empty() {
            return;
        }
        self.removals.last_change_index = self.raw.raft.raft_log.last_index();
        if self.is_leader() {
            for (id, _) in &left {
                self.leadership.stamps.remove(&id.0);
            }
            self.removals.to_notify.extend(left);
            // If it is refused, the next entry does as well.
            let _ = self.raw.propose(Vec::new(), Vec::new());
        }
    }

    /// Whether this replica has applied its own removal.
    pub(super) fn has_left(&self) -> bool {
        self.descriptor.as_ref().is_some_and(|descriptor| descriptor.replicas.iter().all(|replica| replica.id != self.id))
    }

    /// This replica was one of `before` and is a member no more. Only replicas from `next` on may come back to this node.
    pub(super) fn handle_own_removal(&mut self, before: Option<&RangeDescriptor>, next: ReplicaId, fx: &mut Effects) {
        if before.iter().flat_map(|before| &before.replicas).any(|replica| replica.id == self.id && votes(replica)) {
            self.wake();
        } else {
            fx.gone.push((self.range, next));
        }
    }

    /// Notifies removed replicas, once a majority has recorded that the change is committed.
    pub(super) fn notify_removed(&mut self, fx: &mut Effects) {
        if !self.removals.to_notify.is_empty() && self.remembers_members() {
            for (id, node) in std::mem::take(&mut self.removals.to_notify) {
                self.tell_gone(id.0, node, fx);
            }
        }
    }

    /// Whether a majority has on disk that the last change of members was committed.
    fn remembers_members(&self) -> bool {
        self.applied.index > self.removals.last_change_index
    }

    pub(super) fn tell_gone(&self, replica: u64, node: NodeId, fx: &mut Effects) {
        if let Some(d) = self.descriptor.as_ref().filter(|_| self.remembers_members()) {
            self.send_to(node, ReplicaId(replica), PacketBody::Gone { next_replica: ReplicaId(replica + 1).min(d.next_replica) }, fx);
        }
    }
}
