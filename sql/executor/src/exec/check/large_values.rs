//! Large values: those whose chunks are missing or damaged, and chunks that no row refers to.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_storage::Key;
use meridian_storage::row::{ColumnValue, has_references, references};
use meridian_txn::api::{Columns, Get, Got};

use super::finding::{Damage, Problem};
use super::table::{CheckedTable, Pages};
use super::{Output, Pass};
use crate::catalog::large_values::{INDEX, parse_chunk_key};
use crate::error::Result;
use crate::exec::backfill::sorted::SortedEntries;
use crate::exec::context::ExecContext;
use crate::exec::large_values::chunks::{self, Stored};
use crate::exec::large_values::with_values;
use crate::types::Datum;

/// Puts its large values into a stored row. Returns the ids of the columns whose values are damaged, and are NULL now.
pub(super) async fn load(table: &CheckedTable, key: &Key, row: &mut Bytes, cx: &mut ExecContext<'_>) -> Result<Vec<u32>> {
    if !has_references(row) {
        return Ok(Vec::new());
    }
    let present = references(row)?.into_iter().filter(|(column, _)| table.descriptor().column(*column).is_some());
    let stored: Vec<Stored> = present.map(|(column, reference)| Stored { row: key.clone(), column, reference }).collect();
    let mut values = Box::pin(chunks::read(&stored, None, cx.txn, &cx.cancel)).await?;
    for (value, stored) in values.iter_mut().zip(&stored) {
        value.take_if(|value| chunks::reference_of(value).ok() != Some(stored.reference));
    }
    let columns = || stored.iter().map(|stored| stored.column).zip(&values);
    *row = with_values(row, columns().map(|(column, value)| (column, value.as_deref().map_or(ColumnValue::Null, ColumnValue::Bytes))))?;
    Ok(columns().filter(|(_, value)| value.is_none()).map(|(column, _)| column).collect())
}

/// Goes through the chunks, and looks up their rows. It needs no records.
pub(super) struct ChunksPass {
    table: Arc<CheckedTable>,
    pages: Pages,
    /// The row and column that were reported last.
    reported: Option<(Key, u32)>,
}

impl ChunksPass {
    pub fn new(table: &Arc<CheckedTable>) -> Self {
        ChunksPass { table: table.clone(), pages: table.entries(INDEX), reported: None }
    }
}

#[async_trait]
impl Pass for ChunksPass {
    fn read_row(&mut self, _: &Key, _: &mut [Datum], _: Output<'_>, _: &mut ExecContext<'_>) -> Result<()> {
        Ok(())
    }

    async fn compare(&mut self, _: &mut SortedEntries, found: &mut Vec<Damage>, cx: &mut ExecContext<'_>) -> Result<bool> {
        let Some(page) = self.pages.next(cx).await? else { return Ok(false) };
        let chunks: Vec<_> = page.iter().filter_map(|(key, _)| parse_chunk_key(self.table.descriptor(), key)).collect();
        let rows = cx.get(chunks.iter().map(|(row, ..)| Get { key: row.clone(), columns: Columns::All, lock: None }).collect()).await?;
        for ((row, column, number), got) in chunks.into_iter().zip(rows) {
            let of_row = if let Got::Value(Some(row)) = got { references(&row)? } else { Vec::new() };
            let is_referenced = of_row.iter().any(|(id, reference)| *id == column && number < chunks::count(*reference));
            if !is_referenced && self.reported.replace((row.clone(), column)) != Some((row.clone(), column)) {
                found.push(Damage { problem: Problem::OrphanedChunk { column }, row });
            }
        }
        Ok(true)
    }
}
