//! Copysets: a partition of the nodes. The replicas of a range stay within one copyset, so a node shares ranges with few others in a cluster of any size.
//!
//! Each copyset has its share of every region and every zone. An assignment is derived from the one before it, because a node that changes its copyset
//! must exchange its replicas.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use meridian_clock::thresholds::COPYSET_NODES;

use crate::api::{Locality, NodeId};

/// A copyset has room for so many voters in each region.
const NODES_PER_REGION: usize = 3;
/// Tiers of a locality that count.
const TIERS: usize = 4;

/// The copysets of a cluster. A small one has none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Copysets {
    sets: Vec<Vec<NodeId>>,
    by_node: BTreeMap<NodeId, usize>,
}

/// The first tiers of a locality.
type Place<'a> = &'a [(String, String)];

/// The nodes that each copyset has in each place.
struct Counts<'a> {
    by_place: BTreeMap<Place<'a>, Vec<u32>>,
    sets: usize,
}

/// The places of a node, from its narrowest to the whole cluster.
fn places(locality: &Locality) -> impl Iterator<Item = Place<'_>> {
    (0..=locality.0.len().min(TIERS)).rev().map(|tiers| &locality.0[..tiers])
}

impl<'a> Counts<'a> {
    fn add(&mut self, locality: &'a Locality, set: usize, change: i32) {
        for place in places(locality) {
            let count = &mut self.by_place.entry(place).or_insert_with(|| vec![0; self.sets])[set];
            *count = count.saturating_add_signed(change);
        }
    }

    /// Adds a node to the copyset with the fewest nodes in its places, and returns that. Of equal ones it is `present`.
    fn place(&mut self, locality: &'a Locality, present: Option<usize>) -> usize {
        let counts: Vec<&Vec<u32>> = places(locality).filter_map(|place| self.by_place.get(place)).collect();
        let key = |set: &usize| (counts.iter().map(|counts| counts[*set]).collect::<Vec<_>>(), Some(*set) != present);
        let set = (0..self.sets).min_by_key(key).unwrap_or(0);
        self.add(locality, set, 1);
        set
    }
}

impl Copysets {
    pub fn new(sets: Vec<Vec<NodeId>>) -> Self {
        let by_node = sets.iter().enumerate().flat_map(|(set, nodes)| nodes.iter().map(move |node| (*node, set))).collect();
        Copysets { sets, by_node }
    }

    pub fn sets(&self) -> &[Vec<NodeId>] {
        &self.sets
    }

    /// The position of a node's copyset. A node that has just joined has none.
    pub fn of(&self, node: NodeId) -> Option<usize> {
        self.by_node.get(&node).copied()
    }

    /// How many copysets these nodes form: none, or at least two.
    pub(crate) fn count_for(nodes: &[(NodeId, &Locality)]) -> usize {
        let regions: BTreeSet<Option<&str>> = nodes.iter().map(|(_, locality)| locality.tier("region")).collect();
        let count = nodes.len() / COPYSET_NODES.get().max(NODES_PER_REGION * regions.len());
        if count < 2 { 0 } else { count }
    }

    /// The copysets of `nodes`, with few changes to these. No two differ by more than one node in any place.
    pub(crate) fn reassigned(&self, nodes: &[(NodeId, &Locality)]) -> Copysets {
        let sets = Self::count_for(nodes);
        if sets == 0 {
            return Copysets::default();
        }
        let mut counts = Counts { by_place: BTreeMap::new(), sets };
        let mut assigned: Vec<_> =
            nodes.iter().map(|(node, locality)| (*node, *locality, self.of(*node).filter(|set| *set < sets))).collect();
        // The newest nodes move first: they hold least.
        assigned.sort_by_key(|(node, _, set)| (set.is_some(), Reverse(*node)));
        assigned.iter().for_each(|(_, locality, set)| set.iter().for_each(|set| counts.add(locality, *set, 1)));
        // Each move evens out a place, and makes no narrower one less even. So this ends.
        let mut has_moved = true;
        while std::mem::take(&mut has_moved) {
            for (_, locality, set) in &mut assigned {
                set.iter().for_each(|set| counts.add(locality, *set, -1));
                let best = counts.place(locality, *set);
                has_moved |= set.replace(best) != Some(best);
            }
        }
        assigned.sort_by_key(|(node, ..)| *node);
        let members = |wanted: usize| assigned.iter().filter(|(.., set)| *set == Some(wanted)).map(|(node, ..)| *node).collect();
        Copysets::new((0..sets).map(members).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn locality(node: u32, regions: u32) -> Locality {
        let tiers = [("region", node % regions), ("zone", node / regions % 3), ("host", node)];
        Locality(tiers.map(|(tier, value)| (tier.to_owned(), value.to_string())).into())
    }

    fn reassign(before: &Copysets, nodes: impl Iterator<Item = u32>, regions: u32) -> Copysets {
        let nodes: Vec<_> = nodes.map(|node| (NodeId(node), locality(node, regions))).collect();
        let after = before.reassigned(&nodes.iter().map(|(node, locality)| (*node, locality)).collect::<Vec<_>>());
        for place in nodes.iter().flat_map(|(_, locality)| places(locality).skip(1)).collect::<BTreeSet<_>>() {
            let count = |set: &Vec<NodeId>| set.iter().filter(|node| locality(node.0, regions).0.starts_with(place)).count();
            let counts: Vec<usize> = after.sets().iter().map(count).collect();
            assert!(counts.iter().all(|a| counts.iter().all(|b| a.abs_diff(*b) <= 1)), "{place:?}: {counts:?}");
        }
        after
    }

    fn moved(before: &Copysets, after: &Copysets) -> usize {
        before.by_node.iter().filter(|(node, set)| after.of(**node).is_some_and(|now| now != **set)).count()
    }

    #[test]
    fn a_growing_cluster_keeps_its_copysets_even_and_moves_few_nodes() {
        for regions in [1, 3, 5] {
            let (mut sets, size) = (Copysets::default(), 9.max(3 * regions as usize));
            for count in 1..=100 {
                let after = reassign(&sets, 1..=count, regions);
                assert_eq!(after.sets().is_empty(), (count as usize) < 2 * size);
                assert!(after.sets().iter().all(|set| (size..2 * size).contains(&set.len())));
                let most = if after.sets().len() > sets.sets().len() { 2 * size } else { 2 };
                assert!(moved(&sets, &after) <= most, "{} of {count} nodes in {regions} regions move", moved(&sets, &after));
                sets = after;
            }
            assert_eq!(reassign(&sets, 1..=100, regions), sets);
        }
    }

    #[test]
    fn a_replacement_takes_the_place_of_a_removed_node() {
        let before = reassign(&Copysets::default(), 1..=45, 3);
        let after = reassign(&before, (1..=45).filter(|node| *node != 7).chain([52]), 3);
        assert_eq!((moved(&before, &after), after.of(NodeId(52))), (0, before.of(NodeId(7))));
    }
}
