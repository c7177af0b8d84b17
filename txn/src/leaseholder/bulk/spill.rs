//! Writes and locks that a running transaction spills as intents (W1 to W4). `coordinator::large::spill` has the gateway's side.
//!
//! Every write has a sequence number, and an intent only ever moves to a higher one. So a copy of a request changes nothing (C8), also after a rollback to
//! a savepoint: that is a write too, of the value as of the savepoint. A key that had no write then keeps a lock-only intent.

use std::sync::Arc;

use meridian_clock::Timestamp;
use meridian_storage::mvcc::{self, AttemptId, SequencedIntent, SpillBatch};
use meridian_storage::{Key, Span};

use crate::api::{KvError, LockStrength};
use crate::leaseholder::Leaseholders;
use crate::leaseholder::latches::LatchSpec;
use crate::leaseholder::range::{After, Blocked, RangeState};
use crate::leaseholder::write::{Begun, Checked, Evaluated, Found, Outcome, RESOLVE_BYTES, RESOLVE_MAX, Untouched, of_one_index};
use crate::request::{Header, Landing, Reads, Response, Sequenced, SpilledLock, Write};

const STRENGTHS: [LockStrength; 4] = [LockStrength::KeyShare, LockStrength::Share, LockStrength::NoKeyUpdate, LockStrength::Update];

/// The lock that an early intent stands for.
pub(in crate::leaseholder) fn strength_of(intent: mvcc::IntentHead) -> LockStrength {
    intent.lock_rank().and_then(|rank| STRENGTHS.get(usize::from(rank)).copied()).unwrap_or(LockStrength::Update)
}

/// The rank of `wanted`, or of the lock of `old` if that is stronger.
fn rank(wanted: LockStrength, old: Option<&SequencedIntent>) -> u8 {
    old.map_or(wanted, |old| strength_of(old.intent.head()).max(wanted)) as u8
}

impl Leaseholders {
    /// Writes intents in place of the transaction's locks. `marks` go with `writes`, which ascend by key.
    pub(in crate::leaseholder) fn try_spill(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        anchor: &Key,
        writes: &[Write],
        marks: &[Sequenced],
    ) -> Result<Outcome, Blocked> {
        let (attempt, at) = (header.attempt, header.read_ts);
        let mut intents = SpillBatch::new(attempt, anchor, writes.len());
        if let Some(Untouched { lease, latches, floor }) = self.latch_untouched(state, header, at, writes)? {
            writes.iter().zip(marks).for_each(|(write, mark)| put_write(&mut intents, write, mark, None, floor));
            state.lock().settled.lays();
            let (batch, response) = (intents.finish(), Response::Pushed(floor));
            return Ok(Outcome::Propose(Box::new(Evaluated { lease, latches, batch, after: After::default(), response })));
        }
        let Begun { lease, latches, floor, known } = self.begin_landing(state, attempt, at, writes, &Reads::default(), None)?;
        let (newest, may_have_intent) = (self.newest_of(state, header, writes, &known)?, self.possible_intents(state, writes)?);
        let (mut highest, mut replaced_locks) = (floor, Vec::with_capacity(writes.len()));
        for (n, (write, mark)) in writes.iter().zip(marks).enumerate() {
            let old = if known[n].is_some() || !may_have_intent[n] { None } else { self.own_intent(attempt, &write.key)? };
            highest = highest.max(old.as_ref().map_or(floor, |old| old.intent.ts));
            mark.history.iter().for_each(|(seq, value)| intents.put_history(&write.key, *seq, Some(value.as_ref())));
            match self.check_spill(state, header, (write, mark), old.as_ref(), &newest[n])? {
                None => {}
                Some(Checked::Own(committed)) => return Ok(Outcome::Answer(Response::Committed(committed))),
                Some(Checked::Above(least)) => {
                    highest = highest.max(least);
                    put_write(&mut intents, write, mark, old.as_ref(), highest);
                    replaced_locks.push((write.key.clone(), mark.strength));
                }
            }
        }
        if !state.reaches(&lease, highest) {
            return Err(Blocked::Lease);
        }
        let (batch, response) = (intents.finish(), Response::Pushed(highest));
        if batch.is_empty() {
            return Ok(Outcome::Answer(response));
        }
        state.lock().settled.lays();
        let after = After { replaced_locks: Some((attempt, replaced_locks)), ..After::default() };
        Ok(Outcome::Propose(Box::new(Evaluated { lease, latches, batch, after, response })))
    }

