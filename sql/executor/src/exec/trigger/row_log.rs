//! Rows that are appended one at a time, charged to the statement's memory, and spilled beyond it.

use meridian_clock::thresholds::TRIGGER_PENDING_ROWS;

use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::context::ExecContext;
use crate::exec::spill::BatchLog;
use crate::types::Datum;

/// A [`BatchLog`] that is still being written.
pub(super) struct RowLog {
    log: BatchLog,
    pending: RowBatch,
}

impl RowLog {
    pub fn new(width: usize, cx: &ExecContext<'_>) -> Self {
        RowLog { log: BatchLog::new(width, &cx.memory, &cx.spill), pending: RowBatch::new(width) }
    }

    pub fn push(&mut self, row: impl IntoIterator<Item = Datum>) -> Result<()> {
        self.pending.push_owned(row);
        if self.pending.len >= TRIGGER_PENDING_ROWS.get() || self.pending.is_wide() { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> Result<()> {
        let empty = RowBatch::new(self.pending.width);
        self.log.push(std::mem::replace(&mut self.pending, empty))
    }

    pub fn finish(mut self) -> Result<BatchLog> {
        if !self.pending.is_empty() {
            self.flush()?;
        }
        Ok(self.log)
    }
}
