//! Workers: tasks that own their ranges outright.
//!
//! A range belongs to the worker that its id hashes to. The worker takes what has arrived (requests of this node, packets of others, news
//! of its own log records), hands it to the replicas concerned, lets each work off what is ready, and carries out the effects of the
//! whole round at once: one batch to the log writer, one message to each peer. So everything that arrives while a sync is under way shares
//! the next one, and there is no lock around a RawNode.
//!
//! Two queues lead to a worker. The bounded one takes what others want; when it is full, proposals are refused and packets dropped (Raft
//! sends again). The other takes the consequences of the worker's own doing, which are bounded by that, and is served first.
//!
//! A round is bounded. Ticks, news of peers and the cutting of logs concern many replicas at once, so they wait in a backlog and take several rounds
//! (`backlog`, [`super::pacing`]).
//!
//! A replica that panics (raft-rs asserts its invariants) or whose state does not decode is stopped; the others go on.

mod backlog;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use meridian_clock::active_clients;
use meridian_storage::engine::{Batch, Space, StorageError};
use meridian_storage::{Key, mvcc};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use self::backlog::Backlog;
use super::codec::{self, Packet, PacketBody};
use super::context::{Context, LARGE_BATCH, on_disk};
use super::layout;
use super::membership::Change;
use super::merge::{MERGED, Stage, Step, outlived};
use super::replica::{Born, Effects, Replica};
use super::snapshot;
use super::snapshot_sender::{self, Outcome};
use crate::api::{
    AdminError, Applied, NodeId, NotLeaseholder, ProposeError, RangeDescriptor, RangeId, RangeReplica as _, ReplicaId, RequestId, Term,
};
use crate::liveness::PeerEvent;
use crate::transport::{Service, TrafficClass};

/// Requests and packet lots that may wait for one worker.
pub(crate) const QUEUE: usize = 8192;
/// How often a round with proposals lets others go first.
const GATHERING: usize = 3;
/// How long after a removal that failed the next is tried.
const REMOVED_AGAIN: std::time::Duration = std::time::Duration::from_secs(10);
/// How long after a flush that failed the next is tried.
const FLUSH_RETRY: std::time::Duration = std::time::Duration::from_millis(100);
/// Bytes of packets after which a message to a peer is closed.
const MAX_LOT_BYTES: usize = 4 << 20;

/// What others want of a worker.
pub(crate) enum WorkerMessage {
    Request { range: RangeId, request: Request },
    Packets { from: NodeId, packets: Vec<Packet> },
}

/// What is wanted of one replica.
pub(crate) enum Request {
    Propose {
        term: Term,
        payload: Vec<u8>,
        kind: ProposalKind,
        /// Other transactions wait for it.
        is_urgent: bool,
        done: oneshot::Sender<Result<Applied, ProposeError>>,
    },
    Split {
        key: Key,
        right: RangeId,
        done: oneshot::Sender<Result<(), AdminError>>,
    },
    Transfer {
        to: NodeId,
        done: oneshot::Sender<Result<(), AdminError>>,
    },
    Change {
        change: Change,
        done: oneshot::Sender<Result<(), AdminError>>,
    },
    CaughtUp {
        replica: ReplicaId,
        done: oneshot::Sender<Result<(), AdminError>>,
    },
    Merge {
        step: Step,
        done: oneshot::Sender<Result<(), AdminError>>,
    },
    Checksum {
        request: RequestId,
        done: oneshot::Sender<Result<u64, AdminError>>,
    },
    Diverged {
        node: NodeId,
        index: u64,
        expected: u64,
    },
    /// A request of a sampled statement.
    Traced {
        parent: meridian_clock::trace::Parent,
        request: Box<Request>,
    },
    /// Something is evaluated that may not end in a proposal: if the range is quiet, it must find its way back into the feed.
    Stir,
    /// A request waits for a valid lease.
    Leader,
}

/// Decides how much of the disk's reserve a proposal may use.
#[derive(Clone, Copy)]
pub(crate) enum ProposalKind {
    /// Refused below the reserve.
    Data,
    /// Writes only cluster state or the catalog, as `DROP TABLE` does: may use a part of the reserve.
    Metadata,
    /// It only ends what was begun: a full disk takes it.
    Settlement,
}

