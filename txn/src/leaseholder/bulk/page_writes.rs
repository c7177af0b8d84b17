//! Locks and writes a page of rows in one step. `coordinator::large::page_writes` has the gateway's side.
//!
//! **(W6) A page is written whole or not at all: only if its span has no lock, no intent, and no version above the timestamp at which it was read.**
//! So a locking scan would have found the same rows. The intents are their locks from then on (W3).

use std::sync::Arc;

use meridian_clock::controls::Control;
use meridian_storage::mvcc::{self, SequencedIntent, SpillBatch};
use meridian_storage::{Key, Span};

use crate::api::LockStrength;
use crate::leaseholder::Leaseholders;
use crate::leaseholder::latches::LatchSpec;
use crate::leaseholder::range::{After, Blocked, RangeState};
use crate::leaseholder::write::{Evaluated, Outcome};
use crate::request::{Header, PageWrite, Response};

const REFUSED: Outcome = Outcome::Answer(Response::Done);

impl Leaseholders {
    /// Updated rows are locked with `strength`, and deleted ones `FOR UPDATE`.
    pub(in crate::leaseholder) fn try_write_page(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        page: &PageWrite,
        strength: LockStrength,
    ) -> Result<Outcome, Blocked> {
        let (PageWrite { anchor, span, seq, writes }, lease) = (page, state.lease_at(header.read_ts)?);
        let (latches, at) = {
            let mut inner = state.lock();
            state.admit_span(&inner, span)?;
            if !inner.locks.is_free(span) {
                return Ok(REFUSED);
            }
            let closed = state.above_closed(&mut inner);
            let at = header.read_ts.next().max(closed).max(self.all_kept()).max(inner.tscache.floor_span(span, header.attempt));
            let mut latches =
                state.latch(&mut inner, self.next_id(), LatchSpec { write_span: Some(span.clone()), ..LatchSpec::default() })?;
            inner.begin_write(&mut latches, at);
            (latches, at)
        };
        if !self.is_page_unchanged(state, header, span)? {
            return Ok(REFUSED);
        }
        if writes.is_empty() {
            return Ok(Outcome::Answer(Response::Pushed(header.read_ts)));
        }
        if !state.reaches(&lease, at) {
            return Err(Blocked::Lease);
        }
        let mut intents = SpillBatch::new(header.attempt, anchor, writes.len());
        for (key, value) in writes {
            let strength = if value.is_some() { strength } else { LockStrength::Update };
            intents.put_intent(key, at, *seq, strength as u8, false, Some(value.as_ref()));
        }
        state.lock().settled.lays();
        let (batch, response) = (intents.finish(), Response::Pushed(at));
        Ok(Outcome::Propose(Box::new(Evaluated { lease, latches, batch, after: After::default(), response })))
    }

    /// Whether the latched span has no intent, and no version above the header's timestamp.
    fn is_page_unchanged(&self, state: &RangeState, header: &Header, span: &Span) -> Result<bool, Blocked> {
        let at = header.read_ts;
        match mvcc::first_intent(self.reader(), span)? {
            // An earlier large transaction may have ended.
            Some((key, intent)) if intent.head().is_early() && self.stops_scan(intent.head(), header.attempt, at) => {
                return Err(Blocked::Intent { key, intent: Box::new(intent), push_to: Some(at) });
            }
            Some(_) => return Ok(false),
            None => state.lock().recent.watch(),
        }
        let is_known = state.lock().recent.is_unchanged(span, at) || Control::PageUnchanged.is_off();
        Ok((is_known || mvcc::newest_above(self.reader(), span, at)?.is_none()) && at >= state.collected())
    }

    /// W7. The key contains the attempt's id, so no other transaction has an intent there.
    pub(in crate::leaseholder) fn try_fence_page(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        anchor: &Key,
        key: &Key,
    ) -> Result<Outcome, Blocked> {
        let (lease, latches) = (state.lease_at(header.read_ts)?, self.latch_keys(state, [key.clone()])?);
        let mut intents = SpillBatch::new(header.attempt, anchor, 1);
        intents.put_intent(key, header.read_ts, 0, LockStrength::KeyShare as u8, false, None);
        state.lock().settled.lays();
        let (batch, response) = (intents.finish(), Response::Landed);
        Ok(Outcome::Propose(Box::new(Evaluated { lease, latches, batch, after: After::default(), response })))
    }

    pub(in crate::leaseholder) fn try_find_page(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        key: &Key,
        seq: u64,
    ) -> Result<Outcome, Blocked> {
        state.lease_at(self.clock.now().latest)?;
        let _latches = self.latch_keys(state, [key.clone()])?;
        let own = SequencedIntent::of(self.reader(), key)?.filter(|found| found.intent.attempt == header.attempt && found.seq == seq);
        Ok(own.map_or(REFUSED, |own| Outcome::Answer(Response::Pushed(own.intent.ts))))
    }
}
