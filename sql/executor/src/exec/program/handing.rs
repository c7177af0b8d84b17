//! Output for a gateway on the same node: rows as they are, and blocks by their columns and the rows that passed. Nothing is encoded, and of a block nothing is copied.

use std::sync::Arc;

use meridian_txn::api::Handed;

use crate::error::{Result, SqlError};
use crate::exec::batch::RowBatch;
use crate::exec::columns::{Batch, ColumnBatch};
use crate::exec::value;
use crate::types::Datum;

/// See above.
pub(crate) struct Handing {
    /// It is to come as bytes as well.
    pub digested: bool,
    /// Memory that it takes, blocks aside.
    pub bytes: u64,
    batches: Vec<Batch>,
    /// Those that came one by one, until there is a batch of them.
    rows: RowBatch,
    count: usize,
}

/// What goes over.
struct Output(Vec<Batch>);

impl Handing {
    /// Rows of `width` datums.
    pub fn new(width: usize, digested: bool) -> Self {
        Handing { digested, bytes: 0, batches: Vec::new(), rows: RowBatch::new(width), count: 0 }
    }

    /// Adds rows of a block.
    pub fn push(&mut self, columns: ColumnBatch) {
        self.put_rows();
        self.count += columns.len;
        self.bytes += 4 * columns.len as u64;
        if !columns.is_empty() {
            self.batches.push(Batch::Columns(columns.compact()));
        }
    }

    /// Adds a row, which is empty then.
    pub(crate) fn push_row(&mut self, row: &mut Vec<Datum>) {
        self.count += 1;
        self.bytes += value::row_size(row) as u64;
        self.rows.datums.append(row);
        self.rows.len += 1;
        if self.rows.is_full() {
            self.put_rows();
        }
    }

    fn put_rows(&mut self) {
        if !self.rows.is_empty() {
            let width = self.rows.width;
            self.batches.push(Batch::Rows(std::mem::replace(&mut self.rows, RowBatch::new(width))));
        }
    }

    /// All of it.
    pub fn finish(mut self) -> Handed {
        self.put_rows();
        Handed { rows: self.count, content: Arc::new(Output(self.batches)) }
    }
}

/// What a program of this node has handed over.
///
/// # Errors
/// It is nothing of ours: a bug.
pub fn taken(handed: Handed) -> Result<Vec<Batch>> {
    let output =
        handed.content.downcast::<Output>().map_err(|_| SqlError::internal("a scan was handed something that no program makes"))?;
    Ok(match Arc::try_unwrap(output) {
        Ok(Output(batches)) => batches,
        Err(shared) => shared.0.clone(),
    })
}
