//! Writes at the leaseholder: one-phase commit, intents, resolution (C3, C4, C5, C8, C11).

use std::sync::Arc;

use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_clock::thresholds::BULK_CHECK_ROWS;
use meridian_replication::api::Lease;
use meridian_storage::key::INDEX_PREFIX_BYTES;
use meridian_storage::mvcc::{self, AttemptId, Intent, LockPortion, Version};
use meridian_storage::{Batch, Key, Span};
use smallvec::SmallVec;

use super::Leaseholders;
use super::bulk::stored_versions::{Stored, stored_versions};
use super::cache::Newest;
use super::concurrency::lock_checks::check_held;
use super::disk::misses::{self, OnMiss};
use super::latches::LatchSpec;
use super::range::{After, Blocked, LatchGuard, RangeState};
use super::read::{raise, take_lock};
use super::records::{record_latch, with_records};
use crate::api::{KvError, RetryCause};
use crate::request::{Header, Landing, ONE_PHASE_REACH, Reads, Refusal, Response, Write};

/// An evaluated command, its latches held, ready to propose.
pub(super) struct Evaluated {
    pub lease: Lease,
    pub latches: LatchGuard,
    pub batch: Batch,
    pub after: After,
    pub response: Response,
}

/// The outcome of an evaluation.
pub(super) enum Outcome {
    /// To propose.
    Propose(Box<Evaluated>),
    /// Nothing to write.
    Answer(Response),
}

impl Leaseholders {
    /// One-phase commit: all writes and the reads to validate here, in one atomic step and one proposal. It commits at `at` or above,
    /// but not above `limit`, up to which the reads of other ranges are known to hold.
    pub(super) fn try_one_phase(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        at: Timestamp,
        writes: &[Write],
        reads: &Reads,
        limit: Timestamp,
    ) -> Result<Outcome, Blocked> {
        let attempt = header.attempt;
        let begun = self.begin_landing(state, attempt, at, writes, reads, None);
        let held = match &begun {
            Err(Blocked::Lock { .. }) => true,
            Err(Blocked::Refused(refusal)) => matches!(**refusal, Refusal::Kv(KvError::LockNotAvailable { .. })),
            _ => false,
        };
        // A miss would leave the request's place in the lock's queue behind.
        if let (true, Some(first)) = (held, writes.first())
            && let Some(committed) = misses::waiting(|| self.own_version(header, &first.key, Timestamp::MAX))?
        {
            // A replay: others hold the rows by now, and must not be waited for.
            return Ok(Outcome::Answer(Response::Committed(committed)));
        }
        let Begun { lease, latches, floor, known } = begun?;
        let _notes = OnMiss(|| restore_notes(state, attempt, writes, &known));
        let reader = self.reader();
        let mut need = floor;
        let mut newest = self.newest_of(state, header, writes, &known)?;
        let settled = self.are_settled(state, writes)?;
        let (mut batch, mut resolved) = (Batch::new(), Vec::new());
        for ((write, known), newest) in writes.iter().zip(&known).zip(&mut newest) {
            let intent = if known.is_some() || settled { None } else { mvcc::intent(reader, &write.key)? };
            if let Some(other) = intent.filter(|intent| intent.attempt != attempt) {
                *newest = self.take_over_row(state, &write.key, other, &mut batch)?.into();
                resolved.push(write.key.clone());
            }
            match self.check_landing(state, header, write, newest) {
                // C8: a replay of what has committed already.
                Ok(Checked::Own(committed)) => return Ok(Outcome::Answer(Response::Committed(committed))),
                // What it committed may have been collected by now: neither success nor conflict would be certain. (An open transaction's versions are protected; this is
                // for a copy of its request that comes when it is over, and for nodes that could not protect theirs.)
                _ if header.read_ts < state.collected() => return Err(too_old(header.read_ts).into()),
                Ok(Checked::Above(newest)) => need = need.max(newest),
                Err(blocked) => return Err(blocked),
            }
        }
        if need > limit.clamp(at, at.plus(ONE_PHASE_REACH)) {
            return Ok(Outcome::Answer(Response::Pushed(need)));
        }
        if !state.reaches(&lease, need) {
            return Err(Blocked::Lease);
        }
        if need >= lease.expiration && !reads.is_empty() {
            // A2: what is validated at `need` is read there.
            return Ok(Outcome::Answer(Response::Pushed(need)));
        }
        // C3: with the latches held this is atomic with the landing; C2: the cache goes up in the same step.
        let compared = self.still_valid(state, header, reads, need)?;
        debug_assert!(compared <= need);
        raise(&mut state.lock(), reads, need, attempt);
        let mut after =
            After { over: Some(attempt), resolved, inserted: single_inserts(writes, &newest, need, attempt), ..After::default() };
        for (write, known) in writes.iter().zip(&known) {
            if let Some(known) = known {
                // A row that was read before it was written will be read again, unless it is one of many.
                if known.is_some() && writes.len() <= KEPT_MAX {
                    after.written.push((write.key.clone(), Version { ts: need, writer: attempt, value: write.value.clone() }));
                }
            } else if !settled && mvcc::intent(reader, &write.key)?.is_some() {
                // One that was taken over (H1), or an own one of an earlier round (C9 goes one way only, but a replay may come late).
                mvcc::delete_intent(&mut batch, &write.key);
            }
        }
        if writes.len() <= APPENDS_MAX {
            // These rows took a seek. The next ones often have higher keys, and need none.
            let sought = writes.iter().zip(&known).zip(&newest).filter(|((_, known), found)| known.is_none() && found.newest.is_none());
            sought.filter(|((write, _), _)| write.landing == Landing::Absent).for_each(|((write, _), _)| self.load_gap(state, &write.key));
        }
        mvcc::put_versions(&mut batch, need, attempt, writes.iter().map(|write| (&write.key[..], write.value.as_ref())));
        Ok(Outcome::Propose(Box::new(Evaluated { lease, latches, batch, after, response: Response::Committed(need) })))
    }

