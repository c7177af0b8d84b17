//! A replica as everybody but its worker sees it: a few shared cells, and the way to the worker.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use meridian_clock::controls::Control;
use meridian_clock::trace::{Span, SpanKind};
use meridian_clock::{Clock, Timestamp};
use meridian_storage::version::ActiveVersion;
use meridian_storage::{Key, Version};
use parking_lot::RwLock;
use smallvec::SmallVec;
use tokio::sync::{mpsc, oneshot};

use super::codec;
use super::compression::compress;
use super::context::{Context, RangeIds};
use super::heat::Heat;
use super::merge::Stage;
use super::sizes::Size;
use super::tally::Tally;
use super::worker::{ProposalKind, Request, WorkerMessage};
use crate::api::{
    AdminError, Applied, Command, Lease, NodeId, NotLeaseholder, ProposeError, RangeDescriptor, RangeId, RangeReplica, ReplicaId, Term,
};
use crate::closed::{Basis, Closed, Followers, Terms};
use crate::liveness::{Peer, quorum_end, solo_ahead};
use crate::load_pattern::Touched;
use crate::span_config::Closing;

/// Largest command, in encoded bytes. The transport and the log bound what one message may be.
pub const MAX_COMMAND_BYTES: usize = 32 << 20;

/// How long an administrative request may take.
pub(crate) const ADMIN_DEADLINE: Duration = Duration::from_secs(60);

/// A voter whose promise counts: `None` is the leader itself.
pub(crate) type Promiser = (Option<Arc<Peer>>, u64);

/// What a lease rests on.
#[derive(Debug)]
pub(crate) struct LeaseBasis {
    pub term: Term,
    pub low_water: Timestamp,
    /// The voters of the present configuration, and in joint consensus those of the outgoing one.
    pub voters: SmallVec<[Promiser; 8]>,
    pub outgoing: SmallVec<[Promiser; 8]>,
    /// The greatest end that anybody was told.
    reached: AtomicU64,
}

impl LeaseBasis {
    pub(crate) fn new(term: Term, low_water: Timestamp, voters: SmallVec<[Promiser; 8]>, outgoing: SmallVec<[Promiser; 8]>) -> Self {
        LeaseBasis { term, low_water, voters, outgoing, reached: AtomicU64::new(0) }
    }

    /// Up to where may be served now. It can also move back: a voter's process is a new one, whose promise does not count yet, or the voter stamps
    /// in an epoch of which the promise has not come yet, or the voters are others.
    pub(crate) fn expiration(&self, clock: &Clock) -> Timestamp {
        let end = self.promised(clock);
        if end.as_raw() > self.reached.load(Ordering::SeqCst) {
            self.reached.fetch_max(end.as_raw(), Ordering::SeqCst);
        }
        end
    }

    /// Up to where may ever have been served: what a vote waits for.
    pub(crate) fn served_until(&self, clock: &Clock) -> Timestamp {
        self.expiration(clock).max(Timestamp::from_raw(self.reached.load(Ordering::SeqCst)))
    }

    /// The same lease goes on, on another footing.
    pub(crate) fn continues(self, before: &LeaseBasis) -> Self {
        self.reached.fetch_max(before.reached.load(Ordering::SeqCst), Ordering::SeqCst);
        self
    }

    fn promised(&self, clock: &Clock) -> Timestamp {
        if Control::LeasePromise.is_off() {
            return clock.now().latest.plus(Duration::from_secs(1));
        }
        let end = |voters: &SmallVec<[Promiser; 8]>| {
            quorum_end(voters.iter().map(|(peer, epoch)| peer.as_ref().map_or(Timestamp::MAX, |p| p.promised(*epoch))).collect())
        };
        let end = end(&self.voters).min(end(&self.outgoing));
        if end < Timestamp::MAX {
            return end;
        }
        let now = clock.now();
        now.latest.plus(solo_ahead(now))
    }
}

