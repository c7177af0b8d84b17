//! Gathers the versions of one layer from all nodes, and writes its manifest.
//!
//! Each node is asked once, and copies the ranges that it leads. It answers with the spans that it has copied. Whatever no answer names is still to
//! be copied, so a split or a lease move can repeat a span, and cannot lose one (B4).

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use futures::future::join_all;
use meridian_sql::catalog::backup::{counter_spans, table_span};
use meridian_sql::error::{Result, SqlError};
use meridian_storage::mvcc::{Export, Selection};
use meridian_storage::{Key, Span};
use meridian_txn::api::NodeId;
use parking_lot::Mutex;
use tokio::time::timeout;

use super::chunks::{ChunkWriter, Region, Written};
use super::copy::{Copier, CopyTask, export};
use super::layer::{Chunk, Extent, LayerId, Manifest};
use super::peers::{self, Copied, Message};
use super::residency::{self, Destinations};
use super::spans::SpanSet;
use super::time::Millis;
use super::timeline::Timeline;
use super::{Cluster, with_retries};

/// A node has so many times its time limit to answer, since it also has to write.
const ANSWER_FACTOR: u32 = 3;

/// Whether this node sees the files that another one has written to a store. One that has a copy of the target under the same path would
/// otherwise split the backup.
#[derive(Default)]
pub(super) struct SharedStores(Mutex<BTreeMap<(NodeId, Region), bool>>);

/// What [`LayerWriter::ask_nodes`] has found out.
#[derive(Default)]
pub(super) struct Round {
    /// No node that has answered leads these spans.
    pub unled: SpanSet,
    /// Their nodes could not copy these.
    pub failed: SpanSet,
}

/// A layer that is being written.
pub(super) struct LayerWriter<'a> {
    timeline: &'a Timeline,
    pub id: LayerId,
    /// It reads the changes after this instant, because none lies between the layer's start and it.
    after: Option<Millis>,
    pub destinations: Destinations,
    pub chunks: ChunkWriter<'a>,
    /// A node may have written files that it has not reported.
    has_lost_answers: AtomicBool,
}

impl<'a> LayerWriter<'a> {
    pub async fn new(timeline: &'a Timeline, id: LayerId, after: Option<Millis>, chunks: ChunkWriter<'a>) -> Result<Self> {
        let (cluster, at) = (&timeline.cluster, id.to.timestamp());
        let destinations = residency::destinations(cluster, &timeline.target, after.map(Millis::timestamp), at).await?;
        chunks.add_empty(destinations.left_out().iter().cloned());
        Ok(LayerWriter { timeline, id, after, destinations, chunks, has_lost_answers: AtomicBool::new(false) })
    }

    fn cluster(&self) -> &Cluster {
        &self.timeline.cluster
    }

    pub(crate) fn has_lost_answers(&self) -> bool {
        self.has_lost_answers.load(Ordering::Relaxed)
    }

    /// What has not been copied yet of `spans`.
    pub fn remaining(&self, spans: &SpanSet) -> SpanSet {
        spans.minus(&self.chunks.spans())
    }

    /// Has every node copy what it leads of `spans`, for about `time_limit`.
    pub(crate) async fn ask_nodes(&self, spans: &SpanSet, time_limit: Duration) -> Round {
        let (kv, parts) = (self.cluster().kv(), self.destinations.divide(spans));
        let task = CopyTask { layer: self.id, after: self.after, parts, time_limit };
        let chunk_key = self.chunks.key.as_ref().map(|key| key.to_text());
        let message = Message::Copy { task: task.clone(), place: self.timeline.place(), chunk_key };
        let peers = kv.nodes().into_iter().filter(|node| node.live && node.id != kv.node());
        let calls: Vec<_> = peers.map(|node| self.ask_node(node.id, &message, time_limit)).collect();
        let ((led, error), others) = tokio::join!(biased; task.run(kv, &self.chunks), join_all(calls));
        let answers: Vec<(SpanSet, bool)> = others.into_iter().flatten().chain([(led, error.is_some())]).collect();
        let all_of = |only_failed: bool| -> SpanSet {
            answers.iter().filter(|(_, has_failed)| *has_failed || !only_failed).flat_map(|(spans, _)| spans.iter().cloned()).collect()
        };
        let remaining = self.remaining(spans);
        Round { unled: remaining.minus(&all_of(false)), failed: remaining.intersection(&all_of(true)) }
    }

