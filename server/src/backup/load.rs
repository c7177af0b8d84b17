//! Writes the rows of a restore. The keys are divided into one share for each node, which merges all layers of its share and writes the rows in
//! order. A key keeps its first value (B2), so a share can be repeated from any earlier key.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{BoxFuture, try_join_all};
use futures::stream::{FuturesOrdered, TryStreamExt};
use meridian_clock::{Timestamp, heavy};
use meridian_replication::api::NodeInfo;
use meridian_replication::span_config::SpanConfig;
use meridian_sql::error::Result;
use meridian_sql_jobs::Run;
use meridian_storage::key::KEY_MAX;
use meridian_storage::{Key, Span, Version};
use meridian_txn::api::NodeId;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::layer::LayerId;
use super::peers::{self, Message};
use super::progress::Progress;
use super::protocol::DatabaseChoice;
use super::scope::{Scope, may_overlap};
use super::sorted_run::SortedRun;
use super::source::{Source, Summary};
use super::spans::SpanSet;
use super::target::{Target, TimelineChoice, to_json};
use super::{Cluster, in_task, residency, with_retries};

/// A batch of rows becomes one file of each replica. It ends after this many bytes, and at the border of a range.
const BATCH_BYTES: usize = 3 << 20;
/// Batches that the merge may be ahead of the writes.
const PARALLEL_BATCHES: usize = 4;
/// A share has at least so many chunks' worth of files.
const SHARE_CHUNKS_MIN: usize = 2;
/// How often a node is asked how far it has come, and how long it has to answer.
const POLL_EVERY: Duration = Duration::from_millis(200);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// A node cancels a load when the restore job has not polled it for this long.
const ABANDONED_AFTER: Duration = Duration::from_secs(15);

/// All that another node needs to write a share.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct LoadTask {
    /// The URL of the target, and the timeline.
    pub address: (String, usize),
    pub layers: Vec<LayerId>,
    pub at: Timestamp,
    /// With the first of its new OIDs.
    pub database: Option<(DatabaseChoice, u32)>,
    pub spans: SpanSet,
}

/// How far one node has come.
#[derive(Debug, Default)]
struct Share {
    /// The keys that it has not written yet.
    remaining: Mutex<SpanSet>,
    progress: Progress,
}

#[derive(Serialize, Deserialize)]
pub(super) struct LoadStatus {
    remaining: SpanSet,
    bytes: u64,
    has_failed: bool,
}

/// The rows of one restore, as its coordinator has them written.
pub(super) struct Load<'a> {
    pub cluster: &'a Cluster,
    pub target: &'a Arc<Target>,
    pub scope: &'a Arc<Scope>,
    pub summary: &'a Summary,
    /// For all shares; its spans do not count.
    pub task: LoadTask,
    pub run: &'a Run,
    pub progress: &'a Progress,
}

