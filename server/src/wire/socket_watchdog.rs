//! Keeps sockets polled while a runtime thread is blocked on the disk.
//!
//! With one active client (`meridian_clock::active_clients`), a worker syncs a fast disk itself and wakes no other thread to poll the sockets.
//! If the disk then stalls, the runtime's timers stall too. This thread runs outside the runtime and wakes it periodically, so a new request
//! waits at most [`WAKE_INTERVAL`]. It also reports the number of active clients: without it, the single-client path is never taken.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use meridian_clock::active_clients;
use tokio::runtime::Handle;

/// Time between two wake-ups of the runtime.
const WAKE_INTERVAL: Duration = Duration::from_millis(50);

/// Starts the thread. It ends when it holds the last reference to `at_work`, the count of active clients.
pub(crate) fn start(at_work: Arc<AtomicUsize>, runtime: Handle) {
    let watch = move || {
        while Arc::strong_count(&at_work) > 1 {
            active_clients::set(at_work.load(Ordering::Relaxed));
            if active_clients::is_single() {
                // There is nothing to do but to be woken.
                drop(runtime.spawn(async {}));
            }
            std::thread::sleep(WAKE_INTERVAL);
        }
        active_clients::reset();
    };
    if let Err(error) = std::thread::Builder::new().name("socket-watchdog".into()).spawn(watch) {
        tracing::warn!(%error, "no thread looks after the others: small writes of a single client take longer");
    }
}
