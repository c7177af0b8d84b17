//! `meridian_clock`: clocks, timestamps, randomness and tasks.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::{Clock, ClockError, ClockInterval, Entropy, ManualClock, PhysicalClock, PhysicalReading, TaskGroup, Timestamp};

use crate::{UNIX_NANOS, simulated_clock};

has_fields! {
    ClockInterval { earliest: Timestamp, latest: Timestamp }
    PhysicalReading { unix_nanos: u64, error_nanos: u64 }
}

has_variants! {
    ClockError {
        Unsynchronised, Timesyncd, NoRtcsync, NoEstimate, OutOfBounds { reading: Timestamp, latest: Timestamp, ahead_micros: u64 },
        Source(String)
    }
}

#[derive(Debug)]
struct StoppedClock;

impl PhysicalClock for StoppedClock {
    fn read(&self) -> Result<PhysicalReading, ClockError> {
        Ok(PhysicalReading { unix_nanos: UNIX_NANOS, error_nanos: 1_000_000 })
    }
}

#[test]
fn a_clock_reads_an_outside_source() {
    let clock = Clock::new(Arc::new(StoppedClock)).unwrap();
    let (interval, now) = (clock.now(), Timestamp::from_unix_nanos(UNIX_NANOS));
    assert!(interval.earliest < now && now < interval.latest);
    let first = clock.tick();
    assert!(clock.tick() > first);
    assert!(matches!(clock.observe(now.plus(Duration::from_secs(60)), 0), Err(ClockError::OutOfBounds { .. })));
}

#[test]
fn a_failing_source_is_refused() {
    let source = Arc::new(ManualClock::new(UNIX_NANOS));
    source.set_failing(true);
    assert_eq!(Clock::new(source).unwrap_err(), ClockError::Unsynchronised);
}

#[test]
fn timestamps_convert_and_move() {
    let (start, second) = (Timestamp::from_unix_nanos(UNIX_NANOS), Duration::from_secs(1));
    assert_eq!(start.unix_nanos(), UNIX_NANOS);
    assert_eq!(Timestamp::from_raw(start.as_raw()), start.next().prev());
    assert_eq!(start.plus(second).since(start), second);
    assert!(Timestamp::ZERO < start.minus(second) && start < Timestamp::MAX);
}

#[test]
fn seeded_entropy_repeats() {
    let rng = |purpose: &str| Entropy::seeded(7).fork(purpose).rng();
    assert_eq!(rng("one"), rng("one"));
    assert_ne!(rng("one"), rng("two"));
}

#[tokio::test(start_paused = true)]
async fn tasks_wait_for_a_timestamp_and_can_be_aborted() {
    let (clock, tasks) = (simulated_clock(), TaskGroup::new());
    let (waiter, later) = (clock.clone(), clock.now().latest.plus(Duration::from_millis(50)));
    tasks.spawn(async move { waiter.wait_until_past(later).await }).await.unwrap();
    assert!(clock.now().earliest > later);
    let endless = tasks.spawn(std::future::pending::<()>());
    tasks.abort_all();
    assert!(endless.await.unwrap_err().is_cancelled());
}
