//! Answers what other nodes ask of this one.

use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::join_all;
use meridian_replication::api::{NodeId, NotLeaseholder, RangeId};
use meridian_storage::Version;
use meridian_storage::disk_reads::DiskReads;
use meridian_storage::mvcc::AttemptId;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::{ELECTION_PATIENCE, LOCK_CALL_TIMEOUT, NEWS_CHECK, Router, SendError, near, remote_reads, spans};
use crate::api::{KvError, LockInfo, SessionId};
use crate::attempt;
use crate::leaseholder::RangeState;
use crate::request::{Batch, Envelope, ONE_PHASE_REACH, Refusal, Request, Response};

/// How often a commit that is pushed is tried again where it has come to. Beyond that it lays intents, which keep their place (C9).
const PUSHES_HERE: u32 = 2;

/// The receiver of [`Envelope::ObjectLocks`], whose body the router does not decode.
#[async_trait]
pub(crate) trait ObjectLockService: Sync {
    /// Answers another gateway.
    async fn serve(&self, body: &[u8]) -> postcard::Result<Vec<u8>>;
    /// Takes a one-way message.
    fn hear(&self, body: &[u8]);
}

impl Router {
    /// Serves what came over the wire.
    pub(crate) async fn serve(&self, body: &[u8], object_locks: &dyn ObjectLockService) -> Result<Bytes, String> {
        let (envelope, trailer) = postcard::take_from_bytes::<Envelope>(body).map_err(|e| format!("malformed KV request: {e}"))?;
        let span = spans::serve(trailer);
        let answer = match envelope {
            Envelope::Batch(batch) => self.encode(DiskReads::of(pin!(span.scope(pin!(self.serve_batch(batch))))).await),
            Envelope::QueryBatch(mut batch) => {
                batch.header.is_query = true;
                self.encode(DiskReads::of(pin!(span.scope(pin!(Box::pin(self.serve_batch(batch)))))).await)
            }
            Envelope::Batches(batches) => {
                let answers = join_all(batches.into_iter().map(|batch| Box::pin(self.serve_batch(batch))));
                self.encode(DiskReads::of(pin!(span.scope(pin!(answers)))).await)
            }
            Envelope::DelegatedCommit { header, validations, writes } => {
                let answer = Box::pin(self.serve_commit(&header, &validations, &writes));
                self.encode(DiskReads::of(pin!(span.scope(pin!(answer)))).await)
            }
            Envelope::BatchWithRows { batch, mapping } => {
                let answer = Box::pin(self.serve_with_rows(batch, &mapping));
                self.encode(DiskReads::of(pin!(span.scope(pin!(answer)))).await)
            }
            Envelope::ClosedTimestamps => postcard::to_stdvec(&self.closed_timestamps()),
            Envelope::Lead(range) => postcard::to_stdvec(&self.leaseholders.by_id(range).map(|state| self.leaseholders.lead(&state))),
            Envelope::Leads => postcard::to_stdvec(&self.leads_here()),
            Envelope::Lags => postcard::to_stdvec(&self.lags_here()),
            Envelope::ReadCounts { are_recent } => postcard::to_stdvec(&self.counts_here(are_recent)),
            Envelope::PollCommits { after, until } => postcard::to_stdvec(&Box::pin(self.leaseholders.poll_all(after, until)).await),
            Envelope::Call(body) => Ok(self.answer_call(body).await),
            Envelope::GroupRequests { .. } | Envelope::FollowerReads { .. } => return Err("a one-way message came as a KV request".into()),
            Envelope::Nearby(batch) => postcard::to_stdvec(&self.wait_for_nearby(&batch.header, &batch.request).await.and_then(Result::ok)),
            Envelope::Alive(attempts) => postcard::to_stdvec(&attempts.iter().map(|a| self.registry.is_alive(*a)).collect::<Vec<_>>()),
            Envelope::ObjectLocks(body) => object_locks.serve(&body).await,
            Envelope::Locks => postcard::to_stdvec(&self.leaseholders.inventory()),
            Envelope::Sessions(attempts) => postcard::to_stdvec(&attempts.iter().map(|a| self.registry.session_of(*a)).collect::<Vec<_>>()),
            Envelope::Relay { to, body } => postcard::to_stdvec(&self.links.pass_on(to, body).await),
            Envelope::RelayCall { to, body, timeout_ms } => {
                let timeout = Duration::from_millis(timeout_ms).min(LOCK_CALL_TIMEOUT);
                postcard::to_stdvec(&Box::pin(self.links.relay_call(to, body, timeout)).await)
            }
            Envelope::Node(message) => {
                self.registry.hear(message, self);
                Ok(Vec::new())
            }
        };
        answer.map(Bytes::from).map_err(|e| format!("encoding an answer: {e}"))
    }

