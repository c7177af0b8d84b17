//! READ COMMITTED: rows that were locked by key and have changed since the statement's snapshot (R3 and R4 in `meridian_txn`'s `changed_rows`).

use meridian_clock::controls::Control;
use meridian_storage::Key;
use meridian_txn::api::{Columns, Get, Got, Isolation, LockWait, Locking, RetryCause};

use crate::error::Result;
use crate::exec::context::ExecContext;

/// Whether a read with this lock must account for every row of the snapshot. `SKIP LOCKED` does not promise that.
pub(in crate::exec) fn follows_rows(lock: Option<Locking>, cx: &ExecContext<'_>) -> bool {
    cx.pace.isolation == Isolation::ReadCommitted && lock.is_some_and(|lock| lock.wait != LockWait::SkipLocked)
}

/// Has the statement run again if the rows that it `got` under the locks of `keys` are not those of its snapshot. `searched`: the keys come from an index.
pub(super) async fn check_points(keys: &[Key], got: &[Got], searched: bool, cx: &mut ExecContext<'_>) -> Result<()> {
    if searched {
        return cx.check_not_moved(keys).await;
    }
    if !cx.state.several_reads || Control::StatementSnapshot.is_off() {
        return Ok(());
    }
    // The statement's other reads do not see a row that was inserted after the snapshot.
    let is_newer = |(key, got): &(&Key, &Got)| matches!(got, Got::Value(Some(_))) && cx.txn.status().is_newer_than_snapshot(key);
    let newer: Vec<&Key> = keys.iter().zip(got).filter(is_newer).map(|(key, _)| key).collect();
    let before = cx.get(newer.iter().map(|key| Get { key: (*key).clone(), columns: Columns::Existence, lock: None }).collect()).await?;
    match newer.into_iter().zip(before).find(|(_, before)| *before == Got::Value(None)) {
        Some((key, _)) => Err(RetryCause::ChangedBeforeLock.at(key.clone()).into()),
        None => Ok(()),
    }
}
