//! One replica, driven by hand: messages, proposals and ticks in; log records, packets and applied state out.
//!
//! A worker owns the replica outright and calls it; nothing here waits. What must leave goes into [`Effects`], which the worker
//! carries out after every round: log records to the log writer (one batch for all its replicas), packets to their nodes.
//!
//! ```text
//!   propose/step/tick ─▶ RawNode ─ready─▶ entries ─▶ Effects.log ─▶ log writer ─fsync─▶ Persisted(number) ─▶ on_persist_ready
//!                                   ├────▶ leader's messages: at once, before its own fsync
//!                                   ├────▶ follower's messages: when the fsync that covers them is done
//!                                   └────▶ committed entries (only those durable here): apply (see `apply`)
//! ```
//! What a replica does is told where it belongs, each with the state that it needs:
//!
//! ```text
//!   votes      when it may vote: promises, and what else holds it      apply       what committed entries do
//!   election   when it campaigns: the leader's silence                 membership  members come and go
//!   lease      what its leadership rests on                            split       a range is cut in two
//!   transfer   the lease moves to another replica                      learners    followers with much to catch up
//!   quiet      nothing to do                                           merge       a range takes its neighbour in
//! ```

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_storage::Span;
use meridian_storage::engine::{Batch, StorageError};
use raft::prelude::{Entry, Message, MessageType};
use raft::{Config, RawNode, StateRole};
use tokio::sync::oneshot;

use super::apply::Staged;
use super::codec::{self, AdminCommand, Packet, PacketBody, RaftMessage as _, Release};
use super::context::Context;
use super::election::Campaign;
use super::entry_spans::SampledEntry;
use super::handle::ReplicaHandle;
use super::layout;
use super::learners::{CatchUp, CatchUps};
use super::lease::Leadership;
use super::merge::{MERGED, Stage};
use super::pacing::Elections;
use super::quiet::Activity;
use super::raft_log::{Position, RaftLog};
use super::removal::Removals;
use super::requests::{QuietWindows, RequestWindow};
use super::transfer::Transfer;
use super::votes::{Binding, Bound};
use super::worker::{ProposalKind, Request};
use crate::api::{AdminError, Applied, NodeId, ProposeError, RangeDescriptor, RangeId, RangeReplica as _, ReplicaId, RequestId, Term};

/// Bytes of entries in one message, in one round of applying, and not yet committed.
const MAX_MESSAGE_BYTES: u64 = 1 << 20;
const MAX_APPLY_BYTES: u64 = 4 << 20;
const MAX_UNCOMMITTED_BYTES: u64 = 256 << 20;
/// Messages with entries on their way to one follower.
const MAX_INFLIGHT: usize = 256;
/// Bytes proposed in one round that go to a follower in one message.
const GATHERED_MAX: usize = 256 << 10;

/// What a round of work on the replicas of one worker wants done.
#[derive(Default)]
pub(crate) struct Effects {
    /// Log records, to be made durable together.
    pub log: Batch,
    /// The readies to which the log records belong: range, incarnation, number.
    pub persists: Vec<(RangeId, u64, u64)>,
    /// What to send.
    pub packets: BTreeMap<NodeId, Vec<Packet>>,
    /// Snapshots to stream.
    pub snapshots: Vec<SnapshotOrder>,
    /// Replicas that are to be dropped, and why.
    pub gone: Vec<(RangeId, ReplicaId)>,
    /// Right halves of splits, whose workers must take them up.
    pub born: Vec<Born>,
    /// Ranges with something to do at the next tick.
    pub awake: Vec<RangeId>,
    /// The worker's campaigns. Like the next field, this outlasts the round.
    pub elections: Elections,
    pub quiet_windows: QuietWindows,
}

/// A replica to be taken up by its worker: its state is in the engine.
pub(crate) struct Born {
    pub handle: Arc<ReplicaHandle>,
    pub bound: Option<Bound>,
    pub hold_until: Timestamp,
    /// This node led the range it was split from: it leads this one too, with everything in memory.
    pub leads: bool,
}

/// A follower that needs a snapshot.
#[derive(Clone, Copy)]
pub(crate) struct SnapshotOrder {
    pub range: RangeId,
    pub to: ReplicaId,
    pub node: NodeId,
    pub term: u64,
}

