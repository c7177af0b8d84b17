//! A transaction that outgrows its memory spills its writes and locks to the leaseholders, as intents. From `Version::SPILLED_WRITES` on.
//!
//! ```text
//!   write buffer full  ─▶ its writes become intents, which replace their rows' locks and reads     (C4 is checked now)
//!   many locks         ─▶ those of rows become lock-only intents
//!   ROLLBACK TO        ─▶ spilled writes after the savepoint are overwritten with their earlier values  (W2)
//!   commit             ─▶ the rest is spilled, and the record alone commits
//! ```
//! One spill is on its way while the statement fills the buffer again. Each spill waits for the one before, so the writes of a key arrive in order.
//!
//! A spill that fails has lost writes. The transaction can then only be rolled back as a whole.
//!
//! The catalog's keys and the counters of sequences always stay in the buffer.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _};
use meridian_clock::controls::Control;
use meridian_clock::memory::Charge;
use meridian_clock::thresholds::SPILLED_SPANS;
use meridian_storage::key::{INDEX_PREFIX_BYTES, TABLE_PREFIX};
use meridian_storage::{Key, Span, Version};

use crate::api::{Expect, KvError, LockStrength, Savepoint};
use crate::coordinator::Txn;
use crate::coordinator::buffer::Drained;
use crate::coordinator::bulk::{Bulk, Landed, send_all};
use crate::coordinator::commit::for_each_portion;
use crate::coordinator::isolation::row_locks::LockCheck;
use crate::request::{Header, Landing, Request, Sequenced, SpilledLock, Write};
use crate::router::Router;

/// A buffer spills when it has grown by this many times `Config::proposal_bytes_max`.
const SPILL_PROPOSALS: usize = 4;
/// Later spills are this many times smaller, so that the buffer and the locks stay in the processor's cache.
const LATER_SPILLS_DIVISOR: usize = 8;
/// Locks spill when there is one more for each so many bytes of that size.
const BYTES_A_LOCK: usize = 128;
/// Bytes of writes in one request, about.
const REQUEST_BYTES: usize = 512 << 10;
/// Locks in one request.
const REQUEST_LOCKS: usize = 2048;
/// Requests of one spill that are on their way at a time.
const REQUESTS_AT_ONCE: usize = 3;
/// The first key of users' tables.
pub(in crate::coordinator) const TABLES_START: &[u8] = &[TABLE_PREFIX, 0, 0, 0, 2];

/// What a transaction has spilled of one index.
#[derive(Clone, Debug)]
pub(in crate::coordinator) struct Extent {
    pub span: Span,
    /// The least sequence number of a write. `u64::MAX`: it has locks only.
    pub first_seq: u64,
    pub has_deletes: bool,
}

/// A rollback to a savepoint that has to reach the leaseholders.
#[derive(Debug)]
struct Rollback {
    savepoint: u64,
    seq: u64,
    spans: Vec<Span>,
}

/// What a gateway remembers of the intents that it has spilled.
#[derive(Debug, Default)]
pub(in crate::coordinator) struct Spilled {
    /// By the prefix of the index.
    extents: BTreeMap<Key, Extent>,
    /// Where each spill has written, with the highest sequence number that still counts there.
    log: Vec<(u64, Span)>,
    pending: VecDeque<Rollback>,
    /// The savepoint and the sequence number of each rollback, in order.
    undone: Vec<(u64, u64)>,
    /// A spill of the buffer may be on its way, and not only portions of a load.
    pub is_spilling: bool,
}

/// The sizes of the buffer and of the set of locks that were left after the last spill.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::coordinator) struct Unspilled {
    bytes: usize,
    locks: usize,
}

pub(in crate::coordinator) fn index_prefix(key: &[u8]) -> &[u8] {
    &key[..key.len().min(INDEX_PREFIX_BYTES)]
}

/// The span of ascending keys. Its bounds are copies, since a key may be a slice of a large buffer.
fn span_around(first: &[u8], last: &[u8]) -> Span {
    Span { start: Key::copy_from_slice(first), end: Span::point(Key::copy_from_slice(last)).end }
}

