//! Commit: one proposal where possible, parallel commit otherwise, and what happens behind the client's back (C3–C9, C11).
//!
//! ```text
//!   writes in one range                      writes in several ranges (or pushed once with remote reads, C9)
//!   ───────────────────                      ───────────────────────────────────────────────────────────────
//!   validate remote reads at c               validate all reads at c
//!   OnePhase: the leaseholder picks c' ≥ c,  intents at c everywhere ∥ staging record (c, keys)
//!   validates the local reads at c' and      any pushed above c?  c := that, validate there, stage again
//!   writes, all in one step                  all at or below c: committed ─▶ answer
//!   ─▶ answer                                behind: COMMITTED record durable (C5) ─▶ resolve intents ─▶ forget record
//!
//!   one_phase                                intents, then finish               progress: what is known meanwhile
//! ```
//! **Reads in other ranges** are validated before a one-phase commit. Rows that a statement has guessed (`optimistic_read`)
//! can be validated on the way instead. If the node that leads the writes' range also leads the ranges of these reads, it
//! validates them first, and the whole commit is one trip. It is the same validation in the same order, at another place.
//!
//! If all writes lie in one other region, a node there validates and then writes (`delegated`).
//!
//! **Ranges that close timestamps ahead of the present** (`leaseholder/ahead`) accept writes only in the future, and that border moves on all the time.
//! The commit aims at the lead that their leaseholders have reported (`router/leads`). If that is unknown or beyond the lease, the intents come first, at
//! whatever timestamp they are given, and the reads are validated at that one.
//!
//! **A lost answer** is asked for again: a repeated write recognises its own work (C8). If the commit then fails, the first request is shut out before
//! the client hears of it (`fence`). Only if nobody answers for too long is the outcome reported as unknown.

mod delegated;
mod fence;
mod finish;
mod intents;
mod one_phase;
mod progress;

use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_storage::{Key, Span, Version};
use smallvec::SmallVec;
use tokio::time::Instant;

pub(super) use self::finish::{Written, for_each_portion};
use self::progress::{Cleanup, Progress};
use super::Txn;
use crate::api::{KvError, RetryCause};
use crate::request::{Fate, Reads, Request, Response, Write};
use crate::router::{Aim, Backoff, Route, unexpected};

/// How far ahead of the present a commit that was pushed twice aims; doubled with every push.
const AIM_AHEAD: Duration = Duration::from_millis(4);
/// A commit that takes this long hands its contended row over (H1). A faster one would gain less than the extra proposal costs.
const SLOW_COMMIT: Duration = Duration::from_millis(10);
/// How far ahead of the present a pushed commit in another region aims at most.
const FAR_AIM_MAX: Duration = Duration::from_millis(250);
/// How far beyond its aim a one-phase commit lets a leaseholder go that closes ahead.
const AIM_TOLERANCE: Duration = Duration::from_millis(50);
/// Rounds of staging before the transaction begins again.
const ROUNDS_MAX: u32 = 60;
/// Pushes after which a transaction whose reads are all in the range of its writes is no longer committed in one phase.
const ONE_PHASE_PUSHES: u32 = 4;

/// What is to be committed.
struct Commit<'w> {
    writes: &'w [Write],
    /// Where the record stands.
    anchor: &'w Key,
    /// Intents of a bulk load are there already, too many to list: the record alone commits, and can refuse pushes.
    after_bulk_load: bool,
    /// The keys differ in their confinement, so the record lists none of them and commits alone.
    is_detached: bool,
    /// More is written than one proposal carries.
    large: bool,
    /// The highest timestamp of an intent of the bulk load.
    highest: Timestamp,
}

/// How a round ended, of either way to commit.
enum Round {
    Committed(Timestamp),
    /// Nothing can be written below this timestamp.
    Pushed(Timestamp),
    Again,
}

