//! Garbage collection: versions that no read may ask for any more, and transaction records that nobody needs.
//!
//! A background task on each node goes through the ranges that the node leads, one page at a time. It removes what lies below the horizon: the TTL before
//! now, never above a protected timestamp (`protect`). Reads are refused there, so removal needs no latches. `gc_plan` says which keys it visits.
//!
//! Records:
//!
//! * A coordinator deletes its committed record once every intent is resolved. If the coordinator died before, the record stays, since one of its intents
//!   may be anywhere.
//! * An aborted or abandoned record is deleted an hour after its last change. An intent that was overlooked finds no record and is aborted anyway, and no
//!   copy of its requests is under way any more.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_clock::{Timestamp, heavy};
use meridian_replication::api::{NodeId, SystemKv};
use meridian_storage::mvcc::{self, AttemptId, CollectLimits};
use meridian_storage::{Batch, Key, Span};
use tokio::time::Instant;

use super::gc_plan::{GcPlanner, Visit};
use super::range::{Blocked, RangeState};
use super::{Leaseholders, refusal, span_of};
use crate::attempt;
use crate::protect::{self, Protection};
use crate::record::{Record, Status};
use crate::request::{Header, Refusal, Response};

/// A final or abandoned record is kept this long.
const RECORDS_KEPT: Duration = Duration::from_secs(3600);
/// Records removed per proposal.
const RECORDS_MAX: usize = 1000;
/// Pause between two pages, so that collection never competes with work.
const PAGE_PAUSE: Duration = Duration::from_millis(20);

impl Leaseholders {
    /// Collects for ever. `period`: how often each range is walked.
    pub(crate) async fn collect_garbage(self: Arc<Self>, period: Duration, protection: Arc<Protection>, kv: Arc<dyn SystemKv>) {
        let changed = self.engine.get().and_then(|paced| paced.engine.changed_keys());
        let mut planner = GcPlanner::new(changed, period, self.clock.now().latest);
        loop {
            tokio::time::sleep(period).await;
            let ranges = self.all();
            let (horizon, lapsed) = match protection.horizon(&*kv, &self.clock).await {
                Ok(found) => found,
                Err(error) => {
                    tracing::warn!(%error, "no garbage is collected this time: it is not known what open transactions read");
                    continue;
                }
            };
            // A node without leases needs the horizon too, to clear dropped tables.
            if ranges.is_empty() {
                continue;
            }
            let stay = heavy::stay().await;
            planner.begin_round(horizon);
            for state in ranges {
                if let Err(error) = self.collect_range(&state, &mut planner, horizon).await {
                    tracing::debug!(range = %state.id, ?error, "garbage collection goes on later");
                }
            }
            if let Err(error) = protect::remove(&*kv, lapsed).await {
                tracing::debug!(%error, "protections that have lapsed are removed later");
            }
            drop(stay);
        }
    }

    async fn collect_range(&self, state: &Arc<RangeState>, planner: &mut GcPlanner<'_>, horizon: Timestamp) -> Result<(), Refusal> {
        let visit = planner.plan(state);
        if let Some(span) = self.collect_versions(state, &visit, horizon).await? {
            planner.finish(state, &visit, span);
        }
        self.sweep_records(state).await
    }

    /// Returns the span that is done. `None`: the lease has ended.
    async fn collect_versions(&self, state: &Arc<RangeState>, visit: &Visit<'_>, horizon: Timestamp) -> Result<Option<Span>, Refusal> {
        let (mut start, limits) = (span_of(state).start, CollectLimits::default());
        loop {
            let Ok(lease) = state.lease_at(Timestamp::ZERO) else { return Ok(None) };
            // A split may have taken some of it away, and the lease was looked at first.
            let (span, mut batch) = (Span { start, end: span_of(state).end }, Batch::new());
            let collected = match visit {
                Visit::Keys(keys) => mvcc::collect_keys(self.reader(), &span, keys, horizon, limits, &mut batch)?,
                Visit::All(Some(changed)) => mvcc::collect_and_note(self.reader(), &span, changed, horizon, limits, &mut batch)?,
                Visit::All(None) => mvcc::collect(self.reader(), &span, horizon, limits, &mut batch)?,
            };
            if !batch.is_empty() {
                state.note_collected(horizon);
                self.propose_plain(state, lease, batch).await?;
            }
            let Some(resume) = collected.resume else { return Ok(Some(span_of(state))) };
            start = resume;
            tokio::time::sleep(PAGE_PAUSE).await;
        }
    }

