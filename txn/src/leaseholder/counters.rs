//! Counters: rows that say how far numbers have been given out, and a leaseholder that gives them out from memory. SQL's sequences are counters.
//!
//! ```text
//!                      given out ──────┐   ┌────── covered: next come 106, 107, …
//!   memory   … 103 104 105             ▼   ▼
//!   row      … … … … … … … … … … … … 105 ─── 138        one commit in thirty-odd numbers, or in what is used in a second
//! ```
//! A number costs no commit, no sync and no message between replicas. It may cost a gap: a leaseholder that takes over without a hand-over begins at 139.
//! The rules:
//!
//! * **(S1) Covered.** A number is given out only when the newest version of the row names it or a later one, and is applied and so held by a majority.
//!   The next leaseholder has applied that version and goes on behind it. So no number comes twice, whatever becomes of a leaseholder, of its clock, of
//!   an answer. This rests on nothing but the log.
//! * **(S2) In order.** Numbers are taken under the range's mutex. Under the same hold the lease reaches beyond the present, by the clocks of the
//!   leaseholder and of the gateway that asks: the conditions of a strict read (L1). Nobody else serves the range at that moment. So a request that
//!   begins after another has been answered gets the later number, from whichever gateway it comes. A request that is repeated takes new numbers; those
//!   of the lost answer are never used.
//! * **(S3) The row rules.** What memory says holds as long as the version that it rests on is the newest one. Whoever latches the row for writing puts
//!   that in doubt. The next request then looks at the row, under a latch of its own and after intents have been settled. So transactions set a counter
//!   by writing its row: `setval`, RESTART, and nodes of an older release that take each number by a commit. A number that is asked for after their
//!   answer follows from what they wrote.
//! * **(S4) Handed over once.** A planned move hands counters to the next leaseholder, under the hold that ends their use here. They count in the very
//!   next term or never (L3), and there S3 is checked first. A split hands over those of its right half in the same way.
//! * **(S5) Given back by the last taker.** Unused numbers return if nobody has counted on since. The attempt that took the last ones names itself, and
//!   is forgotten as it gives them back. A copy of that message finds another name, or numbers that a repeated request of the same attempt took and
//!   nobody heard of.
//!
//! Heavy use does not wait for the row: the row is written on while there are still numbers left, under a latch that keeps writers out and lets counting
//! go on. A row that covers more than was given out is set back to what was, when its counter has not been asked for a while and when the node stops. So
//! a restart leaves no gap, and memory holds only counters in use.

mod raise;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_replication::api::Lease;
use meridian_storage::mvcc::{self, AttemptId, Version};
use meridian_storage::{Batch, Key, Span};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::Leaseholders;
use super::latches::{LatchId, LatchSpec};
use super::range::{After, Blocked, LatchGuard, RangeState};
use super::read::take_lock;
use super::write::{Evaluated, Outcome};
use crate::api::{LockWait, Locking};
use crate::attempt::NOBODY;
use crate::counter::{CountRule, CountState, Numbers};
use crate::request::{Counted, Header, LANDING_LOCK, Request, Response, Standing, VersionId};

/// Numbers that a row covers beyond those asked for, at least: PostgreSQL logs as many ahead.
const AHEAD_MIN: u64 = 32;
/// And at most.
const AHEAD_MAX: u64 = 1 << 16;
/// Nor more than this part of all the numbers that there are, save the least.
const AHEAD_PART: u64 = 1024;
/// The row of a busy counter covers what is used in about so long.
const SPAN: Duration = Duration::from_secs(1);
/// And is written on when only this part of that is left.
const LOW_PART: u64 = 3;
/// A counter that has not been asked for so long is settled.
const IDLE: Duration = Duration::from_secs(10);
/// Counters settled in one proposal.
const SETTLED_MAX: usize = 256;
/// Counters of one range in memory. One that must go leaves a gap.
const COUNTERS_MAX: usize = 100_000;
/// Counters that a planned move takes along.
const HANDED_MAX: usize = 4096;

