//! Snapshots: a range's whole state, streamed in bounded pieces beside Raft.
//!
//! ```text
//!   leader                                        follower
//!   frozen view of the engine ── Begin ─────────▶ makes room: old state out, mark "incoming", span reserved
//!                             ── Piece, Piece … ▶ straight into place; each is a call, so the stream paces itself
//!                             ── End(crc) ──────▶ state and position in, mark out, *flush*, then the log begins anew
//! ```
//! Raft decides that a follower needs one and is told how it went; its own snapshot message never travels. The position sent is that of the
//! view, which is at or after the one Raft asked for.
//!
//! The sending half is here, the receiving one in `arrivals`.
//!
//! **A sender that gives up** says so ([`SnapshotMessage::Abort`]), and one that has fallen silent or started anew is given up: the replica is then empty, forgets its log, and
//! asks its leader for another snapshot (the leader would otherwise never go below what it knows the replica to have had).
//!
//! **A crash in the middle** leaves the mark: at start the span is wiped, and the replica is empty until the next snapshot, in the same way. Losing what the
//! replica had acknowledged is harmless: the snapshot's position is committed without it (the leader knows it to be behind), so every quorum has a
//! member that refuses to elect anybody who lacks that. Its hard state (term and vote) stays in the log space throughout. Promises that bound it
//! are lost with the object that held them, so it holds still for a full promise afterwards.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_storage::engine::{Batch, Reader, Space, StorageError};
use meridian_storage::{Span, mvcc};
use raft::{ProgressState, SnapshotStatus};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::codec::{from_bytes, to_bytes};
use super::context::Context;
use super::layout;
use super::loss::replicas_in;
use super::replica::{Replica, SnapshotOrder};
use super::worker::{Internal, WorkerSender};
use crate::api::{NodeId, RangeDescriptor, RangeId, ReplicaId};
use crate::transport::{Service, TrafficClass};

/// How long one piece may take.
const PIECE_DEADLINE: Duration = Duration::from_secs(60);

/// What the sender says.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum SnapshotMessage {
    Begin {
        range: RangeId,
        to: ReplicaId,
        term: u64,
        descriptor: RangeDescriptor,
    },
    Piece {
        range: RangeId,
        to: ReplicaId,
        number: u64,
        space: Space,
        pairs: Vec<(Bytes, Bytes)>,
    },
    End {
        range: RangeId,
        to: ReplicaId,
        pieces: u64,
        crc: u32,
        applied: layout::Applied,
    },
    /// The sender has given up: the replica must not wait for the rest, but hear of its leader again.
    Abort {
        range: RangeId,
        to: ReplicaId,
    },
}

/// What the mark says: the spans to wipe if the snapshot does not come to its end.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Mark {
    pub spans: Vec<Span>,
}

/// Adds what a piece holds to the checksum of the whole.
pub(crate) fn feed(crc: &mut crc32fast::Hasher, space: Space, pairs: &[(Bytes, Bytes)]) {
    for (key, value) in pairs {
        crc.update(&[space as u8]);
        crc.update(&(key.len() as u64).to_be_bytes());
        crc.update(key);
        crc.update(value);
    }
}

/// Streams a snapshot in the background and tells the worker how it went.
pub(crate) fn start_sending(ctx: &Arc<Context>, order: SnapshotOrder, worker: WorkerSender) {
    let (task_ctx, range, to) = (ctx.clone(), order.range, order.to);
    ctx.tasks.spawn(async move {
        let permit = task_ctx.sending.clone().acquire_owned().await;
        let sent = match permit {
            Ok(_permit) => send(&task_ctx, &order).await,
            Err(_) => Err("the store is stopping".to_string()),
        };
        if let Err(why) = &sent {
            tracing::warn!(%range, to = %order.node, why, "snapshot not delivered");
        }
        if sent != Ok(true) {
            // After a refusal, too: it may have been a lost answer, and then the replica waits and hears of no leader.
            let _ = call(&task_ctx, order.node, &SnapshotMessage::Abort { range, to }).await;
        }
        let _ = worker.internal.send(Internal::SnapshotSent { range, to, ok: sent == Ok(true) });
    });
}