    /// Which of the latched keys may have an intent. For many keys, one pass over the intents of their span costs less than a lookup each.
    fn possible_intents(&self, state: &RangeState, writes: &[Write]) -> Result<Vec<bool>, Blocked> {
        if !self.are_many(writes) {
            return Ok(vec![true; writes.len()]);
        }
        let mut all = Vec::with_capacity(writes.len());
        for stretch in writes.chunk_by(of_one_index) {
            let (Some(first), Some(last)) = (stretch.first(), stretch.last()) else { continue };
            let span = Span { start: first.key.clone(), end: Span::point(last.key.clone()).end };
            let (mut rest, mut steps_left) = (stretch.iter().peekable(), stretch.len());
            if !state.lock().settled.is_free(&span) {
                mvcc::intents(self.reader(), &span, &mut |key, _| {
                    all.extend(std::iter::from_fn(|| rest.next_if(|write| write.key[..] <= *key)).map(|write| write.key == key));
                    steps_left -= 1;
                    steps_left > 0
                })?;
            }
            all.extend(rest.map(|_| steps_left == 0));
        }
        Ok(all)
    }

    /// The intent of `attempt` on `key`. That of another is in the way.
    fn own_intent(&self, attempt: AttemptId, key: &Key) -> Result<Option<SequencedIntent>, Blocked> {
        match SequencedIntent::of(self.reader(), key)? {
            Some(other) if other.intent.attempt != attempt => {
                Err(Blocked::Intent { key: key.clone(), intent: Box::new(other.intent), push_to: None })
            }
            own => Ok(own),
        }
    }

    /// C4 and C8 for a write over the transaction's intent `old`. `None`: the write has been made.
    fn check_spill(
        &self,
        state: &RangeState,
        header: &Header,
        (write, mark): (&Write, &Sequenced),
        old: Option<&SequencedIntent>,
        newest: &Found,
    ) -> Result<Option<Checked>, Blocked> {
        let must_be_new = matches!(write.landing, Landing::Absent | Landing::Fresh(_));
        let exists = || Err(KvError::KeyExists { key: write.key.clone() }.into());
        match old.map(|old| (old.seq, old.write())) {
            // Portions of a load may overtake each other.
            Some((seq, _)) if seq > mark.seq && matches!(write.landing, Landing::Fresh(_)) => exists(),
            Some((seq, _)) if seq >= mark.seq => Ok(None),
            Some((_, Some(Some(_)))) if must_be_new => exists(),
            Some((_, Some(None))) if must_be_new => Ok(Some(Checked::Above(Timestamp::ZERO))),
            _ => match write.landing {
                // The intent has held the row, whatever has become of a later lock in the lock table.
                Landing::Locked(version, _) if old.is_some_and(|old| strength_of(old.intent.head()) >= mark.strength) => {
                    self.check_landing(state, header, &Write { landing: Landing::Version(version), ..write.clone() }, newest).map(Some)
                }
                _ => self.check_landing(state, header, write, newest).map(Some),
            },
        }
    }

