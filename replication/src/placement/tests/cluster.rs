//! Registries and queues of a whole cluster on the simulated network, over a model of ranges that any node may change.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_clock::{Clock, Entropy, TaskGroup};
use meridian_storage::engine::Engine;
use meridian_storage::{Key, MemoryEngine, Span};
use parking_lot::Mutex;

use super::super::{Policy, QueueOptions, ReplicateQueue, Wishes};
use crate::api::{
    AdminError, Directory, Locality, NodeId, NotLeaseholder, RangeAdmin, RangeDescriptor, RangeHost, RangeId, RangeReplica,
    ReplicaDescriptor, ReplicaRole, SystemError, SystemKv,
};
use crate::registry::{self, Addresses, Entrance, Identity, Initialised, Registry, RegistryError, RegistryOptions, Standing};
use crate::span_config::{SpanConfig, span_config_key};
use crate::transport::Transport;
use crate::transport::simulated::{SimulatedNetwork, SimulatedOptions, SimulatedTime, SimulatedTransport};

const RANGES: u64 = 20;

/// Ranges as if every node shared one memory: what Raft makes of them is not the matter here.
#[derive(Debug, Default)]
struct World {
    ranges: Mutex<BTreeMap<RangeId, (RangeDescriptor, NodeId)>>,
    kv: Mutex<BTreeMap<Key, Bytes>>,
    refused: Mutex<BTreeSet<RangeId>>,
    down: Mutex<BTreeSet<NodeId>>,
    /// What is asked of a range between two looks of its leaseholder, by gateway.
    asked: Mutex<BTreeMap<RangeId, Vec<(NodeId, u64)>>>,
    lease_moves: AtomicU64,
}

#[derive(Debug)]
struct Store {
    world: Arc<World>,
    us: NodeId,
    engine: Arc<dyn Engine>,
}

impl World {
    fn voters(&self, range: u64) -> BTreeSet<NodeId> {
        self.ranges.lock()[&RangeId(range)].0.replicas.iter().map(|replica| replica.node).collect()
    }

    /// Raft's part when a node dies: another voter gets the lease.
    fn fail_over(&self, dead: NodeId) {
        self.down.lock().insert(dead);
        for (descriptor, lease) in self.ranges.lock().values_mut().filter(|(_, lease)| *lease == dead) {
            *lease = descriptor.replicas.iter().map(|replica| replica.node).find(|node| *node != dead).unwrap_or(*lease);
        }
    }

    fn count(&self, of: impl Fn(&(RangeDescriptor, NodeId)) -> Vec<NodeId>) -> BTreeMap<NodeId, u64> {
        let mut counts = BTreeMap::new();
        self.ranges.lock().values().flat_map(of).for_each(|node| *counts.entry(node).or_default() += 1);
        counts
    }
}

#[async_trait]
impl RangeAdmin for Store {
    fn leaseholder_ranges(&self) -> Vec<Arc<RangeDescriptor>> {
        self.world.ranges.lock().values().filter(|(_, lease)| *lease == self.us).map(|(range, _)| Arc::new(range.clone())).collect()
    }

    fn replica_count(&self) -> u64 {
        self.world.ranges.lock().values().filter(|(range, _)| range.replica_on(self.us).is_some()).count() as u64
    }

    fn take_requests(&self) -> Vec<(RangeId, Vec<(NodeId, u64)>)> {
        self.world.asked.lock().iter().map(|(range, counts)| (*range, counts.clone())).collect()
    }

