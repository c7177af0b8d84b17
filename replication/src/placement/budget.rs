//! Rations the steps of one pass.
//!
//! The loads of other nodes are half a second old, and every node that sees an imbalance acts on it. So each makes only the share of the moves with
//! which all together close about half of the gap. Leases that follow their load are not rationed: where they go depends on nobody else.

use super::steps::{Planned, Step};
use crate::allocator::{Action, Candidate, Why, burden};
use crate::api::NodeId;
use crate::registry::Health;

/// However low the limit of moves is, a pass may move one in this many of its leases.
const LEASES_PER_MOVE: u64 = 32;
/// Small copies that a pass may start for each slot of the queue, if they are not urgent.
const COPIES_PER_SLOT: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Priority {
    Urgent,
    Rationed,
}

/// What a pass may still do.
#[derive(Debug, Default)]
pub(super) struct Budget {
    splits: u64,
    /// Replicas that go to their load, or to where a table wants them.
    copies: u64,
    /// Of all kinds, urgent ones too.
    large_copies: u64,
    /// So many of those are kept for urgent ones.
    kept_for_repairs: u64,
    lease_moves: u64,
    /// For balance: how many replicas may move, and how many do.
    replica_moves: (u64, u64),
    /// The same for leases that leave a node which leads too much of an index. The total counts may be even then.
    index_lease_moves: (u64, u64),
    live_nodes: u64,
    /// Between 0 and 1. It rounds shares, so that a share below one move is made now and then.
    chance: f64,
}

impl Budget {
    /// A budget without moves for balance.
    pub fn new(concurrency: usize, running_large_copies: usize) -> Self {
        let large_copies = concurrency.max(1).saturating_sub(running_large_copies) as u64;
        let kept_for_repairs = concurrency as u64 / 2;
        Budget {
            kept_for_repairs,
            splits: concurrency as u64,
            copies: (concurrency * COPIES_PER_SLOT) as u64,
            large_copies,
            ..Budget::default()
        }
    }

    /// Adds up to `most` moves for balance, of replicas and of leases each.
    pub(crate) fn with_balance(mut self, nodes: &[Candidate], us: NodeId, most: u64, chance: f64) -> Self {
        let live = || nodes.iter().filter(|node| node.health == Health::Live);
        (self.live_nodes, self.chance, self.replica_moves) = (live().count() as u64, chance, (most, 0));
        self.index_lease_moves = (most, 0);
        let (own, least) = (live().find(|node| node.id == us).map_or(0, burden), live().map(burden).min().unwrap_or(0));
        let most_leases = if most == 0 { 0 } else { most.max(own / LEASES_PER_MOVE) };
        self.lease_moves = self.share(own.saturating_sub(least)).min(most_leases);
        self
    }

    /// This node's share of the moves that close half of `gap`.
    fn share(&self, gap: u64) -> u64 {
        (gap as f64 / (2 * self.live_nodes.max(1)) as f64 + self.chance) as u64
    }

    /// Charges a step, or returns `None` if it must wait. `gap`: see [`crate::allocator::Decision`].
    pub fn admit(&mut self, planned: &Planned, gap: u64) -> Option<Priority> {
        let large_copies = self.large_copies.checked_sub(planned.is_large_copy().into())?;
        let is_optional = matches!(
            planned.step,
            Step::Place(Action::Replace { why: Why::Balance | Why::Load | Why::Wish | Why::Spread, .. } | Action::AddNonVoter(_))
        );
        if is_optional && planned.is_large_copy() && large_copies < self.kept_for_repairs {
            return None;
        }
        let take = |left: &mut u64, priority: Priority| left.checked_sub(1).inspect(|less| *left = *less).map(|_| priority);
        let priority = match planned.step {
            Step::Border(_) | Step::Halve(_) | Step::Merge => take(&mut self.splits, Priority::Urgent),
            Step::Place(Action::Replace { why: Why::Balance, .. } | Action::TransferLease { why: Why::StepAside, .. }) => {
                let (most, made) = self.replica_moves;
                let is_allowed = made < self.share(gap).min(most);
                self.replica_moves.1 += u64::from(is_allowed);
                is_allowed.then_some(Priority::Rationed)
            }
            Step::Place(Action::TransferLease { why: Why::Balance, .. }) if gap > 0 => {
                let (most, made) = self.index_lease_moves;
                let is_allowed = made < self.share(gap).min(most);
                self.index_lease_moves.1 += u64::from(is_allowed);
                if is_allowed { Some(Priority::Rationed) } else { take(&mut self.lease_moves, Priority::Rationed) }
            }
            Step::Place(Action::TransferLease { why: Why::Balance, .. }) => take(&mut self.lease_moves, Priority::Rationed),
            Step::Place(Action::Replace { why: Why::Load | Why::Wish, .. } | Action::AddNonVoter(_)) => {
                take(&mut self.copies, Priority::Rationed)
            }
            Step::Place(_) => Some(Priority::Urgent),
        }?;
        self.large_copies = large_copies;
        Some(priority)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::allocator::balance::Footprint;
    use crate::api::RangeId;

    #[test]
    fn optional_copies_leave_room_for_repairs() {
        let mut budget = Budget::new(4, 1);
        let mut admits = |why: Why| {
            let (step, footprint) = (Step::Place(Action::Replace { add: NodeId(1), remove: NodeId(2), why }), Footprint::new(&[], 1 << 30));
            budget.admit(&Planned { range: RangeId(1), step, footprint }, 0).is_some()
        };
        assert_eq!([Why::Wish, Why::Wish, Why::Dead, Why::Dead, Why::Dead].map(&mut admits), [true, false, true, true, false]);
    }

    #[test]
    fn leases_of_a_crowded_index_move_although_the_totals_are_even() {
        let mut budget = Budget::new(4, 0).with_balance(&[], NodeId(1), 2, 0.0);
        let mut admits = |gap: u64| {
            let step = Step::Place(Action::TransferLease { to: NodeId(2), why: Why::Balance });
            budget.admit(&Planned { range: RangeId(1), step, footprint: Footprint::default() }, gap).is_some()
        };
        assert_eq!([0, 1000, 1000, 1000].map(&mut admits), [false, true, true, false]);
    }
}
