//! Writes the rows of a restore, outside of transactions. Nobody reads them before the catalog is published.
//!
//! **(B2) An ingested value is written only under a key without any version.** A restore sends the newest state of each key first, tombstones included, so
//! older states do not replace it. A request that is repeated or arrives late changes nothing, and an interrupted restore can start over.
//!
//! A tombstone also replaces a tombstone. One that an earlier run has written might otherwise be collected in the middle of this run.

use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_clock::controls::{self, Control};
use meridian_storage::mvcc::{self, Direction};
use meridian_storage::{Batch, Key, Reader, Span, StorageError};

use super::Leaseholders;
use super::latches::LatchSpec;
use super::range::{After, Blocked, RangeState};
use super::write::{Evaluated, Outcome};
use crate::request::{Header, Response};

/// A scan for the stored versions of a request's keys may pass this many keys for each of them. Point reads find the rest.
const SCANNED_PER_ENTRY: usize = 4;

/// The timestamp of a key's newest version, and whether that is a tombstone.
type Newest = Option<(Timestamp, bool)>;

impl Leaseholders {
    /// Writes entries, which ascend by key. Answers with their timestamp.
    pub(super) fn try_ingest(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        entries: &[(Key, Option<Bytes>)],
    ) -> Result<Outcome, Blocked> {
        let (Some((first, _)), Some((last, _))) = (entries.first(), entries.last()) else {
            return Ok(Outcome::Answer(Response::Committed(Timestamp::ZERO)));
        };
        let lease = state.lease_at(header.read_ts)?;
        let span = Span { start: first.clone(), end: Span::point(last.clone()).end };
        let (latches, at) = {
            let mut inner = state.lock();
            state.admit_span(&inner, &span)?;
            let closed = state.above_closed(&mut inner);
            let at = header.read_ts.max(closed).max(self.all_kept()).max(inner.tscache.floor_span(&span, header.attempt));
            let mut latches =
                state.latch(&mut inner, self.next_id(), LatchSpec { write_span: Some(span.clone()), ..LatchSpec::default() })?;
            inner.begin_write(&mut latches, at);
            (latches, at)
        };
        if let Some((key, intent)) = mvcc::first_intent(self.reader(), &span)? {
            return Err(Blocked::Intent { key, intent: Box::new(intent), push_to: None });
        }
        if !state.reaches(&lease, at) {
            return Err(Blocked::Lease);
        }
        let stored = newest_versions(self.reader(), &span, entries)?;
        let response = Response::Committed(stored.iter().flatten().map(|(ts, _)| *ts).fold(at, Timestamp::max));
        let is_written =
            |value: &Option<Bytes>, stored: Newest| stored.is_none_or(|(ts, is_tombstone)| is_tombstone && value.is_none() && ts < at);
        let overwrites = controls::off(Control::FirstIngested);
        let written = entries.iter().zip(stored).filter(|((_, value), stored)| overwrites || is_written(value, *stored));
        let written: Vec<(&[u8], Option<&Bytes>)> = written.map(|((key, value), _)| (&key[..], value.as_ref())).collect();
        if written.is_empty() {
            return Ok(Outcome::Answer(response));
        }
        let mut batch = Batch::new();
        mvcc::put_versions(&mut batch, at, header.attempt, written.into_iter());
        Ok(Outcome::Propose(Box::new(Evaluated { lease, latches, batch, after: After::default(), response })))
    }
}

/// What is stored under the key of each entry. `span` holds them all.
fn newest_versions(reader: &dyn Reader, span: &Span, entries: &[(Key, Option<Bytes>)]) -> Result<Vec<Newest>, StorageError> {
    let (mut found, mut steps_left): (Vec<Newest>, usize) = (Vec::with_capacity(entries.len()), SCANNED_PER_ENTRY * entries.len());
    mvcc::scan(reader, span, Timestamp::MAX, Direction::Forward, &mut |key, version| {
        while let Some((next, _)) = entries.get(found.len()).filter(|(next, _)| next[..] <= *key) {
            found.push((next[..] == *key).then_some((version.ts, version.value.is_none())));
        }
        steps_left -= 1;
        steps_left > 0
    })?;
    if steps_left == 0 {
        let rest = mvcc::get_many(reader, entries[found.len()..].iter().map(|(key, _)| &key[..]), Timestamp::MAX)?;
        found.extend(rest.into_iter().map(|version| version.map(|version| (version.ts, version.value.is_none()))));
    }
    found.resize(entries.len(), None);
    Ok(found)
}
