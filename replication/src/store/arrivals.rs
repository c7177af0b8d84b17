//! Snapshots on their way in: the receiving side of `snapshot`.
//!
//! ```text
//!   Begin ─▶ the worker makes room ─▶ old state out, mark in ─┐
//!                                                             ▼
//!                          Piece … ─▶ into the engine ─▶ (waits for the next)
//!                                                             │ End
//!                                                             ▼
//!                     state complete, mark out ─▶ flush ─▶ the worker takes the replica up
//! ```
//! **Room** is made by the worker that owns the range, in one step with the map of spans and the list of [`Arrivals`]. The range stays on that list until
//! the worker has taken the replica up, or what came of it is wiped again; meanwhile packets for the replica are dropped. So nothing else can
//! become this replica: no half of a split whose flush is not over, and no empty replica that a heartbeat calls up and that would hide the state
//! which has just arrived (its leader would send that again, and again).
//!
//! **Whose rows they are.** A snapshot wipes only keys that its range holds in the map at that moment. What was there may reach further than what comes: the range
//! has been split since. That wider span stays the range's until it is wiped, and the mark names the new span alone. From then on a neighbour may take the rest.
//!
//! **Versions are ingested** as files, if they fill one. Those are durable at once, so the mark is flushed before the first (Y1).
//!
//! **The right half of a split** that only waits for its flush needs no snapshot: it refuses one, and answers its leader soon.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_clock::controls::Control;
use meridian_storage::engine::{Batch, Space};
use meridian_storage::{Span, mvcc};
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, oneshot};
use tokio::time::Instant;

use super::codec::{from_bytes, to_bytes};
use super::context::{Context, on_disk};
use super::handle::ReplicaHandle;
use super::merge::outlived;
use super::snapshot::{Mark, Pairs, Permits, RECEIVER_BUSY, RECEIVER_FULL, SnapshotMessage, decode_chunk, feed, wipe};
use super::worker::{Internal, Room};
use super::{layout, sizes};
use crate::api::{NodeId, RangeDescriptor, RangeId, ReplicaId};
use crate::transport::Handler;

/// A snapshot of which nothing came for this long is given up.
const ABANDONED: Duration = Duration::from_secs(60);
/// So soon if its sender has fallen silent altogether or is a new process: until then the replica hears of no other leader.
const ORPHANED: Duration = Duration::from_secs(1);

/// An ingested file has about so many pieces.
const PIECES_PER_FILE: u64 = 16;
/// Every [`PIECES_PER_FILE`] pieces, a snapshot waits for lagging compactions: in pauses of this length, at most this many times.
/// A longer wait would shrink the sender's window.
const BACKLOG_PAUSE: Duration = Duration::from_millis(50);
const BACKLOG_PAUSES_MAX: usize = 30;

/// The snapshots on their way in, by range.
#[derive(Debug)]
pub(crate) struct Arrivals {
    slots: Mutex<BTreeMap<RangeId, Slot>>,
    /// Notified when a slot is free for its next piece, or gone.
    changed: Notify,
    permits: Permits,
}

impl Default for Arrivals {
    fn default() -> Self {
        Arrivals { slots: Mutex::default(), changed: Notify::new(), permits: Permits::for_receiving() }
    }
}

#[derive(Debug)]
enum Slot {
    /// Somebody writes a piece, completes it, or wipes it: whoever that is puts it back or has it forgotten.
    Busy,
    /// Waits for what its sender says next.
    Waiting(Box<Incoming>),
}

/// A snapshot on its way in.
#[derive(Debug)]
struct Incoming {
    from: NodeId,
    /// The process there that sends it.
    incarnation: u64,
    replica: ReplicaId,
    descriptor: RangeDescriptor,
    next: u64,
    crc: crc32fast::Hasher,
    /// Versions that wait for their file, and their bytes.
    versions: (Batch, u64),
    has_ingested: bool,
    /// When the last piece came.
    at: Instant,
    _permit: OwnedSemaphorePermit,
}

impl Arrivals {
    /// Whether a snapshot of `range` is on its way in, or not yet taken up.
    pub(crate) fn has(&self, range: RangeId) -> bool {
        self.slots.lock().contains_key(&range)
    }

    /// Takes the place of `range` for a new snapshot. `false`: one is being worked on. One that waits is superseded.
    pub(crate) fn reserve(&self, range: RangeId) -> bool {
        !matches!(self.slots.lock().insert(range, Slot::Busy), Some(Slot::Busy))
    }

    /// The snapshot is taken up, or wiped.
    pub(crate) fn forget(&self, range: RangeId) {
        self.slots.lock().remove(&range);
        self.changed.notify_waiters();
    }

