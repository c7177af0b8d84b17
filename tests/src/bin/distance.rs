//! `distance table|orders|lost [--nodes-per-region N] [--survive zone|region] [--seconds S] [--wait PART] [--dir D]`: what distance costs, on real processes in three regions.
//!
//! Exit code 1 if a figure is not as promised.

use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use meridian_tests::distance::{Survives, lost, orders, table};

const USAGE: &str = "table, orders or lost; options: --nodes-per-region N --survive zone|region --seconds S --wait PART --orders --dir D";
/// Of the tests' window.
const BASE_PORT: u16 = 900;

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn main() -> Result<()> {
    let mut words = std::env::args().skip(1);
    let what = words.next().context(USAGE)?;
    let (mut each, mut survives, mut seconds, mut wait, mut with_orders) = (3, Survives::Zone, 240, 1.0, false);
    let mut directory = std::env::temp_dir().join(format!("meridian-distance-{}", std::process::id()));
    while let Some(word) = words.next() {
        let mut value = || words.next().with_context(|| format!("{word} wants a value"));
        match word.as_str() {
            "--nodes-per-region" => each = value()?.parse()?,
            "--seconds" => seconds = value()?.parse()?,
            "--wait" => wait = value()?.parse()?,
            "--dir" => directory = PathBuf::from(value()?),
            "--orders" => with_orders = true,
            "--survive" => {
                survives = match value()?.as_str() {
                    "zone" => Survives::Zone,
                    "region" => Survives::Region,
                    other => bail!("a database survives a zone or a region, not {other:?}"),
                }
            }
            other => bail!("unknown option {other}; {USAGE}"),
        }
    }
    std::fs::create_dir_all(&directory)?;
    match what.as_str() {
        "table" => table::run(&directory, BASE_PORT, each).await,
        "orders" => orders::run(&directory, BASE_PORT, orders::Options { survives, seconds, wait }).await,
        "lost" => {
            let options = lost::Options { each, far: true, orders: with_orders.then_some(survives), strict: true };
            lost::run(&directory, BASE_PORT, options).await
        }
        other => bail!("{other:?}: {USAGE}"),
    }
}
