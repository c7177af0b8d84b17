//! Cuts the versions of a layer into chunks, and writes them. Each region's rows have chunks of their own.
//!
//! The spans that versions come from travel with them. So a span counts as copied only while its versions are in a file, or in this writer (B4).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::future::join_all;
use meridian_sql::catalog::backup::{storage_of, table_span};
use meridian_sql::error::Result;
use meridian_storage::Span;
use meridian_storage::key::BUCKET_PREFIX;
use meridian_storage::mvcc::{Export, ExportPage};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::keys::Key;
use super::layer::{Chunk, LayerId};
use super::progress::Progress;
use super::spans::SpanSet;
use super::target::{Target, not_now};
use super::{compute, file};

/// A chunk ends with the page that takes it beyond this size, before compression.
pub(super) const CHUNK_BYTES: usize = 4 << 20;

/// The keys of a chunk are described by at most so many spans.
const KEY_SPANS_MAX: usize = 32;

/// The region whose store takes a file. `None`: the main store.
pub(super) type Region = Option<String>;

/// Versions that are in no chunk yet.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Pending {
    #[serde(with = "base64_text")]
    versions: Vec<u8>,
    has_metadata: bool,
    storage: Option<(u32, u32)>,
    /// Spans around its keys.
    keys: SpanSet,
    /// The spans whose remaining versions it has.
    spans: SpanSet,
}

impl Pending {
    /// Versions from an existing layer, whose keys may be anywhere.
    pub fn of(versions: &[u8], has_metadata: bool, storage: Option<(u32, u32)>, keys: Option<SpanSet>) -> Self {
        let (storage, keys) = (storage.or(Some((0, u32::MAX))), keys.unwrap_or_else(|| Span::all().into()));
        Pending { versions: versions.to_vec(), has_metadata, storage, keys, spans: SpanSet::default() }
    }

    /// Adds the page that `export` has returned.
    pub fn add(&mut self, export: &Export, page: &ExportPage) {
        let (start, next) = (export.span.start.clone(), page.rest.as_ref().map(|rest| rest.span.start.clone()));
        // A page can end between two versions of a key.
        let keys = Span::new(start.clone(), next.clone().map_or_else(|| export.span.end.clone(), |next| Span::point(next).end));
        let storage = match keys.end[..] > [BUCKET_PREFIX][..] {
            // Each bucket may have keys of any table.
            true => (0, u32::MAX),
            false if start < table_span().start => (0, storage_of(&keys.end).unwrap_or(u32::MAX)),
            false => (storage_of(&keys.start).unwrap_or(0), storage_of(&keys.end).unwrap_or(u32::MAX)),
        };
        let (has_metadata, spans) = (start < table_span().start, Span::new(start, next.unwrap_or_else(|| export.span.end.clone())).into());
        // One range may have the sequences and the first tables.
        let storage = Some(storage).filter(|_| keys.end > table_span().start);
        self.append(Pending { versions: page.versions.to_vec(), has_metadata, storage, keys: keys.into(), spans });
    }

    fn append(&mut self, other: Pending) {
        self.spans = self.spans.union(&other.spans);
        if !other.versions.is_empty() {
            self.versions.extend(other.versions);
            self.has_metadata |= other.has_metadata;
            self.storage = self.storage.into_iter().chain(other.storage).reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)));
            self.keys = self.keys.union(&other.keys);
            if self.keys.iter().count() > KEY_SPANS_MAX {
                self.keys = self.keys.hull().into_iter().collect();
            }
        }
    }
}

/// What a [`ChunkWriter`] has, for another one to continue with.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Written {
    pub chunks: Vec<Chunk>,
    /// The spans whose versions are in those chunks.
    pub spans: SpanSet,
    pub rests: Vec<(Region, Pending)>,
}

