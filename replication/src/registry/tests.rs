//! Whole registries on the simulated network: foundings that race, and the rise of the version. Ranges are one shared map.

use std::collections::BTreeMap;

use async_trait::async_trait;
use meridian_clock::Clock;
use meridian_storage::{ActiveVersion, Key, MemoryEngine, Span};

use super::*;
use crate::api::{RangeId, RangeReplica};
use crate::transport::simulated::{SimulatedNetwork, SimulatedOptions, SimulatedTime};

#[derive(Debug, Default)]
struct Ranges(Mutex<BTreeMap<Key, Bytes>>);

#[async_trait]
impl SystemKv for Ranges {
    async fn get(&self, key: Key) -> Result<Option<Bytes>, SystemError> {
        Ok(self.0.lock().get(&key).cloned())
    }
    async fn scan(&self, span: Span) -> Result<Vec<(Key, Bytes)>, SystemError> {
        Ok(self.0.lock().range(span.start..span.end).map(|(k, v)| (k.clone(), v.clone())).collect())
    }
    async fn compare_and_set(&self, key: Key, expected: Option<Bytes>, new: Option<Bytes>) -> Result<bool, SystemError> {
        let mut kv = self.0.lock();
        let same = kv.get(&key) == expected.as_ref();
        if let (true, Some(value)) = (same, new) {
            kv.insert(key, value);
        }
        Ok(same)
    }
}

/// A node without replicas.
#[derive(Debug)]
struct Host(NodeId, Arc<dyn Engine>);

