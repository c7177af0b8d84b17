//! What `cluster` remembers between commands.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use serde::{Deserialize, Serialize};

/// A cluster on this machine.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClusterState {
    /// Its directory.
    pub(crate) dir: PathBuf,
    /// First port.
    pub(crate) base_port: u16,
    /// Distances, if any.
    pub(crate) latency_matrix: Option<PathBuf>,
    /// With certificates.
    #[serde(default)]
    pub(crate) secure: bool,
    /// Seconds after which a silent node's replicas are replaced.
    pub(crate) dead_after_secs: u64,
    /// Cache of each node, in MiB; `None`: as much as a node takes by itself.
    #[serde(default)]
    pub(crate) cache_mib: Option<usize>,
    /// The bound of every node's clock; `None`: they share the host's.
    #[serde(default)]
    pub(crate) clock_bound: Option<String>,
    /// How far each node's clock is off, by number: for tests.
    #[serde(default)]
    pub(crate) clock_skew: Vec<String>,
    /// Its nodes, in order of number.
    pub(crate) nodes: Vec<NodeEntry>,
}

/// One node process.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NodeEntry {
    /// From 1.
    pub(crate) number: usize,
    /// Region.
    pub(crate) region: String,
    /// Zone within the region.
    pub(crate) zone: String,
    /// SQL port.
    pub(crate) sql_port: u16,
    /// Node-to-node port.
    pub(crate) rpc_port: u16,
    /// HTTP port.
    pub(crate) http_port: u16,
    /// Data directory.
    pub(crate) data_dir: PathBuf,
    /// Log file.
    pub(crate) log: PathBuf,
    /// Process id of the last start.
    pub(crate) pid: i32,
    /// Start time of that process in clock ticks since boot (`/proc/PID/stat`), which tells it from a later owner of the pid.
    pub(crate) started: u64,
}

impl ClusterState {
    /// The state file of a directory.
    pub(crate) fn path(dir: &Path) -> PathBuf {
        dir.join("cluster.json")
    }

    /// Reads the state.
    pub(crate) fn load(dir: &Path) -> Result<Self> {
        let path = Self::path(dir);
        let text =
            std::fs::read_to_string(&path).with_context(|| format!("no cluster in {} (reading {})", dir.display(), path.display()))?;
        serde_json::from_str(&text).with_context(|| format!("reading {}", path.display()))
    }

    /// Writes the state, whole or not at all.
    pub(crate) fn save(&self) -> Result<()> {
        let path = Self::path(&self.dir);
        let temporary = path.with_extension("json.new");
        std::fs::write(&temporary, serde_json::to_string_pretty(self)?)?;
        std::fs::rename(&temporary, &path).with_context(|| format!("writing {}", path.display()))
    }

    /// Where the certificates of a secure cluster are.
    pub(crate) fn certs_dir(&self) -> PathBuf {
        self.dir.join("certs")
    }

    /// The `--backup-dir` of all nodes.
    pub(super) fn backup_dir(&self) -> PathBuf {
        self.dir.join("backups")
    }

    /// The URL by which root connects to a node.
    pub(crate) fn sql_url(&self, node: &NodeEntry) -> String {
        let certs = self.secure.then(|| self.certs_dir());
        crate::url::of_root(&node.sql_address(), certs.as_deref())
    }

    /// Adds a node that has not run yet.
    pub(crate) fn push_node(&mut self, region: &str) -> Result<()> {
        let number = self.nodes.last().map_or(1, |n| n.number + 1);
        let port = |offset: usize| {
            u16::try_from(usize::from(self.base_port) + (number - 1) * 10 + offset).context("base port too high for this many nodes")
        };
        let zone = self.nodes.iter().filter(|n| n.region == region).count();
        let dir = self.dir.join(format!("n{number}"));
        self.nodes.push(NodeEntry {
            number,
            region: region.to_owned(),
            zone: char::from(b'a' + (zone % 26) as u8).to_string(),
            sql_port: port(0)?,
            rpc_port: port(1)?,
            http_port: port(2)?,
            data_dir: dir.join("data"),
            log: dir.join("node.log"),
            pid: 0,
            started: 0,
        });
        Ok(())
    }

    /// The first node of each region.
    pub(super) fn first_nodes(&self) -> impl Iterator<Item = &NodeEntry> {
        self.nodes.iter().filter(|node| !self.nodes.iter().any(|other| other.region == node.region && other.number < node.number))
    }

    /// Where node `number` is in the list.
    pub(crate) fn position(&self, number: usize) -> Result<usize> {
        match self.nodes.iter().position(|n| n.number == number) {
            Some(at) => Ok(at),
            None => bail!("no node {number}: the cluster has nodes 1 to {}", self.nodes.len()),
        }
    }

    /// Node `number`.
    pub(crate) fn node(&self, number: usize) -> Result<&NodeEntry> {
        Ok(&self.nodes[self.position(number)?])
    }
}

impl NodeEntry {
    /// SQL address.
    pub(crate) fn sql_address(&self) -> String {
        format!("127.0.0.1:{}", self.sql_port)
    }
    /// HTTP URL.
    pub(crate) fn http_url(&self) -> String {
        format!("http://127.0.0.1:{}", self.http_port)
    }
    /// Node-to-node address.
    pub(crate) fn rpc_address(&self) -> String {
        format!("127.0.0.1:{}", self.rpc_port)
    }

    /// Whether the process we started still runs.
    pub(crate) fn running(&self) -> bool {
        self.pid > 0 && process_start(self.pid) == Some(self.started)
    }

    /// Sends a signal to the process we started.
    pub(crate) fn signal(&self, signal: i32) -> Result<()> {
        if !self.running() {
            return Ok(());
        }
        // SAFETY: kill has no memory effects; the pid was just checked to be our process.
        #[allow(unsafe_code)]
        let outcome = unsafe { libc::kill(self.pid, signal) };
        if outcome != 0 {
            return Err(std::io::Error::last_os_error()).with_context(|| format!("signalling node {} (pid {})", self.number, self.pid));
        }
        Ok(())
    }
}

/// When a process started, in clock ticks since boot; `None` if there is no such process or it has ended and waits to be reaped.
pub(crate) fn process_start(pid: i32) -> Option<u64> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The command name is in parentheses and may hold anything: fields are counted from the last one. State is field 3, start time 22.
    let fields: Vec<&str> = stat[stat.rfind(')')? + 2..].split(' ').collect();
    if fields.first() == Some(&"Z") {
        return None;
    }
    fields.get(19)?.parse().ok()
}
