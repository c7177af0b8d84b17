//! Registry, queue and real stores of Raft replicas together: a cluster of one node grows, loses a node, and heals.
//!
//! Only the path to the cluster's records is a model here (`txn` is above this crate).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_clock::{Clock, Entropy, Rng, TaskGroup};
use meridian_storage::engine::Engine;
use meridian_storage::{Key, LogWriter, LogWriterMode, MemoryEngine, Span};
use parking_lot::Mutex;

use super::super::{LoadPattern, QueueOptions, ReplicateQueue};
use super::cluster::eventually;
use crate::api::{
    Directory, Lease, Locality, NodeId, RangeAdmin, RangeEvents, RangeHost, RangeId, RangeReplica, ReplicaRole, SystemError, SystemKv,
};
use crate::load_pattern::Touched;
use crate::registry::{Addresses, Identity, Registry, RegistryOptions};
use crate::span_config::{SpanConfig, span_config_key};
use crate::transport::Transport;
use crate::transport::simulated::{SimulatedNetwork, SimulatedOptions, SimulatedTime};
use crate::{Store, StoreConfig};

const MS: Duration = Duration::from_millis(1);

struct Quiet;

impl RangeEvents for Quiet {
    fn lease_started(&self, _: &Arc<dyn RangeReplica>, _: &Lease, _: Option<Bytes>) {}
    fn lease_ended(&self, _: RangeId) {}
    fn hand_over(&self, _: RangeId) -> Bytes {
        Bytes::new()
    }
    fn range_split(&self, _: &Arc<dyn RangeReplica>, _: &Arc<dyn RangeReplica>) {}
    fn idle(&self, replica: &dyn RangeReplica) {
        // Nothing is ever evaluated here.
        replica.enter_idle();
    }
    fn replica_removed(&self, _: RangeId) {}
}

#[derive(Default)]
struct Records(Mutex<BTreeMap<Key, Bytes>>);

#[async_trait]
impl SystemKv for Records {
    async fn get(&self, key: Key) -> Result<Option<Bytes>, SystemError> {
        Ok(self.0.lock().get(&key).cloned())
    }
    async fn scan(&self, span: Span) -> Result<Vec<(Key, Bytes)>, SystemError> {
        Ok(self.0.lock().range(span.start..span.end).map(|(k, v)| (k.clone(), v.clone())).collect())
    }
    async fn compare_and_set(&self, key: Key, expected: Option<Bytes>, new: Option<Bytes>) -> Result<bool, SystemError> {
        let mut records = self.0.lock();
        let same = records.get(&key) == expected.as_ref();
        if let Some(value) = new.filter(|_| same) {
            records.insert(key, value);
        }
        Ok(same)
    }
}

struct Node {
    identity: Identity,
    registry: Arc<Registry>,
    store: Arc<Store>,
    queue: Arc<ReplicateQueue>,
    engine: Arc<MemoryEngine>,
    tasks: TaskGroup,
}

struct Cluster {
    network: SimulatedNetwork,
    time: SimulatedTime,
    records: Arc<Records>,
    options: QueueOptions,
}

impl Cluster {
    fn new(options: QueueOptions) -> Self {
        let network = SimulatedNetwork::new(SimulatedOptions::default(), &Entropy::seeded(2));
        Cluster { network, time: SimulatedTime::start(), records: Arc::default(), options }
    }

    async fn start(&self, address: &str, region: &str, engine: Arc<MemoryEngine>, known: Option<Identity>) -> Node {
        let tasks = TaskGroup::new();
        let clock = Clock::new(self.time.clock(5 * MS)).unwrap();
        let transport = self.network.attach(address, region, clock.clone(), tasks.clone());
        let options = RegistryOptions { dead_after: Duration::from_secs(10), ..Default::default() };
        let addresses = Addresses { rpc: address.into(), ..Default::default() };
        let locality = Locality(vec![("region".into(), region.into())]);
        let entropy = Entropy::seeded(5).fork(address);
        let (seam, disk): (Arc<dyn Transport>, Arc<dyn Engine>) = (transport, engine.clone());
        let join = if address == "one" { vec![] } else { vec!["one".into()] };
        let registry = Registry::new(seam.clone(), disk.clone(), tasks.clone(), options, &entropy, addresses, locality, join).unwrap();
        if address == "one" && known.is_none() {
            registry.found().unwrap();
        }
        let identity = registry.establish(known).await.unwrap().identity();
        if known.is_none() && address == "one" {
            Store::bootstrap(&*engine, identity.node, identity.cluster).unwrap();
        } else if known.is_none() {
            Store::initialise(&*engine, identity.node, identity.cluster).unwrap();
        }
        let log = LogWriter::start(disk.clone(), &tasks, LogWriterMode::Task { sync_time: (2 * MS).into() });
        let config = StoreConfig { workers: 2, ..StoreConfig::default() };
        let store = Store::start(config, disk, log, seam, clock, entropy.fork("store"), tasks.clone(), Arc::new(Quiet)).unwrap();
        registry.start(self.records.clone(), store.clone());
        let queue = ReplicateQueue::start(store.clone(), registry.clone(), identity.node, self.options, &entropy, &tasks);
        Node { identity, registry, store, queue, engine, tasks }
    }

