//! Moves ranges between copysets, for balance.
//!
//! The *home* of a range is the copyset of its newest voter. The other replicas follow there, as far as wishes and diversity allow. So one swap decides
//! the move of a whole range, and a new leaseholder continues it without further state.

use std::cmp::Reverse;

use super::balance::Imbalance;
use super::demand::Afar;
use super::fit::Misfit;
use super::{Action, Candidate, Decision, View, Why, fullness, pair_worth, without};
use crate::api::{NodeId, RangeDescriptor, ReplicaRole};
use crate::copysets::Copysets;
use crate::node_status::Health;

/// The copysets that one range considers. Each range has its own, so that not all of them go to the emptiest.
const CANDIDATES: u64 = 3;

pub(super) fn home_of(range: &RangeDescriptor, copysets: &Copysets) -> Option<usize> {
    let voters = range.replicas.iter().filter(|replica| replica.role == ReplicaRole::Voter);
    voters.filter_map(|replica| Some((replica.id, copysets.of(replica.node)?))).max().map(|(_, set)| set)
}

/// The first swap of a move, and the imbalance that all of its swaps address.
struct Move {
    remove: NodeId,
    add: NodeId,
    imbalance: Imbalance,
}

impl View<'_> {
    /// Whether a node lies outside the home of the range.
    pub(super) fn is_away(&self, node: NodeId) -> bool {
        self.home.is_some() && self.copysets.of(node) != self.home
    }

    /// The nodes of the home and those with a non-voting replica. A range without a home has none.
    pub(super) fn home_candidates(&self) -> impl Iterator<Item = &Candidate> {
        let home = self.home.and_then(|home| self.copysets.sets().get(home));
        home.into_iter().flat_map(|nodes| nodes.iter().chain(&self.silent)).filter_map(|node| self.status(*node))
    }

    /// The best fit, and then the most diversity, that a new voter beside `others` has in any locality.
    pub(super) fn best_rank_anywhere(&self, others: &[NodeId]) -> Option<(Reverse<Misfit>, u64)> {
        let rank = |node: &NodeId| {
            let worth = others.iter().map(|other| pair_worth(self.place(*node), self.place(*other))).sum();
            (Reverse(self.misfit(&[others, &[*node]].concat(), &self.silent)), worth)
        };
        self.localities.iter().map(rank).max()
    }

    /// Whether this swap brings a replica home.
    pub(super) fn gathers(&self, remove: NodeId, add: NodeId) -> bool {
        self.is_away(remove) && !self.is_away(add) && self.stores.has_spare_room(add, self.footprint) && self.leads_as_well(add, remove)
    }

    /// The best node of the home for the voter on `remove`, if that is away.
    pub(super) fn best_at_home(&self, remove: NodeId, others: &[NodeId]) -> Option<NodeId> {
        let is_free = |node: NodeId| !self.voters.contains(&node) && !self.silent.contains(&node);
        self.is_away(remove).then(|| self.best_voter(others, |node| is_free(node) && self.gathers(remove, node)))?
    }

    /// Whether `add` is as good a place for the lease as `remove` is: by the table's preferences, and by the region of the load.
    fn leads_as_well(&self, add: NodeId, remove: NodeId) -> bool {
        let by_region = |node: NodeId| Afar { nodes: 0, ..self.afar(node) };
        self.wanted.lease_places(&[self.place(add), self.place(remove)])[0] && !by_region(remove).nearly_below(by_region(add))
    }

    /// The first swap towards another copyset, if the whole move is worth it.
    pub(super) fn change_copyset(&self, range: &RangeDescriptor) -> Option<Decision> {
        let sets = self.copysets.sets();
        if self.home.is_none() || self.demand.is_none() || !self.all_live() {
            return None;
        }
        let count = sets.len() as u64;
        let first = crate::hash::pair(range.id.0, 0) % count;
        let stride = (count / CANDIDATES).max(1);
        let candidates = (0..CANDIDATES.min(count)).map(|k| ((first + k * stride) % count) as usize).filter(|set| Some(*set) != self.home);
        let moves = candidates.filter_map(|set| self.plan_move(&sets[set]));
        let Move { remove, add, imbalance } = moves.max_by(|a, b| a.imbalance.difference.total_cmp(&b.imbalance.difference))?;
        let gap = imbalance.difference / imbalance.step * self.share_of_room(remove, add);
        Some(Decision { action: Action::Replace { add, remove, why: Why::Balance }, gap: gap.ceil().max(1.0) as u64 })
    }

    fn plan_move(&self, set: &[NodeId]) -> Option<Move> {
        // The load would fetch the range back.
        let is_nearer = |voter: Afar| set.iter().all(|node| voter.nearly_below(self.afar(*node)));
        if self.voters.iter().any(|voter| is_nearer(self.afar(*voter))) {
            return None;
        }
        let (mut voters, mut planned) = (self.voters.clone(), None::<Move>);
        let mut leaving: Vec<NodeId> = voters.iter().copied().filter(|node| !set.contains(node)).collect();
        leaving.sort_by_key(|node| (*node == self.us, *node));
        for remove in leaving {
            let Some(add) = self.replacement_in(set, remove, &voters) else { continue };
            voters = [without(&voters, remove), vec![add]].concat();
            let imbalance = self.imbalance(remove, add);
            match &mut planned {
                Some(planned) => planned.imbalance += imbalance,
                None => planned = Some(Move { remove, add, imbalance }),
            }
        }
        planned.filter(|planned| planned.remove != self.us && planned.imbalance.difference >= planned.imbalance.threshold)
    }

    /// The emptiest node of `set` that is as good a place for a voter as `remove` is.
    fn replacement_in(&self, set: &[NodeId], remove: NodeId, voters: &[NodeId]) -> Option<NodeId> {
        let (others, now) = (without(voters, remove), self.misfit(voters, &self.silent));
        let is_free = |node: &NodeId| {
            let has_room = self.status(*node).is_some_and(|c| self.takes_replicas(c)) && self.stores.has_spare_room(*node, self.footprint);
            has_room && !voters.contains(node) && !self.silent.contains(node)
        };
        let is_as_good = |node: &NodeId| {
            let is_as_diverse = self.worth(*node, &others) >= self.worth(remove, &others);
            self.misfit_with(&others, *node) <= now && is_as_diverse && self.leads_as_well(*node, remove)
        };
        set.iter().copied().filter(is_free).filter(is_as_good).min_by_key(|node| self.crowding(*node))
    }

    /// Where many full nodes see a few empty ones, each may fill only its share of them.
    fn share_of_room(&self, full: NodeId, empty: NodeId) -> f64 {
        let middle = self.fullness(full).midpoint(self.fullness(empty));
        let live = || self.nodes.iter().filter(|node| node.health == Health::Live);
        let emptier = live().filter(|node| fullness(node) <= middle).count();
        (emptier as f64 / (live().count() - emptier).max(1) as f64).min(1.0)
    }
}
