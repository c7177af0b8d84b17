//! `WITHOUT OVERLAPS` and foreign keys with a `PERIOD`.
//!
//! A key `WITHOUT OVERLAPS` is an exclusion constraint ([`super::exclude`]) that also refuses empty periods. A child is satisfied if the
//! parents with its other key values cover its period together.
//!
//! **(P1) No commit leaves a child uncovered.** A child's writer locks the parent rows that it counts on `FOR SHARE`, and counts only what it
//! has read under that lock. A parent's writer holds its row before it looks for children, so it sees every child that has counted on the
//! row. It then checks those children in the same way, which locks the parents that remain.

use std::sync::Arc;

use meridian_clock::controls::Control;
use meridian_clock::thresholds::PERIOD_PAGE_ROWS;
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};
use meridian_txn::api::{Columns, Get, Got, Isolation, KvError, LockStrength, LockWait, Locking, RetryCause, Scan};

use super::{Check, FOREIGN_KEY_BATCH, ForeignKey, ParentChange, children, is_enforced, values_of};
use crate::catalog::descriptor::{IndexDescriptor, PARTITION_NUMBER, RelationDescriptor, TableDescriptor};
use crate::catalog::partition::{holder, lineage};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::context::{ExecContext, table_of};
use crate::exec::eval::eval;
use crate::exec::scan::layout::{EntryReader, IndexLayout};
use crate::exec::scan::span_pages::SpanPages;
use crate::exec::value;
use crate::types::range::{Multirange, Range};
use crate::types::{DataType, Datum};

/// How often the parents of one child are read again because another transaction has changed one of them.
const READS_MAX: usize = 16;

/// The ranges of a range or multirange.
pub(crate) fn ranges_of(period: &Datum) -> &[Range] {
    match period {
        Datum::Range(range) if !range.is_empty() => std::slice::from_ref(&**range),
        Datum::Multirange(multirange) => &multirange.ranges,
        _ => &[],
    }
}

fn overlap(a: &Datum, b: &Datum) -> bool {
    ranges_of(a).iter().any(|a| ranges_of(b).iter().any(|b| a.overlaps(b)))
}

/// `23514` for a new row with an empty period in a key.
pub(super) fn refuse_empty_period(
    relation: &RelationDescriptor,
    table: &TableDescriptor,
    row: &[Datum],
    cx: &ExecContext<'_>,
) -> Result<()> {
    let has_row = |index: &IndexDescriptor| {
        index.only.as_ref().is_none_or(|only| lineage(relation, holder(&cx.catalog, relation, row.first()).id).contains(&only.relation))
    };
    for key in table.indexes.iter().filter(|index| index.without_overlaps && has_row(index)).filter_map(|index| index.keys.last()) {
        let mut columns = table.columns.iter().zip(row);
        if let Some((column, _)) =
            columns.find(|(column, period)| column.id == key.column && !period.is_null() && ranges_of(period).is_empty())
        {
            let name = &holder(&cx.catalog, relation, row.first()).name;
            let message = format!("empty WITHOUT OVERLAPS value found in column \"{}\" in relation \"{name}\"", column.name);
            return Err(SqlError::new(SqlState::CHECK_VIOLATION, message));
        }
    }
    Ok(())
}

/// Notes the checks for parents that were deleted or have another key.
pub(super) fn note_parents(
    parent: &RelationDescriptor,
    key: &ForeignKey,
    changes: &[&ParentChange],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let (descriptor, table) = (key.descriptor()?, table_of(parent)?);
    let primary = IndexLayout::new(table, &table.primary)?;
    for change in changes {
        let values = values_of(table, &descriptor.referenced_columns, &change.old);
        let stays =
            change.new.as_ref().is_some_and(|new| value::identical_rows(&values, &values_of(table, &descriptor.referenced_columns, new)));
        if stays || values.iter().any(Datum::is_null) || !is_enforced(descriptor, parent, &change.old, cx) {
            continue;
        }
        if cx.pace.isolation == Isolation::ReadCommitted {
            cx.txn.row_locks().require_unbroken(&primary.key(&change.old)?);
        }
        // No child refers to what its columns cannot hold.
        if super::actions::to_child_types(key, std::slice::from_ref(&values), cx).is_ok() {
            cx.state.checks.checks.push(Check::NoChildren { key: key.clone(), values });
        }
    }
    Ok(())
}

