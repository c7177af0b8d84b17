//! Reads that go to the disk: how to avoid them, how to wait for them, and how many there were.
//!
//! No thread of the runtime waits for a slow disk. A caller has two ways:
//!
//! * It reads in [`cache_only`]. The engine then fails where it would have to read a file, and [`take_miss`] tells that failure from an error. The
//!   caller has the block loaded elsewhere and tries again. Requests at a leaseholder do this.
//! * It does nothing special. The engine then reads in [`blocking`], which hands the thread's other tasks to another thread first.
//!
//! Both cost more than a read from the kernel's cache, so they apply only while the engine's [`ReadSpeed`] is not `Fast`.

use std::cell::Cell;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use meridian_clock::histogram::Histogram;
use meridian_clock::stop;
use tokio::runtime::{Handle, RuntimeFlavor};

use crate::engine::StorageError;

/// The duration of every read of a data file in this process, except those of flushes and compactions.
pub static READ_DURATION: Histogram = Histogram::new();
static READ_BYTES: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static CACHE_ONLY: Cell<bool> = const { Cell::new(false) };
    static MISSED: Cell<bool> = const { Cell::new(false) };
    static OF_THREAD: Cell<DiskReads> = const { Cell::new(DiskReads::new(0, 0, Duration::ZERO)) };
}

/// How long an engine's recent cache misses took.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadSpeed {
    /// Less than a change of threads costs.
    Fast,
    /// Longer.
    Slow,
    /// The engine answers at once, and the caller lets this much simulated time pass.
    Simulated(Duration),
}

/// Runs `read`. Point reads in it, and cursors opened in it, fail with a miss where the engine would read a file. Snapshots are not affected.
pub fn cache_only<T>(read: impl FnOnce() -> T) -> T {
    struct Restore(bool);
    impl Drop for Restore {
        fn drop(&mut self) {
            CACHE_ONLY.set(self.0);
        }
    }
    let _restore = Restore(CACHE_ONLY.replace(true));
    read()
}

pub(crate) fn is_cache_only() -> bool {
    CACHE_ONLY.get()
}

/// The error with which an engine answers a miss.
pub(crate) fn miss() -> StorageError {
    MISSED.set(true);
    StorageError::Io("a block is not in the cache".into())
}

/// Whether an error that this thread has just received is a miss.
pub fn take_miss() -> bool {
    MISSED.take()
}

/// Runs `work`, which waits for the disk. On a worker of the runtime, another thread takes over the other tasks.
pub fn blocking<T>(work: impl FnOnce() -> T) -> T {
    let _waiting = stop::DiskWait::begin();
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// The bytes of the reads in [`READ_DURATION`].
pub fn bytes_read() -> u64 {
    READ_BYTES.load(Ordering::Relaxed)
}

/// Counts one read of this thread.
pub(crate) fn record(bytes: u64, time: Duration) {
    READ_DURATION.record(time);
    READ_BYTES.fetch_add(bytes, Ordering::Relaxed);
    DiskReads::new(1, bytes, time).add_to_thread();
}

/// A sum of reads of data files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskReads {
    /// Their number.
    pub count: u64,
    /// Their bytes.
    pub bytes: u64,
    /// The sum of their durations, also where they overlap.
    pub time: Duration,
}

impl DiskReads {
    /// A sum from its parts.
    pub const fn new(count: u64, bytes: u64, time: Duration) -> Self {
        DiskReads { count, bytes, time }
    }

    /// Both together.
    pub fn plus(self, other: DiskReads) -> Self {
        DiskReads::new(self.count.saturating_add(other.count), self.bytes.saturating_add(other.bytes), self.time.saturating_add(other.time))
    }

    /// Counts reads that another thread or node has done for the running task.
    pub fn add_to_thread(self) {
        OF_THREAD.set(OF_THREAD.get().plus(self));
    }

    /// Runs `work`, and returns its reads too. They also count for any enclosing call.
    pub fn during<T>(work: impl FnOnce() -> T) -> (T, DiskReads) {
        let outer = OF_THREAD.take();
        let output = work();
        let reads = OF_THREAD.get();
        outer.add_to_thread();
        (output, reads)
    }

    /// [`DiskReads::during`] for all polls of a future.
    pub fn of<F: Future>(mut future: Pin<&mut F>) -> impl Future<Output = (F::Output, DiskReads)> {
        let mut sum = DiskReads::default();
        poll_fn(move |cx| {
            let (polled, reads) = DiskReads::during(|| future.as_mut().poll(cx));
            sum = sum.plus(reads);
            polled.map(|output| (output, sum))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_counts_include_the_inner_reads_only() {
        let one = DiskReads::new(1, 10, Duration::from_millis(1));
        one.add_to_thread();
        let (inner, outer) = DiskReads::during(|| {
            one.add_to_thread();
            DiskReads::during(|| one.add_to_thread()).1
        });
        assert_eq!((inner, outer), (one, one.plus(one)));
    }
}
