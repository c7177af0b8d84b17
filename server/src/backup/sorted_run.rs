//! Merges all layers of a chain into one sorted run: the rows of some spans at one instant.
//!
//! The sorted chunks of the full backup are read when the merge reaches them. All other versions first go through an external sort. Of the versions
//! of a key the newest counts, so layers may overlap and repeat each other.

use std::collections::VecDeque;
use std::iter::Peekable;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use meridian_clock::{Timestamp, heavy};
use meridian_sql::error::{Result, SqlError};
use meridian_sql::exec::backfill::sorted::{EntrySorter, SortedEntries};
use meridian_sql::exec::memory::MemoryBudget;
use meridian_storage::Key;
use meridian_storage::mvcc::ExportedVersion;

use super::layer::{Layer, LayerId};
use super::progress::Progress;
use super::scope::may_overlap;
use super::spans::SpanSet;
use super::target::Target;
use super::{Cluster, in_task};

/// Beyond this, the sort uses temporary files.
const SORT_MEMORY_BYTES: usize = 64 << 20;
/// Chunks that are read ahead.
const PARALLEL_CHUNKS: usize = 4;

/// A key, the timestamp of one of its versions, and its value unless that is a tombstone.
type Version = (Key, Timestamp, Option<Bytes>);
type OpenChunk = Peekable<std::vec::IntoIter<ExportedVersion>>;
/// The versions of a chunk, and the size of its file.
type ChunkStream = BoxStream<'static, Result<(Vec<ExportedVersion>, u64)>>;

pub(super) struct SortedRun<'a> {
    spans: &'a SpanSet,
    progress: &'a Progress,
    sorted: SortedEntries,
    /// The next one of `sorted`.
    head: Option<Version>,
    /// The least key that each chunk of `unopened` may have.
    starts: VecDeque<Key>,
    unopened: ChunkStream,
    open: Vec<OpenChunk>,
}

impl<'a> SortedRun<'a> {
    /// `layers` begin with the full backup.
    pub async fn open(
        (cluster, target): (&Cluster, &Arc<Target>),
        layers: &[LayerId],
        (spans, at): (&'a SpanSet, Timestamp),
        progress: &'a Progress,
    ) -> Result<SortedRun<'a>> {
        let memory = MemoryBudget::within(cluster.kv().memory(), SORT_MEMORY_BYTES);
        let mut sorter = EntrySorter::with_memory(0, memory.reservation(), cluster.database.spill_area());
        let (mut manifests, mut streamed, mut full_at) = (Layer::read_all(target, layers.to_vec()), Vec::new(), Timestamp::ZERO);
        while let Some(layer) = manifests.try_next().await? {
            let (layer, mut unsorted) = (Arc::new(layer), Vec::new());
            for (number, chunk) in layer.manifest.chunks.iter().enumerate().filter(|(_, chunk)| may_overlap(chunk, spans)) {
                match chunk.keys.as_ref().and_then(SpanSet::hull).filter(|_| chunk.is_sorted && layer.id.from.is_none()) {
                    Some(keys) => streamed.push((keys.start, layer.clone(), number)),
                    None => unsorted.push((layer.clone(), number)),
                }
            }
            // An increment may have a version below the full backup, and lack the tombstone that followed it.
            let is_wanted = |version: &ExportedVersion| full_at < version.ts && version.ts <= at && spans.contains(&version.key);
            let mut chunks =
                stream::iter([layer.tail(target).map(|tail| (tail, layer.manifest_bytes))]).chain(read_chunks(target, unsorted));
            while let Some((versions, bytes)) = chunks.try_next().await? {
                let _stay = heavy::stay().await;
                versions.iter().filter(|version| is_wanted(version)).try_for_each(|version| push(&mut sorter, version))?;
                progress.add(bytes);
            }
            if layer.id.from.is_none() {
                full_at = layer.id.to.timestamp();
            }
        }
        streamed.sort_by(|a, b| a.0.cmp(&b.0));
        let (starts, chunks) = streamed.into_iter().map(|(start, layer, number)| (start, (layer, number))).unzip();
        let _stay = heavy::stay().await;
        let mut sorted = sorter.finish()?;
        Ok(SortedRun { spans, progress, head: pop(&mut sorted)?, sorted, starts, unopened: read_chunks(target, chunks), open: Vec::new() })
    }

