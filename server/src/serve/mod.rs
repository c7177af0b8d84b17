//! `meridian start` and `start-single-node`: one node process, from flags to drained.
//!
//! Each room has its flags, what they lead to, and its figures:
//! ```text
//!   options    all flags of the two commands
//!   store      data, caches, the space on the disk
//!   memory     the budget and its parts
//!   time       the clock
//!   cluster    peers, placement
//!   retention  how far back old versions reach after `--gc-ttl` was raised
//!   security   certificates, rules for logins, the first password, the audit log
//!   pages      who may see the pages for administrators
//!   console    the web console
//!   clients    the SQL port
//!   status     what the HTTP port tells
//!   watchdogs  warnings about a lost majority, a wrong advertised address and an old cluster version
//!   greeting   what the person at the terminal is told
//! ```

mod cache_balance;
mod clients;
mod cluster;
mod console;
pub mod flags;
mod greeting;
#[cfg(target_os = "linux")]
mod huge_pages;
mod memory;
mod metrics;
mod pages;
pub(crate) mod partition;
pub(crate) mod retention;
mod security;
mod status;
mod store;
mod time;
mod watchdogs;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use meridian_clock::{Entropy, TaskGroup};
use meridian_replication::api::Locality;
use meridian_replication::registry::{Duty, Standing};
use meridian_replication::store::Store;
use meridian_replication::transport::grpc::GrpcTransport;
use meridian_storage::log_writer::LogWriterMode;
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

pub use self::clients::ClientFlags;
pub use self::cluster::{ClusterFlags, UpgradeFlags};
use self::memory::MemoryPlan;
pub use self::memory::resident_bytes;
use self::pages::Administrators;
use self::security::Security;
pub use self::security::{SecurityFlags, tls_paths};
use self::status::Status;
pub use self::store::StoreFlags;
pub use self::time::ClockFlags;
use crate::backup::flags::BackupFlags;
use crate::backup::service::BackupService;
use crate::encryption::EncryptionFlags;
use crate::http::{self, Open};
use crate::limits::FileBudget;
use crate::node::{Foundation, Node};
use crate::wire::listener::SqlListener;

/// Leases are handed over for at most this long.
const LEASE_LIMIT: Duration = Duration::from_secs(5);
/// How often readiness is probed.
const PROBE_INTERVAL: Duration = Duration::from_millis(200);

/// The default of `--snapshot-rate-mib`.
const SNAPSHOT_RATE_MIB: u64 = 32;

/// Flags of every node.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct NodeFlags {
    /// Address for HTTP: the console, health checks and metrics.
    #[arg(long, default_value = "127.0.0.1:8080", help_heading = "Addresses")]
    pub http: String,
    /// Location of the node, for example region=eu-west,zone=b.
    #[arg(long, value_parser = flags::locality, default_value = "", help_heading = "Cluster")]
    pub locality: Locality,
    #[command(flatten, next_help_heading = "Storage")]
    pub store: StoreFlags,
    #[command(flatten, next_help_heading = "SQL clients")]
    pub clients: ClientFlags,
    #[command(flatten, next_help_heading = "Tracing")]
    pub traces: crate::otlp::TraceFlags,
    #[command(flatten, next_help_heading = "Security")]
    pub security: SecurityFlags,
    #[command(flatten, next_help_heading = "Cluster")]
    pub upgrade: UpgradeFlags,
    #[cfg(debug_assertions)]
    #[command(flatten, next_help_heading = "Clock")]
    pub skew: time::SkewFlags,
    #[command(flatten, next_help_heading = "Encryption at rest")]
    pub encryption: EncryptionFlags,
    #[command(flatten, next_help_heading = "Backups")]
    pub backups: BackupFlags,
}

/// Flags of a node that has peers.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct MemberFlags {
    #[command(flatten, next_help_heading = "Cluster")]
    pub cluster: ClusterFlags,
    #[command(flatten, next_help_heading = "Clock")]
    pub clock: ClockFlags,
    /// Highest rate at which this node sends one range to another node, in MiB of rows a second.
    #[arg(long, value_name = "MIB", default_value_t = SNAPSHOT_RATE_MIB, value_parser = clap::value_parser!(u64).range(1..=1 << 20), help_heading = "Cluster")]
    pub snapshot_rate_mib: u64,
    /// File through which `meridian cluster partition` disconnects this node from others.
    #[arg(long = partition::FLAG, value_name = "FILE", help_heading = "Testing on one machine")]
    pub partition_file: Option<std::path::PathBuf>,
}

/// What a node is started with.
#[derive(Clone, Debug)]
pub(crate) struct ServeOptions {
    /// The flags that every node has.
    pub node: NodeFlags,
    /// `None`: a single node that talks to nobody.
    pub member: Option<MemberFlags>,
}

