//! Who is in the cluster.
//!
//! **Ids and records** are data in ranges ([`records`]), written by compare-and-set through [`SystemKv`]. **Who is alive** is not: every node
//! tells every other `I am here` twice a second, with a digest of the records that it knows; whoever knows other ones answers with all of
//! them, and with the newest descriptor of the first range, where range addressing begins. So a node can find its way ([`Directory`])
//! before it can read a single range, and after all ranges have moved while it was away: it also keeps what it knew in its store. In a large
//! cluster a node tells only a few neighbours, which pass changes on (`overlay`).
//!
//! **Joining.**
//! ```text
//!   new node                           any member at a join address                ranges
//!      │  Join (call_address) ───────────────►│  compare-and-set last node id ─────►│
//!      │◄──────── node id, cluster id, nodes, first range                           │
//!      │  identity to its own store; heartbeats to all                              │
//!      │  its own record, once it can reach the ranges ────────────────────────────►│
//! ```
//! The first node of all is founded by `init` instead, as node 1, if nobody has a cluster yet ([`founding`]). Until a node has an identity it answers `Init`,
//! and the questions of founders, and nothing else.
//!
//! **Silence.** A node unheard for `live_window` is not live; unheard for `dead_after` it is dead and its replicas are replaced
//! (`placement`). When it comes back it is a member as before, but without those replicas. A node that was *removed* ([`Registry::remove`])
//! is told so by everyone it speaks to, and stands down ([`Registry::standing`]). One that is to leave is emptied first (`duty`).

mod advertised_address;
mod copysets;
mod duty;
mod foreign_cluster;
mod founding;
mod init;
mod messages;
mod overlay;
mod peer_count;
mod records;
mod rounds;
mod safe_stop;
mod table;
#[cfg(test)]
mod tests;
mod upgrade;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::{Entropy, TaskGroup};
use meridian_storage::Version;
use meridian_storage::engine::{Batch, Engine, Space, StorageError};
use parking_lot::Mutex;
use rand::Rng as _;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::allocator::Policy;
use crate::api::{Directory, Locality, NodeId, NodeInfo, RangeDescriptor, RangeHost, StoreUsage, SystemError, SystemKv};
use crate::copysets::Copysets;
pub use crate::node_status::{Duty, Health, NodeLoad, NodeStatus};
use crate::transport::{NOBODY, Service, Transport, TransportError};
pub use duty::{Member, Order, manage};
use founding::Founding;
pub use init::{Initialised, SET_ASIDE_META_KEY, init};
use overlay::Overlay;
use records::{Abilities, Answer, Call, Knowledge, Question, VERSION, decode, encode};
pub use records::{Addresses, ClusterRecord, Identity, NodeRecord, UpgradeStatus, cluster_key, last_node_key, node_key, node_span};
use rounds::{heartbeats, jittered, refreshes};
use table::Table;
pub use upgrade::upgrade;

/// Where, in `Space::Meta`, a store keeps what its node last knew of the cluster.
pub(crate) const KNOWLEDGE_META_KEY: &[u8] = &[0x10];
/// The node that founds a cluster.
pub const FOUNDER: NodeId = NodeId(1);
/// Each call of the joining protocol may take this long.
const CALL_DEADLINE: Duration = Duration::from_secs(5);
/// Attempts at a compare-and-set that others keep winning.
const RACES_MAX: usize = 100;

/// Times of the registry.
#[derive(Clone, Copy, Debug)]
pub struct RegistryOptions {
    /// Between two heartbeats.
    pub heartbeat: Duration,
    /// A node is live while it was heard of within this.
    pub live_window: Duration,
    /// A node that is silent for longer is dead.
    pub dead_after: Duration,
    /// Between two readings of the node records in ranges, and between two attempts to join.
    pub refresh: Duration,
    /// Between two attempts at the join addresses.
    pub retry: Duration,
    /// The active version rises by itself when nothing has held it back for so long.
    pub finish_upgrade_after: Duration,
    /// How long old versions of rows are kept, for others to compare.
    pub gc_ttl: Option<Duration>,
}

impl Default for RegistryOptions {
    fn default() -> Self {
        RegistryOptions {
            heartbeat: Duration::from_millis(500),
            live_window: Duration::from_secs(3),
            dead_after: Duration::from_secs(300),
            refresh: Duration::from_secs(10),
            retry: Duration::from_millis(500),
            finish_upgrade_after: Duration::from_secs(3600),
            gc_ttl: None,
        }
    }
}

