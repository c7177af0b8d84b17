//! Checks at the commit that a transaction still holds its locks.
//!
//! A lock is lost when its leaseholder dies, or when the leaseholder cannot reach the holder's gateway for seconds. Comparing the locked row (C3, C4) is
//! not enough where the lock protects other rows: a mutex taken with `FOR UPDATE`, or the parent of a foreign key.
//!
//! **(R1) A transaction that depends on a lock commits only if it holds that lock at its commit timestamp and has never lost it.**
//!
//! Holding the lock is no proof by itself, since a later statement may have taken it again. So each lock table has an *epoch*, the time at which it last
//! lost locks, and each lock remembers the epoch in which it was granted. The hint that answers a lock is never below that epoch, and lies below every
//! later one (L1, L2). The gateway keeps the first hint of each lock and sends it with the commit:
//!
//! ```text
//!   epoch 10: lock granted, hint 12 ── leaseholder dies ── epoch 20: lock granted again ── commit: "held since 12?"  20 > 12, refused
//! ```
//! The check is part of requests that the commit sends in any case. It raises the timestamp cache like any validation (C2), so the next holder of the lock
//! can read above the commit (R2).
//!
//! A child's lock on its parent needs less: the parent must exist, and no other transaction may be deleting it. So that lock is taken again if it was lost.

use meridian_clock::{Clock, Timestamp};
use meridian_replication::store::CLOSED_LAG;
use meridian_storage::mvcc::{self, AttemptId};
use meridian_storage::{Key, Reader, Span};

use crate::api::{Columns, LockStrength, RetryCause};
use crate::leaseholder::locks::Acquired;
use crate::leaseholder::range::{Blocked, Inner, RangeState};
use crate::request::{Header, PointRead, Response};

/// Locks that one listing looks at.
const LISTED_LOCKS_MAX: usize = 1024;

/// R1 for a lock on a row that is not written. Other reads pass.
pub(in crate::leaseholder) fn check_read(inner: &mut Inner, attempt: AttemptId, read: &PointRead) -> Result<(), Blocked> {
    match read.columns {
        Columns::LockedSince(granted) => check_held(inner, attempt, &read.key, granted),
        Columns::Referenced => match inner.locks.acquire(&read.key, attempt, LockStrength::KeyShare, false) {
            Acquired::Granted => Ok(()),
            _ => Err(RetryCause::LockLost.at(read.key.clone()).into()),
        },
        Columns::All | Columns::Existence | Columns::Some(_) => Ok(()),
    }
}

/// A parent whose lock was lost may have been deleted above the child's commit timestamp, by a transaction that has not seen the child.
pub(in crate::leaseholder) fn check_not_deleted(reader: &dyn Reader, attempt: AttemptId, key: &Key) -> Result<(), Blocked> {
    let is_deleted = match mvcc::intent(reader, key)?.filter(|intent| !intent.head().is_lock_only()) {
        Some(intent) if intent.attempt == attempt => false,
        Some(intent) if intent.value.is_none() => true,
        _ => mvcc::get(reader, key, Timestamp::MAX)?.is_some_and(|version| version.value.is_none()),
    };
    if is_deleted { Err(RetryCause::LockLost.at(key.clone()).into()) } else { Ok(()) }
}

/// R1 for the lock that was answered with the hint `granted`.
pub(in crate::leaseholder) fn check_held(inner: &Inner, attempt: AttemptId, key: &Key, granted: Timestamp) -> Result<(), Blocked> {
    if inner.locks.is_held_since(key, attempt, granted) { Ok(()) } else { Err(RetryCause::LockLost.at(key.clone()).into()) }
}

/// The part of a lock's hint that does not depend on its key: above an ordinary closed timestamp, and not below the epoch. A lead is no part of it,
/// since the gateway also dates the lock by the hint (R1), and takes its next snapshot there (R2).
pub(in crate::leaseholder) fn least_hint(inner: &Inner, clock: &Clock) -> Timestamp {
    inner.closed.min(clock.now().earliest.minus(CLOSED_LAG)).next().max(inner.locks.epoch())
}

impl RangeState {
    /// R1: a hint leaves only within the lease, so that it lies below the epoch of the next one. The row's version may lie beyond (A2).
    pub(in crate::leaseholder) fn check_hint(&self, header: &Header, hint: Timestamp) -> Result<(), Blocked> {
        if hint > header.read_ts { self.lease_at(hint).map(drop) } else { Ok(()) }
    }

    /// Takes all locks from an attempt whose gateway has ended it or does not answer.
    pub(in crate::leaseholder) fn revoke(&self, attempt: AttemptId, has_ended: bool, now: Timestamp) {
        match has_ended {
            true => self.lock().locks.note_end(attempt, now),
            false => self.lock().locks.note_loss(attempt, now),
        }
        self.release(attempt, true);
    }

    /// Answers `Request::LockedKeys`.
    pub(in crate::leaseholder) fn locked_keys(&self, attempt: AttemptId, span: &Span) -> Result<Response, Blocked> {
        let inner = self.lock();
        self.admit_span(&inner, span)?;
        let keys = inner.locks.exclusive_keys(span, attempt, LISTED_LOCKS_MAX);
        Ok(Response::LockedKeys { keys, floor: inner.tscache.floor_span(span, attempt) })
    }
}
