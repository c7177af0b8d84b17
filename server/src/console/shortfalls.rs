//! What under-replicated and misplaced ranges lack, and which tables they belong to.
//!
//! Each node describes the ranges that it leads, by the rules that `PlacementStatus` counts with. It reads memory only, so table names come
//! from the newest catalog that it has seen.

use std::collections::{BTreeMap, BTreeSet};

use meridian_replication::api::{Locality, NodeId, RangeAdmin as _, RangeDescriptor, RangeHost as _, ReplicaRole};
use meridian_replication::registry::{Health, NodeStatus};
use meridian_replication::span_config::{Constraint, SYSTEM_END, Share, SpanConfig};
use meridian_sql::catalog::colocation::table_spans;
use meridian_storage::Span;
use serde::{Deserialize, Serialize};

use crate::node::Node;
use crate::survival::table_name;

/// Shortfalls in a node's report, and sentences below one problem.
const SHORTFALLS_MAX: usize = 12;
/// Tables that one sentence names.
const NAMES_MAX: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Kind {
    Underreplicated,
    Misplaced,
}

/// One thing that ranges lack.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Shortfall {
    pub kind: Kind,
    /// Such as `1 of 3 voters on nodes with +region=eu`.
    pub lack: String,
    /// The first of their tables by name, and one more if there are more than a sentence names.
    pub subjects: BTreeSet<String>,
}

type Lack = (Kind, String);

/// The shortfalls of the ranges that `node` leads.
pub(super) fn of_node(node: &Node) -> Vec<Shortfall> {
    let mut nodes = node.registry.statuses();
    for status in nodes.iter_mut().filter(|status| status.id != node.id() && node.store.has_impaired_disk(status.id)) {
        status.health = status.health.max(Health::Suspect);
    }
    let cluster = Cluster { nodes: &nodes, replication_factor: node.replication_factor, leaseholder: node.id() };
    let configs = node.store.wishes();
    let mut lacking: Vec<(Span, Vec<Lack>)> = Vec::new();
    for range in node.store.leaseholder_ranges() {
        let lacks = cluster.lacks(&range, configs.at(&range.span.start));
        if !lacks.is_empty() {
            lacking.push((range.span.clone(), lacks));
        }
    }
    lacking.sort();

    let mut subjects: BTreeMap<&Lack, BTreeSet<String>> = BTreeMap::new();
    for (span, lacks) in &lacking {
        for lack in lacks {
            let names = subjects.entry(lack).or_default();
            if span.start[..] < *SYSTEM_END {
                names.insert("the system data".into());
            }
        }
    }
    let catalog = node.database.catalog.latest();
    for relation in catalog.relations.values() {
        let Some(table) = relation.table() else { continue };
        let mut lacks: BTreeSet<&Lack> = BTreeSet::new();
        for span in table_spans(table) {
            let first = lacking.partition_point(|(range, _)| range.end <= span.start);
            lacks.extend(lacking[first..].iter().take_while(|(range, _)| range.start < span.end).flat_map(|(_, lacks)| lacks));
        }
        for lack in lacks {
            subjects.entry(lack).or_default().extend(table_name(&catalog, relation));
        }
    }
    let shortfall = |((kind, lack), names): (&Lack, BTreeSet<String>)| Shortfall {
        kind: *kind,
        lack: lack.clone(),
        subjects: names.into_iter().take(NAMES_MAX + 1).collect(),
    };
    subjects.into_iter().take(SHORTFALLS_MAX).map(shortfall).collect()
}

/// One sentence for each thing that ranges lack, from the shortfalls of all nodes.
pub(super) fn sentences<'a>(shortfalls: impl Iterator<Item = &'a Shortfall>) -> Vec<String> {
    let mut subjects: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for shortfall in shortfalls {
        subjects.entry(shortfall.lack.as_str()).or_default().extend(shortfall.subjects.iter().map(String::as_str));
    }
    let sentence = |(lack, names): (&str, BTreeSet<&str>)| {
        let listed: Vec<&str> = names.iter().copied().take(NAMES_MAX).collect();
        match names.len() {
            0 => format!("Ranges that hold no table have {lack}."),
            1..=NAMES_MAX => format!("Ranges of {} have {lack}.", listed.join(", ")),
            _ => format!("Ranges of {} and others have {lack}.", listed.join(", ")),
        }
    };
    subjects.into_iter().take(SHORTFALLS_MAX).map(sentence).collect()
}

/// What a range is judged against.
struct Cluster<'a> {
    nodes: &'a [NodeStatus],
    replication_factor: usize,
    leaseholder: NodeId,
}

