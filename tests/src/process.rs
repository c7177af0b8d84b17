//! Real `meridian` processes for tests: started, killed, frozen, and always cleaned up.
//!
//! [`Server`] is one node process (`start-single-node`, or `start` with the flags the test gives). [`LocalCluster`] drives
//! `meridian cluster …`, the command that operators use. Both end what they started when they are dropped, also when the test fails.
//! Each test process reserves a window of ports (the first begins at `MERIDIAN_TEST_PORTS`, by default 10000), and tests name offsets in it.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

const POLL: Duration = Duration::from_millis(10);

/// The `meridian` binary: `MERIDIAN_BIN`, or the one beside this test, built if it is missing.
pub fn binary() -> PathBuf {
    static BINARY: OnceLock<PathBuf> = OnceLock::new();
    BINARY.get_or_init(|| find_binary().expect("no meridian binary")).clone()
}

fn find_binary() -> Result<PathBuf> {
    if let Some(path) = std::env::var_os("MERIDIAN_BIN") {
        return Ok(path.into());
    }
    // <target>/<profile>/deps/<test>, or <target>/<profile>/<program>.
    let exe = std::env::current_exe()?;
    let mut profile = exe.parent().context("an executable without a directory")?;
    if profile.ends_with("deps") {
        profile = profile.parent().context("a target directory")?;
    }
    let path = profile.join("meridian");
    if !path.exists() {
        let mut build = Command::new("cargo");
        build.args(["build", "--bin", "meridian"]).env("CARGO_TARGET_DIR", profile.parent().context("a target directory")?);
        build.current_dir(crate::pages::root());
        if let Some(name) = profile.file_name().filter(|name| *name != "debug") {
            build.arg("--profile").arg(name);
        }
        anyhow::ensure!(build.status()?.success(), "building meridian failed");
    }
    Ok(path)
}

/// Ports in a window. The process that reserves a window listens on its last port.
const WINDOW_PORTS: u16 = 1150;
/// The offsets that [`next_port`] gives out. Tests name lower ones.
const UNNAMED_PORTS: std::ops::Range<u16> = 1100..WINDOW_PORTS - 1;
/// By default the windows end below the ports of a local cluster (26257) and below the ephemeral ports.
const WINDOWS: u16 = 14;

/// Port number `offset` of this process's window.
pub fn port(offset: u16) -> u16 {
    static WINDOW: OnceLock<(u16, TcpListener)> = OnceLock::new();
    assert!(offset < WINDOW_PORTS - 1, "port offset {offset} is outside the window");
    WINDOW.get_or_init(|| reserve_window().expect("no window of ports")).0 + offset
}

/// A port of this process's window that no server listens on. Unlike an ephemeral port, no other process takes it before the caller's server does.
pub fn next_port() -> Result<u16> {
    static GIVEN: AtomicUsize = AtomicUsize::new(0);
    let candidate = |_| port(UNNAMED_PORTS.start + (GIVEN.fetch_add(1, Ordering::Relaxed) % UNNAMED_PORTS.len()) as u16);
    UNNAMED_PORTS.map(candidate).find(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok()).context("no free port in the window")
}

/// The first port of a free window, and the listener that reserves it until the process ends.
fn reserve_window() -> Result<(u16, TcpListener)> {
    let first: u16 = std::env::var("MERIDIAN_TEST_PORTS").ok().and_then(|v| v.parse().ok()).unwrap_or(10000);
    let reserve = |window: u16| {
        let end = first.checked_add((window + 1) * WINDOW_PORTS)?;
        Some((end - WINDOW_PORTS, TcpListener::bind(("127.0.0.1", end - 1)).ok()?))
    };
    let mut reserved = None;
    wait_until("a window of ports is free", Duration::from_secs(600), || {
        reserved = (0..WINDOWS).find_map(reserve);
        reserved.is_some()
    })?;
    reserved.context("no window was reserved")
}

/// A directory for a test's data, removed when dropped unless `MERIDIAN_TEST_KEEP` is set.
pub struct Scratch(PathBuf);