/// Why a node could not take its place.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RegistryError {
    /// It was removed from the cluster.
    #[error("{0} was removed from the cluster; to use this machine again, start it with an empty data directory")]
    Removed(NodeId),
    /// The ranges that the node can reach are those of another cluster than its store's.
    #[error("this store belongs to cluster {ours:032x}, but the cluster it reached is {theirs:032x}")]
    OtherCluster { ours: u128, theirs: u128 },
    /// The node is live, so it cannot be removed.
    #[error("{0} is live; stop it before removing it")]
    StillLive(NodeId),
    /// There is no such node.
    #[error("{0} is not in the registry")]
    Unknown(NodeId),
    /// The ranges that hold the registry could not be reached, or hold something unreadable.
    #[error(transparent)]
    System(#[from] SystemError),
    /// The store could not be read or written.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// A peer answered with a refusal, or not at all.
    #[error("{address}: {error}")]
    Peer { address: String, error: TransportError },
}

/// How a node came by its identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Entrance {
    /// Its store had it.
    Restarted(Identity),
    /// It founded the cluster: the caller creates the first range, with one replica on this node.
    Founded(Identity),
    /// A member gave it.
    Joined(Identity),
}

impl Entrance {
    /// The identity.
    pub fn identity(&self) -> Identity {
        let (Entrance::Restarted(identity) | Entrance::Founded(identity) | Entrance::Joined(identity)) = self;
        *identity
    }
}

/// Whether this node still belongs to the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Standing {
    /// It does, as far as it knows.
    Member,
    /// It was removed: it must stop.
    Removed,
    /// It hears nobody of its cluster, and members of another one at its join addresses: it must not serve. Why, in a sentence.
    AmongStrangers(String),
}

/// One node's registry.
pub struct Registry {
    transport: Arc<dyn Transport>,
    engine: Arc<dyn Engine>,
    tasks: TaskGroup,
    options: RegistryOptions,
    entropy: Entropy,
    addresses: Addresses,
    locality: Locality,
    join: Vec<String>,
    identity: OnceLock<Identity>,
    founded: Notify,
    founding: Mutex<Founding>,
    /// Since when nothing has held the next version back.
    ready_to_rise: Mutex<Option<Instant>>,
    kv: OnceLock<Arc<dyn SystemKv>>,
    host: OnceLock<Arc<dyn RangeHost>>,
    table: Mutex<Table>,
    /// Locked after `table`.
    overlay: Mutex<Overlay>,
    /// The next heartbeats are due early.
    heartbeat_now: Arc<Notify>,
    copysets: Mutex<Arc<Copysets>>,
    /// What this node holds, and the requests a second that it answers.
    own_load: Mutex<(NodeLoad, u64)>,
    changes: watch::Sender<u64>,
    standing: watch::Sender<Standing>,
    duty: watch::Sender<Duty>,
    /// The records in ranges are to be read now.
    look: Arc<Notify>,
    /// How ranges are placed: decides whether a node can be spared.
    policy: OnceLock<Policy>,
}

impl Registry {
    /// The registry of a node that is about to start, and serves [`Service::Registry`] from now on. `join`: where other nodes may listen.
    #[expect(clippy::too_many_arguments, reason = "each is one seam of the node, named at the one call")]
    pub fn new(
        transport: Arc<dyn Transport>,
        engine: Arc<dyn Engine>,
        tasks: TaskGroup,
        options: RegistryOptions,
        entropy: &Entropy,
        addresses: Addresses,
        locality: Locality,
        join: Vec<String>,
    ) -> Result<Arc<Self>, RegistryError> {
        let mut table = Table::default();
        if let Some(bytes) = engine.get(Space::Meta, KNOWLEDGE_META_KEY)? {
            let known: Knowledge = decode(&bytes).map_err(StorageError::Corruption)?;
            known.records.into_iter().for_each(|record| _ = table.merge_record(record, Instant::now()));
            known.first_range.iter().for_each(|first| _ = table.merge_first_range(first));
        }
        let entropy = entropy.fork("registry");
        let founding = Founding::new(entropy.fork("claim").rng().random(), addresses.rpc.clone());
        let registry = Arc::new(Registry {
            transport,
            engine,
            tasks,
            options,
            entropy,
            addresses,
            locality,
            join,
            identity: OnceLock::new(),
            founded: Notify::new(),
            founding: Mutex::new(founding),
            ready_to_rise: Mutex::default(),
            kv: OnceLock::new(),
            host: OnceLock::new(),
            table: Mutex::new(table),
            overlay: Mutex::new(Overlay::new(NOBODY, 0, options.live_window)),
            heartbeat_now: Arc::default(),
            copysets: Mutex::default(),
            own_load: Mutex::default(),
            changes: watch::Sender::new(0),
            standing: watch::Sender::new(Standing::Member),
            duty: watch::Sender::new(Duty::default()),
            look: Arc::default(),
            policy: OnceLock::new(),
        });
        registry.transport.serve(Service::Registry, Arc::new(messages::Receiver(Arc::downgrade(&registry))));
        Ok(registry)
    }

