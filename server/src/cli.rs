//! The complete command line of `meridian`. The parser, `--help`, man pages, shell completion and the reference are all made from it.
//!
//! To add a command, add a variant to [`Command`] and an arm in `dispatch`.

mod examples;
#[cfg(test)]
mod manual;
#[cfg(test)]
mod tests;

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use meridian_workload::command::WorkloadCommand;

use crate::backup::cli::{BackupCommand, RestoreOptions};
use crate::cert::CertCommand;
use crate::changes::ChangesOptions;
use crate::check::CheckOptions;
use crate::cluster::ClusterCommand;
use crate::import::ImportOptions;
use crate::migrate::MigrateOptions;
use crate::node_command::NodeCommand;
use crate::reference::ReferenceCommand;
use crate::regions::RegionsCommand;
use crate::serve::{MemberFlags, NodeFlags};
use crate::shell::SqlOptions;
use crate::store_command::StoreOptions;
use crate::upgrade::UpgradeCommand;

/// Help wraps at the width of the terminal, but at no more columns than this.
const HELP_COLUMNS_MAX: usize = 100;

/// A globally distributed, strictly serializable SQL database that is compatible with PostgreSQL.
#[derive(Debug, Parser)]
#[command(name = "meridian", version = crate::VERSION, max_term_width = HELP_COLUMNS_MAX, after_help = examples::MERIDIAN)]
pub(crate) struct CommandLine {
    #[command(subcommand)]
    pub command: Command,
}

// `--help` lists the commands in this order.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    // Running nodes.
    /// Runs a single-node cluster.
    #[command(after_help = examples::START_SINGLE_NODE)]
    StartSingleNode(NodeFlags),
    /// Runs one node of a multi-node cluster.
    #[command(after_help = examples::START)]
    Start {
        #[command(flatten)]
        node: NodeFlags,
        #[command(flatten)]
        member: MemberFlags,
    },
    /// Initializes a new cluster on a started node. If the cluster already exists, the node joins it.
    #[command(after_help = examples::INIT)]
    Init(InitOptions),
    /// Runs a multi-region test cluster on this machine.
    #[command(subcommand, after_help = examples::CLUSTER)]
    Cluster(ClusterCommand),

    // Working with data.
    /// Runs SQL from the command line, from files or from standard input.
    #[command(after_help = examples::SQL)]
    Sql(SqlOptions),
    /// Imports CSV, JSON and Excel files into tables.
    #[command(after_help = examples::IMPORT)]
    Import(Box<ImportOptions>),
    /// Migrates a live PostgreSQL database.
    ///
    /// Reports unsupported features, copies the schema and the rows, and then replicates changes until the cut-over. If it is interrupted,
    /// run it again.
    #[command(after_help = examples::MIGRATE)]
    Migrate(MigrateOptions),
    /// Streams committed changes as JSON lines, in commit order, to standard output or a webhook.
    #[command(after_help = examples::CHANGES)]
    Changes(ChangesOptions),
    /// Places the tables of an application in the regions of its database.
    #[command(subcommand, after_help = examples::REGIONS)]
    Regions(RegionsCommand),

    // Protecting and repairing data.
    /// Creates, lists and verifies backups, and manages the continuous archive.
    #[command(subcommand, after_help = examples::BACKUP)]
    Backup(BackupCommand),
    /// Restores a backup into a new cluster, or one database into a running cluster.
    ///
    /// If it is interrupted, run it again.
    #[command(after_help = examples::RESTORE)]
    Restore(RestoreOptions),
    /// Checks indexes and constraints against their tables while the cluster runs.
    ///
    /// Prints each problem with the SQL that repairs it, and changes nothing. Fails if it finds a problem.
    #[command(after_help = examples::CHECK)]
    Check(CheckOptions),
    /// Checks or repairs the store of a stopped node, and recovers from a lost majority.
    #[command(after_help = examples::STORE)]
    Store(StoreOptions),

    // Operating a cluster.
    /// Lists, drains and decommissions nodes, and shows which losses the cluster survives.
    #[command(subcommand, after_help = examples::NODE)]
    Node(NodeCommand),
    /// Shows or finishes the upgrade of a cluster to a newer release.
    #[command(subcommand)]
    Upgrade(UpgradeCommand),
    /// Creates and rotates TLS certificates.
    #[command(subcommand, after_help = examples::CERT)]
    Cert(CertCommand),

    // Tools.
    /// Runs a standard benchmark workload against any PostgreSQL-compatible server.
    #[command(subcommand, after_help = examples::WORKLOAD)]
    Workload(WorkloadCommand),
    /// Generates the reference, man pages and shell completion.
    #[command(subcommand)]
    Reference(ReferenceCommand),
}

#[derive(Debug, Args)]
pub(crate) struct InitOptions {
    /// Node-to-node address of the node.
    #[arg(long)]
    pub host: String,
    /// For a secure cluster: a directory with ca.crt and any node's node.crt and node.key. The root user's certificate is not enough.
    #[arg(long)]
    pub certs_dir: Option<PathBuf>,
    /// Does not wait for the node's --join addresses to answer. Use it only if you are sure that no cluster exists yet.
    #[arg(long)]
    pub alone: bool,
    /// Fails unless a majority of the node's --join addresses answers within 30 seconds. This is the default.
    #[arg(long, conflicts_with = "alone")]
    pub require_majority: bool,
}
