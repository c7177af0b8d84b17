//! Sends snapshots (see [`super::snapshot`]).
//!
//! The sender keeps a window of chunks in flight, so that distance does not limit the rate. The window grows while answers are quick, and shrinks on
//! a slow link. A snapshot may take any time, and fails when no answer has come for [`STALL_MAX`].

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt as _};
use meridian_storage::engine::{Reader, Space, StorageError};
use meridian_storage::{Version, mvcc};
use tokio::time::{Instant, sleep_until, timeout};

use super::codec::to_bytes;
use super::context::{Context, on_disk};
use super::layout;
use super::replica::SnapshotOrder;
use super::snapshot::{CHUNK_ROWS_MAX, Pairs, RECEIVER_BUSY, RECEIVER_FULL, SnapshotMessage, encode_chunk, feed};
use super::worker::{Internal, WorkerSender};
use crate::api::{RangeDescriptor, RangeReplica as _};
use crate::transport::{Service, TrafficClass, TransportError};

/// How long the receiver may stay silent.
const STALL_MAX: Duration = Duration::from_secs(60);
/// The deadline of one chunk, which may wait behind all others. [`STALL_MAX`] ends a snapshot long before.
const CHUNK_DEADLINE: Duration = Duration::from_secs(3600);
/// Bytes in flight: 32 MiB/s over a round trip of 250 ms. It is also the transport's flow-control window.
const WINDOW_BYTES_MAX: usize = 8 << 20;
/// Chunks in flight at first, and at most.
const WINDOW_START: usize = 8;
const WINDOW_MAX: usize = 64;
/// An answer that takes longer halves the window.
const SLOW_ANSWER: Duration = Duration::from_secs(2);
/// How often the worker hears that the snapshot goes on.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// A sender that has fallen behind its rate may catch up by this much.
const BURST: Duration = Duration::from_millis(50);

/// How a snapshot has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Delivered,
    /// The receiver cannot take it yet, for example before it has applied a split.
    Refused,
    /// The receiver is taking other snapshots.
    Busy,
    Failed,
}

/// Streams a snapshot in the background and tells the worker how it went.
pub(super) fn start(ctx: &Arc<Context>, order: SnapshotOrder, worker: WorkerSender) {
    let is_windowed = ctx.transport.version().allows(Version::LARGE_CLUSTERS);
    let sender = Sender { ctx: ctx.clone(), order, worker, is_windowed };
    ctx.tasks.spawn(async move {
        let SnapshotOrder { range, to, node, .. } = sender.order;
        let outcome = sender.send().await.unwrap_or_else(|why| {
            tracing::warn!(%range, to = %node, why, "snapshot not delivered");
            Outcome::Failed
        });
        if outcome != Outcome::Delivered {
            // After a refusal, too: it may have been a lost answer, and then the replica waits and hears of no leader.
            let _ = sender.call(to_bytes(&SnapshotMessage::Abort { range, to }).into(), STALL_MAX).await;
        }
        let _ = sender.worker.internal.send(Internal::SnapshotSent { range, to, outcome });
    });
}

struct Sender {
    ctx: Arc<Context>,
    order: SnapshotOrder,
    worker: WorkerSender,
    is_windowed: bool,
}

impl Sender {
    async fn send(&self) -> Result<Outcome, String> {
        let (ctx, SnapshotOrder { range, to, term, .. }) = (&self.ctx, self.order);
        let span = ctx.map.read().get(range).ok_or("the replica has gone")?.descriptor().span.clone();
        let bytes = super::sizes::replica_bytes(ctx, &span).map_err(|e| e.to_string())?;
        let mut waiting = std::pin::pin!(ctx.sending.for_size(bytes).acquire_owned());
        let _permit = loop {
            match timeout(PROGRESS_INTERVAL, &mut waiting).await {
                Ok(permit) => break permit.map_err(|_| "the store is stopping")?,
                Err(_) => self.report_progress(),
            }
        };
        // Read before the view, which then has every write at or below it.
        let published = ctx.map.read().get(range).ok_or("the replica has gone")?.published();
        let view = ctx.engine.snapshot();
        let descriptor = layout::read_record(&*view, range).map_err(|e| e.to_string())?.ok_or("the replica has gone")?.descriptor;
        let mut applied = layout::read_applied(&*view, range).map_err(|e| e.to_string())?;
        applied.closed = applied.closed.max(published);
        let mut rows = Rows::new(&*view, &descriptor, ctx.config.snapshot_chunk_bytes);
        let begin = match self.is_windowed {
            true => SnapshotMessage::Offer { range, to, term, descriptor, bytes },
            false => SnapshotMessage::Begin { range, to, term, descriptor },
        };
        match self.call(to_bytes(&begin).into(), STALL_MAX).await {
            Ok(()) => {}
            Err(TransportError::Refused(_, why)) if why == RECEIVER_BUSY => return Ok(Outcome::Busy),
            Err(TransportError::Refused(_, why)) if why == RECEIVER_FULL => return Err(why),
            Err(why) => {
                tracing::debug!(%range, to = %self.order.node, %why, "a snapshot is not taken");
                return Ok(Outcome::Refused);
            }
        }
        self.stream(&mut rows).await?;
        let end = SnapshotMessage::End { range, to, pieces: rows.pieces, crc: rows.crc.finalize(), applied };
        self.call(to_bytes(&end).into(), STALL_MAX).await.map(|()| Outcome::Delivered).map_err(|e| e.to_string())
    }

