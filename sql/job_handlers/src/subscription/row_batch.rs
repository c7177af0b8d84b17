//! Collects the changes of each table, so that one statement and one request to a leaseholder apply many of them.
//!
//! A subscription checks no foreign keys, so the order between tables matters only to triggers. Within a table, a batch ends at the first change
//! of another shape.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use super::target::{Operation, Shape};
use meridian_sql_logical_replication::pgoutput::Value;

/// Batches are applied when all together have so many rows, or so many bytes.
const PENDING_ROWS_MAX: usize = 1024;
const PENDING_BYTES_MAX: usize = 1 << 20;
/// The rows of one statement. There are few sizes, because each has a plan of its own.
const STATEMENT_ROWS: [usize; 4] = [256, 64, 16, 4];
const STATEMENT_PARAMETERS_MAX: usize = 4096;

pub(super) struct RowBatch {
    pub shape: Shape,
    rows: Vec<Vec<Value>>,
    /// The places of updated rows, by key.
    places: FxHashMap<Vec<Value>, usize>,
    bytes: usize,
}

impl RowBatch {
    /// An update replaces an earlier one of the same row.
    fn push(&mut self, row: Vec<Value>) {
        self.bytes += row.iter().map(|value| if let Value::Text(text) = value { text.len() } else { 0 }).sum::<usize>();
        if self.shape.operation == Operation::Update {
            let key = self.shape.key.iter().map(|at| row[*at].clone()).collect();
            let place = *self.places.entry(key).or_insert(self.rows.len());
            if let Some(earlier) = self.rows.get_mut(place) {
                *earlier = row;
                return;
            }
        }
        self.rows.push(row);
    }

    /// The rows of each statement, in their order.
    pub fn statements(&self) -> impl Iterator<Item = &[Vec<Value>]> {
        let (mut rest, width) = (&self.rows[..], self.shape.key.len() + self.shape.written.len());
        std::iter::from_fn(move || {
            let size = STATEMENT_ROWS.into_iter().find(|size| *size <= rest.len() && size * width <= STATEMENT_PARAMETERS_MAX);
            rest.split_off(..size.unwrap_or(1))
        })
    }
}

/// The batches that are not applied yet, by the publisher's OID of their table.
#[derive(Default)]
pub(super) struct PendingBatches {
    batches: BTreeMap<u32, RowBatch>,
    rows: usize,
    bytes: usize,
}

impl PendingBatches {
    /// Adds a change. Returns the table's batch if the change cannot join it.
    pub fn push(&mut self, relation: u32, shape: Shape, row: Vec<Value>) -> Option<RowBatch> {
        let has_other_shape = self.batches.get(&relation).is_some_and(|batch| batch.shape != shape);
        let ended = if has_other_shape { self.take(relation) } else { None };
        let batch = self.batches.entry(relation).or_insert(RowBatch { shape, rows: Vec::new(), places: FxHashMap::default(), bytes: 0 });
        let (rows, bytes) = (batch.rows.len(), batch.bytes);
        batch.push(row);
        (self.rows, self.bytes) = (self.rows + batch.rows.len() - rows, self.bytes + batch.bytes - bytes);
        ended
    }

    pub fn is_full(&self) -> bool {
        self.rows >= PENDING_ROWS_MAX || self.bytes >= PENDING_BYTES_MAX
    }

    pub fn take(&mut self, relation: u32) -> Option<RowBatch> {
        let batch = self.batches.remove(&relation)?;
        (self.rows, self.bytes) = (self.rows - batch.rows.len(), self.bytes - batch.bytes);
        Some(batch)
    }

    /// A table that has a batch.
    pub fn first(&self) -> Option<u32> {
        self.batches.keys().next().copied()
    }
}
