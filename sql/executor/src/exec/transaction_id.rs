//! Transaction IDs: `pg_current_xact_id()`, `pg_current_snapshot()`, and the `xmin` of the rows that a transaction writes.
//!
//! IDs come from one counter of the cluster, so they are unique and a later request gets a higher one. A transaction takes its ID when it first
//! needs one: when it is asked for it, or writes a table that records `xmin` (`catalog::xmin`). A new attempt takes a new ID.

use meridian_storage::row::{ColumnValue, RowReader, RowWriter};
use meridian_txn::api::{CountRule, RetryCause, SessionId};
use meridian_txn::{Kv, Txn};

use super::context::{ExecContext, kv_error, table_of};
use super::scan::layout::IndexLayout;
use super::sequence::Sequences;
use crate::catalog::descriptor::Oid;
use crate::catalog::keys::sequence_key;
use crate::catalog::xmin::XMIN_COLUMN;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::FunctionDef;
use crate::plan::system_column::untracked_xmin;
use crate::types::other::snapshot::Snapshot;
use crate::types::{Datum, Other};

/// The counter is stored like a sequence with this OID, which no relation has.
const COUNTER: Oid = 1;
/// PostgreSQL reserves the values of `xid` below this.
const FIRST_NORMAL_XID: u32 = 3;
const RULE: CountRule = CountRule { start: FIRST_NORMAL_XID as i64, increment: 1, min: 0, max: i64::MAX, cycle: false };

/// The ID that the present attempt of `txn` has taken.
pub fn assigned(sequences: &Sequences, txn: &Txn) -> Option<u64> {
    sequences.transaction_id.filter(|(attempt, _)| *attempt == txn.attempt()).map(|(_, id)| id)
}

/// The ID of `txn`, which takes one if it has none. `sequences` are those of its session.
///
/// # Errors
/// Those of the counter.
pub async fn assign(txn: &mut Txn, sequences: &mut Sequences) -> Result<u64> {
    if let Some(id) = assigned(sequences, txn) {
        return Ok(id);
    }
    loop {
        let id = txn.take_id(&sequence_key(COUNTER), &RULE).await.map_err(kv_error)?.ok_or_else(exhausted)?;
        if id as u32 >= FIRST_NORMAL_XID {
            sequences.transaction_id = Some((txn.attempt(), id));
            return Ok(id);
        }
    }
}

fn exhausted() -> SqlError {
    SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "transaction IDs are exhausted")
}

/// `pg_current_snapshot()`. The answer is kept for as long as the transaction reads at the same timestamp.
async fn current_snapshot(cx: &mut ExecContext<'_>) -> Result<Datum> {
    let taken_at = (cx.txn.attempt(), cx.txn.read_timestamp());
    if let Some((_, snapshot)) = cx.sequences.snapshot.as_ref().filter(|(at, _)| *at == taken_at) {
        return Ok(snapshot.clone());
    }
    let counter = sequence_key(COUNTER);
    let ids = cx.cancel.run(cx.txn.open_ids(&counter, &RULE)).await?.map_err(kv_error)?;
    let snapshot = Datum::from(Other::Snapshot(snapshot_of(ids.open, ids.below, assigned(cx.sequences, cx.txn))));
    cx.sequences.snapshot = Some((taken_at, snapshot.clone()));
    Ok(snapshot)
}

/// As in PostgreSQL, `xmax` follows the highest ID that has ended, and the reader's own ID counts for `xmin` but is not listed.
fn snapshot_of(mut open: Vec<u64>, mut xmax: u64, own: Option<u64>) -> Snapshot {
    while open.pop_if(|last| *last + 1 == xmax).is_some() {
        xmax -= 1;
    }
    let xmin = open.first().copied().unwrap_or(xmax);
    open.retain(|id| Some(*id) != own);
    Snapshot { xmin, xmax, running: open }
}

/// The next ID of the counter. `txn` only waits for it.
///
/// # Errors
/// Those of the counter.
pub async fn draw(kv: &Kv, session: SessionId, txn: &mut Txn) -> Result<u64> {
    loop {
        let grant = kv.count(session, &sequence_key(COUNTER), &RULE, 1).await.map_err(kv_error)?;
        let grant = grant.ok_or_else(exhausted)?;
        txn.routing().count_trips(grant.trips);
        let id = grant.numbers.first.unsigned_abs();
        if id as u32 >= FIRST_NORMAL_XID {
            return Ok(id);
        }
    }
}

/// So many new values of `xid`, for transactions that have committed without one.
pub async fn draw_many(kv: &Kv, count: usize) -> Result<Vec<u32>> {
    let mut ids = Vec::with_capacity(count);
    while ids.len() < count {
        let grant = kv.count(SessionId::NONE, &sequence_key(COUNTER), &RULE, (count - ids.len()) as u64).await.map_err(kv_error)?;
        let numbers = grant.ok_or_else(exhausted)?.numbers;
        ids.extend((numbers.first..).take(numbers.count as usize).map(|id| id as u32).filter(|id| *id >= FIRST_NORMAL_XID));
    }
    Ok(ids)
}