/// Runs a node until it is told to stop.
pub(crate) async fn run(options: ServeOptions) -> Result<()> {
    let flags = &options.node;
    security::check(&flags.security)?;
    let backups = flags.backups.clone().checked()?;
    crate::permissions::create_files_for_owner_only();
    // From here on it ends nobody.
    let hangup = signal(SignalKind::hangup())?;
    let single = options.member.is_none();
    let clock_flags = options.member.as_ref().map(|member| &member.clock);
    let source = time::source(clock_flags);
    #[cfg(debug_assertions)]
    let (source, skew_nanos, bound) = time::skewed(source, &flags.skew, clock_flags)?;
    time::check(&*source)?;
    let security = Security::open(&flags.security)?;
    let root_password = flags.security.root_password_file.as_deref().map(security::read_password).transpose()?;
    let (entropy, tasks) = (Entropy::from_os(), TaskGroup::new());
    let files = FileBudget::raise(flags.clients.max_connections, !single)?;
    let has_peers = options.member.as_ref().is_some_and(|member| !member.cluster.others().is_empty());
    let memory = MemoryPlan::apply(&flags.store)?;
    let keys_hangup = signal(SignalKind::hangup())?;
    let keys = flags.encryption.load().await?;
    let (engine, block_cache) = store::open(&flags.store, &memory, &keys, files.store, has_peers)?;
    let is_encrypted = keys.current().is_some();
    if is_encrypted {
        tasks.spawn(flags.encryption.clone().follow(keys, keys_hangup));
    }
    let clock = time::start(source, single, &*engine)?;
    let transport = cluster::open_transport(&options, &clock, &entropy, &tasks).await?;
    if let Some(file) = options.member.as_ref().and_then(|member| member.partition_file.clone()) {
        tasks.spawn(partition::follow(file, transport.clone()));
    }
    let sql = TcpListener::bind(&flags.clients.listen).await.with_context(|| format!("listening for SQL on {}", flags.clients.listen))?;
    let web = TcpListener::bind(&flags.http).await.with_context(|| format!("listening for HTTP on {}", flags.http))?;
    let _trace_export = crate::otlp::start(&flags.traces, transport.clone(), &flags.locality)?;
    let addresses = cluster::addresses(&options, transport.local_address());
    let (drain, draining) = watch::channel(false);
    let (stop, stopping) = watch::channel(false);
    let status = Arc::new(Status {
        node: Mutex::new(None),
        not_ready: Mutex::new(Some("starting".into())),
        engine: engine.clone(),
        memory,
        transport: transport.clone(),
        security: security.clone(),
        #[cfg(debug_assertions)]
        faults: crate::faults::Faults { transport: transport.clone(), skew_nanos, bound },
    });
    let administrators = || Arc::new(Administrators { status: status.clone(), security: security.clone() });
    let open = match (security.door.asks(), flags.security.http_login) {
        (false, _) => Open::Everything,
        (true, false) => Open::HealthAndMetrics(administrators()),
        (true, true) => Open::Nothing(administrators()),
    };
    let console = console::open(&options, administrators());
    let web = http::port::Port::new(web, security.keys.clone())?;
    let web_server = tokio::spawn(http::serve(web, status.clone(), open, console.router(), stopping));
    tasks.spawn(security.clone().follow(transport.clone(), hangup));

    // Before it knows its cluster, a restarted node only makes sure that it is the right one.
    let is_member = Store::ident(&*engine)?.is_some();
    let begins_by = if is_member { "starting" } else { "waiting for init or for a member to let this node join" };
    let mut ends = Ends::new()?;
    tokio::select! {
        biased;
        () = ends.asked() => return Ok(()),
        () = time::catch_up(&clock, &status.not_ready) => {}
    }

    let spill_dir = flags.store.data_dir.join("spill");
    std::fs::create_dir_all(&spill_dir)?;
    let collected_below = retention::collected_below(&*engine, flags.store.gc_ttl, clock.now().latest)?;
    let foundation = Foundation {
        engine,
        log_mode: LogWriterMode::Thread,
        transport: transport.clone(),
        clock,
        entropy,
        tasks: tasks.clone(),
        addresses,
        locality: flags.locality.clone(),
        join: options.member.as_ref().map_or(vec![], |member| member.cluster.others()),
        found: single,
        spill_dir,
        registry: cluster::registry_options(&options),
        store: cluster::store(&options, status.memory.memtables),
        placement: cluster::placement(&options),
        txn: store::txn_config(&flags.store, &status.memory, collected_below),
    };
    *status.not_ready.lock() = Some(begins_by.into());
    if let Some(text) = greeting::waiting(&options).filter(|_| !is_member) {
        greeting::say(&text);
    }
    let node = tokio::select! {
        biased;
        () = ends.asked() => return Ok(()),
        node = Node::start(foundation) => Arc::new(node?),
    };
    tokio::select! {
        biased;
        () = node.start_sql() => {}
        end = until_told(&node, &tasks, &mut ends, false) => {
            end?;
            shut_down(&node, &transport).await;
            return Ok(());
        }
        () = watchdogs::report_old_version(&node, &status.not_ready) => {}
    }
    *status.not_ready.lock() = Some("starting".into());
    tasks.spawn(cache_balance::run(block_cache, node.kv.clone(), status.memory.cache));
    node.database.show_door(security.door.clone());
    if let Some(audit) = &security.audit {
        node.database.tell(audit.clone());
    }
    if let Some(directory) = &flags.store.copy_dir {
        node.database.copy_files_in(directory.clone());
    }
    let listener = SqlListener::new(node.database.clone(), clients::wire_config(&files, &flags.clients, &security));
    listener.serve_backups(BackupService::start(&node, flags.locality.clone(), backups, security.audit.clone(), is_encrypted));
    crate::sessions::exchange(&node, &listener, transport.clone(), console.start(&node, &listener, transport.clone()));
    *status.node.lock() = Some((node.clone(), listener.clone()));
    tasks.spawn(status::probe(status.clone(), node.clone(), root_password, greeting::serving(&options)));
    let database = node.database.clone();
    tasks.spawn(async move { database.admission.run().await });
    watchdogs::start(&node, !single)?;
    tracing::info!(node = %node.id(), sql = %flags.clients.listen, http = %flags.http, "serving");
    let accepting = tokio::spawn(listener.clone().run(sql, draining));
    let mut end = until_told(&node, &tasks, &mut ends, true).await?;
    store::leave();
    *status.not_ready.lock() = Some("draining".into());
    if delay_shutdown(&node, &tasks, &mut ends, flags.clients.shutdown_delay).await?.is_some() {
        end = End::Stopped;
    }
    drain.send_replace(true);
    let drain_time = flags.clients.drain_time;
    let database = &node.database;
    tokio::join!(database.jobs().drain(drain_time), clients::wait(&listener, drain_time), database.drain_forwarded_calls(drain_time));
    accepting.abort();
    node.give_leases_away(LEASE_LIMIT).await;
    if end == End::Drained {
        for _ in 0..10 {
            let Err(error) = node.registry.report_drained().await else { break };
            tracing::warn!(%error, "the cluster could not be told that this node is drained");
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        tracing::info!("drained: no client and no lease is left, and the replicas go on until the node is stopped");
        until_told(&node, &tasks, &mut ends, false).await?;
    }
    shut_down(&node, &transport).await;
    stop.send_replace(true);
    let _ = tokio::time::timeout(Duration::from_secs(1), web_server).await;
    Ok(())
}

async fn shut_down(node: &Node, transport: &GrpcTransport) {
    if let Err(error) = node.store.flush().await {
        tracing::warn!(%error, "the last flush failed; the log has everything");
    }
    transport.shutdown().await;
    node.tasks.shutdown().await;
}

/// What a node that serves is told to do in the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    /// To stop.
    Stopped,
    /// To send its clients away and to give up its leases, and then to wait until it is stopped.
    Drained,
}

