//! All flags of `start` and `start-single-node`. New flags go here: the released [`NodeFlags`] and [`MemberFlags`] cannot grow.

use std::path::PathBuf;

use super::{MemberFlags, NodeFlags, partition};
use crate::backup::flags::BackupFlags;
use crate::encryption::EncryptionFlags;

/// The flags of every node.
#[derive(Debug, clap::Args)]
pub(crate) struct NodeOptions {
    #[command(flatten)]
    pub flags: NodeFlags,
    #[command(flatten, next_help_heading = "Encryption at rest")]
    pub encryption: EncryptionFlags,
    #[command(flatten, next_help_heading = "Backups")]
    pub backups: BackupFlags,
}

impl From<NodeFlags> for NodeOptions {
    fn from(flags: NodeFlags) -> Self {
        NodeOptions { flags, encryption: EncryptionFlags::default(), backups: BackupFlags::default() }
    }
}

/// The default of `--snapshot-rate-mib`.
pub(super) const SNAPSHOT_RATE_MIB: u64 = 32;

/// The flags of a node that has peers.
#[derive(Debug, clap::Args)]
pub(crate) struct PeerOptions {
    #[command(flatten)]
    pub flags: MemberFlags,
    /// Highest rate at which this node sends one range to another node, in MiB of rows a second.
    #[arg(long, value_name = "MIB", default_value_t = SNAPSHOT_RATE_MIB, value_parser = clap::value_parser!(u64).range(1..=1 << 20), help_heading = "Cluster")]
    pub snapshot_rate_mib: u64,
    /// File through which `meridian cluster partition` disconnects this node from others.
    #[arg(long = partition::FLAG, value_name = "FILE", help_heading = "Testing on one machine")]
    pub partition_file: Option<PathBuf>,
}

impl From<MemberFlags> for PeerOptions {
    fn from(flags: MemberFlags) -> Self {
        PeerOptions { flags, snapshot_rate_mib: SNAPSHOT_RATE_MIB, partition_file: None }
    }
}
