//! How long the attempts of this gateway have waited for other transactions: the contention time of statement statistics.
//!
//! The leaseholder measures each wait and reports it to the waiter's coordinator when it ends. The figure is for monitoring only. It is lost if its message
//! is lost or late, or if two waiting attempts share a slot.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use meridian_storage::Version;
use meridian_storage::mvcc::AttemptId;
use parking_lot::Mutex;

use super::Router;
use crate::attempt::{self, NOBODY};
use crate::request::NodeMessage;

/// Attempts of one gateway that are this many apart share a slot.
const SLOTS: usize = 1024;
/// A shorter wait is not worth a message to another node.
const REMOTE_WAIT_MIN: Duration = Duration::from_millis(1);

/// Waiting time that the attempts have not collected yet. Each slot has its own lock.
#[derive(Debug)]
pub(crate) struct LockWaits {
    slots: Box<[Mutex<(AttemptId, Duration)>]>,
    /// Whether a slot holds any time; written under its lock. An attempt that has not waited only reads this, and writes no shared memory.
    is_filled: Box<[AtomicBool]>,
}

impl Default for LockWaits {
    fn default() -> Self {
        LockWaits { slots: (0..SLOTS).map(|_| Mutex::default()).collect(), is_filled: (0..SLOTS).map(|_| AtomicBool::default()).collect() }
    }
}

fn slot_of(attempt: AttemptId) -> usize {
    (attempt.0 % SLOTS as u128) as usize
}

impl LockWaits {
    pub(crate) fn add(&self, attempt: AttemptId, time: Duration) {
        let mut slot = self.slots[slot_of(attempt)].lock();
        *slot = (attempt, if slot.0 == attempt { slot.1.saturating_add(time) } else { time });
        self.is_filled[slot_of(attempt)].store(true, Relaxed);
    }

    /// The time that `attempt` has waited since the last call.
    pub(crate) fn take(&self, attempt: AttemptId) -> Duration {
        let is_filled = &self.is_filled[slot_of(attempt)];
        if !is_filled.load(Relaxed) {
            return Duration::ZERO;
        }
        let mut slot = self.slots[slot_of(attempt)].lock();
        if slot.0 != attempt {
            return Duration::ZERO;
        }
        is_filled.store(false, Relaxed);
        std::mem::take(&mut slot.1)
    }
}

impl Router {
    /// Tells the waiter's coordinator that a wait has ended, and how long it took.
    pub(super) fn send_wait_time(&self, waiter: AttemptId, time: Duration) {
        let coordinator = attempt::coordinator(waiter);
        let is_worth_a_message = time >= REMOTE_WAIT_MIN && self.version.allows(Version::GATEWAY_LEASES);
        if waiter != NOBODY && (coordinator == self.node || is_worth_a_message) {
            self.tell(coordinator, NodeMessage::Waited { waiter, micros: u64::try_from(time.as_micros()).unwrap_or(u64::MAX) });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_attempt_collects_only_its_own_waits_and_each_once() {
        let (waits, first, second) = (LockWaits::default(), AttemptId(7), AttemptId(7 + SLOTS as u128));
        waits.add(first, Duration::from_millis(2));
        waits.add(first, Duration::from_millis(3));
        assert_eq!(waits.take(second), Duration::ZERO);
        assert_eq!(waits.take(first), Duration::from_millis(5));
        assert_eq!(waits.take(first), Duration::ZERO);
    }
}
