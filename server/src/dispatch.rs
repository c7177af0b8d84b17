//! Runs the command that the command line names.
//!
//! The functions here are neither generic nor inlined, so the binary's crate does not compile the commands a second time.

use std::time::Duration;

use anyhow::Result;
use clap::{CommandFactory, FromArgMatches};
use futures::future::LocalBoxFuture;

use crate::cli::{Cli, Command, REQUIRE_MAJORITY};
use crate::init::WithoutMajority;
use crate::serve::ServeOptions;

/// A parsed command line.
pub struct Invocation {
    /// The command, with the flags that are its fields.
    pub command: Command,
    require_majority: bool,
}

/// The command of this process's arguments. Prints help or an error and exits if they name none.
#[inline(never)]
pub fn parse_arguments() -> Invocation {
    let matches = Cli::command().get_matches();
    let Cli { command } = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    Invocation { command, require_majority: matches.subcommand_matches("init").is_some_and(|init| init.get_flag(REQUIRE_MAJORITY)) }
}

/// Runs a command. `Ok(false)`: it has failed, and has said why.
#[inline(never)]
pub fn run(invocation: Invocation) -> LocalBoxFuture<'static, Result<bool>> {
    Box::pin(run_command(invocation))
}

async fn run_command(invocation: Invocation) -> Result<bool> {
    let Invocation { command, require_majority } = invocation;
    match command {
        Command::StartSingleNode(node) => crate::serve::run(ServeOptions { node, member: None }).await.map(|()| true),
        Command::Start { node, member } => crate::serve::run(ServeOptions { node, member: Some(member) }).await.map(|()| true),
        Command::Init { host, certs_dir, alone } => {
            let tls = certs_dir.as_deref().map(crate::serve::tls_paths);
            let without_majority = if require_majority { WithoutMajority::Refuse } else { WithoutMajority::Found };
            crate::init::run_with(&host, Duration::from_secs(30), tls, alone, without_majority).await.map(|()| true)
        }
        Command::Upgrade(command) => crate::upgrade::run(command).await.map(|()| true),
        Command::Node(command) => crate::node_command::run(command).await.map(|()| true),
        Command::Cluster(command) => crate::cluster::run(command).await.map(|()| true),
        Command::Sql { url, execute } => crate::shell::run(url.as_deref(), &execute).await,
        Command::Check(options) => crate::check::run(&options).await,
        Command::Import(options) => crate::import::run(&options).await,
        Command::Workload(command) => meridian_workload::command::run(command).await,
        Command::Store(command) => crate::store_command::run(&command),
        Command::Reference(what) => crate::reference::run(&what, Cli::command()).map(|()| true),
        Command::Cert(command) => crate::cert::run(command).map(|()| true),
    }
}