    async fn change_replicas(&self, range: RangeId, add: Option<NodeId>, remove: Option<NodeId>) -> Result<(), AdminError> {
        tokio::time::sleep(Duration::from_millis(20)).await;
        if self.world.refused.lock().remove(&range) {
            return Err(AdminError::Invalid("refused once, to see it tried again".into()));
        }
        let mut ranges = self.world.ranges.lock();
        let (descriptor, lease) = ranges.get_mut(&range).ok_or_else(|| AdminError::Invalid(format!("no {range}")))?;
        if *lease != self.us {
            return Err(NotLeaseholder { range, leader: Some(*lease) }.into());
        }
        if remove == Some(self.us) || add.is_some_and(|node| descriptor.replica_on(node).is_some()) {
            return Err(AdminError::Invalid(format!("{range}: +{add:?} -{remove:?}")));
        }
        descriptor.replicas.retain(|replica| Some(replica.node) != remove);
        if let Some(node) = add {
            let id = descriptor.next_replica;
            descriptor.next_replica.0 += 1;
            descriptor.replicas.push(ReplicaDescriptor { node, id, role: ReplicaRole::Voter });
        }
        descriptor.generation += 1;
        Ok(())
    }

    async fn add_non_voter(&self, range: RangeId, node: NodeId) -> Result<(), AdminError> {
        let mut ranges = self.world.ranges.lock();
        let (descriptor, _) = ranges.get_mut(&range).ok_or_else(|| AdminError::Invalid(format!("no {range}")))?;
        let id = descriptor.next_replica;
        descriptor.next_replica.0 += 1;
        descriptor.replicas.push(ReplicaDescriptor { node, id, role: ReplicaRole::NonVoter });
        descriptor.generation += 1;
        Ok(())
    }

    async fn split(&self, range: RangeId, key: Key) -> Result<(), AdminError> {
        let mut ranges = self.world.ranges.lock();
        let next = RangeId(ranges.len() as u64 + 1);
        let (descriptor, lease) = ranges.get_mut(&range).ok_or_else(|| AdminError::Invalid(format!("no {range}")))?;
        let (mut right, lease) = (descriptor.clone(), *lease);
        (right.id, right.span.start) = (next, key.clone());
        descriptor.span.end = key;
        descriptor.generation += 1;
        right.generation += 1;
        ranges.insert(next, (right, lease));
        Ok(())
    }

    fn heed(&self, _: Arc<Wishes>) {}

    async fn transfer_lease(&self, range: RangeId, to: NodeId) -> Result<(), AdminError> {
        let mut ranges = self.world.ranges.lock();
        let (descriptor, lease) = ranges.get_mut(&range).ok_or_else(|| AdminError::Invalid(format!("no {range}")))?;
        if *lease != self.us || descriptor.replica_on(to).is_none() || self.world.down.lock().contains(&to) {
            return Err(AdminError::Invalid(format!("{range}: lease to {to}")));
        }
        *lease = to;
        self.world.lease_moves.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
}

impl RangeHost for Store {
    fn node(&self) -> NodeId {
        self.us
    }
    fn engine(&self) -> &Arc<dyn Engine> {
        &self.engine
    }
    fn replica_for_key(&self, _: &[u8]) -> Option<Arc<dyn RangeReplica>> {
        None
    }
    fn replica(&self, _: RangeId) -> Option<Arc<dyn RangeReplica>> {
        None
    }
    fn replicas(&self) -> Vec<Arc<dyn RangeReplica>> {
        Vec::new()
    }
    fn removals(&self) -> u64 {
        0
    }
}

#[async_trait]
impl SystemKv for Store {
    async fn get(&self, key: Key) -> Result<Option<Bytes>, SystemError> {
        Ok(self.world.kv.lock().get(&key).cloned())
    }
    async fn scan(&self, span: Span) -> Result<Vec<(Key, Bytes)>, SystemError> {
        Ok(self.world.kv.lock().range(span.start..span.end).map(|(k, v)| (k.clone(), v.clone())).collect())
    }
    async fn compare_and_set(&self, key: Key, expected: Option<Bytes>, new: Option<Bytes>) -> Result<bool, SystemError> {
        let mut kv = self.world.kv.lock();
        if kv.get(&key) != expected.as_ref() {
            return Ok(false);
        }
        match new {
            Some(value) => _ = kv.insert(key, value),
            None => _ = kv.remove(&key),
        }
        Ok(true)
    }
}

struct Node {
    registry: Arc<Registry>,
    queue: Arc<ReplicateQueue>,
    transport: Arc<SimulatedTransport>,
    engine: Arc<MemoryEngine>,
    identity: Identity,
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.identity.node)
    }
}