/// The channel to the caller that waits for an entry.
pub(crate) enum Waiter {
    Command(oneshot::Sender<Result<Applied, ProposeError>>),
    Admin(oneshot::Sender<Result<(), AdminError>>),
    Index(oneshot::Sender<Result<u64, AdminError>>),
}

impl Waiter {
    pub(crate) fn fail(self, error: ProposeError) {
        match self {
            Waiter::Command(done) => drop(done.send(Err(error))),
            Waiter::Admin(done) => drop(done.send(Err(error.into()))),
            Waiter::Index(done) => drop(done.send(Err(error.into()))),
        }
    }
}

pub(crate) struct Pending {
    pub term: u64,
    pub waiter: Waiter,
}

struct Unpersisted {
    number: u64,
    messages: Vec<Message>,
    /// Whether it wrote something whose durability must be awaited.
    writes: bool,
}

pub(crate) struct Replica {
    pub(super) ctx: Arc<Context>,
    pub(super) range: RangeId,
    pub(super) id: ReplicaId,
    /// Tells log records of this very object from those of an earlier one with the same id.
    pub(super) incarnation: u64,
    /// None until a split or a snapshot gives the replica its state: it can then vote, but nothing else.
    pub(super) handle: Option<Arc<ReplicaHandle>>,
    pub(super) raw: RawNode<RaftLog>,
    pub(super) descriptor: Option<Arc<RangeDescriptor>>,
    /// Where the range stands in a merge.
    pub(super) stage: Option<Stage>,
    pub(super) applied: layout::Applied,
    /// `None`: it is only in the engine.
    pub(super) requests: Option<Box<RequestWindow>>,
    pub(super) pending: BTreeMap<u64, Pending>,
    unpersisted: VecDeque<Unpersisted>,
    pub(super) sampled_entries: Vec<SampledEntry>,
    pub(super) to_apply: VecDeque<Entry>,
    /// Applied in memory, refused by a full disk: retried before anything else is applied.
    pub(super) staged: Option<Staged>,
    /// It has applied a checksum entry, and has not flushed for an ingestion since (Y1).
    pub(super) has_unflushed_checksum: bool,
    /// Where the members are, those of the descriptor and those that wrote to us.
    pub(super) nodes: BTreeMap<u64, NodeId>,
    /// What keeps it from voting.
    pub(super) binding: Binding,
    /// What it knows of its own leadership.
    pub(super) leadership: Leadership,
    pub(super) campaign: Campaign,
    /// A planned move of the lease.
    pub(super) transfer: Option<Transfer>,
    pub(super) activity: Activity,
    pub(super) followers: CatchUps,
    pub(super) removals: Removals,
    pub(super) rng: meridian_clock::Rng,
    /// Bytes proposed since the last ready.
    gathered: usize,
    /// Entries went to followers since the last tick.
    appended: bool,
    pub(super) broken: bool,
}