    /// Lays intents; in the anchor's range the staging record goes into the same proposal if nothing was pushed.
    ///
    /// `is_recorded`: an unread insert over a tombstone is pushed, so that its transaction is stamped again, after the one that deleted the row (O2).
    pub(super) fn try_intents(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        at: Timestamp,
        anchor: &Key,
        (writes, is_recorded): (&[Write], bool),
        stage: Option<&[Key]>,
    ) -> Result<Outcome, Blocked> {
        if stage.is_none()
            && let Some(outcome) = self.try_bulk(state, header, at, anchor, writes)?
        {
            return Ok(outcome);
        }
        let attempt = header.attempt;
        let record = stage.map(|_| record_latch(anchor, attempt));
        let Begun { lease, latches, floor, known } = self.begin_landing(state, attempt, at, writes, &Reads::default(), record)?;
        let _notes = OnMiss(|| restore_notes(state, attempt, writes, &known));
        let reader = self.reader();
        let (mut need, mut highest, mut fresh) = (floor, Timestamp::ZERO, Vec::with_capacity(writes.len()));
        let (mut replaced, mut batch, mut after) = (Vec::new(), Batch::new(), After::default());
        let mut newest = self.newest_of(state, header, writes, &known)?;
        let settled = self.are_settled(state, writes)?;
        for ((write, known), newest) in writes.iter().zip(&known).zip(&mut newest) {
            // C8: an own intent is left where it is; below, an own version means committed.
            let mut intent = if known.is_some() || settled { None } else { mvcc::intent(reader, &write.key)? };
            if let Some(other) = intent.take_if(|intent| intent.attempt != attempt) {
                if is_recorded && other.head().is_early() && matches!(write.landing, Landing::Absent | Landing::Unlocked(_) | Landing::Any)
                {
                    return Err(self.refuse_to_wait(header, &write.key, other));
                }
                *newest = self.take_over_row(state, &write.key, other, &mut batch)?.into();
                mvcc::delete_intent(&mut batch, &write.key);
                after.resolved.push(write.key.clone());
            }
            if let Some(own) = intent {
                highest = highest.max(own.ts);
                match write.landing {
                    Landing::Fresh(portion) if own.portion != portion && own.portion != 0 => {
                        return Err(KvError::KeyExists { key: write.key.clone() }.into());
                    }
                    Landing::Fresh(_) => {}
                    // The transaction wrote the row again after a bulk load of its own.
                    _ if own.portion != 0 => replaced.push((write, own.ts)),
                    _ => {}
                }
                continue;
            }
            match self.check_landing(state, header, write, newest)? {
                // An earlier one-phase request has committed after all, or recovery has.
                Checked::Own(committed) => return Ok(Outcome::Answer(Response::Committed(committed))),
                Checked::Above(newest) => {
                    let follows_delete = is_recorded && write.landing == Landing::Absent && newest > Timestamp::ZERO;
                    need = need.max(newest).max(if follows_delete { at.next() } else { at });
                    fresh.push(write);
                }
            }
        }
        if !fresh.is_empty() {
            highest = highest.max(need);
        }
        if !state.reaches(&lease, need) {
            return Err(Blocked::Lease);
        }
        let portion = fresh.first().map_or(0, |write| portion_of(write));
        if fresh.len() >= BULK_CHECK_ROWS.get() && fresh.iter().all(|write| portion_of(write) == portion) {
            let like = Intent { attempt, anchor: anchor.clone(), ts: need, value: None, portion };
            mvcc::put_intents(
                &mut batch,
                &like,
                std::mem::take(&mut fresh).into_iter().map(|write| (&write.key[..], write.value.as_ref())),
            );
        }
        for (write, ts) in fresh.into_iter().map(|w| (w, need)).chain(replaced) {
            put_intent(&mut batch, header, anchor, write, ts);
        }
        let mut response = if highest > at { Response::Pushed(highest) } else { Response::Landed };
        if let (Some(keys), Response::Landed) = (stage, &response) {
            match self.stage_record(attempt, anchor, at, keys)? {
                Ok(bytes) => mvcc::put_record(&mut batch, anchor, attempt, &bytes),
                Err(other) => response = other,
            }
        }
        if batch.is_empty() {
            return Ok(Outcome::Answer(response));
        }
        state.lock().settled.lays();
        Ok(Outcome::Propose(Box::new(Evaluated { lease, latches, batch, after, response })))
    }

