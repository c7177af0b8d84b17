//! One simulated node: the real replication and transaction layers over a simulated disk, clock and network.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use meridian_clock::{Clock, Entropy, SimulatedClock, TaskGroup};
use meridian_replication::api::{Locality, NodeId, RangeHost as _};
use meridian_replication::placement::{Policy, QueueOptions, ReplicateQueue};
use meridian_replication::registry::{Addresses, Entrance, Identity, Registry, RegistryOptions};
use meridian_replication::store::time_mark;
use meridian_replication::transport::Transport;
use meridian_replication::transport::simulated::SimulatedNetwork;
use meridian_replication::{Store, StoreConfig};
use meridian_storage::cold::ColdEngine;
use meridian_storage::disk_reads::ReadSpeed;
use meridian_storage::engine::Engine;
use meridian_storage::log_writer::{LogWriter, LogWriterMode, SyncTime};
use meridian_storage::memory::MemoryEngine;
use meridian_txn::{Config, Foundation, Kv, Leaseholders, System};

use parking_lot::Mutex;

use super::archive::ArchivingDisk;
use super::observer::{LeaseObserver, Watched};
use super::plan::Plan;
use super::program::AsTheyAre;
use super::{merges, wishes};

/// How often the first range's descriptor is offered to the registry.
const FIRST_RANGE_INTERVAL: Duration = Duration::from_millis(200);

/// With this many bytes for all timestamp caches, the marks of running transactions are evicted.
const TINY_TIMESTAMP_CACHES: usize = 2 << 10;
/// What a cache miss takes with `--cold`, by seed and start of the process.
const READ_LATENCIES: [Duration; 3] = [Duration::from_millis(1), Duration::from_millis(3), Duration::from_millis(10)];

/// What outlives a process: its machine.
pub struct Machine {
    /// Where its process listens, unless it has moved.
    pub address: String,
    /// How often its node has come back as another, which listens elsewhere.
    pub moves: AtomicU64,
    /// Its region.
    pub region: String,
    /// The same, with its zone if it has one.
    pub locality: Locality,
    /// Its physical clock, which no crash resets.
    pub clock: Arc<SimulatedClock>,
    /// What a sync of its disk takes, in microseconds.
    pub sync_micros: Arc<AtomicU64>,
    /// Where versions are kept that its node has collected; one for all.
    pub archive: Arc<MemoryEngine>,
    /// The target of backups; one for all.
    #[cfg(feature = "sql")]
    pub bucket: Arc<super::sql::Bucket>,
}

/// A process.
pub struct Process {
    /// Its identity.
    pub identity: Identity,
    /// Its replicas.
    pub store: Arc<Store>,
    /// The key-value store as it serves it.
    pub kv: Arc<Kv>,
    /// Its disk.
    pub engine: Arc<MemoryEngine>,
    /// SQL as it serves it, in a run with SQL.
    #[cfg(feature = "sql")]
    sql: Option<super::sql::Gateway>,
    pub(super) tasks: TaskGroup,
    _queue: Arc<ReplicateQueue>,
}

