//! Combines the requests of one gateway for single numbers of a remote counter.
//!
//! A few requests for each counter are in flight at once. Further callers wait, and the next request takes the numbers for all of them. A caller joins
//! only a request that has not been sent, so its number is later than every number that was given out before it began (S2).

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::controls::Control;
use meridian_clock::sharded::Sharded;
use meridian_clock::thresholds::COUNT_REQUESTS_IN_FLIGHT;
use meridian_storage::Key;
use parking_lot::Mutex;
use rustc_hash::{FxBuildHasher, FxHashMap};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use crate::api::{Grant, KvError};
use crate::attempt::NOBODY;
use crate::counter::{CountRule, Numbers};

/// After this time a caller sends its own request. The others may be waiting for a lock, and the deadlock detector sees only the waits of senders.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// The callers whose request has not been sent.
#[derive(Debug, Default)]
struct Unsent {
    /// Counts the requests that were sent.
    generation: u64,
    callers: Vec<oneshot::Sender<Grant>>,
}

#[derive(Debug)]
struct Queue {
    rule: CountRule,
    in_flight: Semaphore,
    unsent: Mutex<Unsent>,
}

impl Queue {
    /// Joins the next request, and returns its generation.
    fn join(&self) -> (u64, oneshot::Receiver<Grant>) {
        let ((sender, receiver), mut unsent) = (oneshot::channel(), self.unsent.lock());
        if unsent.callers.len() == unsent.callers.capacity() {
            unsent.callers.retain(|caller| !caller.is_closed());
        }
        unsent.callers.push(sender);
        (unsent.generation, receiver)
    }

    /// The callers of this generation that still wait. `None`: another caller has sent their request.
    fn take_callers(&self, generation: u64) -> Option<Vec<oneshot::Sender<Grant>>> {
        let mut unsent = self.unsent.lock();
        if unsent.generation != generation {
            return None;
        }
        unsent.generation += 1;
        Some(unsent.callers.drain(..).filter(|caller| !caller.is_closed()).collect())
    }
}

/// The queues of the counters that are being asked.
#[derive(Debug, Default)]
pub(crate) struct CountQueues(Sharded<FxHashMap<Key, (Arc<Queue>, usize)>>);

/// One caller's use of a queue. The last one removes the queue.
struct QueueUse<'a> {
    queues: &'a CountQueues,
    key: &'a Key,
    queue: Arc<Queue>,
}

impl Drop for QueueUse<'_> {
    fn drop(&mut self) {
        let mut queues = self.queues.0.lock(shard_of(self.key));
        let Some((_, users)) = queues.get_mut(self.key) else { return };
        *users -= 1;
        if *users == 0 {
            queues.remove(self.key);
        }
    }
}

fn shard_of(key: &Key) -> usize {
    std::hash::BuildHasher::hash_one(&FxBuildHasher, key) as usize
}

impl CountQueues {
    fn enter<'a>(&'a self, key: &'a Key, rule: &CountRule) -> QueueUse<'a> {
        let in_flight = || Semaphore::new(COUNT_REQUESTS_IN_FLIGHT.get());
        let new = || (Arc::new(Queue { rule: *rule, in_flight: in_flight(), unsent: Mutex::default() }), 0);
        let mut queues = self.0.lock(shard_of(key));
        let (queue, users) = queues.entry(key.clone()).or_insert_with(new);
        *users += 1;
        QueueUse { queues: self, key, queue: queue.clone() }
    }

    /// The next number of a counter. `request` asks the leaseholder for so many numbers. `None`: the caller must ask for itself, because the combined
    /// request failed, took too long, or had too few numbers.
    pub(in crate::coordinator) async fn next<F>(
        &self,
        key: &Key,
        rule: &CountRule,
        request: impl FnOnce(u64) -> F,
    ) -> Result<Option<Grant>, KvError>
    where
        F: Future<Output = Result<Option<Grant>, KvError>>,
    {
        let used = self.enter(key, rule);
        if used.queue.rule != *rule {
            return Ok(None);
        }
        let ((generation, mut own), deadline) = (used.queue.join(), Instant::now() + WAIT_MAX);
        let permit = tokio::select! {
            biased;
            grant = &mut own => return Ok(grant.ok()),
            permit = used.queue.in_flight.acquire() => permit,
            () = sleep_until(deadline) => return Ok(None),
        };
        let Some(mut callers) = used.queue.take_callers(generation) else {
            drop(permit);
            return Ok(timeout_at(deadline, own).await.ok().and_then(Result::ok));
        };
        let shares_sent = Control::UnsentCounts.is_off();
        let mut sent = std::pin::pin!(request(callers.len() as u64 * if shares_sent { 8 } else { 1 }));
        let answer = timeout(WAIT_MAX, &mut sent).await;
        // A request that is stuck does not hold up later ones.
        drop(permit);
        let answer = match answer {
            Ok(answer) => answer,
            Err(_) => sent.await,
        };
        let Some(grant) = answer? else { return Ok(None) };
        if shares_sent {
            let newest = used.queue.unsent.lock().generation;
            callers.extend(used.queue.take_callers(newest).into_iter().flatten());
        }
        for (n, caller) in (0..grant.numbers.count).zip(callers) {
            // A single number is never given back, so it needs no taker (S5).
            _ = caller.send(Grant { numbers: Numbers { first: rule.nth(&grant.numbers, n), count: 1 }, taker: NOBODY, trips: grant.trips });
        }
        Ok(own.try_recv().ok())
    }
}

#[cfg(all(test, debug_assertions))]
mod tests {
    use std::sync::atomic::{AtomicI64, Ordering};

    use futures::future::{join, join_all};
    use meridian_clock::controls::switch_off;
    use tokio::time::sleep;

    use super::*;
    use crate::api::Trips;

    /// While the answers to all requests in flight are delayed, another gateway takes a number. Then one more caller begins.
    async fn a_late_caller_gets_a_later_number() -> bool {
        let (queues, key, counter) = (CountQueues::default(), Key::from_static(b"k"), &AtomicI64::new(1));
        let rule = CountRule { start: 1, increment: 1, min: 1, max: i64::MAX, cycle: false };
        let request = |count: u64| async move {
            let first = counter.fetch_add(count as i64, Ordering::Relaxed);
            sleep(Duration::from_millis(10)).await;
            Ok(Some(Grant { numbers: Numbers { first, count }, taker: NOBODY, trips: Trips::default() }))
        };
        let late = async {
            sleep(Duration::from_millis(5)).await;
            let of_other_gateway = counter.fetch_add(1, Ordering::Relaxed);
            queues.next(&key, &rule, request).await.unwrap().unwrap().numbers.first > of_other_gateway
        };
        join(join_all((0..COUNT_REQUESTS_IN_FLIGHT.get()).map(|_| queues.next(&key, &rule, request))), late).await.1
    }

    #[tokio::test(start_paused = true)]
    async fn a_caller_shares_only_an_unsent_request() {
        assert!(a_late_caller_gets_a_later_number().await);
        let _off = switch_off(&[Control::UnsentCounts]);
        assert!(!a_late_caller_gets_a_later_number().await);
    }
}