impl Scratch {
    /// An empty directory of this name.
    pub fn new(name: &str) -> Result<Self> {
        let root = std::env::var_os("MERIDIAN_TEST_DIR").map_or_else(std::env::temp_dir, PathBuf::from);
        let path = root.join(format!("meridian-test-{name}-{}", std::process::id()));
        let _ = std::fs::remove_dir_all(&path);
        std::fs::create_dir_all(&path).with_context(|| format!("creating {}", path.display()))?;
        Ok(Scratch(path))
    }
    /// Where it is.
    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if std::env::var_os("MERIDIAN_TEST_KEEP").is_none() {
            let _ = std::fs::remove_dir_all(&self.0);
        }
    }
}

/// GET of a path on a loopback HTTP port: status and body.
pub fn http_get(port: u16, path: &str) -> Result<(u16, String)> {
    http("GET", port, path)
}

/// POST without a body.
pub fn http_post(port: u16, path: &str) -> Result<(u16, String)> {
    http("POST", port, path)
}

fn http(method: &str, port: u16, path: &str) -> Result<(u16, String)> {
    let mut stream = TcpStream::connect_timeout(&([127, 0, 0, 1], port).into(), Duration::from_secs(2))?;
    stream.set_read_timeout(Some(Duration::from_secs(30)))?;
    stream
        .write_all(format!("{method} {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\nConnection: close\r\n\r\n").as_bytes())?;
    let mut text = String::new();
    stream.read_to_string(&mut text)?;
    let status = text.split(' ').nth(1).and_then(|s| s.parse().ok()).context("not an HTTP answer")?;
    Ok((status, text.split_once("\r\n\r\n").map_or(String::new(), |(_, body)| body.to_owned())))
}

/// Asks again until the condition holds; an error that names `what` after `limit`.
pub fn wait_until(what: &str, limit: Duration, mut condition: impl FnMut() -> bool) -> Result<Duration> {
    let began = Instant::now();
    while !condition() {
        if began.elapsed() > limit {
            bail!("{what}: not within {limit:?}");
        }
        std::thread::sleep(POLL);
    }
    Ok(began.elapsed())
}

/// Whether a task that kept others waiting fails its test, and is not only shown: `MERIDIAN_HELD_FAILS`.
pub fn held_threads_fail() -> bool {
    std::env::var_os("MERIDIAN_HELD_FAILS").is_some()
}

/// Shows when a node had a task that kept others waiting: what `meridian_clock::polls` reported in its log.
pub fn report_held_threads(log: &str) {
    let held: Vec<&str> = log.lines().filter(|line| line.contains(meridian_clock::polls::HELD)).collect();
    if !held.is_empty() {
        eprintln!("{} times: {}\n{}", held.len(), meridian_clock::polls::HELD, held[..held.len().min(10)].join("\n"));
        assert!(std::thread::panicking() || !held_threads_fail(), "{}", meridian_clock::polls::HELD);
    }
}

/// One figure of the metrics at this HTTP port.
pub fn metric(http_port: u16, name: &str) -> Option<u64> {
    let (_, text) = http_get(http_port, "/metrics").ok()?;
    text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok())
}

/// Waits until every node has a replica of every range. Ranges grow one replica at a time, and one with two replicas needs both nodes.
pub fn wait_replicated(servers: &[Server], limit: Duration) -> Result<Duration> {
    wait_until("every node has a replica of every range", limit, || {
        let figures = |name| servers.iter().map(|server| metric(server.http_port(), name)).collect::<Option<Vec<u64>>>();
        let (missing, replicas) = (figures("meridian_ranges_underreplicated "), figures("meridian_replicas "));
        missing.is_some_and(|missing| missing.iter().sum::<u64>() == 0)
            && replicas.is_some_and(|all| all[0] > 0 && all.iter().all(|n| *n == all[0]))
    })
}

/// How a node process is started.
#[derive(Clone, Debug)]
pub struct ServerOptions {
    /// `start-single-node` or `start`.
    pub command: &'static str,
    /// Its data.
    pub data_dir: PathBuf,
    /// SQL port; HTTP is the one after it.
    pub sql_port: u16,
    /// More flags. `--insecure` is added unless `--certs-dir` is among them.
    pub flags: Vec<String>,
    /// Environment.
    pub env: Vec<(String, String)>,
    /// The limit of open files, soft and hard.
    pub open_files: Option<u32>,
}

/// Where the node with this SQL port listens for others: see [`ServerOptions::member`].
pub fn rpc_address(sql_port: u16) -> String {
    format!("127.0.0.1:{}", sql_port + 2)
}

