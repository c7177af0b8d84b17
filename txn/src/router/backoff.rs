//! The pauses between the tries of a request, and the deadline after which its range counts as unavailable.

use std::time::Duration;

use rand::Rng as _;
use tokio::time::{Instant, sleep};

use super::{CALL_TIMEOUT, ELECTION_PATIENCE, NEWS_CHECK, Router, UNREACHABLE_AFTER};
use crate::api::KvError;

/// Paces retries: exponential, jittered, with a deadline.
#[derive(Clone)]
pub(crate) struct Backoff {
    deadline: Instant,
    pause: Duration,
    /// When the last try began.
    tried: Instant,
}

impl Backoff {
    pub fn new() -> Self {
        let now = Instant::now();
        Backoff { deadline: now + UNREACHABLE_AFTER, pause: Duration::from_millis(1), tried: now }
    }

    /// Counts the last try as one timeout at most. A request may run or wait for a lock for longer, in a range that is available.
    pub(crate) fn discount_long_try(&mut self) -> &mut Self {
        let tried = std::mem::replace(&mut self.tried, Instant::now());
        self.deadline += tried.elapsed().saturating_sub(CALL_TIMEOUT);
        self
    }

    /// Waits before the next try; an error once the deadline has passed. The first pauses are short, since most redirects are settled at once.
    pub async fn pause(&mut self, router: &Router, what: &str) -> Result<(), KvError> {
        if Instant::now() >= self.deadline {
            return Err(KvError::Unavailable(what.to_string()));
        }
        let jitter = router.rng.lock().random_range(0.5..1.0);
        sleep(self.pause.mul_f64(jitter)).await;
        self.pause = (self.pause * 2).min(Duration::from_millis(200));
        self.tried = Instant::now();
        Ok(())
    }

    /// The same for a request about `key`. If a replica on this node takes part in the range and has lost its leader, there is nobody to ask: it
    /// will be among the first to know the next one, and the pause ends when it does.
    pub(crate) async fn pause_at(&mut self, router: &Router, key: &[u8], what: &str) -> Result<(), KvError> {
        match router.quorum_loss(key) {
            Some(gone) if gone.for_long || Instant::now() >= self.deadline => return Err(KvError::Unavailable(gone.words)),
            Some(_) => {}
            None => _ = self.discount_long_try(),
        }
        let replica = router.host.replica_for_key(key).inspect(|replica| replica.request_leader());
        let Some(replica) = replica.filter(|_| router.leaseholders.serving(key).is_none()) else {
            return self.pause(router, what).await;
        };
        let (until, range) = (Instant::now() + ELECTION_PATIENCE, replica.range_id());
        let mut waited = false;
        // A neighbour that is served here may take the range in meanwhile.
        let waits = || router.leader_of(&*replica).is_none() && router.leaseholders.serving(key).is_none();
        while waits() && Instant::now() < until.min(self.deadline) {
            waited = true;
            sleep(NEWS_CHECK).await;
        }
        if waited && let Some(leader) = router.leader_of(&*replica) {
            router.cache.write().redirect(range, Some(leader));
            self.tried = Instant::now();
            return Ok(());
        }
        self.pause(router, what).await
    }
}