    /// Takes the snapshot of `range` to work on it, if it waits and is the one that is `meant`.
    fn take(&self, range: RangeId, meant: impl Fn(&Incoming) -> bool) -> Option<Box<Incoming>> {
        let mut slots = self.slots.lock();
        let slot = slots.get_mut(&range)?;
        if !matches!(&*slot, Slot::Waiting(incoming) if meant(incoming)) {
            return None;
        }
        match std::mem::replace(slot, Slot::Busy) {
            Slot::Waiting(incoming) => Some(incoming),
            Slot::Busy => None,
        }
    }

    fn put_back(&self, range: RangeId, incoming: Box<Incoming>) {
        self.slots.lock().insert(range, Slot::Waiting(incoming));
        self.changed.notify_waiters();
    }

    /// Takes the snapshot of `range` once all pieces before `number` are written, or without a number between any two. Their calls run on tasks of
    /// their own, in any order.
    async fn take_in_turn(&self, range: RangeId, sender: (NodeId, ReplicaId), number: Option<u64>) -> Option<Box<Incoming>> {
        let is_meant = |incoming: &Incoming| (incoming.from, incoming.replica) == sender;
        loop {
            let changed = self.changed.notified();
            if let Some(incoming) = self.take(range, |incoming| is_meant(incoming) && number.is_none_or(|number| incoming.next == number)) {
                return Some(incoming);
            }
            let may_come = match self.slots.lock().get(&range)? {
                Slot::Busy => true,
                Slot::Waiting(incoming) => is_meant(incoming) && number.is_none_or(|number| incoming.next <= number),
            };
            if !may_come || tokio::time::timeout(ABANDONED, changed).await.is_err() {
                return None;
            }
        }
    }

    fn waiting(&self) -> Vec<RangeId> {
        let slots = self.slots.lock();
        slots.iter().filter(|(_, slot)| matches!(slot, Slot::Waiting(_))).map(|(range, _)| *range).collect()
    }
}

/// Gives up snapshots whose senders have fallen silent, so that others can try.
pub(crate) fn expire(ctx: &Arc<Context>) {
    let now = Instant::now();
    let dead = |incoming: &Incoming| {
        let sender = ctx.peers.peer(incoming.from);
        let goes_on = sender.live() && sender.incarnation() == incoming.incarnation;
        let patience = if goes_on { ABANDONED } else { ORPHANED };
        now.saturating_duration_since(incoming.at) >= patience
    };
    for range in ctx.arrivals.waiting() {
        if ctx.arrivals.take(range, dead).is_some() {
            let me = ctx.clone();
            ctx.tasks.spawn(async move { give_up(&me, range) });
        }
    }
}

/// Wipes what has come of a snapshot that nobody waits for any more.
fn give_up(ctx: &Context, range: RangeId) {
    if let Err(error) = vacate(ctx, range) {
        tracing::error!(%range, error, "an abandoned snapshot could not be wiped");
    }
    ctx.arrivals.forget(range);
}

/// Wipes all that `range` has here, and then lets go of its span. After an error the span stays reserved, until the next snapshot or start.
fn vacate(ctx: &Context, range: RangeId) -> Result<(), String> {
    let mut batch = Batch::new();
    wipe(&mut batch, range, ctx.map.read().span_of(range));
    on_disk(|| ctx.apply_removal(&batch)).map_err(|error| error.to_string())?;
    ctx.map.write().remove(range);
    Ok(())
}

/// The receiving side of [`crate::transport::Service::Snapshot`].
pub(crate) struct SnapshotReceiver(pub Arc<Context>);

#[async_trait]
impl Handler for SnapshotReceiver {
    fn message(&self, _: NodeId, _: Bytes) {}

    async fn call(&self, from: NodeId, body: Bytes) -> Result<Bytes, String> {
        let message: SnapshotMessage = from_bytes(&body, "snapshot").map_err(|e| e.to_string())?;
        match message {
            SnapshotMessage::Begin { range, to, term, descriptor } => self.begin(from, (range, to), term, descriptor, None).await?,
            SnapshotMessage::Offer { range, to, term, descriptor, bytes } => {
                self.begin(from, (range, to), term, descriptor, Some(bytes)).await?
            }
            SnapshotMessage::Piece { range, to, number, space, pairs } => {
                self.piece(from, (range, to), number, || Ok((space, pairs))).await?
            }
            SnapshotMessage::Chunk { range, to, number, bytes } => self.piece(from, (range, to), number, || decode_chunk(&bytes)).await?,
            SnapshotMessage::End { range, to, pieces, crc, applied } => self.end(from, range, to, pieces, crc, applied).await?,
            SnapshotMessage::Abort { range, to } => self.abort(from, range, to).await,
        }
        Ok(Bytes::new())
    }
}

