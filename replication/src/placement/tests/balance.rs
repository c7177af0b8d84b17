//! Balance by bytes, free space and tables, on a model of a whole cluster.

use std::collections::{BTreeMap, BTreeSet};

use meridian_storage::Span;
use meridian_storage::engine::DiskSpace;
use proptest::prelude::*;

use super::{apply, candidate, range_of};
use crate::allocator::balance::{Footprint, Stores};
use crate::allocator::demand::Demand;
use crate::allocator::readers::NO_READERS;
use crate::allocator::{Candidate, ClusterView, Policy, decide, one_per_locality, system_voters};
use crate::api::{Locality, NodeId, RangeDescriptor, RangeId};
use crate::copysets::Copysets;
use crate::registry::{Duty, Health};
use crate::span_config::{Constraint, SpanConfig};
use crate::store_usage::StoreUsage;

const MIB: u64 = 1 << 20;
const RESERVE: u64 = 1024 * MIB;

struct Range {
    descriptor: RangeDescriptor,
    lease: NodeId,
    bytes: u64,
    demand: Demand,
}

/// Every range begins on nodes 1 to 3.
struct Model {
    nodes: Vec<Candidate>,
    /// The size of each node's disk beyond its reserve.
    disks: Vec<u64>,
    ranges: Vec<Range>,
    wish: SpanConfig,
    copysets: Copysets,
}

impl Model {
    /// `ranges`: the table and the MiB of each.
    fn new(disks_mib: &[u64], mut ranges: Vec<(u8, u64)>) -> Self {
        let mut nodes: Vec<Candidate> = (1..=disks_mib.len() as u32).map(candidate).collect();
        nodes[..3].iter_mut().for_each(|node| node.load.replicas = ranges.len() as u64);
        nodes[0].load.leases = ranges.len() as u64;
        ranges.sort_by_key(|(table, _)| *table);
        let range = |(table, mib): (u8, u64)| {
            let descriptor = RangeDescriptor { span: Span::prefix(vec![0x10, 0, 0, 1, table]), ..range_of(&[1, 2, 3].map(NodeId)) };
            Range { descriptor, lease: NodeId(1), bytes: mib * MIB, demand: Demand::default() }
        };
        Model {
            wish: SpanConfig::default(),
            copysets: Copysets::default(),
            nodes,
            disks: disks_mib.iter().map(|mib| mib * MIB).collect(),
            ranges: ranges.into_iter().map(range).collect(),
        }
    }

    fn on(&self, node: NodeId) -> impl Iterator<Item = &Range> {
        self.ranges.iter().filter(move |range| range.descriptor.replica_on(node).is_some())
    }

    fn stores(&self) -> Stores {
        let usage = |(node, disk): (&Candidate, &u64)| {
            let free = (disk + RESERVE).saturating_sub(self.on(node.id).map(|range| range.bytes).sum());
            let replicas = self.on(node.id).map(|range| (&range.descriptor.span.start[..], range.bytes));
            let leases = self.on(node.id).filter(|range| range.lease == node.id).map(|range| &range.descriptor.span.start[..]);
            (node.id, StoreUsage::of(replicas, Some(DiskSpace::new(free, RESERVE))).with_leases(leases))
        };
        Stores::new(self.nodes.iter().zip(&self.disks).map(usage).collect(), &self.nodes)
    }

    /// Takes the next step for one range, if there is one.
    fn step(&mut self, at: usize) -> bool {
        let (stores, range, policy) = (self.stores(), &mut self.ranges[at], &Policy::default());
        let footprint = Footprint::new(&range.descriptor.span.start, range.bytes);
        let decide_with = |localities: &[NodeId]| {
            let cluster =
                ClusterView { nodes: &self.nodes, stores: &stores, copysets: &self.copysets, localities, policy, us: range.lease };
            decide(&range.descriptor, footprint, &self.wish, Some(&range.demand), &NO_READERS, cluster).action
        };
        let action = decide_with(&one_per_locality(&self.nodes));
        assert!(self.copysets.sets().is_empty() || action == decide_with(&[]), "a search of all nodes decides otherwise");
        apply(action, &mut range.descriptor, &mut range.lease, &mut self.nodes)
    }

    /// Takes steps until none is left.
    fn settle(&mut self) {
        for _ in 0..60 {
            let mut is_moving = false;
            for at in 0..self.ranges.len() {
                is_moving |= self.step(at);
                // The queue rations only the first swap of a move between copysets. The others follow at once.
                while copysets_of(self, &self.ranges[at]) > 1 && self.step(at) {}
            }
            if !is_moving {
                return;
            }
        }
        panic!("placement does not come to rest");
    }

    /// How many of these ranges each node leads.
    fn leases(&self, ranges: std::ops::Range<usize>) -> Vec<usize> {
        self.nodes.iter().map(|node| self.ranges[ranges.clone()].iter().filter(|range| range.lease == node.id).count()).collect()
    }

