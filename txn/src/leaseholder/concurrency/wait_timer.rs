//! Measures a wait for another transaction, for the waiter's statement statistics.

use meridian_storage::mvcc::AttemptId;
use tokio::time::Instant;

use crate::leaseholder::Leaseholders;

/// Reports the wait when it is dropped, so a wait that is cancelled counts too.
pub(in crate::leaseholder) struct WaitTimer<'a> {
    leaseholders: &'a Leaseholders,
    waiter: AttemptId,
    started: Instant,
}

impl<'a> WaitTimer<'a> {
    pub(in crate::leaseholder) fn start(leaseholders: &'a Leaseholders, waiter: AttemptId) -> Self {
        WaitTimer { leaseholders, waiter, started: Instant::now() }
    }
}

impl Drop for WaitTimer<'_> {
    fn drop(&mut self) {
        if let Some(router) = self.leaseholders.router() {
            router.report_wait_time(self.waiter, self.started.elapsed());
        }
    }
}