/// The shared side of one replica.
pub struct ReplicaHandle {
    range: RangeId,
    replica: ReplicaId,
    node: NodeId,
    clock: Clock,
    version: ActiveVersion,
    worker: mpsc::Sender<WorkerMessage>,
    descriptor: RwLock<Arc<RangeDescriptor>>,
    lease: RwLock<Option<LeaseBasis>>,
    /// As commands say.
    closed: AtomicU64,
    /// As published for this range by the feed, at the latest time that it left.
    published: AtomicU64,
    sides: Arc<Closed>,
    /// Stopped, or about to be wiped: what can be read here is worth nothing.
    gone: AtomicBool,
    applied: AtomicU64,
    /// The node that leads, as far as known; 0 if none is.
    leader: AtomicU32,
    range_ids: Arc<RangeIds>,
    pub(crate) tally: Tally,
    pub(crate) heat: Heat,
    pub(crate) size: Size,
    closing: RwLock<Closing>,
    /// [`RangeReplica::set_has_readers`].
    has_readers: AtomicBool,
    /// Where the range stands in a merge.
    stage: RwLock<Option<Stage>>,
    /// Up to where may have been served or closed under a lease that was given up for a merge.
    served: AtomicU64,
}

impl fmt::Debug for ReplicaHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{} on {}", self.range, self.replica, self.node)
    }
}

impl ReplicaHandle {
    pub(crate) fn new(replica: ReplicaId, ctx: &Context, worker: mpsc::Sender<WorkerMessage>, descriptor: Arc<RangeDescriptor>) -> Self {
        ReplicaHandle {
            range: descriptor.id,
            replica,
            node: ctx.node,
            clock: ctx.clock.clone(),
            version: ctx.transport.version(),
            worker,
            descriptor: RwLock::new(descriptor),
            lease: RwLock::new(None),
            closed: AtomicU64::new(0),
            published: AtomicU64::new(0),
            sides: ctx.closed.clone(),
            gone: AtomicBool::new(false),
            applied: AtomicU64::new(0),
            leader: AtomicU32::new(0),
            range_ids: ctx.range_ids.clone(),
            tally: Tally::default(),
            heat: Heat::default(),
            size: Size::default(),
            closing: RwLock::default(),
            has_readers: AtomicBool::new(false),
            stage: RwLock::new(None),
            served: AtomicU64::new(0),
        }
    }

    /// This replica's id.
    pub(crate) fn replica_id(&self) -> ReplicaId {
        self.replica
    }

    /// The index of the last applied entry.
    pub fn applied_index(&self) -> u64 {
        self.applied.load(Ordering::Acquire)
    }

    /// The node that leads the range, as far as this replica knows.
    pub fn leader_hint(&self) -> Option<NodeId> {
        Some(NodeId(self.leader.load(Ordering::Acquire))).filter(|n| n.0 != 0)
    }

    pub(crate) fn set_applied(&self, index: u64, closed: Timestamp) {
        self.applied.store(index, Ordering::Release);
        self.closed.store(closed.as_raw(), Ordering::Release);
    }

    pub(crate) fn set_gone(&self) {
        self.gone.store(true, Ordering::SeqCst);
    }

    /// Says how the range closes timestamps while this replica leads. The reader of the span configs calls this after each change of them.
    pub(crate) fn set_closing(&self, closing: Closing) {
        if std::mem::replace(&mut *self.closing.write(), closing) != closing {
            self.update_feed(self.lease.read().as_ref());
        }
    }

    /// How the feed closes the range's timestamps now.
    pub(crate) fn feed_closing(&self) -> Closing {
        match self.closing() {
            Closing::Behind => Closing::Behind,
            _ if !self.version.allows(Version::LOCAL_READS) => Closing::Behind,
            Closing::OnDemand if self.has_readers.load(Ordering::Relaxed) => Closing::Ahead,
            Closing::OnDemand => Closing::Behind,
            closing => closing,
        }
    }

    fn followers(&self) -> Followers {
        let mut followers: Followers = self.descriptor.read().replicas.iter().map(|r| r.node).filter(|node| *node != self.node).collect();
        followers.sort_unstable();
        followers
    }

    /// `None`: the range cannot be in the feed. The caller holds the lock of the lease, so the terms cannot be outdated when the feed gets them.
    fn feed_terms(&self, lease: Option<&LeaseBasis>) -> Option<Terms> {
        let lease = lease.filter(|lease| lease.outgoing.is_empty())?;
        let mut basis: Basis = lease.voters.iter().filter_map(|(peer, epoch)| Some((peer.as_ref()?.node, *epoch))).collect();
        basis.sort_unstable();
        Some(Terms { basis, followers: self.followers(), closing: self.feed_closing() }).filter(|terms| !terms.followers.is_empty())
    }

