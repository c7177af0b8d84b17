//! Fills an index beside its writers, from the start or from a checkpoint.
//!
//! Entries are written in key order, so a checkpoint is a key of the index. A fill that resumes reads the table again at a new snapshot, but sorts
//! and writes only the entries from that key on. Below it, writers have kept the index right since the earlier snapshot.

use std::sync::Arc;

use futures::future::try_join_all;
use meridian_storage::Key;
use meridian_txn::api::{Columns, Get};

use super::entries::IndexEntries;
use super::{Filling, table_span};
use crate::catalog::descriptor::RelationDescriptor;
use crate::error::Result;
use crate::exec::context::{ExecContext, kv_error};
use crate::plan::node::RowChecks;

/// Portions of entries that are written at the same time.
const PORTIONS: usize = 3;
/// Bytes of a portion. It is smaller than the file of a load, because writers of its span wait for it.
const PORTION_BYTES: usize = 2 << 20;

/// How far a fill has come.
#[derive(Clone, Debug, Default)]
pub struct FillState {
    /// All entries below this key are written, except for those of `contended`. The key itself is repeated, to find a duplicate of it.
    pub from: Key,
    /// Rows whose entries writers have touched. The caller indexes them again, under locks.
    pub contended: Vec<Key>,
    /// Rows that were read.
    pub rows_read: u64,
    /// Entries that are written, and all entries, once the rows are read.
    pub entries: Option<(u64, u64)>,
}

/// Writes the entries of all rows into an index that all writers maintain and no reader uses yet. The caller's transaction only reads, at a snapshot
/// at which that is so already. Returns [`FillState::contended`].
pub async fn fill(table: &Arc<RelationDescriptor>, index: u32, checks: &RowChecks, cx: &mut ExecContext<'_>) -> Result<Vec<Key>> {
    resume_fill(table, index, checks, FillState::default(), &|_| {}, cx).await
}

/// [`fill`] from a state that `report` has got earlier.
pub async fn resume_fill(
    table: &Arc<RelationDescriptor>,
    index: u32,
    checks: &RowChecks,
    mut state: FillState,
    report: &(dyn Fn(&FillState) + Sync),
    cx: &mut ExecContext<'_>,
) -> Result<Vec<Key>> {
    cx.cancel.enter().await;
    let filling = Filling::new(table, index)?;
    (state.rows_read, state.entries) = (0, None);
    let from = state.from.clone();
    let mut count_rows = |rows: u64| {
        state.rows_read = rows;
        report(&state);
    };
    let mut entries = IndexEntries::read(&filling, checks, from, &mut count_rows, cx).await?;
    let outcome = write(&filling, &mut entries, &mut state, report, cx).await;
    entries.release().await;
    outcome?;
    // If the snapshot can still be read, no version after it was collected.
    cx.get(vec![Get { key: table_span(table)?.start, columns: Columns::Existence, lock: None }]).await?;
    // A resumed fill may list a row again.
    state.contended.sort_unstable();
    state.contended.dedup();
    Ok(state.contended)
}

async fn write(
    filling: &Filling<'_>,
    entries: &mut IndexEntries<'_>,
    state: &mut FillState,
    report: &(dyn Fn(&FillState) + Sync),
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let (mut written, since, kv) = (entries.skipped, cx.txn.read_timestamp(), cx.kv.clone());
    loop {
        cx.cancel.go_on().await?;
        let mut portions = Vec::with_capacity(PORTIONS);
        while portions.len() < PORTIONS {
            portions.push(entries.portion(PORTION_BYTES, cx).await?);
        }
        let writing: Vec<_> = portions.iter().map(|portion| kv.fill(since, portion)).collect();
        let left_out = cx.cancel.run(try_join_all(writing)).await?.map_err(kv_error)?;
        for (portion, places) in portions.iter().zip(left_out) {
            written += portion.len() as u64;
            // The key of any other index contains the key of its row.
            for place in places.into_iter().filter(|_| filling.layout().unique) {
                state.contended.push(filling.row_of(&portion[place])?);
            }
        }
        (state.from, state.entries) = (entries.last.clone().max(state.from.clone()), Some((written, entries.total)));
        report(state);
        if portions.last().is_none_or(Vec::is_empty) {
            return Ok(());
        }
    }
}