struct Cluster {
    network: SimulatedNetwork,
    time: SimulatedTime,
    world: Arc<World>,
}

const REGISTRY: RegistryOptions = RegistryOptions {
    heartbeat: Duration::from_millis(200),
    live_window: Duration::from_secs(1),
    dead_after: Duration::from_secs(20),
    refresh: Duration::from_secs(5),
    retry: Duration::from_millis(200),
    finish_upgrade_after: Duration::from_secs(3600),
    gc_ttl: None,
};

impl Cluster {
    fn new() -> Self {
        let network = SimulatedNetwork::new(SimulatedOptions::default(), &Entropy::seeded(1));
        Cluster { network, time: SimulatedTime::start(), world: Arc::default() }
    }

    fn attach(&self, address: &str, tasks: &TaskGroup) -> Arc<SimulatedTransport> {
        let clock = Clock::new(self.time.clock(Duration::from_millis(1))).unwrap();
        self.network.attach(address, "", clock, tasks.clone())
    }

    /// Starts a process at `address` that joins by way of `join`, or goes on as `known`.
    async fn start(
        &self,
        address: &str,
        region: &str,
        join: &[&str],
        engine: Arc<MemoryEngine>,
        known: Option<Identity>,
    ) -> Result<(Entrance, Node), RegistryError> {
        let tasks = TaskGroup::new();
        let transport = self.attach(address, &tasks);
        let locality = Locality(vec![("region".into(), region.into())]);
        let addresses = Addresses { rpc: address.into(), sql: format!("{address}-sql"), http: String::new() };
        let join = join.iter().map(|&address| address.into()).collect();
        let entropy = Entropy::seeded(3).fork(address);
        let (seam, disk): (Arc<dyn Transport>, Arc<dyn Engine>) = (transport.clone(), engine.clone());
        let registry = Registry::new(seam, disk.clone(), tasks.clone(), REGISTRY, &entropy, addresses, locality, join)?;
        let entrance = registry.establish(known).await?;
        let identity = entrance.identity();
        self.world.down.lock().remove(&identity.node);
        let store = Arc::new(Store { world: self.world.clone(), us: identity.node, engine: disk });
        registry.start(store.clone(), store.clone());
        let options = QueueOptions { policy: Policy::default(), ..Default::default() };
        let queue = ReplicateQueue::start(store, registry.clone(), identity.node, options, &entropy, &tasks);
        Ok((entrance, Node { registry, queue, transport, engine, identity }))
    }

    async fn join(&self, address: &str, region: &str) -> Node {
        let (entrance, node) = self.start(address, region, &["nowhere", "one"], Arc::default(), None).await.unwrap();
        assert!(matches!(entrance, Entrance::Joined(_)));
        node
    }

