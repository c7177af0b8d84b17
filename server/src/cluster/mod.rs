//! `meridian cluster`: real node processes on this machine, spread over pretended regions.
//!
//! `up` starts one process a node, each with its own data directory and log, injects the distances between regions, waits until
//! every range has its replicas, and prints where to connect. The state is one file, `cluster.json`; processes are recognised by
//! pid *and* start time, so a recycled pid is never signalled.

mod partition;
mod process;
mod sample;
mod state;
mod tour;
mod wait;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};

pub use state::{ClusterState, NodeEntry};

use crate::cert::{self, Issued};
use crate::serve::tls_paths;

/// How long the certificates of a cluster on one machine are valid: it is there to try things.
const CERTIFICATES_VALID_FOR: Duration = Duration::from_secs(3650 * 86_400);

/// What `cluster` can do.
#[derive(clap::Subcommand, Debug)]
pub(crate) enum ClusterCommand {
    /// Starts a cluster and waits until every range has its replicas.
    Up {
        #[command(flatten)]
        at: ClusterDir,
        /// First port. Node N uses base+10(N-1) for SQL, the next port for node-to-node traffic, and the one after that for HTTP.
        #[arg(long, default_value_t = 26257)]
        base_port: u16,
        /// Regions, comma-separated.
        #[arg(long, value_delimiter = ',', default_value = "us-east,eu-west,ap-south")]
        regions: Vec<String>,
        /// Number of nodes in each region.
        #[arg(long, default_value_t = 1)]
        nodes_per_region: usize,
        /// File with round-trip times between regions. The default uses times measured between cloud regions.
        #[arg(long)]
        latency_matrix: Option<PathBuf>,
        /// Disables the simulated latency between regions.
        #[arg(long, conflicts_with = "latency_matrix")]
        no_latency: bool,
        /// Enables TLS, with certificates generated for this cluster. The root user logs in with a certificate, other users with a password
        /// or a certificate.
        #[arg(long)]
        secure: bool,
        /// Loads sample data: customers, products, orders and order lines.
        #[arg(long)]
        sample_data: bool,
        /// Seconds after which the cluster replaces the replicas of an unreachable node.
        #[arg(long, default_value_t = 300)]
        dead_after: u64,
        /// Cache size of each node in MiB. The default is 256.
        #[arg(long)]
        cache_mib: Option<usize>,
        /// Maximum clock error that the nodes assume, for example 5ms. By default they rely on sharing the host's clock.
        #[arg(long)]
        clock_bound: Option<String>,
        /// Clock offset of each node for tests, comma-separated, for example 3ms,-3ms,0ms. Each must be within --clock-bound.
        #[cfg(debug_assertions)]
        #[arg(long, value_delimiter = ',', allow_hyphen_values = true, requires = "clock_bound")]
        clock_skew: Vec<String>,
    },
    /// Stops all nodes and deletes the cluster's directory.
    Down {
        #[command(flatten)]
        at: ClusterDir,
        /// Keeps the data and the logs.
        #[arg(long)]
        keep: bool,
    },
    /// Shows the state and the addresses of each node.
    Status(ClusterDir),
    /// Prints the SQL URL of each node, one per line.
    Urls(ClusterDir),
    /// Kills a node (SIGKILL).
    Kill(NodeArg),
    /// Restarts a node, stopping it first if it is running.
    Restart(NodeArg),
    /// Pauses a node (SIGSTOP).
    Pause(NodeArg),
    /// Resumes a paused node (SIGCONT).
    Resume(NodeArg),
    /// Adds one node to a running cluster.
    Add {
        #[command(flatten)]
        at: ClusterDir,
        /// Region of the new node.
        #[arg(long)]
        region: String,
    },
    /// Kills a node and deletes its data. After `restart`, it joins as a new node.
    Wipe(NodeArg),
    /// Disconnects some nodes from all others. Clients still reach every node.
    Partition {
        /// The nodes on one side of the partition, by number or by region.
        #[arg(required = true, value_name = "NODE|REGION")]
        side: Vec<String>,
        #[command(flatten)]
        at: ClusterDir,
    },
    /// Ends a network partition.
    Heal(ClusterDir),
    /// Queries the sample data from each region and prints the latencies. Then kills a node and restarts it.
    Tour(ClusterDir),
}

