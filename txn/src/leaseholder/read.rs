//! Reads at the leaseholder: points, plain and locking; reads of the past at any replica; validation (T2, C2, C3). Scans are in `scan.rs`.
//!
//! Evaluation is synchronous: it either answers or says what is in the way ([`Blocked`]). The shell in `mod.rs` waits and tries again.

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_clock::thresholds::NEIGHBOUR_POINTS;
use meridian_replication::api::RangeReplica;
use meridian_storage::disk_reads::ReadSpeed;
use meridian_storage::mvcc::{self, AttemptId, Direction};
use meridian_storage::{Key, Reader, Span};
use smallvec::SmallVec;
use std::cell::Cell;
use std::sync::Arc;
use tokio::time::Instant;

use super::cache::dead_runs::Skip;
use super::cache::rows::Ticket;
use super::cache::{Known, gaps, runs};
use super::concurrency::lock_checks::{check_not_deleted, check_read, least_hint};
use super::concurrency::span_claims::writers_in;
use super::disk::disk_wait::Loads;
use super::disk::misses::{self, Mode, OnMiss};
use super::locks::Acquired;
use super::range::{Blocked, Inner, RangeState};
use super::scan::scan_reply;
use super::stretch::{Portion, Source, Verdict, run};
use super::{Leaseholders, SCANS_BYTES};
use crate::api::{Columns, KvError, LockStrength, LockWait, Locking, Program, RetryCause};
use crate::digest;
use crate::request::{Header, PointGet, PointRead, PointReply, RangeScan, Reads, Refusal, Request, Response, SpanRead};

/// Points looked at under one hold of the range's mutex.
const POINTS_AT_ONCE: usize = 128;

impl Leaseholders {
    /// Plain point reads at the header's snapshot: of `gets` from `replies.len()` on, up to the next locking one or [`POINTS_AT_ONCE`]. `Err`: what
    /// is in the way of the first that has no reply yet.
    pub(super) fn try_gets(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        gets: &[PointGet],
        replies: &mut Vec<PointReply>,
    ) -> Result<(), Blocked> {
        state.lease_at(header.read_ts)?;
        let at = header.read_ts;
        let plain = gets[replies.len()..].iter().take(POINTS_AT_ONCE).take_while(|get| get.lock.is_none());
        let mut looks: SmallVec<[(&Key, Known); 1]> = SmallVec::new();
        let mut blocked = Ok(());
        {
            let mut inner = state.lock();
            for PointGet { key, .. } in plain {
                blocked = state.admit(&inner, key);
                if let (Ok(()), Some(id)) = (&blocked, inner.latches.writer_of(key)) {
                    blocked = Err(Blocked::Latch(inner.latches.wait(id)));
                }
                if blocked.is_err() {
                    break;
                }
                // C2: from here on nothing lands at or below read_ts; so what follows may look in peace.
                inner.tscache.raise_point(key, at, header.attempt);
                looks.push((key, inner.cache.look(key, at)));
            }
        }
        let read = self.read_points(state, header, &mut looks, replies);
        if misses::any() {
            let rows = &mut state.lock().cache.rows;
            looks.iter().filter(|(_, known)| matches!(known, Known::Ask(None))).for_each(|(key, _)| rows.forget_miss(key));
        }
        read.and(blocked)
    }

