//! Tracks whether this process serves exactly one active client.
//!
//! With several clients, batching log records and syncs saves work. With one active client, batching only adds latency.
//! The SQL listener reports the count periodically, and the store's workers read it before they wait for a batch.
//!
//! Until the first report, several clients are assumed. The simulator never reports.

use std::sync::atomic::{AtomicBool, Ordering};

static IS_SINGLE: AtomicBool = AtomicBool::new(false);

/// Reports the number of active clients.
pub fn set(clients: usize) {
    IS_SINGLE.store(clients == 1, Ordering::Relaxed);
}

/// Forgets the last report.
pub fn reset() {
    IS_SINGLE.store(false, Ordering::Relaxed);
}

/// Whether exactly one client is active.
pub fn is_single() -> bool {
    IS_SINGLE.load(Ordering::Relaxed)
}