    /// A portion of a bulk load before `Version::SPILLED_WRITES`, if it goes where nothing was ever stored.
    fn try_bulk(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        at: Timestamp,
        anchor: &Key,
        writes: &[Write],
    ) -> Result<Option<Outcome>, Blocked> {
        let Some(Untouched { lease, latches, floor }) = self.latch_untouched(state, header, at, writes)? else { return Ok(None) };
        let mut batch = Batch::new();
        let like = Intent { attempt: header.attempt, anchor: anchor.clone(), ts: floor, value: None, portion: portion_of(&writes[0]) };
        mvcc::put_intents(&mut batch, &like, writes.iter().map(|write| (&write.key[..], write.value.as_ref())));
        state.lock().settled.lays();
        let response = if floor > at { Response::Pushed(floor) } else { Response::Landed };
        Ok(Some(Outcome::Propose(Box::new(Evaluated { lease, latches, batch, after: After::default(), response }))))
    }

    /// Latches a portion of a bulk load that goes where nothing was ever stored, nothing is locked and nobody looks: one latch, one look at the floor and
    /// one at each space stand for those of every key. `None`: it is not of that kind.
    pub(super) fn latch_untouched(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        at: Timestamp,
        writes: &[Write],
    ) -> Result<Option<Untouched>, Blocked> {
        let (Some(first @ Write { landing: Landing::Fresh(_), .. }), Some(last)) = (writes.first(), writes.last()) else { return Ok(None) };
        let is_of_portion = |write: &Write| write.landing == first.landing && write.value.is_some();
        if writes.len() < BULK_CHECK_ROWS.get() || !writes.iter().all(is_of_portion) || !writes.is_sorted_by(|a, b| a.key < b.key) {
            return Ok(None);
        }
        let lease = state.lease_at(at)?;
        let span = Span { start: first.key.clone(), end: Span::point(last.key.clone()).end };
        let (latches, floor) = {
            let mut inner = state.lock();
            state.admit_span(&inner, &span)?;
            if !inner.locks.is_free(&span) {
                return Ok(None);
            }
            let closed = if Control::ClosedTimestamp.is_off() { at } else { state.above_closed(&mut inner) };
            let floor = at.max(closed).max(self.all_kept()).max(inner.tscache.floor_span(&span, header.attempt));
            let spec = LatchSpec { write_span: Some(span.clone()), ..LatchSpec::default() };
            let mut latches = state.latch(&mut inner, self.next_id(), spec)?;
            inner.begin_write(&mut latches, floor);
            (latches, floor)
        };
        // C4: under the latch, so in the same atomic step as the landing.
        if !mvcc::is_untouched(self.reader(), &span)? {
            return Ok(None);
        }
        if !state.reaches(&lease, floor) {
            return Err(Blocked::Lease);
        }
        Ok(Some(Untouched { lease, latches, floor }))
    }

