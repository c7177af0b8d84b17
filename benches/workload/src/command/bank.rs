//! `workload bank …`

use anyhow::Result;
use clap::Subcommand;

use super::{Measurement, Target, loaded, measured, options};
use crate::bank;

/// What to do.
#[derive(Debug, Subcommand)]
pub enum BankCommand {
    /// Creates the accounts. Existing rows are kept.
    Init {
        #[command(flatten)]
        target: Target,
        /// Number of connections for loading.
        #[arg(long, default_value_t = 4)]
        connections: usize,
        /// Number of accounts.
        #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u64).range(2..=1_000_000_000))]
        accounts: u64,
    },
    /// Runs transfers and audits, and prints the results. An audit that finds a wrong total counts as an error.
    Run {
        #[command(flatten)]
        target: Target,
        /// Number of connections.
        #[arg(long, default_value_t = 16)]
        connections: usize,
        #[command(flatten)]
        measurement: Measurement,
        /// Percentage of transactions that are audits.
        #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(0..=100))]
        audit_percent: u32,
        /// Locks rows when reading them, so that no isolation level loses money.
        #[arg(long)]
        lock: bool,
    },
    /// Checks that the total balance is unchanged. It also works during a run.
    Check {
        #[command(flatten)]
        target: Target,
    },
}

/// Does what was asked. Answers whether all is well.
pub(crate) async fn run(command: BankCommand) -> Result<bool> {
    match command {
        BankCommand::Init { target, connections, accounts } => {
            let began = std::time::Instant::now();
            let rows = bank::init(&target.gateways()?, accounts, connections).await?;
            loaded(&format!("{accounts} accounts"), rows, began)
        }
        BankCommand::Run { target, connections, measurement, audit_percent, lock } => {
            let options = options(target, connections, &measurement)?;
            measured(&measurement, bank::measure(&options, bank::Options { audit_percent, lock })).await
        }
        BankCommand::Check { target } => bank::check::check(&target.gateways()?[0]).await,
    }
}
