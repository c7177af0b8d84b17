//! What an UPDATE or a DELETE makes of one page of rows ([`super::page_writes`]).
//!
//! An entry that contains its row's primary key belongs to that row alone, so it can wait for the end of the statement. So can every entry that a DELETE
//! removes. The unique keys of an UPDATE are looked up and written page by page, in the order of the rows.

use std::sync::Arc;

use bytes::Bytes;
use meridian_storage::{Key, Version};
use meridian_txn::api::LockStrength;

use super::checks::{check_constraints, has_view_checks};
use super::delete::index_expressions;
use super::index_calls::computes_with_calls;
use super::sorted_writes::SortedWrites;
use super::update::Writing;
use super::writer::{Entry, PackWriter, TableWriter, UniqueKeys};
use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::context::{ExecContext, table_of};
use crate::exec::eval::{eval, eval_bool};
use crate::exec::monitor::{TableAccess, count_written};
use crate::exec::scan::unlocked_pages::PageFormat;
use crate::exec::{fk, large_values, walk};
use crate::plan::expr::Expr;
use crate::plan::node::{Node, Plan, RowChecks, Scan, Update};
use crate::types::Datum;

/// Bytes of the new rows of one page. After a page with more, the next ones have fewer rows.
const WRITTEN_BYTES_MAX: usize = 2 << 20;

/// The writes of one page, and what follows once they have succeeded.
#[derive(Default)]
pub(super) struct PageChange {
    pub writes: Vec<(Key, Option<Bytes>)>,
    pub rows: usize,
    /// Empty for a DELETE that needs only keys.
    old: RowBatch,
    /// Empty for a DELETE.
    new: RowBatch,
}

/// Changes the pages of one statement.
pub(super) struct PageWriter {
    writer: TableWriter,
    checks: Arc<RowChecks>,
    /// `None` for a DELETE.
    update: Option<UpdatedIndexes>,
    entries: SortedWrites,
    pub page_rows_max: u64,
    /// How the statement locks its rows.
    pub strength: LockStrength,
}

/// By layout, the secondary indexes whose entries an UPDATE may change.
struct UpdatedIndexes {
    unique: Vec<bool>,
    others: Vec<bool>,
    writing: Arc<Writing>,
}

impl UpdatedIndexes {
    /// `None`: the rows need locks of their own.
    fn of(update: &Update, writer: &TableWriter) -> Result<Option<Self>> {
        let writing = update.derived.get(|| Writing::new(update))?;
        let touched = |is_unique: bool| -> Vec<bool> {
            let layouts = writer.layouts.iter().zip(&writing.touched);
            layouts.map(|(layout, is_touched)| *is_touched && !layout.primary && layout.unique == is_unique).collect()
        };
        let (unique, others) = (touched(true), touched(false));
        // The writers of children lock a parent's unique entries.
        let changes_referenced_keys = writer.is_referenced() && unique.contains(&true);
        let suspends = walk::any_suspends(update.assignments.iter().map(|(_, value)| value)) || has_view_checks(&update.checks);
        Ok((!changes_referenced_keys && !suspends).then_some(UpdatedIndexes { unique, others, writing }))
    }
}

impl PageWriter {
    /// `None`: a trigger, a foreign key, a change stream or another part of the statement needs the rows one by one.
    pub fn new(plan: &Plan, scan: &Scan, cx: &mut ExecContext<'_>) -> Result<Option<Self>> {
        let (writer, table, state) = (TableWriter::new(&scan.table)?, table_of(&scan.table)?, &cx.state);
        let is_alone = state.writes_once && !state.written.tracks(scan.table.id) && !state.setting_order.can_change();
        let runs_statements = state.reentry.is_possible || state.reentry.calls_routines;
        let has_whole_rows = scan.columns.iter().eq(table.columns.iter().map(|column| &column.id));
        let is_streamed = writer.recorder(cx)?.is_some() || writer.keeps_images(cx);
        if !is_alone || runs_statements || !has_whole_rows || is_streamed || scan.table.by_row().is_some() || writer.has_building_index() {
            return Ok(None);
        }
        if writer.has_companions() {
            return Ok(None);
        }
        let strength = scan.lock.map_or(LockStrength::Update, |lock| lock.strength);
        let (checks, update) = match &plan.node {
            Node::Update(_) if strength == LockStrength::Update && !cx.kv.version().allows(Version::EXACT_BULK_LOCKS) => return Ok(None),
            Node::Update(update) => {
                let Some(indexes) = UpdatedIndexes::of(update, &writer)? else { return Ok(None) };
                (Arc::new(update.checks.clone()), Some(indexes))
            }
            _ if writer.is_referenced() || cx.functions.key_changes().is_some_and(|log| log.is_watched(scan.table.id)) => return Ok(None),
            _ => (index_expressions(&scan.table, cx)?, None),
        };
        let entries = SortedWrites::new(&writer.layouts, cx);
        Ok((!computes_with_calls(&checks)).then_some(PageWriter { writer, checks, update, entries, page_rows_max: u64::MAX, strength }))
    }

    /// Call before each page.
    pub async fn prepare(&self, cx: &mut ExecContext<'_>) -> Result<()> {
        if self.update.is_some() { self.writer.prepare(cx).await } else { cx.spill_writes().await }
    }