    /// Gives the node its identity: the one in its store, or that of a new member, or of the founder once somebody asks for it
    /// (`init`). Tries for as long as it takes. From here on heartbeats go out; the caller writes the identity to the store.
    pub async fn establish(self: &Arc<Self>, known: Option<Identity>) -> Result<Entrance, RegistryError> {
        let entrance = match known {
            Some(identity) => {
                self.become_member(identity);
                self.wait_out_strangers().await;
                Entrance::Restarted(identity)
            }
            None => self.enter().await,
        };
        let us = self.identity()?;
        let record = {
            let mut table = self.table.lock();
            let known = table.record(us.node).map(|record| (record.incarnation, record.removed));
            if let Some((_, true)) = known {
                return Err(RegistryError::Removed(us.node));
            }
            let record = NodeRecord {
                id: us.node,
                addresses: self.addresses.clone(),
                locality: self.locality.clone(),
                incarnation: known.map_or(1, |(incarnation, _)| incarnation + 1),
                removed: false,
            };
            table.merge_record(record.clone(), Instant::now());
            record
        };
        tracing::info!(node = %us.node, cluster = format!("{:032x}", us.cluster), incarnation = record.incarnation, "identity established");
        let process = crate::hash::pair(self.entropy.fork("overlay").rng().random(), record.incarnation);
        *self.overlay.lock() = Overlay::new(us.node, process, self.options.live_window);
        self.connect_all();
        self.changed()?;
        let registry = Arc::downgrade(self);
        self.tasks.spawn(heartbeats(registry, self.options.heartbeat, self.entropy.fork("heartbeats").rng()));
        Ok(entrance)
    }

    /// Founds a cluster with this node as its first, at once (`start-single-node`). It has nobody to wait for with what this binary can write.
    pub fn found(&self) -> Result<Identity, String> {
        if let Some(identity) = self.identity.get() {
            return Err(format!("this node is {} of a cluster already", identity.node));
        }
        self.version().raise(Version::newest()).map_err(|error| error.to_string())?;
        let cluster = self.entropy.fork("cluster id").rng().random::<u128>().max(1);
        let identity = self.become_member(Identity { node: FOUNDER, cluster });
        self.founded.notify_one();
        Ok(identity)
    }

    /// Ranges can be reached from here on: answers `Join`, writes this node's record (trying until it succeeds) and keeps reading the others'.
    pub fn start(self: &Arc<Self>, kv: Arc<dyn SystemKv>, host: Arc<dyn RangeHost>) {
        let _ = self.kv.set(kv);
        let _ = self.host.set(host);
        let registry = Arc::downgrade(self);
        self.tasks.spawn(refreshes(registry, self.options, self.entropy.fork("refresh").rng()));
    }

    /// Takes a node that is not live out of the cluster for good.
    pub(crate) async fn remove(&self, node: NodeId) -> Result<(), RegistryError> {
        if self.health(node) == Health::Live {
            return Err(RegistryError::StillLive(node));
        }
        self.take_out(node).await
    }