impl Replica {
    /// Takes up the replica whose applied state is in the engine, or, without one, an empty replica that can only vote until a
    /// snapshot or a split gives it its state.
    pub(crate) fn load(
        ctx: Arc<Context>,
        range: RangeId,
        id: ReplicaId,
        handle: Option<Arc<ReplicaHandle>>,
        fx: &mut Effects,
    ) -> Result<Replica, StorageError> {
        let engine = ctx.engine.clone();
        let descriptor = handle.as_ref().map(|h| h.descriptor());
        let (applied, stage) = match &descriptor {
            Some(_) => (layout::read_applied(&*engine, range)?, layout::read_stage(&*engine, range)?),
            None => Default::default(),
        };
        let conf = descriptor.as_deref().map(codec::conf_state).unwrap_or_default();
        let position = Position { index: applied.index, term: applied.term };
        let log = RaftLog::load(engine, range, id, conf, position, &mut fx.log)?;
        let config = Config {
            id: id.0,
            election_tick: ctx.config.election_ticks,
            heartbeat_tick: ctx.config.heartbeat_ticks,
            applied: applied.index,
            max_size_per_msg: MAX_MESSAGE_BYTES,
            max_inflight_msgs: MAX_INFLIGHT,
            check_quorum: true,
            pre_vote: true,
            max_uncommitted_size: MAX_UNCOMMITTED_BYTES,
            max_committed_size_per_ready: MAX_APPLY_BYTES,
            // See `Replica::tell_commit`.
            skip_bcast_commit: true,
            ..Config::default()
        };
        let raw = RawNode::new(&config, log, &ctx.logger).map_err(|e| StorageError::Corruption(format!("{range}: raft: {e}")))?;
        let rng = ctx.entropy.fork(&format!("replica {range} {id}")).rng();
        let mut replica = Replica {
            range,
            id,
            incarnation: ctx.incarnations.fetch_add(1, std::sync::atomic::Ordering::Relaxed),
            handle,
            raw,
            descriptor,
            stage,
            applied,
            requests: None,
            pending: BTreeMap::new(),
            unpersisted: VecDeque::new(),
            sampled_entries: Vec::new(),
            to_apply: VecDeque::new(),
            staged: None,
            has_unflushed_checksum: false,
            nodes: BTreeMap::new(),
            binding: Binding::default(),
            leadership: Leadership::default(),
            campaign: Campaign { patience: ctx.config.election_ticks, ..Campaign::default() },
            transfer: None,
            activity: Activity { awake: true, ..Activity::default() },
            followers: CatchUps::default(),
            removals: Removals::default(),
            rng,
            gathered: 0,
            appended: false,
            broken: false,
            ctx,
        };
        if replica.raw.store().wiped {
            // The leader knows how far this replica once was and would never start below that. (One is any index that is not "none".)
            replica.raw.raft.pending_request_snapshot = 1;
        }
        if replica.handle.is_none() {
            // Perhaps it was here before, followed a leader, and made room for a snapshot that never came: what bound it then is forgotten.
            replica.hold_after_loss();
        }
        replica.learn_nodes();
        if let Some(handle) = &replica.handle {
            handle.set_applied(replica.applied.index, replica.applied.closed);
            handle.set_stage(replica.stage.clone());
            handle.size.note_flushed(replica.applied.index);
        }
        replica.campaign.patience = replica.stagger();
        Ok(replica)
    }

    pub(super) fn learn_nodes(&mut self) {
        if let Some(descriptor) = &self.descriptor {
            self.nodes.extend(descriptor.replicas.iter().map(|r| (r.id.0, r.node)));
        }
    }

    pub(super) fn is_leader(&self) -> bool {
        self.raw.raft.state == StateRole::Leader
    }

    pub(super) fn term(&self) -> u64 {
        self.raw.raft.term
    }

    /// Without any state: it can vote, but nothing else.
    pub(super) fn is_empty(&self) -> bool {
        self.handle.is_none()
    }

    /// Whether it has applied less than what `descriptor` says of its range.
    pub(super) fn is_older_than(&self, descriptor: &RangeDescriptor) -> bool {
        self.descriptor.as_ref().is_none_or(|present| present.generation < descriptor.generation)
    }

    /// Whether this empty replica is the right half of a split that is applied here and waits for its flush.
    fn is_being_born(&self) -> bool {
        self.is_empty() && self.ctx.map.read().get(self.range).is_some_and(|handle| handle.replica_id() == self.id)
    }

    /// The leader, or whom this replica voted for, and its node.
    pub(super) fn leader_or_favourite(&self) -> Option<(ReplicaId, NodeId)> {
        let raft = &self.raw.raft;
        let leader = if raft.leader_id == raft::INVALID_ID { raft.vote } else { raft.leader_id };
        self.node_of(leader).filter(|node| *node != self.ctx.node).map(|node| (ReplicaId(leader), node))
    }

    pub(super) fn last_index(&self) -> u64 {
        self.raw.raft.raft_log.last_index()
    }

    /// Whether this replica is the only voter, in every configuration that counts.
    pub(super) fn is_alone(&self) -> bool {
        let conf = self.raw.raft.prs().conf();
        let ids = conf.voters().ids();
        ids.len() == 1 && ids.contains(self.id.0)
    }

    pub(super) fn node_of(&self, replica: u64) -> Option<NodeId> {
        self.nodes.get(&replica).copied()
    }

    pub(super) fn span_start(&self) -> Bytes {
        self.descriptor.as_ref().map(|d| d.span.start.clone()).unwrap_or_default()
    }