    /// Kills a node; its disk keeps what was durable and some of the rest.
    fn crash(&self, node: &Node, rng: &mut Rng) -> Arc<MemoryEngine> {
        self.network.crash(node.identity.node);
        node.tasks.abort_all();
        Arc::new(node.engine.crash(rng))
    }
}

/// The voters of every range, by those who hold the leases; `None` while a range has no leaseholder or is being changed.
fn voters(nodes: &[&Node]) -> Option<BTreeMap<RangeId, BTreeSet<NodeId>>> {
    let mut voters = BTreeMap::new();
    for range in nodes.iter().flat_map(|node| node.store.leaseholder_ranges()) {
        if range.replicas.iter().any(|replica| replica.role != ReplicaRole::Voter) {
            return None;
        }
        voters.insert(range.id, range.replicas.iter().map(|replica| replica.node).collect());
    }
    (!voters.is_empty()).then_some(voters)
}

#[tokio::test(start_paused = true)]
async fn one_node_becomes_three_and_heals() {
    let cluster = Cluster::new(QueueOptions::default());
    let one = cluster.start("one", "a", Arc::default(), None).await;
    eventually("the first leases", || one.store.leaseholder_ranges().len() == one.store.replicas().len()).await;
    let count = one.store.replicas().len();
    let two = cluster.start("two", "b", Arc::default(), None).await;
    let three = cluster.start("three", "c", Arc::default(), None).await;
    let everywhere = |want: &[&Node], on: &[&Node]| {
        let want: BTreeSet<NodeId> = want.iter().map(|node| node.identity.node).collect();
        voters(on).is_some_and(|voters| voters.len() == count && voters.values().all(|have| *have == want))
    };
    let all = [&one, &two, &three];
    eventually("every range on three nodes", || everywhere(&all, &all)).await;
    assert!(all.iter().all(|node| node.queue.status().under_replicated == 0));
    eventually("the first range is known everywhere", || {
        all.iter().all(|node| node.registry.first_range().is_some_and(|first| first.replicas.len() == 3))
    })
    .await;

    // A fourth node stands by in the region of the one that dies.
    let four = cluster.start("four", "b", Arc::default(), None).await;
    eventually("it is known", || one.registry.nodes().len() == 4).await;
    let disk = cluster.crash(&two, &mut Entropy::seeded(9).rng());
    let left = [&one, &three, &four];
    eventually("the dead one's replicas are replaced", || everywhere(&left, &left)).await;
    assert!(left.iter().all(|node| node.queue.status().under_replicated == 0));

    // When it comes back it finds that its replicas are gone, and lets go of them.
    let two = cluster.start("two", "b", disk, Some(two.identity)).await;
    eventually("it is live again", || one.registry.nodes().iter().all(|info| info.live)).await;
    let all = [&one, &two, &three, &four];
    let consistent = || {
        let Some(voters) = voters(&all) else { return false };
        let held: usize = all.iter().map(|node| node.store.replicas().len()).sum();
        voters.len() == count && voters.values().all(|have| have.len() == 3) && held == 3 * count
    };
    eventually("no replica too many is left anywhere", consistent).await;
}

/// Voters and other replicas of the range with `key`, by whoever leads it; `None` while nobody does, or it is being changed.
fn placed(nodes: &[&Node], key: &[u8]) -> Option<(BTreeSet<NodeId>, BTreeSet<NodeId>)> {
    let range = nodes.iter().flat_map(|node| node.store.leaseholder_ranges()).find(|range| range.span.contains(key))?;
    let of = |role: ReplicaRole| {
        range.replicas.iter().filter(|replica| replica.role == role).map(|replica| replica.node).collect::<BTreeSet<_>>()
    };
    range.replicas.iter().all(|replica| replica.role.stands()).then(|| (of(ReplicaRole::Voter), of(ReplicaRole::NonVoter)))
}