/// A counter in memory.
#[derive(Clone, Debug)]
pub(crate) struct Counter {
    /// The last number given out.
    last: i64,
    /// How many after it the row covers, counted by `rule` (S1).
    ahead: u64,
    rule: CountRule,
    /// The version of the row that says so.
    rests_on: VersionId,
    /// No writer has latched the row since `rests_on` was its newest version (S3).
    sure: bool,
    /// When the counter was last set from outside: an answer depends on that (T3).
    seen: Timestamp,
    /// The attempt that took the last numbers, and how many it took (S5).
    taker: (AttemptId, u64),
    /// When the row was last written, and how far ahead.
    covered: (Instant, u64),
    asked: Instant,
    /// Its row is being written on.
    extension: Extension,
}

/// Whether the row of a counter is being written on while others count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Extension {
    No,
    /// Somebody is about to.
    Begun,
    /// Under this latch, which is in nobody's way who counts.
    Under(LatchId),
}

/// What a counter's row says since it was written.
#[derive(Debug)]
pub(crate) enum Says {
    /// What was given out, and no more: memory has nothing to add.
    Exactly,
    /// This much.
    Covers(Box<Counter>),
    /// This many numbers more than before; the row is now `covered` ahead.
    Further { more: u64, rests_on: VersionId, covered: u64 },
}

/// A counter on its way to the next leaseholder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Carried {
    key: Key,
    last: i64,
    ahead: u64,
    rule: CountRule,
    rests_on: VersionId,
    seen: Timestamp,
    taker: (AttemptId, u64),
}

/// The counters of one range.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    by_key: BTreeMap<Key, Counter>,
}

impl Counters {
    /// Somebody latches these rows for writing.
    pub fn doubt(&mut self, keys: &[Key], span: Option<&Span>) {
        if self.by_key.is_empty() {
            return;
        }
        for key in keys {
            if let Some(counter) = self.by_key.get_mut(key) {
                counter.sure = false;
            }
        }
        if let Some(span) = span.filter(|span| !span.is_empty()) {
            self.by_key.range_mut(span.start.clone()..span.end.clone()).for_each(|(_, counter)| counter.sure = false);
        }
    }

    /// The next numbers, if the row covers them all.
    fn take(&mut self, key: &Key, rule: &CountRule, wanted: u64, taker: AttemptId) -> Option<Counted> {
        let counter = self.by_key.get_mut(key).filter(|counter| counter.sure && counter.rule == *rule)?;
        let numbers = rule.numbers(CountState { last: counter.last, called: true }, wanted)?;
        counter.ahead = counter.ahead.checked_sub(numbers.count)?;
        (counter.last, counter.taker, counter.asked) = (rule.after(&numbers).last, (taker, numbers.count), Instant::now());
        Some(Counted { numbers: Some(numbers), seen: counter.seen })
    }

    /// S5.
    fn give_back(&mut self, key: &Key, taker: AttemptId, unused: u64) {
        let last = self.by_key.get_mut(key).filter(|counter| counter.taker.0 == taker && unused < counter.taker.1);
        if let Some(counter) = last {
            counter.last = counter.last.wrapping_sub(counter.rule.increment.wrapping_mul(unused as i64));
            (counter.ahead, counter.taker) = (counter.ahead.saturating_add(unused), (NOBODY, 0));
        }
    }

    /// Whether it is time to write the row on, for a counter that is used so much. Answers `true` to one who then has to do it.
    fn runs_low(&mut self, key: &Key) -> bool {
        let Some(counter) = self.by_key.get_mut(key) else { return false };
        let low = counter.ahead < counter.covered.1 / LOW_PART && counter.covered.0.elapsed() < 2 * SPAN;
        let begins = low && counter.extension == Extension::No;
        if begins {
            counter.extension = Extension::Begun;
        }
        begins
    }

    /// Whether a latch on the row lets others count on.
    fn lets_count(&self, key: &Key, latch: LatchId) -> bool {
        self.by_key.get(key).is_some_and(|counter| counter.extension == Extension::Under(latch))
    }

    /// The row is written on under `latch`.
    fn extend(&mut self, key: &Key, latch: LatchId) -> Option<Counter> {
        let counter = self.by_key.get_mut(key)?;
        counter.extension = Extension::Under(latch);
        Some(counter.clone())
    }