    /// Answers the reads of [`Self::try_gets`], up to the first whose intent is in the way.
    fn read_points(
        &self,
        state: &RangeState,
        header: &Header,
        looks: &mut SmallVec<[(&Key, Known); 1]>,
        replies: &mut Vec<PointReply>,
    ) -> Result<(), Blocked> {
        let (few, mut has_intents, mut blocked) = (looks.len() <= NEIGHBOUR_POINTS.get(), false, Ok(()));
        let (reader, at) = (self.reader(), header.read_ts);
        // Intents before versions (see `range`).
        for n in 0..looks.len() {
            let (key, known) = &mut looks[n];
            if matches!(known, Known::Version(_)) {
                continue;
            }
            if let Some(intent) = mvcc::intent(reader, key)? {
                *known = Known::Ask(None);
                let read = match intent.head() {
                    head if head.is_early() => self.read_intent(header, key, intent),
                    head if self.in_the_way(head, header.attempt, at) => self.read_reported(state, key, intent, at),
                    _ => Ok(None),
                };
                match read {
                    Ok(Some(version)) => *known = Known::Version(version),
                    Ok(None) => has_intents = true,
                    Err(in_the_way) => {
                        blocked = Err(in_the_way);
                        looks.truncate(n);
                        break;
                    }
                }
            }
        }
        let wants_run = |known: &Known| few && !has_intents && matches!(known, Known::Ask(_));
        // A scan costs more than a point read, so on a slow disk it follows once that has found its block.
        let scans_first = misses::mode() == Mode::Blocking;
        for (key, known) in looks.iter_mut().filter(|(_, known)| scans_first && wants_run(known)) {
            if let Some(newest) = self.bring_along(state, key).filter(|newest| newest.ts <= at) {
                *known = Known::Version(newest);
            }
        }
        let asked = looks.iter().filter(|(_, known)| matches!(known, Known::Ask(None))).map(|(key, _)| &key[..]);
        let mut found = mvcc::get_many(reader, asked, at)?.into_iter();
        for (key, known) in looks.drain(..) {
            let scans_now = !scans_first && wants_run(&known);
            replies.push(match known {
                Known::Version(version) => reply(Some(version), Timestamp::ZERO),
                Known::Ask(None) => reply(found.next().flatten(), Timestamp::ZERO),
                Known::Ask(Some(ticket)) => reply(self.get_and_keep(state, key, at, ticket)?, Timestamp::ZERO),
            });
            if scans_now {
                self.bring_along(state, key);
            }
        }
        blocked
    }

    /// The version of `key` at the header's snapshot, if it is in memory and nothing is in the way.
    pub(crate) fn try_known(&self, state: &RangeState, header: &Header, key: &Key) -> Option<mvcc::Version> {
        state.lease_at(header.read_ts).ok()?;
        let mut inner = state.lock();
        state.admit(&inner, key).ok()?;
        if inner.latches.writer_of(key).is_some() {
            return None;
        }
        // C2, as in `try_gets`.
        inner.tscache.raise_point(key, header.read_ts, header.attempt);
        match inner.cache.look(key, header.read_ts) {
            Known::Version(version) => Some(version),
            Known::Ask(_) => None,
        }
    }

    /// The least timestamp at which the reads of others allow `attempt` to write `key`. `None`: this node does not lead it.
    pub(crate) fn read_floor(&self, key: &Key, attempt: AttemptId) -> Option<Timestamp> {
        Some(self.serving(key)?.lock().tscache.floor(key, attempt))
    }

    /// One point read, plain or locking: the answer, or what is in the way.
    pub(crate) fn try_point(&self, state: &Arc<RangeState>, header: &Header, get: &PointGet) -> Result<PointReply, Blocked> {
        self.evaluate(&mut Loads::default(), || self.read_point(state, header, get))
    }

    /// [`Self::try_point`] for a caller that would evaluate again after a miss. On a slow disk it reads only cached rows.
    pub(crate) fn point_without_waiting(&self, state: &Arc<RangeState>, header: &Header, get: &PointGet) -> Option<PointReply> {
        if self.read_speed() == ReadSpeed::Slow {
            state.lock().cache.newest(&get.key)?;
        }
        self.try_point(state, header, get).ok()
    }

    fn read_point(&self, state: &Arc<RangeState>, header: &Header, get: &PointGet) -> Result<PointReply, Blocked> {
        let removals = self.removals();
        let reply = match get.lock {
            Some(lock) => self.try_lock_get(state, header, get, lock)?,
            None => {
                let mut replies = Vec::with_capacity(1);
                self.try_gets(state, header, std::slice::from_ref(get), &mut replies)?;
                replies.pop().ok_or_else(|| KvError::Internal("a point read without an answer".into()))?
            }
        };
        self.nothing_removed(state, removals)?;
        state.check_hint(header, reply.hint)?;
        Ok(reply)
    }

    /// The same once what is in the way is gone. `None`: it is not for this node to say, or not any more.
    pub(crate) async fn point_after(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        get: &PointGet,
        mut blocked: Blocked,
    ) -> Result<Option<PointReply>, KvError> {
        let (since, mut loads) = (Instant::now(), Loads::after(&blocked));
        loop {
            match self.wait(state, header, blocked, since).await {
                Ok(()) => {}
                Err(Refusal::Kv(error)) => return Err(error),
                Err(_) => return Ok(None),
            }
            match self.evaluate(&mut loads, || self.read_point(state, header, get)) {
                Ok(reply) => return Ok(Some(reply)),
                Err(still) => blocked = still,
            }
        }
    }

