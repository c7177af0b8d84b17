//! Ingests the entries of all indexes of one table, and reports the first row with a duplicate key.

use std::collections::VecDeque;
use std::time::Duration;

use meridian_storage::Key;
use meridian_storage::row::{ColumnValue, references};
use meridian_txn::api::span_config::span_config_key;
use meridian_txn::api::{KvError, LoadTarget};

use super::index_entries::{Batch, Duplicate, IndexEntries};
use crate::catalog::locality::of_relation;
use crate::error::{Result, SqlError};
use crate::exec::backfill::sorted::EntrySorter;
use crate::exec::context::{ExecContext, kv_error, table_of};
use crate::exec::copy::at_line;
use crate::exec::dml::describe::unique_violation;
use crate::exec::dml::sink::EntryList;
use crate::exec::dml::writer::TableWriter;
use crate::exec::large_values::with_values;

/// Sorted batches that are kept to name a duplicate which a leaseholder finds: more than can be in flight.
const RECENT_BATCHES: usize = 3;
/// How long a load waits for the ranges of its storage.
const PLACEMENT_WAIT: Duration = Duration::from_secs(5);

pub(in crate::exec) struct SortedLoad {
    prefix: Key,
    /// One for each layout of the table, and then that of its large values.
    indexes: Vec<IndexEntries>,
    /// The line of the last row, or else its number.
    position: u64,
    has_lines: bool,
    /// The load will fail, and needs no more rows.
    has_duplicate: bool,
}

impl SortedLoad {
    pub async fn begin(writer: &TableWriter, target: &LoadTarget, cx: &mut ExecContext<'_>) -> Result<Self> {
        cx.cancel.run(cx.txn.bulk_writes().begin_ingest(target)).await?.map_err(kv_error)?;
        place(writer, &target.prefix, cx).await?;
        // Chunks lie where their rows do.
        let layouts = writer.layouts.iter().chain(writer.layouts.first());
        let sorters = layouts.map(|layout| EntrySorter::for_writer(layout.common_prefix().len(), writer.layouts.len(), cx));
        let indexes = sorters.map(IndexEntries::new).collect();
        Ok(SortedLoad { prefix: target.prefix.clone(), indexes, position: 0, has_lines: false, has_duplicate: false })
    }

    /// Takes the entries of one row out of `lists`. `true`: [`Self::flush`] is due.
    pub fn push(&mut self, line: Option<u64>, writer: &TableWriter, lists: &mut [EntryList]) -> Result<bool> {
        (self.position, self.has_lines) = (line.unwrap_or(self.position + 1), line.is_some());
        for (at, (index, list)) in self.indexes.iter_mut().zip(lists).enumerate() {
            list.bytes = 0;
            for (key, value) in list.entries.drain(..) {
                self.has_duplicate |= index.push(key, value, self.position)? && is_unique(writer, at);
            }
        }
        Ok(self.has_duplicate || self.indexes.iter().any(IndexEntries::is_full))
    }

    /// Sends the full batches of ascending entries.
    pub async fn flush(&mut self, writer: &TableWriter, cx: &mut ExecContext<'_>) -> Result<()> {
        if self.has_duplicate {
            return self.finish(writer, cx).await.and(Err(SqlError::internal("a load has lost a duplicate key")));
        }
        for index in &mut self.indexes {
            if index.is_full() {
                cx.cancel.run(cx.txn.bulk_writes().ingest(&self.prefix, index.take_ascending()?)).await?.map_err(kv_error)?;
            }
        }
        Ok(())
    }

    /// Sends all other entries, and waits until they are stored.
    pub async fn finish(&mut self, writer: &TableWriter, cx: &mut ExecContext<'_>) -> Result<()> {
        let mut recent = VecDeque::new();
        let duplicate = match self.send_sorted(writer, &mut recent, cx).await {
            Ok(None) => return Ok(()),
            Ok(Some(duplicate)) => duplicate,
            Err(error) => refused_entry(&error, &recent).ok_or(error)?,
        };
        let error = violation(writer, &duplicate, cx).unwrap_or_else(|| kv_error(KvError::KeyExists { key: duplicate.key }));
        Err(at_line(error, &writer.relation, self.has_lines.then_some(duplicate.position)))
    }

