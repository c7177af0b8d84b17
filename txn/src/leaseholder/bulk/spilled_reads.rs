//! A transaction reads the writes that it has spilled (W1).
//!
//! Only its gateway changes them, and it has waited for that. So these reads need no latch. But others remove the intents of a transaction that they have
//! aborted, after they have written its record. So the record is read last, and a reader that may have missed a write gets an error.

use meridian_storage::mvcc::{self, Direction, SequencedIntent};
use meridian_storage::{Key, Span};

use super::spill::strength_of;
use crate::api::{KvError, RetryCause};
use crate::leaseholder::range::{Blocked, RangeState};
use crate::leaseholder::stretch::rest;
use crate::leaseholder::{Leaseholders, SCANS_BYTES};
use crate::record::{Record, Status};
use crate::request::{Header, SpilledPage, SpilledRow};

impl Leaseholders {
    /// The writes of `keys` as of the sequence number `view`. Without keys it only checks the record, which must lie here.
    pub(in crate::leaseholder) fn try_get_spilled(
        &self,
        state: &RangeState,
        header: &Header,
        anchor: &Key,
        view: u64,
        keys: &[Key],
    ) -> Result<SpilledPage, Blocked> {
        state.lease_at(self.clock.now().latest)?;
        let mut rows = Vec::new();
        for key in keys {
            if let Some(found) = SequencedIntent::of(self.reader(), key)? {
                rows.extend(self.spilled_row(header, key, &found, view)?);
            }
        }
        let is_checked = self.check_not_aborted(state, header, anchor)?;
        let inner = state.lock();
        keys.iter().chain(keys.is_empty().then_some(anchor)).try_for_each(|key| state.admit(&inner, key))?;
        Ok(SpilledPage { rows, resume: None, is_checked })
    }

    /// The same for one page of a span. It ends after `limit` intents of any transactions.
    pub(in crate::leaseholder) fn try_scan_spilled(
        &self,
        state: &RangeState,
        header: &Header,
        anchor: &Key,
        view: u64,
        (span, direction): (&Span, Direction),
        limit: u64,
    ) -> Result<SpilledPage, Blocked> {
        state.lease_at(self.clock.now().latest)?;
        let (mut rows, mut resume, mut visits, mut bytes) = (Vec::new(), None, 0, 0);
        SequencedIntent::scan(self.reader(), span, direction, &mut |key, found| {
            if let Some(row) = self.spilled_row(header, key, &found, view)? {
                bytes += key.len() + row.value.as_ref().map_or(0, |value| value.len());
                rows.push(row);
            }
            visits += 1;
            let is_full = visits >= limit || bytes >= SCANS_BYTES;
            resume = if is_full { rest(span, direction, key) } else { None };
            Ok(!is_full)
        })?;
        let is_checked = self.check_not_aborted(state, header, anchor)?;
        state.admit_span(&state.lock(), span)?;
        Ok(SpilledPage { rows, resume, is_checked })
    }

    fn spilled_row(
        &self,
        header: &Header,
        key: &[u8],
        found: &SequencedIntent,
        view: u64,
    ) -> meridian_storage::engine::Result<Option<SpilledRow>> {
        if found.intent.attempt != header.attempt {
            return Ok(None);
        }
        let write = found.write_at(self.reader(), key, view)?;
        let (strength, last_seq) = (strength_of(found.intent.head()), found.seq);
        Ok(write.map(|value| SpilledRow { key: Key::copy_from_slice(key), value, strength, last_seq }))
    }

    /// Fails if the transaction's record says that it was aborted. Returns whether the record lies in this range.
    fn check_not_aborted(&self, state: &RangeState, header: &Header, anchor: &Key) -> Result<bool, Blocked> {
        let stored = mvcc::record(self.reader(), anchor, header.attempt)?;
        match stored.map(|bytes| Record::decode(&bytes)).transpose().map_err(KvError::Corruption)? {
            Some(Record { status: Status::Aborted, .. }) => Err(RetryCause::TakenForDead.at(anchor.clone()).into()),
            _ => Ok(state.lock().span.contains(anchor)),
        }
    }
}
