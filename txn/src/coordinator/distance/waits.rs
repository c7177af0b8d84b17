//! Counters of the time and the trips that the transactions of a gateway have waited for.

use std::sync::atomic::{AtomicU64, Ordering};

use tokio::time::Instant;

use crate::api::Trips;

/// What strictness cost the transactions of a gateway, since the node started.
#[derive(Debug, Default)]
pub(crate) struct Waits {
    /// Answers held back for the clock (T3), and for how long altogether.
    pub replies: Spent,
    /// Times that reads were validated at a later timestamp by asking their leaseholders (C3), and how long that took altogether. Reads in the range
    /// of a one-phase commit are validated in its own step and are not counted: they cost nothing.
    pub validations: Spent,
    /// Trips that transactions waited for, one after the other, and those of them between regions.
    pub trips_between_nodes: AtomicU64,
    pub trips_between_regions: AtomicU64,
}

/// How often something took time, and how much.
#[derive(Debug, Default)]
pub(crate) struct Spent {
    pub count: AtomicU64,
    pub micros: AtomicU64,
}

impl Spent {
    pub(in crate::coordinator) fn add(&self, since: Instant) {
        self.count.fetch_add(1, Ordering::Relaxed);
        self.micros.fetch_add(u64::try_from(since.elapsed().as_micros()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Count and microseconds.
    pub fn read(&self) -> (u64, u64) {
        (self.count.load(Ordering::Relaxed), self.micros.load(Ordering::Relaxed))
    }
}

impl Waits {
    pub(crate) fn count_trips(&self, trips: Trips) {
        self.trips_between_nodes.fetch_add(trips.nodes.into(), Ordering::Relaxed);
        self.trips_between_regions.fetch_add(trips.regions.into(), Ordering::Relaxed);
    }
}