/// Where the cluster lives.
#[derive(clap::Args, Clone, Debug)]
pub(crate) struct ClusterDir {
    /// Directory for the cluster's data, logs and state.
    #[arg(long)]
    pub dir: PathBuf,
}

/// One node of a cluster.
#[derive(clap::Args, Clone, Debug)]
pub(crate) struct NodeArg {
    /// Node number, starting at 1.
    pub node: usize,
    /// Directory for the cluster's data, logs and state.
    #[arg(long)]
    pub dir: PathBuf,
}

/// Round-trip milliseconds between regions, as measured between the cloud regions of these names.
pub(crate) const DEFAULT_DISTANCES: &str = "\
us-east  eu-west   75
us-east  ap-south  190
eu-west  ap-south  120
us-east  us-west   62
eu-west  us-west   140
us-west  ap-south  220
us-east  ap-east   205
eu-west  ap-east   190
us-west  ap-east   150
ap-south ap-east   90
";

/// Carries out a command.
pub(crate) async fn run(command: ClusterCommand) -> Result<()> {
    match command {
        ClusterCommand::Up {
            at,
            base_port,
            regions,
            nodes_per_region,
            latency_matrix,
            no_latency,
            secure,
            sample_data,
            dead_after,
            cache_mib,
            clock_bound,
            #[cfg(debug_assertions)]
            clock_skew,
        } => {
            #[cfg(not(debug_assertions))]
            let clock_skew = Vec::new();
            let plan = UpPlan {
                dir: at.dir,
                base_port,
                regions,
                nodes_per_region,
                latency_matrix,
                no_latency,
                secure,
                sample_data,
                dead_after,
                cache_mib,
                clock_bound,
                clock_skew,
            };
            up(plan).await
        }
        ClusterCommand::Down { at, keep } => down(&at.dir, keep).await,
        ClusterCommand::Status(at) => {
            let state = ClusterState::load(&at.dir)?;
            print!("{}", wait::table(&state).await);
            if partition::file(&state).exists() {
                eprintln!("the network is partitioned: `meridian cluster heal` ends that");
            }
            Ok(())
        }
        ClusterCommand::Urls(at) => {
            let state = ClusterState::load(&at.dir)?;
            // In one write: a reader that wants only the first line may be gone before a second write.
            print!("{}", state.nodes.iter().map(|node| state.sql_url(node) + "\n").collect::<String>());
            Ok(())
        }
        ClusterCommand::Kill(arg) => signal(&arg, libc::SIGKILL),
        ClusterCommand::Pause(arg) => signal(&arg, libc::SIGSTOP),
        ClusterCommand::Resume(arg) => signal(&arg, libc::SIGCONT),
        ClusterCommand::Restart(arg) => restart(&arg).await,
        ClusterCommand::Add { at, region } => add(&at.dir, region).await,
        ClusterCommand::Wipe(arg) => {
            signal(&arg, libc::SIGKILL)?;
            let state = ClusterState::load(&arg.dir)?;
            let data = state.node(arg.node)?.data_dir.clone();
            std::fs::remove_dir_all(&data).with_context(|| format!("removing {}", data.display()))
        }
        ClusterCommand::Partition { side, at } => partition::partition(&ClusterState::load(&at.dir)?, &side).await,
        ClusterCommand::Heal(at) => partition::heal(&ClusterState::load(&at.dir)?).await,
        ClusterCommand::Tour(at) => tour::run(&ClusterState::load(&at.dir)?).await,
    }
}

struct UpPlan {
    dir: PathBuf,
    base_port: u16,
    regions: Vec<String>,
    nodes_per_region: usize,
    latency_matrix: Option<PathBuf>,
    no_latency: bool,
    secure: bool,
    sample_data: bool,
    dead_after: u64,
    cache_mib: Option<usize>,
    clock_bound: Option<String>,
    clock_skew: Vec<String>,
}

