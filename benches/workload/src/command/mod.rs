//! The command line: `meridian workload …`. What all workloads share, and one file for the words of each.

mod bank;
mod cost;
mod kv;
mod tpcc;
mod tpch;
mod ycsb;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use clap::{Args, Subcommand};

use crate::compare::Comparison;
use crate::frame::RunOptions;
use crate::frame::gateway::{Gateway, Isolation};
use crate::frame::machine::{Watch, Watched};
use crate::frame::outcome::Outcome;
use crate::frame::page::PageAddress;
use crate::frame::run::Course;

/// What comes before the measurement, if nothing else is said.
const RAMP: Duration = Duration::from_secs(10);
/// How long the server may take to answer what is under way at the end.
const GRACE: Duration = Duration::from_secs(30);

/// A workload.
#[derive(Debug, Subcommand)]
pub enum WorkloadCommand {
    /// A workload derived from TPC-C (revision 5.11); not audited, not comparable with published results.
    #[command(subcommand)]
    Tpcc(tpcc::TpccCommand),
    /// Transfers between bank accounts, with audits of the constant total.
    #[command(subcommand)]
    Bank(bank::BankCommand),
    /// Key-value reads and writes.
    #[command(subcommand)]
    Kv(kv::KvCommand),
    /// The YCSB core workloads, A to F.
    #[command(subcommand)]
    Ycsb(ycsb::YcsbCommand),
    /// The tables and the 22 queries of TPC-H.
    #[command(subcommand)]
    Tpch(tpch::TpchCommand),
    /// Measures the latency that strict serializability adds in Meridian, for a given clock error bound.
    #[command(subcommand)]
    Cost(cost::CostCommand),
    /// Creates an HTML report from one or more runs of any workload.
    Report(Report),
    /// Formats the measurements of scripts/bench-compare.
    Compare {
        /// File with the measurements, one JSON object per line.
        measurements: PathBuf,
        /// Output file for the table, which is also printed.
        #[arg(long)]
        markdown: Option<PathBuf>,
        /// Output file for a bar chart of the ratios.
        #[arg(long)]
        svg: Option<PathBuf>,
    },
}

/// Where to work.
#[derive(Debug, Args)]
pub struct Target {
    /// Connection URL; may be repeated. Connections are spread over the URLs, and fail over to the next one. Supports libpq's sslmode,
    /// sslrootcert, sslcert and sslkey. The default comes from libpq's environment variables (PGHOST, PGPORT, PGDATABASE, …), then
    /// postgresql://root@127.0.0.1:26257/defaultdb.
    #[arg(long = "url")]
    urls: Vec<Gateway>,
    /// Isolation level: read-committed, repeatable-read or serializable. The default is the server's.
    #[arg(long, visible_alias = "isolation-level", value_name = "LEVEL")]
    isolation: Option<Isolation>,
}

impl Target {
    /// All gateways, with sessions of the level that was asked for.
    fn gateways(mut self) -> Result<Vec<Gateway>> {
        if self.urls.is_empty() {
            self.urls.push(Gateway::of_environment().map_err(anyhow::Error::msg)?);
        }
        let at_level = |gateway: Gateway| match self.isolation {
            Some(level) => gateway.at_isolation(level),
            None => gateway,
        };
        Ok(self.urls.into_iter().map(at_level).collect())
    }
}

/// How long to run, and where the figures go.
#[derive(Debug, Args)]
pub struct Measurement {
    /// Measurement time. SIGINT ends the run early.
    #[arg(long, default_value = "60s", value_parser = duration)]
    duration: Duration,
    /// Warm-up time. The default is 10s, or 60s with keying and think times.
    #[arg(long, value_parser = duration)]
    ramp: Option<Duration>,
    /// Output file for the results, in JSON.
    #[arg(long)]
    json: Option<PathBuf>,
    /// Output file for the results, in CSV.
    #[arg(long)]
    csv: Option<PathBuf>,
    /// Serves Prometheus metrics at /metrics during the run: a port on 127.0.0.1, or an address and a port.
    #[arg(long, visible_alias = "prometheus-port", value_name = "PORT|ADDRESS:PORT")]
    prometheus: Option<PageAddress>,
    /// Random seed for the operations.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Records the CPU and disk use of a local server and its child processes; may be repeated.
    #[arg(long = "server", value_name = "NAME=PID")]
    servers: Vec<Watched>,
}

