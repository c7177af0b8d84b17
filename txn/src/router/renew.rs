//! Looks a range up again whose descriptor in the cache may be outdated.
//!
//! A refusal names the leaseholder, but not who else has a replica. A node that has lost its replica cannot even name the leaseholder. Without a new look a
//! gateway would ask the old members in turn, a trip each, and would never hear of a replica that has come to its region.

use std::time::Duration;

use meridian_replication::api::RangeDescriptor;
use meridian_storage::Key;
use tokio::task::JoinHandle;

use super::{Route, Router};

/// How often one range is looked up again, at most.
const RENEW_EVERY: Duration = Duration::from_secs(3);
/// An answer from this region is there after so long. One from another region takes as long as the next try.
const NEARBY: Duration = Duration::from_millis(20);

impl Router {
    /// Looks the range up again behind the caller's back. The answer says when that is over; there is none if the last look is recent.
    pub(super) fn renew_behind(&self, route: &Route) -> Option<JoinHandle<()>> {
        let me = self.registry.router().filter(|_| self.renewed.is_due(route.range, RENEW_EVERY))?;
        let key = route.span.start.clone();
        Some(self.tasks.spawn(async move { me.renew(&key).await }))
    }

    /// Nobody has said who leads the range. The next try is to know what this region knows.
    pub(super) async fn renew_nearby(&self, route: &Route) {
        if let Some(renewed) = self.renew_behind(route) {
            let _ = tokio::time::timeout(NEARBY, renewed).await;
        }
    }

    /// Asks the nearest source first, until one knows something newer.
    async fn renew(&self, key: &Key) {
        let is_news = |descriptor: &RangeDescriptor| {
            let likely = self.likely_leader(descriptor);
            self.cache.write().renew(key, descriptor, likely)
        };
        if self.host.replica_for_key(key).is_some_and(|replica| is_news(&replica.descriptor()))
            || self.addressed_nearby(key).await.is_some_and(|(descriptor, _)| is_news(&descriptor))
        {
            return;
        }
        if let Ok(Some(descriptor)) = self.lookup(key).await {
            is_news(&descriptor);
        }
    }
}
