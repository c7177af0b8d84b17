//! Finds orphans: a sort-merge anti join of the referencing rows with the referenced ones.
//!
//! ```text
//!   sort record of a parent:  key values ‖ 0                    → nothing
//!   sort record of a child:   key values ‖ 1 ‖ the row's key    → the row's key
//! ```
//! A parent sorts directly before its children. The two sides may differ only in types that share a key encoding, such as `int4` and `int8`.
//!
//! A `PERIOD` is no part of the key values. It begins the value of every record. The periods of
//! all parents with one key must cover that of each child together. For a region key, the number of the region begins the value instead (RF1).

use std::sync::Arc;

use async_trait::async_trait;
use meridian_storage::Key;

use super::finding::{Damage, Problem};
use super::table::CheckedTable;
use super::{CHECK_STEP_ROWS, Output, Pass, push_record};
use crate::catalog::terms::ordinal_of;
use crate::error::Result;
use crate::exec::backfill::sorted::SortedEntries;
use crate::exec::context::ExecContext;
use crate::exec::fk::ForeignKey;
use crate::exec::fk::equality::Equality;
use crate::exec::fk::temporal::ranges_of;
use crate::exec::memory::Reservation;
use crate::exec::value;
use crate::types::range::Multirange;
use crate::types::{DataType, Datum};

const PARENT: &[u8] = &[0];
const CHILD: &[u8] = &[1];

/// Ordinals and types of the key columns on one side.
type KeyColumns = Vec<(usize, DataType)>;

pub(super) struct ForeignKeyPass {
    /// The position of the foreign key in the child's list.
    at: usize,
    match_full: bool,
    equality: Equality,
    /// The child's ids of the key columns.
    ids: Vec<u32>,
    /// The partition numbers of the rows that have the key, if not all have it.
    partitions: Option<Vec<i32>>,
    /// The key columns of the table that is being read.
    columns: KeyColumns,
    /// The referenced table, until the pass turns to it.
    parent: Option<(Arc<CheckedTable>, KeyColumns)>,
    has_children: bool,
    last_parent: Option<Key>,
    /// For a region key: the region of that parent.
    region: Option<Datum>,
    /// The partition numbers of the rows that can be parents, if not all can.
    parent_partitions: Option<Vec<i32>>,
    /// For a key with a PERIOD.
    coverage: Option<Coverage>,
}

/// The periods of the parents with one key.
struct Coverage {
    ty: DataType,
    periods: Vec<Datum>,
    /// Their union, once a child has asked for it.
    union: Option<Multirange>,
    memory: Reservation,
}

impl Coverage {
    fn add(&mut self, period: Datum, is_first: bool) -> Result<()> {
        if is_first {
            self.periods.clear();
            self.union = None;
            self.memory.release();
        }
        self.memory.require(value::row_size(std::slice::from_ref(&period)), "The check of a foreign key with a PERIOD")?;
        self.periods.push(period);
        Ok(())
    }

    fn covers(&mut self, period: &Datum) -> Result<bool> {
        let union = match &mut self.union {
            Some(union) => union,
            none => none.insert(Multirange::new(DataType::ANYMULTIRANGE, self.periods.iter().flat_map(ranges_of).cloned().collect())?),
        };
        let ranges = ranges_of(period);
        Ok(!ranges.is_empty() && ranges.iter().all(|range| union.contains(range)))
    }
}

fn key_columns(table: &CheckedTable, ids: &[u32]) -> Result<KeyColumns> {
    let descriptor = table.descriptor();
    ids.iter().map(|id| ordinal_of(descriptor, *id).map(|at| (at, descriptor.columns[at].ty.stored()))).collect()
}

