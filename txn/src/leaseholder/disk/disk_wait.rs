//! Evaluates requests without waiting for a slow disk, and loads what they miss.
//!
//! A request for many keys stops at its first miss. So its other keys are *probed*: read from memory only to find their misses, which are then loaded at once.

use meridian_clock::stop::DiskWait;
use meridian_clock::{Timestamp, heavy, trace};
use meridian_storage::disk_reads::ReadSpeed;
use meridian_storage::mvcc::{self, Direction};
use meridian_storage::{Key, Span};

use super::misses::{self, Miss, Mode};
use super::paced::PROBED_MAX;
use crate::leaseholder::Leaseholders;
use crate::leaseholder::range::{Blocked, RangeState};
use crate::request::{Header, PointGet, RangeScan, Reads, Request, Write};

/// After so many loads an evaluation waits for the disk itself, so it ends even if the cache evicts its blocks in between.
const LOADS_MAX: u32 = 8;
/// So does a scan that has come this far: read-ahead serves it better than repetition.
const STEPS_MAX: u32 = 512;

/// How often one evaluation has missed.
#[derive(Default)]
pub(in crate::leaseholder) struct Loads(u32);

impl Loads {
    /// For an evaluation whose first try has ended so.
    pub fn after(blocked: &Blocked) -> Self {
        Loads(matches!(blocked, Blocked::Disk(_)).into())
    }
}

impl Leaseholders {
    pub(in crate::leaseholder) fn read_speed(&self) -> ReadSpeed {
        self.engine.get().map_or(ReadSpeed::Fast, |paced| paced.engine.read_speed())
    }

    /// Runs an evaluation. On a slow disk it reads from memory only, and a miss ends it with [`Blocked::Disk`].
    #[inline]
    pub(in crate::leaseholder) fn evaluate<T>(
        &self,
        loads: &mut Loads,
        evaluation: impl FnOnce() -> Result<T, Blocked>,
    ) -> Result<T, Blocked> {
        if self.read_speed() == ReadSpeed::Fast || loads.0 >= LOADS_MAX {
            return evaluation();
        }
        match misses::collect_evaluation(if heavy::is_heavy() { Mode::Points } else { Mode::All }, loads.0 > 0, evaluation) {
            // Whatever became of the miss's error, the outcome does not count.
            (Ok(_) | Err(Blocked::Refused(_)), misses) if !misses.is_empty() => {
                heavy::was_put_off();
                let is_long = misses.iter().any(|miss| matches!(miss, Miss::Walk(walk) if walk.steps >= STEPS_MAX));
                loads.0 = if is_long { LOADS_MAX } else { loads.0 + 1 };
                Err(Blocked::Disk(misses))
            }
            (outcome, _) => outcome,
        }
    }

    /// Brings the blocks of `misses` into the cache.
    pub(in crate::leaseholder) async fn load_blocks(&self, mut misses: Vec<Miss>) {
        let Some(paced) = self.engine.get().filter(|_| !misses.is_empty()) else { return };
        let (_waiting, _span) = (DiskWait::begin(), trace::Span::child("disk_wait", trace::SpanKind::Internal));
        misses.sort_by(|a, b| a.point().cmp(&b.point()));
        misses.dedup_by(|a, b| a.point().is_some() && a.point() == b.point());
        if let ReadSpeed::Simulated(latency) = self.read_speed() {
            tokio::time::sleep(latency).await;
            misses.iter().for_each(|miss| _ = miss.load(&*paced.engine));
        } else {
            paced.pool.load(&paced.engine, misses).await;
        }
    }

    /// Runs a read of this node's replica for `request`, which needs no lease, until it has no misses. A long one moves to a thread of its own.
    pub(crate) async fn read_replica<T>(&self, header: &Header, request: &Request, read: impl Fn() -> T) -> T {
        let (mut loads, mut stay) = (Loads::default(), heavy::Stay::default());
        loop {
            match self.evaluate(&mut loads, || Ok(read())).map_err(|blocked| self.probe(None, header, request, blocked)) {
                Ok(_) if heavy::was_put_off() => stay.begin().await,
                Ok(answer) => return answer,
                Err(Blocked::Disk(misses)) => Box::pin(self.load_blocks(misses)).await,
                Err(_) => return read(),
            }
        }
    }