impl ProposalKind {
    pub(crate) fn of(batch: &Batch) -> Self {
        if mvcc::settles(batch) {
            ProposalKind::Settlement
        } else if mvcc::is_metadata(batch) {
            ProposalKind::Metadata
        } else {
            ProposalKind::Data
        }
    }
}

impl Request {
    fn refuse(self, range: RangeId) {
        let error = NotLeaseholder { range, leader: None };
        match self {
            Request::Propose { done, .. } => drop(done.send(Err(error.into()))),
            Request::Split { done, .. }
            | Request::Transfer { done, .. }
            | Request::Change { done, .. }
            | Request::Merge { done, .. }
            | Request::CaughtUp { done, .. } => drop(done.send(Err(error.into()))),
            Request::Checksum { done, .. } => drop(done.send(Err(error.into()))),
            Request::Traced { request, .. } => request.refuse(range),
            Request::Diverged { .. } | Request::Stir | Request::Leader => {}
        }
    }
}

/// What follows from the worker's own doing, and news for all its replicas.
pub(crate) enum Internal {
    /// A replica that is no member any more could not be removed.
    Gone(RangeId, ReplicaId),
    Persisted {
        persists: Persists,
        result: Result<(), StorageError>,
    },
    Born(Born),
    Peer(NodeId, PeerEvent),
    Flushed(Vec<(RangeId, u64)>),
    /// Time has passed: memory of quiet replicas may be freed.
    Tidy,
    /// The snapshot for this replica is being sent, or waits for others to end.
    SnapshotProgress(RangeId, ReplicaId),
    SnapshotSent {
        range: RangeId,
        to: ReplicaId,
        outcome: Outcome,
    },
    SnapshotBegins {
        range: RangeId,
        replica: ReplicaId,
        term: u64,
        descriptor: Box<RangeDescriptor>,
        done: oneshot::Sender<Option<Room>>,
    },
    /// All of it is in the engine and durable.
    SnapshotArrived {
        range: RangeId,
        replica: ReplicaId,
    },
    /// The range has become a part of its left neighbour, with its rows.
    TakenIn(RangeId),
    /// The same on other nodes, and a snapshot that begins beyond that is about to come in here: the replica goes, rows and all. Answers whether it has.
    Outlived {
        range: RangeId,
        done: oneshot::Sender<bool>,
    },
}

/// Room was made for a snapshot. The range still holds the span of what was there: a replica, or a snapshot that did not come to its end.
pub(crate) struct Room {
    /// A replica was there.
    pub replaced: bool,
    /// Replicas of ranges that this one has taken in: they have to go before its span is its own.
    pub outlived: Vec<RangeId>,
}

/// The way to a worker.
#[derive(Clone, Debug)]
pub(crate) struct WorkerSender {
    pub requests: mpsc::Sender<WorkerMessage>,
    pub internal: mpsc::UnboundedSender<Internal>,
    pub syncing: SyncingWorker,
}

/// Holds a worker while its task syncs the log. If the sync stalls, another task takes the worker over, so that its replicas can still give up their leases.
#[derive(Clone, Default)]
pub(crate) struct SyncingWorker(Arc<Mutex<Option<Box<Worker>>>>);

impl SyncingWorker {
    /// Takes the worker out, with the completions that it has missed. The caller must run it.
    pub(crate) fn take(&self) -> Option<Box<Worker>> {
        let mut worker = self.0.lock().take()?;
        let heard = worker.hearing.stop();
        worker.heard.extend(heard);
        Some(worker)
    }
}

impl std::fmt::Debug for SyncingWorker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SyncingWorker").finish_non_exhaustive()
    }
}

/// The readies to which a batch of log records belongs: range, incarnation of its replica, number.
pub(crate) type Persists = Vec<(RangeId, u64, u64)>;

