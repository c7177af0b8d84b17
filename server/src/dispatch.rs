//! Runs the command that the command line names.
//!
//! The functions here are neither generic nor inlined, so the binary's crate does not compile the commands a second time.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use clap::{ArgMatches, CommandFactory, FromArgMatches, Subcommand};
use futures::future::LocalBoxFuture;

use crate::backup::cli::BackupCommands;
use crate::backup::flags::BackupFlags;
use crate::cli::{Cli, Command, REQUIRE_MAJORITY, ReplicationCommands};
use crate::cluster::trials::TrialCommand;
use crate::encryption::EncryptionFlags;
use crate::init::WithoutMajority;
use crate::serve::{AddedFlags, ServeOptions, partition};

/// A parsed command line.
pub struct Invocation(ArgMatches);

impl Invocation {
    /// Whether the command runs a node.
    pub fn is_node(&self) -> bool {
        matches!(self.0.subcommand_name(), Some("start" | "start-single-node"))
    }
}

/// The command of this process's arguments. Prints help or an error and exits if they name none.
#[inline(never)]
pub fn parse_arguments() -> Invocation {
    Invocation(Cli::command().get_matches())
}

/// Runs a command. `Ok(false)`: it has failed, and has said why.
#[inline(never)]
pub fn run(invocation: Invocation) -> LocalBoxFuture<'static, Result<bool>> {
    Box::pin(run_command(invocation))
}

async fn run_command(invocation: Invocation) -> Result<bool> {
    let matches = &invocation.0;
    if matches.subcommand_name().is_some_and(BackupCommands::has_subcommand) {
        return crate::backup::cli::run(BackupCommands::from_arg_matches(matches).unwrap_or_else(|error| error.exit()))
            .await
            .map(|()| true);
    }
    if matches.subcommand_name().is_some_and(ReplicationCommands::has_subcommand) {
        return match ReplicationCommands::from_arg_matches(matches).unwrap_or_else(|error| error.exit()) {
            ReplicationCommands::Changes(options) => crate::changes::run(options).await.map(|()| true),
            ReplicationCommands::Migrate(options) => crate::migrate::run(&options).await,
        };
    }
    if let Some(cluster) =
        matches.subcommand_matches("cluster").filter(|cluster| cluster.subcommand_name().is_some_and(TrialCommand::has_subcommand))
    {
        return TrialCommand::from_arg_matches(cluster).unwrap_or_else(|error| error.exit()).run().await.map(|()| true);
    }
    if let Some(store) = matches.subcommand_matches("store") {
        return crate::store_command::run_matches(store).await;
    }
    let Cli { command } = Cli::from_arg_matches(matches).unwrap_or_else(|error| error.exit());
    let require_majority = matches.subcommand_matches("init").is_some_and(|init| init.get_flag(REQUIRE_MAJORITY));
    let node_flags = matches.subcommand().filter(|_| invocation.is_node());
    let backups = node_flags.map(|(_, flags)| BackupFlags::from_arg_matches(flags)).transpose()?.unwrap_or_default();
    let partition_file = matches.subcommand_matches("start").and_then(|start| start.get_one::<PathBuf>(partition::FLAG)).cloned();
    let encryption = node_flags.map(|(_, flags)| EncryptionFlags::from_arg_matches(flags)).transpose()?.unwrap_or_default();
    let added = AddedFlags { backups, encryption, partition_file };
    match command {
        Command::StartSingleNode(node) => crate::serve::run_with(ServeOptions { node, member: None }, added).await.map(|()| true),
        Command::Start { node, member } => crate::serve::run_with(ServeOptions { node, member: Some(member) }, added).await.map(|()| true),
        Command::Init { host, certs_dir, alone } => {
            let tls = certs_dir.as_deref().map(crate::serve::tls_paths);
            let without_majority = if require_majority { WithoutMajority::Refuse } else { WithoutMajority::Found };
            crate::init::run_with(&host, Duration::from_secs(30), tls, alone, without_majority).await.map(|()| true)
        }
        Command::Upgrade(command) => crate::upgrade::run(command).await.map(|()| true),
        Command::Node(command) => crate::node_command::run(command).await.map(|()| true),
        Command::Cluster(command) => crate::cluster::run(command).await.map(|()| true),
        Command::Sql { url, execute } => {
            crate::shell::run_with(url.as_deref(), execute, matches.subcommand_matches("sql").unwrap_or(matches)).await
        }
        Command::Check(options) => crate::check::run(&options).await,
        Command::Import(options) => crate::import::run(&options).await,
        Command::Workload(command) => meridian_workload::command::run(command).await,
        Command::Store(command) => crate::store_command::run(&command),
        Command::Reference(what) => crate::reference::run(&what, Cli::command()).map(|()| true),
        Command::Cert(command) => crate::cert::run(command).map(|()| true),
    }
}
