//! The clock of unit tests.

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use crate::physical::saturating_nanos;
use crate::{ClockError, PhysicalClock, PhysicalReading};

/// A clock set by hand, for unit tests.
#[derive(Debug)]
pub(crate) struct ManualClock {
    unix_nanos: AtomicU64,
    skew_nanos: AtomicI64,
    error_nanos: AtomicU64,
    failing: AtomicBool,
}

impl ManualClock {
    /// A clock that stands at `unix_nanos` with error and skew zero. It must lie after 2024, the epoch of [`crate::Timestamp`].
    pub(crate) fn new(unix_nanos: u64) -> Self {
        ManualClock {
            unix_nanos: AtomicU64::new(unix_nanos),
            skew_nanos: AtomicI64::new(0),
            error_nanos: AtomicU64::new(0),
            failing: AtomicBool::new(false),
        }
    }

    /// Sets the time before skew; backwards too.
    pub(crate) fn set(&self, unix_nanos: u64) {
        self.unix_nanos.store(unix_nanos, Ordering::SeqCst);
    }

    /// Reads `nanos` ahead of (or behind) the time that was set.
    pub(crate) fn set_skew(&self, nanos: i64) {
        self.skew_nanos.store(nanos, Ordering::SeqCst);
    }

    /// Declares this error bound; whether the skew keeps to it is the caller's choice.
    pub(crate) fn set_error(&self, error: Duration) {
        self.error_nanos.store(saturating_nanos(error), Ordering::SeqCst);
    }

    /// Makes reads fail as an undisciplined kernel's do, or work again.
    pub(crate) fn set_failing(&self, failing: bool) {
        self.failing.store(failing, Ordering::SeqCst);
    }
}

impl PhysicalClock for ManualClock {
    fn read(&self) -> Result<PhysicalReading, ClockError> {
        if self.failing.load(Ordering::SeqCst) {
            return Err(ClockError::Unsynchronised);
        }
        Ok(PhysicalReading {
            unix_nanos: self.unix_nanos.load(Ordering::SeqCst).saturating_add_signed(self.skew_nanos.load(Ordering::SeqCst)),
            error_nanos: self.error_nanos.load(Ordering::SeqCst),
        })
    }
}
