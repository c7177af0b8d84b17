//! `meridian backup` and `meridian restore`: each sends one request to a node, and prints its answers.

use std::io::Write;
use std::pin::pin;
use std::time::Duration;

use anyhow::{Result, anyhow};
use futures::TryStreamExt;
use meridian_workload::frame::gateway::{Gateway, explain};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, SimpleQueryMessage};

use super::protocol::{OUTPUT, PREFIX, Request};
use crate::advice::unreached;
use crate::serve::flags;

/// The commands for backups.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum BackupCommands {
    /// Makes, lists and verifies backups, and runs the continuous archive.
    #[command(subcommand)]
    Backup(BackupCommand),
    /// Fills a new cluster from backups: all databases, roles and sequences. If it is interrupted, run it again.
    Restore {
        #[command(flatten)]
        source: Source,
        /// The instant, as a timestamptz of SQL: '2026-12-29 14:05:00+01'. Without it, the newest one.
        #[arg(long, value_name = "TIME")]
        at: Option<String>,
    },
}

#[derive(Debug, clap::Subcommand)]
pub(crate) enum BackupCommand {
    /// Backs up the whole cluster while it runs.
    Create {
        #[command(flatten)]
        destination: Destination,
        /// Writes only the changes since the newest backup in the target, which must be younger than --gc-ttl.
        #[arg(long)]
        incremental: bool,
    },
    /// Shows the full backups in a target, and the instants that can be restored.
    List(Source),
    /// Reads every file in a target, and fails if one is damaged or missing.
    Verify(Source),
    /// The continuous archive.
    #[command(subcommand)]
    Archive(ArchiveCommand),
}

#[derive(Debug, clap::Subcommand)]
pub(crate) enum ArchiveCommand {
    /// Has the cluster write its changes to a target every second, or changes the settings of its archive.
    Start {
        #[command(flatten)]
        destination: Destination,
        /// The time between two full backups. A restore replays the changes since the last one.
        #[arg(long, value_parser = flags::duration, default_value = "24h")]
        full_every: Duration,
        /// How far back every instant stays restorable. The archiver deletes older backups in the target, manual ones too.
        #[arg(long, value_parser = flags::duration, default_value = "7d")]
        retention: Duration,
    },
    /// Stops the archive after a last increment. Its files stay.
    Stop(Connection),
    /// Shows the archive's settings, its node, its newest restorable instant and its last error.
    Status(Connection),
}

#[derive(Debug, clap::Args)]
pub(crate) struct Connection {
    /// Where to connect, as for `meridian sql`. The role must be a superuser.
    #[arg(long)]
    url: Option<String>,
    /// Prints no progress.
    #[arg(long)]
    quiet: bool,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Destination {
    /// The target: a directory in the node's --backup-dir, as a relative path or a file:// URL.
    #[arg(long, value_name = "TARGET")]
    to: String,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Source {
    /// The target: a directory in the node's --backup-dir, as a relative path or a file:// URL.
    #[arg(long, value_name = "TARGET")]
    from: String,
    #[command(flatten)]
    connection: Connection,
}

pub(crate) async fn run(command: BackupCommands) -> Result<()> {
    let (connection, request) = match command {
        BackupCommands::Restore { source: Source { from, connection }, at } => {
            let client = connection.connect().await?;
            let unix_micros = match at {
                Some(time) => Some(parse_time(&client, &time).await?),
                None => None,
            };
            return send(&client, &Request::Restore { target: from, unix_micros }, connection.quiet).await;
        }
        BackupCommands::Backup(command) => command.into_request(),
    };
    send(&connection.connect().await?, &request, connection.quiet).await
}

impl BackupCommand {
    fn into_request(self) -> (Connection, Request) {
        match self {
            BackupCommand::Create { destination: Destination { to, connection }, incremental } => {
                (connection, Request::Create { target: to, is_incremental: incremental })
            }
            BackupCommand::List(Source { from, connection }) => (connection, Request::List { target: from }),
            BackupCommand::Verify(Source { from, connection }) => (connection, Request::Verify { target: from }),
            BackupCommand::Archive(ArchiveCommand::Start { destination: Destination { to, connection }, full_every, retention }) => {
                (connection, Request::StartArchive { target: to, full_every, retention })
            }
            BackupCommand::Archive(ArchiveCommand::Stop(connection)) => (connection, Request::StopArchive),
            BackupCommand::Archive(ArchiveCommand::Status(connection)) => (connection, Request::ArchiveStatus),
        }
    }
}

impl Connection {
    async fn connect(&self) -> Result<Client> {
        let gateway = self.url.as_deref().map_or_else(Gateway::of_environment, str::parse).map_err(|error| anyhow!("{error}"))?;
        Ok(gateway.dial().await.map_err(|error| anyhow!("connecting to {gateway}: {}", unreached(&error)))?.0)
    }
}

/// The node reads the time, so that it means what it means in `AS OF SYSTEM TIME`.
async fn parse_time(client: &Client, time: &str) -> Result<i64> {
    let row = client.query_one("SELECT (extract(epoch FROM $1::text::timestamptz) * 1000000)::int8", &[&time]).await;
    Ok(row.map_err(|error| anyhow!("--at: {}", explain(&error)))?.try_get(0)?)
}

async fn send(client: &Client, request: &Request, is_quiet: bool) -> Result<()> {
    let query = format!("{PREFIX}{}", serde_json::to_string(request)?);
    let mut messages = pin!(client.simple_query_raw(&query).await.map_err(failure)?);
    while let Some(message) = messages.try_next().await.map_err(failure)? {
        let SimpleQueryMessage::Row(row) = message else { continue };
        let line = row.try_get(1)?.unwrap_or_default();
        if row.try_get(0)? == Some(OUTPUT) {
            writeln!(std::io::stdout(), "{line}")?;
        } else if !is_quiet {
            eprintln!("{line}");
        }
    }
    Ok(())
}

fn failure(error: tokio_postgres::Error) -> anyhow::Error {
    match error.as_db_error() {
        Some(said) if *said.code() == SqlState::SYNTAX_ERROR => {
            anyhow!("this server does not know the request: connect to an upgraded node")
        }
        Some(said) => anyhow!("{}{}", said.message(), said.hint().map(|hint| format!("\n{hint}")).unwrap_or_default()),
        None => anyhow!("the connection was lost, and the command may not have finished: {}", explain(&error)),
    }
}