/// A page to make.
#[derive(Debug, Args)]
pub struct Report {
    /// Result files from `run --json`.
    #[arg(required = true)]
    json: Vec<PathBuf>,
    /// Output file for the report.
    #[arg(long, default_value = "report.html")]
    out: PathBuf,
}

impl Report {
    fn write(&self) -> Result<bool> {
        let mut outcomes = Vec::new();
        for path in &self.json {
            let bytes = std::fs::read(path).with_context(|| path.display().to_string())?;
            let outcome = serde_json::from_slice(&bytes).with_context(|| path.display().to_string())?;
            let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
            outcomes.push((name, outcome));
        }
        std::fs::write(&self.out, crate::report::page(&outcomes)).with_context(|| self.out.display().to_string())?;
        println!("{}", self.out.display());
        Ok(true)
    }
}

/// Does what was asked. Answers whether all is well.
pub async fn run(command: WorkloadCommand) -> Result<bool> {
    match command {
        WorkloadCommand::Tpcc(command) => tpcc::run(command).await,
        WorkloadCommand::Bank(command) => bank::run(command).await,
        WorkloadCommand::Kv(command) => kv::run(command).await,
        WorkloadCommand::Ycsb(command) => ycsb::run(command).await,
        WorkloadCommand::Tpch(command) => tpch::run(command).await,
        WorkloadCommand::Cost(command) => cost::run(command).await,
        WorkloadCommand::Report(report) => report.write(),
        WorkloadCommand::Compare { measurements, markdown, svg } => compare(&measurements, markdown.as_deref(), svg.as_deref()),
    }
}

fn compare(measurements: &Path, markdown: Option<&Path>, svg: Option<&Path>) -> Result<bool> {
    let text = std::fs::read_to_string(measurements).with_context(|| measurements.display().to_string())?;
    let comparison = Comparison::parse(&text).with_context(|| measurements.display().to_string())?;
    print!("{}", comparison.markdown());
    for (path, content) in [(markdown, comparison.markdown()), (svg, comparison.svg())] {
        if let Some(path) = path {
            std::fs::write(path, content).with_context(|| path.display().to_string())?;
        }
    }
    Ok(true)
}

impl Measurement {
    /// How the run goes, with this ramp if no other was asked for.
    fn course(&self, ramp: Duration) -> Course {
        Course { ramp: self.ramp.unwrap_or(ramp), duration: self.duration, grace: GRACE, page: self.prometheus }
    }
}

fn options(target: Target, connections: usize, measurement: &Measurement) -> Result<RunOptions> {
    Ok(RunOptions { urls: target.gateways()?, connections, course: measurement.course(RAMP), seed: measurement.seed })
}

/// Says what a load did.
fn loaded(what: &str, rows: u64, began: Instant) -> Result<bool> {
    println!("{what}: {rows} rows loaded in {:.1} s", began.elapsed().as_secs_f64());
    Ok(true)
}

/// Measures, watching what is to be watched. Answers whether nothing failed.
async fn measured(measurement: &Measurement, run: impl Future<Output = Result<Outcome>>) -> Result<bool> {
    let watch = Watch::start(measurement.servers.clone());
    let mut outcome = run.await?;
    outcome.servers = watch.finish(outcome.summary.seconds, outcome.summary.after_seconds).await;
    if let Some(path) = &measurement.csv {
        std::fs::write(path, outcome.csv()).with_context(|| path.display().to_string())?;
    }
    shown(&outcome, measurement.json.as_deref())
}

/// Shows the figures, and writes them if a path is given. Answers whether nothing failed.
fn shown(outcome: &Outcome, json: Option<&Path>) -> Result<bool> {
    print!("{}", outcome.table());
    if let Some(path) = json {
        std::fs::write(path, serde_json::to_vec_pretty(outcome)?).with_context(|| path.display().to_string())?;
    }
    Ok(outcome.is_clean())
}

fn duration(text: &str) -> Result<Duration, String> {
    let end = text.find(|c: char| !(c.is_ascii_digit() || c == '.')).unwrap_or(text.len());
    let number: f64 = text[..end].parse().map_err(|_| format!("{text:?} is not a duration such as 500ms, 60s or 10m"))?;
    let unit = match &text[end..] {
        "ms" => 1e-3,
        "s" | "" => 1.0,
        "m" => 60.0,
        "h" => 3600.0,
        unit => return Err(format!("unknown unit {unit:?}: use ms, s, m or h")),
    };
    Duration::try_from_secs_f64(number * unit).map_err(|e| e.to_string())
}