    /// The change of a page, which has no effect yet. `None`: it is left to the ordinary operator.
    pub fn change(
        &mut self,
        entries: Vec<(Key, Bytes)>,
        format: &PageFormat,
        filter: Option<&Expr>,
        plan: &Plan,
        cx: &mut ExecContext<'_>,
    ) -> Result<Option<PageChange>> {
        if entries.iter().any(|(_, value)| format.has_large_values(value)) {
            return Ok(None);
        }
        let needs_rows = self.update.is_some() || self.writer.layouts.len() > 1 || filter.is_some();
        let old = RowBatch::with_capacity(self.writer.reader.width, if needs_rows { entries.len() } else { 0 });
        let mut change = PageChange { writes: Vec::with_capacity(entries.len()), old, ..PageChange::default() };
        for (key, value) in entries {
            if needs_rows {
                format.decode(&key, &value, &mut change.old)?;
            }
            match filter {
                Some(filter) if !eval_bool(filter, change.old.row(change.old.len - 1), &mut cx.eval())? => {
                    change.old.truncate(change.old.len - 1);
                }
                _ => change.writes.push((key, None)),
            }
        }
        change.rows = change.writes.len();
        match &plan.node {
            Node::Update(update) => self.assign(update, change, cx),
            _ => Ok(Some(change)),
        }
    }

    /// Adds the new versions to a change that has the keys and the old versions of its rows.
    fn assign(&mut self, update: &Update, mut change: PageChange, cx: &mut ExecContext<'_>) -> Result<Option<PageChange>> {
        let Some(UpdatedIndexes { writing, .. }) = &self.update else { return Ok(None) };
        let (primary, mut values, mut buffer) = (&self.writer.layouts[0], PackWriter::default(), Vec::new());
        change.new = change.old.clone();
        let width = change.new.width;
        for ((old, new), (key, _)) in change.old.rows().zip(change.new.datums.chunks_mut(width)).zip(&change.writes) {
            for (ordinal, (_, value)) in writing.ordinals.iter().zip(&update.assignments) {
                new[*ordinal] = eval(value, old, &mut cx.eval())?;
            }
            check_constraints(&update.table, &update.checks, new, cx)?;
            buffer.clear();
            primary.put_value(new, &mut buffer);
            let split = large_values::split_new_row(key, &buffer, &self.writer.large_columns)?;
            if split.is_some_and(|split| !split.chunks.is_empty()) || writing.moves && primary.key(new)? != *key {
                return Ok(None);
            }
            self.writer.append_xmin(&mut buffer, cx)?;
            values.push(&[], &buffer);
            if values.size() > WRITTEN_BYTES_MAX {
                self.page_rows_max = (change.rows as u64 / 2).max(1);
                return Ok(None);
            }
        }
        let values = values.finish();
        change.writes.iter_mut().zip(values.entries()).for_each(|((_, written), (_, value))| *written = Some(value));
        Ok(Some(change))
    }

    /// Takes the index entries and the constraint checks of a page that is written.
    pub async fn note_written(&mut self, change: PageChange, cx: &mut ExecContext<'_>) -> Result<()> {
        cx.state.affected += change.rows as u64;
        let Some(indexes) = &self.update else {
            count_written(self.writer.relation.id, TableAccess::Delete, change.rows, cx);
            let entries = &mut self.entries;
            let mut rows = change.old.rows().filter(|_| self.writer.layouts.len() > 1);
            return rows.try_for_each(|row| self.writer.visit_keys(row, 1, &self.checks, cx, |index, key| entries.push(index, key, None)));
        };
        let rows = || change.old.rows().zip(change.new.rows());
        if indexes.unique.contains(&true) {
            self.change_unique_keys(&change, &indexes.unique, cx).await?;
        } else {
            count_written(self.writer.relation.id, TableAccess::Update, change.rows, cx);
        }
        for (old, new) in rows().filter(|_| indexes.others.contains(&true)) {
            let [before, after] = self.entries_of([old, new], &indexes.others, cx)?;
            self.entries.push_difference(&before, &after)?;
        }
        rows().try_for_each(|(old, new)| fk::note_update(&self.writer.relation, old, new, cx))?;
        fk::check_many_early(cx).await
    }

    fn entries_of(&self, [old, new]: [&[Datum]; 2], indexes: &[bool], cx: &mut ExecContext<'_>) -> Result<[Vec<Entry>; 2]> {
        Ok([self.writer.entries_after(old, &self.checks, indexes, cx)?, self.writer.entries_after(new, &self.checks, indexes, cx)?])
    }

    async fn change_unique_keys(&self, change: &PageChange, indexes: &[bool], cx: &mut ExecContext<'_>) -> Result<()> {
        let rows = change.old.rows().zip(change.new.rows());
        let entries = rows.map(|(old, new)| self.entries_of([old, new], indexes, cx)).collect::<Result<Vec<_>>>()?;
        let moved = entries.iter().flat_map(|[before, after]| self.writer.keys_to_learn(before, after)).collect();
        let mut known = UniqueKeys::default();
        self.writer.learn(moved, &mut known, cx).await?;
        let mut changes = entries.into_iter().zip(change.new.rows());
        changes.try_for_each(|([before, after], new)| self.writer.change(&before, new, after, &mut known, cx))
    }

    /// Writes the secondary entries of all pages.
    pub async fn finish(self, cx: &mut ExecContext<'_>) -> Result<()> {
        self.entries.write(cx).await
    }
}
