//! What an UPDATE or a DELETE makes of one page of rows ([`super::page_writes`]).
//!
//! The rows themselves are computed first, and sent. All their other effects follow once the page is known to be written.

use std::sync::Arc;

use bytes::Bytes;
use meridian_storage::Key;
use meridian_txn::api::LockStrength;

use super::checks::has_view_checks;
use super::delete::index_expressions;
use super::effects::{Change, Driver, RowRules};
use super::entry_arena::EntryArena;
use super::pipeline::LockedKeys;
use super::sink::Sink;
use super::sorted_writes::SortedWrites;
use super::update::Writing;
use super::writer::TableWriter;
use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::context::{ExecContext, table_of};
use crate::exec::eval::{eval, eval_bool};
use crate::exec::monitor::{TableAccess, count_written};
use crate::exec::scan::unlocked_pages::PageFormat;
use crate::exec::{fk, large_values, walk};
use crate::plan::expr::Expr;
use crate::plan::node::{Node, Plan, RowChecks, Scan, Update};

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
    update: Option<Arc<Writing>>,
    /// By layout, the secondary indexes whose entries the statement may change.
    indexes: Vec<bool>,
    entries: SortedWrites,
    pub page_rows_max: u64,
    /// How the statement locks its rows.
    pub strength: LockStrength,
}

fn rules<'a>(writer: &'a TableWriter, checks: &'a RowChecks, indexes: &'a [bool]) -> RowRules<'a> {
    RowRules { indexes: Some(indexes), ..RowRules::new(writer, checks, Driver::Batches) }
}

impl PageWriter {
    /// `None`: the statement or its effects need the rows one by one.
    pub fn new(plan: &Plan, scan: &Scan, cx: &mut ExecContext<'_>) -> Result<Option<Self>> {
        let (writer, table, state) = (TableWriter::new(&scan.table)?, table_of(&scan.table)?, &cx.state);
        let is_alone = state.writes_once && !state.written.tracks(scan.table.id) && !state.setting_order.can_change();
        let runs_statements = state.reentry.is_possible || state.reentry.calls_routines;
        let has_whole_rows = scan.columns.iter().eq(table.columns.iter().map(|column| &column.id));
        let (checks, update, assignments) = match &plan.node {
            Node::Update(update) => {
                (Arc::new(update.checks.clone()), Some(update.derived.get(|| Writing::new(update))?), Some(&update.assignments[..]))
            }
            _ => (index_expressions(&scan.table, cx)?, None, None),
        };
        let suspends = has_view_checks(&checks) || walk::any_suspends(assignments.into_iter().flatten().map(|(_, value)| value));
        let is_touched = |at: usize| at != 0 && update.as_ref().is_none_or(|writing| writing.touched[at]);
        let indexes: Vec<bool> = (0..writer.layouts.len()).map(is_touched).collect();
        let strength = scan.lock.map_or(LockStrength::Update, |lock| lock.strength);
        let is_plain = is_alone && has_whole_rows && !runs_statements && !suspends;
        if !is_plain || !rules(&writer, &checks, &indexes).allows_pages(assignments, strength, cx) {
            return Ok(None);
        }
        let entries = SortedWrites::new(&writer.layouts, cx);
        Ok(Some(PageWriter { writer, checks, update, indexes, entries, page_rows_max: u64::MAX, strength }))
    }

    /// Call before each page.
    pub async fn prepare(&self, cx: &mut ExecContext<'_>) -> Result<()> {
        if self.update.is_some() { self.writer.prepare(cx).await } else { cx.spill_writes().await }
    }

    /// The change of a page, which has no effect yet. `None`: it is left to the ordinary operator.
    pub async fn change(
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
        let needs_rows =
            self.update.is_some() || filter.is_some() || rules(&self.writer, &self.checks, &self.indexes).delete_has_effects(cx)?;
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
            Node::Update(update) => self.assign(update, change, cx).await,
            _ => Ok(Some(change)),
        }
    }

    /// Adds the new versions to a change that has the keys and the old versions of its rows.
    async fn assign(&mut self, update: &Update, mut page: PageChange, cx: &mut ExecContext<'_>) -> Result<Option<PageChange>> {
        let Some(writing) = &self.update else { return Ok(None) };
        let (rules, primary) = (rules(&self.writer, &self.checks, &self.indexes), &self.writer.layouts[0]);
        let (mut arena, mut bytes, width) = (EntryArena::default(), 0, page.old.width);
        page.new = page.old.clone();
        for (at, (key, written)) in page.writes.iter_mut().enumerate() {
            let (old, new) = (page.old.row(at), &mut page.new.datums[at * width..][..width]);
            for (ordinal, (_, value)) in writing.ordinals.iter().zip(&update.assignments) {
                new[*ordinal] = eval(value, old, &mut cx.eval())?;
            }
            rules.check(&mut Change::update(old, new), cx).await?;
            let value = arena.value(0, primary, new);
            let split = large_values::split_new_row(key, &value, &self.writer.large_columns)?;
            if split.is_some_and(|split| !split.chunks.is_empty()) || writing.moves && primary.key(new)? != *key {
                return Ok(None);
            }
            bytes += written.insert(self.writer.with_xmin(value, cx)?).len();
            if bytes > WRITTEN_BYTES_MAX {
                self.page_rows_max = (page.rows as u64 / 2).max(1);
                return Ok(None);
            }
        }
        Ok(Some(page))
    }

    /// Applies the other effects of a page that is written.
    pub async fn note_written(&mut self, mut page: PageChange, cx: &mut ExecContext<'_>) -> Result<()> {
        cx.state.affected += page.rows as u64;
        if page.old.is_empty() {
            count_written(self.writer.relation.id, TableAccess::Delete, page.rows, cx);
            return Ok(());
        }
        let (rules, mut locked) = (rules(&self.writer, &self.checks, &self.indexes), LockedKeys::default());
        let mut new = page.new.datums.chunks_mut(page.old.width);
        let mut changes: Vec<Change<'_>> = page.old.rows().map(|old| Change::new(Some(old), new.next())).collect();
        rules.compute(&mut changes, None, cx).await?;
        rules.lock(&mut changes, &mut locked, cx).await?;
        let mut sink = Sink::Page { known: &mut locked.known, sorted: &mut self.entries, is_delete: self.update.is_none() };
        changes.iter_mut().try_for_each(|change| rules.apply(change, &mut sink, cx))?;
        fk::check_many_early(cx).await
    }

    /// Writes the secondary entries of all pages.
    pub async fn finish(self, cx: &mut ExecContext<'_>) -> Result<()> {
        self.entries.write(cx).await
    }
}
