//! When a replica that is a member no more hears of it.
//!
//! What a node has applied is lost in a crash, and so is that a change of members was committed: it stands in the record of the *next* entry. A leader that forgets it finds itself
//! between two sets of voters, and needs the old member for a majority of the old ones. So the old member must still be there until the new voters cannot forget:
//! the leader writes an entry after the change, and tells the old member when that is committed, too. Whoever asks for a vote in vain is answered by the same rule.
//!
//! A voter that applies its own removal knows no more than that it is committed. So it stays and votes, and asks the others until one of them tells it to go.

use super::codec::{PacketBody, votes};
use super::replica::{Effects, Replica};
use crate::api::{NodeId, RangeDescriptor, ReplicaId};

#[derive(Default)]
pub(super) struct Parting {
    /// Where the log ended when the last change that dropped members was applied, since this process began. Records behind that say that it is committed.
    noted_behind: u64,
    /// Who is to be told, by the leader that led the change.
    untold: Vec<(ReplicaId, NodeId)>,
}

impl Replica {
    /// The entry at the applied position has made `after` of `before`.
    pub(super) fn members_parted(&mut self, before: Option<&RangeDescriptor>, after: &RangeDescriptor) {
        let left = before.iter().flat_map(|b| &b.replicas).filter(|old| !after.replicas.iter().any(|r| r.id == old.id));
        let left: Vec<_> = left.map(|old| (old.id, old.node)).collect();
        if left.is_empty() {
            return;
        }
        self.parting.noted_behind = self.raw.raft.raft_log.last_index();
        if self.is_leader() {
            for (id, _) in &left {
                self.leadership.stamps.remove(&id.0);
            }
            self.parting.untold.extend(left);
            // If it is refused, the next entry does as well.
            let _ = self.raw.propose(Vec::new(), Vec::new());
        }
    }

    /// Whether this replica has applied its own removal.
    pub(super) fn has_left(&self) -> bool {
        self.descriptor.as_ref().is_some_and(|descriptor| descriptor.replicas.iter().all(|replica| replica.id != self.id))
    }

    /// This replica was one of `before` and is a member no more. Only replicas from `next` on may come back to this node.
    pub(super) fn part(&mut self, before: Option<&RangeDescriptor>, next: ReplicaId, fx: &mut Effects) {
        if before.iter().flat_map(|before| &before.replicas).any(|replica| replica.id == self.id && votes(replica)) {
            self.wake();
        } else {
            fx.gone.push((self.range, next));
        }
    }

    /// Tells those who left, once nobody can forget that they did.
    pub(super) fn tell_parted(&mut self, fx: &mut Effects) {
        if !self.parting.untold.is_empty() && self.remembers_members() {
            for (id, node) in std::mem::take(&mut self.parting.untold) {
                self.tell_gone(id.0, node, fx);
            }
        }
    }

    /// Whether a majority has on disk that the last change of members was committed.
    fn remembers_members(&self) -> bool {
        self.applied.index > self.parting.noted_behind
    }

    pub(super) fn tell_gone(&self, replica: u64, node: NodeId, fx: &mut Effects) {
        if let Some(d) = self.descriptor.as_ref().filter(|_| self.remembers_members()) {
            self.send_to(node, ReplicaId(replica), PacketBody::Gone { next_replica: ReplicaId(replica + 1).min(d.next_replica) }, fx);
        }
    }
}
