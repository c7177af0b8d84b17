//! The subcommands of `meridian cluster` that show a cluster under distance and faults.

use anyhow::Result;
use clap::Subcommand;

use super::{ClusterDir, ClusterState, partition, tour};

// These are no variants of `ClusterCommand`, because new variants would break programs that match on it.
#[derive(Debug, Subcommand)]
pub(crate) enum TrialCommand {
    /// Runs statements of the sample shop from each region, and prints their latency. Then kills a node, and starts it again.
    Tour(ClusterDir),
    /// Cuts some nodes off from all others. Clients still reach every node.
    Partition {
        /// The nodes of one side, by number or by region.
        #[arg(required = true, value_name = "NODE|REGION")]
        side: Vec<String>,
        #[command(flatten)]
        at: ClusterDir,
    },
    /// Ends a partition.
    Heal(ClusterDir),
}

impl TrialCommand {
    pub fn definitions() -> Vec<clap::Command> {
        TrialCommand::augment_subcommands(clap::Command::new("cluster")).get_subcommands().cloned().collect()
    }

    pub async fn run(self) -> Result<()> {
        match self {
            TrialCommand::Tour(at) => tour::run(&ClusterState::load(&at.dir)?).await,
            TrialCommand::Partition { side, at } => partition::partition(&ClusterState::load(&at.dir)?, &side).await,
            TrialCommand::Heal(at) => partition::heal(&ClusterState::load(&at.dir)?).await,
        }
    }
}
