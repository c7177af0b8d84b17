//! Writes versions without intents, into storage that the catalog has not published yet: for a restore, and for a load (`coordinator::loads::ingest`).
//!
//! **(Y2) The leaseholder chooses their timestamp under a latch, above its closed timestamp and all reads.** So the archive gets every row (B1).
//!
//! **(B2) A restore writes a value only under a key without any version.** It sends the newest state of each key first, tombstones included, so
//! older states do not replace it. A request that is repeated or arrives late changes nothing, and an interrupted restore can start over.
//! A tombstone also replaces a tombstone. One that an earlier run has written might otherwise be collected in the middle of this run.
//!
//! **(Y4) A load fails on a key that has a version of another batch.** A repeated batch finds its own versions (C8).

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_storage::mvcc;
use meridian_storage::{Batch, Key, Span};

use super::stored_versions::{Stored, stored_versions};
use crate::api::KvError;
use crate::attempt;
use crate::leaseholder::Leaseholders;
use crate::leaseholder::latches::LatchSpec;
use crate::leaseholder::range::{After, Blocked, RangeState};
use crate::leaseholder::write::{Evaluated, Outcome};
use crate::request::{Header, Response};

/// An older batch of a load is refused, because its storage may have been cleared for the last time. Its sender repeats it with a new timestamp.
pub(crate) const LOAD_AGE_MAX: Duration = Duration::from_secs(60);

/// A key with its value or a tombstone.
type Entry<'e> = (&'e [u8], Option<&'e Bytes>);
/// Whether an entry is written over a stored version, given the new timestamp.
type Overwrites<'r> = dyn Fn(Entry<'_>, Stored, Timestamp) -> Result<bool, KvError> + 'r;

impl Leaseholders {
    /// B2.
    pub(in crate::leaseholder) fn try_ingest(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        entries: &[(Key, Option<Bytes>)],
    ) -> Result<Outcome, Blocked> {
        let entries = entries.iter().map(|(key, value)| (&key[..], value.as_ref())).collect();
        self.write_versions(state, header, entries, &|(_, value), stored, at| {
            Ok(stored.is_tombstone && value.is_none() && stored.ts < at || Control::FirstIngested.is_off())
        })
    }

    /// Y4.
    pub(in crate::leaseholder) fn try_load(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        entries: &[(Key, Bytes)],
    ) -> Result<Outcome, Blocked> {
        let entries = entries.iter().map(|(key, value)| (&key[..], Some(value))).collect();
        let outcome = self.write_versions(state, header, entries, &|(key, _), stored, _| match stored.writer == header.attempt {
            true => Ok(false),
            false if Control::IngestedDuplicates.is_off() => Ok(true),
            false => Err(KvError::KeyExists { key: Key::copy_from_slice(key) }),
        })?;
        // A late copy would not find rows that were deleted and collected since.
        if header.read_ts < state.collected() || self.clock.now().earliest.since(header.read_ts) > LOAD_AGE_MAX {
            return Err(KvError::Overloaded("a batch of a load has waited too long".into()).into());
        }
        Ok(outcome)
    }

    /// Y2 for entries that ascend by key. Answers with a timestamp at which all are there.
    fn write_versions(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        entries: Vec<Entry<'_>>,
        overwrites: &Overwrites<'_>,
    ) -> Result<Outcome, Blocked> {
        let (Some((first, _)), Some((last, _))) = (entries.first(), entries.last()) else {
            return Ok(Outcome::Answer(Response::Committed(Timestamp::ZERO)));
        };
        let lease = state.lease_at(header.read_ts)?;
        let span = Span { start: Key::copy_from_slice(first), end: Span::point(Key::copy_from_slice(last)).end };
        let (latches, at) = {
            let mut inner = state.lock();
            state.admit_span(&inner, &span)?;
            let closed = state.above_closed(&mut inner);
            let at = header.read_ts.max(closed).max(self.all_kept()).max(inner.tscache.floor_span(&span, header.attempt));
            let mut latches =
                state.latch(&mut inner, self.next_id(), LatchSpec { write_span: Some(span.clone()), ..LatchSpec::default() })?;
            inner.begin_write(&mut latches, at);
            (latches, if Control::IngestTimestamp.is_off() { attempt::started(header.attempt) } else { at })
        };
        if let Some((key, intent)) = mvcc::first_intent(self.reader(), &span)? {
            return Err(Blocked::Intent { key, intent: Box::new(intent), push_to: None });
        }
        if !state.reaches(&lease, at) {
            return Err(Blocked::Lease);
        }
        let (mut entries, mut highest, mut kept) = (entries, at, Vec::new());
        let keys: Vec<&[u8]> = entries.iter().map(|(key, _)| *key).collect();
        for (position, stored) in stored_versions(self.reader(), &keys)? {
            highest = highest.max(stored.ts);
            kept.extend((!overwrites(entries[position], stored, at)?).then_some(entries[position].0));
        }
        entries.retain(|(key, _)| kept.binary_search(key).is_err());
        let (mut batch, response) = (Batch::new(), Response::Committed(highest));
        if entries.is_empty() {
            return Ok(Outcome::Answer(response));
        }
        mvcc::put_versions(&mut batch, at, header.attempt, entries.into_iter());
        Ok(Outcome::Propose(Box::new(Evaluated { lease, latches, batch, after: After::default(), response })))
    }
}
