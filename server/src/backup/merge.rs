//! Merges the increments of each second into larger ones, so that a week's archive has thousands of files and not a million.
//!
//! A merged layer has the small files of its inputs in new chunks, and names their large chunks where they are. Its manifest lists what it
//! replaces. The next round deletes that, so a listing that runs meanwhile has either the inputs or the result.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::TryStreamExt;
use meridian_clock::Timestamp;
use meridian_sql::catalog::backup::table_span;
use meridian_sql::error::Result;
use tokio::sync::Mutex;

use super::chain::{Chain, Listing};
use super::chunks::{ChunkWriter, Pending, Region, Written};
use super::layer::{self, Chunk, Extent, Layer, LayerId, Manifest};
use super::ownership::Ownership;
use super::progress::Progress;
use super::retention::has_readers;
use super::spans::SpanSet;
use super::target::not_now;
use super::time::Millis;
use super::timeline::Timeline;

/// A file below this part of a chunk's size is rewritten.
const SMALL_DIVISOR: usize = 16;

/// Increments that become one layer.
#[derive(Debug, PartialEq, Eq)]
struct Group {
    from: Millis,
    to: Millis,
    extent: Option<Extent>,
    inputs: Vec<LayerId>,
}

/// Deletes what earlier rounds have replaced, and merges the archive's increments of each `window` that has ended before `before`.
pub(super) async fn merge_increments(timeline: &Timeline, window: Duration, before: Millis, upkeep: &Mutex<()>) -> Result<()> {
    let mut listing = Listing::read(&timeline.target).await?;
    let ownership = Ownership::read(&timeline.target).await?;
    listing.layers.retain(|id| ownership.is_of_archive(id));
    let (increments, containers) = outermost(&listing);
    let mut outcome = Ok(());
    for id in containers {
        outcome = outcome.and(delete_replaced(timeline, id).await);
    }
    for group in groups(&listing, &increments, window, before) {
        let _upkeep = upkeep.lock().await;
        outcome = outcome.and(write_merged(timeline, group).await);
    }
    outcome
}

/// The increments that no other contains, by their start, and those of them that contain another.
fn outermost(listing: &Listing) -> (Vec<LayerId>, BTreeSet<LayerId>) {
    let (mut outermost, mut containers) = (Vec::new(), BTreeSet::new());
    let mut furthest: BTreeMap<Option<&Extent>, LayerId> = BTreeMap::new();
    for id in listing.increments() {
        let extent = listing.extents.get(&id);
        if id.is_partial && extent.is_none_or(|extent| extent.is_dropped) {
            continue;
        }
        match [None, extent].iter().filter_map(|extent| furthest.get(extent)).find(|other| other.to >= id.to) {
            Some(container) => _ = containers.insert(*container),
            None => {
                furthest.insert(extent, id);
                outermost.push(id);
            }
        }
    }
    (outermost, containers)
}

fn groups(listing: &Listing, increments: &[LayerId], window: Duration, before: Millis) -> Vec<Group> {
    let window_of = |at: Millis| at.0 / (window.as_millis() as u64).max(1);
    let mut windows: BTreeMap<u64, Vec<LayerId>> = BTreeMap::new();
    increments
        .iter()
        .filter(|id| window_of(id.to) < window_of(before))
        .for_each(|id| windows.entry(window_of(id.to)).or_default().push(*id));
    let of_window = |layers: &Vec<LayerId>| whole_group(listing, layers).map_or_else(|| runs(listing, layers), |group| vec![group]);
    windows.values().flat_map(of_window).filter(|group| group.inputs.len() > 1).collect()
}

/// One layer with all spans, if the window's backfills have closed its holes.
fn whole_group(listing: &Listing, layers: &[LayerId]) -> Option<Group> {
    let from = layers.iter().find(|id| listing.has_metadata(id))?.from?;
    let inputs: Vec<LayerId> = layers.iter().copied().filter(|id| id.from >= Some(from)).collect();
    let (to, start) = (inputs.iter().map(|id| id.to).max()?, LayerId::new(None, from, 0));
    (Chain::extend(start, &inputs, listing, Timestamp::MAX).reach_of(&SpanSet::all()) == to).then_some(Group {
        from,
        to,
        extent: None,
        inputs,
    })
}

/// Layers with the same spans that follow each other without a gap.
fn runs(listing: &Listing, layers: &[LayerId]) -> Vec<Group> {
    let mut runs: Vec<Group> = Vec::new();
    for (id, from) in layers.iter().filter_map(|id| Some((id, id.from?))) {
        let extent = listing.extents.get(id);
        match runs.iter_mut().rfind(|run| run.extent.as_ref() == extent && from <= run.to) {
            Some(run) => {
                run.to = run.to.max(id.to);
                run.inputs.push(*id);
            }
            None => runs.push(Group { from, to: id.to, extent: extent.cloned(), inputs: vec![*id] }),
        }
    }
    runs
}

