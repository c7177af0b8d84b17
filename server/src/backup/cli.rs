//! `meridian backup` and `meridian restore`: each sends one request to a node, and prints its answers.

use std::io::Write;
use std::pin::pin;
use std::time::Duration;

use anyhow::{Result, anyhow};
use futures::TryStreamExt;
use meridian_client::gateway::{Gateway, explain};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, SimpleQueryMessage};

use super::drill::{self, DrillOptions};
use super::protocol::{DatabaseChoice, OUTPUT, PREFIX, Request};
use crate::advice::unreached;
use crate::serve::flags;

#[derive(Debug, clap::Args)]
pub(crate) struct RestoreOptions {
    #[command(flatten)]
    source: Source,
    /// Point in time to restore, as a SQL timestamptz: '2026-12-29 14:05:00+01'. The default is the latest one.
    #[arg(long, value_name = "TIME")]
    at: Option<String>,
    /// Restores only this database. Its roles must exist. By default all databases and roles are restored, and replace those of a new
    /// cluster.
    #[arg(long, value_name = "NAME")]
    database: Option<String>,
    /// Restores the database under this name.
    #[arg(long = "as", value_name = "NAME", requires = "database")]
    new_name: Option<String>,
    /// Timeline to restore, as `meridian backup list` numbers them. The default is the latest one that had begun at the restored time.
    #[arg(long, value_name = "NUMBER")]
    timeline: Option<usize>,
    /// For `meridian backup drill`.
    #[arg(long, hide = true)]
    ignore_placement: bool,
}

#[derive(Debug, clap::Subcommand)]
pub(crate) enum BackupCommand {
    #[command(flatten)]
    OnNode(NodeCommand),
    /// Restores a target into a temporary node on this host, runs `meridian check` there, and reports how long both took.
    Drill(DrillOptions),
}

/// The commands that a running node carries out.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum NodeCommand {
    /// Backs up the whole cluster while it runs.
    Create {
        #[command(flatten)]
        destination: Destination,
        /// Writes only the changes since the target's latest backup, which must be more recent than --gc-ttl.
        #[arg(long)]
        incremental: bool,
    },
    /// Lists the full backups in a target, and the points in time that can be restored.
    List(Source),
    /// Reads every file in a target, and fails if one is damaged or missing.
    Verify(Source),
    /// Re-encrypts the backups in a target with the node's first key, so that they no longer need the other keys.
    RotateKey(Source),
    /// Lets backups continue in a target after the cluster was started from a copy of its data. Earlier backups stay restorable.
    NewTimeline {
        /// Backup target: s3://BUCKET/PREFIX, or a directory in the node's --backup-dir, as a relative path or a file:// URL.
        #[arg(long, value_name = "TARGET")]
        to: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Manages the continuous archive, for point-in-time recovery.
    #[command(subcommand)]
    Archive(ArchiveCommand),
}

#[derive(Debug, clap::Subcommand)]
pub(crate) enum ArchiveCommand {
    /// Starts archiving the cluster's changes to a target every second, or changes the archive's settings.
    Start {
        #[command(flatten)]
        destination: Destination,
        /// Time between full backups. A restore replays the changes since the last one. If omitted, the target's last value stays; a new
        /// target gets 24h.
        #[arg(long, value_parser = flags::duration)]
        full_every: Option<Duration>,
        /// How far back a restore can go. The archiver deletes the older backups that it has written. If omitted, the target's last value
        /// stays; a new target gets 7d.
        #[arg(long, value_parser = flags::duration)]
        retention: Option<Duration>,
    },
    /// Stops the archive after a final incremental backup. Its files and settings are kept.
    Stop(Connection),
    /// Shows the archive's settings, the node that writes it, the latest restorable time and the last error.
    Status(Connection),
}

#[derive(Debug, clap::Args)]
pub(crate) struct Connection {
    /// Connection URL, as for `meridian sql`. The role must be a superuser.
    #[arg(long)]
    url: Option<String>,
    /// Hides progress messages.
    #[arg(long)]
    quiet: bool,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Destination {
    /// Backup target: s3://BUCKET/PREFIX, or a directory in the node's --backup-dir, as a relative path or a file:// URL.
    #[arg(long, value_name = "TARGET")]
    to: String,
    /// Target for the rows that must stay in a region. Repeat it for each region. Later backups to the same main target reuse it.
    #[arg(long = "regional-target", value_name = "REGION=TARGET", value_parser = regional_target)]
    regional_targets: Vec<(String, String)>,
    /// Writes an unencrypted backup if the node's store is encrypted and the node has no backup key.
    #[arg(long)]
    allow_unencrypted: bool,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Source {
    /// Backup target: s3://BUCKET/PREFIX, or a directory in the node's --backup-dir, as a relative path or a file:// URL.
    #[arg(long, value_name = "TARGET")]
    from: String,
    #[command(flatten)]
    connection: Connection,
}

pub(super) fn regional_target(text: &str) -> Result<(String, String), &'static str> {
    let parts = text.split_once('=').filter(|(region, url)| !region.is_empty() && !region.contains("://") && !url.is_empty());
    parts.map(|(region, url)| (region.to_owned(), url.to_owned())).ok_or("it is not of the form REGION=TARGET")
}

pub(crate) async fn backup(command: BackupCommand) -> Result<()> {
    let (connection, request) = match command {
        BackupCommand::OnNode(command) => command.into_request(),
        BackupCommand::Drill(options) => return drill::run(options).await,
    };
    send(&connection.connect().await?, &request, connection.quiet).await
}

pub(crate) async fn restore(options: RestoreOptions) -> Result<()> {
    let RestoreOptions { source: Source { from, connection }, at, database, new_name, timeline, ignore_placement } = options;
    let client = connection.connect().await?;
    let unix_micros = match at {
        Some(time) => Some(parse_time(&client, &time).await?),
        None => None,
    };
    let database = database.map(|name| DatabaseChoice { new_name: new_name.unwrap_or_else(|| name.clone()), name });
    send(
        &client,
        &Request::Restore { target: from, unix_micros, database, timeline, ignores_placement: ignore_placement },
        connection.quiet,
    )
    .await
}

impl NodeCommand {
    fn into_request(self) -> (Connection, Request) {
        match self {
            NodeCommand::Create { destination: Destination { to, regional_targets, allow_unencrypted, connection }, incremental } => (
                connection,
                Request::Create {
                    target: to,
                    regional_targets: regional_targets.into_iter().collect(),
                    is_incremental: incremental,
                    allows_unencrypted: allow_unencrypted,
                },
            ),
            NodeCommand::List(Source { from, connection }) => (connection, Request::List { target: from }),
            NodeCommand::Verify(Source { from, connection }) => (connection, Request::Verify { target: from }),
            NodeCommand::RotateKey(Source { from, connection }) => (connection, Request::RotateKey { target: from }),
            NodeCommand::NewTimeline { to, connection } => (connection, Request::NewTimeline { target: to }),
            NodeCommand::Archive(ArchiveCommand::Start {
                destination: Destination { to, regional_targets, allow_unencrypted, connection },
                full_every,
                retention,
            }) => (
                connection,
                Request::StartArchive {
                    target: to,
                    regional_targets: regional_targets.into_iter().collect(),
                    full_every,
                    retention,
                    allows_unencrypted: allow_unencrypted,
                },
            ),
            NodeCommand::Archive(ArchiveCommand::Stop(connection)) => (connection, Request::StopArchive),
            NodeCommand::Archive(ArchiveCommand::Status(connection)) => (connection, Request::ArchiveStatus),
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
