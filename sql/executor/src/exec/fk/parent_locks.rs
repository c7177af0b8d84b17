//! Reads the keys of parents, and locks the parents that it finds `FOR KEY SHARE`.
//!
//! A key of a secondary index takes two locks. That of the entry meets the statement that removes the key ([`super::actions`]). That of the row
//! meets `SELECT … FOR UPDATE`, which locks nothing else.
//!
//! A parent's writer locks the row first, and a child's writer can only begin with the entry. So the child's writer never waits for a row while it
//! holds that row's entry: it releases the entry, waits for the row, and reads the entry again.

use meridian_clock::controls::Control;
use meridian_storage::Key;
use meridian_txn::api::{Columns, Get, Got, LockStrength, LockWait, Locking};

use super::regional::is_untouched;
use crate::catalog::descriptor::TableDescriptor;
use crate::error::Result;
use crate::exec::context::ExecContext;
use crate::exec::scan::layout::{EntryReader, IndexLayout};

/// How the keys of one unique index of a parent are read.
pub(super) struct ParentLocks {
    /// `None`: the commit validates plain reads instead.
    lock: Option<Locking>,
    /// For a secondary index that is locked: what reads the primary key from an entry, and the primary index.
    rows: Option<(EntryReader, IndexLayout)>,
}

impl ParentLocks {
    pub fn new(table: &TableDescriptor, index: &IndexLayout, lock: Option<Locking>) -> Result<Self> {
        if index.primary || lock.is_none() || Control::ParentRowLock.is_off() {
            return Ok(ParentLocks { lock, rows: None });
        }
        let primary_key: Vec<u32> = table.primary.keys.iter().map(|key| key.column).collect();
        Ok(ParentLocks { lock, rows: Some((index.reader(table, &primary_key)?, IndexLayout::new(table, &table.primary)?)) })
    }

    /// Whether parents are locked.
    pub(crate) fn is_locking(&self) -> bool {
        self.lock.is_some()
    }

    /// Which of `keys` exist. They must ascend, so that two transactions with the same parents do not deadlock.
    pub async fn found(&self, keys: &[Key], cx: &mut ExecContext<'_>) -> Result<Vec<bool>> {
        match (self.lock, &self.rows) {
            (Some(lock), Some((reader, primary))) => Box::pin(lock_entries_and_rows(keys, reader, primary, lock, cx)).await,
            _ => {
                let mut found: Vec<bool> = keys.iter().map(|key| self.is_locking() && cx.txn.status().holds_row(key)).collect();
                let asked = keys.iter().zip(&found).filter(|(_, is_held)| !**is_held).map(|(key, _)| key);
                let answers = cx.get(gets(asked, Columns::Existence, self.lock)).await?;
                found.iter_mut().filter(|is_held| !**is_held).zip(&answers).for_each(|(found, got)| *found = exists(got));
                Ok(found)
            }
        }
    }

    /// What a read of a key depends on.
    fn columns(&self) -> Columns {
        self.rows.as_ref().map_or(Columns::Existence, |(reader, _)| reader.dependency())
    }

    /// The primary key of the row that has `key`, given the answer to a read of that key.
    fn row_key(&self, key: &Key, got: &Got) -> Result<Option<Key>> {
        let Got::Value(Some(value)) = got else { return Ok(None) };
        let Some((reader, primary)) = &self.rows else { return Ok(Some(key.clone())) };
        let mut primary_key = Vec::with_capacity(reader.width);
        reader.read(key, value, &mut primary_key)?;
        primary.key_of_values(&primary_key).map(Some)
    }

    /// The primary keys of the rows that have `keys` in the snapshot. Takes no lock.
    pub(crate) async fn read_row_keys(&self, keys: &[Key], cx: &mut ExecContext<'_>) -> Result<Vec<Option<Key>>> {
        let answers = cx.get(gets(keys, self.columns(), None)).await?;
        keys.iter().zip(&answers).map(|(key, got)| self.row_key(key, got)).collect()
    }
}