    /// Keeps the rows from `key` on, if that is worth it: a client that reads here mostly comes again. Answers with the newest version of `key`, if it was read
    /// and is alive.
    pub(super) fn bring_along(&self, state: &RangeState, key: &Key) -> Option<mvcc::Version> {
        // Most blocks that come from a slow disk are not read again. The next request that finds one in the cache keeps its rows.
        if misses::is_repeated() {
            return None;
        }
        let (load, span) = {
            let inner = &mut *state.lock();
            inner.cache.runs.begin(key, &inner.span.end, &inner.latches)?
        };
        // A damaged neighbour is reported to the request that asks for it, and not to this one.
        let loaded = misses::optional(|| runs::read(self.reader(), &span)).ok();
        let newest = loaded.as_ref().and_then(|loaded| loaded.newest(key));
        state.lock().cache.runs.finish(load, loaded);
        newest
    }

    /// Keeps the gap after `key`, which is about to be inserted, if that is worth it: the next keys are often higher.
    pub(super) fn load_gap(&self, state: &RangeState, key: &Key) {
        let begun = {
            let inner = &mut *state.lock();
            inner.cache.gaps.begin(key, &inner.span.end, &inner.latches)
        };
        let Some((load, span)) = begun else { return };
        // Damage there is reported to a request that reads it.
        let end = misses::optional(|| gaps::read_end(self.reader(), &span)).ok();
        state.lock().cache.gaps.finish(load, key, end);
    }

    /// The version of a key without an intent, which is kept if it is the newest.
    fn get_and_keep(&self, state: &RangeState, key: &Key, at: Timestamp, ticket: Ticket) -> Result<Option<mvcc::Version>, Blocked> {
        let reader = self.reader();
        let newest = mvcc::get(reader, key, Timestamp::MAX)?;
        match newest {
            Some(newest) if newest.ts > at => Ok(mvcc::get(reader, key, at)?),
            newest => {
                state.lock().cache.rows.keep(ticket, key, newest.as_ref());
                Ok(newest)
            }
        }
    }

    /// A locking point read: the newest version, under its lock.
    pub(super) fn try_lock_get(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        get: &PointGet,
        lock: Locking,
    ) -> Result<PointReply, Blocked> {
        state.lease_at(header.read_ts)?;
        let key = &get.key;
        let (floor, known) = {
            let mut inner = state.lock();
            state.admit(&inner, key)?;
            if let Some(id) = inner.latches.writer_of(key) {
                return Err(Blocked::Latch(inner.latches.wait(id)));
            }
            if !take_statement_lock(&mut inner, key, header, lock)? {
                return Ok(PointReply { value: None, version: None, hint: Timestamp::ZERO, skipped: true });
            }
            let known = inner.cache.look_locked(key);
            if let Ok(newest) = &known {
                inner.locks.note(key, header.attempt, newest.as_ref().map(|v| (v.ts, v.writer)));
            }
            (inner.tscache.floor_from(key, header.attempt, least_hint(&inner, &self.clock)), known)
        };
        let ticket = match known {
            Ok(newest) => return Ok(locked_reply(newest, floor)),
            Err(ticket) => ticket,
        };
        let reader = self.reader();
        let intent = mvcc::intent(reader, key)?;
        let settled = intent.is_none();
        if let Some(intent) = intent.filter(|intent| self.blocks_lock(intent.head(), header, lock.strength)) {
            if let Some(version) = self.reported_version(state, &intent) {
                return Ok(locked_reply(Some(version), floor));
            }
            self.meet_intent(state, header, key.clone(), intent, lock)?;
            return Ok(PointReply { value: None, version: None, hint: Timestamp::ZERO, skipped: true });
        }
        let newest = mvcc::get(reader, key, Timestamp::MAX)?;
        let alive = newest.as_ref().is_some_and(|newest| newest.value.is_some());
        if settled && (alive || newest.is_none()) {
            let mut inner = state.lock();
            inner.locks.note(key, header.attempt, newest.as_ref().map(|v| (v.ts, v.writer)));
            if let Some(ticket) = ticket {
                inner.cache.rows.keep(ticket, key, newest.as_ref());
            }
        }
        if alive && settled {
            self.bring_along(state, key);
        } else if settled && newest.is_none() {
            self.load_gap(state, key);
        }
        Ok(locked_reply(newest, floor))
    }

