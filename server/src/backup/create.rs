//! Writes a layer with all spans: a full backup, or an increment that a user has asked for.
//!
//! The nodes copy in rounds. After each, a job stores a *checkpoint*: a file with the chunks so far. Its name is in the job's record, so a cluster
//! that starts from a copy of its data never continues with chunks of another history.

use std::collections::BTreeSet;

use meridian_sql::catalog::backup::counter_spans;
use meridian_sql::error::{Result, SqlState};
use meridian_sql_jobs::Run;
use meridian_storage::mvcc::{Export, Selection};
use meridian_txn::api::{KvError, TxnOptions};
use meridian_txn::{Kv, Txn};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::chunks::{ChunkWriter, Written};
use super::keys::Key;
use super::layer::{self, Layer, LayerId};
use super::layer_writer::LayerWriter;
use super::ownership::is_marker;
use super::progress::Progress;
use super::spans::SpanSet;
use super::target::{Target, if_present, to_json};
use super::time::Millis;
use super::timeline::Timeline;
use super::{compute, file, with_retries};

/// Keeps garbage collection below `at` until it is dropped.
pub(super) fn protect(kv: &Kv, at: Millis) -> Box<Txn> {
    kv.begin(TxnOptions { read_only: true, as_of: Some(at.timestamp()), ..TxnOptions::default() })
}

/// Whether all versions from `at` on are still stored.
pub(super) async fn is_kept(kv: &Kv, at: Millis) -> Result<bool> {
    let [small, _] = counter_spans();
    let export = Export::new(small, at.timestamp(), Selection::Rows);
    match with_retries(|| kv.export(&export)).await {
        Err(error) if matches!(error.kv(), Some(KvError::TimestampOutOfRange(_))) => Ok(false),
        outcome => outcome.map(|_| true),
    }
}

/// The checkpoint in a job's record.
#[derive(Serialize, Deserialize)]
pub(super) struct CheckpointName {
    pub layer: LayerId,
    tag: u64,
}

impl CheckpointName {
    pub fn of(run: &Run) -> Option<Self> {
        serde_json::from_slice(&run.job.checkpoint).ok()
    }

    fn file(&self) -> String {
        format!("{}.{:016x}.checkpoint", self.layer, self.tag)
    }

    /// `None` if the file is gone or unusable.
    pub async fn read(&self, target: &Target) -> Result<Option<Checkpoint>> {
        let (name, keys) = (self.file(), target.keys());
        let Some(file) = if_present(target.main().read(&name).await)? else { return Ok(None) };
        let decoded =
            compute(move || Ok(file::decode(file, &name, &name, &keys).ok().filter(|file| file.key.is_some() != keys.is_empty())));
        Ok(decoded.await?.and_then(|decoded| serde_json::from_slice(&decoded.content).ok()))
    }
}

/// The content of a checkpoint's file.
#[derive(Serialize, Deserialize)]
pub(super) struct Checkpoint {
    written: Written,
    chunk_key: Option<String>,
}

/// One attempt at a layer.
pub(super) struct Backup<'a> {
    pub timeline: &'a Timeline,
    pub id: LayerId,
    /// The layer that an increment continues.
    pub previous: Option<LayerId>,
    /// The job that stores its checkpoints.
    pub run: &'a Run,
    /// An earlier attempt may have written files.
    pub is_resumed: bool,
    pub progress: &'a Progress,
}

