//! Writes the [`markers`] of rows that change streams need.

use super::writer::TableWriter;
use crate::catalog::colocation::ordinary_key;
use crate::catalog::replication::{is_publishable, markers};
use crate::error::Result;
use crate::exec::context::ExecContext;
use crate::exec::monitor::SessionMonitor;
use crate::types::Datum;

impl TableWriter {
    /// Tells change streams that the row at `old_key` is updated to `row`. As in PostgreSQL, a move to another partition is no update for them.
    pub(super) fn mark_key_change(&self, old_key: &[u8], row: &[Datum], cx: &mut ExecContext<'_>) -> Result<()> {
        if !markers::are_needed(&cx.catalog, self.relation.database) {
            return Ok(());
        }
        let primary = &self.layouts[0];
        let mut partition = primary.prefix.clone();
        if let Some(number) = primary.keys.first().filter(|_| self.relation.partitioned.is_some()) {
            number.encode(&row[number.ordinal], &mut partition)?;
        }
        if ordinary_key(old_key).starts_with(&partition) {
            cx.txn.delete(markers::of_row(old_key, markers::KEY_LEFT))?;
            cx.txn.delete(markers::of_row(&primary.key(row)?, markers::KEY_TAKEN))?;
        }
        Ok(())
    }

    /// Whether a delete may leave images, and so needs the large values of its rows.
    pub(in crate::exec) fn keeps_images(&self, cx: &ExecContext<'_>) -> bool {
        markers::are_needed(&cx.catalog, self.relation.database)
            && cx.functions.monitor().is_some_and(|monitor| monitor.has_inserted(self.relation.id))
            && is_publishable(&cx.catalog, &self.relation)
    }

    /// Call before `rows` are deleted. A row that this transaction has inserted leaves no version, so a stream needs its image.
    pub(super) fn keep_images(&self, rows: &[&[Datum]], cx: &mut ExecContext<'_>) -> Result<()> {
        if !self.keeps_images(cx) {
            return Ok(());
        }
        for row in rows {
            let key = self.primary_key(row)?;
            if cx.txn.own_write(&key).is_some() || cx.txn.may_have_spilled(&key) {
                let image = cx.functions.monitor().map_or(0, SessionMonitor::next_image);
                markers::of_image(&key, image, &self.layouts[0].value(row)).try_for_each(|marker| cx.txn.delete(marker))?;
            }
        }
        Ok(())
    }
}