    /// A5: the feed follows every change of what the lease rests on.
    fn update_feed(&self, lease: Option<&LeaseBasis>) {
        self.sides.feed.change_terms(self.range, || self.feed_terms(lease), &self.published);
    }

    /// Takes the range out of the feed.
    pub(crate) fn leave_feed(&self) {
        self.sides.feed.leave(self.range, &self.published);
    }

    /// Notes that the feed has published up to `closed`.
    pub(crate) fn note_published(&self, closed: Timestamp) {
        self.published.fetch_max(closed.as_raw(), Ordering::SeqCst);
    }

    /// Remembers what other nodes have published for this range so far.
    pub(crate) fn keep_published(&self) {
        self.note_published(self.sides.inlet.closed(self.range, self.applied_index()));
    }

    /// The latest published timestamp that this replica remembers.
    pub(crate) fn published(&self) -> Timestamp {
        Timestamp::from_raw(self.published.load(Ordering::SeqCst))
    }

    pub(crate) fn set_leader(&self, node: Option<NodeId>) {
        self.leader.store(node.map_or(0, |n| n.0), Ordering::Release);
    }

    /// Where the range stands in a merge.
    pub(crate) fn stage(&self) -> Option<Stage> {
        self.stage.read().clone()
    }

    pub(crate) fn set_stage(&self, stage: Option<Stage>) {
        *self.stage.write() = stage;
    }

    /// Up to where may have been served or closed under leases that this replica gave up for a merge.
    pub(crate) fn served(&self) -> Timestamp {
        Timestamp::from_raw(self.served.load(Ordering::SeqCst))
    }

    pub(crate) fn note_served(&self, until: Timestamp) {
        self.served.fetch_max(until.as_raw(), Ordering::SeqCst);
    }

    pub(crate) fn set_descriptor(&self, descriptor: Arc<RangeDescriptor>) {
        *self.descriptor.write() = descriptor;
    }

    /// Replaces the lease; answers with the one that was there.
    pub(crate) fn set_lease(&self, basis: Option<LeaseBasis>) -> Option<LeaseBasis> {
        let mut lease = self.lease.write();
        self.leave_feed();
        std::mem::replace(&mut *lease, basis)
    }

    /// The term of the lease held.
    pub(crate) fn lease_term(&self) -> Option<Term> {
        self.lease.read().as_ref().map(|b| b.term)
    }

    /// Up to where the lease held may ever have been served under, whether that has passed or not.
    pub(crate) fn served_until(&self) -> Option<Timestamp> {
        self.lease.read().as_ref().map(|b| b.served_until(&self.clock))
    }

    /// Counts the promises of `peer` in `epoch` from now on.
    pub(crate) fn count_promise(&self, peer: NodeId, epoch: u64) {
        let mut lease = self.lease.write();
        if let Some(basis) = &mut *lease {
            for (voter, counted) in basis.voters.iter_mut().chain(basis.outgoing.iter_mut()) {
                if voter.as_ref().is_some_and(|p| p.node == peer) {
                    *counted = epoch;
                }
            }
        }
        self.update_feed(lease.as_ref());
    }

    /// Replaces the voters under a standing lease.
    pub(crate) fn set_voters(&self, voters: SmallVec<[Promiser; 8]>, outgoing: SmallVec<[Promiser; 8]>) {
        let mut lease = self.lease.write();
        if let Some(basis) = &mut *lease {
            basis.voters = voters;
            basis.outgoing = outgoing;
        }
        self.update_feed(lease.as_ref());
    }

    pub(crate) fn not_leaseholder(&self) -> NotLeaseholder {
        NotLeaseholder { range: self.range, leader: self.leader_hint().filter(|n| *n != self.node) }
    }

    /// Sends an administrative request to the worker and waits for its answer.
    pub(crate) async fn admin<T>(&self, make: impl FnOnce(oneshot::Sender<Result<T, AdminError>>) -> Request) -> Result<T, AdminError> {
        self.admin_within(ADMIN_DEADLINE, make).await
    }

