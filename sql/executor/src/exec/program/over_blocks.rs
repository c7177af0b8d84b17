//! Runs a scan program over a block: filter, projection, grouping and accumulators each process all rows before the next begins.
//!
//! The result equals that of running row by row, to the byte. Groups come in the order of their first row. The accumulators are those of [`Groups`] and
//! get their rows in order, so that floats are added in the same order. If several rows fail, the reported failure is the one that row by row would meet
//! first: that of the earliest row, and there of the earliest step. So each step runs only over the rows in front of the earliest failure known so far.

use std::sync::Arc;

use bytes::Bytes;
use meridian_storage::Key;
use meridian_txn::api::{self, BlockProgram, Needs, ProgramError};

use super::block::Block;
use super::{LEASEHOLDER_GROUPS, PACKED_ROWS_BYTES, Run, encode_error};
use crate::error::{Result, SqlError};
use crate::exec::columns::ColumnBatch;
use crate::exec::columns::feed::Rows;
use crate::exec::columns::grouping::{ByWords, Grouping};
use crate::exec::columns::operand::{View, evaluate, select};
use crate::exec::eval::EvalCx;
use crate::plan::expr::Expr;

/// Rows of a block whose reading takes as long as that of one row.
const ROWS_A_VISIT: usize = 16;
/// The same of rows that are sent as they are.
const ROWS_A_SENT_ONE: usize = 4;

impl BlockProgram for Run {
    fn needs(&self, block: Option<&api::Block>) -> Needs {
        match &self.wanted {
            Some(wanted) => wanted.missing(block),
            None => Needs::Nothing,
        }
    }

    fn block(&mut self, block: &api::Block, out: &mut Vec<(Key, Bytes)>) -> std::result::Result<usize, ProgramError> {
        self.feed_block(block, out).map_err(|e| encode_error(&e))
    }
}

impl Run {
    fn feed_block(&mut self, block: &api::Block, out: &mut Vec<(Key, Bytes)>) -> Result<usize> {
        let foreign = || SqlError::internal("a scan program met a block that is not its own");
        let block = Block::of(block).ok_or_else(foreign)?;
        let shared = self.wanted.as_ref().and_then(|wanted| wanted.columns(block)).ok_or_else(foreign)?;
        let mut view =
            View { rows: block.rows, columns: shared.iter().map(|column| &***column).collect(), work: block.rows / ROWS_A_VISIT };
        let mut cx = EvalCx::new(super::functions(&self.environment, &mut self.rng), &[], &[]);
        let (mut selected, failed) = select(self.filter.as_ref(), &mut view, &mut cx);
        let mut failed = failed.map(|(_, error)| error);
        let Some(prepared) = &self.prepared else {
            let mut work = view.work;
            if self.handing.as_ref().is_none_or(|handing| handing.digested) {
                for row in &selected {
                    view.columns.iter().for_each(|column| column.encode(*row as usize, &mut self.packed));
                    if self.packed.len() >= PACKED_ROWS_BYTES.get() {
                        super::put_packed(&mut self.packed, out);
                    }
                }
                work += selected.len() / ROWS_A_SENT_ONE;
            }
            if let Some(handing) = &mut self.handing {
                let all = ColumnBatch::new(block.rows, shared.into_iter().cloned());
                handing.push(if selected.len() == block.rows { all } else { all.select(&Arc::new(selected)) });
            }
            return failed.map_or(Ok(work), Err);
        };
        let mut operands = Vec::with_capacity(prepared.exprs.len());
        for expr in &prepared.exprs {
            let (operand, failure) = evaluate(expr, &mut view, &selected, &mut cx);
            if let Some((place, error)) = failure {
                selected.truncate(place);
                failed = Some(error);
            }
            operands.push(operand);
        }
        let mut grouping = Grouping::new(&operands[..prepared.groups], &selected);
        let mut from = 0;
        while from < selected.len() {
            let (Some(prepared), Some(groups)) = (&self.prepared, &mut self.groups) else { return Err(foreign()) };
            if self.by_words.is_none() {
                self.by_words = ByWords::new(prepared.exprs[..prepared.groups].iter().map(Expr::ty));
            }
            let (ids, _) = grouping.assign(from, LEASEHOLDER_GROUPS.get(), groups, &prepared.calls, self.by_words.as_mut());
            let rows = Rows { selected: &selected, places: from..from + ids.len(), ids: &ids };
            from = rows.places.end;
            rows.feed(&operands, &prepared.calls, groups)?;
            if groups.len() >= LEASEHOLDER_GROUPS.get() {
                self.flush(out)?;
            }
        }
        failed.map_or(Ok(view.work), Err)
    }
}