impl RangeHost for Host {
    fn node(&self) -> NodeId {
        self.0
    }
    fn engine(&self) -> &Arc<dyn Engine> {
        &self.1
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

struct World {
    network: SimulatedNetwork,
    time: SimulatedTime,
    ranges: Arc<Ranges>,
    entropy: Entropy,
}

impl World {
    fn new(seed: u64, loss: f64) -> Self {
        let entropy = Entropy::seeded(seed);
        let options = SimulatedOptions { loss, ..SimulatedOptions::default() };
        World { network: SimulatedNetwork::new(options, &entropy), time: SimulatedTime::start(), ranges: Arc::default(), entropy }
    }

    fn transport(&self, address: &str, version: ActiveVersion) -> (Arc<dyn Transport>, TaskGroup) {
        let (tasks, clock) = (TaskGroup::new(), Clock::new(self.time.clock(Duration::from_millis(1))).unwrap());
        (self.network.attach_at(address, "", clock, tasks.clone(), version), tasks)
    }

    /// Starts a node that joins by way of all `nodes`, and gives it its ranges once it has an identity.
    async fn start(&self, node: usize, nodes: usize, version: ActiveVersion, known: Option<Identity>) -> (Entrance, Arc<Registry>) {
        let (address, engine): (_, Arc<dyn Engine>) = (name(node), Arc::new(MemoryEngine::new()));
        let (transport, tasks) = self.transport(&address, version);
        let addresses = Addresses { rpc: address.clone(), ..Addresses::default() };
        let (join, entropy) = ((0..nodes).map(name).collect(), self.entropy.fork(&address));
        let options = RegistryOptions { refresh: Duration::from_secs(1), ..RegistryOptions::default() };
        let registry = Registry::new(transport, engine.clone(), tasks, options, &entropy, addresses, Locality::default(), join).unwrap();
        let entrance = registry.establish(known).await.unwrap();
        registry.start(self.ranges.clone(), Arc::new(Host(entrance.identity().node, engine)));
        (entrance, registry)
    }

    /// `meridian init`, as the command does it.
    async fn init(&self, from: &str, node: usize) -> Initialised {
        let (client, _tasks) = self.transport(from, ActiveVersion::new(Version::OLDEST));
        loop {
            if let Ok(outcome) = init(&*client, &name(node), false).await {
                return outcome;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}

fn name(node: usize) -> String {
    format!("node-{node}")
}

#[tokio::test(start_paused = true)]
async fn however_many_are_told_to_found_there_is_one_cluster() {
    for seed in 0..60 {
        let world = World::new(seed, [0.0, 0.1, 0.3][seed as usize % 3]);
        let mut rng = world.entropy.fork("scenario").rng();
        let nodes = rng.random_range(1..=5);
        let starts: Vec<u64> = (0..nodes).map(|_| rng.random_range(0..3000)).collect();
        // Some are told at the same moment, some while others are not up yet, some twice.
        let inits: Vec<(usize, u64)> = (0..=nodes).map(|_| (rng.random_range(0..nodes), rng.random_range(0..4) * 700)).collect();
        let nodes_up = futures::future::join_all(starts.iter().enumerate().map(|(node, at)| {
            let world = &world;
            async move {
                tokio::time::sleep(Duration::from_millis(*at)).await;
                world.start(node, nodes, ActiveVersion::new(Version::OLDEST), None).await
            }
        }));
        let told = futures::future::join_all(inits.iter().enumerate().map(|(client, (node, at))| {
            let world = &world;
            async move {
                tokio::time::sleep(Duration::from_millis(*at)).await;
                world.init(&format!("client-{client}"), *node).await
            }
        }));
        let both = tokio::time::timeout(Duration::from_secs(600), futures::future::join(nodes_up, told)).await;
        let (entrances, told) = both.unwrap_or_else(|_| panic!("seed {seed}: no cluster came about"));
        let founders = entrances.iter().filter(|(entrance, _)| matches!(entrance, Entrance::Founded(_))).count();
        assert_eq!(founders, 1, "seed {seed}: {:?}", entrances.iter().map(|(entrance, _)| entrance).collect::<Vec<_>>());
        let clusters: std::collections::BTreeSet<u128> = told
            .iter()
            .map(|outcome| match outcome {
                Initialised::Founded(us) | Initialised::Joined(us) | Initialised::Member(us) => us.cluster,
            })
            .collect();
        assert_eq!(clusters.len(), 1, "seed {seed}: {told:?}");
    }
}

/// A cluster of the release before, whose nodes all run this binary by now, or almost.
#[tokio::test(start_paused = true)]
async fn the_version_rises_when_every_node_can_and_everybody_hears_of_it() {
    let world = World::new(7, 0.0);
    let identity = |node: u32| Some(Identity { node: NodeId(node), cluster: 5 });
    let mut nodes = Vec::new();
    for node in 0..3 {
        nodes.push(world.start(node, 3, ActiveVersion::new(Version::OLDEST_SERVED), identity(node as u32 + 1)).await.1);
    }
    let (client, _tasks) = world.transport("client", ActiveVersion::new(Version::OLDEST));
    let ask = async |finish, without| upgrade(&*client, "node-1", finish, without).await.unwrap();
    tokio::time::sleep(Duration::from_secs(5)).await;

    // Node 3 has gone back.
    let going_back = |world: &World| {
        let mut kv = world.ranges.0.lock();
        let (record, abilities) = NodeRecord::from_stored(&kv[&node_key(NodeId(3))]).unwrap();
        kv.insert(node_key(NodeId(3)), record.to_stored(records::Abilities { newest: Some(Version::OLDEST_SERVED), ..abilities }))
    };
    let with_abilities = going_back(&world).unwrap();
    let status = ask(true, vec![]).await;
    assert_eq!((status.active, status.next), (Version::OLDEST_SERVED, Some(Version(Version::OLDEST_SERVED.0 + 1))));
    assert!(status.held_back.len() == 1 && status.held_back[0].starts_with("n3 runs a binary"), "{status:?}");

    // It has come, but is down: nobody knows with what it returns.
    world.ranges.0.lock().insert(node_key(NodeId(3)), with_abilities);
    world.network.crash(NodeId(3));
    tokio::time::sleep(Duration::from_secs(5)).await;
    let status = ask(true, vec![]).await;
    assert!(status.active == Version::OLDEST_SERVED && status.held_back[0].starts_with("n3 is down"), "{status:?}");

    // An operator knows that it never will.
    let status = ask(true, vec![NodeId(3)]).await;
    assert_eq!((status.active, status.next, status.held_back), (Version::NEWEST, None, vec![]));
    assert_eq!(decode::<Version>(&world.ranges.0.lock()[&records::version_key()]).unwrap(), Version::NEWEST);
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(nodes[0].version().allows(Version::NEWEST), "by a frame of the node that was asked");
}

#[tokio::test(start_paused = true)]
async fn the_version_rises_by_itself_after_a_while() {
    let world = World::new(8, 0.0);
    let identity = |node: u32| Some(Identity { node: NodeId(node), cluster: 5 });
    let (_, one) = world.start(0, 2, ActiveVersion::new(Version::OLDEST), identity(1)).await;
    let (_, two) = world.start(1, 2, ActiveVersion::new(Version::OLDEST), identity(2)).await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!([one.version().get(), two.version().get()], [Version::OLDEST_SERVED; 2], "the first step does not wait");
    tokio::time::sleep(Duration::from_secs(3500)).await;
    assert_eq!(one.version().get(), Version::OLDEST_SERVED);
    tokio::time::sleep(Duration::from_secs(200)).await;
    assert!(one.version().allows(Version::NEWEST) && two.version().allows(Version::NEWEST));
}
