//! The outputs that a node keeps for later fragments, or for an index build: in memory while there is some, then in a temporary file.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::thresholds::EXCHANGE_CHUNK_BYTES;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::message::{Chunk, ChunkId, RunId};
use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::context::ExecContext;
use crate::exec::memory::MemoryBudget;
use crate::exec::spill::BatchLog;
use crate::types::Datum;

/// Approximate bytes of a piece. A producer fills one for each partition.
const PIECE_BYTES: usize = 32 << 10;
/// An output may take this fraction of `work_mem`.
const WORK_MEM_DIVISOR: usize = 4;
/// An output is freed when its gateway has not asked for it for so long.
const ABANDONED_AFTER: Duration = Duration::from_secs(30);

/// The output of one fragment. Each partition is a list of pieces, and each piece has whole rows.
pub(super) struct Output {
    /// Each batch is one piece, as a `bytea`.
    pieces: BatchLog,
    partitions: Vec<Vec<usize>>,
}

impl Output {
    /// At least one piece, unless the partition has no more. `None`: they cannot be read.
    fn read(&self, id: ChunkId, bytes_max: usize) -> Option<Chunk> {
        let (left, mut pieces, mut bytes) = (self.partitions.get(id.partition)?.get(id.first_piece..)?, Vec::new(), 0);
        for number in left {
            let batch = self.pieces.get(*number).ok()??;
            let [Datum::Bytea(piece)] = &batch.datums[..] else { return None };
            pieces.push(Bytes::copy_from_slice(piece));
            bytes += piece.len();
            if bytes >= bytes_max {
                break;
            }
        }
        Some(Chunk { is_last: pieces.len() == left.len(), pieces })
    }
}

pub(super) struct OutputWriter {
    output: Output,
    /// The unfinished piece of each partition.
    open: Vec<Vec<u8>>,
}

impl OutputWriter {
    pub fn new(partitions: usize, cx: &ExecContext<'_>) -> Self {
        let pieces = BatchLog::new(1, &MemoryBudget::within(cx.kv.memory(), cx.memory.limit / WORK_MEM_DIVISOR), &cx.spill);
        OutputWriter { output: Output { pieces, partitions: vec![Vec::new(); partitions] }, open: vec![Vec::new(); partitions] }
    }

    pub fn partitions(&self) -> usize {
        self.open.len()
    }

    /// Appends the row that `encode` writes.
    pub fn push(&mut self, partition: usize, encode: impl FnOnce(&mut Vec<u8>)) -> Result<()> {
        encode(&mut self.open[partition]);
        if self.open[partition].len() >= PIECE_BYTES.min(EXCHANGE_CHUNK_BYTES.get()) { self.end_piece(partition) } else { Ok(()) }
    }

    fn end_piece(&mut self, partition: usize) -> Result<()> {
        let piece = RowBatch { width: 1, len: 1, datums: vec![Datum::Bytea(self.open[partition][..].into())] };
        self.open[partition].clear();
        self.open[partition].shrink_to(2 * PIECE_BYTES);
        self.output.partitions[partition].push(self.output.pieces.len());
        self.output.pieces.push(piece)
    }

    pub fn finish(mut self) -> Result<Output> {
        for partition in 0..self.open.len() {
            if !self.open[partition].is_empty() {
                self.end_piece(partition)?;
            }
        }
        Ok(self.output)
    }
}

struct RunOutputs {
    by_number: BTreeMap<usize, Arc<Output>>,
    scanned_rows: u64,
    heard: Instant,
}

/// Those of all runs on one node.
#[derive(Default)]
pub(super) struct Outputs(Mutex<BTreeMap<RunId, RunOutputs>>);

impl Outputs {
    /// A task that arrives twice keeps its first output, of which consumers may have read a part.
    pub fn keep(&self, id: RunId, number: usize, output: Output, scanned_rows: u64) {
        let mut runs = self.0.lock();
        let run = runs.entry(id).or_insert_with(|| RunOutputs { by_number: BTreeMap::new(), scanned_rows: 0, heard: Instant::now() });
        run.by_number.entry(number).or_insert_with(|| Arc::new(output));
        (run.scanned_rows, run.heard) = (run.scanned_rows + scanned_rows, Instant::now());
    }

    pub fn read(&self, id: RunId, chunk: ChunkId, bytes_max: usize) -> Option<Chunk> {
        let output = self.0.lock().get(&id)?.by_number.get(&chunk.output)?.clone();
        output.read(chunk, bytes_max)
    }

    /// The gateway still needs these outputs. Returns the rows that were scanned for them.
    pub fn renew(&self, id: RunId) -> u64 {
        let mut runs = self.0.lock();
        let Some(run) = runs.get_mut(&id) else { return 0 };
        run.heard = Instant::now();
        run.scanned_rows
    }

    pub fn free(&self, id: RunId) {
        let outputs = self.0.lock().remove(&id);
        drop(outputs);
    }

    pub(crate) fn free_abandoned(&self) {
        self.0.lock().retain(|_, run| run.heard.elapsed() < ABANDONED_AFTER);
    }
}
