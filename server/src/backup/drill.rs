//! `meridian backup drill`: restores a target into a temporary node, checks it, and reports the times.
//!
//! The node holds every row, so it admits only a client with the certificate in the drill's own directory.

use std::ffi::OsString;
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};

use super::flags::BackupFlags;
use super::keys::{Key, random_bytes};

/// How long the node may take to accept a connection.
const START_TIMEOUT: Duration = Duration::from_secs(120);
const START_POLL: Duration = Duration::from_millis(200);
/// The variable with the key of the node's store. No file has it, so a directory that is left behind cannot be read.
const KEY_VARIABLE: &str = "MERIDIAN_DRILL_KEY";
/// The check connects to the first of these that the backup has.
const DATABASES: [&str; 3] = ["defaultdb", "postgres", "template1"];

#[derive(Debug, clap::Args)]
pub(crate) struct DrillOptions {
    /// Backup target: s3://BUCKET/PREFIX, or a directory in --backup-dir, as a relative path or a file:// URL.
    #[arg(long, value_name = "TARGET")]
    from: String,
    /// Existing directory with room for all data. The drill creates a subdirectory in it, and removes that afterwards.
    #[arg(long, value_name = "DIR")]
    scratch_dir: PathBuf,
    /// Point in time to restore, as for `meridian restore`. The default is the latest one.
    #[arg(long, value_name = "TIME")]
    at: Option<String>,
    /// Also restores rows that must stay in a region, although this host may be in another.
    #[arg(long)]
    ignore_placement: bool,
    /// Memory limit of the temporary node in MiB. The default is that of a node.
    #[arg(long)]
    memory_mib: Option<u64>,
    /// Hides progress messages.
    #[arg(long)]
    quiet: bool,
    #[command(flatten)]
    backups: BackupFlags,
}

/// The drill's own directory. It is removed when this is dropped.
struct Scratch(PathBuf);

impl Scratch {
    fn create(parent: &Path) -> Result<Self> {
        let path = std::path::absolute(parent)?.join(format!("meridian-drill-{:016x}", u64::from_le_bytes(random_bytes()?)));
        std::fs::DirBuilder::new().mode(0o700).create(&path).with_context(|| format!("--scratch-dir: creating {}", path.display()))?;
        Ok(Scratch(path))
    }

    /// This program, in the directory.
    fn command(&self, arguments: &[&str]) -> Result<Command> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(arguments).current_dir(&self.0).stdin(Stdio::null()).kill_on_drop(true);
        Ok(command)
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.0) {
            eprintln!("meridian: could not remove {}: {error}", self.0.display());
        }
    }
}

/// Fails unless the restore succeeds and the check finds nothing.
pub(super) async fn run(mut options: DrillOptions) -> Result<()> {
    options.backups = options.backups.checked()?;
    let (mut terminated, mut interrupted) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let mut hung_up = signal(SignalKind::hangup())?;
    let (scratch, port) = (Scratch::create(&options.scratch_dir)?, TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port());
    for arguments in [&["create-ca"][..], &["create-node", "127.0.0.1"], &["create-client", "root"]] {
        let output = scratch.command(&["cert"])?.args(arguments).args(["--certs-dir", "certs"]).output().await?;
        ensure!(output.status.success(), "creating a certificate: {}", String::from_utf8_lossy(&output.stderr).trim());
    }
    let mut node = start_node(&options, &scratch, port)?;
    let outcome = tokio::select! {
        biased;
        _ = terminated.recv() => Err(anyhow::anyhow!("the drill was interrupted")),
        _ = hung_up.recv() => Err(anyhow::anyhow!("the drill was interrupted")),
        _ = interrupted.recv() => Err(anyhow::anyhow!("the drill was interrupted")),
        _ = node.wait() => {
            let log = std::fs::read_to_string(scratch.0.join("node.log")).unwrap_or_default();
            Err(anyhow::anyhow!("the temporary node has ended: {}", log.lines().next_back().unwrap_or_default()))
        }
        outcome = restore_and_check(&options, &scratch, port) => outcome,
    };
    _ = node.kill().await;
    outcome
}

