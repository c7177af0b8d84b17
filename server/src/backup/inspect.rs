//! `backup list`, `backup verify` and `backup rotate-key`. Each works on all timelines of a target.

use std::sync::Arc;

use futures::stream::{self, StreamExt, TryStreamExt};
use meridian_sql::error::{Result, SqlError, SqlState};

use super::Cluster;
use super::chain::Listing;
use super::keys::Key;
use super::layer::{self, Layer, LayerId, PARALLEL_MANIFESTS};
use super::progress::{Progress, format_bytes};
use super::retention::while_reading;
use super::source::{self, KeyUse};
use super::target::Target;

#[derive(Clone, Copy, Debug)]
pub(super) enum Inspection {
    List,
    Verify,
    RotateKey,
}

/// Returns the lines of the result. `newest` is the target's newest timeline.
pub(super) async fn run(what: Inspection, cluster: &Cluster, newest: Arc<Target>, progress: &Progress) -> Result<Vec<String>> {
    let (mut timelines, mut lines) = (Vec::new(), Vec::new());
    for earlier in newest.earlier_timelines().await? {
        if !LayerId::list(&earlier).await?.is_empty() {
            timelines.push(Arc::new(earlier));
        }
    }
    timelines.push(newest);
    for target in timelines {
        lines.extend(target.timeline().map(|number| format!("timeline {number}:")));
        lines.extend(match what {
            Inspection::List => list(&target).await?,
            Inspection::Verify => while_reading(cluster, &target, Box::pin(verify(&target, progress))).await?,
            Inspection::RotateKey => rotate_key(target, progress).await?,
        });
    }
    Ok(lines)
}

fn describe_periods(listing: &Listing) -> impl Iterator<Item = String> + use<> {
    let periods = listing.periods();
    let has_partial_end = periods.last().is_some_and(|(_, last)| listing.extents.keys().any(|id| id.to > *last));
    let lag =
        listing.newest().ok().filter(|_| has_partial_end).map(|newest| {
            format!("warning: later changes of some tables are missing; --database restores the other databases up to {newest}")
        });
    let describe = |(first, last)| match first == last {
        true => format!("restorable: {first}"),
        false => format!("restorable: any instant from {first} to {last}"),
    };
    periods.into_iter().map(describe).chain(lag)
}

async fn list(target: &Arc<Target>) -> Result<Vec<String>> {
    let (listing, mut lines) = (Listing::read(target).await?, Vec::new());
    let fulls: Vec<LayerId> = listing.fulls().collect();
    for id in &fulls {
        let size = Layer::read(target, *id).await.map_or_else(|error| error.message, |layer| format_bytes(layer.bytes()));
        lines.push(format!("full backup at {}, {size}", id.to));
    }
    lines.push(format!("full backups: {}, increments: {}", fulls.len(), listing.layers.len() - fulls.len()));
    lines.extend(target.regions().map(|(region, url)| format!("rows of region {region}: {url}")));
    lines.extend(describe_periods(&listing));
    Ok(lines)
}

async fn verify(target: &Arc<Target>, progress: &Progress) -> Result<Vec<String>> {
    let mut listing = Listing::read(target).await?;
    let (bytes, keys) = loop {
        let error = match source::verify(target, &listing, progress).await {
            Err(error) if error.code == SqlState::UNDEFINED_FILE => error,
            outcome => break outcome?,
        };
        // The archiver may have begun to delete layers before it saw this reader.
        let before = std::mem::replace(&mut listing, Listing::read(target).await?);
        if before.layers.iter().all(|id| listing.layers.binary_search(id).is_ok()) {
            return Err(error);
        }
    };
    let intact = format!("all files are intact, {}", format_bytes(bytes));
    Ok([intact].into_iter().chain(describe_keys(keys)).chain(describe_periods(&listing)).collect())
}

fn describe_keys(keys: KeyUse) -> impl Iterator<Item = String> {
    keys.into_iter().map(|(key, count)| match key {
        Some(key) => format!("backups and increments encrypted with key {key}: {count}"),
        None => format!("backups and increments not encrypted: {count}"),
    })
}

async fn rotate_key(target: Arc<Target>, progress: &Progress) -> Result<Vec<String>> {
    let Some(new_key) = target.keys().first().map(Key::id) else {
        let error = SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "this node has no key for backups");
        return Err(error.hint("Start it with --backup-key-file or --backup-key-command."));
    };
    let listing = Listing::read(&target).await?;
    listing.newest()?;
    progress.begin("encrypting manifests", None);
    let rotations = stream::iter(listing.layers).map(move |id: LayerId| layer::rotate_key(target.clone(), id));
    let (mut old_keys, mut keys, mut changed) = (rotations.buffer_unordered(PARALLEL_MANIFESTS).boxed(), KeyUse::new(), 0_usize);
    while let Some(old_key) = old_keys.try_next().await? {
        let Some(old_key) = old_key else { continue };
        changed += usize::from(old_key.is_some_and(|old| old != new_key));
        *keys.entry(old_key.map(|_| new_key)).or_default() += 1;
    }
    Ok([format!("manifests encrypted anew: {changed}")].into_iter().chain(describe_keys(keys)).collect())
}
