//! Works out from ranges and nodes which losses leave every table a majority.

use std::collections::BTreeMap;

use meridian_replication::api::{NodeId, RangeDescriptor, ReplicaRole};
use meridian_replication::registry::{Health, NodeStatus};
use meridian_storage::Span;
use serde::{Deserialize, Serialize};

/// The tiers of a locality whose loss is reported, the widest last.
const TIERS: [&str; 2] = ["zone", "region"];

/// A table, or the system data.
pub(super) struct Subject {
    pub name: String,
    pub is_table: bool,
    pub spans: Vec<Span>,
}

/// One sentence of a report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Finding {
    /// `nodes`, `zone`, `region`, `weakest` or `unused ranges`.
    pub topic: String,
    /// Whether the cluster survives one more such loss; `None` for the last two topics.
    pub is_survived: Option<bool>,
    pub text: String,
}

/// What one range survives.
struct Tolerance {
    /// Further nodes that it can lose; negative if it has no majority now.
    spare_nodes: i64,
    /// For each of [`TIERS`]: those that it cannot lose.
    places: [Vec<String>; 2],
    live_voters: usize,
    voters: usize,
}

impl Tolerance {
    fn of(voters: &[NodeId], live: &BTreeMap<NodeId, &NodeStatus>) -> Self {
        let up: Vec<&NodeStatus> = voters.iter().filter_map(|node| live.get(node).copied()).collect();
        let spare_nodes = up.len() as i64 - (voters.len() / 2 + 1) as i64;
        let places = TIERS.map(|tier| {
            let names: Vec<String> = up.iter().filter_map(|node| place(node, tier)).collect();
            let is_needed = |name: &&String| names.iter().filter(|other| other == name).count() as i64 > spare_nodes;
            names.iter().filter(is_needed).cloned().collect()
        });
        Tolerance { spare_nodes, places, live_voters: up.len(), voters: voters.len() }
    }

    fn strength(&self) -> (i64, bool, bool) {
        (self.spare_nodes, self.places[0].is_empty(), self.places[1].is_empty())
    }
}

/// The name of a node's zone or region. Zones of different regions may have the same name.
fn place(node: &NodeStatus, tier: &str) -> Option<String> {
    let name = node.locality.tier(tier)?;
    Some(node.locality.tier("region").filter(|_| tier != "region").map_or_else(|| name.to_owned(), |region| format!("{region}/{name}")))
}

/// The voters of a range. During a change of members it needs a majority of each of the two sets.
fn voter_sets(range: &RangeDescriptor) -> [Vec<NodeId>; 2] {
    let set =
        |half: ReplicaRole| range.replicas.iter().filter(|r| r.role == ReplicaRole::Voter || r.role == half).map(|r| r.node).collect();
    [ReplicaRole::Incoming, ReplicaRole::Outgoing].map(set)
}

/// Each subject with the tolerances of the different voter sets of its ranges.
fn tolerances<'s>(subjects: &'s [Subject], mut ranges: Vec<RangeDescriptor>, nodes: &[NodeStatus]) -> Vec<(&'s Subject, Vec<Tolerance>)> {
    let live = nodes.iter().filter(|node| node.health == Health::Live).map(|node| (node.id, node)).collect();
    ranges.sort_by(|a, b| a.span.end.cmp(&b.span.end));
    let overlapping = |span: &Span| {
        let first = ranges.partition_point(|range| range.span.end <= span.start);
        first..first + ranges[first..].partition_point(|range| range.span.start < span.end)
    };
    let of_subject = |subject: &'s Subject| {
        let sets = subject.spans.iter().flat_map(overlapping).flat_map(|at| voter_sets(&ranges[at]));
        (subject, sets.collect::<std::collections::BTreeSet<_>>().iter().map(|voters| Tolerance::of(voters, &live)).collect())
    };
    subjects.iter().map(of_subject).collect()
}

/// The report. Of equally weak subjects it names the first.
pub(super) fn findings(subjects: &[Subject], ranges: Vec<RangeDescriptor>, nodes: &[NodeStatus]) -> Vec<Finding> {
    let everything = [Subject { name: String::new(), is_table: false, spans: vec![Span::all()] }];
    let weakest_range = tolerances(&everything, ranges.clone(), nodes).into_iter().flat_map(|(_, all)| all).min_by_key(Tolerance::strength);
    let all = tolerances(subjects, ranges, nodes);
    let each = || all.iter().flat_map(|(subject, tolerances)| tolerances.iter().map(move |tolerance| (*subject, tolerance)));
    let affected =
        |is_hit: &dyn Fn(&Tolerance) -> bool| names(all.iter().filter(|(_, all)| all.iter().any(is_hit)).map(|(subject, _)| *subject));
    let finding = |topic: &str, is_survived: Option<bool>, text: String| Finding { topic: topic.into(), is_survived, text };
    let Some(spare) = each().map(|(_, tolerance)| tolerance.spare_nodes).min() else { return Vec::new() };
    let limit = affected(&|tolerance| tolerance.spare_nodes <= spare.max(-1));
    let text = match spare {
        ..0 => format!("A majority is lost already for {limit}."),
        0 => format!("The cluster has no node to spare: losing one can stop {limit}."),
        1 => format!("The cluster survives the loss of any one node. Losing two can stop {limit}."),
        _ => format!("The cluster survives the loss of any {spare} nodes. Losing {} can stop {limit}.", spare + 1),
    };
    let mut findings = vec![finding("nodes", Some(spare > 0), text)];
    for (at, tier) in
        TIERS.into_iter().enumerate().filter(|(_, tier)| spare >= 0 && nodes.iter().any(|node| node.locality.tier(tier).is_some()))
    {
        let needed = each().find_map(|(_, tolerance)| tolerance.places[at].first());
        let text = match needed {
            None => format!("The cluster survives the loss of any one {tier}."),
            Some(name) => format!("Losing {tier} {name} would stop {}.", affected(&|tolerance| tolerance.places[at].contains(name))),
        };
        findings.push(finding(tier, Some(needed.is_none()), text));
    }
    if let Some((table, weakest)) = each().filter(|(subject, _)| subject.is_table).min_by_key(|(_, tolerance)| tolerance.strength()) {
        let text = format!("The weakest is {}: one of its ranges has {} of {} voters up.", table.name, weakest.live_voters, weakest.voters);
        findings.push(finding("weakest", None, text));
    }
    let weakest_in_use = each().map(|(_, tolerance)| tolerance.strength()).min();
    findings.extend(weakest_range.filter(|range| Some(range.strength()) < weakest_in_use).map(|range| unused_ranges(&range)));
    findings
}

