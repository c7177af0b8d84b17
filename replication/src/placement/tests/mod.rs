//! Golden scenarios of the allocator, its termination, a cluster of queues over a model of ranges, and one over real stores.

mod balance;
mod cluster;
mod stores;

use std::error::Error;
use std::fmt::Write as _;

use meridian_storage::Span;
use proptest::prelude::*;

use crate::allocator::balance::{Footprint, Stores};
use crate::allocator::demand::Demand;
use crate::allocator::fit::{Misfit, Wanted};
use crate::allocator::readers::Readers;
use crate::allocator::{Action, Candidate, ClusterView, Policy, attainable, decide, next_action};
use crate::api::{Locality, NodeId, RangeDescriptor, RangeId, ReplicaDescriptor, ReplicaId, ReplicaRole};
use crate::copysets::Copysets;
use crate::registry::{Duty, Health, NodeLoad};
use crate::span_config::{Constraint, Demanded, Share, SpanConfig};

fn range_of(voters: &[NodeId]) -> RangeDescriptor {
    let replica = |node: &NodeId| ReplicaDescriptor { node: *node, id: ReplicaId(u64::from(node.0)), role: ReplicaRole::Voter };
    let replicas = voters.iter().map(replica).collect();
    RangeDescriptor { id: RangeId(1), span: Span::all(), replicas, next_replica: ReplicaId(100), generation: 1, span_epoch: 0 }
}

/// A node without load.
fn candidate(id: u32) -> Candidate {
    Candidate {
        id: NodeId(id),
        locality: Locality::default(),
        health: Health::Live,
        load: NodeLoad::default(),
        requests: 0,
        duty: Duty::Serving,
    }
}

/// Carries `action` out on the model. `false` for nothing.
fn apply(action: Action, range: &mut RangeDescriptor, lease: &mut NodeId, nodes: &mut [Candidate]) -> bool {
    let mut load = |node: NodeId, replicas: i64, leases: i64| {
        if let Some(candidate) = nodes.iter_mut().find(|candidate| candidate.id == node) {
            candidate.load.replicas = candidate.load.replicas.saturating_add_signed(replicas);
            candidate.load.leases = candidate.load.leases.saturating_add_signed(leases);
        }
    };
    let (add, remove) = match action {
        Action::Nothing => return false,
        Action::Finish => {
            range.replicas.retain(|replica| replica.role.stands());
            return true;
        }
        Action::AddNonVoter(node) => {
            assert!(range.replica_on(node).is_none());
            load(node, 1, 0);
            range.replicas.push(ReplicaDescriptor { node, id: range.next_replica, role: ReplicaRole::NonVoter });
            range.next_replica.0 += 1;
            return true;
        }
        Action::Add(node) => (Some(node), None),
        Action::Remove(node) => (None, Some(node)),
        Action::Replace { add, remove, .. } => (Some(add), Some(remove)),
        Action::TransferLease { to, .. } => {
            load(*lease, 0, -1);
            load(to, 0, 1);
            *lease = to;
            return true;
        }
    };
    if let Some(node) = remove {
        assert_ne!(node, *lease, "the leaseholder cannot be removed");
        assert!(range.replica_on(node).is_some());
        range.replicas.retain(|replica| replica.node != node);
        load(node, -1, 0);
    }
    if let Some(node) = add {
        // A replica that did not vote yet does from now on.
        assert!(range.replica_on(node).is_none_or(|replica| replica.role == ReplicaRole::NonVoter));
        load(node, i64::from(range.replica_on(node).is_none()), 0);
        range.replicas.retain(|replica| replica.node != node);
        range.replicas.push(ReplicaDescriptor { node, id: range.next_replica, role: ReplicaRole::Voter });
        range.next_replica.0 += 1;
    }
    true
}

/// Commands: `node N key=value…` (region, zone, replicas, leases, requests, health, duty), `range N… lease=N` (`silent=N,…`: those that do not vote), `learner N`, `factor N`,
/// `run`, `asked NODE=REQUESTS…` (lately, from there; `asked unknown`: not watched for long enough), and `wish key=value…` (voters, replicas, placed, voters_placed, leases; a
/// share is `N:+tier=value,…`, several stand between `;`).
/// `read NODE=READS,…` lists each gateway's reports of follower reads, and `size MIB` sets the range's size.
#[derive(Default)]
struct Script {
    wish: SpanConfig,
    nodes: Vec<Candidate>,
    unknown: bool,
    demand: Demand,
    readers: Readers,
    footprint: Footprint,
    range: Option<RangeDescriptor>,
    lease: NodeIdOrZero,
    policy: Policy,
}

#[derive(Default)]
struct NodeIdOrZero(u32);

