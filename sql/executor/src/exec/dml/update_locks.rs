//! The locks that depend on what an update has changed.
//!
//! A statement locks a row of a table that foreign keys refer to `FOR NO KEY UPDATE`, because it may set a key to the value that it has, and
//! children must not wait for that. As in PostgreSQL, only a row that gives up a key is then locked `FOR UPDATE`.

use meridian_storage::Key;
use meridian_txn::api::{Columns, Get, LockStrength, LockWait, Locking};

use super::writer::{Entry, TableWriter};
use crate::error::Result;
use crate::exec::context::{ExecContext, table_of};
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
    pub async fn take(self, cx: &mut ExecContext<'_>) -> Result<()> {
        for (mut keys, strength) in [(self.rows, LockStrength::Update), (self.entries, LockStrength::NoKeyUpdate)] {
            keys.retain(|key| cx.txn.lock_strength(key) < Some(strength));
            keys.sort_unstable();
            let lock = Some(Locking { strength, wait: cx.lock_wait(LockWait::Block(None)) });
            if !keys.is_empty() {
                cx.get(keys.into_iter().map(|key| Get { key, columns: Columns::All, lock }).collect()).await?;
            }
        }
        Ok(())
    }
}

/// Whether the index of a unique entry has neither a predicate nor an expression.
fn can_be_referenced(writer: &TableWriter, entry: &Entry) -> Result<bool> {
    let (table, layout) = (table_of(&writer.relation)?, &writer.layouts[entry.layout]);
    let has_expression = layout.keys.iter().any(|key| table.columns[key.ordinal].index_expression);
    Ok(entry.layout == 0 || (!has_expression && index_of(table, layout.id)?.predicate.is_none()))
}
