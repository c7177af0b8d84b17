//! Writes one layer: reads the versions of all ranges at one timestamp, and stores them in chunks.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use meridian_sql::catalog::backup::{counter_spans, metadata_spans, table_span};
use meridian_sql::error::{Result, SqlError};
use meridian_storage::mvcc::{Export, Selection};
use meridian_storage::{Key, Span};
use meridian_txn::api::{Kv, KvError, KvTxn, TxnOptions};
use tokio::sync::mpsc;

use super::layer::{self, Chunk, LayerId, Manifest};
use super::progress::Progress;
use super::target::Target;
use super::time::Millis;
use super::{Cluster, in_task, residency, with_retries};

/// A chunk ends with the page that takes it beyond this size, before compression.
const CHUNK_BYTES: usize = 4 << 20;
/// Ranges that are read at the same time.
const PARALLEL_READS: usize = 8;
/// Pages that wait while a chunk is compressed and written.
const QUEUED_PAGES: usize = 4;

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
pub(super) async fn write_layer(cluster: &Cluster, target: &Target, id: LayerId, progress: &Progress) -> Result<u64> {
    let _protection = protect(&**cluster.kv(), id.from.unwrap_or(id.to));
    let mut writer = LayerWriter::new(cluster, target, id, progress);
    writer.read(id.from, &table_ranges(&**cluster.kv()).await?).await?;
    writer.finish().await
}

/// A layer that is being written. If it is dropped unfinished, its chunks are deleted.
pub(super) struct LayerWriter<'a> {
    cluster: &'a Cluster,
    target: &'a Target,
    id: LayerId,
    progress: &'a Progress,
    chunks: Vec<Chunk>,
    borders: Vec<String>,
    /// Versions that are in no chunk yet.
    pending: Vec<u8>,
    has_pending_metadata: bool,
}

impl<'a> LayerWriter<'a> {
    pub fn new(cluster: &'a Cluster, target: &'a Target, id: LayerId, progress: &'a Progress) -> Self {
        LayerWriter { cluster, target, id, progress, chunks: vec![], borders: vec![], pending: vec![], has_pending_metadata: false }
    }

    /// Reads the changes after `after`, or all rows without it. `tables` are the [`table_ranges`].
    pub async fn read(&mut self, after: Option<Millis>, tables: &[Span]) -> Result<()> {
        residency::check_writer(self.cluster, self.id.to.timestamp()).await?;
        let (at, selection) = (self.id.to.timestamp(), after.map_or(Selection::Rows, |after| Selection::Changes(after.timestamp())));
        if after.is_none() {
            self.borders = tables.iter().skip(1).map(|span| BASE64.encode(&span.start)).collect();
        }
        self.copy(metadata_spans().into_iter().map(|span| Export::new(span, at, selection)).collect(), true).await?;
        self.copy(tables.iter().map(|span| Export::new(span.clone(), at, selection)).collect(), false).await
    }

    /// Whether nothing was read.
    pub fn is_empty(&self) -> bool {
        self.chunks.is_empty() && self.pending.is_empty()
    }

    /// Adds the counters and writes the manifest. Returns the size of all files.
    pub async fn finish(mut self) -> Result<u64> {
        // Every transaction in the layer has ended by now, so the versions that cover its numbers are stored.
        let (kv, selection) = (self.cluster.kv().clone(), Selection::Newer(self.id.to.timestamp()));
        self.copy(counter_spans().map(|span| Export::new(span, kv.now(), selection)).into(), true).await?;
        let manifest = Manifest {
            layer: self.id.to_string(),
            cluster: self.cluster.id.clone(),
            cluster_version: kv.version().get().0,
            // From here on the chunks stay: a write that fails or is dropped may still have stored the manifest.
            chunks: std::mem::take(&mut self.chunks),
            borders: std::mem::take(&mut self.borders),
        };
        let bytes = layer::write_manifest(self.target, self.id, &manifest, std::mem::take(&mut self.pending)).await?;
        Ok(bytes + manifest.chunks.iter().map(|chunk| chunk.bytes).sum::<u64>())
    }

    /// Appends the pages of all exports. Those of one export keep their order.
    async fn copy(&mut self, exports: Vec<Export>, is_metadata: bool) -> Result<()> {
        let sources: Vec<BoxStream<'static, Result<Bytes>>> =
            exports.into_iter().map(|export| pages(self.cluster.kv().clone(), export)).collect();
        let (sender, mut receiver) = mpsc::channel(QUEUED_PAGES);
        let mut all: BoxStream<'static, Result<Bytes>> = stream::iter(sources).flatten_unordered(PARALLEL_READS).boxed();
        let read = async move {
            while let Some(page) = all.try_next().await? {
                // The receiver is gone only after an error, which `try_join` returns.
                _ = sender.send(page).await;
            }
            Ok::<(), SqlError>(())
        };
        let write = async {
            while let Some(page) = receiver.recv().await {
                self.append(&page, is_metadata).await?;
            }
            Ok::<(), SqlError>(())
        };
        futures::future::try_join(read, write).await.map(|_| ())
    }

    async fn append(&mut self, page: &[u8], is_metadata: bool) -> Result<()> {
        self.pending.extend_from_slice(page);
        self.has_pending_metadata |= is_metadata && !page.is_empty();
        if self.pending.len() >= CHUNK_BYTES {
            let (versions, has_metadata) = (std::mem::take(&mut self.pending), std::mem::take(&mut self.has_pending_metadata));
            let chunk = layer::write_chunk(self.target, self.id, self.chunks.len(), versions, has_metadata).await?;
            self.progress.add(chunk.bytes);
            self.chunks.push(chunk);
        }
        Ok(())
    }
}

impl Drop for LayerWriter<'_> {
    fn drop(&mut self) {
        let Some(runtime) = tokio::runtime::Handle::try_current().ok().filter(|_| !self.chunks.is_empty()) else { return };
        let (target, names) = (self.target.clone(), (0..=self.chunks.len()).map(|number| self.id.chunk_file(number)).collect());
        runtime.spawn(async move {
            if let Err(error) = target.delete(names).await {
                tracing::warn!(%error, "the chunks of an unfinished backup stay");
            }
        });
    }
}
