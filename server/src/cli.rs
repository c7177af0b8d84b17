//! The released types of the command line, for programs that use this crate as a library.
//!
//! The binary parses a private type, `commands::CommandLine`, which defines every command and flag. [`Cli`] and [`Command`] cannot grow,
//! because a new variant or field would break programs that match on them. They take their definitions and their help from the private
//! type, so `Cli::command()` describes the whole command line, and they hold the parts that they have fields for.

pub(crate) mod commands;
mod examples;
#[cfg(test)]
mod manual;
#[cfg(test)]
mod tests;

use std::path::PathBuf;

use clap::{CommandFactory, Parser, Subcommand};

use self::commands::{CommandLine, HELP_COLUMNS_MAX};
use crate::cert::CertCommand;
use crate::check::CheckOptions;
use crate::cluster::ClusterCommand;
use crate::import::ImportOptions;
use crate::node_command::NodeCommand;
use crate::reference::ReferenceCommand;
use crate::serve::{MemberFlags, NodeFlags};
use crate::store_command::StoreCommand;
use crate::upgrade::UpgradeCommand;

/// A globally distributed, strictly serializable SQL database that is compatible with PostgreSQL.
#[derive(Parser)]
#[command(name = "meridian", version = crate::VERSION, max_term_width = HELP_COLUMNS_MAX, subcommands = later_commands())]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
}

/// The commands that [`Command`] has no variant for.
fn later_commands() -> Vec<clap::Command> {
    CommandLine::command().get_subcommands().filter(|command| !Command::has_subcommand(command.get_name())).cloned().collect()
}

/// Replaces the definition of each variant of [`Command`] with the complete one. Leaves the commands of an embedding program alone.
fn complete_definitions() -> impl FnMut(clap::Command) -> clap::Command {
    let complete = CommandLine::command();
    move |derived: clap::Command| {
        let definition = complete.find_subcommand(derived.get_name()).filter(|found| Command::has_subcommand(found.get_name())).cloned();
        definition.unwrap_or(derived)
    }
}

/// The commands that a library user can match on.
#[derive(Subcommand)]
#[command(mut_subcommands = complete_definitions())]
pub enum Command {
    /// `meridian start-single-node`
    StartSingleNode(NodeFlags),
    /// `meridian start`
    Start {
        #[command(flatten)]
        node: NodeFlags,
        #[command(flatten)]
        member: MemberFlags,
    },
    /// `meridian init`
    Init {
        /// `--host`
        #[arg(long)]
        host: String,
        /// `--certs-dir`
        #[arg(long)]
        certs_dir: Option<PathBuf>,
        /// `--alone`
        #[arg(long)]
        alone: bool,
    },
    /// `meridian upgrade`
    #[command(subcommand)]
    Upgrade(UpgradeCommand),
    /// `meridian node`
    #[command(subcommand)]
    Node(NodeCommand),
    /// `meridian cluster`
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// `meridian sql`
    Sql {
        /// `--url`
        #[arg(long)]
        url: Option<String>,
        /// `--execute`
        #[arg(short, long)]
        execute: Vec<String>,
    },
    /// `meridian check`
    Check(CheckOptions),
    /// `meridian import`
    Import(Box<ImportOptions>),
    /// `meridian workload`
    #[command(subcommand)]
    Workload(meridian_workload::command::WorkloadCommand),
    /// `meridian store`
    #[command(subcommand)]
    Store(StoreCommand),
    /// `meridian cert`
    #[command(subcommand)]
    Cert(CertCommand),
    /// `meridian reference`
    #[command(subcommand)]
    Reference(ReferenceCommand),
}