impl Backup<'_> {
    /// Returns the size of the layer's files.
    pub async fn write(&self) -> Result<u64> {
        let (Timeline { cluster, target, .. }, id) = (self.timeline, self.id);
        let _protection = protect(cluster.kv(), id.from.unwrap_or(id.to));
        if self.is_resumed && if_present(Layer::read(target, id).await)?.is_some() {
            return keep_listed_files(target, id).await;
        }
        let writer = LayerWriter::new(self.timeline, id, id.from, self.chunk_writer().await?).await?;
        writer.refusal(&SpanSet::all()).map_or(Ok(()), Err)?;
        let has_checkpoints = self.copy_in_rounds(&writer).await?;
        writer.fetch(&writer.remaining(&SpanSet::all()), None).await?;
        let has_unused_files = self.is_resumed || has_checkpoints || writer.has_lost_answers();
        let (_, manifest, tail) = writer.finish(None, self.previous).await?;
        // A former owner of the job may complete the same layer from other chunks. The first manifest stays.
        let (file, chunk_bytes) = (layer::encode_manifest(target, id, &manifest, tail).await?, manifest.chunk_bytes());
        let bytes = file.len() as u64 + chunk_bytes;
        let is_first = target.main().write_if_absent(&id.manifest_file(), file).await?;
        if has_unused_files || !is_first { keep_listed_files(target, id).await } else { Ok(bytes) }
    }

    async fn chunk_writer(&self) -> Result<ChunkWriter<'_>> {
        let Timeline { cluster, target, .. } = self.timeline;
        let first = ChunkWriter::new(target, self.id, self.progress)?;
        if !self.is_resumed {
            return Ok(first);
        }
        let checkpoint = match CheckpointName::of(self.run).filter(|name| name.layer == self.id) {
            Some(name) => name.read(target).await?,
            None => None,
        };
        let key = checkpoint.as_ref().map_or_else(|| first.key.clone(), |stored| stored.chunk_key.as_deref().and_then(Key::parse));
        let chunks =
            ChunkWriter::tagged(Some(target.clone()), (self.id, Some(cluster.random())), key, cluster.flags.chunk_bytes(), self.progress);
        if let Some(checkpoint) = checkpoint {
            chunks.checkpoint();
            chunks.add_written(checkpoint.written).await?;
        }
        Ok(chunks)
    }

    /// Returns when all is copied, or when a round has copied nothing. `true`: it has stored a checkpoint.
    async fn copy_in_rounds(&self, writer: &LayerWriter<'_>) -> Result<bool> {
        let (round_time, mut remaining) = (self.timeline.cluster.flags.round_time(), writer.remaining(&SpanSet::all()));
        let (mut stored, mut stored_at) = (Vec::new(), Instant::now());
        while !remaining.is_empty() {
            let round = writer.ask_nodes(&remaining, round_time).await;
            match writer.fetch(&round.unled.union(&round.failed), Some(round_time)).await {
                Err(error) if error.code != SqlState::CANNOT_CONNECT_NOW => return Err(error),
                _ => {}
            }
            let before = std::mem::replace(&mut remaining, writer.remaining(&SpanSet::all()));
            if remaining == before {
                break;
            }
            if !remaining.is_empty() && stored_at.elapsed() >= round_time {
                stored.push(self.store_checkpoint(writer).await?);
                stored_at = Instant::now();
                // The job's record may still name the one before.
                if stored.len() > 2 {
                    self.timeline.target.main().delete(vec![stored.remove(0)]).await?;
                }
            }
        }
        Ok(!stored.is_empty())
    }

    /// Returns the name of its file.
    async fn store_checkpoint(&self, writer: &LayerWriter<'_>) -> Result<String> {
        let Timeline { cluster, target, .. } = self.timeline;
        writer.chunks.flush(|_, _| true).await?;
        let mut written = writer.chunks.checkpoint();
        written.spans = written.spans.minus(&writer.destinations.widen(&SpanSet::all().minus(&written.spans)));
        writer.destinations.hide_keys(&mut written.chunks);
        let content = Checkpoint { written, chunk_key: writer.chunks.key.as_ref().map(Key::to_text) };
        let (name, keys) = (CheckpointName { layer: self.id, tag: cluster.random() }, target.keys());
        let file_name = name.file();
        let (file, _) = compute(move || file::encode(&to_json(&content)?, &file_name, keys.first())).await?;
        target.main().write(&name.file(), file).await?;
        self.run.set_checkpoint(to_json(&name)?);
        Ok(name.file())
    }
}

/// Deletes the files of a complete layer that its manifest does not name. Returns the size of the layer. Without a manifest it fails and deletes nothing.
async fn keep_listed_files(target: &Target, id: LayerId) -> Result<u64> {
    let layer = Layer::read(target, id).await?;
    remove_files_except(target, id, Some(&layer)).await.map(|()| layer.bytes())
}

/// Deletes the files of a layer that its manifest does not name, or all of them if it has none.
pub(super) async fn remove_unused_files(target: &Target, id: LayerId) -> Result<()> {
    remove_files_except(target, id, if_present(Layer::read(target, id).await)?.as_ref()).await
}

async fn remove_files_except(target: &Target, id: LayerId, layer: Option<&Layer>) -> Result<()> {
    let used: BTreeSet<String> =
        layer.iter().flat_map(|layer| (0..layer.manifest.chunks.len()).map(|number| layer.chunk_file(number))).collect();
    for store in target.stores().await? {
        let mut names = store.list().await?;
        let is_used = |name: &String| used.contains(name) || (layer.is_some() && is_marker(name));
        names.retain(|name| LayerId::of_file(name) == Some((id, false)) && !is_used(name));
        store.delete(names).await?;
    }
    Ok(())
}
