//! The assembly of one node's transactional layer.
//!
//! ```text
//!   Leaseholders::new(…)                    exists first: replication's RangeEvents
//!   … replication starts its store with it …
//!   Kv::start(host, transport, …)         router, coordinator, Service::Kv, background queues
//! ```

use std::sync::Arc;
use std::sync::atomic::AtomicU32;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_clock::{Clock, Entropy, TaskGroup};
use meridian_replication::api::{Directory, NodeId, RangeHost};
use meridian_replication::transport::{Handler, Service, Transport};
use rand::Rng as _;

use crate::broadcast::Broadcast;
use crate::config::Config;
use crate::coordinator::notifications::Notifications;
use crate::coordinator::object_locks::GatewayLocks;
use crate::coordinator::{Gateway, OwnersLease, Waits};
use crate::leaseholder::Leaseholders;
use crate::protect::{Protection, Rules};
use crate::router::{Parts, Registry, Router};
use crate::system::System;

use crate::kv::Kv;

/// What a node's transactional layer stands on.
pub struct Foundation {
    /// The ranges of this node.
    pub host: Arc<dyn RangeHost>,
    /// Other nodes.
    pub transport: Arc<dyn Transport>,
    /// Where range addressing begins.
    pub directory: Arc<dyn Directory>,
    /// Time.
    pub clock: Clock,
    /// Randomness.
    pub entropy: Entropy,
    /// The node's tasks.
    pub tasks: TaskGroup,
}

impl Kv {
    /// Assembles the layer over `leaseholders`, registers `Service::Kv` and starts the background queues.
    pub fn start(leaseholders: &Arc<Leaseholders>, on: Foundation, config: Config) -> Arc<Kv> {
        let registry = Arc::new(Registry::default());
        let version = on.transport.version();
        let broadcast = Broadcast { host: on.host.clone(), transport: on.transport.clone(), directory: on.directory.clone() };
        let parts = Parts {
            clock: on.clock.clone(),
            tasks: on.tasks.clone(),
            registry: registry.clone(),
            leaseholders: leaseholders.clone(),
            host: on.host.clone(),
            transport: on.transport.clone(),
            directory: on.directory,
        };
        let router = Router::new(parts, &on.entropy);
        registry.attach(Arc::downgrade(&router));
        leaseholders.attach(on.host, Arc::<Router>::downgrade(&router), &config);
        let counter = AtomicU32::new(on.entropy.fork("attempts").rng().random());
        let (owners, lease) = (AtomicU32::new(0), Arc::new(OwnersLease::default()));
        let protection = Protection::new(Rules { ttl: config.gc_ttl, age_max: config.snapshot_age_max }, config.collected_below);
        let (id, period, clock) = (router.node, config.gc_period, on.clock.clone());
        let gateway = Arc::new(Gateway {
            router,
            clock: on.clock,
            notifications: Notifications::new(config.memory.clone()),
            config,
            protection: protection.clone(),
            counter,
            owners,
            lease,
            object_locks: GatewayLocks::default(),
            count_queues: Default::default(),
            pending_raises: Default::default(),
            transaction_ids: Default::default(),
            waits: Waits::default(),
            unknown_commits: Default::default(),
            resolved: Default::default(),
            own_writes: Default::default(),
            range_groups: Default::default(),
        });
        on.transport.serve(Service::Kv, Arc::new(KvService { gateway: gateway.clone() }));
        on.tasks.spawn(leaseholders.clone().sweep_locks());
        on.tasks.spawn(leaseholders.clone().sweep_intents());
        on.tasks.spawn(leaseholders.clone().run_cache_eviction());
        on.tasks.spawn(leaseholders.clone().run_mark_eviction());
        let node = Arc::new(Kv { gateway, version, broadcast });
        let system = System::new(node.clone());
        let (versions, pieces) =
            (leaseholders.clone().collect_garbage(period, protection.clone(), system.clone()), leaseholders.clone().expire_pieces());
        let storage = node.gateway.clone().clean_abandoned_storage(system.clone());
        let choices = crate::auto_reads::run(node.clone());
        on.tasks.spawn(async move { _ = futures::future::join4(versions, pieces, storage, choices).await });
        on.tasks.spawn(protection.keep(id, system, clock));
        node
    }
}

/// The receiving side of `Service::Kv`.
struct KvService {
    gateway: Arc<Gateway>,
}

#[async_trait]
impl Handler for KvService {
    fn message(&self, _from: NodeId, body: Bytes) {
        self.gateway.router.hear(&body, &*self.gateway);
    }

    async fn call(&self, _from: NodeId, body: Bytes) -> Result<Bytes, String> {
        self.gateway.router.serve(&body, &*self.gateway).await
    }
}