async fn write_merged(timeline: &Timeline, Group { from, to, extent, inputs }: Group) -> Result<()> {
    let (Timeline { cluster, target, .. }, progress) = (timeline, Progress::default());
    let stem = LayerId::new(Some(from), to, cluster.random());
    let (chunks, mut replaces) = (ChunkWriter::new(target, stem, &progress)?, Vec::new());
    let mut layers = Layer::read_all(target, inputs);
    while let Some(layer) = layers.try_next().await? {
        // A restore must still be able to warn of a layer that is not encrypted.
        if layer.key.is_some() != chunks.key.is_some() {
            return Ok(());
        }
        if layer.manifest.cluster != cluster.id {
            return Err(not_now(format!("\"{}\" is of another cluster", target.main().path(&layer.id.manifest_file()))));
        }
        replaces.extend(add_layer(timeline, &layer, &chunks).await?);
    }
    let (id, chunk_key) = (LayerId { is_partial: extent.is_some(), ..stem }, chunks.key.as_ref().map(|key| key.to_text()));
    let (chunks, tail) = chunks.finish().await?;
    let manifest = Manifest { chunk_key, extent, replaces, ..Manifest::new(id, cluster.id.clone(), cluster.kv().version().get(), chunks) };
    layer::write_manifest(target, id, &manifest, tail).await.map(drop)
}

/// Returns the files that the merged layer does not need.
async fn add_layer(timeline: &Timeline, layer: &Layer, chunks: &ChunkWriter<'_>) -> Result<Vec<(Region, String)>> {
    let (target, mut replaced) = (&timeline.target, vec![(None, layer.id.manifest_file())]);
    for (number, chunk) in layer.manifest.chunks.iter().enumerate() {
        // A chunk that an earlier merge has left in place may belong to a second merged layer too.
        let is_own = LayerId::of_file(&layer.chunk_file(number)).is_some_and(|(id, _)| id.nonce == layer.id.nonce);
        if is_own && chunk.bytes < (target.flags().chunk_bytes() / SMALL_DIVISOR) as u64 {
            let pending = Pending::of(&layer.read_packed(target, number).await?, chunk.has_metadata, chunk.storage, chunk.keys.clone());
            chunks.add_rest(pending, &chunk.region).await?;
            replaced.push((chunk.region.clone(), layer.chunk_file(number)));
        } else {
            let key = chunk.key.clone().or_else(|| layer.manifest.chunk_key.clone());
            let in_place = Chunk { file: Some(layer.chunk_file(number)), key, ..chunk.clone() };
            chunks.add_written(Written { chunks: vec![in_place], ..Written::default() }).await?;
        }
    }
    let tables = table_span();
    let has_metadata = layer.tail(target)?.iter().any(|version| version.key < tables.start);
    chunks.add_rest(Pending::of(&layer.packed_tail, has_metadata, None, None), &None).await?;
    Ok(replaced)
}

async fn delete_replaced(Timeline { cluster, target, .. }: &Timeline, id: LayerId) -> Result<()> {
    let mut by_region: BTreeMap<Region, Vec<String>> = BTreeMap::new();
    Layer::read(target, id).await?.manifest.replaces.into_iter().for_each(|(region, name)| by_region.entry(region).or_default().push(name));
    if by_region.is_empty() || has_readers(cluster, target).await? {
        return Ok(());
    }
    // The main store comes first, and in it the manifests: no layer is left without its chunks.
    for (region, names) in by_region {
        let (manifests, chunks) = names.into_iter().partition(|name| LayerId::of_file(name).is_some_and(|(_, is_manifest)| is_manifest));
        let store = target.store(region.as_deref()).await?;
        store.delete(manifests).await?;
        store.delete(chunks).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::chain::tests::{at, table};

    /// The period and the number of inputs of each merged layer, and whether it is partial.
    fn merged(listing: &Listing) -> Vec<(Millis, Millis, usize, bool)> {
        let groups = groups(listing, &outermost(listing).0, Duration::from_secs(10), at(25));
        groups.into_iter().map(|group| (group.from, group.to, group.inputs.len(), group.extent.is_some())).collect()
    }

    #[test]
    fn a_window_is_merged_once_and_never_across_a_gap() {
        let seconds =
            (0..25).filter(|second| *second != 14).fold(Listing::default(), |listing, second| listing.with(Some(second), second + 1));
        assert_eq!(merged(&seconds), [(at(0), at(9), 9, false), (at(9), at(14), 5, false), (at(15), at(19), 4, false)]);
        let done = seconds.with(Some(0), 9).with(Some(9), 14).with(Some(15), 19);
        assert_eq!((merged(&done), outermost(&done).1.len()), (vec![], 3));
    }

    #[test]
    fn a_merged_layer_claims_only_what_its_inputs_have() {
        let others = SpanSet::all().minus(&table(100));
        let lagging =
            Listing::default().with(Some(0), 1).with_partial((1, 2), &others, false).with_partial((2, 3), &others, false).with(Some(3), 4);
        assert_eq!(merged(&lagging), [(at(1), at(3), 2, true)]);
        assert_eq!(merged(&lagging.clone().with_partial((2, 3), &table(100), true)), [(at(1), at(3), 2, true)]);
        assert_eq!(merged(&lagging.with_partial((1, 3), &table(100), false)), [(at(0), at(4), 5, false)]);
    }
}
