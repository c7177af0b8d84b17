//! Writes the [`markers`] of rows that change streams need.

use meridian_storage::Key;

use super::writer::TableWriter;
use crate::catalog::colocation::ordinary_key;
use crate::catalog::replication::{is_publishable, markers};
use crate::error::Result;
use crate::exec::context::{ExecContext, kv_error};
use crate::exec::monitor::SessionMonitor;
use crate::types::Datum;

fn mark_event(key: &[u8], kind: u8, row: &[u8], cx: &mut ExecContext<'_>) -> Result<()> {
    let number = cx.functions.monitor().map_or(1, SessionMonitor::next_row_event);
    markers::of_event(key, number, kind, row).try_for_each(|marker| cx.txn.delete(marker).map_err(kv_error))
}

fn may_have_written(key: &Key, cx: &ExecContext<'_>) -> bool {
    cx.txn.status().own_write(key).is_some() || cx.txn.status().may_have_spilled(key)
}

impl TableWriter {
    fn needs_markers(&self, cx: &ExecContext<'_>) -> bool {
        markers::are_needed(&cx.catalog, self.relation.database) && is_publishable(&cx.catalog, &self.relation)
    }

    /// Call after `RowIdentity::mark_if_replaced` for a row that is inserted at `key`.
    pub(super) fn mark_insert(&self, key: &Key, cx: &mut ExecContext<'_>) -> Result<()> {
        if self.needs_markers(cx) && cx.txn.status().own_write(&markers::of_replacement(key)).is_some() {
            mark_event(key, markers::INSERTED, &[], cx)?;
        }
        Ok(())
    }

    /// Call before the row `old` leaves `key` for that of `row`. As in PostgreSQL, a move to another partition is a delete and an insert for a stream.
    pub(super) fn mark_key_change(&self, key: &Key, old: &[Datum], row: &[Datum], cx: &mut ExecContext<'_>) -> Result<()> {
        if let Some(monitor) = cx.functions.monitor() {
            monitor.note_new_key(self.relation.id);
        }
        if !self.needs_markers(cx) {
            return Ok(());
        }
        let primary = &self.layouts[0];
        let mut partition = primary.prefix_without_shard().to_vec();
        if let Some(number) = primary.keys.first().filter(|_| self.relation.partitioned.is_some()) {
            number.encode(&row[number.ordinal], &mut partition)?;
        }
        let (gone, come) = match ordinary_key(key).starts_with(&partition) {
            true => (markers::KEY_LEFT, markers::KEY_TAKEN),
            false => (markers::DELETED, markers::INSERTED),
        };
        let image = (self.keeps_images(cx) && may_have_written(key, cx)).then(|| primary.value(old));
        mark_event(key, gone, &image.unwrap_or_default(), cx)?;
        mark_event(&primary.key(row)?, come, &[], cx)
    }

    /// Whether a row that goes may leave its value in markers. The statement must then read its large values.
    pub(in crate::exec) fn keeps_images(&self, cx: &ExecContext<'_>) -> bool {
        self.needs_markers(cx) && cx.functions.monitor().is_some_and(|monitor| monitor.has_new_keys(self.relation.id))
    }

    /// Call before `row` is deleted. A row that this transaction has put at its key leaves no version, so a stream needs its image.
    pub(super) fn keep_image(&self, row: &[Datum], cx: &mut ExecContext<'_>) -> Result<()> {
        if !self.keeps_images(cx) {
            return Ok(());
        }
        let key = self.primary_key(row)?;
        if may_have_written(&key, cx) { mark_event(&key, markers::DELETED, &self.layouts[0].value(row), cx) } else { Ok(()) }
    }
}
