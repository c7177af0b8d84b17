//! Where physical time comes from: the time seam.
//!
//! A source answers with a reading and a bound on its error: true time lies in `reading ± error`. Kernel, configured bound,
//! shared host clock and the simulator's clocks all come through [`PhysicalClock`].
//!
//! | source | reading | error |
//! |---|---|---|
//! | [`crate::KernelClock`] | `CLOCK_REALTIME` | the kernel's maximum error, kept by chronyd or ntpd; refuses what is no bound |
//! | [`crate::BoundedClock`] | `CLOCK_REALTIME` | stated by the operator |
//! | [`crate::SharedHostClock`] | `CLOCK_REALTIME` | zero: every node reads the very same clock |
//! | [`SimulatedClock`] | tokio's (virtual) time + base + skew | declared; the simulator may lie with a skew beyond it |
//!
//! A source may have a monotonic clock beside, which nobody can set: then a step of its time of day is told from time that passes. The host's have. One without is taken at its word.
//!
//! Readings are whole nanoseconds rounded down, so a source of a nonzero error counts that nanosecond into it.

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;

use crate::ClockError;

/// One reading of a physical clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PhysicalReading {
    /// Nanoseconds since the Unix epoch.
    pub unix_nanos: u64,
    /// True time differs from `unix_nanos` by at most this many nanoseconds.
    pub error_nanos: u64,
}

/// The time seam. Implementations must be cheap (they are read for every transaction) and may go backwards; [`crate::Clock`] copes.
pub trait PhysicalClock: Send + Sync + fmt::Debug + 'static {
    /// The present reading, or why there is none (for instance a kernel clock that nobody disciplines).
    fn read(&self) -> Result<PhysicalReading, ClockError>;

    /// Nanoseconds on a clock that runs as this one does and is never set; `None` if there is none.
    fn monotonic(&self) -> Option<u64> {
        None
    }

    /// Which run of the monotonic clock this is: readings of different runs cannot be compared. 0 if unknown.
    fn boot(&self) -> u64 {
        0
    }
}

/// A node's clock inside the simulator: it runs with `tokio::time`, which a paused runtime advances itself.
///
/// All nodes of one simulation share `origin`, so their true time is the same and only skew and declared error differ.
#[derive(Debug)]
pub struct SimulatedClock {
    origin: Instant,
    base_unix_nanos: u64,
    skew_nanos: AtomicI64,
    error_nanos: AtomicU64,
    failing: AtomicBool,
    /// 0: there is no monotonic clock beside.
    boot: AtomicU64,
}

impl SimulatedClock {
    /// A clock that read `base_unix_nanos` at `origin`, with skew and error zero. The base must lie after 2024.
    pub fn new(origin: Instant, base_unix_nanos: u64) -> Self {
        SimulatedClock {
            origin,
            base_unix_nanos,
            skew_nanos: AtomicI64::new(0),
            error_nanos: AtomicU64::new(0),
            failing: AtomicBool::new(false),
            boot: AtomicU64::new(0),
        }
    }

    /// Gives the machine a monotonic clock beside this one, or (again) another run of it: a reboot. Only for clocks that are started afterwards.
    pub fn boot_anew(&self) {
        self.boot.fetch_add(1, Ordering::SeqCst);
    }

    /// True simulated time, which no node can see.
    pub(crate) fn true_unix_nanos(&self) -> u64 {
        self.base_unix_nanos.saturating_add(saturating_nanos(self.origin.elapsed()))
    }

    /// Reads `nanos` ahead of (or behind) true time. Within the declared error nothing may go wrong; beyond it the node lies.
    pub fn set_skew(&self, nanos: i64) {
        self.skew_nanos.store(nanos, Ordering::SeqCst);
    }

    /// The present skew.
    pub(crate) fn skew(&self) -> i64 {
        self.skew_nanos.load(Ordering::SeqCst)
    }

    /// Declares this error bound.
    pub fn set_error(&self, error: Duration) {
        self.error_nanos.store(saturating_nanos(error), Ordering::SeqCst);
    }

    /// Makes reads fail as an undisciplined kernel's do, or work again.
    #[cfg(test)]
    pub(crate) fn set_failing(&self, failing: bool) {
        self.failing.store(failing, Ordering::SeqCst);
    }
}

impl PhysicalClock for SimulatedClock {
    fn read(&self) -> Result<PhysicalReading, ClockError> {
        if self.failing.load(Ordering::SeqCst) {
            return Err(ClockError::Unsynchronised);
        }
        Ok(PhysicalReading {
            unix_nanos: self.true_unix_nanos().saturating_add_signed(self.skew()),
            error_nanos: self.error_nanos.load(Ordering::SeqCst),
        })
    }

    fn monotonic(&self) -> Option<u64> {
        (self.boot() != 0).then(|| saturating_nanos(self.origin.elapsed()))
    }

    fn boot(&self) -> u64 {
        self.boot.load(Ordering::SeqCst)
    }
}

pub(crate) fn saturating_nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn simulated_time_runs_with_the_paused_runtime() {
        let clock = SimulatedClock::new(Instant::now(), 1_800_000_000_000_000_000);
        tokio::time::advance(Duration::from_millis(7)).await;
        clock.set_skew(-2_000_000);
        clock.set_error(Duration::from_millis(3));
        assert_eq!(clock.read().unwrap(), PhysicalReading { unix_nanos: 1_800_000_000_005_000_000, error_nanos: 3_000_000 });
    }
}