pub(crate) struct Worker {
    ctx: Arc<Context>,
    /// Boxed, since the nodes of the tree are half empty.
    replicas: BTreeMap<RangeId, Box<Replica>>,
    requests: mpsc::Receiver<WorkerMessage>,
    internal: mpsc::UnboundedReceiver<Internal>,
    me: WorkerSender,
    /// Replicas with something to do at the next tick.
    awake: BTreeSet<RangeId>,
    /// Replicas touched in this round.
    touched: BTreeSet<RangeId>,
    /// Messages, packets and events in this round.
    steps: usize,
    backlog: Backlog,
    fx: Effects,
    /// Log batches that a full disk refused, oldest first: nothing is submitted past them.
    held: VecDeque<(Batch, Persists)>,
    /// The log writer has something of ours that is not synced.
    submitted: bool,
    /// Something was proposed since this was last asked.
    proposed: bool,
    /// This round has a proposal that must not wait for further ones.
    is_urgent: bool,
    /// Where completions of the log writer find this worker while it syncs itself.
    hearing: Hearing,
    /// What it has heard there.
    heard: Vec<Internal>,
}

/// News of the log for a worker that is running: what its own sync completes is put here, since a message would have it scheduled once more, and another thread woken to look for work.
#[derive(Clone, Default)]
struct Hearing(Arc<Mutex<Option<Vec<Internal>>>>);

impl Hearing {
    /// Tells the worker, by a message if it does not listen.
    fn tell(&self, news: Internal, messages: &mpsc::UnboundedSender<Internal>) {
        match &mut *self.0.lock() {
            Some(heard) => heard.push(news),
            // Without a receiver the store is gone.
            None => _ = messages.send(news),
        }
    }

    /// Collects completions here until [`Hearing::stop`].
    fn start(&self) {
        *self.0.lock() = Some(Vec::new());
    }

    /// Returns the collected completions. Later ones arrive as messages.
    fn stop(&self) -> Vec<Internal> {
        self.0.lock().take().unwrap_or_default()
    }
}

impl Worker {
    pub(crate) fn new(
        ctx: Arc<Context>,
        me: WorkerSender,
        requests: mpsc::Receiver<WorkerMessage>,
        internal: mpsc::UnboundedReceiver<Internal>,
    ) -> Self {
        Worker {
            ctx,
            replicas: BTreeMap::new(),
            requests,
            internal,
            me,
            awake: BTreeSet::new(),
            touched: BTreeSet::new(),
            steps: 0,
            backlog: Backlog::default(),
            fx: Effects::default(),
            held: VecDeque::new(),
            submitted: false,
            proposed: false,
            is_urgent: false,
            hearing: Hearing::default(),
            heard: Vec::new(),
        }
    }

    /// Takes up a replica found at start.
    pub(crate) fn adopt_at_start(&mut self, range: RangeId, replica: ReplicaId) -> Result<(), StorageError> {
        let handle = self.ctx.map.read().get(range).cloned();
        let mut loaded = Replica::load(self.ctx.clone(), range, replica, handle, &mut self.fx)?;
        loaded.start_campaign_if_alone();
        self.replicas.insert(range, Box::new(loaded));
        self.touched.insert(range);
        Ok(())
    }

    /// Works until the store is gone, or until another task takes the worker over.
    pub(crate) async fn run(mut self: Box<Self>) {
        let (log_writer, syncing) = (self.ctx.log_writer.clone(), self.me.syncing.clone());
        let mut next_tick = std::pin::pin!(tokio::time::sleep_until(Instant::now()));
        self.finish_round();
        loop {
            // The last step of a round, since it may take as long as a sync of a quick disk: appends to followers are on their way by now.
            if std::mem::take(&mut self.submitted) {
                self.hearing.start();
                *syncing.0.lock() = Some(self);
                log_writer.sync_pending();
                let Some(worker) = syncing.take() else { return };
                self = worker;
            }
            let (ticking, has_backlog) = (self.needs_ticks(), self.has_backlog());
            if has_backlog || self.backlog.behind_since.is_some() {
                tokio::task::yield_now().await;
            }
            tokio::select! {
                biased;
                () = tokio::task::consume_budget(), if !self.heard.is_empty() => {
                    std::mem::take(&mut self.heard).into_iter().for_each(|message| self.on_internal(message));
                }
                message = self.internal.recv() => match message {
                    Some(message) => self.on_internal(message),
                    None => return,
                },
                message = self.requests.recv() => match message {
                    Some(message) => self.on_message(message),
                    None => return,
                },
                () = std::future::ready(()), if has_backlog => {}
                () = &mut next_tick, if ticking => {}
            }
            let began = Instant::now();
            self.take_more();
            if ticking && self.begin_tick(next_tick.deadline(), began) {
                next_tick.as_mut().reset(began + self.ctx.config.tick);
            }
            self.gather().await;
            let is_behind = self.is_round_full();
            self.work_off_backlog();
            self.ctx.processor.run(std::mem::take(&mut self.steps)).await;
            self.finish_round();
            self.note_lag(began, is_behind);
        }
    }