fn constraints(text: &str) -> Result<Vec<Constraint>, Box<dyn Error>> {
    let one = |part: &str| -> Result<Constraint, Box<dyn Error>> {
        let (sign, rest) = part.split_at_checked(1).ok_or("constraint")?;
        let (tier, value) = rest.split_once('=').ok_or("tier=value")?;
        let demanded = if sign == "+" { Demanded::Required } else { Demanded::Prohibited };
        Ok(Constraint { demanded, tier: tier.into(), value: value.into() })
    };
    text.split(',').map(one).collect()
}

fn shares(text: Option<&str>) -> Result<Vec<Share>, Box<dyn Error>> {
    let one = |part: &str| -> Result<Share, Box<dyn Error>> {
        let (replicas, rest) = part.split_once(':').ok_or("N:constraints")?;
        Ok(Share { replicas: replicas.parse()?, constraints: constraints(rest)? })
    };
    text.into_iter().flat_map(|text| text.split(';')).map(one).collect()
}

impl goldenscript::Runner for Script {
    type Command = goldenscript::Command;

    fn run(&mut self, command: &goldenscript::Command, _: &goldenscript::Context) -> Result<String, Box<dyn Error>> {
        let mut args = command.consume_args();
        let mut output = String::new();
        match command.name.as_str() {
            "node" => {
                let id = NodeId(args.next_pos().ok_or("node id")?.parse()?);
                let old = self.nodes.iter().position(|candidate| candidate.id == id).map(|at| self.nodes.remove(at));
                let mut node = old.unwrap_or(candidate(id.0));
                for tier in ["region", "zone"] {
                    if let Some(value) = args.take_key(tier) {
                        node.locality.0.push((tier.into(), value.into()));
                    }
                }
                node.load.replicas = args.take_key("replicas").map_or(Ok(node.load.replicas), str::parse)?;
                node.load.leases = args.take_key("leases").map_or(Ok(node.load.leases), str::parse)?;
                node.requests = args.take_key("requests").map_or(Ok(node.requests), str::parse)?;
                node.duty = match args.take_key("duty") {
                    None => node.duty,
                    Some("serving") => Duty::Serving,
                    Some("draining") => Duty::Draining,
                    Some("leaving") => Duty::Leaving,
                    Some(other) => return Err(format!("duty {other}").into()),
                };
                node.health = match args.take_key("health") {
                    None => node.health,
                    Some("live") => Health::Live,
                    Some("suspect") => Health::Suspect,
                    Some("dead") => Health::Dead,
                    Some(other) => return Err(format!("health {other}").into()),
                };
                self.nodes.push(node);
                self.nodes.sort_by_key(|candidate| candidate.id);
            }
            "range" => {
                self.lease.0 = args.take_key("lease").ok_or("lease")?.parse()?;
                let silent = args.take_key("silent").map(str::to_owned);
                let voters = std::iter::from_fn(|| args.next_pos()).map(|arg| arg.parse().map(NodeId)).collect::<Result<Vec<_>, _>>()?;
                let mut range = range_of(&voters);
                for node in silent.iter().flat_map(|nodes| nodes.split(',')) {
                    let (node, id) = (NodeId(node.parse()?), ReplicaId(50 + range.replicas.len() as u64));
                    range.replicas.push(ReplicaDescriptor { node, id, role: ReplicaRole::NonVoter });
                }
                self.range = Some(range);
            }
            "wish" => {
                let number = |text: Option<&str>| -> Result<u32, std::num::ParseIntError> { text.map_or(Ok(0), str::parse) };
                self.wish = SpanConfig {
                    voters: number(args.take_key("voters"))?,
                    replicas: number(args.take_key("replicas"))?,
                    placed: shares(args.take_key("placed"))?,
                    voters_placed: shares(args.take_key("voters_placed"))?,
                    leases: args
                        .take_key("leases")
                        .into_iter()
                        .flat_map(|text| text.split(';'))
                        .map(constraints)
                        .collect::<Result<_, _>>()?,
                    ..SpanConfig::default()
                };
            }
            "learner" => {
                let node = NodeId(args.next_pos().ok_or("node id")?.parse()?);
                let range = self.range.as_mut().ok_or("no range")?;
                range.replicas.push(ReplicaDescriptor { node, id: ReplicaId(99), role: ReplicaRole::Learner });
            }
            "factor" => self.policy.replication_factor = args.next_pos().ok_or("number")?.parse()?,
            "asked" => {
                self.unknown = args.next_pos() == Some("unknown");
                self.demand.0.clear();
                while let Some((gateway, requests)) = args.next_key() {
                    self.demand.0.insert(NodeId(gateway.parse()?), requests.parse()?);
                }
            }
            "read" => {
                self.readers = Readers::default();
                while let Some((gateway, reads)) = args.next_key() {
                    for report in reads.split(',') {
                        self.readers.add(NodeId(gateway.parse()?), report.parse()?);
                    }
                }
            }
            "size" => self.footprint.bytes = args.next_pos().ok_or("MiB")?.parse::<u64>()? << 20,
            "run" => {
                let demand = (!self.unknown).then_some(&self.demand);
                let range = self.range.as_mut().ok_or("no range")?;
                let mut lease = NodeId(self.lease.0);
                for _ in 0..20 {
                    let (stores, copysets) = (&Stores::default(), &Copysets::default());
                    let cluster = ClusterView { nodes: &self.nodes, stores, copysets, localities: &[], policy: &self.policy, us: lease };
                    let action = decide(range, self.footprint, &self.wish, demand, &self.readers, cluster).action;
                    if !apply(action, range, &mut lease, &mut self.nodes) {
                        break;
                    }
                    writeln!(output, "{action:?}")?;
                }
                self.lease.0 = lease.0;
                let of = |votes: bool| range.replicas.iter().filter(|r| r.role.votes() == votes).map(|r| r.node).collect::<Vec<_>>();
                let silent = if of(false).is_empty() { String::new() } else { format!("silent {:?}, ", of(false)) };
                writeln!(output, "voters {:?}, {silent}lease {lease}", of(true))?;
            }
            other => return Err(format!("unknown command {other}").into()),
        }
        args.reject_next()?;
        Ok(output)
    }
}