/// Disjoint spans that cover `spans`, and not many.
fn merged(mut spans: Vec<Span>) -> Vec<Span> {
    spans.sort_unstable();
    let is_many = spans.len() > SPILLED_SPANS.get();
    spans.dedup_by(|next, kept| {
        let joins = is_many || next.start <= kept.end;
        if joins && next.end > kept.end {
            kept.end = next.end.clone();
        }
        joins
    });
    spans
}

impl Spilled {
    /// The extents that overlap `span`.
    pub fn within<'a>(&'a self, span: &'a Span) -> impl Iterator<Item = &'a Extent> {
        let from = self.extents.range::<[u8], _>((std::ops::Bound::Included(index_prefix(&span.start)), std::ops::Bound::Unbounded));
        from.map(|(_, extent)| extent).take_while(|extent| extent.span.start < span.end).filter(|extent| extent.span.end > span.start)
    }

    /// The extent that contains `key`.
    pub fn around(&self, key: &[u8]) -> Option<&Extent> {
        self.extents.get(index_prefix(key)).filter(|extent| extent.span.contains(key))
    }

    /// Spans that cover all intents.
    pub fn spans(&self) -> Vec<Span> {
        merged(self.extents.values().map(|extent| extent.span.clone()).collect())
    }

    /// The sequence number as of which leaseholders read for `view`. A view from between a savepoint and its rollback is that of the savepoint.
    pub fn view(&self, view: u64) -> u64 {
        self.undone.iter().rev().fold(view, |view, (savepoint, seq)| if *savepoint < view && view < *seq { *savepoint } else { view })
    }

    fn extend(&mut self, new: Extent) {
        let extent = self.extents.entry(Key::copy_from_slice(index_prefix(&new.span.start))).or_insert_with(|| new.clone());
        extent.span = Span { start: extent.span.start.clone().min(new.span.start), end: extent.span.end.clone().max(new.span.end) };
        extent.first_seq = extent.first_seq.min(new.first_seq);
        extent.has_deletes |= new.has_deletes;
    }

    /// Notes writes, which ascend by key.
    fn note_writes(&mut self, writes: &[(Write, Sequenced)], has_savepoints: bool) {
        if !has_savepoints {
            self.log.clear();
        }
        for of_index in writes.chunk_by(|a, b| index_prefix(&a.0.key) == index_prefix(&b.0.key)) {
            let (Some((first, _)), Some((last, _))) = (of_index.first(), of_index.last()) else { continue };
            let span = span_around(&first.key, &last.key);
            let seqs = || of_index.iter().flat_map(|(_, mark)| mark.history.iter().map(|(seq, _)| *seq).chain([mark.seq]));
            if has_savepoints {
                self.log.push((seqs().max().unwrap_or(0), span.clone()));
            }
            let deletes = |(write, mark): &(Write, Sequenced)| write.value.is_none() || mark.history.iter().any(|(_, old)| old.is_none());
            self.extend(Extent { span, first_seq: seqs().min().unwrap_or(0), has_deletes: of_index.iter().any(deletes) });
        }
    }

    /// Notes a page that is about to be sent.
    pub(crate) fn note_page(&mut self, page: Extent, has_savepoints: bool) {
        self.log.extend(has_savepoints.then(|| (page.first_seq, page.span.clone())));
        self.is_spilling = true;
        self.extend(page);
    }

    /// Notes locks, which ascend by key.
    fn note_locks(&mut self, locks: &[SpilledLock]) {
        for of_index in locks.chunk_by(|a, b| index_prefix(&a.key) == index_prefix(&b.key)) {
            let (Some(first), Some(last)) = (of_index.first(), of_index.last()) else { continue };
            self.extend(Extent { span: span_around(&first.key, &last.key), first_seq: u64::MAX, has_deletes: false });
        }
    }
}

impl Txn {
    /// What the transaction has spilled, if anything.
    pub(in crate::coordinator) fn spilled(&self) -> Option<&Spilled> {
        self.bulk.as_ref().map(|bulk| &bulk.spilled)
    }

    fn spill_bytes(&self) -> usize {
        self.gateway.config.proposal_bytes_max.saturating_mul(SPILL_PROPOSALS)
    }

    fn has_many_writes(&self) -> bool {
        let divisor = if self.spilled().is_some() { LATER_SPILLS_DIVISOR } else { 1 };
        self.buffer.bytes().saturating_sub(self.unspilled.bytes) > (self.spill_bytes() / divisor).max(self.unspilled.bytes / 2)
    }