impl ServerOptions {
    /// A single node with its data in `directory`.
    pub fn single(directory: &Path, sql_port: u16) -> Self {
        ServerOptions {
            command: "start-single-node",
            data_dir: directory.join("data"),
            sql_port,
            flags: vec![],
            env: vec![],
            open_files: None,
        }
    }
    /// A node of a cluster. It listens for the others two ports above its SQL port, and joins the nodes with these SQL ports.
    pub fn member(directory: &Path, sql_port: u16, others: &[u16]) -> Self {
        let join: Vec<String> = others.iter().map(|port| rpc_address(*port)).collect();
        let options = ServerOptions { command: "start", ..ServerOptions::single(directory, sql_port) };
        options.flag("--rpc-listen", &rpc_address(sql_port)).flag("--join", &join.join(",")).flag("--shared-host-clock", "")
    }

    /// With one more flag and its value.
    #[must_use]
    pub fn flag(mut self, name: &str, value: &str) -> Self {
        self.flags.push(name.to_owned());
        if !value.is_empty() {
            self.flags.push(value.to_owned());
        }
        self
    }
}

/// One node process.
pub struct Server {
    options: ServerOptions,
    child: Child,
    log: PathBuf,
}

impl Server {
    /// Starts the process; does not wait until it serves.
    pub fn start(options: ServerOptions) -> Result<Server> {
        let log = options.data_dir.with_extension("log");
        let file = std::fs::OpenOptions::new().create(true).append(true).open(&log)?;
        let mut command = match options.open_files {
            None => Command::new(binary()),
            Some(limit) => {
                let mut shell = Command::new("sh");
                shell.args(["-c", &format!("ulimit -n {limit} && exec \"$0\" \"$@\"")]).arg(binary());
                shell
            }
        };
        command
            .arg(options.command)
            .arg("--data-dir")
            .arg(&options.data_dir)
            .args(["--listen", &format!("127.0.0.1:{}", options.sql_port)])
            .args(["--http", &format!("127.0.0.1:{}", options.sql_port + 1)])
            .args(&options.flags)
            .envs(options.env.iter().cloned());
        if !options.flags.iter().any(|f| f == "--certs-dir" || f == "--no-insecure") {
            command.arg("--insecure");
        }
        let child = command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file).spawn().context("starting meridian")?;
        Ok(Server { options, child, log })
    }

    /// Starts the process and waits until it serves SQL.
    pub fn start_ready(options: ServerOptions) -> Result<Server> {
        let mut server = Server::start(options)?;
        server.wait_ready(Duration::from_secs(60))?;
        Ok(server)
    }

    /// Waits until it serves SQL.
    pub fn wait_ready(&mut self, limit: Duration) -> Result<Duration> {
        let began = Instant::now();
        loop {
            if matches!(http_get(self.http_port(), "/health/ready"), Ok((200, _))) {
                return Ok(began.elapsed());
            }
            if let Some(status) = self.child.try_wait()? {
                bail!("the node ended ({status}):\n{}", self.log_tail());
            }
            if began.elapsed() > limit {
                bail!("the node is not ready within {limit:?}:\n{}", self.log_tail());
            }
            std::thread::sleep(POLL);
        }
    }

    /// `kill -9`, and waits until the process is gone.
    pub fn kill(&mut self) -> Result<()> {
        self.child.kill()?;
        self.child.wait()?;
        Ok(())
    }

    /// Starts it again with the same flags; it must have ended.
    pub fn restart(&mut self) -> Result<()> {
        let options = self.options.clone();
        *self = Server::start(options)?;
        Ok(())
    }

    /// SIGTERM.
    pub fn terminate(&self) -> Result<()> {
        let status = Command::new("kill").args(["-TERM", &self.child.id().to_string()]).status()?;
        anyhow::ensure!(status.success(), "kill -TERM failed");
        Ok(())
    }

    /// Waits for its end; answers whether it ended with success.
    pub fn wait_end(&mut self, limit: Duration) -> Result<bool> {
        let began = Instant::now();
        loop {
            if let Some(status) = self.child.try_wait()? {
                return Ok(status.success());
            }
            if began.elapsed() > limit {
                bail!("the node did not end within {limit:?}:\n{}", self.log_tail());
            }
            std::thread::sleep(POLL);
        }
    }

    /// Its process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// HTTP port.
    pub fn http_port(&self) -> u16 {
        self.options.sql_port + 1
    }

    /// Where to connect.
    pub fn url(&self) -> String {
        format!("postgresql://root@127.0.0.1:{}/defaultdb?sslmode=disable", self.options.sql_port)
    }

    /// How it was started.
    pub fn options_mut(&mut self) -> &mut ServerOptions {
        &mut self.options
    }

    /// Everything that it logged.
    pub fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    fn log_tail(&self) -> String {
        let text = self.log();
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(20)..].join("\n")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            eprintln!("--- end of {} ---\n{}", self.log.display(), self.log_tail());
        }
        report_held_threads(&self.log());
    }
}