/// The chunks that one node writes of a layer. If it is dropped unfinished, they are deleted.
pub(super) struct ChunkWriter<'a> {
    /// `None` on a node that does not reach the target. It can only collect what is smaller than a chunk.
    target: Option<Arc<Target>>,
    id: LayerId,
    /// Tells its files from those of the layer's other writers.
    tag: Option<u64>,
    chunk_bytes: usize,
    progress: &'a Progress,
    /// Encrypts the chunks. The manifest holds it, so that a new key of the node changes no chunk.
    pub key: Option<Key>,
    keeps_files: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// By number; `None` while the chunk is being written, and after a failure.
    own: Vec<Option<Chunk>>,
    /// Those of other writers.
    added: Vec<Chunk>,
    /// The spans whose versions are in files.
    spans: Vec<Span>,
    /// What is left of the spans that have been read.
    rests: BTreeMap<Region, Pending>,
}

impl State {
    /// A chunk gets its number when it is cut, so the versions of a key keep their order.
    fn next_number(&mut self) -> usize {
        self.own.push(None);
        self.own.len() - 1
    }
}

impl<'a> ChunkWriter<'a> {
    /// The first writer of a layer.
    pub fn new(target: &Arc<Target>, id: LayerId, progress: &'a Progress) -> Result<Self> {
        let key = target.keys().first().map(|_| Key::random()).transpose()?;
        Ok(ChunkWriter::tagged(Some(target.clone()), (id, None), key, target.flags().chunk_bytes(), progress))
    }

    pub fn tagged(
        target: Option<Arc<Target>>,
        (id, tag): (LayerId, Option<u64>),
        key: Option<Key>,
        chunk_bytes: usize,
        progress: &'a Progress,
    ) -> Self {
        ChunkWriter { target, id, tag, chunk_bytes, progress, key, keeps_files: AtomicBool::new(false), state: Mutex::default() }
    }

    pub fn can_write(&self) -> bool {
        self.target.is_some()
    }

    pub fn is_full(&self, pending: &Pending) -> bool {
        pending.versions.len() >= self.chunk_bytes
    }

    pub fn is_empty(&self) -> bool {
        let state = self.state.lock();
        state.own.is_empty() && state.added.is_empty() && state.rests.values().all(|rest| rest.versions.is_empty())
    }

    /// The spans whose versions it has.
    pub fn spans(&self) -> SpanSet {
        let state = self.state.lock();
        state.spans.iter().chain(state.rests.values().flat_map(|rest| rest.spans.iter())).cloned().collect()
    }

    /// Notes spans that have no versions to copy.
    pub(crate) fn add_empty(&self, spans: impl IntoIterator<Item = Span>) {
        self.state.lock().spans.extend(spans);
    }

    /// Writes consecutive pages of one export as a chunk.
    pub async fn write(&self, pending: Pending, region: &Region) -> Result<()> {
        let number = self.state.lock().next_number();
        self.write_as(number, pending, region, true).await
    }

    /// Adds the last versions of a span to those of other spans.
    pub(crate) async fn add_rest(&self, rest: Pending, region: &Region) -> Result<()> {
        let (full, number) = {
            let mut state = self.state.lock();
            if rest.versions.is_empty() {
                state.spans.extend(rest.spans.iter().cloned());
                return Ok(());
            }
            let all = state.rests.entry(region.clone()).or_default();
            all.append(rest);
            if !self.is_full(all) {
                return Ok(());
            }
            (std::mem::take(all), state.next_number())
        };
        self.write_as(number, full, region, false).await
    }

    /// Continues with what another writer has.
    pub(crate) async fn add_written(&self, written: Written) -> Result<()> {
        self.progress.add(written.chunks.iter().map(|chunk| chunk.bytes).sum());
        self.state.lock().added.extend(written.chunks);
        self.add_empty(written.spans.iter().cloned());
        for (region, rest) in written.rests {
            self.add_rest(rest, &region).await?;
        }
        Ok(())
    }

    fn file_name(&self, number: usize) -> String {
        self.tag.map_or_else(|| self.id.chunk_file(number), |tag| format!("{}.{tag:016x}.{number}.chunk", self.id))
    }