    /// Whatever has become of that.
    fn extended(&mut self, key: &Key) {
        if let Some(counter) = self.by_key.get_mut(key) {
            counter.extension = Extension::No;
        }
    }

    fn standing(&self, key: &Key) -> Option<Standing> {
        let counter = self.by_key.get(key).filter(|counter| counter.sure)?;
        Some(Standing { state: Some(CountState { last: counter.last, called: true }), ahead: counter.ahead, seen: counter.seen })
    }

    /// S3: the caller holds the latch of the row, and has found `newest` there.
    fn confirm(&mut self, key: &Key, newest: Option<&Version>) {
        let newest = newest.map(|version| (version.ts, version.writer));
        if let Some(counter) = self.by_key.get_mut(key) {
            counter.sure = Some(counter.rests_on) == newest;
            if !counter.sure {
                self.by_key.remove(key);
            }
        }
    }

    /// The row is about to be written anew: until that is through, what is here is in doubt.
    fn rewrite(&mut self, key: &Key) -> Option<Counter> {
        let counter = self.by_key.get_mut(key)?;
        counter.sure = false;
        Some(counter.clone())
    }

    /// A row has been applied. The caller still holds its latch.
    pub fn applied(&mut self, key: Key, says: Says) {
        match says {
            Says::Exactly => drop(self.by_key.remove(&key)),
            Says::Covers(counter) => {
                if self.by_key.len() >= COUNTERS_MAX && !self.by_key.contains_key(&key) {
                    self.by_key.pop_first();
                }
                self.by_key.insert(key, *counter);
            }
            Says::Further { more, rests_on, covered } => {
                if let Some(counter) = self.by_key.get_mut(&key) {
                    (counter.rests_on, counter.covered) = (rests_on, (Instant::now(), covered));
                    counter.ahead = counter.ahead.saturating_add(more);
                }
            }
        }
    }

    /// Those that nobody has asked for so long. They are forgotten where the row says all that there is to say.
    pub fn idle(&mut self, since: Duration) -> Vec<Key> {
        self.by_key.retain(|_, counter| counter.ahead > 0 || counter.asked.elapsed() < since);
        self.by_key.iter().filter(|(_, counter)| counter.asked.elapsed() >= since).map(|(key, _)| key.clone()).collect()
    }

    /// Those of the right side of a split.
    pub fn split_off(&mut self, span: &Span) -> Counters {
        Counters { by_key: self.by_key.split_off(&span.start) }
    }

    /// All that is worth a place in the hand-over. Nothing is given out here any more.
    pub fn hand_over(&mut self) -> Vec<Carried> {
        let counters = std::mem::take(&mut self.by_key).into_iter().filter(|(_, counter)| counter.ahead > 0).take(HANDED_MAX);
        let carried = |(key, counter): (Key, Counter)| {
            let Counter { last, ahead, rule, rests_on, seen, taker, .. } = counter;
            Carried { key, last, ahead, rule, rests_on, seen, taker }
        };
        counters.map(carried).collect()
    }

    /// Those that the leaseholder before has handed over.
    pub(crate) fn taken_over(carried: Vec<Carried>) -> Counters {
        let now = Instant::now();
        let counter = |Carried { key, last, ahead, rule, rests_on, seen, taker }| {
            (
                key,
                Counter {
                    last,
                    ahead,
                    rule,
                    rests_on,
                    sure: false,
                    seen,
                    taker,
                    covered: (now, ahead),
                    asked: now,
                    extension: Extension::No,
                },
            )
        };
        Counters { by_key: carried.into_iter().map(counter).collect() }
    }
}

/// A counter's row under a latch: nobody else counts there or writes it.
struct Latched {
    lease: Lease,
    latches: LatchGuard,
    /// The least timestamp at which it may be written.
    floor: Timestamp,
    newest: Option<Version>,
}

impl Latched {
    /// What the row says.
    fn state(&self) -> Result<Option<CountState>, Blocked> {
        let row = self.newest.as_ref().and_then(|version| version.value.as_ref());
        Ok(row.map(|row| CountState::decode(row)).transpose()?)
    }