impl Cluster<'_> {
    fn holders(&self, range: &RangeDescriptor, role: ReplicaRole) -> Vec<&NodeStatus> {
        let replicas = range.replicas.iter().filter(|replica| replica.role == role);
        replicas.filter_map(|replica| self.nodes.iter().find(|node| node.id == replica.node)).collect()
    }

    fn lacks(&self, range: &RangeDescriptor, config: &SpanConfig) -> Vec<Lack> {
        let voters = self.holders(range, ReplicaRole::Voter);
        let non_voters = self.holders(range, ReplicaRole::NonVoter);
        // A single node keeps one replica, whatever a zone says.
        let is_single = self.replication_factor == 1;
        let voters_wanted = if is_single || config.voters == 0 { self.replication_factor } else { config.voters as usize };
        let non_voters_wanted = if is_single { 0 } else { (config.replicas as usize).saturating_sub(voters_wanted) };

        let mut misplaced: Vec<String> = Vec::new();
        misplaced.extend(config.voters_placed.iter().filter_map(|share| unmet(share, &voters, "voters")));
        let replicas = [&voters[..], &non_voters[..]].concat();
        misplaced.extend(config.placed.iter().filter_map(|share| unmet(share, &replicas, "replicas")));
        if non_voters.len() < non_voters_wanted {
            misplaced.push(format!("{} of {non_voters_wanted} non-voting replicas", non_voters.len()));
        }
        if let Some(preferred) = config.leases.iter().find(|place| voters.iter().any(|node| meets(place, &node.locality)))
            && voters.iter().any(|node| node.id == self.leaseholder && !meets(preferred, &node.locality))
        {
            misplaced.push(format!("their lease on a node without {}", written(preferred)));
        }

        let mut lacks: Vec<Lack> = misplaced.into_iter().map(|lack| (Kind::Misplaced, lack)).collect();
        let live = voters.iter().filter(|node| node.health == Health::Live).count();
        if live < voters_wanted {
            lacks.push((Kind::Underreplicated, format!("{live} of {voters_wanted} voters on healthy nodes")));
        }
        lacks
    }
}

/// How many of `holders` are where a share wants them, if that is too few.
fn unmet(share: &Share, holders: &[&NodeStatus], noun: &str) -> Option<String> {
    let wanted = if share.replicas == 0 { holders.len() } else { share.replicas as usize };
    let there = holders.iter().filter(|node| meets(&share.constraints, &node.locality)).count();
    (there < wanted).then(|| format!("{there} of {wanted} {noun} on nodes with {}", written(&share.constraints)))
}

fn meets(constraints: &[Constraint], locality: &Locality) -> bool {
    constraints.iter().all(|constraint| constraint.admits(locality))
}

fn written(constraints: &[Constraint]) -> String {
    constraints.iter().map(Constraint::to_string).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use meridian_replication::api::{RangeId, ReplicaDescriptor, ReplicaId};
    use meridian_replication::placement::{PlacementStatus, Policy};
    use meridian_replication::span_config::{Wishes, span_config_key};

    use super::*;

    /// What a range lacks that has a voter in each of three regions and its lease in `us`. The metrics must count it alike.
    fn lacks(config: SpanConfig, down: u32) -> Vec<String> {
        let node = |(id, region): (u32, &str)| NodeStatus {
            id: NodeId(id),
            locality: Locality(vec![("region".into(), region.into())]),
            health: if id == down { Health::Suspect } else { Health::Live },
            load: Default::default(),
            requests: 0,
            duty: Default::default(),
        };
        let nodes = [(1, "us"), (2, "eu"), (3, "ap")].map(node);
        let replicas = nodes.iter().map(|node| ReplicaDescriptor { node: node.id, id: ReplicaId(1), role: ReplicaRole::Voter }).collect();
        let range = RangeDescriptor {
            id: RangeId(1),
            span: Span::new("a", "b"),
            replicas,
            next_replica: ReplicaId(9),
            generation: 1,
            span_epoch: 0,
        };
        let config = SpanConfig { end: b"b".to_vec(), ..config };
        let lacks = Cluster { nodes: &nodes, replication_factor: 3, leaseholder: NodeId(1) }.lacks(&range, &config);

        let wishes = Wishes::of_rows(&[(span_config_key(b"a"), config.to_stored())]);
        let counted = PlacementStatus::of(&[Arc::new(range)], &nodes, &Policy::default(), &wishes, NodeId(1));
        let has = |kind: Kind| u64::from(lacks.iter().any(|lack| lack.0 == kind));
        assert_eq!((counted.under_replicated, counted.misplaced), (has(Kind::Underreplicated), has(Kind::Misplaced)));
        lacks.into_iter().map(|lack| lack.1).collect()
    }

    #[test]
    fn a_range_says_what_it_lacks() {
        let in_eu = |replicas: u32| vec![Share { replicas, constraints: vec![Constraint::region("eu")] }];
        let none = SpanConfig::default;
        assert!(lacks(SpanConfig { placed: in_eu(1), ..none() }, 0).is_empty());
        assert_eq!(lacks(none(), 2), ["2 of 3 voters on healthy nodes"]);
        assert_eq!(lacks(SpanConfig { voters: 5, replicas: 5, ..none() }, 0), ["3 of 5 voters on healthy nodes"]);
        assert_eq!(lacks(SpanConfig { voters: 3, replicas: 5, ..none() }, 0), ["0 of 2 non-voting replicas"]);
        assert_eq!(lacks(SpanConfig { voters_placed: in_eu(0), ..none() }, 0), ["1 of 3 voters on nodes with +region=eu"]);
        assert_eq!(lacks(SpanConfig { placed: in_eu(2), ..none() }, 0), ["1 of 2 replicas on nodes with +region=eu"]);
        let leases = vec![vec![Constraint::region("mars")], vec![Constraint::region("eu")]];
        assert_eq!(lacks(SpanConfig { leases, ..none() }, 0), ["their lease on a node without +region=eu"]);
    }

    #[test]
    fn the_reports_of_nodes_are_merged() {
        let shortfall = |lack: &str, subjects: &str| Shortfall {
            kind: Kind::Misplaced,
            lack: lack.into(),
            subjects: subjects.split_whitespace().map(str::to_owned).collect(),
        };
        let all = [shortfall("x", "b"), shortfall("x", "a b"), shortfall("y", ""), shortfall("z", "a b c d e f")];
        let expected = ["Ranges of a, b have x.", "Ranges that hold no table have y.", "Ranges of a, b, c, d, e and others have z."];
        assert_eq!(sentences(all.iter()), expected);
    }
}
