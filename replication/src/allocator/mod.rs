//! Decides what to do next about one range. It is a pure function: same inputs, same answer; ties go to the lower node id.
//!
//! **Wishes** ([`crate::span_config`]) come before diversity, and diversity before balance. Where nothing is wanted, every node fits (`fit`).
//!
//! **Diversity.** Two replicas are worth more the earlier their localities differ: regions before zones before the tiers after them. The worth of a set
//! is the sum over its pairs. The weights are so far apart that no number of different zones outweighs one different region.
//!
//! **Balance** counts replicas, bytes, free space, the replicas of each table, and the replicas and leases of each index (`balance`).
//!
//! **Copysets** come after diversity and before balance: a large cluster keeps the replicas of a range within one of them (`copyset_moves`).
//!
//! **No thrashing.** Surplus is removed only above the replication factor, never because nodes became fewer. A move for balance needs a difference that
//! the move itself cannot turn round ([`Policy::slack`]), and nothing is balanced while a node of the range is silent. A lease that follows its load asks
//! only that its new holder is live. [`demand`] says why that ends too, and when a replica goes ahead of the lease. In regions without the lease,
//! replicas follow their readers (`readers`).

pub(crate) mod balance;
mod copyset_moves;
mod decommission;
pub mod demand;
pub(crate) mod fit;
pub(crate) mod readers;
mod system;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use self::balance::{Footprint, Imbalance, Stores};
pub use self::decommission::can_spare;
use self::demand::{Afar, Demand};
use self::fit::{Misfit, Wanted};
use self::readers::{NO_READERS, Readers};
pub(crate) use self::system::system_voters;
use crate::api::{Locality, NodeId, RangeDescriptor, ReplicaRole};
use crate::copysets::Copysets;
use crate::node_status::{Duty, Health, NodeStatus};
use crate::span_config::SpanConfig;

/// Tiers of a locality that count; later ones weigh like the last.
const TIERS: usize = 4;
/// One tier weighs as much as this many pairs of the next: above the pairs of any sane number of replicas.
const TIER_WEIGHT: u64 = 256;

/// A node that answers so many requests a second more than another counts as if it held a lease more, or a replica: load is spread as well as numbers, and a few
/// thousand requests move nothing.
const REQUESTS_A_LEASE: u64 = 1_000;
const REQUESTS_A_REPLICA: u64 = 5_000;

/// The [`Decision::gap`] of a replica on a nearly full node.
const GAP_OF_FULL_NODE: u64 = 1 << 32;

/// Where a node stands that nobody knows.
static NOWHERE: Locality = Locality(Vec::new());

/// What is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policy {
    /// Voters per range.
    pub replication_factor: usize,
    /// A node is too full when it holds this many replicas (or leases) more than another, and a twentieth more.
    pub slack: u64,
}

impl Default for Policy {
    fn default() -> Self {
        Policy { replication_factor: 3, slack: 3 }
    }
}

/// A node that may hold replicas.
pub type Candidate = NodeStatus;

/// The next step for a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// All is well, or nothing can be done now.
    Nothing,
    /// Clean up a learner or joint configuration.
    Finish,
    /// A replica on this node.
    Add(NodeId),
    /// One that does not vote.
    AddNonVoter(NodeId),
    /// One replica for another, in one change.
    Replace {
        /// Gets one.
        add: NodeId,
        /// Loses one.
        remove: NodeId,
        /// For logs, and for rationing what is not urgent.
        why: Why,
    },
    /// One replica less.
    Remove(NodeId),
    /// The lease to this node.
    TransferLease {
        /// The next leaseholder.
        to: NodeId,
        /// For logs.
        why: Why,
    },
}

impl Action {
    /// The node that gets a replica, and the one that loses one.
    pub(crate) fn changed_nodes(self) -> (Option<NodeId>, Option<NodeId>) {
        match self {
            Action::Add(node) | Action::AddNonVoter(node) => (Some(node), None),
            Action::Remove(node) => (None, Some(node)),
            Action::Replace { add, remove, .. } => (Some(add), Some(remove)),
            Action::Nothing | Action::Finish | Action::TransferLease { .. } => (None, None),
        }
    }
}

