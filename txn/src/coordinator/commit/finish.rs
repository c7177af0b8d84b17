//! What happens behind the client's back once a commit is decided (C5): the record becomes final, intents are resolved, the record is forgotten.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::try_join_all;
use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_storage::key::INDEX_PREFIX_BYTES;
use meridian_storage::mvcc::AttemptId;
use meridian_storage::{Key, Span};
use tokio::time::Instant;

use crate::api::KvError;
use crate::coordinator::bulk::UnderWay;
use crate::coordinator::{Gateway, Txn};
use crate::request::{Header, Request, Response};
use crate::router::{Backoff, Router, SendError, unexpected};

/// Intents resolved per request.
const RESOLVE_CHUNK: usize = 1024;
/// Spans of which the intents are resolved at the same time.
const SPANS_AT_ONCE: usize = 3;
/// After so many portions of a span, its resolution pauses for as long as each portion took.
const UNPACED_PORTIONS: usize = 16;

/// Where an attempt has laid intents.
#[derive(Default)]
pub(in crate::coordinator) struct Written {
    pub(crate) keys: Vec<Key>,
    /// These are many, and ascend.
    pub(crate) many: bool,
    /// The anchor may be no written key, so only the record tells of the commit.
    pub(crate) is_detached: bool,
    /// The spans that a bulk load has written.
    pub(crate) spans: Vec<Span>,
    /// Portions of a bulk load that may still be on their way.
    pub(crate) under_way: Vec<UnderWay>,
    /// Other writers probably wait for the anchor's row, so the commit is reported there before any intent is resolved (H1).
    pub(crate) hands_over: bool,
}

impl Txn {
    /// The record goes to its final state, then the intents are resolved, then the record is forgotten; all behind the client's back.
    pub(in crate::coordinator) fn finish_behind(&mut self, anchor: Key, written: Written, at: Option<Timestamp>) {
        if tokio::runtime::Handle::try_current().is_err() {
            return;
        }
        let (gateway, attempt) = (self.gateway.clone(), self.attempt);
        // Still alive for those who ask, until the intents are gone: they wait for the resolution instead of starting their own.
        self.live = None;
        let router = gateway.router.clone();
        router.registry.decide(attempt);
        // The report frees these locks. A writer that got them earlier would find an intent, and wait for its resolution.
        let kept: Vec<Span> = self.locked.extract_if(.., |span| written.hands_over && span.contains(&anchor)).collect();
        router.tasks.spawn(async move {
            if let Err(error) = finish(&gateway, attempt, &anchor, written, at).await {
                tracing::warn!(?attempt, %error, "resolving intents was left to those who meet them");
            }
            if !kept.is_empty() {
                gateway.router.release_locks(attempt, kept);
            }
            gateway.router.registry.leave(attempt);
        });
    }

    /// The transaction may or may not have committed. Settling its record finds out, behind the client's back.
    pub(super) fn recover_behind(&mut self, anchor: Key) {
        if tokio::runtime::Handle::try_current().is_err() {
            return;
        }
        let (router, attempt) = (self.gateway.router.clone(), self.attempt);
        router.registry.leave(attempt);
        self.live = None;
        let tasks = router.tasks.clone();
        tasks.spawn(async move {
            let _ = router.settle(attempt, &anchor, None, true, false).await;
        });
    }
}