    fn has_many_locks(&self) -> bool {
        self.reads.locks().saturating_sub(self.unspilled.locks) > self.unspilled_locks_max()
    }

    pub(in crate::coordinator) fn unspilled_locks_max(&self) -> usize {
        self.spill_bytes() / BYTES_A_LOCK
    }

    /// See `Status::is_spill_due`.
    pub(in crate::coordinator) fn should_spill(&self) -> bool {
        (self.has_many_writes() || self.has_many_locks()) && self.gateway.router.all_know(Version::SPILLED_WRITES)
    }

    /// Sends the buffer on its way, and the locks if they are many.
    pub(in crate::coordinator) async fn spill_now(&mut self) -> Result<(), KvError> {
        self.finish_spills().await?;
        // The commit reports a duplicate of a blind insert, and checks a guess.
        let reads = &self.reads;
        let stays = |key: &Key, expect| expect == Expect::Absent || reads.point(key).is_some_and(|point| point.is_guess());
        let drained = self.buffer.drain(&|key, expect| key[..] >= *TABLES_START && !stays(key, expect));
        self.send_writes(drained)?;
        if self.has_many_locks() {
            self.send_locks();
        }
        self.unspilled.bytes = self.buffer.bytes();
        self.buffer_charge.set(&self.gateway.config.memory, self.buffer.bytes());
        self.forget_spilled_locks();
        Ok(())
    }

    /// Before the commit: spills what is left, and waits until all intents are in place.
    pub(in crate::coordinator) async fn spill_rest(&mut self) -> Result<(), KvError> {
        self.finish_spills().await?;
        let Some(spilled) = self.bulk.as_ref().map(|bulk| &bulk.spilled) else { return Ok(()) };
        let mut drained = self.buffer.drain(&|key, _| key[..] >= *TABLES_START || spilled.around(key).is_some());
        drained.iter_mut().for_each(|write| write.history.clear());
        self.send_writes(drained)?;
        self.land_portions(0).await
    }

    /// Waits until the leaseholders have all spilled writes, and all rollbacks.
    pub(in crate::coordinator) async fn finish_spills(&mut self) -> Result<(), KvError> {
        self.land_portions(0).await?;
        let (router, header) = (self.gateway.router.clone(), self.header());
        let Some(spilled) = self.bulk.as_mut().map(|bulk| &mut bulk.spilled) else { return Ok(()) };
        spilled.is_spilling = false;
        // Each step is noted as it ends, since the caller may be cancelled.
        while let Some(Rollback { savepoint, seq, spans }) = spilled.pending.front_mut() {
            let (savepoint, seq) = (*savepoint, *seq);
            while let Some(span) = spans.last_mut() {
                for_each_portion(&router, &header, span, &|span| Request::RollBackSpilled { span, savepoint, seq }, false).await?;
                spans.pop();
            }
            spilled.pending.pop_front();
        }
        Ok(())
    }

    /// A portion of a load as spilled writes. `rows` ascend by key.
    pub(in crate::coordinator) async fn spill_new_rows(&mut self, rows: Vec<(Key, Bytes)>) -> Result<(), KvError> {
        if self.spilled().is_some_and(|spilled| spilled.is_spilling || !spilled.pending.is_empty()) {
            self.finish_spills().await?;
        }
        let mark = Sequenced { seq: self.buffer.next_seq(), strength: LockStrength::NoKeyUpdate, history: Vec::new() };
        let new = |(key, value)| (Write { key, value: Some(value), landing: Landing::Fresh(1) }, mark.clone());
        self.start_writes(vec![rows.into_iter().map(new).collect()]);
        Ok(())
    }

    /// See `BulkWrites::write_sorted`.
    pub(in crate::coordinator) async fn spill_sorted(&mut self, entries: Vec<(Key, Option<Bytes>)>) -> Result<(), KvError> {
        self.finish_spills().await?;
        let (seq, mut drained) = (self.buffer.next_seq(), Vec::with_capacity(entries.len()));
        for (key, value) in entries {
            // The buffer lies over the spilled writes, so a key that is there stays there.
            if self.buffer.writes(&key) {
                self.write(key, value, Expect::AsRead)?;
            } else {
                drained.push(Drained { key, expect: Expect::AsRead, seq, value, history: Vec::new() });
            }
        }
        self.send_writes(drained)
    }