    /// When a transaction last wrote the row. A restored row may name a later time than that of its version.
    fn seen(&self) -> Timestamp {
        let Some(version) = &self.newest else { return Timestamp::ZERO };
        version.value.as_deref().and_then(CountState::set_at).map_or(version.ts, |set_at| set_at.min(version.ts))
    }

    /// `before`: the counter in memory, which goes before the row.
    fn position(&self, before: Option<Counter>) -> Result<Position, Blocked> {
        let (state, seen) = match &before {
            Some(counter) => (Some(CountState { last: counter.last, called: true }), counter.seen),
            None => (self.state()?, self.seen()),
        };
        Ok(Position { before, state, seen })
    }

    /// Gives out `numbers`, the next ones after `position`, with a row that covers them and some more (S1).
    fn cover(self, key: &Key, taker: AttemptId, position: &Position, rule: &CountRule, numbers: Numbers) -> Result<Outcome, Blocked> {
        let (from, seen) = (position.state.unwrap_or_else(|| CountState::fresh(rule)), position.seen);
        let ahead = how_far(position.before.as_ref(), rule, numbers.count);
        let covered = rule.numbers(from, numbers.count.saturating_add(ahead)).unwrap_or(numbers);
        let says = if Control::CounterRow.is_off() { from } else { rule.after(&covered) };
        let Latched { lease, latches, floor, newest } = self;
        let at = newest.map_or(floor, |version| floor.max(version.ts.next()));
        if at >= lease.expiration {
            return Err(Blocked::Lease);
        }
        let mut batch = Batch::new();
        mvcc::put_version(&mut batch, key, at, taker, Some(&says.encode_counted(seen)));
        let now = Instant::now();
        let counter = Counter {
            last: rule.after(&numbers).last,
            ahead: covered.count - numbers.count,
            rule: *rule,
            rests_on: (at, taker),
            sure: true,
            seen,
            taker: (taker, numbers.count),
            covered: (now, ahead),
            asked: now,
            extension: Extension::No,
        };
        let after = After { counters: vec![(key.clone(), Says::Covers(Box::new(counter)))], ..After::default() };
        let response = Response::Counted(Counted { numbers: Some(numbers), seen });
        Ok(Outcome::Propose(Box::new(Evaluated { lease, latches, batch, after, response })))
    }
}

/// Where a latched counter stands.
struct Position {
    before: Option<Counter>,
    /// `None`: it has no row.
    state: Option<CountState>,
    seen: Timestamp,
}

impl Leaseholders {
    /// The next numbers of a counter.
    pub(super) fn try_count(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        key: &Key,
        rule: &CountRule,
        wanted: u64,
    ) -> Result<Outcome, Blocked> {
        if let Some(counted) = self.count_in_memory(state, header, key, rule, wanted)? {
            return Ok(Outcome::Answer(Response::Counted(counted)));
        }
        let latched = self.latch_counter(state, header, key, LANDING_LOCK.wait)?;
        let before = {
            let counters = &mut state.lock().counters;
            if let Some(counted) = counters.take(key, rule, wanted, header.attempt) {
                return Ok(Outcome::Answer(Response::Counted(counted)));
            }
            counters.rewrite(key)
        };
        let position = latched.position(before)?;
        match rule.numbers(position.state.unwrap_or_else(|| CountState::fresh(rule)), wanted) {
            Some(numbers) => latched.cover(key, header.attempt, &position, rule, numbers),
            None => Ok(Outcome::Answer(Response::Counted(Counted { numbers: None, seen: position.seen }))),
        }
    }

    /// Answers a [`Request::Count`] if memory covers its numbers and nothing is in its way.
    pub(crate) fn count_without_waiting(&self, state: &Arc<RangeState>, header: &Header, request: &Request) -> Option<Counted> {
        let Request::Count { key, rule, wanted } = request else { return None };
        let counted = self.count_in_memory(state, header, key, rule, *wanted).ok()??;
        state.note_request(self.client_node(header.attempt), request);
        Some(counted)
    }

