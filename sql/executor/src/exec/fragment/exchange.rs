//! Repartitions rows by the hash of a key, between the cores of a node as between nodes.
//!
//! ```text
//!   producers   each splits its rows into one partition for each consumer, and its node keeps that output   (`outputs`)
//!   consumers   start when all producers have ended; each fetches its partition of every output
//! ```
//! No producer waits for a consumer, so stages cannot deadlock, and a fetch can be repeated.
//!
//! **(E5) A consumer fails unless it gets the last chunk of every output.**

use std::collections::VecDeque;
use std::sync::LazyLock;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::join_all;
use meridian_clock::controls::Control;
use meridian_clock::thresholds::EXCHANGE_CHUNK_BYTES;

use super::message::{Chunk, ChunkId, Producer};
use super::outputs::{Output, OutputWriter};
use super::peers::Peers;
use super::pipeline::Pipeline;
use crate::error::{Result, SqlError};
use crate::exec::batch::RowBatch;
use crate::exec::columns::{self, Batch, ColumnBatch, operand};
use crate::exec::context::ExecContext;
use crate::exec::program::ScanProgram;
use crate::exec::{Operator, subquery, value};
use crate::plan::expr::Expr;
use crate::plan::node::Plan;
use crate::types::{DataType, Datum, NO_TYPMOD};

/// The outputs that a consumer fetches from at a time.
const FETCHES_AT_ONCE: usize = 8;
/// Differs from the seeds with which joins and aggregates split their rows over files.
const HASH_SEED: u64 = 0x6578_6368;

/// The partition of the rows with this key.
fn partition_of(key: &[Datum], partitions: usize) -> usize {
    let mixed = value::hash_row(key, HASH_SEED).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (((mixed >> 32) * partitions as u64) >> 32) as usize
}

/// Tells builds with other hash functions apart. All producers of a run must agree, also during an upgrade.
pub(super) fn hash_fingerprint() -> u64 {
    use DataType as T;
    static FINGERPRINT: LazyLock<u64> = LazyLock::new(|| {
        let numbers = [(T::BOOL, "t"), (T::INT4, "7"), (T::FLOAT8, "0.5"), (T::NUMERIC, "12.50"), (T::DATE, "2001-02-03")];
        let texts = [(T::TEXT, "key"), (T::BYTEA, "key"), (T::UUID, "0123456789abcdef0123456789abcdef"), (T::INTERVAL, "1 mon 2 days")];
        let others = [(T::JSONB, r#"{"a": [1, "b"]}"#), (T::INT4_ARRAY, "{1,NULL}"), (T::INET, "10.0.0.1/8")];
        let samples = numbers.into_iter().chain(texts).chain(others).filter_map(|(ty, text)| value::from_text(text, ty, NO_TYPMOD).ok());
        partition_of(&samples.collect::<Vec<_>>(), u32::MAX as usize) as u64
    });
    *FINGERPRINT
}

/// Splits all rows of a fragment by `keys`.
pub(super) async fn produce(pipeline: &mut Pipeline, keys: &[Expr], partitions: usize, cx: &mut ExecContext<'_>) -> Result<Output> {
    let (keys, mut output) = (keys.iter().collect::<Vec<_>>(), OutputWriter::new(partitions, cx));
    let takes_columns = keys.iter().all(|key| columns::is_plain(key));
    while let Some(batch) = pipeline.next_batch(cx).await? {
        match batch {
            Batch::Columns(batch) if takes_columns => split_columns(&batch, &keys, &mut output, cx)?,
            batch => {
                let rows = batch.into_rows();
                let values = subquery::project(&keys, false, &rows, cx).await?;
                for (key, row) in values.rows().zip(rows.rows()) {
                    output.push(partition_of(key, partitions), |out| value::encode_spill(row, out))?;
                }
            }
        }
    }
    output.finish()
}

fn split_columns(batch: &ColumnBatch, keys: &[&Expr], output: &mut OutputWriter, cx: &mut ExecContext<'_>) -> Result<()> {
    if batch.is_empty() {
        return Ok(());
    }
    let lined = batch.lined(keys.iter().copied());
    let (values, mut key) = (operand::all(keys, &mut lined.view(), &mut cx.eval())?, Vec::with_capacity(keys.len()));
    for row in 0..batch.len {
        key.clear();
        key.extend(values.iter().map(|value| value.datum(row, row)));
        output.push(partition_of(&key, output.partitions()), |out| batch.encode_row(row, out))?;
    }
    Ok(())
}

/// One partition of one output, from its first piece that has not been fetched.
pub(super) struct Stream {
    producer: Producer,
    partition: usize,
    next_piece: usize,
    pub has_ended: bool,
}

impl Stream {
    pub fn new(producer: Producer, partition: usize) -> Self {
        Stream { producer, partition, next_piece: 0, has_ended: false }
    }

    /// The next pieces, of about `bytes`. `None`: the output is lost.
    pub async fn fetch(&mut self, peers: &Peers, bytes: usize) -> Option<Vec<Bytes>> {
        let id = ChunkId { output: self.producer.output, partition: self.partition, first_piece: self.next_piece };
        let empty = || Control::ExchangeEnd.is_off().then(|| Chunk { pieces: Vec::new(), is_last: true });
        let Chunk { pieces, is_last } = peers.fetch(self.producer.node, id, bytes).await.or_else(empty)?;
        (self.next_piece, self.has_ended) = (self.next_piece + pieces.len(), is_last);
        Some(pieces)
    }
}

/// The rows of one partition, in no order.
pub(super) struct Receive {
    peers: Peers,
    streams: Vec<Stream>,
    pieces: VecDeque<Bytes>,
}

impl Receive {
    pub fn new(peers: Peers, producers: &[Producer], partition: usize) -> Self {
        let mut streams: Vec<Stream> = producers.iter().map(|producer| Stream::new(*producer, partition)).collect();
        // Consumers begin with different producers.
        streams.rotate_left(partition % producers.len().max(1));
        Receive { peers, streams, pieces: VecDeque::new() }
    }
}

#[async_trait]
impl Operator for Receive {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        while self.pieces.is_empty() && !self.streams.is_empty() {
            let (peers, streams) = (&self.peers, self.streams.iter_mut().take(FETCHES_AT_ONCE));
            let fetches: Vec<_> = streams.map(|stream| stream.fetch(peers, EXCHANGE_CHUNK_BYTES.get())).collect();
            for pieces in cx.cancel.run(join_all(fetches)).await? {
                self.pieces.extend(pieces.ok_or_else(|| SqlError::internal("the output of a fragment is lost"))?);
            }
            self.streams.retain(|stream| !stream.has_ended);
        }
        let Some(piece) = self.pieces.pop_front() else { return Ok(None) };
        let mut batch = RowBatch::new(plan.columns.len());
        ScanProgram::decode(&piece, &mut batch).map(|()| Some(batch))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_keys_share_a_partition_and_serial_keys_spread() {
        assert_eq!(partition_of(&[Datum::Int4(5)], 64), partition_of(&[Datum::Int8(5)], 64));
        let mut rows = [0; 6];
        (0..6000).for_each(|key| rows[partition_of(&[Datum::Int8(64 * key)], 6)] += 1);
        assert!(rows.iter().all(|rows| (850..1150).contains(rows)), "{rows:?}");
    }
}
