//! One temporary file for all copies of a structure that savepoints clone.
//!
//! Batches are only appended, so the numbers that a copy holds stay valid whatever the other copies do.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::error::{Result, SqlError};
use crate::exec::batch::RowBatch;
use crate::exec::memory::MemoryBudget;
use crate::exec::spill::{BatchLog, SpillArea};

/// A [`BatchLog`] that keeps nothing in memory. The file closes with the last copy.
#[derive(Clone, Debug)]
pub(in crate::exec) struct SharedLog(Arc<Mutex<BatchLog>>);

impl SharedLog {
    pub fn new(width: usize, area: &SpillArea) -> Self {
        SharedLog(Arc::new(Mutex::new(BatchLog::new(width, &MemoryBudget::new(0), area))))
    }

    /// Appends a batch, and returns its number.
    pub fn push(&self, batch: RowBatch) -> Result<usize> {
        let mut log = self.0.lock();
        log.push(batch)?;
        Ok(log.len() - 1)
    }

    pub fn get(&self, number: usize) -> Result<Arc<RowBatch>> {
        self.0.lock().get(number)?.ok_or_else(|| SqlError::internal("a spilled batch is missing"))
    }
}
