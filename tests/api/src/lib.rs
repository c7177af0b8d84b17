//! Compares the public Rust API with the listing in `tests/api/listing`. `docs/reference/rust-api.md` has the rules and the limits.
//!
//! ```text
//!   source      parses the workspace's crates into modules, definitions and imports
//!   macros      expands the `macro_rules!` macros that define items
//!   names       resolves imports and paths
//!   signature   prints types and functions in a form that does not depend on imports or formatting
//!   items       describes each item that a public path reaches
//!   listing     reads, writes and merges the listing of a crate
//!   compare     finds breaking changes and additions
//! ```
#![cfg(test)]

mod compare;
mod items;
mod listing;
mod macros;
mod names;
mod signature;
mod source;
mod tests;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use crate::compare::Differences;
use crate::items::Api;
use crate::listing::Listing;

/// The crates whose public items must stay compatible.
const CRATES: [&str; 7] =
    ["meridian", "meridian_clock", "meridian_replication", "meridian_sql", "meridian_storage", "meridian_txn", "meridian_workload"];
/// If set, the test adds new items to the listing.
const UPDATE: &str = "MERIDIAN_API_UPDATE";
/// The source tree of a release. If set, the test only adds what that release offers and the listing lacks.
const RELEASE: &str = "MERIDIAN_API_RELEASE";

/// The differences from the listing that releases have already made.
const EARLIER_BREAKS: &str = include_str!("../earlier_breaks.txt");

fn listing_file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("listing/{name}.txt"))
}

fn read_listing(name: &str) -> Result<Listing> {
    let file = listing_file(name);
    let text = std::fs::read_to_string(&file).with_context(|| format!("reading {}", file.display()))?;
    Listing::parse(&text).with_context(|| file.display().to_string())
}

fn write_listing(name: &str, listing: &Listing) -> Result<()> {
    let file = listing_file(name);
    std::fs::write(&file, listing.to_string()).with_context(|| format!("writing {}", file.display()))
}

/// Listed signatures stay as they are, so add releases from the newest to the oldest.
fn add_release(root: &Path) -> Result<()> {
    for (name, offered) in Api::read(root, &CRATES)?.crates {
        let mut listing = read_listing(&name)?;
        listing.merge(&offered, |_, _| false);
        write_listing(&name, &listing)?;
    }
    Ok(())
}

#[test]
fn the_public_api_matches_the_listing() -> Result<()> {
    if let Some(root) = std::env::var_os(RELEASE) {
        return add_release(Path::new(&root));
    }
    let api = Api::read(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."), &CRATES)?;
    let mut differences = Differences::new(&api.renames);
    for (name, current) in &api.crates {
        differences.compare(name, &read_listing(name)?, current);
    }
    let Differences { mut breaking, added, .. } = differences;
    for earlier in EARLIER_BREAKS.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let position = breaking.iter().position(|found| found == earlier);
        breaking.remove(position.with_context(|| format!("delete this line of earlier_breaks.txt, which no longer holds: {earlier}"))?);
    }
    ensure!(breaking.is_empty(), "these changes break programs that use a release:\n{}", breaking.join("\n"));
    if std::env::var_os(UPDATE).is_none() {
        ensure!(added.is_empty(), "make these items private, or add them to the listing with {UPDATE}=1:\n{}", added.join("\n"));
        return Ok(());
    }
    for (name, current) in &api.crates {
        let mut listing = read_listing(name)?;
        listing.merge(current, compare::allows_more);
        write_listing(name, &listing)?;
    }
    Ok(())
}