    /// Takes a node out of the cluster for good. One that is live hears of it and stops.
    async fn take_out(&self, node: NodeId) -> Result<(), RegistryError> {
        let kv = self.kv()?;
        for _ in 0..RACES_MAX {
            let stored = kv.get(node_key(node)).await?.ok_or(RegistryError::Unknown(node))?;
            let mut record: NodeRecord = decode(&stored).map_err(SystemError)?;
            (record.removed, record.incarnation) = (true, record.incarnation + 1);
            if kv.compare_and_set(node_key(node), Some(stored), Some(encode(&record))).await? {
                self.learn(Knowledge { records: vec![record], first_range: None })?;
                return Ok(());
            }
        }
        Err(SystemError(format!("the record of {node} keeps changing")).into())
    }

    /// What this node holds, and the requests a second that it answers, for its next heartbeat.
    pub(crate) fn set_load(&self, load: NodeLoad, requests: u64) {
        *self.own_load.lock() = (load, requests);
    }

    /// Notes the usage of this node's store for its next heartbeat, and returns that of all stores.
    pub(crate) fn exchange_usage(&self, own: Option<StoreUsage>) -> BTreeMap<NodeId, StoreUsage> {
        let mut table = self.table.lock();
        table.set_usage(self.transport.local(), own);
        table.usages()
    }

    /// How the ranges of this cluster are placed. Once.
    pub(crate) fn set_policy(&self, policy: Policy) {
        let _ = self.policy.set(policy);
    }

    /// A descriptor of the first range that this node has applied.
    pub fn publish_first_range(&self, descriptor: &RangeDescriptor) {
        if self.table.lock().merge_first_range(descriptor)
            && let Err(error) = self.changed()
        {
            tracing::warn!("could not keep what is known of the cluster: {error}");
        }
    }

    /// Raised whenever nodes, their health or the first range change.
    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    /// Wakes those who wait for changes.
    pub(crate) fn tell_news(&self) {
        self.changes.send_modify(|_| {});
    }

    /// Whether this node was removed.
    pub fn standing(&self) -> watch::Receiver<Standing> {
        self.standing.subscribe()
    }

    /// How `node` does.
    pub(crate) fn health(&self, node: NodeId) -> Health {
        self.health_in(&self.table.lock(), node, Instant::now())
    }

    fn health_in(&self, table: &Table, node: NodeId, now: Instant) -> Health {
        let is_own = self.identity.get().is_some_and(|us| us.node == node);
        if is_own { Health::Live } else { table.health(node, now, self.options.live_window, self.options.dead_after) }
    }

    fn info(&self, table: &Table, record: &NodeRecord, now: Instant) -> NodeInfo {
        NodeInfo {
            id: record.id,
            rpc_address: record.addresses.rpc.clone(),
            sql_address: record.addresses.sql.clone(),
            http_address: record.addresses.http.clone(),
            locality: record.locality.clone(),
            live: self.health_in(table, record.id, now) == Health::Live,
        }
    }

    /// All nodes, by id.
    pub fn statuses(&self) -> Vec<NodeStatus> {
        let us = self.identity.get().map(|us| us.node);
        let (own_load, own_requests) = *self.own_load.lock();
        let (table, now) = (self.table.lock(), Instant::now());
        let status = |record: &NodeRecord| {
            let (id, own) = (record.id, us == Some(record.id));
            let health = self.health_in(&table, id, now);
            let (load, requests) = if own { (own_load, own_requests) } else { (table.load(id), table.requests(id)) };
            NodeStatus { id, locality: record.locality.clone(), health, load, requests, duty: table.duty(id) }
        };
        table.records().map(status).collect()
    }

    /// All nodes, with a peer whose disk is impaired counted as not live: it must get no lease and no replica, and a quorum must not depend on it.
    pub(crate) fn placement_statuses(&self) -> Vec<NodeStatus> {
        let mut statuses = self.statuses();
        let Some(host) = self.host.get() else { return statuses };
        for status in statuses.iter_mut().filter(|status| status.id != host.node() && host.has_impaired_disk(status.id)) {
            status.health = status.health.max(Health::Suspect);
        }
        statuses
    }

    fn identity(&self) -> Result<Identity, RegistryError> {
        self.identity.get().copied().ok_or_else(|| SystemError("this node has no identity yet".into()).into())
    }

    pub(crate) fn kv(&self) -> Result<&Arc<dyn SystemKv>, SystemError> {
        self.kv.get().ok_or_else(|| SystemError("this node cannot reach the ranges yet".into()))
    }