    fn encode(&self, (answer, reads): (impl Serialize, DiskReads)) -> postcard::Result<Vec<u8>> {
        let answer = postcard::to_stdvec(&answer)?;
        if self.all_know(Version::LARGE_CLUSTERS) { remote_reads::append(answer, reads) } else { Ok(answer) }
    }

    /// A panic fails a read at once. A write may have taken effect before it, so its sender has to find out, as after a lost answer.
    async fn serve_batch(&self, batch: Batch) -> Result<Response, Refusal> {
        let is_read = matches!(batch.request, Request::Get { .. } | Request::Scan(_) | Request::Scans { .. });
        AssertUnwindSafe(pin!(self.serve_parts(batch))).catch_unwind().await.unwrap_or_else(|_| {
            let message = format!("a read panicked on {}; that node's log has the details", self.node);
            Err(if is_read { Refusal::Kv(KvError::Internal(message)) } else { Refusal::NotAnswered(self.node) })
        })
    }

    async fn serve_parts(&self, batch: Batch) -> Result<Response, Refusal> {
        match batch.request.detach() {
            (Request::CheckedOnePhase { elsewhere, mut at, writes, reads }, attachment) => {
                let (header, reach, mut pushes) = (batch.header, at.plus(ONE_PHASE_REACH), 0);
                loop {
                    for (range, part) in &elsewhere {
                        let request = Request::Validate { reads: part.clone(), at };
                        let check = Batch { range: *range, header, request, forward: false };
                        Box::pin(self.serve_one(check)).await.map_err(|refusal| self.of_another(*range, refusal))?;
                    }
                    let request = Request::OnePhase { at, writes: writes.clone(), reads: reads.clone(), remote_reads: true };
                    let request = request.attach(attachment.clone());
                    match self.serve_one(Batch { range: batch.range, header, request, forward: batch.forward }).await? {
                        // Somebody has read there meanwhile. It is no trip from here to look at the other reads again.
                        Response::Pushed(to) if pushes < PUSHES_HERE && to <= reach.min(self.clock.now().latest) => {
                            (at, pushes) = (to, pushes + 1)
                        }
                        answer => return Ok(answer),
                    }
                }
            }
            (request, attachment) => self.serve_one(Batch { request: request.attach(attachment), ..batch }).await,
        }
    }

    /// Turns a refusal of this node's range into one for the sender, which has asked another range for something. `Unsettled` makes sense only to a sender that
    /// asked this range itself.
    fn of_another(&self, range: RangeId, refusal: Refusal) -> Refusal {
        match refusal {
            Refusal::Unsettled { .. } => Refusal::NotLeaseholder(NotLeaseholder { range, leader: Some(self.node) }),
            other => other,
        }
    }

    pub(super) async fn serve_one(&self, batch: Batch) -> Result<Response, Refusal> {
        if let Some(state) = self.leaseholders.by_id(batch.range) {
            return self.execute_for_other(&state, &batch).await;
        }
        let refusal = |leader| Refusal::NotLeaseholder(meridian_replication::api::NotLeaseholder { range: batch.range, leader });
        let Some(replica) = self.host.replica(batch.range) else { return Err(self.taken_in(&batch).unwrap_or_else(|| refusal(None))) };
        // An election is under way, or this node has won it and its lease begins with the first entry that is through: a refusal would cost the sender
        // a round trip or two, and the answer is a moment away.
        let until = Instant::now() + ELECTION_PATIENCE;
        replica.request_leader();
        while self.leader_of(&*replica).is_none() && Instant::now() < until {
            sleep(NEWS_CHECK).await;
        }
        if let Some(state) = self.leaseholders.by_id(batch.range) {
            return self.execute_for_other(&state, &batch).await;
        }
        let leader = replica.lease().err().and_then(|e| e.leader).filter(|n| !self.host.is_lost(*n));
        match leader {
            Some(leader) if batch.forward && leader != self.node && !self.links.is_unreached(leader) => self.pass_on(leader, batch).await,
            _ => Err(refusal(leader)),
        }
    }

