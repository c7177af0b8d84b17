//! Entries of a new index, for rows that were there before it. They are written while others change the rows.
//!
//! From a moment T on, everybody who changes a row maintains the index, and nobody reads it yet. A scan at a snapshot S after T has told which entries
//! the rows had. They are written at any time after that, in the order of the index, by one rule:
//!
//! **(F1) An entry as of S is written unless something was written under its key after S.**
//!
//! ```text
//!   T        S         now
//!   ├────────┼──────────┼─▶    under the key of one entry
//!   │        │          ■      nobody has changed the row: written now
//!   │   ●    │                 its writer has written the entry, too: nothing to do
//!   │        │    ✗            its writer has removed the entry: it must not come back
//! ```
//! Where the row's primary key is part of the entry's key, all that is ever written there is about this row. So what came after S is right.
//!
//! The keys of a unique index are shared: another row may have come and gone under one, while this row stayed. The caller is told of such entries, and
//! looks at their rows again, under locks. The same goes for an entry whose key is locked: its holder has read the key and is about to write it.
//!
//! **(F2) A writer removes or overwrites an entry of such an index only if the entry belongs to the writer's row.** A row that has no entry yet can share
//! its key with a new row that has one, and deleting the old row must not take that entry away. SQL's `TableWriter` keeps this rule.
//!
//! Look and write are one step under one latch (C4), above whatever was read there (C2). A copy of the request finds its own versions (C8). The caller
//! keeps a transaction open that reads at S, so versions after S are not collected.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_storage::mvcc::{self, Direction, VersionRef};
use meridian_storage::{Batch, Key, Span};

use crate::leaseholder::Leaseholders;
use crate::leaseholder::latches::LatchSpec;
use crate::leaseholder::range::{After, Blocked, RangeState};
use crate::leaseholder::write::{Evaluated, Outcome, too_old};
use crate::request::{Header, Response};

/// The gateway checks that versions after S are kept when it sends a request. An older request may be from a builder that was paused, and whose
/// index another node has finished.
const REQUEST_AGE_MAX: Duration = Duration::from_secs(60);

/// What becomes of an entry.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Written,
    /// It is there.
    Stands,
    /// F1.
    LeftOut,
}

impl Leaseholders {
    /// Writes entries, which ascend by key.
    pub(in crate::leaseholder) fn try_fill(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        since: Timestamp,
        entries: &[(Key, Bytes)],
    ) -> Result<Outcome, Blocked> {
        let (Some((first, _)), Some((last, _))) = (entries.first(), entries.last()) else {
            return Ok(Outcome::Answer(Response::Filled { at: Timestamp::ZERO, left_out: Vec::new() }));
        };
        let lease = state.lease_at(header.read_ts)?;
        if since < state.collected() && self.clock.now().earliest.since(header.read_ts) > REQUEST_AGE_MAX {
            return Err(too_old(since).into());
        }
        let span = Span { start: first.clone(), end: Span::point(last.clone()).end };
        let (latches, floor, locked) = {
            let mut inner = state.lock();
            state.admit_span(&inner, &span)?;
            let closed = if Control::ClosedTimestamp.is_off() { header.read_ts } else { state.above_closed(&mut inner) };
            let floor = header.read_ts.max(closed).max(self.all_kept()).max(inner.tscache.floor_span(&span, header.attempt));
            let changes = entries.iter().map(|(key, _)| key.clone()).collect();
            let spec = LatchSpec { write_span: Some(span.clone()), changes, ..LatchSpec::default() };
            let mut latches = state.latch(&mut inner, self.next_id(), spec)?;
            inner.begin_write(&mut latches, floor);
            let locked: Vec<usize> = (0..entries.len()).filter(|n| inner.locks.is_locked(&entries[*n].0)).collect();
            (latches, floor, locked)
        };
        let (mut fates, at) = self.fates(header, since, entries, &span, floor)?;
        for n in locked {
            if fates[n] == Fate::Written {
                fates[n] = Fate::LeftOut;
            }
        }
        if !state.reaches(&lease, at) {
            return Err(Blocked::Lease);
        }
        let of = |wanted: Fate| fates.iter().enumerate().filter(move |(_, fate)| **fate == wanted).map(|(n, _)| n);
        let response = Response::Filled { at, left_out: of(Fate::LeftOut).map(|n| n as u32).collect() };
        let written: Vec<(&[u8], Option<&Bytes>)> = of(Fate::Written).map(|n| (&entries[n].0[..], Some(&entries[n].1))).collect();
        if written.is_empty() {
            return Ok(Outcome::Answer(response));
        }
        let mut batch = Batch::new();
        mvcc::put_versions(&mut batch, floor, header.attempt, written.into_iter());
        Ok(Outcome::Propose(Box::new(Evaluated { lease, latches, batch, after: After::default(), response })))
    }

    /// What becomes of each entry, and the highest timestamp at which one is then there by this request. `span` is latched.
    fn fates(
        &self,
        header: &Header,
        since: Timestamp,
        entries: &[(Key, Bytes)],
        span: &Span,
        floor: Timestamp,
    ) -> Result<(Vec<Fate>, Timestamp), Blocked> {
        let (reader, mut fates, mut at) = (self.reader(), vec![Fate::Written; entries.len()], floor);
        if mvcc::is_untouched(reader, span)? {
            return Ok((fates, at));
        }
        // Whether it will ever be a version its writer has yet to say.
        let mut undecided = None;
        mvcc::intents(reader, span, &mut |key, intent| {
            if entries.binary_search_by(|(other, _)| other[..].cmp(key)).is_ok() {
                undecided = Some((Key::copy_from_slice(key), intent));
            }
            undecided.is_none()
        })?;
        if let Some((key, intent)) = undecided {
            return Err(Blocked::Intent { key, intent: Box::new(intent), push_to: None });
        }
        let mut next = 0;
        mvcc::scan(reader, span, Timestamp::MAX, Direction::Forward, &mut |key, version| {
            while entries.get(next).is_some_and(|(other, _)| other[..] < *key) {
                next += 1;
            }
            if let Some((_, value)) = entries.get(next).filter(|(other, _)| other[..] == *key) {
                fates[next] = fate(header, since, value, version);
                if version.writer == header.attempt {
                    at = at.max(version.ts);
                }
            }
            next < entries.len()
        })?;
        Ok((fates, at))
    }
}

/// What becomes of an entry under whose key this version is the newest.
fn fate(header: &Header, since: Timestamp, value: &Bytes, newest: VersionRef<'_>) -> Fate {
    match newest.value {
        _ if newest.writer == header.attempt => Fate::Stands,
        _ if newest.ts > since => Fate::LeftOut,
        Some(there) if *there == value[..] => Fate::Stands,
        // Two rows with one key: that is for the caller to tell.
        Some(_) => Fate::LeftOut,
        None => Fate::Written,
    }
}