    /// W2. The leaseholders hear of it before the next request that depends on it.
    pub(in crate::coordinator) fn roll_back_spilled(&mut self, Savepoint(savepoint): Savepoint) {
        self.unspilled.bytes = self.unspilled.bytes.min(self.buffer.bytes());
        let Some(spilled) = self.bulk.as_mut().map(|bulk| &mut bulk.spilled) else { return };
        let mut spans = Vec::new();
        for (last_seq, span) in spilled.log.iter_mut().filter(|(last_seq, _)| *last_seq > savepoint) {
            *last_seq = savepoint;
            spans.push(span.clone());
        }
        if !spans.is_empty() && !Control::SpilledRollback.is_off() {
            let seq = self.buffer.next_seq();
            spilled.pending.push_back(Rollback { savepoint, seq, spans: merged(spans) });
            spilled.undone.push((savepoint, seq));
        }
    }

    fn send_writes(&mut self, drained: Vec<Drained>) -> Result<(), KvError> {
        let mut writes = Vec::with_capacity(drained.len());
        for Drained { key, expect, seq, value, history } in drained {
            let read = self.reads.take_point(&key);
            let landing = self.landing(&key, read.as_ref(), expect, true)?;
            let least = if value.is_some() { LockStrength::NoKeyUpdate } else { LockStrength::Update };
            let strength = read.and_then(|read| read.lock).map_or(least, |lock| lock.strength.max(least));
            writes.push((Write { key, value, landing }, Sequenced { seq, strength, history }));
        }
        self.start_writes(requests_of(writes));
        if let Some(spilled) = self.bulk.as_mut().map(|bulk| &mut bulk.spilled) {
            spilled.is_spilling = true;
        }
        Ok(())
    }

    /// The state of spilling, which begins with `key` if there is none.
    pub(in crate::coordinator) fn spilling(&mut self, key: &[u8]) -> (Key, &mut Spilled) {
        self.enter();
        self.wrote_bulk = true;
        let bulk = self.bulk.get_or_insert_with(|| Bulk::new(Key::copy_from_slice(index_prefix(key))));
        (bulk.anchor.clone(), &mut bulk.spilled)
    }

    fn start_writes(&mut self, requests: Vec<Vec<(Write, Sequenced)>>) {
        let Some((first, _)) = requests.first().and_then(|request| request.first()) else { return };
        let has_savepoints = self.buffer.has_savepoints();
        let (anchor, spilled) = self.spilling(&first.key);
        requests.iter().for_each(|request| spilled.note_writes(request, has_savepoints));
        let mut charge = Charge::default();
        charge.set(&self.gateway.config.memory, requests.iter().flatten().map(size_of_write).sum());
        let (router, header) = (self.gateway.router.clone(), self.header());
        self.start_portion(async move {
            let _charge = charge;
            let request = |part: Vec<(Write, Sequenced)>| {
                let (writes, marks) = part.into_iter().unzip();
                Request::Spill { anchor: anchor.clone(), writes, marks }
            };
            send_requests(&router, &header, requests, |(write, _)| &write.key, &request).await
        });
    }

    fn send_locks(&mut self) {
        // A row that is newer than the snapshot stays, since its statement asks for that. So does a lock without a row, which others may list.
        let may_go = |key: &Key| key[..] >= *TABLES_START && !self.buffer.writes(key);
        let rows = self.reads.locked_rows().filter(|(key, version, _)| version.0 <= self.read_ts && may_go(key));
        let locks: Vec<SpilledLock> = rows
            .map(|(key, version, lock)| SpilledLock { key: key.clone(), version, strength: lock.strength, granted: lock.granted })
            .collect();
        self.unspilled.locks = self.reads.locks();
        let Some(first) = locks.first() else { return };
        let (anchor, spilled) = self.spilling(&first.key);
        spilled.note_locks(&locks);
        spilled.is_spilling = true;
        let (router, header) = (self.gateway.router.clone(), self.header());
        self.start_portion(async move {
            let requests = locks.chunks(REQUEST_LOCKS).map(<[SpilledLock]>::to_vec).collect();
            send_requests(&router, &header, requests, |lock| &lock.key, &|locks| Request::SpillLocks { anchor: anchor.clone(), locks })
                .await
        });
    }