    /// Three nodes with even totals: the first leads all `ranges` of one index, the others as many ranges elsewhere.
    fn with_crowded_index(ranges: usize) -> Self {
        let mut model = Model::new(&[1 << 20; 3], vec![(1, 0); ranges]);
        for node in &mut model.nodes {
            node.load.leases = ranges as u64;
        }
        model
    }

    fn sums(&self, of: impl Fn(&Range) -> u64) -> Vec<u64> {
        self.nodes.iter().map(|node| self.on(node.id).map(&of).sum()).collect()
    }
}

fn is_even(values: &[u64], percent: u64) -> bool {
    values.iter().all(|value| value * values.len() as u64 * 100 <= values.iter().sum::<u64>() * percent)
}

/// Nodes in these zones, with copysets, and ten ranges for each.
fn with_copysets(zones: &[u32]) -> Model {
    let mut model = Model::new(&vec![1 << 20; zones.len()], (0..10 * zones.len()).map(|range| ((range % 200) as u8, 0)).collect());
    for (node, zone) in model.nodes.iter_mut().zip(zones) {
        node.locality = Locality(vec![("zone".into(), zone.to_string())]);
    }
    for (id, range) in model.ranges.iter_mut().enumerate() {
        range.descriptor.id = RangeId(id as u64);
    }
    // No store reports its usage, so only replicas are counted.
    model.disks.clear();
    model.copysets = Copysets::default().reassigned(&model.nodes.iter().map(|node| (node.id, &node.locality)).collect::<Vec<_>>());
    model
}

fn copysets_of(model: &Model, range: &Range) -> usize {
    range.descriptor.replicas.iter().map(|replica| model.copysets.of(replica.node)).collect::<BTreeSet<_>>().len()
}

#[test]
fn ranges_spread_over_copysets_and_stay_within_one() {
    for non_voters in [0, 1] {
        let mut model = with_copysets(&[1, 2, 3].repeat(9));
        model.wish = SpanConfig { voters: 3, replicas: 3 + non_voters, ..SpanConfig::default() };
        model.settle();
        assert!(model.ranges.iter().all(|range| copysets_of(&model, range) == 1));
        assert!(is_even(&model.sums(|_| 1), 125), "{:?}", model.sums(|_| 1));
    }
}

#[test]
fn a_range_keeps_a_voter_where_its_lease_is_wanted() {
    let mut model = with_copysets(&[1, 2, 3, 4].repeat(6));
    model.wish = SpanConfig { leases: vec![vec![Constraint { tier: "zone".into(), ..Constraint::region("1") }]], ..SpanConfig::default() };
    model.settle();
    assert!(model.ranges.iter().all(|range| range.lease.0 % 4 == 1));
}

#[test]
fn diversity_goes_before_copysets() {
    let mut model = with_copysets(&[vec![3], [1, 2].repeat(13)].concat());
    model.settle();
    let replicas = model.sums(|_| 1);
    assert_eq!(replicas[0], model.ranges.len() as u64);
    assert!(is_even(&replicas[1..], 135) && model.ranges.iter().all(|range| copysets_of(&model, range) <= 2), "{replicas:?}");
}

#[test]
fn each_table_is_spread() {
    let mut model = Model::new(&[1 << 20; 6], [vec![(1, 0); 60], vec![(2, 0); 60]].concat());
    model.settle();
    let of_first = model.sums(|range| (range.descriptor.span.start[4] == 1).into());
    assert!(is_even(&of_first, 115) && is_even(&model.sums(|_| 1), 110), "{of_first:?}");
}

#[test]
fn no_node_of_six_leads_more_than_a_third_of_a_sharded_index() {
    let mut model = Model::new(&[1 << 20; 6], vec![(1, 0); 32]);
    for (at, range) in model.ranges.iter_mut().enumerate() {
        range.descriptor.span = Span::prefix(vec![0x10, 0, 0, 1, 1, 0, 0, 0, at as u8 / 16, 0, at as u8 % 16]);
    }
    model.settle();
    for leases in [model.leases(0..16), model.leases(16..32)] {
        assert!(leases.iter().all(|led| *led <= 5), "{leases:?}");
    }
}

#[test]
fn leases_of_a_large_index_spread_although_the_totals_are_even() {
    let mut model = Model::with_crowded_index(16);
    model.settle();
    assert_eq!(model.leases(0..16)[0], 7, "the share, and the totals do not bring any back");

    let mut small = Model::with_crowded_index(7);
    small.settle();
    assert_eq!(small.leases(0..7), [7, 0, 0]);
}