    fn count_in_memory(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        key: &Key,
        rule: &CountRule,
        wanted: u64,
    ) -> Result<Option<Counted>, Blocked> {
        let taken = self.in_memory(state, header, key, |counters| {
            let counted = counters.take(key, rule, wanted, header.attempt)?;
            Some((counted, counters.runs_low(key)))
        })?;
        if matches!(taken, Some((_, true))) {
            self.extend_counter(state, key);
        }
        Ok(taken.map(|(counted, _)| counted))
    }

    /// Where a counter stands.
    pub(super) fn try_standing(&self, state: &Arc<RangeState>, header: &Header, key: &Key) -> Result<Outcome, Blocked> {
        if let Some(standing) = self.in_memory(state, header, key, |counters| counters.standing(key))? {
            return Ok(Outcome::Answer(Response::Standing(standing)));
        }
        let latched = self.latch_counter(state, header, key, LANDING_LOCK.wait)?;
        let standing = state.lock().counters.standing(key);
        let standing = match standing {
            Some(standing) => standing,
            None => Standing { state: latched.state()?, ahead: 0, seen: latched.seen() },
        };
        Ok(Outcome::Answer(Response::Standing(standing)))
    }

    /// Takes back numbers that nobody used, if the header's attempt was the last to take some (S5).
    pub(super) fn try_give_back(&self, state: &Arc<RangeState>, header: &Header, key: &Key, unused: u64) -> Result<Outcome, Blocked> {
        let mut inner = state.lock();
        state.admit(&inner, key)?;
        inner.counters.give_back(key, header.attempt, unused);
        Ok(Outcome::Answer(Response::Done))
    }

    /// Asks memory (S2).
    fn in_memory<T>(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        key: &Key,
        ask: impl FnOnce(&mut Counters) -> Option<T>,
    ) -> Result<Option<T>, Blocked> {
        let lease = state.lease_at(header.read_ts)?;
        let mut inner = state.lock();
        state.admit(&inner, key)?;
        if let Some(id) = inner.latches.writer_of(key).filter(|id| !inner.counters.lets_count(key, *id)) {
            return Err(Blocked::Latch(inner.latches.wait(id)));
        }
        if self.clock.now().latest >= lease.expiration {
            return Err(Blocked::Lease);
        }
        Ok(ask(&mut inner.counters))
    }

    /// Latches a counter's row, and looks whether memory still says what the row allows (S3).
    fn latch_counter(&self, state: &Arc<RangeState>, header: &Header, key: &Key, wait: LockWait) -> Result<Latched, Blocked> {
        let at = header.read_ts.max(self.clock.now().latest);
        let lease = state.lease_at(at)?;
        let (latches, floor) = {
            let mut inner = state.lock();
            state.admit(&inner, key)?;
            // Who locks a row trusts what it has read there.
            if inner.locks.blocker(key, header.attempt).is_some() {
                take_lock(&mut inner, key, header.attempt, Locking { wait, ..LANDING_LOCK })?;
            }
            let closed = if Control::ClosedTimestamp.is_off() { at } else { state.above_closed(&mut inner) };
            let floor = at.max(closed).max(self.all_kept()).max(inner.tscache.floor(key, header.attempt).next());
            let spec = LatchSpec { writes: vec![key.clone()], ..LatchSpec::default() };
            let mut latches = state.latch(&mut inner, self.next_id(), spec)?;
            inner.begin_write(&mut latches, floor);
            (latches, floor)
        };
        if let Some(intent) = mvcc::intent(self.reader(), key)? {
            return Err(Blocked::Intent { key: key.clone(), intent: Box::new(intent), push_to: None });
        }
        let newest = mvcc::get(self.reader(), key, Timestamp::MAX)?;
        state.lock().counters.confirm(key, newest.as_ref());
        Ok(Latched { lease, latches, floor, newest })
    }

