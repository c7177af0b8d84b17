//! Reads or locks the only row of a scan.

use bytes::Bytes;
use meridian_storage::Key;
use meridian_txn::api::{Columns, Get, Got, Locking};

use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::context::ExecContext;
use crate::exec::dml::written_rows::{may_be_written_later, written_later};
use crate::exec::eval::eval;
use crate::exec::fk::global_parents::ParentWriter;
use crate::exec::monitor::count_scan;
use crate::exec::scan::layout::EntryReader;
use crate::exec::scan::{Access, ScanOperator, name_relation};
use crate::exec::{Operator as _, subquery, walk};
use crate::plan::expr::Expr;
use crate::plan::node::{Extent, Plan, Scan};
use crate::types::Datum;

/// Bytes that are reserved for each column of a key.
const KEY_COLUMN_BYTES: usize = 10;

/// A scan that gives one row at most.
pub(super) enum TableRead {
    Key(Box<PointRead>),
    /// It reads the first row of a range; or it locks a row only if that passes a filter, or through a secondary index, whose entry may change during the wait.
    Scan,
}

impl TableRead {
    /// `None`: the scan may give several rows, or has a subquery.
    pub fn of(scan: &Scan) -> Option<Self> {
        let [range] = &scan.ranges[..] else { return None };
        let bounds = range.lower.iter().chain(&range.upper).map(|bound| &bound.0);
        let is_plain = scan.aggregate.is_none() && scan.search.is_none() && matches!(scan.extent, Extent::Whole) && !range.elsewhere;
        if !is_plain || walk::any_suspends(range.equal.iter().chain(bounds).chain(&scan.filter)) {
            return None;
        }
        let access = Access::new(scan).ok()?;
        let is_equality = range.lower.is_none() && range.upper.is_none() && range.null_equal.is_empty() && !range.has_lists();
        let is_point = is_equality && access.layout.unique && range.equal.len() == access.layout.keys.len();
        if is_point && (scan.lock.is_none() || access.layout.primary && scan.filter.is_none()) {
            return Some(TableRead::Key(Box::new(PointRead { columns: access.reader.dependency(), access })));
        }
        // A long search for the first match is the work of operators, which settle its filter first.
        let is_first = scan.filter.is_none() && matches!(scan.limit, Some(Expr::Const { value: Datum::Int8(1), .. }));
        (is_point || is_first).then_some(TableRead::Scan)
    }

    /// The scan's columns of the row, if there is one. `plan` is the node of `scan`.
    pub async fn row(&self, plan: &Plan, scan: &Scan, cx: &mut ExecContext<'_>) -> Result<Option<Vec<Datum>>> {
        let TableRead::Key(read) = self else { return Box::pin(first_row(plan, scan, cx)).await };
        let mut row = read.find(scan, cx).await.map_err(|error| name_relation(error, &scan.table.name));
        if let (Some(filter), Ok(Some(found))) = (&scan.filter, &mut row) {
            row = Box::pin(filtered(filter, std::mem::take(found), cx)).await;
        }
        count_scan(scan, 1, usize::from(matches!(row, Ok(Some(_)))), cx);
        row
    }
}

async fn first_row(plan: &Plan, scan: &Scan, cx: &mut ExecContext<'_>) -> Result<Option<Vec<Datum>>> {
    let asked = std::mem::replace(&mut cx.pace.wanted, if scan.limit.is_some() { 1 } else { u64::MAX });
    let mut operator = ScanOperator::new(scan);
    let batch = loop {
        match operator.next(plan, cx).await {
            Ok(Some(batch)) if batch.is_empty() => {}
            batch => break batch,
        }
    };
    cx.pace.wanted = asked;
    Ok(batch?.map(|batch| batch.row(0).to_vec()))
}

async fn filtered(filter: &Expr, row: Vec<Datum>, cx: &mut ExecContext<'_>) -> Result<Option<Vec<Datum>>> {
    let mut batch = RowBatch { width: row.len(), len: 1, datums: row };
    subquery::filter(filter, false, &mut batch, cx).await?;
    Ok((!batch.is_empty()).then_some(batch.datums))
}

/// A read of one entry by its key.
pub(super) struct PointRead {
    access: Access,
    /// What the read of the entry depends on.
    columns: Columns,
}

impl PointRead {
    async fn find(&self, scan: &Scan, cx: &mut ExecContext<'_>) -> Result<Option<Vec<Datum>>> {
        let Some(key) = self.key(scan, cx)? else { return Ok(None) };
        let lock = scan.lock.map(|lock| Locking { strength: lock.strength, wait: cx.lock_wait(lock.wait) });
        let get = Get { key, columns: self.columns.clone(), lock };
        if let Some(writer) = ParentWriter::of(&scan.table, lock)
            && !Box::pin(writer.exclude_children(std::slice::from_ref(&get.key), cx)).await?.is_empty()
        {
            return Ok(None);
        }
        let row_mapping = crate::exec::scan::row_prefetch::mapping(&self.access, [&get.key], cx);
        let Got::Value(Some(mut value)) = cx.prefetching(row_mapping).get_one(&get).await? else { return Ok(None) };
        if lock.is_some() && may_be_written_later(cx) && !Box::pin(written_later(vec![get.key.clone()], cx)).await?.is_empty() {
            return Ok(None);
        }
        cx.load_row(&get.key, &mut value, &self.access.reader, lock.is_some()).await?;
        let entry = decode(&self.access.reader, &get.key, &value)?;
        let Some((primary, reader)) = &self.access.primary else { return Ok(Some(entry)) };
        let get = Get { key: primary.key_of_values(&entry)?, columns: reader.dependency(), lock: None };
        let Got::Value(Some(mut value)) = cx.get_one(&get).await? else { return Ok(None) };
        cx.load_row(&get.key, &mut value, reader, false).await?;
        decode(reader, &get.key, &value).map(Some)
    }

    /// `None`: one of its values is NULL, which equals nothing.
    fn key(&self, scan: &Scan, cx: &mut ExecContext<'_>) -> Result<Option<Key>> {
        let (layout, mut cx) = (&self.access.layout, cx.eval());
        let mut key = Vec::with_capacity(layout.prefix.len() + KEY_COLUMN_BYTES * layout.keys.len());
        key.extend_from_slice(&layout.prefix);
        for (part, expr) in layout.keys.iter().zip(scan.ranges.iter().flat_map(|range| &range.equal)) {
            match eval(expr, &[], &mut cx)? {
                Datum::Null => return Ok(None),
                value => part.encode(&value, &mut key)?,
            }
        }
        layout.set_bucket(&mut key)?;
        Ok(Some(key.into()))
    }
}

fn decode(reader: &EntryReader, key: &Key, value: &Bytes) -> Result<Vec<Datum>> {
    let mut row = Vec::with_capacity(reader.width);
    reader.read(key, value, &mut row)?;
    Ok(row)
}
