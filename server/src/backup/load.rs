//! Writes the rows of a chain, from the newest layer to the oldest. The first value of a key stays (B2).

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use meridian_clock::{Timestamp, heavy};
use meridian_sql::catalog::backup::{CatalogImage, table_span};
use meridian_sql::catalog::database_restore::DatabaseRestore;
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_storage::mvcc::ExportedVersion;
use meridian_storage::{Key, Span};
use meridian_txn::api::Kv;
use tokio::sync::Mutex;
use tokio::task::JoinSet;

use super::chain::Chain;
use super::create::{is_kept, protect};
use super::layer::{Chunk, Layer, LayerId};
use super::progress::Progress;
use super::target::Target;
use super::time::Millis;
use super::{blocking, in_task, task_failed, with_retries};

/// The changes of increments are merged in memory up to about this size, and then written.
const MERGED_BYTES: usize = 32 << 20;
/// The memory that a merged version takes beside its key and value.
const VERSION_OVERHEAD_BYTES: usize = 128;
/// Chunks of a full backup that are read ahead, and that are written at the same time.
const PARALLEL_CHUNKS: usize = 4;

/// Which versions a restore writes, and where.
pub(super) struct Scope {
    at: Timestamp,
    pub image: CatalogImage,
    /// `None`: the whole cluster, under the same keys.
    database: Option<Arc<DatabaseRestore>>,
    tables: Span,
}

impl Scope {
    pub fn new(at: Timestamp, image: CatalogImage, database: Option<Arc<DatabaseRestore>>) -> Self {
        Scope { at, image, database, tables: table_span() }
    }

    pub fn needs(&self, chunk: &Chunk) -> bool {
        self.database.as_ref().zip(chunk.storage).is_none_or(|(database, (first, last))| database.has_storage_in(first..=last))
    }

    /// The new place of a key. `None`: it is not restored.
    pub fn key(&self, key: &Key) -> Option<Key> {
        if !self.tables.contains(key) || self.image.is_dropped(key) {
            return None;
        }
        self.database.as_ref().map_or_else(|| Some(key.clone()), |database| database.key(key))
    }

    fn entry(&self, version: ExportedVersion) -> Result<Option<(Key, Option<Bytes>)>> {
        let Some(key) = self.key(&version.key).filter(|_| version.ts <= self.at) else { return Ok(None) };
        match (&self.database, version.value) {
            (Some(database), Some(value)) => Ok(Some((key, Some(database.value(&version.key, value)?)))),
            (_, value) => Ok(Some((key, value))),
        }
    }
}

/// Writes the rows of `scope`. `borders` are those of the source's ranges, at their new places.
pub(super) async fn load(
    kv: &Arc<dyn Kv>,
    target: &Arc<Target>,
    chain: &Chain,
    borders: &[Key],
    scope: &Arc<Scope>,
    progress: &Arc<Progress>,
) -> Result<()> {
    // The tombstones of newer layers must stay until the full backup is written.
    let begun = Millis::before(kv.now());
    let _protection = protect(&**kv, begun);
    let tombstones_since = (!chain.increments.is_empty()).then_some(begun);
    let loader = Loader { kv: kv.clone(), target: target.clone(), scope: scope.clone(), tombstones_since, progress: progress.clone() };
    loader.load_increments(&chain.increments).await?;
    loader.load_full(chain.full, borders).await?;
    loader.check_tombstones().await
}

#[derive(Clone)]
struct Loader {
    kv: Arc<dyn Kv>,
    target: Arc<Target>,
    scope: Arc<Scope>,
    /// When the restore began, if it writes tombstones.
    tombstones_since: Option<Millis>,
    progress: Arc<Progress>,
}

impl Loader {
    async fn ingest(&self, entries: &[(Key, Option<Bytes>)]) -> Result<()> {
        self.check_tombstones().await?;
        with_retries(|| self.kv.ingest(entries)).await
    }