    /// Gathers further proposals. Transactions that are about to commit share one log record, one message to each follower and one sync if they come in one
    /// round. So tasks that are ready to run go first, as long as that brings further proposals. If none is ready, this takes a microsecond.
    async fn gather(&mut self) {
        for _ in 0..GATHERING {
            if !std::mem::take(&mut self.proposed) || self.is_urgent {
                break;
            }
            tokio::task::yield_now().await;
            self.take_more();
        }
        (self.proposed, self.is_urgent) = (false, false);
    }

    fn take_more(&mut self) {
        while !self.is_round_full() {
            if let Ok(message) = self.internal.try_recv() {
                self.on_internal(message);
            } else if let Ok(message) = self.requests.try_recv() {
                self.on_message(message);
            } else {
                break;
            }
        }
    }

    /// Lets `work` loose on a replica; a panic stops that replica only.
    fn with(&mut self, range: RangeId, work: impl FnOnce(&mut Replica, &mut Effects)) {
        let Some(replica) = self.replicas.get_mut(&range) else { return };
        self.touched.insert(range);
        let fx = &mut self.fx;
        if catch_unwind(AssertUnwindSafe(|| work(replica, fx))).is_err() {
            tracing::error!(%range, "a replica broke an invariant and stops");
            replica.stop();
        }
    }

    fn on_message(&mut self, message: WorkerMessage) {
        match message {
            WorkerMessage::Request { range, request } => {
                self.steps += 1;
                self.deliver_peer_events(range);
                if let Request::Propose { is_urgent, .. } = request {
                    // With followers, gathering saves messages too. Without, it only saves a sync, and not even that for a single client.
                    let is_alone = self.replicas.get(&range).is_some_and(|replica| replica.is_alone());
                    self.is_urgent |= is_alone && is_urgent;
                    self.proposed |= !(is_alone && active_clients::is_single());
                }
                if self.replicas.contains_key(&range) {
                    self.with(range, |replica, fx| replica.on_request(request, fx));
                } else {
                    request.refuse(range);
                }
            }
            WorkerMessage::Packets { from, packets } => {
                self.steps += packets.len();
                for packet in packets {
                    self.on_packet(from, packet);
                }
            }
        }
    }

    fn on_packet(&mut self, from: NodeId, packet: Packet) {
        let range = packet.range;
        let present = self.replicas.get(&range).map(|r| r.id);
        if present.is_some_and(|id| id > packet.to) {
            return;
        }
        if present != Some(packet.to) {
            // Somebody knows a newer replica of this range on this node than we do: the old one is history.
            if !matches!(packet.body, PacketBody::Raft { .. }) {
                return;
            }
            if let Some(old) = present {
                tracing::info!(%range, %old, new = %packet.to, "replaced by a newer replica");
                self.remove(range, packet.to);
            }
            match layout::read_tombstone(&*self.ctx.engine, range) {
                Ok(least) if packet.to >= least && !self.ctx.arrivals.has(range) => {}
                Ok(MERGED) => {
                    // The sender was away for long: it does not know of the merge.
                    let body = PacketBody::Gone { next_replica: MERGED };
                    return self.fx.packets.entry(from).or_default().push(Packet { range, from: packet.to, to: packet.from, body });
                }
                Ok(_) => return,
                Err(error) => return tracing::error!(%range, %error, "tombstone unreadable"),
            }
            match Replica::load(self.ctx.clone(), range, packet.to, None, &mut self.fx) {
                Ok(replica) => drop(self.replicas.insert(range, Box::new(replica))),
                Err(error) => return tracing::error!(%range, %error, "replica could not be made"),
            }
        }
        self.with(range, |replica, fx| replica.receive(from, packet, fx));
    }

