//! All entries of a new index in key order. Fragments sort those of a large table, and the gateway all others.

use bytes::Bytes;
use meridian_clock::thresholds::AUTO_FRAGMENT_ROWS;
use meridian_storage::Key;

use super::sorted::{EntrySorter, SortedEntries};
use super::{Filling, rows_of};
use crate::error::Result;
use crate::exec::context::ExecContext;
use crate::exec::fragment::{DistributedBuild, MergedEntries, Popped, Progress};
use crate::exec::ingest::stored_bytes;
use crate::exec::monitor;
use crate::exec::scan::layout::WireLayout;
use crate::plan::expr::Expr;
use crate::plan::node::{Node, Plan, RowChecks};

enum Source {
    Sorted(SortedEntries),
    Merged(Box<MergedEntries>),
}

/// The owner calls [`Self::release`] in the end.
pub(super) struct IndexEntries<'f> {
    filling: &'f Filling<'f>,
    checks: &'f RowChecks,
    source: Source,
    /// Entries below this key are left out.
    from: Key,
    /// The key of the last entry that was returned.
    pub last: Key,
    /// All entries, and those of them that are left out.
    pub total: u64,
    pub skipped: u64,
}

/// Sets the rows that `pg_stat_progress_create_index` shows.
fn show_rows_read(rows: u64, cx: &ExecContext<'_>) {
    if let Some(monitor) = cx.functions.monitor() {
        monitor.advance(|progress| progress.rows_read = rows);
    }
}

impl<'f> IndexEntries<'f> {
    /// The entries of a sorter that has got all rows.
    pub(crate) fn of_sorter(filling: &'f Filling<'f>, checks: &'f RowChecks, sorter: EntrySorter) -> Result<Self> {
        let (from, total, skipped) = (sorter.from.clone(), sorter.added, sorter.dropped);
        Ok(IndexEntries { filling, checks, source: Source::Sorted(sorter.finish()?), from, last: Key::new(), total, skipped })
    }

    /// Reads all rows, and sorts their entries from the key `from` on.
    pub async fn read(
        filling: &'f Filling<'f>,
        checks: &'f RowChecks,
        from: Key,
        progress: Progress<'_>,
        cx: &mut ExecContext<'_>,
    ) -> Result<Self> {
        let rows = filling.indexed_rows(checks);
        if let Some(build) = rows.as_ref().and_then(|(plan, layout)| DistributedBuild::new(plan, layout.clone(), cx)) {
            // The estimate may be that of an empty table.
            let rows_max = AUTO_FRAGMENT_ROWS.get() as u64;
            if cx.catalog.expected_rows(filling.writer.relation.id).unwrap_or(0) < rows_max
                && let Some(sorter) = filling.sort_here(checks, from.clone(), rows_max, progress, cx).await?
            {
                return Self::of_sorter(filling, checks, sorter);
            }
            if let Some(merged) = Box::pin(build.run(from.clone(), progress, cx)).await? {
                progress(merged.scanned_rows);
                show_rows_read(merged.scanned_rows, cx);
                let (total, skipped, source) = (merged.added, merged.dropped, Source::Merged(Box::new(merged)));
                return Ok(IndexEntries { filling, checks, source, from, last: Key::new(), total, skipped });
            }
            show_rows_read(0, cx);
        }
        Self::read_here(filling, checks, from, progress, cx).await
    }

    async fn read_here(
        filling: &'f Filling<'f>,
        checks: &'f RowChecks,
        from: Key,
        progress: Progress<'_>,
        cx: &mut ExecContext<'_>,
    ) -> Result<Self> {
        let sorter = filling.sort_here(checks, from, u64::MAX, progress, cx).await?;
        Self::of_sorter(filling, checks, sorter.ok_or_else(|| crate::error::SqlError::internal("a table has too many rows"))?)
    }

