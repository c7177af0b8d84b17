//! Finds rows that share a unique key, in any partition or region.
//!
//! ```text
//!   sort record:  unique key ‖ the row's key → the row's key
//! ```
//! Of the rows with one key, the first in primary key order is kept. Each of the others is a finding.

use std::sync::Arc;

use async_trait::async_trait;
use meridian_storage::Key;

use super::finding::{Damage, Problem};
use super::table::CheckedTable;
use super::{CHECK_STEP_ROWS, Output, Pass, push_record};
use crate::catalog::descriptor::PARTITION_NUMBER;
use crate::error::Result;
use crate::exec::backfill::sorted::SortedEntries;
use crate::exec::context::ExecContext;
use crate::exec::scan::layout::IndexLayout;
use crate::types::Datum;

pub(super) struct UniquePass {
    table: Arc<CheckedTable>,
    layout: IndexLayout,
    nulls_not_distinct: bool,
    /// The last unique key, and the first row that has it.
    last: Option<(Key, Key)>,
}

impl UniquePass {
    pub fn new(table: &Arc<CheckedTable>, index: u32) -> Result<Self> {
        let index = table.index(index)?;
        let layout = IndexLayout::new(table.descriptor(), index)?;
        Ok(UniquePass { table: table.clone(), layout, nulls_not_distinct: index.nulls_not_distinct, last: None })
    }
}

#[async_trait]
impl Pass for UniquePass {
    fn read_row(&mut self, key: &Key, row: &mut [Datum], out: Output<'_>, cx: &mut ExecContext<'_>) -> Result<()> {
        if !self.table.prepare_for(&self.layout, row, cx)? {
            return Ok(());
        }
        let mut unique = Vec::new();
        for part in self.layout.keys.iter().filter(|part| part.column != PARTITION_NUMBER) {
            if row[part.ordinal].is_null() && !self.nulls_not_distinct {
                return Ok(());
            }
            part.encode(&row[part.ordinal], &mut unique)?;
        }
        push_record(out.sorter, &[&unique, key], &[key])
    }

    async fn compare(&mut self, sorted: &mut SortedEntries, found: &mut Vec<Damage>, _: &mut ExecContext<'_>) -> Result<bool> {
        for _ in 0..CHECK_STEP_ROWS.get() {
            let Some((record, row)) = sorted.next()? else { return Ok(false) };
            let unique = record.slice(..record.len() - row.len());
            match &self.last {
                Some((last, kept)) if *last == unique => {
                    found.push(Damage { problem: Problem::Duplicate { index: self.layout.id, kept: kept.clone() }, row });
                }
                _ => self.last = Some((unique, row)),
            }
        }
        Ok(true)
    }
}