    /// The same with a deadline of its own.
    pub(crate) async fn admin_within<T>(
        &self,
        deadline: Duration,
        make: impl FnOnce(oneshot::Sender<Result<T, AdminError>>) -> Request,
    ) -> Result<T, AdminError> {
        let (done, answer) = oneshot::channel();
        let message = WorkerMessage::Request { range: self.range, request: make(done) };
        self.worker.send(message).await.map_err(|_| AdminError::Invalid("this node is stopping".into()))?;
        match tokio::time::timeout(deadline, answer).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) | Err(_) => Err(AdminError::Propose(ProposeError::Ambiguous(self.range))),
        }
    }

    fn send_proposal(&self, lease: &Lease, command: Command, mode: ProposalMode) -> BoxFuture<'static, Result<Applied, ProposeError>> {
        let kind = ProposalKind::of(&command.batch);
        let mut payload = match codec::encode_command(&command, lease.span_epoch) {
            Ok(payload) if payload.len() <= MAX_COMMAND_BYTES => compress(payload, &command.batch, self.version.get()),
            Ok(_) => return futures::future::ready(Err(ProposeError::Overloaded(self.range))).boxed(),
            Err(error) => return futures::future::ready(Err(error.into())).boxed(),
        };
        if mode == ProposalMode::Ingest && self.version.allows(Version::LARGE_CLUSTERS) {
            payload.insert(0, codec::INGESTED);
        }
        let span = Span::child("raft.replicate", SpanKind::Internal).with_number("meridian.range.id", self.range.0);
        let (done, answer) = oneshot::channel();
        let request = Request::Propose { term: lease.term, payload, kind, is_urgent: mode == ProposalMode::Urgent, done };
        // Sent before the future is first polled, so that one caller's proposals keep their order.
        match self.worker.try_send(WorkerMessage::Request { range: self.range, request: request.traced_by(&span) }) {
            Ok(()) => {}
            Err(mpsc::error::TrySendError::Full(_)) => return futures::future::ready(Err(ProposeError::Overloaded(self.range))).boxed(),
            Err(mpsc::error::TrySendError::Closed(_)) => return futures::future::ready(Err(self.not_leaseholder().into())).boxed(),
        }
        let range = self.range;
        async move {
            let _span = span;
            answer.await.unwrap_or(Err(ProposeError::Ambiguous(range)))
        }
        .boxed()
    }
}

/// The method of [`RangeReplica`] that a command came through.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ProposalMode {
    Plain,
    Urgent,
    Ingest,
}

#[async_trait]
impl RangeReplica for ReplicaHandle {
    fn range_id(&self) -> RangeId {
        self.range
    }

    fn descriptor(&self) -> Arc<RangeDescriptor> {
        self.descriptor.read().clone()
    }

    fn lease(&self) -> Result<Lease, NotLeaseholder> {
        let lease = self.lease.read();
        let Some(basis) = &*lease else { return Err(self.not_leaseholder()) };
        let expiration = basis.expiration(&self.clock);
        if expiration <= self.clock.now().earliest {
            // Cut off from its quorum, it leads in name only; nobody knows a better address yet.
            return Err(NotLeaseholder { range: self.range, leader: None });
        }
        Ok(Lease { term: basis.term, low_water: basis.low_water, expiration, span_epoch: self.descriptor.read().span_epoch })
    }

    fn leader(&self) -> Option<NodeId> {
        self.leader_hint()
    }

    fn closed_timestamp(&self) -> Timestamp {
        if self.gone.load(Ordering::SeqCst) {
            return Timestamp::ZERO;
        }
        let closed = Timestamp::from_raw(self.closed.load(Ordering::Acquire));
        // A leader that has lost its quorum can still read what it has closed for its followers.
        let has_led = self.lease.read().is_some();
        let own = if has_led && self.lease().is_err() { self.sides.feed.closed(self.range) } else { Timestamp::ZERO };
        // In this order: a timestamp is remembered before the inlet forgets it.
        let received = self.sides.inlet.closed(self.range, self.applied_index());
        closed.max(received).max(self.published()).max(own)
    }

    fn leave_idle(&self) -> Timestamp {
        self.leave_feed();
        // If the worker is too busy to hear of it the range is not forgotten: the proposal that mostly follows wakes it as well.
        let _ = self.worker.try_send(WorkerMessage::Request { range: self.range, request: Request::Stir });
        self.published()
    }

    fn request_leader(&self) {
        // The request that waits asks again.
        let _ = self.worker.try_send(WorkerMessage::Request { range: self.range, request: Request::Leader });
    }

