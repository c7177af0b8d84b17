//! The parallel commit: intents in all ranges at once, and beside them a record that lists them. When all of them are there at the record's timestamp or below, the transaction has
//! committed.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use meridian_clock::Timestamp;
use meridian_storage::Key;

use super::delegated::Delegation;
use super::progress::{Intents, Progress};
use super::{Commit, Round, Txn};
use crate::api::KvError;
use crate::request::{Header, Request, Response, Write};
use crate::router::{Route, Router, SendError, unexpected};

/// Bytes of writes per request.
const CHUNK_BYTES: usize = 256 << 10;
/// Writes from which on a request takes a turn of its own.
const LARGE_CHUNK: usize = 256;
/// A staging record lists at most so many bytes of keys. A transaction with more writes its intents first and then commits by its record alone:
/// a round trip more, on one that takes many anyway.
const STAGED_KEYS_BYTES: usize = 256 << 10;
/// Requests of one transaction under way at once.
const PARALLEL_MAX: usize = 16;
/// How often a commit that takes long gives a sign of life.
const HEARTBEAT_EVERY: Duration = Duration::from_millis(500);

/// A request of one round.
struct Part {
    route: Route,
    request: Request,
    of: Asked,
}

/// What a request asks for.
struct Asked {
    /// Intents of these writes.
    writes: Vec<usize>,
    /// The staging record.
    stages: bool,
}

impl Commit<'_> {
    /// Whether the record alone commits, after all intents are in place.
    pub(super) fn is_by_record(&self) -> bool {
        self.after_bulk_load || self.is_detached || self.writes.iter().map(|write| write.key.len() + 2).sum::<usize>() > STAGED_KEYS_BYTES
    }
}

impl Txn {
    /// One round: asks for all intents that are missing, and for the record.
    pub(super) async fn write_intents(
        &mut self,
        groups: Vec<(Route, Vec<usize>)>,
        commit: &Commit<'_>,
        at: Timestamp,
        progress: &mut Progress,
        delegation: Option<Delegation>,
    ) -> Result<Round, KvError> {
        self.enter();
        let intents = progress.begin_intents(commit.writes.len());
        let by_record = commit.is_by_record();
        let delegation = delegation.zip(groups.first().map(|(route, _)| route.clone()));
        let parts = self.parts(groups, commit, at, by_record || intents.is_staged_at(at), intents);
        self.went(parts.iter().map(|part| &part.route));
        let answers = match delegation {
            None => self.send_parts(parts, commit.anchor).await.map(Some),
            Some((delegation, route)) => {
                let (requests, asked): (Vec<Request>, Vec<Asked>) = parts.into_iter().map(|part| (part.request, part.of)).unzip();
                let answers = Box::pin(self.send_delegated(delegation, at, (&route, requests))).await;
                answers.map(|answers| answers.map(|answers| asked.into_iter().zip(answers.into_iter().map(Ok)).collect()))
            }
        };
        let Some(answers) = answers.inspect_err(|_| intents.unanswered())? else {
            intents.unanswered();
            return Ok(Round::Again);
        };
        self.stats.replications += 1;
        let answers = answers.into_iter().map(|(asked, answer)| (asked, answer.map(|response| self.without_stamp(response)))).collect();
        match take_answers(answers, at, intents)? {
            Some(round) => Ok(round),
            None if intents.is_complete() && by_record => self.commit_record(commit.anchor, at, intents).await,
            None if intents.is_complete() && intents.is_staged_at(at) => Ok(Round::Committed(at)),
            None => Ok(Round::Again),
        }
    }

    /// The requests of a round. `staged`: the record needs none.
    fn parts(
        &mut self,
        groups: Vec<(Route, Vec<usize>)>,
        commit: &Commit<'_>,
        at: Timestamp,
        mut staged: bool,
        intents: &Intents,
    ) -> Vec<Part> {
        let keys = || -> Vec<Key> { commit.writes.iter().map(|write| write.key.clone()).collect() };
        let anchor = commit.anchor;
        let mut parts = Vec::new();
        for (route, of_range) in groups {
            let missing: Vec<usize> = of_range.into_iter().filter(|write| !intents.has(*write)).collect();
            self.count(&route);
            for chunk in chunks(&missing, commit.writes) {
                // The record travels with the first intents of its own range.
                let stages = !staged && route.span.contains(anchor);
                staged |= stages;
                let writes = chunk.iter().map(|write| commit.writes[*write].clone()).collect();
                let request = self.with_records(Request::Intents { at, anchor: anchor.clone(), writes, stage: stages.then(keys) });
                parts.push(Part { route: route.clone(), request, of: Asked { writes: chunk, stages } });
            }
            if !staged && route.span.contains(anchor) {
                staged = true;
                let request = self.with_records(Request::Stage { at, anchor: anchor.clone(), keys: keys() });
                parts.push(Part { route, request, of: Asked { writes: Vec::new(), stages: true } });
            }
        }
        parts
    }

