//! Refuses to drain a node while a range needs it for its majority because another voter is unavailable.
//!
//! A decommission needs no such check: the node votes until its replicas have moved.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::try_join_all;

use super::records::{Abilities, Answer, Call, NodeRecord, PeerFaults, Question, decode};
use super::{CALL_DEADLINE, Duty, Health, Registry, RegistryError};
use crate::api::{NodeId, RangeDescriptor, SystemError};
use crate::transport::{Service, TrafficClass};

/// Ranges that a refusal names.
const NAMED_RANGES_MAX: usize = 10;

impl Registry {
    /// Fails if stopping the live nodes among `nodes` would cost a range its majority. `members`: the stored records, since gossip about duties lags.
    pub(super) async fn check_safe_to_stop(&self, nodes: &[NodeId], members: &[(NodeRecord, Abilities)]) -> Result<(), RegistryError> {
        let is_drained = |node: NodeId| {
            members.iter().any(|(record, abilities)| record.id == node && matches!(abilities.duty, Duty::Draining | Duty::Drained))
        };
        let faults = self.faults_around(nodes).await?;
        let (mut stopping, mut unavailable) = (Vec::new(), BTreeMap::new());
        for status in self.statuses() {
            // The store notices a silent peer within half a second, the registry within three.
            let is_down = status.health != Health::Live || faults.lost.contains(&status.id);
            if is_down {
                unavailable.insert(status.id, "is down");
            } else if nodes.contains(&status.id) {
                stopping.push(status.id);
            } else if is_drained(status.id) {
                unavailable.insert(status.id, "is drained");
            } else if faults.impaired_disks.contains(&status.id) {
                unavailable.insert(status.id, "has a stalled or slow disk");
            }
        }
        if stopping.is_empty() || unavailable.is_empty() {
            return Ok(());
        }
        refusal(&self.all_ranges().await?, &stopping, &unavailable).map_or(Ok(()), |why| Err(SystemError(why).into()))
    }

    pub(super) fn peer_faults(&self) -> PeerFaults {
        let Some(host) = self.host.get() else { return PeerFaults::default() };
        let nodes: Vec<NodeId> = self.table.lock().members().collect();
        let lost = nodes.iter().copied().filter(|node| host.is_lost(*node)).collect();
        PeerFaults { lost, impaired_disks: nodes.into_iter().filter(|node| host.has_impaired_disk(*node)).collect() }
    }

    /// The faults that this store knows. With copysets it does not watch the peers of `nodes`, so those are asked too.
    async fn faults_around(&self, nodes: &[NodeId]) -> Result<PeerFaults, RegistryError> {
        let (mut faults, has_copysets) = (self.peer_faults(), !self.copysets().sets().is_empty());
        let asked = nodes.iter().filter(|node| has_copysets && self.health(**node) == Health::Live && !faults.lost.contains(node));
        let asked: Vec<NodeId> = asked.copied().collect();
        for theirs in try_join_all(asked.into_iter().map(|node| self.ask_for_faults(node))).await? {
            faults.lost.extend(theirs.lost);
            faults.impaired_disks.extend(theirs.impaired_disks);
        }
        Ok(faults)
    }

    async fn ask_for_faults(&self, node: NodeId) -> Result<PeerFaults, SystemError> {
        let call = Call::of(Question::PeerFaults).encode();
        let answer = self.transport.call(node, TrafficClass::Control, Service::Registry, call, CALL_DEADLINE).await;
        match decode(&answer.map_err(|error| SystemError(format!("{node} does not answer: {error}")))?).map_err(SystemError)? {
            Answer::PeerFaults(faults) => Ok(faults),
            other => Err(SystemError(format!("unexpected answer: {other:?}"))),
        }
    }
}

/// Names the ranges at risk, if there are any. `unavailable`: other nodes, each with its reason.
///
/// A range without an unavailable voter is never at risk: one with a single replica could not be drained otherwise.
fn refusal(ranges: &[RangeDescriptor], stopping: &[NodeId], unavailable: &BTreeMap<NodeId, &str>) -> Option<String> {
    let (mut at_risk, mut causes) = (BTreeSet::new(), BTreeSet::new());
    for range in ranges {
        let voters = range.replicas.iter().filter(|replica| replica.role.votes()).map(|replica| replica.node);
        let stopped = voters.clone().filter(|node| stopping.contains(node)).count();
        let missing: Vec<String> = voters.clone().filter_map(|node| Some(format!("{node} {}", unavailable.get(&node)?))).collect();
        if stopped > 0 && !missing.is_empty() && (stopped + missing.len()) * 2 >= voters.count() {
            at_risk.insert(range.id);
            causes.extend(missing);
        }
    }
    if at_risk.is_empty() {
        return None;
    }
    let mut named: Vec<String> = at_risk.iter().take(NAMED_RANGES_MAX).map(ToString::to_string).collect();
    if at_risk.len() > NAMED_RANGES_MAX {
        named.push(format!("and {} more", at_risk.len() - NAMED_RANGES_MAX));
    }
    let stopping: Vec<String> = stopping.iter().map(ToString::to_string).collect();
    Some(format!(
        "without {} these ranges would lose their majority, because {}: {}. Bring the other nodes back first, or wait until their replicas are replaced",
        stopping.join(" and "),
        Vec::from_iter(causes).join(" and "),
        named.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use meridian_storage::Span;

    use super::*;
    use crate::api::{RangeId, ReplicaDescriptor, ReplicaId, ReplicaRole};

    fn range(id: u64, voters: &[u32]) -> RangeDescriptor {
        let replica = |node: &u32| ReplicaDescriptor { node: NodeId(*node), id: ReplicaId((*node).into()), role: ReplicaRole::Voter };
        let replicas = voters.iter().map(replica).collect();
        RangeDescriptor { id: RangeId(id), span: Span::all(), replicas, next_replica: ReplicaId(9), generation: 1, span_epoch: 0 }
    }

    #[test]
    fn only_ranges_that_need_the_node_because_of_another_are_at_risk() {
        let ranges = [range(1, &[1, 2, 3]), range(2, &[1, 2, 4]), range(3, &[1, 2, 3, 4, 5]), range(4, &[2]), range(5, &[1, 3, 4])];
        let down = BTreeMap::from([(NodeId(3), "is down")]);
        let why = refusal(&ranges, &[NodeId(2)], &down).unwrap();
        assert!(why.starts_with("without n2 these ranges would lose their majority, because n3 is down: r1. "), "{why}");
        assert_eq!(refusal(&ranges, &[NodeId(5)], &down), None);
    }
}