    fn on_internal(&mut self, message: Internal) {
        self.steps += 1;
        match message {
            Internal::Gone(range, least) => self.remove(range, least),
            Internal::Persisted { persists, result } => match result {
                Ok(()) => {
                    for (range, incarnation, number) in persists {
                        self.with(range, |replica, fx| {
                            if replica.incarnation == incarnation {
                                replica.persisted(number, fx);
                            }
                        });
                    }
                }
                Err(error) => {
                    tracing::error!(node = %self.ctx.node, %error, "the log cannot be made durable: the replicas concerned stop");
                    for (range, _, _) in persists {
                        self.with(range, |replica, _| replica.stop());
                    }
                }
            },
            Internal::Born(born) => self.on_born(born),
            Internal::Peer(node, event) => self.queue_peer_event(node, event),
            Internal::Flushed(applied) => self.queue_truncations(applied),
            Internal::Tidy => self.shrink_quiet_replicas(),
            Internal::SnapshotProgress(range, to) => self.with(range, |replica, _| replica.followers.note_progress(to)),
            Internal::SnapshotSent { range, to, outcome } => self.with(range, |replica, _| replica.snapshot_sent(to, outcome)),
            Internal::SnapshotBegins { range, replica, term, descriptor, done } => {
                let room = self.prepare_for_snapshot(range, replica, term, *descriptor);
                let _ = done.send(room);
            }
            Internal::SnapshotArrived { range, replica } => self.on_snapshot(range, replica),
            Internal::TakenIn(range) => {
                if let Some(mut replica) = self.replicas.remove(&range) {
                    replica.stop();
                }
                self.awake.remove(&range);
                self.ctx.events.replica_removed(range);
            }
            Internal::Outlived { range, done } => {
                self.remove(range, MERGED);
                let _ = done.send(!self.replicas.contains_key(&range) && self.ctx.map.read().get(range).is_none());
            }
        }
    }

    fn on_born(&mut self, born: Born) {
        let range = born.handle.range_id();
        let id = born.handle.replica_id();
        // A snapshot may have taken its place while the split was being flushed, or it was removed: what is in the engine is not its state any more.
        if !self.ctx.map.read().get(range).is_some_and(|present| Arc::ptr_eq(present, &born.handle)) {
            return tracing::info!(node = %self.ctx.node, %range, "the right half of a split was replaced or removed before it was taken up");
        }
        let loaded = Replica::load(self.ctx.clone(), range, id, Some(born.handle.clone()), &mut self.fx);
        match loaded {
            Ok(mut replica) => {
                tracing::debug!(node = %self.ctx.node, %range, leads = born.leads, "the right half of a split is taken up");
                replica.inherit(born.bound, born.hold_until);
                // It may have acknowledged a leader of the right range while it was empty.
                let leader = self.replicas.remove(&range).and_then(|empty| {
                    replica.keep_binding(&empty);
                    empty.leader_or_favourite()
                });
                self.replicas.insert(range, Box::new(replica));
                self.with(range, |replica, fx| match leader {
                    _ if born.leads => replica.lead_after_split(),
                    // It has been told to wait (see `Replica::step`).
                    Some((leader, node)) => replica.send_to(node, leader, PacketBody::Wake, fx),
                    None => {}
                });
            }
            Err(error) => {
                tracing::error!(%range, %error, "right half of a split could not be taken up");
                // Or it would count as about to be, and be refused the snapshot that mends it.
                self.ctx.map.write().remove(range);
            }
        }
    }

