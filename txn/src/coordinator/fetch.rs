//! Reads of a transaction: its own writes lie over what the leaseholders answer.

use std::collections::BTreeMap;
use std::pin::pin;

use bytes::Bytes;
use futures::future::join_all;
use itertools::{Either, Itertools};
use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_clock::heavy;
use meridian_clock::thresholds::{PAGE_BYTES, SPILLED_PAGE_INTENTS};
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};
use smallvec::SmallVec;
use tokio::time::Instant;

use super::Txn;
use super::distance::trips::{ParallelTrips, send_read, send_validations};
use super::isolation::row_locks::LockCheck;
use crate::api::{Columns, Fingerprint, Get, Got, Isolation, KvError, LockStrength, LockWait, Locking, Page, RetryCause, Scan};
use crate::digest::{self, UNTOUCHED};
use crate::leaseholder::{RangeState, covered, raw_columns, rest, span_of};
use crate::request::{Header, PointGet, PointRead, PointReply, RangeScan, Reads, Request, Response, ScanReply, SpanRead, SpilledRow};
use crate::router::{Backoff, Route, SendError, unexpected};

/// A point read on its way.
pub(super) struct Wanted {
    /// Its place in the caller's list.
    pub at: usize,
    pub columns: Columns,
    pub get: PointGet,
    /// The caller asked for the lock (and sees all own writes); else C9 did.
    pub explicit: bool,
}

/// Which rows a locking scan at READ COMMITTED returns.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LockedRows {
    /// All that are there now.
    Present,
    /// Those that the snapshot has too (R4).
    OfSnapshot,
}

/// A row counts as contended if its last writer's timestamp is less than this before the transaction's start. A commit takes the timestamp of its snapshot
/// where it can, so the writer that a transaction has queued behind may have a lower one.
const CONTENDED_WITHIN: std::time::Duration = std::time::Duration::from_millis(500);
/// Rows from which on a read of a statement that computes for long is a long one itself.
const LONG_ROWS: usize = 1000;
/// A large transaction validates this many spans in one round, or more if that would take more than so many rounds.
const VALIDATED_SPANS: usize = 16;
const VALIDATION_PARTS_MAX: usize = 512;

impl Txn {
    /// At most `rows` of the keys exist.
    pub(super) async fn fetch_points(&mut self, gets: Vec<Get>, rows: usize) -> Result<Vec<Got>, KvError> {
        if self.bulk.is_some() && gets.iter().any(|get| self.may_get_spilled(&get.key, get.lock.is_some())) {
            return Box::pin(self.fetch_over_spilled(gets)).await;
        }
        if self.bulk.is_some() && gets.iter().any(|get| self.new_storage.is_ingested(&get.key)) {
            return Box::pin(self.fetch_many(gets)).await;
        }
        if let [get] = &gets[..]
            && let Some(got) = self.fetch_here(get).await?
        {
            return Ok(vec![got]);
        }
        if self.is_optimistic_read()
            && let Some(got) = Box::pin(self.guess_points(&gets)).await
        {
            return Ok(got);
        }
        if rows < gets.len() && self.can_return_early(&gets) {
            return Box::pin(self.fetch_unique(gets, rows)).await;
        }
        Box::pin(self.fetch_many(gets)).await
    }

    pub(super) async fn fetch_many(&mut self, gets: Vec<Get>) -> Result<Vec<Got>, KvError> {
        let mut results: Vec<Got> = vec![Got::Skipped; gets.len()];
        let mut wanted: Vec<Wanted> = Vec::with_capacity(gets.len());
        let (forced, mut ingested) = (self.forced_lock(), BTreeMap::<Timestamp, Vec<Wanted>>::new());
        for (at, get) in gets.into_iter().enumerate() {
            self.check_lock(get.lock.as_ref())?;
            let explicit = get.lock.is_some();
            if !explicit && let Some(own) = self.buffer.visible(&get.key, false) {
                results[at] = Got::Value(own.clone());
                continue;
            }
            if let Some(header) = self.ingested_header(&get.key, explicit) {
                let want = Wanted { at, columns: get.columns, get: PointGet { key: get.key, lock: None }, explicit };
                ingested.entry(header.read_ts).or_default().push(want);
                continue;
            }
            if let Some(own) = self.get_private(&get) {
                results[at] = own;
                continue;
            }
            let want = Wanted { at, columns: get.columns, get: PointGet { key: get.key, lock: get.lock.or(forced) }, explicit };
            if let Some(lock) = want.get.lock {
                self.note_lock_request();
                self.log_lock(&want.get.key, lock.strength, false);
            } else if let Some(reply) = self.prefetched.as_ref().and_then(|rows| rows.get(&want.get.key, self.header().read_ts)) {
                results[at] = self.take_point(&want, reply, &mut Timestamp::default())?;
                continue;
            }
            wanted.push(want);
        }
        for (read_ts, wanted) in ingested {
            Box::pin(self.send_points(Header::new(self.attempt, read_ts), wanted, &mut results)).await?;
        }
        self.send_points(self.header(), wanted, &mut results).await?;
        Ok(results)
    }