    /// Removes a span as a whole. The caller vouches that nobody reads it at or above the horizon, and nothing was ever written above it.
    pub(super) async fn clear(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        span: &Span,
        horizon: Timestamp,
    ) -> Result<Response, Refusal> {
        // The lease before the span, for its span epoch.
        let lease = state.lease_at(Timestamp::ZERO).map_err(refusal)?;
        let (part, left) = {
            let mut inner = state.lock();
            state.admit(&inner, &span.start).map_err(refusal)?;
            let part = Span { start: span.start.clone(), end: span.end.clone().min(inner.span.end.clone()) };
            inner.cache.leave(&part);
            let left = Span { start: part.end.clone(), end: span.end.clone() };
            (part, Some(left).filter(|left| !left.is_empty()))
        };
        // What a coordinator that died has left becomes versions, or nothing, first.
        while let Some((key, intent)) = mvcc::first_intent(self.reader(), &part)? {
            self.wait(state, header, Blocked::Intent { key, intent: Box::new(intent), push_to: None }, Instant::now()).await?;
        }
        state.note_collected(horizon);
        let mut batch = Batch::new();
        mvcc::clear(&mut batch, &part);
        self.propose_plain(state, lease, batch).await?;
        Ok(Response::Resolved(left))
    }

    /// Aborted and abandoned records go by age. (Committed ones are forgotten by their coordinator once resolved; one whose coordinator died is kept
    /// as long as an intent of it might be anywhere.)
    async fn sweep_records(&self, state: &Arc<RangeState>) -> Result<(), Refusal> {
        // The lease before the span, for its span epoch.
        let Ok(lease) = state.lease_at(Timestamp::ZERO) else { return Ok(()) };
        let (now, mut old): (Timestamp, Vec<(Key, AttemptId)>) = (self.clock.now().latest, Vec::new());
        mvcc::records(self.reader(), &span_of(state), &mut |anchor, attempt, bytes| {
            let Ok(record) = Record::decode(&bytes) else { return true };
            if matches!(record.status, Status::Aborted | Status::Pending | Status::Validating) && now.since(record.heartbeat) > RECORDS_KEPT
            {
                old.push((Key::copy_from_slice(anchor), attempt));
            }
            old.len() < RECORDS_MAX
        })?;
        let Some(router) = self.router().filter(|_| !old.is_empty()) else { return Ok(()) };
        let (mut batch, mut by_node) = (Batch::new(), BTreeMap::<NodeId, Vec<(Key, AttemptId)>>::new());
        for record in old {
            by_node.entry(attempt::coordinator(record.1)).or_default().push(record);
        }
        for (node, records) in by_node {
            // A load may still be under way: its record tells it that it was taken for dead, or how far it was pushed.
            let attempts: Vec<AttemptId> = records.iter().map(|(_, attempt)| *attempt).collect();
            let listed = router.nodes().into_iter().find(|n| n.id == node);
            let silent = listed.as_ref().is_some_and(|n| !n.live);
            let asked = if silent { None } else { router.all_alive(node, &attempts).await };
            // Who is gone for good stays on the list: what it has left goes after a day.
            let may_run = |a: &AttemptId| listed.is_some() && now.since(attempt::started(*a)) < 24 * RECORDS_KEPT;
            let alive = asked.unwrap_or_else(|| attempts.iter().map(may_run).collect());
            for ((anchor, attempt), _) in records.into_iter().zip(alive).filter(|(_, alive)| !alive) {
                mvcc::delete_record(&mut batch, &anchor, attempt);
            }
        }
        if batch.is_empty() {
            return Ok(());
        }
        self.propose_plain(state, lease, batch).await
    }
}
