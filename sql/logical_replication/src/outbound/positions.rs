//! The two kinds of positions, LSNs of the change log and commit timestamps, and the translation between them.

use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_txn::Kv;
use meridian_txn::api::KvError;

use super::super::reader;
use crate::catalog::replication::log::{self, Head, Transaction};
use crate::catalog::replication::state;
use crate::error::{Result, SqlError, SqlState};

/// A translation looks this far for transactions whose positions lie above a time, and whose timestamps do not.
const POSITION_LEAD_MAX: Duration = Duration::from_secs(60);

/// The newest timestamp that a consumer at `position` has.
pub(super) fn consumed_at(position: u64) -> Timestamp {
    Timestamp::from_raw(position.saturating_sub(1))
}

/// The position of a consumer that has everything up to `at`.
pub fn position_after(at: Timestamp) -> u64 {
    at.as_raw().saturating_add(1)
}

pub(super) fn lost(detail: impl Into<String>) -> SqlError {
    let lost = SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "can no longer get changes from this position");
    lost.detail(detail).hint("Create a new slot, and copy the tables again.")
}

pub(super) fn is_too_old(error: &SqlError) -> bool {
    matches!(error.kv(), Some(KvError::TimestampOutOfRange(_)))
}

/// Names the cause if the versions at a position are gone.
pub(super) fn explain(error: SqlError) -> SqlError {
    if is_too_old(&error) { lost(error.message) } else { error }
}

/// The head of the change log, now or in the past. Its LSN is 0 before the log has begun.
pub async fn head(kv: &Kv, at: Option<Timestamp>) -> Result<Head> {
    Ok(state::read(&mut reader(kv, at), &[]).await?.unwrap_or_default())
}

/// Visits the transactions of the pages that end above `position`, until `visit` returns `false`.
async fn scan_log(kv: &Kv, mut position: u64, mut visit: impl FnMut(&Transaction) -> bool) -> Result<()> {
    let mut txn = reader(kv, None);
    loop {
        let transactions = log::pages_after(&mut txn, position, 0).await?.concat();
        match transactions.last().filter(|_| transactions.iter().all(&mut visit)) {
            Some(last) => position = last.end(),
            None => return Ok(()),
        }
    }
}

/// The end of the last transaction whose position is at most `at`, or `least` if that is higher. The log must have reached `at`.
pub(super) async fn lsn_at(kv: &Kv, at: Timestamp, least: u64) -> Result<u64> {
    let mut lsn = least;
    let visit = |next: &Transaction| {
        let is_before = next.recorded.position <= at;
        lsn = if is_before { lsn.max(next.end()) } else { lsn };
        is_before
    };
    scan_log(kv, least, visit).await?;
    Ok(lsn)
}

/// When the head had this LSN, or else the last lower one: a binary search in its versions.
async fn time_of_head(kv: &Kv, lsn: u64) -> Result<Timestamp> {
    let now = kv.now();
    let oldest = now.minus(kv.change_store().retention());
    let (mut low, mut high, mut probe, mut found) = (oldest.as_raw(), now.as_raw() + 1, now.as_raw(), None);
    while low < probe {
        match head(kv, Some(Timestamp::from_raw(probe))).await {
            Ok(then) if then.lsn == lsn => return Ok(then.reached_at),
            Ok(then) if then.lsn > lsn => high = probe,
            Ok(then) => (low, found) = (probe, (then.lsn > 0).then_some(then.ordered)),
            Err(error) if is_too_old(&error) => low = probe,
            Err(error) => return Err(error),
        }
        probe = low.midpoint(high);
    }
    found.ok_or_else(|| lost("The position is older than --gc-ttl."))
}

/// The timestamps that stand for an LSN. The transactions above it have committed above the first, and those below it up to the second.
pub(super) async fn times_of(kv: &Kv, lsn: u64) -> Result<(Timestamp, Timestamp)> {
    let slots = state::slots(&mut reader(kv, None)).await?;
    if let Some(start) = slots.values().filter_map(|slot| slot.start).find(|start| start.lsn == lsn) {
        return Ok((start.snapshot, start.snapshot));
    }
    let (mut lower, mut upper) = (Timestamp::MAX, time_of_head(kv, lsn).await?);
    let visit = |next: &Transaction| {
        match next.commit() < lsn {
            true => upper = upper.max(next.recorded.position),
            false => lower = lower.min(next.recorded.timestamp.prev()),
        }
        next.recorded.position <= upper.plus(POSITION_LEAD_MAX)
    };
    scan_log(kv, lsn - 1, visit).await?;
    Ok((lower.min(upper), upper))
}
