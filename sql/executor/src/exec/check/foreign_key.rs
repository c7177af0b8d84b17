//! Finds orphans: a sort-merge anti join of the referencing rows with the referenced ones.
//!
//! ```text
//!   sort record of a parent:  key values ‖ 0                    → nothing
//!   sort record of a child:   key values ‖ 1 ‖ the row's key    → the row's key
//! ```
//! A parent sorts directly before its children. The two sides may differ only in types that share a key encoding, such as `int4` and `int8`.

use std::sync::Arc;

use async_trait::async_trait;
use meridian_storage::Key;

use super::finding::{Damage, Problem};
use super::table::CheckedTable;
use super::{Output, Pass, STEP_ROWS, push_record};
use crate::catalog::terms::ordinal_of;
use crate::error::Result;
use crate::exec::backfill::sorted::SortedEntries;
use crate::exec::context::ExecContext;
use crate::exec::value;
use crate::types::{DataType, Datum};

const PARENT: &[u8] = &[0];
const CHILD: &[u8] = &[1];

/// Ordinals and types of the key columns on one side.
type KeyColumns = Vec<(usize, DataType)>;

pub(super) struct ForeignKeyPass {
    /// The position of the foreign key in the child's list.
    at: usize,
    match_full: bool,
    /// The partition numbers of the rows that have the key, if not all have it.
    partitions: Option<Vec<i32>>,
    /// The key columns of the table that is being read.
    columns: KeyColumns,
    /// The referenced table, until the pass turns to it.
    parent: Option<(Arc<CheckedTable>, KeyColumns)>,
    has_children: bool,
    last_parent: Option<Key>,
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
        let parent = Some((parent, referenced));
        Ok(ForeignKeyPass {
            at,
            match_full: key.match_full,
            partitions: key.partition_numbers(&child.relation),
            columns,
            parent,
            has_children: false,
            last_parent: None,
        })
    }
}

#[async_trait]
impl Pass for ForeignKeyPass {
    fn read_row(&mut self, key: &Key, row: &mut [Datum], out: Output<'_>, _: &mut ExecContext<'_>) -> Result<()> {
        let is_child = self.parent.is_some();
        if let (true, Some(numbers), Some(Datum::Int4(number))) = (is_child, &self.partitions, row.first())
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
        let mut values = Vec::new();
        self.columns.iter().try_for_each(|(at, ty)| value::encode_key(&row[*at], *ty, false, false, &mut values))?;
        self.has_children |= is_child;
        if is_child { push_record(out.sorter, &[&values, CHILD, key], &[key]) } else { push_record(out.sorter, &[&values, PARENT], &[]) }
    }

    fn next_input(&mut self) -> Option<Arc<CheckedTable>> {
        let (parent, columns) = self.parent.take().filter(|_| self.has_children)?;
        self.columns = columns;
        Some(parent)
    }

    async fn compare(&mut self, sorted: &mut SortedEntries, found: &mut Vec<Damage>, _: &mut ExecContext<'_>) -> Result<bool> {
        for _ in 0..STEP_ROWS {
            let Some((record, row)) = sorted.next()? else { return Ok(false) };
            let values = record.slice(..record.len() - row.len() - CHILD.len());
            if row.is_empty() {
                self.last_parent = Some(values);
            } else if self.last_parent != Some(values) {
                found.push(Damage { problem: Problem::Orphan { at: self.at }, row });
            }
        }
        Ok(true)
    }
}
