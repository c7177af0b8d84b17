//! Locking reads by key in a `REGIONAL BY ROW` table, for rows that are not in the gateway's region.
//!
//! Such a row has one possible key in each region. Every session locks the key in its own region first, so sessions in two regions lock the absent keys in
//! opposite orders. To avoid that deadlock, a session waits for an absent key only if it does not find the row.

use meridian_storage::Key;
use meridian_txn::api::{Columns, Get, Got, LockWait, Locking};

use crate::error::Result;
use crate::exec::context::ExecContext;

/// Locks and reads `keys`, of which at most `rows` exist. Once that many are found, a busy absent key is answered with `Got::Skipped`.
pub(super) async fn lock(keys: &[Key], rows: usize, columns: &Columns, lock: Locking, cx: &mut ExecContext<'_>) -> Result<Vec<Got>> {
    let gets = |which: &[usize], columns: &Columns, lock: Option<Locking>| -> Vec<Get> {
        which.iter().map(|at| Get { key: keys[*at].clone(), columns: columns.clone(), lock }).collect()
    };
    let all: Vec<usize> = (0..keys.len()).collect();
    // A nearby replica answers only requests that would wait, and no lock is taken then.
    if keys.iter().all(|key| cx.txn.would_guess(key)) {
        return cx.get(gets(&all, columns, Some(lock))).await;
    }
    let mut got = cx.get(gets(&all, columns, Some(Locking { wait: LockWait::SkipLocked, ..lock }))).await?;
    for only_existing in [true, false] {
        let mut busy: Vec<usize> = all.iter().copied().filter(|at| got[*at] == Got::Skipped).collect();
        if busy.is_empty() || got.iter().filter(|got| is_row(got)).count() >= rows {
            break;
        }
        if only_existing {
            let seen = cx.get(gets(&busy, &Columns::Existence, None)).await?;
            busy = busy.into_iter().zip(seen).filter(|(_, seen)| is_row(seen)).map(|(at, _)| at).collect();
        }
        for (at, locked) in busy.iter().zip(cx.get(gets(&busy, columns, Some(lock))).await?) {
            got[*at] = locked;
        }
    }
    Ok(got)
}

fn is_row(got: &Got) -> bool {
    matches!(got, Got::Value(Some(_)))
}