    /// Asks the leaseholders of `wanted`, and puts their answers into `results`.
    async fn send_points(&mut self, header: Header, mut wanted: Vec<Wanted>, results: &mut [Got]) -> Result<(), KvError> {
        if wanted.iter().any(|w| w.get.lock.is_some()) {
            self.enter();
        }
        let mut moved_to = Timestamp::ZERO;
        let (mut backoff, mut refused): (Option<Backoff>, Vec<Span>) = (None, Vec::new());
        while !wanted.is_empty() {
            let groups = self.gateway.router.group(&wanted.iter().map(|w| &w.get.key).collect::<SmallVec<[&Key; 4]>>()).await?;
            refused.drain(..).for_each(|span| self.forget_refused(&span));
            let mut are_first_locks = SmallVec::<[bool; 4]>::new();
            for (route, at) in &groups {
                self.count(route);
                are_first_locks.push(at.iter().any(|i| wanted[*i].get.lock.is_some()) && self.may_hold_locks(route));
            }
            let (past, parallel) = (self.options.as_of.is_some(), self.parallel_reads());
            let router = self.gateway.router.clone();
            let requests: Vec<(Route, Request)> = groups
                .iter()
                .map(|(route, at)| (route.clone(), Request::Get { gets: at.iter().map(|i| wanted[*i].get.clone()).collect() }))
                .collect();
            let answers = self
                .guarded(pin!(async {
                    let mut requests = requests;
                    // One range, the common case: on this very task.
                    if requests.len() == 1
                        && let Some((route, request)) = requests.pop()
                    {
                        return Ok(vec![send_read(&router, past, &route, &header, request, &parallel).await]);
                    }
                    Ok(join_all(requests.into_iter().map(|(route, request)| {
                        let (router, parallel) = (&router, &parallel);
                        async move { send_read(router, past, &route, &header, request, parallel).await }
                    }))
                    .await)
                }))
                .await?;
            self.count_parallel_trips(&parallel);
            let mut again: Vec<bool> = vec![false; wanted.len()];
            for (((route, at), answer), is_first_lock) in groups.iter().zip(answers).zip(are_first_locks) {
                if is_first_lock && matches!(answer, Err(SendError::Stale)) {
                    refused.push(route.span.clone());
                }
                match answer {
                    Ok(Response::Points(replies)) if replies.len() == at.len() => {
                        for (i, reply) in at.iter().zip(replies) {
                            let want = &wanted[*i];
                            results[want.at] = self.take_point(want, reply, &mut moved_to)?;
                        }
                    }
                    Ok(other) => return Err(unexpected(&other)),
                    Err(SendError::Kv(e)) => return Err(e),
                    Err(SendError::Stale | SendError::Unknown(_) | SendError::NoAnswer(_)) => at.iter().for_each(|i| again[*i] = true),
                }
            }
            let mut again = again.into_iter();
            wanted.retain(|_| again.next().unwrap_or(false));
            if let Some(first) = wanted.first() {
                let router = &self.gateway.router;
                backoff.get_or_insert_with(Backoff::new).pause_at(router, &first.get.key, "a range does not answer").await?;
            }
        }
        self.move_to(moved_to).await
    }

    /// One key that this node serves: the common case, on the caller's own task and without the lists of the general one. `None`: that one has to do it.
    async fn fetch_here(&mut self, get: &Get) -> Result<Option<Got>, KvError> {
        if self.options.as_of.is_some() {
            return Ok(None);
        }
        self.check_lock(get.lock.as_ref())?;
        let explicit = get.lock.is_some();
        if !explicit && let Some(own) = self.buffer.visible(&get.key, false) {
            return Ok(Some(Got::Value(own.clone())));
        }
        let lock = get.lock.or_else(|| self.forced_lock());
        let router = self.gateway.router.clone();
        let Some(state) = router.leaseholders().serving(&get.key) else { return Ok(None) };
        state.asked_at(self.client_node(), &get.key);
        if let Some(lock) = lock {
            self.before_local_lock(&state, &get.key, lock.strength);
        }
        self.count_range(state.id, true);
        let (header, point) = (self.header(), PointGet { key: get.key.clone(), lock });
        let reply = match router.leaseholders().try_point(&state, &header, &point) {
            Ok(reply) => reply,
            Err(blocked) => match self.guarded(pin!(router.leaseholders().point_after(&state, &header, &point, blocked))).await? {
                Some(reply) => reply,
                None => return Ok(None),
            },
        };
        let mut moved_to = Timestamp::ZERO;
        let got = self.take_point(&Wanted { at: 0, columns: get.columns.clone(), get: point, explicit }, reply, &mut moved_to)?;
        self.move_to(moved_to).await?;
        Ok(Some(got))
    }

