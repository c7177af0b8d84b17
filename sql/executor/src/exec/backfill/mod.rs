//! Filling a new index.
//!
//! ```text
//!   all rows, in the order in which they lie ──▶ their entries ──▶ sorted ──▶ written in the order of the index, many a step
//! ```
//! [`fill`] does that online, beside those who change rows. Writers already maintain the index, readers do not use it yet, and nothing is locked.
//! `meridian_txn`'s `leaseholder::bulk::fill` explains why the two cannot disagree: an entry is written only if nobody has touched its key since the snapshot
//! in which its row was read. In a unique index, the key may have been touched for the sake of another row. The rows of such entries are read once more,
//! some at a time, in transactions that lock them ([`try_backfill_rows`]).
//!
//! [`fill_inside`] fills an index in the transaction that makes it. Nobody else maintains that index, so the rows must be the same when the transaction
//! commits: the transaction locks the table.

mod centroids;
mod companions;
mod entries;
mod inside;
mod online;
pub mod sorted;

use std::sync::Arc;

use bytes::Bytes;
use meridian_storage::{Key, Span};
use meridian_txn::api::{Columns, Expect, Get, Got, LockStrength, LockWait, Locking};

pub use self::centroids::train_codebook;
pub use self::companions::{IndexWriters, build_companions};
pub use self::inside::{fill_if_small, fill_inside};
pub use self::online::{FillState, fill, resume_fill};
use self::sorted::EntrySorter;
use super::context::{ExecContext, table_of};
use super::dml::describe::key_text;
use super::dml::effects::{Driver, RowRules};
use super::dml::writer::{Entry, TableWriter, UniqueKeys};
use super::scan::ScanOperator;
use super::scan::layout::{EntryReader, IndexLayout, index_of};
use super::{Operator, cancel, fk};
use crate::catalog::descriptor::{IndexDescriptor, RelationDescriptor, TableDescriptor};
use crate::catalog::partition::{holder, index_name};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::dml::unique_values;
use crate::plan::expr::Expr;
use crate::plan::node::{Derived, Extent, Node, OutputColumn, Plan, RowChecks, Scan, within_partitions};
use crate::types::Datum;

/// Where all rows of a table are that is not co-located.
pub(crate) fn table_span(table: &RelationDescriptor) -> Result<Span> {
    let descriptor = table_of(table)?;
    Ok(Span::prefix(IndexLayout::new(descriptor, &descriptor.primary)?.prefix_without_shard().to_vec()))
}

/// An index that is being filled.
struct Filling<'t> {
    table: &'t TableDescriptor,
    index: &'t IndexDescriptor,
    writer: TableWriter,
    /// Its place among the layouts.
    at: usize,
    /// By layout, whether it is this index.
    is_filled: Vec<bool>,
    /// From entries to the primary key.
    row: EntryReader,
}

impl<'t> Filling<'t> {
    fn new(relation: &'t Arc<RelationDescriptor>, index: u32) -> Result<Self> {
        let table = table_of(relation)?;
        let (index, writer) = (index_of(table, index)?, TableWriter::new(relation)?);
        let at = writer.layouts.iter().position(|l| l.id == index.id).ok_or_else(|| SqlError::internal("the new index is gone"))?;
        let primary: Vec<u32> = table.primary.keys.iter().map(|k| k.column).collect();
        let row = writer.layouts[at].reader(table, &primary)?;
        let is_filled = (0..writer.layouts.len()).map(|other| other == at).collect();
        Ok(Filling { table, index, writer, at, is_filled, row })
    }

    fn layout(&self) -> &IndexLayout {
        &self.writer.layouts[self.at]
    }

