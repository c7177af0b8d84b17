//! Loads routes by the page for a caller that needs many, so that it does not wait a round trip for each range.

use std::time::Duration;

use super::meta::{PAGE, addressing_from};
use super::{Route, Router};
use crate::api::{KvError, Trips};

/// A page is loaded after so many lookups at other nodes.
const LOOKUPS_PER_PAGE: u32 = 16;
/// Single lookups can use nearby replicas, so they may work where a page does not arrive.
const PAGE_TIMEOUT: Duration = Duration::from_secs(1);

/// Finds the routes to keys that mostly ascend.
#[derive(Default)]
pub(crate) struct ReadAhead {
    lookups: u32,
    has_failed: bool,
}

impl ReadAhead {
    /// [`Router::route`].
    pub(crate) async fn route(&mut self, router: &Router, key: &[u8]) -> Result<Route, KvError> {
        match router.route_now(key) {
            Some(route) => Ok(route),
            None => Box::pin(self.look_up(router, key)).await,
        }
    }

    async fn look_up(&mut self, router: &Router, key: &[u8]) -> Result<Route, KvError> {
        let mut trips = Trips::default();
        if self.lookups >= LOOKUPS_PER_PAGE && !self.has_failed {
            trips = router.distance_of_addressing(key);
            let loaded = tokio::time::timeout(PAGE_TIMEOUT, load_page(router, key)).await;
            (self.lookups, self.has_failed) = (0, !matches!(loaded, Ok(Ok(()))));
        }
        let route = router.route(key).await?;
        self.lookups += u32::from(route.looked_up != Trips::default());
        Ok(Route { looked_up: route.looked_up.and(trips), ..route })
    }
}

/// Caches the ranges from that of `key` on. It skips those whose start has a route, which may be newer than range addressing.
async fn load_page(router: &Router, key: &[u8]) -> Result<(), KvError> {
    for descriptor in router.page_from(addressing_from(key), PAGE).await? {
        let likely = router.likely_leader(&descriptor);
        let mut cache = router.cache.write();
        if cache.get(&descriptor.span.start).is_none() {
            cache.insert_hint(&descriptor, None);
            cache.guess_leader(descriptor.id, likely);
        }
    }
    Ok(())
}
