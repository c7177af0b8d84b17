//! Writes the archive's increments. A span that does not answer in time delays no other.
//!
//! Each poll asks for the latest changes of all spans. Those that it does not get are left out of its layer, and become a hole. A *backfill* copies
//! a hole into a partial layer of its own, once some node leads its spans again.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt};
use meridian_clock::controls::Control;
use meridian_replication::store::CLOSED_LAG;
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_storage::Span;
use parking_lot::Mutex;
use tokio::time::{MissedTickBehavior, sleep, timeout};

use super::chunks::ChunkWriter;
use super::create::{is_kept, protect};
use super::holes::Hole;
use super::layer::{self, Extent, LayerId};
use super::layer_writer::LayerWriter;
use super::progress::Progress;
use super::residency;
use super::spans::SpanSet;
use super::tenure::Tenure;
use super::time::Millis;
use super::timeline::Timeline;

/// How often the archiver reads changes.
pub(super) const POLL: Duration = Duration::from_secs(1);
/// How long a poll waits for a span.
const POLL_TIME_LIMIT: Duration = Duration::from_millis(1500);
/// Without changes, the archiver writes an empty increment this often.
const EMPTY_LAYER_EVERY: Duration = Duration::from_secs(10);
/// Holes that are copied at the same time.
const PARALLEL_BACKFILLS: usize = 8;
/// The pause after a backfill has copied nothing.
const BACKFILL_PAUSE: Duration = Duration::from_secs(5);

pub(super) struct Increments<'a> {
    pub timeline: &'a Timeline,
    pub tenure: &'a Mutex<Tenure>,
    pub progress: Progress,
}