    fn predicate<'c>(&self, checks: &'c RowChecks) -> Option<&'c Expr> {
        checks.predicates.iter().find(|(id, _)| *id == self.index.id).map(|(_, predicate)| predicate)
    }

    fn rules<'a>(&'a self, checks: &'a RowChecks) -> RowRules<'a> {
        RowRules { indexes: Some(&self.is_filled), ..RowRules::new(&self.writer, checks, Driver::IndexBuild) }
    }

    /// Gives `sorter` the entries of all rows. `checks`: the table's bound expressions, the predicate of a partial index and expressions in keys among them.
    /// `goes_on` gets the rows of each batch and the bytes of all entries so far. Returns whether it has let all rows be read.
    async fn entries(
        &self,
        checks: &RowChecks,
        (sorter, goes_on): (&mut EntrySorter, &mut (dyn FnMut(usize, usize) -> bool + Send)),
        cx: &mut ExecContext<'_>,
    ) -> Result<bool> {
        let layout = self.layout();
        let predicate = self.predicate(checks);
        let computed = self.table.columns.iter().any(|c| c.index_expression && layout.holds(c.id));
        // Expressions may be of any columns.
        let (all, rules) = (computed || predicate.is_some(), self.rules(checks));
        let wanted: Vec<usize> = (0..self.table.columns.len()).filter(|at| all || layout.holds(self.table.columns[*at].id)).collect();
        let columns = wanted.iter().map(|at| self.table.columns[*at].id).collect();
        let plan = rows_of(&self.writer.relation, columns)?;
        let Node::Scan(scan) = &plan.node else { return Err(SqlError::internal("no scan")) };
        let mut operator = ScanOperator::new(scan);
        let mut row = vec![Datum::Null; self.table.columns.len()];
        while let Some(batch) = operator.next(&plan, cx).await? {
            if !goes_on(batch.len, sorter.kept_bytes) {
                return Ok(false);
            }
            for read in batch.rows() {
                wanted.iter().zip(read).for_each(|(at, datum)| row[*at] = datum.clone());
                let indexed = rules.indexed(&row, cx).await?;
                if !indexed.is_in(self.at) {
                    continue;
                }
                let row = indexed.values;
                if layout.unique {
                    layout.keys.iter().try_for_each(|key| unique_values::check_key(&row[key.ordinal]))?;
                }
                if layout.terms.is_empty() {
                    sorter.push_entry(layout, &row)?;
                    continue;
                }
                // Terms of long texts take their time.
                cancel::check()?;
                for key in layout.term_keys(&row)? {
                    sorter.push(|out| {
                        out.extend_from_slice(&key);
                        Ok(out.len())
                    })?;
                }
            }
        }
        Ok(true)
    }

    /// `23505` for the second entry with this key, if the index is unique.
    fn refuse_duplicate(&self, key: &Key, value: &Bytes, cx: &ExecContext<'_>) -> Result<()> {
        if !self.layout().unique {
            return Ok(());
        }
        let columns: Vec<u32> = self.index.keys.iter().map(|k| k.column).collect();
        let mut values = Vec::with_capacity(columns.len());
        self.layout().reader(self.table, &columns)?.read(key, value, &mut values)?;
        Err(self.duplicated(&values, cx))
    }

    fn duplicated(&self, values: &[Datum], cx: &ExecContext<'_>) -> SqlError {
        let holder = holder(&cx.catalog, &self.writer.relation, values.first());
        let name = index_name(holder, self.index);
        SqlError::new(SqlState::UNIQUE_VIOLATION, format!("could not create unique index \"{name}\""))
            .row_detail(key_text(holder.id, self.table, self.index, values).map(|key| format!("Key {key} is duplicated.")))
            .of_relation(&cx.catalog, holder)
            .constraint(name)
    }

    /// The key of the row that an entry is of.
    fn row_of(&self, (key, value): &(Key, Bytes)) -> Result<Key> {
        let damaged = || SqlError::new(SqlState::DATA_CORRUPTED, format!("an entry of index \"{}\" is damaged", self.index.name));
        self.layout().row_of_entry((key, value), &self.row, &self.writer.layouts[0]).ok_or_else(damaged)
    }
}

/// A scan of some columns of all rows of a table.
fn rows_of(relation: &Arc<RelationDescriptor>, columns: Vec<u32>) -> Result<Plan> {
    let table = table_of(relation)?;
    let column = |id: &u32| {
        let column = table.column(*id)?;
        Some(OutputColumn { name: column.name.clone(), ty: column.ty, typmod: column.typmod, origin: None })
    };
    let output = columns.iter().filter_map(column).collect();
    let scan = Scan {
        table: relation.clone(),
        index: table.primary.id,
        ranges: within_partitions(relation, Vec::new()),
        reverse: false,
        columns,
        fetch_primary: false,
        filter: None,
        limit: None,
        aggregate: None,
        lock: None,
        partitions: None,
        search: None,
        extent: Extent::Whole,
        derived: Derived::default(),
    };
    Ok(Plan { node: Node::Scan(Box::new(scan)), columns: output, rows: 0.0, cost: 0.0, guarantees: None })
}

/// Writes the entries of some rows that a new index does not have yet. `23505` if two rows share a unique key.
///
/// Rows are locked (`SHARE`): one changed or deleted at the same time would otherwise leave an entry behind that nobody removes.
pub async fn backfill_rows(
    table: &Arc<RelationDescriptor>,
    index: u32,
    checks: &RowChecks,
    keys: &[Key],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let filling = Filling::new(table, index)?;
    let lock = Locking { strength: LockStrength::Share, wait: cx.lock_wait(LockWait::Block(None)) };
    let got = lock_keys(keys, lock, cx).await?;
    let entries = entries_of_answers(&filling, keys, &got, checks, cx).await?;
    write_missing(&filling, entries, cx).await
}

