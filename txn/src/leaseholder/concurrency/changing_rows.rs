//! Tells which rows other transactions are changing, without taking a lock.
//!
//! Writes stay at their gateway until the commit, so an open writer shows here only as a lock. The lock table therefore knows whether a statement
//! that writes has asked for a lock, or only a query (`SELECT … FOR UPDATE`).
//!
//! A write goes from a lock to an intent to a version. Looking at them in that order misses none.

use meridian_clock::Timestamp;
use meridian_storage::{Key, mvcc};

use crate::api::LockStrength;
use crate::leaseholder::Leaseholders;
use crate::leaseholder::range::{Blocked, RangeState};
use crate::request::{Header, Response};

impl Leaseholders {
    /// Answers `Request::ChangingRows`.
    pub(in crate::leaseholder) fn try_changing_rows(
        &self,
        state: &RangeState,
        header: &Header,
        keys: &[Key],
        since: Timestamp,
    ) -> Result<Response, Blocked> {
        state.lease_at(header.read_ts)?;
        let mut changing = Vec::new();
        for key in keys {
            let has_writer = {
                let inner = state.lock();
                state.admit(&inner, key)?;
                inner.locks.has_other_writer(key, header.attempt) || inner.latches.writer_of(key).is_some()
            };
            if has_writer || self.is_written(header, key, since)? {
                changing.push(key.clone());
            }
        }
        Ok(Response::ChangingRows(changing))
    }

    fn is_written(&self, header: &Header, key: &Key, since: Timestamp) -> Result<bool, Blocked> {
        if mvcc::intent(self.reader(), key)?.is_some_and(|intent| self.blocks_lock(intent.head(), header, LockStrength::Share)) {
            return Ok(true);
        }
        Ok(since < Timestamp::MAX && mvcc::get(self.reader(), key, Timestamp::MAX)?.is_some_and(|newest| newest.ts > since))
    }
}