/// The node keeps the working directory, for relative paths in the flags and in a key's command.
fn start_node(options: &DrillOptions, scratch: &Scratch, port: u16) -> Result<Child> {
    let BackupFlags { backup_dir, backup_s3_config, backup_key_file, backup_key_command, .. } = &options.backups;
    let (log, mut command) = (std::fs::File::create(scratch.0.join("node.log"))?, Command::new(std::env::current_exe()?));
    command.args(["start-single-node", "--http", "127.0.0.1:0", "--listen", &format!("127.0.0.1:{port}")]);
    let flags: [(&str, Option<OsString>); 7] = [
        ("--data-dir", Some(scratch.0.join("data").into())),
        ("--certs-dir", Some(scratch.0.join("certs").into())),
        ("--memory-mib", options.memory_mib.map(|mib| mib.to_string().into())),
        ("--backup-dir", backup_dir.clone().map(Into::into)),
        ("--backup-s3-config", backup_s3_config.clone().map(Into::into)),
        ("--backup-key-file", backup_key_file.clone().map(Into::into)),
        ("--backup-key-command", backup_key_command.clone().map(Into::into)),
    ];
    for (flag, value) in flags.into_iter().filter_map(|(flag, value)| Some((flag, value?))) {
        command.arg(flag).arg(value);
    }
    if backup_key_file.is_some() || backup_key_command.is_some() {
        command.args(["--encryption-key-command", &format!("echo \"${KEY_VARIABLE}\"")]).env(KEY_VARIABLE, Key::random()?.to_text());
    }
    end_with_parent(&mut command);
    Ok(command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).kill_on_drop(true).spawn()?)
}

/// A drill that is killed must not leave its node running.
#[allow(unsafe_code)]
fn end_with_parent(command: &mut Command) {
    let set_signal = || {
        // SAFETY: `prctl` is async-signal-safe, and no memory is involved.
        let is_set = unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL) } == 0;
        if is_set { Ok(()) } else { Err(std::io::Error::last_os_error()) }
    };
    // SAFETY: the closure allocates nothing and takes no lock.
    unsafe { command.pre_exec(set_signal) };
}

fn url(port: u16, database: &str) -> String {
    let certificates = "sslrootcert=certs/ca.crt&sslcert=certs/client.root.crt&sslkey=certs/client.root.key";
    format!("postgresql://root@127.0.0.1:{port}/{database}?sslmode=verify-full&{certificates}")
}

async fn accepts(scratch: &Scratch, url: &str) -> Result<bool> {
    Ok(scratch.command(&["sql", "--url", url, "-c", "SELECT 1"])?.output().await?.status.success())
}

async fn restore_and_check(options: &DrillOptions, scratch: &Scratch, port: u16) -> Result<()> {
    let (quiet, started) = (options.quiet.then_some("--quiet"), Instant::now());
    while !accepts(scratch, &url(port, DATABASES[0])).await? {
        ensure!(started.elapsed() < START_TIMEOUT, "the temporary node has not started within {} s", START_TIMEOUT.as_secs());
        tokio::time::sleep(START_POLL).await;
    }
    let (mut restore, started) =
        (scratch.command(&["restore", &format!("--from={}", options.from), "--url", &url(port, DATABASES[0])])?, Instant::now());
    restore
        .args(options.at.iter().map(|at| format!("--at={at}")))
        .args(options.ignore_placement.then_some("--ignore-placement"))
        .args(quiet);
    ensure!(restore.status().await?.success(), "the drill has failed: the backup was not restored");
    let restored = Instant::now();
    for database in DATABASES {
        if accepts(scratch, &url(port, database)).await? {
            let is_intact = scratch.command(&["check", "--url", &url(port, database)])?.args(quiet).status().await?.success();
            println!(
                "the restore took {:.1} s, and the check {:.1} s",
                (restored - started).as_secs_f64(),
                restored.elapsed().as_secs_f64()
            );
            ensure!(is_intact, "the drill has failed: the check has findings, or could not read a table");
            return Ok(());
        }
    }
    bail!("the backup was restored, but root can connect to none of the databases {}, so it was not checked", DATABASES.join(", "))
}