    /// Records a lock that is about to be requested from a range on this node.
    fn before_local_lock(&mut self, state: &RangeState, key: &Key, strength: LockStrength) {
        self.enter();
        self.note_lock_request();
        self.log_lock(key, strength, false);
        if !self.locked.iter().any(|span| span.contains(key)) {
            self.locked.push(span_of(state));
        }
    }

    /// [`Self::fetch_here`] as a plain call. `None`: something has to wait, or the snapshot has to move.
    pub(super) fn fetch_without_waiting(&mut self, get: &Get) -> Option<Result<Got, KvError>> {
        if self.options.as_of.is_some() || self.forced_lock().is_some() || self.check_lock(get.lock.as_ref()).is_err() {
            return None;
        }
        let explicit = get.lock.is_some();
        if !explicit && let Some(own) = self.buffer.visible(&get.key, false) {
            return Some(Ok(Got::Value(own.clone())));
        }
        let state = self.gateway.router.leaseholders().serving(&get.key)?;
        if let Some(lock) = get.lock {
            self.before_local_lock(&state, &get.key, lock.strength);
        }
        // With no time to wait, the request neither joins the queue nor passes it.
        let wait = LockWait::Block(Some(std::time::Duration::ZERO));
        let point = PointGet { key: get.key.clone(), lock: get.lock.map(|lock| Locking { wait, ..lock }) };
        let reply = self.gateway.router.leaseholders().point_without_waiting(&state, &self.header(), &point)?;
        if reply.skipped || self.is_strict() && reply.version.is_some_and(|(ts, _)| ts > self.read_ts) {
            return None;
        }
        state.asked_at(self.client_node(), &get.key);
        self.count_range(state.id, true);
        // The weaker levels do not move their snapshot.
        Some(self.take_point(&Wanted { at: 0, columns: get.columns.clone(), get: point, explicit }, reply, &mut Timestamp::default()))
    }

    /// A key whose newest version this node has in memory: no list, no future.
    pub(super) fn known_here(&mut self, key: &Key) -> Option<Bytes> {
        if self.options.as_of.is_some() || self.forced_lock().is_some() || self.buffer.writes(key) || self.guessed > 0 {
            return None;
        }
        if self.may_get_spilled(key, false) || self.new_storage.is_ingested(key) {
            return None;
        }
        let router = &self.gateway.router;
        let (range, version) = match router.leaseholders().serving(key) {
            Some(state) => {
                let version = router.leaseholders().try_known(&state, &self.header(), key)?;
                state.asked_at(self.client_node(), key);
                (state.id, version)
            }
            None => router.point_near(key, &self.header()).and_then(|(range, version)| Some((range, version?)))?,
        };
        self.count_range(range, true);
        self.seen = self.seen.max(version.ts);
        if self.records_reads() {
            self.reads.plain(key, &Columns::All, Some((version.ts, version.writer)), version.value.as_ref(), self.read_ts);
        }
        version.value
    }