    /// After a duplicate it sends nothing, and only looks for an earlier one.
    async fn send_sorted(
        &mut self,
        writer: &TableWriter,
        recent: &mut VecDeque<Batch>,
        cx: &mut ExecContext<'_>,
    ) -> Result<Option<Duplicate>> {
        let mut first: Option<Duplicate> = None;
        for (at, index) in std::mem::take(&mut self.indexes).into_iter().enumerate() {
            if first.is_some() && !is_unique(writer, at) {
                continue;
            }
            let mut sorted = index.finish()?;
            while let Some(batch) = sorted.next()? {
                cx.cancel.go_on().await?;
                let found = sorted.duplicate.take().filter(|_| is_unique(writer, at));
                first = first.into_iter().chain(found).min_by_key(|duplicate| duplicate.position);
                if first.is_none() {
                    recent.truncate(RECENT_BATCHES - 1);
                    recent.push_front(batch.clone());
                    cx.cancel.run(cx.txn.bulk_writes().ingest(&self.prefix, batch.entries)).await?.map_err(kv_error)?;
                }
            }
        }
        if first.is_none() {
            cx.cancel.run(cx.txn.bulk_writes().finish_ingest(&self.prefix)).await?.map_err(kv_error)?;
        }
        Ok(first)
    }
}

/// Stores the span configurations of the table's new storage ahead of the commit, so that its files need not move afterwards. Confined ranges
/// are in place already. For the others this only saves work, so the load goes on if it fails.
async fn place(writer: &TableWriter, prefix: &Key, cx: &mut ExecContext<'_>) -> Result<()> {
    let is_new = |start: &Vec<u8>| start.starts_with(prefix) && matches!(cx.txn.status().own_write(&span_config_key(start)), Some(Some(_)));
    let configs = of_relation(&cx.catalog, writer.relation.id).into_iter().filter(|(start, _)| is_new(start));
    let configs: Vec<_> = configs.map(|(start, config)| (Key::from(start), config)).collect();
    if !configs.is_empty() {
        _ = cx.cancel.run(Box::pin(meridian_txn::prepare(&cx.kv, &configs, PLACEMENT_WAIT))).await?;
    }
    Ok(())
}

/// Equal keys of any other index belong to rows with one primary key.
fn is_unique(writer: &TableWriter, index: usize) -> bool {
    writer.layouts.get(index).is_some_and(|layout| layout.unique || layout.primary)
}

/// The sorted entry whose key had left in an ascending batch.
fn refused_entry(error: &SqlError, recent: &VecDeque<Batch>) -> Option<Duplicate> {
    let Some(KvError::KeyExists { key }) = error.kv() else { return None };
    recent.iter().find_map(|batch| {
        let at = batch.entries.binary_search_by(|(other, _)| other.cmp(key)).ok()?;
        Some(Duplicate { position: batch.positions[at], key: key.clone(), value: batch.entries[at].1.clone() })
    })
}

/// `23505`. `None`: the entry does not give its values back.
fn violation(writer: &TableWriter, Duplicate { key, value, .. }: &Duplicate, cx: &ExecContext<'_>) -> Option<SqlError> {
    let table = table_of(&writer.relation).ok()?;
    let (index, layout) = table.kept_indexes().zip(&writer.layouts).find(|(_, layout)| layout.has_key(key))?;
    let large = references(value).unwrap_or_default().into_iter().map(|(column, _)| (column, ColumnValue::Null));
    let (columns, mut values): (Vec<u32>, _) = (index.keys.iter().map(|key| key.column).collect(), Vec::new());
    let value = if layout.primary { with_values(value, large).ok()? } else { value.clone() };
    layout.reader(table, &columns).ok()?.read(key, &value, &mut values).ok()?;
    Some(unique_violation(&cx.catalog, &writer.relation, index, &values))
}
