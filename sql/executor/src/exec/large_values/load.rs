//! Puts the values that a reader wants into the rows that it has read.

use bytes::Bytes;
use futures::FutureExt as _;
use meridian_storage::Key;
use meridian_storage::row::{ColumnValue, has_references, references, replace_columns};
use meridian_txn::api::{Columns, Get, Got, LockStrength, LockWait, Locking, RetryCause};

use super::chunks::{self, Stored};
use super::{LargeValues, PLACEHOLDER};
use crate::error::{Result, SqlError};
use crate::exec::context::ExecContext;
use crate::exec::scan::layout::EntryReader;

/// With more bytes to load, the statement goes on on a thread of its own.
const LIGHT_BYTES: usize = 256 << 10;

/// A row with these values in place of their references.
pub(crate) fn with_values<'v>(row: &[u8], values: impl IntoIterator<Item = (u32, ColumnValue<'v>)>) -> Result<Bytes> {
    Ok(replace_columns(row, &values.into_iter().collect::<Vec<_>>(), &[])?.into())
}

impl LargeValues {
    /// Whether [`ExecContext::load`] has anything to do for these rows.
    #[inline]
    pub(super) fn concern<'r>(&self, mut rows: impl Iterator<Item = &'r Bytes>, is_locked: bool) -> bool {
        !self.defers && (rows.any(|row| has_references(row)) || is_locked && !self.locked.is_empty())
    }

    /// The values of a row that are among `columns`: those to load, and the columns that get placeholders.
    pub(super) fn wanted(&self, key: &Key, row: &[u8], columns: &Columns) -> Result<(Vec<Stored>, Vec<u32>)> {
        let (mut stored, mut unused) = (Vec::new(), Vec::new());
        let Columns::Some(ids) = columns else { return Ok((stored, unused)) };
        for (column, reference) in references(row)?.into_iter().filter(|(column, _)| ids.contains(column)) {
            match &self.unused {
                Some(of) if of.contains(key, column) => unused.push(column),
                _ => stored.push(Stored { row: key.clone(), column, reference }),
            }
        }
        Ok((stored, unused))
    }
}

