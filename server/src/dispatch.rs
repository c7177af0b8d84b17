//! Runs the command that the command line names.
//!
//! The functions here are neither generic nor inlined, so the binary's crate does not compile the commands a second time.

use std::time::Duration;

use anyhow::Result;
use clap::{ArgMatches, CommandFactory, FromArgMatches};
use futures::future::LocalBoxFuture;

use crate::cli::commands::{CommandLine, InitOptions, Task};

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
    let CommandLine { task } = CommandLine::from_arg_matches(matches).unwrap_or_else(|error| error.exit());
    match task {
        Task::StartSingleNode(node) => crate::serve::run_with(node, None).await.map(|()| true),
        Task::Start { node, peers } => crate::serve::run_with(node, Some(peers)).await.map(|()| true),
        Task::Init(options) => init(options).await.map(|()| true),
        Task::Cluster(task) => task.run().await.map(|()| true),
        Task::Sql(options) => crate::shell::run_with(&options, matches.subcommand_matches("sql").unwrap_or(matches)).await,
        Task::Import(options) => crate::import::run(&options).await,
        Task::Migrate(options) => crate::migrate::run(&options).await,
        Task::Changes(options) => crate::changes::run(options).await.map(|()| true),
        Task::Regions(command) => command.run().await.map(|()| true),
        Task::Backup(command) => crate::backup::cli::backup(command).await.map(|()| true),
        Task::Restore(options) => crate::backup::cli::restore(options).await.map(|()| true),
        Task::Check(options) => crate::check::run(&options).await,
        Task::Store(options) => options.run().await,
        Task::Node(task) => task.run().await.map(|()| true),
        Task::Upgrade(command) => crate::upgrade::run(command).await.map(|()| true),
        Task::Cert(command) => crate::cert::run(command).map(|()| true),
        Task::Workload(command) => meridian_workload::command::run(command).await,
        Task::Reference(what) => crate::reference::run(&what, CommandLine::command()).map(|()| true),
    }
}

async fn init(options: InitOptions) -> Result<()> {
    let tls = options.certs_dir.as_deref().map(crate::serve::tls_paths);
    crate::init::run(&options.host, INIT_LIMIT, tls, options.alone).await
}