    /// Turns the intents of `target` among the first `entries` of `span` into versions at `at`, or removes them.
    pub(super) fn try_resolve_span(
        &self,
        state: &Arc<RangeState>,
        target: AttemptId,
        at: Option<Timestamp>,
        span: &Span,
        entries: usize,
    ) -> Result<Outcome, Blocked> {
        let lease = state.lease_at(at.unwrap_or(Timestamp::ZERO))?;
        let reader = self.reader();
        // Latched is only where intents lie: whatever is latched is forgotten by all that is kept in memory.
        let found = mvcc::lock_portion(reader, span, entries, RESOLVE_BYTES)?;
        let (portion, left, latches) = {
            let mut inner = state.lock();
            // All of it, and after the look: that nothing is here of a span which was split off says nothing. Its intents may lie elsewhere, and the
            // record of their transaction would go.
            state.admit_span(&inner, span)?;
            let Some(LockPortion { span: portion, more, keys }) = found else { return Ok(Outcome::Answer(Response::Resolved(None))) };
            let left = more.then(|| Span { start: portion.end.clone(), end: span.end.clone() });
            if let Some(at) = at.filter(|_| keys.is_empty()) {
                // W4: a lock-only intent leaves no version, so this keeps later writes and late copies of requests above the commit.
                inner.tscache.raise_span(&portion, at, crate::attempt::NOBODY);
            }
            let spec = LatchSpec { write_span: Some(with_records(&portion)), changes: keys, ..LatchSpec::default() };
            (portion, left, state.latch(&mut inner, self.next_id(), spec)?)
        };
        let mut batch = Batch::new();
        mvcc::resolve_span(reader, &mut batch, &portion, target, at)?;
        if batch.is_empty() {
            return Ok(Outcome::Answer(Response::Resolved(left)));
        }
        let after = After { resolved_span: Some(portion), over: Some(target), ..After::default() };
        Ok(Outcome::Propose(Box::new(Evaluated { lease, latches, batch, after, response: Response::Resolved(left) })))
    }

    /// Turns intents of `target` into versions at `at`, or removes them.
    pub(super) fn try_resolve(
        &self,
        state: &Arc<RangeState>,
        target: AttemptId,
        at: Option<Timestamp>,
        keys: &[Key],
    ) -> Result<Outcome, Blocked> {
        let lease = state.lease_at(Timestamp::ZERO)?;
        let latches = self.latch_keys(state, keys.iter().cloned())?;
        let mut batch = Batch::new();
        let became = self.resolve_into(&mut batch, target, at, keys)?;
        let after = After { resolved: keys.to_vec(), became, over: Some(target), ..After::default() };
        if batch.is_empty() {
            state.conclude(after);
            return Ok(Outcome::Answer(Response::Done));
        }
        Ok(Outcome::Propose(Box::new(Evaluated { lease, latches, batch, after, response: Response::Done })))
    }

    /// Answers the versions that the intents become. Spilled intents are left to [`Self::try_resolve_span`].
    pub(super) fn resolve_into(
        &self,
        batch: &mut Batch,
        target: AttemptId,
        at: Option<Timestamp>,
        keys: &[Key],
    ) -> Result<Vec<(Key, Version)>, Blocked> {
        let (reader, mut became) = (self.reader(), Vec::new());
        for key in keys {
            let Some(intent) = mvcc::intent(reader, key)?.filter(|i| i.attempt == target && i.head().lock_rank().is_none()) else {
                continue;
            };
            mvcc::delete_intent(batch, key);
            if let Some(at) = at {
                mvcc::put_version(batch, key, at, target, intent.value.as_deref());
                became.push((key.clone(), Version { ts: at, writer: target, value: intent.value }));
            }
        }
        Ok(became)
    }

