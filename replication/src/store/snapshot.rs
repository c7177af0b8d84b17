//! Snapshots: a range's whole state, streamed in bounded pieces beside Raft.
//!
//! ```text
//!   leader                                        follower
//!   frozen view of the engine ── Offer ─────────▶ makes room: old state out, mark "incoming", span reserved
//!                             ── Chunk, Chunk … ▶ straight into place, in order; several calls are in flight at a time
//!                             ── End(crc) ──────▶ state and position in, mark out, *flush*, then the log begins anew
//! ```
//! Raft decides that a follower needs one and is told how it went; its own snapshot message never travels. The position sent is that of the
//! view, which is at or after the one Raft asked for.
//!
//! Before cluster version 10, `Begin` and `Piece` take the places of the first two, one call at a time. `snapshot_sender` has the sending half, and
//! `arrivals` the receiving one.
//!
//! **A sender that gives up** says so ([`SnapshotMessage::Abort`]), and one that has fallen silent or started anew is given up: the replica is then empty, forgets its log, and
//! asks its leader for another snapshot (the leader would otherwise never go below what it knows the replica to have had).
//!
//! **A crash in the middle** leaves the mark: at start the span is wiped, and the replica is empty until the next snapshot, in the same way. Losing what the
//! replica had acknowledged is harmless: the snapshot's position is committed without it (the leader knows it to be behind), so every quorum has a
//! member that refuses to elect anybody who lacks that. Its hard state (term and vote) stays in the log space throughout. Promises that bound it
//! are lost with the object that held them, so it holds still for a full promise afterwards.

use std::sync::Arc;

use bytes::Bytes;
use meridian_storage::engine::{Batch, Reader, Space, StorageError};
use meridian_storage::{Span, mvcc};
use raft::{ProgressState, SnapshotStatus};
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use super::codec::{from_bytes, to_bytes};
use super::layout;
use super::loss::replicas_in;
use super::replica::Replica;
use super::snapshot_sender::Outcome;
use crate::api::{RangeDescriptor, RangeId, ReplicaId};
use crate::store_usage::SMALL_RANGE_BYTES;
use crate::transport::BODY_BYTES_MAX;

/// The refusals of a node that receives as many snapshots as it may, and of one without room.
pub(super) const RECEIVER_BUSY: &str = "this node is receiving other snapshots";
pub(super) const RECEIVER_FULL: &str = "this node's disk has no room for the range";

/// The first byte of a chunk. Rows follow as postcard, or as an LZ4 block of that with its length in front.
const PLAIN_ROWS: u8 = 0;
const COMPRESSED_ROWS: u8 = 1;
/// A chunk ends with the row that fills it, and no row is larger than a message.
const CHUNK_BYTES_MAX: usize = 2 * BODY_BYTES_MAX;

/// The rows of one chunk. In memory each takes far more than its bytes if it is tiny.
pub(super) const CHUNK_ROWS_MAX: usize = 1 << 18;

pub(super) type Pairs = Vec<(Bytes, Bytes)>;

/// Limits the snapshots that a node sends or receives at once. Small ranges have permits of their own, so that they never wait for large ones.
#[derive(Debug)]
pub(crate) struct Permits {
    large: Arc<Semaphore>,
    small: Arc<Semaphore>,
}

impl Permits {
    pub(super) fn for_sending() -> Self {
        Permits { large: Arc::new(Semaphore::new(4)), small: Arc::new(Semaphore::new(8)) }
    }

    pub(super) fn for_receiving() -> Self {
        Permits { large: Arc::new(Semaphore::new(2)), small: Arc::new(Semaphore::new(16)) }
    }

    pub(super) fn for_size(&self, bytes: u64) -> Arc<Semaphore> {
        if bytes > SMALL_RANGE_BYTES { &self.large } else { &self.small }.clone()
    }
}

pub(super) fn encode_chunk(space: Space, pairs: &Pairs) -> Bytes {
    let plain = to_bytes(&(space, pairs));
    let compressed = lz4_flex::block::compress_prepend_size(&plain);
    let (kind, body) = if compressed.len() < plain.len() { (COMPRESSED_ROWS, compressed) } else { (PLAIN_ROWS, plain) };
    [&[kind][..], &body].concat().into()
}

pub(super) fn decode_chunk(chunk: &[u8]) -> Result<(Space, Pairs), String> {
    let rows = |bytes: &[u8]| match postcard::take_from_bytes::<(Space, usize)>(bytes) {
        Ok(((_, count), _)) if count > CHUNK_ROWS_MAX => Err(format!("snapshot chunk of {count} rows")),
        _ => from_bytes(bytes, "snapshot chunk").map_err(|error| error.to_string()),
    };
    match chunk.split_first() {
        Some((&PLAIN_ROWS, plain)) => rows(plain),
        Some((&COMPRESSED_ROWS, sized)) => match sized.split_first_chunk().map(|(length, block)| (u32::from_le_bytes(*length), block)) {
            Some((length, block)) if length as usize <= CHUNK_BYTES_MAX => {
                rows(&lz4_flex::block::decompress(block, length as usize).map_err(|error| format!("snapshot chunk: {error}"))?)
            }
            _ => Err("snapshot chunk: bad length".into()),
        },
        _ => Err("snapshot chunk of an unknown kind".into()),
    }
}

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
    /// `Begin` with the approximate size. This and the next: from cluster version 10.
    Offer {
        range: RangeId,
        to: ReplicaId,
        term: u64,
        descriptor: RangeDescriptor,
        bytes: u64,
    },
    /// A piece as opaque bytes, whose first says what they are.
    Chunk {
        range: RangeId,
        to: ReplicaId,
        number: u64,
        bytes: Bytes,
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

impl Replica {
    /// The stream to `to` has ended.
    pub(crate) fn snapshot_sent(&mut self, to: ReplicaId, outcome: Outcome) {
        self.followers.keep_from = None;
        self.followers.note_snapshot(to, outcome);
        self.wake();
        self.raw.report_snapshot(to.0, if outcome == Outcome::Delivered { SnapshotStatus::Finish } else { SnapshotStatus::Failure });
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
        for (space, (start, end)) in mvcc::change_log::replicated_spans(&span) {
            batch.delete_range(space, start, end);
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
