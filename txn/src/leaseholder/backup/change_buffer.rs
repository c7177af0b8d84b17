//! The keys of the versions that a range has written lately, so that a poll for changes needs no scan (`export`).
//!
//! The buffer starts with the first poll. From then on it names every version above `since`, from before that version is stored. Each poll trims it, but
//! leaves a few seconds for consumers that are behind. It stops when the buffers of the node are full; the next poll then scans the range.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_storage::Batch;
use meridian_storage::mvcc::WrittenVersions;

/// The limit for the buffers of all ranges of a node.
const NODE_BYTES_MAX: usize = 32 << 20;
/// How far a consumer may be behind the first one. The archive reads about four seconds behind a change stream.
const LAG_MAX: Duration = Duration::from_secs(10);

/// The buffer of one lease.
#[derive(Debug, Default)]
pub(crate) struct ChangeBuffer(Option<Started>);

#[derive(Debug)]
struct Started {
    since: Timestamp,
    /// The first consumer has all versions up to here.
    polled: Timestamp,
    batches: VecDeque<Arc<WrittenVersions>>,
    /// Bytes in the buffers of the node.
    node_bytes: Arc<AtomicUsize>,
}

impl Started {
    /// Drops the oldest batch if it has nothing above `until`.
    fn pop(&mut self, until: Timestamp) -> bool {
        let Some(batch) = self.batches.pop_front_if(|batch| batch.newest() <= until) else { return false };
        self.node_bytes.fetch_sub(batch.bytes(), Ordering::Relaxed);
        self.since = self.since.max(batch.newest());
        true
    }

    /// Whether the node's buffers can take `bytes` more, if necessary at the cost of consumers that are behind.
    fn make_room(&mut self, bytes: usize) -> bool {
        while self.node_bytes.load(Ordering::Relaxed) + bytes > NODE_BYTES_MAX {
            if !self.pop(self.polled) {
                return false;
            }
        }
        true
    }
}

impl Drop for Started {
    fn drop(&mut self) {
        self.node_bytes.fetch_sub(self.batches.iter().map(|batch| batch.bytes()).sum(), Ordering::Relaxed);
    }
}

impl ChangeBuffer {
    /// Records a batch that is about to be proposed, and is latched.
    pub fn note(&mut self, batch: &Batch) {
        let Some(started) = &mut self.0 else { return };
        match WrittenVersions::of(batch) {
            Ok(written) if started.make_room(written.bytes()) => {
                started.node_bytes.fetch_add(written.bytes(), Ordering::Relaxed);
                started.batches.push_back(Arc::new(written));
            }
            _ => self.0 = None,
        }
    }

    /// Starts the buffer unless it runs. No version that was proposed so far lies above `highest`.
    pub fn start(&mut self, highest: Timestamp, node_bytes: &Arc<AtomicUsize>) {
        self.0.get_or_insert_with(|| Started { since: highest, polled: highest, batches: VecDeque::new(), node_bytes: node_bytes.clone() });
    }

    /// Batches that name every version above `after`; `None` if the buffer does not reach back so far.
    pub fn poll(&mut self, after: Timestamp) -> Option<Vec<Arc<WrittenVersions>>> {
        let started = self.0.as_mut()?;
        if after < started.since {
            return None;
        }
        started.polled = started.polled.max(after);
        while started.pop(after.minus(LAG_MAX)) {}
        Some(started.batches.iter().filter(|batch| batch.newest() > after).cloned().collect())
    }
}

#[cfg(test)]
mod tests {
    use meridian_storage::mvcc::{AttemptId, put_version};

    use super::*;

    fn second(number: u64) -> Timestamp {
        Timestamp::ZERO.plus(Duration::from_secs(number))
    }

    fn batch(key_bytes: usize, at: u64) -> Batch {
        let mut batch = Batch::new();
        put_version(&mut batch, &vec![1; key_bytes], second(at), AttemptId(1), None);
        batch
    }

    #[test]
    fn a_poll_is_answered_only_from_a_complete_buffer() {
        let (mut buffer, bytes) = (ChangeBuffer::default(), Arc::default());
        let poll = |buffer: &mut ChangeBuffer, after| buffer.poll(second(after)).map(|batches| batches.len());
        buffer.start(second(10), &bytes);
        [11, 13, 12].into_iter().for_each(|at| buffer.note(&batch(8, at)));
        assert_eq!([9, 10, 12, 11, 13].map(|after| poll(&mut buffer, after)), [None, Some(3), Some(1), Some(2), Some(0)]);
        assert_eq!([21, 10, 11].map(|after| poll(&mut buffer, after)), [Some(0), None, Some(2)], "a consumer is eleven seconds behind");
        (0..3).for_each(|_| buffer.note(&batch(NODE_BYTES_MAX / 3, 101)));
        assert_eq!((poll(&mut buffer, 100), bytes.load(Ordering::Relaxed)), (None, 0), "the buffers were full");
    }
}