    /// Writes the row of a busy counter on, behind the caller's back.
    fn extend_counter(&self, state: &Arc<RangeState>, key: &Key) {
        let Some(me) = self.router().and(self.this.upgrade()) else { return state.lock().counters.extended(key) };
        let (state, key) = (state.clone(), key.clone());
        self.tasks.spawn(async move {
            if let Err(error) = me.propose_loop(&state, &mut || me.try_extend(&state, &key)).await {
                tracing::debug!(range = %state.id, ?error, "the row of a busy counter is written when it has to be");
            }
            state.lock().counters.extended(&key);
        });
    }

    fn try_extend(&self, state: &Arc<RangeState>, key: &Key) -> Result<Outcome, Blocked> {
        let nobody = Header::new(NOBODY, Timestamp::ZERO);
        let Latched { lease, latches, floor, newest } = self.latch_counter(state, &nobody, key, LockWait::NoWait)?;
        let counter = state.lock().counters.extend(key, latches.id());
        let (Some(counter), Some(newest)) = (counter, newest) else { return Ok(Outcome::Answer(Response::Done)) };
        let covered = how_far(Some(&counter), &counter.rule, 1);
        let from = CountState { last: counter.last, called: true };
        let further = counter.rule.numbers(from, covered).filter(|numbers| numbers.count > counter.ahead);
        let Some(numbers) = further else { return Ok(Outcome::Answer(Response::Done)) };
        let at = floor.max(newest.ts.next());
        if at >= lease.expiration {
            return Err(Blocked::Lease);
        }
        let (mut batch, rests_on) = (Batch::new(), (at, newest.writer));
        let row = if Control::CounterRow.is_off() { from } else { counter.rule.after(&numbers) };
        mvcc::put_version(&mut batch, key, at, newest.writer, Some(&row.encode_counted(counter.seen)));
        let says = Says::Further { more: numbers.count - counter.ahead, rests_on, covered };
        let after = After { counters: vec![(key.clone(), says)], ..After::default() };
        Ok(Outcome::Propose(Box::new(Evaluated { lease, latches, batch, after, response: Response::Done })))
    }

    /// Has the rows of counters that are not used now say exactly what was given out.
    pub(crate) async fn settle_idle_counters(&self) {
        self.settle_counters(IDLE).await;
    }

    /// The same of all, before the node stops.
    pub(crate) async fn settle_all_counters(&self) {
        self.settle_counters(Duration::ZERO).await;
    }

    async fn settle_counters(&self, idle: Duration) {
        for state in self.all() {
            let keys = state.lock().counters.idle(idle);
            for keys in keys.chunks(SETTLED_MAX) {
                if let Err(error) = self.propose_loop(&state, &mut || self.try_settle(&state, keys)).await {
                    // What is not settled is a gap at worst.
                    tracing::debug!(range = %state.id, ?error, "counters are settled later");
                    break;
                }
            }
        }
    }

    fn try_settle(&self, state: &Arc<RangeState>, keys: &[Key]) -> Result<Outcome, Blocked> {
        let now = self.clock.now().latest;
        let lease = state.lease_at(now)?;
        let (keys, latches, mut at) = {
            let mut inner = state.lock();
            for key in keys {
                state.admit(&inner, key)?;
            }
            let mut at = now.max(state.above_closed(&mut inner)).max(self.all_kept());
            let keys: Vec<Key> = keys.iter().filter(|key| inner.locks.blocker(key, NOBODY).is_none()).cloned().collect();
            for key in &keys {
                at = at.max(inner.tscache.floor(key, NOBODY).next());
            }
            let mut latches = state.latch(&mut inner, self.next_id(), LatchSpec { writes: keys.clone(), ..LatchSpec::default() })?;
            inner.begin_write(&mut latches, at);
            (keys, latches, at)
        };
        let mut rows = Vec::with_capacity(keys.len());
        for key in keys {
            let newest = mvcc::get(self.reader(), &key, Timestamp::MAX)?;
            if mvcc::intent(self.reader(), &key)?.is_some() {
                continue;
            }
            let counters = &mut state.lock().counters;
            counters.confirm(&key, newest.as_ref());
            if let Some(counter) = counters.rewrite(&key) {
                at = at.max(counter.rests_on.0.next());
                rows.push((key, counter));
            }
        }
        if at >= lease.expiration {
            return Err(Blocked::Lease);
        }
        let (mut batch, mut after) = (Batch::new(), After::default());
        for (key, counter) in rows {
            let says = CountState { last: counter.last, called: true };
            mvcc::put_version(&mut batch, &key, at, counter.rests_on.1, Some(&says.encode_counted(counter.seen)));
            after.counters.push((key, Says::Exactly));
        }
        if batch.is_empty() {
            return Ok(Outcome::Answer(Response::Done));
        }
        Ok(Outcome::Propose(Box::new(Evaluated { lease, latches, batch, after, response: Response::Done })))
    }
}