    /// Sends the requests of a round and waits for all answers.
    async fn send_parts(&self, parts: Vec<Part>, anchor: &Key) -> Result<Vec<(Asked, Result<Response, SendError>)>, KvError> {
        let (router, header) = (self.gateway.router.clone(), self.header());
        let is_small = parts.len() <= PARALLEL_MAX && parts.iter().all(|part| part.of.writes.len() < LARGE_CHUNK);
        self.guarded(pin!(async {
            let sending = async {
                Ok(if is_small {
                    send_at_once(&router, &header, parts).await
                } else {
                    Box::pin(send_in_turn(&router, &header, parts)).await
                })
            };
            tokio::select! {
                biased;
                answers = sending => answers,
                () = heartbeat(&router, &header, anchor) => Ok(Vec::new()),
            }
        }))
        .await
    }

    /// All intents are in place at or below `at`: the record decides.
    async fn commit_record(&mut self, anchor: &Key, at: Timestamp, intents: &mut Intents) -> Result<Round, KvError> {
        let (router, header) = (self.gateway.router.clone(), self.header());
        let route = router.route(anchor).await?;
        self.went([&route]);
        self.stats.replications += 1;
        let request = self.with_records(Request::CommitRecord { at, anchor: anchor.clone() });
        match router.send(&route, &header, request).await.map(|response| self.without_stamp(response)) {
            Ok(Response::Committed(at)) => Ok(Round::Committed(at)),
            Ok(Response::Pushed(to)) => Ok(Round::Pushed(to)),
            Ok(other) => Err(unexpected(&other)),
            Err(SendError::Kv(KvError::Overloaded(_)) | SendError::Stale) => Ok(Round::Again),
            Err(SendError::Kv(e)) => Err(e),
            Err(SendError::Unknown(_) | SendError::NoAnswer(_)) => {
                intents.unanswered();
                Ok(Round::Again)
            }
        }
    }
}

/// Sends one message to each node.
async fn send_at_once(router: &Router, header: &Header, parts: Vec<Part>) -> Vec<(Asked, Result<Response, SendError>)> {
    let (routes, (requests, asked)): (Vec<Route>, (Vec<Request>, Vec<Asked>)) =
        parts.into_iter().map(|Part { route, request, of }| (route, (request, of))).unzip();
    let answers = router.send_combined(header, routes.iter().zip(requests).collect()).await;
    asked.into_iter().zip(answers).collect()
}

/// Sends the requests in order, a few at a time: a big transaction must not fill every queue at once.
async fn send_in_turn(router: &Router, header: &Header, parts: Vec<Part>) -> Vec<(Asked, Result<Response, SendError>)> {
    // A request to this node is evaluated at once, some milliseconds for a full one, and all that are under way within one turn of this task. They
    // take turns, or other tasks, heartbeats among them, would wait for the thread meanwhile.
    let turns = &tokio::sync::Mutex::new(());
    let sends = parts.into_iter().map(|Part { route, request, of }| async move {
        if of.writes.len() >= LARGE_CHUNK {
            let _turn = turns.lock().await;
            tokio::task::yield_now().await;
        }
        let answer = router.send(&route, header, request).await;
        (of, answer)
    });
    futures::stream::iter(sends).buffered(PARALLEL_MAX).collect().await
}

/// Notes what the answers of a round say of the intents. `None`: whatever was asked for is there, at `at`.
fn take_answers(
    answers: Vec<(Asked, Result<Response, SendError>)>,
    at: Timestamp,
    intents: &mut Intents,
) -> Result<Option<Round>, KvError> {
    let (mut highest, mut again, mut failed) = (at, false, None);
    for (asked, answer) in answers {
        match answer {
            Ok(Response::Committed(at)) => return Ok(Some(Round::Committed(at))),
            Ok(Response::Landed) => {
                intents.hold(&asked.writes);
                if asked.stages {
                    intents.stage(at);
                }
            }
            Ok(Response::Pushed(to)) => {
                intents.hold(&asked.writes);
                highest = highest.max(to);
            }
            Ok(other) => failed = Some(unexpected(&other)),
            Err(SendError::Stale | SendError::Kv(KvError::Overloaded(_))) => again = true,
            Err(SendError::Kv(e)) => failed = Some(e),
            Err(SendError::Unknown(_) | SendError::NoAnswer(_)) => {
                intents.unanswered();
                again = true;
            }
        }
    }
    match failed {
        Some(error) => Err(error),
        None if highest > at => Ok(Some(Round::Pushed(highest))),
        None if again => Ok(Some(Round::Again)),
        None => Ok(None),
    }
}

/// Writes of one range in portions that fit a proposal.
fn chunks(of_range: &[usize], writes: &[Write]) -> Vec<Vec<usize>> {
    let (mut all, mut chunk, mut bytes) = (Vec::new(), Vec::new(), 0);
    for &i in of_range {
        let size = writes[i].key.len() + writes[i].value.as_ref().map_or(0, |v| v.len()) + 64;
        if bytes + size > CHUNK_BYTES && !chunk.is_empty() {
            all.push(std::mem::take(&mut chunk));
            bytes = 0;
        }
        bytes += size;
        chunk.push(i);
    }
    if !chunk.is_empty() {
        all.push(chunk);
    }
    all
}

/// Renews the sign of life in the record, for waiters that cannot reach this node. Ends when dropped.
async fn heartbeat(router: &Arc<Router>, header: &Header, anchor: &Key) {
    loop {
        tokio::time::sleep(HEARTBEAT_EVERY).await;
        let _ = router.ask(anchor, header, &Request::Heartbeat { anchor: anchor.clone() }).await;
    }
}
