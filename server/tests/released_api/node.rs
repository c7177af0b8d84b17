//! `meridian`: a whole node in this process, over the simulated network.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use meridian::node::{Foundation, Node, StartError};
use meridian_clock::{Clock, Entropy, SharedHostClock, TaskGroup};
use meridian_replication::StoreConfig;
use meridian_replication::api::{Locality, NodeId};
use meridian_replication::placement::QueueOptions;
use meridian_replication::registry::{Addresses, RegistryError, RegistryOptions};
use meridian_replication::transport::simulated::{SimulatedNetwork, SimulatedOptions};
use meridian_storage::{LogWriterMode, MemoryEngine, StorageError};
use meridian_txn::Config;

use crate::in_real_time;
use crate::session::{CREATE_ITEM, open, query};

has_fields! {
    RegistryOptions {
        heartbeat: Duration, live_window: Duration, dead_after: Duration, refresh: Duration, retry: Duration,
        finish_upgrade_after: Duration, gc_ttl: Option<Duration>
    }
    QueueOptions {
        policy: _, interval: Duration, concurrency: usize, step_deadline: Duration, balance_moves: u64, retry_min: Duration,
        retry_max: Duration, look: Duration, split_requests: u64, split_after: Duration, merge_look: Duration
    }
}

has_variants! {
    StartError { Storage(StorageError), Registry(RegistryError), Found(String) }
}

/// Founds a cluster of one node, and waits until it has a catalog.
pub async fn start(spill_dir: &Path) -> Node {
    let (clock, entropy, tasks) = (Clock::alone(Arc::new(SharedHostClock), None).unwrap(), Entropy::seeded(7), TaskGroup::new());
    let network = SimulatedNetwork::new(SimulatedOptions::default(), &entropy);
    let foundation = Foundation {
        engine: Arc::new(MemoryEngine::new()),
        log_mode: LogWriterMode::Thread,
        transport: network.attach("first", "eu-west", clock.clone(), tasks.clone()),
        clock,
        entropy,
        tasks,
        addresses: Addresses { rpc: "first".to_owned(), sql: String::new(), http: String::new() },
        locality: Locality(vec![("region".to_owned(), "eu-west".to_owned())]),
        join: Vec::new(),
        found: true,
        spill_dir: spill_dir.to_owned(),
        registry: RegistryOptions::default(),
        store: StoreConfig::default(),
        placement: QueueOptions::default(),
        txn: Config::default(),
    };
    let node = Node::start(foundation).await.unwrap();
    let bootstrap = async {
        let mut attempts = tokio::time::interval(Duration::from_millis(20));
        while node.database.bootstrap().await.is_err() {
            attempts.tick().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), bootstrap).await.unwrap();
    node
}

#[test]
fn a_node_founds_a_cluster_and_serves_sql() {
    in_real_time(|| async {
        let directory = tempfile::tempdir().unwrap();
        let node = start(directory.path()).await;
        assert_eq!([node.id(), node.identity.node, node.store.node_id()], [NodeId(1); 3]);
        node.database.probe().await.unwrap();
        let mut session = open(&node.database).await;
        query(&mut session, CREATE_ITEM).await.unwrap();
        query(&mut session, "INSERT INTO item VALUES (1, 'saw')").await.unwrap();
        assert_eq!(query(&mut session, "SELECT name FROM item").await.unwrap(), ["saw"]);
        session.close().await;
        node.give_leases_away(Duration::from_secs(1)).await;
        node.tasks.abort_all();
    });
}
