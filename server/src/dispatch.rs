//! Runs the command that the command line names.
//!
//! The functions here are neither generic nor inlined, so the binary's crate does not compile the commands a second time.

use std::time::Duration;

use anyhow::Result;
use clap::{ArgMatches, CommandFactory, FromArgMatches};
use futures::future::LocalBoxFuture;

use crate::cli::{Command, CommandLine, InitOptions};
use crate::serve::ServeOptions;

/// How long `meridian init` waits for the node and its peers.
const INIT_LIMIT: Duration = Duration::from_secs(30);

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
    Invocation(CommandLine::command().get_matches())
}

/// Runs a command. `Ok(false)`: it has failed, and has said why.
#[inline(never)]
pub fn run(invocation: Invocation) -> LocalBoxFuture<'static, Result<bool>> {
    Box::pin(run_command(invocation))
}

async fn run_command(invocation: Invocation) -> Result<bool> {
    let matches = &invocation.0;
    let CommandLine { command } = CommandLine::from_arg_matches(matches).unwrap_or_else(|error| error.exit());
    match command {
        Command::StartSingleNode(node) => crate::serve::run(ServeOptions { node, member: None }).await.map(|()| true),
        Command::Start { node, member } => crate::serve::run(ServeOptions { node, member: Some(member) }).await.map(|()| true),
        Command::Init(options) => init(options).await.map(|()| true),
        Command::Cluster(command) => crate::cluster::run(command).await.map(|()| true),
        Command::Sql(options) => crate::shell::run(&options, matches.subcommand_matches("sql").unwrap_or(matches)).await,
        Command::Import(options) => crate::import::run(&options).await,
        Command::Migrate(options) => crate::migrate::run(&options).await,
        Command::Changes(options) => crate::changes::run(options).await.map(|()| true),
        Command::Regions(command) => command.run().await.map(|()| true),
        Command::Backup(command) => crate::backup::cli::backup(command).await.map(|()| true),
        Command::Restore(options) => crate::backup::cli::restore(options).await.map(|()| true),
        Command::Check(options) => crate::check::run(&options).await,
        Command::Store(options) => options.run().await,
        Command::Node(command) => crate::node_command::run(command).await.map(|()| true),
        Command::Upgrade(command) => crate::upgrade::run(command).await.map(|()| true),
        Command::Cert(command) => crate::cert::run(command).map(|()| true),
        Command::Workload(command) => meridian_workload::command::run(command).await,
        Command::Reference(what) => crate::reference::run(&what, CommandLine::command()).map(|()| true),
    }
}

async fn init(options: InitOptions) -> Result<()> {
    let tls = options.certs_dir.as_deref().map(crate::serve::tls_paths);
    crate::init::run(&options.host, INIT_LIMIT, tls, options.alone).await
}
