//! Rows that were read with placeholders, by a foreign key action or a statement that writes row by row.
//!
//! The plan does not tell all that happens to such a row: a trigger can change its key, and its partition can have triggers of its own.

use std::collections::VecDeque;

use bytes::Bytes;
use meridian_storage::Key;
use meridian_storage::row::references;
use meridian_txn::api::{Columns, Get, Got, LockStrength, LockWait, Locking};

use super::{LargeValues, Unused, is_placeholder};
use crate::catalog::descriptor::{ColumnDescriptor, TableDescriptor};
use crate::error::Result;
use crate::exec::context::{ExecContext, table_of};
use crate::exec::dml::TableWriter;
use crate::exec::dml::reentry::already_modified;
use crate::types::Datum;

/// Rows that are read again together.
const PAGE_ROWS: usize = 256;

impl LargeValues {
    /// Whether a stored row has other large values than it had when the statement locked it. Placeholders do not show that.
    pub(in crate::exec) fn have_changed(&self, key: &Key, row: &[u8]) -> Result<bool> {
        self.locked.get(key).map_or(Ok(false), |then| Ok(*then != references(row)?))
    }

    /// The positions of the large values of the locked row at `key` that its `new` version keeps.
    pub(in crate::exec) fn unchanged(&self, table: &TableDescriptor, key: &Key, (old, new): (&[Datum], &[Datum])) -> Vec<usize> {
        let large =
            self.locked.get(key).into_iter().flatten().filter_map(|(id, _)| table.columns.iter().position(|column| column.id == *id));
        large.filter(|at| crate::value::identical_rows(&old[*at..=*at], &new[*at..=*at])).collect()
    }
}

impl TableWriter {
    /// The columns in which a row has placeholders.
    pub(in crate::exec) fn unloaded_columns(&self, row: &[Datum], cx: &ExecContext<'_>) -> Vec<&ColumnDescriptor> {
        let Some(table) = self.relation.table().filter(|_| cx.state.written.large.has_placeholders) else { return Vec::new() };
        table.columns.iter().zip(row).filter(|(column, value)| is_placeholder(value, column.ty)).map(|(column, _)| column).collect()
    }

    /// Decodes a locked row with its large values, except for those that `like` lacks too.
    pub(in crate::exec) async fn decode_like(
        &self,
        key: &Key,
        mut row: Bytes,
        like: &[Datum],
        cx: &mut ExecContext<'_>,
    ) -> Result<Vec<Datum>> {
        let ids = self.unloaded_columns(like, cx).into_iter().map(|column| column.id);
        let unused = Unused::of_columns(table_of(&self.relation)?, ids);
        let outer = std::mem::replace(&mut cx.state.written.large.unused, unused);
        let loaded = cx.load_row(key, &mut row, &self.reader, true).await;
        cx.state.written.large.unused = outer;
        loaded.and_then(|()| self.decode(key, &row))
    }

    /// Replaces the placeholders in the locked row `old`, and in its `new` version.
    pub(in crate::exec) async fn load_placeholders(&self, old: &mut [Datum], new: &mut [Datum], cx: &mut ExecContext<'_>) -> Result<()> {
        let loaded = self.read_page(vec![self.primary_key(old)?], cx).await?.pop().unwrap_or_default();
        self.fill(old, &loaded).and_then(|()| self.fill(new, &loaded))
    }

    /// Takes as many of the first locked `rows` as fit a page, and replaces their placeholders.
    pub(in crate::exec) async fn take_loaded_page(
        &self,
        rows: &mut VecDeque<Vec<Datum>>,
        cx: &mut ExecContext<'_>,
    ) -> Result<Vec<Vec<Datum>>> {
        let keys = rows.iter().take(PAGE_ROWS).map(|row| self.primary_key(row)).collect::<Result<_>>()?;
        let loaded = self.read_page(keys, cx).await?;
        rows.drain(..loaded.len()).zip(loaded).map(|(mut row, loaded)| self.fill(&mut row, &loaded).map(|()| row)).collect()
    }

    /// The first of these locked rows, with one page of large values.
    async fn read_page(&self, keys: Vec<Key>, cx: &mut ExecContext<'_>) -> Result<Vec<Vec<Datum>>> {
        let lock = Some(Locking { strength: LockStrength::NoKeyUpdate, wait: cx.lock_wait(LockWait::Block(None)) });
        let mut got = cx.get(keys.iter().map(|key| Get { key: key.clone(), columns: Columns::All, lock }).collect()).await?;
        got.truncate(cx.answers_that_fit(&keys, &got, &self.reader)?);
        for (key, got) in keys.iter().zip(&got) {
            if matches!(got, Got::Value(Some(row)) if cx.state.written.large.have_changed(key, row)?) {
                return Err(already_modified("updated or deleted"));
            }
        }
        cx.load_answers(&keys, &mut got, &self.reader, true).await?;
        let decode = |(key, got): (&Key, Got)| match got {
            Got::Value(Some(row)) => self.decode(key, &row),
            _ => Err(already_modified("updated or deleted")),
        };
        keys.iter().zip(got).map(decode).collect()
    }

    fn fill(&self, row: &mut [Datum], loaded: &[Datum]) -> Result<()> {
        for ((column, value), loaded) in table_of(&self.relation)?.columns.iter().zip(row).zip(loaded) {
            if is_placeholder(value, column.ty) {
                *value = loaded.clone();
            }
        }
        Ok(())
    }
}
