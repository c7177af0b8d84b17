//! All subcommands of `meridian cluster`. New ones go here: the released [`ClusterCommand`] cannot grow.

use anyhow::Result;
use clap::Subcommand;

use super::{ClusterCommand, ClusterDir, ClusterState, partition, tour};

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterTask {
    #[command(flatten)]
    Released(ClusterCommand),
    /// Disconnects some nodes from all others. Clients still reach every node.
    Partition {
        /// The nodes on one side of the partition, by number or by region.
        #[arg(required = true, value_name = "NODE|REGION")]
        side: Vec<String>,
        #[command(flatten)]
        at: ClusterDir,
    },
    /// Ends a network partition.
    Heal(ClusterDir),
    /// Queries the sample data from each region and prints the latencies. Then kills a node and restarts it.
    Tour(ClusterDir),
}

impl ClusterTask {
    pub async fn run(self) -> Result<()> {
        match self {
            ClusterTask::Released(command) => super::run(command).await,
            ClusterTask::Partition { side, at } => partition::partition(&ClusterState::load(&at.dir)?, &side).await,
            ClusterTask::Heal(at) => partition::heal(&ClusterState::load(&at.dir)?).await,
            ClusterTask::Tour(at) => tour::run(&ClusterState::load(&at.dir)?).await,
        }
    }
}
