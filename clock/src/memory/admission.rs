//! Admits the statements that will need much memory.
//!
//! A statement reserves its estimate before it begins, since many that begin together would all find the node empty. By the time that a reservation
//! expires, the statement has taken its memory or is waiting for something else. So a client that does not read, or a lock, never stops the queue.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::{Budget, Level};

/// Memory that has not been freed for this long is not waited for. The statement then runs, and fails if it needs memory that is not there.
const STALL_MAX: Duration = Duration::from_secs(5);
/// How often the head of the queue checks for room.
const POLL: Duration = Duration::from_millis(10);
/// How long a first reservation lasts.
const RESERVATION_TIME: Duration = Duration::from_secs(1);
/// Each time that a statement has run out of memory, its reservation is this many times as large and as long.
const RETRY_FACTOR: u32 = 4;

#[derive(Debug, Default)]
pub(super) struct Queue {
    /// Held by the head of the queue. Tokio's mutex is fair.
    head: tokio::sync::Mutex<()>,
    running: Mutex<Running>,
    ended: Notify,
    waiting: AtomicUsize,
    waits: AtomicU64,
}

/// The statements that were admitted and have not ended.
#[derive(Debug, Default)]
struct Running {
    count: usize,
    /// The number of admissions so far.
    admitted: u64,
    /// Bytes by the time at which they expire, and the number of their admission.
    reservations: BTreeMap<(Instant, u64), usize>,
    reserved: usize,
    last_end: Option<Instant>,
}

impl Running {
    fn expire(&mut self) {
        while let Some(first) = self.reservations.first_entry().filter(|first| first.key().0 <= Instant::now()) {
            self.reserved -= first.remove();
        }
    }
}

/// A statement that was admitted. Dropping it frees its reservation.
#[derive(Debug)]
#[must_use]
pub struct Admitted {
    budget: Arc<Budget>,
    key: (Instant, u64),
    began_alone: bool,
}

impl Admitted {
    /// Whether no other admitted statement has run at the same time. Otherwise it may find more memory if it runs again.
    pub fn was_alone(&self) -> bool {
        self.began_alone && self.budget.queue.running.lock().admitted == self.key.1
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        let mut running = self.budget.queue.running.lock();
        running.reserved -= running.reservations.remove(&self.key).unwrap_or(0);
        running.count -= 1;
        running.last_end = Some(Instant::now());
        self.budget.queue.ended.notify_waiters();
    }
}

struct Waiting<'a>(&'a AtomicUsize);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Budget {
    /// Statements in the queue now.
    pub fn waiting(&self) -> usize {
        self.queue.waiting.load(Ordering::Relaxed)
    }

    /// Statements that have had to wait so far.
    pub fn waits(&self) -> u64 {
        self.queue.waits.load(Ordering::Relaxed)
    }

    /// Bytes that statements have reserved.
    pub fn reserved(&self) -> usize {
        let mut running = self.queue.running.lock();
        running.expire();
        running.reserved
    }

    /// Admits a statement that must not wait, because others may be waiting for it.
    pub fn admit_now(self: &Arc<Self>, bytes: usize) -> Admitted {
        self.reserve(&mut self.queue.running.lock(), bytes, 0)
    }

    /// Admits a statement if no other is waiting and there is room.
    pub fn try_admit(self: &Arc<Self>, bytes: usize) -> Option<Admitted> {
        (self.waiting() == 0).then(|| self.admit_if_room(bytes, 0, Instant::now())).flatten()
    }

    /// Waits, in order of arrival, until there is room for `bytes`. `failures`: how often the statement has run out of memory. Dropping the future leaves
    /// the queue.
    pub async fn admit(self: &Arc<Self>, bytes: usize, failures: u32) -> Admitted {
        self.queue.waits.fetch_add(1, Ordering::Relaxed);
        self.queue.waiting.fetch_add(1, Ordering::Relaxed);
        let (_waiting, arrived) = (Waiting(&self.queue.waiting), Instant::now());
        let _head = self.queue.head.lock().await;
        loop {
            let ended = self.queue.ended.notified();
            if let Some(admitted) = self.admit_if_room(bytes, failures, arrived) {
                return admitted;
            }
            let _ = timeout(POLL, ended).await;
        }
    }

    /// Reservations share the memory that operators may use before they spill.
    fn reservable(&self) -> usize {
        self.limit / Level::Full as usize * Level::Spill as usize
    }

    fn admit_if_room(self: &Arc<Self>, bytes: usize, failures: u32, arrived: Instant) -> Option<Admitted> {
        let bytes = bytes.saturating_mul(RETRY_FACTOR.pow(failures) as usize).min(self.reservable());
        let mut running = self.queue.running.lock();
        running.expire();
        let last_freed = running.last_end.filter(|_| running.count > 0).map_or(arrived, |end| end.max(arrived));
        let has_room = !self.exceeds(Level::Queue) || last_freed.elapsed() >= STALL_MAX;
        (has_room && running.reserved + bytes <= self.reservable()).then(|| self.reserve(&mut running, bytes, failures))
    }

    fn reserve(self: &Arc<Self>, running: &mut Running, bytes: usize, failures: u32) -> Admitted {
        let bytes = bytes.min(self.reservable()).min(usize::MAX - running.reserved);
        running.admitted += 1;
        running.count += 1;
        running.reserved += bytes;
        let key = (Instant::now() + RESERVATION_TIME * RETRY_FACTOR.pow(failures), running.admitted);
        running.reservations.insert(key, bytes);
        Admitted { budget: self.clone(), key, began_alone: running.count == 1 }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;
    use crate::memory::{Charge, GRANULE_BYTES};

    #[tokio::test(start_paused = true)]
    async fn statements_that_begin_together_run_a_few_at_a_time() {
        let budget = Budget::new(800);
        let mut tasks = tokio::task::JoinSet::new();
        for _ in 0..1000 {
            let budget = budget.clone();
            tasks.spawn(async move {
                let _admitted = budget.admit(100, 0).await;
                sleep(Duration::from_millis(100)).await;
                budget.queue.running.lock().count
            });
        }
        let began = Instant::now();
        assert_eq!(tasks.join_all().await.into_iter().max(), Some(4));
        assert!(began.elapsed() < Duration::from_secs(26));
        assert_eq!((budget.waiting(), budget.reserved()), (0, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn a_statement_that_stands_still_loses_its_reservation() {
        let (budget, began) = (Budget::new(800), Instant::now());
        let first = budget.admit_now(10_000);
        assert!(first.was_alone() && budget.try_admit(1).is_none());
        let second = budget.admit(100, 1).await;
        assert_eq!((began.elapsed().as_secs(), budget.reserved()), (1, 400));
        assert!(!first.was_alone() && !second.was_alone());
    }

    #[tokio::test(start_paused = true)]
    async fn the_queue_ends_with_room_or_after_its_time() {
        let budget = Budget::new(8 * GRANULE_BYTES);
        let mut charge = Charge::default();
        charge.set(&budget, 8 * GRANULE_BYTES);
        let began = Instant::now();
        drop(tokio::join!(budget.admit(1, 0), budget.admit(1, 0)));
        assert!((STALL_MAX..STALL_MAX + Duration::from_secs(1)).contains(&began.elapsed()));

        let began = Instant::now();
        let release = async {
            sleep(Duration::from_secs(1)).await;
            assert_eq!(budget.waiting(), 1);
            drop(charge);
        };
        drop(tokio::join!(budget.admit(1, 0), release));
        assert!(began.elapsed() < Duration::from_secs(2));
        assert_eq!((budget.waiting(), budget.waits()), (0, 3));
    }
}
