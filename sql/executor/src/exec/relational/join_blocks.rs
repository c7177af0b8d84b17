//! A hash join's last resort, for a right part that splitting cannot make fit: a block nested loop. The join loads the part block by block, and reads the
//! whole left part for each block. It needs memory for one batch of right rows and one bit for each left row.

use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::spill::SpillReader;

/// The right part, and what earlier blocks have found.
pub(super) struct Blocks {
    right: SpillReader,
    unread_rows: u64,
    /// A bit for each left row that has had a partner.
    matched: Vec<u64>,
    /// The number of the left row that is being probed.
    position: usize,
}

impl Blocks {
    pub fn new(right: SpillReader, left_rows: u64) -> Self {
        Blocks { unread_rows: right.rows(), right, matched: vec![0; left_rows.div_ceil(64) as usize], position: 0 }
    }

    /// More right rows for the next block. The left rows begin again.
    pub fn next_batch(&mut self) -> Result<Option<RowBatch>> {
        let batch = self.right.next()?;
        self.unread_rows -= batch.as_ref().map_or(0, |batch| batch.len as u64);
        self.position = 0;
        Ok(batch)
    }

    pub fn is_last(&self) -> bool {
        self.unread_rows == 0
    }

    /// Whether the current left row had a partner in an earlier block.
    pub(crate) fn was_matched(&self) -> bool {
        self.matched[self.position / 64] >> (self.position % 64) & 1 == 1
    }

    /// Moves on to the next left row.
    pub(crate) fn finish_row(&mut self, is_matched: bool) {
        self.matched[self.position / 64] |= u64::from(is_matched) << (self.position % 64);
        self.position += 1;
    }
}