    /// Locking point reads of many keys: of `gets` from `replies.len()` on those whose locks are free, taken under one hold of the mutex and looked at together. The first
    /// that somebody else has to do with ends the batch, and is dealt with alone.
    pub(super) fn try_lock_gets(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        gets: &[PointGet],
        replies: &mut Vec<PointReply>,
    ) -> Result<(), Blocked> {
        let (gets, attempt) = (&gets[replies.len()..], header.attempt);
        if gets.len() > NEIGHBOUR_POINTS.get() {
            let taken = Cell::new(0);
            // The next evaluation takes these locks together again, which it can only if they are free.
            let _release = OnMiss(|| {
                let locks = &mut state.lock().locks;
                gets[..taken.get()].iter().rev().for_each(|get| locks.release_one(&get.key, attempt, None));
            });
            let looks = self.lock_free_points(state, header, gets, &taken)?;
            if !looks.is_empty() {
                return self.read_locked_points(state, attempt, looks, replies);
            }
        }
        match gets.first() {
            Some(get @ PointGet { lock: Some(lock), .. }) => {
                replies.push(self.try_lock_get(state, header, get, *lock)?);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Takes locks that are free, up to the first that is not, or whose row has a foreign intent. `taken` learns how many.
    fn lock_free_points<'g>(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        gets: &'g [PointGet],
        taken: &Cell<usize>,
    ) -> Result<Vec<LockedPoint<'g>>, Blocked> {
        state.lease_at(header.read_ts)?;
        let attempt = header.attempt;
        // Where one intent is there may be many, of a load that was given up: no locks are taken behind the first only to be given back.
        let blocks =
            |get: &PointGet, intent: mvcc::Intent| get.lock.is_none_or(|lock| self.blocks_lock(intent.head(), header, lock.strength));
        if let Some(first) = gets.first()
            && mvcc::intent(self.reader(), &first.key)?.is_some_and(|intent| blocks(first, intent))
        {
            return Ok(Vec::new());
        }
        let mut looks = Vec::with_capacity(gets.len().min(POINTS_AT_ONCE));
        {
            let inner = &mut *state.lock();
            for PointGet { key, lock } in gets.iter().take(POINTS_AT_ONCE) {
                let Some(lock) = lock else { break };
                let at_rest = state.admit(inner, key).is_ok() && inner.latches.writer_of(key).is_none();
                if !at_rest || !inner.locks.take_free(key, attempt, lock.strength, None, !header.is_query) {
                    break;
                }
                let known = inner.cache.look_locked(key);
                if let Ok(newest) = &known {
                    inner.locks.note(key, attempt, newest.as_ref().map(|v| (v.ts, v.writer)));
                }
                let floor = inner.tscache.floor_from(key, attempt, least_hint(inner, &self.clock));
                looks.push(LockedPoint { key, floor, known, settled: true });
            }
        }
        taken.set(looks.len());
        // Intents before versions (see `range`).
        for n in 0..looks.len() {
            let look = &mut looks[n];
            if look.known.is_ok() {
                continue;
            }
            let Some(intent) = mvcc::intent(self.reader(), look.key)? else { continue };
            look.settled = false;
            if blocks(&gets[n], intent) {
                // The attempt keeps the lock on the key for which it waits, and gives up those behind it, which the intent's owner may still want.
                let mut inner = state.lock();
                looks.drain(n + 1..).for_each(|behind| inner.locks.release_one(behind.key, attempt, None));
                looks.truncate(n);
                break;
            }
        }
        Ok(looks)
    }

    /// Answers with the newest versions of rows that have just been locked.
    fn read_locked_points(
        &self,
        state: &RangeState,
        attempt: AttemptId,
        looks: Vec<LockedPoint<'_>>,
        replies: &mut Vec<PointReply>,
    ) -> Result<(), Blocked> {
        let asked = looks.iter().filter(|look| look.known.is_err()).map(|look| &look.key[..]);
        let mut found = mvcc::get_many(self.reader(), asked, Timestamp::MAX)?.into_iter();
        let inner = &mut *state.lock();
        for LockedPoint { key, floor, known, settled } in looks {
            let newest = match known {
                Ok(newest) => newest,
                Err(ticket) => {
                    let newest = found.next().flatten();
                    if settled && newest.as_ref().is_none_or(|newest| newest.value.is_some()) {
                        inner.locks.note(key, attempt, newest.as_ref().map(|v| (v.ts, v.writer)));
                        if let Some(ticket) = ticket {
                            inner.cache.rows.keep(ticket, key, newest.as_ref());
                        }
                    }
                    newest
                }
            };
            replies.push(locked_reply(newest, floor));
        }
        Ok(())
    }

    /// A read at or below the closed timestamp of any replica: nothing is written there any more, so it needs no lease, no latch and no timestamp
    /// cache. `None`: not closed yet, not all here, or an intent is in the way; the leaseholder knows what to do.
    pub(crate) fn read_closed(&self, replica: &dyn RangeReplica, header: &Header, request: &Request) -> Option<Result<Response, KvError>> {
        let (at, removals) = (header.read_ts, self.removals());
        if replica.closed_timestamp() < at {
            return None;
        }
        let (span, reader) = (replica.descriptor().span.clone(), self.reader());
        match request {
            Request::Get { gets } => {
                let mut replies = Vec::with_capacity(gets.len());
                for get in gets {
                    if get.lock.is_some() || !span.contains(&get.key) {
                        return None;
                    }
                    match mvcc::intent(reader, &get.key) {
                        Ok(intent) if intent.as_ref().is_none_or(|i| i.ts > at || i.head().is_lock_only()) => {}
                        _ => return None,
                    }
                    match mvcc::get(reader, &get.key, at) {
                        Ok(version) => replies.push(reply(version, Timestamp::ZERO)),
                        Err(e) => return Some(Err(crate::request::storage_error(e))),
                    }
                }
                (self.removals() == removals).then_some(Ok(Response::Points(replies)))
            }
            Request::Scan(scan) if scan.lock.is_none() && span.covers(&scan.span) => {
                if self.first_intent(reader, &scan.span, scan.direction, header.attempt, at).ok()?.is_some() {
                    return None;
                }
                let stretch = self
                    .program(scan.program.as_ref())
                    .and_then(|p| run(&Source::Engine(reader), scan, &Skip::default(), at, Portion::page(), p, &mut |_, _| Verdict::Take));
                (self.removals() == removals).then(|| stretch.map(|s| Response::Page(scan_reply(s, at, Vec::new(), Timestamp::ZERO))))
            }
            Request::Scans { scans } => {
                let (mut replies, mut bytes) = (Vec::with_capacity(scans.len()), 0);
                for scan in scans {
                    let reply = match self.read_closed(replica, header, &Request::Scan(scan.clone()))? {
                        Ok(Response::Page(reply)) => reply,
                        Ok(_) => return None,
                        Err(error) => return Some(Err(error)),
                    };
                    bytes += reply.rows.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
                    replies.push(reply);
                    if bytes >= SCANS_BYTES {
                        break;
                    }
                }
                Some(Ok(Response::Pages(replies)))
            }
            _ => None,
        }
    }

    /// C3: do these reads still hold at `at`? Raises the timestamp cache first (C2), then compares by version, and by value where the version is another.
    /// Answers the newest version compared.
    pub(super) fn try_validate(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        reads: &Reads,
        at: Timestamp,
    ) -> Result<Timestamp, Blocked> {
        state.lease_at(at)?;
        {
            let mut inner = state.lock();
            let mut written = false;
            for point in &reads.points {
                state.admit(&inner, &point.key)?;
                written |= inner.latches.writer_of(&point.key).is_some();
            }
            // Points are looked at as spans only if one of them is in the way: that is dearer.
            let points = reads.points.iter().filter(|_| written).map(|point| Span::point(point.key.clone()));
            for read in &reads.spans {
                state.admit_span(&inner, &read.span)?;
            }
            if let Some(writers) = writers_in(&mut inner.latches, points.chain(reads.spans.iter().map(|read| read.span.clone()))) {
                return Err(writers);
            }
            raise(&mut inner, reads, at, header.attempt);
        }
        self.still_valid(state, header, reads, at)
    }

    /// The comparison itself. The caller has made sure that nothing lands at or below `at` meanwhile.
    pub(super) fn still_valid(&self, state: &RangeState, header: &Header, reads: &Reads, at: Timestamp) -> Result<Timestamp, Blocked> {
        let reader = self.reader();
        let mut newest = Timestamp::ZERO;
        if Control::Validation.is_off() {
            return Ok(newest);
        }
        let asked: SmallVec<[&PointRead; 8]> = {
            let mut inner = state.lock();
            let due = || reads.points.iter().filter(|p| p.valid_at < at);
            due().try_for_each(|point| check_read(&mut inner, header.attempt, point))?;
            // What is kept of a row is its newest version, without an intent. Nobody writes here now, and later nobody at or below `at`.
            due().filter(|p| !matches!(p.columns, Columns::LockedSince(_)) && inner.cache.newest(&p.key) != Some(p.version)).collect()
        };
        for point in asked {
            let key = &point.key;
            if point.columns == Columns::Referenced {
                check_not_deleted(reader, header.attempt, key)?;
            }
            let intent = mvcc::intent(reader, key)?.filter(|intent| self.in_the_way(intent.head(), header.attempt, at));
            let now = match intent.map_or(Ok(None), |intent| self.read_reported(state, key, intent, at))? {
                None => mvcc::get(reader, key, at)?,
                reported => reported,
            };
            if let Some(v) = &now {
                newest = newest.max(v.ts);
            }
            if now.as_ref().map(|v| (v.ts, v.writer)) == point.version {
                continue;
            }
            let value = now.as_ref().and_then(|v| v.value.as_ref());
            if digest::point(value, &point.columns) != point.digest {
                return Err(changed(key, &point.columns, now.map(|v| v.writer)));
            }
        }
        for read in reads.spans.iter().filter(|s| s.valid_at < at) {
            newest = newest.max(self.span_valid(state, reader, header, read, at)?);
        }
        Ok(newest)
    }

    fn span_valid(
        &self,
        state: &RangeState,
        reader: &dyn Reader,
        header: &Header,
        read: &SpanRead,
        at: Timestamp,
    ) -> Result<Timestamp, Blocked> {
        // Whatever is laid from now on lies above `at`.
        let settled = state.lock().settled.is_free(&read.span);
        if !settled && let Some((key, intent)) = self.first_intent(reader, &read.span, Direction::Forward, header.attempt, at)? {
            return Err(Blocked::Intent { key, intent: Box::new(intent), push_to: Some(at) });
        }
        let (changeable, skip) = {
            let inner = state.lock();
            // After the look at the intents: what becomes of them is noted before they are gone.
            if inner.recent.is_unchanged(&read.span, read.valid_at) {
                return Ok(Timestamp::ZERO);
            }
            // What died before the read, and stayed dead, has not changed since.
            let dead = &inner.cache.dead;
            (dead.skips(&read.span, Direction::Forward, read.valid_at).to_read(&read.span), dead.skips(&read.span, read.direction, at))
        };
        let mut newer = changeable.iter().map(|part| mvcc::newest_above(reader, part, read.valid_at));
        if newer.find_map(Result::transpose).transpose()?.is_none() {
            return Ok(Timestamp::ZERO);
        }
        let scan = RangeScan {
            span: read.span.clone(),
            direction: read.direction,
            columns: read.columns.clone(),
            limit_rows: 0,
            limit_bytes: u64::MAX,
            program: read.program.clone(),
            lock: None,
            snapshot: false,
            recorded: true,
            takes_over: false,
        };
        let unknown = read.digest == digest::UNTOUCHED;
        if !unknown {
            let program = self.program(read.program.as_ref())?;
            match run(&Source::Engine(reader), &scan, &skip, at, Portion::ALL, program, &mut |_, _| Verdict::Take) {
                Ok(stretch) if stretch.digest == read.digest => return Ok(stretch.newest.max(skip.newest)),
                // The program did not fail on the rows that were read.
                Ok(_) | Err(KvError::Program(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        // For the message: a row that is new. One that went has left none.
        Err(match first_newer(reader, &changeable, read.valid_at, at)? {
            Some((key, writer)) => changed(&key, &read.columns, Some(writer)),
            // What is newer came after the moment that is asked about.
            None if unknown => return Ok(Timestamp::ZERO),
            None => changed(&read.span.start, &read.columns, None),
        })
    }

    pub(super) fn program(&self, program: Option<&Bytes>) -> Result<Option<Box<dyn Program>>, KvError> {
        let Some(program) = program else { return Ok(None) };
        self.start_program(program).map(Some)
    }
}

/// The first key of `spans` whose version at `at` lies above `since`, and its writer.
fn first_newer(reader: &dyn Reader, spans: &[Span], since: Timestamp, at: Timestamp) -> Result<Option<(Key, AttemptId)>, Blocked> {
    let mut found = None;
    for span in spans {
        mvcc::scan(reader, span, at, Direction::Forward, &mut |key, version| {
            found = (version.ts > since).then(|| (Key::copy_from_slice(key), version.writer));
            found.is_none()
        })?;
        if found.is_some() {
            break;
        }
    }
    Ok(found)
}

/// A row whose lock has just been taken.
struct LockedPoint<'g> {
    key: &'g Key,
    /// The least timestamp at which it could be written, as far as reads go.
    floor: Timestamp,
    /// Its newest version, or a ticket to keep it once it has been read.
    known: Result<Option<mvcc::Version>, Option<Ticket>>,
    /// There is no intent.
    settled: bool,
}

/// Raises the timestamp cache for every read up to `at`.
pub(super) fn raise(inner: &mut Inner, reads: &Reads, at: Timestamp, attempt: AttemptId) {
    for point in &reads.points {
        inner.tscache.raise_point(&point.key, at, attempt);
    }
    for read in &reads.spans {
        inner.tscache.raise_span(&read.span, at, attempt);
    }
}

fn changed(key: &Key, columns: &Columns, other: Option<AttemptId>) -> Blocked {
    let columns = match columns {
        Columns::Some(ids) => ids.to_vec(),
        Columns::All | Columns::Existence | Columns::Referenced | Columns::LockedSince(_) => Vec::new(),
    };
    KvError::Retry { cause: RetryCause::ReadChanged, key: key.clone(), columns, other }.into()
}

/// [`take_lock`] for a locking read.
pub(super) fn take_statement_lock(inner: &mut Inner, key: &Key, header: &Header, lock: Locking) -> Result<bool, Blocked> {
    let is_taken = take_lock(inner, key, header.attempt, lock)?;
    if is_taken && !header.is_query && lock.strength >= LockStrength::NoKeyUpdate {
        inner.locks.mark_writer(key, header.attempt);
    }
    Ok(is_taken)
}

/// Takes a row lock. `false`: skipped.
pub(super) fn take_lock(inner: &mut Inner, key: &Key, attempt: AttemptId, lock: Locking) -> Result<bool, Blocked> {
    let acquired = match lock.wait {
        LockWait::Block(limit) => inner.locks.acquire(key, attempt, lock.strength, limit != Some(std::time::Duration::ZERO)),
        LockWait::NoWait | LockWait::SkipLocked => inner.locks.acquire_past_waiters(key, attempt, lock.strength),
    };
    match acquired {
        Acquired::Granted => Ok(true),
        Acquired::Queued(queued) => Err(Blocked::Lock { key: key.clone(), queued, wait: lock.wait }),
        Acquired::Conflict if lock.wait == LockWait::SkipLocked => Ok(false),
        Acquired::Conflict => Err(KvError::LockNotAvailable { key: key.clone() }.into()),
        Acquired::TooMany(what) => Err(KvError::LimitExceeded(format!("too many {what}")).into()),
    }
}

fn reply(version: Option<mvcc::Version>, hint: Timestamp) -> PointReply {
    match version {
        Some(v) => PointReply { version: Some((v.ts, v.writer)), value: v.value, hint, skipped: false },
        None => PointReply { value: None, version: None, hint, skipped: false },
    }
}

/// The newest version of a locked row, which can be written above it and above `floor`.
fn locked_reply(newest: Option<mvcc::Version>, floor: Timestamp) -> PointReply {
    let hint = newest.as_ref().map_or(floor, |v| floor.max(v.ts.next()));
    reply(newest, hint)
}

/// What the digest of a scan without a program covers, for scans that the coordinator evaluates itself.
pub(crate) fn raw_columns(columns: &Columns, program: Option<&Bytes>) -> Columns {
    if program.is_some() { Columns::All } else { columns.clone() }
}