    /// Queues an entry: a command or a change of the range.
    pub(crate) fn propose(&mut self, term: Term, payload: Vec<u8>, waiter: Waiter) {
        self.propose_as(term, payload, ProposalKind::Data, waiter);
    }

    fn propose_as(&mut self, term: Term, payload: Vec<u8>, kind: ProposalKind, waiter: Waiter) {
        let leads = self.is_leader() && self.term() == term.0;
        let serves = self.handle.as_ref().is_some_and(|h| h.lease_term() == Some(term));
        if !leads || !serves || self.broken {
            return waiter.fail(self.not_leaseholder());
        }
        // Asked before it is in the log: what the log refuses later waits there for space, and its client with it.
        let admission = match kind {
            ProposalKind::Data => self.ctx.engine.admit_proposal(payload.len() as u64),
            ProposalKind::Metadata => self.ctx.engine.admit_metadata_proposal(payload.len() as u64),
            ProposalKind::Settlement => Ok(()),
        };
        if let Err(refusal) = admission {
            return waiter.fail(ProposeError::Storage(refusal));
        }
        if self.ctx.disk_is_full() {
            return waiter.fail(ProposeError::Storage(StorageError::DiskFull("the log cannot grow".into())));
        }
        // What is proposed in one round goes to a follower in one message, as long as that stays small; Raft itself would put a whole backlog into one.
        self.gathered += payload.len();
        self.raw.set_batch_append(self.gathered <= GATHERED_MAX && self.can_extend_queued_appends());
        let proposed = self.pending.len() < self.ctx.config.max_proposals && self.raw.propose(Vec::new(), payload).is_ok();
        self.raw.set_batch_append(false);
        if !proposed {
            return waiter.fail(ProposeError::Overloaded(self.range));
        }
        self.wait_for_last(waiter);
    }

    /// Whether raft-rs may add new entries to the `MsgAppend`s that are already queued.
    ///
    /// It extends the *first* queued message for a follower, and checks that the entries are contiguous only if that message has some. An empty
    /// message may be followed by an entry that was not batched, such as a membership change. Extending it would then skip that entry.
    fn can_extend_queued_appends(&self) -> bool {
        let raft = &self.raw.raft;
        let mut empty = raft.msgs.iter().filter(|message| message.get_msg_type() == MessageType::MsgAppend && message.entries.is_empty());
        empty.all(|message| raft.prs().get(message.to).is_none_or(|progress| progress.next_idx == message.index + 1))
    }

    /// `waiter` waits for the entry just appended.
    pub(super) fn wait_for_last(&mut self, waiter: Waiter) {
        self.wake();
        self.choose_commit_broadcast();
        self.pending.insert(self.last_index(), Pending { term: self.term(), waiter });
    }

    /// What this node wants of the replica.
    pub(crate) fn on_request(&mut self, request: Request, fx: &mut Effects) {
        match request {
            Request::Propose { term, payload, kind, done, .. } => self.propose_as(term, payload, kind, Waiter::Command(done)),
            Request::Split { key, right, done } => self.propose_split(key, right, done),
            Request::Transfer { to, done } => self.transfer(to, done),
            Request::Change { change, done } => self.propose_change(&change, done),
            Request::Merge { step, done } => self.propose_merge(&step, done),
            Request::CaughtUp { replica, done } => self.wait_caught_up(replica, done),
            Request::Checksum { request, done } => {
                let payload = codec::encode_admin(&AdminCommand::Checksum { request, reply_to: self.ctx.node });
                self.propose(Term(self.term()), payload, Waiter::Index(done));
            }
            Request::Stir => self.wake(),
            Request::Leader => self.on_leader_request(fx),
            Request::Traced { parent, request } => self.on_traced_request(&parent, *request, fx),
            Request::Diverged { node, index, expected } => {
                if let Some(to) = self.descriptor.as_ref().and_then(|d| d.replica_on(node).copied()) {
                    self.send_to(node, to.id, codec::PacketBody::Diverged { index, expected }, fx);
                }
            }
        }
    }

    pub(super) fn not_leaseholder(&self) -> ProposeError {
        let leader = self.node_of(self.raw.raft.leader_id).filter(|n| *n != self.ctx.node);
        ProposeError::NotLeaseholder(crate::api::NotLeaseholder { range: self.range, leader })
    }