    pub(super) fn take_point(&mut self, want: &Wanted, reply: PointReply, moved_to: &mut Timestamp) -> Result<Got, KvError> {
        let key = &want.get.key;
        // Checks of keys do not wait either, but they lock weakly, or where no row is.
        let takes_job = want.get.lock.is_some_and(|lock| lock.wait == LockWait::SkipLocked && lock.strength >= LockStrength::NoKeyUpdate);
        let written = reply.version.map_or(Timestamp::ZERO, |(ts, _)| ts);
        self.count_if_contended(key, want.get.lock, written, takes_job && (reply.skipped || reply.value.is_some()));
        if reply.skipped {
            return Ok(Got::Skipped);
        }
        if self.new_storage.is_ingested(key) {
            return Ok(Got::Value(self.buffer.visible(key, want.explicit).cloned().unwrap_or(reply.value)));
        }
        let at = reply.version.map_or(Timestamp::ZERO, |(ts, _)| ts);
        self.seen = self.seen.max(at);
        if want.get.lock.is_none() {
            if self.records_reads() {
                if self.guessed > 0 && self.reads.guessed_otherwise(key, reply.version) {
                    return Err(changed_before_lock(key));
                }
                self.reads.plain(key, &want.columns, reply.version, reply.value.as_ref(), self.read_ts);
            } else if self.is_constraint_read() && !Control::ConstraintPointReads.is_off() {
                let (columns, digest) = (want.columns.clone(), digest::point(reply.value.as_ref(), &want.columns));
                let read = PointRead { key: key.clone(), version: reply.version, columns, digest, valid_at: self.read_ts };
                self.reads.insisted.add_point(self.buffer.position(), read);
            }
            return Ok(Got::Value(reply.value));
        }
        self.hint = self.hint.max(reply.hint);
        let keeps = want.get.lock.map_or(LockStrength::Update, |l| l.strength);
        // A reference (a foreign key's check) only asks whether the row is there now; PostgreSQL looks past the snapshot for it, too.
        let reference = keeps == LockStrength::KeyShare && want.columns == Columns::Existence && reply.value.is_some();
        if keeps >= LockStrength::NoKeyUpdate && self.contended.is_none() && at.plus(CONTENDED_WITHIN) > self.started {
            self.contended = Some(key.clone());
        }
        if at > self.read_ts {
            if !reference {
                self.newer_than_snapshot(key, reply.version.map(|v| v.1))?;
            }
            *moved_to = (*moved_to).max(at);
        }
        let columns = if self.is_strict() { want.columns.clone() } else { kept_still(keeps) };
        let check = if reference && !self.read.unbroken_locks { LockCheck::Reference } else { self.check_for(want.explicit) };
        let lock = self.granted(key, keeps, reply.hint, check);
        if keeps == LockStrength::KeyShare
            && reply.value.is_none()
            && key[..] >= *super::large::spill::TABLES_START
            && !self.read.unbroken_locks
        {
            self.packed.missed.push(key.clone());
        }
        // KEY SHARE does not keep an insert out, so at the weaker levels it protects nothing where there is no row.
        let protects = self.is_strict() || keeps > LockStrength::KeyShare || reply.value.is_some() || self.lock_on(key).is_some();
        if !protects {
            // Never validated: it only tells the statement that the row was deleted after its snapshot (R3).
            if at > self.read_ts {
                self.reads.plain(key, &columns, reply.version, None, Timestamp::MAX);
            }
        } else if self.reads.locked(key, &columns, reply.version, reply.value.as_ref(), lock).is_err() {
            return Err(changed_before_lock(key));
        }
        Ok(Got::Value(match self.buffer.visible(key, want.explicit) {
            Some(own) => own.clone(),
            None => reply.value,
        }))
    }

    /// Counts against closing a table ahead the lock of a row that was just `written`, and any read of a queue.
    fn count_if_contended(&self, key: &Key, lock: Option<Locking>, written: Timestamp, is_queue: bool) {
        if is_queue || lock.is_some_and(|lock| lock.strength >= LockStrength::NoKeyUpdate && written.plus(CONTENDED_WITHIN) > self.started)
        {
            self.gateway.router.leaseholders().count_conflict(key);
        }
    }

    /// A lock gave a version that the snapshot does not have.
    fn newer_than_snapshot(&self, key: &Key, other: Option<meridian_storage::mvcc::AttemptId>) -> Result<(), KvError> {
        if self.options.isolation == Isolation::RepeatableRead {
            return Err(KvError::Retry { cause: RetryCause::WriteConflict, key: key.clone(), columns: Vec::new(), other });
        }
        Ok(())
    }

    /// The snapshot moves up to a version that was read under a lock; earlier reads are validated there.
    pub(super) async fn move_to(&mut self, ts: Timestamp) -> Result<(), KvError> {
        if ts <= self.read_ts || !self.is_strict() {
            return Ok(());
        }
        if self.pinned {
            return Err(RetryCause::ChangedBeforeLock.at(Key::new()));
        }
        self.stats.validations += 1;
        self.renew_relied(ts);
        let reads = self.reads.to_validate(ts, &|_| false, false, false);
        Box::pin(self.validate(reads, ts)).await?;
        self.read_at(ts);
        Ok(())
    }

    /// What the transaction relies on still holds at `at` if the one key that changes with all of it has not changed. Where that is known here, nobody needs to be asked.
    pub(super) fn renew_relied(&mut self, at: Timestamp) {
        self.renew_lease(at);
        let Some(whole) = self.reads.relied_due(at) else { return };
        if self.is_cached(whole, at) {
            return self.reads.renew_relied(at);
        }
        let router = &self.gateway.router;
        let header = Header::new(self.attempt, at);
        let known = match router.leaseholders().serving(&whole.key) {
            Some(state) => router.leaseholders().try_known(&state, &header, &whole.key),
            None => router.point_near(&whole.key, &header).and_then(|(_, version)| version),
        };
        let Some(version) = known else { return };
        if version.value.is_some() && version.value.as_ref().map(|value| Fingerprint::of(Some(value))) == whole.value {
            self.seen = self.seen.max(version.ts);
            self.reads.renew_relied(at);
            self.renew_before_leases(at);
        }
    }

    /// C3: asks the leaseholders whether `reads` hold at `at`, in parallel. What speaks against them must not have been collected: as with reads, that is
    /// certain only when the answers have come.
    pub(super) async fn validate(&mut self, reads: Reads, at: Timestamp) -> Result<(), KvError> {
        if reads.is_empty() {
            return Ok(());
        }
        let since = Instant::now();
        let is_large = self.wrote_bulk || !reads.fit_one_request();
        let outcome = if is_large { Box::pin(self.ask_validity_in_parts(reads, at)).await } else { self.ask_validity(reads, at).await };
        self.gateway.waits.validations.add(since);
        outcome
    }

