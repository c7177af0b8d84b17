//! What operators want of nodes: to drain one before it is stopped, or to take one out of the cluster for good.
//!
//! ```text
//!   meridian node … ──Manage──▶ any node ──compare-and-set──▶ the duty behind the node's record in ranges
//!                                  └──Look──▶ all others, which read the records at once instead of at their next round
//!
//!   Serving ──drain──▶ Draining ──(no lease left, no client)──▶ Drained ──(started again)──▶ Serving
//!   Serving ──decommission──▶ Leaving ──(no range has a replica there)──▶ removed for good
//!                                └──recommission──▶ Serving
//! ```
//! Placement does the work. No lease or replica goes to a node that does not serve, and those of a node that leaves go elsewhere
//! (`allocator`). If the command is interrupted, that goes on. The same command, given again, continues where the first one was.

use std::collections::BTreeMap;
use std::time::Duration;

use meridian_storage::key::META_PREFIX;
use meridian_storage::{Span, Version};
use serde::{Deserialize, Serialize};

use super::records::{Abilities, Addresses, Answer, Call, Gossip, NodeRecord, Question, decode, encode, node_key};
use super::{CALL_DEADLINE, Duty, Health, NodeStatus, RACES_MAX, Registry, RegistryError};
use crate::addressing::decode_descriptor;
use crate::allocator::can_spare;
use crate::api::{Locality, NodeId, RangeDescriptor, SystemError};
use crate::span_config::{Wishes, span_config_rows};
use crate::transport::{Service, Transport};

/// A listing waits this long for the records in ranges. Then the node answers from what it knows by gossip.
const LIST_READ_LIMIT: Duration = Duration::from_secs(2);

/// What an operator can order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Order {
    /// [`Duty::Draining`]
    Drain,
    /// [`Duty::Leaving`]; and those that have nothing left are removed.
    Leave,
    /// [`Duty::Serving`] again, for nodes that were to leave.
    Stay,
}

/// A node, as `meridian node list` shows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Its id.
    pub id: NodeId,
    /// Where it is reached.
    pub addresses: Addresses,
    /// Where it stands.
    pub locality: Locality,
    /// The newest version that its binary speaks.
    pub speaks: Version,
    /// How it does.
    pub health: Health,
    /// What is wanted of it.
    pub duty: Duty,
    /// It was taken out of the cluster.
    pub removed: bool,
    /// Replicas that it holds.
    pub replicas: u64,
    /// Leases that it holds.
    pub leases: u64,
    /// Requests a second that it answers as leaseholder.
    pub requests: u64,
    /// For a node that leaves: the ranges that still have a replica there.
    pub left: Option<u64>,
}

/// Asks the node at `address` how the nodes of its cluster do, and has it give an order to some of them.
pub async fn manage(
    transport: &dyn Transport,
    address: &str,
    order: Option<Order>,
    nodes: Vec<NodeId>,
) -> Result<Vec<Member>, RegistryError> {
    let call = Call::of(Question::Manage { order, nodes }).encode();
    let answer = transport.call_address(address, Service::Registry, call, CALL_DEADLINE).await;
    let answer = answer.map_err(|error| RegistryError::Peer { address: address.into(), error })?;
    match decode(&answer).map_err(SystemError)? {
        Answer::Members(members) => Ok(members),
        other => Err(SystemError(format!("unexpected answer: {other:?}")).into()),
    }
}

impl Registry {
    /// What an operator wants of this node.
    pub fn duty(&self) -> tokio::sync::watch::Receiver<Duty> {
        self.duty.subscribe()
    }

    /// This node has neither leases nor clients any more.
    pub async fn report_drained(&self) -> Result<(), RegistryError> {
        self.set_duty(self.identity()?.node, Duty::Drained).await
    }

    /// Answers [`manage`].
    pub(super) async fn answer_manage(&self, order: Option<Order>, nodes: &[NodeId]) -> Result<Vec<Member>, RegistryError> {
        if let Some(order) = order {
            self.obey(order, nodes).await?;
            self.have_all_look();
            return self.roll().await;
        }
        match tokio::time::timeout(LIST_READ_LIMIT, self.roll()).await {
            Ok(Ok(members)) => Ok(members),
            Ok(Err(_)) | Err(_) => Ok(self.members_by_gossip()),
        }
    }

    async fn obey(&self, order: Order, nodes: &[NodeId]) -> Result<(), RegistryError> {
        let refuse = |why: String| -> Result<(), RegistryError> { Err(SystemError(why).into()) };
        if !self.version().allows(Version::NEGOTIATED) {
            return refuse(
                "some nodes run the release before, which does not know such orders: finish the upgrade first (`meridian upgrade status`)"
                    .into(),
            );
        }
        let members = self.members().await?;
        let mut known = Vec::new();
        for node in nodes {
            let Some((record, abilities)) = members.iter().find(|(record, _)| record.id == *node) else {
                return Err(RegistryError::Unknown(*node));
            };
            match order {
                // Asked again, it is told that all is done.
                Order::Leave if record.removed => {}
                _ if record.removed => return Err(RegistryError::Removed(*node)),
                _ => known.push((*node, abilities.duty)),
            }
        }
        match order {
            Order::Drain => {
                self.check_safe_to_stop(nodes, &members).await?;
                for (node, duty) in known {
                    if self.health(node) != Health::Live {
                        return refuse(format!("{node} is not live: there is nothing to drain"));
                    }
                    if duty == Duty::Serving {
                        self.set_duty(node, Duty::Draining).await?;
                    }
                }
            }
            Order::Stay => {
                for (node, duty) in known {
                    match duty {
                        Duty::Leaving => self.set_duty(node, Duty::Serving).await?,
                        Duty::Serving => {}
                        Duty::Draining | Duty::Drained => {
                            return refuse(format!("{node} is drained, and serves again when it is started again"));
                        }
                    }
                }
            }
            Order::Leave => {
                if nodes.contains(&self.identity()?.node) {
                    return refuse("this is one of the nodes that are to leave: ask another one (--host)".into());
                }
                if known.iter().any(|(_, duty)| *duty != Duty::Leaving) {
                    let wishes = Wishes::of_rows(&self.kv()?.scan(span_config_rows()).await?).with_defaults();
                    let policy = self.policy.get().copied().unwrap_or_default();
                    can_spare(&self.statuses(), nodes, &policy, &wishes).map_err(SystemError)?;
                }
                let held = self.ranges_by_node().await?;
                for (node, duty) in known {
                    let empty =
                        !held.contains_key(&node) && (self.health(node) != Health::Live || self.table.lock().load(node).replicas == 0);
                    match duty {
                        Duty::Leaving if empty => self.take_out(node).await?,
                        Duty::Leaving => {}
                        _ => self.set_duty(node, Duty::Leaving).await?,
                    }
                }
            }
        }
        Ok(())
    }