async fn up(plan: UpPlan) -> Result<()> {
    if plan.regions.is_empty() || plan.nodes_per_region == 0 {
        bail!("a cluster needs at least one region with one node");
    }
    std::fs::create_dir_all(&plan.dir).with_context(|| format!("creating {}", plan.dir.display()))?;
    let dir = plan.dir.canonicalize()?;
    if ClusterState::path(&dir).exists() {
        let state = ClusterState::load(&dir)?;
        if state.nodes.iter().any(NodeEntry::running) {
            bail!("a cluster is already running in {}; end it with `meridian cluster down --dir {}`", dir.display(), dir.display());
        }
        check_ports(&state)?;
        partition::heal(&state).await?;
        eprintln!("starting the stopped cluster in {}", dir.display());
        return start_all(state, false, plan.sample_data).await;
    }
    let latency_matrix = match (plan.latency_matrix, plan.no_latency) {
        (_, true) => None,
        (Some(file), _) => Some(file.canonicalize().with_context(|| format!("reading {}", file.display()))?),
        (None, _) => {
            let file = dir.join("latency.txt");
            std::fs::write(&file, DEFAULT_DISTANCES)?;
            Some(file)
        }
    };
    let mut state = ClusterState {
        dir: dir.clone(),
        base_port: plan.base_port,
        latency_matrix,
        secure: plan.secure,
        dead_after_secs: plan.dead_after,
        cache_mib: plan.cache_mib,
        clock_bound: plan.clock_bound,
        clock_skew: plan.clock_skew,
        nodes: vec![],
    };
    for _ in 0..plan.nodes_per_region {
        for region in &plan.regions {
            state.push_node(region)?;
        }
    }
    check_ports(&state)?;
    if state.secure {
        make_certificates(&state.certs_dir()).context("making certificates")?;
    }
    start_all(state, true, plan.sample_data).await
}

/// Fails if a node could not listen, so that `up` starts all nodes or none.
fn check_ports(state: &ClusterState) -> Result<()> {
    for node in &state.nodes {
        for port in [node.sql_port, node.rpc_port, node.http_port] {
            if let Err(error) = std::net::TcpListener::bind(("127.0.0.1", port)) {
                bail!(
                    "node {} cannot listen on port {port}: {error}. Stop the process that uses it, or give a new cluster another --base-port",
                    node.number
                );
            }
        }
    }
    Ok(())
}

/// An authority, one certificate for all nodes, which have the same address, and one for root.
fn make_certificates(dir: &Path) -> Result<()> {
    let how = Issued { valid_for: CERTIFICATES_VALID_FOR, replace: false };
    cert::create_ca(dir, CERTIFICATES_VALID_FOR)?;
    cert::create_node(dir, &["localhost".into(), "127.0.0.1".into()], how)?;
    cert::create_client(dir, "root", how)
}

/// In a `fresh` cluster, waits until the node has joined. Ids are given in the order of joining, so each node's id is its number.
async fn start_node(state: &mut ClusterState, at: usize, fresh: bool) -> Result<()> {
    process::start(state, at)?;
    state.save()?;
    let node = &state.nodes[at];
    eprintln!("node {} in {} started (pid {})", node.number, node.region, node.pid);
    if !fresh {
        return Ok(());
    }
    if at == 0 {
        wait::live(node).await?;
        let tls = state.secure.then(|| tls_paths(&state.certs_dir()));
        crate::init::run(&node.rpc_address(), Duration::from_secs(30), tls, true).await?;
    }
    wait::joined(node).await
}

