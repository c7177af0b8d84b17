//! Login throttling: after failed logins, the next attempt by the same user and address is delayed, with exponential backoff.
//!
//! Concurrent attempts queue, so many connections guess no faster than one. Memory is bounded: only a hash of user and address is kept,
//! and at the limit the entries with the oldest failures are evicted.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The delay after the second failure. A single failure has none.
const FIRST_DELAY: Duration = Duration::from_millis(200);
/// No try waits longer.
const DELAY_MAX: Duration = Duration::from_secs(5);
/// A failure is forgotten after this.
const FAILURE_TTL: Duration = Duration::from_secs(600);
/// Users at addresses that are remembered.
const ENTRIES_MAX: usize = 10_000;

#[derive(Clone, Copy, Debug)]
struct Failures {
    count: u32,
    last: Instant,
    /// When the next try may begin.
    next: Instant,
}

/// Recent failures, by user and address.
#[derive(Debug, Default)]
pub struct LoginThrottle {
    hasher: RandomState,
    failed: Mutex<HashMap<u64, Failures>>,
}

impl LoginThrottle {
    /// How long a try has to wait that comes now. The next one waits longer.
    pub(crate) fn wait(&self, user: &str, from: IpAddr) -> Duration {
        let (key, now) = (self.key(user, from), Instant::now());
        let mut failed = self.failed.lock();
        let Some(known) = failed.get_mut(&key).filter(|known| now < known.last + FAILURE_TTL) else { return Duration::ZERO };
        let pause = pause_after(known.count);
        let begins = known.next.max(now).min(now + DELAY_MAX);
        known.next = begins + pause;
        begins - now
    }

    /// A try has failed.
    pub(crate) fn failed(&self, user: &str, from: IpAddr) {
        let (key, now) = (self.key(user, from), Instant::now());
        let mut failed = self.failed.lock();
        if failed.len() >= ENTRIES_MAX && !failed.contains_key(&key) {
            make_room(&mut failed, now);
        }
        let known = failed.entry(key).or_insert(Failures { count: 0, last: now, next: now });
        known.count = if now < known.last + FAILURE_TTL { known.count.saturating_add(1) } else { 1 };
        known.last = now;
        known.next = known.next.max(now + pause_after(known.count));
    }

    /// A try has succeeded: whoever it was knows the password.
    pub(crate) fn succeeded(&self, user: &str, from: IpAddr) {
        let key = self.key(user, from);
        self.failed.lock().remove(&key);
    }

    fn key(&self, user: &str, from: IpAddr) -> u64 {
        let from = match from.to_canonical() {
            // The owner of one IPv6 address has the whole network around it.
            IpAddr::V6(address) => IpAddr::V6(Ipv6Addr::from(u128::from(address) >> 64 << 64)),
            address => address,
        };
        self.hasher.hash_one((user, from))
    }
}

fn pause_after(failures: u32) -> Duration {
    match failures {
        0 | 1 => Duration::ZERO,
        more => FIRST_DELAY.saturating_mul(1 << (more - 2).min(10)).min(DELAY_MAX),
    }
}

/// Forgets what is over, and else the half that is longest ago.
fn make_room(failed: &mut HashMap<u64, Failures>, now: Instant) {
    failed.retain(|_, known| now < known.last + FAILURE_TTL);
    if failed.len() >= ENTRIES_MAX {
        let mut times: Vec<Instant> = failed.values().map(|known| known.last).collect();
        let middle = times.len() / 2;
        let (_, median, _) = times.select_nth_unstable(middle);
        let median = *median;
        failed.retain(|_, known| known.last > median);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

    #[tokio::test(start_paused = true)]
    async fn each_failure_makes_the_next_try_wait_longer() {
        let throttle = LoginThrottle::default();
        throttle.failed("root", HERE);
        assert_eq!(throttle.wait("root", HERE), Duration::ZERO, "once is no pattern");
        let mut last = Duration::ZERO;
        for _ in 0..12 {
            throttle.failed("root", HERE);
            let wait = throttle.wait("root", HERE);
            assert!(wait >= last && wait > Duration::ZERO && wait <= DELAY_MAX, "{wait:?} after {last:?}");
            last = wait;
            tokio::time::advance(2 * DELAY_MAX).await;
        }
        assert_eq!(throttle.wait("app", HERE), Duration::ZERO, "another user");
        assert_eq!(throttle.wait("root", "10.0.0.1".parse().unwrap()), Duration::ZERO, "another address");
        throttle.succeeded("root", HERE);
        assert_eq!(throttle.wait("root", HERE), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn tries_side_by_side_wait_one_behind_the_other() {
        let throttle = LoginThrottle::default();
        (0..4).for_each(|_| throttle.failed("root", HERE));
        let waits: Vec<Duration> = (0..4).map(|_| throttle.wait("root", HERE)).collect();
        assert!(waits.is_sorted() && waits[0] < waits[1] && waits.iter().all(|wait| *wait <= DELAY_MAX), "{waits:?}");
        tokio::time::advance(FAILURE_TTL).await;
        assert_eq!(throttle.wait("root", HERE), Duration::ZERO, "forgotten");
    }

    #[tokio::test(start_paused = true)]
    async fn memory_is_bounded() {
        let throttle = LoginThrottle::default();
        for user in 0..3 * ENTRIES_MAX {
            throttle.failed(&user.to_string(), HERE);
            if user % 100 == 0 {
                tokio::time::advance(Duration::from_millis(1)).await;
            }
        }
        assert!(throttle.failed.lock().len() <= ENTRIES_MAX);
    }
}