    /// Returns spans that the node leads, among them all that it has not copied, and whether an error was the reason.
    async fn ask_node(&self, node: NodeId, message: &Message, time_limit: Duration) -> Option<(SpanSet, bool)> {
        let answer = peers::call(self.cluster(), node, message, ANSWER_FACTOR * time_limit).await;
        self.has_lost_answers.fetch_or(answer.is_none(), Ordering::Relaxed);
        let Copied { written, unwritten, has_failed } = answer?;
        let led = unwritten.union(&written.spans);
        let accept = async { self.sees_files(node, &written).await && self.chunks.add_written(written).await.is_ok() };
        let is_accepted = timeout(ANSWER_FACTOR * time_limit, accept).await.unwrap_or(false);
        self.has_lost_answers.fetch_or(!is_accepted, Ordering::Relaxed);
        Some((led, has_failed || !is_accepted))
    }

    /// Reads back the first file that a node has written to each store.
    async fn sees_files(&self, node: NodeId, written: &Written) -> bool {
        let shared = &self.timeline.shared_stores.0;
        for Chunk { region, file, .. } in &written.chunks {
            if !shared.lock().get(&(node, region.clone())).is_some_and(|is_shared| *is_shared) {
                let read = async { self.timeline.target.store(region.as_deref()).await?.read(file.as_deref().unwrap_or_default()).await };
                let is_shared = read.await.is_ok();
                shared.lock().insert((node, region.clone()), is_shared);
                if !is_shared {
                    return false;
                }
            }
        }
        true
    }

    /// Copies `spans` on this node, wherever they are led. See [`Copier::new`] for the time limit.
    pub async fn fetch(&self, spans: &SpanSet, time_limit: Option<Duration>) -> Result<()> {
        let Some(hull) = spans.hull() else { return Ok(()) };
        let (ranges, parts) = (self.ranges(hull).await?, self.destinations.divide(spans));
        let mut exports = Vec::new();
        for range in &ranges {
            for (region, spans) in &parts {
                exports.extend(spans.within(range).map(|span| (export(span, self.after, self.id.to.timestamp()), region)));
            }
        }
        Copier::new(self.cluster().kv(), &self.chunks, time_limit).copy_all(exports).await
    }

    /// `span`, cut at the borders of ranges. Reads need not follow the present borders, so these may be outdated.
    async fn ranges(&self, span: Span) -> Result<Vec<Span>> {
        let ranges = with_retries(|| self.cluster().kv().ranges(span.clone())).await?;
        let borders = ranges.into_iter().map(|range| range.descriptor.span.start).filter(|start| span.contains(start));
        let mut borders: Vec<Key> = borders.chain([span.start.clone(), span.end.clone()]).collect();
        borders.sort_unstable();
        borders.dedup();
        Ok(borders.windows(2).map(|pair| Span::new(pair[0].clone(), pair[1].clone())).collect())
    }

    /// Adds the counters, and gives the layer its entry in the log. Returns its id, its manifest, and the versions for the manifest's own file.
    pub async fn finish(self, extent: Option<Extent>, previous: Option<LayerId>) -> Result<(LayerId, Manifest, Vec<u8>)> {
        let (kv, id) = (self.cluster().kv(), LayerId { is_partial: extent.is_some(), ..self.id });
        // Every transaction in the layer has ended by now, so the versions that cover its numbers are stored.
        let counters = counter_spans().map(|span| (Export::new(span, kv.now(), Selection::Newer(id.to.timestamp())), &None));
        let copier = Copier::new(kv, &self.chunks, None);
        let (copied, appended) = tokio::join!(biased; copier.copy_all(counters.into()), self.timeline.append(id));
        copied.and(appended)?;
        let mut borders = Vec::new();
        if id.from.is_none() {
            let starts = self.ranges(table_span()).await?.into_iter().skip(1).map(|range| range.start);
            borders.extend(starts.filter(|start| self.destinations.is_main(start)).map(|start| BASE64.encode(start)));
        }
        let chunk_key = self.chunks.key.as_ref().map(|key| key.to_text());
        let (mut chunks, tail) = self.chunks.finish().await?;
        if chunks.iter().any(|chunk| chunk.region.is_some()) {
            self.timeline.target.check_regions().await?;
        }
        self.destinations.hide_keys(&mut chunks);
        let cluster = &self.timeline.cluster;
        Ok((
            id,
            Manifest {
                borders,
                chunk_key,
                previous,
                extent,
                ..Manifest::new(id, cluster.id.clone(), cluster.kv().version().get(), chunks)
            },
            tail,
        ))
    }

    /// The error of spans that this layer may not hold, if `spans` has any.
    pub fn refusal(&self, spans: &SpanSet) -> Option<SqlError> {
        self.destinations.refused().filter(|(refused, _)| !refused.intersection(spans).is_empty()).map(|(_, error)| error.clone())
    }
}