    fn enter_idle(&self) {
        let lease = self.lease.read();
        self.sides.feed.join(self.range, self.applied_index(), || self.feed_terms(lease.as_ref()), &self.published);
    }

    fn closing(&self) -> Closing {
        *self.closing.read()
    }

    fn set_has_readers(&self, has_readers: bool) {
        if self.has_readers.swap(has_readers, Ordering::Relaxed) != has_readers {
            self.update_feed(self.lease.read().as_ref());
        }
    }

    fn leads(&self) -> Option<SmallVec<[(NodeId, Duration); 4]>> {
        let descriptor = self.descriptor();
        let voters: Followers = descriptor.replicas.iter().filter(|r| r.role.votes() && r.node != self.node).map(|r| r.node).collect();
        self.version.allows(Version::LOCAL_READS).then(|| self.sides.delays.leads(&voters, &self.followers(), self.sides.allowance))
    }

    fn asked_by(&self, gateway: NodeId) -> bool {
        self.heat.wants(self.tally.count(gateway))
    }

    fn asked_for(&self, touched: Touched) {
        self.heat.note(touched);
    }

    fn propose(&self, lease: &Lease, command: Command) -> BoxFuture<'static, Result<Applied, ProposeError>> {
        self.send_proposal(lease, command, ProposalMode::Plain)
    }

    fn propose_urgent(&self, lease: &Lease, command: Command) -> BoxFuture<'static, Result<Applied, ProposeError>> {
        self.send_proposal(lease, command, ProposalMode::Urgent)
    }

    fn propose_ingest(&self, lease: &Lease, command: Command) -> BoxFuture<'static, Result<Applied, ProposeError>> {
        self.send_proposal(lease, command, ProposalMode::Ingest)
    }

    async fn split(&self, key: Key) -> Result<(), AdminError> {
        if self.descriptor().span.start == key {
            return Ok(());
        }
        let right = self.range_ids.next().await.map_err(ProposeError::Storage)?;
        self.admin(|done| Request::Split { key, right, done }).await
    }

    async fn transfer_lease(&self, to: NodeId) -> Result<(), AdminError> {
        self.admin(|done| Request::Transfer { to, done }).await
    }
}

#[cfg(test)]
mod tests {
    use meridian_clock::Entropy;
    use tokio::time::Instant;

    use super::*;
    use crate::liveness::{LivenessConfig, LivenessMessage, Peers};
    use crate::transport::simulated::SimulatedTime;

    #[tokio::test(start_paused = true)]
    async fn a_lease_that_shrinks_is_over_when_all_that_it_reached_is() {
        let clock = Clock::new(SimulatedTime::start().clock(Duration::ZERO)).unwrap();
        let peers = Peers::new(clock.clone(), LivenessConfig::default(), Duration::ZERO, &Entropy::seeded(1));
        let ours = peers.message(NodeId(2), Instant::now(), &Closed::default(), false).incarnation;
        let word = |incarnation, promise| LivenessMessage {
            incarnation,
            promise,
            to_incarnation: ours,
            duration_micros: 1,
            width_micros: 0,
            missing: Vec::new(),
            refuses_you: false,
            closed: None,
            closed_upto: (0, 0, 0),
        };
        let (soon, later) = (clock.now().latest.plus(Duration::from_millis(10)), clock.now().latest.plus(Duration::from_millis(400)));
        peers.heard(NodeId(2), &word(7, Some((5, later))), Instant::now());
        peers.heard(NodeId(3), &word(8, Some((6, soon))), Instant::now());
        let voters = || SmallVec::from_iter([(None, 0), (Some(peers.peer(NodeId(2))), 5), (Some(peers.peer(NodeId(3))), 6)]);
        let lease = LeaseBasis::new(Term(7), Timestamp::ZERO, voters(), SmallVec::new());
        assert_eq!(lease.expiration(&clock), later);
        // The process of node 2 is a new one, which has promised nothing.
        peers.heard(NodeId(2), &word(9, None), Instant::now());
        assert_eq!(lease.expiration(&clock), soon, "nothing more is served on the word of the former process");
        assert_eq!(lease.served_until(&clock), later, "but it may have been");
        let again = LeaseBasis::new(Term(7), Timestamp::ZERO, voters(), SmallVec::new()).continues(&lease);
        assert_eq!((again.expiration(&clock), again.served_until(&clock)), (soon, later));
    }
}