/// The position of the first of these former parent keys that has left a child uncovered.
pub(super) async fn still_needed(key: &ForeignKey, former: &[Vec<Datum>], cx: &mut ExecContext<'_>) -> Result<Option<usize>> {
    let (columns, child) = (&key.descriptor()?.columns, table_of(&key.child)?);
    let period = columns.len() - 1;
    for (batch, some) in former.chunks(FOREIGN_KEY_BATCH.get()).enumerate() {
        let groups: Vec<Vec<Datum>> = some.iter().map(|values| values[..period].to_vec()).collect();
        let rows = children::rows_by(key, &columns[..period], &groups, None, cx).await?;
        let parent_of = |own: &[Datum]| {
            some.iter().position(|old| value::equal_rows(&old[..period], &own[..period]) && overlap(&old[period], &own[period]))
        };
        let affected: Vec<Vec<Datum>> =
            rows.iter().map(|row| values_of(child, columns, row)).filter(|own| parent_of(own).is_some()).collect();
        if let Some(at) = uncovered(key, &affected, cx).await?.first() {
            return Ok(parent_of(&affected[*at]).map(|at| batch * FOREIGN_KEY_BATCH.get() + at));
        }
    }
    Ok(None)
}

/// The positions of the child keys whose periods are not covered. The parents of the others stay locked.
pub(super) async fn uncovered(key: &ForeignKey, keys: &[Vec<Datum>], cx: &mut ExecContext<'_>) -> Result<Vec<usize>> {
    let relation = cx.relation(key.descriptor()?.referenced_table)?;
    let parents = ParentRows::new(key, &relation)?;
    let mut missing = Vec::new();
    cx.txn.begin_statement();
    for (at, values) in keys.iter().enumerate() {
        cx.cancel.go_on().await?;
        if !parents.cover(values, cx).await? {
            missing.push(at);
        }
    }
    Ok(missing)
}

/// Reads the rows of the referenced table by its key.
struct ParentRows<'a> {
    key: &'a ForeignKey,
    relation: &'a Arc<RelationDescriptor>,
    index: IndexLayout,
    primary: IndexLayout,
    /// Reads the period and the primary key from an entry of the index.
    entry: EntryReader,
    /// Reads the referenced columns from a row.
    row: EntryReader,
}

/// A parent as the index has it.
struct Parent {
    row: Key,
    period: Datum,
}

impl<'a> ParentRows<'a> {
    fn new(key: &'a ForeignKey, relation: &'a Arc<RelationDescriptor>) -> Result<Self> {
        let (referenced, table) = (&key.descriptor()?.referenced_columns, table_of(relation)?);
        let fits = |index: &&IndexDescriptor| index.is_temporal_key_over(referenced);
        let index = table.indexes.iter().find(fits).ok_or_else(|| SqlError::internal("a PERIOD without its key"))?;
        let (index, primary) = (IndexLayout::new(table, index)?, IndexLayout::new(table, &table.primary)?);
        let columns: Vec<u32> = referenced.last().copied().into_iter().chain(table.primary.keys.iter().map(|key| key.column)).collect();
        Ok(ParentRows { key, relation, entry: index.reader(table, &columns)?, row: primary.reader(table, referenced)?, index, primary })
    }

    /// A row of the parent with the values of a child's key, and with the number of its partition. `None`: no parent can have them.
    fn row_with(&self, values: &[Datum], cx: &mut ExecContext<'_>) -> Result<Option<Vec<Datum>>> {
        let (descriptor, table, child) = (self.key.descriptor()?, table_of(self.relation)?, table_of(&self.key.child)?);
        let mut row = vec![Datum::Null; table.columns.len()];
        for ((referenced, own), value) in descriptor.referenced_columns.iter().zip(&descriptor.columns).zip(values) {
            let Some(at) = table.columns.iter().position(|column| column.id == *referenced) else { continue };
            let to = table.columns[at].ty.stored();
            row[at] = match child.column(*own).map(|column| column.ty.stored()).filter(|from| *from != to) {
                None => value.clone(),
                Some(from) => match value::cast(value.clone(), from, to, -1, false, &mut cx.eval().functions) {
                    Ok(value) => value,
                    Err(_) => return Ok(None),
                },
            };
        }
        if table.column(PARTITION_NUMBER).is_some()
            && let Some((ordinal, number)) = cx.row_checks(self.relation)?.generated.first()
        {
            row[*ordinal] = eval(number, &row, &mut cx.eval())?;
        }
        Ok(Some(row))
    }

