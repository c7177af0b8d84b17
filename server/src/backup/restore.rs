//! Fills a new cluster from a target, and verifies a target.
//!
//! A restore reads the metadata of its chain first. It then ingests the rows from the newest layer to the oldest, and the first value of a key stays
//! (B2). At last it publishes the catalog.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, TryStreamExt};
use meridian_clock::{Timestamp, heavy};
use meridian_sql::catalog::backup::{CatalogHistory, CatalogImage, table_span};
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_storage::mvcc::ExportedVersion;
use meridian_storage::{Key, Span};
use meridian_txn::api::Kv;

use super::chain::{self, Chain};
use super::create::{is_kept, protect};
use super::layer::{Layer, LayerId, read_chunk};
use super::progress::Progress;
use super::target::Target;
use super::time::{Millis, format_time};
use super::{Cluster, blocking, in_task, residency, with_retries};

/// The changes of increments are merged in memory up to about this size, and then written.
const MERGED_BYTES: usize = 32 << 20;
/// The memory that a merged version takes beside its key and value.
const VERSION_OVERHEAD_BYTES: usize = 128;
/// Chunks of a full backup that are written at the same time.
const PARALLEL_CHUNKS: usize = 4;
/// How long the ranges of tables that are confined to a region may take to get there.
const PLACEMENT_LIMIT: std::time::Duration = std::time::Duration::from_secs(600);

/// What the manifests and the metadata of a chain say.
struct Source {
    image: CatalogImage,
    cluster: String,
    cluster_version: u32,
    borders: Vec<Key>,
    bytes: u64,
}

impl Source {
    /// Fails if a file of the chain is missing, or one with metadata is damaged.
    async fn read(target: &Target, chain: &Chain, at: Timestamp, progress: &Progress) -> Result<Source> {
        progress.begin("reading the catalog", None);
        let chunks: BTreeSet<String> = target.list().await?.into_iter().filter(|name| name.ends_with(".chunk")).collect();
        let (mut history, tables) = (CatalogHistory::new(at), table_span());
        let mut add =
            |versions: &[ExportedVersion]| versions.iter().filter(|version| version.key < tables.start).for_each(|v| history.add(v));
        let (mut cluster, mut cluster_version, mut borders, mut bytes) = (None, 0, Vec::new(), 0);
        for id in chain.layers() {
            let layer = Layer::read(target, id).await?;
            if *cluster.get_or_insert_with(|| layer.manifest.cluster.clone()) != layer.manifest.cluster {
                return Err(SqlError::new(
                    SqlState::DATA_CORRUPTED,
                    format!("\"{}\" is of another cluster", target.path(&id.manifest_file())),
                ));
            }
            for (number, chunk) in layer.manifest.chunks.iter().copied().enumerate() {
                if chunk.has_metadata || !chunks.contains(&id.chunk_file(number)) {
                    add(&read_chunk(target, id, number, chunk).await?);
                }
            }
            add(&layer.tail);
            // Borders only spread the load, so one that does not decode is left out.
            borders.extend(layer.manifest.borders.iter().filter_map(|border| BASE64.decode(border).ok()).map(Key::from));
            (cluster_version, bytes) = (layer.manifest.cluster_version.max(cluster_version), layer.bytes().saturating_add(bytes));
        }
        Ok(Source { image: history.finish()?, cluster: cluster.unwrap_or_default(), cluster_version, borders, bytes })
    }
}

/// Restores the instant `at`, or the newest. Returns the instant.
pub(super) async fn restore(cluster: &Cluster, target: &Target, at: Option<Timestamp>, progress: &Arc<Progress>) -> Result<Timestamp> {
    let (kv, layers) = (cluster.kv(), LayerId::list(target).await?);
    let at = at.unwrap_or(chain::newest(&layers)?.timestamp());
    let chain = Chain::to(&layers, at)?;
    let source = Source::read(target, &chain, at, progress).await?;
    if source.cluster_version > kv.version().get().0 {
        let message = format!("the backup is of cluster version {}, and this cluster is at {}", source.cluster_version, kv.version().get());
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).hint("Use a newer release."));
    }
    let confined = residency::confined_spans(source.image.placement_rows(), &kv.nodes())?;
    let name = format!("cluster {} at {}", source.cluster, format_time(at));
    cluster.database.catalog.begin_restore(&name, &source.image).await?;

    progress.begin("placing ranges", None);
    meridian_txn::prepare(&**kv, &confined, PLACEMENT_LIMIT).await?;
    split_ranges(&**kv, &source).await?;
    // The tombstones of newer layers must stay until the full backup is written.
    let begun = Millis::before(kv.now());
    let _protection = protect(&**kv, begun);
    progress.begin("restoring rows", Some(source.bytes));
    let tombstones_since = (!chain.increments.is_empty()).then_some(begun);
    let loader = Loader {
        tombstones_since,
        kv: kv.clone(),
        target: target.clone(),
        at,
        tables: table_span(),
        image: source.image,
        progress: progress.clone(),
    };
    let loader = Arc::new(loader);
    loader.load_increments(&chain.increments).await?;
    loader.clone().load_full(chain.full).await?;
    loader.check_tombstones().await?;
    progress.begin("publishing the catalog", None);
    cluster.database.catalog.finish_restore(&name, &loader.image).await?;
    Ok(at)
}