impl Txn {
    pub(super) async fn commit_now(&mut self) -> Result<Timestamp, KvError> {
        if self.bulk.is_some() {
            self.check_loads_finished()?;
            Box::pin(self.spill_rest()).await.map_err(|error| self.commit_error(error))?;
        }
        let writes = self.writes()?;
        let detached = if self.bulk.is_none() { self.detached_anchor(&writes).await? } else { None };
        let (bulk, is_detached) = (self.bulk.take(), detached.is_some());
        let (contended, begun) = (self.contended_write(&writes).filter(|_| !is_detached), Instant::now());
        let anchor = match (&bulk, contended.or(writes.first())) {
            (Some(bulk), _) => bulk.anchor.clone(),
            (None, Some(first)) => detached.unwrap_or_else(|| first.key.clone()),
            (None, None) => return self.commit_without_writes().await,
        };
        self.attach_records(&anchor);
        let bytes: usize = writes.iter().map(|w| w.key.len() + w.value.as_ref().map_or(0, |v| v.len()) + 64).sum();
        let commit = Commit {
            writes: &writes,
            anchor: &anchor,
            after_bulk_load: bulk.is_some(),
            is_detached,
            large: bytes > self.gateway.config.proposal_bytes_max,
            highest: bulk.as_ref().map_or(Timestamp::ZERO, |b| b.highest),
        };
        let mut progress = if bulk.is_some() { Progress::after_bulk_load(writes.len()) } else { Progress::default() };
        let outcome = self.commit_writes(&commit, &mut progress).await;
        self.gateway.router.note_commit(writes.iter().map(|write| &write.key));
        let written = || Written {
            keys: writes.iter().map(|w| w.key.clone()).collect(),
            many: commit.large,
            is_detached,
            spans: bulk.as_ref().map_or_else(Vec::new, super::Bulk::spans),
            ..Written::default()
        };
        let error = match outcome {
            Ok(at) => {
                if progress.has_intents() {
                    let hands_over = contended.is_some() && !commit.large && begun.elapsed() >= SLOW_COMMIT;
                    self.finish_behind(anchor.clone(), Written { hands_over, ..written() }, Some(at));
                } else {
                    self.keep_for_guesses(&writes, at);
                }
                return Ok(at);
            }
            Err(error) => self.commit_error(error),
        };
        self.may_have_locked(&writes);
        match progress.cleanup() {
            Cleanup::None => {}
            Cleanup::Remove => self.finish_behind(anchor.clone(), written(), None),
            // The record says ABORTED before the client hears of the failure.
            Cleanup::Ask => match Box::pin(self.abort_now(&anchor)).await {
                Ok(committed) => {
                    self.finish_behind(anchor.clone(), written(), committed);
                    if let Some(at) = committed {
                        return Ok(at);
                    }
                }
                Err(_) => {
                    self.recover_behind(anchor.clone());
                    return Err(KvError::Ambiguous(error.to_string()));
                }
            },
        }
        match progress.unanswered_at() {
            Some(at) => Box::pin(self.settle_unanswered(&anchor, at, error)).await,
            None => Err(error),
        }
    }

