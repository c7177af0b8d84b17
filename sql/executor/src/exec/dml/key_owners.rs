//! Waits for the transactions that change the row which owns a unique key.
//!
//! A taken key is no final answer while another open transaction deletes or updates its row. So the statement waits for that transaction and looks
//! again, as in PostgreSQL. It does not wait for a transaction that has only locked the row, and it keeps no lock on the row.

use bytes::Bytes;
use meridian_clock::controls::Control;
use meridian_txn::api::{ChangedSince, Columns, Get, Got, LockStrength, LockWait, Locking, RetryCause};

use super::writer::TableWriter;
use crate::error::Result;
use crate::exec::context::{ExecContext, table_of};

/// The primary key of the row that has the entry `key` with this `value`, in a unique index of the table.
pub(in crate::exec) fn owner_of(writer: &TableWriter, key: &Bytes, value: &[u8]) -> Result<Bytes> {
    let Some(layout) = writer.layouts[1..].iter().find(|layout| layout.has_key(key)) else { return Ok(key.clone()) };
    let table = table_of(&writer.relation)?;
    let columns: Vec<u32> = table.primary.keys.iter().map(|part| part.column).collect();
    let mut primary = Vec::with_capacity(columns.len());
    layout.reader(table, &columns)?.read(key, value, &mut primary)?;
    writer.layouts[0].key_of_values(&primary)
}

/// Those of `rows` that the statement has to wait for, in key order.
pub(in crate::exec) async fn changing(mut rows: Vec<Bytes>, since: ChangedSince, cx: &mut ExecContext<'_>) -> Result<Vec<Bytes>> {
    rows.retain(|row| cx.txn.status().has_optimistic_reads() || cx.txn.status().lock_strength(row) < Some(LockStrength::Share));
    if rows.is_empty() || Control::KeyWriters.is_off() {
        return Ok(Vec::new());
    }
    let mut changing = cx.cancel.run(cx.txn.row_locks().changing_rows(&rows, since)).await??;
    changing.sort_unstable();
    changing.dedup();
    match changing.first() {
        // The statement starts again, and then takes real locks.
        Some(row) if cx.txn.status().has_optimistic_reads() => Err(RetryCause::ChangedBeforeLock.at(row.clone()).into()),
        _ => Ok(changing),
    }
}

/// Waits for the present writers of `rows`. It holds none of the rows while it waits for another.
pub(in crate::exec) async fn wait_for_writers(mut rows: Vec<Bytes>, cx: &mut ExecContext<'_>) -> Result<()> {
    while let Some((first, rest)) = rows.split_first() {
        lock_briefly(std::slice::from_ref(first), cx.lock_wait(LockWait::Block(None)), cx).await?;
        rows = lock_briefly(rest, LockWait::SkipLocked, cx).await?;
    }
    Ok(())
}

/// Locks `rows` against writers and gives the locks back. Returns those that were skipped.
async fn lock_briefly(rows: &[Bytes], wait: LockWait, cx: &mut ExecContext<'_>) -> Result<Vec<Bytes>> {
    let before: Vec<_> = rows.iter().map(|row| (row.clone(), cx.txn.status().lock_strength(row))).collect();
    let lock = Some(Locking { strength: LockStrength::Share, wait });
    let got = cx.get(rows.iter().map(|row| Get { key: row.clone(), columns: Columns::Existence, lock }).collect()).await?;
    cx.txn.row_locks().weaken(&before).await;
    Ok(rows.iter().zip(got).filter(|(_, got)| *got == Got::Skipped).map(|(row, _)| row.clone()).collect())
}