    /// Adds to a miss those that the rest of `request` would have.
    pub(in crate::leaseholder) fn probe(
        &self,
        state: Option<&RangeState>,
        header: &Header,
        request: &Request,
        blocked: Blocked,
    ) -> Blocked {
        with_misses(blocked, || match request.bare() {
            Request::Get { gets } => self.touch_gets(state, header, gets),
            Request::Scans { scans } => self.touch_scans(state, scans),
            Request::Validate { reads, at } => self.touch_reads(state, reads, *at),
            Request::OnePhase { at, writes, reads, .. } | Request::BoundedOnePhase { at, writes, reads, .. } => {
                self.touch_intents(writes);
                self.touch_reads(state, reads, *at);
            }
            Request::Intents { writes, .. } => self.touch_intents(writes),
            _ => {}
        })
    }

    /// [`Self::probe`] for the point reads that have no answer yet.
    pub(in crate::leaseholder) fn probe_gets(&self, state: &RangeState, header: &Header, gets: &[PointGet], blocked: Blocked) -> Blocked {
        with_misses(blocked, || self.touch_gets(Some(state), header, gets))
    }

    /// Loads the first blocks of the scans from `done` on, if it is time for the next group.
    pub(in crate::leaseholder) async fn load_scans(&self, state: &RangeState, scans: &[RangeScan], done: usize) {
        if done.is_multiple_of(PROBED_MAX) && scans.len() > done + 1 && self.read_speed() != ReadSpeed::Fast {
            let ((), misses) = misses::collect(Mode::All, || self.touch_scans(Some(state), &scans[done..]));
            Box::pin(self.load_blocks(misses)).await;
        }
    }

    fn touch_gets(&self, state: Option<&RangeState>, header: &Header, gets: &[PointGet]) {
        for PointGet { key, lock } in gets.iter().take(PROBED_MAX) {
            self.touch_row(state, key, if lock.is_some() { Timestamp::MAX } else { header.read_ts });
        }
    }

    fn touch_reads(&self, state: Option<&RangeState>, reads: &Reads, at: Timestamp) {
        reads.points.iter().filter(|point| point.valid_at < at).take(PROBED_MAX).for_each(|point| self.touch_row(state, &point.key, at));
    }

    /// The versions of written keys are read together anyway.
    fn touch_intents(&self, writes: &[Write]) {
        writes.iter().take(PROBED_MAX).for_each(|write| _ = mvcc::intent(self.reader(), &write.key));
    }

    fn touch_row(&self, state: Option<&RangeState>, key: &Key, at: Timestamp) {
        if state.is_none_or(|state| state.lock().cache.newest(key).is_none()) {
            _ = (mvcc::intent(self.reader(), key), mvcc::get(self.reader(), key, at));
        }
    }

    fn touch_scans(&self, state: Option<&RangeState>, scans: &[RangeScan]) {
        let is_cached = |span: &Span| state.is_some_and(|state| state.lock().cache.runs.contains(&span.start));
        for scan in scans.iter().take(PROBED_MAX).filter(|scan| scan.direction == Direction::Reverse || !is_cached(&scan.span)) {
            _ = mvcc::scan(self.reader(), &scan.span, Timestamp::MAX, scan.direction, &mut |_, _| false);
        }
    }
}

/// Adds the misses of `touch` to `blocked`, if that is a miss itself.
fn with_misses(mut blocked: Blocked, touch: impl FnOnce()) -> Blocked {
    if let Blocked::Disk(misses) = &mut blocked {
        misses.extend(misses::collect(Mode::All, touch).1);
    }
    blocked
}
