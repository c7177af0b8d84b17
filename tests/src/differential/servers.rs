//! The two servers under comparison, private to the test: own data directory, own port, stopped when dropped.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use tempfile::TempDir;

use super::client::Client;
use crate::process::{next_port, report_held_threads};

/// The version of Debian's packages that the tests compare with. `scripts/lib/setup --tests` unpacks it.
const PINNED_VERSION: &str = include_str!("../../postgresql-version");

/// How often a server is asked whether it is there, and for how long.
const START_POLL: Duration = Duration::from_millis(100);
const START_POLLS_MAX: u32 = 600;

/// The user and the first database on both sides.
pub const USER: &str = "root";
pub const DATABASE: &str = "defaultdb";

/// The directory of the reference server and its client programs: `PGBIN`, or else that of the pinned build.
pub fn postgres_bin() -> PathBuf {
    match std::env::var_os("PGBIN").filter(|directory| !directory.is_empty()) {
        Some(directory) => directory.into(),
        None => format!("/usr/local/lib/meridian-postgresql/{}/usr/lib/postgresql/15/bin", PINNED_VERSION.trim()).into(),
    }
}

/// Polls until the server lets a client in.
fn wait_until_ready(port: u16, name: &str, mut alive: impl FnMut() -> anyhow::Result<()>) -> anyhow::Result<()> {
    let mut last = String::new();
    for _ in 0..START_POLLS_MAX {
        match Client::connect(port, USER, DATABASE) {
            Ok(_) => return Ok(()),
            Err(error) => last = error.to_string(),
        }
        alive()?;
        std::thread::sleep(START_POLL);
    }
    bail!("{name} did not come up on port {port}: {last}")
}

/// A private PostgreSQL.
pub struct Postgres {
    programs: PathBuf,
    directory: TempDir,
    pub port: u16,
}

impl Postgres {
    /// `initdb` with byte-order collation and UTF-8 case mapping (as ours), then a server in UTC on a free port of the loopback interface.
    pub fn start() -> anyhow::Result<Self> {
        let programs = postgres_bin();
        ensure!(programs.join("initdb").exists(), "PostgreSQL 15 is not in {}: run scripts/lib/setup --tests", programs.display());
        Self::start_from(&programs)
    }

    /// The same with the programs of another release.
    pub fn start_from(programs: &Path) -> anyhow::Result<Self> {
        let directory = tempfile::Builder::new().prefix("meridian-differential-pg").tempdir()?;
        let postgres = Self { programs: programs.to_owned(), directory, port: next_port()? };
        postgres.create_data_directory()?;
        postgres.control(&["start"])?;
        let mut client = Client::connect(postgres.port, USER, "postgres")?;
        client.simple(&format!("CREATE DATABASE {DATABASE}"))?;
        wait_until_ready(postgres.port, "PostgreSQL", || Ok(()))?;
        Ok(postgres)
    }

    /// Copies the result of an earlier `initdb`, which takes ten times as long as the copy. The first test runs it, and keeps a copy beside its executable.
    fn create_data_directory(&self) -> anyhow::Result<()> {
        const OPTIONS: [&str; 6] = ["-U", USER, "--locale=C.UTF-8", "--encoding=UTF8", "--auth=trust", "--no-sync"];
        let (data, mut version) = (self.data(), DefaultHasher::new());
        (&self.programs, self.programs.join("initdb").metadata()?.modified()?, OPTIONS).hash(&mut version);
        let template = std::env::current_exe()?.with_file_name(format!("postgres-template-{:x}", version.finish()));
        let is_kept = template.exists();
        if is_kept {
            run(Command::new("cp").arg("-a").arg(&template).arg(&data))?;
        }
        if is_root() {
            run(Command::new("chown").args(["-R", "postgres"]).arg(self.directory.path()))?;
        }
        if !is_kept {
            run(program(&self.programs, "initdb").args(["-D", &data]).args(OPTIONS))?;
            let staging = tempfile::tempdir_in(template.parent().context("an executable lies in a directory")?)?;
            run(Command::new("cp").arg("-a").arg(&data).arg(staging.path()))?;
            // This fails if another test was quicker.
            let _ = std::fs::rename(staging.path().join("data"), &template);
        }
        Ok(())
    }

