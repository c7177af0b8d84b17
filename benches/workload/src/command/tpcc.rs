//! `workload tpcc …`

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};

use super::{Measurement, RAMP, Report, Target, loaded, measured, shown};
use crate::frame::connect::Session;
use crate::frame::gateway::Gateway;
use crate::frame::outcome::Outcome;
use crate::tpcc::check::Of;
use crate::tpcc::deliveries::Mode;
use crate::tpcc::figures::{Counted, PACED_RAMP_SECONDS};
use crate::tpcc::load::Load;
use crate::tpcc::pace::Mix;
use crate::tpcc::procedures::{SETTINGS_SUFFIX, Style};
use crate::tpcc::run::TERMINALS;
use crate::tpcc::{self, spread};

/// What to do. Figures are derived from TPC-C, not audited, not comparable with published results.
#[derive(Debug, Subcommand)]
pub enum TpccCommand {
    /// Creates and loads the tables. Existing rows are kept, so an interrupted load resumes.
    #[command(visible_alias = "prepare")]
    Init {
        #[command(flatten)]
        target: Target,
        /// Number of warehouses.
        #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(i32).range(1..))]
        warehouses: i32,
        #[command(flatten)]
        loading: Loading,
        /// Splits the tables before loading, the large ones by warehouse (Meridian, CockroachDB).
        #[arg(long)]
        split: bool,
        /// Stores each warehouse in the region of its gateway node, and the items in all regions. Give one --url per region (Meridian,
        /// CockroachDB).
        #[arg(long)]
        by_region: bool,
        /// Waits until the ranges are spread over the nodes, and prints their distribution. Asks the server to spread them if it supports
        /// that.
        #[arg(long)]
        scatter: bool,
    },
    /// Runs the transaction mix and prints the results: derived from TPC-C, not audited, not comparable with published results.
    Run {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        load: Box<Terminals>,
        #[command(flatten)]
        measurement: Box<Measurement>,
        /// Output file for the result of each delivery, one JSON object per line.
        #[arg(long)]
        delivery_log: Option<PathBuf>,
        /// Reports local and cross-region New-Order transactions separately for each gateway node. Needs tables from `init --by-region`,
        /// and the same --url flags.
        #[arg(long)]
        by_region: bool,
    },
    /// Checks the twelve consistency conditions. It also works during a run.
    Check {
        #[command(flatten)]
        target: Target,
        /// For large data sets: checks two random warehouses, and skips the three conditions that read all of HISTORY.
        #[arg(long)]
        quick: bool,
        /// Like --quick, but checks these warehouses, comma-separated.
        #[arg(long = "warehouse", value_delimiter = ',', conflicts_with = "quick")]
        these: Vec<i32>,
    },
    /// Restores the initial data, so that runs are comparable.
    Reset {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        loading: Loading,
    },
    /// Drops the tables and procedures that the workload created. Other tables with the same names are kept.
    #[command(visible_alias = "cleanup")]
    Drop {
        #[command(flatten)]
        target: Target,
    },
    /// Merges the results of load generators that ran at the same time on separate warehouses.
    Merge {
        /// Result files from `run --json`.
        #[arg(required = true)]
        figures: Vec<PathBuf>,
        /// Output file for the results, in JSON.
        #[arg(long)]
        json: Option<PathBuf>,
        /// Output file for the results, in CSV.
        #[arg(long)]
        csv: Option<PathBuf>,
    },
    /// Creates an HTML report from one or more runs.
    Report(Report),
}

/// How tables are loaded.
#[derive(Debug, Args)]
pub struct Loading {
    /// Number of connections for loading.
    #[arg(long, default_value_t = 4)]
    connections: usize,
    /// Random seed for the data.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Creates the schema's ten foreign keys after loading.
    #[arg(long, visible_alias = "fks")]
    foreign_keys: bool,
}

impl Loading {
    fn of(&self, warehouses: i32, split: bool) -> Load {
        Load { warehouses, connections: self.connections, seed: self.seed, foreign_keys: self.foreign_keys, split, by_region: false }
    }
}

/// Who sends what.
#[derive(Debug, Args)]
pub struct Terminals {
    /// Number of warehouses in the data set.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(i32).range(1..))]
    warehouses: i32,
    /// First warehouse to use, when several load generators share one data set.
    #[arg(long, visible_alias = "start-warehouse-id", default_value_t = 1)]
    first_warehouse: i32,
    /// Number of warehouses to use, starting at --first-warehouse. The default is all.
    #[arg(long)]
    active_warehouses: Option<i32>,
    /// Number of connections, shared by terminals and queued deliveries. The default is ten per warehouse. Waiting for a free connection
    /// counts as response time.
    #[arg(long, visible_alias = "conns")]
    connections: Option<usize>,
    /// Number of terminals. The default is ten per warehouse, or one per connection with --no-wait.
    #[arg(long, visible_alias = "workers")]
    terminals: Option<usize>,
    /// Factor for the specification's keying and think times.
    #[arg(long, default_value = "1", value_parser = factor, conflicts_with = "no_wait")]
    wait: f64,
    /// Disables keying and think times, like --wait 0.
    #[arg(long)]
    no_wait: bool,
    /// Weights of the transaction types: NAME=NUMBER pairs or five numbers, comma-separated.
    #[arg(long, visible_alias = "weight", default_value_t = Mix::STANDARD)]
    mix: Mix,
    /// How deliveries run. The default is deferred, or synchronous with --no-wait, where the queue would grow without limit.
    #[arg(long, value_enum)]
    delivery: Option<Mode>,
    /// Runs each transaction as one CALL of a PL/pgSQL procedure. The run creates or replaces six routines named tpcc_*.
    #[arg(long)]
    procedures: bool,
}