/// Why a replica or lease moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Why {
    /// Its node is dead.
    Dead,
    /// An operator wants its node to go, or to be stopped.
    Leaving,
    /// A table wants it elsewhere.
    Wish,
    /// The range survives more afterwards.
    Spread,
    /// Its node holds more than others.
    Balance,
    /// Most requests come from there.
    Load,
    /// For balance the leaseholder's own replica is to go, and it cannot remove itself.
    StepAside,
}

/// A range, seen by its leaseholder.
struct View<'a> {
    policy: &'a Policy,
    wanted: Wanted<'a>,
    nodes: &'a [Candidate],
    stores: &'a Stores,
    copysets: &'a Copysets,
    localities: &'a [NodeId],
    /// The copyset that the range belongs to.
    home: Option<usize>,
    footprint: Footprint,
    us: NodeId,
    demand: Option<&'a Demand>,
    readers: &'a Readers,
    voters: Vec<NodeId>,
    /// Replicas that do not vote.
    silent: Vec<NodeId>,
}

/// The cluster, seen by the node `us`.
#[derive(Clone, Copy)]
pub(crate) struct ClusterView<'a> {
    pub nodes: &'a [Candidate],
    pub stores: &'a Stores,
    pub copysets: &'a Copysets,
    /// From [`one_per_locality`]. Without them, each decision looks at all nodes.
    pub localities: &'a [NodeId],
    pub policy: &'a Policy,
    pub us: NodeId,
}

/// The next step for a range, with what the queue needs to ration it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Decision {
    pub action: Action,
    /// For a replica that moves for balance: how many such replicas its node has more than the other.
    /// For a lease: how much its move relieves a node that leads too much of the index.
    pub gap: u64,
}

impl From<Action> for Decision {
    fn from(action: Action) -> Self {
        Decision { action, gap: 0 }
    }
}

/// The next step for `range`, whose lease `us` holds. `nodes` by id. `wish`: what a table wants of it. `demand`: what the range is asked for; as long as that is not known, the
/// lease stays.
#[cfg(test)]
pub(crate) fn next_action(
    range: &RangeDescriptor,
    nodes: &[Candidate],
    policy: &Policy,
    wish: &SpanConfig,
    us: NodeId,
    demand: Option<&Demand>,
) -> Action {
    let cluster = ClusterView { nodes, stores: &Stores::default(), copysets: &Copysets::default(), localities: &[], policy, us };
    decide(range, Footprint::default(), wish, demand, &NO_READERS, cluster).action
}

/// [`next_action`], with the sizes of the range and of the stores, and the range's follower reads.
pub(crate) fn decide(
    range: &RangeDescriptor,
    footprint: Footprint,
    wish: &SpanConfig,
    demand: Option<&Demand>,
    readers: &Readers,
    cluster: ClusterView<'_>,
) -> Decision {
    let ClusterView { nodes, stores, copysets, localities, policy, us } = cluster;
    if range.replicas.iter().any(|replica| !replica.role.stands()) {
        return Action::Finish.into();
    }
    let of =
        |role: ReplicaRole| range.replicas.iter().filter(|replica| replica.role == role).map(|replica| replica.node).collect::<Vec<_>>();
    let (voters, silent) = (of(ReplicaRole::Voter), of(ReplicaRole::NonVoter));
    let (wanted, home) = (Wanted::new(policy, wish), copyset_moves::home_of(range, copysets));
    let view = View { policy, wanted, nodes, stores, copysets, localities, home, footprint, us, demand, readers, voters, silent };
    let live = view.voters.iter().filter(|node| view.health(**node) == Health::Live).count();
    if live * 2 <= view.voters.len() {
        // Without a quorum no change can be made, whatever is wrong.
        return Action::Nothing.into();
    }
    let urgent = view.hand_over().or_else(|| view.add()).or_else(|| view.replace_dead());
    let urgent = urgent.or_else(|| view.vacate()).or_else(|| view.remove_surplus());
    if let Some(action) = urgent {
        return action.into();
    }
    let swap = view.improve();
    if let Some(needed) = swap.filter(|swap| swap.gap == 0 || swap.gap == GAP_OF_FULL_NODE) {
        return needed;
    }
    let better = view.prefer().or_else(|| view.tend_silent()).map(Decision::from).or_else(|| view.change_copyset(range)).or(swap);
    let for_load = || view.follow_load().or_else(|| view.bring_near()).or_else(|| view.follow_readers()).map(Decision::from);
    better.or_else(for_load).or_else(|| view.balance_lease()).unwrap_or(Decision::from(Action::Nothing))
}

