//! Finds the commit entries between two positions, and removes those that the change log has.
//!
//! **(O3) A poll returns every transaction that will ever commit with a position up to the end of its answer.** The requested end is past, so later
//! stamps lie above it, on any node. The poll waits for the stamped proposals below it, and its answer ends below the first undecided entry. It raises
//! no timestamp cache, and so pushes no writer.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use meridian_clock::controls::Control;
use meridian_clock::{Timestamp, heavy};
use meridian_replication::api::Lease;
use meridian_storage::mvcc::AttemptId;
use meridian_storage::mvcc::change_log::Kind;
use meridian_storage::{Batch, Key, Span};

use super::commit_entries::CommitEntry;
use super::commit_index::{CommitIndex, EntryId};
use crate::api::{PolledCommits, RecordedCommit};
use crate::attempt::NOBODY;
use crate::leaseholder::concurrency::span_claims::writers_in;
use crate::leaseholder::range::{Blocked, RangeState};
use crate::leaseholder::records::STAGING_EXPIRES;
use crate::leaseholder::{Leaseholders, span_of};
use crate::record::{Record, Status};
use crate::request::{Header, Refusal, Response};

/// Ranges of a node that wait for their proposals at the same time.
const RANGES_AT_ONCE: usize = 256;
/// The poll of a whole node leaves out a range that takes longer.
const RANGE_TIMEOUT: Duration = Duration::from_secs(1);
/// A range removes its entries about this often, and at most so many in one proposal.
const REMOVAL: (Duration, usize) = (Duration::from_secs(1), 8192);

impl Leaseholders {
    /// Polls the ranges that this node leads, and returns the spans that have answered.
    pub(crate) async fn poll_all(&self, after: Timestamp, until: Timestamp) -> (Vec<Span>, PolledCommits) {
        let (header, mut all) = (&Header::new(NOBODY, until), PolledCommits::empty(until));
        let (mut spans, mut polls) = (Vec::new(), Vec::new());
        for state in self.all().into_iter().filter(|state| self.host.get().is_some() && state.lease_at(until).is_ok()) {
            match span_without_entries(&state, until) {
                Some(span) => spans.push(span),
                None => polls.push(async move {
                    let span = span_of(&state);
                    (tokio::time::timeout(RANGE_TIMEOUT, Box::pin(self.poll_commits(&state, header, &span, after))).await, span)
                }),
            }
        }
        let mut answers = futures::stream::iter(polls).buffered(RANGES_AT_ONCE);
        while let Some((answer, span)) = answers.next().await {
            if let Ok(Ok(Response::Commits(polled))) = answer {
                all.merge(polled);
                spans.push(span);
            }
        }
        all.sort();
        (spans, all)
    }

    /// Answers `Request::PollCommits`.
    pub(in crate::leaseholder) async fn poll_commits(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        span: &Span,
        after: Timestamp,
    ) -> Result<Response, Refusal> {
        if state.lock().commits.complete_until() <= after {
            Box::pin(self.scan_entries(state, header, after)).await?;
        }
        let answer =
            self.read_loop(state, header, None, &|| self.try_poll(state, span, after, header.read_ts).map(Response::Commits)).await?;
        self.remove_ordered_entries(state);
        Ok(answer)
    }

    /// Fills the index from the engine. The index may lack proposals that are under way, so those end first.
    async fn scan_entries(&self, state: &Arc<RangeState>, header: &Header, after: Timestamp) -> Result<(), Refusal> {
        let (span, overflows) = (span_of(state), state.lock().commits.overflows());
        let wait_for_writers = || {
            let inner = &mut *state.lock();
            state.admit_span(inner, &span)?;
            writers_in(&mut inner.latches, std::iter::once(span.clone())).map_or(Ok(Response::Done), Err)
        };
        self.read_loop(state, header, None, &wait_for_writers).await?;
        let _stay = heavy::stay().await;
        let (removals, mut scanned) = (self.removals(), CommitIndex::for_scan());
        Kind::CommitEntry.scan(self.unpaced_reader(), &span, &mut |(anchor, attempt, _), bytes| {
            scanned.insert((CommitEntry::decode(bytes)?.commit.position, attempt), anchor, None);
            scanned.mark_ordered(after);
            Ok(true)
        })?;
        self.nothing_removed(state, removals)?;
        let commits = &mut state.lock().commits;
        commits.mark_ordered(after);
        commits.add_scan(scanned, header.read_ts, overflows);
        Ok(())
    }