    fn become_member(&self, identity: Identity) -> Identity {
        let identity = *self.identity.get_or_init(|| identity);
        self.transport.assume_cluster(identity.cluster);
        self.transport.assume_identity(identity.node);
        identity
    }

    /// Asks around for an id until one is given or somebody founds the cluster here.
    async fn enter(&self) -> Entrance {
        let mut rng = self.entropy.fork("join").rng();
        // By address: a line is logged when its answer changes.
        let mut told = BTreeMap::new();
        loop {
            for address in &self.others() {
                if let Some(founder) = self.identity.get() {
                    return Entrance::Founded(*founder);
                }
                let asked = Instant::now();
                match self.ask(address, &Call::of(Question::Join { version: VERSION })).await {
                    Ok(Answer::Welcome { identity, knowledge }) => {
                        // Founded in the meantime: that identity stands, and the one just given is wasted.
                        let ours = self.become_member(identity);
                        if ours != identity {
                            return Entrance::Founded(ours);
                        }
                        self.merge(knowledge);
                        return Entrance::Joined(identity);
                    }
                    Ok(other) => tracing::warn!(address, "unexpected answer to a join: {other:?}"),
                    Err(error) => {
                        let why = error.to_string();
                        if told.insert(address.clone(), why.clone()).as_ref() != Some(&why) {
                            tracing::info!("cannot join yet: {why}");
                        }
                        if error.is_no_cluster() {
                            self.founding.lock().without_cluster(address, asked);
                        }
                    }
                }
            }
            tokio::select! {
                biased;
                () = self.founded.notified() => {
                    if let Some(founder) = self.identity.get() {
                        return Entrance::Founded(*founder);
                    }
                }
                () = tokio::time::sleep(jittered(self.options.retry, &mut rng)) => {}
            }
        }
    }

    /// The join addresses but this node's own, and where somebody founds the cluster.
    fn others(&self) -> Vec<String> {
        let founder = self.founding.lock().promised().map(str::to_owned);
        let known = founder.filter(|founder| !self.join.contains(founder));
        self.join.iter().filter(|address| **address != self.addresses.rpc).cloned().chain(known).collect()
    }

    async fn ask(&self, address: &str, call: &Call) -> Result<Answer, RegistryError> {
        let failed = |error| RegistryError::Peer { address: address.into(), error };
        let answer = self.transport.call_address(address, Service::Registry, call.encode(), CALL_DEADLINE).await.map_err(failed)?;
        Ok(decode(&answer).map_err(SystemError)?)
    }