#[test]
fn load_and_lease_preferences_come_before_the_spread_of_an_index() {
    let mut used = Model::with_crowded_index(16);
    used.ranges.iter_mut().for_each(|range| range.demand = Demand(BTreeMap::from([(NodeId(1), 5_000)])));
    used.settle();
    assert_eq!(used.leases(0..16), [16, 0, 0]);

    let mut preferred = Model::with_crowded_index(16);
    for (node, region) in preferred.nodes.iter_mut().zip(["a", "a", "b"]) {
        node.locality.0.push(("region".into(), region.into()));
    }
    preferred.wish.leases = vec![vec![crate::span_config::Constraint::region("a")]];
    preferred.settle();
    let leases = preferred.leases(0..16);
    assert!(leases[1] >= 7 && leases[2] == 0, "{leases:?}");
}

#[test]
fn bytes_are_spread_also_over_tables_of_one_range() {
    let mut model = Model::new(&[1 << 20; 6], (0..120).map(|table| (table, if table >= 90 { 400 } else { 0 })).collect());
    model.settle();
    let bytes = model.sums(|range| range.bytes);
    assert!(is_even(&bytes, 115), "{bytes:?}");
}

#[test]
fn a_full_node_gets_nothing_and_a_small_disk_gets_less() {
    let mut model = Model::new(&[100_000, 100_000, 100_000, 0, 5_000], vec![(1, 200); 60]);
    model.settle();
    let mib = model.sums(|range| range.bytes / MIB);
    assert!(mib[3] == 0 && (1_000..=4_000).contains(&mib[4]), "{mib:?}");
}

#[test]
fn replicas_and_leases_leave_a_node_that_fills_up_even_if_its_clients_use_them() {
    let mut model = Model::new(&[4_100, 100_000, 100_000, 100_000], vec![(1, 200); 20]);
    model.ranges.iter_mut().for_each(|range| range.demand = Demand(BTreeMap::from([(NodeId(1), 5_000)])));
    model.settle();
    let held = model.sums(|range| range.bytes)[0];
    assert!(held + RESERVE / 2 < model.disks[0] && held > model.disks[0] / 2, "{} MiB", held / MIB);

    let mut three = Model::new(&[4_100, 100_000, 100_000], vec![(1, 200); 20]);
    three.settle();
    assert_eq!(three.nodes[0].load.leases, 0, "the replicas have nowhere to go");
}

#[test]
fn a_lease_preference_does_not_keep_a_replica_on_a_nearly_full_node() {
    let mut model = Model::new(&[4_400, 4_400, 4_400, 100_000], vec![(1, 200); 20]);
    for (node, region) in model.nodes.iter_mut().zip(["a", "b", "c", "a"]) {
        node.locality.0.push(("region".into(), region.into()));
    }
    model.wish.leases = vec![vec![crate::span_config::Constraint::region("a")]];
    model.settle();
    assert!(model.sums(|range| range.bytes)[0] + RESERVE / 2 < model.disks[0]);
}

#[test]
fn system_ranges_follow_the_safest_table_as_far_as_nodes_allow() {
    let voters = |nodes: u32, most: usize| system_voters(&(1..=nodes).map(candidate).collect::<Vec<_>>(), &Policy::default(), most);
    assert_eq!([(3, 0), (4, 5), (5, 0), (9, 3), (6, 7), (9, 7)].map(|(nodes, most)| voters(nodes, most)), [3, 3, 5, 5, 5, 7]);
    let mut five: Vec<Candidate> = (1..=5).map(candidate).collect();
    (five[0].health, five[1].duty) = (Health::Suspect, Duty::Drained);
    assert_eq!(system_voters(&five, &Policy::default(), 0), 5, "both may be back");
    five[1].duty = Duty::Leaving;
    assert_eq!(system_voters(&five, &Policy::default(), 0), 3);
}

#[test]
fn five_system_voters_never_cost_the_survival_of_a_region() {
    let voters = |regions: &str, most: usize| {
        let node = |(id, region): (u32, char)| Candidate {
            locality: crate::api::Locality(vec![("region".into(), region.into())]),
            ..candidate(id)
        };
        system_voters(&(1..).zip(regions.chars()).map(node).collect::<Vec<_>>(), &Policy::default(), most)
    };
    assert_eq!(["aabbc", "aaaaa", "aaabb", "aaabc", "aaaaabc"].map(|regions| voters(regions, 3)), [5, 5, 5, 3, 3]);
    assert_eq!(voters("aaabc", 5), 5, "a table asks for it");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// Bytes, free space, tables and the load of clients never move a range back and forth.
    #[test]
    fn placement_comes_to_rest(
        disks in proptest::collection::vec(prop_oneof![Just(0), 2_000..8_000_u64, Just(100_000)], 4..7),
        ranges in proptest::collection::vec((0..4_u8, prop_oneof![Just(0), 0..500_u64], 0..12_u32), 1..40),
    ) {
        let mut model = Model::new(&disks, ranges.iter().map(|(table, mib, _)| (*table, *mib)).collect());
        for (range, (_, _, gateway)) in model.ranges.iter_mut().zip(&ranges).filter(|(_, (.., gateway))| (1..=4).contains(gateway)) {
            range.demand.0.insert(NodeId(*gateway), 2_000);
        }
        model.settle();
    }
}