    async fn write_as(&self, number: usize, pending: Pending, region: &Region, is_sorted: bool) -> Result<()> {
        let target = self.target.as_ref().ok_or_else(|| not_now("this node does not reach the backup target".into()))?;
        let (Pending { versions, has_metadata, storage, keys, spans }, name) = (pending, self.file_name(number));
        let (encoded_name, key) = (name.clone(), self.key.clone());
        let (file, crc32) = compute(move || file::encode(&versions, &encoded_name, key.as_ref())).await?;
        let bytes = file.len() as u64;
        target.store(region.as_deref()).await?.write(&name, file).await?;
        self.progress.add(bytes);
        let (region, file, keys, is_sorted) = (region.clone(), Some(name), Some(keys), is_sorted && self.id.from.is_none());
        let mut state = self.state.lock();
        state.own[number] = Some(Chunk { bytes, crc32, has_metadata, storage, region, file, keys, is_sorted, key: None });
        state.spans.extend(spans.iter().cloned());
        Ok(())
    }

    /// Writes the chosen rests as chunks, all at once. One that fails loses its spans.
    pub async fn flush(&self, is_chosen: impl Fn(&Region, usize) -> bool) -> Result<()> {
        let mut chosen = Vec::new();
        {
            let mut state = self.state.lock();
            for (region, rest) in std::mem::take(&mut state.rests).into_iter().filter(|(_, rest)| !rest.versions.is_empty()) {
                match is_chosen(&region, rest.versions.len()) {
                    true => chosen.push((state.next_number(), rest, region)),
                    false => _ = state.rests.insert(region, rest),
                }
            }
        }
        let mut writes = Vec::new();
        for (number, rest, region) in chosen {
            writes.push(async move { self.write_as(number, rest, &region, false).await });
        }
        join_all(writes).await.into_iter().collect()
    }

    /// The chunks so far, with their spans. They stay from now on.
    pub fn checkpoint(&self) -> Written {
        self.keeps_files.store(true, Ordering::Relaxed);
        let state = self.state.lock();
        let chunks = state.own.iter().flatten().chain(&state.added).cloned().collect();
        Written { chunks, spans: state.spans.iter().cloned().collect(), rests: Vec::new() }
    }

    /// All that it has. The chunks stay.
    pub(crate) fn into_written(self) -> Written {
        let rests = std::mem::take(&mut self.state.lock().rests).into_iter().collect();
        Written { rests, ..self.checkpoint() }
    }

    /// Writes what is left of the regions. Returns all chunks, and the versions for the manifest's own file.
    ///
    /// From here on the chunks stay: a write of the manifest that fails or is dropped may still have stored it.
    pub async fn finish(self) -> Result<(Vec<Chunk>, Vec<u8>)> {
        self.flush(|region, _| region.is_some()).await?;
        let Written { chunks, mut rests, .. } = self.into_written();
        Ok((chunks, rests.pop().map(|(_, rest)| rest.versions).unwrap_or_default()))
    }
}

impl Drop for ChunkWriter<'_> {
    fn drop(&mut self) {
        let (Some(target), false) = (self.target.take(), *self.keeps_files.get_mut()) else { return };
        let State { own, added, .. } = std::mem::take(self.state.get_mut());
        let is_own_layer = |name: &String| LayerId::of_file(name).is_some_and(|(id, _)| id == self.id);
        let added = added.into_iter().filter_map(|chunk| chunk.file).filter(is_own_layer);
        let names: Vec<String> = (0..own.len()).map(|number| self.file_name(number)).chain(added).collect();
        let Some(runtime) = tokio::runtime::Handle::try_current().ok().filter(|_| !names.is_empty()) else { return };
        runtime.spawn(async move {
            for store in target.stores().await.unwrap_or_default() {
                if let Err(error) = store.delete(names.clone()).await {
                    tracing::warn!(%error, "the chunks of an unfinished backup stay");
                }
            }
        });
    }
}

/// Bytes as a JSON string.
mod base64_text {
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD as BASE64;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(crate) fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&BASE64.encode(bytes))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
        BASE64.decode(String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}
