//! Reads or locks the row that has a whole unique key.

use bytes::Bytes;
use meridian_storage::Key;
use meridian_txn::api::{Columns, Get, Got, Locking};

use crate::error::Result;
use crate::exec::context::ExecContext;
use crate::exec::dml::written_rows::{may_be_written_later, written_later};
use crate::exec::eval::eval;
use crate::exec::fk::global_parents;
use crate::exec::monitor::count_scan;
use crate::exec::scan::layout::EntryReader;
use crate::exec::scan::{Access, name_relation};
use crate::exec::walk;
use crate::plan::node::{Extent, Scan};
use crate::types::Datum;

/// Bytes that are reserved for each column of a key.
const KEY_COLUMN_BYTES: usize = 10;

/// A scan of one entry.
pub(super) struct PointRead {
    access: Access,
    /// What the read of the entry depends on.
    columns: Columns,
}

impl PointRead {
    /// `None`: the scan may read several entries, has a filter, or locks through a secondary index, whose entry may change during the wait.
    pub fn of(scan: &Scan) -> Option<Self> {
        let [range] = &scan.ranges[..] else { return None };
        let is_equality = range.lower.is_none() && range.upper.is_none() && range.null_equal.is_empty() && !range.any && !range.elsewhere;
        let is_plain = scan.filter.is_none() && scan.aggregate.is_none() && scan.search.is_none() && matches!(scan.extent, Extent::Whole);
        if !is_equality || !is_plain || walk::any_suspends(&range.equal) {
            return None;
        }
        let access = Access::new(scan).ok()?;
        let layout = &access.layout;
        let is_point = layout.unique && range.equal.len() == layout.keys.len() && (layout.primary || scan.lock.is_none());
        is_point.then(|| PointRead { columns: access.reader.dependency(), access })
    }

    /// The scan's columns of the row, if there is one.
    pub async fn row(&self, scan: &Scan, cx: &mut ExecContext<'_>) -> Result<Option<Vec<Datum>>> {
        let row = self.find(scan, cx).await.map_err(|error| name_relation(error, &scan.table.name));
        count_scan(scan, 1, usize::from(matches!(row, Ok(Some(_)))), cx);
        row
    }

    async fn find(&self, scan: &Scan, cx: &mut ExecContext<'_>) -> Result<Option<Vec<Datum>>> {
        let Some(key) = self.key(scan, cx)? else { return Ok(None) };
        let lock = scan.lock.map(|lock| Locking { strength: lock.strength, wait: cx.lock_wait(lock.wait) });
        let get = Get { key, columns: self.columns.clone(), lock };
        let prefetches = crate::exec::scan::row_prefetch::begin(&self.access, [&get.key], cx);
        let got = cx.get_one(&get).await;
        if prefetches {
            cx.txn.prefetch_rows(None);
        }
        let Got::Value(Some(mut value)) = got? else { return Ok(None) };
        if let Some((table, wait)) = global_parents::excluded_by(&scan.table, lock)
            && !Box::pin(global_parents::exclude_children(table, vec![get.key.clone()], wait, cx)).await?.is_empty()
        {
            return Ok(None);
        }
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