/// Locks parents of any tables without waiting: in one round, and a second one for the rows behind secondary entries.
/// Returns whether each key exists; `None` if another transaction holds it. The keys are the possible ones of so many `parents`.
/// `on_new_lock` gets the position of a key, and each key that the transaction may lock for it for the first time.
pub(super) async fn try_lock(
    keys: &[(&ParentLocks, Key)],
    parents: usize,
    mut on_new_lock: impl FnMut(usize, &Key),
    cx: &mut ExecContext<'_>,
) -> Result<Vec<Option<bool>>> {
    let lock = Some(Locking { strength: LockStrength::KeyShare, wait: LockWait::SkipLocked });
    let was_held: Vec<bool> = keys.iter().map(|(_, key)| cx.txn.status().holds_row(key)).collect();
    let asked: Vec<usize> = (0..keys.len()).filter(|at| !was_held[*at] || keys[*at].0.rows.is_some()).collect();
    let of_entries = asked.iter().map(|at| Get { key: keys[*at].1.clone(), columns: keys[*at].0.columns(), lock }).collect();
    asked.iter().filter(|at| !was_held[**at] && is_untouched(&keys[**at].1, cx)).for_each(|at| on_new_lock(*at, &keys[*at].1));
    let entries = cx.get_at_most(of_entries, parents).await?;
    let (mut found, mut rows) = (vec![Some(true); keys.len()], Vec::new());
    for (at, entry) in asked.into_iter().zip(&entries) {
        let (index, key) = &keys[at];
        found[at] = (*entry != Got::Skipped).then(|| exists(entry));
        rows.extend(index.row_key(key, entry)?.filter(|row| row != key && !cx.txn.status().holds_row(row)).map(|row| (at, row)));
    }
    rows.iter().filter(|(_, row)| is_untouched(row, cx)).for_each(|(at, row)| on_new_lock(*at, row));
    let (locked, mut released) = (cx.get(gets(rows.iter().map(|(_, row)| row), Columns::Existence, lock)).await?, Vec::new());
    for ((at, _), _) in rows.into_iter().zip(locked).filter(|(_, got)| *got == Got::Skipped) {
        found[at] = None;
        released.extend((!was_held[at]).then(|| keys[at].1.clone()));
    }
    cx.txn.row_locks().unlock(&released).await;
    Ok(found)
}

async fn lock_entries_and_rows(
    keys: &[Key],
    reader: &EntryReader,
    primary: &IndexLayout,
    lock: Locking,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<bool>> {
    let was_held: Vec<bool> = keys.iter().map(|key| cx.txn.status().lock_strength(key).is_some()).collect();
    let (mut found, mut pending) = (vec![false; keys.len()], (0..keys.len()).collect::<Vec<usize>>());
    while !pending.is_empty() {
        cx.cancel.go_on().await?;
        let entries = cx.get(gets(pending.iter().map(|at| &keys[*at]), reader.dependency(), Some(lock))).await?;
        let mut rows = Vec::with_capacity(entries.len());
        for (at, entry) in pending.into_iter().zip(entries) {
            found[at] = exists(&entry);
            if let Got::Value(Some(value)) = entry {
                let mut primary_key = Vec::with_capacity(reader.width);
                reader.read(&keys[at], &value, &mut primary_key)?;
                rows.push((at, primary.key_of_values(&primary_key)?));
            }
        }
        let without_waiting = Some(Locking { wait: LockWait::SkipLocked, ..lock });
        let locked = cx.get(gets(rows.iter().map(|(_, row)| row), Columns::Existence, without_waiting)).await?;
        let mut busy_rows: Vec<Key>;
        (pending, busy_rows) = rows.into_iter().zip(locked).filter(|(_, got)| *got == Got::Skipped).map(|(row, _)| row).unzip();
        let released: Vec<Key> = pending.iter().filter(|at| !was_held[**at]).map(|at| keys[*at].clone()).collect();
        cx.txn.row_locks().unlock(&released).await;
        busy_rows.sort_unstable();
        cx.get(gets(&busy_rows, Columns::Existence, Some(lock))).await?;
    }
    Ok(found)
}

fn gets<'k>(keys: impl IntoIterator<Item = &'k Key>, columns: Columns, lock: Option<Locking>) -> Vec<Get> {
    keys.into_iter().map(|key| Get { key: key.clone(), columns: columns.clone(), lock }).collect()
}

fn exists(got: &Got) -> bool {
    matches!(got, Got::Value(Some(_)))
}