    /// A snapshot of `span` wants to come in for `replica`: what is there makes room, if it is older. Whoever comes later with what was there before, such
    /// as the right half of a split that was still being flushed, finds the place taken.
    fn prepare_for_snapshot(&mut self, range: RangeId, replica: ReplicaId, term: u64, descriptor: RangeDescriptor) -> Option<Room> {
        match self.replicas.get(&range) {
            Some(present) if present.id > replica => return None,
            Some(present) if present.id == replica && present.term() > term => return None,
            // One that is frozen has everything (M2 of `merge`), unless the range has thawed since.
            Some(present) if matches!(present.stage, Some(Stage::Waits { .. })) && !present.is_older_than(&descriptor) => return None,
            _ => {}
        }
        match layout::read_tombstone(&*self.ctx.engine, range) {
            Ok(least) if replica >= least => {}
            _ => return None,
        }
        // Nothing may come between the log records that were handed over and the replica that is loaded from them later.
        self.finish_round();
        if !self.held.is_empty() {
            return None;
        }
        let (replaced, outlived) = {
            let mut map = self.ctx.map.write();
            let known = map.get(range);
            let waits_for_flush = known.is_some_and(|handle| handle.replica_id() == replica)
                && self.replicas.get(&range).is_none_or(|replica| replica.is_empty());
            if waits_for_flush {
                return None;
            }
            let outlived = outlived(&map, &descriptor).ok()?;
            if !self.ctx.arrivals.reserve(range) {
                return None;
            }
            let replaced = map.withdraw(range);
            if outlived.is_empty() {
                map.widen(range, descriptor.span);
            }
            (replaced, outlived)
        };
        if let Some(mut present) = self.replicas.remove(&range) {
            present.stop();
        }
        self.awake.remove(&range);
        Some(Room { replaced, outlived })
    }

    fn on_snapshot(&mut self, range: RangeId, id: ReplicaId) {
        let handle = self.ctx.map.read().get(range).cloned();
        match Replica::load(self.ctx.clone(), range, id, handle, &mut self.fx) {
            Ok(mut replica) => {
                replica.hold_after_loss();
                self.replicas.insert(range, Box::new(replica));
                self.touched.insert(range);
            }
            Err(error) => {
                tracing::error!(%range, %error, "replica could not be taken up after its snapshot");
                self.ctx.map.write().remove(range);
            }
        }
        self.ctx.arrivals.forget(range);
    }

    /// Lets every replica touched work off what is ready, then carries out what came of it.
    fn finish_round(&mut self) {
        while let Some(range) = self.touched.pop_first() {
            self.with(range, |replica, fx| replica.advance(fx));
            self.touched.remove(&range);
            if !self.replicas.get(&range).is_some_and(|r| r.activity.awake) {
                self.awake.remove(&range);
            }
        }
        self.awake.extend(self.fx.awake.drain(..));
        let gone = std::mem::take(&mut self.fx.gone);
        for (range, least) in gone {
            self.remove(range, least);
        }
        self.submit();
        for (node, packets) in std::mem::take(&mut self.fx.packets) {
            send_packets(&self.ctx, node, packets);
        }
        for order in std::mem::take(&mut self.fx.snapshots) {
            snapshot_sender::start(&self.ctx, order, self.me.clone());
        }
        if !self.fx.born.is_empty() {
            self.ctx.tasks.spawn(take_up(self.ctx.clone(), std::mem::take(&mut self.fx.born)));
        }
    }

    fn submit(&mut self) {
        if self.fx.log.is_empty() {
            return;
        }
        let batch = std::mem::take(&mut self.fx.log);
        let persists = std::mem::take(&mut self.fx.persists);
        self.held.push_back((batch, persists));
        if self.held.len() == 1 {
            self.retry_held();
        }
    }