/// `false`: it is not wanted there now.
async fn send(ctx: &Context, order: &SnapshotOrder) -> Result<bool, String> {
    let engine = ctx.engine.clone();
    let view = engine.snapshot();
    let record = layout::read_record(&*view, order.range).map_err(|e| e.to_string())?.ok_or("the replica has gone")?;
    let applied = layout::read_applied(&*view, order.range).map_err(|e| e.to_string())?;
    let (range, to) = (order.range, order.to);
    let begin = SnapshotMessage::Begin { range, to, term: order.term, descriptor: record.descriptor.clone() };
    if let Err(why) = call(ctx, order.node, &begin).await {
        // Often so while the other node has yet to apply a split: Raft asks again soon.
        tracing::debug!(%range, to = %order.node, why, "a snapshot is not taken");
        return Ok(false);
    }
    let data = mvcc::engine_span(&record.descriptor.span);
    let (mut number, mut crc) = (0, crc32fast::Hasher::new());
    for (space, (lower, upper)) in [(Space::Data, data.clone()), (Space::Lock, data), (Space::Meta, layout::carried_bounds(range))] {
        let mut from = lower;
        loop {
            let pairs = read_piece(&*view, space, &from, &upper, ctx.config.snapshot_chunk_bytes).map_err(|e| e.to_string())?;
            let Some((last, _)) = pairs.last() else { break };
            let mut next = last.to_vec();
            next.push(0);
            from = next.into();
            let bytes: usize = pairs.iter().map(|(key, value)| key.len() + value.len()).sum();
            let due = Instant::now() + Duration::from_secs_f64(bytes as f64 / ctx.config.snapshot_bytes_per_second as f64);
            feed(&mut crc, space, &pairs);
            call(ctx, order.node, &SnapshotMessage::Piece { range, to, number, space, pairs }).await?;
            number += 1;
            tokio::time::sleep_until(due).await;
        }
    }
    call(ctx, order.node, &SnapshotMessage::End { range, to, pieces: number, crc: crc.finalize(), applied }).await.map(|()| true)
}

fn read_piece(view: &dyn Reader, space: Space, from: &[u8], upper: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, StorageError> {
    let mut cursor = view.cursor(space, from, upper)?;
    cursor.seek_to_first();
    let (mut pairs, mut bytes) = (Vec::new(), 0);
    while cursor.valid() && bytes < limit {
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

async fn call(ctx: &Context, node: NodeId, message: &SnapshotMessage) -> Result<(), String> {
    let body = to_bytes(message).into();
    let answer = ctx.transport.call(node, TrafficClass::Bulk, Service::Snapshot, body, PIECE_DEADLINE).await;
    answer.map(drop).map_err(|e| e.to_string())
}

impl Replica {
    /// The stream to `to` has ended.
    pub(crate) fn snapshot_sent(&mut self, to: ReplicaId, ok: bool) {
        self.followers.keep_from = None;
        self.wake();
        self.raw.report_snapshot(to.0, if ok { SnapshotStatus::Finish } else { SnapshotStatus::Failure });
    }

    /// A follower asks for a snapshot. If it was keeping up when it was wiped, Raft would take that for an old answer, each time.
    pub(super) fn doubt_progress(&mut self, follower: u64) {
        if let Some(progress) = self.raw.raft.mut_prs().get_mut(follower).filter(|progress| progress.state == ProgressState::Replicate) {
            progress.become_probe();
        }
    }
}

/// Adds to `batch` the removal of all that a replica of `range` has: the rows in `spans`, its records, and the mark of a snapshot.
pub(crate) fn wipe(batch: &mut Batch, range: RangeId, spans: impl IntoIterator<Item = Span>) {
    for span in spans {
        let (start, end) = mvcc::engine_span(&span);
        for space in [Space::Data, Space::Lock] {
            batch.delete_range(space, start.clone(), end.clone());
        }
    }
    let (start, end) = layout::replica_meta_bounds(range);
    batch.delete_range(Space::Meta, start, end);
    batch.delete(Space::Meta, layout::incoming_key(range));
}

/// At start: wipes what snapshots that never ended left behind. The rows of a complete replica stay, whatever a mark says: one that an older release wrote
/// may name the keys of a neighbour.
pub(crate) fn clean_up(engine: &dyn meridian_storage::Engine) -> Result<(), StorageError> {
    let marks = read_marks(engine)?;
    if marks.is_empty() {
        return Ok(());
    }
    let complete = replicas_in(engine)?;
    let mut batch = Batch::new();
    for (range, mark) in marks {
        let others = complete.iter().map(|(_, descriptor)| descriptor).filter(|descriptor| descriptor.id != range);
        wipe(&mut batch, range, others.fold(mark.spans, |spans, other| without(spans, &other.span)));
    }
    engine.apply(&batch)
}

fn read_marks(reader: &dyn Reader) -> Result<Vec<(RangeId, Mark)>, StorageError> {
    let (lower, upper) = layout::kind_bounds(3);
    let mut cursor = reader.cursor(Space::Meta, &lower, &upper)?;
    let mut marks = Vec::new();
    cursor.seek_to_first();
    while cursor.valid() {
        let mark: Mark = from_bytes(cursor.value(), "snapshot mark")?;
        marks.extend(layout::range_of(cursor.key()).map(|range| (range, mark)));
        cursor.next();
    }
    cursor.status()?;
    Ok(marks)
}

/// The parts of `spans` that lie outside of `kept`.
fn without(spans: Vec<Span>, kept: &Span) -> Vec<Span> {
    let around = |span: Span| {
        let before = Span { start: span.start.clone(), end: span.end.clone().min(kept.start.clone()) };
        [before, Span { start: span.start.max(kept.end.clone()), end: span.end }]
    };
    spans.into_iter().flat_map(around).filter(|part| !part.is_empty()).collect()
}