/// How many numbers beyond those asked for the row is to cover: what is used in a [`SPAN`], as the time since it was last written shows it. It changes by a factor of two
/// at most.
fn how_far(before: Option<&Counter>, rule: &CountRule, asked: u64) -> u64 {
    let all = rule.max.abs_diff(rule.min) / rule.increment.unsigned_abs().max(1);
    let most = AHEAD_MAX.min(all / AHEAD_PART).max(AHEAD_MIN);
    let Some(Counter { ahead, covered: (since, covered), .. }) = before else { return AHEAD_MIN };
    let (used, elapsed) = (covered.saturating_sub(*ahead).saturating_add(asked), since.elapsed());
    let in_a_span = u128::from(used) * SPAN.as_micros() / elapsed.as_micros().max(1);
    let wanted = u64::try_from(in_a_span).unwrap_or(u64::MAX).clamp(covered / 2, covered.saturating_mul(2));
    // Rows that come in batches come again.
    let wanted = if elapsed < SPAN { wanted.max(asked) } else { wanted };
    wanted.clamp(AHEAD_MIN, most)
}

#[cfg(test)]
mod tests {
    use super::*;

    const RULE: CountRule = CountRule { start: 1, increment: 1, min: 1, max: i64::MAX, cycle: false };
    const A: AttemptId = AttemptId(7);
    const B: AttemptId = AttemptId(8);

    fn version(ts: u64) -> Version {
        Version { ts: Timestamp::from_raw(ts), writer: A, value: None }
    }

    /// Has given out 5, and the row covers up to 15.
    fn counters() -> (Counters, Key) {
        let (key, now) = (Key::from("k"), Instant::now());
        let counter = Counter {
            last: 5,
            ahead: 10,
            rule: RULE,
            rests_on: (Timestamp::from_raw(3), A),
            sure: true,
            seen: Timestamp::ZERO,
            taker: (A, 1),
            covered: (now, 10),
            asked: now,
            extension: Extension::No,
        };
        let mut counters = Counters::default();
        counters.applied(key.clone(), Says::Covers(Box::new(counter)));
        (counters, key)
    }

    fn taken(counters: &mut Counters, key: &Key, wanted: u64, taker: AttemptId) -> Option<(i64, u64)> {
        let numbers = counters.take(key, &RULE, wanted, taker)?.numbers?;
        Some((numbers.first, numbers.count))
    }

    #[test]
    fn only_what_the_row_covers_is_given_out() {
        let (mut counters, key) = counters();
        assert_eq!(taken(&mut counters, &key, 4, A), Some((6, 4)));
        assert_eq!(taken(&mut counters, &key, 7, A), None, "S1: up to 15");
        assert_eq!(taken(&mut counters, &key, 6, A), Some((10, 6)));
        assert_eq!(taken(&mut counters, &key, 1, A), None);
        let other = CountRule { increment: 2, ..RULE };
        assert!(counters.take(&key, &other, 1, A).is_none(), "the row covers the numbers of another rule");
    }

    #[test]
    fn a_row_that_somebody_latched_is_looked_at_first() {
        let (mut counters, key) = counters();
        counters.doubt(std::slice::from_ref(&key), None);
        assert_eq!(taken(&mut counters, &key, 1, A), None);
        counters.confirm(&key, Some(&version(3)));
        assert_eq!(taken(&mut counters, &key, 1, A), Some((6, 1)), "nothing was written");
        counters.doubt(&[], Some(&Span::new("a", "z")));
        counters.confirm(&key, Some(&version(4)));
        assert!(taken(&mut counters, &key, 1, A).is_none() && counters.standing(&key).is_none(), "S3: the row says something else now");
    }