async fn finish(gateway: &Arc<Gateway>, attempt: AttemptId, anchor: &Key, written: Written, at: Option<Timestamp>) -> Result<(), KvError> {
    let Written { keys, many, is_detached, mut spans, under_way, hands_over } = written;
    let (router, has_early_intents): (&Arc<Router>, _) = (&gateway.router, !spans.is_empty());
    let header = Header::new(attempt, Timestamp::ZERO);
    let mut backoff = Backoff::new();
    if Control::RecordFirst.is_off() {
        router.ask_all(&keys, &header, &|keys| Request::Resolve { target: attempt, at, keys }).await?;
    }
    // C5: the record first; the intents of the anchor's range in the same step.
    let with_record = loop {
        let route = router.route(anchor).await?;
        let here: Vec<Key> = keys.iter().filter(|k| route.span.contains(k)).take(RESOLVE_CHUNK).cloned().collect();
        let (request, resolved) = match at {
            Some(at) if hands_over => (Request::ReportCommit { anchor: anchor.clone(), at, keys: here }, Vec::new()),
            _ => (Request::Finish { anchor: anchor.clone(), at, keys: here.clone() }, here),
        };
        match router.send(&route, &header, request).await {
            Ok(Response::Done) => break resolved,
            // Recovery was faster and found it committed while we gave up: its word is final (C6).
            Ok(_) => return Ok(()),
            Err(SendError::Kv(e)) => return Err(e),
            Err(SendError::Stale | SendError::Unknown(_) | SendError::NoAnswer(_)) => {
                backoff.pause_at(router, anchor, "the range of the record does not answer").await?
            }
        }
    };
    let done: BTreeSet<Key> = with_record.into_iter().collect();
    let left: Vec<Key> = keys.into_iter().filter(|k| !done.contains(k)).collect();
    if many {
        spans.extend(spans_of(router, &left).await?);
    } else {
        for portion in left.chunks(RESOLVE_CHUNK) {
            router.ask_all(portion, &header, &|keys| Request::Resolve { target: attempt, at, keys }).await?;
        }
    }
    resolve_spans(router, &header, &spans, at).await?;
    if !under_way.is_empty() {
        // Only now: a portion may be waiting for somebody who waited for what has just been resolved. What it still laid goes too.
        futures::future::join_all(under_way).await;
        resolve_spans(router, &header, &spans, at).await?;
    }
    match at {
        Some(_) if has_early_intents || is_detached => gateway.forget_later(anchor.clone(), attempt),
        Some(_) => gateway.forget_behind(anchor.clone(), attempt),
        None => {}
    }
    Ok(())
}

/// Where many keys lie, which ascend: a stretch for those of one index in one range.
async fn spans_of(router: &Router, keys: &[Key]) -> Result<Vec<Span>, KvError> {
    let groups = router.group(&keys.iter().collect::<Vec<_>>()).await?;
    let of_one_index = |a: &usize, b: &usize| keys[*a].iter().zip(&keys[*b]).take(INDEX_PREFIX_BYTES).all(|(a, b)| a == b);
    let mut spans = Vec::new();
    for stretch in groups.iter().flat_map(|(_, of_range)| of_range.chunk_by(of_one_index)) {
        if let (Some(first), Some(last)) = (stretch.first(), stretch.last()) {
            spans.push(Span { start: keys[*first].clone(), end: Span::point(keys[*last].clone()).end });
        }
    }
    Ok(spans)
}

async fn resolve_spans(router: &Router, header: &Header, spans: &[Span], at: Option<Timestamp>) -> Result<(), KvError> {
    let request = |span| Request::ResolveSpan { target: header.attempt, at, span };
    // While one portion is applied, that of another index can be evaluated.
    for some in spans.to_vec().chunks_mut(SPANS_AT_ONCE) {
        try_join_all(some.iter_mut().map(|span| for_each_portion(router, header, span, &request, true))).await?;
    }
    Ok(())
}

/// Sends a request about the intents in `left` again and again, until nothing is left. `is_paced`: no client waits for it, so it pauses for other requests.
pub(in crate::coordinator) async fn for_each_portion(
    router: &Router,
    header: &Header,
    left: &mut Span,
    request: &(dyn Fn(Span) -> Request + Sync),
    is_paced: bool,
) -> Result<(), KvError> {
    let mut portions = 0;
    while !left.is_empty() {
        let begun = Instant::now();
        left.start = send_portion(router, header, left, request).await?;
        portions += 1;
        if is_paced && portions > UNPACED_PORTIONS {
            tokio::time::sleep(begun.elapsed()).await;
        }
    }
    Ok(())
}

/// Sends the request for the first portion of `span`; answers where the rest begins.
async fn send_portion(router: &Router, header: &Header, span: &Span, request: &(dyn Fn(Span) -> Request + Sync)) -> Result<Key, KvError> {
    let mut backoff = Backoff::new();
    loop {
        let route = router.route(&span.start).await?;
        let here = span.intersect(&route.span).filter(|here| here.start == span.start).unwrap_or_else(|| Span::point(span.start.clone()));
        let end = here.end.clone();
        match router.send(&route, header, request(here)).await {
            Ok(Response::Resolved(left)) => return Ok(left.map_or(end, |left| left.start)),
            Ok(other) => return Err(unexpected(&other)),
            Err(SendError::Kv(KvError::Overloaded(_)) | SendError::Stale | SendError::Unknown(_) | SendError::NoAnswer(_)) => {
                backoff.discount_long_try().pause(router, "a range does not answer").await?
            }
            Err(SendError::Kv(e)) => return Err(e),
        }
    }
}
