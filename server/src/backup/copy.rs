//! Copies the versions of spans into the chunks of a layer, on one node.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt};
use meridian_clock::Timestamp;
use meridian_sql::error::{Result, SqlError};
use meridian_storage::Span;
use meridian_storage::mvcc::{Export, ExportPage, Selection};
use meridian_txn::Kv;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use super::chunks::{ChunkWriter, Pending, Region};
use super::layer::LayerId;
use super::spans::SpanSet;
use super::time::Millis;
use super::{in_task, with_retries};

/// Spans of more than one page that are read, compressed and written at the same time.
const PARALLEL_SPANS: usize = 8;
/// Spans of an increment whose first page is awaited at the same time. Some may wait for a transaction, and must not hold up the others.
const PARALLEL_POLLS: usize = 64;

/// Asks a node for the versions of those spans that it leads.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct CopyTask {
    pub layer: LayerId,
    /// The changes after this instant are wanted. `None`: all rows.
    pub after: Option<Millis>,
    pub parts: Vec<(Region, SpanSet)>,
    /// The node stops reading after this time, and gives up its writes after twice that.
    pub time_limit: Duration,
}

impl CopyTask {
    /// Returns the spans that this node leads, and the first error.
    pub async fn run(&self, kv: &Arc<Kv>, chunks: &ChunkWriter<'_>) -> (SpanSet, Option<SqlError>) {
        let (copier, at) = (Copier::new(kv, chunks, Some(self.time_limit)), self.layer.to.timestamp());
        let (lister, changes) = (kv.clone(), self.after.map(|after| (after.timestamp(), at)));
        let mut ranges = match in_task(async move { Ok(lister.led_spans(changes).await?) }).await {
            Ok(ranges) => ranges,
            Err(error) => return (SpanSet::default(), Some(error)),
        };
        ranges.sort_unstable();
        let (mut led, mut exports) = (Vec::new(), Vec::new());
        for (range, is_unchanged) in &ranges {
            for (region, spans) in &self.parts {
                led.extend(spans.within(range));
                match is_unchanged {
                    true => chunks.add_empty(spans.within(range)),
                    false => exports.extend(spans.within(range).map(|span| (export(span, self.after, at), region))),
                }
            }
        }
        (led.into_iter().collect(), copier.copy_all(exports).await.err())
    }
}

pub(super) fn export(span: Span, after: Option<Millis>, at: Timestamp) -> Export {
    Export::new(span, at, after.map_or(Selection::Rows, |after| Selection::Changes(after.timestamp())))
}

pub(super) struct Copier<'a> {
    kv: &'a Arc<Kv>,
    chunks: &'a ChunkWriter<'a>,
    /// When it stops reading, and when it stops writing.
    deadlines: Option<(Instant, Instant)>,
    long_spans: Semaphore,
}

impl<'a> Copier<'a> {
    /// With a time limit it copies as much as it can, and [`ChunkWriter::spans`] tells how much. Without one, it ends at the first error.
    pub fn new(kv: &'a Arc<Kv>, chunks: &'a ChunkWriter<'a>, time_limit: Option<Duration>) -> Self {
        let deadlines = time_limit.map(|limit| (Instant::now() + limit, Instant::now() + 2 * limit));
        Copier { kv, chunks, deadlines, long_spans: Semaphore::new(PARALLEL_SPANS) }
    }

    /// Copies each export to the store of its region. Returns the first error.
    pub(crate) async fn copy_all(&self, exports: Vec<(Export, &Region)>) -> Result<()> {
        let is_poll = exports.first().is_some_and(|(export, _)| export.selection != Selection::Rows);
        let (width, mut waiting, mut outcome) = (if is_poll { PARALLEL_POLLS } else { PARALLEL_SPANS }, exports.into_iter(), Ok(()));
        let mut running: FuturesUnordered<BoxFuture<'_, Result<()>>> = FuturesUnordered::new();
        loop {
            while running.len() < width
                && self.deadlines.is_none_or(|(reads, _)| Instant::now() < reads)
                && let Some((export, region)) = waiting.next()
            {
                running.push(Box::pin(self.copy(export, region)));
            }
            let Some(Some(copied)) = until(self.deadlines.map(|(_, writes)| writes), running.next()).await else { return outcome };
            outcome = outcome.and(copied);
            if outcome.is_err() && (self.deadlines.is_none() || !self.chunks.can_write()) {
                return outcome;
            }
        }
    }

    async fn copy(&self, first: Export, region: &Region) -> Result<()> {
        let (mut pending, mut next, mut permit) = (Pending::default(), Some(first), None);
        while let Some(export) = next {
            let Some(page) = until(self.deadlines.map(|(reads, _)| reads), self.read(export.clone())).await.transpose()? else { break };
            pending.add(&export, &page);
            next = page.rest;
            if self.chunks.is_full(&pending) {
                self.chunks.write(std::mem::take(&mut pending), region).await?;
            }
            if next.is_some() && permit.is_none() {
                permit = self.long_spans.acquire().await.ok();
            }
        }
        self.chunks.add_rest(pending, region).await
    }

    async fn read(&self, export: Export) -> Result<ExportPage> {
        let kv = self.kv.clone();
        in_task(async move { with_retries(|| kv.export(&export)).await }).await
    }
}

/// `None` if the deadline comes first.
async fn until<T>(deadline: Option<Instant>, work: impl Future<Output = T>) -> Option<T> {
    match deadline {
        Some(deadline) if Instant::now() >= deadline => None,
        Some(deadline) => timeout_at(deadline, work).await.ok(),
        None => Some(work.await),
    }
}