    /// The reads may not fit into one message, and the spans of a large transaction may take a leaseholder longer than one request may last.
    async fn ask_validity_in_parts(&mut self, reads: Reads, at: Timestamp) -> Result<(), KvError> {
        let spans_max = if self.wrote_bulk { VALIDATED_SPANS.max(reads.spans.len() / VALIDATION_PARTS_MAX) } else { usize::MAX };
        for part in reads.into_parts(spans_max) {
            self.ask_validity(part, at).await?;
        }
        Ok(())
    }

    async fn ask_validity(&mut self, reads: Reads, at: Timestamp) -> Result<(), KvError> {
        let mut pending = Reads { points: reads.points.clone(), spans: reads.spans.clone() };
        let mut backoff: Option<Backoff> = None;
        loop {
            let points = pending.points.len();
            let keys: Vec<&Key> = pending.points.iter().map(|p| &p.key).chain(pending.spans.iter().map(|s| &s.span.start)).collect();
            let groups = self.gateway.router.group(&keys).await?;
            let (mut batches, mut behind) = (Vec::with_capacity(groups.len()), Vec::new());
            for (route, at) in groups {
                self.count(&route);
                let mut part = Reads::default();
                for i in at {
                    if i < points {
                        part.points.push(pending.points[i].clone());
                    } else {
                        let mut read = pending.spans[i - points].clone();
                        if !route.span.contains(&read.span.start) {
                            // Two ranges are becoming one, and the route does not say so yet.
                            behind.push(read);
                            continue;
                        }
                        if !route.span.covers(&read.span) {
                            // A split has come between. What each part has of the digest is not known, so nothing at all may have been written there since.
                            (read.digest, read.program) = (UNTOUCHED, None);
                            let border = route.span.end.clone();
                            let left = Span { start: border.clone(), end: std::mem::replace(&mut read.span.end, border) };
                            behind.push(SpanRead { span: left, ..read.clone() });
                        }
                        part.spans.push(read);
                    }
                }
                batches.push((route, part));
            }
            let (header, parallel) = (self.header(), ParallelTrips::default());
            let router = self.gateway.router.clone();
            let answers = self.guarded(pin!(async { Ok(send_validations(&router, &header, &batches, at, &parallel).await) })).await?;
            self.count_parallel_trips(&parallel);
            pending = Reads { points: Vec::new(), spans: behind };
            let mut unanswered = false;
            for ((_, part), answer) in batches.into_iter().zip(answers) {
                match answer {
                    Ok(Response::Valid(newest)) => self.seen = self.seen.max(newest),
                    Ok(other) => return Err(unexpected(&other)),
                    Err(SendError::Kv(e)) => return Err(e),
                    Err(SendError::Stale | SendError::Unknown(_) | SendError::NoAnswer(_)) => {
                        unanswered = true;
                        pending.points.extend(part.points);
                        pending.spans.extend(part.spans);
                    }
                }
            }
            if pending.is_empty() {
                self.check_kept(at)?;
                self.reads.validated(&reads, at);
                return Ok(());
            }
            if !unanswered {
                continue;
            }
            let first = pending.points.first().map(|p| &p.key).or(pending.spans.first().map(|s| &s.span.start));
            let (router, key) = (&self.gateway.router, first.cloned().unwrap_or_default());
            backoff.get_or_insert_with(Backoff::new).pause_at(router, &key, "a range does not answer").await?;
        }
    }

