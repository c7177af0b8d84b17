//! `meridian backup` and `meridian restore`: each sends one request to a node, and prints its answers.

use std::io::Write;
use std::pin::pin;
use std::time::Duration;

use anyhow::{Result, anyhow};
use futures::TryStreamExt;
use meridian_workload::frame::gateway::{Gateway, explain};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, SimpleQueryMessage};

use super::protocol::{DatabaseChoice, OUTPUT, PREFIX, Request};
use crate::advice::unreached;
use crate::serve::flags;

/// The commands for backups.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum BackupCommands {
    /// Makes, lists and verifies backups, and runs the continuous archive.
    #[command(subcommand)]
    Backup(BackupCommand),
    /// Fills a new cluster from backups, or brings one database into a running cluster. If it is interrupted, run it again.
    Restore {
        #[command(flatten)]
        source: Source,
        /// The instant, as a timestamptz of SQL: '2026-12-29 14:05:00+01'. Without it, the newest one.
        #[arg(long, value_name = "TIME")]
        at: Option<String>,
        /// Restores only this database. Its roles must exist. Without it, all databases and roles replace those of a new cluster.
        #[arg(long, value_name = "NAME")]
        database: Option<String>,
        /// Gives the database another name.
        #[arg(long = "as", value_name = "NAME", requires = "database")]
        new_name: Option<String>,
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
    /// Encrypts the backups in a target with the node's first key, so that they no longer need the other keys.
    RotateKey(Source),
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
        /// Time between full backups. A restore replays the changes since the last one. If omitted, the stored value stays; the first
        /// archive uses 24h.
        #[arg(long, value_parser = flags::duration)]
        full_every: Option<Duration>,
        /// How far back a restore can go. The archiver deletes older backups in the target, including manual ones. If omitted, the stored
        /// value stays; the first archive uses 7d.
        #[arg(long, value_parser = flags::duration)]
        retention: Option<Duration>,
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
    /// The target: a directory in the node's --backup-dir, as a relative path or a file:// URL, or s3://BUCKET/PREFIX.
    #[arg(long, value_name = "TARGET")]
    to: String,
    /// Where the rows go that must stay in a region. Repeat it for each region. The target remembers it.
    #[arg(long = "regional-target", value_name = "REGION=TARGET", value_parser = regional_target)]
    regional_targets: Vec<(String, String)>,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Source {
    /// The target: a directory in the node's --backup-dir, as a relative path or a file:// URL, or s3://BUCKET/PREFIX.
    #[arg(long, value_name = "TARGET")]
    from: String,
    #[command(flatten)]
    connection: Connection,
}

fn regional_target(text: &str) -> Result<(String, String), &'static str> {
    let parts = text.split_once('=').filter(|(region, url)| !region.is_empty() && !region.contains("://") && !url.is_empty());
    parts.map(|(region, url)| (region.to_owned(), url.to_owned())).ok_or("it is not of the form REGION=TARGET")
}

pub(crate) async fn run(command: BackupCommands) -> Result<()> {
    let (connection, request) = match command {
        BackupCommands::Restore { source: Source { from, connection }, at, database, new_name } => {
            let client = connection.connect().await?;
            let unix_micros = match at {
                Some(time) => Some(parse_time(&client, &time).await?),
                None => None,
            };
            let database = database.map(|name| DatabaseChoice { new_name: new_name.unwrap_or_else(|| name.clone()), name });
            return send(&client, &Request::Restore { target: from, unix_micros, database }, connection.quiet).await;
        }
        BackupCommands::Backup(command) => command.into_request(),
    };
    send(&connection.connect().await?, &request, connection.quiet).await
}

impl BackupCommand {
    fn into_request(self) -> (Connection, Request) {
        match self {
            BackupCommand::Create { destination: Destination { to, regional_targets, connection }, incremental } => (
                connection,
                Request::Create { target: to, regional_targets: regional_targets.into_iter().collect(), is_incremental: incremental },
            ),
            BackupCommand::List(Source { from, connection }) => (connection, Request::List { target: from }),
            BackupCommand::Verify(Source { from, connection }) => (connection, Request::Verify { target: from }),
            BackupCommand::RotateKey(Source { from, connection }) => (connection, Request::RotateKey { target: from }),
            BackupCommand::Archive(ArchiveCommand::Start {
                destination: Destination { to, regional_targets, connection },
                full_every,
                retention,
            }) => (
                connection,
                Request::StartArchive { target: to, regional_targets: regional_targets.into_iter().collect(), full_every, retention },
            ),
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
    let query = "SELECT (extract(epoch FROM at) * 1000000)::int8 FROM CAST($1::text AS timestamptz) AS at WHERE isfinite(at)";
    let row = client.query_opt(query, &[&time]).await.map_err(|error| anyhow!("--at: {}", explain(&error)))?;
    Ok(row.ok_or_else(|| anyhow!("--at: the time is infinite"))?.try_get(0)?)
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