    /// The write of the row for which this transaction has queued. The record goes into its range (H1).
    fn contended_write<'w>(&self, writes: &'w [Write]) -> Option<&'w Write> {
        let key = self.contended.as_ref().filter(|_| !self.wrote_bulk && self.gateway.router.all_know(Version::LARGE_CLUSTERS))?;
        writes.iter().find(|write| write.key == *key)
    }

    /// A write that would not wait for a lock has met a conflict.
    fn commit_error(&self, error: KvError) -> KvError {
        match error {
            KvError::LockNotAvailable { key } if self.guessed == 0 => RetryCause::WriteConflict.at(key),
            error => error,
        }
    }

    /// Ends the pushes of the record, and answers the least timestamp at which it can commit. Readers above that wait from now on.
    async fn begin_validation(&self, anchor: &Key, at: Timestamp) -> Result<Timestamp, KvError> {
        match self.gateway.router.ask(anchor, &self.header(), &Request::BeginValidation { at, anchor: anchor.clone() }).await? {
            Response::Pushed(at) | Response::Committed(at) => Ok(at),
            other => Err(unexpected(&other)),
        }
    }

    /// A commit that failed may have taken locks for what was written unlocked.
    fn may_have_locked(&mut self, writes: &[Write]) {
        let known = std::mem::take(&mut self.locked);
        let beside = writes.iter().filter(|w| !known.iter().any(|span| span.contains(&w.key)));
        self.locked.extend(beside.map(|w| Span::point(w.key.clone())));
        self.locked.extend(known);
    }

    /// Writes the ABORTED record; answers the commit timestamp if recovery was faster and found the transaction committed (C6).
    async fn abort_now(&self, anchor: &Key) -> Result<Option<Timestamp>, KvError> {
        let header = self.header();
        match self.gateway.router.ask(anchor, &header, &Request::Finish { anchor: anchor.clone(), at: None, keys: Vec::new() }).await? {
            Response::Done => Ok(None),
            Response::Fate(Fate::Committed(at)) => Ok(Some(at)),
            other => Err(unexpected(&other)),
        }
    }

    /// Nothing was written; what was locked must still be as it was (C3).
    pub(super) async fn commit_without_writes(&mut self) -> Result<Timestamp, KvError> {
        if self.guessed > 0 || self.reads.any_locked() {
            let at = self.read_ts.max(self.reads.newest_locked());
            if !self.is_strict() {
                self.reads.forget_relied();
                self.reads.insisted = Default::default();
            }
            let reads = self.reads.to_validate(at, &|_| false, true, self.checks_locks());
            Box::pin(self.validate(reads, at)).await?;
        }
        Ok(self.read_ts)
    }

    /// The writes with what must hold where they land (C4).
    fn writes(&self) -> Result<Vec<Write>, KvError> {
        let write = |(key, value, expect): (&Key, &Option<_>, _)| {
            Ok(Write { key: key.clone(), value: value.clone(), landing: self.landing(key, self.reads.point(key), expect, false)? })
        };
        self.buffer.finals().map(write).collect()
    }

    fn reads_at(&self, at: Timestamp) -> Reads {
        self.reads.to_validate(at, &|key| self.buffer.writes(key), true, self.checks_locks())
    }

    async fn commit_writes(&mut self, commit: &Commit<'_>, progress: &mut Progress) -> Result<Timestamp, KvError> {
        let &Commit { writes, anchor, .. } = commit;
        // The requests carry the snapshot. A leaseholder looks for the versions of a repeated request only from there on (C8).
        self.read_ts = self.commit_snapshot();
        let mut at = self.read_ts.max(self.reads.newest_locked()).max(commit.highest).max(self.commit_floor);
        let mut one_phase = !commit.large && !commit.is_detached && !self.is_ahead(self.hint) && self.packed.is_empty();
        let (mut on_the_way, mut may_delegate) = (true, true);
        let (mut backoff, mut pushes) = (Backoff::new(), 0);
        if self.long_reads {
            // In the step of a one-phase commit, writers would be kept out of all that was read for as long as it takes to read it again.
            at = at.max(self.gateway.clock.now().latest);
            self.renew_relied(at);
            let reads = self.reads_at(at);
            self.stats.validations += u64::from(!reads.is_empty());
            Box::pin(self.validate(reads, at)).await?;
        }
        for _ in 0..ROUNDS_MAX {
            self.check_session_locks(at)?;
            let router = self.gateway.router.clone();
            let groups = router.group(&writes.iter().map(|w| &w.key).collect::<SmallVec<[&Key; 4]>>()).await?;
            // Intents keep the place that they were given.
            let aim = groups.iter().filter(|_| !progress.has_intents()).map(|(route, _)| router.aim(route)).max().unwrap_or(Aim::Snapshot);
            match aim {
                Aim::Snapshot => {}
                Aim::At(aim) => at = at.max(self.least_above_closed(aim, &groups, one_phase)),
                // The leaseholder would only say where it has closed: a trip for nothing.
                Aim::Unknown => one_phase = false,
            }
            let (begun, delegate) = (Instant::now(), self.delegate_for(&groups, commit));
            one_phase &= !delegate.is_some_and(|node| may_delegate && self.validation_takes_trip(node, &groups[0].0, at));
            if one_phase && groups.len() == 1 && !progress.has_intents() {
                match self.one_phase(&groups[0].0, writes, at, &mut on_the_way, progress).await? {
                    Round::Committed(at) => {
                        self.released_by_commit(&groups[0].0.span);
                        return Ok(at);
                    }
                    Round::Again => {
                        let what = "the range of this transaction's writes does not answer";
                        backoff.pause_at(&router, anchor, what).await?;
                    }
                    // Validated there, it would find that more has been closed meanwhile. Intents keep the place that they are given.
                    Round::Pushed(to) if aim != Aim::Snapshot || self.is_ahead(to) => one_phase = false,
                    Round::Pushed(to) => {
                        // C9: two transactions that validate each other's writes would chase each other for ever. What a transaction relies on is the schema,
                        // which hardly anybody writes.
                        at = if delegate.is_some() { to.max(self.after_arrival(begun.elapsed())) } else { to };
                        pushes += 1;
                        one_phase = pushes < ONE_PHASE_PUSHES && !self.reads.any_outside(&groups[0].0.span);
                        if !one_phase {
                            pushes = 0;
                        }
                    }
                }
                continue;
            }
            let is_far = groups.iter().any(|(route, _)| router.distance(route).regions > 0);
            if is_far && !progress.has_intents() && self.writes_watched() {
                at = at.max(self.aim_of_schema_change(delegate.is_some(), at));
            }
            if !progress.is_staged() {
                at = at.max(self.first_aim(delegate.is_some()));
                at = at.max(self.aim_of_contended(writes, at));
            }
            self.check_session_locks(at)?;
            let delegation = Box::pin(self.validate_before_intents(delegate.filter(|_| may_delegate), at)).await?;
            match Box::pin(self.write_intents(groups, commit, at, progress, delegation)).await? {
                Round::Committed(at) => return Ok(at),
                Round::Pushed(to) => {
                    tracing::debug!(attempt = ?self.attempt, %at, %to, pushes, "a commit was pushed");
                    // Readers that keep pushing would outrun every round: from the second push on aim ahead of them. The reply rule waits it out.
                    at = to;
                    // C12: the closed timestamp would overtake a record that stays pending during a long validation.
                    let is_overtaken =
                        !commit.after_bulk_load && pushes == 1 && commit.is_by_record() && router.all_know(Version::LARGE_CLUSTERS);
                    if commit.after_bulk_load && pushes == 0 || is_overtaken {
                        at = Box::pin(self.begin_validation(anchor, to)).await?;
                    } else if pushes > 0 {
                        at = at.max(self.gateway.clock.now().latest.plus(AIM_AHEAD * (1 << pushes.min(6))));
                    }
                    if is_far && !commit.after_bulk_load {
                        at = at.max(self.after_arrival(begun.elapsed()));
                    }
                    pushes += 1;
                }
                Round::Again => {
                    may_delegate = false;
                    backoff.pause_at(&router, anchor, "a range of this transaction's writes does not answer").await?
                }
            }
        }
        Err(RetryCause::PushedTooOften.at(anchor.clone()))
    }

    /// The timestamp that a round names if its ranges accept writes from `aim` on. A leaseholder that validates all reads itself picks the lowest
    /// timestamp that it has not closed, which shortens the wait of T3.
    fn least_above_closed(&mut self, aim: Timestamp, groups: &[(Route, Vec<usize>)], one_phase: bool) -> Timestamp {
        match groups {
            [(route, _)] if one_phase && !self.reads.any_outside(&route.span) => {
                self.renew_relied(aim.plus(AIM_TOLERANCE));
                aim.min(self.gateway.clock.now().latest)
            }
            _ => aim,
        }
    }

    /// A timestamp for a round in another region that is `round_trip` away. It lies above the reads that arrive there before the request does,
    /// and is past when the answer is back.
    fn after_arrival(&self, round_trip: Duration) -> Timestamp {
        self.gateway.clock.now().latest.plus((round_trip * 3 / 4).min(FAR_AIM_MAX))
    }

    /// Every node keeps reading the catalog and the placement rows, so a commit that reaches them late would always be pushed.
    fn aim_of_schema_change(&self, is_delegated: bool, at: Timestamp) -> Timestamp {
        let delay = self.far_delay.unwrap_or_default().min(FAR_AIM_MAX);
        let validates_first = !is_delegated && self.reads_at(at).points.iter().any(|read| self.is_in_other_region(&read.key));
        self.after_arrival(delay).plus(if validates_first { delay } else { Duration::ZERO })
    }

    /// Where the first round of intents aims. A commit below the hint would be pushed. So would one in another region, if other transactions
    /// have used its rows since it began.
    fn first_aim(&self, is_far: bool) -> Timestamp {
        match self.far_delay {
            _ if self.is_ahead(self.hint) => Timestamp::ZERO,
            Some(delay) if is_far && self.hint > self.started && !self.wrote_bulk => self.hint.max(self.after_arrival(delay)),
            _ => self.hint,
        }
    }

    /// Others keep reading a contended row while it is locked. If this node leads it, the commit aims above those reads, and above the ones that
    /// will come during a validation in another region. A push would hold the row for a second round.
    fn aim_of_contended(&self, writes: &[Write], at: Timestamp) -> Timestamp {
        let floor = self.contended_write(writes).and_then(|write| self.gateway.router.leaseholders().read_floor(&write.key, self.attempt));
        let Some(floor) = floor.filter(|floor| *floor > at && !self.is_ahead(self.hint)) else { return at };
        let validates_far = || {
            let reads = self.reads_at(floor);
            reads
                .points
                .iter()
                .map(|read| &read.key)
                .chain(reads.spans.iter().map(|read| &read.span.start))
                .any(|key| self.is_in_other_region(key))
        };
        match self.far_delay.filter(|_| validates_far()) {
            Some(delay) => floor.max(self.gateway.clock.now().latest.plus((delay + AIM_AHEAD).min(FAR_AIM_MAX))),
            None => floor,
        }
    }

    /// Whether a commit at `to` would be one in a range that closes timestamps ahead of the present.
    pub(super) fn is_ahead(&self, to: Timestamp) -> bool {
        let near = self.gateway.config.closed_lead / 3;
        to > self.read_ts && to > self.gateway.clock.now().latest.plus(near)
    }
}