    /// Does what another node asks. Whoever only looks has the range close timestamps ahead, where that is wished.
    async fn execute_for_other(&self, state: &Arc<RangeState>, batch: &Batch) -> Result<Response, Refusal> {
        if near::is_plain(&batch.request) {
            self.leaseholders.read_elsewhere(state);
        }
        let span = spans::execute(batch.range, &batch.request);
        let answer = span.scope(pin!(self.leaseholders.execute(state, &batch.header, &batch.request))).await;
        if matches!(answer, Err(Refusal::NotLeaseholder(_))) {
            state.replica.request_leader();
        }
        answer
    }

    /// Passes a request on to the leaseholder that its sender cannot reach.
    async fn pass_on(&self, leader: NodeId, batch: Batch) -> Result<Response, Refusal> {
        let range = batch.range;
        match self.call_replica(leader, Batch { forward: false, ..batch }).await {
            Ok(answer) => answer,
            Err(SendError::NoAnswer(_)) => Err(Refusal::NotAnswered(leader)),
            Err(SendError::Kv(e)) => Err(Refusal::Kv(e)),
            Err(_) => Err(Refusal::NotLeaseholder(meridian_replication::api::NotLeaseholder { range, leader: None })),
        }
    }

    /// One-way messages.
    pub(crate) fn hear(&self, body: &[u8], object_locks: &dyn ObjectLockService) {
        match postcard::from_bytes::<Envelope>(body) {
            Ok(Envelope::Node(message)) => self.registry.hear(message, self),
            Ok(Envelope::Relay { to, body }) => self.links.pass_on_message(to, body),
            Ok(Envelope::ObjectLocks(body)) => object_locks.hear(&body),
            Ok(Envelope::GroupRequests { gateway, requests }) => self.host.note_group_requests(gateway, &requests),
            Ok(Envelope::FollowerReads { gateway, reads }) => self.host.note_follower_reads(gateway, &reads),
            Ok(_) => tracing::warn!("a KV request came as a one-way message"),
            Err(e) => tracing::warn!(error = %e, "malformed KV message"),
        }
    }

    /// Locks held and waited for on all nodes that answer, with the sessions that they belong to.
    pub(crate) async fn locks(&self) -> Vec<LockInfo> {
        let others: Vec<NodeId> = self.directory.nodes().iter().map(|n| n.id).filter(|n| *n != self.node).collect();
        let mut all = self.leaseholders.inventory();
        let answers = join_all(others.iter().map(|node| self.question::<Vec<LockInfo>>(*node, &Envelope::Locks))).await;
        all.extend(answers.into_iter().flatten().flatten());
        let mut asked: std::collections::BTreeMap<NodeId, Vec<AttemptId>> = Default::default();
        for attempt in all.iter().flat_map(|l| l.waits_for.iter().chain([&l.attempt])) {
            asked.entry(attempt::coordinator(*attempt)).or_default().push(*attempt);
        }
        let sessions_of = |(node, mut attempts): (NodeId, Vec<AttemptId>)| async move {
            attempts.sort();
            attempts.dedup();
            let answer = match node == self.node {
                true => Some(attempts.iter().map(|a| self.registry.session_of(*a)).collect()),
                false => self.question::<Vec<SessionId>>(node, &Envelope::Sessions(attempts.clone())).await,
            };
            attempts.into_iter().zip(answer.unwrap_or_default())
        };
        let sessions: std::collections::BTreeMap<AttemptId, SessionId> =
            join_all(asked.into_iter().map(sessions_of)).await.into_iter().flatten().collect();
        for lock in &mut all {
            lock.session = sessions.get(&lock.attempt).copied().unwrap_or_default();
            lock.blocked_by = lock.waits_for.iter().filter_map(|a| sessions.get(a)).copied().filter(|s| *s != SessionId::NONE).collect();
        }
        all
    }
}
