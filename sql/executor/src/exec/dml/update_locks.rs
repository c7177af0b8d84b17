//! The locks that depend on what an update has changed.
//!
//! A statement locks a row of a table that foreign keys refer to `FOR NO KEY UPDATE`, because it may set a key to the value that it has, and
//! children must not wait for that. As in PostgreSQL, only a row that gives up a key is then locked `FOR UPDATE`. While the statement
//! waits for that, it gives the weaker lock back: the transaction that it waits for may want to update the row.

use meridian_storage::Key;
use meridian_txn::api::{Columns, Get, Got, LockStrength, LockWait, Locking, RetryCause};

use super::writer::{Entry, TableWriter};
use crate::error::Result;
use crate::exec::context::{ExecContext, table_of};
use crate::exec::fk::global_parents::{self, ParentWriter};
use crate::exec::scan::layout::index_of;

/// The locks that some changes of rows need.
#[derive(Default)]
pub(super) struct UpdateLocks {
    /// Rows that give up a key.
    rows: Vec<Key>,
    /// Unique entries that keep their key and get another value. Unless they are locked, the write would wait for the writers of children.
    entries: Vec<Key>,
}

impl UpdateLocks {
    /// Adds the change of a row with these index entries. The first one is the row itself.
    pub fn add(&mut self, writer: &TableWriter, before: &[Entry], after: &[Entry]) -> Result<()> {
        let mut gives_up_key = false;
        for old in before.iter().filter(|old| old.unique) {
            match after.iter().find(|new| new.key == old.key) {
                None => gives_up_key |= can_be_referenced(writer, old)?,
                Some(new) if old.layout != 0 && new.value != old.value && writer.is_referenced() => self.entries.push(old.key.clone()),
                Some(_) => {}
            }
        }
        self.rows.extend(before.first().filter(|_| gives_up_key).map(|row| row.key.clone()));
        Ok(())
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty() && self.entries.is_empty()
    }

    /// Takes those that the transaction does not have yet.
    pub async fn take(mut self, writer: &TableWriter, cx: &mut ExecContext<'_>) -> Result<()> {
        for (keys, strength) in [(&mut self.rows, LockStrength::Update), (&mut self.entries, LockStrength::NoKeyUpdate)] {
            keys.retain(|key| cx.txn.status().lock_strength(key) < Some(strength));
            keys.sort_unstable();
        }
        if !self.rows.is_empty() {
            Box::pin(upgrade(writer, &self.rows, cx)).await?;
        }
        if !self.entries.is_empty() {
            let lock = Locking { strength: LockStrength::NoKeyUpdate, wait: cx.lock_wait(LockWait::Block(None)) };
            cx.get(gets(&self.entries, lock)).await?;
        }
        Ok(())
    }
}

fn gets(keys: &[Key], lock: Locking) -> Vec<Get> {
    keys.iter().map(|key| Get { key: key.clone(), columns: Columns::All, lock: Some(lock) }).collect()
}

async fn lock_rows(writer: &TableWriter, rows: &[Key], lock: Locking, cx: &mut ExecContext<'_>) -> Result<Vec<Got>> {
    global_parents::get(ParentWriter::of(&writer.relation, Some(lock)), gets(rows, lock), cx).await
}

/// Locks `rows` `FOR UPDATE`. The statement starts again if one has changed while it waited.
async fn upgrade(writer: &TableWriter, rows: &[Key], cx: &mut ExecContext<'_>) -> Result<()> {
    let blocking = Locking { strength: LockStrength::Update, wait: cx.lock_wait(LockWait::Block(None)) };
    if rows.iter().any(|row| cx.reads_optimistically(row)) {
        return cx.get(gets(rows, blocking)).await.map(drop);
    }
    let tried = lock_rows(writer, rows, Locking { wait: LockWait::SkipLocked, ..blocking }, cx).await?;
    let Some(first_busy) = tried.iter().position(|got| *got == Got::Skipped) else { return Ok(()) };
    let rows = &rows[first_busy..];
    let before = cx.get(gets(rows, Locking { strength: LockStrength::NoKeyUpdate, ..blocking })).await?;
    let mut earlier = Vec::with_capacity(rows.len());
    for row in rows {
        if cx.own_write(row).await?.is_none() {
            earlier.push((row.clone(), cx.txn.status().lock_strength_before_statement(row)));
        }
    }
    cx.txn.row_locks().weaken(&earlier).await;
    let after = lock_rows(writer, rows, blocking, cx).await?;
    match rows.iter().zip(before.iter().zip(&after)).find(|(_, (before, after))| before != after) {
        Some((row, _)) => Err(RetryCause::ChangedBeforeLock.at(row.clone()).into()),
        None => Ok(()),
    }
}

/// Whether the index of a unique entry has neither a predicate nor an expression.
fn can_be_referenced(writer: &TableWriter, entry: &Entry) -> Result<bool> {
    let (table, layout) = (table_of(&writer.relation)?, &writer.layouts[entry.layout]);
    let has_expression = layout.keys.iter().any(|key| table.columns[key.ordinal].index_expression);
    Ok(entry.layout == 0 || (!has_expression && index_of(table, layout.id)?.predicate.is_none()))
}
