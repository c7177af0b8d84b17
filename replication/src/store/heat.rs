//! How much a range is asked for, and where in it: what splits by load are decided by (`load_pattern`), and what people see as hot.
//!
//! Of a range that is asked for little nothing is noted. Of a busy one the keys of some requests are, about [`NOTED`] a second, whatever its load: each costs a copy of
//! two keys. Which ones is left to a hash of the request's number, so that what comes in a regular order is not noted always at the same place of it.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::load_pattern::Touched;

/// Requests whose keys are noted in a second, about.
const NOTED: u64 = 48;
/// Fewer requests a second are nobody's concern.
const BUSY: u64 = 32;
/// Notes that are kept: those of the last few seconds.
const KEPT: usize = 192;

/// Ranges that a node names when it is asked for hot ones.
pub(super) const NAMED: usize = 20;

/// The load of one range.
#[derive(Debug, Default)]
pub(crate) struct Heat {
    /// This many of 2^32 requests are noted.
    share: AtomicU32,
    /// Requests a second lately.
    rate: AtomicU64,
    /// The keys of some of them, oldest first.
    notes: Mutex<VecDeque<Touched>>,
    /// Since when it is asked for little, as far as this leaseholder has seen.
    calm: Mutex<Option<Instant>>,
}

impl Heat {
    /// Whether the keys of request `number` are to be noted. Cheap.
    pub fn wants(&self, number: u64) -> bool {
        let share = self.share.load(Ordering::Relaxed);
        // Fibonacci hashing: the upper half depends on all of the number.
        number != 0 && share != 0 && (number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) < u64::from(share)
    }

    /// Notes the keys of a request, unless somebody else is at it.
    pub fn note(&self, touched: Touched) {
        let Some(mut notes) = self.notes.try_lock() else { return };
        if notes.len() >= KEPT {
            notes.pop_front();
        }
        notes.push_back(touched);
    }

    /// Takes in that `requests` came since the last call, `seconds` ago.
    pub fn look(&self, requests: u64, seconds: f64) {
        let before = self.rate.load(Ordering::Relaxed);
        if requests == 0 && before == 0 {
            return;
        }
        // Half of it is what was before, so that one look tells little.
        let rate = before.midpoint((requests as f64 / seconds.max(0.001)).round() as u64);
        self.rate.store(rate, Ordering::Relaxed);
        let share = if rate < BUSY { 0 } else { (u64::from(u32::MAX) * NOTED / rate).min(u32::MAX.into()) as u32 };
        if self.share.swap(share, Ordering::Relaxed) != 0 && share == 0 {
            *self.notes.lock() = VecDeque::new();
        }
    }

    /// A lease begins: nothing is known yet.
    pub fn begin(&self) {
        *self.calm.lock() = None;
    }

    /// Notes, at a look, whether the range is asked for more than `little` a second.
    pub(crate) fn note_calm(&self, little: u64) {
        let mut calm = self.calm.lock();
        *calm = if self.rate() > little { None } else { calm.or_else(|| Some(Instant::now())) };
    }

    /// For how long it has been asked for little.
    pub(crate) fn calm_for(&self) -> Duration {
        self.calm.lock().map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Requests a second.
    pub fn rate(&self) -> u64 {
        self.rate.load(Ordering::Relaxed)
    }

    /// The keys that were noted, oldest first.
    pub fn notes(&self) -> Vec<Touched> {
        self.notes.lock().iter().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn as_many_are_noted_whatever_the_load() {
        let heat = Heat::default();
        let key = Bytes::from_static(b"k");
        let ask = |requests: u64| {
            let noted = (0..requests).filter(|number| heat.wants(*number)).count() as u64;
            (0..noted).for_each(|_| heat.note(Touched { first: key.clone(), last: key.clone(), writes: false }));
            heat.look(requests, 1.0);
            noted
        };
        assert_eq!(ask(1000), 0, "nothing is known of it yet");
        for requests in [1000, 1000, 40_000] {
            let noted = ask(requests);
            assert!(noted >= NOTED / 2, "{noted} of {requests}");
        }
        let noted = ask(40_000);
        assert!((NOTED / 2..NOTED * 3).contains(&noted), "{noted}");
        assert!(!heat.notes().is_empty() && heat.notes().len() <= KEPT && heat.rate() > 20_000);
        (0..40).for_each(|_| _ = ask(0));
        assert!(heat.notes().is_empty() && heat.rate() == 0, "what is quiet keeps nothing");
    }
}