/// How many voters a range can have on so many nodes: as many as wanted, else the next lower odd number (an even one survives no more).
pub(crate) fn attainable(wanted: usize, nodes: usize) -> usize {
    let most = wanted.min(nodes);
    if most < wanted && most.is_multiple_of(2) { most.saturating_sub(1) } else { most }
}

/// What a range would have if it were placed anew: its voters, its other replicas, and what stands against them.
fn ideal(nodes: &[Candidate], policy: &Policy, wish: &SpanConfig) -> (usize, usize, Misfit) {
    let wanted = Wanted::new(policy, wish);
    let (stores, copysets, footprint, voters, silent) =
        (&Stores::default(), &Copysets::default(), Footprint::default(), Vec::new(), Vec::new());
    let (localities, home, us, demand) = (&[], None, NodeId(0), None);
    let mut view =
        View { policy, wanted, nodes, stores, copysets, localities, home, footprint, us, demand, readers: &NO_READERS, voters, silent };
    let possible = nodes.iter().filter(|candidate| view.takes_replicas(candidate)).count();
    while view.voters.len() < attainable(wanted.voters(), possible)
        && let Some(node) = view.best_addition(&view.voters)
    {
        view.voters.push(node);
    }
    while view.silent.len() < wanted.others()
        && let Some(node) = view.best_silent()
    {
        view.silent.push(node);
    }
    (view.voters.len(), view.silent.len(), view.misfit(&view.voters, &view.silent))
}

/// One live node of each locality.
pub(crate) fn one_per_locality(nodes: &[Candidate]) -> Vec<NodeId> {
    let live = nodes.iter().filter(|node| node.health == Health::Live);
    live.map(|node| (&node.locality.0, node.id)).collect::<BTreeMap<_, _>>().into_values().collect()
}

/// Replicas on a node, and what it has to do beside them.
pub(crate) fn fullness(node: &Candidate) -> u64 {
    node.load.replicas + node.requests / REQUESTS_A_REPLICA
}

/// Leases on a node, with their load.
pub(crate) fn burden(node: &Candidate) -> u64 {
    node.load.leases + node.requests / REQUESTS_A_LEASE
}

