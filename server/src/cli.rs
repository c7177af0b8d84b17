//! The commands of `meridian` and their flags. `main` runs them; man pages, shell completion and the reference are made from them.

#[cfg(test)]
mod manual;

use std::path::PathBuf;

use clap::{Arg, ArgAction, Parser, Subcommand};

use crate::backup::cli::BackupCommands;
use crate::backup::flags::BackupFlags;
use crate::cert::CertCommand;
use crate::check::CheckOptions;
use crate::cluster::ClusterCommand;
use crate::cluster::trials::TrialCommand;
use crate::encryption::EncryptionFlags;
use crate::import::ImportOptions;
use crate::node_command::NodeCommand;
use crate::reference::ReferenceCommand;
use crate::serve::{MemberFlags, NodeFlags};
use crate::store_command::StoreCommand;
use crate::upgrade::UpgradeCommand;

/// A globally distributed, strictly serializable SQL database that speaks PostgreSQL.
#[derive(Parser)]
#[command(name = "meridian", version = crate::VERSION, subcommands = added_commands())]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
}

/// The id and the long name of `init --require-majority`.
pub(crate) const REQUIRE_MAJORITY: &str = "require-majority";

/// This flag is no field of [`Command::Init`], because a new field would break programs that match on that variant.
fn require_majority() -> Arg {
    let help = "Fail if no majority of the node's --join addresses answers within 30 seconds. Without this flag the cluster is then founded anyway";
    Arg::new(REQUIRE_MAJORITY).long(REQUIRE_MAJORITY).action(ArgAction::SetTrue).conflicts_with("alone").help(help)
}

/// These are no variants of [`Command`], because new variants would break programs that match on it.
fn added_commands() -> Vec<clap::Command> {
    let all = ReplicationCommands::augment_subcommands(BackupCommands::augment_subcommands(clap::Command::new("meridian")));
    all.get_subcommands().cloned().collect()
}

/// The commands that use logical replication.
#[derive(Subcommand)]
pub(crate) enum ReplicationCommands {
    /// Prints committed changes as JSON lines, in the order of their commits, or posts them to a webhook.
    Changes(crate::changes::ChangesOptions),
    /// Moves a database from PostgreSQL while it is in use: reports what is unsupported, copies schema and rows, and follows the changes. If it is
    /// interrupted, run it again.
    Migrate(crate::migrate::MigrateOptions),
}

/// What the binary can do.
#[derive(Subcommand)]
pub enum Command {
    /// Runs a cluster of one node.
    #[command(args = BackupFlags::arguments(), args = EncryptionFlags::arguments())]
    StartSingleNode(NodeFlags),
    /// Runs one node of a cluster.
    #[command(args = BackupFlags::arguments(), args = EncryptionFlags::arguments(), arg = crate::serve::partition::flag())]
    Start {
        #[command(flatten)]
        node: NodeFlags,
        #[command(flatten)]
        member: MemberFlags,
    },
    /// Founds a cluster on a node that waits for it, or has it join the one that is there.
    #[command(arg = require_majority())]
    Init {
        /// The node's node-to-node address.
        #[arg(long)]
        host: String,
        /// In a secure cluster, a directory with the certificate of any node: ca.crt, node.crt and node.key. Root's certificate is not enough.
        #[arg(long)]
        certs_dir: Option<PathBuf>,
        /// Do not wait for the node's --join addresses to answer: there is certainly no cluster yet.
        #[arg(long)]
        alone: bool,
    },
    /// Shows and finishes the upgrade of a cluster to a newer release.
    #[command(subcommand)]
    Upgrade(UpgradeCommand),
    /// Lists the nodes of a cluster, drains one before it is stopped, takes one out for good.
    #[command(subcommand)]
    Node(NodeCommand),
    /// Runs a multi-region cluster on this machine.
    #[command(subcommand, subcommands = TrialCommand::definitions())]
    Cluster(ClusterCommand),
    /// Runs SQL: statements of --execute, of files, or of standard input.
    #[command(args = crate::shell::PsqlFlags::arguments())]
    Sql {
        /// Where to connect, in libpq's words, those about TLS included: postgresql://root@HOST:26257/defaultdb?sslmode=verify-full&sslrootcert=certs/ca.crt. Without it,
        /// where PGHOST and its kin say, or else postgresql://root@127.0.0.1:26257/defaultdb.
        #[arg(long)]
        url: Option<String>,
        /// A statement to run; may be repeated.
        #[arg(short, long)]
        execute: Vec<String>,
    },
    /// Compares indexes with their tables and verifies constraints, while the cluster runs. Prints each finding with the SQL that repairs it, and
    /// changes nothing. Fails if there are findings.
    Check(CheckOptions),
    /// Loads files as people have them into tables: CSV, JSON and workbooks, whatever their spelling.
    Import(Box<ImportOptions>),
    /// Runs a standard workload against any PostgreSQL server.
    #[command(subcommand)]
    Workload(meridian_workload::command::WorkloadCommand),
    /// Looks at the store of a node that does not run, has it go on after damage, and recovers from a lost majority.
    #[command(subcommand, subcommands = crate::store_command::added_commands())]
    #[command(args = EncryptionFlags::arguments().into_iter().map(|flag| flag.global(true)))]
    Store(StoreCommand),
    /// Makes TLS material.
    #[command(subcommand)]
    Cert(CertCommand),
    /// Prints the reference, man pages and shell completion.
    #[command(subcommand)]
    Reference(ReferenceCommand),
}