impl Load<'_> {
    /// Writes the rows in `remaining`, and takes out of it what is written, also if it fails.
    pub async fn write(&self, remaining: &mut SpanSet) -> Result<()> {
        let (own, mut failed) = (self.cluster.kv().node(), BTreeSet::new());
        while !remaining.is_empty() {
            let mut nodes = self.cluster.kv().nodes();
            nodes.retain(|node| node.id == own || node.live && !failed.contains(&node.id));
            nodes.sort_by_key(|node| (node.id != own, node.id));
            let new_share = |(node, spans)| (node, Arc::new(Share { remaining: Mutex::new(spans), progress: Progress::default() }));
            let shares: Vec<(NodeId, Arc<Share>)> = self.divide(remaining, &nodes).into_iter().map(new_share).collect();
            let outcome = self.write_shares(&shares, remaining).await;
            failed.extend(shares.iter().filter(|(_, share)| !share.remaining.lock().is_empty()).map(|(node, _)| *node));
            outcome?;
        }
        Ok(())
    }

    /// Fails only if this node's own share does.
    async fn write_shares(&self, shares: &[(NodeId, Arc<Share>)], remaining: &mut SpanSet) -> Result<()> {
        let mut writes: Vec<BoxFuture<'_, Result<()>>> = Vec::new();
        for (node, share) in shares {
            writes.push(match *node == self.cluster.kv().node() {
                true => Box::pin(in_task(write_share(self.source(), share.clone()))),
                false => Box::pin(self.follow(*node, share)),
            });
        }
        let (mut all, mut reported, confined) = (std::pin::pin!(try_join_all(writes)), 0, self.confined_spans());
        loop {
            let outcome = timeout(POLL_EVERY, &mut all).await;
            *remaining = shares.iter().fold(SpanSet::default(), |all, (_, share)| all.union(&share.remaining.lock()));
            let bytes: u64 = shares.iter().map(|(_, share)| share.progress.get().1).sum();
            self.progress.add(bytes.saturating_sub(std::mem::replace(&mut reported, bytes)));
            // The job's record must not hold the key of a confined row.
            let begun = confined.iter().map(|(span, _)| span).filter(|span| remaining.overlaps(span));
            let unwritten = remaining.iter().chain(begun).cloned().collect::<SpanSet>().intersection(&self.scope.spans);
            self.run.set_checkpoint(to_json(&unwritten)?);
            if let Ok(outcome) = outcome {
                return outcome.map(drop);
            }
        }
    }

    fn confined_spans(&self) -> Vec<(Span, SpanConfig)> {
        let confined = residency::confined_spans(self.scope.image.placement_rows()).into_iter();
        confined.map(|(start, config)| (Span::new(start, config.end.clone()), config)).collect()
    }

    fn source(&self) -> ShareSource {
        let (cluster, target, scope) = (self.cluster.clone(), self.target.clone(), self.scope.clone());
        ShareSource { cluster, target, scope, layers: self.task.layers.clone(), borders: self.summary.borders.clone() }
    }

    /// Has another node write a share. Returns when it has finished or failed.
    async fn follow(&self, node: NodeId, share: &Share) -> Result<()> {
        let spans = share.remaining.lock().clone();
        let (id, mut task) = (self.cluster.random(), Some(Box::new(LoadTask { spans, ..self.task.clone() })));
        while let Some(status) =
            peers::call::<LoadStatus>(self.cluster, node, &Message::Load { id, task: task.take() }, ANSWER_TIMEOUT).await
        {
            share.progress.add(status.bytes.saturating_sub(share.progress.get().1));
            share.remaining.lock().clone_from(&status.remaining);
            if status.has_failed || status.remaining.is_empty() {
                break;
            }
            sleep(POLL_EVERY).await;
        }
        Ok(())
    }

    /// Rows that must stay in a region go to a node there, since its temporary files may hold them. `nodes` begin with this one.
    fn divide(&self, spans: &SpanSet, nodes: &[NodeInfo]) -> BTreeMap<NodeId, SpanSet> {
        let (mut shares, mut confined) = (BTreeMap::<NodeId, Vec<Span>>::new(), Vec::new());
        let own = self.cluster.kv().node();
        for (turn, (span, config)) in self.confined_spans().into_iter().enumerate() {
            let allowed: Vec<NodeId> = nodes.iter().filter(|node| config.allows(&node.locality)).map(|node| node.id).collect();
            let node = turn.checked_rem(allowed.len()).map_or(own, |at| allowed[at]);
            shares.entry(node).or_default().extend(spans.within(&span));
            confined.push(span);
        }
        let free = spans.minus(&confined.into_iter().collect());
        let cuts = self.cuts(&free, nodes.len());
        let bounds: Vec<Key> = [Key::new()].into_iter().chain(cuts).chain([Key::from_static(KEY_MAX)]).collect();
        for (number, pair) in bounds.windows(2).enumerate() {
            let node = nodes.get(number).map_or(own, |node| node.id);
            shares.entry(node).or_default().extend(free.within(&Span::new(pair[0].clone(), pair[1].clone())));
        }
        shares.into_iter().filter(|(_, spans)| !spans.is_empty()).map(|(node, spans)| (node, spans.into_iter().collect())).collect()
    }

    /// Keys that cut `spans` into at most `parts` parts with files of about the same size.
    fn cuts(&self, spans: &SpanSet, parts: usize) -> Vec<Key> {
        let chunks = self.summary.chunks().filter(|chunk| chunk.region.is_none() && may_overlap(chunk, spans));
        let mut starts: Vec<(Key, u64)> = chunks.filter_map(|chunk| Some((chunk.keys.as_ref()?.hull()?.start, chunk.bytes))).collect();
        starts.sort_unstable();
        let least = (SHARE_CHUNKS_MIN * self.cluster.flags.chunk_bytes()) as u64;
        let each = starts.iter().map(|(_, bytes)| bytes).sum::<u64>().div_ceil(parts.max(1) as u64).max(least);
        let (mut cuts, mut before) = (Vec::new(), 0);
        for (start, bytes) in starts {
            cuts.extend((before >= each * (cuts.len() as u64 + 1)).then_some(start));
            before += bytes;
        }
        cuts
    }
}

/// What a node reads its share from.
struct ShareSource {
    cluster: Cluster,
    target: Arc<Target>,
    scope: Arc<Scope>,
    layers: Vec<LayerId>,
    /// Those of the source's ranges, ascending.
    borders: Vec<Key>,
}