    pub(super) async fn fetch_page(&mut self, scan: Scan, rows: LockedRows) -> Result<Page, KvError> {
        self.check_lock(scan.lock.as_ref())?;
        self.buffer.prepare_scan();
        if let Some(page) = self.scan_private(&scan)? {
            return Ok(page);
        }
        let explicit = scan.lock.is_some();
        let ingested = self.ingested_header(&scan.span.start, explicit);
        if self.is_optimistic_read()
            && ingested.is_none()
            && let Some(page) = Box::pin(self.guess_row(&scan)).await?
        {
            return Ok(page);
        }
        let lock = match scan.lock {
            _ if ingested.is_some() => None,
            Some(lock) => Some(lock),
            None if scan.program.is_none() => self.forced_lock(),
            None => None,
        };
        if lock.is_some() {
            self.enter();
        }
        // What is validated at the commit for a constraint is the stretch as it is now, so the caller needs all of its rows.
        let waits = explicit && lock.is_some_and(|lock| lock.wait != LockWait::SkipLocked);
        let of_snapshot =
            rows == LockedRows::OfSnapshot && waits && self.options.isolation == Isolation::ReadCommitted && !self.is_constraint_read();
        let has_spilled = self.may_read_spilled(&scan.span, explicit);
        let overlay = has_spilled || self.buffer.overlaps(&scan.span, explicit);
        // The program says which rows are locked. So it runs where they are, and here over the own ones only.
        let mut there = lock.is_some() && overlay && scan.program.is_some();
        let mut page = Page::default();
        let mut left = Some(scan.span.clone()).filter(|s| !s.is_empty());
        let (mut bytes, mut moved_to) = (0u64, Timestamp::ZERO);
        let bytes_max = if scan.limit_bytes == 0 { PAGE_BYTES.get() } else { scan.limit_bytes };
        let mut deleted_ahead = 0;
        while let Some(span) = left {
            let limit = if scan.limit_rows == 0 {
                SPILLED_PAGE_INTENTS.get()
            } else {
                scan.limit_rows.saturating_add(deleted_ahead as u64).min(SPILLED_PAGE_INTENTS.get())
            };
            let spilled = if has_spilled { Box::pin(self.scan_spilled(&span, scan.direction, explicit, limit)).await? } else { None };
            let (asked, spilled) = spilled.as_ref().map_or((&span, &[][..]), |spilled| (&spilled.span, &spilled.rows[..]));
            let mut request = range_scan(&scan, asked, lock, overlay && !there, page.rows.len() as u64, bytes_max - bytes);
            if overlay && lock.is_none() && request.limit_rows > 0 {
                // Each request that finds only rows which this transaction has deleted doubles the next one.
                request.limit_rows += (self.buffer.deletes(&span, deleted_ahead) + spilled.len()) as u64;
                deleted_ahead = deleted_ahead.saturating_mul(2).max(1);
            }
            request.snapshot = lock.is_some() && self.options.isolation == Isolation::RepeatableRead;
            request.recorded = ingested.is_none() && (self.records_reads() || self.is_constraint_read());
            // The caller of a locking scan expects rows.
            request.takes_over = !explicit || lock.is_some();
            let (part, mut reply) = match self.scan_logged(ingested.unwrap_or_else(|| self.header()), request).await {
                // It may have failed over a row that the transaction has changed since.
                Err(KvError::Program(_)) if there => {
                    (there, left) = (false, Some(span));
                    continue;
                }
                answer => answer?,
            };
            page.handed = reply.handed.take();
            let stopped = reply.resume.is_some() || page.handed.is_some() || *asked != span;
            let stretch = covered(&part.span, part.direction, reply.resume.as_ref());
            if of_snapshot && reply.newest > self.read_ts {
                Box::pin(self.keep_snapshot_rows(&part, &stretch, &mut reply)).await?;
            }
            let mut rows = self.take_page(&part, &stretch, reply, self.check_for(explicit), &mut moved_to)?;
            let from = page.rows.len();
            let cut = if overlay {
                self.note_overlaid_span(&stretch);
                rows.retain(|(key, _)| !self.buffer.omits(key, explicit));
                let own = self.own_writes(&stretch, scan.direction, explicit, spilled);
                self.overlay(&scan, own, rows, there, &mut page)?
            } else {
                page.rows.extend(rows);
                None
            };
            bytes += page.rows[from..].iter().map(|(k, v)| (k.len() + v.len()) as u64).sum::<u64>();
            left = match (cut, scan.direction) {
                (Some(after), direction) => rest(&span, direction, &after),
                (None, Direction::Forward) => Some(Span { start: stretch.end, end: span.end }),
                (None, Direction::Reverse) => Some(Span { start: span.start, end: stretch.start }),
            }
            .filter(|s| !s.is_empty());
            let full = (scan.limit_rows > 0 && page.rows.len() as u64 >= scan.limit_rows) || bytes >= bytes_max;
            // A stretch that ended before its range did, for whatever limit, ends the page too; only a limit that own deletes ate up goes on.
            if full || (stopped && !(overlay && page.rows.is_empty())) {
                break;
            }
        }
        page.resume = left;
        self.move_to(moved_to).await?;
        Ok(page)
    }

    /// [`Txn::scan_range`], with a note of where it may have taken locks.
    async fn scan_logged(&mut self, header: Header, request: RangeScan) -> Result<(RangeScan, ScanReply), KvError> {
        let logged = self.lock_log.len();
        if request.lock.is_some() {
            self.note_lock_request();
            self.log_locking_scan(&request.span);
        }
        let (part, reply) = self.scan_range(header, request).await?;
        if self.lock_log.len() > logged {
            // Only a scan that fails or is cancelled keeps all that it asked for in the log.
            self.lock_log.truncate(logged);
            self.log_locking_scan(&covered(&part.span, part.direction, reply.resume.as_ref()));
        }
        Ok((part, reply))
    }

