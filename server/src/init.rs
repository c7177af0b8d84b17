//! `meridian init`: tells one waiting node to found the cluster, or to join the one that is there.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use meridian_clock::{Clock, Entropy, SharedHostClock, TaskGroup};
use meridian_replication::registry::{self, Initialised};
use meridian_replication::transport::LatencyMatrix;
use meridian_replication::transport::grpc::{GrpcConfig, GrpcTransport, TlsPaths, TransportLimits};
use meridian_storage::{ActiveVersion, Version};

/// Asks the node that listens at `address` to found the cluster, over TLS if material is given. Tries until `limit` while the node is not up yet, or
/// while no majority of its join addresses answers. `alone`: it needs no majority.
pub(crate) async fn run(address: &str, limit: Duration, tls: Option<TlsPaths>, alone: bool) -> Result<()> {
    let (transport, tasks) = client(tls).await?;
    let deadline = tokio::time::Instant::now() + limit;
    let outcome = loop {
        match registry::init(&*transport, address, alone).await {
            Ok(outcome) => break Ok(outcome),
            Err(error) if error.is_final() || tokio::time::Instant::now() >= deadline => break Err(error),
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    };
    tasks.abort_all();
    match outcome.with_context(|| format!("asking {address} to found a cluster"))? {
        Initialised::Founded(us) => println!("cluster {:032x} founded by {}", us.cluster, us.node),
        Initialised::Joined(us) => {
            println!("nothing founded: there is a cluster, {:032x}, and the node joined it as {}", us.cluster, us.node)
        }
        Initialised::Member(us) => println!("nothing founded: the node is {} of cluster {:032x} already", us.node, us.cluster),
    }
    Ok(())
}

/// A transport for a command that only asks.
pub(crate) async fn client(tls: Option<TlsPaths>) -> Result<(Arc<GrpcTransport>, TaskGroup)> {
    // Its clock's reading is never used for a timestamp.
    let clock = Clock::new(Arc::new(SharedHostClock))?;
    let tasks = TaskGroup::new();
    let config = GrpcConfig {
        listen: ([127, 0, 0, 1], 0).into(),
        region: String::new(),
        latency: LatencyMatrix::new(),
        tls,
        limits: TransportLimits::default(),
        version: ActiveVersion::new(Version::OLDEST),
        gc_ttl: None,
    };
    Ok((GrpcTransport::start(config, clock, &Entropy::from_os(), tasks.clone()).await?, tasks))
}