/// [`assign`] for the running statement, given up on cancellation.
pub(super) async fn current(cx: &mut ExecContext<'_>) -> Result<u64> {
    match assigned(cx.sequences, cx.txn) {
        Some(id) => Ok(id),
        None => Box::pin(cx.cancel.run(assign(cx.txn, cx.sequences))).await?,
    }
}

/// Appends the transaction's ID to an encoded row. [`current`] must have been called.
pub(super) fn append_xmin(bytes: &mut Vec<u8>, cx: &ExecContext<'_>) -> Result<()> {
    let id = assigned(cx.sequences, cx.txn).ok_or_else(|| SqlError::internal("a row is written before its transaction has an ID"))?;
    let last_column = RowReader::new(bytes).iter().map_while(Result::ok).last().map_or(0, |(column, _)| column);
    // A row has the differences between column ids, and a new writer counts from 0.
    let mut writer = RowWriter::behind(std::mem::take(bytes));
    writer.push(XMIN_COLUMN - last_column, ColumnValue::Int(i64::from(id as u32)));
    *bytes = writer.finish();
    Ok(())
}

/// Whether [`call`] computes the function.
pub(super) fn computes(function: &FunctionDef) -> bool {
    match function.name {
        "txid_current" | "txid_current_if_assigned" | "pg_current_xact_id" | "pg_current_xact_id_if_assigned" => true,
        "txid_current_snapshot" | "pg_current_snapshot" | "age" => true,
        "current_xid" | "untracked_xmin" | "unrecorded_xmin" | "require_unchanged" => function.oid == 0,
        _ => false,
    }
}

/// Calls a function of transaction IDs, or one of `plan::system_column`.
pub(super) async fn call(function: &FunctionDef, args: &[Datum], cx: &mut ExecContext<'_>) -> Result<Datum> {
    match (function.name, args) {
        ("untracked_xmin", [Datum::Text(table)]) => Err(untracked_xmin(table)),
        ("require_unchanged", [Datum::Oid(table), key @ ..]) => require_unchanged(*table, key, cx).map(|()| Datum::Bool(true)),
        ("unrecorded_xmin", [Datum::Oid(initial), Datum::Oid(writer), Datum::Oid(table), key @ ..]) => {
            let is_writer = assigned(cx.sequences, cx.txn).is_some_and(|id| id as u32 == *writer);
            let is_own = is_writer && {
                let key = row_key(*table, key, cx)?;
                cx.own_write(&key).await?.is_some()
            };
            Ok(Datum::Oid(if is_own { *writer } else { *initial }))
        }
        ("txid_current_snapshot" | "pg_current_snapshot", _) => Box::pin(current_snapshot(cx)).await,
        // The catalogs have such IDs where PostgreSQL has the limit of frozen rows. Nothing has to be frozen here, so they do not age.
        ("age", [Datum::Oid(..FIRST_NORMAL_XID)]) => Ok(Datum::Int4(0)),
        ("age", [Datum::Oid(id)]) => {
            let newest = match assigned(cx.sequences, cx.txn) {
                Some(own) => own,
                None => match &Box::pin(current_snapshot(cx)).await? {
                    Datum::Other(value) if let Other::Snapshot(snapshot) = &**value => snapshot.xmax,
                    _ => return Err(SqlError::internal("a snapshot of another type")),
                },
            };
            Ok(Datum::Int4((newest as u32).wrapping_sub(*id) as i32))
        }
        ("current_xid", _) => Ok(Datum::Oid(current(cx).await? as u32)),
        // In PostgreSQL a transaction has an ID from its first write.
        (name, _) if name.ends_with("_if_assigned") && assigned(cx.sequences, cx.txn).is_none() && !cx.txn.has_writes() => Ok(Datum::Null),
        (name, _) if name.starts_with("txid_") => Ok(Datum::Int8(current(cx).await? as i64)),
        _ => Ok(Other::Xid8(current(cx).await?).into()),
    }
}

fn require_unchanged(table: Oid, values: &[Datum], cx: &ExecContext<'_>) -> Result<()> {
    if cx.txn.is_strict() {
        return Ok(());
    }
    let key = row_key(table, values, cx)?;
    if cx.txn.status().is_newer_than_snapshot(&key) { Err(RetryCause::ChangedBeforeLock.at(key).into()) } else { Ok(()) }
}

/// The stored key of the row with this primary key.
fn row_key(table: Oid, values: &[Datum], cx: &ExecContext<'_>) -> Result<meridian_storage::Key> {
    let relation = cx.relation(table)?;
    let table = table_of(&relation)?;
    IndexLayout::new(table, &table.primary)?.key_of_values(values)
}