    /// One stretch of one range. Answers what was asked in the end (the part of the span that this range has) and the reply.
    pub(super) async fn scan_range(&mut self, header: Header, mut request: RangeScan) -> Result<(RangeScan, ScanReply), KvError> {
        if let Some(reply) = self.scan_here(&header, &request) {
            return Ok((request, reply));
        }
        let whole = request.span.clone();
        let mut backoff: Option<Backoff> = None;
        loop {
            let router = self.gateway.router.clone();
            let route = match request.direction {
                Direction::Forward => router.route(&whole.start).await?,
                Direction::Reverse => Box::pin(router.route_below(&whole.end)).await?,
            };
            if let Some(part) = whole.intersect(&route.span) {
                request.span = part;
                self.count(&route);
                let is_first_lock = request.lock.is_some() && self.may_hold_locks(&route);
                let past = self.options.as_of.is_some();
                let (sent, parallel) = (Request::Scan(request.clone()), self.parallel_reads());
                let answer = self.guarded(pin!(async { Ok(send_read(&router, past, &route, &header, sent, &parallel).await) })).await?;
                self.count_parallel_trips(&parallel);
                match answer {
                    Ok(Response::Page(reply)) => return Ok((request, reply)),
                    Ok(other) => return Err(unexpected(&other)),
                    Err(SendError::Kv(e)) => return Err(e),
                    Err(SendError::Stale) if is_first_lock => {
                        self.forget_refused(&route.span);
                        // The range may have split after the scan had locked its first rows.
                        self.locked.push(request.span.clone());
                    }
                    Err(SendError::Stale | SendError::Unknown(_) | SendError::NoAnswer(_)) => {}
                }
            }
            backoff.get_or_insert_with(Backoff::new).pause_at(&router, &request.span.start, "a range does not answer").await?;
        }
    }

    /// A short scan within one range that this node serves, if nothing is in its way: the common case, without the request of the general one.
    fn scan_here(&mut self, header: &Header, request: &RangeScan) -> Option<ScanReply> {
        // Those with a program may take long, and what is in the way is often seen at the end.
        if self.options.as_of.is_some() || request.lock.is_some() || request.program.is_some() {
            return None;
        }
        let router = self.gateway.router.clone();
        let state = router.leaseholders().serving(&request.span.start)?;
        if !state.replica.descriptor().span.covers(&request.span) {
            return None;
        }
        // Locks, intents and errors are left to the ordinary way, which meets them again and handles them.
        let reply = router.leaseholders().scan_without_waiting(&state, header, request)?;
        state.asked_at(self.client_node(), &request.span.start);
        self.count_range(state.id, true);
        Some(reply)
    }

    /// Takes a stretch into the read set; answers its rows.
    pub(super) fn take_page(
        &mut self,
        part: &RangeScan,
        stretch: &Span,
        reply: ScanReply,
        check: LockCheck,
        moved_to: &mut Timestamp,
    ) -> Result<Vec<(Key, Bytes)>, KvError> {
        if self.new_storage.is_ingested(&stretch.start) {
            return Ok(reply.rows);
        }
        self.seen = self.seen.max(reply.newest);
        self.hint = self.hint.max(reply.hint);
        // A statement may compute for long over few rows: those are read again in no time.
        self.long_reads |= heavy::is_heavy() && (reply.resume.is_some() || reply.handed.is_some() || reply.rows.len() >= LONG_ROWS);
        let skips = part.lock.is_some_and(|l| l.wait == LockWait::SkipLocked);
        let written = reply.locked.iter().map(|row| row.version.0).max().unwrap_or_default();
        self.count_if_contended(&stretch.start, part.lock, written, skips);
        // SKIP LOCKED asks for an inconsistent view; only the rows that it took are depended on.
        let recorded = self.records_reads() && !skips;
        if recorded || self.is_constraint_read() {
            let read = SpanRead {
                span: stretch.clone(),
                direction: part.direction,
                columns: part.columns.clone(),
                program: part.program.clone(),
                digest: reply.digest,
                valid_at: reply.valid_at,
            };
            if recorded { self.reads.span(read) } else { self.reads.insisted.add_span(self.buffer.position(), read) }
        }
        if part.lock.is_some() && self.records_reads() && reply.newest > self.read_ts {
            *moved_to = (*moved_to).max(reply.newest);
        }
        let Some(Locking { strength, .. }) = part.lock.filter(|_| !reply.locked.is_empty()) else { return Ok(reply.rows) };
        let columns = if self.is_strict() { Columns::All } else { kept_still(strength) };
        let lock = self.granted(&part.span.start, strength, reply.hint, check);
        for row in reply.locked {
            if row.version.0 > self.read_ts {
                self.newer_than_snapshot(&row.key, Some(row.version.1))?;
            }
            self.log_lock(&row.key, strength, true);
            if self.reads.locked_row(row.key.clone(), row.version, row.digest, &columns, recorded, lock).is_err() {
                return Err(changed_before_lock(&row.key));
            }
        }
        Ok(reply.rows)
    }