    /// Takes a packet of another replica.
    pub(crate) fn receive(&mut self, node: NodeId, packet: Packet, fx: &mut Effects) {
        if self.broken {
            return;
        }
        self.nodes.insert(packet.from.0, node);
        match packet.body {
            PacketBody::Raft { message, stamp, release, start } => match Message::parse(&message, "raft message") {
                Ok(message) if message.from == packet.from.0 && message.to == self.id.0 => {
                    self.ctx.raft_counters.messages_received.add(1);
                    self.extract_span_contexts(&message);
                    self.step(node, message, stamp, release, &start, fx);
                }
                Ok(_) | Err(_) => tracing::warn!(range = %self.range, from = %node, "malformed raft message dropped"),
            },
            PacketBody::Quiet { term, .. } if self.is_deposing(term) => {}
            PacketBody::Quiet { term, commit } => self.on_quiet(packet.from, term, commit, fx),
            PacketBody::Wake if self.is_stranger(packet.from.0) => self.tell_gone(packet.from.0, node, fx),
            PacketBody::Wake => {
                self.wake();
                if self.is_leader() {
                    self.raw.ping();
                }
            }
            PacketBody::Gone { next_replica } => {
                if self.id < next_replica && !(next_replica == MERGED && self.is_awaited()) {
                    fx.gone.push((self.range, next_replica));
                }
            }
            PacketBody::Transfer { term, handover } => self.on_transfer(packet.from, term, handover),
            PacketBody::Checksum { request, index, sum } => {
                if let Some(collector) = self.ctx.checksums.lock().get(&request.0) {
                    let _ = collector.send((node, index, sum));
                }
            }
            PacketBody::Diverged { index, expected } => {
                tracing::error!(range = %self.range, replica = %self.id, index, expected, "this replica DIFFERS from the others and stops");
                self.stop();
            }
        }
    }

    pub(super) fn step(
        &mut self,
        node: NodeId,
        mut message: Message,
        stamp: u64,
        release: Option<Release>,
        start: &[u8],
        fx: &mut Effects,
    ) {
        use MessageType::*;
        let kind = message.get_msg_type();
        match kind {
            MsgRequestVote | MsgRequestPreVote => {
                if self.is_stranger(message.from) {
                    return self.tell_gone(message.from, node, fx);
                }
                if !self.admits_vote(&message, release, start) {
                    self.doubt_leader(&message);
                    self.park_vote(node, &message);
                    return;
                }
            }
            MsgAppend | MsgHeartbeat if self.is_deposing(message.term) => return,
            // To refuse it would bring a snapshot of what is here already. The leader is told when the flush is over.
            MsgAppend if self.is_being_born() => return,
            MsgAppend | MsgHeartbeat | MsgSnapshot if message.term >= self.term() => self.heard_leader(),
            MsgAppendResponse | MsgHeartbeatResponse => self.note_stamp(node, &message, stamp),
            _ => {}
        }
        if kind == MsgAppendResponse && message.request_snapshot != 0 && message.term == self.term() {
            self.doubt_progress(message.from);
        }
        // A vote says how long the voter's log is (a field that Raft has no use for).
        let voter = (kind == MsgRequestVoteResponse && !message.reject).then_some((message.from, message.index));
        // The leader believes in what this replica had before its state was wiped.
        if kind == MsgHeartbeat && self.handle.is_none() {
            message.commit = message.commit.min(self.last_index());
        }
        // Beats of a quiet leader (which answers news about a peer) wake nobody.
        if !matches!(kind, MsgHeartbeat | MsgHeartbeatResponse) {
            self.wake();
        }
        // Errors are for messages of replicas that are no members (any more): nothing to do about them.
        let term = self.term();
        let candidate =
            matches!(kind, MsgRequestVote | MsgRequestPreVote).then(|| Message { entries: Default::default(), ..message.clone() });
        if self.raw.step(message).is_err() {
            tracing::trace!(range = %self.range, from = %node, ?kind, "raft message without effect");
        }
        if let Some(candidate) = candidate {
            self.outrun(&candidate, fx);
        }
        if let Some((voter, last)) = voter.filter(|_| self.is_leader() && self.term() == term) {
            self.begin_at(voter, last);
        }
        if let Some(basis) = self.leadership.laid_down.take()
            && self.is_leader()
            && self.term() == term
            && let Some(handle) = &self.handle
        {
            handle.set_lease(Some(basis));
        }
    }

