//! `meridian_replication`: descriptors, options and the transport. The tests of `node` run a store.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_clock::{Entropy, TaskGroup};
use meridian_replication::api::{
    AdminError, Locality, NodeId, NodeInfo, NotLeaseholder, ProposeError, RangeDescriptor, RangeId, ReplicaDescriptor, ReplicaId,
    ReplicaRole,
};
use meridian_replication::store::first_ranges;
use meridian_replication::transport::simulated::{SimulatedNetwork, SimulatedOptions};
use meridian_replication::transport::{Handler, Service, TrafficClass, Transport, TransportError};
use meridian_replication::{LivenessConfig, Store, StoreConfig};
use meridian_storage::{MemoryEngine, Span, StorageError};

use crate::simulated_clock;

has_fields! {
    RangeDescriptor { id: RangeId, span: Span, replicas: Vec<ReplicaDescriptor>, next_replica: ReplicaId, generation: u64, span_epoch: u64 }
    ReplicaDescriptor { node: NodeId, id: ReplicaId, role: ReplicaRole }
    NodeInfo { id: NodeId, rpc_address: String, sql_address: String, http_address: String, locality: Locality, live: bool }
    NotLeaseholder { range: RangeId, leader: Option<NodeId> }
    LivenessConfig { interval: Duration, duration: Duration, suspect: Duration }
    StoreConfig {
        workers: usize, liveness: LivenessConfig, closed_lag: Duration, tick: Duration, heartbeat_ticks: usize, election_ticks: usize,
        quiet_ticks: usize, flush_interval: Duration, flush_log_bytes: u64, flush_age: Duration, log_keep_entries: u64,
        range_max_bytes: u64, size_interval: Duration, merge_after: Duration, merge_requests: u64, snapshot_chunk_bytes: usize,
        snapshot_bytes_per_second: u64, max_proposals: usize
    }
}

has_variants! {
    ReplicaRole { Voter, Learner, Incoming, Outgoing, NonVoter }
    ProposeError { NotLeaseholder(NotLeaseholder), Ambiguous(RangeId), Overloaded(RangeId), Storage(StorageError) }
    AdminError { NotLeaseholder(NotLeaseholder), Invalid(String), Propose(ProposeError) }
    TransportError { Unreachable(NodeId), NoAnswer(NodeId), Full(NodeId), Refused(NodeId, String) }
}

struct Echo;

#[async_trait]
impl Handler for Echo {
    fn message(&self, _from: NodeId, _body: Bytes) {}

    async fn call(&self, _from: NodeId, body: Bytes) -> Result<Bytes, String> {
        if body.is_empty() { Err("empty".to_owned()) } else { Ok(body) }
    }
}

#[tokio::test(start_paused = true)]
async fn a_transport_calls_an_outside_handler() {
    let network = SimulatedNetwork::new(SimulatedOptions::default(), &Entropy::seeded(7));
    let add = |node: u32| -> Arc<dyn Transport> { network.add_node(NodeId(node), "eu-west", simulated_clock(), TaskGroup::new()) };
    let (caller, callee) = (add(1), add(2));
    network.connect_all();
    callee.serve(Service::Kv, Arc::new(Echo));
    let call = |body: &'static str| caller.call(NodeId(2), TrafficClass::Kv, Service::Kv, Bytes::from(body), Duration::from_secs(1));
    assert_eq!(call("hello").await, Ok(Bytes::from("hello")));
    assert_eq!(call("").await, Err(TransportError::Refused(NodeId(2), "empty".to_owned())));
    network.partition(NodeId(1), NodeId(2));
    assert!(call("hello").await.is_err());
}

#[test]
fn a_bootstrapped_store_has_an_identity() {
    let engine = MemoryEngine::new();
    assert!(Store::ident(&engine).unwrap().is_none());
    Store::bootstrap(&engine, NodeId(1), 42).unwrap();
    assert_eq!(Store::ident(&engine).unwrap().map(|ident| (ident.node, ident.cluster)), Some((NodeId(1), 42)));
    assert_eq!(first_ranges(NodeId(1))[0].replica_on(NodeId(1)).map(|replica| replica.role), Some(ReplicaRole::Voter));
}