/// The warning that a range without a table is weaker than all tables.
fn unused_ranges(weakest: &Tolerance) -> Finding {
    let text = format!(
        "New tables, TRUNCATE and backups survive less: they need ranges that hold no table, and one has {} of {} voters up. Configure RANGE default to change that.",
        weakest.live_voters, weakest.voters
    );
    Finding { topic: "unused ranges".into(), is_survived: None, text }
}

/// Names the first table, counts the others, and says if the system data is among them.
fn names<'s>(subjects: impl Iterator<Item = &'s Subject>) -> String {
    let (tables, system): (Vec<&Subject>, Vec<&Subject>) = subjects.partition(|subject| subject.is_table);
    match (system.first(), &tables[..]) {
        (Some(system), _) => format!("{}, which all tables need", system.name),
        (None, [table]) => table.name.clone(),
        (None, [table, others @ ..]) => format!("{} and {} more", table.name, others.len()),
        (None, []) => "nothing".into(),
    }
}

#[cfg(test)]
mod tests {
    use meridian_replication::api::{Locality, RangeId, ReplicaDescriptor, ReplicaId};

    use super::*;

    /// Nine nodes in three regions, each in a zone of its own. The system data has five voters.
    fn report(table_voters: &[u32], down: &[u32]) -> Vec<String> {
        let node = |id: u32| NodeStatus {
            id: NodeId(id),
            locality: Locality(vec![
                ("region".into(), ["us", "eu", "ap"][(id as usize - 1) / 3].into()),
                ("zone".into(), (id % 3).to_string()),
            ]),
            health: if down.contains(&id) { Health::Suspect } else { Health::Live },
            load: Default::default(),
            requests: 0,
            duty: Default::default(),
        };
        let range = |start: &'static str, end: &'static str, voters: &[u32]| {
            let replicas =
                voters.iter().map(|id| ReplicaDescriptor { node: NodeId(*id), id: ReplicaId(1), role: ReplicaRole::Voter }).collect();
            RangeDescriptor {
                id: RangeId(1),
                span: Span::new(start, end),
                replicas,
                next_replica: ReplicaId(9),
                generation: 1,
                span_epoch: 0,
            }
        };
        let subject = |name: &str, start: &'static str, end: &'static str| Subject {
            name: name.into(),
            is_table: !start.is_empty(),
            spans: vec![Span::new(start, end)],
        };
        let subjects = [subject("table safe", "b", "c"), subject("table t", "c", "d"), subject("the system data", "", "b")];
        // The last range holds no table.
        let ranges = vec![range("", "c", &[1, 2, 4, 5, 7]), range("c", "d", table_voters), range("d", "z", &[7, 8, 9])];
        findings(&subjects, ranges, &(1..=9).map(node).collect::<Vec<_>>()).into_iter().map(|finding| finding.text).collect()
    }

    #[test]
    fn the_weakest_table_limits_what_the_cluster_survives() {
        let expected = [
            "The cluster survives the loss of any one node. Losing two can stop table t.",
            "The cluster survives the loss of any one zone.",
            "Losing region eu would stop table t.",
            "The weakest is table t: one of its ranges has 3 of 3 voters up.",
        ];
        assert_eq!(report(&[4, 5, 6], &[]), expected);
        let spread = report(&[1, 4, 5, 8, 9], &[]);
        assert_eq!(spread[0], "The cluster survives the loss of any 2 nodes. Losing 3 can stop the system data, which all tables need.");
        assert_eq!(spread[2], "The cluster survives the loss of any one region.");
        assert!(spread[4].starts_with("New tables, TRUNCATE and backups survive less"), "{spread:?}");
    }

    #[test]
    fn nodes_that_are_down_count_as_lost() {
        assert_eq!(
            report(&[4, 5, 6], &[6])[..2],
            ["The cluster has no node to spare: losing one can stop table t.", "Losing zone eu/1 would stop table t."]
        );
        assert_eq!(report(&[4, 5, 6], &[5, 6])[0], "A majority is lost already for table t.");
    }
}