/// [`backfill_rows`] without a wait while it holds a lock: a writer of the table could be chosen as the victim of that deadlock.
/// If a row or an entry is busy, it writes nothing and returns that key. It does wait for a single row, so that a busy row is indexed in the end.
pub async fn try_backfill_rows(
    table: &Arc<RelationDescriptor>,
    index: u32,
    checks: &RowChecks,
    keys: &[Key],
    cx: &mut ExecContext<'_>,
) -> Result<Option<Key>> {
    let filling = Filling::new(table, index)?;
    let first_busy = |keys: &[Key], got: &[Got]| keys.iter().zip(got).find(|(_, got)| **got == Got::Skipped).map(|(key, _)| key.clone());
    let wait = if keys.len() == 1 { cx.lock_wait(LockWait::Block(None)) } else { LockWait::SkipLocked };
    let got = lock_keys(keys, Locking { strength: LockStrength::Share, wait }, cx).await?;
    if let Some(busy) = first_busy(keys, &got) {
        return Ok(Some(busy));
    }
    let entries = entries_of_answers(&filling, keys, &got, checks, cx).await?;
    let unique = unique_keys(&entries);
    let got = lock_keys(&unique, Locking { strength: LockStrength::Update, wait: LockWait::SkipLocked }, cx).await?;
    if let Some(busy) = first_busy(&unique, &got) {
        return Ok(Some(busy));
    }
    write_missing(&filling, entries, cx).await.map(|()| None)
}

async fn lock_keys(keys: &[Key], lock: Locking, cx: &mut ExecContext<'_>) -> Result<Vec<Got>> {
    cx.get(keys.iter().map(|key| Get { key: key.clone(), columns: Columns::All, lock: Some(lock) }).collect()).await
}

/// The rows that a locking read of `keys` has found.
async fn decode_rows(writer: &TableWriter, keys: &[Key], mut got: Vec<Got>, cx: &mut ExecContext<'_>) -> Result<Vec<Vec<Datum>>> {
    cx.load_answers(keys, &mut got, &writer.reader, true).await?;
    let values = keys.iter().zip(got).filter_map(|(key, got)| if let Got::Value(Some(value)) = got { Some((key, value)) } else { None });
    values.map(|(key, value)| writer.decode(key, &value)).collect()
}

/// For each row, the values of its key in the new index if that is unique, and its entries.
type IndexedRows = Vec<(Vec<Datum>, Vec<Entry>)>;

/// [`entries_of`] the rows that a locking read of `keys` has found. It loads their large values a page at a time.
async fn entries_of_answers(
    filling: &Filling<'_>,
    mut keys: &[Key],
    mut got: &[Got],
    checks: &RowChecks,
    cx: &mut ExecContext<'_>,
) -> Result<IndexedRows> {
    let mut entries = Vec::with_capacity(keys.len());
    while !got.is_empty() {
        let count = cx.answers_that_fit(keys, got, &filling.writer.reader)?;
        let rows = decode_rows(&filling.writer, &keys[..count], got[..count].to_vec(), cx).await?;
        entries.extend(entries_of(filling, &rows, checks, cx).await?);
        (keys, got) = (&keys[count..], &got[count..]);
    }
    Ok(entries)
}

async fn entries_of(filling: &Filling<'_>, rows: &[Vec<Datum>], checks: &RowChecks, cx: &mut ExecContext<'_>) -> Result<IndexedRows> {
    let (mut entries, rules) = (Vec::with_capacity(rows.len()), filling.rules(checks));
    let unique_columns: Vec<u32> = filling.index.keys.iter().filter(|_| filling.layout().unique).map(|k| k.column).collect();
    for row in rows {
        let row = rules.indexed(row, cx).await?;
        if !row.is_in(filling.at) {
            continue;
        }
        let (values, of_row) = (fk::values_of(filling.table, &unique_columns, &row.values), rules.effects(None, Some(&row), None)?.after);
        values.iter().try_for_each(unique_values::check_key)?;
        entries.push((values, of_row));
        // Terms of long texts take their time.
        cx.cancel.go_on().await?;
    }
    Ok(entries)
}

fn unique_keys(entries: &IndexedRows) -> Vec<Key> {
    entries.iter().flat_map(|(_, of_row)| of_row).filter(|entry| entry.unique).map(|entry| entry.key.clone()).collect()
}

/// Writes the entries that the index lacks.
async fn write_missing(filling: &Filling<'_>, entries: IndexedRows, cx: &mut ExecContext<'_>) -> Result<()> {
    let mut known = UniqueKeys::default();
    filling.writer.learn(unique_keys(&entries), &mut known, cx).await?;
    for (values, of_row) in entries {
        for entry in of_row {
            if entry.unique {
                match known.get(&entry.key) {
                    // Written already by the writer of the row: the value names the primary key, so equal values mean the same row.
                    Some(Some(value)) if *value == entry.value => continue,
                    Some(Some(_)) => return Err(filling.duplicated(&values, cx)),
                    _ => {}
                }
                known.insert(entry.key.clone(), Some(entry.value.clone()));
            }
            cx.put(entry.key, entry.value, Expect::AsRead)?;
        }
    }
    Ok(())
}
