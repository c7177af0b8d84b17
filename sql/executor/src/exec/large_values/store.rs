//! Takes the large values out of rows that are written, and deletes the chunks that no row refers to any more.

use bytes::Bytes;
use meridian_storage::Key;
use meridian_storage::row::{ColumnValue, Reference, RowReader, replace_columns};
use meridian_txn::api::Expect;

use super::{PLACEHOLDER, References, chunks, inline_bytes_max};
use crate::error::{Result, SqlError};
use crate::exec::context::{ExecContext, kv_error};

/// A row without its large values.
#[derive(Default)]
pub(in crate::exec) struct Split {
    pub(crate) row: Vec<u8>,
    /// The chunks that the row did not have before.
    pub(crate) chunks: Vec<(Key, Bytes)>,
    references: References,
}

fn find(references: &[(u32, Reference)], column: u32) -> Option<Reference> {
    references.iter().find(|(id, _)| *id == column).map(|(_, reference)| *reference)
}

/// `columns`: those whose values may be stored apart. `before`: the references of the row that this one replaces.
fn split(key: &[u8], row: &[u8], columns: &[u32], before: &[(u32, Reference)]) -> Result<Split> {
    let mut split = Split::default();
    for column in RowReader::new(row) {
        let (id, value) = column?;
        let reference = match value {
            _ if !columns.contains(&id) => continue,
            ColumnValue::Bytes(value) if value.len() > inline_bytes_max() => {
                let reference = chunks::reference_of(value)?;
                if find(before, id) != Some(reference) {
                    for (number, chunk) in (0..).zip(chunks::encode(value, reference)) {
                        split.chunks.push((chunks::key(key, id, number)?, chunk));
                    }
                }
                reference
            }
            value if value == PLACEHOLDER => find(before, id).ok_or_else(|| SqlError::internal("a large value was not loaded"))?,
            _ => continue,
        };
        split.references.push((id, reference));
    }
    split.row = replace_columns(row, &[], &split.references)?;
    Ok(split)
}

/// Splits the row of a bulk load. `None`: it stays as it is.
#[inline]
pub(in crate::exec) fn split_new_row(key: &[u8], row: &[u8], columns: &[u32]) -> Result<Option<Split>> {
    (row.len() > inline_bytes_max()).then(|| split(key, row, columns, &[])).transpose()
}

/// Buffers the changes of chunks for a row that is about to be written, and returns the row to write. `is_new`: no row has its key.
#[inline]
pub(in crate::exec) fn store(key: &Key, row: Bytes, is_new: bool, columns: &[u32], cx: &mut ExecContext<'_>) -> Result<Bytes> {
    let large = &mut cx.state.written.large;
    if row.len() <= inline_bytes_max() && large.locked.is_empty() && !large.has_placeholders {
        return Ok(row);
    }
    // A nested statement may have deleted the row that this one has locked, with its chunks.
    let before = large.locked.remove(key).filter(|_| !is_new).unwrap_or_default();
    if before.is_empty() && !large.has_placeholders && columns.is_empty() {
        return Ok(row);
    }
    let Split { row, chunks, references } = split(key, &row, columns, &before)?;
    chunks.into_iter().try_for_each(|(key, chunk)| cx.put(key, chunk, Expect::AsRead))?;
    delete_chunks(key, &before, &references, cx)?;
    Ok(row.into())
}

/// Deletes the chunks of the values `before` that those `after` do not replace.
fn delete_chunks(row: &Key, before: &[(u32, Reference)], after: &[(u32, Reference)], cx: &mut ExecContext<'_>) -> Result<()> {
    for (column, reference) in before {
        for number in find(after, *column).map_or(0, chunks::count)..chunks::count(*reference) {
            cx.txn.delete(chunks::key(row, *column, number)?).map_err(kv_error)?;
        }
    }
    Ok(())
}

impl ExecContext<'_> {
    /// Deletes the chunks of the locked row at `key`, if there is one.
    #[inline]
    pub(in crate::exec) fn delete_large_values(&mut self, key: &Key) -> Result<()> {
        let locked = &mut self.state.written.large.locked;
        match (!locked.is_empty()).then(|| locked.remove(key)).flatten() {
            Some(before) => delete_chunks(key, &before, &[], self),
            None => Ok(()),
        }
    }
}