    /// Writes this node's record, and the founder's notes if they are missing.
    async fn register(&self) -> Result<(), RegistryError> {
        let (us, kv) = (self.identity()?, self.kv()?);
        let cluster = encode(&ClusterRecord { id: us.cluster, version: VERSION });
        if us.node == FOUNDER && kv.get(cluster_key()).await?.is_none() {
            kv.compare_and_set(cluster_key(), None, Some(cluster)).await?;
        }
        if let Some(stored) = kv.get(cluster_key()).await? {
            let theirs = decode::<ClusterRecord>(&stored).map_err(SystemError)?.id;
            if theirs != us.cluster {
                return Err(RegistryError::OtherCluster { ours: us.cluster, theirs });
            }
        }
        for _ in 0..RACES_MAX {
            let stored = kv.get(node_key(us.node)).await?;
            let known = stored.as_deref().map(NodeRecord::from_stored).transpose().map_err(SystemError)?;
            // A restart ends draining, and does not end leaving.
            let duty = known.as_ref().map(|(_, abilities)| abilities.duty).filter(|duty| *duty == Duty::Leaving).unwrap_or_default();
            let known = known.map(|(record, _)| record);
            if known.as_ref().is_some_and(|record| record.removed) {
                return Err(RegistryError::Removed(us.node));
            }
            let Some(mut own) = self.table.lock().record(us.node).cloned() else { return Err(RegistryError::Unknown(us.node)) };
            own.incarnation = own.incarnation.max(known.map_or(0, |record| record.incarnation + 1));
            let gc_ttl_ms = self.options.gc_ttl.map(|ttl| u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX));
            let abilities = Abilities { newest: Some(Version::newest()), gc_ttl_ms, duty };
            if kv.compare_and_set(node_key(us.node), stored, Some(own.to_stored(abilities))).await? {
                return self.learn(Knowledge { records: vec![own], first_range: None });
            }
        }
        Err(SystemError(format!("the record of {} keeps changing", us.node)).into())
    }

    /// Gives out the next node id.
    async fn allocate(&self) -> Result<NodeId, RegistryError> {
        let kv = self.kv()?;
        for _ in 0..RACES_MAX {
            let stored = kv.get(last_node_key()).await?;
            let last = stored.as_deref().map_or(Ok(FOUNDER.0), decode).map_err(SystemError)?;
            let next = last.checked_add(1).ok_or_else(|| SystemError("node ids are used up".into()))?;
            if kv.compare_and_set(last_node_key(), stored, Some(encode(&next))).await? {
                return Ok(NodeId(next));
            }
        }
        Err(SystemError("too many nodes join at once".into()).into())
    }

    /// Takes in what somebody knows; keeps, connects and tells if it is news.
    fn learn(&self, knowledge: Knowledge) -> Result<(), RegistryError> {
        if self.merge(knowledge) {
            self.connect_all();
            self.changed()?;
        }
        Ok(())
    }

    fn merge(&self, knowledge: Knowledge) -> bool {
        let us = self.identity.get().map(|us| us.node);
        let (mut table, now) = (self.table.lock(), Instant::now());
        let before = table.version();
        for record in knowledge.records {
            if us == Some(record.id) && record.removed {
                self.stand_down();
            }
            table.merge_record(record, now);
        }
        if let Some(first) = &knowledge.first_range {
            table.merge_first_range(first);
        }
        // Whatever others remember of this node, its present self is the newest.
        if let Some(mut own) = us.and_then(|us| table.record(us)).cloned()
            && !own.removed
            && (own.addresses != self.addresses || own.locality != self.locality)
        {
            own =
                NodeRecord { addresses: self.addresses.clone(), locality: self.locality.clone(), incarnation: own.incarnation + 1, ..own };
            table.merge_record(own, now);
        }
        table.version() != before
    }

    fn stand_down(&self) {
        if self.standing.send_replace(Standing::Removed) == Standing::Member {
            tracing::error!("this node was removed from the cluster and stands down");
        }
    }

    /// This node was told that it was removed: it says so when it is started again, whomever it can reach then.
    fn keep_removed(&self) {
        let us = self.transport.local();
        {
            let mut table = self.table.lock();
            if let Some(own) = table.record(us).cloned() {
                table.merge_record(NodeRecord { removed: true, ..own }, Instant::now());
            }
        }
        self.stand_down();
        if let Err(error) = self.changed() {
            tracing::warn!("could not keep what is known of the cluster: {error}");
        }
    }

    fn connect_all(&self) {
        let us = self.transport.local();
        let peers: Vec<_> =
            self.table.lock().records().filter(|r| r.id != us && !r.removed).map(|r| (r.id, r.addresses.rpc.clone())).collect();
        for (node, address) in peers {
            self.transport.connect(node, &address);
        }
    }

    /// Stores the present table and wakes those who wait for news.
    fn changed(&self) -> Result<(), StorageError> {
        let (version, knowledge) = {
            let table = self.table.lock();
            (table.version(), table.knowledge())
        };
        let mut batch = Batch::new();
        batch.put(Space::Meta, Bytes::from_static(KNOWLEDGE_META_KEY), encode(&knowledge));
        self.changes.send_replace(version);
        self.engine.apply(&batch)
    }
}

impl Directory for Registry {
    fn first_range(&self) -> Option<Arc<RangeDescriptor>> {
        self.table.lock().first_range()
    }

    fn nodes(&self) -> Vec<NodeInfo> {
        let (table, now) = (self.table.lock(), Instant::now());
        table.records().map(|record| self.info(&table, record, now)).collect()
    }

    fn node(&self, id: NodeId) -> Option<NodeInfo> {
        let table = self.table.lock();
        table.record(id).map(|record| self.info(&table, record, Instant::now()))
    }

    fn node_count(&self) -> usize {
        self.table.lock().count()
    }

    fn scarce_room(&self) -> Option<u64> {
        let mut usages = self.table.lock().usages();
        usages.retain(|node, usage| usage.is_nearly_full() && self.node(*node).is_some_and(|node| node.live));
        usages.values().filter_map(|usage| usage.available).min()
    }
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registry").field("identity", &self.identity.get()).finish_non_exhaustive()
    }
}
