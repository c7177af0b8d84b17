//! The whole commit in one request: the leaseholder of all writes picks the timestamp, validates the reads in its range and writes, in one step.

use std::future::Future;
use std::pin::{Pin, pin};
use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_replication::api::RangeId;
use meridian_storage::{Key, Version};

use super::progress::Progress;
use super::{Round, Txn};
use crate::api::{KvError, RetryCause};
use crate::request::{Reads, Request, Response, Write};
use crate::router::{Route, SendError, unexpected};

/// How long a victim of a deadlock waits to hear what came of its commit.
const VERDICT_WAIT: Duration = Duration::from_secs(2);

impl Txn {
    /// `on_the_way`: whether reads may be looked at where the commit goes. That ends when they could not be.
    pub(super) async fn one_phase(
        &mut self,
        route: &Route,
        writes: &[Write],
        at: Timestamp,
        on_the_way: &mut bool,
        progress: &mut Progress,
    ) -> Result<Round, KvError> {
        // What was locked can mostly be written only above the hint. If there is nothing to validate but what the transaction relies on, it is cheaper to look at that up to
        // the hint than to be pushed and come back. Plain reads hold the more surely the lower the commit.
        let at = if self.reads.any_plain() { at } else { at.max(self.hint) };
        let router = self.gateway.router.clone();
        let surely_first = *on_the_way && !progress.is_ambiguous();
        // If only the schema was read elsewhere, it is mostly known to hold until now. Readers of the written rows then cost no second round.
        let is_bounded = self.reads.relies_on_any() && !self.reads.any_outside(&route.span) && router.all_know(Version::SPILLED_WRITES);
        if is_bounded {
            self.renew_relied(self.gateway.clock.now().latest.max(at));
            if let Some(delay) = self.far_delay {
                self.renew_relied(self.after_arrival(delay));
            }
        }
        self.renew_relied(at);
        // All reads that are not written, wherever; those here travel along, in case the leaseholder must push.
        let mut elsewhere = self.reads_at(Timestamp::MAX);
        // Reads that are too large for the request are validated before it, as those of other ranges are.
        let may_travel = route.is_local() || elsewhere.fit_one_request();
        let here = Reads {
            points: elsewhere.points.extract_if(.., |p| may_travel && route.span.contains(&p.key)).collect(),
            spans: elsewhere.spans.extract_if(.., |s| may_travel && route.span.covers(&s.span)).collect(),
        };
        let due = Reads {
            points: elsewhere.points.iter().filter(|p| p.valid_at < at).cloned().collect(),
            spans: elsewhere.spans.iter().filter(|s| s.valid_at < at).cloned().collect(),
        };
        // All of them go along, not only those that are due: the other node may commit above `at`.
        let request = match self.on_the_way(route, &elsewhere, may_travel && surely_first && !due.is_empty()) {
            Some(elsewhere) => Request::CheckedOnePhase { elsewhere, at, writes: writes.to_vec(), reads: here },
            None => {
                if !due.is_empty() {
                    self.stats.validations += 1;
                    Box::pin(self.validate(due, at)).await?;
                }
                match elsewhere.points.iter().map(|read| read.valid_at).min().filter(|limit| may_travel && is_bounded && *limit > at) {
                    Some(limit) => Request::BoundedOnePhase { at, limit, writes: writes.to_vec(), reads: here },
                    None => Request::OnePhase { at, writes: writes.to_vec(), reads: here, remote_reads: !elsewhere.is_empty() },
                }
            }
        };
        progress.send_one_phase(at);
        self.count(route);
        self.went([route]);
        let (header, checked) = (self.header(), matches!(request, Request::CheckedOnePhase { .. }));
        let answer = self.through(route, &writes[0].key, pin!(router.send(route, &header, self.with_records(request))), progress).await?;
        match answer.map(|response| self.without_stamp(response)) {
            Ok(Response::Committed(at)) => {
                self.stats.replications += 1;
                Ok(Round::Committed(at))
            }
            Ok(Response::Pushed(to)) => {
                progress.evaluated();
                Ok(Round::Pushed(to))
            }
            Ok(other) => Err(unexpected(&other)),
            Err(SendError::Stale | SendError::Kv(KvError::Overloaded(_))) => {
                *on_the_way &= !checked;
                Ok(Round::Again)
            }
            Err(SendError::Kv(e)) => {
                match e {
                    KvError::Retry { cause: RetryCause::WriteConflict, .. } => progress.refused_for_good(),
                    KvError::Retry { .. } | KvError::KeyExists { .. } | KvError::LockNotAvailable { .. } => progress.evaluated(),
                    _ => {}
                }
                Err(e)
            }
            Err(SendError::Unknown(why)) => {
                tracing::debug!(attempt = ?self.attempt, why, "a one-phase commit is asked for again");
                progress.unheard();
                Ok(Round::Again)
            }
            Err(SendError::NoAnswer(why)) => {
                tracing::debug!(attempt = ?self.attempt, why, "a one-phase commit is asked for again");
                progress.lost();
                Ok(Round::Again)
            }
        }
    }

    /// The reads that the request for a one-phase commit can validate on its way, by range. If others may wait for this transaction, these are only reads of
    /// the schema, which hardly anybody writes: any other read may have to wait for a writer, and deadlock detection would not see that wait. A repeated
    /// request validates nothing: it must tell whether the first one has committed, and not that a read is no longer valid.
    fn on_the_way(&self, route: &Route, due: &Reads, surely_first: bool) -> Option<Vec<(RangeId, Reads)>> {
        if due.is_empty() || !surely_first || (self.live.is_some() && self.reads.any_outside(&route.span)) {
            return None;
        }
        self.gateway.router.on_the_way(route, due)
    }

    /// Waits for a one-phase request. A victim of a deadlock does not just walk away: the request may be past all waiting and commit. It has
    /// whatever still waits sent away, and listens to what comes of it.
    async fn through(
        &self,
        route: &Route,
        key: &Key,
        mut request: Pin<&mut impl Future<Output = Result<Response, SendError>>>,
        progress: &mut Progress,
    ) -> Result<Result<Response, SendError>, KvError> {
        let Some(live) = &self.live else { return Ok(request.await) };
        let verdict = tokio::select! {
            biased;
            answer = &mut request => {
                self.gateway.router.registry.goes_on(self.attempt);
                return Ok(answer);
            }
            verdict = live.condemned() => verdict,
        };
        let (router, header) = (&self.gateway.router, self.header());
        let give_up = Box::pin(async {
            // Again and again: it may have been on its way to a wait when it was sent away first.
            loop {
                let _ = router.send(route, &header, Request::Release { key: key.clone() }).await;
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        });
        tokio::select! {
            biased;
            answer = &mut request => match answer {
                Ok(Response::Pushed(_)) | Err(SendError::Kv(_) | SendError::Stale) => {
                    progress.evaluated();
                    Err(verdict)
                }
                answer => Ok(answer),
            },
            () = give_up => Err(verdict),
            () = tokio::time::sleep(VERDICT_WAIT) => {
                progress.lost();
                Err(verdict)
            }
        }
    }
}