/// A cluster run by `meridian cluster`.
pub struct LocalCluster {
    dir: PathBuf,
    base_port: u16,
    /// Environment variables of its nodes.
    env: Vec<(String, String)>,
}

impl LocalCluster {
    /// `cluster up` with these flags; returns when every range has its replicas.
    pub fn up(dir: &Path, base_port: u16, flags: &[&str]) -> Result<LocalCluster> {
        Self::up_with_env(dir, base_port, flags, &[])
    }

    /// The same with these environment variables for the nodes.
    pub fn up_with_env(dir: &Path, base_port: u16, flags: &[&str], variables: &[(&str, &str)]) -> Result<LocalCluster> {
        let env = variables.iter().map(|&(variable, value)| (variable.to_owned(), value.to_owned())).collect();
        let cluster = LocalCluster { dir: dir.to_owned(), base_port, env };
        let port = base_port.to_string();
        let mut all = vec!["up", "--base-port", &port];
        all.extend(flags);
        cluster.run(&all)?;
        Ok(cluster)
    }

    /// A `cluster` subcommand; its standard output.
    pub fn run(&self, arguments: &[&str]) -> Result<String> {
        let output = self.try_run(arguments)?;
        if !output.status.success() {
            bail!("cluster {arguments:?} failed:\n{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn try_run(&self, arguments: &[&str]) -> Result<Output> {
        let mut command = Command::new(binary());
        command
            .arg("cluster")
            .args(arguments)
            .arg("--dir")
            .arg(&self.dir)
            .envs(self.env.iter().cloned())
            .env("MERIDIAN_LOG", std::env::var("MERIDIAN_LOG").unwrap_or("info".into()));
        command.stdin(Stdio::null()).output().context("running meridian cluster")
    }

    /// `kill`, `restart`, `pause`, `resume`, `wipe` of a node, numbered from 1.
    pub fn act(&self, action: &str, node: usize) -> Result<()> {
        self.run(&[action, &node.to_string()]).map(drop)
    }

    /// SQL URL of a node, numbered from 1.
    pub fn url(&self, node: usize) -> String {
        format!("postgresql://root@127.0.0.1:{}/defaultdb?sslmode=disable", self.port(node))
    }

    /// HTTP port of a node, numbered from 1.
    pub fn http_port(&self, node: usize) -> u16 {
        self.port(node) + 2
    }

    fn port(&self, node: usize) -> u16 {
        self.base_port + 10 * (node as u16 - 1)
    }

    /// Whether the node serves SQL.
    pub fn is_ready(&self, node: usize) -> bool {
        matches!(http_get(self.http_port(node), "/health/ready"), Ok((200, _)))
    }

    /// One figure of a node's metrics.
    pub fn metric(&self, node: usize, name: &str) -> Option<u64> {
        metric(self.http_port(node), name)
    }

    /// The log of a node.
    pub fn log(&self, node: usize) -> String {
        std::fs::read_to_string(self.dir.join(format!("n{node}/node.log"))).unwrap_or_default()
    }
}

impl Drop for LocalCluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for node in 1..=9 {
                let text = self.log(node);
                let lines: Vec<&str> = text.lines().collect();
                if !lines.is_empty() {
                    eprintln!("--- end of node {node}'s log ---\n{}", lines[lines.len().saturating_sub(15)..].join("\n"));
                }
            }
        }
        let logs: String = (1..=9).map(|node| self.log(node)).collect();
        let keep: &[&str] = if std::env::var_os("MERIDIAN_TEST_KEEP").is_some() { &["down", "--keep"] } else { &["down"] };
        match self.try_run(keep) {
            Ok(output) if output.status.success() => {}
            other => eprintln!("cluster down: {other:?}"),
        }
        report_held_threads(&logs);
    }
}
