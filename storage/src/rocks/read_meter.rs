//! Times the reads of a store's data files, and decides from them whether the disk is slow.
//!
//! Only a read in which the thread has slept counts. On a busy node, preemption and page faults make reads from the kernel's cache long too, and more
//! threads would make that worse.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use crate::disk_reads;

/// The disk is slow from this average on, and fast again below the second. A change of threads costs about as much.
const SLOW_NANOS: u64 = 40_000;
const FAST_NANOS: u64 = 20_000;
/// A read counts for at most this, so that one outlier does not make the disk slow.
const SAMPLE_NANOS_MAX: u64 = 1_000_000;
/// The weight of the newest read in the average is one in this many.
const SAMPLES: u64 = 64;
/// A longer read counts with the share of its time that so many bytes take.
const SAMPLE_BYTES: usize = 32 << 10;

/// Runs before each read, as a part of it.
pub(super) type ReadHook = Box<dyn Fn() + Send + Sync>;

#[derive(Default)]
pub(super) struct ReadMeter {
    average_nanos: AtomicU64,
    is_slow: AtomicBool,
    pub hook: OnceLock<ReadHook>,
}

impl ReadMeter {
    pub fn is_slow(&self) -> bool {
        self.is_slow.load(Relaxed)
    }

    /// Runs one read of so many bytes.
    pub fn measure(&self, bytes: usize, read: impl FnOnce()) {
        let timed = || {
            let (sleeps, start) = (voluntary_switches(), Instant::now());
            self.hook.get().inspect(|hook| hook());
            read();
            let time = start.elapsed();
            (time, time.as_nanos() >= FAST_NANOS.into() && (sleeps.is_none() || voluntary_switches() != sleeps))
        };
        let (time, has_slept) = if self.is_slow() { disk_reads::blocking(timed) } else { timed() };
        disk_reads::record(bytes as u64, time);
        self.sample(bytes, if has_slept { time } else { Duration::ZERO });
    }

    /// Threads may overwrite each other's sample, which an average tolerates.
    fn sample(&self, bytes: usize, time: Duration) {
        let nanos = u64::try_from(time.as_nanos() / bytes.div_ceil(SAMPLE_BYTES).max(1) as u128).unwrap_or(u64::MAX).min(SAMPLE_NANOS_MAX);
        let average = (self.average_nanos.load(Relaxed) * (SAMPLES - 1) + nanos) / SAMPLES;
        self.average_nanos.store(average, Relaxed);
        if !(FAST_NANOS..SLOW_NANOS).contains(&average) {
            self.is_slow.store(average >= SLOW_NANOS, Relaxed);
        }
    }
}

/// How often this thread has slept.
#[cfg(target_os = "linux")]
#[allow(unsafe_code)]
fn voluntary_switches() -> Option<libc::c_long> {
    // SAFETY: zeros are a valid `rusage`, and the kernel writes it only during the call.
    unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        // A sandbox that does not count reports zero.
        (libc::getrusage(libc::RUSAGE_THREAD, &mut usage) == 0 && usage.ru_nvcsw > 0).then_some(usage.ru_nvcsw)
    }
}

#[cfg(not(target_os = "linux"))]
fn voluntary_switches() -> Option<libc::c_long> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(meter: &ReadMeter, reads: usize, bytes: usize, micros: u64) -> bool {
        (0..reads).for_each(|_| meter.sample(bytes, Duration::from_micros(micros)));
        meter.is_slow()
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_long_read_counts_only_if_the_thread_has_slept() {
        let (meter, long) = (ReadMeter::default(), Duration::from_micros(500));
        (0..20).for_each(|_| meter.measure(4096, || std::thread::sleep(long)));
        assert!(meter.is_slow());
        let spin = || {
            let start = Instant::now();
            while start.elapsed() < long {}
        };
        (0..400).for_each(|_| meter.measure(4096, spin));
        assert!(!meter.is_slow());
    }

    #[test]
    fn the_speed_follows_the_recent_reads() {
        let meter = ReadMeter::default();
        assert!(!after(&meter, 1000, 4096, 5));
        assert!(!after(&meter, 1, 4096, 50_000), "one outlier");
        assert!(!after(&meter, 1000, 256 << 10, 100), "read-ahead from the kernel's cache");
        assert!(after(&meter, 3, 4096, 1000));
        assert!(after(&meter, 1000, 4096, 30), "between the two thresholds");
        assert!(!after(&meter, 100, 4096, 5));
        assert!(after(&meter, 20, 128 << 10, 1000), "chunks of large values");
    }
}