    /// The founder, founded by `meridian init` from outside, with every range on it.
    async fn found(&self) -> Node {
        let outside = async {
            let client = self.attach("client", &TaskGroup::new());
            loop {
                if let Ok(Initialised::Founded(identity)) = registry::init(client.as_ref(), "one", false).await {
                    let again = registry::init(client.as_ref(), "one", false).await.unwrap();
                    assert_eq!(again, Initialised::Member(identity), "a cluster is founded once");
                    return identity;
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        let (founded, started) = tokio::join!(outside, self.start("one", "a", &["one"], Arc::default(), None));
        let (entrance, node) = started.unwrap();
        assert_eq!(entrance, Entrance::Founded(founded));
        for id in 1..=RANGES {
            let mut range = super::range_of(&[NodeId(1)]);
            // Ranges of a table: those with system data would get five voters.
            (range.id, range.span) = (RangeId(id), Span::prefix(vec![0x20, id as u8]));
            self.world.ranges.lock().insert(range.id, (range, NodeId(1)));
        }
        node.registry.publish_first_range(&super::range_of(&[NodeId(1)]));
        node
    }
}

pub(super) async fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    for _ in 0..4000 {
        if holds() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("never: {what}");
}

#[tokio::test(start_paused = true)]
async fn a_cluster_grows_heals_and_evens_out() {
    let cluster = Cluster::new();
    let world = &cluster.world;
    let one = cluster.found().await;
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(one.queue.status().under_replicated, RANGES);
    let two = cluster.join("two", "b").await;
    world.refused.lock().insert(RangeId(7));
    let three = cluster.join("three", "c").await;
    assert_eq!([two.identity.node, three.identity.node], [NodeId(2), NodeId(3)]);
    let everywhere = BTreeSet::from([1, 2, 3].map(NodeId));
    eventually("three replicas of every range", || (1..=RANGES).all(|range| world.voters(range) == everywhere)).await;
    for node in [&one, &two, &three] {
        eventually("everybody knows everybody", || node.registry.nodes().iter().filter(|info| info.live).count() == 3).await;
        assert_eq!(node.registry.first_range().expect("gossiped").id, RangeId(1));
        assert_eq!(node.registry.nodes()[1].sql_address, "two-sql");
        assert_eq!(node.queue.status().under_replicated, 0);
    }
    let even = |counts: BTreeMap<NodeId, u64>, nodes: usize, within: u64| {
        counts.len() == nodes && counts.values().max().zip(counts.values().min()).is_some_and(|(max, min)| max - min <= within)
    };
    let leases = || world.count(|(_, lease)| vec![*lease]);
    let replicas = || world.count(|(range, _)| range.replicas.iter().map(|replica| replica.node).collect());
    eventually("leases even out", || even(leases(), 3, 3)).await;

    let mut joined = Vec::new();
    for (address, region) in [("four", "a"), ("five", "b"), ("six", "c")] {
        joined.push(cluster.join(address, region).await);
    }
    eventually("replicas even out", || even(replicas(), 6, 3)).await;
    eventually("leases even out over six", || even(leases(), 6, 3)).await;
    let region = |node: NodeId| (node.0 - 1) % 3;
    let spread = |range| world.voters(range).into_iter().map(region).collect::<BTreeSet<_>>().len() == 3;
    assert!((1..=RANGES).all(spread), "one replica in every region");

    // And then there is peace: balance does not chase its own tail.
    let state = || format!("{:?}", world.ranges.lock());
    tokio::time::sleep(Duration::from_secs(60)).await;
    let settled = state();
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(settled, state());

    // It dies: nothing moves until it has been silent for long, then all its replicas are replaced, in its region.
    cluster.network.crash(NodeId(2));
    world.fail_over(NodeId(2));
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert!(!one.registry.nodes()[1].live);
    assert!(replicas().contains_key(&NodeId(2)));
    eventually("the dead one is replaced", || !replicas().contains_key(&NodeId(2))).await;
    assert!((1..=RANGES).all(|range| world.voters(range).len() == 3 && spread(range)));

    // It comes back elsewhere with its old store and without join addresses, and is a member as before.
    let (entrance, two) = cluster.start("two-moved", "b", &[], two.engine, Some(two.identity)).await.unwrap();
    assert_eq!(entrance, Entrance::Restarted(Identity { node: NodeId(2), ..one.identity }));
    let found = || one.registry.nodes()[1].live && one.registry.nodes()[1].rpc_address == "two-moved";
    eventually("it is found at its new address", found).await;
    eventually("it gets replicas again", || replicas().contains_key(&NodeId(2))).await;

    // A live node cannot be removed; a dead one can, is replaced without waiting, and is told when it returns.
    assert!(matches!(one.registry.remove(NodeId(2)).await, Err(RegistryError::StillLive(_))));
    cluster.network.crash(NodeId(2));
    world.fail_over(NodeId(2));
    eventually("its silence is noticed", || !one.registry.nodes()[1].live).await;
    one.registry.remove(NodeId(2)).await.unwrap();
    eventually("the removed one is replaced", || !replicas().contains_key(&NodeId(2))).await;
    drop(two.transport);
    match cluster.start("two-moved", "b", &["one"], two.engine, Some(two.identity)).await {
        // Told before it has begun to serve.
        Err(error) => assert!(matches!(error, RegistryError::Removed(NodeId(2))), "{error}"),
        Ok((_, two)) => {
            let mut standing = two.registry.standing();
            eventually("it is told", || *standing.borrow_and_update() == Standing::Removed).await;
        }
    }
    assert!(!one.registry.nodes()[1].live);
}

#[tokio::test(start_paused = true)]
async fn leases_follow_their_load_and_come_to_rest() {
    let cluster = Cluster::new();
    let world = &cluster.world;
    let _one = cluster.found().await;
    let _others = [cluster.join("two", "a").await, cluster.join("three", "a").await];
    eventually("three replicas of every range", || (1..=RANGES).all(|range| world.voters(range).len() == 3)).await;
    let at = |range: u64| world.ranges.lock()[&RangeId(range)].1;
    let moves = || world.lease_moves.load(Ordering::Relaxed);
    let load = |ranges: std::ops::RangeInclusive<u64>, counts: &[(u32, u64)]| {
        let counts: Vec<_> = counts.iter().map(|(node, count)| (NodeId(*node), *count)).collect();
        world.asked.lock().extend(ranges.map(|range| (RangeId(range), counts.clone())));
    };
    // All clients at node 2 for most of the ranges, and everywhere for some.
    load(1..=12, &[(2, 400), (1, 20)]);
    load(13..=16, &[(1, 300), (2, 310), (3, 290)]);
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert!((1..=12).all(|range| at(range) == NodeId(2)), "{:?}", world.ranges.lock());
    tokio::time::sleep(Duration::from_secs(60)).await;
    let settled = moves();
    tokio::time::sleep(Duration::from_secs(300)).await;
    assert_eq!(settled, moves(), "under a constant load nothing moves");
    assert!((1..=12).all(|range| at(range) == NodeId(2)), "nor has balance taken one away");
    assert!((13..=20).all(|range| at(range) != NodeId(2)), "which has the other nodes lead the rest");

    // The clients go elsewhere.
    load(1..=12, &[(3, 400)]);
    tokio::time::sleep(Duration::from_secs(12)).await;
    assert!((1..=12).all(|range| at(range) == NodeId(3)), "{:?}", world.ranges.lock());
    assert!(moves() <= settled + 12 + 8, "each moves once, and some of the others for balance: {}", moves() - settled);

    // And then there are none: leases are balanced by count again.
    world.asked.lock().clear();
    eventually("leases even out", || {
        let counts = world.count(|(_, lease)| vec![*lease]);
        counts.len() == 3 && counts.values().all(|count| (5..=9).contains(count))
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_leaseholder_with_an_old_configuration_removes_no_replica() {
    let cluster = Cluster::new();
    let world = &cluster.world;
    let mut nodes = vec![cluster.found().await];
    for address in ["two", "three", "four", "five"] {
        nodes.push(cluster.join(address, "a").await);
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    let all_have = |voters: usize| (1..=RANGES).all(|range| world.voters(range).len() == voters);
    tokio::time::sleep(Duration::from_secs(120)).await;
    assert!(all_have(3));

    // A former leaseholder has read the new configuration and added the replicas.
    let config = SpanConfig { end: vec![0x21], voters: 5, replicas: 5, ..SpanConfig::default() };
    world.kv.lock().insert(span_config_key(&[0x20]), config.to_stored());
    let grown = super::range_of(&[1, 2, 3, 4, 5].map(NodeId));
    for (range, _) in world.ranges.lock().values_mut() {
        (range.replicas, range.next_replica) = (grown.replicas.clone(), grown.next_replica);
        range.generation += 2;
    }
    for _ in 0..1000 {
        tokio::time::sleep(Duration::from_millis(20)).await;
        assert!(all_have(5), "{:?}", world.ranges.lock());
    }

    world.kv.lock().remove(&span_config_key(&[0x20]));
    eventually("a real surplus is removed", || all_have(3)).await;
}