    /// The next row. The caller should be on a thread for heavy work.
    pub async fn next(&mut self) -> Result<Option<(Key, Bytes)>> {
        loop {
            self.open.retain_mut(|chunk| chunk.peek().is_some());
            let of_chunks = self.open.iter_mut().filter_map(|chunk| Some(&chunk.peek()?.key));
            let least = of_chunks.chain(self.head.as_ref().map(|(key, ..)| key)).min().cloned();
            if self.starts.pop_front_if(|start| least.as_ref().is_none_or(|least| *start <= *least)).is_some() {
                let (versions, bytes) = self.unopened.try_next().await?.ok_or_else(|| SqlError::internal("a chunk was not read"))?;
                self.open.push(versions.into_iter().peekable());
                self.progress.add(bytes);
                continue;
            }
            let Some(key) = least else { return Ok(None) };
            if let Some(value) = self.take_newest(&key)?.filter(|_| self.spans.contains(&key)) {
                return Ok(Some((key, value)));
            }
        }
    }

    /// Consumes all versions of the least key, and returns the value of the newest.
    fn take_newest(&mut self, key: &Key) -> Result<Option<Bytes>> {
        let mut newest = take_from_all(&mut self.open, key);
        while let Some((_, ts, value)) = self.head.take_if(|(next, ..)| next == key) {
            newest = newest.filter(|(newest, _)| *newest > ts).or(Some((ts, value)));
            self.head = pop(&mut self.sorted)?;
        }
        Ok(newest.and_then(|(_, value)| value))
    }
}

/// Two nodes may have copied the same span, so several chunks can have the key.
fn take_from_all(chunks: &mut [OpenChunk], key: &Key) -> Option<(Timestamp, Option<Bytes>)> {
    let versions = chunks.iter_mut().filter_map(|chunk| chunk.next_if(|version| version.key == *key));
    versions.map(|version| (version.ts, version.value)).max_by_key(|(ts, _)| *ts)
}

fn read_chunks(target: &Arc<Target>, chunks: Vec<(Arc<Layer>, usize)>) -> ChunkStream {
    let target = target.clone();
    let read = move |(layer, number): (Arc<Layer>, usize)| {
        let target = target.clone();
        in_task(async move { Ok((layer.read_chunk(&target, number).await?, layer.manifest.chunks[number].bytes)) })
    };
    stream::iter(chunks).map(read).buffered(PARALLEL_CHUNKS).boxed()
}

/// The value of an entry is the timestamp, whether a value follows, and that value.
fn push(sorter: &mut EntrySorter, version: &ExportedVersion) -> Result<()> {
    sorter.push(|bytes| {
        bytes.extend_from_slice(&version.key);
        let key_end = bytes.len();
        bytes.extend(version.ts.as_raw().to_le_bytes().into_iter().chain([u8::from(version.value.is_some())]));
        bytes.extend_from_slice(version.value.as_deref().unwrap_or_default());
        Ok(key_end)
    })
}

fn pop(sorted: &mut SortedEntries) -> Result<Option<Version>> {
    let Some((key, mut rest)) = sorted.next()? else { return Ok(None) };
    let (Ok(ts), Ok(has_value)) = (rest.try_get_u64_le(), rest.try_get_u8()) else {
        return Err(SqlError::internal("a sorted version is cut off"));
    };
    Ok(Some((key, Timestamp::from_raw(ts), (has_value != 0).then_some(rest))))
}

#[cfg(test)]
mod tests {
    use meridian_storage::mvcc::unpack_versions;

    use super::*;

    #[test]
    fn a_key_in_two_chunks_is_taken_from_both() {
        let chunk = || unpack_versions(Bytes::from_static(b"\x01\0\0\0k\x07\0\0\0\0\0\0\0\x02\0\0\0v")).unwrap().into_iter().peekable();
        let (mut chunks, key) = ([chunk(), chunk()], Key::from_static(b"k"));
        assert_eq!(take_from_all(&mut chunks, &key), Some((Timestamp::from_raw(7), Some(Bytes::from_static(b"v")))));
        assert_eq!(take_from_all(&mut chunks, &key), None);
    }
}