    /// Lock-only intents have replaced the locks of `keys`, and keep their rows as they were read.
    pub(in crate::coordinator) fn forget_locks(&mut self, keys: &[Key]) {
        keys.iter().for_each(|key| drop(self.reads.take_point(key)));
        self.unspilled.locks = self.unspilled.locks.saturating_sub(keys.len());
        self.forget_spilled_locks();
    }

    /// The landing of a write, given what was `read` of its key (C4). A spilled write has its lock checked now, since no later check can.
    pub(in crate::coordinator) fn landing(
        &self,
        key: &Key,
        read: Option<&crate::coordinator::reads::Point>,
        expect: Expect,
        spills: bool,
    ) -> Result<Landing, KvError> {
        // A tombstone may be collected at any time, so the landing does not name it.
        let version = read.filter(|read| read.live || !self.gateway.router.all_know(Version::LARGE_CLUSTERS)).and_then(|read| read.version);
        Ok(match (read, expect) {
            (Some(read), Expect::Absent) if !read.live => Landing::Absent,
            // What the statement has read as being there is not new.
            (Some(_), Expect::Absent) if !self.wrote_bulk => return Err(KvError::KeyExists { key: key.clone() }),
            (Some(_), Expect::Absent) if spills => Landing::Absent,
            (Some(read), _) if read.is_guess() => Landing::Unlocked(read.version),
            (Some(read), _) => match read.lock {
                Some(lock) if self.checks_written_lock(lock) => Landing::Locked(version, lock.granted),
                Some(lock) if spills && !self.is_strict() && lock.check >= LockCheck::UnlessWritten && self.checks_locks() => {
                    Landing::Locked(version, lock.granted)
                }
                _ => Landing::Version(version),
            },
            (None, Expect::Absent) => Landing::Absent,
            (None, Expect::AsRead) => self.new_storage.owner_version(key).map_or(Landing::Any, |owner| Landing::Version(Some(owner))),
        })
    }
}

fn size_of_value(value: Option<&Bytes>) -> usize {
    value.map_or(0, Bytes::len) + 64
}

fn size_of_write((write, mark): &(Write, Sequenced)) -> usize {
    let history = mark.history.iter().map(|(_, value)| write.key.len() + size_of_value(value.as_ref()));
    write.key.len() + size_of_value(write.value.as_ref()) + history.sum::<usize>()
}

/// Cuts writes into requests. A write with a long history goes in several, each with a part of the history.
fn requests_of(writes: Vec<(Write, Sequenced)>) -> Vec<Vec<(Write, Sequenced)>> {
    let (mut requests, mut request, mut bytes) = (Vec::new(), Vec::new(), 0);
    for (write, mut mark) in writes {
        let mut history_bytes = 0;
        for earlier in std::mem::take(&mut mark.history) {
            if history_bytes >= REQUEST_BYTES {
                requests.push(vec![(write.clone(), Sequenced { history: std::mem::take(&mut mark.history), ..mark.clone() })]);
                history_bytes = 0;
            }
            history_bytes += write.key.len() + size_of_value(earlier.1.as_ref());
            mark.history.push(earlier);
        }
        let entry = (write, mark);
        let size = size_of_write(&entry);
        if bytes + size > REQUEST_BYTES && !request.is_empty() {
            requests.push(std::mem::take(&mut request));
            bytes = 0;
        }
        bytes += size;
        request.push(entry);
    }
    requests.extend(Some(request).filter(|request| !request.is_empty()));
    requests
}

/// Sends several requests at a time, each until all of it has landed.
async fn send_requests<T: Clone + Send + Sync>(
    router: &Arc<Router>,
    header: &Header,
    requests: Vec<Vec<T>>,
    key_of: fn(&T) -> &Key,
    request: &(dyn Fn(Vec<T>) -> Request + Sync),
) -> Result<Landed, KvError> {
    let mut sends = Vec::with_capacity(requests.len());
    for entries in requests {
        sends.push(send_all(router, header, entries, key_of, request));
    }
    let mut answers = futures::stream::iter(sends).buffered(REQUESTS_AT_ONCE);
    let mut all = Landed::default();
    while let Some(landed) = answers.try_next().await? {
        all.highest = all.highest.max(landed.highest);
        all.locks.extend(landed.locks);
    }
    Ok(all)
}
