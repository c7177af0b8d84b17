//! TPC-C with warehouses that live in regions: New-Orders that stay at home do not see the distance, those with an item from another region pay for it in trips, and all twelve conditions hold.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::{REGIONS, Regions, Survives, Verdict, nearest};
use crate::process::binary;

/// What an order at home may take beside the replication of its commit: median and 90th percentile.
const P50_MS: f64 = 10.0;
const P90_MS: f64 = 30.0;
/// Nodes in a region: as many as outlive a zone.
const EACH: usize = 3;

/// How long, and what the database outlives.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// See there.
    pub survives: Survives,
    /// Seconds that are measured.
    pub seconds: u64,
    /// Keying and think times, as a part of the specification's.
    pub wait: f64,
}

/// The gateways: the first node of each region.
pub fn gateways(regions: &Regions) -> Vec<String> {
    (1..=REGIONS.len()).flat_map(|node| ["--url".to_owned(), regions.url(node, "defaultdb")]).collect()
}

/// `meridian workload tpcc …`
pub fn tpcc(arguments: &[&str], gateways: &[String]) -> Command {
    let mut command = Command::new(binary());
    command.args(["workload", "tpcc"]).args(arguments).args(gateways);
    command
}

/// Gives the database its regions and loads a warehouse in each.
pub async fn load(regions: &Regions, survives: Survives) -> Result<()> {
    let client = regions.client(1, "defaultdb").await?;
    client.batch_execute(&format!("ALTER DATABASE defaultdb PRIMARY REGION \"{}\"", REGIONS[0])).await?;
    for region in &REGIONS[1..] {
        client.batch_execute(&format!("ALTER DATABASE defaultdb ADD REGION \"{region}\"")).await?;
    }
    client.batch_execute(&format!("ALTER DATABASE defaultdb SURVIVE {} FAILURE", survives.word())).await?;
    let status = tpcc(&["init", "--by-region", "--warehouses", "3", "--connections", "3"], &gateways(regions)).status()?;
    ensure!(status.success(), "loading failed");
    regions.wait_placed()
}

/// The twelve conditions, asked at a node.
pub fn check(regions: &Regions, node: usize) -> Result<()> {
    let output = tpcc(&["check", "--url", &regions.url(node, "defaultdb")], &[]).output()?;
    let said = String::from_utf8_lossy(&output.stdout);
    let holding = said.lines().filter(|line| line.starts_with("ok")).count();
    ensure!(output.status.success() && holding == 12, "{said}{}", String::from_utf8_lossy(&output.stderr));
    println!("the twelve conditions hold");
    Ok(())
}

/// Starts nine nodes, loads, measures and judges.
pub async fn run(directory: &Path, base_port: u16, options: Options) -> Result<()> {
    let regions = Regions::up(&directory.join("orders"), base_port, EACH, &["--cache-mib", "128"])?;
    load(&regions, options.survives).await?;
    let figures = directory.join(format!("orders-{}.json", options.survives.word()));
    let (seconds, json) = (format!("{}s", options.seconds), figures.to_string_lossy().into_owned());
    let wait = options.wait.to_string();
    let run = ["run", "--by-region", "--warehouses", "3", "--wait", &wait, "--ramp", "30s", "--duration", &seconds, "--json", &json];
    let status = tpcc(&run, &gateways(&regions)).status()?;
    let mut verdict = Verdict::default();
    verdict.check("the run has faults", status.success());
    let outcome: Value = serde_json::from_slice(&std::fs::read(&figures).with_context(|| json.clone())?)?;
    let number = |value: &Value| value.as_f64().context("a figure is missing");
    for (region, place) in outcome["tpcc"]["places"].as_array().context("no figures by gateway")?.iter().enumerate() {
        let replication = if options.survives == Survives::Region { nearest(region) } else { 0.0 };
        for (percentile, beside) in [("p50_ms", P50_MS), ("p90_ms", P90_MS)] {
            let what = || format!("New-Orders at home in {}, {percentile}", REGIONS[region]);
            verdict.hold(what, number(&place["home"][percentile])?, replication + beside);
        }
    }
    // Users who type and think order as often as they can, if the server keeps up: as on a single node.
    let (tpmc, possible) = (number(&outcome["tpmc"])?, &outcome["tpcc"]["possible"]);
    let (mean, most) = (number(&possible["mean"])?, number(&possible["most"])?);
    println!("tpmC {tpmc:.1}; {mean:.1} without any latency, up to {most:.1} by chance");
    verdict.check(format!("tpmC {tpmc:.1} is less than a single node has"), tpmc >= 2.0 * mean - most);
    check(&regions, 1)?;
    verdict.end()
}
