//! The table under check: its rows and index entries, read in key order.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};
use meridian_txn::api::{Columns, Scan};

use super::CHECK_STEP_ROWS;
use crate::catalog::descriptor::{IndexDescriptor, RelationDescriptor, TableDescriptor};
use crate::catalog::keys::{index_prefix, partition_prefix};
use crate::error::Result;
use crate::exec::context::{ExecContext, table_of};
use crate::exec::dml::index_calls::{satisfies, value_as};
use crate::exec::eval::{eval, eval_bool};
use crate::exec::scan::layout::{EntryReader, IndexLayout, index_of};
use crate::exec::walk::suspends;
use crate::plan::node::RowChecks;
use crate::types::Datum;

/// A table, or the part of it that belongs to one partition.
pub(super) struct CheckedTable {
    /// The relation that stores the rows: for a partition, the partitioned table at the top.
    pub relation: Arc<RelationDescriptor>,
    descriptor: TableDescriptor,
    pub primary: IndexLayout,
    /// The table's bound expressions.
    pub checks: Arc<RowChecks>,
    reader: EntryReader,
    /// The numbers of the partitions or regions to read, ascending. Keys under other numbers belong to dropped partitions and await deletion.
    numbers: Option<Vec<i32>>,
}

impl CheckedTable {
    /// `named` is a table or a partition.
    pub fn new(named: &Arc<RelationDescriptor>, cx: &ExecContext<'_>) -> Result<Arc<Self>> {
        let relation = match &named.partition {
            Some(of) => cx.relation(of.table)?,
            None => named.clone(),
        };
        let descriptor = table_of(&relation)?.clone();
        let primary = IndexLayout::new(&descriptor, &descriptor.primary)?;
        let columns: Vec<u32> = descriptor.columns.iter().map(|column| column.id).collect();
        let reader = primary.reader(&descriptor, &columns)?;
        let numbers = relation.divided().map(|divided| {
            let mut numbers = match divided.part(named.id) {
                Some(part) => part.numbers(),
                None => divided.leaves().into_iter().map(|(number, _)| number).collect(),
            };
            numbers.sort_unstable();
            numbers
        });
        let checks = cx.expressions.row_checks(&relation)?;
        Ok(Arc::new(CheckedTable { relation, descriptor, primary, checks, reader, numbers }))
    }

    pub fn descriptor(&self) -> &TableDescriptor {
        &self.descriptor
    }

    pub fn index(&self, id: u32) -> Result<&IndexDescriptor> {
        index_of(&self.descriptor, id)
    }

    /// Whether rows are stored by partition or region. The first column holds its number then, and every index begins with that column.
    pub fn is_divided(&self) -> bool {
        self.numbers.is_some()
    }

    pub fn rows(&self) -> Pages {
        self.entries(self.primary.id)
    }

    pub fn entries(&self, index: u32) -> Pages {
        let storage = self.descriptor.storage_id;
        let placed_like = if index == crate::catalog::large_values::INDEX { self.primary.id } else { index };
        if let Some(buckets) = self.index(placed_like).ok().and_then(|index| index.buckets) {
            return Pages(buckets.spans(&index_prefix(storage, index)).into());
        }
        Pages(match &self.numbers {
            Some(numbers) => numbers.iter().map(|number| Span::prefix(partition_prefix(storage, index, *number))).collect(),
            None => [Span::prefix(index_prefix(storage, index))].into(),
        })
    }

    /// Decodes a stored row.
    pub fn decode(&self, key: &[u8], value: &[u8]) -> Result<Vec<Datum>> {
        let mut row = Vec::with_capacity(self.reader.width);
        self.reader.read(key, value, &mut row)?;
        Ok(row)
    }

    /// The part of [`Self::prepare_for`] that calls functions of users. They run as the table's owner.
    pub(crate) async fn call_functions(&self, index: u32, row: &mut [Datum], cx: &mut ExecContext<'_>) -> Result<bool> {
        let (owner, keys) = (Some(self.relation.owner), &self.index(index)?.keys);
        if let Some((_, predicate)) = self.checks.predicates.iter().find(|(id, _)| *id == index)
            && !satisfies(owner, predicate, row, cx).await?
        {
            return Ok(false);
        }
        for (ordinal, expression) in &self.checks.generated {
            let column = &self.descriptor.columns[*ordinal];
            if column.index_expression && keys.iter().any(|key| key.column == column.id) && suspends(expression) {
                let value = value_as(owner, expression, row, cx).await?;
                row[*ordinal] = value;
            }
        }
        Ok(true)
    }

    /// Returns whether a row belongs in an index. If it does, the index's expressions are computed into the row, after [`Self::call_functions`].
    pub fn prepare_for(&self, layout: &IndexLayout, row: &mut [Datum], cx: &mut ExecContext<'_>) -> Result<bool> {
        if let Some((_, predicate)) = self.checks.predicates.iter().find(|(index, _)| *index == layout.id)
            && !suspends(predicate)
            && !eval_bool(predicate, row, &mut cx.eval())?
        {
            return Ok(false);
        }
        for (ordinal, expression) in &self.checks.generated {
            let column = &self.descriptor.columns[*ordinal];
            if column.index_expression && layout.holds(column.id) && !suspends(expression) {
                row[*ordinal] = eval(expression, row, &mut cx.eval())?;
            }
        }
        Ok(true)
    }

    /// The number of the partition or region that a row belongs in, if it is stored in another one. Negative: no partition accepts the row.
    pub fn misplaced(&self, row: &[Datum], cx: &mut ExecContext<'_>) -> Result<Option<i64>> {
        let Some((0, route)) = self.checks.generated.first().filter(|_| self.is_divided()) else { return Ok(None) };
        let number = eval(route, row, &mut cx.eval())?.as_i64();
        Ok(number.filter(|_| number != row[0].as_i64()))
    }
}

/// The spans that are left to read, in ascending order.
pub(super) struct Pages(VecDeque<Span>);

impl Pages {
    /// The next page of keys and values, which may be empty. `None` at the end.
    pub async fn next(&mut self, cx: &mut ExecContext<'_>) -> Result<Option<Vec<(Key, Bytes)>>> {
        let Some(span) = self.0.pop_front() else { return Ok(None) };
        let (direction, columns, limit_rows) = (Direction::Forward, Columns::All, CHECK_STEP_ROWS.get() as u64);
        let page = cx.scan(Scan { span, direction, columns, limit_rows, limit_bytes: 0, program: None, lock: None }).await?;
        if let Some(rest) = page.resume {
            self.0.push_front(rest);
        }
        Ok(Some(page.rows))
    }
}