    /// The own writes in `stretch` in the order of a scan: those of the buffer, and the `spilled` ones that it does not replace.
    /// The caller removes the stored rows for which `WriteBuffer::omits` holds.
    pub(super) fn own_writes<'a>(
        &'a self,
        stretch: &Span,
        direction: Direction,
        all: bool,
        spilled: &'a [SpilledRow],
    ) -> impl Iterator<Item = (&'a Key, &'a Option<Bytes>)> + use<'a> {
        let (is_forward, buffered) = (direction == Direction::Forward, self.buffer.scan(stretch, all));
        let is_shown = |row: &&SpilledRow| stretch.contains(&row.key) && !self.buffer.omits(&row.key, all);
        let mut spilled: Vec<_> = spilled.iter().filter(is_shown).map(|row| (&row.key, &row.value)).collect();
        spilled.sort_by(|a, b| if is_forward { a.0.cmp(b.0) } else { b.0.cmp(a.0) });
        let buffered = if is_forward { Either::Left(buffered) } else { Either::Right(buffered.rev()) };
        buffered.merge_by(spilled, move |a, b| if is_forward { a.0 <= b.0 } else { a.0 >= b.0 }).dedup_by(|a, b| a.0 == b.0)
    }

    /// Lays the own writes over the rows of a stretch and, if the scan has a program, runs it here. Answers the key after which the page was cut by its row
    /// limit, if it was.
    pub(super) fn overlay<'a>(
        &self,
        scan: &Scan,
        own: impl Iterator<Item = (&'a Key, &'a Option<Bytes>)>,
        rows: Vec<(Key, Bytes)>,
        there: bool,
        page: &mut Page,
    ) -> Result<Option<Key>, KvError> {
        let forward = scan.direction == Direction::Forward;
        let mut program = match &scan.program {
            Some(program) => Some(self.gateway.router.leaseholders().start_program(program)?),
            None => None,
        };
        let limit = if scan.limit_rows == 0 { usize::MAX } else { usize::try_from(scan.limit_rows).unwrap_or(usize::MAX) };
        let (mut stored, mut own) = (rows.into_iter().peekable(), own.peekable());
        loop {
            if page.rows.len() >= limit {
                break;
            }
            let own_first = match (stored.peek(), own.peek()) {
                (None, None) => {
                    if let Some(program) = &mut program {
                        program.finish(&mut page.rows).map_err(KvError::Program)?;
                    }
                    return Ok(None);
                }
                (Some(_), None) => false,
                (None, Some(_)) => true,
                (Some((s, _)), Some((o, _))) => {
                    if s == *o {
                        stored.next();
                        true
                    } else {
                        (s > *o) == forward
                    }
                }
            };
            let (key, value) = if own_first {
                match own.next() {
                    Some((key, Some(value))) => (key.clone(), value.clone()),
                    _ => continue,
                }
            } else {
                match stored.next() {
                    Some(row) => row,
                    None => continue,
                }
            };
            match &mut program {
                Some(program) if own_first || !there => program.row(&key, &value, &mut page.rows).map_err(KvError::Program)?,
                _ => page.rows.push((key.clone(), value)),
            }
            if page.rows.len() >= limit {
                if let Some(program) = &mut program {
                    program.finish(&mut page.rows).map_err(KvError::Program)?;
                }
                return Ok(Some(key));
            }
        }
        Ok(None)
    }
}

/// What to ask of the ranges for what is left of a scan.
pub(super) fn range_scan(scan: &Scan, span: &Span, lock: Option<Locking>, overlay: bool, have_rows: u64, bytes: u64) -> RangeScan {
    let local_program = overlay && scan.program.is_some();
    RangeScan {
        span: span.clone(),
        direction: scan.direction,
        columns: if local_program { raw_columns(&scan.columns, scan.program.as_ref()) } else { scan.columns.clone() },
        limit_rows: match scan.limit_rows {
            0 => 0,
            // How many raw rows a program needs for its output nobody knows; the page of bytes bounds it.
            rows if local_program => rows.saturating_sub(have_rows).max(256),
            rows => rows.saturating_sub(have_rows).max(1),
        },
        limit_bytes: bytes.max(1),
        program: if local_program { None } else { scan.program.clone() },
        lock,
        snapshot: false,
        recorded: false,
        takes_over: true,
    }
}

/// What a lock of this strength keeps still, and the weaker levels therefore validate: a lost lock is an error there, not a detail (C3). Beside KEY SHARE
/// others may change what is no key.
fn kept_still(strength: LockStrength) -> Columns {
    if strength == LockStrength::KeyShare { Columns::Existence } else { Columns::All }
}

fn changed_before_lock(key: &Key) -> KvError {
    RetryCause::ChangedBeforeLock.at(key.clone())
}
