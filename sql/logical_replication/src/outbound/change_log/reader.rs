//! Reads the transactions of one database from the change log, and their records from the ranges that store them.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use meridian_clock::{Timestamp, heavy};
use meridian_txn::api::{ChangeChunk, RecordReader};
use tokio::time::{Instant, sleep};

use super::super::consumer::{Consumer, Output};
use super::super::frames::{FrameSender, REPORT_EVERY};
use super::super::positions::lost;
use super::super::yield_to_keepalives;
use super::decoder::Decoder;
use crate::catalog::replication::log::{self, Head, Transaction};
use crate::catalog::replication::state;
use crate::error::{Result, SqlError};
use crate::pgoutput::{Frame, Lsn};
use crate::reader;

const POLL_EVERY: Duration = Duration::from_millis(50);
/// Chunks are read together up to about this size.
const READ_BYTES: u64 = 4 << 20;

pub(in super::super) struct LogReader {
    consumer: Consumer,
    decoder: Decoder,
    /// The transactions that commit below this LSN have been decoded.
    position: u64,
    /// The consumer has all that has committed up to this timestamp from elsewhere.
    snapshot: Timestamp,
}

fn trimmed() -> SqlError {
    lost("The change log keeps a transaction until all slots have it, unless it exceeds max_slot_wal_keep_size or a disk is nearly full.")
}

impl LogReader {
    pub fn new(consumer: &Consumer, output: Output, (position, snapshot): (u64, Timestamp), frames: FrameSender) -> Self {
        LogReader { consumer: consumer.clone(), decoder: Decoder::new(consumer, output, frames), position, snapshot }
    }

    /// Sends the transactions that commit below `until`, which the log has reached.
    pub async fn read_until(&mut self, until: u64) -> Result<()> {
        while !self.advance(until).await? {}
        self.decoder.out.flush().await
    }

    /// Ends only with an error.
    pub async fn follow(&mut self, sent: &AtomicU64) -> Result<()> {
        let mut next_report = Instant::now();
        loop {
            let (started, has_caught_up) = (Instant::now(), self.advance(u64::MAX).await?);
            if self.position != sent.load(Ordering::Relaxed) || started >= next_report {
                let checked = self.consumer.check_publications(&self.decoder.output.selection);
                if checked.is_ok() {
                    self.decoder.out.put(&Frame::Keepalive(Lsn(self.position), false));
                    next_report = started + REPORT_EVERY;
                }
                self.decoder.out.flush().await.and(checked)?;
                sent.store(self.position, Ordering::Relaxed);
            }
            if has_caught_up {
                heavy::leave();
                sleep(POLL_EVERY).await;
            }
        }
    }

    /// Decodes the next pages. Returns whether that has reached `until` or the head.
    async fn advance(&mut self, until: u64) -> Result<bool> {
        let mut txn = reader(&self.consumer.streams.kv, None);
        let head: Head = state::read(&mut txn, &[]).await?.unwrap_or_default();
        let until = until.min(head.lsn);
        if self.position < head.trimmed.1 {
            return Err(trimmed());
        }
        if self.position >= until {
            return Ok(true);
        }
        let mut transactions: Vec<Transaction> = log::pages_after(&mut txn, self.position, 0).await?.into_iter().flatten().collect();
        drop(txn);
        let reached = transactions.last().map_or(until, |last| last.end().min(until));
        let (of, unsent) = (self.consumer.of, self.position..until);
        transactions.retain(|next| next.database == of && unsent.contains(&next.commit()) && next.recorded.timestamp > self.snapshot);
        if let Err(error) = self.send(&transactions).await {
            // An operator may skip the transaction that fails, so the consumer needs those before it.
            return self.decoder.out.flush().await.and(Err(error));
        }
        self.position = reached;
        Ok(reached == until)
    }

    async fn send(&mut self, transactions: &[Transaction]) -> Result<()> {
        let all: Vec<&ChangeChunk> = transactions.iter().flat_map(|next| &next.recorded.chunks).filter(|chunk| chunk.bytes() > 0).collect();
        let (mut unread, mut read) = (&all[..], Vec::new().into_iter());
        for transaction in transactions {
            let (mut records, chunks) =
                (RecordReader::default(), transaction.recorded.chunks.iter().filter(|chunk| chunk.bytes() > 0).count());
            for _ in 0..chunks {
                if read.len() == 0 {
                    yield_to_keepalives(&self.consumer.cancel).await?;
                    read = self.consumer.streams.kv.change_store().read_chunks(take_batch(&mut unread)).await?.into_iter();
                }
                records.push(&read.next().flatten().ok_or_else(trimmed)?);
                while let Some(record) = records.next_record()? {
                    self.decoder.decode(transaction, record)?;
                    self.decoder.out.flush_if_full().await?;
                }
            }
            self.decoder.commit(transaction);
        }
        Ok(())
    }
}

/// Takes the chunks for one read.
fn take_batch<'c>(unread: &mut &'c [&'c ChangeChunk]) -> &'c [&'c ChangeChunk] {
    let (mut count, mut bytes) = (0, 0);
    while let Some(chunk) = unread.get(count).filter(|_| bytes < READ_BYTES) {
        (count, bytes) = (count + 1, bytes + chunk.stored_bytes());
    }
    unread.split_off(..count).unwrap_or_default()
}