/// Does what was asked. Answers whether all is well.
pub(crate) async fn run(command: TpccCommand) -> Result<bool> {
    match command {
        TpccCommand::Init { target, warehouses, loading, split, by_region, scatter } => {
            let (gateways, began) = (target.gateways()?, Instant::now());
            let rows = tpcc::load::init(&gateways, Load { by_region, ..loading.of(warehouses, split) }).await?;
            let well = loaded(&format!("{warehouses} warehouses"), rows, began)?;
            if scatter {
                let leases = spread::scatter(&Session::connect(&gateways[0]).await?).await?;
                println!("ranges by the node that leads them: {leases:?}");
            }
            Ok(well)
        }
        TpccCommand::Run { target, load, measurement, delivery_log, by_region } => {
            let style = if load.procedures { Style::Procedures } else { Style::Statements };
            let options = tpcc::run::Options { by_region, ..load.options(target.gateways()?, &measurement, delivery_log) };
            options.check()?;
            measured(&measurement, tpcc::run::measure_in_style(&options, style)).await
        }
        TpccCommand::Check { target, quick, these } => {
            let of = match (quick, these.is_empty()) {
                (true, _) => Of::Some,
                (false, true) => Of::All,
                (false, false) => Of::Warehouses(these),
            };
            tpcc::check::check(&target.gateways()?[0], of).await
        }
        TpccCommand::Reset { target, loading } => {
            let (gateways, began) = (target.gateways()?, Instant::now());
            let warehouses = tpcc::load::warehouses(&gateways[0]).await?;
            if warehouses < 1 {
                bail!("there are no warehouses to bring back: workload tpcc init");
            }
            let rows = tpcc::load::reset(&gateways, loading.of(warehouses, false)).await?;
            loaded(&format!("{warehouses} warehouses"), rows, began)
        }
        TpccCommand::Drop { target } => tpcc::load::clean_up(&target.gateways()?[0]).await.map(|()| true),
        TpccCommand::Merge { figures, json, csv } => {
            let outcome = merged(&figures)?;
            if let Some(path) = &csv {
                std::fs::write(path, outcome.csv()).with_context(|| path.display().to_string())?;
            }
            shown(&outcome, json.as_deref())
        }
        TpccCommand::Report(report) => report.write(),
    }
}

impl Terminals {
    fn options(self, urls: Vec<Gateway>, measurement: &Measurement, delivery_log: Option<PathBuf>) -> tpcc::run::Options {
        let wait = if self.no_wait { 0.0 } else { self.wait };
        let active = self.active_warehouses.unwrap_or(self.warehouses - self.first_warehouse + 1);
        let ten_each = (active.max(0) as usize).saturating_mul(TERMINALS as usize);
        let connections = self.connections.unwrap_or(ten_each);
        let (mode, terminals, ramp) = if wait > 0.0 {
            (Mode::Deferred, ten_each, Duration::from_secs(PACED_RAMP_SECONDS))
        } else {
            (Mode::Synchronous, connections, RAMP)
        };
        tpcc::run::Options {
            urls,
            warehouses: self.warehouses,
            active: (self.first_warehouse, active),
            terminals: self.terminals.unwrap_or(terminals),
            connections,
            course: measurement.course(ramp),
            wait,
            mix: self.mix,
            deliveries: self.delivery.unwrap_or(mode),
            seed: measurement.seed,
            delivery_log,
            by_region: false,
        }
    }
}

fn merged(paths: &[PathBuf]) -> Result<Outcome> {
    let mut all: Vec<Outcome> = Vec::new();
    for path in paths {
        let bytes = std::fs::read(path).with_context(|| path.display().to_string())?;
        all.push(serde_json::from_slice(&bytes).with_context(|| path.display().to_string())?);
    }
    let mut merged = Counted::merged(&all)?.judged();
    match all.iter().filter(|run| run.settings.ends_with(SETTINGS_SUFFIX)).count() {
        0 => {}
        count if count == all.len() => merged.settings += SETTINGS_SUFFIX,
        _ => bail!("some of the runs used --procedures, and others did not"),
    }
    if let Some(figures) = &mut merged.tpcc {
        figures.places = all.into_iter().filter_map(|run| run.tpcc).flat_map(|figures| figures.places).collect();
    }
    Ok(merged)
}

/// As `cockroach workload` has it: a number, or a word for none or all.
fn factor(text: &str) -> Result<f64, String> {
    match text.to_lowercase().as_str() {
        "true" | "on" => Ok(1.0),
        "false" | "off" => Ok(0.0),
        number => match number.parse::<f64>() {
            // Beyond these a run is over before anybody has had a turn, or nobody waits.
            Ok(factor) if factor == 0.0 || (0.001..=100.0).contains(&factor) => Ok(factor),
            _ => Err("0 for no wait, or a factor from 0.001 to 100".into()),
        },
    }
}