    /// A new leader takes every follower for as far as itself and learns better by a refusal, which is a round trip. A voter has told how far it is.
    pub(super) fn begin_at(&mut self, voter: u64, last: u64) {
        let Some(progress) = self.raw.raft.mut_prs().get_mut(voter) else { return };
        if progress.state == raft::ProgressState::Probe && last + 1 < progress.next_idx && last + 1 > progress.matched {
            progress.next_idx = last + 1;
            progress.resume();
            self.raw.raft.send_append(voter);
        }
    }

    /// Whether `replica` was a member and is one no more.
    fn is_stranger(&self, replica: u64) -> bool {
        self.descriptor.as_ref().is_some_and(|d| replica < d.next_replica.0 && !d.replicas.iter().any(|r| r.id.0 == replica))
    }

    pub(super) fn send_to(&self, node: NodeId, to: ReplicaId, body: PacketBody, fx: &mut Effects) {
        fx.packets.entry(node).or_default().push(Packet { range: self.range, from: self.id, to, body });
    }

    /// Works off everything that Raft has ready.
    pub(crate) fn advance(&mut self, fx: &mut Effects) {
        if self.broken {
            return;
        }
        self.retry_staged(fx);
        while self.raw.has_ready() && !self.broken {
            self.handle_ready(fx);
        }
        if self.broken {
            return;
        }
        self.follow_leadership(fx);
        if self.raw.has_ready() {
            return self.advance(fx);
        }
        if !fx.elections.is_idle() && self.has_leader() {
            fx.elections.finish(self.range);
        }
        if self.activity.awake {
            fx.awake.push(self.range);
        }
    }

    fn handle_ready(&mut self, fx: &mut Effects) {
        self.gathered = 0;
        let mut ready = self.raw.ready();
        let number = ready.number();
        for message in ready.take_messages() {
            self.send(message, fx);
        }
        let entries = ready.take_entries();
        self.ctx.raft_counters.entries_appended.add(entries.len());
        self.ctx.raft_counters.entries_committed.add(ready.committed_entries().len());
        let writes = !entries.is_empty() || ready.must_sync();
        if writes {
            // The commit index rides along with entries and votes and is never written for its own sake: what it lost in a crash,
            // the next leader tells again. It must be beside the entries, though: a replica that has the end of a membership change in its log must
            // not forget that its beginning is committed.
            let hard = self.raw.raft.hard_state();
            let log = self.raw.mut_store();
            log.append(entries, hard.commit, &mut fx.log);
            log.set_hard_state(hard, &mut fx.log);
            fx.persists.push((self.range, self.incarnation, number));
        }
        self.unpersisted.push_back(Unpersisted { number, messages: ready.take_persisted_messages(), writes });
        self.to_apply.extend(ready.take_committed_entries());
        self.raw.advance_append_async(ready);
        self.apply_committed(fx);
        self.release_persisted(0, fx);
    }

    /// The log records of ready `number` and of all before it are durable.
    pub(crate) fn persisted(&mut self, number: u64, fx: &mut Effects) {
        if !self.broken {
            self.release_persisted(number, fx);
        }
    }

    fn release_persisted(&mut self, number: u64, fx: &mut Effects) {
        let mut last = None;
        while let Some(front) = self.unpersisted.front() {
            if front.writes && front.number > number {
                break;
            }
            let Some(done) = self.unpersisted.pop_front() else { break };
            last = Some(done.number);
            for message in done.messages {
                self.send(message, fx);
            }
        }
        if let Some(last) = last {
            self.raw.on_persist_ready(last);
            self.end_sync_spans();
        }
    }

    /// Whether something of this replica is on its way to the disk.
    pub(super) fn is_persisting(&self) -> bool {
        !self.unpersisted.is_empty()
    }

