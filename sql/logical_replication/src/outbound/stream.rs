//! Runs a stream: its reader, its keepalives, and the feedback that moves its slot.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use meridian_txn::ObjectLocks;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::super::pgoutput::{Frame, Lsn};
use super::consumer::Consumer;
use super::frames::REPORT_EVERY;
use super::slot_reader::SlotReader;
use super::slots;
use crate::Streams;
use crate::catalog::kv_micros;
use crate::error::Result;

/// How often a stream asks a silent consumer for feedback, unless its timeout is short.
const PING_EVERY: Duration = Duration::from_secs(10);

/// The changes for one consumer, after `START_REPLICATION`.
pub struct ChangeStream {
    reader: Box<SlotReader>,
    slot_lock: Arc<ObjectLocks>,
    timeout: Option<Duration>,
}

/// What the tasks of a stream share.
struct Link<'l> {
    streams: &'l Streams,
    slot_lock: &'l ObjectLocks,
    /// Leads to [`Link::forward`].
    frames: mpsc::Sender<Vec<Bytes>>,
    /// The position that a keepalive may report.
    sent: AtomicU64,
    has_feedback: AtomicBool,
}

impl ChangeStream {
    pub fn new(reader: SlotReader, slot_lock: Arc<ObjectLocks>, timeout: Option<Duration>) -> Self {
        ChangeStream { reader: Box::new(reader), slot_lock, timeout }
    }

    /// `wal_sender_timeout`: the caller ends the stream when the consumer has sent nothing for this long.
    pub fn timeout(&self) -> Option<Duration> {
        self.timeout
    }

    /// Sends the contents of CopyData messages to `output`, and takes the consumer's from `feedback`, until that is closed.
    pub async fn run(mut self, output: mpsc::Sender<Vec<Bytes>>, feedback: mpsc::Receiver<Bytes>) -> Result<()> {
        let (Consumer { streams, cancel, .. }, slot) = (self.reader.consumer.clone(), self.reader.slot.clone());
        let (frames, mut unsent) = mpsc::channel(1);
        let link =
            Link { streams: &streams, slot_lock: &self.slot_lock, frames, sent: self.reader.position.into(), has_feedback: false.into() };
        // A request goes out after one or two silent periods, so the consumer has half of the timeout for its answer.
        let ping_every = self.timeout.map_or(PING_EVERY, |timeout| PING_EVERY.min(timeout / 4));
        let all = async {
            tokio::select! {
                biased;
                outcome = link.follow_feedback(slot.as_deref(), feedback) => outcome,
                outcome = link.forward(&mut unsent, &output) => outcome,
                outcome = self.reader.follow(&link.frames, &link.sent).then(|outcome| link.flush().map(|()| outcome)) => outcome,
                never = link.ping_forever(ping_every) => never,
            }
        };
        cancel.run(Box::pin(all)).await?
    }
}

impl Link<'_> {
    fn keepalive(&self, wants_answer: bool) -> Vec<Bytes> {
        vec![Frame::Keepalive(Lsn(self.sent.load(Ordering::Relaxed)), wants_answer).encode(kv_micros(&self.streams.kv))]
    }

    /// Passes frames on while the session holds the slot. Fails when it has lost the slot, also if there is nothing to send.
    async fn forward(&self, unsent: &mut mpsc::Receiver<Vec<Bytes>>, output: &mpsc::Sender<Vec<Bytes>>) -> Result<()> {
        loop {
            // A consumer that has left closes the feedback too, and the last feedback must still move the slot.
            let Ok(room) = output.reserve().await else { return std::future::pending().await };
            let frames = tokio::time::timeout(REPORT_EVERY, unsent.recv()).await.ok().flatten();
            slots::confirm_lock(self.slot_lock).await?;
            if let Some(frames) = frames {
                room.send(frames);
            }
        }
    }

    /// Waits until [`Link::forward`] has passed on all frames so far: it takes a batch only when it is done with the one before.
    async fn flush(&self) {
        _ = self.frames.send(Vec::new()).await;
        _ = self.frames.reserve().await;
    }

    /// Asks a silent consumer for feedback. The request waits for its turn, so it also reaches a consumer that is behind.
    async fn ping_forever(&self, period: Duration) -> Result<()> {
        loop {
            sleep(period).await;
            if !self.has_feedback.swap(false, Ordering::Relaxed) {
                _ = self.frames.send(self.keepalive(true)).await;
            }
        }
    }

    /// Moves the slot as the consumer confirms changes.
    async fn follow_feedback(&self, slot: Option<&str>, mut feedback: mpsc::Receiver<Bytes>) -> Result<()> {
        let (mut confirmed, mut stored, mut next_store) = (0, 0, Instant::now());
        loop {
            let received = tokio::time::timeout(REPORT_EVERY, feedback.recv()).await;
            let is_closed = matches!(received, Ok(None));
            if let Some(Frame::Feedback(position, wants_answer)) = received.ok().flatten().map(Frame::decode).transpose()? {
                confirmed = confirmed.max(position.0);
                self.has_feedback.store(true, Ordering::Relaxed);
                if wants_answer {
                    // A full queue means that the consumer has frames to read anyway.
                    _ = self.frames.try_send(self.keepalive(false));
                }
            }
            if let Some(slot) = slot.filter(|_| confirmed > stored && (is_closed || Instant::now() >= next_store)) {
                stored = slots::advance(self.streams, slot, self.slot_lock, std::mem::take(&mut confirmed)).await?;
                next_store = Instant::now() + REPORT_EVERY;
            }
            if is_closed {
                return Ok(());
            }
        }
    }
}