#[tokio::test(start_paused = true)]
async fn a_replica_that_does_not_vote_stays_and_follows() {
    let cluster = Cluster::new(QueueOptions::default());
    let config = SpanConfig { end: b"\x11".to_vec(), replicas: 4, ..SpanConfig::default() };
    cluster.records.0.lock().insert(span_config_key(b"\x10"), config.to_stored());
    let one = cluster.start("one", "a", Arc::default(), None).await;
    let two = cluster.start("two", "b", Arc::default(), None).await;
    let three = cluster.start("three", "c", Arc::default(), None).await;
    let four = cluster.start("four", "a", Arc::default(), None).await;
    let (key, behind) = (b"\x10row", b"\x12row");
    let ids = |nodes: &[&Node]| nodes.iter().map(|node| node.identity.node).collect::<BTreeSet<_>>();
    let all = [&one, &two, &three, &four];
    let stands = |nodes: &[&Node]| placed(nodes, key).is_some_and(|(voters, silent)| voters.len() == 3 && silent.len() == 1);
    eventually("three vote and one does not", || stands(&all)).await;
    eventually("there is a border where the wish ends", || {
        let here = all.iter().flat_map(|node| node.store.leaseholder_ranges());
        here.into_iter().any(|range| range.span.start[..] == *b"\x11")
            && placed(&all, behind).is_some_and(|(voters, silent)| voters.len() == 3 && silent.is_empty())
    })
    .await;

    // It reads the past like any other, though nothing is written there.
    let (_, silent) = placed(&all, key).unwrap();
    let holder = *all.iter().find(|node| silent.contains(&node.identity.node)).unwrap();
    let closed = |node: &Node| node.store.replica_for_key(key).map(|replica| replica.closed_timestamp());
    let before = one.store.clock().now().earliest;
    eventually("its closed timestamp follows", || closed(holder).is_some_and(|closed| closed > before)).await;

    // Its process ends, and it is there again afterwards.
    let rng = &mut Entropy::seeded(4).rng();
    let disk = cluster.crash(holder, rng);
    let address = ["one", "two", "three", "four"][holder.identity.node.0 as usize - 1];
    let again = cluster.start(address, "a", disk, Some(holder.identity)).await;
    let before = again.store.clock().now().earliest;
    eventually("it follows as ever", || closed(&again).is_some_and(|closed| closed > before)).await;
    let now: Vec<&Node> = all.iter().copied().filter(|node| node.identity != again.identity).chain([&again]).collect();
    assert_eq!(placed(&now, key).map(|(_, silent)| silent), Some(silent.clone()));

    // A voter dies for good: there is nobody else to take its place.
    let dead = *now.iter().find(|node| node.identity.node != again.identity.node && node.identity.node != one.identity.node).unwrap();
    cluster.crash(dead, rng);
    let left: Vec<&Node> = now.iter().copied().filter(|node| node.identity != dead.identity).collect();
    eventually("it votes now", || placed(&left, key) == Some((ids(&left), BTreeSet::new()))).await;
}

#[tokio::test(start_paused = true)]
async fn a_range_asked_for_too_much_is_split_where_that_halves_it() {
    let options = QueueOptions { split_requests: 500, split_after: Duration::from_secs(2), ..QueueOptions::default() };
    let cluster = Cluster::new(options);
    let one = cluster.start("one", "a", Arc::default(), None).await;
    let (two, three) = (cluster.start("two", "a", Arc::default(), None).await, cluster.start("three", "a", Arc::default(), None).await);
    let all = [&one, &two, &three];
    let settled = || voters(&all).is_some_and(|voters| voters.values().all(|have| have.len() == 3));
    eventually("every range on three nodes", settled).await;
    let row = |number: u64| Bytes::from([&b"\x10"[..], &number.to_be_bytes()].concat());
    let leader =
        |key: &[u8]| all.iter().find(|node| node.store.replica_for_key(key).is_some_and(|replica| replica.lease().is_ok())).copied();
    // Clients everywhere ask 2,000 times a second: for rows in order, each behind the last one, or for any.
    let ask = async |seconds: u64, ascending: bool| {
        for number in 0..seconds * 2000 {
            let key = row(if ascending { number } else { number.wrapping_mul(0x9e37_79b9_7f4a_7c15) });
            if let Some(replica) = leader(&key).and_then(|node| node.store.replica_for_key(&key))
                && replica.asked_by(NodeId((number % 3) as u32 + 1))
            {
                replica.asked_for(Touched { first: key.clone(), last: key, writes: true });
            }
            if number % 20 == 0 {
                tokio::time::sleep(10 * MS).await;
            }
        }
    };
    let split = || all.iter().map(|node| node.queue.ranges_halved()).sum::<u64>();
    ask(20, true).await;
    assert_eq!(split(), 0, "a split would only follow the last row");
    ask(20, false).await;
    assert!((1..=12).contains(&split()), "{} splits", split());
    let hot: Vec<_> = all.iter().flat_map(|node| node.store.hot_ranges()).filter(|hot| hot.requests > 100).collect();
    assert!(hot.iter().any(|hot| matches!(hot.shape, Some(LoadPattern::Halves(_)))), "{hot:?}");
}