/// Splits the ranges where those of the source were split.
async fn split_ranges(kv: &dyn Kv, source: &Source) -> Result<()> {
    let tables = table_span();
    for border in &source.borders {
        if tables.contains(border) {
            with_retries(|| kv.split_at(border.clone())).await?;
        }
    }
    Ok(())
}

/// Writes the rows of layers.
struct Loader {
    kv: Arc<dyn Kv>,
    target: Target,
    at: Timestamp,
    tables: Span,
    image: CatalogImage,
    /// When the restore began, if it writes tombstones.
    tombstones_since: Option<Millis>,
    progress: Arc<Progress>,
}

impl Loader {
    fn is_restored(&self, version: &ExportedVersion) -> bool {
        version.ts <= self.at && self.tables.contains(&version.key) && !self.image.is_dropped(&version.key)
    }

    async fn ingest(&self, entries: &[(Key, Option<Bytes>)]) -> Result<()> {
        self.check_tombstones().await?;
        with_retries(|| self.kv.ingest(entries)).await
    }

    /// Fails once garbage collection may remove a tombstone of this restore: an older layer would bring its row back.
    async fn check_tombstones(&self) -> Result<()> {
        match self.tombstones_since {
            Some(since) if !is_kept(&*self.kv, since).await? => {
                let error = SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "the restore took longer than old versions are kept");
                Err(error.hint("Raise --snapshot-age-max, and restore into a cluster with empty data directories."))
            }
            _ => Ok(()),
        }
    }

    /// Within a layer too, the versions of a key come newest first.
    async fn load_increments(&self, oldest_first: &[LayerId]) -> Result<()> {
        let (mut merged, mut bytes) = (BTreeMap::<Key, Option<Bytes>>::new(), 0);
        for id in oldest_first.iter().rev() {
            let mut layer = Layer::read(&self.target, *id).await?;
            for number in 0..=layer.manifest.chunks.len() {
                let (versions, file_bytes) = match layer.manifest.chunks.get(number) {
                    Some(chunk) => (read_chunk(&self.target, *id, number, *chunk).await?, chunk.bytes),
                    None => (std::mem::take(&mut layer.tail), layer.manifest_bytes),
                };
                let _stay = heavy::stay().await;
                for version in versions {
                    // One version keeps its whole file in memory, so all of them count.
                    bytes += version.key.len() + version.value.as_ref().map_or(0, Bytes::len) + VERSION_OVERHEAD_BYTES;
                    if self.is_restored(&version) {
                        merged.entry(version.key).or_insert(version.value);
                    }
                }
                if bytes >= MERGED_BYTES {
                    self.ingest(&Vec::from_iter(std::mem::take(&mut merged))).await?;
                    bytes = 0;
                }
                self.progress.add(file_bytes);
            }
        }
        self.ingest(&Vec::from_iter(merged)).await
    }

    /// A full backup has each key once, so its chunks can be written in any order.
    async fn load_full(self: Arc<Self>, id: LayerId) -> Result<()> {
        let layer = Layer::read(&self.target, id).await?;
        let mut running: FuturesUnordered<BoxFuture<'static, Result<()>>> = FuturesUnordered::new();
        for (number, chunk) in layer.manifest.chunks.into_iter().enumerate() {
            if running.len() == PARALLEL_CHUNKS {
                running.try_next().await?;
            }
            let loader = self.clone();
            running.push(Box::pin(in_task(async move {
                let versions = read_chunk(&loader.target, id, number, chunk).await?;
                loader.load_rows(versions, chunk.bytes).await
            })));
        }
        while running.try_next().await?.is_some() {}
        self.load_rows(layer.tail, layer.manifest_bytes).await
    }

    async fn load_rows(self: Arc<Self>, versions: Vec<ExportedVersion>, file_bytes: u64) -> Result<()> {
        let loader = self.clone();
        let entries = blocking(move || {
            let restored = versions.into_iter().filter(|version| loader.is_restored(version));
            let mut entries: Vec<(Key, Option<Bytes>)> = restored.map(|version| (version.key, version.value)).collect();
            entries.sort_by(|a, b| a.0.cmp(&b.0));
            Ok(entries)
        });
        self.ingest(&entries.await?).await?;
        self.progress.add(file_bytes);
        Ok(())
    }
}

/// Reads every file of every layer, and the catalog at the end of each period. Fails if a gap cuts off the newest layer. Returns the size of all files.
pub(super) async fn verify(target: &Target, layers: &[LayerId], progress: &Progress) -> Result<u64> {
    let (newest, mut bytes) = (chain::newest(layers)?, 0_u64);
    progress.begin("verifying files", None);
    for id in layers {
        let layer = Layer::read(target, *id).await?;
        for (number, chunk) in layer.manifest.chunks.iter().copied().enumerate() {
            read_chunk(target, *id, number, chunk).await?;
            progress.add(chunk.bytes);
        }
        progress.add(layer.manifest_bytes);
        bytes = bytes.saturating_add(layer.bytes());
    }
    let mut ends: BTreeSet<Millis> = chain::periods(layers).into_iter().map(|(_, last)| last).collect();
    ends.insert(newest);
    for end in ends {
        Source::read(target, &Chain::to(layers, end.timestamp())?, end.timestamp(), progress).await?;
    }
    Ok(bytes)
}
