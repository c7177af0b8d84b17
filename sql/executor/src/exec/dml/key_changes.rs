//! What a transaction has done to primary keys while one of its cursors was open, for `WHERE CURRENT OF`.
//!
//! A cursor knows its row by the key that the row had when the cursor was opened. Since then the transaction may have changed that key, or
//! deleted the row, and given the key to another row. The log of those changes leads from the cursor's key to the row's present one.
//! What other transactions have done to the row is in the history of its key ([`lock_fetched_row`]).

use std::sync::{Arc, Weak};

use meridian_txn::api::{Columns, Get, LockStrength, LockWait, Locking, RowFate, View};
use rustc_hash::FxHashMap;

use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::error::Result;
use crate::exec::context::{ExecContext, table_of};
use crate::exec::scan::layout::IndexLayout;
use crate::types::Datum;

/// The values of a primary key.
type KeyValues = Arc<[Datum]>;

/// The changed and deleted primary keys of the tables that cursors are open on, in order.
#[derive(Debug, Default)]
pub struct KeyChanges {
    /// The table of each cursor, as long as its [`Watch`] exists.
    watched: Vec<Weak<Oid>>,
    log: Vec<Change>,
    /// Where in the log a row left each key, ascending.
    positions: FxHashMap<(Oid, KeyValues), Vec<usize>>,
}

#[derive(Debug)]
struct Change {
    old: (Oid, KeyValues),
    /// `None`: the row was deleted.
    new: Option<KeyValues>,
}

/// While it exists, the changes of one table are logged.
#[derive(Clone, Debug)]
pub struct Watch {
    table: Arc<Oid>,
    since: usize,
}

impl KeyChanges {
    /// Starts to log the changes of a table.
    pub fn watch(&mut self, table: Oid) -> Watch {
        let table = Arc::new(table);
        self.watched.retain(|watch| watch.strong_count() > 0);
        self.watched.push(Arc::downgrade(&table));
        Watch { table, since: self.log.len() }
    }

    /// Whether the changes of a table are logged.
    pub(crate) fn is_watched(&self, table: Oid) -> bool {
        self.watched.iter().any(|watch| watch.upgrade().is_some_and(|watched| *watched == table))
    }

    /// Notes that a row was updated, or deleted if there is no `new` row.
    pub(crate) fn note(&mut self, relation: &RelationDescriptor, old: &[Datum], new: Option<&[Datum]>) {
        let Some(table) = relation.table().filter(|_| self.is_watched(relation.id)) else { return };
        let key_of = |row: &[Datum]| -> KeyValues {
            let ordinals = table.primary.keys.iter().filter_map(|key| table.columns.iter().position(|column| column.id == key.column));
            ordinals.map(|at| row[at].clone()).collect()
        };
        let (old, new) = (key_of(old), new.map(key_of));
        if new.as_ref() == Some(&old) {
            return;
        }
        // The key begins with the number of the partition. As in PostgreSQL, a cursor loses a row that moves to another one.
        let new = new.filter(|new| relation.partitioned.is_none() || new.first() == old.first());
        self.positions.entry((relation.id, old.clone())).or_default().push(self.log.len());
        self.log.push(Change { old: (relation.id, old), new });
    }

    /// The present key of the row that had `key` when `watch` began. `None`: the row has been deleted.
    pub fn follow(&self, watch: &Watch, key: &[Datum]) -> Option<KeyValues> {
        let (mut key, mut since) = (KeyValues::from(key), watch.since);
        while let Some(positions) = self.positions.get(&(*watch.table, key.clone()))
            && let Some(next) = positions.get(positions.partition_point(|at| *at < since))
        {
            (key, since) = (self.log[*next].new.clone()?, next + 1);
        }
        Some(key)
    }

    /// The end of the log, for [`KeyChanges::rollback_to`].
    pub fn mark(&self) -> usize {
        self.log.len()
    }

    /// Forgets the changes since a mark.
    pub fn rollback_to(&mut self, mark: usize) {
        for change in self.log.drain(mark.min(self.log.len())..) {
            if let Some(positions) = self.positions.get_mut(&change.old) {
                positions.pop();
            }
        }
    }
}

/// Locks the row that had the primary key `values` in `snapshot`, and answers what other transactions have done to it since. Only a row that is
/// present stays locked.
pub async fn lock_fetched_row(
    relation: &RelationDescriptor,
    values: &[Datum],
    snapshot: View,
    cx: &mut ExecContext<'_>,
) -> Result<RowFate> {
    let table = table_of(relation)?;
    let key = IndexLayout::new(table, &table.primary)?.key_of_values(values)?;
    let was_locked = cx.txn.status().lock_strength(&key).is_some();
    let lock = Locking { strength: LockStrength::NoKeyUpdate, wait: cx.lock_wait(LockWait::Block(None)) };
    cx.get(vec![Get { key: key.clone(), columns: Columns::All, lock: Some(lock) }]).await?;
    let fate = cx.cancel.run(cx.txn.row_identity().row_fate(&key, snapshot)).await??;
    if fate != RowFate::Present && !was_locked {
        cx.txn.row_locks().unlock(&[key]).await;
    }
    Ok(fate)
}