    /// Stops it without a checkpoint, and starts it again.
    pub fn crash_and_restart(&self) -> anyhow::Result<()> {
        self.control(&["-m", "immediate", "restart"])
    }

    fn control(&self, command: &[&str]) -> anyhow::Result<()> {
        let options = format!(
            "-p {} -c listen_addresses=127.0.0.1 -c unix_socket_directories= -c fsync=off -c TimeZone=UTC -c log_timezone=UTC",
            self.port
        );
        let log = self.directory.path().join("log");
        run(program(&self.programs, "pg_ctl").args(["-D", &self.data(), "-w", "-o", &options, "-l", &log.to_string_lossy()]).args(command))
    }

    fn data(&self) -> String {
        self.directory.path().join("data").to_string_lossy().into_owned()
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        let _ = run(program(&self.programs, "pg_ctl").args(["-D", &self.data(), "-m", "immediate", "stop"]));
    }
}

/// A PostgreSQL program, as user postgres when the test runs as root (PostgreSQL refuses to run as root).
fn program(directory: &Path, name: &str) -> Command {
    let path = directory.join(name);
    let mut command = if is_root() {
        let mut command = Command::new("runuser");
        command.args(["-u", "postgres", "--"]).arg(path);
        command
    } else {
        Command::new(path)
    };
    command.current_dir("/");
    command
}

fn is_root() -> bool {
    Command::new("id").arg("-u").output().is_ok_and(|output| output.stdout.trim_ascii() == b"0")
}

fn run(command: &mut Command) -> anyhow::Result<()> {
    // A daemon that inherits a pipe would keep `output()` waiting: the output goes to a file that the daemon may keep.
    let output = tempfile::NamedTempFile::new()?;
    let status = command
        .stdin(Stdio::null())
        .stdout(output.reopen()?)
        .stderr(output.reopen()?)
        .status()
        .with_context(|| format!("starting {command:?}"))?;
    ensure!(status.success(), "{command:?} failed: {}", std::fs::read_to_string(output.path()).unwrap_or_default());
    Ok(())
}

/// A private single-node Meridian: the built binary in its own process.
pub struct Meridian {
    process: Child,
    directory: TempDir,
    pub port: u16,
}

impl Meridian {
    pub fn start() -> anyhow::Result<Self> {
        Self::start_with_env(&[])
    }

    /// Starts the node with these environment variables.
    pub fn start_with_env(variables: &[(&str, &str)]) -> anyhow::Result<Self> {
        let binary = crate::process::binary();
        let directory = tempfile::Builder::new().prefix("meridian-differential").tempdir()?;
        let (port, http) = (next_port()?, next_port()?);
        let log = std::fs::File::create(directory.path().join("log"))?;
        let log_path = directory.path().join("log");
        let mut process = Command::new(&binary)
            .arg("start-single-node")
            .arg("--data-dir")
            .arg(directory.path().join("data"))
            .args(["--listen", &format!("127.0.0.1:{port}"), "--http", &format!("127.0.0.1:{http}"), "--insecure"])
            .envs(variables.iter().copied())
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()
            .with_context(|| format!("starting {}", binary.display()))?;
        let ready = wait_until_ready(port, "Meridian", || match process.try_wait()? {
            None => Ok(()),
            Some(status) => bail!("Meridian ended with {status}: {}", std::fs::read_to_string(&log_path).unwrap_or_default()),
        });
        let meridian = Self { process, directory, port };
        ready?;
        Ok(meridian)
    }
}

impl Drop for Meridian {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        report_held_threads(&std::fs::read_to_string(self.directory.path().join("log")).unwrap_or_default());
    }
}