    pub(super) fn send(&mut self, mut message: Message, fx: &mut Effects) {
        let to = message.to;
        let Some(node) = self.node_of(to) else { return };
        let kind = message.get_msg_type();
        if kind == MessageType::MsgRequestVoteResponse {
            message.index = if self.is_being_born() { layout::INITIAL_INDEX } else { self.last_index() };
        }
        if kind == MessageType::MsgSnapshot {
            self.followers.keep_from = Some(message.get_snapshot().get_metadata().index);
            fx.snapshots.push(SnapshotOrder { range: self.range, to: ReplicaId(to), node, term: message.term });
            return;
        }
        self.appended |= kind == MessageType::MsgAppend;
        self.ctx.raft_counters.messages_sent.add(1);
        self.attach_span_contexts(&mut message);
        let stamp = match kind {
            MessageType::MsgAppendResponse | MessageType::MsgHeartbeatResponse => self.bind(node, &message),
            _ => 0,
        };
        let is_vote = matches!(kind, MessageType::MsgRequestVote | MessageType::MsgRequestPreVote);
        let release = self.leadership.gift.as_ref().map(|(release, _)| *release).filter(|r| is_vote && r.term + 1 == message.term);
        let start = if is_vote { self.span_start() } else { Bytes::new() };
        let body = PacketBody::Raft { message: message.bytes().into(), stamp, release, start };
        self.send_to(node, ReplicaId(to), body, fx);
    }

    /// Followers learn what is committed from the next entry, which is one message and one answer less a commit. Where none comes, they learn it from a beat at the
    /// next tick. Splits are told at once: the right half begins to send before that.
    pub(super) fn tell_commit(&mut self) {
        let (id, raft) = (self.id.0, &self.raw.raft);
        let behind = |(peer, progress): (&u64, &raft::Progress)| *peer != id && progress.committed_index < raft.raft_log.committed;
        if !std::mem::take(&mut self.appended) && raft.prs().iter().any(behind) {
            self.raw.ping();
        }
    }

    /// Cuts the log: `flushed` is durable in applied state.
    pub(crate) fn truncate(&mut self, flushed: u64, fx: &mut Effects) {
        if self.broken || self.handle.is_none() {
            return;
        }
        self.handle.iter().for_each(|handle| handle.size.note_flushed(flushed));
        let mut cut = flushed.min(self.applied.index);
        if let Some(keep) = self.followers.keep_from {
            cut = cut.min(keep);
        }
        if !self.is_alone() {
            // A leader waits for its followers within bounds; a follower keeps as much, since it may lead next.
            let floor = cut.saturating_sub(self.ctx.config.log_keep_entries).max(self.raw.store().size_floor(cut));
            let slowest = match self.is_leader() {
                true => self.raw.raft.prs().iter().map(|(_, p)| p.matched).min().unwrap_or(cut),
                // Quiet: its leader has said that all who are there have everything.
                false if !self.activity.awake && !self.campaign.is_queued => cut,
                false => floor,
            };
            cut = cut.min(slowest.max(floor));
        }
        if let Err(error) = self.raw.mut_store().truncate(cut, &mut fx.log) {
            tracing::error!(range = %self.range, %error, "log not cut");
        }
    }

    /// Sends every waiter away.
    pub(super) fn fail_pending(&mut self) {
        for (_, pending) in std::mem::take(&mut self.pending) {
            pending.waiter.fail(ProposeError::Ambiguous(self.range));
        }
        for CatchUp { done, .. } in self.followers.waiting.drain(..) {
            let _ = done.send(Err(AdminError::Propose(ProposeError::Ambiguous(self.range))));
        }
    }

    /// Stops this replica for good (until the node restarts); the process goes on.
    pub(crate) fn stop(&mut self) {
        self.broken = true;
        self.activity.awake = false;
        self.leave_feed();
        self.fail_pending();
        if let Some(handle) = &self.handle {
            handle.set_gone();
            handle.set_leader(None);
            if handle.set_lease(None).is_some() || self.leadership.lease_of.is_some() {
                self.ctx.events.lease_ended(self.range);
            }
        }
        self.leadership.lease_of = None;
    }

    /// A request id for what replication proposes itself.
    pub(super) fn own_request(&mut self) -> RequestId {
        use rand::Rng as _;
        RequestId(self.rng.random())
    }

    /// The span that the replica covers.
    pub(super) fn span(&self) -> Option<&Span> {
        self.descriptor.as_deref().map(|d| &d.span)
    }
}