impl Process {
    /// Starts a process on `machine` over the disk `engine`; `incarnation` counts its starts. Returns once it has an identity.
    pub async fn start(
        plan: &Plan,
        network: &SimulatedNetwork,
        machine: &Machine,
        engine: Arc<MemoryEngine>,
        incarnation: u64,
        join: Vec<String>,
        observer: &Arc<Mutex<LeaseObserver>>,
    ) -> anyhow::Result<Process> {
        let tasks = TaskGroup::new();
        let clock = match plan.is_alone() {
            true => Clock::alone(machine.clock.clone(), time_mark(&*engine)?)?,
            false => Clock::new(machine.clock.clone())?,
        };
        let address = machine.listens_at();
        let entropy = Entropy::seeded(plan.seed).fork(&format!("{address} {incarnation}"));
        let transport: Arc<dyn Transport> = network.attach(&address, &machine.region, clock.clone(), tasks.clone());
        let disk: Arc<dyn Engine> = match plan.ttl {
            Some(_) => ArchivingDisk::new(engine.clone(), machine.archive.clone()),
            None => engine.clone(),
        };
        let speed = ReadSpeed::Simulated(READ_LATENCIES[(plan.seed + incarnation) as usize % READ_LATENCIES.len()]);
        let disk = if plan.overrides.cold { Arc::new(ColdEngine::new(disk, speed)) } else { disk };
        let known = Store::ident(&*disk)?.map(|ident| Identity { node: ident.node, cluster: ident.cluster });
        let addresses = Addresses { rpc: address, ..Default::default() };
        let (locality, options) = (machine.locality.clone(), registry_options(plan));
        let founds = join.is_empty() && known.is_none();
        let registry = Registry::new(transport.clone(), disk.clone(), tasks.clone(), options, &entropy, addresses, locality, join)?;
        if founds {
            registry.found().map_err(anyhow::Error::msg)?;
        }
        let entrance = registry.establish(known).await.context("establishing the identity")?;
        let identity = entrance.identity();
        match entrance {
            Entrance::Restarted(_) => {}
            Entrance::Founded(_) => Store::bootstrap(&*disk, identity.node, identity.cluster)?,
            Entrance::Joined(_) => Store::initialise(&*disk, identity.node, identity.cluster)?,
        }
        let mode = LogWriterMode::Task { sync_time: SyncTime::Variable(machine.sync_micros.clone()) };
        let log = LogWriter::start(disk.clone(), &tasks, mode);
        let leaseholders = Leaseholders::new(clock.clone(), tasks.clone(), &entropy);
        let config = StoreConfig {
            workers: plan.workers,
            log_keep_entries: plan.log_keep_entries,
            flush_interval: plan.flush_interval,
            flush_log_bytes: 0,
            range_max_bytes: plan.range_max_bytes,
            size_interval: Duration::from_millis(700),
            snapshot_chunk_bytes: 4 << 10,
            merge_after: merges::merge_after(plan),
            lead_margin: super::ahead::lead_margin(plan),
            ..StoreConfig::default()
        };
        let (fork, events) = (entropy.fork("store"), Arc::new(Watched { inner: leaseholders.clone(), observer: observer.clone() }));
        let store = Store::start(config, disk, log, transport.clone(), clock.clone(), fork, tasks.clone(), events)?;
        if plan.monitors_disks() {
            store.monitor_disk();
        }
        let foundation = Foundation {
            host: store.clone(),
            transport,
            directory: registry.clone(),
            clock,
            entropy: entropy.fork("txn"),
            tasks: tasks.clone(),
        };
        let kv = Kv::start(&leaseholders, foundation, txn_config(plan));
        if plan.overrides.evict {
            kv.limit_timestamp_caches(TINY_TIMESTAMP_CACHES);
        }
        if !plan.has_sql() {
            kv.register_programs(Arc::new(AsTheyAre));
        }
        let system = System::new(kv.clone());
        tasks.spawn(offer_first_range(store.clone(), registry.clone()));
        store.set_system_kv(system.clone());
        registry.start(system, store.clone());
        let options = queue_options(plan);
        let queue = ReplicateQueue::start(store.clone(), registry.clone(), identity.node, options, &entropy.fork("placement"), &tasks);
        Ok(Process {
            #[cfg(feature = "sql")]
            sql: plan.has_sql().then(|| {
                super::sql::Gateway::start(kv.clone(), &entropy, &tasks)
                    .for_scenarios(plan.overrides.scenarios.as_deref().unwrap_or_default(), &tasks)
                    .for_backups(plan, machine, &entropy, &tasks)
            }),
            identity,
            store,
            kv,
            engine,
            tasks,
            _queue: queue,
        })
    }

    /// SQL as it serves it.
    #[cfg(feature = "sql")]
    pub fn sql(&self) -> Result<&super::sql::Gateway, &'static str> {
        self.sql.as_ref().ok_or("this run has no SQL")
    }

    /// Its tasks, which a crash ends.
    #[cfg(feature = "sql")]
    pub fn tasks(&self) -> &TaskGroup {
        &self.tasks
    }

    /// Its node id.
    pub fn id(&self) -> NodeId {
        self.identity.node
    }

    /// Ends every task of the process.
    pub fn kill(&self) {
        self.tasks.abort_all();
    }
}

impl Machine {
    /// Where its process listens now.
    pub fn listens_at(&self) -> String {
        match self.moves.load(Ordering::Relaxed) {
            0 => self.address.clone(),
            moves => format!("{}.{moves}", self.address),
        }
    }

    /// Sets what a sync takes.
    pub fn set_sync_time(&self, time: Duration) {
        self.sync_micros.store(time.as_micros() as u64, Ordering::Relaxed);
    }
}

/// Short times, so that nodes are given up within a run. A run about scale has those of the product.
fn registry_options(plan: &Plan) -> RegistryOptions {
    let (live_window, dead_after, refresh) = (Duration::from_millis(1500), Duration::from_secs(4), Duration::from_secs(3));
    let usual = RegistryOptions::default();
    if plan.overrides.is_about_scale() { usual } else { RegistryOptions { live_window, dead_after, refresh, ..usual } }
}

fn queue_options(plan: &Plan) -> QueueOptions {
    if plan.overrides.is_about_scale() {
        return QueueOptions::default();
    }
    let policy = Policy { replication_factor: plan.replication_factor, ..Policy::default() };
    let mut options = QueueOptions { policy, retry_max: Duration::from_secs(3), ..QueueOptions::default() };
    options.merge_look = Duration::from_millis(500);
    if plan.wishes {
        (options.look, options.split_requests, options.split_after) = (wishes::LOOK, 30, Duration::from_secs(1));
    }
    options
}

fn txn_config(plan: &Plan) -> Config {
    // Little is much in such small tables.
    let mut config = Config { column_block_rows: 3, many_writes: 2, ..Config::default() };
    if plan.overrides.spill {
        config.proposal_bytes_max = plan.seed as usize % 4 * 40;
    }
    if !plan.ahead.is_empty() {
        (config.closed_lead, config.settled_after) = (plan.closed_lead, Duration::ZERO);
    }
    match plan.ttl {
        Some(ttl) => Config { gc_ttl: ttl, gc_period: ttl / 4, ..config },
        None => config,
    }
}

/// Range addressing begins in the first range; whoever has a replica of it tells the others where it is.
async fn offer_first_range(store: Arc<Store>, registry: Arc<Registry>) {
    loop {
        if let Some(replica) = store.replica_for_key(&[]) {
            registry.publish_first_range(&replica.descriptor());
        }
        tokio::time::sleep(FIRST_RANGE_INTERVAL).await;
    }
}