    /// C6: which of `keys` hold an intent of `target` at or below `at`? The others never will: the timestamp cache goes up to `at`
    /// there, in memory, where L2 and the hand-over keep it across lease moves, and against everybody, the transaction itself included.
    pub(super) fn try_prevent(&self, state: &Arc<RangeState>, target: AttemptId, at: Timestamp, keys: &[Key]) -> Result<Outcome, Blocked> {
        close_keys(state, keys, at)?;
        let mut all = true;
        for key in keys {
            all &= mvcc::intent(self.reader(), key)?.is_some_and(|i| i.attempt == target && i.ts <= at);
        }
        Ok(Outcome::Answer(Response::AllThere(all)))
    }

    /// C11: whether the attempt has committed a version of `key`. If not, it never will at or below `until`.
    pub(super) fn try_fence(&self, state: &Arc<RangeState>, header: &Header, key: &Key, until: Timestamp) -> Result<Outcome, Blocked> {
        close_keys(state, std::slice::from_ref(key), until)?;
        match self.own_version(header, key, Timestamp::MAX)? {
            Some(committed) => Ok(Outcome::Answer(Response::Committed(committed))),
            None if header.read_ts < state.collected() => Err(too_old(header.read_ts).into()),
            None => Ok(Outcome::Answer(Response::Done)),
        }
    }

    /// Latches writes and reads at once, makes sure that nobody else holds a row that is written, and answers the least timestamp
    /// at which the writes may land as far as memory knows, and the newest versions that it knows.
    pub(super) fn begin_landing(
        &self,
        state: &Arc<RangeState>,
        attempt: AttemptId,
        at: Timestamp,
        writes: &[Write],
        reads: &Reads,
        record: Option<Key>,
    ) -> Result<Begun, Blocked> {
        let lease = state.lease_at(at)?;
        let together = self.are_many(writes);
        let spec = LatchSpec {
            together: together && record.is_none(),
            writes: writes.iter().map(|w| w.key.clone()).chain(record).collect(),
            reads: reads.points.iter().map(|p| Span::point(p.key.clone())).chain(reads.spans.iter().map(|s| s.span.clone())).collect(),
            ..LatchSpec::default()
        };
        let mut inner = state.lock();
        for write in writes {
            state.admit(&inner, &write.key)?;
        }
        for span in &spec.reads {
            state.admit_span(&inner, span)?;
        }
        let mut floor = if Control::ClosedTimestamp.is_off() { at } else { at.max(state.above_closed(&mut inner)) };
        floor = floor.max(self.all_kept());
        // What was noted is forgotten by the latch; with it, it stays true.
        let known: SmallVec<[Option<Newest>; 4]> = if together && inner.locks.len() <= LOCKS_A_WRITE * writes.len() {
            let met = inner.locks.meet_many(writes.iter().map(|write| &write.key), attempt);
            let mut known = SmallVec::with_capacity(writes.len());
            for (write, met) in writes.iter().zip(met) {
                if met.is_err() {
                    take_lock(&mut inner, &write.key, attempt, write.landing.lock())?;
                }
                // The cache knows nothing of index entries that nobody has read, so it is not asked about them.
                let noted = met.unwrap_or_default();
                known.push(if write.landing == Landing::Any { noted } else { noted.or_else(|| inner.cache.newest(&write.key)) });
            }
            known
        } else {
            for write in writes {
                if inner.locks.blocker(&write.key, attempt).is_some() {
                    take_lock(&mut inner, &write.key, attempt, write.landing.lock())?;
                }
            }
            writes.iter().map(|w| inner.locks.take_noted(&w.key, attempt).or_else(|| inner.cache.newest(&w.key))).collect()
        };
        for write in writes {
            floor = inner.tscache.floor_from(&write.key, attempt, floor);
        }
        let mut latches = state.latch(&mut inner, self.next_id(), spec)?;
        // In the same step in which `closed` was looked at: it stays below the floor until this is in the log.
        inner.begin_write(&mut latches, floor);
        Ok(Begun { lease, latches, floor, known })
    }

