//! Runs the command that the command line names.
//!
//! The functions here are neither generic nor inlined, so the binary's crate does not compile the commands a second time.

use std::time::Duration;

use anyhow::Result;
use clap::{CommandFactory, Parser};
use futures::future::LocalBoxFuture;

use crate::cli::{Cli, Command};
use crate::serve::ServeOptions;

/// The command of this process's arguments. Prints help or an error and exits if they name none.
#[inline(never)]
pub fn parse_arguments() -> Command {
    Cli::parse().command
}

/// Runs a command. `Ok(false)`: it has failed, and has said why.
#[inline(never)]
pub fn run(command: Command) -> LocalBoxFuture<'static, Result<bool>> {
    Box::pin(run_command(command))
}

async fn run_command(command: Command) -> Result<bool> {
    match command {
        Command::StartSingleNode(node) => crate::serve::run(ServeOptions { node, member: None }).await.map(|()| true),
        Command::Start { node, member } => crate::serve::run(ServeOptions { node, member: Some(member) }).await.map(|()| true),
        Command::Init { host, certs_dir, alone } => {
            let tls = certs_dir.as_deref().map(crate::serve::tls_paths);
            crate::init::run(&host, Duration::from_secs(30), tls, alone).await.map(|()| true)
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