    /// The next entries, of about `bytes_max` in the store; none at the end. `23505` if two rows share a unique key.
    pub async fn portion(&mut self, bytes_max: usize, cx: &mut ExecContext<'_>) -> Result<Vec<(Key, Bytes)>> {
        let (mut portion, mut bytes) = (Vec::new(), 0);
        while bytes < bytes_max {
            let popped = match &mut self.source {
                Source::Sorted(entries) => entries.next()?.map_or(Popped::End, |(key, value)| Popped::Entry(key, value)),
                Source::Merged(entries) => entries.pop()?,
            };
            match popped {
                Popped::End => break,
                Popped::NeedsFetch => Box::pin(self.fetch(cx)).await?,
                Popped::Entry(key, value) if key == self.last => self.filling.refuse_duplicate(&key, &value, cx)?,
                Popped::Entry(key, value) => {
                    bytes += stored_bytes(&key, &value);
                    self.last = key.clone();
                    portion.push((key, value));
                }
            }
        }
        monitor::count_index_entries(portion.len(), cx);
        Ok(portion)
    }

    /// E4: if a node is lost, the gateway sorts the entries that have not been returned.
    async fn fetch(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        let Source::Merged(entries) = &mut self.source else { return Ok(()) };
        if entries.fetch(cx).await? {
            return Ok(());
        }
        entries.release().await;
        let from = self.from.clone().max(self.last.clone());
        self.source = Self::read_here(self.filling, self.checks, from, &mut |_| {}, cx).await?.source;
        // The last key comes again, so that a duplicate of it is found.
        match &mut self.source {
            Source::Sorted(entries) if !self.last.is_empty() => entries.next().map(drop),
            _ => Ok(()),
        }
    }

    pub async fn release(self) {
        if let Source::Merged(entries) = self.source {
            entries.release().await;
        }
    }
}

impl Filling<'_> {
    /// `None`: the table has more than `rows_max` rows.
    async fn sort_here(
        &self,
        checks: &RowChecks,
        from: Key,
        rows_max: u64,
        progress: Progress<'_>,
        cx: &mut ExecContext<'_>,
    ) -> Result<Option<EntrySorter>> {
        let (mut sorter, mut rows_read) = (EntrySorter::new(self.layout().common_prefix().len(), cx), 0);
        sorter.from = from;
        let mut goes_on = |rows: usize, _| {
            rows_read += rows as u64;
            progress(rows_read);
            rows_read <= rows_max
        };
        let has_all = self.entries(checks, (&mut sorter, &mut goes_on), cx).await?;
        Ok(has_all.then_some(sorter))
    }

    /// A plan that returns the indexed columns of the indexed rows, and the layout for those. `None`: only the gateway can compute the entries.
    fn indexed_rows(&self, checks: &RowChecks) -> Option<(Plan, WireLayout)> {
        let (columns, layout, predicate) = (&self.table.columns, self.layout(), self.predicate(checks));
        if layout.unique && layout.keys.iter().any(|key| crate::exec::dml::unique_values::needs_check(columns[key.ordinal].ty)) {
            return None;
        }
        let held: Vec<usize> = (0..columns.len()).filter(|at| layout.holds(columns[*at].id)).collect();
        let wire = layout.to_wire(&held)?;
        let of_held = rows_of(&self.writer.relation, held.iter().map(|at| columns[*at].id).collect()).ok()?;
        if predicate.is_none() && !held.iter().any(|at| columns[*at].index_expression) {
            return Some((of_held, wire));
        }
        let mut input = rows_of(&self.writer.relation, columns.iter().map(|column| column.id).collect()).ok()?;
        if let Node::Scan(scan) = &mut input.node {
            scan.filter = predicate.cloned();
        }
        let value = |at: &usize| match columns[*at].index_expression {
            true => checks.generated.iter().find(|(ordinal, _)| ordinal == at).map(|(_, expr)| expr.clone()),
            false => Some(Expr::Column { ordinal: *at, ty: columns[*at].ty }),
        };
        let exprs = held.iter().map(value).collect::<Option<_>>()?;
        Some((Plan { node: Node::Project { input: Box::new(input), exprs }, ..of_held }, wire))
    }
}