impl ExecContext<'_> {
    /// The bytes of the values that [`Self::load`] would read for a row.
    pub(in crate::exec) fn bytes_to_load(&self, key: &Key, row: &[u8], columns: &Columns) -> Result<usize> {
        let (stored, _) = self.state.written.large.wanted(key, row, columns)?;
        Ok(stored.iter().map(|value| value.reference.length as usize).sum())
    }

    /// [`Self::load`] for rows with their keys.
    #[inline]
    pub(in crate::exec) async fn load_rows<T>(
        &mut self,
        rows: &mut [(T, Key, Bytes)],
        reader: &EntryReader,
        is_locked: bool,
    ) -> Result<()> {
        if !self.state.written.large.concern(rows.iter().map(|(_, _, row)| row), is_locked) {
            return Ok(());
        }
        let rows = rows.iter_mut().map(|(_, key, row)| (key.clone(), row)).collect();
        self.load(rows, &reader.dependency(), is_locked).boxed().await
    }

    /// [`Self::load`] for the answers to gets of these keys, which `reader` will decode.
    #[inline]
    pub(crate) async fn load_answers<'k>(
        &mut self,
        keys: impl IntoIterator<Item = &'k Key>,
        answers: &mut [Got],
        reader: &EntryReader,
        is_locked: bool,
    ) -> Result<()> {
        let rows = answers.iter().filter_map(|got| if let Got::Value(row) = got { row.as_ref() } else { None });
        if !self.state.written.large.concern(rows, is_locked) {
            return Ok(());
        }
        let found = |(key, got)| if let &mut Got::Value(Some(ref mut row)) = got { Some((Key::clone(key), row)) } else { None };
        let rows = keys.into_iter().zip(answers).filter_map(found).collect();
        self.load(rows, &reader.dependency(), is_locked).boxed().await
    }

    /// [`Self::load`] for one row.
    #[inline]
    pub(crate) async fn load_row(&mut self, key: &Key, row: &mut Bytes, reader: &EntryReader, is_locked: bool) -> Result<()> {
        if !self.state.written.large.concern([&*row].into_iter(), is_locked) {
            return Ok(());
        }
        self.load(vec![(key.clone(), row)], &reader.dependency(), is_locked).boxed().await
    }

    /// Replaces the references of `columns` by their values. `is_locked`: the rows are the newest versions, and the statement may go on to write them.
    pub(super) async fn load(&mut self, rows: Vec<(Key, &mut Bytes)>, columns: &Columns, is_locked: bool) -> Result<()> {
        let (mut stored, mut changes) = (Vec::new(), Vec::new());
        for (key, row) in rows {
            if is_locked {
                self.note_locked(&key, row)?;
            }
            let (of_row, unused) = self.state.written.large.wanted(&key, row, columns)?;
            self.state.written.large.has_placeholders |= !unused.is_empty();
            if !(of_row.is_empty() && unused.is_empty()) {
                changes.push((row, of_row.len(), unused));
                stored.extend(of_row);
            }
        }
        if stored.iter().map(|value| value.reference.length as usize).sum::<usize>() > LIGHT_BYTES {
            self.cancel.enter().await;
        }
        let mut values = stored.iter().map(|value| value.column).zip(self.read_values(&stored, is_locked).await?);
        for (row, count, unused) in changes {
            let loaded: Vec<(u32, Vec<u8>)> = values.by_ref().take(count).collect();
            let loaded = loaded.iter().map(|(column, value)| (*column, ColumnValue::Bytes(value)));
            *row = with_values(row, loaded.chain(unused.into_iter().map(|column| (column, PLACEHOLDER))))?;
        }
        Ok(())
    }

    /// LV2: keeps the references of a row that was read under its lock.
    pub(super) fn note_locked(&mut self, key: &Key, row: &[u8]) -> Result<()> {
        let locked = &mut self.state.written.large.locked;
        if has_references(row) && !self.state.only_reads {
            // A key may be a slice of a whole page.
            locked.insert(Key::copy_from_slice(key), references(row)?);
        } else {
            locked.remove(key);
        }
        Ok(())
    }

    /// LV1.
    async fn read_values(&mut self, stored: &[Stored], is_locked: bool) -> Result<Vec<Vec<u8>>> {
        let mut values = Vec::with_capacity(stored.len());
        for (value, mut found) in stored.iter().zip(chunks::read(stored, None, self.txn, &self.cancel).await?) {
            if found.is_none() && is_locked && !self.txn.status().has_optimistic_reads() {
                found = self.read_newest(value).await?;
            }
            match found {
                Some(found) => values.push(found),
                None => return Err(self.explain_missing(value, is_locked).await?),
            }
        }
        Ok(values)
    }

    /// Reads the newest chunks of a value whose row is locked.
    async fn read_newest(&mut self, value: &Stored) -> Result<Option<Vec<u8>>> {
        let of_row = self.txn.status().lock_strength(&value.row).unwrap_or(LockStrength::Share);
        let lock = Locking { strength: of_row.max(LockStrength::Share), wait: self.lock_wait(LockWait::Block(None)) };
        let found = chunks::read(std::slice::from_ref(value), Some(lock), self.txn, &self.cancel).await?.pop().flatten();
        // Other transactions may still change the value.
        if of_row == LockStrength::KeyShare {
            let keys = (0..chunks::count(value.reference)).map(|number| chunks::key(&value.row, value.column, number));
            let keys: Vec<Key> = keys.collect::<Result<_>>()?;
            self.txn.row_locks().unlock(&keys).await;
        }
        Ok(found)
    }

    /// A retry error if the row can have changed since it was read. Otherwise the data is damaged.
    async fn explain_missing(&mut self, value: &Stored, is_locked: bool) -> Result<SqlError> {
        let is_stable = if self.txn.status().has_optimistic_reads() {
            false
        } else if is_locked {
            self.txn.status().lock_strength(&value.row) != Some(LockStrength::KeyShare)
        } else {
            match self.get_one(&Get { key: value.row.clone(), columns: Columns::All, lock: None }).await? {
                Got::Value(Some(row)) => references(&row)?.contains(&(value.column, value.reference)),
                _ => false,
            }
        };
        Ok(if is_stable { chunks::missing(value) } else { RetryCause::ChangedBeforeLock.at(value.row.clone()).into() })
    }
}