    /// The parents with the key values of `row` whose periods overlap `period`.
    async fn overlapping(&self, row: &[Datum], period: &Datum, cx: &mut ExecContext<'_>) -> Result<Vec<Parent>> {
        let mut group = self.index.prefix.clone();
        for part in &self.index.keys[..self.index.keys.len() - 1] {
            value::encode_key(&row[part.ordinal], part.ty, part.descending, part.nulls_first, &mut group)?;
        }
        let (mut found, mut memory) = (Vec::new(), cx.memory.reservation());
        let (span, columns, direction, limit_rows) =
            (Span::prefix(group), self.entry.dependency(), Direction::Forward, PERIOD_PAGE_ROWS.get());
        let mut pages = SpanPages::all([Scan { span, direction, columns, limit_rows, limit_bytes: 0, program: None, lock: None }]);
        while let Some((_, page)) = pages.next(cx).await? {
            for (key, value) in &page.rows {
                let mut entry = Vec::with_capacity(self.entry.width);
                self.entry.read(key, value, &mut entry)?;
                if overlap(&entry[0], period) {
                    memory.require(value::row_size(&entry), "A foreign key with a PERIOD")?;
                    found.push(Parent { row: self.primary.key_of_values(&entry[1..])?, period: entry.swap_remove(0) });
                }
            }
        }
        Ok(found)
    }

    /// Locks parents. Returns the key of the first one that is no longer as the index had it.
    async fn lock(&self, parents: &[Parent], row: &[Datum], cx: &mut ExecContext<'_>) -> Result<Option<Key>> {
        let mut expected = values_of(table_of(self.relation)?, &self.key.descriptor()?.referenced_columns, row);
        let lock = Some(Locking { strength: LockStrength::Share, wait: cx.lock_wait(LockWait::Block(None)) });
        let lock = lock.filter(|_| !Control::PeriodLocks.is_off());
        let mut got = cx.get(parents.iter().map(|parent| Get { key: parent.row.clone(), columns: Columns::All, lock }).collect()).await?;
        let keys: Vec<&Key> = parents.iter().map(|parent| &parent.row).collect();
        cx.load_answers(keys, &mut got, &self.row, lock.is_some()).await?;
        for (parent, got) in parents.iter().zip(got) {
            let mut present = Vec::with_capacity(self.row.width);
            if let Got::Value(Some(value)) = got {
                self.row.read(&parent.row, &value, &mut present)?;
            }
            expected.pop();
            expected.push(parent.period.clone());
            if present.is_empty() || !value::equal_rows(&present, &expected) {
                return Ok(Some(parent.row.clone()));
            }
        }
        Ok(None)
    }

    /// Whether parents cover the period of a child with these key values.
    async fn cover(&self, values: &[Datum], cx: &mut ExecContext<'_>) -> Result<bool> {
        let (Some(row), Some(period)) = (self.row_with(values, cx)?, values.last()) else { return Ok(false) };
        let mut reads = 0;
        loop {
            let parents = self.overlapping(&row, period, cx).await?;
            let Some(key) = self.lock(&parents, &row, cx).await? else {
                let ranges = parents.iter().flat_map(|parent| ranges_of(&parent.period)).cloned().collect();
                let covered = Multirange::new(DataType::ANYMULTIRANGE, ranges)?;
                return Ok(!parents.is_empty() && ranges_of(period).iter().all(|range| covered.contains(range)));
            };
            reads += 1;
            if reads == READS_MAX || cx.pace.isolation != Isolation::ReadCommitted {
                return Err(KvError::Retry { cause: RetryCause::ChangedBeforeLock, key, columns: Vec::new(), other: None }.into());
            }
            cx.txn.begin_statement();
        }
    }
}