    pub(super) fn latch_keys(&self, state: &Arc<RangeState>, keys: impl IntoIterator<Item = Key>) -> Result<LatchGuard, Blocked> {
        let mut inner = state.lock();
        let writes: Vec<Key> = keys.into_iter().collect();
        for key in &writes {
            state.admit(&inner, key)?;
        }
        state.latch(&mut inner, self.next_id(), LatchSpec { writes, ..LatchSpec::default() })
    }

    /// Whether writes are so many that a look at each of them would be the most of it. They ascend then.
    pub(super) fn are_many(&self, writes: &[Write]) -> bool {
        let many = self.many_writes.get().copied().unwrap_or(usize::MAX);
        writes.len() >= many && writes.is_sorted_by(|a, b| a.key < b.key)
    }

    /// Whether there is surely no intent on any of these keys, which are latched: where they are many, one look at each index tells.
    pub(super) fn are_settled(&self, state: &RangeState, writes: &[Write]) -> Result<bool, Blocked> {
        if !self.are_many(writes) {
            return Ok(false);
        }
        for stretch in writes.chunk_by(of_one_index) {
            let (Some(first), Some(last)) = (stretch.first(), stretch.last()) else { continue };
            let span = Span { start: first.key.clone(), end: Span::point(last.key.clone()).end };
            if !state.lock().settled.is_free(&span) && mvcc::first_intent(self.reader(), &span)?.is_some() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The timestamp of the version that the attempt wrote, if it lies at or below `from`. It can only lie at or above its snapshot (C1); mostly nothing does.
    fn own_version(&self, header: &Header, key: &Key, from: Timestamp) -> Result<Option<Timestamp>, Blocked> {
        if Control::Replay.is_off() {
            return Ok(None);
        }
        let mut look = mvcc::get(self.reader(), key, from)?;
        while let Some(v) = look.filter(|v| v.ts >= header.read_ts) {
            if v.writer == header.attempt {
                return Ok(Some(v.ts));
            }
            look = mvcc::get(self.reader(), key, v.ts.prev())?;
        }
        Ok(None)
    }

    /// The newest version of each row that is written, all of them latched.
    pub(super) fn newest_of(
        &self,
        state: &RangeState,
        header: &Header,
        writes: &[Write],
        known: &[Option<Newest>],
    ) -> Result<SmallVec<[Found; 4]>, Blocked> {
        if !self.are_many(writes) {
            // A few keys are looked up faster than their span.
            let is_mostly_known = known.iter().filter(|known| known.is_none()).count() < BULK_CHECK_ROWS.get();
            return self.newest_among(writes, known, if is_mostly_known { Look::All } else { self.look(state, header, writes)? });
        }
        // New rows with ascending keys go where nothing is, though their other entries do not.
        let (mut all, mut known) = (SmallVec::with_capacity(writes.len()), known);
        for stretch in writes.chunk_by(of_one_index) {
            let (of_stretch, behind) = known.split_at(stretch.len());
            all.extend(self.newest_among(stretch, of_stretch, self.look(state, header, stretch)?)?);
            known = behind;
        }
        Ok(all)
    }

    /// The same as memory knows it, or else looked up, all together.
    fn newest_among(&self, writes: &[Write], known: &[Option<Newest>], look: Look) -> Result<SmallVec<[Found; 4]>, Blocked> {
        let is_asked = |write: &Write, known: &Option<Newest>| {
            known.is_none() && (look == Look::All || look == Look::Bound && write.landing != Landing::Any)
        };
        let asked = writes.iter().zip(known).filter(|(write, known)| is_asked(write, known)).map(|(write, _)| &write.key[..]);
        let mut found = self.look_up_newest(asked, self.are_many(writes))?.into_iter();
        let of = |(write, known): (&Write, &Option<Newest>)| {
            if let Some(newest) = known {
                return Found { newest: *newest, live: newest.is_some() };
            }
            let found = if is_asked(write, known) { found.next().flatten() } else { None };
            Found { newest: found.map(|v| (v.ts, v.writer)), live: found.is_some_and(|v| !v.is_tombstone) }
        };
        Ok(writes.iter().zip(known).map(of).collect())
    }

    /// The newest version of each key. `are_many`: see [`Self::are_many`].
    fn look_up_newest<'k>(&self, keys: impl Iterator<Item = &'k [u8]>, are_many: bool) -> Result<SmallVec<[Option<Stored>; 4]>, Blocked> {
        if !are_many {
            return Ok(mvcc::get_many(self.reader(), keys, Timestamp::MAX)?.into_iter().map(|found| found.map(Stored::from)).collect());
        }
        let keys: Vec<&[u8]> = keys.collect();
        let mut all = SmallVec::from_elem(None, keys.len());
        for (position, stored) in stored_versions(self.reader(), &keys)? {
            all[position] = Some(stored);
        }
        Ok(all)
    }

    /// Which versions matter to a landing of many rows.
    fn look(&self, state: &RangeState, header: &Header, writes: &[Write]) -> Result<Look, Blocked> {
        if writes.len() < BULK_CHECK_ROWS.get() {
            return Ok(Look::All);
        }
        let keys = || writes.iter().map(|write| &write.key);
        let (Some(first), Some(last)) = (keys().min(), keys().max()) else { return Ok(Look::None) };
        let span = Span { start: first.clone(), end: Span::point(last.clone()).end };
        if mvcc::is_unwritten(self.reader(), &span)? {
            return Ok(Look::None);
        }
        let unchanged = state.lock().recent.is_unchanged(&span, header.read_ts.prev());
        Ok(if unchanged { Look::Bound } else { Look::All })
    }

    /// Whether a transaction began within half of the time for which all versions are kept.
    fn is_younger_than_garbage(&self, attempt: AttemptId) -> bool {
        self.gc_ttl.get().is_some_and(|ttl| self.clock.now().latest.since(crate::attempt::started(attempt)) < *ttl / 2)
    }

    /// C4, C8, R1.
    pub(super) fn check_landing(&self, state: &RangeState, header: &Header, write: &Write, found: &Found) -> Result<Checked, Blocked> {
        let Found { newest, live } = *found;
        if let Some((ts, writer)) = newest.filter(|(ts, _)| *ts >= header.read_ts) {
            // The newest is known already; below it another look is needed.
            let from = if writer == header.attempt { ts } else { ts.prev() };
            if let Some(own) = self.own_version(header, &write.key, from)? {
                return Ok(Checked::Own(own));
            }
        }
        let holds = match write.landing {
            Landing::Any => true,
            // T3: nobody hears of a row before it can be read. Where timestamps are closed ahead, that takes a moment.
            Landing::Absent | Landing::Fresh(_) if live && newest.is_some_and(|(ts, _)| self.clock.now().latest < ts) => {
                return Err(Blocked::Lease);
            }
            Landing::Absent | Landing::Fresh(_) if live => return Err(KvError::KeyExists { key: write.key.clone() }.into()),
            Landing::Absent | Landing::Fresh(_) => true,
            Landing::Version(_) | Landing::Unlocked(_) | Landing::Locked(..) if Control::NewestVersion.is_off() => true,
            Landing::Version(expected) | Landing::Unlocked(expected) | Landing::Locked(expected, _) if newest == expected => true,
            Landing::Version(None) | Landing::Locked(None, _) => !live,
            // Before version 10 a gateway names a tombstone, which may be collected since. No version from the time of so young a transaction can have been.
            Landing::Version(_) | Landing::Locked(..) => newest.is_none() && self.is_younger_than_garbage(header.attempt),
            Landing::Unlocked(_) => false,
        };
        if !holds {
            let other = newest.map(|(_, writer)| writer);
            return Err(KvError::Retry { cause: RetryCause::WriteConflict, key: write.key.clone(), columns: Vec::new(), other }.into());
        }
        if let Landing::Locked(_, granted) = write.landing {
            check_held(&state.lock(), header.attempt, &write.key, granted)?;
        }
        Ok(Checked::Above(newest.map_or(Timestamp::ZERO, |(ts, _)| ts.next())))
    }
}

/// Gives the locks back what a landing has taken from them. It still holds its latches, and has written nothing.
fn restore_notes(state: &RangeState, attempt: AttemptId, writes: &[Write], known: &[Option<Newest>]) {
    let locks = &mut state.lock().locks;
    for (write, known) in writes.iter().zip(known) {
        known.iter().for_each(|newest| locks.note(&write.key, attempt, *newest));
    }
}

/// Waits for writes of `keys` that are under way. From then on nothing lands there at or below `at`, whoever writes it.
fn close_keys(state: &RangeState, keys: &[Key], at: Timestamp) -> Result<(), Blocked> {
    state.lease_at(at)?;
    let mut inner = state.lock();
    for key in keys {
        state.admit(&inner, key)?;
        if let Some(id) = inner.latches.writer_of(key) {
            return Err(Blocked::Latch(inner.latches.wait(id)));
        }
    }
    for key in keys {
        inner.tscache.raise_point(key, at, crate::attempt::NOBODY);
    }
    Ok(())
}

pub(super) fn too_old(read_ts: Timestamp) -> KvError {
    let message = format!(
        "a transaction that reads at {read_ts} is too old to commit here: what it may have written already could have been collected"
    );
    KvError::TimestampOutOfRange(message)
}

/// The new rows that are a commit's only write to their index. Applications read those back, unlike the rows of a batch.
fn single_inserts(writes: &[Write], newest: &[Found], ts: Timestamp, writer: AttemptId) -> Vec<(Key, Version)> {
    let is_alone =
        |at: usize| [at.wrapping_sub(1), at + 1].iter().filter_map(|at| writes.get(*at)).all(|other| !of_one_index(other, &writes[at]));
    let is_single_insert = |at: &usize| writes[*at].landing != Landing::Any && !newest[*at].live && is_alone(*at);
    let version = |at: usize| (writes[at].key.clone(), Version { ts, writer, value: writes[at].value.clone() });
    if writes.len() > KEPT_MAX { Vec::new() } else { (0..writes.len()).filter(is_single_insert).map(version).collect() }
}

/// Whether two writes are of the same index.
pub(super) fn of_one_index(a: &Write, b: &Write) -> bool {
    a.key.iter().zip(&b.key).take(INDEX_PREFIX_BYTES).all(|(a, b)| a == b)
}

/// Locks that are gone through for each of many writes.
const LOCKS_A_WRITE: usize = 8;
/// Writes of a commit up to which its unchecked inserts load gaps.
const APPENDS_MAX: usize = 8;
/// Writes of one commit of which what was written is kept in memory.
const KEPT_MAX: usize = 1024;
/// Entries of the lock space that one resolution of a span looks at.
pub(super) const RESOLVE_MAX: usize = 4096;
/// And about so many bytes.
pub(super) const RESOLVE_BYTES: usize = 1 << 20;

fn put_intent(batch: &mut Batch, header: &Header, anchor: &Key, write: &Write, ts: Timestamp) {
    let intent = Intent { attempt: header.attempt, anchor: anchor.clone(), ts, value: write.value.clone(), portion: portion_of(write) };
    mvcc::put_intent(batch, &write.key, &intent);
}

/// The portion of a bulk load that a write is of; 0: of none.
fn portion_of(write: &Write) -> u32 {
    if let Landing::Fresh(portion) = write.landing { portion } else { 0 }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Look {
    All,
    /// Those of rows that were read, or must be new. Nothing has landed there since the snapshot: whatever else is there lies below, and none of it is the attempt's own.
    Bound,
    /// There are none.
    None,
}

/// The newest version of a row.
pub(super) struct Found {
    newest: Newest,
    /// A row is there.
    live: bool,
}

impl From<Version> for Found {
    fn from(version: Version) -> Self {
        Found { newest: Some((version.ts, version.writer)), live: version.value.is_some() }
    }
}

/// A landing that holds its latches.
pub(super) struct Begun {
    pub lease: Lease,
    pub latches: LatchGuard,
    /// The least timestamp at which it may land, as far as memory knows.
    pub floor: Timestamp,
    /// The newest version for each write, where it is known.
    pub known: SmallVec<[Option<Newest>; 4]>,
}

/// A latched span in which nothing is stored.
pub(super) struct Untouched {
    pub lease: Lease,
    pub latches: LatchGuard,
    /// The least timestamp at which intents may land.
    pub floor: Timestamp,
}

pub(super) enum Checked {
    /// This attempt's own version is there, at this timestamp.
    Own(Timestamp),
    /// The write may land at or above this.
    Above(Timestamp),
}