#[test]
fn scenarios() {
    let dir = "src/placement/tests/scenarios";
    let mut paths: Vec<_> = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    assert!(!paths.is_empty());
    for path in paths {
        goldenscript::run(&mut Script::default(), &path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    }
}

fn candidates() -> impl Strategy<Value = Vec<Candidate>> {
    let health = prop_oneof![6 => Just(Health::Live), 1 => Just(Health::Suspect), 2 => Just(Health::Dead)];
    proptest::collection::vec((health, 0..3_u8, 0..3_u8, 0..30_u64, 0..30_u64), 1..9).prop_map(|nodes| {
        let node = |(index, (health, region, zone, replicas, leases)): (usize, (Health, u8, u8, u64, u64))| Candidate {
            locality: Locality(vec![("region".into(), region.to_string()), ("zone".into(), zone.to_string())]),
            health,
            load: NodeLoad { replicas, leases },
            ..candidate(index as u32 + 1)
        };
        nodes.into_iter().enumerate().map(node).collect()
    })
}

proptest! {
    /// Whatever the start, and from wherever the range is asked, the steps come to an end, keep a quorum alive throughout, and leave as many voters as
    /// there can be.
    #[test]
    fn steps_converge(
        nodes in candidates(), start in proptest::collection::vec(any::<prop::sample::Index>(), 1..6), holder in any::<prop::sample::Index>(),
        demand in proptest::collection::btree_map((0..10_u32).prop_map(NodeId), prop_oneof![0..100_u64, 0..10_000_u64], 0..8),
    ) {
        let demand = Demand(demand);
        let mut nodes = nodes;
        let mut voters: Vec<NodeId> = start.iter().map(|index| nodes[index.index(nodes.len())].id).collect();
        voters.sort();
        voters.dedup();
        let mut lease = voters[holder.index(voters.len())];
        nodes[lease.0 as usize - 1].health = Health::Live;
        let health: Vec<Health> = nodes.iter().map(|candidate| candidate.health).collect();
        let live = |node: &NodeId| health[node.0 as usize - 1] == Health::Live;
        let quorum = |range: &RangeDescriptor| range.replicas.iter().filter(|r| live(&r.node)).count() * 2 > range.replicas.len();
        let mut range = range_of(&voters);
        let policy = Policy::default();
        prop_assume!(quorum(&range));
        let mut steps = 0;
        loop {
            let action = next_action(&range, &nodes, &policy, &SpanConfig::default(), lease, Some(&demand));
            if let Action::Add(node) | Action::Replace { add: node, .. } | Action::TransferLease { to: node, .. } = action {
                prop_assert!(live(&node), "{:?}", action);
            }
            if !apply(action, &mut range, &mut lease, &mut nodes) {
                break;
            }
            prop_assert!(quorum(&range), "{:?} loses the quorum", action);
            steps += 1;
            prop_assert!(steps < 60, "no end: {:?}", action);
        }
        let alive = health.iter().filter(|health| **health == Health::Live).count();
        prop_assert!(range.replicas.len() >= attainable(policy.replication_factor, alive));
        prop_assert!(range.replicas.len() <= policy.replication_factor);
        let dead_left = range.replicas.iter().filter(|r| health[r.node.0 as usize - 1] == Health::Dead).count();
        let free = health.iter().enumerate().filter(|(n, h)| **h == Health::Live && range.replica_on(NodeId(*n as u32 + 1)).is_none()).count();
        prop_assert!(dead_left == 0 || free == 0, "dead voters stay although nodes are free");
    }

    /// The same whatever a table wants: the steps come to an end with a quorum alive throughout, nothing stays where none may be while there is another place, and no replica is
    /// missing for the sake of a wish that cannot be met.
    #[test]
    fn wishes_are_met_as_far_as_nodes_allow(
        nodes in candidates(), wish in wishes(), start in proptest::collection::vec(any::<prop::sample::Index>(), 1..4), holder in any::<prop::sample::Index>(),
        duties in proptest::collection::vec(prop_oneof![8 => Just(Duty::Serving), 1 => Just(Duty::Draining), 1 => Just(Duty::Leaving)], 9),
    ) {
        let mut nodes = nodes;
        nodes.iter_mut().zip(duties).for_each(|(node, duty)| node.duty = duty);
        let mut voters: Vec<NodeId> = start.iter().map(|index| nodes[index.index(nodes.len())].id).collect();
        voters.sort();
        voters.dedup();
        let mut lease = voters[holder.index(voters.len())];
        nodes[lease.0 as usize - 1].health = Health::Live;
        let of = |id: NodeId, nodes: &[Candidate]| nodes[id.0 as usize - 1].clone();
        let fixed = nodes.clone();
        let voting = |range: &RangeDescriptor| range.replicas.iter().filter(|r| r.role.votes()).map(|r| of(r.node, &fixed)).collect::<Vec<_>>();
        let quorum = |range: &RangeDescriptor| {
            let voting = voting(range);
            voting.iter().filter(|node| node.health == Health::Live).count() * 2 > voting.len()
        };
        let mut range = range_of(&voters);
        let policy = Policy::default();
        prop_assume!(quorum(&range));
        let mut steps = Vec::new();
        loop {
            let action = next_action(&range, &nodes, &policy, &wish, lease, Some(&Demand::default()));
            if !apply(action, &mut range, &mut lease, &mut nodes) {
                break;
            }
            steps.push(action);
            prop_assert!(quorum(&range), "{:?} loses the quorum", steps);
            prop_assert!(steps.len() < 80, "no end: {:?}", steps);
        }
        let wanted = Wanted::new(&policy, &wish);
        let open = |node: &&Candidate| node.health == Health::Live && node.duty == Duty::Serving && wanted.allows(&node.locality);
        let held = voting(&range);
        let possible = fixed.iter().filter(open).count();
        prop_assert!(held.len() >= attainable(wanted.voters(), possible), "{:?}", steps);
        prop_assert!(held.len() <= wanted.voters(), "{:?}", steps);
        let silent = held.iter().any(|node| node.health != Health::Live);
        prop_assert!(possible == 0 || silent || held.iter().all(|node| wanted.allows(&node.locality)), "{:?}", steps);
    }
}

/// What a table may want: places of one kind or another, more replicas, a place for the lease.
fn wishes() -> impl Strategy<Value = SpanConfig> {
    let constraint = (any::<bool>(), 0..3_u8).prop_map(|(required, region)| Constraint {
        demanded: if required { Demanded::Required } else { Demanded::Prohibited },
        tier: "region".into(),
        value: region.to_string(),
    });
    let share =
        |most: u32| (0..=most, constraint.clone()).prop_map(|(replicas, constraint)| Share { replicas, constraints: vec![constraint] });
    let (placed, voters_placed) = (proptest::collection::vec(share(2), 0..3), proptest::collection::vec(share(3), 0..2));
    let leases = proptest::collection::vec(constraint.clone().prop_map(|one| vec![one]), 0..2);
    (0..6_u32, 0..8_u32, placed, voters_placed, leases).prop_map(|(voters, replicas, placed, voters_placed, leases)| SpanConfig {
        voters,
        replicas,
        placed,
        voters_placed,
        leases,
        ..SpanConfig::default()
    })
}

#[test]
fn what_nothing_stands_against_is_anywhere() {
    let (policy, wish) = (Policy::default(), SpanConfig::default());
    let (wanted, place) = (Wanted::new(&policy, &wish), Locality::default());
    assert!(wanted.anywhere() && wanted.allows(&place));
    assert_eq!((wanted.voters(), wanted.others(), wanted.misfit(&[&place], &[])), (3, 0, Misfit::default()));
}