    /// Writes lock-only intents in place of locks, which ascend by key. A lock stays as it is if it was lost, if its row has changed, or if another
    /// transaction may write the row.
    pub(in crate::leaseholder) fn try_spill_locks(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        anchor: &Key,
        locks: &[SpilledLock],
    ) -> Result<Outcome, Blocked> {
        let (attempt, lease) = (header.attempt, state.lease_at(header.read_ts)?);
        let latches = self.latch_keys(state, locks.iter().map(|lock| lock.key.clone()))?;
        let newest = mvcc::get_many(self.reader(), locks.iter().map(|lock| &lock.key[..]), Timestamp::MAX)?;
        let mut intents = SpillBatch::new(attempt, anchor, locks.len());
        let (mut highest, mut left_out, mut replaced_locks) = (header.read_ts, Vec::new(), Vec::new());
        for (n, (lock, newest)) in (0..).zip(locks.iter().zip(newest)) {
            let old = SequencedIntent::of(self.reader(), &lock.key)?;
            let is_own = old.as_ref().is_none_or(|old| old.intent.attempt == attempt);
            let is_covered = old.as_ref().is_some_and(|old| strength_of(old.intent.head()) >= lock.strength);
            let is_unchanged = newest.map(|version| (version.ts, version.writer)) == Some(lock.version);
            if !(is_own && is_unchanged && (is_covered || state.lock().locks.may_become_intent(&lock.key, attempt, lock.granted))) {
                left_out.push(n);
                continue;
            }
            highest = highest.max(lock.version.0.next());
            let rank = rank(lock.strength, old.as_ref());
            match old {
                Some(old) => intents.replace_intent(&lock.key, &old, old.seq, rank, old.write()),
                None => intents.put_intent(&lock.key, header.read_ts, 0, rank, false, None),
            }
            replaced_locks.push((lock.key.clone(), lock.strength));
        }
        let (batch, response) = (intents.finish(), Response::Filled { at: highest, left_out });
        if batch.is_empty() {
            return Ok(Outcome::Answer(response));
        }
        state.lock().settled.lays();
        let after = After { replaced_locks: Some((attempt, replaced_locks)), ..After::default() };
        Ok(Outcome::Propose(Box::new(Evaluated { lease, latches, batch, after, response })))
    }

    /// W2 for a portion of `span`: intents written after `savepoint` get the value that they had then, under the sequence number `seq`.
    pub(in crate::leaseholder) fn try_roll_back(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        span: &Span,
        savepoint: u64,
        seq: u64,
    ) -> Result<Outcome, Blocked> {
        let (lease, reader) = (state.lease_at(self.clock.now().latest)?, self.reader());
        let found = mvcc::lock_portion(reader, span, RESOLVE_MAX, RESOLVE_BYTES)?;
        let (portion, latches) = {
            let mut inner = state.lock();
            state.admit_span(&inner, span)?;
            let Some(portion) = found else { return Ok(Outcome::Answer(Response::Resolved(None))) };
            let spec = LatchSpec { write_span: Some(portion.span.clone()), ..LatchSpec::default() };
            (portion, state.latch(&mut inner, self.next_id(), spec)?)
        };
        let mut intents = None;
        SequencedIntent::scan(reader, &portion.span, mvcc::Direction::Forward, &mut |key, old| {
            if old.intent.attempt == header.attempt && savepoint < old.seq && old.seq < seq {
                let write = old.write_at(reader, key, savepoint)?;
                let intents = intents.get_or_insert_with(|| SpillBatch::new(header.attempt, &old.intent.anchor, RESOLVE_MAX));
                intents.replace_intent(key, &old, seq, rank(LockStrength::KeyShare, Some(&old)), write.as_ref().map(Option::as_ref));
            }
            Ok(true)
        })?;
        let response = Response::Resolved(portion.more.then(|| Span { start: portion.span.end, end: span.end.clone() }));
        Ok(match intents {
            None => Outcome::Answer(response),
            Some(intents) => {
                Outcome::Propose(Box::new(Evaluated { lease, latches, batch: intents.finish(), after: After::default(), response }))
            }
        })
    }
}

/// Adds the intent of a write. The write of `old` becomes history.
fn put_write(intents: &mut SpillBatch, write: &Write, mark: &Sequenced, old: Option<&SequencedIntent>, ts: Timestamp) {
    let earlier = old.filter(|old| old.seq > 0);
    if let Some(earlier) = earlier {
        intents.put_history(&write.key, earlier.seq, earlier.write());
    }
    let has_history = earlier.is_some() || !mark.history.is_empty();
    intents.put_intent(&write.key, ts, mark.seq, rank(mark.strength, old), has_history, Some(write.value.as_ref()));
}