/// Waits until the node is to end its service. `drains`: an operator may want it drained first.
async fn until_told(node: &Node, tasks: &TaskGroup, ends: &mut Ends, drains: bool) -> Result<End> {
    let (mut standing, mut verdict, mut duty) = (node.registry.standing(), node.store.clock_verdict(), node.registry.duty());
    tokio::select! {
        biased;
        // At once, without handing anything over: what this node says of the time is worth nothing.
        Ok(why) = verdict.wait_for(Option::is_some) => {
            let why = why.clone().unwrap_or_default();
            tasks.abort_all();
            bail!("{why}; the node has stopped serving. Set the clock right (chrony, ntpd), or state a wider --clock-bound on all nodes, and start it again");
        }
        why = time::watch(node.store.clock()) => {
            tasks.abort_all();
            bail!("{why}; the node has stopped serving. Set the clock right and start it again");
        }
        () = ends.asked() => tracing::info!("draining"),
        Ok(verdict) = standing.wait_for(|s| *s != Standing::Member) => match verdict.clone() {
            Standing::AmongStrangers(why) => {
                tasks.abort_all();
                bail!("{why}. The node has stopped serving");
            }
            _ => tracing::error!("this node was removed from the cluster: stopping"),
        },
        Ok(_) = duty.wait_for(|duty| *duty == Duty::Draining), if drains => {
            tracing::info!("draining, by an operator's order");
            return Ok(End::Drained);
        }
    }
    Ok(End::Stopped)
}

/// Keeps serving while load balancers notice that the node is not ready. Every reason to stop, such as a second signal or a wrong clock, ends the delay
/// early and is returned.
async fn delay_shutdown(node: &Node, tasks: &TaskGroup, ends: &mut Ends, delay: Duration) -> Result<Option<End>> {
    if delay.is_zero() {
        return Ok(None);
    }
    tracing::info!(?delay, "not ready any more; new clients are served until the shutdown delay is over");
    tokio::time::timeout(delay, until_told(node, tasks, ends, false)).await.ok().transpose()
}

/// The signals that end a node.
struct Ends {
    term: tokio::signal::unix::Signal,
    int: tokio::signal::unix::Signal,
}

impl Ends {
    fn new() -> Result<Self> {
        Ok(Ends { term: signal(SignalKind::terminate())?, int: signal(SignalKind::interrupt())? })
    }
    async fn asked(&mut self) {
        tokio::select! {
            biased;
            _ = self.term.recv() => {}
            _ = self.int.recv() => {}
        }
    }
}