    /// Sends all rows, and waits until the receiver has them.
    async fn stream(&self, rows: &mut Rows<'_>) -> Result<(), String> {
        let (mut in_flight, mut bytes_in_flight, mut is_read) = (FuturesUnordered::new(), 0, false);
        let window_max = if self.is_windowed { WINDOW_MAX } else { 1 };
        let mut window = WINDOW_START.min(window_max);
        let (mut due, mut answered, mut reported) = (Instant::now(), Instant::now(), Instant::now());
        while !is_read || !in_flight.is_empty() {
            let has_room = in_flight.len() < window && bytes_in_flight < WINDOW_BYTES_MAX;
            tokio::select! {
                biased;
                Some(answer) = in_flight.next() => {
                    let (bytes, took): (usize, Duration) = answer?;
                    (bytes_in_flight, answered) = (bytes_in_flight - bytes, Instant::now());
                    window = if took < SLOW_ANSWER { window + 1 } else { window / 2 }.clamp(1, window_max);
                    if answered >= reported + PROGRESS_INTERVAL {
                        reported = answered;
                        self.report_progress();
                    }
                }
                () = sleep_until(due), if has_room && !is_read => {
                    let Some((body, row_bytes)) = on_disk(|| self.next_message(rows)).map_err(|e| e.to_string())? else {
                        is_read = true;
                        continue;
                    };
                    let time = Duration::from_secs_f64(row_bytes as f64 / self.ctx.config.snapshot_bytes_per_second.max(1) as f64);
                    due = (due + BURST).max(Instant::now()) - BURST + time;
                    answered = if in_flight.is_empty() { Instant::now() } else { answered };
                    bytes_in_flight += body.len();
                    in_flight.push(self.send_chunk(body));
                }
                () = sleep_until(answered + STALL_MAX), if !in_flight.is_empty() => return Err(format!("no progress for {STALL_MAX:?}")),
            }
        }
        Ok(())
    }

    /// The next encoded message, and the bytes of its rows.
    fn next_message(&self, rows: &mut Rows<'_>) -> Result<Option<(Bytes, usize)>, StorageError> {
        let (SnapshotOrder { range, to, .. }, number) = (self.order, rows.pieces);
        let Some((space, pairs)) = rows.next_piece()? else { return Ok(None) };
        let row_bytes = pairs.iter().map(|(key, value)| key.len() + value.len()).sum();
        let message = match self.is_windowed {
            true => SnapshotMessage::Chunk { range, to, number, bytes: encode_chunk(space, &pairs) },
            false => SnapshotMessage::Piece { range, to, number, space, pairs },
        };
        Ok(Some((to_bytes(&message).into(), row_bytes)))
    }

    /// Returns the size of the message and how long its answer took.
    async fn send_chunk(&self, body: Bytes) -> Result<(usize, Duration), String> {
        let (bytes, sent) = (body.len(), Instant::now());
        self.call(body, CHUNK_DEADLINE).await.map(|()| (bytes, sent.elapsed())).map_err(|e| e.to_string())
    }

    async fn call(&self, body: Bytes, deadline: Duration) -> Result<(), TransportError> {
        self.ctx.transport.call(self.order.node, TrafficClass::Bulk, Service::Snapshot, body, deadline).await.map(drop)
    }

    fn report_progress(&self) {
        let _ = self.worker.internal.send(Internal::SnapshotProgress(self.order.range, self.order.to));
    }
}

/// Reads the state of a range in pieces.
struct Rows<'a> {
    view: &'a dyn Reader,
    /// What is left of each space, the next one last.
    left: Vec<(Space, (Bytes, Bytes))>,
    piece_bytes: usize,
    pieces: u64,
    crc: crc32fast::Hasher,
}

impl<'a> Rows<'a> {
    fn new(view: &'a dyn Reader, descriptor: &RangeDescriptor, piece_bytes: usize) -> Self {
        let mut left = vec![(Space::Meta, layout::carried_bounds(descriptor.id))];
        left.extend(mvcc::change_log::replicated_spans(&descriptor.span).into_iter().rev());
        Rows { view, left, piece_bytes, pieces: 0, crc: crc32fast::Hasher::new() }
    }

    fn next_piece(&mut self) -> Result<Option<(Space, Pairs)>, StorageError> {
        while let Some((space, (from, upper))) = self.left.last_mut() {
            let pairs = read_piece(self.view, *space, from, upper, self.piece_bytes)?;
            if let Some((last, _)) = pairs.last() {
                *from = [&last[..], &[0]].concat().into();
                feed(&mut self.crc, *space, &pairs);
                self.pieces += 1;
                return Ok(Some((*space, pairs)));
            }
            self.left.pop();
        }
        Ok(None)
    }
}

fn read_piece(view: &dyn Reader, space: Space, from: &[u8], upper: &[u8], limit: usize) -> Result<Pairs, StorageError> {
    let mut cursor = view.uncached_cursor(space, from, upper)?;
    cursor.seek_to_first();
    let (mut pairs, mut bytes) = (Vec::new(), 0);
    while cursor.valid() && bytes < limit && pairs.len() < CHUNK_ROWS_MAX {
        let (key, value) = (cursor.key(), cursor.value());
        if space != Space::Meta {
            mvcc::verify(key, value)?;
        }
        bytes += key.len() + value.len();
        pairs.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
        cursor.next();
    }
    cursor.status()?;
    Ok(pairs)
}
