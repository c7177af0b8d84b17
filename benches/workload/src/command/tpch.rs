//! `workload tpch …`

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use clap::Subcommand;

use super::{Target, duration, loaded, shown};
use crate::tpch::{self, KINDS};

/// What to do.
#[derive(Debug, Subcommand)]
pub enum TpchCommand {
    /// Creates and loads the tables. Existing rows are kept.
    Init {
        #[command(flatten)]
        target: Target,
        /// Number of connections for loading.
        #[arg(long, default_value_t = 4)]
        connections: usize,
        /// Scale factor. 1 is six million line items, or one gigabyte.
        #[arg(long, default_value_t = 0.1)]
        scale: f64,
        /// Random seed for the data.
        #[arg(long, default_value_t = 1)]
        seed: u64,
    },
    /// Runs the queries, and prints the time of each.
    Run {
        #[command(flatten)]
        target: Target,
        /// Number of concurrent query streams.
        #[arg(long, default_value_t = 1)]
        connections: usize,
        /// Number of times that each stream runs each query.
        #[arg(long, default_value_t = 1)]
        rounds: usize,
        /// Runs only these queries: numbers, comma-separated.
        #[arg(long, value_delimiter = ',')]
        queries: Vec<usize>,
        /// Time after which a query is cancelled and counted as failed.
        #[arg(long, default_value = "10m", value_parser = duration)]
        timeout: Duration,
        /// Output file for the results, in JSON.
        #[arg(long)]
        json: Option<PathBuf>,
        /// Output file for the rows that the queries return, as text.
        #[arg(long)]
        answers: Option<PathBuf>,
        /// Random seed for the query order of all streams except the first.
        #[arg(long, default_value_t = 1)]
        seed: u64,
    },
}

/// Does what was asked. Answers whether all is well.
pub(crate) async fn run(command: TpchCommand) -> Result<bool> {
    match command {
        TpchCommand::Init { target, connections, scale, seed } => {
            let began = std::time::Instant::now();
            let rows = tpch::load::init(&target.gateways()?, scale, connections, seed).await?;
            loaded(&format!("scale {scale}"), rows, began)
        }
        TpchCommand::Run { target, connections, rounds, queries, timeout, json, answers, seed } => {
            let queries = if queries.is_empty() { (1..=KINDS.len()).collect() } else { queries };
            let options = tpch::run::Options { urls: target.gateways()?, connections, rounds, queries, timeout, seed, answers };
            shown(&tpch::run::measure(&options).await?, json.as_deref())
        }
    }
}
