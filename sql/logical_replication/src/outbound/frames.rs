//! Hands frames to a consumer in batches.

use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;

use super::super::pgoutput::Frame;
use super::consumer::Consumer;
use crate::catalog::kv_micros;
use crate::error::{Result, SqlError, SqlState};

/// How often an idle stream tells its position, and how often a slot's row is written.
pub(super) const REPORT_EVERY: Duration = Duration::from_secs(1);
/// Frames are handed over in batches of about this size.
const BATCH_BYTES: usize = 64 << 10;

pub(super) type FrameSender = mpsc::Sender<Vec<Bytes>>;

pub(super) struct FrameWriter {
    consumer: Consumer,
    frames: FrameSender,
    batch: Vec<Bytes>,
    batch_bytes: usize,
}

impl FrameWriter {
    pub fn new(consumer: &Consumer, frames: FrameSender) -> Self {
        FrameWriter { consumer: consumer.clone(), frames, batch: Vec::new(), batch_bytes: 0 }
    }

    pub(crate) async fn flush_if_full(&mut self) -> Result<()> {
        if self.batch_bytes >= BATCH_BYTES { self.flush().await } else { Ok(()) }
    }

    pub fn put(&mut self, frame: &Frame) {
        let bytes = frame.encode(kv_micros(&self.consumer.streams.kv));
        self.batch_bytes += bytes.len();
        self.batch.push(bytes);
    }

    /// Whether frames wait to be sent.
    pub(crate) fn has_frames(&self) -> bool {
        !self.batch.is_empty()
    }

    /// Waits while the consumer is behind.
    pub async fn flush(&mut self) -> Result<()> {
        self.batch_bytes = 0;
        self.frames
            .send(std::mem::take(&mut self.batch))
            .await
            .map_err(|_| SqlError::new(SqlState::CONNECTION_FAILURE, "the consumer has left"))?;
        self.consumer.cancel.go_on().await
    }
}