impl SnapshotReceiver {
    /// Refuses a snapshot if too many are coming in, or if it is for a new replica that does not fit. A sender before version 10 names no size.
    fn admit(&self, range: RangeId, bytes: Option<u64>) -> Result<OwnedSemaphorePermit, &'static str> {
        let ctx = &self.0;
        let is_new = ctx.map.read().get(range).is_none();
        if is_new && bytes.zip(ctx.engine.disk_space()).is_some_and(|(bytes, space)| space.available <= bytes) {
            return Err(RECEIVER_FULL);
        }
        ctx.arrivals.permits.for_size(bytes.unwrap_or(0)).try_acquire_owned().map_err(|_| RECEIVER_BUSY)
    }

    async fn begin(
        &self,
        from: NodeId,
        (range, to): (RangeId, ReplicaId),
        term: u64,
        descriptor: RangeDescriptor,
        bytes: Option<u64>,
    ) -> Result<(), String> {
        let ctx = &self.0;
        if descriptor.id != range || descriptor.replica_on(ctx.node).is_none_or(|r| r.id != to) {
            return Err(format!("{range}: {to} is no replica on {} there", ctx.node));
        }
        if let Err(other) = outlived(&ctx.map.read(), &descriptor) {
            // Most likely a split that this node has not applied yet.
            return Err(format!("the span overlaps {other} here"));
        }
        let _permit = self.admit(range, bytes)?;
        let (done, ready) = oneshot::channel();
        let begins = Internal::SnapshotBegins { range, replica: to, term, descriptor: Box::new(descriptor.clone()), done };
        ctx.worker(range).internal.send(begins).map_err(|_| "the store is stopping")?;
        let Ok(Some(Room { replaced, outlived })) = ready.await else {
            return Err(format!("{range}: {to} does not take a snapshot of term {term}"));
        };
        if replaced {
            ctx.events.replica_removed(range);
        }
        let made = self.replace_outlived(range, &descriptor.span, outlived).await;
        if let Err(why) = made.and_then(|()| self.clear(range, &descriptor.span)) {
            ctx.arrivals.forget(range);
            return Err(why);
        }
        tracing::debug!(node = %ctx.node, %range, %from, "a snapshot begins");
        let incarnation = ctx.peers.peer(from).incarnation();
        let incoming = Incoming {
            from,
            incarnation,
            replica: to,
            descriptor,
            next: 0,
            crc: crc32fast::Hasher::new(),
            versions: Default::default(),
            has_ingested: false,
            at: Instant::now(),
            _permit,
        };
        ctx.arrivals.put_back(range, Box::new(incoming));
        Ok(())
    }

    /// Wipes what `range` holds, and marks that `span` has no valid state until the snapshot is complete. The range holds `span` alone from then on.
    fn clear(&self, range: RangeId, span: &Span) -> Result<(), String> {
        let (ctx, mut batch) = (&self.0, Batch::new());
        wipe(&mut batch, range, ctx.map.read().span_of(range));
        batch.put(Space::Meta, layout::incoming_key(range), to_bytes(&Mark { spans: vec![span.clone()] }));
        on_disk(|| ctx.apply_removal(&batch)).map_err(|error| error.to_string())?;
        ctx.map.write().reserve(range, span.clone());
        Ok(())
    }

    /// Removes the replicas of ranges that `range` has taken in. What it had itself goes first: as long as that is there it may be brought up to date by its log, and then needs
    /// those rows.
    async fn replace_outlived(&self, range: RangeId, span: &Span, outlived: Vec<RangeId>) -> Result<(), String> {
        let ctx = &self.0;
        if outlived.is_empty() {
            return Ok(());
        }
        vacate(ctx, range)?;
        for other in outlived {
            let (done, gone) = oneshot::channel();
            ctx.worker(other).internal.send(Internal::Outlived { range: other, done }).map_err(|_| "the store is stopping")?;
            if gone.await != Ok(true) {
                return Err(format!("{other} does not go yet"));
            }
        }
        let mut map = ctx.map.write();
        if let Some(other) = map.overlapping(range, span) {
            return Err(format!("the span overlaps {other} here"));
        }
        map.reserve(range, span.clone());
        Ok(())
    }

    /// `rows` is called in the piece's turn, so that only one piece of a snapshot is uncompressed at a time.
    async fn piece(
        &self,
        from: NodeId,
        (range, to): (RangeId, ReplicaId),
        number: u64,
        rows: impl FnOnce() -> Result<(Space, Pairs), String>,
    ) -> Result<(), String> {
        if number % PIECES_PER_FILE == PIECES_PER_FILE - 1 {
            self.wait_for_compactions(range).await;
        }
        let arrivals = &self.0.arrivals;
        let current = arrivals.take_in_turn(range, (from, to), Some(number)).await;
        let mut current = current.ok_or_else(|| format!("{range}: piece {number} is not expected"))?;
        let written = on_disk(|| rows().and_then(|(space, pairs)| self.write_piece(&mut current, space, pairs)));
        arrivals.put_back(range, current);
        written
    }

    async fn wait_for_compactions(&self, range: RangeId) {
        for _ in 0..BACKLOG_PAUSES_MAX {
            if !self.0.engine.is_backlogged() {
                return;
            }
            // The pause is not the sender's silence.
            if let Some(Slot::Waiting(incoming)) = self.0.arrivals.slots.lock().get_mut(&range) {
                incoming.at = Instant::now();
            }
            tokio::time::sleep(BACKLOG_PAUSE).await;
        }
    }

    fn write_piece(&self, incoming: &mut Incoming, space: Space, pairs: Pairs) -> Result<(), String> {
        let range = incoming.descriptor.id;
        let bounds = match space {
            Space::Data | Space::Lock => mvcc::change_log::replicated_spans(&incoming.descriptor.span).to_vec(),
            Space::Meta => vec![(space, layout::carried_bounds(range))],
            Space::Log => return Err("a snapshot has no log".into()),
        };
        let has_all = |(lower, upper): &(Bytes, Bytes)| pairs.iter().all(|(key, _)| lower <= key && key < upper);
        let Some((_, within)) = bounds.iter().find(|(of, within)| *of == space && has_all(within)) else {
            return Err(format!("{range}: a key outside the span"));
        };
        feed(&mut incoming.crc, space, &pairs);
        incoming.next += 1;
        incoming.at = Instant::now();
        let mut batch = Batch::new();
        for (key, value) in pairs {
            batch.put(space, key, value);
        }
        if space != Space::Data || *within != mvcc::engine_span(&incoming.descriptor.span) {
            return self.0.engine.apply(&batch).map_err(|e| e.to_string());
        }
        incoming.versions.1 += batch.bytes();
        incoming.versions.0.extend(batch);
        if incoming.versions.1 < PIECES_PER_FILE * self.0.config.snapshot_chunk_bytes as u64 {
            return Ok(());
        }
        if !incoming.has_ingested && !Control::FlushBeforeIngest.is_off() {
            self.0.engine.flush().map_err(|e| e.to_string())?;
        }
        incoming.has_ingested = true;
        self.write_versions(incoming).map(|()| incoming.versions = Default::default())
    }

    fn write_versions(&self, incoming: &Incoming) -> Result<(), String> {
        let (engine, (versions, _)) = (&self.0.engine, &incoming.versions);
        if incoming.has_ingested { engine.ingest(versions) } else { engine.apply(versions) }.map_err(|e| e.to_string())
    }

    async fn abort(&self, from: NodeId, range: RangeId, to: ReplicaId) {
        if self.0.arrivals.take_in_turn(range, (from, to), None).await.is_some() {
            give_up(&self.0, range);
        }
    }

    async fn end(
        &self,
        from: NodeId,
        range: RangeId,
        to: ReplicaId,
        pieces: u64,
        crc: u32,
        applied: layout::Applied,
    ) -> Result<(), String> {
        let ctx = &self.0;
        let incoming = ctx.arrivals.take(range, |i| i.from == from && i.replica == to && i.next == pieces);
        let incoming = *incoming.ok_or_else(|| format!("{range}: this end is not expected"))?;
        if let Err(why) = self.complete(&incoming, crc, &applied).await {
            tracing::error!(%range, %from, why, "a snapshot is discarded");
            give_up(ctx, range);
            return Err(why);
        }
        tracing::debug!(node = %ctx.node, %range, %from, ?applied, "a snapshot is in place");
        let worker = ctx.worker(range);
        let handle = ReplicaHandle::new(to, ctx, worker.requests.clone(), Arc::new(incoming.descriptor));
        sizes::measure(ctx, &handle);
        ctx.map.write().insert(Arc::new(handle));
        ctx.members_changed();
        worker.internal.send(Internal::SnapshotArrived { range, replica: to }).map_err(|_| "the store is stopping")?;
        Ok(())
    }

    /// Makes a replica of all that has come, and makes it durable.
    async fn complete(&self, incoming: &Incoming, crc: u32, applied: &layout::Applied) -> Result<(), String> {
        let (ctx, range) = (&self.0, incoming.descriptor.id);
        if incoming.crc.clone().finalize() != crc {
            return Err(format!("{range}: the checksum differs"));
        }
        on_disk(|| self.write_versions(incoming))?;
        let mut batch = Batch::new();
        layout::put_record(&mut batch, incoming.replica, &incoming.descriptor);
        layout::put_applied(&mut batch, range, applied);
        batch.delete(Space::Meta, layout::incoming_key(range));
        on_disk(|| ctx.engine.apply(&batch)).map_err(|e| e.to_string())?;
        // The log may begin anew only once the state that replaces it is durable.
        ctx.flush().await.map_err(|e| e.to_string())
    }
}