    /// Fails once garbage collection may remove a tombstone of this restore: an older layer would bring its row back.
    async fn check_tombstones(&self) -> Result<()> {
        match self.tombstones_since {
            Some(since) if !is_kept(&*self.kv, since).await? => {
                let error = SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "the restore took longer than old versions are kept");
                Err(error.hint("Raise --snapshot-age-max. A restore of the whole cluster then needs empty data directories."))
            }
            _ => Ok(()),
        }
    }

    /// Within a layer too, the versions of a key come newest first.
    async fn load_increments(&self, oldest_first: &[LayerId]) -> Result<()> {
        let (mut merged, mut bytes) = (BTreeMap::<Key, Option<Bytes>>::new(), 0);
        let mut layers = Layer::read_all(&self.target, oldest_first.iter().rev().copied().collect());
        while let Some(mut layer) = layers.try_next().await? {
            for number in 0..=layer.manifest.chunks.len() {
                let (versions, file_bytes) = match layer.manifest.chunks.get(number) {
                    Some(chunk) if !self.scope.needs(chunk) => continue,
                    Some(chunk) => (layer.read_chunk(&self.target, number).await?, chunk.bytes),
                    None => (std::mem::take(&mut layer.tail), layer.manifest_bytes),
                };
                let _stay = heavy::stay().await;
                for version in versions {
                    // One version keeps its whole file in memory, so all of them count.
                    bytes += version.key.len() + version.value.as_ref().map_or(0, Bytes::len) + VERSION_OVERHEAD_BYTES;
                    if let Some((key, value)) = self.scope.entry(version)? {
                        merged.entry(key).or_insert(value);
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

    /// A full backup has each key once, so any order is correct. Within a range of the source, keys are written in ascending order all the same:
    /// the engine's new files then do not overlap, and need no compaction.
    async fn load_full(&self, id: LayerId, borders: &[Key]) -> Result<()> {
        let mut layer = Layer::read(&self.target, id).await?;
        let tail = (std::mem::take(&mut layer.tail), layer.manifest_bytes);
        let (mut chunks, mut running) = (self.read_chunks(layer), JoinSet::<Result<()>>::new());
        let mut ranges: BTreeMap<usize, Arc<Mutex<()>>> = BTreeMap::new();
        while let Some(rows) = chunks.try_next().await? {
            if running.len() == PARALLEL_CHUNKS {
                join_next(&mut running).await?;
            }
            let range = borders.partition_point(|border| rows.entries.first().is_some_and(|(first, _)| border <= first));
            let (turn, loader) = (ranges.entry(range).or_default().clone().lock_owned().await, self.clone());
            running.spawn(heavy::movable(async move {
                let _turn = turn;
                loader.write_rows(rows).await
            }));
        }
        while !running.is_empty() {
            join_next(&mut running).await?;
        }
        self.write_rows(self.sorted_rows(tail.0, tail.1).await?).await
    }

    /// The chunks of a layer that the restore needs, in their order, read ahead.
    fn read_chunks(&self, layer: Layer) -> BoxStream<'static, Result<Rows>> {
        let numbers: Vec<usize> =
            (0..layer.manifest.chunks.len()).filter(|number| self.scope.needs(&layer.manifest.chunks[*number])).collect();
        let (loader, layer) = (self.clone(), Arc::new(layer));
        let read = move |number: usize| {
            let (loader, layer) = (loader.clone(), layer.clone());
            in_task(async move {
                loader.sorted_rows(layer.read_chunk(&loader.target, number).await?, layer.manifest.chunks[number].bytes).await
            })
        };
        stream::iter(numbers).map(read).buffered(PARALLEL_CHUNKS).boxed()
    }

    async fn sorted_rows(&self, versions: Vec<ExportedVersion>, file_bytes: u64) -> Result<Rows> {
        let scope = self.scope.clone();
        blocking(move || {
            let mut entries: Vec<(Key, Option<Bytes>)> = Vec::with_capacity(versions.len());
            for version in versions {
                entries.extend(scope.entry(version)?);
            }
            entries.sort_by(|a, b| a.0.cmp(&b.0));
            Ok(Rows { entries, file_bytes })
        })
        .await
    }

    async fn write_rows(&self, rows: Rows) -> Result<()> {
        self.ingest(&rows.entries).await?;
        self.progress.add(rows.file_bytes);
        Ok(())
    }
}

/// What a restore writes of one file of a full backup.
struct Rows {
    /// Ascending by key.
    entries: Vec<(Key, Option<Bytes>)>,
    file_bytes: u64,
}

async fn join_next(running: &mut JoinSet<Result<()>>) -> Result<()> {
    running.join_next().await.transpose().map_err(task_failed)?.unwrap_or(Ok(()))
}
