//! Writes one layer: reads the versions of all ranges at one timestamp, and stores them in chunks.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, FuturesUnordered, StreamExt, TryStreamExt};
use meridian_sql::catalog::backup::{counter_spans, metadata_spans, table_span};
use meridian_sql::error::Result;
use meridian_storage::mvcc::{Export, Selection};
use meridian_storage::{Key, Span};
use meridian_txn::api::{Kv, KvError, KvTxn, TxnOptions};

use super::chunks::{ChunkWriter, Pending};
use super::layer::{self, LayerId, Manifest};
use super::progress::Progress;
use super::target::Target;
use super::time::Millis;
use super::{Cluster, in_task, residency, with_retries};

/// Ranges that are read, compressed and written at the same time.
const PARALLEL_RANGES: usize = 8;

/// The spans of the ranges that hold tables. Reads need not follow the present borders, so these may be outdated.
pub(super) async fn table_ranges(kv: &dyn Kv) -> Result<Vec<Span>> {
    let ranges = with_retries(|| kv.ranges(table_span())).await?;
    let tables = table_span();
    let mut starts: Vec<Key> = ranges.into_iter().map(|range| range.descriptor.span.start).filter(|start| tables.contains(start)).collect();
    starts.push(tables.start);
    starts.sort_unstable();
    starts.dedup();
    let ends = starts.iter().skip(1).cloned().chain([tables.end]);
    Ok(starts.iter().cloned().zip(ends).map(|(start, end)| Span { start, end }).collect())
}

/// Keeps garbage collection below `at` until it is dropped.
pub(super) fn protect(kv: &dyn Kv, at: Millis) -> Box<dyn KvTxn> {
    kv.begin(TxnOptions { read_only: true, as_of: Some(at.timestamp()), ..TxnOptions::default() })
}

/// Whether all versions from `at` on are still stored.
pub(super) async fn is_kept(kv: &dyn Kv, at: Millis) -> Result<bool> {
    let [small, _] = counter_spans();
    let export = Export::new(small, at.timestamp(), Selection::Rows);
    match with_retries(|| kv.export(&export)).await {
        Err(error) if matches!(error.kv(), Some(KvError::TimestampOutOfRange(_))) => Ok(false),
        outcome => outcome.map(|_| true),
    }
}

/// The pages of an export, in order.
fn pages(kv: Arc<dyn Kv>, first: Export) -> BoxStream<'static, Result<Bytes>> {
    let read = move |next: Option<Export>| {
        let kv = kv.clone();
        in_task(async move {
            let Some(export) = next else { return Ok(None) };
            let page = with_retries(|| kv.export(&export)).await?;
            Ok(Some((page.versions, page.rest)))
        })
    };
    stream::try_unfold(Some(first), read).boxed()
}

/// Writes a whole layer. Returns the size of its files.
pub(super) async fn write_layer(cluster: &Cluster, target: &Arc<Target>, id: LayerId, progress: &Progress) -> Result<u64> {
    let _protection = protect(&**cluster.kv(), id.from.unwrap_or(id.to));
    let mut writer = LayerWriter::new(cluster, target, id, progress)?;
    writer.read(id.from, &table_ranges(&**cluster.kv()).await?).await?;
    writer.finish().await
}

/// A layer that is being written.
pub(super) struct LayerWriter<'a> {
    cluster: &'a Cluster,
    target: &'a Target,
    id: LayerId,
    chunks: ChunkWriter<'a>,
    borders: Vec<String>,
}

impl<'a> LayerWriter<'a> {
    pub fn new(cluster: &'a Cluster, target: &'a Arc<Target>, id: LayerId, progress: &'a Progress) -> Result<Self> {
        Ok(LayerWriter { cluster, target, id, chunks: ChunkWriter::new(target, id, progress)?, borders: vec![] })
    }

    /// Reads the changes after `after`, or all rows without it. `tables` are the [`table_ranges`].
    pub async fn read(&mut self, after: Option<Millis>, tables: &[Span]) -> Result<()> {
        let (at, selection) = (self.id.to.timestamp(), after.map_or(Selection::Rows, |after| Selection::Changes(after.timestamp())));
        let destinations = residency::destinations(self.cluster, self.target, after.map(Millis::timestamp), at).await?;
        if after.is_none() {
            self.borders =
                tables.iter().skip(1).filter(|span| destinations.is_main(&span.start)).map(|span| BASE64.encode(&span.start)).collect();
        }
        self.copy_all(metadata_spans().into_iter().map(|span| (Export::new(span, at, selection), None)).collect()).await?;
        let parts = tables.iter().flat_map(|span| destinations.divide(span));
        let exports: Vec<(Export, Option<&str>)> = parts.map(|(span, region)| (Export::new(span, at, selection), region)).collect();
        self.copy_all(exports).await
    }

    /// Whether nothing was read.
    pub fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    /// Adds the counters and writes the manifest. Returns the size of all files.
    pub async fn finish(self) -> Result<u64> {
        // Every transaction in the layer has ended by now, so the versions that cover its numbers are stored.
        let (kv, selection) = (self.cluster.kv(), Selection::Newer(self.id.to.timestamp()));
        self.copy_all(counter_spans().map(|span| (Export::new(span, kv.now(), selection), None)).into()).await?;
        let chunk_key = self.chunks.key.as_ref().map(|key| key.to_text());
        let (chunks, tail) = self.chunks.finish().await?;
        if chunks.iter().any(|chunk| chunk.region.is_some()) {
            self.target.check_regions().await?;
        }
        let (layer, cluster, cluster_version) = (self.id.to_string(), self.cluster.id.clone(), kv.version().get().0);
        let manifest = Manifest { layer, cluster, cluster_version, chunks, borders: self.borders, chunk_key };
        let bytes = layer::write_manifest(self.target, self.id, &manifest, tail).await?;
        Ok(bytes + manifest.chunks.iter().map(|chunk| chunk.bytes).sum::<u64>())
    }

    /// Copies each export to the store of its region.
    async fn copy_all(&self, exports: Vec<(Export, Option<&str>)>) -> Result<()> {
        let mut running: FuturesUnordered<BoxFuture<'_, Result<()>>> = FuturesUnordered::new();
        for (export, region) in exports {
            if running.len() == PARALLEL_RANGES {
                running.try_next().await?;
            }
            running.push(Box::pin(self.copy(export, region)));
        }
        while running.try_next().await?.is_some() {}
        Ok(())
    }

    async fn copy(&self, export: Export, region: Option<&str>) -> Result<()> {
        let (span, mut pending) = (export.span.clone(), Pending::default());
        let mut pages = pages(self.cluster.kv().clone(), export);
        while let Some(page) = pages.try_next().await? {
            pending.add(&page, &span);
            if pending.is_full() {
                self.chunks.write(std::mem::take(&mut pending), region).await?;
            }
        }
        self.chunks.add_rest(pending, region).await
    }
}