    fn try_poll(&self, state: &RangeState, span: &Span, after: Timestamp, until: Timestamp) -> Result<PolledCommits, Blocked> {
        let (until, entries) = applied_entries(state, span, after, until)?;
        let (mut polled, mut outdated) = (PolledCommits::empty(until), Vec::new());
        for ((position, attempt), anchor) in entries {
            let (record, entry) = match self.commit_entry(&anchor, attempt)? {
                Some(entry) if entry.is_committed => (None, Some(entry)),
                // The entry again after the record, whose deletion moves the outcome into it.
                _ => (self.load(&anchor, attempt)?, self.commit_entry(&anchor, attempt)?),
            };
            match (entry.filter(|entry| entry.commit.position == position), record) {
                (None, _) => outdated.push((position, attempt)),
                (Some(CommitEntry { commit, is_committed: true }), _) => polled.commits.push(commit),
                (Some(entry), Some(Record { status: Status::Committed { at }, .. })) => {
                    polled.commits.push(RecordedCommit { timestamp: at, ..entry.commit });
                }
                (Some(_), Some(Record { status: Status::Staging { .. }, heartbeat, .. })) if !Control::UndecidedEntries.is_off() => {
                    polled.until = polled.until.min(position.prev());
                    if self.clock.now().latest.since(heartbeat) > STAGING_EXPIRES {
                        self.recover_in_background(attempt, anchor);
                    }
                }
                (Some(_), _) => {}
            }
        }
        let inner = &mut *state.lock();
        state.admit_span(inner, span)?;
        outdated.into_iter().for_each(|id| inner.commits.remove(id));
        Ok(polled)
    }

    fn recover_in_background(&self, attempt: AttemptId, anchor: Key) {
        let Some(router) = self.router() else { return };
        self.tasks.spawn(async move {
            if let Err(error) = router.settle(attempt, &anchor, None, false, false).await {
                tracing::debug!(?attempt, %error, "the next poll recovers this transaction");
            }
        });
    }

    /// An entry stays until its position is closed. A late copy of `CommitRecord` then cannot write it again (C12).
    fn remove_ordered_entries(&self, state: &Arc<RangeState>) {
        let (Ok(lease), Some(this)) = (state.lease_at(Timestamp::ZERO), self.this.upgrade()) else { return };
        let closed = state.replica.closed_timestamp();
        let mut inner = state.lock();
        if inner.commits.oldest_ordered().is_none_or(|oldest| oldest.plus(REMOVAL.0) > closed) {
            return;
        }
        let mut entries: Vec<_> = std::iter::from_fn(|| inner.commits.pop_ordered(closed)).take(REMOVAL.1).collect();
        entries.retain(|(_, anchor)| inner.span.contains(anchor));
        drop(inner);
        let state = state.clone();
        self.tasks.spawn(async move {
            if let Err(error) = this.remove_entries(&state, lease, entries).await {
                tracing::debug!(range = %state.id, ?error, "the next leaseholder removes these commit entries");
            }
        });
    }

    async fn remove_entries(&self, state: &Arc<RangeState>, lease: Lease, entries: Vec<(EntryId, Key)>) -> Result<(), Refusal> {
        let (_stay, mut batch) = (heavy::stay().await, Batch::new());
        for ((position, attempt), anchor) in entries {
            // A scan may have indexed an entry that was stamped again meanwhile.
            if let Some(stored) = Kind::CommitEntry.get(self.unpaced_reader(), (&anchor, attempt, 0))?
                && CommitEntry::decode(&stored)?.commit.position == position
            {
                Kind::CommitEntry.delete(&mut batch, (&anchor, attempt, 0));
            }
        }
        if batch.is_empty() { Ok(()) } else { self.propose_plain(state, lease, batch).await }
    }
}

/// The span of a range that has nothing to return or to remove.
fn span_without_entries(state: &RangeState, until: Timestamp) -> Option<Span> {
    let inner = state.lock();
    let commits = &inner.commits;
    let is_empty = commits.complete_until() >= until && commits.until(until).next().is_none() && commits.oldest_ordered().is_none();
    (is_empty && !inner.ended).then(|| inner.span.clone())
}

/// How far the index is complete, and its entries in `span` up to there, once none of their proposals is under way.
fn applied_entries(
    state: &RangeState,
    span: &Span,
    after: Timestamp,
    until: Timestamp,
) -> Result<(Timestamp, Vec<(EntryId, Key)>), Blocked> {
    state.lease_at(until)?;
    let inner = &mut *state.lock();
    state.admit_span(inner, span)?;
    inner.commits.mark_ordered(after);
    let (until, mut entries) = (until.min(inner.commits.poll_limit()), Vec::new());
    for (id, anchor, latch) in inner.commits.until(until).filter(|(_, anchor, _)| span.contains(anchor)) {
        if let Some(latch) = latch.filter(|latch| inner.latches.is_held(*latch)) {
            return Err(Blocked::Latch(inner.latches.wait(latch)));
        }
        entries.push((id, anchor.clone()));
    }
    Ok((until, entries))
}