impl ForeignKeyPass {
    pub fn new(child: &CheckedTable, at: usize, cx: &ExecContext<'_>) -> Result<Self> {
        let key = &child.descriptor().foreign_keys[at];
        let parent = CheckedTable::new(&cx.relation(key.referenced_table)?, cx)?;
        let (columns, referenced) = (key_columns(child, &key.columns)?, key_columns(&parent, &key.referenced_columns)?);
        let period = columns.last().filter(|_| child.relation.options_of_key(key.oid).period);
        let coverage = period.map(|(_, ty)| Coverage { ty: *ty, periods: Vec::new(), union: None, memory: cx.memory.reservation() });
        let parent_partitions = child.relation.referenced_numbers(key, &parent.relation);
        let parent = Some((parent, referenced));
        Ok(ForeignKeyPass {
            at,
            match_full: key.match_full,
            equality: Equality::of(&ForeignKey { child: child.relation.clone(), index: at }, cx)?,
            ids: key.columns.clone(),
            partitions: key.partition_numbers(&child.relation),
            columns,
            parent,
            has_children: false,
            last_parent: None,
            region: child.relation.region_key().filter(|(index, _)| *index == at).map(|_| Datum::Null),
            parent_partitions,
            coverage,
        })
    }
}

#[async_trait]
impl Pass for ForeignKeyPass {
    fn read_row(&mut self, key: &Key, row: &mut [Datum], out: Output<'_>, _: &mut ExecContext<'_>) -> Result<()> {
        let is_child = self.parent.is_some();
        let partitions = if is_child { &self.partitions } else { &self.parent_partitions };
        if let (Some(numbers), Some(Datum::Int4(number))) = (partitions, row.first())
            && !numbers.contains(number)
        {
            return Ok(());
        }
        let nulls = self.columns.iter().filter(|(at, _)| row[*at].is_null()).count();
        if nulls > 0 {
            if is_child && self.match_full && nulls < self.columns.len() {
                out.found.push(Damage { problem: Problem::Orphan { at: self.at }, row: key.clone() });
            }
            return Ok(());
        }
        let (equal, last) = self.columns.split_at(self.columns.len() - usize::from(self.coverage.is_some()));
        let (mut values, mut period) = (Vec::new(), Vec::new());
        for (datum, (_, ty)) in self.equality.folded(&self.ids, equal.iter().map(|(at, _)| row[*at].clone()).collect())?.iter().zip(equal) {
            value::encode_key(
                datum,
                if matches!(datum, Datum::Bytea(_)) && ty.is_string() { DataType::BYTEA } else { *ty },
                false,
                false,
                &mut values,
            )?;
        }
        last.iter().try_for_each(|(at, ty)| value::encode_key(&row[*at], *ty, false, false, &mut period))?;
        if self.region.is_some() {
            value::encode_key(&row[0], DataType::INT4, false, false, &mut period)?;
        }
        self.has_children |= is_child;
        let (side, row) = if is_child { (CHILD, &key[..]) } else { (PARENT, &[][..]) };
        push_record(out.sorter, &[&values, side, row], &[&period, row])
    }

    fn next_input(&mut self) -> Option<Arc<CheckedTable>> {
        let (parent, columns) = self.parent.take().filter(|_| self.has_children)?;
        self.columns = columns;
        Some(parent)
    }

    async fn compare(&mut self, sorted: &mut SortedEntries, found: &mut Vec<Damage>, _: &mut ExecContext<'_>) -> Result<bool> {
        for _ in 0..CHECK_STEP_ROWS.get() {
            let Some((record, rest)) = sorted.next()? else { return Ok(false) };
            let mut after = &rest[..];
            let period = self.coverage.as_ref().map(|coverage| value::decode_key(&mut after, coverage.ty, false)).transpose()?;
            let region = self.region.as_ref().map(|_| value::decode_key(&mut after, DataType::INT4, false)).transpose()?;
            let row = rest.slice(rest.len() - after.len()..);
            let values = Some(record.slice(..record.len() - row.len() - CHILD.len()));
            let (has_parent, temporal) = (self.last_parent == values, self.coverage.as_mut().zip(period));
            if row.is_empty() {
                temporal.map_or(Ok(()), |(coverage, period)| coverage.add(period, !has_parent))?;
                (self.last_parent, self.region) = (values, region);
            } else if !has_parent || !temporal.map_or(Ok(true), |(coverage, period)| coverage.covers(&period))? {
                found.push(Damage { problem: Problem::Orphan { at: self.at }, row });
            } else if let Some(Datum::Int4(of_parent)) = self.region.as_ref().filter(|_| region != self.region) {
                found.push(Damage { problem: Problem::ApartFromParent { at: self.at, region: *of_parent }, row });
            }
        }
        Ok(true)
    }
}