async fn write_share(source: ShareSource, share: Arc<Share>) -> Result<()> {
    let (ShareSource { cluster, target, scope, layers, borders }, spans) = (&source, share.remaining.lock().clone());
    let mut rows = SortedRun::open((cluster, target), layers, (&spans, scope.at), &share.progress).await?;
    // Each ends with the key at which the next batch begins.
    let mut writes: FuturesOrdered<BoxFuture<'static, Result<Key>>> = FuturesOrdered::new();
    let _stay = heavy::stay().await;
    let mut next = rows.next().await?;
    while let Some((first, _)) = &next {
        let (border, mut bytes) = (borders.get(borders.partition_point(|border| border <= first)), 0);
        let mut batch: Vec<(Key, Option<Bytes>)> = Vec::new();
        while let Some((key, value)) = next.take_if(|(key, _)| bytes < BATCH_BYTES && border.is_none_or(|border| *key < *border)) {
            bytes += key.len() + value.len();
            batch.extend(scope.entry(&key, value)?);
            next = rows.next().await?;
        }
        let (kv, end) = (cluster.kv().clone(), next.as_ref().map_or(Key::from_static(KEY_MAX), |(key, _)| Key::copy_from_slice(key)));
        writes.push_back(Box::pin(in_task(async move { with_retries(|| kv.ingest(&batch)).await.map(|()| end) })));
        while writes.len() >= PARALLEL_BATCHES || next.is_none() && !writes.is_empty() {
            let written = Span::new(Key::new(), writes.try_next().await?.unwrap_or_default());
            *share.remaining.lock() = spans.minus(&written.into());
        }
        heavy::breathe().await;
    }
    *share.remaining.lock() = SpanSet::default();
    Ok(())
}

/// A share that this node writes for another one.
struct RemoteLoad {
    share: Arc<Share>,
    asked: Arc<Mutex<Instant>>,
    task: AbortOnDropHandle<()>,
}

#[derive(Default)]
pub(super) struct RemoteLoads(Mutex<BTreeMap<u64, RemoteLoad>>);

impl RemoteLoads {
    /// Starts `task`, if there is one. `None`: no load has this id.
    pub fn status(&self, cluster: &Cluster, id: u64, task: Option<LoadTask>) -> Option<LoadStatus> {
        let mut loads = self.0.lock();
        loads.retain(|_, load| load.asked.lock().elapsed() < ABANDONED_AFTER);
        if let Some(task) = task {
            loads.entry(id).or_insert_with(|| RemoteLoad::start(cluster, task));
        }
        let load = loads.get(&id)?;
        *load.asked.lock() = Instant::now();
        let (has_ended, remaining) = (load.task.is_finished(), load.share.remaining.lock().clone());
        Some(LoadStatus { has_failed: has_ended && !remaining.is_empty(), remaining, bytes: load.share.progress.get().1 })
    }
}

impl RemoteLoad {
    fn start(cluster: &Cluster, task: LoadTask) -> Self {
        let share = Arc::new(Share { remaining: Mutex::new(task.spans.clone()), progress: Progress::default() });
        let asked = Arc::new(Mutex::new(Instant::now()));
        let (watched, work) = (asked.clone(), in_task(write_remote_share(cluster.clone(), task, share.clone())));
        let task = cluster.tasks.spawn(async move {
            let mut work = std::pin::pin!(work);
            while watched.lock().elapsed() < ABANDONED_AFTER {
                let Ok(outcome) = timeout(POLL_EVERY, &mut work).await else { continue };
                if let Err(error) = outcome {
                    tracing::info!(error = error.message, "this node leaves its share of a restore to the others");
                }
                return;
            }
        });
        RemoteLoad { share, asked, task: AbortOnDropHandle::new(task) }
    }
}

async fn write_remote_share(cluster: Cluster, task: LoadTask, share: Arc<Share>) -> Result<()> {
    let LoadTask { address: (url, timeline), layers, at, database, .. } = task;
    let target = Arc::new(Target::open_timeline(&cluster.flags, &url, TimelineChoice::Number(timeline)).await?);
    let Source { image, summary } = Source::read(&target, layers.clone(), at, &Progress::default()).await?;
    let mut scope = Scope::new(Version(summary.cluster_version), image, at, database.as_ref().map(|(choice, _)| choice.name.as_str()))?;
    if let Some((DatabaseChoice { name, new_name }, first_oid)) = &database {
        scope.plan = Some(Arc::new(cluster.database.catalog.plan_restore_job(&scope.image, name, new_name, *first_oid).await?));
    }
    write_share(ShareSource { cluster, target, scope: Arc::new(scope), layers, borders: summary.borders }, share).await
}
