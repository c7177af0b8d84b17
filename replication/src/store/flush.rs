//! Flushes of applied state, shared by all who wait for one at the same time.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use meridian_storage::engine::StorageError;
use tokio::time::Instant;

use super::context::{Context, on_disk};

/// A simulated flush takes as long as so many syncs of the log.
const FLUSH_SYNCS: u32 = 4;
/// When this many callers wait, more are likely to come. The next flush then keeps a distance from the last, since each small file costs a compaction.
const CROWD: usize = 4;
const CROWDED_INTERVAL: Duration = Duration::from_millis(200);

/// The flushes of one store.
#[derive(Debug, Default)]
pub(crate) struct Flushes {
    /// The number of the last flush that has begun.
    begun: AtomicU64,
    /// Callers that have come since then.
    waiting: AtomicUsize,
    /// The number of the last flush that has succeeded, and when it ended. Locked during a flush.
    completed: tokio::sync::Mutex<Option<(u64, Instant)>>,
}

impl Context {
    /// Makes applied state durable. Time passes meanwhile, simulated time too: whatever counts on the flush must expect others to have been at work.
    pub(crate) async fn flush(&self) -> Result<(), StorageError> {
        let flushes = &self.flushes;
        // Only a flush that begins after this moment covers what the caller has applied.
        let too_early = flushes.begun.load(Ordering::SeqCst);
        flushes.waiting.fetch_add(1, Ordering::Relaxed);
        let mut completed = flushes.completed.lock().await;
        match *completed {
            Some((number, _)) if number > too_early => return Ok(()),
            Some((_, ended)) if flushes.waiting.load(Ordering::Relaxed) >= CROWD => {
                tokio::time::sleep_until(ended + CROWDED_INTERVAL).await
            }
            _ => {}
        }
        flushes.waiting.store(0, Ordering::Relaxed);
        let number = flushes.begun.fetch_add(1, Ordering::SeqCst) + 1;
        self.log_writer.simulate_syncs(FLUSH_SYNCS).await;
        on_disk(|| self.engine.flush())?;
        *completed = Some((number, Instant::now()));
        Ok(())
    }
}
