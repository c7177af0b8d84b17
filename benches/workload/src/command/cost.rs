//! `workload cost …`.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Subcommand;

use super::duration;
use crate::cost;
use crate::frame::gateway::Gateway;

/// What to do about the cost of strictness.
#[derive(Debug, Subcommand)]
pub enum CostCommand {
    /// Measures one new cluster.
    Measure {
        /// Connection URL of a node. Repeat it for each node, in order from node 1.
        #[arg(long = "url", required = true)]
        urls: Vec<Gateway>,
        /// HTTP address (host:port) of each node, in the same order.
        #[arg(long = "http", required = true)]
        https: Vec<String>,
        /// Name of this replica placement in the report.
        #[arg(long)]
        topology: String,
        /// Clock error bound that the nodes were started with, in milliseconds.
        #[arg(long)]
        epsilon: f64,
        /// Round-trip time to the nearest other replica in milliseconds, if known.
        #[arg(long)]
        round_trip: Option<f64>,
        /// Measurement time.
        #[arg(long, default_value = "40s", value_parser = duration)]
        duration: Duration,
        /// Maximum number of samples per operation.
        #[arg(long, default_value_t = 400)]
        samples: u64,
        /// Output file for the results, in JSON.
        #[arg(long)]
        json: PathBuf,
    },
    /// Prints tables that compare the results of several clusters.
    Report {
        /// Result files from `measure --json`.
        #[arg(required = true)]
        json: Vec<PathBuf>,
        /// Output file for the plot.
        #[arg(long)]
        svg: PathBuf,
    },
}

/// Does what was asked.
pub(crate) async fn run(command: CostCommand) -> Result<bool> {
    match command {
        CostCommand::Measure { urls, https, topology, epsilon, round_trip, duration, samples, json } => {
            let options = cost::measure::Options {
                urls,
                https,
                topology,
                epsilon_ms: epsilon,
                round_trip_ms: round_trip,
                length: duration,
                samples_max: samples,
            };
            let outcome = cost::measure::measure(&options).await?;
            std::fs::write(&json, serde_json::to_vec_pretty(&outcome)?).with_context(|| json.display().to_string())?;
        }
        CostCommand::Report { json, svg } => {
            let outcomes: Vec<cost::Outcome> = json.iter().map(figures).collect::<Result<_>>()?;
            print!("{}", cost::report::markdown(&outcomes));
            std::fs::write(&svg, cost::report::plot(&outcomes)).with_context(|| svg.display().to_string())?;
        }
    }
    Ok(true)
}

/// What an earlier run wrote.
fn figures<T: serde::de::DeserializeOwned>(path: &PathBuf) -> Result<T> {
    let bytes = std::fs::read(path).with_context(|| path.display().to_string())?;
    serde_json::from_slice(&bytes).with_context(|| path.display().to_string())
}
