//! Optimistic checks: the transaction goes on with a known value while its leaseholder verifies it. SQL does so with the version of the catalog.
//!
//! A statement at a gateway far from the catalog's range would wait for two trips: one to learn that the catalog has not changed, and one to do its work.
//! Instead both go at once:
//!
//! ```text
//!   presume(version = 7) ──▶ catalog's leaseholder, at read_ts ───────────┐
//!   plan with version 7, read the rows ──▶ their leaseholders ──▶ rows    │
//!   confirm()  ◀──────────────────────────────────────────────────────────┘    only then may the rows be shown
//! ```
//! **Why it is safe.** The version is read at the very snapshot of the rows, and a read closes its past (C2). So it makes no difference whether the
//! version is looked at before the rows or after them.
//!
//! A transaction that writes need not wait for the answer: its commit validates in any case what it relies on (C3). Until then nothing that was only
//! presumed counts as seen.

use std::pin::pin;

use meridian_clock::Timestamp;
use meridian_clock::trace::{Span, SpanKind};
use meridian_storage::Key;
use tokio::task::JoinHandle;

use super::Txn;
use crate::api::{Fingerprint, Known, KvError, Trips};
use crate::request::{PointGet, Request, Response};
use crate::router::unexpected;

/// Something that is being looked at.
#[derive(Debug)]
pub(super) struct PendingCheck {
    pub key: Key,
    value: Option<Fingerprint>,
    at: Timestamp,
    /// With what it has taken.
    answer: JoinHandle<Result<(Response, Trips), KvError>>,
    /// What had been waited for before.
    before: Trips,
}

impl Txn {
    pub(super) fn presume_now(&mut self, known: &Known) -> bool {
        if self.options.as_of.is_some() || self.presumed.is_some() || self.forced_lock().is_some() || self.buffer.writes(&known.key) {
            return false;
        }
        let router = self.gateway.router.clone();
        // Here it is read at once.
        let Some(route) = router.route_now(&known.key).filter(|route| !route.is_local()) else { return false };
        let (key, header) = (known.key.clone(), self.header());
        let asking = router.clone();
        let span = Span::child("optimistic_check", SpanKind::Internal);
        let answer = router.tasks.spawn(async move {
            let get = Request::Get { gets: vec![PointGet { key: key.clone(), lock: None }] };
            if asking.may_be_near(&route, &header, &get)
                && let Some(response) = span.scope(pin!(asking.read_in_region(&route, &header, &get))).await
            {
                return Ok((response, Trips { nodes: 1, regions: 0 }));
            }
            let trips = asking.distance(&route);
            span.scope(pin!(asking.ask(&key, &header, &get))).await.map(|response| (response, trips))
        });
        self.presumed =
            Some(PendingCheck { key: known.key.clone(), value: known.value, at: self.read_ts, answer, before: self.stats.trips });
        true
    }

    pub(super) async fn confirm_now(&mut self) -> Result<bool, KvError> {
        let Some(presumed) = self.presumed.take() else { return Ok(true) };
        let (response, trips) = presumed.answer.await.map_err(|_| KvError::Unavailable("the node is stopping".into()))??;
        self.also_waited(presumed.before.and(trips).since(self.stats.trips));
        let Response::Points(mut replies) = response else { return Err(unexpected(&response)) };
        let Some(reply) = replies.pop() else { return Err(KvError::Internal("a point read without an answer".into())) };
        self.seen = self.seen.max(reply.version.map_or(Timestamp::ZERO, |(ts, _)| ts));
        self.check_kept(presumed.at)?;
        let right = reply.value.as_ref().map(|value| Fingerprint::of(Some(value))) == presumed.value;
        if right {
            self.reads.relied_at(presumed.at);
        }
        self.presumed_wrongly |= !right;
        Ok(right)
    }
}