    fn retry_held(&mut self) {
        while let Some((batch, persists)) = self.held.pop_front() {
            let (hearing, internal, done) = (self.hearing.clone(), self.me.internal.clone(), persists.clone());
            let completion = Box::new(move |result| {
                if !done.is_empty() {
                    hearing.tell(Internal::Persisted { persists: done, result }, &internal);
                }
            });
            let large = batch.bytes() >= LARGE_BATCH;
            let outcome = if large {
                on_disk(|| self.ctx.log_writer.submit(&batch, completion))
            } else {
                self.ctx.log_writer.submit_for_sync(&batch, completion)
            };
            match outcome {
                Ok(()) => {
                    // Whatever a sync takes otherwise: that of a large batch takes longer.
                    self.submitted |= !large;
                    if self.held.is_empty() {
                        self.ctx.set_disk_full(false);
                    }
                }
                Err(StorageError::DiskFull(_)) => {
                    self.ctx.set_disk_full(true);
                    self.held.push_front((batch, persists));
                    return;
                }
                Err(error) => {
                    let _ = self.me.internal.send(Internal::Persisted { persists, result: Err(error) });
                }
            }
        }
    }

    /// Drops the replica of `range` with everything it has; only replicas from `least` on may come back.
    fn remove(&mut self, range: RangeId, least: ReplicaId) {
        let Some(replica) = self.replicas.get_mut(&range) else { return };
        if replica.id >= least {
            return;
        }
        tracing::info!(node = %self.ctx.node, %range, replica = %replica.id, "replica removed");
        replica.stop();
        let mut batch = Batch::new();
        // What is not this range's any more in the map has become a part of another one (M5 of `merge`).
        snapshot::wipe(&mut batch, range, self.ctx.map.read().span_of(range));
        batch.put(Space::Meta, layout::tombstone_key(range), codec::to_bytes(&least));
        // A removal that fails (full disk) is undone by nobody: the replica stays stopped until it is tried again.
        if let Err(error) = self.ctx.apply_removal(&batch) {
            tracing::error!(%range, %error, "removing a replica failed; it is tried again");
            let internal = self.me.internal.clone();
            self.ctx.tasks.spawn(async move {
                tokio::time::sleep(REMOVED_AGAIN).await;
                let _ = internal.send(Internal::Gone(range, least));
            });
            return;
        }
        self.replicas.remove(&range);
        self.awake.remove(&range);
        let known = self.ctx.map.write().remove(range);
        self.ctx.members_changed();
        if known {
            self.ctx.events.replica_removed(range);
        }
        // Its log goes only once its removal is durable (see `flusher`): a replica whose removal a crash undid needs its log.
        self.ctx.log_garbage.lock().push((range, least));
    }
}

/// Sends packets to their node, in as few messages as their sizes allow. Failures are Raft's to cope with.
pub(crate) fn send_packets(ctx: &Context, node: NodeId, packets: Vec<Packet>) {
    let mut lot = Vec::new();
    let mut bytes = 0;
    let flush = |lot: &mut Vec<Packet>| {
        if !lot.is_empty() {
            let body = codec::to_bytes(&*lot).into();
            if let Err(error) = ctx.transport.send(node, TrafficClass::Raft, Service::Raft, body) {
                tracing::trace!(to = %node, %error, "raft packets dropped");
            }
            lot.clear();
        }
    };
    for packet in packets {
        let size = match &packet.body {
            PacketBody::Raft { message, .. } => message.len(),
            PacketBody::Transfer { handover, .. } => handover.len(),
            _ => 64,
        };
        if bytes + size > MAX_LOT_BYTES {
            flush(&mut lot);
            bytes = 0;
        }
        bytes += size;
        lot.push(packet);
    }
    flush(&mut lot);
}

/// The right half of a split begins its log only once the split itself is durable. Log and applied state become durable at different moments: without the
/// flush a crash could leave the right half with acknowledged entries but without the state under them, and its log would be begun anew.
async fn take_up(ctx: Arc<Context>, born: Vec<Born>) {
    let began = Instant::now();
    while let Err(error) = ctx.flush().await {
        tracing::warn!(%error, "flush after a split failed: the right half waits");
        tokio::time::sleep(FLUSH_RETRY).await;
    }
    // The other replicas of the right half wait for this one.
    ctx.lags.note(ctx.node, began.elapsed());
    for born in born {
        let worker = ctx.worker(born.handle.range_id()).clone();
        let _ = worker.internal.send(Internal::Born(born));
    }
}