/// `fresh`: for the first time. `sample_data`: load it.
async fn start_all(mut state: ClusterState, fresh: bool, sample_data: bool) -> Result<()> {
    let began = async {
        for at in 0..state.nodes.len() {
            start_node(&mut state, at, fresh).await?;
        }
        wait::alive(&state).await?;
        wait::replicated(&state, true).await
    };
    if let Err(error) = began.await {
        for node in &state.nodes {
            eprintln!("--- node {} ---\n{}", node.number, process::log_tail(node));
        }
        return Err(error);
    }
    let url = state.sql_url(&state.nodes[0]);
    if sample_data {
        eprintln!("loading sample data");
        sample::load(&state).await?;
        eprintln!("sample data is loaded: tables customers, products, orders, order_lines");
    }
    print!("{}", wait::table(&state).await);
    let origin = if state.secure { "https://localhost" } else { "http://127.0.0.1" };
    println!("\nconsole:       {origin}:{}{}", state.nodes[0].http_port, crate::console::PATH);
    if state.secure {
        println!("log in there:  as root, once it has a password: psql '{url}' -c '\\password root'");
        println!("               the browser must trust {}", tls_paths(&state.certs_dir()).authority.display());
    }
    println!("back it up:    meridian backup create --to demo --url '{url}'");
    println!("connect with:  psql '{url}'\nend it with:   meridian cluster down --dir '{}'", state.dir.display());
    Ok(())
}

async fn down(dir: &Path, keep: bool) -> Result<()> {
    let state = ClusterState::load(dir)?;
    for node in state.nodes.iter().filter(|n| n.running()) {
        // A frozen process does not see SIGTERM.
        node.signal(libc::SIGCONT)?;
        node.signal(libc::SIGTERM)?;
    }
    process::wait_gone(&state, Duration::from_secs(20)).await;
    for node in state.nodes.iter().filter(|n| n.running()) {
        eprintln!("node {} did not drain in time: killed", node.number);
        node.signal(libc::SIGKILL)?;
    }
    process::wait_gone(&state, Duration::from_secs(5)).await;
    if !keep {
        std::fs::remove_dir_all(&state.dir).with_context(|| format!("removing {}", state.dir.display()))?;
    }
    Ok(())
}

fn signal(arg: &NodeArg, signal: i32) -> Result<()> {
    let state = ClusterState::load(&arg.dir)?;
    let node = state.node(arg.node)?;
    if !node.running() {
        bail!("node {} does not run", arg.node);
    }
    node.signal(signal)
}

async fn restart(arg: &NodeArg) -> Result<()> {
    let mut state = ClusterState::load(&arg.dir)?;
    let at = state.position(arg.node)?;
    if state.nodes[at].running() {
        state.nodes[at].signal(libc::SIGCONT)?;
        state.nodes[at].signal(libc::SIGTERM)?;
        process::wait_one_gone(&state.nodes[at], Duration::from_secs(20)).await;
        if state.nodes[at].running() {
            state.nodes[at].signal(libc::SIGKILL)?;
            process::wait_one_gone(&state.nodes[at], Duration::from_secs(5)).await;
        }
    }
    process::start(&mut state, at)?;
    state.save()?;
    wait::ready(&state.nodes[at]).await?;
    wait::tell_other_id(&state.nodes[at]).await;
    Ok(())
}

async fn add(dir: &Path, region: String) -> Result<()> {
    let mut state = ClusterState::load(dir)?;
    state.push_node(&region)?;
    let at = state.nodes.len() - 1;
    process::start(&mut state, at)?;
    state.save()?;
    wait::ready(&state.nodes[at]).await?;
    wait::replicated(&state, false).await?;
    print!("{}", wait::table(&state).await);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn up_starts_no_node_if_a_port_is_taken() {
        let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = taken.local_addr().unwrap().port();
        let dir = std::env::temp_dir().join(format!("meridian-port-taken-{}", std::process::id()));
        let plan = UpPlan {
            dir: dir.clone(),
            base_port: port,
            regions: vec!["us-east".into()],
            nodes_per_region: 1,
            latency_matrix: None,
            no_latency: true,
            secure: true,
            sample_data: false,
            dead_after: 300,
            cache_mib: None,
            clock_bound: None,
            clock_skew: vec![],
        };
        let error = up(plan).await.unwrap_err().to_string();
        assert!(error.starts_with(&format!("node 1 cannot listen on port {port}")), "{error}");
        // Only an empty directory can be removed: no state and no certificates stand in the way of the next attempt.
        std::fs::remove_dir(dir).unwrap();
    }
}