impl View<'_> {
    fn status(&self, node: NodeId) -> Option<&Candidate> {
        // A decision looks up each candidate several times. The linear search serves callers of `next_action` whose nodes are not sorted.
        let sorted = self.nodes.binary_search_by_key(&node, |candidate| candidate.id).ok().map(|at| &self.nodes[at]);
        sorted.or_else(|| self.nodes.iter().find(|candidate| candidate.id == node))
    }

    fn health(&self, node: NodeId) -> Health {
        self.status(node).map_or(Health::Dead, |candidate| candidate.health)
    }

    fn place(&self, node: NodeId) -> &Locality {
        self.status(node).map_or(&NOWHERE, |candidate| &candidate.locality)
    }

    fn duty(&self, node: NodeId) -> Duty {
        self.status(node).map(|candidate| candidate.duty).unwrap_or_default()
    }

    fn fullness(&self, node: NodeId) -> u64 {
        self.status(node).map_or(0, fullness)
    }

    /// How unattractive a node is for a replica of this range: a lack of room first, then another copyset, then what it holds.
    fn crowding(&self, node: NodeId) -> (bool, bool, u64, NodeId) {
        let weight = self.fullness(node) as f64 + self.stores.weight(node, self.footprint);
        (!self.stores.has_spare_room(node, self.footprint), self.is_away(node), (weight * 16.0) as u64, node)
    }

    fn burden(&self, node: NodeId) -> u64 {
        self.status(node).map_or(0, burden)
    }

    /// Whether a replica may come to a node.
    fn takes_replicas(&self, candidate: &Candidate) -> bool {
        let has_room =
            self.stores.fits(candidate.id, self.footprint) || self.voters.iter().chain(&self.silent).any(|node| *node == candidate.id);
        candidate.health == Health::Live && candidate.duty == Duty::Serving && self.wanted.allows(&candidate.locality) && has_room
    }

    /// Whether the lease may be at a voter: of those that can lead, the ones that stand where it is wanted.
    fn heirs(&self, among: &[NodeId]) -> Vec<NodeId> {
        let can_lead = |node: &NodeId| self.health(*node) == Health::Live && self.duty(*node) == Duty::Serving;
        let mut able: Vec<NodeId> = among.iter().copied().filter(can_lead).collect();
        // `vacate` takes the lease from a voter that stands where no replica may be, so a lease preference must not bring it back.
        let allowed = |node: &NodeId| self.wanted.allows(self.place(*node));
        if able.iter().any(allowed) {
            able.retain(allowed);
        }
        // A lease leaves a full node, and does not go to a nearly full one.
        if able.iter().any(|node| !self.stores.is_nearly_full(*node)) {
            able.retain(|node| *node == self.us || !self.stores.is_nearly_full(*node));
        }
        if able.iter().any(|node| !self.stores.is_full(*node)) {
            able.retain(|node| !self.stores.is_full(*node));
        }
        let places: Vec<&Locality> = able.iter().map(|node| self.place(*node)).collect();
        let wanted = self.wanted.lease_places(&places);
        able.into_iter().zip(wanted).filter(|(_, wanted)| *wanted).map(|(node, _)| node).collect()
    }

    /// What stands against replicas on these nodes.
    fn misfit(&self, voters: &[NodeId], silent: &[NodeId]) -> Misfit {
        if self.wanted.anywhere() {
            return Misfit::default();
        }
        let places = |nodes: &[NodeId]| nodes.iter().map(|node| self.place(*node)).collect::<Vec<_>>();
        self.wanted.misfit(&places(voters), &places(silent))
    }

    /// The same with a voter on `add` beside `others`. A replica there that did not vote does then.
    fn misfit_with(&self, others: &[NodeId], add: NodeId) -> Misfit {
        if self.wanted.anywhere() {
            return Misfit::default();
        }
        self.misfit(&[others, &[add]].concat(), &without(&self.silent, add))
    }

    /// What `node` adds to the diversity of `others`.
    fn worth(&self, node: NodeId, others: &[NodeId]) -> u64 {
        others.iter().filter(|other| **other != node).map(|other| pair_worth(self.place(node), self.place(*other))).sum()
    }

    /// The best node for one more voter beside `others`. Of equal ones it is one that has all the data already.
    fn best_addition(&self, others: &[NodeId]) -> Option<NodeId> {
        self.best_voter(others, |node| !self.voters.contains(&node))
    }

    /// The same among nodes without a replica of any kind.
    fn best_new(&self, others: &[NodeId]) -> Option<NodeId> {
        self.best_voter(others, |node| !self.voters.contains(&node) && !self.silent.contains(&node))
    }

    fn best_voter(&self, others: &[NodeId], admits: impl Fn(NodeId) -> bool) -> Option<NodeId> {
        let rank = |node: NodeId| (Reverse(self.misfit_with(others, node)), self.worth(node, others));
        let best_of = |candidates: &mut dyn Iterator<Item = &Candidate>| {
            let free = candidates.filter(|c| self.takes_replicas(c) && admits(c.id)).map(|c| c.id);
            free.max_by_key(|node| (rank(*node), self.silent.contains(node), Reverse(self.crowding(*node))))
        };
        // The best node is usually in the range's copyset, and then the other nodes need not be ranked.
        let is_unbeaten = |node: &NodeId| {
            let has_priority = self.silent.contains(node) || self.stores.has_spare_room(*node, self.footprint);
            has_priority && self.best_rank_anywhere(others).is_some_and(|best| rank(*node) >= best)
        };
        best_of(&mut self.home_candidates()).filter(is_unbeaten).or_else(|| best_of(&mut self.nodes.iter()))
    }

    /// The best node for one more replica that does not vote.
    fn best_silent(&self) -> Option<NodeId> {
        let all = [&self.voters[..], &self.silent].concat();
        let free = self.nodes.iter().filter(|c| self.takes_replicas(c) && !all.contains(&c.id)).map(|c| c.id);
        free.max_by_key(|node| {
            let fit = Reverse(self.misfit(&self.voters, &[&self.silent[..], &[*node]].concat()));
            (fit, self.worth(*node, &all), Reverse(self.crowding(*node)))
        })
    }

    /// The lease away from a node that is to be stopped.
    fn hand_over(&self) -> Option<Action> {
        if self.duty(self.us) == Duty::Serving {
            return None;
        }
        let to = self.emptiest(&self.heirs(&without(&self.voters, self.us)))?;
        Some(Action::TransferLease { to, why: Why::Leaving })
    }

    fn add(&self) -> Option<Action> {
        let possible = self.nodes.iter().filter(|candidate| self.takes_replicas(candidate)).take(self.wanted.voters()).count();
        let short = self.voters.len() < attainable(self.wanted.voters(), possible);
        if short { self.best_addition(&self.voters).map(Action::Add) } else { None }
    }

    fn replace_dead(&self) -> Option<Action> {
        let dead = self.voters.iter().copied().find(|node| self.health(*node) == Health::Dead)?;
        if self.voters.len() > self.wanted.voters() {
            return Some(Action::Remove(dead));
        }
        let add = self.best_addition(&without(&self.voters, dead))?;
        Some(Action::Replace { add, remove: dead, why: Why::Dead })
    }

    /// Voters away from nodes that leave, and from where none may be. From there they go even if nothing can take their place.
    fn vacate(&self) -> Option<Action> {
        let mut going: Vec<NodeId> = self.voters.iter().copied().filter(|node| self.must_go(*node)).collect();
        going.sort_by_key(|node| (*node == self.us, *node));
        // A leaving voter without a replacement must not hold up one that stands where none may be.
        let mut tried = going.iter().enumerate().filter(|(at, node)| *at == 0 || !self.wanted.allows(self.place(**node)));
        tried.find_map(|(_, node)| self.vacate_voter(*node))
    }

    fn must_go(&self, node: NodeId) -> bool {
        self.duty(node) == Duty::Leaving || !self.wanted.allows(self.place(node))
    }

    /// The next step that takes the voter away from a node, if one is possible.
    fn vacate_voter(&self, gone: NodeId) -> Option<Action> {
        let banned = |node: NodeId| !self.wanted.allows(self.place(node));
        let rest = without(&self.voters, gone);
        let why = if banned(gone) { Why::Wish } else { Why::Leaving };
        if gone == self.us {
            // A leader cannot remove itself. So another voter must take the lease first, and if none can, a new one is added.
            let at_home: Vec<NodeId> = rest.iter().copied().filter(|node| !self.must_go(*node)).collect();
            let heir = self.emptiest(&self.heirs(&at_home)).map(|to| Action::TransferLease { to, why });
            return heir.or_else(|| self.best_addition(&self.voters).map(Action::Add));
        }
        let can_do_without = rest.iter().filter(|node| self.health(**node) == Health::Live).count() * 2 > rest.len();
        if self.voters.len() > self.wanted.voters() {
            // Where others are silent, one of those is the surplus.
            return can_do_without.then_some(Action::Remove(gone));
        }
        if let Some(add) = self.best_addition(&rest) {
            return Some(Action::Replace { add, remove: gone, why });
        }
        // An even number survives no more than one less.
        let dispensable = banned(gone) && rest.iter().any(|node| !banned(*node)) || self.voters.len().is_multiple_of(2);
        (dispensable && can_do_without).then_some(Action::Remove(gone))
    }

    fn remove_surplus(&self) -> Option<Action> {
        if self.voters.len() <= self.wanted.voters() {
            return None;
        }
        let fit = |node: NodeId| self.misfit(&without(&self.voters, node), &self.silent);
        let dispensable = self.voters.iter().copied().filter(|node| *node != self.us);
        let least = dispensable.min_by_key(|node| {
            let ill = self.health(*node) != Health::Live;
            (!ill, fit(*node), self.worth(*node, &self.voters), Reverse(self.crowding(*node)))
        })?;
        // The leaseholder's own goes if a table wants it less than all others, and then its lease goes first.
        if fit(self.us) < fit(least) && self.all_live() {
            let heir = self.emptiest(&self.heirs(&without(&self.voters, self.us)));
            return heir.map(|to| Action::TransferLease { to, why: Why::Wish }).or(Some(Action::Remove(least)));
        }
        Some(Action::Remove(least))
    }

    fn all_live(&self) -> bool {
        self.voters.iter().all(|node| self.health(*node) == Health::Live)
    }

    /// Wishes, spread and balance: the best swap of voters, if it is worth one.
    fn improve(&self) -> Option<Decision> {
        if !self.all_live() || self.voters.len() < attainable(self.wanted.voters(), self.nodes.len()) {
            return None;
        }
        let now = self.misfit(&self.voters, &self.silent);
        let mut best = (Reverse(now), 0, false, 0);
        let mut chosen = None;
        // The leaseholder's own replica comes last: of equal swaps those are better that need no lease move.
        let mut removable = self.voters.clone();
        removable.sort_by_key(|node| (*node == self.us, *node));
        for remove in removable {
            let others = without(&self.voters, remove);
            // For balance nobody takes the place of a replica that is wanted as it is.
            let new = if self.silent.is_empty() { None } else { self.best_new(&others) };
            for add in self.best_addition(&others).into_iter().chain(new).chain(self.best_at_home(remove, &others)) {
                let fit = self.misfit_with(&others, add);
                let (before, after) = (self.worth(remove, &others), self.worth(add, &others));
                let gain = if fit <= now { after.saturating_sub(before) } else { 0 };
                let is_as_good = fit == now && after >= before && !self.silent.contains(&add);
                let (gathers, relief) = if is_as_good { (self.gathers(remove, add), self.relief(remove, add)) } else { (false, 0) };
                if (Reverse(fit), gain, gathers, relief) > best {
                    best = (Reverse(fit), gain, gathers, relief);
                    chosen = Some((remove, add));
                }
            }
        }
        let ((remove, add), (Reverse(fit), gain, gathers, relief)) = (chosen?, best);
        let why = if fit < now { Why::Wish } else { Why::Spread };
        let for_balance = fit == now && gain == 0 && !gathers;
        let gap = if for_balance { relief } else { 0 };
        if remove == self.us {
            let why = if for_balance { Why::StepAside } else { why };
            let heir = self.emptiest(&self.heirs(&without(&self.voters, remove))).map(|to| Action::TransferLease { to, why });
            // With nobody else to lead, the new one comes first and is one too many for a moment.
            let action = heir.or_else(|| (fit < now).then_some(Action::Add(add)))?;
            return Some(Decision { action, gap });
        }
        Some(Decision { action: Action::Replace { add, remove, why: if for_balance { Why::Balance } else { why } }, gap })
    }

    /// The [`Decision::gap`] of a move for balance: 0 if it is not worth it.
    fn relief(&self, remove: NodeId, add: NodeId) -> u64 {
        if !self.stores.has_spare_room(add, self.footprint) {
            return 0;
        }
        if self.stores.is_nearly_full(remove) {
            // This goes before the load and before the preferred place of the lease, so neither brings the lease back first.
            return GAP_OF_FULL_NODE;
        }
        let Imbalance { difference, threshold, step } = self.imbalance(remove, add);
        let may_go = || if remove == self.us { !self.is_held() } else { !self.afar(remove).nearly_below(self.afar(self.us)) };
        let is_worth_it = difference >= threshold && !self.is_away(add) && !self.readers.would_fetch_back(remove, add);
        if is_worth_it && may_go() { (difference / step).ceil() as u64 } else { 0 }
    }

    fn imbalance(&self, remove: NodeId, add: NodeId) -> Imbalance {
        let (full, empty) = (self.fullness(remove), self.fullness(add));
        let counted = Imbalance { difference: full as f64 - empty as f64, threshold: self.slack(empty) as f64, step: 1.0 };
        self.stores.imbalance((remove, add), self.footprint, counted)
    }

    /// What would come from elsewhere if the lease were at `node`.
    fn afar(&self, node: NodeId) -> Afar {
        let region = |node| self.status(node).and_then(|candidate| candidate.locality.tier("region"));
        let mut afar = Afar::default();
        for (gateway, requests) in self.demand.iter().flat_map(|demand| &demand.0).filter(|(gateway, _)| **gateway != node) {
            afar.nodes += requests;
            afar.regions += if region(*gateway) == region(node) { 0 } else { *requests };
        }
        afar
    }

    /// Whether the lease would come back here, moved for balance, before the replica here could go: the load is here, or is not known yet, or the lease is wanted here.
    fn is_held(&self) -> bool {
        let (here, rest) = (self.afar(self.us), without(&self.voters, self.us));
        let wanted_elsewhere = self.heirs(&self.voters).iter().any(|node| *node != self.us);
        self.demand.is_none()
            || !wanted_elsewhere
            || self.emptiest(&self.heirs(&rest)).is_some_and(|heir| here.nearly_below(self.afar(heir)))
    }

    /// The lease to where it is wanted.
    fn prefer(&self) -> Option<Action> {
        let heirs = self.heirs(&self.voters);
        if heirs.contains(&self.us) {
            return None;
        }
        Some(Action::TransferLease { to: self.emptiest(&heirs)?, why: Why::Wish })
    }

    /// Replicas that do not vote: as many as wanted, where they are wanted.
    fn tend_silent(&self) -> Option<Action> {
        let wanted = self.wanted.others();
        if wanted == 0 && self.silent.is_empty() {
            return None;
        }
        let banned = |node: NodeId| !self.wanted.allows(self.place(node));
        let sound = |node: NodeId| self.health(node) != Health::Dead && self.duty(node) != Duty::Leaving && !banned(node);
        let free = self.best_silent();
        if self.silent.iter().filter(|node| sound(**node)).count() < wanted
            && let Some(node) = free
        {
            return Some(Action::AddNonVoter(node));
        }
        let all = [&self.voters[..], &self.silent].concat();
        let least = self.silent.iter().copied().min_by_key(|node| {
            let fit = self.misfit(&self.voters, &without(&self.silent, *node));
            // Readers keep a live replica, unless `better` below would move it anyway.
            let may_stay = (self.health(*node) == Health::Live, !self.stores.is_nearly_full(*node), !self.is_away(*node));
            (sound(*node), fit, self.worth(*node, &all), may_stay, self.readers.reads(*node) as u64, Reverse(self.crowding(*node)))
        });
        if let Some(node) = least.filter(|node| self.silent.len() > wanted || banned(*node)) {
            return Some(Action::Remove(node));
        }
        // One that would stand better elsewhere: the new one comes first, and then the old one is too many.
        let now = self.misfit(&self.voters, &self.silent);
        let better = |add: NodeId| {
            let swapped = |old: &NodeId| self.misfit(&self.voters, &[&without(&self.silent, *old)[..], &[add]].concat());
            let has_room = self.stores.has_spare_room(add, self.footprint);
            let relieves = |old: &NodeId| self.stores.is_nearly_full(*old) && has_room || self.gathers(*old, add);
            let is_as_diverse = |old: &NodeId| self.worth(add, &without(&all, *old)) >= self.worth(*old, &all);
            self.silent.iter().any(|old| swapped(old) < now || relieves(old) && swapped(old) == now && is_as_diverse(old))
        };
        free.filter(|node| better(*node)).map(Action::AddNonVoter)
    }

    /// The lease to where most of the requests come from, if that is clearly elsewhere.
    fn follow_load(&self) -> Option<Action> {
        let here = self.afar(self.us);
        let near = self.heirs(&self.voters).into_iter().filter(|node| self.afar(*node).clearly_below(here));
        let to = near.min_by_key(|node| (self.afar(*node), *node))?;
        Some(Action::TransferLease { to, why: Why::Load })
    }

    /// A replica to where most of the requests come from, if no voter is near and the range survives as much as before: the lease follows it there.
    fn bring_near(&self) -> Option<Action> {
        if !self.all_live() {
            return None;
        }
        let free = self.nodes.iter().filter(|c| self.takes_replicas(c) && !self.voters.contains(&c.id)).map(|c| c.id);
        let of_voters: Vec<Afar> = self.voters.iter().map(|voter| self.afar(*voter)).collect();
        let near = |node: &NodeId| of_voters.iter().all(|voter| self.afar(*node).worth_a_copy(*voter));
        // No node is nearer to the load than the nearest of its gateways.
        if !self.demand?.0.keys().any(near) {
            return None;
        }
        let add = free
            .filter(|node| self.stores.has_spare_room(*node, self.footprint))
            .filter(near)
            .min_by_key(|node| (self.afar(*node), *node))?;
        let now = self.misfit(&self.voters, &self.silent);
        let replaceable = self.voters.iter().copied().filter(|node| {
            let others = without(&self.voters, *node);
            *node != self.us && self.misfit_with(&others, add) <= now && self.worth(add, &others) >= self.worth(*node, &others)
        });
        // In vain if the lease may not follow.
        if !self.heirs(&[&self.voters[..], &[add]].concat()).contains(&add) {
            return None;
        }
        let remove = replaceable.max_by_key(|node| (self.crowding(*node).0, self.crowding(*node).2, Reverse(*node)))?;
        Some(Action::Replace { add, remove, why: Why::Load })
    }

    /// The lease to a node that has clearly less to do, if it has so with this lease, too; or to one that leads less of the index.
    fn balance_lease(&self) -> Option<Decision> {
        if !self.all_live() {
            return None;
        }
        let own = 1 + self.demand?.per_second() / REQUESTS_A_LEASE;
        let relief = |to: NodeId| self.stores.lease_relief((self.us, to), self.footprint, self.voters.len() + self.silent.len());
        // The sum in `balance` falls by `own * (here - there - own) + relief`, and the margin is more than `own`.
        let is_worth_it = |to: NodeId| {
            let (here, there) = (self.burden(self.us), self.burden(to));
            let margin = self.slack(there).max(2 * own - 1);
            i128::from(own) * (i128::from(here) - i128::from(there) - i128::from(margin)) + i128::from(relief(to)) >= 0
        };
        let heirs = self.heirs(&self.voters);
        let better = heirs.iter().copied().filter(|node| *node != self.us && self.would_keep(*node, &heirs) && is_worth_it(*node));
        let to = better.min_by_key(|node| (Reverse(relief(*node)), self.burden(*node), *node))?;
        Some(Decision { action: Action::TransferLease { to, why: Why::Balance }, gap: relief(to).max(0).unsigned_abs() })
    }

    /// Whether the load would leave the lease at `node`, rather than soon fetch it to one of `others`.
    fn would_keep(&self, node: NodeId, others: &[NodeId]) -> bool {
        !others.iter().any(|other| self.afar(*other).nearly_below(self.afar(node)))
    }

    /// The one of `nodes` with the least to do, of those from which the load would not soon fetch the lease away to another of them.
    fn emptiest(&self, nodes: &[NodeId]) -> Option<NodeId> {
        nodes.iter().copied().filter(|node| self.would_keep(*node, nodes)).min_by_key(|node| (self.burden(*node), *node))
    }

    /// How many replicas or leases a node must have beyond `less` to give one away.
    fn slack(&self, less: u64) -> u64 {
        self.policy.slack.max(2).max(less / 20)
    }
}

fn without(nodes: &[NodeId], gone: NodeId) -> Vec<NodeId> {
    nodes.iter().copied().filter(|node| *node != gone).collect()
}

/// What two replicas at these places are worth together.
fn pair_worth(a: &Locality, b: &Locality) -> u64 {
    let tiers = a.0.len().max(b.0.len()).min(TIERS);
    let differs = (0..tiers).find(|tier| a.0.get(*tier) != b.0.get(*tier));
    // On the same spot they are still two nodes, which every pair is.
    differs.map_or(0, |tier| TIER_WEIGHT.pow((TIERS - 1 - tier) as u32))
}
