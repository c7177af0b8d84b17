//! What the manifests and the metadata of a chain say, and the verification of a target.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use futures::TryStreamExt;
use meridian_clock::Timestamp;
use meridian_sql::catalog::backup::{CatalogHistory, CatalogImage, table_span};
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_storage::Key;
use meridian_storage::mvcc::ExportedVersion;

use super::chain::{Chain, Listing};
use super::keys::KeyId;
use super::layer::{Chunk, Layer, LayerId};
use super::ownership::Ownership;
use super::progress::Progress;
use super::spans::SpanSet;
use super::target::Target;
use super::time::Millis;

/// How many layers each key has encrypted. `None`: they are not encrypted.
pub(super) type KeyUse = BTreeMap<Option<KeyId>, usize>;

pub(super) struct Source {
    pub image: CatalogImage,
    pub summary: Summary,
}

/// What the manifests say.
#[derive(Default)]
pub(super) struct Summary {
    pub cluster: String,
    pub cluster_version: u32,
    pub borders: Vec<Key>,
    pub keys: KeyUse,
    manifest_bytes: u64,
    /// The chunks with their layers and file names.
    chunks: Vec<(LayerId, String, Chunk)>,
}

impl Source {
    /// Fails if a manifest of the chain, or a chunk with metadata, is missing or damaged.
    pub async fn read(target: &Arc<Target>, layers: Vec<LayerId>, at: Timestamp, progress: &Progress) -> Result<Source> {
        progress.begin("reading the catalog", None);
        let (mut history, mut summary, tables) = (CatalogHistory::new(at), Summary::default(), table_span());
        let mut add =
            |versions: &[ExportedVersion]| versions.iter().filter(|version| version.key < tables.start).for_each(|v| history.add(v));
        let mut layers = Layer::read_all(target, layers);
        while let Some(layer) = layers.try_next().await? {
            if !summary.cluster.is_empty() && summary.cluster != layer.manifest.cluster {
                let message = format!("\"{}\" is of another cluster", target.main().path(&layer.id.manifest_file()));
                return Err(SqlError::new(SqlState::DATA_CORRUPTED, message));
            }
            for (number, chunk) in layer.manifest.chunks.iter().enumerate() {
                if chunk.has_metadata {
                    add(&layer.read_chunk(target, number).await?);
                }
            }
            add(&layer.tail(target)?);
            summary.add(&layer);
        }
        summary.borders.sort_unstable();
        Ok(Source { image: history.finish()?, summary })
    }
}

impl Summary {
    pub fn add(&mut self, layer: &Layer) {
        let Layer { id, manifest, key, manifest_bytes, .. } = layer;
        self.cluster.clone_from(&manifest.cluster);
        self.cluster_version = self.cluster_version.max(manifest.cluster_version);
        // Borders only spread the load, so one that does not decode is left out.
        self.borders.extend(manifest.borders.iter().filter_map(|border| BASE64.decode(border).ok()).map(Key::from));
        *self.keys.entry(*key).or_default() += 1;
        self.manifest_bytes += manifest_bytes;
        self.chunks.extend(manifest.chunks.iter().enumerate().map(|(number, chunk)| (*id, layer.chunk_file(number), chunk.clone())));
    }

    pub fn chunks(&self) -> impl Iterator<Item = &Chunk> {
        self.chunks.iter().map(|(.., chunk)| chunk)
    }

    /// Fails if a wanted chunk is missing. Returns the size of those chunks and of all manifests.
    pub(crate) async fn check_chunks(&self, target: &Target, is_wanted: &(dyn Fn(&Chunk) -> bool + Sync)) -> Result<u64> {
        let (mut by_region, mut bytes) = (BTreeMap::<Option<&str>, BTreeMap<&str, LayerId>>::new(), self.manifest_bytes);
        for (id, name, chunk) in self.chunks.iter().filter(|(.., chunk)| is_wanted(chunk)) {
            by_region.entry(chunk.region.as_deref()).or_default().insert(name, *id);
            bytes = bytes.saturating_add(chunk.bytes);
        }
        for (region, mut missing) in by_region {
            let store = target.store(region).await?;
            for name in store.list().await? {
                missing.remove(name.as_str());
            }
            if let Some((name, id)) = missing.first_key_value() {
                return Err(id.name_in(SqlError::new(SqlState::UNDEFINED_FILE, format!("\"{}\" is missing", store.path(name)))));
            }
        }
        Ok(bytes)
    }
}

/// Reads every file that a restore may need, and the catalog at the end of each period. Fails if a gap cuts off the newest layer, or if the
/// predecessor of an increment is gone. Returns the size of the files.
pub(super) async fn verify(target: &Arc<Target>, listing: &Listing, progress: &Progress) -> Result<(u64, KeyUse)> {
    let (layers, newest, periods, mut bytes, mut keys) = (&listing.layers, listing.newest()?, listing.periods(), 0_u64, KeyUse::new());
    // Earlier layers restore nothing, and the archiver may be deleting them.
    let oldest = periods.first().map_or(newest, |(first, _)| *first);
    let is_restorable = |at: Millis| periods.iter().any(|(first, last)| (*first..=*last).contains(&at));
    let ownership = Ownership::read(target).await?;
    progress.begin("verifying files", None);
    let mut all = Layer::read_all(target, layers.iter().copied().filter(|id| id.to >= oldest).collect());
    while let Some(layer) = all.try_next().await? {
        let is_merged = |id: &LayerId| layers.iter().any(|other| other.to >= id.to && other.from.is_some() && other.from <= id.from);
        let is_lost = |id: &LayerId| id.to > oldest && !is_restorable(id.to) && layers.binary_search(id).is_err() && !is_merged(id);
        if let Some(lost) = layer.manifest.previous.filter(|id| is_lost(id) && !ownership.has_expired(id)) {
            let path = target.main().path(&lost.manifest_file());
            return Err(SqlError::new(SqlState::UNDEFINED_FILE, format!("the changes up to {} are missing: \"{path}\" is gone", lost.to)));
        }
        for (number, chunk) in layer.manifest.chunks.iter().enumerate() {
            layer.read_chunk(target, number).await?;
            progress.add(chunk.bytes);
        }
        layer.tail(target)?;
        progress.add(layer.manifest_bytes);
        bytes = bytes.saturating_add(layer.bytes());
        *keys.entry(layer.key).or_default() += 1;
    }
    for end in periods.iter().map(|(_, last)| *last).chain([newest]).collect::<BTreeSet<Millis>>() {
        let chain = Chain::to(listing, end.timestamp(), &SpanSet::metadata())?;
        Source::read(target, chain.layers().collect(), end.timestamp(), progress).await?;
    }
    Ok((bytes, keys))
}