    async fn set_duty(&self, node: NodeId, duty: Duty) -> Result<(), RegistryError> {
        let kv = self.kv()?;
        for _ in 0..RACES_MAX {
            let stored = kv.get(node_key(node)).await?.ok_or(RegistryError::Unknown(node))?;
            let (record, abilities) = NodeRecord::from_stored(&stored).map_err(SystemError)?;
            if record.removed {
                return Err(RegistryError::Removed(node));
            }
            let new = record.to_stored(Abilities { duty, ..abilities });
            if kv.compare_and_set(node_key(node), Some(stored), Some(new)).await? {
                tracing::info!(%node, duty = duty.word(), "the duty of a node has changed");
                self.note_duties([(node, duty)]);
                return Ok(());
            }
        }
        Err(SystemError(format!("the record of {node} keeps changing")).into())
    }

    /// Takes in what is wanted of nodes.
    pub(super) fn note_duties(&self, duties: impl IntoIterator<Item = (NodeId, Duty)>) {
        let us = self.transport.local();
        let mut news = false;
        for (node, duty) in duties {
            news |= self.table.lock().set_duty(node, duty);
            if node == us {
                self.duty.send_if_modified(|own| std::mem::replace(own, duty) != duty);
            }
        }
        if news {
            self.tell_news();
        }
    }

    pub(super) fn have_all_look(&self) {
        let us = self.transport.local();
        let others: Vec<NodeId> = self.table.lock().records().filter(|record| record.id != us && !record.removed).map(|r| r.id).collect();
        others.into_iter().for_each(|node| self.tell(node, encode(&Gossip::Look)));
    }

    /// How many ranges have a replica on each node, as range addressing has them: a replica that has just gone may still count.
    async fn ranges_by_node(&self) -> Result<BTreeMap<NodeId, u64>, RegistryError> {
        let mut held = BTreeMap::new();
        for descriptor in self.all_ranges().await? {
            for replica in descriptor.replicas {
                *held.entry(replica.node).or_default() += 1;
            }
        }
        Ok(held)
    }

    /// The descriptors of all ranges, as range addressing has them.
    pub(super) async fn all_ranges(&self) -> Result<Vec<RangeDescriptor>, RegistryError> {
        let mut ranges = Vec::new();
        for (_, address) in self.kv()?.scan(Span::prefix(vec![META_PREFIX])).await? {
            ranges.push(decode_descriptor(&address)?);
        }
        Ok(ranges)
    }

    /// The members without reading a range. Gossip does not carry the versions of binaries, so each shows the active version, which all of them speak.
    fn members_by_gossip(&self) -> Vec<Member> {
        let (statuses, speaks) = (self.statuses(), self.version().get());
        let table = self.table.lock();
        let member = |status: NodeStatus| {
            let record = table.record(status.id)?;
            Some(Member {
                id: status.id,
                addresses: record.addresses.clone(),
                locality: status.locality,
                speaks,
                health: status.health,
                duty: status.duty,
                removed: record.removed,
                replicas: status.load.replicas,
                leases: status.load.leases,
                requests: status.requests,
                left: None,
            })
        };
        statuses.into_iter().filter_map(member).collect()
    }

    /// All nodes that ever were members, by id.
    async fn roll(&self) -> Result<Vec<Member>, RegistryError> {
        let members = self.members().await?;
        let leaving = members.iter().any(|(record, abilities)| abilities.duty == Duty::Leaving && !record.removed);
        let held = if leaving { self.ranges_by_node().await? } else { BTreeMap::new() };
        let statuses = self.statuses();
        let member = |(record, abilities): (NodeRecord, Abilities)| {
            let status = statuses.iter().find(|status| status.id == record.id);
            let load = status.map(|status| status.load).unwrap_or_default();
            let left = (abilities.duty == Duty::Leaving).then(|| held.get(&record.id).copied().unwrap_or_default());
            Member {
                id: record.id,
                addresses: record.addresses,
                locality: record.locality,
                speaks: abilities.newest.unwrap_or(Version::OLDEST),
                health: status.map_or(Health::Dead, |status| status.health),
                duty: abilities.duty,
                removed: record.removed,
                replicas: load.replicas,
                leases: load.leases,
                requests: status.map_or(0, |status| status.requests),
                left,
            }
        };
        Ok(members.into_iter().map(member).collect())
    }
}
