//! Passes each change of a published table to the session's recorder, in the order of the writes.

use std::sync::Arc;

use meridian_storage::Key;

use super::writer::TableWriter;
use crate::catalog::replication::markers;
use crate::error::Result;
use crate::exec::context::{ExecContext, table_of};
use crate::types::Datum;

/// The change of one row within one table or partition. Rows have all columns of the descriptor.
pub struct RowChange<'r> {
    /// The stored key of the new row, or else of the old one.
    pub key: Key,
    /// `None` for an insert.
    pub old: Option<&'r [Datum]>,
    /// `None` for a delete.
    pub new: Option<&'r [Datum]>,
    /// The positions of the large values that an update leaves alone.
    pub unchanged: Vec<usize>,
}

/// Records the changes of one table for change streams.
pub trait TableRecorder: Send + Sync {
    /// Whether rows that are updated or deleted must have their large values.
    fn needs_old_values(&self) -> bool;
    /// Appends a change to the transaction's records.
    fn record(&self, change: &RowChange<'_>, cx: &mut ExecContext<'_>) -> Result<()>;
}

impl TableWriter {
    /// Schema changes record nothing of the rows that they rewrite.
    pub(super) fn recorder(&self, cx: &ExecContext<'_>) -> Result<Option<Arc<dyn TableRecorder>>> {
        let newest = cx.functions.newer_catalog().unwrap_or(&cx.catalog);
        if cx.state.triggers.is_internal || !markers::are_needed(newest, self.relation.database) {
            return Ok(None);
        }
        cx.functions.table_recorder(&cx.catalog, self.relation.id)
    }

    /// See [`TableRecorder::needs_old_values`]. An error shows when the change is recorded.
    pub(in crate::exec) fn records_old_values(&self, cx: &ExecContext<'_>) -> bool {
        !self.large_columns.is_empty() && self.recorder(cx).ok().flatten().is_some_and(|recorder| recorder.needs_old_values())
    }

    /// Whether a row that is deleted must have its large values.
    pub(in crate::exec) fn needs_deleted_values(&self, cx: &ExecContext<'_>) -> bool {
        self.keeps_images(cx) || self.records_old_values(cx)
    }

    /// Call before the row is written. As in PostgreSQL, a move to another partition is a delete and an insert.
    pub(super) fn record(&self, old: Option<&[Datum]>, new: Option<&[Datum]>, cx: &mut ExecContext<'_>) -> Result<()> {
        let (Some(recorder), Some(row)) = (self.recorder(cx)?, new.or(old)) else { return Ok(()) };
        let unchanged = match old.zip(new) {
            Some((before, after)) if self.changes_partition(before, after) => {
                return self.record(old, None, cx).and_then(|()| self.record(None, new, cx));
            }
            Some(rows) if !self.large_columns.is_empty() => {
                cx.state.written.large.unchanged(table_of(&self.relation)?, &self.primary_key(rows.0)?, rows)
            }
            _ => Vec::new(),
        };
        recorder.record(&RowChange { key: self.primary_key(row)?, old, new, unchanged }, cx)
    }

    /// Whether a stream shows the column that names a row's region.
    pub(super) fn shows_region(&self) -> bool {
        let column = self.relation.by_row().and_then(|by_row| self.relation.table()?.column(by_row.column));
        column.is_some_and(|column| !column.hidden)
    }

    /// Whether two written versions of a row lie in different partitions.
    pub(super) fn changes_partition(&self, old: &[Datum], new: &[Datum]) -> bool {
        let (Some(partitioned), Some(Datum::Int4(from)), Some(Datum::Int4(to))) = (&self.relation.partitioned, old.first(), new.first())
        else {
            return false;
        };
        from != to && partitioned.leaf(*from).map(|part| part.relation) != partitioned.leaf(*to).map(|part| part.relation)
    }
}
