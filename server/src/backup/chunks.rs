//! Cuts the versions of a layer into chunks, and writes them. Each region's rows have chunks of their own.

use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_sql::catalog::backup::{storage_of, table_span};
use meridian_sql::error::Result;
use meridian_storage::Span;
use meridian_storage::key::BUCKET_PREFIX;
use parking_lot::Mutex;

use super::keys::Key;
use super::layer::{Chunk, LayerId};
use super::progress::Progress;
use super::target::Target;
use super::{blocking, file};

/// A chunk ends with the page that takes it beyond this size, before compression.
const CHUNK_BYTES: usize = 4 << 20;

/// Versions that are in no chunk yet.
#[derive(Debug, Default)]
pub(super) struct Pending {
    versions: Vec<u8>,
    has_metadata: bool,
    storage: Option<(u32, u32)>,
}

impl Pending {
    /// Adds a page that was read from `span`.
    pub fn add(&mut self, page: &[u8], span: &Span) {
        let is_metadata = span.start < table_span().start;
        let storage = match span.end[..] > [BUCKET_PREFIX][..] {
            // Each bucket may have keys of any table.
            true => (0, u32::MAX),
            false => (storage_of(&span.start).unwrap_or(0), storage_of(&span.end).unwrap_or(u32::MAX)),
        };
        self.append(page, is_metadata, Some(storage).filter(|_| !is_metadata));
    }

    fn append(&mut self, versions: &[u8], has_metadata: bool, storage: Option<(u32, u32)>) {
        if !versions.is_empty() {
            self.versions.extend_from_slice(versions);
            self.has_metadata |= has_metadata;
            self.storage = self.storage.into_iter().chain(storage).reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)));
        }
    }

    pub fn is_full(&self) -> bool {
        self.versions.len() >= CHUNK_BYTES
    }
}

/// The chunks of one layer. If it is dropped unfinished, they are deleted.
pub(super) struct ChunkWriter<'a> {
    target: &'a Arc<Target>,
    id: LayerId,
    progress: &'a Progress,
    /// Encrypts the chunks. The manifest holds it, so that a new key of the node changes no chunk.
    pub key: Option<Key>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// By number; `None` while the chunk is being written.
    chunks: Vec<Option<Chunk>>,
    /// What is left of the spans that have been read, by region.
    rests: BTreeMap<Option<String>, Pending>,
}

impl State {
    /// A chunk gets its number when it is cut, so the versions of a key keep their order.
    fn next_number(&mut self) -> usize {
        self.chunks.push(None);
        self.chunks.len() - 1
    }
}

impl<'a> ChunkWriter<'a> {
    pub fn new(target: &'a Arc<Target>, id: LayerId, progress: &'a Progress) -> Result<Self> {
        let key = target.keys().first().map(|_| Key::random()).transpose()?;
        Ok(ChunkWriter { target, id, progress, key, state: Mutex::default() })
    }

    pub fn is_empty(&self) -> bool {
        let state = self.state.lock();
        state.chunks.is_empty() && state.rests.values().all(|rest| rest.versions.is_empty())
    }

    /// Writes one chunk.
    pub async fn write(&self, pending: Pending, region: Option<&str>) -> Result<()> {
        let number = self.state.lock().next_number();
        self.write_as(number, pending, region).await
    }

    /// Adds the last versions of a span to those of other spans.
    pub async fn add_rest(&self, rest: Pending, region: Option<&str>) -> Result<()> {
        let (full, number) = {
            let mut state = self.state.lock();
            let all = state.rests.entry(region.map(str::to_owned)).or_default();
            all.append(&rest.versions, rest.has_metadata, rest.storage);
            if !all.is_full() {
                return Ok(());
            }
            (std::mem::take(all), state.next_number())
        };
        self.write_as(number, full, region).await
    }

    async fn write_as(&self, number: usize, pending: Pending, region: Option<&str>) -> Result<()> {
        let (Pending { versions, has_metadata, storage }, name, key) = (pending, self.id.chunk_file(number), self.key.clone());
        let (file, crc32) = blocking(move || file::encode(&versions, &name, key.as_ref())).await?;
        let chunk = Chunk { bytes: file.len() as u64, crc32, has_metadata, storage, region: region.map(str::to_owned) };
        self.target.store(region).await?.write(&self.id.chunk_file(number), file).await?;
        self.progress.add(chunk.bytes);
        self.state.lock().chunks[number] = Some(chunk);
        Ok(())
    }

    /// Writes what is left of the regions. Returns all chunks, and the versions for the manifest's own file.
    ///
    /// From here on the chunks stay: a write of the manifest that fails or is dropped may still have stored it.
    pub async fn finish(self) -> Result<(Vec<Chunk>, Vec<u8>)> {
        let mut rests = std::mem::take(&mut self.state.lock().rests);
        let tail = rests.remove(&None).unwrap_or_default().versions;
        rests.retain(|_, rest| !rest.versions.is_empty());
        let mut writes = Vec::new();
        for (region, rest) in &mut rests {
            writes.push(self.write(std::mem::take(rest), region.as_deref()));
        }
        futures::future::try_join_all(writes).await?;
        let chunks = std::mem::take(&mut self.state.lock().chunks);
        Ok((chunks.into_iter().flatten().collect(), tail))
    }
}

impl Drop for ChunkWriter<'_> {
    fn drop(&mut self) {
        let names: Vec<String> = (0..self.state.get_mut().chunks.len()).map(|number| self.id.chunk_file(number)).collect();
        let Some(runtime) = tokio::runtime::Handle::try_current().ok().filter(|_| !names.is_empty()) else { return };
        let target = self.target.clone();
        runtime.spawn(async move {
            for store in target.stores().await.unwrap_or_default() {
                if let Err(error) = store.delete(names.clone()).await {
                    tracing::warn!(%error, "the chunks of an unfinished backup stay");
                }
            }
        });
    }
}