impl Increments<'_> {
    /// Continues after `previous`. Returns only with an error.
    pub async fn write(&self, previous: Option<LayerId>) -> Result<()> {
        tokio::select! {
            biased;
            outcome = self.poll_forever(previous) => outcome,
            () = self.backfill_forever() => Ok(()),
        }
    }

    async fn poll_forever(&self, mut previous: Option<LayerId>) -> Result<()> {
        let kv = &**self.timeline.cluster.kv();
        // Without a wait, so that it lies before the first full backup.
        let start = previous.map_or_else(|| Millis::before(kv.now()), |previous| previous.to);
        // Nothing has changed between these two.
        let (mut written, mut polled) = (start, start);
        let mut ticks = tokio::time::interval(POLL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let _protection = protect(kv, polled);
            ticks.tick().await;
            // A poll pushes the open transactions below it. Those are too old to write at their timestamps anyway.
            let to = Millis::before(kv.now().minus(CLOSED_LAG));
            if to <= polled {
                continue;
            }
            let (writer, missing) = match self.poll(written, polled, to).await {
                // Another archiver would fare no better.
                Err(error) if error.code == SqlState::CANNOT_CONNECT_NOW => {
                    self.report(Some(error));
                    continue;
                }
                outcome => outcome?,
            };
            if writer.chunks.is_empty() && written != start && to.timestamp().since(written.timestamp()) < EMPTY_LAYER_EVERY {
                polled = if missing.is_empty() { to } else { polled };
                continue;
            }
            let extent = (!missing.is_empty()).then(|| Extent { spans: SpanSet::all().minus(&missing), is_dropped: false });
            let key = self.timeline.target.keys().first().map(|key| key.id());
            let id = self.finish(writer, extent, previous).await?;
            let mut tenure = self.tenure.lock();
            tenure.holes.add(&missing, written, to);
            (tenure.written, tenure.key) = (Some(id), key);
            (written, polled, previous) = (to, to, Some(id));
        }
    }

    fn report(&self, error: Option<SqlError>) {
        self.tenure.lock().poll_error = error.map(|error| format!("node {}: {}", self.timeline.cluster.kv().node().0, error.message));
    }

    async fn begin(&self, from: Millis, after: Millis, to: Millis) -> Result<LayerWriter<'_>> {
        let id = LayerId::new(Some(from), to, self.timeline.cluster.random());
        LayerWriter::new(self.timeline, id, Some(after), ChunkWriter::new(&self.timeline.target, id, &self.progress)?).await
    }

    async fn finish(&self, writer: LayerWriter<'_>, extent: Option<Extent>, previous: Option<LayerId>) -> Result<LayerId> {
        let (id, manifest, tail) = writer.finish(extent, previous).await?;
        layer::write_manifest(&self.timeline.target, id, &manifest, tail).await.map(|_| id)
    }

    /// Reads the changes after `after`. Returns the spans that the layer lacks.
    async fn poll(&self, from: Millis, after: Millis, to: Millis) -> Result<(LayerWriter<'_>, SpanSet)> {
        let (cluster, all, writer) = (&self.timeline.cluster, SpanSet::all(), self.begin(from, after, to).await?);
        let round = writer.ask_nodes(&all, POLL_TIME_LIMIT).await;
        // A lease that has just moved is found by the router. A range that had no leaseholder before is not worth the wait.
        let moved = round.unled.minus(&self.tenure.lock().unreachable);
        let fetched = writer.fetch(&moved.union(&round.failed), Some(POLL_TIME_LIMIT)).await;
        let flushed = timeout(2 * POLL_TIME_LIMIT, writer.chunks.flush(|region, _| region.is_some())).await.unwrap_or(Ok(()));
        writer.fetch(&writer.remaining(&SpanSet::metadata()), None).await?;
        let mut missing = if Control::LayerCoverage.is_off() { SpanSet::default() } else { writer.remaining(&all) };
        self.tenure.lock().unreachable = writer.destinations.widen(&round.unled.intersection(&missing));
        if !missing.is_empty() {
            let dropped = residency::dropped_spans(cluster, to.timestamp()).await?.into_iter().filter(|(_, at)| *at <= after.timestamp());
            missing = writer.destinations.widen(&missing.minus(&dropped.map(|(span, _)| span).collect()));
        }
        let error = fetched.and(flushed).err().filter(|error| error.code != SqlState::CANNOT_CONNECT_NOW && !missing.is_empty());
        self.report(writer.refusal(&missing).or(error));
        Ok((writer, missing))
    }

    async fn backfill_forever(&self) {
        let (mut running, mut busy) = (FuturesUnordered::<BoxFuture<'_, SpanSet>>::new(), SpanSet::default());
        let mut protection = None;
        loop {
            let (holes, unreachable) = {
                let tenure = self.tenure.lock();
                (tenure.holes.all(), tenure.unreachable.clone())
            };
            let oldest = holes.keys().find(|hole| !hole.is_dropped).map(|hole| protect(self.timeline.cluster.kv(), hole.from));
            drop(std::mem::replace(&mut protection, oldest));
            // The newest first: the leaseholders may still have their keys in memory.
            for (hole, spans) in holes.into_iter().rev() {
                let spans = spans.minus(&busy);
                let lost = if hole.is_dropped { SpanSet::default() } else { spans.intersection(&unreachable) };
                for (spans, is_reachable) in [(spans.minus(&unreachable), true), (lost, false)] {
                    if !spans.is_empty() && running.len() < PARALLEL_BACKFILLS {
                        busy = busy.union(&spans);
                        running.push(Box::pin(self.attend(hole, spans, is_reachable)));
                    }
                }
            }
            match timeout(POLL, running.next()).await {
                Ok(Some(spans)) => busy = busy.minus(&spans),
                Ok(None) => sleep(POLL).await,
                Err(_) => {}
            }
        }
    }

    /// Does what can be done about a hole, and returns its spans.
    async fn attend(&self, hole: Hole, spans: SpanSet, is_reachable: bool) -> SpanSet {
        let outcome = if is_reachable { self.backfill(hole, &spans).await } else { self.mark_dropped(hole, &spans).await };
        if let Err(error) = &outcome {
            tracing::warn!(error = error.message, "the backup archive could not copy changes that it lacks");
        }
        if !matches!(outcome, Ok(true)) {
            sleep(if is_reachable { BACKFILL_PAUSE } else { POLL }).await;
        }
        spans
    }

    /// Returns whether the hole has become smaller.
    async fn backfill(&self, hole: Hole, spans: &SpanSet) -> Result<bool> {
        let cluster = &self.timeline.cluster;
        if !is_kept(cluster.kv(), hole.from).await? {
            return Ok(self.tenure.lock().give_up(hole, spans));
        }
        let (writer, mut remaining) = (self.begin(hole.from, hole.from, hole.to).await?, spans.clone());
        let time_limit = cluster.flags.round_time();
        while !remaining.is_empty() {
            let round = writer.ask_nodes(&remaining, time_limit).await;
            let fetched = writer.fetch(&round.failed, Some(time_limit)).await.and(writer.chunks.flush(|region, _| region.is_some()).await);
            if std::mem::replace(&mut remaining, writer.remaining(spans)) == remaining {
                fetched.or_else(|error| if remaining == *spans { Err(error) } else { Ok(()) })?;
                break;
            }
        }
        let copied = spans.minus(&writer.destinations.widen(&remaining));
        if copied.is_empty() {
            return Ok(false);
        }
        self.finish(writer, Some(Extent { spans: copied.clone(), is_dropped: false }), None).await?;
        self.tenure.lock().holes.fill(&copied, hole.to);
        Ok(true)
    }

    /// Writes a layer for the spans that were dropped in a hole. The hole stays, since their ranges may still return.
    async fn mark_dropped(&self, hole: Hole, spans: &SpanSet) -> Result<bool> {
        let mut dropped: BTreeMap<Millis, Vec<Span>> = BTreeMap::new();
        for (span, at) in residency::dropped_spans(&self.timeline.cluster, hole.to.timestamp()).await? {
            let at = Millis(Millis::before(at).0 + 1).clamp(hole.from, hole.to);
            spans.within(&span).for_each(|part| dropped.entry(at).or_default().push(part));
        }
        let has_dropped = !dropped.is_empty();
        for (at, spans) in dropped {
            let (writer, spans) = (self.begin(at, hole.to, hole.to).await?, SpanSet::from_iter(spans));
            self.finish(writer, Some(Extent { spans: spans.clone(), is_dropped: true }), None).await?;
            self.tenure.lock().holes.mark_dropped(&spans, hole.to);
        }
        Ok(has_dropped)
    }
}