    #[test]
    fn only_the_last_taker_gives_back_and_only_once() {
        let (mut counters, key) = counters();
        assert_eq!(taken(&mut counters, &key, 4, A), Some((6, 4)));
        assert_eq!(taken(&mut counters, &key, 4, B), Some((10, 4)));
        counters.give_back(&key, A, 2);
        assert_eq!(taken(&mut counters, &key, 2, A), Some((14, 2)), "B has counted on");
        counters.give_back(&key, A, 2);
        counters.give_back(&key, A, 1);
        counters.give_back(&key, A, 1);
        assert_eq!(taken(&mut counters, &key, 1, B), Some((15, 1)), "never all, and a copy of the message finds another name (S5)");
    }

    #[test]
    fn a_move_takes_them_along_and_the_successor_looks_first() {
        let (mut counters, key) = counters();
        let mut next = Counters::taken_over(counters.hand_over());
        assert!(taken(&mut counters, &key, 1, A).is_none(), "S4: nothing is left here");
        assert_eq!(taken(&mut next, &key, 1, A), None);
        next.confirm(&key, Some(&version(3)));
        assert_eq!(taken(&mut next, &key, 1, A), Some((6, 1)));
    }

    #[test]
    fn a_row_is_written_on_while_others_count() {
        let (mut counters, key) = counters();
        assert_eq!(taken(&mut counters, &key, 6, A), Some((6, 6)));
        assert!(!counters.runs_low(&key));
        assert_eq!(taken(&mut counters, &key, 2, A), Some((12, 2)));
        assert!(counters.runs_low(&key) && !counters.runs_low(&key), "one does it");
        // Its latch puts the row in doubt, and a look settles that.
        counters.doubt(std::slice::from_ref(&key), None);
        counters.confirm(&key, Some(&version(3)));
        assert!(counters.extend(&key, 99).is_some() && counters.lets_count(&key, 99) && !counters.lets_count(&key, 98));
        assert_eq!(taken(&mut counters, &key, 1, A), Some((14, 1)));
        counters.applied(key.clone(), Says::Further { more: 20, rests_on: (Timestamp::from_raw(4), A), covered: 22 });
        counters.extended(&key);
        assert_eq!(taken(&mut counters, &key, 22, A), None, "S1: up to 35");
        assert_eq!(taken(&mut counters, &key, 21, A), Some((15, 21)));
        counters.doubt(std::slice::from_ref(&key), None);
        counters.confirm(&key, Some(&version(4)));
        assert!(counters.standing(&key).is_some());
    }

    #[test]
    fn rows_cover_what_is_used_in_a_second() {
        let (mut counters, key) = counters();
        let counter = counters.rewrite(&key).unwrap();
        let before = |covered: u64, ahead: u64, ago: Duration| Counter {
            covered: (Instant::now().checked_sub(ago).unwrap(), covered),
            ahead,
            ..counter.clone()
        };
        let far = |before: &Counter, asked| how_far(Some(before), &RULE, asked);
        assert_eq!(how_far(None, &RULE, 5000), AHEAD_MIN);
        let tenth = Duration::from_millis(100);
        assert_eq!(far(&before(100, 0, tenth), 1), 200, "twice as many at most");
        assert_eq!(far(&before(100, 0, tenth), 5000), 5000, "batches come again");
        assert!((2000..=3001).contains(&far(&before(4000, 1000, 10 * tenth), 1)), "3,000 a second");
        assert_eq!(far(&before(4000, 1000, 1000 * tenth), 5000), 2000, "half as many at least");
        assert_eq!(far(&before(AHEAD_MAX, 0, tenth), 1), AHEAD_MAX);
        let small = CountRule { max: 32767, ..RULE };
        assert_eq!(how_far(Some(&before(100, 0, tenth)), &small, 5000), AHEAD_MIN, "a small counter is not used up by crashes");
    }
}
